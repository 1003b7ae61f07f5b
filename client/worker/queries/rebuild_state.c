/* rebuild_state.c: one attempt to compute and commit the state of the new settings. It takes the
 * steps of client/query/engine/engine_edit.h. */
#include <stdlib.h>
#include <sys/random.h>

#include "client/worker/queries/batch.h"
#include "client/worker/queries/inferred_types.h"
#include "client/worker/queries/rebuild.h"
#include "client/worker/queries/table_load.h"

enum { MISFIT_RETRY_MS = 1000 };
enum { TABLE_LOAD = 1 }; /* precedes all loads of a running query */

struct rebuild_attempt {
    struct query_rebuild *rebuild;
    struct query_run *run;
    struct query_revision before; /* locates the previous states */
    struct stored_revision after;
    struct query_history *history; /* NULL if nothing is rebuilt */
    struct query_task previous[QUERY_PARTITIONS_MAX], next[QUERY_PARTITIONS_MAX];
    struct rebuild_origin origin;
    struct query_task snapshot[QUERY_PARTITIONS_MAX];
    struct query_writes notes;
    uint32_t first, end; /* the partitions that are being converted */
    uint64_t rejected, result_blocks;
    struct query_link *link; /* while corrections are written */
};

/* Passes on the result of a call to the engine. */
static bool check_engine(struct query_rebuild *b, bool ok)
{
    b->engine_failed |= !ok;
    return ok && rebuild_report(b);
}

static bool has_flag(const struct rebuild_attempt *a, enum wire_edit_flag flag)
{
    return (a->rebuild->update->edit.flags & flag) != 0;
}

/* Like check_engine(), for a call with a reply. Keeps the failures in that, and frees it. */
static bool finish_reply(struct query_rebuild *b, bool ok, struct query_reply *reply)
{
    bool is_written = !ok || rebuild_write_dead_letters(b, reply);
    query_reply_free(b->run->engine, reply);
    b->write_failed |= !is_written;
    return is_written && check_engine(b, ok);
}

bool rebuild_run_task(struct query_rebuild *b, const struct query_task *t,
                      const struct query_input *in)
{
    struct query_reply reply;
    return finish_reply(b, query_task_run(b->run->engine, t, in, &reply, b->err), &reply);
}

bool rebuild_run_source(struct query_rebuild *b, const char *stream, uint32_t shard,
                        const struct query_task *t, struct misfit_state *misfit,
                        const struct query_input *in)
{
    const struct checked_call call = {.sources = b->run->sources,
                                      .state = misfit,
                                      .stream = stream,
                                      .shard = shard,
                                      .engine = b->run->engine,
                                      .task = t};
    struct query_reply reply;
    misfit->is_rebuild = true;
    while (!query_inferred_run(&call, in, &reply, b->err)) {
        b->engine_failed |= misfit->outcome == MISFIT_NONE;
        if (misfit->outcome == MISFIT_WIDENS) { /* the job starts again */
            b->err[0] = '\0';
        }
        if (misfit->outcome != MISFIT_STOPS || !rebuild_wait(b, MISFIT_RETRY_MS)) {
            return false;
        }
    }
    b->err[0] = '\0';
    return finish_reply(b, true, &reply);
}

/* ---- the previous state ---- */

struct block_replay {
    struct rebuild_attempt *attempt;
    uint32_t partition;
    bool ok;
};

static bool replay_block(void *user, uint64_t offset, const struct batch_record *stored)
{
    struct block_replay *r = user;
    struct rebuild_attempt *a = r->attempt;
    const struct sluice_consumer_record block = {.offset = offset,
                                                 .key = stored->key,
                                                 .key_len = stored->key_len,
                                                 .data = stored->data,
                                                 .data_len = stored->data_len};
    r->ok = query_is_piece(block.key, block.key_len) ||
            query_block_is_foreign(a->rebuild->update->previous, &a->before, &block) ||
            rebuild_run_task(a->rebuild, &a->previous[r->partition],
                             &(struct query_input){.v = &block, .n = 1});
    return r->ok;
}

