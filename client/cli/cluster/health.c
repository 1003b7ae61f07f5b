/* sluice health: asks the admin ports of nodes, plain or through TLS, whether they are ready. Needs no credentials, as the ports answer that to everybody. */
#include "client/cli/cli.h"
#include "client/cli/http.h"
#include "proto/util/err.h"

enum { ASK_MS = 2000 };

struct asking {
    struct http_client http;
    struct env_timer timer;
    struct iovec iov;
    char request[400], said[ERR_MAX + 16];
    unsigned status;
    bool over;
};

static void on_ready(struct http_client *h)
{
    struct asking *a = h->user;
    http_client_send(h, &a->iov, 1);
}

static void on_answer(struct http_client *h, const struct http_answer *answer)
{
    struct asking *a = h->user;
    a->status = answer->status;
    snprintf(a->said, sizeof a->said, "%.*s", (int)strcspn(answer->body, "\n"), answer->body);
}

static void on_gone(struct http_client *h, const char *why)
{
    struct asking *a = h->user;
    if (a->status == 0) {
        snprintf(a->said, sizeof a->said, "%s", why);
    }
    a->over = true;
    env_stop(h->conn.env);
}

static void too_late(struct env_timer *t)
{
    http_client_close(&container_of(t, struct asking, timer)->http, "no response");
}

/* 200: ready; another status: not; 0: no answer. What was said is in a->said. */
static void ask(struct cli *c, struct asking *a, const struct http_url *url, struct tls_context *tls)
{
    static const struct http_client_ops ops = {.ready = on_ready, .answer = on_answer, .gone = on_gone};
    *a = (struct asking){.http = {.ops = &ops, .user = a}};
    int n = snprintf(a->request, sizeof a->request, "GET /health/ready HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", url->authority);
    a->iov = (struct iovec){.iov_base = a->request, .iov_len = (size_t)n};
    env_timer_init(c->env, &a->timer, too_late);
    env_timer_start_ms(&a->timer, ASK_MS);
    a->over = http_client_open(&a->http, c->env, url, tls) != 0;
    while (!a->over) {
        env_uv_run(c->env);
    }
    env_timer_close(&a->timer);
    http_client_deinit(&a->http);
}

static int health(struct cli *c)
{
    struct http_url url;
    const char *text = c->words[0];
    if (!http_url_parse(text, strlen(text), &url)) {
        return cli_usage(c, "expected an admin URL such as http://127.0.0.1:4571, not '%s'", text);
    }
    struct tls_context *tls = NULL;
    char err[256];
    if (c->env == NULL && env_uv_open(&c->env) != 0) {
        return cli_error("cannot open an event loop");
    }
    struct sluice_client_options trusted = {0};
    sluice_client_environment(&trusted);
    const char *ca = cli_value(c, "ca") != NULL ? cli_value(c, "ca") : trusted.ca != NULL ? trusted.ca : c->authorities;
    if (url.tls && tls_context_open(c->env, &tls, &(struct tls_options){.authorities = ca, .system = ca == NULL}, err) != 0) {
        return cli_error("%s", err);
    }
    struct asking a;
    ask(c, &a, &url, tls);
    tls_context_unref(tls);
    if (c->json) {
        cli_print_json(json_pack("{s:b, s:s}", "ready", a.status == 200, "text", a.said));
    } else {
        puts(a.said);
    }
    return a.status == 200 ? CLI_DONE : CLI_FAILED;
}

const struct cli_command cli_health_command = {
    "health",
    NULL,
    "URL",
    1,
    1,
    "Check whether a node is ready. URL is the node's admin address. The command exits with status "
    "0 if the node is ready, and otherwise prints what it is waiting for.",
    {{"ca", "FILE",
      "PEM file of trusted CA certificates (default: $SLUICE_CA, $AWS_CA_BUNDLE, or the system "
      "trust store)"}},
    health};
