/* Simulated nodes with little memory make progress, and forget the replicas of deleted shards. */
#include "server_backup_fixture.h"

#include "raft/groups_removed.h"
#include "server/lane/node_memory.h"
#include "server/tiering/shard/tier_impl.h"
#include "storage/journal/journal_forget.h"

enum { LANES = 4, SHARDS = 8, EXTENT_BYTES = 2 << 20 };

static struct lane *lane_of(struct world *w, unsigned node, unsigned lane)
{
    return w->nodes[node].node->shared.lanes[lane];
}

/* Selects the shard for the fixture's functions, and puts one record of `bytes` bytes. */
static void put_to_shard(struct world *w, unsigned shard, uint32_t bytes)
{
    const struct map_stream *stream = cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id);
    struct batch_builder builder;
    batch_builder_init(&builder);
    void *data = xcalloc(1, bytes), *batch;
    size_t n;
    w->group = stream->shards[shard].group;
    CHECK(batch_builder_add(&builder, "k", 1, data, bytes, &stream->shards[shard].first, true) ==
          0);
    struct batch_identity id = {.stream_id = w->stream_id, .shard = shard};
    CHECK(batch_builder_finish(&builder, &id, false, &batch, &n) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.shard = shard;
    for (unsigned tries = 0;; tries++) {
        CHECK(tries < 10);
        struct client *c = dial(w, await_leader(w, NO_NODE));
        int code = decode(client_await(c, client_send(c, FRAME_PUT, &m, batch, n), 5000)).code;
        env_conn_close(&c->conn);
        if (code == 0) {
            break;
        }
        run_ms(w, 200);
    }
    free(batch);
    free(data);
    batch_builder_deinit(&builder);
}

/* Each lane has 512 KiB for its logs. */
static void tune_small_logs(struct settings *s, unsigned node)
{
    (void)node;
    s->lanes = 2;
    s->memory = 2 << 20;
    s->segment_max = 16 << 20;
    s->encryption = false;
}

STORY(batches_larger_than_the_log_memory_pass)
{
    w->tune = tune_small_logs;
    world_open(w, 3);
    create_shards(w, 0, "s", SHARDS, 3);
    run_ms(w, 1000);
    for (unsigned i = 0; i < 2 * SHARDS; i++) {
        put_to_shard(w, i % SHARDS, 900 << 10);
        CHECK(await_agreement(w, 5000));
    }
    run_ms(w, 1000);
    for (unsigned i = 0; i < 3 * 2; i++) {
        struct groups_stats stats;
        groups_stats(lane_of(w, i / 2, i % 2)->groups, &stats);
        CHECK(stats.log_bytes < 512 << 10);
    }
    /* A replica that lacks exactly the entry whose payload was freed still catches up. */
    unsigned follower = (await_leader(w, NO_NODE) + 1) % 3;
    cut_off(w, follower, true);
    put_to_shard(w, SHARDS - 1, 900 << 10);
    run_ms(w, 2000);
    cut_off(w, follower, false);
    CHECK(await_agreement(w, 20000));
}

/* The budget leaves memory for one extent. A tail of the backup, of three, is admitted alone. */
static void tune_small_transfers(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->lanes = LANES;
    s->memory_available = 96 << 20;
    s->store_extent = EXTENT_BYTES;
    s->segment_max = 16 << 20;
    s->replicas = 1;
}

static uint64_t transfer_peak;

static void measure_transfers(void *world, struct sim_host *host, bool begins)
{
    (void)host;
    (void)begins;
    const struct node *n = ((struct world *)world)->nodes[0].node;
    unsigned buffers = 0;
    for (unsigned i = 0; n != NULL && i < n->shared.n_lanes; i++) {
        const struct lane_tier *t = n->shared.lanes[i]->tier;
        buffers += t != NULL ? t->n_spares : 0;
    }
    if (n != NULL) {
        CHECK((uint64_t)buffers * EXTENT_BYTES <= n->shared.memory->transfer_bytes);
        transfer_peak = max_u64(transfer_peak, n->shared.memory->transfer_bytes);
    }
}

