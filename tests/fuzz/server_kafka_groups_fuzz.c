/* The stored items of Kafka consumer groups. The input is a list of keys and values with u32
 * lengths. Items that load are written back unchanged, and their groups expire without a trace. */
#include "server/kafka/groups/items.h"
#include "server/kafka/groups/offsets.h"
#include "tests/fuzz/fuzz.h"

static bool next_item(void *arg, struct item *item)
{
    struct kafka_bytes key = kafka_item_read_bytes(arg), value = kafka_item_read_bytes(arg);
    *item = (struct item){key.data, value.data, (uint32_t)key.len, (uint32_t)value.len, 1, false};
    return value.data != NULL;
}

/* Returns true if the group was stored with starts (items.h), which are not written back. */
static bool has_starts(const struct kafka_group *g)
{
    size_t tenure_pos = 15 + (3 + strlen(g->protocol_type)) + (3 + strlen(g->protocol));
    return g->stored.bytes.data[0] == 2 && (g->stored.bytes.data[tenure_pos] & 64) != 0;
}

static void check_round_trip(struct kafka_group *g, const uint8_t *data, size_t size)
{
    /* Offsets can raise the group's time, and a table writes only one version. */
    bool exact = g->offsets.n + g->transactions.n == 0 &&
                 g->stored.bytes.data[0] == 1 + g->table->extended && !has_starts(g);
    struct out_buffer loaded = {0};
    out_append(&loaded, g->stored.bytes.data, g->stored.bytes.len);
    g->table->wall_ms = g->active_ms;
    kafka_group_mark_dirty(g);
    for (size_t i = 0; i < g->offsets.n; i++) {
        ((struct kafka_group_offset *)g->offsets.at[i])->dirty = true;
    }
    for (size_t i = 0; i < g->transactions.n; i++) {
        ((struct kafka_group_transaction *)g->transactions.at[i])->stored = false;
    }
    for (size_t i = 0; i < g->pending_offsets.n; i++) {
        ((struct kafka_pending_offset *)g->pending_offsets.at[i])->offset.stored = false;
    }
    size_t rewritten = g->offsets.n + g->transactions.n + g->pending_offsets.n;
    struct kafka_group_list writes = kafka_groups_collect_writes(g->table);
    sluice_assert(!exact || (loaded.len > 0 && loaded.len == g->stored.bytes.len &&
                             memcmp(loaded.data, g->stored.bytes.data, loaded.len) == 0));
    out_free(&loaded);
    for (size_t i = writes.n - rewritten; i < writes.n; i++) {
        const struct kafka_group_write *w = writes.at[i];
        sluice_assert(memmem(data, size, w->value.data, w->value.len) != NULL);
    }
    kafka_group_writes_free(&writes);
}

static void discard_writes(struct kafka_groups *t)
{
    struct kafka_group_list writes = kafka_groups_collect_writes(t);
    kafka_group_writes_free(&writes);
}

static void end_transactions(struct kafka_group *g)
{
    kafka_group_offsets_prune(g);
    while (g->transactions.n > 0) {
        const struct kafka_group_transaction *x = g->transactions.at[0];
        bool ended = kafka_groups_end_transaction(g->table, g->name, x, x->serial % 2 == 1);
        sluice_assert(ended);
    }
    discard_writes(g->table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cluster_map *map = cluster_map_new();
    struct kafka_groups *t = kafka_groups_new("000000000000");
    t->map = map;
    t->now_ms = 1;
    if (kafka_groups_load(t, next_item, &(struct cursor){.p = data, .left = size})) {
        discard_writes(t); /* of groups that have only transactions */
        for (size_t i = 0; i < t->groups.n; i++) {
            check_round_trip(t->groups.at[i], data, size);
            end_transactions(t->groups.at[i]);
        }
        t->now_ms += UINT32_MAX;
        kafka_groups_tick(t);
        kafka_groups_expire(t, UINT64_MAX);
        sluice_assert(t->groups.n == 0 && t->bytes == 0);
    }
    struct kafka_group_ops none = STAILQ_HEAD_INITIALIZER(none);
    kafka_groups_free(t, &none);
    cluster_map_unref(map);
    return 0;
}
