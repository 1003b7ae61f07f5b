/* transaction_producer.c: transactional producers of both protocol generations.
 *
 *   INIT -> FETCH_OFFSET -> (ADD_PARTITION -> PRODUCE)... -> ADD_GROUP -> COMMIT_OFFSET -> END
 *
 * KIP-890 omits both ADD steps. After any step a producer may abort, crash, stall beyond its
 * timeout, or continue as a zombie while the id's other producer starts. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/operator/transaction_client.h"

enum { RETRY_MS = 100, PAUSE_MS = 500, STALL_MS = 1500 * TXN_TIMEOUT_SECONDS };
enum { INIT_VERSION = 4, OFFSET_FETCH_VERSION = 7, CLASSIC_VERSION = 3 };
enum { KIP890_VERSION = 5, KIP890_PRODUCE_VERSION = 12 };

enum txn_step { EXITED, INIT, FETCH_OFFSET, ADD_PARTITION, PRODUCE, ADD_GROUP, COMMIT_OFFSET, END };

struct txn_producer {
    struct txn_workload *w;
    struct txn_id *id;
    struct txn_producer *other;
    struct txn_client client;
    enum txn_step step;
    unsigned target;
    uint64_t step_at, send_at;
    int64_t producer_id;
    int16_t epoch;
    uint32_t sequences[TXN_PARTITIONS];
    struct txn *txn;
    unsigned written;
    int64_t offset_min; /* id->processed when OffsetFetch was sent */
    bool commits;
    bool needs_epoch; /* a late TxnOffsetCommit could enter the next transaction (X4) */
    bool exiting;
};

static unsigned pick_below(struct txn_producer *p, unsigned n)
{
    return (unsigned)env_random_below(p->w->env, n);
}

static void enter_step(struct txn_producer *p, enum txn_step step, unsigned target)
{
    p->step = step;
    p->target = target;
    p->step_at = p->send_at = operator_now(p->w->op);
}

static void delay_step(struct txn_producer *p, unsigned max_ms)
{
    p->step_at = p->send_at = operator_now(p->w->op) + pick_below(p, max_ms) * MS;
}

static void restart_producer(struct txn_producer *p)
{
    txn_client_disconnect(&p->client);
    p->producer_id = p->epoch = -1;
    p->exiting = false;
    enter_step(p, INIT, TARGET_COORDINATOR);
}

static void set_epoch(struct txn_producer *p, int64_t producer_id, int16_t epoch)
{
    p->producer_id = producer_id;
    p->epoch = epoch;
    p->needs_epoch = false;
    memset(p->sequences, 0, sizeof p->sequences);
}

static void end_transaction(struct txn_producer *p, bool commit)
{
    p->commits = commit;
    enter_step(p, END, TARGET_COORDINATOR);
}

/* Consecutive records go to different streams, and the last one may repeat a partition. */
static unsigned find_record_target(const struct txn_producer *p)
{
    return (p->txn->number + p->written % (TXN_RECORDS_MAX - 1)) % TXN_PARTITIONS;
}

static void write_next(struct txn_producer *p, bool added)
{
    bool has_record = p->written < p->txn->records;
    if (!added && !p->id->implicit) {
        enter_step(p, has_record ? ADD_PARTITION : ADD_GROUP, TARGET_COORDINATOR);
    } else if (has_record) {
        enter_step(p, PRODUCE, find_record_target(p));
    } else {
        enter_step(p, COMMIT_OFFSET, TARGET_GROUP);
    }
}

/* ---- the steps. A handler returns the response's error, or enters the next step. ---- */

static void send_init(struct txn_producer *p, struct kafka_client *c)
{
    struct kafka_init_producer_id_request q = {p->id->name, TXN_TIMEOUT_SECONDS * 1000,
                                               p->producer_id, p->epoch};
    KAFKA_SEND(c, INIT_VERSION, &q);
}

static int handle_init(struct txn_producer *p, const void *response)
{
    const struct kafka_init_producer_id_response *r = response;
    if (r->error_code == 0) {
        set_epoch(p, r->producer_id, r->producer_epoch);
        if (p->epoch > p->id->started_epoch) {
            p->id->started_epoch = p->epoch;
        }
        enter_step(p, FETCH_OFFSET, TARGET_GROUP);
    }
    return r->error_code;
}

