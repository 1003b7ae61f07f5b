/* logs_request.c: the life of a CloudWatch Logs call; see logs_request.h. */
#include "server/aws/logs/logs_request.h"

#include <stdarg.h>
#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/util/json_scan.h"
#include "server/access/log_rights.h"
#include "server/access/request_context.h"
#include "server/lane/traffic.h"

#define UNAVAILABLE "ServiceUnavailableException"

enum { STRUCTURES_MAX = 50000 }; /* each takes far more memory than its bytes in the request */
enum { PAUSE_MS = 20, PAUSES_MAX = 150 }; /* of a request for a group that is being created */

/* ---- responses ---- */

static void end_request(struct call *c)
{
    struct logs_request *q = c->user;
    json_t *input = q->input;
    if (input == NULL) {
        return;
    }
    q->input = NULL;
    env_timer_close(&q->pause);
    if (q->cleanup != NULL) {
        q->cleanup(q);
    }
    free(q->state);
    json_decref(q->output);
    json_decref(input);
}

static void on_call_failed(struct call *c, enum aws_error e, const char *message)
{
    end_request(c);
    call_fail_plain(c, e, message);
}

static void send_output(struct logs_request *q, unsigned status)
{
    char *text = json_dumps(q->output, JSON_COMPACT);
    end_request(q->call);
    call_reply_text(q->call, text != NULL ? status : 500, "application/x-amz-json-1.1", text);
}

void logs_reply(struct logs_request *q)
{
    send_output(q, 200);
}

void logs_fail(struct logs_request *q, const char *exception, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    json_t *message = json_vsprintf(format, args);
    va_end(args);
    json_decref(q->output);
    q->output = json_pack("{s:s, s:o*}", "__type", exception, "message", message);
    send_output(q, strcmp(exception, UNAVAILABLE) == 0 ? 503 : 400);
}

void logs_fail_token(struct logs_request *q)
{
    logs_fail_invalid(q, "The specified nextToken is invalid.");
}

bool logs_check_quota(struct logs_request *q, enum quota_kind direction)
{
    char err[ERR_MAX];
    if (traffic_delay_ms(traffic_of(q->call->k->lane, &q->call->caller), direction, 0, err) == 0) {
        return true;
    }
    logs_fail(q, "ThrottlingException", "Rate exceeded: %s.", err);
    return false;
}

void logs_charge_quota(const struct logs_request *q, enum quota_kind direction, uint64_t bytes)
{
    traffic_charge(traffic_of(q->call->k->lane, &q->call->caller), direction, bytes);
}

void logs_fail_native(struct logs_request *q, int code, const char *message)
{
    message = message[0] != '\0' ? message : sluice_error_text(code);
    switch (code) {
    case SLUICE_E_NOT_FOUND:
        logs_fail(q, "ResourceNotFoundException", "The specified log group does not exist.");
        break;
    case SLUICE_E_EXISTS:
        logs_fail(q, "ResourceAlreadyExistsException", "The specified log group already exists");
        break;
    case SLUICE_E_DENIED:
    case SLUICE_E_KEY_NOT_FOUND:
    case SLUICE_E_KEY_DISABLED:
    case SLUICE_E_KEY_STATE:
        logs_fail(q, "AccessDeniedException", "%s", message);
        break;
    case SLUICE_E_LIMIT:
        logs_fail(q, "LimitExceededException", "%s", message);
        break;
    case SLUICE_E_NOT_ACTIVE:
        logs_fail(q, "OperationAbortedException", "The log group is being changed. Try again.");
        break;
    case SLUICE_E_INVALID:
    case SLUICE_E_NOT_SUPPORTED:
    case SLUICE_E_TIMESTAMP:
        logs_fail_invalid(q, "%s", message);
        break;
    default:
        logs_fail(q, UNAVAILABLE, "%s", message);
    }
}

