/* See topic_lookup.h. */
#include "server/kafka/topic_lookup.h"

#include "proto/kafka_acl.h"
#include "server/kafka/call.h"
#include "server/control/map_confirm.h"
#include "server/kafka/shard_error.h"
#include "server/state/controller_machine.h"
#include "sluice.pb-c.h"

enum { CONFIRMATIONS_MAX = 8, LOOKUP_TIMEOUT_MS = 3000, DESCRIBE_BYTES_MAX = NAME_MAX_LEN + 64 };

struct topic_confirmation {
    struct topic_lookup *lookup;
    struct kafka_topic *topic;
};

struct topic_lookup {
    struct kafka_call *call;
    struct kafka_topic *topics;
    size_t n, next;
    enum kafka_topic_access access;
    struct topic_confirmation confirmations[CONFIRMATIONS_MAX];
    unsigned in_flight;
    uint64_t deadline_ms;
    kafka_topics_cb done;
    void *user;
};

static unsigned choose_operation(const struct kafka_call *call, enum kafka_topic_access access)
{
    static const uint8_t usual[] = {[KAFKA_TOPIC_DESCRIBE] = ACL_DESCRIBE,
                                    [KAFKA_TOPIC_CONFIGS] = ACL_DESCRIBE_CONFIGS,
                                    [KAFKA_TOPIC_OFFSETS] = ACL_DESCRIBE,
                                    [KAFKA_TOPIC_READ] = ACL_READ,
                                    [KAFKA_TOPIC_WRITE] = ACL_WRITE};
    unsigned operation = kafka_api_operation(call->api);
    return operation != ACL_NO_OPERATION ? operation : usual[access];
}

static int authorize_name(const struct kafka_call *call, const char *name,
                          enum kafka_topic_access access, struct rights_asked *asked,
                          char err[ERR_MAX])
{
    static const uint8_t requests[] = {[KAFKA_TOPIC_OFFSETS] = FRAME_POSITION,
                                       [KAFKA_TOPIC_READ] = FRAME_FETCH,
                                       [KAFKA_TOPIC_WRITE] = FRAME_PUT};
    if (caller_may_all(call->caller)) {
        return 0;
    }
    struct rights rights = lane_rights(call->lane);
    rights.kafka_operation = choose_operation(call, access);
    if (access != KAFKA_TOPIC_DESCRIBE && access != KAFKA_TOPIC_CONFIGS) {
        return rights_shard_by_name(&rights, call->caller, requests[access], call->account, name,
                                    asked, err);
    }
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.account = (char *)call->account;
    m.name = (char *)name;
    uint8_t bytes[DESCRIBE_BYTES_MAX];
    sluice_assert(sluice__stream_describe__get_packed_size(&m) <= sizeof bytes);
    size_t len = sluice__stream_describe__pack(&m, bytes);
    return rights_message(&rights, call->caller, FRAME_STREAM_DESCRIBE, bytes, len, asked, err);
}

static bool is_topic(const struct kafka_call *call, const struct map_stream *s)
{
    return s != NULL && !map_stream_hidden(s) && s->status != STREAM_DELETING &&
           strcmp(s->account, call->account) == 0;
}

bool kafka_topic_is_visible(const struct kafka_call *call, const struct map_stream *stream,
                            enum kafka_topic_access access)
{
    struct rights_asked asked;
    char err[ERR_MAX];
    return is_topic(call, stream) && authorize_name(call, stream->name, access, &asked, err) == 0;
}

bool kafka_topic_is_internal(const struct kafka_call *call, const char *name)
{
    return name != NULL && strcmp(name, KAFKA_INTERNAL_TOPIC) == 0 &&
           cluster_map_stream(call->lane->map, call->account, name) == NULL;
}

bool kafka_topic_shows_internal(const struct kafka_call *call, const char *name)
{
    struct rights_asked asked;
    char err[ERR_MAX];
    return kafka_topic_is_internal(call, name) &&
           authorize_name(call, name, KAFKA_TOPIC_DESCRIBE, &asked, err) == 0;
}

/* Sets topic->stream if the map has the topic and the caller has access. Returns the error. */
static int16_t resolve_topic(struct kafka_call *call, struct kafka_topic *topic,
                             enum kafka_topic_access access)
{
    const struct cluster_map *map = call->lane->map;
    const char *name = topic->name;
    topic->stream = NULL;
    if (name != NULL && !topic_name_ok(name)) {
        return KAFKA_E_INVALID_TOPIC_EXCEPTION;
    }
    const struct map_stream *s = name != NULL ? cluster_map_stream(map, call->account, name)
                                              : cluster_map_stream_by_id(map, topic->id);
    if (name == NULL && !is_topic(call, s)) {
        return s != NULL ? KAFKA_E_UNKNOWN_TOPIC_ID : KAFKA_E_LEADER_NOT_AVAILABLE;
    }
    struct rights_asked asked;
    char err[ERR_MAX];
    int code = authorize_name(call, name != NULL ? name : s->name, access, &asked, err);
    if (code == SLUICE_E_DENIED) {
        kafka_call_audit_denial(call, &asked, err);
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    }
    if (s == NULL && kafka_topic_is_internal(call, name)) {
        topic->internal = true;
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    }
    if (s == NULL && (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)) {
        return KAFKA_E_INVALID_TOPIC_EXCEPTION; /* only other APIs can create these */
    }
    if (code != 0 || !is_topic(call, s)) {
        return KAFKA_E_LEADER_NOT_AVAILABLE;
    }
    topic->stream = s;
    memcpy(topic->id, s->id, sizeof topic->id);
    return 0;
}

