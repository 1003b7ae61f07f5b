# The Python package's C extension: libsluice and a thin binding layer, in one module for the stable
# ABI of CPython 3.10 and later.
cmake_minimum_required(VERSION 3.22)
project(sluice-python LANGUAGES C)
find_package(Python REQUIRED COMPONENTS Interpreter Development.Module)
set(CMAKE_C_STANDARD 11)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
option(SLUICE_IPSEC_MB "use the faster AES-GCM of ipsec-mb" ON)
add_subdirectory(../.. sluice EXCLUDE_FROM_ALL)

file(GLOB sources CONFIGURE_DEPENDS src/*.c)
# The archive hides the symbols of headers that are not installed, so their code is linked again.
add_library(native MODULE ${sources} ../../proto/record_extras.c ../common/profile.c
    ../common/text_file.c ../common/encoding.c ../common/endpoint_list.c
    ../common/deletion_refusal.c ../common/request_series.c ../common/stream_readers.c
    ../common/table_protection.c ../common/target_statements.c)
set_target_properties(native PROPERTIES PREFIX "" OUTPUT_NAME _native SUFFIX .abi3.so)
target_compile_definitions(native PRIVATE _GNU_SOURCE Py_LIMITED_API=0x030A0000)
target_include_directories(native PRIVATE ${Python_INCLUDE_DIRS})
target_link_libraries(native PRIVATE sluice::sluice sluice_proto)
target_compile_options(native PRIVATE -Wall -Wextra -Werror=implicit-function-declaration)
target_link_options(native PRIVATE -Wl,--exclude-libs,ALL -Wl,--as-needed)
install(TARGETS native LIBRARY DESTINATION sluice)
install(FILES ../../LICENSE ../../deploy/debian/copyright DESTINATION sluice)
