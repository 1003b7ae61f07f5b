/* Incremental fetch sessions (KIP-227) on simulated clusters. */
#include "server/lane/intake.h"
#include "tests/unit/server/kafka/kafka_session_fixture.h"

#define NOT_FOUND KAFKA_E_FETCH_SESSION_ID_NOT_FOUND

/* Returns a connection for writing. */
static struct kafka_client *open_partitions(struct world *w, unsigned nodes, uint32_t partitions)
{
    kafka_world_open(w, nodes);
    create_shards(w, 0, "s", partitions, nodes);
    run_ms(w, 1500);
    return kafka_dial(w, 0);
}

static struct test_batch sized(size_t bytes)
{
    struct test_batch b = {0};
    add_record(&b, 1, fields_of("key", xcalloc(1, bytes), bytes));
    return b;
}

static struct fair_pool *session_pool(struct world *w)
{
    return &w->nodes[0].node->shared.lanes[0]->intake->kafka_fetch_sessions;
}

static bool has_no_sessions(struct world *w)
{
    const struct kafka_metrics m = kafka_node_metrics(w, 0);
    return m.fetch_sessions == 0 && m.fetch_session_partitions == 0 && session_pool(w)->used == 0;
}

/* Sends the next request, and checks that it waits. */
static int32_t start_waiting(struct session_consumer *s, uint64_t ms)
{
    int32_t id = KAFKA_SEND(s->client, FETCH_VERSION, s->next);
    CHECK(kafka_await(s->client, id, ms) == NULL);
    return id;
}

static void poll_until(struct session_consumer *s, int partition, int64_t offset)
{
    for (int i = 0; s->offsets[partition] != offset; i++) {
        CHECK(i < RETRIES_MAX);
        session_poll(s);
    }
}

/* Returns the error of a request that would add a partition. */
static int refusal_of(struct kafka_client *c, int32_t id, int32_t epoch)
{
    struct kafka_fetch_request *q = fetch_request(c, 3, 0);
    q->session_id = id;
    q->session_epoch = epoch;
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    CHECK(r->session_id == 0 && r->n_responses == 0);
    return r->error_code;
}

STORY(wrong_ids_and_epochs_change_nothing)
{
    struct kafka_client *other = open_partitions(w, 1, 3), *c = kafka_dial(w, 0);
    struct session_consumer *s = session_open(c, 2);
    int32_t id = s->last->session_id;
    CHECK(id > 0 && session_poll(s) == 0 && s->last->session_id == id);
    const int32_t epochs[] = {1, 3, -2, INT32_MIN, INT32_MAX};
    for (size_t i = 0; i < ARRAY_LEN(epochs); i++) {
        CHECK(refusal_of(c, id, epochs[i]) == KAFKA_E_INVALID_FETCH_SESSION_EPOCH);
    }
    CHECK(refusal_of(c, id ^ 1, 2) == NOT_FOUND && refusal_of(c, 0, 2) == NOT_FOUND);
    CHECK(refusal_of(other, id, 2) == NOT_FOUND);
    CHECK(session_poll(s) == 0 && s->last->session_id == id);
    const struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(m.fetch_sessions == 1 && m.fetch_session_partitions == 2);
    CHECK(m.fetch_incremental_total == 2 && m.fetch_session_errors_total == 8);

    session_restart(s);
    CHECK(session_poll(s) == 2 && s->last->session_id > 0 && refusal_of(c, id, 3) == NOT_FOUND);
    s->next->session_epoch = -1;
    CHECK(session_poll(s) == 0 && s->last->error_code == 0 && has_no_sessions(w));
    CHECK(session_open(c, 0)->last->session_id == 0 && has_no_sessions(w));
}

STORY(a_client_that_ignores_its_sessions_gets_no_more)
{
    struct kafka_client *c = open_partitions(w, 1, 2);
    for (int i = 0; i < 5; i++) {
        CHECK((session_open(c, 2)->last->session_id != 0) == (i < 3));
    }
    CHECK(has_no_sessions(w));
}

