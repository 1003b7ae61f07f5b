/* call_access.c: may the caller do that? Decided before each run of an operation, by the lane's users and policies (server/access), in the turn in which it runs: nothing changes in between.
 *
 * What the input names is looked up in the lane's map for its tags and policy. Whether it is there does not matter here: who may not ask is told the same either way. A thing of another account
 * is only named by its ARN (or by a token or ciphertext that names it); then the operation runs for that account. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/access/job_tags.h"
#include "server/access/request_context.h"
#include "server/access/role.h"
#include "server/aws/aws_ids.h"
#include "server/audit/audit.h"
#include "proto/aws_partition.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "server/state/key_state.h"
#include "server/keys/keyring.h"
#include "server/aws/endpoint/call.h"
#include "server/aws/endpoint/call_channel.h"
#include "server/aws/endpoint/call_rules.h"
#include "server/aws/endpoint/shard_filter.h"

#define TEXT(t) (int)min_u64((t).n, 300), (t).n > 0 ? (t).p : ""

const char *call_region(const struct call *c) { return c->k->lane->settings.region; }
static const char *partition_of(const struct call *c) { return aws_partition(call_region(c)); }
static struct aws_text text_of(const char *s) { return (struct aws_text){s, strlen(s)}; }

/* Whose a thing is; a text of 12 digits. */
static void belongs_to(struct call_right *r, const char *account)
{
    memcpy(r->account, account, 12);
    r->account[12] = '\0';
}

/* ---- streams and consumers: false: answered, or the operation is looked at once more with a fresh map -------------------------------------- */

static void stream_arn(const struct call *c, struct call_right *r, struct aws_text name)
{
    snprintf(r->resource, sizeof r->resource, "arn:%s:kinesis:%.64s:%s:stream/%.*s", partition_of(c), call_region(c), r->account, TEXT(name));
}

const struct map_stream *call_stream_known(const struct call *c, const char *account, struct aws_text name)
{
    char text[NAME_MAX_LEN + 1];
    if (name.n > NAME_MAX_LEN) {
        return NULL;
    }
    memcpy(text, name.p, name.n);
    text[name.n] = '\0';
    bool internal = internal_stream_find(text, NULL) != NULL;
    return internal ? NULL : cluster_map_stream(c->k->lane->map, account, text);
}

static void take_stream(const struct call *c, struct call_right *r, const struct map_stream *s)
{
    belongs_to(r, s->account);
    stream_arn(c, r, text_of(s->name));
    r->carries = &s->resource;
    r->stream = s;
}

/* The account that the member's ARN names, else the caller's. */
static void account_in(const struct call *c, enum aws_member_id member, struct call_right *r)
{
    struct aws_arn arn;
    struct aws_text text = aws_member_text(c->input, member);
    belongs_to(r, text.p != NULL && aws_arn_parse(text, &arn) ? arn.account.p : c->caller.account);
}

