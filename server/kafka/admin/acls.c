/* CreateAcls, DescribeAcls and DeleteAcls. The controller authorizes and stores the changes of each
 * user and principal separately. Filters run on this lane, once it has all that the controller's
 * leader has. */
#include <stdlib.h>

#include "server/access/kafka_acls.h"
#include "server/kafka/admin/acl_search.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/handlers.h"
#include "server/kafka/identities.h"
#include "server/kafka/principal_rules.h"

enum {
    CREATIONS_MAX = 10000,       /* as in Kafka */
    CHANGE_BYTES_MAX = 96 << 10, /* so that the audit log has every binding of a change */
    BINDING_WORDS_BYTES = 64
};

struct acl_outcome {
    int16_t error;
    const char *message;
};

/* Tools recognize Kafka's wording for a cluster without ACLs. */
static struct acl_outcome check_available(const struct kafka_call *call)
{
    if (caller_may_all(call->caller)) {
        return (struct acl_outcome){KAFKA_E_SECURITY_DISABLED,
                                    "No Authorizer is configured: ACLs need auth = on"};
    }
    if (call->lane->map->level < FEATURE_LEVEL_KAFKA_ACLS) {
        return (struct acl_outcome){KAFKA_E_SECURITY_DISABLED,
                                    "No Authorizer is configured: ACLs need feature level 16; "
                                    "finish the cluster's upgrade"};
    }
    return (struct acl_outcome){0};
}

/* ---- changes ---- */

static int compare_by_user(const void *a, const void *b)
{
    const struct acl_binding *const *x = a, *const *y = b;
    int order = strcmp((*x)->user, (*y)->user);
    return order != 0 ? order : strcmp((*x)->acl->principal, (*y)->acl->principal);
}

/* Returns a batch that applies a change to the selected bindings. */
static struct admin_batch *plan_changes(struct kafka_call *call, Sluice__AccessChange__Kind kind,
                                        struct acl_binding *bindings, size_t n_bindings)
{
    struct acl_binding **sorted = kafka_call_alloc(call, n_bindings * sizeof(struct acl_binding *));
    size_t n = 0, n_changes = 0, bytes = 0;
    for (size_t i = 0; i < n_bindings; i++) {
        sorted[n] = &bindings[i];
        n += bindings[i].selected;
    }
    qsort(sorted, n, sizeof(struct acl_binding *), compare_by_user);
    Sluice__KafkaAcl **acls = kafka_call_alloc(call, n * sizeof(Sluice__KafkaAcl *));
    Sluice__AccessChange **changes = kafka_call_alloc(call, n * sizeof(Sluice__AccessChange *)),
                         *m = NULL;
    for (size_t i = 0; i < n; i++) {
        if (m == NULL || compare_by_user(&sorted[i - 1], &sorted[i]) != 0 ||
            bytes > CHANGE_BYTES_MAX) {
            m = changes[n_changes++] = kafka_call_alloc(call, sizeof *m);
            sluice__access_change__init(m);
            m->kind = kind;
            m->user = (char *)sorted[i]->user;
            m->acls = &acls[i];
            bytes = 0;
        }
        m->acls[m->n_acls++] = sorted[i]->acl;
        bytes += sluice__kafka_acl__get_packed_size(sorted[i]->acl) + BINDING_WORDS_BYTES;
    }
    struct admin_batch *batch = admin_batch_new(call, n_changes);
    for (size_t i = 0; i < n_changes; i++) {
        batch->items[i].state = changes[i];
        for (size_t k = 0; k < changes[i]->n_acls; k++) {
            (*sorted++)->change = &batch->items[i];
        }
    }
    return batch;
}

static void on_acls_changed(struct kafka_call *call, const struct kafka_control_result *r,
                            void *item)
{
    if (r->code == SLUICE_E_DENIED) {
        admin_item_finish(item, KAFKA_E_CLUSTER_AUTHORIZATION_FAILED, r->message);
    } else {
        admin_item_control_done(call, r, item);
    }
}

static void send_change(struct admin_item *item)
{
    kafka_call_control(item->call, FRAME_ACCESS_CHANGE, item->state, on_acls_changed, item);
}

/* ---- CreateAcls ---- */

static Sluice__KafkaAcl *read_creation(struct kafka_call *call,
                                       const struct kafka_create_acls_request_acl_creation *c)
{
    Sluice__KafkaAcl *acl = kafka_call_alloc(call, sizeof *acl);
    sluice__kafka_acl__init(acl);
    acl->resource_type = (uint8_t)c->resource_type;
    acl->name = (char *)c->resource_name;
    acl->pattern_type = (uint8_t)c->resource_pattern_type;
    acl->principal = (char *)c->principal;
    acl->host = (char *)c->host;
    acl->operation = (uint8_t)c->operation;
    acl->permission = (uint8_t)c->permission_type;
    return acl;
}

