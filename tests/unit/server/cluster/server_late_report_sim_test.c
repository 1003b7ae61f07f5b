/* A node's report that was held up on its way does not undo what a newer one told the controller. */
#define node_up controller_node_up /* the fixture has one of its own */
#include "server/control/controller_impl.h"
#undef node_up
#include "tests/unit/server/cluster/server_cluster_fixture.h"

struct late { struct world *w; struct controller *c; unsigned leader; uint64_t made_ns; bool want_complete; int code; };

/* The shard's leader tells that it has no other members, which was so when it began. */
static void report(void *arg)
{
    struct late *t = arg;
    const struct shard *s = shard_on(t->w, t->leader);
    Sluice__ReplicaProgress own = SLUICE__REPLICA_PROGRESS__INIT, *progress[] = {&own};
    own.raft_id = s->raft_id;
    own.role = 2;
    Sluice__ReplicaReport r = SLUICE__REPLICA_REPORT__INIT, *replicas[] = {&r};
    r.group = s->group_id;
    r.raft_id = s->raft_id;
    r.role = GROUP_LEADER;
    r.term = s->term;
    r.ready = r.opened = true;
    r.n_progress = 1;
    r.progress = progress;
    Sluice__Report m = SLUICE__REPORT__INIT;
    m.node = t->leader + 1;
    m.incarnation = node_identity(t->w->nodes[t->leader].node)->incarnation;
    m.n_replicas = 1;
    m.replicas = replicas;
    m.made_ns = t->made_ns;
    t->code = reports_take(t->c, &m, &t->want_complete);
}

static unsigned members_told(struct late *t, uint64_t made_ns)
{
    t->made_ns = made_ns;
    sim_call(t->c->o.node->env, sim_now_ns(t->w->sim), report, t);
    run_ms(t->w, 1);
    CHECK(t->code == SLUICE_E_OK && !t->want_complete);
    return actual_group(t->c, t->w->group)->n_peers;
}

STORY(a_late_report_is_not_believed)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    struct late t = {.w = w, .leader = await_leader(w, NO_NODE)};
    run_ms(w, 3000);
    for (unsigned i = 0; i < 3; i++) {
        struct controller *c = w->nodes[i].node->controller;
        t.c = c != NULL && controller_ready(c) ? c : t.c;
    }
    CHECK(t.c != NULL && actual_group(t.c, w->group)->n_peers == 3);
    CHECK(members_told(&t, 1) == 3);
    CHECK(members_told(&t, env_now_ns(node_env(w->nodes[t.leader].node))) == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_late_report_is_not_believed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
