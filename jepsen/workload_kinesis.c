/* workload_kinesis.c: see workload_kinesis.h.
 *
 * What becomes of a call: an answer tells it (4xx: nothing was done; 503 too, by what the endpoint promises; other 5xx: nobody knows). A request that left and has no answer is of
 * unknown outcome and is not sent again. One that never left is tried at the next node until its time is over. Requests are signed by the clock of the node that gets them, as its last
 * answer told it: AWS's clients correct their time like this. */
#include "jepsen/workload_kinesis.h"

#include <stdlib.h>

#include "client/common/kinesis_answer.h"
#include "proto/base.h"

enum { CALL_MS = 15000, CONNECT_MS = 1000, AGAIN_MS = 100 };

static void go_on(struct kinesis_link *l);

static void finish(struct kinesis_link *l, struct kinesis_result *r)
{
    kinesis_done done = l->done;
    void *user = l->user;
    r->place = l->at;
    r->start = l->start;
    r->end = env_clock_ns(l->run->env);
    run_refused_as(l->run, strncmp(l->operation, "Get", 3) == 0, l->start, r->type);
    l->operation = NULL;
    l->sent = false;
    free(l->body);
    l->body = NULL;
    env_timer_stop(&l->timer);
    done(user, r);
}

static uint64_t left_ms(const struct kinesis_link *l)
{
    uint64_t spent = (env_clock_ns(l->run->env) - l->start) / 1000000;
    return spent < CALL_MS ? CALL_MS - spent : 0;
}

static void on_answer(struct http_client *h, const struct http_answer *a)
{
    struct kinesis_link *l = h->user;
    l->places[l->at].ahead_ms = a->date_ms != 0 ? (int64_t)a->date_ms - (int64_t)env_wall_ms(l->run->env) : 0;
    char type[64] = "", message[200] = "";
    json_t *answer = a->status == 200 && a->n > 0 ? json_loadb(a->body, a->n, 0, NULL) : NULL;
    if (a->status != 200) {
        kinesis_error_read(false, a->body, a->n, type, message);
    } else if (a->n > 0 && answer == NULL) {
        run_note(l->run, "%s: an answer that is not JSON", l->operation);
    }
    struct kinesis_result r = {.outcome = a->status == 200 ? HISTORY_OK : a->status < 500 || a->status == 503 ? HISTORY_FAIL : HISTORY_INFO, .type = type, .message = message,
                               .answer = answer};
    l->ready = l->ready && !a->last;
    finish(l, &r);
    json_decref(answer);
}

static void on_ready(struct http_client *h)
{
    struct kinesis_link *l = h->user;
    l->connecting = false;
    l->ready = true;
    if (l->operation != NULL) {
        env_timer_stop(&l->timer);
        go_on(l);
    }
}

static void on_gone(struct http_client *h, const char *why)
{
    struct kinesis_link *l = h->user;
    (void)why;
    l->ready = l->connecting = false;
    l->at = (l->at + 1) % l->n_places;
    if (l->operation == NULL) {
        return;
    }
    if (l->sent) {
        finish(l, &(struct kinesis_result){.outcome = HISTORY_INFO, .type = "", .message = "no answer"});
    } else {
        env_timer_start_ms(&l->timer, AGAIN_MS);
    }
}

static const struct http_client_ops http_ops = {.ready = on_ready, .answer = on_answer, .gone = on_gone};

/* The call goes one step further: connect, or send. */
static void go_on(struct kinesis_link *l)
{
    if (l->ready) {
        uint8_t sha256[KINESIS_SHA256];
        l->iov[1] = (struct iovec){l->body, strlen(l->body)};
        kinesis_hash(&l->iov[1], 1, sha256);
        uint64_t now_ms = env_wall_ms(l->run->env) + (uint64_t)l->places[l->at].ahead_ms;
        l->iov[0] = (struct iovec){l->head, kinesis_head(&l->places[l->at].signer, l->operation, false, now_ms, sha256, l->iov[1].iov_len, l->head)};
        l->sent = true;
        env_timer_start_ms(&l->timer, CALL_MS);
        http_client_send(&l->http, l->iov, 2);
        return;
    }
    if (left_ms(l) == 0) {
        finish(l, &(struct kinesis_result){.outcome = HISTORY_FAIL, .type = "", .message = "no node can be reached"});
        return;
    }
    l->connecting = http_client_open(&l->http, l->run->env, &l->places[l->at].url, l->run->tls) == 0;
    l->at = l->connecting ? l->at : (l->at + 1) % l->n_places;
    env_timer_start_ms(&l->timer, l->connecting ? CONNECT_MS : AGAIN_MS);
}

static void on_timer(struct env_timer *t)
{
    struct kinesis_link *l = container_of(t, struct kinesis_link, timer);
    if (l->sent || l->connecting) {
        if (l->sent) {
            run_note(l->run, "%s: no answer from %s within %d ms", l->operation, l->places[l->at].url.authority, CALL_MS);
        }
        http_client_close(&l->http, "silent"); /* gone follows */
    } else if (l->operation != NULL && !l->http.open) {
        go_on(l);
    } else if (l->operation != NULL) {
        env_timer_start_ms(&l->timer, AGAIN_MS); /* the former connection is still being closed */
    }
}

void kinesis_link_call(struct kinesis_link *l, const char *operation, json_t *body, kinesis_done done, void *user)
{
    sluice_assert(l->operation == NULL);
    l->operation = operation;
    l->body = json_dumps(body, JSON_COMPACT);
    json_decref(body);
    l->done = done;
    l->user = user;
    l->start = env_clock_ns(l->run->env);
    if (l->ready) {
        go_on(l);
    } else {
        env_timer_start_ms(&l->timer, 1);
    }
}

void kinesis_link_move(struct kinesis_link *l)
{
    sluice_assert(l->operation == NULL);
    if (l->ready) {
        l->ready = false;
        http_client_close(&l->http, "to another node");
    }
}

void kinesis_link_init(struct kinesis_link *l, struct run *r, unsigned first)
{
    const char *access_key = getenv("AWS_ACCESS_KEY_ID"), *secret = getenv("AWS_SECRET_ACCESS_KEY"), *region = getenv("AWS_DEFAULT_REGION");
    *l = (struct kinesis_link){.run = r, .http = {.ops = &http_ops, .user = l}};
    for (const char *p = r->kinesis; *p != '\0' && l->n_places < KINESIS_PLACES_MAX; l->n_places++) {
        size_t n = strcspn(p, ",");
        struct http_url *url = &l->places[l->n_places].url;
        if (!http_url_parse(p, n, url) ||
            !kinesis_signer_init(&l->places[l->n_places].signer, access_key != NULL ? access_key : "sluice", secret != NULL ? secret : "sluice", region != NULL ? region : "us-east-1",
                                 url->authority)) {
            fprintf(stderr, "sluice-workload: --kinesis: http(s)://HOST:PORT is needed, several separated by commas, not '%s'\n", r->kinesis);
            exit(2);
        }
        p += n + (p[n] == ',');
    }
    l->at = first % l->n_places;
    sluice_assert(env_timer_init(r->env, &l->timer, on_timer) == 0);
}

uint32_t kinesis_shard_number(const json_t *id)
{
    const char *text = json_string_value(id);
    return text != NULL && strncmp(text, "shardId-", 8) == 0 ? (uint32_t)strtoul(text + 8, NULL, 10) : UINT32_MAX;
}
