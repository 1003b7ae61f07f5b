/* Tests groups in simulated clusters: K7, K8, failover, permissions and native requests. */
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/stats.h"
#include "server/kafka/protocol/operations.h"
#include "tests/unit/server/kafka/kafka_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

#define ACCOUNT "000000000000"

static int commit(struct kafka_client *c, struct test_member m, int64_t offset)
{
    return commit_error(KAFKA_CALL(c, 9, commit_request(m, "t", 0, offset)));
}

static int64_t committed(struct kafka_client *c, const char *group, int32_t partition)
{
    const struct kafka_offset_fetch_response *r =
        KAFKA_CALL(c, 7, offset_request(group, "t", partition));
    CHECK(r->error_code == 0 && r->topics->partitions->error_code == 0);
    return r->topics->partitions->committed_offset;
}

static int heartbeat(struct kafka_client *c, struct test_member m)
{
    const struct kafka_heartbeat_response *r = KAFKA_CALL(c, 4, heartbeat_request(m));
    return r->error_code;
}

static struct test_member join_alone(struct kafka_client *c, struct test_member m)
{
    const struct kafka_join_group_response *joined = KAFKA_CALL(c, 3, join_request(m));
    CHECK(joined->error_code == 0 && joined->n_members == 1);
    const struct kafka_sync_group_response *r = KAFKA_CALL(c, 5, sync_request(&m, joined));
    CHECK(r->error_code == 0 && bytes_are(r->assignment, m.id));
    return m;
}

static struct kafka_client *open_cluster(struct world *w)
{
    kafka_world_open(w, 3);
    create_stream(w, 0, "t", 3);
    return kafka_dial(w, 0);
}

/* Makes the stream of the group "g" the world's, and returns its leader. */
static unsigned select_coordinator(struct world *w)
{
    const struct map_stream *s =
        kafka_group_stream(w->nodes[0].node->map, ACCOUNT, kafka_group_slot("g"));
    w->group = s->shards->group;
    memcpy(w->stream_id, s->id, sizeof s->id);
    run_ms(w, 2000);
    return await_leader(w, NO_NODE);
}

static void split_shard(struct world *w, uint32_t shard)
{
    uint8_t id[16] = {'s', (uint8_t)shard};
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = TEXT("t");
    m.shard = shard;
    m.request_id = (ProtobufCBinaryData){sizeof id, id};
    CHECK(request_code(dial(w, 0), FRAME_STREAM_RESHARD, &m) == 0);
    run_ms(w, 5000);
}

static const Sluice__KafkaGroupsReply *query(struct client *c, const char *group, const char *after)
{
    Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    m.group = TEXT(group);
    m.after = TEXT(after);
    const struct got *g = client_await(c, client_send(c, FRAME_KAFKA_GROUPS, &m, NULL, 0), 15000);
    CHECK(g != NULL && g->kind == FRAME_KAFKA_GROUPS_REPLY);
    return sluice__kafka_groups_reply__unpack(NULL, g->len, g->message);
}

/* Resets the group "g", or deletes it if `start` is NULL. */
static int change(struct client *c, const char *stream, Sluice__Position *start)
{
    Sluice__KafkaGroupChange m = SLUICE__KAFKA_GROUP_CHANGE__INIT;
    m.group = TEXT("g");
    m.stream = TEXT(stream);
    m.start = start;
    m.create = true;
    m.change = start != NULL ? SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET
                             : SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE;
    return request_code(c, FRAME_KAFKA_GROUP_CHANGE, &m);
}

STORY(k7_a_new_partition_is_read_from_its_start)
{
    struct kafka_client *c = open_cluster(w);
    put_some(w, 5);
    CHECK(committed(c, "g", 0) == -1 && commit(c, outsider("g"), 1) == 0);
    CHECK(committed(c, "g", 1) == -1 && committed(c, "g", 123) == -1); /* they do not exist */
    split_shard(w, 0);
    CHECK(commit(c, outsider("g"), 2) == 0 && commit(c, outsider("late"), 2) == 0);
    CHECK(committed(c, "g", 1) == 0 && committed(c, "late", 1) == -1);
    split_shard(w, 1);
    unsigned old = select_coordinator(w), other = (old + 1) % 3;
    node_down(w, old, SIM_CRASH_KILL);
    run_ms(w, 5000);
    c = kafka_dial(w, other);
    CHECK(committed(c, "g", 1) == 0 && committed(c, "g", 2) == 0 && committed(c, "late", 2) == 0);
    const Sluice__KafkaGroupInfo *info = query(dial(w, other), "g", "")->groups[0];
    CHECK(info->lag_known && info->records_behind == 3 && info->n_partitions == 3);
    CHECK(info->partitions[0]->end_offset == 5);
}

