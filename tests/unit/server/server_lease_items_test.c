/* Tests the lease items that an application's Raft group stores: a stable encoding, and checkpoint
 * notes. */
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
#include "server/application/lease_clock.h"
#include "server/application/leases.h"
#include "server/state/map/map_streams.h"
#include "tests/unit/golden.h"

static const uint8_t stream_id[16] = {7, 7};

/* Builds a map with the streams "orders" and "payments", of two shards each. */
static struct cluster_map *make_map(void)
{
    static const char *const names[] = {"orders", "payments"};
    struct cluster_map *m = cluster_map_new();
    m->version = 1;
    while (m->n_streams < ARRAY_LEN(names)) {
        struct map_stream stream = {0}, *s = &stream;
        memcpy(s->id, stream_id, 16);
        s->id[0] += (uint8_t)m->n_streams;
        snprintf(s->name, sizeof s->name, "%s", names[m->n_streams]);
        snprintf(s->account, sizeof s->account, "1");
        s->shards = xcalloc(2, sizeof *s->shards);
        for (; s->n_shards < 2; s->n_shards++) {
            s->shards[s->n_shards] = (struct map_shard){
                .shard = s->n_shards, .group = 10 + 2 * m->n_streams + s->n_shards, .opened = true};
        }
        cluster_map_add(m, s);
    }
    return m;
}

/* Loads an application item and the lease item of shard 0, as a new leader does. In the golden
 * files worker w0 holds that shard. */
static struct leases *load_leases(const uint8_t *application, size_t n_application,
                                  const uint8_t *lease, size_t n_lease)
{
    struct leases *t = leases_new("1", 1000);
    uint8_t key[LEASE_KEY_SIZE];
    lease_key(stream_id, 0, key);
    assert_true(leases_load(t, APPLICATION_KEY, 2, application, n_application, 5));
    assert_true(leases_load(t, key, sizeof key, lease, n_lease, 6));
    struct cluster_map *map = make_map();
    leases_set_map(t, map);
    cluster_map_unref(map);
    return t;
}

static void same_as_golden(const char *name, const struct lease_write *w)
{
    uint8_t bytes[512];
    size_t n = golden_read(name, bytes, sizeof bytes);
    assert_int_equal(w->len, n);
    assert_memory_equal(w->value, bytes, n);
}

/* The golden items decode and re-encode to the same bytes, so that later versions can read stored
 * leases. */
static void test_stored_bytes_stay(void **state)
{
    (void)state;
    uint8_t application[512], lease[512], key[LEASE_KEY_SIZE];
    struct leases *t =
        load_leases(application, golden_read("application_item", application, sizeof application),
                    lease, golden_read("lease_item", lease, sizeof lease));
    struct application_lease *l = leases_find(t, stream_id, 0);
    assert_true(t->run == 3 && t->n_streams == 1 && strcmp(t->streams[0], "orders") == 0 &&
                t->from_time && t->start_ms == 1234567 && t->lease_ms == 6000);
    assert_true(t->n_notes == 1 && strcmp(t->notes[0], "a note") == 0);
    assert_true(l->run == 3 && l->counter == 9 && l->started && l->offset == 300 && l->sub == 2 &&
                !l->ended && l->checkpoint_ms == 77 && l->map_version == 1);
    assert_string_equal(l->worker->name, "w0");
    t->changed = true;
    l->changed = true;
    t->n_changed = 1;
    struct lease_write writes[3];
    assert_int_equal(leases_collect_writes(t, writes, 3), 2);
    lease_key(stream_id, 0, key);
    assert_true(writes[0].expected == 5 && writes[1].expected == 6 &&
                memcmp(writes[1].key, key, sizeof key) == 0);
    same_as_golden("application_item", &writes[0]);
    same_as_golden("lease_item", &writes[1]);
    free(writes[0].value);
    free(writes[1].value);
    leases_free(t);
}

/* Worker w0 checkpoints shard 0 with a note. */
static int save_checkpoint(struct leases *t, uint64_t offset, const void *note, size_t len)
{
    Sluice__ApplicationCheckpoint__One one = SLUICE__APPLICATION_CHECKPOINT__ONE__INIT;
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint c = SLUICE__CHECKPOINT__INIT;
    id.stream_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)stream_id};
    c.offset = offset;
    c.note = (ProtobufCBinaryData){len, (uint8_t *)(uintptr_t)note};
    one.id = &id;
    one.counter = leases_find(t, stream_id, 0)->counter;
    one.checkpoint = &c;
    return leases_checkpoint(t, "w0", t->run, &one, 78);
}

