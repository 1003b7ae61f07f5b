/* A cluster that is read through librdkafka: the source of a migration, or the copy in `verify`.
 * All functions block, and do not run the command's event loop. */
#ifndef SLUICE_MIGRATE_SOURCE_H
#define SLUICE_MIGRATE_SOURCE_H

#include "client/cli/cli.h"
#include "client/cli/migrate/rdkafka.h"
#include "proto/migration.h"
#include "proto/util/id_table.h"
#include "proto/util/strbuf.h"

enum { SOURCE_TIMEOUT_MS = 15000, SOURCE_ALL_PARTITIONS = -1 };

struct kafka_source {
    const char *role; /* "source" or "target" */
    struct rdkafka rd;
    /* Queries have a client of their own, because they would wait for the reader's long polls. */
    void *admin, *results, *options;
    void *reader, *messages;
    struct id_table cursors;
    struct rd_message *message;
    struct strbuf headers;
    char cluster_id[128];
    char last_error[ERR_MAX / 2]; /* of a connection */
    bool login_failed;
};

/* Connects as the options --ROLE and --ROLE-config specify. Returns the exit status. Call
 * source_close() in any case. */
int source_open(struct kafka_source *s, struct cli *c, const char *role);
void source_close(struct kafka_source *s);

/* ---- reading (source.c) ---- */

/* Reads the committed records of one partition. All zero means stopped. */
struct migrate_cursor {
    void *topic;
    uint32_t partition;
};

/* After an error, the cursor must be stopped, because librdkafka skips what it cannot read. */
enum source_event_kind { SOURCE_RECORD, SOURCE_END, SOURCE_ERROR, SOURCE_PERMANENT_ERROR };

struct source_event {
    enum source_event_kind kind;
    struct migrate_cursor *cursor;
    /* The record has Kafka's key. SOURCE_END sets only the offset: the current stable end. */
    struct batch_record record;
    struct batch_extras extras;
    const char *error;
};

void source_start(struct kafka_source *s, struct migrate_cursor *cursor, const char *topic,
                  uint32_t partition, uint64_t offset);
/* Does nothing if the cursor is stopped. */
void source_stop(struct kafka_source *s, struct migrate_cursor *cursor);
/* Lets started cursors find new partitions now, instead of after minutes. */
void source_find_leaders(struct kafka_source *s);
/* Returns the next event of any cursor, valid until the next call, or false after the timeout. */
bool source_read(struct kafka_source *s, int timeout_ms, struct source_event *out);

/* ---- queries (source_admin.c) ---- */

#define SOURCE_NO_LEADER "the partition has no leader in the source"

struct source_range {
    uint64_t start, stable, end; /* records from `stable` on wait for an open transaction */
    bool leaderless;             /* the offsets are outdated, or were never queried */
};

struct source_topic {
    char *name;
    char id[MIGRATION_SOURCE_MAX]; /* CLUSTER/TOPIC, as first seen */
    const char *lost;              /* why the topic can no longer be read, or NULL */
    uint32_t n_partitions;
    struct source_range *ranges;
    json_t *settings; /* those that a copy should have, as strings */
};

/* Returns an array with the names of all topics, or NULL. */
json_t *source_list_topics(struct kafka_source *s, char err[ERR_MAX]);
/* Sets each topic's id and partitions, or `lost`. New partitions have empty ranges. */
bool source_describe(struct kafka_source *s, struct source_topic **topics, size_t n,
                     char err[ERR_MAX]);
/* Sets each topic's settings, or `lost`. */
bool source_query_settings(struct kafka_source *s, struct source_topic **topics, size_t n,
                           char err[ERR_MAX]);
/* Sets the range of this partition in each topic that is not lost. SOURCE_ALL_PARTITIONS omits
 * those that were described as leaderless, because one would fail the whole query. */
bool source_query_ranges(struct kafka_source *s, struct source_topic **topics, size_t n,
                         int64_t partition, char err[ERR_MAX]);
/* Returns an object in which each consumer group is true if it has no members, or NULL. */
json_t *source_list_groups(struct kafka_source *s, char err[ERR_MAX]);
/* Returns a group's committed offsets, or NULL. The caller destroys *event, which owns them. */
const struct rd_partitions *source_query_group(struct kafka_source *s, const char *group,
                                               void **event, char err[ERR_MAX]);
/* Returns an event for DescribeAcls_result_acls(), or NULL. The caller destroys it. */
void *source_query_acls(struct kafka_source *s, char err[ERR_MAX]);
/* Returns an event for CreateAcls_result_acls(), or NULL if the outcome is unknown. */
void *source_create_acls(struct kafka_source *s, void **bindings, size_t n, char err[ERR_MAX]);

#endif
