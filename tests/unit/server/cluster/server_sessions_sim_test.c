/* The sessions that AssumeRole issues on a simulated node: their duration, policies and jobs. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#include "server/access/session_token.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"

enum { HOUR_S = 3600, ROLE_LIMIT_S = 4 * HOUR_S };

#define ALLOW(action) \
    "{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"" action "\",\"Resource\":\"*\"}}"
#define POLICY_ARN "arn:aws:iam::000000000000:policy/"

static unsigned feature_level;

static void tune(struct settings *s, unsigned node)
{
    auth_on(s, node);
    s->test_features = feature_level;
}

static struct lane *first_lane(struct world *w)
{
    return w->nodes[0].node->shared.lanes[0];
}

/* ---- requests, as the AWS endpoint sends them for a caller ---- */

struct control_exchange {
    struct lane *lane;
    const struct caller *caller;
    uint8_t kind;
    struct out_buffer request;
    struct got reply;
};

static void on_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct control_exchange *x = arg;
    x->reply = (struct got){.kind = kind, .message = xmalloc(len + 1), .len = len};
    memcpy(x->reply.message, message, len);
}

static void send_request(void *arg)
{
    struct control_exchange *x = arg;
    lane_control(x->lane, x->kind, x->request.data, x->request.len,
                 &(struct control_as){.caller = x->caller}, on_reply, x);
}

static const struct got *request_as(struct world *w, const struct caller *caller, uint8_t kind,
                                    const ProtobufCMessage *m)
{
    struct control_exchange *x = xmalloc(sizeof *x);
    *x = (struct control_exchange){.lane = first_lane(w), .caller = caller, .kind = kind};
    protobuf_c_message_pack(m, out_room(&x->request, protobuf_c_message_get_packed_size(m)));
    sim_call(x->lane->env, sim_now_ns(w->sim), send_request, x);
    run_ms(w, 500);
    CHECK(x->reply.message != NULL);
    return &x->reply;
}

/* ---- the role and its sessions ---- */

/* Creates the role "app", which may do everything and trusts its account. Returns a user who may
 * assume it. */
static struct caller open_role(struct world *w)
{
    w->tune = tune;
    world_open(w, 1);
    struct user administrator;
    struct client *admin = sign_in_admin(w, &administrator);
    struct user ann = make_user(admin, "ann");
    set_policy(admin, "assume", ALLOW("sts:AssumeRole"), "ann");
    set_policy(admin, "read", ALLOW("kinesis:GetRecords"), "ann");
    set_policy(admin, "write", ALLOW("kinesis:PutRecord"), NULL);
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.operation = TEXT("CreateRole");
    m.role = TEXT("app");
    m.duration_s = ROLE_LIMIT_S;
    m.document = TEXT("{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"sts:AssumeRole\","
                      "\"Principal\":{\"AWS\":\"arn:aws:iam::000000000000:root\"}}}");
    CHECK(request_code(admin, FRAME_IAM_CHANGE, &m) == 0);
    m.operation = TEXT("PutRolePolicy");
    m.duration_s = 0;
    m.policy = TEXT("all");
    m.document = TEXT(ALLOW("*"));
    CHECK(request_code(admin, FRAME_IAM_CHANGE, &m) == 0);
    Sluice__StreamCreate stream = SLUICE__STREAM_CREATE__INIT;
    stream.name = TEXT("orders");
    stream.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &stream) == 0);
    struct caller caller = {.kind = CALLER_USER, .account = "000000000000", .user = "ann"};
    memcpy(caller.access_key, ann.id, strlen(ann.id));
    return caller;
}

/* `policy` is a document, the ARN of a managed policy, or "". */
static const struct got *request_session(struct world *w, const struct caller *caller,
                                         uint32_t duration_s, const char *policy)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    char *arn = TEXT(policy);
    m.operation = TEXT("AssumeRole");
    m.role = TEXT("arn:aws:iam::000000000000:role/app");
    m.session = TEXT("visit");
    m.duration_s = duration_s;
    if (policy[0] == 'a') {
        m.policy_arns = &arn;
        m.n_policy_arns = 1;
    } else {
        m.document = TEXT(policy);
    }
    return request_as(w, caller, FRAME_IAM_CHANGE, &m.base);
}

/* Returns the caller that the new session's token stands for. */
static struct caller assume_role(struct world *w, const struct caller *caller, uint32_t duration_s,
                                 const char *policy)
{
    const struct got *g = request_session(w, caller, duration_s, policy);
    CHECK(decode(g).code == 0);
    const char *token = sluice__iam_reply__unpack(NULL, g->len, g->message)->credentials->token;
    const struct lane *l = first_lane(w);
    struct caller session = {0};
    char secret[SECRET_MADE + 1];
    CHECK(session_token_open(sealer_keys(l->sealer), l->access, token, strlen(token), &session,
                             secret) == 0);
    return session;
}

