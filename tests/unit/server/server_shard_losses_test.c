/* The list of a restored shard's losses, its placeholders, and the scan of a damaged object. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/shard/shard_losses.h"
#include "server/shard/shard_state.h"
#include "server/tiering/shard/object_scan.h"
#include "tests/unit/golden.h"

static const struct extent_shard SHARD = {.stream_id = {1, 2, 3}, .shard = 7};

static void add_loss(struct shard_losses **list, const char *object, enum loss_outcome outcome,
                     uint64_t from, uint64_t to)
{
    struct shard_loss loss = {.outcome = outcome, .missing = true, .from = from, .to = to};
    snprintf(loss.object, sizeof loss.object, "%s", object);
    shard_losses_add(list, &loss);
}

static void assert_golden(const char *name, const void *data, size_t len)
{
    uint8_t expected[1024];
    assert_int_equal(golden_read(name, expected, sizeof expected), len);
    assert_memory_equal(expected, data, len);
}

static void a_snapshot_keeps_the_losses_unless_they_are_local(void **state)
{
    (void)state;
    struct shard_state s, copy;
    uint32_t len, without;
    shard_state_init(&s);
    shard_state_init(&copy);
    free(shard_snapshot_encode(&s, &without));
    add_loss(&s.losses, "tails/a", LOSS_REPAIRED, 0, 0);
    add_loss(&s.losses, "tails/a", LOSS_FILLED, 10, 20);
    add_loss(&s.losses, "tails/a", LOSS_FILLED, 20, 25);
    add_loss(&s.losses, "tails/a", LOSS_REPAIRED, 0, 0);
    add_loss(&s.losses, "extents/b", LOSS_ABSENT, 2, 5);
    s.losses->time_ms = 1000;
    uint8_t *snapshot = shard_snapshot_encode(&s, &len);
    assert_golden("shard_snapshot_losses", snapshot, len);
    assert_true(shard_snapshot_decode(&copy, snapshot, len));
    assert_true(copy.losses->n == 2 && copy.losses->time_ms == 1000);
    assert_string_equal(shard_losses_find(copy.losses, 24)->object, "tails/a");
    assert_null(shard_losses_find(copy.losses, 5));
    free(snapshot);
    s.losses->local = true;
    free(shard_snapshot_encode(&s, &len));
    assert_int_equal(len, without);
    shard_state_deinit(&s);
    shard_state_deinit(&copy);
}

static void a_snapshot_keeps_lost_decisions(void **state)
{
    (void)state;
    struct shard_state s, copy;
    uint32_t len;
    shard_state_init(&s);
    shard_state_init(&copy);
    s.next = 9;
    add_loss(&s.losses, "tails/a", LOSS_DECISIONS, 0, 0);
    transactions_abort_range(&s.transactions, 2, 6);
    uint8_t *snapshot = shard_snapshot_encode(&s, &len);
    assert_golden("shard_snapshot_lost_decisions", snapshot, len);
    assert_true(shard_snapshot_decode(&copy, snapshot, len));
    assert_true(copy.losses->n == 1 && copy.losses->v[0].outcome == LOSS_DECISIONS);
    assert_int_equal(copy.transactions->n_ranges, 1);
    assert_memory_equal(copy.transactions->ranges, s.transactions->ranges,
                        sizeof(struct aborted_range));
    free(snapshot);
    shard_state_deinit(&s);
    shard_state_deinit(&copy);
}

static void a_copy_saves_its_losses_and_keeps_restoring(void **state)
{
    (void)state;
    struct shard_state leader, replica;
    const struct shard_entry begin = {.kind = SHARD_ENTRY_RESTORING, .offset = 10};
    shard_state_init(&leader);
    shard_state_init(&replica);
    shard_state_entry(&leader, &begin);
    shard_state_entry(&replica, &begin);
    add_loss(&leader.losses, "tails/a", LOSS_OLDER_TRIM, 0, 0);
    add_loss(&leader.losses, "tails/b", LOSS_FILLED, 10, 20);
    leader.losses->time_ms = 1000;
    uint32_t len;
    uint8_t *snapshot = shard_snapshot_encode(&leader, &len), entry[512];
    shard_entry_restored(entry);
    memcpy(entry + SHARD_ENTRY_HEADER, snapshot, len);
    assert_golden("shard_copy_losses", entry, SHARD_ENTRY_HEADER + len);

    struct shard_entry e;
    assert_true(shard_entry_decode(&e, entry, SHARD_ENTRY_HEADER + len));
    shard_state_entry(&replica, &e);
    assert_true(replica.restoring && !replica.opened && replica.next == 10);
    assert_true(replica.losses->n == 2 && replica.losses->v[0].outcome == LOSS_OLDER_TRIM);
    assert_string_equal(shard_losses_find(replica.losses, 19)->object, "tails/b");
    free(snapshot);
    shard_state_deinit(&leader);
    shard_state_deinit(&replica);
}

static void a_full_list_still_covers_every_lost_record(void **state)
{
    (void)state;
    struct shard_losses *list = NULL;
    const uint64_t n = 3 * (uint64_t)SHARD_LOSSES_MAX;
    uint64_t records = 0;
    add_loss(&list, "section", LOSS_NO_STATE, 0, 0);
    for (uint64_t i = 0; i < n; i++) { /* groups of four adjacent ranges */
        char name[20];
        snprintf(name, sizeof name, "%u", (unsigned)i);
        add_loss(&list, name, LOSS_ABSENT, i + i / 4, i + i / 4 + 1);
    }
    assert_int_equal(list->n, SHARD_LOSSES_MAX);
    for (uint32_t i = 0; i < list->n; i++) {
        records += list->v[i].to - list->v[i].from;
    }
    assert_true(records == n && list->v[0].outcome == LOSS_NO_STATE);
    for (uint64_t i = 0; i < n; i++) {
        assert_non_null(shard_losses_find(list, i + i / 4));
    }
    free(list);
}

