/* Converts between a table and its items. */
#include "server/kafka/groups/items.h"

#include <endian.h>

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/group_format.h"
#include "server/kafka/groups/offsets.h"
#include "server/shard/transactions.h"

enum { OFFSET_VERSION = 1, TRANSACTION_VERSION = 1 };
enum { KEY_GROUP = 'g', KEY_OFFSET = 'o', KEY_TRANSACTION = 't' };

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

static struct out_buffer *end_offset_key(struct kafka_group_write *w,
                                         const struct kafka_group_offset *o)
{
    out_bytes(&w->key, o->topic, strlen(o->topic) + 1);
    out_u32(&w->key, htobe32(o->partition));
    return &w->value;
}

static struct out_buffer *add_offset(struct kafka_group_list *writes, const struct kafka_group *g,
                                     const struct kafka_group_offset *o)
{
    return end_offset_key(add_write(writes, KEY_OFFSET, g), o);
}

static struct kafka_group_write *add_transaction(struct kafka_group_list *writes,
                                                 const struct kafka_group *g,
                                                 const struct kafka_group_transaction *x)
{
    struct kafka_group_write *w = add_write(writes, KEY_TRANSACTION, g);
    out_u64(&w->key, htobe64(x->number));
    return w;
}

static struct out_buffer *add_pending(struct kafka_group_list *writes, const struct kafka_group *g,
                                      const struct kafka_pending_offset *p)
{
    struct kafka_group_write *w = add_transaction(writes, g, p->transaction);
    out_u64(&w->key, htobe64(p->number));
    return end_offset_key(w, &p->offset);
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

static void encode_transaction(const struct kafka_group_transaction *x, struct out_buffer *out)
{
    out_u8(out, TRANSACTION_VERSION);
    out_u8(out, x->committed);
    out_i64(out, x->producer_id);
    out_u64(out, x->serial);
    out_u16(out, x->epoch);
    out_u64(out, x->began_ms);
    kafka_item_write_string(out, x->id);
}

static void hold_bytes(struct kafka_groups *t, size_t bytes)
{
    t->bytes += bytes;
    t->late_bytes += bytes;
}

void kafka_group_items_remove_pending(const struct kafka_group *g,
                                      const struct kafka_pending_offset *p, size_t bytes)
{
    add_pending(&g->table->late_removals, g, p);
    hold_bytes(g->table, bytes);
}

void kafka_group_items_remove_transaction(const struct kafka_group *g,
                                          const struct kafka_group_transaction *x, size_t bytes)
{
    if (x->committed) {
        encode_transaction(x, &add_transaction(&g->table->decisions, g, x)->value);
    }
    add_transaction(&g->table->late_removals, g, x);
    hold_bytes(g->table, bytes);
}

static void write_transactions(const struct kafka_group *g, struct kafka_group_list *writes)
{
    for (size_t i = 0; i < g->transactions.n; i++) {
        struct kafka_group_transaction *x = g->transactions.at[i];
        if (!x->stored) {
            encode_transaction(x, &add_transaction(writes, g, x)->value);
            x->stored = true;
        }
    }
    for (size_t i = 0; i < g->pending_offsets.n; i++) {
        struct kafka_pending_offset *p = g->pending_offsets.at[i];
        if (!p->offset.stored) {
            encode_offset(&p->offset, add_pending(writes, g, p));
            p->offset.stored = true;
        }
    }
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

static size_t count_entry_writes(const struct kafka_group_list *writes, size_t first)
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
    return n;
}

static void move_writes(struct kafka_group_list *to, struct kafka_group_list *from)
{
    for (size_t i = 0; i < from->n; i++) {
        kafka_group_list_append(to, from->at[i]);
    }
    free(from->at);
    *from = (struct kafka_group_list){0};
}

/* If a batch takes several entries, its commits are stored first. The next coordinator can then
 * complete them, so that no reader sees a part of a transaction's offsets. */
static void prepend_decisions(struct kafka_groups *t, struct kafka_group_list *writes)
{
    if (t->decisions.n > 0 && count_entry_writes(writes, 0) < writes->n) {
        ((struct kafka_group_write *)writes->at[0])->new_entry = true;
        move_writes(&t->decisions, writes);
        move_writes(writes, &t->decisions);
    }
    kafka_group_writes_free(&t->decisions);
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
        write_transactions(g, &writes);
    }
    t->changed.n = 0;
    if (writes.n > removals) {
        ((struct kafka_group_write *)writes.at[removals])->new_entry = true;
    }
    move_writes(&writes, &t->late_removals);
    t->bytes -= t->late_bytes;
    t->late_bytes = 0;
    prepend_decisions(t, &writes);
    return writes;
}

