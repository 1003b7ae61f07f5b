/* The controller's part of the object store, on simulated nodes: setting it, claims, tombstones and
 * outages. Time is scaled so that an hour takes 36 s, and claims are renewed every 3 s. */
#define CLUSTER_NODES 3
#include "tests/unit/server/cluster/server_users_fixture.h"

#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/tiering/control/store_control_impl.h"
#undef node_up
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/sim/object_store_sim.h"

#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name
#define STATE(name) SLUICE__STORE_REPLY__STATE__##name
#define URL "s3://bucket/prefix"
#define RIVAL "owner/00000007-0000000000000001-0000000000000001"

enum { HOUR_MS = 36000, CLAIM_MS = 3000 };

/* Each test case runs in a process of its own. */
static struct object_sim *store, *store_of_node[NODES];
static unsigned plain_node = NO_NODE, old_node = NO_NODE;
static char last_error[ERR_MAX];

static struct object_store *open_store(struct env *env, void *arg)
{
    unsigned node = (unsigned)((struct object_sim **)arg - store_of_node);
    return object_sim_open(env, object_sim_client(store_of_node[node], node));
}

static void tune_node(struct settings *s, unsigned node)
{
    s->lanes = 2;
    s->time_scale = 100;
    s->encryption = node != plain_node;
    s->test_features = node == old_node ? STORE_LEVEL - 1 : 0;
    s->test_store_open = open_store;
    s->test_store_arg = &store_of_node[node];
}

static void use_store(struct object_sim *s)
{
    for (unsigned i = 0; i < NODES; i++) {
        store_of_node[i] = s;
    }
}

static void open_cluster(struct world *w, unsigned nodes)
{
    w->tune = tune_node;
    world_open(w, nodes);
    store = object_sim_new(w->sim, w->seed);
    use_store(store);
    run_ms(w, 1000);
}

static unsigned find_controller(struct world *w, unsigned except)
{
    for (unsigned k = 0; k < 200; k++, run_ms(w, 100)) {
        for (unsigned i = 0; i < w->first; i++) {
            const struct node *n = w->nodes[i].node;
            if (i != except && n != NULL && n->controller != NULL &&
                controller_ready(n->controller)) {
                return i;
            }
        }
    }
    CHECK(!"the controller has a leader");
    return NO_NODE;
}

static const Sluice__StoreConfig *get_config(struct world *w)
{
    return store_control_config(w->nodes[find_controller(w, NO_NODE)].node->controller);
}

static struct lane *get_lane(struct world *w, unsigned node)
{
    return w->nodes[node].node->shared.lanes[1];
}

/* Requests go to a follower if there is one, so that they are forwarded. */
static struct client *dial_follower(struct world *w)
{
    return dial(w, (find_controller(w, NO_NODE) + 1) % w->first);
}

static int send_request(struct world *w, uint8_t kind, const void *m)
{
    last_error[0] = '\0';
    int code = request_with_error(dial_follower(w), kind, m, last_error);
    run_ms(w, 200); /* the lanes receive the map */
    return code;
}

static int set_store(struct world *w, const char *url)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(url);
    return send_request(w, FRAME_STORE_CHANGE, &m);
}

static int change_store(struct world *w, Sluice__StoreChange__Change change, const char *stream)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = change;
    m.stream = TEXT(stream);
    return send_request(w, FRAME_STORE_CHANGE, &m);
}

