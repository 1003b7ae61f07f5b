/* Extras in a cluster: the feature level (K13), older readers, and the search by timestamp. */
#include "kafka_shard_fixture.h"

enum { RECORDS_MAX = 1000, LARGE_RECORD = 20000 };

/* Each story runs in a process of its own. */
static unsigned old_nodes; /* a bit for each */
static int64_t timestamps_ms[RECORDS_MAX];

static void put_timed(struct world *w, const struct extended_put *p)
{
    struct answer a = put_extended(w, p);
    CHECK(a.code == 0 && a.offset == end_offset() && a.offset + RECORDS <= RECORDS_MAX);
    for (unsigned i = 0; i < RECORDS; i++) {
        timestamps_ms[a.offset + i] =
            p->timestamps_ms[i] != 0 ? p->timestamps_ms[i] : (int64_t)a.time_ms;
    }
    tier.batches++;
}

/* ---- the feature level ---- */

static void tune_versions(struct settings *s, unsigned node)
{
    s->test_features = (old_nodes >> node & 1) != 0 ? FEATURE_LEVEL_KAFKA - 1 : 0;
}

static void check_nothing_new_is_stored(struct world *w, uint32_t shard)
{
    w->group = cluster_map_shard(current_stream(w), shard)->group;
    struct extended_put timed = {.shard = shard, .timestamps_ms = {5}};
    struct extended_put sequenced = {.shard = shard, .producer = 1};
    CHECK(put_extended(w, &timed).code == SLUICE_E_NOT_SUPPORTED);
    CHECK(put_extended(w, &sequenced).code == SLUICE_E_NOT_SUPPORTED);
    CHECK(put_extended(w, &(struct extended_put){.shard = shard}).code == 0);
    const struct shard_state *state = &leading_shard(w)->state;
    CHECK(state->highest_ms == 0 && dedupe_kafka(state->dedupe) == NULL);
}

static void switch_version(struct world *w, unsigned node)
{
    old_nodes ^= 1u << node;
    restart(w, node, SIM_CRASH_KILL);
}

STORY(extras_wait_for_the_last_node)
{
    old_nodes = 7;
    w->tune = tune_versions;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    const unsigned upgrades_and_rollbacks[] = {0, 1, 0, 2};
    for (size_t i = 0; i < ARRAY_LEN(upgrades_and_rollbacks); i++) {
        switch_version(w, upgrades_and_rollbacks[i]);
        check_nothing_new_is_stored(w, 0);
    }
    reshard(w, 0, NO_SHARD);
    check_nothing_new_is_stored(w, 1);
    begin_reshard(w, 1, NO_SHARD);
    for (unsigned i = 0; cluster_map_shard(current_stream(w), 3) == NULL; i++) {
        CHECK(i < 5000);
        run_ms(w, 1);
    }
    switch_version(w, 0);
    run_ms(w, 5000);
    await_active_stream(w);
    const struct map_shard *m = map_partition_open_shard(map_partition(current_stream(w), 0));
    CHECK(m != NULL && m->shard == 3 && m->base == 5 * (uint64_t)RECORDS);
    w->group = m->group;
    CHECK(put_extended(w, &(struct extended_put){.shard = 3, .producer = 1, .timestamps_ms = {5}})
              .code == 0);
}

static void form_with_mixed_versions(struct world *w)
{
    w->tune = tune_versions;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    check_nothing_new_is_stored(w, 0);
    CHECK(w->nodes[0].node->map->level == FEATURE_LEVEL_KAFKA - 1);
}

static void a_new_cluster_of_mixed_versions_works(void **state)
{
    (void)state;
    for (old_nodes = 1; old_nodes < 8; old_nodes *= 2) {
        assert_true(story_holds(form_with_mixed_versions, 1));
    }
}

/* ---- older readers ---- */

/* Checks the batches that the client has received, and returns the offset after them. */
static uint64_t check_received(const struct client *c, bool extras)
{
    uint64_t next = 0;
    for (const struct got *g = c->got; g < c->got + c->n_got; g++) {
        CHECK(g->kind != FRAME_ERROR);
        struct batch_reader r;
        struct batch_record record;
        for (size_t at = 0; at < g->payload_len; at += r.header.total_len) {
            const uint8_t *batch = g->payload + at;
            CHECK(batch_reader_open(&r, batch, get_u32(batch + 4), NULL, NULL, NULL) == 0);
            CHECK(extras == (r.header.extras_len || r.header.flags || r.header.highest_ms));
            while (batch_reader_next(&r, &record) == 1) {
                CHECK(record.offset == next++);
            }
        }
    }
    return next;
}

static struct client *dial_reader(struct world *w, bool extras)
{
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = hello.version_max = 1;
    hello.extras = extras;
    return dial_as(w, leader(w), &hello, &(const struct got *){NULL});
}

static void subscribe_new_consumer(struct client *c)
{
    uint8_t id[16] = {0};
    snprintf((char *)id, sizeof id, "c%u", (unsigned)now_ms(c->w));
    Sluice__ConsumerRegister consumer = SLUICE__CONSUMER_REGISTER__INIT;
    consumer.stream = (char *)"s";
    consumer.name = (char *)id;
    const struct got *g = ask(c->w, c->node, FRAME_CONSUMER_REGISTER, &consumer);
    CHECK(decode(g).code == 0);
    run_ms(c->w, 500);
    Sluice__Subscribe m = SLUICE__SUBSCRIBE__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.consumer_id = sluice__consumer_reply__unpack(NULL, g->len, g->message)->consumer->id;
    m.credit = SHARD_PUSH_CREDIT_MAX;
    m.subscriber = (ProtobufCBinaryData){.len = sizeof id, .data = id};
    client_send(c, FRAME_SUBSCRIBE, &m, NULL, 0);
}

