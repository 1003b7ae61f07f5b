/* Each partition has one compactor, and its shard of the copy stays on its nodes. */
#include "tests/unit/server/cluster/server_restore_at_fixture.h"
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

enum { LIVE = 20 }; /* keys of each partition */

#define AWAIT(w, seconds, condition) \
    for (uint64_t until_ms = now_ms(w) + (seconds)*1000ull; !(condition); run_ms(w, 100)) { \
        CHECK(now_ms(w) < until_ms); \
    }

static void add_partitions(struct world *w, unsigned node, uint32_t count)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = TEXT("s");
    m.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    m.target = count;
    client_send(dial(w, node), FRAME_STREAM_RESHARD, &m, NULL, 0);
}

static void await_partitions(struct world *w, uint32_t count)
{
    AWAIT(w, 60, current_stream(w)->n_open == count && current_stream(w)->n_reshards == 0);
    run_ms(w, 1000);
}

static void grow_to(struct world *w, uint32_t count)
{
    add_partitions(w, any_node(w), count);
    await_partitions(w, count);
}

/* Writes all keys of new partitions, and then some again, and waits for compaction. */
static void update_table(struct world *w)
{
    struct kafka_client *c = kafka_dial(w, any_node(w));
    int n = (int)current_stream(w)->n_partitions;
    for (int p = 0; p < n; p++) {
        write_keys(c, p, 0, model[p].table[LIVE - 1] == 0 ? LIVE : 3, 10);
        write_keys(c, p, 2 + p, 2, TOMBSTONE);
    }
    for (int p = 0; p < n; p++) {
        await_records(c, p, LIVE);
    }
}

static Sluice__CompactionReply *query_copy(struct world *w, uint32_t shard, uint32_t partition)
{
    w->group = copy_stream(w)->shards[shard].group;
    unsigned node = await_leader(w, NO_NODE);
    uint8_t id[16];
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof id, memcpy(id, copy_stream(w)->id, sizeof id)};
    m.shard = shard;
    m.partition = partition;
    const struct got *g = ask(w, node, FRAME_COMPACTION, &m);
    return g->kind != FRAME_ERROR ? sluice__compaction_reply__unpack(NULL, g->len, g->message)
                                  : NULL;
}

static void check_own_shards(struct world *w)
{
    run_ms(w, 6000); /* every compactor reviews once more */
    CHECK(copy_stream(w)->n_shards == current_stream(w)->n_partitions);
    for (uint32_t p = 0; p < copy_stream(w)->n_shards; p++) {
        const Sluice__CompactionReply *r;
        AWAIT(w, 10, (r = query_copy(w, p, p)) != NULL);
        CHECK(r->records == LIVE && r->end == (uint64_t)model[p].n);
    }
}

/* Returns the nodes as a bit mask, or 0 unless the shard has that many replicas at rest. */
static unsigned nodes_of(const struct map_shard *s, unsigned replicas)
{
    unsigned nodes = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        nodes |= 1u << (s->replicas[i].node - 1);
    }
    return s->n_replicas == replicas && replica_count_settled(s) == replicas ? nodes : 0;
}

/* Returns the table's nodes, or 0 unless each partition's shards share theirs with its copy. */
static unsigned table_nodes(struct world *w, unsigned replicas)
{
    const struct map_stream *s = current_stream(w);
    unsigned all = 0;
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        unsigned nodes = nodes_of(&copy_stream(w)->shards[m->partition], replicas);
        if (nodes == 0 || nodes != nodes_of(m, replicas)) {
            return 0;
        }
        all |= nodes;
    }
    return all;
}

/* Stops the next pass between two steps, until its timer is started again. */
static struct compactor *hold_pass(struct world *w)
{
    struct compactor *c = await_pass(w);
    while (c->link.call != NULL) {
        run_ms(w, 1);
    }
    CHECK(c->pass != NULL);
    env_timer_stop(&c->timer);
    return c;
}

/* ---- one compactor ---- */

STORY(partitions_are_added_during_passes_and_with_outdated_maps)
{
    w->without_relays = true;
    struct kafka_client *c = open_compacted(w, EAGER);
    update_table(w);
    for (uint32_t n = 1; n < 7; n += 2) {
        struct table_reader early = {0};
        read_once(c, &early);
        for (int p = 0; p < (int)n; p++) {
            write_keys(c, p, 5, 5, 10);
        }
        struct compactor *held = hold_pass(w);
        const uint64_t group = held->group;
        const struct lane *lane = held->lane;
        unsigned controller = controller_leader(w);
        unsigned outdated = node_of(held) != controller ? node_of(held) : (controller + 1) % 3;
        cut(w, controller, outdated, true);
        add_partitions(w, controller, n + 2);
        run_ms(w, 20000);
        const struct cluster_map *old = w->nodes[outdated].node->map;
        const struct cluster_map *map = w->nodes[controller].node->map;
        CHECK(cluster_map_stream_by_id(old, w->stream_id)->n_partitions == n);
        CHECK(map_stream_copy(map, cluster_map_stream_by_id(map, w->stream_id))->n_shards > n);
        held = id_table_get(&lane->compaction->by_group, group);
        CHECK(held != NULL && held->pass != NULL);
        env_timer_start_ms(&held->timer, 0);
        read_once(kafka_dial(w, outdated), &early);
        run_ms(w, 1000);
        cut(w, controller, outdated, false);
        await_partitions(w, n + 2);
        run_ms(w, 15000);
        update_table(w);
        finish_table(c, &early);
        check_own_shards(w);
    }
    /* These are the shards that a modulo selects, with the current count and an earlier one. */
    const Sluice__CompactionReply *unused = query_copy(w, 0, 7);
    CHECK(unused != NULL && unused->end == 0 && query_copy(w, 0, 5) == NULL);
}

