/* lambda_code.c: functions made, and given code.
 *
 * CreateFunction makes the job, waits until its hidden stream is there, writes the archive to it in parts
 * (proto/sluice.proto, "functions"), and then tells the controller which archive it is. If that fails, the
 * function is deleted again. UpdateFunctionCode does the same from the second step on. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"
#include "server/aws/kinesis/kinesis_put.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/aws/lambda/lambda_impl.h"

enum {
    STREAM_MS = 10000, /* so long a new function's hidden stream may take */
    LOOK_MS = 50
};

/* An archive on its way. In the call's arena, but for its timer. */
struct upload {
    struct call *call;
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Function function;
    Sluice__FunctionCode code;
    uint8_t hash[FUNCTION_HASH];
    struct aws_text archive; /* in the request */
    size_t sent;
    struct aws_value record, members[2]; /* its data and its key */
    struct put_slot slot;
    uint8_t *part;                    /* FUNCTION_PART_MAX bytes */
    void (*hashed)(struct upload *u); /* what comes next */
    struct env_job hashing;
    struct env_timer timer;
    uint64_t began_ms;
    bool made; /* with this call: a failure takes it away again */
    int code_of_failure;
    char why[ERR_MAX];
};

/* ---- the end ---- */

static void undone(struct call *c, const struct sluice_result *r)
{
    (void)r; /* else it stays, and says that it has no code */
    const struct upload *u = c->user;
    lambda_error(c, &(struct sluice_result){.code = u->code_of_failure, .message = u->why});
}

static void fail(struct upload *u, int code, const char *why)
{
    struct call *c = u->call;
    u->code_of_failure = code;
    err_set(u->why, "%s", why != NULL ? why : "");
    c->user = u;
    if (!u->made) {
        undone(c, NULL);
        return;
    }
    u->m.change = SLUICE__JOB_CHANGE__CHANGE__DELETE;
    u->job.function = NULL;
    call_native(c, FRAME_JOB_CHANGE, &u->m.base, undone);
}

static void finished(struct call *c, const struct sluice_result *r)
{
    struct upload *u = c->user;
    const Sluice__JobInfo *job = r->code == 0
                                     ? call_job(c, SLUICE__JOB_KIND__FUNCTION,
                                                (struct aws_text){u->job.name, strlen(u->job.name)})
                                     : NULL;
    if (job != NULL) {
        lambda_write_function(c, call_writer(c), job, u->made ? LAMBDA_CREATED : LAMBDA_UPDATED);
        call_reply(c);
    } else {
        fail(u, r->code != 0 ? r->code : SLUICE_E_NOT_FOUND, r->message);
    }
}

/* ---- parts ---- */

/* The function's hidden stream; NULL: it is not there yet, or not any more. */
static const struct map_stream *code_stream(const struct call *c, const Sluice__JobInfo *job)
{
    char full[JOB_FULL_NAME_MAX + 1], name[NAME_MAX_LEN + 1];
    snprintf(full, sizeof full, "%s:%s", job_noun(job->kind), job->name);
    job_records_name(full, name, sizeof name);
    const struct map_stream *s = cluster_map_stream(c->k->lane->map, c->account, name);
    return s != NULL && stream_has_data(s) ? s : NULL;
}

static void send_next(struct upload *u);

static void sent(struct put_call *p)
{
    struct upload *u = container_of(p->slots, struct upload, slot);
    if (u->slot.code != 0) {
        fail(u, u->slot.code, NULL);
        return;
    }
    if (u->sent == 0) {
        u->code.first_offset = u->slot.offset;
    }
    u->sent = min_u64(u->sent + FUNCTION_PART_BYTES, u->archive.n);
    send_next(u);
}

static void send_next(struct upload *u)
{
    struct call *c = u->call;
    if (u->sent == u->archive.n) {
        c->user = u;
        u->m.change = SLUICE__JOB_CHANGE__CHANGE__CODE;
        u->job.function = &u->function;
        call_native(c, FRAME_JOB_CHANGE, &u->m.base, finished);
        return;
    }
    const struct map_stream *s = code_stream(c, &u->job);
    if (s == NULL) {
        fail(u, SLUICE_E_NOT_FOUND, "The function was deleted meanwhile.");
        return;
    }
    size_t n = function_part_write(u->archive.p, u->archive.n, u->sent, u->part);
    u->members[0].text = (struct aws_text){(const char *)u->part, n};
    u->slot = (struct put_slot){.code = 0};
    put_begin(c, s, &u->record, &u->slot, 1, n, sent);
}

/* ---- the stream ---- */

static void stop_waiting(struct call *c)
{
    struct upload *u = c->user;
    env_timer_close(&u->timer);
    c->user = NULL;
    c->abandoned = NULL;
}

