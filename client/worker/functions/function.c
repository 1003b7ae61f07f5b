/* function.c: a function that has code. Selects the program that runs it, builds its environment,
 * and runs its calls. */
#include "client/worker/functions/function.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"

enum {
    ATTEMPTS_MAX = 3,  /* attempts per call, if processes exit before they fetch the event */
    VARIABLES_MAX = 32 /* maximum number of environment variables that the worker itself sets */
};

int function_open(struct function *f, struct functions *all, const Sluice__JobTaskReply *task,
                  char err[ERR_MAX])
{
    const Sluice__Function *s = task->job->function;
    f->settings = s;
    f->version = task->job->version;
    f->updated_ms = task->job->updated_ms;
    f->timeout_ms = function_timeout_ms(s);
    snprintf(f->account, sizeof f->account, "%s", task->job->account);
    snprintf(f->name, sizeof f->name, "%s", task->job->name);
    f->region = task->region;
    snprintf(f->arn, sizeof f->arn, "arn:%s:lambda:%s:%s:function:%s", aws_partition(f->region),
             f->region, f->account, f->name);
    uint64_t memory_kib = (uint64_t)function_memory_mib(s) << 10;
    pool_share_open(&f->share, memory_kib + all->o->files_kib, s->processes);
    if (s->connection[0] == '\0') {
        return 0;
    }
    if (task->n_connections == 0) {
        return err_code(-1, err, "there is no connection '%.100s'", s->connection);
    }
    return http_function_open(task->connections[0], &f->http, err);
}

void function_close(struct function *f, struct functions *all)
{
    pool_share_close(&all->pool, &f->share);
    http_function_close(f->http);
}

/* ---- runtime ---- */

static bool has_own_bootstrap(const char *runtime)
{
    return strncmp(runtime, "provided", 8) == 0 || strncmp(runtime, "go", 2) == 0;
}

/* Finds the directory of a runtime such as "python3.12", and falls back to its family, "python".
 * Returns a path that the caller frees, or NULL with a message in `err`. */
static char *find_runtime(const struct functions *all, const char *runtime, char err[ERR_MAX])
{
    const char *directory = all->o->runtimes;
    int family = (int)strcspn(runtime, "0123456789.");
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%.64s/bootstrap", directory, runtime);
    if (access(path, X_OK) != 0) {
        snprintf(path, sizeof path, "%s/%.*s/bootstrap", directory, family, runtime);
    }
    if (access(path, X_OK) != 0) {
        err_set(
            err,
            "this worker has no runtime for %.30s: install it with 'sluice-runtime %.*s %.100s'",
            runtime, family, runtime, directory);
        return NULL;
    }
    *strrchr(path, '/') = '\0';
    /* The launcher compares the path with its own setting, and resolves it itself. */
    return all->o->open ? realpath(path, NULL) : xstrdup(path);
}

static bool directory_has_file(const char *directory, const char *name)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return access(path, F_OK) == 0;
}

/* Logs a warning if an earlier release of sluice-runtime installed the function's Node.js runtime.
 * Its only client treats a handler as finished as soon as it returns. */
static void warn_of_outdated_runtime(const struct function *f, const char *directory)
{
    enum { NODEJS_WITHOUT_CALLBACKS = 24 };
    static const char family[] = "nodejs";
    const char *runtime = f->settings->runtime;
    if (strncmp(runtime, family, sizeof family - 1) == 0 &&
        strtoul(runtime + sizeof family - 1, NULL, 10) < NODEJS_WITHOUT_CALLBACKS &&
        directory_has_file(directory, "node_modules/aws-lambda-ric/index.mjs") &&
        !directory_has_file(directory, "client-3.mjs")) {
        job_log(f->job,
                "warning: the runtime in %s is outdated, and does not wait for handlers that are "
                "not async. Run 'sluice-runtime nodejs' again on this worker",
                directory);
    }
}

/* ---- environment ---- */

struct variable_list {
    char *v[VARIABLES_MAX];
    size_t n;
};

