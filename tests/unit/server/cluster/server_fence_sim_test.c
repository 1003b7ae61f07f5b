/* Tests the cluster's side of exactly-once processing between streams: fenced producers while
 * leaders die, epochs race and the target splits. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/state/controller_entry.h"

/* A worker's lease on a source shard, with its producer id in the target shard. */
struct fenced_source {
    uint8_t application[16], stream[16];
    uint32_t shard, epoch, to; /* source shard, lease epoch and target shard */
    uint64_t run;
    uint8_t id[16];
};
struct fence_result {
    int code;
    uint64_t sequence;
    bool closed;
};

/* Starts three nodes with an application and the streams "in" and "out". The fixture's requests go
 * to "out". */
static struct fenced_source open_all(struct world *w)
{
    struct fenced_source s = {.epoch = 1, .run = 1};
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    memcpy(s.application, w->stream_id, 16);
    create_stream(w, 0, "in", 3);
    memcpy(s.stream, w->stream_id, 16);
    create_stream(w, 0, "out", 3);
    return s;
}

static uint64_t fence_send(struct client *c, const struct fenced_source *s)
{
    Sluice__Fence m = SLUICE__FENCE__INIT;
    m.stream_id = (ProtobufCBinaryData){16, c->w->stream_id};
    m.shard = s->to;
    m.application_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)s->application};
    m.source_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)s->stream};
    m.source_shard = s->shard;
    m.run = s->run;
    m.epoch = s->epoch;
    return client_send(c, FRAME_FENCE, &m, NULL, 0);
}

static struct fence_result decode_fence_reply(struct fenced_source *s, const struct got *g)
{
    struct fence_result a = {.code = decode(g).code};
    if (a.code == 0) {
        Sluice__FenceReply *r = sluice__fence_reply__unpack(NULL, g->len, g->message);
        CHECK(r != NULL && r->producer_id.len == 16);
        memcpy(s->id, r->producer_id.data, 16);
        a.sequence = r->sequence;
        a.closed = r->closed;
        sluice__fence_reply__free_unpacked(r, NULL);
    }
    return a;
}

static struct fence_result fence(struct client *c, struct fenced_source *s)
{
    return decode_fence_reply(s, client_await(c, fence_send(c, s), 5000));
}

/* Sends a batch of one record whose hash key bytes are all `fill`. Returns the correlation id. */
static uint64_t write_send(struct client *c, const struct fenced_source *s, uint64_t sequence,
                           uint64_t from, uint8_t fill)
{
    struct batch_builder b;
    struct hash128 hash;
    memset(&hash, fill, sizeof hash);
    batch_builder_init(&b);
    CHECK(batch_builder_add(&b, "key", 3, "data", 4, &hash, true) == 0);
    struct batch_identity id = {.stream_id = c->w->stream_id,
                                .shard = s->to,
                                .producer_id = s->id,
                                .producer_epoch = s->epoch,
                                .producer_sequence = sequence};
    void *batch;
    size_t n;
    CHECK(batch_builder_finish(&b, &id, false, &batch, &n) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){16, c->w->stream_id};
    m.shard = s->to;
    m.from = from;
    uint64_t sent = client_send(c, FRAME_PUT, &m, batch, (uint32_t)n);
    free(batch);
    batch_builder_deinit(&b);
    return sent;
}

static struct answer write_one(struct client *c, const struct fenced_source *s, uint64_t sequence,
                               uint64_t from)
{
    return decode(client_await(c, write_send(c, s, sequence, from, 0), 5000));
}

static void slow_disks(struct world *w, uint64_t sync_ms)
{
    for (unsigned i = 0; i < w->first; i++) {
        sim_host_set_disk(w->nodes[i].host,
                          &(struct sim_disk){.sync_ns = {sync_ms * MS, sync_ms * MS},
                                             .write_ns = {10000, 50000},
                                             .read_ns = {10000, 50000}});
    }
}

