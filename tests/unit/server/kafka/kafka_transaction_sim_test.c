/* Transactions on two partitions and a group, with crashes and late messages: X1 to X5, and X9. */
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "server/kafka/groups/requests.h"

enum { PARTITIONS = 2, ABORTED = 1000000 /* the timestamp of records that nobody may read */ };

/* Runs a story with both generations of the protocol. */
#define BOTH_PROTOCOLS(name) \
    static void name##_with(struct world *w, bool implicit); \
    static void name##_story(struct world *w) \
    { \
        name##_with(w, w->seed % 2 == 0); \
    } \
    static void name(void **state) \
    { \
        (void)state; \
        const char *seeds = getenv("SEEDS"); \
        for (uint64_t seed = seeds != NULL ? strtoull(seeds, NULL, 10) : 2; seed > 0; seed--) { \
            assert_true(story_holds(name##_story, seed)); \
        } \
    } \
    static void name##_with(struct world *w, bool implicit)

static struct test_transactor start_producer(struct world *w, bool implicit)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", PARTITIONS, 3);
    run_ms(w, 1000);
    return txn_open(kafka_dial(w, 0), "id", implicit);
}

/* Writes the record `n` to each partition, and the offset after it. */
static void write_everywhere(struct test_transactor *t, int64_t n)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        CHECK(txn_write(t, p, numbered(n, 1)) == 0);
    }
    CHECK(txn_send_offset(t, "g", n + 1) == 0);
}

static size_t count_open(struct world *w)
{
    size_t n = 0;
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct transactions *t = txn_leader_of(w, "s", p)->state.transactions;
        n += t != NULL ? t->n_open : 0;
    }
    return n;
}

/* Returns true if exactly the transactions 0 to n - 1 are visible, and none is open. */
static bool has_committed(struct world *w, size_t n)
{
    struct kafka_client *c = kafka_dial(w, txn_coordinator_node(w, "id"));
    return txn_counts_to(c, 0, n) && txn_counts_to(c, 1, n) && count_open(w) == 0 &&
           txn_stable_group_offset(c, "g") == (n > 0 ? (int64_t)n : -1);
}

static void kill_node(void *arg)
{
    struct test_node *n = arg;
    node_down(n->w, n->at, sim_random(n->w->sim) % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
}

static void replace_coordinator(struct test_transactor *t)
{
    struct world *w = t->c->w;
    unsigned node = txn_coordinator_node(w, t->id);
    node_down(w, node, SIM_CRASH_KILL);
    run_ms(w, 3000);
    node_up(w, node);
    run_ms(w, 3000);
}

static unsigned choose_victim(struct world *w, unsigned round)
{
    char groups[KAFKA_GROUP_STREAM_NAME_SIZE];
    kafka_group_stream_name(kafka_group_slot("g"), groups);
    return round % 2 == 0 ? txn_coordinator_node(w, "id")
                          : txn_node_of(txn_leader_of(w, round % 4 == 1 ? "s" : groups, 0));
}

BOTH_PROTOCOLS(x1_a_leader_dies_at_each_step)
{
    enum { ROUNDS = 60 };
    struct test_transactor t = start_producer(w, implicit);
    uint64_t duration_ns = 0;
    int64_t n = 0;
    for (; n < 2; n++) { /* the first one creates the group's stream */
        uint64_t began_ns = sim_now_ns(w->sim);
        write_everywhere(&t, n);
        CHECK(txn_end(&t, true) == 0);
        duration_ns = sim_now_ns(w->sim) - began_ns;
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned victim = choose_victim(w, round);
        bool commit = round % 3 != 0;
        t.c = kafka_dial(w, (victim + (round % 5 != 0)) % 3);
        sim_at(w->sim, sim_now_ns(w->sim) + duration_ns * round / ROUNDS, kill_node,
               &w->nodes[victim]);
        write_everywhere(&t, commit ? n++ : ABORTED);
        CHECK(txn_end(&t, commit) == 0 && count_open(w) == 0);
        run_ms(w, 200);
        node_up(w, victim);
        run_ms(w, 5000);
        CHECK(has_committed(w, (size_t)n));
    }
}

BOTH_PROTOCOLS(x1_a_new_coordinator_knows_every_participant)
{
    struct test_transactor t = start_producer(w, implicit);
    CHECK(txn_send_offset(&t, "g", 1) == 0);
    for (int32_t p = 0; p < PARTITIONS; p++) {
        CHECK(txn_write(&t, p, numbered(0, 1)) == 0);
    }
    replace_coordinator(&t);
    CHECK(txn_end(&t, true) == 0 && has_committed(w, 1));
}

BOTH_PROTOCOLS(x1_a_commit_waits_for_an_unavailable_participant)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 3, 1);
    struct test_transactor t = txn_open(kafka_dial(w, 0), "id", implicit);
    unsigned victim = txn_node_of(txn_leader_of(w, "s", 1));
    t.c = kafka_dial(w, (victim + 1) % 3);
    write_everywhere(&t, 0);
    node_down(w, victim, SIM_CRASH_POWER);
    CHECK(txn_end(&t, true) == KAFKA_E_CONCURRENT_TRANSACTIONS);
    CHECK(txn_stable_group_offset(t.c, "g") == -KAFKA_E_UNSTABLE_OFFSET_COMMIT); /* X8 */
    t.once = true;
    CHECK(txn_end(&t, false) != 0 && txn_init(&t) != 0); /* neither changes the decision */
    run_ms(w, 300000);                                   /* nor does the timeout */
    node_up(w, victim);
    run_ms(w, 15000);
    CHECK(has_committed(w, 1));
}

