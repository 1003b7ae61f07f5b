/* Tests nodes that run but make no progress: what they report, and what native clients see. */
#include "client/sluice.h"
#include "tests/unit/server/cluster/server_stall_fixture.h"
#include "tests/unit/server/cluster/server_users_fixture.h"

static void hang_writes(struct world *w, unsigned node)
{
    sim_host_hang(w->nodes[node].host, SIM_HANG_WRITES, SIM_ALL_LANES);
}

static void resume(struct world *w, unsigned node)
{
    sim_host_hang(w->nodes[node].host, 0, 0);
}

static void open_three(struct world *w)
{
    w->tune = w->tune != NULL ? w->tune : two_lanes;
    world_open(w, 3);
    create_on_lane_one(w, "s");
}

static const Sluice__ClusterStatusReply *cluster_status(struct world *w, unsigned node)
{
    struct client *c = dial(w, node);
    const Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_CLUSTER_STATUS, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_CLUSTER_STATUS_REPLY);
    return sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
}

static bool has_note(const Sluice__ClusterStatusReply *status, const char *text)
{
    for (size_t i = 0; i < status->n_notes; i++) {
        if (strstr(status->notes[i], text) != NULL) {
            return true;
        }
    }
    return false;
}

static void copy_metrics(void *out, const struct node_metrics *sum)
{
    *(struct node_metrics *)out = *sum;
}

static struct node_metrics metrics_of(struct world *w, unsigned node)
{
    struct node_metrics m = {0};
    node_metrics_gather(w->nodes[node].node, copy_metrics, &m);
    run_ms(w, 10);
    CHECK(m.node_id == node + 1);
    return m;
}

/* ---- the library's clients ---- */

enum { PRODUCER, READER, SPREAD_READER, SUBSCRIBER, LEASE_HOLDER, ADMINISTRATOR, CLIENT_KINDS };

static struct {
    struct world *w;
    struct sluice_client *client;
    struct sluice_producer *producer;
    struct client_progress progress[CLIENT_KINDS];
    bool calling[CLIENT_KINDS];
    uint64_t next_call_ms[CLIENT_KINDS];
    uint64_t sent, lease_run;
} load = {.progress = {[PRODUCER] = {.client = "the producer"},
                       [READER] = {.client = "the reader"},
                       [SPREAD_READER] = {.client = "the reader of any replica"},
                       [SUBSCRIBER] = {.client = "the subscriber"},
                       [LEASE_HOLDER] = {.client = "the lease holder"},
                       [ADMINISTRATOR] = {.client = "the administrator"}}};

static void on_put(const struct sluice_put_result *r, void *user)
{
    (void)user;
    CHECK(r->code == 0 && r->offset == load.progress[PRODUCER].count);
    note_progress(load.w, &load.progress[PRODUCER], 1);
}

static void on_records(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    struct client_progress *p = user;
    for (size_t i = 0; i < batch->n; i++) {
        CHECK(get_u64(batch->v[i].data) == p->count + i);
    }
    note_progress(load.w, p, batch->n);
}

static void on_pushed(struct sluice_subscription *s, struct sluice_pushed *pushed, void *user)
{
    (void)s;
    struct client_progress *p = user;
    note_progress(load.w, p, pushed->next_offset - p->count);
}

static void on_reader_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    (void)user;
    CHECK(end == NULL);
}

static void on_subscription_ended(struct sluice_subscription *s, const struct sluice_read_end *end,
                                  void *user)
{
    (void)s;
    on_reader_ended(NULL, end, user);
}

static void on_called(const struct sluice_result *r, void *user)
{
    struct client_progress *p = user;
    load.calling[p - load.progress] = false;
    if (r->code == 0 && r->kind == FRAME_APPLICATION_SYNC_REPLY) {
        load.lease_run = ((const Sluice__ApplicationSyncReply *)r->reply)->run;
    }
    note_progress(load.w, p, r->code == 0);
}

