/* The limits of a shard: saved capacity on demand, and raised limits while keyed Kafka writes
 * forbid splits. */
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#include "server/state/map/map_scaling.h"

enum { UNIT = 10000, SAVED_S = 20, TIME_SCALE = 60 /* Kafka pauses scaling for 65 s */ };

/* A shard takes one unit a second, and its readers get two. */
static void tune(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_bytes_per_s = UNIT;
    s->shard_read_bytes_per_s = 2ull * UNIT;
    s->saved_capacity_s = SAVED_S;
    s->time_scale = TIME_SCALE;
}

static void tune_unsaved(struct settings *s, unsigned node)
{
    tune(s, node);
    s->saved_capacity_s = 0;
}

static const struct map_stream *current_stream(struct world *w)
{
    return cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id);
}

static void set_mode(struct world *w, bool on_demand, uint32_t max_shards)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = on_demand ? SLUICE__STREAM_UPDATE__MODE__ON_DEMAND
                       : SLUICE__STREAM_UPDATE__MODE__PROVISIONED;
    m.set_max_shards = true;
    m.max_shards = max_shards;
    change_stream(w, FRAME_STREAM_UPDATE, &m);
}

/* Returns the units that the first shard accepts at once. */
static unsigned count_puts(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    unsigned n = 0;
    int code;
    while ((code = decode(client_await(c, put_send(c, NULL, 0, 1, UNIT - 10), 5000)).code) == 0) {
        n++;
    }
    CHECK(code == SLUICE_E_THROTTLED);
    env_conn_close(&c->conn);
    return n;
}

/* Returns how many times the batch at `offset` can be read at once, up to `most`. */
static unsigned count_reads(struct world *w, uint64_t offset, unsigned most)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.offset = offset;
    m.max_bytes = 1;
    m.shared = true;
    unsigned n = 0;
    for (; n < most; n++) {
        int code = decode(client_await(c, client_send(c, FRAME_FETCH, &m, NULL, 0), 5000)).code;
        if (code != 0) {
            CHECK(code == SLUICE_E_THROTTLED);
            break;
        }
    }
    env_conn_close(&c->conn);
    return n;
}

/* The requests take some time, in which a bucket refills a little. */
static bool is_about(unsigned actual, unsigned expected)
{
    return actual >= expected && actual <= expected + 1 + expected / 10;
}

STORY(only_an_on_demand_shard_saves_capacity)
{
    w->tune = tune;
    open_topic(w, 3);
    CHECK(count_puts(w) == 1 && is_about(count_reads(w, 0, 100), 2));
    set_mode(w, true, 1);
    run_ms(w, 1000);
    CHECK(is_about(count_puts(w), SAVED_S) && is_about(count_reads(w, 0, 100), 2 * SAVED_S));
    run_ms(w, 5000);
    CHECK(is_about(count_puts(w), 5) && is_about(count_reads(w, 0, 100), 10));
    run_ms(w, 3000ull * SAVED_S);
    CHECK(is_about(count_puts(w), SAVED_S));
    run_ms(w, 1000ull * SAVED_S);
    set_mode(w, false, 1);
    CHECK(count_puts(w) == 1 && is_about(count_reads(w, 0, 100), 2));
}

STORY(a_change_of_the_mode_does_not_refill_the_saved_capacity)
{
    w->tune = tune;
    open_topic(w, 3);
    set_mode(w, true, 1);
    CHECK(is_about(count_puts(w), SAVED_S) && is_about(count_reads(w, 0, 100), 2 * SAVED_S));
    uint64_t start_ms = now_ms(w);
    unsigned puts = 0, reads = 0;
    for (int i = 0; i < 6; i++) {
        set_mode(w, i % 2 == 1, 1);
        run_ms(w, 500);
        puts += count_puts(w);
        reads += count_reads(w, 0, 100);
    }
    unsigned seconds = (unsigned)(now_ms(w) - start_ms) / 1000 + 2;
    CHECK(puts <= seconds && reads <= 2 * seconds);
    set_mode(w, false, 1);
    count_puts(w);
    run_ms(w, 5000); /* a provisioned shard makes up for what it had used */
    count_puts(w);
    set_mode(w, true, 1);
    CHECK(is_about(count_puts(w), 4));
}

