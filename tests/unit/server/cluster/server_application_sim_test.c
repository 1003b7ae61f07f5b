/* Workers of an application in whole clusters, by frames of their own making. Nodes die, workers die, fall asleep, join and leave, shards split and merge. By true time no shard has two holders, nobody's
 * checkpoint counts after another one got the lease, children come after their parents, and 10 s after the last change every shard is held. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { SHARDS = 64, WORKERS = 12, START = 4 };

struct hold {
    uint64_t counter, offset, over; /* over: counters up to it were given back or lost */
    uint64_t until;                 /* ms, by the worker's own count */
    bool ended;
};
struct worker {
    bool alive;
    struct client *conn;
    unsigned node;
    uint64_t asleep_until, next, sent_ms, run, sync,
        checkpoint; /* sync, checkpoint: what is not answered yet; 0: nothing */
    struct hold holds[SHARDS];
    struct told {
        uint32_t shard;
        struct hold hold;
        uint64_t newest, read;
    } told
        [SHARDS]; /* the checkpoints that are on their way; the highest counter and checkpoint that anybody knew when it was sent */
    size_t n_told;
};
struct play {
    struct world *w;
    uint8_t stream_id[16];
    uint64_t random;
    struct worker workers[WORKERS];
    unsigned n_workers;
    uint64_t counter[SHARDS]; /* the highest that anybody holds or held */
    uint64_t read[SHARDS];
    bool done[SHARDS];
    unsigned grants, refused;
    bool mute; /* nobody tells how far he is */
};

static uint64_t below(struct play *p, uint64_t n)
{
    p->random = p->random * 6364136223846793005u + 1442695040888963407u;
    return (p->random >> 33) % n;
}

/* ---- shards ---- */

static const struct map_stream *stream_of(const struct play *p)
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

static void change_shards(struct play *p)
{
    struct world *w = p->w;
    const struct map_stream *s = stream_of(p);
    if (s == NULL || s->n_open == 0 || s->next_shard + 2 > SHARDS) {
        return;
    }
    unsigned at = (unsigned)below(p, s->n_open);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    uint8_t id[16] = {9, (uint8_t)p->random, (uint8_t)(p->random >> 8), (uint8_t)(p->random >> 16)};
    m.name = (char *)(uintptr_t) "orders";
    m.request_id = (ProtobufCBinaryData){16, id};
    m.kind = at + 1 < s->n_open && s->n_open > START && below(p, 2) == 0
                 ? SLUICE__STREAM_RESHARD__KIND__MERGE
                 : SLUICE__STREAM_RESHARD__KIND__SPLIT;
    m.shard = s->open[at]->shard;
    m.adjacent = at + 1 < s->n_open ? s->open[at + 1]->shard : 0;
    for (unsigned i = 0; i < w->first; i++) {
        if (w->nodes[i].node != NULL) {
            struct client *c = dial(w, i);
            client_send(c, FRAME_STREAM_RESHARD, &m, NULL, 0); /* whatever becomes of it */
            return;
        }
    }
}

/* ---- what is sent ---- */

static void ask(struct play *p, unsigned at)
{
    struct worker *k = &p->workers[at];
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
        if (k->holds[i].over != 0) {
            size_t n = m.n_held++;
            sluice__application_sync__held__init(&held[n]);
            sluice__lease_id__init(&ids[n]);
            ids[n].stream_id = (ProtobufCBinaryData){16, p->stream_id};
            ids[n].shard = i;
            held[n].id = &ids[n];
            held[n].counter = k->holds[i].over;
            held[n].released = true;
            list[n] = &held[n];
        }
    }
    m.held = list;
    k->sent_ms = now_ms(p->w);
    k->next = k->sent_ms + 1000;
    k->sync = client_send(k->conn, FRAME_APPLICATION_SYNC, &m, NULL, 0);
}

