/* function_runtime.c: see function_runtime.h. */
#include "proto/function_runtime.h"

#include <string.h>

bool function_runtime_is_provided(const char *runtime)
{
    return strncmp(runtime, "provided", strlen("provided")) == 0 ||
           strncmp(runtime, "go", strlen("go")) == 0;
}

size_t function_runtime_family_length(const char *runtime)
{
    return strcspn(runtime, "0123456789.");
}

bool function_runtime_matches(const char *installed, const char *runtime)
{
    size_t family = function_runtime_family_length(runtime);
    return strcmp(installed, runtime) == 0 ||
           (strlen(installed) == family && strncmp(installed, runtime, family) == 0);
}

bool function_runtime_is_installable(const char *runtime)
{
    return function_runtime_matches("python", runtime) ||
           function_runtime_matches("nodejs", runtime);
}

void function_runtime_advise(char out[ERR_MAX], const char *subject, const char *runtime,
                             const char *directory)
{
    if (function_runtime_is_installable(runtime)) {
        err_set(out, "%s the runtime %s: install it with 'sluice-runtime %.*s %s' on each worker",
                subject, runtime, (int)function_runtime_family_length(runtime), runtime, directory);
    } else {
        err_set(out,
                "%s the runtime %s: on each worker, create %s/%s/bootstrap, a program that starts "
                "AWS's runtime interface client for that language. Or put such a bootstrap in the "
                "function's code, and use the runtime provided.al2023",
                subject, runtime, directory, runtime);
    }
}