STORY(lanes_share_the_memory_for_uploads)
{
    tier.world = w;
    w->tune = tune_small_transfers;
    w->turn = measure_transfers;
    world_open(w, 1);
    create_shards(w, 0, "s", SHARDS, 1);
    run_ms(w, 1000);
    w->group = cluster_map_at(w->nodes[0].node->map, 0)->shards[0].group;
    set_retention(w, RETENTION_HOURS);
    for (unsigned i = 0; i < 3 * SHARDS; i++) {
        put_to_shard(w, i % SHARDS, 900 << 10);
    }
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    set_passphrase(w, passphrase_key);
    run_ms(w, 60000);
    uint64_t tail_bytes = 0;
    for (unsigned i = 0; i < LANES; i++) {
        const struct shard *s;
        LIST_FOREACH(s, &lane_of(w, 0, i)->shards, others)
        {
            CHECK(s->state.manifest.stored == s->state.next);
        }
        tail_bytes += lane_of(w, 0, i)->metrics.backup_tail_bytes_total;
    }
    const struct node_memory *m = w->nodes[0].node->shared.memory;
    CHECK(tail_bytes > 0 && m->transfer_bytes == 0);
    CHECK(transfer_peak == 3 * EXTENT_BYTES);
}

static void delete_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)name;
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &m)).code == 0);
}

static bool remembers(struct world *w, unsigned node, uint64_t group)
{
    const struct lane *l = lane_of(w, node, 0);
    for (const struct lane_past *p = l->past; p != NULL; p = p->next) {
        if (p->group == group) {
            return true;
        }
    }
    return groups_is_removed(l->groups, group) || journal_knows_group(l->journal, group);
}

/* Writes short-lived streams, so that the journals replace all their segments. */
static void churn(struct world *w)
{
    for (unsigned i = 0; i < 6; i++) {
        create_stream(w, 0, "c", 3);
        put_some(w, 30);
        delete_stream(w, "c");
        run_ms(w, 10000);
    }
}

/* Returns the group of a deleted stream that the controller's snapshot on node 2 still has. */
static uint64_t create_and_delete(struct world *w)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    uint64_t group = w->group;
    put_some(w, 3);
    group_want_snapshot(groups_find(lane_of(w, 2, 0)->groups, CONTROLLER_GROUP));
    create_stream(w, 0, "t", 3);
    run_ms(w, 1000);
    delete_stream(w, "s");
    delete_stream(w, "t");
    churn(w);
    return group;
}

STORY(deleted_replicas_are_forgotten_and_never_return)
{
    uint64_t group = create_and_delete(w);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(!remembers(w, i, group));
    }
    churn(w);
    node_down(w, 2, SIM_CRASH_POWER);
    cut_off(w, 2, true);
    node_up(w, 2);
    run_ms(w, 3000);
    struct lane *l = lane_of(w, 2, 0);
    CHECK(cluster_map_shard_by_group(l->map, group) != NULL && !remembers(w, 2, group));
    CHECK(shard_find(l, group) == NULL); /* F5 */
    cut_off(w, 2, false);
    create_stream(w, 0, "u", 3);
    put_some(w, 3);
    CHECK(await_agreement(w, 20000) && shard_on(w, 2) != NULL);
}

static void tune_level_14(struct settings *s, unsigned node)
{
    (void)node;
    s->test_features = 14;
}

STORY(journals_forget_nothing_while_a_downgrade_is_possible)
{
    w->tune = tune_level_14;
    uint64_t group = create_and_delete(w);
    CHECK(journal_knows_group(lane_of(w, 2, 0)->journal, group));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(batches_larger_than_the_log_memory_pass),
        cmocka_unit_test(lanes_share_the_memory_for_uploads),
        cmocka_unit_test(deleted_replicas_are_forgotten_and_never_return),
        cmocka_unit_test(journals_forget_nothing_while_a_downgrade_is_possible),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
