/* The cluster's keys as the controller's log has them: which entry leads where, what each state of a key allows, when a new root is due; bytes on disk (tests/golden/key_state.hex,
 * GOLDEN_UPDATE=1 writes it anew). */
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
#include "server/state/key_state.h"

#define ACCOUNT "000000000000"
#define DAY 86400000ull

struct world { struct cluster_keys *k; uint64_t index, now_ms; };

/* Through its encoding, of which no part is an entry. */
static int apply(struct world *w, const struct key_entry *e)
{
    struct out_buffer out = {0};
    struct key_entry read;
    key_entry_encode(e, &out);
    for (size_t n = 0; n < out.len; n += out.len > 4096 ? 997 : 1) {
        struct cursor part = {.p = out.data, .left = n};
        assert_false(key_entry_decode(&read, e->kind, &part));
        key_entry_deinit(&read);
    }
    struct cursor c = {.p = out.data, .left = out.len};
    assert_true(key_entry_decode(&read, e->kind, &c) && c.left == 0);
    int code = -1;
    struct cluster_keys *next = cluster_keys_apply(w->k, &read, ++w->index, w->now_ms, &code);
    assert_true((next != NULL) == (code == 0));
    key_entry_deinit(&read);
    free(out.data);
    if (next != NULL) {
        assert_int_equal(next->version, w->index);
        cluster_keys_unref(w->k);
        w->k = next;
    }
    return code;
}

static struct key_material material(uint32_t version, uint8_t fill)
{
    struct key_material m = {.version = version};
    memset(m.sealed, fill, sizeof m.sealed);
    memset(m.check, fill, sizeof m.check);
    return m;
}

static struct key_share share(uint32_t node, uint8_t pair)
{
    struct key_share s = {.node = node};
    memset(s.vault, pair, sizeof s.vault);
    memset(s.box, pair + 100, sizeof s.box);
    return s;
}

/* The next root, for two nodes with these pairs. */
static int renew(struct world *w, uint8_t pair_1, uint8_t pair_2)
{
    struct key_share shares[] = {share(1, pair_1), share(2, pair_2)};
    struct key_entry e = {.kind = KEY_ENTRY_ROOT, .base = w->k != NULL ? w->k->version : 0, .root = w->k != NULL ? w->k->root + 1 : 1, .shares = shares, .n_shares = 2};
    e.materials = xcalloc(KEY_MATERIALS_MAX, sizeof *e.materials);
    for (unsigned i = 0; w->k != NULL && i < w->k->n_keys; i++) {
        for (unsigned m = 0; m < w->k->keys[i].n_materials; m++) {
            e.materials[e.n_materials++] = material(m + 1, (uint8_t)(0x80 + e.root));
        }
    }
    int code = apply(w, &e);
    free(e.materials);
    return code;
}

static int create(struct world *w, uint8_t id, const char *account, bool external)
{
    struct key_material m = material(1, id);
    struct key_entry e = {.kind = KEY_ENTRY_CREATE, .root = w->k->root, .own = account[0] == '\0', .external = external, .materials = &m, .n_materials = external ? 0 : 1};
    memset(e.key, id, 16);
    snprintf(e.account, sizeof e.account, "%s", account);
    return apply(w, &e);
}

/* Two nodes, the own key (0x11), a key (0x22) and one with imported material (0x33). */
static void begin(struct world *w)
{
    *w = (struct world){.now_ms = 1000000};
    assert_int_equal(renew(w, 1, 2), 0);
    assert_int_equal(create(w, 0x11, "", false), 0);
    assert_int_equal(create(w, 0x22, ACCOUNT, false), 0);
    assert_int_equal(create(w, 0x33, ACCOUNT, true), 0);
}

/* The state comes back from its bytes as it was; no part of them is one. */
static struct out_buffer through_bytes(struct world *w)
{
    struct out_buffer a = {0}, b = {0};
    cluster_keys_encode(w->k, &a);
    for (size_t n = 0; n < a.len; n += a.len > 65536 ? 9973 : 1) {
        struct cursor part = {.p = a.data, .left = n};
        assert_null(cluster_keys_decode(&part));
        assert_true(part.bad);
    }
    struct cursor c = {.p = a.data, .left = a.len};
    struct cluster_keys *copy = cluster_keys_decode(&c);
    assert_non_null(copy);
    assert_int_equal(c.left, 0);
    cluster_keys_encode(copy, &b);
    assert_int_equal(a.len, b.len);
    assert_memory_equal(a.data, b.data, a.len);
    free(b.data);
    cluster_keys_unref(w->k);
    w->k = copy;
    return a;
}

