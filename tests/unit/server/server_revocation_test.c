/* Policies that do not parse, deleted principals, and the reserve. In the policies here, ' stands
 * for JSON's quote. */
#include "tests/unit/server/server_access_fixture.h"

#include "server/policy/policy.h"
#include "server/policy/policy_retire.h"
#include "server/state/controller_machine_impl.h"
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unreadable_policy_keeps_its_denials),
        cmocka_unit_test(every_spelling_of_a_principal_is_retired),
        cmocka_unit_test(trust_ends_with_the_deletion_or_the_upgrade),
        cmocka_unit_test(each_tier_adds_an_eighth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