STORY(only_changes_are_reported)
{
    struct kafka_client *writer = open_partitions(w, 3, 6);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 6);
    s->next->max_wait_ms = 60000;
    for (int i = 0; i < 12; i++) {
        int32_t id = start_waiting(s, i == 0 ? 45000 : 30); /* the first outlasts its long polls */
        write_to(writer, i % 6, numbered(0, 2));
        CHECK(session_receive(s, kafka_await(s->client, id, 200)) == 1);
        CHECK(session_result(s, "s", i % 6).end == (i < 6 ? 2 : 4));
    }
    write_to(writer, 3, numbered(0, 1));
    run_ms(w, 200);
    CHECK(session_poll(s) == 1 && s->offsets[3] == 5);
    s->next->n_topics = 0; /* a client that drops the records gets them again */
    s->offsets[3] = 4;
    CHECK(session_poll(s) == 1 && s->offsets[3] == 5);
    session_seek(s, "s", 1, s->offsets[1] = 2);
    CHECK(session_poll(s) == 1 && s->offsets[1] == 4);

    s->next->max_wait_ms = 30000;
    int32_t id = start_waiting(s, 30);
    CHECK(delete_before(writer, 3) == 0);
    CHECK(session_receive(s, kafka_await(s->client, id, 31000)) == 1);
    CHECK(session_result(s, "s", 0).start == 3);
    s->next->max_wait_ms = 0;
    session_seek(s, "s", 0, 1);
    for (int i = 0; i < 2; i++) {
        CHECK(session_poll(s) == 1 &&
              session_result(s, "s", 0).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    }
    session_seek(s, "s", 0, 4);
    CHECK(session_poll(s) == 1 && session_result(s, "s", 0).end == 4);
    CHECK(session_poll(s) == 0);

    run_ms(w, 30000);
    CHECK(kafka_node_metrics(w, 0).fetch_long_polls == 0);
    write_to(writer, 5, numbered(0, 1));
    run_ms(w, 200);
    CHECK(session_poll(s) == 1 && s->offsets[5] == 5);
    CHECK(kafka_node_metrics(w, 0).fetch_long_polls == 5); /* although the request did not wait */
}

STORY(parked_partitions_add_up_to_min_bytes)
{
    struct kafka_client *writer = open_partitions(w, 1, 3);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 3);
    s->next->min_bytes = 2500;
    s->next->max_wait_ms = 5000;
    int32_t id = start_waiting(s, 30);
    for (int i = 0; i < 3; i++) {
        CHECK(kafka_await(s->client, id, 200) == NULL);
        write_to(writer, i % 2, sized(1000));
    }
    CHECK(session_receive(s, kafka_await(s->client, id, 20)) == 2 && s->offsets[0] == 2);
    start_waiting(s, 30);
    write_to(writer, 2, sized(1000));
    kafka_hang_up(s->client);
    run_ms(w, 6000);
    const struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(has_no_sessions(w) && m.fetch_long_polls == 0 && m.fetch_memory_bytes == 0);
}

STORY(partitions_are_added_and_forgotten)
{
    struct kafka_client *writer = open_partitions(w, 1, 2);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 2);
    session_forget(s, "s", 1);
    int32_t id = start_waiting(s, 30);
    write_to(writer, 1, numbered(0, 1));
    CHECK(session_receive(s, kafka_await(s->client, id, 600)) == 0);
    session_seek(s, "later", 0, 0);
    session_seek(s, "s", 1, 0);
    session_seek(s, "s", 1, 0);
    session_forget(s, "never", 7);
    CHECK(session_poll(s) == 2 && s->offsets[1] == 1);
    CHECK(session_poll(s) == 1 &&
          session_result(s, "later", 0).error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    create_stream(w, 0, "later", 1);
    CHECK(session_poll(s) == 1 && session_result(s, "later", 0).error == 0);
    for (int i = 0; i < 3; i++) {
        session_forget(s, i < 2 ? "s" : "later", i % 2);
        CHECK(session_poll(s) == 0 && s->last->error_code == 0);
        CHECK((s->last->session_id == 0) == (i == 2));
    }
    CHECK(has_no_sessions(w));
}

/* KAFKA-12330: a partition lost its turn whenever its high watermark was reported. */
STORY(k11_partitions_take_turns_under_max_bytes)
{
    enum { PARTITIONS = 5 };
    struct kafka_client *writer = open_partitions(w, 1, PARTITIONS);
    struct session_consumer *s = session_open(kafka_dial(w, 0), PARTITIONS);
    s->next->max_bytes = 1500;
    for (int i = 0; i < 3 * PARTITIONS; i++) {
        for (int k = 0; k < PARTITIONS; k++) {
            write_to(writer, k, sized(k == 3 ? 20000 : 1000));
        }
        CHECK(session_poll(s) == PARTITIONS);
        for (int k = 0; k < PARTITIONS; k++) {
            const struct fetched f = session_result(s, "s", k);
            CHECK(f.end == i + 1 && f.n == (k == i % PARTITIONS));
        }
    }
    CHECK(session_poll(s) == 1);
}

