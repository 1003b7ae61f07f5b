/* Sends lane 0 the statuses of a lane's replicas, and runs the steps of their retention.
 * lane/lane_walks.h says which replicas are visited when. */
#ifndef SLUICE_LANE_STATUS_H
#define SLUICE_LANE_STATUS_H

struct lane;

/* Sends the statuses that are queued. */
void lane_send_status(struct lane *l);
/* Queues the statuses of the watched replicas. */
void lane_report_watched(struct lane *l);
/* Runs a step of retention for the watched replicas and the next ones of the sweep. */
void lane_sweep(struct lane *l);

#endif