STORY(a_batch_goes_on_where_the_last_one_ended)
{
    struct fenced_source s = open_all(w);
    struct client *c = dial(w, leader(w));
    struct fence_result f = fence(c, &s);
    CHECK(f.code == 0 && f.sequence == 0 && !f.closed);
    CHECK(write_one(c, &s, 100, 7).code == SLUICE_E_SEQUENCE_GAP);
    CHECK(write_one(c, &s, 100, 0).code == 0);
    struct answer again = write_one(c, &s, 100, 0);
    CHECK(again.code == 0 && again.duplicate && again.offset == 0);
    CHECK(write_one(c, &s, 200, 0).code == SLUICE_E_SEQUENCE_GAP);
    CHECK(write_one(c, &s, 50, 100).code == SLUICE_E_SEQUENCE_OLD);
    CHECK(write_one(c, &s, 200, 100).offset == 1);
    CHECK(fence(c, &s).sequence == 200); /* repeating an epoch changes nothing */
    again = write_one(c, &s, 200, 100);
    CHECK(again.duplicate && again.offset == 1);

    /* Another worker takes over. */
    struct fenced_source next = s;
    next.epoch = 5;
    CHECK(write_one(c, &next, 300, 200).code == SLUICE_E_PRODUCER_UNKNOWN);
    f = fence(c, &next);
    CHECK(f.code == 0 && f.sequence == 200 && memcmp(next.id, s.id, 16) == 0);
    CHECK(write_one(c, &s, 300, 200).code == SLUICE_E_PRODUCER_FENCED);
    CHECK(write_one(c, &s, 200, 100).code == SLUICE_E_PRODUCER_FENCED);
    CHECK(fence(c, &s).code == SLUICE_E_PRODUCER_FENCED);
    CHECK(write_one(c, &next, 300, 200).offset == 2);

    /* After a reset of the application, the new run starts at sequence 0 and the old run is
     * fenced. */
    struct fenced_source run = next;
    run.run = 2;
    CHECK(fence(c, &run).code == SLUICE_E_PRODUCER_FENCED); /* epochs must increase across runs */
    run.epoch = 6;
    f = fence(c, &run);
    CHECK(f.code == 0 && f.sequence == 0);
    CHECK(write_one(c, &run, 10, 0).offset == 3);
    next.epoch = 7;
    CHECK(fence(c, &next).code == SLUICE_E_PRODUCER_FENCED);

    /* Each source shard has its own producer. */
    struct fenced_source other = s;
    memcpy(other.stream, w->stream_id, 16);
    CHECK(fence(c, &other).sequence == 0 && memcmp(other.id, s.id, 16) != 0);
    CHECK(await_agreement(w, 5000));
}

/* A new epoch's reply includes old-epoch batches that are still in flight. Later old-epoch batches
 * are refused even before the fence commits. */
STORY(a_new_epoch_counts_what_is_in_flight)
{
    struct fenced_source old = open_all(w), next = old;
    struct client *c = dial(w, leader(w)), *c2 = dial(w, leader(w));
    next.epoch = 2;
    CHECK(fence(c, &old).code == 0 && write_one(c, &old, 100, 0).code == 0);
    memcpy(next.id, old.id, 16);
    slow_disks(w, 300);
    uint64_t before = write_send(c, &old, 200, 100, 0);
    run_ms(w, 20);
    uint64_t begins = fence_send(c2, &next);
    uint64_t early = write_send(c2, &next, 300, 200, 0); /* sent before the fence reply arrives */
    run_ms(w, 20);
    uint64_t late = write_send(c, &old, 250, 200, 0), repeated = write_send(c, &old, 200, 100, 0);
    run_ms(w, 20);
    CHECK(client_got(c2, begins) == NULL && client_got(c, before) == NULL);
    CHECK(decode(client_got(c, late)).code == SLUICE_E_PRODUCER_FENCED);
    CHECK(decode(client_got(c, repeated)).code == SLUICE_E_PRODUCER_FENCED);
    struct fence_result f = decode_fence_reply(&next, client_await(c2, begins, 5000));
    CHECK(f.code == 0 && f.sequence >= 200);
    CHECK(decode(client_await(c, before, 5000)).offset == 1);
    CHECK(decode(client_await(c2, early, 5000)).offset == 2);
    CHECK(fence(c2, &next).sequence == 300);
    CHECK(await_agreement(w, 5000));
}

/* The leader is lost between a batch and its reply. A retry at the next leader stores the batch
 * exactly once, whether or not the first attempt committed. */
