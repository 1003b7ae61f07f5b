/* Tests a client that is repeatedly suspended (SIGSTOP), in total for longer than its timeout. Time
 * spent suspended must not count as silence of the nodes, so its calls still succeed. */
#include "client/sluice.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum {
    STOPPED_MS = 11000,
    CALL_TIMEOUT_MS = 15000 /* same as the command-line client's timeout */
};

struct paused_program {
    struct sim_host *host;
    struct sluice_client *client;
    struct sluice_reader *reader;
    uint64_t records;
    unsigned ends;
    int code;
};

static void on_described(const struct sluice_result *r, void *user)
{
    struct paused_program *p = user;
    p->ends++;
    p->code = r->code;
}

static void records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    (void)r;
    ((struct paused_program *)user)->records += b->n;
}

static void on_read_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct paused_program *p = user;
    p->ends++;
    p->code = end->code;
}

static void open_client(struct env *env, struct paused_program *p)
{
    const struct sluice_client_options o = {.endpoints = "n1:4570,n2:4570,n3:4570",
                                            .call_timeout_ms = CALL_TIMEOUT_MS};
    CHECK(sluice_client_open(env, &o, &p->client) == 0);
}

static void describe_main(struct env *env, void *arg)
{
    struct paused_program *p = arg;
    open_client(env, p);
    CHECK(sluice_stream_describe(p->client, "orders", on_described, p) == 0);
}

static void read_main(struct env *env, void *arg)
{
    struct paused_program *p = arg;
    open_client(env, p);
    const struct sluice_position from = {.kind = SLUICE_TRIM_HORIZON};
    const struct sluice_reader_options o = {.no_follow = true,
                                            .timeout_ms = CALL_TIMEOUT_MS,
                                            .records = records,
                                            .ended = on_read_ended,
                                            .user = p};
    CHECK(sluice_reader_open(p->client, "orders", 0, &from, &o, &p->reader) == 0);
}

/* Runs the program until its call completes, suspending it repeatedly. The i-th interval between
 * suspensions lasts i * piece_us microseconds. */
static void run_with_pauses(struct world *w, struct paused_program *p, env_lane_main main,
                            uint64_t piece_us)
{
    *p = (struct paused_program){.host = p->host};
    CHECK(sim_process_start(p->host, main, p) == 0);
    for (unsigned i = 1; i <= 40 && p->ends == 0; i++) {
        sim_run_until(w->sim, sim_now_ns(w->sim) + i * piece_us * 1000);
        sim_process_pause(p->host, true);
        run_ms(w, STOPPED_MS);
        sim_process_pause(p->host, false);
    }
    run_ms(w, 2000);
    CHECK(p->ends == 1 && p->code == 0);
    sim_process_crash(p->host, SIM_CRASH_KILL);
}

STORY(sleep_is_not_the_nodes_silence)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    put_some(w, 10);
    struct paused_program p = {.host = sim_host_add(w->sim, "program")};
    for (uint64_t piece_us = 100; piece_us <= 1000; piece_us += 300) {
        run_with_pauses(w, &p, describe_main, piece_us);
        run_with_pauses(w, &p, read_main, piece_us);
        CHECK(p.records > 0);
    }
}

/* A call to unresponsive nodes still times out on schedule, not counting the time for which the
 * client was suspended. */
STORY(silence_is_still_noticed)
{
    world_open(w, 3);
    struct paused_program p = {.host = sim_host_add(w->sim, "program")};
    for (unsigned i = 0; i < 3; i++) {
        sim_process_pause(w->nodes[i].host, true);
    }
    CHECK(sim_process_start(p.host, describe_main, &p) == 0);
    run_ms(w, 5000);
    sim_process_pause(p.host, true);
    run_ms(w, 60000);
    sim_process_pause(p.host, false);
    run_ms(w, CALL_TIMEOUT_MS - 6000);
    CHECK(p.ends == 0);
    run_ms(w, 2000);
    CHECK(p.ends == 1 && p.code != 0);
}

/* The client fails over from an unresponsive node, whichever node it is, even if the client never
 * runs for a full second between suspensions. */
STORY(a_silent_node_is_left_between_stops)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    struct paused_program p = {.host = sim_host_add(w->sim, "program")};
    for (unsigned i = 0; i < 12; i++) {
        p = (struct paused_program){.host = p.host};
        sim_process_pause(w->nodes[i % 3].host, true);
        CHECK(sim_process_start(p.host, describe_main, &p) == 0);
        for (unsigned stops = 0; stops < 20 && p.ends == 0; stops++) {
            run_ms(w, 400);
            sim_process_pause(p.host, true);
            run_ms(w, 350);
            sim_process_pause(p.host, false);
        }
        CHECK(p.ends == 1 && p.code == 0);
        sim_process_crash(p.host, SIM_CRASH_KILL);
        sim_process_pause(w->nodes[i % 3].host, false);
        run_ms(w, 5000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(sleep_is_not_the_nodes_silence),
                                       cmocka_unit_test(silence_is_still_noticed),
                                       cmocka_unit_test(a_silent_node_is_left_between_stops)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
