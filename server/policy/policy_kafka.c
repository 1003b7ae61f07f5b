/* See policy_kafka.h. */
#include "server/policy/policy_kafka.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "server/policy/policy_impl.h"

/* Kafka has no operation for connecting, so MSK's action takes a code that no binding can have. */
enum { ACL_CONNECT = ACL_ANY };

#define EQUALS(operation) ACL_BIT(operation), ACL_BIT(operation), ACL_BIT(operation)
/* The front needs such an action for many operations, each of which it has already authorized. */
#define LOOKUP(operation) ACL_BIT(operation), ~0u, 0
#define NEVER_ALLOWED(operation) ACL_BIT(operation), 0, 0

/* An action that is missing here is never allowed, and only a Deny of All applies to it. */
static const struct action_translation {
    enum acl_resource type;
    const char *action;
    unsigned denied_by;                       /* for other protocols */
    unsigned port_allowed_by, port_denied_by; /* on the Kafka port */
} translations[] = {
    {ACL_TOPIC, "kinesis:PutRecords", EQUALS(WRITE)},
    {ACL_TOPIC, "kinesis:GetRecords", EQUALS(READ)},
    {ACL_TOPIC, "kinesis:PutRecord", NEVER_ALLOWED(WRITE)},
    {ACL_TOPIC, "kinesis:SubscribeToShard", NEVER_ALLOWED(READ)},
    {ACL_TOPIC, "kinesis:GetShardIterator", LOOKUP(READ)},
    {ACL_TOPIC, "kinesis:DescribeStream", LOOKUP(DESCRIBE)},
    {ACL_TOPIC, "kinesis:DescribeStreamSummary", NEVER_ALLOWED(DESCRIBE)},
    {ACL_TOPIC, "kinesis:ListShards", NEVER_ALLOWED(DESCRIBE)},
    {ACL_TOPIC, "kinesis:CreateStream", EQUALS(CREATE)},
    {ACL_TOPIC, "kinesis:DeleteStream", ACL_BIT(DELETE), ACL_BIT(DELETE),
     ACL_BIT(DELETE) | ACL_BIT(DESCRIBE)},
    {ACL_TOPIC, "sluice:TrimStream", EQUALS(DELETE)},
    {ACL_TOPIC, "kinesis:UpdateShardCount", EQUALS(ALTER)},
    {ACL_TOPIC, "kinesis:SplitShard", NEVER_ALLOWED(ALTER)},
    {ACL_TOPIC, "kinesis:MergeShards", NEVER_ALLOWED(ALTER)},
    {ACL_TOPIC, "kinesis:IncreaseStreamRetentionPeriod", EQUALS(ALTER_CONFIGS)},
    {ACL_TOPIC, "kinesis:DecreaseStreamRetentionPeriod", EQUALS(ALTER_CONFIGS)},
    {ACL_TOPIC, "kinesis:UpdateMaxRecordSize", EQUALS(ALTER_CONFIGS)},
    {ACL_TOPIC, "sluice:UpdateTopicSettings", EQUALS(ALTER_CONFIGS)},
    {ACL_GROUP, "sluice:UseApplication", EQUALS(READ)},
    {ACL_GROUP, "sluice:DescribeApplication", EQUALS(DESCRIBE)},
    {ACL_GROUP, "sluice:ResetApplication", NEVER_ALLOWED(READ)},
    {ACL_GROUP, "sluice:DeleteApplication", EQUALS(DELETE)},
    {ACL_TRANSACTIONAL_ID, "sluice:UseTransaction", EQUALS(WRITE)},
    {ACL_TRANSACTIONAL_ID, "sluice:DescribeTransaction", EQUALS(DESCRIBE)},
    {ACL_TRANSACTIONAL_ID, "sluice:AbortTransaction", NEVER_ALLOWED(WRITE)},
    {ACL_CLUSTER, "kinesis:CreateStream", EQUALS(CREATE)},
    {ACL_CLUSTER, "sluice:GetClusterStatus", EQUALS(DESCRIBE)},
    {ACL_CLUSTER, MSK_CONNECT, EQUALS(CONNECT)},
};

