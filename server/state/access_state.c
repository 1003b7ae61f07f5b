/* access_state.c: see access_state.h. Bodies are shared by all states that have them; the list itself is made anew with each entry. */
#include "server/state/access_state.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/lower_bound.h"
#include "server/state/accounts/freed_names.h"

struct body { atomic_uint references; uint8_t bytes[]; };

static struct body *body_of(const struct access_object *o) { return (struct body *)(uintptr_t)(o->body - offsetof(struct body, bytes)); }

static const uint8_t *body_make(const uint8_t *bytes, uint32_t n)
{
    struct body *b = xmalloc(sizeof *b + n);
    atomic_init(&b->references, 1);
    memcpy(b->bytes, bytes, n);
    return b->bytes;
}

static void body_unref(const struct access_object *o)
{
    if (atomic_fetch_sub_explicit(&body_of(o)->references, 1, memory_order_acq_rel) == 1) {
        free(body_of(o));
    }
}

static struct access_state *state_make(unsigned n)
{
    struct access_state *s = xcalloc(1, sizeof *s);
    atomic_init(&s->references, 1);
    s->objects = xcalloc(n + 1, sizeof *s->objects);
    return s;
}

struct access_state *access_state_ref(const struct access_state *s)
{
    struct access_state *own = (struct access_state *)(uintptr_t)s;
    if (own != NULL) {
        atomic_fetch_add_explicit(&own->references, 1, memory_order_relaxed);
    }
    return own;
}

