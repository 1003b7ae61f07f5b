/* engine_edit.c: see engine_edit.h. */
#include "client/query/engine/edit_impl.h"
#include "client/query/plan/meaning.h"
#include "client/query/plan/plan_steps.h"

/* ---- opening and closing ---- */

static void map_inputs_and_targets(struct engine_edit *x)
{
    const Sluice__Query *before = x->previous->query, *after = x->next->query;
    const struct plan *from = x->previous->plan, *to = x->next->plan;
    x->origins = xcalloc(before->n_inputs + 1, sizeof *x->origins);
    for (size_t i = 0; i < before->n_inputs; i++) {
        size_t found = query_find_stream(after, before->inputs[i]->stream);
        x->origins[i] = found < after->n_inputs ? (uint32_t)found : ROW_ORDER_COMPUTED;
    }
    x->targets = xcalloc(from->n_targets + 1, sizeof *x->targets);
    for (size_t i = 0; i < from->n_targets; i++) {
        size_t found = plan_find_target(to, &from->targets[i]);
        x->targets[i] = found < to->n_targets ? (int)found : -1;
    }
}

/* The previous version's feeds stay active until its partitions have read their last blocks. */
void edit_mute_unneeded_parts(struct engine_edit *x)
{
    for (size_t i = 0; i < x->plan->n_statements; i++) {
        struct engine_statement *s = &x->next->statements[i];
        s->is_muted = !x->plan->statements[i].runs;
        s->is_set_aside =
            x->plan->statements[i].outcome == EDIT_KEPT && x->plan->statements[i].feeds == 0;
        for (size_t f = 0; f < plan_count_feeds(s->plan); f++) {
            s->feeds[f].is_muted = (x->plan->statements[i].feeds >> f & 1) == 0;
        }
    }
    for (size_t i = 0; i < x->plan->n_previous; i++) {
        struct engine_statement *s = &x->previous->statements[i];
        s->is_muted = !s->plan->inner && !x->plan->previous[i].runs;
    }
}

static struct plan_edit_options get_plan_options(const struct engine_edit *x)
{
    return (struct plan_edit_options){.previous_query = x->previous->query,
                                      .query = x->next->query,
                                      .previous_plan = x->previous->plan,
                                      .plan = x->next->plan,
                                      .finished = x->finished,
                                      .restarts = x->restarts};
}

static void compare_plans(struct engine_edit *x, enum edit_restore restore)
{
    struct plan_edit_options o = get_plan_options(x);
    o.restore = restore;
    plan_edit_free(x->plan);
    x->plan = plan_edit_compare(x->next->duckdb, &o);
    edit_mute_unneeded_parts(x);
}

struct engine_edit *engine_edit_open(struct engine *next, const struct engine_edit_options *o,
                                     char err[ERR_MAX])
{
    struct engine *previous = engine_open(&o->previous, err);
    if (previous == NULL) {
        return NULL;
    }
    next->is_rebuilding = true;
    /* Rows that were in flight to the funnel may have reached the table, and are not sent again. */
    for (size_t i = 0; i < previous->plan->n_statements; i++) {
        if (plan_is_funnel(&previous->plan->statements[i])) {
            previous->plan->statements[i].feeds[0].spread = PLAN_LOCAL;
        }
    }
    struct engine_edit *x = xcalloc(1, sizeof *x);
    *x = (struct engine_edit){.previous = previous, .next = next, .restarts = o->restarts};
    x->partitions = xcalloc(next->partitions + 1, sizeof *x->partitions);
    x->finished = o->finished;
    compare_plans(x, EDIT_RESTORE_NONE);
    map_inputs_and_targets(x);
    return x;
}

static void free_edit(struct engine_edit *x)
{
    for (uint32_t i = 0; i < x->next->partitions; i++) {
        if (x->partitions[i].kept != NULL) {
            engine_task_close(x->partitions[i].kept);
        }
        edit_fill_end(x, &x->partitions[i]);
        free(x->partitions[i].decided);
    }
    edit_results_deinit(&x->results);
    out_free(&x->blocks);
    plan_edit_free(x->plan);
    engine_close(x->previous);
    free(x->partitions);
    free(x->origins);
    free(x->targets);
    free(x);
}

static void close_snapshot(struct engine_edit *x)
{
    if (x->snapshot != NULL) {
        free_edit(x->snapshot);
        x->snapshot = NULL;
    }
}

void engine_edit_close(struct engine_edit *x)
{
    close_snapshot(x);
    free_edit(x);
}

