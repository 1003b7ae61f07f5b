/* Random histories of a group, with crashes, lost responses and new coordinators. No partition ever
 * has two owners, and the group converges when the faults end. SEEDS=n runs more seeds. */
#include "server/kafka/groups/consumer.h"
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

enum { CLIENTS = 6, PARTITIONS = 24, STEPS = 400, CALM_STEPS = 100, ALL_TOPICS = 7 };

struct random_client {
    struct test_member member; /* without an id while it is stopped */
    /* The consumer protocol. Sets are bit masks. */
    unsigned topics;
    uint32_t owned[TOPICS], assigned[TOPICS];
    bool send_all, send_owned;
    uint64_t obeyed_ms; /* when it last owned exactly its assignment */
    /* The classic protocol. */
    struct test_operation *waiting;
    bool synced;
    uint64_t paused_until_ms;
};

static struct random_client clients[CLIENTS];
static uint64_t random_state;
static unsigned seed;
static bool faults;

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

static bool fault(unsigned one_in)
{
    return faults && random_below(one_in) == 0;
}

static bool uses_range(void)
{
    return seed % 3 == 0;
}

static bool has_equal_subscriptions(void)
{
    return seed % 2 == 0;
}

static void restart(struct random_client *c, const char *id)
{
    size_t index = (size_t)(c - clients);
    *c = (struct random_client){.member = {"g", id, index < 2 ? topic_names[index] : NULL, 0},
                                .topics = has_equal_subscriptions() ? ALL_TOPICS
                                                                    : 1 + random_below(ALL_TOPICS),
                                .send_all = true};
}

/* ---- the consumer protocol ---- */

static const char *new_id(void)
{
    char *id = arena_alloc(&request_arena, 16);
    snprintf(id, 16, "%u", random_below(INT32_MAX));
    return id;
}

static struct kafka_consumer_group_heartbeat_request *make_heartbeat(const struct random_client *c)
{
    struct kafka_consumer_group_heartbeat_request *q = consumer_request(c->member, NULL);
    NEW_ARRAY(q, subscribed_topic_names, TOPICS);
    NEW_ARRAY(q, topic_partitions, TOPICS);
    int32_t names = 0, lists = 0;
    for (unsigned t = 0; t < TOPICS; t++) {
        q->subscribed_topic_names[names] = topic_names[t];
        names += c->topics >> t & 1;
        int32_t *partitions = NEW_ARRAY(&q->topic_partitions[lists], partitions, PARTITIONS), n = 0;
        for (int32_t p = 0; p < PARTITIONS; p++) {
            partitions[n] = p;
            n += c->owned[t] >> p & 1;
        }
        q->topic_partitions[lists].topic_id[0] = (uint8_t)t;
        q->topic_partitions[lists].n_partitions = n;
        lists += n > 0;
    }
    q->n_subscribed_topic_names = c->send_all ? names : -1;
    q->n_topic_partitions = c->send_all || c->send_owned ? lists : -1;
    q->server_assignor = uses_range() ? "range" : NULL;
    return q;
}

static void send_heartbeat(struct random_client *c)
{
    const struct kafka_consumer_group_heartbeat_response *r =
        SUBMIT(1, make_heartbeat(c))->response;
    c->send_owned = false;
    c->send_all = fault(6); /* the response is lost */
    if (c->send_all) {
        return;
    }
    if (r->error_code != 0) {
        HOLDS(r->error_code == KAFKA_E_UNRELEASED_INSTANCE_ID);
        restart(c, NULL);
        return;
    }
    c->member.generation = r->member_epoch;
    if (r->assignment != NULL) {
        memset(c->assigned, 0, sizeof c->assigned);
        c->send_owned = true;
    }
    for (int32_t i = 0; r->assignment != NULL && i < r->assignment->n_topic_partitions; i++) {
        const struct kafka_consumer_group_heartbeat_response_topic_partitions *list =
            &r->assignment->topic_partitions[i];
        for (int32_t k = 0; k < list->n_partitions; k++) {
            c->assigned[list->topic_id[0]] |= 1u << list->partitions[k];
        }
        c->owned[list->topic_id[0]] |= c->assigned[list->topic_id[0]];
    }
    if (memcmp(c->owned, c->assigned, sizeof c->owned) == 0) {
        c->obeyed_ms = rig.now_ms;
    }
}

