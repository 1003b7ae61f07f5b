/* Sealed batches open for their own place alone, by keys that may be used, and no nonce comes twice under a key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "proto/base.h"
#include "proto/batch_layout.h"
#include "proto/crc32c.h"
#include "proto/error.h"
#include "server/keys/seal.h"

static const uint8_t root[CRYPT_KEY] = {7, 7, 7}, stream[16] = {9}, own[16];

/* A lane's world: a clock that stands still, random bytes that count. */
static void count_up(struct env *e, void *buf, size_t n)
{
    for (uint8_t *p = buf; n-- > 0; p++) {
        uint64_t v = (uint64_t)(uintptr_t)e->user + 1;
        e->user = (void *)(uintptr_t)v;
        *p = (uint8_t)(v ^ v >> 8 ^ v >> 16);
    }
}

enum { KEYS = 100 };
struct world {
    struct env_ops ops;
    struct env env;
    uint64_t wall_ms;
    struct cluster_keys keys;
    struct cluster_key key[KEYS];      /* the first one is the cluster's own */
    struct key_material material[KEYS];
    struct seal_metrics metrics;
    struct sealer *sealer;
    struct seal_watch watch;
    struct { uint8_t key[CRYPT_KEY], nonce[CRYPT_NONCE]; } used[8192];
    unsigned n_used;
};

static uint64_t wall_ms(struct env *e) { return container_of(e, struct world, env)->wall_ms; }

static void note(struct seal_watch *watch, const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE])
{
    struct world *w = container_of(watch, struct world, watch);
    for (unsigned i = 0; i < w->n_used; i++) {
        assert_true(memcmp(w->used[i].nonce, nonce, CRYPT_NONCE) != 0 || memcmp(w->used[i].key, key, CRYPT_KEY) != 0);
    }
    sluice_assert(w->n_used < ARRAY_LEN(w->used));
    memcpy(w->used[w->n_used].key, key, CRYPT_KEY);
    memcpy(w->used[w->n_used++].nonce, nonce, CRYPT_NONCE);
}

/* The sealer takes the state as it is now. */
static void tell_keys(struct world *w)
{
    struct keyring *k = keyring_make(&w->keys, root);
    sealer_keyring(w->sealer, k);
    keyring_unref(k);
}

static void start(struct world *w) { w->sealer = sealer_open(&w->env, &w->metrics, &w->watch); }

static struct world *begin(void)
{
    struct world *w = xcalloc(1, sizeof *w);
    w->ops.random = count_up;
    w->ops.wall_ms = wall_ms;
    w->env = (struct env){.ops = &w->ops, .now_ns = 1000000000000};
    w->watch.used = note;
    w->keys = (struct cluster_keys){.root = 1, .keys = w->key, .n_keys = KEYS, .own = &w->key[0], .n_materials = KEYS};
    atomic_init(&w->keys.references, 1000000); /* the world's memory: never freed by those who refer to it */
    for (unsigned i = 0; i < KEYS; i++) {
        uint8_t material[CRYPT_KEY] = {(uint8_t)i}, nonce[CRYPT_NONCE] = {(uint8_t)i};
        w->key[i] = (struct cluster_key){.id = {(uint8_t)(i + 1)}, .status = KEY_ENABLED, .own = i == 0, .materials = &w->material[i], .n_materials = 1};
        w->material[i].version = 1;
        key_material_seal(root, w->key[i].id, 1, nonce, material, w->material[i].sealed);
    }
    start(w);
    tell_keys(w);
    return w;
}

static void end(struct world *w)
{
    sealer_close(w->sealer);
    free(w);
}

struct batch { uint8_t *p; size_t n; };

/* As the leader stamped it, with room to be sealed. */
static struct batch stamped(uint32_t shard, uint64_t offset)
{
    struct batch_builder b;
    batch_builder_init(&b);
    struct hash128 hash;
    hash_key_of("a secret key", 12, &hash);
    assert_int_equal(batch_builder_add(&b, "a secret key", 12, "and what nobody shall read", 26, &hash, false), 0);
    const struct batch_identity id = {.stream_id = stream, .shard = shard};
    void *out;
    struct batch made;
    assert_int_equal(batch_builder_finish(&b, &id, false, &out, &made.n), 0);
    batch_builder_deinit(&b);
    batch_stamp(out, offset, 1700000000000, 3, 1);
    made.p = xrealloc(out, made.n + BATCH_SEAL_BYTES);
    return made;
}

static struct batch sealed_by(struct world *w, const uint8_t key[16], uint32_t shard, uint64_t offset)
{
    struct batch b = stamped(shard, offset);
    const char *why = NULL;
    assert_int_equal(sealer_may_seal(w->sealer, key, &why), 1);
    b.n = sealer_seal(w->sealer, key, b.p, b.n);
    return b;
}