static struct kafka_list_offsets_request *end_request(struct kafka_client *c)
{
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    KAFKA_ARRAY(c, q, topics, 1)->name = "t";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->timestamp = -1;
    return q;
}

STORY(k7_a_member_without_a_commit_gets_the_true_end_after_a_split)
{
    struct kafka_client *c = open_cluster(w);
    const struct kafka_consumer_group_heartbeat_response *joined =
        KAFKA_CALL(c, 1, consumer_request((struct test_member){"g", "x", NULL, 0}, "t"));
    CHECK(joined->error_code == 0);
    put_some(w, 5);
    split_shard(w, 0);
    CHECK(committed(c, "g", 0) == -1);
    const struct kafka_list_offsets_response *r = KAFKA_CALL(c, 7, end_request(c));
    CHECK(r->topics->partitions->error_code == 0 && r->topics->partitions->offset == 5);
}

static void on_exchange_done(struct kafka_group_exchange *x, int code)
{
    *(int *)x->user = code;
    kafka_group_exchange_close(x);
}

/* After a split, a node of release 0.5.0 sends ListOffsets to all coordinators. It ignores this
 * error, and returns the true offset. */
STORY(a_coordinator_refuses_the_list_offsets_of_release_0_5_0_at_once)
{
    struct kafka_client *c = open_cluster(w);
    CHECK(commit(c, outsider("g"), 1) == 0);
    struct lane *l = w->nodes[(select_coordinator(w) + 1) % 3].node->shared.lanes[0];
    const struct caller anyone = {.kind = CALLER_ANYONE};
    int code = 0;
    struct kafka_group_exchange x = {.caller = {l, &anyone, ACCOUNT},
                                     .client = front_client_open_for_lane(l, &anyone, ACCOUNT),
                                     .slot = kafka_group_slot("g"),
                                     .api = &kafka_apis[KAFKA_INDEX_LIST_OFFSETS],
                                     .version = 7,
                                     .request = end_request(c),
                                     .done = on_exchange_done,
                                     .user = &code};
    CHECK(kafka_group_exchange_start(&x) == 0);
    run_ms(w, 100);
    CHECK(code == SLUICE_E_PROTOCOL && committed(c, "g", 0) == 1);
    front_client_close(x.client);
}

STORY(k7_an_isolated_node_does_not_deny_an_offset)
{
    struct kafka_client *c = open_cluster(w);
    CHECK(commit(c, outsider("g"), 0) == 0);
    cut_off(w, 0, true);
    const struct kafka_offset_fetch_response *r = KAFKA_CALL(c, 9, offset_request("g", "t", 1));
    CHECK(r->groups->error_code == KAFKA_E_NOT_COORDINATOR);
}

STORY(k8_a_paused_member_cannot_commit)
{
    struct kafka_client *c = open_cluster(w), *other = kafka_dial(w, 1);
    struct test_member paused = join_alone(c, outsider("g"));
    CHECK(commit(c, paused, 1) == 0);
    struct test_member first = join_alone(other, outsider("g")); /* after the session's end */
    struct test_member second = join_alone(other, first);
    CHECK(commit(other, second, 9) == 0);
    CHECK(commit(c, paused, 2) == KAFKA_E_UNKNOWN_MEMBER_ID);
    CHECK(commit(c, first, 3) == KAFKA_E_ILLEGAL_GENERATION);
    CHECK(committed(c, "g", 0) == 9);
}

