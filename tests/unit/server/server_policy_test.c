/* Policies are judged by the rules of AWS's IAM user guide, a line of a table for each; what cannot be judged as it was meant is refused with a reason.
 * In the tables ' stands for the quotes of JSON, and ` for a single one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/policy/policy.h"
#include "server/policy/policy_match.h"

#define ME "arn:aws:iam::123456789012:user/ann"
#define ORDERS "arn:aws:kinesis:us-east-1:123456789012:stream/orders"

enum { TEXT = 4096, KEYS = 8, VALUES = 8 };

/* ---- from the tables to requests ----------------------------------------------------------------------------------------------- */

static struct policy *parse(const char *quoted, enum policy_use use, char err[256])
{
    char *json = strdup(quoted);
    for (char *p = json; *p != '\0'; p++) {
        *p = (char)(*p == '\'' ? '"' : *p == '`' ? '\'' : *p);
    }
    err[0] = '\0';
    struct policy *p = policy_parse(json, strlen(json), use, err);
    assert_true((p == NULL) == (err[0] != '\0')); /* each refusal says why */
    free(json);
    return p;
}

/* "aws:SourceIp=10.0.0.1;aws:TagKeys=a,b;aws:Empty" */
struct context { char text[TEXT]; struct policy_value keys[KEYS]; const char *values[KEYS][VALUES]; unsigned n; };

static void context_read(struct context *c, const char *text)
{
    c->n = 0;
    snprintf(c->text, sizeof c->text, "%s", text);
    for (char *rest = c->text, *key; (key = strsep(&rest, ";")) != NULL && *key != '\0'; c->n++) {
        assert_true(c->n < KEYS);
        char *list = key;
        strsep(&list, "=");
        unsigned n = 0;
        for (char *value; (value = strsep(&list, ",")) != NULL; n++) {
            assert_true(n < VALUES);
            c->values[c->n][n] = value;
        }
        c->keys[c->n] = (struct policy_value){key, c->values[c->n], n};
    }
}

static enum policy_effect judge(const char *quoted, enum policy_use use, struct policy_request r, const char *context, bool *lasting)
{
    char err[256];
    struct context c;
    struct policy *p = parse(quoted, use, err);
    if (p == NULL) {
        fail_msg("%s: %s", quoted, err);
    }
    context_read(&c, context);
    r.action = r.action != NULL ? r.action : "kinesis:PutRecord";
    r.resource = r.resource != NULL ? r.resource : ORDERS;
    r.principal = r.principal != NULL ? r.principal : ME;
    r.account = r.account != NULL ? r.account : "123456789012";
    r.context = c.keys;
    r.n_context = c.n;
    enum policy_effect effect = policy_judge(p, &r, lasting);
    policy_free(p);
    return effect;
}

/* ---- actions and resources ----------------------------------------------------------------------------------------------------- */

static void actions_and_resources(void **state)
{
    (void)state;
    static const struct { const char *elements, *action, *resource; bool applies; } rows[] = {
        {"'Action':'kinesis:PutRecord','Resource':'*'", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'kinesis:PutRecord','Resource':'*'", "kinesis:PutRecords", ORDERS, false},
        {"'Action':'KINESIS:putrecord','Resource':'*'", "kinesis:PutRecord", ORDERS, true}, /* without case */
        {"'Action':'kinesis:Put*','Resource':'*'", "kinesis:PutRecords", ORDERS, true},
        {"'Action':'kinesis:*Record?','Resource':'*'", "kinesis:GetRecords", ORDERS, true},
        {"'Action':'kinesis:*Record?','Resource':'*'", "kinesis:PutRecord", ORDERS, false},
        {"'Action':['kms:*','kinesis:List*'],'Resource':'*'", "kinesis:ListShards", ORDERS, true},
        {"'Action':'*','Resource':'*'", "sluice:ChangeNode", "*", true},
        {"'Action':'*:*','Resource':'*'", "iam:CreateUser", "*", true},
        {"'NotAction':'iam:*','Resource':'*'", "kinesis:PutRecord", ORDERS, true},
        {"'NotAction':['kms:*','iam:*'],'Resource':'*'", "iam:CreateUser", "*", false},
        {"'Action':'*','Resource':'" ORDERS "'", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'*','Resource':'arn:aws:kinesis:us-east-1:123456789012:stream/Orders'", "kinesis:PutRecord", ORDERS, false}, /* with case */
        {"'Action':'*','Resource':'arn:aws:kinesis:*:123456789012:stream/o*s'", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/order?'", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/orders?'", "kinesis:PutRecord", ORDERS, false},
        {"'Action':'*','Resource':'arn:aws:kinesis:*'", "kinesis:PutRecord", ORDERS, true}, /* a last * goes beyond colons */
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/orders/consumer/*'", "kinesis:SubscribeToShard", ORDERS "/consumer/c:17", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/*'", "kinesis:ListStreams", "*", false}, /* what has no resource needs * */
        {"'Action':'*','NotResource':'" ORDERS "'", "kinesis:PutRecord", ORDERS, false},
        {"'Action':'*','NotResource':['arn:aws:kms:*','arn:aws:iam:*']", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:username}-*'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/ann-x", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${AWS:UserName}-*'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/bob-x", false},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:none}'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/", false},  /* a variable without a value: the */
        {"'Action':'*','NotResource':'arn:aws:kinesis:*:*:stream/${aws:none}'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/a", false}, /* statement does not apply */
        {"'Action':'*','Resource':['arn:aws:kinesis:*:*:stream/${aws:none}','*']", "kinesis:PutRecord", ORDERS, true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:none, `common`}'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/common", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/a${*}b'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/axb", false},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/a${*}b${?}${$}'", "kinesis:PutRecord", "arn:aws:kinesis:r:1:stream/a*b?$", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:PrincipalTag/star}'", "kinesis:PutRecord", ORDERS, false}, /* a value is no pattern */
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{'Effect':'Allow',%s}}", rows[i].elements);
        enum policy_effect effect = judge(policy, POLICY_OF_IDENTITY, (struct policy_request){.action = rows[i].action, .resource = rows[i].resource},
                                          "aws:username=ann;aws:PrincipalTag/star=*", NULL);
        if (effect != (rows[i].applies ? POLICY_ALLOWS : POLICY_SILENT)) {
            fail_msg("%s: %s on %s: %d", rows[i].elements, rows[i].action, rows[i].resource, effect);
        }
    }
}