BOTH_PROTOCOLS(x2_batches_and_joins_race_with_the_abort)
{
    struct test_transactor t = start_producer(w, implicit);
    struct kafka_client *late[] = {kafka_dial(w, 1), kafka_dial(w, 2)};
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {100000, MS},
                                          .stall_ppm = 60000,
                                          .stall_ns = {10 * MS, 60 * MS}});
    unsigned stored = 0, refused = 0;
    for (int32_t round = 0; round < 400; round++) {
        CHECK(txn_add_partition(&t, 0) == 0 && txn_add_partition(&t, 1) == 0);
        CHECK(txn_produce(&t, round % 2, numbered(ABORTED, 1)) == 0);
        const struct kafka_end_txn_request end = {t.id, t.producer, t.epoch, false};
        int32_t ending = KAFKA_SEND(t.c, implicit ? 5 : 3, &end);
        sim_run_until(w->sim, sim_now_ns(w->sim) + (uint64_t)(round % 4 / 2 * (round % 9)) * MS);
        for (int32_t p = 0; p < PARTITIONS; p++) {
            const struct kafka_produce_request *q =
                txn_produce_request(&t, p, numbered(ABORTED, 1));
            KAFKA_SEND(late[p], txn_produce_version(&t), q);
        }
        for (int32_t p = 0; p < PARTITIONS; p++) {
            *(outcome(late[p], late[p]->n_sent)->error_code == 0 ? &stored : &refused) += 1;
        }
        kafka_await(t.c, ending, TXN_REPLY_MS);
        CHECK(txn_error_of(&t.c->sent[ending]) == 0 && count_open(w) == 0 && txn_init(&t) == 0);
    }
    CHECK(stored > 50 && refused > 50 && has_committed(w, 0));
}

static void hang_disks(struct world *w, bool on)
{
    for (unsigned node = 0; node < 3; node++) {
        sim_host_hang(w->nodes[node].host, on ? SIM_HANG_WRITES : 0, SIM_ALL_LANES);
    }
}

