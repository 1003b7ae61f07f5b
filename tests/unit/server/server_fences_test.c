/* Tests fenced producers: contiguous batches, epochs and runs, in-flight entries, removal of
 * fences, and the encoding of entries and snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/shard/shard_state.h"
#include "tests/unit/golden.h"

static struct fence_epoch epoch_of(uint32_t shard, uint32_t epoch, uint64_t run)
{
    struct fence_epoch e = {.source = {.shard = shard}, .epoch = epoch, .run = run};
    memset(e.source.application, 0xa1, 16);
    memset(e.source.stream, 0x51, 16);
    return e;
}

static struct dedupe_key key_of(const struct fence_epoch *e, uint64_t sequence, uint64_t from)
{
    struct dedupe_key k = {.epoch = e->epoch, .sequence = sequence, .from = from};
    fence_id(&e->source, k.id);
    return k;
}

static enum dedupe_verdict decide(const struct dedupe *d, struct dedupe_key k)
{
    struct dedupe_numbers n;
    return dedupe_decide(d, &k, 1000, &n);
}

static void record(struct dedupe *d, struct dedupe_key k, uint64_t offset)
{
    struct dedupe_numbers n = {.offset = offset, .time_ms = 10, .count = 2};
    assert_true(dedupe_record(d, &k, &n));
}

static void a_batch_goes_on_from_the_last(void **state)
{
    (void)state;
    struct dedupe *d = dedupe_open(10, 1000000);
    struct fence_epoch e = epoch_of(0, 3, 1);
    /* a FENCE entry must come first */
    assert_int_equal(decide(d, key_of(&e, 5, 0)), DEDUPE_UNKNOWN);
    assert_int_equal(decide(d, key_of(&e, 0, 5)), DEDUPE_UNKNOWN);
    fences_begin(dedupe_fences(d), &e);
    assert_int_equal(decide(d, key_of(&e, 5, 1)), DEDUPE_GAP);
    assert_int_equal(decide(d, key_of(&e, 5, 0)), DEDUPE_NEW);
    record(d, key_of(&e, 5, 0), 100);
    assert_int_equal(decide(d, key_of(&e, 9, 0)), DEDUPE_GAP);
    assert_int_equal(decide(d, key_of(&e, 9, 4)), DEDUPE_GAP);
    assert_int_equal(decide(d, key_of(&e, 9, 6)), DEDUPE_GAP);
    assert_int_equal(decide(d, key_of(&e, 4, 5)), DEDUPE_OLD);
    struct dedupe_numbers n;
    struct dedupe_key again = key_of(&e, 5, 0);
    assert_int_equal(dedupe_decide(d, &again, 10, &n), DEDUPE_DUPLICATE);
    assert_int_equal(n.offset, 100);
    assert_int_equal(n.count, 2);
    assert_int_equal(decide(d, key_of(&e, 6, 5)), DEDUPE_NEW);
    dedupe_close(d);
}

static void epochs_and_runs_only_rise(void **state)
{
    (void)state;
    struct dedupe *d = dedupe_open(10, 1000000);
    struct fence_epoch old = epoch_of(0, 3, 1), next = epoch_of(0, 7, 1), run = epoch_of(0, 8, 2);
    struct fence_epoch late = epoch_of(0, 9, 1), twice = epoch_of(0, 8, 3);
    fences_begin(dedupe_fences(d), &old);
    record(d, key_of(&old, 5, 0), 100);
    assert_int_equal(decide(d, key_of(&next, 6, 5)), DEDUPE_UNKNOWN);
    fences_begin(dedupe_fences(d), &next);
    assert_int_equal(decide(d, key_of(&old, 6, 5)), DEDUPE_FENCED);
    /* even a batch that it wrote before */
    assert_int_equal(decide(d, key_of(&old, 5, 0)), DEDUPE_FENCED);
    assert_int_equal(decide(d, key_of(&next, 5, 0)), DEDUPE_OLD); /* written by an earlier epoch */
    assert_int_equal(decide(d, key_of(&next, 6, 5)), DEDUPE_NEW);
    fences_begin(dedupe_fences(d), &old);
    assert_int_equal(decide(d, key_of(&next, 6, 5)), DEDUPE_NEW);
    fences_begin(dedupe_fences(d), &run);
    assert_int_equal(decide(d, key_of(&next, 6, 5)), DEDUPE_FENCED);
    assert_int_equal(decide(d, key_of(&run, 6, 0)), DEDUPE_NEW);
    record(d, key_of(&run, 6, 0), 102);
    fences_begin(dedupe_fences(d), &late);
    fences_begin(dedupe_fences(d), &twice);
    assert_int_equal(decide(d, key_of(&run, 7, 6)), DEDUPE_NEW);
    assert_int_equal(dedupe_fences(d)->n, 1);
    dedupe_close(d);
}

