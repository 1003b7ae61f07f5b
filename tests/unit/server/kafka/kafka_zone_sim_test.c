/* Kafka and native readers stay in their zone, leave it while its replica fails, and return. */
#include "tests/unit/server/kafka/kafka_live_fixture.h"

#include "client/sluice.h"
#include "tests/unit/server/kafka/kafka_admin_fixture.h"

enum reader_kind { READER, LONG_POLL, SHARED_FETCH, SUBSCRIPTION, KAFKA, READER_KINDS };
enum { FALLBACK_MS = 3500, KAFKA_FALLBACK_MS = 6000, ACCEPTS = SPARSE | BATCH_ACCEPTS_ZSTD };

/* Each test case runs in a process of its own. */
static struct {
    unsigned local; /* the node in the readers' zone */
    char zone[16];
    const char *new_zones[NODES];
    bool limits, tiered;
    struct sluice_client *client;
    uint64_t written, next[READER_KINDS], reader_records;
    bool fetching[READER_KINDS], closed[READER_KINDS];
    int subscription_code;
    unsigned throttled;
    struct kafka_client *brokers[NODES];
    unsigned broker, redirects;
    int32_t pending;
} t;

/* The fourth node shares the readers' zone. */
static void tune_zones(struct settings *s, unsigned node)
{
    if (t.tiered) {
        tier_tune(s, node);
    }
    kafka_at_level(s, node);
    snprintf(s->zone, sizeof s->zone, "z%u", node < 3 ? node : t.local);
    if (t.new_zones[node] != NULL) {
        snprintf(s->zone, sizeof s->zone, "%s", t.new_zones[node]);
    }
    if (t.limits) {
        snprintf(s->limits, sizeof s->limits, "kinesis");
        s->shard_read_bytes_per_s = 10000;
    }
    if (node == 3) {
        s->join = true;
        snprintf(s->cluster, sizeof s->cluster, "1=n1:4570,2=n2:4570,3=n3:4570,4=n4:4570");
    }
}

static struct sluice_client *open_client(struct world *w, const char *zone)
{
    const struct sluice_client_options o = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    struct sluice_client *c;
    CHECK(sluice_client_open(w->env, &o, &c) == 0 && sluice_client_set_zone(c, zone) == 0);
    CHECK(sluice_client_set_zone(c, "a-name-with-thirty-two-character") == SLUICE_E_INVALID);
    return c;
}

static struct kafka_client *open_zones(struct world *w)
{
    w->tune = tune_zones;
    struct kafka_client *c = open_topic(w, 3);
    Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
    m.stream = TEXT("s");
    m.name = TEXT("c");
    CHECK(request_code(dial(w, 0), FRAME_CONSUMER_REGISTER, &m) == 0);
    run_ms(w, 2000);
    t.broker = leader(w);
    t.local = (t.broker + 1) % 3;
    snprintf(t.zone, sizeof t.zone, "z%u", t.local);
    t.client = open_client(w, t.zone);
    return c;
}

static uint64_t count_cross_zone(struct world *w)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < NODES; i++) {
        bytes += w->nodes[i].node != NULL ? metrics_of(w, i)->read_cross_zone_bytes_total : 0;
    }
    return bytes;
}

/* ---- one reader of each kind ---- */

static void on_records(struct sluice_reader *r, const struct sluice_records *records, void *user)
{
    (void)r, (void)user;
    CHECK(records->v->offset == t.next[READER] || model->n > 0); /* compaction leaves gaps */
    t.next[READER] = records->v->offset + records->n;
    t.reader_records += records->n;
}

static void on_reader_end(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r, (void)user;
    CHECK(end->code == 0 && end->n_children == 2);
    t.closed[READER] = end->closed;
}

static void on_pushed(struct sluice_subscription *s, struct sluice_pushed *p, void *user)
{
    (void)s, (void)user;
    CHECK(p->offset == t.next[SUBSCRIPTION]);
    t.next[SUBSCRIPTION] = p->next_offset;
}

static void on_push_end(struct sluice_subscription *s, const struct sluice_read_end *e, void *user)
{
    (void)user;
    t.subscription_code = e->code;
    t.closed[SUBSCRIPTION] = e->closed;
    sluice_subscription_close(s);
}

