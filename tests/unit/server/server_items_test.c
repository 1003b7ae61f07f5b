/* Tests the item store against a simple model under random writes. Encoded writes and snapshots
 * must match tests/golden, and malformed ones are rejected. */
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
#include "server/shard/shard_state.h"
#include "tests/unit/golden.h"

/* ---- the model: a table of all possible keys ---- */

enum { KEYS = 40, VALUE = 8, ROUNDS = 20000, BYTES_MAX = 18 * (ITEM_COST + 2 + VALUE / 2) };

struct items_model {
    struct {
        uint64_t version;
        char value[VALUE + 1];
        bool sealed;
    } at[KEYS];
    uint64_t version;
};

/* Builds key i and returns its length. Keys are "a" to "t" with and without a trailing 'x', so some
 * are prefixes of others. */
static uint32_t key_of(unsigned i, char key[2])
{
    key[0] = (char)('a' + i / 2);
    key[1] = 'x';
    return 1 + i % 2;
}

static uint64_t model_bytes(const struct items_model *m)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        n += m->at[i].version != 0 ? ITEM_COST + 1 + i % 2 + strlen(m->at[i].value) : 0;
    }
    return n;
}

static uint32_t random_below(uint64_t *seed, uint32_t below)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*seed >> 33) % below;
}

/* Returns a random write of key i, usually with the correct expected version. */
static struct item_write random_write(const struct items_model *m, unsigned i, char key[2],
                                      char value[VALUE], uint64_t *seed)
{
    struct item_write w = {.op = 1 + random_below(seed, 3),
                           .key = key,
                           .key_len = key_of(i, key),
                           .value = value,
                           .expected = m->at[i].version};
    if (w.op == ITEM_PUT) {
        w.value_len = random_below(seed, VALUE + 1);
        w.sealed = random_below(seed, 2) == 0;
        memset(value, (int)('0' + random_below(seed, 10)), VALUE);
    }
    uint32_t luck = random_below(seed, 20);
    w.expected = luck == 0 ? random_below(seed, 50) : luck < 5 ? ITEM_ANY : w.expected;
    return w;
}

static enum items_outcome model_apply(struct items_model *m, const struct item_write *w,
                                      const unsigned *at, unsigned n)
{
    struct items_model next = *m;
    for (unsigned i = 0; i < n; i++) {
        if (w[i].expected != ITEM_ANY && w[i].expected != m->at[at[i]].version) {
            return ITEMS_CONFLICT;
        }
        if (w[i].op == ITEM_PUT) {
            next.at[at[i]].version = ++next.version;
            next.at[at[i]].sealed = w[i].sealed;
            snprintf(next.at[at[i]].value, VALUE + 1, "%.*s", (int)w[i].value_len,
                     (const char *)w[i].value);
        } else if (w[i].op == ITEM_REMOVE) {
            next.version++;
            next.at[at[i]].version = 0;
        }
    }
    uint64_t before = model_bytes(m), after = model_bytes(&next);
    if (after > before && after > BYTES_MAX) {
        return ITEMS_FULL;
    }
    *m = next;
    return ITEMS_DONE;
}

static void assert_same(const struct items *it, const struct items_model *m)
{
    struct item got;
    char key[2], last[2];
    uint32_t last_len = 0;
    size_t n = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        uint32_t len = key_of(i, key);
        assert_int_equal(items_get(it, key, len, &got), m->at[i].version != 0);
        assert_int_equal(got.version, m->at[i].version);
        if (got.version == 0) {
            continue;
        }
        assert_int_equal(got.sealed, m->at[i].sealed);
        assert_int_equal(got.value_len, strlen(m->at[i].value));
        assert_memory_equal(got.value, m->at[i].value, got.value_len);
        /* iteration is ordered and complete */
        assert_true(items_next(it, "", 0, last, last_len, &got));
        assert_int_equal(got.key_len, len);
        assert_memory_equal(got.key, key, len);
        memcpy(last, key, 2);
        last_len = len;
        n++;
    }
    assert_int_equal(items_count(it), n);
    assert_int_equal(items_bytes(it), model_bytes(m));
    assert_false(n > 0 && items_next(it, "", 0, last, last_len, &got));
}

static struct items *round_trip(const struct items *it)
{
    size_t n = items_encoded_size(it);
    uint8_t *bytes = malloc(n), *again = malloc(n);
    items_encode(it, bytes);
    struct items *back = items_decode(bytes, n);
    assert_non_null(back);
    assert_int_equal(items_encoded_size(back), n);
    items_encode(back, again);
    assert_memory_equal(bytes, again, n);
    free(bytes);
    free(again);
    return back;
}

