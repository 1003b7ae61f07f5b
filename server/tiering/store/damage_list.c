/* damage_list.c: see damage_list.h. */
#include "server/tiering/store/damage_list.h"

#include "proto/base.h"

void damage_list_add(struct damage_list **list, const struct damage_item *item)
{
    size_t n = *list != NULL ? (*list)->n : 0;
    *list = xrealloc(*list, sizeof **list + (n + 1) * sizeof *item);
    (*list)->v[n] = *item;
    (*list)->n = n + 1;
}
