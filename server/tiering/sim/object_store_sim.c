/* object_store_sim.c: see object_store_sim.h. The store's own memory comes from sim_malloc(), so
 * injected allocation failures hit only the results that a node receives. */
#include "server/tiering/sim/object_store_sim.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/crc32c.h"
#include "proto/list.h"
#include "proto/util/lower_bound.h"
#include "proto/util/str.h"
#include "storage/sim/env_sim_impl.h"

#define NS_PER_MS 1000000ull

struct sim_object {
    char name[OBJECT_NAME_MAX];
    uint8_t *data;
    size_t len;
    uint64_t signature; /* of the bytes that were put, before any damage */
};

struct sim_store_client {
    struct object_sim *store;
    struct object_sim_faults faults;
};

struct object_sim {
    struct sim *sim;
    struct sim_rng rng;
    struct sim_object **objects; /* by name */
    size_t n_objects;
    struct sim_store_client clients[OBJECT_SIM_CLIENTS];
    struct object_sim_stats stats;
    void (*meter)(const struct object_request *r);
    LIST_HEAD(, sim_store_op) ops;
};

struct sim_store_handle {
    struct object_store base;
    struct env *env;
    struct sim_store_client *client;
    unsigned references; /* the owner and the requests in flight */
};

/* A request as the store sees it. It lives until its event has run and its request has ended. */
struct sim_store_op {
    LIST_ENTRY(sim_store_op) link;
    struct object_sim *store;
    struct object_request copy;     /* the arguments, and then the result */
    struct object_request *request; /* NULL once it has ended */
    struct env_timer timer;
    struct object_sim_faults faults;
    int failure; /* reported instead of the result */
    bool event_pending, executed, late, drop, change;
};

/* ---- objects ---- */

static size_t find_position(const struct object_sim *s, const char *name)
{
    return LOWER_BOUND(i, s->n_objects, strcmp(s->objects[i]->name, name) < 0);
}

static struct sim_object *find_object(const struct object_sim *s, const char *name)
{
    size_t at = find_position(s, name);
    return at < s->n_objects && strcmp(s->objects[at]->name, name) == 0 ? s->objects[at] : NULL;
}

static void *copy_bytes(const void *data, size_t len)
{
    void *copy = sim_malloc(len);
    return len > 0 ? memcpy(copy, data, len) : copy;
}

static uint64_t compute_signature(const void *data, size_t len)
{
    return len > 0 ? (uint64_t)len << 32 | crc32c(0, data, len) : 0;
}

void object_sim_write(struct object_sim *s, const char *name, const void *data, size_t len)
{
    struct sim_object *o = find_object(s, name);
    if (o == NULL) {
        size_t at = find_position(s, name);
        o = sim_calloc(1, sizeof *o);
        snprintf(o->name, sizeof o->name, "%s", name);
        o->signature = compute_signature(data, len);
        s->objects = sim_realloc(s->objects, ALIGN_UP(s->n_objects + 1, 256) * sizeof *s->objects);
        memmove(s->objects + at + 1, s->objects + at, (s->n_objects++ - at) * sizeof *s->objects);
        s->objects[at] = o;
    }
    uint8_t *copy = copy_bytes(data, len);
    free(o->data);
    o->data = copy;
    o->len = len;
}

bool object_sim_delete(struct object_sim *s, const char *name)
{
    struct sim_object *o = find_object(s, name);
    if (o == NULL) {
        return false;
    }
    size_t at = find_position(s, name);
    memmove(s->objects + at, s->objects + at + 1, (--s->n_objects - at) * sizeof *s->objects);
    free(o->data);
    free(o);
    return true;
}

uint8_t *object_sim_read(struct object_sim *s, const char *name, size_t *len)
{
    struct sim_object *o = find_object(s, name);
    *len = o != NULL ? o->len : 0;
    return o != NULL ? o->data : NULL;
}

