/* update.c: begins and completes an update of a query. See update.h.
 *
 * Every worker of the query coordinates. Each write of the revision is conditional on its version,
 * and a repeated BLOCK_FINISH has no effect, so workers may overlap or die at any point. */
#include "client/worker/queries/update.h"

#include <poll.h>
#include <stdlib.h>

#include "client/query/engine/block.h"
#include "proto/message.h"

enum { FETCH_TIMEOUT_MS = 5000, FAST_POLLS = 100, SLOW_POLL_MS = 1000 };

/* Returns true if both settings give each record the same outputs, with the same numbers. */
static bool have_same_outputs(const Sluice__Query *a, const Sluice__Query *b)
{
    Sluice__Query copy = *a;
    copy.memory_mib = b->memory_mib;
    copy.dead_letter = b->dead_letter;
    copy.aws = b->aws;
    return message_equals(&copy.base, &b->base);
}

bool query_update_changes_table(const struct query_update *u, size_t number)
{
    if (number >= u->previous->n_tables) {
        return true;
    }
    Sluice__QueryTable next = *u->next->query->tables[number];
    next.refresh_ms = u->previous->tables[number]->refresh_ms;
    return !message_equals(&next.base, &u->previous->tables[number]->base);
}

/* Reads the end of a partition from its leader. Sets *unread if it has a record from `from` on. */
static bool fetch_end(const struct query_run *q, uint32_t partition, uint64_t from, uint64_t *end,
                      bool *unread, char err[ERR_MAX])
{
    const struct sluice_fetch_options o = {.offset = from,
                                           .from_horizon = true,
                                           .max_records = 1,
                                           .fresh = true,
                                           .timeout_ms = FETCH_TIMEOUT_MS};
    struct sluice_fetched fetched;
    if (job_fetch(q->job, q->hidden, partition, &o, &fetched, err) != 0) {
        return false;
    }
    free(fetched.data);
    *end = fetched.end_offset;
    *unread = max_u64(from, fetched.first_offset) < fetched.end_offset;
    return true;
}

static bool fetch_run(struct job *j, uint64_t *run, char err[ERR_MAX])
{
    Sluice__ApplicationReply *r = query_application_describe(j, NULL, err);
    if (r == NULL) {
        return false;
    }
    *run = r->application->run;
    sluice__application_reply__free_unpacked(r, NULL);
    return true;
}

static void enter_phase(struct query_revision *r, enum query_phase phase, uint64_t job_version)
{
    r->phase = phase;
    r->generation++;
    r->job_version = max_u64(r->job_version, job_version);
    r->step = 0;
}

/* Puts the settings of `q` into effect. */
static enum job_item_result activate_settings(const struct query_run *q, struct stored_revision *s,
                                              char err[ERR_MAX])
{
    enter_phase(&s->revision, QUERY_RUNNING, q->version);
    s->revision.partitions = q->partitions;
    if (!fetch_run(q->job, &s->revision.run, err)) {
        return JOB_ITEM_FAILED;
    }
    s->revision.run = max_u64(s->revision.run, 1); /* the first worker begins run 1 */
    return query_revision_save(q->job, s, q->query, err);
}

/* ---- beginning ---- */

/* A query that was resumed at another position needs nothing of what was in flight. */
static enum job_item_result activate_after_reset(const struct query_run *q,
                                                 struct stored_revision *s, char err[ERR_MAX])
{
    for (uint32_t i = 0; i < q->partitions; i++) {
        bool unread;
        if (!fetch_end(q, i, 0, &s->revision.first_offsets[i], &unread, err)) {
            return JOB_ITEM_FAILED;
        }
    }
    const Sluice__Position *start = q->query->start;
    bool rereads = start == NULL || start->kind == SLUICE__POSITION__KIND__TRIM_HORIZON;
    if (!rereads && q->partitions > 0 && !query_loss_save(q, err)) {
        return JOB_ITEM_FAILED;
    }
    enum job_item_result result = activate_settings(q, s, err);
    if (result == JOB_ITEM_SAVED) {
        job_log_loss(q->job, "resumed at a new position: earlier records that were unread or in "
                             "flight are abandoned, and their number is unknown");
    }
    return result;
}

/* Puts the job's settings into effect if that needs no update, and otherwise sets *pending. */
static enum job_item_result choose_settings(const struct query_run *q, struct stored_revision *s,
                                            const Sluice__Query *stored, bool *pending,
                                            char err[ERR_MAX])
{
    if (stored == NULL) {
        return job_get_cluster_level(q->job) >= QUERY_REVISION_FEATURE_LEVEL
                   ? activate_settings(q, s, err)
                   : JOB_ITEM_SAVED;
    }
    if (s->revision.phase == QUERY_RUNNING && have_same_outputs(stored, q->query)) {
        return stored->memory_mib != q->query->memory_mib
                   ? query_revision_save(q->job, s, q->query, err)
                   : JOB_ITEM_SAVED;
    }
    if (q->version < s->revision.job_version) {
        err_set(err, "this worker has version %llu of the query, but version %llu has already run",
                (unsigned long long)q->version, (unsigned long long)s->revision.job_version);
        return JOB_ITEM_FAILED;
    }
    uint64_t run = s->revision.run;
    if (!message_equals((const ProtobufCMessage *)stored->start,
                        (const ProtobufCMessage *)q->query->start) &&
        !fetch_run(q->job, &run, err)) {
        return JOB_ITEM_FAILED;
    }
    *pending = run == s->revision.run;
    return *pending ? JOB_ITEM_SAVED : activate_after_reset(q, s, err);
}