static void look(struct env_timer *t)
{
    struct upload *u = container_of(t, struct upload, timer);
    struct call *c = u->call;
    if (code_stream(c, &u->job) != NULL) {
        stop_waiting(c);
        send_next(u);
    } else if (env_now_ms(c->k->env) - u->began_ms > STREAM_MS) {
        stop_waiting(c);
        fail(u, SLUICE_E_NOT_READY, "The function's hidden stream is not there yet.");
    } else {
        env_timer_start_ms(t, LOOK_MS);
    }
}

static void begin(struct upload *u)
{
    struct call *c = u->call;
    u->began_ms = env_now_ms(c->k->env);
    if (env_timer_init(c->k->env, &u->timer, look) != 0) {
        fail(u, SLUICE_E_MEMORY, NULL);
        return;
    }
    c->user = u;
    c->abandoned = stop_waiting;
    look(&u->timer);
}

/* ---- what is asked for ---- */

/* The archive in `code`, which is a member of the input or the input itself. False: answered. */
static bool archive_of(struct call *c, const struct aws_value *code, struct aws_text *out)
{
    *out = aws_member_text(code, AWS_M_ZipFile);
    if (aws_member(code, AWS_M_S3Bucket) != NULL || aws_member(code, AWS_M_ImageUri) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Code comes as ZipFile. S3Bucket and ImageUri are not supported: download "
                       "the archive and send it.");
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
        const char *wrong = lambda_zip_wrong(out->p, out->n);
        if (wrong == NULL) {
            return true;
        }
        call_fail_text(c, AWS_E_InvalidParameterValueException, wrong);
    }
    return false;
}

/* A record of the hidden stream. */
static const struct aws_shape bytes_shape = {.name = "bytes", .type = AWS_BLOB};
static const struct aws_member record_members[] = {{AWS_M_Data, true, &bytes_shape},
                                                   {AWS_M_PartitionKey, true, &bytes_shape}};
static const struct aws_shape record_shape = {
    .name = "record", .type = AWS_STRUCTURE, .members = record_members, .n_members = 2};

static struct upload *upload_new(struct call *c, const char *function, struct aws_text archive)
{
    struct upload *u = call_room(c, sizeof *u);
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

static void hash(struct env_job *j)
{
    struct upload *u = container_of(j, struct upload, hashing);
    function_hash(u->archive.p, u->archive.n, u->hash);
}

static void hash_done(struct env_job *j)
{
    struct upload *u = container_of(j, struct upload, hashing);
    struct call *c = u->call;
    if (!c->gone) {
        u->hashed(u);
    }
    call_release(c);
}

/* A large archive is the call's own, and takes long: a helper does it. */
static void hash_then(struct upload *u, void (*next)(struct upload *u))
{
    struct call *c = u->call;
    u->hashed = next;
    if (c->body != NULL) {
        call_hold(c);
        env_job_submit(c->k->env, ENV_QUEUE_ASK, &u->hashing, hash, hash_done);
    } else {
        hash(&u->hashing);
        next(u);
    }
}

/* ---- operations ---- */

static void created(struct call *c, const struct sluice_result *r)
{
    struct upload *u = c->user;
    if (r->code == SLUICE_E_EXISTS || r->code == SLUICE_E_IN_USE) {
        call_fail(c, AWS_E_ResourceConflictException, "Function already exist: %s", u->job.name);
    } else if (r->code != 0) {
        lambda_error(c, r);
    } else {
        u->made = true;
        u->job.tags = NULL;
        u->job.n_tags = 0;
        begin(u);
    }
}

static void ask_to_create(struct upload *u)
{
    u->call->user = u;
    u->m.change = SLUICE__JOB_CHANGE__CHANGE__CREATE;
    call_native(u->call, FRAME_JOB_CHANGE, &u->m.base, created);
}

void lambda_CreateFunction(struct call *c)
{
    struct aws_function name;
    struct aws_text archive;
    if (!lambda_function_name(c, &name) ||
        !archive_of(c, aws_member(c->input, AWS_M_Code), &archive)) {
        return;
    }
    char *function = call_text(c, name.name);
    struct upload *u = function != NULL ? upload_new(c, function, archive) : NULL;
    if (u != NULL && (u->job.function = lambda_settings(c, NULL)) != NULL &&
        call_tags(c, &u->job.tags, &u->job.n_tags)) {
        hash_then(u, ask_to_create);
    }
}

/* The same code again is a change that is done already. */
static void upload_if_new(struct upload *u)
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
        begin(u);
    }
}

void lambda_UpdateFunctionCode(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    struct aws_text archive;
    if (job == NULL || !archive_of(c, c->input, &archive)) {
        return;
    }
    struct upload *u = upload_new(c, job->name, archive);
    if (u != NULL && lambda_revision(c, job, &u->m.version)) {
        hash_then(u, upload_if_new);
    }
}
