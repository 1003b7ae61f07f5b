/* The native request KAFKA_GROUP_CHANGE. It takes the steps of Kafka's own tool: a reset finds the
 * offsets and sends OffsetCommit without a generation, and a deletion sends DeleteGroups.
 * A start of the kind AT_OFFSET resets only the partition in its `shard`. */
#include "proto/unpack.h"
#include "proto/utf8.h"
#include "server/front/front.h"
#include "server/partition/partition_offsets.h"
#include "server/kafka/fetch/time_search.h"
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/summary.h"
#include "server/shard/request.h"

enum {
    COMMIT_VERSION = 8,
    DELETE_VERSION = 2,
    RESET_PARTITIONS_MAX = 20000, /* so that the reply fits a frame */
    RETRY_AFTER_MS = 100
};

struct kafka_group_change {
    struct kafka_group_exchange exchange;
    struct request *request;
    Sluice__KafkaGroupChange *message;
    struct arena arena;

    struct caller node;
    Sluice__KafkaGroups describe;
    struct kafka_offset_commit_request commit;
    uint8_t (*stream_ids)[16]; /* of the commit's topics */
    size_t n_partitions;
    int32_t topic, partition; /* whose offset is being found */
    struct time_search search;
    struct env_timer search_timeout;
    int64_t end; /* the result if the search finds no record */
};

static void find_next_offset(struct kafka_group_change *c);

static void free_change(struct kafka_group_change *c)
{
    time_search_cancel(&c->search);
    env_timer_close(&c->search_timeout);
    kafka_group_exchange_close(&c->exchange);
    front_client_close(c->exchange.client);
    sluice__kafka_group_change__free_unpacked(c->message, NULL);
    arena_deinit(&c->arena);
    free(c);
}

static void fail_change(struct kafka_group_change *c, int code, const char *message)
{
    request_error(c->request, code, message, 0, RETRY_AFTER_MS);
    free_change(c);
}

static void send_reply(struct kafka_group_change *c)
{
    Sluice__KafkaGroupChangeReply reply = SLUICE__KAFKA_GROUP_CHANGE_REPLY__INIT;
    reply.partitions = kafka_array_new(&c->arena, NULL, sizeof(void *), c->n_partitions);
    for (int32_t i = 0; i < c->commit.n_topics; i++) {
        const struct kafka_offset_commit_request_topic *topic = &c->commit.topics[i];
        for (int32_t k = 0; k < topic->n_partitions; k++) {
            Sluice__KafkaGroupPartition *out = kafka_array_new(&c->arena, NULL, sizeof *out, 1);
            sluice__kafka_group_partition__init(out);
            out->stream = kafka_message_string(topic->name);
            out->partition = (uint32_t)topic->partitions[k].partition_index;
            out->offset = topic->partitions[k].committed_offset;
            reply.partitions[reply.n_partitions++] = out;
        }
    }
    request_answer(c->request, FRAME_KAFKA_GROUP_CHANGE_REPLY, &reply);
    free_change(c);
}

/* ---- the coordinator ---- */

static int16_t find_first_error(const struct kafka_group_exchange *x)
{
    if (x->api->key == KAFKA_API_DELETE_GROUPS) {
        const struct kafka_delete_groups_response *r = x->response;
        sluice_assert(r->n_results == 1);
        return r->results->error_code;
    }
    const struct kafka_offset_commit_response *r = x->response;
    for (int32_t i = 0; i < r->n_topics; i++) {
        for (int32_t k = 0; k < r->topics[i].n_partitions; k++) {
            if (r->topics[i].partitions[k].error_code != 0) {
                return r->topics[i].partitions[k].error_code;
            }
        }
    }
    return 0;
}

static int translate_error(int16_t error, const char **message)
{
    switch (error) {
    case 0:
        return 0;
    case KAFKA_E_GROUP_ID_NOT_FOUND:
        *message = KAFKA_NO_SUCH_GROUP;
        return SLUICE_E_NOT_FOUND;
    case KAFKA_E_NON_EMPTY_GROUP:
    case KAFKA_E_UNKNOWN_MEMBER_ID:
        *message = "the group has members: stop its consumers first";
        return SLUICE_E_IN_USE;
    case KAFKA_E_INVALID_COMMIT_OFFSET_SIZE:
        *message = "not all offsets were reset, because the group's coordinator is full";
        return SLUICE_E_LIMIT;
    default:
        *message = "not all offsets were reset, because streams or permissions changed meanwhile";
        return SLUICE_E_CONFLICT;
    }
}

