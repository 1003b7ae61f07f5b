/* Transactions, groups and applications after a recovery, in simulated clusters (X15 to X17, K8).
 *
 * Each story loses two nodes that stop exactly one shard. It runs twice: the copy that continues is
 * a replica that was down for the last changes, or the backup. */
#define CLUSTER_NODES 7
#include "tests/unit/server/aws/server_endpoint_fixture.h"
#include "tests/unit/server/cluster/server_backup_fixture.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "server/kafka/groups/requests.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

#define ACCOUNT "000000000000"
#define COORDINATOR "@transactions:3"
#define OFFSET_JUMP (1ll << 37)
enum { HIDDEN = 1000000 }; /* the timestamp of records that nobody may read */
static const char *const ids[] = {"10", "28", "32", "34"}; /* COORDINATOR has them all */

static struct {
    bool from_backup;
    const char *stream;
    unsigned survivor, lost[2], bystander;
} loss;

static void tune_node(struct settings *s, unsigned node)
{
    kafka_tier_tune(s, node);
    endpoint(s, node);
    s->time_scale = 1;
    s->controller_nodes = 5;
}

static const struct map_stream *find_stream(struct world *w, const char *name)
{
    return cluster_map_stream(w->nodes[loss.bystander].node->map, ACCOUNT, name);
}

/* Returns the reply, after retries at every running node. */
static const struct got *call_cluster(struct world *w, uint8_t kind, const void *m)
{
    for (unsigned i = 0;; i++, run_ms(w, 50)) {
        CHECK(i < 1000);
        const struct got *g = w->nodes[i % NODES].node != NULL ? ask(w, i % NODES, kind, m) : NULL;
        if (g != NULL && g->kind != FRAME_ERROR) {
            return g;
        }
    }
}

static struct kafka_client *open_cluster(struct world *w)
{
    tier.world = w;
    w->tune = tune_node;
    kafka_world_open(w, NODES);
    create_stream(w, 0, "s", 3);
    if (loss.from_backup) {
        set_passphrase(w, passphrase_key);
    }
    return kafka_dial(w, 0);
}

static bool stops_only(struct world *w, const struct map_shard *target)
{
    const struct cluster_map *map = w->nodes[0].node->map;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_shard *m = cluster_map_at(map, i)->shards;
        if (m != target && cluster_map_replica(m, loss.lost[0] + 1) != NULL &&
            cluster_map_replica(m, loss.lost[1] + 1) != NULL) {
            return false;
        }
    }
    return true;
}

/* Chooses the nodes, once all streams exist. Returns a connection to a node that keeps running. */
static struct kafka_client *plan_loss(struct world *w, const char *stream)
{
    run_ms(w, 10000);
    const struct map_shard *m = find_stream(w, stream)->shards;
    loss.stream = stream;
    unsigned i = 0;
    do {
        CHECK(i < 3);
        loss.survivor = m->replicas[i].node - 1;
        loss.lost[0] = m->replicas[(i + 1) % 3].node - 1;
        loss.lost[1] = m->replicas[(i + 2) % 3].node - 1;
        i++;
    } while (!stops_only(w, m));
    while (cluster_map_replica(m, loss.bystander + 1) != NULL) {
        loss.bystander++;
    }
    if (loss.from_backup) {
        node_down(w, loss.survivor, SIM_CRASH_KILL);
        run_ms(w, 3000);
    }
    return kafka_dial(w, loss.bystander);
}

/* The recovery will lose the shard's later changes. */
static void take_copy(struct world *w)
{
    run_ms(w, 200);
    if (loss.from_backup) {
        Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
        m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
        call_cluster(w, FRAME_STORE_CHANGE, &m);
    } else {
        node_down(w, loss.survivor, SIM_CRASH_KILL);
    }
    run_ms(w, 3000);
}

static void lose_nodes(struct world *w)
{
    node_down(w, loss.lost[0], SIM_CRASH_POWER);
    node_down(w, loss.lost[1], SIM_CRASH_POWER);
    node_up(w, loss.survivor);
    run_ms(w, 10000);
}