static Sluice__StoreReply *describe_store_after(struct world *w, const char *stream)
{
    struct client *c = dial_follower(w);
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.after = (char *)stream;
    const struct got *g = client_await(c, client_send(c, FRAME_STORE_DESCRIBE, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_STORE_DESCRIBE_REPLY);
    return sluice__store_reply__unpack(NULL, g->len, g->message);
}

static Sluice__StoreReply *describe_store(struct world *w)
{
    return describe_store_after(w, "");
}

static size_t count_objects(const char *prefix)
{
    return object_sim_list(store, prefix, NULL, 0);
}

static bool error_has(const char *text)
{
    if (strstr(last_error, text) == NULL) {
        fprintf(stderr, "the error is: %s\n", last_error);
    }
    return strstr(last_error, text) != NULL;
}

/* Writes an object with the name of an extent, and returns that name. */
static char *plant_extent(const uint8_t id[16], uint32_t shard, unsigned from, unsigned owner,
                          const char *suffix)
{
    char *name = xmalloc(OBJECT_NAME_MAX);
    size_t n = store_shard_prefix(id, shard, name);
    snprintf(name + n, OBJECT_NAME_MAX - n, "%016x-%016x-%08x-%016x%s", from, from + 1, owner, 0,
             suffix);
    object_sim_write(store, name, "x", 1);
    return name;
}

static void delete_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = TEXT(name);
    CHECK(send_request(w, FRAME_STREAM_DELETE, &m) == 0);
}

static void set_keep_deleted(struct world *w, uint32_t hours)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(URL);
    m.set_keep_deleted = true;
    m.keep_deleted_hours = hours;
    CHECK(send_request(w, FRAME_STORE_CHANGE, &m) == 0);
}

STORY(changes_reach_every_lane_and_survive_a_restart)
{
    open_cluster(w, 3);
    create_stream(w, 0, "orders", 3);
    CHECK(describe_store(w)->state == STATE(NONE) && get_lane(w, 0)->store == NULL);
    CHECK(change_store(w, CHANGE(PAUSE), "") == SLUICE_E_NOT_FOUND);
    CHECK(set_store(w, "http://bucket") == SLUICE_E_INVALID);
    CHECK(set_store(w, URL "/") == 0);
    CHECK(count_objects("") == 2 && count_objects(STORE_OWNERS) == 1);
    for (unsigned i = 0; i < 3; i++) {
        const struct lane_store *s = get_lane(w, i)->store;
        CHECK(s != NULL && s->writable && s->owner == 1 && s->local_hours == 24);
        CHECK(lane_store_includes(get_lane(w, i), w->stream_id));
    }
    CHECK(change_store(w, CHANGE(EXCLUDE), "missing") == SLUICE_E_NOT_FOUND);
    CHECK(change_store(w, CHANGE(EXCLUDE), "orders") == 0);
    CHECK(change_store(w, CHANGE(PAUSE), "") == 0);
    set_keep_deleted(w, 5);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
        node_up(w, i);
    }
    run_ms(w, 8000);
    const Sluice__StoreReply *r = describe_store(w);
    CHECK(r->state == STATE(PAUSED) && strcmp(r->url, URL) == 0 && r->keep_deleted_hours == 5);
    CHECK(r->local_hours == 24 && r->n_nodes == 3 && r->nodes[2]->error[0] == '\0');
    CHECK(r->n_streams == 1 && r->streams[0]->excluded && !r->more_streams);
    CHECK(describe_store_after(w, "order")->n_streams == 1);
    CHECK(describe_store_after(w, "orders")->n_streams == 0);
    const struct lane *l = get_lane(w, 2);
    CHECK(l->store->objects != NULL && !l->store->writable &&
          !lane_store_includes(l, w->stream_id));
    CHECK(change_store(w, CHANGE(INCLUDE), "orders") == 0);
    CHECK(change_store(w, CHANGE(RESUME), "") == 0);
    CHECK(l->store->writable && lane_store_includes(l, w->stream_id));
    /* The configuration is no job. */
    struct client *c = dial(w, 0);
    Sluice__JobList jobs = SLUICE__JOB_LIST__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_JOB_LIST, &jobs, NULL, 0), 5000);
    CHECK(sluice__job_list_reply__unpack(NULL, g->len, g->message)->n_jobs == 0);
}

