/* tier_cache.c: a lane's cache of verified data from the object store.
 *
 * Metadata has a budget of its own, so that large reads do not evict the path to their data. A
 * failure is cached for a moment too: its waiters find it when they repeat their lookup, and their
 * clients' retries do not flood the store. */
#include <errno.h>
#include <inttypes.h>

#include "proto/base.h"
#include "server/lane/lane_pools.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/shard/tier_scrub.h"

enum {
    META_SHARE = 8,
    /* A lookup starts again at the root after each load, so it ends only if the cache can hold all
     * pages above an extent, and its index. */
    META_MIN = 64 << 10,
    UNREAD_SHARE = 2,
    UNREAD_MS = 10000, /* data that was read ahead so long ago gives way to new reads ahead */
    FAILURE_MS = 1000,
    WAIT_TIMEOUT_MS = 10000, /* readers then get an error, while the load goes on for their retry */
    LOADS_MAX = 256
};

static uint64_t now_ms(const struct lane_tier *t)
{
    return env_now_ms(t->lane->env);
}

/* The checksum covers a random salt, so it identifies the object. Ids are never 0. */
static uint64_t id_of(const struct object_ref *ref, const struct extent_block *block)
{
    return (ref->checksum + (block != NULL ? 2 * (block->position + 1ull) : 0)) | 1;
}

static const struct caller *caller_or_node(const struct caller *caller)
{
    static const struct caller node = {.kind = CALLER_NODE};
    return caller != NULL ? caller : &node;
}

static struct tier_charge charge(struct fair_pool *pool, const struct caller *caller, uint64_t n)
{
    const struct tenant tenant = tenant_of_caller(caller_or_node(caller));
    return (struct tier_charge){fair_pool_take(pool, &tenant, n), n};
}

static void release_charge(struct fair_pool *pool, struct tier_charge *held)
{
    fair_pool_release(pool, held->share, held->amount);
    *held = (struct tier_charge){0};
}

void tier_cache_init(struct tier_cache *c, struct fair_pools *pools, uint64_t max)
{
    *c = (struct tier_cache){.max = max};
    fair_pool_init(&c->loads, pools, "store_reads", LOADS_MAX);
    fair_pool_init(&c->busy, pools, "store_cache", max - max / META_SHARE);
    fair_pool_init(&c->unread, pools, "store_read_ahead", max / UNREAD_SHARE);
    TAILQ_INIT(&c->loading);
    TAILQ_INIT(&c->data);
    TAILQ_INIT(&c->meta);
}

static struct tier_objects *queue_of(const struct tier_object *o)
{
    struct tier_cache *c = &o->tier->cache;
    return o->request != NULL ? &c->loading : o->is_data ? &c->data : &c->meta;
}

static void set_bytes(struct tier_object *o, uint64_t bytes)
{
    struct tier_cache *c = &o->tier->cache;
    *(o->is_data ? &c->data_bytes : &c->meta_bytes) += bytes - o->bytes;
    o->bytes = bytes;
    o->tier->lane->metrics.store_cache_bytes = c->data_bytes + c->meta_bytes;
}

/* Lookups no longer find the object afterward. */
static void remove_ids(struct tier_object *o)
{
    struct id_table *by_id = &o->tier->cache.by_id;
    for (uint32_t i = 0; i < (o->is_data ? o->n : 1); i++) {
        uint64_t id = id_of(&o->ref, o->is_data ? &o->blocks[i] : NULL);
        if (id_table_get(by_id, id) == o) {
            id_table_take(by_id, id);
        }
    }
}

static void remove_object(struct tier_object *o)
{
    sluice_assert(o->pins == 0 && LIST_EMPTY(&o->waiters));
    remove_ids(o);
    TAILQ_REMOVE(queue_of(o), o, queue);
    set_bytes(o, 0);
    release_charge(&o->tier->cache.loads, &o->load);
    release_charge(&o->tier->cache.busy, &o->busy);
    release_charge(&o->tier->cache.unread, &o->unread);
    object_request_cancel(o->request);
    free(o->error);
    free(o->refs);
    free(o->blocks);
    free(o->data);
    free(o->positions);
    free(o);
}

