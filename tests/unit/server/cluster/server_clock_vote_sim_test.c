/* The vote on clocks (server/node/node_clock.h): its limits, its majority and its effects. */
#define CLUSTER_NODES 5
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include <time.h>

#include "client/remote/clock.h"
#include "storage/env_tls.h"
#include "tests/unit/server/cluster/server_tls_fixture.h"

/* Clocks are given in seconds ahead of the true time. */
enum { HOUR = 3600, DAY = 24 * HOUR, DOWN = INT32_MIN, LANES = 2, SETTLE_MS = 6000 };

struct clock_step {
    int system_s[NODES]; /* DOWN kills the node */
    int used_s[NODES];
};

static void use_two_lanes(struct settings *s, unsigned node)
{
    (void)node;
    s->lanes = LANES;
}

static void set_clock(struct world *w, unsigned node, int64_t ahead_s)
{
    sim_host_set_clock(w->nodes[node].host, ahead_s * 1000, 0);
}

static bool uses_time(struct world *w, unsigned node, unsigned lane, int64_t ahead_s)
{
    uint64_t used_ms = env_wall_ms(w->nodes[node].node->shared.lanes[lane]->env);
    return llabs((int64_t)(used_ms - env_wall_ms(w->env)) - ahead_s * 1000) < 100;
}

static void run_steps(struct world *w, const struct clock_step *steps, size_t n)
{
    for (size_t k = 0; k < n; k++) {
        for (unsigned i = 0; i < w->first; i++) {
            if (steps[k].system_s[i] != DOWN) {
                set_clock(w, i, steps[k].system_s[i]);
            } else if (w->nodes[i].node != NULL) {
                node_down(w, i, SIM_CRASH_KILL);
            }
        }
        run_ms(w, SETTLE_MS);
        for (unsigned i = 0; i < w->first; i++) {
            for (unsigned lane = 0; steps[k].system_s[i] != DOWN && lane < LANES; lane++) {
                if (!uses_time(w, i, lane, steps[k].used_s[i])) {
                    fprintf(stderr, "step %zu, node %u, lane %u\n", k, i, lane);
                    CHECK(!"the node uses the expected time");
                }
            }
        }
    }
}

static void open_cluster(struct world *w, unsigned nodes)
{
    w->tune = use_two_lanes;
    world_open(w, nodes);
}

STORY(a_correction_begins_beyond_30_seconds_and_ends_within_10)
{
    static const struct clock_step steps[] = {
        {{29, 0, 0}, {29, 0, 0}}, {{31, 0, 0}, {0, 0, 0}},    {{11, 0, 0}, {0, 0, 0}},
        {{9, 0, 0}, {9, 0, 0}},   {{0, 0, -29}, {0, 0, -29}}, {{0, 0, -31}, {0, 0, 0}},
        {{0, 0, -11}, {0, 0, 0}}, {{0, 0, -9}, {0, 0, -9}},
    };
    open_cluster(w, 3);
    run_steps(w, steps, ARRAY_LEN(steps));
}

STORY(a_majority_must_agree_within_10_seconds)
{
    static const struct clock_step steps[] = {
        {{HOUR, 0, 11}, {HOUR, 0, 11}},
        {{HOUR, 0, 9}, {9, 0, 9}},
        {{HOUR, 0, 5}, {5, 0, 5}},   /* the correction follows the median */
        {{HOUR, 0, 20}, {5, 0, 20}}, /* and outlasts the majority */
        {{HOUR, HOUR, 0}, {HOUR, HOUR, HOUR}},
    };
    open_cluster(w, 3);
    run_steps(w, steps, ARRAY_LEN(steps));
}

STORY(half_of_the_members_are_no_majority)
{
    static const struct clock_step steps[] = {
        {{HOUR, HOUR, 0, 0}, {HOUR, HOUR, 0, 0}},
        {{HOUR, 0, 0, 0}, {0, 0, 0, 0}},
        {{0, 0, 0, DOWN}, {0, 0, 0}},
        {{HOUR, 0, 0, DOWN}, {HOUR, 0, 0}}, /* a member that is down counts */
    };
    open_cluster(w, 4);
    run_steps(w, steps, ARRAY_LEN(steps));
}

STORY(a_majority_corrects_clocks_on_both_sides)
{
    static const struct clock_step steps[] = {
        {{HOUR, 0, -HOUR, 0, 0}, {0, 0, 0, 0, 0}},
        {{0, HOUR, 0, DAY, 0}, {0, 0, 0, 0, 0}},
        {{-DAY, 0, 0, 0, DOWN}, {0, 0, 0, 0}},
    };
    open_cluster(w, 5);
    run_steps(w, steps, ARRAY_LEN(steps));
}

STORY(a_removed_node_does_not_count)
{
    open_cluster(w, 4);
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__REMOVE;
    m.node = 4;
    struct client *c = dial(w, 0);
    CHECK(decode(client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 9000)).code == 0);
    run_ms(w, SETTLE_MS);
    run_steps(w, &(struct clock_step){{HOUR, 0, 0, DOWN}, {0, 0, 0}}, 1);
}

STORY(setting_all_clocks_at_once_corrects_none)
{
    open_cluster(w, 3);
    run_ms(w, SETTLE_MS);
    for (unsigned i = 0; i < 3; i++) {
        set_clock(w, i, HOUR);
    }
    for (unsigned ms = 0; ms < SETTLE_MS; ms += 50) {
        run_ms(w, 50);
        CHECK(uses_time(w, 0, 0, HOUR) && uses_time(w, 1, 0, HOUR) && uses_time(w, 2, 0, HOUR));
    }
}

static struct world *tls_world;
static struct certificate authority;

static void use_tls(struct settings *s, unsigned node)
{
    give_node_certificate(tls_world, node, &authority, s);
}

static bool has_valid_certificate(struct world *w, unsigned node)
{
    struct tls_peer who;
    int64_t ends_s;
    char err[ERR_MAX];
    return tls_context_self(w->nodes[node].node->shared.tls, &who, false, &ends_s, err) == 0;
}

/* Without a correction, TLS and signatures use the real clock of the machine that runs this. */
STORY(certificates_and_signatures_use_the_corrected_time)
{
    tls_world = w;
    authority = certificate_make("authority", &(struct certificate_options){0});
    w->tune = use_tls;
    world_open(w, 3);
    const int64_t real_s = time(NULL) - SIM_WALL_START_MS / 1000;
    for (unsigned i = 0; i < 3; i++) {
        set_clock(w, i, i == 0 ? real_s : real_s + 2 * (int64_t)DAY);
    }
    CHECK(has_valid_certificate(w, 0)); /* for one day */
    run_ms(w, SETTLE_MS);
    CHECK(!has_valid_certificate(w, 0));
    node_down(w, 1, SIM_CRASH_KILL); /* simulated nodes share one remote_clock_ms() */
    node_down(w, 2, SIM_CRASH_KILL);
    run_ms(w, 1000);
    CHECK(llabs(remote_clock_ms() / 1000 - time(NULL) - 2 * (int64_t)DAY) < HOUR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_correction_begins_beyond_30_seconds_and_ends_within_10),
        cmocka_unit_test(a_majority_must_agree_within_10_seconds),
        cmocka_unit_test(half_of_the_members_are_no_majority),
        cmocka_unit_test(a_majority_corrects_clocks_on_both_sides),
        cmocka_unit_test(a_removed_node_does_not_count),
        cmocka_unit_test(setting_all_clocks_at_once_corrects_none),
        cmocka_unit_test(certificates_and_signatures_use_the_corrected_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