STORY(the_secret_is_copied_and_stays_encrypted)
{
    open_cluster(w, 3);
    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = TEXT("bucket");
    x.kind = SLUICE__CONNECTION__KIND__S3;
    x.address = TEXT("https://s3.example");
    x.user = TEXT("key");
    x.secret = TEXT("a very secret key");
    Sluice__ConnectionChange connect = SLUICE__CONNECTION_CHANGE__INIT;
    connect.connection = &x;
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(URL);
    m.connection = x.name;
    CHECK(send_request(w, FRAME_STORE_CHANGE, &m) == SLUICE_E_NOT_FOUND);
    CHECK(send_request(w, FRAME_CONNECTION_CHANGE, &connect) == 0);
    CHECK(send_request(w, FRAME_STORE_CHANGE, &m) == 0);
    connect.change = SLUICE__CONNECTION_CHANGE__CHANGE__DELETE;
    CHECK(send_request(w, FRAME_CONNECTION_CHANGE, &connect) == 0);
    set_keep_deleted(w, 1);
    const struct access_object *o = store_find_object(get_lane(w, 1)->map, STORE_CONFIG_NAME);
    CHECK(memmem(o->body, o->n, "very secret", 11) == NULL && get_lane(w, 1)->store->writable);
    CHECK(get_config(w)->sealed.len == strlen(x.secret) + KEYRING_BLOB);
    CHECK(strcmp(describe_store(w)->address, x.address) == 0);
}

STORY(a_store_that_fails_on_any_node_is_refused)
{
    static const struct {
        struct object_sim_faults faults;
        const char *reason;
    } cases[] = {
        {{.deny = true}, "Permission denied"},
        {{.ops = 1 << OBJECT_PUT, .fail_before_ppm = OBJECT_SIM_ALWAYS}, "cannot write an object"},
        {{.ignore_ranges = true}, "wrong bytes for a range"},
        {{.ignore_after = true}, "does not list objects correctly"},
        {{.ops = 1 << OBJECT_LIST, .deny = true}, "cannot list objects"},
        {{.ops = 1 << OBJECT_DELETE, .deny = true}, "cannot delete an object"},
        {{.ops = 1 << OBJECT_DELETE, .drop_ppm = OBJECT_SIM_ALWAYS}, "after deleting it"},
        {{.hang_ppm = OBJECT_SIM_ALWAYS}, "did not complete the test"},
    };
    open_cluster(w, 3);
    unsigned leader_at = find_controller(w, NO_NODE), other = (leader_at + 2) % 3;
    for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
        unsigned node = i % 2 == 0 ? leader_at : other;
        char named[32];
        snprintf(named, sizeof named, "node %u ", node + 1);
        object_sim_set_faults(store, node, &cases[i / 2].faults);
        CHECK(set_store(w, URL) == SLUICE_E_REFUSED && get_config(w) == NULL);
        CHECK(error_has(named) && error_has(cases[i / 2].reason));
        CHECK(i > 9 || count_objects("") == 0); /* as long as deletions work, nothing remains */
        object_sim_set_faults(store, node, NULL);
    }
    store_of_node[other] = object_sim_new(w->sim, 2);
    CHECK(set_store(w, URL) == SLUICE_E_REFUSED && error_has("must share the store"));
    /* A node that is down cannot be tested, and does not prevent the change. */
    node_down(w, other, SIM_CRASH_KILL);
    run_ms(w, 6000);
    CHECK(set_store(w, URL) == 0);
    const Sluice__StoreReply *r = describe_store(w);
    CHECK(r->n_nodes == 3 && r->nodes[0]->error[0] == '\0');
    CHECK(
        strstr(r->nodes[1]->id == other + 1 ? r->nodes[1]->error : r->nodes[2]->error, "no reply"));
}