void tier_cache_deinit(struct lane_tier *t)
{
    struct tier_objects *queues[] = {&t->cache.loading, &t->cache.data, &t->cache.meta};
    for (size_t i = 0; i < ARRAY_LEN(queues); i++) {
        struct tier_object *o, *next;
        TAILQ_FOREACH_SAFE(o, queues[i], queue, next)
        {
            remove_object(o);
        }
    }
    id_table_deinit(&t->cache.by_id);
    fair_pool_deinit(&t->cache.loads);
    fair_pool_deinit(&t->cache.busy);
    fair_pool_deinit(&t->cache.unread);
}

/* Evicts until `bytes` more fit. An object that exceeds the limit by itself fits if it is alone. */
static bool make_room(struct tier_cache *c, bool is_data, uint64_t bytes)
{
    const uint64_t *used = is_data ? &c->data_bytes : &c->meta_bytes;
    uint64_t max = is_data ? c->max - c->max / META_SHARE : max_u64(c->max / META_SHARE, META_MIN);
    struct tier_object *o, *next;
    TAILQ_FOREACH_SAFE(o, is_data ? &c->data : &c->meta, queue, next)
    {
        if (*used + bytes <= max) {
            break;
        }
        if (o->pins == 0) {
            remove_object(o);
        }
    }
    return *used + bytes <= max || *used == 0;
}

void tier_cache_pin(struct tier_object *o, const struct caller *caller)
{
    o->pins++;
    if (o->busy.amount == 0) {
        o->busy = charge(&o->tier->cache.busy, caller, o->bytes);
    }
}

void tier_read_end(struct tier_object *data)
{
    sluice_assert(data->pins > 0);
    if (--data->pins == 0 && data->request == NULL) {
        release_charge(&data->tier->cache.busy, &data->busy);
    }
}

/* ---- waiters ---- */

void tier_waiter_cancel(struct tier_waiter *w)
{
    if (w->waiting) {
        w->waiting = false;
        LIST_REMOVE(w, of_object);
        LIST_REMOVE(w, of_shard);
    }
}

/* A woken waiter repeats its lookup at once, and must not find a reason to wait for `o` again. */
static void wake_waiters(struct tier_object *o)
{
    o->pins++;
    while (!LIST_EMPTY(&o->waiters)) {
        struct tier_waiter *w = LIST_FIRST(&o->waiters);
        tier_waiter_cancel(w);
        w->wake(w);
    }
    tier_read_end(o);
}

static bool is_overdue(const struct tier_object *o)
{
    return now_ms(o->tier) - o->began_ms > WAIT_TIMEOUT_MS;
}

void tier_cache_tick(struct lane_tier *t)
{
    struct tier_object *o;
    TAILQ_FOREACH(o, &t->cache.loading, queue)
    {
        if (!is_overdue(o)) {
            break;
        }
        wake_waiters(o);
    }
}

/* ---- loading ---- */

static bool decode_meta(struct tier_object *o, const struct object_request *r)
{
    if (o->ref.level > 0) {
        o->refs = xcalloc(MANIFEST_PAGE_REFS, sizeof *o->refs);
        o->n = manifest_page_decode(&o->ref, r->data, r->len, o->refs);
        return o->n > 0;
    }
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    o->n = extent_index_decode(&o->ref, &o->shard, r->data, r->len, blocks);
    o->blocks = xcalloc(o->n + 1, sizeof *blocks);
    memcpy(o->blocks, blocks, o->n * sizeof *blocks);
    return o->n > 0;
}

static uint64_t blocks_len(const struct extent_block *blocks, uint32_t n)
{
    return (uint64_t)blocks[n - 1].position + blocks[n - 1].len - blocks[0].position;
}

