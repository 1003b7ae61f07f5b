/* Starts, stops and inspects the simulated nodes of server_cluster_fixture.h. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

/* Ends a story that hangs. Sanitizers make the same story several times slower. */
#ifdef SLUICE_SANITIZED
enum { STORY_CPU_SECONDS = 600 };
#else
enum { STORY_CPU_SECONDS = 120 };
#endif

static void world_log(void *arg, struct sim_host *host, const char *line, size_t n)
{
    struct world *w = arg;
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%8.3f %s %.*s\n", (double)sim_now_ns(w->sim) / 1e9, sim_host_name(host),
                (int)n, line);
    }
}

static void world_exited(void *arg, struct sim_host *host, int code, const char *why)
{
    struct world *w = arg;
    for (unsigned i = 0; i < w->n_hosts; i++) {
        if (w->nodes[i].host == host) {
            w->nodes[i].exits++;
            w->nodes[i].exit_code = code;
            if (w->nodes[i].why[0] == 0) { /* otherwise node_main() has set the reason */
                err_set(w->nodes[i].why, "%s", why != NULL ? why : "");
            }
            w->nodes[i].node = NULL;
        }
    }
}

void node_main(struct env *env, void *arg)
{
    struct test_node *t = arg;
    struct settings s;
    t->watch.passed = t->w->passed;
    env->watch = t->w->passed != NULL ? &t->watch : NULL;
    settings_defaults(&s);
    s.test_compare_all = true;
    s.node_id = t->at + 1;
    snprintf(s.data, sizeof s.data, "data");
    snprintf(s.listen, sizeof s.listen, "n%u:4570", t->at + 1);
    s.admin[0] = 0;
    s.kinesis[0] = 0;
    if (t->w->first > 1) {
        size_t at = 0;
        for (unsigned i = 0; i < t->w->first; i++) {
            at += (size_t)snprintf(s.cluster + at, sizeof s.cluster - at, "%s%u=n%u:4570",
                                   i > 0 ? "," : "", i + 1, i + 1);
        }
    }
    s.lanes = 1;
    s.replicas = t->w->first < 3 ? 1 : 3;
    snprintf(s.limits, sizeof s.limits, "off");
    s.segment_first = 65536;
    s.segment_max = 1 << 20;
    s.pool_max = 0;
    s.disk_reserve = 0;
    s.test_disable_raft = t->w->without_relays ? GROUP_RELAYS : 0;
    if (t->w->tune != NULL) {
        t->w->tune(&s, t->at);
    }
    char err[256] = "";
    int rc = node_start(env, &s, &t->node, err);
    if (rc != 0) {
        err_set(t->why, "%s", err);
        t->node = NULL;
        env_stop(env);
    }
}

void node_up(struct world *w, unsigned i)
{
    w->nodes[i].why[0] = 0;
    w->nodes[i].exit_code = 0;
    CHECK(sim_process_start(w->nodes[i].host, node_main, &w->nodes[i]) == 0);
}

void node_down(struct world *w, unsigned i, enum sim_crash how)
{
    if (sim_process_up(w->nodes[i].host)) {
        sim_process_crash(w->nodes[i].host, how);
    }
    w->nodes[i].node = NULL;
}

void run_ms(struct world *w, uint64_t ms)
{
    sim_run_until(w->sim, sim_now_ns(w->sim) + ms * MS);
}

uint64_t now_ms(const struct world *w)
{
    return sim_now_ns(w->sim) / MS;
}

void cut(struct world *w, unsigned a, unsigned b, bool on)
{
    sim_cut(w->sim, w->nodes[a].host, w->nodes[b].host, on);
    sim_cut(w->sim, w->nodes[b].host, w->nodes[a].host, on);
}

void cut_off(struct world *w, unsigned i, bool on)
{
    for (unsigned k = 0; k < w->first; k++) {
        if (k != i) {
            cut(w, i, k, on);
        }
    }
}

struct shard *shard_on(struct world *w, unsigned i)
{
    struct node *n = w->nodes[i].node;
    for (unsigned k = 0; n != NULL && k < n->shared.n_lanes; k++) {
        struct lane *l = n->shared.lanes[k];
        struct shard *s = l != NULL && l->serving ? shard_find(l, w->group) : NULL;
        if (s != NULL && s->phase == SHARD_RUNNING && s->group != NULL) {
            return s;
        }
    }
    return NULL;
}

unsigned leader(struct world *w)
{
    unsigned best = NO_NODE;
    for (unsigned i = 0; i < w->first; i++) {
        const struct shard *s = shard_on(w, i);
        if (s != NULL && s->ready && s->state.opened &&
            (best == NO_NODE || s->term > shard_on(w, best)->term)) {
            best = i;
        }
    }
    return best;
}