static void end(struct world *w)
{
    free(through_bytes(w).data);
    cluster_keys_unref(w->k);
}

static const struct cluster_key *key(const struct world *w, uint8_t id)
{
    uint8_t bytes[16];
    memset(bytes, id, 16);
    return cluster_keys_find(w->k, bytes);
}

static int change_days(struct world *w, uint8_t id, enum key_change change, uint32_t days)
{
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = change, .days = days};
    memset(e.key, id, 16);
    return apply(w, &e);
}

/* Material that was sealed under a root that is gone by now would open nowhere. */
static void made_under_an_older_root(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(renew(&w, 1, 2), 0);
    struct key_material m = material(1, 0x44);
    struct key_entry e = {.kind = KEY_ENTRY_CREATE, .root = w.k->root - 1, .account = ACCOUNT, .materials = &m, .n_materials = 1};
    memset(e.key, 0x44, 16);
    assert_int_equal(apply(&w, &e), SLUICE_E_CONFLICT);
    assert_null(key(&w, 0x44));
    assert_int_equal(create(&w, 0x44, ACCOUNT, false), 0);
    end(&w);
}
static int change(struct world *w, uint8_t id, enum key_change change) { return change_days(w, id, change, 0); }

static int add_material(struct world *w, uint8_t id, uint32_t version, uint8_t fill, uint64_t expires_ms)
{
    struct key_material m = material(version, fill);
    struct key_entry e = {.kind = KEY_ENTRY_MATERIAL, .root = w->k->root, .materials = &m, .n_materials = 1, .expires_ms = expires_ms};
    memset(e.key, id, 16);
    return apply(w, &e);
}

static int alias(struct world *w, const char *name, uint8_t id, bool replace)
{
    struct key_entry e = {.kind = KEY_ENTRY_ALIAS, .account = ACCOUNT, .text = (char *)(uintptr_t)name, .replace = replace};
    memset(e.key, id, 16);
    return apply(w, &e);
}

/* ---- stories ---- */

static void begins_with_a_root_and_the_own_key(void **state)
{
    (void)state;
    struct world w = {.now_ms = 5000};
    struct key_share s = share(3, 3);
    struct key_entry more = {.kind = KEY_ENTRY_SHARE, .shares = &s, .n_shares = 1};
    assert_int_equal(apply(&w, &more), SLUICE_E_CONFLICT); /* there is nothing to share */
    assert_int_equal(renew(&w, 1, 2), 0);
    assert_true(w.k->root == 1 && !w.k->renew && w.k->n_shares == 2 && w.k->own == NULL && w.k->n_keys == 0);
    assert_int_equal(create(&w, 0x11, "", false), 0);
    assert_int_equal(create(&w, 0x12, "", false), SLUICE_E_EXISTS); /* another leader was first */
    assert_ptr_equal(w.k->own, key(&w, 0x11));
    assert_int_equal(w.k->own->rotate_ms, 5000 + KEY_OWN_ROTATE_DAYS * DAY);
    assert_int_equal(w.k->own->materials[0].made_ms, 5000);
    more.root = 1;
    assert_int_equal(apply(&w, &more), 0);
    assert_int_equal(apply(&w, &more), 0);
    assert_int_equal(w.k->n_shares, 3);
    assert_memory_equal(cluster_keys_share(w.k, 3)->vault, s.vault, CRYPT_PUBLIC);
    assert_null(cluster_keys_share(w.k, 4));
    more.root = 2;
    assert_int_equal(apply(&w, &more), SLUICE_E_CONFLICT);
    for (unsigned i = KEY_CHANGE_ENABLE; i <= KEY_CHANGE_RESOURCE; i++) {
        assert_int_equal(change_days(&w, 0x11, i, 100), i == KEY_CHANGE_ROTATION ? 0 : SLUICE_E_NOT_SUPPORTED);
    }
    assert_int_equal(change(&w, 0x11, KEY_CHANGE_ROTATION), SLUICE_E_INVALID); /* it always rotates */
    assert_int_equal(add_material(&w, 0x11, 2, 9, 0), 0);
    end(&w);
}

