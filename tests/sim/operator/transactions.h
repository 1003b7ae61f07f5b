/* transactions.h: the transactional workload of the profile `transactions`.
 *
 * Each transactional id processes the inputs 0, 1, 2 and so on. A transaction takes its input from
 * the group's stable offset, writes a few records to both streams, and commits the next offset. */
#ifndef SLUICE_TESTS_SIM_TRANSACTIONS_H
#define SLUICE_TESTS_SIM_TRANSACTIONS_H

#include "tests/sim/operator/probes.h"

enum {
    TXN_IDS = 4,
    TXN_STREAMS = 2,
    TXN_STREAM_PARTITIONS = 2, /* that are written to; splits add others */
    TXN_PARTITIONS = TXN_STREAMS * TXN_STREAM_PARTITIONS,
    TXN_SHARDS_MAX = 32, /* of a stream, including closed ones and those of failed splits */
    TXN_RECORDS_MAX = 4,
    TXN_READER_KINDS = 4,
    TXN_HISTORY_MAX = 1 << 14,
    TXN_TIMEOUT_SECONDS = 6,
    TXN_RECOVERY_SECONDS = 15 /* X3 */
};

extern const char *const txn_streams[TXN_STREAMS];
extern const struct probe_kind *const txn_reader_kinds[TXN_READER_KINDS];

enum txn_outcome {
    TXN_UNDECIDED, /* no commit has been requested, so nothing may be visible */
    TXN_ABORTED,   /* likewise, and a commit must fail */
    TXN_UNKNOWN,   /* a commit has been requested */
    TXN_COMMITTED  /* that was acknowledged, or some part has been read */
};

/* A transaction as its clients have seen it. */
struct txn {
    unsigned number; /* its position in the history */
    struct txn_id *id;
    int64_t input;
    unsigned records;
    enum txn_outcome outcome;
    const char *reason; /* for the outcome */
    bool acknowledged;
    uint64_t committed_at;
    unsigned seen[TXN_READER_KINDS]; /* sets of records */
};

struct txn_id {
    char name[16], group[16];
    int32_t input_partition;        /* of PROBE_STREAM; only its committed offset matters */
    bool implicit;                  /* its producers follow KIP-890 */
    struct txn_producer *producers; /* two, so that one can fence the other */
    int16_t started_epoch;          /* the highest one that InitProducerId has returned */
    struct txn *joined;  /* the last transaction to have a record acknowledged, or NULL */
    int64_t processed;   /* the number of inputs with a committed transaction */
    int64_t last_offset; /* the stable offset when its producer exited */
};

struct txn_workload {
    struct operation *op;
    struct env *env;
    struct sluice_client *client;
    struct env_timer timer;
    bool stopping;                /* each producer abandons its transaction and exits */
    uint64_t without_majority_at; /* when some Raft group last had no connected majority */
    struct txn_id ids[TXN_IDS];
    struct probe readers[TXN_STREAMS][TXN_SHARDS_MAX][TXN_READER_KINDS];

    uint64_t list_at, split_at;    /* when the operator next does so */
    struct txn *expected[TXN_IDS]; /* each id's `joined` when the last list was requested */
    struct txn *aborting;          /* the target of the operator's abort, if it is known */
    uint64_t listed_none_at;       /* when a complete list was last empty */

    unsigned n_history;
    struct txn history[TXN_HISTORY_MAX];
};

static inline uint64_t txn_record_value(const struct txn *t, unsigned record)
{
    return (uint64_t)t->number * TXN_RECORDS_MAX + record;
}

/* ---- transactions.c ---- */

/* Creates the streams, sets op->transactions, and waits until every id has committed. */
void txn_workload_start(struct operation *op);
/* Abandons a last transaction of every id, waits for the timeouts, and checks the history. */
void txn_workload_finish(struct txn_workload *w);

/* ---- transaction_producer.c ---- */

/* Creates the id's producers, and starts one of them. */
void txn_producers_start(struct txn_workload *w, struct txn_id *id);
void txn_producers_step(struct txn_id *id);
bool txn_producers_have_exited(const struct txn_id *id);

/* ---- transaction_admin.c ---- */

/* Lists and aborts transactions and splits shards, when these are due. */
void txn_admin_step(struct txn_workload *w);

/* ---- check_transactions.c ---- */

/* Records that a transaction can never commit, unless it is NULL or has requested its commit. */
void txn_expect_abort(struct txn *t, const char *reason);
/* Checks and records evidence that the transaction has committed. */
void txn_check_commit(struct txn_workload *w, struct txn *t, const char *evidence);
void txn_check_record(struct probe *reader, uint64_t offset, const void *data, size_t len);
/* Returns true if a wait has lasted too long, with majorities and no change of the faults. */
bool txn_is_overdue(const struct txn_workload *w, uint64_t since, unsigned seconds);
/* Returns true if every kind of reader has all committed records. Fails if one is overdue. */
bool txn_check_readers(struct txn_workload *w);
/* Checks the last offsets, once all producers have exited. */
void txn_check_offsets(struct txn_workload *w);

#endif
