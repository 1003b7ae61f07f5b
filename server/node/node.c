/* node.c: a node's life (see node.h, node_impl.h). How it comes to running lanes is in node_form.c.
 *
 *   node_start: settings, identity (locks the folder), listener -> formation -> lanes -> controller -> RUNNING
 *   node_stop:  leaderships handed over (bounded) -> controller closed -> lanes drained -> lanes closed -> identity says "clean" -> done */
#include "server/node/node.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/access/session_policy.h"
#include "server/access/administrator.h"
#include "server/keys/secret.h"
#include "server/lane/node_memory.h"
#include "server/lane/traffic.h"
#include "server/node/node_replicas.h"
#include "server/shard/request.h"
#include "server/node/node_config.h"
#include "server/node/node_impl.h"
#include "sluice.pb-c.h"

enum { FIRST_USER_WAIT_MS = 30000 }; /* from the start */

const struct settings *node_settings(const struct node *n) { return &n->shared.settings; }
struct env *node_env(struct node *n) { return n->shared.env; }
uint32_t node_id(const struct node *n) { return n->shared.identity.node_id; }
const struct identity *node_identity(const struct node *n) { return &n->shared.identity; }
struct access *node_access(const struct node *n) { return n->access; }

uint64_t node_flush_ms(const struct node *n)
{
    uint64_t most = 0;
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        most = max_u64(most, n->flush_ms[i]);
    }
    return most;
}

/* ---- starting ---- */

struct address node_split_address(const char *text)
{
    const char *colon = strrchr(text, ':');
    size_t n = (size_t)(colon - text);
    bool brackets = n >= 2 && text[0] == '[' && text[n - 1] == ']';
    struct address a = {.port = (uint16_t)strtoul(colon + 1, NULL, 10)};
    snprintf(a.host, sizeof a.host, "%.*s", (int)(brackets ? n - 2 : n), text + brackets);
    return a;
}

void node_hand_out_keys(struct node *n)
{
    struct keyring *k = keys_keyring(n->keys);
    for (unsigned i = 0; k != NULL && i < n->shared.n_lanes; i++) {
        lane_keyring(n->shared.lanes[i], keyring_ref(k));
    }
}

/* `reuse`: the unchanged parts of the previous policies are still valid. */
static void renew_access(struct node *n, bool reuse)
{
    struct access *old = n->access;
    const struct settings *s = node_config_settings(n);
    const struct access_cluster cluster = {s->account, s->region, s->strict_keys};
    n->access = access_make(n->map->access, keys_keyring(n->keys), &cluster, reuse ? old : NULL);
    if (n->session_policies == NULL) {
        n->session_policies = session_policies_new(SESSION_POLICIES_MEMORY);
    }
    access_use_session_policies(n->access, n->session_policies);
    access_set_msk_cluster(n->access, s->kafka_msk_cluster);
    access_unref(old);
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        lane_access(n->shared.lanes[i], access_ref(n->access));
    }
}

void node_rebuild_access(struct node *n) { renew_access(n, false); }

void node_hand_out_access(struct node *n)
{
    if (!controller_current(n->controller)) {
        return; /* who could log in when this node last ran may have been disabled since */
    }
    if (n->access == NULL || access_version(n->access) != (n->map->access != NULL ? n->map->access->version : 0)) {
        renew_access(n, true);
    }
}

static bool controller_heard(void *arg)
{
    struct node *n = arg;
    return n->controller != NULL && controller_leader_node(n->controller) != 0;
}

static void keys_changed(void *arg)
{
    struct node *n = arg;
    if (n->lanes_opened == n->shared.n_lanes) {
        node_hand_out_keys(n);
    }
    if (n->access != NULL && access_follows(n->access, keys_keyring(n->keys))) {
        renew_access(n, true); /* the secrets of access keys are sealed by the cluster's own */
    }
}

static int start_keys(struct node *n, char err[256])
{
    struct keys_options o = {.env = n->shared.env, .settings = node_config_settings(n), .log = &n->shared.log, .node = n->shared.identity.node_id, .arg = n, .changed = keys_changed, .heard = controller_heard};
    return keys_start(&n->keys, &o, err);
}

