/* See batch.h. */
#include "server/kafka/admin/batch.h"

#include <stdlib.h>

#include "server/front/front.h"
#include "server/partition/partition_offsets.h"

enum { ITEMS_IN_FLIGHT_MAX = 16, START_TIMEOUT_MS = 30000 };

struct admin_batch *admin_batch_new(struct kafka_call *call, size_t n)
{
    struct admin_batch *batch = kafka_call_alloc(call, sizeof *batch);
    batch->items = kafka_call_alloc(call, n * sizeof *batch->items);
    batch->n = n;
    for (size_t i = 0; i < n; i++) {
        batch->items[i].call = call;
        batch->items[i].index = i;
    }
    call->state = batch;
    return batch;
}

static int compare_names(const void *a, const void *b)
{
    const struct admin_item *const *x = a, *const *y = b;
    return strcmp((*x)->topic.name, (*y)->topic.name);
}

void admin_batch_refuse_duplicates(struct kafka_call *call)
{
    struct admin_batch *batch = call->state;
    struct admin_item **named = kafka_call_alloc(call, batch->n * sizeof(struct admin_item *));
    size_t n = 0;
    for (size_t i = 0; i < batch->n; i++) {
        if (batch->items[i].topic.name != NULL) {
            named[n++] = &batch->items[i];
        }
    }
    qsort(named, n, sizeof(struct admin_item *), compare_names);
    for (size_t i = 1; i < n; i++) {
        if (compare_names(&named[i - 1], &named[i]) == 0) {
            named[i - 1]->error = named[i]->error = KAFKA_E_INVALID_REQUEST;
            named[i - 1]->message = named[i]->message = "the request names the topic twice";
            named[i]->repeated = true;
        }
    }
}

int32_t admin_batch_drop_repeats(const struct admin_batch *batch, void *results, size_t size)
{
    size_t n = 0;
    for (size_t i = 0; i < batch->n; i++) {
        if (!batch->items[i].repeated) {
            memmove((uint8_t *)results + n++ * size, (uint8_t *)results + i * size, size);
        }
    }
    return (int32_t)n;
}

bool admin_batch_may_continue(const struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    return !call->canceled && !kafka_call_is_full(call) &&
           env_now_ms(call->lane->env) < batch->deadline_ms;
}

static void start_item(struct admin_batch *batch, struct admin_item *item)
{
    if (item->error != 0) {
        return;
    }
    if (!admin_batch_may_continue(item->call)) {
        item->error = KAFKA_E_REQUEST_TIMED_OUT;
        item->message = "not attempted, because the rest of the request took too long";
        return;
    }
    batch->in_flight++;
    batch->start(item);
}

static void advance_batch(struct kafka_call *call)
{
    struct admin_batch *batch = call->state;
    if (batch->advancing) {
        return; /* an item has finished inside its start function */
    }
    batch->advancing = true;
    while (batch->next < batch->n && batch->in_flight < ITEMS_IN_FLIGHT_MAX) {
        start_item(batch, &batch->items[batch->next++]);
    }
    batch->advancing = false;
    if (batch->in_flight == 0) {
        batch->done(call);
        kafka_call_respond(call);
    }
}

static void cancel_shard_requests(struct kafka_call *call)
{
    struct admin_batch *batch = call->state;
    for (struct admin_item *item = batch->items; item < batch->items + batch->n; item++) {
        if (item->shard_call != NULL || item->query != NULL) {
            front_shard_call_free(item->shard_call);
            kafka_offsets_cancel(item->query);
            admin_item_finish(item, KAFKA_E_REQUEST_TIMED_OUT, NULL);
        }
    }
}

void admin_batch_run(struct kafka_call *call, admin_step start,
                     void (*done)(struct kafka_call *call))
{
    struct admin_batch *batch = call->state;
    batch->start = start;
    batch->done = done;
    batch->deadline_ms = env_now_ms(call->lane->env) + START_TIMEOUT_MS;
    call->cancel = cancel_shard_requests;
    advance_batch(call);
}

static const char *default_message(int16_t error)
{
    switch (error) {
    case KAFKA_E_INVALID_TOPIC_EXCEPTION:
        return "a topic's name must have 1 to 249 characters from a-z A-Z 0-9 _ . -";
    case KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_E_UNKNOWN_TOPIC_ID:
        return "the topic does not exist";
    default:
        return NULL;
    }
}

void admin_item_finish(struct admin_item *item, int16_t error, const char *message)
{
    struct admin_batch *batch = item->call->state;
    item->error = error;
    item->message =
        message != NULL ? kafka_call_strdup(item->call, message) : default_message(error);
    batch->in_flight--;
    advance_batch(item->call);
}

static int16_t control_error(const struct admin_item *item, int code)
{
    switch (code) {
    case SLUICE_E_OK:
        return KAFKA_E_NONE;
    case SLUICE_E_NOT_FOUND:
        return item->topic.name != NULL ? KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION
                                        : KAFKA_E_UNKNOWN_TOPIC_ID;
    case SLUICE_E_DENIED:
    case SLUICE_E_UNAUTHENTICATED:
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    case SLUICE_E_INVALID:
        return KAFKA_E_INVALID_REQUEST;
    case SLUICE_E_NOT_ACTIVE:
        return KAFKA_E_REASSIGNMENT_IN_PROGRESS;
    default: /* a change that would destroy unsaved records succeeds once the backup has them */
        return sluice_error_retry(code) == SLUICE_RETRY_NEVER && item->reason != SLUICE_REASON_LOSS
                   ? KAFKA_E_POLICY_VIOLATION
                   : KAFKA_E_REQUEST_TIMED_OUT;
    }
}

void admin_item_control_done(struct kafka_call *call, const struct kafka_control_result *r,
                             void *arg)
{
    (void)call;
    ((struct admin_item *)arg)->reason = r->reason;
    bool has_details = r->code != SLUICE_E_OK && r->code != SLUICE_E_NOT_FOUND;
    admin_item_finish(arg, control_error(arg, r->code), has_details ? r->message : NULL);
}

void admin_item_report_unknown(struct admin_item *item)
{
    admin_item_finish(item, KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION, NULL);
}

static void on_topic_resolved(struct kafka_call *call, void *user)
{
    struct admin_item *item = user;
    if (call->canceled || item->topic.error == KAFKA_E_LEADER_NOT_AVAILABLE) {
        admin_item_finish(item, KAFKA_E_REQUEST_TIMED_OUT, "cannot reach the controller's leader");
    } else if (item->if_missing != NULL &&
               (item->topic.error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION ||
                item->topic.error == KAFKA_E_INVALID_TOPIC_EXCEPTION)) {
        item->if_missing(item);
    } else if (item->topic.error != 0) {
        admin_item_finish(item, item->topic.error, NULL);
    } else {
        item->after_lookup(item);
    }
}

void admin_item_lookup(struct admin_item *item, enum kafka_topic_access access, admin_step next)
{
    item->after_lookup = next;
    kafka_topics_lookup(item->call, &item->topic, 1, access, on_topic_resolved, item);
}

bool admin_item_authorize(struct admin_item *item, enum frame_kind kind,
                          const ProtobufCMessage *message)
{
    char err[ERR_MAX] = "";
    int code = lane_authorize_message(item->call->lane, item->call->caller, kind, message, err);
    if (code != SLUICE_E_OK) {
        admin_item_finish(item, control_error(item, code), err);
    }
    return code == SLUICE_E_OK;
}