static void on_changed(struct kafka_group_exchange *x, int code)
{
    struct kafka_group_change *c = container_of(x, struct kafka_group_change, exchange);
    const char *failure = NULL;
    if (code != 0) {
        failure = x->error != NULL ? x->error : sluice_error_text(code);
    } else {
        code = translate_error(find_first_error(x), &failure);
    }
    if (x->api->key == KAFKA_API_OFFSET_COMMIT) { /* the coordinator audits deletions */
        kafka_group_audit_change(&x->caller, KAFKA_GROUP_RESET, c->message->group,
                                 c->message->stream, failure);
    }
    if (code != 0) {
        fail_change(c, code, failure);
    } else {
        send_reply(c);
    }
}

static void start_exchange(struct kafka_group_change *c,
                           void (*done)(struct kafka_group_exchange *x, int code))
{
    kafka_group_exchange_close(&c->exchange);
    c->exchange.done = done;
    int code = kafka_group_exchange_start(&c->exchange);
    if (code != 0) {
        fail_change(c, code, NULL);
    }
}

static void send_change(struct kafka_group_change *c, int key, int16_t version, const void *request)
{
    struct kafka_group_exchange *x = &c->exchange;
    x->query = NULL;
    x->api = kafka_api_find(key);
    x->version = version;
    x->request = request;
    x->response = kafka_array_new(&c->arena, x->api->response, x->api->response->size, 1);
    start_exchange(c, on_changed);
}

static void set_caller(struct kafka_group_change *c, const struct caller *caller)
{
    struct lane *l = c->request->home;
    kafka_group_exchange_close(&c->exchange);
    front_client_close(c->exchange.client);
    c->exchange.caller = (struct kafka_group_caller){l, caller, c->message->account};
    c->exchange.client = front_client_open_for_lane(l, caller, c->message->account);
}

static void start_delete(struct kafka_group_change *c)
{
    struct kafka_delete_groups_request *q = kafka_array_new(&c->arena, NULL, sizeof *q, 1);
    KAFKA_ARENA_ARRAY(&c->arena, q, groups_names, 1);
    q->groups_names[0] = c->message->group;
    send_change(c, KAFKA_API_DELETE_GROUPS, DELETE_VERSION, q);
}

/* ---- resetting ---- */

/* Such a reset names one partition of one stream. */
static bool sets_offset(const struct kafka_group_change *c)
{
    return c->message->start->kind == SLUICE__POSITION__KIND__AT_OFFSET;
}

static uint32_t current_partition(const struct kafka_group_change *c)
{
    return sets_offset(c) ? c->message->start->shard : (uint32_t)c->partition;
}

static void add_offset(struct kafka_group_change *c, int code, int64_t offset)
{
    if (code != 0 || c->request->home->stopping) {
        bool permanent = code != 0 && sluice_error_retry(code) == SLUICE_RETRY_NEVER;
        fail_change(c, permanent ? code : SLUICE_E_NOT_READY, NULL);
        return;
    }
    struct kafka_offset_commit_request_partition *p =
        &c->commit.topics[c->topic].partitions[c->partition];
    p->partition_index = (int32_t)current_partition(c);
    c->partition++;
    p->committed_offset = offset;
    p->committed_metadata =
        (struct kafka_bytes){c->message->metadata.data, c->message->metadata.len};
    find_next_offset(c);
}

static void on_time_found(struct time_search *search, int code)
{
    struct kafka_group_change *c = container_of(search, struct kafka_group_change, search);
    env_timer_close(&c->search_timeout);
    add_offset(c, code, search->offset >= 0 ? search->offset : c->end);
}

static void on_search_timeout(struct env_timer *timer)
{
    fail_change(container_of(timer, struct kafka_group_change, search_timeout), SLUICE_E_NOT_READY,
                "no offset was reset, because the search by time took too long");
}

