/* Finds, adds and changes groups and members, and accounts for their size. */
#include "server/kafka/groups/group.h"

#include <stdio.h>

#include "proto/util/lower_bound.h"

enum { ID_PREFIX_MAX = 1024 };

/* ---- lists ---- */

void kafka_group_list_insert(struct kafka_group_list *list, size_t index, void *element)
{
    if ((list->n & (list->n - 1)) == 0) { /* the capacity reaches the next power of two */
        list->at = xrealloc(list->at, (2 * list->n + 1) * sizeof *list->at);
    }
    memmove(list->at + index + 1, list->at + index, (list->n++ - index) * sizeof *list->at);
    list->at[index] = element;
}

void kafka_group_list_append(struct kafka_group_list *list, void *element)
{
    kafka_group_list_insert(list, list->n, element);
}

void kafka_group_list_remove(struct kafka_group_list *list, size_t index)
{
    memmove(list->at + index, list->at + index + 1, (--list->n - index) * sizeof *list->at);
}

void *kafka_group_list_search(const struct kafka_group_list *list, const void *key,
                              int (*compare)(const void *key, const void *element), size_t *index)
{
    size_t low = LOWER_BOUND(i, list->n, compare(key, list->at[i]) > 0);
    *index = low;
    return low < list->n && compare(key, list->at[low]) == 0 ? list->at[low] : NULL;
}

/* ---- groups ---- */

bool kafka_group_is_new(const struct kafka_group *g)
{
    return g->stored_chunks == 0 && !g->in_changed;
}

void kafka_group_mark_active(struct kafka_group *g)
{
    g->active_ms = g->table->wall_ms;
    if (!g->in_changed) {
        g->in_changed = true;
        kafka_group_list_append(&g->table->changed, g);
    }
}

void kafka_group_mark_dirty(struct kafka_group *g)
{
    g->dirty = true;
    kafka_group_mark_active(g);
}

bool kafka_group_table_fits(const struct kafka_group *g, size_t bytes)
{
    const struct kafka_groups *t = g->table;
    return t->groups.n <= KAFKA_GROUPS_MAX && t->bytes + bytes <= KAFKA_GROUPS_BYTES_MAX;
}

bool kafka_group_fits(const struct kafka_group *g, size_t old_bytes, size_t new_bytes)
{
    return new_bytes <= old_bytes || (g->bytes + new_bytes - old_bytes <= KAFKA_GROUP_BYTES_MAX &&
                                      kafka_group_table_fits(g, new_bytes - old_bytes));
}

/* Space becomes free only with the group's next write, which other writes may precede. */
void kafka_group_resize(struct kafka_group *g, size_t old_bytes, size_t new_bytes)
{
    g->table->bytes -= max_u64(g->bytes, g->stored_bytes);
    g->bytes = g->bytes + new_bytes - old_bytes;
    g->table->bytes += max_u64(g->bytes, g->stored_bytes);
}

void kafka_group_set_string(struct kafka_group *g, char **field, const char *value)
{
    kafka_group_resize(g, strlen(*field), strlen(value));
    char *copy = xstrdup(value);
    free(*field);
    *field = copy;
}

/* ---- members ---- */

struct kafka_member *kafka_member_find(const struct kafka_group *g, const char *id)
{
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        if (strcmp(m->profile.id, id) == 0) {
            return m;
        }
    }
    return NULL;
}

struct kafka_member *kafka_member_find_static(const struct kafka_group *g, const char *instance_id)
{
    for (size_t i = 0; instance_id != NULL && i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        if (m->profile.instance_id != NULL && strcmp(m->profile.instance_id, instance_id) == 0) {
            return m;
        }
    }
    return NULL;
}

const char *kafka_member_make_id(struct kafka_group_op *op, const char *prefix)
{
    char hex[2 * sizeof op->random];
    hex_write(hex, op->random, sizeof op->random);
    if (strlen(prefix) > ID_PREFIX_MAX) {
        prefix = "member";
    }
    size_t size = strlen(prefix) + sizeof hex + sizeof "-----";
    char *id = kafka_array_new(&op->arena, NULL, 1, size);
    snprintf(id, size, "%s-%.8s-%.4s-%.4s-%.4s-%.12s", prefix, hex, hex + 8, hex + 12, hex + 16,
             hex + 20);
    return id;
}

bool kafka_member_fits(const struct kafka_group *g, const struct kafka_member *m,
                       const struct kafka_profile *profile)
{
    struct out_buffer encoded = {0};
    kafka_profile_encode(profile, &encoded);
    size_t len = encoded.len;
    out_free(&encoded);
    if (m != NULL) {
        return kafka_group_fits(g, m->stored.len, len);
    }
    return g->members.n < KAFKA_GROUP_MEMBERS_MAX &&
           kafka_group_fits(g, 0, KAFKA_MEMBER_COST + len);
}

struct kafka_member *kafka_member_set(struct kafka_group *g, struct kafka_member *m,
                                      const struct kafka_profile *profile)
{
    struct out_buffer encoded = {0};
    kafka_profile_encode(profile, &encoded);
    if (m == NULL) {
        m = xcalloc(1, sizeof *m);
        m->index = g->members.n;
        kafka_group_list_append(&g->members, m);
        kafka_group_resize(g, 0, KAFKA_MEMBER_COST);
    } else if (encoded.len == m->stored.len &&
               memcmp(encoded.data, m->stored.data, encoded.len) == 0) {
        out_free(&encoded);
        return m;
    }
    kafka_group_resize(g, m->stored.len, encoded.len);
    kafka_profile_free(&m->profile);
    out_free(&m->stored);
    m->stored = encoded;
    struct cursor c = {.p = encoded.data, .left = encoded.len};
    kafka_profile_decode(&m->profile, &c);
    sluice_assert(!c.bad);
    kafka_group_mark_dirty(g);
    return m;
}

void kafka_member_renew(struct kafka_group *g, struct kafka_member *m)
{
    m->session_deadline_ms = kafka_groups_deadline(g->table, m->profile.session_timeout_ms);
}

void kafka_member_free(struct kafka_member *m)
{
    kafka_profile_free(&m->profile);
    out_free(&m->stored);
    free(m);
}

void kafka_member_remove(struct kafka_group *g, struct kafka_member *m)
{
    kafka_group_list_remove(&g->members, m->index);
    for (size_t i = m->index; i < g->members.n; i++) {
        ((struct kafka_member *)g->members.at[i])->index = i;
    }
    if (g->leader == m) {
        g->leader = NULL;
    }
    kafka_group_resize(g, KAFKA_MEMBER_COST + m->stored.len, 0);
    kafka_member_free(m);
    kafka_group_mark_dirty(g);
}