/* Version 2008-10-17, which a policy without Version has, knows no variables. */
static void variables_need_the_newer_version(void **state)
{
    (void)state;
    static const char *const older[] = {"'Version':'2008-10-17',", ""};
    for (unsigned i = 0; i < 2; i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy, "{%s'Statement':[{'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:stream/${aws:username}'}]}", older[i]);
        struct policy_request r = {.resource = "arn:aws:kinesis:r:1:stream/ann"};
        assert_int_equal(judge(policy, POLICY_OF_IDENTITY, r, "aws:username=ann", NULL), POLICY_SILENT);
        r.resource = "arn:aws:kinesis:r:1:stream/${aws:username}";
        assert_int_equal(judge(policy, POLICY_OF_IDENTITY, r, "aws:username=ann", NULL), POLICY_ALLOWS);
    }
}

/* ---- conditions ---------------------------------------------------------------------------------------------------------------- */

static void conditions(void **state)
{
    (void)state;
    static const struct { const char *condition, *context; bool holds; } rows[] = {
        /* Texts */
        {"'StringEquals':{'a:k':'x'}", "a:k=x", true},
        {"'StringEquals':{'a:k':'x'}", "A:K=x", true}, /* keys without case */
        {"'StringEquals':{'a:k':'x'}", "a:k=X", false},
        {"'StringEquals':{'a:k':'x*'}", "a:k=xy", false},
        {"'StringEquals':{'a:k':'x*'}", "a:k=x*", true},
        {"'StringEquals':{'a:k':['x','y']}", "a:k=y", true},
        {"'StringEquals':{'a:k':['x','y']}", "a:k=z", false},
        {"'StringEquals':{'a:k':17}", "a:k=17", true},
        {"'StringEquals':{'a:k':''}", "a:k=", true},
        {"'StringNotEquals':{'a:k':'x'}", "a:k=y", true},
        {"'StringNotEquals':{'a:k':['x','y']}", "a:k=y", false}, /* neither of them */
        {"'StringNotEquals':{'a:k':['x','y']}", "a:k=z", true},
        {"'StringEqualsIgnoreCase':{'a:k':'Xy'}", "a:k=xY", true},
        {"'StringNotEqualsIgnoreCase':{'a:k':'Xy'}", "a:k=xY", false},
        {"'StringLike':{'a:k':['','home/','home/${aws:username}/*']}", "a:k=home/ann/x;aws:username=ann", true},
        {"'StringLike':{'a:k':['','home/','home/${aws:username}/*']}", "a:k=home/bob/x;aws:username=ann", false},
        {"'StringLike':{'a:k':'?x'}", "a:k=\xc3\xa4x", true}, /* a character, not a byte */
        {"'StringLike':{'a:k':'X*'}", "a:k=xy", false},
        {"'StringNotLike':{'a:k':'x*'}", "a:k=xy", false},
        {"'StringEquals':{'a:k':'${a:none}'}", "a:k=", false},
        /* Keys that the request lacks */
        {"'StringEquals':{'a:k':'x'}", "", false},
        {"'StringNotEquals':{'a:k':'x'}", "", true},
        {"'ArnNotLike':{'a:k':'arn:aws:iam::1:user/x'}", "", true},
        {"'NotIpAddress':{'aws:SourceIp':'10.0.0.0/8'}", "", true},
        {"'NumericLessThan':{'a:k':'5'}", "", false},
        {"'StringEqualsIfExists':{'a:k':'x'}", "", true},
        {"'StringEqualsIfExists':{'a:k':'x'}", "a:k=y", false},
        {"'StringNotEqualsIfExists':{'a:k':'x'}", "", true},
        {"'BoolIfExists':{'aws:MultiFactorAuthPresent':'false'}", "", true},
        /* Null: is there a value? */
        {"'Null':{'aws:TokenIssueTime':'true'}", "", true},
        {"'Null':{'aws:TokenIssueTime':'true'}", "aws:TokenIssueTime=2020-01-01T00:00:01Z", false},
        {"'Null':{'a:k':false}", "a:k=x", true},
        {"'Null':{'a:k':'false'}", "a:k=", false},
        {"'Null':{'a:k':'false'}", "", false},
        /* All conditions hold, of one operator and of several */
        {"'StringEquals':{'a:k':'x','a:l':'y'}", "a:k=x;a:l=y", true},
        {"'StringEquals':{'a:k':'x','a:l':'y'}", "a:k=x;a:l=z", false},
        {"'StringEquals':{'a:k':'x'},'Bool':{'a:l':'true'}", "a:k=x;a:l=false", false},
        {"", "", true},
        /* Numbers */
        {"'NumericEquals':{'a:k':'10'}", "a:k=10.0", true},
        {"'NumericEquals':{'a:k':[1,2.5]}", "a:k=2.50", true},
        {"'NumericNotEquals':{'a:k':'10'}", "a:k=10", false},
        {"'NumericLessThan':{'a:k':'10'}", "a:k=9", true},
        {"'NumericLessThan':{'a:k':'10'}", "a:k=10", false},
        {"'NumericLessThanEquals':{'s3:max-keys':'10'}", "s3:max-keys=10", true},
        {"'NumericGreaterThan':{'a:k':'-1'}", "a:k=0", true},
        {"'NumericGreaterThanEquals':{'a:k':'10'}", "a:k=9.99", false},
        /* Times */
        {"'DateGreaterThan':{'aws:CurrentTime':'2020-04-01T00:00:00Z'}", "aws:CurrentTime=2020-04-01T00:00:01Z", true},
        {"'DateLessThan':{'aws:CurrentTime':'2020-06-30T23:59:59Z'}", "aws:CurrentTime=2020-07-01T00:00:00Z", false},
        {"'DateLessThan':{'aws:CurrentTime':'2020-03-01'}", "aws:CurrentTime=2020-02-29T23:59:59.999Z", true},
        {"'DateEquals':{'aws:CurrentTime':'2020-01-01T02:00:00+02:00'}", "aws:CurrentTime=1577836800", true},
        {"'DateNotEquals':{'aws:CurrentTime':'2019-12-31T22:30:00-01:30'}", "aws:CurrentTime=2020-01-01T00:00Z", false},
        {"'DateEquals':{'aws:EpochTime':1577836800}", "aws:EpochTime=2020", true}, /* four digits are a year */
        {"'DateGreaterThanEquals':{'aws:EpochTime':'2020-01'}", "aws:EpochTime=1577836799", false},
        {"'DateLessThanEquals':{'aws:EpochTime':'2020-01'}", "aws:EpochTime=1577836800", true},
        /* The others */
        {"'Bool':{'aws:SecureTransport':'false'}", "aws:SecureTransport=false", true},
        {"'Bool':{'aws:SecureTransport':true}", "aws:SecureTransport=false", false},
        {"'BinaryEquals':{'a:k':'QmluYXJ5VmFsdWVJbkJhc2U2NA=='}", "a:k=BinaryValueInBase64", true},
        {"'BinaryEquals':{'a:k':'QmluYXJ5'}", "a:k=binary", false},
        {"'IpAddress':{'aws:SourceIp':'203.0.113.0/24'}", "aws:SourceIp=203.0.113.255", true},
        {"'IpAddress':{'aws:SourceIp':'203.0.113.0/24'}", "aws:SourceIp=203.0.114.0", false},
        {"'IpAddress':{'aws:SourceIp':'203.0.113.7'}", "aws:SourceIp=203.0.113.8", false},
        {"'IpAddress':{'aws:SourceIp':'203.0.113.8/30'}", "aws:SourceIp=203.0.113.11", true},
        {"'IpAddress':{'aws:SourceIp':['203.0.113.0/24','2001:DB8:1234:5678::/64']}", "aws:SourceIp=2001:db8:1234:5678:9::1", true},
        {"'IpAddress':{'aws:SourceIp':['203.0.113.0/24','2001:DB8:1234:5678::/64']}", "aws:SourceIp=2001:db8:1234:5679::1", false},
        {"'IpAddress':{'aws:SourceIp':'10.0.0.0/8'}", "aws:SourceIp=::ffff:10.1.2.3", true},
        {"'IpAddress':{'aws:SourceIp':'::/0'}", "aws:SourceIp=10.1.2.3", false},
        {"'NotIpAddress':{'aws:SourceIp':['10.0.0.0/8','192.168.0.0/16']}", "aws:SourceIp=192.168.1.1", false},
        {"'ArnEquals':{'a:k':'arn:aws:sns:*:123456789012:t*'}", "a:k=arn:aws:sns:eu:123456789012:topic", true},
        {"'ArnLike':{'a:k':'arn:aws:s:*:111122223333:finance/*'}", "a:k=arn:aws:s:us-east-2:999999999999:store/abc:111122223333:finance/document.txt", false},
        {"'StringLike':{'a:k':'arn:aws:s:*:111122223333:finance/*'}", "a:k=arn:aws:s:us-east-2:999999999999:store/abc:111122223333:finance/document.txt", true},
        {"'ArnLike':{'a:k':'arn:aws:s:*:1:*'}", "a:k=arn:aws:s:r:1:a:b", true}, /* the last part has colons of its own */
        {"'ArnLike':{'a:k':'*'}", "a:k=arn:aws:s:r:1:a", true},
        {"'ArnLike':{'a:k':'*'}", "a:k=x", false},
        {"'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::1:user/${aws:username}'}", "aws:PrincipalArn=arn:aws:iam::1:user/ann;aws:username=ann", true},
        {"'ArnNotEquals':{'a:k':'arn:aws:iam::1:user/*'}", "a:k=arn:aws:iam::1:user/x", false},
        /* Sets: the tables of "Multivalued context key examples" */
        {"'ForAllValues:StringNotLike':{'aws:TagKeys':'key1*'}", "aws:TagKeys=key1:legal", false},
        {"'ForAllValues:StringNotLike':{'aws:TagKeys':'key1*'}", "aws:TagKeys=key1:hr,key1:personnel", false},
        {"'ForAllValues:StringNotLike':{'aws:TagKeys':'key1*'}", "aws:TagKeys=key2:audit", true},
        {"'ForAllValues:StringNotLike':{'aws:TagKeys':'key1*'}", "", true},
        {"'ForAllValues:StringLike':{'d:a':['PostDateTime','Message','Tags']}", "d:a=PostDateTime,Message", true},
        {"'ForAllValues:StringLike':{'d:a':['PostDateTime','Message','Tags']}", "d:a=PostDateTime,UserName", false},
        {"'ForAnyValue:StringLike':{'d:a':['ID','PostDateTime']}", "d:a=UserName,Message,PostDateTime", true},
        {"'ForAnyValue:StringLike':{'d:a':['ID','PostDateTime']}", "d:a=UserName", false},
        {"'ForAnyValue:StringNotEquals':{'d:a':'ID'}", "d:a=ID,Message", true},
        {"'ForAnyValue:StringNotEquals':{'d:a':'ID'}", "", false},
        {"'ForAnyValue:StringEqualsIfExists':{'d:a':'ID'}", "", true},
        {"'ForAllValues:StringEquals':{'d:a':'ID'}", "d:a=", true}, /* an empty text is no value */
        {"'ForAnyValue:StringEquals':{'d:a':''}", "d:a=", false},
        /* Several values without a set operator: as ForAnyValue; for negated operators, none of them */
        {"'StringEquals':{'d:a':'ID'}", "d:a=ID,Message", true},
        {"'StringNotEquals':{'d:a':'ID'}", "d:a=ID,Message", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{'Effect':'Deny','Action':'*','Resource':'*','Condition':{%s}}}", rows[i].condition);
        if (judge(policy, POLICY_OF_IDENTITY, (struct policy_request){0}, rows[i].context, NULL) != (rows[i].holds ? POLICY_DENIES : POLICY_SILENT)) {
            fail_msg("%s with %s does%s hold", rows[i].condition, rows[i].context, rows[i].holds ? " not" : "");
        }
    }
}

