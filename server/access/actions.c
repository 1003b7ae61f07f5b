/* actions.c: see actions.h. Each kind of request whose right is MESSAGE (proto/requests.h) has a function that says what its message needs. */
#include "server/access/actions.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/frame.h"
#include "proto/internal_stream.h"
#include "proto/kafka_acl.h"
#include "proto/record_formats.h"
#include "proto/unpack.h"
#include "server/access/actions_jobs.h"
#include "server/access/actions_kafka.h"
#include "server/access/actions_quotas.h"
#include "server/access/actions_stream_options.h"
#include "server/access/log_rights.h"
#include "server/access/password.h"
#include "sluice.pb-c.h"

#define STREAM(name) {"kinesis:" name, ACTION_ON_STREAM}
#define CONSUMER(name) {"kinesis:" name, ACTION_ON_CONSUMER}
#define KEY(name) {"kms:" name, ACTION_ON_KEY}
#define ALIAS(name) {"kms:" name, ACTION_ON_ALIAS}
#define USER(name) {"iam:" name, ACTION_ON_USER}
#define POLICY(name) {"iam:" name, ACTION_ON_POLICY}
#define APPLICATION(name) {"sluice:" name, ACTION_ON_APPLICATION}
#define ALL(name) {name, ACTION_ON_ALL}
#define CLUSTER(name) {name, ACTION_ON_CLUSTER}

static void need(struct actions *a, const struct action_choice *c)
{
    sluice_assert(a->n < ACTIONS_ALL_MAX);
    a->all[a->n++] = c;
}

static void need_if(struct actions *a, bool wanted, const struct action_choice *c)
{
    if (wanted) {
        need(a, c);
    }
}

static void detail(struct actions *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void detail(struct actions *a, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->detail, sizeof a->detail, format, args); /* cut if the names are longer than any that is taken */
    va_end(args);
}

/* ---- shards ---- */

static const struct action_choice trim_stream = {{{"sluice:TrimStream", ACTION_ON_STREAM}}};

const struct action_choice *actions_looking(void)
{
    static const struct action_choice look = {{APPLICATION("DescribeApplication"), APPLICATION("UseApplication")}};
    return &look;
}

const struct action_choice *actions_of_shard(uint8_t kind)
{
    static const struct action_choice put = {{STREAM("PutRecords"), STREAM("PutRecord")}}, fetch = {{STREAM("GetRecords")}},
                                      position = {{STREAM("GetShardIterator"), STREAM("GetRecords"), CONSUMER("SubscribeToShard")}}, subscribe = {{CONSUMER("SubscribeToShard")}};
    static const struct action_choice use = {{APPLICATION("UseApplication")}}, reset = {{APPLICATION("ResetApplication")}}, trim = {{{"sluice:TrimDirectPuts", ACTION_ON_STREAM}}};
    /* Separate from `reset`, because the two differ for a job's application. */
    static const struct action_choice change_streams = {{APPLICATION("ResetApplication")}};
    switch (kind) {
    case FRAME_KAFKA_COORDINATE:
    case FRAME_ITEMS:
    case FRAME_APPLICATION_SYNC:
    case FRAME_APPLICATION_CHECKPOINT: return &use;
    case FRAME_DIRECT_TRIM: return &trim;
    case FRAME_COMPACTION_TRIM:
    case FRAME_STREAM_TRIM: return &trim_stream;
    case FRAME_APPLICATION: return actions_looking();
    case FRAME_APPLICATION_STREAMS: return &change_streams;
    case FRAME_APPLICATION_RESET: return &reset;
    case FRAME_PUT:
    case FRAME_FENCE:
    case FRAME_RESOLVE: return &put;
    case FRAME_PROMISE:
    case FRAME_FETCH: return &fetch;
    case FRAME_COMPACTION:
    case FRAME_POSITION: return &position;
    case FRAME_SUBSCRIBE: return &subscribe;
    default: return NULL;
    }
}

/* ---- streams ---- */

static const struct action_choice stream_tag = {{STREAM("AddTagsToStream"), STREAM("TagResource")}}, stream_untag = {{STREAM("RemoveTagsFromStream"), STREAM("UntagResource")}},
                                  consumer_tag = {{CONSUMER("TagResource")}}, consumer_untag = {{CONSUMER("UntagResource")}};
