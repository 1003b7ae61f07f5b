/* workload_read.c: applications that read natively: by turns from the horizon at the leaders; from what is newest, spread over all replicas; from the horizon with each answer
 * confirmed by a majority; pushed to a registered consumer. Beside them leaders are asked for their ends, which must never lie before what was acknowledged. */
#include <stdlib.h>

#include "client/lib/unpack.h"
#include "jepsen/workload_follow.h"
#include "proto/base.h"

enum { AGAIN_MS = 300, PROBE_MS = 200, PROBE_TIMEOUT_MS = 2000 };

struct native {
    struct application application;
    struct sluice_client *client;
    bool spread, latest, fresh;
    char consumer[32];          /* "": it fetches */
    struct unpacker unpacker;
};
struct native_shard {
    struct followed *followed;
    struct native *native;
    struct sluice_reader *reader;
    struct sluice_subscription *subscription;
    struct env_timer again;
};

static void shard_open(struct native_shard *n);

static void again(struct env_timer *t) { shard_open(container_of(t, struct native_shard, again)); }

static void ended(struct native_shard *n, const struct sluice_read_end *end)
{
    struct followed *s = n->followed;
    struct run *r = n->native->application.run;
    s->next = end->next_offset;
    if (end->code == 0 && end->closed) {
        followed_ended(s);
        application_look(&n->native->application, n->native->client, s->shard);
        return;
    }
    run_note(r, "%s: shard %u ended at offset %llu: %s: %s", n->native->application.name, s->shard, (unsigned long long)end->next_offset, sluice_error_text(end->code),
             end->message != NULL ? end->message : "");
    run_refused(r, true, env_clock_ns(r->env), end->code);
    if (end->code == SLUICE_E_EXPIRED) {
        followed_lost_place(s);
    }
    env_timer_start_ms(&n->again, AGAIN_MS);
}

/* ---- fetched ---- */

static void on_records(struct sluice_reader *reader, const struct sluice_records *batch, void *user)
{
    (void)reader;
    followed_batch(((struct native_shard *)user)->followed, batch);
}

static void on_caught_up(struct sluice_reader *reader, uint64_t next_offset, void *user)
{
    (void)reader;
    struct followed *s = ((struct native_shard *)user)->followed;
    s->next = next_offset;
    s->last_read_ns = env_clock_ns(s->application->run->env);
}

static void on_reader_ended(struct sluice_reader *reader, const struct sluice_read_end *end, void *user)
{
    struct native_shard *n = user;
    ended(n, end);
    sluice_reader_close(reader);
    n->reader = NULL;
}

/* ---- pushed ---- */

static void on_pushed(struct sluice_subscription *u, struct sluice_pushed *p, void *user)
{
    (void)u;
    struct native_shard *n = user;
    uint64_t from = p->offset;
    for (size_t at = 0; at < p->len;) {
        struct sluice_records records = {.shard = n->followed->shard, .shard_created_s = p->shard_created_s, .millis_behind = p->millis_behind};
        uint32_t len;
        const char *why = "";
        if (unpack_batch(&n->native->unpacker, p->data + at, from, UINT64_MAX, &records, &len, &why) != 0) {
            run_note(n->native->application.run, "%s: a batch that was pushed cannot be read: %s", n->native->application.name, why);
            return;
        }
        followed_batch(n->followed, &records);
        from = n->followed->next;
        at += len;
    }
    n->followed->next = p->next_offset;
}

static void on_subscription_ended(struct sluice_subscription *u, const struct sluice_read_end *end, void *user)
{
    struct native_shard *n = user;
    ended(n, end);
    sluice_subscription_close(u);
    n->subscription = NULL;
}

/* ---- both ---- */

static void shard_open(struct native_shard *n)
{
    const struct native *a = n->native;
    const struct followed *s = n->followed;
    struct sluice_position from = {.kind = a->latest && !s->child && s->next == 0 ? SLUICE_LATEST : s->next == 0 ? SLUICE_TRIM_HORIZON : SLUICE_AT_OFFSET, .offset = s->next};
    int code;
    if (a->consumer[0] != '\0') {
        struct sluice_subscription_options o = {.consumer = a->consumer, .pushed = on_pushed, .ended = on_subscription_ended, .user = n};
        code = sluice_subscription_open(a->client, a->application.run->stream, s->shard, &from, &o, &n->subscription);
    } else {
        struct sluice_reader_options o = {.records = on_records, .ended = on_reader_ended, .caught_up = on_caught_up, .user = n, .spread = a->spread, .fresh = a->fresh};
        code = sluice_reader_open(a->client, a->application.run->stream, s->shard, &from, &o, &n->reader);
    }
    sluice_assert(code == 0);
}

