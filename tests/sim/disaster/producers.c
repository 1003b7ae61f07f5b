/* producers.c: transactional Kafka producers, which write to both streams and commit an offset.
 *
 *   INIT -> (ADD_PARTITION -> PRODUCE)... -> ADD_GROUP -> COMMIT_OFFSET -> END
 *
 * KIP-890 omits both ADD steps. After an error that Kafka's clients do not retry, the application
 * starts a new producer. Unlike those of the profile `transactions`, these producers expect nothing
 * of earlier transactions, because a recovery may have lost them. */
#include <stdio.h>

#include "tests/sim/disaster/disaster_impl.h"
#include "tests/sim/operator/transaction_client.h"

enum { RETRY_MS = 200, PAUSE_MS = 300, TIMEOUT_MS = 20000, RECORDS = 3, ABORT_ONE_IN = 5 };
enum { INIT_VERSION = 4, CLASSIC_VERSION = 3, KIP890_VERSION = 5, KIP890_PRODUCE_VERSION = 12 };

enum producer_step { INIT, ADD_PARTITION, PRODUCE, ADD_GROUP, COMMIT_OFFSET, END, EXITED };

struct disaster_producer {
    struct disaster *d;
    unsigned position; /* of its id */
    const struct txn_id *id;
    struct txn_client client;
    enum producer_step step;
    uint64_t send_at, began_at;
    int64_t producer_id;
    int16_t epoch;
    uint32_t sequences[TXN_PARTITIONS];
    uint32_t transaction, write;
    unsigned written;
    bool commits;
};

static unsigned find_record_target(const struct disaster_producer *p)
{
    return (p->transaction + p->written) % TXN_PARTITIONS;
}

static unsigned find_target(const struct disaster_producer *p)
{
    if (p->step == PRODUCE) {
        return find_record_target(p);
    }
    return p->step == COMMIT_OFFSET ? TARGET_GROUP : TARGET_COORDINATOR;
}

static void write_next(struct disaster_producer *p)
{
    if (p->written == RECORDS) {
        p->step = p->id->implicit ? COMMIT_OFFSET : ADD_GROUP;
        return;
    }
    const struct disaster_write w = {.stream = PLAIN_STREAMS + find_record_target(p) % TXN_STREAMS,
                                     .transaction = p->transaction};
    p->write = disaster_add_write(p->d, w);
    p->step = p->id->implicit ? PRODUCE : ADD_PARTITION;
}

static void begin_transaction(struct disaster_producer *p)
{
    struct disaster *d = p->d;
    if (!d->writing) {
        p->step = EXITED;
        return;
    }
    sluice_assert(d->n_transactions + 1 < TXN_HISTORY_MAX);
    p->transaction = ++d->n_transactions;
    d->transactions[p->transaction].id = p->position;
    p->commits = env_random_below(d->env, ABORT_ONE_IN) != 0;
    p->written = 0;
    p->began_at = disaster_now(d);
    p->send_at = p->began_at + env_random_below(d->env, PAUSE_MS) * MS;
    write_next(p);
}

static void set_epoch(struct disaster_producer *p, int64_t producer_id, int16_t epoch)
{
    p->producer_id = producer_id;
    p->epoch = epoch;
    memset(p->sequences, 0, sizeof p->sequences);
}

static void send_commit_offset(struct disaster_producer *p, struct kafka_client *c)
{
    struct kafka_txn_offset_commit_request *q = KAFKA_NEW(c, txn_offset_commit_request);
    q->transactional_id = p->id->name;
    q->group_id = p->id->group;
    q->producer_id = p->producer_id;
    q->producer_epoch = p->epoch;
    KAFKA_ARENA_ARRAY(&c->arena, q, topics, 1)->name = p->d->streams[0].name;
    struct kafka_txn_offset_commit_request_partition *offset =
        KAFKA_ARENA_ARRAY(&c->arena, q->topics, partitions, 1);
    offset->partition_index = p->id->input_partition;
    offset->committed_offset = p->transaction;
    KAFKA_SEND(c, p->id->implicit ? KIP890_VERSION : CLASSIC_VERSION, q);
}

static void send_request(struct disaster_producer *p, struct kafka_client *c)
{
    const char *id = p->id->name;
    unsigned target = find_record_target(p);
    int32_t partition = target_partition(target);
    if (p->step == INIT) {
        const struct kafka_init_producer_id_request q = {id, TIMEOUT_MS, -1, -1};
        KAFKA_SEND(c, INIT_VERSION, &q);
    } else if (p->step == ADD_PARTITION) {
        struct kafka_add_partitions_to_txn_request_topic t = {target_topic(target), &partition, 1};
        const struct kafka_add_partitions_to_txn_request q = {id, p->producer_id, p->epoch, &t, 1};
        KAFKA_SEND(c, CLASSIC_VERSION, &q);
    } else if (p->step == PRODUCE) {
        const struct test_batch batch = {.transactional_id = id,
                                         .producer = p->producer_id,
                                         .epoch = (uint16_t)p->epoch,
                                         .sequence = p->sequences[target],
                                         .partition = partition};
        connection_send_produce(c, p->id->implicit ? KIP890_PRODUCE_VERSION : PRODUCE_VERSION,
                                target_topic(target), batch, p->write);
    } else if (p->step == ADD_GROUP) {
        const struct kafka_add_offsets_to_txn_request q = {id, p->producer_id, p->epoch,
                                                           p->id->group};
        KAFKA_SEND(c, CLASSIC_VERSION, &q);
    } else if (p->step == COMMIT_OFFSET) {
        send_commit_offset(p, c);
    } else {
        const struct kafka_end_txn_request q = {id, p->producer_id, p->epoch, p->commits};
        p->d->transactions[p->transaction].commit_requested = p->commits;
        KAFKA_SEND(c, p->id->implicit ? KIP890_VERSION : CLASSIC_VERSION, &q);
    }
}