/* Finds the user that the principal stands for. Returns NULL, or why the binding is invalid. */
static const char *resolve_binding(struct kafka_call *call, struct acl_binding *b)
{
    char mapped[KAFKA_PRINCIPAL_SIZE], err[ERR_MAX];
    b->user = b->acl->principal + strnlen(b->acl->principal, strlen(ACL_USER_PREFIX));
    if (strchr(b->user, '=') != NULL &&
        kafka_principal_map(call->lane->settings.kafka_principal_rules, b->user, mapped, err) &&
        strcmp(mapped, b->user) != 0) {
        b->user = kafka_name_in_account(call->lane, kafka_call_strdup(call, mapped), call->account);
    }
    return b->user != NULL ? kafka_acl_check(b->acl, b->user)
                           : "kafka-principal-rules maps the subject to a user of another "
                             "account, and ACLs apply only to the caller's account";
}

static void report_created_acls(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    const struct acl_binding *bindings = batch->state;
    struct kafka_create_acls_response *response = call->response;
    for (int32_t i = 0; i < response->n_results; i++) {
        if (bindings[i].selected) {
            response->results[i].error_code = bindings[i].change->error;
            response->results[i].error_message = bindings[i].change->message;
        }
    }
}

void kafka_handle_create_acls(struct kafka_call *call)
{
    const struct kafka_create_acls_request *request = call->request;
    struct kafka_create_acls_response *response = call->response;
    size_t n = (size_t)request->n_creations;
    struct acl_binding *bindings = kafka_call_alloc(call, n * sizeof *bindings);
    const struct acl_outcome too_many = {KAFKA_E_POLICY_VIOLATION,
                                         "a request can create at most 10000 ACLs"};
    const struct acl_outcome of_all = n > CREATIONS_MAX ? too_many : check_available(call);
    KAFKA_ARRAY(call, response, results, n);
    for (size_t i = 0; i < n; i++) {
        struct acl_binding *b = &bindings[i];
        struct acl_outcome refusal = of_all;
        if (refusal.error == 0) {
            b->acl = read_creation(call, &request->creations[i]);
            refusal = (struct acl_outcome){KAFKA_E_INVALID_REQUEST, resolve_binding(call, b)};
            b->selected = refusal.message == NULL;
        }
        response->results[i].error_code = refusal.error;
        response->results[i].error_message = refusal.message;
    }
    plan_changes(call, SLUICE__ACCESS_CHANGE__KIND__ACLS_ADD, bindings, n)->state = bindings;
    admin_batch_run(call, send_change, report_created_acls);
}

/* ---- searching ---- */

/* Authorizes a search, and waits for the current bindings. `done` calls check_confirmation(). */
static void confirm_bindings(struct kafka_call *call, kafka_control_done done)
{
    Sluice__AccessList m = SLUICE__ACCESS_LIST__INIT;
    m.acl_version = true;
    if (check_available(call).error != 0) {
        done(call, NULL, NULL);
    } else {
        kafka_call_control(call, FRAME_ACCESS_LIST, &m.base, done, NULL);
    }
}

static struct acl_outcome check_confirmation(struct kafka_call *call,
                                             const struct kafka_control_result *r)
{
    if (r == NULL) {
        return check_available(call);
    }
    if (r->code == SLUICE_E_DENIED) {
        return (struct acl_outcome){KAFKA_E_CLUSTER_AUTHORIZATION_FAILED,
                                    kafka_call_strdup(call, r->message)};
    }
    const Sluice__AccessListReply *reply = (const Sluice__AccessListReply *)r->reply;
    if (reply == NULL || access_version(call->lane->access) < reply->map_version) {
        return (struct acl_outcome){KAFKA_E_REQUEST_TIMED_OUT,
                                    "cannot get the current ACLs from the controller's leader"};
    }
    return (struct acl_outcome){0};
}

static struct acl_outcome run_filter(struct acl_search *s,
                                     const struct kafka_delete_acls_request_filter *f)
{
    const char *reason = acl_search_run(s, f);
    return (struct acl_outcome){reason != NULL ? KAFKA_E_INVALID_REQUEST : KAFKA_E_NONE, reason};
}

/* ---- DescribeAcls ---- */