static void as_the_model(void **state)
{
    (void)state;
    const char *text = getenv("SEED");
    uint64_t seed = text != NULL ? strtoull(text, NULL, 10) : 1;
    struct items *it = items_new();
    struct items_model m = {.version = 0};
    unsigned seen[3] = {0};
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct item_write w[4];
        char keys[4][2], values[4][VALUE];
        unsigned at[4], n = 0, i = random_below(&seed, KEYS);
        while (n < 4 && i < KEYS) { /* ascending keys, the order in which writes are applied */
            at[n] = i;
            w[n] = random_write(&m, i, keys[n], values[n], &seed);
            n++;
            i += 1 + random_below(&seed, KEYS);
        }
        const char *err;
        uint8_t bytes[256];
        assert_int_equal(items_writes_check(w, n, &err), 0);
        size_t len = items_writes_size(w, n);
        assert_true(len <= sizeof bytes);
        items_writes_encode(w, n, bytes);
        assert_true(items_writes_ok(bytes, len));
        enum items_outcome outcome = model_apply(&m, w, at, n);
        assert_int_equal(items_apply(it, bytes, len, BYTES_MAX), outcome);
        seen[outcome]++;
        assert_same(it, &m);
        if (round % 100 == 0) {
            struct items *back = round_trip(it);
            items_free(it);
            it = back;
        }
    }
    assert_true(seen[ITEMS_DONE] > 1000 && seen[ITEMS_CONFLICT] > 1000 && seen[ITEMS_FULL] > 100);
    items_free(it);
}

static void by_prefix(void **state)
{
    (void)state;
    struct items *it = items_new();
    struct item_write w[] = {{.key = "l/b", .key_len = 3},
                             {.key = "l/a", .key_len = 3},
                             {.key = "l", .key_len = 1},
                             {.key = "m", .key_len = 1},
                             {.key = "l/", .key_len = 2}};
    for (size_t i = 0; i < ARRAY_LEN(w); i++) {
        w[i].op = ITEM_PUT;
    }
    const char *err;
    uint8_t bytes[256];
    assert_int_equal(items_writes_check(w, ARRAY_LEN(w), &err), 0); /* also sorts the writes */
    items_writes_encode(w, ARRAY_LEN(w), bytes);
    assert_int_equal(items_apply(it, bytes, items_writes_size(w, ARRAY_LEN(w)), UINT64_MAX),
                     ITEMS_DONE);
    struct item got = {.key_len = 0};
    char all[32] = "";
    while (items_next(it, "l/", 2, got.key, got.key_len, &got)) {
        snprintf(all + strlen(all), sizeof all - strlen(all), "%.*s ", (int)got.key_len,
                 (const char *)got.key);
    }
    assert_string_equal(all, "l/ l/a l/b ");
    /* a start before the prefix gives its first key */
    assert_true(items_next(it, "l/", 2, "a", 1, &got));
    assert_int_equal(got.key_len, 2);
    assert_false(items_next(it, "l/", 2, "m", 1, &got));
    assert_false(items_next(it, "n", 1, "", 0, &got));
    items_free(it);
}

/* ---- encoding ---- */

/* The golden entry and snapshot match today's encoding, and the entry is evaluated against the
 * snapshot's state. */
static void bytes_stay(void **state)
{
    (void)state;
    uint8_t entry[512], snapshot[512];
    size_t n = golden_read("server_shard_fuzz.items", entry, sizeof entry),
           n_snapshot = golden_read("server_shard_fuzz.items_snapshot", snapshot, sizeof snapshot);
    struct item_write w[] = {
        {.op = ITEM_CHECK, .key = "c", .key_len = 1, .expected = 2},
        {.op = ITEM_REMOVE, .key = "ba", .key_len = 2, .expected = 3},
        {.op = ITEM_PUT, .key = "b", .key_len = 1, .expected = ITEM_ANY},
        {.op = ITEM_PUT, .key = "a", .key_len = 1, .value = "1", .value_len = 1}};
    const char *err;
    uint8_t ours[512];
    assert_int_equal(items_writes_check(w, ARRAY_LEN(w), &err), 0);
    shard_entry_items(5000, ITEMS_BYTES_MAX, ours);
    items_writes_encode(w, ARRAY_LEN(w), ours + SHARD_ENTRY_ITEMS_HEADER);
    assert_int_equal(n - 1, SHARD_ENTRY_ITEMS_HEADER + items_writes_size(w, ARRAY_LEN(w)));
    assert_memory_equal(ours, entry + 1, n - 1);

    struct shard_state s;
    uint32_t len;
    shard_state_init(&s);
    assert_true(shard_snapshot_decode(&s, snapshot + 1, n_snapshot - 1));
    assert_true(s.settings.items);
    struct item got;
    assert_true(items_get(s.items, "a", 1, &got));
    assert_int_equal(got.version, 4);
    uint8_t *again = shard_snapshot_encode(&s, &len);
    assert_int_equal(len, n_snapshot - 1);
    assert_memory_equal(again, snapshot + 1, len);
    free(again);
    struct shard_entry e;
    assert_true(shard_entry_decode(&e, entry + 1, n - 1));
    assert_int_equal(shard_state_entry(&s, &e), SHARD_EFFECT_CONFLICT); /* key "a" already exists */
    shard_state_deinit(&s);
}

