/* Tests how an application's leases count records that expire with their shard, and how they treat
 * checkpoints after a restore of the cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/application/lease_expiry.h"
#include "server/application/lease_skip.h"
#include "server/state/map/map_streams.h"

enum { NOW_MS = 1000000, WRITES_MAX = 16 };
static uint8_t stream_id[16] = {9};
static uint32_t compacted_at_level; /* 0: the stream is not compacted */

/* Shard n is the only child of shard n - 1, and closed shards have 100 (n + 1) records. */
static void set_shards(struct leases *t, uint32_t first, uint32_t open)
{
    struct cluster_map *m = cluster_map_new();
    m->version = t->map != NULL ? t->map->version + 1 : 1;
    struct map_stream stream = {0}, *s = &stream;
    memcpy(s->id, stream_id, sizeof s->id);
    snprintf(s->name, sizeof s->name, "orders");
    snprintf(s->account, sizeof s->account, "1");
    if (compacted_at_level != 0) {
        m->level = compacted_at_level;
        s->settings.cleanup = CLEANUP_COMPACT;
    }
    s->shards = xcalloc(open + 1, sizeof *s->shards);
    for (uint32_t i = first; i <= open; i++) {
        s->shards[s->n_shards++] = (struct map_shard){.shard = i,
                                                      .group = i + 10,
                                                      .parents = {i - 1},
                                                      .n_parents = i > 0,
                                                      .opened = true,
                                                      .closed = i < open,
                                                      .ended = i < open,
                                                      .ended_ms = NOW_MS,
                                                      .ended_offset = i < open ? 100 * (i + 1) : 0};
    }
    cluster_map_add(m, s);
    leases_set_map(t, m);
    cluster_map_unref(m);
}

static void commit(struct leases *t)
{
    struct lease_write writes[WRITES_MAX];
    leases_record_offsets(t, WRITES_MAX - 2);
    unsigned n = leases_collect_writes(t, writes, WRITES_MAX);
    for (unsigned i = 0; i < n; i++) {
        leases_written(t, writes[i].key, writes[i].key_len, writes[i].expected + 1);
        free(writes[i].value);
    }
}

static void sync_worker(struct leases *t, Sluice__ApplicationSync m)
{
    char *streams[] = {(char *)"orders"};
    struct lease_worker *w;
    const char *err;
    m.worker = (char *)"w";
    m.run = t->run;
    m.streams = streams;
    m.n_streams = 1;
    assert_int_equal(leases_sync(t, &m, 1, NOW_MS, &w, &err), 0);
    leases_plan(t, 1);
    leases_grant(t, w, 1, 1);
    commit(t);
}

static int checkpoint(struct leases *t, uint64_t offset, bool ended, uint64_t saved_offset)
{
    Sluice__ApplicationCheckpoint__One one = SLUICE__APPLICATION_CHECKPOINT__ONE__INIT;
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint c = SLUICE__CHECKPOINT__INIT;
    id.stream_id = (ProtobufCBinaryData){sizeof stream_id, stream_id};
    c.offset = offset;
    c.ended = ended;
    one.id = &id;
    one.counter = t->v[0].counter;
    one.checkpoint = &c;
    one.saved_offset = saved_offset;
    int code = leases_checkpoint(t, "w", t->run, &one, NOW_MS);
    commit(t);
    return code;
}

/* The worker holds shard 0, the only one. */
static int setup(void **state)
{
    struct leases *t = *state = leases_new("1", 1);
    set_shards(t, 0, 0);
    sync_worker(t, (Sluice__ApplicationSync)SLUICE__APPLICATION_SYNC__INIT);
    return 0;
}

static int teardown(void **state)
{
    leases_free(*state);
    compacted_at_level = 0;
    return 0;
}

static void test_deleted_shards_count_their_unread_records(void **state)
{
    struct leases *t = *state;
    assert_int_equal(checkpoint(t, 30, false, 0), 0);
    set_shards(t, 0, 2);
    commit(t);
    set_shards(t, 1, 2);
    commit(t);
    assert_int_equal(t->records_expired, 70);
    set_shards(t, 2, 2); /* shard 1 was never leased */
    commit(t);
    assert_int_equal(t->records_expired, 270);
    assert_int_equal(t->expired_unreported, 270);
    assert_string_equal(t->notes[1],
                        "shard 1 of orders expired before all of it was read: 200 records");
    uint64_t next = 1;
    assert_true(lease_next_offset(t, &t->v[0], &next));
    assert_int_equal(next, 0);
}

