/* Keeps a group's offsets in order, and derives those of new partitions.
 *
 * While the backup can restore a deleted topic, its offsets are parked: hidden, but stored. */
#include "server/kafka/groups/offsets.h"

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/items.h"
#include "server/kafka/groups/pending_offsets.h"

#define RENAMED_MARK '~' /* no topic's name has it */

int kafka_group_offset_compare(const void *a, const void *b)
{
    const struct kafka_group_offset *x = a, *y = b;
    int order = strcmp(x->topic, y->topic);
    return order != 0 ? order : (x->partition > y->partition) - (x->partition < y->partition);
}

struct kafka_group_offset *kafka_group_offset_find(const struct kafka_group *g, const char *topic,
                                                   uint32_t partition, size_t *index)
{
    const struct kafka_group_offset key = {.topic = topic, .partition = partition};
    return kafka_group_list_search(&g->offsets, &key, kafka_group_offset_compare, index);
}

const struct kafka_group_offset *kafka_group_offset_first(const struct kafka_group *g,
                                                          const char *topic)
{
    size_t index;
    kafka_group_offset_find(g, topic, 0, &index);
    const struct kafka_group_offset *o = index < g->offsets.n ? g->offsets.at[index] : NULL;
    return o != NULL && strcmp(o->topic, topic) == 0 ? o : NULL;
}

const struct kafka_group_offset *
kafka_group_offset_next_topic(const struct kafka_group *g,
                              const struct kafka_group_offset *previous)
{
    size_t index = 0;
    if (previous != NULL) {
        kafka_group_offset_find(g, previous->topic, UINT32_MAX, &index);
    }
    return index < g->offsets.n ? g->offsets.at[index] : NULL;
}

struct kafka_group_offset kafka_group_position(const struct kafka_group *g, const char *topic,
                                               int32_t partition)
{
    size_t index;
    const struct kafka_group_offset *o =
        kafka_group_offset_find(g, topic, (uint32_t)partition, &index);
    if (o != NULL) {
        return *o;
    }
    const struct map_stream *s = kafka_groups_topic(g->table, topic);
    bool exists = s != NULL && (uint32_t)partition < s->n_partitions;
    const struct kafka_group_offset *first = kafka_group_offset_first(g, topic);
    bool added_later = exists && first != NULL && partition >= (int64_t)first->first_partitions;
    return (struct kafka_group_offset){
        .offset = added_later ? 0 : -1, .leader_epoch = -1, .metadata = {(const uint8_t *)"", 0}};
}

size_t kafka_group_offset_bytes(const struct kafka_group *g, const struct kafka_group_offset *o)
{
    return o != NULL ? KAFKA_ITEM_COST + strlen(g->name) + strlen(o->topic) + o->metadata.len : 0;
}

struct kafka_group_offset kafka_group_offset_make(const struct kafka_group *g,
                                                  const struct map_stream *s)
{
    struct kafka_group_offset offset = {.topic = s->name,
                                        .offset = -1,
                                        .leader_epoch = -1,
                                        .committed_ms = g->table->wall_ms,
                                        .first_partitions = s->n_partitions,
                                        .topic_created_ms = s->created_ms,
                                        .map_version = g->table->map->version,
                                        .dirty = true};
    memcpy(offset.topic_id, s->id, sizeof s->id);
    return offset;
}

bool kafka_group_offset_admit(struct kafka_group *g, const struct kafka_group_offset *offset)
{
    size_t index;
    size_t old_bytes = kafka_group_offset_bytes(
        g, kafka_group_offset_find(g, offset->topic, offset->partition, &index));
    size_t new_bytes = kafka_group_offset_bytes(g, offset);
    return new_bytes <= old_bytes || kafka_group_admit_offsets(g, new_bytes - old_bytes);
}

void *kafka_group_offset_copy(const struct kafka_group_offset *offset, size_t size)
{
    size_t name_size = strlen(offset->topic) + 1;
    struct kafka_group_offset *copy = xmalloc(size + name_size + offset->metadata.len);
    uint8_t *name = (uint8_t *)copy + size, *metadata = name + name_size;
    *copy = *offset;
    copy->topic = memcpy(name, offset->topic, name_size);
    copy->metadata.data = metadata;
    if (offset->metadata.len > 0) {
        memcpy(metadata, offset->metadata.data, offset->metadata.len);
    }
    return copy;
}

static void put_offset(struct kafka_group *g, struct kafka_group_list *list,
                       const struct kafka_group_offset *offset)
{
    size_t index;
    struct kafka_group_offset *copy = kafka_group_offset_copy(offset, sizeof *copy);
    struct kafka_group_offset *old =
        kafka_group_list_search(list, copy, kafka_group_offset_compare, &index);
    kafka_group_resize_offsets(g, kafka_group_offset_bytes(g, old),
                               kafka_group_offset_bytes(g, copy));
    g->lag_ms = 0;
    if (old == NULL) {
        kafka_group_list_insert(list, index, copy);
    } else {
        copy->stored = old->stored;
        list->at[index] = copy;
        free(old);
    }
}

static void remove_offset(struct kafka_group *g, struct kafka_group_list *list, size_t index)
{
    struct kafka_group_offset *o = list->at[index];
    if (o->stored) {
        kafka_group_items_remove_offset(g, o);
    }
    kafka_group_resize_offsets(g, kafka_group_offset_bytes(g, o), 0);
    kafka_group_list_remove(list, index);
    free(o);
}

