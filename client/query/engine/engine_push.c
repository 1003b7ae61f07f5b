/* engine_push.c: runs the current rows of a relation through everything that reads them: PLAN_EACH
 * statements, and the feeds of all other statements. A failing row is found by bisection. */
#include "client/query/engine/engine_impl.h"

static bool is_inner(const struct engine_relation *r)
{
    return r->plan->kind == PLAN_INNER;
}

/* ---- input rows ---- */

bool push_get_input(struct engine *e, size_t at, struct input_row *row)
{
    const struct engine_relation *r = e->run.input;
    if (at >= (is_inner(r) ? r->n : e->run.n)) {
        engine_fail_statement(e, "the statement returned a row that its input does not have");
        return false;
    }
    if (is_inner(r)) {
        const struct row_info *info = &r->infos[at];
        const uint8_t *p = r->batch.data + info->position;
        *row = (struct input_row){.order = info->order,
                                  .time = block_row_time(p),
                                  .record = info->record,
                                  .key = (const char *)p + BLOCK_ROW,
                                  .key_len = get_u32(p + BLOCK_ROW - 4),
                                  .producer = info->producer,
                                  .retract = info->retract};
        return true;
    }
    const struct engine_record *x = &e->run.records[at];
    const struct record_ref ref = {.input = e->run.task->origin,
                                   .shard = e->run.task->o.shard,
                                   .offset = x->offset,
                                   .sub = x->sub};
    *row = (struct input_row){
        .order = record_ref_to_order(&ref),
        .time = (int64_t)x->time_ms * 1000,
        .record = at,
        .retract = r->plan->kind == PLAN_LATEST &&
                   (x->decoded != NULL ? decoded_record_deletes(x->decoded) : x->data_len == 0)};
    return true;
}

/* A source task sees all rows of a record together, and numbers them again at each step. A
 * partition may not, so it only adds the number among the results of one input row. */
row_order push_next_order(struct engine *e, size_t at, const struct input_row *row)
{
    struct part_counter *c = &e->run.parts;
    bool partition = e->run.task->o.partition;
    bool follows =
        c->started &&
        (partition ? at == c->at : row->record == c->record && row->producer == c->producer);
    *c = (struct part_counter){.started = true,
                               .at = at,
                               .record = row->record,
                               .producer = row->producer,
                               .number = follows ? c->number + 1 : 0};
    uint64_t part = (uint64_t)c->number + (partition ? (uint16_t)row->order : 0);
    return (row->order & ~(row_order)UINT16_MAX) | min_u64(part, UINT16_MAX);
}

/* Makes part_<r> show the rows or records in [from, until). */
static void show_rows(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    if (!is_inner(r)) {
        e->run.from = from;
        e->run.until = until;
        return;
    }
    size_t end = until < r->n ? r->infos[until].position : r->batch.len;
    r->span = ROW_SPAN_ALL(r->batch.data + r->infos[from].position, r->batch.data + end);
    r->rows.spans = &r->span;
    r->rows.n_spans = 1;
}

/* Returns a row near the middle of [from, until) at which the range can be split, or `from`. */
static size_t find_split(const struct engine_relation *r, size_t from, size_t until)
{
    size_t middle = from + (until - from) / 2, at = middle;
    while (is_inner(r) && at > from && r->infos[at].continues) {
        at--;
    }
    if (at > from || middle == from) {
        return at;
    }
    for (at = middle; at < until && r->infos[at].continues; at++) {
    }
    return at < until ? at : from;
}

/* ---- PLAN_EACH ---- */

static void add_each_result(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    size_t at = (size_t)cells_bigint(&c[0], row);
    struct result_row r = {
        .record = at, .time = cells_bigint(&c[1], row), .cells = c + 3, .row = row};
    if (engine_is_version_2(e)) {
        struct input_row input;
        if (!push_get_input(e, at, &input)) {
            return;
        }
        r.record = input.record;
        r.order = push_next_order(e, at, &input);
        r.key = input.key;
        r.key_len = input.key_len;
        r.change = input.retract                  ? OUTPUT_RETRACT
                   : e->run.input->plan->updating ? OUTPUT_INSERT
                                                  : OUTPUT_APPEND;
    }
    if (!cells_null(&c[2], row)) {
        r.key = cells_text(&c[2], row, &r.key_len);
    }
    results_add(e, &r);
}

