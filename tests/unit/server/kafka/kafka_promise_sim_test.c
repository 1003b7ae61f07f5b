/* Promises, commit times and the complete steps of a view's table (server/shard/README.md), with
 * open transactions, new leaders, skewed clocks, and workers that repeat steps. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "proto/batch_extras.h"
#include "proto/source_steps.h"

enum { STEP = SOURCE_STEP_MS, FAR_MS = 3600000 };
#define PROMISE(...) \
    ((Sluice__Promise){.base = PROTOBUF_C_MESSAGE_INIT(&sluice__promise__descriptor), __VA_ARGS__})
#define PROGRESS(...) \
    (&(Sluice__PartitionProgress){ \
        .base = PROTOBUF_C_MESSAGE_INIT(&sluice__partition_progress__descriptor), \
        .partitions = 2, \
        __VA_ARGS__})

static uint64_t get_true_ms(const struct world *w)
{
    return env_system_wall_ms(w->env);
}

static uint64_t get_present_ms(const struct world *w)
{
    return source_step_end_ms(get_true_ms(w));
}

static void set_clock(struct world *w, unsigned node, int64_t offset_ms)
{
    sim_host_set_clock(w->nodes[node].host, offset_ms, 0);
    run_ms(w, 2000);
}

static uint64_t send_promise(struct client *c, Sluice__Promise m)
{
    m.stream_id = (ProtobufCBinaryData){16, c->w->stream_id};
    return client_send(c, FRAME_PROMISE, &m, NULL, 0);
}

static Sluice__PromiseReply *await_promise(struct client *c, uint64_t correlation)
{
    const struct got *g = client_await(c, correlation, 20000);
    CHECK(g != NULL && g->kind == FRAME_PROMISE_REPLY);
    return sluice__promise_reply__unpack(NULL, g->len, g->message);
}

static Sluice__PromiseReply *call_promise(struct client *c, Sluice__Promise m)
{
    return await_promise(c, send_promise(c, m));
}

/* Sends a reader's request to a shard of the stream "s". */
static Sluice__PromiseReply *read_promise(struct world *w, Sluice__Promise m)
{
    return call_promise(dial(w, txn_node_of(txn_leader_of(w, "s", m.shard))), m);
}

static Sluice__PromiseReply *read_commits(struct world *w, uint32_t shard, uint64_t from)
{
    return read_promise(
        w, PROMISE(.shard = shard, .from_offset = from, .to_offset = 1000, .transactional = true));
}

static void replace_leader(struct world *w)
{
    unsigned old = await_leader(w, NO_NODE);
    node_down(w, old, SIM_CRASH_KILL);
    await_leader(w, old);
    node_up(w, old);
    run_ms(w, 1000);
}

/* ---- source shards ---- */

STORY(a_promise_stops_at_an_open_transaction)
{
    struct test_transactor a = txn_open(open_topic(w, 3), "a", true);
    struct test_transactor b = txn_open(a.c, "b", true);
    CHECK(txn_write(&a, 0, numbered(0, 1)) == 0);
    run_ms(w, 300);
    uint64_t before_ms = get_true_ms(w);
    CHECK(txn_write(&b, 0, numbered(1, 1)) == 0);
    uint64_t after_ms = get_true_ms(w);
    run_ms(w, 300);
    CHECK(txn_write(&a, 0, numbered(2, 1)) == 0 && txn_end(&a, true) == 0);
    const uint64_t wanted[] = {PROMISE_NOW, after_ms + FAR_MS};
    for (size_t i = 0; i < 2 * ARRAY_LEN(wanted); i++) {
        const Sluice__PromiseReply *r =
            read_promise(w, PROMISE(.wanted_ms = wanted[i % 2], .wait_ms = 500));
        CHECK(r->held && r->offset == 1 && r->time_ms >= before_ms && r->time_ms <= after_ms);
        if (i == 1) {
            replace_leader(w);
        }
    }
    struct client *c = dial(w, leader(w));
    uint64_t waiting = send_promise(c, PROMISE(.wanted_ms = PROMISE_NOW, .wait_ms = 60000));
    CHECK(client_await(c, waiting, 500) == NULL && txn_end(&b, true) == 0);
    const Sluice__PromiseReply *r = await_promise(c, waiting);
    CHECK(!r->held && r->offset == 3 && r->time_ms >= r->wanted_ms);
}

