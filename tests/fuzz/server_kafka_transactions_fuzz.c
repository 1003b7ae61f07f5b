/* The stored items of transactional ids. The input is a list of keys and values with u32 lengths.
 * Items that load are written back unchanged, except for their version, and their transactions
 * end. */
#include "server/kafka/transactions/capacity.h"
#include "server/kafka/transactions/items.h"
#include "tests/fuzz/fuzz.h"

static bool read_item(void *arg, struct item *item)
{
    struct kafka_bytes key = kafka_item_read_bytes(arg), value = kafka_item_read_bytes(arg);
    *item = (struct item){key.data, value.data, (uint32_t)key.len, (uint32_t)value.len, 1, false};
    return key.data != NULL && value.data != NULL;
}

static void check_round_trip(struct kafka_transactions *t, const uint8_t *data, size_t size)
{
    for (size_t i = 0; i < t->ids.n; i++) {
        struct kafka_transaction *x = t->ids.at[i];
        t->wall_ms = x->active_ms;
        kafka_transaction_store(x);
    }
    struct kafka_group_list writes = kafka_transactions_collect_writes(t);
    sluice_assert(writes.n == t->ids.n);
    for (size_t i = 0; i < writes.n; i++) {
        const struct kafka_group_write *w = writes.at[i];
        const struct kafka_transaction *x = t->ids.at[i];
        size_t added = t->has_decisions && x->recoveries == 0 && x->decisions.n == 0 ? 5 : 0;
        sluice_assert(memmem(data, size, w->value.data + 1, w->value.len - 1 - added) != NULL);
    }
    kafka_group_writes_free(&writes);
}

static void complete_at_once(void *arg, struct kafka_transaction *x)
{
    (void)arg;
    kafka_transaction_complete(x);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kafka_transaction_pools pools = {0};
    kafka_transaction_pools_init(&pools, NULL);
    struct kafka_transactions *t = kafka_transactions_new("000000000000", &pools);
    struct cluster_map *map = cluster_map_new();
    t->map = map;
    t->wall_ms = UINT64_MAX;
    if (kafka_transactions_load(t, read_item, &(struct cursor){.p = data, .left = size})) {
        check_round_trip(t, data, size);
        t->now_ms += UINT32_MAX;
        kafka_transactions_tick(t);
        kafka_transactions_committed(t, complete_at_once, NULL);
        sluice_assert(TAILQ_EMPTY(&t->unfinished) && pools.participant_bytes.used == 0);
    }
    struct kafka_group_ops none = STAILQ_HEAD_INITIALIZER(none);
    kafka_transactions_free(t, &none);
    cluster_map_unref(map);
    sluice_assert(pools.id_bytes.used == 0);
    kafka_transaction_pools_deinit(&pools);
    return 0;
}
