/* tiering.c: injects the object store's faults, and checks its contents against the rules in
 * server/shard/README.md. */
#include "tests/sim/tiering.h"

#include <inttypes.h>

#include "proto/base.h"
#include "server/node/node_impl.h"
#include "server/tiering/shard/tier_impl.h"

#define MS 1000000ull

enum {
    POLL_MS = 250,
    POLLS_PER_FAULT = 6,
    SETUP_MS = 30000,
    READ_MS = 20000,
    SWEEP_MS = 90000,
    WRONG_CLOCKS_MS = 30000, /* by how much most clocks can be ahead (faults.c) */
    LOST = 1,                /* kinds of anomalies (jepsen/README.md) */
    RETENTION = 20,
    LIVENESS = 21
};

static uint64_t pick(const struct tiering *t, uint64_t n)
{
    return sim_random(t->world->sim) % n;
}

static uint64_t now_ns(const struct tiering *t)
{
    return sim_now_ns(t->world->sim);
}

static void run_for(const struct tiering *t, uint64_t ms)
{
    sim_run_until(t->world->sim, now_ns(t) + ms * MS);
}

/* ---- what is known of the shards ---- */

const struct map_stream *tiering_map_stream(const struct tiering *t, enum tiering_stream stream)
{
    const struct cluster_map *m = world_map(t->world);
    const char *name = stream == TIERING_MAIN ? "s" : TIERING_BRIEF_NAME;
    const struct map_stream *s = m != NULL ? cluster_map_stream(m, "000000000000", name) : NULL;
    sluice_assert(s == NULL || s->next_shard <= TIERING_SHARDS_MAX);
    return s;
}

void tiering_note_record(struct tiering *t, struct tiering_shard *s, uint64_t offset,
                         struct tiering_record record)
{
    if (offset >= s->n) {
        s->records = xrealloc(s->records, (offset + 1) * sizeof *s->records);
        memset(s->records + s->n, 0, (offset + 1 - s->n) * sizeof *s->records);
        s->n = offset + 1;
    }
    struct tiering_record *known = &s->records[offset];
    record.time_ms = record.time_ms != 0 ? record.time_ms : known->time_ms;
    if ((known->value != 0 && known->value != record.value) ||
        (known->time_ms != 0 && known->time_ms != record.time_ms)) {
        world_fail(t->world, LOST, "offset %" PRIu64 " of shard %u of stream %d has changed",
                   offset, s->number, s->stream);
    }
    *known = record;
}

static struct shard *replica_on(const struct world_node *node, uint64_t group)
{
    const struct node *n = node->node;
    if (n == NULL || n->phase != NODE_PHASE_RUNNING) {
        return NULL;
    }
    struct lane *l = lane_for_group(n->shared.lanes[0], group);
    struct shard *s = l != NULL && !l->closing ? shard_find(l, group) : NULL;
    return s != NULL && s->phase == SHARD_RUNNING && s->group != NULL ? s : NULL;
}

/* T3: records are trimmed only once they are older than the retention. */
static void note_trim(struct tiering *t, struct tiering_shard *s, uint64_t first)
{
    uint64_t latest_ms = SIM_WALL_START_MS + now_ns(t) / MS +
                         ((t->world->faults & FAULT_CLOCK) != 0 ? WRONG_CLOCKS_MS : 0);
    for (; s->first < first; s->first++) {
        uint64_t time_ms = s->first < s->n ? s->records[s->first].time_ms : 0;
        if (s->stream == TIERING_MAIN ||
            time_ms + (uint64_t)TIERING_BRIEF_HOURS * TIERING_HOUR_MS > latest_ms) {
            world_fail(t->world, RETENTION,
                       "offset %" PRIu64 " of shard %u of stream %d was trimmed too early",
                       s->first, s->number, s->stream);
        }
    }
}

static void note_replicas(struct tiering *t, struct tiering_shard *s, const struct map_shard *m)
{
    for (unsigned i = 0; i < t->world->n_nodes; i++) {
        const struct shard *replica = replica_on(&t->world->nodes[i], m->group);
        if (replica != NULL) {
            note_trim(t, s, replica->state.first);
            uint64_t before = max_u64(s->released, s->first);
            s->released = max_u64(before, replica->state.manifest.released);
            t->world->result->released += s->released - before;
        }
    }
}

