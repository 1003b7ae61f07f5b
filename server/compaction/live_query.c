/* See live_query.h.
 *
 * The log's first offset is known before the copy is queried. A generation is committed before its
 * source is trimmed, so the copy then covers all that compaction has taken from the log (K14). */
#include "server/compaction/live_query.h"

#include "server/lane/lane_pools.h"
#include "server/partition/copy_read.h"
#include "server/shard/shard.h"

enum {
    RUNNING_MAX = 8, /* per queue; each holds one reply of the copy and one of its own */
    QUEUE_WAIT_MS = 10000,
    RESTARTS_MAX = 8, /* because a pass has replaced the generation */
    HINTS = 1024,
    RECORD_OVERHEAD = 24, /* in a reply, approximately */
    FETCH_BYTES_MIN = 16 << 10,
    SCAN_READ_BYTES = 256 << 10,
    SCAN_BYTES_MAX = 32 << 20
};

struct live_slots {
    struct fair_queue waiting;
    unsigned n_running;
};

struct live_query {
    struct fair_entry queued;
    struct fair_share *share;
    struct shard *shard;
    struct live_request request;
    struct live_result result;
    struct copy_read read;
    uint64_t began_ms;
    struct live_slots *slots; /* in which it runs or waits; NULL if it was refused */
    uint64_t base;
    uint64_t copy_group; /* when the batches were located */
    unsigned restarts;
    uint64_t generation;    /* the position limit that `records_below` belongs to */
    uint64_t records_below; /* of the partition, below the log */
    uint64_t search_from;   /* the partition's offset */
    uint64_t scanned_bytes;
};

/* Where a reply has ended: in that generation, no record from `offset` on is before `position`. An
 * entry of a large copy's index covers many batches, which every read would otherwise scan. */
struct position_hint {
    uint64_t group, position_limit; /* identify the generation and the partition */
    uint64_t committed_ms;          /* a recovered copy uses its lost positions again */
    uint64_t offset, position;
};

struct live_queue {
    struct position_hint hints[HINTS];
    unsigned next_hint;
    struct live_slots local, store; /* a slow object store must not delay the other queries */
};

static void begin_query(struct lane *l, void *arg);
static void locate_start(struct live_query *q);

static struct live_query *live_query_of(struct copy_read *read)
{
    return container_of(read, struct live_query, read);
}

/* Returns NULL if the lane's map is older than the shard's log, as after a start. */
static const struct map_shard *find_current_shard(const struct shard *s)
{
    const struct cluster_map *map = s->lane->map;
    const struct map_shard *m = map != NULL ? cluster_map_shard_by_group(map, s->group_id) : NULL;
    return m != NULL && m->stream->settings.version >= s->state.settings.version ? m : NULL;
}

bool live_query_applies(const struct shard *s)
{
    if (s->direct >= DIRECT_PUTS) {
        return false;
    }
    const struct map_shard *m = find_current_shard(s);
    return m == NULL || map_stream_compacts(s->lane->map, m->stream) ||
           map_stream_copy(s->lane->map, m->stream) != NULL;
}

bool live_query_reports_orphans(const struct shard *s)
{
    const struct map_shard *m = find_current_shard(s);
    if (m == NULL || !m->has_base || !copy_may_have_orphans(m->stream)) {
        return false;
    }
    const struct map_stream *copy = map_stream_copy(s->lane->map, m->stream);
    return copy != NULL &&
           (copy->by_partition ? map_shard_earlier(m) == NULL : m == m->stream->shards);
}

/* ---- slots ---- */

static void await_slot(struct live_query *q, struct live_slots *slots)
{
    q->slots = slots;
    if (slots->n_running < RUNNING_MAX) {
        slots->n_running++;
        lane_run(q->shard->lane, begin_query, q);
    } else {
        struct tenant tenant = tenant_of_caller(q->request.caller);
        tenant = tenant.user != NULL ? tenant : shard_tenant(q->shard);
        fair_queue_push(&slots->waiting, &q->queued, &tenant);
    }
}