static const struct cluster_key *named(const struct world *w, const char *account, const char *text) { return cluster_keys_named(w->k, account, text, strlen(text)); }

static void keys_have_names(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    char id[37];
    key_id_text(key(&w, 0x22)->id, id);
    assert_string_equal(id, "22222222-2222-2222-2222-222222222222");
    assert_int_equal(alias(&w, "alias/b", 0x22, false), 0);
    assert_int_equal(alias(&w, "alias/a", 0x33, false), 0);
    const char *second[] = {"22222222-2222-2222-2222-222222222222", "alias/b", "arn:aws:kms:us-east-1:" ACCOUNT ":key/22222222-2222-2222-2222-222222222222",
                            "arn:aws-cn:kms:x:" ACCOUNT ":alias/b"};
    for (unsigned i = 0; i < ARRAY_LEN(second); i++) {
        assert_ptr_equal(named(&w, ACCOUNT, second[i]), key(&w, 0x22));
        assert_null(named(&w, "000000000001", second[i]));
    }
    assert_ptr_equal(named(&w, ACCOUNT, "alias/a"), key(&w, 0x33));
    assert_ptr_equal(named(&w, "000000000001", "alias/aws/kinesis"), w.k->own);
    assert_ptr_equal(named(&w, "000000000001", "arn:aws:kms:r:000000000001:alias/aws/kinesis"), w.k->own);
    assert_ptr_equal(named(&w, "000000000001", "11111111-1111-1111-1111-111111111111"), w.k->own);
    const char *none[] = {"",        "alias/",  "alias/c", "b",          "22222222-2222-2222-2222-22222222222",  "22222222-2222-2222-2222-2222222222222", "22222222-2222-2222-2222-22222222222g",
                          "arn:aws", "arn:::::", "arn:aws:kms:r:" ACCOUNT ":b", "22222222+2222-2222-2222-222222222222", "arn:aws:s3:r:" ACCOUNT ":alias/b",
                          "arn:aws:kms:r:" ACCOUNT ":key/alias/b", "arn:aws:kms:r:" ACCOUNT ":22222222-2222-2222-2222-222222222222"};
    for (unsigned i = 0; i < ARRAY_LEN(none); i++) {
        assert_null(named(&w, ACCOUNT, none[i]));
    }
    assert_null(cluster_keys_named(NULL, ACCOUNT, "alias/b", 7));
    end(&w);
}

