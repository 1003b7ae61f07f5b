/* node_peers.c: the file DATA/peers, with the address at which this node last reached each other
 * node. If the other nodes change their addresses and then this one does too, they cannot find it
 * and its configured list may be entirely outdated. The file then lets it reconnect.
 *
 * The format is that of the setting `cluster`. The file is only a hint, tried after the configured
 * list: it may be missing, outdated or damaged, and it is not synced.
 *
 * Lane 0 also shares these addresses with the other lanes. A lane that a peer lacks receives no
 * connection from it, and so cannot learn by itself that the peer has moved. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/node_impl.h"
#include "server/state/map/long_hosts.h"

static void peers_path(const struct node *n, const char *suffix, char out[1200])
{
    snprintf(out, 1200, "%s/peers%s", n->shared.settings.data, suffix);
}

void node_peers_load(struct node *n)
{
    char name[1200];
    peers_path(n, "", name);
    struct env_file *file;
    if (env_file_open(n->shared.env, name, ENV_OPEN_READ, &file) != 0) {
        return;
    }
    char text[NODE_PEERS_MAX], err[256];
    ssize_t len = env_file_pread(n->shared.env, file, text, sizeof text - 1, 0);
    env_file_close(n->shared.env, file);
    text[len > 0 ? len : 0] = '\0';
    int count = formation_parse_cluster(text, n->reached, NODES_MAX, err);
    n->n_reached = count > 0 ? (unsigned)count : 0;
    snprintf(n->peers_text, sizeof n->peers_text, "%s", text);
}

static int save_peers(const struct node *n)
{
    char name[1200], new_name[1200];
    peers_path(n, "", name);
    peers_path(n, ".new", new_name);
    struct env_file *file;
    int rc = env_file_open(n->shared.env, new_name, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file);
    if (rc != 0) {
        return rc;
    }
    rc = env_file_truncate(n->shared.env, file, 0);
    rc = rc == 0 ? env_file_pwrite(n->shared.env, file, n->peers_text, strlen(n->peers_text), 0)
                 : rc;
    env_file_close(n->shared.env, file);
    return rc == 0 ? env_rename(n->shared.env, new_name, name) : rc;
}

/* node.peers_text does not change while the file is being written. */
struct peers_save {
    struct env_job job;
    struct node *node;
    int rc;
};

static void save_in_helper(struct env_job *job)
{
    struct peers_save *save = container_of(job, struct peers_save, job);
    save->rc = save_peers(save->node);
}

static void on_peers_saved(struct env_job *job)
{
    struct peers_save *save = container_of(job, struct peers_save, job);
    struct node *n = save->node;
    if (save->rc != 0) {
        log_warn(&n->shared.log, "cannot save the addresses of the other nodes",
                 "file=\"%s/peers\" reason=\"%s\"", n->shared.settings.data, strerror(-save->rc));
    }
    free(save);
    n->peers_save = NULL;
    lane_close_step(n->shared.lanes[0]);
}

void node_peers_keep(struct node *n)
{
    char text[NODE_PEERS_MAX] = "";
    size_t len = 0;
    for (unsigned i = 0; n->map != NULL && i < n->map->n_nodes; i++) {
        const struct map_node *m = &n->map->nodes[i];
        struct address at;
        if (m->state != NODE_REMOVED &&
            links_reached(groups_links(n->shared.lanes[0]->groups), m->id, &at) &&
            host_fits_level(at.host, SHORT_NODE_HOST, n->map->level)) {
            char address[ADDRESS_TEXT_MAX];
            len += (size_t)snprintf(text + len, sizeof text - len, "%s%u=%s", len > 0 ? "," : "",
                                    m->id, address_format(&at, address));
        }
    }
    if (len == 0 || n->peers_save != NULL || strcmp(text, n->peers_text) == 0) {
        return;
    }
    memcpy(n->peers_text, text, sizeof text);
    n->peers_save = xcalloc(1, sizeof *n->peers_save);
    n->peers_save->node = n;
    env_job_submit(n->shared.env, ENV_QUEUE_BULK, &n->peers_save->job, save_in_helper,
                   on_peers_saved);
}

struct shared_address {
    uint32_t node;
    struct address at;
};

static void receive_address(struct lane *l, void *arg)
{
    struct shared_address *s = arg;
    if (l->serving && !l->closing && !lane_node_removed(l, s->node)) {
        links_peer_at(groups_links(l->groups), s->node, ADDRESS_RESOLVED, s->at.host, s->at.port);
    }
    free(s);
}

void node_peers_share(void *zero, uint32_t node, const struct address *at)
{
    const struct lane *l = zero;
    for (unsigned i = 1; !l->stopping && !l->closing && i < l->node->n_lanes; i++) {
        struct shared_address *s = xmalloc(sizeof *s);
        *s = (struct shared_address){.node = node, .at = *at};
        lane_run(l->node->lanes[i], receive_address, s);
    }
}
