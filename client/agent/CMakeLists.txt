# sluice-agent. Its modules form a library, so that unit tests and fuzz harnesses can link them.
#   jansson  parses the configuration and JSON lines; the project already uses it
#   PCRE2    matches users' patterns, with limits on the work per match
#   SQLite   reads the Kinesis Agent's checkpoints, so that a migration loses no lines
#   zlib     reads logs that were compressed before the agent had read them
file(GLOB AGENT_SOURCES CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM AGENT_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(sluice_agent STATIC ${AGENT_SOURCES})
target_link_libraries(sluice_agent PUBLIC sluice_common PkgConfig::JANSSON PkgConfig::PCRE2
    PkgConfig::SQLITE PkgConfig::ZLIB)
# Where GNU libiconv is installed, as in a conda prefix, its iconv.h replaces glibc's.
find_library(SLUICE_LIBRARY_iconv iconv)
if(SLUICE_LIBRARY_iconv)
    target_link_libraries(sluice_agent PUBLIC ${SLUICE_LIBRARY_iconv})
endif()
add_executable(sluice-agent main.c)
target_link_libraries(sluice-agent PRIVATE sluice_agent sluice_env_uv sluice_env_tls
    Threads::Threads)

install(TARGETS sluice-agent RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT sluice-agent)
install(FILES sluice-agent.service DESTINATION lib/systemd/system COMPONENT sluice-agent)
install(FILES sluice-agent.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT sluice-agent)
install(FILES ${PROJECT_SOURCE_DIR}/deploy/manual/clients/agent.md
    DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/sluice-agent COMPONENT sluice-agent)
