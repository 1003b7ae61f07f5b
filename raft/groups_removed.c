/* See groups_removed.h. */
#include "raft/groups_removed.h"

#include "group_impl.h"
#include "proto/util/lower_bound.h"
#include "storage/journal/journal_forget.h"

struct forget_pass {
    const struct groups *groups;
    bool (*is_deleted)(void *arg, uint64_t group);
    void *arg;
};

bool groups_is_removed(const struct groups *gs, uint64_t group)
{
    size_t at = LOWER_BOUND(i, gs->n_removed, gs->removed[i] < group);
    return at < gs->n_removed && gs->removed[at] == group;
}

/* A group stays open until the record of its removal is durable. */
static bool is_obsolete(void *arg, uint64_t group)
{
    const struct forget_pass *pass = arg;
    return groups_find(pass->groups, group) == NULL && pass->is_deleted(pass->arg, group);
}

void groups_forget_removed(struct groups *gs, bool (*is_deleted)(void *arg, uint64_t group),
                           void *arg)
{
    if (gs->n_removed == 0) {
        return;
    }
    journal_forget_groups(gs->o.journal, is_obsolete, &(struct forget_pass){gs, is_deleted, arg});
    unsigned kept = 0;
    for (unsigned i = 0; i < gs->n_removed; i++) {
        if (journal_knows_group(gs->o.journal, gs->removed[i])) {
            gs->removed[kept++] = gs->removed[i];
        }
    }
    gs->n_removed = kept;
}