/* ---- responses. A handler returns the error, or enters the next step. ---- */

static int handle_init(struct disaster_producer *p, const struct kafka_init_producer_id_response *r)
{
    if (r->error_code == 0) {
        set_epoch(p, r->producer_id, r->producer_epoch);
        begin_transaction(p);
    }
    return r->error_code;
}

static int handle_produce(struct disaster_producer *p, const struct kafka_produce_response *r)
{
    const struct kafka_produce_response_partition *outcome = r->responses->partition_responses;
    unsigned target = find_record_target(p);
    if (outcome->error_code == 0) {
        disaster_observe(p->d, (struct observation){p->write, BY_WRITER, true,
                                                    (uint32_t)target_partition(target),
                                                    .offset = (uint64_t)outcome->base_offset});
        p->sequences[target]++;
        p->written++;
        write_next(p);
    }
    return outcome->error_code;
}

static int handle_end(struct disaster_producer *p, const struct kafka_end_txn_response *r)
{
    if (r->error_code != 0) {
        return r->error_code;
    }
    if (p->commits) {
        p->d->transactions[p->transaction].committed = true;
        p->d->committed_at[p->position] = p->began_at;
    }
    if (p->id->implicit) {
        set_epoch(p, r->producer_id, r->producer_epoch);
    }
    begin_transaction(p);
    return 0;
}

static int enter_unless_failed(struct disaster_producer *p, enum producer_step next, int error)
{
    p->step = error == 0 ? next : p->step;
    return error;
}

static int handle_response(struct disaster_producer *p, const void *response)
{
    const struct kafka_add_partitions_to_txn_response *partitions = response;
    const struct kafka_add_offsets_to_txn_response *group = response;
    const struct kafka_txn_offset_commit_response *offset = response;
    switch (p->step) {
    case INIT:
        return handle_init(p, response);
    case ADD_PARTITION:
        return enter_unless_failed(
            p, PRODUCE,
            partitions->results_by_topic_v3_and_below->results_by_partition->partition_error_code);
    case PRODUCE:
        return handle_produce(p, response);
    case ADD_GROUP:
        return enter_unless_failed(p, COMMIT_OFFSET, group->error_code);
    case COMMIT_OFFSET:
        return enter_unless_failed(p, END, offset->topics->partitions->error_code);
    default:
        return handle_end(p, response);
    }
}

static void handle_error(struct disaster_producer *p, int error)
{
    p->send_at = disaster_now(p->d) + RETRY_MS * MS;
    switch (error) {
    case KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_E_LEADER_NOT_AVAILABLE:
    case KAFKA_E_NOT_LEADER_OR_FOLLOWER:
    case KAFKA_E_REQUEST_TIMED_OUT:
    case KAFKA_E_NOT_ENOUGH_REPLICAS:
    case KAFKA_E_KAFKA_STORAGE_ERROR:
    case KAFKA_E_COORDINATOR_NOT_AVAILABLE:
    case KAFKA_E_NOT_COORDINATOR:
        p->client.routes[find_target(p)] = NULL;
        break;
    case KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS:
    case KAFKA_E_CONCURRENT_TRANSACTIONS:
        break;
    default:
        p->step = INIT;
    }
}

static void step_producer(struct disaster_producer *p)
{
    if (p->step == EXITED || disaster_now(p->d) < p->send_at) {
        return;
    }
    struct txn_event event = txn_client_poll(&p->client, find_target(p));
    if (event.writable != NULL) {
        send_request(p, event.writable);
    } else if (event.response != NULL) {
        enum producer_step step = p->step;
        uint32_t transaction = p->transaction;
        int error = handle_response(p, event.response);
        operator_log(&p->d->op, "%s, epoch %d, transaction %u, step %d: %d", p->id->name, p->epoch,
                     transaction, step, error);
        if (error != 0) {
            handle_error(p, error);
        }
    } else if (event.failed) {
        p->send_at = disaster_now(p->d) + RETRY_MS * MS;
    }
}

void producers_start(struct disaster *d)
{
    d->producers = xcalloc(TXN_IDS, sizeof *d->producers);
    for (unsigned i = 0; i < TXN_IDS; i++) {
        struct txn_id *id = &d->ids[i];
        id->implicit = i >= TXN_IDS / 2;
        id->input_partition = id->implicit;
        snprintf(id->name, sizeof id->name, "%s-%u", id->implicit ? "kip890" : "classic", i);
        snprintf(id->group, sizeof id->group, "group-%u", i % 2);
        d->producers[i] = (struct disaster_producer){
            .d = d,
            .position = i,
            .id = id,
            .client = {.balancer = {.op = &d->op, .env = d->env}, .id = id}};
    }
}

void producers_step(struct disaster *d)
{
    for (unsigned i = 0; i < TXN_IDS; i++) {
        step_producer(&d->producers[i]);
    }
}

bool producers_have_exited(const struct disaster *d)
{
    bool exited = true;
    for (unsigned i = 0; i < TXN_IDS; i++) {
        exited = exited && d->producers[i].step == EXITED;
    }
    return exited;
}
