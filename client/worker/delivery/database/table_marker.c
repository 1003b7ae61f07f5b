/* table_marker.c: see table_marker.h. */
#include "client/worker/delivery/database/table_marker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/records/batch.h"
#include "client/worker/delivery/database/database.h"
#include "proto/base.h"
#include "proto/util/strbuf.h"

/* A restore can lose their dead letters, so they are tried again after one. */
enum { EARLIER_REFUSED_MAX = 1000 };

/* ---- positions ---- */

static struct record_position get_position(const struct sink_batch *b, size_t i)
{
    return (struct record_position){b->v[i].offset, b->v[i].sub};
}

static bool contains_position(const struct record_position_list *list, struct record_position at)
{
    return list->n > 0 &&
           bsearch(&at, list->v, list->n, sizeof at, record_position_compare) != NULL;
}

/* Parses OFFSET.SUB. Returns the text after it. */
static const char *parse_position(const char *text, struct record_position *p)
{
    char *end;
    p->offset = strtoull(text, &end, 10);
    p->sub = *end == '.' ? (uint32_t)strtoul(end + 1, &end, 10) : 0;
    return end;
}

static struct record_position_list parse_positions(const char *text)
{
    size_t capacity = strlen(text) / 4 + 1;
    struct record_position_list list = {.v = xcalloc(capacity, sizeof *list.v)};
    while (*text != '\0' && list.n < capacity) {
        text = parse_position(text, &list.v[list.n++]);
        text = *text == ' ' ? text + 1 : "";
    }
    qsort(list.v, list.n, sizeof *list.v, record_position_compare);
    return list;
}

static void add_position(struct strbuf *list, struct record_position p)
{
    strbuf_printf(list, "%s%llu.%u", list->len > 0 ? " " : "", (unsigned long long)p.offset, p.sub);
}

/* Lists the batch's records that have the given outcome. A retry passes only a part of a batch, so
 * the positions in `stored` (may be NULL) are kept unless the batch has a new outcome for them. The
 * caller frees the result. */
static char *format_positions(const struct sink_batch *b, enum sink_outcome outcome,
                              const struct record_position_list *stored)
{
    struct strbuf list = {0};
    size_t k = 0, n_stored = stored != NULL ? stored->n : 0;
    for (size_t i = 0; i < b->n; i++) {
        const struct record_position at = get_position(b, i);
        for (int order; k < n_stored && (order = record_position_compare(&stored->v[k], &at)) <= 0;
             k++) {
            if (order < 0) {
                add_position(&list, stored->v[k]);
            }
        }
        if (b->v[i].outcome == outcome) {
            add_position(&list, at);
        }
    }
    for (; k < n_stored; k++) {
        add_position(&list, stored->v[k]);
    }
    return strbuf_detach(&list);
}

/* Returns `list` with the first n of the batch's failed records. The caller frees its array. */
static struct record_position_list add_failed(struct record_position_list list,
                                              const struct sink_batch *b, size_t n)
{
    struct record_position *v = xcalloc(list.n + n + 1, sizeof *v);
    for (size_t i = 0; i < list.n + n; i++) {
        const struct sink_record *r = i < n ? &b->failed[i].record : NULL;
        v[i] = r != NULL ? (struct record_position){r->offset, r->sub} : list.v[i - n];
    }
    qsort(v, list.n + n, sizeof *v, record_position_compare);
    return (struct record_position_list){v, list.n + n};
}

/* ---- the marker ---- */

static void format_shard(char out[PG_MARKER_KEY_SIZE], const char *stream, uint64_t created_s,
                         uint32_t shard)
{
    snprintf(out, PG_MARKER_KEY_SIZE, "%.128s %llu %u", stream, (unsigned long long)created_s,
             shard);
}

void pg_marker_format_delivery(char out[PG_MARKER_KEY_SIZE], const char *job_id,
                               const struct sink_batch *b)
{
    snprintf(out, PG_MARKER_KEY_SIZE, "%.128s %s", b->job, job_id);
}

/* Runs the statement `before` TABLE `after`. Returns the result, or NULL on failure. */
static PGresult *query_markers(struct database_session *u, const char *before, const char *table,
                               const char *after, int n, const char *const *values)
{
    struct strbuf sql = {0};
    strbuf_printf(&sql, "%s %s %s", before, table, after);
    PGresult *r = database_query(u, sql.data, n, values);
    strbuf_free(&sql);
    return r;
}

