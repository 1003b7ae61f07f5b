/* function_runtime.h: the names of function runtimes, shared by nodes and workers. No I/O. */
#ifndef SLUICE_PROTO_FUNCTION_RUNTIME_H
#define SLUICE_PROTO_FUNCTION_RUNTIME_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/err.h"

enum {
    FUNCTION_RUNTIMES_MAX = 64, /* runtimes that one worker can report */
    FUNCTION_RUNTIME_NAME_MAX = 64
};

/* Returns true if the function's code or layers contain the program that runs it. */
bool function_runtime_is_provided(const char *runtime);
/* Returns the length of the name without its version: 6 for "python3.12". */
size_t function_runtime_family_length(const char *runtime);
/* Returns true if the installed runtime is `runtime` itself or the fallback for its family. */
bool function_runtime_matches(const char *installed, const char *runtime);
/* Returns true if sluice-runtime can install the runtime. */
bool function_runtime_is_installable(const char *runtime);
/* Writes "`subject` the runtime X", followed by how to install it in `directory`. */
void function_runtime_advise(char out[ERR_MAX], const char *subject, const char *runtime,
                             const char *directory);

#endif