static void test_a_shard_that_compaction_removed_counts_as_absent(void **state)
{
    struct leases *t = *state;
    compacted_at_level = 15;
    assert_int_equal(checkpoint(t, 30, false, 0), 0);
    set_shards(t, 0, 2);
    commit(t);
    set_shards(t, 1, 2);
    commit(t);
    assert_int_equal(t->retired.records_absent, 70);
    assert_int_equal(t->records_expired + t->expired_unreported + t->n_notes, 0);
    compacted_at_level = 14; /* whose nodes remove a shard that has live records */
    set_shards(t, 2, 2);
    assert_int_equal(t->records_expired, 200);
}

static void test_a_finished_shard_counts_its_expired_end_once(void **state)
{
    struct leases *t = *state;
    set_shards(t, 0, 1);
    commit(t);
    assert_int_equal(checkpoint(t, 60, true, 0), 0);
    assert_int_equal(checkpoint(t, 60, true, 0), 0);
    set_shards(t, 1, 1);
    assert_int_equal(t->records_expired, 40);
    assert_int_equal(t->n_notes, 1);
}

static void test_a_shard_that_was_read_counts_nothing(void **state)
{
    struct leases *t = *state;
    set_shards(t, 0, 1);
    commit(t);
    assert_int_equal(checkpoint(t, 100, true, 0), 0);
    set_shards(t, 1, 1);
    assert_int_equal(t->records_expired, 0);
    assert_int_equal(t->n_notes, 0);
}

static void test_records_before_the_start_do_not_count(void **state)
{
    struct leases *t = *state;
    lease_set_readable_offset(t, &t->v[0], 20, NOW_MS);
    commit(t);
    t->v[0].lag_known = true;
    t->v[0].records_behind = 5;
    lease_set_readable_offset(t, &t->v[0], 45, NOW_MS);
    commit(t);
    assert_int_equal(lease_expired_uncounted(t, &t->v[0], 1), 0); /* the holder will count them */
    assert_int_equal(lease_expired_uncounted(t, &t->v[0], 1 + LEASE_MS), 25);
    set_shards(t, 0, 1);
    commit(t);
    set_shards(t, 1, 1);
    assert_int_equal(t->records_expired, 80);
}

static void test_a_checkpoint_from_before_a_restore_is_refused(void **state)
{
    struct leases *t = *state;
    assert_int_equal(checkpoint(t, 10, false, 0), 0);
    assert_int_equal(checkpoint(t, 90, false, 80), SLUICE_E_REWOUND);
    assert_int_equal(t->v[0].offset, 10);
}

static void release_at(struct leases *t, uint64_t offset)
{
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    Sluice__ApplicationSync__Held held = SLUICE__APPLICATION_SYNC__HELD__INIT, *list = &held;
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint resume = SLUICE__CHECKPOINT__INIT;
    id.stream_id = (ProtobufCBinaryData){sizeof stream_id, stream_id};
    resume.offset = offset;
    held.id = &id;
    held.counter = t->v[0].counter;
    held.released = true;
    held.resume = &resume;
    m.held = &list;
    m.n_held = 1;
    sync_worker(t, m);
}

static void test_a_release_only_sets_a_checkpoint_back(void **state)
{
    struct leases *t = *state;
    assert_int_equal(checkpoint(t, 90, false, 0), 0);
    release_at(t, 40);
    assert_int_equal(t->v[0].offset, 40);
    assert_int_equal(t->v[0].counter, 2);
    release_at(t, 70);
    assert_int_equal(t->v[0].offset, 40);
}

static void test_latest_is_when_the_consumer_was_opened(void **state)
{
    (void)state;
    struct leases *t = leases_new("1", 1);
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__LATEST;
    m.start = &start;
    m.start_age_ms = 2500;
    set_shards(t, 0, 0);
    sync_worker(t, m);
    assert_int_equal(t->start_ms, 997500);
    leases_free(t);
}

static void delete_stream(struct leases *t, uint64_t now_ms)
{
    struct cluster_map *m = cluster_map_new();
    m->version = t->map->version + 1;
    t->map_ms = now_ms;
    leases_set_map(t, m);
    cluster_map_unref(m);
    commit(t);
}

