/* Functions that remember rows: what lies apart has a higher score, and a saved state goes on as if nothing had been. */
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

static struct row_function function(const char *name, const double *given, size_t n)
{
    struct row_function f;
    char why[ERR_MAX] = "";
    if (!row_function_named(&f, name, given, n, why)) {
        fail_msg("%s", why);
    }
    f.inputs = inputs;
    f.n_inputs = 2;
    f.names = names;
    return f;
}

/* Two numbers that go round a circle, with some noise that is the same each time. */
static void circle(unsigned i, double v[2])
{
    double noise = (double)(i * 2654435761u % 1000) / 2000;
    v[0] = 60 + 10 * sin(i * 0.7) + noise;
    v[1] = 120 + 10 * cos(i * 0.7) - noise;
}

static double score(struct row_state *s, double a, double b)
{
    struct row_answer answer[2];
    row_state_next(s, (double[]){a, b}, answer);
    assert_null(answer[0].text);
    return answer[0].number;
}

static void test_rows_apart_have_higher_scores(void **state)
{
    (void)state;
    struct row_function f = function("RANDOM_CUT_FOREST", NULL, 0);
    struct row_state *s = row_state_open(&f, NULL, 0);
    double v[2], highest = 0, sum = 0;
    for (unsigned i = 0; i < 256; i++) {
        circle(i, v);
        assert_true(score(s, v[0], v[1]) == 0); /* it learns */
    }
    for (unsigned i = 256; i < 1256; i++) {
        circle(i, v);
        double one = score(s, v[0], v[1]);
        assert_true(one > 0);
        highest = fmax(highest, one);
        sum += one;
    }
    assert_true(sum / 1000 > 0.5 && sum / 1000 < 1.5); /* about 1 is normal */
    assert_true(score(s, 60, 220) > 2 * sum / 1000);
    assert_true(score(s, 160, 120) > highest);
    assert_true(score(s, 60, 120) > sum / 1000); /* inside of the circle, where no row is */
    row_state_close(s);
}

