/* See action_scope.h. */
#include "server/access/action_scope.h"

#include <stdio.h>

#include "proto/base.h"
#include "proto/util/array.h"

/* An action that is missing here is cluster-wide. An account-scoped one must be authorized with the
 * account of its resource, and its reply must be limited to that account. */
static const struct {
    const char *name;
    enum { SCOPE_CLUSTER, SCOPE_ACCOUNT } scope;
    const char *resource, *allows; /* for the manual */
} scopes[] = {
    {"sluice:UseApplication", SCOPE_ACCOUNT, "application, Kafka group",
     "Join it, save checkpoints or offsets, and describe it. The first use creates it."},
    {"sluice:DescribeApplication", SCOPE_ACCOUNT, "application, Kafka group",
     "See its members, positions and lag."},
    {"sluice:ListApplications", SCOPE_ACCOUNT, "`*`",
     "No request requires this action. Listing applications and Kafka groups requires "
     "`kinesis:ListStreams`."},
    {"sluice:ResetApplication", SCOPE_ACCOUNT, "application, Kafka group",
     "Move it to another position, or change the streams of an application."},
    {"sluice:DeleteApplication", SCOPE_ACCOUNT, "application, Kafka group",
     "Delete it with its checkpoints or offsets."},

    {"sluice:UseTransaction", SCOPE_ACCOUNT, "transactional id",
     "Run and describe Kafka transactions with this id."},
    {"sluice:DescribeTransaction", SCOPE_ACCOUNT, "transactional id",
     "See a transaction's state, partitions and groups."},
    {"sluice:AbortTransaction", SCOPE_ACCOUNT, "transactional id",
     "Describe a transaction, and end it with `sluice transaction abort`."},

    {"sluice:UseConnection", SCOPE_ACCOUNT, "connection",
     "Test it, and use it for a job, a schema registry or the object store."},
    {"sluice:DescribeConnection", SCOPE_ACCOUNT, "connection",
     "See its settings, but not its secret."},
    {"sluice:ListConnections", SCOPE_ACCOUNT, "`*`", "List the connections."},
    {"sluice:CreateConnection", SCOPE_ACCOUNT, "connection", "Create it."},
    {"sluice:UpdateConnection", SCOPE_ACCOUNT, "connection",
     "Change its address, secret or other settings."},
    {"sluice:DeleteConnection", SCOPE_ACCOUNT, "connection", "Delete it."},
    {"sluice:ShareConnectionSecret", SCOPE_ACCOUNT, "connection",
     "Send its secret to a Redshift server of the caller's choice, or read its Splunk token."},

    {"sluice:DescribeActivity", SCOPE_ACCOUNT, "`*`",
     "See the quotas and use of the account's other users. In the cluster's own account, this "
     "covers all accounts."},
    {"sluice:GetUsage", SCOPE_ACCOUNT, "stream, or `*` for all",
     "Read the report of `sluice usage`. Queries and functions need `*`."},
    {"sluice:MigrateStream", SCOPE_ACCOUNT, "stream",
     "Copy a Kafka topic into it, and finish the migration. Creating it, writing and adding "
     "partitions also require their usual actions."},
    {"sluice:TrimDirectPuts", SCOPE_ACCOUNT, "a job's hidden stream",
     "Delete records that the job has processed. Workers do this on the job's behalf."},
    {"sluice:TrimStream", SCOPE_ACCOUNT, "stream",
     "Delete its oldest records, or change its size limit, cleanup policy or compaction times."},
    {"sluice:UpdateStreamColumns", SCOPE_ACCOUNT, "stream", "Declare its SQL columns."},
    {"sluice:UpdateStreamFormats", SCOPE_ACCOUNT, "stream",
     "Declare how its records are decoded. A schema registry also requires "
     "`sluice:UseConnection`."},
    {"sluice:UpdateStreamReplicas", SCOPE_ACCOUNT, "stream", "Change its number of replicas."},
    {"sluice:UpdateTopicSettings", SCOPE_ACCOUNT, "stream",
     "Change Kafka topic settings that have no action of their own. Compaction times also require "
     "`sluice:TrimStream`."},

    {"sluice:Backup", SCOPE_CLUSTER, "`*`",
     "Configure and verify the object store. Writing a backup file or setting the passphrase also "
     "requires `iam:CreateAccessKey` and `iam:AttachUserPolicy`, because a backup holds all "
     "secrets."},
    {"sluice:ChangeNode", SCOPE_CLUSTER, "`*`", "Add, drain, undrain and remove nodes."},
    {"sluice:ChangeQuotas", SCOPE_CLUSTER, "`*`", "Set and delete quotas."},
    {"sluice:ChangeSettings", SCOPE_CLUSTER, "`*`", "Change the settings of the cluster."},
    {"sluice:GetAuditLog", SCOPE_CLUSTER, "`*`",
     "Read the audit log in the console or the JSON API."},
    {"sluice:GetClusterStatus", SCOPE_CLUSTER, "`*`",
     "See the cluster's nodes, health, settings and object store."},
    {"sluice:GetMetrics", SCOPE_CLUSTER, "`*`",
     "Read a node's metrics, which name the streams of all accounts."},
    {"sluice:RecoverCluster", SCOPE_CLUSTER, "`*`",
     "Declare nodes permanently lost, and continue stopped shards from their surviving copies."},
    {"sluice:Rebalance", SCOPE_CLUSTER, "`*`",
     "Start moving replicas and leaders to less loaded nodes."},
    {"sluice:RenewKeys", SCOPE_CLUSTER, "`*`",
     "Replace all vaults and key material with `sluice key renew`."},
    {"sluice:Restore", SCOPE_CLUSTER, "`*`",
     "Restore streams from the backup. Restoring a cluster also requires `iam:CreateAccessKey` and "
     "`iam:AttachUserPolicy`, and from an object store, `sluice:Backup`."},
    {"sluice:RunJobs", SCOPE_CLUSTER, "`*`",
     "Act as a worker, which runs the jobs of all accounts and receives their secrets."},
    {"sluice:TransferShard", SCOPE_CLUSTER, "`*`", "Move a shard's leadership to another replica."},
    {"sluice:UpdateStreamLimits", SCOPE_CLUSTER, "stream",
     "Turn its throughput limits on or off. The limits protect other accounts."},
};

bool action_is_account_scoped(const char *action)
{
    size_t i = ARRAY_INDEX_OF(scopes, ARRAY_LEN(scopes), .name, action);
    return i < ARRAY_LEN(scopes) && scopes[i].scope == SCOPE_ACCOUNT;
}

const char *action_scope_get_name(size_t i)
{
    return i < ARRAY_LEN(scopes) ? scopes[i].name : NULL;
}

void action_scope_manual(void)
{
    for (size_t i = 0; i < ARRAY_LEN(scopes); i++) {
        if (i == 0 || scopes[i].scope != scopes[i - 1].scope) {
            printf("\n## Actions %s\n\n| Action | Resource | What it allows |\n|---|---|---|\n",
                   scopes[i].scope == SCOPE_ACCOUNT ? "within an account" : "on the cluster");
        }
        printf("| `%s` | %s | %s |\n", scopes[i].name, scopes[i].resource, scopes[i].allows);
    }
}
