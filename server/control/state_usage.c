/* See state_usage.h. */
#include "server/control/state_usage.h"

#include "proto/internal_stream.h"
#include "proto/unpack.h"
#include "server/state/map/map_columns.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_streams.h"
#include "sluice.pb-c.h"

enum {
    UPKEEP_BYTES = 256,
    SHARDS_PER_TARGET = 3 /* uniform scaling can need a split and a merge for each shard */
};

void state_usage_init(struct state_usage *u, struct fair_pools *list)
{
    *u = (struct state_usage){0};
#define X(id, label, limit) \
    fair_pool_init(&u->pools[STATE_##id], list, label, reserve_shared_limit(limit));
    STATE_POOLS(X)
#undef X
}

void state_usage_deinit(struct state_usage *u)
{
    for (size_t i = 0; i < STATE_POOL_COUNT; i++) {
        fair_pool_deinit(&u->pools[i]);
    }
    cluster_map_unref(u->map);
}

static void set_holder(struct state_demand *d, const char *account, const char *user)
{
    snprintf(d->account, sizeof d->account, "%.12s", account);
    snprintf(d->user, sizeof d->user, "%s", user[0] != '\0' ? user : TENANT_OF_ACCOUNT);
}

/* What the operators write has no holder. */
static struct state_demand measure_object(enum access_type type, const char *account,
                                          const char *holder, const uint8_t *body, uint32_t n)
{
    struct state_demand d = {0};
    d.of[access_type_of_jobs(type) ? STATE_JOB_BYTES : STATE_IAM_BYTES] = n;
    d.of[STATE_IAM_OBJECTS] = !access_type_of_jobs(type);
    d.of[STATE_JOBS] = type == ACCESS_JOB;
    d.of[STATE_CONNECTIONS] = type == ACCESS_CONNECTION;
    if (type == ACCESS_JOB && holder[0] == '\0') {
        Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), n, body);
        set_holder(&d, account, job != NULL && job->owner != NULL ? job->owner->user : "");
        sluice__job_info__free_unpacked(job, NULL);
    } else if (type != ACCESS_STORE && type != ACCESS_FREED_NAMES && type != ACCESS_QUOTA) {
        set_holder(&d, account, holder);
    }
    return d;
}

/* ---- the map ---- */

static void clear_pools(struct state_usage *u, enum state_pool first, enum state_pool last)
{
    for (size_t i = first; i <= last; i++) {
        fair_pool_clear(&u->pools[i]);
    }
}

static void adjust_pool(struct fair_pool *pool, const struct tenant *holder, uint64_t n, bool adds)
{
    if (adds) {
        fair_pool_take(pool, holder, n);
    } else {
        fair_pool_release_from(pool, holder, n);
    }
}

/* Includes the shards that an accepted request will still create. */
static void count_stream(struct state_usage *u, const struct map_stream *s, bool adds)
{
    uint64_t shards = s->n_shards - map_uncounted_shards(s) + s->target;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        shards += s->partitions[i].wanted ? CHILDREN_MAX : 0;
    }
    uint64_t bytes = map_resource_bytes(&s->resource) + map_resource_bytes(&s->configs) +
                     (s->columns != NULL ? s->columns->n : 0);
    for (unsigned i = 0; i < s->n_consumers; i++) {
        bytes += map_resource_bytes(&s->consumers[i].resource);
    }
    const struct tenant holder = tenant_of_creator(s->account, s->creator);
    adjust_pool(&u->pools[STATE_STREAMS], &holder, 1, adds);
    adjust_pool(&u->pools[STATE_SHARDS], &holder, shards, adds);
    adjust_pool(&u->pools[STATE_STREAM_BYTES], &holder, bytes, adds);
}

static void count_changed_streams(struct state_usage *u, struct cluster_map *map)
{
    for (struct map_change c = {.earlier = u->map, .later = map}; cluster_map_next_change(&c);) {
        if (c.before != NULL) {
            count_stream(u, c.before, false);
        }
        if (c.after != NULL) {
            count_stream(u, c.after, true);
        }
    }
    if (map->level != (u->map != NULL ? u->map->level : FEATURE_LEVEL)) {
        u->pools[STATE_STREAMS].limit = reserve_shared_limit(cluster_stream_limit(map->level));
        u->pools[STATE_SHARDS].limit = reserve_shared_limit(cluster_shard_limit(map->level));
    }
    cluster_map_unref(u->map);
    u->map = cluster_map_ref(map);
}

bool state_usage_matches_map(const struct state_usage *u)
{
    struct state_usage full;
    state_usage_init(&full, NULL);
    for (unsigned i = 0; i < u->map->n_streams; i++) {
        count_stream(&full, cluster_map_at(u->map, i), true);
    }
    bool equal = true;
    for (size_t i = STATE_STREAMS; i <= STATE_STREAM_BYTES; i++) {
        const struct id_table *shares = &full.pools[i].shares;
        equal = equal && full.pools[i].used == u->pools[i].used;
        for (size_t k = 0; equal && k < shares->cap; k++) {
            const struct fair_share *s = shares->slots[k].value;
            if (s != NULL && s->of_account != NULL) {
                const struct tenant holder = {.account = s->account, .user = s->user};
                const struct fair_usage usage = fair_pool_usage(&u->pools[i], &holder);
                equal = usage.user == s->held && usage.account == s->of_account->held;
            }
        }
    }
    state_usage_deinit(&full);
    return equal;
}