static void doubtful_conditions_deny_and_never_allow(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"'StringNotEquals':{'a:k':'${a:none}'}", "a:k=x"},
        {"'StringEquals':{'a:k':'${a:two}'}", "a:k=x;a:two=x,y"},
        {"'StringEquals':{'a:k':'${a:v}'}", "a:k=x;a:v=\1"},
        {"'StringEquals':{'a:k':'x'}", "a:K=y;a:k=x"},
        {"'StringEquals':{'a:k':'x'}", "a:k=x;a:k=y"},
        {"'NumericLessThan':{'a:k':'10'}", "a:k=x"},
        {"'DateLessThan':{'a:k':'2020-01-01'}", "a:k=x"},
        {"'IpAddress':{'a:k':'fe80::/10'}", "a:k=fe80::1%eth0"},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy,
                 "{'Version':'2012-10-17','Statement':{'Effect':'%s','Action':'*','Resource':'*',"
                 "'Condition':{%s}}}", i % 2 ? "Deny" : "Allow", rows[i / 2][0]);
        assert_int_equal(
            judge(policy, POLICY_OF_IDENTITY, (struct policy_request){0}, rows[i / 2][1], NULL),
            i % 2 ? POLICY_DENIES : POLICY_SILENT);
    }
}

/* ---- principals ---------------------------------------------------------------------------------------------------------------- */