STORY(k8_an_isolated_coordinator_acknowledges_nothing)
{
    struct test_member m = join_alone(open_cluster(w), outsider("g"));
    unsigned old = select_coordinator(w);
    struct kafka_client *c = kafka_dial(w, old), *other = kafka_dial(w, (old + 1) % 3);
    CHECK(commit(c, m, 1) == 0);
    cut_off(w, old, true);
    CHECK(commit(c, m, 2) == KAFKA_E_NOT_COORDINATOR);
    await_leader(w, old);
    CHECK(committed(other, "g", 0) == 1 && commit(other, m, 3) == 0);
    cut_off(w, old, false);
    run_ms(w, 3000);
    CHECK(committed(c, "g", 0) == 3 && heartbeat(c, m) == 0);
}

STORY(k8_a_commit_waits_for_the_disks_of_a_majority)
{
    struct test_member m = join_alone(open_cluster(w), outsider("g"));
    unsigned coordinator = select_coordinator(w);
    struct kafka_client *c = kafka_dial(w, coordinator);
    CHECK(commit(c, m, 1) == 0);
    for (unsigned i = 1; i < 3; i++) {
        sim_host_set_disk(w->nodes[(coordinator + i) % 3].host,
                          &(struct sim_disk){.sync_ns = {400 * MS, 400 * MS}});
    }
    int32_t id = KAFKA_SEND(c, 9, commit_request(m, "t", 0, 2));
    CHECK(kafka_await(c, id, 350) == NULL);
    const struct kafka_offset_commit_response *r = kafka_await(c, id, 5000);
    CHECK(r != NULL && commit_error(r) == 0);
}

STORY(k8_a_coordinator_returns_offsets_only_with_a_quorum)
{
    CHECK(commit(open_cluster(w), outsider("g"), 1) == 0);
    unsigned old = select_coordinator(w);
    struct kafka_client *c = kafka_dial(w, old), *other = kafka_dial(w, (old + 1) % 3);
    cut_off(w, old, true);
    int32_t id = KAFKA_SEND(c, 1, offset_request("g", "t", 0));
    run_ms(w, 10);
    sim_process_pause(w->nodes[old].host, true);
    await_leader(w, old);
    CHECK(commit(other, outsider("g"), 2) == 0);
    sim_process_pause(w->nodes[old].host, false);
    const struct kafka_offset_fetch_response *r = kafka_await(c, id, 10000);
    CHECK(r != NULL && r->topics->partitions->error_code == KAFKA_E_NOT_COORDINATOR);
}

STORY(the_first_group_forms_while_a_node_is_down)
{
    struct kafka_client *c = open_cluster(w);
    node_down(w, 2, SIM_CRASH_KILL);
    run_ms(w, 3000);
    CHECK(commit(c, join_alone(c, outsider("g")), 1) == 0);
    run_ms(w, 120000);
    CHECK(kafka_group_slot("later") != kafka_group_slot("g"));
    CHECK(commit(c, outsider("later"), 1) == 0);
}

STORY(members_continue_after_all_nodes_lose_power)
{
    struct kafka_client *c = open_cluster(w);
    struct test_member m = join_alone(c, outsider("g")), x = {"new", "x", NULL, 0};
    const struct kafka_consumer_group_heartbeat_response *r =
        KAFKA_CALL(c, 1, consumer_request(x, "t"));
    x.generation = r->member_epoch;
    CHECK(commit(c, x, 6) == 0 && commit(c, m, 7) == 0);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
        node_up(w, i);
    }
    run_ms(w, 8000);
    c = kafka_dial(w, 2);
    CHECK(heartbeat(c, m) == 0 && committed(c, "g", 0) == 7 && committed(c, "new", 0) == 6);
    r = KAFKA_CALL(c, 1, consumer_request(x, "t"));
    CHECK(r->member_epoch == x.generation && r->assignment->n_topic_partitions == 1);
}

