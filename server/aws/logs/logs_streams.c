/* logs_streams.c: creates, deletes and lists log streams, which are items of the group's index. */
#include "server/audit/audit.h"
#include "server/aws/logs/logs_request.h"

enum { STREAMS_PER_PAGE = 50, ITEMS_PER_REQUEST = 2000, PRUNED_PER_DELETION = 200 };

void logs_load_stream(struct logs_request *q, logs_callback then)
{
    char key[LOG_ITEM_KEY_SIZE];
    ProtobufCBinaryData get = log_item_key(key, LOG_STREAM_PREFIX, q->stream);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &get;
    m.n_get = 1;
    logs_call_index(q, &m, then);
}

const Sluice__Item *logs_get_stream(struct logs_request *q, const struct sluice_result *r)
{
    const Sluice__ItemsReply *m = logs_get_reply(q, r);
    if (m != NULL && (m->n_items == 0 || m->items[0]->version == 0)) {
        logs_fail(q, "ResourceNotFoundException", "The specified log stream does not exist.");
        return NULL;
    }
    return m != NULL ? m->items[0] : NULL;
}

/* ---- changes ---- */

static void on_stream_written(struct logs_request *q, const struct sluice_result *r)
{
    const Sluice__ItemsReply *m = logs_get_reply(q, r);
    if (m == NULL) {
        return;
    }
    /* Only a creation can conflict, possibly with its own earlier attempt. */
    const uint64_t *created_ms = q->state;
    if (m->conflict && (r->attempts <= 1 || m->n_items == 0 ||
                        log_item_decode(m->items[0]).created_ms != *created_ms)) {
        logs_fail(q, "ResourceAlreadyExistsException", "The specified log stream already exists");
        return;
    }
    json_t *arn = logs_format_arn(q, q->group, ":log-stream:", q->stream);
    lane_audit(q->call->k->lane, &(struct audit_event){.action = q->action,
                                                       .resource = json_string_value(arn),
                                                       .caller = &q->call->caller,
                                                       .outcome = AUDIT_DONE});
    json_decref(arn);
    logs_reply(q);
}

void logs_write_stream(struct logs_request *q, const Sluice__LogStreamItem *stream,
                       uint64_t version, logs_callback then)
{
    char key[LOG_ITEM_KEY_SIZE];
    uint8_t value[LOG_ITEM_VALUE_MAX];
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT, *list = &write;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    write.key = log_item_key(key, LOG_STREAM_PREFIX, q->stream);
    write.value = log_item_encode(stream, value);
    write.expected = version;
    m.writes = &list;
    m.n_writes = 1;
    logs_call_index(q, &m, then);
}

static void create_stream(struct logs_request *q)
{
    Sluice__LogStreamItem stream = SLUICE__LOG_STREAM_ITEM__INIT;
    uint64_t *created_ms = q->state = xmalloc(sizeof *created_ms);
    stream.created_ms = *created_ms = env_wall_ms(q->call->k->env);
    logs_write_stream(q, &stream, 0, on_stream_written);
}

/* The offsets of the group's events at the time of a deletion. */
struct stream_deletion {
    uint64_t first_offset, end_offset;
};

/* Replaces the stream's item by a marker, and removes markers whose events have all expired. */
static void on_stream_to_delete(struct logs_request *q, const struct sluice_result *r)
{
    if (logs_get_stream(q, r) == NULL) {
        return;
    }
    const struct stream_deletion *d = q->state;
    const Sluice__ItemsReply *found = (const Sluice__ItemsReply *)r->reply;
    Sluice__Items__Write writes[PRUNED_PER_DELETION], *list[PRUNED_PER_DELETION];
    for (size_t i = 0; i < ARRAY_LEN(writes); i++) {
        sluice__items__write__init(&writes[i]);
        writes[i].remove = writes[i].any = true;
        list[i] = &writes[i];
    }
    char key[LOG_ITEM_KEY_SIZE];
    uint8_t value[LOG_ITEM_VALUE_MAX];
    Sluice__LogStreamItem marker = SLUICE__LOG_STREAM_ITEM__INIT;
    marker.end_offset = d->end_offset;
    writes[0].key = log_item_key(key, LOG_DELETED_PREFIX, q->stream);
    writes[0].value = log_item_encode(&marker, value);
    writes[0].remove = false;
    writes[1].key = found->items[0]->key;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = 2;
    for (size_t i = 1; i < found->n_items && m.n_writes < ARRAY_LEN(writes); i++) {
        const Sluice__Item *old = found->items[i];
        bool own = old->key.len == strlen(key) && memcmp(old->key.data, key, old->key.len) == 0;
        if (!own && log_item_decode(old).end_offset <= d->first_offset) {
            writes[m.n_writes++].key = old->key;
        }
    }
    logs_call_index(q, &m, on_stream_written);
}

static void on_end_found(struct logs_request *q, const struct sluice_result *r)
{
    const Sluice__PositionReply *position = logs_get_reply(q, r);
    if (position == NULL) {
        return;
    }
    struct stream_deletion *d = q->state = xmalloc(sizeof *d);
    *d = (struct stream_deletion){position->first_offset, position->end_offset};
    char key[LOG_ITEM_KEY_SIZE], prefix[LOG_ITEM_KEY_SIZE];
    ProtobufCBinaryData get = log_item_key(key, LOG_STREAM_PREFIX, q->stream);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &get;
    m.n_get = 1;
    m.prefix = log_item_key(prefix, LOG_DELETED_PREFIX, "");
    m.limit = ITEMS_PER_REQUEST;
    logs_call_index(q, &m, on_stream_to_delete);
}

static void delete_stream(struct logs_request *q)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    logs_call_position(q, &m, on_end_found);
}

/* ---- listing ---- */