static void call_now_and_then(unsigned kind, enum frame_kind frame, const ProtobufCMessage *m,
                              const char *stream)
{
    if (!load.calling[kind] && now_ms(load.w) >= load.next_call_ms[kind]) {
        load.calling[kind] = true;
        load.next_call_ms[kind] = now_ms(load.w) + 500;
        const struct sluice_call_options o = {.stream = stream};
        CHECK(sluice_call(load.client, frame, m, &o, on_called, &load.progress[kind]) == 0);
    }
}

static void send_requests(void *arg)
{
    (void)arg;
    uint8_t data[8];
    put_u64(data, load.sent);
    const struct sluice_record record = {.key = "k", .key_len = 1, .data = data, .data_len = 8};
    load.sent += sluice_producer_put(load.producer, &record, on_put, NULL) == 0;

    Sluice__ApplicationSync sync = SLUICE__APPLICATION_SYNC__INIT;
    char *streams[] = {TEXT("s")};
    sync.worker = TEXT("worker");
    sync.run = load.lease_run;
    sync.streams = streams;
    sync.n_streams = 1;
    call_now_and_then(LEASE_HOLDER, FRAME_APPLICATION_SYNC, &sync.base, "@application");

    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = TEXT("s");
    update.retention_hours = 48 + (uint32_t)load.progress[ADMINISTRATOR].count;
    call_now_and_then(ADMINISTRATOR, FRAME_STREAM_UPDATE, &update.base, NULL);
}

static void open_clients(void *endpoints)
{
    const struct sluice_client_options o = {.endpoints = endpoints, .in_order = true};
    const struct sluice_position start = {.kind = SLUICE_TRIM_HORIZON};
    CHECK(sluice_client_open(load.w->env, &o, &load.client) == 0);
    CHECK(sluice_producer_open(load.client, "s", NULL, &load.producer) == 0);
    for (unsigned kind = READER; kind <= SPREAD_READER; kind++) {
        const struct sluice_reader_options reading = {.spread = kind == SPREAD_READER,
                                                      .wait_ms = 60000,
                                                      .records = on_records,
                                                      .ended = on_reader_ended,
                                                      .user = &load.progress[kind]};
        struct sluice_reader *reader;
        CHECK(sluice_reader_open(load.client, "s", 0, &start, &reading, &reader) == 0);
    }
    const struct sluice_subscription_options pushing = {.consumer = "c",
                                                        .pushed = on_pushed,
                                                        .ended = on_subscription_ended,
                                                        .user = &load.progress[SUBSCRIBER]};
    struct sluice_subscription *subscription;
    CHECK(sluice_subscription_open(load.client, "s", 0, &start, &pushing, &subscription) == 0);
}

static void run_load(struct world *w, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end;) {
        sim_call(w->env, sim_now_ns(w->sim), send_requests, NULL);
        run_ms(w, 100);
        for (unsigned kind = 0; kind < CLIENT_KINDS; kind++) {
            check_progress(w, &load.progress[kind]);
        }
    }
}

static void on_transferred(void *arg, int status)
{
    (void)arg;
    CHECK(status == 0);
}

/* Makes the node lead a group. */
static void move_leader(struct world *w, uint64_t group, unsigned node)
{
    uint64_t own = w->group;
    w->group = group;
    unsigned from = await_leader(w, NO_NODE);
    if (from != node) {
        uint64_t raft_id = shard_on(w, node)->raft_id;
        CHECK(group_transfer(shard_on(w, from)->group, raft_id, on_transferred, NULL) == 0);
        CHECK(await_leader(w, from) == node);
    }
    w->group = own;
}