/* A restart has no drain, so the targets may have results of the blocks after the state. */
static bool replay_blocks(struct rebuild_attempt *a, uint32_t partition)
{
    struct block_replay r = {.attempt = a, .partition = partition, .ok = true};
    struct query_link *link = query_link_acquire(a->run);
    char err[ERR_MAX] = "out of memory";
    bool ok =
        link != NULL && query_link_read(link, a->before.shards[partition],
                                        a->before.first_offsets[partition], replay_block, &r, err);
    if (link != NULL) {
        /* After a recovery the blocks may be lost, which counts like an unreadable state. */
        a->rebuild->engine_failed |= query_link_lacks_offset(link);
        query_link_release(a->run, link);
    }
    return r.ok && (ok || err_fail(a->rebuild->err, "%s", err));
}

static bool open_partition(struct rebuild_attempt *a, uint32_t i)
{
    struct query_rebuild *b = a->rebuild;
    struct wire_task task = {.shard = i, .partition = 1};
    if (!check_engine(
            b, query_task_open(a->run->engine, &task, a->run->hidden, &a->next[i], b->err))) {
        return false;
    }
    if (i >= a->before.partitions) {
        return true;
    }
    const struct query_partition p = {
        .run = a->run, .number = i, .task = &a->previous[i], .previous = &a->before};
    struct query_saved_state saved = {.note = a->before.states[i]};
    task.partition = WIRE_PREVIOUS_PARTITION;
    bool ok =
        query_task_open(a->run->engine, &task, a->run->hidden, &a->previous[i], b->err) &&
        (saved.note.plan != b->update->edit.previous_plan || query_state_read(&p, &saved, b->err));
    return check_engine(b, ok) &&
           (!a->before.restarts ||
            (replay_blocks(a, i) && (i > 0 || rebuild_pass_table_keys(b, &a->previous[i]))));
}

static bool open_snapshot(struct rebuild_attempt *a, uint32_t i)
{
    struct query_rebuild *b = a->rebuild;
    const struct wire_task task = {.shard = i, .partition = WIRE_SNAPSHOT_PARTITION};
    const struct query_partition p = {.run = a->run, .number = i, .task = &a->snapshot[i]};
    struct query_saved_state saved = {.note = a->origin.snapshot.stored.revision.states[i]};
    bool ok = query_task_open(a->run->engine, &task, a->run->hidden, &a->snapshot[i], b->err) &&
              query_state_read(&p, &saved, b->err);
    return check_engine(b, ok);
}

/* ---- reference tables ---- */

static bool pass_table_part(void *user, const struct block_table_part *p)
{
    struct rebuild_attempt *a = user;
    struct out_buffer bytes = {0};
    block_put_table_part(&bytes, a->run->plan, p);
    const struct sluice_consumer_record block = {
        .key = "", .data = bytes.data, .data_len = bytes.len};
    bool ok = true;
    for (uint32_t i = a->first; i < a->end && ok; i++) {
        ok = rebuild_run_task(a->rebuild, &a->next[i], &(struct query_input){.v = &block, .n = 1});
    }
    out_free(&bytes);
    return ok;
}

static bool pass_table(struct rebuild_attempt *a, uint32_t number)
{
    struct query_update *u = a->rebuild->update;
    const Sluice__QueryTable *table = a->run->query->tables[number];
    struct memory *budget = job_memory(a->run->job);
    struct block_table_part whole = {.table = number, .load = TABLE_LOAD};
    uint8_t *data = NULL;
    char err[ERR_MAX];
    memory_force_reserve(budget, TABLE_BYTES_MAX);
    bool ok = table_load(table, u->task, job_get_s3_role(a->run->job), &u->run->stopping, &data,
                         &whole.len, err) ||
              err_fail(a->rebuild->err, "cannot load table '%.60s': %.400s", table->name, err);
    whole.data = data;
    ok = ok && query_table_split(a->run, whole, pass_table_part, a);
    free(data);
    memory_release(budget, TABLE_BYTES_MAX);
    return ok;
}

/* ---- the new state ---- */

