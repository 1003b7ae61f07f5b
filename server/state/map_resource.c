/* Tags and policies: shared by reference, changed, encoded. */
#include "server/state/map_resource.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/policy/policy.h"

struct map_block {
    atomic_uint references;
    uint64_t bytes;
    _Atomic(struct policy *) policy; /* NULL: nobody has asked for it yet */
    struct map_tag tags[]; /* then the texts */
};

/* Stands for a policy that cannot be read. */
static const char unreadable;
#define UNREADABLE ((struct policy *)(uintptr_t)&unreadable)

static char *put_text(char **at, const char *text)
{
    size_t n = strlen(text) + 1;
    char *copy = *at;
    memcpy(copy, text, n);
    *at += n;
    return copy;
}

void map_resource_make(struct map_resource *out, const struct map_tag *tags, unsigned n, const char *policy)
{
    *out = (struct map_resource){0};
    if (n == 0 && policy == NULL) {
        return;
    }
    uint64_t bytes = policy != NULL ? strlen(policy) : 0;
    for (unsigned i = 0; i < n; i++) {
        bytes += strlen(tags[i].key) + strlen(tags[i].value);
    }
    size_t ends = 2 * (size_t)n + (policy != NULL);
    struct map_block *b = xmalloc(sizeof *b + n * sizeof b->tags[0] + bytes + ends);
    atomic_init(&b->references, 1);
    atomic_init(&b->policy, NULL);
    b->bytes = bytes;
    char *at = (char *)&b->tags[n];
    for (unsigned i = 0; i < n; i++) {
        sluice_assert(i == 0 || strcmp(tags[i - 1].key, tags[i].key) < 0);
        b->tags[i].key = put_text(&at, tags[i].key);
        b->tags[i].value = put_text(&at, tags[i].value);
    }
    *out = (struct map_resource){.tags = b->tags, .n_tags = n, .policy = policy != NULL ? put_text(&at, policy) : NULL, .block = b};
}

struct map_resource map_resource_ref(const struct map_resource *r)
{
    if (r->block != NULL) {
        atomic_fetch_add_explicit(&r->block->references, 1, memory_order_relaxed);
    }
    return *r;
}

void map_resource_unref(struct map_resource *r)
{
    if (r->block != NULL && atomic_fetch_sub_explicit(&r->block->references, 1, memory_order_acq_rel) == 1) {
        struct policy *p = atomic_load_explicit(&r->block->policy, memory_order_relaxed);
        policy_free(p != UNREADABLE ? p : NULL);
        free(r->block);
    }
    *r = (struct map_resource){0};
}

/* Two lanes that ask at once both read it; one of them throws its own away. */
const struct policy *map_resource_policy(const struct map_resource *r)
{
    if (r->policy == NULL) {
        return NULL;
    }
    struct policy *p = atomic_load_explicit(&r->block->policy, memory_order_acquire);
    if (p == NULL) {
        char err[256];
        struct policy *mine = policy_parse(r->policy, strlen(r->policy), POLICY_OF_RESOURCE, err);
        mine = mine != NULL ? mine : policy_recover_denials(r->policy);
        mine = mine != NULL ? mine : UNREADABLE;
        if (atomic_compare_exchange_strong_explicit(&r->block->policy, &p, mine, memory_order_acq_rel, memory_order_acquire)) {
            p = mine;
        } else if (mine != UNREADABLE) {
            policy_free(mine);
        }
    }
    return p != UNREADABLE ? p : NULL;
}

uint64_t map_resource_bytes(const struct map_resource *r) { return r->block != NULL ? r->block->bytes : 0; }

static unsigned find(const struct map_tag *tags, unsigned n, const char *key, bool *found)
{
    unsigned at = 0;
    while (at < n && strcmp(tags[at].key, key) < 0) {
        at++;
    }
    *found = at < n && strcmp(tags[at].key, key) == 0;
    return at;
}

int map_resource_change(const struct map_resource *r, const struct resource_change *c, struct map_resource *out)
{
    struct map_tag tags[2 * TAGS_MAX];
    unsigned n = 0;
    bool found;
    sluice_assert(c->n_tags <= TAGS_MAX);
    for (unsigned i = 0; i < r->n_tags; i++) {
        bool gone = false;
        for (unsigned k = 0; k < c->n_untags && !gone; k++) {
            gone = strcmp(c->untags[k].key, r->tags[i].key) == 0;
        }
        if (!gone) {
            tags[n++] = r->tags[i];
        }
    }
    for (unsigned i = 0; i < c->n_tags; i++) {
        unsigned at = find(tags, n, c->tags[i].key, &found);
        if (!found) {
            memmove(&tags[at + 1], &tags[at], (n - at) * sizeof tags[0]);
            n++;
        }
        tags[at] = c->tags[i];
    }
    if (n > TAGS_MAX) {
        return SLUICE_E_LIMIT;
    }
    if (c->policy_op == POLICY_DROP && r->policy == NULL) {
        return SLUICE_E_NOT_FOUND;
    }
    map_resource_make(out, tags, n, c->policy_op == POLICY_SET ? c->policy : c->policy_op == POLICY_DROP ? NULL : r->policy);
    return SLUICE_E_OK;
}

/* ---- encoding ---- */

void map_tags_encode(const struct map_tag *tags, unsigned n, struct out_buffer *out)
{
    out_u16(out, (uint16_t)n);
    for (unsigned i = 0; i < n; i++) {
        out_long(out, tags[i].key);
        out_long(out, tags[i].value);
    }
}

unsigned map_tags_decode(struct map_tag *tags, struct cursor *c, char **texts)
{
    unsigned n = cursor_u16(c);
    c->bad |= n > TAGS_MAX;
    for (unsigned i = 0; i < n && !c->bad; i++) {
        tags[i].key = cursor_long(c, TAG_KEY_BYTES, texts);
        tags[i].value = cursor_long(c, TAG_VALUE_BYTES, texts);
        c->bad |= !c->bad && tags[i].key[0] == '\0';
    }
    return c->bad ? 0 : n;
}

void map_resource_encode(const struct map_resource *r, struct out_buffer *out)
{
    map_tags_encode(r->tags, r->n_tags, out);
    out_u8(out, r->policy != NULL);
    out_long(out, r->policy != NULL ? r->policy : "");
}

void map_resource_decode(struct map_resource *r, size_t policy_max, struct cursor *c)
{
    struct map_tag tags[TAGS_MAX];
    char *memory = xmalloc(TAGS_MAX * (TAG_KEY_BYTES + TAG_VALUE_BYTES + 2) + policy_max + 1);
    char *texts = memory;
    unsigned n = map_tags_decode(tags, c, &texts);
    bool has_policy = cursor_bool(c);
    char *policy = cursor_long(c, policy_max, &texts);
    for (unsigned i = 1; i < n; i++) {
        c->bad |= strcmp(tags[i - 1].key, tags[i].key) >= 0;
    }
    c->bad |= !c->bad && has_policy != (policy[0] != '\0');
    if (!c->bad) {
        map_resource_make(r, tags, n, has_policy ? policy : NULL);
    }
    free(memory);
}