static void list_matches(struct kafka_call *call, const struct acl_search *s)
{
    struct kafka_describe_acls_response *response = call->response;
    struct kafka_describe_acls_response_resource *out = NULL;
    struct kafka_describe_acls_response_acl_description *all =
        kafka_call_alloc(call, s->n_matches * sizeof *all);
    KAFKA_ARRAY(call, response, resources, s->n_matches);
    response->n_resources = 0;
    for (size_t i = 0; i < s->n_matches; i++) {
        const Sluice__KafkaAcl *acl = s->matches[i]->acl;
        const struct kafka_describe_acls_response_resource own = {
            (int8_t)acl->resource_type, acl->name, (int8_t)acl->pattern_type, &all[i], 0};
        if (out == NULL || out->resource_type != own.resource_type ||
            out->pattern_type != own.pattern_type ||
            strcmp(out->resource_name, own.resource_name) != 0) {
            out = &response->resources[response->n_resources++];
            *out = own;
        }
        out->acls[out->n_acls++] = (struct kafka_describe_acls_response_acl_description){
            acl->principal, acl->host, (int8_t)acl->operation, (int8_t)acl->permission};
    }
}

static void describe_bindings(struct kafka_call *call, const struct kafka_control_result *r,
                              void *arg)
{
    (void)arg;
    const struct kafka_describe_acls_request *q = call->request;
    struct kafka_describe_acls_response *response = call->response;
    struct acl_outcome outcome = check_confirmation(call, r);
    if (outcome.error == 0) {
        const struct kafka_delete_acls_request_filter filter = {
            q->resource_type_filter, q->resource_name_filter, q->pattern_type_filter,
            q->principal_filter,     q->host_filter,          q->operation,
            q->permission_type};
        struct acl_search search;
        acl_search_init(&search, call);
        outcome = run_filter(&search, &filter);
        list_matches(call, &search);
    }
    response->error_code = outcome.error;
    response->error_message = outcome.message;
    kafka_call_respond(call);
}

void kafka_handle_describe_acls(struct kafka_call *call)
{
    confirm_bindings(call, describe_bindings);
}

/* ---- DeleteAcls ---- */

struct acl_deletion {
    struct access *access;          /* owns the bindings */
    struct acl_binding **matches[]; /* of each filter */
};

static void release_deletion(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    const struct acl_deletion *deletion = batch->state;
    access_unref(deletion->access);
}

static void report_deleted_acls(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    const struct acl_deletion *deletion = batch->state;
    struct kafka_delete_acls_response *response = call->response;
    for (int32_t i = 0; i < response->n_filter_results; i++) {
        struct kafka_delete_acls_response_filter_result *out = &response->filter_results[i];
        for (int32_t k = 0; k < out->n_matching_acls; k++) {
            const struct admin_item *change = deletion->matches[i][k]->change;
            const Sluice__KafkaAcl *acl = deletion->matches[i][k]->acl;
            out->matching_acls[k] = (struct kafka_delete_acls_response_matching_acl){
                change->error, change->message,           (int8_t)acl->resource_type,
                acl->name,     (int8_t)acl->pattern_type, acl->principal,
                acl->host,     (int8_t)acl->operation,    (int8_t)acl->permission};
            if (change->error != 0) { /* some clients check only the filter's error */
                out->error_code = change->error;
                out->error_message = change->message;
            }
        }
    }
}

static void delete_bindings(struct kafka_call *call, const struct kafka_control_result *r,
                            void *arg)
{
    (void)arg;
    const struct kafka_delete_acls_request *request = call->request;
    struct kafka_delete_acls_response *response = call->response;
    size_t n = (size_t)request->n_filters;
    struct acl_deletion *deletion = kafka_call_alloc(call, sizeof *deletion + n * sizeof(void *));
    const struct acl_outcome of_all = check_confirmation(call, r);
    struct acl_search search = {0};
    if (of_all.error == 0) {
        deletion->access = access_ref(call->lane->access);
        acl_search_init(&search, call);
    }
    KAFKA_ARRAY(call, response, filter_results, n);
    for (size_t i = 0; i < n; i++) {
        struct kafka_delete_acls_response_filter_result *out = &response->filter_results[i];
        const struct acl_outcome outcome =
            of_all.error != 0 ? of_all : run_filter(&search, &request->filters[i]);
        out->error_code = outcome.error;
        out->error_message = outcome.message;
        KAFKA_ARRAY(call, out, matching_acls, search.n_matches);
        deletion->matches[i] = kafka_call_alloc(call, search.n_matches * sizeof(void *));
        for (size_t k = 0; k < search.n_matches; k++) {
            deletion->matches[i][k] = search.matches[k];
            search.matches[k]->selected = true;
        }
    }
    plan_changes(call, SLUICE__ACCESS_CHANGE__KIND__ACLS_REMOVE, search.bindings, search.n)->state =
        deletion;
    call->cleanup = release_deletion;
    admin_batch_run(call, send_change, report_deleted_acls);
}

void kafka_handle_delete_acls(struct kafka_call *call)
{
    confirm_bindings(call, delete_bindings);
}