STORY(no_later_leader_breaks_a_promise)
{
    open_topic(w, 3);
    unsigned first = leader(w);
    set_clock(w, (first + 1) % 3, -3000);
    set_clock(w, (first + 2) % 3, -3000);
    const Sluice__PromiseReply *r =
        read_promise(w, PROMISE(.wanted_ms = get_true_ms(w) + 150, .wait_ms = 2000));
    CHECK(r->time_ms >= r->wanted_ms && r->wanted_ms % STEP == 0 && r->time_ms <= get_true_ms(w));
    node_down(w, first, SIM_CRASH_KILL);
    CHECK(put(dial(w, await_leader(w, first)), NULL, 0, 1).time_ms >= r->time_ms);
}

STORY(a_leader_whose_clock_is_behind_keeps_its_promise)
{
    open_topic(w, 3);
    set_clock(w, leader(w), -FAR_MS);
    uint64_t wanted_ms = get_present_ms(w);
    const Sluice__PromiseReply *r =
        read_promise(w, PROMISE(.wanted_ms = wanted_ms, .wait_ms = 2000));
    CHECK(r->time_ms >= wanted_ms && r->time_ms <= get_true_ms(w));
    CHECK(put(dial(w, leader(w)), NULL, 0, 1).time_ms >= r->time_ms);
}

STORY(a_wrong_time_is_granted_only_after_the_present)
{
    open_topic(w, 3);
    uint64_t present_ms = get_present_ms(w), wanted_ms = present_ms + FAR_MS;
    CHECK(read_promise(w, PROMISE(.wanted_ms = wanted_ms))->time_ms < present_ms);
    CHECK(read_promise(w, PROMISE(.wanted_ms = wanted_ms, .wait_ms = 2000))->time_ms == wanted_ms);
    uint64_t log_ms = shard_on(w, leader(w))->state.time_ms;
    CHECK(log_ms >= present_ms && log_ms <= get_true_ms(w));
    const Sluice__Promise soon = PROMISE(.wanted_ms = present_ms + 30000, .wait_ms = 1000);
    CHECK(read_promise(w, soon)->time_ms <= get_true_ms(w));
}

STORY(only_the_leader_promises_and_a_closed_shard_never_waits)
{
    open_topic(w, 3);
    struct client *c = dial(w, (leader(w) + 1) % 3);
    uint64_t sent = send_promise(c, PROMISE(.wanted_ms = PROMISE_NOW));
    CHECK(decode(client_await(c, sent, 1000)).code == SLUICE_E_NOT_LEADER);
    CHECK(put(dial(w, leader(w)), NULL, 0, 1).code == 0);
    txn_split_first_shard(w);
    run_ms(w, 1000);
    uint64_t began_ms = now_ms(w);
    const Sluice__PromiseReply *r =
        read_promise(w, PROMISE(.wanted_ms = PROMISE_NOW, .wait_ms = 10000));
    CHECK(r->time_ms < r->wanted_ms && now_ms(w) < began_ms + 1000);
}

/* ---- commit times ---- */

/* Returns the only commit time from an offset on. */
static uint64_t get_commit_ms(struct world *w, uint32_t shard, uint64_t from)
{
    const Sluice__PromiseReply *r = read_commits(w, shard, from);
    CHECK(r->n_commits == 1 && r->commits[0]->from_offset == from && r->whole_from_ms == 0);
    return r->commits[0]->time_ms;
}

static struct test_transactor open_ledger(struct world *w)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    run_ms(w, 1000);
    return txn_open(kafka_dial(w, 0), "id", true);
}

static void write_transfer(struct test_transactor *t)
{
    CHECK(txn_write(t, 0, numbered(0, 1)) == 0);
    run_ms(t->c->w, 2 * STEP);
    CHECK(txn_write(t, 1, numbered(0, 1)) == 0);
    run_ms(t->c->w, 2 * STEP);
}

STORY(all_shards_share_a_commit_time_that_follows_their_promises)
{
    struct test_transactor t = open_ledger(w);
    for (unsigned fast = 0; fast < 3; fast++) {
        set_clock(w, fast, 1000 * (fast + 1)); /* it is now ahead of all others */
        write_transfer(&t);
        uint64_t promised_ms = max_u64(read_promise(w, PROMISE(.shard = 0))->time_ms,
                                       read_promise(w, PROMISE(.shard = 1))->time_ms);
        CHECK(txn_end(&t, true) == 0);
        uint64_t commit_ms = get_commit_ms(w, 0, fast);
        CHECK(commit_ms >= promised_ms && commit_ms == get_commit_ms(w, 1, fast));
    }
    write_transfer(&t);
    CHECK(txn_end(&t, false) == 0 && read_commits(w, 0, 3)->n_commits == 0);
}

