/* function.c: the descriptor of functions: code that workers run, or an HTTP address. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/function_runtime.h"
#include "proto/jobs/archives.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/layer.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/ini.h"
#include "proto/util/str.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
enum { ENVIRONMENT_MAX = 4096 };

/* ---- options ---- */

static void add_variable(const struct job_option_value *v, const struct ini_reader *r)
{
    Sluice__Tag *variable = job_field_append_message(v->field);
    job_string_set(&variable->key, r->key, strlen(r->key));
    job_string_set(&variable->value, r->value, strlen(r->value));
    if (r->ambiguous && v->input->warn != NULL) {
        char message[ERR_MAX];
        err_set(message,
                "--%s: the value in line %u includes its quotes or its #, because it is not "
                "enclosed in one pair of quotes",
                v->option->name, r->line);
        v->input->warn(v->input->arg, message);
    }
}

/* Messages quote nothing from the file, because it may contain secrets. */
static bool parse_environment(const struct job_option_value *v)
{
    size_t size = strlen(v->text);
    char *text = xstrdup(v->text);
    struct ini_reader r = ini_open(text, INI_ENVIRONMENT);
    enum ini_result result;
    job_field_clear(v->field);
    while ((result = ini_next(&r)) == INI_PAIR) {
        add_variable(v, &r);
    }
    explicit_bzero(text, size);
    free(text);
    return result == INI_END ||
           err_fail(v->err, "--%s: line %u has no '='; expected NAME=VALUE, or # for a comment",
                    v->option->name, r.line);
}

/* Values may be secrets, so only the names are displayed. */
static bool format_variable(const void *item, struct strbuf *out)
{
    strbuf_printf(out, "%s=...", ((const Sluice__Tag *)item)->key);
    return true;
}

static const struct job_option_type type_environment = {
    .parse = parse_environment, .format_item = format_variable, .summarized = true};

static const char *const runtimes[] = {"python3.12", "nodejs20.x", "provided.al2023", NULL};

/* The ranges are those of AWS Lambda. */
static const struct job_option options[] = {
    {"zip", "FILE", "zip archive containing the code, in AWS Lambda format (up to 50 MiB)",
     "function.code", .type = &job_type_external, .refers_to = "file"},
    {"folder", "DIR", "directory containing the code", "function.code", .type = &job_type_external,
     .refers_to = "directory"},
    {"http", "CONNECTION", "call the endpoint of this http connection instead of running code",
     "function.connection", .type = &job_type_string, .refers_to = "connection",
     .json_key = "http"},
    {"runtime", "NAME", "function runtime, for example", "function.runtime",
     .type = &job_type_string, .words = runtimes, .json_key = "runtime"},
    {"handler", "NAME", "entry point; for example, app.handler means handler() in app.py",
     "function.handler", .type = &job_type_string, .max = 128, .title = "the handler",
     .json_key = "handler"},
    {"layers", "NAME:VERSION,...", "up to 5 layers, unpacked in this order under /opt; or none",
     "function.layers", .type = &job_type_layers},
    {"timeout", "DURATION", "time limit for each invocation", "function.timeout_ms",
     .type = &job_type_duration, .max = 900000, .title = "the timeout", .unit = "ms",
     .default_number = FUNCTION_DEFAULT_TIMEOUT_MS, .json_key = "timeout_ms"},
    {"memory", "SIZE", "memory limit per process", "function.memory_mib",
     .type = &job_type_mebibytes, .min = 128, .max = 10240, .title = "the memory limit",
     .unit = "MiB", .default_number = FUNCTION_DEFAULT_MEMORY_MIB, .json_key = "memory_mib"},
    {"processes", "N", "concurrent processes on each worker", "function.processes",
     .type = &job_type_number, .max = FUNCTION_PROCESSES_MAX, .title = "the number of processes",
     .default_text = "as many as needed", .json_key = "processes"},
    {"env-file", "FILE",
     "environment variables, one NAME=VALUE or NAME=\"VALUE\" per line, up to 4 KiB",
     "function.environment", .type = &type_environment, .refers_to = "file", .file_kib = 16},
    {"about", "TEXT", "description of the function", "function.description",
     .type = &job_type_string, .max = 256, .title = "the description", .json_key = "description"},
    JOB_OPTION_ROLE,
    JOB_OPTION_TAGS,
    {0},
};

/* ---- validation ---- */