static void leader_is_lost(struct world *w)
{
    struct fenced_source s = open_all(w);
    unsigned old = leader(w);
    struct client *c = dial(w, old);
    CHECK(fence(c, &s).code == 0 && write_one(c, &s, 100, 0).code == 0);
    uint64_t sent = write_send(c, &s, 200, 100, 0);
    for (unsigned i = 0; i < w->seed; i++) {
        run_ms(w, 1);
    }
    cut_off(w, old, true);
    bool replied = client_got(c, sent) != NULL;
    struct client *f = dial(w, await_leader(w, old));
    struct answer a = write_one(f, &s, 200, 100);
    CHECK(a.code == 0 && a.offset == 1 && (a.duplicate || !replied));
    struct fenced_source next = s;
    next.epoch = 2;
    CHECK(fence(f, &next).sequence == 200);
    CHECK(write_one(f, &next, 300, 200).offset == 2);
    /* The old leader is unaware of the change but cannot commit anything. */
    CHECK(decode(client_await(c, write_send(c, &s, 300, 200, 0), 10000)).code != 0);
    cut_off(w, old, false);
    CHECK(await_agreement(w, 10000));
    CHECK(fetch(dial(w, leader(w)), 0, 0).end == 3);
}

static void a_lost_leader_loses_and_doubles_nothing(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        assert_true(story_holds(leader_is_lost, seed));
    }
}

static const struct map_stream *stream_now(struct world *w, const uint8_t id[16])
{
    const struct cluster_map *m = w->nodes[leader(w)].node->map;
    return cluster_map_stream_by_id(m, id);
}

/* After a split the closed parent still reports the last sequence. The children start without
 * producers, so a worker that lost its lease cannot continue there. */
STORY(a_split_target_reports_its_last_sequence)
{
    struct fenced_source old = open_all(w), next = old;
    struct client *c = dial(w, leader(w));
    next.epoch = 2;
    CHECK(fence(c, &old).code == 0 && write_one(c, &old, 100, 0).code == 0);
    CHECK(fence(c, &next).code == 0 && write_one(c, &next, 200, 100).code == 0);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)(uintptr_t) "out";
    m.kind = SLUICE__STREAM_RESHARD__KIND__SPLIT;
    client_send(c, FRAME_STREAM_RESHARD, &m, NULL, 0);
    for (unsigned i = 0; i < 1000 && stream_now(w, w->stream_id)->n_open != 2; i++) {
        run_ms(w, 10);
    }
    run_ms(w, 1000);
    CHECK(write_one(c, &next, 300, 200).code == SLUICE_E_CLOSED);
    CHECK(write_one(c, &next, 200, 100).duplicate);
    CHECK(write_one(c, &old, 300, 200).code == SLUICE_E_PRODUCER_FENCED);
    CHECK(fence(c, &old).code == SLUICE_E_PRODUCER_FENCED);
    struct fenced_source later = next;
    later.epoch = 9;
    for (unsigned i = 0; i < 3; i++) { /* any replica of a closed shard can reply */
        struct fence_result f = fence(dial(w, i), &later);
        CHECK(f.code == 0 && f.closed && f.sequence == 200);
    }
    CHECK(fence(c, &next).sequence == 200); /* the later epoch changed nothing */
    later.run = 2;
    CHECK(fence(c, &later).sequence == 0);

    const struct map_stream *s = stream_now(w, w->stream_id);
    next.to = s->open[0]->shard;
    w->group = s->open[0]->group;
    c = dial(w, await_leader(w, NO_NODE));
    CHECK(write_one(c, &next, 300, 200).code == SLUICE_E_PRODUCER_UNKNOWN);
    CHECK(write_one(c, &next, 300, 0).code == SLUICE_E_PRODUCER_UNKNOWN);
    struct fence_result f = fence(c, &next);
    CHECK(f.code == 0 && !f.closed && f.sequence == 0);
    CHECK(write_one(c, &next, 300, 0).code == 0);
}

static uint32_t count_fences(struct world *w)
{
    uint32_t n = 0;
    for (unsigned i = 0; i < w->first; i++) {
        const struct shard *s = shard_on(w, i);
        CHECK(s != NULL);
        n += dedupe_fences(s->state.dedupe)->n;
    }
    return n;
}

static void drop_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)name;
    struct client *c = dial(w, 0);
    CHECK(decode(client_await(c, client_send(c, FRAME_STREAM_DELETE, &m, NULL, 0), 10000)).code ==
          0);
}

