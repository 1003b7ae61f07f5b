/* Compares interval joins, versions and waiting deletes with naive models. A second copy of each
 * operator is saved and loaded after every batch, and must output the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/query/operators/join_interval.h"
#include "tests/unit/golden.h"
#include "tests/unit/query/query_operator_model.h"

enum { SECOND = 1000000 };

struct copy {
    struct operator_state *state;
    struct row_digest result;
    uint64_t history;
    int64_t watermark, retractions;
};

struct subject {
    struct test_operator t; /* first, for match_less() */
    struct copy copies[2], *current;
};

static bool record_result(void *user, const struct operator_result *r)
{
    const struct subject *s = user;
    struct copy *c = s->current;
    uint64_t hash = hash_bytes(r->cells, r->len);
    uint64_t entry[] = {c->history, hash, (uint64_t)r->time, (uint64_t)r->order, r->retract};
    c->history = hash_bytes((const uint8_t *)entry, sizeof entry);
    c->result.count += r->retract ? -1 : 1;
    c->result.sum += r->retract ? -hash : hash;
    c->retractions += r->retract;
    if (s->t.spec.interval.mode == OPERATOR_INTERVAL_DECLARED || s->t.spec.ordered) {
        assert_true(r->time >= c->watermark); /* later steps rely on the previous watermark */
    }
    return true;
}

static void start(struct subject *s)
{
    for (size_t i = 0; i < 2; i++) {
        s->copies[i] =
            (struct copy){.state = operator_open(&s->t.spec, &s->t.types), .watermark = INT64_MIN};
    }
}

static void stop(struct subject *s)
{
    operator_close(s->copies[0].state);
    operator_close(s->copies[1].state);
}

static bool add(struct subject *s, struct test_row row)
{
    bool admitted = add_test_row(s->copies[0].state, &s->t, &row);
    assert_int_equal(add_test_row(s->copies[1].state, &s->t, &row), admitted);
    return admitted;
}

static void advance(struct subject *s, int64_t watermark)
{
    char err[ERR_MAX];
    for (s->current = s->copies; s->current < s->copies + 2; s->current++) {
        if (s->t.spec.interval.mode == OPERATOR_INTERVAL_LEARNED) {
            operator_set_event_time(s->current->state, watermark);
        }
        assert_true(operator_advance(s->current->state, watermark,
                                     &(struct operator_sink){record_result, match_less, s}, err));
        s->current->watermark = watermark;
    }
    assert_int_equal(s->copies[0].history, s->copies[1].history);
    struct out_buffer saved = {0};
    operator_save(s->copies[1].state, &saved, NULL, NULL);
    operator_close(s->copies[1].state);
    s->copies[1].state = operator_open(&s->t.spec, &s->t.types);
    struct cursor c = {.p = saved.data, .left = saved.len};
    operator_load(s->copies[1].state, &c);
    assert_true(!c.bad && c.left == 0);
    out_free(&saved);
}

static void expect_result(const struct subject *s, struct model *m, int seed)
{
    const struct row_digest *result = &s->copies[0].result;
    if (result->count != m->result.count || result->sum != m->result.sum) {
        fail_msg("seed %d: %d rows instead of %d", seed, (int)result->count, (int)m->result.count);
    }
    out_free(&m->row);
}

static void add_expected_row(struct model *m)
{
    m->result.count++;
    m->result.sum += hash_bytes(m->row.data, m->row.len);
}

static int64_t find_earliest(const struct test_row *rows, int from, int n)
{
    int64_t earliest = INT64_MAX / 2;
    for (int i = from; i < n; i++) {
        earliest = rows[i].time < earliest ? rows[i].time : earliest;
    }
    return earliest;
}

/* ---- interval joins ---- */

static void add_expected_pair(struct model *m, const struct test_row *a, const struct test_row *b)
{
    begin_row(m, a->key);
    put_columns(&m->row, a->input == 0 ? a : b);
    put_columns(&m->row, a->input == 0 ? b : a);
    add_expected_row(m);
}

static void model_interval_join(struct model *m, const struct test_row *rows, int n)
{
    const struct operator_spec *spec = &m->t->spec;
    for (const struct test_row *a = rows; a < rows + n; a++) {
        bool matched = false;
        for (const struct test_row *b = rows; b < rows + n; b++) {
            int64_t difference = (b->time - a->time) * (a->input == 0 ? 1 : -1);
            if (difference < spec->interval.lower_us || difference > spec->interval.upper_us ||
                !rows_match(spec, a, b)) {
                continue;
            }
            matched = true;
            if (a->input == 0 && spec->join <= OPERATOR_JOIN_FULL) {
                add_expected_pair(m, a, b);
            }
        }
        bool is_outer = spec->join == OPERATOR_JOIN_RIGHT || spec->join == OPERATOR_JOIN_FULL;
        bool preserved =
            a->input == 0 ? spec->join != OPERATOR_JOIN_INNER && spec->join != OPERATOR_JOIN_RIGHT
                          : is_outer;
        if (preserved && matched == (spec->join == OPERATOR_JOIN_SEMI)) {
            add_expected_pair(m, a, NULL);
        }
    }
}

