/* node_disk.c: tracks lanes that cannot accept records because the disk is full or no file can be
 * opened. The condition is logged, affects the node's readiness, and is reported to the controller,
 * which moves leaderships away. */

#include "proto/util/err.h"
#include "server/node/node_impl.h"

static enum journal_trouble first_disk_error(const struct node *n)
{
    enum journal_trouble error = JOURNAL_WELL;
    for (unsigned i = 0; i < n->shared.n_lanes && error == JOURNAL_WELL; i++) {
        error = n->disk_trouble[i];
    }
    return error;
}

uint64_t node_disk_free(const struct node *n)
{
    const struct journal *journal = n->shared.lanes[0]->journal;
    if (journal != NULL) {
        return journal_disk(journal).free;
    }
    uint64_t bytes = 0; /* the lane does not serve, so it may block */
    env_disk_free(n->shared.env, n->shared.settings.data, &bytes);
    return bytes;
}

bool node_disk_full(const struct node *n)
{
    return first_disk_error(n) != JOURNAL_WELL;
}

bool node_disk_why(const struct node *n, char err[ERR_MAX])
{
    enum journal_trouble error = first_disk_error(n);
    if (error == JOURNAL_NO_DESCRIPTOR) {
        err_set(err, "this process cannot open more files or accept connections: raise its file "
                     "descriptor limit (LimitNOFILE, ulimit -n)");
    } else if (error == JOURNAL_NO_SPACE) {
        err_set(err,
                "records are refused because the disk of %.80s is full (%llu MiB free, "
                "disk-reserve %llu MiB): delete streams, lower their retention, or free space",
                n->shared.settings.data, (unsigned long long)node_disk_free(n) >> 20,
                (unsigned long long)n->shared.settings.disk_reserve >> 20);
    }
    return error != JOURNAL_WELL;
}

void node_lane_disk(struct node *n, unsigned lane, enum journal_trouble error)
{
    enum journal_trouble before = first_disk_error(n);
    n->disk_trouble[lane] = error;
    char err[ERR_MAX], reason[256];
    if (first_disk_error(n) != before && node_disk_why(n, err)) {
        log_warn(&n->shared.log, "this node cannot store records and should not lead any shard",
                 "folder=\"%s\" reason=\"%s\"", n->shared.settings.data,
                 log_quoted(reason, sizeof reason, err));
    } else if (first_disk_error(n) != before) {
        log_info(&n->shared.log, "this node can store records again", "folder=\"%s\"",
                 n->shared.settings.data);
    }
}
