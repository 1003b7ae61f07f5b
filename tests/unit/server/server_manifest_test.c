/* Tests the formats of the object store and the manifest's state machine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/tiering/shard/extent.h"
#include "server/tiering/shard/replacement.h"
#include "server/shard/shard_state.h"
#include "tests/unit/golden.h"

static const struct extent_shard SHARD = {.stream_id = {1, 2, 3}, .shard = 7};

static void assert_golden(const char *name, const void *data, size_t len)
{
    uint8_t expected[4096];
    assert_int_equal(golden_read(name, expected, sizeof expected), len);
    assert_memory_equal(expected, data, len);
}

static bool add_batch(struct extent_builder *b, const struct extent_shard *shard, uint64_t offset,
                      uint64_t time_ms)
{
    struct batch_builder records;
    struct hash128 hash = {{0}};
    void *batch;
    size_t len;
    batch_builder_init(&records);
    assert_int_equal(batch_builder_add(&records, "k", 1, "one", 3, &hash, false), 0);
    assert_int_equal(batch_builder_add(&records, "k", 1, "two", 3, &hash, false), 0);
    struct batch_identity identity = {.stream_id = shard->stream_id, .shard = shard->shard};
    assert_int_equal(batch_builder_finish(&records, &identity, false, &batch, &len), 0);
    batch_stamp(batch, offset, time_ms, 1, 1);
    bool added = extent_builder_add(b, batch, len);
    free(batch);
    batch_builder_deinit(&records);
    return added;
}

/* Three batches in two blocks. The log's time was set back before the last one. */
static struct out_buffer make_extent(struct object_ref *ref)
{
    struct extent_builder b;
    extent_builder_init(&b, &SHARD, 4096);
    assert_true(add_batch(&b, &SHARD, 10, 1000));
    assert_false(add_batch(&b, &SHARD, 13, 1000));
    assert_false(add_batch(&b, &(struct extent_shard){.shard = 7}, 12, 1000));
    assert_true(add_batch(&b, &SHARD, 12, 9000));
    assert_true(add_batch(&b, &SHARD, 14, 2000));
    extent_builder_finish(&b, 0x1122334455667788, ref);
    return b.out;
}

static bool extent_is_intact(const struct object_ref *ref, const uint8_t *object)
{
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    uint32_t n = extent_index_decode(ref, &SHARD, object + ref->bytes, ref->meta_len, blocks);
    for (uint32_t i = 0; i < n; i++) {
        if (extent_block_verify(&blocks[i], &SHARD, object + blocks[i].position) == 0) {
            return false;
        }
    }
    return n > 0;
}

static void a_replacement_stands_for_one_lost_extent(void **state)
{
    (void)state;
    struct object_ref lost;
    struct out_buffer object = make_extent(&lost);
    object_meta_make_replacement(&lost, object.data + lost.bytes, lost.meta_len);
    assert_golden("extent_replacement", object.data + lost.bytes, lost.meta_len);
    assert_true(extent_is_intact(&lost, object.data));
    for (size_t i = 0; i < object.len; i++) {
        object.data[i] ^= 1;
        assert_false(extent_is_intact(&lost, object.data));
        object.data[i] ^= 1;
    }
    lost.checksum++;
    assert_false(extent_is_intact(&lost, object.data));
    out_free(&object);
}

static void an_extent_has_its_batches_and_ordered_times(void **state)
{
    (void)state;
    struct object_ref ref;
    struct out_buffer object = make_extent(&ref);
    assert_golden("extent", object.data, object.len);
    assert_true(ref.from == 10 && ref.to == 16 && ref.first_ms == 1000 && ref.last_ms == 2000);
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    assert_int_equal(
        extent_index_decode(&ref, &SHARD, object.data + ref.bytes, ref.meta_len, blocks), 2);
    assert_true(blocks[0].to == 14 && blocks[0].last_ms == 2000 && blocks[1].to == 16);
    assert_int_equal(extent_block_verify(&blocks[0], &SHARD, object.data), 2);
    out_free(&object);
}