static enum dedupe_verdict in_flight(struct dedupe_in_flight *f, struct dedupe *d,
                                     struct dedupe_key k, struct dedupe_pending **found)
{
    struct dedupe_numbers n;
    return dedupe_in_flight_decide(f, d, &k, 10, &n, found);
}

static void in_flight_counts_as_applied(void **state)
{
    (void)state;
    struct dedupe *d = dedupe_open(10, 1000000);
    struct dedupe_in_flight *f = calloc(1, sizeof *f);
    struct fence_epoch old = epoch_of(0, 3, 1), next = epoch_of(0, 4, 1), run = epoch_of(0, 5, 2);
    struct dedupe_pending begins, first = {.key = key_of(&old, 5, 0)}, takes_over, too_late,
                                  new_run;
    struct dedupe_pending *found = NULL;
    assert_false(dedupe_in_flight_fenced(f, d, first.key.id));
    assert_true(dedupe_in_flight_fence(f, d, &old, &begins));
    assert_true(dedupe_in_flight_fenced(f, d, first.key.id));
    assert_int_equal(in_flight(f, d, key_of(&old, 5, 4), &found), DEDUPE_GAP);
    assert_int_equal(in_flight(f, d, key_of(&old, 0, 0), &found), DEDUPE_OLD);
    assert_int_equal(in_flight(f, d, first.key, &found), DEDUPE_NEW);
    dedupe_in_flight_add(f, d, &first);
    assert_int_equal(in_flight(f, d, first.key, &found), DEDUPE_PENDING);
    assert_ptr_equal(found, &first);
    assert_int_equal(in_flight(f, d, key_of(&old, 6, 0), &found), DEDUPE_GAP);
    assert_int_equal(in_flight(f, d, key_of(&old, 6, 5), &found), DEDUPE_NEW);

    assert_true(dedupe_in_flight_fence(f, d, &next, &takes_over));
    assert_int_equal(in_flight(f, d, key_of(&old, 6, 5), &found), DEDUPE_FENCED);
    assert_int_equal(in_flight(f, d, key_of(&next, 6, 5), &found), DEDUPE_NEW);
    assert_int_equal(in_flight(f, d, key_of(&next, 5, 0), &found), DEDUPE_OLD);
    assert_false(dedupe_in_flight_fence(f, d, &old, &too_late));
    assert_true(dedupe_in_flight_fence(f, d, &run, &new_run));
    assert_int_equal(in_flight(f, d, key_of(&run, 6, 5), &found), DEDUPE_GAP);
    assert_int_equal(in_flight(f, d, key_of(&run, 6, 0), &found), DEDUPE_NEW);

    /* Apply the entries in log order. */
    fences_begin(dedupe_fences(d), &old);
    dedupe_in_flight_remove(f, &begins);
    record(d, first.key, 100);
    dedupe_in_flight_remove(f, &first);
    fences_begin(dedupe_fences(d), &next);
    dedupe_in_flight_remove(f, &takes_over);
    /* The term ends, so the new run's fence is never applied. */
    dedupe_in_flight_clear(f);
    assert_int_equal(in_flight(f, d, key_of(&run, 6, 0), &found), DEDUPE_UNKNOWN);
    assert_int_equal(in_flight(f, d, key_of(&next, 6, 5), &found), DEDUPE_NEW);
    free(f);
    dedupe_close(d);
}

