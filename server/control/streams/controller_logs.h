/* controller_logs.h: the controller's handlers for log groups and for the metrics of jobs. */
#ifndef SLUICE_CONTROLLER_LOGS_H
#define SLUICE_CONTROLLER_LOGS_H

#include "server/control/controller_impl.h"

/* Validates a LogGroupChange. Returns 0, or an error code and sets *err. */
int check_log_group_change(struct call *call, const Sluice__LogGroupChange *m, const char **err);
/* Applies a LogGroupChange, on the leader. */
void lead_log_group_change(struct call *call);
/* Replies to a LogGroupList from this node's map. */
void read_log_groups(struct call *call);
/* Creates the index of each log group, and deletes it after the group. */
void reconcile_log_groups(struct controller *c, const struct cluster_map *map);
/* Adds a JobMetrics request to this node's measurements. */
void record_job_metrics(struct call *call);

#endif
