/* See heap_trim.h.
 *
 * malloc returns only the end of an arena by itself, so one small, lasting allocation keeps all
 * free memory below it resident. A busy node soon reuses that memory, and page faults would slow it
 * down. The heap is therefore trimmed only under a light load, or when the budget runs short. */
#include "server/node/heap_trim.h"

#include "proto/util/heap.h"
#include "server/lane/node_memory.h"
#include "server/node/node_impl.h"

enum {
    CHECK_TICKS = 10,
    LIGHT_LOAD_NS_PER_TICK = 250000000, /* of CPU time */
    WORTHWHILE_BYTES = 1 << 20
};

void heap_trim_configure(const struct node *n)
{
    heap_limit_kept(n->shared.memory->budget.shares[MEMORY_ALLOCATOR] / n->shared.n_lanes);
}

/* Returns the resident bytes that are not allocated. They include the code and the stacks. */
static uint64_t measure_unused(uint64_t resident)
{
    return resident - min_u64(heap_allocated_bytes(), resident);
}

void heap_trim_tick(struct node *n)
{
    struct node_memory *m = n->shared.memory;
    struct env_usage usage;
    env_usage(n->shared.env, &usage);
    bool is_short = usage.resident_bytes > m->budget.total / 4 * 3;
    bool is_light = usage.cpu_ns - m->heap_cpu_ns < LIGHT_LOAD_NS_PER_TICK;
    m->heap_cpu_ns = usage.cpu_ns;
    bool is_due = m->heap_ticks++ % CHECK_TICKS == 0;
    if (usage.resident_bytes == 0 || !(is_short || is_due)) {
        return; /* a simulated node has no resident memory */
    }
    m->heap_unused = measure_unused(usage.resident_bytes);
    m->heap_base = min_u64(m->heap_base, m->heap_unused);
    uint64_t retained = m->heap_unused - m->heap_base;
    if ((is_light && retained > WORTHWHILE_BYTES) ||
        (is_short && retained > m->budget.shares[MEMORY_ALLOCATOR] / 2)) {
        malloc_trim(0);
        env_usage(n->shared.env, &usage);
        m->heap_base = m->heap_unused = measure_unused(usage.resident_bytes);
    }
}
