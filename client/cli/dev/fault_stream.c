/* fault_stream.c: the faults that need a client, which runs in a child process (see setup.c). */
#include "client/cli/dev/faults.h"

enum { POLL_MS = 20, WAIT_MS = 30000 };

struct dev_stream_fault {
    struct cli *cli;
    struct dev_fault_request request;
    uint64_t last_stream, last_shard;
    struct dev_fault_result *result;
};

static bool request_send(struct dev_stream_fault *t, enum frame_kind kind,
                         const ProtobufCMessage *m, void *reply)
{
    char message[ERR_MAX] = "";
    int code = cli_ask(t->cli, kind, m, NULL, reply, message, sizeof message);
    if (code == SLUICE_E_NOT_FOUND && kind == FRAME_STREAM_DESCRIBE) {
        err_set(message, "the stream '%s' does not exist", t->request.stream);
    }
    return code == 0 || err_fail(t->result->message, "%s",
                                 message[0] != '\0' ? message : sluice_error_text(code));
}

/* Returns why a real cluster would not split or merge this stream's shards, or NULL. */
static const char *reshard_obstacle(const Sluice__StreamInfo *s, const struct dev_fault_request *r)
{
    if (s->topic != NULL && s->topic->cleanup > SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE) {
        return "is compacted, so that deleted keys could return";
    }
    if (s->scaling_paused_until_ms != 0) {
        return s->scaling_pause == NULL || s->scaling_pause->keyed_writes
                   ? "does not scale, because Kafka producers have written keys to it"
                   : "does not scale, because Kafka clients read it";
    }
    if (r->fault == DEV_FAULT_SPLIT && r->spares_topics && s->by_partition) {
        return "has a fixed number of partitions; to add some, use --faults all,split";
    }
    if (r->fault == DEV_FAULT_SPLIT) {
        bool full = s->on_demand && s->max_shards != 0 && s->shard_count >= s->max_shards;
        return full ? "has its maximum number of shards" : NULL;
    }
    return s->by_partition      ? "has distribution kafka, which needs a shard for each partition"
           : s->shard_count < 2 ? "has only one open shard, so a split must come first"
                                : NULL;
}

/* Chooses the stream that was written last, or else the first one, if there is any. */
static bool stream_choose(struct dev_stream_fault *t)
{
    char *chosen = t->request.stream, after[sizeof t->request.stream] = "";
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    m.after = after;
    int best = -1;
    for (bool more = chosen[0] == '\0'; more;) {
        Sluice__StreamListReply *reply;
        if (!request_send(t, FRAME_STREAM_LIST, &m.base, &reply)) {
            return false;
        }
        for (size_t i = 0; i < reply->n_streams; i++) {
            const Sluice__StreamInfo *s = reply->streams[i];
            snprintf(after, sizeof after, "%s", s->name);
            bool suits = t->request.any_stream && reshard_obstacle(s, &t->request) == NULL;
            int rank = 2 * suits + (get_u64(s->id.data) == t->last_stream);
            if (rank > best) {
                best = rank;
                memcpy(chosen, after, sizeof after);
            }
        }
        more = reply->more;
        cli_free(reply);
    }
    return true;
}

/* Waits until the stream is active, and its open shards have leaders. Returns NULL on failure. */
static Sluice__StreamReply *stream_await(struct dev_stream_fault *t)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = t->request.stream;
    m.leaders = m.fresh = true;
    for (unsigned ms = 0; ms < WAIT_MS; ms += POLL_MS) {
        Sluice__StreamReply *reply;
        if (!request_send(t, FRAME_STREAM_DESCRIBE, &m.base, &reply)) {
            return NULL;
        }
        const Sluice__StreamInfo *s = reply->stream;
        bool active = s->status == SLUICE__STREAM_INFO__STATUS__ACTIVE;
        for (size_t i = 0; active && i < s->n_shards; i++) {
            active = !s->shards[i]->open || s->shards[i]->leader != 0;
        }
        if (active) {
            return reply;
        }
        cli_free(reply);
        cli_sleep(t->cli, POLL_MS);
    }
    err_set(t->result->message, "the stream '%s' is not active after %d s", m.name, WAIT_MS / 1000);
    return NULL;
}

/* Returns the open shard that was written last, or else the oldest one. */
static const Sluice__ShardInfo *shard_choose(const struct dev_stream_fault *t,
                                             const Sluice__StreamInfo *s)
{
    const Sluice__ShardInfo *chosen = NULL;
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->open && (chosen == NULL || s->shards[i]->shard == t->last_shard)) {
            chosen = s->shards[i];
        }
    }
    sluice_assert(chosen != NULL);
    return chosen;
}

static int shard_compare(const Sluice__ShardInfo *a, const Sluice__ShardInfo *b)
{
    return memcmp(a->hash_first.data, b->hash_first.data, a->hash_first.len);
}

