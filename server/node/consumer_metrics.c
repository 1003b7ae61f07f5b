/* See consumer_metrics.h. */
#include "server/node/consumer_metrics.h"

#include <inttypes.h>

#include "proto/base.h"

static void print_head(struct strbuf *t, const char *name, const char *help)
{
    strbuf_printf(t, "# HELP sluice_%s %s\n# TYPE sluice_%s gauge\n", name, help, name);
}

static void print_gauge(struct strbuf *t, const char *name, const char *help, uint64_t value)
{
    print_head(t, name, help);
    strbuf_printf(t, "sluice_%s %" PRIu64 "\n", name, value);
}

/* X(field, condition, "name", "help"): a gauge for each application `a` that this node leads. */
#define APPLICATION_METRICS(X) \
    X(workers, a->is_consumer, "application_workers", \
      "Live consumer instances of the application.") \
    X(held, a->is_consumer, "application_leases", \
      "Shards leased by the application's consumer instances.") \
    X(free, a->is_consumer, "application_leases_free", \
      "Shards that are ready to be read but are not leased by any of the application's consumer " \
      "instances.") \
    X(records, a->has_lag, "application_lag_records", \
      "Records that the application has not checkpointed yet, across all its shards. Absent " \
      "while " \
      "it is unknown whether there are any.") \
    X(undecided, a->has_lag, "application_undecided_records", \
      "Records that the application cannot read yet because of an open transaction. They do not " \
      "count as lag.")

void consumer_metrics_print_applications(struct strbuf *t, const struct node_metrics *m)
{
    size_t n = min_u64(m->n_applications, m->applications_max);
    print_gauge(t, "applications", "Applications whose Raft group this node leads.",
                m->n_applications);
#define X(field, condition, metric, help) \
    print_head(t, metric, help); \
    for (size_t i = 0; i < n; i++) { \
        const struct application_stats *a = &m->applications[i]; \
        if (condition) { \
            strbuf_printf(t, "sluice_%s{application=\"%s\",account=\"%s\"} %" PRIu64 "\n", metric, \
                          a->name, a->account, a->field); \
        } \
    }
    APPLICATION_METRICS(X)
#undef X
    print_head(t, "application_lag_seconds",
               "Age of the oldest record that the application has not checkpointed yet.");
    for (size_t i = 0; i < n; i++) {
        const struct application_stats *a = &m->applications[i];
        if (a->has_lag) {
            strbuf_printf(
                t, "sluice_application_lag_seconds{application=\"%s\",account=\"%s\"} %.3f\n",
                a->name, a->account, (double)a->millis / 1e3);
        }
    }
}

/* X("name", condition, format, value, "help"): a gauge for each Kafka consumer group `g`. */
#define KAFKA_GROUP_METRICS(X) \
    X("kafka_group_members", true, "%" PRIu64, g->members, "Members of the Kafka consumer group.") \
    X("kafka_group_generation", true, "%" PRIu64, g->generation, \
      "Generation or epoch of the Kafka consumer group. It increases with each rebalance.") \
    X("kafka_group_lag_records", g->lag_known, "%" PRIu64, g->records_behind, \
      "Records after the committed offsets of the Kafka consumer group. Absent while it is " \
      "unknown whether any records wait.") \
    X("kafka_group_lag_seconds", g->lag_known, "%.3f", (double)g->millis_behind / 1e3, \
      "Age of the oldest record that the Kafka consumer group has not committed yet.") \
    X("kafka_group_lag_retention_ratio", g->lag_known, "%.3f", \
      (double)g->retention_permille / 1e3, \
      "Highest age of a record that the Kafka consumer group has not committed yet, relative to " \
      "its stream's retention. At 1, records expire unread.") \
    X("kafka_group_lag_unknown_partitions", true, "%" PRIu64, g->unknown_partitions, \
      "Partitions of the Kafka consumer group's topics that have records but no committed " \
      "offset, whose committed offset is beyond their end, or that cannot be reached.") \
    X("kafka_group_undecided_records", g->lag_known, "%" PRIu64, g->records_undecided, \
      "Records after the group's offsets that an open transaction holds back. They do not count " \
      "as lag.")

void consumer_metrics_print_groups(struct strbuf *t, const struct kafka_group_stats *s,
                                   size_t limit)
{
    print_gauge(t, "kafka_groups", "Kafka consumer groups that this node coordinates.", s->groups);
    print_gauge(
        t, "kafka_groups_provisional",
        "Kafka consumer groups whose offsets a full coordinator may evict while they are idle.",
        s->provisional_groups);
    print_gauge(t, "kafka_coordinator_used_percent",
                "Used capacity of this node's fullest coordinator of Kafka consumer groups.",
                s->fullest_percent);
#define X(metric, condition, format, value, help) \
    print_head(t, metric, help); \
    for (size_t i = 0; i < min_u64(s->n_samples, limit); i++) { \
        const struct kafka_group_sample *g = &s->samples[i]; \
        if (condition) { \
            strbuf_printf(t, "sluice_" metric "{group=\"%s\",account=\"%s\"} " format "\n", \
                          g->label, g->account, value); \
        } \
    }
    KAFKA_GROUP_METRICS(X)
#undef X
    print_head(t, "kafka_group_pauses_scaling",
               "1 for each on-demand stream whose scaling the Kafka consumer group's offsets "
               "pause, up to eight for a group.");
    for (size_t i = 0; i < min_u64(s->n_samples, limit); i++) {
        const struct kafka_group_sample *g = &s->samples[i];
        for (size_t k = 0; k < g->n_paused; k++) {
            strbuf_printf(t,
                          "sluice_kafka_group_pauses_scaling{group=\"%s\",account=\"%s\","
                          "stream=\"%s\"} 1\n",
                          g->label, g->account, g->paused[k]);
        }
    }
}
