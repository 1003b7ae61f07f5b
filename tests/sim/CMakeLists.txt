# sluice-sim: the real node code, clients and faults in one process, from one seed.
file(GLOB SIM_SOURCES CONFIGURE_DEPENDS *.c disaster/*.c operator/*.c)
add_executable(sluice-sim ${SIM_SOURCES} ${CMAKE_SOURCE_DIR}/jepsen/key_life.c)
target_link_libraries(sluice-sim PRIVATE sluice_judge sluice_server sluice_client sluice_env_sim
    PkgConfig::RAFT PkgConfig::JANSSON PkgConfig::ZSTD)
if(SLUICE_ASAN OR SLUICE_TSAN)
    set_source_files_properties(memory.c PROPERTIES HEADER_FILE_ONLY ON) # their own malloc finds mistakes
else()
    set_source_files_properties(memory.c PROPERTIES COMPILE_OPTIONS -fno-builtin)
    target_compile_definitions(sluice-sim PRIVATE SIM_MEMORY)
endif()
