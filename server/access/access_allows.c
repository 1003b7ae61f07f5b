/* access_allows.c: the decision (the rule is in access.h). Everything that policies say about the caller, the resource and the private endpoint is heard first: one Deny is enough. */
#include "server/access/access_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/calendar.h"
#include "proto/util/err.h"
#include "server/access/access_identity.h"
#include "server/access/action_scope.h"
#include "server/access/kafka_acls.h"
#include "server/access/request_context.h"
#include "server/access/role.h"

static bool begins(const char *text, const char *with) { return strncmp(text, with, strlen(with)) == 0; }

enum { CONTEXT_MAX = POLICY_KEYS + TAGS_MAX + 1 };

/* What policies are asked about: the request and its context. */
struct question {
    struct policy_request r;
    struct kafka_target kafka; /* valid if r.kafka is set */
    struct policy_value context[CONTEXT_MAX];
    const char *texts[CONTEXT_MAX]; /* the value of each */
    char principal[IAM_ARN_SIZE], now[24], user_id[ROLE_USER_ID_SIZE], issued[CALENDAR_TEXT_MAX];
    char subject_key[CALLER_PERSON_MAX + sizeof ":sub"];
    char *names;                    /* of the tags' keys; malloc'ed */
};

static void say(struct question *x, enum policy_key key, const char *value)
{
    if (value[0] != '\0') {
        unsigned i = x->r.n_context++;
        x->texts[i] = value;
        x->context[i] = (struct policy_value){.key = policy_keys[key], .values = &x->texts[i], .n = 1};
    }
}

static void say_tags(struct question *x, const struct map_resource *carries)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < carries->n_tags; i++) {
        bytes += sizeof POLICY_KEY_OF_TAGS + strlen(carries->tags[i].key);
    }
    char *at = x->names = xmalloc(bytes + 1);
    for (unsigned i = 0; i < carries->n_tags; i++) {
        size_t n = sizeof POLICY_KEY_OF_TAGS + strlen(carries->tags[i].key);
        snprintf(at, n, POLICY_KEY_OF_TAGS "%s", carries->tags[i].key);
        unsigned k = x->r.n_context++;
        x->texts[k] = carries->tags[i].value; /* which may be empty */
        x->context[k] = (struct policy_value){.key = at, .values = &x->texts[k], .n = 1};
        at += n;
    }
}

/* Adds PROVIDER:sub. It is unknown if the person is, or if their name is abbreviated. */
static void add_subject_key(struct question *x, const char *person)
{
    static const char any_subject[] = {PATTERN_RUN, ':', 's', 'u', 'b', '\0'};
    static const char *const unknown[] = {any_subject};
    const size_t n = strcspn(person, "#");
    if (n == 0) {
        x->r.unknown = unknown;
        x->r.n_unknown = 1;
    } else if (person[n] == '#') {
        unsigned i = x->r.n_context++;
        snprintf(x->subject_key, sizeof x->subject_key, "%.*s:sub", (int)n, person);
        x->texts[i] = person + n + 1;
        x->context[i] = (struct policy_value){x->subject_key, &x->texts[i], 1};
    }
}

static void add_role_keys(struct question *x, const struct access *a, const struct caller *c)
{
    const Sluice__RoleInfo *role = role_find(a, c->account, role_name_of(c));
    iam_arn_format(x->principal, IAM_ON_ROLE, a->partition, c->account, role->path, role->name);
    role_format_id(x->user_id, role->id, c->session.name);
    x->r.role = role->name;
    x->r.session = c->session.name;
    say(x, POLICY_KEY_USERID, x->user_id);
    if (c->session.issued_ms != 0) {
        add_subject_key(x, c->person.name);
        say(x, POLICY_KEY_TOKEN_ISSUE_TIME,
            calendar_format_iso_ms(x->issued, c->session.issued_ms));
    }
}

static void add_kafka_target(struct question *x, const struct access *a,
                             const struct access_question *q, const char *owner)
{
    struct kafka_target *t = &x->kafka;
    if (kafka_target_translate(t, &x->r, q->caller->kafka, q->kafka_operation)) {
        t->partition = a->partition;
        t->region = a->region;
        t->account = owner;
        t->cluster = a->msk_cluster;
        t->acl_effect = kafka_acls_evaluate(a, q->caller, t);
        x->r.kafka = t;
    }
}