bool object_sim_shorten(struct object_sim *s, const char *name, size_t len)
{
    struct sim_object *o = find_object(s, name);
    if (o != NULL) {
        o->len = min_u64(o->len, len);
    }
    return o != NULL;
}

static void fill_entry(struct object_entry *e, const struct sim_object *o)
{
    memcpy(e->name, o->name, sizeof e->name);
    e->bytes = o->len;
}

size_t object_sim_list(const struct object_sim *s, const char *prefix, struct object_entry *out,
                       size_t max)
{
    size_t n = 0;
    for (size_t i = find_position(s, prefix);
         i < s->n_objects && str_has_prefix(s->objects[i]->name, prefix); i++, n++) {
        if (n < max) {
            fill_entry(&out[n], s->objects[i]);
        }
    }
    return n;
}

/* ---- effects ---- */

static void flip_bit(struct object_sim *s, uint8_t *data, size_t len)
{
    if (len > 0) {
        uint64_t bit = sim_rng_below(&s->rng, (uint64_t)len * 8);
        data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

static void execute_put(struct sim_store_op *op)
{
    struct object_sim *s = op->store;
    struct object_request *r = &op->copy;
    const struct sim_object *old = r->replace ? NULL : find_object(s, r->name);
    if (old != NULL && old->signature != compute_signature(r->data, r->len)) {
        s->stats.overwrites++;
        memcpy(s->stats.overwritten, r->name, sizeof r->name);
    }
    if (old != NULL && !op->faults.overwrite) {
        r->status = -EEXIST;
    } else if (!op->drop) {
        object_sim_write(s, r->name, r->data, r->len);
        s->stats.put_bytes += r->len;
        if (op->change) {
            flip_bit(s, find_object(s, r->name)->data, r->len);
        }
    }
}

static void execute_get(struct sim_store_op *op)
{
    struct object_request *r = &op->copy;
    const struct sim_object *o = find_object(op->store, r->name);
    if (o == NULL) {
        r->status = -ENOENT;
        return;
    }
    size_t from = op->faults.ignore_ranges ? 0 : min_u64(r->offset, o->len);
    r->len = min_u64(r->len, o->len - from);
    r->data = copy_bytes(o->data + from, r->len);
    op->store->stats.get_bytes += r->len;
    if (op->change) {
        flip_bit(op->store, r->data, r->len);
    }
}

static void execute_list(struct sim_store_op *op)
{
    /* Short pages make every test use several. The long one limits the time of large listings. */
    static const size_t page_sizes[] = {1, 2, 1, 5, OBJECT_LIST_MAX};
    const struct object_sim *s = op->store;
    size_t turn = s->stats.requests[OBJECT_LIST] % ARRAY_LEN(page_sizes);
    size_t page_size = s->meter != NULL ? OBJECT_LIST_MAX : page_sizes[turn];
    struct object_request *r = &op->copy;
    const char *after = op->faults.ignore_after ? "" : r->after;
    size_t at = find_position(s, strcmp(after, r->name) > 0 ? after : r->name);
    at += at < s->n_objects && strcmp(s->objects[at]->name, after) == 0;
    size_t max = min_u64(min_u64(r->len, page_size), s->n_objects - at);
    r->entries = sim_malloc(max * sizeof *r->entries);
    for (; r->n_entries < max && str_has_prefix(s->objects[at]->name, r->name); at++) {
        fill_entry(&r->entries[r->n_entries++], s->objects[at]);
    }
    r->truncated = max > 0 && at < s->n_objects && str_has_prefix(s->objects[at]->name, r->name);
}

static void execute(struct sim_store_op *op)
{
    if (op->executed) {
        return;
    }
    op->executed = true;
    if (op->copy.op == OBJECT_PUT) {
        execute_put(op);
    } else if (op->copy.op == OBJECT_GET) {
        execute_get(op);
    } else if (op->copy.op == OBJECT_LIST) {
        execute_list(op);
    } else {
        for (size_t i = 0; i < op->copy.n_entries && !op->drop; i++) {

            object_sim_delete(op->store, op->copy.entries[i].name);
        }
    }
}

/* ---- requests ---- */

static void free_op(struct sim_store_op *op)
{
    LIST_REMOVE(op, link);
    free(op->copy.data);
    free(op->copy.entries);
    free(op);
}

static void on_effect(void *arg)
{
    struct sim_store_op *op = arg;
    execute(op);
    op->event_pending = false;
    if (op->request == NULL) {
        free_op(op);
    }
}

static void release_handle(struct object_store *store)
{
    struct sim_store_handle *h = container_of(store, struct sim_store_handle, base);
    if (--h->references == 0) {
        free(h);
    }
}

static void end_request(struct sim_store_op *op)
{
    env_timer_close(&op->timer);
    release_handle(op->request->store);
    op->request = NULL;
    if (!op->event_pending) {
        free_op(op);
    }
}

static void move_result(struct object_request *r, struct object_request *from)
{
    if (r->op == OBJECT_GET) {
        r->data = from->data;
        r->len = from->len;
        from->data = NULL;
        object_request_compare(r);
    } else if (r->op == OBJECT_LIST) {
        r->entries = from->entries;
        r->n_entries = from->n_entries;
        r->truncated = from->truncated;
        from->entries = NULL;
    }
}

static void on_reply(struct env_timer *t)
{
    struct sim_store_op *op = container_of(t, struct sim_store_op, timer);
    struct object_request *r = op->request;
    if (!op->late) {
        execute(op); /* on a host with a fast clock, the timer may precede the event */
    }
    r->status = op->failure != 0 ? op->failure : op->copy.status;
    if (r->status == 0) {
        move_result(r, &op->copy);
    } else {
        err_set(r->error, "simulated store: %s", strerror(-r->status));
    }
    end_request(op);
    r->done(r);
}

/* Returns the client's faults if they apply to the request, and otherwise none. */
static struct object_sim_faults select_faults(const struct object_sim_faults *f,
                                              const struct object_request *r)
{
    const char *name = r->op == OBJECT_DELETE && r->n_entries > 0 ? r->entries[0].name : r->name;
    bool apply = (f->ops == 0 || (f->ops & 1u << r->op) != 0) &&
                 (f->prefix == NULL || str_has_prefix(name, f->prefix));
    return apply ? *f : (struct object_sim_faults){0};
}

/* Draws the request's faults, and schedules its effect and its reply. */
static void schedule(struct sim_store_op *op)
{
    struct object_sim *s = op->store;
    const struct object_sim_faults *f = &op->faults;
    const uint64_t timeout_ns = OBJECT_TIMEOUT_MS * NS_PER_MS;
    const struct sim_range delay =
        f->delay_ns.max != 0 ? f->delay_ns : (struct sim_range){NS_PER_MS, 10 * NS_PER_MS};
    uint64_t effect_ns = sim_rng_in(&s->rng, delay);
    uint64_t reply_ns = effect_ns + sim_rng_in(&s->rng, delay);
    bool hang = sim_rng_chance(&s->rng, f->hang_ppm);
    op->drop = sim_rng_chance(&s->rng, f->drop_ppm);
    op->change = sim_rng_chance(&s->rng, f->change_ppm);
    if (f->deny || hang || sim_rng_chance(&s->rng, f->fail_before_ppm)) {
        op->failure = f->deny ? -EACCES : -EIO;
        op->executed = true;
        reply_ns = hang ? timeout_ns : reply_ns;
    } else if (sim_rng_chance(&s->rng, f->late_ppm)) {
        op->late = true;
        effect_ns = reply_ns + sim_rng_in(&s->rng, f->late_ns);
    } else if (reply_ns > timeout_ns) {
        op->late = true;
    }
    if (op->failure == 0 && (op->late || sim_rng_chance(&s->rng, f->fail_after_ppm))) {
        op->failure = -EIO;
    }
    op->event_pending = true;
    sim_at(s->sim, sim_now_ns(s->sim) + effect_ns, on_effect, op);
    env_timer_start_ns(&op->timer, min_u64(reply_ns, timeout_ns));
}

static void submit_request(struct object_store *store, struct object_request *r)
{
    struct sim_store_handle *h = container_of(store, struct sim_store_handle, base);
    struct sim_store_op *op = sim_calloc(1, sizeof *op);
    op->store = h->client->store;
    op->request = r;
    op->faults = select_faults(&h->client->faults, r);
    op->copy.op = r->op;
    op->copy.offset = r->offset;
    op->copy.len = r->len;
    op->copy.replace = r->replace;
    memcpy(op->copy.name, r->name, sizeof r->name);
    memcpy(op->copy.after, r->after, sizeof r->after);
    if (r->op == OBJECT_PUT) {
        sluice_assert(r->len <= OBJECT_BYTES_MAX);
        op->copy.data = copy_bytes(r->data, r->len);
    } else if (r->op == OBJECT_DELETE) {
        sluice_assert(r->n_entries <= OBJECT_LIST_MAX);
        op->copy.entries = copy_bytes(r->entries, r->n_entries * sizeof *r->entries);
        op->copy.n_entries = r->n_entries;
    }
    r->backend = op;
    h->references++;
    op->store->stats.requests[r->op]++;
    if (op->store->meter != NULL) {
        op->store->meter(r);
    }
    LIST_INSERT_HEAD(&op->store->ops, op, link);
    int rc = env_timer_init(h->env, &op->timer, on_reply);
    sluice_assert(rc == 0);
    schedule(op);
}

static void cancel_request(struct object_store *store, struct object_request *r)
{
    (void)store;
    end_request(r->backend);
    object_request_free(r);
}

struct object_store *object_sim_open(struct env *env, void *client)
{
    static const struct object_store_ops ops = {
        .submit = submit_request, .cancel = cancel_request, .close = release_handle};
    struct sim_store_handle *h = sim_malloc(sizeof *h);
    *h = (struct sim_store_handle){.base.ops = &ops, .env = env, .client = client, .references = 1};
    return &h->base;
}

/* ---- the store ---- */

struct object_sim *object_sim_new(struct sim *sim, uint64_t seed)
{
    struct object_sim *s = sim_calloc(1, sizeof *s);
    s->sim = sim;
    sim_rng_seed(&s->rng, seed);
    for (unsigned i = 0; i < OBJECT_SIM_CLIENTS; i++) {
        s->clients[i].store = s;
    }
    return s;
}

void object_sim_free(struct object_sim *s)
{
    struct sim_store_op *op, *next;
    LIST_FOREACH_SAFE(op, &s->ops, link, next)
    {
        free_op(op);
    }
    for (size_t i = 0; i < s->n_objects; i++) {
        free(s->objects[i]->data);
        free(s->objects[i]);
    }
    free(s->objects);
    free(s);
}

void *object_sim_client(struct object_sim *s, unsigned client)
{
    sluice_assert(client < OBJECT_SIM_CLIENTS);
    return &s->clients[client];
}

void object_sim_set_faults(struct object_sim *s, unsigned client,
                           const struct object_sim_faults *faults)
{
    for (unsigned i = 0; i < OBJECT_SIM_CLIENTS; i++) {
        if (client == i || client == OBJECT_SIM_ALL) {
            s->clients[i].faults = faults != NULL ? *faults : (struct object_sim_faults){0};
        }
    }
}

const struct object_sim_stats *object_sim_stats(const struct object_sim *s)
{
    return &s->stats;
}

void object_sim_set_meter(struct object_sim *s, void (*meter)(const struct object_request *r))
{
    s->meter = meter;
}
