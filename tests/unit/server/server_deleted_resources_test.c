/* The usage ledger and the metric history keep a limited amount of deleted resources. Merging
 * changes no total, and nothing happens below its feature level. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/usage/deleted_resources.h"
#include "server/state/usage/usage_merge.h"
#include "server/state/usage/usage_stored.h"
#include "tests/unit/golden.h"
#include "tests/unit/server/server_machine_fixture.h"

enum { MINUTE = 60000, HOUR = 3600000, DAY = 24, DAYS = 50 };
static const uint64_t BEGIN = 480000ull * HOUR; /* midnight UTC */
static const char *const accounts[] = {"000000000000", "111111111111"};

/* ---- the ledger ---- */

/* What `sluice usage --by day` adds up to, by account and for streams and consumers. */
struct billed_totals {
    struct usage_row days[2][2][DAYS];
};

static void add_series(struct usage_row *days, const struct usage_stored *stored,
                       const struct usage_series *series, unsigned hours)
{
    struct usage_reader r;
    for (usage_read_begin(&r, series); usage_read(&r);) {
        uint64_t hour = (r.at - 1) * hours;
        struct usage_row row = r.row;
        row.n[USAGE_MERGED_EXTENDED] = row.n[USAGE_MERGED_LONG_TERM] = 0;
        usage_stored_add(stored, hour, hours, &r.row, HOUR, &row.n[USAGE_MERGED_EXTENDED],
                         &row.n[USAGE_MERGED_LONG_TERM]);
        usage_row_add(&days[(hour - BEGIN / HOUR) / DAY], &row);
    }
}

static struct billed_totals add_up(const struct usage_ledger *l)
{
    struct billed_totals totals = {0};
    for (uint32_t i = 0; i < l->n; i++) {
        struct usage_subject view;
        struct usage_stored stored;
        usage_view_begin(&view, l, l->subjects[i], l->time_ms);
        usage_stored_begin(&stored, &view);
        struct usage_row *days = totals.days[view.account[0] - '0'][view.consumer[0] != '\0'];
        add_series(days, &stored, &view.days, DAY);
        add_series(days, &stored, &view.hours, 1);
        usage_stored_end(&stored);
        usage_view_end(&view);
    }
    return totals;
}

static struct usage_key make_key(uint32_t number)
{
    return (struct usage_key){.stream = {1, 0, (uint8_t)(number >> 8), (uint8_t)number}};
}

/* Creates streams, every tenth with a consumer, and writes to each. */
static void create_streams(struct usage_ledger *l, uint32_t first, uint32_t end)
{
    struct map_consumer consumer = {.id = 7, .name = "c", .created_ms = l->time_ms};
    for (uint32_t i = first; i < end; i++) {
        struct map_stream s = {.name = "s",
                               .created_ms = l->time_ms,
                               .settings.retention_hours = 30 * DAY,
                               .on_demand = true,
                               .consumers = &consumer,
                               .n_consumers = i % 10 == 0};
        struct usage_count counts[2] = {
            {.key = make_key(i), .n = {[USAGE_RECORDS_IN] = 1, [USAGE_BYTES_IN] = i << 12}},
            {.key = make_key(i), .n = {[USAGE_RECORDS_OUT] = 3}}};
        counts[1].key.consumer = consumer.id;
        snprintf(s.account, sizeof s.account, "%s", accounts[i % 3 == 0]);
        memcpy(s.id, counts[0].key.stream, sizeof s.id);
        usage_ledger_stream(l, s.id, &s);
        usage_ledger_apply_report(
            l, &(struct usage_report){.node = 1, .life = 1, .counts = counts, .n_counts = 2});
    }
}

static void delete_streams(struct usage_ledger *l, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        struct usage_key key = make_key(i);
        usage_ledger_stream(l, key.stream, NULL);
    }
}

static bool is_listed(const struct usage_ledger *l, uint32_t number)
{
    struct usage_key key = make_key(number);
    bool found;
    usage_ledger_search(l, &key, &found);
    return found;
}

