/* OpenID Connect: the stored provider, signatures, URLs, and trust policies. */
#include <openssl/bn.h>
#include <openssl/evp.h>

#include "server/access/web_identity.h"
#include "server/policy/policy.h"
#include "tests/unit/server/server_access_fixture.h"

#include "tests/unit/golden.h"

enum { SIZE = 1024 };

static bool is_accepted(const char *compact, const json_t *keys)
{
    struct web_token t;
    char err[ERR_MAX];
    bool ok =
        web_token_parse(&t, compact, err) && web_token_verify(&t, keys) == WEB_SIGNATURE_VALID;
    web_token_free(&t);
    return ok;
}

static void test_stored_keys_accept_only_the_unchanged_token(void **state)
{
    (void)state;
    uint8_t body[SIZE], token[SIZE] = {0};
    char err[ERR_MAX];
    size_t n = golden_read("server_web_token_fuzz.provider", body, sizeof body);
    Sluice__OidcProvider *p = sluice__oidc_provider__unpack(NULL, n, body);
    snprintf(err, sizeof err, "%s %d %s %s %s %s %s %s %zu", p->url, (int)p->created_ms,
             p->client_ids[0], p->thumbprints[0], p->tags[0]->value, p->ca, p->sign_in_client,
             p->scopes, p->sealed_secret.len);
    assert_string_equal(err, "https://id.test/a 1000 app t v c app openid 2");
    assert_string_equal(p->fetched_jwks, "{\"keys\":[]}");
    json_t *keys = web_keys_parse(p->jwks, strlen(p->jwks), err);
    n = golden_read("server_web_token_fuzz.token", token, sizeof token);
    assert_true(is_accepted((char *)token, keys));
    for (size_t bit = 0; bit < 8 * n; bit++) {
        token[bit / 8] ^= 1u << bit % 8;
        assert_false(is_accepted((char *)token, keys));
        token[bit / 8] ^= 1u << bit % 8;
    }
    while (n > 0) {
        token[--n] = '\0';
        assert_false(is_accepted((char *)token, keys));
    }
    json_decref(keys);
    sluice__oidc_provider__free_unpacked(p, NULL);
}

static bool is_usable_key(const uint8_t modulus[256], const char *exponent)
{
    char err[ERR_MAX];
    uint8_t n[SIZE];
    EVP_EncodeBlock(n, modulus, 256);
    json_t *set = json_pack("{s:[{s:s, s:s, s:s}]}", "keys", "kty", "RSA", "n", n, "e", exponent);
    char *text = json_dumps(set, 0);
    json_t *keys = web_keys_parse(text, strlen(text), err);
    bool usable = json_array_size(keys) == 1;
    json_decref(keys);
    json_decref(set);
    free(text);
    return usable;
}

static void test_weak_rsa_keys_are_ignored(void **state)
{
    (void)state;
    uint8_t modulus[256] = {[0] = 0x80, [255] = 1};
    assert_true(is_usable_key(modulus, "AQAB") && is_usable_key(modulus, "Aw"));
    assert_false(is_usable_key(modulus, "AQ") || is_usable_key(modulus, "AAAB"));
    modulus[0] = 0;
    modulus[200] = 0x80;
    assert_false(is_usable_key(modulus, "AQAB")); /* padded with zeros */

    BIGNUM *n = NULL; /* 65537^127 plus a multiple of every small prime has ROCA's fingerprint */
    BIGNUM *multiple = NULL;
    assert_true(BN_dec2bn(&n, "1") && BN_dec2bn(&multiple, "1"));
    for (unsigned i = 2; i <= 701; i++) {
        BN_mul_word(n, i <= 128 ? 65537 : 1);
        unsigned factor = 2;
        while (i % factor != 0) {
            factor++;
        }
        BN_mul_word(multiple, factor == i ? i : 1);
    }
    BN_lshift(multiple, multiple, 2048 - BN_num_bits(multiple));
    BN_add(n, n, multiple);
    assert_int_equal(BN_bn2binpad(n, modulus, sizeof modulus), sizeof modulus);
    assert_false(is_usable_key(modulus, "AQAB"));
    BN_free(multiple);
    BN_free(n);
}