static void bad_bytes_are_refused(void **state)
{
    (void)state;
    uint8_t entry[512], snapshot[512];
    size_t n = golden_read("server_shard_fuzz.items", entry, sizeof entry),
           n_snapshot = golden_read("server_shard_fuzz.items_snapshot", snapshot, sizeof snapshot);
    struct shard_entry e;
    for (size_t cut = 0; cut < n - 1; cut++) {
        assert_false(shard_entry_decode(&e, entry + 1, cut));
    }
    for (size_t i = 1; i < n; i++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            entry[i] ^= (uint8_t)(1u << bit);
            if (shard_entry_decode(&e, entry + 1, n - 1) && e.kind == SHARD_ENTRY_ITEMS) {
                /* a flipped bit may still decode, but must not cause an overread */
                struct items *it = items_new();
                items_apply(it, e.writes, e.writes_len, e.bytes_max);
                items_free(it);
            }
            entry[i] ^= (uint8_t)(1u << bit);
        }
    }
    for (size_t i = 1; i < n_snapshot; i++) {
        struct shard_state s;
        shard_state_init(&s);
        snapshot[i] ^= 0x10;
        assert_false(shard_snapshot_decode(&s, snapshot + 1, n_snapshot - 1));
        snapshot[i] ^= 0x10;
        shard_state_deinit(&s);
    }
}

static void bounds_hold(void **state)
{
    (void)state;
    static char big[ITEM_VALUE_MAX + 1];
    static struct item_write many[ITEMS_WRITES_MAX + 1];
    const char *err;
    struct item_write w = {.op = ITEM_PUT,
                           .key = big,
                           .key_len = ITEM_KEY_MAX,
                           .value = big,
                           .value_len = ITEM_VALUE_MAX};
    assert_int_equal(items_writes_check(&w, 1, &err), 0);
    w.value_len++;
    assert_int_equal(items_writes_check(&w, 1, &err), SLUICE_E_INVALID);
    w.value_len = 0;
    w.key_len++;
    assert_int_equal(items_writes_check(&w, 1, &err), SLUICE_E_INVALID);
    w.key_len = 0;
    assert_int_equal(items_writes_check(&w, 1, &err), SLUICE_E_INVALID);
    assert_int_equal(items_writes_check(&w, 0, &err), SLUICE_E_INVALID);
    char keys[ITEMS_WRITES_MAX + 1][4];
    for (unsigned i = 0; i < ARRAY_LEN(many); i++) {
        put_u32(keys[i], i);
        many[i] = (struct item_write){.op = ITEM_PUT, .key = keys[i], .key_len = 4};
    }
    assert_int_equal(items_writes_check(many, ARRAY_LEN(many), &err), SLUICE_E_INVALID);
    assert_int_equal(items_writes_check(many, ARRAY_LEN(many) - 1, &err), 0);
    for (unsigned i = 0; i < 11; i++) { /* 4.4 MiB */
        many[i].value = big;
        many[i].value_len = ITEM_VALUE_MAX;
    }
    assert_int_equal(items_writes_check(many, 11, &err), SLUICE_E_INVALID);
    assert_int_equal(items_writes_check(many, 10, &err), 0);
    many[1] = many[0];
    assert_int_equal(items_writes_check(many, 2, &err), SLUICE_E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(as_the_model), cmocka_unit_test(by_prefix),
        cmocka_unit_test(bytes_stay),   cmocka_unit_test(bad_bytes_are_refused),
        cmocka_unit_test(bounds_hold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