static void open_at_level_15(struct world *w, uint32_t partitions, uint32_t replicas)
{
    highest_level = FEATURE_LEVEL_PARTITIONED_COPIES - 1;
    w->tune = kafka_at_level;
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", partitions, replicas);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    update_table(w);
}

static void upgrade_and_grow(struct world *w, uint32_t partitions)
{
    upgrade_nodes(w);
    AWAIT(w, 200, w->nodes[0].node->map->level >= FEATURE_LEVEL_PARTITIONED_COPIES);
    grow_to(w, partitions);
    update_table(w);
}

/* Two of the nodes keep their compactors while the level rises. */
STORY(an_earlier_copy_with_enough_shards_becomes_partitioned)
{
    open_at_level_15(w, 4, 1);
    CHECK(table_nodes(w, 1) == 0);
    upgrade_and_grow(w, 8);
    check_own_shards(w);
    AWAIT(w, 120, table_nodes(w, 1) == 7);
    update_table(w);
}

/* Only a new shard may be assigned to its partition's nodes. Any other has records to move. */
STORY(a_closed_shard_keeps_its_records_when_the_copy_becomes_partitioned)
{
    highest_level = FEATURE_LEVEL_PARTITIONED_COPIES - 1;
    w->tune = kafka_at_level;
    kafka_world_open(w, 3);
    create_stream(w, 0, "s", 1);
    write_keys(kafka_dial(w, 0), 0, 0, LIVE, 10);
    reshard(w, 0, NO_SHARD);
    configure(dial(w, 0), CLEANUP(COMPACT), "min.compaction.lag.ms=3600000");
    CHECK(nodes_of(&current_stream(w)->shards[0], 1) != nodes_of(current_stream(w)->open[0], 1));
    struct kafka_client *c = upgrade_nodes(w);
    AWAIT(w, 200, map_is_partitioned_copy(copy_stream(w)) && table_nodes(w, 1) != 0);
    CHECK(check_table(c, 0) == LIVE);
}

STORY(the_minimum_lag_also_applies_to_a_closed_shard)
{
    struct kafka_client *c =
        open_compacted(w, "min.compaction.lag.ms=120000 min.cleanable.dirty.ratio=0");
    uint64_t written_ms = now_ms(w);
    write_keys(c, 0, 0, LIVE, 10);
    write_keys(c, 0, 0, LIVE, 10);
    grow_to(w, 2);
    CHECK(current_stream(w)->shards[0].ended && now_ms(w) < written_ms + 30000);
    for (; now_ms(w) < written_ms + 115000; run_ms(w, 4000)) {
        CHECK(check_table(c, 0) == 2 * LIVE);
    }
    await_records(c, 0, LIVE);
}

STORY(an_earlier_copy_with_shared_shards_keeps_them)
{
    open_at_level_15(w, 2, 3);
    grow_to(w, 3);
    update_table(w);
    upgrade_and_grow(w, 5);
    CHECK(copy_stream(w)->n_shards == 2 && !map_is_partitioned_copy(copy_stream(w)));
}

/* ---- placement ---- */

static void repair_soon(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->replace_after_s = 20;
    s->test_balance_ms = 1000;
}

static void change_node(struct world *w, Sluice__NodeChange__Kind kind, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = node + 1;
    CHECK(decode(ask_leader(w, FRAME_NODE_CHANGE, &m)).code == 0);
}

static void read_without_each_node(struct world *w)
{
    for (unsigned node = 0; node < w->first; node++) {
        node_down(w, node, SIM_CRASH_KILL);
        struct kafka_client *c = kafka_dial(w, any_node(w));
        for (int p = 0; p < (int)current_stream(w)->n_partitions; p++) {
            const struct map_shard *last = map_partition_last(&current_stream(w)->partitions[p]);
            CHECK(cluster_map_replica(last, node + 1) != NULL || check_table(c, p) == LIVE);
        }
        node_up(w, node);
        run_ms(w, 5000);
    }
}

