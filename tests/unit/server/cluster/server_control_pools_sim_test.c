/* Ann exhausts each pool of the controller, and the disk, while others keep working. Bob is in her
 * account, and Eve in another. Most cases shrink the pool first. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/control/controller_pools.h"
#undef node_up
#include "server/application/job_gather.h"
#include "server/control/lane_control.h"

#define OWN "000000000000"
#define STATEMENT(effect, action) \
    "{\"Effect\":\"" effect "\",\"Action\":\"" action "\",\"Resource\":\"*\"}"
#define EVERYTHING "{\"Statement\":" STATEMENT("Allow", "*") "}"
#define NOTHING "{\"Statement\":" STATEMENT("Deny", "*") "}"
#define TEAM \
    "{\"Statement\":[" STATEMENT("Allow", "*") "," STATEMENT("Deny", "iam:AttachUserPolicy") "]}"

static const struct caller ann = {.kind = CALLER_USER, .account = OWN, .user = "ann"};
static const struct caller bob = {.kind = CALLER_USER, .account = OWN, .user = "bob"};
static const struct caller eve = {.kind = CALLER_USER, .account = "111111111111", .user = "eve"};
static const struct caller root = {.kind = CALLER_USER, .account = OWN, .user = "root"};
static const struct caller setup = {.kind = CALLER_NODE, .node = 1};

static struct world *world;
static size_t n_users = 4;                 /* of root, Ann, Bob and Eve */
static unsigned front, n_replies, n_names; /* front: the node that gets the requests */

static struct node *front_node(void)
{
    return world->nodes[front].node;
}

static struct controller_pools *pools(void)
{
    return front_node()->controller->pools;
}

/* ---- requests ---- */

struct pool_request {
    const struct caller *caller;
    uint8_t kind;
    struct out_buffer message;
    unsigned position; /* among all replies; 0: there is none yet */
    int code;
    const char *error;
};

static void on_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct pool_request *r = arg;
    r->position = ++n_replies;
    if (kind == FRAME_ERROR) {
        const Sluice__Error *e = sluice__error__unpack(NULL, len, message);
        r->code = (int)e->code;
        r->error = e->message;
    }
}

static void start_request(void *arg)
{
    struct pool_request *r = arg;
    lane_control(front_node()->shared.lanes[0], r->kind, r->message.data, r->message.len,
                 &(struct control_as){.caller = r->caller}, on_reply, r);
}

static struct pool_request *send_as(const struct caller *caller, uint8_t kind, const void *m)
{
    struct pool_request *r = xmalloc(sizeof *r);
    *r = (struct pool_request){.caller = caller, .kind = kind, .error = ""};
    protobuf_c_message_pack(m, out_room(&r->message, protobuf_c_message_get_packed_size(m)));
    sim_call(front_node()->shared.env, sim_now_ns(world->sim), start_request, r);
    return r;
}

static int await_code(const struct pool_request *r)
{
    for (unsigned i = 0; r->position == 0; i++) {
        CHECK(i < 3000);
        run_ms(world, 5);
    }
    return r->code;
}

static bool succeeds(const struct pool_request *r)
{
    if (await_code(r) != 0) {
        printf("%s: %s\n", r->caller->user, r->error);
    }
    return r->code == 0;
}

static char *new_name(const char *prefix)
{
    static char name[32];
    snprintf(name, sizeof name, "%s%04u", prefix, n_names++);
    return name;
}

static struct pool_request *create(const struct caller *who, const char *name, uint32_t shards)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT(name);
    m.shards = shards;
    return send_as(who, FRAME_STREAM_CREATE, &m);
}

static struct pool_request *add_stream(const struct caller *who)
{
    return create(who, new_name(who->user), 1);
}

static struct pool_request *add_application(const struct caller *who)
{
    return create(who, new_name("@a"), 1);
}

static struct pool_request *double_shards(const struct caller *who)
{
    run_ms(world, 5000);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = TEXT(who->user);
    m.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
    m.target = 2 * cluster_map_stream(front_node()->map, who->account, who->user)->n_open;
    return send_as(who, FRAME_STREAM_RESHARD, &m);
}

