/* Tests the usage ledger on simulated nodes. Each record counts once across leader changes, crashes
 * and shutdowns. Also covers hourly and daily rows, deleted streams, and restoring from a
 * snapshot. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/state/usage/usage_ledger.h"

enum { RECORD = 53, REPORTED_MS = 62000 /* time within which every node reports its counts */ };

static void stopped(void *arg)
{
    env_stop(arg);
}

static unsigned controller_of(struct world *w)
{
    for (unsigned k = 0; k < 1000; k++) {
        for (unsigned i = 0; i < w->first; i++) {
            struct node *n = w->nodes[i].node;
            if (n != NULL && n->controller != NULL &&
                controller_leader_node(n->controller) == i + 1) {
                return i;
            }
        }
        run_ms(w, 10);
    }
    CHECK(!"the controller gets a leader");
    return NO_NODE;
}

static Sluice__UsageReply *query_usage(struct world *w, unsigned node, const char *name,
                                       Sluice__Usage__By by)
{
    struct client *c = dial(w, node);
    Sluice__Usage m = SLUICE__USAGE__INIT;
    m.name = (char *)(uintptr_t)name;
    m.by = by;
    const struct got *g = client_await(c, client_send(c, FRAME_USAGE, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_USAGE_REPLY);
    Sluice__UsageReply *r = sluice__usage_reply__unpack(NULL, g->len, g->message);
    env_conn_close(&c->conn);
    return r;
}

/* Returns the total usage of all streams with this name, as one row. */
static Sluice__UsageRow total_usage(struct world *w, unsigned node, const char *name)
{
    Sluice__UsageReply *r = query_usage(w, node, name, SLUICE__USAGE__BY__TOTAL);
    Sluice__UsageRow sum = SLUICE__USAGE_ROW__INIT;
    for (size_t i = 0; i < r->n_subjects; i++) {
        for (size_t k = 0; k < r->subjects[i]->n_rows; k++) {
            sum.records_in += r->subjects[i]->rows[k]->records_in;
            sum.bytes_in += r->subjects[i]->rows[k]->bytes_in;
            sum.records_out += r->subjects[i]->rows[k]->records_out;
            sum.bytes_out += r->subjects[i]->rows[k]->bytes_out;
            sum.shard_ms += r->subjects[i]->rows[k]->shard_ms;
        }
    }
    sluice__usage_reply__free_unpacked(r, NULL);
    return sum;
}

static void expect_in(struct world *w, unsigned node, uint64_t least, uint64_t most)
{
    Sluice__UsageRow r = total_usage(w, node, "s");
    if (r.records_in < least || r.records_in > most || r.bytes_in != r.records_in * RECORD) {
        fprintf(stderr, "%llu records, %llu bytes; expected %llu to %llu\n",
                (unsigned long long)r.records_in, (unsigned long long)r.bytes_in,
                (unsigned long long)least, (unsigned long long)most);
        CHECK(!"the ledger has them");
    }
}

/* Records count once despite duplicate batches, reads from several replicas, leader and controller
 * failures, and restarted counters. */
STORY(each_record_counts_once)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, leader(w));
    struct producer p = {.id = {1}};
    for (unsigned i = 0; i < 50; i++) {
        CHECK(!put(c, &p, i, 10).duplicate);
        CHECK(put(c, &p, i, 10).duplicate);
    }
    CHECK(fetch(c, 0, 0).next == 500 && fetch(dial(w, (leader(w) + 1) % 3), 490, 100).next == 500);
    run_ms(w, REPORTED_MS);
    expect_in(w, 0, 500, 500);
    Sluice__UsageRow r = total_usage(w, 1, "s");
    CHECK(r.records_out == 510 && r.bytes_out == 510 * RECORD);
    run_ms(w, REPORTED_MS); /* reports are repeated */
    expect_in(w, 1, 500, 500);

    unsigned first = leader(w);
    node_down(w, first, SIM_CRASH_KILL);
    await_leader(w, first);
    put_some(w, 30);
    node_up(w, first);
    run_ms(w, REPORTED_MS);
    expect_in(w, first, 530, 530);

    /* its latest received reports may not be in the log yet */
    unsigned controller = controller_of(w);
    put_some(w, 7);
    run_ms(w, 100);
    if (leader(w) != controller) {
        node_down(w, controller, SIM_CRASH_KILL);
        run_ms(w, 5000);
        node_up(w, controller);
    }
    run_ms(w, REPORTED_MS);
    expect_in(w, 0, 537, 537);
}

