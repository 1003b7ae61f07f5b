/* lambda_code.c: CreateFunction and UpdateFunctionCode.
 *
 * CreateFunction creates the job, waits for its hidden stream, writes the archive to that stream in
 * parts (proto/sluice.proto, "functions"), and then registers the archive with the controller. If a
 * step fails, the function is deleted again. UpdateFunctionCode does the same from the second step
 * on. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"
#include "server/aws/endpoint/call_roles.h"
#include "server/aws/kinesis/kinesis_put.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/aws/lambda/lambda_impl.h"

enum {
    STREAM_TIMEOUT_MS = 10000, /* how long to wait for a new function's hidden stream */
    POLL_MS = 50
};

/* State of one archive upload. It lives in the call's arena; only its timer must be closed
 * separately. */
struct lambda_upload {
    struct call *call;
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Function function;
    Sluice__FunctionCode code;
    uint8_t hash[FUNCTION_HASH];
    struct aws_text archive; /* points into the request body */
    size_t sent;
    /* the record being put, and its members Data and PartitionKey */
    struct aws_value record, members[2];
    struct put_slot slot;
    uint8_t *part; /* buffer of FUNCTION_PART_MAX bytes for the current part */
    void (*hashed)(struct lambda_upload *u); /* called when the archive has been hashed */
    struct env_job hashing;
    struct env_timer timer;
    uint64_t began_ms;
    bool created; /* this call created the function, so a failure deletes it again */
    int failure_code;
    char err[ERR_MAX];
};

/* ---- completion ---- */

static void on_rolled_back(struct call *c, const struct sluice_result *r)
{
    (void)r; /* if the deletion failed, the function remains and reports that it has no code */
    const struct lambda_upload *u = c->user;
    lambda_error(c, &(struct sluice_result){.code = u->failure_code, .message = u->err});
}

static void fail_upload(struct lambda_upload *u, int code, const char *err)
{
    struct call *c = u->call;
    u->failure_code = code;
    err_set(u->err, "%s", err != NULL ? err : "");
    c->user = u;
    if (!u->created) {
        on_rolled_back(c, NULL);
        return;
    }
    u->m.change = SLUICE__JOB_CHANGE__CHANGE__DELETE;
    u->job.function = NULL;
    call_native(c, FRAME_JOB_CHANGE, &u->m.base, on_rolled_back);
}

static void on_code_registered(struct call *c, const struct sluice_result *r)
{
    struct lambda_upload *u = c->user;
    const Sluice__JobInfo *job = r->code == 0
                                     ? call_job(c, SLUICE__JOB_KIND__FUNCTION,
                                                (struct aws_text){u->job.name, strlen(u->job.name)})
                                     : NULL;
    if (job != NULL) {
        lambda_write_function(c, call_writer(c), job, u->created ? LAMBDA_CREATED : LAMBDA_UPDATED);
        call_reply(c);
    } else {
        fail_upload(u, r->code != 0 ? r->code : SLUICE_E_NOT_FOUND, r->message);
    }
}

/* ---- writing the parts ---- */

/* Returns the function's hidden stream, or NULL if it does not exist yet or has been deleted. */
static const struct map_stream *code_stream(const struct call *c, const Sluice__JobInfo *job)
{
    char full[JOB_FULL_NAME_MAX + 1], name[NAME_MAX_LEN + 1];
    snprintf(full, sizeof full, "%s:%s", job_noun(job->kind), job->name);
    job_records_name(full, name, sizeof name);
    const struct map_stream *s = cluster_map_stream(c->k->lane->map, c->account, name);
    return s != NULL && stream_has_data(s) ? s : NULL;
}

static void send_next(struct lambda_upload *u);

static void on_part_stored(struct put_call *p)
{
    struct lambda_upload *u = container_of(p->slots, struct lambda_upload, slot);
    if (u->slot.code != 0) {
        fail_upload(u, u->slot.code, NULL);
        return;
    }
    if (u->sent == 0) {
        u->code.first_offset = u->slot.offset;
    }
    u->sent = min_u64(u->sent + FUNCTION_PART_BYTES, u->archive.n);
    send_next(u);
}