/* Numbers that hardly differ, or by more than there is room for. */
static void test_extreme_numbers(void **state)
{
    (void)state;
    static const double values[] = {0,           -0.0,     5e-324,    -5e-324, 1,
                                    1 + 0x1p-52, INFINITY, -INFINITY, 1e308,   NAN};
    struct row_function f = function("random_cut_forest", (double[]){20, 10, 50}, 3);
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
        function("random_cut_forest_with_explanation", (double[]){50, 128, 100000, 1, 1}, 5);
    struct row_state *s = row_state_open(&f, NULL, 0);
    struct row_answer answer[2];
    double v[2];
    for (unsigned i = 0; i < 500; i++) {
        circle(i, v);
        row_state_next(s, v, answer);
        if (i == 0) { /* as AWS has it */
            assert_string_equal(answer[1].text, "{\"pulse\":{\"DIRECTION\":\"LOW\",\"STRENGTH\":"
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
    row_state_next(s, (double[]){10, 120}, answer);
    assert_int_equal(sscanf(answer[1].text, form, direction[0], &strength[0], &part[0],
                            direction[1], &strength[1], &part[1]),
                     6);
    assert_string_equal(direction[0], "LOW");
    assert_true(part[0] > 3 * part[1] && strength[0] > strength[1]);
    assert_true(fabs(part[0] + part[1] - answer[0].number) < 0.0002); /* they sum up to the score */
    row_state_next(s, (double[]){60, 300}, answer);
    assert_int_equal(sscanf(answer[1].text, form, direction[0], &strength[0], &part[0],
                            direction[1], &strength[1], &part[1]),
                     6);
    assert_string_equal(direction[1], "HIGH");
    assert_true(part[1] > 3 * part[0]);
    row_state_close(s);
}

static bool same_answer(const struct row_answer *a, const struct row_answer *b)
{
    return memcmp(&a->number, &b->number, sizeof a->number) == 0 &&
           (a->text == NULL) == (b->text == NULL) &&
           (a->text == NULL || strcmp(a->text, b->text) == 0);
}

/* Each `every` rows one of two goes on from what the other saved. */
static void survives(const struct row_function *f, size_t columns, unsigned rows, unsigned every)
{
    struct row_state *one = row_state_open(f, NULL, 0), *other = row_state_open(f, NULL, 0);
    for (unsigned i = 0; i < rows; i++) {
        struct row_answer a[2] = {{0}}, b[2] = {{0}};
        double v[2];
        circle(i, v);
        v[0] = i % 7 == 0 ? NAN : i % 5 == 0 ? 60 : v[0]; /* none; the same again and again */
        v[1] = i % 5 == 0 ? 120 : v[1];
        row_state_next(one, v, a);
        row_state_next(other, v, b);
        for (size_t j = 0; j < columns; j++) {
            assert_true(same_answer(&a[j], &b[j]));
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
    struct row_function forest = function("random_cut_forest", (double[]){20, 64, 200, 1}, 4),
                        shingled = function("random_cut_forest_with_explanation",
                                            (double[]){10, 32, 100, 4, 0}, 5),
                        hotspots = function("hotspots", (double[]){100, 3, 5}, 3);
    survives(&forest, 1, 1500, 97);
    survives(&shingled, 2, 600, 41);
    survives(&hotspots, 1, 400, 37);
}

static void test_damaged_states_are_refused(void **state)
{
    (void)state;
    struct row_function f = function("random_cut_forest", (double[]){3, 10, 100, 2}, 4);
    struct row_state *s = row_state_open(&f, NULL, 0);
    double v[2];
    for (unsigned i = 0; i < 50; i++) {
        circle(i, v);
        score(s, v[0], v[1]);
    }
    size_t len;
    char *saved = row_state_save(s, &len);
    row_state_close(s);
    for (size_t i = 0; i < len; i++) {
        char *cut = malloc(i + 1); /* of its size, so that a read behind it is seen */
        memcpy(cut, saved, i);
        assert_null(row_state_open(&f, cut, i));
        free(cut);
    }
    for (size_t bit = 0; bit < len * 8; bit++) { /* refused, or fit to go on */
        saved[bit / 8] ^= (char)(1 << bit % 8);
        s = row_state_open(&f, saved, len);
        for (unsigned i = 0; s != NULL && i < 40; i++) {
            circle(i, v);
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
    struct row_function f = function("HOTSPOTS", (double[]){100, 1.5, 10}, 3);
    struct row_state *s = row_state_open(&f, NULL, 0);
    struct row_answer a[1];
    for (unsigned i = 0; i < 60; i++) { /* far from each other */
        row_state_next(s, (double[]){i * 10, i % 7 * 10}, a);
        assert_string_equal(a[0].text, "{\"hotspots\":[]}");
    }
    for (unsigned i = 0; i < 10; i++) { /* 2 times 5 of them, side by side */
        row_state_next(s, (double[]){1000 + i % 2, -5.0 - i / 2}, a);
    }
    assert_string_equal(a[0].text,
                        "{\"hotspots\":[{\"minValues\":[1000,-9],\"maxValues\":[1001,-5],"
                        "\"density\":2.5}]}");
    for (unsigned i = 0; i < 99; i++) { /* they are pushed out */
        row_state_next(s, (double[]){i * 10, 3000}, a);
    }
    assert_string_equal(a[0].text, "{\"hotspots\":[]}");
    row_state_close(s);
}

static void test_parameters_have_bounds(void **state)
{
    (void)state;
    struct row_function f;
    char why[ERR_MAX];
    assert_true(row_function_named(&f, "random_cut_forest", NULL, 0, why));
    assert_true(f.options[0] == 100 && f.options[1] == 256 && f.options[2] == 100000 &&
                f.options[3] == 1);
    assert_false(row_function_named(&f, "random_cut_tree", NULL, 0, why));
    assert_false(row_function_named(&f, "random_cut_forest", (double[]){0}, 1, why));
    assert_string_equal(why,
                        "random_cut_forest: numberOfTrees must be a whole number from 1 to 1000");
    assert_false(row_function_named(&f, "random_cut_forest", (double[]){10, 9.5}, 2, why));
    assert_false(row_function_named(&f, "random_cut_forest", (double[]){10, 100, 100}, 3, why));
    assert_false(row_function_named(&f, "random_cut_forest", (double[]){1, 10, 20, 1, 0}, 5, why));
    assert_false(row_function_named(&f, "hotspots", (double[]){100, 1}, 2, why));
    assert_false(row_function_named(&f, "hotspots", (double[]){100, 0, 10}, 3, why));
    assert_false(row_function_named(&f, "hotspots", (double[]){100, 1, 101}, 3, why));
    f = function("random_cut_forest", (double[]){1000, 1000, 2000, 30}, 4);
    assert_false(row_function_fits(&f, why));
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