static void send_fetch_offset(struct txn_producer *p, struct kafka_client *c)
{
    struct kafka_offset_fetch_request_topic topic = {PROBE_STREAM, &p->id->input_partition, 1};
    struct kafka_offset_fetch_request q = {
        .group_id = p->id->group, .topics = &topic, .n_topics = 1, .require_stable = true};
    p->offset_min = p->id->processed;
    KAFKA_SEND(c, OFFSET_FETCH_VERSION, &q);
}

/* The offset's metadata is the number of its transaction. */
static void check_offset(struct txn_producer *p, int64_t offset, struct kafka_bytes metadata)
{
    if (offset < p->offset_min) {
        operator_fail(p->w->op, ANOMALY_TORN,
                      "%s has output for %" PRId64 " inputs, but its stable offset is %" PRId64,
                      p->id->name, p->offset_min, offset);
    } else if (offset > 0) {
        char digits[16];
        snprintf(digits, sizeof digits, "%.*s", (int)metadata.len, (const char *)metadata.data);
        unsigned long number = strtoul(digits, NULL, 10);
        sluice_assert(number < p->w->n_history);
        struct txn *t = &p->w->history[number];
        sluice_assert(t->id == p->id && t->input + 1 == offset);
        txn_check_commit(p->w, t, "OffsetFetch");
    }
}

static void begin_transaction(struct txn_producer *p, int64_t input)
{
    sluice_assert(p->w->n_history < TXN_HISTORY_MAX);
    p->txn = &p->w->history[p->w->n_history];
    *p->txn = (struct txn){.number = p->w->n_history++,
                           .id = p->id,
                           .input = input,
                           .records = 2 + pick_below(p, TXN_RECORDS_MAX - 1),
                           .reason = "its producer has requested no commit"};
    p->written = 0;
    write_next(p, false);
    delay_step(p, PAUSE_MS);
}

static int handle_fetch_offset(struct txn_producer *p, const void *response)
{
    const struct kafka_offset_fetch_response *r = response;
    int error = r->error_code != 0 ? r->error_code : r->topics->partitions->error_code;
    if (error != 0) {
        return error;
    }
    const struct kafka_offset_fetch_response_partition *stored = r->topics->partitions;
    int64_t offset = stored->committed_offset < 0 ? 0 : stored->committed_offset;
    check_offset(p, offset, stored->metadata);
    if (p->exiting) {
        p->id->last_offset = offset;
        p->step = EXITED;
    } else {
        begin_transaction(p, offset);
    }
    return 0;
}

static void send_add_partition(struct txn_producer *p, struct kafka_client *c)
{
    unsigned target = find_record_target(p);
    int32_t partition = target_partition(target);
    struct kafka_add_partitions_to_txn_request_topic topic = {target_topic(target), &partition, 1};
    struct kafka_add_partitions_to_txn_request q = {p->id->name, p->producer_id, p->epoch, &topic,
                                                    1};
    KAFKA_SEND(c, CLASSIC_VERSION, &q);
}

static int handle_add_partition(struct txn_producer *p, const void *response)
{
    const struct kafka_add_partitions_to_txn_response *r = response;
    int error = r->results_by_topic_v3_and_below->results_by_partition->partition_error_code;
    if (error == 0) {
        write_next(p, true);
    }
    return error;
}

static void send_produce(struct txn_producer *p, struct kafka_client *c)
{
    const struct test_batch batch = {.transactional_id = p->id->name,
                                     .producer = p->producer_id,
                                     .epoch = (uint16_t)p->epoch,
                                     .sequence = p->sequences[p->target],
                                     .partition = target_partition(p->target)};
    connection_send_produce(c, p->id->implicit ? KIP890_PRODUCE_VERSION : PRODUCE_VERSION,
                            target_topic(p->target), batch, txn_record_value(p->txn, p->written));
}

static int handle_produce(struct txn_producer *p, const void *response)
{
    const struct kafka_produce_response *r = response;
    const struct kafka_produce_response_partition *outcome = r->responses->partition_responses;
    sluice_assert((outcome->error_code != 0) == (outcome->base_offset == -1)); /* X9 */
    if (outcome->error_code == 0) {
        p->id->joined = p->txn;
        p->sequences[p->target]++;
        p->written++;
        write_next(p, false);
    }
    return outcome->error_code;
}

static void send_add_group(struct txn_producer *p, struct kafka_client *c)
{
    struct kafka_add_offsets_to_txn_request q = {p->id->name, p->producer_id, p->epoch,
                                                 p->id->group};
    KAFKA_SEND(c, CLASSIC_VERSION, &q);
}