static void count_objects(struct state_usage *u, const struct access_state *s,
                          enum state_pool first, enum state_pool last)
{
    clear_pools(u, first, last);
    for (const struct access_object *o = s->objects; o < s->objects + s->n; o++) {
        const struct state_demand d = measure_object(o->type, o->account, o->holder, o->body, o->n);
        const struct tenant holder = {d.account, d.user[0] != '\0' ? d.user : NULL, false};
        for (size_t i = first; i <= last; i++) {
            fair_pool_take(&u->pools[i], &holder, d.of[i]);
        }
    }
}

static bool has_several_accounts(const struct access_state *s)
{
    const char *account = NULL;
    for (const struct access_object *o = s->objects; o < s->objects + s->n; o++) {
        if (o->type == ACCESS_USER || o->type == ACCESS_ROLE) {
            if (account != NULL && strcmp(account, o->account) != 0) {
                return true;
            }
            account = o->account;
        }
    }
    return false;
}

static void count_keys(struct state_usage *u, const struct cluster_keys *keys)
{
    clear_pools(u, STATE_KEYS, STATE_KEY_BYTES);
    for (unsigned i = 0; i < keys->n_keys; i++) {
        const struct cluster_key *k = &keys->keys[i];
        const struct tenant holder = {k->account, k->own ? NULL : TENANT_OF_ACCOUNT, false};
        fair_pool_take(&u->pools[STATE_KEYS], &holder, 1);
        fair_pool_take(&u->pools[STATE_KEY_MATERIALS], &holder, k->n_materials);
        fair_pool_take(&u->pools[STATE_KEY_BYTES], &holder,
                       strlen(k->description) + map_resource_bytes(&k->resource));
    }
    for (unsigned i = 0; i < keys->n_aliases; i++) {
        const struct tenant holder = tenant_of_creator(keys->aliases[i].account, "");
        fair_pool_take(&u->pools[STATE_KEY_ALIASES], &holder, 1);
    }
}

static bool advance_version(uint64_t *counted, uint64_t version)
{
    bool changed = *counted != version;
    *counted = version;
    return changed;
}

void state_usage_count(struct state_usage *u, struct cluster_map *map)
{
    if (u->map != map) {
        count_changed_streams(u, map);
    }
    if (map->access != NULL && advance_version(&u->access_version, map->access->version)) {
        count_objects(u, map->access, STATE_IAM_OBJECTS, STATE_IAM_BYTES);
        u->has_several_accounts = has_several_accounts(map->access);
    }
    if (map->jobs != NULL && advance_version(&u->jobs_version, map->jobs->version)) {
        count_objects(u, map->jobs, STATE_JOBS, STATE_JOB_BYTES);
    }
    if (map->keys != NULL && advance_version(&u->keys_version, map->keys->version)) {
        count_keys(u, map->keys);
    }
}

/* ---- entries ---- */

static uint64_t measure_growth(uint64_t before, uint64_t after)
{
    return after - min_u64(before, after);
}

/* `r` is NULL for a new resource. */
static uint64_t measure_resource(const struct map_resource *r, const struct resource_change *change)
{
    struct map_resource after, before = r != NULL ? *r : (struct map_resource){0};
    if (change->n_tags > TAGS_MAX || map_resource_change(&before, change, &after) != 0) {
        return 0; /* the state machine refuses it */
    }
    uint64_t bytes = measure_growth(map_resource_bytes(&before), map_resource_bytes(&after));
    map_resource_unref(&after);
    return bytes;
}

static uint64_t measure_tags(const struct map_resource *r, const struct controller_entry *e)
{
    return measure_resource(r, &(struct resource_change){e->tags, e->untags, e->n_tags, e->n_untags,
                                                         e->policy_op, e->policy});
}

static uint64_t measure_configs(const struct map_resource *r, const struct topic_change *t)
{
    struct resource_change change = {t->set, t->unset, t->n_set, t->n_unset, POLICY_SAME, NULL};
    if (t->replace && r != NULL) {
        change.untags = r->tags;
        change.n_untags = r->n_tags;
    }
    return measure_resource(r, &change);
}

/* Merging and halving are always possible, although the closed shards stay for a while. */
static uint64_t measure_shards(const struct map_stream *s, const struct controller_entry *e)
{
    switch (e->kind) {
    case CONTROLLER_RESHARD_BEGIN:
    case CONTROLLER_SCALE:
        return e->n_parents == 1 && s->target == 0 ? CHILDREN_MAX : 0;
    case CONTROLLER_SHARD_ROLL:
        return 1;
    case CONTROLLER_RESHARD_TARGET:
        if (2 * e->target == s->n_open) {
            return 0;
        }
        return (uint64_t)e->target * (e->target == 2 * s->n_open ? 1 : SHARDS_PER_TARGET);
    case CONTROLLER_PARTITION:
        return e->partition_op == PARTITION_OP_ADD
                   ? CHILDREN_MAX * measure_growth(s->n_partitions, e->target)
                   : 0;
    default:
        return 0;
    }
}

