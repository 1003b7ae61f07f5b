/* The pure parts of the Kinesis endpoint: signing keys, rules who may call, private endpoints, rates of the control plane, filters and pages of ListShards. */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/aws_model.h"
#include "server/aws/endpoint/call_rules.h"
#include "server/aws/endpoint/rate_limits.h"
#include "server/private_endpoints.h"
#include "server/aws/endpoint/shard_filter.h"
#include "server/aws/endpoint/signing_keys.h"

#define TEXT(s) ((struct aws_text){s, strlen(s)})

/* ---- signing keys ---- */

static void signing_keys_are_made_once_and_kept_apart(void **state)
{
    (void)state;
    static const char first[] = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", second[] = "another/secret+key";
    static const struct { const char *id, *secret, *date, *service; uint64_t version; } asked[] = {
        {"AAA", first, "20261123", "kinesis", 1}, {"AAA", first, "20261124", "kinesis", 1}, {"AAA", first, "20261123", "kms", 1}, {"AAA", first, "20261123", "kinesis", 1},
        {"AAB", second, "20261123", "kinesis", 1}, {"AAA", first, "20261123", "kinesis", 1}, {"AAA", second, "20261123", "kinesis", 2}, {"AAA", second, "20271123", "kinesis", 2},
    };
    struct signing_keys *keys = signing_keys_make();
    for (size_t i = 0; i < ARRAY_LEN(asked); i++) {
        uint8_t expected[AWS_SHA256];
        const struct signing_scope of = {.version = asked[i].version, .id = asked[i].id, .secret = asked[i].secret, .date = TEXT(asked[i].date), .region = "us-east-1", .service = asked[i].service};
        aws_signing_key(TEXT(asked[i].secret), of.date, TEXT("us-east-1"), TEXT(asked[i].service), expected);
        assert_memory_equal(signing_key(keys, &of), expected, sizeof expected);
        const struct signing_scope again = {.version = of.version, .id = of.id, .secret = "not looked at", .date = of.date, .region = of.region, .service = of.service};
        assert_memory_equal(signing_key(keys, &again), expected, sizeof expected);
    }
    signing_keys_free(keys);
}

/* ---- who may call ---- */

static bool has_member(const struct aws_operation *op, enum aws_member_id id)
{
    bool has = false;
    for (unsigned i = 0; i < op->input->n_members; i++) {
        has = has || op->input->members[i].id == id;
    }
    return has;
}

static bool asks(const struct call_rule *rule, enum rule_of of)
{
    bool found = false;
    for (unsigned i = 0; i < RULE_RIGHTS_MAX; i++) {
        found = found || rule->rights[i].of == of;
    }
    return found;
}

/* A new operation cannot be forgotten, and what an input names is what is asked about. */
static void every_operation_has_its_rule(void **state)
{
    (void)state;
    static const enum aws_member_id streams[] = {AWS_M_StreamName, AWS_M_StreamARN}, keys[] = {AWS_M_TargetKeyId, AWS_M_DestinationKeyId};
    for (int i = 0; i < AWS_OPERATION_COUNT; i++) {
        const struct aws_operation *op = aws_operation((enum aws_op)i);
        const struct call_rule *rule = &call_rules[i];
        if (op->input == NULL) {
            continue; /* refused to everybody */
        }
        bool named = false, about_stream = asks(rule, OF_STREAM) || asks(rule, OF_LISTING) || asks(rule, OF_ITERATOR) || asks(rule, OF_CONSUMER) || asks(rule, OF_RESOURCE);
        if (rule->rights[0].of == OF_NOTHING) {
            fail_msg("%s has no rule", op->name);
        }
        for (size_t k = 0; k < ARRAY_LEN(streams); k++) {
            named = named || has_member(op, streams[k]);
        }
        if (named && !about_stream) {
            fail_msg("%s names a stream, and is not decided by it", op->name);
        }
        bool itself = i == AWS_ANALYTICS_DiscoverInputSchema; /* asks for the right to read the stream when it knows which one it is */
        if ((has_member(op, AWS_M_ConsumerARN) && !asks(rule, OF_CONSUMER)) || (has_member(op, AWS_M_ResourceARN) && !asks(rule, OF_RESOURCE) && !asks(rule, OF_APPLICATION) && !itself)) {
            fail_msg("%s is not decided by what it names", op->name);
        }
        for (size_t k = 0; k < ARRAY_LEN(keys); k++) {
            if (has_member(op, keys[k]) && !asks(rule, OF_KEY)) {
                fail_msg("%s names a key, and is not decided by it", op->name);
            }
        }
        bool tagged = strstr(op->name, "Tag") != NULL;
        for (unsigned k = 0; k < RULE_RIGHTS_MAX; k++) {
            tagged = tagged || rule->rights[k].tags;
        }
        if (has_member(op, AWS_M_Tags) && !tagged) {
            fail_msg("%s tags without the right to", op->name);
        }
        if (has_member(op, AWS_M_CiphertextBlob) && !asks(rule, OF_CIPHERTEXT)) {
            fail_msg("%s is not decided by the key of the ciphertext", op->name);
        }
    }
}

