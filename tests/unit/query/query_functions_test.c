/* Tests stateful row functions: outliers get higher scores, and a restored state behaves exactly
 * like the original. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/functions/functions.h"
#include "proto/base.h"
#include "proto/util/err.h"

static const char *const names[] = {"pulse", "the \"other\""};
static size_t inputs[] = {0, 1};

static struct row_function make_function(const char *name, const double *given, size_t n)
{
    struct row_function f;
    char err[ERR_MAX] = "";
    if (!row_function_init(&f, name, given, n, err)) {
        fail_msg("%s", err);
    }
    f.inputs = inputs;
    f.n_inputs = 2;
    f.names = names;
    return f;
}

/* Stores the i-th point of a path around a circle in `v`, with deterministic noise. */
static void point_on_circle(unsigned i, double v[2])
{
    double noise = (double)(i * 2654435761u % 1000) / 2000;
    v[0] = 60 + 10 * sin(i * 0.7) + noise;
    v[1] = 120 + 10 * cos(i * 0.7) - noise;
}

static double score(struct row_state *s, double a, double b)
{
    struct row_result result[2];
    row_state_next(s, (double[]){a, b}, result);
    assert_null(result[0].text);
    return result[0].number;
}

static void test_rows_apart_have_higher_scores(void **state)
{
    (void)state;
    struct row_function f = make_function("RANDOM_CUT_FOREST", NULL, 0);
    struct row_state *s = row_state_open(&f, NULL, 0);
    double v[2], highest = 0, sum = 0;
    for (unsigned i = 0; i < 256; i++) {
        point_on_circle(i, v);
        assert_true(score(s, v[0], v[1]) == 0); /* the score is 0 during warm-up */
    }
    for (unsigned i = 256; i < 1256; i++) {
        point_on_circle(i, v);
        double one = score(s, v[0], v[1]);
        assert_true(one > 0);
        highest = fmax(highest, one);
        sum += one;
    }
    assert_true(sum / 1000 > 0.5 && sum / 1000 < 1.5); /* normal rows score about 1 */
    assert_true(score(s, 60, 220) > 2 * sum / 1000);
    assert_true(score(s, 160, 120) > highest);
    assert_true(score(s, 60, 120) > sum / 1000); /* center of the circle, where there are no rows */
    row_state_close(s);
}

/* Scores stay in range for values that barely differ, and for values whose difference overflows a
 * double. */
static void test_extreme_numbers(void **state)
{
    (void)state;
    static const double values[] = {0,           -0.0,     5e-324,    -5e-324, 1,
                                    1 + 0x1p-52, INFINITY, -INFINITY, 1e308,   NAN};
    struct row_function f = make_function("random_cut_forest", (double[]){20, 10, 50}, 3);
    struct row_state *s = row_state_open(&f, NULL, 0);
    for (unsigned i = 0; i < 3000; i++) {
        unsigned random = i * 2654435761u >> 8;
        double one = score(s, values[random % ARRAY_LEN(values)], values[random / 100 % 4]);
        assert_true(one >= 0 && one < 10);
    }
    row_state_close(s);
}