static void every_flipped_bit_of_an_extent_is_detected(void **state)
{
    (void)state;
    struct object_ref ref;
    struct out_buffer object = make_extent(&ref);
    assert_true(extent_is_intact(&ref, object.data));
    for (size_t bit = 0; bit < 8 * object.len; bit++) {
        object.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_false(extent_is_intact(&ref, object.data));
        object.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    out_free(&object);
}

/* Offsets are reused after a loss was accepted, so a valid batch can still be the wrong one. */
static void another_batch_at_the_same_offset_is_detected(void **state)
{
    (void)state;
    struct object_ref ref;
    struct out_buffer object = make_extent(&ref);
    batch_stamp(object.data, 10, 1001, 1, 1);
    assert_false(extent_is_intact(&ref, object.data));
    out_free(&object);
}

static void names_sort_by_offset_and_are_parsed_strictly(void **state)
{
    (void)state;
    char name[OBJECT_REF_NAME_MAX];
    struct object_ref ref = {.from = 9, .to = 0x100, .owner = 2, .checksum = 0xabc, .level = 1};
    object_ref_name(&ref, name);
    assert_string_equal(name, "0000000000000009-0000000000000100-00000002-0000000000000abc.page");
    struct object_ref parsed;
    assert_true(object_ref_parse_name(&parsed, name));
    assert_true(parsed.from == 9 && parsed.to == 0x100 && parsed.owner == 2);
    const char *others[] = {"",
                            "notes.txt",
                            "0000000000000009-0000000000000100-00000002",
                            "0000000000000009-0000000000000100-00000002-0000000000000abc.bak",
                            "0000000000000009-0000000000000009-00000002-0000000000000abc",
                            "0000000000000009-0000000000000100-00000002-0000000000000ABC"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_false(object_ref_parse_name(&parsed, others[i]));
    }
}

/* ---- the state machine ---- */

static void apply(struct shard_state *s, struct shard_entry e)
{
    uint8_t bytes[SHARD_ENTRY_MAX];
    struct shard_entry decoded;
    size_t len = shard_entry_encode(&e, bytes);
    assert_false(shard_entry_decode(&decoded, bytes, len - 1));
    assert_true(shard_entry_decode(&decoded, bytes, len));
    shard_state_entry(s, &decoded);
}

static void open_shard(struct shard_state *s, uint32_t records)
{
    shard_state_init(s);
    apply(s, (struct shard_entry){
                 .kind = SHARD_ENTRY_OPEN,
                 .identity = {.group = 2, .shard = SHARD.shard},
                 .settings = {.retention_hours = 24, .record_max = 100, .producers_max = 1}});
    shard_state_batch(s, &(struct batch_header){.record_count = records, .time_ms = records});
}

/* The records' times equal their offsets. */
static void store(struct shard_state *s, uint64_t from, uint64_t to)
{
    apply(s, (struct shard_entry){.kind = SHARD_ENTRY_STORED,
                                  .object = {.from = from,
                                             .to = to,
                                             .first_ms = from,
                                             .last_ms = to - 1,
                                             .bytes = 100 * (to - from),
                                             .checksum = from ^ to << 32,
                                             .owner = 1,
                                             .meta_len = 76}});
}

static struct shard_entry page_entry(const struct shard_state *s, uint32_t count)
{
    struct shard_entry e = {.kind = SHARD_ENTRY_PAGED, .salt = 5};
    uint32_t at = manifest_find_page(&s->manifest, count);
    assert_true(at < s->manifest.n);
    free(manifest_page_encode(&s->manifest, at, count, e.salt, &e.object));
    return e;
}

static void only_an_extent_that_continues_the_manifest_is_added(void **state)
{
    (void)state;
    struct shard_state s;
    open_shard(&s, 100);
    store(&s, 10, 20);
    store(&s, 0, 101);
    assert_int_equal(s.manifest.stored, 0);
    store(&s, 0, 10);
    store(&s, 0, 10);
    assert_true(s.manifest.stored == 10 && s.manifest.n == 1);
    apply(&s, (struct shard_entry){.kind = SHARD_ENTRY_TRIM, .trim = 15});
    assert_true(s.manifest.released == 15 && s.manifest.stored == 15 && s.manifest.n == 0);
    store(&s, 10, 20);
    assert_int_equal(s.manifest.stored, 20);
    assert_int_equal(manifest_bytes(&s.manifest, s.first, 20), 500);
    shard_state_deinit(&s);
}

static void nothing_unstored_is_released_and_nothing_released_is_retracted(void **state)
{
    (void)state;
    struct shard_state s;
    open_shard(&s, 100);
    store(&s, 0, 10);
    apply(&s, (struct shard_entry){.kind = SHARD_ENTRY_RELEASE, .offset = 50});
    assert_true(s.first == 0 && s.manifest.released == 10);
    store(&s, 10, 20);
    apply(&s, (struct shard_entry){.kind = SHARD_ENTRY_RETRACT, .offset = 0});
    assert_true(s.manifest.stored == 10 && s.manifest.n == 1);
    shard_state_deinit(&s);
}

static void a_page_replaces_only_the_references_that_it_has(void **state)
{
    (void)state;
    struct shard_state s;
    open_shard(&s, 100);
    store(&s, 0, 10);
    store(&s, 10, 20);
    struct shard_entry stale = page_entry(&s, 2);
    apply(&s, (struct shard_entry){.kind = SHARD_ENTRY_RETRACT, .offset = 10});
    store(&s, 10, 25);
    apply(&s, stale);
    assert_int_equal(s.manifest.n, 2);

    struct object_ref ref, refs[MANIFEST_PAGE_REFS];
    uint8_t *page = manifest_page_encode(&s.manifest, 0, 2, 5, &ref);
    assert_golden("manifest_page", page, ref.meta_len);
    assert_int_equal(manifest_page_decode(&ref, page, ref.meta_len, refs), 2);
    assert_int_equal(refs[1].to, 25);
    object_meta_make_replacement(&ref, page, ref.meta_len);
    assert_golden("manifest_page_replacement", page, ref.meta_len);
    assert_int_equal(manifest_page_decode(&ref, page, ref.meta_len, refs), 2);
    page[ref.meta_len / 2] ^= 1;
    assert_int_equal(manifest_page_decode(&ref, page, ref.meta_len, refs), 0);
    free(page);

    apply(&s, page_entry(&s, 2));
    assert_true(s.manifest.n == 1 && s.manifest.refs[0].level == 1);
    store(&s, 25, 30);
    apply(&s, (struct shard_entry){.kind = SHARD_ENTRY_RELEASE, .trim = 3, .offset = 10});
    uint32_t len;
    uint64_t first, next;
    uint8_t *snapshot = shard_snapshot_encode(&s, &len);
    assert_golden("shard_snapshot_manifest", snapshot, len);
    assert_true(shard_snapshot_range(snapshot, len, &first, &next));
    assert_true(s.first == 3 && first == 10 && next == 100);
    free(snapshot);
    shard_state_deinit(&s);
}

static void a_million_extents_need_few_references(void **state)
{
    (void)state;
    enum { EXTENTS = 1000000 };
    struct shard_manifest m = {0};
    for (uint64_t i = 0; i < EXTENTS; i++) {
        manifest_add(&m, &(struct object_ref){.from = i, .to = i + 1, .bytes = 1}, 0);
        uint32_t at;
        while ((i + 1) % MANIFEST_PAGE_REFS == 0 &&
               (at = manifest_find_page(&m, MANIFEST_PAGE_REFS)) < m.n) {
            struct object_ref page;
            free(manifest_page_encode(&m, at, MANIFEST_PAGE_REFS, i, &page));
            manifest_add_page(&m, &page, i);
        }
    }
    assert_int_equal(manifest_bytes(&m, 0, EXTENTS), EXTENTS);
    assert_int_equal(m.n, 3 + 52 + 9); /* the digits of a million in base 64 */
    manifest_deinit(&m);
}

static uint64_t draw(uint64_t *seed, uint64_t below)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (*seed >> 33) % below;
}