static int handle_add_group(struct txn_producer *p, const void *response)
{
    const struct kafka_add_offsets_to_txn_response *r = response;
    if (r->error_code == 0) {
        write_next(p, true);
    }
    return r->error_code;
}

static void send_commit_offset(struct txn_producer *p, struct kafka_client *c)
{
    char digits[16];
    size_t len = (size_t)snprintf(digits, sizeof digits, "%u", p->txn->number);
    struct kafka_txn_offset_commit_request *q = KAFKA_NEW(c, txn_offset_commit_request);
    q->transactional_id = p->id->name;
    q->group_id = p->id->group;
    q->producer_id = p->producer_id;
    q->producer_epoch = p->epoch;
    KAFKA_ARENA_ARRAY(&c->arena, q, topics, 1)->name = PROBE_STREAM;
    struct kafka_txn_offset_commit_request_partition *offset =
        KAFKA_ARENA_ARRAY(&c->arena, q->topics, partitions, 1);
    offset->partition_index = p->id->input_partition;
    offset->committed_offset = p->txn->input + 1;
    offset->committed_metadata = (struct kafka_bytes){(const uint8_t *)digits, len};
    KAFKA_SEND(c, p->id->implicit ? KIP890_VERSION : CLASSIC_VERSION, q);
}

static int handle_commit_offset(struct txn_producer *p, const void *response)
{
    const struct kafka_txn_offset_commit_response *r = response;
    int error = r->topics->partitions->error_code;
    if (error == 0 && p->w->stopping) {
        p->exiting = true;
        enter_step(p, FETCH_OFFSET, TARGET_GROUP);
    } else if (error == 0) {
        end_transaction(p, true);
    }
    return error;
}

static void send_end(struct txn_producer *p, struct kafka_client *c)
{
    if (!p->commits) {
        txn_expect_abort(p->txn, "its producer has aborted it");
    } else if (p->epoch < p->id->started_epoch) {
        txn_expect_abort(p->txn, "a successor had started before the commit");
    } else if (p->txn->outcome == TXN_UNDECIDED) {
        p->txn->outcome = TXN_UNKNOWN;
    }
    struct kafka_end_txn_request q = {p->id->name, p->producer_id, p->epoch, p->commits};
    KAFKA_SEND(c, p->id->implicit ? KIP890_VERSION : CLASSIC_VERSION, &q);
}

static int handle_end(struct txn_producer *p, const void *response)
{
    const struct kafka_end_txn_response *r = response;
    if (r->error_code != 0) {
        return r->error_code;
    }
    if (p->commits) {
        p->txn->acknowledged = true;
        txn_check_commit(p->w, p->txn, "EndTxn");
    }
    if (p->id->implicit) {
        set_epoch(p, r->producer_id, r->producer_epoch);
    }
    if (p->needs_epoch) {
        enter_step(p, INIT, TARGET_COORDINATOR);
    } else {
        enter_step(p, FETCH_OFFSET, TARGET_GROUP);
    }
    return 0;
}

static const struct txn_request {
    const char *name;
    void (*send)(struct txn_producer *p, struct kafka_client *c);
    int (*handle)(struct txn_producer *p, const void *response);
} requests[] = {
    [INIT] = {"InitProducerId", send_init, handle_init},
    [FETCH_OFFSET] = {"OffsetFetch", send_fetch_offset, handle_fetch_offset},
    [ADD_PARTITION] = {"AddPartitionsToTxn", send_add_partition, handle_add_partition},
    [PRODUCE] = {"Produce", send_produce, handle_produce},
    [ADD_GROUP] = {"AddOffsetsToTxn", send_add_group, handle_add_group},
    [COMMIT_OFFSET] = {"TxnOffsetCommit", send_commit_offset, handle_commit_offset},
    [END] = {"EndTxn", send_end, handle_end},
};

/* ---- errors and misbehavior ---- */

static void maybe_misbehave(struct txn_producer *p)
{
    unsigned percentile = pick_below(p, 100);
    if (percentile < 4) {
        end_transaction(p, false);
    } else if (percentile < 6 && p->other->step == EXITED) {
        restart_producer(p->other);
        delay_step(p, PAUSE_MS);
    } else if (percentile == 6) {
        restart_producer(p);
        delay_step(p, STALL_MS);
    } else if (percentile == 7) {
        delay_step(p, STALL_MS);
    } else if (percentile == 8) {
        txn_client_disconnect(&p->client);
    }
}

