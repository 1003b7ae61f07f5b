/* Compares OPERATOR_FRAMES with a naive model, for random frames, arrival orders and batches. Also
 * counts its work and its memory, which must not grow with a key's history. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/query/operators/frames.h"
#include "tests/unit/query/query_operator_model.h"

#ifndef SEEDS
#define SEEDS 1500
#endif

/* ---- the model ---- */

/* Returns whether row i is before, at or after an edge of the current row's frame. */
static int64_t compare_with_edge(const struct operator_spec *spec, struct operator_frame_edge edge,
                                 const struct test_row *const *rows, int i, int current)
{
    if (!edge.by_value) {
        return edge.offset == -OPERATOR_UNBOUNDED ? 1 : i - current - edge.offset;
    }
    int c = 0;
    for (size_t k = 0; c == 0 && k < spec->n_sorts; k++) {
        c = compare_by(spec->sorts[k], rows[i], rows[current]);
    }
    unsigned column = spec->sorts[0].column;
    bool is_null =
        rows[i]->values[column] == NULL_VALUE || rows[current]->values[column] == NULL_VALUE;
    return is_null ? c : c - edge.offset;
}

/* Appends a function's result. OPERATOR_CONTEXT stands for a checksum of its frame's rows. */
static void put_frame_result(struct out_buffer *out, const struct operator_spec *spec,
                             const struct operator_call *c, const struct test_row *const *rows,
                             int n, int current)
{
    const struct test_row *frame[ROWS_MAX];
    int n_frame = 0;
    uint64_t checksum = 0;
    for (int i = 0; i < n; i++) {
        if (compare_with_edge(spec, c->frame.start, rows, i, current) >= 0 &&
            compare_with_edge(spec, c->frame.end, rows, i, current) <= 0) {
            frame[n_frame++] = rows[i];
            checksum =
                checksum * 31 + hash_bytes((const void *)rows[i]->values, sizeof(int[COLUMNS]));
        }
    }
    if (c->function == OPERATOR_CONTEXT) {
        out_u64(out, checksum);
    } else {
        put_aggregate(out, c, frame, n_frame);
    }
}

static void add_model_results(struct model *m, const struct test_row **rows, int n)
{
    struct operator_spec order = m->t->spec;
    order.kind = OPERATOR_RANK;
    for (int i = 1; i < n; i++) {
        for (int k = i; k > 0 && ranks_before(&order, rows[k], rows[k - 1]); k--) {
            const struct test_row *swapped = rows[k];
            rows[k] = rows[k - 1];
            rows[k - 1] = swapped;
        }
    }
    for (int i = 0; i < n; i++) {
        begin_row(m, rows[i]->key);
        put_columns(&m->row, rows[i]);
        for (size_t k = 0; k < order.n_calls; k++) {
            put_frame_result(&m->row, &order, &order.calls[k], rows, n, i);
        }
        end_row(m, rows[i]);
    }
}

static struct row_digest run_model(const struct test_operator *t, const struct test_row *rows,
                                   const bool *applied)
{
    struct model m = {.t = t};
    for (int key = -1; key < 3; key++) {
        const struct test_row *live[ROWS_MAX], *previous = NULL;
        int n = 0;
        for (const struct test_row *row = rows; row < rows + ROWS_MAX; row++) {
            if (!applied[row - rows] || row->key != (key < 0 ? NULL_VALUE : key)) {
                continue;
            }
            if (previous != NULL && row->time - previous->time > t->spec.lifetime_us) {
                add_model_results(&m, live, n);
                n = 0;
            }
            previous = row;
            int i = 0;
            while (i < n && !have_same_values(live[i], row)) {
                i++;
            }
            if (!row->retract) {
                live[n++] = row;
            } else if (i < n) {
                live[i] = live[--n];
            }
        }
        add_model_results(&m, live, n);
    }
    out_free(&m.row);
    return m.result;
}

/* ---- observing the operator ---- */

/* Collects each set of output rows, and evaluates OPERATOR_CONTEXT over it, as SQL would. */
struct observer {
    const struct test_operator *t;
    struct operator_state *state;
    struct {
        struct test_row row;
        struct out_buffer cells;
    } set[ROWS_MAX];
    int n_set;
    uint64_t hashes[ROWS_MAX * 2];
    struct row_digest result;
    uint64_t history; /* hash of all output */
    int64_t earliest; /* time of the batch's earliest row */
};