static void only_what_is_gone_is_forgotten(void **state)
{
    (void)state;
    struct dedupe *d = dedupe_open(3, 1000);
    struct fences *t = dedupe_fences(d);
    for (uint32_t i = 0; i < FENCES_MAX; i++) {
        struct fence_epoch e = epoch_of(i / 2, 1, 1);
        e.source.stream[0] = (uint8_t)(i % 2);
        e.source.application[0] = (uint8_t)(i % 5);
        fences_begin(t, &e);
    }
    dedupe_expire(d, 1000000000);
    dedupe_set_bounds(d, 1, 1);
    assert_int_equal(t->n, FENCES_MAX);
    assert_int_equal(dedupe_count(d), 0);
    assert_true(fences_encoded_size(t) < 1 << 20);

    struct fence_epoch like = epoch_of(7, 1, 1);
    struct fence_source gone = {.shard = 7};
    memcpy(gone.stream, like.source.stream, 16);
    gone.stream[0] = 1;
    fences_forget(t, &gone);
    assert_int_equal(t->n, FENCES_MAX - 1);
    gone.shard = FENCE_ANY_SHARD;
    fences_forget(t, &gone);
    assert_int_equal(t->n, FENCES_MAX / 2);
    gone = (struct fence_source){.shard = FENCE_ANY_SHARD};
    memcpy(gone.application, like.source.application, 16);
    gone.application[0] = 2;
    fences_forget(t, &gone);
    assert_int_equal(t->n, FENCES_MAX / 2 - FENCES_MAX / 10);
    uint8_t id[FENCE_ID];
    for (uint32_t i = 0; i < FENCES_MAX; i++) {
        like = epoch_of(i / 2, 1, 1);
        like.source.stream[0] = (uint8_t)(i % 2);
        like.source.application[0] = (uint8_t)(i % 5);
        fence_id(&like.source, id);
        assert_int_equal(fences_find(t, id) != NULL, i % 2 == 0 && i % 5 != 2);
    }
    dedupe_close(d);
}

/* ---- encoding ---- */

/* The golden snapshot and entries re-encode to the same bytes, and the entries apply to the
 * snapshot's state. */
static void bytes_stay(void **state)
{
    (void)state;
    uint8_t fence[512], forget[512], snapshot[512], ours[SHARD_ENTRY_MAX];
    size_t n_fence = golden_read("server_shard_fuzz.fence", fence, sizeof fence),
           n_forget = golden_read("server_shard_fuzz.forget", forget, sizeof forget),
           n_snapshot = golden_read("server_shard_fuzz.fences_snapshot", snapshot, sizeof snapshot);
    struct shard_state s;
    shard_state_init(&s);
    assert_true(shard_snapshot_decode(&s, snapshot + 1, n_snapshot - 1));
    uint32_t len;
    uint8_t *again = shard_snapshot_encode(&s, &len);
    assert_int_equal(len, n_snapshot - 1);
    assert_memory_equal(again, snapshot + 1, len);
    free(again);

    struct fence_epoch first = epoch_of(0, 3, 1), second = epoch_of(1, 4, 1),
                       next = epoch_of(1, 5, 1);
    assert_int_equal(decide(s.dedupe, key_of(&first, 2 << 20, 0)), DEDUPE_DUPLICATE);
    assert_int_equal(decide(s.dedupe, key_of(&second, 5 << 20, 0)), DEDUPE_OLD);
    struct shard_entry e;
    assert_true(shard_entry_decode(&e, fence + 1, n_fence - 1));
    assert_int_equal(shard_entry_encode(&e, ours), n_fence - 1);
    assert_memory_equal(ours, fence + 1, n_fence - 1);
    assert_int_equal(e.fence.map_version, 40);
    struct shard_entry close = {.kind = SHARD_ENTRY_CLOSE, .time_ms = 5000};
    shard_state_entry(&s, &e);
    assert_int_equal(decide(s.dedupe, key_of(&second, 6 << 20, 5 << 20)), DEDUPE_FENCED);
    assert_int_equal(decide(s.dedupe, key_of(&next, 6 << 20, 5 << 20)), DEDUPE_NEW);
    shard_state_entry(&s, &close);
    e.fence.epoch = 6;
    shard_state_entry(&s, &e); /* a closed shard ignores new epochs and keeps its fences */
    assert_int_equal(decide(s.dedupe, key_of(&next, 6 << 20, 5 << 20)), DEDUPE_NEW);

    assert_true(shard_entry_decode(&e, forget + 1, n_forget - 1));
    assert_int_equal(shard_entry_encode(&e, ours), n_forget - 1);
    assert_memory_equal(ours, forget + 1, n_forget - 1);
    shard_state_entry(&s, &e);
    assert_int_equal(dedupe_fences(s.dedupe)->n, 0);
    again = shard_snapshot_encode(&s, &len);
    assert_int_equal(get_u16(again), 1); /* format 1, which every version reads */
    free(again);
    shard_state_deinit(&s);
}