static int start_audit(struct node *n, char err[256])
{
    char folder[1100];
    snprintf(folder, sizeof folder, "%s/audit", n->shared.settings.data);
    return audit_open(&n->shared.audit, &(struct audit_options){.env = n->shared.env, .log = &n->shared.log, .folder = folder, .node = n->shared.identity.node_id, .bytes_max = n->shared.settings.audit_max,
                                                                .pools = &n->shared.lanes[0]->pools}, err);
}

/* The file is needed until the cluster has been formed: whoever deletes it then does well. */
static int read_administrator(struct node *n, char err[256])
{
    const char *path = n->shared.settings.administrator;
    if (path[0] == 0 || !settings_auth(&n->shared.settings)) {
        return 0;
    }
    char why[ERR_MAX];
    n->administrator = secret_alloc(sizeof *n->administrator);
    int rc = administrator_load(n->shared.env, path, n->administrator, why);
    if (rc == 0) {
        return 0;
    }
    secret_free(n->administrator);
    n->administrator = NULL;
    if (rc == -ENOENT && n->shared.identity.formed) {
        return 0;
    }
    snprintf(err, 256, "setting administrator: %.100s: %.120s", path, why);
    return SLUICE_E_INVALID;
}

/* What node_start() has made so far, of a node that will not be. Nothing has run on the loop yet, so nothing is under way. */
static void start_undo(struct node *n)
{
    if (n->keys != NULL) {
        keys_stop(n->keys, NULL, NULL);
    }
    if (n->formation != NULL) {
        formation_close(n->formation);
    }
    if (n->peers != NULL) {
        peer_client_close(n->peers, NULL, NULL);
    }
    node_tls_close(n);
    if (n->shared.audit != NULL) {
        audit_close(n->shared.audit, NULL, NULL);
    }
    secret_free(n->administrator);
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        if (n->shared.lanes[i]->listening) {
            env_listener_close(&n->shared.lanes[i]->listener);
        }
        lane_free(n->shared.lanes[i]);
    }
    node_config_close(n);
    identity_close(n->shared.env, &n->shared.identity);
    free(n->shared.memory);
    traffic_board_free(n->shared.traffic);
    free(n);
}

/* A folder from a machine with more processors has more journals than there are threads of use for: what they hold stays where it is. */
static void count_lanes(struct node *n)
{
    unsigned cores = (unsigned)max_u64(n->shared.settings.cores, 1), before = n->shared.identity.lanes;
    unsigned wanted = n->shared.settings.lanes != 0 ? (unsigned)n->shared.settings.lanes : before != 0 ? (unsigned)min_u64(before, cores) : memory_budget_lanes(&n->shared.settings);
    n->shared.n_serving = wanted < LANES_MAX ? wanted : LANES_MAX;
    n->shared.n_lanes = n->shared.n_serving > before ? n->shared.n_serving : before;
    if (n->shared.n_lanes > n->shared.n_serving) {
        log_info(&n->shared.log,
                 "there are more journals than lanes: the extra journals keep their replicas but "
                 "get no new ones",
                 "journals=%u lanes=%u", n->shared.n_lanes, n->shared.n_serving);
    }
}

static void divide_memory(struct node *n)
{
    n->shared.memory = xcalloc(1, sizeof *n->shared.memory);
    n->shared.memory->budget = memory_budget_divide(&n->shared.settings);
    node_memory_init_pools(n->shared.memory);
    log_info(&n->shared.log, "memory budget", "mib=%llu lanes=%u",
             (unsigned long long)(n->shared.memory->budget.total >> 20), n->shared.n_lanes);
    char warning[ERR_MAX];
    if (memory_budget_warn(&n->shared.settings, n->shared.n_lanes, warning)) {
        log_warn(&n->shared.log, "the node may run out of memory", "reason=\"%s\"", warning);
    }
}

