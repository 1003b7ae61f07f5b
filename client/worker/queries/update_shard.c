/* update_shard.c: a shard's part in an update of its query. See update.h. */
#include "client/query/engine/block.h"
#include "client/worker/queries/table_definition.h"
#include "client/worker/queries/update.h"

enum {
    ATTEMPTS_MAX = 3, /* of the previous settings on one batch */
    /* A report is repeated, because a previous holder of the shard may have overwritten it. */
    REPORT_INTERVAL_MS = 5000
};

bool query_update_check(struct query_shard *h, char err[ERR_MAX])
{
    struct stored_revision s;
    if (!query_revision_load(h->run->job, &s, NULL, err)) {
        return false;
    }
    h->update.step = s.revision.step;
    if (s.revision.generation != h->run->revision.generation) {
        job_restart(h->run->job);
        return false;
    }
    return true;
}

bool query_update_drains(const struct query_shard *h)
{
    return h->partition && h->run->revision.phase == QUERY_DRAINING;
}

/* Finds how far the targets have the shard's outputs, and replaces those that cannot be written. */
static bool probe_targets(struct query_shard *h, char err[ERR_MAX])
{
    const struct query_update *u = h->run->update;
    for (unsigned i = 0; i < u->n_targets; i++) {
        uint64_t end = 0;
        int code = transform_get_written_end(h->consumer, i, &end, err);
        if (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_DENIED) {
            int other = u->replacements[i];
            h->update.replaced |= 1U << i;
            code =
                other >= 0 ? transform_get_written_end(h->consumer, (unsigned)other, &end, err) : 0;
        }
        if (code != 0) {
            return false;
        }
        h->update.written_end = max_u64(h->update.written_end, end);
    }
    err[0] = '\0';
    return true;
}

bool query_update_open_shard(struct query_shard *h, char err[ERR_MAX])
{
    struct query_shard_update *u = &h->update;
    *u = (struct query_shard_update){.next = h->saved.checkpoint,
                                     .failures = u->failures,
                                     .failed_offset = u->failed_offset,
                                     .failed_end = u->failed_end};
    if (!query_update_check(h, err) || (h->run->update != NULL && !probe_targets(h, err))) {
        return false;
    }
    if (u->failures >= ATTEMPTS_MAX && query_update_drains(h)) {
        /* Earlier records have their results. If even their replay fails, they count as failed. */
        u->gives_up = true;
        u->give_up_offset =
            u->failures < 2 * ATTEMPTS_MAX ? max_u64(u->failed_offset, u->written_end) : 0;
    } else if (u->failures >= ATTEMPTS_MAX) {
        u->written_end = 0;
    }
    return true;
}

void query_update_note_failure(struct query_shard *h, const struct query_input *in,
                               const char *reason)
{
    struct query_shard_update *u = &h->update;
    if (h->run->update == NULL || in->n == 0 || atomic_load(&h->run->stopping)) {
        return;
    }
    if (!u->gives_up) {
        u->failures = in->v[0].offset < u->failed_end ? u->failures : 0;
        u->failed_offset = in->v[0].offset;
        u->failed_end = in->v[in->n - 1].offset + 1;
    }
    if (++u->failures == ATTEMPTS_MAX) {
        job_log_loss(
            h->run->job,
            "stream '%s', shard %u: the previous version cannot finish, so %s: " WORKER_LOG_PRIVATE
            "%.300s",
            h->consumer->stream, h->consumer->shard,
            query_update_drains(h) ? "its remaining rows fail"
                                   : "the results since its checkpoint may be repeated or missing",
            reason);
    }
}

/* Returns true if the part of a table at `c` was written for another definition of the table. */
static bool is_foreign_table(const Sluice__Query *q, const struct sluice_consumer_record *r,
                             struct cursor *c)
{
    struct block_table_part part;
    char key[TABLE_KEY_SIZE] = "";
    if (r->key_len != TABLE_KEY_SIZE - 1 || !block_take_table_part(c, &part)) {
        return false;
    }
    if (part.table < q->n_tables) {
        table_format_key(q->tables[part.table], key);
    }
    return memcmp(key, r->key, r->key_len) != 0;
}

bool query_update_check_tables(struct query_shard *h, const struct sluice_consumer_records *r,
                               char err[ERR_MAX])
{
    for (size_t i = 0; h->partition && i < r->n; i++) {
        if (r->v[i].key_len == TABLE_KEY_SIZE - 1) {
            return query_update_check(h, err);
        }
    }
    return true;
}

bool query_update_is_obsolete(const struct query_shard *h, const struct sluice_consumer_record *r)
{
    const struct query_revision *revision = &h->run->revision;
    struct cursor c = {.p = r->data, .left = r->data_len};
    struct block_finish finish;
    unsigned kind = block_open(&c, h->run->plan);
    if (kind == BLOCK_TABLE) {
        return is_foreign_table(h->run->query, r, &c);
    }
    if (kind == BLOCK_FINISH) {
        return block_take_finish(&c, &finish) && finish.generation != revision->generation;
    }
    return kind == 0 && r->offset < revision->first_offsets[h->consumer->shard];
}

size_t query_update_limit_batch(const struct query_shard *h,
                                const struct sluice_consumer_records *r)
{
    size_t n = r->n;
    while (!query_update_drains(h) && n > 0 && r->v[n - 1].offset >= h->update.written_end) {
        n--;
    }
    return n;
}

bool query_update_report(struct query_shard *h, const struct sluice_consumer_records *r,
                         char err[ERR_MAX])
{
    struct query_run *q = h->run;
    struct query_shard_update *u = &h->update;
    bool drains = query_update_drains(h);
    u->next = r != NULL && r->n > 0 ? r->v[r->n - 1].offset + 1 : u->next;
    u->next = r != NULL ? max_u64(u->next, r->gap_end) : u->next;
    bool at_end = r == NULL || (r->n == 0 && r->tip_ms != 0);
    u->stopped |= !drains && (at_end || u->next >= u->written_end);
    bool loads_tables = h->partition && h->consumer->shard == 0 && q->tables != NULL;
    if ((loads_tables && query_tables_are_pending(q->tables)) || (!drains && !u->stopped)) {
        return true;
    }
    if (h->unsaved && (!drains || u->step >= q->shape.steps) && query_shard_save(h) != 0) {
        return false;
    }
    const struct query_progress p = {
        .generation = q->revision.generation, .offset = drains ? u->next : 0, .saved = !h->unsaved};
    if (!query_update_report_is_due(h) && p.offset == u->reported.offset &&
        p.saved == u->reported.saved) {
        return true;
    }
    u->reported = p;
    u->report_due_ms = worker_now_ms() + REPORT_INTERVAL_MS;
    return query_progress_save(h, &p, err);
}

bool query_update_report_is_due(const struct query_shard *h)
{
    return worker_now_ms() >= h->update.report_due_ms;
}
