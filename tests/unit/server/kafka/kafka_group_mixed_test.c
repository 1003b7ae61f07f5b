/* Tests groups whose members change between the protocols. In random histories, no partition ever
 * has two owners, and no running member is fenced. SEEDS=n runs more seeds. */
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

enum { CLIENTS = 5, PARTITIONS = 12, STEPS = 300, CALM_STEPS = 90 };

struct mixed_client {
    struct test_member member; /* without an id before its first start */
    bool classic, synced;
    uint32_t owned; /* a mask of the partitions of "a" */
    struct test_operation *waiting;
};

static struct mixed_client clients[CLIENTS];
static uint64_t random_state;
static unsigned seed;
static bool cooperative;

#define HOLDS(condition) \
    do { \
        if (!(condition)) { \
            fail_msg("seed %u: not true: %s", seed, #condition); \
        } \
    } while (0)

static unsigned random_below(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

static int32_t *list_partitions(uint32_t mask, int32_t *n)
{
    int32_t *partitions = arena_alloc(&request_arena, (PARTITIONS + 1) * sizeof *partitions);
    *n = 0;
    for (int32_t p = 0; p < PARTITIONS; p++) {
        partitions[*n] = p;
        *n += (int32_t)(mask >> p & 1);
    }
    return partitions;
}

static uint32_t mask_partitions(const int32_t *partitions, int32_t n)
{
    uint32_t mask = 0;
    for (int32_t i = 0; i < n; i++) {
        mask |= 1u << partitions[i];
    }
    return mask;
}

/* ---- classic members ---- */

static struct kafka_bytes encode_embedded(const struct kafka_type *type, const void *message)
{
    struct out_buffer out = {0};
    out_bytes(&out, "\0\1", 2);
    assert_true(kafka_encode(type, 1, message, &out));
    const struct kafka_bytes bytes = {
        memcpy(arena_alloc(&request_arena, out.len), out.data, out.len), out.len};
    out_free(&out);
    return bytes;
}

static struct kafka_join_group_request *classic_join(struct test_member m, uint32_t owned)
{
    struct kafka_consumer_protocol_subscription s = {.topics = (const char *[]){"a"},
                                                     .n_topics = 1};
    NEW_ARRAY(&s, owned_partitions, 1)->topic = "a";
    s.owned_partitions->partitions = list_partitions(owned, &s.owned_partitions->n_partitions);
    struct kafka_join_group_request *q = join_request(m);
    q->protocols[0].metadata = q->protocols[1].metadata = encode_embedded(KAFKA_TYPE_OF(&s), &s);
    return q;
}

static struct kafka_bytes encode_assignment(uint32_t mask, const char *user_data)
{
    struct kafka_consumer_protocol_assignment a = {.user_data = bytes_of(user_data)};
    NEW_ARRAY(&a, assigned_partitions, 1)->topic = "a";
    a.assigned_partitions->partitions = list_partitions(mask, &a.assigned_partitions->n_partitions);
    return encode_embedded(KAFKA_TYPE_OF(&a), &a);
}

static uint32_t decode_assignment(struct kafka_bytes bytes)
{
    struct kafka_consumer_protocol_assignment a;
    HOLDS(kafka_decode_embedded(KAFKA_TYPE_OF(&a), bytes, &request_arena, &a) == 0);
    return a.n_assigned_partitions == 0 ? 0
                                        : mask_partitions(a.assigned_partitions->partitions,
                                                          a.assigned_partitions->n_partitions);
}

static uint32_t decode_owned(struct kafka_bytes bytes)
{
    struct kafka_consumer_protocol_subscription s;
    HOLDS(kafka_decode_embedded(KAFKA_TYPE_OF(&s), bytes, &request_arena, &s) == 0);
    return mask_partitions(s.owned_partitions->partitions, s.owned_partitions->n_partitions);
}

/* A leader gives member i of n the partitions that are i modulo n, unless another owns them. */
static struct kafka_sync_group_request *classic_sync(struct test_member *m,
                                                     const struct kafka_join_group_response *joined)
{
    struct kafka_sync_group_request *q = sync_request(m, joined);
    q->protocol_name = joined->protocol_name;
    for (int32_t i = 0; i < joined->n_members; i++) {
        uint32_t mask = 0;
        for (int32_t p = i; p < PARTITIONS; p += joined->n_members) {
            mask |= 1u << p;
        }
        for (int32_t k = 0; k < joined->n_members; k++) {
            mask &= k == i ? mask : ~decode_owned(joined->members[k].metadata);
        }
        q->assignments[i].assignment = encode_assignment(mask, "");
    }
    return q;
}

static void step_classic(struct mixed_client *c)
{
    const struct test_operation *done = c->waiting;
    if (done == NULL) {
        c->owned = c->synced || cooperative ? c->owned : 0;
        c->waiting = c->synced ? SUBMIT(4, heartbeat_request(c->member))
                               : SUBMIT(9, classic_join(c->member, c->owned));
        return;
    }
    if (done->response == NULL) {
        return;
    }
    int error = done->op.error;
    c->waiting = NULL;
    if (error == KAFKA_E_MEMBER_ID_REQUIRED) {
        c->member.id = ((const struct kafka_join_group_response *)done->response)->member_id;
    } else if (error == KAFKA_E_UNKNOWN_MEMBER_ID) { /* a failover forgets pending ids */
        HOLDS(c->member.generation <= 0);
        c->member.id = "";
    } else if (error != 0) {
        HOLDS(error == KAFKA_E_REBALANCE_IN_PROGRESS || error == KAFKA_E_NOT_COORDINATOR);
        c->synced = false;
    } else if (done->op.api->key == KAFKA_API_JOIN_GROUP) {
        c->waiting = SUBMIT(5, classic_sync(&c->member, done->response));
    } else if (done->op.api->key == KAFKA_API_SYNC_GROUP) {
        const struct kafka_sync_group_response *r = done->response;
        uint32_t assigned = decode_assignment(r->assignment);
        c->synced = (c->owned & ~assigned) == 0;
        c->owned = assigned;
    }
}

/* ---- members with KIP-848 ---- */

static void step_consumer(struct mixed_client *c)
{
    struct kafka_consumer_group_heartbeat_request *q = consumer_request(c->member, "a");
    NEW_ARRAY(q, topic_partitions, 1);
    q->topic_partitions->partitions = list_partitions(c->owned, &q->topic_partitions->n_partitions);
    q->n_topic_partitions = c->owned != 0;
    const struct kafka_consumer_group_heartbeat_response *r = SUBMIT(1, q)->response;
    if (r->error_code == KAFKA_E_UNRELEASED_INSTANCE_ID) { /* its predecessor has crashed */
        return;
    }
    HOLDS(r->error_code == 0);
    c->member.generation = r->member_epoch;
    c->owned = r->assignment->n_topic_partitions == 0
                   ? 0
                   : mask_partitions(r->assignment->topic_partitions->partitions,
                                     r->assignment->topic_partitions->n_partitions);
}

/* ---- histories ---- */

static void restart(struct mixed_client *c, bool classic)
{
    const char *instance_id = c == clients ? "static" : NULL;
    if (c->member.id != NULL && random_below(4) > 0) { /* otherwise it crashes */
        c->member.generation = instance_id != NULL ? -2 : -1;
        if (!c->classic) {
            SUBMIT(1, consumer_request(c->member, "a"));
        } else if (instance_id == NULL) {
            SUBMIT(5, leave_request(c->member));
        }
    }
    char *id = arena_alloc(&request_arena, 16);
    snprintf(id, 16, "%u", random_below(INT32_MAX));
    *c = (struct mixed_client){.member = {"g", classic ? "" : id, instance_id, 0},
                               .classic = classic};
}

/* Returns all owned partitions. */
static uint32_t check_single_owners(void)
{
    uint32_t seen = 0;
    for (const struct mixed_client *c = clients; c < clients + CLIENTS; c++) {
        HOLDS((seen & c->owned) == 0);
        seen |= c->owned;
    }
    return seen;
}

static void step_all(void)
{
    for (struct mixed_client *c = clients; c < clients + CLIENTS; c++) {
        if (random_below(5) > 0) {
            (c->classic ? step_classic : step_consumer)(c);
            check_single_owners();
        }
    }
    advance(600);
}

static void check_converged(void)
{
    for (unsigned i = 0; i < 2 * CALM_STEPS; i++) {
        step_all();
    }
    bool all_classic = true;
    for (const struct mixed_client *c = clients; c < clients + CLIENTS; c++) {
        all_classic &= c->classic;
        HOLDS(__builtin_popcount(c->owned) >= PARTITIONS / CLIENTS);
        struct test_member stale = c->member;
        stale.generation++;
        HOLDS(error_of(SUBMIT(c->classic ? 7 : 9, commit_request(c->member, "a", 0, 1))) == 0);
        HOLDS(error_of(SUBMIT(9, commit_request(stale, "a", 0, 1))) ==
              (c->classic ? KAFKA_E_ILLEGAL_GENERATION : KAFKA_E_STALE_MEMBER_EPOCH));
    }
    HOLDS(check_single_owners() == (1u << PARTITIONS) - 1);
    HOLDS(strcmp(group_state(), "Stable") == 0);
    HOLDS(kafka_group_find(rig.table, "g")->consumer_protocol == !all_classic);
}

static void run_history(void)
{
    random_state = seed;
    cooperative = seed % 2 == 0;
    memset(clients, 0, sizeof clients);
    set_partitions(0, PARTITIONS);
    for (unsigned i = 0; i < CLIENTS; i++) {
        restart(&clients[i], true);
    }
    for (unsigned i = 0; i < STEPS; i++) {
        if (random_below(8) == 0) {
            restart(&clients[random_below(CLIENTS)], random_below(4) > 0);
        }
        if (random_below(25) == 0) {
            fail_over();
        }
        step_all();
    }
    restart(&clients[1], false);
    check_converged();
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (!clients[i].classic) {
            restart(&clients[i], true);
        }
    }
    check_converged();
}

static void members_change_their_protocol_one_by_one(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    for (seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : 40); seed++) {
        run_history();
        close_rig(NULL);
        open_rig_at(seed % 2 == 0 ? FEATURE_LEVEL_KAFKA_GROUP_PAGES : FEATURE_LEVEL);
    }
}

