/* Tests the stored form, the limits and the archives of function versions and layers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/function.h"
#include "proto/jobs/archives.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/layer.h"
#include "tests/unit/golden.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define TEXT(s) ((char *)(uintptr_t)(s))

static Sluice__JobInfo *read_golden_job(const char *name)
{
    uint8_t bytes[256];
    Sluice__JobInfo *job =
        sluice__job_info__unpack(NULL, golden_read(name, bytes, sizeof bytes), bytes);
    assert_non_null(job);
    return job;
}

static void test_stored_function(void **state)
{
    (void)state;
    Sluice__JobInfo *job = read_golden_job("proto_releases_fuzz.function");
    uint64_t number;
    assert_int_equal(release_resolve(job, "a", 0.25, &number)->code->first_offset, 3);
    assert_int_equal(number, 1);
    assert_non_null(release_resolve(job, "a", 0.24, &number));
    assert_int_equal(number, 2);
    const char *const missing[] = {"0", "01", "3", "b", "1 ", "18446744073709551617"};
    for (size_t i = 0; i < ARRAY_LEN(missing); i++) {
        assert_false(release_exists(job, missing[i]));
    }
    assert_true(layer_is_used_by(job, "l", 2));
    assert_false(layer_is_used_by(job, "l", 1));
    assert_false(job_can_run_on_worker(job, 13));
    assert_non_null(release_find_permission(job, "a", "p"));
    sluice__job_info__free_unpacked(job, NULL);
}

static void test_stored_layer(void **state)
{
    (void)state;
    Sluice__JobInfo *job = read_golden_job("proto_releases_fuzz.layer");
    const Sluice__LayerVersion *v = layer_find_version(job, 2);
    assert_true(v->deleted && v->code->missing);
    assert_int_equal(v->code->unpacked_size, 6);
    assert_int_equal(job->layer->last_version, 3);
    assert_int_equal(archives_get_bytes(job), 0);
    sluice__job_info__free_unpacked(job, NULL);
}

/* Returns how often a change with a new name succeeds before it reaches its limit. */
static unsigned count_until_limit(Sluice__JobChange__Change kind)
{
    Sluice__JobInfo *job = read_golden_job("proto_releases_fuzz.function");
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    Sluice__FunctionPermission permission = SLUICE__FUNCTION_PERMISSION__INIT;
    char name[16], err[ERR_MAX];
    unsigned n = 0;
    int code;
    alias.name = permission.id = name;
    m.change = kind;
    m.alias = &alias;
    m.permission = &permission;
    do {
        snprintf(name, sizeof name, "n%u", n++);
        releases_mark_modified(job, n);
        code = releases_apply_change(job, &m, err);
    } while (code == SLUICE_E_OK && n < 1000);
    assert_int_equal(code, SLUICE_E_LIMIT);
    sluice__job_info__free_unpacked(job, NULL);
    return n - 1;
}

static void test_limits(void **state)
{
    (void)state;
    assert_int_equal(count_until_limit(CHANGE(PUBLISH)), 198);
    assert_int_equal(count_until_limit(CHANGE(CREATE_ALIAS)), 99);
    assert_int_equal(count_until_limit(CHANGE(ADD_PERMISSION)), 99);
}

static void test_policy_is_deleted_with_its_alias(void **state)
{
    (void)state;
    Sluice__JobInfo *job = read_golden_job("proto_releases_fuzz.function");
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    char err[ERR_MAX];
    alias.name = TEXT("a");
    m.alias = &alias;
    m.change = CHANGE(UPDATE_ALIAS);
    assert_int_equal(releases_apply_change(job, &m, err), SLUICE_E_OK);
    assert_int_equal(job->releases->n_permissions, 1);
    m.change = CHANGE(DELETE_ALIAS);
    assert_int_equal(releases_apply_change(job, &m, err), SLUICE_E_OK);
    assert_int_equal(job->releases->n_permissions, 0);
    sluice__job_info__free_unpacked(job, NULL);
}

static void test_permissions_cannot_inject_json(void **state)
{
    (void)state;
    Sluice__FunctionPermission p = SLUICE__FUNCTION_PERMISSION__INIT;
    char **members[] = {&p.id, &p.action, &p.principal, &p.source_arn, &p.organization, &p.via_url};
    char text[64], err[ERR_MAX];
    p.id = TEXT("a");
    p.action = TEXT("lambda:InvokeFunction");
    p.principal = TEXT("arn:aws:iam::111122223333:user/a");
    for (size_t i = 0; i < ARRAY_LEN(members); i++) {
        char *valid = *members[i];
        assert_true(function_permission_check(&p, err));
        snprintf(text, sizeof text, "%s\"", valid);
        *members[i] = text;
        assert_false(function_permission_check(&p, err));
        *members[i] = valid;
    }
}

static void test_move_plans(void **state)
{
    (void)state;
    static const struct {
        uint64_t records, offsets[6];
        size_t moved;
    } cases[] = {
        {1, {500, 501, 502, 503, 504, 505}, 0}, /* a trim suffices */
        {1, {0, 64, 65, 66, 67, 68}, 0},
        {1, {0, 65, 66, 67, 68, 69}, 1},
        {1, {0, 1, 40, 80, 81, 82}, 3},
        {100, {0, 100, 200, 400, 500, 600}, 0}, /* too much to copy for the gain */
        {100, {0, 100, 200, 300, 400, 900}, 4}, /* 200 MiB in one round */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__FunctionCode codes[ARRAY_LEN(cases[i].offsets)];
        struct archive_list list = {.n = ARRAY_LEN(codes)};
        for (size_t k = 0; k < list.n; k++) {
            sluice__function_code__init(&codes[k]);
            codes[k].size = cases[i].records * FUNCTION_PART_BYTES;
            codes[k].first_offset = cases[i].offsets[k];
            list.v[k] = &codes[k];
        }
        assert_int_equal(archives_plan_move(&list), cases[i].moved);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stored_function),
        cmocka_unit_test(test_stored_layer),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_policy_is_deleted_with_its_alias),
        cmocka_unit_test(test_permissions_cannot_inject_json),
        cmocka_unit_test(test_move_plans),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