static void delete_topic(struct kafka_client *c)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = TEXT("s");
    CHECK(request_code(dial(c->w, 0), FRAME_STREAM_DELETE, &m) == 0);
    run_ms(c->w, 3000);
}

STORY(a_recreated_topic_fails_once)
{
    struct kafka_client *writer = open_partitions(w, 1, 2);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 2);
    delete_topic(writer);
    create_shards(w, 0, "s", 2, 1);
    run_ms(w, 1500);
    write_to(writer, 1, numbered(0, 3));
    CHECK(session_poll(s) == 2 && session_result(s, "s", 1).error == RETRIABLE);
    CHECK(session_poll(s) == 2 && s->offsets[1] == 3 && session_poll(s) == 0);
    s->next->max_wait_ms = 30000;
    int32_t id = start_waiting(s, 30);
    delete_topic(writer);
    CHECK(session_receive(s, kafka_await(s->client, id, 0)) > 0);
    CHECK(session_poll(s) == 2 &&
          session_result(s, "s", 0).error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
}

STORY(a_session_follows_splits_and_merges)
{
    struct kafka_client *writer = open_partitions(w, 3, 2);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 2);
    reshard(w, 0, 1);
    write_to(writer, 0, numbered(0, 1));
    poll_until(s, 0, 1);
    CHECK(session_poll(s) == 0);
    reshard(w, 2, NO_SHARD);
    write_to(writer, 1, numbered(0, 1));
    poll_until(s, 1, 1);
    session_forget(s, "s", 1);
    CHECK(session_poll(s) == 0);
    reshard(w, 4, NO_SHARD); /* adds a partition, and leaves the session's own alone */
    CHECK(session_poll(s) == 0);
}

STORY(consumers_survive_the_loss_of_the_leader)
{
    unsigned lost = open_topic(w, 3)->node, other = (lost + 1) % 3;
    struct session_consumer *moving = session_open(kafka_dial(w, lost), 1);
    struct session_consumer *staying = session_open(kafka_dial(w, other), 1);
    int32_t id = staying->last->session_id;
    node_down(w, lost, SIM_CRASH_KILL);
    write_to(kafka_dial(w, await_leader(w, lost)), 0, numbered(0, 2));
    poll_until(staying, 0, 2);
    CHECK(staying->last->session_id == id);
    moving->client = kafka_dial(w, other);
    CHECK(session_poll(moving) == 0 && moving->last->error_code == NOT_FOUND);
    CHECK(session_poll(moving) == 1 && moving->offsets[0] == 2 && moving->last->session_id > 0);
}

STORY(an_isolated_node_fails_its_parked_partitions)
{
    struct session_consumer *s = session_open(open_topic(w, 3), 1);
    cut_off(w, s->client->node, true);
    for (int i = 0; session_poll(s) == 0; i++) {
        CHECK(i < 40);
    }
    CHECK(session_result(s, "s", 0).error == RETRIABLE);
}

static void use_zones(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->zone, sizeof s->zone, "%c", 'a' + node);
}

STORY(a_preferred_replica_is_reported_in_place_of_records)
{
    w->tune = use_zones;
    struct kafka_client *writer = open_partitions(w, 3, 2);
    announce_reader(writer);
    struct session_consumer *s = session_open(kafka_dial(w, 0), 1);
    s->next->rack_id = "b";
    s->next->max_wait_ms = 5000;
    int32_t id = start_waiting(s, 30);
    write_to(writer, 0, numbered(0, 1));
    CHECK(session_receive(s, kafka_await(s->client, id, 200)) == 1 && s->offsets[0] == 0);
    CHECK(s->last->responses->partitions->preferred_read_replica == 2);
    CHECK(session_poll(s) == 1 && s->offsets[0] == 1); /* the consumer could not reach it */
    session_seek(s, "s", 1, 0);
    CHECK(session_poll(s) == 1 && s->last->responses->partitions->preferred_read_replica == 2);
}