static void send_next(struct lambda_upload *u)
{
    struct call *c = u->call;
    if (u->sent == u->archive.n) {
        c->user = u;
        u->m.change = SLUICE__JOB_CHANGE__CHANGE__CODE;
        u->job.function = &u->function;
        call_native(c, FRAME_JOB_CHANGE, &u->m.base, on_code_registered);
        return;
    }
    const struct map_stream *s = code_stream(c, &u->job);
    if (s == NULL) {
        fail_upload(u, SLUICE_E_NOT_FOUND, "The function was deleted during the request.");
        return;
    }
    size_t n = function_part_write(u->archive.p, u->archive.n, u->sent, u->part);
    u->members[0].text = (struct aws_text){(const char *)u->part, n};
    u->slot = (struct put_slot){.code = 0};
    put_begin(c, s, &u->record, &u->slot, 1, n, on_part_stored);
}

/* ---- waiting for the hidden stream ---- */

static void stop_waiting(struct call *c)
{
    struct lambda_upload *u = c->user;
    env_timer_close(&u->timer);
    c->user = NULL;
    c->abandoned = NULL;
}

static void poll_code_stream(struct env_timer *t)
{
    struct lambda_upload *u = container_of(t, struct lambda_upload, timer);
    struct call *c = u->call;
    if (code_stream(c, &u->job) != NULL) {
        stop_waiting(c);
        send_next(u);
    } else if (env_now_ms(c->k->env) - u->began_ms > STREAM_TIMEOUT_MS) {
        stop_waiting(c);
        fail_upload(u, SLUICE_E_NOT_READY,
                    "The function's hidden stream has not been created yet.");
    } else {
        env_timer_start_ms(t, POLL_MS);
    }
}

static void start_upload(struct lambda_upload *u)
{
    struct call *c = u->call;
    u->began_ms = env_now_ms(c->k->env);
    if (env_timer_init(c->k->env, &u->timer, poll_code_stream) != 0) {
        fail_upload(u, SLUICE_E_MEMORY, NULL);
        return;
    }
    c->user = u;
    c->abandoned = stop_waiting;
    poll_code_stream(&u->timer);
}

/* ---- request input ---- */

/* Extracts and validates the zip archive in `code`, which is the request or its member Code.
 * Returns false if the call has been failed. */
static bool parse_archive(struct call *c, const struct aws_value *code, struct aws_text *out)
{
    *out = aws_member_text(code, AWS_M_ZipFile);
    if (aws_member(code, AWS_M_S3Bucket) != NULL || aws_member(code, AWS_M_ImageUri) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Provide the code as ZipFile. S3Bucket and ImageUri are not supported: "
                       "download the archive and send it.");
    } else if (aws_member_boolean(c->input, AWS_M_Publish, false) ||
               aws_member(c->input, AWS_M_PublishTo) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, lambda_no_versions);
    } else if (out->p == NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Please provide a source for function code.");
    } else if (out->n > FUNCTION_ARCHIVE_MAX) {
        call_fail(c, AWS_E_RequestTooLargeException, "Zipped size must be smaller than %d bytes",
                  FUNCTION_ARCHIVE_MAX);
    } else {
        const char *wrong = lambda_zip_check(out->p, out->n);
        if (wrong == NULL) {
            return true;
        }
        call_fail_text(c, AWS_E_InvalidParameterValueException, wrong);
    }
    return false;
}

/* The shape of a record for the hidden stream, as put_begin() expects it. */
static const struct aws_shape bytes_shape = {.name = "bytes", .type = AWS_BLOB};
static const struct aws_member record_members[] = {{AWS_M_Data, true, &bytes_shape},
                                                   {AWS_M_PartitionKey, true, &bytes_shape}};
static const struct aws_shape record_shape = {
    .name = "record", .type = AWS_STRUCTURE, .members = record_members, .n_members = 2};