size_t kafka_group_writes_entry(const struct kafka_group_list *writes, size_t first,
                                struct item_write entry[ITEMS_WRITES_MAX])
{
    size_t n = count_entry_writes(writes, first);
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

/* Marks the key as bad if the item is malformed. */
static struct kafka_group_offset decode_offset(struct cursor *key, const struct item *item)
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
    key->bad |= !known || c.bad || c.left > 0 || o.partition >= KAFKA_ELEMENTS_MAX ||
                o.metadata.len > KAFKA_GROUP_METADATA_MAX;
    return o;
}

static bool load_offset(struct kafka_group *g, struct cursor *key, const struct item *item)
{
    const struct kafka_group_offset o = decode_offset(key, item);
    if (g == NULL || key->bad) {
        return false;
    }
    kafka_group_offset_set(g, &o);
    g->active_ms = max_u64(g->active_ms, o.committed_ms);
    return true;
}

static uint64_t load_number(struct kafka_groups *t, struct cursor *key)
{
    uint64_t number = be64toh(cursor_u64(key));
    key->bad |= number == 0 || number > INT64_MAX;
    t->last_number = max_u64(t->last_number, number);
    return number;
}

static bool load_transaction(struct kafka_group *g, uint64_t number, const struct item *item)
{
    struct cursor c = {.p = item->value, .left = item->value_len};
    struct kafka_group_transaction x = {.number = number, .stored = true};
    bool known = cursor_u8(&c) == TRANSACTION_VERSION;
    x.committed = cursor_bool(&c);
    x.producer_id = cursor_i64(&c);
    x.serial = cursor_u64(&c);
    x.epoch = cursor_u16(&c);
    x.began_ms = cursor_u64(&c);
    x.id = kafka_item_read_string(&c);
    if (!known || c.bad || c.left > 0 || !transactional_id_is_valid(x.id, strlen(x.id))) {
        return false;
    }
    kafka_group_transaction_insert(g, &x);
    g->active_ms = max_u64(g->active_ms, x.began_ms);
    if (kafka_group_is_new(g)) { /* its deletion was interrupted */
        kafka_group_mark_changed(g);
    }
    return true;
}

static bool load_transaction_item(struct kafka_group *g, struct cursor *key,
                                  const struct item *item)
{
    const struct kafka_group_transaction *last =
        g->transactions.n > 0 ? g->transactions.at[g->transactions.n - 1] : NULL;
    uint64_t number = load_number(g->table, key);
    if (key->left == 0) {
        return (last == NULL || last->number < number) && load_transaction(g, number, item);
    }
    struct kafka_pending_offset p = {.transaction = last, .number = load_number(g->table, key)};
    p.offset = decode_offset(key, item);
    if (last == NULL || last->number != number || key->bad) {
        return false;
    }
    kafka_pending_offset_insert(g, &p);
    return true;
}

static bool load_item(struct kafka_groups *t, struct kafka_group **loading, const struct item *item)
{
    struct cursor key = {.p = item->key, .left = item->key_len};
    uint8_t kind = cursor_u8(&key);
    bool ok = cursor_u8(&key) == '/';
    const char *name = read_key_name(&key, KAFKA_GROUP_NAME_MAX);
    if (kind == KEY_GROUP) {
        ok =
            ok && t->last_number == 0 && load_piece(loading, kafka_group_open(t, name), &key, item);
    } else if (kind == KEY_TRANSACTION) {
        ok = ok && finish_group(loading) &&
             load_transaction_item(kafka_group_open(t, name), &key, item);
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
