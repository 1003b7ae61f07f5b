/* environment.c: see environment.h. */
#include "client/worker/functions/environment.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/process_log.h"
#include "proto/base.h"
#include "proto/function.h"
#include "proto/jobs/releases.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

static bool process_environment_has(const struct process_environment *e, const char *name)
{
    size_t len = strlen(name);
    for (size_t i = 0; i < e->n; i++) {
        if (strncmp(e->v[i], name, len) == 0 && e->v[i][len] == '=') {
            return true;
        }
    }
    return false;
}

void process_environment_add(struct process_environment *e, const char *name, const char *format,
                             ...)
{
    if (process_environment_has(e, name)) {
        return;
    }
    struct strbuf variable = {0};
    strbuf_printf(&variable, "%s=", name);
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&variable, format, args);
    va_end(args);
    e->v = xrealloc(e->v, (e->n + 2) * sizeof *e->v);
    e->v[e->n++] = strbuf_detach(&variable);
    e->v[e->n] = NULL;
}

/* Adds the reserved variables that Lambda sets, which the function's settings cannot override. */
static void add_reserved_variables(struct process_environment *e, const struct function *f,
                                   const struct sandbox_options *o)
{
    uint32_t memory = function_memory_mib(f->settings);
    process_environment_add(e, "_HANDLER", "%s", f->settings->handler);
    process_environment_add(e, "LAMBDA_TASK_ROOT", "%s", sandbox_code(o));
    process_environment_add(e, "LAMBDA_RUNTIME_DIR", "%s",
                            o->runtime != NULL ? sandbox_runtime(o) : "");
    process_environment_add(e, "AWS_LAMBDA_FUNCTION_NAME", "%s", f->name);
    char version[RELEASE_NUMBER_SIZE];
    process_environment_add(e, "AWS_LAMBDA_FUNCTION_VERSION", "%s",
                            release_format_number(f->published, version));
    process_environment_add(e, "AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "%u", memory);
    process_environment_add(e, "AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand");
    process_environment_add(e, "AWS_EXECUTION_ENV", "AWS_Lambda_%s", f->settings->runtime);
}

/* Adds the default variables, which the function's settings may override. */
static void add_default_variables(struct process_environment *e, const struct function *f,
                                  const struct sandbox_options *o)
{
    static const char path[] = "/usr/local/bin:/usr/bin:/bin";
    if (o->layers != NULL) {
        const char *layers = sandbox_layers(o);
        process_environment_add(e, "PATH", "%s:%s/bin", path, layers);
        process_environment_add(e, "LD_LIBRARY_PATH", "%s/lib:%s/lib", sandbox_code(o), layers);
    }
    if (o->open) { /* without a sandbox, /opt is the machine's own */
        process_environment_add(e, "SLUICE_LAYERS_DIR", "%s",
                                o->layers != NULL ? o->layers : "/nonexistent");
    }
    process_environment_add(e, "PATH", "%s", path);
    /* Runtimes load code from HOME, and without a sandbox any user can write to /tmp. */
    process_environment_add(e, "HOME", "%s", o->open ? "/nonexistent" : "/tmp");
    process_environment_add(e, "LANG", "C.UTF-8");
    process_environment_add(e, "TZ", ":UTC");
    process_environment_add(e, "AWS_REGION", "%s", f->region);
    process_environment_add(e, "AWS_DEFAULT_REGION", "%s", f->region);
    process_environment_add(e, "AWS_XRAY_CONTEXT_MISSING", "LOG_ERROR");
}

void process_environment_init(struct process_environment *e, const struct function *f,
                              const struct sandbox_options *box, const struct process_log *log)
{
    *e = (struct process_environment){0};
    add_reserved_variables(e, f, box);
    process_log_export(log, e);
    for (size_t i = 0; i < f->settings->n_environment; i++) {
        const Sluice__Tag *variable = f->settings->environment[i];
        process_environment_add(e, variable->key, "%s", variable->value);
    }
    add_default_variables(e, f, box);
}

void process_environment_deinit(struct process_environment *e)
{
    for (size_t i = 0; i < e->n; i++) {
        str_free_secret(e->v[i]);
    }
    free(e->v);
}
