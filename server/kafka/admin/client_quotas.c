/* DescribeClientQuotas and AlterClientQuotas: the byte rates of the users of the caller's account,
 * and the default of all users. */
#include "proto/quota_message.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/handlers.h"
#include "server/state/accounts/quota_state.h"

enum { MATCH_NAME, MATCH_DEFAULT, MATCH_ANY };
enum { KEYS = 2 };

static const char *const keys[KEYS] = {
    [QUOTA_BYTES_IN] = "producer_byte_rate", [QUOTA_BYTES_OUT] = "consumer_byte_rate"};

/* The codec passes a float64 as its bits. */
union kafka_float {
    int64_t bits;
    double value;
};

/* ---- describing ---- */

static bool filter_is_valid(const struct kafka_describe_client_quotas_request *request)
{
    bool valid = request->n_components <= 2; /* a user and a client id */
    for (int32_t i = 0; i < request->n_components && valid; i++) {
        int8_t type = request->components[i].match_type;
        valid = type >= MATCH_NAME && type <= MATCH_ANY &&
                (type != MATCH_NAME || request->components[i].match != NULL);
    }
    return valid;
}

/* `user` is NULL for the default. */
static bool filter_matches(const struct kafka_describe_client_quotas_request *request,
                           const char *user)
{
    bool matches = request->n_components > 0 || !request->strict;
    for (int32_t i = 0; i < request->n_components && matches; i++) {
        const struct kafka_describe_client_quotas_request_component_data *c =
            &request->components[i];
        matches = strcmp(c->entity_type, "user") == 0 &&
                  (c->match_type == MATCH_NAME ? user != NULL && strcmp(c->match, user) == 0
                                               : c->match_type == MATCH_ANY || user == NULL);
    }
    return matches;
}

static void describe_entity(struct kafka_call *call, struct quota_subject who)
{
    struct kafka_describe_client_quotas_response *response = call->response;
    const char *user = who.scope == QUOTA_OF_USER ? who.user : NULL;
    const struct quota_values v = quota_state_configured(call->lane->map->access, who);
    if ((v.of[QUOTA_BYTES_IN] | v.of[QUOTA_BYTES_OUT]) == 0 ||
        !filter_matches(call->request, user)) {
        return;
    }
    struct kafka_describe_client_quotas_response_entry_data *out =
        &response->entries[response->n_entries++];
    KAFKA_ARRAY(call, out, entity, 1)->entity_type = "user";
    out->entity->entity_name = user;
    KAFKA_ARRAY(call, out, values, KEYS);
    out->n_values = 0;
    for (size_t k = 0; k < KEYS; k++) {
        if (v.of[k] != 0) {
            const union kafka_float f = {.value = (double)min_u64(v.of[k], INT64_MAX)};
            out->values[out->n_values].key = keys[k];
            out->values[out->n_values++].value = f.bits;
        }
    }
}

static void describe_entities(struct kafka_call *call)
{
    struct kafka_describe_client_quotas_response *response = call->response;
    const struct access_state *s = call->lane->map->access;
    unsigned first = access_state_position(s, ACCESS_QUOTA, call->account, "");
    unsigned end = access_state_position(s, ACCESS_QUOTA, call->account, "~");
    KAFKA_ARRAY(call, response, entries, (int32_t)(end - first + 1));
    response->n_entries = 0;
    describe_entity(call, (struct quota_subject){QUOTA_USER_DEFAULT, "", ""});
    for (unsigned i = first; i < end; i++) {
        struct quota_subject who;
        if (quota_name_parse(call->account, s->objects[i].name, &who) &&
            who.scope == QUOTA_OF_USER) {
            describe_entity(call, who);
        }
    }
}

void kafka_handle_describe_client_quotas(struct kafka_call *call)
{
    const struct kafka_describe_client_quotas_request *request = call->request;
    struct kafka_describe_client_quotas_response *response = call->response;
    bool valid = filter_is_valid(request);
    bool own = valid && request->n_components == 1 &&
               request->components->match_type == MATCH_NAME &&
               filter_matches(request, call->caller->user);
    response->error_message = NULL;
    if (!own && !kafka_call_allowed(call, "sluice:GetClusterStatus", KAFKA_ON_CLUSTER, "")) {
        response->error_code = KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
    } else if (!valid) {
        response->error_code = KAFKA_E_INVALID_REQUEST;
        response->error_message = "the filter has too many components, or an invalid match type";
    } else {
        describe_entities(call);
    }
    kafka_call_respond(call);
}

/* ---- altering ---- */