static bool of_stream(struct call *c, struct call_right *r)
{
    account_in(c, AWS_M_StreamARN, r);
    const struct aws_scope scope = {.region = call_region(c), .account = r->account};
    struct aws_text name;
    const char *message;
    enum aws_error e = aws_stream_of(c->input, &scope, &c->arena, &name, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    const struct map_stream *s = r->stream = call_stream_known(c, r->account, name);
    stream_arn(c, r, name);
    r->carries = s != NULL ? &s->resource : NULL;
    return true;
}

/* Of a token that we have sealed, so the stream was there. */
static bool of_stream_id(struct call *c, struct call_right *r, const uint8_t id[16])
{
    const struct map_stream *s = cluster_map_stream_by_id(c->k->lane->map, id);
    if (s != NULL) {
        take_stream(c, r, s);
    } else if (!call_refresh(c)) {
        call_fail_text(c, AWS_E_ResourceNotFoundException,
                       "The stream that this token refers to no longer exists.");
    }
    return s != NULL;
}

static bool of_listing(struct call *c, struct call_right *r)
{
    struct aws_text token = aws_member_text(c->input, AWS_M_NextToken);
    if (aws_member(c->input, AWS_M_StreamName) != NULL || aws_member(c->input, AWS_M_StreamARN) != NULL) {
        return of_stream(c, r);
    }
    if (token.p == NULL) {
        call_fail_text(c, AWS_E_InvalidArgumentException, "Either NextToken or StreamName should be provided.");
        return false;
    }
    uint8_t cursor[AWS_CURSOR_MAX];
    size_t n;
    struct shard_filter f;
    if (!call_token_open(c, token, cursor, &n)) {
        return false;
    }
    if (!shard_filter_unpack(&f, cursor, n)) {
        call_fail_text(c, AWS_E_InvalidArgumentException, "Invalid NextToken.");
        return false;
    }
    return of_stream_id(c, r, f.stream);
}

static bool of_iterator(struct call *c, struct call_right *r)
{
    const uint8_t *key = call_token_key(c);
    struct aws_iterator it;
    char message[AWS_TOKEN_MESSAGE_SIZE];
    if (key == NULL) {
        return false;
    }
    enum aws_error e = aws_iterator_open(aws_member_text(c->input, AWS_M_ShardIterator), key, (int64_t)env_wall_ms(c->k->env), &it, message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    return of_stream_id(c, r, it.stream);
}

/* The ARN of a consumer ends with the second of its creation; one that is not there, and was named without, has 0 there. */
static void take_arn(const struct call *c, struct call_right *r, const struct aws_arn *arn)
{
    const struct map_stream *s = r->stream = call_stream_known(c, r->account, arn->stream);
    stream_arn(c, r, arn->stream);
    r->carries = s != NULL ? &s->resource : NULL;
    if (arn->consumer.p == NULL) {
        return;
    }
    const struct map_consumer *consumer = s != NULL ? cluster_map_consumer(s, arn->consumer.p, arn->consumer.n) : NULL;
    int64_t created_s = consumer != NULL ? (int64_t)(consumer->created_ms / 1000) : 0;
    bool other = arn->consumer_created_s >= 0 && arn->consumer_created_s != created_s; /* of that name, and gone */
    size_t n = strlen(r->resource);
    snprintf(r->resource + n, sizeof r->resource - n, "/consumer/%.*s:%lld", TEXT(arn->consumer), (long long)(other ? arn->consumer_created_s : created_s));
    r->carries = consumer != NULL && !other ? &consumer->resource : NULL;
}

static bool of_consumer(struct call *c, struct call_right *r)
{
    account_in(c, aws_member(c->input, AWS_M_ConsumerARN) != NULL ? AWS_M_ConsumerARN : AWS_M_StreamARN, r);
    const struct aws_scope scope = {.region = call_region(c), .account = r->account};
    struct aws_arn arn;
    const char *message;
    enum aws_error e = aws_consumer_of(c->input, &scope, &c->arena, &arn, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    take_arn(c, r, &arn);
    return true;
}

static bool of_resource(struct call *c, struct call_right *r)
{
    if (aws_member(c->input, AWS_M_ResourceARN) == NULL) {
        return of_stream(c, r);
    }
    account_in(c, AWS_M_ResourceARN, r);
    const struct aws_scope scope = {.region = call_region(c), .account = r->account};
    struct aws_arn arn;
    const char *message;
    enum aws_error e = aws_resource_of(c->input, &scope, &c->arena, &arn, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    take_arn(c, r, &arn);
    return true;
}

/* ---- keys -------------------------------------------------------------------------------------------------------------------------------------- */

static bool starts(struct aws_text t, const char *with) { return t.n >= strlen(with) && memcmp(t.p, with, strlen(with)) == 0; }

static void take_key(const struct call *c, struct call_right *r, const struct cluster_key *key)
{
    char id[37];
    key_id_text(key->id, id);
    /* The cluster's own is to each account what AWS's managed key is, as the answers name it: here it can only be looked at. Who may change its rotation natively: server/access/rights.c. */
    belongs_to(r, key->own ? c->caller.account : key->account);
    snprintf(r->resource, sizeof r->resource, "arn:%s:kms:%.64s:%s:key/%s", partition_of(c), call_region(c), r->account, id);
    r->carries = &key->resource;
}

static void of_key(const struct call *c, struct call_right *r, struct aws_text name)
{
    call_account_named(c, name, r->account);
    bool text = name.n > 0 && memchr(name.p, '\0', name.n) == NULL;
    const struct cluster_key *key = text ? cluster_keys_named(c->k->lane->map->keys, r->account, name.p, name.n) : NULL;
    if (key != NULL) {
        take_key(c, r, key);
    } else if (starts(name, "arn:")) {
        snprintf(r->resource, sizeof r->resource, "%.*s", TEXT(name));
    } else {
        snprintf(r->resource, sizeof r->resource, "arn:%s:kms:%.64s:%s:%s%.*s", partition_of(c), call_region(c), r->account, starts(name, "alias/") ? "" : "key/", TEXT(name));
    }
}

static void of_alias(const struct call *c, struct call_right *r, struct aws_text name)
{
    snprintf(r->resource, sizeof r->resource, "arn:%s:kms:%.64s:%s:%.*s", partition_of(c), call_region(c), r->account, TEXT(name));
}

static bool of_ciphertext(struct call *c, struct call_right *r, struct aws_text blob)
{
    const uint8_t *id = keyring_blob_key((struct crypt_bytes){blob.p, blob.n});
    if (id == NULL) {
        call_fail_text(c, AWS_E_InvalidCiphertextException, NULL);
        return false;
    }
    const struct cluster_key *key = cluster_keys_find(c->k->lane->map->keys, id);
    if (key != NULL) {
        take_key(c, r, key);
    } else {
        char text[37];
        key_id_text(id, text);
        snprintf(r->resource, sizeof r->resource, "arn:%s:kms:%.64s:%s:key/%s", partition_of(c), call_region(c), r->account, text);
    }
    return true;
}

void call_account_named(const struct call *c, struct aws_text name, char out[13])
{
    struct aws_text rest = name;
    memcpy(out, c->caller.account, 13);
    for (unsigned i = 0; i < 4; i++) { /* arn:aws:kms:REGION:ACCOUNT: */
        const char *colon = starts(name, "arn:") && rest.n > 0 ? memchr(rest.p, ':', rest.n) : NULL;
        if (colon == NULL) {
            return;
        }
        rest.n -= (size_t)(colon + 1 - rest.p);
        rest.p = colon + 1;
    }
    if (rest.n > 12 && rest.p[12] == ':' && strspn(rest.p, "0123456789") == 12) {
        memcpy(out, rest.p, 12);
    }
}

static void of_delivery(const struct call *c, struct call_right *r, struct aws_text name)
{
    snprintf(r->resource, sizeof r->resource, "arn:%s:firehose:%.64s:%s:deliverystream/%.*s", partition_of(c), call_region(c), r->account, TEXT(name));
}

/* Sets the resource to the ARN of the unqualified function. */
static void of_function(const struct call *c, struct call_right *r, struct aws_text name)
{
    struct aws_function f;
    bool ok = aws_function_parse(name, &f);
    if (ok && f.account.n == 12) {
        belongs_to(r, f.account.p);
    }
    snprintf(r->resource, sizeof r->resource, "arn:%s:lambda:%.64s:%s:function:%.*s", partition_of(c), call_region(c), r->account, TEXT(ok ? f.name : name));
}

/* $LATEST has the permissions of the unqualified function. */
static void append_qualifier(struct call_right *r, struct aws_text qualifier)
{
    size_t n = strlen(r->resource);
    if (qualifier.n > 0 && !aws_text_is(qualifier, "$LATEST")) {
        snprintf(r->resource + n, sizeof r->resource - n, ":%.*s", TEXT(qualifier));
    }
}

static void set_version_resource(const struct call *c, struct call_right *r)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_FunctionName);
    struct aws_text qualifier = aws_member_text(c->input, AWS_M_Qualifier);
    struct aws_function f;
    of_function(c, r, name);
    if (aws_function_parse(name, &f)) {
        append_qualifier(r, qualifier.p != NULL ? qualifier : f.qualifier);
    }
}

/* The operations refuse layers of other accounts and regions. */
static void set_layer_resource(const struct call *c, struct call_right *r)
{
    bool by_arn = aws_member(c->input, AWS_M_Arn) != NULL;
    const struct aws_value *number = aws_member(c->input, AWS_M_VersionNumber);
    struct aws_function layer;
    char digits[24];
    aws_layer_parse(aws_member_text(c->input, by_arn ? AWS_M_Arn : AWS_M_LayerName), &layer);
    snprintf(r->resource, sizeof r->resource, "arn:%s:lambda:%.64s:%s:layer:%.*s", partition_of(c),
             call_region(c), r->account, TEXT(layer.name));
    if (number != NULL) {
        snprintf(digits, sizeof digits, "%lld", (long long)number->integer);
        layer.qualifier = text_of(digits);
    }
    append_qualifier(r, layer.qualifier);
}

static void of_mapping(const struct call *c, struct call_right *r, struct aws_text uuid)
{
    snprintf(r->resource, sizeof r->resource, "arn:%s:lambda:%.64s:%s:event-source-mapping:%.*s", partition_of(c), call_region(c), r->account, TEXT(uuid));
}

/* By its name, or by the ARN that tags are asked for with. */
static void of_application(const struct call *c, struct call_right *r, struct aws_text arn)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_ApplicationName);
    if (arn.p != NULL) {
        call_account_named(c, arn, r->account);
        snprintf(r->resource, sizeof r->resource, "%.*s", TEXT(arn));
    } else {
        snprintf(r->resource, sizeof r->resource, "arn:%s:kinesisanalytics:%.64s:%s:application/%.*s", partition_of(c), call_region(c), r->account, TEXT(name));
    }
}

