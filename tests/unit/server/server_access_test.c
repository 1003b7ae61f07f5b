/* Who is who, and who may do what: access keys and certificates, policies of users, resources and private endpoints, accounts; what goes on when users, keys or the vault change. */
#include "tests/unit/server/server_access_fixture.h"

struct user { const char *account, *name, *key, *secret; bool disabled, key_disabled; const char *policies[3]; enum access_type type; };

static void put_user(struct access_world *w, struct user u)
{
    Sluice__UserInfo info = SLUICE__USER_INFO__INIT;
    Sluice__AccessKeyInfo key = SLUICE__ACCESS_KEY_INFO__INIT, *keys[] = {&key};
    uint8_t sealed[64 + KEYRING_BLOB], body[1024];
    info.disabled = u.disabled;
    info.created_ms = 1;
    if (u.key != NULL) {
        size_t n = strlen(u.secret);
        assert_int_equal(keyring_encrypt(w->ring, w->env, w->key.id, (struct crypt_bytes){u.key, strlen(u.key)}, (struct crypt_bytes){u.secret, n}, sealed), 0);
        key.id = TEXT(u.key);
        key.disabled = u.key_disabled;
        key.sealed = (ProtobufCBinaryData){.len = n + KEYRING_BLOB, .data = sealed};
        info.keys = keys;
        info.n_keys = 1;
    }
    info.policies = (char **)(uintptr_t)u.policies;
    while (info.n_policies < ARRAY_LEN(u.policies) && u.policies[info.n_policies] != NULL) {
        info.n_policies++;
    }
    put(w, u.type != 0 ? u.type : ACCESS_USER, u.account, u.name, body, sluice__user_info__pack(&info, body));
}

static void put_policy(struct access_world *w, const char *account, const char *name, const char *text) { put(w, ACCESS_POLICY, account, name, text, strlen(text)); }

/* ---- who is who ---- */

static int by_key(struct access *a, const char *id, struct caller *c, const char **secret) { return access_by_key(a, id, strlen(id), c, secret); }

