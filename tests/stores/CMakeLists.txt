# Test programs that the scripts in this directory run against real data stores.
file(GLOB STORES CONFIGURE_DEPENDS *.c)
foreach(source ${STORES})
    get_filename_component(name ${source} NAME_WE)
    add_executable(stores_${name} ${source})
    set_target_properties(stores_${name} PROPERTIES OUTPUT_NAME ${name}
        RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/stores LINK_DEPENDS_NO_SHARED ON)
    target_link_libraries(stores_${name} PRIVATE sluice_tested PkgConfig::CMOCKA PkgConfig::PQ)
    target_compile_options(stores_${name} PRIVATE
        # Tests assign string literals to protobuf fields, which are not const.
        $<$<C_COMPILER_ID:GNU>:-Wno-discarded-qualifiers>
        $<$<C_COMPILER_ID:Clang>:-Wno-incompatible-pointer-types-discards-qualifiers>)
endforeach()
