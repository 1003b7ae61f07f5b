/* Tests shard heat: heat_cuts() splits the load in half, and hot keys are detected. */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <cmocka.h>

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/shard/heat.h"

enum { KEYS = 1 << 20, SEEDS = 75, BATCHES_PER_S = 20 };

static const struct hash128 highest = {{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
                                        0xff, 0xff, 0xff, 0xff, 0xff, 0xff}};
static const struct hash128 lowest;

static uint64_t next_random(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15u;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

/* Returns a hash key with the given upper 64 bits, which is enough for these tests. */
static struct hash128 hash_of(uint64_t high)
{
    struct hash128 h = {{0}};
    put_u64(h.b, __builtin_bswap64(high));
    return h;
}

static uint64_t high_of(const struct hash128 *h)
{
    return __builtin_bswap64(get_u64(h->b));
}

static struct heat *heat_of(const struct hash128 *first, const struct hash128 *last,
                            uint64_t since_ms, bool names)
{
    return heat_new(&(struct heat_options){.first = *first,
                                           .last = *last,
                                           .limits = {WRITE_BYTES_DEFAULT, WRITE_RECORDS_DEFAULT},
                                           .since_ms = since_ms,
                                           .names = names});
}

/* Returns a batch header with the total records and bytes that the samples represent. */
static struct batch_header batch_of(const struct batch_draw *draws, unsigned n)
{
    double bytes = 0, records = 0;
    for (unsigned i = 0; i < n; i++) {
        bytes += draws[i].bytes;
        records += draws[i].records;
    }
    return (struct batch_header){.record_count = (uint32_t)records,
                                 .raw_len = (uint32_t)(bytes + records * BATCH_RECORD_HEADER)};
}

/* Adds a batch with the given key samples. Returns false if the batch was not chosen for
 * sampling. */
static bool add_batch(struct heat *h, uint64_t now_ms, const struct batch_draw *draws, unsigned n)
{
    struct batch_header batch = batch_of(draws, n);
    struct batch_draws *to = heat_begin_batch(h, now_ms);
    if (to != NULL) {
        to->n = n;
        memcpy(to->draws, draws, n * sizeof *draws);
    }
    heat_add(h, &batch, false);
    return to != NULL;
}

/* Adds a batch of one record. */
static void add_record(struct heat *h, uint64_t now_ms, uint64_t high, unsigned bytes)
{
    struct batch_draw d = {.hash = hash_of(high), .bytes = (float)bytes, .records = 1};
    add_batch(h, now_ms, &d, 1);
}

/* ---- a million keys ---- */

/* A load distribution over KEYS keys. Key i has hash key (i + rotation) % KEYS << 44. before[i] is
 * the share of the load on keys below i. */
struct key_load {
    double before[KEYS + 1];
    unsigned hot; /* number of keys with more than a tenth of the load */
};

static double share_of(const struct key_load *l, uint32_t key)
{
    return l->before[key + 1] - l->before[key];
}

/* Creates a Zipf distribution whose ranks are scattered over the range, plus one key with the extra
 * share `single`. */
static struct key_load *load_new(double exponent, double single)
{
    struct key_load *l = xcalloc(1, sizeof *l);
    for (uint32_t i = 0; i < KEYS; i++) {
        uint32_t rank = (i * 0x9e375u + 12345) % KEYS;
        rank = (rank ^ rank >> 9) * 0x2c1b3u % KEYS;
        l->before[i + 1] = l->before[i] + pow(rank + 1, -exponent);
    }
    double sum = l->before[KEYS];
    for (uint32_t i = 0; i <= KEYS; i++) {
        l->before[i] = l->before[i] / sum * (1 - single) + (i > KEYS / 3 ? single : 0);
        l->hot += i > 0 && share_of(l, i - 1) > 0.1;
    }
    return l;
}

static uint32_t key_at(const struct key_load *l, double share)
{
    uint32_t low = 0, high = KEYS;
    while (high - low > 1) {
        uint32_t middle = (low + high) / 2;
        *(l->before[middle] <= share ? &low : &high) = middle;
    }
    return low;
}

/* Returns the share of the load below a position in the key range. */
static double share_below(const struct key_load *l, uint32_t position, uint32_t rotation)
{
    double part =
        l->before[(position + KEYS - rotation) % KEYS] - l->before[(KEYS - rotation) % KEYS];
    return position > 0 && part <= 0 ? part + 1 : part;
}

/* Returns how far the best possible cut is from half the load. Cuts fall between keys, so a hot key
 * can prevent an even split. */
static double best_cut_error(const struct key_load *l, uint32_t rotation)
{
    uint32_t key = key_at(l, fmod(0.5 + l->before[(KEYS - rotation) % KEYS], 1));
    double lower = share_below(l, (key + rotation) % KEYS, rotation);
    return fmin(0.5 - lower, lower + share_of(l, key) - 0.5);
}

static void check_seed(const struct key_load *l, uint64_t seed)
{
    uint64_t random = seed;
    uint32_t rotation = (uint32_t)(next_random(&random) % KEYS);
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    for (unsigned i = 0; i < 30 * BATCHES_PER_S; i++) {
        struct batch_draw draws[BATCH_DRAWS];
        for (unsigned k = 0; k < BATCH_DRAWS; k++) {
            uint64_t key = key_at(l, (double)(next_random(&random) >> 11) * 0x1p-53);
            struct hash128 hash = hash_of((key + rotation) % KEYS << 44);
            draws[k] = (struct batch_draw){.hash = hash, .bytes = 1000, .records = 10};
        }
        add_batch(h, i * 1000 / BATCHES_PER_S, draws, BATCH_DRAWS);
    }

    struct hash128 cut, last_below;
    assert_int_equal(heat_cuts(h, 1, &cut), 1);
    hash_before(&cut, &last_below);
    uint32_t position = (uint32_t)(high_of(&last_below) >> 44) + 1;
    double off = fabs(share_below(l, position, rotation) - 0.5), best = best_cut_error(l, rotation);
    if (off > best + 0.03) {
        fail_msg("seed %u: the cut is off by %.3f, the best one by %.3f", (unsigned)seed, off,
                 best);
    }

    struct heat_key keys[HEAT_KEYS];
    unsigned n = heat_keys(h, 0.075, keys), hot = 0;
    for (unsigned i = 0; i < n; i++) {
        double share = share_of(l, ((high_of(&keys[i].hash) >> 44) + KEYS - rotation) % KEYS);
        assert_true(share > 0.05);
        hot += share > 0.1;
    }
    assert_int_equal(hot, l->hot);
    heat_free(h);
}

static void check_load(double exponent, double single)
{
    struct key_load *l = load_new(exponent, single);
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        check_seed(l, seed);
    }
    free(l);
}

