/* K5: Kafka's producers pass from shard to shard along their partition. */
#include "kafka_shard_fixture.h"

/* Directs the world's requests to the partition's open shard, and returns a copy of it. */
static struct map_shard select_partition(struct world *w, uint32_t partition)
{
    const struct map_shard *m =
        map_partition_open_shard(map_partition(current_stream(w), partition));
    CHECK(m != NULL);
    w->group = m->group;
    return *m;
}

/* Returns Kafka's offset of the batch, or a negative error code. */
static int64_t produce(struct world *w, uint32_t partition, uint32_t producer, uint32_t sequence)
{
    struct map_shard m = select_partition(w, partition);
    struct answer a = put_extended(
        w, &(struct extended_put){
               .shard = m.shard, .producer = producer, .sequence = sequence, .hash = m.first});
    CHECK(a.code >= 0);
    return a.code != 0 ? -a.code : (int64_t)(m.base + a.offset);
}

static void split_partition(struct world *w, uint32_t partition)
{
    reshard(w, select_partition(w, partition).shard, NO_SHARD);
}

static void merge_two_partitions(struct world *w)
{
    uint32_t lower = select_partition(w, 0).shard;
    reshard(w, lower, select_partition(w, 1).shard);
}

static void tune_lanes(struct settings *s, unsigned node)
{
    s->lanes = 1 + node;
}

STORY(a_retry_after_two_splits_gets_its_first_offset)
{
    w->tune = tune_lanes;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    CHECK(produce(w, 0, 1, 0) == 0 && produce(w, 0, 2, 0) == 3);
    split_partition(w, 0);
    CHECK(produce(w, 0, 1, 3) == 6);
    split_partition(w, 0);
    for (unsigned i = 0; i < w->first; i++) {
        restart(w, i, SIM_CRASH_KILL);
    }
    CHECK(produce(w, 0, 2, 0) == 3 && produce(w, 0, 1, 0) == 0 && produce(w, 0, 1, 3) == 6);
    CHECK(produce(w, 0, 1, 9) == -SLUICE_E_SEQUENCE_GAP);
    CHECK(produce(w, 0, 3, 3) == -SLUICE_E_SEQUENCE_GAP);
    CHECK(produce(w, 0, 1, 6) == 9 && await_agreement(w, 5000));
    /* A retry is recognized even if its hash key now belongs to another shard. */
    struct extended_put outside = {
        .shard = select_partition(w, 0).shard, .producer = 2, .hash = {{0xff}}};
    CHECK(put_extended(w, &outside).duplicate);
    outside.sequence = 3;
    CHECK(put_extended(w, &outside).code == SLUICE_E_WRONG_SHARD);
    CHECK(produce(w, 1, 1, 0) == 0 && leading_shard(w)->state.next == RECORDS);
}

STORY(splits_without_kafka_producers_copy_nothing)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_batches(w, 2, 0);
    split_partition(w, 0);
    select_partition(w, 0);
    CHECK(dedupe_kafka(leading_shard(w)->state.dedupe) == NULL);
}

/* With one replica per shard, a page has to come from another node. */
STORY(an_idle_partition_waits_for_its_predecessor)
{
    world_open(w, 3);
    create_shards(w, 0, "s", 2, 1);
    await_active_stream(w);
    CHECK(produce(w, 1, 1, 0) == 0 && produce(w, 1, 1, 3) == 3);
    unsigned holder = leader(w);
    merge_two_partitions(w);
    struct map_shard merged = select_partition(w, 0);
    CHECK(await_leader(w, NO_NODE) != holder);
    node_down(w, holder, SIM_CRASH_KILL);
    run_ms(w, 20000);
    begin_reshard(w, merged.shard, NO_SHARD);
    run_ms(w, 15000);
    CHECK(select_partition(w, 1).replicas[0].node != holder + 1 && leader(w) == NO_NODE);
    CHECK(produce(w, 0, 1, 0) == 0);
    node_up(w, holder);
    run_ms(w, 5000);
    CHECK(produce(w, 1, 1, 3) == 3 && produce(w, 1, 1, 6) == 6);
}

static void tune_fast_hours(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 3600;
}