BOTH_PROTOCOLS(x2_a_batch_is_refused_while_the_end_is_in_flight)
{
    struct test_transactor t = start_producer(w, implicit);
    const struct shard *s = txn_leader_of(w, "s", 0);
    struct kafka_client *late = kafka_dial(w, txn_node_of(s));
    write_everywhere(&t, 0);
    const struct kafka_end_txn_request end = {t.id, t.producer, t.epoch, true};
    int32_t ending = KAFKA_SEND(t.c, implicit ? 5 : 3, &end);
    for (uint64_t before = group_last_index(s->group); group_last_index(s->group) == before;) {
        sim_run_until(w->sim, sim_now_ns(w->sim) + MS / 100);
    }
    hang_disks(w, true);
    const struct kafka_produce_request *q = txn_produce_request(&t, 0, numbered(ABORTED, 1));
    int32_t producing = KAFKA_SEND(late, txn_produce_version(&t), q);
    run_ms(w, 50);
    CHECK(s->state.transactions->n_open == 1);
    hang_disks(w, false);
    CHECK(outcome(late, producing)->error_code != 0);
    kafka_await(t.c, ending, TXN_REPLY_MS);
    CHECK(txn_error_of(&t.c->sent[ending]) == 0 && has_committed(w, 1));
}

STORY(x2_a_batch_needs_an_added_partition)
{
    struct test_transactor t = start_producer(w, false);
    CHECK(txn_produce(&t, 0, numbered(ABORTED, 1)) == KAFKA_E_INVALID_TXN_STATE);
    CHECK(txn_add_partition(&t, 1) == 0);
    CHECK(txn_produce(&t, 0, numbered(ABORTED, 1)) == KAFKA_E_INVALID_TXN_STATE);
    write_everywhere(&t, 0);
    CHECK(txn_end(&t, true) == 0);
    CHECK(txn_produce(&t, 0, numbered(ABORTED, 1)) == KAFKA_E_INVALID_TXN_STATE);
    CHECK(has_committed(w, 1));
}

/* KafkaJS reuses the sequence of a batch whose response was lost, also in its next transaction. */
STORY(x2_only_a_batch_of_the_open_transaction_is_a_duplicate)
{
    struct test_transactor t = start_producer(w, false);
    for (int commit = 0; commit < 2; commit++) {
        write_everywhere(&t, commit ? 0 : ABORTED);
        t.sequences[0] = 0;
        CHECK(txn_write(&t, 0, numbered(commit ? 0 : ABORTED, 1)) == 0);
        CHECK(txn_end(&t, commit) == 0);
        for (int round = 0; round < 2; round++) { /* before and after the shard has joined */
            t.sequences[0] = 0;
            CHECK(txn_write(&t, 0, numbered(ABORTED, 1)) == KAFKA_E_INVALID_PRODUCER_EPOCH);
            t.sequences[0] = 1;
            CHECK(txn_write(&t, 0, numbered(ABORTED, 1)) == 0);
        }
        CHECK(txn_init(&t) == 0 && has_committed(w, (size_t)commit));
    }
}

BOTH_PROTOCOLS(x2_a_closed_shard_confirms_its_duplicates)
{
    struct test_transactor t = start_producer(w, implicit), aborted = txn_open(t.c, "other", false);
    CHECK(txn_write(&aborted, 0, numbered(ABORTED, 1)) == 0);
    for (int i = 0; i < 3; i++) {
        CHECK(txn_write(&t, 0, numbered(i, 1)) == 0);
    }
    txn_split_first_shard(w);
    run_ms(w, 120000);
    CHECK(txn_end(&aborted, false) == 0);
    t.sequences[0] = aborted.sequences[0] = 0;
    CHECK(txn_write(&aborted, 0, numbered(ABORTED, 1)) == KAFKA_E_INVALID_PRODUCER_EPOCH);
    t.c = kafka_dial(w, 1);
    int32_t first = t.c->n_sent + 1;
    for (int i = 0; i < 5; i++) {
        const struct kafka_produce_request *q = txn_produce_request(&t, 0, numbered(i, 1));
        KAFKA_SEND(t.c, txn_produce_version(&t), q);
    }
    for (int i = 0; i < 5; i++) {
        CHECK(outcome(t.c, first + i)->base_offset == 1 + i);
    }
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 5));
}