static bool save_partition(struct rebuild_attempt *a, uint32_t i)
{
    struct query_saved_state saved = {.note = {.plan = a->run->plan}};
    const struct query_partition p = {.run = a->run, .number = i, .task = &a->next[i]};
    bool ok = has_flag(a, WIRE_EDIT_ONLY_DELETES) || query_state_write(&p, &saved, a->rebuild->err);
    a->rebuild->write_failed |= !ok;
    a->after.revision.states[i] = saved.note;
    query_task_close(a->run->engine, &a->next[i]);
    return ok && rebuild_report(a->rebuild);
}

static bool convert_partitions(struct rebuild_attempt *a)
{
    static const uint64_t no_horizons[QUERY_SOURCES_MAX];
    struct query_rebuild *b = a->rebuild;
    struct query_engine *engine = a->run->engine;
    bool ok = true;
    for (uint32_t i = a->first; i < a->end && ok; i++) {
        ok = open_partition(a, i) && (!a->origin.is_chosen || open_snapshot(a, i));
    }
    for (uint32_t i = 0; i < a->run->query->n_tables && ok; i++) {
        ok = (b->update->edit.tables >> i % 64 & 1) == 0 || pass_table(a, i);
    }
    const uint64_t *horizons = a->history != NULL ? history_get_horizons(a->history) : no_horizons;
    struct query_reply failures;
    ok = ok &&
         finish_reply(b, query_edit_begin(engine, horizons, &b->needs, &failures, b->err),
                      &failures) &&
         (a->history == NULL || history_skip_until(a->history, b->needs.first_ms));
    for (uint32_t i = a->first; i < a->end; i++) {
        query_task_close(engine, &a->previous[i]);
        query_task_close(engine, &a->snapshot[i]);
    }
    ok = ok && (a->history == NULL || history_replay(a->history)) &&
         finish_reply(b, query_edit_end(engine, &a->rejected, &failures, b->err), &failures);
    for (uint32_t i = a->first; i < a->end && ok; i++) {
        ok = save_partition(a, i);
    }
    return ok;
}

/* No key has two corrections, so any partition can write any block. */
static bool put_results(void *user, const void *data, size_t len, uint32_t number, uint32_t of)
{
    struct rebuild_attempt *a = user;
    char key[QUERY_RESULTS_KEY_SIZE];
    (void)of;
    query_results_format_key(a->after.revision.attempt, key);
    a->result_blocks++;
    const struct query_record r = {.hash = &a->run->hashes[number % a->run->partitions],
                                   .key = key,
                                   .data = data,
                                   .data_len = len};
    return query_link_put(a->link, &r) && rebuild_report(a->rebuild);
}

static bool write_results(struct rebuild_attempt *a)
{
    char *err = a->rebuild->err, text[ERR_MAX] = "";
    uint64_t *attempt = &a->after.revision.attempt;
    if (getrandom(attempt, sizeof *attempt, 0) != sizeof *attempt) {
        return err_fail(err, "cannot get random numbers");
    }
    a->link = query_link_acquire(a->run);
    if (a->link == NULL) {
        return err_fail(err, "out of memory");
    }
    bool ok = query_edit_save_results(a->run->engine, put_results, a, err);
    if (!query_link_flush(a->link, NULL, NULL, text)) {
        ok = err_fail(err, "cannot write the corrections: %.400s", text);
    }
    query_link_release(a->run, a->link);
    a->rebuild->write_failed |= !ok;
    return ok;
}

static bool compute_state(struct rebuild_attempt *a)
{
    struct query_rebuild *b = a->rebuild;
    bool rebuilds = has_flag(a, WIRE_EDIT_REBUILDS);
    const struct rebuild_origin *origin = a->origin.is_chosen ? &a->origin : NULL;
    if (!rebuilds && !has_flag(a, WIRE_EDIT_KEEPS)) {
        return true;
    }
    if ((!a->before.restarts && !query_revision_locate_states(a->run, &a->before, b->err)) ||
        (rebuilds && (a->history = history_open(b, origin)) == NULL)) {
        return false;
    }
    uint32_t together = has_flag(a, WIRE_EDIT_IS_LOCAL) ? 1 : a->run->partitions;
    bool ok = true;
    for (; a->first < a->run->partitions && ok; a->first = a->end) {
        a->end = a->first + together;
        ok = convert_partitions(a);
    }
    if (ok && !has_flag(a, WIRE_EDIT_ONLY_DELETES)) {
        ok = check_engine(b, rebuild_update_revision(b, a->history, origin, &a->after.revision));
    }
    return ok && (!rebuilds || write_results(a));
}

