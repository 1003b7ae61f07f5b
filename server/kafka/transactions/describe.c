/* ListTransactions, DescribeTransactions and their native counterpart. */
#include "proto/util/lower_bound.h"
#include "proto/util/str.h"
#include "server/kafka/groups/summary.h"
#include "server/kafka/groups/topic_regex.h"
#include "server/kafka/transactions/capacity.h"
#include "server/kafka/transactions/operations.h"

enum {
    NATIVE_PAGE_IDS = 256,   /* the pages of all coordinators fit one frame */
    AUTHORIZATION_STEPS = 20 /* one takes about as long as so many steps of a pattern */
};

static const char *const state_names[] = {"Empty",         "Ongoing",       "PrepareAbort",
                                          "PrepareCommit", "CompleteAbort", "CompleteCommit"};
enum { STATE_EMPTY, STATE_ONGOING, STATE_PREPARE, STATE_COMPLETE = STATE_PREPARE + 2 };

/* Returns an index of state_names. */
static unsigned state_of(const struct kafka_transaction *x)
{
    if (x->phase != KAFKA_PHASE_IDLE) {
        return x->phase == KAFKA_PHASE_ONGOING ? STATE_ONGOING : STATE_PREPARE + x->commit;
    }
    bool is_new = x->raise == KAFKA_RAISE_SUCCESSOR || x->raise == KAFKA_RAISE_INIT;
    return is_new ? STATE_EMPTY : STATE_COMPLETE + x->commit;
}

/* Returns the participant's topic, or NULL if it has none that the caller may see. */
static const char *find_topic(const struct kafka_transactions *t, struct kafka_group_op *op,
                              const struct kafka_participant *p)
{
    const struct map_stream *s =
        p->group == NULL ? cluster_map_stream_by_id(t->map, p->stream_id) : NULL;
    return s != NULL && op->allows(op, KAFKA_CHECK_USED_TOPIC, s->name) ? s->name : NULL;
}

/* ---- ListTransactions ---- */

struct kafka_list_filter {
    bool states[ARRAY_LEN(state_names)];
    int64_t *producers; /* sorted */
    size_t n_producers;
    int64_t duration_ms;
};

static int compare_producers(const void *left, const void *right)
{
    int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;
    return (a > b) - (a < b);
}

static struct kafka_list_filter read_filter(struct kafka_group_op *op)
{
    const struct kafka_list_transactions_request *q = op->request;
    struct kafka_list_filter f = {.n_producers = (size_t)q->n_producer_id_filters,
                                  .duration_ms = q->duration_filter};
    for (size_t i = 0; i < ARRAY_LEN(state_names); i++) {
        f.states[i] = q->n_state_filters == 0 ||
                      str_in_list(state_names[i], q->state_filters, (size_t)q->n_state_filters);
    }
    if (f.n_producers > 0) {
        f.producers = kafka_array_new(&op->arena, NULL, sizeof *f.producers, f.n_producers);
        memcpy(f.producers, q->producer_id_filters, f.n_producers * sizeof *f.producers);
        qsort(f.producers, f.n_producers, sizeof *f.producers, compare_producers);
    }
    return f;
}

static bool passes_filter(const struct kafka_list_filter *f, const struct kafka_transaction *x)
{
    bool is_old =
        f->duration_ms < 0 || (x->phase != KAFKA_PHASE_IDLE &&
                               x->began_ms + (uint64_t)f->duration_ms < x->table->wall_ms);
    return is_old && f->states[state_of(x)] &&
           (f->n_producers == 0 || bsearch(&x->producer.id, f->producers, f->n_producers,
                                           sizeof *f->producers, compare_producers) != NULL);
}

/* Selects the ids to list. Returns false if the pattern is invalid or takes too many steps. */
static bool select_ids(const struct kafka_transactions *t, struct kafka_group_op *op,
                       struct kafka_topic_names *ids)
{
    const struct kafka_list_transactions_request *q = op->request;
    const struct kafka_list_filter filter = read_filter(op);
    size_t steps = t->ids.n;
    ids->names = kafka_array_new(&op->arena, NULL, sizeof *ids->names, t->ids.n);
    for (size_t i = 0; i < t->ids.n; i++) {
        const struct kafka_transaction *x = t->ids.at[i];
        if (passes_filter(&filter, x)) {
            steps += AUTHORIZATION_STEPS;
            ids->names[ids->n] = x->id;
            ids->n += op->allows(op, KAFKA_CHECK_LISTED_TRANSACTION, x->id);
        }
    }
    const char *pattern = q->transactional_id_pattern;
    bool valid = pattern == NULL || pattern[0] == '\0' ||
                 kafka_regex_filter(op, pattern, ids, KAFKA_LIST_STEPS_PER_S / 2, &steps);
    kafka_transactions_count_list(t, op->user, steps);
    return valid;
}

