# find_package(sluice) defines sluice::sluice: the archive, its headers and its dependencies.
include(CMakeFindDependencyMacro)
find_dependency(PkgConfig)
if(NOT TARGET PkgConfig::SLUICE_NEEDS)
    pkg_check_modules(SLUICE_NEEDS QUIET IMPORTED_TARGET libprotobuf-c libuv liblz4 libzstd libssl
        libcrypto)
endif()
if(TARGET PkgConfig::SLUICE_NEEDS)
    include(${CMAKE_CURRENT_LIST_DIR}/sluice-targets.cmake)
else()
    set(sluice_FOUND FALSE)
    set(sluice_NOT_FOUND_MESSAGE
        "libraries that sluice needs are missing: apt-get install libprotobuf-c-dev libuv1-dev liblz4-dev libzstd-dev libssl-dev")
endif()