bool pg_marker_create_table(struct database_session *u, const struct pg_table *t)
{
    PGresult *r = query_markers(u, "CREATE TABLE IF NOT EXISTS", t->marker_table,
                                "(delivery text, shard text, planned_ms bigint NOT NULL DEFAULT 0,"
                                " upto text NOT NULL DEFAULT '', refused text NOT NULL DEFAULT '',"
                                " written timestamptz, PRIMARY KEY (delivery, shard))",
                                0, NULL);
    PQclear(r);
    return r != NULL;
}

char *pg_marker_name_table(struct database_session *u, const char *name)
{
    PGresult *r = database_query(u,
                                 "SELECT concat(quote_ident(p[cardinality(p) - 1]) || '.',"
                                 " 'sluice_deliveries') FROM parse_ident($1) p",
                                 1, &name);
    char *table = PQntuples(r) == 1 ? xstrdup(PQgetvalue(r, 0, 0)) : NULL;
    PQclear(r);
    return table;
}

bool pg_marker_check_new_table(struct database_session *u, const char *name, const char *job_id,
                               const struct sink_batch *b)
{
    char delivery[PG_MARKER_KEY_SIZE];
    pg_marker_format_delivery(delivery, job_id, b);
    char *table = pg_marker_name_table(u, name);
    if (table == NULL) {
        return false;
    }
    /* Another shard may have created the table meanwhile. */
    const char *const values[] = {delivery, name};
    PGresult *r = query_markers(
        u, "SELECT upto FROM", table,
        "WHERE delivery = $1 AND planned_ms <> 0 AND to_regclass($2) IS NULL", 2, values);
    free(table);
    if (r == NULL) {
        return strcmp(u->state, "42P01") == 0 || strcmp(u->state, "3F000") == 0;
    }
    bool has_written = false;
    for (int row = 0; row < PQntuples(r); row++) {
        struct delivery_progress progress = {0};
        progress_parse_run(PQgetvalue(r, row, 0), &progress);
        has_written |= progress.run == b->run;
    }
    bool ok = (!has_written ||
               database_fail(u, "42P01",
                             "there is no table '%.60s', and a new one would lack the rows that "
                             "were delivered" SINK_ADVICE "%s'",
                             name, sink_format_resync(b).text));
    PQclear(r);
    return ok;
}

static bool execute_on_table(struct database_session *u, const char *before, const char *table,
                             const char *after)
{
    PGresult *r = query_markers(u, before, table, after, 0, NULL);
    PQclear(r);
    return r != NULL;
}

/* Fails if deleting the table's rows would delete or change those of another table. */
static bool check_cascades(struct database_session *u, const struct pg_table *t)
{
    static const char sql[] = "WITH own AS (SELECT to_regclass($1)::oid"
                              " UNION SELECT relid::oid FROM pg_partition_tree(to_regclass($1)))"
                              " SELECT conname, conrelid::regclass FROM pg_constraint WHERE "
                              "confdeltype IN ('c', 'n', 'd')"
                              " AND confrelid IN (TABLE own) AND conrelid NOT IN (TABLE own)";
    const char *name = t->name;
    PGresult *r = database_query(u, sql, 1, &name);
    bool ok = r != NULL &&
              (PQntuples(r) == 0 ||
               database_fail(u, "2BP01",
                             "the foreign key '%.63s' would change the rows of table %.80s. Drop "
                             "it until the delivery has caught up",
                             PQgetvalue(r, 0, 0), PQgetvalue(r, 0, 1)));
    PQclear(r);
    return ok;
}

/* No batch may follow, and a restore of the cluster can undo the run (restore_check.h). */
static bool mark_emptied(struct database_session *u, const struct pg_table *t, const char *delivery,
                         uint64_t run)
{
    char upto[PROGRESS_TEXT_SIZE];
    snprintf(upto, sizeof upto, "0.0/%llu/0/0", (unsigned long long)run);
    const char *const values[] = {delivery, upto};
    PGresult *r = query_markers(u, "INSERT INTO", t->marker_table,
                                "(delivery, shard, upto, written) VALUES ($1, 'emptied', $2, now())"
                                " ON CONFLICT (delivery, shard)"
                                " DO UPDATE SET upto = $2, written = now()",
                                2, values);
    PQclear(r);
    return r != NULL;
}