int node_start(struct env *env, const struct settings *settings, struct node **out, char err[256])
{
    int rc = settings_check(settings, err);
    if (rc != 0) {
        return rc;
    }
    groups_use_heap();
    struct node *n = xcalloc(1, sizeof *n);
    n->shared.env = env;
    n->shared.upcalls = &node_upcalls;
    n->shared.stalls = &n->stalls;
    n->shared.settings = *settings;
    n->shared.log = (struct log){ .env = env, .node = (uint32_t)settings->node_id, .json = strcmp(settings->log_format, "json") == 0 };
    log_level_parse(settings->log_level, &n->shared.log.level);
    log_history_attach(&n->shared.log, &n->log_history);
    n->started_ms = env_now_ms(env);
    rc = env_mkdir(env, settings->data);
    if (rc != 0) {
        snprintf(err, 256, "cannot create the data directory %.150s: %s", settings->data,
                 strerror(-rc));
        free(n);
        return rc;
    }
    rc = node_check_former_cluster(n, err);
    if (rc == 0) {
        rc = identity_open(env, settings->data, (uint32_t)settings->node_id, &n->shared.identity, err);
    }
    if (rc != 0) {
        log_error(&n->shared.log, "cannot use the data directory", "folder=\"%s\" reason=\"%s\"",
                  settings->data, err);
        if (rc > 0) {
            env_fatal(env, rc, err);
        }
        free(n);
        return rc;
    }
    node_config_open(n);
    count_lanes(n);
    divide_memory(n);
    n->shared.traffic = traffic_board_new();
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        n->shared.lanes[i] = lane_make(n, i);
    }
    rc = node_tls_open(n, err);
    if (rc != 0) {
        start_undo(n);
        return rc;
    }
    n->shared.listen = node_split_address(settings->listen);
    rc = lane_listen(n->shared.lanes[0], n->shared.listen.host, &n->shared.listen.port);
    if (rc != 0) {
        snprintf(err, 256, "cannot listen on %.100s: %s", settings->listen, env_net_error(rc));
    } else {
        address_format(&n->shared.listen, n->address);
        rc = lane_kinesis_check(n->shared.lanes[0], err);
    }
    if (rc == 0) {
        rc = node_kafka_prepare(n, err);
    }
    if (rc == 0) {
        rc = read_administrator(n, err);
    }
    if (rc == 0) {
        rc = start_keys(n, err);
    }
    if (rc == 0) {
        rc = start_audit(n, err);
    }
    if (rc == 0) {
        rc = node_form_start(n, err);
    }
    if (rc == 0) {
        rc = node_admin_open(n, err); /* last: its end takes turns of the loop */
    }
    if (rc != 0) {
        start_undo(n);
        return rc;
    }
    *out = n;
    return 0;
}

/* ---- control requests ---- */

static void answer_error(uint64_t correlation, int code, const char *why, control_reply reply, void *arg)
{
    Sluice__Error e = SLUICE__ERROR__INIT;
    e.code = (uint32_t)code;
    e.message = (char *)(uintptr_t)(why != NULL ? why : sluice_error_text(code));
    e.retry_after_ms = 100;
    size_t len = 0;
    void *frame = frame_encode(FRAME_ERROR, correlation, &e, 0, &len);
    reply(arg, frame, len);
}

void node_control(struct node_shared *shared, uint8_t kind, uint64_t correlation, const void *message, size_t len, bool from_peer, const struct control_as *as, control_reply reply, void *arg)
{
    struct node *n = container_of(shared, struct node, shared);
    if (n->controller != NULL) {
        controller_request(n->controller, kind, correlation, message, len, from_peer, as, reply, arg);
    } else if (n->phase >= NODE_PHASE_STOPPING) {
        answer_error(correlation, SLUICE_E_SHUTTING_DOWN, NULL, reply, arg);
    } else if (kind == FRAME_FORM && n->formation != NULL) {
        formation_request(n->formation, correlation, message, len, reply, arg);
    } else {
        answer_error(correlation, SLUICE_E_NOT_READY, "the node is starting", reply, arg);
    }
}

struct controller *node_get_controller(struct lane *zero)
{
    return lane_node(zero)->controller;
}

