/* Tests an application's workers against simulated clusters, using raw frames. Nodes die; workers
 * die, pause, join and leave; shards split and merge.
 * In true time no shard has two holders, no checkpoint is accepted after the lease has moved,
 * children follow their parents, and every shard is held 10 s after the last change. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { SHARDS = 64, WORKERS = 12, START = 4 };

struct raw_hold {
    /* lease counter, read position, and highest counter that was released or lost */
    uint64_t counter, offset, released;
    uint64_t until; /* lease expiry as the worker computes it, in ms */
    bool ended;
};
struct raw_worker {
    bool alive;
    struct client *conn;
    unsigned node;
    /* `sync` and `checkpoint` are correlation ids of pending requests, or 0 */
    uint64_t asleep_until, next, sent_ms, run, sync, checkpoint;
    struct raw_hold holds[SHARDS];
    struct sent_checkpoint {
        uint32_t shard;
        struct raw_hold lease;
        uint64_t newest, read;
        /* checkpoints in flight, each with the highest counter and checkpoint known when it was
         * sent */
    } in_flight[SHARDS];
    size_t n_in_flight;
};
struct application_run {
    struct world *w;
    uint8_t stream_id[16];
    uint64_t random;
    struct raw_worker workers[WORKERS];
    unsigned n_workers;
    uint64_t counter[SHARDS]; /* per shard, the highest lease counter granted so far */
    uint64_t read[SHARDS];
    bool done[SHARDS];
    unsigned grants, refused;
    unsigned returned_counts; /* leases that came with the counts that their holder had reported */
    bool mute;                /* workers send no checkpoints */
};

static uint64_t random_below(struct application_run *p, uint64_t n)
{
    p->random = p->random * 6364136223846793005u + 1442695040888963407u;
    return (p->random >> 33) % n;
}

/* ---- shards ---- */

static const struct map_stream *stream_of(const struct application_run *p)
{
    const struct map_stream *best = NULL;
    uint64_t version = 0;
    for (unsigned i = 0; i < p->w->first; i++) {
        const struct node *n = p->w->nodes[i].node;
        if (n != NULL && n->map != NULL && n->map->version >= version) {
            version = n->map->version;
            best = cluster_map_stream_by_id(n->map, p->stream_id);
        }
    }
    return best;
}

static void change_shards(struct application_run *p)
{
    struct world *w = p->w;
    const struct map_stream *s = stream_of(p);
    if (s == NULL || s->n_open == 0 || s->next_shard + 2 > SHARDS) {
        return;
    }
    unsigned at = (unsigned)random_below(p, s->n_open);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    uint8_t id[16] = {9, (uint8_t)p->random, (uint8_t)(p->random >> 8), (uint8_t)(p->random >> 16)};
    m.name = (char *)(uintptr_t) "orders";
    m.request_id = (ProtobufCBinaryData){16, id};
    m.kind = at + 1 < s->n_open && s->n_open > START && random_below(p, 2) == 0
                 ? SLUICE__STREAM_RESHARD__KIND__MERGE
                 : SLUICE__STREAM_RESHARD__KIND__SPLIT;
    m.shard = s->open[at]->shard;
    m.adjacent = at + 1 < s->n_open ? s->open[at + 1]->shard : 0;
    for (unsigned i = 0; i < w->first; i++) {
        if (w->nodes[i].node != NULL) {
            struct client *c = dial(w, i);
            client_send(c, FRAME_STREAM_RESHARD, &m, NULL, 0); /* the outcome does not matter */
            return;
        }
    }
}

/* ---- requests ---- */

static void send_sync(struct application_run *p, unsigned at)
{
    struct raw_worker *k = &p->workers[at];
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    Sluice__ApplicationSync__Held held[SHARDS], *list[SHARDS];
    Sluice__LeaseId ids[SHARDS];
    char name[16], *streams[] = {(char *)(uintptr_t) "orders"};
    snprintf(name, sizeof name, "w%u", at);
    m.stream_id = (ProtobufCBinaryData){16, p->w->stream_id};
    m.worker = name;
    m.run = k->run;
    m.streams = streams;
    m.n_streams = 1;
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (k->holds[i].released != 0) {
            size_t n = m.n_held++;
            sluice__application_sync__held__init(&held[n]);
            sluice__lease_id__init(&ids[n]);
            ids[n].stream_id = (ProtobufCBinaryData){16, p->stream_id};
            ids[n].shard = i;
            held[n].id = &ids[n];
            held[n].counter = k->holds[i].released;
            held[n].released = true;
            list[n] = &held[n];
        }
    }
    m.held = list;
    k->sent_ms = now_ms(p->w);
    k->next = k->sent_ms + 1000;
    k->sync = client_send(k->conn, FRAME_APPLICATION_SYNC, &m, NULL, 0);
}

