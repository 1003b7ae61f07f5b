/* Simulates a large cluster and measures its idle cost and its recovery from a node failure. Run by
 * tests/bench/large.
 * All nodes run the real code in one process, so the CPU time is theirs plus the simulator's. */
#define node_up fixture_node_up /* the controller has a function of this name */
#include "tests/unit/server/cluster/server_cluster_fixture.h"
#undef node_up

#include <time.h>

#include "server/control/controller_impl.h"

static double cpu_seconds(void)
{
    return (double)clock() / CLOCKS_PER_SEC;
}

static double resident_mb(void)
{
    long pages = 0;
    FILE *f = fopen("/proc/self/statm", "r");
    CHECK(f != NULL && fscanf(f, "%*d %ld", &pages) == 1);
    fclose(f);
    return (double)pages * (double)sysconf(_SC_PAGESIZE) / 1e6;
}

/* Returns the number of shards whose leader accepts puts. */
static unsigned count_ready_leaders(const struct world *w)
{
    unsigned n = 0;
    for (unsigned i = 0; i < w->first; i++) {
        struct node *node = w->nodes[i].node;
        for (unsigned k = 0; node != NULL && k < node->shared.n_lanes; k++) {
            const struct shard *s;
            LIST_FOREACH(s, &node->shared.lanes[k]->shards, others)
            {
                n += s->ready;
            }
        }
    }
    return n;
}

static double await_leaders(struct world *w, unsigned shards)
{
    uint64_t begin = now_ms(w);
    while (count_ready_leaders(w) < shards) {
        CHECK(now_ms(w) < begin + 600000);
        run_ms(w, 20);
    }
    return (double)(now_ms(w) - begin) / 1000;
}

static void create_numbered_stream(struct client *c, unsigned number, unsigned shards)
{
    char name[16];
    snprintf(name, sizeof name, "s%u", number);
    uint8_t id[16] = {(uint8_t)number, (uint8_t)(number >> 8), 1};
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = name;
    m.shards = shards;
    m.replicas = 3;
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 60000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
}

/* Parses a decimal number below 1,000,000. Returns 0 if it is invalid. */
static unsigned number(const char *text)
{
    char *end;
    unsigned long n = strtoul(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && n < 1000000 ? (unsigned)n : 0;
}

int main(int argc, char **argv)
{
    enum { STREAMS = 400 };
    unsigned nodes = argc == 4 ? number(argv[1]) : 0, streams = argc == 4 ? number(argv[2]) : 0;
    unsigned each = argc == 4 ? number(argv[3]) : 0;
    if (nodes < 3 || nodes > NODES || streams < 1 || streams > STREAMS || each < 1 ||
        each > STREAM_SHARDS_MAX || streams * each > CLUSTER_SHARDS_MAX) {
        fprintf(stderr,
                "usage: sluice-large NODES STREAMS SHARDS: 3 to %d nodes, up to %d streams with so "
                "many SHARDS each, up to %d shards in all\n",
                NODES, STREAMS, CLUSTER_SHARDS_MAX);
        return 2;
    }
    struct world *w = xcalloc(1, sizeof *w);
    w->seed = 1;
    world_open(w, nodes);
    run_ms(w, 5000);
    double empty_mb = resident_mb(), busy = cpu_seconds();
    enum { IDLE_S = 10 };
    run_ms(w, IDLE_S * 1000);
    double empty = (cpu_seconds() - busy) / IDLE_S / nodes;

    uint64_t begin = now_ms(w);
    struct client *c = dial(w, 0);
    for (unsigned i = 0; i < streams; i++) {
        create_numbered_stream(c, i, each);
    }
    unsigned shards = streams * each;
    await_leaders(w, shards);
    double made_s = (double)(now_ms(w) - begin) / 1000;
    run_ms(w, 30000); /* let the cluster settle */

    double mb = resident_mb();
    busy = cpu_seconds();
    run_ms(w, IDLE_S * 1000);
    double idle = (cpu_seconds() - busy) / IDLE_S / nodes;
    struct out_buffer map = {0};
    controller_machine_snapshot(w->nodes[0].node->controller->machine, &map);

    node_down(w, nodes - 1, SIM_CRASH_KILL);
    busy = cpu_seconds();
    run_ms(w, 200);
    double without_leader_s = 0.2 + await_leaders(w, shards);
    double election = cpu_seconds() - busy;

    printf("{\"test\":\"large\",\"nodes\":%u,\"streams\":%u,\"shards\":%u,\"made_s\":%.1f,\"cores_"
           "idle_empty\":%.4f,\"cores_idle\":%.4f,\"node_mb_empty\":%.1f,\"node_mb\":%.1f,\"map_"
           "mb\":%.2f,"
           "\"node_died_all_led_s\":%.2f,\"node_died_cpu_s\":%.1f}\n",
           nodes, streams, shards, made_s, empty, idle, empty_mb / nodes, mb / nodes,
           (double)map.len / 1e6, without_leader_s, election);
    return 0;
}