json_t *logs_format_arn(const struct logs_request *q, const char *group, const char *suffix,
                        const char *stream)
{
    const char *region = call_region(q->call);
    return json_sprintf("arn:%s:logs:%s:%s:log-group:%s%s%s", aws_partition(region), region,
                        q->call->account, group, suffix, stream);
}

/* ---- requests to shards ---- */

/* Returns the client that acts for the caller. It belongs to the call. */
static struct front_client *logs_get_client(struct logs_request *q)
{
    struct call *c = q->call; /* every callback holds it */
    if (c->client == NULL) {
        c->client = call_client_open(c, &c->caller, q->action, q->stream);
    }
    return c->client;
}

static void on_shard_reply(const struct sluice_result *r, void *user)
{
    struct logs_request *q = user;
    if (q->input != NULL) {
        q->then(q, r);
    }
    call_release(q->call);
}

void logs_call_shard(struct logs_request *q, enum frame_kind kind, const ProtobufCMessage *m,
                     const struct sluice_call_options *o, logs_callback then)
{
    struct front_client *client = logs_get_client(q);
    if (client == NULL) {
        return;
    }
    q->then = then;
    int code = front_call(client, kind, m, o, on_shard_reply, q);
    if (code == 0) {
        call_hold(q->call);
    } else {
        logs_fail_native(q, code, "");
    }
}

void logs_call_index(struct logs_request *q, Sluice__Items *m, logs_callback then)
{
    const struct sluice_call_options o = {.stream = q->hidden.index.text,
                                          .timeout_ms = CALL_NATIVE_MS};
    m->fresh = true;
    logs_call_shard(q, FRAME_ITEMS, &m->base, &o, then);
}

void logs_call_position(struct logs_request *q, Sluice__Position *m, logs_callback then)
{
    const struct sluice_call_options o = {.stream = q->hidden.events.text,
                                          .timeout_ms = CALL_NATIVE_MS};
    logs_call_shard(q, FRAME_POSITION, &m->base, &o, then);
}

const void *logs_get_reply(struct logs_request *q, const struct sluice_result *r)
{
    if (r->code != 0) {
        logs_fail_native(q, r->code, r->message);
        return NULL;
    }
    return r->reply;
}

/* ---- dispatch ---- */

static struct span span_of_json(const json_t *string)
{
    return (struct span){json_string_value(string), json_string_length(string)};
}

static void add_request_tags(const struct logs_request *q, struct request_context *context)
{
    json_t *tags = json_object_get(q->input, "tags");
    const json_t *keys =
        q->operation == &logs_untag_group ? tags : json_object_get(q->input, "tagKeys");
    for (void *i = json_object_iter(tags); i != NULL; i = json_object_iter_next(tags, i)) {
        const char *key = json_object_iter_key(i);
        request_context_tag(context, (struct span){key, strlen(key)},
                            span_of_json(json_object_iter_value(i)));
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        request_context_untag(context, span_of_json(json_array_get(keys, i)));
    }
}

static bool authorize_request(struct logs_request *q)
{
    struct call *c = q->call;
    struct request_context context;
    request_context_init(&context);
    add_request_tags(q, &context);
    request_context_finish(&context);
    struct rights rights = lane_rights(c->k->lane);
    rights.brings = &context;
    const struct log_question question = {&c->caller, q->action, c->account, q->group, q->stream};
    struct rights_asked asked;
    char reason[ERR_MAX] = "";
    int code = log_rights_check(&rights, &question, &asked, reason);
    request_context_deinit(&context);
    if (code != 0) {
        struct call_right right = {0};
        memcpy(right.action, asked.action, sizeof right.action);
        memcpy(right.resource, asked.resource, sizeof right.resource - 1);
        kinesis_denied(c, &right, reason);
    }
    return code == 0;
}

static void begin_request(struct logs_request *q);

static bool is_being_created(const struct cluster_map *map, const struct map_stream *group)
{
    const struct map_stream *index = map_log_group_part(map, group, INTERNAL_LOG_INDEX);
    return group->status == STREAM_CREATING || index == NULL || index->status == STREAM_CREATING;
}