/* ---- the commit ---- */

/* Returns true if the new state has had all records that it is to have. */
static bool is_complete(const struct rebuild_attempt *a)
{
    uint64_t inputs = (UINT64_C(1) << a->run->query->n_inputs) - 1;
    return a->before.restarts ||
           (a->history != NULL && !a->origin.is_chosen && !history_lacks_records(a->history) &&
            (a->rebuild->needs.retried_inputs & inputs) == inputs);
}

static bool add_notes(struct rebuild_attempt *a)
{
    uint64_t rejected = has_flag(a, WIRE_EDIT_ONLY_DELETES) ? 0 : a->rejected;
    return rebuild_add_notes(a->rebuild, a->history, &a->notes) &&
           rebuild_count_failures(a->rebuild, rejected, is_complete(a), &a->notes);
}

static void log_outcome(const struct rebuild_attempt *a, char *lines)
{
    struct job *j = a->run->job;
    for (char *line; (line = strsep(&lines, "\n")) != NULL && line[0] != '\0';) {
        job_log(j, "%.255s", line);
    }
    if (a->origin.is_chosen) {
        job_log(j, "restored the state from before version %llu",
                (unsigned long long)a->origin.snapshot.entry.version);
        rebuild_count_restored();
    }
    if (a->rebuild->progress.total > 0) {
        job_log(j, "the rebuild has read %llu records",
                (unsigned long long)a->rebuild->progress.done);
    }
    if (a->history == NULL || has_flag(a, WIRE_EDIT_ONLY_DELETES)) {
        return;
    }
    if (a->rejected > 0) {
        job_log_loss(j, "the rebuilt state lacks %llu records or rows that are late or fail. %s",
                     (unsigned long long)a->rejected,
                     query_keeps_dead_letters(a->run) ? "They go to the dead-letter stream"
                                                      : "They are not reported again");
    }
    const char *incomplete = a->after.revision.incomplete;
    if (incomplete[0] != '\0' && strcmp(incomplete, a->before.incomplete) != 0) {
        job_log_loss(j, "%s", incomplete);
        rebuild_count_incomplete();
    }
}

bool rebuild_attempt(struct query_rebuild *b)
{
    struct query_update *u = b->update;
    struct rebuild_attempt *a = xcalloc(1, sizeof *a);
    a->rebuild = b;
    a->run = b->run;
    a->before = b->stored.revision;
    a->after = b->stored;
    b->began_ms = worker_wall_ms();
    b->failed_outputs = 0;
    char *targets = query_open_engine(b->run, u->settings.memory_mib, b->err);
    char *lines = targets != NULL ? query_update_open_edit(u, &a->before, b->err) : NULL;
    bool ok = check_engine(b, lines != NULL) && rebuild_choose_origin(b, &a->origin, &lines) &&
              query_update_clear_partitions(b->run, &a->after.revision, b->err) &&
              compute_state(a) && add_notes(a);
    a->after.writes = &a->notes;
    ok = ok && query_update_commit(u, &a->after,
                                   a->result_blocks > 0 ? QUERY_CORRECTING : QUERY_RUNNING, b->err);
    if (ok) {
        log_outcome(a, lines);
    }
    history_close(a->history);
    json_decref(a->origin.positions);
    query_writes_clear(&a->notes);
    query_close_engine(b->run);
    free(targets);
    free(lines);
    free(a);
    return ok;
}

bool rebuild_abandon(struct query_rebuild *b)
{
    struct stored_revision after = b->stored;
    if (!query_update_clear_partitions(b->run, &after.revision, b->err) ||
        !query_update_commit(b->update, &after, QUERY_RUNNING, b->err)) {
        return false;
    }
    job_log_loss(b->run->job, "the query starts again without comparing its results, so its "
                              "updating targets may keep stale rows");
    return true;
}