static void ask(struct question *x, const struct access *a, const struct access_question *q, const char *owner)
{
    const struct caller *c = q->caller;
    snprintf(x->principal, sizeof x->principal, "arn:%s:iam::%s:user/%s", a->partition, c->account, c->user);
    snprintf(x->now, sizeof x->now, "%llu", (unsigned long long)(q->now_ms / 1000));
    x->names = NULL;
    x->r = (struct policy_request){.action = q->action, .resource = q->resource, .principal = x->principal, .account = c->account, .context = x->context};
    add_kafka_target(x, a, q, owner);
    if (q->brings != NULL) {
        x->r.more = q->brings->values;
        x->r.n_more = q->brings->n;
        x->r.tags_pending = q->brings->tags_pending;
        x->r.tags_unknown = q->brings->tags_unknown;
    }
    if (caller_is_role(c)) {
        add_role_keys(x, a, c);
    } else {
        say(x, POLICY_KEY_USERNAME, c->user);
        say(x, POLICY_KEY_USERID, role_format_caller_id(x->user_id, c));
    }
    say(x, POLICY_KEY_PRINCIPAL_ARN, x->principal);
    say(x, POLICY_KEY_PRINCIPAL_ACCOUNT, c->account);
    say(x, POLICY_KEY_PRINCIPAL_TYPE, caller_is_role(c) ? "AssumedRole" : "User");
    say(x, POLICY_KEY_RESOURCE_ACCOUNT, owner);
    say(x, POLICY_KEY_SOURCE_IP, c->source);
    say(x, POLICY_KEY_SECURE_TRANSPORT, c->secure ? "true" : "false");
    say(x, POLICY_KEY_SOURCE_VPCE, c->endpoint);
    if (begins(q->action, "kms:")) {
        say(x, POLICY_KEY_KMS_CALLER, c->account);
    }
    say(x, POLICY_KEY_CURRENT_TIME, x->now);
    say(x, POLICY_KEY_EPOCH_TIME, x->now);
    if (q->carries != NULL && q->carries->n_tags > 0) {
        say_tags(x, q->carries);
    }
}

/* What the attached policies of a user or endpoint say together. One that cannot be read denies: nobody knows what it forbids. */
static enum policy_effect judge_attached(const struct access *a, const char *account, const Sluice__UserInfo *info, const struct policy_request *r, bool *lasting)
{
    enum policy_effect all = POLICY_SILENT;
    for (size_t i = 0; i < info->n_policies && all != POLICY_DENIES; i++) {
        const struct access_unit *p = access_unit_find(a, ACCESS_POLICY, account, info->policies[i]);
        enum policy_effect one = p == NULL || p->policy == NULL ? POLICY_DENIES : policy_judge(p->policy, r, lasting);
        all = one > all ? one : all;
    }
    return all;
}

static enum policy_effect judge_resource(const struct access_question *q, const struct policy_request *r, bool *lasting)
{
    const struct policy *p = q->carries != NULL ? map_resource_policy(q->carries) : NULL;
    p = q->trust != NULL ? q->trust : p;
    return p != NULL ? policy_judge(p, r, lasting) : POLICY_SILENT;
}

enum policy_of { OF_IDENTITY, OF_RESOURCE, OF_ENDPOINT, OF_BOUNDARY, OF_SESSION, OF_TRUST };

static const char *named(const struct access_question *q) { return q->named != NULL ? q->named : q->resource; }

static int refuse(const struct access *a, const struct access_question *q, enum policy_of of,
                  bool denied, char why[ERR_MAX])
{
    static const char *const kinds[] = {[OF_IDENTITY] = "identity-based", [OF_RESOURCE] = "resource-based", [OF_ENDPOINT] = "VPC endpoint",
        [OF_BOUNDARY] = "permissions boundary", [OF_SESSION] = "session", [OF_TRUST] = "trust"};
    if (why == NULL) {
        return SLUICE_E_DENIED;
    }
    char caller[IAM_ARN_SIZE];
    role_format_caller_arn(caller, a->partition, q->caller);
    err_set(why, "User: %s is not authorized to perform: %.64s on resource: %.200s ", caller,
            q->action, named(q));
    if (denied) {
        err_append(why, "with an explicit deny in a%s %s policy", of == OF_IDENTITY ? "n" : "",
                   kinds[of]);
    } else {
        err_append(why, "because no %s policy allows the %.64s action", kinds[of], q->action);
    }
    return SLUICE_E_DENIED;
}

