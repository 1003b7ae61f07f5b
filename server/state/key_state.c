/* The state of the keys: memory, lookups. Its encoding is in key_entry.c, what entries make of it in key_apply.c.
 *
 * A state is one block of memory: the head, then its lists, then the texts. Only tags and policies lie elsewhere, shared by reference. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/lower_bound.h"
#include "server/state/key_draft.h"

/* ---- making ---- */

static void *copy_list(const void *from, unsigned n, size_t size)
{
    void *to = xcalloc(n + 1, size);
    if (n > 0) {
        memcpy(to, from, n * size);
    }
    return to;
}

void key_draft_begin(struct key_draft *d, const struct cluster_keys *old)
{
    static const struct cluster_keys none;
    old = old != NULL ? old : &none;
    *d = (struct key_draft){.version = old->version, .root = old->root, .renew = old->renew, .n_shares = old->n_shares, .n_keys = old->n_keys, .n_aliases = old->n_aliases};
    d->shares = copy_list(old->shares, old->n_shares, sizeof *d->shares);
    d->keys = copy_list(old->keys, old->n_keys, sizeof *d->keys);
    d->aliases = copy_list(old->aliases, old->n_aliases, sizeof *d->aliases);
    for (unsigned i = 0; i < d->n_keys; i++) {
        d->keys[i].resource = map_resource_ref(&d->keys[i].resource);
    }
}

static void free_lists(struct key_draft *d)
{
    free(d->shares);
    free(d->keys);
    free(d->aliases);
    free(d->materials);
    free(d->texts);
}

void key_draft_drop(struct key_draft *d)
{
    for (unsigned i = 0; i < d->n_keys; i++) {
        map_resource_unref(&d->keys[i].resource);
    }
    free_lists(d);
}

/* Copies into the block and moves on behind it. */
static void *put(uint8_t **at, const void *from, size_t n)
{
    void *to = *at;
    if (n > 0) {
        memcpy(to, from, n);
    }
    *at += n;
    return to;
}

struct cluster_keys *key_draft_end(struct key_draft *d)
{
    size_t texts = 0;
    unsigned n_materials = 0;
    for (unsigned i = 0; i < d->n_keys; i++) {
        texts += strlen(d->keys[i].description) + 1;
        n_materials += d->keys[i].n_materials;
    }
    for (unsigned i = 0; i < d->n_aliases; i++) {
        texts += strlen(d->aliases[i].name) + 1;
    }
    /* The strictest alignment first. */
    _Static_assert(sizeof(struct cluster_keys) % 8 == 0 && sizeof(struct cluster_key) % 8 == 0 && sizeof(struct key_material) % 8 == 0 && sizeof(struct key_alias) % 8 == 0,
                   "each list ends where the next may begin");
    struct cluster_keys *k = xmalloc(sizeof *k + d->n_keys * sizeof *d->keys + n_materials * sizeof(struct key_material) + d->n_aliases * sizeof *d->aliases
                                     + d->n_shares * sizeof *d->shares + texts);
    memset(k, 0, sizeof *k);
    atomic_init(&k->references, 1);
    k->version = d->version;
    k->root = d->root;
    k->renew = d->renew;
    k->n_materials = n_materials;
    uint8_t *at = (uint8_t *)(k + 1);
    struct cluster_key *keys = put(&at, d->keys, d->n_keys * sizeof *d->keys);
    for (unsigned i = 0; i < d->n_keys; i++) {
        keys[i].materials = put(&at, d->keys[i].materials, d->keys[i].n_materials * sizeof(struct key_material));
        k->own = keys[i].own ? &keys[i] : k->own;
    }
    struct key_alias *aliases = put(&at, d->aliases, d->n_aliases * sizeof *d->aliases);
    k->shares = put(&at, d->shares, d->n_shares * sizeof *d->shares);
    for (unsigned i = 0; i < d->n_keys; i++) {
        keys[i].description = put(&at, d->keys[i].description, strlen(d->keys[i].description) + 1);
    }
    for (unsigned i = 0; i < d->n_aliases; i++) {
        aliases[i].name = put(&at, d->aliases[i].name, strlen(d->aliases[i].name) + 1);
    }
    k->keys = keys;
    k->aliases = aliases;
    k->n_keys = d->n_keys;
    k->n_aliases = d->n_aliases;
    k->n_shares = d->n_shares;
    free_lists(d);
    return k;
}

struct cluster_keys *cluster_keys_ref(const struct cluster_keys *k)
{
    struct cluster_keys *held = (struct cluster_keys *)(uintptr_t)k;
    if (held != NULL) {
        atomic_fetch_add_explicit(&held->references, 1, memory_order_relaxed);
    }
    return held;
}

