/* A cluster at each limit of the manual's guarantees, and at the controller's size limits together,
 * can still replace a node, restart, and be restored from its continuous backup. */
#define CLUSTER_NODES 64
#include "server_backup_fixture.h"

#include <sys/resource.h>

#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/control/controller_impl.h"
#undef node_up
#include "server/state/access_state.h"
#include "server/state/controller_entry.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/key_state.h"
#include "server/state/usage/usage_ledger.h"

enum { WINDOW = 500, BATCHES = 20, TIMEOUT_MS = 300 * 1000, CPU_LIMIT_S = 1500 };
enum { TAG_KEY_LEN = 128, TAG_VALUE_LEN = 256, TAGGED_STREAMS = 200, CONSUMERS = 20 };

enum { TIME_SCALE = 10, LEDGER_HOUR_MS = 3600000 / TIME_SCALE, PADDING_MAX = 16000 };

static uint32_t controller_nodes = 3;
static bool has_short_log;
/* Simulating the higher limits on streams and shards would take several times as long. */
static bool has_earlier_limits;
static int padding; /* of the next policies and connections */

static void tune(struct settings *s, unsigned node)
{
    const struct settings defaults = *s;
    tier_tune(s, node);
    s->time_scale = TIME_SCALE;
    s->store_extent = defaults.store_extent;
    s->snapshot_bytes = 48 << 20; /* fewer snapshots of a large state */
    s->trailing_bytes = has_short_log ? s->trailing_bytes : defaults.trailing_bytes;
    s->segment_first = 4 << 20;
    s->segment_max = 64 << 20;
    s->controller_nodes = controller_nodes;
    s->test_features = has_earlier_limits ? FEATURE_LEVEL_LARGE_CLUSTERS - 1 : 0;
    s->stop_timeout_ms = 0; /* nodes that stop together would pass their leaderships around */
}

static void log_step(struct world *w, const char *step)
{
    struct rusage usage;
    CHECK(getrusage(RUSAGE_SELF, &usage) == 0);
    printf("%s after %llu simulated s, %ld CPU s, at most %ld MiB\n", step,
           (unsigned long long)now_ms(w) / 1000, usage.ru_utime.tv_sec + usage.ru_stime.tv_sec,
           usage.ru_maxrss >> 10);
    CHECK(fflush(stdout) == 0);
}

static void open_cluster(struct world *w, unsigned nodes)
{
    setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = CPU_LIMIT_S}, NULL);
    tier.world = w;
    w->tune = tune;
    world_open(w, nodes);
    create_stream(w, 0, "s", 3);
    set_retention(w, 8760);
    put_batches(w, BATCHES, 10);
}

static void start_backup(struct world *w)
{
    static bool started;
    if (!started) {
        set_passphrase(w, passphrase_key);
        started = true;
    }
}

/* ---- filling ---- */

/* A busy node reads many requests in one turn, and builds one map for them. A simulated node is
 * never busy, so the requests are written together. */
static struct out_buffer queued;

static uint64_t queue_request(struct client *c, uint8_t kind, const void *message)
{
    size_t n;
    void *frame = frame_encode(kind, ++c->correlation, message, 0, &n);
    out_bytes(&queued, frame, n);
    free(frame);
    return c->correlation;
}

static void write_queued(struct client *c)
{
    struct client_write *o = xcalloc(1, sizeof *o);
    o->iov = (struct iovec){.iov_base = queued.data, .iov_len = queued.len};
    o->write.iov = &o->iov;
    o->write.n_iov = 1;
    queued = (struct out_buffer){0};
    env_conn_write(&c->conn, &o->write, client_written);
}

/* Queues the request that creates object number `i`, and returns its correlation id. */
typedef uint64_t (*send_request)(struct client *c, unsigned i);

