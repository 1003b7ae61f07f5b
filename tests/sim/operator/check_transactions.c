/* check_transactions.c: compares what readers and groups return with the producers' history. */
#include <inttypes.h>

#include "tests/sim/operator/transactions.h"

void txn_expect_abort(struct txn *t, const char *reason)
{
    if (t != NULL && t->outcome == TXN_UNDECIDED) {
        t->outcome = TXN_ABORTED;
        t->reason = reason;
    }
}

void txn_check_commit(struct txn_workload *w, struct txn *t, const char *evidence)
{
    if (t->outcome == TXN_COMMITTED) {
        return;
    }
    if (t->outcome != TXN_UNKNOWN) {
        operator_fail(w->op, ANOMALY_ABORTED_READ,
                      "%s shows transaction %u of %s as committed, but %s", evidence, t->number,
                      t->id->name, t->reason);
    } else if (t->input != t->id->processed) {
        operator_fail(w->op, ANOMALY_TORN,
                      "%s shows that transaction %u of %s has processed input %" PRId64
                      ", but the next one was %" PRId64,
                      evidence, t->number, t->id->name, t->input, t->id->processed);
    }
    t->outcome = TXN_COMMITTED;
    t->reason = evidence;
    t->committed_at = operator_now(w->op);
    t->id->processed++;
}

void txn_check_record(struct probe *reader, uint64_t offset, const void *data, size_t len)
{
    struct txn_workload *w = reader->op->transactions;
    sluice_assert(len == sizeof(uint64_t) && get_u64(data) / TXN_RECORDS_MAX < w->n_history);
    struct txn *t = &w->history[get_u64(data) / TXN_RECORDS_MAX];
    unsigned record = get_u64(data) % TXN_RECORDS_MAX, kind = 0;
    while (txn_reader_kinds[kind] != reader->kind) {
        kind++;
    }
    if (offset < reader->next_offset || (t->seen[kind] >> record & 1) != 0) {
        operator_fail(w->op, ANOMALY_DUPLICATE,
                      "%s of %s, shard %u: record %u of transaction %u at offset %" PRIu64
                      " is repeated or out of order",
                      reader->kind->name, reader->stream, reader->shard, record, t->number, offset);
    }
    reader->next_offset = offset + 1;
    t->seen[kind] |= 1u << record;
    txn_check_commit(w, t, reader->kind->name);
}

bool txn_is_overdue(const struct txn_workload *w, uint64_t since, unsigned seconds)
{
    since = max_u64(since, max_u64(w->without_majority_at, w->op->disturbed_at));
    return operator_now(w->op) > since + seconds * SECOND;
}

bool txn_check_readers(struct txn_workload *w)
{
    bool complete = true;
    for (const struct txn *t = w->history; t < w->history + w->n_history; t++) {
        for (unsigned kind = 0; t->outcome == TXN_COMMITTED && kind < TXN_READER_KINDS; kind++) {
            unsigned seen = (unsigned)__builtin_popcount(t->seen[kind]);
            complete = complete && seen == t->records;
            /* An abandoned transaction can hide these records until its timeout. */
            if (seen != t->records &&
                txn_is_overdue(w, t->committed_at, TXN_TIMEOUT_SECONDS + TXN_RECOVERY_SECONDS)) {
                operator_fail(w->op, t->acknowledged ? ANOMALY_LOST : ANOMALY_TORN,
                              "%s has %u of %u records of transaction %u of %s, which %s showed "
                              "as committed at %.1f s",
                              txn_reader_kinds[kind]->name, seen, t->records, t->number,
                              t->id->name, t->reason, (double)t->committed_at / 1e9);
            }
        }
    }
    return complete;
}

void txn_check_offsets(struct txn_workload *w)
{
    for (const struct txn_id *id = w->ids; id < w->ids + TXN_IDS; id++) {
        if (id->last_offset != id->processed) {
            operator_fail(w->op, ANOMALY_TORN,
                          "%s has output for %" PRId64 " inputs, but its offset is %" PRId64,
                          id->name, id->processed, id->last_offset);
        }
    }
}