static void aliases_come_and_go(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    char longest[KEY_ALIAS_BYTES + 2] = "alias/";
    memset(longest + 6, 'x', KEY_ALIAS_BYTES - 6);
    assert_int_equal(alias(&w, longest, 0x22, false), 0);
    const char *bad[] = {"x", "alias/", "alias/a b", "alias/aws/x", "alias/\xc3\xa4"};
    for (unsigned i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(alias(&w, bad[i], 0x22, false), SLUICE_E_INVALID);
    }
    assert_int_equal(alias(&w, "alias/a", 0x22, true), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(alias(&w, "alias/a", 0x44, false), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(alias(&w, "alias/a", 0x11, false), SLUICE_E_KEY_NOT_FOUND); /* the own key belongs to nobody */
    assert_int_equal(alias(&w, "alias/a", 0x22, false), 0);
    assert_int_equal(alias(&w, "alias/a", 0x33, false), SLUICE_E_EXISTS);
    w.now_ms += 5;
    assert_int_equal(alias(&w, "alias/a", 0x33, true), 0);
    assert_true(w.k->aliases[0].created_ms == 1000000 && w.k->aliases[0].changed_ms == 1000005 && w.k->aliases[0].key[0] == 0x33);
    assert_int_equal(alias(&w, "alias/a", 0, false), 0);
    assert_int_equal(alias(&w, "alias/a", 0, false), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(w.k->n_aliases, 1);
    end(&w);
}

/* The table of AWS KMS: what each state allows. */
static void states_of_a_key(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(cluster_key_usable(key(&w, 0x22)), 0);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_ENABLE), 0);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_KEEP), SLUICE_E_KEY_STATE);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DESTROY), SLUICE_E_KEY_STATE);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DROP_MATERIAL), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, KEY_ROTATE_DAYS_MIN - 1), SLUICE_E_INVALID);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, KEY_ROTATE_DAYS_MAX + 1), SLUICE_E_INVALID);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, 90), 0);
    assert_int_equal(key(&w, 0x22)->rotate_ms, w.now_ms + 90 * DAY);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DISABLE), 0);
    assert_int_equal(cluster_key_usable(key(&w, 0x22)), SLUICE_E_KEY_DISABLED);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, 90), SLUICE_E_KEY_DISABLED);
    assert_int_equal(add_material(&w, 0x22, 2, 2, 0), SLUICE_E_KEY_DISABLED);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_DELETE, 6), SLUICE_E_INVALID);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_DELETE, 31), SLUICE_E_INVALID);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_DELETE, 7), 0);
    assert_int_equal(key(&w, 0x22)->delete_ms, w.now_ms + 7 * DAY);
    assert_int_equal(cluster_key_usable(key(&w, 0x22)), SLUICE_E_KEY_STATE);
    const enum key_change never[] = {KEY_CHANGE_ENABLE, KEY_CHANGE_DISABLE, KEY_CHANGE_DELETE, KEY_CHANGE_ROTATION, KEY_CHANGE_DESCRIPTION};
    for (unsigned i = 0; i < ARRAY_LEN(never); i++) {
        assert_int_equal(change_days(&w, 0x22, never[i], 10), SLUICE_E_KEY_STATE);
    }
    assert_int_equal(alias(&w, "alias/a", 0x22, false), SLUICE_E_KEY_STATE);
    assert_int_equal(add_material(&w, 0x22, 2, 2, 0), SLUICE_E_KEY_STATE);
    free(through_bytes(&w).data);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_KEEP), 0);
    assert_true(key(&w, 0x22)->status == KEY_DISABLED && key(&w, 0x22)->delete_ms == 0);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_ENABLE), 0);
    assert_int_equal(cluster_key_usable(key(&w, 0x22)), 0);
    assert_int_equal(change(&w, 0x44, KEY_CHANGE_ENABLE), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(cluster_key_usable(NULL), SLUICE_E_KEY_NOT_FOUND);
    end(&w);
}

static void material_is_imported(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(key(&w, 0x33)->status, KEY_PENDING_IMPORT);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_ENABLE), SLUICE_E_KEY_STATE);
    assert_int_equal(change_days(&w, 0x33, KEY_CHANGE_ROTATION, 100), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_DROP_MATERIAL), 0); /* no effect */
    assert_false(w.k->renew);
    assert_int_equal(add_material(&w, 0x33, 1, 7, w.now_ms), SLUICE_E_INVALID); /* expired already */
    assert_int_equal(add_material(&w, 0x33, 1, 7, w.now_ms + 1000), 0);
    assert_true(key(&w, 0x33)->status == KEY_ENABLED && key(&w, 0x33)->expires_ms == w.now_ms + 1000);
    free(through_bytes(&w).data);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_DISABLE), 0);
    assert_int_equal(add_material(&w, 0x33, 1, 7, 0), 0); /* again, for ever; it stays disabled */
    assert_true(key(&w, 0x33)->status == KEY_DISABLED && key(&w, 0x33)->expires_ms == 0 && key(&w, 0x33)->n_materials == 1);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_DROP_MATERIAL), 0);
    assert_true(key(&w, 0x33)->status == KEY_PENDING_IMPORT && key(&w, 0x33)->n_materials == 0 && w.k->renew);
    free(through_bytes(&w).data);
    assert_int_equal(add_material(&w, 0x33, 1, 8, 0), SLUICE_E_INVALID); /* another one could not open what the first has sealed */
    assert_int_equal(change_days(&w, 0x33, KEY_CHANGE_DELETE, 7), 0);
    assert_int_equal(add_material(&w, 0x33, 1, 7, 0), SLUICE_E_KEY_STATE);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_KEEP), 0);
    assert_int_equal(key(&w, 0x33)->status, KEY_PENDING_IMPORT);
    assert_int_equal(add_material(&w, 0x33, 1, 7, 0), 0);
    assert_int_equal(change_days(&w, 0x33, KEY_CHANGE_DELETE, 7), 0);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_DROP_MATERIAL), 0); /* sooner than with the key */
    assert_true(key(&w, 0x33)->status == KEY_PENDING_DELETION && key(&w, 0x33)->n_materials == 0);
    assert_int_equal(change(&w, 0x33, KEY_CHANGE_KEEP), 0);
    assert_int_equal(key(&w, 0x33)->status, KEY_PENDING_IMPORT);
    end(&w);
}

