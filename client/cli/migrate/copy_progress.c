/* See copy.h. This file measures the copy's progress, for its output and for the cluster. */
#include "client/cli/migrate/copy.h"

uint64_t copy_count_lag(const struct migrate_topic *t)
{
    uint64_t lag = 0;
    for (uint32_t p = 0; p < t->source.n_partitions && !t->finished; p++) {
        const struct source_range *range = &t->source.ranges[p];
        bool is_open = t->copy != NULL && p < t->copy->n_partitions;
        uint64_t copied = max_u64(range->start, is_open ? t->copy->partitions[p]->copied : 0);
        lag += range->end - min_u64(copied, range->end);
    }
    return lag;
}

bool copy_is_lag_known(const struct migrate_topic *t)
{
    for (uint32_t p = 0; p < t->source.n_partitions && !t->finished; p++) {
        if (t->source.ranges[p].leaderless) {
            return false;
        }
    }
    return true;
}

static json_t *format_lag_json(bool known, uint64_t lag)
{
    return known ? json_integer((json_int_t)lag) : json_null();
}

static void count_topic(const struct migrate_topic *t, struct copy_counts *n)
{
    const struct topic_copy *copy = t->copy;
    for (uint32_t i = 0; i < max_u64(t->source.n_partitions, 1); i++) {
        const struct partition_copy *p =
            copy != NULL && i < copy->n_partitions ? copy->partitions[i] : NULL;
        bool stopped = (copy != NULL && copy->stopped) || (p != NULL && p->stopped);
        bool reached =
            p != NULL && p->cursor.topic != NULL && p->overlap.passed && p->copied >= p->goal;
        n->all++;
        n->stopped += stopped;
        n->stalled += !stopped && !t->finished && p != NULL && copy_partition_is_stalled(p);
        n->behind += !stopped && !t->finished && !reached;
    }
}

struct copy_counts copy_count_partitions(const struct migration *m)
{
    struct copy_counts n = {0};
    for (size_t i = 0; i < m->n_topics; i++) {
        count_topic(migrate_topic_at(m, i), &n);
    }
    return n;
}

void copy_print_progress(const struct copier *c, double bytes_per_s)
{
    const struct migration *m = c->migration;
    json_t *topics = json_array();
    uint64_t lag = 0;
    bool known = true;
    size_t finished = 0;
    for (size_t i = 0; i < m->n_topics; i++) {
        const struct migrate_topic *t = migrate_topic_at(m, i);
        struct copy_counts n = {0};
        count_topic(t, &n);
        lag += copy_count_lag(t);
        finished += t->finished;
        known = known && copy_is_lag_known(t);
        json_array_append_new(
            topics, json_pack("{s:s, s:o, s:i, s:i, s:b}", "topic", t->source.name, "lag",
                              format_lag_json(copy_is_lag_known(t), copy_count_lag(t)), "stopped",
                              (int)n.stopped, "stalled", (int)n.stalled, "finished", t->finished));
    }
    struct copy_counts n = copy_count_partitions(m);
    char size[32], rate[32], number[32];
    if (m->cli->json) {
        cli_print_json(json_pack("{s:I, s:I, s:o, s:i, s:O}", "records", (json_int_t)c->records,
                                 "bytes", (json_int_t)c->bytes, "lag", format_lag_json(known, lag),
                                 "stopped", (int)n.stopped, "topics", topics));
    } else {
        snprintf(number, sizeof number, "%" PRIu64, lag);
        printf("copied %" PRIu64 " records (%s, %s/s); lag %s; %u of %u partitions "
               "stopped; %zu of %zu topics finished\n",
               c->records, cli_bytes((double)c->bytes, size), cli_bytes(bytes_per_s, rate),
               known ? number : "unknown", n.stopped, n.all, finished, m->n_topics);
    }
    json_decref(topics);
    fflush(stdout);
}

void copy_fill_report(const struct migrate_topic *t, Sluice__MigrationProgress *out)
{
    struct copy_counts n = {0};
    count_topic(t, &n);
    sluice__migration_progress__init(out);
    out->lag_known = copy_is_lag_known(t) && t->copy->n_partitions > 0 && !t->copy->stopped;
    out->lag = out->lag_known ? copy_count_lag(t) : 0;
    out->stalled_partitions = n.stopped + n.stalled;
}