static void on_pause_ended(struct env_timer *t)
{
    env_timer_close(t);
    begin_request(container_of(t, struct logs_request, pause));
}

/* Others can find a group before its creator has the reply, and must then be able to use it.
 * Returns true if the request will begin again. */
static bool awaits_creation(struct logs_request *q)
{
    const struct cluster_map *map = q->call->k->lane->map;
    const struct map_stream *group = map_log_group(map, q->call->account, q->group);
    if (group == NULL || q->operation->subject < LOGS_ON_GROUP || !is_being_created(map, group) ||
        q->pauses == PAUSES_MAX ||
        env_timer_init(q->call->k->env, &q->pause, on_pause_ended) != 0) {
        return false;
    }
    q->pauses++;
    env_timer_start_ms(&q->pause, PAUSE_MS);
    return true;
}

/* Runs the operation. `current` is true if the lane's map is known to be up to date. */
static void run_request(struct logs_request *q, bool current)
{
    const struct cluster_map *map = q->call->k->lane->map;
    const struct map_stream *group = map_log_group(map, q->call->account, q->group);
    if (awaits_creation(q) || !authorize_request(q)) {
        return;
    }
    if (group != NULL) {
        memcpy(q->events_id, group->id, sizeof q->events_id);
        q->created_ms = group->created_ms;
        q->retention_days = map_log_group_describe(group).retention_days;
    }
    if (group != NULL || q->operation->subject < LOGS_ON_GROUP) {
        q->operation->run(q);
    } else {
        logs_fail_native(q, current ? SLUICE_E_NOT_FOUND : SLUICE_E_NO_CONTROLLER, "");
    }
}

static void on_map_refreshed(struct call *c, const struct sluice_result *r)
{
    const Sluice__ClusterStatusReply *m = (const Sluice__ClusterStatusReply *)r->reply;
    call_refresh_end(c);
    run_request(c->user, r->code == 0 && m->answering_node == m->controller_leader &&
                             call_map_has(c, m->map_version));
}

/* Returns true if the body has few enough objects, arrays and list entries to be parsed. */
static bool body_is_simple(const char *body, size_t n)
{
    size_t structures = 0;
    for (const char *p = body, *end = body + n; p < end;) {
        structures += *p == '{' || *p == '[' || *p == ',';
        p = *p == '"' ? json_skip_value(p, end) : p + 1;
    }
    return structures <= STRUCTURES_MAX;
}

static void begin_request(struct logs_request *q)
{
    struct call *c = q->call;
    const struct cluster_map *map = c->k->lane->map;
    if (map == NULL) {
        logs_fail(q, UNAVAILABLE, "The node has not received the cluster map yet.");
    } else if (q->operation->subject == LOGS_ON_NEW_GROUP ||
               (q->operation != &logs_list_tags &&
                map_log_group(map, c->account, q->group) != NULL)) {
        run_request(q, false);
    } else { /* the result would miss a change that was made through another node */
        call_refresh_begin(c, on_map_refreshed);
    }
}

void logs_handle(struct call *c, char *body, size_t n)
{
    struct logs_request *q = call_room(c, sizeof *q);
    if (q == NULL) {
        return;
    }
    json_t *input = body_is_simple(body, n)
                        ? json_loadb(body, n, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL)
                        : NULL;
    if (!json_is_object(input)) {
        json_decref(input);
        call_fail_text(c, AWS_E_SerializationException,
                       "The request is not a JSON object, or has too many entries.");
        return;
    }
    *q = (struct logs_request){.call = c,
                               .operation = call_service_operation(c)->data,
                               .input = input,
                               .stream = "",
                               .output = json_object()};
    snprintf(q->action, sizeof q->action, "logs:%s", c->op->name);
    c->user = q;
    c->abandoned = end_request;
    c->fail = on_call_failed;
    if (logs_parse_input(q)) {
        q->hidden = log_group_streams(q->group);
        begin_request(q);
    }
}
