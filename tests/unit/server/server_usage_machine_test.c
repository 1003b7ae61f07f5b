/* Tests the usage ledger in the controller's state machine. It starts with the first report,
 * follows streams and consumers, survives snapshots, and is unsupported below its feature level.
 * Also tests the metric history there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/usage/usage_ledger.h"
#include "tests/unit/server/server_machine_fixture.h"

struct usage_world {
    struct controller_machine *m;
    uint64_t index, now_ms;
};

static int apply(struct usage_world *w, struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    e->now_ms = w->now_ms;
    if (e->stream_id[0] == 0) {
        memset(e->stream_id, 1, 16);
    }
    controller_entry_encode(e, &out);
    for (size_t n = 0; n < out.len; n++) { /* every truncated entry is rejected */
        struct controller_entry part;
        assert_int_not_equal(controller_entry_decode(&part, out.data, n), 0);
    }
    if (getenv("BYTES") != NULL) {
        /* prints the bytes for the golden files tests/golden/server_controller_fuzz.*.hex */
        printf("%02zx%02zx", out.len & 0xff, out.len >> 8);
        for (size_t i = 0; i < out.len; i++) {
            printf("%02x", out.data[i]);
        }
        printf("\n");
    }
    assert_int_equal(controller_machine_apply(w->m, ++w->index, out.data, out.len, &r), 0);
    free(out.data);
    return r.code;
}

static int set_level(struct usage_world *w, uint32_t number)
{
    return apply(w, &(struct controller_entry){.kind = CONTROLLER_LEVEL, .level = number});
}

/* Creates a state machine with one node and a stream of two shards. */
static void init_machine(struct usage_world *w)
{
    struct map_node node = {.id = 1, .host = "n1"};
    uint32_t placement[] = {1, 1};
    *w = (struct usage_world){.m = controller_machine_new(), .now_ms = 3600000};
    assert_int_equal(apply(w, &(struct controller_entry){.kind = CONTROLLER_INIT,
                                                         .nodes = &node,
                                                         .n_nodes = 1,
                                                         .n_voters = 1,
                                                         .cluster_id = {7}}),
                     0);
    struct controller_entry e = {.kind = CONTROLLER_STREAM_CREATE,
                                 .shards = 2,
                                 .replicas = 1,
                                 .retention_hours = 24,
                                 .record_max = 1 << 20,
                                 .account = "000000000000",
                                 .name = "s",
                                 .placement = placement};
    assert_int_equal(apply(w, &e), 0);
    assert_int_equal(apply(w, &(struct controller_entry){.kind = CONTROLLER_STREAM_ACTIVE}), 0);
}

static int report_usage(struct usage_world *w, uint32_t node, uint64_t consumer, uint64_t records)
{
    struct usage_count c = {.key = {.consumer = consumer}, .n = {[USAGE_RECORDS_OUT] = records}};
    memset(c.key.stream, 1, 16);
    return apply(w,
                 &(struct controller_entry){
                     .kind = CONTROLLER_USAGE,
                     .usage = {.scale = 1, .node = node, .life = 3, .counts = &c, .n_counts = 1}});
}

static struct usage_row sum_usage(struct usage_world *w, uint64_t consumer)
{
    const struct usage_ledger *l = controller_machine_usage(w->m);
    struct usage_key key = {.consumer = consumer};
    memset(key.stream, 1, 16);
    bool found;
    uint32_t at = usage_ledger_search(l, &key, &found);
    assert_true(found);
    struct usage_subject v;
    struct usage_reader r;
    struct usage_row sum = {0};
    usage_view_begin(&v, l, l->subjects[at], w->now_ms);
    usage_read_begin(&r, &v.hours);
    while (usage_read(&r)) {
        usage_row_add(&sum, &r.row);
    }
    usage_view_end(&v);
    return sum;
}

static void unknown_below_its_level(void **state)
{
    (void)state;
    struct usage_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, 5), 0);
    assert_int_equal(report_usage(&w, 1, 0, 5), SLUICE_E_NOT_SUPPORTED);
    assert_null(controller_machine_usage(w.m));
    /* an older version can read the snapshot */
    assert_int_equal(machine_through_snapshot(&w.m, 1), 5);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_SCALING), 0);
    machine_through_snapshot(&w.m, 1);
    assert_null(controller_machine_usage(w.m));
    assert_int_equal(report_usage(&w, 1, 0, 5), 0);
    assert_int_equal(sum_usage(&w, 0).n[USAGE_RECORDS_OUT], 5);
    controller_machine_free(w.m);
}

/* Shard time is accounted for two shards for an hour, then three for another hour, with a consumer
 * in the last half hour. */
