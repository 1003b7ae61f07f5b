/* Tests AWS REST requests: routing by method and path, and decoding the input from the path, query
 * string, headers and body. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/aws/aws_ids.h"
#include "server/aws/aws_rest.h"

#define TEXT(s) ((struct aws_text){s, strlen(s)})

struct decoded_request {
    struct arena arena;
    struct aws_request r;
    struct aws_header headers[2];
    char body[512];
    int op;
    enum aws_decoded outcome;
    const struct aws_value *input;
    const char *message;
};

static int find_operation(const char *method, const char *target)
{
    return aws_rest_find(&(struct aws_request){.method = TEXT(method), .target = TEXT(target)});
}

static void decode_request(struct decoded_request *a, const char *method, const char *target,
                           const char *body)
{
    arena_init(&a->arena, AWS_DECODE_MEMORY);
    a->headers[0] = (struct aws_header){TEXT("x-amz-invocation-type"), TEXT("DryRun")};
    a->r = (struct aws_request){
        .method = TEXT(method), .target = TEXT(target), .headers = a->headers, .n_headers = 1};
    size_t n = (size_t)snprintf(a->body, sizeof a->body, "%s", body);
    a->op = aws_rest_find(&a->r);
    assert_true(a->op >= 0);
    a->outcome =
        aws_rest_decode(&a->r, (enum aws_op)a->op, a->body, n, &a->arena, &a->input, &a->message);
}

static void expect_text(const struct decoded_request *a, enum aws_member_id id, const char *wanted)
{
    struct aws_text t = aws_member_text(a->input, id);
    assert_int_equal(t.n, strlen(wanted));
    assert_memory_equal(t.p, wanted, t.n);
}

static void test_each_operation_is_found_by_its_own_path(void **state)
{
    (void)state;
    for (unsigned i = 0; i < aws_lambda.n; i++) {
        const struct aws_route *route = &aws_lambda.routes[i];
        char target[256];
        snprintf(target, sizeof target, "%s%s%s", route->path, route->query[0] != '\0' ? "?" : "",
                 route->query);
        assert_int_equal(find_operation(route->method, target), aws_lambda.first + i);
    }
}

static void test_other_paths_are_none(void **state)
{
    (void)state;
    assert_int_equal(find_operation("GET", "/2015-03-31/functions"), AWS_LAMBDA_ListFunctions);
    assert_int_equal(find_operation("GET", "/2015-03-31/functions/?Marker=a"),
                     AWS_LAMBDA_ListFunctions);
    assert_int_equal(find_operation("GET", "/2015-03-31/functions/f"), AWS_LAMBDA_GetFunction);
    static const char *const others[] = {"/",
                                         "",
                                         "/2015-03-31",
                                         "/2015-03-31/function",
                                         "/2015-03-31//f",
                                         "/2015-03-31/functions/f/",
                                         "/2015-03-31/functions//code",
                                         "/2015-03-31/functions/f/code/more"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_int_equal(find_operation("PUT", others[i]), -1);
    }
    assert_int_equal(find_operation("get", "/2015-03-31/functions"), -1);
}

static void test_members_come_from_where_they_belong(void **state)
{
    (void)state;
    struct decoded_request a;
    decode_request(
        &a, "PUT",
        "/2015-03-31/functions/arn%3Aaws%3Alambda%3Ax%3A000000000000%3Afunction%3Af/configuration",
        "{\"FunctionName\": \"other\", \"Timeout\": 7, \"unknown\": [1]}");
    assert_int_equal(a.outcome, AWS_DECODED);
    /* the path overrides the body */
    expect_text(&a, AWS_M_FunctionName, "arn:aws:lambda:x:000000000000:function:f");
    assert_int_equal(aws_member_integer(a.input, AWS_M_Timeout, 0), 7);
    arena_deinit(&a.arena);

    decode_request(&a, "POST", "/2015-03-31/functions/f/invocations?Qualifier=%24LATEST",
                   "not \\u0041 JSON");
    assert_int_equal(a.outcome, AWS_DECODED);
    expect_text(&a, AWS_M_Payload, "not \\u0041 JSON"); /* passed through unchanged */
    expect_text(&a, AWS_M_Qualifier, "$LATEST");
    expect_text(&a, AWS_M_InvocationType, "DryRun");
    assert_null(aws_member(a.input, AWS_M_LogType));
    arena_deinit(&a.arena);

    decode_request(
        &a, "DELETE",
        "/2017-03-31/tags/arn%3Aaws%3Alambda%3Ax%3A1%3Afunction%3Af?tagKeys=a&tagKeys=b%20c", "");
    assert_int_equal(a.outcome, AWS_DECODED);
    const struct aws_value *keys = aws_member(a.input, AWS_M_TagKeys);
    assert_int_equal(keys->list.n, 2);
    assert_true(aws_text_is(keys->list.v[1].text, "b c"));
    arena_deinit(&a.arena);
}