static void release_slot(struct live_query *q)
{
    if (q->slots->waiting.n > 0) {
        lane_run(q->shard->lane, begin_query,
                 container_of(fair_queue_pop(&q->slots->waiting), struct live_query, queued));
    } else {
        q->slots->n_running--;
    }
}

/* Fetches the located batches. If they are in the store, the query starts again in its slots. */
static void fetch_located(struct live_query *q, copy_read_cb cb)
{
    struct live_slots *store = &q->shard->lane->live_queue->store;
    if (q->slots == store || q->read.position >= q->read.located.released) {
        copy_read_fetch(&q->read, cb);
    } else {
        release_slot(q);
        await_slot(q, store);
    }
}

/* ---- the end ---- */

static void end_query(struct live_query *q, int code, const char *err)
{
    struct shard *s = q->shard;
    if (q->slots != NULL) {
        fair_pool_release(&s->lane->live_queries, q->share, 1);
        release_slot(q);
    }
    q->result.code = code;
    q->result.err = err;
    q->request.done(s, &q->request, &q->result);
    live_batches_deinit(&q->result.batches);
    front_client_close(q->read.link.client);
    free(q);
    shard_unpin(s);
}

/* Returns true if it has ended or restarted the query. Most errors of the copy, such as NOT_LEADER,
 * would mislead the reader about its own shard. */
static bool handle_error(struct live_query *q, int code)
{
    if (q->shard->phase != SHARD_RUNNING || q->shard->lane->closing) {
        end_query(q, q->shard->remove ? SLUICE_E_NOT_LEADER : SLUICE_E_SHUTTING_DOWN, NULL);
        return true;
    }
    if (code == SLUICE_E_EXPIRED && q->restarts++ < RESTARTS_MAX) {
        locate_start(q);
        return true;
    }
    switch (code) {
    case SLUICE_E_OK:
        return false;
    case SLUICE_E_KEY_NOT_FOUND:
    case SLUICE_E_KEY_DISABLED:
    case SLUICE_E_KEY_STATE:
    case SLUICE_E_KEY_UNAVAILABLE:
    case SLUICE_E_MEMORY:
    case SLUICE_E_BUSY:
        end_query(q, code, NULL);
        return true;
    case SLUICE_E_CORRUPT:
        end_query(q, code, "the stream's compacted copy is damaged");
        return true;
    default:
        end_query(q, SLUICE_E_NOT_READY, "the stream's compacted copy is unavailable");
        return true;
    }
}

/* A copy that ends before the log has lost later records to retention, and these may have deleted
 * its keys. None of it is readable then. */
static void set_horizon(struct live_query *q)
{
    const Sluice__CompactionReply *copy = &q->read.located;
    bool usable = copy->start < copy->end && copy->end >= q->read.limit;
    uint64_t start = usable ? max_u64(copy->start, q->base) : q->read.limit;
    q->result.horizon = min_u64(start, q->read.limit) - q->base;
}

/* ---- batches ---- */

static void begin_batches(struct live_query *q, uint64_t offset)
{
    const struct shard_state *state = &q->shard->state;
    struct batch_header like = {.shard = state->identity.shard,
                                .time_ms = q->read.located.newest_ms,
                                .settings_version = state->settings.version};
    memcpy(like.stream_id, state->identity.stream_id, sizeof like.stream_id);
    live_batches_init(&q->result.batches, &q->request.reply, &like, offset);
}

static bool next_record(struct live_query *q, struct stored_records *records,
                        struct stored_record *r, uint64_t *offset)
{
    bool found = records != NULL && stored_records_next(records, r);
    if (found) {
        *offset = min_u64(r->offset, q->read.limit) - q->base;
    } else if (records == NULL || copy_read_at_end(&q->read)) {
        *offset = q->request.log_first;
    } else {
        *offset = q->result.batches.next_offset;
    }
    return found && r->offset < q->read.limit;
}