static void follows_the_streams(void **state)
{
    (void)state;
    enum { HOUR = 3600000 };
    struct usage_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_SCALING), 0);
    assert_int_equal(report_usage(&w, 2, 0, 5), SLUICE_E_NOT_FOUND); /* no such node */
    assert_int_equal(report_usage(&w, 1, 0, 5), 0);
    w.now_ms += HOUR;
    uint32_t placement[] = {1, 1};
    struct controller_entry split = {.kind = CONTROLLER_RESHARD_BEGIN,
                                     .n_parents = 1,
                                     .shards = 2,
                                     .replicas = 1,
                                     .at = {{0x40}},
                                     .placement = placement};
    assert_int_equal(apply(&w, &split), 0);
    assert_int_equal(apply(&w, &(struct controller_entry){.kind = CONTROLLER_RESHARD_STEP,
                                                          .step = RESHARD_STEP_DECIDE,
                                                          .reshard = CONTROLLER_GROUP + 3}),
                     0);
    w.now_ms += HOUR / 2;
    struct controller_entry enrol = {.kind = CONTROLLER_CONSUMER_REGISTER, .name = "app"};
    assert_int_equal(apply(&w, &enrol), 0);
    uint64_t consumer = w.index;
    assert_int_equal(report_usage(&w, 1, consumer, 9), 0);
    w.now_ms += HOUR / 2;
    assert_int_equal(apply(&w, &(struct controller_entry){.kind = CONTROLLER_CONSUMER_REMOVE,
                                                          .consumer = consumer}),
                     0);
    machine_through_snapshot(&w.m, 1);
    assert_int_equal(sum_usage(&w, 0).n[USAGE_SHARD_MS], 2 * HOUR + 3 * HOUR);
    assert_int_equal(sum_usage(&w, consumer).n[USAGE_SHARD_MS], 3 * HOUR / 2);
    assert_int_equal(sum_usage(&w, consumer).n[USAGE_RECORDS_OUT], 9);
    assert_int_equal(apply(&w, &(struct controller_entry){.kind = CONTROLLER_STREAM_DELETE}), 0);
    assert_int_equal(
        apply(&w, &(struct controller_entry){.kind = CONTROLLER_STREAM_DELETE, .done = true}), 0);
    w.now_ms += 5 * HOUR;
    machine_through_snapshot(&w.m, 1);
    assert_int_equal(sum_usage(&w, 0).n[USAGE_SHARD_MS], 5 * HOUR);
    controller_machine_free(w.m);
}

/* The hidden streams of queries and functions count as usage too, and a snapshot that contains them
 * can be loaded. */
static void counts_streams_of_jobs(void **state)
{
    (void)state;
    static const char *const names[] = {">query:per-region", ">function:hello", ">archive"};
    uint32_t placement[] = {1};
    struct usage_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_QUERIES), 0);
    assert_int_equal(report_usage(&w, 1, 0, 5), 0);
    for (unsigned i = 0; i < ARRAY_LEN(names); i++) {
        struct controller_entry e = {.kind = CONTROLLER_STREAM_CREATE,
                                     .stream_id = {(uint8_t)(i + 2)},
                                     .shards = 1,
                                     .replicas = 1,
                                     .retention_hours = 24,
                                     .record_max = 1 << 20,
                                     .account = "000000000000",
                                     .placement = placement};
        snprintf(e.name, sizeof e.name, "%s", names[i]);
        assert_int_equal(apply(&w, &e), 0);
    }
    machine_through_snapshot(&w.m, 1);
    assert_int_equal(controller_machine_usage(w.m)->n, 1 + ARRAY_LEN(names));
    controller_machine_free(w.m);
}

static int report_metrics(struct usage_world *w, uint32_t node, uint64_t number, double value)
{
    struct out_buffer points = {0};
    struct history_point last = {0};
    struct history_row row = {.at = w->now_ms / HISTORY_MINUTE_MS,
                              .stat = {1, value, value, value}};
    history_point_encode(&last,
                         "1\x1fn\x1f\x1e"
                         "m\x1f"
                         "Count",
                         &row, &points);
    history_point_encode(&last,
                         "1\x1fn\x1f\x1e"
                         "other\x1f",
                         &row, &points);
    struct history_report r = {
        .node = node, .life = 3, .number = number, .points = points.data, .len = points.len};
    int code = apply(w, &(struct controller_entry){.kind = CONTROLLER_CHRONICLE, .chronicle = r});
    free(points.data);
    return code;
}

static void what_was_measured(void **state)
{
    (void)state;
    struct usage_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_CHRONICLE - 1), 0);
    assert_int_equal(report_metrics(&w, 1, 1, 5), SLUICE_E_NOT_SUPPORTED);
    machine_through_snapshot(&w.m, 1); /* an older version can read the snapshot */
    assert_int_equal(set_level(&w, FEATURE_LEVEL_CHRONICLE), 0);
    assert_int_equal(report_metrics(&w, 2, 1, 5), SLUICE_E_NOT_FOUND); /* no such node */
    assert_int_equal(report_metrics(&w, 1, 1, 5), 0);
    assert_int_equal(report_metrics(&w, 1, 2, 0.25), 0);
    machine_through_snapshot(&w.m, 1);
    assert_int_equal(report_metrics(&w, 1, 2, 0.25), 0); /* a duplicate counts once */
    const struct metric_history *h = controller_machine_chronicle(w.m);
    struct history_reader r;
    assert_int_equal(h->n, 2);
    history_rows_begin(&r, &h->v[0]->tiers[0]);
    assert_true(history_rows_read(&r) && r.row.stat.samples == 2 && r.row.stat.sum == 5.25);
    controller_machine_free(w.m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unknown_below_its_level),
        cmocka_unit_test(follows_the_streams),
        cmocka_unit_test(counts_streams_of_jobs),
        cmocka_unit_test(what_was_measured),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