STORY(x2_a_repeated_end_spares_the_next_transaction)
{
    struct test_transactor t = start_producer(w, false);
    write_everywhere(&t, 0);
    Sluice__TransactionStep step = SLUICE__TRANSACTION_STEP__INIT;
    step.kind = SLUICE__TRANSACTION_STEP__KIND__END;
    step.transactional_id = TEXT("id");
    step.producer_id = t.producer;
    step.serial = txn_leader_of(w, "s", 0)->state.transactions->open->key.serial;
    step.commit = true;
    Sluice__TransactionEnd end = SLUICE__TRANSACTION_END__INIT;
    end.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    end.step = &step;
    CHECK(txn_end(&t, true) == 0);
    write_everywhere(&t, ABORTED);
    struct client *node = dial(w, txn_node_of(txn_leader_of(w, "s", 0)));
    CHECK(request_code(node, FRAME_TRANSACTION_END, &end) == 0);
    CHECK(txn_end(&t, false) == 0 && has_committed(w, 1));
}

BOTH_PROTOCOLS(x2_a_join_keeps_the_order_and_delays_no_other_producer)
{
    struct test_transactor t = start_producer(w, implicit);
    unsigned coordinator = txn_coordinator_node(w, "id");
    int32_t p = txn_node_of(txn_leader_of(w, "s", 0)) == coordinator;
    t.c = kafka_dial(w, txn_node_of(txn_leader_of(w, "s", (uint32_t)p)));
    CHECK(t.c->node != coordinator && txn_write(&t, p, numbered(0, 1)) == 0);
    CHECK(txn_end(&t, true) == 0 && txn_add_partition(&t, p) == 0);
    sim_process_pause(w->nodes[coordinator].host, true);
    int32_t first = t.c->n_sent + 1;
    for (int i = 0; i < 5; i++) {
        const struct kafka_produce_request *q = txn_produce_request(&t, p, numbered(2 + i, 1));
        KAFKA_SEND(t.c, txn_produce_version(&t), q);
    }
    run_ms(w, 20);
    write_to(kafka_dial(w, t.c->node), p, numbered(1, 1));
    sim_process_pause(w->nodes[coordinator].host, false);
    for (int i = 0; i < 5; i++) {
        CHECK(outcome(t.c, first + i)->base_offset == 2 + i);
    }
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, p, 7));
}

BOTH_PROTOCOLS(x3_a_deadline_survives_elections_and_clock_steps)
{
    enum { TIMEOUT_MS = 40000, GRACE_MS = 15000 };
    struct test_transactor t = start_producer(w, implicit);
    t.timeout_ms = TIMEOUT_MS;
    for (int round = 0; round < 2; round++) {
        CHECK(txn_init(&t) == 0);
        uint64_t deadline_ms = now_ms(w) + TIMEOUT_MS;
        write_everywhere(&t, ABORTED);
        for (unsigned i = 0; round == 0 && i < 5; i++) {
            replace_coordinator(&t);
        }
        for (unsigned i = 0; round == 1 && i < 3; i++) {
            sim_host_set_clock(w->nodes[i].host, -3600000, 0);
        }
        run_ms(w, deadline_ms - 2000 - now_ms(w));
        CHECK(count_open(w) == PARTITIONS);
        run_ms(w, GRACE_MS);
        CHECK(has_committed(w, 0) && txn_end(&t, true) != 0);
    }
}

BOTH_PROTOCOLS(x3_a_deleted_topic_blocks_no_commit)
{
    struct test_transactor t = start_producer(w, implicit);
    write_everywhere(&t, ABORTED);
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = TEXT("s");
    CHECK(request_code(dial(w, 0), FRAME_STREAM_DELETE, &m) == 0);
    run_ms(w, 5000);
    create_shards(w, 0, "s", PARTITIONS, 3);
    CHECK(txn_end(&t, true) == 0 && has_committed(w, 0));
}

