/* See replay_check.h. */
#include "client/common/replay_check.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/query_items.h"
#include "proto/base.h"
#include "proto/batch.h"
#include "proto/compaction.h"
#include "proto/message.h"

enum { REQUEST_TIMEOUT_MS = 5000 };

static const json_t *get_field(const struct replay_check *c, size_t source, const char *name)
{
    return json_object_get(json_array_get(c->sources, source), name);
}

static const char *get_stream(const struct replay_check *c, size_t source)
{
    const char *name = json_string_value(get_field(c, source, "stream"));
    return name != NULL ? name : "";
}

/* Returns 0 for a replay from the oldest record. */
static uint64_t get_start_ms(const struct replay_check *c)
{
    return (uint64_t)json_integer_value(get_field(c, c->source, "from_ms"));
}

/* The replay of a changelog needs no records that compaction has removed. */
static bool is_changelog(const struct replay_check *c)
{
    return json_is_true(get_field(c, c->source, "changelog"));
}

/* Returns true if the snapshot continues the current shard, and sets from[0] to that offset. */
static bool find_snapshot_offset(const struct replay_check *c, uint64_t from[2])
{
    const Sluice__StreamInfo *info = c->stream->stream;
    return query_pairs_get(c->positions, query_stream_key(info->id).text,
                           query_shard_key(info->shards[c->shard]->shard, 0), from);
}

static bool lacks_parent(const struct replay_check *c)
{
    const Sluice__StreamInfo *info = c->stream->stream;
    const Sluice__ShardInfo *shard = info->shards[c->shard];
    uint64_t from[2];
    size_t found = 0;
    if (find_snapshot_offset(c, from) || (shard->created_s + 1) * 1000 <= get_start_ms(c)) {
        return false;
    }
    for (size_t i = 0; i < info->n_shards && found < shard->n_parents; i++) {
        for (size_t k = 0; k < shard->n_parents; k++) {
            found += info->shards[i]->shard == shard->parents[k];
        }
    }
    return found < shard->n_parents;
}

static bool has_records(const struct replay_check *c, const Sluice__PositionReply *p)
{
    uint64_t from[2], start_ms = get_start_ms(c);
    if (find_snapshot_offset(c, from)) {
        return p->first_offset <= from[0];
    }
    bool has_start = p->offset == 0 || (start_ms != 0 && p->offset > p->first_offset) ||
                     (p->previous_ms != 0 && p->previous_ms < start_ms);
    return has_start && (p->absent == 0 || is_changelog(c));
}

/* ---- the series ---- */

static void finish_source(struct replay_check *c, enum replay_state state)
{
    bool is_compacted = state == REPLAY_EXPIRED && compaction_never_expires(c->stream);
    c->states[c->source++] = is_compacted ? REPLAY_COMPACTED : state;
    c->shard = 0;
    sluice__stream_reply__free_unpacked(c->stream, NULL);
    c->stream = NULL;
}

static void prepare_position(struct replay_check *c, struct series_request *out)
{
    Sluice__Position *m = &c->position;
    uint64_t from[2];
    sluice__position__init(m);
    m->shard = out->options.shard = c->stream->stream->shards[c->shard]->shard;
    m->accepts = BATCH_ACCEPTS_SPARSE;
    if (find_snapshot_offset(c, from)) {
        m->kind = SLUICE__POSITION__KIND__LATEST;
    } else if (get_start_ms(c) != 0) {
        m->kind = SLUICE__POSITION__KIND__AT_TIME;
        m->time_ms = get_start_ms(c);
    }
    out->kind = FRAME_POSITION;
    out->message = &m->base;
    out->options.stream = get_stream(c, c->source);
}

static bool next_replay_request(struct request_series *s, struct series_request *out)
{
    struct replay_check *c = container_of(s, struct replay_check, series);
    *out = (struct series_request){.kind = FRAME_STREAM_DESCRIBE,
                                   .message = &c->describe.base,
                                   .options.timeout_ms = REQUEST_TIMEOUT_MS};
    if (c->stream != NULL) {
        prepare_position(c, out);
        return true;
    }
    sluice__stream_describe__init(&c->describe);
    c->describe.account = (char *)(c->account != NULL ? c->account : "");
    c->describe.name = (char *)get_stream(c, c->source);
    return c->source < json_array_size(c->sources);
}

static void accept_replay_reply(struct request_series *s, int code, const char *message,
                                const ProtobufCMessage *reply)
{
    (void)message;
    struct replay_check *c = container_of(s, struct replay_check, series);
    if (code != 0 || (c->stream == NULL && ((const Sluice__StreamReply *)reply)->stream == NULL)) {
        finish_source(c, REPLAY_UNKNOWN);
        return;
    }
    if (c->stream == NULL) {
        c->stream = message_clone(reply);
    } else if (has_records(c, (const Sluice__PositionReply *)reply)) {
        c->shard++;
    } else {
        finish_source(c, REPLAY_EXPIRED);
        return;
    }
    if (c->shard == c->stream->stream->n_shards ||
        (is_changelog(c) && compaction_never_expires(c->stream))) {
        finish_source(c, REPLAY_COMPLETE);
    } else if (lacks_parent(c)) {
        finish_source(c, REPLAY_EXPIRED);
    }
}

void replay_check_init(struct replay_check *c)
{
    size_t n = json_array_size(c->sources);
    c->series = (struct request_series){next_replay_request, accept_replay_reply};
    c->states = xcalloc(n + 1, sizeof *c->states);
    for (size_t i = 0; i < n; i++) {
        c->states[i] = REPLAY_UNKNOWN;
    }
}

void replay_check_deinit(struct replay_check *c)
{
    sluice__stream_reply__free_unpacked(c->stream, NULL);
    free(c->states);
}

bool replay_check_finds_loss(const struct replay_check *c, char err[ERR_MAX])
{
    for (size_t i = 0; i < json_array_size(c->sources); i++) {
        if (c->states[i] != REPLAY_COMPLETE && !json_is_true(get_field(c, i, "added")) &&
            json_is_true(get_field(c, i, "replaces_state"))) {
            err_set(err, "stream %.256s %s all records from which that was computed",
                    get_stream(c, i),
                    c->states[i] == REPLAY_UNKNOWN ? "may no longer have" : "no longer has");
            return true;
        }
    }
    return false;
}

/* ---- restarts ---- */

bool replay_may_read_changelog(const Sluice__Query *q)
{
    return q != NULL && q->engine != 0 && strcasestr(q->text, "latest") != NULL;
}

json_t *replay_list_restart_sources(const Sluice__JobInfo *job)
{
    const Sluice__Query *q = job->query;
    json_t *sources = json_array();
    for (size_t i = 0; q != NULL && q->partitions > 0 && i < q->n_inputs; i++) {
        json_array_append_new(sources, json_pack("{s:s, s:b, s:b}", "stream", q->inputs[i]->stream,
                                                 "changelog", replay_may_read_changelog(q),
                                                 "replaces_state", true));
    }
    return sources;
}