/* A learned join gets enough rows to drop some, and a few that are far too late. */
static void run_interval_seed(enum timed_operator which, int number)
{
    static struct test_row rows[4 * JOIN_KEPT_ROWS_MIN];
    static struct subject s;
    uint64_t seed = (uint64_t)number;
    bool learned = which == TIMED_LEARNED;
    int n = learned ? (int)ARRAY_LEN(rows) : ROWS_MAX, unit = learned ? SECOND : 1, admitted = 0;
    init_timed_operator(&s.t, which);
    s.t.spec.join = (enum operator_join)(number % (OPERATOR_JOIN_ANTI + 1));
    s.t.spec.has_condition = number / (OPERATOR_JOIN_ANTI + 1) % 2 == 1;
    s.t.spec.interval.lower_us = (int64_t)(draw(&seed, 16) - 10) * unit;
    s.t.spec.interval.upper_us = s.t.spec.interval.lower_us + (int64_t)draw(&seed, 12) * unit;
    for (int i = 0; i < n; i++) {
        rows[i] = (struct test_row){.order = (uint64_t)i, .input = (uint8_t)draw(&seed, 2)};
        draw_values(&seed, &s.t, &rows[i]);
        rows[i].time = rows[i].values[COLUMN_INTEGER] = (i + draw(&seed, 6)) * unit;
    }
    start(&s);
    for (int i = 0; i < n; i++) {
        if (learned && i == n - 5) {
            struct test_row late = {.key = 1, .values = {20 * SECOND}, .time = 20 * SECOND};
            assert_false(add(&s, late));
        }
        admitted += add(&s, rows[i]);
        if (draw(&seed, learned ? 60 : 4) == 0 || i == n - 6 || i == n - 1) {
            advance(&s, find_earliest(rows, i + 1, n));
        }
    }
    assert_int_equal(admitted, n);
    struct model m = {.t = &s.t};
    model_interval_join(&m, rows, n);
    expect_result(&s, &m, number);
    assert_int_equal(operator_count_join_rows(s.copies[0].state),
                     learned ? 2 * JOIN_KEPT_ROWS_MIN : 0);
    assert_true(learned || s.copies[0].retractions == 0);
    stop(&s);
}

static void test_interval_joins_match_the_model(void **state)
{
    (void)state;
    for (int number = 0; number < 240; number++) {
        run_interval_seed(TIMED_DECLARED, number);
    }
    for (int number = 0; number < 12; number++) {
        run_interval_seed(TIMED_LEARNED, number);
    }
}

static void test_a_learned_join_keeps_shuffled_rows(void **state)
{
    (void)state;
    enum { ROWS = 2000 };
    static struct subject s;
    init_timed_operator(&s.t, TIMED_LEARNED);
    s.t.spec.join = OPERATOR_JOIN_INNER;
    start(&s);
    int64_t greatest = 0;
    for (int i = 0; i < 2 * ROWS; i++) {
        int time = i * 7 % ROWS * SECOND;
        greatest = time > greatest ? time : greatest;
        assert_true(add(&s, (struct test_row){.values = {time}, .input = i >= ROWS}));
        if (i % 500 == 499) {
            advance(&s, greatest);
        }
    }
    assert_int_equal(s.copies[0].result.count, ROWS);
    stop(&s);
}

static void test_a_flush_outputs_an_unmatched_row_once(void **state)
{
    (void)state;
    static struct subject s;
    char err[ERR_MAX];
    init_timed_operator(&s.t, TIMED_DECLARED);
    start(&s);
    for (int key = 0; key < 4; key++) {
        add(&s, (struct test_row){.key = key / 2, .values = {5}, .time = 5});
    }
    for (s.current = s.copies; s.current < s.copies + 2; s.current++) {
        const struct operator_sink sink = {record_result, match_less, &s};
        assert_true(operator_flush(s.current->state, &sink, err));
        assert_int_equal(s.current->result.count, 4);
    }
    advance(&s, 6);
    add(&s, (struct test_row){.values = {7}, .time = 7, .input = 1});
    advance(&s, 100);
    assert_int_equal(s.copies[0].result.count, 6);
    stop(&s);
}

/* ---- versions ---- */

/* Adds the versions that are valid just before `until`. */
static void model_versions(struct model *m, const struct test_row *rows, int64_t until)
{
    for (int key = 0; key < 3; key++) {
        const struct test_row *newest = NULL;
        bool deleted = false;
        for (const struct test_row *r = rows; r < rows + ROWS_MAX; r++) {
            if (r->key == key && r->time < until && r->is_delete) {
                deleted = true;
            } else if (r->key == key && r->time < until &&
                       (newest == NULL || r->time >= newest->time)) {
                newest = r;
                deleted = false;
            }
        }
        if (newest != NULL && !deleted) {
            begin_row(m, key);
            put_value(&m->row, COLUMN_STRING, newest->values[COLUMN_STRING]);
            put_value(&m->row, COLUMN_DOUBLE, newest->values[COLUMN_DOUBLE]);
            add_expected_row(m);
        }
    }
}

