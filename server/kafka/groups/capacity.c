/* Accounts for the size of a table, and decides which groups yield when it is full.
 *
 * The offsets that fit the guaranteed capacity stay for their whole retention period. Beyond that
 * capacity, a group's offsets are provisional: an idle group may be evicted for a live one, until
 * guaranteed capacity becomes free for it. Below feature level 15, the table ends there instead.
 *
 * Eviction starts before the table is full, so that no request has to wait for it. The last part of
 * the table is a reserve for members and for groups with guaranteed offsets. */
#include "server/kafka/groups/capacity.h"

#include "server/kafka/groups/group_format.h"
#include "server/kafka/groups/shares.h"
#include "server/shard/items.h"

enum {
    EVICT_ABOVE_BYTES = 20 << 20,
    UNRESERVED_BYTES = KAFKA_TABLE_BYTES_MAX - KAFKA_GROUP_BYTES_MAX,
    EVICT_ABOVE_GROUPS = 7000,
    UNRESERVED_GROUPS = 7168
};

_Static_assert(KAFKA_GROUPS_BYTES_MAX + (1 << 20) <= ITEMS_BYTES_MAX, "the items fit");
_Static_assert(KAFKA_TABLE_BYTES_MAX / 4 * 5 <= ITEMS_KAFKA_BYTES_MAX,
               "partitions are undercharged");

/* ---- sizes ---- */

static size_t storage_cost(const struct kafka_group *g, size_t bytes)
{
    return bytes + kafka_group_extra_items(g->table, bytes) * (KAFKA_ITEM_COST + strlen(g->name));
}

/* Space becomes free only with the group's next write, which other writes may precede. */
void kafka_group_resize(struct kafka_group *g, size_t old_bytes, size_t new_bytes)
{
    g->bytes = g->bytes + new_bytes - old_bytes;
    g->table->bytes -= g->charged_bytes;
    g->charged_bytes = max_u64(storage_cost(g, g->bytes), g->stored_bytes);
    g->table->bytes += g->charged_bytes;
    kafka_group_count(g, g->charged_bytes + g->offset_bytes);
}

void kafka_group_mark_stored(struct kafka_group *g)
{
    g->stored_bytes = storage_cost(g, g->bytes);
    g->dirty = false;
    kafka_group_resize(g, 0, 0);
}

static void count_guaranteed(const struct kafka_group *g, int sign)
{
    if (g->tenure == KAFKA_TENURE_GUARANTEED && g->offset_bytes > 0) {
        g->table->guaranteed_bytes += (size_t)sign * g->offset_bytes;
        g->table->guaranteed_groups += (size_t)sign;
    }
}

void kafka_group_resize_offsets(struct kafka_group *g, size_t old_bytes, size_t new_bytes)
{
    count_guaranteed(g, -1);
    g->offset_bytes = g->offset_bytes + new_bytes - old_bytes;
    g->table->bytes = g->table->bytes + new_bytes - old_bytes;
    count_guaranteed(g, 1);
    kafka_group_count(g, g->charged_bytes + g->offset_bytes);
}

void kafka_groups_extend(struct kafka_groups *t)
{
    if (t->extended) {
        return;
    }
    t->extended = true;
    for (size_t i = 0; i < t->groups.n; i++) {
        kafka_group_resize(t->groups.at[i], 0, 0);
    }
}

/* ---- admission ---- */

static bool table_fits(const struct kafka_groups *t, size_t bytes, bool uses_reserve)
{
    if (!t->extended) {
        return t->groups.n <= KAFKA_GROUPS_MAX && t->bytes + bytes <= KAFKA_GROUPS_BYTES_MAX;
    }
    return t->groups.n <= (uses_reserve ? KAFKA_TABLE_GROUPS_MAX : UNRESERVED_GROUPS) &&
           t->bytes + bytes <= (uses_reserve ? KAFKA_TABLE_BYTES_MAX : UNRESERVED_BYTES);
}

bool kafka_group_fits_reserve(const struct kafka_group *g, size_t bytes)
{
    return table_fits(g->table, bytes, true) && kafka_group_fits_share(g, bytes, true);
}

bool kafka_group_fits(const struct kafka_group *g, size_t old_bytes, size_t new_bytes)
{
    size_t bytes = g->bytes + new_bytes - old_bytes;
    size_t growth = max_u64(storage_cost(g, bytes), g->charged_bytes) - g->charged_bytes;
    return new_bytes <= old_bytes ||
           (bytes <= KAFKA_GROUP_BYTES_MAX && kafka_group_fits_reserve(g, growth));
}