/* Returns the next open shard above (direction 1) or below (-1) the hash keys of `of`, or NULL. */
static const Sluice__ShardInfo *shard_neighbor(const Sluice__StreamInfo *s,
                                               const Sluice__ShardInfo *of, int direction)
{
    const Sluice__ShardInfo *nearest = NULL;
    for (size_t i = 0; i < s->n_shards; i++) {
        const Sluice__ShardInfo *other = s->shards[i];
        if (other->open && direction * shard_compare(other, of) > 0 &&
            (nearest == NULL || direction * shard_compare(other, nearest) < 0)) {
            nearest = other;
        }
    }
    return nearest;
}

static bool stream_reshard(struct dev_stream_fault *t, const Sluice__StreamInfo *s)
{
    const Sluice__ShardInfo *shard = shard_choose(t, s);
    const Sluice__ShardInfo *above = shard_neighbor(s, shard, 1);
    const Sluice__ShardInfo *below = shard_neighbor(s, shard, -1);
    char *message = t->result->message;
    const char *obstacle = reshard_obstacle(s, &t->request);
    if (obstacle != NULL) {
        return err_fail(message, "the stream '%s' %s", s->name, obstacle);
    }
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = s->name;
    m.shard = shard->shard;
    if (t->request.fault == DEV_FAULT_SPLIT) {
        err_set(message, "split shard %u of '%s'", m.shard, s->name);
    } else {
        sluice_assert(above != NULL || below != NULL);
        m.kind = SLUICE__STREAM_RESHARD__KIND__MERGE;
        m.shard = above != NULL ? shard->shard : below->shard;
        m.adjacent = above != NULL ? above->shard : shard->shard;
        err_set(message, "merged shards %u and %u of '%s'", m.shard, m.adjacent, s->name);
    }
    Sluice__StreamReply *reply;
    if (!request_send(t, FRAME_STREAM_RESHARD, &m.base, &reply)) {
        return false;
    }
    cli_free(reply);
    reply = stream_await(t);
    bool done = reply != NULL;
    for (size_t i = 0; done && i < reply->stream->n_shards; i++) {
        const Sluice__ShardInfo *after = reply->stream->shards[i];
        done = after->shard != m.shard || !after->open ||
               err_fail(message, "resharding '%s' was rolled back", s->name);
    }
    cli_free(reply);
    return done;
}

static bool fault_apply(struct dev_stream_fault *t)
{
    struct dev_fault_result *result = t->result;
    bool reshards = t->request.fault >= DEV_FAULT_SPLIT;
    const char *verb = t->request.fault == DEV_FAULT_PAUSE ? "paused" : "killed";
    if (t->request.stream[0] == '\0') {
        result->node = 1;
        err_set(result->message, "%s node 1", verb);
        return !reshards || err_fail(result->message, "there is no stream");
    }
    Sluice__StreamReply *reply = stream_await(t);
    bool done = reply != NULL && (!reshards || stream_reshard(t, reply->stream));
    if (done && !reshards) {
        const Sluice__ShardInfo *shard = shard_choose(t, reply->stream);
        result->node = shard->leader;
        err_set(result->message, "%s node %u, the leader of shard %u of '%s'", verb, shard->leader,
                shard->shard, t->request.stream);
        done = shard->leader <= FAULT_NODES ||
               err_fail(result->message, "this command did not start node %u", shard->leader);
    }
    cli_free(reply);
    return done;
}

static int step_apply(void *arg)
{
    struct dev_stream_fault *t = arg;
    if (!cli_open(t->cli)) {
        return CLI_FAILED;
    }
    t->result->done = stream_choose(t) && fault_apply(t);
    return CLI_DONE;
}

static int step_find_stream(void *arg)
{
    struct dev_stream_fault t = {.cli = arg, .result = &(struct dev_fault_result){0}};
    bool found = cli_open(t.cli) && stream_choose(&t) && t.request.stream[0] != '\0';
    return found ? CLI_DONE : CLI_FAILED;
}

bool dev_stream_exists(struct dev_cluster *d)
{
    return dev_children_call(&d->children, "listing the streams", step_find_stream, d->cli);
}

struct dev_fault_result dev_fault_on_stream(struct dev_cluster *d,
                                            const struct dev_fault_request *r)
{
    struct dev_shared *shared = d->faults->shared;
    struct dev_stream_fault t = {.cli = d->cli,
                                 .request = *r,
                                 .last_stream = shared->board.last_stream,
                                 .last_shard = shared->board.last_shard,
                                 .result = &shared->result};
    shared->board.resharding = r->fault >= DEV_FAULT_SPLIT;
    bool finished = dev_children_call(&d->children, "injecting the fault", step_apply, &t);
    shared->board.resharding = false;
    if (!finished) {
        return (struct dev_fault_result){.message = "interrupted; the outcome is unknown"};
    }
    return shared->result;
}
