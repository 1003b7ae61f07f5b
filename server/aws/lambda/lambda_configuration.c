/* lambda_configuration.c: converts a function's configuration between the native settings and AWS's
 * format. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/function.h"
#include "server/access/job_role.h"
#include "server/aws/aws_signature.h"
#include "server/aws/aws_time.h"
#include "server/aws/lambda/lambda_impl.h"
#include "server/keys/environment.h"
#include "server/keys/keyring.h"

enum { UPLOAD_TIMEOUT_MS = 120000, TIME_TEXT = CALENDAR_TEXT_MAX + 8 };

/* ---- passthrough members ---- */

/* Members that are stored and returned but have no effect in Sluice. */
static const enum aws_member_id passthrough_members[] = {
    AWS_M_Role,      AWS_M_VpcConfig,        AWS_M_DeadLetterConfig,
    AWS_M_KMSKeyArn, AWS_M_TracingConfig,    AWS_M_Architectures,
    AWS_M_SnapStart, AWS_M_EphemeralStorage, AWS_M_LoggingConfig,
};

static const struct aws_value *passthrough_of(struct call *c, const Sluice__Function *f)
{
    return lambda_passthrough_load(c, AWS_LAMBDA_CreateFunction, f->aws);
}

static struct aws_text get_architecture(const Sluice__Function *f, const struct aws_value *all)
{
    const struct aws_value *created = aws_member(all, AWS_M_Architectures);
    if (f->architecture[0] == '\0' && created != NULL && created->list.n > 0) {
        return created->list.v[0].text;
    }
    const char *name = f->architecture[0] != '\0' ? f->architecture : "x86_64";
    return (struct aws_text){name, strlen(name)};
}

struct aws_text lambda_get_architecture(struct call *c, const Sluice__Function *f)
{
    return get_architecture(f, passthrough_of(c, f));
}

/* An empty dead-letter target or subnet list means that the setting was removed. */
static bool has_dead_letter_target(const struct aws_value *all)
{
    return aws_member_text(aws_member(all, AWS_M_DeadLetterConfig), AWS_M_TargetArn).n > 0;
}

static bool has_subnets(const struct aws_value *all)
{
    const struct aws_value *subnets = aws_member(aws_member(all, AWS_M_VpcConfig), AWS_M_SubnetIds);
    return subnets != NULL && subnets->list.n > 0;
}

/* Names the request's settings for services that Sluice does not have. Returns false if the call
 * has been failed. */
static bool warn_of_ignored_settings(struct call *c)
{
    const struct aws_value *in = c->input;
    bool traces =
        aws_text_is(aws_member_text(aws_member(in, AWS_M_TracingConfig), AWS_M_Mode), "Active");
    if (!has_subnets(in) && !has_dead_letter_target(in) && !traces) {
        return true;
    }
    char *text = call_room(c, ERR_MAX);
    if (text != NULL) {
        err_set(text, "Stored, but without effect:%s%s%s", has_subnets(in) ? " VpcConfig" : "",
                has_dead_letter_target(in) ? " DeadLetterConfig" : "",
                traces ? " TracingConfig" : "");
        call_header(c, LAMBDA_WARNING_HEADER, text);
    }
    return text != NULL;
}

/* ---- settings ---- */

static bool has_member(const struct aws_value *input, enum aws_member_id id)
{
    const struct aws_value *v = aws_member(input, id);
    return v != NULL && (v->shape->type != AWS_LIST || v->list.given > 0);
}

/* Rejects unsupported members that cannot safely be ignored. Returns false if the call has been
 * failed. */
static bool check_supported(struct call *c)
{
    static const struct {
        enum aws_member_id id;
        const char *instead;
    } missing[] = {
        {AWS_M_FileSystemConfigs, "functions can access only their archive and /tmp"},
        {AWS_M_ImageConfig, "use a zip archive instead of an image"},
        {AWS_M_TenancyConfig, "create a function for each tenant"},
        {AWS_M_CapacityProviderConfig, "start more workers to add capacity"},
        {AWS_M_DurableConfig, "a function must return within its timeout"},
        {AWS_M_AcceleratorConfig, "functions run only on CPUs"},
        {AWS_M_CodeSigningConfigArn, "use policies to control who may upload code"},
    };
    for (size_t i = 0; i < ARRAY_LEN(missing); i++) {
        if (has_member(c->input, missing[i].id)) {
            call_fail(c, AWS_E_InvalidParameterValueException, "%s is not supported: %s.",
                      aws_member_names[missing[i].id], missing[i].instead);
            return false;
        }
    }
    if (aws_text_is(aws_member_text(c->input, AWS_M_PackageType), "Image")) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "PackageType Image is not supported: use a zip archive.");
        return false;
    }
    /* Without authentication the cluster is an emulator, which runs templates as they are. */
    const struct aws_value *vpc = aws_member(c->input, AWS_M_VpcConfig);
    if (!caller_may_all(&c->caller) &&
        (has_member(vpc, AWS_M_SubnetIds) || has_member(vpc, AWS_M_SecurityGroupIds))) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "VpcConfig is not supported: a function uses its worker's network. Omit "
                       "it, and restrict that network with a firewall.");
        return false;
    }
    return !lambda_refuse_key(c, c->input, AWS_M_KMSKeyArn);
}