/* ---- the decision ---------------------------------------------------------------------------------------------------------------------------------- */

static bool find(struct call *c, const struct rule_right *need, struct call_right *r)
{
    belongs_to(r, c->caller.account);
    struct aws_text member = aws_member_text(c->input, need->member);
    switch (need->of) {
    case OF_ALL:
        memcpy(r->resource, "*", 2);
        return true;
    case OF_STREAM:
        return of_stream(c, r);
    case OF_LISTING:
        return of_listing(c, r);
    case OF_ITERATOR:
        return of_iterator(c, r);
    case OF_CONSUMER:
        return of_consumer(c, r);
    case OF_RESOURCE:
        return call_tags_channel(c) ? call_set_channel_resource(c, r) : of_resource(c, r);
    case OF_CHANNEL:
        return call_set_channel_resource(c, r);
    case OF_KEY:
        of_key(c, r, member);
        return true;
    case OF_ALIAS:
        of_alias(c, r, member);
        return true;
    case OF_CIPHERTEXT:
        return of_ciphertext(c, r, member);
    case OF_DELIVERY:
        of_delivery(c, r, aws_member_text(c->input, AWS_M_DeliveryStreamName));
        return true;
    case OF_FUNCTION:
        of_function(c, r, aws_member_text(c->input, AWS_M_FunctionName));
        return true;
    case OF_VERSION:
        set_version_resource(c, r);
        return true;
    case OF_LAYER:
        set_layer_resource(c, r);
        return true;
    case OF_MAPPING:
        of_mapping(c, r, aws_member_text(c->input, AWS_M_UUID));
        return true;
    case OF_LAMBDA:
        call_account_named(c, aws_member_text(c->input, AWS_M_Resource), r->account);
        snprintf(r->resource, sizeof r->resource, "%.*s", TEXT(aws_member_text(c->input, AWS_M_Resource)));
        return true;
    case OF_APPLICATION:
        of_application(c, r, aws_member_text(c->input, AWS_M_ResourceARN));
        return true;
    default:
        call_fail(c, AWS_E_InternalFailure, "No authorization rule is defined for %s.",
                  c->op->name);
        return false;
    }
}

