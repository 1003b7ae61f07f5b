/* What the commands of `sluice migrate` share: the selected topics, on both sides. */
#ifndef SLUICE_MIGRATE_H
#define SLUICE_MIGRATE_H

#include <inttypes.h>

#include "client/cli/cli.h"
#include "client/cli/migrate/source.h"

/* clang-format off */
#define MIGRATE_SOURCE_OPTIONS \
    {"source", "LIST", "Kafka's bootstrap servers as HOST:PORT,..."}, \
    {"source-config", "FILE", "properties of a Kafka client, such as those for TLS and SASL"}
#define MIGRATE_TARGET_OPTIONS \
    {"target", "LIST", "Sluice's Kafka listeners as HOST:PORT,..."}, \
    {"target-config", "FILE", "properties of a Kafka client for Sluice"}
#define MIGRATE_OPTIONS(topic_default) \
    MIGRATE_SOURCE_OPTIONS, \
    {"topic", "PATTERN", "a topic's name, with * and ? as wildcards; can be repeated " \
                         topic_default, CLI_REPEATABLE}, \
    {"exclude", "PATTERN", "omit these topics; can be repeated", CLI_REPEATABLE}
/* clang-format on */
#define MIGRATE_ALL_TOPICS "(default: all that do not begin with two underscores)"

/* Tags of a stream. The first has the two numbers of a `struct caught_up` (copy.h). The second
 * has the source's id and the sum of its ends when the migration was finished. The third is
 * "running" until the copy has caught up for the first time, and then "done". */
#define MIGRATE_TAG_CAUGHT_UP "migration-caught-up"
#define MIGRATE_TAG_FINISHED "migrated-from"
#define MIGRATE_TAG_FIRST_COPY "migration-first-copy"

struct migrate_topic {
    struct source_topic source;
    Sluice__StreamReply *description; /* NULL until the stream has been found */
    Sluice__StreamInfo *stream;       /* in the description */
    bool finished;
    struct topic_copy *copy;           /* only in `copy` */
    Sluice__MigrationProgress *report; /* that migrate_describe() sends, or NULL */
};

struct migration {
    struct cli *cli;
    struct kafka_source source;
    struct source_topic **topics; /* each in a migrate_topic; none is ever removed */
    size_t n_topics, capacity;
    uint64_t deadline_ms; /* of --timeout, on the clock of migrate_now_ms() */
};

static inline struct migrate_topic *migrate_topic_at(const struct migration *m, size_t i)
{
    return container_of(m->topics[i], struct migrate_topic, source);
}

/* ---- migrate.c ---- */

/* Connects to both sides, selects the topics and calls `run`. Returns the exit status. */
int migrate_run(struct cli *c, int (*run)(struct migration *m));
/* Adds the source's new topics, and updates the partitions, settings and ranges of all. */
bool migrate_refresh(struct migration *m, char err[ERR_MAX]);
/* Returns true if the name matches one of the option's patterns. */
bool migrate_matches(const struct cli *c, const char *option, const char *name);
/* Returns true if --topic and --exclude select a topic of this name. */
bool migrate_is_selected(const struct cli *c, const char *name);
bool migrate_is_compacted(const struct migrate_topic *t);
/* Returns a setting of the source's topic, or `otherwise` unless it is a natural number. */
uint64_t migrate_get_number(const struct migrate_topic *t, const char *name, uint64_t otherwise);
/* Returns the source's retention.ms or retention.bytes, or UINT64_MAX if it has no such limit. */
uint64_t migrate_get_limit(const struct migrate_topic *t, const char *name);
/* Returns the sum of the ends of the source's partitions. */
uint64_t migrate_sum_ends(const struct migrate_topic *t);
/* Returns the time on a monotonic clock. */
uint64_t migrate_now_ms(const struct migration *m);
/* Prints a message about a partition or SOURCE_ALL_PARTITIONS. Returns CLI_FAILED. */
int migrate_report(const struct migrate_topic *t, int64_t partition, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- stream.c: requests to Sluice ----
 *
 * Functions with `err` run the event loop, and return 0 or a SLUICE_E_ code with a message. Offsets
 * are Kafka's. */

/* Returns true if a step that has failed with this code may succeed when it is started again. */
bool migrate_may_retry(int code);
/* Writes the message for a failed request, and returns the code. */
int migrate_explain(int code, const char *detail, char err[ERR_MAX]);
/* Sends a request. `o` and `reply` may be NULL. */
int migrate_request(struct migration *m, enum frame_kind kind, const ProtobufCMessage *message,
                    const struct sluice_call_options *o, void *reply, char err[ERR_MAX]);
/* Describes the stream. Returns REFUSED unless it is a copy of the source's topic (M8), or if the
 * source has received records after `finish` (M10). */
int migrate_describe(struct migration *m, struct migrate_topic *t, char err[ERR_MAX]);
/* Returns a tag of the described stream, or "". */
const char *migrate_get_tag(const struct migrate_topic *t, const char *key);
int migrate_set_tag(struct migration *m, const struct migrate_topic *t, const char *key,
                    const char *value, char err[ERR_MAX]);
/* Returns the partition's open shard in the description, or NULL if it has none yet. */
const Sluice__ShardInfo *migrate_find_shard(const struct migrate_topic *t, uint32_t partition);

struct migrate_position {
    uint64_t log_start, end; /* only compacted records can precede log_start */
    uint64_t settings_version;
};
/* Queries a shard's leader. Returns NOT_READY if `shard` is NULL. */
int migrate_query_shard(struct migration *m, const struct migrate_topic *t,
                        const Sluice__ShardInfo *shard, struct migrate_position *out,
                        char err[ERR_MAX]);
/* Waits until the copy has reached the offset, or --timeout is over. `whose` begins the message, as
 * in "the group is". */
int migrate_await_offset(struct migration *m, struct migrate_topic *t, uint32_t partition,
                         uint64_t offset, const char *whose, char err[ERR_MAX]);
/* Commits an offset for a group without members. */
int migrate_set_offset(struct migration *m, const char *group, const struct rd_partition *to,
                       char err[ERR_MAX]);
/* Moves the partition's start to the offset, unless the cleanup policy is `compact` alone. */
int migrate_trim(struct migration *m, const struct migrate_topic *t, uint32_t partition,
                 uint64_t offset, char err[ERR_MAX]);

#endif
