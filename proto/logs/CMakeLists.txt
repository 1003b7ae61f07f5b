# A separate library, so that libsluice does not depend on jansson.
add_library(sluice_log_target STATIC log_target.c)
target_link_libraries(sluice_log_target PUBLIC sluice_proto PRIVATE PkgConfig::JANSSON)