/* Every producer and consumer needs the map of its stream. */
static const struct action_choice describe = {{STREAM("DescribeStream"), STREAM("DescribeStreamSummary"), STREAM("ListShards"), STREAM("PutRecords"), STREAM("PutRecord"), STREAM("GetRecords"),
                                               CONSUMER("SubscribeToShard")}};
/* Who works for an application makes it, too. */
static const struct action_choice application_use = {{APPLICATION("UseApplication")}}, application_delete = {{APPLICATION("DeleteApplication")}};
static bool of_application(const char *stream)
{
    return internal_stream_application(stream) != NULL;
}

const struct action_choice *actions_describing(void) { return &describe; }

const struct action_choice *actions_migrating(void)
{
    static const struct action_choice migrate = {{{"sluice:MigrateStream", ACTION_ON_STREAM}}};
    return &migrate;
}

bool actions_apply_to_copy(const struct action_choice *c)
{
    return c == &describe || c == actions_of_shard(FRAME_FETCH) ||
           c == actions_of_shard(FRAME_COMPACTION) || c == actions_of_shard(FRAME_COMPACTION_TRIM);
}

static void stream_create(struct actions *a)
{
    static const struct action_choice create = {{STREAM("CreateStream")}};
    const Sluice__StreamCreate *m = (const Sluice__StreamCreate *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    need(a, of_application(m->name) ? &application_use : &create);
    need_if(a, m->migration[0] != '\0', actions_migrating());
    need_if(a, m->n_tags > 0, &stream_tag);
    a->tags = (struct action_tags){.set = m->tags, .n_set = m->n_tags};
}

/* A return to their defaults can only delay compaction. */
void actions_require_trim_for_segments(struct actions *a)
{
    const Sluice__TopicSettings *t = ((const Sluice__StreamUpdate *)a->message)->topic;
    bool sets = false;
    for (size_t i = 0; t != NULL && i < t->n_configs; i++) {
        const char *name = t->configs[i]->key;
        sets = sets || strcmp(name, "segment.ms") == 0 || strcmp(name, "segment.bytes") == 0;
    }
    need_if(a, sets && !actions_may_remove_records(t), &trim_stream);
}

static void stream_update(struct actions *a)
{
    static const struct action_choice longer = {{STREAM("IncreaseStreamRetentionPeriod")}}, shorter = {{STREAM("DecreaseStreamRetentionPeriod")}},
                                      seal = {{STREAM("StartStreamEncryption")}}, unseal = {{STREAM("StopStreamEncryption")}},
                                      columns = {{{"sluice:UpdateStreamColumns", ACTION_ON_STREAM}}};
    const Sluice__StreamUpdate *m = (const Sluice__StreamUpdate *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    bool retention = m->retention_hours != 0; /* which way it goes is not known here, unless the request insists on one */
    if (m->topic != NULL) {
        static const struct action_choice configs = {
            {{"sluice:UpdateTopicSettings", ACTION_ON_STREAM}}};
        retention = retention || m->topic->retention_ms != 0;
        need_if(a, actions_may_remove_records(m->topic), &trim_stream);
        need_if(a, actions_change_topic_configs(m), &configs);
    }
    need_if(a, retention && m->retention != SLUICE__STREAM_UPDATE__RETENTION__DOWN, &longer);
    need_if(a, retention && m->retention != SLUICE__STREAM_UPDATE__RETENTION__UP, &shorter);
    actions_require_stream_options(a, m);
    need_if(a, m->columns != NULL, &columns);
    if (m->formats != NULL) {
        static const struct action_choice formats = {
            {{"sluice:UpdateStreamFormats", ACTION_ON_STREAM}}};
        struct strbuf text = strbuf_fixed(a->detail, sizeof a->detail);
        need(a, &formats);
        record_formats_write(m->formats, &text);
    }
    if (m->replicas != 0) {
        static const struct action_choice replicas = {
            {{"sluice:UpdateStreamReplicas", ACTION_ON_STREAM}}};
        need_if(a, true, &replicas);
        detail(a, "%u replicas", m->replicas);
    }
    need_if(a, m->encryption == SLUICE__STREAM_UPDATE__ENCRYPTION__START, &seal);
    need_if(a, m->encryption == SLUICE__STREAM_UPDATE__ENCRYPTION__STOP, &unseal);
    if (m->finish_migration) {
        need(a, actions_migrating());
        detail(a, "finish");
    }
    need_if(a, a->n == 0, &describe); /* changes nothing, but the answer describes the stream */
}

static void stream_reshard(struct actions *a)
{
    static const struct action_choice split = {{STREAM("SplitShard")}}, merge = {{STREAM("MergeShards")}}, count = {{STREAM("UpdateShardCount")}};
    const Sluice__StreamReshard *m = (const Sluice__StreamReshard *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    bool reads = m->kind == SLUICE__STREAM_RESHARD__KIND__KAFKA_READ;
    if (reads || m->kind == SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE) {
        need(a, actions_of_shard(reads ? FRAME_FETCH : FRAME_PUT));
        if (m->group[0] != '\0') {
            detail(a, "group %s", m->group);
        }
        return;
    }
    need(a, m->kind == SLUICE__STREAM_RESHARD__KIND__SPLIT ? &split : m->kind == SLUICE__STREAM_RESHARD__KIND__MERGE ? &merge : &count);
    need_if(a, m->migration, actions_migrating());
}

static void stream_delete(struct actions *a)
{
    static const struct action_choice delete = {{STREAM("DeleteStream")}};
    const Sluice__StreamDelete *m = (const Sluice__StreamDelete *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    need(a, of_application(m->name) ? &application_delete : &delete);
}

static void topic_config(struct actions *a)
{
    static const struct action_choice create = {{STREAM("CreateStream")}};
    const Sluice__TopicConfig *m = (const Sluice__TopicConfig *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    need(a, m->create ? &create : &describe);
}

static void stream_list(struct actions *a)
{
    static const struct action_choice list = {{ALL("kinesis:ListStreams")}};
    a->subject.account = ((const Sluice__StreamList *)a->message)->account;
    need(a, &list);
}

static void stream_describe(struct actions *a)
{
    static const struct action_choice columns = {{STREAM("DescribeStream"), STREAM("DescribeStreamSummary"), STREAM("GetRecords")}};
    const Sluice__StreamDescribe *m = (const Sluice__StreamDescribe *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    a->subject.stream_id = m->stream_id.len == 16 ? m->stream_id.data : NULL;
    need(a, of_application(m->name) ? actions_looking() : &describe);
    need_if(a, m->columns, &columns);
    need_if(a, m->progress != NULL, actions_migrating());
}

static void stream_load(struct actions *a)
{
    const Sluice__StreamLoad *m = (const Sluice__StreamLoad *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->name;
    need(a, &describe);
}

static void usage(struct actions *a)
{
    static const struct action_choice of_stream = {{{"sluice:GetUsage", ACTION_ON_STREAM}}}, of_all = {{ALL("sluice:GetUsage")}};
    const Sluice__Usage *m = (const Sluice__Usage *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->jobs ? "" : m->name; /* a job's name must not match a stream's ARN */
    need(a, a->subject.stream[0] != '\0' ? &of_stream : &of_all);
}

static void metrics(struct actions *a)
{
    static const struct action_choice data = {{ALL("cloudwatch:GetMetricData"), ALL("cloudwatch:GetMetricStatistics")}},
                                      list = {{ALL("cloudwatch:ListMetrics")}};
    const Sluice__Metrics *m = (const Sluice__Metrics *)a->message;
    a->subject.account = m->account;
    need(a, m->n_queries > 0 ? &data : &list);
}

/* ---- consumers, tags, policies, accounts ---- */

static void consumer_register(struct actions *a)
{
    static const struct action_choice enter = {{STREAM("RegisterStreamConsumer")}};
    const Sluice__ConsumerRegister *m = (const Sluice__ConsumerRegister *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    a->subject.consumer = m->name;
    need(a, &enter);
    need_if(a, m->n_tags > 0, &consumer_tag);
    a->tags = (struct action_tags){.set = m->tags, .n_set = m->n_tags};
}

static void consumer_remove(struct actions *a)
{
    static const struct action_choice leave = {{CONSUMER("DeregisterStreamConsumer")}};
    const Sluice__ConsumerRemove *m = (const Sluice__ConsumerRemove *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    a->subject.consumer = m->name;
    a->subject.consumer_id = m->id;
    need(a, &leave);
}

/* Who subscribes looks up his own consumer, and is told of no other. */
static void consumer_list(struct actions *a)
{
    static const struct action_choice list = {{STREAM("ListStreamConsumers")}},
                                      one = {{CONSUMER("DescribeStreamConsumer"), CONSUMER("SubscribeToShard"), STREAM("ListStreamConsumers")}};
    const Sluice__ConsumerList *m = (const Sluice__ConsumerList *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    a->subject.consumer = m->consumer;
    need(a, m->consumer[0] != '\0' ? &one : &list);
}

static void resource_change(struct actions *a)
{
    static const struct action_choice set[] = {{{STREAM("PutResourcePolicy")}}, {{CONSUMER("PutResourcePolicy")}}}, drop[] = {{{STREAM("DeleteResourcePolicy")}}, {{CONSUMER("DeleteResourcePolicy")}}};
    const Sluice__ResourceChange *m = (const Sluice__ResourceChange *)a->message;
    bool consumer = m->consumer[0] != '\0';
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    a->subject.consumer = m->consumer;
    need_if(a, m->policy[0] != '\0', &set[consumer]);
    need_if(a, m->drop_policy, &drop[consumer]);
    need_if(a, m->n_untag > 0, consumer ? &consumer_untag : &stream_untag);
    need_if(a, m->n_tags > 0 || a->n == 0, consumer ? &consumer_tag : &stream_tag);
    a->tags = (struct action_tags){.set = m->tags, .n_set = m->n_tags, .drop = m->untag, .n_drop = m->n_untag};
}

/* The answer has both. */
static void resource_get(struct actions *a)
{
    static const struct action_choice tags[] = {{{STREAM("ListTagsForStream"), STREAM("ListTagsForResource")}}, {{CONSUMER("ListTagsForResource")}}},
                                      policy[] = {{{STREAM("GetResourcePolicy")}}, {{CONSUMER("GetResourcePolicy")}}};
    const Sluice__ResourceGet *m = (const Sluice__ResourceGet *)a->message;
    bool consumer = m->consumer[0] != '\0';
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    a->subject.consumer = m->consumer;
    need(a, &tags[consumer]);
    need(a, &policy[consumer]);
}

static void account(struct actions *a)
{
    static const struct action_choice ask = {{ALL("kinesis:DescribeAccountSettings")}}, change = {{ALL("kinesis:UpdateAccountSettings")}};
    const Sluice__AccountChange *m = (const Sluice__AccountChange *)a->message;
    a->subject.account = m->account;
    need(a, m->commitment == 0 ? &ask : &change);
}

/* ---- keys ---- */

static void key_change(struct actions *a)
{
    static const struct action_choice kinds[] = {
        [SLUICE__KEY_CHANGE__KIND__CREATE] = {{ALL("kms:CreateKey")}},
        [SLUICE__KEY_CHANGE__KIND__ENABLE] = {{KEY("EnableKey")}},
        [SLUICE__KEY_CHANGE__KIND__DISABLE] = {{KEY("DisableKey")}},
        [SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION] = {{KEY("ScheduleKeyDeletion")}},
        [SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION] = {{KEY("CancelKeyDeletion")}},
        [SLUICE__KEY_CHANGE__KIND__ROTATE] = {{KEY("RotateKeyOnDemand")}},
        [SLUICE__KEY_CHANGE__KIND__ROTATION] = {{KEY("EnableKeyRotation")}},
        [SLUICE__KEY_CHANGE__KIND__DESCRIBE] = {{KEY("UpdateKeyDescription")}},
        [SLUICE__KEY_CHANGE__KIND__IMPORT] = {{KEY("ImportKeyMaterial")}},
        [SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL] = {{KEY("DeleteImportedKeyMaterial")}},
        [SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE] = {{KEY("CreateAlias")}},
        [SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE] = {{KEY("UpdateAlias")}},
        [SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE] = {{KEY("DeleteAlias")}},
        [SLUICE__KEY_CHANGE__KIND__RENEW] = {{CLUSTER("sluice:RenewKeys")}},
    };
    static const struct action_choice rotation_off = {{KEY("DisableKeyRotation")}}, tag = {{KEY("TagResource")}}, untag = {{KEY("UntagResource")}}, policy = {{KEY("PutKeyPolicy")}},
                                      tag_new = {{ALL("kms:TagResource")}}, alias_create = {{ALIAS("CreateAlias")}}, alias_update = {{ALIAS("UpdateAlias")}}, alias_leaves = {{{"kms:UpdateAlias", ACTION_ON_ALIASED}}},
                                      alias_delete = {{ALIAS("DeleteAlias")}};
    const Sluice__KeyChange *m = (const Sluice__KeyChange *)a->message;
    a->subject.account = m->account;
    a->subject.key = m->kind == SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE ? m->alias : m->key; /* the key that it means now */
    a->subject.alias = m->alias;
    bool created = m->kind == SLUICE__KEY_CHANGE__KIND__CREATE;
    bool known = (unsigned)m->kind < ARRAY_LEN(kinds) && kinds[m->kind].any[0].name != NULL;
    bool rotation_ends = m->kind == SLUICE__KEY_CHANGE__KIND__ROTATION && m->days == 0;
    need_if(a, known, rotation_ends ? &rotation_off : &kinds[known ? m->kind : 0]);
    need_if(a, m->kind == SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, &alias_create); /* as AWS has it: of the key, and of the name */
    need_if(a, m->kind == SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE, &alias_update);
    need_if(a, m->kind == SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE, &alias_leaves);
    need_if(a, m->kind == SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE, &alias_delete);
    need_if(a, m->policy[0] != '\0' && !created, &policy);
    need_if(a, m->n_untag > 0, &untag);
    need_if(a, m->n_tags > 0 || a->n == 0, created ? &tag_new : &tag);
    a->tags = (struct action_tags){.set = m->tags, .n_set = m->n_tags, .drop = m->untag, .n_drop = m->n_untag};
}

/* Of a list each key is asked about when it is answered. */
static void key_list(struct actions *a)
{
    static const struct action_choice one = {{{"kms:DescribeKey", ACTION_ON_KEY_SEEN}}}, list = {{ALL("kms:ListKeys")}};
    const Sluice__KeyList *m = (const Sluice__KeyList *)a->message;
    a->subject.account = m->account;
    a->subject.key = m->key;
    need(a, m->key[0] != '\0' ? &one : &list);
}

/* ---- users ---- */

static void access_change(struct actions *a)
{
    static const struct action_choice kinds[] = {
        [SLUICE__ACCESS_CHANGE__KIND__USER_CREATE] = {{USER("CreateUser")}},
        [SLUICE__ACCESS_CHANGE__KIND__USER_DELETE] = {{USER("DeleteUser")}},
        [SLUICE__ACCESS_CHANGE__KIND__USER_ENABLE] = {{USER("UpdateUser")}},
        [SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE] = {{USER("UpdateUser")}},
        [SLUICE__ACCESS_CHANGE__KIND__KEY_CREATE] = {{USER("CreateAccessKey")}},
        [SLUICE__ACCESS_CHANGE__KIND__KEY_DELETE] = {{USER("DeleteAccessKey")}},
        [SLUICE__ACCESS_CHANGE__KIND__KEY_ENABLE] = {{USER("UpdateAccessKey")}},
        [SLUICE__ACCESS_CHANGE__KIND__KEY_DISABLE] = {{USER("UpdateAccessKey")}},
        [SLUICE__ACCESS_CHANGE__KIND__POLICY_SET] = {{POLICY("CreatePolicy")}},
        [SLUICE__ACCESS_CHANGE__KIND__POLICY_DELETE] = {{POLICY("DeletePolicy")}},
        [SLUICE__ACCESS_CHANGE__KIND__ATTACH] = {{USER("AttachUserPolicy")}},
        [SLUICE__ACCESS_CHANGE__KIND__DETACH] = {{USER("DetachUserPolicy")}},
    };
    /* What binds an endpoint concerns everybody who comes there. */
    static const struct action_choice attach = {{CLUSTER("iam:AttachUserPolicy")}}, detach = {{CLUSTER("iam:DetachUserPolicy")}}, replace = {{POLICY("CreatePolicyVersion")}}, unknown = {{CLUSTER("iam:*")}};
    const Sluice__AccessChange *m = (const Sluice__AccessChange *)a->message;
    a->subject.account = m->account;
    a->subject.user = m->user;
    a->subject.policy = m->policy;
    bool endpoint = m->endpoint[0] != '\0';
    if (m->kind == SLUICE__ACCESS_CHANGE__KIND__ATTACH || m->kind == SLUICE__ACCESS_CHANGE__KIND__DETACH) {
        detail(a, endpoint ? "policy %s, endpoint %s" : "policy %s", m->policy, m->endpoint);
    } else if (m->access_key[0] != '\0') {
        detail(a, "access key %s", m->access_key);
    }
    if (access_change_is_of_acls(m)) {
        actions_kafka_acl_change(a);
    } else if (password_is_changed_by(m)) {
        password_add_actions(a, m);
    } else if (endpoint && m->kind == SLUICE__ACCESS_CHANGE__KIND__ATTACH) {
        need(a, &attach);
    } else if (endpoint && m->kind == SLUICE__ACCESS_CHANGE__KIND__DETACH) {
        need(a, &detach);
    } else {
        need(a, (unsigned)m->kind < ARRAY_LEN(kinds) ? &kinds[m->kind] : &unknown);
        need_if(a, m->kind == SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, &replace); /* it may take the place of one that somebody has, the caller himself perhaps */
    }
}

static void access_list(struct actions *a)
{
    static const struct action_choice user = {{USER("GetUser"), USER("ListUsers")}}, policy = {{POLICY("GetPolicy"), POLICY("ListPolicies")}}, users = {{ALL("iam:ListUsers")}},
                                      policies = {{ALL("iam:ListPolicies")}};
    const Sluice__AccessList *m = (const Sluice__AccessList *)a->message;
    a->subject.account = m->account;
    a->subject.user = m->user;
    a->subject.policy = m->policy;
    static const struct action_choice acls = {
        {ALL("iam:ListUsers"), CLUSTER("sluice:GetClusterStatus")}};
    need_if(a, m->acl_version, &acls);
    need_if(a, m->user[0] != '\0', &user);
    need_if(a, m->policy[0] != '\0', &policy);
    if (a->n == 0) {
        need(a, &users);
        need(a, &policies);
    }
}

/* iam_rights.c authorizes these two by their operation. */
static void iam_read(struct actions *a)
{
    static const struct action_choice any = {{CLUSTER("iam:*")}};
    need(a, &any);
}

static void iam_change(struct actions *a) { iam_read(a); }

/* ---- jobs and connections: actions_jobs.c ---- */

static void job_change(struct actions *a) { a->n = actions_job_change(a, a->all); }
static void job_list(struct actions *a) { a->n = actions_job_list(a, a->all); }
static void job_status(struct actions *a) { a->n = actions_job_status(a, a->all); }
static void job_task(struct actions *a) { a->n = actions_job_task(a, a->all); }
static void job_metrics(struct actions *a) { a->n = actions_job_metrics(a, a->all); }
static void connection_change(struct actions *a) { a->n = actions_connection_change(a, a->all); }
static void connection_list(struct actions *a) { a->n = actions_connection_list(a, a->all); }
static void connection_test(struct actions *a) { a->n = actions_connection_test(a, a->all); }

/* The registry's connection is authorized when it is looked up (control/jobs/registries.h). */
static void schema_get(struct actions *a)
{
    const Sluice__SchemaGet *m = (const Sluice__SchemaGet *)a->message;
    a->subject.account = m->account;
    a->subject.stream = m->stream;
    need(a, actions_of_shard(FRAME_FETCH));
}

static void invoke(struct actions *a) { a->n = actions_invoke(a, a->all); }
static void work_take(struct actions *a) { a->n = actions_work(a->all); }
static void work_done(struct actions *a) { a->n = actions_work(a->all); }
static void statement(struct actions *a) { a->n = actions_statement(a, a->all); }

/* ---- log groups: log_rights.c ---- */

static void log_group_change(struct actions *a) { actions_log_group_change(a); }
static void log_group_list(struct actions *a) { actions_log_group_list(a); }

/* ---- Kafka: actions_kafka.c ---- */

static void kafka_groups(struct actions *a) { actions_kafka_groups(a); }
static void kafka_group_change(struct actions *a) { actions_kafka_group_change(a); }
static void kafka_transactions(struct actions *a) { actions_kafka_transactions(a); }
static void kafka_transaction_abort(struct actions *a) { actions_kafka_transaction_abort(a); }

/* ---- the cluster ---- */

static void cluster_status(struct actions *a)
{
    static const struct action_choice status = {{CLUSTER("sluice:GetClusterStatus")}};
    need(a, &status);
}

static void cluster_check(struct actions *a)
{
    cluster_status(a);
}

static void diagnostics(struct actions *a)
{
    static const struct action_choice read = {{CLUSTER("sluice:GetMetrics")}};
    cluster_status(a);
    need(a, &read);
}

static void node_change(struct actions *a)
{
    static const struct action_choice change = {{CLUSTER("sluice:ChangeNode")}};
    static const char *const kinds[] = {"add", "drain", "remove", "undrain"};
    const Sluice__NodeChange *m = (const Sluice__NodeChange *)a->message;
    detail(a, "%s node %u", (unsigned)m->kind < ARRAY_LEN(kinds) ? kinds[m->kind] : "change", m->node);
    need(a, &change);
}

static void form(struct actions *a)
{
    static const struct action_choice change = {{CLUSTER("sluice:ChangeNode")}};
    detail(a, "node %u joins", ((const Sluice__Form *)a->message)->node);
    need(a, &change);
}

static void transfer(struct actions *a)
{
    static const struct action_choice move = {{CLUSTER("sluice:TransferShard")}};
    const Sluice__Transfer *m = (const Sluice__Transfer *)a->message;
    char id[33];
    *hex_write(id, m->stream_id.data, m->stream_id.len == 16 ? 16 : 0) = '\0';
    detail(a, m->to_node != 0 ? "shard %u of stream %s, to node %u" : "shard %u of stream %s", m->shard, id, m->to_node);
    need(a, &move);
}

/* Who may only look learns what would move. */
static void rebalance(struct actions *a)
{
    static const struct action_choice look = {{CLUSTER("sluice:GetClusterStatus")}};
    static const struct action_choice move = {{CLUSTER("sluice:Rebalance")}};
    need(a, ((const Sluice__Rebalance *)a->message)->dry_run ? &look : &move);
}

/* A preview needs the permission too, because it names the streams and groups of all accounts. */
static void cluster_recover(struct actions *a)
{
    static const struct action_choice recover = {{CLUSTER("sluice:RecoverCluster")}};
    const Sluice__ClusterRecover *m = (const Sluice__ClusterRecover *)a->message;
    char nodes[NODES_MAX * 12] = "";
    for (size_t i = 0, len = 0; i < m->n_nodes && i < NODES_MAX; i++) {
        len += (size_t)snprintf(nodes + len, sizeof nodes - len, "%s%u", i > 0 ? "," : "",
                                m->nodes[i]);
    }
    detail(a, "%s; lost nodes: %s", m->confirm ? "confirmed" : "preview",
           nodes[0] != '\0' ? nodes : "none");
    need(a, &recover);
}

static void config_list(struct actions *a)
{
    cluster_status(a);
}

static void config_change(struct actions *a)
{
    static const struct action_choice change = {{CLUSTER("sluice:ChangeSettings")}};
    const Sluice__ConfigChange *m = (const Sluice__ConfigChange *)a->message;
    detail(a, "%s %.64s%s%.64s", m->unset ? "unset" : "set", m->name, m->unset ? "" : " = ",
           m->unset ? "" : m->value);
    need(a, &change);
}

/* A copy opens all that the cluster keeps secret, and who brings one back makes users of his choice: that is for administrators alone. */
static const struct action_choice copies_users = {{CLUSTER("iam:CreateAccessKey")}}, makes_policies = {{CLUSTER("iam:AttachUserPolicy")}};

static void backup(struct actions *a)
{
    static const struct action_choice copy = {{CLUSTER("sluice:Backup")}};
    need(a, &copy);
    need(a, &copies_users);
    need(a, &makes_policies);
}

static void restore(struct actions *a)
{
    static const struct action_choice bring = {{CLUSTER("sluice:Restore")}};
    const Sluice__BackupItem *item = ((const Sluice__Restore *)a->message)->item;
    if (item != NULL && item->object != NULL) {
        detail(a, "%s, account %s", item->object->name, item->object->account);
    } else if (item != NULL && item->key != NULL) {
        detail(a, "key %s, account %s", item->key->id, item->key->account);
    } else if (item != NULL && item->stream != NULL && item->stream->stream != NULL) {
        const Sluice__StreamInfo *s = item->stream->stream;
        detail(a, "stream %s, account %s", s->name, s->account);
    }
    need(a, &bring);
    need(a, &copies_users);
    need(a, &makes_policies);
}

/* The controller's leader authorizes the use of a connection (controller_store_change.c). */
static void store_change(struct actions *a)
{
    static const struct action_choice change = {{CLUSTER("sluice:Backup")}};
    static const char *const kinds[] = {"set",     "pause",        "resume",    "exclude",
                                        "include", "take over",    "add point", "verify",
                                        "cancel verification", "keep serving", "hand over",
                                        "cancel handover"};
    const Sluice__StoreChange *m = (const Sluice__StoreChange *)a->message;
    const char *object = m->change == SLUICE__STORE_CHANGE__CHANGE__SET ? m->url : m->stream;
    if (strchr(object, '@') != NULL) {
        object = ""; /* an invalid URL, which may contain a password */
    }
    bool of_stream = m->stream[0] != '\0';
    detail(a, "object store: %s%s%s%s%s%s",
           (unsigned)m->change < ARRAY_LEN(kinds) ? kinds[m->change] : "change",
           object[0] != '\0' ? " " : "", object, of_stream ? ", account " : "",
           of_stream ? m->account : "", m->force ? " (forced)" : "");
    need(a, &change);
    if (m->backup_key.len > 0) { /* the passphrase then decrypts everything, as a backup file's */
        backup(a);
    }
}

static void store_restore(struct actions *a)
{
    static const struct action_choice bring = {{CLUSTER("sluice:Restore")}};
    const Sluice__StoreRestore *m = (const Sluice__StoreRestore *)a->message;
    bool whole = m->stream[0] == '\0';
    const char *url = strchr(m->url, '@') == NULL ? m->url : ""; /* it may contain a password */
    bool copies = m->as_name[0] != '\0';
    char text[ERR_MAX]; /* is cut so that the account always fits */
    err_set(text, "%s %s%s%s%s from %s",
            m->dry_run || (whole && m->root.len == 0) ? "inspect" : "restore",
            whole ? "the cluster" : "stream ", m->stream, copies ? " as " : "", m->as_name, url);
    detail(a, "continuous backup: %.256s%s%s%s%s", text, m->force ? " (forced)" : "",
           m->replace ? ", in place" : "", whole ? "" : ", account ", whole ? "" : m->account);
    a->subject.account = m->account;
    need(a, &bring);
    if (copies) { /* the controller authorizes reading, once it has found the source */
        static const struct action_choice create = {{STREAM("CreateStream")}};
        a->subject.stream = m->as_name;
        need(a, &create);
    }
    if (m->replace && !m->dry_run) {
        static const struct action_choice discard = {{STREAM("DeleteStream")}};
        a->subject.stream = m->stream;
        need(a, &discard);
    }
    if (whole) { /* it also sets the cluster's store, with a passphrase */
        backup(a);
    }
}

static void store_describe(struct actions *a)
{
    static const struct action_choice read = {
        {CLUSTER("sluice:GetClusterStatus"), CLUSTER("sluice:Backup")}};
    need(a, &read);
}

bool actions_read(struct actions *a, uint8_t kind, const void *message, size_t n)
{
    static void (*const needs[])(struct actions *) = {
#define NEEDS_NONE(number, label)
#define NEEDS_SHARD(number, label)
#define NEEDS_MESSAGE(number, label) [(number) / 2] = label,
#define X(name, number, label, message, reply, sender, taker, right, effect) NEEDS_##right(number, label)
        SLUICE_REQUESTS(X)
#undef X
    };
    const struct request_info *info = request_info(kind);
    *a = (struct actions){.n = 0};
    if (info == NULL || info->right != REQUEST_RIGHT_MESSAGE) {
        return false;
    }
    a->message = protobuf_c_message_unpack(info->message, unpack_memory(), n, message);
    if (a->message != NULL) {
        needs[kind / 2](a);
    }
    return a->message != NULL;
}

void actions_free(struct actions *a) { protobuf_c_message_free_unpacked(a->message, NULL); }