static bool decode_data(struct tier_object *o, struct object_request *r)
{
    if (r->len != blocks_len(o->blocks, o->n)) {
        return false;
    }
    uint32_t total = 0;
    for (uint32_t i = 0; i < o->n; i++) {
        const uint8_t *data = r->data + (o->blocks[i].position - o->blocks[0].position);
        uint32_t batches = extent_block_verify(&o->blocks[i], &o->shard, data);
        if (batches == 0) {
            return false;
        }
        total += batches;
    }
    o->data = r->data;
    r->data = NULL;
    o->n_batches = total;
    o->positions = xcalloc(total + 1, sizeof *o->positions);
    for (uint32_t i = 0; i < total; i++) {
        o->positions[i + 1] = o->positions[i] + get_u32(o->data + o->positions[i] + 4);
    }
    return true;
}

static void note_failure(struct tier_object *o, const struct object_request *r)
{
    struct lane *l = o->tier->lane;
    char err[ERR_MAX];
    if (r->status == 0 || r->status == -ENOENT) {
        const char *state = r->status == 0 ? "damaged" : "missing";
        uint64_t from = o->is_data ? o->blocks[0].from : o->ref.from;
        uint64_t to = o->is_data ? o->blocks[o->n - 1].to : o->ref.to;
        err_set(err, "the object for offsets %" PRIu64 " to %" PRIu64 " is %s in the store: %s",
                from, to - 1, state, r->name);
        o->code = SLUICE_E_CORRUPT;
        o->lost_to = to;
        l->metrics.store_damaged_total++;
    } else {
        err_set(err, "cannot read from the object store: %s", r->error);
        o->code = SLUICE_E_BUSY;
        l->metrics.store_read_failures_total++;
    }
    o->status = r->status;
    o->error = xstrdup(err);
    set_bytes(o, sizeof *o + ERR_MAX);
    release_charge(&o->tier->cache.busy, &o->busy);
    release_charge(&o->tier->cache.unread, &o->unread);
    tier_log_failure(l, "cannot read a stored object", r->name, err);
}

static void load_done(struct object_request *r)
{
    struct tier_object *o = r->user;
    TAILQ_REMOVE(queue_of(o), o, queue);
    o->request = NULL;
    release_charge(&o->tier->cache.loads, &o->load);
    TAILQ_INSERT_TAIL(queue_of(o), o, queue);
    o->ended_ms = now_ms(o->tier);
    o->tier->lane->metrics.store_read_bytes_total += r->status == 0 ? r->len : 0;
    if (r->status != 0 || !(o->is_data ? decode_data(o, r) : decode_meta(o, r))) {
        note_failure(o, r);
    }
    object_request_free(r);
    /* Some of several blocks may be intact, so readers then request their own. */
    bool inconclusive = o->code == SLUICE_E_CORRUPT && o->is_data && o->n > 1;
    if (inconclusive) {
        remove_ids(o);
    }
    wake_waiters(o);
    if (inconclusive) {
        remove_object(o);
    }
}

static enum tier_status fail(struct shard *s, int code, const char *why)
{
    struct shard_tier *t = shard_tier(s);
    t->code = code;
    t->lost_to = 0;
    err_set(t->error, "%s", why);
    return TIER_FAILED;
}

int tier_failure(const struct shard *s, const char **why)
{
    *why = s->tier->error;
    return s->tier->code;
}

uint64_t tier_lost_end(const struct shard *s, const char *err)
{
    return s->tier != NULL && err == s->tier->error ? s->tier->lost_to : 0;
}

/* Returns true if the caller may take `n` of the pool. Otherwise records the shard's failure. */
static bool admit(struct shard *s, struct fair_pool *pool, const struct caller *caller, uint64_t n)
{
    if (lane_pool_admits(s->lane, pool, caller_or_node(caller), n)) {
        return true;
    }
    char err[ERR_MAX];
    const char *user = caller_or_node(caller)->user;
    err_set(err,
            "too many reads from the object store are in progress%s%s (pool %s; see the setting "
            "store-cache)",
            user[0] != '\0' ? " for user " : "", user, pool->name);
    pool->refusals++;
    fail(s, SLUICE_E_BUSY, err);
    return false;
}