STORY(a_partition_stays_together_through_every_kind_of_move)
{
    w->tune = repair_soon;
    kafka_world_open(w, 4);
    create_stream(w, 0, "s", 1);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    update_table(w);
    grow_to(w, 6);
    CHECK(table_nodes(w, 1) == 15);
    update_table(w);
    unsigned first = current_stream(w)->shards->replicas->node - 1;
    change_node(w, SLUICE__NODE_CHANGE__KIND__DRAIN, first);
    AWAIT(w, 60, table_nodes(w, 1) == 15 - (1u << first));
    change_node(w, SLUICE__NODE_CHANGE__KIND__UNDRAIN, first);
    AWAIT(w, 60, table_nodes(w, 1) == 15);
    set_replicas(w, 3);
    AWAIT(w, 60, table_nodes(w, 3) == 15);
    node_down(w, 3, SIM_CRASH_KILL);
    AWAIT(w, 120, table_nodes(w, 3) == 7);
    update_table(w);
    node_up(w, 3);
    AWAIT(w, 60, table_nodes(w, 3) == 15);
    set_replicas(w, 1);
    run_ms(w, 40000);
    CHECK(table_nodes(w, 1) == 15);
    read_without_each_node(w);
}

static uint32_t count_pending_shards(struct world *w)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = TEXT("s");
    const struct got *g = ask_leader(w, FRAME_STREAM_DESCRIBE, &m);
    CHECK(g->kind != FRAME_ERROR);
    return sluice__stream_reply__unpack(NULL, g->len, g->message)->stream->shards_pending;
}

static void open_with_one_replica(struct world *w, uint32_t partitions)
{
    w->tune = kafka_on;
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", partitions, 1);
    w->group = current_stream(w)->shards->group;
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    update_table(w);
}

STORY(a_change_of_replicas_is_pending_until_the_copy_has_them)
{
    open_with_one_replica(w, 8);
    set_replicas(w, 2);
    CHECK(count_pending_shards(w) == 16);
    AWAIT(w, 60, count_pending_shards(w) == 0);
    const struct cluster_map *map = w->nodes[controller_leader(w)].node->map;
    const struct map_stream *copy = cluster_map_stream_by_id(map, copy_stream(w)->id);
    CHECK(copy->replicas == 2 && replica_count_pending_shards(copy) == 0);
}

STORY(the_status_names_the_stream_of_a_copy)
{
    open_with_one_replica(w, 1);
    node_down(w, copy_stream(w)->shards->replicas->node - 1, SIM_CRASH_KILL);
    run_ms(w, 20000);
    const Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = ask_leader(w, FRAME_CLUSTER_STATUS, &m);
    static const char note[] = "(compacted copy of s shard 0) has no leader";
    CHECK(memmem(g->message, g->len, note, strlen(note)) != NULL);
}

STORY(the_leader_of_the_copy_follows_after_a_long_pass)
{
    write_keys(open_compacted(w, EAGER), 0, 0, LIVE, 10);
    struct compactor *held = hold_pass(w);
    unsigned from = node_of(held), to = (from + 1) % 3;
    run_ms(w, 13000);
    Sluice__Transfer m = SLUICE__TRANSFER__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.to_node = to + 1;
    CHECK(request_code(dial(w, 0), FRAME_TRANSFER, &m) == 0);
    run_ms(w, 20000);
    w->group = copy_stream(w)->shards->group;
    CHECK(leader(w) == from);
    env_timer_start_ms(&held->timer, 0);
    AWAIT(w, 10, leader(w) == to);
    CHECK(metrics_of(w, from)->compactions_total == 1);
}

/* ---- restores ---- */

STORY(a_table_returns_to_a_point_with_fewer_partitions)
{
    open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    set_replicas(w, 1);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    update_table(w);
    uint64_t point_ms = await_point(w);
    int64_t early[3][KEYS] = {0};
    memcpy(early[0], model->table, sizeof early[0]);
    grow_to(w, 3);
    update_table(w);
    uint64_t undo_ms = replace_stream_at(w, point_ms)->undo_ms;
    CHECK(copy_stream(w)->n_shards == 3 && table_nodes(w, 1) != 0);
    CHECK(fetch_at(kafka_dial(w, 0), 1, 0).n == 0);
    replace_stream_at(w, undo_ms);
    check_own_shards(w);
    replace_stream_at(w, point_ms);
    for (int p = 0; p < 3; p++) {
        memcpy(model[p].table, early[p], sizeof early[p]);
    }
    update_table(w);
    check_own_shards(w);
    restore_cluster_at(w, await_point(w));
    CHECK(table_nodes(w, 1) == 7);
    read_without_each_node(w);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(partitions_are_added_during_passes_and_with_outdated_maps),
        cmocka_unit_test(an_earlier_copy_with_enough_shards_becomes_partitioned),
        cmocka_unit_test(a_closed_shard_keeps_its_records_when_the_copy_becomes_partitioned),
        cmocka_unit_test(the_minimum_lag_also_applies_to_a_closed_shard),
        cmocka_unit_test(an_earlier_copy_with_shared_shards_keeps_them),
        cmocka_unit_test(a_partition_stays_together_through_every_kind_of_move),
        cmocka_unit_test(a_change_of_replicas_is_pending_until_the_copy_has_them),
        cmocka_unit_test(the_status_names_the_stream_of_a_copy),
        cmocka_unit_test(the_leader_of_the_copy_follows_after_a_long_pass),
        cmocka_unit_test(a_table_returns_to_a_point_with_fewer_partitions),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
