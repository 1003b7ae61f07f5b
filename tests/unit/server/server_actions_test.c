/* What requests need: every kind that clients may send has an entry, and none needs nothing by mistake. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/frame.h"
#include "server/access/action_spelling.h"
#include "server/access/actions.h"
#include "server/policy/policy_resources.h"
#include "server/aws/aws_model.h"
#include "sluice.pb-c.h"

/* "kinesis:CreateStream kinesis:AddTagsToStream|kinesis:TagResource": what is needed, by its choices. */
static const char *needs(uint8_t kind, const void *message)
{
    static char text[1024];
    size_t n = message != NULL ? protobuf_c_message_get_packed_size(message) : 0, at = 0;
    uint8_t *packed = xmalloc(n + 1);
    if (message != NULL) {
        protobuf_c_message_pack(message, packed);
    }
    struct actions a;
    text[0] = '\0';
    assert_true(actions_read(&a, kind, packed, n));
    for (unsigned i = 0; i < a.n; i++) {
        for (const struct action *x = a.all[i]->any; x->name != NULL; x++) {
            at += (size_t)snprintf(text + at, sizeof text - at, "%s%s", x != a.all[i]->any ? "|" : i > 0 ? " " : "", x->name);
        }
    }
    actions_free(&a);
    free(packed);
    return text;
}

static void test_every_kind_has_an_entry(void **state)
{
    (void)state;
    for (uint8_t kind = FRAME_HELLO + 2; kind <= FRAME_CLIENT_LAST; kind += 2) {
        if (!request_of_clients(kind)) {
            continue;
        }
        const struct action_choice *shard = actions_of_shard(kind);
        if (shard != NULL) {
            assert_non_null(shard->any[0].name);
        } else if (kind == FRAME_QUOTA_LIST) { /* callers may always see their own use */
            Sluice__QuotaList everyone = SLUICE__QUOTA_LIST__INIT;
            everyone.all = true;
            assert_string_equal(needs(kind, &everyone), "sluice:DescribeActivity");
        } else if (kind == FRAME_ACTIVITY) { /* its handler filters the reply */
            assert_int_equal(request_info(kind)->right, REQUEST_RIGHT_NONE);
        } else if (kind == FRAME_TRANSACTION_END) { /* its handler denies every user (X11) */
            assert_int_equal(request_info(kind)->right, REQUEST_RIGHT_NONE);
        } else if (kind != FRAME_PING && kind != FRAME_SIGN_ON) {
            assert_string_not_equal(needs(kind, NULL), ""); /* even if it says nothing */
        }
    }
    struct actions a;
    assert_false(actions_read(&a, FRAME_CLIENT_LAST + 2, "", 0));
    assert_false(actions_read(&a, FRAME_LINK, "", 0));
    assert_false(actions_read(&a, FRAME_STREAM_CREATE, "\xff\xff", 2));
}

/* Each kind of change within a message has a name of its own. */
static void test_changes_within_messages(void **state)
{
    (void)state;
    Sluice__KeyChange k = SLUICE__KEY_CHANGE__INIT;
    for (int i = 0; i <= SLUICE__KEY_CHANGE__KIND__RENEW; i++) {
        k.kind = (Sluice__KeyChange__Kind)i;
        const char *name = needs(FRAME_KEY_CHANGE, &k);
        assert_true(strncmp(name, i == SLUICE__KEY_CHANGE__KIND__RENEW ? "sluice:" : "kms:", 4) == 0);
    }
    k.kind = SLUICE__KEY_CHANGE__KIND__ROTATION;
    assert_string_equal(needs(FRAME_KEY_CHANGE, &k), "kms:DisableKeyRotation");
    k.days = 90;
    assert_string_equal(needs(FRAME_KEY_CHANGE, &k), "kms:EnableKeyRotation");
    k.kind = SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE; /* of the new key, the alias, and the key that it leaves */
    assert_string_equal(needs(FRAME_KEY_CHANGE, &k), "kms:UpdateAlias kms:UpdateAlias kms:UpdateAlias");
    Sluice__AccessChange a = SLUICE__ACCESS_CHANGE__INIT;
    for (int i = 0; i <= SLUICE__ACCESS_CHANGE__KIND__DETACH + 1; i++) {
        a.kind = (Sluice__AccessChange__Kind)i;
        assert_true(strncmp(needs(FRAME_ACCESS_CHANGE, &a), "iam:", 4) == 0);
    }
}

