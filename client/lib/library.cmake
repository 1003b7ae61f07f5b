# The client library for external programs: one archive, the public headers under include/sluice in
# the source tree's layout, and pkg-config and CMake files. The target is `sluice::sluice`, both
# after find_package(sluice) and when the tree is a subproject (FetchContent).
set(headers client/sluice.h client/consumer/consumer.h client/publisher/publisher.h
    client/transform/transform.h proto/batch.h proto/batch_extras.h proto/error.h proto/frame.h
    proto/requests.h proto/seqno.h storage/env.h storage/env_points.h storage/env_tls.h
    storage/env_uv.h)
set(objects $<TARGET_OBJECTS:sluice_client> $<TARGET_OBJECTS:sluice_env_uv>
    $<TARGET_OBJECTS:sluice_env_tls> $<TARGET_OBJECTS:sluice_proto> ${IPSEC_MB_OBJECT})
# sluice.pc.in and sluice-config.cmake list the same dependencies.
pkg_check_modules(SLUICE_NEEDS REQUIRED IMPORTED_TARGET GLOBAL libprotobuf-c libuv liblz4 libzstd
    libssl libcrypto)

list(TRANSFORM headers PREPEND ${PROJECT_SOURCE_DIR}/ OUTPUT_VARIABLE header_paths)
list(APPEND header_paths ${PROJECT_BINARY_DIR}/proto/sluice.pb-c.h)
set(parts sluice_client sluice_env_uv sluice_env_tls sluice_proto)
set(public_object ${CMAKE_CURRENT_BINARY_DIR}/libsluice.o)
add_custom_command(OUTPUT ${public_object}
    COMMAND ${CMAKE_COMMAND} "-DOBJECTS=${objects}" "-DHEADERS=${header_paths}"
        -DOUTPUT=${public_object} -DLINKER=${CMAKE_LINKER} -DNM=${CMAKE_NM}
        -DOBJCOPY=${CMAKE_OBJCOPY} -P ${CMAKE_CURRENT_LIST_DIR}/hide_symbols.cmake
    DEPENDS ${parts} lib/hide_symbols.cmake
    COMMENT "Hiding the private symbols of libsluice.a" VERBATIM)
if(NOT PROJECT_IS_TOP_LEVEL) # objcopy cannot edit the objects of link-time optimization
    foreach(part ${parts})
        target_compile_options(${part} PRIVATE -fno-lto)
    endforeach()
endif()
add_library(sluice_archive STATIC ${public_object})
add_library(sluice::sluice ALIAS sluice_archive)
set_target_properties(sluice_archive PROPERTIES OUTPUT_NAME sluice EXPORT_NAME sluice
    LINKER_LANGUAGE C)
target_include_directories(sluice_archive INTERFACE $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}>
    $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/proto>
    $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}/sluice>)
target_link_libraries(sluice_archive INTERFACE PkgConfig::SLUICE_NEEDS pthread m)
if(NOT PROJECT_IS_TOP_LEVEL)
    return()
endif()

foreach(header ${headers})
    get_filename_component(folder ${header} DIRECTORY)
    install(FILES ${PROJECT_SOURCE_DIR}/${header}
        DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/sluice/${folder} COMPONENT libsluice-dev)
endforeach()
install(FILES ${PROJECT_BINARY_DIR}/proto/sluice.pb-c.h
    DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/sluice COMPONENT libsluice-dev)
install(TARGETS sluice_archive EXPORT sluice ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR}
    COMPONENT libsluice-dev)

# A relative prefix makes the .pc file relocatable.
file(RELATIVE_PATH SLUICE_PC_PREFIX "/prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig" /prefix)
configure_file(lib/sluice.pc.in sluice.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/sluice.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig
    COMPONENT libsluice-dev)

# The shared library is for the Debian packages and for bindings in other languages. `cmake
# --install` omits it, so that -lsluice still selects the archive.
#
# Its structs grow with the protocol and callers pass them by pointer, so a program works only with
# the library whose headers it was compiled against. The soname therefore contains a digest of the
# headers' declarations. A program built for another interface fails to load instead of misreading
# memory.
set(interface "")
foreach(file ${headers} proto/sluice.proto)
    if(NOT file STREQUAL storage/env_points.h) # crash points for fault injection tests
        set_property(DIRECTORY APPEND PROPERTY
            CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${file})
        file(READ ${PROJECT_SOURCE_DIR}/${file} text)
        string(REGEX REPLACE "/\\*([^*]|\\*+[^*/])*\\*+/|//[^\n]*" "" text "${text}")
        string(REGEX REPLACE "\"[^\"\n]*\"" "\"\"" text "${text}") # help texts may change
        string(REGEX REPLACE "[ \t\n]+" " " text "${text}")
        string(APPEND interface "${text}")
    endif()
endforeach()
string(SHA256 interface "${interface}")
string(SUBSTRING ${interface} 0 8 interface)
set(SLUICE_INTERFACE ${PROJECT_VERSION_MAJOR}.${interface})
set(SLUICE_INTERFACE ${SLUICE_INTERFACE} PARENT_SCOPE)
add_library(sluice_shared SHARED ${objects})
set_target_properties(sluice_shared PROPERTIES OUTPUT_NAME sluice SOVERSION ${SLUICE_INTERFACE}
    LINKER_LANGUAGE C LINK_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/libsluice.map)
target_link_libraries(sluice_shared PRIVATE PkgConfig::SLUICE_NEEDS Threads::Threads m)
target_link_options(sluice_shared # -Wl would split the path at a comma
    PRIVATE -Xlinker --version-script=${CMAKE_CURRENT_LIST_DIR}/libsluice.map
    -Wl,-Bsymbolic-functions -Wl,--as-needed)
install(TARGETS sluice_shared LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT libsluice
    NAMELINK_COMPONENT libsluice-dev EXCLUDE_FROM_ALL)

include(CMakePackageConfigHelpers)
write_basic_package_version_file(sluice-config-version.cmake VERSION ${SLUICE_VERSION}
    COMPATIBILITY SameMajorVersion)
install(FILES lib/sluice-config.cmake ${CMAKE_CURRENT_BINARY_DIR}/sluice-config-version.cmake
    DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/sluice COMPONENT libsluice-dev)
install(EXPORT sluice NAMESPACE sluice:: FILE sluice-targets.cmake
    DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/sluice COMPONENT libsluice-dev)
