/* Finds, adds and changes groups and members, and accounts for their size. */
#include "server/kafka/groups/group.h"

#include <stdio.h>

#include "proto/util/lower_bound.h"
#include "server/kafka/groups/capacity.h"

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
    return g->stored.n == 0 && !g->in_changed;
}

bool kafka_group_is_live(const struct kafka_group *g)
{
    return g->members.n > 0 || g->active_ms + KAFKA_UNUSED_GROUP_RETENTION_MS > g->table->wall_ms;
}

bool kafka_group_is_in_use(const struct kafka_group *g)
{
    return g->members.n + g->pending.n + g->transactions.n > 0;
}

void kafka_group_report(const struct kafka_group *g, enum kafka_group_event event,
                        const char *topic)
{
    if (g->table->report != NULL) {
        g->table->report(g->table->report_arg, g, event, topic);
    }
}

void kafka_group_mark_changed(struct kafka_group *g)
{
    if (!g->in_changed) {
        g->in_changed = true;
        kafka_group_list_append(&g->table->changed, g);
    }
}

void kafka_group_mark_active(struct kafka_group *g)
{
    g->active_ms = g->table->wall_ms;
    kafka_group_mark_changed(g);
}

void kafka_group_mark_dirty(struct kafka_group *g)
{
    g->dirty = true;
    kafka_group_mark_active(g);
}

void kafka_group_set_string(struct kafka_group *g, char **field, const char *value)
{
    kafka_group_resize(g, strlen(*field), strlen(value));
    char *copy = xstrdup(value);
    free(*field);
    *field = copy;
}

/* ---- members ---- */

bool kafka_member_is_classic(const struct kafka_member *m)
{
    return m->profile.n_protocols > 0;
}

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
        if (g->members.n == 0 && kafka_group_is_provisional(g)) {
            g->tenure = KAFKA_TENURE_RESUMED;
        }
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
    free(m->regex_next);
    free(m);
}

void kafka_member_remove(struct kafka_group *g, struct kafka_member *m)
{
    /* Items refer to members by index, so only one other member moves. */
    struct kafka_member *last = g->members.at[--g->members.n];
    g->members.at[m->index] = last;
    last->index = m->index;
    if (g->leader == m) {
        g->leader = NULL;
    }
    kafka_group_resize(g, KAFKA_MEMBER_COST + m->stored.len, 0);
    kafka_member_free(m);
    kafka_group_mark_dirty(g);
}