static void check_fetch_and_push(struct world *w)
{
    for (int extras = 0; extras < 2; extras++) {
        struct client *fetcher = dial_reader(w, extras), *subscriber = dial_reader(w, extras);
        const uint64_t *stripped = &metrics_of(w, fetcher->node)->extras_stripped_total;
        uint64_t before = *stripped;
        for (uint64_t next = 0; next < end_offset(); next = check_received(fetcher, extras)) {
            CHECK(fetch(fetcher, next, 0).next > next);
        }
        subscribe_new_consumer(subscriber);
        for (unsigned i = 0; check_received(subscriber, extras) < end_offset(); i++) {
            CHECK(i < 100);
            run_ms(w, 100);
        }
        env_conn_close(&subscriber->conn);
        CHECK(*stripped - before == (extras ? 0 : tier.batches)); /* half of them, twice */
    }
}

static void read_with_and_without_extras(struct world *w)
{
    tier_open(w);
    int64_t ahead_ms = (int64_t)env_wall_ms(w->env) + 600000; /* native batches get a stamp, too */
    for (uint32_t i = 0; i < 6; i++) {
        put_timed(w, &(struct extended_put){.producer = 1 + i,
                                            .timestamps_ms = {ahead_ms},
                                            .bytes = i < 3 ? 10 : LARGE_RECORD});
        put_timed(w, &(struct extended_put){0});
        if (i % 3 == 2) {
            check_fetch_and_push(w);
        }
    }
    CHECK(leading_shard(w)->state.manifest.released == 0);
    await_released(w, end_offset());
    check_fetch_and_push(w);
}

static void older_readers_get_batches_without_extras(void **state)
{
    (void)state;
    tier.plain = true;
    bool plain_works = story_holds(read_with_and_without_extras, 1);
    tier.plain = false;
    assert_true(plain_works && story_holds(read_with_and_without_extras, 1));
}

/* ---- timestamps ---- */

static void check_search(struct world *w, int64_t wanted_ms)
{
    uint64_t expected = leading_shard(w)->state.first;
    while (expected < end_offset() && timestamps_ms[expected] < wanted_ms) {
        expected++;
    }
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.kind = SLUICE__POSITION__KIND__AT_TIMESTAMP;
    m.time_ms = (uint64_t)wanted_ms;
    const struct got *g = ask(w, leader(w), FRAME_POSITION, &m);
    CHECK(decode(g).code == 0);
    const Sluice__PositionReply *r = sluice__position_reply__unpack(NULL, g->len, g->message);
    CHECK(r->offset == expected && r->timestamp_ms == timestamps_ms[expected]);
}

static void check_searches(struct world *w)
{
    check_search(w, INT64_MAX);
    for (uint64_t i = 0; i < end_offset(); i++) {
        check_search(w, timestamps_ms[i] < 0 ? 0 : timestamps_ms[i] + (int64_t)(i % 2));
    }
}

/* Puts timestamps around `center_ms` in random order, and with `gaps` also records without any. */
static void put_scattered(struct world *w, int64_t center_ms, bool gaps)
{
    struct extended_put p = {.bytes = RECORD_BYTES};
    for (unsigned i = 0; i < RECORDS; i++) {
        uint64_t random = env_random_u64(w->env);
        p.timestamps_ms[i] = gaps && random % 3 > 0 ? 0 : center_ms - 100 + (int64_t)(random % 200);
    }
    put_timed(w, &p);
}

STORY(the_search_finds_the_first_late_enough_record)
{
    tier_open(w);
    check_search(w, 0);
    put_timed(w, &(struct extended_put){.timestamps_ms = {-1, -1, -1}});
    for (int64_t i = 0; i < 20; i++) {
        put_scattered(w, 1000 + 10 * i, false);
    }
    for (unsigned i = 0; i < 30; i++) {
        put_scattered(w, (int64_t)env_wall_ms(w->env) - 50, i % 4 > 0);
    }
    check_searches(w);
    await_released(w, end_offset());
    int64_t limit_ms = (int64_t)env_wall_ms(w->env) + BATCH_TIMESTAMP_AHEAD_MS;
    CHECK(put_extended(w, &(struct extended_put){.timestamps_ms = {1, limit_ms + 10000}}).code ==
          SLUICE_E_TIMESTAMP);
    put_scattered(w, limit_ms - 10000, false);
    restart(w, leader(w), SIM_CRASH_KILL);
    for (unsigned i = 0; i < 10; i++) {
        put_scattered(w, 1000, true);
    }
    check_searches(w);
}

STORY(a_trimmed_record_does_not_mislead_the_search)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_timed(w, &(struct extended_put){.timestamps_ms = {9000, 1, 2}});
    for (int64_t i = 0; i < 80; i++) {
        put_scattered(w, 1000 + 10 * i, false);
    }
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.offset = 1;
    CHECK(decode(ask(w, leader(w), FRAME_STREAM_TRIM, &m)).code == 0);
    CHECK(leading_shard(w)->state.first == 1);
    check_searches(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(extras_wait_for_the_last_node),
        cmocka_unit_test(a_new_cluster_of_mixed_versions_works),
        cmocka_unit_test(older_readers_get_batches_without_extras),
        cmocka_unit_test(the_search_finds_the_first_late_enough_record),
        cmocka_unit_test(a_trimmed_record_does_not_mislead_the_search),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
