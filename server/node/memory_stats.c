/* See memory_stats.h. */
#include "server/node/memory_stats.h"

#include <inttypes.h>

#include "server/lane/intake.h"
#include "server/lane/node_memory.h"
#include "server/node/metrics.h"

struct memory_stats memory_stats_of_lane(const struct lane *l)
{
    const struct intake *in = l->intake;
    return (struct memory_stats){
        .used = {[MEMORY_NATIVE] = in->native_requests.pool.used + in->native_receiving.pool.used,
                 [MEMORY_FETCHES] = l->shared_batches.bytes,
                 [MEMORY_KAFKA] = in->kafka_batches.pool.used + in->kafka_large.pool.used +
                                  in->kafka_fetch_sessions.used}};
}

void memory_stats_add(struct memory_stats *sum, const struct memory_stats *part)
{
    for (unsigned i = 0; i < MEMORY_SHARE_COUNT; i++) {
        sum->used[i] += part->used[i];
    }
}

void memory_stats_complete(struct memory_stats *stats, const struct node_memory *m,
                           const struct node_metrics *sum)
{
    stats->budget = m->budget;
    uint64_t *used = stats->used;
    used[MEMORY_LOGS] += sum->groups.log_bytes;
    used[MEMORY_KAFKA] += sum->kafka.memory_bytes;
    used[MEMORY_AWS] += m->aws_memory.used + m->aws_puts.used;
    used[MEMORY_FETCHES] += sum->lanes.fetch_memory_bytes;
    used[MEMORY_CACHE] += sum->journal.cache_bytes;
    used[MEMORY_INDEX] += sum->groups.index_bytes;
    used[MEMORY_LINKS] += sum->links.queued;
    used[MEMORY_COMPACTION] += m->compaction_bytes;
    used[MEMORY_STORE_CACHE] += sum->lanes.store_cache_bytes;
    used[MEMORY_TRANSFERS] += m->transfer_bytes;
    used[MEMORY_ALLOCATOR] += m->heap_unused - m->heap_base;
    used[MEMORY_OTHER] = sum->process.resident_bytes;
    for (unsigned i = 0; i < MEMORY_OTHER; i++) {
        used[MEMORY_OTHER] -= min_u64(used[i], used[MEMORY_OTHER]);
    }
}

static void print_head(struct strbuf *out, const char *name, const char *help)
{
    strbuf_printf(out, "# HELP sluice_%s %s\n# TYPE sluice_%s gauge\n", name, help, name);
}

static void print_shares(struct strbuf *out, const char *name, const char *help,
                         const uint64_t values[MEMORY_SHARE_COUNT])
{
    print_head(out, name, help);
    for (unsigned i = 0; i < MEMORY_SHARE_COUNT; i++) {
        strbuf_printf(out, "sluice_%s{share=\"%s\"} %" PRIu64 "\n", name, memory_share_label(i),
                      values[i]);
    }
}

void memory_stats_print(const struct memory_stats *stats, struct strbuf *out)
{
    static const struct memory_stats none;
    stats = stats != NULL ? stats : &none;
    print_head(out, "memory_budget_bytes",
               "Memory for the whole node: the setting memory-budget, the container's limit, or "
               "the machine's memory.");
    strbuf_printf(out, "sluice_memory_budget_bytes %" PRIu64 "\n", stats->budget.total);
    print_shares(out, "memory_share_limit_bytes", "Size of each share of the memory budget.",
                 stats->budget.shares);
    print_shares(out, "memory_share_used_bytes", "Memory in use in each share of the budget.",
                 stats->used);
}
