/* Policies that do not parse, deleted principals, and the reserve. In the policies here, ' stands
 * for JSON's quote. */
#include "tests/unit/server/server_access_fixture.h"

#include "server/access/role.h"
#include "server/access/ticket.h"
#include "server/policy/policy.h"
#include "server/policy/policy_retire.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/accounts/freed_names.h"
#include "storage/env_tls.h"
#include "tests/unit/golden.h"
#include "tests/unit/server/server_machine_fixture.h"

#define ANN ":iam::" OWN ":user/ann"
#define ALLOW(principals) "{'Statement':[{'Principal':{'AWS':" principals "},'Effect':'Allow'}]}"
#define DENY(elements) "{'Statement':{'Effect':'Deny'," elements "}}"

static char *unquote(const char *text)
{
    char *json = xstrdup(text);
    for (char *p = json; (p = strchr(p, '\'')) != NULL;) {
        *p = '"';
    }
    return json;
}

static void an_unreadable_policy_keeps_its_denials(void **state)
{
    (void)state;
    static const struct {
        const char *policy;
        bool denies;
    } cases[] = {{DENY("'Action':'kinesis:Get*','Condition':{'Unknown':{}}"), true},
                 {DENY("'Action':'kinesis:Put*','Condition':{'Unknown':{}}"), false},
                 {DENY("'NotPrincipal':{'AWS':'arn:aws" ANN "'}"), false},
                 {DENY("'Principal':{'CanonicalUser':'x'}"), true},
                 {"{'Statement':{'Effect':'Deny'", true},
                 {"{'Statement':{'Effect':'Allow','Sid':'NoDeny'}}", false}};
    const struct policy_request r = {.action = "kinesis:GetRecords",
                                     .resource = "*",
                                     .principal = "arn:aws" ANN,
                                     .account = OWN};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char *json = unquote(cases[i].policy);
        struct map_resource stored;
        map_resource_make(&stored, NULL, 0, json);
        const struct policy *p = map_resource_policy(&stored);
        assert_int_equal(p != NULL ? policy_judge(p, &r, NULL) : POLICY_SILENT,
                         cases[i].denies ? POLICY_DENIES : POLICY_SILENT);
        map_resource_unref(&stored);
        free(json);
    }
}

static bool is_ann_or_r(const void *arg, bool role, const char *account, const char *name)
{
    (void)arg;
    return strcmp(account, OWN) == 0 && strcmp(name, role ? "r" : "ann") == 0;
}

static void every_spelling_of_a_principal_is_retired(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {ALLOW("['*', 'arn:aws-cn" ANN "']"), ALLOW("['*', 'deleted-cn" ANN "']")},
        {ALLOW("['\\u0061rn:aws" ANN "','arn:aws" ANN "']"),
         ALLOW("[     'deleted" ANN "','deleted" ANN "']")},
        {ALLOW("'arn:aws:iam::" OWN ":role\\/path\\/r'"),
         ALLOW("'deleted:iam::" OWN ":role\\/path\\/r'")},
        {ALLOW("'arn:aws:sts::" OWN ":assumed-role/r/s'"),
         ALLOW("'deleted:sts::" OWN ":assumed-role/r/s'")},
        {DENY("'Sid':'\\'}','NotPrincipal':{'AWS':'arn:aws" ANN "'}"),
         DENY("'Sid':'\\'}','NotPrincipal':{'AWS':'deleted" ANN "'}")},
        {"{'Id':12,'Statement':{'Effect':'Allow','Principal':{'AWS':'arn:aws" ANN "'}}}",
         "{'Id':12,'Statement':{'Effect':'Allow','Principal':{'AWS':'deleted" ANN "'}}}"},
        {DENY("'Principal':{'AWS':'arn:aws" ANN "'}"), NULL},
        {ALLOW("['arn:aws" ANN "a','arn:aws:iam::" OTHER ":user/ann']"), NULL},
        {ALLOW("'arn:aws:iam::" OWN ":role/ann'"), NULL}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char *json = unquote(cases[i][0]), *expected = unquote(cases[i][cases[i][1] != NULL]);
        for (size_t n = 0; n < strlen(json); n++) {
            char *cut = memcpy(xcalloc(n + 1, 1), json, n);
            policy_retire_principals(cut, is_ann_or_r, NULL);
            assert_int_equal(strlen(cut), n);
            free(cut);
        }
        assert_int_equal(policy_retire_principals(json, is_ann_or_r, NULL), cases[i][1] != NULL);
        assert_string_equal(json, expected);
        free(json);
        free(expected);
    }
}

