/* node_membership.c: stops a node whose place in a cluster belongs to another data directory.
 *
 * - A replaced process must not act on a map that was meant for its successor. It would create
 *   replicas under the successor's Raft ids, and two disks would vote as one (F5).
 * - Founders whose disks are all replaced cannot know that their cluster has grown, so they form a
 *   second one. They find out when a member of the former cluster connects. The file
 *   DATA/former-cluster then keeps a restart from serving until the next contact. Only its
 *   existence matters; its contents are for the operator. */
#include "server/node/node_membership.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/node_impl.h"

#define MARKER_NAME "former-cluster"
#define MARKER_ADVICE \
    "To rejoin, list that cluster's nodes in the setting 'cluster' and empty the data directory. " \
    "To keep this cluster instead, stop those nodes and delete DATA/" MARKER_NAME

enum {
    MARKER_PATH_MAX = 1200,
    /* Running members reconnect within seconds. Later, a forgotten node of a cluster that was
     * deliberately rebuilt must not be able to stop all nodes of the new one. */
    NEW_CLUSTER_MS = 30000,
    WARNING_INTERVAL_MS = 3600000
};

void node_stop_as_outdated(struct env *env, const char *reason)
{
    char message[3 * ERR_MAX];
    snprintf(message, sizeof message,
             "%.255s. If it was declared lost, its data is kept for 'sluiced --salvage'. "
             "If another process has taken over this node ID, leave this one stopped. "
             "Otherwise, if most nodes are ready, empty this data directory and let the node "
             "rejoin. If most nodes were restored from snapshots, empty nothing: stop all nodes, "
             "run 'sluiced --salvage' for each, and restore a new cluster from the result (see "
             "'Volume snapshots' in the manual)",
             reason);
    env_fatal(env, ENV_EXIT_IDENTITY, message);
}

bool node_stop_if_replaced(struct node *n, const struct cluster_map *map)
{
    const struct identity *id = &n->shared.identity;
    const struct map_node *own = cluster_map_node(map, id->node_id);
    if (own == NULL || own->incarnation <= id->incarnation) {
        return false;
    }
    char reason[ERR_MAX];
    lane_describe_replaced(id->node_id, id->incarnation, reason);
    log_error(&n->shared.log, "this node was replaced", "by=%s:%u reason=\"%s\"", own->host,
              own->port, reason);
    node_stop_as_outdated(n->shared.env, reason);
    return true;
}

/* ---- a second cluster ---- */

static int open_marker(const struct node *n, unsigned flags, struct env_file **out)
{
    char path[MARKER_PATH_MAX];
    snprintf(path, sizeof path, "%s/" MARKER_NAME, n->shared.settings.data);
    return env_file_open(n->shared.env, path, flags, out);
}

static int write_marker(const struct node *n, const char *reason)
{
    struct env *env = n->shared.env;
    struct env_file *file;
    int rc = open_marker(n, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file);
    if (rc != 0) {
        return rc;
    }
    char line[ERR_MAX + 1];
    snprintf(line, sizeof line, "%s\n", reason);
    rc = env_dir_sync(env, n->shared.settings.data);
    rc = rc == 0 ? env_file_pwrite(env, file, line, strlen(line), 0) : rc;
    rc = rc == 0 ? env_file_sync(env, file) : rc;
    env_file_close(env, file);
    return rc;
}

int node_check_former_cluster(const struct node *n, char err[256])
{
    struct env_file *file;
    int rc = open_marker(n, ENV_OPEN_READ, &file);
    if (rc == -ENOENT) {
        return 0;
    }
    if (rc != 0) {
        snprintf(err, 256, "cannot open DATA/" MARKER_NAME ": %s", strerror(-rc));
        return rc;
    }
    env_file_close(n->shared.env, file);
    snprintf(err, 256, "this node formed a new cluster, but is a member of another cluster. %s",
             MARKER_ADVICE);
    return ENV_EXIT_IDENTITY;
}

/* Returns true if this node's cluster, rather than the caller's, is probably the mistake. */
static bool is_second_cluster(const struct node *n, uint32_t caller)
{
    for (unsigned i = 0; i < n->formed.n_first; i++) {
        if (n->formed.first_nodes[i].id == caller) {
            return false; /* the caller was started on the wrong data directory */
        }
    }
    if (n->formed.n_first == 0 || (n->map != NULL && cluster_map_node(n->map, caller) != NULL)) {
        return false;
    }
    bool is_new = !n->formed.opened && env_now_ms(n->shared.env) - n->formed_ms < NEW_CLUSTER_MS;
    return is_new || (n->map != NULL && n->map->n_nodes == 1);
}

void node_handle_claim(struct lane *zero, void *arg)
{
    struct member_claim claim = *(struct member_claim *)arg;
    free(arg);
    struct node *n = lane_node(zero);
    if (!is_second_cluster(n, claim.node)) {
        return;
    }
    char reason[ERR_MAX];
    err_set(reason,
            "this node formed a new cluster, but is a member of another cluster, whose node "
            "%" PRIu32 " connected from %s. That cluster lacks any records written here. %s",
            claim.node, claim.address, MARKER_ADVICE);
    log_error(&n->shared.log, "this node stops serving", "folder=\"%s\" reason=\"%s\"",
              n->shared.settings.data, reason);
    int rc = write_marker(n, reason);
    if (rc != 0) {
        log_error(&n->shared.log, "cannot write DATA/" MARKER_NAME, "reason=\"%s\"", strerror(-rc));
    }
    env_fatal(n->shared.env, ENV_EXIT_IDENTITY, reason);
}

/* ---- settings that would form one ---- */

bool node_lists_no_peers(const struct node *n, char warning[ERR_MAX])
{
    for (unsigned i = 0; n->map != NULL && formation_alone(n->formation) && i < n->map->n_nodes;
         i++) {
        const struct map_node *peer = &n->map->nodes[i];
        if (peer->id != n->shared.identity.node_id && peer->state != NODE_REMOVED) {
            err_set(warning, "the setting 'cluster' names no other node, so with an empty disk "
                             "this node would form a second cluster: list all nodes there and "
                             "restart it");
            return true;
        }
    }
    return false;
}

void node_warn_of_unlisted_peers(struct node *n)
{
    char warning[ERR_MAX];
    uint64_t now = env_now_ms(n->shared.env);
    if (now >= n->peers_warning_due_ms && node_lists_no_peers(n, warning)) {
        n->peers_warning_due_ms = now + WARNING_INTERVAL_MS;
        log_warn(&n->shared.log, "this node's settings name no peers", "reason=\"%s\"", warning);
    }
}
