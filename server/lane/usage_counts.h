/* usage_counts.h: a lane's usage counters since the node started, per stream and registered
 * consumer. The counters only grow; the controller's ledger adds up the differences
 * (server/state/usage/usage_ledger.h). Use only on the lane's thread. */
#ifndef SLUICE_USAGE_COUNTS_H
#define SLUICE_USAGE_COUNTS_H

#include "proto/util/id_table.h"
#include "server/state/cluster_map.h"
#include "server/state/usage/usage_report.h"

enum { USAGE_RETAINED_REPORTS = 60 };

/* The counters of one stream or consumer. Code that updates them holds a reference, counted in
 * `users`. */
struct usage_entry {
    struct usage_count count;
    unsigned users;
    /* number of snapshots taken since the entry lost its users and left the cluster map */
    unsigned reports_since_removal;
};
struct usage_counts {
    struct id_table entries;
};

/* Returns the entry of a stream and consumer, creating it if necessary, and acquires a reference to
 * it. */
struct usage_entry *usage_counts_hold(struct usage_counts *u, const uint8_t stream[16],
                                      uint64_t consumer);
/* Releases the reference in *e, if any, and sets *e to NULL. */
void usage_counts_release(struct usage_entry **e);
/* Returns a malloc'ed copy of all *n counters. An unused entry that is no longer in `map` (may be
 * NULL) is freed after USAGE_RETAINED_REPORTS snapshots, by when its final value should have
 * reached the ledger. */
struct usage_count *usage_counts_snapshot(struct usage_counts *u, const struct cluster_map *map,
                                          size_t *n);
void usage_counts_deinit(struct usage_counts *u);

#endif