static void native_clients_story(struct world *w)
{
    w->tune = two_lanes;
    world_open(w, 3);
    create_stream(w, 0, "@application", 3);
    uint64_t application = w->group;
    run_ms(w, 200);
    create_on_lane_one(w, "s");
    Sluice__ConsumerRegister consumer = SLUICE__CONSUMER_REGISTER__INIT;
    consumer.stream = TEXT("s");
    consumer.name = TEXT("c");
    CHECK(request_code(dial(w, 0), FRAME_CONSUMER_REGISTER, &consumer) == 0);
    unsigned victim = choose_victim(w), other = (victim + 1) % 3;
    move_leader(w, application, victim);
    char endpoints[64];
    snprintf(endpoints, sizeof endpoints, "n%u:4570,n%u:4570", victim + 1, other + 1);
    load.w = w;
    sim_call(w->env, sim_now_ns(w->sim), open_clients, endpoints);
    run_load(w, 2000);

    begin_stall(w, victim);
    run_load(w, 7000);
    CHECK(readiness_is(w, victim, false, stall_fault->reason));
    run_load(w, HANG_MS - 7000);
    CHECK(leader(w) != victim && readiness_is(w, other, true, ""));
    char reason[ERR_MAX];
    CHECK(node_live(w->nodes[victim].node, reason));
    const Sluice__ClusterStatusReply *status = cluster_status(w, other);
    CHECK(status->controller_leader != victim + 1 && status->shards_without_leader == 0);
    CHECK(status->under_replicated == status->shards);

    resume(w, victim);
    run_load(w, 8000);
    run_ms(w, 2000);
    CHECK(readiness_is(w, victim, true, "") && replicas_agree(w));
    CHECK(cluster_status(w, other)->under_replicated == 0);
    for (unsigned kind = PRODUCER; kind <= SUBSCRIBER; kind++) {
        CHECK(load.progress[kind].count == load.sent);
    }
}

static void native_clients_recover(void **state)
{
    (void)state;
    run_with_each_fault(native_clients_story);
}

/* ---- the stalled node ---- */

STORY(an_idle_node_notices_and_the_controller_names_it)
{
    open_three(w);
    run_ms(w, 15000);
    char reason[ERR_MAX];
    CHECK(node_ready(w->nodes[0].node, reason) && reason[0] == '\0');
    unsigned controller = controller_leader_node(w->nodes[0].node->controller) - 1;
    unsigned victim = (controller + 1) % 3;
    hang_writes(w, victim);
    run_ms(w, 6500);
    CHECK(
        readiness_is(w, victim, false, "the node is stalled: its disk has not completed a write"));
    const Sluice__ClusterStatusReply *status = cluster_status(w, victim);
    char note[64];
    snprintf(note, sizeof note, "node %u is stalled: its disk", victim + 1);
    CHECK(has_note(status, note) && status->under_replicated == status->shards);
    CHECK(status->nodes[victim]->stalled && !status->nodes[controller]->stalled);
    struct node_metrics m = metrics_of(w, victim);
    CHECK(m.stalled == 1 && m.stalls == 1 && m.stall_s >= 4 && !m.ready);
    CHECK(metrics_of(w, controller).nodes_stalled == 1);
    resume(w, victim);
    run_ms(w, 6000);
    CHECK(readiness_is(w, victim, true, "") && metrics_of(w, victim).stalled == 0);
}

STORY(a_stalled_follower_redirects_readers_and_changes)
{
    open_three(w);
    unsigned leading = leader(w), victim = (leading + 1) % 3;
    struct client *waiting = dial(w, victim);
    uint64_t poll = fetch_send(waiting, 0, 60000);
    hang_writes(w, victim);
    put_some(w, 1);
    CHECK(decode(client_await(waiting, poll, 6000)).code == SLUICE_E_STALE || waiting->ended);
    run_ms(w, 1000);
    struct answer a = fetch(dial(w, victim), 0, 0);
    CHECK(a.code == SLUICE_E_STALE && a.leader == leading + 1);

    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = TEXT("s");
    update.retention_hours = 72;
    CHECK(request_code(dial(w, victim), FRAME_STREAM_UPDATE, &update) == SLUICE_E_STALE);
    CHECK(request_code(dial(w, leading), FRAME_STREAM_UPDATE, &update) == 0);
    Sluice__StreamDescribe describe = SLUICE__STREAM_DESCRIBE__INIT;
    describe.name = TEXT("s");
    struct client *c = dial(w, victim);
    const struct got *g =
        client_await(c, client_send(c, FRAME_STREAM_DESCRIBE, &describe, NULL, 0), 1000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_DESCRIBE_REPLY);
    CHECK(sluice__stream_reply__unpack(NULL, g->len, g->message)->stream->retention_hours == 72);
}