static int opens(struct world *w, const struct batch *b)
{
    uint8_t *out = malloc(b->n);
    const char *why = "";
    int code = sealer_unseal(w->sealer, b->p, b->n, out, &why);
    free(out);
    return code;
}

/* Right checksums, so that only the seal can tell. */
static void sum_up(struct batch *b)
{
    put_u32(b->p + POS_BODY_CRC, crc32c(0, b->p + BATCH_HEADER_SIZE, b->n - BATCH_HEADER_SIZE));
    put_u32(b->p + POS_HEADER_CRC, batch_header_crc(b->p));
}

static void test_a_sealed_batch_opens_as_it_was(void **state)
{
    (void)state;
    struct world *w = begin();
    struct batch plain = stamped(4, 100), b = sealed_by(w, own, 4, 100);
    assert_int_equal(b.n, plain.n + BATCH_SEAL_BYTES);
    assert_null(memmem(b.p, b.n, "secret", 6));
    assert_null(memmem(b.p, b.n, "nobody", 6));
    assert_null(memmem(b.p, b.n, plain.p + POS_HASH_MIN, 16));
    assert_true(batch_body_ok(b.p, b.n));
    struct batch_header h;
    assert_int_equal(batch_header_decode(&h, b.p, b.n, false, NULL), 0); /* as replicas read it */
    assert_int_equal(h.first_offset, 100);
    assert_int_equal(h.record_count, 1);
    struct batch_reader r;
    void *scratch = NULL;
    size_t scratch_size = 0;
    const char *why;
    assert_int_equal(batch_reader_open(&r, b.p, b.n, &scratch, &scratch_size, &why), SLUICE_E_NOT_SUPPORTED);

    uint8_t *out = malloc(b.n);
    assert_int_equal(sealer_unseal(w->sealer, b.p, b.n, out, &why), 0);
    assert_memory_equal(out, plain.p, plain.n);

    /* A restarted node has nothing but the keyring. */
    sealer_close(w->sealer);
    start(w);
    assert_int_equal(sealer_unseal(w->sealer, b.p, b.n, out, &why), SLUICE_E_KEY_UNAVAILABLE);
    tell_keys(w);
    assert_int_equal(sealer_unseal(w->sealer, b.p, b.n, out, &why), 0);
    assert_memory_equal(out, plain.p, plain.n);
    free(out);
    free(b.p);
    free(plain.p);
    end(w);
}

static void test_moved_or_changed_it_does_not_open(void **state)
{
    (void)state;
    struct world *w = begin();
    struct batch b = sealed_by(w, own, 4, 100);
    assert_int_equal(opens(w, &b), 0);
    const int places[] = {POS_SHARD, POS_STREAM_ID, POS_FIRST_OFFSET, POS_TIME_MS, POS_RECORD_COUNT, POS_PRODUCER_ID, POS_PRODUCER_SEQUENCE, POS_SETTINGS_VERSION, POS_NONCE};
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        b.p[places[i]] ^= 2;
        sum_up(&b);
        assert_int_equal(opens(w, &b), SLUICE_E_CORRUPT);
        b.p[places[i]] ^= 2;
        sum_up(&b);
    }
    for (size_t i = 0; i < b.n; i++) {
        if (i >= POS_HEADER_CRC && i < POS_BODY_CRC + 4) {
            continue;
        }
        b.p[i] ^= 1;
        sum_up(&b);
        assert_int_not_equal(opens(w, &b), 0);
        b.p[i] ^= 1;
        sum_up(&b);
    }
    assert_int_equal(opens(w, &b), 0);
    free(b.p);
    end(w);
}

static void test_data_keys_get_old(void **state)
{
    (void)state;
    struct world *w = begin();
    struct batch a = sealed_by(w, own, 1, 0), b = sealed_by(w, own, 2, 0);
    assert_memory_equal(batch_data_key(a.p, a.n), batch_data_key(b.p, b.n), BATCH_DATA_KEY);
    assert_int_equal(get_u64(a.p + POS_NONCE), 0);
    assert_int_equal(get_u64(b.p + POS_NONCE), 1);
    w->env.now_ns += SEAL_KEY_AGE_MS * 1000000ull;
    struct batch c = sealed_by(w, own, 1, 1);
    assert_memory_not_equal(batch_data_key(a.p, a.n), batch_data_key(c.p, c.n), BATCH_DATA_KEY);
    assert_int_equal(get_u64(c.p + POS_NONCE), 0);
    assert_int_equal(w->metrics.keys_made, 2);
    assert_int_equal(opens(w, &a), 0);
    assert_int_equal(opens(w, &b), 0);
    assert_int_equal(opens(w, &c), 0);
    free(a.p);
    free(b.p);
    free(c.p);
    end(w);
}