static void tell(struct play *p, unsigned at)
{
    struct worker *k = &p->workers[at];
    Sluice__ApplicationCheckpoint m = SLUICE__APPLICATION_CHECKPOINT__INIT;
    Sluice__ApplicationCheckpoint__One ones[SHARDS], *list[SHARDS];
    Sluice__LeaseId ids[SHARDS];
    Sluice__Checkpoint points[SHARDS];
    char name[16];
    snprintf(name, sizeof name, "w%u", at);
    m.stream_id = (ProtobufCBinaryData){16, p->w->stream_id};
    m.worker = name;
    m.run = k->run;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct hold *h = &k->holds[i];
        if (h->counter != 0) { /* those that it has lost as well: they must be refused */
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
            list[n] = &ones[n];
            p->done[i] |= h->ended; /* its answer may be lost */
            k->told[n] =
                (struct told){.shard = i, .hold = *h, .newest = p->counter[i], .read = p->read[i]};
        }
    }
    m.checkpoints = list;
    k->n_told = m.n_checkpoints;
    if (m.n_checkpoints > 0) {
        k->checkpoint = client_send(k->conn, FRAME_APPLICATION_CHECKPOINT, &m, NULL, 0);
    }
}

/* ---- what comes back ---- */

static void hold(struct play *p, unsigned at, const Sluice__Lease *l, uint64_t until)
{
    struct worker *k = &p->workers[at];
    uint32_t shard = l->id->shard;
    struct hold *h = &k->holds[shard];
    if (l->counter <= h->over) {
        return;
    }
    if (h->counter != l->counter) {
        CHECK(l->counter > p->counter[shard]); /* one worker for each */
        p->counter[shard] = l->counter;
        p->grants++;
        *h = (struct hold){.counter = l->counter,
                           .offset = l->checkpoint != NULL ? l->checkpoint->offset : 0,
                           .over = h->over};
        CHECK(h->offset >= p->read[shard]);
        const struct map_stream *s = stream_of(p);
        const struct map_shard *m = s != NULL ? cluster_map_shard(s, shard) : NULL;
        for (unsigned i = 0; m != NULL && i < m->n_parents; i++) {
            CHECK(p->done[m->parents[i]]);
        }
    }
    h->until = until;
    for (unsigned i = 0; i < p->n_workers && until > now_ms(p->w);
         i++) { /* else the answer came too late */
        CHECK(i == at || !p->workers[i].alive || p->workers[i].holds[shard].until <= now_ms(p->w));
    }
    if (l->wanted) {
        h->over = l->counter;
        h->until = 0;
        k->next = 0;
    }
}

static void synced(struct play *p, unsigned at, const struct got *g)
{
    struct worker *k = &p->workers[at];
    Sluice__ApplicationSyncReply *r =
        sluice__application_sync_reply__unpack(NULL, g->len, g->message);
    bool has[SHARDS] = {false};
    k->run = r->run;
    k->next = now_ms(p->w) + r->sync_ms;
    for (size_t i = 0; i < r->n_leases; i++) {
        has[r->leases[i]->id->shard] = true;
        hold(p, at, r->leases[i], k->sent_ms + r->lease_ms * 9 / 10);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct hold *h = &k->holds[i];
        if (!has[i] && h->until != 0) {
            h->over = h->counter;
            h->until = 0;
        }
    }
    sluice__application_sync_reply__free_unpacked(r, NULL);
}

static void checkpointed(struct play *p, unsigned at, const struct got *g)
{
    struct worker *k = &p->workers[at];
    Sluice__ApplicationCheckpointReply *r =
        sluice__application_checkpoint_reply__unpack(NULL, g->len, g->message);
    CHECK(r->n_codes == k->n_told);
    for (size_t i = 0; i < r->n_codes; i++) {
        uint32_t shard = k->told[i].shard;
        const struct hold *h = &k->told[i].hold;
        CHECK(r->codes[i] == 0 || r->codes[i] == SLUICE_E_SUPERSEDED);
        CHECK(r->codes[i] != 0 || h->counter >= k->told[i].newest);
        p->refused += r->codes[i] != 0;
        if (r->codes[i] == 0) {
            CHECK(h->offset >= k->told[i].read);
            p->read[shard] = max_u64(p->read[shard], h->offset);
        }
    }
    sluice__application_checkpoint_reply__free_unpacked(r, NULL);
}

/* ---- a worker's turn ---- */

static void hang_up(struct worker *k)
{
    if (k->conn != NULL) {
        env_conn_close(&k->conn->conn);
    }
    k->conn = NULL;
    k->sync = k->checkpoint = 0;
}