/* ---- refusals ---- */

/* Forms a classic group whose only member has both partitions of "a". */
static struct test_member form_classic(const char *group, const char *type, const char *assignor,
                                       const char *user_data)
{
    struct test_member m = outsider(group);
    struct kafka_join_group_request *q = classic_join(m, 0);
    q->protocol_type = type;
    q->protocols->name = assignor;
    const struct test_operation *join = SUBMIT(3, q);
    advance(KAFKA_INITIAL_REBALANCE_DELAY_MS);
    struct kafka_sync_group_request *sync = sync_request(&m, join->response);
    sync->assignments->assignment = encode_assignment(3, user_data);
    EXPECT(0, 5, sync);
    return m;
}

static void a_refused_member_leaves_the_group_as_it_was(void **state)
{
    (void)state;
    const struct test_member classic[] = {form_classic("streams", "consumer", "stream", "tasks"),
                                          form_classic("connect", "connect", "default", ""),
                                          form_classic("g", "consumer", "range", "")};
    size_t written_bytes = rig.written_bytes;
    for (unsigned i = 0; i < 3; i++) {
        const struct test_member x = {classic[i].group, "x", NULL, 0};
        struct kafka_consumer_group_heartbeat_request *q = consumer_request(x, "a");
        q->subscribed_topic_regex = i == 2 ? "(" : NULL;
        EXPECT(i == 2 ? KAFKA_E_INVALID_REGULAR_EXPRESSION : KAFKA_E_GROUP_ID_NOT_FOUND, 1, q);
        EXPECT(0, 4, heartbeat_request(classic[i]));
    }
    assert_int_equal(rig.written_bytes, written_bytes);
    const struct test_member x = {"g", "x", NULL, 0};
    EXPECT(0, 1, consumer_request(x, "a"));
    EXPECT(KAFKA_E_INCONSISTENT_GROUP_PROTOCOL, 3, join_request(outsider("g"))); /* malformed */
    const struct test_member impostor = {"g", "x", NULL, 2};
    EXPECT(KAFKA_E_UNKNOWN_MEMBER_ID, 4, heartbeat_request(impostor));
    EXPECT(KAFKA_E_UNKNOWN_MEMBER_ID, 1, consumer_request(classic[2], "a"));
}