static struct pool_request *add_tag(const struct caller *who)
{
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags = &tag;
    tag.key = new_name("t");
    Sluice__ResourceChange m = SLUICE__RESOURCE_CHANGE__INIT;
    m.stream = TEXT(who->user);
    m.tags = &tags;
    m.n_tags = 1;
    return send_as(who, FRAME_RESOURCE_CHANGE, &m);
}

static struct pool_request *put_policy(const struct caller *who, const char *document)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__POLICY_SET;
    m.policy = new_name("p");
    m.document = TEXT(document);
    return send_as(who, FRAME_ACCESS_CHANGE, &m);
}

static struct pool_request *add_policy(const struct caller *who)
{
    return put_policy(who, EVERYTHING);
}

static struct pool_request *add_job(const struct caller *who)
{
    Sluice__QueryInput input = SLUICE__QUERY_INPUT__INIT, *inputs = &input;
    input.stream = TEXT(who->user);
    Sluice__Query query = SLUICE__QUERY__INIT;
    query.text = TEXT("x");
    query.inputs = &inputs;
    query.n_inputs = 1;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = new_name("q");
    job.query = &query;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.job = &job;
    return send_as(who, FRAME_JOB_CHANGE, &m);
}

static struct pool_request *add_connection(const struct caller *who)
{
    Sluice__Connection connection = SLUICE__CONNECTION__INIT;
    connection.name = new_name("c");
    connection.kind = SLUICE__CONNECTION__KIND__HTTP;
    connection.address = TEXT("https://127.0.0.1");
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    m.connection = &connection;
    return send_as(who, FRAME_CONNECTION_CHANGE, &m);
}

static struct pool_request *add_key(const struct caller *who)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.description = TEXT("ten bytes.");
    return send_as(who, FRAME_KEY_CHANGE, &m);
}

static struct pool_request *change_key(const struct caller *who, Sluice__KeyChange__Kind kind,
                                       const char *alias)
{
    const struct cluster_key *k = front_node()->map->keys->keys;
    while (strcmp(k->account, who->account) != 0) {
        k++;
    }
    char id[37];
    key_id_text(k->id, id);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.key = id;
    m.alias = TEXT(alias);
    return send_as(who, FRAME_KEY_CHANGE, &m);
}

static struct pool_request *add_alias(const struct caller *who)
{
    return change_key(who, SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, new_name("alias/a"));
}

static struct pool_request *rotate_key(const struct caller *who)
{
    return change_key(who, SLUICE__KEY_CHANGE__KIND__ROTATE, "");
}

static struct pool_request *describe(const struct caller *who)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = TEXT(who->user);
    return send_as(who, FRAME_STREAM_DESCRIBE, &m);
}

/* Gives each user a stream of their name, and a key. */
static void open_teams(struct world *w, unsigned nodes)
{
    static const struct caller *const users[] = {&root, &ann, &bob, &eve};
    static const Sluice__AccessChange__Kind steps[] = {SLUICE__ACCESS_CHANGE__KIND__USER_CREATE,
                                                       SLUICE__ACCESS_CHANGE__KIND__POLICY_SET,
                                                       SLUICE__ACCESS_CHANGE__KIND__ATTACH};
    world = w;
    world_open(w, nodes);
    run_ms(w, 3000);
    for (size_t i = 0; i < n_users; i++) {
        for (size_t k = 0; k < ARRAY_LEN(steps); k++) {
            Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
            m.kind = steps[k];
            m.account = TEXT(users[i]->account);
            m.user = m.policy = TEXT(users[i]->user);
            m.document = TEXT(users[i] == &root ? EVERYTHING : TEAM);
            CHECK(succeeds(send_as(&setup, FRAME_ACCESS_CHANGE, &m)));
        }
        run_ms(w, 200);
        CHECK(succeeds(create(users[i], users[i]->user, 1)) && succeeds(add_key(users[i])));
    }
}

static void open_node(struct world *w)
{
    w->tune = auth_on;
    open_teams(w, 1);
}

