/* Runs the items of a request (topics, partitions or resources), a few at a time. Each item
 * succeeds or fails on its own. */
#ifndef SLUICE_KAFKA_ADMIN_BATCH_H
#define SLUICE_KAFKA_ADMIN_BATCH_H

#include "server/kafka/call.h"
#include "server/kafka/topic_lookup.h"

struct admin_item;
typedef void (*admin_step)(struct admin_item *item);

struct admin_item {
    struct kafka_call *call;
    size_t index;
    struct kafka_topic topic;
    void *state; /* the handler's */
    /* The item's pending request to a shard, if any. If the connection closes, the batch frees it
     * and finishes the item. */
    struct front_shard_call *shard_call;
    struct kafka_offsets_query *query;

    int16_t error;             /* an item that has an error before the batch runs is skipped */
    const char *message;       /* NULL on success */
    enum sluice_reason reason; /* of an error from the controller */
    bool repeated;             /* another item reports the same topic */
    admin_step after_lookup;
    admin_step if_missing; /* optional: finishes the item if its topic does not exist */
};

struct admin_batch {
    struct admin_item *items;
    size_t n;
    void *state; /* the handler's */

    /* private */
    admin_step start;
    void (*done)(struct kafka_call *call);
    size_t next, in_flight;
    uint64_t deadline_ms;
    bool advancing;
};

/* Creates a batch, which becomes call->state. */
struct admin_batch *admin_batch_new(struct kafka_call *call, size_t n);
/* Fails all items whose topic name occurs more than once, as Kafka does. */
void admin_batch_refuse_duplicates(struct kafka_call *call);
/* Removes the results of repeated items from the array. Returns how many remain. */
int32_t admin_batch_drop_repeats(const struct admin_batch *batch, void *results, size_t size);
/* Calls `start` for each item, which must lead to admin_item_finish(). Then calls `done` to fill in
 * the response, and responds. Items that cannot start within 30 seconds get REQUEST_TIMED_OUT. */
void admin_batch_run(struct kafka_call *call, admin_step start,
                     void (*done)(struct kafka_call *call));
/* Returns false if the call is canceled, or has used up its time or its memory. */
bool admin_batch_may_continue(const struct kafka_call *call);

/* The message is copied, and may be NULL. */
void admin_item_finish(struct admin_item *item, int16_t error, const char *message);
/* Finishes the item `arg` with the result of a controller request. It is a kafka_control_done. */
void admin_item_control_done(struct kafka_call *call, const struct kafka_control_result *r,
                             void *arg);
/* An `if_missing` for requests in which Kafka reports an invalid name as unknown, too. */
void admin_item_report_unknown(struct admin_item *item);
/* Resolves item->topic and calls `next`, or finishes the item with the error. */
void admin_item_lookup(struct admin_item *item, enum kafka_topic_access access, admin_step next);
/* Returns true if the caller may send this controller request, and otherwise finishes the item. */
bool admin_item_authorize(struct admin_item *item, enum frame_kind kind,
                          const ProtobufCMessage *message);

#endif