static void bad_bytes_are_refused(void **state)
{
    (void)state;
    uint8_t entry[512], snapshot[512];
    size_t n = golden_read("server_shard_fuzz.fence", entry, sizeof entry) - 1,
           n_snapshot =
               golden_read("server_shard_fuzz.fences_snapshot", snapshot, sizeof snapshot) - 1;
    struct shard_entry e;
    for (size_t cut = 0; cut < n; cut++) {
        assert_false(shard_entry_decode(&e, entry + 1, cut));
    }
    assert_false(shard_entry_decode(&e, entry + 1, n + 1));
    memset(entry + 1 + SHARD_ENTRY_HEADER + FENCE_SOURCE_SIZE, 0, 4);
    assert_false(shard_entry_decode(&e, entry + 1, n)); /* epochs begin at 1 */
    for (size_t i = 1; i <= n_snapshot; i++) {
        struct shard_state s;
        shard_state_init(&s);
        snapshot[i] ^= 0x10;
        assert_false(shard_snapshot_decode(&s, snapshot + 1, n_snapshot));
        snapshot[i] ^= 0x10;
        shard_state_deinit(&s);
    }
    struct fences t = {0};
    uint8_t *part = snapshot + 1 + n_snapshot - 8 - 168;
    assert_true(fences_decode(&t, part, 168));
    fences_deinit(&t);
    assert_false(fences_decode(&t, part, 167));
    fences_deinit(&t);
    memcpy(part + 84, part, 84);
    assert_false(fences_decode(&t, part, 168)); /* a duplicate fence */
    fences_deinit(&t);
}

static void routings_keep_their_bytes(void **state)
{
    (void)state;
    uint8_t entry[512], stored[512], ours[512];
    size_t n = golden_read("server_shard_fuzz.fence_routing", entry, sizeof entry) - 1;
    size_t n_stored = golden_read("shard_fence_routing", stored, sizeof stored);
    struct shard_entry e;
    assert_false(shard_entry_decode(&e, entry + 1, n - 1));
    assert_true(shard_entry_decode(&e, entry + 1, n));
    assert_true(e.fence.routing.generation == 2 && e.fence.routing.partitions == 4);
    assert_true(e.fence.routing.last_shard == 3 && e.fence.routing.since == 256);
    assert_int_equal(shard_entry_encode(&e, ours), n);
    assert_memory_equal(ours, entry + 1, n);
    struct fences t = {0};
    assert_false(fences_decode(&t, stored, n_stored - 1));
    assert_true(fences_decode(&t, stored, n_stored));
    assert_true(t.n == 1 && t.v[0]->count == 3 && t.v[0]->current.routing.since == 256);
    assert_int_equal(fences_encoded_size(&t), n_stored);
    fences_encode(&t, ours);
    assert_memory_equal(ours, stored, n_stored);
    fences_deinit(&t);
}

static uint32_t begin_with_routing(struct fences *t, uint32_t epoch, uint64_t run,
                                   uint32_t generation)
{
    struct fence_epoch e = epoch_of(0, epoch, run);
    e.routing.generation = generation;
    fences_begin(t, &e);
    return t->v[0]->current.routing.generation;
}

static void a_routing_only_gives_way_to_a_newer_one(void **state)
{
    (void)state;
    struct fences t = {0};
    assert_int_equal(begin_with_routing(&t, 1, 1, 0), 0);
    t.v[0]->last = 9;
    assert_int_equal(begin_with_routing(&t, 2, 1, 1), 0); /* the batches remain recognizably old */
    assert_int_equal(begin_with_routing(&t, 2, 1, 3), 3);
    assert_int_equal(begin_with_routing(&t, 2, 1, 2), 3);
    assert_int_equal(begin_with_routing(&t, 1, 1, 4), 3);
    assert_int_equal(begin_with_routing(&t, 3, 1, 1), 3);
    assert_int_equal(begin_with_routing(&t, 4, 2, 1), 1);
    fences_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_batch_goes_on_from_the_last),
        cmocka_unit_test(epochs_and_runs_only_rise),
        cmocka_unit_test(in_flight_counts_as_applied),
        cmocka_unit_test(only_what_is_gone_is_forgotten),
        cmocka_unit_test(bytes_stay),
        cmocka_unit_test(routings_keep_their_bytes),
        cmocka_unit_test(a_routing_only_gives_way_to_a_newer_one),
        cmocka_unit_test(bad_bytes_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
