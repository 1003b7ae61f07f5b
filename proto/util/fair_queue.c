/* See fair_queue.h. */
#include "proto/util/fair_queue.h"

#include <string.h>

#include "proto/util/hash_bytes.h"

/* The root's members are accounts, an account's are users, and a user's are the entries. */
struct fair_group {
    struct fair_entry entry;
    TAILQ_HEAD(, fair_entry) members; /* never empty */
    uint64_t id;
};

enum { LEVEL_ROOT, LEVEL_ACCOUNT, LEVEL_USER, LEVELS = 4 };

static uint64_t hash_account(const struct tenant *tenant)
{
    return tenant->user != NULL ? hash_bytes(tenant->account, strlen(tenant->account)) : 0;
}

uint64_t tenant_hash(const struct tenant *tenant)
{
    if (tenant->user == NULL) {
        return 0;
    }
    return hash_mix(hash_account(tenant)) ^ hash_bytes(tenant->user, strlen(tenant->user));
}

static void add_member(struct fair_group *group, struct fair_entry *e)
{
    e->group = group;
    TAILQ_INSERT_TAIL(&group->members, e, others);
}

static struct fair_group *get_group(struct fair_queue *q, struct fair_group *parent, uint64_t id)
{
    struct fair_group *group =
        ID_TABLE_FIND(&q->groups, id, struct fair_group, g, g->entry.group == parent);
    if (group == NULL) {
        group = xcalloc(1, sizeof *group);
        group->id = id;
        TAILQ_INIT(&group->members);
        id_table_add(&q->groups, id, group);
        if (parent != NULL) {
            add_member(parent, &group->entry);
        }
    }
    return group;
}

void fair_queue_push(struct fair_queue *q, struct fair_entry *e, const struct tenant *tenant)
{
    sluice_assert(e->group == NULL);
    q->root = get_group(q, NULL, LEVEL_ROOT);
    struct fair_group *account =
        get_group(q, q->root, hash_account(tenant) * LEVELS + LEVEL_ACCOUNT);
    add_member(get_group(q, account, tenant_hash(tenant) * LEVELS + LEVEL_USER), e);
    q->n++;
}

bool fair_queue_has_user(const struct fair_queue *q, const struct tenant *tenant)
{
    return q->n > 0 && id_table_get(&q->groups, tenant_hash(tenant) * LEVELS + LEVEL_USER) != NULL;
}

static struct fair_entry *first_member(struct fair_entry *group)
{
    return TAILQ_FIRST(&container_of(group, struct fair_group, entry)->members);
}

struct fair_entry *fair_queue_find(const struct fair_queue *q,
                                   bool (*is_ready)(struct fair_entry *e, void *arg), void *arg)
{
    struct fair_entry *account = q->n > 0 ? first_member(&q->root->entry) : NULL;
    for (; account != NULL; account = TAILQ_NEXT(account, others)) {
        for (struct fair_entry *u = first_member(account); u != NULL; u = TAILQ_NEXT(u, others)) {
            if (is_ready == NULL || is_ready(first_member(u), arg)) {
                return first_member(u);
            }
        }
    }
    return NULL;
}

void fair_queue_remove(struct fair_queue *q, struct fair_entry *e)
{
    struct fair_group *group = e->group;
    if (group == NULL) {
        return;
    }
    TAILQ_REMOVE(&group->members, e, others);
    e->group = NULL;
    while (group != NULL) {
        struct fair_group *parent = group->entry.group;
        if (parent != NULL) {
            TAILQ_REMOVE(&parent->members, &group->entry, others);
        }
        if (TAILQ_EMPTY(&group->members)) {
            id_table_remove(&q->groups, group->id, group);
            free(group);
        } else if (parent != NULL) {
            add_member(parent, &group->entry);
        }
        group = parent;
    }
    if (--q->n == 0) {
        id_table_deinit(&q->groups);
        q->root = NULL;
    }
}

struct fair_entry *fair_queue_pop(struct fair_queue *q)
{
    struct fair_entry *e = fair_queue_find(q, NULL, NULL);
    if (e != NULL) {
        fair_queue_remove(q, e);
    }
    return e;
}