static void check_single_owners(void)
{
    for (unsigned t = 0; t < TOPICS; t++) {
        uint32_t seen = 0;
        for (const struct random_client *c = clients; c < clients + CLIENTS; c++) {
            HOLDS((seen & c->owned[t]) == 0);
            seen |= c->owned[t];
        }
    }
}

static void step_consumer(struct random_client *c)
{
    /* A client that may be expelled soon stops, since only fencing protects against it. */
    bool overdue = c->obeyed_ms != 0 && rig.now_ms > c->obeyed_ms + REBALANCE_MS / 2;
    if (c->member.id == NULL || overdue || fault(150)) {
        restart(c, new_id());
    } else if (fault(40)) {
        c->member.generation = c->member.instance_id != NULL ? -2 : -1;
        SUBMIT(1, make_heartbeat(c));
        restart(c, NULL);
    } else if (!has_equal_subscriptions() && fault(30)) {
        c->topics = 1 + random_below(ALL_TOPICS);
        c->send_all = true;
    } else if (!fault(3)) {
        if (!fault(2) && memcmp(c->owned, c->assigned, sizeof c->owned) != 0) {
            memcpy(c->owned, c->assigned, sizeof c->owned);
            c->send_owned = true;
        }
        send_heartbeat(c);
        check_single_owners();
    }
}

static int count_owned(const struct random_client *c, unsigned topics)
{
    int n = 0;
    for (unsigned t = 0; t < TOPICS; t++) {
        n += topics >> t & 1 ? __builtin_popcount(c->owned[t]) : 0;
    }
    return n;
}

/* Every partition has a subscriber as its owner, and no single move would improve the balance. */
static void check_consumers(void)
{
    for (unsigned t = 0; t < TOPICS; t++) {
        uint32_t owned = 0, expected = 0;
        unsigned counted = uses_range() ? 1u << t : ALL_TOPICS;
        for (const struct random_client *c = clients; c < clients + CLIENTS; c++) {
            if ((c->topics >> t & 1) == 0) {
                continue;
            }
            owned |= c->owned[t];
            expected = (1u << rig.partitions[t]) - 1;
            for (const struct random_client *o = clients; o < clients + CLIENTS; o++) {
                HOLDS(o->owned[t] == 0 || count_owned(o, counted) <= count_owned(c, counted) + 1);
            }
        }
        HOLDS(owned == expected);
    }
}

/* ---- the classic protocol ---- */

static void handle_classic_response(struct random_client *c, const struct test_operation *done)
{
    const struct kafka_join_group_response *joined = done->response;
    int error = done->op.error;
    if (error == KAFKA_E_MEMBER_ID_REQUIRED) {
        c->member.id = joined->member_id;
    } else if (error == KAFKA_E_UNKNOWN_MEMBER_ID) {
        restart(c, "");
    } else if (error != 0) {
        HOLDS(error == KAFKA_E_REBALANCE_IN_PROGRESS || error == KAFKA_E_ILLEGAL_GENERATION ||
              error == KAFKA_E_NOT_COORDINATOR);
        c->synced = false;
    } else if (done->op.api->key == KAFKA_API_JOIN_GROUP) {
        /* Member i of n gets the partitions that are i modulo n. */
        struct kafka_sync_group_request *q = sync_request(&c->member, joined);
        uint32_t *masks = arena_alloc(&request_arena, (size_t)q->n_assignments * sizeof *masks);
        for (int32_t i = 0; i < q->n_assignments; i++) {
            for (int32_t p = i; p < PARTITIONS; p += q->n_assignments) {
                masks[i] |= 1u << p;
            }
            q->assignments[i].assignment =
                (struct kafka_bytes){(uint8_t *)&masks[i], sizeof *masks};
        }
        c->waiting = SUBMIT(5, q);
    } else if (done->op.api->key == KAFKA_API_SYNC_GROUP) {
        const struct kafka_sync_group_response *r = done->response;
        HOLDS(r->assignment.len == sizeof c->owned[0]);
        c->owned[0] = get_u32(r->assignment.data);
        c->synced = true;
    }
}