/* What was destroyed must not be opened by any pair that could open it: a new root, for new pairs. */
static void destroyed_for_ever(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    struct cluster_keys *before = cluster_keys_ref(w.k);
    assert_int_equal(alias(&w, "alias/a", 0x22, false), 0);
    assert_int_equal(alias(&w, "alias/b", 0x33, false), 0);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_DELETE, 7), 0);
    w.now_ms += 7 * DAY - 1;
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DESTROY), SLUICE_E_CONFLICT);
    w.now_ms += 1;
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DESTROY), 0);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_DESTROY), SLUICE_E_KEY_NOT_FOUND);
    assert_null(key(&w, 0x22));
    assert_true(w.k->n_aliases == 1 && w.k->aliases[0].key[0] == 0x33);
    assert_non_null(cluster_keys_find(before, before->keys[1].id)); /* who has the older state still has it */
    cluster_keys_unref(before);
    free(through_bytes(&w).data);
    /* Both nodes are asked for new pairs; node 2 is down. */
    uint8_t pair_1[CRYPT_PUBLIC], pair_2[CRYPT_PUBLIC], pair_3[CRYPT_PUBLIC];
    memset(pair_1, 1, sizeof pair_1);
    memset(pair_2, 2, sizeof pair_2);
    memset(pair_3, 3, sizeof pair_3);
    assert_true(w.k->renew && cluster_keys_must_renew(w.k, 1, pair_1) && cluster_keys_must_renew(w.k, 2, pair_2));
    assert_false(cluster_keys_must_renew(w.k, 1, pair_3));
    struct key_share s[] = {share(1, 3), share(2, 2)};
    struct key_material m[] = {material(1, 9)};
    struct key_entry root = {.kind = KEY_ENTRY_ROOT, .base = w.k->version, .root = 2, .shares = s, .n_shares = 2, .materials = m, .n_materials = 1};
    assert_int_equal(create(&w, 0x55, ACCOUNT, true), 0);
    assert_int_equal(apply(&w, &root), SLUICE_E_CONFLICT); /* made from a state before that key */
    assert_int_equal(renew(&w, 3, 2), 0);
    assert_true(w.k->root == 2 && !w.k->renew && w.k->own->materials[0].sealed[0] == 0x82 && w.k->own->materials[0].check[0] == 0x11 && w.k->own->materials[0].made_ms == 1000000);
    free(through_bytes(&w).data);
    assert_false(cluster_keys_must_renew(w.k, 1, pair_3));
    assert_true(cluster_keys_must_renew(w.k, 2, pair_2)); /* when it comes back */
    assert_int_equal(renew(&w, 3, 2), 0);
    assert_true(cluster_keys_must_renew(w.k, 2, pair_2)); /* also after a root for another reason */
    assert_int_equal(create(&w, 0x22, ACCOUNT, false), 0);
    struct key_material stale = material(2, 3);
    struct key_entry late = {.kind = KEY_ENTRY_MATERIAL, .root = 1, .materials = &stale, .n_materials = 1};
    memset(late.key, 0x22, 16);
    assert_int_equal(apply(&w, &late), SLUICE_E_CONFLICT); /* sealed by the old root */
    struct key_entry more = {.kind = KEY_ENTRY_SHARE, .root = 3, .shares = s, .n_shares = 1};
    s[0] = share(2, 4);
    assert_int_equal(apply(&w, &more), 0);
    assert_int_equal(w.k->n_shares, 2);
    memset(pair_2, 4, sizeof pair_2);
    assert_false(cluster_keys_must_renew(w.k, 2, pair_2));
    end(&w);
}