void access_state_unref(const struct access_state *s)
{
    struct access_state *own = (struct access_state *)(uintptr_t)s;
    if (own == NULL || atomic_fetch_sub_explicit(&own->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (unsigned i = 0; i < own->n; i++) {
        body_unref(&own->objects[i]);
    }
    free((void *)(uintptr_t)own->objects);
    free(own);
}

uint32_t access_body_max(enum access_type type, const char *name)
{
    if (type == ACCESS_FREED_NAMES) {
        return FREED_NAMES_BYTES_MAX;
    }
    /* Functions and layers grow with their versions, from feature level 14. */
    bool grows = strncmp(name, "query:", 6) == 0 || strncmp(name, "function:", 9) == 0 ||
                 strncmp(name, "layer:", 6) == 0;
    bool large = type == ACCESS_STORE || type == ACCESS_ROLE || type == ACCESS_POLICY ||
                 type == ACCESS_PROVIDER || type == ACCESS_KAFKA_ACLS ||
                 (type == ACCESS_JOB && grows);
    return large ? ACCESS_QUERY_MAX : ACCESS_BODY_MAX;
}

/* ---- order ---- */

static int compare(const struct access_object *o, enum access_type type, const char *account, const char *name)
{
    int order = (o->type > type) - (o->type < type);
    order = order != 0 ? order : strcmp(o->account, account);
    return order != 0 ? order : strcmp(o->name, name);
}

unsigned access_state_position(const struct access_state *s, enum access_type type, const char *account, const char *name)
{
    return LOWER_BOUND(i, s != NULL ? s->n : 0, compare(&s->objects[i], type, account, name) < 0);
}

const struct access_object *access_state_find(const struct access_state *s, enum access_type type, const char *account, const char *name)
{
    unsigned at = access_state_position(s, type, account, name);
    return s != NULL && at < s->n && compare(&s->objects[at], type, account, name) == 0 ? &s->objects[at] : NULL;
}

/* ---- entries ---- */

static bool named(enum access_type type, const char *account, const char *name)
{
    return type >= ACCESS_USER && type <= ACCESS_KAFKA_ACLS && strlen(account) == 12 && strspn(account, "0123456789") == 12 && name[0] != '\0' &&
           strlen(name) <= access_name_max(type);
}

enum { TYPE_HAS_HOLDER = 128 };

static void encode_type(struct out_buffer *out, enum access_type type, const char *holder)
{
    out_u8(out, (uint8_t)(holder[0] != '\0' ? type + TYPE_HAS_HOLDER : type));
    if (holder[0] != '\0') {
        out_text(out, holder);
    }
}

static enum access_type decode_type(struct cursor *c, char holder[ACCESS_HOLDER_SIZE])
{
    const uint8_t type = cursor_u8(c);
    holder[0] = '\0';
    if (type >= TYPE_HAS_HOLDER) {
        cursor_text(c, holder, ACCESS_HOLDER_SIZE);
        c->bad |= holder[0] == '\0';
    }
    return (enum access_type)(type % TYPE_HAS_HOLDER);
}

void access_entry_encode(const struct access_entry *e, struct out_buffer *out)
{
    encode_type(out, e->type, e->holder);
    out_text(out, e->account);
    out_text(out, e->name);
    out_u64(out, e->known);
    out_u32(out, e->n);
    if (e->n > 0) {
        out_bytes(out, e->body, e->n);
    }
}

bool access_entry_decode(struct access_entry *e, struct cursor *c, bool jobs)
{
    *e = (struct access_entry){0};
    e->type = decode_type(c, e->holder);
    cursor_text(c, e->account, sizeof e->account);
    cursor_text(c, e->name, sizeof e->name);
    e->known = cursor_u64(c);
    e->n = cursor_u32(c);
    c->bad |= e->n > access_body_max(e->type, e->name) || !named(e->type, e->account, e->name) || access_type_of_jobs(e->type) != jobs;
    e->body = cursor_take(c, e->n);
    return !c->bad;
}

static int judge(const struct access_state *old, const struct access_object *before, const struct access_entry *e)
{
    if (!named(e->type, e->account, e->name) || e->n > access_body_max(e->type, e->name)) {
        return SLUICE_E_INVALID;
    }
    if (e->type == ACCESS_POLICY && e->n > ACCESS_BODY_MAX && e->body[0] >= '\t') {
        return SLUICE_E_INVALID; /* only the binary form, with versions, is that long */
    }
    if (e->known != (before != NULL ? before->index : 0)) {
        return SLUICE_E_CONFLICT;
    }
    if (e->n == 0) {
        return before != NULL ? SLUICE_E_OK : SLUICE_E_NOT_FOUND;
    }
    uint64_t bytes = (old != NULL ? old->bytes : 0) - (before != NULL ? before->n : 0) + e->n;
    unsigned n = (old != NULL ? old->n : 0) + (before == NULL);
    bool grows = before == NULL || e->n > before->n;
    bool full = (grows && bytes > reserve_limit(ACCESS_BYTES_MAX, e->reserve)) ||
                (before == NULL && n > reserve_limit(ACCESS_OBJECTS_MAX, e->reserve));
    /* Deleting a user must always succeed, so the freed names may exceed the limits. */
    return full && e->type != ACCESS_FREED_NAMES ? SLUICE_E_LIMIT : SLUICE_E_OK;
}

struct access_state *access_state_apply(const struct access_state *old, const struct access_entry *e, uint64_t index, int *code)
{
    const struct access_object *before = access_state_find(old, e->type, e->account, e->name);
    *code = judge(old, before, e);
    if (*code != SLUICE_E_OK) {
        return NULL;
    }
    unsigned at = access_state_position(old, e->type, e->account, e->name), n_old = old != NULL ? old->n : 0;
    struct access_state *s = state_make(n_old + 1);
    struct access_object *to = (struct access_object *)(uintptr_t)s->objects;
    s->version = index;
    for (unsigned i = 0; i <= n_old; i++) {
        if (i == at && e->n > 0) {
            struct access_object *o = &to[s->n++];
            *o = (struct access_object){.type = e->type, .index = index, .body = body_make(e->body, e->n), .n = e->n};
            memcpy(o->account, e->account, sizeof o->account);
            memcpy(o->name, e->name, sizeof o->name);
            bool keeps_holder = before != NULL && e->holder[0] == '\0';
            memcpy(o->holder, keeps_holder ? before->holder : e->holder, sizeof o->holder);
            s->bytes += o->n;
        }
        if (i < n_old && &old->objects[i] != before) {
            to[s->n] = old->objects[i];
            atomic_fetch_add_explicit(&body_of(&to[s->n])->references, 1, memory_order_relaxed);
            s->bytes += to[s->n++].n;
        }
    }
    return s;
}

void access_state_rewrite(struct access_state **state, uint64_t index, access_rewriter *rewrite,
                          const void *arg)
{
    struct access_state *old = *state;
    if (old == NULL) {
        return;
    }
    struct access_state *s = state_make(old->n);
    for (; s->n < old->n; s->n++) {
        struct access_object *o = (struct access_object *)(uintptr_t)&s->objects[s->n];
        *o = old->objects[s->n];
        uint8_t *body = rewrite(arg, &old->objects[s->n], &o->n);
        if (body != NULL) {
            o->body = body_make(body, o->n);
            s->version = o->index = index;
            free(body);
        } else {
            atomic_fetch_add_explicit(&body_of(o)->references, 1, memory_order_relaxed);
        }
        s->bytes += o->n;
    }
    *state = s->version != 0 ? s : old;
    access_state_unref(s->version != 0 ? old : s);
}

/* ---- snapshots: u64 version | u32 n | objects in order: u8 type | text account | text name | u64 index | u32 n | body ---- */

enum { OBJECT_BYTES_MIN = 1 + 13 + 2 + 8 + 4 + 1 };

void access_state_encode(const struct access_state *s, struct out_buffer *out)
{
    out_u64(out, s->version);
    out_u32(out, s->n);
    for (unsigned i = 0; i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        encode_type(out, o->type, o->holder);
        out_text(out, o->account);
        out_text(out, o->name);
        out_u64(out, o->index);
        out_u32(out, o->n);
        out_bytes(out, o->body, o->n);
    }
}

static void decode_object(struct access_state *s, struct cursor *c)
{
    struct access_object *o = (struct access_object *)(uintptr_t)&s->objects[s->n];
    o->type = decode_type(c, o->holder);
    cursor_text(c, o->account, sizeof o->account);
    cursor_text(c, o->name, sizeof o->name);
    o->index = cursor_u64(c);
    o->n = cursor_u32(c);
    c->bad |= o->n == 0 || o->n > access_body_max(o->type, o->name) || !named(o->type, o->account, o->name) || o->index == 0 || o->index > s->version;
    c->bad |= s->n > 0 && compare(&s->objects[s->n - 1], o->type, o->account, o->name) >= 0;
    const uint8_t *body = cursor_take(c, o->n);
    if (body != NULL) {
        o->body = body_make(body, o->n);
        s->bytes += o->n;
        s->n++;
    }
}

struct access_state *access_state_decode(struct cursor *c, bool jobs)
{
    uint64_t version = cursor_u64(c);
    uint32_t n = cursor_u32(c);
    c->bad |= n > reserve_limit(ACCESS_OBJECTS_MAX, RESERVE_ALL) + !jobs ||
              (size_t)n * OBJECT_BYTES_MIN > c->left;
    if (c->bad) {
        return NULL;
    }
    struct access_state *s = state_make(n);
    s->version = version;
    while (s->n < n && !c->bad) {
        decode_object(s, c);
    }
    c->bad |= s->bytes >
              reserve_limit(ACCESS_BYTES_MAX, RESERVE_ALL) + (jobs ? 0 : FREED_NAMES_BYTES_MAX);
    for (unsigned i = 0; i < s->n; i++) {
        c->bad |= access_type_of_jobs(s->objects[i].type) != jobs;
    }
    if (c->bad) {
        access_state_unref(s);
        return NULL;
    }
    return s;
}
