/* Bob exhausts each pool of the AWS endpoint, while Ann and an administrator are still served. */
#include "tests/unit/server/aws/server_endpoint_fixture.h"

#include <time.h>

#include "server/aws/aws_signature.h"
#include "server/lane/node_memory.h"
#include "tests/unit/server/cluster/server_shares_fixture.h"

static struct user admin, ann, bob;

static void tune(struct settings *s, unsigned node)
{
    auth_on(s, node);
    endpoint(s, node);
    s->lanes = 1;
}

static void tune_with_rates(struct settings *s, unsigned node)
{
    tune(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
}

static struct aws_text text_of(const char *s)
{
    return (struct aws_text){s, strlen(s)};
}

struct signed_call {
    const char *service, *target, *body; /* a # in the body becomes a letter for each call */
};

static struct call *begin_signed(struct world *w, const struct user *u, struct signed_call what,
                                 unsigned number)
{
    char body[512], now[20], hash[65] = "", signature[65];
    uint8_t digest[AWS_SHA256], key[AWS_SHA256];
    snprintf(body, sizeof body, "%s", what.body);
    char *mark = strchr(body, '#');
    if (mark != NULL) {
        *mark = (char)('a' + number % 26);
    }
    const time_t seconds = (time_t)(env_wall_ms(w->env) / 1000);
    strftime(now, sizeof now, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &(struct tm){0}));
    const struct aws_header headers[] = {{text_of("host"), text_of("n1")},
                                         {text_of("x-amz-date"), text_of(now)},
                                         {text_of("x-amz-target"), text_of(what.target)}};
    const struct aws_request r = {
        .method = text_of("POST"), .target = text_of("/"), .headers = headers, .n_headers = 3};
    const struct aws_signature s = {.date = {now, 8},
                                    .region = text_of("us-east-1"),
                                    .service = text_of(what.service),
                                    .signed_headers = text_of("host;x-amz-date;x-amz-target")};
    aws_sha256(digest, body, strlen(body));
    hex_write(hash, digest, sizeof digest);
    aws_signing_key(text_of(u->secret), s.date, s.region, s.service, key);
    struct arena arena;
    arena_init(&arena, AWS_SIGNATURE_MEMORY);
    CHECK(aws_signature_compute(&r, &s, &arena, text_of(now), key, text_of(hash), signature));
    arena_deinit(&arena);
    struct call *c = call_begin(w, 0, what.target, ""); /* it sends once it is connected */
    c->iov.iov_len = (size_t)snprintf(
        c->request, sizeof c->request,
        "POST / HTTP/1.1\r\nHost: n1\r\nConnection: close\r\nX-Amz-Target: %s\r\n"
        "Content-Type: application/x-amz-json-1.1\r\nX-Amz-Date: %s\r\nAuthorization: "
        "AWS4-HMAC-SHA256 Credential=%s/%.8s/us-east-1/%s/aws4_request, SignedHeaders=%s, "
        "Signature=%s\r\nContent-Length: %zu\r\n\r\n%s",
        what.target, now, u->id, now, what.service, s.signed_headers.p, signature, strlen(body),
        body);
    return c;
}

static const char *await_response(struct call *c, const char *expected)
{
    for (unsigned i = 0; i < 20000 && !c->ended; i++) {
        run_ms(c->w, 1);
    }
    if (strstr(c->answer, expected) == NULL) {
        fprintf(stderr, "expected %s in: %s\n", expected, c->answer);
    }
    CHECK(c->ended && strstr(c->answer, expected) != NULL);
    return c->answer;
}

static void open_teams(struct world *w)
{
    world_open(w, 1);
    struct client *c = sign_in_admin(w, &admin);
    ann = make_team_user(c, "ann");
    bob = make_team_user(c, "bob");
    CHECK(strstr(call(w, 400, "ListStreams", "{}"), "UnrecognizedClient") != NULL);
    /* Without jitter, calls that begin together arrive together and in order. */
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {MS, MS}});
}

