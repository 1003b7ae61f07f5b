/* See journal_forget.h.
 *
 * Without the record of its removal, any other record of a group would revive it at the next
 * recovery. Segments list the groups whose entries and batches they have. They do not list state
 * records and truncates, so each group notes the range of segments that may have those. */
#include "storage/journal/journal_forget.h"

#include "proto/util/lower_bound.h"
#include "storage/journal/journal_impl.h"

static bool has_segment_between(const struct journal *j, uint64_t first, uint64_t last)
{
    size_t i = LOWER_BOUND(k, j->n_segments, j->segments[k]->number < first);
    return i < j->n_segments && j->segments[i]->number <= last;
}

static bool may_have_state_records(const struct journal *j, const struct journal_group *g)
{
    uint64_t last = g->first_segment == 0 ? j->recovered_segment : 0;
    return has_segment_between(j, g->first_segment, max_u64(last, g->last_segment));
}

static bool has_stored_records(const struct journal *j, uint64_t group)
{
    for (size_t i = 0; i < j->n_segments; i++) {
        if (segment_group_find(j->segments[i], group) != NULL) {
            return true;
        }
    }
    return false;
}

/* Returns true if the group's only state is the record of its removal, or if it has none. */
static bool is_removed(const struct journal_group *g)
{
    for (size_t k = 0; k < STATE_SLOTS; k++) {
        if (g->state[k].segment != 0 && (k != STATE_GROUP || g->state[k].d.b != 1)) {
            return false;
        }
    }
    return true;
}

/* Keeps truncates without entries from being carried, which would extend the group's range. */
static void drop_truncates(struct journal *j, struct journal_group *g)
{
    for (; g->n_truncates > 0; g->n_truncates--) {
        struct segment *s = segment_find(j, g->truncates[g->n_truncates - 1].segment);
        if (s != NULL) {
            sluice_assert(s->live_truncates > 0);
            s->live_truncates--;
        }
    }
}

/* Returns true if the group's state was freed. */
static bool try_forget(struct journal *j, struct journal_group *g)
{
    if (g->n_truncates > 0 && !has_stored_records(j, g->group)) {
        drop_truncates(j, g);
    }
    if (may_have_state_records(j, g) || has_stored_records(j, g->group)) {
        return false;
    }
    struct state_record *removal = &g->state[STATE_GROUP];
    struct segment *s = removal->segment != 0 ? segment_find(j, removal->segment) : NULL;
    if (s != NULL) {
        sluice_assert(s->live_states > 0);
        s->live_states--;
        s->state_bytes -= jf_record_length(removal->d.len);
    }
    for (size_t k = 0; k < STATE_SLOTS; k++) {
        free(g->state[k].data);
    }
    free(g->truncates);
    return true;
}

void journal_forget_groups(struct journal *j, journal_obsolete_fn is_obsolete, void *arg)
{
    size_t kept = 0;
    for (size_t i = 0; i < j->n_groups; i++) {
        struct journal_group *g = &j->groups[i];
        if (!is_removed(g) || !is_obsolete(arg, g->group) || !try_forget(j, g)) {
            j->groups[kept++] = *g;
        }
    }
    j->n_groups = kept;
    if (j->cap_groups > 64 && kept < j->cap_groups / 4) {
        j->cap_groups /= 2;
        j->groups = xrealloc(j->groups, j->cap_groups * sizeof *j->groups);
    }
}

bool journal_knows_group(const struct journal *j, uint64_t group)
{
    return group_find(j, group) != NULL;
}
