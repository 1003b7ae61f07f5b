/* The cluster's keys, opened: what they encrypt only they decrypt, and what may not be used says why. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/keyring.h"
#include "storage/env_uv.h"

static const uint8_t root[CRYPT_KEY] = {7, 7, 7}, other_root[CRYPT_KEY] = {8};

/* A state with three keys: the own one with two versions, one that is enabled, one that is disabled. */
struct fixture { struct cluster_keys keys; struct cluster_key key[3]; struct key_material materials[4]; };

static void add(struct fixture *f, unsigned i, enum key_status status, unsigned first, unsigned n)
{
    f->key[i] = (struct cluster_key){.id = {(uint8_t)(i + 1)}, .status = status, .own = i == 0, .materials = &f->materials[first], .n_materials = n};
    for (unsigned m = 0; m < n; m++) {
        uint8_t material[CRYPT_KEY] = {(uint8_t)(i + 1), (uint8_t)(m + 1)}, nonce[CRYPT_NONCE] = {(uint8_t)(first + m)};
        f->materials[first + m].version = m + 1;
        key_material_seal(root, f->key[i].id, m + 1, nonce, material, f->materials[first + m].sealed);
    }
}

static void make(struct fixture *f)
{
    memset(f, 0, sizeof *f);
    f->keys = (struct cluster_keys){.root = 1, .keys = f->key, .n_keys = 3, .own = &f->key[0], .n_materials = 4};
    atomic_init(&f->keys.references, 100); /* lies on the stack: never freed */
    add(f, 0, KEY_ENABLED, 0, 2);
    add(f, 1, KEY_ENABLED, 2, 1);
    add(f, 2, KEY_DISABLED, 3, 1);
}

static const struct crypt_bytes context = {"stream", 6}, plain = {"secret of a lane", 16};

static void test_a_ciphertext_is_opened_by_its_key_and_context(void **state)
{
    (void)state;
    struct env *env;
    assert_int_equal(env_uv_open(&env), 0);
    struct fixture f;
    make(&f);
    struct keyring *k = keyring_make(&f.keys, root);
    uint8_t blob[16 + KEYRING_BLOB], again[16 + KEYRING_BLOB], out[16], id[16];
    assert_int_equal(keyring_encrypt(k, env, f.key[0].id, context, plain, blob), 0);
    assert_int_equal(get_u32(blob + 17), 2); /* the newest version */
    assert_int_equal(keyring_decrypt(k, context, (struct crypt_bytes){blob, sizeof blob}, out, id), 0);
    assert_memory_equal(out, plain.p, 16);
    assert_memory_equal(id, f.key[0].id, 16);
    assert_int_equal(keyring_decrypt(k, (struct crypt_bytes){"stream 2", 8}, (struct crypt_bytes){blob, sizeof blob}, out, NULL), SLUICE_E_CORRUPT);
    assert_int_equal(keyring_encrypt(k, env, f.key[0].id, context, plain, again), 0);
    assert_memory_not_equal(again, blob, sizeof blob);
    for (size_t i = 0; i < sizeof blob; i++) {
        memcpy(again, blob, sizeof blob);
        again[i] ^= 1;
        assert_int_not_equal(keyring_decrypt(k, context, (struct crypt_bytes){again, sizeof again}, out, NULL), 0);
        assert_int_not_equal(keyring_decrypt(k, context, (struct crypt_bytes){blob, i}, out, NULL), 0);
    }
    keyring_unref(k);
    env_uv_close(env);
}

static void test_a_newer_version_is_not_known_yet(void **state)
{
    (void)state;
    struct env *env;
    assert_int_equal(env_uv_open(&env), 0);
    struct fixture f;
    make(&f);
    struct keyring *k = keyring_make(&f.keys, root);
    uint8_t blob[16 + KEYRING_BLOB], out[16];
    assert_int_equal(keyring_encrypt(k, env, f.key[0].id, context, plain, blob), 0);
    f.key[0].n_materials = 1; /* another node that lags behind */
    f.keys.n_materials = 3;
    struct keyring *old = keyring_make(&f.keys, root);
    assert_int_equal(keyring_decrypt(old, context, (struct crypt_bytes){blob, sizeof blob}, out, NULL), SLUICE_E_KEY_UNAVAILABLE);
    keyring_unref(old);
    keyring_unref(k);
    env_uv_close(env);
}