static void with_small_limits(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->disk_reserve = 4 << 20;
    s->in_flight = 64 << 10;
}

static struct test_batch large_batch(void)
{
    static const uint8_t value[100 << 10];
    struct test_batch b = {0};
    add_record(&b, ABORTED, fields_of("key", value, sizeof value));
    return b;
}

STORY(x3_a_transaction_ends_on_full_disks)
{
    w->tune = with_small_limits;
    struct test_transactor t = start_producer(w, true);
    for (unsigned i = 0; i < 3; i++) {
        struct sim_host *h = w->nodes[i].host;
        sim_host_set_disk(h, &(struct sim_disk){.capacity = sim_disk_used(h) + (16 << 20)});
    }
    write_everywhere(&t, ABORTED);
    int error = 0;
    for (unsigned i = 0; i < 1000 && error == 0; i++) {
        error = txn_write(&t, 0, large_batch());
        run_ms(w, 100);
    }
    CHECK(error == KAFKA_E_KAFKA_STORAGE_ERROR && txn_end(&t, false) == 0 && has_committed(w, 0));
}

STORY(x3_large_batches_do_not_starve_an_end)
{
    w->tune = with_small_limits;
    struct test_transactor t = start_producer(w, true);
    write_everywhere(&t, 0);
    const struct shard *s = txn_leader_of(w, "s", 0);
    struct client *bulk = dial(w, txn_node_of(s));
    for (unsigned i = 0; i < 60; i++) {
        put_send(bulk, NULL, 0, 1, 100 << 10);
    }
    CHECK(txn_end(&t, true) == 0 && !STAILQ_EMPTY(&s->queue));
}

STORY(x3_a_shard_aborts_only_unknown_transactions)
{
    struct test_transactor t = start_producer(w, true);
    write_everywhere(&t, 0);
    struct shard_entry orphan = {.kind = SHARD_ENTRY_BEGIN,
                                 .transaction = {.kafka_producer = 7, .serial = 1},
                                 .page = (const uint8_t *)"id",
                                 .page_len = 2};
    transaction_producer_id("id", 7, orphan.transaction.producer);
    shard_state_entry(&txn_leader_of(w, "s", 0)->state, &orphan);
    CHECK(count_open(w) == PARTITIONS + 1);
    run_ms(w, 15000);
    CHECK(count_open(w) == PARTITIONS && txn_end(&t, true) == 0 && has_committed(w, 1));
}

BOTH_PROTOCOLS(x4_a_late_end_spares_the_next_transaction)
{
    struct test_transactor t = start_producer(w, implicit);
    for (int64_t n = 0; n < 4; n++) {
        bool commit = n % 2 == 0;
        write_everywhere(&t, commit ? n : ABORTED);
        struct test_transactor abandoned = t;
        abandoned.once = true;
        abandoned.c = n < 2 ? t.c : kafka_dial(w, 2);
        t.c = kafka_dial(w, 1);
        CHECK(txn_end(&t, commit) == 0);
        write_everywhere(&t, commit ? ABORTED : n);
        txn_end(&abandoned, commit);
        CHECK(count_open(w) == PARTITIONS);
        CHECK(txn_end(&t, !commit) == 0 && has_committed(w, (size_t)n + 1));
    }
}

static bool is_fenced(int error)
{
    return error == KAFKA_E_PRODUCER_FENCED || error == KAFKA_E_INVALID_PRODUCER_EPOCH;
}

