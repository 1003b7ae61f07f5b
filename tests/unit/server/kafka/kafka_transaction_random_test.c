/* Random histories of a transactional id, with late requests, lost responses, lost batches and new
 * coordinators. The checker sees only responses and deliveries. SEEDS=n runs more seeds. */
#include "tests/unit/server/kafka/kafka_transaction_table_fixture.h"

enum {
    BATCHES = 400,
    BATCH_CALLS = 3,
    CALLS = BATCHES * BATCH_CALLS,
    PARTICIPANTS = THE_GROUP + 1
};

struct observed_transaction {
    int16_t epoch;
    unsigned joined, ended; /* sets of participants */
    bool has_begun, is_decided, commit, is_complete;
};

struct observed_call {
    struct test_table_call *call;
    struct test_identity sender;
    bool was_fenced, was_joined; /* when it was sent */
};

static struct {
    unsigned seed, random;
    struct test_identity current, late; /* `late` is an earlier copy */
    int16_t successor_epoch;            /* the highest that a new instance has received */
    struct observed_transaction transactions[CALLS + 1];      /* by serial */
    bool commits_serial[CALLS + 1], commits_epoch[2 * CALLS]; /* a client has requested that */
    struct observed_call calls[CALLS];
    size_t n_calls;
} history;
static unsigned n_commits, n_fenced;

