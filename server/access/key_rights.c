/* See key_rights.h. */
#include "server/access/key_rights.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/error.h"
#include "proto/internal_stream.h"
#include "server/access/access_identity.h"
#include "server/access/acting.h"
#include "server/access/job_role.h"
#include "server/access/job_tags.h"
#include "server/access/request_context.h"
#include "server/state/key_state.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_log_group.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/map_view.h"
#include "server/state/map_resource.h"

enum { SERVICE_NAME_SIZE = 96 };

/* The use of keys for a request to a stream. */
struct key_use {
    const struct rights *r;
    const struct caller *caller;
    const char *action;
    const struct map_stream *stream;
    bool lasting;
    struct rights_asked *asked;
    char *err; /* ERR_MAX */
};

static void format_key_arn(const struct rights *r, const struct cluster_key *k,
                           char out[RIGHTS_ARN_MAX])
{
    char id[37];
    key_id_text(k->id, id);
    snprintf(out, RIGHTS_ARN_MAX, "arn:%s:kms:%s:%s:key/%s", aws_partition(r->region), r->region,
             k->account, id);
}

static bool has_enforced_policy(const struct rights *r, const struct cluster_key *k)
{
    return k != NULL && k->resource.policy != NULL && r->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
}

static bool is_log_group(const struct map_stream *s)
{
    return internal_stream_is(s->name, INTERNAL_LOG_EVENTS);
}

/* Sets the condition keys with which AWS would use a key for the stream or log group `s`. */
static void describe_use(const struct rights *r, const struct map_stream *s,
                         char service[SERVICE_NAME_SIZE], struct request_context *out)
{
    /* Existing policies for strict keys allow a delivery's direct puts through Kinesis. */
    bool firehose =
        !access_strict_keys(r->access) && internal_stream_is(s->name, INTERNAL_DIRECT_PUTS);
    const char *api = is_log_group(s) ? "logs" : firehose ? "firehose" : "kinesis";
    const char *key = is_log_group(s) ? "aws:logs:arn" : "aws:kinesis:arn";
    char arn[RIGHTS_ARN_MAX + LOG_NAME_MAX];
    snprintf(service, SERVICE_NAME_SIZE, "%s.%.64s.amazonaws.com", api, r->region);
    if (is_log_group(s)) {
        snprintf(arn, sizeof arn, "arn:%s:logs:%s:%s:log-group:%s", aws_partition(r->region),
                 r->region, s->account, map_log_group_name(s));
    } else {
        rights_stream_arn(r, s, arn);
    }
    request_context_init(out);
    request_context_service(out, service);
    request_context_encryption(out, (struct span){key, strlen(key)},
                               (struct span){arn, strlen(arn)});
    request_context_finish(out);
}

/* Returns true if the key's policy lets CloudWatch Logs use the key for its callers. */
static bool allows_service(const struct access_question *q, const char *service)
{
    const struct policy *p = map_resource_policy(q->carries);
    const struct policy_request request = {.action = q->action,
                                           .resource = q->resource,
                                           .principal = "",
                                           .account = "",
                                           .more = q->brings->values,
                                           .n_more = q->brings->n,
                                           .service = service};
    return p != NULL && policy_judge(p, &request, NULL) == POLICY_ALLOWS;
}

/* Evaluates the use of a key for the stream `s`. Without `needs_allow`, only a Deny refuses it. */
static int evaluate_key(struct key_use *x, const struct cluster_key *k, const struct map_stream *s,
                        bool needs_allow)
{
    const struct rights *r = x->r;
    char service[SERVICE_NAME_SIZE], arn[RIGHTS_ARN_MAX];
    format_key_arn(r, k, arn);
    struct request_context brings;
    describe_use(r, s, service, &brings);
    struct caller caller = *x->caller;
    const struct access_question q = {.caller = &caller,
                                      .action = x->action,
                                      .resource = arn,
                                      .account = k->account,
                                      .carries = &k->resource,
                                      .brings = &brings,
                                      .now_ms = r->now_ms};
    if (is_log_group(s)) {
        needs_allow = has_enforced_policy(r, k) && !allows_service(&q, service);
    }
    bool lasting = true;
    int code = SLUICE_E_DENIED;
    if (caller.job[0] == '\0' || job_role_select(r, x->action, &caller, x->err)) {
        code = needs_allow ? job_tags_allows(r->access, r->map, &q, &lasting, x->err)
                           : access_resource_denies(r->access, &q, q.carries, &lasting, x->err);
    }
    if (code == SLUICE_E_OK && !needs_allow) {
        code = access_identity_denies(r->access, &q, &lasting, x->err);
    }
    request_context_deinit(&brings);
    x->lasting = x->lasting && lasting;
    if (code != SLUICE_E_OK) {
        snprintf(x->asked->action, sizeof x->asked->action, "%s", x->action);
        memcpy(x->asked->resource, arn, sizeof arn);
    }
    return code;
}