static void test_plain_http_needs_loopback(void **state)
{
    (void)state;
    static const char *const valid[] = {"https://id.test", "https://id.test:8443/a/",
                                        "http://127.0.0.1:1/a", "http://[::1]",
                                        "http://localhost:80"};
    static const char *const invalid[] = {"http://id.test",
                                          "http://127.0.0.1.id.test",
                                          "http://localhost:1@id.test",
                                          "https://",
                                          "https:///a",
                                          "https://id.test#a",
                                          "https://https://id.test",
                                          "id.test",
                                          ""};
    for (size_t i = 0; i < ARRAY_LEN(valid); i++) {
        assert_true(iam_issuer_is_valid(valid[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        assert_false(iam_issuer_is_valid(invalid[i]));
    }
}

enum trust_outcome { UNTRUSTED, TRUSTED, REJECTED };

static void note_role(void *outcome, const Sluice__RoleInfo *role)
{
    (void)role;
    *(enum trust_outcome *)outcome = TRUSTED;
}

static char *convert_quotes(char *text)
{
    for (char *at; (at = strchr(text, '\'')) != NULL;) {
        *at = '"';
    }
    return text;
}

/* The statements have single quotes. A `stored` policy is not validated. */
static enum trust_outcome evaluate_trust(const char *statements, const struct web_token *token,
                                         const char *provider, bool stored)
{
    char document[SIZE], err[ERR_MAX];
    snprintf(document, sizeof document, "{'Statement':[%s]}", statements);
    convert_quotes(document);
    struct policy *p = policy_parse_new(document, strlen(document), POLICY_OF_TRUST, "aws", err);
    if (p == NULL && !stored) {
        return REJECTED;
    }
    policy_free(p);
    Sluice__RoleInfo role = SLUICE__ROLE_INFO__INIT;
    role.name = TEXT("app");
    role.id = 1;
    role.trust_policy = document;
    struct access_world w;
    uint8_t body[2 * SIZE];
    begin(&w);
    put(&w, ACCESS_ROLE, OWN, "app", body, sluice__role_info__pack(&role, body));
    struct access *a = access_make(w.state, w.ring, &own, NULL);
    const struct caller from = {.source = "10.0.0.1"};
    const struct web_identity identity = {token, OWN, provider, "visit", &from, 0};
    enum trust_outcome outcome = UNTRUSTED;
    assert_true(web_identity_visit_roles(a, &identity, "", note_role, &outcome));
    access_unref(a);
    end(&w);
    return outcome;
}

#define RULE(effect, principal) "{'Effect':'" effect "','Action':'sts:*','Principal':" principal
#define PROVIDER(account) "{'Federated':'arn:aws:iam::" account ":oidc-provider/id.test/a'}"
#define WHEN(test, key, value) ",'Condition':{'" test "':{'" key "':'" value "'}}}"
#define ALLOW_IF(test, claim, value) \
    RULE("Allow", PROVIDER(OWN)) WHEN(test, "id.test/a:" claim, value)
#define ANN ALLOW_IF("StringEquals", "sub", "ann")
#define BOB ALLOW_IF("StringEquals", "sub", "bob")

static void test_trust_policies(void **state)
{
    (void)state;
    static const struct {
        enum trust_outcome expected;
        const char *statements;
    } cases[] = {
        {TRUSTED, ANN},
        {TRUSTED, ALLOW_IF("StringEquals", "aud", "app")},
        {TRUSTED, ALLOW_IF("ForAnyValue:StringLike", "groups", "o*")},
        {TRUSTED, ALLOW_IF("NumericGreaterThan", "realm.level", "2")},
        {TRUSTED, ANN "," RULE("Deny", "'*'") WHEN("NotIpAddress", "aws:SourceIp", "10.0.0.0/8")},
        {UNTRUSTED, ANN "," RULE("Deny", "'*'") WHEN("IpAddress", "aws:SourceIp", "10.0.0.0/8")},
        {UNTRUSTED,
         ANN "," RULE("Deny", PROVIDER(OWN)) WHEN("StringEquals", "id.test/a:groups", "ops")},
        {UNTRUSTED, ALLOW_IF("StringEquals", "sub", "root")},
        {UNTRUSTED, ALLOW_IF("StringEquals", "email", "boss@id.test")},
        {UNTRUSTED, BOB "," RULE("Allow", "'*'") "}"},
        {UNTRUSTED, BOB "," RULE("Allow", "{'AWS':'" OWN "'}") "}"},
        {UNTRUSTED, RULE("Allow", PROVIDER(OTHER)) WHEN("StringEquals", "id.test/a:sub", "ann")},
        {REJECTED, RULE("Allow", PROVIDER(OWN)) "}"},
        {REJECTED, RULE("Allow", PROVIDER(OWN)) WHEN("StringEquals", "id.test:sub", "ann")},
        {REJECTED, RULE("Allow", PROVIDER(OWN)) WHEN("Bool", "aws:SecureTransport", "true")},
        {REJECTED, ALLOW_IF("StringLike", "sub", "*")},
        {REJECTED, ALLOW_IF("StringNotEquals", "sub", "bob")},
        {REJECTED, ALLOW_IF("StringEqualsIfExists", "team", "a")},
        {REJECTED, ALLOW_IF("ForAllValues:StringEquals", "groups", "dev")},
        {REJECTED, ALLOW_IF("Null", "sub", "false")},
    };
    char compact[SIZE] = "", err[ERR_MAX];
    golden_read("server_web_token_fuzz.token", (uint8_t *)compact, sizeof compact);
    struct web_token token;
    assert_true(web_token_parse(&token, compact, err));
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        if (evaluate_trust(cases[i].statements, &token, "id.test/a", false) != cases[i].expected) {
            fail_msg("%s", cases[i].statements);
        }
    }
    web_token_free(&token);
}

static enum trust_outcome evaluate_claims(const char *statements, const char *claims,
                                          const char *provider, bool stored)
{
    char text[SIZE];
    snprintf(text, sizeof text, "{'sub':'ann',%s}", claims);
    struct web_token token = {.claims = json_loads(convert_quotes(text), 0, NULL)};
    assert_non_null(token.claims);
    enum trust_outcome outcome = evaluate_trust(statements, &token, provider, stored);
    web_token_free(&token);
    return outcome;
}

#define PULUMI "api.pulumi.com/oidc"
#define GITHUB "token.actions.githubusercontent.com"

static void test_shared_issuers_need_a_tenant(void **state)
{
    (void)state;
    static const struct {
        bool accepted;
        const char *provider, *test, *claim, *pattern, *value;
    } cases[] = {
        {true, GITHUB, "StringLike", "sub", "repo:ours/*", "repo:ours/app"},
        {true, GITHUB, "StringEquals", "repository_owner_id", "7", "7"},
        {true, GITHUB "/our-enterprise", "StringEquals", "aud", "app", "app"},
        {true, "gitlab.company.test", "StringEquals", "aud", "app", "app"},
        {true, "cognito-identity.amazonaws.com", "StringEquals", "aud", "pool", "pool"},
        {true, "accounts.google.com", "StringLike", "email", "*@id.test", "a@id.test"},
        {false, GITHUB, "StringEquals", "aud", "app", "app"},
        {false, GITHUB "/", "StringEquals", "ref", "main", "main"},
        {false, GITHUB, "StringLike", "sub", "?*", "repo:a/b"},
        {false, GITHUB, "StringLike", "sub", "repo:*/b", "repo:a/b"},
        {false, GITHUB, "StringLike", "sub", "repo:ours/*','repo*", "repo:a/b"},
        {false, GITHUB, "StringLike", "repository", "*/b", "a/b"},
        {false, GITHUB, "NumericGreaterThan", "repository_id", "0", "7"},
        {false, "gitlab.com", "StringLike", "sub", "project_path:*", "project_path:a"},
        {false, "app.terraform.io", "StringEquals", "aud", "app", "app"},
        {false, "app.eu.terraform.io", "StringEquals", "aud", "app", "app"},
        {false, "app.terraform.io", "StringLike", "terraform_organization_id", "org-*", "org-a"},
        {false, "cognito-identity.amazonaws.com", "StringLike", "aud", "eu-*", "eu-west-1:a"},
        {false, PULUMI, "StringLike", "sub", "pulumi:deploy:*", "pulumi:deploy:org:a:b"},
        {false, PULUMI, "StringLike", "sub", "pulumi:deploy:org:*", "pulumi:deploy:org:a:b"},
        {true, PULUMI, "StringLike", "sub", "pulumi:deploy:org:a:*", "pulumi:deploy:org:a:b"},
        {false, "cognito-identity.amazonaws.com", "StringEquals", "amr", "x", "x"},
        {false, "accounts.google.com", "StringEquals", "aud", "app", "app"},
        {false, "accounts.google.com", "StringLike", "email", "a@*", "a@id.test"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *provider = cases[i].provider;
        char rule[SIZE / 2], claims[SIZE / 2];
        snprintf(rule, sizeof rule,
                 RULE("Allow", "{'Federated':'arn:aws:iam::" OWN ":oidc-provider/%s'},"
                               "'Condition':{'%s':{'%s:%s':['%s']}}}"),
                 provider, cases[i].test, provider, cases[i].claim, cases[i].pattern);
        snprintf(claims, sizeof claims, "'%s':'%s'", cases[i].claim, cases[i].value);
        bool accepted = cases[i].accepted;
        if (evaluate_claims(rule, claims, provider, false) != (accepted ? TRUSTED : REJECTED) ||
            evaluate_claims(rule, claims, provider, true) != (accepted ? TRUSTED : UNTRUSTED)) {
            fail_msg("%s", rule);
        }
    }
}

static void test_part_of_a_tenant_is_refused_unless_stored(void **state)
{
    (void)state;
    static const struct {
        bool accepted;
        const char *provider, *claim, *pattern, *value;
    } cases[] = {
        {false, GITHUB, "sub", "repo:ours*", "repo:ours/app"},
        {false, GITHUB, "sub", "repo:our?/app", "repo:ours/app"},
        {false, GITHUB, "sub", "repo:ours/*','repo:our*/app", "repo:ours/app"},
        {false, GITHUB, "repository", "ours*/app", "ours/app"},
        {false, GITHUB, "repository_owner", "ours*", "ours"},
        {false, "vstoken.actions.githubusercontent.com", "sub", "https://github.com/ours*",
         "https://github.com/ours/app"},
        {false, "gitlab.com", "sub", "project_path:ours*", "project_path:ours/app"},
        {false, "accounts.google.com", "hd", "id.*", "id.test"},
        {false, PULUMI, "sub", "pulumi:deploy:org:a*", "pulumi:deploy:org:a:b"},
        {false, GITHUB, "sub", "ref:refs/heads/main:repo:ours*", "ref:refs/heads/main:repo:ours/a"},
        {false, GITHUB, "sub", "environment:prod:*", "environment:prod:repo:theirs/app"},
        {true, GITHUB, "sub", "ref:refs/*:repository_owner:ours",
         "ref:refs/a:repository_owner:ours"},
        {true, GITHUB, "sub", "environment:prod:repo:ours/*", "environment:prod:repo:ours/app"},
        {true, GITHUB, "sub", "repo:ours/app*", "repo:ours/app"},
        {true, GITHUB, "sub", "repo:ours@*", "repo:ours@7/app@8"},
        {true, GITHUB, "repository", "ours/*", "ours/app"},
        {true, "app.terraform.io", "sub", "organization:ours:*", "organization:ours:project:a"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *provider = cases[i].provider;
        char rule[SIZE / 2], claims[SIZE / 2];
        snprintf(rule, sizeof rule,
                 RULE("Allow", "{'Federated':'arn:aws:iam::" OWN ":oidc-provider/%s'},"
                               "'Condition':{'StringLike':{'%s:%s':['%s']}}}"),
                 provider, provider, cases[i].claim, cases[i].pattern);
        snprintf(claims, sizeof claims, "'%s':'%s'", cases[i].claim, cases[i].value);
        enum trust_outcome as_new = cases[i].accepted ? TRUSTED : REJECTED;
        if (evaluate_claims(rule, claims, provider, false) != as_new ||
            evaluate_claims(rule, claims, provider, true) != TRUSTED) {
            fail_msg("%s", rule);
        }
    }
}

static void test_unknown_claims_are_not_absent(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"groups", "'_claim_names':{'groups':'src1'}"},
        {"Groups", "'hasgroups':true"},
        {"groups", "'groups':['a',{'name':'b'}]"},
        {"groups.name", "'groups':[{'name':'b'}]"},
        {"groups", "'groups':{'name':'b'}"},
        {"a.b.c.d.e", "'a':{'b':{'c':{'d':{'e':'f'}}}}"},
        {"email", "'email':'a','email_verified':'false'"},
        {"email", "'email':'a','xms_edov':false"},
        {"phone_number", "'phone_number':'1','phone_number_verified':false"},
    };
    static const char *const rules[][2] = {
        {ANN "," RULE("Deny", PROVIDER(OWN)), "StringEquals"},
        {RULE("Allow", PROVIDER(OWN)), "StringNotEquals"},
        {RULE("Allow", PROVIDER(OWN)), "StringEqualsIfExists"},
        {RULE("Allow", PROVIDER(OWN)), "ForAllValues:StringEquals"},
        {RULE("Allow", PROVIDER(OWN)), "Null"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        for (size_t k = 0; k < ARRAY_LEN(rules); k++) {
            char rule[SIZE / 2];
            snprintf(rule, sizeof rule, "%s" WHEN("%s", "id.test/a:%s", "true"), rules[k][0],
                     rules[k][1], cases[i][0]);
            if (evaluate_claims(rule, cases[i][1], "id.test/a", true) != UNTRUSTED ||
                evaluate_claims(rule, "'groups':null,'a':{}", "id.test/a", true) != TRUSTED) {
                fail_msg("%s with %s", rule, cases[i][1]);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stored_keys_accept_only_the_unchanged_token),
        cmocka_unit_test(test_weak_rsa_keys_are_ignored),
        cmocka_unit_test(test_plain_http_needs_loopback),
        cmocka_unit_test(test_trust_policies),
        cmocka_unit_test(test_shared_issuers_need_a_tenant),
        cmocka_unit_test(test_part_of_a_tenant_is_refused_unless_stored),
        cmocka_unit_test(test_unknown_claims_are_not_absent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