STORY(producers_of_an_expired_predecessor_count_as_forgotten)
{
    w->tune = tune_fast_hours;
    world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    await_active_stream(w);
    CHECK(produce(w, 1, 1, 0) == 0);
    merge_two_partitions(w);
    for (unsigned i = 0; cluster_map_shard(current_stream(w), 1) != NULL; i++) {
        CHECK(i < 120);
        run_ms(w, 1000);
    }
    split_partition(w, 0);
    split_partition(w, 1);
    CHECK(produce(w, 1, 1, 3) == 3);
    CHECK(produce(w, 1, 1, 3) == 3);
}

/* Returns the leader of shard 1 as soon as its log has a page, before it opens. */
static unsigned await_first_page(struct world *w)
{
    for (unsigned round = 0; round < 100000; round++) {
        sim_run_until(w->sim, sim_now_ns(w->sim) + MS / 10);
        const struct map_shard *child = cluster_map_shard(current_stream(w), 1);
        for (unsigned i = 0; child != NULL && i < w->first; i++) {
            w->group = child->group;
            const struct shard *s = shard_on(w, i);
            if (s != NULL && s->ready && dedupe_kafka(s->state.dedupe) != NULL) {
                CHECK(dedupe_count(dedupe_kafka(s->state.dedupe)) == DEDUPE_PAGE_PRODUCERS);
                return i;
            }
        }
    }
    CHECK(!"the child copies a page");
    return NO_NODE;
}

STORY(a_new_leader_completes_the_copy)
{
    enum { PRODUCERS = 2400, PER_CONNECTION = 200 };
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    for (uint32_t done = 0; done < PRODUCERS;) {
        struct client *c = dial(w, leader(w));
        for (unsigned i = 0; i < PER_CONNECTION; i++) {
            send_extended(c, &(struct extended_put){.producer = ++done});
        }
        CHECK(decode(client_await(c, c->correlation, 5000)).code == 0);
    }
    begin_reshard(w, 0, NO_SHARD);
    node_down(w, await_first_page(w), SIM_CRASH_KILL);
    run_ms(w, 5000);
    for (uint32_t producer = PRODUCERS; producer > 0; producer -= PER_CONNECTION) {
        CHECK(produce(w, 0, producer, 0) == (int64_t)(producer - 1) * RECORDS);
    }
    CHECK(leading_shard(w)->state.next == 0 && await_agreement(w, 5000));
}

STORY(a_producer_continues_after_a_restore)
{
    backup_open(w);
    CHECK(produce(w, 0, 1, 0) == 0);
    tier.batches = 1;
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    await_active_stream(w);
    int64_t offset = produce(w, 0, 1, 30);
    CHECK(offset >= RECORDS && produce(w, 0, 1, 30) == offset);
}

/* The predecessor has reported its producers, but the backup does not have them. */
STORY(a_producer_continues_in_a_partition_that_was_idle_at_a_restore)
{
    backup_open(w);
    split_partition(w, 0);
    CHECK(produce(w, 1, 1, 0) == 0);
    merge_two_partitions(w);
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    await_active_stream(w);
    /* The restore's gap has the same effect, but the recovery of a whole shard leaves no gap. */
    w->group = cluster_map_shard(current_stream(w), 2)->group;
    const struct dedupe *table = dedupe_kafka(leading_shard(w)->state.dedupe);
    CHECK(table != NULL && dedupe_forgotten(table) > 0);
    split_partition(w, 0);
    int64_t offset = produce(w, 1, 1, RECORDS);
    CHECK(offset >= RECORDS && produce(w, 1, 1, RECORDS) == offset);
    CHECK(produce(w, 1, 2, RECORDS) > offset); /* its earlier batches may be in extents */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_retry_after_two_splits_gets_its_first_offset),
        cmocka_unit_test(splits_without_kafka_producers_copy_nothing),
        cmocka_unit_test(an_idle_partition_waits_for_its_predecessor),
        cmocka_unit_test(producers_of_an_expired_predecessor_count_as_forgotten),
        cmocka_unit_test(a_new_leader_completes_the_copy),
        cmocka_unit_test(a_producer_continues_after_a_restore),
        cmocka_unit_test(a_producer_continues_in_a_partition_that_was_idle_at_a_restore),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
