/* See stream_compaction.h. */
#include "client/cli/streams/stream_compaction.h"

#include "client/cli/undo.h"
#include "proto/compaction.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"

enum { STATUS_TIMEOUT_MS = 2000, STATUS_REQUESTS_MAX = 64, FIELD_SIZE = 32 };

struct partition_range {
    uint32_t first, limit;
};

bool stream_is_compacted(const Sluice__StreamInfo *s)
{
    return s->topic != NULL && s->topic->cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT;
}

bool stream_compacts(const Sluice__StreamInfo *s)
{
    return stream_is_compacted(s) ||
           (s->topic != NULL &&
            s->topic->cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE &&
            !compaction_is_deferred(s->topic));
}

/* Returns 0 with a reply for cli_free(), or an error code. NOT_FOUND: there is no copy. */
static int describe_copy(struct cli *c, const Sluice__StreamInfo *s, Sluice__StreamReply **reply,
                         char err[ERR_MAX])
{
    err_set(err, "the copy has not been created yet");
    bool never_compacted = s->topic == NULL || (!stream_compacts(s) && s->settings_version == 1);
    if (never_compacted || s->id.len != 16) {
        return SLUICE_E_NOT_FOUND;
    }
    struct internal_name name = internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, s->id.data);
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = name.text;
    m.account = s->account;
    const struct sluice_call_options options = {.timeout_ms = STATUS_TIMEOUT_MS};
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, &options, reply, NULL, 0);
    if (code == 0 && ((*reply)->stream == NULL || (*reply)->stream->n_shards == 0)) {
        cli_free(*reply);
        code = SLUICE_E_PROTOCOL;
    }
    return code == SLUICE_E_NOT_FOUND ? code : err_code(code, err, "%s", sluice_error_text(code));
}

static Sluice__Compaction request_for(const Sluice__StreamInfo *copy, uint32_t partition)
{
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = copy->id;
    m.shard = partition % (uint32_t)copy->n_shards;
    m.partition = partition;
    return m;
}

struct status_query {
    struct cli *cli;
    Sluice__CompactionReply *sum;
    char *err;
    int code;
    unsigned pending;
};

static void on_shard_status(const struct sluice_result *r, void *user)
{
    struct status_query *q = user;
    const Sluice__CompactionReply *reply = (const Sluice__CompactionReply *)r->reply;
    Sluice__CompactionReply *sum = q->sum;
    q->pending--;
    env_stop(q->cli->env);
    if (r->code != 0) {
        q->code = err_code(r->code, q->err, "%s", r->message);
        return;
    }
    sum->records += reply->records;
    sum->bytes += reply->bytes;
    sum->orphaned += reply->orphaned;
    sum->tombstones += reply->tombstones;
    sum->committed_ms = max_u64(sum->committed_ms, reply->committed_ms);
    sum->running |= reply->running;
    sum->waits_for_backup |= reply->waits_for_backup;
    if (reply->error[0] != '\0' && q->code == 0) {
        err_set(q->err, "%s", reply->error);
    }
}

/* Adds up the copy's shards. `err` receives the error of a request, or else of a compactor. */
static int sum_status(struct cli *c, const Sluice__StreamInfo *copy, Sluice__CompactionReply *sum,
                      char err[ERR_MAX])
{
    struct status_query q = {.cli = c, .sum = sum, .err = err};
    err[0] = '\0';
    for (uint32_t i = 0; i < copy->n_shards && q.code == 0; i++) {
        const Sluice__Compaction m = request_for(copy, i);
        const struct sluice_call_options options = {
            .stream = copy->name, .shard = m.shard, .timeout_ms = STATUS_TIMEOUT_MS};
        q.code = sluice_call(c->client, FRAME_COMPACTION, &m.base, &options, on_shard_status, &q);
        if (q.code != 0) {
            err_set(err, "%s", sluice_error_text(q.code));
        }
        q.pending += q.code == 0;
        while (q.pending == STATUS_REQUESTS_MAX) {
            env_uv_run(c->env);
        }
    }
    while (q.pending > 0) {
        env_uv_run(c->env);
    }
    return q.code;
}

json_t *stream_compaction_status(struct cli *c, const Sluice__StreamInfo *s)
{
    bool compact = stream_compacts(s);
    Sluice__CompactionReply sum = SLUICE__COMPACTION_REPLY__INIT;
    Sluice__StreamReply *copy;
    char err[ERR_MAX], last_pass[FIELD_SIZE];
    int code = describe_copy(c, s, &copy, err);
    if (code == 0) {
        code = sum_status(c, copy->stream, &sum, err);
        cli_free(copy);
    }
    if (!compact && sum.records == 0) {
        return NULL;
    }
    if (code != 0) {
        return json_pack("{s:s, s:s}", "state", "unknown", "error", err);
    }
    const char *state = err[0] != '\0'         ? "failing"
                        : sum.running          ? "running"
                        : sum.waits_for_backup ? "waiting for the backup"
                        : compact              ? "idle"
                                               : "off";
    cli_time_text(sum.committed_ms, last_pass);
    return json_pack("{s:s, s:s?, s:s?, s:I, s:I, s:I, s:I}", "state", state, "error",
                     err[0] != '\0' ? err : NULL, "last_pass",
                     sum.committed_ms != 0 ? last_pass : NULL, "records", (json_int_t)sum.records,
                     "tombstones", (json_int_t)sum.tombstones, "bytes", (json_int_t)sum.bytes,
                     "orphaned_records", (json_int_t)sum.orphaned);
}