static void principals(void **state)
{
    (void)state;
    enum policy_effect none = POLICY_SILENT, trusts = POLICY_TRUSTS_ACCOUNT, allows = POLICY_ALLOWS, denies = POLICY_DENIES;
    const struct { const char *principal; enum policy_effect effect; } rows[] = {
        {"'Allow','Principal':'*'", allows},
        {"'Allow','Principal':{'AWS':'*'}", allows},
        {"'Allow','Principal':{'AWS':'" ME "'}", allows},
        {"'Allow','Principal':{'AWS':'arn:aws:iam::123456789012:user/Ann'}", none},
        {"'Allow','Principal':{'AWS':'arn:aws:iam::123456789012:user/an'}", none},
        {"'Allow','Principal':{'AWS':'123456789012'}", trusts},
        {"'Allow','Principal':{'AWS':'arn:aws:iam::123456789012:root'}", trusts},
        {"'Allow','Principal':{'AWS':['555555555555','123456789012']}", trusts},
        {"'Allow','Principal':{'AWS':['123456789012','" ME "']}", allows},
        {"'Allow','Principal':{'AWS':'555555555555'}", none},
        {"'Deny','Principal':{'AWS':'123456789012'}", denies},
        {"'Deny','Principal':{'AWS':'555555555555'}", none},
        {"'Deny','NotPrincipal':{'AWS':['" ME "','123456789012']}", none},
        {"'Deny','NotPrincipal':{'AWS':'" ME "'}", none},
        {"'Deny','NotPrincipal':{'AWS':['arn:aws:iam::123456789012:user/bob','arn:aws:iam::123456789012:root']}", denies}, /* the account stands there for bob's sake */
        {"'Deny','NotPrincipal':{'AWS':['arn:aws:iam::555555555555:user/bob','123456789012']}", none},
        {"'Deny','NotPrincipal':{'AWS':'555555555555'}", denies},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{'Effect':%s,'Action':'*','Resource':'*'}}", rows[i].principal);
        enum policy_effect effect = judge(policy, POLICY_OF_RESOURCE, (struct policy_request){0}, "", NULL);
        if (effect != rows[i].effect) {
            fail_msg("%s: %d", rows[i].principal, effect);
        }
    }
}

