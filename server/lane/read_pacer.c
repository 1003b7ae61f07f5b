/* See read_pacer.h. */
#include "server/lane/read_pacer.h"

#include "server/lane/lane.h"

enum {
    /* The window holds at least the writes of this fraction of a second, so that readers can catch
     * up with fast producers. */
    WINDOWS_PER_S = 16,
    NODE_WRITES_MS = 1500
};

uint64_t read_pacer_window(const struct lane *l)
{
    const struct read_pacer *p = &l->read_pacer;
    uint64_t rate = max_u64(p->written, p->written_before);
    if (rate == 0 && env_now_ms(l->env) >= p->node_writes_until_ms) {
        return READ_WINDOW_MAX;
    }
    return min_u64(max_u64(rate / WINDOWS_PER_S, READ_WINDOW_MIN), READ_WINDOW_MAX);
}

static bool window_is_open(struct lane *l)
{
    struct fair_pool *window = &l->read_pacer.window;
    window->limit = read_pacer_window(l);
    return window->used + READ_COST_MIN <= window->limit;
}

static void start_read(struct read_pacer *p, struct backlog_read *read)
{
    p->window.used += read->cost;
    read->start(read);
}

void read_pacer_submit(struct lane *l, struct backlog_read *read, const struct tenant *tenant)
{
    struct read_pacer *p = &l->read_pacer;
    if (p->waiting.n == 0 && window_is_open(l)) {
        start_read(p, read);
    } else {
        p->window.refusals++;
        fair_queue_push(&p->waiting, &read->entry, tenant);
    }
}

static void start_waiting_reads(struct env_msg *m)
{
    struct lane *l = container_of(m, struct lane, read_pacer.next_turn);
    struct read_pacer *p = &l->read_pacer;
    p->window.used -= p->finished;
    p->finished = 0;
    while (p->waiting.n > 0 && window_is_open(l)) {
        start_read(p, container_of(fair_queue_pop(&p->waiting), struct backlog_read, entry));
    }
}

void read_pacer_finish(struct lane *l, struct backlog_read *read)
{
    struct read_pacer *p = &l->read_pacer;
    if (read->cost > 0 && p->finished == 0) {
        env_post(l->env, &p->next_turn, start_waiting_reads);
    }
    p->finished += read->cost;
    read->cost = 0;
}

static void note_node_writes(struct lane *l, void *arg)
{
    (void)arg;
    l->read_pacer.node_writes_until_ms = env_now_ms(l->env) + NODE_WRITES_MS;
}

/* Responses are encoded and sent on their connections' lanes, so all lanes slow down. */
void read_pacer_tick(struct lane *l)
{
    struct read_pacer *p = &l->read_pacer;
    for (unsigned i = 0; p->written > 0 && i < l->node->n_lanes; i++) {
        if (i != l->number) {
            lane_run(l->node->lanes[i], note_node_writes, NULL);
        }
    }
    p->written_before = p->written;
    p->written = 0;
    p->window.limit = read_pacer_window(l);
}
