# libsluice: the client library (env-agnostic core and the blocking layer), and the programs.
file(GLOB CLIENT_SOURCES CONFIGURE_DEPENDS lib/*.c consumer/*.c publisher/*.c transform/*.c)
add_library(sluice_client STATIC ${CLIENT_SOURCES})
# libcrypto: requests to the Kinesis API are signed.
target_link_libraries(sluice_client PUBLIC sluice_proto PRIVATE sluice_env_uv sluice_env_tls PkgConfig::CRYPTO m)
include(lib/library.cmake)
if(NOT PROJECT_IS_TOP_LEVEL)
    return()
endif()

# Code that the programs share. It is not part of libsluice.
file(GLOB COMMON_SOURCES CONFIGURE_DEPENDS common/*.c common/rows/*.c)
add_library(sluice_common STATIC ${COMMON_SOURCES})
target_link_libraries(sluice_common PUBLIC sluice_client PkgConfig::JANSSON
    PRIVATE PkgConfig::CRYPTO m)

# The block format of reference tables, which workers write and the SQL engine reads.
add_library(sluice_block STATIC query/engine/block.c)
target_link_libraries(sluice_block PUBLIC sluice_proto)

add_subdirectory(formats)
add_subdirectory(remote) # the node uses it for its object store
if(SLUICE_CLI)
    add_subdirectory(cli)
endif()
if(SLUICE_WORKER)
    add_subdirectory(worker)
endif()
if(SLUICE_AGENT)
    add_subdirectory(agent)
endif()
if(SLUICE_SQL)
    add_subdirectory(query)
endif()