static void answers(struct play *p, unsigned at)
{
    struct worker *k = &p->workers[at];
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
            synced(p, at, g);
        } else if (g->correlation == k->checkpoint &&
                   g->kind == FRAME_APPLICATION_CHECKPOINT_REPLY) {
            checkpointed(p, at, g);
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

/* At the leader, or at any node: as dial(), but it does not wait. */
static void connect_to(struct play *p, struct worker *k)
{
    struct world *w = p->w;
    unsigned to = leader(w);
    to = to != NO_NODE ? to : (unsigned)below(p, w->first);
    struct client *c = xcalloc(1, sizeof *c);
    char name[8];
    snprintf(name, sizeof name, "n%u", to + 1);
    *c = (struct client){.w = w, .node = to, .conn = {.ops = &worker_ops, .user = c}};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    CHECK(env_connect(w->env, &c->conn, name, 4570) == 0);
    k->conn = c;
    k->next = 0;
}

/* Reads a bit of each shard that it may read. */
static void work(struct play *p, struct worker *k)
{
    const struct map_stream *s = stream_of(p);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct hold *h = &k->holds[i];
        const struct map_shard *m = s != NULL ? cluster_map_shard(s, i) : NULL;
        if (h->until > now_ms(p->w) && !h->ended) {
            h->offset++;
            h->ended = m != NULL && m->ended;
        }
    }
}

static void act(struct play *p, unsigned at)
{
    struct worker *k = &p->workers[at];
    uint64_t now = now_ms(p->w);
    if (!k->alive || now < k->asleep_until) {
        return;
    }
    if (k->conn == NULL) {
        connect_to(p, k);
        return;
    }
    answers(p, at);
    work(p, k);
    if (k->conn == NULL || !k->conn->connected) {
        return;
    }
    if (k->sync != 0 && now > k->sent_ms + 1500) { /* a node that is dead or cut off */
        hang_up(k);
        return;
    }
    if (k->sync == 0 && now >= k->next) {
        ask(p, at);
    }
    if (k->checkpoint == 0 && !p->mute && below(p, 20) == 0) {
        tell(p, at);
    }
}

static void go_on(struct play *p, uint64_t ms)
{
    for (uint64_t until = now_ms(p->w) + ms; now_ms(p->w) < until;) {
        for (unsigned i = 0; i < p->n_workers; i++) {
            act(p, i);
        }
        run_ms(p->w, 10);
    }
}

/* ---- stories ---- */

static bool one_replica;

static struct play *begin(struct world *w, unsigned workers)
{
    struct play *p = xcalloc(1, sizeof *p);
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

static void all_is_held(const struct play *p)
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
    struct play *p = begin(w, 1);
    go_on(p, 1000);
    all_is_held(p);
    p->workers[1].alive = p->workers[2].alive = true;
    p->n_workers = 3;
    go_on(p, 5000);
    all_is_held(p);
    p->workers[0].alive = false;
    node_down(w, leader(w), SIM_CRASH_KILL);
    go_on(p, 10000);
    all_is_held(p);
}

STORY(shards_that_split_go_on_with_their_children)
{
    struct play *p = begin(w, 2);
    go_on(p, 3000);
    for (unsigned i = 0; i < 4; i++) {
        change_shards(p);
        go_on(p, 8000);
        all_is_held(p);
    }
    unsigned done = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        done += p->done[i];
    }
    CHECK(done >= 4);
}

/* A worker still reaches the leader, whom no other node does: for a while there are two of them. Then the worker is cut off, too, and goes on with what it has. */
STORY(a_leader_that_was_replaced_renews_no_lease)
{
    struct play *p = begin(w, 2);
    go_on(p, 5000);
    unsigned old = leader(w);
    struct worker *late = &p->workers[0];
    hang_up(&p->workers[1]);
    p->mute = true; /* a checkpoint could not be written, and other calls would wait for it */
    cut_off(w, old, true);
    for (unsigned i = 0; i < 500 && late->conn != NULL && late->conn->node == old; i++) {
        late->next = 0;
        go_on(p, 10);
    }
    late->asleep_until = UINT64_MAX;
    go_on(p, 12000); /* hold() looks whether it is alone */
    for (uint32_t i = 0; i < START; i++) {
        CHECK(p->workers[1].holds[i].until > now_ms(w));
    }
}