#define INVARIANT(condition) \
    do { \
        if (!(condition)) { \
            fail_msg("seed %u: violated: %s", history.seed, #condition); \
        } \
    } while (0)

static unsigned pick(unsigned n)
{
    return (unsigned)rand_r(&history.random) % n;
}

static struct test_table_call *send_random_end(struct test_identity p)
{
    const bool commit = pick(3) != 0, raises = history.seed % 2 == 0;
    *(raises ? &history.commits_epoch[p.epoch] : &history.commits_serial[p.serial]) |= commit;
    return send_end(p, raises ? 5 : 3, commit);
}

static void send_random_call(void)
{
    const struct test_identity p = pick(4) == 0 ? history.late : history.current;
    const unsigned action = pick(20), participant = pick(PARTICIPANTS);
    struct observed_call *o = &history.calls[history.n_calls++];
    *o = (struct observed_call){.sender = action == 0 ? newcomer("x") : p};
    o->was_fenced = action > 0 && action < 18 && p.epoch < history.successor_epoch;
    if (action < 2) {
        o->call = send_init(o->sender, 4);
    } else if (action < 7) {
        o->call = action < 5 ? send_add(p, 3, 1 + (int32_t)pick(2)) : send_add_group(p, 3, "g");
    } else if (action < 13) {
        o->call = send_step(p, history.seed % 2 == 0 ? JOIN_IMPLICIT : JOIN_ADDED, participant);
    } else if (action < 18) {
        o->call = send_random_end(p);
    } else {
        o->was_joined = (history.transactions[p.serial].joined >> participant & 1) != 0;
        o->call = send_step(p, CHECK_OPEN, participant);
    }
}

static void check_join(const struct observed_call *o)
{
    const struct test_table_call *c = o->call;
    struct observed_transaction *x = &history.transactions[c->reply.serial];
    INVARIANT(!x->is_complete && (c->reply.serial == 1 || x[-1].is_complete));
    INVARIANT(!x->has_begun || x->epoch == o->sender.epoch);
    x->has_begun = true;
    x->epoch = o->sender.epoch;
    x->joined |= c->base.op.api == NULL ? 1u << c->step.shard : 0;
}

static void check_end(const struct observed_call *o)
{
    const struct kafka_end_txn_request *q = o->call->base.op.request;
    const struct observed_transaction *x = &history.transactions[o->sender.serial];
    if (x->has_begun && x->epoch == q->producer_epoch) {
        INVARIANT(x->is_complete);
        /* An older request can get the result of a later transaction of its epoch. */
        INVARIANT(x->commit == q->committed || (o->call->base.op.version < 5 && x[1].is_complete));
        n_commits += x->commit;
    }
}

static void check_response(const struct observed_call *o)
{
    const struct test_table_call *c = o->call;
    struct test_identity p = o->sender;
    learn_from(&p, c);
    n_fenced += o->was_fenced;
    INVARIANT(!o->was_fenced || c->result != 0);
    INVARIANT(!o->was_joined || c->result == 0 || history.transactions[p.serial].is_complete);
    if (c->result == 0 && c->reply.serial != 0) {
        check_join(o);
    } else if (c->result == 0 && c->base.op.api == kafka_api_find(KAFKA_API_END_TXN)) {
        check_end(o);
    } else if (c->result == 0 && o->sender.producer < 0) {
        INVARIANT(p.epoch > history.successor_epoch);
        history.successor_epoch = p.epoch;
    }
    if (p.epoch >= history.current.epoch && pick(10) != 0) {
        history.late = pick(5) == 0 ? history.current : history.late;
        history.current = p;
    }
}

static void check_responses(void)
{
    size_t n = 0;
    for (size_t i = 0; i < history.n_calls; i++) {
        const struct observed_call o = history.calls[i];
        if (o.call->result == WAITING) {
            history.calls[n++] = o;
        } else if (o.call->result != ABANDONED) {
            check_response(&o);
        }
    }
    history.n_calls = n;
}

/* Delivers END to some participants, or to all. */
static void deliver_end(bool completes)
{
    if (owner.ending.n == 0) {
        return;
    }
    const struct kafka_transaction *ending = owner.ending.at[0];
    struct observed_transaction *x = &history.transactions[ending->serial];
    INVARIANT(owner.ending.n == 1 && (!x->is_decided || x->commit == ending->commit));
    INVARIANT(!ending->commit || !x->has_begun || history.commits_serial[ending->serial] ||
              history.commits_epoch[x->epoch]);
    x->is_decided = true;
    x->commit = ending->commit;
    for (size_t i = 0; i < ending->participants.n; i++) {
        const struct kafka_participant *p = ending->participants.at[i];
        x->ended |= p->shard == NO_SHARD ? 0 : 1u << (p->group != NULL ? THE_GROUP : p->shard);
    }
    if (completes) {
        x->is_complete = true;
        complete_ending(0);
        check_responses();
    }
}

static void run_random_batch(void)
{
    for (unsigned n = pick(BATCH_CALLS + 1); n > 0; n--) {
        send_random_call();
    }
    struct kafka_group_list writes = collect_batch();
    deliver_end(pick(3) == 0);
    const unsigned fault = pick(16);
    if (fault == 0) {
        kafka_group_writes_free(&writes);
    } else if (fault == 1) {
        store_writes(writes, ITEMS_KAFKA_BYTES_MAX, SIZE_MAX);
    } else {
        commit_batch(writes);
    }
    if (fault <= 2) {
        change_leader();
    }
    check_responses();
    deliver_end(pick(3) == 0);
    if (pick(20) == 0) {
        pass_time(pick(2 * TIMEOUT_MS));
        check_responses();
    }
}

static void run_history(unsigned seed)
{
    memset(&history, 0, sizeof history);
    history.seed = history.random = seed;
    history.current = newcomer("x");
    const struct test_table_call *init = send_init(history.current, 4);
    commit_batch(collect_batch());
    INVARIANT(learn_from(&history.current, init) == 0);
    history.late = history.current;
    for (unsigned i = 0; i < BATCHES; i++) {
        run_random_batch();
    }
    for (unsigned i = 0; i < 3; i++) { /* a resumed request begins, times out, and expires */
        pass_time(KAFKA_ID_RETENTION_MS);
        check_responses();
        deliver_end(true);
    }
    INVARIANT(history.n_calls == 0 && items_count(rig.items) == 0);
    for (size_t i = 0; i < ARRAY_LEN(history.transactions); i++) {
        const struct observed_transaction *x = &history.transactions[i];
        INVARIANT((x->joined & ~x->ended) == 0 && (!x->has_begun || x->is_complete));
    }
}

static void every_transaction_ends_as_requested_and_acknowledged(void **state)
{
    const char *text = getenv("SEEDS");
    const unsigned long seeds = text != NULL ? strtoul(text, NULL, 10) : 300;
    for (unsigned seed = 1; seed <= seeds; seed++) {
        open_owner(state);
        run_history(seed);
        close_owner(state);
    }
    assert_true(n_commits > 10 * seeds && n_fenced > 10 * seeds);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_transaction_ends_as_requested_and_acknowledged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