/* Creates up to `n` objects. Returns true if the cluster refused one because of a limit. */
static bool fill(struct world *w, unsigned n, send_request send)
{
    bool full = false;
    for (unsigned i = 0; i < n && !full; i += WINDOW) {
        struct client *c = dial(w, controller_leader(w));
        uint64_t requests[WINDOW];
        unsigned count = (unsigned)min_u64(WINDOW, n - i);
        for (unsigned k = 0; k < count; k++) {
            requests[k] = send(c, i + k);
        }
        write_queued(c);
        for (unsigned k = 0; k < count; k++) {
            int code = decode(client_await(c, requests[k], 30000)).code;
            if (code != 0 && code != SLUICE_E_LIMIT && code != SLUICE_E_TOO_LARGE) {
                printf("request %u failed with code %d\n", i + k, code);
                CHECK(!"a request succeeds or exceeds a limit");
            }
            full = full || code != 0;
        }
        for (unsigned k = 0; k < c->n_got; k++) {
            free(c->got[k].message);
        }
        c->n_got = 0;
        env_conn_close(&c->conn);
    }
    return full;
}

static uint64_t send_stream_of(struct client *c, const char *prefix, unsigned i, uint32_t shards)
{
    char name[32];
    snprintf(name, sizeof name, "%s%u", prefix, i);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = name;
    m.shards = shards;
    return queue_request(c, FRAME_STREAM_CREATE, &m);
}

static uint64_t send_stream(struct client *c, unsigned i)
{
    return send_stream_of(c, "t", i, 1);
}

static uint64_t send_widest_stream(struct client *c, unsigned i)
{
    bool last = i == CLUSTER_SHARDS_MAX_EARLIER / STREAM_SHARDS_MAX - 1;
    return send_stream_of(c, "wide", i, STREAM_SHARDS_MAX - last); /* "s" has one shard */
}

static uint64_t send_tagged_consumer(struct client *c, unsigned i)
{
    char stream[16], name[16], keys[TAGS_MAX][TAG_KEY_LEN + 1], value[TAG_VALUE_LEN + 1];
    Sluice__Tag tags[TAGS_MAX], *list[TAGS_MAX];
    snprintf(stream, sizeof stream, "t%u", i / CONSUMERS);
    snprintf(name, sizeof name, "c%u", i);
    snprintf(value, sizeof value, "%0*u", TAG_VALUE_LEN, i);
    for (unsigned k = 0; k < TAGS_MAX; k++) {
        snprintf(keys[k], sizeof keys[k], "%0*u", TAG_KEY_LEN, k);
        sluice__tag__init(&tags[k]);
        tags[k].key = keys[k];
        tags[k].value = value;
        list[k] = &tags[k];
    }
    Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
    m.stream = stream;
    m.name = name;
    m.tags = list;
    m.n_tags = TAGS_MAX;
    return queue_request(c, FRAME_CONSUMER_REGISTER, &m);
}

static uint64_t send_policy(struct client *c, unsigned i)
{
    char name[32], document[PADDING_MAX + 128];
    snprintf(name, sizeof name, "p%d-%u", padding, i);
    snprintf(document, sizeof document,
             "{\"Statement\":[{\"Sid\":\"%0*u\",\"Effect\":\"Allow\",\"Action\":\"kinesis:*\","
             "\"Resource\":\"*\"}]}",
             padding, i);
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__POLICY_SET;
    m.policy = name;
    m.document = document;
    return queue_request(c, FRAME_ACCESS_CHANGE, &m);
}

/* Connections share their limit with jobs and with the state of the backup. */
static uint64_t send_connection_as(struct client *c, unsigned i, bool update)
{
    char name[16], ca[PADDING_MAX + 32];
    snprintf(name, sizeof name, "c%u", i);
    snprintf(ca, sizeof ca, "-----BEGIN CERTIFICATE-----%*s", padding, "");
    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = name;
    x.kind = SLUICE__CONNECTION__KIND__HTTP;
    x.address = (char *)"https://destination";
    x.ca = ca;
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    m.change = update ? SLUICE__CONNECTION_CHANGE__CHANGE__UPDATE : m.change;
    m.connection = &x;
    return queue_request(c, FRAME_CONNECTION_CHANGE, &m);
}

