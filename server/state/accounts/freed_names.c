/* See freed_names.h. */
#include "server/state/accounts/freed_names.h"

#include <stdlib.h>

#include "proto/base.h"

enum { HEADER_BYTES = 8, NAME_BYTES = 16 };

struct freed_name {
    uint64_t hash, freed_ms;
};
struct freed_list {
    struct freed_name *names;
    size_t n;
    uint64_t floor_ms;
};

static const struct access_entry object_key = {
    .type = ACCESS_FREED_NAMES, .account = "000000000000", .name = "users"};

static const struct access_object *find_object(const struct access_state *s)
{
    return access_state_find(s, object_key.type, object_key.account, object_key.name);
}

/* A collision can only make a new user need a newer certificate. */
static uint64_t hash_name(const char *account, const char *name)
{
    const char *const parts[] = {account, name};
    uint64_t hash = 0xcbf29ce484222325;
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        for (const char *p = parts[i]; *p != '\0'; p++) {
            hash = (hash ^ (uint8_t)*p) * 0x100000001b3;
        }
    }
    return hash;
}

uint64_t freed_names_find(const struct access_state *s, const char *account, const char *name)
{
    const struct access_object *o = find_object(s);
    if (o == NULL || o->n < HEADER_BYTES) {
        return 0;
    }
    uint64_t hash = hash_name(account, name), floor_ms = get_u64(o->body);
    for (size_t at = HEADER_BYTES; at + NAME_BYTES <= o->n; at += NAME_BYTES) {
        if (get_u64(o->body + at) == hash) {
            return max_u64(floor_ms, get_u64(o->body + at + 8));
        }
    }
    return floor_ms;
}

static void append_names(struct freed_list *l, const uint8_t *body, size_t n)
{
    l->floor_ms = max_u64(l->floor_ms, get_u64(body));
    l->names = xrealloc(l->names, (l->n + n / NAME_BYTES + 1) * sizeof *l->names);
    for (size_t at = HEADER_BYTES; at + NAME_BYTES <= n; at += NAME_BYTES) {
        l->names[l->n++] = (struct freed_name){get_u64(body + at), get_u64(body + at + 8)};
    }
}

static int compare_hashes(const void *left, const void *right)
{
    const struct freed_name *a = left, *b = right;
    return (a->hash > b->hash) - (a->hash < b->hash);
}

static int compare_newest_first(const void *left, const void *right)
{
    const struct freed_name *a = left, *b = right;
    int order = (a->freed_ms < b->freed_ms) - (a->freed_ms > b->freed_ms);
    return order != 0 ? order : compare_hashes(left, right);
}

/* Keeps the newest time of each name, and at most FREED_NAMES_MAX names. */
static void compact_names(struct freed_list *l)
{
    size_t n = 0;
    qsort(l->names, l->n, sizeof *l->names, compare_hashes);
    for (size_t i = 0; i < l->n; i++) {
        if (n > 0 && l->names[n - 1].hash == l->names[i].hash) {
            l->names[n - 1].freed_ms = max_u64(l->names[n - 1].freed_ms, l->names[i].freed_ms);
        } else {
            l->names[n++] = l->names[i];
        }
    }
    qsort(l->names, n, sizeof *l->names, compare_newest_first);
    if (n > FREED_NAMES_MAX) {
        n = FREED_NAMES_MAX;
        l->floor_ms = max_u64(l->floor_ms, l->names[n].freed_ms);
    }
    l->n = n;
}

uint8_t *freed_names_merge(const struct access_state *s, const uint8_t *body, size_t n,
                           struct access_entry *out)
{
    if (n % NAME_BYTES != HEADER_BYTES || n > FREED_NAMES_BYTES_MAX) {
        return NULL;
    }
    const struct access_object *o = find_object(s);
    struct freed_list l = {0};
    append_names(&l, body, n);
    if (o != NULL && o->n >= HEADER_BYTES) {
        append_names(&l, o->body, o->n);
    }
    compact_names(&l);
    struct out_buffer merged = {0};
    out_u64(&merged, l.floor_ms);
    for (size_t i = 0; i < l.n; i++) {
        out_u64(&merged, l.names[i].hash);
        out_u64(&merged, l.names[i].freed_ms);
    }
    free(l.names);
    *out = object_key;
    out->known = o != NULL ? o->index : 0;
    out->body = merged.data;
    out->n = (uint32_t)merged.len;
    return merged.data;
}

void freed_names_add(struct access_state **state, const struct access_entry *deletion,
                     uint64_t time_ms)
{
    /* The times of one name differ even if the clock stalls. */
    uint64_t previous_ms = freed_names_find(*state, deletion->account, deletion->name);
    uint8_t one[HEADER_BYTES + NAME_BYTES] = {0};
    put_u64(one + HEADER_BYTES, hash_name(deletion->account, deletion->name));
    put_u64(one + HEADER_BYTES + 8, max_u64(time_ms, previous_ms + 1));
    struct access_entry e;
    uint8_t *body = freed_names_merge(*state, one, sizeof one, &e);
    int code;
    struct access_state *next = access_state_apply(*state, &e, (*state)->version, &code);
    sluice_assert(next != NULL);
    access_state_unref(*state);
    *state = next;
    free(body);
}