/* The cluster's own key needs no permission, and a deleted key opens nothing. */
static int check_key(struct key_use *x, const uint8_t id[16])
{
    const struct cluster_key *k = cluster_keys_find(x->r->map->keys, id);
    if (k == NULL || k->own) {
        return SLUICE_E_OK;
    }
    bool needs_allow = access_strict_keys(x->r->access) || has_enforced_policy(x->r, k);
    int code = evaluate_key(x, k, x->stream, needs_allow);
    struct map_stream original;
    memcpy(original.account, x->stream->account, sizeof original.account);
    for (unsigned i = 0; code == SLUICE_E_OK && map_origins_get_name(x->stream, i, original.name);
         i++) {
        code = evaluate_key(x, k, &original, false);
    }
    return code;
}

/* A view's table is encrypted with only one of the keys of its sources. */
static int check_source_keys(struct key_use *x)
{
    size_t n;
    const struct map_stream **origins = map_view_list_origins(x->r->map, x->stream, &n);
    int code = SLUICE_E_OK;
    for (size_t i = 0; i < n && code == SLUICE_E_OK; i++) {
        uint8_t id[16];
        if (origins[i]->key_name != NULL && memcmp(origins[i]->key, x->stream->key, 16) != 0) {
            code = check_key(x, origins[i]->key);
        }
        for (unsigned k = 0; code == SLUICE_E_OK && map_origins_get_key(origins[i], k, id); k++) {
            code = check_key(x, id);
        }
    }
    free(origins);
    return code;
}

int rights_stream_key(const struct rights *r, const struct caller *caller, bool write,
                      const struct map_stream *s, bool *lasting, struct rights_asked *asked,
                      char why[ERR_MAX])
{
    static const uint8_t none[sizeof s->key];
    if (caller_may_all(caller)) {
        return SLUICE_E_OK;
    }
    struct key_use x = {r,     caller, write ? "kms:GenerateDataKey" : "kms:Decrypt", s, true,
                        asked, NULL};
    x.err = why;
    int code = memcmp(s->key, none, sizeof none) != 0 ? check_key(&x, s->key) : SLUICE_E_OK;
    if (code == SLUICE_E_OK && !write && map_stream_is_owned_view(s) &&
        r->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS) {
        code = check_source_keys(&x);
    }
    if (lasting != NULL) {
        *lasting = *lasting && x.lasting;
    }
    return code;
}

/* A query has its source's key, and its permission is checked when it reads the source. */
const struct map_stream *key_rights_find_subject(const struct rights *r,
                                                 const struct caller *caller,
                                                 const struct map_stream *s)
{
    if (internal_stream_is(s->name, INTERNAL_DEAD_LETTERS) || /* likewise a reader's */
        (internal_stream_is(s->name, INTERNAL_QUERY_ROWS) &&
         acting_owns_stream(caller, s->account, s->name)) ||
        map_view_is_written_by(s, caller->account, caller->job)) {
        return NULL;
    }
    const struct map_stream *source = map_copy_source(r->map, s->account, s->name);
    return source != NULL ? source : s;
}

int key_rights_check_batch(const struct rights *r, const struct caller *caller,
                           const struct map_stream *s, const uint8_t key[16],
                           struct rights_asked *asked, char err[ERR_MAX])
{
    s = r->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS ? key_rights_find_subject(r, caller, s) : NULL;
    if (s == NULL || (!is_log_group(s) && memcmp(key, s->key, sizeof s->key) == 0)) {
        return SLUICE_E_OK;
    }
    struct key_use x = {r, caller, "kms:Decrypt", s, true, asked, NULL};
    x.err = err;
    return check_key(&x, key);
}

bool key_rights_avoid_lockout(const struct rights *r, const struct caller *caller,
                              const struct cluster_key *key)
{
    if (!has_enforced_policy(r, key)) {
        return true;
    }
    char arn[RIGHTS_ARN_MAX];
    format_key_arn(r, key, arn);
    const struct access_question q = {.caller = caller,
                                      .action = "kms:PutKeyPolicy",
                                      .resource = arn,
                                      .account = key->account,
                                      .carries = &key->resource,
                                      .now_ms = r->now_ms,
                                      .key_rule = KEY_RULE_EXACT};
    return access_allows(r->access, &q, NULL, NULL) == SLUICE_E_OK;
}

int key_rights_check_replacement(const struct rights *r, const struct caller *caller,
                                 const struct map_stream *s, char err[ERR_MAX])
{
    struct rights_asked asked;
    return has_enforced_policy(r, cluster_keys_find(r->map->keys, s->key))
               ? rights_stream_key(r, caller, false, s, NULL, &asked, err)
               : SLUICE_E_OK;
}
