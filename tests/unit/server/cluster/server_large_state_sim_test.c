/* A controller state above the 16 MiB of an ordinary link record is installed, repaired and
 * restored. */
#include "server_backup_fixture.h"

#include "tests/unit/storage/journal_walk.h"

enum { STREAMS = 48, CONSUMERS = 20, TAGS = 50, KEY_LEN = 128, VALUE_LEN = 256, LAGGING = 2 };
_Static_assert((KEY_LEN + VALUE_LEN) * TAGS * CONSUMERS * STREAMS > 17 << 20, "a large state");

static void tune(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->time_scale = 60;
    s->snapshot_bytes = 4300 << 10; /* the fourth snapshot is a large one */
}

static void register_consumers(struct client *c, char *stream, unsigned number)
{
    char keys[TAGS][KEY_LEN + 1], value[VALUE_LEN + 1];
    Sluice__Tag tags[TAGS], *list[TAGS];
    snprintf(value, sizeof value, "%0*u", VALUE_LEN, number);
    for (unsigned i = 0; i < TAGS; i++) {
        snprintf(keys[i], sizeof keys[i], "%0*u", KEY_LEN, i);
        sluice__tag__init(&tags[i]);
        tags[i].key = keys[i];
        tags[i].value = value;
        list[i] = &tags[i];
    }
    uint64_t requests[CONSUMERS];
    for (unsigned i = 0; i < CONSUMERS; i++) {
        char name[] = {(char)('a' + i), '\0'};
        Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
        m.stream = stream;
        m.name = name;
        m.tags = list;
        m.n_tags = TAGS;
        requests[i] = client_send(c, FRAME_CONSUMER_REGISTER, &m, NULL, 0);
    }
    for (unsigned i = 0; i < CONSUMERS; i++) {
        CHECK(decode(client_await(c, requests[i], 5000)).code == 0);
    }
}

/* Fills the controller while one node is down. */
static void open_large_cluster(struct world *w)
{
    tier.world = w;
    w->tune = tune;
    world_open(w, 3);
    char name[16];
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(name, sizeof name, "tagged%u", i);
        create_shards(w, 0, name, 1, 3);
    }
    create_stream(w, 0, "s", 3);
    node_down(w, LAGGING, SIM_CRASH_KILL);
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(name, sizeof name, "tagged%u", i);
        register_consumers(dial(w, 0), name, i);
    }
}

static bool has_whole_state(struct world *w, unsigned i)
{
    char reason[ERR_MAX];
    struct node *n = w->nodes[i].node;
    if (n == NULL || !node_ready(n, reason)) {
        return false;
    }
    unsigned consumers = 0;
    for (unsigned k = 0; k < n->map->n_streams; k++) {
        consumers += cluster_map_at(n->map, k)->n_consumers;
    }
    return consumers == STREAMS * CONSUMERS;
}

/* Returns the time that it took. */
static uint64_t await_whole_state(struct world *w, unsigned i)
{
    uint64_t start = now_ms(w);
    while (!has_whole_state(w, i)) {
        CHECK(now_ms(w) - start < 30000);
        run_ms(w, 100);
    }
    return now_ms(w) - start;
}

static uint64_t bytes_received(struct world *w, unsigned i)
{
    struct groups *groups = w->nodes[i].node->shared.lanes[0]->groups;
    struct links_stats stats = {0};
    if (groups != NULL) {
        links_stats(groups_links(groups), &stats);
    }
    return stats.bytes_received;
}

static void set_delay(struct world *w, unsigned ms)
{
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {ms * MS, ms * MS}});
}

STORY(a_lagging_node_gets_the_snapshot_once_and_repairs_it)
{
    open_large_cluster(w);
    set_delay(w, 240); /* a transfer outlasts the timeouts for an offer and for a repair */
    node_up(w, LAGGING);
    CHECK(await_whole_state(w, LAGGING) > 5000);
    run_ms(w, 5000);
    CHECK(bytes_received(w, LAGGING) < 20 << 20);

    node_down(w, LAGGING, SIM_CRASH_POWER);
    struct walk_hit snapshots = {JOURNAL_SNAPSHOT, CONTROLLER_GROUP, 0, UINT64_MAX};
    CHECK(journal_walk(w->nodes[LAGGING].host, "data/lane-0", walk_flip, &snapshots) > 0);
    node_up(w, LAGGING);
    CHECK(await_whole_state(w, LAGGING) > 5000 && bytes_received(w, LAGGING) < 20 << 20);

    node_down(w, 0, SIM_CRASH_KILL);
    run_ms(w, 8000);
    create_shards(w, LAGGING, "without-the-first", 1, 1);
}

STORY(an_empty_disk_gets_it_despite_a_lost_connection)
{
    open_large_cluster(w);
    set_delay(w, 40);
    sim_disk_wipe(w->nodes[LAGGING].host);
    node_up(w, LAGGING);
    run_ms(w, 100);
    for (unsigned i = 0; bytes_received(w, LAGGING) < 4 << 20; i++) {
        CHECK(i < 100);
        run_ms(w, 100);
    }
    sim_reset_connections(w->sim, w->nodes[controller_leader(w)].host, w->nodes[LAGGING].host);
    await_whole_state(w, LAGGING);
}

STORY(a_large_backup_is_restored)
{
    open_large_cluster(w);
    node_up(w, LAGGING);
    await_whole_state(w, LAGGING);
    set_passphrase(w, passphrase_key);
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(decode(request_restore(w, false)).code == 0);
    for (unsigned i = 0; i < 3; i++) {
        await_whole_state(w, i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lagging_node_gets_the_snapshot_once_and_repairs_it),
        cmocka_unit_test(an_empty_disk_gets_it_despite_a_lost_connection),
        cmocka_unit_test(a_large_backup_is_restored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