static void subscribe(struct sluice_client *c)
{
    const struct sluice_position at = {.kind = SLUICE_AT_OFFSET, .offset = t.next[SUBSCRIPTION]};
    const struct sluice_subscription_options o = {.consumer = "c",
                                                  .credit = 1000,
                                                  .accepts = ACCEPTS,
                                                  .pushed = on_pushed,
                                                  .ended = on_push_end};
    struct sluice_subscription *s;
    CHECK(sluice_subscription_open(c, "s", 0, &at, &o, &s) == 0);
}

static void on_fetched(struct sluice_fetched *f, void *user)
{
    uintptr_t kind = (uintptr_t)user;
    t.fetching[kind] = false;
    if (f->code == SLUICE_E_THROTTLED) {
        t.throttled++;
        return;
    }
    CHECK(f->code == 0 && f->offset == max_u64(t.next[kind], f->first_offset));
    t.next[kind] = f->next_offset;
    t.closed[kind] = f->closed;
}

static void start_fetch(enum reader_kind kind)
{
    const struct sluice_fetch_options o = {.offset = t.next[kind],
                                           .from_horizon = true,
                                           .accepts = ACCEPTS,
                                           .shared = kind == SHARED_FETCH,
                                           .wait_ms = kind == LONG_POLL ? 5000 : 0};
    if (!t.fetching[kind]) {
        t.fetching[kind] = true;
        CHECK(sluice_fetch(t.client, "s", 0, &o, on_fetched, (void *)(uintptr_t)kind, NULL) == 0);
    }
}

static int32_t send_with_rack(struct kafka_client *c, const char *rack, uint64_t offset)
{
    struct kafka_fetch_request *q = fetch_request(c, 1, 500);
    q->rack_id = rack;
    q->topics->partitions->fetch_offset = (int64_t)offset;
    return KAFKA_SEND(c, FETCH_VERSION, q);
}

/* Like real consumers, it follows a preferred replica and returns to the leader after an error. */
static void poll_kafka(struct world *w)
{
    struct kafka_client *c = t.brokers[t.broker];
    if (t.pending != 0) {
        const struct kafka_fetch_response *r = kafka_await(c, t.pending, 0);
        if (r == NULL && !c->ended) {
            return;
        }
        struct fetched f = r != NULL ? fetched_of(r, 0) : (struct fetched){.error = RETRIABLE};
        if (f.error != 0) {
            CHECK(f.error == RETRIABLE);
            t.broker = await_leader(w, NO_NODE);
        } else if (r->responses->partitions->preferred_read_replica >= 0) {
            CHECK(f.n == 0);
            t.broker = (unsigned)r->responses->partitions->preferred_read_replica - 1;
            t.redirects++;
        } else if (f.n > 0) {
            CHECK(f.records->offset == (int64_t)t.next[KAFKA] || model->n > 0);
            t.next[KAFKA] = (uint64_t)f.next;
        }
    }
    if (t.brokers[t.broker] == NULL || t.brokers[t.broker]->ended) {
        t.brokers[t.broker] = kafka_dial(w, t.broker);
    }
    t.pending = send_with_rack(t.brokers[t.broker], t.zone, t.next[KAFKA]);
}

/* Takes 5 ms. */
static void poll_readers(struct world *w)
{
    start_fetch(LONG_POLL);
    if (t.next[SHARED_FETCH] < t.written) {
        start_fetch(SHARED_FETCH);
    }
    poll_kafka(w);
    run_ms(w, 5);
}

static void await_readers(struct world *w, uint64_t limit_ms)
{
    uint64_t began_ms = now_ms(w);
    for (unsigned kind = 0; kind < READER_KINDS; kind++) {
        limit_ms = kind == KAFKA && limit_ms == FALLBACK_MS ? KAFKA_FALLBACK_MS : limit_ms;
        while (t.next[kind] < t.written) {
            if (now_ms(w) - began_ms > limit_ms) {
                fprintf(stderr, "reader kind %u has stalled\n", kind);
                CHECK(false);
            }
            poll_readers(w);
        }
    }
}