/* A node that crashes loses only the counts since its last report, and nothing is counted twice. */
STORY(a_node_that_dies_loses_a_minute)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 100);
    run_ms(w, REPORTED_MS);
    put_some(w, 20);
    unsigned l = leader(w);
    node_down(w, l, SIM_CRASH_POWER);
    await_leader(w, l);
    node_up(w, l);
    run_ms(w, REPORTED_MS);
    expect_in(w, l, 100, 120);
    uint64_t had = total_usage(w, l, "s").records_in;
    put_some(w, 5);
    run_ms(w, REPORTED_MS);
    expect_in(w, l, had + 5, had + 5);
}

/* A node that shuts down cleanly sends a final report first, without waiting for the interval. */
STORY(a_node_that_stops_loses_nothing)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    run_ms(w, 5000);
    put_some(w, 20);
    unsigned l = leader(w);
    node_stop(w->nodes[l].node, stopped, w->nodes[l].node->shared.env);
    run_ms(w, 10000);
    CHECK(w->nodes[l].exits == 1 && w->nodes[l].exit_code == 0);
    expect_in(w, (l + 1) % 3, 20, 20);
}

STORY(a_single_node_that_stops_loses_nothing)
{
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    run_ms(w, 5000);
    put_some(w, 20);
    node_stop(w->nodes[0].node, stopped, w->nodes[0].node->shared.env);
    run_ms(w, 10000);
    CHECK(w->nodes[0].exits == 1 && w->nodes[0].exit_code == 0);
    node_up(w, 0);
    run_ms(w, 5000);
    expect_in(w, 0, 20, 20);
}

/* ---- history: an hour in 0.36 s ---- */

static void tune_fast(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 10000;
}

static void delete_stream(struct world *w)
{
    struct client *c = dial(w, 0);
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t) "s";
    CHECK(client_await(c, client_send(c, FRAME_STREAM_DELETE, &m, NULL, 0), 20000)->kind ==
          FRAME_STREAM_DELETE_REPLY);
}

/* After 50 days the oldest usage is kept as daily rows, with no counts lost, and survives a restart
 * from snapshots. A recreated stream is accounted separately. */