static void keys_say_who_it_is(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    put_user(&w, (struct user){.account = OWN, .name = "ann", .key = "KEYA", .secret = "secret of ann"});
    put_user(&w, (struct user){.account = OTHER, .name = "ann", .key = "KEYB", .secret = "secret of the other ann"});
    put_user(&w, (struct user){.account = OWN, .name = "bob", .key = "KEYC", .secret = "secret", .disabled = true});
    put_user(&w, (struct user){.account = OWN, .name = "cid", .key = "KEYD", .secret = "secret", .key_disabled = true});
    struct access *a = access_make(w.state, w.ring, &own, NULL);
    struct caller c = {.secure = true};
    const char *secret;
    assert_int_equal(by_key(a, "KEYB", &c, &secret), 0);
    assert_string_equal(secret, "secret of the other ann");
    assert_true(c.kind == CALLER_USER && strcmp(c.account, OTHER) == 0 && strcmp(c.user, "ann") == 0 && strcmp(c.access_key, "KEYB") == 0 && c.secure);
    assert_int_equal(by_key(a, "KEYC", &c, &secret), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(by_key(a, "KEYD", &c, &secret), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(by_key(a, "KEY", &c, &secret), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(by_key(a, "", &c, &secret), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(by_key(NULL, "KEYA", &c, &secret), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(access_by_name(a, OWN, "bob", &c), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(access_by_name(a, OWN, "cid", &c), 0); /* by a certificate */
    assert_true(access_still(a, &c) && c.access_key[0] == '\0');
    assert_int_equal(by_key(a, "KEYA", &c, &secret), 0);
    /* What has not changed is taken over; the key of ann is disabled now. */
    put_user(&w, (struct user){.account = OWN, .name = "ann", .key = "KEYA", .secret = "secret of ann", .key_disabled = true});
    struct access *next = access_make(w.state, w.ring, &own, a);
    assert_true(access_still(a, &c) && !access_still(next, &c));
    assert_int_equal(by_key(next, "KEYB", &c, &secret), 0);
    assert_string_equal(secret, "secret of the other ann");
    access_unref(a);
    assert_string_equal(secret, "secret of the other ann");
    /* Without the vault no secret is open, also none that was; with it they are again. */
    struct keyring *closed = keyring_make_closed(&w.keys, "no vault");
    assert_true(access_follows(next, closed) && !access_follows(next, w.ring));
    struct access *blind = access_make(w.state, closed, &own, next);
    assert_int_equal(by_key(blind, "KEYB", &c, &secret), SLUICE_E_KEY_UNAVAILABLE);
    assert_int_equal(access_by_name(blind, OWN, "ann", &c), 0);
    assert_true(access_follows(blind, w.ring));
    access_unref(next);
    next = access_make(w.state, w.ring, &own, blind);
    assert_int_equal(by_key(next, "KEYB", &c, &secret), 0);
    access_unref(next);
    access_unref(blind);
    keyring_unref(closed);
    end(&w);
}

/* An access key that was deleted may come back with another secret, as the file of the setting administrator may have it: what is taken over then is not the old one. */
static void secrets_belong_to_their_users(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    char id[16], text[32];
    for (unsigned i = 0; i < 300; i++) {
        snprintf(id, sizeof id, "KEY%u", i);
        snprintf(text, sizeof text, "secret %u", i);
        put_user(&w, (struct user){.account = OWN, .name = id, .key = id, .secret = text});
    }
    struct access *a = access_make(w.state, w.ring, &own, NULL), *next;
    put(&w, ACCESS_USER, OWN, "KEY7", NULL, 0);
    put_user(&w, (struct user){.account = OWN, .name = "new", .key = "KEY7", .secret = "another secret"});
    next = access_make(w.state, w.ring, &own, a);
    for (unsigned i = 0; i < 300; i++) {
        struct caller c;
        const char *secret;
        snprintf(id, sizeof id, "KEY%u", i);
        snprintf(text, sizeof text, i == 7 ? "another secret" : "secret %u", i);
        assert_int_equal(by_key(next, id, &c, &secret), 0);
        assert_string_equal(secret, text);
        assert_string_equal(c.user, i == 7 ? "new" : id);
    }
    access_unref(a);
    access_unref(next);
    end(&w);
}

/* ---- who may do what ---- */

#define STATEMENT(effect, more) "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"" effect "\"," more "}}"
#define STREAM(account) "arn:aws:kinesis:us-east-1:" account ":stream/s"

static void the_rule(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    put_policy(&w, OWN, "all", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\""));
    put_policy(&w, OTHER, "all", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\""));
    put_policy(&w, OWN, "read", STATEMENT("Allow", "\"Action\":\"kinesis:Get*\",\"Resource\":\"*\""));
    put_policy(&w, OWN, "no-delete", STATEMENT("Deny", "\"Action\":\"kinesis:DeleteStream\",\"Resource\":\"*\""));
    put_policy(&w, OWN, "tagged", STATEMENT("Allow", "\"Action\":\"kinesis:*\",\"Resource\":\"*\",\"Condition\":{\"StringEquals\":{\"aws:ResourceTag/team\":\"a\"}}"));
    put_user(&w, (struct user){.account = OWN, .name = "root", .policies = {"all"}});
    put_user(&w, (struct user){.account = OWN, .name = "careful", .policies = {"all", "no-delete"}});
    put_user(&w, (struct user){.account = OWN, .name = "reader", .policies = {"read"}});
    put_user(&w, (struct user){.account = OWN, .name = "team", .policies = {"tagged"}});
    put_user(&w, (struct user){.account = OWN, .name = "nobody"});
    put_user(&w, (struct user){.account = OWN, .name = "off", .policies = {"all"}, .disabled = true});
    put_user(&w, (struct user){.account = OTHER, .name = "root", .policies = {"all"}});
    put_user(&w, (struct user){.account = OTHER, .name = "nobody"});
    put_user(&w, (struct user){.account = OWN, .name = "narrow", .type = ACCESS_ENDPOINT, .policies = {"read"}});
    struct map_tag tag = {TEXT("team"), TEXT("a")};
    struct map_resource plain, tagged, opened, trusting, shut, old, generous;
    map_resource_make(&plain, NULL, 0, NULL);
    map_resource_make(&tagged, &tag, 1, NULL);
    map_resource_make(&opened, NULL, 0, STATEMENT("Allow", "\"Principal\":{\"AWS\":[\"arn:aws:iam::" OWN ":user/nobody\",\"arn:aws:iam::" OTHER ":user/root\",\"arn:aws:iam::" OTHER ":user/nobody\"]},\"Action\":\"kinesis:PutRecord\",\"Resource\":\"*\""));
    map_resource_make(&trusting, NULL, 0, STATEMENT("Allow", "\"Principal\":{\"AWS\":[\"" OWN "\",\"" OTHER "\"]},\"Action\":\"kinesis:PutRecord\",\"Resource\":\"*\""));
    map_resource_make(&shut, NULL, 0, STATEMENT("Deny", "\"Principal\":\"*\",\"Action\":\"*\",\"Resource\":\"*\""));
    map_resource_make(&generous, NULL, 0, STATEMENT("Allow", "\"Principal\":\"*\",\"Action\":\"*\",\"Resource\":\"*\""));
    map_resource_make(&old, NULL, 0, "{\"nothing\":\"that is known\"}");
    static const char get[] = "kinesis:GetRecords", record[] = "kinesis:PutRecord", drop[] = "kinesis:DeleteStream", limits[] = "sluice:UpdateStreamLimits";
    const struct { const char *account, *user, *endpoint, *action, *owner; const struct map_resource *on; bool may, lasting; const char *why; } cases[] = {
        {OWN, "root", "", record, "", &plain, true, true, NULL},
        {OWN, "root", "", drop, OWN, &plain, true, true, NULL},
        {OWN, "careful", "", get, "", &plain, true, true, NULL},
        {OWN, "careful", "", drop, "", &plain, false, true, "with an explicit deny in an identity-based policy"},
        {OWN, "reader", "", get, "", &plain, true, true, NULL},
        {OWN, "reader", "", record, "", &plain, false, true, "because no identity-based policy allows the kinesis:PutRecord action"},
        {OWN, "nobody", "", get, "", NULL, false, true, "because no identity-based policy"},
        {OWN, "off", "", get, "", &plain, false, true, "disabled"},
        {OWN, "ghost", "", get, "", &plain, false, true, "does not exist"},
        /* Conditions: the next request may get another answer. */
        {OWN, "team", "", record, "", &tagged, true, false, NULL},
        {OWN, "team", "", record, "", &plain, false, false, "no identity-based policy"},
        /* The resource's own policy. */
        {OWN, "nobody", "", record, "", &opened, true, true, NULL},
        {OWN, "nobody", "", get, "", &opened, false, true, "no identity-based policy"},
        {OWN, "nobody", "", record, "", &trusting, false, true, "no identity-based policy"},
        {OWN, "root", "", record, "", &shut, false, true, "with an explicit deny in a resource-based policy"},
        {OWN, "root", "", "kinesis:PutResourcePolicy", "", &shut, true, true, NULL}, /* or nobody could ever change it */
        {OWN, "root", "", "kms:PutKeyPolicy", "", &shut, true, true, NULL},
        {OWN, "nobody", "", "kinesis:PutResourcePolicy", "", &shut, false, true, "with an explicit deny in a resource-based policy"},
        {OTHER, "root", "", "kinesis:PutResourcePolicy", OWN, &shut, false, true, "because it belongs to another account"},
        {OWN, "root", "", record, "", &old, true, true, NULL},
        {OWN, "nobody", "", record, "", &old, false, true, "no identity-based policy"},
        /* Other accounts: both sides must allow. */
        {OTHER, "root", "", record, "", &plain, true, true, NULL}, /* what is his own */
        {OTHER, "root", "", record, OWN, &plain, false, true, "because no resource-based policy allows"},
        {OTHER, "root", "", record, OWN, &opened, true, true, NULL},
        {OTHER, "root", "", record, OWN, &trusting, true, true, NULL},
        {OTHER, "nobody", "", record, OWN, &opened, false, true, "no identity-based policy"},
        {OWN, "root", "", record, OTHER, &plain, false, true, "no resource-based policy"},
        /* And can allow what uses a stream or key, not what changes it. */
        {OTHER, "root", "", get, OWN, &generous, true, true, NULL},
        {OTHER, "root", "", "kms:Decrypt", OWN, &generous, true, true, NULL},
        {OTHER, "root", "", drop, OWN, &generous, false, true, "because it belongs to another account"},
        {OTHER, "root", "", "kms:ScheduleKeyDeletion", OWN, &generous, false, true, "because it belongs to another account"},
        /* Users of the cluster's own account are its operators, also of other accounts; nobody else is. */
        {OWN, "root", "", "iam:CreateUser", OTHER, NULL, true, true, NULL},
        {OTHER, "root", "", "iam:CreateUser", OTHER, NULL, true, true, NULL},
        {OTHER, "root", "", "iam:CreateUser", OWN, NULL, false, true, "because it belongs to another account"},
        {OWN, "root", "", "sluice:ChangeNode", "", NULL, true, true, NULL},
        {OTHER, "root", "", "sluice:ChangeNode", "", NULL, false, true, "cluster's own account"},
        {OTHER, "root", "", "sluice:ChangeNode", OTHER, NULL, false, true, "cluster's own account"},
        {OTHER, "root", "", "sluice:Unlisted", OTHER, NULL, false, true, "cluster's own account"},
        {OTHER, "root", "", "sluice:TrimStream", OTHER, NULL, true, true, NULL},
        {OTHER, "root", "", "sluice:TrimStream", OWN, NULL, false, true, "another account"},
        {OWN, "root", "", "sluice:TrimStream", OTHER, NULL, true, true, NULL},
        {OTHER, "root", "", limits, OTHER, &generous, false, true, "cluster's own account"}, /* although the stream is his own, and says that he may */
        {OWN, "nobody", "", limits, OTHER, &generous, false, true, "no identity-based policy"},
        {OWN, "root", "", limits, OTHER, &shut, true, true, NULL},
        /* A private endpoint lets through what its policies allow; without any it forbids nothing. */
        {OWN, "root", "narrow", get, "", &plain, true, true, NULL},
        {OWN, "root", "narrow", record, "", &plain, false, true, "because no VPC endpoint policy allows"},
        {OWN, "root", "free", record, "", &plain, true, true, NULL},
    };
    struct access *a = access_make(w.state, w.ring, &own, NULL);
    for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
        struct caller c = {.kind = CALLER_USER};
        snprintf(c.account, sizeof c.account, "%s", cases[i].account);
        snprintf(c.user, sizeof c.user, "%s", cases[i].user);
        snprintf(c.endpoint, sizeof c.endpoint, "%s", cases[i].endpoint);
        struct access_question q = {.caller = &c, .action = cases[i].action, .resource = STREAM(OWN), .account = cases[i].owner, .carries = cases[i].on, .now_ms = 1};
        char why[ERR_MAX] = "";
        bool lasting;
        int code = access_allows(a, &q, &lasting, why);
        if (code != (cases[i].may ? 0 : SLUICE_E_DENIED) || lasting != cases[i].lasting || (cases[i].why != NULL && strstr(why, cases[i].why) == NULL)) {
            fail_msg("case %u: %s/%s %s: %d, lasting %d, '%s'", i, cases[i].account, cases[i].user, cases[i].action, code, lasting, why);
        }
        assert_int_equal(access_allows(a, &q, NULL, NULL), code);
    }
    const struct { enum caller_kind kind; int code; } others[] = {{CALLER_NOBODY, SLUICE_E_DENIED}, {CALLER_ANYONE, 0}, {CALLER_NODE, 0}};
    for (unsigned i = 0; i < ARRAY_LEN(others); i++) {
        struct caller c = {.kind = others[i].kind};
        struct access_question q = {.caller = &c, .action = get, .resource = "*", .carries = &shut};
        assert_int_equal(access_allows(a, &q, NULL, NULL), others[i].code);
        assert_int_equal(access_allows(NULL, &q, NULL, NULL), others[i].code);
    }
    struct map_resource *all[] = {&plain, &tagged, &opened, &trusting, &shut, &old, &generous};
    for (unsigned i = 0; i < ARRAY_LEN(all); i++) {
        map_resource_unref(all[i]);
    }
    access_unref(a);
    end(&w);
}

/* What the request itself brings is judged, and tags that were taken away, too; what it does not bring is lacking. */
static void conditions_on_what_the_request_brings(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    put_policy(&w, OWN, "tags", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\",\"Condition\":{\"StringEquals\":{\"aws:RequestTag/team\":\"a\"},"
                                                   "\"ForAllValues:StringEquals\":{\"aws:TagKeys\":[\"team\",\"cost\"]}}"));
    put_policy(&w, OWN, "secrets", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\",\"Condition\":{\"StringEquals\":{\"kms:EncryptionContext:app\":\"x\"},"
                                                      "\"StringNotEquals\":{\"kms:EncryptionContextKeys\":\"bad\"}}"));
    put_user(&w, (struct user){.account = OWN, .name = "tagger", .policies = {"tags"}});
    put_user(&w, (struct user){.account = OWN, .name = "opener", .policies = {"secrets"}});
    static const struct { const char *user, *pairs[3][2]; bool may; } cases[] = {
        {"tagger", {{0}}, false}, {"tagger", {{"team", "a"}}, true}, {"tagger", {{"team", "b"}}, false}, {"tagger", {{"team", "a"}, {"cost", "1"}}, true},
        {"tagger", {{"team", "a"}, {"other", "1"}}, false}, {"tagger", {{"team", "a"}, {"other", NULL}}, false}, {"tagger", {{"team", "a"}, {"cost", NULL}}, true},
        {"opener", {{0}}, false}, {"opener", {{"app", "x"}}, true}, {"opener", {{"app", "x"}, {"bad", ""}}, false}, {"opener", {{"app", "y"}}, false},
    };
    struct access *a = access_make(w.state, w.ring, &own, NULL);
    for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
        struct caller c = {.kind = CALLER_USER, .account = OWN};
        snprintf(c.user, sizeof c.user, "%s", cases[i].user);
        struct request_context x;
        request_context_init(&x);
        for (unsigned k = 0; k < 3 && cases[i].pairs[k][0] != NULL; k++) {
            const char *key = cases[i].pairs[k][0], *value = cases[i].pairs[k][1];
            struct span name = {key, strlen(key)}, text = {value, value != NULL ? strlen(value) : 0};
            if (strcmp(cases[i].user, "opener") == 0) {
                request_context_encryption(&x, name, text);
            } else if (value != NULL) {
                request_context_tag(&x, name, text);
            } else {
                request_context_untag(&x, name);
            }
        }
        assert_true(request_context_finish(&x));
        const struct access_question q = {.caller = &c, .action = "kinesis:CreateStream", .resource = STREAM(OWN), .brings = &x};
        if ((access_allows(a, &q, NULL, NULL) == 0) != cases[i].may) {
            fail_msg("case %u", i);
        }
        request_context_deinit(&x);
    }
    access_unref(a);
    end(&w);
}