/* A name that a folder of runtime clients may have: which there are is the workers' affair. */
static bool runtime_ok(const char *runtime, char err[ERR_MAX])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789.-_";
    size_t n = strlen(runtime);
    return (n > 0 && n <= FUNCTION_RUNTIME_NAME_MAX && runtime[0] != '.' &&
            strspn(runtime, letters) == n) ||
           err_fail(err,
                    "a function needs a runtime such as python3.12, nodejs20.x or provided.al2023, "
                    "not '%.40s'",
                    runtime);
}

/* Returns true for a variable that the runtime sets. Unlike in AWS, credentials and the region are
 * not reserved: a function may need another identity than its role. */
static bool reserved(const char *key)
{
    static const char *const names[] = {"_HANDLER",
                                        "_X_AMZN_TRACE_ID",
                                        "AWS_EXECUTION_ENV",
                                        "LAMBDA_TASK_ROOT",
                                        "LAMBDA_RUNTIME_DIR",
                                        "AWS_LAMBDA_FUNCTION_NAME",
                                        "AWS_LAMBDA_FUNCTION_VERSION",
                                        "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
                                        "AWS_LAMBDA_INITIALIZATION_TYPE",
                                        "AWS_LAMBDA_LOG_GROUP_NAME",
                                        "AWS_LAMBDA_LOG_STREAM_NAME",
                                        "AWS_LAMBDA_MAX_CONCURRENCY",
                                        "AWS_LAMBDA_RUNTIME_API"};
    return str_in_list(key, names, ARRAY_LEN(names));
}

static bool environment_ok(Sluice__Tag *const *all, size_t n, char err[ERR_MAX])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ",
                      more[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        const char *key = all[i]->key;
        bytes += strlen(key) + strlen(all[i]->value);
        if (key[0] == '\0' || strchr(letters, key[0]) == NULL || strspn(key, more) != strlen(key)) {
            return err_fail(err,
                            "variable '%.64s': a name must begin with a letter and contain only "
                            "letters, digits and _",
                            key);
        }
        if (reserved(key)) {
            return err_fail(err, "variable %.64s is set by the runtime and cannot be changed", key);
        }
        if (!utf8_valid(all[i]->value, strlen(all[i]->value))) {
            return err_fail(err, "the value of variable %.64s is not UTF-8", key);
        }
        if (ARRAY_HAS(all, i, ->key, key)) {
            return err_fail(err, "variable %.64s is specified twice", key);
        }
    }
    return bytes <= ENVIRONMENT_MAX ||
           err_fail(err, "the environment has %zu bytes; the limit is %d", bytes, ENVIRONMENT_MAX);
}

static bool has_records(const Sluice__JobInfo *job)
{
    return job->function->connection[0] == '\0';
}

static bool check_function(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const Sluice__Function *f = job->function;
    bool http = !has_records(job);
    if (job->stream[0] != '\0') {
        return err_fail(err, "a function cannot have a source stream");
    }
    if (http && (f->runtime[0] != '\0' || f->handler[0] != '\0' || f->code != NULL)) {
        return err_fail(err, "an HTTP function cannot have a runtime, handler or code");
    }
    if (http && f->n_layers > 0) {
        return err_fail(err, "an HTTP function cannot have layers");
    }
    if (!http && !runtime_ok(f->runtime, err)) {
        return false;
    }
    if (!http && (f->handler[0] == '\0' || strpbrk(f->handler, " \t") != NULL)) {
        return err_fail(err, "a function needs a handler without whitespace, such as app.handler");
    }
    return environment_ok(f->environment, f->n_environment, err) &&
           (f->code == NULL || archive_check(f->code, err));
}

static bool has_code(const Sluice__JobInfo *job)
{
    return job->function != NULL && job->function->code != NULL;
}

static bool check_change(const Sluice__JobChange *change, char err[ERR_MAX])
{
    const Sluice__Function *f = change->job->function;
    if (!releases_check_change(change, err)) {
        return false;
    }
    switch (change->change) {
    case CHANGE(CREATE):
        return !has_code(change->job) ||
               err_fail(err, "create the function first, then upload its code");
    case CHANGE(CODE):
        return has_code(change->job) ? archive_check(f->code, err)
                                     : err_fail(err, "a code update must specify the code");
    case CHANGE(CONCURRENCY):
        return (f != NULL && f->processes <= FUNCTION_PROCESSES_MAX) ||
               err_fail(err, "a function's concurrency is limited to %d processes",
                        FUNCTION_PROCESSES_MAX);
    default:
        return true;
    }
}

