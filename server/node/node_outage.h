/* node_outage.h: reports, in the node's log and readiness, that the controller or some shards have
 * no majority, and which procedure applies. It decides nothing. Lane 0 only. */
#ifndef SLUICE_NODE_OUTAGE_H
#define SLUICE_NODE_OUTAGE_H

#include <stdint.h>

#include "proto/util/err.h"

struct node;

enum outage_kind { OUTAGE_NONE, OUTAGE_OF_SHARDS, OUTAGE_OF_CONTROLLER };

struct node_outage {
    enum outage_kind sampled;   /* by the last scan */
    enum outage_kind confirmed; /* by the last two scans */
    enum outage_kind logged;
    unsigned shards;
    uint64_t scan_after_ms, log_after_ms;
};

/* Runs at each tick of a running node. */
void node_outage_tick(struct node *n, uint64_t now_ms);
/* Appends the outage and its remedy to the reasons of a readiness check, if there is one. */
void node_outage_describe(const struct node *n, char text[ERR_MAX]);

#endif
