# Defines the target PkgConfig::RAFT. The rules in README.md are proven for libraft 0.15.0 only.
#
# If the system has another version, Debian 12's packages of 0.15.0 are downloaded into the build
# directory. sluiced then links that copy statically, so that it can be installed without it.
pkg_check_modules(RAFT QUIET IMPORTED_TARGET raft=0.15.0)
if(RAFT_FOUND)
    return()
endif()

set(libraft-dev_x86_64 d0883ccee61281e1f406dcef1a6a296d6bd80f81abd725d24c704d7950ed4fcc)
set(libraft2_x86_64 ec9e18c6fba3b79d9c0a223433b769e8235dfcdfd42543eb35f4da00ee440c5f)
set(libraft-dev_aarch64 f9e6468465f90365b1039ea780ac4cd4705db83d708b58006afba1c9d4b4d305)
set(libraft2_aarch64 e3bd65dafdeac1ee54239f060def3063651b2024ef9349235d542b5b0184c763)

set(libraft ${PROJECT_BINARY_DIR}/libraft)
foreach(package libraft-dev libraft2)
    set(sha256 ${${package}_${CMAKE_SYSTEM_PROCESSOR}})
    if(sha256 AND NOT EXISTS ${libraft}/${package})
        message(STATUS "Downloading ${package} 0.15.0")
        execute_process(COMMAND ${PROJECT_SOURCE_DIR}/deploy/fetch binary bookworm
            ${package}=0.15.0-1 ${libraft}/${package} ${sha256})
    endif()
    if(NOT EXISTS ${libraft}/${package})
        message(FATAL_ERROR "libraft 0.15.0 is not installed and could not be downloaded. "
            "Install it, and add the directory of its raft.pc to PKG_CONFIG_PATH.")
    endif()
endforeach()

file(GLOB static ${libraft}/libraft-dev/usr/lib/*/libraft.a)
file(GLOB shared ${libraft}/libraft2/usr/lib/*/libraft.so.2)
# The archive is not position-independent, so the tests' shared library cannot use it.
add_library(PkgConfig::RAFT INTERFACE IMPORTED)
target_include_directories(PkgConfig::RAFT INTERFACE ${libraft}/libraft-dev/usr/include)
target_link_libraries(PkgConfig::RAFT INTERFACE
    $<IF:$<STREQUAL:$<TARGET_PROPERTY:NAME>,sluiced>,${static},${shared}>)
