/* A table of groups with real items, a clock and a map, but without a node. */
#ifndef SLUICE_KAFKA_GROUP_TABLE_FIXTURE_H
#define SLUICE_KAFKA_GROUP_TABLE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "server/kafka/groups/describe.h"
#include "server/kafka/groups/group_format.h"
#include "server/kafka/groups/items.h"
#include "server/kafka/groups/shares.h"
#include "server/keys/keyring.h"
#include "server/state/map/map_streams.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

enum { TOPICS = 3 };
#define ACCOUNT "000000000000"
static const char *const topic_names[TOPICS] = {"a", "b",
                                                "cccccccccccccccccccccccccccccccccccccccc"};

static struct {
    struct kafka_groups *table;
    struct items *items;
    struct cluster_map *map;
    uint64_t now_ms, n_requests, front_map_version;
    unsigned partitions[TOPICS]; /* 0: the topic does not exist */
    uint64_t retention_ms;       /* of the topics */
    uint8_t incarnation;
    const char *forbidden; /* a topic or group */
    unsigned level;
    size_t written_bytes, events[KAFKA_EVENT_KINDS];
    const char *user; /* who sends requests; "admin" is an administrator */
    struct kafka_group_pools pools;
    uint64_t serial; /* of the transaction that a TxnOffsetCommit has joined */
} rig;

struct test_operation {
    struct kafka_group_op op;
    void *response; /* NULL while it waits */
};

/* The first byte of a topic's id is its index. */
static inline void publish_map(uint64_t version)
{
    struct cluster_map *map = cluster_map_new();
    map->version = version;
    map->level = rig.level;
    for (unsigned i = 0; i < TOPICS; i++) {
        if (rig.partitions[i] > 0) {
            struct map_stream s = {.id = {(uint8_t)i, rig.incarnation},
                                   .account = ACCOUNT,
                                   .created_ms = rig.incarnation,
                                   .settings.retention_ms = rig.retention_ms,
                                   .n_partitions = rig.partitions[i],
                                   .partitions = xcalloc(rig.partitions[i], sizeof *s.partitions)};
            snprintf(s.name, sizeof s.name, "%s", topic_names[i]);
            cluster_map_add(map, &s);
        }
    }
    cluster_map_unref(rig.map);
    rig.table->map = rig.map = map;
}

static inline void set_partitions(unsigned topic, unsigned n)
{
    rig.partitions[topic] = n;
    publish_map(rig.map->version + 1);
}

static inline void set_level(unsigned level)
{
    rig.level = level;
    publish_map(rig.map->version + 1);
}

static inline void deliver_responses(struct kafka_group_ops *ops)
{
    for (struct kafka_group_op *op = STAILQ_FIRST(ops); op != NULL; op = STAILQ_NEXT(op, next)) {
        struct test_operation *t = container_of(op, struct test_operation, op);
        size_t len = op->encoded.len;
        const void *copy = memcpy(arena_alloc(&request_arena, len), op->encoded.data, len);
        assert_null(t->response);
        t->response = arena_alloc(&request_arena, op->api->response->size);
        assert_int_equal(
            kafka_decode(op->api->response, op->version, copy, len, &request_arena, t->response),
            0);
        out_free(&op->encoded);
        arena_deinit(&op->arena);
    }
    STAILQ_INIT(ops);
}

/* Stores at most `max` log entries. Returns their number. */
static inline size_t store_writes(struct kafka_group_list writes, size_t limit, size_t max)
{
    static struct item_write entry[ITEMS_WRITES_MAX];
    size_t entries = 0;
    for (size_t first = 0, n; first < writes.n && entries < max; first += n, entries++) {
        const char *err;
        n = kafka_group_writes_entry(&writes, first, entry);
        assert_int_equal(items_writes_check(entry, n, &err), 0);
        size_t size = items_writes_size(entry, n);
        uint8_t *data = xmalloc(size);
        items_writes_encode(entry, n, data);
        assert_int_equal(items_apply(rig.items, data, size, limit), ITEMS_DONE);
        rig.written_bytes += size;
        free(data);
    }
    kafka_group_writes_free(&writes);
    return entries;
}

static inline size_t store_entries(size_t max)
{
    size_t limit = rig.table->extended ? ITEMS_KAFKA_BYTES_MAX : ITEMS_BYTES_MAX;
    return store_writes(kafka_groups_collect_writes(rig.table), limit, max);
}

static inline void store_changes(void)
{
    size_t limit = rig.table->extended ? ITEMS_KAFKA_BYTES_MAX : ITEMS_BYTES_MAX;
    store_entries(SIZE_MAX);
    size_t sealed_bytes = items_bytes(rig.items) + items_count(rig.items) * KEYRING_BLOB;
    assert_true(sealed_bytes <= limit && sealed_bytes <= rig.table->bytes / 4 * 5);
    assert_true(rig.table->groups.n > 0 || (rig.table->bytes == 0 && items_count(rig.items) == 0));
    deliver_responses(&rig.table->finished);
}

static inline bool next_stored_item(void *arg, struct item *item)
{
    struct item *last = arg;
    bool found = items_next(rig.items, "", 0, last->key, last->key_len, item);
    *last = found ? *item : *last;
    return found;
}