static bool can_guarantee_more(const struct kafka_groups *t)
{
    return t->guaranteed_bytes < KAFKA_GROUPS_BYTES_MAX && t->guaranteed_groups < KAFKA_GROUPS_MAX;
}

static void set_tenure(struct kafka_group *g, enum kafka_tenure tenure)
{
    if (g->tenure != tenure) {
        count_guaranteed(g, -1);
        g->tenure = tenure;
        count_guaranteed(g, 1);
        g->dirty = true;
        kafka_group_mark_changed(g);
    }
}

bool kafka_group_admit_offsets(struct kafka_group *g, size_t bytes)
{
    enum kafka_tenure tenure = g->tenure;
    if (g->offset_bytes == 0 && g->table->extended) {
        tenure = can_guarantee_more(g->table) ? KAFKA_TENURE_GUARANTEED : KAFKA_TENURE_PROVISIONAL;
    }
    /* Guaranteed offsets cannot be evicted, so they alone must never fill the reserve. */
    bool uses_reserve = tenure == KAFKA_TENURE_GUARANTEED
                            ? g->table->guaranteed_bytes + bytes <= UNRESERVED_BYTES
                            : g->members.n > 0;
    if (!table_fits(g->table, bytes, uses_reserve) ||
        !kafka_group_fits_share(g, bytes, g->members.n > 0)) {
        return false;
    }
    set_tenure(g, tenure);
    return true;
}

/* ---- eviction ---- */

bool kafka_group_is_provisional(const struct kafka_group *g)
{
    return g->offset_bytes > 0 && g->tenure != KAFKA_TENURE_GUARANTEED;
}

/* A consumer that assigns partitions itself is never a member, so only its commits show that it is
 * running. */
static bool is_evictable(const struct kafka_group *g)
{
    bool may_be_running = g->protocol_type[0] == '\0' && kafka_group_is_live(g);
    return !kafka_group_is_in_use(g) &&
           (g->offset_bytes == 0 || (kafka_group_is_provisional(g) && !may_be_running));
}

static int rank_group(const struct kafka_group *g)
{
    if (g->offset_bytes == 0) {
        return 0;
    }
    return g->members.n > 0 ? 3 : g->tenure == KAFKA_TENURE_RESUMED ? 2 : 1;
}

static int compare_importance(const void *a, const void *b)
{
    const struct kafka_group *x = *(struct kafka_group *const *)a;
    const struct kafka_group *y = *(struct kafka_group *const *)b;
    if (rank_group(x) != rank_group(y)) {
        return rank_group(x) - rank_group(y);
    }
    if (x->active_ms != y->active_ms) {
        return x->active_ms < y->active_ms ? -1 : 1;
    }
    return strcmp(x->name, y->name);
}

/* Returns the selected groups, the least important first. The caller frees the array. */
static struct kafka_group_list rank_groups(const struct kafka_groups *t,
                                           bool (*selects)(const struct kafka_group *g))
{
    struct kafka_group_list list = {0};
    for (size_t i = 0; i < t->groups.n; i++) {
        if (selects(t->groups.at[i])) {
            kafka_group_list_append(&list, t->groups.at[i]);
        }
    }
    if (list.n > 0) {
        qsort(list.at, list.n, sizeof *list.at, compare_importance);
    }
    return list;
}

static bool is_crowded(const struct kafka_groups *t)
{
    return t->bytes > EVICT_ABOVE_BYTES || t->groups.n > EVICT_ABOVE_GROUPS;
}

/* A group with a creator yields only if that user is short of capacity. */
static bool must_yield(const struct kafka_group *g)
{
    return is_evictable(g) &&
           (g->bytes_share != NULL ? kafka_group_nears_share(g) : is_crowded(g->table));
}

void kafka_groups_evict(struct kafka_groups *t)
{
    if (!is_crowded(t) && !kafka_groups_near_share(t)) {
        return;
    }
    struct kafka_group_list idle = rank_groups(t, must_yield);
    for (size_t i = 0; i < idle.n; i++) {
        if (!must_yield(idle.at[i])) {
            continue;
        }
        kafka_group_report(idle.at[i], KAFKA_EVENT_EVICTED, NULL);
        kafka_group_delete(idle.at[i]);
    }
    free(idle.at);
}

void kafka_groups_promote(struct kafka_groups *t)
{
    if (!can_guarantee_more(t)) {
        return;
    }
    struct kafka_group_list provisional = rank_groups(t, kafka_group_is_provisional);
    for (size_t i = provisional.n; i-- > 0 && can_guarantee_more(t);) {
        set_tenure(provisional.at[i], KAFKA_TENURE_GUARANTEED);
    }
    free(provisional.at);
}