static void test_explanations_name_the_column(void **state)
{
    (void)state;
    struct row_function f =
        make_function("random_cut_forest_with_explanation", (double[]){50, 128, 100000, 1, 1}, 5);
    struct row_state *s = row_state_open(&f, NULL, 0);
    struct row_result result[2];
    double v[2];
    for (unsigned i = 0; i < 500; i++) {
        point_on_circle(i, v);
        row_state_next(s, v, result);
        if (i == 0) { /* the first result matches the output of AWS */
            assert_string_equal(result[1].text, "{\"pulse\":{\"DIRECTION\":\"LOW\",\"STRENGTH\":"
                                                "\"0.0000\",\"ATTRIBUTION_SCORE\":\"0.0000\"},"
                                                "\"the "
                                                "\\\"other\\\"\":{\"DIRECTION\":\"LOW\","
                                                "\"STRENGTH\":\"0.0000\",\"ATTRIBUTION_SCORE\":"
                                                "\"0.0000\"}}");
        }
    }
    char direction[2][8];
    double strength[2], part[2];
    static const char *const form =
        "{\"pulse\":{\"DIRECTION\":\"%7[A-Z]\",\"STRENGTH\":\"%lf\",\"ATTRIBUTION_SCORE\":\"%lf\"},"
        "\"the "
        "\\\"other\\\"\":{\"DIRECTION\":\"%7[A-Z]\",\"STRENGTH\":\"%lf\",\"ATTRIBUTION_SCORE\":\"%"
        "lf\"}}";
    row_state_next(s, (double[]){10, 120}, result);
    assert_int_equal(sscanf(result[1].text, form, direction[0], &strength[0], &part[0],
                            direction[1], &strength[1], &part[1]),
                     6);
    assert_string_equal(direction[0], "LOW");
    assert_true(part[0] > 3 * part[1] && strength[0] > strength[1]);
    /* the attribution scores add up to the anomaly score */
    assert_true(fabs(part[0] + part[1] - result[0].number) < 0.0002);
    row_state_next(s, (double[]){60, 300}, result);
    assert_int_equal(sscanf(result[1].text, form, direction[0], &strength[0], &part[0],
                            direction[1], &strength[1], &part[1]),
                     6);
    assert_string_equal(direction[1], "HIGH");
    assert_true(part[1] > 3 * part[0]);
    row_state_close(s);
}

static bool results_equal(const struct row_result *a, const struct row_result *b)
{
    // NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): the bits must be equal, also of a NaN
    return memcmp(&a->number, &b->number, sizeof a->number) == 0 &&
           (a->text == NULL) == (b->text == NULL) &&
           (a->text == NULL || strcmp(a->text, b->text) == 0);
}

/* Feeds the same rows to two states and asserts equal results. Every `every` rows, the second state
 * is replaced by a saved and restored copy of the first. */
static void assert_state_round_trips(const struct row_function *f, size_t columns, unsigned rows,
                                     unsigned every)
{
    struct row_state *one = row_state_open(f, NULL, 0), *other = row_state_open(f, NULL, 0);
    for (unsigned i = 0; i < rows; i++) {
        struct row_result a[2] = {{0}}, b[2] = {{0}};
        double v[2];
        point_on_circle(i, v);
        /* mixes in missing values (NAN) and repeated values */
        v[0] = i % 7 == 0 ? NAN : i % 5 == 0 ? 60 : v[0];
        v[1] = i % 5 == 0 ? 120 : v[1];
        row_state_next(one, v, a);
        row_state_next(other, v, b);
        for (size_t j = 0; j < columns; j++) {
            assert_true(results_equal(&a[j], &b[j]));
        }
        if (i % every == every - 1) {
            size_t len, again;
            void *saved = row_state_save(one, &len);
            row_state_close(other);
            other = row_state_open(f, saved, len);
            assert_non_null(other);
            void *twice = row_state_save(other, &again);
            assert_int_equal(len, again);
            assert_memory_equal(saved, twice, len);
            free(saved);
            free(twice);
        }
    }
    row_state_close(one);
    row_state_close(other);
}

static void test_states_survive(void **state)
{
    (void)state;
    struct row_function forest = make_function("random_cut_forest", (double[]){20, 64, 200, 1}, 4),
                        shingled = make_function("random_cut_forest_with_explanation",
                                                 (double[]){10, 32, 100, 4, 0}, 5),
                        hotspots = make_function("hotspots", (double[]){100, 3, 5}, 3);
    assert_state_round_trips(&forest, 1, 1500, 97);
    assert_state_round_trips(&shingled, 2, 600, 41);
    assert_state_round_trips(&hotspots, 1, 400, 37);
}