static void test_versions_match_the_model(void **state)
{
    (void)state;
    static struct subject s;
    for (int number = 0; number < 150; number++) {
        struct test_row rows[ROWS_MAX];
        uint64_t seed = (uint64_t)number;
        init_timed_operator(&s.t, TIMED_VERSIONS);
        start(&s);
        for (int i = 0; i < ROWS_MAX; i++) {
            rows[i] = (struct test_row){.key = draw(&seed, 3), .order = (uint64_t)i + 1};
            rows[i].time = rows[i].values[COLUMN_INTEGER] = i / 2 + draw(&seed, 6);
            rows[i].values[COLUMN_DOUBLE] = i;
            rows[i].is_delete = draw(&seed, 4) == 0;
        }
        for (int i = 0; i < ROWS_MAX; i++) {
            add(&s, rows[i]);
            int64_t watermark = find_earliest(rows, i + 1, ROWS_MAX);
            struct model m = {.t = &s.t};
            advance(&s, watermark);
            model_versions(&m, rows, watermark);
            expect_result(&s, &m, number);
        }
        stop(&s);
    }
}

static void test_a_late_version_counts_unless_it_is_replaced(void **state)
{
    (void)state;
    static struct subject s;
    init_timed_operator(&s.t, TIMED_VERSIONS);
    start(&s);
    add(&s, (struct test_row){.values = {10, 0, 1}, .time = 10, .order = 1});
    advance(&s, 50);
    add(&s, (struct test_row){.values = {20, 0, 2}, .time = 50, .order = 2});
    add(&s, (struct test_row){.values = {15, 0, 3}, .time = 50, .order = 3});
    advance(&s, 60);
    struct model m = {.t = &s.t};
    begin_row(&m, 0);
    put_value(&m.row, COLUMN_STRING, 0);
    put_value(&m.row, COLUMN_DOUBLE, 2);
    add_expected_row(&m);
    expect_result(&s, &m, 0);
    stop(&s);
}

/* ---- waiting deletes ---- */

static void test_only_deletes_that_the_watermark_passes_are_output(void **state)
{
    (void)state;
    static struct subject s;
    init_timed_operator(&s.t, TIMED_SETTLE);
    start(&s);
    for (int key = 0; key < 3; key++) {
        add(&s, (struct test_row){.key = key, .time = 1});
        add(&s, (struct test_row){.key = key, .time = 5, .retract = true});
    }
    advance(&s, 5);
    assert_int_equal(s.copies[0].result.count, 3);
    add(&s, (struct test_row){.key = 0, .time = 5});
    advance(&s, 5);
    assert_int_equal(s.copies[0].retractions, 0);
    add(&s, (struct test_row){.key = 1, .values = {1}, .time = 5});
    advance(&s, 5);
    assert_int_equal(s.copies[0].result.count, 3);
    advance(&s, 6);
    assert_int_equal(s.copies[0].result.count, 2);
    assert_int_equal(s.copies[0].retractions, 2);
    stop(&s);
}

/* ---- the stored format ---- */

static void test_golden_states_and_damage(void **state)
{
    (void)state;
    static const char *const names[] = {
        "query_operator_fuzz.interval_learned", "query_operator_fuzz.interval_declared",
        "query_operator_fuzz.versions", "query_operator_fuzz.settle"};
    static struct subject s;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        uint8_t file[400], *golden = file + 1;
        size_t len = golden_read(names[i], file, sizeof file) - 1;
        bool settles = file[0] == TIMED_SETTLE;
        init_timed_operator(&s.t, file[0]);
        start(&s);
        add(&s, (struct test_row){.key = 7,
                                  .values = {5, 0, 2},
                                  .time = settles ? 9 : 5,
                                  .order = 1,
                                  .retract = settles});
        advance(&s, 6);
        struct out_buffer saved = {0};
        operator_save(s.copies[0].state, &saved, NULL, NULL);
        assert_int_equal(saved.len, len);
        assert_memory_equal(saved.data, golden, len);
        for (size_t k = 0; k <= len; k++) {
            assert_int_equal(exercise_state(&s.t, golden, k), k == len);
        }
        for (size_t bit = 0; bit < 8 * len; bit++) {
            golden[bit / 8] ^= 1 << bit % 8;
            assert_false(exercise_state(&s.t, golden, len) && bit < 16);
            golden[bit / 8] ^= 1 << bit % 8;
        }
        out_free(&saved);
        stop(&s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_interval_joins_match_the_model),
        cmocka_unit_test(test_a_learned_join_keeps_shuffled_rows),
        cmocka_unit_test(test_a_flush_outputs_an_unmatched_row_once),
        cmocka_unit_test(test_versions_match_the_model),
        cmocka_unit_test(test_a_late_version_counts_unless_it_is_replaced),
        cmocka_unit_test(test_only_deletes_that_the_watermark_passes_are_output),
        cmocka_unit_test(test_golden_states_and_damage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