static void a_root_must_fit(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    struct key_share s[] = {share(1, 3), share(2, 4)};
    struct key_material m[] = {material(1, 1), material(1, 2), material(1, 3)};
    struct key_entry good = {.kind = KEY_ENTRY_ROOT, .base = w.k->version, .root = 2, .shares = s, .n_shares = 2, .materials = m, .n_materials = 2};
    struct key_entry e = good;
    e.root = 3;
    assert_int_equal(apply(&w, &e), SLUICE_E_CONFLICT);
    e = good;
    e.n_materials = 3;
    assert_int_equal(apply(&w, &e), SLUICE_E_INVALID);
    e = good;
    e.n_shares = 0;
    assert_int_equal(apply(&w, &e), SLUICE_E_INVALID);
    s[0].node = 2;
    assert_int_equal(apply(&w, &good), SLUICE_E_INVALID);
    s[0].node = 1;
    m[1].version = 2;
    assert_int_equal(apply(&w, &good), SLUICE_E_INVALID);
    m[1].version = 1;
    s[1] = share(2, 2);
    assert_int_equal(apply(&w, &good), 0);
    assert_false(w.k->shares[0].old || w.k->shares[1].old); /* nothing was destroyed */
    end(&w);
}

static void rotated_a_thousand_times(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, 90), 0);
    for (uint32_t v = 2; v <= 1001; v++) {
        w.now_ms += DAY;
        assert_int_equal(add_material(&w, 0x22, v, (uint8_t)v, 0), 0);
        assert_int_equal(add_material(&w, 0x22, v, (uint8_t)v, 0), SLUICE_E_CONFLICT);
    }
    const struct cluster_key *k = key(&w, 0x22);
    assert_int_equal(k->n_materials, 1001);
    assert_int_equal(k->rotate_ms, 1000000 + 12 * 90 * DAY); /* as if nobody had asked for the others */
    for (unsigned i = 1; i < 1001; i++) {
        assert_true(k->materials[i].version == i + 1 && k->materials[i].sealed[0] == (uint8_t)(i + 1) && k->materials[i].made_ms == 1000000 + i * DAY);
    }
    assert_int_equal(renew(&w, 3, 4), 0);
    end(&w);
}

/* New vaults and a new root first; then each key that makes its own material gets the next, whenever it rotates otherwise. */
static void all_is_made_anew(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(change(&w, 0x22, KEY_CHANGE_RENEW), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(create(&w, 0x66, ACCOUNT, false), 0);
    assert_int_equal(change(&w, 0x66, KEY_CHANGE_DISABLE), 0);
    assert_int_equal(change(&w, w.k->own->id[0], KEY_CHANGE_RENEW), 0);
    free(through_bytes(&w).data);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_ROTATION, 90), 0);
    assert_int_equal(add_material(&w, 0x22, 2, 2, 0), 0); /* under the old root: it does not count */
    assert_true(w.k->renew && w.k->own->rotate_ms == w.now_ms && key(&w, 0x22)->rotate_ms == w.now_ms && key(&w, 0x33)->rotate_ms == 0);
    assert_int_equal(renew(&w, 3, 4), 0);
    assert_int_equal(add_material(&w, 0x22, 3, 2, 0), 0);
    assert_int_equal(key(&w, 0x22)->rotate_ms, w.now_ms + 90 * DAY);
    assert_int_equal(change(&w, 0x66, KEY_CHANGE_ENABLE), 0);
    assert_int_equal(key(&w, 0x66)->rotate_ms, w.now_ms);
    assert_int_equal(add_material(&w, 0x66, 2, 2, 0), 0);
    assert_int_equal(key(&w, 0x66)->rotate_ms, 0);
    free(through_bytes(&w).data);
    end(&w);
}

static void texts_have_a_bound_in_all(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    char *text = xmalloc(KEY_POLICY_BYTES + 1);
    memset(text, 'x', KEY_POLICY_BYTES);
    text[KEY_POLICY_BYTES] = '\0';
    struct map_tag tag = {text + KEY_POLICY_BYTES - 3, text + KEY_POLICY_BYTES - 5};
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_RESOURCE, .tags = &tag, .n_tags = 1, .policy = text};
    memset(e.key, 0x22, 16);
    assert_int_equal(apply(&w, &e), 0);
    assert_true(strlen(key(&w, 0x22)->resource.policy) == KEY_POLICY_BYTES && key(&w, 0x22)->resource.n_tags == 1);
    struct key_entry untag = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_RESOURCE, .untags = &tag, .n_untags = 1};
    memset(untag.key, 0x22, 16);
    assert_int_equal(apply(&w, &untag), 0);
    assert_true(key(&w, 0x22)->resource.policy != NULL && key(&w, 0x22)->resource.n_tags == 0);
    unsigned n = 1;
    int code = 0;
    while (code == 0 && n < 1000) {
        struct key_entry more = {.kind = KEY_ENTRY_CREATE, .root = 1, .external = true, .account = ACCOUNT, .policy = text};
        put_u32(more.key, 1000 + n);
        code = apply(&w, &more);
        n += code == 0;
    }
    assert_int_equal(code, SLUICE_E_LIMIT);
    assert_int_equal(n, KEY_TEXTS_MAX / KEY_POLICY_BYTES);
    struct key_entry described = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_DESCRIPTION, .text = text + KEY_POLICY_BYTES - 1};
    memset(described.key, 0x22, 16);
    assert_int_equal(apply(&w, &described), SLUICE_E_LIMIT);
    free(text);
    end(&w);
}