/* Bob sends a burst, of which some calls get `refusal`. The others' calls follow at once. */
static void exhaust(struct world *w, struct signed_call what, const char *refusal,
                    const char *served)
{
    struct call *calls[26];
    unsigned refused = 0;
    for (unsigned i = 0; i < 26; i++) {
        calls[i] = begin_signed(w, i < 24 ? &bob : i == 24 ? &ann : &admin, what, i);
    }
    for (unsigned i = 0; i < 26; i++) {
        refused += strstr(await_response(calls[i], i < 24 ? "" : served), refusal) != NULL;
    }
    fprintf(stderr, "%u times %s\n", refused, refusal);
    CHECK(refused > 0 && refused < 24);
    run_ms(w, 3000);
}

static void exhaust_pool(struct world *w, const char *name, struct signed_call what,
                         const char *served)
{
    struct fair_pool *pool = find_pool(w, name);
    const uint64_t limit = pool->limit;
    pool->limit = 4;
    exhaust(w, what, name, served);
    CHECK(pool->refusals > 0 && (pool->used == 0 || strcmp(name, "metric_points") == 0));
    pool->limit = limit;
}

#define KINESIS(name, body) ((struct signed_call){"kinesis", "Kinesis_20131202." name, body})
#define OK "HTTP/1.1 200 "

STORY(puts_and_rates)
{
    w->tune = tune_with_rates;
    open_teams(w);
    const struct signed_call create =
        KINESIS("CreateStream", "{\"StreamName\":\"#\",\"ShardCount\":1}");
    const struct signed_call put =
        KINESIS("PutRecord", "{\"StreamName\":\"#\",\"PartitionKey\":\"k\",\"Data\":\"AAAA\"}");
    for (unsigned i = 0; i < 26; i++) {
        await_response(begin_signed(w, &admin, create, i), OK);
        run_ms(w, 200);
    }
    run_ms(w, 3000);
    exhaust_pool(w, "aws_producers", put, OK);
    exhaust_pool(w, "aws_connections", put, OK);
    struct atomic_pool *bytes = &w->nodes[0].node->shared.memory->aws_puts;
    bytes->limit = 16;
    exhaust(w, put, "bob has used its share of the pool aws_put_memory", OK);
    exhaust(w, put, "ProvisionedThroughputExceededException", OK);
    CHECK(bytes->used == 0 && w->nodes[0].node->shared.memory->aws_memory.used == 0);
    exhaust(w, KINESIS("ListStreams", "{}"), "Rate exceeded for account", OK);
}

STORY(other_services)
{
    w->tune = tune;
    open_teams(w);
    exhaust_pool(w, "aws_lookups", KINESIS("ListShards", "{\"StreamName\":\"#\"}"),
                 "ResourceNotFoundException");
    exhaust_pool(
        w, "aws_service_calls",
        (struct signed_call){"logs", "Logs_20140328.CreateLogGroup", "{\"logGroupName\":\"#\"}"},
        OK);
    exhaust_pool(w, "metric_points",
                 (struct signed_call){
                     "monitoring", "GraniteServiceVersion20100801.PutMetricData",
                     "{\"Namespace\":\"n\",\"MetricData\":[{\"MetricName\":\"#\",\"Value\":1}]}"},
                 OK);
    char id[1024], body[200];
    const struct signed_call create = {"kms", "TrentService.CreateKey",
                                       "{\"Origin\":\"EXTERNAL\"}"};
    member(await_response(begin_signed(w, &admin, create, 0), OK), "KeyId", id);
    snprintf(body, sizeof body,
             "{\"KeyId\":\"%.40s\",\"WrappingAlgorithm\":\"RSAES_OAEP_SHA_256\","
             "\"WrappingKeySpec\":\"RSA_2048\"}",
             id);
    exhaust_pool(w, "aws_key_imports",
                 (struct signed_call){"kms", "TrentService.GetParametersForImport", body}, OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(puts_and_rates),
                                       cmocka_unit_test(other_services)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