static const Sluice__RecoveredShard *request_recovery(struct world *w, bool confirm)
{
    Sluice__ClusterRecover m = SLUICE__CLUSTER_RECOVER__INIT;
    m.nodes = (uint32_t[]){loss.lost[0] + 1, loss.lost[1] + 1};
    m.n_nodes = 2;
    m.confirm = confirm;
    const struct got *g = call_cluster(w, FRAME_CLUSTER_RECOVER, &m);
    const Sluice__ClusterRecoverReply *r =
        sluice__cluster_recover_reply__unpack(NULL, g->len, g->message);
    CHECK(r->n_shards == 1 && strcmp(r->shards[0]->stream, loss.stream) == 0);
    CHECK(r->shards[0]->source == (loss.from_backup ? SLUICE__RECOVERED_SHARD__SOURCE__BACKUP
                                                    : SLUICE__RECOVERED_SHARD__SOURCE__REPLICA));
    return r->shards[0];
}

/* Waits for a round of CHECK, too. */
static void recover_shard(struct world *w)
{
    request_recovery(w, true);
    run_ms(w, 25000);
}

static uint64_t count_orphans(struct world *w)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < NODES; i++) {
        const struct node *node = w->nodes[i].node;
        n += node != NULL ? node->shared.lanes[0]->metrics.transaction_orphans_total : 0;
    }
    return n;
}

static void commit_record(struct test_transactor *t, int64_t timestamp)
{
    CHECK(txn_write(t, 0, numbered(timestamp, 1)) == 0 && txn_end(t, true) == 0);
}

static int commit_offset(struct kafka_client *c, struct test_member m, int64_t offset)
{
    return commit_error(KAFKA_CALL(c, 9, commit_request(m, "s", 0, offset)));
}