static void even_keys(void **state)
{
    (void)state;
    check_load(0, 0);
}
static void zipf_keys(void **state)
{
    (void)state;
    check_load(0.8, 0);
}
static void steep_zipf_keys(void **state)
{
    (void)state;
    check_load(1.1, 0);
}
static void single_hot_key(void **state)
{
    (void)state;
    check_load(0, 0.3);
}

/* ---- a few keys ---- */

static void assert_near(double is, double expected, double by)
{
    if (!(fabs(is - expected) <= by * expected)) {
        fail_msg("%.4f is not near %.4f", is, expected);
    }
}

/* A steady load is reported accurately from the first seconds. Without traffic, the rates decay
 * with their half-life. */
static void rates_follow_the_load(void **state)
{
    (void)state;
    struct heat_rates r;
    struct heat *h = heat_of(&lowest, &highest, 5000, false);
    for (uint64_t now = 5000; now < 2000000; now += 10) {
        add_record(h, now, now << 32, 500);
        if (now == 10000 || now == 60000 || now == 1990000) {
            heat_rates(h, now, &r);
            assert_near(r.bytes_per_s, 50000, 0.01);
            assert_near(r.records_per_s, 100, 0.01);
            assert_near(r.load, 0.1, 0.01);
            assert_int_equal(r.observed_ms, now - 5000);
        }
    }
    heat_rates(h, 2000000 + 2 * HEAT_HALF_LIFE_MS, &r);
    assert_near(r.bytes_per_s, 12500, 0.01);
    heat_rates(h, 2000000 + 86400000, &r);
    assert_true(r.bytes_per_s < 1e-9);
    /* A day later the earlier load no longer has any effect. */
    add_record(h, 2000000 + 86400000, 1, 500);
    struct heat_key key;
    assert_int_equal(heat_keys(h, 0.9, &key), 1);
    heat_free(h);
}

/* The same traffic (50,000 bytes and 100 records a second) gives a load that depends on the shard's
 * limits. */
static void load_goes_by_the_limits(void **state)
{
    (void)state;
    static const struct {
        struct write_limits limits;
        double load;
    } cases[] = {{{500000, 1000}, 0.1}, {{500000, 50}, 2}, {{100000, 1000}, 0.5}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct heat *h =
            heat_new(&(struct heat_options){.last = highest, .limits = cases[i].limits});
        for (uint64_t now = 0; now <= 60000; now += 10) {
            add_record(h, now, now << 32, 500);
        }
        struct heat_rates r;
        heat_rates(h, 60000, &r);
        assert_near(r.load, cases[i].load, 0.01);
        heat_free(h);
    }
}

/* Short bursts of throttling do not mark a shard as full, but sustained throttling does. The mark
 * clears soon after throttling ends. */
