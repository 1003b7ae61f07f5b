/* See read_pacer.h. */
#include "server/lane/read_pacer.h"

#include "server/access/tenant.h"
#include "server/lane/lane.h"

enum {
    /* The window holds at least the writes of this fraction of a second, so that readers can catch
     * up with fast producers. */
    WINDOWS_PER_S = 16,
    NODE_WRITES_MS = 1500,
    YIELD_MS = 1000,
    /* Short reads hardly delay a put, so the pause grows with the square of their lane time. */
    EQUAL_PAUSE_NS = 500000,
    PAUSE_PER_BUSY_MAX = 8,
    KINESIS_COST = 3,    /* of reading, forwarding and encoding, relative to reading */
    READS_PER_WRITE = 8, /* pauses do not limit reads to less than this multiple of the writes */
    PAUSE_MAX_NS = 100000000
};

static bool is_yielding(const struct lane *l)
{
    return env_now_ms(l->env) < l->read_pacer.yields_until_ms;
}

static uint64_t busy_ns(struct env *env)
{
    uint64_t rested = env_rested_ns(env);
    return env_clock_ns(env) - rested;
}

void read_pacer_note_reader(struct lane *l, const struct caller *reader)
{
    const struct tenant tenant = reader != NULL ? tenant_of_caller(reader) : (struct tenant){0};
    if (write_pacer_has_other_writer(l, &tenant)) {
        l->read_pacer.yields_until_ms = env_now_ms(l->env) + YIELD_MS;
    }
}

uint64_t read_pacer_window(const struct lane *l)
{
    const struct read_pacer *p = &l->read_pacer;
    uint64_t rate = max_u64(p->written, p->written_before);
    if (rate == 0 && env_now_ms(l->env) >= p->node_writes_until_ms) {
        return READ_WINDOW_MAX;
    }
    uint64_t least = is_yielding(l) ? READ_WINDOW_YIELDING : READ_WINDOW_MIN;
    return min_u64(max_u64(rate / WINDOWS_PER_S, least), READ_WINDOW_MAX);
}

/* A small batch may be large once it is decompressed. */
static uint64_t least_cost(uint64_t window)
{
    return min_u64(window, READ_WINDOW_MIN) / 4;
}

static bool window_is_open(struct lane *l)
{
    struct fair_pool *window = &l->read_pacer.window;
    window->limit = read_pacer_window(l);
    return window->used + least_cost(window->limit) <= window->limit;
}

static void start_read(struct read_pacer *p, struct backlog_read *read)
{
    p->window.used += read->cost;
    read->start(read);
}

void read_pacer_submit(struct lane *l, struct backlog_read *read, const struct tenant *tenant)
{
    struct read_pacer *p = &l->read_pacer;
    read->cost = max_u64(read->cost, least_cost(read_pacer_window(l)));
    if (p->waiting.n == 0 && window_is_open(l)) {
        if (p->window.used == 0) {
            p->busy_ns = busy_ns(l->env);
        }
        start_read(p, read);
    } else {
        p->window.refusals++;
        fair_queue_push(&p->waiting, &read->entry, tenant);
    }
}

static void start_waiting_reads(struct env_timer *pause)
{
    struct lane *l = container_of(pause, struct lane, read_pacer.pause);
    struct read_pacer *p = &l->read_pacer;
    env_timer_close(pause);
    p->busy_ns = busy_ns(l->env);
    p->window.used -= p->finished;
    p->finished = 0;
    p->finished_for_kinesis = false;
    while (p->waiting.n > 0 && window_is_open(l)) {
        start_read(p, container_of(fair_queue_pop(&p->waiting), struct backlog_read, entry));
    }
}

static uint64_t pause_ns(const struct lane *l)
{
    const struct read_pacer *p = &l->read_pacer;
    uint64_t busy = max_u64(busy_ns(l->env), p->busy_ns) - p->busy_ns;
    busy *= p->finished_for_kinesis ? KINESIS_COST : 1;
    uint64_t rate = READS_PER_WRITE * max_u64(p->written, p->written_before);
    uint64_t longest = min_u64(p->finished * 1000000000 / max_u64(rate, 1), PAUSE_MAX_NS);
    uint64_t percent = min_u64(100 * busy / EQUAL_PAUSE_NS, 100 * (uint64_t)PAUSE_PER_BUSY_MAX);
    return min_u64(busy / 100 * percent, longest);
}

static void start_pause(struct env_msg *m)
{
    struct lane *l = container_of(m, struct lane, read_pacer.next_turn);
    struct env_timer *pause = &l->read_pacer.pause;
    if (is_yielding(l) && !l->closing && env_timer_init(l->env, pause, start_waiting_reads) == 0) {
        env_timer_start_ns(pause, pause_ns(l));
    } else {
        start_waiting_reads(pause);
    }
}

void read_pacer_finish(struct lane *l, struct backlog_read *read)
{
    struct read_pacer *p = &l->read_pacer;
    if (read->cost > 0 && p->finished == 0) {
        env_post(l->env, &p->next_turn, start_pause);
    }
    p->finished += read->cost;
    p->finished_for_kinesis |= read->cost > 0 && read->for_kinesis;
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