static void test_errors_are_reported(void **state)
{
    (void)state;
    struct decoded_request a;
    decode_request(&a, "GET", "/2015-03-31/functions?MaxItems=0", "");
    assert_int_equal(a.outcome, AWS_INVALID);
    assert_string_equal(a.message,
                        "1 validation error detected: Value '0' at 'maxItems' failed to satisfy "
                        "constraint: Member must have value greater than or equal to 1");
    arena_deinit(&a.arena);
    decode_request(&a, "GET", "/2015-03-31/functions?MaxItems=ten", "");
    assert_int_equal(a.outcome, AWS_WRONG_TYPE);
    arena_deinit(&a.arena);
    decode_request(&a, "GET", "/2015-03-31/functions/%ff%fe", "");
    assert_int_equal(a.outcome, AWS_UNPARSABLE);
    arena_deinit(&a.arena);
    decode_request(&a, "GET", "/2015-03-31/functions/f%2", "");
    assert_int_equal(a.outcome, AWS_UNPARSABLE);
    arena_deinit(&a.arena);
    decode_request(&a, "POST", "/2015-03-31/functions", "{\"FunctionName\": ");
    assert_int_equal(a.outcome, AWS_UNPARSABLE);
    arena_deinit(&a.arena);
}

static void expect_function(const char *text, const char *account, const char *name,
                            const char *qualifier)
{
    struct aws_function f;
    assert_true(aws_function_parse(TEXT(text), &f));
    assert_true(account == NULL ? f.account.p == NULL : aws_text_is(f.account, account));
    assert_true(aws_text_is(f.name, name));
    assert_true(qualifier == NULL ? f.qualifier.p == NULL : aws_text_is(f.qualifier, qualifier));
}

static void test_functions_have_many_names(void **state)
{
    (void)state;
    expect_function("f", NULL, "f", NULL);
    expect_function("f:$LATEST", NULL, "f", "$LATEST");
    expect_function("function:f", NULL, "f", NULL);
    expect_function("function", NULL, "function", NULL);
    expect_function("123456789012:function:f:2", "123456789012", "f", "2");
    expect_function("arn:aws:lambda:us-east-1:123456789012:function:f", "123456789012", "f", NULL);
    expect_function("arn:aws:lambda:us-east-1:123456789012:function:f:live", "123456789012", "f",
                    "live");
    struct aws_function f;
    static const char *const wrong[] = {"",
                                        ":",
                                        "f:",
                                        "f:1:2",
                                        "arn:aws:lambda:us-east-1:123456789012:function",
                                        "arn:aws:lambda:us-east-1:123456789012:function:f:1:2"};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_false(aws_function_parse(TEXT(wrong[i]), &f));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_operation_is_found_by_its_own_path),
        cmocka_unit_test(test_other_paths_are_none),
        cmocka_unit_test(test_members_come_from_where_they_belong),
        cmocka_unit_test(test_errors_are_reported),
        cmocka_unit_test(test_functions_have_many_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