static struct span span_of(struct aws_text t) { return (struct span){t.p, t.n}; }

static void bring_tags(struct request_context *x, const struct aws_value *tags)
{
    bool pairs = tags != NULL && tags->shape->type == AWS_MAP; /* KMS has a list of structures */
    for (uint32_t i = 0; tags != NULL && i < tags->list.n; i++) {
        const struct aws_value *v = &tags->list.v[pairs ? 2 * i : i];
        bool kms = !pairs && aws_member(v, AWS_M_TagKey) != NULL; /* Firehose says Key and Value */
        struct aws_text key = pairs ? v[0].text : aws_member_text(v, kms ? AWS_M_TagKey : AWS_M_Key);
        struct aws_text value = pairs ? v[1].text : aws_member_text(v, kms ? AWS_M_TagValue : AWS_M_Value);
        request_context_tag(x, span_of(key), span_of(value));
    }
}

/* What the input brings for the conditions of policies. The two contexts of ReEncrypt belong to an action each. */
static void bring(const struct call *c, const struct call_right *r, struct request_context *x)
{
    bool from = strcmp(r->action, "kms:ReEncryptFrom") == 0, to = strcmp(r->action, "kms:ReEncryptTo") == 0;
    const struct aws_value *drop = aws_member(c->input, AWS_M_TagKeys), *context = aws_member(c->input, from ? AWS_M_SourceEncryptionContext : to ? AWS_M_DestinationEncryptionContext : AWS_M_EncryptionContext);
    request_context_init(x);
    bring_tags(x, aws_member(c->input, AWS_M_Tags));
    for (uint32_t i = 0; drop != NULL && i < drop->list.n; i++) {
        request_context_untag(x, span_of(drop->list.v[i].text));
    }
    for (uint32_t i = 0; context != NULL && i < context->list.n; i++) {
        request_context_encryption(x, span_of(context->list.v[2 * i].text), span_of(context->list.v[2 * i + 1].text));
    }
    request_context_finish(x);
}