static void check_fenced(struct test_transactor *zombie)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        CHECK(is_fenced(txn_produce(zombie, p, numbered(ABORTED, 1))));
    }
    CHECK(is_fenced(txn_send_offset(zombie, "g", ABORTED)));
    CHECK(is_fenced(txn_end(zombie, true)) && is_fenced(txn_end(zombie, false)));
    const struct kafka_init_producer_id_request again = {"id", 60000, zombie->producer,
                                                         zombie->epoch};
    CHECK(is_fenced(TXN_CALL(zombie, 4, &again)));
}

BOTH_PROTOCOLS(x5_a_fenced_producer_changes_nothing)
{
    struct test_transactor t = start_producer(w, implicit);
    for (int64_t steps = 0; steps < 5; steps++) {
        struct test_transactor zombie = t;
        CHECK(steps < 1 || txn_add_partition(&zombie, 0) == 0);
        CHECK(steps < 2 || txn_produce(&zombie, 0, numbered(ABORTED, 1)) == 0);
        CHECK(steps < 3 || txn_write(&zombie, 1, numbered(ABORTED, 1)) == 0);
        CHECK(steps < 4 || txn_send_offset(&zombie, "g", ABORTED) == 0);
        t = txn_open(kafka_dial(w, (unsigned)steps % 3), "id", implicit);
        check_fenced(&zombie);
        write_everywhere(&t, steps);
        check_fenced(&zombie);
        CHECK(txn_end(&t, true) == 0 && has_committed(w, (size_t)steps + 1));
    }
}

BOTH_PROTOCOLS(x9_a_repeated_request_gets_its_original_result)
{
    struct test_transactor t = start_producer(w, implicit);
    for (int round = 0; round < 2; round++) {
        bool commit = round == 0;
        struct test_transactor retry = t;
        write_everywhere(&t, commit ? 0 : ABORTED);
        write_everywhere(&retry, commit ? 0 : ABORTED);
        CHECK(txn_end(&t, commit) == 0);
        replace_coordinator(&t);
        CHECK(txn_end(&retry, !commit) != 0);
        CHECK(txn_end(&retry, commit) == 0 && retry.epoch == t.epoch && has_committed(w, 1));
    }
}

STORY(a_full_shard_admits_a_transaction_once_another_ends)
{
    struct test_transactor first = start_producer(w, true), t = first;
    char id[16];
    for (int i = 0; i < 1024; i++) {
        CHECK(txn_write(&t, 0, numbered(i, 1)) == 0);
        snprintf(id, sizeof id, "id-%d", i);
        t = txn_open(t.c, id, true);
    }
    t.once = true;
    CHECK(txn_is_retriable(txn_write(&t, 0, numbered(0, 1))) && count_open(w) == 1024);
    CHECK(txn_leader_of(w, "s", 0)->lane->metrics.transaction_joins_refused_total > 0);
    write_to(t.c, 0, numbered(0, 1));
    CHECK(txn_end(&first, true) == 0 && txn_write(&t, 0, numbered(0, 1)) == 0);
    run_ms(w, 30000); /* the shard checks all of them */
    CHECK(txn_counts_to(t.c, 0, 1) && count_open(w) == 1024);
}