/* ---- whole policies ------------------------------------------------------------------------------------------------------------ */

static void deny_wins_wherever_it_stands(void **state)
{
    (void)state;
    static const char allow[] = "{'Effect':'Allow','Action':'*','Resource':'*'}", deny[] = "{'Effect':'Deny','Action':'kinesis:Delete*','Resource':'*'}";
    const char *const orders[][2] = {{allow, deny}, {deny, allow}};
    for (unsigned i = 0; i < 2; i++) {
        char policy[TEXT];
        snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Id':'x','Statement':[%s,%s]}", orders[i][0], orders[i][1]);
        assert_int_equal(judge(policy, POLICY_OF_IDENTITY, (struct policy_request){.action = "kinesis:DeleteStream"}, "", NULL), POLICY_DENIES);
        assert_int_equal(judge(policy, POLICY_OF_IDENTITY, (struct policy_request){.action = "kinesis:PutRecord"}, "", NULL), POLICY_ALLOWS);
    }
}

/* What a lane may keep: an answer that looked only at who asks and from where. */
static void answers_that_last(void **state)
{
    (void)state;
    static const struct { const char *elements; bool lasts; } rows[] = {
        {"'Action':'*','Resource':'*'", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:username}'", true},
        {"'Action':'*','Resource':'arn:aws:kinesis:*:*:stream/${aws:PrincipalTag/team}'", false},
        {"'Action':'*','Resource':'*','Condition':{'IpAddress':{'AWS:sourceip':'10.0.0.0/8'},'Bool':{'aws:SecureTransport':'true'}}", true},
        {"'Action':'*','Resource':'*','Condition':{'DateLessThan':{'aws:CurrentTime':'2020-01-01'}}", false},
        {"'Action':'*','Resource':'*','Condition':{'StringEquals':{'aws:username':'${aws:CurrentTime}'}}", false},
        {"'Action':'iam:*','Resource':'*','Condition':{'DateLessThan':{'aws:CurrentTime':'2020-01-01'}}", true}, /* is not about this action, */
        {"'Action':'*','Resource':'arn:aws:kms:*','Condition':{'DateLessThan':{'aws:CurrentTime':'2020-01-01'}}", true}, /* or resource */
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char policy[TEXT];
        bool lasting = true;
        snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{'Effect':'Allow',%s}}", rows[i].elements);
        judge(policy, POLICY_OF_IDENTITY, (struct policy_request){0}, "aws:username=ann;aws:CurrentTime=2021-01-01", &lasting);
        if (lasting != rows[i].lasts) {
            fail_msg("%s: the answer lasts: %d", rows[i].elements, lasting);
        }
        lasting = false;
        judge(policy, POLICY_OF_IDENTITY, (struct policy_request){0}, "", &lasting);
        assert_false(lasting); /* never made true */
    }
}

