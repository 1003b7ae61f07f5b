/* F4 as the users of a cluster see it: damage on all disks at different places is repaired without a word to them; a shard of which no copy is good is closed, says so, and is the
 * only one. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "tests/unit/storage/journal_walk.h"

static unsigned flip(struct world *w, unsigned node, uint64_t group, uint64_t from, uint64_t to)
{
    return journal_walk(w->nodes[node].host, "data/lane-0", walk_flip, &(struct walk_hit){JOURNAL_ENTRY, group, from, to});
}

static void all_down(struct world *w)
{
    run_ms(w, 3000);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
}

static void all_up(struct world *w)
{
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
}

/* Every entry of the stream's group and of the controller's is damaged on one node, and on another one the next time. */
STORY(damage_everywhere_is_repaired)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 20);
    for (unsigned life = 0; life < 3; life++) {
        all_down(w);
        unsigned n = 0;
        for (unsigned i = 0; i < 3; i++) {
            for (uint64_t index = 1 + (i + life) % 3; index < 200; index += 3) {
                n += flip(w, i, w->group, index, index) + flip(w, i, CONTROLLER_GROUP, index, index);
            }
        }
        CHECK(n > 20);
        all_up(w);
        put_some(w, 5);
        CHECK(await_agreement(w, 5000) && (uint32_t)shard_on(w, 0)->raft_id == 1); /* nobody had to join anew */
    }
    create_stream(w, 1, "later", 3); /* the controller decides */
}

static bool noted(struct world *w, const char *text)
{
    bool found = false;
    for (unsigned i = 0; i < 3; i++) {
        if (w->nodes[i].node == NULL) {
            continue;
        }
        struct client *c = dial(w, i);
        Sluice__ClusterStatusReply empty = SLUICE__CLUSTER_STATUS_REPLY__INIT;
        const struct got *g = client_await(c, client_send(c, FRAME_CLUSTER_STATUS, &empty, NULL, 0), 5000);
        CHECK(g != NULL && g->kind == FRAME_CLUSTER_STATUS_REPLY);
        Sluice__ClusterStatusReply *r = sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
        for (size_t k = 0; k < r->n_notes; k++) {
            found = found || strstr(r->notes[k], text) != NULL;
        }
        sluice__cluster_status_reply__free_unpacked(r, NULL);
        env_conn_close(&c->conn);
    }
    return found;
}

STORY(no_good_copy_closes_one_shard)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 10);
    uint64_t closed = w->group;
    uint8_t closed_id[16], other_id[16];
    memcpy(closed_id, w->stream_id, 16);
    create_stream(w, 0, "t", 3);
    put_some(w, 10);
    uint64_t other = w->group;
    memcpy(other_id, w->stream_id, 16);
    all_down(w);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(flip(w, i, closed, 5, 5) > 0);
    }
    node_up(w, 0);
    node_up(w, 1);
    put_some(w, 5); /* the other stream */
    run_ms(w, 3000);
    CHECK(noted(w, "stream s shard 0 is waiting")); /* the third node may have it */
    node_up(w, 2);
    run_ms(w, 5000);
    CHECK(noted(w, "stream s shard 0 is closed because of damage (nodes 1, 2, 3)") && !noted(w, "stream t"));
    put_some(w, 5);
    CHECK(w->group == other && await_agreement(w, 5000));
    w->group = closed;
    memcpy(w->stream_id, closed_id, 16);
    for (unsigned i = 0; i < 3; i++) {
        struct client *c = dial(w, i);
        CHECK(put(c, NULL, 0, 1).code == SLUICE_E_CORRUPT && fetch(c, 0, 0).code == SLUICE_E_CORRUPT);
        CHECK(w->nodes[i].exits == 0);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(damage_everywhere_is_repaired), cmocka_unit_test(no_good_copy_closes_one_shard)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