static void never_stalled(struct settings *s, unsigned node)
{
    two_lanes(s, node);
    s->stall_ms = 3600000;
}

/* F28, whatever the reason for the lag. */
STORY(a_replica_that_lags_ends_waiting_fetches)
{
    w->tune = never_stalled;
    open_three(w);
    unsigned leading = leader(w), victim = (leading + 1) % 3;
    struct client *c = dial(w, victim);
    uint64_t poll = fetch_send(c, 0, 60000);
    hang_writes(w, victim);
    put_some(w, 1);
    struct answer a = decode(client_await(c, poll, 7000));
    CHECK(a.code == SLUICE_E_STALE && a.leader == leading + 1 && !is_withdrawn(w, victim));
    resume(w, victim);
    run_ms(w, 1000);
    CHECK(fetch(c, 0, 0).next == 1);
}

STORY(a_restarted_replica_serves_only_when_it_has_caught_up)
{
    w->tune = never_stalled;
    open_three(w);
    put_some(w, 1);
    run_ms(w, 1000);
    unsigned victim = (leader(w) + 1) % 3;
    node_down(w, victim, SIM_CRASH_KILL);
    put_some(w, 5);
    sim_host_set_disk(w->nodes[victim].host, &(struct sim_disk){.sync_ns = {3000 * MS, 3000 * MS}});
    node_up(w, victim);
    run_ms(w, 1500);
    CHECK(shard_on(w, victim)->state.next < 6);
    CHECK(fetch(dial(w, victim), 1, 0).code == SLUICE_E_STALE);
}

static void small_cache(struct settings *s, unsigned node)
{
    two_lanes(s, node);
    s->cache = 1 << 20;
}

STORY(a_fetch_that_waits_for_a_hung_read_is_ended)
{
    w->tune = small_cache;
    open_three(w);
    unsigned victim = leader(w);
    struct client *c = dial(w, victim);
    for (unsigned i = 0; i < 20; i++) {
        CHECK(decode(client_await(c, put_send(c, NULL, 0, 1, 100000), 5000)).code == 0);
    }
    sim_host_hang(w->nodes[victim].host, SIM_HANG_READS, SIM_ALL_LANES);
    CHECK(client_await(c, fetch_send(c, 0, 60000), 6000) == NULL && c->ended);
    struct answer a = fetch(dial(w, victim), 0, 0);
    CHECK(a.code == SLUICE_E_STALE && a.leader == leader(w) + 1);
    CHECK(fetch(dial(w, leader(w)), 0, 0).next > 0);
}

/* It cannot transfer its leadership, because it never becomes ready. */
static void hang_new_leader(struct env_watch *watch, struct env *env, enum env_point point)
{
    struct test_node *t = container_of(watch, struct test_node, watch);
    if (point == POINT_RAFT_LEAD && env->lane == 1 && t->w->passed == NULL) {
        t->w->passed = hang_new_leader;
        hang_writes(t->w, t->at);
    }
}

STORY(a_leader_that_hangs_as_it_is_elected_steps_down)
{
    w->passed = hang_new_leader;
    open_three(w);
    unsigned before = leader(w), victim = (before + 1) % 3;
    w->passed = NULL;
    uint64_t raft_id = shard_on(w, victim)->raft_id;
    CHECK(group_transfer(shard_on(w, before)->group, raft_id, NULL, NULL) == 0);
    run_ms(w, 2000);
    CHECK(shard_on(w, victim)->leading && leader(w) == NO_NODE);
    run_ms(w, 6000);
    CHECK(leader(w) != NO_NODE);
    put_some(w, 1);
}