#define RECOVERY_STORY(name) \
    static void name##_story(struct world *w); \
    static void name(void **state) \
    { \
        (void)state; \
        for (int i = 0; i < 2; i++) { \
            loss.from_backup = i == 1; \
            assert_true(story_holds(name##_story, 1)); \
        } \
    } \
    static void name##_story(struct world *w)

/* ---- a shard with records ---- */

RECOVERY_STORY(x15_x16_a_shard_gets_the_decisions_that_it_lost)
{
    txn_open(open_cluster(w), ids[0], true);
    struct kafka_client *c = plan_loss(w, "s");
    struct test_transactor committed = txn_open(c, ids[0], true),
                           aborted = txn_open(c, ids[1], false),
                           undecided = txn_open(c, ids[2], true), late = txn_open(c, ids[3], true);
    CHECK(txn_write(&committed, 0, numbered(0, 2)) == 0 &&
          txn_write(&aborted, 0, numbered(HIDDEN, 1)) == 0 &&
          txn_write(&undecided, 0, numbered(HIDDEN, 1)) == 0 &&
          txn_write(&late, 0, numbered(2, 1)) == 0);
    take_copy(w);
    CHECK(txn_end(&committed, true) == 0 && txn_end(&aborted, false) == 0);
    CHECK(txn_write(&committed, 0, numbered(HIDDEN, 1)) == 0 && txn_end(&committed, false) == 0);
    commit_record(&aborted, HIDDEN);
    lose_nodes(w);
    late.once = true;
    CHECK(txn_end(&late, true) == KAFKA_E_CONCURRENT_TRANSACTIONS);
    CHECK(loss.from_backup || request_recovery(w, false)->n_transactions == 4);
    recover_shard(w);

    CHECK(txn_end(&late, true) == 0);
    CHECK(txn_end(&undecided, true) == KAFKA_E_TRANSACTION_ABORTABLE);
    CHECK(txn_end(&undecided, false) == 0 && txn_counts_to(c, 0, 3));
    commit_record(&undecided, 3);
    commit_record(&aborted, 4);
    commit_record(&committed, 5);
    CHECK(txn_counts_to(c, 0, 6) && count_orphans(w) == 0);
}

static uint64_t measure_lag(struct world *w)
{
    Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    m.group = TEXT("g");
    const struct got *g = call_cluster(w, FRAME_KAFKA_GROUPS, &m);
    const Sluice__KafkaGroupsReply *r =
        sluice__kafka_groups_reply__unpack(NULL, g->len, g->message);
    CHECK(r->n_groups == 1 && r->groups[0]->lag_known);
    return r->groups[0]->records_behind;
}

/* Returns the offset of a batch of two records, or the negated error. */
static int64_t write_sequence(struct kafka_client *c, int64_t producer, uint32_t sequence)
{
    struct test_batch b = numbered(sequence, 2);
    b.producer = producer;
    b.sequence = sequence;
    const struct kafka_produce_response_partition *r = produce(c, b);
    return r->error_code != 0 ? -r->error_code : r->base_offset;
}

RECOVERY_STORY(k5_idempotent_producers_continue_without_duplicates)
{
    open_cluster(w);
    struct kafka_client *c = plan_loss(w, "s");
    CHECK(write_sequence(c, 1, 0) == 0 && write_sequence(c, 1, 2) == 2);
    CHECK(write_sequence(c, 2, 0) == 4);
    take_copy(w);
    CHECK(write_sequence(c, 2, 2) == 6 && write_sequence(c, 3, 0) == 8);
    lose_nodes(w);
    recover_shard(w);

    const int64_t base = 6 + OFFSET_JUMP;
    CHECK(loss.from_backup || write_sequence(c, 1, 2) == 2); /* a backup has no producers */
    CHECK(write_sequence(c, 1, 4) == base);
    CHECK(write_sequence(c, 2, 4) == base + 2); /* its previous batch is lost */
    CHECK(write_sequence(c, 3, 2) == base + 4); /* all of its batches are lost */
    CHECK(write_sequence(c, 2, 8) == -KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER);
}

RECOVERY_STORY(an_open_transaction_in_the_closed_shard_holds_the_stable_offset)
{
    struct test_transactor t = txn_open(open_cluster(w), ids[0], true);
    commit_record(&t, 0);
    struct kafka_client *c = plan_loss(w, "s");
    t = txn_open(c, ids[0], true);
    CHECK(txn_write(&t, 0, numbered(HIDDEN, 1)) == 0);
    take_copy(w);
    lose_nodes(w);
    request_recovery(w, true);
    run_ms(w, 3000);
    write_to(c, 0, numbered(1, 1));
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    q->isolation_level = 1;
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->timestamp = -1;
    const struct kafka_list_offsets_response *r = KAFKA_CALL(c, 7, q);
    CHECK(r->topics->partitions->error_code == 0 && r->topics->partitions->offset == 1);
}

RECOVERY_STORY(records_can_be_deleted_up_to_an_offset_in_the_gap)
{
    open_cluster(w);
    struct kafka_client *c = plan_loss(w, "s");
    write_to(c, 0, numbered(0, 3));
    take_copy(w);
    write_to(c, 0, numbered(HIDDEN, 4));
    lose_nodes(w);
    recover_shard(w);
    write_to(c, 0, numbered(3, 1));
    CHECK(delete_before(c, 7) == 0 && delete_before(c, 3 + OFFSET_JUMP) == 0);
    CHECK(fetch_at(c, 0, 2).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

RECOVERY_STORY(a_committed_offset_in_the_gap_continues_in_the_child)
{
    struct test_transactor t = txn_open(open_cluster(w), ids[0], true);
    CHECK(txn_send_offset(&t, "g", 0) == 0 && txn_end(&t, true) == 0);
    struct kafka_client *c = plan_loss(w, "s");
    write_to(c, 0, numbered(0, 3));
    take_copy(w);
    write_to(c, 0, numbered(HIDDEN, 4));
    CHECK(commit_offset(c, outsider("g"), 7) == 0);
    lose_nodes(w);
    recover_shard(w);

    struct fetched f = fetch_at(c, 0, txn_stable_group_offset(c, "g"));
    CHECK(f.error == 0 && f.n == 0 && measure_lag(w) == 0);
    write_to(c, 0, numbered(3, 2));
    run_ms(w, 2000);
    f = fetch_at(c, 0, 7);
    CHECK(f.error == 0 && f.n == 2 && f.next == 3 + OFFSET_JUMP + 2 && measure_lag(w) == 2);
}

RECOVERY_STORY(a_kinesis_checkpoint_past_the_end_leads_to_the_child)
{
    static const char record[] = "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"AA==\"}";
    open_cluster(w);
    call(w, 200, "PutRecord", record);
    plan_loss(w, "s");
    take_copy(w);
    call_at(w, loss.bystander, 200, "PutRecord", record);
    char number[1024], iterator[1024], body[2048];
    member(call_at(w, loss.bystander, 200, "PutRecord", record), "SequenceNumber", number);
    lose_nodes(w);
    recover_shard(w);

    snprintf(body, sizeof body,
             "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"StartingSequenceNumber\":\"%s\","
             "\"ShardIteratorType\":\"AFTER_SEQUENCE_NUMBER\"}",
             number);
    member(call_at(w, loss.bystander, 200, "GetShardIterator", body), "ShardIterator", iterator);
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", iterator);
    const char *response = call_at(w, loss.bystander, 200, "GetRecords", body);
    CHECK(strstr(response, "\"Records\":[]") != NULL && strstr(response, "ChildShards") != NULL);
}

/* ---- coordinators ---- */

static struct test_member join_alone(struct kafka_client *c)
{
    struct test_member m = outsider("g");
    struct kafka_join_group_request *q = join_request(m);
    q->session_timeout_ms = KAFKA_SESSION_MAX_MS;
    const struct kafka_join_group_response *joined = KAFKA_CALL(c, 3, q);
    CHECK(joined->error_code == 0 && joined->n_members == 1);
    const struct kafka_sync_group_response *r = KAFKA_CALL(c, 5, sync_request(&m, joined));
    CHECK(r->error_code == 0);
    return m;
}

RECOVERY_STORY(k8_x15_a_group_fences_its_members_and_gets_a_lost_commit)
{
    struct test_transactor t = txn_open(open_cluster(w), ids[0], true);
    CHECK(txn_send_offset(&t, "g", 1) == 0 && txn_end(&t, true) == 0);
    char stream[KAFKA_GROUP_STREAM_NAME_SIZE];
    kafka_group_stream_name(kafka_group_slot("g"), stream);
    struct kafka_client *c = t.c = plan_loss(w, stream);
    struct test_transactor undecided = txn_open(c, ids[1], true);
    const struct test_member stale = join_alone(c);
    CHECK(txn_send_offset(&t, "g", 5) == 0);
    take_copy(w);
    CHECK(txn_end(&t, true) == 0 && txn_send_offset(&undecided, "g", 9) == 0);
    KAFKA_CALL(c, 3, leave_request(stale));
    const struct test_member last = join_alone(c);
    lose_nodes(w);
    const Sluice__RecoveredShard *row = request_recovery(w, false);
    CHECK(loss.from_backup || (row->n_groups == 1 && strcmp(row->groups[0], "g") == 0));
    recover_shard(w);

    CHECK(txn_stable_group_offset(c, "g") == 5 && count_orphans(w) == 0);
    CHECK(txn_end(&undecided, true) == KAFKA_E_TRANSACTION_ABORTABLE);
    CHECK(commit_offset(c, stale, 6) == KAFKA_E_UNKNOWN_MEMBER_ID);
    CHECK(commit_offset(c, last, 6) == KAFKA_E_UNKNOWN_MEMBER_ID);
    const struct test_member m = join_alone(c);
    CHECK(m.generation > last.generation && commit_offset(c, m, 6) == 0);
    CHECK(txn_send_offset(&t, "g", 7) == 0 && txn_end(&t, true) == 0);
    CHECK(txn_stable_group_offset(c, "g") == 7);
}

RECOVERY_STORY(x17_a_coordinator_issues_new_producer_ids)
{
    struct test_transactor zombie = txn_open(open_cluster(w), ids[0], true);
    struct kafka_client *c = zombie.c = plan_loss(w, COORDINATOR);
    struct test_transactor t = txn_open(c, ids[0], true), undecided = txn_open(c, ids[1], true);
    commit_record(&t, 0);
    CHECK(txn_write(&undecided, 0, numbered(HIDDEN, 1)) == 0);
    take_copy(w);
    commit_record(&t, 1);
    CHECK(txn_write(&t, 0, numbered(HIDDEN, 1)) == 0);
    lose_nodes(w);
    CHECK(loss.from_backup || request_recovery(w, false)->n_transactions == 2);
    recover_shard(w);

    CHECK(txn_counts_to(c, 0, 2) && count_orphans(w) == 1);
    CHECK(txn_end(&zombie, false) == KAFKA_E_PRODUCER_FENCED);
    const int64_t old = t.producer;
    CHECK(txn_end(&t, true) == KAFKA_E_TRANSACTION_ABORTABLE && txn_end(&t, false) == 0);
    CHECK(t.producer != old);
    commit_record(&t, 2);
    CHECK(txn_write(&undecided, 0, numbered(HIDDEN, 1)) != 0 && txn_end(&undecided, false) == 0);
    commit_record(&undecided, 3);
    CHECK(txn_counts_to(c, 0, 4));
}

/* ---- applications ---- */

/* Returns the lease that a new consumer instance gets after a reset, with its run in *run. */
static const Sluice__Lease *lease_after_reset(struct world *w, const char *worker, uint64_t *run)
{
    uint8_t id[16];
    memcpy(id, find_stream(w, "@app")->id, sizeof id);
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    Sluice__ApplicationReset reset = SLUICE__APPLICATION_RESET__INIT;
    m.stream_id = reset.stream_id = (ProtobufCBinaryData){sizeof id, id};
    m.worker = TEXT(worker);
    m.streams = (char *[]){TEXT("s")};
    m.n_streams = 1;
    call_cluster(w, FRAME_APPLICATION_SYNC, &m);
    call_cluster(w, FRAME_APPLICATION_RESET, &reset);
    for (unsigned i = 0;; i++, run_ms(w, 500)) {
        CHECK(i < 100);
        const struct got *g = call_cluster(w, FRAME_APPLICATION_SYNC, &m);
        const Sluice__ApplicationSyncReply *r =
            sluice__application_sync_reply__unpack(NULL, g->len, g->message);
        if (r->n_leases == 1) {
            *run = r->run;
            return r->leases[0];
        }
    }
}

static uint64_t write_item(struct world *w)
{
    uint8_t id[16];
    memcpy(id, find_stream(w, "@app")->id, sizeof id);
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT;
    write.key = (ProtobufCBinaryData){3, (uint8_t[]){"u/k"}};
    write.any = true;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof id, id};
    m.writes = (Sluice__Items__Write *[]){&write};
    m.n_writes = 1;
    call_cluster(w, FRAME_ITEMS, &m);
    w->group = find_stream(w, "@app")->shards->group;
    struct item item;
    CHECK(shard_item(shard_on(w, await_leader(w, NO_NODE)), "u/k", 3, &item));
    return item.version;
}

RECOVERY_STORY(an_application_repeats_no_counter_run_or_version)
{
    open_cluster(w);
    create_stream(w, 0, "@app", 3);
    plan_loss(w, "@app");
    uint64_t lost_run, run;
    lease_after_reset(w, "a", &run);
    take_copy(w);
    const uint64_t lost_counter = lease_after_reset(w, "b", &lost_run)->counter;
    write_item(w);
    const uint64_t lost_version = write_item(w);
    lose_nodes(w);
    recover_shard(w);
    const uint64_t version = write_item(w);
    CHECK(version > lost_version && version < 1ull << 32); /* a restore jumps to there */
    const uint64_t counter = lease_after_reset(w, "c", &run)->counter;
    CHECK(counter > lost_counter && counter < 1 << 20 && run > lost_run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x15_x16_a_shard_gets_the_decisions_that_it_lost),
        cmocka_unit_test(k5_idempotent_producers_continue_without_duplicates),
        cmocka_unit_test(an_open_transaction_in_the_closed_shard_holds_the_stable_offset),
        cmocka_unit_test(records_can_be_deleted_up_to_an_offset_in_the_gap),
        cmocka_unit_test(a_committed_offset_in_the_gap_continues_in_the_child),
        cmocka_unit_test(a_kinesis_checkpoint_past_the_end_leads_to_the_child),
        cmocka_unit_test(k8_x15_a_group_fences_its_members_and_gets_a_lost_commit),
        cmocka_unit_test(x17_a_coordinator_issues_new_producer_ids),
        cmocka_unit_test(an_application_repeats_no_counter_run_or_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