static struct user make_reader(struct client *admin, const char *name)
{
    struct user u = make_user(admin, name);
    set_policy(admin, name, ALLOW_ON_TOPIC("kinesis:GetRecords"), name);
    return u;
}

STORY(k12_a_revocation_reaches_parked_and_joined_partitions)
{
    struct user root;
    struct client *admin = open_secure_topic(w, &root);
    struct user ann = make_reader(admin, "ann");
    struct kafka_client *writer = kafka_sign_in(w, 0, &root);
    struct session_consumer *s = session_open(kafka_sign_in(w, 0, &ann), 1);
    s->next->min_bytes = 1 << 20;
    s->next->max_wait_ms = 1000;
    enum { BEFORE_REQUEST, AFTER_RECORD, BEFORE_RECORD, CASES };
    for (int when = 0; when < CASES; when++) {
        int32_t id = when != BEFORE_REQUEST ? start_waiting(s, 30) : 0;
        if (when == AFTER_RECORD) {
            write_to(writer, 0, numbered(0, 1));
        }
        set_policy(admin, "ann", ALLOW_ON_TOPIC("kinesis:PutRecords"), NULL);
        if (when == BEFORE_RECORD) {
            write_to(writer, 0, numbered(0, 1));
        }
        id = id != 0 ? id : KAFKA_SEND(s->client, FETCH_VERSION, s->next);
        session_receive(s, kafka_await(s->client, id, 2000));
        const struct fetched f = session_result(s, "s", 0);
        CHECK(f.error == KAFKA_E_TOPIC_AUTHORIZATION_FAILED && f.n == 0 && f.end == -1);
        set_policy(admin, "ann", ALLOW_ON_TOPIC("kinesis:GetRecords"), NULL);
        CHECK(session_poll(s) == 1 && s->offsets[0] == when && session_poll(s) == 0);
    }
}

/* KAFKA-6946: a throttled response ended the session. */
STORY(a_throttled_request_keeps_its_session_and_its_changes)
{
    struct user root;
    struct client *admin = open_secure_topic(w, &root);
    struct user ann = make_reader(admin, "ann");
    Sluice__QuotaValues values = SLUICE__QUOTA_VALUES__INIT;
    values.bytes_out = 50000;
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    m.scope = SLUICE__QUOTA_CHANGE__SCOPE__USER;
    m.user = TEXT("ann");
    m.set = &values;
    CHECK(request_code(admin, FRAME_QUOTA_CHANGE, &m) == 0);
    struct kafka_client *writer = kafka_sign_in(w, 0, &root);
    struct session_consumer *s = session_open(kafka_sign_in(w, 0, &ann), 1);
    struct session_consumer *full = session_open(kafka_sign_in(w, 0, &ann), 1);
    int32_t id = s->last->session_id;
    write_to(writer, 0, sized(400000));
    poll_until(s, 0, 1);
    write_to(writer, 0, sized(10));
    CHECK(session_poll(s) == 0 && s->last->throttle_time_ms > 0 && s->last->session_id == id);
    session_restart(full);
    CHECK(session_poll(full) == 0 && full->last->throttle_time_ms > 0);
    CHECK(full->last->session_id == 0 && kafka_node_metrics(w, 0).fetch_sessions == 1);
    poll_until(s, 0, 2);
    CHECK(s->last->session_id == id);
}

static void use_one_lane(struct settings *s, unsigned node)
{
    kafka_auth_on(s, node);
    s->lanes = 1;
}

STORY(a_user_without_a_free_share_fetches_without_a_session)
{
    struct user root;
    w->tune = use_one_lane;
    struct client *admin = open_secure_topic(w, &root);
    struct user ann = make_reader(admin, "ann"), bob = make_reader(admin, "bob");
    struct fair_pool *pool = session_pool(w);
    pool->limit = 16 << 10;
    struct session_consumer *first = session_open(kafka_sign_in(w, 0, &ann), 1), *refused = first;
    while (refused->last->session_id != 0) {
        CHECK(pool->used < pool->limit && pool->refusals == 0);
        refused = session_open(kafka_sign_in(w, 0, &ann), 1);
    }
    CHECK(pool->used > pool->limit / 2 && pool->refusals == 1);
    struct session_consumer *neighbor = session_open(kafka_sign_in(w, 0, &bob), 1);
    CHECK(neighbor->last->session_id != 0);
    kafka_hang_up(neighbor->client);
    write_to(kafka_sign_in(w, 0, &root), 0, numbered(0, 1));
    CHECK(session_poll(refused) == 1 && refused->offsets[0] == 1 && refused->last->session_id == 0);
    for (int i = 1; i < 100; i++) {
        session_seek(first, "s", i, 0);
    }
    CHECK(session_poll(first) == 0 && first->last->error_code == NOT_FOUND);
    CHECK(session_poll(refused) == 1 && refused->last->session_id != 0);
}