static void test_what_may_not_be_used_says_why(void **state)
{
    (void)state;
    struct fixture f;
    make(&f);
    const char *why = NULL;
    struct keyring *k = keyring_make(&f.keys, root);
    assert_int_equal(keyring_usable(k, f.key[1].id, &why), 0);
    assert_int_equal(keyring_usable(k, f.key[2].id, &why), SLUICE_E_KEY_DISABLED);
    assert_int_equal(keyring_usable(k, (const uint8_t[16]){9}, &why), SLUICE_E_KEY_NOT_FOUND);
    f.key[1].status = KEY_PENDING_DELETION;
    assert_int_equal(keyring_usable(k, f.key[1].id, &why), SLUICE_E_KEY_STATE);
    f.key[1].status = KEY_ENABLED;
    keyring_unref(k);

    k = keyring_make_closed(&f.keys, "no vault");
    assert_int_equal(keyring_usable(k, f.key[0].id, &why), SLUICE_E_KEY_UNAVAILABLE);
    assert_string_equal(why, "no vault");
    keyring_unref(k);

    k = keyring_make_by(&f.keys, &(struct keyring_options){.root = root, .own_alone = true, .why = "stale"});
    assert_int_equal(keyring_usable(k, f.key[0].id, &why), 0);
    assert_int_equal(keyring_usable(k, f.key[1].id, &why), SLUICE_E_KEY_UNAVAILABLE);
    assert_string_equal(why, "stale");
    keyring_unref(k);

    k = keyring_make(&f.keys, other_root);
    assert_int_equal(keyring_usable(k, f.key[0].id, &why), SLUICE_E_KEY_UNAVAILABLE);
    keyring_unref(k);
}

/* The root was made anew and this node has no share yet: what it had open goes on, what it never saw does not, what is gone is gone. */
static void test_expired_material_is_closed(void **state)
{
    (void)state;
    struct fixture f;
    make(&f);
    f.key[1].expires_ms = 5000;
    struct keyring *before = keyring_make_by(&f.keys, &(struct keyring_options){.root = root, .now_ms = 4999, .why = "closed"});
    struct keyring *after = keyring_make_by(&f.keys, &(struct keyring_options){.root = root, .old = before, .now_ms = 5000, .why = "closed"});
    const char *why;
    assert_int_equal(keyring_usable(before, f.key[1].id, &why), 0);
    assert_int_equal(keyring_usable(after, f.key[1].id, &why), SLUICE_E_KEY_UNAVAILABLE);
    assert_non_null(strstr(why, "expired"));
    assert_int_equal(keyring_usable(after, f.key[0].id, &why), 0);
    keyring_unref(before);
    keyring_unref(after);
}

static void test_open_keys_outlive_a_root(void **state)
{
    (void)state;
    struct fixture f, g;
    make(&f);
    make(&g);
    g.keys.n_keys = 1;
    struct keyring *old = keyring_make(&g.keys, root);
    struct keyring *k = keyring_make_by(&f.keys, &(struct keyring_options){.old = old, .why = "no share"});
    keyring_unref(old);
    assert_int_equal(keyring_usable(k, f.key[0].id, NULL), 0);
    assert_int_equal(keyring_usable(k, f.key[1].id, NULL), SLUICE_E_KEY_UNAVAILABLE);
    g.keys = f.keys;
    g.keys.keys = &f.key[1];
    g.keys.n_keys = 2;
    g.keys.n_materials = 2;
    struct keyring *next = keyring_make_by(&g.keys, &(struct keyring_options){.root = root, .old = k, .why = "no share"});
    assert_int_equal(keyring_usable(next, f.key[0].id, NULL), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(keyring_usable(next, f.key[1].id, NULL), 0);
    keyring_unref(k);
    keyring_unref(next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_ciphertext_is_opened_by_its_key_and_context),
        cmocka_unit_test(test_a_newer_version_is_not_known_yet),
        cmocka_unit_test(test_what_may_not_be_used_says_why),
        cmocka_unit_test(test_open_keys_outlive_a_root), cmocka_unit_test(test_expired_material_is_closed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