static void add_hint(struct live_query *q, const struct stored_records *records)
{
    struct live_queue *queue = q->shard->lane->live_queue;
    bool took_all = records->piece == records->n_pieces;
    queue->hints[queue->next_hint++ % HINTS] = (struct position_hint){
        .group = q->copy_group,
        .position_limit = q->read.located.position_limit,
        .committed_ms = q->read.located.committed_ms,
        .offset = q->base + q->result.batches.next_offset,
        .position = took_all ? q->read.position : records->reader.header.first_offset};
}

static void apply_hints(struct live_query *q)
{
    const struct position_hint *hints = q->shard->lane->live_queue->hints;
    const struct map_shard *copy = partition_link_copy(&q->read.link);
    q->copy_group = copy != NULL ? copy->group : 0;
    for (const struct position_hint *h = hints; h < hints + HINTS; h++) {
        if (h->group == q->copy_group && h->position_limit == q->read.located.position_limit &&
            h->committed_ms == q->read.located.committed_ms && h->offset <= q->read.offset) {
            q->read.position = max_u64(q->read.position, h->position);
        }
    }
}

/* Returns the stored size of the records that fill a reply. A batch that fits only in part would be
 * read and decompressed twice. */
static uint32_t estimate_fetch_bytes(const Sluice__CompactionReply *copy, uint64_t reply_bytes)
{
    double plain = (double)(copy->bytes + copy->records * RECORD_OVERHEAD + 1);
    double ratio = copy->stored_bytes != 0 ? (double)copy->stored_bytes / plain : 0.5;
    return (uint32_t)min_u64(max_u64((uint64_t)((double)reply_bytes * ratio), FETCH_BYTES_MIN),
                             reply_bytes);
}

static void on_batch_records(struct copy_read *read, int code, struct stored_records *records)
{
    struct live_query *q = live_query_of(read);
    if (handle_error(q, code)) {
        return;
    }
    struct stored_record r;
    uint64_t offset;
    bool more = next_record(q, records, &r, &offset), dense = q->request.reply.dense;
    begin_batches(q, dense ? offset : q->request.offset);
    bool refused = dense && offset > q->request.offset && (!more || !q->request.from_horizon);
    q->result.horizon = dense ? offset : q->result.horizon;
    while (more && !refused) {
        r.record.offset = offset;
        q->result.arrival_ms = r.arrival_ms;
        more = live_batches_add(&q->result.batches, &r.record, &r.extras, r.arrival_ms,
                                r.source_codec) &&
               next_record(q, records, &r, &offset);
    }
    if (records != NULL && records->damaged) {
        handle_error(q, SLUICE_E_CORRUPT);
    } else if (refused) {
        end_query(q, SLUICE_E_EXPIRED,
                  "compaction has removed the record at this offset, and this client cannot skip "
                  "it: upgrade the client to read the records that follow");
    } else {
        if (records != NULL && q->result.batches.records > 0) {
            add_hint(q, records);
        }
        end_query(q, live_batches_finish(&q->result.batches, offset), NULL);
    }
}

static void on_batches_located(struct copy_read *read, int code, struct stored_records *records)
{
    (void)records;
    struct live_query *q = live_query_of(read);
    if (handle_error(q, code)) {
        return;
    }
    set_horizon(q);
    if (q->request.offset < q->result.horizon) {
        end_query(q, SLUICE_E_EXPIRED, NULL);
    } else {
        apply_hints(q);
        read->max_bytes = estimate_fetch_bytes(&read->located, q->request.reply.max_bytes);
        fetch_located(q, on_batch_records);
    }
}

/* ---- orphans ---- */

static void count_orphans(struct live_query *q);

static void on_orphans_counted(struct copy_read *read, int code, struct stored_records *records)
{
    (void)records;
    struct live_query *q = live_query_of(read);
    if (!handle_error(q, code)) {
        q->result.orphaned += read->located.orphaned;
        read->link.partition++;
        count_orphans(q);
    }
}

/* With a partitioned copy, a read must not depend on the nodes of other partitions. The stream's
 * first shard reports only for those whose shards an earlier release may have removed. */