static void commit_in_later_step(struct test_transactor *t)
{
    CHECK(txn_write(t, 0, numbered(0, 1)) == 0);
    run_ms(t->c->w, 2 * STEP);
    CHECK(txn_end(t, true) == 0);
    run_ms(t->c->w, 2 * STEP);
}

/* A worker of the previous release would misorder the rows of latest(). */
STORY(commit_times_are_reported_only_after_the_upgrade)
{
    highest_level = FEATURE_LEVEL_JOB_DEFAULTS - 1;
    w->tune = kafka_at_level;
    struct test_transactor t = txn_open(open_topic(w, 3), "id", true);
    commit_in_later_step(&t);
    CHECK(shard_on(w, leader(w))->commits.n == 1 && read_commits(w, 0, 0)->n_commits == 0);
    struct kafka_client *c = upgrade_nodes(w);
    for (unsigned i = 0; w->nodes[0].node->map->level < FEATURE_LEVEL_JOB_DEFAULTS; i++) {
        CHECK(i < 200);
        run_ms(w, 1000);
    }
    t = txn_open(c, "id", true);
    commit_in_later_step(&t);
    CHECK(get_commit_ms(w, 0, 1) != 0);
}

STORY(a_new_coordinator_repeats_the_commit_time)
{
    struct test_transactor t = open_ledger(w);
    write_transfer(&t);
    unsigned coordinator = txn_coordinator_node(w, "id");
    uint32_t late = txn_node_of(txn_leader_of(w, "s", 0)) == coordinator;
    struct shard *participant = txn_leader_of(w, "s", late);
    CHECK(txn_node_of(participant) != coordinator);
    participant->ready = false; /* it refuses END */
    const struct kafka_end_txn_request end = {t.id, t.producer, t.epoch, true};
    kafka_send(t.c, KAFKA_TYPE_OF(&end), 5, &end);
    run_ms(w, 500);
    uint64_t commit_ms = get_commit_ms(w, !late, 0);
    CHECK(participant->commits.n == 0);
    node_down(w, coordinator, SIM_CRASH_KILL);
    participant->ready = true;
    run_ms(w, 10000);
    CHECK(get_commit_ms(w, late, 0) == commit_ms && get_commit_ms(w, !late, 0) == commit_ms);
}

STORY(steps_are_not_whole_before_forgotten_commits_or_among_missing_records)
{
    struct test_transactor t = open_ledger(w);
    write_transfer(&t);
    CHECK(txn_end(&t, true) == 0);
    uint64_t commit_ms = get_commit_ms(w, 0, 0);
    struct commit_times *commits = &txn_leader_of(w, "s", 0)->commits;
    for (unsigned i = 0; i < COMMIT_TIMES_MAX; i++) {
        const struct open_transaction later = {.from = 2000 + i, .to = 2001 + i, .records = 1};
        CHECK(commits->known_from == 0);
        commit_times_add(commits, &later, commit_ms);
    }
    const Sluice__PromiseReply *r = read_commits(w, 0, 0);
    CHECK(r->n_commits == 0 && r->whole_from_ms > commit_ms);
    CHECK(read_commits(w, 0, 1)->whole_from_ms == 0);
    CHECK(read_promise(w, PROMISE(.to_offset = 1))->whole_from_ms == 0);
    CHECK(delete_before(t.c, 1) == 0);
    CHECK(read_promise(w, PROMISE(.to_offset = 1))->whole_from_ms > commit_ms);
}

/* ---- views ---- */

static void define_view(struct world *w, Sluice__JobChange__Change change, const char *text)
{
    Sluice__QueryInput input = SLUICE__QUERY_INPUT__INIT;
    input.stream = TEXT("s");
    Sluice__Query query = SLUICE__QUERY__INIT;
    query.text = TEXT(text);
    query.inputs = &(Sluice__QueryInput *){&input};
    query.n_inputs = 1;
    query.engine = 2;
    query.revision = SOURCE_STEP_REVISION;
    Sluice__QueryColumn column = SLUICE__QUERY_COLUMN__INIT;
    column.name = TEXT("n");
    column.type = TEXT("BIGINT");
    Sluice__StreamColumns table = SLUICE__STREAM_COLUMNS__INIT;
    table.columns = &(Sluice__QueryColumn *){&column};
    table.n_columns = 1;
    table.table_key = TEXT("n");
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = TEXT("v");
    job.query = &query;
    job.table = &table;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.change = change;
    m.job = &job;
    CHECK(request_code(dial(w, 0), FRAME_JOB_CHANGE, &m) == 0);
    run_ms(w, 3000);
}