STORY(the_native_requests_describe_reset_and_delete)
{
    struct kafka_client *c = open_cluster(w);
    struct client *native = dial(w, 1);
    Sluice__Position start = SLUICE__POSITION__INIT;
    put_some(w, 3);
    run_ms(w, 1000);
    start.time_ms = env_wall_ms(w->env) - 500;
    put_some(w, 2);
    CHECK(change(native, "", &start) == SLUICE_E_NOT_FOUND);
    CHECK(change(native, "t", &start) == 0 && committed(c, "g", 0) == 0);
    start.kind = SLUICE__POSITION__KIND__AT_TIME;
    CHECK(change(native, "", &start) == 0 && committed(c, "g", 0) == 3);
    struct test_member m = join_alone(c, outsider("g"));
    const Sluice__KafkaGroupInfo *info = query(native, "g", "")->groups[0];
    CHECK(info->records_behind == 2 && info->millis_behind > 0 && info->n_members == 1);
    CHECK(change(native, "", &start) == SLUICE_E_IN_USE);
    CHECK(change(native, "", NULL) == SLUICE_E_IN_USE);
    KAFKA_CALL(c, 0, leave_request(m));
    start.time_ms += 60000;
    CHECK(change(native, "", &start) == 0 && committed(c, "g", 0) == 5);
    CHECK(change(native, "", NULL) == 0 && query(native, "", "")->n_groups == 0);

    /* K12: users cannot reach the items, even without authentication. */
    native = dial(w, select_coordinator(w));
    Sluice__Items items = SLUICE__ITEMS__INIT;
    items.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    CHECK(request_code(native, FRAME_ITEMS, &items) == SLUICE_E_DENIED);
    CHECK(request_code(native, FRAME_APPLICATION_SYNC, &items) == SLUICE_E_DENIED);
    CHECK(request_code(native, FRAME_KAFKA_COORDINATE, &items) == SLUICE_E_DENIED);
}

static void two_brokers_with_two_lanes(struct settings *s, unsigned node)
{
    s->lanes = 2;
    if (node < 2) {
        kafka_on(s, node);
    }
}

STORY(every_group_is_listed_once)
{
    enum { GROUPS = 400, SPREAD = 20 }; /* the others share a coordinator, and need two pages */
    w->tune = two_brokers_with_two_lanes;
    struct kafka_client *c = open_cluster(w);
    char name[KAFKA_GROUP_NAME_MAX + 2];
    for (unsigned i = 0, n = 0; n < GROUPS; i++) {
        snprintf(name, sizeof name, "%u%0395u", i % 10, i);
        if (n < SPREAD || kafka_group_slot(name) == 0) {
            CHECK(commit(c, outsider(name), n++) == 0);
        }
    }
    snprintf(name, sizeof name, "%0401u", 0u);
    CHECK(commit(c, outsider(name), 1) == KAFKA_E_INVALID_GROUP_ID);
    run_ms(w, 3000);
    const struct kafka_list_groups_request list = {0};
    struct kafka_client *other = kafka_dial(w, 1);
    const struct kafka_list_groups_response *a = KAFKA_CALL(c, 5, &list);
    const struct kafka_list_groups_response *b = KAFKA_CALL(other, 0, &list);
    CHECK(a->n_groups + b->n_groups == GROUPS);
    struct client *native = dial(w, 2);
    const Sluice__KafkaGroupsReply *first = query(native, "", "");
    const Sluice__KafkaGroupsReply *rest =
        query(native, "", first->groups[first->n_groups - 1]->name);
    CHECK(first->more && !rest->more && first->n_groups + rest->n_groups == GROUPS);
}

/* Returns the number of groups that the nodes list. A coordinator moves after the first node. */
static int32_t list_during_move(struct world *w, struct kafka_client *clients[3])
{
    const struct kafka_list_groups_request list = {0};
    int32_t n = 0;
    for (unsigned i = 0; i < 3; i++) {
        const struct kafka_list_groups_response *r = KAFKA_CALL(clients[i], 5, &list);
        CHECK(r->error_code == 0);
        n += r->n_groups;
        if (i == 0) {
            unsigned old = select_coordinator(w);
            cut_off(w, old, true);
            await_leader(w, old);
            cut_off(w, old, false);
            run_ms(w, 3000);
        }
    }
    return n;
}

STORY(a_move_between_two_listings_neither_omits_nor_repeats_a_group)
{
    CHECK(commit(open_cluster(w), outsider("g"), 1) == 0);
    for (unsigned first = 0; first < 6; first++) {
        struct kafka_client *clients[3];
        for (unsigned i = 0; i < 3; i++) {
            clients[i] = kafka_dial(w, (first + i) % 3);
        }
        CHECK(list_during_move(w, clients) == 1);
    }
}

