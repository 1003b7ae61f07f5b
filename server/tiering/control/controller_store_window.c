/* controller_store_window.c: decides what the restore points of the window still need (T5).
 *
 * A later point needs only what the oldest one needs and what was written since, except after the
 * restore or exclusion of a stream. Catalogs carry a *hold* for these until such points expire. */
#include "server/tiering/control/store_control_impl.h"

#include "server/state/map/map_compaction.h"
#include "server/tiering/control/store_rounds.h"
#include "server/tiering/store/backup_floors.h"
#include "server/tiering/verify/store_verify.h"

enum {
    KEPT_ROUNDS = 2, /* the points of this many earlier rounds never expire */
    HOLD_ROUNDS = 64 /* share one hold */
};

bool store_window_has_expired(struct controller *c, const struct backup_point *p)
{
    const Sluice__StoreConfig *m = c->store->config.m;
    const uint64_t window_ms = settings_expiry_ms(c->settings, store_config_window_hours(m));
    const uint64_t now = controller_time(c), round = store_backup_status(c)->round;
    /* A time in the future comes from a wrong clock, and must not keep the point forever. */
    bool by_time = p->time_ms > now || now - p->time_ms >= window_ms;
    const uint64_t pinned_ms = store_verify_pinned_ms(c);
    if (pinned_ms != 0 && p->time_ms >= pinned_ms) {
        return false;
    }
    if (p->name.owner > m->owner || p->name.round > round) {
        return p->name.owner < m->owner && by_time;
    }
    /* Half of the window must have passed in rounds, so neither a clock that jumps ahead nor a long
     * outage takes the points from before it. A round of unknown length counts as short (M4). */
    uint64_t rounds = round - p->name.round;
    uint64_t known = min_u64(rounds, round - min_u64(round, c->store->interval_round));
    uint64_t ran_ms =
        known * backup_interval_ms(c->settings, store_config_interval_s(m)) +
        (rounds - known) * backup_interval_ms(c->settings, store_config_least_interval_s(m));
    return by_time && rounds >= KEPT_ROUNDS && ran_ms >= window_ms / 2;
}

/* ---- holds ---- */

/* A hold with this id is for the extents of all streams, and for all tails. */
static const uint8_t ALL_STREAMS[16];

static void renew_hold(struct backup_catalog *catalog, const uint8_t stream_id[16], uint64_t round,
                       uint64_t now)
{
    struct backup_hold hold = {.round = round != 0 ? round | (HOLD_ROUNDS - 1) : 0, .last_ms = now};
    memcpy(hold.stream_id, stream_id, sizeof hold.stream_id);
    for (size_t i = catalog->n_holds; i-- > 0;) {
        if (catalog->holds[i].round == hold.round &&
            memcmp(catalog->holds[i].stream_id, stream_id, sizeof hold.stream_id) == 0) {
            catalog->holds[i].last_ms = max_u64(catalog->holds[i].last_ms, now);
            return;
        }
    }
    backup_catalog_add_hold(catalog, &hold);
}

void store_window_hold_all(struct controller *c)
{
    renew_hold(&c->store->rounds.catalog, ALL_STREAMS, 0, store_round_time(c));
}

