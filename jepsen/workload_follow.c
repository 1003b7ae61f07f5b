/* workload_follow.c: see workload_follow.h. */
#include "jepsen/workload_follow.h"

#include <stdlib.h>

#include "proto/base.h"

enum { AGAIN_MS = 200, READERS_FROM = 1000 /* numbers of processes */ };

void application_start(struct run *r, struct application *a)
{
    unsigned n = 0;
    for (const struct application *b = r->applications; b != NULL; b = b->next) {
        n++;
    }
    a->run = r;
    a->process = READERS_FROM + n;
    a->next = r->applications;
    r->applications = a;
}

static struct followed *find(const struct application *a, uint32_t shard)
{
    for (unsigned i = 0; i < a->n; i++) {
        if (a->shards[i]->shard == shard) {
            return a->shards[i];
        }
    }
    return NULL;
}

void application_learn(struct application *a, uint32_t shard, const uint32_t *parents, unsigned n_parents)
{
    if (find(a, shard) != NULL || a->n == SHARDS_MAX) {
        return;
    }
    struct followed *s = xcalloc(1, sizeof *s);
    *s = (struct followed){.application = a, .shard = shard, .n_parents = n_parents, .last_read_ns = env_clock_ns(a->run->env)};
    s->session = (struct history_session){.file = a->run->history, .stream = a->run->stream, .via = a->via, .process = a->process, .number = a->n + 1, .shard = shard};
    sluice_assert(n_parents <= ARRAY_LEN(s->parents));
    for (unsigned i = 0; i < n_parents; i++) {
        s->parents[i] = parents[i];
    }
    a->shards[a->n++] = s;
}

void application_go_on(struct application *a)
{
    for (unsigned i = 0; i < a->n; i++) {
        struct followed *s = a->shards[i];
        bool ready = !s->begun;
        for (unsigned p = 0; ready && p < s->n_parents; p++) {
            const struct followed *parent = find(a, s->parents[p]);
            bool expired = a->first_unlisted == 0 || s->parents[p] < a->first_unlisted;
            ready = parent != NULL ? parent->ended : expired;
            s->child = s->child || parent != NULL;
        }
        if (ready) {
            s->begun = true;
            a->open(s);
        }
    }
}

void followed_record(struct followed *s, const struct seqno *number, const void *key, size_t key_n, const void *data, size_t n)
{
    struct run *r = s->application->run;
    uint64_t value = value_of(key, key_n, data, n), now = env_clock_ns(r->env);
    if (value == 0) {
        run_note(r, "%s: the record at offset %llu of shard %u is not as it was put", s->application->name, (unsigned long long)number->offset, s->shard);
    }
    history_session_add(&s->session, s->last_read_ns, now, number, value);
    s->last_read_ns = now;
    s->next = number->offset + 1;
    s->application->records++;
}

void followed_batch(struct followed *s, const struct sluice_records *b)
{
    for (size_t i = 0; i < b->n; i++) {
        const struct batch_record *v = &b->v[i];
        followed_record(s, &(struct seqno){b->shard_created_s, b->shard, v->offset, b->time_ms / 1000}, v->key, v->key_len, v->data, v->data_len);
    }
}

void followed_ended(struct followed *s)
{
    struct run *r = s->application->run;
    s->ended = true;
    history_session_closed(&s->session, env_clock_ns(r->env), s->next);
}

void followed_lost_place(struct followed *s)
{
    history_session_flush(&s->session);
    s->session.number += SHARDS_MAX;
    s->next = 0;
    s->child = s->application->partial = true;
}

void applications_drained(struct run *r)
{
    for (const struct application *a = r->applications; a != NULL; a = a->next) {
        if (!a->partial) {
            fprintf(r->history, "{\"op\":\"drained\",\"app\":%u,\"at\":%llu}\n", a->process, (unsigned long long)env_clock_ns(r->env));
        }
    }
}

void applications_flush(struct run *r)
{
    for (const struct application *a = r->applications; a != NULL; a = a->next) {
        for (unsigned i = 0; i < a->n; i++) {
            history_session_flush(&a->shards[i]->session);
        }
    }
}

/* Shards with acknowledged records that the application has not come to. out: NULL, or where they are told. */
static unsigned behind(const struct application *a, FILE *out)
{
    unsigned n = 0;
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        if (a->run->end[i] == 0) {
            continue;
        }
        const struct followed *s = find(a, i);
        if (s != NULL && (s->ended || s->next >= a->run->end[i])) { /* it may end earlier, as the rest has expired: the checker judges that */
            continue;
        }
        n++;
        if (out != NULL) {
            fprintf(out, "%s is at offset %llu of shard %u, where %llu is the last that was acknowledged\n", a->name, s != NULL ? (unsigned long long)s->next : 0ull, i,
                    (unsigned long long)a->run->end[i] - 1);
        }
    }
    return n;
}

unsigned applications_behind(const struct run *r)
{
    unsigned n = 0;
    for (const struct application *a = r->applications; a != NULL; a = a->next) {
        n += behind(a, NULL);
    }
    return n;
}

void applications_tell_behind(const struct run *r, FILE *out)
{
    for (const struct application *a = r->applications; a != NULL; a = a->next) {
        behind(a, out);
    }
}

void applications_tell(const struct run *r, FILE *out)
{
    for (const struct application *a = r->applications; a != NULL; a = a->next) {
        fprintf(out, "%s: %llu records\n", a->name, (unsigned long long)a->records);
    }
}

/* ---- the stream's shards, natively -------------------------------------------------------------------------------------------- */

struct look { struct application *application; struct sluice_client *client; uint32_t shard; struct env_timer again; };

static void look_send(struct look *l);

static void look_again(struct env_timer *t) { look_send(container_of(t, struct look, again)); }

static void look_done(const struct sluice_result *result, void *user)
{
    struct look *l = user;
    bool children = l->shard == UINT32_MAX;
    const Sluice__StreamInfo *info = result->code == 0 ? ((const Sluice__StreamReply *)result->reply)->stream : NULL;
    for (size_t i = 0; info != NULL && i < info->n_shards; i++) {
        for (size_t p = 0; p < info->shards[i]->n_parents; p++) {
            children = children || info->shards[i]->parents[p] == l->shard;
        }
    }
    if (info == NULL || !children) { /* a node that has not heard of the reshard yet */
        env_timer_start_ms(&l->again, AGAIN_MS);
        return;
    }
    for (size_t i = 0; i < info->n_shards; i++) {
        application_learn(l->application, info->shards[i]->shard, info->shards[i]->parents, (unsigned)info->shards[i]->n_parents);
    }
    application_go_on(l->application);
    env_timer_close(&l->again);
    free(l);
}

static void look_send(struct look *l) { sluice_assert(sluice_stream_describe(l->client, l->application->run->stream, look_done, l) == 0); }

void application_look(struct application *a, struct sluice_client *c, uint32_t shard)
{
    struct look *l = xcalloc(1, sizeof *l);
    *l = (struct look){.application = a, .client = c, .shard = shard};
    sluice_assert(env_timer_init(a->run->env, &l->again, look_again) == 0);
    look_send(l);
}