STORY(a_session_has_the_limits_of_a_request)
{
    struct session_consumer *s = session_open(open_partitions(w, 1, 1), 1);
    s->next->topics = fetch_request(s->client, 32768, 0)->topics;
    s->next->topics->topic = "other";
    s->next->n_topics = 1;
    CHECK(session_poll(s) == 0 && s->last->error_code == NOT_FOUND && has_no_sessions(w));
    session_seek(s, memset(xcalloc(1, 301), 'x', 300), 0, 0);
    CHECK(session_poll(s) == 2 && s->last->error_code == 0 && has_no_sessions(w));
}

static void use_two_lanes(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->lanes = 2;
}

/* The partitions are on this lane, on another lane and on other nodes. A missing topic makes each
 * lookup wait for the controller, while long polls end. */
STORY(random_requests_deliver_every_record_once)
{
    enum { PARTITIONS = 9 };
    int64_t written[PARTITIONS] = {0};
    w->tune = use_two_lanes;
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", PARTITIONS, 1);
    run_ms(w, 1500);
    struct kafka_client *writer = kafka_dial(w, 0);
    struct session_consumer *s =
        session_open(kafka_dial(w, (controller_leader(w) + 1) % 3), PARTITIONS);
    int paused = -1;
    for (int i = 0; i < 1500 || paused >= 0; i++) {
        int partition = (int)env_random_below(w->env, PARTITIONS);
        uint64_t action = env_random_below(w->env, 20);
        if (action < 2 && paused >= 0) {
            session_seek(s, "s", paused, s->offsets[paused]);
            paused = -1;
        } else if (action < 2) {
            session_forget(s, "s", paused = partition);
        } else if (action == 2) {
            session_seek(s, "missing", 0, 0);
        } else if (action == 3) {
            session_forget(s, "missing", 0);
        } else if (action < 16) {
            struct test_batch b = sized(env_random_below(w->env, 1000) + 1);
            b.partition = partition;
            send_batch(writer, b);
            written[partition]++;
        }
        s->next->max_bytes = (int32_t)env_random_below(w->env, 3000);
        s->next->min_bytes = (int32_t)env_random_below(w->env, 3) * 500;
        s->next->max_wait_ms = (int32_t)env_random_below(w->env, 3) * 10;
        run_ms(w, env_random_below(w->env, 4));
        session_poll(s);
        CHECK(s->last->session_id != 0 && session_result(s, "s", paused).error == NOT_REPORTED);
    }
    for (int i = 0; i < PARTITIONS; i++) {
        poll_until(s, i, written[i]);
    }
}

/* ---- topic ids ---- */

enum { FIRST_WITH_IDS = 13, LAST_WITH_IDS = 17 };

static struct kafka_fetch_request *request_by_id(struct kafka_client *c, const uint8_t id[16])
{
    struct kafka_fetch_request *q = fetch_request(c, 1, 500);
    memcpy(q->topics->topic_id, id, 16);
    return q;
}

static bool has_topic_id(const struct kafka_fetch_response *r, const uint8_t id[16])
{
    return r->n_responses == 1 && memcmp(r->responses->topic_id, id, 16) == 0;
}

/* Sends the request, and turns it into the session's next one, without changes. */
static const struct kafka_fetch_response *poll_by_id(struct kafka_client *c,
                                                     struct kafka_fetch_request *q)
{
    const struct kafka_fetch_response *r = KAFKA_CALL(c, LAST_WITH_IDS, q);
    CHECK(r->error_code == 0 && r->session_id != 0);
    q->session_id = r->session_id;
    q->session_epoch++;
    q->n_topics = q->n_forgotten_topics_data = 0;
    return r;
}