static bool is_held(const struct backup_catalog *catalog, const uint8_t stream_id[16])
{
    for (size_t i = 0; i < catalog->n_holds; i++) {
        const uint8_t *held = catalog->holds[i].stream_id;
        if (memcmp(held, stream_id, 16) == 0 || memcmp(held, ALL_STREAMS, 16) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_excluded(const struct controller *c, const struct map_stream *s)
{
    return store_config_excludes(c->store->config.m, map_stream_store_id(c->map, s));
}

/* Returns true if the shard's origin is being read, or is all that the backup has of it. */
static bool depends_on_origin(const struct controller *c, const struct map_stream *s,
                              const struct map_shard *shard)
{
    if (shard->origin.section.len == 0) {
        return false;
    }
    const struct backup_entry *e =
        backup_table_find(&c->store->rounds.catalog.table, s->id, shard->shard);
    const struct actual_group *a = actual_group(c, shard->group);
    return (e == NULL || e->group != shard->group) &&
           (a == NULL || !a->opened || !is_excluded(c, s));
}

static const uint8_t *get_source(const struct map_stream *s, const struct map_shard *shard)
{
    return shard->origin.is_copy ? shard->origin.source_id : s->id;
}

static void hold_origins(struct controller *c, struct backup_catalog *catalog)
{
    const struct cluster_map *map = controller_fresh_map(c);
    const uint64_t now = store_round_time(c);
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        for (const struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
            if (depends_on_origin(c, s, shard)) {
                renew_hold(catalog, get_source(s, shard), shard->origin.section.round, now);
            }
        }
    }
}

/* A stream that was deleted during its restore is restored from the same origins again. */
static void hold_deleted_origins(struct controller *c, struct backup_catalog *catalog)
{
    const uint64_t now = store_round_time(c);
    for (size_t i = 0; i < catalog->n_deleted; i++) {
        const struct map_stream *s = catalog->deleted[i].stream;
        for (const struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
            const struct backup_entry *e =
                shard->origin.section.len > 0
                    ? backup_table_find(&catalog->table, s->id, shard->shard)
                    : NULL;
            if (e != NULL && e->group != shard->group) {
                renew_hold(catalog, s->id, shard->origin.section.round, now);
            }
        }
    }
}

void store_window_carry_holds(struct controller *c, struct backup_catalog *next)
{
    const struct store_rounds *x = &c->store->rounds;
    for (size_t i = 0; i < x->catalog.n_holds; i++) {
        if (x->catalog.holds[i].last_ms >= c->store->window.base_ms) {
            backup_catalog_add_hold(next, &x->catalog.holds[i]);
        }
    }
    if (x->has_state) { /* an owner's first point is complete */
        hold_origins(c, next);
        hold_deleted_origins(c, next);
    }
    for (unsigned i = 0; c->store->config.m->excluded.len > 0 && i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        if (is_excluded(c, s) && backup_table_find_stream(&x->catalog.table, s->id) != NULL) {
            renew_hold(next, s->id, 0, store_round_time(c));
        }
    }
}

/* ---- floors ---- */

static void add_floors(struct controller *c, const struct map_stream *s)
{
    struct store_window *x = &c->store->window;
    const struct backup_catalog *catalog = &c->store->rounds.catalog;
    bool in_no_point = is_excluded(c, s) && !is_held(catalog, s->id) &&
                       backup_table_find_stream(&catalog->table, s->id) == NULL;
    for (const struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
        const struct backup_entry *e = backup_table_find(&x->table, s->id, shard->shard);
        if (e == NULL && in_no_point) {
            backup_floors_add(&x->floors, shard->group, BACKUP_FLOOR_NO_POINT);
        } else if (e != NULL && e->group == shard->group && e->first > 0) {
            backup_floors_add(&x->floors, shard->group, e->first);
        }
    }
}

void store_window_set_base(struct controller *c, struct cluster_map *map)
{
    struct store_window *x = &c->store->window;
    cluster_map_unref(x->base_map);
    x->base_map = map;
    x->base_ms = x->oldest.time_ms;
    x->stream = x->shard = 0;
    x->clean_to = UINT64_MAX;
    /* A copy in progress reads its source from a point that may have expired meanwhile. */
    struct backup_catalog sources = {0};
    hold_origins(c, &sources);
    hold_origins(c, &c->store->rounds.catalog);
    backup_floors_begin(&x->floors);
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        if (!is_held(&sources, cluster_map_at(c->map, i)->id)) {
            add_floors(c, cluster_map_at(c->map, i));
        }
    }
    backup_catalog_deinit(&sources);
}

/* ---- extents past the end of a restored shard ---- */

static uint64_t find_last_group(const struct cluster_map *map)
{
    uint64_t last = 0;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        for (unsigned i = 0; i < s->n_shards; i++) {
            last = max_u64(last, s->shards[i].group);
        }
    }
    return last;
}

const struct map_shard *store_window_next_restored(struct controller *c)
{
    struct store_window *x = &c->store->window;
    for (; x->stream < x->base_map->n_streams; x->stream++, x->shard = 0) {
        const struct map_stream *s = cluster_map_at(x->base_map, x->stream);
        while (x->shard < s->n_shards) {
            const struct map_shard *m = &s->shards[x->shard++];
            /* A shard with another group may have been restored again, to a later end. */
            if (!m->origin.restored || !m->ended || m->ended_offset != m->origin.end ||
                m->group <= x->cleaned_group ||
                cluster_map_shard_by_group(c->map, m->group) == NULL) {
                continue;
            }
            if (!is_held(&c->store->rounds.catalog, s->id)) {
                return m;
            }
            x->clean_to = min_u64(x->clean_to, m->group - 1);
        }
    }
    x->cleaned_group =
        max_u64(x->cleaned_group, min_u64(x->clean_to, find_last_group(x->base_map)));
    return NULL;
}

/* ---- tails and tombstones ---- */

static bool refers_to_round(const struct backup_table *t, uint64_t round)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct backup_entry *e = &t->v[i];
        if (e->section.len > 0 && e->oldest_round <= round && round <= e->section.round) {
            return true;
        }
    }
    return false;
}

bool store_window_needs_tails(struct controller *c, uint64_t round)
{
    const struct backup_catalog *catalog = &c->store->rounds.catalog;
    for (size_t i = 0; i < catalog->n_holds; i++) {
        uint64_t held = catalog->holds[i].round;
        if (round <= held && held - round < HOLD_ROUNDS + backup_chain_rounds(c->map->level)) {
            return true;
        }
    }
    return is_held(catalog, ALL_STREAMS) || refers_to_round(&c->store->window.table, round) ||
           refers_to_round(&catalog->table, round);
}

bool store_window_needs_extents(struct controller *c, const uint8_t stream_id[16],
                                const uint32_t *shard, uint64_t since_ms)
{
    const struct store_window *x = &c->store->window;
    if (!store_config_backs_up(c->store->config.m) || !store_has_points(c)) {
        return false;
    }
    if (x->base_map == NULL || is_held(&c->store->rounds.catalog, stream_id)) {
        return true;
    }
    const struct map_stream *s = cluster_map_stream_by_id(x->base_map, stream_id);
    if (s != NULL && shard != NULL && *shard < s->next_shard) { /* it is older than the base */
        return cluster_map_shard(s, *shard) != NULL;
    }
    return x->base_ms <= since_ms || (s != NULL && shard == NULL);
}