/* Merges after `ms`, compares the totals, and passes the ledger through a snapshot. */
static void merge_after(struct usage_ledger **l, uint64_t ms)
{
    usage_ledger_time(*l, (*l)->time_ms + ms);
    struct billed_totals before = add_up(*l);
    usage_merge_deleted(*l);
    struct out_buffer out = {0};
    usage_ledger_encode(*l, &out);
    usage_ledger_free(*l);
    struct cursor c = {.p = out.data, .left = out.len};
    *l = usage_ledger_decode(&c);
    assert_true(!c.bad && c.left == 0);
    out_free(&out);
    struct billed_totals after = add_up(*l);
    assert_memory_equal(&before, &after, sizeof before);
}

static void short_lived_streams_displace_only_each_other(void **state)
{
    (void)state;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    create_streams(l, 0, 2);
    usage_ledger_time(l, BEGIN + DAY * HOUR);
    delete_streams(l, 0, 1);
    for (uint32_t first = 10; first < 9000; first += 3000) {
        create_streams(l, first, first + 3000);
        merge_after(&l, MINUTE);
        delete_streams(l, first, first + 3000);
        merge_after(&l, USAGE_LATE_MS);
        assert_true(is_listed(l, first)); /* it still accepts reports */
        merge_after(&l, 1);
        assert_false(is_listed(l, first));
        assert_true(is_listed(l, first + 2999) && is_listed(l, 0) && is_listed(l, 1));
        assert_int_equal(l->n, 3 + USAGE_SHORT_LIVED_MAX + 2 * ARRAY_LEN(accounts));
        merge_after(&l, first == 10 ? HOUR : 40ull * DAY * HOUR * (first < 6000));
    }
    usage_ledger_time(l, l->time_ms + (USAGE_DAYS + 1ull) * DAY * HOUR);
    assert_int_equal(l->n, 1);
    usage_ledger_free(l);
}

static void stored_data_of_long_lived_streams_is_still_billed(void **state)
{
    (void)state;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    create_streams(l, 0, 300);
    usage_ledger_time(l, BEGIN + 9ull * DAY * HOUR + MINUTE);
    delete_streams(l, 0, 300);
    usage_ledger_time(l, BEGIN + 38ull * DAY * HOUR);
    create_streams(l, 300, 9390); /* with their consumers, one below the limit */
    usage_ledger_time(l, l->time_ms + DAY * HOUR);
    delete_streams(l, 300, 9390);
    merge_after(&l, HOUR);
    merge_after(&l, MINUTE);
    assert_int_equal(l->n, USAGE_LONG_LIVED_MAX + 2 * ARRAY_LEN(accounts));
    assert_true(!is_listed(l, 298) && is_listed(l, 299));
    struct billed_totals totals = add_up(l);
    assert_true(totals.days[0][0][3].n[USAGE_MERGED_EXTENDED] > 0);
    assert_true(totals.days[0][0][8].n[USAGE_MERGED_LONG_TERM] > 0);
    usage_ledger_free(l);
}

static void a_merged_subject_has_its_golden_bytes(void **state)
{
    (void)state;
    uint8_t golden[256];
    size_t n = golden_read("usage_merged", golden, sizeof golden);
    struct cursor c = {.p = golden, .left = n};
    struct usage_ledger *l = usage_ledger_decode(&c);
    assert_true(!c.bad && c.left == 0 && usage_is_merged(l->subjects[0]));
    struct usage_stored stored;
    uint64_t extended = 0, long_term = 0;
    usage_stored_begin(&stored, l->subjects[0]);
    usage_stored_add(&stored, 0, 1, &l->subjects[0]->now, HOUR, &extended, &long_term);
    usage_stored_end(&stored);
    assert_true(extended == 5 && long_term == 6);
    struct out_buffer out = {0};
    usage_ledger_encode(l, &out);
    assert_int_equal(out.len, n);
    assert_memory_equal(out.data, golden, n);
    out_free(&out);
    usage_ledger_free(l);
}

/* ---- the state machine ---- */

struct churned_machine {
    struct controller_machine *m;
    uint64_t index, now_ms;
};

static void apply(struct churned_machine *w, struct controller_entry e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    e.now_ms = w->now_ms;
    controller_entry_encode(&e, &out);
    assert_int_equal(controller_machine_apply(w->m, ++w->index, out.data, out.len, &r), 0);
    assert_int_equal(r.code, 0);
    out_free(&out);
}