static int save_counts(struct leases *t, uint64_t offset, uint64_t records)
{
    Sluice__ApplicationCheckpoint__One one = SLUICE__APPLICATION_CHECKPOINT__ONE__INIT;
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint c = SLUICE__CHECKPOINT__INIT;
    Sluice__JobCounts counts = SLUICE__JOB_COUNTS__INIT;
    id.stream_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)stream_id};
    c.offset = offset;
    counts.records_in = records;
    one.id = &id;
    one.counter = leases_find(t, stream_id, 0)->counter;
    one.checkpoint = &c;
    one.counts = &counts;
    return leases_checkpoint(t, "w0", t->run, &one, 78);
}

/* Repeated and refused checkpoints add nothing to a job's counts, also under a new leader. The
 * counts outlast their shard. */
static void test_checkpoint_counts(void **state)
{
    (void)state;
    uint8_t application[512], lease[512];
    size_t n_application = golden_read("application_item", application, sizeof application);
    struct leases *t = load_leases(application, n_application, lease,
                                   golden_read("lease_item", lease, sizeof lease));
    assert_int_equal(save_counts(t, 310, 10), 0);
    assert_int_equal(save_counts(t, 310, 10), 0);
    assert_int_equal(save_counts(t, 305, 99), SLUICE_E_INVALID);
    struct lease_write w[4];
    assert_int_equal(leases_collect_writes(t, w, 4), 1);
    leases_free(t);

    t = load_leases(application, n_application, w[0].value, w[0].len);
    free(w[0].value);
    assert_int_equal(save_counts(t, 315, 15), 0);
    assert_int_equal(leases_find(t, stream_id, 0)->counts.records_in, 15);
    assert_int_equal(leases_collect_writes(t, w, 4), 1);
    free(w[0].value);

    struct cluster_map *empty = cluster_map_new();
    empty->version = 2;
    leases_set_map(t, empty);
    cluster_map_unref(empty);
    assert_int_equal(leases_collect_writes(t, w, 4), 2);
    leases_free(t);
    t = leases_new("1", 1000);
    assert_true(leases_load(t, APPLICATION_KEY, 2, w[0].value, w[0].len, 7));
    assert_int_equal(t->retired.records_in, 15);
    free(w[0].value);
    leases_free(t);
}

/* A checkpoint's note survives a leader change and is cleared by a checkpoint without one. The
 * total size of all notes is limited. */
static void test_checkpoint_notes(void **state)
{
    (void)state;
    static const uint8_t note[LEASE_NOTE_MAX + 1] = "to be done";
    uint8_t application[512], lease[512];
    size_t n_application = golden_read("application_item", application, sizeof application);
    struct leases *t = load_leases(application, n_application, lease,
                                   golden_read("lease_item", lease, sizeof lease));
    assert_int_equal(save_checkpoint(t, 301, note, LEASE_NOTE_MAX + 1), SLUICE_E_INVALID);
    assert_int_equal(save_checkpoint(t, 301, note, LEASE_NOTE_MAX), 0);
    struct lease_write w[3];
    assert_int_equal(leases_collect_writes(t, w, 3), 1);
    leases_free(t);

    t = load_leases(application, n_application, w[0].value, w[0].len);
    free(w[0].value);
    const struct application_lease *l = leases_find(t, stream_id, 0);
    assert_int_equal(l->note_len, LEASE_NOTE_MAX);
    assert_memory_equal(l->note, note, LEASE_NOTE_MAX);
    assert_int_equal(t->notes_bytes, LEASE_NOTE_MAX);
    t->notes_bytes = LEASE_NOTES_BYTES_MAX; /* pretend that other leases use up the limit */
    assert_int_equal(save_checkpoint(t, 301, note, 5), 0);
    assert_int_equal(save_checkpoint(t, 302, NULL, 0), 0);
    assert_true(l->note_len == 0 && l->offset == 302);
    t->notes_bytes = LEASE_NOTES_BYTES_MAX;
    assert_int_equal(save_checkpoint(t, 302, note, 1), SLUICE_E_LIMIT);
    t->notes_bytes = 0;
    leases_free(t);
}

/* When a stream is removed from an application, its holders are asked to release their shards. When
 * it is added again, it resumes at its checkpoints. */