/* ---- unusable times ---- */

/* The rows of a version 1 scan do not refer to their input, so it is searched for. */
static void search_bad_times(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    int64_t time = 0;
    show_rows(e, r, from, until);
    uint64_t n = feeds_count_bad_times(e, &time);
    if (n >= until - from) {
        char reason[ERR_MAX];
        error_explain_time(reason, time);
        for (size_t i = from; i < until; i++) {
            error_input(e, r, i, reason);
        }
    } else if (n > 0) {
        search_bad_times(e, r, from, from + (until - from) / 2);
        search_bad_times(e, r, from + (until - from) / 2, until);
    }
}

static void report_bad_times(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    const struct out_buffer *list = &e->run.bad_times;
    if (list->len > 0 && !engine_is_version_2(e)) {
        search_bad_times(e, r, from, until);
        return;
    }
    for (size_t i = 0; i < list->len; i += sizeof(struct bad_time)) {
        struct bad_time bad;
        char reason[ERR_MAX];
        memcpy(&bad, list->data + i, sizeof bad);
        error_explain_time(reason, bad.time);
        show_rows(e, r, bad.at, bad.at + 1);
        error_input(e, r, bad.at, reason);
    }
}

/* ---- running ---- */

/* Runs run.feed, or else run.statement, over the rows in [from, until). */
static bool run_rows(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    struct engine_run *x = &e->run;
    char message[ERR_MAX];
    show_rows(e, r, from, until);
    if (x->feed != NULL ? feeds_scan(e, message)
                        : prepared_run(&x->statement->query, add_each_result, e, message)) {
        if (x->feed != NULL) {
            report_bad_times(e, r, from, until);
        }
        return !x->broken;
    }
    if (engine_is_fatal(message)) {
        return engine_fail_statement(e, message);
    }
    size_t split = find_split(r, from, until);
    if (split == from && x->feed != NULL && x->feed->is_probe) {
        return true; /* the step that needs the row reports it */
    }
    if (split == from) {
        show_rows(e, r, until - 1, until); /* of rows that are evaluated together, report one */
        error_input(e, r, until - 1, message);
        return !x->broken;
    }
    return run_rows(e, r, from, split) && run_rows(e, r, split, until);
}

bool push_relation(struct engine *e, unsigned relation)
{
    struct engine_run *x = &e->run;
    struct engine_relation *r = &e->relations[relation];
    size_t from = is_inner(r) ? 0 : x->from, until = is_inner(r) ? r->n : x->until;
    bool ok = true;
    x->input = r;
    for (size_t i = 0; i < e->plan->n_statements && ok && until > from; i++) {
        struct engine_statement *s = &e->statements[i];
        x->statement = s;
        if (s->plan->window == PLAN_EACH && s->plan->relation == relation && !s->is_muted) {
            x->feed = NULL;
            x->parts.started = false;
            ok = run_rows(e, r, from, until);
        }
        for (size_t k = 0; k < plan_count_feeds(s->plan) && ok; k++) {
            x->feed = &s->feeds[k];
            x->parts.started = false;
            ok = s->feeds[k].plan->relation != relation || s->feeds[k].is_muted ||
                 run_rows(e, r, from, until);
        }
    }
    r->rows.n_spans = 0;
    return ok;
}

bool push_inner(struct engine *e)
{
    bool ok = true;
    for (size_t i = 0; i < e->plan->n_relations; i++) {
        struct engine_relation *r = &e->relations[e->order[i]];
        ok = ok && (r->n == 0 || push_relation(e, e->order[i]));
        r->batch.len = r->n = 0;
    }
    return ok;
}