static void send_checkpoints(struct application_run *p, unsigned at)
{
    struct raw_worker *k = &p->workers[at];
    Sluice__ApplicationCheckpoint m = SLUICE__APPLICATION_CHECKPOINT__INIT;
    Sluice__ApplicationCheckpoint__One ones[SHARDS], *list[SHARDS];
    Sluice__LeaseId ids[SHARDS];
    Sluice__Checkpoint points[SHARDS];
    Sluice__JobCounts counts[SHARDS];
    char name[16];
    snprintf(name, sizeof name, "w%u", at);
    m.stream_id = (ProtobufCBinaryData){16, p->w->stream_id};
    m.worker = name;
    m.run = k->run;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct raw_hold *h = &k->holds[i];
        if (h->counter != 0) { /* includes lost leases, whose checkpoints must be refused */
            size_t n = m.n_checkpoints++;
            sluice__application_checkpoint__one__init(&ones[n]);
            sluice__lease_id__init(&ids[n]);
            sluice__checkpoint__init(&points[n]);
            ids[n].stream_id = (ProtobufCBinaryData){16, p->stream_id};
            ids[n].shard = i;
            points[n].offset = h->offset;
            points[n].ended = h->ended;
            ones[n].id = &ids[n];
            ones[n].counter = h->counter;
            ones[n].checkpoint = &points[n];
            sluice__job_counts__init(&counts[n]);
            counts[n].records_in = h->offset;
            ones[n].counts = &counts[n];
            list[n] = &ones[n];
            p->done[i] |= h->ended; /* set now, because the reply may be lost */
            k->in_flight[n] = (struct sent_checkpoint){
                .shard = i, .lease = *h, .newest = p->counter[i], .read = p->read[i]};
        }
    }
    m.checkpoints = list;
    k->n_in_flight = m.n_checkpoints;
    if (m.n_checkpoints > 0) {
        k->checkpoint = client_send(k->conn, FRAME_APPLICATION_CHECKPOINT, &m, NULL, 0);
    }
}

/* ---- replies ---- */

static void accept_lease(struct application_run *p, unsigned at, const Sluice__Lease *l,
                         uint64_t until)
{
    struct raw_worker *k = &p->workers[at];
    uint32_t shard = l->id->shard;
    struct raw_hold *h = &k->holds[shard];
    if (l->counter <= h->released) {
        return;
    }
    if (h->counter != l->counter) {
        CHECK(l->counter > p->counter[shard]); /* each counter is granted to one worker only */
        p->counter[shard] = l->counter;
        p->grants++;
        *h = (struct raw_hold){.counter = l->counter,
                               .offset = l->checkpoint != NULL ? l->checkpoint->offset : 0,
                               .released = h->released};
        CHECK(h->offset >= p->read[shard]);
        const struct map_stream *s = stream_of(p);
        const struct map_shard *m = s != NULL ? cluster_map_shard(s, shard) : NULL;
        for (unsigned i = 0; m != NULL && i < m->n_parents; i++) {
            CHECK(p->done[m->parents[i]]);
        }
    }
    if (l->holder_counts != NULL) {
        CHECK(l->checkpoint != NULL && l->holder_counts->records_in == l->checkpoint->offset);
        p->returned_counts++;
    }
    h->until = until;
    for (unsigned i = 0; i < p->n_workers && until > now_ms(p->w);
         i++) { /* skipped if the reply came after the lease expired */
        CHECK(i == at || !p->workers[i].alive || p->workers[i].holds[shard].until <= now_ms(p->w));
    }
    if (l->wanted) {
        h->released = l->counter;
        h->until = 0;
        k->next = 0;
    }
}

