/* Translates between KAFKA_COORDINATE and the operations of a table. */
#include "server/kafka/groups/coordinator_request.h"

#include "proto/unpack.h"
#include "server/access/delegation.h"
#include "server/access/tenant.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/summary.h"

enum { RETRY_AFTER_MS = 50 };

static void free_request(struct kafka_coordinator_request *q)
{
    sluice__kafka_coordinate__free_unpacked(q->message, NULL);
    arena_deinit(&q->op.arena);
    out_free(&q->op.encoded);
    free(q);
}

static bool allows(struct kafka_group_op *op, enum kafka_group_check check, const char *name)
{
    const struct kafka_coordinator_request *q =
        container_of(op, struct kafka_coordinator_request, op);
    return kafka_group_passes_check(&q->caller, check, name);
}

static int decode_body(struct kafka_group_op *op, const Sluice__KafkaCoordinate *m)
{
    const struct kafka_api *api = kafka_api_find((int)m->api_key);
    if (api == NULL || m->api_version < (uint32_t)api->min_version ||
        m->api_version > (uint32_t)api->max_version) {
        return SLUICE_E_NOT_SUPPORTED;
    }
    void *request = kafka_array_new(&op->arena, api->request, api->request->size, 1);
    op->api = api;
    op->version = (int16_t)m->api_version;
    op->request = request;
    op->client_id = m->client_id;
    op->client_host = m->client_host;
    op->map_version = m->map_version;
    const void *body = m->body.len > 0 ? m->body.data : (const uint8_t *)"";
    int code = kafka_decode(api->request, op->version, body, m->body.len, &op->arena, request);
    if (code == 0 && (kafka_group_request_name(api, request) == NULL ||
                      strlen(m->client_id) > INT16_MAX || strlen(m->client_host) > INT16_MAX)) {
        return SLUICE_E_PROTOCOL;
    }
    return code;
}

/* Clients treat a denial as fatal, so a coordinator with older policies does not decide. */
static bool has_current_policies(const struct request *r)
{
    uint64_t front = r->delegation != NULL ? r->delegation->access_version : r->access_version;
    return caller_may_all(r->caller) ||
           (r->at->access != NULL && access_version(r->at->access) >= front);
}

static int validate_request(struct kafka_coordinator_request *q)
{
    const Sluice__KafkaGroups *query = q->message->query;
    if (!has_current_policies(q->native)) {
        return SLUICE_E_NOT_READY;
    }
    if (query != NULL) {
        bool allowed = query->group[0] == '\0' ||
                       kafka_group_allows(&q->caller, KAFKA_GROUP_DESCRIBE, query->group);
        return allowed ? 0 : SLUICE_E_DENIED;
    }
    int code = decode_body(&q->op, q->message);
    if (code == 0 && !kafka_group_allows_request(&q->caller, q->op.api, q->op.request)) {
        return SLUICE_E_DENIED;
    }
    return code;
}

struct kafka_coordinator_request *kafka_coordinator_request_open(struct request *r,
                                                                 const struct map_stream *own)
{
    struct kafka_coordinator_request *q = xcalloc(1, sizeof *q);
    arena_init(&q->op.arena, SIZE_MAX);
    memcpy(q->account, own->account, sizeof q->account);
    q->op.allows = allows;
    q->op.user = tenant_of_caller(r->caller).user;
    q->native = r;
    q->caller = (struct kafka_group_caller){r->at, r->caller, q->account};
    q->message = sluice__kafka_coordinate__unpack(unpack_memory(), r->message_len, r->message);
    int code = q->message != NULL ? validate_request(q) : SLUICE_E_PROTOCOL;
    if (code != 0) {
        free_request(q);
        request_error(r, code, NULL, 0, RETRY_AFTER_MS);
        return NULL;
    }
    return q;
}

/* Returns NULL if the reply exceeds a frame. */
static void *encode_reply(const struct kafka_coordinator_request *q,
                          const Sluice__KafkaCoordinateReply *reply, size_t *len)
{
    return frame_encode(FRAME_KAFKA_COORDINATE_REPLY, q->native->correlation, reply, 0, len);
}

/* A query keeps its whole frame in op.encoded. */
static void apply_query(struct kafka_coordinator_request *q, struct kafka_groups *t)
{
    Sluice__KafkaCoordinateReply reply = SLUICE__KAFKA_COORDINATE_REPLY__INIT;
    Sluice__KafkaGroupsReply groups = SLUICE__KAFKA_GROUPS_REPLY__INIT;
    for (size_t i = 0; i < t->groups.n; i++) { /* a restored topic's offsets may still be parked */
        kafka_group_offsets_prune(t->groups.at[i]);
    }
    kafka_groups_summarize(t, &q->op, q->message->query, &groups);
    for (size_t i = 0; i < groups.n_groups; i++) {
        groups.groups[i]->coordinator = q->caller.lane->node->identity.node_id;
    }
    reply.groups = &groups;
    q->op.encoded.data = encode_reply(q, &reply, &q->op.encoded.len);
    STAILQ_INSERT_TAIL(&t->finished, &q->op, next);
}

void kafka_coordinator_request_apply(struct kafka_coordinator_request *q, struct kafka_groups *t)
{
    const struct lane *l = q->caller.lane;
    if (q->op.api == NULL) {
        apply_query(q, t);
        return;
    }
    env_random(l->env, q->op.random, sizeof q->op.random);
    q->op.access_version = l->access != NULL ? access_version(l->access) : 0;
    kafka_groups_apply(t, &q->op);
}

static void audit_deletion(const struct kafka_coordinator_request *q, int code)
{
    const struct kafka_api *api = q->op.api;
    if (api == NULL || (code != 0 && code != SLUICE_E_UNKNOWN_OUTCOME) ||
        (api->key != KAFKA_API_DELETE_GROUPS && api->key != KAFKA_API_OFFSET_DELETE)) {
        return;
    }
    const char *failure = code != 0          ? sluice_error_text(code)
                          : q->op.error != 0 ? "the group does not exist or has members"
                                             : NULL;
    kafka_group_audit_change(&q->caller, KAFKA_GROUP_DELETE,
                             kafka_group_request_name(api, q->op.request), api->name, failure);
}

static void send_result(struct kafka_coordinator_request *q)
{
    void *frame = q->op.encoded.data;
    size_t len = q->op.encoded.len;
    if (q->op.api == NULL) {
        q->op.encoded = (struct out_buffer){0};
    } else if (frame != NULL) {
        Sluice__KafkaCoordinateReply reply = SLUICE__KAFKA_COORDINATE_REPLY__INIT;
        reply.body = (ProtobufCBinaryData){len, q->op.encoded.data};
        frame = encode_reply(q, &reply, &len);
    }
    if (frame != NULL) {
        request_answer_frame(q->native, 0, frame, len);
    } else {
        request_error(q->native, SLUICE_E_TOO_LARGE, "the group's description exceeds 4 MiB", 0, 0);
    }
}

void kafka_coordinator_request_reply(struct kafka_coordinator_request *q, struct shard *s, int code)
{
    audit_deletion(q, code);
    if (code == 0) {
        send_result(q);
    } else if (code == SLUICE_E_NOT_LEADER) {
        shard_not_leader(s, q->native);
    } else {
        request_error(q->native, code, NULL, 0, RETRY_AFTER_MS);
    }
    free_request(q);
}