STORY(unencrypted_records_need_consent_and_old_nodes_an_upgrade)
{
    plain_node = old_node = 2;
    open_cluster(w, 3);
    CHECK(set_store(w, URL) == SLUICE_E_NOT_SUPPORTED && count_objects("") == 0);
    old_node = NO_NODE;
    node_down(w, 2, SIM_CRASH_KILL);
    node_up(w, 2);
    run_ms(w, 5000);
    CHECK(set_store(w, URL) == SLUICE_E_INVALID && error_has("node 3 ") && error_has("--plain"));
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(URL);
    m.plain = true;
    CHECK(send_request(w, FRAME_STORE_CHANGE, &m) == 0 && describe_store(w)->plain);
}

STORY(a_prefix_must_be_unused_and_a_new_one_must_have_the_claim)
{
    open_cluster(w, 1);
    object_sim_write(store, RIVAL, "", 0);
    CHECK(set_store(w, URL) == SLUICE_E_IN_USE && error_has("another cluster owns"));
    CHECK(object_sim_delete(store, RIVAL));
    const char *extent = plant_extent(w->stream_id, 0, 0, 1, "");
    CHECK(set_store(w, URL) == SLUICE_E_IN_USE && object_sim_delete(store, extent));
    CHECK(set_store(w, URL) == 0 && change_store(w, CHANGE(PAUSE), "") == 0);
    struct object_entry claim;
    CHECK(object_sim_list(store, STORE_OWNERS, &claim, 1) == 1);

    store = object_sim_new(w->sim, 2);
    use_store(store);
    CHECK(set_store(w, "s3://other") == SLUICE_E_REFUSED && error_has("copy all objects"));
    CHECK(count_objects("") == 0 && strcmp(get_config(w)->url, URL) == 0);
    run_ms(w, 2 * STORE_TOKENS_MAX * CLAIM_MS); /* while paused, the copy stays recent */
    object_sim_write(store, claim.name, "", 0);
    CHECK(set_store(w, "s3://other") == 0 && change_store(w, CHANGE(RESUME), "") == 0);
    run_ms(w, 3 * CLAIM_MS);
    CHECK(count_objects(claim.name) == 0 && count_objects(STORE_OWNERS) >= 1);
}

STORY(late_puts_outages_and_new_leaders_never_fence)
{
    const struct object_sim_faults unreliable = {.fail_before_ppm = 100000,
                                                 .fail_after_ppm = 100000,
                                                 .drop_ppm = 50000,
                                                 .late_ppm = 150000,
                                                 .late_ns = {MS, 200000 * MS}};
    const struct object_sim_faults slow = {.delay_ns = {2000 * MS, 4000 * MS}};
    const struct object_sim_faults read_only = {.ops = 1 << OBJECT_PUT, .deny = true};
    open_cluster(w, 3);
    CHECK(set_store(w, URL) == 0);
    struct object_entry first;
    CHECK(object_sim_list(store, STORE_OWNERS, &first, 1) == 1);
    for (unsigned round = 0; round < 12; round++) {
        object_sim_set_faults(store, OBJECT_SIM_ALL, &unreliable);
        run_ms(w, 20000);
        unsigned old = find_controller(w, NO_NODE);
        object_sim_set_faults(store, old, &slow);
        run_ms(w, 3500);
        if (round % 2 == 0) { /* it still believes that it leads when a listing completes */
            sim_process_pause(w->nodes[old].host, true);
        } else {
            cut_off(w, old, true);
        }
        find_controller(w, old);
        run_ms(w, 10000);
        sim_process_pause(w->nodes[old].host, false);
        cut_off(w, old, false);
    }
    object_sim_set_faults(store, OBJECT_SIM_ALL, &read_only);
    run_ms(w, 10000);
    uint64_t serial = get_config(w)->serial;
    CHECK(serial > 2 * STORE_TOKENS_MAX);
    run_ms(w, 200000);
    CHECK(get_config(w)->serial <= serial + 1); /* an outage does not fill the log */
    CHECK(strstr(describe_store(w)->error, "cannot write the claim") != NULL);
    object_sim_set_faults(store, OBJECT_SIM_ALL, NULL);
    object_sim_write(store, first.name, "", 0); /* so late that its token has been forgotten */
    run_ms(w, 4 * CLAIM_MS);
    CHECK(count_objects(first.name) == 0);
    const Sluice__StoreReply *r = describe_store(w);
    CHECK(r->state == STATE(ACTIVE) && r->error[0] == '\0' && get_config(w)->serial > serial + 1);
    CHECK(count_objects(STORE_OWNERS) <= 2 && object_sim_stats(store)->overwrites == 0);
}