static uint64_t send_connection(struct client *c, unsigned i)
{
    return send_connection_as(c, i, false);
}

static uint64_t send_connection_update(struct client *c, unsigned i)
{
    return send_connection_as(c, i, true);
}

static uint64_t send_user(struct client *c, unsigned i)
{
    char name[32];
    snprintf(name, sizeof name, "u%llu-%u", (unsigned long long)now_ms(c->w), i);
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__USER_CREATE;
    m.user = name;
    return queue_request(c, FRAME_ACCESS_CHANGE, &m);
}

static uint64_t send_key(struct client *c, unsigned i)
{
    char description[KEY_TEXTS_MAX / KEYS_MAX - 64];
    snprintf(description, sizeof description, "%0*u", (int)sizeof description - 1, i);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.description = description;
    return queue_request(c, FRAME_KEY_CHANGE, &m);
}

static uint64_t send_alias(struct client *c, unsigned i)
{
    const struct cluster_keys *keys = c->w->nodes[c->node].node->map->keys;
    char alias[32], key[37];
    snprintf(alias, sizeof alias, "alias/a%u", i);
    key_id_text(keys->keys[keys->own == &keys->keys[0]].id, key);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE;
    m.alias = alias;
    m.key = key;
    return queue_request(c, FRAME_KEY_CHANGE, &m);
}

static void fill_tags(struct world *w)
{
    CHECK(!fill(w, TAGGED_STREAMS, send_stream));
    CHECK(fill(w, TAGGED_STREAMS * CONSUMERS, send_tagged_consumer));
}

static void fill_keys(struct world *w)
{
    CHECK(fill(w, KEYS_MAX + 1, send_key));
    CHECK(fill(w, KEY_ALIASES_MAX + 1, send_alias));
}

static void fill_policies(struct world *w, int bytes_each)
{
    padding = bytes_each;
    CHECK(fill(w, ACCESS_OBJECTS_MAX, send_policy));
}

static struct controller *leading_controller(struct world *w)
{
    return w->nodes[controller_leader(w)].node->controller;
}

/* Gives every replica `n` copies of the first user instead of it. Requests would take minutes,
 * because each one copies the list of users on every node. */
static void multiply_user(struct world *w, unsigned n)
{
    const struct access_state *before = leading_controller(w)->machine->access;
    struct out_buffer out = {0};
    struct access_object *users = xcalloc(n, sizeof *users);
    CHECK(before->n == 1);
    for (unsigned i = 0; i < n; i++) {
        users[i] = before->objects[0];
        snprintf(users[i].name, sizeof users[i].name, "copy%05u", i);
    }
    access_state_encode(
        &(struct access_state){.version = before->version, .objects = users, .n = n}, &out);
    for (unsigned i = 0; i < w->first; i++) {
        struct controller_machine *m = w->nodes[i].node->controller->machine;
        access_state_unref(m->access);
        m->access = access_state_decode(&(struct cursor){.p = out.data, .left = out.len}, false);
        CHECK(m->access != NULL);
    }
    out_free(&out);
    free(users);
}

/* Leaves not one byte: the first connection grows until it has taken the rest. */
static void fill_jobs(struct world *w)
{
    start_backup(w);
    padding = PADDING_MAX / 2 - 1000;
    CHECK(fill(w, ACCESS_OBJECTS_MAX, send_connection));
    for (int step = 4096; step > 0; step /= 2) {
        padding += step;
        padding -= fill(w, 1, send_connection_update) ? step : 0;
    }
    CHECK(leading_controller(w)->map->jobs->bytes >= ACCESS_BYTES_MAX);
}

static void on_committed(void *arg, int code, const struct controller_result *r)
{
    (void)r;
    CHECK(code == 0);
    *(bool *)arg = true;
}

