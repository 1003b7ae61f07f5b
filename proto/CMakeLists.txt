add_custom_command(
    OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/sluice.pb-c.c ${CMAKE_CURRENT_BINARY_DIR}/sluice.pb-c.h
    COMMAND ${SLUICE_PROTOC} --c_out=${CMAKE_CURRENT_BINARY_DIR} --proto_path=${CMAKE_CURRENT_SOURCE_DIR} sluice.proto
    DEPENDS sluice.proto VERBATIM)
file(GLOB PROTO_SOURCES CONFIGURE_DEPENDS *.c jobs/*.c util/*.c)
add_library(sluice_proto STATIC ${PROTO_SOURCES} ${CMAKE_CURRENT_BINARY_DIR}/sluice.pb-c.c
    ${CMAKE_CURRENT_BINARY_DIR}/sluice.pb-c.h)
target_include_directories(sluice_proto PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(sluice_proto PUBLIC PkgConfig::PROTOBUFC PRIVATE PkgConfig::LZ4 PkgConfig::ZSTD PkgConfig::CRYPTO)
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/sluice.pb-c.c PROPERTIES COMPILE_OPTIONS "-w")

include(ipsec_mb.cmake)
if(IPSEC_MB_OBJECT)
    target_sources(sluice_proto PRIVATE ${IPSEC_MB_OBJECT})
    set_source_files_properties(gcm_vector.c PROPERTIES COMPILE_DEFINITIONS SLUICE_IPSEC_MB
        COMPILE_OPTIONS "-isystem;${IPSEC_MB_INCLUDE}")
endif()
set(IPSEC_MB_OBJECT "${IPSEC_MB_OBJECT}" PARENT_SCOPE) # libsluice is linked from objects