static bool merge_update(const Sluice__JobInfo *stored, Sluice__JobInfo *next, char err[ERR_MAX])
{
    next->function->code = stored->function->code; /* has a change of its own */
    return has_records(next) == has_records(stored) ||
           err_fail(err, "function:%s is %s, which cannot be changed; create a new function",
                    stored->name, has_records(stored) ? "run by workers" : "called over HTTP");
}

/* ---- the descriptor ---- */

static void list_references(const Sluice__JobInfo *job, struct job_references *out)
{
    if (!has_records(job)) {
        job_references_add_connection(out, SLUICE__CONNECTION__KIND__HTTP,
                                      &job->function->connection);
    }
}

/* Workers of earlier releases would ignore layers, and trim the code of published versions. */
static unsigned get_feature_level(const Sluice__JobInfo *job)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    return job->function->n_layers + r->n_versions + r->n_aliases > 0 ? RELEASES_FEATURE_LEVEL : 0;
}

static void write_summary(const Sluice__JobInfo *job, struct strbuf *out)
{
    const Sluice__Function *f = job->function;
    if (has_records(job)) {
        strbuf_printf(out, "%s %s", f->runtime, f->handler);
    } else {
        strbuf_printf(out, "over HTTP, connection %s", f->connection);
    }
}

/* The hidden stream holds the function's code. */
static const struct job_stream_action stream_actions[] = {
    {"kinesis:PutRecords", "lambda:UpdateFunctionCode"},
    {"kinesis:PutRecord", "lambda:CreateFunction"},
    {"kinesis:GetRecords", "lambda:GetFunction"},
    {0},
};

const struct job_descriptor function_descriptor = {
    .kind = SLUICE__JOB_KIND__FUNCTION,
    .noun = "function",
    .feature_level = 8,
    .size_max = 24 << 10,
    .options = options,
    .internal_fields = "function.architecture function.aws function.environment_sealed",
    .check = check_function,
    .check_change = check_change,
    .get_feature_level = get_feature_level,
    .merge_update = merge_update,
    .list_references = list_references,
    .has_records = has_records,
    .write_summary = write_summary,
    .arn_service = "lambda",
    .arn_type = "function:",
    .permissions =
        {
            [JOB_OP_CREATE] = {.action = "lambda:CreateFunction"},
            [JOB_OP_UPDATE] = {.action = "lambda:UpdateFunctionConfiguration"},
            [JOB_OP_PAUSE] = {.action = "lambda:PutFunctionConcurrency"},
            [JOB_OP_RESUME] = {.action = "lambda:DeleteFunctionConcurrency"},
            [JOB_OP_SET_CONCURRENCY] = {.action = "lambda:PutFunctionConcurrency"},
            [JOB_OP_DELETE_CONCURRENCY] = {.action = "lambda:DeleteFunctionConcurrency"},
            [JOB_OP_DELETE] = {.action = "lambda:DeleteFunction"},
            [JOB_OP_TAG] = {.action = "lambda:TagResource"},
            [JOB_OP_UNTAG] = {.action = "lambda:UntagResource"},
            [JOB_OP_SET_CODE] = {.action = "lambda:UpdateFunctionCode",
                                 .alternative = "lambda:CreateFunction"},
            [JOB_OP_PUBLISH] = {.action = "lambda:PublishVersion"},
            [JOB_OP_DELETE_VERSION] = {.action = "lambda:DeleteFunction"},
            [JOB_OP_CREATE_ALIAS] = {.action = "lambda:CreateAlias"},
            [JOB_OP_UPDATE_ALIAS] = {.action = "lambda:UpdateAlias"},
            [JOB_OP_DELETE_ALIAS] = {.action = "lambda:DeleteAlias"},
            [JOB_OP_ADD_PERMISSION] = {.action = "lambda:AddPermission"},
            [JOB_OP_REMOVE_PERMISSION] = {.action = "lambda:RemovePermission"},
            [JOB_OP_MOVE_CODE] = {.action = "sluice:Restore", .on_all = true},
            [JOB_OP_LIST] = {.action = "lambda:ListFunctions", .on_all = true},
            [JOB_OP_DESCRIBE] = {.action = "lambda:GetFunction",
                                 .alternative = "lambda:GetFunctionConfiguration"},
            [JOB_OP_INVOKE] = {.action = "lambda:InvokeFunction"},
        },
    .stream_actions = stream_actions,
    .has_code = has_code,
};