/* The lock waits for the batches that are being written, and admits readers. */
bool pg_marker_empty_table(struct database_session *u, const struct pg_table *t, const char *job_id,
                           const struct sink_batch *b)
{
    char delivery[PG_MARKER_KEY_SIZE];
    pg_marker_format_delivery(delivery, job_id, b);
    const char *const key[] = {delivery};
    if ((!execute_on_table(u, "SELECT FROM", t->marker_table, "LIMIT 0") &&
         (u->lost || !pg_marker_create_table(u, t))) ||
        !database_execute(u, "BEGIN") ||
        !execute_on_table(u, "LOCK TABLE", t->name, "IN EXCLUSIVE MODE")) {
        return false;
    }
    PGresult *r =
        query_markers(u, "SELECT upto FROM", t->marker_table, "WHERE delivery = $1", 1, key);
    bool ok = r != NULL, has_written = false;
    for (int row = 0; row < PQntuples(r); row++) {
        struct delivery_progress progress = {0};
        progress_parse_run(PQgetvalue(r, row, 0), &progress);
        has_written |= progress.run >= b->run;
    }
    PQclear(r);
    u->statement_ms = PG_REWRITE_TIMEOUT_MS;
    return ok &&
           (has_written ||
            (check_cascades(u, t) && execute_on_table(u, "DELETE FROM", t->name, "") &&
             mark_emptied(u, t, delivery, b->run))) &&
           database_execute(u, "COMMIT");
}

bool pg_marker_lock(struct database_session *u, const struct pg_table *t, const char *job_id,
                    const struct sink_batch *b, struct pg_marker *m)
{
    *m = (struct pg_marker){.table = t->marker_table, .upserts = t->keeps_order};
    pg_marker_format_delivery(m->delivery, job_id, b);
    format_shard(m->shard, b->stream, b->created_s, b->shard);
    const char *const key[] = {m->delivery, m->shard};
    PGresult *r = query_markers(u, "INSERT INTO", m->table,
                                "(delivery, shard) VALUES ($1, $2) ON CONFLICT DO NOTHING", 2, key);
    if (r == NULL) {
        return false;
    }
    PQclear(r);
    r = query_markers(u, "SELECT planned_ms, upto, refused FROM", m->table,
                      "WHERE delivery = $1 AND shard = $2 FOR UPDATE", 2, key);
    bool ok =
        r != NULL && (PQntuples(r) == 1 ||
                      database_fail(u, "P0002", "the shard's row in %.150s was deleted", m->table));
    if (ok) {
        m->progress.planned_ms = strtoull(PQgetvalue(r, 0, 0), NULL, 10);
        const char *rest = parse_position(PQgetvalue(r, 0, 1), &m->progress.upto);
        progress_parse_run(rest, &m->progress);
        for (size_t i = 0, slashes = 0; rest[i] != '\0'; i++) {
            if (rest[i] == '/' && ++slashes == 4) {
                m->source_offset = strtoull(rest + i + 1, NULL, 10);
            }
        }
        m->duplicates = parse_positions(*rest == ';' ? rest + 1 : "");
        m->refused = parse_positions(PQgetvalue(r, 0, 2));
    }
    PQclear(r);
    return ok;
}

json_t *pg_marker_list(struct database_session *u, const struct pg_table *t, const char *job_id,
                       const struct sink_batch *b)
{
    char delivery[PG_MARKER_KEY_SIZE];
    const char *const key[] = {delivery};
    pg_marker_format_delivery(delivery, job_id, b);
    PGresult *r = query_markers(u, "SELECT shard, planned_ms || ' ' || upto FROM", t->marker_table,
                                "WHERE delivery = $1", 1, key);
    json_t *markers = r != NULL ? json_object() : NULL;
    for (int row = 0; row < PQntuples(r); row++) {
        json_object_set_new_nocheck(markers, PQgetvalue(r, row, 0),
                                    json_string_nocheck(PQgetvalue(r, row, 1)));
    }
    PQclear(r);
    return markers;
}

struct delivery_progress pg_marker_find(const json_t *markers, const char *stream,
                                        uint64_t created_s, uint32_t shard)
{
    char key[PG_MARKER_KEY_SIZE], *upto;
    struct delivery_progress p = {0};
    format_shard(key, stream, created_s, shard);
    const char *text = json_string_value(json_object_get(markers, key));
    if (text != NULL) {
        p.planned_ms = strtoull(text, &upto, 10);
        progress_parse_run(parse_position(upto, &p.upto), &p);
    }
    return p;
}