static inline void free_table(struct kafka_groups *t)
{
    struct kafka_group_ops abandoned = STAILQ_HEAD_INITIALIZER(abandoned);
    kafka_groups_free(t, &abandoned);
    deliver_responses(&abandoned);
}

static inline void count_event(void *arg, const struct kafka_group *g, enum kafka_group_event event,
                               const char *topic)
{
    (void)arg;
    (void)g;
    assert_true((topic != NULL) == (event == KAFKA_EVENT_UNDECIDED || event == KAFKA_EVENT_GROWN));
    rig.events[event]++;
}

static inline void open_table(void)
{
    rig.table = kafka_groups_new(ACCOUNT);
    rig.table->map = rig.map;
    rig.table->now_ms = rig.table->wall_ms = rig.now_ms;
    rig.table->report = count_event;
    rig.table->pools = &rig.pools;
}

/* The time of the last commit is stored with its offset, which may have been deleted since. */
static inline void check_loaded_group(struct kafka_group *old)
{
    const struct kafka_group *loaded = kafka_group_find(rig.table, old->name);
    assert_non_null(loaded);
    old->active_ms = loaded->active_ms;
    old->table->extended = rig.table->extended;
    struct kafka_pieces a = kafka_group_encode(old), b = kafka_group_encode(loaded);
    assert_int_equal(a.bytes.len, b.bytes.len);
    assert_true(memcmp(a.bytes.data, b.bytes.data, a.bytes.len) == 0);
    kafka_pieces_free(&a);
    kafka_pieces_free(&b);
}

/* Replaces the table by one that is loaded from the items, as a new coordinator does. */
static inline void fail_over(void)
{
    struct kafka_groups *old = rig.table;
    open_table();
    assert_true(kafka_groups_load(rig.table, next_stored_item, &(struct item){0}));
    for (size_t i = 0; i < old->groups.n; i++) {
        if (!kafka_group_is_new(old->groups.at[i])) {
            check_loaded_group(old->groups.at[i]);
        }
    }
    assert_int_equal(old->guaranteed_bytes, rig.table->guaranteed_bytes);
    free_table(old);
}

static inline void advance(uint64_t ms)
{
    rig.table->now_ms = rig.table->wall_ms = rig.now_ms += ms;
    if (rig.table->deadline_ms <= rig.now_ms) {
        kafka_groups_tick(rig.table);
    }
    kafka_groups_expire(rig.table, rig.now_ms);
    store_changes();
}

static inline bool is_allowed(struct kafka_group_op *op, enum kafka_group_check check,
                              const char *name)
{
    if (check == KAFKA_CHECK_ADMINISTRATOR) {
        return strcmp(op->user, "admin") == 0;
    }
    return rig.forbidden == NULL || strcmp(name, rig.forbidden) != 0;
}

static inline struct test_operation *apply_request(const struct kafka_type *type, int16_t version,
                                                   const void *request)
{
    struct test_operation *t = arena_alloc(&request_arena, sizeof *t);
    t->op = (struct kafka_group_op){.api = kafka_apis,
                                    .version = version,
                                    .request = request,
                                    .client_id = "c",
                                    .client_host = "/h",
                                    .map_version = rig.front_map_version,
                                    .access_version = (uintptr_t)rig.forbidden,
                                    .allows = is_allowed,
                                    .user = rig.user,
                                    .serial = rig.serial,
                                    .arena.limit = SIZE_MAX};
    while (t->op.api->request != type) {
        t->op.api++;
    }
    put_u64(t->op.random, ++rig.n_requests);
    kafka_groups_apply(rig.table, &t->op);
    return t;
}

static inline struct test_operation *stored(struct test_operation *t)
{
    store_changes();
    return t;
}

/* Returns the error of a finished operation. */
static inline int error_of(const struct test_operation *t)
{
    assert_non_null(t->response);
    return t->op.error;
}

#define APPLY(version, request) apply_request(KAFKA_TYPE_OF(request), version, request)
#define SUBMIT(version, request) stored(APPLY(version, request))
#define EXPECT(error, version, request) assert_int_equal(error_of(SUBMIT(version, request)), error)

static inline const char *group_state(void)
{
    const struct kafka_group *g = kafka_group_find(rig.table, "g");
    return g != NULL ? kafka_group_state_name(g) : "Dead";
}

static inline int open_rig_at(unsigned level)
{
    memset(&rig, 0, sizeof rig);
    kafka_group_pools_init(&rig.pools, NULL);
    open_table();
    rig.level = level;
    rig.items = items_new();
    rig.partitions[0] = rig.partitions[1] = 2;
    publish_map(10);
    advance(1000);
    return 0;
}

static inline int open_rig(void **state)
{
    (void)state;
    return open_rig_at(FEATURE_LEVEL_KAFKA_GROUP_PAGES);
}

static inline int open_level_14_rig(void **state)
{
    (void)state;
    return open_rig_at(14);
}

static inline int close_rig(void **state)
{
    (void)state;
    free_table(rig.table);
    assert_int_equal(rig.pools.groups.used + rig.pools.bytes.used, 0);
    kafka_group_pools_deinit(&rig.pools);
    items_free(rig.items);
    cluster_map_unref(rig.map);
    arena_deinit(&request_arena);
    return 0;
}

#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, open_rig, close_rig)
#define LEVEL_14_TEST(name) cmocka_unit_test_setup_teardown(name, open_level_14_rig, close_rig)

#endif
