# The decoder as a filter, which the programs in this directory compare with others.
add_executable(sluice-format-decode decode.c)
target_link_libraries(sluice-format-decode PRIVATE sluice_formats PkgConfig::JANSSON)
