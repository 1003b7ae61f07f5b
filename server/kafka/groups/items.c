/* Converts between a table and its items. */
#include "server/kafka/groups/items.h"

#include <endian.h>

#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/offsets.h"

enum {
    FORMAT_VERSION = 1,
    KEY_GROUP = 'g',
    KEY_OFFSET = 'o',
    CHUNK_BYTES = 256 << 10,
    CHUNKS_MAX = KAFKA_GROUP_BYTES_MAX / CHUNK_BYTES + 1,
    /* An entry ends above this size, which leaves space for the largest group. */
    ENTRY_TARGET_BYTES = ITEMS_ENTRY_MAX - (CHUNKS_MAX + 1) * CHUNK_BYTES
};

/* ---- writing ---- */

static struct kafka_group_write *add_write(struct kafka_group_list *writes, uint8_t kind,
                                           const struct kafka_group *g)
{
    struct kafka_group_write *w = xcalloc(1, sizeof *w);
    out_u8(&w->key, kind);
    out_u8(&w->key, '/');
    out_bytes(&w->key, g->name, strlen(g->name) + 1);
    kafka_group_list_append(writes, w);
    return w;
}

static struct out_buffer *add_chunk(struct kafka_group_list *writes, const struct kafka_group *g,
                                    unsigned chunk)
{
    struct kafka_group_write *w = add_write(writes, KEY_GROUP, g);
    out_u8(&w->key, (uint8_t)chunk);
    w->same_entry = chunk > 0;
    return &w->value;
}

static struct out_buffer *add_offset(struct kafka_group_list *writes, const struct kafka_group *g,
                                     const struct kafka_group_offset *o)
{
    struct kafka_group_write *w = add_write(writes, KEY_OFFSET, g);
    out_bytes(&w->key, o->topic, strlen(o->topic) + 1);
    out_u32(&w->key, htobe32(o->partition));
    return &w->value;
}

void kafka_group_items_remove(const struct kafka_group *g)
{
    for (unsigned i = 0; i < g->stored_chunks; i++) {
        add_chunk(&g->table->removals, g, i);
    }
}

void kafka_group_items_remove_offset(const struct kafka_group *g,
                                     const struct kafka_group_offset *o)
{
    add_offset(&g->table->removals, g, o);
}

static void encode_offset(const struct kafka_group_offset *o, struct out_buffer *out)
{
    out_u8(out, FORMAT_VERSION);
    out_i64(out, o->offset);
    out_u32(out, (uint32_t)o->leader_epoch);
    out_u64(out, o->committed_ms);
    out_u32(out, o->first_partitions);
    out_bytes(out, o->topic_id, sizeof o->topic_id);
    out_u64(out, o->topic_created_ms);
    out_u64(out, o->map_version);
    kafka_item_write_bytes(out, o->metadata);
}

static void encode_reference(const struct kafka_member *m, struct out_buffer *out)
{
    out_u16(out, m != NULL ? (uint16_t)(m->index + 1) : 0);
}

static void encode_topic(const struct kafka_group_topic *topic, struct out_buffer *out)
{
    out_bytes(out, topic->id, sizeof topic->id);
    kafka_item_write_string(out, topic->name);
    out_u8(out, topic->subscribed);
    out_u32(out, topic->n_partitions);
    for (uint32_t i = 0; i < topic->n_partitions; i++) {
        const struct kafka_group_partition *p = &topic->partitions[i];
        encode_reference(p->owner, out);
        encode_reference(p->target, out);
        out_u32(out, (uint32_t)p->epoch);
        out_u8(out, p->revoking);
    }
}

static void encode_group(const struct kafka_group *g, struct out_buffer *out)
{
    out_u8(out, FORMAT_VERSION);
    out_u8(out, g->consumer_protocol);
    out_u8(out, (uint8_t)g->state);
    out_u32(out, (uint32_t)g->generation);
    out_u64(out, g->active_ms);
    kafka_item_write_string(out, g->protocol_type);
    kafka_item_write_string(out, g->protocol);
    out_u32(out, (uint32_t)g->members.n);
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        out_bytes(out, m->stored.data, m->stored.len);
        out_u32(out, (uint32_t)m->epoch);
        out_u32(out, (uint32_t)m->previous_epoch);
    }
    encode_reference(g->leader, out);
    out_u32(out, (uint32_t)g->topics.n);
    for (size_t i = 0; i < g->topics.n; i++) {
        encode_topic(g->topics.at[i], out);
    }
}

static void mark_stored(struct kafka_group *g, unsigned chunks)
{
    g->table->bytes -= max_u64(g->bytes, g->stored_bytes) - g->bytes;
    g->stored_bytes = g->bytes;
    g->stored_chunks = chunks;
    g->dirty = false;
}

