/* Tests a cluster with more nodes than a shard can have replicas. Every node is a member of the
 * controller's group. */
#define CLUSTER_NODES 21
#include "proto/util/err.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

static void joins(struct settings *s, unsigned node)
{
    if (node == NODES - 1) {
        s->join = true;
    }
}

STORY(twenty_nodes_form_a_cluster_and_another_one_joins)
{
    w->tune = joins;
    world_open(w, NODES - 1);
    create_stream(w, 7, "s", 3);
    put_some(w, 10);
    node_up(w, NODES - 1);
    w->first = NODES;
    char err[ERR_MAX];
    for (unsigned k = 0; k < 100 && (w->nodes[NODES - 1].node == NULL ||
                                     !node_ready(w->nodes[NODES - 1].node, err));
         k++) {
        run_ms(w, 100);
    }
    CHECK(node_ready(w->nodes[NODES - 1].node, err));
    create_stream(w, NODES - 1, "t", 3);
    put_some(w, 10);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(twenty_nodes_form_a_cluster_and_another_one_joins)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
