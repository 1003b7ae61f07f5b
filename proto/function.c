/* function.c: what a function may be told (job.h). */
#include "proto/job.h"

#include <string.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/job_check.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum {
    TIMEOUT_MS_MOST = 900000,
    MEMORY_MIB_LEAST = 128,
    MEMORY_MIB_MOST = 10240,
    ENVIRONMENT_MAX = 4096,
    HANDLER_MAX = 128,
    RUNTIME_MAX = 64,
    DESCRIPTION_MAX = 256
};

/* A name that a folder of runtime clients may have: which there are is the workers' affair. */
static bool runtime_ok(const char *runtime, char why[ERR_MAX])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789.-_";
    size_t n = strlen(runtime);
    return (n > 0 && n <= RUNTIME_MAX && runtime[0] != '.' && strspn(runtime, letters) == n) ||
           err_fail(why,
                    "a function needs a runtime such as python3.12, nodejs20.x or provided.al2023, "
                    "not '%.40s'",
                    runtime);
}

/* The runtime sets these itself. Credentials and region are free, other than in AWS: a function has none but
 * those that it is given. */
static bool reserved(const char *key)
{
    static const char *const names[] = {"_HANDLER", "_X_AMZN_TRACE_ID", "AWS_EXECUTION_ENV",
                                        "LAMBDA_TASK_ROOT", "LAMBDA_RUNTIME_DIR"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (strcmp(key, names[i]) == 0) {
            return true;
        }
    }
    return strncmp(key, "AWS_LAMBDA_", strlen("AWS_LAMBDA_")) == 0;
}

static bool environment_ok(Sluice__Tag *const *all, size_t n, char why[ERR_MAX])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ",
                      more[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        const char *key = all[i]->key;
        bytes += strlen(key) + strlen(all[i]->value);
        if (key[0] == '\0' || strchr(letters, key[0]) == NULL || strspn(key, more) != strlen(key)) {
            return err_fail(
                why,
                "variable '%.64s': its name begins with a letter and has letters, digits "
                "and _",
                key);
        }
        if (reserved(key)) {
            return err_fail(why, "variable %.64s is set by the runtime, and cannot be changed",
                            key);
        }
        if (!utf8_valid(all[i]->value, strlen(all[i]->value))) {
            return err_fail(why, "the value of variable %.64s is not UTF-8", key);
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(all[k]->key, key) == 0) {
                return err_fail(why, "variable %.64s is given twice", key);
            }
        }
    }
    return bytes <= ENVIRONMENT_MAX ||
           err_fail(why, "the environment has %zu bytes; at most %d are taken", bytes,
                    ENVIRONMENT_MAX);
}

bool function_code_ok(const Sluice__FunctionCode *c, char why[ERR_MAX])
{
    return (c->sha256.len == FUNCTION_HASH && c->size > 0 && c->size <= FUNCTION_ARCHIVE_MAX) ||
           err_fail(why, "code is a zip archive of at most %d MiB, named by its SHA-256",
                    FUNCTION_ARCHIVE_MAX >> 20);
}

bool function_ok(const Sluice__Function *f, char why[ERR_MAX])
{
    bool http = f->connection[0] != '\0';
    if (http && (f->runtime[0] != '\0' || f->handler[0] != '\0' || f->code != NULL)) {
        return err_fail(why, "a function over HTTP has no runtime, handler or code");
    }
    if (!http && !runtime_ok(f->runtime, why)) {
        return false;
    }
    if (!http && (f->handler[0] == '\0' || strpbrk(f->handler, " \t") != NULL)) {
        return err_fail(why, "a function needs a handler without blanks, such as app.handler");
    }
    return job_text_ok("the handler", f->handler, HANDLER_MAX, why) &&
           job_text_ok("the description", f->description, DESCRIPTION_MAX, why) &&
           job_range_ok("the timeout", f->timeout_ms, 1, TIMEOUT_MS_MOST, "ms", why) &&
           job_range_ok("the memory", f->memory_mib, MEMORY_MIB_LEAST, MEMORY_MIB_MOST, "MiB",
                        why) &&
           job_range_ok("the number of processes", f->processes, 1, FUNCTION_PROCESSES_MAX, "",
                        why) &&
           environment_ok(f->environment, f->n_environment, why) &&
           (f->code == NULL || function_code_ok(f->code, why));
}