static void handle_sync_reply(struct application_run *p, unsigned at, const struct got *g)
{
    struct raw_worker *k = &p->workers[at];
    Sluice__ApplicationSyncReply *r =
        sluice__application_sync_reply__unpack(NULL, g->len, g->message);
    bool has[SHARDS] = {false};
    k->run = r->run;
    k->next = now_ms(p->w) + r->sync_ms;
    for (size_t i = 0; i < r->n_leases; i++) {
        has[r->leases[i]->id->shard] = true;
        accept_lease(p, at, r->leases[i], k->sent_ms + r->lease_ms * 9 / 10);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct raw_hold *h = &k->holds[i];
        if (!has[i] && h->until != 0) {
            h->released = h->counter;
            h->until = 0;
        }
    }
    sluice__application_sync_reply__free_unpacked(r, NULL);
}

static void handle_checkpoint_reply(struct application_run *p, unsigned at, const struct got *g)
{
    struct raw_worker *k = &p->workers[at];
    Sluice__ApplicationCheckpointReply *r =
        sluice__application_checkpoint_reply__unpack(NULL, g->len, g->message);
    CHECK(r->n_codes == k->n_in_flight);
    for (size_t i = 0; i < r->n_codes; i++) {
        uint32_t shard = k->in_flight[i].shard;
        const struct raw_hold *h = &k->in_flight[i].lease;
        CHECK(r->codes[i] == 0 || r->codes[i] == SLUICE_E_SUPERSEDED);
        CHECK(r->codes[i] != 0 || h->counter >= k->in_flight[i].newest);
        p->refused += r->codes[i] != 0;
        if (r->codes[i] == 0) {
            CHECK(h->offset >= k->in_flight[i].read);
            p->read[shard] = max_u64(p->read[shard], h->offset);
        }
    }
    sluice__application_checkpoint_reply__free_unpacked(r, NULL);
}

/* ---- one step of a worker ---- */

static void hang_up(struct raw_worker *k)
{
    if (k->conn != NULL) {
        env_conn_close(&k->conn->conn);
    }
    k->conn = NULL;
    k->sync = k->checkpoint = 0;
}

static void handle_replies(struct application_run *p, unsigned at)
{
    struct raw_worker *k = &p->workers[at];
    struct client *c = k->conn;
    unsigned n = c->n_got;
    bool elsewhere = c->ended;
    for (unsigned i = 0; i < n; i++) {
        const struct got *g = &c->got[i];
        if (g->kind == FRAME_ERROR) {
            int code = decode(g).code;
            CHECK(sluice_error_retry(code) != SLUICE_RETRY_NEVER);
            elsewhere = true;
        } else if (g->correlation == k->sync && g->kind == FRAME_APPLICATION_SYNC_REPLY) {
            handle_sync_reply(p, at, g);
        } else if (g->correlation == k->checkpoint &&
                   g->kind == FRAME_APPLICATION_CHECKPOINT_REPLY) {
            handle_checkpoint_reply(p, at, g);
        }
        k->sync = g->correlation == k->sync ? 0 : k->sync;
        k->checkpoint = g->correlation == k->checkpoint ? 0 : k->checkpoint;
        free(g->message);
    }
    memmove(c->got, c->got + n, (c->n_got - n) * sizeof c->got[0]);
    c->n_got -= n;
    if (elsewhere) {
        hang_up(k);
    }
}

static void connected(struct env_conn *conn, int status)
{
    struct client *c = conn->user;
    client_connected(conn, status);
    if (status == 0) {
        Sluice__Hello h = SLUICE__HELLO__INIT;
        h.version_min = h.version_max = 1;
        client_send(c, FRAME_HELLO, &h, NULL, 0);
    }
}

static const struct env_conn_ops worker_ops = {
    .connected = connected, .buffer = client_buffer, .read = client_read, .closed = client_closed};

/* Connects the worker to the leader, or to a random node if there is none. Unlike dial(), it does
 * not wait. */
static void connect_to(struct application_run *p, struct raw_worker *k)
{
    struct world *w = p->w;
    unsigned to = leader(w);
    to = to != NO_NODE ? to : (unsigned)random_below(p, w->first);
    struct client *c = xcalloc(1, sizeof *c);
    char name[8];
    snprintf(name, sizeof name, "n%u", to + 1);
    *c = (struct client){.w = w, .node = to, .conn = {.ops = &worker_ops, .user = c}};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    CHECK(env_connect(w->env, &c->conn, name, 4570) == 0);
    k->conn = c;
    k->next = 0;
}