static uint64_t measure_stream_bytes(const struct map_stream *s, const struct controller_entry *e)
{
    const struct map_consumer *consumer = cluster_map_consumer_by_id(s, e->consumer);
    switch (e->kind) {
    case CONTROLLER_RESOURCE:
        return measure_tags(consumer != NULL ? &consumer->resource : &s->resource, e);
    case CONTROLLER_CONSUMER_REGISTER:
        return measure_tags(NULL, e);
    case CONTROLLER_STREAM_COLUMNS:
        return measure_growth(s->columns != NULL ? s->columns->n : 0, e->n_columns);
    case CONTROLLER_TOPIC_CHANGE:
        return measure_configs(&s->configs, &e->topic);
    default:
        return 0;
    }
}

static struct state_demand measure_stream_entry(const struct cluster_map *map,
                                                const struct controller_entry *e)
{
    struct state_demand d = {0};
    const struct map_stream *s = cluster_map_stream_by_id(map, e->stream_id);
    bool creates = e->kind == CONTROLLER_STREAM_CREATE || e->kind == CONTROLLER_TOPIC_CREATE ||
                   e->kind == CONTROLLER_STREAM_CREATE_WITH ||
                   e->kind == CONTROLLER_STREAM_CREATE_AUTO;
    /* An account has only 32 streams for Kafka's coordinators, and all of its users need them. */
    if (creates && !internal_stream_is_of(e->name, INTERNAL_OF_KAFKA_GROUPS)) {
        set_holder(&d, e->account, e->creator);
        d.of[STATE_STREAMS] = 1;
        d.of[STATE_SHARDS] = e->shards;
        d.of[STATE_STREAM_BYTES] = measure_tags(NULL, e) + measure_configs(NULL, &e->topic);
    } else if (s != NULL) {
        d.of[STATE_SHARDS] = measure_shards(s, e);
        d.of[STATE_STREAM_BYTES] = measure_stream_bytes(s, e);
        if (d.of[STATE_SHARDS] + d.of[STATE_STREAM_BYTES] > 0) {
            set_holder(&d, s->account, s->creator);
        }
    }
    return d;
}

static struct state_demand measure_object_entry(const struct access_state *s,
                                                const struct access_entry *e)
{
    const struct access_object *before = access_state_find(s, e->type, e->account, e->name);
    if (e->n <= (before != NULL ? before->n : 0)) {
        return (struct state_demand){0};
    }
    const char *holder = before != NULL && e->holder[0] == '\0' ? before->holder : e->holder;
    struct state_demand d = measure_object(e->type, e->account, holder, e->body, e->n);
    if (before != NULL) {
        memset(d.of, 0, sizeof d.of);
        d.of[access_type_of_jobs(e->type) ? STATE_JOB_BYTES : STATE_IAM_BYTES] = e->n - before->n;
        d.is_upkeep = e->n - before->n <= UPKEEP_BYTES;
    }
    return d;
}

static struct state_demand measure_key_entry(const struct cluster_keys *keys,
                                             const struct key_entry *e)
{
    struct state_demand d = {0};
    const struct cluster_key *k = keys != NULL ? cluster_keys_find(keys, e->key) : NULL;
    const size_t text = e->text != NULL ? strlen(e->text) : 0;
    bool sets_policy = e->policy != NULL && e->policy[0] != '\0';
    const struct resource_change change = {
        e->tags,  e->untags, e->n_tags, e->n_untags, sets_policy ? POLICY_SET : POLICY_SAME,
        e->policy};
    if (e->kind == KEY_ENTRY_CREATE) {
        set_holder(&d, e->account, "");
        d.of[STATE_KEYS] = 1;
        d.of[STATE_KEY_BYTES] = text + measure_resource(NULL, &change);
    } else if (k != NULL) {
        set_holder(&d, e->kind == KEY_ENTRY_ALIAS ? e->account : k->account, "");
        d.of[STATE_KEY_ALIASES] = e->kind == KEY_ENTRY_ALIAS && !e->replace;
        d.of[STATE_KEY_MATERIALS] = e->kind == KEY_ENTRY_MATERIAL && !k->external && !k->own;
        if (e->kind == KEY_ENTRY_CHANGE) {
            d.of[STATE_KEY_BYTES] = e->change == KEY_CHANGE_DESCRIPTION
                                        ? measure_growth(strlen(k->description), text)
                                        : measure_resource(&k->resource, &change);
        }
    }
    return d;
}

struct state_demand state_demand_measure(const struct cluster_map *map,
                                         const struct controller_entry *e)
{
    if (e->kind == CONTROLLER_ACCESS || e->kind == CONTROLLER_JOB) {
        return measure_object_entry(e->kind == CONTROLLER_JOB ? map->jobs : map->access,
                                    &e->access);
    }
    return controller_entry_of_keys(e->kind) ? measure_key_entry(map->keys, &e->keys)
                                             : measure_stream_entry(map, e);
}