int node_open_task(struct node_shared *shared, const struct caller *caller, const Sluice__Work *m,
                   Sluice__JobTaskReply **out, char err[ERR_MAX])
{
    struct node *n = container_of(shared, struct node, shared);
    return n->controller != NULL ? controller_open_task(n->controller, caller, m, out, err)
                                 : err_code(SLUICE_E_NOT_READY, err, "this node is starting");
}

/* ---- what the lanes tell ---- */

void node_lane_status(struct node *n, unsigned number, unsigned not_caught_up, unsigned lost_copies, bool has_map)
{
    n->not_caught_up[number] = not_caught_up;
    if (lost_copies > n->lost_copies[number]) {
        log_error(&n->shared.log,
                  "the only copy of some shards is damaged; they stay closed, and other shards are "
                  "unaffected",
                  "lane=%u shards=%u todo=\"restore a copy of the whole data directory, or continue "
                  "without it with 'sluice cluster recover'\"",
                  number, lost_copies);
    }
    n->lost_copies[number] = lost_copies;
    n->told[number] = has_map;
    if (n->controller != NULL) {
        controller_replicas_changed(n->controller);
    }
}

/* The node's own life lets it serve. */
static bool is_up(const struct node *n, char why[ERR_MAX])
{
    switch (n->phase) {
    case NODE_PHASE_STARTING:
    case NODE_PHASE_FORMING:
        if (!node_misses_records(n, why)) {
            err_set(why, "forming: %s", n->formation != NULL ? formation_state(n->formation) : "");
        }
        return false;
    case NODE_PHASE_OPENING:
        return err_fail(why, "recovering the journals");
    case NODE_PHASE_RUNNING:
        break;
    default:
        return err_fail(why, "stopping");
    }
    char for_clients[ERR_MAX]; /* filled in any case */
    if (lane_removed(n->shared.lanes[0], for_clients)) {
        return err_fail(why,
                        "node %u was removed from the cluster: stop it. To add it again, run "
                        "'sluice node add', then start it with an empty data directory",
                        n->shared.identity.node_id);
    }
    return true;
}

/* It knows the cluster as it is since this start. */
static bool knows_cluster(const struct node *n, char why[ERR_MAX])
{
    if (n->controller == NULL || controller_leader_node(n->controller) == 0) {
        return err_fail(why, "the controller has no leader");
    }
    if (n->map == NULL) {
        return err_fail(why, "no cluster map yet");
    }
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        if (!n->told[i]) {
            return err_fail(why, "lane %u has no cluster map yet", i);
        }
    }
    if (!node_config_is_settled(n)) {
        return err_fail(why, "comparing this node's settings with the cluster's");
    }
    return true;
}

/* Streams, users and keys belong to an account: under another one a client sees none of them, and no error says why. */
static void tell_of_accounts(const struct node *n)
{
    const char *other = NULL;
    for (unsigned i = 0; i < n->map->n_streams; i++) {
        if (strcmp(cluster_map_at(n->map, i)->account, node_config_settings(n)->account) == 0) {
            return;
        }
        other = cluster_map_at(n->map, i)->account;
    }
    if (other != NULL) {
        log_warn(
            &n->shared.log, "no stream belongs to this node's account: clients see none",
            "account=%s streams=%u of=%s todo=\"if the account setting was changed, restore it\"",
            node_config_settings(n)->account, n->map->n_streams, other);
    }
}

/* The setting `cluster` forms a cluster only from empty folders. A node that ran alone before, as a package's service does, stays alone, and clients would see one cluster for each such node. */
static void tell_of_cluster(const struct node *n)
{
    struct map_node listed[NODES_MAX];
    char err[256];
    int n_listed = formation_parse_cluster(n->shared.settings.cluster, listed, NODES_MAX, err);
    if (n->map->n_nodes == 1 && n_listed > 1) {
        log_warn(&n->shared.log,
                 "this node is a single-node cluster and will not join the other nodes in the "
                 "cluster setting",
                 "folder=\"%s\" todo=\"to join them and discard this node's records, stop it, "
                 "empty the data directory and start it again\"",
                 n->shared.settings.data);
    }
}