/* Advances the worker by one record in each shard that it holds. */
static void read_shards(struct application_run *p, struct raw_worker *k)
{
    const struct map_stream *s = stream_of(p);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct raw_hold *h = &k->holds[i];
        const struct map_shard *m = s != NULL ? cluster_map_shard(s, i) : NULL;
        if (h->until > now_ms(p->w) && !h->ended) {
            h->offset++;
            h->ended = m != NULL && m->ended;
        }
    }
}

static void step_worker(struct application_run *p, unsigned at)
{
    struct raw_worker *k = &p->workers[at];
    uint64_t now = now_ms(p->w);
    if (!k->alive || now < k->asleep_until) {
        return;
    }
    if (k->conn == NULL) {
        connect_to(p, k);
        return;
    }
    handle_replies(p, at);
    read_shards(p, k);
    if (k->conn == NULL || !k->conn->connected) {
        return;
    }
    if (k->sync != 0 && now > k->sent_ms + 1500) { /* the node is dead or partitioned */
        hang_up(k);
        return;
    }
    if (k->sync == 0 && now >= k->next) {
        send_sync(p, at);
    }
    if (k->checkpoint == 0 && !p->mute && random_below(p, 20) == 0) {
        send_checkpoints(p, at);
    }
}

static void run_workers(struct application_run *p, uint64_t ms)
{
    for (uint64_t until = now_ms(p->w) + ms; now_ms(p->w) < until;) {
        for (unsigned i = 0; i < p->n_workers; i++) {
            step_worker(p, i);
        }
        run_ms(p->w, 10);
    }
}

/* ---- test cases ---- */

static bool one_replica;

static struct application_run *start_application(struct world *w, unsigned workers)
{
    struct application_run *p = xcalloc(1, sizeof *p);
    world_open(w, 3);
    p->w = w;
    p->random = w->seed * 7919;
    struct client *c = dial(w, 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    uint8_t id[16] = {1, 2, 3};
    m.name = (char *)(uintptr_t) "orders";
    m.shards = START;
    m.replicas = one_replica ? 1 : 0;
    m.request_id = (ProtobufCBinaryData){16, id};
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
    Sluice__StreamReply *r = sluice__stream_reply__unpack(NULL, g->len, g->message);
    memcpy(p->stream_id, r->stream->id.data, 16);
    sluice__stream_reply__free_unpacked(r, NULL);
    create_stream(w, 0, "@billing", 3);
    p->n_workers = workers;
    for (unsigned i = 0; i < workers; i++) {
        p->workers[i].alive = true;
    }
    return p;
}

static void check_all_held(const struct application_run *p)
{
    const struct map_stream *s = stream_of(p);
    unsigned least = SHARDS, most = 0;
    for (unsigned k = 0; k < s->n_open; k++) {
        unsigned holders = 0;
        for (unsigned i = 0; i < p->n_workers; i++) {
            holders +=
                p->workers[i].alive && p->workers[i].holds[s->open[k]->shard].until > now_ms(p->w);
        }
        if (holders != 1) {
            fprintf(stderr, "shard %u has %u holders\n", s->open[k]->shard, holders);
        }
        CHECK(holders == 1);
    }
    for (unsigned i = 0; i < p->n_workers; i++) {
        unsigned n = 0;
        for (uint32_t k = 0; k < SHARDS; k++) {
            n += p->workers[i].holds[k].until > now_ms(p->w);
        }
        least = p->workers[i].alive && n < least ? n : least;
        most = p->workers[i].alive && n > most ? n : most;
    }
    CHECK(most - least <= 1);
}

STORY(workers_share_the_shards_and_take_over_from_the_dead)
{
    struct application_run *p = start_application(w, 1);
    run_workers(p, 1000);
    check_all_held(p);
    p->workers[1].alive = p->workers[2].alive = true;
    p->n_workers = 3;
    run_workers(p, 5000);
    check_all_held(p);
    p->workers[0].alive = false;
    node_down(w, leader(w), SIM_CRASH_KILL);
    run_workers(p, 10000);
    check_all_held(p);
}

STORY(shards_that_split_go_on_with_their_children)
{
    struct application_run *p = start_application(w, 2);
    run_workers(p, 3000);
    for (unsigned i = 0; i < 4; i++) {
        change_shards(p);
        run_workers(p, 8000);
        check_all_held(p);
    }
    unsigned done = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        done += p->done[i];
    }
    CHECK(done >= 4);
}

