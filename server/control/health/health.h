/* health.h: the controller's part that checks the cluster's health. Lane 0 only. */
#ifndef SLUICE_CONTROL_HEALTH_H
#define SLUICE_CONTROL_HEALTH_H

struct call;

/* Serves CLUSTER_CHECK. The status is UNKNOWN unless a quorum has confirmed this node as leader. */
void health_serve_check(struct call *call);

#endif
