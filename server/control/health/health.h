/* health.h: the controller's part that checks the cluster's health. Requests and metrics get the
 * same evaluation (health_rules.h). Lane 0 only. */
#ifndef SLUICE_CONTROL_HEALTH_H
#define SLUICE_CONTROL_HEALTH_H

#include <stdint.h>

struct call;
struct controller;
struct strbuf;

/* Serves CLUSTER_CHECK. The status is UNKNOWN unless a quorum has confirmed this node as leader. */
void health_serve_check(struct call *call);

struct health_stats {
    unsigned status;                       /* a Sluice__ClusterCheckReply__Status */
    uint64_t findings;                     /* 1 << enum health_kind */
    uint64_t leaderless, under_replicated; /* shards */
    uint64_t migration_lag, migration_contact_age_s;
};
void health_get_stats(struct controller *c, struct health_stats *out);
/* Appends the metrics in Prometheus's text format. */
void health_print_stats(const struct health_stats *stats, struct strbuf *text);

/* Runs at each of the controller's ticks while this node leads. */
void health_tick(struct controller *c);
/* Frees the state of a leadership. */
void health_close(struct controller *c);

#endif