void engine_edit_set_snapshot(struct engine_edit *x, const struct engine_edit_options *o,
                              enum edit_restore restore)
{
    char ignored[ERR_MAX];
    close_snapshot(x);
    x->snapshot = o != NULL ? engine_edit_open(x->next, o, ignored) : NULL;
    if (x->snapshot != NULL) {
        compare_plans(x, restore);
    }
    if (x->snapshot == NULL || !plan_edit_can_restore(x->plan, x->snapshot->plan)) {
        close_snapshot(x);
        compare_plans(x, EDIT_RESTORE_NONE);
    }
}

struct engine *engine_edit_get_snapshot(const struct engine_edit *x)
{
    return x->snapshot != NULL ? x->snapshot->previous : NULL;
}

bool engine_edit_discards_state(const struct engine_edit *x)
{
    const struct plan_edit_options o = get_plan_options(x);
    return plan_edit_discards_state(x->next->duckdb, &o);
}

const struct plan_edit *engine_edit_get_plan(const struct engine_edit *x)
{
    return x->plan;
}

struct engine *engine_edit_get_previous(const struct engine_edit *x)
{
    return x->previous;
}

uint64_t engine_edit_get_tables(const struct engine_edit *x)
{
    const struct plan *p = x->next->plan;
    uint64_t tables = 0;
    for (size_t i = 0; i < p->n_statements; i++) {
        bool has_rows = x->plan->statements[i].runs || x->plan->statements[i].feeds != 0;
        for (size_t f = 0; has_rows && f < p->statements[i].n_feeds; f++) {
            const struct plan_relation *r = &p->relations[p->statements[i].feeds[f].relation];
            tables |= r->kind == PLAN_TABLE ? UINT64_C(1) << r->of % 64 : 0;
        }
    }
    return tables;
}

/* ---- tasks ---- */

static struct engine_task **find_task(struct engine_edit *x, const struct engine *e,
                                      uint32_t partition)
{
    if (x->snapshot != NULL && e == x->snapshot->previous) {
        return &x->snapshot->partitions[partition].previous;
    }
    return e == x->previous ? &x->partitions[partition].previous : &x->partitions[partition].next;
}

bool engine_edit_add_task(struct engine_edit *x, struct engine_task *t)
{
    if (t->o.shard >= t->engine->partitions || t->o.shard >= x->next->partitions ||
        *find_task(x, t->engine, t->o.shard) != NULL) {
        return false;
    }
    *find_task(x, t->engine, t->o.shard) = t;
    return true;
}

void engine_edit_remove_task(struct engine_edit *x, const struct engine_task *t)
{
    if (t->o.shard < x->next->partitions && *find_task(x, t->engine, t->o.shard) == t) {
        *find_task(x, t->engine, t->o.shard) = NULL;
    }
}

/* ---- running ---- */

static void take_output(void *user, const struct engine_output *o)
{
    struct engine_edit *x = user;
    if (o->target == ENGINE_HIDDEN && x->routes) {
        out_u32(&x->blocks, o->partition);
        out_u32(&x->blocks, o->data_len);
        out_append(&x->blocks, o->data, o->data_len);
    } else if ((o->target == ENGINE_REJECTED || o->target == ENGINE_ERRORS) &&
               x->running->engine == x->next && x->failures != NULL) {
        struct engine_output failure = *o;
        failure.record = SIZE_MAX;
        x->failures->output(x->failures->user, &failure);
    } else if (o->target >= 0 && x->running->engine == x->next) {
        edit_results_add_next(&x->results, o);
    } else if (o->target >= 0 && x->targets[o->target] >= 0 &&
               x->plan->corrects[x->targets[o->target]]) {
        edit_results_add_previous(&x->results, x->targets[o->target], o);
    }
}

static void ignore_log_line(void *user, const char *text)
{
    (void)user;
    (void)text;
}

static bool run_task(struct engine_edit *x, struct engine_task *t, const struct engine_input *in,
                     char err[ERR_MAX])
{
    const struct engine_sink sink = {.output = take_output, .log = ignore_log_line, .user = x};
    struct engine_counts counts = {0};
    x->running = t;
    if (!engine_run(t, in, &sink, &counts, err)) {
        return false;
    }
    if (t->engine == x->next) {
        x->counts.late += counts.late;
        x->counts.failed += counts.failed;
    }
    if (t->engine == x->next && t->o.partition && tables_describe_error(t, err)) {
        return false; /* rows that waited would be output after the rebuild, for a second time */
    }
    return x->results.bytes + x->next->state_bytes <= x->next->state_max ||
           err_fail(err, "the results to compare need more memory than the query has. %s",
                    x->next->grows ? "Raise the workers' query-memory" : "Raise --memory");
}