BOTH_PROTOCOLS(a_start_at_latest_during_an_election_gets_the_whole_transaction)
{
    struct test_transactor t = start_producer(w, implicit);
    write_everywhere(&t, 0);
    create_stream(w, 0, "@app", 3);
    run_ms(w, 2000);
    unsigned leader = txn_node_of(txn_leader_of(w, "@app", 0));
    uint32_t partition = txn_node_of(txn_leader_of(w, "s", 0)) == leader ? 1 : 0;
    unsigned lost = txn_node_of(txn_leader_of(w, "s", partition));
    CHECK(lost != leader);
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__LATEST;
    Sluice__ApplicationSync sync = SLUICE__APPLICATION_SYNC__INIT;
    sync.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    sync.worker = TEXT("w");
    sync.streams = (char *[]){TEXT("s")};
    sync.n_streams = 1;
    sync.start = &start;
    sync.lease_ms = 60000;
    struct client *c = dial(w, leader);
    node_down(w, lost, implicit ? SIM_CRASH_KILL : SIM_CRASH_POWER);
    CHECK(request_code(c, FRAME_APPLICATION_SYNC, &sync) == 0);
    txn_leader_of(w, "s", partition);
    run_ms(w, 1500);
    t.c = kafka_dial(w, leader);
    CHECK(txn_end(&t, true) == 0);
    run_ms(w, 2000);
    const struct got *g =
        client_await(c, client_send(c, FRAME_APPLICATION_SYNC, &sync, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_APPLICATION_SYNC_REPLY);
    Sluice__ApplicationSyncReply *r =
        sluice__application_sync_reply__unpack(NULL, g->len, g->message);
    CHECK(r->n_leases == PARTITIONS);
    for (size_t i = 0; i < PARTITIONS; i++) {
        CHECK(r->leases[i]->start_known && r->leases[i]->start_offset == 0);
    }
    sluice__application_sync_reply__free_unpacked(r, NULL);
}

BOTH_PROTOCOLS(x18_a_leader_without_contact_appends_no_batch)
{
    struct test_transactor t = start_producer(w, implicit);
    write_everywhere(&t, 0);
    const struct shard *s = txn_leader_of(w, "s", 0);
    unsigned node = txn_node_of(s);
    struct test_transactor isolated = t;
    isolated.c = kafka_dial(w, node);
    cut(w, node, (node + 1) % 3, true);
    cut(w, node, (node + 2) % 3, true);
    while (group_contact_age_ms(s->group) == 0) {
        run_ms(w, 1);
    }
    uint64_t last_index = group_last_index(s->group);
    KAFKA_SEND(isolated.c, txn_produce_version(&t),
               txn_produce_request(&isolated, 0, numbered(1, 1)));
    run_ms(w, 20);
    CHECK(group_leader(s->group) == group_raft_id(s->group));
    CHECK(group_last_index(s->group) == last_index);
    cut(w, node, (node + 1) % 3, false);
    cut(w, node, (node + 2) % 3, false);
    write_everywhere(&t, 1);
    CHECK(txn_end(&t, true) == 0 && has_committed(w, 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x1_a_leader_dies_at_each_step),
        cmocka_unit_test(x1_a_new_coordinator_knows_every_participant),
        cmocka_unit_test(x1_a_commit_waits_for_an_unavailable_participant),
        cmocka_unit_test(x2_batches_and_joins_race_with_the_abort),
        cmocka_unit_test(x2_a_batch_is_refused_while_the_end_is_in_flight),
        cmocka_unit_test(x2_a_batch_needs_an_added_partition),
        cmocka_unit_test(x2_only_a_batch_of_the_open_transaction_is_a_duplicate),
        cmocka_unit_test(x2_a_closed_shard_confirms_its_duplicates),
        cmocka_unit_test(x2_a_repeated_end_spares_the_next_transaction),
        cmocka_unit_test(x2_a_join_keeps_the_order_and_delays_no_other_producer),
        cmocka_unit_test(x3_a_deadline_survives_elections_and_clock_steps),
        cmocka_unit_test(x3_a_deleted_topic_blocks_no_commit),
        cmocka_unit_test(x3_a_transaction_ends_on_full_disks),
        cmocka_unit_test(x3_large_batches_do_not_starve_an_end),
        cmocka_unit_test(x3_a_shard_aborts_only_unknown_transactions),
        cmocka_unit_test(x4_a_late_end_spares_the_next_transaction),
        cmocka_unit_test(x5_a_fenced_producer_changes_nothing),
        cmocka_unit_test(x9_a_repeated_request_gets_its_original_result),
        cmocka_unit_test(x18_a_leader_without_contact_appends_no_batch),
        cmocka_unit_test(a_full_shard_admits_a_transaction_once_another_ends),
        cmocka_unit_test(a_start_at_latest_during_an_election_gets_the_whole_transaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
