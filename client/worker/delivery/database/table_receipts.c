/* table_receipts.c: see table_receipts.h. */
#include "client/worker/delivery/database/table_receipts.h"

#include "client/worker/delivery/database/database.h"

bool pg_receipts_check_primary(struct database_session *u)
{
    PGresult *r = database_query(u, "SELECT WHERE pg_is_in_recovery()", 0, NULL);
    bool ok =
        r != NULL && (PQntuples(r) == 0 || database_fail(u, "25006", "the server is a standby"));
    PQclear(r);
    return ok;
}

bool pg_receipts_compare(struct database_session *u, const struct pg_table *t,
                         const struct pg_receipts *r, const struct sink_batch *b)
{
    json_t *markers = pg_marker_list(u, t, r->job_id, b);
    for (struct receipt *one = r->loaded->v; one < r->loaded->v + r->loaded->n; one++) {
        const struct delivery_progress marker =
            pg_marker_find(markers, b->stream, one->created_s, one->shard);
        receipt_set_found(one, r->destination, &marker);
    }
    json_decref(markers);
    return markers != NULL;
}

bool pg_receipts_restore_start(struct database_session *u, const struct pg_table *t,
                               const struct pg_receipts *r, const struct sink_batch *b)
{
    return b->run == 0 || r->loaded->emptied_run != b->run ||
           pg_marker_empty_table(u, t, r->job_id, b);
}

bool pg_receipts_check_batch(struct database_session *u, const struct pg_table *t,
                             const struct pg_receipts *r, struct sink_batch *b, struct pg_marker *m)
{
    struct receipts *all = r->loaded;
    receipts_continue_stopped_run(all, b, &m->progress);
    if (all->has_all && all->n > 0 && !pg_receipts_compare(u, t, r, b)) {
        return false;
    }
    if (!all->has_all && all->n > 0) {
        receipt_set_found(&all->v[0], r->destination, &m->progress);
    }
    return receipts_check_batch(all, b, &m->progress) ||
           database_fail(u, "55000", RECEIPTS_LOST_FORMAT, t->name);
}