static void full_is_who_refuses_for_seconds(void **state)
{
    (void)state;
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    struct batch_draw d = {.hash = hash_of(1), .bytes = 100, .records = 1};
    struct batch_header batch = batch_of(&d, 1);
    struct heat_rates r;
    for (uint64_t now = 0; now < 120000; now += 50) {
        add_batch(h, now, &d, 1);
        bool burst = now % 20000 < 3000;
        bool steady = now >= 60000 && now < 70000 && now % 1000 < 100;
        if (burst || steady) {
            heat_refuse(h, &batch, false);
        }
        heat_rates(h, now, &r);
        if (now < 64000 || now >= 74000) {
            assert_false(r.full);
        } else if (now >= 65000 && now < 70000) {
            assert_true(r.full);
        }
    }
    heat_rates(h, 86400000, &r);
    assert_false(r.full);
    heat_free(h);
}

/* Throttled traffic counts as load and is also reported separately. */
static void refused_load_counts(void **state)
{
    (void)state;
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    struct batch_draw d = {.hash = hash_of(1), .bytes = 20000, .records = 20};
    struct batch_header batch = batch_of(&d, 1);
    for (uint64_t now = 0; now <= 60000; now += 10) {
        add_batch(h, now, &d, 1);
        if (now % 40 != 0) {
            heat_refuse(h, &batch, false);
        }
    }
    struct heat_rates r;
    heat_rates(h, 60000, &r);
    assert_near(r.bytes_per_s, 2000000, 0.01);
    assert_near(r.refused_bytes_per_s, 1500000, 0.01);
    assert_near(r.refused_records_per_s, 1500, 0.01);
    assert_near(r.load, 2, 0.01);
    heat_free(h);
}

/* With many small records in the lower half and a few large ones in the upper, the cut follows
 * whichever limit (records or bytes) is closer to being reached. */
static void bytes_or_records_count(void **state)
{
    (void)state;
    for (unsigned large = 20000; large <= 200000; large *= 10) { /* 200 kB or 2 MB a second */
        struct heat *h = heat_of(&lowest, &highest, 0, false);
        uint64_t random = 1;
        for (uint64_t now = 0; now < 60000; now += 2) {
            add_record(h, now, next_random(&random) >> 1, 10);
            if (now % 100 == 0) {
                add_record(h, now, next_random(&random) | 1ull << 63, large);
            }
        }
        struct hash128 cut;
        assert_int_equal(heat_cuts(h, 1, &cut), 1);
        /* With 500 records a second below and 10 above, the cut halves either the records or the
         * bytes. */
        assert_near((double)high_of(&cut) * 0x1p-64, large == 20000 ? 0.255 : 0.75, 0.03);
        heat_free(h);
    }
}

/* One key gets 3 MB/s and other keys get 50 small records a second. Those are negligible in bytes
 * but a twentieth of the shard's record limit. */
static void small_records_beside_a_large_key(void **state)
{
    (void)state;
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    struct heat_rates r;
    for (uint64_t ms = 0; ms < 60000; ms += 20) {
        add_record(h, ms, 1ull << 50, 60000);
        if (ms == 20000) {
            heat_rates(h, ms, &r);
            assert_true(r.load > 2 && r.rest < 0.001);
        }
        if (ms > 20000) {
            add_record(h, ms, next_random(&(uint64_t){ms}), 10);
        }
    }
    heat_rates(h, 60000, &r);
    assert_true(r.rest > 0.02 && r.rest < 0.08);
    heat_free(h);
}

/* Only a few of many small batches are sampled, and the sample is unbiased even if producers
 * alternate. */
static void some_stand_for_all(void **state)
{
    (void)state;
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    unsigned sampled = 0;
    for (unsigned i = 0; i < 60 * 4000; i++) {
        struct batch_draw d = {
            .hash = hash_of((uint64_t)(i % 8) << 61), .bytes = 100, .records = 1};
        sampled += add_batch(h, i / 4, &d, 1) && i >= 30 * 4000;
    }
    assert_in_range(sampled, 2800, 3000);
    struct heat_key keys[HEAT_KEYS];
    assert_int_equal(heat_keys(h, 0.01, keys), 8);
    for (unsigned i = 0; i < 8; i++) {
        assert_near(keys[i].share, 0.125, 0.05);
    }
    struct heat_rates r;
    heat_rates(h, 60000, &r);
    assert_near(r.bytes_per_s, 400000, 0.01);
    heat_free(h);
}

/* The cut and the hot keys follow a load that moves from the lower half to a key in the upper
 * half. */
