/* runtime_catalog.c: see runtime_catalog.h. */
#include "client/worker/functions/runtime_catalog.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "proto/base.h"

static bool directory_has(const char *directory, const char *name, int mode)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", directory, name) < (int)sizeof path &&
           access(path, mode) == 0;
}

/* Writes the path of the runtime that the first `len` bytes of `name` specify. Returns true if it
 * is installed. */
static bool locate_runtime(const struct functions_options *o, const char *name, size_t len,
                           char path[PATH_MAX])
{
    return snprintf(path, PATH_MAX, "%s/%.*s", o->runtimes, (int)len, name) < PATH_MAX &&
           directory_has(path, "bootstrap", X_OK);
}

char *runtime_catalog_find(const struct functions_options *o, const char *runtime,
                           char err[ERR_MAX])
{
    char path[PATH_MAX], *found = NULL;
    if (locate_runtime(o, runtime, strlen(runtime), path) ||
        locate_runtime(o, runtime, function_runtime_family_length(runtime), path)) {
        /* The launcher compares the path with its own setting, and resolves it itself. */
        found = o->open ? realpath(path, NULL) : xstrdup(path);
    }
    if (found == NULL) {
        function_runtime_advise(err, "this worker lacks", runtime, o->runtimes);
    }
    return found;
}

bool runtime_catalog_is_outdated(const struct functions_options *o, const char *directory,
                                 char warning[ERR_MAX])
{
    static const struct {
        const char *present, *absent, *effect;
    } checks[] = {
        {"node_modules/aws-lambda-ric/index.mjs", "client-3.mjs",
         "does not wait for handlers that are not async"},
        {"client-3.mjs", "preload.cjs", "lacks the AWS SDK and layers"},
        {"awslambdaric", "boto3", "lacks boto3 and layers"},
    };
    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        if (directory_has(directory, checks[i].present, F_OK) &&
            !directory_has(directory, checks[i].absent, F_OK)) {
            err_set(warning,
                    "the runtime in %s is outdated, and %s. Run 'sluice-runtime %s %s' again on "
                    "this worker",
                    directory, checks[i].effect, strrchr(directory, '/') + 1, o->runtimes);
            return true;
        }
    }
    return false;
}

void runtime_catalog_announce(const struct functions_options *o, struct runtime_catalog *catalog,
                              Sluice__WorkerPresence *presence)
{
    presence->runtimes_known = true;
    if (o->off) {
        return;
    }
    presence->runtime_directory = (char *)(uintptr_t)o->runtimes;
    presence->runtimes = catalog->list;
    DIR *directory = opendir(o->runtimes);
    if (directory == NULL) {
        presence->runtimes_known = errno == ENOENT;
        return;
    }
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        char path[PATH_MAX];
        size_t len = strlen(entry->d_name), n = presence->n_runtimes;
        if (entry->d_name[0] == '.' || len > FUNCTION_RUNTIME_NAME_MAX ||
            !locate_runtime(o, entry->d_name, len, path)) {
            continue;
        }
        if (n == FUNCTION_RUNTIMES_MAX) {
            presence->runtimes_known = false;
            break;
        }
        catalog->list[n] = memcpy(catalog->names[n], entry->d_name, len + 1);
        presence->n_runtimes++;
    }
    closedir(directory);
}