static const struct map_stream *get_table(const struct world *w)
{
    return cluster_map_stream(w->nodes[0].node->map, "000000000000", "v");
}

/* Connects to the leader of the view's table as its query. */
static struct client *dial_worker(struct world *w)
{
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = hello.version_max = 1;
    hello.job = TEXT("query:v");
    const struct got *reply;
    struct client *c = dial_as(w, await_leader(w, NO_NODE), &hello, &reply);
    CHECK(reply->kind == FRAME_HELLO_REPLY);
    return c;
}

/* Sends a writer's request, by default as the current version. */
static Sluice__PromiseReply *report(struct client *worker, Sluice__Promise m)
{
    m.writer = true;
    m.version = m.version != 0 ? m.version : get_table(worker->w)->columns->view_version;
    return call_promise(worker, m);
}

/* Makes the table the world's stream. Returns the worker, which has started. */
static struct client *open_view(struct world *w)
{
    open_topic(w, 3);
    define_view(w, SLUICE__JOB_CHANGE__CHANGE__CREATE, "first");
    memcpy(w->stream_id, get_table(w)->id, sizeof w->stream_id);
    w->group = get_table(w)->shards[0].group;
    struct client *worker = dial_worker(w);
    CHECK(report(worker, PROMISE())->time_ms == 0);
    return worker;
}

static void put_row(struct client *worker, uint64_t step_ms)
{
    struct batch_record row = {.key = (const uint8_t *)"k", .key_len = 1};
    hash_key_of(row.key, row.key_len, &row.hash);
    const struct batch_extras x = {.timestamp_ms = (int64_t)step_ms, .has_timestamp = true};
    struct batch_builder b;
    batch_builder_init(&b);
    CHECK(batch_builder_add_extras(&b, &row, &x) == 0);
    void *batch;
    size_t n;
    const struct batch_identity id = {.stream_id = worker->w->stream_id};
    CHECK(batch_builder_finish(&b, &id, false, &batch, &n) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){16, worker->w->stream_id};
    uint64_t sent = client_send(worker, FRAME_PUT, &m, batch, (uint32_t)n);
    CHECK(decode(client_await(worker, sent, 5000)).code == 0);
}

static bool is_complete_at(struct client *c, uint64_t time_ms, uint64_t offset)
{
    const Sluice__PromiseReply *r = call_promise(c, PROMISE());
    return r->time_ms == time_ms && r->offset == offset;
}

STORY(a_worker_that_repeats_steps_ends_none_in_the_wrong_place)
{
    struct client *worker = open_view(w);
    uint64_t t = get_present_ms(w) - 2000;
    put_row(worker, t);
    CHECK(report(worker, PROMISE(.complete_ms = t + STEP))->pending_ms == 0);
    put_row(worker, t + STEP);
    put_row(worker, t + 3 * STEP);
    for (uint64_t again = t; again <= t + 3 * STEP; again += STEP) {
        const Sluice__PromiseReply *r = report(worker, PROMISE(.complete_ms = again));
        CHECK(r->time_ms == t + 3 * STEP && r->pending_ms == 2 * STEP);
        CHECK(is_complete_at(worker, t + STEP, 1));
    }
    report(worker, PROMISE(.complete_ms = t + 4 * STEP));
    CHECK(is_complete_at(worker, t + 4 * STEP, 3));
    uint64_t previous = get_table(w)->columns->view_version;
    define_view(w, SLUICE__JOB_CHANGE__CHANGE__UPDATE, "second");
    report(worker, PROMISE(.complete_ms = t + 5 * STEP, .version = previous));
    CHECK(is_complete_at(worker, t + 4 * STEP, 3));
    report(worker, PROMISE(.complete_ms = t + 5 * STEP));
    CHECK(is_complete_at(worker, t + 5 * STEP, 3));
}