/* Commits a report directly, because real ones would need weeks of traffic. */
static void commit_report(struct world *w, struct controller_entry *e)
{
    bool committed = false;
    CHECK(controller_propose(leading_controller(w), e, on_committed, &committed) == 0);
    for (unsigned i = 0; !committed; i++) {
        CHECK(i < 1000);
        run_ms(w, 5);
    }
}

/* The ledger and the history drop old rows at their limits, so they never fill completely. */
static bool is_usage_full(const struct controller *c)
{
    const struct usage_ledger *l = controller_machine_usage(c->machine);
    return l != NULL && usage_ledger_bytes(l) > USAGE_BYTES_MAX / 32 * 31;
}

static bool is_history_full(const struct controller *c)
{
    return history_bytes(controller_machine_chronicle(c->machine)) > HISTORY_BYTES_MAX / 32 * 29;
}

static void report_usage(struct world *w, uint64_t hour)
{
    static struct usage_count counts[USAGE_REPORT_MAX];
    const struct usage_ledger *l = controller_machine_usage(leading_controller(w)->machine);
    struct controller_entry e = {.kind = CONTROLLER_USAGE,
                                 .usage = {.scale = TIME_SCALE, .node = 1, .counts = counts}};
    e.usage.life = node_identity(w->nodes[0].node)->incarnation + hour; /* counts from 0 again */
    for (uint32_t i = 0; i < l->n; i++) {
        struct usage_count *count = &counts[e.usage.n_counts++];
        *count = (struct usage_count){.key = l->subjects[i]->key};
        for (unsigned k = 0; k < USAGE_COUNTED; k++) { /* large changes take the most space */
            count->n[k] = (hour + k) % 2 << 58;
        }
        if (e.usage.n_counts == USAGE_REPORT_MAX || i + 1 == l->n) {
            commit_report(w, &e);
            e.usage.n_counts = 0;
        }
    }
}

static void fill_usage(struct world *w)
{
    for (uint64_t hour = 1; !is_usage_full(leading_controller(w)); hour++) {
        CHECK(hour < USAGE_HOURS_DAYS * 24);
        report_usage(w, hour);
        for (unsigned i = 0; i <= w->first; i++) {
            sim_host_set_clock(i < w->first ? w->nodes[i].host : w->clients,
                               (int64_t)hour * LEDGER_HOUR_MS, 0);
        }
        run_ms(w, 1000);
    }
}

/* Each report has new metrics with a value for every minute of the last hours. */
static void fill_history(struct world *w)
{
    enum { METRICS = 24, MINUTES = 150, FIRST_NUMBER = 1000000 };
    for (unsigned number = 0; !is_history_full(leading_controller(w)); number++) {
        CHECK(number < HISTORY_SERIES_MAX / METRICS);
        struct history_point previous = {0};
        struct out_buffer points = {0};
        for (unsigned i = 0; i < METRICS * MINUTES; i++) {
            char metric[32], key[HISTORY_KEY_MAX + 1];
            snprintf(metric, sizeof metric, "m%u-%u", number, i / MINUTES);
            struct history_name name = {
                .account = "000000000000", .name_space = "Test", .metric = metric, .unit = ""};
            CHECK(history_key_encode(&name, key));
            const struct history_row row = {env_wall_ms(w->env) / HISTORY_MINUTE_MS - MINUTES +
                                                i % MINUTES,
                                            {2, 0.3, 0.1, 0.2}};
            history_point_encode(&previous, key, &row, &points);
        }
        struct controller_entry e = {.kind = CONTROLLER_CHRONICLE,
                                     .chronicle = {1, node_identity(w->nodes[0].node)->incarnation,
                                                   FIRST_NUMBER + number, points.data, points.len}};
        commit_report(w, &e);
        out_free(&points);
    }
}

/* ---- checking ---- */

