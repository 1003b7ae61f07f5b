/* restore_lineage.c: see restore_lineage.h. */
#include "server/state/restore/restore_lineage.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_migration.h"
#include "server/state/map/map_origins.h"
#include "server/state/restore/restore_image.h"

/* ---- ends ---- */

static const struct backup_entry *find_entry(struct stream_version v, const struct map_shard *m)
{
    const struct backup_entry *e = backup_table_find(v.table, v.stream->id, m->shard);
    return e != NULL && e->group == m->group ? e : NULL;
}

static uint64_t find_saved_end(struct stream_version v, const struct map_shard *m)
{
    const struct backup_entry *e = find_entry(v, m);
    return e != NULL ? e->end : m->origin.end;
}

static uint64_t find_end(struct stream_version v, const struct map_shard *m)
{
    return m->ended ? m->ended_offset : find_saved_end(v, m);
}

static bool waits_for_parent(const struct map_stream *s, const struct map_shard *m)
{
    for (unsigned i = 0; i < m->n_parents; i++) {
        const struct map_shard *parent = cluster_map_shard(s, m->parents[i]);
        if (parent != NULL && !parent->ended) {
            return true;
        }
    }
    return false;
}

bool restore_lineage_has_ends(struct stream_version deleted)
{
    const struct map_stream *s = deleted.stream;
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        const struct backup_entry *e = find_entry(deleted, m);
        if (!m->ended && (e == NULL || !e->closed) && !waits_for_parent(s, m)) {
            return false;
        }
    }
    return s->status == STREAM_DELETING; /* an earlier version may lack shards */
}

uint64_t restore_lineage_count_later(struct stream_version point, struct stream_version newest,
                                     uint32_t limit)
{
    uint64_t records = 0;
    for (unsigned i = 0; i < newest.stream->n_shards; i++) {
        const struct map_shard *m = &newest.stream->shards[i];
        const struct map_shard *earlier = cluster_map_shard(point.stream, m->shard);
        uint64_t end = m->shard < limit ? find_end(newest, m) : 0;
        records += end - min_u64(end, earlier != NULL ? find_saved_end(point, earlier) : 0);
    }
    return records;
}

/* ---- the union of the shards ---- */

static int compare_shards(const void *a, const void *b)
{
    const struct map_shard *left = a, *right = b;
    return (left->shard > right->shard) - (left->shard < right->shard);
}

/* Keeps the links and offsets of a shard, and gives it the content that it has in the point. */
static bool rewind_shard(struct map_shard *m, const struct map_shard *earlier)
{
    bool existed = earlier != NULL && !earlier->coming;
    m->group = existed ? earlier->group : RESTORE_NO_GROUP;
    m->origin = existed ? earlier->origin : (struct shard_origin){0};
    m->superseded = existed && earlier->superseded;
    return !existed || !earlier->has_base || earlier->base == m->base;
}

static bool fits_partition(const struct map_stream *s, const struct map_shard *m)
{
    uint32_t last =
        m->partition < s->n_partitions ? s->partitions[m->partition].last_shard : NO_SHARD;
    return m->has_base && last != NO_SHARD && m->shard <= last;
}

/* Adds the point's shards that have expired since, and drops those that had expired before it. */
static bool unite_shards(struct map_stream *s, const struct map_stream *point)
{
    struct map_shard *all = xcalloc((size_t)s->n_shards + point->n_shards, sizeof *all);
    unsigned n = 0;
    bool fits = point->next_shard <= s->restored_below;
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        const struct map_shard *earlier = cluster_map_shard(point, m->shard);
        if (earlier != NULL || m->shard >= point->next_shard) {
            all[n] = *m;
            fits = rewind_shard(&all[n++], earlier) && fits;
        }
    }
    for (const struct map_shard *m = point->shards; m < point->shards + point->n_shards; m++) {
        if (!m->coming && cluster_map_shard(s, m->shard) == NULL) {
            all[n++] = *m;
            fits = fits && fits_partition(s, m);
        }
    }
    qsort(all, n, sizeof *all, compare_shards);
    free(s->shards);
    s->shards = all;
    s->n_shards = n;
    return fits;
}

/* ---- links ---- */

static bool has_number(const uint32_t *numbers, unsigned n, uint32_t number)
{
    return (n > 0 && numbers[0] == number) || (n > 1 && numbers[1] == number);
}

/* The parent takes the place of one that has expired. Returns false if there is no place. */
static bool add_parent(const struct map_stream *s, struct map_shard *child, uint32_t parent)
{
    if (has_number(child->parents, child->n_parents, parent)) {
        return true;
    }
    unsigned i = 0;
    while (i < child->n_parents && cluster_map_shard(s, child->parents[i]) != NULL) {
        i++;
    }
    if (i == PARENTS_MAX || child->shard >= s->restored_below) {
        return false;
    }
    child->parents[i] = parent;
    child->n_parents += i == child->n_parents;
    return true;
}