static void start_readers(void)
{
    const struct sluice_position at = {.kind = SLUICE_TRIM_HORIZON};
    const struct sluice_reader_options o = {.records = on_records, .ended = on_reader_end};
    struct sluice_reader *r;
    CHECK(sluice_reader_open(t.client, "s", 0, &at, &o, &r) == 0);
    subscribe(t.client);
}

/* Puts about one record per second. All readers must get each within the limit. */
static void stream_records(struct world *w, unsigned n, uint64_t limit_ms)
{
    for (unsigned i = 0; i < n; i++) {
        put_some(w, 1);
        t.written++;
        await_readers(w, limit_ms);
        run_ms(w, 970);
    }
}

static void check_in_zone(struct world *w)
{
    uint64_t before = count_cross_zone(w);
    stream_records(w, 8, 100);
    CHECK(count_cross_zone(w) == before);
}

static void open_with_readers(struct world *w)
{
    open_zones(w);
    start_readers();
    check_in_zone(w);
    CHECK(count_cross_zone(w) == 0 && t.redirects == 1);
}

/* Once the readers have left the zone, their attempts to return must not delay them much. */
static void check_fallback(struct world *w)
{
    stream_records(w, 3, FALLBACK_MS);
    stream_records(w, 15, 1000);
    CHECK(count_cross_zone(w) > 0 && t.redirects <= 2);
}

static void check_return(struct world *w)
{
    stream_records(w, 20, FALLBACK_MS);
    check_in_zone(w);
}

static void set_sync_ms(struct world *w, uint64_t ms)
{
    sim_host_set_disk(w->nodes[t.local].host, &(struct sim_disk){.sync_ns = {ms * MS, ms * MS}});
}

/* ---- test cases ---- */

STORY(a_follower_with_a_slower_disk_does_not_wait_for_a_heartbeat)
{
    open_with_readers(w);
    set_sync_ms(w, 20);
    check_in_zone(w);
}

STORY(readers_leave_a_dead_replica_and_return)
{
    open_with_readers(w);
    node_down(w, t.local, SIM_CRASH_KILL);
    check_fallback(w);
    node_up(w, t.local);
    check_return(w);
}

STORY(readers_leave_a_cut_off_replica_and_return)
{
    open_with_readers(w);
    cut_off(w, t.local, true);
    check_fallback(w);
    cut_off(w, t.local, false);
    check_return(w);
}

STORY(readers_leave_a_frozen_replica_and_return)
{
    open_with_readers(w);
    sim_process_pause(w->nodes[t.local].host, true);
    run_ms(w, 1000);
    kafka_hang_up(t.brokers[t.local]); /* as after the consumer's request timeout */
    t.pending = 0;
    t.broker = leader(w);
    check_fallback(w);
    sim_process_pause(w->nodes[t.local].host, false);
    check_return(w);
}

/* KAFKA-14372: consumers stayed with a replica that lagged. */
STORY(readers_leave_a_lagging_replica_and_return)
{
    open_with_readers(w);
    set_sync_ms(w, 8000);
    stream_records(w, 20, FALLBACK_MS);
    set_sync_ms(w, 1);
    stream_records(w, 16, FALLBACK_MS); /* two flushes in flight keep their delay */
    check_return(w);
}

/* The follower applies all that it receives, so only the leader can detect its lag. */
STORY(readers_leave_a_replica_behind_a_slow_link_and_return)
{
    enum { PUTS_PER_S = 10, PUT_BYTES = 10000, LAG_MAX_S = 5, SETTLED_S = 10 };
    open_with_readers(w);
    sim_host_set_receive_rate(w->nodes[t.local].host, PUTS_PER_S * PUT_BYTES / 2);
    struct client *writer = dial(w, leader(w));
    for (unsigned i = 0; i < 40 * PUTS_PER_S; i++) {
        put_send(writer, NULL, 0, 1, PUT_BYTES);
        t.written++;
        for (unsigned ms = 0; ms < 1000 / PUTS_PER_S; ms += 5) {
            poll_readers(w);
        }
        uint64_t lag_max_s = i < SETTLED_S * PUTS_PER_S ? LAG_MAX_S : 1;
        for (unsigned kind = 0; kind < READER_KINDS; kind++) {
            CHECK(t.written - t.next[kind] <= lag_max_s * PUTS_PER_S);
        }
    }
    CHECK(t.redirects <= 10);
    sim_host_set_receive_rate(w->nodes[t.local].host, 0);
    stream_records(w, 20, FALLBACK_MS); /* the bytes in flight keep their delay */
    check_return(w);
}