static int apply(struct controller_machine *m, const struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    controller_entry_encode(e, &out);
    assert_int_equal(controller_machine_apply(m, m->index + 1, out.data, out.len, &r), 0);
    free(out.data);
    return r.code;
}

/* Applies the golden entries at a feature level, below 15 without their reserve. */
static struct controller_machine *apply_golden_entries(unsigned level)
{
    uint8_t bytes[1024];
    size_t n = golden_read("server_controller_fuzz.revocation", bytes, sizeof bytes);
    struct controller_machine *m = controller_machine_new();
    for (size_t at = 1; at < n; at += 2u + get_u16(bytes + at)) {
        struct controller_entry e;
        struct out_buffer out = {0};
        assert_int_equal(controller_entry_decode(&e, bytes + at + 2, get_u16(bytes + at)), 0);
        controller_entry_encode(&e, &out);
        assert_memory_equal(out.data, bytes + at + 2, out.len);
        free(out.data);
        e.level = level;
        if (level < 15 && e.reserve != RESERVE_NONE) {
            assert_int_equal(apply(m, &e), SLUICE_E_NOT_SUPPORTED);
            e.reserve = RESERVE_NONE;
        }
        assert_int_equal(apply(m, &e), 0);
        controller_entry_deinit(&e);
    }
    return m;
}

static bool role_contains(struct controller_machine **m, const char *text)
{
    machine_through_snapshot(m, 1);
    const struct access_object *o = access_state_find((*m)->access, ACCESS_ROLE, OWN, "r");
    return memmem(o->body, o->n, text, strlen(text)) != NULL;
}

static void trust_ends_with_the_deletion_or_the_upgrade(void **state)
{
    (void)state;
    struct controller_machine *m = apply_golden_entries(15);
    assert_true(role_contains(&m, "deleted" ANN));
    controller_machine_free(m);
    m = apply_golden_entries(14);
    assert_true(role_contains(&m, "arn:aws" ANN));
    assert_int_equal(apply(m, &(struct controller_entry){.kind = CONTROLLER_LEVEL, .level = 15}),
                     0);
    assert_true(role_contains(&m, "deleted" ANN));
    controller_machine_free(m);
}

static void each_tier_adds_an_eighth(void **state)
{
    (void)state;
    static const uint8_t body[32 << 10];
    struct controller_machine *m = apply_golden_entries(15);
    struct controller_entry e = {
        .kind = CONTROLLER_JOB,
        .access = {.type = ACCESS_JOB, .account = OWN, .body = body, .n = sizeof body}};
    const struct resource_change change = {.policy_op = POLICY_SET, .policy = "1"};
    for (unsigned tier = 0; tier <= RESERVE_ALL; tier++) {
        e.reserve = tier;
        do {
            snprintf(e.access.name, sizeof e.access.name, "delivery:%u", (unsigned)m->index);
        } while (apply(m, &e) == 0);
        assert_int_equal(m->jobs->n, 192 + 24 * tier);
        struct map_resource last = {0}, excess = {0};
        m->resource_bytes = ((64 + 8 * tier) << 20) - 1;
        assert_int_equal(machine_resource_change(m, &last, &change), 0);
        assert_int_equal(machine_resource_change(m, &excess, &change), SLUICE_E_LIMIT);
        map_resource_unref(&last);
    }
    machine_through_snapshot(&m, 4 << 20);
    controller_machine_free(m);
}

/* Stores a message. NULL deletes the object. */
static void apply_object(struct controller_machine *m, enum access_type type, const char *name,
                         const ProtobufCMessage *message)
{
    uint8_t body[100];
    bool of_jobs = access_type_of_jobs(type);
    const struct access_object *o =
        access_state_find(of_jobs ? m->jobs : m->access, type, OWN, name);
    struct controller_entry e = {.kind = of_jobs ? CONTROLLER_JOB : CONTROLLER_ACCESS,
                                 .access = {.type = type, .account = OWN, .body = body}};
    e.access.known = o != NULL ? o->index : 0;
    e.access.n = message != NULL ? (uint32_t)protobuf_c_message_pack(message, body) : 0;
    snprintf(e.access.name, sizeof e.access.name, "%s", name);
    assert_int_equal(apply(m, &e), 0);
}

