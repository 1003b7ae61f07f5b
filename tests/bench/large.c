/* Simulates a large cluster and measures its idle cost, its recovery from a node failure, and how
 * fast its replicas move. Run by tests/bench/large.
 * All nodes run the real code in one process, so the CPU time is theirs plus the simulator's. */
#include "tests/unit/server/cluster/server_moves_fixture.h"

#include <time.h>

enum { STREAMS = 400, LINK_BYTES_PER_S = 12500000, RECORDS_PER_SHARD = 8 };

struct size {
    unsigned nodes, streams, each;
};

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

/* Parses a decimal number below 1,000,000. Returns 0 if it is invalid. */
static unsigned number(const char *text)
{
    char *end;
    unsigned long n = strtoul(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && n < 1000000 ? (unsigned)n : 0;
}

static void measure_idle(struct world *w, struct size size)
{
    const unsigned nodes = size.nodes, streams = size.streams, each = size.each;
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
}

/* ---- moves ---- */

static void begin_line(const char *test, struct size size)
{
    printf("{\"test\":\"large_%s\",\"nodes\":%u,\"shards\":%u", test, size.nodes,
           size.streams * size.each);
}

static double copy_seconds(const struct rest *r)
{
    return (double)(r->last_copy_ms - r->first_copy_ms) / 1000;
}

static void measure_fill(struct world *w, struct size size)
{
    open_cluster(w, size.nodes, size.streams, size.each);
    node_up(w, size.nodes);
    const struct rest r = await_rest(w, NULL);
    begin_line("fill", size);
    printf(",\"replicas\":%u,\"leaders\":%u,\"moves\":%llu,\"copy_s\":%.1f,\"settled_s\":%.1f}\n",
           r.end.replicas[size.nodes], r.end.leaders[size.nodes], (unsigned long long)r.moves,
           copy_seconds(&r), (double)r.last_change_ms / 1000);
}

static void measure_copy(struct world *w, struct size size)
{
    open_cluster(w, size.nodes, 1, size.each);
    store_records(w, RECORDS_PER_SHARD);
    limit_ports(w, LINK_BYTES_PER_S);
    static struct load load;
    node_up(w, size.nodes);
    const struct rest r = await_rest(w, &load);
    double bytes = (double)r.end.replicas[size.nodes] * RECORDS_PER_SHARD * (128 << 10);
    begin_line("copy", (struct size){size.nodes, 1, size.each});
    printf(",\"mb\":%.0f,\"copy_s\":%.1f,\"share_of_link\":%.2f}\n", bytes / 1e6, copy_seconds(&r),
           bytes / copy_seconds(&r) / LINK_BYTES_PER_S);
}

/* Returns the seconds from the first copy until the lost node has no replica. */
static double await_repair(struct world *w, struct load *load, unsigned lost)
{
    const uint64_t started = moves_now(w).started, end = now_ms(w) + DEADLINE_MS;
    while (moves_now(w).started == started) {
        CHECK(now_ms(w) < end);
        run_load(w, load, 10);
    }
    const uint64_t begin = now_ms(w);
    while (take_census(w).replicas[lost] > 0) {
        CHECK(now_ms(w) < end);
        run_load(w, load, STEP_MS);
    }
    return (double)(now_ms(w) - begin) / 1000;
}

static void measure_repair(struct world *w, struct size size)
{
    open_cluster(w, size.nodes, size.streams, size.each);
    unsigned lost = lose_node(w), replicas = take_census(w).replicas[lost];
    double seconds = await_repair(w, NULL, lost);
    begin_line("repair", size);
    printf(",\"replicas\":%u,\"repair_s\":%.1f,\"replicas_per_s\":%.0f}\n", replicas, seconds,
           replicas / seconds);
}

static void print_latency(const char *phase, struct load *load)
{
    const struct latency l = take_latency(load);
    printf(",\"%s_p50_ms\":%u,\"%s_p99_ms\":%u", phase, l.p50_ms, phase, l.p99_ms);
}

static void measure_load(struct world *w, struct size size)
{
    static struct load load;
    open_cluster(w, size.nodes, size.streams, size.each);
    store_records(w, RECORDS_PER_SHARD);
    limit_ports(w, LINK_BYTES_PER_S);
    begin_line("load", size);
    run_load(w, &load, 10000);
    print_latency("before", &load);
    unsigned lost = lose_node(w);
    run_load(w, &load, REPLACE_AFTER_S * 1000 - 2000);
    print_latency("failover", &load);
    printf(",\"repair_s\":%.1f", await_repair(w, &load, lost));
    print_latency("repair", &load);
    node_up(w, size.nodes);
    while (take_census(w).joining[size.nodes] == 0) {
        run_load(w, &load, STEP_MS);
    }
    take_latency(&load);
    printf(",\"fill_s\":%.1f", (double)await_rest(w, &load).last_change_ms / 1000);
    print_latency("fill", &load);
    printf("}\n");
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(struct world *w, struct size size);
        unsigned nodes_min;
    } tests[] = {{"idle", measure_idle, 3},
                 {"fill", measure_fill, 3},
                 {"copy", measure_copy, 3},
                 {"repair", measure_repair, 4},
                 {"load", measure_load, 4}};
    struct size size = {0};
    if (argc == 4 || argc == 5) {
        size =
            (struct size){number(argv[argc - 3]), number(argv[argc - 2]), number(argv[argc - 1])};
    }
    bool valid = size.nodes < NODES && size.streams >= 1 && size.streams <= STREAMS &&
                 size.each >= 1 && size.each <= STREAM_SHARDS_MAX &&
                 size.streams * size.each <= CLUSTER_SHARDS_MAX;
    for (size_t i = 0; valid && i < ARRAY_LEN(tests); i++) {
        if (strcmp(tests[i].name, argc == 5 ? argv[1] : "idle") == 0 &&
            size.nodes >= tests[i].nodes_min) {
            static struct world w = {.seed = 1};
            tests[i].run(&w, size);
            return 0;
        }
    }
    fprintf(stderr,
            "usage: sluice-large [idle|fill|copy|repair|load] NODES STREAMS SHARDS: 3 to %d nodes "
            "(at least 4 for repair and load), up to %d streams with so many SHARDS each, up to %d "
            "shards in all\n",
            NODES - 1, STREAMS, CLUSTER_SHARDS_MAX);
    return 2;
}