/* ---- the state ---- */

static const struct state_pool_case {
    enum state_pool pool;
    unsigned limit;
    struct pool_request *(*add)(const struct caller *who);
    const struct caller *other;
} state_cases[] =
    {
        {STATE_STREAMS, 32, add_stream, &bob},     {STATE_STREAMS, 32, add_application, &bob},
        {STATE_SHARDS, 32, add_stream, &bob},      {STATE_SHARDS, 32, double_shards, &bob},
        {STATE_STREAM_BYTES, 200, add_tag, &bob},  {STATE_IAM_OBJECTS, 32, add_policy, &eve},
        {STATE_IAM_BYTES, 4000, add_policy, &eve}, {STATE_JOBS, 16, add_job, &bob},
        {STATE_JOB_BYTES, 2000, add_job, &bob},    {STATE_CONNECTIONS, 16, add_connection, &eve},
        {STATE_KEYS, 32, add_key, &eve},           {STATE_KEY_BYTES, 320, add_key, &eve},
        {STATE_KEY_ALIASES, 16, add_alias, &eve},  {STATE_KEY_MATERIALS, 18, rotate_key, &eve},
},
  *state_case;

static void exhaust(const struct state_pool_case *x)
{
    struct fair_pool *pool = &pools()->state.pools[x->pool];
    pool->limit = x->limit;
    const struct pool_request *r;
    unsigned n = 0;
    while (succeeds(r = x->add(&ann))) {
        CHECK(++n < x->limit);
    }
    CHECK(n > 1 && r->code == SLUICE_E_LIMIT && strstr(r->error, pool->name) != NULL);
    CHECK(pool->refusals == 1 && pool->used < pool->limit);
}

static void run_state_case(struct world *w)
{
    open_node(w);
    exhaust(state_case);
    CHECK(succeeds(state_case->add(state_case->other)));
    pools()->state.pools[state_case->pool].limit = 1;
    CHECK(await_code(state_case->add(state_case->other)) == SLUICE_E_LIMIT);
    CHECK(succeeds(state_case->add(&root)));
}

static void each_part_of_the_state_is_shared(void **state)
{
    (void)state;
    for (state_case = state_cases; state_case < state_cases + ARRAY_LEN(state_cases);
         state_case++) {
        assert_true(story_holds(run_state_case, 1));
    }
}

/* The lowered limits apply only to shares, so the state machine refuses nothing. */
STORY(a_user_without_competitors_has_no_share)
{
    n_users = 2;
    open_node(w);
    for (size_t i = 0; i < ARRAY_LEN(state_cases); i++) {
        const enum state_pool pool = state_cases[i].pool;
        if (pool != STATE_JOB_BYTES && pool != STATE_IAM_BYTES) {
            pools()->state.pools[pool].limit = 1;
            CHECK(succeeds(state_cases[i].add(&ann)));
        }
    }
    run_ms(w, 3000);
    CHECK(pools()->state.pools[STATE_STREAMS].refusals == 0);
}

static void run_first_user_case(struct world *w)
{
    n_users = 3;
    open_node(w);
    exhaust(state_case);
    const struct fair_pool *pool = &pools()->state.pools[state_case->pool];
    CHECK(pool->used > pool->limit * 15 / 16);
    CHECK(succeeds(state_case->add(&bob)) && succeeds(state_case->add(&root)));
    CHECK(await_code(state_case->add(&ann)) == SLUICE_E_LIMIT);
}

static struct pool_request *add_denial(const struct caller *who)
{
    return put_policy(who, NOTHING);
}

static void a_user_without_competitors_leaves_enough_for_the_first(void **state)
{
    (void)state;
    static const struct state_pool_case cases[] = {{STATE_JOB_BYTES, 9000, add_job, NULL},
                                                   {STATE_JOB_BYTES, 9000, add_connection, NULL},
                                                   {STATE_IAM_BYTES, 9000, add_policy, NULL}};
    for (state_case = cases; state_case < cases + ARRAY_LEN(cases); state_case++) {
        assert_true(story_holds(run_first_user_case, 1));
    }
}

