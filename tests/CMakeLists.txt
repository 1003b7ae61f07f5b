if(CMAKE_C_COMPILER_ID STREQUAL "Clang")
    add_compile_options(-Wno-error) # clang's warnings are for the product; tests are held to gcc's
endif()

# The default linker needs half a second for each unit test. GCC 11 and cross compilers cannot use mold.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=mold LINKS_WITH_MOLD)

# All libraries in a shared one, which is linked once for all unit tests: each of them then links in no time.
add_library(sluice_tested SHARED unit/story.c)
target_link_libraries(sluice_tested PRIVATE PkgConfig::CMOCKA)
foreach(library server agent worker filter query block common client remote aws raft storage env_sim env_uv env_tls judge proto
        formats)
    target_sources(sluice_tested PRIVATE $<TARGET_OBJECTS:sluice_${library}>)
    target_link_libraries(sluice_tested PRIVATE sluice_${library}) # for what the library needs
endforeach()
target_include_directories(sluice_tested PUBLIC $<TARGET_PROPERTY:sluice_proto,INTERFACE_INCLUDE_DIRECTORIES>)
target_link_libraries(sluice_tested PUBLIC PkgConfig::PROTOBUFC PkgConfig::CRYPTO PkgConfig::SSL PkgConfig::RAFT PkgConfig::NGHTTP2 PkgConfig::JANSSON PkgConfig::SNAPPY PkgConfig::ARCHIVE
    PkgConfig::LZ4 PkgConfig::ZLIB PkgConfig::ZSTD Threads::Threads) # what tests call themselves

# The simulated cluster. Its short names must not replace those of the libraries under test.
add_library(sluice_fixture STATIC unit/server/cluster/server_cluster_fixture.c
    unit/server/cluster/server_cluster_client.c)
set_target_properties(sluice_fixture PROPERTIES C_VISIBILITY_PRESET hidden)
target_include_directories(sluice_fixture PRIVATE
    $<TARGET_PROPERTY:sluice_tested,INTERFACE_INCLUDE_DIRECTORIES>)
target_link_libraries(sluice_fixture PRIVATE PkgConfig::CMOCKA)
add_dependencies(sluice_fixture sluice_proto) # for the generated header

# One executable per file of tests/unit.
file(GLOB_RECURSE UNIT_TESTS CONFIGURE_DEPENDS unit/*_test.c)
set_source_files_properties(unit/server/server_vault_token_test.c PROPERTIES INCLUDE_DIRECTORIES "$<TARGET_PROPERTY:PkgConfig::P11KIT,INTERFACE_INCLUDE_DIRECTORIES>")
foreach(source ${UNIT_TESTS})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/unit LINK_DEPENDS_NO_SHARED ON)
    target_compile_definitions(${name} PRIVATE SLUICE_GOLDEN_DIR="${CMAKE_CURRENT_SOURCE_DIR}/golden")
    target_link_libraries(${name} PRIVATE sluice_fixture sluice_tested PkgConfig::CMOCKA m)
    # Optimizing a test's own code takes longer than running it. (Without it, gcc knows too little of lengths to warn of them.)
    target_compile_options(${name} PRIVATE -O0 "SHELL:-U_FORTIFY_SOURCE" $<$<C_COMPILER_ID:GNU>:-Wno-format-truncation>)
    target_link_options(${name} PRIVATE $<$<BOOL:${LINKS_WITH_MOLD}>:-fuse-ld=mold>)
    add_test(NAME ${name} COMMAND ${name})
endforeach()

add_dependencies(worker_partition_test sluice-worker) # which evaluates the queries
target_sources(worker_dead_letter_test PRIVATE ../client/cli/jobs/dead_letter_parts.c)
target_sources(cli_restore_losses_test PRIVATE ../client/cli/backup/restore_losses.c)
target_sources(cli_properties_test PRIVATE ../client/cli/migrate/properties.c)
add_dependencies(worker_pool_test sluice-function)

# What tests/bench/functions lets call functions.
add_executable(bench-functions EXCLUDE_FROM_ALL bench/functions.c)
set_target_properties(bench-functions PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_link_libraries(bench-functions PRIVATE sluice_worker)

# The program of tests/bench/index.
add_executable(bench-index EXCLUDE_FROM_ALL bench/index.c)
set_target_properties(bench-index PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_link_libraries(bench-index PRIVATE sluice_storage sluice_env_uv)

# The program of tests/bench/avro.
add_executable(bench-avro EXCLUDE_FROM_ALL bench/avro.c)
set_target_properties(bench-avro PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_link_libraries(bench-avro PRIVATE sluice_formats avro)

# The large cluster of tests/bench/large.
add_executable(sluice-large EXCLUDE_FROM_ALL bench/large.c)
set_target_properties(sluice-large PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_compile_definitions(sluice-large PRIVATE CLUSTER_NODES=61)
target_link_libraries(sluice-large PRIVATE sluice_fixture sluice_tested PkgConfig::CMOCKA)

if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/aws/CMakeLists.txt)
    add_subdirectory(aws)
endif()
if(SLUICE_FUZZ AND EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/CMakeLists.txt)
    add_subdirectory(fuzz)
endif()
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/sim/CMakeLists.txt)
    add_subdirectory(sim)
endif()
add_subdirectory(crash)
add_subdirectory(formats)
add_subdirectory(nonces)
add_subdirectory(stores)
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/integration/CMakeLists.txt)
    add_subdirectory(integration)
endif()
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/budget/CMakeLists.txt)
    add_subdirectory(budget)
endif()