STORY(hours_and_days_go_by)
{
    enum { HOUR_MS = 360, DAY_MS = 24 * HOUR_MS, DAYS = 50 };
    w->tune = tune_fast;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    uint64_t begin = now_ms(w);
    for (unsigned i = 0; i < DAYS; i++) {
        put_some(w, 3);
        run_ms(w, begin + (i + 1) * DAY_MS - now_ms(w));
    }
    expect_in(w, 0, 3 * DAYS, 3 * DAYS);
    uint64_t shard_ms = total_usage(w, 0, "s").shard_ms;
    CHECK(shard_ms + 1000 > now_ms(w) - begin && shard_ms < now_ms(w) - begin + 1000);
    Sluice__UsageReply *r = query_usage(w, 0, "s", SLUICE__USAGE__BY__HOUR);
    CHECK(r->hour_ms == HOUR_MS && r->n_subjects == 1);
    Sluice__UsageSubject *s = r->subjects[0];
    unsigned days = 0;
    for (size_t i = 0; i < s->n_rows; i++) {
        days += s->rows[i]->to_ms - s->rows[i]->from_ms == DAY_MS;
        CHECK(i == 0 || s->rows[i]->from_ms == s->rows[i - 1]->to_ms);
    }
    CHECK(days >= DAYS - 37 && days <= DAYS - 34 && s->n_rows - days >= 34 * 24);
    sluice__usage_reply__free_unpacked(r, NULL);

    for (unsigned i = 0; i < 3; i++) {
        group_want_snapshot(
            groups_find(w->nodes[i].node->shared.lanes[0]->groups, CONTROLLER_GROUP));
    }
    put_some(w, 1);
    run_ms(w, 5000); /* the next usage report triggers the snapshot */
    for (unsigned i = 0; i < 3; i++) {
        CHECK(group_snapshot_index(
                  groups_find(w->nodes[i].node->shared.lanes[0]->groups, CONTROLLER_GROUP)) > 0);
        node_down(w, i, SIM_CRASH_POWER);
    }
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    await_leader(w, NO_NODE);
    run_ms(w, 5000);
    expect_in(w, 2, 3 * DAYS + 1, 3 * DAYS + 1);

    delete_stream(w);
    run_ms(w, 2000);
    shard_ms = total_usage(w, 0, "s").shard_ms;
    run_ms(w, 2000);
    CHECK(total_usage(w, 0, "s").shard_ms == shard_ms);
    create_stream(w, 0, "s", 3);
    put_some(w, 10);
    run_ms(w, 2000);
    r = query_usage(w, 0, "", SLUICE__USAGE__BY__TOTAL);
    CHECK(r->n_subjects == 2);
    unsigned old = r->subjects[0]->ended_ms != 0 ? 0 : 1;
    CHECK(r->subjects[old]->ended_ms != 0 && r->subjects[old]->rows[0]->records_in == 3 * DAYS + 1);
    CHECK(r->subjects[1 - old]->ended_ms == 0 && r->subjects[1 - old]->rows[0]->records_in == 10);
}

static void use_hours_of_a_second(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 3600;
}

/* Returns the KiB that were more than a day old in the last complete hour. */
static uint64_t stored_kib(struct world *w)
{
    Sluice__UsageReply *r = query_usage(w, 0, "s", SLUICE__USAGE__BY__HOUR);
    return r->subjects[0]->rows[r->subjects[0]->n_rows - 2]->extended_kib_hours;
}

STORY(trimmed_records_stop_counting_as_stored)
{
    w->tune = use_hours_of_a_second;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, leader(w));
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = (char *)"s";
    update.retention_hours = 168;
    uint64_t request = client_send(c, FRAME_STREAM_UPDATE, &update, NULL, 0);
    CHECK(client_await(c, request, 5000)->kind != FRAME_ERROR);
    CHECK(decode(client_await(c, put_send(c, NULL, 0, 30, 1024), 5000)).code == 0);
    run_ms(w, 30000);
    CHECK(stored_kib(w) == 30);
    c = dial(w, leader(w));
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    trim.offset = 12;
    for (int i = 0; i < 2; i++) {
        request = client_send(c, FRAME_STREAM_TRIM, &trim, NULL, 0);
        CHECK(client_await(c, request, 5000)->kind == FRAME_STREAM_TRIM_REPLY);
    }
    run_ms(w, 2000);
    for (unsigned i = 0; i < 3; i++) { /* replaying the trim must not count it again */
        node_down(w, i, SIM_CRASH_POWER);
        node_up(w, i);
        run_ms(w, 6000);
        CHECK(stored_kib(w) == 18);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_record_counts_once),
        cmocka_unit_test(a_node_that_dies_loses_a_minute),
        cmocka_unit_test(a_node_that_stops_loses_nothing),
        cmocka_unit_test(a_single_node_that_stops_loses_nothing),
        cmocka_unit_test(trimmed_records_stop_counting_as_stored),
        cmocka_unit_test(hours_and_days_go_by),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