/* Who changes several things at once needs the right to each. */
static void test_several_at_once(void **state)
{
    (void)state;
    Sluice__StreamUpdate u = SLUICE__STREAM_UPDATE__INIT;
    u.retention_hours = 48;
    u.retention = SLUICE__STREAM_UPDATE__RETENTION__UP;
    u.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    u.limits = SLUICE__STREAM_UPDATE__LIMITS__OFF;
    u.metrics_off = 1;
    assert_string_equal(needs(FRAME_STREAM_UPDATE, &u), "kinesis:IncreaseStreamRetentionPeriod sluice:UpdateStreamLimits kinesis:UpdateStreamMode kinesis:DisableEnhancedMonitoring");
    /* The update that needs the most permissions. */
    u.topic = &(Sluice__TopicSettings)SLUICE__TOPIC_SETTINGS__INIT;
    u.columns = &(Sluice__StreamColumns)SLUICE__STREAM_COLUMNS__INIT;
    u.formats = &(Sluice__RecordFormats)SLUICE__RECORD_FORMATS__INIT;
    u.retention = SLUICE__STREAM_UPDATE__RETENTION__ANY;
    u.mode = SLUICE__STREAM_UPDATE__MODE__SAME;
    u.distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__AUTO;
    u.encryption = SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    u.topic->replace = u.reset_peak = u.warm = u.finish_migration = true;
    u.record_max = u.metrics_on = u.replicas = 1;
    assert_non_null(strstr(needs(FRAME_STREAM_UPDATE, &u), "sluice:MigrateStream"));
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags[] = {&tag};
    Sluice__StreamCreate c = SLUICE__STREAM_CREATE__INIT;
    c.tags = tags;
    c.n_tags = 1;
    assert_string_equal(needs(FRAME_STREAM_CREATE, &c), "kinesis:CreateStream kinesis:AddTagsToStream|kinesis:TagResource");
    Sluice__ResourceChange r = SLUICE__RESOURCE_CHANGE__INIT;
    r.tags = tags;
    r.n_tags = 1;
    r.policy = (char *)(uintptr_t)"{}";
    assert_string_equal(needs(FRAME_RESOURCE_CHANGE, &r), "kinesis:PutResourcePolicy kinesis:AddTagsToStream|kinesis:TagResource");
}

/* Returns the warning for a policy whose second statement has this element. */
static const char *check_spelling(const char *element, const char *action)
{
    static char warning[ERR_MAX];
    char document[512];
    snprintf(document, sizeof document,
             "{\"Statement\": [{\"Effect\": \"Allow\", \"Action\": \"*\", \"Resource\": \"*\"},"
             "{\"Effect\": \"Deny\", \"%s\": [\"sluice:Backup\", \"%s\"], \"Resource\": \"*\"}]}",
             element, action);
    action_spelling_check(document, warning);
    return warning;
}

static void test_misspelled_actions_get_a_warning(void **state)
{
    (void)state;
    const char *wrong[] = {"kinesis:DeleteStreams", "KINESIS:Putt*", "sluice:Back?",
                           "sluice:GetRecords"};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_non_null(strstr(check_spelling("Action", wrong[i]), wrong[i]));
        assert_non_null(strstr(check_spelling("NotAction", wrong[i]), wrong[i]));
    }
    const char *right[] = {"kinesis:*", "Kinesis:putrecord?", "sluice:UseApplication",
                           "sluice:UpdateStreamLimits", "kinesisvideo:GetClip", "s3:GetObject"};
    for (size_t i = 0; i < ARRAY_LEN(right); i++) {
        assert_string_equal(check_spelling("Action", right[i]), "");
    }
    char long_name[200] = "sluice:";
    memset(long_name + 7, 'x', sizeof long_name - 8);
    assert_non_null(strstr(check_spelling("Action", long_name), "xx\" matches no action"));
}

static void test_all_modeled_operations_are_known_actions(void **state)
{
    (void)state;
    const struct aws_service *all[] = {&aws_kinesis, &aws_kms, &aws_firehose, &aws_lambda,
                                       &aws_analytics};
    for (size_t k = 0; k < ARRAY_LEN(all); k++) {
        for (unsigned i = 0; i < all[k]->n; i++) {
            char action[96];
            snprintf(action, sizeof action, "%s:%s", all[k]->name, all[k]->operations[i].name);
            assert_string_equal(check_spelling("Action", action), "");
        }
    }
}