unsigned await_leader(struct world *w, unsigned not_this)
{
    for (unsigned k = 0; k < 2000; k++) {
        unsigned l = leader(w);
        if (l != NO_NODE && l != not_this) {
            return l;
        }
        run_ms(w, 10);
    }
    CHECK(!"the shard gets a leader");
    return NO_NODE;
}

void clients_main(struct env *env, void *arg)
{
    ((struct world *)arg)->env = env;
}

void create_shards(struct world *w, unsigned node, const char *name, uint32_t shards,
                   uint32_t replicas)
{
    struct client *c = dial(w, node);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    uint8_t id[16] = {(uint8_t)name[0], (uint8_t)now_ms(w), (uint8_t)(now_ms(w) >> 8), 1};
    m.name = (char *)(uintptr_t)name;
    m.shards = shards;
    m.replicas = replicas;
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
    Sluice__StreamReply *r = sluice__stream_reply__unpack(NULL, g->len, g->message);
    CHECK(r != NULL && r->stream->status == SLUICE__STREAM_INFO__STATUS__ACTIVE &&
          r->stream->n_shards == shards);
    memcpy(w->stream_id, r->stream->id.data, 16);
    sluice__stream_reply__free_unpacked(r, NULL);
}

void create_stream(struct world *w, unsigned node, const char *name, uint32_t replicas)
{
    create_shards(w, node, name, 1, replicas);
    for (unsigned k = 0; k < 100; k++) {
        const struct map_stream *s =
            cluster_map_stream_by_id(w->nodes[node].node->map, w->stream_id);
        if (s != NULL) {
            w->group = s->shards[0].group;
            await_leader(w, NO_NODE);
            return;
        }
        run_ms(w, 50);
    }
    CHECK(!"the stream is in the map");
}

void world_open_hosts(struct world *w, unsigned first, unsigned hosts)
{
    w->first = first;
    w->n_hosts = hosts;
    struct sim_options o = {.seed = w->seed,
                            .net = {.delay_ns = {100000, 1 * MS}},
                            .log = world_log,
                            .exited = world_exited,
                            .arg = w,
                            .disk = {.sync_ns = {100000, 2 * MS},
                                     .write_ns = {10000, 50000},
                                     .read_ns = {10000, 50000}}};
    o.turn = w->turn;
    w->sim = sim_open(&o);
    for (unsigned i = 0; i < w->n_hosts; i++) {
        char name[16];
        snprintf(name, sizeof name, "n%u", i + 1);
        w->nodes[i] = (struct test_node){.w = w, .host = sim_host_add(w->sim, name), .at = i};
    }
    w->clients = sim_host_add(w->sim, "clients");
    for (unsigned i = 0; i < first; i++) {
        node_up(w, i);
    }
    w->env = sim_client_start(w->clients, clients_main, w);
    char why[ERR_MAX];
    for (unsigned k = 0; k < 200; k++) {
        run_ms(w, 100);
        bool all = true;
        for (unsigned i = 0; i < first; i++) {
            all = all && w->nodes[i].node != NULL && node_ready(w->nodes[i].node, why);
        }
        if (all) {
            return;
        }
    }
    CHECK(!"the cluster forms");
}

void put_some(struct world *w, unsigned n)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    for (unsigned i = 0; i < n; i++) {
        struct answer a = put(c, NULL, 0, 1);
        CHECK(a.code == 0);
    }
    env_conn_close(&c->conn);
}

bool replicas_agree(struct world *w)
{
    uint8_t *seen = NULL;
    uint32_t n_seen = 0;
    bool same = true;
    for (unsigned i = 0; i < w->first; i++) {
        struct shard *s = shard_on(w, i);
        if (s == NULL) {
            continue;
        }
        uint32_t n;
        uint8_t *bytes = shard_snapshot_encode(&s->state, &n);
        same = same && (seen == NULL || (n == n_seen && memcmp(bytes, seen, n) == 0));
        free(seen);
        seen = bytes;
        n_seen = n;
    }
    free(seen);
    return same && seen != NULL;
}

bool await_agreement(struct world *w, uint64_t ms)
{
    for (uint64_t t = 0; t < ms; t += 50) {
        if (replicas_agree(w)) {
            return true;
        }
        run_ms(w, 50);
    }
    return replicas_agree(w);
}

bool story_holds(void (*fn)(struct world *w), uint64_t seed)
{
    fflush(NULL);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        /* The limit is CPU time, so that a busy machine does not use it up. */
        setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = STORY_CPU_SECONDS}, NULL);
        struct world *w = xcalloc(1, sizeof *w);
        w->seed = seed;
        fn(w);
        _exit(0);
    }
    int status = 0;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGPROF) {
        fprintf(stderr, "the story exceeded its %d s of CPU time\n", STORY_CPU_SECONDS);
    }
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}