static void write_group(struct kafka_group *g, struct kafka_group_list *writes)
{
    struct out_buffer encoded = {0};
    encode_group(g, &encoded);
    unsigned chunks = 0;
    for (size_t at = 0; at < encoded.len; at += CHUNK_BYTES) {
        out_bytes(add_chunk(writes, g, chunks++), encoded.data + at,
                  min_u64(CHUNK_BYTES, encoded.len - at));
    }
    for (unsigned i = chunks; i < g->stored_chunks; i++) {
        add_chunk(writes, g, i);
    }
    mark_stored(g, chunks);
    out_free(&encoded);
}

struct kafka_group_list kafka_groups_collect_writes(struct kafka_groups *t)
{
    struct kafka_group_list writes = t->removals;
    size_t removals = writes.n;
    t->removals = (struct kafka_group_list){0};
    for (size_t i = 0; i < t->changed.n; i++) {
        struct kafka_group *g = t->changed.at[i];
        g->in_changed = false;
        if (g->dirty || g->stored_chunks == 0) {
            write_group(g, &writes);
        }
        /* A renamed offset of a deleted topic is written before its successor replaces it. */
        for (size_t k = 0; k < g->parked.n + g->offsets.n; k++) {
            struct kafka_group_offset *o =
                k < g->parked.n ? g->parked.at[k] : g->offsets.at[k - g->parked.n];
            if (o->dirty) {
                encode_offset(o, add_offset(&writes, g, o));
                o->dirty = false;
                o->stored = true;
            }
        }
    }
    t->changed.n = 0;
    if (writes.n > removals) {
        ((struct kafka_group_write *)writes.at[removals])->new_entry = true;
    }
    return writes;
}

size_t kafka_group_writes_entry(const struct kafka_group_list *writes, size_t first,
                                struct item_write entry[ITEMS_WRITES_MAX])
{
    size_t n = 0, bytes = 0;
    for (; first + n < writes->n; n++) {
        const struct kafka_group_write *w = writes->at[first + n];
        bool full = bytes > ENTRY_TARGET_BYTES || n + CHUNKS_MAX > ITEMS_WRITES_MAX;
        if (n > 0 && !w->same_entry && (full || w->new_entry)) {
            break;
        }
        entry[n] = (struct item_write){.op = w->value.len > 0 ? ITEM_PUT : ITEM_REMOVE,
                                       .key = w->key.data,
                                       .key_len = (uint32_t)w->key.len,
                                       .value = w->value.data,
                                       .value_len = (uint32_t)w->value.len,
                                       .expected = ITEM_ANY};
        bytes += KAFKA_ITEM_COST + w->key.len + w->value.len;
    }
    return n;
}

void kafka_group_writes_free(struct kafka_group_list *writes)
{
    for (size_t i = 0; i < writes->n; i++) {
        struct kafka_group_write *w = writes->at[i];
        out_free(&w->key);
        out_free(&w->value);
        free(w);
    }
    free(writes->at);
    *writes = (struct kafka_group_list){0};
}

/* ---- loading ---- */

static struct kafka_member *decode_reference(const struct kafka_group *g, struct cursor *c)
{
    size_t number = cursor_u16(c);
    c->bad |= number > g->members.n;
    return number > 0 && !c->bad ? g->members.at[number - 1] : NULL;
}

static void decode_member(struct kafka_group *g, struct cursor *c)
{
    struct kafka_profile profile;
    kafka_profile_decode(&profile, c);
    c->bad |= profile.n_protocols > KAFKA_GROUP_PROTOCOLS_MAX ||
              (profile.n_protocols == 0) != g->consumer_protocol ||
              g->members.n == KAFKA_GROUP_MEMBERS_MAX;
    if (!c->bad) {
        struct kafka_member *m = kafka_member_set(g, NULL, &profile);
        m->epoch = (int32_t)cursor_u32(c);
        m->previous_epoch = (int32_t)cursor_u32(c);
        kafka_member_renew(g, m);
    }
    kafka_profile_free(&profile);
}

static void decode_topic(struct kafka_group *g, struct cursor *c)
{
    uint8_t id[16];
    cursor_bytes(c, id, sizeof id);
    const char *name = kafka_item_read_string(c);
    bool subscribed = cursor_bool(c);
    size_t n = kafka_item_read_count(c, KAFKA_PARTITION_COST), index = g->topics.n;
    struct kafka_group_topic *topic = kafka_consumer_add_topic(g, id, name, (uint32_t)n);
    c->bad |= n == 0 || strlen(name) > NAME_MAX_LEN || g->topics.n == index ||
              g->topics.at[index] != topic;
    topic->subscribed = subscribed;
    for (size_t i = 0; i < n; i++) {
        struct kafka_group_partition *p = &topic->partitions[i];
        p->owner = decode_reference(g, c);
        p->target = decode_reference(g, c);
        p->epoch = (int32_t)cursor_u32(c);
        p->revoking = cursor_bool(c);
        c->bad |= p->revoking && p->owner == NULL;
    }
}