static void test_damaged_states_are_refused(void **state)
{
    (void)state;
    struct row_function f = make_function("random_cut_forest", (double[]){3, 10, 100, 2}, 4);
    struct row_state *s = row_state_open(&f, NULL, 0);
    double v[2];
    for (unsigned i = 0; i < 50; i++) {
        point_on_circle(i, v);
        score(s, v[0], v[1]);
    }
    size_t len;
    char *saved = row_state_save(s, &len);
    row_state_close(s);
    for (size_t i = 0; i < len; i++) {
        char *cut = malloc(i + 1); /* exact size, so that the sanitizer detects an overread */
        memcpy(cut, saved, i);
        assert_null(row_state_open(&f, cut, i));
        free(cut);
    }
    for (size_t bit = 0; bit < len * 8; bit++) {
        /* a corrupted state is either rejected or safe to use */
        saved[bit / 8] ^= (char)(1 << bit % 8);
        s = row_state_open(&f, saved, len);
        for (unsigned i = 0; s != NULL && i < 40; i++) {
            point_on_circle(i, v);
            score(s, v[0], v[1]);
        }
        row_state_close(s);
        saved[bit / 8] ^= (char)(1 << bit % 8);
    }
    free(saved);
}

static void test_hotspots_are_found(void **state)
{
    (void)state;
    struct row_function f = make_function("HOTSPOTS", (double[]){100, 1.5, 10}, 3);
    struct row_state *s = row_state_open(&f, NULL, 0);
    struct row_result a[1];
    for (unsigned i = 0; i < 60; i++) { /* widely scattered points */
        row_state_next(s, (double[]){i * 10, i % 7 * 10}, a);
        assert_string_equal(a[0].text, "{\"hotspots\":[]}");
    }
    for (unsigned i = 0; i < 10; i++) { /* a dense grid of 2 by 5 points */
        unsigned row = i / 2;
        row_state_next(s, (double[]){1000 + i % 2, -5.0 - row}, a);
    }
    assert_string_equal(a[0].text,
                        "{\"hotspots\":[{\"minValues\":[1000,-9],\"maxValues\":[1001,-5],"
                        "\"density\":2.5}]}");
    for (unsigned i = 0; i < 99; i++) { /* new rows push the dense points out of the window */
        row_state_next(s, (double[]){i * 10, 3000}, a);
    }
    assert_string_equal(a[0].text, "{\"hotspots\":[]}");
    row_state_close(s);
}

static void test_parameters_have_bounds(void **state)
{
    (void)state;
    struct row_function f;
    char err[ERR_MAX];
    assert_true(row_function_init(&f, "random_cut_forest", NULL, 0, err));
    assert_true(f.options[0] == 100 && f.options[1] == 256 && f.options[2] == 100000 &&
                f.options[3] == 1);
    assert_false(row_function_init(&f, "random_cut_tree", NULL, 0, err));
    assert_false(row_function_init(&f, "random_cut_forest", (double[]){0}, 1, err));
    assert_string_equal(err,
                        "random_cut_forest: numberOfTrees must be a whole number from 1 to 1000");
    assert_false(row_function_init(&f, "random_cut_forest", (double[]){10, 9.5}, 2, err));
    assert_false(row_function_init(&f, "random_cut_forest", (double[]){10, 100, 100}, 3, err));
    assert_false(row_function_init(&f, "random_cut_forest", (double[]){1, 10, 20, 1, 0}, 5, err));
    assert_false(row_function_init(&f, "hotspots", (double[]){100, 1}, 2, err));
    assert_false(row_function_init(&f, "hotspots", (double[]){100, 0, 10}, 3, err));
    assert_false(row_function_init(&f, "hotspots", (double[]){100, 1, 101}, 3, err));
    f = make_function("random_cut_forest", (double[]){1000, 1000, 2000, 30}, 4);
    assert_false(row_function_check_inputs(&f, err));
    assert_null(row_state_open(&f, NULL, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_apart_have_higher_scores),
        cmocka_unit_test(test_extreme_numbers),
        cmocka_unit_test(test_explanations_name_the_column),
        cmocka_unit_test(test_states_survive),
        cmocka_unit_test(test_damaged_states_are_refused),
        cmocka_unit_test(test_hotspots_are_found),
        cmocka_unit_test(test_parameters_have_bounds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
