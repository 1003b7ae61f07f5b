/* The assignors "uniform" and "range". */
#include "server/kafka/groups/assignors.h"

#define UNIFORM "uniform"
#define RANGE "range"

enum { BALANCE_PASSES_MAX = 16 }; /* only unequal subscriptions need more than two */

/* ---- range ---- */

/* Static members are ordered by their instance ids, which survive restarts. */
static int compare_identity(const void *a, const void *b)
{
    const struct kafka_profile *x = &(*(const struct kafka_member *const *)a)->profile;
    const struct kafka_profile *y = &(*(const struct kafka_member *const *)b)->profile;
    if ((x->instance_id == NULL) != (y->instance_id == NULL)) {
        return x->instance_id == NULL ? 1 : -1;
    }
    return x->instance_id != NULL ? strcmp(x->instance_id, y->instance_id) : strcmp(x->id, y->id);
}

static void assign_ranges(const struct kafka_subscribed_topic *s)
{
    size_t members = s->members->n, total = s->topic->n_partitions, next = 0;
    qsort(s->members->at, members, sizeof *s->members->at, compare_identity);
    for (size_t i = 0; i < members; i++) {
        for (size_t end = next + total / members + (i < total % members); next < end; next++) {
            s->topic->partitions[next].target = s->members->at[i];
        }
    }
}

/* ---- uniform ---- */

/* A search for a topic's least loaded subscriber. It can resume because the minimum never falls. */
struct kafka_load_search {
    size_t next, minimum;
};

static struct kafka_member *find_least_loaded(const struct kafka_group_list *members,
                                              const size_t *loads, struct kafka_load_search *search)
{
    for (;;) {
        for (; search->next < members->n; search->next++) {
            struct kafka_member *m = members->at[search->next];
            if (loads[m->index] == search->minimum) {
                return m;
            }
        }
        *search = (struct kafka_load_search){.minimum = SIZE_MAX};
        for (size_t i = 0; i < members->n; i++) {
            const struct kafka_member *m = members->at[i];
            search->minimum = min_u64(search->minimum, loads[m->index]);
        }
    }
}

static int compare_index(const void *a, const void *b)
{
    const struct kafka_member *x = a, *y = b;
    return (x->index > y->index) - (x->index < y->index);
}

static void keep_valid_targets(const struct kafka_subscribed_topic *s, size_t *loads)
{
    for (uint32_t i = 0; i < s->topic->n_partitions; i++) {
        struct kafka_group_partition *p = &s->topic->partitions[i];
        size_t index;
        if (p->target != NULL) {
            p->target = kafka_group_list_search(s->members, p->target, compare_index, &index);
        }
        if (p->target != NULL) {
            loads[p->target->index]++;
        }
    }
}

/* Assigns the partitions without a target, and moves those of members with more than `keep` if that
 * improves the balance. Returns true if anything has changed. */
static bool balance(const struct kafka_subscribed_topic *topics, size_t n, size_t *loads,
                    size_t keep)
{
    bool changed = false;
    for (const struct kafka_subscribed_topic *s = topics; s < topics + n; s++) {
        struct kafka_load_search search = {0};
        for (uint32_t i = 0; i < s->topic->n_partitions; i++) {
            struct kafka_group_partition *p = &s->topic->partitions[i];
            struct kafka_member *least = find_least_loaded(s->members, loads, &search);
            if (p->target != NULL) {
                if (loads[p->target->index] <= max_u64(keep, loads[least->index] + 1)) {
                    continue;
                }
                loads[p->target->index]--;
            }
            p->target = least;
            loads[least->index]++;
            changed = true;
        }
    }
    return changed;
}

static void assign_uniformly(const struct kafka_subscribed_topic *topics, size_t n, size_t members)
{
    size_t *loads = xcalloc(members, sizeof *loads), total = 0;
    for (size_t i = 0; i < n; i++) {
        keep_valid_targets(&topics[i], loads);
        total += topics[i].topic->n_partitions;
    }
    /* Taking only from members above the average first avoids moves that others would undo. */
    balance(topics, n, loads, SIZE_MAX);
    balance(topics, n, loads, total / members + 1);
    balance(topics, n, loads, total / members);
    bool changed = true;
    for (unsigned pass = 0; changed && pass < BALANCE_PASSES_MAX; pass++) {
        changed = balance(topics, n, loads, 0);
    }
    free(loads);
}

bool kafka_assignor_exists(const char *name)
{
    return strcmp(name, UNIFORM) == 0 || strcmp(name, RANGE) == 0;
}

const char *kafka_assignor_run(const struct kafka_group *g,
                               const struct kafka_subscribed_topic *topics, size_t n)
{
    int range_lead = 0;
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (m->profile.assignor != NULL) {
            range_lead += strcmp(m->profile.assignor, RANGE) == 0 ? 1 : -1;
        }
    }
    if (range_lead > 0) {
        for (size_t i = 0; i < n; i++) {
            assign_ranges(&topics[i]);
        }
        return RANGE;
    }
    if (g->members.n > 0) {
        assign_uniformly(topics, n, g->members.n);
    }
    return UNIFORM;
}