static void create_and_delete_user(struct controller_machine *m, const char *name)
{
    Sluice__UserInfo user = SLUICE__USER_INFO__INIT;
    user.created_ms = 1;
    apply_object(m, ACCESS_USER, name, &user.base);
    apply_object(m, ACCESS_USER, name, NULL);
}

static bool is_golden(const struct access_state *s, enum access_type type, const char *name,
                      const char *file)
{
    uint8_t bytes[100];
    size_t n = golden_read(file, bytes, sizeof bytes);
    const struct access_object *o = access_state_find(s, type, OWN, name);
    return o != NULL && o->n == n && memcmp(o->body, bytes, n) == 0;
}

static void ownership_and_authorship_end_with_their_user(void **state)
{
    (void)state;
    Sluice__Caller ann = SLUICE__CALLER__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Connection connection = SLUICE__CONNECTION__INIT;
    ann.kind = CALLER_USER;
    ann.account = (char[]){OWN};
    ann.user = (char[]){"ann"};
    job.name = (char[]){"j"};
    job.owner = connection.author = &ann;
    for (unsigned level = 14; level <= 15; level++) {
        struct controller_machine *m = apply_golden_entries(level);
        apply_object(m, ACCESS_JOB, "delivery:j", &job.base);
        apply_object(m, ACCESS_CONNECTION, "c", &connection.base);
        for (unsigned same = 0; same <= 1; same++) {
            create_and_delete_user(m, same ? "ann" : "an");
            machine_through_snapshot(&m, 1);
            bool ended = same && level == 15;
            assert_int_equal(is_golden(m->jobs, ACCESS_JOB, "delivery:j", "job_deleted_owner"),
                             ended);
            assert_int_equal(
                is_golden(m->jobs, ACCESS_CONNECTION, "c", "connection_deleted_author"), ended);
        }
        assert_int_equal(freed_names_find(m->access, OWN, "ann"), level == 15 ? 5001 : 0);
        controller_machine_free(m);
    }
}

static void a_name_stays_freed_past_the_limit(void **state)
{
    (void)state;
    struct controller_machine *m = apply_golden_entries(15);
    assert_true(is_golden(m->access, ACCESS_FREED_NAMES, "users", "freed_names"));
    static uint8_t others[FREED_NAMES_BYTES_MAX - 16];
    for (size_t at = 8; at < sizeof others; at += 16) {
        put_u64(others + at, at);
        put_u64(others + at + 8, 6000);
    }
    struct controller_entry e = {.kind = CONTROLLER_ACCESS, .now_ms = 7000};
    assert_null(freed_names_merge(m->access, others, 9, &e.access));
    for (int repeat = 0; repeat < 2; repeat++) {
        uint8_t *body = freed_names_merge(m->access, others, sizeof others, &e.access);
        assert_int_equal(apply(m, &e), 0);
        free(body);
    }
    assert_int_equal(freed_names_find(m->access, OTHER, "ann"), 0);
    create_and_delete_user(m, "bob");
    machine_through_snapshot(&m, 4 << 20);
    assert_int_equal(freed_names_find(m->access, OWN, "bob"), 7000);
    assert_int_equal(freed_names_find(m->access, OWN, "ann"), 5000);
    assert_int_equal(freed_names_find(m->access, OTHER, "ann"), 5000);
    controller_machine_free(m);
}

static struct caller pass_through_ticket(struct access_world *w, const struct caller *caller)
{
    struct ticket ticket;
    struct caller holder;
    const char *err;
    assert_int_equal(ticket_issue(w->ring, NULL, w->env, caller, 2, &ticket, &err), 0);
    assert_int_equal(ticket_open(w->ring, NULL, ticket.id, 1, &holder, ticket.secret), 0);
    return holder;
}

