/* Tests a stream's scaling history: 30 days of peaks and the latest decisions. Shared copies are
 * immutable, and truncated encodings are rejected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_scaling.h"
#include "tests/unit/golden.h"

static void add_peak(struct map_scaling **s, uint32_t day, uint32_t kib, uint32_t records)
{
    map_scaling_peak(
        s, &(struct scaling_peak){.day = day, .kib_per_s = kib, .records_per_s = records});
}

static void peaks_rise_and_grow_old(void **state)
{
    (void)state;
    struct map_scaling *s = NULL;
    add_peak(&s, 100, 10, 500);
    add_peak(&s, 100, 20, 400);
    assert_int_equal(s->n_peaks, 1);
    assert_int_equal(s->peaks[0].kib_per_s, 20);
    assert_int_equal(s->peaks[0].records_per_s, 500);
    for (uint32_t day = 101; day < 140; day++) {
        add_peak(&s, day, day, 0);
    }
    assert_int_equal(s->n_peaks, SCALING_DAYS);
    assert_int_equal(s->peaks[0].day, 110);
    add_peak(&s, 50, 1000, 1000); /* too old to count */
    assert_int_equal(s->peaks[0].day, 110);
    add_peak(&s, 120, 5000, 0); /* the clock went backwards */
    assert_int_equal(s->peaks[10].kib_per_s, 5000);
    map_scaling_unref(s);
}

static void readers_keep_what_they_have(void **state)
{
    (void)state;
    struct map_scaling *s = NULL;
    add_peak(&s, 1, 10, 0);
    struct map_scaling *seen = map_scaling_ref(s);
    add_peak(&s, 1, 99, 0);
    assert_int_equal(seen->peaks[0].kib_per_s, 10);
    map_scaling_unref(seen);
    map_scaling_unref(s);
}

static void the_last_decisions_are_kept(void **state)
{
    (void)state;
    struct map_scaling *s = NULL;
    for (uint32_t i = 1; i <= 25; i++) {
        map_scaling_decided(
            &s, &(struct scaling_decision){.ms = i, .n_parents = i % 2 ? 1 : 2, .shard = i});
    }
    assert_int_equal(s->n_decisions, SCALING_DECISIONS);
    assert_int_equal(s->decisions[0].shard, 16);
    assert_int_equal(s->split_ms, 25);
    map_scaling_unref(s);
}

static void goes_into_snapshots(void **state)
{
    (void)state;
    struct map_scaling *s = NULL;
    add_peak(&s, 7, 11, 13);
    add_peak(&s, 8, 17, 19);
    map_scaling_decided(&s, &(struct scaling_decision){
                                .ms = 23, .reason = SCALING_COLD, .n_parents = 2, .shard = 29});
    struct out_buffer out = {0};
    map_scaling_encode(s, &out);
    struct cursor c = {.p = out.data, .left = out.len};
    struct map_scaling *back = map_scaling_decode(&c);
    assert_false(c.bad);
    assert_int_equal(c.left, 0);
    assert_memory_equal(back->peaks, s->peaks, sizeof s->peaks);
    assert_memory_equal(back->decisions, s->decisions, sizeof s->decisions);
    map_scaling_unref(back);
    for (size_t n = 0; n < out.len; n++) {
        c = (struct cursor){.p = out.data, .left = n};
        map_scaling_unref(map_scaling_decode(&c));
        assert_true(c.bad);
    }
    free(out.data);
    map_scaling_unref(s);
}

static void limits_have_a_stored_format(void **state)
{
    (void)state;
    uint8_t bytes[1024];
    size_t n = golden_read("server_controller_fuzz.limits", bytes, sizeof bytes);
    struct controller_machine *m = controller_machine_new();
    for (const uint8_t *p = bytes + 1; p < bytes + n; p += 2 + get_u16(p)) {
        struct controller_result r;
        assert_int_equal(controller_machine_apply(m, m->index + 1, p + 2, get_u16(p), &r), 0);
        assert_int_equal(r.code, 0);
    }
    struct out_buffer out = {0};
    map_scaling_encode(m->streams[0]->scaling, &out);
    n = golden_read("server_scaling_limits", bytes, sizeof bytes);
    assert_int_equal(out.len, n);
    assert_memory_equal(out.data, bytes, n);
    for (size_t len = 0; len <= n; len++) {
        struct cursor c = {.p = bytes, .left = len};
        struct map_scaling *s = map_scaling_decode(&c);
        assert_int_equal(c.bad, len < n);
        assert_true(c.bad ||
                    (s->limits.max_shards == 12 && s->limits.merges_paused_until_ms == 7000));
        map_scaling_unref(s);
    }
    out_free(&out);
    controller_machine_free(m);
}

static void readers_have_a_stored_format(void **state)
{
    (void)state;
    static const uint8_t expected[] = {[9] = 64, [10] = 0x58, [11] = 0x1b, [18] = 1};
    struct map_scaling *s = NULL;
    map_scaling_record_readers(&s, 7000);
    assert_int_equal(map_scaling_read_pause_end_ms(s), 7000);
    struct out_buffer out = {0};
    map_scaling_encode(s, &out);
    assert_int_equal(out.len, sizeof expected);
    out.len = 0;
    map_scaling_ignore_readers(&s, true);
    assert_int_equal(map_scaling_read_pause_end_ms(s), 0);
    map_scaling_encode(s, &out);
    assert_int_equal(out.len, sizeof expected);
    assert_memory_equal(out.data, expected, sizeof expected);
    for (size_t len = 0; len <= sizeof expected; len++) {
        struct cursor c = {.p = expected, .left = len};
        map_scaling_unref(s);
        s = map_scaling_decode(&c);
        assert_int_equal(c.bad, len < sizeof expected);
    }
    assert_true(s->limits.read_until_ms == 7000 && s->limits.ignores_readers);
    map_scaling_unref(s);
    out_free(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peaks_rise_and_grow_old),
        cmocka_unit_test(readers_keep_what_they_have),
        cmocka_unit_test(the_last_decisions_are_kept),
        cmocka_unit_test(goes_into_snapshots),
        cmocka_unit_test(limits_have_a_stored_format),
        cmocka_unit_test(readers_have_a_stored_format),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