/* Reports `count` metrics with the dimension. `consumer` is a second one, or NULL. */
static void report_metrics(struct churned_machine *w, const char *name_space,
                           struct history_dimension dimension, const char *consumer, unsigned count)
{
    struct out_buffer points = {0};
    struct history_point last = {0};
    for (unsigned i = 0; i < count; i++) {
        char metric[16], key[HISTORY_KEY_MAX + 1];
        snprintf(metric, sizeof metric, "m%05u", i);
        struct history_name name = {accounts[0],
                                    name_space,
                                    metric,
                                    "",
                                    {dimension, {"ConsumerName", consumer}},
                                    consumer != NULL ? 2 : 1};
        assert_true(history_key_encode(&name, key));
        history_point_encode(&last, key, &(struct history_row){w->now_ms / MINUTE, {1, 1, 1, 1}},
                             &points);
    }
    apply(w, (struct controller_entry){.kind = CONTROLLER_CHRONICLE,
                                       .chronicle = {1, 1, w->index, points.data, points.len}});
    out_free(&points);
}

static unsigned count_series(const struct churned_machine *w, const char *part)
{
    const struct metric_history *h = controller_machine_chronicle(w->m);
    unsigned n = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        n += strstr(h->v[i]->key, part) != NULL;
    }
    return n;
}

static void only_the_history_of_deleted_resources_is_dropped(void **state)
{
    (void)state;
    struct churned_machine w = {.m = controller_machine_new(), .now_ms = BEGIN};
    struct map_node node = {.id = 1, .host = "n1"};
    uint32_t placement[] = {1};
    apply(&w, (struct controller_entry){.kind = CONTROLLER_INIT,
                                        .nodes = &node,
                                        .n_nodes = 1,
                                        .n_voters = 1,
                                        .cluster_id = {7}});
    apply(&w, (struct controller_entry){.kind = CONTROLLER_LEVEL, .level = 14});
    apply(&w, (struct controller_entry){.kind = CONTROLLER_STREAM_CREATE,
                                        .stream_id = {1},
                                        .shards = 1,
                                        .replicas = 1,
                                        .retention_hours = 24,
                                        .record_max = 1 << 20,
                                        .account = "000000000000",
                                        .name = "kept-stream",
                                        .placement = placement});
    apply(&w, (struct controller_entry){.kind = CONTROLLER_JOB,
                                        .access = {.type = ACCESS_JOB,
                                                   .account = "000000000000",
                                                   .name = "function:kept-job",
                                                   .body = (uint8_t[]){8, 1},
                                                   .n = 2}});
    static const struct {
        const char *name_space;
        struct history_dimension dimension;
        const char *consumer;
    } oldest[] = {
        {"AWS/Kinesis", {"StreamName", "kept-stream"}, NULL},
        {"AWS/Lambda", {"FunctionName", "kept-job"}, NULL},
        {"custom", {"StreamName", "kept-custom"}, NULL},
        {"AWS/Kinesis", {"StreamName", "kept-stream"}, "old"},
        {"AWS/Kinesis", {"StreamName", "old"}, NULL},
        {"AWS/Lambda", {"FunctionName", "old"}, NULL},
        {"AWS/Lambda", {"EventSourceMappingUUID", "old"}, NULL},
        {"AWS/Firehose", {"DeliveryStreamName", "old"}, NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(oldest); i++) {
        report_metrics(&w, oldest[i].name_space, oldest[i].dimension, oldest[i].consumer, 1);
    }
    w.now_ms += HOUR;
    report_metrics(&w, "AWS/Kinesis", (struct history_dimension){"StreamName", "new"}, NULL,
                   DELETED_SERIES_MAX);
    w.now_ms += MINUTE;
    apply(&w, (struct controller_entry){.kind = CONTROLLER_LEVEL, .level = 15});
    assert_int_equal(count_series(&w, "old"), 5);
    machine_through_snapshot(&w.m, 1 << 20);
    w.now_ms += MINUTE;
    report_metrics(&w, "custom", (struct history_dimension){"a", "b"}, NULL, 1);
    assert_int_equal(count_series(&w, "old"), 0);
    assert_int_equal(count_series(&w, "kept"), 3);
    assert_int_equal(count_series(&w, "new"), DELETED_SERIES_MAX);
    controller_machine_free(w.m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_lived_streams_displace_only_each_other),
        cmocka_unit_test(stored_data_of_long_lived_streams_is_still_billed),
        cmocka_unit_test(a_merged_subject_has_its_golden_bytes),
        cmocka_unit_test(only_the_history_of_deleted_resources_is_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