/* Copies the request's map of environment variables to f->environment, in the call's arena. Returns
 * false if the call has been failed. */
static bool copy_request_variables(struct call *c, const struct aws_value *map, Sluice__Function *f)
{
    size_t n = map != NULL ? map->list.n : 0;
    Sluice__Tag *all = n > 0 ? call_room(c, n * sizeof *all) : NULL;
    f->environment = all != NULL ? call_room(c, n * sizeof *f->environment) : NULL;
    f->n_environment = 0;
    for (size_t i = 0; f->environment != NULL && i < n; i++) {
        sluice__tag__init(&all[i]);
        all[i].key = call_text(c, map->list.v[2 * i].text);
        all[i].value = all[i].key != NULL ? call_text(c, map->list.v[2 * i + 1].text) : NULL;
        if (all[i].value == NULL) {
            return false;
        }
        f->environment[f->n_environment++] = &all[i];
    }
    return f->n_environment == n;
}

/* Decrypts the function's stored environment. Returns NULL and sets *code if it cannot be decrypted
 * now. */
static Sluice__Function *decrypt_environment(struct call *c, const Sluice__JobInfo *job,
                                             const Sluice__Function *f, int *code)
{
    char full[JOB_FULL_NAME_MAX + 1];
    snprintf(full, sizeof full, "%s:%s", job_noun(job->kind), job->name);
    return environment_open(sealer_keys(c->k->lane->sealer), c->account, full, f, code);
}

/* Copies the function's current environment variables to f->environment, in the call's arena.
 * Returns false if the call has been failed. */
static bool copy_current_variables(struct call *c, const Sluice__JobInfo *before,
                                   Sluice__Function *f)
{
    int code;
    Sluice__Function *opened = decrypt_environment(c, before, before->function, &code);
    if (opened == NULL) {
        lambda_error(c, &(struct sluice_result){.code = code});
        return false;
    }
    size_t n = opened->n_environment;
    Sluice__Tag *all = n > 0 ? call_room(c, n * sizeof *all) : NULL;
    f->environment = all != NULL ? call_room(c, n * sizeof *f->environment) : NULL;
    bool ok = n == 0 || f->environment != NULL;
    for (size_t i = 0; ok && i < n; i++) {
        const Sluice__Tag *t = opened->environment[i];
        sluice__tag__init(&all[i]);
        all[i].key = call_text(c, (struct aws_text){t->key, strlen(t->key)});
        all[i].value =
            all[i].key != NULL ? call_text(c, (struct aws_text){t->value, strlen(t->value)}) : NULL;
        f->environment[i] = &all[i];
        ok = all[i].value != NULL;
    }
    f->n_environment = n;
    environment_free(opened);
    return ok;
}

Sluice__Function *lambda_settings(struct call *c, const Sluice__JobInfo *before)
{
    Sluice__Function *f = call_room(c, sizeof *f);
    if (f == NULL || !check_supported(c)) {
        return NULL;
    }
    if (before != NULL) {
        *f = *before->function;
        f->code = NULL;
        f->environment_sealed = (ProtobufCBinaryData){0};
    } else {
        sluice__function__init(f);
    }
    const struct aws_value *in = c->input, *environment = aws_member(in, AWS_M_Environment);
    f->timeout_ms = (uint32_t)(aws_member_integer(in, AWS_M_Timeout, f->timeout_ms / 1000) * 1000);
    f->memory_mib = (uint32_t)aws_member_integer(in, AWS_M_MemorySize, f->memory_mib);
    bool ok = lambda_copy_member(c, AWS_M_Runtime, &f->runtime) &&
              lambda_copy_member(c, AWS_M_Handler, &f->handler) &&
              lambda_copy_member(c, AWS_M_Description, &f->description) &&
              lambda_read_layers(c, f) && warn_of_ignored_settings(c) &&
              (environment != NULL || before == NULL
                   ? copy_request_variables(c, aws_member(environment, AWS_M_Variables), f)
                   : copy_current_variables(c, before, f)) &&
              lambda_passthrough_store(c, passthrough_members, ARRAY_LEN(passthrough_members),
                                       passthrough_of(c, f), &f->aws);
    return ok ? f : NULL;
}

/* ---- responses ---- */