bool pg_marker_list_all(struct database_session *u, const struct pg_table *t, const char *job_id,
                        const struct sink_batch *b, struct receipts *out)
{
    char delivery[PG_MARKER_KEY_SIZE], created[24];
    const char *const values[] = {delivery, b->stream, created};
    pg_marker_format_delivery(delivery, job_id, b);
    snprintf(created, sizeof created, "%llu", (unsigned long long)b->planned_ms);
    PGresult *r = query_markers(
        u,
        "SELECT split_part(shard, ' ', 2), split_part(shard, ' ', 3), planned_ms, upto,"
        " delivery = $1 FROM",
        t->marker_table,
        "WHERE split_part(shard, ' ', 1) IN ($2, 'emptied') AND (delivery = $1"
        " OR split_part(delivery, ' ', 1) = split_part($1, ' ', 1) AND planned_ms > $3::bigint)",
        ARRAY_LEN(values), values);
    for (int row = 0; row < PQntuples(r); row++) {
        struct receipt one = {.created_s = strtoull(PQgetvalue(r, row, 0), NULL, 10),
                              .shard = (uint32_t)strtoul(PQgetvalue(r, row, 1), NULL, 10)};
        struct delivery_progress *p = &one.committed;
        p->planned_ms = strtoull(PQgetvalue(r, row, 2), NULL, 10);
        progress_parse_run(parse_position(PQgetvalue(r, row, 3), &p->upto), p);
        p->run = PQgetvalue(r, row, 4)[0] == 't' ? p->run : UINT64_MAX;
        receipts_add(out, &one);
    }
    PQclear(r);
    return r != NULL;
}

static bool has_written_now(const struct pg_marker *m, const struct sink_batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        if (b->v[i].outcome == SINK_WRITTEN && pg_marker_get_outcome(m, b, i) == SINK_RETRY) {
            return true;
        }
    }
    return false;
}

bool pg_marker_save(struct database_session *u, const struct pg_marker *m,
                    const struct sink_batch *b, struct delivery_progress *saved)
{
    const struct delivery_progress *before = &m->progress;
    /* If a change that was refused before a restore succeeds, the later ones are repeated. */
    const struct delivery_progress next =
        progress_advance(before, b, m->upserts && has_written_now(m, b));
    const struct record_position last = get_position(b, b->n - 1);
    bool keeps_outcomes =
        next.planned_ms == before->planned_ms || record_position_compare(&last, &next.upto) < 0;
    struct record_position_list earlier = m->refused;
    if (!keeps_outcomes && (next.run == 0 || next.run != before->run)) {
        earlier.n = 0;
    } else if (!keeps_outcomes && earlier.n > EARLIER_REFUSED_MAX) {
        earlier.v += earlier.n - EARLIER_REFUSED_MAX;
        earlier.n = EARLIER_REFUSED_MAX;
    }
    /* An earlier attempt has listed its own failures, and may have written those of this one. */
    earlier = add_failed(earlier, b, progress_covers(before, b, 0) ? 0 : b->n_failed);
    char *refused = format_positions(b, SINK_REFUSED, &earlier);
    free(earlier.v);
    char *duplicates = format_positions(b, SINK_DUPLICATE, keeps_outcomes ? &m->duplicates : NULL);
    char planned[24], run[PROGRESS_TEXT_SIZE];
    struct strbuf upto = {0};
    snprintf(planned, sizeof planned, "%llu", (unsigned long long)next.planned_ms);
    progress_format_run(&next, run);
    add_position(&upto, next.upto);
    strbuf_printf(&upto, "%s%s%s", duplicates[0] != '\0' ? ";" : "", duplicates, run);
    if (m->source_offset != 0 && next.run != 0) {
        strbuf_printf(&upto, "/%llu", (unsigned long long)m->source_offset);
    }
    *saved = next;
    const char *const values[] = {m->delivery, m->shard, planned, upto.data, refused};
    PGresult *r = query_markers(u, "UPDATE", m->table,
                                "SET planned_ms = $3, upto = $4, refused = $5, written = now()"
                                " WHERE delivery = $1 AND shard = $2",
                                5, values);
    strbuf_free(&upto);
    free(duplicates);
    free(refused);
    PQclear(r);
    return r != NULL;
}

void pg_marker_free(struct pg_marker *m)
{
    free(m->refused.v);
    free(m->duplicates.v);
}

enum sink_outcome pg_marker_get_outcome(const struct pg_marker *m, const struct sink_batch *b,
                                        size_t i)
{
    const struct record_position at = get_position(b, i);
    bool is_outdated = m->upserts && m->progress.run != 0 && b->planned_ms < m->progress.planned_ms;
    if (!progress_covers(&m->progress, b, i) ||
        (!is_outdated && contains_position(&m->refused, at))) {
        return SINK_RETRY;
    }
    return contains_position(&m->duplicates, at) ? SINK_DUPLICATE : SINK_WRITTEN;
}