static bool reports_orphans_of(const struct map_shard *m, const struct map_shard *copy)
{
    const struct map_partition *p = map_partition(m->stream, copy->shard);
    return !copy->stream->by_partition || copy->shard == m->partition ||
           (m == m->stream->shards && copy->shard < COPY_SHARED_SHARDS_MAX && p != NULL &&
            p->n_shards == 0);
}

/* Shard i of the copy has partition i, and reports the sum of all its partitions. */
static void count_orphans(struct live_query *q)
{
    struct partition_link *link = &q->read.link;
    const struct map_shard *m = q->request.counts_orphans ? find_current_shard(q->shard) : NULL;
    const struct map_stream *copy = m != NULL ? map_stream_copy(link->lane->map, m->stream) : NULL;
    for (; copy != NULL && link->partition < copy->n_shards; link->partition++) {
        if (reports_orphans_of(m, &copy->shards[link->partition])) {
            copy_read_locate(&q->read, on_orphans_counted);
            return;
        }
    }
    end_query(q, 0, NULL);
}

/* ---- searches ---- */

/* `r` is NULL if no record matches. */
static void finish_search(struct live_query *q, const struct stored_record *r)
{
    struct live_result *result = &q->result;
    result->offset = q->request.log_first;
    if (r != NULL) {
        uint64_t before = q->read.located.records_before + q->read.skipped;
        uint64_t offsets = q->read.limit - r->offset;
        uint64_t records = q->records_below - min_u64(before, q->records_below);
        result->offset = r->offset - q->base;
        result->timestamp_ms = r->timestamp_ms;
        result->arrival_ms = r->arrival_ms;
        result->records =
            copy_read_has_counts(&q->read) ? min_u64(max_u64(records, 1), offsets) : offsets;
        result->dense = q->read.located.exact && records >= offsets;
    }
    q->read.link.partition = 0;
    count_orphans(q);
}

static bool record_matches(const struct live_query *q, const struct stored_record *r)
{
    if (q->request.goal == LIVE_TIMESTAMP) {
        return r->timestamp_ms >= q->read.time_ms || q->scanned_bytes >= SCAN_BYTES_MAX;
    }
    return q->request.goal == LIVE_OFFSET || r->arrival_ms >= q->request.time_ms;
}

static void on_search_records(struct copy_read *read, int code, struct stored_records *records)
{
    struct live_query *q = live_query_of(read);
    if (handle_error(q, code)) {
        return;
    }
    struct stored_record r;
    while (records != NULL && stored_records_next(records, &r)) {
        if (r.offset >= read->limit || record_matches(q, &r)) {
            finish_search(q, r.offset < read->limit ? &r : NULL);
            return;
        }
        read->skipped++;
    }
    if (records == NULL) {
        finish_search(q, NULL);
    } else if (records->damaged) {
        handle_error(q, SLUICE_E_CORRUPT);
    } else {
        q->scanned_bytes += read->bytes;
        read->max_bytes = SCAN_READ_BYTES;
        copy_read_fetch(read, on_search_records);
    }
}

/* Like handle_error(), and restarts the query if a pass has replaced the generation. */
static bool handle_replacement(struct live_query *q, int code)
{
    bool replaced = code == 0 && q->read.located.position_limit != q->generation;
    return handle_error(q, replaced ? SLUICE_E_EXPIRED : code);
}

static void on_search_located(struct copy_read *read, int code, struct stored_records *records)
{
    (void)records;
    struct live_query *q = live_query_of(read);
    if (handle_replacement(q, code)) {
        return;
    }
    if (q->request.avoids_store && read->located.live_records > 0 &&
        read->position < read->located.released) {
        finish_search(q, &(struct stored_record){.offset = read->located.live_first});
    } else {
        fetch_located(q, on_search_records);
    }
}

static void start_search(struct live_query *q)
{
    q->read.offset = q->search_from;
    q->read.limit = q->base + q->request.log_first;
    copy_read_locate(&q->read, on_search_located);
}

static void on_overlap_records(struct copy_read *read, int code, struct stored_records *records)
{
    struct live_query *q = live_query_of(read);
    if (!handle_error(q, records != NULL && records->damaged ? SLUICE_E_CORRUPT : code)) {
        q->records_below = read->located.records_before + read->skipped;
        start_search(q);
    }
}