STORY(readers_survive_the_loss_of_the_leader)
{
    open_with_readers(w);
    node_down(w, leader(w), SIM_CRASH_KILL);
    check_return(w);
}

static int change_member(struct world *w, Sluice__NodeChange__Kind kind, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = node + 1;
    m.address = node == 3 ? TEXT("n4:4570") : m.address;
    return request_code(dial(w, leader(w)), FRAME_NODE_CHANGE, &m);
}

STORY(readers_follow_the_replica_of_a_drained_and_removed_node)
{
    open_with_readers(w);
    CHECK(change_member(w, SLUICE__NODE_CHANGE__KIND__ADD, 3) == 0);
    node_up(w, 3);
    stream_records(w, 5, 100);
    CHECK(change_member(w, SLUICE__NODE_CHANGE__KIND__DRAIN, t.local) == 0);
    check_return(w);
    CHECK(shard_on(w, t.local) == NULL && shard_on(w, 3) != NULL);
    CHECK(change_member(w, SLUICE__NODE_CHANGE__KIND__REMOVE, t.local) == 0);
    check_return(w);
}

static void restart_in_zone(struct world *w, unsigned node, const char *zone)
{
    node_down(w, node, SIM_CRASH_KILL);
    run_ms(w, 1000);
    t.new_zones[node] = zone;
    node_up(w, node);
}

STORY(readers_leave_a_node_that_has_changed_its_zone)
{
    open_with_readers(w);
    restart_in_zone(w, t.local, "elsewhere");
    stream_records(w, 8, FALLBACK_MS);
    restart_in_zone(w, (t.local + 1) % 3, t.zone);
    stream_records(w, 20, FALLBACK_MS);
    check_return(w);
}

/* The AWS endpoint and each connection keep the zone that the node had when they were opened. */
STORY(a_node_uses_its_new_zone_before_the_map_has_it)
{
    open_zones(w);
    restart_in_zone(w, t.local, "elsewhere");
    for (unsigned i = 0; i < 2000; i++, run_ms(w, 1)) {
        const struct shard *s = shard_on(w, t.local);
        CHECK(s == NULL || strcmp(lane_get_zone(s->lane), "elsewhere") == 0);
    }
    CHECK(shard_on(w, t.local) != NULL);
}

STORY(a_split_ends_the_readers_at_the_last_record)
{
    open_with_readers(w);
    put_some(w, 3);
    t.written += 3;
    reshard(w, 0, NO_SHARD);
    await_readers(w, FALLBACK_MS);
    CHECK(t.closed[READER] && t.closed[SUBSCRIPTION] && t.closed[SHARED_FETCH]);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(metrics_of(w, i)->subscriptions == 0);
    }
    write_to(kafka_dial(w, 0), 0, numbered(0, 1));
    for (unsigned i = 0; t.next[KAFKA] == t.written; i++, run_ms(w, 100)) {
        CHECK(i < 50);
        poll_kafka(w);
    }
}

STORY(compacted_records_are_read_in_the_zone)
{
    struct kafka_client *c = open_zones(w);
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 5, 10, 10);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    await_empty_log(w, 0);
    uint64_t before = count_cross_zone(w);
    t.written = 20;
    start_readers();
    await_readers(w, 1000);
    CHECK(t.reader_records == 15 && count_cross_zone(w) == before);
}

STORY(tiered_records_are_read_in_the_zone)
{
    t.tiered = true;
    tier.world = w;
    open_zones(w);
    set_retention(w, RETENTION_HOURS);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    put_batches(w, 30, 20);
    t.written = end_offset();
    await_released(w, t.written);
    start_readers();
    await_readers(w, 10000);
    CHECK(count_cross_zone(w) == 0);
}