static const char *find_name_in_slot_of_g(unsigned *next)
{
    char *name = arena_alloc(&request_arena, 32);
    do {
        snprintf(name, 32, "abandoned-%u", ++*next);
    } while (kafka_group_slot(name) != kafka_group_slot("g"));
    return name;
}

STORY(abandoned_groups_yield_and_a_returning_node_gets_the_large_table)
{
    enum { PARTITIONS = 16, GROUPS = 330 }; /* 22 MiB */
    struct kafka_client *c = open_cluster(w);
    create_shards(w, 0, "wide", PARTITIONS, 3);
    CHECK(commit(c, outsider("g"), 7) == 0);
    unsigned leader = select_coordinator(w), absent = (leader + 1) % 3, next = 0;
    node_down(w, absent, SIM_CRASH_KILL);
    c = kafka_dial(w, leader);
    const struct kafka_bytes metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX);
    for (unsigned i = 0; i < GROUPS; i++) {
        struct test_member m = {find_name_in_slot_of_g(&next), "x", NULL, 0};
        const struct kafka_consumer_group_heartbeat_response *joined =
            KAFKA_CALL(c, 1, consumer_request(m, "wide"));
        m.generation = joined->member_epoch;
        struct kafka_offset_commit_request *q = commit_request(m, "wide", 0, 1);
        NEW_ARRAY(q->topics, partitions, PARTITIONS);
        for (int32_t k = 0; k < PARTITIONS; k++) {
            q->topics->partitions[k].partition_index = k;
            q->topics->partitions[k].committed_metadata = metadata;
        }
        CHECK(joined->error_code == 0 && commit_error(KAFKA_CALL(c, 9, q)) == 0);
        KAFKA_CALL(c, 5, leave_request(m));
        if (i % 100 == 99) {
            c = kafka_dial(w, leader);
        }
    }
    const struct lane *l = w->nodes[leader].node->shared.lanes[0];
    CHECK(l->metrics.kafka_groups_evicted_total > 0);
    CHECK(l->metrics.kafka_offsets_evicted_total ==
          PARTITIONS * l->metrics.kafka_groups_evicted_total);
    node_up(w, absent);
    run_ms(w, 20000);
    node_down(w, leader, SIM_CRASH_KILL);
    await_leader(w, leader);
    c = kafka_dial(w, absent);
    CHECK(committed(c, "g", 0) == 7 && commit(c, join_alone(c, outsider("g")), 8) == 0);
    CHECK(commit(c, join_alone(c, outsider(find_name_in_slot_of_g(&next))), 1) == 0);
}

STORY(abandoned_groups_do_not_displace_the_metrics_of_live_ones)
{
    kafka_world_open(w, 1);
    create_stream(w, 0, "t", 1);
    struct kafka_client *c = kafka_dial(w, 0);
    unsigned next = 0;
    CHECK(commit(c, outsider(find_name_in_slot_of_g(&next)), 1) == 0);
    run_ms(w, KAFKA_UNUSED_GROUP_RETENTION_MS + 20000);
    join_alone(kafka_dial(w, 0), outsider("g"));
    struct lane *l = w->nodes[0].node->shared.lanes[0];
    l->settings.stream_metrics = 1;
    struct kafka_group_stats stats = kafka_group_stats_collect(l);
    CHECK(stats.groups == 2 && stats.n_samples == 1 && strcmp(stats.samples->label, "g") == 0);
}

STORY(metrics_have_the_lag_and_an_escaped_name)
{
    kafka_world_open(w, 1);
    create_stream(w, 0, "t", 1);
    put_some(w, 3);
    CHECK(commit(kafka_dial(w, 0), outsider("a\"\\\n/é"), 1) == 0);
    run_ms(w, 11000);
    struct kafka_group_stats stats = kafka_group_stats_collect(w->nodes[0].node->shared.lanes[0]);
    CHECK(stats.groups == 1 && stats.samples->records_behind == 2);
    CHECK(strcmp(stats.samples->label, "a\\\"\\\\\\n/é") == 0);
}

static int32_t authorized_operations(struct kafka_client *c, bool include)
{
    const struct kafka_describe_groups_request q = {
        .groups = (const char *[]){"g"}, .n_groups = 1, .include_authorized_operations = include};
    const struct kafka_describe_groups_response *r = KAFKA_CALL(c, 5, &q);
    return r->groups->authorized_operations;
}