static const uint8_t *read_value(const uint8_t *p, unsigned column, int *value)
{
    double number = 0;
    if (*p != 0 && column == COLUMN_DOUBLE) {
        memcpy(&number, p + 1, sizeof number);
    }
    *value = *p == 0                    ? NULL_VALUE
             : column == COLUMN_INTEGER ? (int)get_u64(p + 1)
             : column == COLUMN_STRING  ? (int)get_u32(p + 1) / 60
                                        : (int)number;
    return cell_skip(&column_types[column], p);
}

static const uint8_t *skip_result(const struct operator_call *c, const uint8_t *p)
{
    return *p == 0                           ? p + 1
           : c->function == OPERATOR_CONTEXT ? p + 2
           : c->function == OPERATOR_SUM     ? p + 17
           : c->function < OPERATOR_MIN      ? p + 9
                                             : cell_skip(&column_types[c->column], p);
}

static void record_result(struct observer *o, uint64_t hash, bool retract)
{
    int64_t i = 0;
    while (retract && i < o->result.count && o->hashes[i] != hash) {
        i++;
    }
    if (retract) {
        assert_true(i < o->result.count);
        o->hashes[i] = o->hashes[--o->result.count];
    } else {
        o->hashes[o->result.count++] = hash;
    }
    o->result.sum += retract ? -hash : hash;
}

static void end_set(struct observer *o)
{
    const struct operator_spec *spec = &o->t->spec;
    const struct test_row *rows[ROWS_MAX];
    struct model m = {.t = o->t};
    for (int i = 0; i < o->n_set; i++) {
        rows[i] = &o->set[i].row;
    }
    for (int i = 0; i < o->n_set; i++) {
        begin_row(&m, rows[i]->key);
        put_columns(&m.row, rows[i]);
        const uint8_t *p = o->set[i].cells.data + m.row.len;
        bool is_result = true;
        for (const struct operator_call *c = spec->calls; c < spec->calls + spec->n_calls; c++) {
            if (c->function == OPERATOR_CONTEXT) {
                is_result = *p != 0;
                put_frame_result(&m.row, spec, c, rows, o->n_set, i);
            } else {
                out_append(&m.row, p, (size_t)(skip_result(c, p) - p));
            }
            p = skip_result(c, p);
        }
        if (is_result) {
            record_result(o, hash_bytes(m.row.data, m.row.len), rows[i]->retract);
        }
        out_free(&o->set[i].cells);
    }
    out_free(&m.row);
    o->n_set = 0;
}

static bool observe_result(void *user, const struct operator_result *r)
{
    struct observer *o = user;
    assert_true(r->time >= o->earliest);
    assert_false(r->retract && frames_are_append_only(&o->t->spec));
    if (!r->continues || o->set[0].row.retract != r->retract) {
        end_set(o);
    }
    struct test_row *row = &o->set[o->n_set].row;
    *row = (struct test_row){.retract = r->retract};
    const uint8_t *p = o->t->types.n_key > 0 ? read_value(r->cells, 0, &row->key) : r->cells;
    for (unsigned i = 0; i < COLUMNS; i++) {
        p = read_value(p, i, &row->values[i]);
    }
    out_append(&o->set[o->n_set++].cells, r->cells, r->len);
    uint64_t entry[] = {o->history, hash_bytes(r->cells, r->len), (uint64_t)r->time, r->retract};
    o->history = hash_bytes((const uint8_t *)entry, sizeof entry);
    return true;
}

static void reload_state(struct observer *o)
{
    struct out_buffer saved = {0};
    operator_save(o->state, &saved, NULL, NULL);
    operator_close(o->state);
    o->state = operator_open(&o->t->spec, &o->t->types);
    struct cursor c = {.p = saved.data, .left = saved.len};
    operator_load(o->state, &c);
    assert_true(!c.bad && c.left == 0);
    out_free(&saved);
}

/* ---- random cases ---- */