/* Fills in m->set and m->unset. Returns an error message, or NULL. */
static const char *read_ops(const struct kafka_alter_client_quotas_request_entry_data *entry,
                            Sluice__QuotaChange *m)
{
    struct quota_values set = {0};
    bool seen[KEYS] = {0};
    for (int32_t i = 0; i < entry->n_ops; i++) {
        const struct kafka_alter_client_quotas_request_op_data *op = &entry->ops[i];
        if (op->remove && (strcmp(op->key, "request_percentage") == 0 ||
                           strcmp(op->key, "controller_mutation_rate") == 0)) {
            continue; /* Kafka's other user quotas are never set */
        }
        enum quota_kind k =
            strcmp(op->key, keys[QUOTA_BYTES_IN]) == 0 ? QUOTA_BYTES_IN : QUOTA_BYTES_OUT;
        double rate = (union kafka_float){.bits = op->value}.value;
        if (strcmp(op->key, keys[k]) != 0 || seen[k]) {
            return "only producer_byte_rate and consumer_byte_rate can be changed, each once";
        }
        seen[k] = true;
        if (op->remove) {
            m->unset[m->n_unset++] = (char *)quota_kind_name(k);
        } else if (rate > (double)QUOTA_RATE_MAX) {
            set.of[k] = QUOTA_UNLIMITED;
        } else if (rate >= 1 && (double)(uint64_t)rate >= rate) {
            set.of[k] = (uint64_t)rate;
        } else {
            return "a byte rate must be a whole number above 0";
        }
    }
    *m->set = quota_values_to_message(set);
    return NULL;
}

static void on_altered(struct kafka_call *call, const struct kafka_control_result *r, void *item)
{
    if (r->code == SLUICE_E_DENIED || r->code == SLUICE_E_UNAUTHENTICATED) {
        admin_item_finish(item, KAFKA_E_CLUSTER_AUTHORIZATION_FAILED, r->message);
    } else if (r->code == SLUICE_E_NOT_FOUND) {
        admin_item_finish(item, KAFKA_E_INVALID_REQUEST, r->message);
    } else {
        admin_item_control_done(call, r, item);
    }
}

static void alter_entity(struct admin_item *item)
{
    const struct kafka_alter_client_quotas_request *request = item->call->request;
    const struct kafka_alter_client_quotas_request_entry_data *entry =
        &request->entries[item->index];
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    Sluice__QuotaValues set;
    char *unset[KEYS];
    m.set = &set;
    m.unset = unset;
    m.validate_only = request->validate_only;
    const char *err = entry->n_entity != 1 || strcmp(entry->entity->entity_type, "user") != 0
                          ? "quotas apply to users, not to client ids or addresses"
                          : read_ops(entry, &m);
    if (err != NULL) {
        admin_item_finish(item, KAFKA_E_INVALID_REQUEST, err);
        return;
    }
    if (m.n_unset == 0 && set.bytes_in == 0 && set.bytes_out == 0) {
        admin_item_finish(item, KAFKA_E_NONE, NULL);
        return;
    }
    if (entry->entity->entity_name != NULL) {
        m.user = (char *)entry->entity->entity_name;
    } else {
        m.scope = SLUICE__QUOTA_CHANGE__SCOPE__USER_DEFAULT;
    }
    kafka_call_control(item->call, FRAME_QUOTA_CHANGE, &m.base, on_altered, item);
}

static void report_alterations(struct kafka_call *call)
{
    const struct kafka_alter_client_quotas_request *request = call->request;
    struct kafka_alter_client_quotas_response *response = call->response;
    const struct admin_batch *batch = call->state;
    KAFKA_ARRAY(call, response, entries, request->n_entries);
    for (int32_t i = 0; i < request->n_entries; i++) {
        const struct kafka_alter_client_quotas_request_entry_data *in = &request->entries[i];
        struct kafka_alter_client_quotas_response_entry_data *out = &response->entries[i];
        out->error_code = batch->items[i].error;
        out->error_message = batch->items[i].message;
        KAFKA_ARRAY(call, out, entity, in->n_entity);
        for (int32_t k = 0; k < in->n_entity; k++) {
            out->entity[k].entity_type = in->entity[k].entity_type;
            out->entity[k].entity_name = in->entity[k].entity_name;
        }
    }
}

void kafka_handle_alter_client_quotas(struct kafka_call *call)
{
    const struct kafka_alter_client_quotas_request *request = call->request;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_entries);
    if (!kafka_call_allowed(call, "sluice:ChangeQuotas", KAFKA_ON_CLUSTER, "")) {
        for (size_t i = 0; i < batch->n; i++) {
            batch->items[i].error = KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
        }
    }
    admin_batch_run(call, alter_entity, report_alterations);
}