STORY(a_blocked_lane_spares_metrics_and_fails_liveness_late)
{
    open_three(w);
    unsigned victim = leader(w);
    put_some(w, 3);
    uint64_t records = metrics_of(w, victim).lanes.put_records_total;
    sim_host_hang(w->nodes[victim].host, SIM_HANG_LOOP, 2);
    run_ms(w, 50000);
    struct node_metrics m = metrics_of(w, victim);
    char reason[ERR_MAX];
    CHECK(m.stalled == 1 && m.lanes.put_records_total == records && records >= 3);
    CHECK(node_live(w->nodes[victim].node, reason));
    run_ms(w, 15000);
    CHECK(!node_live(w->nodes[victim].node, reason) && strstr(reason, "lane 1") != NULL);
}

/* No loop may call the disk itself, not even for its free space. */
STORY(a_hung_disk_blocks_no_loop)
{
    open_three(w);
    sim_host_hang(w->nodes[0].host, SIM_HANG_WRITES | SIM_HANG_READS, SIM_ALL_LANES);
    w->nodes[0].node->peers_text[0] = '\0'; /* as if a peer had moved */
    for (unsigned i = 0; i < 9; i++) {
        run_ms(w, 10000);
        CHECK(metrics_of(w, 0).disk_free > 0 && readiness_is(w, 0, false, "a write"));
    }
    char reason[ERR_MAX];
    CHECK(node_live(w->nodes[0].node, reason));
}

STORY(a_map_that_stops_advancing_withdraws_the_node)
{
    open_three(w);
    unsigned controller = controller_leader_node(w->nodes[0].node->controller) - 1;
    unsigned victim = (controller + 1) % 3;
    sim_host_set_disk(w->nodes[victim].host, &(struct sim_disk){.capacity = 4096});
    run_ms(w, 3000);
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = TEXT("s");
    update.retention_hours = 72;
    for (unsigned i = 0; i < 20 && !is_withdrawn(w, victim); i++) {
        update.retention_hours++;
        CHECK(request_code(dial(w, controller), FRAME_STREAM_UPDATE, &update) == 0);
        run_ms(w, 500);
    }
    CHECK(readiness_is(w, victim, false, "cluster map is outdated"));
    sim_host_set_disk(w->nodes[victim].host, &(struct sim_disk){0});
    run_ms(w, 15000);
    CHECK(readiness_is(w, victim, true, ""));
}

static void quick_replacement(struct settings *s, unsigned node)
{
    two_lanes(s, node);
    s->replace_after_s = 20;
}

STORY(a_stalled_nodes_replicas_are_replaced)
{
    w->tune = quick_replacement;
    world_open(w, 4);
    create_stream(w, 0, "s", 3);
    put_some(w, 10);
    unsigned victim = leader(w), other = (victim + 1) % 4;
    hang_writes(w, victim);
    run_ms(w, 15000);
    const struct map_shard *s = cluster_map_shard_by_group(w->nodes[other].node->map, w->group);
    CHECK(s->n_replicas == 3 && cluster_map_replica(s, victim + 1) != NULL);
    run_ms(w, 25000);
    s = cluster_map_shard_by_group(w->nodes[other].node->map, w->group);
    CHECK(s->n_replicas == 3 && cluster_map_replica(s, victim + 1) == NULL);
    CHECK(cluster_status(w, other)->under_replicated == 0);
    put_some(w, 1);
    resume(w, victim);
    run_ms(w, 10000);
    CHECK(readiness_is(w, victim, true, "") && await_agreement(w, 5000));
    CHECK(shard_on(w, leader(w))->state.next == 11);
}

static bool has_stopped;

static void on_stopped(void *arg)
{
    (void)arg;
    has_stopped = true;
}

static void stop_node(void *node)
{
    node_stop(node, on_stopped, NULL);
}