/* Returns a second cluster of one node that runs from a copy of the first one's disk. */
static struct world *start_clone(struct world *w)
{
    struct world *clone = xmalloc(sizeof *clone);
    *clone = *w;
    clone->nodes[0] = (struct test_node){.w = clone, .host = w->nodes[1].host};
    sim_disk_restore(clone->nodes[0].host, sim_disk_copy(w->nodes[0].host));
    return clone;
}

static void tune_clone(struct settings *s, unsigned node)
{
    tune_node(s, node);
    snprintf(s->listen, sizeof s->listen, "n2:4570");
}

STORY(a_clone_is_fenced_and_deletes_nothing_until_it_takes_over)
{
    open_cluster(w, 1);
    create_stream(w, 0, "orders", 1);
    set_keep_deleted(w, 0);
    const char *extent = plant_extent(w->stream_id, 0, 0, 1, "");
    run_ms(w, 3 * CLAIM_MS);
    struct world *clone = start_clone(w);
    clone->tune = tune_clone;
    node_up(clone, 0);
    run_ms(w, 4 * CLAIM_MS);
    CHECK(strstr(get_config(clone)->fenced, "a copy of this cluster") != NULL);
    CHECK(!get_lane(clone, 0)->store->writable && describe_store(w)->state == STATE(ACTIVE));
    struct store_stats stats;
    controller_store_stats(clone->nodes[0].node->controller, &stats);
    CHECK(stats.fenced == 1);

    struct client *c = dial(w, 1);
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    deletion.name = TEXT("orders");
    CHECK(request_code(c, FRAME_STREAM_DELETE, &deletion) == 0);
    run_ms(w, 3 * HOUR_MS);
    CHECK(count_objects(extent) == 1 && get_lane(w, 0)->store->writable);

    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = CHANGE(TAKE_OVER);
    m.force = true; /* the original is running */
    CHECK(request_code(dial(w, 1), FRAME_STORE_CHANGE, &m) == 0);
    run_ms(w, 2 * CLAIM_MS);
    CHECK(get_lane(clone, 0)->store->writable && get_lane(clone, 0)->store->owner == 2);
    const Sluice__StoreReply *r = describe_store(w);
    CHECK(r->state == STATE(FENCED) && strstr(r->fenced, "owner 2") != NULL);
    CHECK(change_store(w, CHANGE(RESUME), "") == 0 && !get_lane(w, 0)->store->writable);
    run_ms(w, 3 * HOUR_MS);
    CHECK(count_objects(extent) == 0 && get_lane(clone, 0)->store->writable);
}