static struct lambda_upload *upload_new(struct call *c, const char *function,
                                        struct aws_text archive)
{
    struct lambda_upload *u = call_room(c, sizeof *u);
    if (u == NULL || (u->part = call_room(c, FUNCTION_PART_MAX)) == NULL) {
        return NULL;
    }
    u->call = c;
    u->archive = archive;
    u->record = (struct aws_value){.shape = &record_shape, .list = {.v = u->members, .n = 2}};
    u->members[0].shape = u->members[1].shape = &bytes_shape;
    u->members[1].text = (struct aws_text){(const char *)u->hash, FUNCTION_HASH};
    sluice__job_change__init(&u->m);
    sluice__function__init(&u->function);
    sluice__function_code__init(&u->code);
    call_job_init(c, &u->job, SLUICE__JOB_KIND__FUNCTION, function);
    u->m.job = &u->job;
    u->function.code = &u->code;
    u->code.sha256 = (ProtobufCBinaryData){.data = u->hash, .len = FUNCTION_HASH};
    u->code.size = archive.n;
    return u;
}

/* ---- the archive's hash ---- */

static void hash_archive(struct env_job *j)
{
    struct lambda_upload *u = container_of(j, struct lambda_upload, hashing);
    function_hash(u->archive.p, u->archive.n, u->hash);
}

static void hash_done(struct env_job *j)
{
    struct lambda_upload *u = container_of(j, struct lambda_upload, hashing);
    struct call *c = u->call;
    if (!c->gone) {
        u->hashed(u);
    }
    call_release(c);
}

/* Hashes the archive and then calls `next`. A large body is owned by the call and slow to hash, so
 * a helper thread does it. */
static void hash_then(struct lambda_upload *u, void (*next)(struct lambda_upload *u))
{
    struct call *c = u->call;
    u->hashed = next;
    if (c->body != NULL) {
        call_hold(c);
        env_job_submit(c->k->env, ENV_QUEUE_ASK, &u->hashing, hash_archive, hash_done);
    } else {
        hash_archive(&u->hashing);
        next(u);
    }
}

/* ---- operations ---- */

static void on_created(struct call *c, const struct sluice_result *r)
{
    struct lambda_upload *u = c->user;
    if (r->code == SLUICE_E_EXISTS || r->code == SLUICE_E_IN_USE) {
        call_fail(c, AWS_E_ResourceConflictException, "Function already exist: %s", u->job.name);
    } else if (r->code != 0) {
        lambda_error(c, r);
    } else {
        u->created = true;
        u->job.tags = NULL;
        u->job.n_tags = 0;
        start_upload(u);
    }
}

static void send_create(struct lambda_upload *u)
{
    u->call->user = u;
    u->m.change = SLUICE__JOB_CHANGE__CHANGE__CREATE;
    u->m.require_runtime = true;
    call_native(u->call, FRAME_JOB_CHANGE, &u->m.base, on_created);
}

void lambda_CreateFunction(struct call *c)
{
    struct aws_function name;
    struct aws_text archive;
    if (!lambda_function_name(c, &name) ||
        !parse_archive(c, aws_member(c->input, AWS_M_Code), &archive)) {
        return;
    }
    char *function = call_text(c, name.name);
    struct lambda_upload *u = function != NULL ? upload_new(c, function, archive) : NULL;
    if (u != NULL && call_name_function_role(c, &u->job) &&
        (u->job.function = lambda_settings(c, NULL)) != NULL &&
        call_tags(c, &u->job.tags, &u->job.n_tags)) {
        hash_then(u, send_create);
    }
}

/* Starts the upload, or responds at once if the code is unchanged or the request is a dry run. */
static void upload_if_new(struct lambda_upload *u)
{
    struct call *c = u->call;
    const Sluice__JobInfo *job = lambda_function(c);
    const Sluice__FunctionCode *now = job != NULL ? job->function->code : NULL;
    bool same = now != NULL && now->sha256.len == FUNCTION_HASH &&
                memcmp(now->sha256.data, u->hash, FUNCTION_HASH) == 0;
    if (job != NULL && (same || aws_member_boolean(c->input, AWS_M_DryRun, false))) {
        lambda_write_function(c, call_writer(c), job, LAMBDA_UNCHANGED);
        call_reply(c);
    } else if (job != NULL) {
        start_upload(u);
    }
}

void lambda_UpdateFunctionCode(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    struct aws_text archive;
    if (job == NULL || !parse_archive(c, c->input, &archive)) {
        return;
    }
    struct lambda_upload *u = upload_new(c, job->name, archive);
    if (u != NULL && lambda_revision(c, job, &u->m.version)) {
        hash_then(u, upload_if_new);
    }
}