static bool is_allowed(struct world *w, const struct caller *caller, const char *action,
                       bool *cacheable)
{
    const struct access_question q = {
        .caller = caller, .action = action, .resource = "*", .now_ms = env_wall_ms(w->env)};
    return access_allows(first_lane(w)->access, &q, cacheable, NULL) == 0;
}

/* ---- test cases ---- */

STORY(a_session_can_renew_itself_for_only_an_hour)
{
    const struct caller user = open_role(w), session = assume_role(w, &user, ROLE_LIMIT_S, "");
    CHECK(decode(request_session(w, &user, ROLE_LIMIT_S + 1, "")).code == SLUICE_E_INVALID);
    CHECK(decode(request_session(w, &session, HOUR_S + 1, "")).code == SLUICE_E_INVALID);
    CHECK(decode(request_session(w, &session, HOUR_S, "")).code == 0);
}

/* A connection that cached it would keep it after the session has expired. */
STORY(the_permission_of_a_session_is_never_cached)
{
    const struct caller user = open_role(w), session = assume_role(w, &user, HOUR_S, "");
    bool cacheable;
    CHECK(is_allowed(w, &user, "kinesis:GetRecords", &cacheable) && cacheable);
    CHECK(is_allowed(w, &session, "kinesis:GetRecords", &cacheable) && !cacheable);
}

static void check_own_policies(struct world *w, size_t n_stored)
{
    static const char *const policies[] = {POLICY_ARN "read", POLICY_ARN "write",
                                           ALLOW("kinesis:GetRecords"), ALLOW("kinesis:PutRecord")};
    const struct caller user = open_role(w);
    struct caller sessions[ARRAY_LEN(policies)];
    for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
        sessions[i] = assume_role(w, &user, HOUR_S, policies[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
        CHECK(is_allowed(w, &sessions[i], "kinesis:GetRecords", NULL) == (i % 2 == 0));
        CHECK(is_allowed(w, &sessions[i], "kinesis:PutRecord", NULL) == (i % 2 == 1));
    }
    CHECK(role_find(first_lane(w)->access, user.account, "app")->n_session_policies == n_stored);
}

STORY(each_session_has_its_own_policies)
{
    check_own_policies(w, 0);
}

STORY(an_older_feature_level_stores_session_policies)
{
    feature_level = FEATURE_LEVEL_CARRIED_POLICIES - 1;
    check_own_policies(w, 4);
}

STORY(a_session_policy_lasts_as_long_as_its_longest_session)
{
    feature_level = FEATURE_LEVEL_CARRIED_POLICIES - 1;
    const struct caller user = open_role(w);
    assume_role(w, &user, HOUR_S, POLICY_ARN "read");
    const struct caller longest = assume_role(w, &user, ROLE_LIMIT_S, POLICY_ARN "read");
    assume_role(w, &user, HOUR_S, POLICY_ARN "read");
    const int64_t later_ms = (ROLE_LIMIT_S - 60) * INT64_C(1000);
    sim_host_set_clock(w->nodes[0].host, later_ms, 0);
    sim_host_set_clock(w->clients, later_ms, 0);
    assume_role(w, &user, HOUR_S, POLICY_ARN "write"); /* this removes expired policies */
    CHECK(is_allowed(w, &longest, "kinesis:GetRecords", NULL));
    run_ms(w, 60000);
    CHECK(!is_allowed(w, &longest, "kinesis:GetRecords", NULL));
}

static int create_query_without_role(struct world *w, const struct caller *caller)
{
    Sluice__QueryInput input = SLUICE__QUERY_INPUT__INIT, *inputs = &input;
    input.stream = TEXT("orders");
    Sluice__Query query = SLUICE__QUERY__INIT;
    query.text = TEXT("x");
    query.inputs = &inputs;
    query.n_inputs = 1;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = TEXT("counts");
    job.query = &query;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.job = &job;
    return decode(request_as(w, caller, FRAME_JOB_CHANGE, &m.base)).code;
}

/* The job would have all permissions of the role, without the session's policy. */
STORY(a_session_with_a_policy_cannot_pass_its_role_to_a_job_implicitly)
{
    const struct caller user = open_role(w);
    const struct caller restricted = assume_role(w, &user, HOUR_S, ALLOW("*"));
    const struct caller unrestricted = assume_role(w, &user, HOUR_S, "");
    CHECK(create_query_without_role(w, &restricted) == SLUICE_E_DENIED);
    CHECK(create_query_without_role(w, &unrestricted) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_session_can_renew_itself_for_only_an_hour),
        cmocka_unit_test(the_permission_of_a_session_is_never_cached),
        cmocka_unit_test(each_session_has_its_own_policies),
        cmocka_unit_test(an_older_feature_level_stores_session_policies),
        cmocka_unit_test(a_session_policy_lasts_as_long_as_its_longest_session),
        cmocka_unit_test(a_session_with_a_policy_cannot_pass_its_role_to_a_job_implicitly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