static void on_offsets(const struct kafka_offsets *result, void *user)
{
    struct kafka_group_change *c = user;
    struct lane *l = c->request->home;
    const Sluice__Position *start = c->message->start;
    if (result->code == 0 && sets_offset(c) && start->offset > (uint64_t)result->limit) {
        fail_change(c, SLUICE_E_INVALID, "the offset is past the end of the partition");
    } else if (sets_offset(c)) {
        add_offset(c, result->code, (int64_t)start->offset);
    } else if (result->code != 0 || start->kind != SLUICE__POSITION__KIND__AT_TIME) {
        bool latest = start->kind == SLUICE__POSITION__KIND__LATEST;
        add_offset(c, result->code, latest ? result->end : result->start);
    } else if (env_timer_init(l->env, &c->search_timeout, on_search_timeout) != 0) {
        fail_change(c, SLUICE_E_MEMORY, NULL);
    } else {
        const struct partition_link link = partition_link_make(
            l, c->exchange.client, c->stream_ids[c->topic], (uint32_t)c->partition);
        c->end = result->end;
        env_timer_start_ms(&c->search_timeout, FRONT_SHARD_TIMEOUT_MS);
        (c->message->arrival_ms != 0 ? time_search_start_by_arrival : time_search_start)(
            &c->search, &link, (int64_t)min_u64(start->time_ms, INT64_MAX), on_time_found);
    }
}

static void find_next_offset(struct kafka_group_change *c)
{
    while (c->topic < c->commit.n_topics &&
           c->partition == c->commit.topics[c->topic].n_partitions) {
        c->topic++;
        c->partition = 0;
    }
    if (c->topic == c->commit.n_topics) {
        send_change(c, KAFKA_API_OFFSET_COMMIT, COMMIT_VERSION, &c->commit);
        return;
    }
    const struct kafka_offsets_request request = {.stream_id = c->stream_ids[c->topic],
                                                  .partition = current_partition(c),
                                                  .kind = KAFKA_OFFSETS_RANGE,
                                                  .stable = true};
    kafka_offsets_query(c->request->home, c->exchange.client, &request, on_offsets, c);
}

static int add_stream(struct kafka_group_change *c, size_t index, const char *name,
                      const char **message)
{
    const struct kafka_group_caller *caller = &c->exchange.caller;
    if (!kafka_group_passes_check(caller, KAFKA_CHECK_TOPIC, name)) {
        *message = "resetting a group needs permission to read the stream";
        return SLUICE_E_DENIED;
    }
    const struct map_stream *s = cluster_map_stream(caller->lane->map, caller->account, name);
    if (s == NULL || map_stream_hidden(s) || s->status == STREAM_DELETING) {
        *message = "no such stream";
        return SLUICE_E_NOT_FOUND;
    }
    if (sets_offset(c) && current_partition(c) >= s->n_partitions) {
        *message = "the stream has no such partition";
        return SLUICE_E_INVALID;
    }
    uint32_t n_partitions = sets_offset(c) ? 1 : s->n_partitions;
    c->n_partitions += n_partitions;
    if (c->n_partitions > RESET_PARTITIONS_MAX) {
        *message = "the group has too many partitions: reset one stream at a time";
        return SLUICE_E_LIMIT;
    }
    struct kafka_offset_commit_request_topic *topic = &c->commit.topics[index];
    char *copy = kafka_array_new(&c->arena, NULL, 1, sizeof s->name);
    topic->name = memcpy(copy, s->name, sizeof s->name);
    KAFKA_ARENA_ARRAY(&c->arena, topic, partitions, n_partitions);
    memcpy(c->stream_ids[index], s->id, sizeof s->id);
    return 0;
}

static void reset_streams(struct kafka_group_change *c, char *const *names, size_t n)
{
    kafka_init(&kafka_offset_commit_request_type, &c->commit);
    c->commit.group_id = c->message->group;
    KAFKA_ARENA_ARRAY(&c->arena, &c->commit, topics, n);
    c->stream_ids = kafka_array_new(&c->arena, NULL, sizeof *c->stream_ids, n);
    for (size_t i = 0; i < n; i++) {
        const char *message;
        int code = add_stream(c, i, names[i], &message);
        if (code != 0) {
            fail_change(c, code, message);
            return;
        }
    }
    find_next_offset(c);
}

static void fail_missing_group(struct kafka_group_change *c)
{
    static const char advice[] = KAFKA_NO_SUCH_GROUP ": check its name, or use --create";
    bool can_create = c->message->stream[0] != '\0';
    fail_change(c, SLUICE_E_NOT_FOUND, can_create ? advice : KAFKA_NO_SUCH_GROUP);
}

static void on_described(struct kafka_group_exchange *x, int code)
{
    struct kafka_group_change *c = container_of(x, struct kafka_group_change, exchange);
    if (code != 0) {
        fail_change(c, code, x->error);
    } else if (x->groups->n_groups == 0) {
        fail_missing_group(c);
    } else if (c->message->stream[0] != '\0') {
        set_caller(c, c->request->caller);
        reset_streams(c, &c->message->stream, 1);
    } else if (x->groups->groups[0]->n_streams == 0) {
        fail_change(c, SLUICE_E_INVALID,
                    "the group has no offsets in a stream that the caller may read: name a stream");
    } else {
        reset_streams(c, x->groups->groups[0]->streams, x->groups->groups[0]->n_streams);
    }
}

