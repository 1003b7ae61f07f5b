/* log_target.h: the log group of a job, from the settings that it received through an AWS API:
 * a function's LoggingConfig, or the CloudWatchLoggingOptions of a delivery's destination. */
#ifndef SLUICE_PROTO_LOG_TARGET_H
#define SLUICE_PROTO_LOG_TARGET_H

#include "proto/log_group.h"

enum { LOG_LEVEL_NAME_SIZE = 8 };

struct log_target {
    char group[LOG_NAME_MAX + 1];
    bool custom_group;             /* a function's group is not the default one */
    char stream[LOG_NAME_MAX + 1]; /* of a delivery */
    bool json;                     /* a function's LogFormat is JSON, and the levels apply */
    char application_level[LOG_LEVEL_NAME_SIZE], system_level[LOG_LEVEL_NAME_SIZE];
};

/* Fills `out` for the function with this name. The default group is /aws/lambda/NAME. */
void log_target_of_function(const char *name, const Sluice__Function *f, struct log_target *out);
/* Fills `out`. Returns false if the delivery's logging is disabled or lacks valid names. */
bool log_target_of_delivery(const Sluice__Delivery *d, struct log_target *out);

#endif
