# The operating system layer is a library of its own, which clients use too.
file(GLOB ENV_UV_SOURCES CONFIGURE_DEPENDS os/*.c)
file(GLOB ENV_TLS_SOURCES CONFIGURE_DEPENDS tls/*.c)
file(GLOB ENV_SIM_SOURCES CONFIGURE_DEPENDS sim/*.c)
file(GLOB STORAGE_SOURCES CONFIGURE_DEPENDS *.c journal/*.c journal/pack/*.c)

add_library(sluice_env_uv STATIC ${ENV_UV_SOURCES})
target_link_libraries(sluice_env_uv PUBLIC sluice_proto PRIVATE PkgConfig::UV PkgConfig::CRYPTO Threads::Threads)
# TLS apart from it, since not every program speaks it.
add_library(sluice_env_tls STATIC ${ENV_TLS_SOURCES})
target_link_libraries(sluice_env_tls PUBLIC sluice_proto PRIVATE PkgConfig::SSL PkgConfig::CRYPTO)
add_library(sluice_env_sim STATIC ${ENV_SIM_SOURCES})
target_link_libraries(sluice_env_sim PUBLIC sluice_proto PRIVATE sluice_storage)
if(PROJECT_IS_TOP_LEVEL) # the client library does not need the journal
    add_library(sluice_storage STATIC ${STORAGE_SOURCES})
    target_link_libraries(sluice_storage PUBLIC sluice_proto PRIVATE PkgConfig::ZSTD)
endif()
