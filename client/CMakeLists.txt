# libsluice: the client library (env-agnostic core and the blocking layer), and the sluice command.
file(GLOB CLIENT_SOURCES CONFIGURE_DEPENDS *.c consumer/*.c publisher/*.c transform/*.c)
add_library(sluice_client STATIC ${CLIENT_SOURCES})
# libcrypto: requests to the Kinesis API are signed.
target_link_libraries(sluice_client PUBLIC sluice_proto PRIVATE sluice_env_uv sluice_env_tls PkgConfig::CRYPTO m)
include(library.cmake)
if(NOT PROJECT_IS_TOP_LEVEL)
    return()
endif()

# Code that the programs share. It is not part of libsluice.
file(GLOB COMMON_SOURCES CONFIGURE_DEPENDS common/*.c)
add_library(sluice_common STATIC ${COMMON_SOURCES})
target_link_libraries(sluice_common PUBLIC sluice_client PRIVATE PkgConfig::CRYPTO m)

# Requests to servers outside the cluster. libcurl: proxies, TLS and connections that are used again; expat: answers of S3, which are XML.
pkg_check_modules(EXPAT REQUIRED IMPORTED_TARGET expat)
file(GLOB REMOTE_SOURCES CONFIGURE_DEPENDS remote/*.c)
add_library(sluice_remote STATIC ${REMOTE_SOURCES})
target_link_libraries(sluice_remote PUBLIC sluice_proto PkgConfig::CURL PRIVATE PkgConfig::EXPAT Threads::Threads)

add_subdirectory(worker)
add_subdirectory(agent)
add_subdirectory(query)

file(GLOB CLI_SOURCES CONFIGURE_DEPENDS cli/*.c cli/*/*.c)
add_executable(sluice ${CLI_SOURCES})
# libarchive: a folder becomes the zip archive of a function (cli/jobs/function_code.c). sluice-worker has it, too.
target_link_libraries(sluice PRIVATE sluice_common sluice_remote sluice_env_uv sluice_env_tls PkgConfig::ARCHIVE PkgConfig::CRYPTO PkgConfig::JANSSON Threads::Threads m)

# The page of `sluice bench report` names the commit. Looked up when the build is configured, which a new commit makes happen again.
find_package(Git QUIET)
if(GIT_FOUND)
    execute_process(COMMAND ${GIT_EXECUTABLE} rev-parse --short HEAD WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
        OUTPUT_VARIABLE SLUICE_COMMIT OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    execute_process(COMMAND ${GIT_EXECUTABLE} rev-parse --git-path logs/HEAD WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
        OUTPUT_VARIABLE SLUICE_COMMIT_LOG OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(SLUICE_COMMIT)
    set_property(SOURCE cli/bench/report_machine.c APPEND PROPERTY COMPILE_DEFINITIONS SLUICE_COMMIT="${SLUICE_COMMIT}")
    get_filename_component(SLUICE_COMMIT_LOG "${SLUICE_COMMIT_LOG}" ABSOLUTE BASE_DIR ${PROJECT_SOURCE_DIR})
    if(EXISTS "${SLUICE_COMMIT_LOG}")
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${SLUICE_COMMIT_LOG}")
    endif()
endif()

install(TARGETS sluice RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT sluice)
install(FILES cli/sluice.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT sluice)
install(FILES cli/sluice.bash-completion DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME sluice COMPONENT sluice)
add_dependencies(sluice sluice_archive) # so that `cmake --install` works wherever the command is built: the archive costs no compilation
