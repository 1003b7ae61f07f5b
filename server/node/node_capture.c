/* node_capture.c: has every lane write its tails for a round of the backup, and merges the results
 * on lane 0. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"

struct node_capture {
    unsigned lanes_left;
    struct backup_table captured;
    char error[ERR_MAX];
    capture_done done;
    void *arg;
};

struct lane_capture {
    struct node_capture *all;
    struct lane *zero;
    struct capture_request request;
    struct out_buffer floors;
    struct backup_table captured;
    char error[ERR_MAX];
};

static void merge_on_lane_zero(struct lane *zero, void *arg)
{
    (void)zero;
    struct lane_capture *part = arg;
    struct node_capture *all = part->all;
    for (size_t i = 0; i < part->captured.n; i++) {
        backup_table_add(&all->captured, &part->captured.v[i]);
    }
    if (part->error[0] != '\0') {
        err_set(all->error, "%s", part->error);
    }
    backup_table_deinit(&part->captured);
    out_free(&part->floors);
    free(part);
    if (--all->lanes_left == 0) {
        all->done(all->arg, &all->captured, all->error);
        free(all);
    }
}

static void on_captured(void *arg, struct backup_table *captured, const char *error)
{
    struct lane_capture *part = arg;
    part->captured = *captured;
    err_set(part->error, "%s", error);
    lane_run(part->zero, merge_on_lane_zero, part);
}

static void capture_on_lane(struct lane *l, void *arg)
{
    struct lane_capture *part = arg;
    tail_capture_start(l, &part->request, on_captured, part);
}

void node_capture(void *node, const struct capture_request *r, capture_done done, void *arg)
{
    struct node *n = node;
    struct node_capture *all = xmalloc(sizeof *all);
    *all = (struct node_capture){.lanes_left = n->shared.n_lanes, .done = done, .arg = arg};
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        struct lane_capture *part = xmalloc(sizeof *part);
        *part = (struct lane_capture){.all = all, .zero = n->shared.lanes[0], .request = *r};
        out_bytes(&part->floors, r->floors, r->floors_len);
        part->request.floors = part->floors.data;
        lane_run(n->shared.lanes[i], capture_on_lane, part);
    }
}