STORY(denials_do_not_fill_what_others_have_left)
{
    n_users = 3;
    open_node(w);
    for (unsigned i = 0; i < 40; i++) {
        CHECK(succeeds(add_policy(&root)));
    }
    exhaust(&(struct state_pool_case){STATE_IAM_BYTES, 12000, add_denial, NULL});
    CHECK(succeeds(add_policy(&bob)));
}

STORY(one_account_divides_only_the_pools_that_colleagues_use)
{
    n_users = 3;
    open_node(w);
    struct fair_pool *all = pools()->state.pools;
    exhaust(&(struct state_pool_case){STATE_STREAMS, 34, add_stream, NULL});
    CHECK(all[STATE_STREAMS].used == 2 + 28 && succeeds(add_stream(&bob)));
    all[STATE_KEYS].limit = all[STATE_JOBS].limit = 1;
    CHECK(succeeds(add_key(&ann)) && succeeds(add_job(&ann)) && succeeds(add_job(&ann)));
}

STORY(a_burst_gets_no_more_than_the_share_and_deleting_frees_it)
{
    open_node(w);
    pools()->state.pools[STATE_STREAMS].limit = 33;
    struct pool_request *burst[40];
    unsigned created = 0;
    for (size_t i = 0; i < ARRAY_LEN(burst); i++) {
        burst[i] = add_stream(&ann);
    }
    for (size_t i = 0; i < ARRAY_LEN(burst); i++) {
        created += await_code(burst[i]) == 0;
    }
    CHECK(1 + created == (32 * 7 / 8 - 2) * 7 / 8);
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = TEXT("ann");
    CHECK(succeeds(send_as(&ann, FRAME_STREAM_DELETE, &m)) && succeeds(add_stream(&ann)));
}

STORY(an_account_without_a_share_can_revoke_access)
{
    open_node(w);
    exhaust(&(struct state_pool_case){STATE_IAM_BYTES, 4000, add_policy, NULL});
    CHECK(succeeds(put_policy(&ann, NOTHING)));
    while (succeeds(put_policy(&ann, NOTHING))) {
        CHECK(n_names < 100);
    }
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE;
    m.user = TEXT("bob");
    CHECK(succeeds(send_as(&ann, FRAME_ACCESS_CHANGE, &m)) && succeeds(add_policy(&eve)));
}

STORY(the_internal_streams_of_jobs_count_for_their_owner)
{
    open_node(w);
    struct fair_pool *streams = &pools()->state.pools[STATE_STREAMS];
    streams->limit = 32;
    for (unsigned i = 0; i < 32; i++) {
        CHECK(succeeds(add_job(&ann)));
    }
    run_ms(w, 3000);
    CHECK(streams->refusals > 0 && succeeds(add_stream(&eve)));
}

/* ---- calls ---- */

/* Sends n of Ann's requests, and then Bob's, which must get its reply before `overtaken` of them.
 * Returns Ann's last. */
static struct pool_request *flood(struct pool_request *(*send)(const struct caller *who),
                                  unsigned n, unsigned overtaken)
{
    const unsigned before = n_replies;
    struct pool_request *last = NULL;
    for (unsigned i = 0; i < n; i++) {
        last = send(&ann);
    }
    const struct pool_request *other = send(&bob);
    CHECK(succeeds(other) && other->position - before <= n + 1 - overtaken);
    return last;
}

STORY(changes_take_turns)
{
    open_node(w);
    CHECK(succeeds(flood(add_policy, 100, 90)));
    pools()->calls.limit = 32;
    const struct pool_request *refused = flood(add_policy, 40, 0);
    CHECK(await_code(refused) == SLUICE_E_BUSY &&
          strstr(refused->error, "controller_calls") != NULL);
    run_ms(w, 5000);
    CHECK(pools()->calls.used == 0);
    pools()->calls.limit = 0;
    CHECK(await_code(describe(&bob)) == SLUICE_E_BUSY && succeeds(describe(&root)));
}

STORY(reads_take_turns)
{
    open_node(w);
    pools()->read_time.limit = 50;
    CHECK(succeeds(flood(describe, 100, 80)) && pools()->read_time.refusals >= 80);
}