STORY(readers_use_the_leader_until_the_upgrade_has_finished)
{
    highest_level = 14;
    open_zones(w);
    start_readers();
    stream_records(w, 3, 100);
    CHECK(t.redirects == 0 && shard_on(w, t.local)->read_bytes == 0);
    upgrade_nodes(w);
    check_return(w);
}

STORY(a_consumer_has_one_subscription_in_all_zones)
{
    open_zones(w);
    subscribe(t.client);
    run_ms(w, 500);
    char zone[16];
    snprintf(zone, sizeof zone, "z%u", (t.local + 1) % 3);
    struct sluice_client *other = open_client(w, zone);
    subscribe(other);
    run_ms(w, 5000);
    CHECK(t.subscription_code == SLUICE_E_IN_USE && metrics_of(w, t.local)->subscriptions == 1);
    subscribe(other);
    run_ms(w, 500);
    CHECK(t.subscription_code == SLUICE_E_SUPERSEDED && metrics_of(w, t.local)->subscriptions == 0);
}

STORY(a_shared_fetch_sees_all_puts_and_obeys_the_leaders_limit)
{
    t.limits = true;
    struct kafka_client *c = open_zones(w);
    put_some(w, 3);
    CHECK(delete_before(c, 2) == 0);
    set_sync_ms(w, 100);
    CHECK(put(dial(w, leader(w)), NULL, 0, 1000).code == 0);
    start_fetch(SHARED_FETCH);
    run_ms(w, 1000);
    CHECK(t.next[SHARED_FETCH] == 1003 && count_cross_zone(w) == 0 && t.throttled == 0);
    start_fetch(SHARED_FETCH);
    run_ms(w, 5000);
    CHECK(t.throttled == 1);
    start_fetch(SHARED_FETCH);
    run_ms(w, 100);
    CHECK(t.throttled == 1);
}

static const struct kafka_fetch_response_partition_data *
fetch_with_rack(struct kafka_client *c, const char *rack, uint64_t offset)
{
    const struct kafka_fetch_response *r = kafka_await(c, send_with_rack(c, rack, offset), 3000);
    CHECK(r != NULL);
    return r->responses->partitions;
}