static bool group_is_consistent(const struct kafka_group *g)
{
    if (g->generation < 0 || g->state > KAFKA_CLASSIC_STABLE) {
        return false;
    }
    if (g->consumer_protocol) {
        return g->state == KAFKA_CLASSIC_EMPTY && (g->members.n > 0 || g->topics.n == 0);
    }
    return g->topics.n == 0 && (g->state == KAFKA_CLASSIC_EMPTY) == (g->members.n == 0) &&
           (g->state <= KAFKA_CLASSIC_PREPARING || g->leader != NULL);
}

static bool decode_group(struct kafka_group *g, struct cursor *c)
{
    bool known = cursor_u8(c) == FORMAT_VERSION;
    g->consumer_protocol = cursor_bool(c);
    g->state = cursor_u8(c);
    g->generation = (int32_t)cursor_u32(c);
    uint64_t active_ms = cursor_u64(c);
    kafka_group_set_string(g, &g->protocol_type, kafka_item_read_string(c));
    kafka_group_set_string(g, &g->protocol, kafka_item_read_string(c));
    for (uint32_t n = cursor_u32(c); n > 0 && !c->bad; n--) {
        decode_member(g, c);
    }
    g->leader = decode_reference(g, c);
    for (uint32_t n = cursor_u32(c); n > 0 && !c->bad; n--) {
        decode_topic(g, c);
    }
    g->active_ms = active_ms;
    return known && !c->bad && c->left == 0 && group_is_consistent(g);
}

/* The chunks of the group that is being loaded. */
struct kafka_group_chunks {
    struct kafka_group *group;
    struct out_buffer bytes;
    unsigned n;
};

static bool finish_chunks(struct kafka_group_chunks *chunks)
{
    struct kafka_group *g = chunks->group;
    if (g == NULL) {
        return true;
    }
    bool ok = decode_group(g, &(struct cursor){.p = chunks->bytes.data, .left = chunks->bytes.len});
    if (ok) {
        kafka_classic_resume(g);
        kafka_consumer_resume(g);
    }
    mark_stored(g, chunks->n);
    g->in_changed = false;
    g->table->changed.n = 0;
    out_free(&chunks->bytes);
    *chunks = (struct kafka_group_chunks){0};
    return ok;
}

static bool load_chunk(struct kafka_group_chunks *chunks, struct kafka_group *g, struct cursor *key,
                       const struct item *item)
{
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): kafka_group_open() never fails
    if ((g != chunks->group && !finish_chunks(chunks)) || g->stored_chunks > 0) {
        return false;
    }
    chunks->group = g;
    out_bytes(&chunks->bytes, item->value, item->value_len);
    return cursor_u8(key) == chunks->n++ && chunks->n <= CHUNKS_MAX;
}

static const char *read_key_name(struct cursor *key, size_t max)
{
    size_t len = strnlen((const char *)key->p, key->left);
    key->bad |= len > max;
    const char *name = cursor_take(key, len + 1);
    return name != NULL ? name : "";
}

static bool load_offset(struct kafka_group *g, struct cursor *key, const struct item *item)
{
    struct cursor c = {.p = item->value, .left = item->value_len};
    struct kafka_group_offset o = {.topic = read_key_name(key, NAME_MAX_LEN), .stored = true};
    o.partition = be32toh(cursor_u32(key));
    bool known = cursor_u8(&c) == FORMAT_VERSION;
    o.offset = cursor_i64(&c);
    o.leader_epoch = (int32_t)cursor_u32(&c);
    o.committed_ms = cursor_u64(&c);
    o.first_partitions = cursor_u32(&c);
    cursor_bytes(&c, o.topic_id, sizeof o.topic_id);
    o.topic_created_ms = cursor_u64(&c);
    o.map_version = cursor_u64(&c);
    o.metadata = kafka_item_read_bytes(&c);
    if (g == NULL || !known || c.bad || c.left > 0 || o.partition >= KAFKA_ELEMENTS_MAX ||
        o.metadata.len > KAFKA_GROUP_METADATA_MAX) {
        return false;
    }
    kafka_group_offset_set(g, &o);
    g->active_ms = max_u64(g->active_ms, o.committed_ms);
    return true;
}

static bool load_item(struct kafka_groups *t, struct kafka_group_chunks *chunks,
                      const struct item *item)
{
    struct cursor key = {.p = item->key, .left = item->key_len};
    uint8_t kind = cursor_u8(&key);
    bool ok = cursor_u8(&key) == '/';
    const char *name = read_key_name(&key, KAFKA_GROUP_NAME_MAX);
    if (kind == KEY_GROUP) {
        ok = ok && load_chunk(chunks, kafka_group_open(t, name), &key, item);
    } else {
        ok = ok && kind == KEY_OFFSET && finish_chunks(chunks) &&
             load_offset(kafka_group_find(t, name), &key, item);
    }
    return ok && !key.bad && key.left == 0;
}

bool kafka_groups_load(struct kafka_groups *t, bool (*next)(void *arg, struct item *item),
                       void *arg)
{
    struct kafka_group_chunks chunks = {0};
    struct item item;
    bool ok = true;
    while (ok && next(arg, &item)) {
        ok = load_item(t, &chunks, &item);
    }
    return finish_chunks(&chunks) && ok;
}