static void draw_frames(uint64_t *seed, struct test_operator *t)
{
    struct operator_spec *spec = &t->spec;
    draw_operator(seed, OPERATOR_RANK, t);
    spec->kind = OPERATOR_FRAMES;
    spec->in_time_order = draw(seed, 3) == 0;
    if (spec->in_time_order) {
        spec->ordered = true;
        spec->updating[0] = false;
        spec->n_sorts = 1;
        spec->sorts[0] = (struct operator_sort){.column = COLUMN_INTEGER};
    }
    spec->ties = spec->updating[0]                      ? OPERATOR_TIES_VALUES
                 : spec->in_time_order || draw(seed, 2) ? OPERATOR_TIES_OLDEST
                                                        : OPERATOR_TIES_NEWEST;
    spec->lifetime_us = spec->updating[0] ? OPERATOR_UNBOUNDED : spec->lifetime_us;
    bool has_distances = spec->n_sorts == 1 && spec->sorts[0].column != COLUMN_STRING;
    spec->n_calls = 1 + (size_t)draw(seed, 3);
    for (struct operator_call *c = spec->calls; c < spec->calls + spec->n_calls; c++) {
        *c = draw_call(seed, &(struct operator_spec){.kind = OPERATOR_FRAMES});
        c->function = draw(seed, 5) == 0 ? OPERATOR_CONTEXT : c->function;
        bool by_value = spec->n_sorts > 0 && draw(seed, 2) == 0,
             shifts = !by_value || has_distances;
        int64_t start = shifts ? draw(seed, 7) - 5 : 0;
        int64_t end = shifts && draw(seed, 2) == 0 ? start + draw(seed, 6) - 1 : 0;
        c->frame = (struct operator_frame){{start, by_value}, {end, by_value}};
        if (draw(seed, 6) == 0) {
            c->frame.start = (struct operator_frame_edge){-OPERATOR_UNBOUNDED, false};
        }
    }
}

/* Makes rows in the total order. A few retractions have no row. */
static void draw_rows(uint64_t *seed, const struct test_operator *t, struct test_row *rows)
{
    for (int i = 0; i < ROWS_MAX; i++) {
        int64_t time = i > 0 ? rows[i - 1].time + draw(seed, 3) * draw(seed, 2) : -10;
        if (t->spec.updating[0] && i > 0 && draw(seed, 3) == 0) {
            rows[i] = rows[draw(seed, i)];
            rows[i].retract = draw(seed, 4) > 0;
        } else {
            rows[i] = (struct test_row){0};
            draw_values(seed, t, &rows[i]);
            rows[i].values[COLUMN_DOUBLE] +=
                draw(seed, 2) * (rows[i].values[COLUMN_DOUBLE] > 0) * 9;
            if (t->spec.in_time_order) {
                rows[i].values[COLUMN_INTEGER] = (int)time;
            }
        }
        rows[i].time = time;
        rows[i].order = (uint64_t)i;
    }
}

static void run_seed(int number)
{
    static struct observer observers[2];
    struct test_operator t;
    struct test_row rows[ROWS_MAX];
    uint64_t seed = (uint64_t)number;
    draw_frames(&seed, &t);
    draw_rows(&seed, &t, rows);
    for (int i = 0; i < 2; i++) {
        observers[i] = (struct observer){.t = &t, .state = operator_open(&t.spec, &t.types)};
    }
    int batches[ROWS_MAX], batch_size = 1 + draw(&seed, 12), n_batches = 0;
    for (int i = 0; i < ROWS_MAX; i++) {
        n_batches += draw(&seed, batch_size) == 0;
        batches[i] = n_batches + (t.spec.ordered || !t.spec.updating[0] ? draw(&seed, 3) : 0);
    }
    bool applied[ROWS_MAX] = {0};
    for (int batch = 0; batch < n_batches + 3; batch++) {
        int64_t watermark = INT64_MAX, earliest = INT64_MAX;
        for (int i = ROWS_MAX - 1; i >= 0; i--) {
            watermark = batches[i] > batch ? rows[i].time : watermark;
        }
        for (int i = ROWS_MAX - 1; i >= 0; i--) {
            bool applies = t.spec.ordered ? rows[i].time < watermark : batches[i] <= batch;
            earliest = applies && !applied[i] ? rows[i].time : earliest;
            applied[i] = applies;
        }
        for (struct observer *o = observers; o < observers + 2; o++) {
            char err[ERR_MAX];
            for (int i = 0; i < ROWS_MAX; i++) {
                if (batches[i] == batch) {
                    add_test_row(o->state, &t, &rows[i]);
                }
            }
            o->earliest = earliest;
            assert_true(operator_advance(o->state, watermark,
                                         &(struct operator_sink){observe_result, NULL, o}, err));
            end_set(o);
        }
        struct row_digest expected = run_model(&t, rows, applied);
        if (expected.count != observers->result.count || expected.sum != observers->result.sum) {
            fail_msg("seed %d, batch %d: %d rows, and %d in the model", number, batch,
                     (int)observers->result.count, (int)expected.count);
        }
        assert_int_equal(observers[0].history, observers[1].history);
        if (draw(&seed, 2) == 0) {
            reload_state(&observers[1]);
        }
    }
    if (!t.spec.in_time_order && t.spec.lifetime_us == OPERATOR_UNBOUNDED) {
        char err[ERR_MAX];
        observers[1].result = (struct row_digest){0};
        observers[1].earliest = INT64_MIN;
        assert_true(operator_list(
            observers[1].state, &(struct operator_sink){observe_result, NULL, &observers[1]}, err));
        end_set(&observers[1]);
        assert_int_equal(observers[1].result.sum, observers[0].result.sum);
    }
    operator_close(observers[0].state);
    operator_close(observers[1].state);
}