/* A node can receive the deletion and the creation in one step. */
static void connections_and_tickets_end_with_their_user(void **state)
{
    (void)state;
    struct access_world w;
    struct tls_peer peer = {.kind = TLS_PEER_USER, .account = OWN, .user = "ann"};
    struct caller callers[2] = {0};
    char err[ERR_MAX], id[ROLE_USER_ID_SIZE];
    uint8_t body[100];
    begin(&w);
    put(&w, ACCESS_USER, OWN, "ann", "\x20\x01", 2);
    struct access *before = access_make(w.state, w.ring, &own, NULL);
    assert_int_equal(access_by_certificate(before, &peer, &callers[0], err), 0);
    put(&w, ACCESS_USER, OWN, "ann", body, golden_read("user_recreated", body, sizeof body));
    struct access *after = access_make(w.state, w.ring, &own, before);
    peer.issued_ms = 5000;
    assert_int_equal(access_by_certificate(after, &peer, &callers[1], err),
                     SLUICE_E_UNAUTHENTICATED);
    peer.issued_ms++;
    assert_int_equal(access_by_certificate(after, &peer, &callers[1], err), 0);
    for (unsigned is_new = 0; is_new <= 1; is_new++) {
        const struct caller holder = pass_through_ticket(&w, &callers[is_new]);
        const struct access_question q = {
            .caller = &holder, .action = "kinesis:GetRecords", .resource = "*"};
        assert_int_equal(access_still(after, &callers[is_new]), is_new);
        assert_int_equal(access_still(after, &holder), is_new);
        assert_int_equal(access_still(before, &holder), !is_new);
        assert_int_equal(access_denies(after, &q, err), is_new ? 0 : SLUICE_E_DENIED);
        assert_string_equal(role_format_caller_id(id, &holder), is_new ? "ann#5000" : "ann");
    }
    access_unref(before);
    access_unref(after);
    end(&w);
}

static void the_upgrade_ends_the_jobs_of_a_reused_name(void **state)
{
    (void)state;
    static const struct {
        const char *user;
        uint64_t created_ms;
        enum caller_kind expected;
    } cases[] = {{"bob", 9, CALLER_USER}, {"bob", 10, CALLER_NOBODY}, {"admin", 10, CALLER_USER}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct controller_machine *m = apply_golden_entries(15);
        Sluice__UserInfo user = SLUICE__USER_INFO__INIT;
        Sluice__Caller owner = SLUICE__CALLER__INIT;
        Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
        user.created_ms = cases[i].created_ms;
        owner.kind = CALLER_USER;
        owner.account = (char[]){OWN};
        owner.user = (char *)(uintptr_t)cases[i].user;
        job.owner = &owner;
        job.updated_ms = 9;
        apply_object(m, ACCESS_USER, owner.user, &user.base);
        apply_object(m, ACCESS_JOB, "mapping:m", &job.base);
        const struct controller_entry upgrade = {.kind = CONTROLLER_LEVEL, .level = 16};
        assert_int_equal(apply(m, &upgrade), 0);
        const struct access_object *o = m->jobs->objects;
        Sluice__JobInfo *stored = sluice__job_info__unpack(NULL, o->n, o->body);
        assert_int_equal(stored->owner->kind, cases[i].expected);
        sluice__job_info__free_unpacked(stored, NULL);
        controller_machine_free(m);
    }
}

static void holders_and_strict_sources_are_stored(void **state)
{
    (void)state;
    uint8_t bytes[100];
    struct cursor in = {.p = bytes, .left = golden_read("access_holder", bytes, sizeof bytes)};
    struct controller_entry e = {.kind = CONTROLLER_ACCESS};
    for (size_t n = 0; n < in.left; n++) {
        assert_false(
            access_entry_decode(&e.access, &(struct cursor){.p = bytes, .left = n}, false));
    }
    assert_true(access_entry_decode(&e.access, &in, false));
    struct controller_machine *m = apply_golden_entries(15);
    assert_int_equal(apply(m, &e), SLUICE_E_NOT_SUPPORTED);
    controller_machine_free(m);
    m = apply_golden_entries(16);
    assert_int_equal(apply(m, &e), 0);
    e.access.known = m->index;
    e.access.holder[0] = '\0';
    assert_int_equal(apply(m, &e), 0);
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.strict_sources = true;
    apply_object(m, ACCESS_JOB, "mapping:m", &job.base);
    machine_through_snapshot(&m, 1);
    assert_string_equal(access_state_find(m->access, ACCESS_POLICY, OWN, "p")->holder, "ann");
    assert_true(is_golden(m->jobs, ACCESS_JOB, "mapping:m", "job_strict_sources"));
    controller_machine_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unreadable_policy_keeps_its_denials),
        cmocka_unit_test(every_spelling_of_a_principal_is_retired),
        cmocka_unit_test(trust_ends_with_the_deletion_or_the_upgrade),
        cmocka_unit_test(each_tier_adds_an_eighth),
        cmocka_unit_test(the_upgrade_ends_the_jobs_of_a_reused_name),
        cmocka_unit_test(holders_and_strict_sources_are_stored),
        cmocka_unit_test(ownership_and_authorship_end_with_their_user),
        cmocka_unit_test(a_name_stays_freed_past_the_limit),
        cmocka_unit_test(connections_and_tickets_end_with_their_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