static void refusals_say_why(void **state)
{
    (void)state;
    static const struct { const char *policy, *why; } whole[] = {
        {"", "line 1"}, {"{", "line 1"}, {"{'Version':'2012-10-17',\n // mine\n'Statement':[]}", "line 2"}, {"{ // mine\n}", "no comments"}, {"{'Version':'2012-10-17',}", "remove the comma"},
        {"{'Statement':[1,]}", "remove the comma"}, {"\xef\xbb\xbf{}", "byte order mark"}, {"[]", "not a JSON object"}, {"{}", "no statement"}, {"{'Statement':[]}", "no statement"}, {"{'Statement':['x']}", "statement 1: is not an object"},
        {"{'Version':'2012-10-18','Statement':[]}", "Version"}, {"{'Version':2012,'Statement':[]}", "Version"}, {"{'Statements':[]}", "unknown element Statements"},
        {"{'Statement':{'Effect':'Deny','Effect':'Allow','Action':'*','Resource':'*'}}", "duplicate"},
        {"{'Statement':[{'Sid':'a','Effect':'Deny','Action':'*','Resource':'*'},{'Sid':'a','Effect':'Deny','Action':'*','Resource':'*'}]}", "statement 2: has the same Sid as statement 1"},
    };
    static const struct { const char *elements, *why; } parts[] = {
        {"'Action':'*','Resource':'*'", "lacks Effect"}, {"'Effect':'allow','Action':'*','Resource':'*'", "neither Allow nor Deny"}, {"'Effect':'Allow','Resource':'*'", "lacks Action"},
        {"'Effect':'Allow','Action':'*'", "lacks Resource"}, {"'Effect':'Allow','Action':[],'Resource':'*'", "Action is empty"}, {"'Effect':'Allow','Action':'*','NotAction':'a:b','Resource':'*'", "both"},
        {"'Effect':'Allow','Action':'PutRecord','Resource':'*'", "not an action"}, {"'Effect':'Allow','Action':'kinesis:${aws:username}','Resource':'*'", "not an action"},
        {"'Effect':'Allow','Action':[1],'Resource':'*'", "only strings"}, {"'Effect':'Allow','Action':'*','Resource':'stream/x'", "not a resource"},
        {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis'", "not a resource"}, {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:${aws:PrincipalAccount}:x'", "last part"},
        {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:${aws:username'", "closing brace"}, {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:${name}'", "unknown variable"},
        {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:${aws:username, x}'", "single quotes"}, {"'Effect':'Allow','Action':'*','Resource':'*','Principal':'*'", "principal"},
        {"'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:\\u0001'", "control"}, {"'Effect':'Allow','Action':'*','Resource':'*','Conditions':{}", "unknown element Conditions"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':[]", "not an object"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'StringMatches':{'a:b':'c'}}", "operator StringMatches"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'NullIfExists':{'a:b':'true'}}", "operator NullIfExists"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'ForSomeValues:StringLike':{'a:b':'c'}}", "operator ForSomeValues"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'StringLike':{'b':'c'}}", "condition key"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'StringLike':{'a:b':[]}}", "a:b is empty"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'StringLike':{'a:b':{}}}", "not a string, number"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'NumericEquals':{'a:b':'0x10'}}", "cannot compare"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'DateEquals':{'a:b':'2021-02-29'}}", "cannot compare"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'DateEquals':{'a:b':'2021-02-01T00:00'}}", "cannot compare"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'IpAddress':{'a:b':'10.0.0.0/33'}}", "cannot compare"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'IpAddress':{'a:b':'10.0.0.*'}}", "cannot compare"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'Bool':{'a:b':'yes'}}", "cannot compare"}, {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'BinaryEquals':{'a:b':'x'}}", "cannot compare"},
        {"'Effect':'Allow','Action':'*','Resource':'*','Condition':{'ArnLike':{'a:b':'user/x'}}", "cannot compare"},
    };
    static const struct { const char *elements, *why; } resource_parts[] = {
        {"'Effect':'Allow'", "lacks Principal"}, {"'Effect':'Allow','Principal':{'Service':'*'}", "Service principal"}, {"'Effect':'Allow','Principal':{'AWS':'*','Federated':'x'}", "type Federated"},
        {"'Effect':'Allow','Principal':{}", "Principal is empty"}, {"'Effect':'Allow','Principal':'" ME "'", "neither"}, {"'Effect':'Allow','Principal':{'AWS':'arn:aws:iam::123456789012:user/*'}", "without wildcards"},
        {"'Effect':'Allow','Principal':{'AWS':'arn:aws:iam::123456789012:group/x'}", "only users"}, {"'Effect':'Allow','Principal':{'AWS':'1234'}", "not a principal"}, {"'Effect':'Allow','Principal':{'AWS':1}", "must be a string"},
        {"'Effect':'Allow','NotPrincipal':{'AWS':'" ME "'}", "only with Deny"}, {"'Effect':'Deny','NotPrincipal':'*'", "matches nobody"}, {"'Effect':'Deny','Principal':'*','NotPrincipal':'*'", "both"},
    };
    for (size_t i = 0; i < ARRAY_LEN(whole) + ARRAY_LEN(parts) + ARRAY_LEN(resource_parts); i++) {
        char policy[TEXT], err[256];
        const char *why;
        enum policy_use use = POLICY_OF_IDENTITY;
        if (i < ARRAY_LEN(whole)) {
            snprintf(policy, sizeof policy, "%s", whole[i].policy);
            why = whole[i].why;
        } else if (i < ARRAY_LEN(whole) + ARRAY_LEN(parts)) {
            snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{%s}}", parts[i - ARRAY_LEN(whole)].elements);
            why = parts[i - ARRAY_LEN(whole)].why;
        } else {
            size_t k = i - ARRAY_LEN(whole) - ARRAY_LEN(parts);
            snprintf(policy, sizeof policy, "{'Version':'2012-10-17','Statement':{'Action':'*','Resource':'*',%s}}", resource_parts[k].elements);
            why = resource_parts[k].why;
            use = POLICY_OF_RESOURCE;
        }
        struct policy *p = parse(policy, use, err);
        if (p != NULL || strstr(err, why) == NULL) {
            fail_msg("%s: not \"%s\" but \"%s\"", policy, why, err);
        }
    }
}

/* ---- bounds -------------------------------------------------------------------------------------------------------------------- */

/* `head`, n times `piece` with commas between, `tail`. */
static char *repeated(const char *head, const char *piece, unsigned n, const char *tail)
{
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    fputs(head, out);
    for (unsigned i = 0; i < n; i++) {
        fprintf(out, "%s%s", i > 0 ? "," : "", piece);
    }
    fputs(tail, out);
    fclose(out);
    return text;
}

static void bounds(void **state)
{
    (void)state;
    static const char statement[] = "{'Effect':'Allow','Action':'*','Resource':'*'}", values[] = "{'Statement':{'Effect':'Allow','Resource':'*','Action':[", a[] = "'a:b'";
    const struct { const char *head, *piece; unsigned n; const char *tail; const char *why; } rows[] = {
        {"{'Statement':[", statement, POLICY_STATEMENTS_MAX, "]}", NULL},
        {"{'Statement':[", statement, POLICY_STATEMENTS_MAX + 1, "]}", "more than 256 statements"},
        {values, a, POLICY_VALUES_MAX - 1, "]}}", NULL},
        {values, a, POLICY_VALUES_MAX + 1, "]}}", "more than 4096 values"},
        {values, a, POLICY_BYTES_MAX / 6 + 1, "]}}", "longer than 32768 bytes"},
        {"", "[", 1, "", "line"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char *policy = repeated(rows[i].head, rows[i].piece, rows[i].n, rows[i].tail), err[256];
        struct policy *p = parse(policy, POLICY_OF_IDENTITY, err);
        if ((p == NULL) != (rows[i].why != NULL) || (p == NULL && strstr(err, rows[i].why) == NULL)) {
            fail_msg("row %zu: \"%s\"", i, err);
        }
        policy_free(p);
        free(policy);
    }
    char *deep = malloc(POLICY_BYTES_MAX), err[256];
    memset(deep, '[', POLICY_BYTES_MAX);
    assert_null(policy_parse(deep, POLICY_BYTES_MAX, POLICY_OF_IDENTITY, err));
    free(deep);
}

/* What is set must do what it says; what was set once is read as ever. */
static void a_deny_has_its_keys(void **state)
{
    (void)state;
    static const struct { const char *more, *lacks; } rows[] = {
        {"'Resource':'*','Condition':{'Bool':{'AWS:SecureTransport':'false'},'DateLessThan':{'aws:CurrentTime':'2020-01-01'},'StringEquals':{'aws:ResourceTag/team':'${aws:username}'}}", NULL},
        {"'Resource':'*','Condition':{'Bool':{'aws:MultiFactorAuthPresent':'false'}}", "statement 2: the key aws:MultiFactorAuthPresent is never set"},
        {"'Resource':'*','Condition':{'StringNotEquals':{'aws:PrincipalOrgID':'o-1'}}", "aws:PrincipalOrgID"},
        {"'Resource':'*','Condition':{'StringEquals':{'aws:ResourceTag/':'x'}}", "aws:ResourceTag/"},
        {"'Resource':'*','Condition':{'StringEquals':{'aws:username':'${aws:PrincipalTag/x}'}}", "aws:PrincipalTag/x"},
        {"'Resource':'arn:aws:kinesis:r:1:stream/${aws:PrincipalTag/x}'", "aws:PrincipalTag/x"},
        {"'Resource':'arn:aws:kinesis:r:1:stream/${aws:PrincipalTag/x, `y`}'", NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char text[1024], err[256] = "";
        snprintf(text, sizeof text, "{'Version':'2012-10-17','Statement':[{'Effect':'Allow','Action':'*',%s},{'Effect':'Deny','Action':'*',%s}]}", rows[i].more, rows[i].more);
        policy_free(parse(text, POLICY_OF_IDENTITY, err));
        assert_string_equal(err, "");
        for (char *p = text; *p != '\0'; p++) {
            *p = (char)(*p == '\'' ? '"' : *p == '`' ? '\'' : *p);
        }
        struct policy *p = policy_parse_new(text, strlen(text), POLICY_OF_IDENTITY, "aws-cn", err);
        if ((p == NULL) != (rows[i].lacks != NULL) || (p == NULL && strstr(err, rows[i].lacks) == NULL)) {
            fail_msg("row %zu: \"%s\"", i, err);
        }
        policy_free(p);
    }
}

/* An Allow whose condition holds without a key that no request here has would grant more than it says. */
static void an_allow_is_no_wider_than_it_says(void **state)
{
    (void)state;
    static const struct { const char *condition; bool taken; } rows[] = {
        {"'StringEquals':{'aws:PrincipalOrgID':'o-1'}", true},          {"'StringNotEquals':{'aws:PrincipalOrgID':'o-1'}", false},
        {"'BoolIfExists':{'aws:MultiFactorAuthPresent':'true'}", false}, {"'Null':{'aws:PrincipalOrgID':'true'}", false},
        {"'Null':{'aws:PrincipalOrgID':'false'}", true},                {"'ForAllValues:StringEquals':{'aws:PrincipalOrgPaths':'x'}", false},
        {"'ForAnyValue:StringNotEquals':{'aws:PrincipalOrgPaths':'x'}", true},
        {"'ForAllValues:StringEquals':{'aws:TagKeys':'x'}", true},      {"'StringNotEquals':{'aws:RequestTag/team':'x'}", true},
        {"'StringNotEquals':{'kms:EncryptionContext:app':'x'}", true},  {"'StringNotEquals':{'kms:EncryptionContext:':'x'}", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char text[512], err[256] = "";
        snprintf(text, sizeof text, "{'Version':'2012-10-17','Statement':{'Effect':'Allow','Action':'*','Resource':'*','Condition':{%s}}}", rows[i].condition);
        for (char *p = text; *p != '\0'; p++) {
            *p = (char)(*p == '\'' ? '"' : *p);
        }
        struct policy *p = policy_parse_new(text, strlen(text), POLICY_OF_IDENTITY, "aws", err);
        if ((p != NULL) != rows[i].taken || (p == NULL && strstr(err, "would grant more than intended") == NULL)) {
            fail_msg("row %zu: \"%s\"", i, err);
        }
        policy_free(p);
    }
}

/* ARNs have the partition of their region. "aws" fits any, as older policies say it everywhere; a foreign one is refused where a policy is set. */
static void partitions(void **state)
{
    (void)state;
    const struct policy_request cn = {.resource = "arn:aws-cn:kinesis:cn-north-1:123456789012:stream/ann", .principal = "arn:aws-cn:iam::123456789012:user/ann"};
    static const struct { const char *resource; bool denies, taken; } rows[] = {
        {"arn:aws-cn:kinesis:*:*:stream/ann", true, true}, {"arn:aws:kinesis:*:*:stream/ann", true, true}, {"arn:aws:kinesis:*:*:stream/bob", false, true},
        {"arn:aws-us-gov:kinesis:*:*:stream/ann", false, false}, {"arn:*:kinesis:*:*:stream/ann", true, true}, {"arn:aws-*", true, true},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char text[512], err[256] = "";
        snprintf(text, sizeof text, "{'Version':'2012-10-17','Statement':{'Effect':'Deny','Principal':{'AWS':'arn:aws-cn:iam::123456789012:user/ann'},'Action':'*','Resource':'%s'}}", rows[i].resource);
        assert_int_equal(judge(text, POLICY_OF_RESOURCE, cn, "", NULL), rows[i].denies ? POLICY_DENIES : POLICY_SILENT);
        for (char *p = text; *p != '\0'; p++) {
            *p = (char)(*p == '\'' ? '"' : *p);
        }
        struct policy *p = policy_parse_new(text, strlen(text), POLICY_OF_RESOURCE, "aws-cn", err);
        if ((p != NULL) != rows[i].taken || (p == NULL && strstr(err, "partition aws-us-gov") == NULL)) {
            fail_msg("row %zu: \"%s\"", i, err);
        }
        policy_free(p);
    }
    assert_int_equal(judge("{'Version':'2012-10-17','Statement':{'Effect':'Deny','Action':'*','Resource':'*','Condition':{'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::123456789012:user/ann'}}}}",
                           POLICY_OF_IDENTITY, cn, "aws:PrincipalArn=arn:aws-cn:iam::123456789012:user/ann", NULL), POLICY_DENIES);
}

/* A pattern of many runs against a long text that just does not fit: a matcher that tries all ways would never end. */
static void many_wildcards_take_no_time(void **state)
{
    (void)state;
    char *policy = repeated("{'Statement':{'Effect':'Allow','Action':'*','Resource':'arn:aws:kinesis:r:1:", "*a*a*a*a", 100, "*b'}}"), resource[20001];
    memset(resource, ',', sizeof resource);
    for (size_t i = 0; i + 1 < sizeof resource; i += 2) {
        resource[i] = 'a';
    }
    memcpy(resource, "arn:aws:kinesis:r:1:", 20);
    resource[sizeof resource - 1] = '\0';
    assert_int_equal(judge(policy, POLICY_OF_IDENTITY, (struct policy_request){.resource = resource}, "", NULL), POLICY_SILENT);
    resource[sizeof resource - 2] = 'b';
    assert_int_equal(judge(policy, POLICY_OF_IDENTITY, (struct policy_request){.resource = resource}, "", NULL), POLICY_ALLOWS);
    free(policy);
}

/* By the definition, trying everything. */
static bool fits(const char *p, const char *t)
{
    if (*p == PATTERN_RUN) {
        return fits(p + 1, t) || (*t != '\0' && fits(p, t + 1));
    }
    return *p == '\0' ? *t == '\0' : *t != '\0' && (*p == PATTERN_ONE || *p == *t) && fits(p + 1, t + 1);
}

/* The n-th text of so many letters. */
static void spell(char *out, unsigned n, unsigned length, const char *letters)
{
    unsigned base = (unsigned)strlen(letters);
    for (unsigned i = 0; i < length; i++, n /= base) {
        out[i] = letters[n % base];
    }
    out[length] = '\0';
}

static void every_short_pattern(void **state)
{
    (void)state;
    static const char letters[] = {'a', 'b', PATTERN_RUN, PATTERN_ONE, '\0'};
    for (unsigned n = 0; n <= 6; n++) {
        for (unsigned i = 0; i < 1u << (2 * n); i++) {
            char pattern[8], text[8];
            spell(pattern, i, n, letters);
            for (unsigned k = 1; k < 1u << 6; k++) { /* the highest bit tells the length: up to 5 */
                unsigned length = 31u - (unsigned)__builtin_clz(k);
                spell(text, k, length, "ab");
                bool expected = fits(pattern, text);
                assert_true(pattern_matches((struct span){pattern, n}, (struct span){text, length}, false) == expected);
                assert_true(pattern_matches((struct span){pattern, n}, (struct span){text, length}, true) == expected);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(actions_and_resources),       cmocka_unit_test(variables_need_the_newer_version), cmocka_unit_test(conditions),
        cmocka_unit_test(doubtful_conditions_deny_and_never_allow), cmocka_unit_test(principals),
        cmocka_unit_test(deny_wins_wherever_it_stands), cmocka_unit_test(answers_that_last),               cmocka_unit_test(refusals_say_why), cmocka_unit_test(bounds),
        cmocka_unit_test(many_wildcards_take_no_time), cmocka_unit_test(a_deny_has_its_keys), cmocka_unit_test(every_short_pattern),
        cmocka_unit_test(an_allow_is_no_wider_than_it_says), cmocka_unit_test(partitions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