struct inventory {
    uint64_t streams, open_shards, consumers, access_objects, keys, aliases, connections;
    uint64_t full_usage, full_history; /* 0 or 1; a backup has neither */
};

static struct inventory count_objects(const struct node *node)
{
    const struct cluster_map *map = node->map;
    struct inventory n = {.streams = map->n_streams};
    for (unsigned i = 0; i < map->n_streams; i++) {
        n.open_shards += cluster_map_at(map, i)->n_open;
        n.consumers += cluster_map_at(map, i)->n_consumers;
    }
    n.access_objects = map->access != NULL ? map->access->n : 0;
    n.keys = map->keys != NULL ? map->keys->n_keys : 0;
    n.aliases = map->keys != NULL ? map->keys->n_aliases : 0;
    n.connections = access_state_position(map->jobs, ACCESS_JOB, "", "");
    n.full_usage = is_usage_full(node->controller);
    n.full_history = is_history_full(node->controller);
    return n;
}

static bool are_all_nodes_ready(struct world *w, const struct inventory *expected)
{
    for (unsigned i = 0; i < w->first; i++) {
        char reason[ERR_MAX];
        struct node *n = w->nodes[i].node;
        if (n == NULL) {
            printf("node %u has exited: %s\n", i + 1, w->nodes[i].why);
        }
        CHECK(n != NULL);
        if (!node_ready(n, reason)) {
            return false;
        }
        struct inventory found = count_objects(n);
        if (expected != NULL && memcmp(&found, expected, sizeof found) != 0) {
            return false;
        }
    }
    return true;
}

static bool are_all_shards_led(struct world *w, bool with_all_replicas)
{
    const struct got *g =
        ask(w, any_node(w), FRAME_CLUSTER_STATUS, &(Sluice__Empty)SLUICE__EMPTY__INIT);
    if (decode(g).code != 0) {
        return false;
    }
    Sluice__ClusterStatusReply *r = sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
    bool led = r->controller_leader != 0 && r->shards_without_leader == 0 &&
               (r->under_replicated == 0 || !with_all_replicas);
    sluice__cluster_status_reply__free_unpacked(r, NULL);
    return led;
}

static void await_whole_cluster(struct world *w, const struct inventory *expected, const char *step)
{
    uint64_t start = now_ms(w);
    do {
        CHECK(now_ms(w) - start < TIMEOUT_MS);
        run_ms(w, 2000);
    } while (!are_all_shards_led(w, true) || !are_all_nodes_ready(w, expected));
    check_all_readable(w, await_leader(w, NO_NODE), 0);
    log_step(w, step);
}

static void on_stopped(void *arg)
{
    env_stop(arg);
}

/* Uses an orderly stop, because the simulator does not free the memory of a crashed node. */
static void restart_nodes(struct world *w, unsigned from, unsigned to, bool wipe)
{
    for (unsigned i = from; i < to; i++) {
        node_stop(w->nodes[i].node, on_stopped, node_env(w->nodes[i].node));
    }
    for (unsigned i = from, seconds = 0; i < to; i++) {
        for (; sim_process_up(w->nodes[i].host); seconds++) {
            CHECK(seconds < 60);
            run_ms(w, 1000);
        }
        CHECK(w->nodes[i].exit_code == 0);
        if (wipe) {
            sim_disk_wipe(w->nodes[i].host);
        }
    }
    for (unsigned i = from; i < to; i++) {
        node_up(w, i);
    }
}

