/* Collects the metrics from the tables and their last lag measurements. */
#include "server/kafka/groups/stats.h"

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/paused_streams.h"
#include "server/kafka/groups/summary.h"
#include "server/shard/shard.h"

void kafka_escape_label(const char *name, char *out)
{
    for (; *name != '\0'; name++) {
        if (strchr("\"\\\n", *name) != NULL) {
            *out++ = '\\';
        }
        *out++ = (char)(*name == '\n' ? 'n' : *name);
    }
    *out = '\0';
}

static uint64_t measure_retention_permille(const struct lane *l, const struct kafka_group_row *row)
{
    const struct map_stream *s = cluster_map_stream_by_id(l->map, row->stream_id);
    return s != NULL ? 1000 * row->millis_behind / max_u64(map_stream_retention_ms(s), 1) : 0;
}

static void list_paused_streams(const struct lane *l, const struct kafka_group *g,
                                struct kafka_group_sample *sample)
{
    const struct kafka_group_offset *cursor = NULL;
    const struct map_stream *s;
    while (sample->n_paused < KAFKA_SAMPLE_PAUSED_MAX &&
           (s = kafka_group_next_paused(l, g, &cursor)) != NULL) {
        if (s->on_demand && !map_scaling_limits(s->scaling).ignores_readers) {
            snprintf(sample->paused[sample->n_paused++], sizeof *sample->paused, "%s", s->name);
        }
    }
}

static struct kafka_group_sample sample_group(const struct lane *l, const struct kafka_group *g)
{
    struct kafka_group_sample sample = {.members = g->members.n,
                                        .live = kafka_group_is_live(g),
                                        .generation = (uint64_t)g->generation};
    kafka_escape_label(g->name, sample.label);
    memcpy(sample.account, g->table->account, sizeof sample.account);
    for (size_t i = 0; i < g->n_lags; i++) {
        sample.unknown_partitions += !g->lags[i].lag_known;
        sample.records_undecided += g->lags[i].records_undecided;
        sample.records_behind += g->lags[i].records_behind;
        sample.millis_behind = max_u64(sample.millis_behind, g->lags[i].millis_behind);
        sample.retention_permille =
            max_u64(sample.retention_permille, measure_retention_permille(l, &g->lags[i]));
    }
    list_paused_streams(l, g, &sample);
    sample.lag_known =
        sample.records_behind > 0 || (g->n_lags > 0 && sample.unknown_partitions == 0);
    return sample;
}

static void add_samples(const struct lane *l, bool live, struct out_buffer *samples)
{
    const size_t limit = l->settings.stream_metrics * sizeof(struct kafka_group_sample);
    FOREACH_INTERNAL_SHARD(s, l)
    {
        const struct kafka_groups *t = kafka_coordinator_table(s);
        for (size_t i = 0; t != NULL && i < t->groups.n && samples->len < limit; i++) {
            if (kafka_group_is_live(t->groups.at[i]) == live) {
                const struct kafka_group_sample sample = sample_group(l, t->groups.at[i]);
                out_bytes(samples, &sample, sizeof sample);
            }
        }
    }
}

struct kafka_group_stats kafka_group_stats_collect(const struct lane *l)
{
    struct kafka_group_stats stats = {0};
    FOREACH_INTERNAL_SHARD(s, l)
    {
        const struct kafka_groups *t = kafka_coordinator_table(s);
        if (t == NULL) {
            continue;
        }
        uint64_t percent =
            max_u64(100 * t->bytes / KAFKA_GROUPS_BYTES_MAX, 100 * t->groups.n / KAFKA_GROUPS_MAX);
        stats.fullest_percent = max_u64(stats.fullest_percent, min_u64(percent, 100));
        stats.groups += t->groups.n;
        for (size_t i = 0; i < t->groups.n; i++) {
            stats.provisional_groups += kafka_group_is_provisional(t->groups.at[i]);
        }
    }
    struct out_buffer samples = {0};
    add_samples(l, true, &samples);
    add_samples(l, false, &samples);
    stats.samples = (struct kafka_group_sample *)samples.data;
    stats.n_samples = samples.len / sizeof *stats.samples;
    return stats;
}

static int compare_samples(const void *a, const void *b)
{
    const struct kafka_group_sample *x = a, *y = b;
    int order = x->live != y->live ? y->live - x->live : strcmp(x->label, y->label);
    return order != 0 ? order : strcmp(x->account, y->account);
}

void kafka_group_stats_merge(struct kafka_group_stats *sum, struct kafka_group_stats *part)
{
    sum->groups += part->groups;
    sum->provisional_groups += part->provisional_groups;
    sum->fullest_percent = max_u64(sum->fullest_percent, part->fullest_percent);
    if (part->n_samples > 0) {
        size_t size = sizeof *sum->samples;
        sum->samples = xrealloc(sum->samples, (sum->n_samples + part->n_samples) * size);
        memcpy(sum->samples + sum->n_samples, part->samples, part->n_samples * size);
        sum->n_samples += part->n_samples;
        qsort(sum->samples, sum->n_samples, size, compare_samples);
    }
    free(part->samples);
}
