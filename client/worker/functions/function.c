/* One function that has code: which program runs it, with which variables, and its calls. */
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
    TRIES = 3,         /* with processes that end before they have the event */
    VARIABLES_MAX = 32 /* of ours */
};

int function_open(struct function *f, struct functions *all, const Sluice__JobTaskReply *task,
                  char why[ERR_MAX])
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
    share_open(&f->share, memory_kib + all->o->files_kib, s->processes);
    if (s->connection[0] == '\0') {
        return 0;
    }
    if (task->n_connections == 0) {
        return err_code(-1, why, "there is no connection '%.100s'", s->connection);
    }
    return http_function_open(task->connections[0], &f->http, why);
}

void function_close(struct function *f, struct functions *all)
{
    share_close(&all->pool, &f->share);
    http_function_close(f->http);
}

/* ---- its program ---------------------------------------------------------------------------------------------- */

static bool brings_its_own(const char *runtime)
{
    return strncmp(runtime, "provided", 8) == 0 || strncmp(runtime, "go", 2) == 0;
}

/* The folder of "python3.12", or else that of "python": another version. NULL: why. To be freed. */
static char *find_runtime(const struct functions *all, const char *runtime, char why[ERR_MAX])
{
    const char *folder = all->o->runtimes;
    int family = (int)strcspn(runtime, "0123456789.");
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%.64s/bootstrap", folder, runtime);
    if (access(path, X_OK) != 0) {
        snprintf(path, sizeof path, "%s/%.*s/bootstrap", folder, family, runtime);
    }
    if (access(path, X_OK) != 0) {
        err_set(why,
                "this worker has no runtime for %.30s: 'sluice-runtime %.*s %.100s' installs it",
                runtime, family, runtime, folder);
        return NULL;
    }
    *strrchr(path, '/') = '\0';
    /* The launcher compares the path with its own setting, and resolves it itself. */
    return all->o->open ? realpath(path, NULL) : xstrdup(path);
}

/* ---- its variables ---------------------------------------------------------------------------------------------- */

struct variables {
    char *v[VARIABLES_MAX];
    size_t n;
};

__attribute__((format(printf, 3, 4))) static void add(struct variables *w, const char *name,
                                                      const char *format, ...)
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