STORY(a_hang_while_stopping_holds_no_client)
{
    open_three(w);
    unsigned victim = leader(w);
    struct client *c = dial(w, victim);
    hang_writes(w, victim);
    uint64_t poll = fetch_send(c, 5, 60000);
    put_send(c, NULL, 0, 1, 50);
    struct node *n = w->nodes[victim].node;
    sim_call(n->shared.env, sim_now_ns(w->sim) + 10 * MS, stop_node, n);
    CHECK(decode(client_await(c, poll, 8000)).code > 0 || c->ended);
    CHECK(leader(w) != victim && !has_stopped);
    put_some(w, 1);
    run_ms(w, 30000);
    resume(w, victim);
    run_ms(w, 10000);
    CHECK(has_stopped);
}

STORY(a_stopping_leader_avoids_a_hung_successor)
{
    open_three(w);
    unsigned stopping = leader(w);
    struct group_peer peers[3];
    CHECK(group_peers(shard_on(w, stopping)->group, peers, 3) == 3);
    /* The shard is idle, so the first follower has the whole log although its disk hangs. */
    unsigned first = raft_id_node(peers[0].raft_id) == stopping + 1 ? 1 : 0;
    unsigned hung = raft_id_node(peers[first].raft_id) - 1;
    hang_writes(w, hung);
    run_ms(w, 8000);
    CHECK(leader(w) == stopping);
    struct node *n = w->nodes[stopping].node;
    sim_call(n->shared.env, sim_now_ns(w->sim), stop_node, n);
    run_ms(w, 100);
    CHECK(group_role(shard_on(w, 3 - stopping - hung)->group) == GROUP_LEADER);
    run_ms(w, 2000);
    CHECK(has_stopped);
}

STORY(a_replica_that_a_stopping_node_never_opens_is_missing)
{
    open_three(w);
    struct node *n = w->nodes[2].node;
    n->shared.lanes[0]->transfers++; /* prolongs the stop, like a transfer that keeps failing */
    sim_call(n->shared.env, sim_now_ns(w->sim), stop_node, n);
    run_ms(w, 1000);
    CHECK(cluster_status(w, 0)->under_replicated == 0);
    create_stream(w, 0, "late", 3);
    run_ms(w, 1000);
    CHECK(n->phase == NODE_PHASE_STOPPING && shard_on(w, 2) == NULL);
    CHECK(cluster_status(w, 0)->under_replicated == 1);
}

STORY(a_hang_while_starting_is_never_ready)
{
    open_three(w);
    unsigned victim = leader(w);
    node_down(w, victim, SIM_CRASH_KILL);
    await_leader(w, victim);
    put_some(w, 1);
    node_up(w, victim);
    while (w->nodes[victim].node->phase != NODE_PHASE_RUNNING) {
        run_ms(w, 1);
    }
    hang_writes(w, victim);
    run_ms(w, 8000);
    CHECK(readiness_is(w, victim, false, "stalled") && leader(w) != victim);
    put_some(w, 1);
    resume(w, victim);
    run_ms(w, 8000);
    CHECK(readiness_is(w, victim, true, "") && replicas_agree(w));
}

/* ---- no needless outage ---- */

/* Runs for a while, during which all nodes must stay ready and the shard readable. */
static void check_undisturbed(struct world *w, uint64_t ms)
{
    unsigned leading = leader(w);
    struct client *c = dial(w, leading);
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 100)) {
        for (unsigned i = 0; i < w->first; i++) {
            CHECK(readiness_is(w, i, true, ""));
        }
        CHECK(leader(w) == leading && fetch(c, 0, 0).next > 0);
    }
}

static void append_note(struct lane *l)
{
    struct journal_append *a = xcalloc(1, sizeof *a);
    a->record = (struct journal_record){.kind = JOURNAL_NOTE, .a = 9 << 16};
    journal_append(l->journal, a);
}