void cluster_keys_unref(const struct cluster_keys *k)
{
    struct cluster_keys *held = (struct cluster_keys *)(uintptr_t)k;
    if (held == NULL || atomic_fetch_sub_explicit(&held->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (unsigned i = 0; i < held->n_keys; i++) {
        struct map_resource r = held->keys[i].resource;
        map_resource_unref(&r);
    }
    free(held);
}

/* ---- finding ---- */

unsigned key_position(const struct cluster_key *keys, unsigned n, const uint8_t id[16], bool *found)
{
    unsigned low = LOWER_BOUND(i, n, memcmp(keys[i].id, id, 16) < 0);
    *found = low < n && memcmp(keys[low].id, id, 16) == 0;
    return low;
}

static int alias_order(const struct key_alias *a, const char *account, const char *name)
{
    int order = strcmp(a->account, account);
    return order != 0 ? order : strcmp(a->name, name);
}

unsigned key_alias_position(const struct key_alias *aliases, unsigned n, const char *account, const char *name, bool *found)
{
    unsigned low = LOWER_BOUND(i, n, alias_order(&aliases[i], account, name) < 0);
    *found = low < n && alias_order(&aliases[low], account, name) == 0;
    return low;
}

unsigned key_share_position(const struct key_share *shares, unsigned n, uint32_t node, bool *found)
{
    unsigned at = 0;
    while (at < n && shares[at].node < node) {
        at++;
    }
    *found = at < n && shares[at].node == node;
    return at;
}

const struct cluster_key *cluster_keys_find(const struct cluster_keys *k, const uint8_t id[16])
{
    bool found = false;
    unsigned at = k != NULL ? key_position(k->keys, k->n_keys, id, &found) : 0;
    return found ? &k->keys[at] : NULL;
}

const struct key_share *cluster_keys_share(const struct cluster_keys *k, uint32_t node)
{
    bool found = false;
    unsigned at = k != NULL ? key_share_position(k->shares, k->n_shares, node, &found) : 0;
    return found ? &k->shares[at] : NULL;
}

bool cluster_keys_must_renew(const struct cluster_keys *k, uint32_t node, const uint8_t vault[CRYPT_PUBLIC])
{
    const struct key_share *s = cluster_keys_share(k, node);
    return s != NULL && (k->renew || s->old) && memcmp(s->vault, vault, CRYPT_PUBLIC) == 0;
}

int cluster_key_usable(const struct cluster_key *key)
{
    if (key == NULL) {
        return SLUICE_E_KEY_NOT_FOUND;
    }
    return key->status == KEY_ENABLED ? SLUICE_E_OK : key->status == KEY_DISABLED ? SLUICE_E_KEY_DISABLED : SLUICE_E_KEY_STATE;
}

/* ---- names ---- */

void key_id_text(const uint8_t id[16], char out[37])
{
    static const char digits[] = "0123456789abcdef";
    for (unsigned i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10) {
            *out++ = '-';
        }
        *out++ = digits[id[i] >> 4];
        *out++ = digits[id[i] & 15];
    }
    *out = '\0';
}

bool key_id_parse(const char *text, size_t n, uint8_t id[16])
{
    if (n != 36) {
        return false;
    }
    for (unsigned i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10) {
            if (*text++ != '-') {
                return false;
            }
        }
        unsigned value = 0;
        for (unsigned k = 0; k < 2; k++, text++) {
            char c = *text;
            unsigned digit = c >= '0' && c <= '9' ? (unsigned)(c - '0') : c >= 'a' && c <= 'f' ? (unsigned)(c - 'a') + 10 : c >= 'A' && c <= 'F' ? (unsigned)(c - 'A') + 10 : 16;
            if (digit > 15) {
                return false;
            }
            value = value << 4 | digit;
        }
        id[i] = (uint8_t)value;
    }
    return true;
}

static bool starts_with(const char *text, size_t n, const char *with) { return n >= strlen(with) && memcmp(text, with, strlen(with)) == 0; }

bool key_alias_ok(const char *name)
{
    size_t n = strlen(name);
    if (n <= strlen("alias/") || n > KEY_ALIAS_BYTES || !starts_with(name, n, "alias/") || starts_with(name, n, "alias/aws/")) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        char c = name[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '/' || c == '_' || c == '-')) {
            return false;
        }
    }
    return true;
}

/* arn:PARTITION:kms:REGION:ACCOUNT:REST. False: none, or another account's. */
static bool arn_rest(const char *account, const char **text, size_t *n)
{
    const char *fields[5];
    size_t lengths[5];
    for (unsigned i = 0; i < 5; i++) {
        const char *colon = memchr(*text, ':', *n);
        if (colon == NULL) {
            return false;
        }
        fields[i] = *text;
        lengths[i] = (size_t)(colon - *text);
        *n -= lengths[i] + 1;
        *text = colon + 1;
    }
    return lengths[2] == 3 && memcmp(fields[2], "kms", 3) == 0 && lengths[4] == strlen(account) && memcmp(fields[4], account, lengths[4]) == 0;
}

static const struct cluster_key *find_alias(const struct cluster_keys *k, const char *account, const char *text, size_t n)
{
    char name[KEY_ALIAS_BYTES + 1];
    bool found;
    if (n > KEY_ALIAS_BYTES) {
        return NULL;
    }
    memcpy(name, text, n);
    name[n] = '\0';
    if (strcmp(name, KEY_OWN_ALIAS) == 0) {
        return k->own;
    }
    unsigned at = key_alias_position(k->aliases, k->n_aliases, account, name, &found);
    return found ? cluster_keys_find(k, k->aliases[at].key) : NULL;
}

const struct cluster_key *cluster_keys_named(const struct cluster_keys *k, const char *account, const char *text, size_t n)
{
    uint8_t id[16];
    bool arn = starts_with(text, n, "arn:");
    if (k == NULL || (arn && !arn_rest(account, &text, &n))) {
        return NULL;
    }
    if (starts_with(text, n, "alias/")) {
        return find_alias(k, account, text, n);
    }
    if (arn) {
        if (!starts_with(text, n, "key/")) {
            return NULL;
        }
        text += 4;
        n -= 4;
    }
    const struct cluster_key *key = key_id_parse(text, n, id) ? cluster_keys_find(k, id) : NULL;
    return key != NULL && (key->own || strcmp(key->account, account) == 0) ? key : NULL;
}
