/* See transaction_metrics.h. */
#include "server/node/transaction_metrics.h"

#include "server/kafka/groups/stats.h"
#include "server/shard/shard.h"

/* Returns the entry of d's stream, or else a new one, or else the shortest delay. */
static struct transaction_delay *find_entry(struct transaction_metrics *m,
                                            const struct transaction_delay *d)
{
    struct transaction_delay *shortest = m->delays;
    for (struct transaction_delay *e = m->delays; e < m->delays + m->n_delays; e++) {
        if (strcmp(e->stream, d->stream) == 0 && strcmp(e->account, d->account) == 0) {
            return e;
        }
        shortest = e->age_ms < shortest->age_ms ? e : shortest;
    }
    return m->n_delays < TRANSACTION_DELAYS_MAX ? &m->delays[m->n_delays++] : shortest;
}

static void add_delay(struct transaction_metrics *m, const struct transaction_delay *d)
{
    struct transaction_delay *entry = find_entry(m, d);
    if (entry->age_ms < d->age_ms) {
        *entry = *d;
    }
}

static void add_shard_delay(struct transaction_metrics *m, const struct shard *s)
{
    const struct transactions *t = s->state.transactions;
    const struct open_transaction *oldest = NULL;
    for (size_t i = 0; i < t->n_open; i++) {
        if (t->open[i].records > 0 && (oldest == NULL || t->open[i].began_ms < oldest->began_ms)) {
            oldest = &t->open[i];
        }
    }
    const struct map_shard *shard = cluster_map_shard_by_group(s->lane->map, s->group_id);
    uint64_t now_ms = max_u64(env_wall_ms(s->lane->env), s->state.time_ms);
    if (oldest != NULL && shard != NULL && now_ms >= oldest->began_ms + TRANSACTION_DELAY_MIN_MS) {
        struct transaction_delay d = {.age_ms = now_ms - oldest->began_ms};
        memcpy(d.account, shard->stream->account, sizeof d.account);
        memcpy(d.stream, shard->stream->name, sizeof d.stream);
        kafka_escape_label(oldest->id, d.label);
        add_delay(m, &d);
    }
}

void transaction_metrics_collect(struct transaction_metrics *m, const struct lane *l)
{
    /* The table is several times faster to walk than the list, whose loads wait for each other. */
    for (size_t i = 0; i < l->by_group.cap; i++) {
        const struct shard *s = l->by_group.slots[i].value;
        const struct transactions *t = s != NULL ? s->state.transactions : NULL;
        if (t != NULL && s->ready && l->map != NULL) {
            m->open += t->n_open;
            m->unstable += s->state.next - shard_stable_offset(s);
            m->most_ranges = max_u64(m->most_ranges, s->state.closed ? 0 : t->n_ranges);
            add_shard_delay(m, s);
        }
    }
}

void transaction_metrics_merge(struct transaction_metrics *sum,
                               const struct transaction_metrics *part)
{
    sum->open += part->open;
    sum->unstable += part->unstable;
    sum->most_ranges = max_u64(sum->most_ranges, part->most_ranges);
    for (size_t i = 0; i < part->n_delays; i++) {
        add_delay(sum, &part->delays[i]);
    }
}