static void test_a_key_that_may_not_be_used(void **state)
{
    (void)state;
    struct world *w = begin();
    const uint8_t *key = w->key[5].id;
    struct batch b = sealed_by(w, key, 1, 0), by_own = sealed_by(w, own, 1, 1);
    assert_int_equal(opens(w, &b), 0); /* what is remembered is forgotten then */
    const struct { enum key_status status; int code; } cases[] = {{KEY_DISABLED, SLUICE_E_KEY_DISABLED}, {KEY_PENDING_DELETION, SLUICE_E_KEY_STATE}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *why = NULL;
        w->key[5].status = cases[i].status;
        tell_keys(w);
        assert_int_equal(sealer_may_seal(w->sealer, key, &why), -cases[i].code);
        assert_non_null(why);
        assert_int_equal(opens(w, &b), cases[i].code);
        assert_int_equal(opens(w, &by_own), 0);
        w->key[5].status = KEY_ENABLED;
        tell_keys(w);
        assert_int_equal(sealer_may_seal(w->sealer, key, &why), 1);
        assert_int_equal(opens(w, &b), 0);
    }
    struct keyring *closed = keyring_make_closed(&w->keys, "the vault is closed");
    sealer_keyring(w->sealer, closed);
    keyring_unref(closed);
    const char *why = NULL;
    assert_int_equal(sealer_may_seal(w->sealer, own, &why), -SLUICE_E_KEY_UNAVAILABLE);
    assert_string_equal(why, "the vault is closed");
    assert_int_equal(opens(w, &by_own), SLUICE_E_KEY_UNAVAILABLE);
    free(b.p);
    free(by_own.p);
    end(w);
}

/* Gone or new: the shard knows (server_keys_controller_sim_test a_leader_that_has_not_heard_of_the_key). */
static void test_a_key_that_is_not_known(void **state)
{
    (void)state;
    struct world *w = begin();
    struct batch b = sealed_by(w, w->key[KEYS - 1].id, 1, 0);
    w->keys.n_keys--;
    w->keys.n_materials--;
    tell_keys(w);
    assert_int_equal(opens(w, &b), SLUICE_E_KEY_NOT_FOUND);
    free(b.p);
    end(w);
}

/* More keys and shards than a lane remembers; the watch asserts that no nonce comes twice. */
static void test_everything_has_a_bound(void **state)
{
    (void)state;
    struct world *w = begin();
    _Static_assert((int)KEYS > (int)SEAL_DATA_KEYS, "or it shows nothing");
    struct batch some[KEYS];
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < KEYS; i++) {
            some[i] = sealed_by(w, w->key[i].id, i * 1000, round);
        }
        for (unsigned i = 0; i < KEYS; i++) {
            assert_int_equal(opens(w, &some[i]), 0);
            free(some[i].p);
        }
    }
    for (unsigned i = 0; i < 3 * SEAL_SHARD_KEYS; i++) {
        struct batch b = sealed_by(w, own, i, 7);
        assert_int_equal(opens(w, &b), 0);
        free(b.p);
    }
    end(w);
}

/* tests/golden/batch_sealed.hex, by way of the material that its first line names. */
static void test_golden(void **state)
{
    (void)state;
    FILE *f = fopen(SLUICE_GOLDEN_DIR "/batch_sealed.hex", "r");
    assert_non_null(f);
    char line[300];
    uint8_t bytes[1024], out[1024];
    struct batch b = {.p = bytes};
    while (fgets(line, sizeof line, f) != NULL) {
        unsigned v;
        for (const char *p = line; *p != '#' && sscanf(p, "%2x", &v) == 1; p += 3) {
            bytes[b.n++] = (uint8_t)v;
        }
    }
    fclose(f);
    struct world *w = begin();
    uint8_t material[CRYPT_KEY], nonce[CRYPT_NONCE] = {0xff};
    for (unsigned i = 0; i < CRYPT_KEY; i++) {
        material[i] = (uint8_t)i;
    }
    for (unsigned i = 0; i < 16; i++) {
        w->key[KEYS - 1].id[i] = (uint8_t)(0xc0 + i);
    }
    key_material_seal(root, w->key[KEYS - 1].id, 1, nonce, material, w->material[KEYS - 1].sealed);
    tell_keys(w);
    const char *why;
    assert_int_equal(sealer_unseal(w->sealer, b.p, b.n, out, &why), 0);
    assert_int_equal(get_u32(out + POS_TOTAL_LEN), b.n - BATCH_SEAL_BYTES);
    assert_memory_equal(out + b.n - BATCH_SEAL_BYTES - 2, "k2", 2);
    end(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_sealed_batch_opens_as_it_was),
        cmocka_unit_test(test_moved_or_changed_it_does_not_open),
        cmocka_unit_test(test_data_keys_get_old),
        cmocka_unit_test(test_a_key_that_may_not_be_used),
        cmocka_unit_test(test_a_key_that_is_not_known),
        cmocka_unit_test(test_everything_has_a_bound),
        cmocka_unit_test(test_golden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