static void move_offset(struct kafka_group_list *from, size_t index, struct kafka_group_list *to)
{
    struct kafka_group_offset *o = from->at[index];
    kafka_group_list_remove(from, index);
    kafka_group_list_search(to, o, kafka_group_offset_compare, &index);
    kafka_group_list_insert(to, index, o);
}

/* Offsets that are parked or past their retention must never take the space of live ones. */
static bool has_spare_capacity(const struct kafka_groups *t)
{
    return t->bytes <= KAFKA_GROUPS_BYTES_MAX / 2 && t->groups.n <= KAFKA_GROUPS_MAX / 2;
}

static bool may_park(const struct kafka_groups *t)
{
    return t->keep_deleted_ms > 0 && has_spare_capacity(t);
}

uint64_t kafka_group_offsets_retention_ms(const struct kafka_group *g)
{
    const struct kafka_groups *t = g->table;
    uint64_t ms = t->retention_ms;
    bool extends = ms >= KAFKA_GROUP_RETENTION_MS && has_spare_capacity(t);
    const struct kafka_group_offset *o = NULL;
    while (extends && (o = kafka_group_offset_next_topic(g, o)) != NULL) {
        const struct map_stream *s = cluster_map_stream_by_id(t->map, o->topic_id);
        ms = max_u64(ms, s != NULL ? map_stream_retention_ms(s) : 0);
    }
    return ms;
}

void kafka_group_offset_set(struct kafka_group *g, const struct kafka_group_offset *offset)
{
    size_t index;
    const struct kafka_group_offset *parked =
        kafka_group_list_search(&g->parked, offset, kafka_group_offset_compare, &index);
    if (parked != NULL) { /* its item is about to be overwritten */
        char name[2 + 2 * sizeof parked->topic_id] = {RENAMED_MARK};
        hex_write(name + 1, parked->topic_id, sizeof parked->topic_id);
        struct kafka_group_offset renamed = *parked;
        renamed.topic = name;
        renamed.stored = false;
        renamed.dirty = true;
        move_offset(&g->parked, index, &g->offsets);
        if (may_park(g->table)) {
            put_offset(g, &g->parked, &renamed);
        }
    }
    put_offset(g, &g->offsets, offset);
}

void kafka_group_offset_remove(struct kafka_group *g, size_t index)
{
    remove_offset(g, &g->offsets, index);
}

/* A restore restarts the versions of the map, so a topic's successor is also recognized by time. */
bool kafka_group_offset_is_orphaned(const struct kafka_groups *t,
                                    const struct kafka_group_offset *o)
{
    const struct map_stream *s = kafka_groups_topic(t, o->topic);
    if (s != NULL && memcmp(s->id, o->topic_id, sizeof s->id) == 0) {
        return false;
    }
    return t->map->version >= o->map_version || (s != NULL && s->created_ms > o->topic_created_ms);
}

/* Lowers *end to the index of a parked offset whose topic exists again, if there is one. */
static bool find_restored(const struct kafka_group *g, size_t *end, const struct map_stream **s)
{
    for (*end = min_u64(*end, g->parked.n); (*end)-- > 0;) {
        const struct kafka_group_offset *o = g->parked.at[*end];
        *s = cluster_map_stream_by_id(g->table->map, o->topic_id);
        if (*s != NULL && (*s)->status != STREAM_DELETING) {
            return true;
        }
    }
    return false;
}

static void unpark_offset(struct kafka_group *g, size_t index, const struct map_stream *s)
{
    const struct kafka_group_offset *o = g->parked.at[index];
    size_t live_index;
    if (o->topic[0] != RENAMED_MARK) {
        move_offset(&g->parked, index, &g->offsets);
        return;
    }
    if (kafka_group_offset_find(g, s->name, o->partition, &live_index) == NULL) {
        struct kafka_group_offset restored = *o;
        restored.topic = s->name;
        restored.stored = false;
        restored.dirty = true;
        kafka_group_offset_set(g, &restored);
        kafka_group_mark_active(g);
        kafka_group_list_search(&g->parked, o, kafka_group_offset_compare, &index);
    }
    remove_offset(g, &g->parked, index);
}

void kafka_group_offsets_prune(struct kafka_group *g)
{
    if (g->offsets_map_version == g->table->map->version) {
        return;
    }
    g->offsets_map_version = g->table->map->version;
    for (size_t i = g->offsets.n; i-- > 0;) {
        struct kafka_group_offset *o = g->offsets.at[i];
        if (o->topic[0] != RENAMED_MARK && !kafka_group_offset_is_orphaned(g->table, o)) {
            continue;
        }
        o->parked_ms = g->table->now_ms;
        if (may_park(g->table)) {
            move_offset(&g->offsets, i, &g->parked);
        } else {
            kafka_group_offset_remove(g, i);
        }
    }
    const struct map_stream *s;
    for (size_t i = g->parked.n; find_restored(g, &i, &s); i++) { /* a renamed one may be added */
        unpark_offset(g, i, s);
        g->lag_ms = 0;
    }
    kafka_pending_offsets_prune(g);
}

void kafka_group_parked_expire(struct kafka_group *g, bool all)
{
    const struct kafka_groups *t = g->table;
    for (size_t i = g->parked.n; i-- > 0;) {
        const struct kafka_group_offset *o = g->parked.at[i];
        if (all || !may_park(t) || t->now_ms - o->parked_ms > t->keep_deleted_ms) {
            remove_offset(g, &g->parked, i);
        }
    }
}
