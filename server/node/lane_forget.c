/* See lane_forget.h.
 *
 * A lane remembers a removed replica so that it never creates it again (F5). A deleted shard is in
 * no later map, and a lane creates replicas only from maps that are newer than the node's start
 * (lane_shards.c), so there is no need to remember its replicas. */
#include "server/node/lane_forget.h"

#include "raft/groups_removed.h"
#include "server/lane/lane.h"

static bool is_deleted(void *arg, uint64_t group)
{
    const struct cluster_map *map = arg;
    return group != CONTROLLER_GROUP && group < map->next_group &&
           cluster_map_shard_by_group(map, group) == NULL;
}

void lane_forget_deleted(struct lane *l)
{
    if (l->map == NULL || l->closing) {
        return;
    }
    for (struct lane_past **link = &l->past; *link != NULL;) {
        struct lane_past *p = *link;
        if (!p->lost && is_deleted(l->map, p->group)) {
            *link = p->next;
            if (id_table_get(&l->newest_past, p->group) == p) {
                id_table_take(&l->newest_past, p->group);
            }
            free(p);
        } else {
            link = &p->next;
        }
    }
    if (l->map->level >= FEATURE_LEVEL_FORGETTING) {
        groups_forget_removed(l->groups, is_deleted, l->map);
    }
}