STORY(a_hang_of_all_disks_withdraws_no_node)
{
    open_three(w);
    put_some(w, 1);
    for (unsigned round = 0; round < 4; round++) {
        run_ms(w, 2000 + round * 500); /* the probes are at another point of their interval */
        for (unsigned i = 0; i < 3; i++) {
            hang_writes(w, i);
        }
        if (round % 2 == 1) { /* only one node has a flush to wait for */
            append_note(shard_on(w, leader(w))->lane);
        }
        check_undisturbed(w, 12000);
        CHECK(readiness_is(w, 0, true, "the node is stalled"));
        CHECK(has_note(cluster_status(w, 0), "no other node can take over"));
        for (unsigned i = 0; i < 3; i++) {
            resume(w, i);
            run_ms(w, 300);
            CHECK(!is_withdrawn(w, 0) && !is_withdrawn(w, 1) && !is_withdrawn(w, 2));
        }
        run_ms(w, 40000); /* the leader of a late flush counts as slow for a while */
    }
}

STORY(a_single_node_only_warns)
{
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    put_some(w, 1);
    struct client *c = dial(w, 0);
    hang_writes(w, 0);
    uint64_t pending = put_send(c, NULL, 0, 1, 50);
    check_undisturbed(w, 15000);
    CHECK(readiness_is(w, 0, true, "the node is stalled") && metrics_of(w, 0).stalled == 1);
    resume(w, 0);
    CHECK(decode(client_await(c, pending, 1000)).code == 0);
}

STORY(a_shard_without_other_replicas_stays_readable)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 1);
    put_some(w, 1);
    unsigned victim = leader(w);
    hang_writes(w, victim);
    run_ms(w, 20000);
    CHECK(is_withdrawn(w, victim) && fetch(dial(w, victim), 0, 0).next == 1);
}

STORY(neither_a_pause_nor_a_slow_disk_is_a_stall)
{
    open_three(w);
    unsigned slow = (leader(w) + 1) % 3;
    sim_host_set_disk(w->nodes[slow].host, &(struct sim_disk){.sync_ns = {1500 * MS, 1500 * MS}});
    for (unsigned i = 0; i < 100; i++) {
        put_some(w, 1);
        run_ms(w, 200);
    }
    for (unsigned i = 0; i < 6; i++) {
        sim_process_pause(w->nodes[i % 3].host, i < 3);
        run_ms(w, i == 2 ? 30000 : 10);
    }
    run_ms(w, 10000);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(metrics_of(w, i).stalls == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(native_clients_recover),
        cmocka_unit_test(an_idle_node_notices_and_the_controller_names_it),
        cmocka_unit_test(a_stalled_follower_redirects_readers_and_changes),
        cmocka_unit_test(a_replica_that_lags_ends_waiting_fetches),
        cmocka_unit_test(a_restarted_replica_serves_only_when_it_has_caught_up),
        cmocka_unit_test(a_fetch_that_waits_for_a_hung_read_is_ended),
        cmocka_unit_test(a_leader_that_hangs_as_it_is_elected_steps_down),
        cmocka_unit_test(a_blocked_lane_spares_metrics_and_fails_liveness_late),
        cmocka_unit_test(a_hung_disk_blocks_no_loop),
        cmocka_unit_test(a_map_that_stops_advancing_withdraws_the_node),
        cmocka_unit_test(a_stalled_nodes_replicas_are_replaced),
        cmocka_unit_test(a_hang_while_stopping_holds_no_client),
        cmocka_unit_test(a_stopping_leader_avoids_a_hung_successor),
        cmocka_unit_test(a_replica_that_a_stopping_node_never_opens_is_missing),
        cmocka_unit_test(a_hang_while_starting_is_never_ready),
        cmocka_unit_test(a_hang_of_all_disks_withdraws_no_node),
        cmocka_unit_test(a_single_node_only_warns),
        cmocka_unit_test(a_shard_without_other_replicas_stays_readable),
        cmocka_unit_test(neither_a_pause_nor_a_slow_disk_is_a_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