/* By the lane's users and policies as they are now. */
static bool judge(const struct call *c, const struct call_right *r, const char *named,
                  const struct map_resource *carries, char why[ERR_MAX])
{
    const struct access *a = c->k->lane->access;
    struct request_context brings;
    bring(c, r, &brings);
    const struct access_question q = {.caller = &c->caller, .action = r->action, .resource = r->resource, .named = named, .account = r->account, .carries = carries, .brings = &brings, .now_ms = env_wall_ms(c->k->env)};
    bool ok = access_still(a, &c->caller) && job_tags_allows(a, c->k->lane->map, &q, NULL, why) == 0;
    request_context_deinit(&brings);
    return ok;
}

bool kinesis_key_allowed(const struct call *c, bool write, const struct map_stream *s,
                         struct rights_asked *asked, char why[ERR_MAX])
{
    const struct rights r = lane_rights(c->k->lane);
    bool lasting;
    return rights_stream_key(&r, &c->caller, write, s, &lasting, asked, why) == 0;
}

static void deny(struct call *c, enum aws_error e, const char *action, const char *resource, const char *why)
{
    c->k->metrics.denied_total++;
    lane_audit(c->k->lane, &(struct audit_event){.action = action, .resource = resource, .caller = &c->caller, .outcome = AUDIT_DENIED, .reason = why});
    call_fail_text(c, e, why);
}

/* Who writes to or reads from a stream that a key seals. False: answered. */
static bool key_allowed(struct call *c)
{
    bool write = c->op_number == AWS_OP_PutRecord || c->op_number == AWS_OP_PutRecords, read = c->op_number == AWS_OP_GetRecords || c->op_number == AWS_OP_SubscribeToShard;
    struct rights_asked asked;
    char why[ERR_MAX];
    if ((!write && !read) || c->right->stream == NULL || kinesis_key_allowed(c, write, c->right->stream, &asked, why)) {
        return true;
    }
    deny(c, AWS_E_KMSAccessDeniedException, asked.action, asked.resource, why);
    return false;
}

void kinesis_denied(struct call *c, const struct call_right *r, const char *why) { deny(c, AWS_E_AccessDeniedException, r->action, r->resource, why); }