/* What Lambda sets, too. */
static void add_ours(struct variables *w, const struct function *f, const struct sandbox_options *o)
{
    uint32_t memory = function_memory_mib(f->settings);
    add(w, "_HANDLER", "%s", f->settings->handler);
    add(w, "LAMBDA_TASK_ROOT", "%s", sandbox_code(o));
    add(w, "LAMBDA_RUNTIME_DIR", "%s", o->runtime != NULL ? sandbox_runtime(o) : "");
    add(w, "AWS_LAMBDA_FUNCTION_NAME", "%s", f->name);
    add(w, "AWS_LAMBDA_FUNCTION_VERSION", "$LATEST");
    add(w, "AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "%u", memory);
    add(w, "AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand");
    add(w, "AWS_LAMBDA_LOG_GROUP_NAME", "/aws/lambda/%s", f->name);
    add(w, "AWS_LAMBDA_LOG_STREAM_NAME", "%llu", (unsigned long long)f->version);
    add(w, "AWS_EXECUTION_ENV", "AWS_Lambda_%s", f->settings->runtime);
}

/* What the function's own settings may replace. */
static void add_defaults(struct variables *w, const struct function *f)
{
    add(w, "PATH", "/usr/local/bin:/usr/bin:/bin");
    add(w, "HOME", "/tmp");
    add(w, "LANG", "C.UTF-8");
    add(w, "TZ", ":UTC");
    add(w, "AWS_REGION", "%s", f->region);
    add(w, "AWS_DEFAULT_REGION", "%s", f->region);
}

static bool has(char *const *v, size_t n, const char *name)
{
    size_t len = strcspn(name, "=");
    for (size_t i = 0; i < n; i++) {
        if (strncmp(v[i], name, len) == 0 && v[i][len] == '=') {
            return true;
        }
    }
    return false;
}

/* Each name once. All of it is to be freed by variables_free(). */
static char **variables(const struct function *f, const struct sandbox_options *o)
{
    struct variables ours = {.n = 0}, defaults = {.n = 0};
    add_ours(&ours, f, o);
    add_defaults(&defaults, f);
    size_t n = 0;
    char **v = xcalloc(ours.n + defaults.n + f->settings->n_environment + 1, sizeof *v);
    for (size_t i = 0; i < ours.n; i++) {
        v[n++] = ours.v[i];
    }
    for (size_t i = 0; i < f->settings->n_environment; i++) {
        const Sluice__Tag *t = f->settings->environment[i];
        size_t len = strlen(t->key) + strlen(t->value) + 2;
        char *text = xmalloc(len);
        snprintf(text, len, "%s=%s", t->key, t->value);
        if (has(v, n, text)) {
            free(text);
        } else {
            v[n++] = text;
        }
    }
    for (size_t i = 0; i < defaults.n; i++) {
        if (has(v, n, defaults.v[i])) {
            free(defaults.v[i]);
        } else {
            v[n++] = defaults.v[i];
        }
    }
    return v;
}

static void variables_free(char **v)
{
    for (char **p = v; *p != NULL; p++) {
        explicit_bzero(*p, strlen(*p));
        free(*p);
    }
    free(v);
}

/* ---- its processes -------------------------------------------------------------------------------------------------- */

static void print(void *user, const char *line)
{
    job_log(((struct function *)user)->job, "%s", line);
}

/* NULL: `out` says why. */
static struct runner *start(struct function *f, struct functions *all,
                            const struct function_call *c, struct function_answer *out)
{
    const struct code_source source = {f->settings->code, function_fetch, f};
    bool own = brings_its_own(f->settings->runtime);
    char *runtime = own ? NULL : find_runtime(all, f->settings->runtime, out->why);
    struct code *code = NULL;
    if (f->settings->code == NULL) {
        err_set(out->why, "its code was not uploaded yet");
    } else if (all->codes == NULL) {
        memcpy(out->why, all->why, sizeof out->why);
    } else if (own || runtime != NULL) {
        code = code_take(all->codes, &source, out->why);
    }
    if (code == NULL) {
        free(runtime);
        return NULL;
    }
    struct runner_options o = {.box = {.open = all->o->open,
                                       .service = all->o->service,
                                       .code = code_folder(code),
                                       .runtime = runtime,
                                       .own = own,
                                       .memory_kib = f->share.need_kib - all->o->files_kib,
                                       .files_kib = all->o->files_kib},
                               .print = print,
                               .user = f,
                               .codes = all->codes,
                               .code = code};
    char **env = variables(f, &o.box);
    o.box.env = env;
    struct runner *r = runner_open(&o, c, out);
    variables_free(env);
    free(runtime);
    return r;
}

void function_run(struct function *f, struct functions *all, const struct function_call *c,
                  const char id[37], struct function_answer *out)
{
    const struct runner_event e = {.id = id, .arn = f->arn, .timeout_ms = f->timeout_ms};
    for (int i = 0; i < TRIES; i++) {
        struct runner *r = NULL;
        enum pool_grant grant = runners_take(&all->pool, &f->share, c, &r, out->why);
        if (grant == POOL_NONE) {
            return;
        }
        if (grant == POOL_START && (r = start(f, all, c, out)) == NULL) {
            runners_lost(&all->pool, &f->share);
            return;
        }
        enum runner_outcome outcome = runner_call(r, &e, c, out);
        out->memory_kib = r->box.memory_kib;
        runners_return(&all->pool, &f->share, r);
        if (outcome == RUNNER_DONE) {
            return;
        }
        err_set(out->why, "its processes end before they take an event");
    }
}