STORY(a_deleted_stream_keeps_its_objects_for_a_while)
{
    open_cluster(w, 3);
    set_keep_deleted(w, 3);
    create_stream(w, 0, "live", 3);
    char live[OBJECT_NAME_MAX], deleted[OBJECT_NAME_MAX];
    store_shard_prefix(w->stream_id, 0, live);
    for (unsigned i = 0; i < 1500; i++) {
        plant_extent(w->stream_id, 0, i, 1, "");
    }
    const char *unknown_shard = plant_extent(w->stream_id, 9, 0, 1, "");
    create_shards(w, 0, "deleted", 2, 3);
    deleted[store_shard_prefix(w->stream_id, 0, deleted) - 11] = '\0';
    for (unsigned i = 0; i < 2100; i++) {
        plant_extent(w->stream_id, i % 2, i, 1, i % 7 == 0 ? ".page" : "");
    }
    plant_extent(w->stream_id, 0, 0, 1, ".bak");
    plant_extent(w->stream_id, 0, 0, 2, "");
    object_sim_write(store, STORE_EXTENTS "notes.txt", "x", 1);
    delete_stream(w, "deleted");
    run_ms(w, HOUR_MS + CLAIM_MS);
    CHECK(describe_store(w)->tombstones == 1);
    unsigned old = find_controller(w, NO_NODE);
    node_down(w, old, SIM_CRASH_KILL);
    node_up(w, old);
    run_ms(w, 3 * HOUR_MS / 2);
    CHECK(count_objects(deleted) == 2102 && change_store(w, CHANGE(PAUSE), "") == 0);
    run_ms(w, 3 * HOUR_MS);
    CHECK(count_objects(deleted) == 2102 && change_store(w, CHANGE(RESUME), "") == 0);
    run_ms(w, 2 * HOUR_MS);
    CHECK(count_objects(deleted) == 2 && describe_store(w)->tombstones == 0);
    CHECK(count_objects(live) == 1500 && count_objects(unknown_shard) == 1);
    CHECK(count_objects(STORE_EXTENTS "notes.txt") == 1);
}

STORY(the_owner_is_checked_after_choosing_what_to_delete)
{
    const uint8_t id[16] = {1};
    const struct object_sim_faults slow = {.prefix = STORE_EXTENTS "01",
                                           .delay_ns = {100 * MS, 100 * MS}};
    open_cluster(w, 1);
    set_keep_deleted(w, 0);
    const char *extent = plant_extent(id, 0, 0, 1, "");
    object_sim_set_faults(store, OBJECT_SIM_ALL, &slow);
    while (describe_store(w)->tombstones == 0) {
        run_ms(w, 1000);
    }
    struct store_control *s = w->nodes[0].node->controller->store;
    while (s->sweep == NULL) {
        run_ms(w, 10);
    }
    s->claim.next_ms = UINT64_MAX; /* only the sweep's own check can find the rival */
    object_sim_write(store, RIVAL, "", 0);
    run_ms(w, 2 * HOUR_MS);
    CHECK(count_objects(extent) == 1 && describe_store(w)->state == STATE(FENCED));
    CHECK(change_store(w, CHANGE(TAKE_OVER), "") == SLUICE_E_CONFLICT); /* it watches the rival */
    run_ms(w, 5 * CLAIM_MS);
    CHECK(change_store(w, CHANGE(TAKE_OVER), "") == 0 && get_config(w)->owner == 8);
}

STORY(an_expired_shard_loses_its_objects)
{
    open_cluster(w, 1);
    CHECK(set_store(w, URL) == 0);
    create_stream(w, 0, "orders", 1);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.name = TEXT("orders");
    split.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
    split.target = 2;
    CHECK(send_request(w, FRAME_STREAM_RESHARD, &split) == 0);
    for (unsigned hours = 0; cluster_map_shard_by_group(get_lane(w, 0)->map, w->group); hours++) {
        CHECK(hours < 30);
        run_ms(w, HOUR_MS);
    }
    const char *parent = plant_extent(w->stream_id, 0, 0, 1, "");
    const char *child = plant_extent(w->stream_id, 1, 0, 1, "");
    run_ms(w, HOUR_MS);
    CHECK(count_objects(parent) == 1);
    run_ms(w, 2 * HOUR_MS + CLAIM_MS);
    CHECK(count_objects(parent) == 0 && count_objects(child) == 1);
}

static void set_disk_use(struct world *w, unsigned node, unsigned percent)
{
    struct sim_host *host = w->nodes[node].host;
    const struct sim_disk disk = {.sync_ns = {100000, MS},
                                  .capacity = sim_disk_used(host) * 100 / percent};
    sim_host_set_disk(host, &disk);
    run_ms(w, 3000);
}