#define POLICY(actions, resource) \
    "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Action\":[" actions \
    "],\"Resource\":\"" resource "\"}}"

STORY(a_user_needs_permissions_on_the_group_and_the_topic)
{
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct user root;
    struct client *admin = sign_in_admin(w, &root);
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = TEXT("t");
    create.shards = 1;
    create.request_id = (ProtobufCBinaryData){16, (uint8_t[16]){1}};
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &create) == 0);
    const struct user user = make_user(admin, "u");
    struct kafka_client *c = kafka_sign_in(w, 0, &user), *all = kafka_sign_in(w, 0, &root);
    CHECK(commit(c, outsider("g"), 1) == KAFKA_E_GROUP_AUTHORIZATION_FAILED);
    CHECK(w->nodes[0].node->map->n_streams == 1);
    set_policy(admin, "group",
               POLICY("\"sluice:UseApplication\"", "arn:aws:sluice:*:*:kafka-group/g"), "u");
    CHECK(commit(c, outsider("g"), 1) == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
    CHECK(commit(all, outsider("g"), 2) == 0 && commit(all, outsider("secret"), 2) == 0);
    struct kafka_offset_fetch_request *q = offset_request("g", "t", 0);
    const struct kafka_offset_fetch_response *r = KAFKA_CALL(c, 7, q);
    CHECK(r->topics->partitions->error_code == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
    q->n_topics = -1;
    r = KAFKA_CALL(c, 7, q);
    CHECK(r->error_code == 0 && r->n_topics == 0);
    struct client *native = sign_in_user(w, &user);
    CHECK(query(native, "g", "")->groups[0]->n_streams == 0);
    set_policy(admin, "topic", POLICY("\"kinesis:GetRecords\",\"kinesis:ListStreams\"", "*"), "u");
    CHECK(committed(c, "g", 0) == 2 && query(native, "", "")->n_groups == 1);
    const struct kafka_list_groups_request list = {0};
    const struct kafka_list_groups_response *listed = KAFKA_CALL(c, 5, &list);
    const struct kafka_delete_groups_response *deleted = KAFKA_CALL(c, 2, delete_request("g"));
    CHECK(listed->n_groups == 1);
    CHECK(deleted->results->error_code == KAFKA_E_GROUP_AUTHORIZATION_FAILED);
    const int32_t reading = KAFKA_MAY_READ | KAFKA_MAY_DESCRIBE | KAFKA_MAY_DESCRIBE_CONFIGS;
    CHECK(authorized_operations(c, true) == reading &&
          authorized_operations(c, false) == INT32_MIN);
    CHECK(authorized_operations(all, true) ==
          (reading | KAFKA_MAY_DELETE | KAFKA_MAY_ALTER_CONFIGS));
}

/* Ann commits on many connections at once, and Bob follows. */
static void flood_coordinator(struct world *w, const char *pool_name, uint64_t limit)
{
    enum { CLIENTS = 24 };
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct user root;
    struct client *admin = sign_in_admin(w, &root);
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = TEXT("t");
    create.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &create) == 0);
    const struct user ann = make_user(admin, "ann"), bob = make_user(admin, "bob");
    set_policy(admin, "ann", POLICY("\"kinesis:*\",\"sluice:UseApplication\"", "*"), "ann");
    set_policy(admin, "bob", POLICY("\"kinesis:*\",\"sluice:UseApplication\"", "*"), "bob");
    struct kafka_client *clients[CLIENTS], *other = kafka_sign_in(w, 0, &bob);
    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = kafka_sign_in(w, 0, &ann);
    }
    CHECK(commit(other, outsider("g"), 1) == 0);
    struct fair_pool *pool = LIST_FIRST(&shard_on(w, select_coordinator(w))->lane->pools);
    while (strcmp(pool->name, pool_name) != 0) {
        pool = LIST_NEXT(pool, others);
    }
    pool->limit = limit;
    sim_host_set_disk(w->nodes[0].host, &(struct sim_disk){.sync_ns = {200 * MS, 200 * MS}});
    struct kafka_offset_commit_request *q = commit_request(outsider("g"), "t", 0, 2);
    q->topics->partitions->committed_metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX);
    for (size_t i = 0; i < CLIENTS; i++) {
        KAFKA_SEND(clients[i], 9, q);
    }
    run_ms(w, 20);
    KAFKA_SEND(other, 9, q);
    run_ms(w, 20);
    CHECK(pool->refusals > 0 &&
          fair_pool_usage(pool, &(struct tenant){ACCOUNT, "bob", false}).user > 0);
    run_ms(w, 15000);
    CHECK(pool->used == 0);
}

