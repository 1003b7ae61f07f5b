/* update_shard.c: a shard's part in an update of its query. See update.h. */
#include <stdio.h>

#include "client/query/engine/block.h"
#include "client/worker/queries/table_definition.h"
#include "client/worker/queries/update.h"

enum {
    ATTEMPTS_MAX = 3, /* of the previous settings on one batch */
    /* A report is repeated, because a previous holder of the shard may have overwritten it. */
    REPORT_INTERVAL_MS = 5000,
    STATUS_INTERVAL_MS = 500 /* during a rebuild */
};

bool query_update_check(struct query_shard *h, char err[ERR_MAX])
{
    struct stored_revision s;
    if (!query_revision_load(h->run->job, &s, NULL, err)) {
        return false;
    }
    h->update.step = s.revision.step;
    h->update.is_suspended = s.revision.phase == QUERY_REBUILDING;
    if (s.revision.generation != h->run->revision.generation) {
        job_restart(h->run->job);
        return false;
    }
    return true;
}

bool query_update_drains(const struct query_shard *h)
{
    return h->partition && h->run->revision.phase >= QUERY_DRAINING;
}

/* Finds how far the targets have the shard's outputs, and replaces those that cannot be written. */
static bool probe_targets(struct query_shard *h, char err[ERR_MAX])
{
    const struct query_update *u = h->run->update;
    for (unsigned i = 0; i < u->n_targets; i++) {
        uint64_t last = 0;
        int code = transform_get_written_position(h->consumer, i, &last, err);
        if (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_DENIED) {
            int other = u->replacements[i];
            h->update.replaced |= 1U << i;
            code = other >= 0
                       ? transform_get_written_position(h->consumer, (unsigned)other, &last, err)
                       : 0;
        }
        if (code != 0) {
            return false;
        }
        h->update.written_end = max_u64(h->update.written_end, last >> JOB_QUERY_OUTPUT_BITS);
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
    const struct query_run *q = h->run;
    if (!query_update_check(h, err) ||
        (q->update != NULL && !u->is_suspended && !probe_targets(h, err))) {
        return false;
    }
    unsigned number;
    if (q->update != NULL && query_names_find(q->changelogs, h->consumer->stream, &number) &&
        query_names_find(q->update->next->streams, h->consumer->stream, &number)) {
        u->lookup_ms = q->revision.lookup_ms;
    }
    if (u->failures >= ATTEMPTS_MAX && query_update_drains(h)) {
        /* Earlier records have their results. If even their replay fails, they count as failed. */
        u->gives_up = true;
        u->give_up_offset =
            u->failures < 2 * ATTEMPTS_MAX ? max_u64(u->failed_offset, u->written_end) : 0;
    } else if (u->failures >= ATTEMPTS_MAX) {
        u->written_end = u->lookup_ms = 0;
    }
    return true;
}

const struct statement_set *query_update_get_spared(const struct query_shard *h)
{
    bool spares = h->update.gives_up && h->update.failures < 3 * ATTEMPTS_MAX &&
                  (h->run->update->edit.flags & WIRE_EDIT_KEEPS) != 0;
    return spares ? &h->run->update->edit.spared : NULL;
}

void query_update_note_failure(struct query_shard *h, const struct query_input *in,
                               const char *reason)
{
    struct query_shard_update *u = &h->update;
    if (h->run->update == NULL && h->partition && h->run->tables != NULL &&
        !atomic_load(&h->run->stopping)) {
        query_hint_save(h->run->job, QUERY_FAILURE_KEY, h->run->revision.generation);
    }
    /* A division repairs nothing, so it never gives up rows. */
    if (h->run->update == NULL || h->run->update->divides || in->n == 0 ||
        atomic_load(&h->run->stopping)) {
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

bool query_block_is_foreign(const Sluice__Query *q, const struct query_revision *revision,
                            const struct sluice_consumer_record *r)
{
    struct cursor c = {.p = r->data, .left = r->data_len};
    unsigned kind =
        r->data_len >= BLOCK_HEAD ? block_open(&c, get_u32((const uint8_t *)r->data + 2)) : 0;
    if (kind == BLOCK_RESULTS) {
        char key[QUERY_RESULTS_KEY_SIZE];
        query_results_format_key(revision->attempt, key);
        return r->key_len != strlen(key) || memcmp(r->key, key, r->key_len) != 0;
    }
    return kind == BLOCK_TABLE && is_foreign_table(q, r, &c);
}

bool query_update_is_obsolete(const struct query_shard *h, const struct sluice_consumer_record *r)
{
    const struct query_revision *revision = &h->run->revision;
    struct cursor c = {.p = r->data, .left = r->data_len};
    struct block_finish finish;
    if (block_open(&c, h->run->plan) == BLOCK_FINISH) {
        return block_take_finish(&c, &finish) && finish.generation != revision->generation;
    }
    return r->offset < revision->first_offsets[h->number] ||
           query_block_is_foreign(h->run->query, revision, r);
}

size_t query_update_limit_batch(const struct query_shard *h,
                                const struct sluice_consumer_records *r)
{
    size_t n = r->n;
    while (!query_update_drains(h) && n > 0 && r->v[n - 1].offset >= h->update.written_end &&
           r->v[n - 1].time_ms >= h->update.lookup_ms) {
        n--;
    }
    return n;
}

bool query_update_describe(const struct query_shard *h, char text[QUERY_TEXT_SIZE])
{
    struct query_run *q = h->run;
    pthread_mutex_lock(&q->lock);
    const struct query_rebuild_progress p = q->update->rebuild;
    pthread_mutex_unlock(&q->lock);
    if (p.error[0] != '\0') {
        snprintf(text, QUERY_TEXT_SIZE, "cannot rebuild the state: %.228s", p.error);
    } else if (p.total > 0) {
        snprintf(text, QUERY_TEXT_SIZE, "rebuilding: %llu of %llu records",
                 (unsigned long long)p.done, (unsigned long long)p.total);
    } else {
        snprintf(text, QUERY_TEXT_SIZE, "updating: %s",
                 q->revision.phase == QUERY_CORRECTING ? "correcting the targets' rows"
                 : h->update.is_suspended && q->update->divides
                     ? "dividing the state among more partitions"
                 : h->update.is_suspended
                     ? "converting the state"
                     : "the previous version is finishing the records in flight");
    }
    return p.error[0] != '\0';
}

bool query_update_report(struct query_shard *h, const struct sluice_consumer_records *r,
                         char err[ERR_MAX])
{
    struct query_run *q = h->run;
    struct query_shard_update *u = &h->update;
    bool drains = query_update_drains(h);
    if (u->is_suspended) {
        u->stopped = true;
        u->report_due_ms = worker_now_ms() + STATUS_INTERVAL_MS;
        return true;
    }
    u->next = r != NULL && r->n > 0 ? r->v[r->n - 1].offset + 1 : u->next;
    u->next = r != NULL ? max_u64(u->next, r->gap_end) : u->next;
    bool at_end = r == NULL || (r->n == 0 && r->tip_ms != 0);
    uint64_t time_ms = r != NULL && r->n > 0 ? r->v[r->n - 1].time_ms : 0;
    bool has_lookups = r == NULL || max_u64(time_ms, r->tip_ms) >= u->lookup_ms;
    u->stopped |= !drains && has_lookups && (at_end || u->next >= u->written_end);
    bool loads_tables = h->partition && h->number == 0 && q->tables != NULL;
    if ((loads_tables && query_tables_are_pending(q->tables)) || (!drains && !u->stopped)) {
        return true;
    }
    bool is_final = u->step >= q->shape.steps || q->revision.phase == QUERY_CORRECTING;
    if (h->unsaved && (!drains || is_final) && query_shard_save(h) != 0) {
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