__attribute__((format(printf, 3, 4))) static void
add_variable(struct variable_list *w, const char *name, const char *format, ...)
{
    char value[PATH_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(value, sizeof value, format, args);
    va_end(args);
    size_t n = strlen(name) + strlen(value) + 2;
    char *text = xmalloc(n);
    snprintf(text, n, "%s=%s", name, value);
    sluice_assert(w->n < VARIABLES_MAX);
    w->v[w->n++] = text;
}

/* Adds the reserved variables that Lambda sets, which the function's settings cannot override. */
static void add_reserved_variables(struct variable_list *w, const struct function *f,
                                   const struct sandbox_options *o)
{
    uint32_t memory = function_memory_mib(f->settings);
    add_variable(w, "_HANDLER", "%s", f->settings->handler);
    add_variable(w, "LAMBDA_TASK_ROOT", "%s", sandbox_code(o));
    add_variable(w, "LAMBDA_RUNTIME_DIR", "%s", o->runtime != NULL ? sandbox_runtime(o) : "");
    add_variable(w, "AWS_LAMBDA_FUNCTION_NAME", "%s", f->name);
    add_variable(w, "AWS_LAMBDA_FUNCTION_VERSION", "$LATEST");
    add_variable(w, "AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "%u", memory);
    add_variable(w, "AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand");
    add_variable(w, "AWS_LAMBDA_LOG_GROUP_NAME", "/aws/lambda/%s", f->name);
    add_variable(w, "AWS_LAMBDA_LOG_STREAM_NAME", "%llu", (unsigned long long)f->version);
    add_variable(w, "AWS_EXECUTION_ENV", "AWS_Lambda_%s", f->settings->runtime);
}

/* Adds the default variables, which the function's settings may override. */
static void add_default_variables(struct variable_list *w, const struct function *f)
{
    add_variable(w, "PATH", "/usr/local/bin:/usr/bin:/bin");
    add_variable(w, "HOME", "/tmp");
    add_variable(w, "LANG", "C.UTF-8");
    add_variable(w, "TZ", ":UTC");
    add_variable(w, "AWS_REGION", "%s", f->region);
    add_variable(w, "AWS_DEFAULT_REGION", "%s", f->region);
}

static bool has_variable(char *const *v, size_t n, const char *name)
{
    size_t len = strcspn(name, "=");
    for (size_t i = 0; i < n; i++) {
        if (strncmp(v[i], name, len) == 0 && v[i][len] == '=') {
            return true;
        }
    }
    return false;
}

/* Builds a process's environment, with each name once. Free the result with environment_free(). */
static char **build_environment(const struct function *f, const struct sandbox_options *o)
{
    struct variable_list reserved = {.n = 0}, defaults = {.n = 0};
    add_reserved_variables(&reserved, f, o);
    add_default_variables(&defaults, f);
    size_t n = 0;
    char **v = xcalloc(reserved.n + defaults.n + f->settings->n_environment + 1, sizeof *v);
    for (size_t i = 0; i < reserved.n; i++) {
        v[n++] = reserved.v[i];
    }
    for (size_t i = 0; i < f->settings->n_environment; i++) {
        const Sluice__Tag *t = f->settings->environment[i];
        size_t len = strlen(t->key) + strlen(t->value) + 2;
        char *text = xmalloc(len);
        snprintf(text, len, "%s=%s", t->key, t->value);
        if (has_variable(v, n, text)) {
            free(text);
        } else {
            v[n++] = text;
        }
    }
    for (size_t i = 0; i < defaults.n; i++) {
        if (has_variable(v, n, defaults.v[i])) {
            free(defaults.v[i]);
        } else {
            v[n++] = defaults.v[i];
        }
    }
    return v;
}

static void environment_free(char **v)
{
    for (char **p = v; *p != NULL; p++) {
        explicit_bzero(*p, strlen(*p));
        free(*p);
    }
    free(v);
}

/* ---- processes ---- */

static void log_output_line(void *user, const char *line)
{
    job_log_output(((struct function *)user)->job, line);
}

/* Starts a process for the function, after fetching its code if necessary. Returns NULL, with the
 * error in `out`, on failure. */
static struct runner *start_runner(struct function *f, struct functions *all,
                                   const struct function_call *c, struct function_result *out)
{
    const struct code_source source = {f->settings->code, function_fetch, f};
    bool own = has_own_bootstrap(f->settings->runtime);
    char *runtime = own ? NULL : find_runtime(all, f->settings->runtime, out->err);
    struct code *code = NULL;
    if (f->settings->code == NULL) {
        err_set(out->err, "its code has not been uploaded yet");
    } else if (all->codes == NULL) {
        memcpy(out->err, all->err, sizeof out->err);
    } else if (own || runtime != NULL) {
        code = code_acquire(all->codes, &source, out->err);
    }
    if (code == NULL) {
        free(runtime);
        return NULL;
    }
    if (runtime != NULL) {
        warn_of_outdated_runtime(f, runtime);
    }
    struct runner_options o = {.box = {.open = all->o->open,
                                       .service = all->o->service,
                                       .code = code_directory(code),
                                       .runtime = runtime,
                                       .own = own,
                                       .memory_kib = f->share.need_kib - all->o->files_kib,
                                       .files_kib = all->o->files_kib},
                               .print = log_output_line,
                               .user = f,
                               .codes = all->codes,
                               .code = code};
    char **env = build_environment(f, &o.box);
    o.box.env = env;
    struct runner *r = runner_open(&o, c, out);
    environment_free(env);
    free(runtime);
    return r;
}

void function_run(struct function *f, struct functions *all, const struct function_call *c,
                  const char id[37], struct function_result *out)
{
    const struct runner_event e = {.id = id, .arn = f->arn, .timeout_ms = f->timeout_ms};
    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        struct runner *r = NULL;
        enum pool_grant grant = runner_pool_acquire(&all->pool, &f->share, c, &r, out->err);
        if (grant == POOL_NONE) {
            return;
        }
        if (grant == POOL_START && (r = start_runner(f, all, c, out)) == NULL) {
            runner_pool_cancel_start(&all->pool, &f->share);
            return;
        }
        enum runner_outcome outcome = runner_call(r, &e, c, out);
        out->memory_kib = r->box.memory_kib;
        runner_pool_release(&all->pool, &f->share, r);
        if (outcome == RUNNER_DONE) {
            return;
        }
        err_set(out->err, "its processes exit before they accept an event");
    }
}