static void write_logging(struct aws_writer *w, const char *name, const struct aws_value *logs)
{
    char group[JOB_NAME_MAX + 16];
    snprintf(group, sizeof group, "/aws/lambda/%s", name);
    bool json = aws_text_is(aws_member_text(logs, AWS_M_LogFormat), "JSON");
    aws_member_write_object(w, "LoggingConfig");
    aws_member_write_text(w, "LogFormat", json ? "JSON" : "Text");
    lambda_write_member(w, logs, AWS_M_ApplicationLogLevel);
    lambda_write_member(w, logs, AWS_M_SystemLogLevel);
    lambda_write_member(w, logs, AWS_M_LogGroup);
    if (aws_member(logs, AWS_M_LogGroup) == NULL) {
        aws_member_write_text(w, "LogGroup", group);
    }
    aws_write_object_end(w);
}

static void write_snap_start(struct aws_writer *w, struct aws_text applies)
{
    bool published = aws_text_is(applies, "PublishedVersions");
    aws_member_write_object(w, "SnapStart");
    aws_member_write_text(w, "ApplyOn", published ? "PublishedVersions" : "None");
    aws_member_write_text(w, "OptimizationStatus", "Off");
    aws_write_object_end(w);
}

static void write_passthrough(struct aws_writer *w, const struct aws_value *all)
{
    lambda_write_member(w, all, AWS_M_KMSKeyArn);
    lambda_write_member(w, all, AWS_M_TracingConfig);
    lambda_write_member(w, all, AWS_M_EphemeralStorage);
    if (has_dead_letter_target(all)) {
        lambda_write_member(w, all, AWS_M_DeadLetterConfig);
    }
    if (has_subnets(all)) {
        lambda_write_member(w, all, AWS_M_VpcConfig);
    }
}

/* Writes AWS's defaults for the passthrough members that were never supplied. */
static void write_defaults(struct aws_writer *w, const struct aws_value *all)
{
    if (aws_member(all, AWS_M_TracingConfig) == NULL) {
        aws_member_write_object(w, "TracingConfig");
        aws_member_write_text(w, "Mode", "PassThrough");
        aws_write_object_end(w);
    }
    if (aws_member(all, AWS_M_EphemeralStorage) == NULL) {
        aws_member_write_object(w, "EphemeralStorage");
        aws_member_write_integer(w, "Size", 512);
        aws_write_object_end(w);
    }
}

/* The variables are secrets: a caller who may only list or change the function gets an error in
 * their place, as at AWS without permission to decrypt them. */
static void write_environment(struct call *c, struct aws_writer *w, const struct lambda_target *t)
{
    if (t->settings->environment_sealed.len == 0) {
        return;
    }
    char name[QUALIFIED_NAME_SIZE];
    Sluice__JobInfo qualified = *t->job;
    qualified.name = release_join_name(t->name, t->qualifier, name);
    int code = SLUICE_E_DENIED;
    Sluice__Function *opened = lambda_may_describe(c, &qualified)
                                   ? decrypt_environment(c, t->job, t->settings, &code)
                                   : NULL;
    aws_member_write_object(w, "Environment");
    if (opened != NULL) {
        aws_member_write_object(w, "Variables");
        for (size_t i = 0; i < opened->n_environment; i++) {
            aws_member_write_text(w, opened->environment[i]->key, opened->environment[i]->value);
        }
        aws_write_object_end(w);
    } else {
        aws_member_write_object(w, "Error");
        bool denied = code == SLUICE_E_DENIED;
        aws_member_write_text(w, "ErrorCode",
                              denied ? "AccessDeniedException" : "KMSInvalidStateException");
        aws_member_write_text(w, "Message",
                              denied ? "Reading the variables needs lambda:GetFunction or "
                                       "lambda:GetFunctionConfiguration."
                                     : sluice_error_text(code));
        aws_write_object_end(w);
    }
    aws_write_object_end(w);
    environment_free(opened);
}

void lambda_hash_format(const Sluice__FunctionCode *code, char out[LAMBDA_HASH_SIZE])
{
    memset(out, 0, LAMBDA_HASH_SIZE);
    if (code != NULL && code->sha256.len == AWS_SHA256) {
        base64_encode(out, code->sha256.data, AWS_SHA256);
    }
}

void lambda_write_code(struct aws_writer *w, const Sluice__FunctionCode *code)
{
    char hash[LAMBDA_HASH_SIZE];
    lambda_hash_format(code, hash);
    aws_member_write_text(w, "CodeSha256", hash);
    aws_member_write_integer(w, "CodeSize", code != NULL ? (int64_t)code->size : 0);
}

/* Writes State and LastUpdateStatus. HTTP functions have no code; others are Pending until their
 * creator has uploaded it, and Failed after UPLOAD_TIMEOUT_MS without it. */