int16_t kafka_transactions_list(struct kafka_transaction_call *call)
{
    struct kafka_topic_names ids = {0};
    if (!kafka_transactions_admit_list(call->table, call->op->user)) {
        return KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (!select_ids(call->table, call->op, &ids)) {
        return KAFKA_E_INVALID_REGULAR_EXPRESSION;
    }
    struct kafka_list_transactions_response *r = call->op->response;
    KAFKA_ARENA_ARRAY(&call->op->arena, r, transaction_states, ids.n);
    for (size_t i = 0; i < ids.n; i++) {
        const struct kafka_transaction *x = kafka_transaction_find(call->table, ids.names[i]);
        r->transaction_states[i].transactional_id = x->id;
        r->transaction_states[i].producer_id = x->producer.id;
        r->transaction_states[i].transaction_state = state_names[state_of(x)];
    }
    return 0;
}

/* ---- DescribeTransactions ---- */

static void describe_topics(const struct kafka_transaction *x, struct kafka_group_op *op,
                            struct kafka_describe_transactions_response_transaction_state *out)
{
    int32_t *next = kafka_array_new(&op->arena, NULL, sizeof *next, x->participants.n);
    struct kafka_describe_transactions_response_topic_data *topic = NULL;
    KAFKA_ARENA_ARRAY(&op->arena, out, topics, x->participants.n);
    out->n_topics = 0;
    for (size_t i = 0; i < x->participants.n; i++) {
        const struct kafka_participant *p = x->participants.at[i];
        const char *name = find_topic(x->table, op, p);
        if (name == NULL) {
            continue;
        }
        if (topic == NULL || topic->topic != name) {
            topic = &out->topics[out->n_topics++];
            topic->topic = name;
            topic->partitions = next;
        }
        if (topic->n_partitions == 0 || next[-1] != (int32_t)p->partition) {
            *next++ = (int32_t)p->partition;
            topic->n_partitions++;
        }
    }
}

int16_t kafka_transaction_describe(struct kafka_transaction_call *call)
{
    const struct kafka_transaction *x = call->x;
    if (x == NULL) {
        return KAFKA_E_TRANSACTIONAL_ID_NOT_FOUND;
    }
    struct kafka_describe_transactions_response *r = call->op->response;
    struct kafka_describe_transactions_response_transaction_state *out =
        KAFKA_ARENA_ARRAY(&call->op->arena, r, transaction_states, 1);
    out->transactional_id = x->id;
    out->transaction_state = state_names[state_of(x)];
    out->transaction_timeout_ms = (int32_t)x->timeout_ms;
    out->transaction_start_time_ms = x->phase != KAFKA_PHASE_IDLE ? (int64_t)x->began_ms : -1;
    out->producer_id = x->producer.id;
    out->producer_epoch = x->producer.epoch;
    describe_topics(x, call->op, out);
    return 0;
}

/* ---- native queries ---- */

static Sluice__KafkaTransactionInfo *summarize_id(const struct kafka_transaction *x,
                                                  struct arena *arena)
{
    Sluice__KafkaTransactionInfo *info = kafka_array_new(arena, NULL, sizeof *info, 1);
    sluice__kafka_transaction_info__init(info);
    info->id = kafka_message_string(x->id);
    info->state = kafka_message_string(state_names[state_of(x)]);
    info->producer_id = x->producer.id;
    info->epoch = (uint32_t)x->producer.epoch;
    info->serial = x->serial;
    info->timeout_ms = x->timeout_ms;
    info->began_ms = x->phase != KAFKA_PHASE_IDLE ? x->began_ms : 0;
    info->user = kafka_message_string(x->user != NULL ? x->user : "");
    info->participant_count = (uint32_t)x->participants.n;
    return info;
}

static void summarize_participants(const struct kafka_transaction *x, struct kafka_group_op *op,
                                   Sluice__KafkaTransactionInfo *info)
{
    info->participants = kafka_array_new(&op->arena, NULL, sizeof(void *), x->participants.n);
    for (size_t i = 0; i < x->participants.n; i++) {
        const struct kafka_participant *p = x->participants.at[i];
        const char *topic = p->shard != NO_SHARD ? find_topic(x->table, op, p) : NULL;
        if (p->group != NULL ? !op->allows(op, KAFKA_CHECK_LISTED_GROUP, p->group)
                             : topic == NULL) {
            continue;
        }
        Sluice__KafkaParticipant *out = kafka_array_new(&op->arena, NULL, sizeof *out, 1);
        sluice__kafka_participant__init(out);
        if (p->group != NULL) {
            out->group = kafka_message_string(p->group);
        } else {
            out->stream = kafka_message_string(topic);
            out->partition = p->partition;
            out->shard = p->shard;
        }
        info->participants[info->n_participants++] = out;
    }
}

static void summarize_page(const struct kafka_transactions *t, struct kafka_group_op *op,
                           const Sluice__KafkaTransactions *q, Sluice__KafkaTransactionsReply *r)
{
    size_t steps = 0;
    size_t first = LOWER_BOUND(
        k, t->ids.n, strcmp(((struct kafka_transaction *)t->ids.at[k])->id, q->after) <= 0);
    for (size_t i = first; i < t->ids.n && !r->more; i++) {
        const struct kafka_transaction *x = t->ids.at[i];
        const bool is_wanted = q->all || x->phase != KAFKA_PHASE_IDLE;
        steps += is_wanted ? AUTHORIZATION_STEPS : 1;
        if (!is_wanted || !op->allows(op, KAFKA_CHECK_LISTED_TRANSACTION, x->id)) {
            continue;
        }
        r->more = r->n_transactions == NATIVE_PAGE_IDS;
        if (!r->more) {
            r->transactions[r->n_transactions++] = summarize_id(x, &op->arena);
        }
    }
    kafka_transactions_count_list(t, op->user, steps);
}

Sluice__KafkaTransactionsReply *kafka_transactions_summarize(const struct kafka_transactions *t,
                                                             struct kafka_group_op *op,
                                                             const Sluice__KafkaTransactions *q)
{
    Sluice__KafkaTransactionsReply *r = kafka_array_new(&op->arena, NULL, sizeof *r, 1);
    sluice__kafka_transactions_reply__init(r);
    r->transactions = kafka_array_new(&op->arena, NULL, sizeof(void *), NATIVE_PAGE_IDS);
    const struct kafka_transaction *x = kafka_transaction_find(t, q->id);
    if (q->id[0] == '\0') {
        summarize_page(t, op, q, r);
    } else if (x != NULL) {
        r->transactions[r->n_transactions++] = summarize_id(x, &op->arena);
        summarize_participants(x, op, r->transactions[0]);
    }
    return r;
}