static void a_classic_member_that_does_not_rejoin_is_expelled(void **state)
{
    (void)state;
    const struct test_member m = form_classic("g", "consumer", "range", ""),
                             x = {"g", "x", NULL, 0};
    EXPECT(0, 1, consumer_request(x, "a"));
    for (unsigned ms = 0; ms < REBALANCE_MS; ms += 5000) {
        EXPECT(KAFKA_E_REBALANCE_IN_PROGRESS, 4, heartbeat_request(m));
        assert_int_equal(commit_error(SUBMIT(7, commit_request(m, "a", 0, 1))->response), 0);
        advance(5000);
    }
    EXPECT(KAFKA_E_UNKNOWN_MEMBER_ID, 4, heartbeat_request(m));
}

static void a_classic_member_gets_only_topics_that_it_may_read(void **state)
{
    (void)state;
    const struct test_member x = {"g", "x", NULL, 0};
    struct test_member m = outsider("g");
    EXPECT(0, 1, consumer_request(x, "b"));
    rig.forbidden = "a";
    const struct kafka_sync_group_response *r =
        SUBMIT(5, sync_request(&m, SUBMIT(3, classic_join(m, 0))->response))->response;
    assert_int_equal(decode_assignment(r->assignment), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(members_change_their_protocol_one_by_one),
        RIG_TEST(a_refused_member_leaves_the_group_as_it_was),
        RIG_TEST(a_classic_member_that_does_not_rejoin_is_expelled),
        RIG_TEST(a_classic_member_gets_only_topics_that_it_may_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