/* ---- for people ---- */

/* What a node says of the application: the leader of its group. */
static Sluice__ApplicationReply *look(struct world *w, uint8_t kind, const void *message)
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

static void puts_to(struct play *p, unsigned n)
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

/* Shards have one replica each, so that the application's leader must ask other nodes. */
STORY(the_lag_is_known_also_while_nobody_reads)
{
    one_replica = true;
    struct play *p = begin(w, 1);
    one_replica = false;
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    Sluice__ApplicationReply *r = look(w, FRAME_APPLICATION, &m);
    CHECK(r->application->run == 0 && r->application->n_leases == 0 &&
          strcmp(r->application->name, "billing") == 0);
    p->mute = true;
    go_on(p, 2000);
    p->workers[0].alive = false;
    puts_to(p, 7);
    node_down(w, leader(w), SIM_CRASH_KILL);
    run_ms(w, 20000);
    for (unsigned i = 0; i < 3; i++) {
        if (w->nodes[i].node == NULL) {
            node_up(w, i);
        }
    }
    run_ms(w, 10000); /* to a new leader the lease was just renewed */
    r = look(w, FRAME_APPLICATION, &m);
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

STORY(a_reset_lets_all_begin_anew)
{
    struct play *p = begin(w, 2);
    go_on(p, 5000);
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    m.start = &start;
    Sluice__ApplicationReply *r = look(w, FRAME_APPLICATION_RESET, &m);
    CHECK(r->application->run == 2);
    for (unsigned i = 0; i < START; i++) {
        CHECK(r->application->leases[i]->checkpoint == NULL && p->read[i] > 0);
        p->read[i] = 0;
    }
    go_on(p, 8000);
    all_is_held(p);
    for (unsigned i = 0; i < START; i++) {
        CHECK(p->read[i] > 0);
    }
}

/* ---- a storm ---- */

static void something_happens(struct play *p)
{
    struct world *w = p->w;
    unsigned node = (unsigned)below(p, w->first);
    unsigned who = (unsigned)below(p, p->n_workers);
    switch (below(p, 9)) {
    case 0:
    case 1:
        node = below(p, 2) == 0 && leader(w) != NO_NODE ? leader(w) : node;
        node_down(w, node, SIM_CRASH_KILL);
        go_on(p, below(p, 3000));
        node_up(w, node);
        break;
    case 2:
        node = leader(w) != NO_NODE ? leader(w) : node;
        cut_off(w, node, true);
        go_on(p, below(p, 8000));
        cut_off(w, node, false);
        break;
    case 7: /* it wakes up, and still takes itself for the leader */
        node = leader(w) != NO_NODE ? leader(w) : node;
        sim_process_pause(w->nodes[node].host, true);
        go_on(p, below(p, 12000));
        sim_process_pause(w->nodes[node].host, false);
        break;
    case 3:
        change_shards(p);
        break;
    case 4:
        p->workers[who].asleep_until = now_ms(w) + below(p, 15000);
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
    go_on(p, below(p, 3000));
}

static void storm(struct world *w)
{
    struct play *p = begin(w, 3);
    for (unsigned i = 0; i < 25; i++) {
        something_happens(p);
    }
    for (unsigned i = 0; i < p->n_workers; i++) {
        p->workers[i].asleep_until = 0;
    }
    go_on(p, 20000); /* nodes come back first, and lineages are read one generation after another */
    all_is_held(p);
    CHECK(p->grants > START);
    printf("seed %llu: %u grants, %u checkpoints of former holders refused\n",
           (unsigned long long)w->seed, p->grants, p->refused);
}

static void a_storm_never_makes_two_holders(void **state)
{
    (void)state;
    uint64_t seeds = getenv("SEEDS") != NULL ? strtoull(getenv("SEEDS"), NULL, 10) : 6;
    uint64_t first = getenv("SEED") != NULL ? strtoull(getenv("SEED"), NULL, 10)
                                            : 1; /* with VERBOSE=1 the nodes' logs are shown */
    for (uint64_t seed = first; seed <= (getenv("SEED") != NULL ? first : seeds); seed++) {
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
        cmocka_unit_test(a_reset_lets_all_begin_anew),
        cmocka_unit_test(a_storm_never_makes_two_holders),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