static void test_a_checkpoint_returns_with_its_restored_stream(void **state)
{
    struct leases *t = *state;
    t->keep_deleted_ms = 1000;
    assert_int_equal(checkpoint(t, 30, false, 0), 0);
    delete_stream(t, 1);
    assert_false(lease_held(t, &t->v[0], 1));
    stream_id[0]++; /* another stream of that name */
    set_shards(t, 0, 0);
    assert_false(leases_find(t, stream_id, 0)->started);
    stream_id[0]--;
    set_shards(t, 0, 1);
    commit(t);
    assert_int_equal(leases_find(t, stream_id, 0)->offset, 30);

    delete_stream(t, 5000);
    assert_non_null(leases_find(t, stream_id, 0));
    delete_stream(t, 6000);
    assert_int_equal(t->n, 0);
}

static void test_a_skip_moves_only_the_checkpoint_that_its_caller_saw(void **state)
{
    struct leases *t = *state;
    const char *err;
    assert_int_equal(checkpoint(t, 30, false, 0), 0);
    const uint64_t counter = t->v[0].counter;
    Sluice__Position to = SLUICE__POSITION__INIT;
    to.stream_id = (ProtobufCBinaryData){sizeof stream_id, stream_id};
    to.offset = 50;
    assert_int_equal(lease_skip(t, &to, NOW_MS + 1, &err), SLUICE_E_REFUSED);
    assert_int_equal(t->v[0].offset, 30);

    to.time_ms = NOW_MS;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(lease_skip(t, &to, NOW_MS + 1, &err), 0);
        assert_true(t->v[0].changed && t->v[0].counter == counter + 1 && t->run == 1);
        assert_int_equal(t->v[0].offset, 50);
        assert_int_equal(t->n_notes, 1);
        assert_true(t->v[0].counts.records_in == 20 && t->v[0].counts.records_skipped == 20);
    }
    assert_string_equal(t->notes[0], "offsets 30 to 49 of shard 0 of orders were skipped as lost");

    to.offset = 60;
    to.shard = 7;
    assert_int_equal(lease_skip(t, &to, NOW_MS, &err), SLUICE_E_REFUSED);
    to.shard = 0;
    assert_int_equal(leases_reset(t, NULL, NOW_MS, &err), 0);
    assert_int_equal(lease_skip(t, &to, NOW_MS, &err), SLUICE_E_REFUSED);
}

static void restore_first_shard(struct leases *t, uint64_t end)
{
    cluster_map_at(t->map, 0)->shards[0].origin.restored = true;
    cluster_map_at(t->map, 0)->shards[0].ended_offset = end;
    leases_set_map(t, t->map);
    commit(t);
}

static void test_a_finished_shard_continues_if_a_restore_extends_it(void **state)
{
    struct leases *t = *state;
    uint32_t parent;
    set_shards(t, 0, 1);
    restore_first_shard(t, 60);
    assert_int_equal(checkpoint(t, 50, true, 0), 0); /* the rest has expired */
    restore_first_shard(t, 60);
    assert_true(lease_done(t, &t->v[0]));
    restore_first_shard(t, 100);
    assert_false(lease_done(t, &t->v[0]));
    assert_true(lease_waits_for_parent(t, &t->v[1], &parent));
    assert_int_equal(checkpoint(t, 100, true, 0), 0);
    restore_first_shard(t, 100);
    assert_true(lease_done(t, &t->v[0]));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_deleted_shards_count_their_unread_records),
        TEST(test_a_shard_that_compaction_removed_counts_as_absent),
        TEST(test_a_finished_shard_counts_its_expired_end_once),
        TEST(test_a_shard_that_was_read_counts_nothing),
        TEST(test_records_before_the_start_do_not_count),
        TEST(test_a_checkpoint_from_before_a_restore_is_refused),
        TEST(test_a_checkpoint_returns_with_its_restored_stream),
        TEST(test_a_skip_moves_only_the_checkpoint_that_its_caller_saw),
        TEST(test_a_finished_shard_continues_if_a_restore_extends_it),
        TEST(test_a_release_only_sets_a_checkpoint_back),
        cmocka_unit_test(test_latest_is_when_the_consumer_was_opened),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
