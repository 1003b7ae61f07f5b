/* node_disk.c: lanes that can take no records, as their disk is full or files cannot be opened: told in the log, with the node's readiness, and to the controller, which lets others lead. */
#include <stdio.h>

#include "proto/util/err.h"
#include "server/node/node_impl.h"

static enum journal_trouble trouble_of(const struct node *n)
{
    enum journal_trouble trouble = JOURNAL_WELL;
    for (unsigned i = 0; i < n->shared.n_lanes && trouble == JOURNAL_WELL; i++) {
        trouble = n->disk_trouble[i];
    }
    return trouble;
}

bool node_disk_full(const struct node *n) { return trouble_of(n) != JOURNAL_WELL; }

bool node_disk_why(const struct node *n, char why[ERR_MAX])
{
    enum journal_trouble trouble = trouble_of(n);
    uint64_t left = 0;
    if (trouble == JOURNAL_NO_DESCRIPTOR) {
        err_set(why, "this process can open no more files, nor take connections: raise its limit "
                     "of descriptors (LimitNOFILE, ulimit -n)");
    } else if (trouble == JOURNAL_NO_SPACE) {
        env_disk_free(n->shared.env, n->shared.settings.data, &left);
        err_set(why,
                "records are refused, as the disk of %.80s is full (%llu MiB free, disk-reserve "
                "%llu MiB): delete streams, lower their retention, or free space",
                n->shared.settings.data, (unsigned long long)left >> 20,
                (unsigned long long)n->shared.settings.disk_reserve >> 20);
    }
    return trouble != JOURNAL_WELL;
}

void node_lane_disk(struct node *n, unsigned lane, enum journal_trouble trouble)
{
    enum journal_trouble before = trouble_of(n);
    n->disk_trouble[lane] = trouble;
    char why[ERR_MAX], reason[256];
    if (trouble_of(n) != before && node_disk_why(n, why)) {
        log_warn(&n->shared.log, "this node should lead no shard", "folder=\"%s\" reason=\"%s\"", n->shared.settings.data, log_quoted(reason, sizeof reason, why));
    } else if (trouble_of(n) != before) {
        log_info(&n->shared.log, "this node has room for records again", "folder=\"%s\"", n->shared.settings.data);
    }
}