static void replace_restart_and_restore(struct world *w)
{
    await_whole_cluster(w, NULL, "filled");
    struct inventory expected = count_objects(w->nodes[controller_leader(w)].node);

    unsigned replaced = controller_leader(w);
    restart_nodes(w, replaced, replaced + 1, true);
    await_whole_cluster(w, &expected, "replaced the controller's leader");
    put_batches(w, BATCHES, 10);

    restart_nodes(w, 0, w->first, false);
    await_whole_cluster(w, &expected, "restarted");
    put_batches(w, BATCHES, 10);

    start_backup(w);
    await_recovery_point(w);
    log_step(w, "backed up");
    restart_nodes(w, 0, w->first, true);
    run_ms(w, 8000);
    const struct got *g = request_restore(w, false);
    CHECK(decode(g).code == 0);
    run_ms(w, 5000);
    accept_restore(w, g);
    CHECK(tier.batches == 3 * (uint64_t)BATCHES);
    for (uint64_t start = now_ms(w); describe_store(w)->backup->restoring_shards > 0;) {
        CHECK(now_ms(w) - start < TIMEOUT_MS);
        run_ms(w, 2000);
    }
    expected.full_usage = expected.full_history = 0;
    await_whole_cluster(w, &expected, "restored");
    await_recovery_point(w);
    log_step(w, "backed up again");
}

STORY(most_nodes_and_controller_nodes)
{
    controller_nodes = 5;
    open_cluster(w, NODES_MAX);
    CHECK(!fill(w, NODES_MAX, send_stream));
    replace_restart_and_restore(w);
}

STORY(most_streams)
{
    has_earlier_limits = true;
    open_cluster(w, 3);
    CHECK(fill(w, CLUSTER_STREAMS_MAX_EARLIER, send_stream));
    CHECK(w->nodes[controller_leader(w)].node->map->n_streams == CLUSTER_STREAMS_MAX_EARLIER);
    replace_restart_and_restore(w);
}

STORY(most_shards)
{
    has_earlier_limits = true;
    open_cluster(w, 3);
    CHECK(!fill(w, CLUSTER_SHARDS_MAX_EARLIER / STREAM_SHARDS_MAX, send_widest_stream));
    CHECK(fill(w, 1, send_stream));
    replace_restart_and_restore(w);

    /* The restore has doubled the shards. Each of two nodes leads more than a frame can list. */
    node_down(w, controller_leader(w), SIM_CRASH_KILL);
    for (unsigned i = 0; i == 0 || !are_all_shards_led(w, false); i++) {
        CHECK(i < 15);
        run_ms(w, 2000);
    }
    await_recovery_point(w);
    log_step(w, "backed up without a node");
}

STORY(most_users)
{
    has_short_log = true; /* the copies are only in snapshots */
    open_cluster(w, 3);
    CHECK(!fill(w, 1, send_user));
    run_ms(w, 3000);
    multiply_user(w, ACCESS_OBJECTS_MAX - WINDOW + 1);
    CHECK(fill(w, WINDOW, send_user));
    CHECK(leading_controller(w)->machine->access->n == ACCESS_OBJECTS_MAX);
    replace_restart_and_restore(w);
}

STORY(most_keys_and_aliases)
{
    open_cluster(w, 3);
    fill_keys(w);
    replace_restart_and_restore(w);
}

STORY(most_jobs_and_connections)
{
    open_cluster(w, 3);
    fill_jobs(w);
    replace_restart_and_restore(w);
}

STORY(most_bytes_of_everything)
{
    open_cluster(w, 3);
    fill_policies(w, PADDING_MAX);
    fill_keys(w);
    fill_history(w);
    log_step(w, "filled policies, keys and history");
    fill_tags(w);
    log_step(w, "filled tags");
    fill_usage(w);
    log_step(w, "filled usage");
    fill_jobs(w);
    fill_policies(w, PADDING_MAX / 20); /* this causes a snapshot of the whole state */
    CHECK(is_usage_full(leading_controller(w)) && is_history_full(leading_controller(w)));
    replace_restart_and_restore(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(most_nodes_and_controller_nodes),
        cmocka_unit_test(most_streams),
        cmocka_unit_test(most_shards),
        cmocka_unit_test(most_users),
        cmocka_unit_test(most_keys_and_aliases),
        cmocka_unit_test(most_jobs_and_connections),
        cmocka_unit_test(most_bytes_of_everything),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