STORY(the_reconciler_serves_every_user_in_each_pass)
{
    open_node(w);
    CHECK(succeeds(flood(add_stream, 200, 100)) && pools()->steps.refusals > 0);
}

STORY(a_follower_forwards_the_calls_of_every_user)
{
    open_teams(w, 3);
    front = controller_ready(front_node()->controller) ? 1 : 0;
    CHECK(succeeds(flood(add_policy, CALLS_OF_USER_MAX, CALLS_OF_USER_MAX - 10)));
    run_ms(w, 5000);
    CHECK(pools()->forwards.refusals > 0 && pools()->forwards.used == 0);
}

static void on_gathered(void *arg, const struct job_gather_result *r)
{
    *(unsigned *)arg += !r->busy;
}

static void gather_statuses(void *served)
{
    const uint64_t group = cluster_map_at(front_node()->map, 0)->shards[0].group;
    for (unsigned i = 0; i <= JOB_GATHERS_MAX; i++) {
        const bool last = i == JOB_GATHERS_MAX;
        const struct job_gather_options o = {
            .groups = &group, .n = 1, .caller = last ? &bob : &ann};
        job_gather(front_node()->shared.lanes[0], &o, on_gathered, (unsigned *)served + last);
    }
}

STORY(requests_for_the_status_of_jobs_are_shared)
{
    unsigned served[2] = {0};
    open_node(w);
    sim_call(front_node()->shared.env, sim_now_ns(w->sim), gather_statuses, served);
    run_ms(w, 10000);
    CHECK(served[0] == 49 && served[1] == 1);
}

/* ---- the disk ---- */

static void tune_small_disk(struct settings *s, unsigned node)
{
    auth_on(s, node);
    s->disk_reserve = 4 << 20;
    s->segment_max = 1 << 20;
}

static int put_into(struct client *c, const char *stream)
{
    memcpy(world->stream_id, cluster_map_stream(front_node()->map, OWN, stream)->id, 16);
    run_ms(world, 200);
    return decode(client_await(c, put_send(c, NULL, 0, 1, 100000), 5000)).code;
}

STORY(a_filling_disk_refuses_its_heaviest_user_first)
{
    w->tune = tune_small_disk;
    open_teams(w, 1);
    struct user administrator;
    struct client *c = sign_in_admin(w, &administrator);
    sim_host_set_disk(w->nodes[0].host, &(struct sim_disk){.capacity = 48 << 20});
    unsigned n = 0;
    while (put_into(c, "ann") == 0) {
        n++;
    }
    CHECK(n > 300);
    for (unsigned i = 0; i < 10; i++) {
        CHECK(put_into(c, "bob") == 0 && put_into(c, "ann") == SLUICE_E_NO_SPACE);
    }
    sim_host_set_disk(w->nodes[0].host, &(struct sim_disk){.capacity = 64 << 20});
    run_ms(w, 10000);
    CHECK(put_into(c, "ann") == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_part_of_the_state_is_shared),
        cmocka_unit_test(a_burst_gets_no_more_than_the_share_and_deleting_frees_it),
        cmocka_unit_test(an_account_without_a_share_can_revoke_access),
        cmocka_unit_test(the_internal_streams_of_jobs_count_for_their_owner),
        cmocka_unit_test(changes_take_turns),
        cmocka_unit_test(reads_take_turns),
        cmocka_unit_test(the_reconciler_serves_every_user_in_each_pass),
        cmocka_unit_test(a_follower_forwards_the_calls_of_every_user),
        cmocka_unit_test(requests_for_the_status_of_jobs_are_shared),
        cmocka_unit_test(a_user_without_competitors_has_no_share),
        cmocka_unit_test(a_user_without_competitors_leaves_enough_for_the_first),
        cmocka_unit_test(denials_do_not_fill_what_others_have_left),
        cmocka_unit_test(one_account_divides_only_the_pools_that_colleagues_use),
        cmocka_unit_test(a_filling_disk_refuses_its_heaviest_user_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