static void on_overlap_located(struct copy_read *read, int code, struct stored_records *records)
{
    (void)records;
    if (!handle_replacement(live_query_of(read), code)) {
        fetch_located(live_query_of(read), on_overlap_records);
    }
}

/* Returns true if the copy also has records that are still in this shard's log, as it does while
 * the trim waits for the backup. The index can then only estimate how many precede the log. */
static bool copy_overlaps_log(const struct live_query *q)
{
    const struct shard_state *state = &q->shard->state;
    return q->read.located.end > q->read.limit &&
           !(state->closed && state->next == q->request.log_first);
}

static void on_range_located(struct copy_read *read, int code, struct stored_records *records)
{
    (void)records;
    struct live_query *q = live_query_of(read);
    if (handle_error(q, code)) {
        return;
    }
    set_horizon(q);
    q->generation = read->located.position_limit;
    q->records_below = read->located.live_records;
    uint64_t hint = q->request.goal == LIVE_ARRIVAL     ? read->located.arrival_offset
                    : q->request.goal == LIVE_TIMESTAMP ? read->located.time_offset
                                                        : q->base + q->request.offset;
    q->search_from = max_u64(hint, q->base + q->result.horizon);
    if (q->search_from >= read->limit) {
        finish_search(q, NULL);
    } else if (copy_overlaps_log(q)) {
        read->offset = read->limit;
        read->limit = read->located.end;
        copy_read_locate(read, on_overlap_located);
    } else {
        start_search(q);
    }
}

/* ---- the beginning ---- */

static void locate_start(struct live_query *q)
{
    struct copy_read *read = &q->read;
    read->limit = q->base + q->request.log_first;
    if (q->request.goal == LIVE_BATCHES) {
        read->offset = q->base + q->request.offset;
        copy_read_locate(read, on_batches_located);
    } else {
        read->offset = 0;
        copy_read_locate(read, on_range_located);
    }
}

static void begin_query(struct lane *l, void *arg)
{
    struct live_query *q = arg;
    const struct map_shard *m = find_current_shard(q->shard);
    bool overdue = env_now_ms(l->env) - q->began_ms > QUEUE_WAIT_MS;
    bool known = m != NULL && m->has_base;
    if (handle_error(q, overdue ? SLUICE_E_BUSY : known ? 0 : SLUICE_E_NOT_READY) || !known) {
        return;
    }
    /* The reader was authorized for its own request, which may permit no fetch of the copy. */
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    front_client_close(q->read.link.client); /* from its time in the local slots */
    struct front_client *client = front_client_open_for_lane(l, &node, m->stream->account);
    q->base = m->base;
    q->read.link = partition_link_make(l, client, m->stream->id, m->partition);
    q->read.time_ms = (int64_t)min_u64(q->request.time_ms, INT64_MAX);
    locate_start(q);
}

static void refuse_query(struct lane *l, void *arg)
{
    l->live_queries.refusals++;
    end_query(arg, SLUICE_E_BUSY, "the caller's share of the pool compacted_reads is in use");
}

void live_query_start(struct shard *s, const struct live_request *request)
{
    static const struct caller node = {.kind = CALLER_NODE};
    const struct caller *caller = request->caller != NULL ? request->caller : &node;
    struct lane *l = s->lane;
    struct live_query *q = xmalloc(sizeof *q);
    *q = (struct live_query){.shard = s, .request = *request, .began_ms = env_now_ms(l->env)};
    shard_pin(s);
    if (!lane_pool_admits(l, &l->live_queries, caller, 1)) {
        lane_run(l, refuse_query, q);
        return;
    }
    struct tenant tenant = tenant_of_caller(caller);
    q->share = fair_pool_take(&l->live_queries, &tenant, 1);
    if (l->live_queue == NULL) {
        l->live_queue = xcalloc(1, sizeof *l->live_queue);
    }
    q->request.caller = caller;
    await_slot(q, &l->live_queue->local);
}