STORY(a_session_by_id_never_reads_a_recreated_topic)
{
    struct kafka_client *writer = open_partitions(w, 3, 1), *c = kafka_dial(w, 1);
    struct kafka_fetch_request *q = request_by_id(c, w->stream_id);
    const uint8_t *old_id = q->topics->topic_id;
    q->session_epoch = 0;
    CHECK(has_topic_id(poll_by_id(c, q), old_id) && poll_by_id(c, q)->n_responses == 0);
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    CHECK(r->error_code == KAFKA_E_FETCH_SESSION_TOPIC_ID_ERROR);

    int32_t waiting = KAFKA_SEND(c, LAST_WITH_IDS, q); /* the parked partition joins it */
    run_ms(w, 30);
    write_to(writer, 0, numbered(0, 1));
    r = kafka_await(c, waiting, 200);
    CHECK(r != NULL && has_topic_id(r, old_id) && fetched_of(r, 0).n == 1);
    q->session_epoch++;
    reshard(w, 0, NO_SHARD);
    CHECK(fetched_of(poll_by_id(c, q), 0).n == 1);

    delete_topic(writer);
    create_shards(w, 0, "s", 1, 3);
    run_ms(w, 1500);
    write_to(writer, 0, numbered(0, 3));
    for (int i = 0; i < 2; i++) {
        CHECK(fetched_of(poll_by_id(c, q), 0).error == KAFKA_E_UNKNOWN_TOPIC_ID);
    }
    struct kafka_fetch_request_forgotten_topic old = {.partitions = &(int32_t){0},
                                                      .n_partitions = 1};
    memcpy(old.topic_id, old_id, 16);
    q->forgotten_topics_data = &old;
    q->topics = request_by_id(c, w->stream_id)->topics;
    q->n_topics = q->n_forgotten_topics_data = 1;
    r = poll_by_id(c, q);
    CHECK(has_topic_id(r, w->stream_id) && fetched_of(r, 0).n == 3);
}

STORY(an_id_works_in_each_version_and_after_a_restore)
{
    struct kafka_client *c = open_tiered_topic(w);
    const struct kafka_fetch_request *q = request_by_id(c, w->stream_id);
    set_passphrase(w, passphrase_key);
    write_to(c, 0, numbered(0, RECORDS));
    tier.batches = 1;
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    run_ms(w, 5000);
    c = kafka_dial(w, 0);
    for (int version = FIRST_WITH_IDS; version <= LAST_WITH_IDS; version++) {
        const struct kafka_fetch_response *r = KAFKA_CALL(c, version, q);
        CHECK(has_topic_id(r, q->topics->topic_id) && fetched_of(r, 0).n == RECORDS);
    }
    q = request_by_id(c, (uint8_t[16]){0});
    CHECK(fetched_of(KAFKA_CALL(c, LAST_WITH_IDS, q), 0).error == KAFKA_E_UNKNOWN_TOPIC_ID);
    node_down(w, 1, SIM_CRASH_KILL); /* K6 */
    node_down(w, 2, SIM_CRASH_KILL);
    CHECK(fetched_of(KAFKA_CALL(c, LAST_WITH_IDS, q), 0).error == RETRIABLE);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wrong_ids_and_epochs_change_nothing),
        cmocka_unit_test(a_client_that_ignores_its_sessions_gets_no_more),
        cmocka_unit_test(only_changes_are_reported),
        cmocka_unit_test(parked_partitions_add_up_to_min_bytes),
        cmocka_unit_test(partitions_are_added_and_forgotten),
        cmocka_unit_test(k11_partitions_take_turns_under_max_bytes),
        cmocka_unit_test(a_recreated_topic_fails_once),
        cmocka_unit_test(a_session_by_id_never_reads_a_recreated_topic),
        cmocka_unit_test(an_id_works_in_each_version_and_after_a_restore),
        cmocka_unit_test(a_session_follows_splits_and_merges),
        cmocka_unit_test(consumers_survive_the_loss_of_the_leader),
        cmocka_unit_test(an_isolated_node_fails_its_parked_partitions),
        cmocka_unit_test(a_preferred_replica_is_reported_in_place_of_records),
        cmocka_unit_test(k12_a_revocation_reaches_parked_and_joined_partitions),
        cmocka_unit_test(a_throttled_request_keeps_its_session_and_its_changes),
        cmocka_unit_test(a_user_without_a_free_share_fetches_without_a_session),
        cmocka_unit_test(a_session_has_the_limits_of_a_request),
        cmocka_unit_test(random_requests_deliver_every_record_once),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