/* Returns the partitions of the clients whose commits are accepted, which must not overlap. */
static uint32_t check_single_committers(void)
{
    uint32_t seen = 0;
    for (const struct random_client *c = clients; c < clients + CLIENTS; c++) {
        if (c->synced && error_of(SUBMIT(8, commit_request(c->member, "a", 0, 1))) == 0) {
            HOLDS((seen & c->owned[0]) == 0);
            seen |= c->owned[0];
        }
    }
    return seen;
}

static void step_classic(struct random_client *c)
{
    const struct test_operation *done = c->waiting;
    if (c->member.id == NULL || fault(200)) {
        restart(c, "");
    } else if (fault(200)) {
        SUBMIT(5, leave_request(c->member));
    } else if (fault(300)) {
        c->paused_until_ms = rig.now_ms + random_below(2 * REBALANCE_MS); /* a pause */
    } else if (faults && rig.now_ms < c->paused_until_ms) {
        check_single_committers();
    } else if (done == NULL || fault(20)) {
        c->waiting = c->synced ? SUBMIT(4, heartbeat_request(c->member))
                               : SUBMIT(9, join_request(c->member));
    } else if (done->response != NULL) {
        c->waiting = NULL;
        handle_classic_response(c, done);
    }
}

static void check_classic(void)
{
    HOLDS(check_single_committers() == (1u << PARTITIONS) - 1);
}

/* ---- histories ---- */

static void run_histories(void (*step)(struct random_client *c), void (*check_converged)(void))
{
    const char *seeds = getenv("SEEDS");
    for (seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : 45); seed++) {
        random_state = seed;
        memset(clients, 0, sizeof clients);
        for (unsigned i = 0; i < STEPS + CALM_STEPS; i++) {
            faults = i < STEPS;
            if (fault(10)) {
                fail_over();
            }
            if (rig.level < FEATURE_LEVEL_KAFKA_GROUP_PAGES && fault(STEPS / 2)) {
                set_level(FEATURE_LEVEL_KAFKA_GROUP_PAGES);
            }
            unsigned topic = random_below(TOPICS);
            if (fault(10) && rig.partitions[topic] < PARTITIONS) {
                set_partitions(topic, rig.partitions[topic] + 1);
            }
            for (unsigned k = 0; k < CLIENTS; k++) {
                step(&clients[k]);
            }
            advance(faults ? random_below(2000) : 1000);
        }
        HOLDS(strcmp(group_state(), "Stable") == 0);
        HOLDS(kafka_group_find(rig.table, "g")->members.n == CLIENTS);
        check_converged();
        advance(KAFKA_CONSUMER_SESSION_MS);
        advance(KAFKA_GROUP_RETENTION_MS);
        HOLDS(rig.table->groups.n == 0);
        close_rig(NULL);
        open_rig_at(seed % 3 == 2 ? FEATURE_LEVEL : FEATURE_LEVEL_KAFKA_GROUP_PAGES - seed % 3);
    }
}

static void consumer_groups_converge_with_single_owners(void **state)
{
    (void)state;
    run_histories(step_consumer, check_consumers);
}

static void classic_groups_converge_with_single_committers(void **state)
{
    (void)state;
    run_histories(step_classic, check_classic);
}

static void the_uniform_assignor_moves_partitions_only_to_a_new_member(void **state)
{
    (void)state;
    enum { COUNT = 53 };
    const struct kafka_member *targets[COUNT] = {0};
    set_partitions(0, COUNT);
    for (unsigned members = 1; members <= COUNT + 1; members++) {
        const struct test_member m = {"g", new_id(), NULL, 0};
        EXPECT(0, 1, consumer_request(m, "a"));
        const struct kafka_group *g = kafka_group_find(rig.table, "g");
        unsigned moved = 0;
        for (int32_t i = 0; i < COUNT; i++) {
            const struct kafka_member *target =
                kafka_consumer_partition(g, cluster_map_at(rig.map, 0)->id, i)->target;
            moved += target != targets[i];
            targets[i] = target;
        }
        assert_int_equal(moved, COUNT / members);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(consumer_groups_converge_with_single_owners),
        RIG_TEST(classic_groups_converge_with_single_committers),
        RIG_TEST(the_uniform_assignor_moves_partitions_only_to_a_new_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