static void a_placeholder_is_a_valid_batch(void **state)
{
    (void)state;
    uint8_t batch[LOST_BATCH_SIZE];
    struct batch_header h = {
        .first_offset = 5, .record_count = BATCH_RECORDS_MAX, .time_ms = 9, .shard = 7};
    lost_batch_make(&h, batch);
    assert_golden("lost_batch", batch, sizeof batch);
    assert_int_equal(batch_header_decode(&h, batch, sizeof batch, false, NULL), 0);
    assert_true(batch_body_ok(batch, sizeof batch) && lost_batch_is(batch, sizeof batch));
}

static void append_batch(struct out_buffer *out, uint64_t offset, const void *data, size_t n)
{
    struct batch_builder b;
    const struct batch_identity id = {.stream_id = SHARD.stream_id, .shard = SHARD.shard};
    void *batch;
    size_t len;
    batch_builder_init(&b);
    assert_int_equal(batch_builder_add(&b, "k", 1, data, n, &(struct hash128){{0}}, false), 0);
    assert_int_equal(batch_builder_finish(&b, &id, false, &batch, &len), 0);
    batch_stamp(batch, offset, 1000, 1, 1);
    out_append(out, batch, len);
    free(batch);
    batch_builder_deinit(&b);
}

/* F8 */
static void a_scan_takes_no_record_for_a_batch(void **state)
{
    (void)state;
    struct out_buffer forged = {0}, object = {0};
    struct object_scan scan = {.key_id = (const uint8_t[16]){9}};
    append_batch(&forged, 77, "x", 1);
    append_batch(&object, 0, "x", 1);
    size_t begin = object.len;
    append_batch(&object, 1, forged.data, forged.len);
    size_t end = object.len;
    append_batch(&object, 2, "x", 1);
    object_scan_run(&scan, object.data, object.len);
    assert_true(scan.n_runs == 0 && !scan.damaged);
    scan.plain = true;
    for (size_t at = begin; at < end; at++) {
        bool in_length = at >= begin + 4 && at < begin + 8;
        object.data[at] ^= 0x10;
        object_scan_clear(&scan);
        object_scan_run(&scan, object.data, object.len);
        assert_true(scan.damaged && scan.n_runs == (in_length ? 1 : 2) && scan.runs[0].to == 1);
        assert_true(in_length || scan.runs[1].from == 2);
        object.data[at] ^= 0x10;
    }
    object_scan_clear(&scan);
    out_free(&forged);
    out_free(&object);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_snapshot_keeps_the_losses_unless_they_are_local),
        cmocka_unit_test(a_copy_saves_its_losses_and_keeps_restoring),
        cmocka_unit_test(a_full_list_still_covers_every_lost_record),
        cmocka_unit_test(a_placeholder_is_a_valid_batch),
        cmocka_unit_test(a_scan_takes_no_record_for_a_batch),
        cmocka_unit_test(a_snapshot_keeps_lost_decisions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
