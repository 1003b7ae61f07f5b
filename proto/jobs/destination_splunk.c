/* destination_splunk.c: deliveries to Splunk's HTTP Event Collector. */
#include "proto/jobs/defaults.h"
#include "proto/jobs/destination.h"

static const char *const collectors[] = {"raw", "event", NULL};

static const struct job_option options[] = {
    {"collector", "TYPE", "Splunk endpoint for the records ('event' needs Splunk's JSON format)",
     "delivery.splunk.collector", .type = &job_type_choice, .title = "the collector",
     .words = collectors},
    {"ack-timeout", "DURATION", "how long to wait for Splunk's indexer acknowledgements",
     "delivery.splunk.ack_timeout_ms", .type = &job_type_duration, .min = 1000, .max = 600000,
     .title = "the acknowledgement timeout", .unit = "ms",
     .default_number = SPLUNK_DEFAULT_ACK_TIMEOUT_MS},
    {0},
};

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    return c->user[0] == '\0' ||
           err_fail(err, "a Splunk connection has no user; its secret is the collector's token");
}

const struct job_destination destination_splunk = {
    .kind = SLUICE__CONNECTION__KIND__SPLUNK,
    .noun = "splunk",
    .title = "Splunk",
    .feature_level = JOB_LEVEL_AWS_RESOURCES,
    .target = {"to", "splunk", "send events to the collector at the connection's address",
               "delivery.splunk", "", .type = &destination_type_plain},
    .options = options,
    .firehose_kind = SLUICE__CONNECTION__KIND__SPLUNK,
    .address = DESTINATION_URL,
    .check_connection = check_connection,
};