static void test_other_streams(void **state)
{
    (void)state;
    uint8_t application[512], lease[512];
    struct leases *t =
        load_leases(application, golden_read("application_item", application, sizeof application),
                    lease, golden_read("lease_item", lease, sizeof lease));
    static const uint8_t payments[16] = {8, 7};
    char *orders_only[] = {(char[]){"orders"}}, *payments_only[] = {(char[]){"payments"}},
         *wrong[] = {(char[]){"payments"}, (char[]){"none"}};
    const char *err = "";
    assert_int_equal(leases_change_streams(t, wrong, 2, &err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "does not exist"));
    assert_true(t->n_streams == 1 && !t->changed && leases_find(t, payments, 0) == NULL);
    assert_int_equal(leases_change_streams(t, payments_only, 1, &err), 0);
    assert_true(t->changed && leases_find(t, payments, 0)->in_map != NULL);
    const struct application_lease *l = leases_find(t, stream_id, 0);
    assert_true(l->in_map == NULL && l->revoking && l->offset == 300);
    assert_int_equal(save_checkpoint(t, 301, NULL, 0), 0); /* the holder's final checkpoint */

    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    struct lease_worker *w;
    m.worker = (char[]){"w1"};
    m.n_streams = 1;
    m.streams = orders_only;
    assert_int_equal(leases_sync(t, &m, 20000, 20000, &w, &err), SLUICE_E_INVALID);
    m.run = t->run; /* a worker that has already joined this run */
    assert_int_equal(leases_sync(t, &m, 20000, 20000, &w, &err), 0);
    leases_plan(t, 20000);
    assert_int_equal(leases_grant(t, w, 10, 20000), 2); /* the shards of "payments" */
    assert_true(leases_find(t, payments, 0)->worker == w);
    assert_int_equal(leases_change_streams(t, orders_only, 1, &err), 0);
    l = leases_find(t, stream_id, 0);
    assert_true(l->in_map != NULL && l->offset == 301);
    leases_free(t);
}

static void test_a_stalled_checkpoint(void **state)
{
    (void)state;
    uint8_t application[512], lease[512];
    struct leases *t =
        load_leases(application, golden_read("application_item", application, sizeof application),
                    lease, golden_read("lease_item", lease, sizeof lease));
    struct application_lease *l = leases_find(t, stream_id, 0);
    l->renewed_ms = 100000;
    l->lag_known = true;
    l->millis_behind = 90000;
    assert_int_equal(lease_stalled_ms(t, l, 100001, 100000, 60000), 0); /* no records are waiting */
    l->records_behind = 1;
    assert_int_equal(lease_stalled_ms(t, l, 100001, 100000, 60000), 90000);
    l->checkpoint_ms = 50000; /* a recent checkpoint */
    assert_int_equal(lease_stalled_ms(t, l, 100001, 100000, 60000), 0);
    l->checkpoint_ms = 0;
    l->granted_ms = 50000; /* the lease was granted recently */
    assert_int_equal(lease_stalled_ms(t, l, 100001, 100000, 60000), 0);
    l->granted_ms = 0;
    assert_int_equal(lease_stalled_ms(t, l, 200000, 200000, 60000), 0); /* the lease has expired */
    leases_free(t);
}

/* A clock jump expires no lease, but real elapsed time does. */
static void test_the_time_by_which_leases_end(void **state)
{
    (void)state;
    const uint64_t wall = 1700000000000;
    struct lease_clock c = {0};
    assert_int_equal(lease_clock_ms(&c, 5000, wall), 5000);
    assert_int_equal(lease_clock_ms(&c, 6000, wall + 1000), 6000);
    /* the monotonic clock jumps 100 s */
    assert_int_equal(lease_clock_ms(&c, 107000, wall + 2000), 7000);
    assert_int_equal(lease_clock_ms(&c, 108000, wall + 3000), 8000); /* and then runs normally */
    /* the wall clock jumps back */
    assert_int_equal(lease_clock_ms(&c, 109000, wall - 3600000), 8000);
    assert_int_equal(lease_clock_ms(&c, 110000, wall - 3599000), 9000);
    /* the wall clock jumps ahead */
    assert_int_equal(lease_clock_ms(&c, 111000, wall + 7200000), 10000);
    assert_int_equal(lease_clock_ms(&c, 171000, wall + 7260000), 70000); /* the node was paused */
    for (uint64_t i = 1; i <= 1000; i++) {                               /* one clock is 5 % slow */
        lease_clock_ms(&c, 171000 + i * 10, wall + 7260000 + i * 19 / 2);
    }
    assert_in_range(lease_clock_ms(&c, 181000, wall + 7269500), 79900, 80000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stored_bytes_stay),
        cmocka_unit_test(test_checkpoint_notes),
        cmocka_unit_test(test_checkpoint_counts),
        cmocka_unit_test(test_other_streams),
        cmocka_unit_test(test_the_time_by_which_leases_end),
        cmocka_unit_test(test_a_stalled_checkpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