/* ---- the store's contents ---- */

/* Returns a shard's objects in name order, and their number in *n. The caller frees them. */
static struct object_ref *list_objects(const struct tiering *t, const uint8_t stream_id[16],
                                       uint32_t shard, size_t *n)
{
    char prefix[OBJECT_NAME_MAX];
    size_t len = store_shard_prefix(stream_id, shard, prefix);
    *n = object_sim_list(t->store, prefix, NULL, 0);
    struct object_entry *entries = xcalloc(*n + 1, sizeof *entries);
    struct object_ref *refs = xcalloc(*n + 1, sizeof *refs);
    object_sim_list(t->store, prefix, entries, *n);
    for (size_t i = 0; i < *n; i++) {
        sluice_assert(object_ref_parse_name(&refs[i], entries[i].name + len));
        refs[i].level = strstr(entries[i].name, ".page") != NULL;
    }
    free(entries);
    return refs;
}

/* T5: every released record that is retained is in an extent. */
static void check_extents_exist(struct tiering *t, const struct tiering_shard *s,
                                const struct map_shard *m)
{
    size_t n;
    struct object_ref *refs = list_objects(t, m->stream->id, s->number, &n);
    uint64_t covered = s->first;
    for (size_t i = 0; i < n && refs[i].from <= covered; i++) {
        covered = refs[i].level == 0 ? max_u64(covered, refs[i].to) : covered;
    }
    free(refs);
    if (covered < s->released) {
        world_fail(t->world, LOST,
                   "T5: the store lacks released offset %" PRIu64 " of shard %u of stream %d",
                   covered, s->number, s->stream);
    }
}

static void check_shards(struct tiering *t, bool with_store)
{
    for (enum tiering_stream stream = 0; stream < TIERING_STREAMS; stream++) {
        const struct map_stream *m = tiering_map_stream(t, stream);
        for (unsigned i = 0; m != NULL && i < m->n_shards; i++) {
            struct tiering_shard *s = &t->shards[stream][m->shards[i].shard];
            note_replicas(t, s, &m->shards[i]);
            if (with_store && s->first < s->released) {
                check_extents_exist(t, s, &m->shards[i]);
            }
        }
    }
}

/* ---- faults ---- */

static void change_faults(struct tiering *t)
{
    struct world *w = t->world;
    struct object_sim_faults f = {0};
    unsigned ppm = pick(t, 4) == 0 ? OBJECT_SIM_ALWAYS : 20000 + (unsigned)pick(t, 200000);
    switch (pick(t, 12)) {
    case 0:
        f.delay_ns = (struct sim_range){10 * MS, (50 + pick(t, 1500)) * MS};
        break;
    case 1:
        f.fail_before_ppm = f.fail_after_ppm = ppm / 2;
        break;
    case 2:
        f.late_ppm = ppm;
        f.late_ns = (struct sim_range){100 * MS, 15000 * MS};
        break;
    case 3:
        f = (struct object_sim_faults){.ops = 1 << OBJECT_PUT, .drop_ppm = ppm};
        break;
    case 4:
        f = (struct object_sim_faults){.ops = 1 << OBJECT_PUT, .change_ppm = ppm};
        break;
    case 5:
        f.hang_ppm = w->options.seed % 4 == 0 ? ppm : 0; /* such seeds take a minute longer */
        break;
    default:
        break;
    }
    unsigned client = pick(t, 2) == 0 ? OBJECT_SIM_ALL : (unsigned)pick(t, w->n_nodes);
    object_sim_set_faults(t->store, OBJECT_SIM_ALL, NULL);
    object_sim_set_faults(t->store, client, &f);
    if (f.hang_ppm != 0 || t->hung_until_ns == UINT64_MAX) {
        t->hung_until_ns = f.hang_ppm != 0 ? UINT64_MAX : now_ns(t) + OBJECT_TIMEOUT_MS * MS;
    }
}

