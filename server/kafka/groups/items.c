/* Converts between a table and its items. */
#include "server/kafka/groups/items.h"

#include <endian.h>

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/group_format.h"
#include "server/kafka/groups/offsets.h"

enum { OFFSET_VERSION = 1, KEY_GROUP = 'g', KEY_OFFSET = 'o' };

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

/* All writes from the index `first` on are atomic. */
static struct out_buffer *add_piece(struct kafka_group_list *writes, size_t first,
                                    const struct kafka_group *g, const struct kafka_piece *piece)
{
    bool same_entry = writes->n > first;
    struct kafka_group_write *w = add_write(writes, KEY_GROUP, g);
    kafka_piece_write_id(piece, &w->key);
    w->same_entry = same_entry;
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
    size_t first = g->table->removals.n;
    for (size_t i = 0; i < g->stored.n; i++) {
        add_piece(&g->table->removals, first, g, &g->stored.at[i]);
    }
}

void kafka_group_items_remove_offset(const struct kafka_group *g,
                                     const struct kafka_group_offset *o)
{
    add_offset(&g->table->removals, g, o);
}

static void encode_offset(const struct kafka_group_offset *o, struct out_buffer *out)
{
    out_u8(out, OFFSET_VERSION);
    out_i64(out, o->offset);
    out_u32(out, (uint32_t)o->leader_epoch);
    out_u64(out, o->committed_ms);
    out_u32(out, o->first_partitions);
    out_bytes(out, o->topic_id, sizeof o->topic_id);
    out_u64(out, o->topic_created_ms);
    out_u64(out, o->map_version);
    kafka_item_write_bytes(out, o->metadata);
}

/* Comparing with the stored bytes cannot miss a change, as flags for each page could. */
static void write_group(struct kafka_group *g, struct kafka_group_list *writes)
{
    struct kafka_pieces pieces = kafka_group_encode(g);
    size_t first = writes->n;
    for (size_t i = 0; i < pieces.n; i++) {
        const struct kafka_piece *piece = &pieces.at[i];
        const uint8_t *bytes = pieces.bytes.data + piece->start;
        if (!kafka_pieces_contain(&g->stored, piece, bytes)) {
            out_append(add_piece(writes, first, g, piece), bytes, piece->len);
        }
    }
    for (size_t i = 0; i < g->stored.n; i++) {
        if (!kafka_pieces_contain(&pieces, &g->stored.at[i], NULL)) {
            add_piece(writes, first, g, &g->stored.at[i]);
        }
    }
    kafka_pieces_free(&g->stored);
    g->stored = pieces;
    kafka_group_mark_stored(g);
}

struct kafka_group_list kafka_groups_collect_writes(struct kafka_groups *t)
{
    struct kafka_group_list writes = t->removals;
    size_t removals = writes.n;
    t->removals = (struct kafka_group_list){0};
    for (size_t i = 0; i < t->changed.n; i++) {
        struct kafka_group *g = t->changed.at[i];
        g->in_changed = false;
        if (g->dirty || g->stored.n == 0) {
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

/* Returns the number of atomic writes that start at `first`, and adds their size to *bytes. */
static size_t measure_atomic_writes(const struct kafka_group_list *writes, size_t first,
                                    size_t *bytes)
{
    size_t n = 0;
    for (; first + n < writes->n; n++) {
        const struct kafka_group_write *w = writes->at[first + n];
        if (n > 0 && !w->same_entry) {
            break;
        }
        *bytes += KAFKA_ITEM_COST + w->key.len + w->value.len;
    }
    return n;
}

size_t kafka_group_writes_entry(const struct kafka_group_list *writes, size_t first,
                                struct item_write entry[ITEMS_WRITES_MAX])
{
    size_t bytes = 0, n = measure_atomic_writes(writes, first, &bytes);
    sluice_assert(n <= ITEMS_WRITES_MAX);
    while (first + n < writes->n &&
           !((const struct kafka_group_write *)writes->at[first + n])->new_entry) {
        size_t more = measure_atomic_writes(writes, first + n, &bytes);
        if (n + more > ITEMS_WRITES_MAX || bytes > ITEMS_ENTRY_MAX) {
            break;
        }
        n += more;
    }
    for (size_t i = 0; i < n; i++) {
        const struct kafka_group_write *w = writes->at[first + i];
        entry[i] = (struct item_write){.op = w->value.len > 0 ? ITEM_PUT : ITEM_REMOVE,
                                       .key = w->key.data,
                                       .key_len = (uint32_t)w->key.len,
                                       .value = w->value.data,
                                       .value_len = (uint32_t)w->value.len,
                                       .expected = ITEM_ANY};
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

/* Decodes the group whose pieces were being loaded, if there is one. */
static bool finish_group(struct kafka_group **loading)
{
    struct kafka_group *g = *loading;
    if (g == NULL) {
        return true;
    }
    bool ok =
        kafka_group_decode(g, (struct kafka_bytes){g->stored.bytes.data, g->stored.bytes.len});
    if (ok) {
        kafka_classic_resume(g);
        kafka_consumer_resume(g);
    }
    kafka_group_mark_stored(g);
    g->in_changed = false;
    g->table->changed.n = 0;
    *loading = NULL;
    return ok;
}

static bool load_piece(struct kafka_group **loading, struct kafka_group *g, struct cursor *key,
                       const struct item *item)
{
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): kafka_group_open() never fails
    if (g != *loading && (!finish_group(loading) || g->stored.n > 0)) {
        return false;
    }
    *loading = g;
    return kafka_pieces_load(&g->stored, key, (struct kafka_bytes){item->value, item->value_len});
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
    bool known = cursor_u8(&c) == OFFSET_VERSION;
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

static bool load_item(struct kafka_groups *t, struct kafka_group **loading, const struct item *item)
{
    struct cursor key = {.p = item->key, .left = item->key_len};
    uint8_t kind = cursor_u8(&key);
    bool ok = cursor_u8(&key) == '/';
    const char *name = read_key_name(&key, KAFKA_GROUP_NAME_MAX);
    if (kind == KEY_GROUP) {
        ok = ok && load_piece(loading, kafka_group_open(t, name), &key, item);
    } else {
        ok = ok && kind == KEY_OFFSET && finish_group(loading) &&
             load_offset(kafka_group_find(t, name), &key, item);
    }
    return ok && !key.bad && key.left == 0;
}

bool kafka_groups_load(struct kafka_groups *t, bool (*next)(void *arg, struct item *item),
                       void *arg)
{
    struct kafka_group *loading = NULL;
    struct item item;
    bool ok = true;
    while (ok && next(arg, &item)) {
        ok = load_item(t, &loading, &item);
    }
    return finish_group(&loading) && ok;
}
