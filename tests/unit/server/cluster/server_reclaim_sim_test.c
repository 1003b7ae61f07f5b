/* Tests that a new node relieves filling disks, and that the check and the status count the space
 * of the moved replicas as free until then. SEEDS=n runs n seeds. */
#include "server/control/health/health_rules.h"
#include "tests/unit/server/cluster/server_placement_fixture.h"

enum { SHARDS = 12, ROUNDS = 160, RECORD = 4500, REPLICA_BYTES = ROUNDS * RECORD };

static void tune_segments(struct settings *s, unsigned node)
{
    tune(s, node);
    s->segment_first = s->segment_max;
    s->join = node == 3;
}

/* Returns true if the check has the finding. The cluster must be healthy. */
static bool check_finds(struct world *w, enum health_kind kind)
{
    Sluice__ClusterCheck m = SLUICE__CLUSTER_CHECK__INIT;
    const struct got *g = request(w, FRAME_CLUSTER_CHECK, &m);
    Sluice__ClusterCheckReply *r = sluice__cluster_check_reply__unpack(NULL, g->len, g->message);
    CHECK(r->status == HEALTH_STATUS(HEALTHY) && r->node_space == HEALTH_VERDICT(YES));
    bool found = false;
    for (size_t i = 0; i < r->n_findings; i++) {
        found = found || strcmp(r->findings[i]->kind, health_kind_label(kind)) == 0;
    }
    sluice__cluster_check_reply__free_unpacked(r, NULL);
    return found;
}

static uint64_t reclaimable_in_status(struct world *w, unsigned node)
{
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = request(w, FRAME_CLUSTER_STATUS, &m);
    Sluice__ClusterStatusReply *r = sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
    uint64_t bytes = r->nodes[node]->disk_reclaimable;
    sluice__cluster_status_reply__free_unpacked(r, NULL);
    return bytes;
}

SEEDED(a_new_node_relieves_the_disks_of_the_others)
{
    w->tune = tune_segments;
    world_open(w, 3);
    run_ms(w, 1500);
    create_shards(w, 0, "s", SHARDS, 3);
    run_ms(w, 500);
    for (unsigned i = 0; i < ROUNDS * SHARDS; i++) {
        put_records(w, i % SHARDS, 1, RECORD);
    }
    run_ms(w, 90000); /* the segments are packed */
    uint64_t used[3];
    for (unsigned i = 0; i < 3; i++) {
        used[i] = sim_disk_used(w->nodes[i].host);
        set_disk(w, i, used[0] * 100 / 75, 0);
    }
    set_disk(w, 3, used[0] * 100 / 75, 0);
    node_up(w, 3);
    AWAIT(w, 60, replicas_on(w, 3) == SHARDS * 3 / 4 && is_whole(w));
    run_ms(w, 5000);
    CHECK(check_finds(w, HEALTH_RECLAIMABLE));
    CHECK(reclaimable_in_status(w, 0) > REPLICA_BYTES && reclaimable_in_status(w, 3) < MIB / 4);
    run_ms(w, 200000);
    for (unsigned i = 0; i < 3; i++) {
        uint64_t released = (uint64_t)(SHARDS - replicas_on(w, i)) * REPLICA_BYTES;
        CHECK(sim_disk_used(w->nodes[i].host) < used[i] - released / 10 * 8);
    }
    CHECK(!check_finds(w, HEALTH_RECLAIMABLE));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_node_relieves_the_disks_of_the_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