STORY(the_present_follows_the_clock_that_is_furthest_ahead)
{
    struct client *worker = open_view(w);
    unsigned table = leader(w);
    set_clock(w, (table + 1) % 3, 4000);
    uint64_t arrival_ms = get_true_ms(w) + 4000 - 10; /* of a record that it has acknowledged */
    uint64_t select = send_promise(worker, PROMISE(.wanted_ms = PROMISE_NOW, .wait_ms = 3000));
    while (client_await(worker, select, 20) == NULL) {
        uint64_t wanted_ms = report(worker, PROMISE())->wanted_ms;
        CHECK(wanted_ms <= get_present_ms(w));
        report(worker, PROMISE(.complete_ms = wanted_ms <= get_true_ms(w) ? wanted_ms : 0));
        report(worker, PROMISE(.complete_ms = wanted_ms - STEP));
        worker->n_got = client_got(worker, select) == NULL ? 0 : worker->n_got;
    }
    const Sluice__PromiseReply *r = await_promise(worker, select);
    CHECK(r->wanted_ms > arrival_ms && r->time_ms >= r->wanted_ms);
    set_clock(w, table, FAR_MS);
    r = call_promise(dial(w, await_leader(w, NO_NODE)), PROMISE(.wanted_ms = PROMISE_NOW));
    CHECK(r->wanted_ms <= get_present_ms(w) + 4000 + CLOCKS_AHEAD_MS);
}

STORY(a_view_that_is_far_ahead_still_makes_its_readers_wait)
{
    struct client *worker = open_view(w);
    uint64_t far_ms = get_present_ms(w) + FAR_MS;
    CHECK(call_promise(worker, PROMISE(.wanted_ms = far_ms, .wait_ms = 500))->time_ms == 0);
    CHECK(report(worker, PROMISE())->wanted_ms <= get_present_ms(w));
    report(worker, PROMISE(.complete_ms = far_ms));
    report(worker, PROMISE(.wanted_ms = far_ms + STEP));
    uint64_t select = send_promise(worker, PROMISE(.wanted_ms = PROMISE_NOW, .wait_ms = 3000));
    CHECK(client_await(worker, select, 500) == NULL);
    CHECK(report(worker, PROMISE())->wanted_ms == far_ms + 2 * STEP);
    report(worker, PROMISE(.complete_ms = far_ms + 2 * STEP));
    CHECK(client_await(worker, select, STEP) != NULL);
    CHECK(await_promise(worker, select)->time_ms == far_ms + 2 * STEP);
}

STORY(a_view_is_not_complete_at_steps_that_are_not_whole)
{
    struct client *worker = open_view(w);
    uint64_t t = get_present_ms(w) - 2000, whole_ms = t + 5 * STEP;
    put_row(worker, t);
    report(worker, PROMISE(.complete_ms = t + STEP));
    CHECK(report(worker, PROMISE(.whole_from_ms = whole_ms))->wanted_ms == whole_ms);
    report(worker, PROMISE(.whole_from_ms = t));
    put_row(worker, t + STEP);
    report(worker, PROMISE(.complete_ms = whole_ms - STEP));
    CHECK(is_complete_at(worker, t + STEP, 1));
    CHECK(call_promise(worker, PROMISE(.to_offset = 1))->whole_from_ms == t + STEP);
    CHECK(call_promise(worker, PROMISE(.to_offset = 2))->whole_from_ms == whole_ms);
    report(worker, PROMISE(.complete_ms = whole_ms));
    CHECK(is_complete_at(worker, whole_ms, 2));

    report(worker, PROMISE(.whole_from_ms = PROMISE_NOW));
    CHECK(call_promise(worker, PROMISE())->whole_from_ms <= get_present_ms(w));
    replace_leader(w);
    worker = dial_worker(w);
    report(worker, PROMISE(.complete_ms = whole_ms + STEP));
    CHECK(is_complete_at(worker, whole_ms, 2));
    uint64_t present_ms = get_present_ms(w);
    report(worker, PROMISE(.complete_ms = present_ms));
    CHECK(is_complete_at(worker, present_ms, 2));
}