static bool lets_users_in(const struct node *n, char why[ERR_MAX])
{
    if (settings_auth(&n->shared.settings) && n->access == NULL) {
        return err_fail(
            why,
            "nobody can log in yet: this node has not confirmed that its users are up to date");
    }
    /* Where auth is switched on node by node, the leader may still be one that has it off and makes no user: the others wait for a while only. */
    bool leads = controller_leader_node(n->controller) == n->shared.identity.node_id;
    if (settings_auth(&n->shared.settings) && !access_has_users(n->access) && (leads || env_now_ms(n->shared.env) - n->started_ms < FIRST_USER_WAIT_MS)) {
        return err_fail(why, "nobody can log in yet: the cluster's first user has not been created "
                             "(if this persists, check the log)");
    }
    return true;
}

/* Its replicas have what others wait for. Later ones, of new streams or moved here, are no concern of those that ask whether this node serves. */
static bool has_records(const struct node *n, char why[ERR_MAX])
{
    unsigned missing = 0, lost = 0;
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        missing += n->came_up ? 0 : n->not_caught_up[i];
        lost += n->lost_copies[i];
    }
    if (lost + missing > 0 && node_misses_records(n, why)) {
        return false;
    }
    if (lost > 0) {
        err_set(why,
                "the only copy of %u shards is damaged on this node (see the log): they stay "
                "closed, and other shards are unaffected; restore a copy of the whole data "
                "directory, or continue without it with 'sluice cluster recover'",
                lost);
    } else if (missing > 0) {
        err_set(why, "%u replicas have not caught up or do not vote yet", missing);
    }
    return lost + missing == 0;
}

bool node_caught_up(struct node *n)
{
    bool current = n->controller != NULL && controller_current(n->controller);
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        current = current && n->told[i] && n->not_caught_up[i] == 0;
    }
    n->caught_up = n->caught_up || n->came_up || current;
    return n->caught_up;
}

bool node_is_running(struct node *n, char why[ERR_MAX])
{
    why[0] = 0;
    if (!is_up(n, why) || (!n->knows_cluster && !knows_cluster(n, why))) {
        return false;
    }
    if (!n->knows_cluster) {
        n->knows_cluster = true;
        tell_of_accounts(n);
        tell_of_cluster(n);
    }
    if (!lets_users_in(n, why) || !has_records(n, why)) {
        return false;
    }
    n->came_up = true;
    return true;
}

/* ---- stopping ---- */

static void audit_closed(void *arg);

static void finish_stop(struct node *n)
{
    if (n->shared.audit != NULL) { /* nobody is left who could write to it */
        struct audit *a = n->shared.audit;
        n->shared.audit = NULL;
        audit_close(a, audit_closed, n);
        return;
    }
    if (node_config_wait_for_save(n, audit_closed) || node_tls_wait_for_job(n, audit_closed)) {
        return;
    }
    n->phase = NODE_PHASE_DONE;
    n->shared.identity.end = IDENTITY_CLEAN;
    int rc = identity_save(n->shared.env, n->shared.settings.data, &n->shared.identity);
    if (rc != 0) {
        log_warn(&n->shared.log, "cannot record the clean shutdown", "reason=\"%s\"",
                 strerror(-rc));
    }
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        if (i > 0 && n->shared.lanes[i]->env != NULL) {
            env_lane_join(n->shared.lanes[i]->env);
        }
        lane_free(n->shared.lanes[i]);
        free(n->last_counters[i]);
    }
    node_replicas_free(n);
    if (n->formation != NULL) {
        formation_close(n->formation);
    }
    if (n->map != NULL) {
        cluster_map_unref(n->map);
    }
    node_tls_close(n);
    access_unref(n->access);
    session_policies_free(n->session_policies);
    node_config_close(n);
    secret_free(n->administrator);
    identity_close(n->shared.env, &n->shared.identity); /* after the lanes: nothing writes any more */
    log_info(&n->shared.log, "stopped", NULL);
    void (*done)(void *) = n->stop_done;
    void *arg = n->stop_arg;
    free(n->shared.memory);
    traffic_board_free(n->shared.traffic);
    free(n);
    if (done != NULL) {
        done(arg);
    }
}

static void audit_closed(void *arg) { finish_stop(arg); }