STORY(users_share_the_queue_of_a_coordinator)
{
    flood_coordinator(w, "kafka_group_requests", 16);
}

STORY(users_share_the_request_memory_of_a_coordinator)
{
    flood_coordinator(w, "kafka_group_request_bytes", 64 << 10);
}

STORY(find_coordinator_names_the_leader_and_refuses_share_groups)
{
    struct kafka_client *c = open_cluster(w);
    CHECK(commit(c, outsider("g"), 1) == 0);
    unsigned node = select_coordinator(w);
    struct kafka_find_coordinator_request q = {.key = "g"};
    const struct kafka_find_coordinator_response *r = KAFKA_CALL(c, 3, &q);
    CHECK(r->error_code == 0 && r->node_id == (int32_t)node + 1 && r->port == KAFKA_TEST_PORT);
    q.key_type = 2;
    r = KAFKA_CALL(c, 3, &q);
    CHECK(r->error_code == KAFKA_E_INVALID_REQUEST);
    CHECK(strstr(r->error_message, "only for consumer groups and transactions") != NULL);
}

static void on_stopped(void *count)
{
    ++*(unsigned *)count;
}

STORY(nodes_stop_while_members_wait)
{
    struct test_member m = join_alone(open_cluster(w), outsider("g"));
    CHECK(commit(kafka_dial(w, 0), m, 0) == 0);
    for (unsigned i = 0; i < 3; i++) {
        struct kafka_client *c = kafka_dial(w, i);
        KAFKA_SEND(c, 3, join_request(outsider("g")));
        query(dial(w, i), "g", "");
    }
    unsigned stopped = 0;
    for (unsigned i = 0; i < 3; i++) {
        node_stop(w->nodes[i].node, on_stopped, &stopped);
    }
    run_ms(w, 30000);
    CHECK(stopped == 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k7_a_new_partition_is_read_from_its_start),
        cmocka_unit_test(k7_a_member_without_a_commit_gets_the_true_end_after_a_split),
        cmocka_unit_test(a_coordinator_refuses_the_list_offsets_of_release_0_5_0_at_once),
        cmocka_unit_test(k7_an_isolated_node_does_not_deny_an_offset),
        cmocka_unit_test(k8_a_paused_member_cannot_commit),
        cmocka_unit_test(k8_an_isolated_coordinator_acknowledges_nothing),
        cmocka_unit_test(k8_a_commit_waits_for_the_disks_of_a_majority),
        cmocka_unit_test(k8_a_coordinator_returns_offsets_only_with_a_quorum),
        cmocka_unit_test(the_first_group_forms_while_a_node_is_down),
        cmocka_unit_test(members_continue_after_all_nodes_lose_power),
        cmocka_unit_test(the_native_requests_describe_reset_and_delete),
        cmocka_unit_test(every_group_is_listed_once),
        cmocka_unit_test(a_move_between_two_listings_neither_omits_nor_repeats_a_group),
        cmocka_unit_test(abandoned_groups_yield_and_a_returning_node_gets_the_large_table),
        cmocka_unit_test(abandoned_groups_do_not_displace_the_metrics_of_live_ones),
        cmocka_unit_test(metrics_have_the_lag_and_an_escaped_name),
        cmocka_unit_test(a_user_needs_permissions_on_the_group_and_the_topic),
        cmocka_unit_test(users_share_the_queue_of_a_coordinator),
        cmocka_unit_test(users_share_the_request_memory_of_a_coordinator),
        cmocka_unit_test(find_coordinator_names_the_leader_and_refuses_share_groups),
        cmocka_unit_test(nodes_stop_while_members_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