static void test_ineffective_restrictions_are_refused(void **state)
{
    (void)state;
    static const char topic[] = "arn:aws:kafka:*:*:topic/shop/1/pay";
    static const struct {
        const char *effect, *element, *action, *resource_element, *resource, *refusal;
    } cases[] = {
        {"Deny", "Action", "kinesis:DeleteStreams", "Resource", "*", "matches no action"},
        {"Deny", "Action", "kinesys:DeleteStream", "Resource", "*", "matches no action"},
        {"Deny", "Action", "kms:Decript*", "Resource", "*", "matches no action"},
        {"Deny", "Action", "iam:PasRole", "Resource", "*", "matches no action"},
        {"Deny", "Action", "sluice:Trim", "Resource", "*", "matches no action"},
        {"Deny", "Action", "kafka-cluster:Read", "Resource", "*", "matches no action"},
        {"Allow", "NotAction", "logs:DeleteGroup", "Resource", "*", "this NotAction"},
        {"Allow", "Action", "kinesis:DeleteStreams", "Resource", "*", NULL},
        {"Deny", "NotAction", "kinesis:DeleteStreams", "Resource", "*", NULL},
        {"Deny", "Action", "KMS:createGrant", "Resource", "*", NULL},
        {"Deny", "Action", "iam:PassRole", "Resource", "*", NULL},
        {"Deny", "Action", "cloudwatch:DeleteAlarms", "Resource", "*", NULL},
        {"Deny", "Action", "dynamodb:GetRecords", "Resource", "*", NULL},
        {"Deny", "Action", "sluice:*", "Resource", "*", NULL},
        {"Deny", "Action", "dms:Anything", "Resource", "*", NULL},
        {"Allow", "Action", "*", "NotResource", topic, "MSK"},
        {"Allow", "Action", "kinesis:Get*", "NotResource", topic, "MSK"},
        {"Allow", "NotAction", "kafka-cluster:DeleteTopic", "Resource", "*", "MSK"},
        {"Allow", "Action", "kafka-cluster:*", "NotResource", topic, NULL},
        {"Allow", "NotAction", "kafka-cluster:DeleteTopic", "Resource", topic, NULL},
        {"Deny", "Action", "*", "NotResource", topic, NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:::stream/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*::stream/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis::*:stream/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:streams/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:Stream/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:stream:a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:stream", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:stream/a ", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesys:*:*:stream/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:lambda:*:*:function/a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:logs:*:*:loggroup:a", "no resource"},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:*", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:stream*", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:strea*", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesi*:*:*:stream/a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesis:*:*:stream/a/consumer/b:*", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kinesisvideo:*:*:stream/a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:dynamodb::*:global-table/a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:logs:*:log-group:a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:kms:*:*:alias/a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:dms:*:*:key/a", NULL},
        {"Deny", "Action", "*", "Resource", "arn:aws:s3:::a", NULL},
        {"Allow", "Action", "*", "NotResource", "arn:aws:kinesis:*:*:a", "this NotResource"},
        {"Allow", "Action", "*", "Resource", "arn:aws:kinesis:*:*:a", NULL},
        {"Deny", "Action", "*", "NotResource", "arn:aws:kinesis:*:*:a", NULL},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
        const __typeof__(cases[0]) *c = &cases[i / 2];
        bool auth = i % 2 == 1;
        char document[512], err[ERR_MAX] = "";
        snprintf(document, sizeof document,
                 "{\"Statement\": {\"Effect\": \"%s\", \"%s\": \"%s\", \"%s\": \"%s\"}}",
                 c->effect, c->element, c->action, c->resource_element, c->resource);
        struct policy *p = action_spelling_parse(document, POLICY_OF_IDENTITY, "aws", auth, err);
        if (auth && c->refusal != NULL ? p != NULL || strstr(err, c->refusal) == NULL : p == NULL) {
            fail_msg("%s with auth %d: %s", document, auth, err);
        }
        policy_free(p);
    }
}

static void test_a_streams_policy_must_deny_on_that_stream(void **state)
{
    (void)state;
    static const char *const right[] = {"orders", "ord*", "*", "order?", "orders/consumer/a:1",
                                        "orders/*"};
    static const char *const wrong[] = {"order", "orders2", "x*", "order/consumer/*"};
    for (size_t i = 0; i < ARRAY_LEN(right) + ARRAY_LEN(wrong); i++) {
        bool is_right = i < ARRAY_LEN(right);
        char document[512], err[ERR_MAX] = "";
        snprintf(document, sizeof document,
                 "{\"Statement\": {\"Effect\": \"Deny\", \"Principal\": \"*\", \"Action\": \"*\","
                 "\"Resource\": [\"arn:aws:kinesis:*:*:stream/%s\","
                 "\"arn:aws:kinesis:*:*:stream/other\"]}}",
                 is_right ? right[i] : wrong[i - ARRAY_LEN(right)]);
        struct policy *p = action_spelling_parse(document, POLICY_OF_RESOURCE, "aws", true, err);
        assert_non_null(p);
        if (policy_check_stream_name(p, "orders", err) != is_right) {
            fail_msg("%s: %s", document, err);
        }
        policy_free(p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_kind_has_an_entry),
        cmocka_unit_test(test_changes_within_messages),
        cmocka_unit_test(test_several_at_once),
        cmocka_unit_test(test_misspelled_actions_get_a_warning),
        cmocka_unit_test(test_all_modeled_operations_are_known_actions),
        cmocka_unit_test(test_ineffective_restrictions_are_refused),
        cmocka_unit_test(test_a_streams_policy_must_deny_on_that_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