struct listed_stream {
    struct logs_cursor key;
    Sluice__LogStreamItem item;
};

struct stream_listing {
    bool by_time, descending;
    struct logs_cursor after;
    size_t n, limit;
    struct listed_stream first[STREAMS_PER_PAGE + 1]; /* in order; the extra one shows "more" */
};

static bool sorts_before(const struct stream_listing *l, const struct logs_cursor *a,
                         const struct logs_cursor *b)
{
    int order = (a->time_ms > b->time_ms) - (a->time_ms < b->time_ms);
    order = order != 0 ? order : strcmp(a->name, b->name);
    return l->descending ? order > 0 : order < 0;
}

static void offer_stream(struct stream_listing *l, const Sluice__Item *item)
{
    struct listed_stream s = {.item = log_item_decode(item)};
    s.key.time_ms = l->by_time ? s.item.last_event_ms : 0;
    memcpy(s.key.name, item->key.data + LOG_PREFIX_LEN,
           min_u64(item->key.len - LOG_PREFIX_LEN, LOG_NAME_MAX));
    size_t at = l->n;
    while (at > 0 && sorts_before(l, &s.key, &l->first[at - 1].key)) {
        at--;
    }
    if (at <= l->limit && (l->after.name[0] == '\0' || sorts_before(l, &l->after, &s.key))) {
        l->n = min_u64(l->n + 1, l->limit + 1);
        memmove(&l->first[at + 1], &l->first[at], (l->n - 1 - at) * sizeof s);
        l->first[at] = s;
    }
}

static json_t *format_stream(const struct logs_request *q, const struct listed_stream *s)
{
    const Sluice__LogStreamItem *item = &s->item;
    /* AWS has deprecated storedBytes of log streams, and always reports 0. */
    json_t *o =
        json_pack("{s:s, s:I, s:o, s:i}", "logStreamName", s->key.name, "creationTime",
                  (json_int_t)item->created_ms, "arn",
                  logs_format_arn(q, q->group, ":log-stream:", s->key.name), "storedBytes", 0);
    if (item->end_offset != 0) {
        json_object_update_new(o,
                               json_pack("{s:I, s:I, s:I, s:o}", "firstEventTimestamp",
                                         (json_int_t)item->first_event_ms, "lastEventTimestamp",
                                         (json_int_t)item->last_event_ms, "lastIngestionTime",
                                         (json_int_t)item->last_ingestion_ms, "uploadSequenceToken",
                                         logs_format_position(q, "", item->end_offset)));
    }
    return o;
}

static void request_streams(struct logs_request *q, ProtobufCBinaryData after);

static void on_streams(struct logs_request *q, const struct sluice_result *r)
{
    struct stream_listing *l = q->state;
    const Sluice__ItemsReply *m = logs_get_reply(q, r);
    if (m == NULL) {
        return;
    }
    for (size_t i = 0; i < m->n_items; i++) {
        offer_stream(l, m->items[l->descending ? m->n_items - 1 - i : i]);
    }
    if (m->more && m->n_items > 0 && (l->by_time || l->descending)) {
        request_streams(q, m->items[m->n_items - 1]->key);
        return;
    }
    json_t *streams = json_array();
    for (size_t i = 0; i < min_u64(l->n, l->limit); i++) {
        json_array_append_new(streams, format_stream(q, &l->first[i]));
    }
    json_object_set_new(q->output, "logStreams", streams);
    if (l->n > l->limit) {
        const struct logs_cursor *last = &l->first[l->limit - 1].key;
        logs_write_cursor(q, last->time_ms, last->name);
    }
    logs_reply(q);
}

static void request_streams(struct logs_request *q, ProtobufCBinaryData after)
{
    const struct stream_listing *l = q->state;
    char prefix[LOG_ITEM_KEY_SIZE];
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = log_item_key(prefix, LOG_STREAM_PREFIX, logs_get_string(q, "logStreamNamePrefix"));
    m.after = after;
    m.limit = l->by_time || l->descending ? ITEMS_PER_REQUEST : (uint32_t)l->limit + 1;
    logs_call_index(q, &m, on_streams);
}

static void describe_streams(struct logs_request *q)
{
    const char *order = logs_get_string(q, "orderBy");
    struct stream_listing *l = q->state = xcalloc(1, sizeof *l);
    l->by_time = strcmp(order, "LastEventTime") == 0;
    l->descending = logs_get_boolean(q, "descending");
    l->limit = logs_get_limit(q);
    if (json_object_get(q->input, "orderBy") != NULL && !l->by_time &&
        strcmp(order, "LogStreamName") != 0) {
        logs_fail_invalid(q,
                          "1 validation error detected: Value '%s' at 'orderBy' failed to satisfy "
                          "constraint: Member must satisfy enum value set: [LogStreamName, "
                          "LastEventTime]",
                          order);
    } else if (l->by_time && logs_get_string(q, "logStreamNamePrefix")[0] != '\0') {
        logs_fail_invalid(q, "Cannot order by LastEventTime with a logStreamNamePrefix.");
    } else if (logs_parse_cursor(q, &l->after)) {
        char key[LOG_ITEM_KEY_SIZE];
        bool seeks = !l->by_time && !l->descending && l->after.name[0] != '\0';
        request_streams(q, seeks ? log_item_key(key, LOG_STREAM_PREFIX, l->after.name)
                                 : (ProtobufCBinaryData){0});
    }
}

const struct logs_operation logs_create_stream = {create_stream, .subject = LOGS_ON_STREAM},
                            logs_delete_stream = {delete_stream, .subject = LOGS_ON_STREAM},
                            logs_describe_streams = {describe_streams, LOGS_ON_GROUP,
                                                     .limit_max = STREAMS_PER_PAGE};