/* Returns the shard's leader if no release can be in progress anywhere, and otherwise NULL. */
static const struct shard *find_idle_leader(const struct world *w, uint64_t group)
{
    const struct shard *leader = NULL;
    uint64_t term = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct shard *s = replica_on(&w->nodes[i], group);
        if (w->nodes[i].node == NULL || w->nodes[i].node->phase != NODE_PHASE_RUNNING) {
            return NULL;
        }
        if (s != NULL && (s->term > term || (s->term == term && s->ready))) {
            leader = s;
            term = s->term;
        }
    }
    bool idle = leader != NULL && leader->ready && !leader->control_busy && leader->tier != NULL &&
                !leader->tier->release_waiter.waiting &&
                leader->tier->release_check.shard == NULL && leader->tier->release_to == 0;
    return idle ? leader : NULL;
}

/* Deletes an extent or page whose records are all still local. The leader must notice that before
 * it releases them. */
static void lose_object(struct tiering *t)
{
    const struct map_stream *m = tiering_map_stream(t, pick(t, TIERING_STREAMS));
    const struct shard *s =
        m != NULL ? find_idle_leader(t->world, m->shards[pick(t, m->n_shards)].group) : NULL;
    if (s == NULL) {
        return;
    }
    size_t n;
    struct extent_shard shard = tier_shard_of(s);
    struct object_ref *refs = list_objects(t, shard.stream_id, shard.shard, &n);
    const struct object_ref *ref = n > 0 ? &refs[n - 1 - pick(t, min_u64(n, 8))] : NULL;
    if (ref != NULL && ref->from >= s->state.manifest.released) {
        char name[OBJECT_NAME_MAX];
        tier_object_name(&shard, ref, name);
        sluice_assert(object_sim_delete(t->store, name));
    }
    free(refs);
}

static void on_poll(void *arg)
{
    struct tiering *t = arg;
    bool strikes = pick(t, POLLS_PER_FAULT) == 0;
    check_shards(t, strikes);
    if (strikes && !t->world->healing) {
        change_faults(t);
    }
    if (!t->world->healing && pick(t, 2) == 0) {
        lose_object(t);
    }
    sim_at(t->world->sim, now_ns(t) + POLL_MS * MS, on_poll, t);
}

/* ---- phases ---- */

void tiering_open(struct world *w)
{
    struct tiering *t = w->tiering = xcalloc(1, sizeof *t);
    t->world = w;
    t->store = object_sim_new(w->sim, w->options.seed);
    for (enum tiering_stream stream = 0; stream < TIERING_STREAMS; stream++) {
        for (uint32_t i = 0; i < TIERING_SHARDS_MAX; i++) {
            t->shards[stream][i] = (struct tiering_shard){.stream = stream, .number = i};
        }
    }
}

void tiering_settings(struct world_node *n)
{
    struct settings *s = &n->settings;
    uint64_t seed = n->world->options.seed;
    s->time_scale = 3600000 / TIERING_HOUR_MS;
    s->store_extent = seed % 5 == 0 ? 32 << 10 : 4 << 10;
    s->store_cache = seed % 3 == 0 ? 1 << 20 : 128 << 10;
    s->test_page_refs = 2 + seed / 3 % 3;
    s->test_store_open = object_sim_open;
    s->test_store_arg = object_sim_client(n->world->tiering->store, n->number - 1);
}

void tiering_begin(struct world *w)
{
    struct tiering *t = w->tiering;
    tiering_clients_start(t);
    for (unsigned ms = 0; !t->ready && ms < SETUP_MS; ms += POLL_MS) {
        run_for(t, POLL_MS);
    }
    if (!t->ready) {
        world_fail(w, LIVENESS, "the store could not be set");
    }
    on_poll(t);
}

void tiering_heal(struct world *w)
{
    struct tiering *t = w->tiering;
    object_sim_set_faults(t->store, OBJECT_SIM_ALL,
                          &(struct object_sim_faults){.delay_ns = {MS / 10, MS}});
    uint64_t until = min_u64(t->hung_until_ns, now_ns(t) + OBJECT_TIMEOUT_MS * MS);
    workload_pause_puts(w->workload, true);
    sim_run_until(w->sim, max_u64(until, now_ns(t)));
    workload_pause_puts(w->workload, false);
}

void tiering_close(struct world *w)
{
    if (w->tiering != NULL) {
        object_sim_free(w->tiering->store);
    }
}

/* ---- the final check ---- */

struct brief_read {
    struct tiering *tiering;
    struct tiering_shard *shard;
    struct node *node;
    uint64_t group, next;
    bool begun, done;
    int code;
};