/* ---- the request ---- */

static const char *find_invalid_field(const Sluice__KafkaGroupChange *m)
{
    size_t len = strlen(m->group);
    if (len == 0 || len > KAFKA_GROUP_NAME_MAX || !utf8_valid(m->group, len)) {
        return "a group's name must have 1 to 400 bytes of UTF-8";
    }
    if (m->change == SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE) {
        return m->stream[0] != '\0' ? "a deletion removes the whole group: omit the stream" : NULL;
    }
    if (m->change != SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET) {
        return "the change must be RESET or DELETE";
    }
    if (m->metadata.len > KAFKA_GROUP_METADATA_MAX) {
        return "an offset's metadata must not exceed 4,096 bytes";
    }
    if (m->arrival_ms != 0) {
        return m->start != NULL ? "a reset takes either start or arrival_ms" : NULL;
    }
    if (m->start != NULL && m->start->kind == SLUICE__POSITION__KIND__AT_OFFSET) {
        return m->stream[0] == '\0' ? "a reset to an offset needs a stream" : NULL;
    }
    bool valid = m->start != NULL && (m->start->kind == SLUICE__POSITION__KIND__TRIM_HORIZON ||
                                      m->start->kind == SLUICE__POSITION__KIND__LATEST ||
                                      m->start->kind == SLUICE__POSITION__KIND__AT_TIME);
    return valid ? NULL : "a reset needs a start: TRIM_HORIZON, LATEST, AT_TIME or AT_OFFSET";
}

static void start_change(struct kafka_group_change *c)
{
    Sluice__KafkaGroupChange *m = c->message;
    struct lane *l = c->request->home;
    if (m->arrival_ms != 0 && m->start == NULL) {
        m->start = xmalloc(sizeof *m->start);
        sluice__position__init(m->start);
        m->start->kind = SLUICE__POSITION__KIND__AT_TIME;
        m->start->time_ms = m->arrival_ms;
    }
    c->exchange =
        (struct kafka_group_exchange){.slot = kafka_group_slot(m->group), .arena = &c->arena};
    set_caller(c, c->request->caller);
    bool has_stream = m->stream[0] != '\0';
    if (has_stream && (m->create || l->map->level < FEATURE_LEVEL_SAFE_DEFAULTS)) {
        reset_streams(c, &m->stream, 1);
    } else if (kafka_group_stream(l->map, m->account, c->exchange.slot) == NULL) {
        fail_missing_group(c);
    } else if (m->change == SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE) {
        start_delete(c);
    } else {
        if (has_stream) { /* only its existence matters, and the caller need not describe it */
            c->node = (struct caller){.kind = CALLER_NODE, .node = l->node->identity.node_id};
            set_caller(c, &c->node);
        }
        sluice__kafka_groups__init(&c->describe);
        c->describe.group = m->group;
        c->exchange.query = &c->describe;
        start_exchange(c, on_described);
    }
}

void request_kafka_group_change(struct request *r, const struct frame *f)
{
    struct kafka_group_change *c = xcalloc(1, sizeof *c);
    arena_init(&c->arena, SIZE_MAX);
    c->request = r;
    if (f->message_len <= KAFKA_NATIVE_MESSAGE_MAX) {
        c->message =
            sluice__kafka_group_change__unpack(unpack_memory(), f->message_len, f->message);
    }
    if (c->message == NULL) {
        fail_change(c, SLUICE_E_PROTOCOL, "malformed or oversized KafkaGroupChange");
        return;
    }
    request_default_account(r, &c->message->account);
    const char *invalid = find_invalid_field(c->message);
    if (!request_message_allowed(r, &c->message->base)) {
        free_change(c);
    } else if (invalid != NULL) {
        fail_change(c, SLUICE_E_INVALID, invalid);
    } else if (r->home->map == NULL) {
        fail_change(c, SLUICE_E_NOT_READY, "the node has no cluster map yet");
    } else if (r->home->map->level < FEATURE_LEVEL_KAFKA) {
        fail_change(c, SLUICE_E_NOT_SUPPORTED, "Kafka consumer groups need feature level 13");
    } else {
        start_change(c);
    }
}
