/* Keys in the controller's machine: none below feature level 3; which one seals a stream, how often that may change, until when the stream is UPDATING; snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine.h"
#include "tests/unit/server/server_machine_fixture.h"

struct world { struct controller_machine *m; uint64_t index, now_ms; };

static int apply(struct world *w, struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    static const uint8_t none[16];
    e->now_ms = w->now_ms;
    if (memcmp(e->stream_id, none, 16) == 0) {
        memset(e->stream_id, 1, 16);
    }
    controller_entry_encode(e, &out);
    for (size_t n = 0; n < out.len; n++) { /* no part of an entry is one */
        struct controller_entry part;
        assert_int_not_equal(controller_entry_decode(&part, out.data, n), 0);
    }
    assert_int_equal(controller_machine_apply(w->m, ++w->index, out.data, out.len, &r), 0);
    free(out.data);
    return r.code;
}

static int key_entry(struct world *w, struct key_entry keys)
{
    struct controller_entry e = {.kind = (enum controller_entry_kind)(CONTROLLER_KEY_ROOT + (int)keys.kind), .keys = keys};
    return apply(w, &e);
}

static int level(struct world *w, uint32_t to)
{
    struct controller_entry e = {.kind = CONTROLLER_LEVEL, .level = to};
    return apply(w, &e);
}

static int first_root(struct world *w)
{
    struct key_share share = {.node = 1, .vault = {1}};
    return key_entry(w, (struct key_entry){.kind = KEY_ENTRY_ROOT, .root = 1, .shares = &share, .n_shares = 1});
}

static int create(struct world *w, uint8_t id, const char *account)
{
    struct key_material m = {.version = 1, .check = {id}};
    struct key_entry e = {.kind = KEY_ENTRY_CREATE, .root = 1, .own = account[0] == '\0', .materials = &m, .n_materials = 1};
    memset(e.key, id, 16);
    snprintf(e.account, sizeof e.account, "%s", account);
    return key_entry(w, e);
}

static int disable(struct world *w, uint8_t id)
{
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_DISABLE};
    memset(e.key, id, 16);
    return key_entry(w, e);
}

/* One node, one stream "s" of id 1, a root, the own key (1) and two more (2, 3). */
static void begin(struct world *w)
{
    struct map_node node = {.id = 1, .host = "n1"};
    uint32_t placement[] = {1};
    *w = (struct world){.m = controller_machine_new(), .now_ms = 5000};
    struct controller_entry e = {.kind = CONTROLLER_INIT, .nodes = &node, .n_nodes = 1, .n_voters = 1, .cluster_id = {7}};
    assert_int_equal(apply(w, &e), 0);
    e = (struct controller_entry){.kind = CONTROLLER_STREAM_CREATE, .shards = 1, .replicas = 1, .retention_hours = 24, .record_max = 1 << 20, .account = "000000000000", .name = "s", .placement = placement};
    assert_int_equal(apply(w, &e), 0);
    e = (struct controller_entry){.kind = CONTROLLER_STREAM_ACTIVE};
    assert_int_equal(apply(w, &e), 0);
    assert_int_equal(level(w, 2), 0);
    assert_int_equal(first_root(w), SLUICE_E_NOT_SUPPORTED); /* rule F37 */
    assert_int_equal(machine_through_snapshot(&w->m, 1), 3); /* which a program of level 2 reads */
    assert_int_equal(level(w, 3), 0);
    assert_int_equal(machine_through_snapshot(&w->m, 1), 4);
    assert_int_equal(first_root(w), 0);
    assert_int_equal(create(w, 1, ""), 0);
    assert_int_equal(create(w, 2, "000000000000"), 0);
    assert_int_equal(create(w, 3, "000000000000"), 0);
    assert_int_equal(create(w, 4, "x"), SLUICE_E_INVALID);
}

static void end(struct world *w)
{
    assert_int_equal(machine_through_snapshot(&w->m, 1), 4);
    controller_machine_free(w->m);
}

static int seal(struct world *w, uint8_t id, const char *name)
{
    struct controller_entry e = {.kind = CONTROLLER_STREAM_KEY, .key_name = (char *)(uintptr_t)name};
    memset(e.key, id, 16);
    return apply(w, &e);
}

static int known(struct world *w, uint64_t index)
{
    struct controller_entry e = {.kind = CONTROLLER_STREAM_KEY, .known = index};
    return apply(w, &e);
}