/* Requests `n` blocks of an extent, or with n = 0 an object's metadata. Returns NULL after it has
 * recorded the shard's failure. */
static struct tier_object *load(struct shard *s, const struct object_ref *ref,
                                const struct extent_block *blocks, uint32_t n,
                                const struct caller *caller)
{
    struct lane *l = s->lane;
    struct lane_tier *t = lane_tier(l);
    if (l->store == NULL || l->store->objects == NULL) {
        char err[ERR_MAX];
        err_set(err, "this node cannot use the object store: %s",
                l->store != NULL ? l->store->error : "it has not received the configuration yet");
        fail(s, SLUICE_E_BUSY, err);
        return NULL;
    }
    uint64_t len = n > 0 ? blocks_len(blocks, n) : ref->meta_len;
    uint64_t bytes = sizeof(struct tier_object) + (n > 0 ? len : 2 * len);
    if (!admit(s, &t->cache.loads, caller, 1) ||
        (n > 0 && !admit(s, &t->cache.busy, caller, bytes))) {
        return NULL;
    }
    if (!make_room(&t->cache, n > 0, bytes)) {
        fail(s, SLUICE_E_BUSY,
             "too many reads from the object store are in progress (see the setting store-cache)");
        return NULL;
    }
    struct tier_object *o = xmalloc(sizeof *o);
    *o = (struct tier_object){.tier = t,
                              .shard = tier_shard_of(s),
                              .ref = *ref,
                              .began_ms = now_ms(t),
                              .is_data = n > 0,
                              .n = n,
                              .load = charge(&t->cache.loads, caller, 1),
                              .busy = charge(&t->cache.busy, caller, n > 0 ? bytes : 0)};
    if (n > 0) {
        o->blocks = xcalloc(n, sizeof *blocks);
        memcpy(o->blocks, blocks, n * sizeof *blocks);
    }
    for (uint32_t i = 0; i < max_u64(n, 1); i++) {
        id_table_put(&t->cache.by_id, id_of(ref, n > 0 ? &blocks[i] : NULL), o);
    }
    set_bytes(o, bytes);
    char name[OBJECT_NAME_MAX];
    tier_object_name(&o->shard, ref, name);
    o->request = object_request_new(OBJECT_GET, name);
    o->request->offset = n > 0 ? blocks[0].position : ref->level == 0 ? ref->bytes : 0;
    o->request->len = len;
    TAILQ_INSERT_TAIL(queue_of(o), o, queue);
    l->metrics.store_reads_total++;
    object_store_submit(l->store->objects, o->request, load_done, o);
    return o;
}

/* ---- lookups ---- */

struct tier_object *tier_cache_peek(const struct lane_tier *t, const struct object_ref *ref,
                                    const struct extent_block *block)
{
    return t != NULL ? id_table_get(&t->cache.by_id, id_of(ref, block)) : NULL;
}

/* Like tier_cache_peek(), but first removes an old failure, or a result from before since_ms. */
static struct tier_object *find_current(struct lane_tier *t, const struct object_ref *ref,
                                        const struct extent_block *block, uint64_t since_ms)
{
    struct tier_object *o = tier_cache_peek(t, ref, block);
    if (o == NULL || o->request != NULL || o->pins > 0) {
        return o;
    }
    if (o->began_ms < since_ms || (o->code != 0 && now_ms(t) - o->ended_ms > FAILURE_MS)) {
        remove_object(o);
        return NULL;
    }
    return o;
}