STORY(redirects_do_not_loop_and_a_follower_resets_no_offset)
{
    struct kafka_client *c = open_zones(w), *local = kafka_dial(w, t.local);
    put_some(w, 1);
    CHECK(fetch_with_rack(c, "", 0)->records.len > 0 && count_cross_zone(w) == 0);
    size_t bytes = fetch_with_rack(c, "unknown", 0)->records.len;
    CHECK(bytes > 0 && count_cross_zone(w) == bytes);
    /* A consumer that cannot reach its preferred replica comes back, however late. */
    CHECK(fetch_with_rack(c, t.zone, 0)->preferred_read_replica == (int32_t)t.local + 1);
    run_ms(w, 30000);
    CHECK(fetch_with_rack(c, t.zone, 0)->records.len > 0);
    CHECK(fetch_with_rack(c, t.zone, 1)->preferred_read_replica == -1);
    /* KAFKA-13778: a follower redirected again. */
    CHECK(fetch_with_rack(local, t.zone, 0)->preferred_read_replica == -1);
    /* The leader has this offset, and the follower does not have it yet. */
    set_sync_ms(w, 2000);
    put_some(w, 3);
    CHECK(fetch_with_rack(local, t.zone, 3)->records.len > 0);
    CHECK(fetch_with_rack(local, t.zone, 9)->error_code == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

/* kafka-python forgets its preferred replica after each response. */
STORY(a_consumer_that_returns_with_progress_is_redirected_again)
{
    struct kafka_client *c = open_zones(w);
    put_some(w, 3);
    for (uint64_t offset = 0; offset < 3; offset++) {
        CHECK(fetch_with_rack(c, t.zone, offset)->preferred_read_replica == (int32_t)t.local + 1);
    }
}

STORY(a_follower_reports_an_invalid_offset_beside_other_records)
{
    open_zones(w);
    put_some(w, 1);
    struct kafka_client *local = kafka_dial(w, t.local);
    struct kafka_fetch_request *q = fetch_request(local, 2, 500);
    q->rack_id = t.zone;
    q->topics->partitions[1].partition = 0;
    q->topics->partitions[1].fetch_offset = 9;
    const struct kafka_fetch_response *r = KAFKA_CALL(local, FETCH_VERSION, q);
    CHECK(r->responses->partitions[0].records.len > 0);
    CHECK(r->responses->partitions[1].error_code == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

STORY(no_consumer_is_redirected_to_a_spare_replica)
{
    struct kafka_client *c = open_zones(w);
    put_some(w, 1);
    CHECK(reassign(c, 1, (int32_t[]){1, 2}, 2) == 0);
    run_ms(w, 1000);
    const int32_t *listed = topic_metadata(c, "s", NULL, false)->partitions->replica_nodes;
    for (int32_t id = 1; id <= 3; id++) {
        bool follows = (id == listed[0] || id == listed[1]) && id != (int32_t)t.broker + 1;
        snprintf(t.zone, sizeof t.zone, "z%d", id - 1);
        c = kafka_dial(w, t.broker);
        CHECK(fetch_with_rack(c, t.zone, 0)->preferred_read_replica == (follows ? id : -1));
    }
}

STORY(a_redirect_is_prompt_and_is_repeated_for_an_idle_consumer)
{
    struct kafka_client *c = open_zones(w);
    const struct kafka_fetch_response *r = kafka_await(c, send_with_rack(c, t.zone, 0), 100);
    CHECK(r != NULL && r->responses->partitions->preferred_read_replica == (int32_t)t.local + 1);
    uint64_t returned_ms = now_ms(w);
    while (fetch_with_rack(c, t.zone, 0)->preferred_read_replica == -1) {
        CHECK(now_ms(w) - returned_ms < 16000);
    }
    CHECK(now_ms(w) - returned_ms >= 15000);
}

STORY(a_redirect_names_no_unreachable_leader)
{
    open_zones(w);
    struct kafka_client *local = kafka_dial(w, t.local);
    node_down(w, (t.local + 1) % 3, SIM_CRASH_KILL);
    node_down(w, (t.local + 2) % 3, SIM_CRASH_KILL);
    for (int error = 0, tries = 0; error != RETRIABLE; tries++) {
        const struct kafka_fetch_response *r =
            kafka_await(local, send_with_rack(local, t.zone, 0), 10000);
        error = fetched_of(r, 0).error;
        CHECK(tries < 20 && r->responses->partitions->preferred_read_replica == -1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_consumer_is_redirected_to_a_spare_replica),
        cmocka_unit_test(a_follower_with_a_slower_disk_does_not_wait_for_a_heartbeat),
        cmocka_unit_test(readers_leave_a_dead_replica_and_return),
        cmocka_unit_test(readers_leave_a_cut_off_replica_and_return),
        cmocka_unit_test(readers_leave_a_frozen_replica_and_return),
        cmocka_unit_test(readers_leave_a_lagging_replica_and_return),
        cmocka_unit_test(readers_leave_a_replica_behind_a_slow_link_and_return),
        cmocka_unit_test(readers_survive_the_loss_of_the_leader),
        cmocka_unit_test(readers_follow_the_replica_of_a_drained_and_removed_node),
        cmocka_unit_test(readers_leave_a_node_that_has_changed_its_zone),
        cmocka_unit_test(a_node_uses_its_new_zone_before_the_map_has_it),
        cmocka_unit_test(a_split_ends_the_readers_at_the_last_record),
        cmocka_unit_test(compacted_records_are_read_in_the_zone),
        cmocka_unit_test(tiered_records_are_read_in_the_zone),
        cmocka_unit_test(readers_use_the_leader_until_the_upgrade_has_finished),
        cmocka_unit_test(a_consumer_has_one_subscription_in_all_zones),
        cmocka_unit_test(a_shared_fetch_sees_all_puts_and_obeys_the_leaders_limit),
        cmocka_unit_test(redirects_do_not_loop_and_a_follower_resets_no_offset),
        cmocka_unit_test(a_consumer_that_returns_with_progress_is_redirected_again),
        cmocka_unit_test(a_follower_reports_an_invalid_offset_beside_other_records),
        cmocka_unit_test(a_redirect_is_prompt_and_is_repeated_for_an_idle_consumer),
        cmocka_unit_test(a_redirect_names_no_unreachable_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
