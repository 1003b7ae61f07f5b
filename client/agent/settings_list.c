#include "client/agent/settings_list.h"

#include <string.h>

#include "client/agent/settings.h"
#include "proto/util/spelling.h"

#define AGENT(field) offsetof(struct agent_settings, field)
#define FLOW(field) offsetof(struct flow_settings, field)
#define TEXT(name, at) \
    { \
        name, SETTING_TEXT, at, 0, 0, 0, {0}, NULL \
    }
#define NUMBER(name, at, min, max, normal) \
    { \
        name, SETTING_NUMBER, at, min, max, normal, {0}, NULL \
    }
#define WORD(name, at, a, b) \
    { \
        name, SETTING_WORD, at, 0, 0, 0, {a, b}, NULL \
    }
#define OTHER(name) \
    { \
        name, SETTING_OTHER, 0, 0, 0, 0, {0}, NULL \
    }
#define QUIET(name) \
    { \
        name, SETTING_IGNORED, 0, 0, 0, 0, {0}, NULL \
    }
#define VOID(name, err) \
    { \
        name, SETTING_UNSUPPORTED, 0, 0, 0, 0, {0}, err \
    }

static const char roles[] = "the agent authenticates with its certificate or access key, and a "
                            "policy grants its permissions";
static const char classes[] = "Java classes are not supported; use a certificate or an access key";

const struct agent_setting agent_settings_list[] = {
    OTHER("flows"),
    OTHER("files"),
    TEXT("kinesis.endpoint", AGENT(kinesis)),
    TEXT("firehose.endpoint", AGENT(firehose)),
    TEXT("awsAccessKeyId", AGENT(access_key)),
    TEXT("awsSecretAccessKey", AGENT(secret_key)),
    TEXT("checkpointFile", AGENT(checkpoint_file)),
    NUMBER("checkpointTimeToLiveDays", AGENT(checkpoint_days), 1, 3650, 7),
    NUMBER("shutdownTimeoutMillis", AGENT(stop_ms), 0, 3600000, 10000),
    TEXT("metricsFile", AGENT(metrics_file)),
    WORD("compression", AGENT(zstd), "LZ4", "ZSTD"),
    VOID("assumeRoleARN", roles),
    VOID("assumeRoleExternalId", roles),
    VOID("userDefinedCredentialsProvider.classname", classes),
    VOID("userDefinedCredentialsProvider.location", classes),
    QUIET("kinesis.region"),
    QUIET("sts.endpoint"),
    QUIET("sts.region"),
    QUIET("cloudwatch.emitMetrics"),
    QUIET("cloudwatch.endpoint"),
    QUIET("cloudwatch.namespace"),
    QUIET("cloudwatch.tagInstance"),
    QUIET("cloudwatch.metricsBufferTimeMillis"),
    QUIET("cloudwatch.metricsQueueSize"),
    QUIET("log.emitMetrics"),
    QUIET("log.emitInternalMetrics"),
    QUIET("log.statusReportingPeriodSeconds"),
    QUIET("checkpoints.connectionTimeoutSeconds"),
    QUIET("checkpoints.queryTimeoutSeconds"),
    QUIET("maxSendingThreads"),
    QUIET("maxSendingThreadsPerCore"),
    QUIET("sendingThreadsKeepAliveMillis"),
    QUIET("sendingThreadsMaxQueueSize"),
    QUIET("maxConnections"),
    QUIET("connectionTimeoutMillis"),
    QUIET("connectionTTLMillis"),
    QUIET("socketTimeoutMillis"),
    QUIET("useTcpKeepAlive"),
    QUIET("useHttpGzip"),
    QUIET("userAgent"),
    QUIET("userAgentOverride"),
    {.name = NULL}};

const struct agent_setting flow_settings_list[] = {
    OTHER("filePattern"),
    OTHER("excludePattern"),
    OTHER("kinesisStream"),
    OTHER("deliveryStream"),
    WORD("initialPosition", FLOW(from_end), "START_OF_FILE", "END_OF_FILE"),
    WORD("partitionKeyOption", FLOW(deterministic_keys), "RANDOM", "DETERMINISTIC"),
    OTHER("dataProcessingOptions"),
    TEXT("multiLineStartPattern", FLOW(record_start)),
    TEXT("fileFooterPattern", FLOW(footer)),
    NUMBER("skipHeaderLines", FLOW(header_lines), 0, 10000, 0),
    TEXT("truncatedRecordTerminator", FLOW(terminator)),
    NUMBER("aggregatedRecordSizeBytes", FLOW(aggregated_bytes), 0, RECORD_MAX - 1024, 0),
    NUMBER("maxBufferAgeMillis", FLOW(age_ms), 1000, 900000, 60000),
    NUMBER("maxBufferSizeBytes", FLOW(ignored), 1, 5 << 20, 5 << 20),
    NUMBER("maxBufferSizeRecords", FLOW(ignored), 1, 500, 500),
    NUMBER("minTimeBetweenFilePollsMillis", FLOW(poll_ms), 1, 3600000, 100),
    NUMBER("maxTimeBetweenFileTrackerRefreshMillis", FLOW(scan_ms), 1, 3600000, 10000),
    WORD("lineEnds", FLOW(drop_line_ends), "KEEP", "DROP"),
    WORD("encoding", FLOW(as_is), "TEXT", "BYTES"),
    TEXT("charset", FLOW(charset_name)),
    OTHER("containerFormat"),
    QUIET("waitOnFullPublishQueueMillis"),
    QUIET("waitOnEmptyPublishQueueMillis"),
    QUIET("waitOnFullRetryQueueMillis"),
    QUIET("retryInitialBackoffMillis"),
    QUIET("retryMaxBackoffMillis"),
    QUIET("publishQueueCapacity"),
    QUIET("log.emitInternalMetrics"),
    {.name = NULL}};

const char *setting_suggest(const struct agent_setting *list, const char *name)
{
    const char *near = NULL;
    unsigned best = (unsigned)(strlen(name) + 2) / 3;
    for (const struct agent_setting *k = list; k->name != NULL; k++) {
        unsigned d = spelling_distance(name, k->name);
        if (d <= best) {
            best = d;
            near = k->name;
        }
    }
    return near;
}