static void on_brief_batch(void *arg, uint64_t group, uint64_t offset, const void *data,
                           uint32_t len, int code)
{
    (void)group;
    struct brief_read *r = arg;
    struct batch_reader reader;
    struct batch_record record;
    void *scratch = NULL;
    size_t scratch_size = 0;
    sluice_assert(!r->begun || offset == r->next);
    r->begun = true;
    r->next = offset;
    r->done = data == NULL;
    r->code = code;
    if (r->done) {
        return;
    }
    sluice_assert(batch_reader_open(&reader, data, len, &scratch, &scratch_size, NULL) == 0);
    for (; batch_reader_next(&reader, &record) == 1; r->next++) {
        tiering_note_record(r->tiering, r->shard, record.offset,
                            (struct tiering_record){get_u64(record.data), reader.header.time_ms});
    }
    free(scratch);
}

static void begin_brief_read(void *arg)
{
    struct brief_read *r = arg;
    tiering_read_replica(r->node, r->group, on_brief_batch, r);
}

/* Reads a replica up to the last acknowledged record. Trims and releases can overtake a read, and a
 * replica can lag, so it tries repeatedly. Only damage is final. */
static void check_replica_readable(struct tiering *t, struct tiering_shard *s,
                                   const struct world_node *node, uint64_t group)
{
    struct brief_read *r = xcalloc(1, sizeof *r); /* the node keeps it if the read hangs */
    uint64_t end = s->n, until = now_ns(t) + READ_MS * MS;
    while (now_ns(t) < until && r->code != SLUICE_E_CORRUPT) {
        if (replica_on(node, group) == NULL) {
            free(r);
            return;
        }
        *r = (struct brief_read){.tiering = t, .shard = s, .node = node->node, .group = group};
        sim_call(node_env(r->node), now_ns(t), begin_brief_read, r);
        do {
            run_for(t, 50);
        } while (!r->done && now_ns(t) < until);
        if (r->done && r->code == 0 && r->next >= end) {
            free(r);
            return;
        }
    }
    world_fail(t->world, LOST,
               "node %u read shard %u of the second stream to offset %" PRIu64 " of %" PRIu64
               ": %s",
               node->number, s->number, r->next, end, sluice_error_text(r->code));
}

/* T6: the objects below the present trim points are deleted in time. */
static void check_expired_objects_go(struct tiering *t, const uint8_t stream_id[16],
                                     uint32_t shards)
{
    uint64_t firsts[TIERING_SHARDS_MAX], until = now_ns(t) + SWEEP_MS * MS;
    for (uint32_t i = 0; i < shards; i++) {
        firsts[i] = t->shards[TIERING_BRIEF][i].first;
    }
    for (uint32_t i = 0; i < shards;) {
        size_t n, expired = 0;
        struct object_ref *refs = list_objects(t, stream_id, i, &n);
        while (n > 0) {
            expired += refs[--n].to <= firsts[i];
        }
        free(refs);
        if (expired == 0) {
            i++;
        } else if (now_ns(t) < until) {
            run_for(t, 1000);
        } else {
            world_fail(t->world, RETENTION, "T6: %zu expired objects of shard %u remain", expired,
                       i);
            return;
        }
    }
}

void tiering_check(struct world *w)
{
    struct tiering *t = w->tiering;
    const struct map_stream *stream = tiering_map_stream(t, TIERING_BRIEF);
    if (stream == NULL) {
        world_fail(w, LIVENESS, "no node has the second stream");
        return;
    }
    uint8_t stream_id[16];
    memcpy(stream_id, stream->id, sizeof stream_id);
    uint32_t shards = stream->next_shard;
    for (uint32_t i = 0; i < shards * w->n_nodes; i++) {
        stream = tiering_map_stream(t, TIERING_BRIEF);
        const struct map_shard *m =
            stream != NULL ? cluster_map_shard(stream, i / w->n_nodes) : NULL;
        if (m != NULL) {
            check_replica_readable(t, &t->shards[TIERING_BRIEF][m->shard],
                                   &w->nodes[i % w->n_nodes], m->group);
        }
    }
    check_expired_objects_go(t, stream_id, shards);
    check_shards(t, true);
    const struct object_sim_stats *stats = object_sim_stats(t->store);
    if (stats->overwrites > 0) {
        world_fail(w, LOST, "T2: %s was put twice, with different contents", stats->overwritten);
    }
}
