/* Positions and the trim horizon stay exact when the locators that decide them are on disk. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "proto/seqno.h"

enum { BATCHES = 900, RECORDS = 2 /* per batch */, RETENTION_MS = 60000 };

static uint64_t times[BATCHES];

static void use_small_segments(struct settings *s, unsigned node)
{
    (void)node;
    s->segment_max = 128 << 10; /* the run cache then holds about 20 runs of 16 batches */
    s->snapshot_bytes = 8 << 10;
}

static void use_short_retention(struct settings *s, unsigned node)
{
    use_small_segments(s, node);
    s->time_scale = 24 * 3600000 / RETENTION_MS;
}

static void put_batch(struct client *c, unsigned i)
{
    struct answer a = put(c, NULL, 0, RECORDS);
    CHECK(a.code == 0 && a.offset == i * RECORDS);
    times[i] = a.time_ms;
    c->n_got = 0; /* the fixture keeps a limited number of replies */
}

static uint64_t first_offset_from(uint64_t time_ms, unsigned n)
{
    unsigned i = 0;
    while (i < n && times[i] < time_ms) {
        i++;
    }
    return i * RECORDS;
}

static uint64_t index_loads(struct world *w, unsigned node)
{
    struct journal_stats stats;
    journal_stats(shard_on(w, node)->lane->journal, &stats);
    return stats.index_loads;
}

static void check_time_search(struct client *c, uint64_t time_ms)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.kind = SLUICE__POSITION__KIND__AT_TIME;
    m.time_ms = time_ms;
    const struct got *g = client_await(c, client_send(c, FRAME_POSITION, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_POSITION_REPLY);
    Sluice__PositionReply *r = sluice__position_reply__unpack(NULL, g->len, g->message);
    CHECK(r->offset == first_offset_from(time_ms, BATCHES));
    CHECK(r->offset == 0 || r->previous_ms == times[r->offset / RECORDS - 1]);
    sluice__position_reply__free_unpacked(r, NULL);
}

static int fetch_after(struct client *c, uint64_t offset, uint64_t previous_ms)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.offset = offset;
    m.previous_ms = previous_ms;
    m.max_records = 1;
    return decode(client_await(c, client_send(c, FRAME_FETCH, &m, NULL, 0), 5000)).code;
}

STORY(positions_are_exact_after_a_restart)
{
    w->tune = use_small_segments;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    struct client *c = dial(w, 0);
    for (unsigned i = 0; i < BATCHES; i++) {
        put_batch(c, i);
        run_ms(w, i % 3);
    }
    run_ms(w, 2000);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 0);
    run_ms(w, 2000);
    c = dial(w, await_leader(w, NO_NODE));
    for (unsigned i = 0; i < 60; i++) {
        check_time_search(c, times[i * 211 % BATCHES] + i % 2);
        unsigned batch = 1 + i * 389 % (BATCHES - 1);
        CHECK(fetch_after(c, batch * RECORDS, times[batch - 1] - 1) == SLUICE_E_REWOUND);
        CHECK(fetch_after(c, batch * RECORDS, times[batch - 1]) == 0);
    }
    CHECK(index_loads(w, 0) > 60);
    for (uint64_t offset = 0; offset < BATCHES * RECORDS;) {
        struct answer a = fetch(c, offset, 0);
        CHECK(a.code == 0 &&
              a.next == min_u64(offset + BATCH_READ_MAX * RECORDS, BATCHES * RECORDS));
        offset = a.next;
    }
}

static int position_at(struct client *c, const struct shard *s, uint64_t offset)
{
    char number[64];
    seqno_format(&(struct seqno){.shard_created_s = s->state.identity.created_s,
                                 .offset = offset,
                                 .time_s = 1},
                 number);
    return position(c, SLUICE__POSITION__KIND__AT_SEQUENCE, number).code;
}

/* Each put moves the horizon into a run that nobody has read, ahead of the next trim. */
STORY(horizon_is_exact_before_the_trim)
{
    w->tune = use_short_retention;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    struct client *c = dial(w, 0);
    unsigned n = 0, ahead_of_trim = 0;
    while (n < BATCHES - 30) {
        put_batch(c, n++);
        run_ms(w, 50);
    }
    run_ms(w, RETENTION_MS - (times[n - 1] - times[0]));
    for (; n < BATCHES; n++) {
        run_ms(w, 1130);
        put_batch(c, n);
        const struct shard *s = shard_on(w, 0);
        uint64_t horizon = first_offset_from(times[n] - RETENTION_MS, n);
        ahead_of_trim += horizon > s->state.first;
        if (n % 3 == 0) {
            CHECK(fetch(c, horizon - 1, 0).code == SLUICE_E_EXPIRED);
        } else if (n % 3 == 1) {
            CHECK(position_at(c, s, horizon - 1) == SLUICE_E_EXPIRED);
        }
        CHECK(position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset ==
              first_offset_from(s->state.time_ms - RETENTION_MS, n));
    }
    CHECK(ahead_of_trim > 20 && index_loads(w, 0) > 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(positions_are_exact_after_a_restart),
                                       cmocka_unit_test(horizon_is_exact_before_the_trim)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
