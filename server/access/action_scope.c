/* See action_scope.h. */
#include "server/access/action_scope.h"

#include "proto/base.h"
#include "proto/util/array.h"

/* An action that is missing here is cluster-wide. An account-scoped one must be authorized with the
 * account of its resource, and its reply must be limited to that account. */
static const struct {
    const char *name;
    enum { SCOPE_CLUSTER, SCOPE_ACCOUNT } scope;
} scopes[] = {
    {"sluice:UseApplication", SCOPE_ACCOUNT},
    {"sluice:DescribeApplication", SCOPE_ACCOUNT},
    {"sluice:ListApplications", SCOPE_ACCOUNT},
    {"sluice:ResetApplication", SCOPE_ACCOUNT},
    {"sluice:DeleteApplication", SCOPE_ACCOUNT},

    {"sluice:UseTransaction", SCOPE_ACCOUNT},
    {"sluice:DescribeTransaction", SCOPE_ACCOUNT},
    {"sluice:AbortTransaction", SCOPE_ACCOUNT},

    {"sluice:UseConnection", SCOPE_ACCOUNT},
    {"sluice:DescribeConnection", SCOPE_ACCOUNT},
    {"sluice:ListConnections", SCOPE_ACCOUNT},
    {"sluice:CreateConnection", SCOPE_ACCOUNT},
    {"sluice:UpdateConnection", SCOPE_ACCOUNT},
    {"sluice:DeleteConnection", SCOPE_ACCOUNT},
    {"sluice:ShareConnectionSecret", SCOPE_ACCOUNT},

    {"sluice:DescribeActivity", SCOPE_ACCOUNT},
    {"sluice:GetUsage", SCOPE_ACCOUNT},
    {"sluice:TrimDirectPuts", SCOPE_ACCOUNT},
    {"sluice:TrimStream", SCOPE_ACCOUNT},
    {"sluice:UpdateStreamColumns", SCOPE_ACCOUNT},
    {"sluice:UpdateStreamFormats", SCOPE_ACCOUNT},
    {"sluice:UpdateStreamReplicas", SCOPE_ACCOUNT},
    {"sluice:UpdateTopicSettings", SCOPE_ACCOUNT},

    {"sluice:Backup", SCOPE_CLUSTER},
    {"sluice:ChangeNode", SCOPE_CLUSTER},
    {"sluice:ChangeQuotas", SCOPE_CLUSTER},
    {"sluice:ChangeSettings", SCOPE_CLUSTER},
    {"sluice:GetAuditLog", SCOPE_CLUSTER},
    {"sluice:GetClusterStatus", SCOPE_CLUSTER},
    {"sluice:GetMetrics", SCOPE_CLUSTER}, /* /metrics has the streams of all accounts */
    {"sluice:Rebalance", SCOPE_CLUSTER},
    {"sluice:RenewKeys", SCOPE_CLUSTER},
    {"sluice:Restore", SCOPE_CLUSTER},
    {"sluice:RunJobs", SCOPE_CLUSTER},
    {"sluice:TransferShard", SCOPE_CLUSTER},
    {"sluice:UpdateStreamLimits", SCOPE_CLUSTER}, /* the limits protect other accounts */
};

bool action_is_account_scoped(const char *action)
{
    size_t i = ARRAY_INDEX_OF(scopes, ARRAY_LEN(scopes), .name, action);
    return i < ARRAY_LEN(scopes) && scopes[i].scope == SCOPE_ACCOUNT;
}