static void apply_random_entry(struct shard_state *s, uint64_t *seed)
{
    const struct shard_manifest *m = &s->manifest;
    uint64_t offset = s->first + draw(seed, m->stored - s->first + 3);
    uint64_t from = m->stored + 1 - min_u64(m->stored + 1, draw(seed, 4));
    switch (draw(seed, 40)) {
    case 0:
        apply(s, (struct shard_entry){.kind = SHARD_ENTRY_TRIM, .trim = offset});
        break;
    case 1:
        apply(s, (struct shard_entry){.kind = SHARD_ENTRY_RELEASE, .offset = offset});
        break;
    case 2:
        apply(s, (struct shard_entry){.kind = SHARD_ENTRY_RETRACT, .offset = offset});
        break;
    case 3:
        apply(s, (struct shard_entry){.kind = SHARD_ENTRY_CLOCK, .time_ms = offset});
        break;
    case 4:
        apply(s, (struct shard_entry){.kind = SHARD_ENTRY_TICK, .time_ms = s->next});
        break;
    default:
        store(s, from, from + 1 + draw(seed, 9));
    }
    if (manifest_find_page(m, 3) < m->n && draw(seed, 3) == 0) {
        apply(s, page_entry(s, 3));
    }
}

static void any_log_gives_a_gapless_manifest_that_its_snapshot_restores(void **state)
{
    (void)state;
    for (uint64_t run = 1; run <= 20; run++) {
        uint64_t seed = run;
        struct shard_state s, copy;
        const struct shard_manifest *m = &s.manifest;
        open_shard(&s, 100000);
        for (unsigned step = 0; step < 1000; step++) {
            apply_random_entry(&s, &seed);
            assert_true(s.first <= m->released && m->released <= m->stored);
            assert_int_equal(m->n == 0, s.first == m->stored);
            for (uint32_t i = 1; i < m->n; i++) {
                assert_true(m->refs[i - 1].last_ms <= m->refs[i].first_ms);
            }
            uint32_t len, len_again;
            uint8_t *snapshot = shard_snapshot_encode(&s, &len);
            shard_state_init(&copy);
            assert_true(shard_snapshot_decode(&copy, snapshot, len));
            assert_true(copy.manifest.released == m->released && copy.manifest.stored == m->stored);
            uint8_t *again = shard_snapshot_encode(&copy, &len_again);
            assert_int_equal(len, len_again);
            assert_memory_equal(snapshot, again, len);
            free(again);
            free(snapshot);
            shard_state_deinit(&copy);
        }
        shard_state_deinit(&s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replacement_stands_for_one_lost_extent),
        cmocka_unit_test(an_extent_has_its_batches_and_ordered_times),
        cmocka_unit_test(every_flipped_bit_of_an_extent_is_detected),
        cmocka_unit_test(another_batch_at_the_same_offset_is_detected),
        cmocka_unit_test(names_sort_by_offset_and_are_parsed_strictly),
        cmocka_unit_test(only_an_extent_that_continues_the_manifest_is_added),
        cmocka_unit_test(nothing_unstored_is_released_and_nothing_released_is_retracted),
        cmocka_unit_test(a_page_replaces_only_the_references_that_it_has),
        cmocka_unit_test(a_million_extents_need_few_references),
        cmocka_unit_test(any_log_gives_a_gapless_manifest_that_its_snapshot_restores)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
