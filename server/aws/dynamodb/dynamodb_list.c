/* dynamodb_list.c: ListTables. The cluster map lists applications but not their tables, so the
 * account's applications are read one after another, in order of their names. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/state/controller_machine.h"

enum { LIST_PAGE_MAX = 100, TABLE_NAME_SIZE = 2 * NAME_MAX_LEN };

static const char *const suffixes[LEASE_TABLES_MAX] = {LEASE_TABLE_SUFFIXES};

struct table_listing {
    const char *after;
    size_t limit, n;
    /* The first names so far, in order. One more than `limit` shows that another page follows. */
    char names[LIST_PAGE_MAX + 1 + LEASE_TABLES_MAX][TABLE_NAME_SIZE];
};

static void format_name(const char *stream, size_t suffix, char out[TABLE_NAME_SIZE])
{
    snprintf(out, TABLE_NAME_SIZE, "%s%s", internal_stream_key(stream), suffixes[suffix]);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Returns the next application that can have a table on this page, or NULL. */
static const struct map_stream *next_application(const struct dynamodb_request *w)
{
    const struct table_listing *l = w->state;
    const struct cluster_map *map = w->c->k->lane->map;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        char last[TABLE_NAME_SIZE];
        if (!internal_stream_is(s->name, INTERNAL_APPLICATION) ||
            strcmp(s->account, w->c->account) != 0 || strcmp(s->name, w->name.stream) <= 0) {
            continue;
        }
        format_name(s->name, LEASE_TABLES_MAX - 1, last);
        if (strcmp(last, l->after) > 0) {
            return l->n <= l->limit || strcmp(internal_stream_key(s->name), l->names[l->limit]) < 0
                       ? s
                       : NULL;
        }
    }
    return NULL;
}

static void reply_names(struct dynamodb_request *w)
{
    const struct table_listing *l = w->state;
    json_t *names = json_array();
    for (size_t i = 0; i < l->n && i < l->limit; i++) {
        json_array_append_new(names, json_string(l->names[i]));
    }
    dynamodb_reply(w, json_pack("{s:o, s:s*}", "TableNames", names, "LastEvaluatedTableName",
                                l->n > l->limit ? l->names[l->limit - 1] : NULL));
}

static void read_next_application(struct dynamodb_request *w);

static void on_definitions_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    struct table_listing *l = w->state;
    if (r->code != 0 && r->code != SLUICE_E_NOT_FOUND) {
        dynamodb_fail_native(w, r);
        return;
    }
    for (size_t i = 0; r->code == 0 && i < LEASE_TABLES_MAX; i++) {
        format_name(w->name.stream, i, l->names[l->n]);
        if (((const Sluice__ItemsReply *)r->reply)->items[i]->version != 0 &&
            strcmp(l->names[l->n], l->after) > 0) {
            l->n++;
        }
    }
    qsort(l->names, l->n, sizeof l->names[0], by_name);
    l->n = min_u64(l->n, l->limit + 1);
    read_next_application(w);
}

static void read_next_application(struct dynamodb_request *w)
{
    const struct map_stream *s = next_application(w);
    if (s == NULL) {
        reply_names(w);
        return;
    }
    memcpy(w->name.stream, s->name, sizeof w->name.stream);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    for (size_t i = 0; i < LEASE_TABLES_MAX; i++) {
        char name[TABLE_NAME_SIZE];
        format_name(s->name, i, name);
        dynamodb_add_read(&m, table_key(name, NULL));
    }
    dynamodb_send_items(w, &m, on_definitions_read);
}

static void on_abandoned(struct call *c)
{
    dynamodb_request_free(c->user);
}

static void on_map_refreshed(struct call *c, const struct sluice_result *r)
{
    c->abandoned = NULL;
    call_hold(c);
    if (r->code == 0 && c->k->lane->map != NULL &&
        call_map_has(c, ((const Sluice__ClusterStatusReply *)r->reply)->map_version)) {
        read_next_application(c->user);
    } else {
        dynamodb_fail(c->user, "InternalServerError",
                      "This node does not have the current cluster map", NULL);
    }
    call_release(c);
}

void table_list(struct dynamodb_request *w)
{
    const json_t *given = json_object_get(w->input, "Limit");
    json_int_t limit = given != NULL ? json_integer_value(given) : LIST_PAGE_MAX;
    dynamodb_set_action(w, "ListTables", "*", NULL);
    if (!dynamodb_authorize(w, NULL)) {
        return;
    }
    if (limit < 1 || limit > LIST_PAGE_MAX) {
        dynamodb_fail_invalid(w, "Limit must be between 1 and 100");
        return;
    }
    struct table_listing *l = w->state = xcalloc(1, sizeof *l);
    l->after = dynamodb_string(w->input, "ExclusiveStartTableName");
    l->limit = (size_t)limit;
    w->c->user = w;
    w->c->abandoned = on_abandoned;
    /* A table may have been created through another node a moment ago. */
    call_node_fetch_status(w->c, on_map_refreshed);
}