static void test_frames_match_the_model(void **state)
{
    (void)state;
    for (int number = 0; number < SEEDS; number++) {
        run_seed(number);
    }
}

/* ---- cost ---- */

static bool count_result(void *user, const struct operator_result *r)
{
    (void)r;
    ++*(uint64_t *)user;
    return true;
}

struct cost {
    uint64_t work, bytes; /* work: output rows, and rows that entered or left a frame */
};

/* Returns the cost of the last 100 of n rows. Each has its own batch, and every fourth is late. */
static struct cost measure_cost(const struct test_operator *t, int n, int keys)
{
    struct operator_state *s = operator_open(&t->spec, &t->types);
    uint64_t emitted = 0, before = 0;
    char err[ERR_MAX];
    for (int i = 0; i < n; i++) {
        int time = i % 4 == 3 ? i - 3 : i + 1;
        before = i == n - 100 ? emitted + frames_count_steps(s) : before;
        add_test_row(
            s, t,
            &(struct test_row){
                .key = i % keys, .values = {time, 0, i % 7}, .time = time, .order = (uint64_t)i});
        assert_true(
            operator_advance(s, i - 3, &(struct operator_sink){count_result, NULL, &emitted}, err));
    }
    const struct cost cost = {emitted + frames_count_steps(s) - before, operator_get_bytes(s)};
    operator_close(s);
    return cost;
}

static void test_work_does_not_grow_with_history(void **state)
{
    (void)state;
    static const struct operator_frame frames[] = {{{-60, true}, {0, true}},
                                                   {{-60, false}, {5, false}},
                                                   {{-1, false}, {-1, false}},
                                                   {{1, false}, {1, false}},
                                                   {{-OPERATOR_UNBOUNDED, false}, {0, true}}};
    static const enum operator_function functions[] = {OPERATOR_SUM_DOUBLE, OPERATOR_MIN,
                                                       OPERATOR_CONTEXT};
    for (size_t i = 0; i < ARRAY_LEN(frames) * ARRAY_LEN(functions) - 1; i++) {
        struct test_operator t;
        init_operator(&t, OPERATOR_FRAMES);
        t.spec.n_sorts = 1;
        add_call(&t, functions[i % 3], COLUMN_DOUBLE)->frame = frames[i / 3];
        uint64_t work = measure_cost(&t, 280, 1).work;
        assert_int_equal(measure_cost(&t, 2800, 1).work, work);
        assert_in_range(work, 100, functions[i % 3] == OPERATOR_CONTEXT ? 16000 : 3500);
    }
}

static void test_a_watermark_limits_the_state(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        struct test_operator t;
        init_operator(&t, OPERATOR_FRAMES);
        t.spec.n_sorts = 1;
        t.spec.ordered = t.spec.in_time_order = true;
        add_call(&t, OPERATOR_MAX, COLUMN_DOUBLE)->frame = (struct operator_frame){{-9, i}, {2, i}};
        int keys = i == 2 ? INT32_MAX : 1; /* a frame of time also lets idle keys expire */
        assert_true(measure_cost(&t, 8000, keys).bytes <=
                    measure_cost(&t, 2000, keys).bytes + 4096);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_frames_match_the_model),
        cmocka_unit_test(test_work_does_not_grow_with_history),
        cmocka_unit_test(test_a_watermark_limits_the_state),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