STORY(a_view_with_windows_follows_its_slowest_partition)
{
    struct client *worker = open_view(w);
    uint64_t t = get_present_ms(w) - 2000;
    report(worker, PROMISE(.complete_ms = t, .progress = PROGRESS(.read_ms = t)));
    CHECK(is_complete_at(worker, 0, 0));
    const Sluice__PromiseReply *r = report(
        worker,
        PROMISE(.progress = PROGRESS(.partition = 1, .read_ms = t + STEP, .held_ms = t - 500)));
    CHECK(r->time_ms == t && r->pending_ms == 500);
    CHECK(call_promise(worker, PROMISE())->overdue_ms == 0);
    r = report(worker, PROMISE(.progress = PROGRESS(.read_ms = t + 2 * STEP, .held_ms = t - 300,
                                                    .overdue = true)));
    CHECK(r->time_ms == t + STEP && r->pending_ms == STEP + 500);
    CHECK(call_promise(worker, PROMISE())->overdue_ms == t - 300);
    define_view(w, SLUICE__JOB_CHANGE__CHANGE__UPDATE, "second");
    CHECK(call_promise(worker, PROMISE())->overdue_ms == 0);
    report(worker, PROMISE(.progress = PROGRESS(.partition = 1, .read_ms = t + 3 * STEP)));
    CHECK(is_complete_at(worker, t + STEP, 0));
    uint64_t sent =
        send_promise(worker, PROMISE(.writer = true, .progress = PROGRESS(.partition = 2)));
    CHECK(decode(client_await(worker, sent, 1000)).code == SLUICE_E_PROTOCOL);
}

STORY(a_funnel_completes_a_view_whose_partitions_hold_records)
{
    struct client *worker = open_view(w);
    uint64_t t = get_present_ms(w) - 2000;
    const Sluice__PromiseReply *r =
        report(worker, PROMISE(.complete_ms = t, .progress = PROGRESS(.partition = 0)));
    CHECK(is_complete_at(worker, t, 0) && r->pending_ms == t);
    r = report(worker, PROMISE(.progress = PROGRESS(.partition = 1, .held_ms = t - 500)));
    CHECK(r->pending_ms == 500);
    report(worker, PROMISE()); /* of a partition that starts */
    CHECK(report(worker, PROMISE(.progress = PROGRESS(.partition = 0)))->pending_ms == 500);
    put_row(worker, t - STEP);
    report(worker, PROMISE(.complete_ms = t));
    CHECK(is_complete_at(worker, t, 0));
}

STORY(workers_wake_only_when_the_board_changes)
{
    struct client *worker = open_view(w);
    uint64_t t = get_present_ms(w) - 2000;
    uint64_t version = report(worker, PROMISE(.wanted_ms = t))->version;
    const Sluice__Promise changes[] = {PROMISE(.wanted_ms = t + STEP),
                                       PROMISE(.sets_pace = true, .pace_ms = t),
                                       PROMISE(.sets_pace = true, .pace_ms = t)};
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        uint64_t watch =
            send_promise(worker, PROMISE(.writer = true, .version = version, .wait_ms = 60000));
        report(worker, PROMISE(.wanted_ms = t));
        CHECK(client_await(worker, watch, 500) == NULL);
        report(worker, changes[i]);
        const Sluice__PromiseReply *r = await_promise(worker, watch);
        CHECK(r->version != version && r->wanted_ms == t + STEP && r->pace_ms == (i > 0 ? t : 0));
        version = r->version;
    }
    struct client *reader = dial(w, leader(w));
    uint64_t sent = send_promise(reader, PROMISE(.writer = true, .whole_from_ms = PROMISE_NOW));
    CHECK(decode(client_await(reader, sent, 1000)).code == SLUICE_E_DENIED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_promise_stops_at_an_open_transaction),
        cmocka_unit_test(no_later_leader_breaks_a_promise),
        cmocka_unit_test(a_leader_whose_clock_is_behind_keeps_its_promise),
        cmocka_unit_test(a_wrong_time_is_granted_only_after_the_present),
        cmocka_unit_test(only_the_leader_promises_and_a_closed_shard_never_waits),
        cmocka_unit_test(all_shards_share_a_commit_time_that_follows_their_promises),
        cmocka_unit_test(commit_times_are_reported_only_after_the_upgrade),
        cmocka_unit_test(a_new_coordinator_repeats_the_commit_time),
        cmocka_unit_test(steps_are_not_whole_before_forgotten_commits_or_among_missing_records),
        cmocka_unit_test(a_worker_that_repeats_steps_ends_none_in_the_wrong_place),
        cmocka_unit_test(the_present_follows_the_clock_that_is_furthest_ahead),
        cmocka_unit_test(a_view_that_is_far_ahead_still_makes_its_readers_wait),
        cmocka_unit_test(a_view_is_not_complete_at_steps_that_are_not_whole),
        cmocka_unit_test(a_view_with_windows_follows_its_slowest_partition),
        cmocka_unit_test(a_funnel_completes_a_view_whose_partitions_hold_records),
        cmocka_unit_test(workers_wake_only_when_the_board_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