/* Who may change a resource's policy by his own rights can always mend one that shuts out everybody. */
static bool mends_policy(const char *action)
{
    static const char *const actions[] = {"kinesis:GetResourcePolicy", "kinesis:PutResourcePolicy", "kinesis:DeleteResourcePolicy", "kms:GetKeyPolicy", "kms:PutKeyPolicy"};
    for (size_t i = 0; i < ARRAY_LEN(actions); i++) {
        if (strcmp(action, actions[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* What the owner of a stream, consumer or key can let users of other accounts do to it. */
static bool lent(const char *action)
{
    static const char *const actions[] = {"kinesis:DescribeStream", "kinesis:DescribeStreamSummary", "kinesis:ListShards", "kinesis:GetShardIterator", "kinesis:GetRecords", "kinesis:PutRecord",
                                          "kinesis:PutRecords", "kinesis:DescribeStreamConsumer", "kinesis:SubscribeToShard", "kms:DescribeKey", "kms:GetKeyRotationStatus", "kms:Encrypt", "kms:Decrypt",
                                          "kms:GenerateDataKey", "kms:GenerateDataKeyWithoutPlaintext", "kms:ReEncryptFrom", "kms:ReEncryptTo",
                                          "sts:AssumeRole", "lambda:InvokeFunction"};
    for (size_t i = 0; i < ARRAY_LEN(actions); i++) {
        if (strcmp(action, actions[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* AWS's rule for keys: their policy decides. One without a policy has AWS's usual one, which names the account. */
static bool key_policy_decides(const struct access *a, const struct access_question *q)
{
    if (q->carries == NULL || !begins(q->action, "kms:") || strstr(q->resource, ":key/") == NULL) {
        return false;
    }
    return q->key_rule != KEY_RULE_BY_SETTING
               ? q->carries->policy != NULL
               : a->strict_keys && map_resource_policy(q->carries) != NULL;
}

/* Replacing a key's policy would undo it. The exception is for the account's administrators, who
 * could act as any of its users. */
static bool may_override_key_policy(const struct access *a, const struct access_question *q,
                                    bool *lasting)
{
    if (q->key_rule != KEY_RULE_ENFORCED) {
        return q->key_rule == KEY_RULE_BY_SETTING;
    }
    const struct access_question administers = {.caller = q->caller,
                                                .action = "iam:AttachUserPolicy",
                                                .resource = "*",
                                                .now_ms = q->now_ms};
    *lasting = false;
    return access_allows(a, &administers, NULL, NULL) == SLUICE_E_OK;
}

/* Returns the caller's user or role. Returns NULL if it is deleted, disabled or expired. */
static const struct access_unit *find_principal(const struct access *a,
                                                const struct access_question *q)
{
    const struct caller *c = q->caller;
    if (c->kind != CALLER_USER || a == NULL) {
        return NULL;
    }
    if (caller_is_role(c)) {
        bool expired = c->session.expires_ms != 0 && q->now_ms >= c->session.expires_ms;
        return expired ? NULL : role_unit_find(a, c);
    }
    const struct access_unit *u = access_unit_find(a, ACCESS_USER, c->account, c->user);
    bool enabled = u != NULL && u->info != NULL && !u->info->disabled;
    return enabled && u->info->name_freed_ms == c->name_freed_ms ? u : NULL;
}

static enum policy_effect evaluate_identity(const struct access *a, const struct access_unit *u,
                                            const struct policy_request *r, bool *lasting)
{
    enum policy_effect own = u->role != NULL ? role_evaluate_policies(a, u, r, lasting)
                                             : judge_attached(a, r->account, u->info, r, lasting);
    return r->kafka != NULL && r->kafka->acl_effect > own ? r->kafka->acl_effect : own;
}

/* Applies a role's boundary and session policy, which also limit what resource policies grant. */
static int check_role_limits(const struct access *a, const struct access_question *q,
                             const struct access_unit *u, const struct policy_request *r,
                             bool needs_allow, bool *lasting, char why[ERR_MAX])
{
    const enum policy_effect effects[] = {
        role_evaluate_boundary(a, u, r, lasting),
        role_evaluate_session(a, u, q->caller->session.policy_id, r, lasting)};
    for (size_t i = 0; i < ARRAY_LEN(effects); i++) {
        if (effects[i] == POLICY_DENIES || (needs_allow && effects[i] != POLICY_ALLOWS)) {
            return refuse(a, q, i == 0 ? OF_BOUNDARY : OF_SESSION, effects[i] == POLICY_DENIES,
                          why);
        }
    }
    return SLUICE_E_OK;
}

/* Other accounts cannot keep the cluster's operators from limiting and metering their streams, or
 * from shrinking the cluster. */
static const char *const oversight_actions[] = {"sluice:UpdateStreamLimits", "sluice:GetUsage",
                                                "sluice:UpdateStreamReplicas"};

static bool is_oversight(const struct access *a, const struct access_question *q)
{
    for (size_t i = 0; i < ARRAY_LEN(oversight_actions); i++) {
        if (strcmp(q->action, oversight_actions[i]) == 0) {
            return q->account != NULL && strcmp(q->account, a->account) != 0;
        }
    }
    return false;
}

const char *access_find_denied_oversight(const struct policy *p)
{
    for (size_t i = 0; i < ARRAY_LEN(oversight_actions); i++) {
        if (policy_denies_by_name(p, oversight_actions[i])) {
            return oversight_actions[i];
        }
    }
    return NULL;
}

static int decide(const struct access *a, const struct access_question *q,
                  const struct access_unit *user, struct question *x, bool same, bool *lasting,
                  char why[ERR_MAX])
{
    enum policy_effect own = evaluate_identity(a, user, &x->r, lasting);
    enum policy_effect resource = judge_resource(q, &x->r, lasting);
    if (begins(q->action, "sluice:") && (resource != POLICY_DENIES || is_oversight(a, q))) {
        resource = POLICY_SILENT;
    }
    bool key_decides = key_policy_decides(a, q);
    bool mends = own == POLICY_ALLOWS && same && mends_policy(q->action) &&
                 (!key_decides || may_override_key_policy(a, q, lasting));
    if (resource == POLICY_DENIES && mends) {
        resource = POLICY_SILENT;
    }
    if (same && key_decides && resource == POLICY_SILENT && !mends) {
        return refuse(a, q, own == POLICY_DENIES ? OF_IDENTITY : OF_RESOURCE, own == POLICY_DENIES, why);
    }
    const struct access_unit *e = q->caller->endpoint[0] != '\0' ? access_unit_find(a, ACCESS_ENDPOINT, a->account, q->caller->endpoint) : NULL;
    bool bound = e != NULL && (e->info == NULL || e->info->n_policies > 0); /* to one without policies nothing is forbidden */
    enum policy_effect endpoint = !bound ? POLICY_ALLOWS : e->info == NULL ? POLICY_DENIES : judge_attached(a, a->account, e->info, &x->r, lasting);
    if (own == POLICY_DENIES || resource == POLICY_DENIES || endpoint == POLICY_DENIES) {
        return refuse(a, q, own == POLICY_DENIES ? OF_IDENTITY : resource == POLICY_DENIES ? OF_RESOURCE : OF_ENDPOINT, true, why);
    }
    if (endpoint != POLICY_ALLOWS) {
        return refuse(a, q, OF_ENDPOINT, false, why);
    }
    if (own != POLICY_ALLOWS && !(same && resource == POLICY_ALLOWS)) {
        return refuse(a, q, OF_IDENTITY, false, why);
    }
    if (resource == POLICY_SILENT && strcmp(q->action, "sts:AssumeRole") == 0) {
        return refuse(a, q, OF_TRUST, false, why);
    }
    return same || resource >= POLICY_TRUSTS_ACCOUNT ? SLUICE_E_OK : refuse(a, q, OF_RESOURCE, false, why);
}

static int decide_within_limits(const struct access *a, const struct access_question *q,
                                const struct access_unit *user, struct question *x, bool same,
                                bool *lasting, char err[ERR_MAX])
{
    int code = decide(a, q, user, x, same, lasting, err);
    if (code == SLUICE_E_OK && user->role != NULL) {
        code = check_role_limits(a, q, user, &x->r, true, lasting, err);
        *lasting = *lasting && q->caller->session.expires_ms == 0;
    }
    return code;
}

static int authorize_msk_connect(const struct access *a, const struct access_question *during,
                                 const struct access_unit *user, bool *lasting, char err[ERR_MAX])
{
    char arn[MSK_ARN_SIZE] = "";
    const struct access_question q = {
        .caller = during->caller, .action = MSK_CONNECT, .resource = arn, .now_ms = during->now_ms};
    struct question x;
    ask(&x, a, &q, q.caller->account);
    kafka_target_format_arn(&x.kafka, arn);
    int code = decide_within_limits(a, &q, user, &x, true, lasting, err);
    free(x.names);
    return code;
}

int access_allows(const struct access *a, const struct access_question *q, bool *lasting,
                  char why[ERR_MAX])
{
    const struct caller *c = q->caller;
    bool unused = false;
    lasting = lasting != NULL ? lasting : &unused;
    *lasting = true;
    if (caller_may_all(c)) {
        return SLUICE_E_OK;
    }
    if (q->brings != NULL && q->brings->failed) {
        if (why != NULL) {
            err_set(why, "the request's tags or encryption context are too large to evaluate");
        }
        return SLUICE_E_DENIED;
    }
    const struct access_unit *user = find_principal(a, q);
    if (user == NULL) {
        if (why != NULL) {
            err_set(why, "%s",
                    caller_is_role(c)        ? "the session has expired, or its role was deleted, "
                                               "or its user was disabled"
                    : c->kind == CALLER_USER ? "the user does not exist, or is disabled"
                                             : "the caller is not authenticated");
        }
        return SLUICE_E_DENIED;
    }
    /* The cluster itself belongs to its own account, whoever asks; and users of that account are the operators of all. */
    const char *owner = q->account != NULL && q->account[0] != '\0' ? q->account : c->account;
    bool operates = strcmp(c->account, a->account) == 0, native = begins(q->action, "sluice:");
    bool cluster_wide = native && !operates && !action_is_account_scoped(q->action);
    bool same = (strcmp(owner, c->account) == 0 && !cluster_wide) ||
                (operates && (native || begins(q->action, "iam:")));
    if (!same && !lent(q->action)) {
        if (why != NULL) {
            char caller[IAM_ARN_SIZE];
            role_format_caller_arn(caller, a->partition, c);
            err_set(why,
                    "User: %s is not authorized to perform: %.64s on resource: "
                    "%.200s because %s",
                    caller, q->action, named(q),
                    cluster_wide ? "only the cluster's own account can be granted this action"
                                 : "it belongs to another account");
        }
        return SLUICE_E_DENIED;
    }
    struct question x;
    ask(&x, a, q, owner);
    int code = decide_within_limits(a, q, user, &x, same, lasting, why);
    /* As on MSK, its statements allow nothing without permission to connect. */
    if (code != SLUICE_E_OK && x.kafka.allowed_by != 0) {
        x.kafka.msk_may_allow = true;
        code = decide_within_limits(a, q, user, &x, same, lasting, why);
        code = code != SLUICE_E_OK ? code : authorize_msk_connect(a, q, user, lasting, why);
    }
    if (x.kafka.acl_effect == POLICY_DENIES && why != NULL) {
        err_append(why, " (a Kafka ACL)");
    }
    free(x.names);
    return code;
}

int access_denies(const struct access *a, const struct access_question *q, char why[ERR_MAX])
{
    return access_any_denies(a, q, NULL, why);
}

int access_any_denies(const struct access *a, const struct access_question *q, bool *lasting,
                      char why[ERR_MAX])
{
    const struct caller *c = q->caller;
    const struct access_unit *user = find_principal(a, q);
    if (user == NULL) {
        return access_allows(a, q, NULL, why);
    }
    const struct access_unit *e =
        c->endpoint[0] != '\0' ? access_unit_find(a, ACCESS_ENDPOINT, a->account, c->endpoint) : NULL;
    struct question x;
    bool unused = false;
    lasting = lasting != NULL ? lasting : &unused;
    ask(&x, a, q, q->account != NULL ? q->account : a->account);
    bool resource = judge_resource(q, &x.r, lasting) == POLICY_DENIES;
    bool own = evaluate_identity(a, user, &x.r, lasting) == POLICY_DENIES;
    bool endpoint = e != NULL && (e->info == NULL ||
                    judge_attached(a, a->account, e->info, &x.r, lasting) == POLICY_DENIES);
    int code = user->role != NULL ? check_role_limits(a, q, user, &x.r, false, lasting, why) : 0;
    free(x.names);
    enum policy_of of = own ? OF_IDENTITY : resource ? OF_RESOURCE : OF_ENDPOINT;
    return own || resource || endpoint ? refuse(a, q, of, true, why) : code;
}

int access_identity_denies(const struct access *a, const struct access_question *q, bool *lasting,
                           char err[ERR_MAX])
{
    const struct access_unit *user = find_principal(a, q);
    if (user == NULL || (q->brings != NULL && q->brings->failed)) {
        return access_allows(a, q, NULL, err);
    }
    struct question x;
    ask(&x, a, q, q->account);
    int code = SLUICE_E_OK;
    if (evaluate_identity(a, user, &x.r, lasting) == POLICY_DENIES) {
        code = refuse(a, q, OF_IDENTITY, true, err);
    } else if (user->role != NULL) {
        code = check_role_limits(a, q, user, &x.r, false, lasting, err);
    }
    free(x.names);
    return code;
}

bool access_denies_msk_connect(const struct access *a, const struct caller *caller, uint64_t now_ms)
{
    const struct access_question q = {
        .caller = caller, .action = MSK_CONNECT, .resource = "*", .now_ms = now_ms};
    const struct access_unit *user = find_principal(a, &q);
    if (user == NULL) {
        return false; /* each of the caller's requests is decided without policies */
    }
    struct question x;
    bool lasting = false;
    ask(&x, a, &q, caller->account);
    x.kafka.msk_only = true;
    bool denied =
        evaluate_identity(a, user, &x.r, &lasting) == POLICY_DENIES ||
        (user->role != NULL && check_role_limits(a, &q, user, &x.r, false, &lasting, NULL) != 0);
    free(x.names);
    return denied;
}

int access_resource_denies(const struct access *a, const struct access_question *q,
                           const struct map_resource *of, bool *lasting, char err[ERR_MAX])
{
    if (find_principal(a, q) == NULL || (q->brings != NULL && q->brings->failed)) {
        return access_allows(a, q, NULL, err);
    }
    const struct policy *p = map_resource_policy(of);
    struct question x;
    ask(&x, a, q, q->account);
    bool denied = p != NULL && policy_judge(p, &x.r, lasting) == POLICY_DENIES;
    free(x.names);
    return denied && !mends_policy(q->action) ? refuse(a, q, OF_RESOURCE, true, err) : SLUICE_E_OK;
}

static bool administers(const struct access *a, const char *name, const Sluice__UserInfo *user)
{
    static const char *const actions[] = {"iam:CreateUser", "iam:UpdateUser", "iam:CreateAccessKey", "iam:CreatePolicy", "iam:AttachUserPolicy", "sluice:ChangeNode"};
    struct caller c = {.kind = CALLER_USER, .secure = true, .name_freed_ms = user->name_freed_ms};
    memcpy(c.account, a->account, sizeof c.account);
    snprintf(c.user, sizeof c.user, "%s", name);
    bool all = true, lasting = true;
    for (size_t i = 0; i < ARRAY_LEN(actions) && all; i++) {
        struct question x;
        ask(&x, a, &(struct access_question){.caller = &c, .action = actions[i], .resource = "*"}, a->account);
        all = judge_attached(a, a->account, user, &x.r, &lasting) == POLICY_ALLOWS && lasting;
    }
    return all;
}

bool access_administered(const struct access *a, bool certificates)
{
    bool found = false;
    unsigned i = access_state_position(a->state, ACCESS_USER, a->account, "");
    for (; a->state != NULL && i < a->state->n && !found; i++) {
        const struct access_object *o = &a->state->objects[i];
        const Sluice__UserInfo *u = a->units[i]->info;
        if (o->type != ACCESS_USER || strcmp(o->account, a->account) != 0) {
            break;
        }
        bool enters = certificates;
        for (size_t k = 0; u != NULL && k < u->n_keys && !enters; k++) {
            enters = !u->keys[k]->disabled;
        }
        found = u != NULL && !u->disabled && enters && administers(a, o->name, u);
    }
    return found;
}