static void a_stream_gets_a_key(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    struct cluster_map *before = controller_machine_map(w.m);
    assert_int_equal(seal(&w, 2, "alias/a"), 0);
    uint64_t first = w.index;
    machine_through_snapshot(&w.m, 1);
    struct cluster_map *map = controller_machine_map(w.m);
    assert_true(cluster_map_at(map, 0)->status == STREAM_UPDATING && cluster_map_at(map, 0)->keying == first && cluster_map_at(map, 0)->key[0] == 2);
    assert_string_equal(cluster_map_at(map, 0)->key_name, "alias/a");
    assert_int_equal(map->keys->n_keys, 3);
    assert_true(cluster_map_at(before, 0)->key_name == NULL && cluster_map_at(before, 0)->status == STREAM_ACTIVE);
    cluster_map_unref(before);
    cluster_map_unref(map);
    assert_int_equal(seal(&w, 3, "alias/b"), SLUICE_E_NOT_ACTIVE);
    assert_int_equal(known(&w, first + 1), SLUICE_E_CONFLICT);
    assert_int_equal(known(&w, first), 0);
    assert_int_equal(known(&w, first), SLUICE_E_CONFLICT); /* told twice, by an old leader and a new one */
    assert_int_equal(seal(&w, 2, "alias/a"), 0);           /* what it is: no change */
    map = controller_machine_map(w.m);
    assert_true(cluster_map_at(map, 0)->status == STREAM_ACTIVE && cluster_map_at(map, 0)->keying == 0 && cluster_map_at(map, 0)->n_keyed == 1);
    cluster_map_unref(map);
    assert_int_equal(seal(&w, 0, ""), 0);
    assert_int_equal(known(&w, w.index), 0);
    map = controller_machine_map(w.m);
    assert_true(cluster_map_at(map, 0)->key[0] == 0 && cluster_map_at(map, 0)->key_name == NULL && cluster_map_at(map, 0)->n_keyed == 1);
    cluster_map_unref(map);
    end(&w);
}

static void the_key_must_be_usable(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(create(&w, 5, "000000000001"), 0);
    assert_int_equal(disable(&w, 3), 0);
    assert_int_equal(seal(&w, 3, "k"), SLUICE_E_KEY_DISABLED);
    assert_int_equal(seal(&w, 5, "k"), SLUICE_E_KEY_NOT_FOUND); /* another account's */
    assert_int_equal(seal(&w, 9, "k"), SLUICE_E_KEY_NOT_FOUND);
    assert_int_equal(seal(&w, 2, ""), SLUICE_E_INVALID);
    assert_int_equal(seal(&w, 0, "k"), SLUICE_E_INVALID);
    assert_int_equal(seal(&w, 1, "alias/aws/kinesis"), 0); /* the own one, told */
    assert_int_equal(known(&w, w.index), 0);
    /* A key that streams use may be disabled, and go. */
    assert_int_equal(seal(&w, 2, "k"), 0);
    assert_int_equal(disable(&w, 2), 0);
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = KEY_CHANGE_DELETE, .days = 7};
    memset(e.key, 2, 16);
    assert_int_equal(key_entry(&w, e), 0);
    w.now_ms += 7 * 86400000ull;
    e.change = KEY_CHANGE_DESTROY;
    assert_int_equal(key_entry(&w, e), 0);
    struct cluster_map *map = controller_machine_map(w.m);
    assert_true(cluster_map_at(map, 0)->key[0] == 2 && cluster_keys_find(map->keys, cluster_map_at(map, 0)->key) == NULL && map->keys->renew);
    cluster_map_unref(map);
    end(&w);
}

static void keys_change_25_times_a_day(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    for (unsigned i = 0; i < KEYINGS_MAX; i++) {
        w.now_ms += 1000;
        assert_int_equal(seal(&w, (uint8_t)(2 + i % 2), "k"), 0);
        assert_int_equal(known(&w, w.index), 0);
    }
    assert_int_equal(seal(&w, 3, "k"), SLUICE_E_LIMIT);
    assert_int_equal(seal(&w, 0, ""), 0); /* to stop is always allowed */
    assert_int_equal(known(&w, w.index), 0);
    assert_int_equal(seal(&w, 3, "k"), SLUICE_E_LIMIT);
    w.now_ms += KEYINGS_WINDOW_MS - 24 * 1000; /* the first one is a day old */
    assert_int_equal(seal(&w, 3, "k"), 0);
    assert_int_equal(known(&w, w.index), 0);
    assert_int_equal(seal(&w, 2, "k"), SLUICE_E_LIMIT);
    struct controller_entry off = {.kind = CONTROLLER_STREAM_CHANGE, .limits = 2};
    assert_int_equal(apply(&w, &off), 0);
    for (unsigned i = 0; i < 30; i++) {
        assert_int_equal(seal(&w, (uint8_t)(2 + i % 2), "k"), 0);
        assert_int_equal(known(&w, w.index), 0);
    }
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stream_gets_a_key),
        cmocka_unit_test(the_key_must_be_usable),
        cmocka_unit_test(keys_change_25_times_a_day),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