static void write_state(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                        enum lambda_change change)
{
    bool there = job->function->connection[0] != '\0' || job->function->code != NULL;
    bool late = env_wall_ms(c->k->env) > job->updated_ms + UPLOAD_TIMEOUT_MS;
    bool failed = !there && late;
    bool pending = change == LAMBDA_CREATED || (!there && !late) ||
                   job_lifecycle(c->k->lane->map, job) == JOB_STATUS(CREATING);
    const char *progress = c->warning != NULL ? c->warning : "The function is being created.";
    aws_member_write_text(w, "State", failed ? "Failed" : pending ? "Pending" : "Active");
    if (failed) {
        aws_member_write_text(w, "StateReason",
                              "The function has no code, because its upload did not complete. Use "
                              "UpdateFunctionCode.");
        aws_member_write_text(w, "StateReasonCode", "InternalError");
    } else if (pending) {
        aws_member_write_text(w, "StateReason", progress);
        aws_member_write_text(w, "StateReasonCode", "Creating");
    }
    if (change == LAMBDA_UPDATED) {
        aws_member_write_text(w, "LastUpdateStatus", "InProgress");
        aws_member_write_text(w, "LastUpdateStatusReason", progress);
        aws_member_write_text(w, "LastUpdateStatusReasonCode", "Creating");
    } else if (!pending && !failed) {
        aws_member_write_text(w, "LastUpdateStatus", "Successful");
    }
}

/* Writes a time like "2015-08-30T12:36:00.500+0000". */
void lambda_write_time(struct aws_writer *w, const char *key, uint64_t ms)
{
    char seconds[CALENDAR_TEXT_MAX], text[TIME_TEXT];
    aws_time_iso(seconds, (int64_t)(ms - ms % 1000));
    snprintf(text, sizeof text, "%.*s.%03d+0000", (int)strcspn(seconds, "Z"), seconds,
             (int)(ms % 1000));
    aws_member_write_text(w, key, text);
}

static void write_version(struct aws_writer *w, const struct lambda_target *t)
{
    const Sluice__JobInfo *job = t->job;
    const Sluice__FunctionVersion *version = release_find_version(job, t->number);
    uint64_t latest_ms = job->releases != NULL ? job->releases->modified_ms : job->updated_ms;
    char number[RELEASE_NUMBER_SIZE], revision[LAMBDA_ID_SIZE];
    lambda_write_time(w, "LastModified", version != NULL ? version->modified_ms : latest_ms);
    aws_member_write_text(w, "Version", release_format_number(t->number, number));
    lambda_version_revision(job, t->number, revision);
    aws_member_write_text(w, "RevisionId", revision);
}

static void write_architecture(struct aws_writer *w, struct aws_text name)
{
    aws_member_write_list(w, "Architectures");
    aws_write_text(w, name.p, name.n);
    aws_write_list_end(w);
}

void lambda_write_function(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                           enum lambda_change change)
{
    struct lambda_target t;
    lambda_target_init(&t, job, "");
    lambda_write_target(c, w, &t, change);
}

void lambda_write_target(struct call *c, struct aws_writer *w, const struct lambda_target *t,
                         enum lambda_change change)
{
    const Sluice__JobInfo *job = t->job;
    const Sluice__Function *f = t->settings;
    char text[LAMBDA_ARN_SIZE];
    aws_member_write_text(w, "FunctionName", job->name);
    lambda_qualified_arn(c, job->name, t->shown, text);
    aws_member_write_text(w, "FunctionArn", text);
    if (f->runtime[0] != '\0') { /* HTTP functions have no runtime */
        aws_member_write_text(w, "Runtime", f->runtime);
        aws_member_write_text(w, "Handler", f->handler);
    }
    lambda_write_code(w, f->code);
    lambda_write_layers(c, w, f);
    aws_member_write_text(w, "Description", f->description);
    aws_member_write_integer(w, "Timeout", (function_timeout_ms(f) + 999) / 1000);
    aws_member_write_integer(w, "MemorySize", function_memory_mib(f));
    write_version(w, t);
    aws_member_write_text(w, "PackageType", "Zip");
    write_environment(c, w, t);
    const struct aws_value *all = passthrough_of(c, f);
    if (job->role[0] != '\0' &&
        (t->number == 0 || (job_has_role(job) && release_has_current_role(job, t->number)))) {
        aws_member_write_text(w, "Role", job->role); /* it may have been set natively */
    } else {
        lambda_write_member(w, all, AWS_M_Role);
    }
    write_architecture(w, get_architecture(f, all));
    write_passthrough(w, all);
    write_defaults(w, all);
    write_logging(w, job->name, aws_member(all, AWS_M_LoggingConfig));
    write_snap_start(w, aws_member_text(aws_member(all, AWS_M_SnapStart), AWS_M_ApplyOn));
    write_state(c, w, job, change);
}
