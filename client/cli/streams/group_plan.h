/* group_plan.h: computes a Kafka group's new offsets in the command, for `group reset --shift` and
 * `--dry-run`. A reset to a position is computed by the node (server/kafka/groups). */
#ifndef SLUICE_CLI_GROUP_PLAN_H
#define SLUICE_CLI_GROUP_PLAN_H

#include "client/cli/cli.h"

struct group_move {
    char *stream;
    uint32_t partition;
    int64_t from, to; /* Kafka offsets; -1: none, or unknown */
};

struct group_plan {
    /* The caller sets these, and zeroes the rest. */
    const char *group, *stream;     /* `stream` is "" for all streams of the group */
    const Sluice__Position *starts; /* one position, or offsets of partitions; NULL for `shift` */
    bool by_arrival;                /* a time in `starts` is not a producer timestamp */
    size_t n_starts;
    int64_t shift;

    struct group_move *moves;
    size_t n_moves;
    uint32_t n_members;
};

/* Fills in the moves. Returns the exit status. Call group_plan_free() either way. */
int group_plan_make(struct cli *c, struct group_plan *plan);
int group_plan_print(struct cli *c, const struct group_plan *plan);
void group_plan_free(struct group_plan *plan);

#endif
