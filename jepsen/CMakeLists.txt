# The clients and the judge of the fault campaigns (jepsen/run): sluice-workload and sluice-check.
add_executable(sluice-switch switch.c)
add_executable(sluice-workload workload.c history_file.c key_life.c)
target_link_libraries(sluice-workload PRIVATE sluice_common sluice_env_uv sluice_judge)
# The judge itself, which the simulator uses too.
file(GLOB JUDGE_SOURCES CONFIGURE_DEPENDS ../tests/check/*.c)
add_library(sluice_judge STATIC ${JUDGE_SOURCES})
target_link_libraries(sluice_judge PUBLIC sluice_proto)
add_executable(sluice-check check_main.c check_read.c check_report.c)
target_link_libraries(sluice-check PRIVATE sluice_judge PkgConfig::JANSSON)
# The parts of the workloads; through the Kinesis API they speak as the benchmark does.
file(GLOB WORKLOAD_PARTS CONFIGURE_DEPENDS workload_*.c)
target_sources(sluice-workload PRIVATE ${WORKLOAD_PARTS} ../client/cli/http.c)
target_link_libraries(sluice-workload PRIVATE sluice_env_tls PkgConfig::JANSSON PkgConfig::CRYPTO)

# Faults of disk and clock inside a process, by LD_PRELOAD. It replaces functions of libc: the inline wrappers of its headers must not stand in the way.
add_library(sluice-inject SHARED inject.c inject_clock.c)
target_compile_options(sluice-inject PRIVATE "SHELL:-U_FORTIFY_SOURCE" -fvisibility=hidden # SHELL: or cmake drops it as a repetition
    -fno-sanitize=all) # it is loaded before any sanitizer is ready
target_link_options(sluice-inject PRIVATE -fno-sanitize=all)
set_target_properties(sluice-inject PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# A disk with a volatile cache, for power cuts that keep a random half of it.
pkg_check_modules(FUSE3 IMPORTED_TARGET fuse3)
if(FUSE3_FOUND)
    add_executable(sluice-faultblk faultblk.c)
    target_link_libraries(sluice-faultblk PRIVATE PkgConfig::FUSE3)
else()
    add_custom_target(sluice-faultblk COMMAND ${CMAKE_COMMAND} -E echo "sluice-faultblk is not built: libfuse3-dev was missing when cmake ran")
endif()