static const struct {
    const char *sluice, *msk; /* the resource types in ARNs */
    const char *actions[ACL_OPERATIONS];
} resources[ACL_RESOURCES] = {
    [ACL_TOPIC] = {"stream/",
                   "topic",
                   {[ACL_READ] = "kafka-cluster:ReadData",
                    [ACL_WRITE] = "kafka-cluster:WriteData",
                    [ACL_CREATE] = "kafka-cluster:CreateTopic",
                    [ACL_DELETE] = "kafka-cluster:DeleteTopic",
                    [ACL_ALTER] = "kafka-cluster:AlterTopic",
                    [ACL_DESCRIBE] = "kafka-cluster:DescribeTopic",
                    [ACL_DESCRIBE_CONFIGS] = "kafka-cluster:DescribeTopicDynamicConfiguration",
                    [ACL_ALTER_CONFIGS] = "kafka-cluster:AlterTopicDynamicConfiguration"}},
    [ACL_GROUP] = {"kafka-group/",
                   "group",
                   {[ACL_READ] = "kafka-cluster:AlterGroup",
                    [ACL_DELETE] = "kafka-cluster:DeleteGroup",
                    [ACL_DESCRIBE] = "kafka-cluster:DescribeGroup"}},
    [ACL_CLUSTER] = {NULL,
                     "cluster",
                     {[ACL_CONNECT] = MSK_CONNECT,
                      [ACL_DESCRIBE] = "kafka-cluster:DescribeCluster",
                      [ACL_DESCRIBE_CONFIGS] =
                          "kafka-cluster:DescribeClusterDynamicConfiguration"}},
    [ACL_TRANSACTIONAL_ID] = {"kafka-transaction/",
                              "transactional-id",
                              {[ACL_WRITE] = "kafka-cluster:AlterTransactionalId",
                               [ACL_DESCRIBE] = "kafka-cluster:DescribeTransactionalId"}},
};

/* ---- requests ---- */

/* Sets the target's type and name. Any other resource than Kafka's counts as the cluster. */
static void parse_resource(struct kafka_target *t, const char *arn)
{
    enum { COLONS_BEFORE_TYPE = 5 };
    for (int i = 0; i < COLONS_BEFORE_TYPE; i++) {
        const char *colon = strchr(arn, ':');
        arn = colon != NULL ? colon + 1 : "";
    }
    for (t->type = ACL_TOPIC; t->type < ACL_RESOURCES; t->type++) {
        const char *prefix = resources[t->type].sluice;
        if (prefix != NULL && strncmp(arn, prefix, strlen(prefix)) == 0) {
            const char *name = arn + strlen(prefix); /* a consumer may follow a stream's name */
            t->name = (struct span){name, t->type == ACL_TOPIC ? strcspn(name, "/") : strlen(name)};
            return;
        }
    }
    t->type = ACL_CLUSTER;
    t->name = (struct span){ACL_CLUSTER_NAME, strlen(ACL_CLUSTER_NAME)};
}

bool kafka_target_translate(struct kafka_target *t, const struct policy_request *r, bool kafka_port,
                            enum acl_operation operation)
{
    unsigned exact = operation != ACL_NO_OPERATION ? 1u << operation : 0;
    *t = (struct kafka_target){.denied_by = exact};
    parse_resource(t, r->resource);
    for (size_t i = 0; i < ARRAY_LEN(translations); i++) {
        const struct action_translation *x = &translations[i];
        if (x->type != t->type || strcmp(x->action, r->action) != 0) {
            continue;
        }
        if (kafka_port && x->port_allowed_by != 0) {
            t->allowed_by = exact != 0 ? exact : x->port_allowed_by;
            t->denied_by = exact != 0 ? exact : x->port_denied_by;
        } else {
            t->denied_by |= x->denied_by;
        }
        return true;
    }
    return t->type != ACL_CLUSTER;
}

/* ---- MSK's names ---- */

void kafka_target_format_arn(const struct kafka_target *t, char out[MSK_ARN_SIZE])
{
    bool named = t->type != ACL_CLUSTER;
    snprintf(out, MSK_ARN_SIZE, "arn:%s:kafka:%s:%s:%s/%s%s%.*s", t->partition, t->region,
             t->account, resources[t->type].msk, t->cluster, named ? "/" : "",
             named ? (int)t->name.n : 0, t->name.p);
}

const char *kafka_target_get_action(const struct kafka_target *t, unsigned operation)
{
    return resources[t->type].actions[operation];
}

/* Returns the number of patterns that have `service` after this many colons. */
static unsigned count_service(const struct policy_texts *texts, int colons, const char *service)
{
    size_t len = strlen(service);
    unsigned n = 0;
    for (unsigned i = 0; i < texts->n; i++) {
        struct span rest = texts->v[i].pattern;
        for (int seen = 0; seen < colons && rest.n > 0; rest.n--) {
            seen += *rest.p++ == ':';
        }
        n += rest.n >= len && strncasecmp(rest.p, service, len) == 0;
    }
    return n;
}

/* Returns true if the statement includes one of MSK's names or, if `negated`, excludes one. */
static bool names_msk(const struct policy_statement *s, bool negated)
{
    return (s->actions.negated == negated && count_service(&s->actions, 0, "kafka-cluster:") > 0) ||
           (s->resources.negated == negated && count_service(&s->resources, 2, "kafka:") > 0);
}

bool policy_statement_is_for_msk(const struct policy_statement *s)
{
    return names_msk(s, false);
}

bool policy_statement_ignores_msk_exclusion(const struct policy_statement *s)
{
    return s->allow && names_msk(s, true) && policy_may_cover_own_actions(s) &&
           (s->resources.negated || count_service(&s->resources, 2, "kafka:") < s->resources.n);
}