/* ---- private endpoints ---- */

static void private_endpoints_are_read(void **state)
{
    (void)state;
    struct private_endpoint e[PRIVATE_ENDPOINTS_MAX];
    char err[256] = "";
    assert_int_equal(private_endpoints_parse("", e, err), 0);
    assert_int_equal(private_endpoints_parse("vpce-1=10.0.0.1:4568, team.b=[fd00::1]:65535", e, err), 2);
    assert_string_equal(e[0].name, "vpce-1");
    assert_string_equal(e[0].host, "10.0.0.1");
    assert_int_equal(e[0].port, 4568);
    assert_string_equal(e[1].name, "team.b");
    assert_string_equal(e[1].host, "fd00::1");
    assert_int_equal(e[1].port, 65535);
    static const char *const bad[] = {"a", "a=", "=h:1", "a=h", "a=h:", "a=:1", "a=h:0", "a=h:65536", "a=h:123456", "a=h:1x", "a b=h:1", "a=[]:1", "a=h:1,a=h:2", "a/b=h:1", "x=h:1;y=h:2",
                                      "a-name-of-thirty-three-characters=h:1", "a=h:1,b=h:1,c=h:1,d=h:1,e=h:1,f=h:1,g=h:1,h=h:1,i=h:1"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        err[0] = '\0';
        if (private_endpoints_parse(bad[i], e, err) != -1 || strstr(err, "setting private-endpoints: ") != err) {
            fail_msg("%s: %s", bad[i], err);
        }
    }
}

/* ---- rates ---- */

static unsigned take_all(struct kinesis_rates *r, const char *account, unsigned operation, uint32_t per_s, uint64_t now_ms)
{
    unsigned n = 0;
    while (rates_take(r, account, operation, per_s, now_ms)) {
        n++;
    }
    return n;
}

static void rates_hold(void **state)
{
    (void)state;
    struct kinesis_rates *r = rates_make();
    assert_int_equal(take_all(r, "1", AWS_OP_CreateStream, 5, 7), 10); /* two seconds' worth */
    assert_int_equal(take_all(r, "1", AWS_OP_DeleteStream, 5, 7), 10); /* each operation has its own, */
    assert_int_equal(take_all(r, "2", AWS_OP_CreateStream, 5, 7), 10); /* and each account */
    assert_int_equal(take_all(r, "1/a", AWS_OP_CreateStream, 5, 7), 10); /* and each stream */
    assert_int_equal(take_all(r, "1", AWS_OP_CreateStream, 5, 206), 0);
    assert_int_equal(take_all(r, "1", AWS_OP_CreateStream, 5, 207), 1);
    assert_int_equal(take_all(r, "1", AWS_OP_CreateStream, 5, 1000207), 10);
    uint64_t taken = 0;
    for (uint64_t now = 2000000; now < 2010000; now += 3) {
        taken += take_all(r, "1", AWS_OP_DescribeLimits, 1, now);
    }
    assert_in_range(taken, 11, 12); /* ten seconds and the burst */
    for (unsigned i = 0; i < 2000; i++) { /* more accounts than are remembered */
        char account[16];
        snprintf(account, sizeof account, "%012u", i);
        assert_true(rates_take(r, account, AWS_OP_ListStreams, 5, 3000000));
    }
    rates_free(r);
}

/* ---- ListShards ---- */

enum { NOW_MS = 1800000000, HOUR_MS = 3600000 };

/* 0 was split into 1 and 2 at T1, which were merged into 3 at T2; 4 is being prepared. */
enum { T1 = NOW_MS - 10 * HOUR_MS, T2 = NOW_MS - 5 * HOUR_MS };

static unsigned told(const struct map_stream *s, struct shard_filter f)
{
    unsigned bits = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        bits |= shard_filter_takes(&f, s, &s->shards[i], NOW_MS) ? 1u << s->shards[i].shard : 0;
    }
    return bits;
}