/* One worker can still reach a leader that is partitioned from the other nodes, so there are
 * briefly two leaders. The worker then loses contact too and keeps the leases it has. */
STORY(a_leader_that_was_replaced_renews_no_lease)
{
    struct application_run *p = start_application(w, 2);
    run_workers(p, 5000);
    unsigned old = leader(w);
    struct raw_worker *late = &p->workers[0];
    hang_up(&p->workers[1]);
    p->mute = true; /* a checkpoint could not commit and would block other calls */
    cut_off(w, old, true);
    for (unsigned i = 0; i < 500 && late->conn != NULL && late->conn->node == old; i++) {
        late->next = 0;
        run_workers(p, 10);
    }
    late->asleep_until = UINT64_MAX;
    run_workers(p, 12000); /* accept_lease() checks that there is only one holder */
    for (uint32_t i = 0; i < START; i++) {
        CHECK(p->workers[1].holds[i].until > now_ms(w));
    }
}

/* ---- describing and resetting an application ---- */

/* Sends a request to the leader of the application's group, with retries. Returns the reply. */
static Sluice__ApplicationReply *call_application_leader(struct world *w, uint8_t kind,
                                                         const void *message)
{
    for (unsigned i = 0; i < 200; i++) {
        struct client *c = dial(w, await_leader(w, NO_NODE));
        const struct got *g = client_await(c, client_send(c, kind, message, NULL, 0), 5000);
        env_conn_close(&c->conn);
        if (g != NULL && g->kind == kind + 1) {
            return sluice__application_reply__unpack(NULL, g->len, g->message);
        }
        CHECK(g == NULL || sluice_error_retry(decode(g).code) != SLUICE_RETRY_NEVER);
        run_ms(w, 50);
    }
    CHECK(!"it answers");
    return NULL;
}

static void put_records(struct application_run *p, unsigned n)
{
    struct world *w = p->w;
    uint8_t application[16];
    uint64_t group = w->group;
    memcpy(application, w->stream_id, 16);
    memcpy(w->stream_id, p->stream_id, 16);
    w->group = stream_of(p)->shards[0].group;
    put_some(w, n);
    memcpy(w->stream_id, application, 16);
    w->group = group;
}

/* Shards have one replica each, so the application's leader must query other nodes for the lag. */
STORY(the_lag_is_known_also_while_nobody_reads)
{
    one_replica = true;
    struct application_run *p = start_application(w, 1);
    one_replica = false;
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    Sluice__ApplicationReply *r = call_application_leader(w, FRAME_APPLICATION, &m);
    CHECK(r->application->run == 0 && r->application->n_leases == 0 &&
          strcmp(r->application->name, "billing") == 0);
    p->mute = true;
    run_workers(p, 2000);
    p->workers[0].alive = false;
    put_records(p, 7);
    node_down(w, leader(w), SIM_CRASH_KILL);
    run_ms(w, 20000);
    for (unsigned i = 0; i < 3; i++) {
        if (w->nodes[i].node == NULL) {
            node_up(w, i);
        }
    }
    run_ms(w, 10000); /* a new leader treats each lease as just renewed */
    r = call_application_leader(w, FRAME_APPLICATION, &m);
    uint64_t records = 0, millis = 0;
    CHECK(r->application->n_leases == START && r->application->n_workers == 0);
    for (unsigned i = 0; i < START; i++) {
        const Sluice__Lease *l = r->application->leases[i];
        CHECK(l->lag_known && l->worker[0] == '\0');
        records += l->records_behind;
        millis = max_u64(millis, l->millis_behind);
    }
    CHECK(records == 7);
    CHECK(millis >= 25000);
}

STORY(a_checkpoint_beyond_the_end_has_an_unknown_lag)
{
    struct application_run *p = start_application(w, 1);
    p->mute = true;
    run_workers(p, 3000);
    for (unsigned i = 0; i < START; i++) {
        p->workers[0].holds[i].offset = i == 0; /* all shards are empty */
    }
    send_checkpoints(p, 0);
    run_ms(w, 12000);
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    const Sluice__ApplicationReply *r = call_application_leader(w, FRAME_APPLICATION, &m);
    CHECK(!r->application->leases[0]->lag_known && r->application->leases[1]->lag_known);
}

