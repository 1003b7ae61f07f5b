# sluice-query: the program that has DuckDB, which it looks for when it starts (client/query/db/duckdb.h).
#   libedit   editing, history and completion of typed statements; a BSD licence, unlike readline's
#   jansson   DuckDB tells in JSON how it understands a statement
#   libseccomp  which system calls are left to the engine of continuous queries (client/query/engine/lockdown.h)
pkg_check_modules(EDIT REQUIRED IMPORTED_TARGET libedit)
file(GLOB QUERY_SOURCES CONFIGURE_DEPENDS */*.c)
list(FILTER QUERY_SOURCES EXCLUDE REGEX "/query/engine/block\\.c$")
add_library(sluice_query STATIC ${QUERY_SOURCES})
target_link_libraries(sluice_query PUBLIC sluice_common sluice_block PkgConfig::JANSSON PRIVATE PkgConfig::EDIT PkgConfig::SECCOMP Threads::Threads ${CMAKE_DL_LIBS})
add_executable(sluice-query main.c)
target_link_libraries(sluice-query PRIVATE sluice_query)
install(TARGETS sluice-query RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT sluice-query)