static void filters_take(void **state)
{
    (void)state;
    struct map_shard shards[] = {
        {.shard = 0, .closed = true, .ended = true, .ended_ms = T1},
        {.shard = 1, .closed = true, .ended = true, .ended_ms = T2, .n_parents = 1, .created_s = T1 / 1000},
        {.shard = 2, .closed = true, .ended = true, .ended_ms = T2, .n_parents = 1, .created_s = T1 / 1000},
        {.shard = 3, .n_parents = 2, .parents = {1, 2}, .created_s = T2 / 1000},
        {.shard = 4, .coming = true},
    };
    struct map_stream s = {.shards = shards, .n_shards = ARRAY_LEN(shards), .settings.retention_hours = 24};
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_ALL}), 15);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_ALL, .next = 2}), 12);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_LATEST}), 8);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TRIM_HORIZON}), 1);
    s.settings.retention_hours = 7;
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TRIM_HORIZON}), 6);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TIMESTAMP, .time_ms = T1 - 1}), 6); /* before the horizon: as at the horizon */
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TIMESTAMP, .time_ms = 1}), 6);
    s.settings.retention_hours = 24;
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TIMESTAMP, .time_ms = T1 - 1}), 1);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TIMESTAMP, .time_ms = T1}), 6);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_AT_TIMESTAMP, .time_ms = T2}), 8);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_FROM_TIMESTAMP, .time_ms = T1}), 15);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_FROM_TIMESTAMP, .time_ms = T1 + 1}), 14);
    assert_int_equal(told(&s, (struct shard_filter){.kind = SHARDS_FROM_TIMESTAMP, .time_ms = T2 + 1}), 8);
}

/* Whatever the time, and whatever retention has taken: the shards that were open then hold every key, each once. KCL makes its first leases of them. */
static void filters_leave_no_gap(void **state)
{
    (void)state;
    struct map_shard parent = {.shard = 0, .closed = true, .ended = true, .ended_ms = T1};
    struct map_shard children[] = {{.shard = 1, .n_parents = 1, .created_s = T1 / 1000 - 1}, {.shard = 2, .n_parents = 1, .created_s = T1 / 1000 - 1}};
    struct map_shard both[] = {parent, children[0], children[1]};
    struct map_stream expired = {.shards = children, .n_shards = 2, .settings.retention_hours = 24}; /* the parent went while retention was shorter */
    struct map_stream closing = {.shards = both, .n_shards = 3, .settings.retention_hours = 24};
    both[0].ended = false; /* its children have its keys, and its log has not ended yet */
    for (uint64_t hours = 0; hours < 48; hours++) {
        const struct shard_filter at = {.kind = SHARDS_AT_TIMESTAMP, .time_ms = NOW_MS - hours * HOUR_MS};
        assert_int_equal(told(&expired, at), 6);
        assert_int_equal(told(&closing, at), hours == 0 ? 6 : 1);
    }
    assert_int_equal(told(&expired, (struct shard_filter){.kind = SHARDS_AT_TRIM_HORIZON}), 6);
}

static void pages_go_on(void **state)
{
    (void)state;
    struct shard_filter f = {.stream = "0123456789abcde", .kind = SHARDS_FROM_TIMESTAMP, .time_ms = 0x123456789abcdefull, .next = 4000000000u}, back;
    uint8_t bytes[SHARD_FILTER_BYTES];
    shard_filter_pack(&f, bytes);
    assert_true(shard_filter_unpack(&back, bytes, sizeof bytes));
    assert_memory_equal(back.stream, f.stream, sizeof f.stream);
    assert_true(back.kind == f.kind && back.time_ms == f.time_ms && back.next == f.next);
    assert_false(shard_filter_unpack(&back, bytes, sizeof bytes - 1));
    bytes[16] = 200;
    assert_false(shard_filter_unpack(&back, bytes, sizeof bytes));
    enum shard_filter_kind kind;
    assert_true(shard_filter_kind(TEXT("AT_LATEST"), &kind) && kind == SHARDS_AT_LATEST);
    assert_false(shard_filter_kind(TEXT("AT_LATES"), &kind));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signing_keys_are_made_once_and_kept_apart), cmocka_unit_test(every_operation_has_its_rule), cmocka_unit_test(private_endpoints_are_read),
        cmocka_unit_test(rates_hold), cmocka_unit_test(filters_take), cmocka_unit_test(filters_leave_no_gap), cmocka_unit_test(pages_go_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