/* These workers list only released leases, as if they had forgotten the others. */
STORY(an_unlisted_lease_comes_with_its_counts)
{
    struct application_run *p = start_application(w, 1);
    run_workers(p, 5000);
    CHECK(p->returned_counts > 0);
}

STORY(a_reset_restarts_all_shards)
{
    struct application_run *p = start_application(w, 2);
    run_workers(p, 5000);
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    m.start = &start;
    Sluice__ApplicationReply *r = call_application_leader(w, FRAME_APPLICATION_RESET, &m);
    CHECK(r->application->run == 2);
    for (unsigned i = 0; i < START; i++) {
        CHECK(r->application->leases[i]->checkpoint == NULL && p->read[i] > 0);
        p->read[i] = 0;
    }
    run_workers(p, 8000);
    check_all_held(p);
    for (unsigned i = 0; i < START; i++) {
        CHECK(p->read[i] > 0);
    }
}

/* ---- random faults ---- */

static void inject_random_event(struct application_run *p)
{
    struct world *w = p->w;
    unsigned node = (unsigned)random_below(p, w->first);
    unsigned who = (unsigned)random_below(p, p->n_workers);
    switch (random_below(p, 9)) {
    case 0:
    case 1:
        node = random_below(p, 2) == 0 && leader(w) != NO_NODE ? leader(w) : node;
        node_down(w, node, SIM_CRASH_KILL);
        run_workers(p, random_below(p, 3000));
        node_up(w, node);
        break;
    case 2:
        node = leader(w) != NO_NODE ? leader(w) : node;
        cut_off(w, node, true);
        run_workers(p, random_below(p, 8000));
        cut_off(w, node, false);
        break;
    case 7: /* a paused leader resumes and still believes that it leads */
        node = leader(w) != NO_NODE ? leader(w) : node;
        sim_process_pause(w->nodes[node].host, true);
        run_workers(p, random_below(p, 12000));
        sim_process_pause(w->nodes[node].host, false);
        break;
    case 3:
        change_shards(p);
        break;
    case 4:
        p->workers[who].asleep_until = now_ms(w) + random_below(p, 15000);
        break;
    case 5:
        p->workers[who].alive = who == 0;
        break;
    default:
        if (p->n_workers < WORKERS) {
            p->workers[p->n_workers++].alive = true;
        }
        break;
    }
    run_workers(p, random_below(p, 3000));
}

static void storm(struct world *w)
{
    struct application_run *p = start_application(w, 3);
    for (unsigned i = 0; i < 25; i++) {
        inject_random_event(p);
    }
    for (unsigned i = 0; i < p->n_workers; i++) {
        p->workers[i].asleep_until = 0;
    }
    run_workers(p, 20000); /* nodes must recover, and generations of shards are read in sequence */
    check_all_held(p);
    CHECK(p->grants > START);
    printf("seed %llu: %u grants, %u checkpoints of former holders refused\n",
           (unsigned long long)w->seed, p->grants, p->refused);
}

static void a_storm_never_makes_two_holders(void **state)
{
    (void)state;
    const char *count = getenv("SEEDS"), *only = getenv("SEED");
    uint64_t seeds = count != NULL ? strtoull(count, NULL, 10) : 6;
    /* VERBOSE=1 shows the nodes' logs */
    uint64_t first = only != NULL ? strtoull(only, NULL, 10) : 1;
    for (uint64_t seed = first; seed <= (only != NULL ? first : seeds); seed++) {
        if (!story_holds(storm, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(workers_share_the_shards_and_take_over_from_the_dead),
        cmocka_unit_test(shards_that_split_go_on_with_their_children),
        cmocka_unit_test(a_leader_that_was_replaced_renews_no_lease),
        cmocka_unit_test(the_lag_is_known_also_while_nobody_reads),
        cmocka_unit_test(a_checkpoint_beyond_the_end_has_an_unknown_lag),
        cmocka_unit_test(an_unlisted_lease_comes_with_its_counts),
        cmocka_unit_test(a_reset_restarts_all_shards),
        cmocka_unit_test(a_storm_never_makes_two_holders),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