/* Fenced producers survive restarts and are removed only with their application or source
 * stream. */
STORY(producers_go_with_their_source)
{
    struct fenced_source s = open_all(w), other = s;
    memcpy(other.stream, w->stream_id, 16);
    struct client *c = dial(w, leader(w));
    CHECK(fence(c, &s).code == 0 && write_one(c, &s, 100, 0).code == 0);
    CHECK(fence(c, &other).code == 0 && write_one(c, &other, 70, 0).code == 0);
    struct fenced_source unknown = s;
    unknown.application[3]++;
    /* retryable: the node's map may be stale */
    CHECK(fence(c, &unknown).code == SLUICE_E_NOT_READY);
    unknown = s;
    unknown.shard = 7;
    CHECK(fence(c, &unknown).code == SLUICE_E_NOT_READY);
    unknown = s;
    memcpy(unknown.application, s.stream, 16);
    CHECK(fence(c, &unknown).code == SLUICE_E_INVALID);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_KILL);
    }
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    run_ms(w, 3000);
    c = dial(w, await_leader(w, NO_NODE));
    CHECK(fence(c, &s).sequence == 100);
    run_ms(w, 20000);
    CHECK(count_fences(w) == 6);
    drop_stream(w, "in");
    run_ms(w, 20000);
    CHECK(count_fences(w) == 3);
    CHECK(fence(c, &other).sequence == 70);
    CHECK(write_one(c, &s, 200, 100).code == SLUICE_E_PRODUCER_UNKNOWN);
    drop_stream(w, "@app");
    run_ms(w, 20000);
    CHECK(count_fences(w) == 0);
    CHECK(write_one(c, &other, 80, 70).code == SLUICE_E_PRODUCER_UNKNOWN);
    CHECK(put(c, &(struct producer){.id = {7}}, 0, 1).code == 0);
    CHECK(await_agreement(w, 5000));
}

/* The number of fenced producers per shard is limited. The test fills all but one slot directly. */
STORY(their_number_is_bounded)
{
    struct fenced_source s = open_all(w), other = s;
    memcpy(other.stream, w->stream_id, 16);
    for (unsigned i = 0; i < 3; i++) {
        for (uint32_t k = 1; k < FENCES_MAX; k++) {
            struct fence_epoch e = {
                .source = {.shard = k}, .epoch = 1, .run = 1, .map_version = UINT64_MAX};
            fences_begin(dedupe_fences(shard_on(w, i)->state.dedupe), &e);
        }
    }
    struct client *c = dial(w, leader(w));
    CHECK(fence(c, &s).code == 0);
    CHECK(fence(c, &other).code == SLUICE_E_LIMIT);
    s.epoch = 2;
    CHECK(fence(c, &s).code == 0 && write_one(c, &s, 100, 0).code == 0);
    run_ms(w, 10000);
    /* kept, as their map version is newer than the leader's */
    CHECK(count_fences(w) == 3 * FENCES_MAX);
    CHECK(await_agreement(w, 5000));
}

static void old_nodes(struct settings *s, unsigned node)
{
    (void)node;
    s->test_features = SHARD_FENCE_LEVEL - 1;
}

/* F37: FENCE is refused until all nodes support it, so that no node meets an unknown entry. */
STORY(every_node_must_know_it)
{
    w->tune = old_nodes;
    struct fenced_source s = open_all(w);
    w->tune = NULL;
    for (unsigned i = 0; i < 3; i++) {
        CHECK(fence(dial(w, leader(w)), &s).code == SLUICE_E_NOT_SUPPORTED);
        node_down(w, i, SIM_CRASH_KILL);
        node_up(w, i);
        run_ms(w, 5000);
    }
    CHECK(fence(dial(w, leader(w)), &s).code == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_batch_goes_on_where_the_last_one_ended),
        cmocka_unit_test(a_new_epoch_counts_what_is_in_flight),
        cmocka_unit_test(a_lost_leader_loses_and_doubles_nothing),
        cmocka_unit_test(a_split_target_reports_its_last_sequence),
        cmocka_unit_test(producers_go_with_their_source),
        cmocka_unit_test(their_number_is_bounded),
        cmocka_unit_test(every_node_must_know_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
