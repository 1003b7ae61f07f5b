# Finds libraft 0.15.0. README.md explains why no other version will do.
#
# It is taken from the first of these that has it: a prefix in CMAKE_PREFIX_PATH, pkg-config, and
# Debian 12's pinned packages, which are unpacked into the build directory. sluiced links the copy
# of a prefix or of those packages statically, so that it can be installed without it.

# Defines the target PkgConfig::RAFT if `prefix` has libraft 0.15.0. Only the version is read from
# its raft.pc, because the paths there are wrong in a package that was unpacked but not installed.
function(sluice_use_libraft_prefix prefix)
    file(GLOB descriptions "${prefix}/lib*/pkgconfig/raft.pc"
        "${prefix}/lib/${CMAKE_SYSTEM_PROCESSOR}-*/pkgconfig/raft.pc")
    foreach(description ${descriptions})
        file(STRINGS "${description}" version REGEX "^Version: *0\\.15\\.0 *$")
        get_filename_component(directory "${description}/../.." ABSOLUTE)
        file(GLOB static "${directory}/libraft.a")
        file(GLOB shared "${directory}/libraft.so.2")
        if(NOT version OR NOT EXISTS "${prefix}/include/raft.h" OR NOT (static OR shared))
            continue()
        endif()
        add_library(PkgConfig::RAFT INTERFACE IMPORTED)
        target_include_directories(PkgConfig::RAFT INTERFACE "${prefix}/include")
        if(static AND shared)
            # The archive is not position-independent, so the tests' shared library cannot use it.
            target_link_libraries(PkgConfig::RAFT INTERFACE
                "$<IF:$<STREQUAL:$<TARGET_PROPERTY:NAME>,sluiced>,${static},${shared}>")
        else()
            target_link_libraries(PkgConfig::RAFT INTERFACE ${static} ${shared})
        endif()
        if(static)
            file(WRITE "${PROJECT_BINARY_DIR}/libraft/version" "0.15.0\n") # for deploy/sbom
        endif()
        message(STATUS "Using libraft 0.15.0 from ${prefix}")
        return()
    endforeach()
endfunction()

# Defines the target PkgConfig::RAFT, or sets `error` to the reason why it cannot.
function(sluice_find_libraft error)
    set(${error} "" PARENT_SCOPE)
    file(REMOVE "${PROJECT_BINARY_DIR}/libraft/version")
    string(REPLACE ":" ";" prefixes "$ENV{CMAKE_PREFIX_PATH}")
    foreach(prefix ${CMAKE_PREFIX_PATH} ${prefixes})
        if(NOT TARGET PkgConfig::RAFT)
            file(REAL_PATH "${prefix}" prefix)
            sluice_use_libraft_prefix("${prefix}")
        endif()
    endforeach()
    if(NOT TARGET PkgConfig::RAFT AND PKG_CONFIG_FOUND)
        pkg_check_modules(RAFT QUIET IMPORTED_TARGET raft=0.15.0)
    endif()
    if(NOT TARGET PkgConfig::RAFT)
        sluice_unpack_packages("${PROJECT_BINARY_DIR}/libraft" failure libraft-dev libraft2)
        set(${error} "${failure}" PARENT_SCOPE)
        if(NOT failure)
            sluice_use_libraft_prefix("${PROJECT_BINARY_DIR}/libraft/usr")
        endif()
    endif()
endfunction()