/* As the caller named it, where the ARN would tell him more: which key an alias means, when a consumer was registered. NULL: the ARN will do. */
static const char *named_by_caller(const struct call *c, const struct rule_right *need, const struct call_right *r, char out[sizeof r->resource])
{
    const char *consumer = strstr(r->resource, "/consumer/"), *time = consumer != NULL ? strrchr(consumer, ':') : NULL;
    struct aws_text key = need->of == OF_KEY ? aws_member_text(c->input, need->member) : (struct aws_text){NULL, 0};
    if (time != NULL) {
        snprintf(out, sizeof r->resource, "%.*s", (int)(time - r->resource), r->resource);
    } else if (key.p != NULL && starts(key, "alias/")) {
        snprintf(out, sizeof r->resource, "arn:%s:kms:%.64s:%s:%.*s", partition_of(c), call_region(c), r->account, TEXT(key));
    } else if (key.p != NULL && starts(key, "arn:")) {
        snprintf(out, sizeof r->resource, "%.*s", TEXT(key));
    } else {
        return NULL;
    }
    return out;
}

static bool allowed(struct call *c, const struct rule_right *need, const struct call_right *r)
{
    char why[ERR_MAX] = "", name[sizeof r->resource];
    const char *named = named_by_caller(c, need, r, name);
    bool third = strcmp(c->account, c->caller.account) != 0 && strcmp(r->account, c->caller.account) != 0 && strcmp(c->account, r->account) != 0; /* an operation runs for one account */
    if (third) {
        char caller[IAM_ARN_SIZE];
        role_format_caller_arn(caller, partition_of(c), &c->caller);
        err_set(why,
                "User: %s is not authorized to perform: %s on resource: %.200s "
                "because it belongs to another account",
                caller, r->action,
                named != NULL ? named : r->resource);
    } else if (judge(c, r, named, r->carries, why)) {
        return true;
    }
    kinesis_denied(c, r, why[0] != '\0' ? why : "The caller is no longer a user of this cluster.");
    return false;
}

bool call_may(struct call *c, const char *action, const char *resource)
{
    if (c->caller.kind == CALLER_ANYONE) {
        return true;
    }
    struct call_right r = {.carries = NULL};
    char why[ERR_MAX] = "";
    snprintf(r.action, sizeof r.action, "%s", action);
    snprintf(r.resource, sizeof r.resource, "%s", resource);
    belongs_to(&r, c->account);
    bool ok = judge(c, &r, NULL, NULL, why);
    if (!ok) {
        kinesis_denied(c, &r,
                       why[0] != '\0' ? why : "The caller is no longer a user of this cluster.");
    }
    return ok;
}

bool call_may_use_stream(struct call *c, uint8_t kind, const char *stream)
{
    const struct rights r = lane_rights(c->k->lane);
    struct rights_asked asked = {0};
    char reason[ERR_MAX];
    int code = rights_shard_by_name(&r, &c->caller, kind, c->account, stream, &asked, reason);
    if (code != 0) {
        deny(c, AWS_E_AccessDeniedException, asked.action, asked.resource, reason);
    }
    return code == 0;
}

bool kinesis_allowed(struct call *c)
{
    if (c->caller.kind == CALLER_ANYONE) {
        return true;
    }
    const struct call_rule *rule = &call_rules[c->op_number];
    memcpy(c->account, c->caller.account, sizeof c->caller.account);
    for (unsigned i = 0; i < RULE_RIGHTS_MAX && (i == 0 || rule->rights[i].of != OF_NOTHING); i++) {
        if (rule->rights[i].tags && aws_member(c->input, AWS_M_Tags) == NULL) {
            continue;
        }
        struct call_right *r = call_room(c, sizeof *r);
        if (r == NULL) {
            return false;
        }
        const char *name = rule->rights[i].action != NULL ? rule->rights[i].action : c->op->name;
        snprintf(r->action, sizeof r->action, "%s:%s", c->op->service->name, name);
        if (!find(c, &rule->rights[i], r) || !allowed(c, &rule->rights[i], r)) {
            return false;
        }
        if (i == 0) {
            c->right = r;
        }
        if (strcmp(r->account, c->caller.account) != 0) {
            memcpy(c->account, r->account, sizeof r->account);
        }
    }
    return key_allowed(c);
}

bool kinesis_still_allowed(const struct call *c, const struct map_resource *carries)
{
    char why[ERR_MAX];
    return c->caller.kind == CALLER_ANYONE || judge(c, c->right, NULL, carries, why);
}
