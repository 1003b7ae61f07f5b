/* Counts and logs what a table does without a client's request. */
#ifndef SLUICE_KAFKA_GROUPS_EVENTS_H
#define SLUICE_KAFKA_GROUPS_EVENTS_H

#include "server/kafka/groups/table.h"
#include "server/log.h"

struct lane;

struct kafka_event_log {
    struct lane *lane;
    struct log_limit limits[KAFKA_EVENT_KINDS];
};

/* Implements kafka_groups.report. `arg` is a struct kafka_event_log. */
void kafka_event_log_report(void *arg, const struct kafka_group *g, enum kafka_group_event event,
                            const char *topic);

#endif