/* AWS's rule for keys, where it is asked for: the key's policy must allow, or trust the account. */
static void strict_keys_ask_their_policy(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    put_policy(&w, OWN, "all", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\""));
    put_user(&w, (struct user){.account = OWN, .name = "root", .policies = {"all"}});
    put_user(&w, (struct user){.account = OWN, .name = "nobody"});
    struct map_resource none, trusting, ann;
#define KEY_POLICY(who) "{\"Statement\":{\"Effect\":\"Allow\",\"Principal\":{\"AWS\":\"arn:aws:iam::" OWN ":" who "\"},\"Action\":\"kms:*\",\"Resource\":\"*\"}}"
    map_resource_make(&none, NULL, 0, NULL);
    map_resource_make(&trusting, NULL, 0, KEY_POLICY("root"));
    map_resource_make(&ann, NULL, 0, KEY_POLICY("user/nobody"));
    const struct { const char *user, *action; const struct map_resource *on; bool lenient, strict; } cases[] = {
        {"root", "kms:Decrypt", &none, true, true}, {"root", "kms:Decrypt", &trusting, true, true}, {"root", "kms:Decrypt", &ann, true, false},
        {"nobody", "kms:Decrypt", &none, false, false}, {"nobody", "kms:Decrypt", &trusting, false, false}, {"nobody", "kms:Decrypt", &ann, true, true},
        {"root", "kms:PutKeyPolicy", &ann, true, true}, /* or nobody could mend it */
    };
    for (unsigned strict = 0; strict < 2; strict++) {
        const struct access_cluster cluster = {.account = OWN, .region = "us-east-1", .strict_keys = strict};
        struct access *a = access_make(w.state, w.ring, &cluster, NULL);
        for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
            struct caller c = {.kind = CALLER_USER, .account = OWN};
            snprintf(c.user, sizeof c.user, "%s", cases[i].user);
            const struct access_question q = {.caller = &c, .action = cases[i].action, .resource = "arn:aws:kms:us-east-1:" OWN ":key/1", .carries = cases[i].on};
            if ((access_allows(a, &q, NULL, NULL) == 0) != (strict ? cases[i].strict : cases[i].lenient)) {
                fail_msg("case %u, strict %u", i, strict);
            }
        }
        access_unref(a);
    }
    map_resource_unref(&none);
    map_resource_unref(&trusting);
    map_resource_unref(&ann);
    end(&w);
}