static void keys_have_a_bound(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    for (uint32_t i = 3; i <= KEYS_MAX; i++) {
        struct key_entry e = {.kind = KEY_ENTRY_CREATE, .root = 1, .external = true, .account = ACCOUNT};
        put_u32(e.key, i * 7919);
        assert_int_equal(apply(&w, &e), i < KEYS_MAX ? 0 : SLUICE_E_LIMIT);
    }
    assert_int_equal(w.k->n_keys, KEYS_MAX);
    end(&w);
}

/* ---- bytes ---- */

static char *hex(const struct out_buffer *b)
{
    char *text = xcalloc(1, b->len * 2 + b->len / 32 + 200), *at = text;
    at += sprintf(at, "# The state of the keys (server/state/key_entry.c) after the story `golden` of server_key_state_test\n");
    for (size_t i = 0; i < b->len; i++) {
        at += sprintf(at, "%02x%s", b->data[i], i % 32 == 31 || i + 1 == b->len ? "\n" : "");
    }
    return text;
}

static void golden(void **state)
{
    (void)state;
    struct world w;
    char description[] = "records of orders", policy[] = "{}";
    struct map_tag tag = {description, policy};
    begin(&w);
    assert_int_equal(alias(&w, "alias/orders", 0x22, false), 0);
    assert_int_equal(add_material(&w, 0x22, 2, 0x23, 0), 0);
    assert_int_equal(add_material(&w, 0x33, 1, 0x34, 2000000), 0);
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_RESOURCE, .tags = &tag, .n_tags = 1, .policy = policy};
    memset(e.key, 0x22, 16);
    assert_int_equal(apply(&w, &e), 0);
    e = (struct key_entry){.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_DESCRIPTION, .text = description};
    memset(e.key, 0x22, 16);
    assert_int_equal(apply(&w, &e), 0);
    assert_int_equal(change_days(&w, 0x22, KEY_CHANGE_DELETE, 30), 0);
    assert_int_equal(renew(&w, 3, 2), 0);
    struct out_buffer bytes = through_bytes(&w);
    char *text = hex(&bytes);
    const char *path = SLUICE_GOLDEN_DIR "/key_state.hex";
    if (getenv("GOLDEN_UPDATE") != NULL) {
        FILE *f = fopen(path, "w");
        assert_true(f != NULL && fputs(text, f) >= 0 && fclose(f) == 0);
    }
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    char *want = xcalloc(1, 65536);
    assert_true(fread(want, 1, 65535, f) > 0);
    fclose(f);
    assert_string_equal(want, text);
    /* One bit changed never does more than fail. */
    for (size_t at = 0; at < bytes.len * 8; at++) {
        bytes.data[at / 8] ^= (uint8_t)(1u << at % 8);
        struct cursor c = {.p = bytes.data, .left = bytes.len};
        cluster_keys_unref(cluster_keys_decode(&c));
        bytes.data[at / 8] ^= (uint8_t)(1u << at % 8);
    }
    free(want);
    free(text);
    free(bytes.data);
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(begins_with_a_root_and_the_own_key),
        cmocka_unit_test(keys_have_names),
        cmocka_unit_test(aliases_come_and_go),
        cmocka_unit_test(states_of_a_key),
        cmocka_unit_test(material_is_imported),
        cmocka_unit_test(made_under_an_older_root), cmocka_unit_test(destroyed_for_ever),
        cmocka_unit_test(a_root_must_fit),
        cmocka_unit_test(rotated_a_thousand_times),
        cmocka_unit_test(all_is_made_anew), cmocka_unit_test(texts_have_a_bound_in_all),
        cmocka_unit_test(keys_have_a_bound),
        cmocka_unit_test(golden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