static void load_that_moves_is_followed(void **state)
{
    (void)state;
    struct heat *h = heat_of(&lowest, &highest, 0, false);
    uint64_t random = 1, hot = 3ull << 62;
    for (uint64_t now = 0; now < 120000; now += 10) {
        uint64_t key = next_random(&random) >> 1;
        add_record(h, now, now < 60000 ? key : now % 20 == 0 ? hot : key | 1ull << 63, 1000);
    }
    struct hash128 cut;
    assert_int_equal(heat_cuts(h, 1, &cut), 1);
    assert_true(high_of(&cut) > 1ull << 63);
    struct heat_key keys[HEAT_KEYS];
    assert_int_equal(heat_keys(h, 0.1, keys), 1);
    assert_true(high_of(&keys[0].hash) == hot);
    assert_near(keys[0].share, 0.5 * 7 / 8, 0.1);
    heat_free(h);
}

/* Multiple cuts give equal parts and are always inside the range. There are fewer cuts if one key
 * spans several parts. */
static void cuts_into_parts(void **state)
{
    (void)state;
    struct hash128 cuts[HEAT_CUTS], first = hash_of(1ull << 62), last = hash_of(1ull << 63);
    struct heat *h = heat_of(&first, &last, 0, false);
    assert_int_equal(heat_cuts(h, HEAT_CUTS, cuts), 0);
    uint64_t random = 1;
    for (uint64_t now = 0; now < 60000; now++) {
        add_record(h, now, 1ull << 62 | next_random(&random) >> 2, 1000);
    }
    assert_int_equal(heat_cuts(h, HEAT_CUTS, cuts), HEAT_CUTS);
    for (unsigned i = 0; i < HEAT_CUTS; i++) {
        assert_near((double)high_of(&cuts[i]) * 0x1p-62 - 1, (i + 1) / 16.0, 0.05);
    }
    heat_free(h);

    for (unsigned i = 0; i < 3; i++) { /* all load on the first, a middle or the last key */
        h = heat_of(&first, &last, 0, false);
        uint64_t key = i == 0 ? 1ull << 62 : i == 1 ? 3ull << 61 : 1ull << 63;
        add_record(h, 0, key, 1000);
        unsigned n = heat_cuts(h, HEAT_CUTS, cuts);
        assert_int_equal(n, i == 1 ? 2 : 1);
        for (unsigned k = 0; k < n; k++) {
            assert_true(hash_compare(&cuts[k], &first) > 0 && hash_compare(&cuts[k], &last) <= 0);
            assert_true(high_of(&cuts[k]) == key);
        }
        heat_free(h);
    }

    struct hash128 only = hash_of(7);
    h = heat_of(&only, &only, 0, false);
    add_record(h, 0, 7, 1000);
    assert_int_equal(heat_cuts(h, 1, cuts), 0);
    heat_free(h);
}

static void assert_name(bool names, const char *key, uint32_t len, const char *expected)
{
    struct heat *h = heat_of(&lowest, &highest, 0, names);
    struct batch_draw d = {
        .hash = hash_of(1), .key = (const uint8_t *)key, .key_len = len, .bytes = 10, .records = 1};
    add_batch(h, 0, &d, 1);
    struct heat_key found[HEAT_KEYS];
    assert_int_equal(heat_keys(h, 0.5, found), 1);
    assert_string_equal(found[0].name, expected);
    heat_free(h);
}

/* A hot key's name is truncated at a character boundary, and is empty unless it is valid UTF-8
 * without NUL. */
static void names_are_whole_characters(void **state)
{
    (void)state;
    static const char ascii[] = "0123456789012345678901234567890123456789";
    static const char umlaut[] = "012345678901234567890123456789012345678\xc3\xa4";
    assert_name(true, "order-7", 7, "order-7");
    assert_name(true, ascii, 40, ascii);
    assert_name(true, umlaut, 41, "012345678901234567890123456789012345678");
    assert_name(true, umlaut + 1, 40, umlaut + 1);
    assert_name(true, "a\0b", 3, "");
    assert_name(true, "\xff\xfe", 2, "");
    assert_name(false, "order-7", 7, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(even_keys),
        cmocka_unit_test(zipf_keys),
        cmocka_unit_test(steep_zipf_keys),
        cmocka_unit_test(single_hot_key),
        cmocka_unit_test(rates_follow_the_load),
        cmocka_unit_test(load_goes_by_the_limits),
        cmocka_unit_test(refused_load_counts),
        cmocka_unit_test(full_is_who_refuses_for_seconds),
        cmocka_unit_test(bytes_or_records_count),
        cmocka_unit_test(small_records_beside_a_large_key),
        cmocka_unit_test(some_stand_for_all),
        cmocka_unit_test(load_that_moves_is_followed),
        cmocka_unit_test(cuts_into_parts),
        cmocka_unit_test(names_are_whole_characters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
