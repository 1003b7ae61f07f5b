/* See write_pacer.h. */
#include "server/lane/write_pacer.h"

#include "server/lane/intake.h"

enum {
    WINDOW_NS = 4000000, /* the window holds what the lane commits in this much busy time */
    WRITER_MS = 2000,
    ANNOUNCE_MS = WRITER_MS / 2,
    SEVERAL_WRITERS = 0 /* instead of a hash */
};

static uintptr_t hash_writer(const char *account, const char *user)
{
    return (uintptr_t)tenant_hash_names(account, user) | 1;
}

static void remember_writer(struct lane *l, void *hash)
{
    struct write_pacer *p = &l->write_pacer;
    uint64_t now_ms = env_now_ms(l->env), writer = (uintptr_t)hash;
    if (writer == SEVERAL_WRITERS) {
        p->shared_until_ms = now_ms + WRITER_MS;
        return;
    }
    if (writer != p->writer) {
        p->shared_until_ms = max_u64(p->shared_until_ms, p->writer_until_ms);
    }
    p->writer = writer;
    p->writer_until_ms = now_ms + WRITER_MS;
}

void write_pacer_note_writer(struct lane *l, const struct fair_share *share)
{
    struct write_pacer *p = &l->write_pacer;
    uintptr_t writer = hash_writer(share->account, share->user);
    uint64_t now_ms = env_now_ms(l->env);
    bool several = writer != p->writer && now_ms < p->writer_until_ms;
    p->share = share;
    remember_writer(l, (void *)writer);
    if (now_ms < p->announced_ms[several] + ANNOUNCE_MS) {
        return;
    }
    p->announced_ms[several] = now_ms;
    for (unsigned i = 0; i < l->node->n_lanes; i++) {
        if (i != l->number) {
            lane_run(l->node->lanes[i], remember_writer,
                     (void *)(several ? SEVERAL_WRITERS : writer));
        }
    }
}

bool write_pacer_has_other_writer(const struct lane *l, const struct tenant *tenant)
{
    const struct write_pacer *p = &l->write_pacer;
    uint64_t now_ms = env_now_ms(l->env);
    return tenant->user != NULL && (now_ms < p->shared_until_ms ||
                                    (now_ms < p->writer_until_ms &&
                                     p->writer != hash_writer(tenant->account, tenant->user)));
}

void write_pacer_tick(struct lane *l, uint64_t elapsed_ns, uint64_t busy_ns)
{
    struct write_pacer *p = &l->write_pacer;
    struct gate *proposals = &l->intake->proposals;
    uint64_t window = UINT64_MAX, before = proposals->pool.limit;
    if (env_now_ms(l->env) < p->shared_until_ms) {
        /* A slow disk or link needs a large window, and a stuck shard must not hold all of it. */
        bool waits = busy_ns <= elapsed_ns / 3 || p->committed == 0;
        bool was_full = proposals->waiters.n > 0 || proposals->pool.refusals != p->refusals;
        window = !waits ? p->committed * WINDOW_NS / busy_ns : was_full ? 2 * before : before;
    }
    proposals->pool.limit = min_u64(max_u64(window, WRITE_WINDOW_MIN), p->window_max);
    p->committed = 0;
    p->refusals = proposals->pool.refusals;
    p->share = NULL;
    if (proposals->pool.limit > before) {
        gate_wake(proposals);
    }
}