static void admin_closed(void *arg)
{
    struct node *n = arg;
    n->admin = NULL;
    finish_stop(n);
}

static void peers_closed(void *arg)
{
    struct node *n = arg;
    n->peers = NULL;
    if (n->admin != NULL) {
        admin_close(n->admin, admin_closed, n);
    } else {
        finish_stop(n);
    }
}

static void keys_stopped(void *arg)
{
    struct node *n = arg;
    if (n->peers != NULL) {
        peer_client_close(n->peers, peers_closed, n);
    } else {
        peers_closed(n);
    }
}

void node_lane_closed(struct node *n)
{
    if (++n->lanes_closed == n->shared.n_lanes) {
        struct keys *k = n->keys;
        n->keys = NULL; /* the admin listener still answers */
        keys_stop(k, keys_stopped, n);
    }
}

void node_lane_drained(struct node *n)
{
    if (++n->lanes_drained == n->shared.n_lanes) {
        for (unsigned i = 0; i < n->shared.n_lanes; i++) {
            lane_close(n->shared.lanes[i]);
        }
    }
}

static void controller_closed(void *arg)
{
    struct node *n = arg;
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        lane_drain(n->shared.lanes[i]);
    }
}

static void close_node(struct node *n)
{
    if (n->phase != NODE_PHASE_STOPPING) {
        return;
    }
    n->phase = NODE_PHASE_CLOSING;
    env_timer_close(&n->stop_timer);
    struct controller *c = n->controller;
    n->controller = NULL;
    controller_close(c, controller_closed, n);
}

static void stop_late(struct env_timer *t)
{
    struct node *n = container_of(t, struct node, stop_timer);
    log_warn(&n->shared.log, "timed out transferring shard leadership to other nodes", NULL);
    close_node(n);
}

static void controller_handed_over(void *arg, int status)
{
    struct node *n = arg;
    (void)status;
    close_node(n);
}

static void chronicle_told(void *arg)
{
    struct node *n = arg;
    if (n->phase != NODE_PHASE_STOPPING) {
        return;
    }
    /* The controller's leadership goes last: it placed the others'. */
    struct group *g = groups_find(n->shared.lanes[0]->groups, CONTROLLER_GROUP);
    if (g == NULL || group_role(g) != GROUP_LEADER || n->map == NULL || n->map->n_controller_voters < 2 || group_transfer(g, 0, controller_handed_over, n) != 0) {
        close_node(n);
    }
}

static void usage_told(void *arg)
{
    struct node *n = arg;
    if (n->phase == NODE_PHASE_STOPPING) {
        controller_history_flush(n->controller, chronicle_told, n);
    }
}

void node_lane_quiet(struct node *n)
{
    if (++n->lanes_quiet == n->shared.n_lanes && n->phase == NODE_PHASE_STOPPING) {
        controller_usage_last(n->controller, usage_told, n);
    }
}

/* A node that never came to run has nothing to hand over or to flush. */
static void stop_before_running(struct node *n)
{
    n->phase = NODE_PHASE_DONE;
    void (*done)(void *) = n->stop_done;
    void *arg = n->stop_arg;
    if (done != NULL) {
        done(arg);
    }
}

void node_stop(struct node *n, void (*done)(void *arg), void *arg)
{
    if (n->phase >= NODE_PHASE_STOPPING) {
        return;
    }
    n->stop_done = done;
    n->stop_arg = arg;
    if (n->phase == NODE_PHASE_OPENING) {
        n->stop_wanted = true; /* node_form.c stops as soon as the lanes run */
        return;
    }
    if (n->phase < NODE_PHASE_RUNNING) {
        stop_before_running(n);
        return;
    }
    log_info(&n->shared.log, "stopping", NULL);
    n->phase = NODE_PHASE_STOPPING;
    controller_stopping(n->controller);
    if (n->admin != NULL) {
        admin_stop(n->admin);
    }
    if (env_timer_init(n->shared.env, &n->stop_timer, stop_late) == 0) {
        env_timer_start_ms(&n->stop_timer, n->shared.settings.stop_timeout_ms);
    }
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        lane_stop(n->shared.lanes[i]);
    }
}