static void native_open(struct followed *s)
{
    struct native_shard *n = xcalloc(1, sizeof *n);
    *n = (struct native_shard){.followed = s, .native = container_of(s->application, struct native, application)};
    s->source = n;
    sluice_assert(env_timer_init(s->application->run->env, &n->again, again) == 0);
    shard_open(n);
}

static void registered(const struct sluice_result *result, void *user)
{
    struct native *a = user;
    if (result->code != 0 && result->code != SLUICE_E_EXISTS && result->code != SLUICE_E_IN_USE) {
        run_note(a->application.run, "%s cannot be registered: %s: %s", a->application.name, sluice_error_text(result->code), result->message);
        env_stop(a->application.run->env);
        return;
    }
    application_look(&a->application, a->client, UINT32_MAX);
}

/* ---- the leaders' ends ---- */

struct probe { struct run *run; struct sluice_client *client; struct env_timer timer; uint32_t shard; uint64_t start; };

static void probe_done(const struct sluice_result *result, void *user)
{
    struct probe *p = user;
    struct run *r = p->run;
    if (result->code == 0) {
        const Sluice__PositionReply *reply = (const Sluice__PositionReply *)result->reply;
        char text[SEQNO_TEXT_MAX];
        seqno_format(&(struct seqno){r->created_s[p->shard], p->shard, reply->offset, 0}, text);
        fprintf(r->history, "{\"op\":\"read\",\"p\":999,\"s\":%llu,\"e\":%llu,\"r\":\"ok\",\"stream\":\"%s\",\"shard\":%u,\"sess\":0,\"via\":\"native\",\"from\":\"%s\",\"recs\":[],\"tail\":true}\n",
                (unsigned long long)p->start, (unsigned long long)env_clock_ns(r->env), r->stream, p->shard, text);
    }
    if (!r->stopping) {
        env_timer_start_ms(&p->timer, PROBE_MS);
    }
}

static void probe(struct env_timer *t)
{
    struct probe *p = container_of(t, struct probe, timer);
    struct run *r = p->run;
    for (unsigned tries = 0; tries < 100; tries++) {
        p->shard = (uint32_t)run_random(r, SHARDS_MAX);
        if (r->end[p->shard] > 0) {
            break;
        }
    }
    p->shard = r->end[p->shard] > 0 ? p->shard : (uint32_t)run_random(r, r->shards);
    p->start = env_clock_ns(r->env);
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.shard = p->shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    const struct sluice_call_options o = {.stream = r->stream, .shard = p->shard, .timeout_ms = PROBE_TIMEOUT_MS};
    sluice_assert(sluice_call(p->client, FRAME_POSITION, &m.base, &o, probe_done, p) == 0);
}

void native_readers_start(struct run *r)
{
    static const char *const names[] = {"the reader from the horizon", "the reader of what is new", "the reader of confirmed records", "the registered consumer"};
    for (unsigned i = 0; i < r->readers; i++) {
        struct native *a = xcalloc(1, sizeof *a);
        *a = (struct native){.application = {.name = names[i % 4], .via = "native", .open = native_open, .partial = i % 4 == 1}, .client = run_client(r),
                             .spread = i % 4 == 1, .latest = i % 4 == 1, .fresh = i % 4 == 2};
        application_start(r, &a->application);
        if (i % 4 != 3) {
            application_look(&a->application, a->client, UINT32_MAX);
            continue;
        }
        snprintf(a->consumer, sizeof a->consumer, "workload-%u", i);
        Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
        m.stream = (char *)(uintptr_t)r->stream;
        m.name = a->consumer;
        sluice_assert(sluice_call(a->client, FRAME_CONSUMER_REGISTER, &m.base, NULL, registered, a) == 0);
    }
    struct probe *p = xcalloc(1, sizeof *p);
    *p = (struct probe){.run = r, .client = run_client(r)};
    sluice_assert(env_timer_init(r->env, &p->timer, probe) == 0);
    env_timer_start_ms(&p->timer, PROBE_MS);
}