STORY(a_closed_on_demand_shard_limits_only_the_calls)
{
    w->tune = tune_unsaved;
    open_topic(w, 3);
    set_mode(w, true, 1);
    CHECK(count_puts(w) == 1 && is_about(count_reads(w, 0, 100), 2));
    set_mode(w, true, 2);
    run_ms(w, 4000);
    CHECK(current_stream(w)->shards[0].ended && count_reads(w, 0, 100) == 5);
    set_mode(w, false, 2);
    run_ms(w, 2000);
    CHECK(is_about(count_reads(w, 0, 100), 2));
}

STORY(keyed_kafka_writes_raise_the_limits_instead_of_splitting)
{
    w->tune = tune_unsaved;
    struct kafka_client *c = open_topic(w, 3);
    set_mode(w, true, 1);
    CHECK(produce(c, numbered(0, 1))->error_code == 0);
    run_ms(w, 2000);
    CHECK(count_puts(w) == 1);
    set_mode(w, true, 8);
    for (unsigned s = 0; s < 30; s++) {
        run_ms(w, 1000);
        CHECK(is_about(count_puts(w), 8));
    }
    CHECK(is_about(count_reads(w, 1, 100), 16) && current_stream(w)->n_shards == 1);
    CHECK(current_stream(w)->scaling->n_peaks == 0);

    /* Afterwards only the backlog is read faster. The option ends the pause after an hour. */
    Sluice__StreamUpdate automatic = SLUICE__STREAM_UPDATE__INIT;
    automatic.name = (char *)"s";
    automatic.kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC;
    change_stream(w, FRAME_STREAM_UPDATE, &automatic);
    set_mode(w, true, 1);
    run_ms(w, 40000);
    uint64_t end = shard_on(w, leader(w))->state.next;
    CHECK(count_puts(w) == 1 && count_reads(w, 1, 100) == 100);
    CHECK(is_about(count_reads(w, end, 100), 2));
}

static void tune_real_time(struct settings *s, unsigned node)
{
    tune(s, node);
    s->time_scale = 1;
}

STORY(a_split_raises_the_limits_while_producers_find_its_partition)
{
    w->tune = tune_real_time;
    struct kafka_client *c = open_topic(w, 3);
    struct test_batch b = {0};
    add_record(&b, 0, fields_of(NULL, "v", 1));
    set_mode(w, true, 1);
    CHECK(produce(c, b)->error_code == 0);
    set_mode(w, true, 12);
    run_ms(w, 10000);
    const struct map_stream *s = current_stream(w);
    uint64_t split_ms = s->scaling->split_ms;
    const struct settings saving = {.saved_capacity_s = 300}, strict = {0};
    CHECK(s->n_open == 4);
    CHECK(map_scaling_limit_percent(s, &saving, UINT32_MAX, split_ms + 299999) == 300);
    CHECK(map_scaling_limit_percent(s, &saving, UINT32_MAX, split_ms + 300000) == 100);
    CHECK(map_scaling_limit_percent(s, &strict, UINT32_MAX, split_ms) == 100);
    CHECK(produce(c, b)->error_code == 0);
    w->group = s->open[0]->group;
    CHECK(shard_on(w, leader(w))->capacity.bytes.rate == 3ull * UNIT);
    run_ms(w, 300000);
    CHECK(produce(c, b)->error_code == 0 && shard_on(w, leader(w))->capacity.bytes.rate == UNIT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_on_demand_shard_saves_capacity),
        cmocka_unit_test(a_change_of_the_mode_does_not_refill_the_saved_capacity),
        cmocka_unit_test(a_closed_on_demand_shard_limits_only_the_calls),
        cmocka_unit_test(keyed_kafka_writes_raise_the_limits_instead_of_splitting),
        cmocka_unit_test(a_split_raises_the_limits_while_producers_find_its_partition),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