/* Returns the first shard after `m` that has the key, or NULL. */
static struct map_shard *find_successor(const struct map_stream *s, struct map_shard *m,
                                        const struct hash128 *key)
{
    while (++m < s->shards + s->n_shards) {
        if (hash_compare(&m->first, key) <= 0 && hash_compare(key, &m->last) <= 0) {
            return m;
        }
    }
    return NULL;
}

/* Closes a shard that was open in the point and has expired since, perhaps with its children. */
static bool link_successors(const struct map_stream *s, struct map_shard *m)
{
    struct map_shard *low = find_successor(s, m, &m->first), *high = find_successor(s, m, &m->last);
    if (low == NULL || high == NULL || (low != high && !hash_follows(&low->last, &high->first))) {
        return false;
    }
    m->closed = true;
    m->children[0] = low->shard;
    m->children[1] = high->shard;
    m->n_children = low != high ? 2 : 1;
    return add_parent(s, low, m->shard) && add_parent(s, high, m->shard);
}

static bool has_mutual_links(const struct map_stream *s, const struct map_shard *m)
{
    for (unsigned i = 0; i < m->n_parents; i++) {
        const struct map_shard *parent = cluster_map_shard(s, m->parents[i]);
        if (parent != NULL && !has_number(parent->children, parent->n_children, m->shard)) {
            return false;
        }
    }
    for (unsigned i = 0; i < m->n_children; i++) {
        const struct map_shard *child = cluster_map_shard(s, m->children[i]);
        if (child != NULL && !has_number(child->parents, child->n_parents, m->shard)) {
            return false;
        }
    }
    return true;
}

static bool link_shards(struct map_stream *s, uint64_t now_ms)
{
    bool linked = true;
    unsigned n = map_stream_count_shards_below(s, s->restored_below);
    for (struct map_shard *m = s->shards; linked && m < s->shards + n; m++) {
        m->ended_ms = m->ended ? m->ended_ms : now_ms;
        m->ended = true;
        linked = m->closed || link_successors(s, m);
    }
    for (unsigned i = 0; linked && i < n; i++) {
        linked = has_mutual_links(s, &s->shards[i]);
    }
    return linked;
}

struct map_stream *restore_lineage_merge(const struct map_stream *point,
                                         struct stream_version newest, uint32_t limit,
                                         uint64_t now_ms)
{
    struct map_stream *s = machine_stream_copy(newest.stream);
    const uint32_t below = limit != 0 ? limit : s->next_shard;
    if (limit == 0) {
        for (struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
            m->origin.end = find_end(newest, m);
        }
        restore_image_roll(s, now_ms);
    }
    s->restored_below = below;
    if (s->n_partitions == 0 || !unite_shards(s, point) || !link_shards(s, now_ms)) {
        machine_stream_free(s);
        return NULL;
    }
    s->n_shards = limit != 0 ? map_stream_count_shards_below(s, limit) : s->n_shards;
    restore_lineage_take_settings(s, point);
    return s;
}

/* ---- what the stream carries ---- */

static void move_access(struct map_stream *to, const struct map_stream *from)
{
    to->resource = from->resource;
    to->consumers = from->consumers;
    to->n_consumers = from->n_consumers;
    to->key_name = from->key_name;
    memcpy(to->key, from->key, sizeof to->key);
    memcpy(to->creator, from->creator, sizeof to->creator);
}

void restore_lineage_swap_access(struct map_stream *a, struct map_stream *b)
{
    const struct map_stream saved = *a;
    move_access(a, b);
    move_access(b, &saved);
}

void restore_lineage_keep_retention(struct stream_settings *point,
                                    const struct stream_settings *newest)
{
    if (point->cleanup != newest->cleanup) {
        return;
    }
    if (newest->retention_ms > point->retention_ms) {
        point->retention_ms = newest->retention_ms;
        point->retention_hours = newest->retention_hours;
    }
    bool has_limit = point->retention_bytes != 0 && newest->retention_bytes != 0;
    point->retention_bytes =
        has_limit ? max_u64(point->retention_bytes, newest->retention_bytes) : 0;
}

void restore_lineage_take_settings(struct map_stream *s, const struct map_stream *point)
{
    const struct stream_settings newest = s->settings;
    s->settings = point->settings;
    s->settings.version = max_u64(newest.version, point->settings.version) + 1;
    restore_lineage_keep_retention(&s->settings, &newest);
    bool migrating = map_stream_is_migrating(s);
    struct map_resource configs = map_resource_ref(&point->configs);
    bool fits = map_origins_inherit(&configs, s); /* otherwise the newest settings stay */
    map_resource_unref(fits ? &s->configs : &configs);
    s->configs = fits ? configs : s->configs;
    if (!migrating) { /* the stream has its own producers by now */
        map_stream_end_migration(s);
    }
    map_columns_unref(s->columns);
    s->columns = map_columns_ref(point->columns);
}