/* Passes the blocks in flight to the partitions of `e`, until they send no more. */
static bool deliver_blocks(struct engine_edit *x, const struct engine *e, char err[ERR_MAX])
{
    bool ok = true;
    while (ok && x->blocks.len > 0) {
        struct out_buffer round = x->blocks;
        x->blocks = (struct out_buffer){0};
        for (struct cursor c = {.p = round.data, .left = round.len}; ok && c.left > 0;) {
            uint32_t partition = cursor_u32(&c);
            struct engine_record block = {.data_len = cursor_u32(&c)};
            block.data = cursor_take(&c, block.data_len);
            struct engine_task *t = *find_task(x, e, partition);
            ok = t != NULL ? run_task(x, t, &(struct engine_input){.records = &block, .n = 1}, err)
                           : err_fail(err, "partition %u is not open", partition);
        }
        out_free(&round);
    }
    return ok;
}

bool engine_edit_run(struct engine_edit *x, struct engine_task *t, const struct engine_input *in,
                     const struct engine_sink *failures, char err[ERR_MAX])
{
    /* What a previous partition sent to others is in their shards, or has had no effect. */
    x->routes = t->engine == x->next;
    struct engine_input remaining = *in;
    struct engine_record *records = edit_omit_rejected(x, t, &remaining);
    x->failures = failures;
    bool ok = run_task(x, t, &remaining, err) && deliver_blocks(x, t->engine, err);
    x->failures = NULL;
    free(records);
    return ok;
}

bool edit_act_on_statement(struct engine_edit *x, const struct engine *e, size_t statement,
                           bool (*act)(struct engine_task *t, void *user), char err[ERR_MAX])
{
    const struct engine_record nothing = {.data = ""};
    bool ok = true;
    x->statement = (unsigned)statement;
    x->routes = true;
    for (uint32_t i = 0; i < min_u64(e->partitions, x->next->partitions) && ok; i++) {
        struct engine_task *t = *find_task(x, e, i);
        if (t != NULL) {
            t->act = act;
            t->act_user = x;
            ok = run_task(x, t, &(struct engine_input){.records = &nothing, .n = 1}, err);
            t->act = NULL;
        }
        ok = ok && deliver_blocks(x, e, err);
    }
    return ok;
}

/* ---- actions ---- */

/* OPERATOR_SETTLE starts again afterwards, because it would otherwise never wait. */
static bool flush_statement(struct engine_task *t, void *user)
{
    unsigned s = ((const struct engine_edit *)user)->statement;
    const struct operator_spec *spec = t->engine->plan->statements[s].spec;
    bool settles = spec != NULL && spec->kind == OPERATOR_SETTLE;
    if (!finish_flush_statement(t, s, settles)) {
        return false;
    }
    if (settles) {
        operator_close(t->states[s].operator_state);
        operators_open(t, s);
    }
    return true;
}

/* Lets a kept statement advance to its watermark_max, so that it has output what the kept state
 * has. Its watermarks are replaced at the end. */
static bool catch_up_statement(struct engine_task *t, void *user)
{
    unsigned s = ((const struct engine_edit *)user)->statement;
    const struct engine_statement *statement = &t->engine->statements[s];
    for (size_t f = 0; f < statement->plan->n_feeds && t->states[s].watermark_max != INT64_MAX;
         f++) {
        t->watermarks.feeds[statement->feeds[f].number].watermark = FINISH_TIME;
    }
    return true;
}

/* ---- the steps ---- */

static bool collect_previous_results(struct engine_edit *x, char err[ERR_MAX])
{
    const struct edit_previous *plans = x->plan->previous;
    bool ok = true;
    for (size_t i = 0; i < x->plan->n_previous; i++) {
        struct engine_statement *s = &x->previous->statements[i];
        s->is_muted = !plans[i].runs;
        for (size_t f = 0; f < plan_count_feeds(s->plan); f++) {
            s->feeds[f].is_muted = !plans[i].runs || plans[i].operation != NULL;
        }
    }
    for (size_t i = 0; i < x->plan->n_previous && ok; i++) {
        bool lists = plans[i].runs && plans[i].operation != NULL &&
                     x->previous->plan->statements[i].spec != NULL;
        ok = !lists || edit_act_on_statement(x, x->previous, i, edit_list_own, err);
    }
    for (size_t i = 0; i < x->plan->n_previous && ok; i++) {
        bool holds_deletes = plans[i].runs && plans[i].operation == NULL &&
                             x->previous->plan->statements[i].spec != NULL;
        ok = !holds_deletes || edit_act_on_statement(x, x->previous, i, flush_statement, err);
    }
    return ok;
}

/* The targets still have the results of keys whose state has expired. If records have expired too,
 * the rebuild must not replace those results. */
