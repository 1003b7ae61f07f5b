/* runtime_catalog.h: the runtimes that are installed on this worker.
 *
 * A runtime is a subdirectory of `function-runtimes` with an executable named "bootstrap". Nothing
 * is cached, so a new runtime needs no restart. Thread-safe. */
#ifndef SLUICE_FUNCTIONS_RUNTIME_CATALOG_H
#define SLUICE_FUNCTIONS_RUNTIME_CATALOG_H

#include "client/worker/functions/functions.h"
#include "proto/function_runtime.h"
#include "sluice.pb-c.h"

/* Finds the directory of a runtime such as "python3.12", and falls back to its family, "python".
 * Returns a path that the caller frees, or NULL with advice in `err`. */
char *runtime_catalog_find(const struct functions_options *o, const char *runtime,
                           char err[ERR_MAX]);
/* Returns true, with a warning, if an earlier release installed the runtime in `directory`. */
bool runtime_catalog_is_outdated(const struct functions_options *o, const char *directory,
                                 char warning[ERR_MAX]);

struct runtime_catalog {
    char names[FUNCTION_RUNTIMES_MAX][FUNCTION_RUNTIME_NAME_MAX + 1];
    char *list[FUNCTION_RUNTIMES_MAX];
};
/* Lists the runtimes in a worker's announcement, which then points into `catalog` and `o`. */
void runtime_catalog_announce(const struct functions_options *o, struct runtime_catalog *catalog,
                              Sluice__WorkerPresence *presence);

#endif
