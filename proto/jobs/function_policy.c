/* function_policy.c: see function_policy.h. */
#include "proto/jobs/function_policy.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/jobs/releases.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
enum { ID_MAX = 100, VALUE_MAX = 1024, ACCOUNT_LEN = 12, POLICY_SIZE_MAX = 20 << 10 };

/* Rows with the same operator are adjacent. */
static const struct permission_condition {
    const char *test, *key;
    size_t offset;
} conditions[] = {
#define MEMBER(name) offsetof(Sluice__FunctionPermission, name)
    {"StringEquals", "AWS:SourceAccount", MEMBER(source_account)},
    {"StringEquals", "lambda:EventSourceToken", MEMBER(event_source_token)},
    {"StringEquals", "lambda:FunctionUrlAuthType", MEMBER(url_auth_type)},
    {"StringEquals", "aws:PrincipalOrgID", MEMBER(organization)},
    {"ArnLike", "AWS:SourceArn", MEMBER(source_arn)},
    {"Bool", "lambda:InvokedViaFunctionUrl", MEMBER(via_url)},
#undef MEMBER
};

static const char *get_condition(const Sluice__FunctionPermission *p, size_t i)
{
    return *(char *const *)(const void *)((const char *)p + conditions[i].offset);
}

/* ---- validation: no accepted value has a character that JSON would escape ---- */

static bool consists_of(const char *text, const char *characters, size_t max)
{
    size_t len = strspn(text, characters);
    return len > 0 && len <= max && text[len] == '\0';
}

static bool is_account(const char *text)
{
    return strlen(text) == ACCOUNT_LEN && consists_of(text, DIGITS, ACCOUNT_LEN);
}

static bool is_service(const char *text)
{
    return consists_of(text, LETTERS DIGITS ".-", VALUE_MAX) &&
           (fnmatch("?*.amazonaws.com*", text, 0) == 0 || fnmatch("?*.amazon.com", text, 0) == 0);
}

static bool is_principal(const char *text)
{
    return strcmp(text, "*") == 0 || is_account(text) || is_service(text) ||
           (consists_of(text, LETTERS DIGITS ":/+=,.@_-", VALUE_MAX) &&
            fnmatch("arn:aws*::????????????:?*", text, 0) == 0);
}

static bool is_action(const char *text)
{
    static const char prefix[] = "lambda:";
    bool prefixed = strncmp(text, prefix, strlen(prefix)) == 0;
    const char *name = prefixed ? text + strlen(prefix) : text;
    return strcmp(name, "*") == 0 || (prefixed && consists_of(name, LETTERS, ID_MAX));
}

bool function_permission_check(const Sluice__FunctionPermission *p, char err[ERR_MAX])
{
    if (p == NULL || !consists_of(p->id, LETTERS DIGITS "_-", ID_MAX)) {
        return err_fail(err, "a statement id must have 1 to %d characters from a-z A-Z 0-9 _ -",
                        ID_MAX);
    }
    if (!is_action(p->action)) {
        return err_fail(err, "the action must be one of Lambda's, such as lambda:InvokeFunction");
    }
    if (!is_principal(p->principal)) {
        return err_fail(
            err, "The provided principal was invalid. Please check the principal and try again.");
    }
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        const char *value = get_condition(p, i);
        if (value[0] != '\0' &&
            !consists_of(value, LETTERS DIGITS " !#$%&'()*+,-./:;<=>?@[]^_`{|}~", VALUE_MAX)) {
            return err_fail(err, "%s is limited to %d ASCII characters other than \" and \\",
                            conditions[i].key, VALUE_MAX);
        }
    }
    return true;
}

bool function_permission_can_grant(const Sluice__FunctionPermission *p)
{
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        if (get_condition(p, i)[0] != '\0') {
            return false;
        }
    }
    return !is_service(p->principal);
}

/* ---- JSON ---- */

static void write_principal(const char *principal, const char *arn, struct strbuf *out)
{
    if (strcmp(principal, "*") == 0) {
        strbuf_puts(out, "\"*\"");
    } else if (is_account(principal)) {
        const char *partition = arn + strlen("arn:");
        strbuf_printf(out, "{\"AWS\":\"arn:%.*s:iam::%s:root\"}", (int)strcspn(partition, ":"),
                      partition, principal);
    } else {
        strbuf_printf(out, "{\"%s\":\"%s\"}", is_service(principal) ? "Service" : "AWS", principal);
    }
}

static void write_conditions(const Sluice__FunctionPermission *p, struct strbuf *out)
{
    const char *open_test = NULL;
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        const struct permission_condition *c = &conditions[i];
        if (get_condition(p, i)[0] == '\0') {
            continue;
        }
        if (open_test != NULL && strcmp(open_test, c->test) == 0) {
            strbuf_putc(out, ',');
        } else {
            strbuf_printf(out, "%s\"%s\":{", open_test == NULL ? ",\"Condition\":{" : "},",
                          c->test);
        }
        strbuf_printf(out, "\"%s\":\"%s\"", c->key, get_condition(p, i));
        open_test = c->test;
    }
    strbuf_puts(out, open_test != NULL ? "}}" : "");
}

void function_permission_write(const Sluice__FunctionPermission *p, const char *arn,
                               struct strbuf *out)
{
    strbuf_printf(out, "{\"Sid\":\"%s\",\"Effect\":\"Allow\",\"Principal\":", p->id);
    write_principal(p->principal, arn, out);
    strbuf_printf(out, ",\"Action\":\"%s\",\"Resource\":\"%s\"", p->action, arn);
    write_conditions(p, out);
    strbuf_putc(out, '}');
}

bool function_policy_write(const Sluice__JobInfo *job, const struct function_policy_target *target,
                           struct strbuf *out)
{
    static const char head[] = "{\"Version\":\"2012-10-17\",\"Id\":\"default\",\"Statement\":[";
    const Sluice__FunctionReleases *r = releases_get(job);
    bool written = false;
    for (size_t i = 0; i < r->n_permissions; i++) {
        const Sluice__FunctionPermission *p = r->permissions[i];
        if (strcmp(p->qualifier, target->qualifier) == 0 &&
            (!target->grants_only || function_permission_can_grant(p))) {
            strbuf_puts(out, written ? "," : head);
            function_permission_write(p, target->arn, out);
            written = true;
        }
    }
    if (written) {
        strbuf_puts(out, "]}");
    }
    return written;
}

bool function_policy_fits(const Sluice__JobInfo *job, const char *qualifier, char err[ERR_MAX])
{
    struct strbuf arn = {0}, policy = strbuf_fixed(NULL, 0);
    strbuf_printf(&arn, "arn:aws:lambda:REGION:%s:function:%s:%s", job->account, job->name,
                  qualifier);
    const struct function_policy_target target = {.qualifier = qualifier, .arn = arn.data};
    function_policy_write(job, &target, &policy);
    strbuf_free(&arn);
    return policy.dropped <= POLICY_SIZE_MAX ||
           err_fail(err, "the policy would have %zu bytes; the limit is %d", policy.dropped,
                    POLICY_SIZE_MAX);
}