static bool administered(struct access_world *w, bool certificates)
{
    struct access *a = access_make(w->state, NULL, &own, NULL);
    bool yes = access_administered(a, certificates);
    access_unref(a);
    return yes;
}

static void somebody_administers(void **state)
{
    (void)state;
    struct access_world w;
    begin(&w);
    assert_false(administered(&w, true));
    put_policy(&w, OWN, "all", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\""));
    put_policy(&w, OWN, "sometimes", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\",\"Condition\":{\"DateLessThan\":{\"aws:CurrentTime\":\"2099-01-01T00:00:00Z\"}}"));
    put_policy(&w, OTHER, "all", STATEMENT("Allow", "\"Action\":\"*\",\"Resource\":\"*\""));
    put_user(&w, (struct user){.account = OTHER, .name = "a", .policies = {"all"}, .key = "K1", .secret = "s"});
    put_user(&w, (struct user){.account = OWN, .name = "b", .policies = {"sometimes"}, .key = "K2", .secret = "s"});
    put_user(&w, (struct user){.account = OWN, .name = "c", .policies = {"all"}, .key = "K3", .secret = "s", .disabled = true});
    assert_false(administered(&w, true));
    put_user(&w, (struct user){.account = OWN, .name = "d", .policies = {"all"}, .key = "K4", .secret = "s", .key_disabled = true});
    assert_true(administered(&w, true) && !administered(&w, false)); /* he can come by a certificate alone */
    put_user(&w, (struct user){.account = OWN, .name = "d", .policies = {"all"}, .key = "K4", .secret = "s"});
    assert_true(administered(&w, false));
    put_policy(&w, OWN, "all", STATEMENT("Allow", "\"Action\":\"iam:*\",\"Resource\":\"*\""));
    assert_false(administered(&w, true));
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_say_who_it_is),
        cmocka_unit_test(secrets_belong_to_their_users),
        cmocka_unit_test(the_rule),
        cmocka_unit_test(conditions_on_what_the_request_brings),
        cmocka_unit_test(strict_keys_ask_their_policy),
        cmocka_unit_test(somebody_administers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
