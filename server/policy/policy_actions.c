/* See policy_actions.h. */
#include "server/policy/policy_actions.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/util/spelling.h"
#include "server/policy/operation_names.h"
#include "server/policy/policy_impl.h"

enum { ACTION_TEXT_SIZE = 96 };
/* Short names, such as kms and dms, are too similar to those of other AWS services. */
enum { SERVICE_TYPOS_MAX = 2, SERVICE_TYPO_LENGTH_MIN = 6 };

/* The actions that are not named after an operation. */
static const struct service_operation_names other_actions[] = {
    {"cloudwatch", NULL, "GenerateQuery Link "},
    {"dynamodb", NULL,
     "ConditionCheckItem CreateTableReplica DeleteTableReplica DescribeReservedCapacity "
     "DescribeReservedCapacityOfferings PartiQLDelete PartiQLInsert PartiQLSelect PartiQLUpdate "
     "PurchaseReservedCapacityOfferings RestoreTableFromAwsBackup StartAwsBackupJob "},
    {"iam", NULL, "PassRole "},
    {"kafka-cluster", NULL,
     "AlterCluster AlterClusterDynamicConfiguration AlterGroup AlterTopic "
     "AlterTopicDynamicConfiguration AlterTransactionalId Connect CreateTopic DeleteGroup "
     "DeleteTopic DescribeCluster DescribeClusterDynamicConfiguration DescribeGroup DescribeTopic "
     "DescribeTopicDynamicConfiguration DescribeTransactionalId ReadData WriteData "
     "WriteDataIdempotently "},
    {"kinesisanalytics", NULL, "GetApplicationState RunStatement "},
    {"kms", NULL, "ReEncryptFrom ReEncryptTo SynchronizeMultiRegionKey "},
    {"lambda", NULL, "DisableReplication EnableReplication InvokeFunction InvokeFunctionUrl "},
    {"logs", NULL,
     "CreateLogDelivery DeleteLogDelivery GetLogDelivery Link ListLogDeliveries StopLiveTail "
     "Unmask UpdateLogDelivery "},
    {"sluice", NULL, ""},
    {"sts", NULL, "GetServiceBearerToken SetContext SetSourceIdentity TagSession "},
    {NULL, NULL, NULL},
};

struct action_search {
    char service[ACTION_TEXT_SIZE];
    struct span name; /* the pattern after the colon */
    bool served, resembles_served, found;
};

static void search_actions(struct action_search *x, const struct service_operation_names *list)
{
    for (; list->service != NULL && !x->found; list++) {
        if (strcasecmp(list->service, x->service) != 0) {
            x->resembles_served |=
                strlen(list->service) >= SERVICE_TYPO_LENGTH_MIN &&
                spelling_distance(list->service, x->service) <= SERVICE_TYPOS_MAX;
            continue;
        }
        x->served = true;
        for (const char *p = list->names; *p != '\0' && !x->found; p += strcspn(p, " ") + 1) {
            x->found = pattern_matches(x->name, (struct span){p, strcspn(p, " ")}, true);
        }
    }
}

static void format_pattern(struct span pattern, char text[ACTION_TEXT_SIZE])
{
    size_t n = min_u64(pattern.n, ACTION_TEXT_SIZE - 1);
    for (size_t i = 0; i < n; i++) {
        char c = pattern.p[i];
        text[i] = (char)(c == PATTERN_RUN ? '*' : c == PATTERN_ONE ? '?' : c);
    }
    text[n] = '\0';
}

static bool is_misspelled(struct span pattern, policy_action_list own)
{
    const char *colon = memchr(pattern.p, ':', pattern.n);
    if (colon == NULL) {
        return false;
    }
    size_t len = (size_t)(colon - pattern.p);
    struct action_search x = {.name = {colon + 1, pattern.n - len - 1}};
    format_pattern((struct span){pattern.p, len}, x.service);
    for (size_t i = 0; own(i) != NULL && !x.found; i++) {
        x.found = pattern_matches(pattern, (struct span){own(i), strlen(own(i))}, true);
    }
    search_actions(&x, other_actions);
    search_actions(&x, service_operation_names);
    return !x.found && (x.served || (x.resembles_served && strpbrk(x.service, "*?") == NULL));
}

static bool find_misspelled(const struct policy_statement *s, policy_action_list own,
                            char text[ACTION_TEXT_SIZE])
{
    for (unsigned i = 0; i < s->actions.n; i++) {
        if (is_misspelled(s->actions.v[i].pattern, own)) {
            format_pattern(s->actions.v[i].pattern, text);
            return true;
        }
    }
    return false;
}

bool policy_check_restrictions(const struct policy *p, policy_action_list own, char err[256])
{
    for (unsigned i = 0; i < p->n; i++) {
        const struct policy_statement *s = &p->statements[i];
        char action[ACTION_TEXT_SIZE];
        if (s->allow == s->actions.negated && find_misspelled(s, own, action)) {
            snprintf(err, 256,
                     "statement %u: \"%s\" matches no action, so this %s would not work as "
                     "written: correct its spelling, or remove it",
                     i + 1, action, s->allow ? "NotAction" : "Deny");
            return false;
        }
        if (policy_statement_ignores_msk_exclusion(s)) {
            snprintf(err, 256,
                     "statement %u: this Allow excludes Amazon MSK's names, but still grants the "
                     "same access by Sluice's own actions: deny those names in a separate "
                     "statement",
                     i + 1);
            return false;
        }
    }
    return true;
}

bool policy_check_spelling(const struct policy *p, policy_action_list own, char warning[ERR_MAX])
{
    for (unsigned i = 0; i < p->n; i++) {
        char action[ACTION_TEXT_SIZE];
        if (find_misspelled(&p->statements[i], own, action)) {
            return err_fail(warning, "\"%s\" matches no action in Sluice: check its spelling",
                            action);
        }
    }
    return true;
}
