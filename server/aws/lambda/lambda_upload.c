/* lambda_upload.c: see lambda_upload.h. */
#include "server/aws/lambda/lambda_upload.h"

#include "proto/base.h"
#include "proto/internal_stream.h"

enum {
    STREAM_TIMEOUT_MS = 10000, /* how long to wait for a new hidden stream */
    POLL_MS = 50
};

static void fail_upload(struct lambda_upload *u, int code, const char *err)
{
    u->call->user = u;
    u->done(u->call, &(struct sluice_result){.code = code, .message = err});
}

/* ---- writing the parts ---- */

/* Returns the job's hidden stream, or NULL if it does not exist yet or has been deleted. */
static const struct map_stream *code_stream(const struct call *c, const Sluice__JobInfo *job)
{
    const struct internal_name name = internal_job_records(job->kind, job->name);
    const struct map_stream *s = cluster_map_stream(c->k->lane->map, c->account, name.text);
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
        call_native(c, FRAME_JOB_CHANGE, &u->m.base, u->done);
        return;
    }
    const struct map_stream *s = code_stream(c, &u->job);
    if (s == NULL) {
        fail_upload(u, SLUICE_E_NOT_FOUND, "The function or layer was deleted during the request.");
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
                    "The hidden stream for the archive has not been created yet.");
    } else {
        env_timer_start_ms(t, POLL_MS);
    }
}

void lambda_upload_start(struct lambda_upload *u,
                         void (*done)(struct call *c, const struct sluice_result *r))
{
    struct call *c = u->call;
    u->done = done;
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

/* Extracts and validates the zip archive in `code`.
 * Returns false if the call has been failed. */
static bool parse_archive(struct call *c, const struct aws_value *code, struct aws_text *out,
                          uint64_t *unpacked)
{
    *out = aws_member_text(code, AWS_M_ZipFile);
    if (lambda_refuse_key(c, code, AWS_M_SourceKMSKeyArn)) {
        return false;
    }
    if (aws_member(code, AWS_M_S3Bucket) != NULL || aws_member(code, AWS_M_ImageUri) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Provide the code as ZipFile. S3Bucket and ImageUri are not supported: "
                       "download the archive and send it.");
    } else if (out->p == NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Please provide a source for function code.");
    } else if (out->n > FUNCTION_ARCHIVE_MAX) {
        call_fail(c, AWS_E_RequestTooLargeException, "Zipped size must be smaller than %d bytes",
                  FUNCTION_ARCHIVE_MAX);
    } else {
        const char *wrong = lambda_zip_check(out->p, out->n, unpacked);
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

bool lambda_upload_init(struct lambda_upload *u, struct call *c, Sluice__JobKind kind,
                        const char *name, const struct aws_value *source)
{
    c->arena.limit = max_u64(c->arena.limit, LAMBDA_MEMORY);
    sluice__function_code__init(&u->code);
    if (!parse_archive(c, source, &u->archive, &u->code.unpacked_size)) {
        return false;
    }
    u->call = c;
    u->part = call_room(c, FUNCTION_PART_MAX);
    u->record = (struct aws_value){.shape = &record_shape, .list = {.v = u->members, .n = 2}};
    u->members[0].shape = u->members[1].shape = &bytes_shape;
    u->members[1].text = (struct aws_text){(const char *)u->hash, FUNCTION_HASH};
    sluice__job_change__init(&u->m);
    call_job_init(c, &u->job, kind, name);
    u->m.job = &u->job;
    u->code.sha256 = (ProtobufCBinaryData){.data = u->hash, .len = FUNCTION_HASH};
    u->code.size = u->archive.n;
    return u->part != NULL;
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

/* A large body is owned by the call and slow to hash, so a helper thread does it. */
void lambda_upload_hash(struct lambda_upload *u, void (*next)(struct lambda_upload *u))
{
    struct call *c = u->call;
    c->user = u;
    u->hashed = next;
    if (c->body != NULL) {
        call_hold(c);
        env_job_submit(c->k->env, ENV_QUEUE_CONVERT, &u->hashing, hash_archive, hash_done);
    } else {
        hash_archive(&u->hashing);
        next(u);
    }
}