bool kafka_topic_find(struct kafka_call *call, struct kafka_topic *topic,
                      enum kafka_topic_access access)
{
    topic->error = resolve_topic(call, topic, access);
    if (topic->stream != NULL &&
        (topic->fresh || topic->last_partition >= (int64_t)topic->stream->n_partitions)) {
        topic->stream = NULL;
        topic->error = KAFKA_E_LEADER_NOT_AVAILABLE;
    }
    return topic->error != KAFKA_E_LEADER_NOT_AVAILABLE;
}

static void on_confirmed(int code, void *user);

static void confirm_next(struct topic_confirmation *c)
{
    struct topic_lookup *x = c->lookup;
    struct kafka_call *call = x->call;
    while (x->next < x->n && x->topics[x->next].error != KAFKA_E_LEADER_NOT_AVAILABLE) {
        x->next++;
    }
    if (x->next == x->n || call->canceled || env_now_ms(call->lane->env) >= x->deadline_ms) {
        return;
    }
    c->topic = &x->topics[x->next++];
    /* An unknown id has no name to authorize. The node only refreshes its own map, and the caller
     * is authorized on what that map then contains. */
    const struct caller node = {.kind = CALLER_NODE, .node = call->lane->node->identity.node_id};
    const struct map_question q = {c->topic->name != NULL ? call->caller : &node, call->account,
                                   c->topic->name, c->topic->id};
    x->in_flight++;
    map_confirm_start(call->lane, &q, on_confirmed, c);
}

/* Resolves the topics again, because the map and the policies may have changed. */
static void finish_lookup(struct topic_lookup *x)
{
    for (size_t i = 0; i < x->n; i++) {
        if (x->topics[i].error == 0) {
            x->topics[i].error = resolve_topic(x->call, &x->topics[i], x->access);
        }
    }
    x->done(x->call, x->user);
}

static void on_confirmed(int code, void *user)
{
    struct topic_confirmation *c = user;
    struct topic_lookup *x = c->lookup;
    if (code == 0) {
        c->topic->error = 0;
    } else if (code == SLUICE_E_NOT_FOUND) {
        c->topic->error =
            c->topic->name != NULL ? KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION : KAFKA_E_UNKNOWN_TOPIC_ID;
    } else if (code == SLUICE_E_DENIED) {
        c->topic->error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    } else {
        x->next = x->n; /* the others would fail, too */
    }
    x->in_flight--;
    confirm_next(c);
    if (x->in_flight == 0) {
        finish_lookup(x);
    }
}

void kafka_topics_lookup(struct kafka_call *call, struct kafka_topic *topics, size_t n,
                         enum kafka_topic_access access, kafka_topics_cb done, void *user)
{
    bool resolved = true;
    for (size_t i = 0; i < n; i++) {
        resolved = kafka_topic_find(call, &topics[i], access) && resolved;
    }
    if (resolved || call->canceled) {
        done(call, user);
        return;
    }
    struct topic_lookup *x = kafka_call_alloc(call, sizeof *x);
    *x = (struct topic_lookup){.call = call,
                               .topics = topics,
                               .n = n,
                               .access = access,
                               .deadline_ms = env_now_ms(call->lane->env) + LOOKUP_TIMEOUT_MS,
                               .done = done,
                               .user = user};
    for (unsigned i = 0; i < CONFIRMATIONS_MAX; i++) {
        x->confirmations[i].lookup = x;
        confirm_next(&x->confirmations[i]);
    }
}

void kafka_topic_name_partition(struct kafka_topic *topic, int32_t partition)
{
    topic->last_partition = partition > topic->last_partition ? partition : topic->last_partition;
}

int16_t kafka_topic_read_error(const struct kafka_topic *topic, int32_t partition)
{
    switch (topic->error) {
    case KAFKA_E_NONE:
        return (uint32_t)partition < topic->stream->n_partitions
                   ? KAFKA_E_NONE
                   : KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    case KAFKA_E_LEADER_NOT_AVAILABLE:
    case KAFKA_E_UNKNOWN_TOPIC_ID: /* a new stream may have the name already */
        return KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    case KAFKA_E_INVALID_TOPIC_EXCEPTION:
        return KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    default:
        return topic->error;
    }
}

int16_t kafka_read_error(int code)
{
    int16_t error = kafka_shard_error(code, false);
    if (error == KAFKA_E_NONE || error == KAFKA_E_TOPIC_AUTHORIZATION_FAILED ||
        error == KAFKA_E_KAFKA_STORAGE_ERROR) {
        return error;
    }
    return KAFKA_E_NOT_LEADER_OR_FOLLOWER;
}
