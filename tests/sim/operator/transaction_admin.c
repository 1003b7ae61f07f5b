/* transaction_admin.c: the operator lists and aborts transactions, and splits their shards. These
 * requests are events, so they also occur during the operator's other actions. */
#include "tests/sim/operator/transactions.h"

enum { LIST_MS = 1000, SPLIT_MS = 60000, ABORT_ONE_IN = 12 };

static void send_request(struct txn_workload *w, enum frame_kind kind,
                         const ProtobufCMessage *message, sluice_call_cb done)
{
    static const struct sluice_call_options options = {.timeout_ms = 4000};
    sluice_assert(sluice_call(w->client, kind, message, &options, done, w) == 0);
}

static void abort_done(const struct sluice_result *r, void *user)
{
    struct txn_workload *w = user;
    operator_log(w->op, "abort: %s %s", sluice_error_name(r->code), r->message);
    struct txn *t = w->aborting;
    if (r->code == 0 && t != NULL) {
        if (t->outcome == TXN_COMMITTED) {
            operator_fail(
                w->op, ANOMALY_ABORTED_READ,
                "the abort of transaction %u has succeeded, but %s showed it as committed",
                t->number, t->reason);
        }
        t->outcome = TXN_ABORTED;
        t->reason = "the operator has aborted it";
    }
    w->list_at = operator_now(w->op) + LIST_MS * MS;
}

static void abort_transaction(struct txn_workload *w, const Sluice__KafkaTransactionInfo *info)
{
    Sluice__KafkaTransactionAbort m = SLUICE__KAFKA_TRANSACTION_ABORT__INIT;
    m.id = info->id;
    m.serial = info->serial;
    operator_log(w->op, "aborts the transaction of %s in epoch %u", info->id, info->epoch);
    w->list_at = UINT64_MAX;
    send_request(w, FRAME_KAFKA_TRANSACTION_ABORT, &m.base, abort_done);
}

static const Sluice__KafkaTransactionInfo *find_ongoing(const Sluice__KafkaTransactionsReply *list,
                                                        const char *id)
{
    for (size_t i = 0; i < list->n_transactions; i++) {
        const Sluice__KafkaTransactionInfo *info = list->transactions[i];
        if (strcmp(info->id, id) == 0 && strcmp(info->state, "Ongoing") == 0) {
            return info;
        }
    }
    return NULL;
}

static void list_done(const struct sluice_result *r, void *user)
{
    struct txn_workload *w = user;
    const Sluice__KafkaTransactionsReply *list = (const Sluice__KafkaTransactionsReply *)r->reply;
    w->list_at = operator_now(w->op) + LIST_MS * MS;
    if (r->code != 0) {
        return;
    }
    if (list->unavailable == 0 && list->n_transactions == 0) {
        w->listed_none_at = operator_now(w->op);
    }
    uint64_t victim = env_random_below(w->env, ABORT_ONE_IN);
    for (unsigned i = 0; i < TXN_IDS; i++) {
        const Sluice__KafkaTransactionInfo *info = find_ongoing(list, w->ids[i].name);
        if (info == NULL && list->unavailable == 0) {
            txn_expect_abort(w->expected[i], "the operator's list did not have it as ongoing");
        } else if (info != NULL && i == victim && !w->stopping) {
            struct txn *t = w->expected[i]; /* if it has ended, a later one may be listed */
            w->aborting = t != NULL && t->outcome == TXN_UNDECIDED ? t : NULL;
            abort_transaction(w, info);
        }
    }
}

static void list_transactions(struct txn_workload *w)
{
    const Sluice__KafkaTransactions m = SLUICE__KAFKA_TRANSACTIONS__INIT;
    for (unsigned i = 0; i < TXN_IDS; i++) {
        w->expected[i] = w->ids[i].joined;
    }
    w->list_at = UINT64_MAX;
    send_request(w, FRAME_KAFKA_TRANSACTIONS, &m.base, list_done);
}

static void split_done(const struct sluice_result *r, void *user)
{
    const struct txn_workload *w = user;
    operator_log(w->op, "split: %s %s", sluice_error_name(r->code), r->message);
}

/* Splits one of the first three shards, unless it is closed or does not exist yet. */
static void split_shard(struct txn_workload *w)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = (char *)txn_streams[env_random_below(w->env, TXN_STREAMS)];
    m.kind = SLUICE__STREAM_RESHARD__KIND__SPLIT;
    m.shard = (uint32_t)env_random_below(w->env, TXN_STREAM_PARTITIONS + 1);
    operator_log(w->op, "splits shard %u of %s", m.shard, m.name);
    w->split_at = operator_now(w->op) + env_random_below(w->env, SPLIT_MS) * MS;
    send_request(w, FRAME_STREAM_RESHARD, &m.base, split_done);
}

void txn_admin_step(struct txn_workload *w)
{
    if (operator_now(w->op) >= w->list_at) {
        list_transactions(w);
    }
    if (operator_now(w->op) >= w->split_at && !w->stopping) {
        split_shard(w);
    }
}