static enum tier_status use(struct shard *s, struct tier_object *o, struct tier_waiter *w)
{
    if (o == NULL) {
        return TIER_FAILED;
    }
    if (o->request != NULL && is_overdue(o)) {
        return fail(s, SLUICE_E_BUSY, "the object store is not responding");
    }
    if (o->request != NULL) {
        if (w != NULL && w->wake != NULL) {
            sluice_assert(!w->waiting);
            w->waiting = true;
            LIST_INSERT_HEAD(&o->waiters, w, of_object);
            LIST_INSERT_HEAD(&shard_tier(s)->waiters, w, of_shard);
        }
        return TIER_WAITS;
    }
    if (o->code == SLUICE_E_CORRUPT || o->status == -EACCES) {
        tier_scrub_suspect(s, o->ref.from, o->ref.to, false);
    }
    if (o->code != 0) {
        fail(s, o->code, o->error);
        shard_tier(s)->lost_to = o->lost_to;
        return TIER_FAILED;
    }
    TAILQ_REMOVE(queue_of(o), o, queue);
    TAILQ_INSERT_TAIL(queue_of(o), o, queue);
    return TIER_READY;
}

enum tier_status tier_cache_meta(struct shard *s, const struct object_ref *ref, uint64_t since_ms,
                                 struct tier_waiter *w, struct tier_object **out)
{
    *out = find_current(lane_tier(s->lane), ref, NULL, since_ms);
    if (*out == NULL) {
        *out = load(s, ref, NULL, 0, w != NULL ? w->caller : NULL);
    }
    return use(s, *out, w);
}

enum tier_status tier_cache_data(struct shard *s, const struct tier_object *index, uint32_t block,
                                 struct tier_waiter *w, struct tier_object **out)
{
    struct tier_object *o = find_current(index->tier, &index->ref, &index->blocks[block], 0);
    if (o == NULL) {
        o = load(s, &index->ref, &index->blocks[block], 1, w != NULL ? w->caller : NULL);
    } else {
        release_charge(&o->tier->cache.unread, &o->unread);
    }
    *out = o;
    return use(s, o, w);
}

static bool may_read_ahead(const struct tier_cache *c, const struct caller *caller, uint64_t bytes)
{
    const struct tenant tenant = tenant_of_caller(caller_or_node(caller));
    return c->unread.used + bytes <= c->unread.limit &&
           fair_pool_admits(&c->unread, &tenant, bytes);
}

/* Returns true if `bytes` more can be read ahead. Sequential readers evict their own data first, so
 * what was read ahead for a reader that has left would otherwise stay indefinitely. */
static bool make_unread_room(struct lane_tier *t, const struct caller *caller, uint64_t bytes)
{
    struct tier_cache *c = &t->cache;
    struct tier_object *o, *next;
    TAILQ_FOREACH_SAFE(o, &c->data, queue, next)
    {
        if (may_read_ahead(c, caller, bytes)) {
            break;
        }
        if (o->unread.amount > 0 && o->pins == 0 && now_ms(t) - o->ended_ms > UNREAD_MS) {
            remove_object(o);
        }
    }
    bool fits = may_read_ahead(c, caller, bytes);
    c->unread.refusals += !fits;
    return fits;
}

uint64_t tier_cache_read_ahead(struct shard *s, const struct tier_object *index, uint32_t block,
                               uint32_t window, const struct caller *caller)
{
    struct lane_tier *t = index->tier;
    const struct extent_block *blocks = &index->blocks[block];
    struct tier_object *o = find_current(t, &index->ref, blocks, 0);
    if (o == NULL) {
        uint32_t n = 1;
        while (n < window && block + n < index->n &&
               tier_cache_peek(t, &index->ref, &blocks[n]) == NULL) {
            n++;
        }
        if (!make_unread_room(t, caller, blocks_len(blocks, n)) ||
            (o = load(s, &index->ref, blocks, n, caller)) == NULL) {
            return 0;
        }
        o->window = window;
        o->unread = charge(&t->cache.unread, caller, o->bytes);
    }
    return o->blocks[o->n - 1].to;
}

void tier_cache_demote(struct tier_object *o)
{
    TAILQ_REMOVE(queue_of(o), o, queue);
    TAILQ_INSERT_HEAD(queue_of(o), o, queue);
}
