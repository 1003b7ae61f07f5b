/* See map_listeners.h. */
#include "server/state/map/map_listeners.h"

#include <stdatomic.h>
#include <string.h>

struct map_listeners {
    atomic_uint references;
    unsigned n;
    struct node_listeners {
        uint32_t node;
        struct map_listener_list list;
    } nodes[]; /* by id */
};

/* ---- one node's list ---- */

void map_listener_list_encode(const struct map_listener_list *list, struct out_buffer *out)
{
    out_u8(out, (uint8_t)list->n);
    for (const struct map_listener *l = list->items; l < list->items + list->n; l++) {
        out_text(out, l->name);
        out_text(out, l->security);
        out_text(out, l->host);
        out_u16(out, l->port);
    }
}

void map_listener_list_decode(struct map_listener_list *list, struct cursor *c)
{
    unsigned n = cursor_u8(c);
    c->bad |= n > KAFKA_LISTENERS_MAX;
    for (list->n = 0; list->n < n && !c->bad; list->n++) {
        struct map_listener *l = &list->items[list->n];
        cursor_text(c, l->name, sizeof l->name);
        cursor_text(c, l->security, sizeof l->security);
        cursor_text(c, l->host, sizeof l->host);
        l->port = cursor_u16(c);
        c->bad |= l->name[0] == '\0' || l->security[0] == '\0' || l->host[0] == '\0' ||
                  l->port == 0 || map_listener_list_find(list, l->name) != NULL;
    }
}

bool map_listener_list_equal(const struct map_listener_list *a, const struct map_listener_list *b)
{
    bool equal = a->n == b->n;
    for (unsigned i = 0; equal && i < a->n; i++) {
        const struct map_listener *x = &a->items[i], *y = &b->items[i];
        equal = strcmp(x->name, y->name) == 0 && strcmp(x->security, y->security) == 0 &&
                strcmp(x->host, y->host) == 0 && x->port == y->port;
    }
    return equal;
}

const struct map_listener *map_listener_list_find(const struct map_listener_list *list,
                                                  const char *name)
{
    for (unsigned i = 0; i < list->n; i++) {
        if (strcmp(list->items[i].name, name) == 0) {
            return &list->items[i];
        }
    }
    return NULL;
}

/* ---- the table ---- */

static struct map_listeners *create_table(unsigned capacity)
{
    struct map_listeners *table = xcalloc(1, sizeof *table + capacity * sizeof *table->nodes);
    atomic_init(&table->references, 1);
    return table;
}

struct map_listeners *map_listeners_ref(struct map_listeners *table)
{
    if (table != NULL) {
        atomic_fetch_add(&table->references, 1);
    }
    return table;
}

void map_listeners_unref(struct map_listeners *table)
{
    if (table != NULL && atomic_fetch_sub(&table->references, 1) == 1) {
        free(table);
    }
}

const struct map_listener_list *map_listeners_of(const struct map_listeners *table, uint32_t node)
{
    static const struct map_listener_list empty;
    for (unsigned i = 0; table != NULL && i < table->n; i++) {
        if (table->nodes[i].node == node) {
            return &table->nodes[i].list;
        }
    }
    return &empty;
}

void map_listeners_replace(struct map_listeners **table, uint32_t node,
                           const struct map_listener_list *list)
{
    struct map_listeners *old = *table;
    unsigned n = old != NULL ? old->n : 0, i = 0;
    struct map_listeners *next = create_table(n + 1);
    for (; i < n && old->nodes[i].node < node; i++) {
        next->nodes[next->n++] = old->nodes[i];
    }
    if (list->n > 0) {
        next->nodes[next->n++] = (struct node_listeners){node, *list};
    }
    for (i += i < n && old->nodes[i].node == node; i < n; i++) {
        next->nodes[next->n++] = old->nodes[i];
    }
    if (next->n == 0) {
        free(next);
        next = NULL;
    }
    map_listeners_unref(old);
    *table = next;
}

void map_listeners_encode(const struct map_listeners *table, struct out_buffer *out)
{
    if (table == NULL) {
        return;
    }
    out_u64(out, 0);
    out_u16(out, (uint16_t)table->n);
    for (unsigned i = 0; i < table->n; i++) {
        out_u32(out, table->nodes[i].node);
        map_listener_list_encode(&table->nodes[i].list, out);
    }
}

struct map_listeners *map_listeners_decode(struct cursor *c)
{
    struct cursor ahead = *c;
    if (cursor_u64(&ahead) != 0 || ahead.bad) {
        return NULL;
    }
    *c = ahead;
    unsigned n = cursor_u16(c);
    c->bad |= n == 0 || n > NODES_MAX;
    struct map_listeners *table = create_table(c->bad ? 0 : n);
    for (; table->n < n && !c->bad; table->n++) {
        struct node_listeners *x = &table->nodes[table->n];
        x->node = cursor_u32(c);
        map_listener_list_decode(&x->list, c);
        c->bad |= x->list.n == 0 || (table->n > 0 && x->node <= x[-1].node);
    }
    if (c->bad) {
        free(table);
        return NULL;
    }
    return table;
}