bool query_update_load(struct query_run *q, Sluice__Query **previous, char err[ERR_MAX])
{
    enum job_item_result result = JOB_ITEM_CONFLICT;
    while (result == JOB_ITEM_CONFLICT) { /* another worker has made the decision */
        struct stored_revision s;
        Sluice__Query *stored = NULL;
        bool pending = false;
        if (!query_revision_load(q->job, &s, &stored, err)) {
            return false;
        }
        result = choose_settings(q, &s, stored, &pending, err);
        q->revision = s.revision;
        if (pending) {
            *previous = stored;
        } else if (stored != NULL) {
            sluice__query__free_unpacked(stored, NULL);
        }
    }
    return result == JOB_ITEM_SAVED;
}

bool query_update_begin(struct query_update *u, char err[ERR_MAX])
{
    struct query_run *q = u->run;
    bool keeps_state = q->partitions == 0 || q->plan == u->next->plan;
    enum query_phase phase = keeps_state ? QUERY_SETTLING : QUERY_DRAINING;
    struct stored_revision s;
    q->revision = u->next->revision;
    if (q->revision.phase >= phase) {
        return true;
    }
    if (!query_revision_load(q->job, &s, NULL, err)) {
        return false;
    }
    enum job_item_result result = JOB_ITEM_CONFLICT;
    if (s.revision.generation == q->revision.generation) {
        enter_phase(&s.revision, phase, q->version);
        result = query_revision_save(q->job, &s, NULL, err);
    }
    if (result == JOB_ITEM_CONFLICT) {
        job_restart(q->job);
    } else if (result == JOB_ITEM_SAVED) {
        q->revision = s.revision;
        job_log(q->job, "updating: the previous version first finishes the records in flight");
    }
    return result == JOB_ITEM_SAVED;
}

/* ---- completing ---- */

static bool write_finish_blocks(struct query_run *q, uint32_t step, char err[ERR_MAX])
{
    struct query_link *link = query_link_acquire(q);
    struct out_buffer block = {0};
    if (link == NULL) {
        return err_fail(err, "out of memory");
    }
    block_put_finish(&block, q->plan,
                     &(struct block_finish){.generation = q->revision.generation, .step = step});
    query_link_broadcast(q, link, QUERY_KEY_BLOCK, &block);
    bool ok = query_link_flush(link, NULL, NULL, err);
    query_link_release(q, link);
    out_free(&block);
    return ok;
}

/* Ends the input of the next step if no block is in flight. Returns true once all steps have ended
 * and the partitions have saved their counts.
 *
 * A partition reports after writing its outputs, and the ends are read after all reports. If they
 * agree, no partition can receive another row. */
static bool drain_partitions(struct query_run *q, struct stored_revision *s,
                             const struct query_progress *progress, char err[ERR_MAX])
{
    uint64_t ends[QUERY_PARTITIONS_MAX] = {0};
    bool saved = true;
    for (uint32_t i = 0; i < q->partitions; i++) {
        bool unread;
        if (!fetch_end(q, i, progress[i].offset, &ends[i], &unread, err) || unread) {
            return false;
        }
        saved &= progress[i].saved;
    }
    if (s->revision.step < q->shape.steps) {
        if (write_finish_blocks(q, ++s->revision.step, err)) {
            query_revision_save(q->job, s, NULL, err);
        }
        return false;
    }
    memcpy(s->revision.first_offsets, ends, sizeof ends);
    return saved;
}

/* Takes the update's next step if it is due. Returns true if the run's generation is over. */
static bool advance_update(struct query_update *u, char err[ERR_MAX])
{
    struct query_run *q = u->run;
    struct query_progress progress[QUERY_PARTITIONS_MAX] = {{0}};
    struct stored_revision s;
    if (!query_revision_load(q->job, &s, NULL, err)) {
        return false;
    }
    if (s.revision.generation != q->revision.generation) {
        return true;
    }
    bool ready = atomic_load(&u->bypassed) ||
                 (query_progress_collect(q, progress, err) &&
                  (s.revision.phase == QUERY_SETTLING || drain_partitions(q, &s, progress, err)));
    struct query_backlog backlog;
    if (!ready || !query_backlog_measure(u->next, &backlog, err)) {
        return false;
    }
    s.skipped = backlog.records;
    if (activate_settings(u->next, &s, err) != JOB_ITEM_SAVED) {
        return false;
    }
    query_backlog_log(q->job, &backlog);
    job_log(q->job, "updated: configuration version %llu is in effect",
            (unsigned long long)q->version);
    query_progress_clear(q);
    return true;
}

static void run_coordinator(struct thread_task *task)
{
    struct query_update *u = container_of(task, struct query_update, coordinator);
    char logged[ERR_MAX] = "";
    for (uint64_t polls = 0; !atomic_load(&u->run->stopping); polls++) {
        char err[ERR_MAX] = "";
        if (advance_update(u, err)) {
            job_restart(u->run->job);
            break;
        }
        if (err[0] != '\0' && strcmp(err, logged) != 0) {
            job_log(u->run->job, "cannot continue the update: %s; will retry", err);
            memcpy(logged, err, sizeof logged);
        }
        poll(NULL, 0, polls < FAST_POLLS ? QUERY_UPDATE_POLL_MS : SLOW_POLL_MS);
    }
    atomic_store(&u->coordinating, false);
}

void query_update_coordinate(struct query_update *u)
{
    u->coordinator.run = run_coordinator;
    atomic_store(&u->coordinating, true);
    job_submit_thread_task(u->run->job, &u->coordinator);
}