/* A producer that gives up on a write needs a new epoch, because the write may still arrive. */
static void retry_or_give_up(struct txn_producer *p)
{
    p->needs_epoch = p->needs_epoch || p->step == COMMIT_OFFSET;
    if ((p->step != PRODUCE && p->step != COMMIT_OFFSET) || pick_below(p, 8) != 0) {
        p->send_at = operator_now(p->w->op) + RETRY_MS * MS;
    } else if (p->id->implicit) {
        end_transaction(p, false);
    } else {
        enter_step(p, INIT, TARGET_COORDINATOR);
    }
}

static void handle_fencing(struct txn_producer *p)
{
    if (p->step != INIT) {
        enter_step(p, INIT, TARGET_COORDINATOR); /* this succeeds after a timeout (KIP-588) */
    } else if (p->other->step == EXITED) {
        restart_producer(p);
    } else {
        p->step = EXITED;
    }
}

static void handle_error(struct txn_producer *p, int error)
{
    switch (error) {
    case KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION:
    case KAFKA_E_LEADER_NOT_AVAILABLE:
    case KAFKA_E_NOT_LEADER_OR_FOLLOWER:
    case KAFKA_E_REQUEST_TIMED_OUT:
    case KAFKA_E_KAFKA_STORAGE_ERROR:
    case KAFKA_E_COORDINATOR_NOT_AVAILABLE:
    case KAFKA_E_NOT_COORDINATOR:
        p->client.routes[p->target] = NULL;
        retry_or_give_up(p);
        break;
    case KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS:
    case KAFKA_E_CONCURRENT_TRANSACTIONS:
    case KAFKA_E_UNSTABLE_OFFSET_COMMIT:
        retry_or_give_up(p);
        break;
    case KAFKA_E_INVALID_PRODUCER_EPOCH:
    case KAFKA_E_PRODUCER_FENCED:
        handle_fencing(p);
        break;
    default:
        operator_fail(p->w->op, ANOMALY_LIVENESS, "%s of %s got the unexpected error %d",
                      requests[p->step].name, p->id->name, error);
    }
}

static void handle_response(struct txn_producer *p, const void *response)
{
    enum txn_step step = p->step;
    unsigned target = p->target;
    int error = requests[step].handle(p, response);
    operator_log(p->w->op, "%s, epoch %d, transaction %u: %s%s for target %u at %s: %d",
                 p->id->name, p->epoch, p->txn != NULL ? p->txn->number : 0, requests[step].name,
                 step == END && !p->commits ? " (abort)" : "", target,
                 sim_host_name(p->client.routes[target]->host), error);
    if (error != 0) {
        handle_error(p, error);
    } else if (step > FETCH_OFFSET && step < END && !p->w->stopping) {
        maybe_misbehave(p);
    }
}

static void step_producer(struct txn_producer *p)
{
    if (p->step == EXITED || operator_now(p->w->op) < p->send_at) {
        return;
    }
    unsigned limit = TXN_RECOVERY_SECONDS + (p->step == FETCH_OFFSET ? TXN_TIMEOUT_SECONDS : 0);
    if (txn_is_overdue(p->w, p->step_at, limit)) {
        operator_fail(p->w->op, ANOMALY_LIVENESS,
                      "%s of %s has had no result since %.1f s despite connected majorities",
                      requests[p->step].name, p->id->name, (double)p->step_at / 1e9);
    }
    struct txn_event event = txn_client_poll(&p->client, p->target);
    if (event.writable != NULL) {
        requests[p->step].send(p, event.writable);
    } else if (event.response != NULL && pick_below(p, 50) != 0) {
        handle_response(p, event.response);
    } else if (event.response != NULL || event.failed) { /* some responses count as lost (X9) */
        retry_or_give_up(p);
    }
}

void txn_producers_start(struct txn_workload *w, struct txn_id *id)
{
    id->producers = xcalloc(2, sizeof *id->producers);
    for (unsigned i = 0; i < 2; i++) {
        id->producers[i] =
            (struct txn_producer){.w = w,
                                  .id = id,
                                  .other = &id->producers[1 - i],
                                  .client = {.balancer = {.op = w->op, .env = w->env}, .id = id}};
    }
    restart_producer(&id->producers[0]);
}

void txn_producers_step(struct txn_id *id)
{
    step_producer(&id->producers[0]);
    step_producer(&id->producers[1]);
}

bool txn_producers_have_exited(const struct txn_id *id)
{
    return id->producers == NULL ||
           (id->producers[0].step == EXITED && id->producers[1].step == EXITED);
}