STORY(a_node_is_short_of_space_from_80_until_70_percent)
{
    open_cluster(w, 3);
    CHECK(set_store(w, URL) == 0);
    create_stream(w, 0, "orders", 3);
    CHECK(change_store(w, CHANGE(EXCLUDE), "orders") == 0);
    struct client *c = dial(w, await_leader(w, NO_NODE));
    for (unsigned i = 0; i < 100; i++) {
        CHECK(decode(client_await(c, put_send(c, NULL, 0, 1, 900000), 5000)).code == 0);
    }
    static const struct {
        unsigned percent;
        bool marked;
    } steps[] = {{76, false}, {83, true}, {74, true}, {66, false}};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        set_disk_use(w, 1, steps[i].percent);
        CHECK(lane_store_is_short_of_space(get_lane(w, 2), 2) == steps[i].marked);
        CHECK(!lane_store_is_short_of_space(get_lane(w, 2), 1));
    }
}

static void on_stopped(void *arg)
{
    struct test_node *t = arg;
    t->exit_code = -1;
}

static void stop_node(void *arg)
{
    struct test_node *t = arg;
    node_stop(t->node, on_stopped, t);
}

STORY(a_hanging_store_delays_neither_changes_nor_a_restart)
{
    const struct object_sim_faults hang = {.hang_ppm = OBJECT_SIM_ALWAYS};
    open_cluster(w, 3);
    CHECK(set_store(w, URL) == 0);
    object_sim_set_faults(store, OBJECT_SIM_ALL, &hang);
    run_ms(w, OBJECT_TIMEOUT_MS + 4 * CLAIM_MS);
    uint64_t began = now_ms(w);
    create_stream(w, 0, "orders", 3);
    put_some(w, 3);
    CHECK(change_store(w, CHANGE(EXCLUDE), "orders") == 0);
    CHECK(strstr(describe_store(w)->error, "cannot list the claims") != NULL);
    CHECK(now_ms(w) - began < 5000);
    /* All nodes stop while a SET waits for the followers' tests. */
    unsigned at = find_controller(w, NO_NODE);
    object_sim_set_faults(store, at, NULL);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(URL);
    client_send(dial(w, at), FRAME_STORE_CHANGE, &m, NULL, 0);
    run_ms(w, 1000);
    CHECK(w->nodes[at].node->controller->store->setup != NULL);
    object_sim_set_faults(store, at, &hang);
    for (unsigned i = 0; i < 3; i++) {
        sim_call(w->nodes[i].node->shared.env, sim_now_ns(w->sim), stop_node, &w->nodes[i]);
    }
    run_ms(w, 20000);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(w->nodes[i].exit_code == -1);
        node_down(w, i, SIM_CRASH_KILL);
        node_up(w, i);
    }
    run_ms(w, 5000);
    put_some(w, 3);
    object_sim_set_faults(store, OBJECT_SIM_ALL, NULL);
    run_ms(w, OBJECT_TIMEOUT_MS + 2 * CLAIM_MS);
    CHECK(describe_store(w)->state == STATE(ACTIVE) && describe_store(w)->error[0] == '\0');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_reach_every_lane_and_survive_a_restart),
        cmocka_unit_test(the_secret_is_copied_and_stays_encrypted),
        cmocka_unit_test(a_store_that_fails_on_any_node_is_refused),
        cmocka_unit_test(unencrypted_records_need_consent_and_old_nodes_an_upgrade),
        cmocka_unit_test(a_prefix_must_be_unused_and_a_new_one_must_have_the_claim),
        cmocka_unit_test(late_puts_outages_and_new_leaders_never_fence),
        cmocka_unit_test(a_clone_is_fenced_and_deletes_nothing_until_it_takes_over),
        cmocka_unit_test(a_deleted_stream_keeps_its_objects_for_a_while),
        cmocka_unit_test(the_owner_is_checked_after_choosing_what_to_delete),
        cmocka_unit_test(an_expired_shard_loses_its_objects),
        cmocka_unit_test(a_node_is_short_of_space_from_80_until_70_percent),
        cmocka_unit_test(a_hanging_store_delays_neither_changes_nor_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