static bool would_shrink_expired_keys(const struct engine_edit *x, size_t i)
{
    bool lacks_records = false;
    for (size_t k = 0; k < x->next->query->n_inputs; k++) {
        lacks_records |= x->plan->inputs[k].is_replayed && x->horizons_ms[k] != 0;
    }
    const struct operator_spec *spec = x->next->plan->statements[i].spec;
    return lacks_records && !x->plan->statements[i].precedes_state && spec->kind != OPERATOR_JOIN &&
           spec->lifetime_us != OPERATOR_UNBOUNDED;
}

bool engine_edit_begin(struct engine_edit *x, const uint64_t *horizons_ms,
                       const struct engine_sink *failures, char err[ERR_MAX])
{
    bool ok = true;
    x->failures = failures;
    x->horizons_ms = horizons_ms;
    edit_plan_repairs(x);
    for (uint32_t i = 0; i < x->next->partitions && ok; i++) {
        const struct edit_partition *p = &x->partitions[i];
        ok = p->next == NULL || p->kept != NULL || edit_carry_state(x, i, err);
    }
    ok = ok && (!x->plan->rebuilds || collect_previous_results(x, err));
    ok = ok && (x->snapshot == NULL || edit_restore_state(x, err));
    for (size_t i = 0; i < x->plan->n_statements && ok && x->snapshot == NULL; i++) {
        const struct edit_statement *s = &x->plan->statements[i];
        if (s->lists && s->feeds == 0) {
            ok = edit_act_on_statement(x, x->next, i, edit_list_kept, err);
        } else if (s->lists && x->next->plan->statements[i].spec->kind == OPERATOR_LATEST) {
            ok = edit_act_on_statement(x, x->next, i, edit_seed_expired, err);
        } else if (s->lists && would_shrink_expired_keys(x, i)) {
            x->next->statements[i].is_muted = true;
        }
    }
    x->horizons_ms = NULL;
    x->failures = NULL;
    return ok;
}

/* Turns what a statement has output during the rebuild into the results of its kept state. */
static bool output_kept_results(struct engine_edit *x, size_t i, char err[ERR_MAX])
{
    struct engine_statement *s = &x->next->statements[i];
    if (s->is_muted) {
        s->is_muted = false;
        return edit_act_on_statement(x, x->next, i, edit_list_kept, err);
    }
    return (!statement_is_updating(x->next->plan, s->plan) ||
            edit_act_on_statement(x, x->next, i, edit_retract_surplus, err)) &&
           edit_act_on_statement(x, x->next, i, edit_insert_missing, err);
}

static bool complete_statement(struct engine_edit *x, size_t i, char err[ERR_MAX])
{
    const struct edit_statement *s = &x->plan->statements[i];
    if (s->takes_over) {
        return edit_act_on_statement(x, x->next, i, edit_complete_successor, err);
    }
    if (s->outcome != EDIT_KEPT) {
        return !s->flushes || edit_act_on_statement(x, x->next, i, flush_statement, err);
    }
    return edit_act_on_statement(x, x->next, i, catch_up_statement, err) &&
           (!s->fills || edit_act_on_statement(x, x->next, i, edit_fill_statement, err)) &&
           (!s->lists || s->feeds == 0 || output_kept_results(x, i, err));
}

bool engine_edit_end(struct engine_edit *x, const struct engine_sink *failures,
                     struct engine_counts *counts, char err[ERR_MAX])
{
    bool ok = true;
    for (uint32_t i = 0; i < x->next->partitions && ok; i++) {
        ok = (x->partitions[i].next != NULL) == (x->partitions[i].kept != NULL) ||
             err_fail(err, "partition %u has not begun the edit", i);
    }
    x->failures = failures;
    for (uint32_t step = 1; x->plan->rebuilds && step <= engine_count_steps(x->next); step++) {
        for (size_t i = 0; i < x->plan->n_statements && ok; i++) {
            ok = x->next->statements[i].step != step || complete_statement(x, i, err);
        }
    }
    x->failures = NULL;
    for (uint32_t i = 0; i < x->next->partitions && ok; i++) {
        if (x->partitions[i].next != NULL) {
            edit_install_state(x, i);
        }
    }
    *counts = x->counts;
    return ok;
}

void engine_edit_save_results(struct engine_edit *x,
                              void (*block)(void *user, const void *data, size_t len), void *user)
{
    /* After a restart, the targets may have been created again. */
    const struct edit_results_sink sink = {.writes = x->plan->only_deletes ? EDIT_WRITES_DELETES
                                                     : x->restarts         ? EDIT_WRITES_ALL
                                                                           : EDIT_WRITES_CHANGES,
                                           .plan = x->next->id,
                                           .block_max = x->next->block_max,
                                           .block = block,
                                           .user = user};
    edit_results_save(&x->results, &sink);
}