void stream_compaction_print(const json_t *status)
{
    if (status == NULL) {
        return;
    }
    const char *error = json_string_value(json_object_get(status, "error"));
    const char *last_pass = json_string_value(json_object_get(status, "last_pass"));
    char size[FIELD_SIZE];
    printf("compaction  %s%s%s\n", json_string_value(json_object_get(status, "state")),
           error != NULL ? ": " : "", error != NULL ? error : "");
    if (last_pass != NULL) {
        printf("compacted   %lld records (%s) as of %s\n",
               (long long)json_integer_value(json_object_get(status, "records")),
               cli_bytes(json_number_value(json_object_get(status, "bytes")), size), last_pass);
    }
    long long orphaned = json_integer_value(json_object_get(status, "orphaned_records"));
    if (orphaned > 0) {
        printf("warning     only Kafka clients can read %lld of them, because their shards were "
               "removed; write these keys again\n",
               orphaned);
    }
}

/* Deletes the records before a Kafka offset from some partitions of the stream's copy. Returns the
 * exit status, and sets *has_copy. */
static int trim_copy(struct cli *c, const Sluice__StreamInfo *s, struct partition_range range,
                     uint64_t offset, bool *has_copy)
{
    Sluice__StreamReply *copy;
    char err[ERR_MAX];
    int code = describe_copy(c, s, &copy, err), status = CLI_DONE;
    *has_copy = code == 0;
    if (code != 0) {
        return code == SLUICE_E_NOT_FOUND
                   ? CLI_DONE
                   : cli_error("cannot check for compacted records: %s", err);
    }
    for (uint32_t i = range.first; i < range.limit && status == CLI_DONE; i++) {
        Sluice__Compaction m = request_for(copy->stream, i);
        const struct sluice_call_options options = {.stream = copy->stream->name, .shard = m.shard};
        Sluice__CompactionReply *reply = NULL;
        m.group = copy->stream->shards[m.shard]->group;
        m.offset = offset;
        m.force = cli_is_forced(c);
        status = cli_request(c, FRAME_COMPACTION_TRIM, &m.base, &options, &reply);
        cli_free(reply);
    }
    cli_free(copy);
    return status;
}

int stream_compaction_trim_all(struct cli *c, const Sluice__StreamInfo *s)
{
    bool has_copy;
    int status = trim_copy(c, s, (struct partition_range){0, s->partitions}, UINT64_MAX, &has_copy);
    if (status == CLI_DONE && has_copy && !c->json) {
        fprintf(stderr, "deleted all compacted records\n");
    }
    return status;
}

/* Returns NULL if the shard has no Kafka offsets yet, and so no compacted records. */
static const Sluice__ShardInfo *find_shard_with_base(const Sluice__StreamInfo *s, uint32_t shard)
{
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->shard == shard && s->shards[i]->has_base) {
            return s->shards[i];
        }
    }
    return NULL;
}

int stream_compaction_trim_shard(struct cli *c, const Sluice__StreamInfo *s, uint32_t shard,
                                 uint64_t offset)
{
    const Sluice__ShardInfo *x = find_shard_with_base(s, shard);
    if (x == NULL) {
        return CLI_DONE;
    }
    const struct partition_range range = {x->partition, x->partition + 1};
    bool has_copy;
    return trim_copy(c, s, range, x->base_offset + offset, &has_copy);
}

int stream_compaction_find_earlier(struct cli *c, const Sluice__StreamInfo *s, uint32_t shard,
                                   bool *found)
{
    const Sluice__ShardInfo *x = find_shard_with_base(s, shard);
    Sluice__StreamReply *copy;
    char err[ERR_MAX];
    *found = false;
    int code =
        x != NULL && x->base_offset > 0 ? describe_copy(c, s, &copy, err) : SLUICE_E_NOT_FOUND;
    if (code != 0) {
        return code == SLUICE_E_NOT_FOUND
                   ? CLI_DONE
                   : cli_error("cannot check for compacted records: %s", err);
    }
    Sluice__Compaction m = request_for(copy->stream, x->partition);
    const struct sluice_call_options options = {.stream = copy->stream->name, .shard = m.shard};
    Sluice__CompactionReply *reply;
    m.offset_limit = x->base_offset;
    int status = cli_request(c, FRAME_COMPACTION, &m.base, &options, &reply);
    if (status == CLI_DONE) {
        *found = reply->exact ? reply->live_records > 0
                              : reply->start < min_u64(reply->end, x->base_offset);
        cli_free(reply);
    }
    cli_free(copy);
    return status;
}
