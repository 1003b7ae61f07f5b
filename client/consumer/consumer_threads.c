/* The threaded consumer API. The core runs on its own thread, and callbacks run in a thread pool,
 * concurrently for different shards.
 *
 *   program's thread   starts and stops the consumer, and joins the other threads
 *   loop "consumer"    the core; hands each callback to an idle pool thread, or queues it
 *   pool thread        runs one callback and posts the result; blocks while it checkpoints */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/consumer/consumer_impl.h"
#include "storage/env_uv.h"
#include "storage/os/env_uv_threads.h"

enum { THREADS_MAX = 1000, STOP_POLL_MS = 200, SIGNAL_AGAIN_MS = 500, SLOW_STOP_MS = 3000 };

struct pool_thread {
    struct sluice_consumer_threads *all;
    struct env *env;
    struct env_msg msg;  /* carries the job to the thread and the result back */
    struct lease *lease; /* lease whose callback is running; NULL if idle */
    int code;
};

struct sluice_consumer_threads {
    struct env *root; /* event loop of the program's thread */
    struct env *loop;
    /* reads 0 in a forked child, which lacks the threads */
    const uint32_t *alive;
    const struct sluice_consumer_options *options; /* valid only until the consumer is opened */
    const struct consumer_hooks *above;
    uint32_t opened; /* futex word: 1 once the loop has opened the consumer or failed to */
    struct sluice_client *client;
    struct sluice_consumer *consumer;
    STAILQ_HEAD(, lease) ready;
    struct env_msg stop, over;
    /* fires if stopping is slow, to report how many callbacks still run */
    struct env_timer slow_stop_timer;
    bool running;  /* the consumer was opened successfully */
    bool stopping; /* the program's thread has requested a stop */
    int code;
    void (*ended)(struct sluice_consumer *c, int code, const char *message, void *user);
    struct env_uv_lock lock; /* protects `stats` */
    struct sluice_consumer_stats stats;
    struct env_signal interrupt, terminate; /* signal handlers of sluice_consumer_run() */
    uint64_t signalled_ms;                  /* time of the first signal; 0 if none yet */
    bool (*should_stop)(void *user);        /* polled by `poll` on the root loop; may be NULL */
    void *should_stop_arg;
    struct env_timer poll;
    unsigned n;
    struct pool_thread pool[];
};

/* Blocks until another thread sets the futex word with word_set(). */
static void word_await(const uint32_t *word)
{
    while (__atomic_load_n(word, __ATOMIC_ACQUIRE) == 0) {
        env_uv_word_wait(word, 0, UINT64_MAX);
    }
}

static void word_set(uint32_t *word)
{
    __atomic_store_n(word, 1, __ATOMIC_RELEASE);
    env_uv_word_wake(word); /* the waiter may already have freed the word */
}

/* ---- the pool ---- */

static void on_callback_done(struct env_msg *m);

/* Copies the statistics to where other threads can read them. */
static void publish_stats(struct sluice_consumer_threads *t)
{
    struct sluice_consumer_stats now;
    sluice_consumer_stats(t->consumer, &now);
    env_uv_lock(&t->lock);
    t->stats = now;
    env_uv_unlock(&t->lock);
}

void sluice_consumer_threads_stats(struct sluice_consumer_threads *t,
                                   struct sluice_consumer_stats *out)
{
    if (*t->alive == 0) {
        *out = (struct sluice_consumer_stats){0};
        return;
    }
    env_uv_lock(&t->lock);
    *out = t->stats;
    env_uv_unlock(&t->lock);
}

static void run_callback(struct env_msg *m)
{
    struct pool_thread *t = container_of(m, struct pool_thread, msg);
    t->code = consumer_lease_call(t->lease);
    env_post(t->all->loop, &t->msg, on_callback_done);
}

static void dispatch_to_thread(struct pool_thread *t, struct lease *l)
{
    t->lease = l;
    l->step_ns = env_now_ns(t->all->loop);
    env_post(t->env, &t->msg, run_callback);
}

/* Returns the next lease that waits for a thread, or NULL. A batch is withdrawn if its lease has
 * expired or is being released since it was queued. */
static struct lease *take_ready_lease(struct sluice_consumer_threads *all)
{
    for (struct lease *l; (l = STAILQ_FIRST(&all->ready)) != NULL;) {
        STAILQ_REMOVE_HEAD(&all->ready, ready);
        if (l->step != STEP_PROCESS ||
            (consumer_lease_held(l) && !consumer_wants_back(&l->shard))) {
            return l;
        }
        l->step = STEP_NONE;
        consumer_lease_schedule(l);
    }
    return NULL;
}

static void on_callback_done(struct env_msg *m)
{
    struct pool_thread *t = container_of(m, struct pool_thread, msg);
    struct sluice_consumer_threads *all = t->all;
    struct lease *l = t->lease, *next = take_ready_lease(all);
    int code = t->code;
    t->lease = NULL;
    if (next != NULL) {
        dispatch_to_thread(t, next);
    }
    consumer_step_finish(&l->shard, code);
    publish_stats(all);
}

static int run_in_pool(struct lease *l)
{
    struct sluice_consumer_threads *all = l->consumer->threads;
    for (unsigned i = 0; i < all->n; i++) {
        if (all->pool[i].lease == NULL) {
            dispatch_to_thread(&all->pool[i], l);
            return SLUICE_CONSUMER_LATER;
        }
    }
    l->step_ns = 0;
    if (l->step == STEP_SHUTDOWN || l->step == STEP_LOST) {
        STAILQ_INSERT_HEAD(&all->ready, l, ready); /* another instance waits for the shard */
    } else {
        STAILQ_INSERT_TAIL(&all->ready, l, ready);
    }
    return SLUICE_CONSUMER_LATER;
}

/* ---- blocking checkpoints ---- */

struct checkpoint_request {
    struct env_msg msg;
    uint32_t over;
    struct sluice_consumer_shard *shard;
    const struct sluice_consumer_record *last;
    bool is_note;
    const void *note;
    size_t len;
    int code;
};

static void save_done(int code, void *user)
{
    struct checkpoint_request *s = user;
    s->code = code;
    word_set(&s->over);
}

static void save_begin(struct env_msg *m)
{
    struct checkpoint_request *s = container_of(m, struct checkpoint_request, msg);
    int code = s->is_note ? sluice_consumer_note_begin(s->shard, s->note, s->len, save_done, s)
                          : sluice_consumer_checkpoint_begin(s->shard, s->last, save_done, s);
    if (code != 0) {
        save_done(code, s);
    }
}

static int save_and_wait(struct checkpoint_request s)
{
    const struct sluice_consumer *c = container_of(s.shard, struct lease, shard)->consumer;
    if (c->threads == NULL) {
        return SLUICE_E_NOT_SUPPORTED; /* in the core API, blocking would deadlock the loop */
    }
    /* with a host, `threads` points to the host */
    if (c->host == NULL && *((const struct sluice_consumer_threads *)c->threads)->alive == 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    env_post(c->env, &s.msg, save_begin);
    word_await(&s.over);
    return s.code;
}

int sluice_consumer_checkpoint(struct sluice_consumer_shard *shard,
                               const struct sluice_consumer_record *last)
{
    return save_and_wait((struct checkpoint_request){.shard = shard, .last = last});
}

int sluice_consumer_note(struct sluice_consumer_shard *shard, const void *note, size_t len)
{
    return save_and_wait(
        (struct checkpoint_request){.shard = shard, .is_note = true, .note = note, .len = len});
}

/* ---- the loop ---- */

static void thread_end(struct env_msg *m)
{
    env_stop(container_of(m, struct pool_thread, msg)->env);
}

static void stop_root_loop(struct env_msg *m)
{
    env_stop(container_of(m, struct sluice_consumer_threads, over)->root);
}

static void loop_end(void *user)
{
    struct sluice_consumer_threads *t = user;
    for (unsigned i = 0; i < t->n; i++) {
        env_post(t->pool[i].env, &t->pool[i].msg, thread_end);
    }
    env_post(t->root, &t->over, stop_root_loop);
    env_timer_close(&t->slow_stop_timer);
    env_stop(t->loop);
}

static void consumer_ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    (void)user;
    struct sluice_consumer_threads *t = c->threads;
    t->code = code;
    if (code != 0) {
        consumer_report_error(c, "application '%s': %s", c->options.application, message);
        if (t->ended != NULL) {
            t->ended(NULL, code, message, c->options.user);
        }
    }
    t->consumer = NULL;
    env_timer_stop(&t->slow_stop_timer);
    sluice_consumer_close(c);
    sluice_client_close(t->client, loop_end, t);
}

static void print_error(const char *text, void *user)
{
    (void)user;
    fprintf(stderr, "sluice: %s\n", text);
}

static void report_slow_stop(struct env_timer *timer)
{
    struct sluice_consumer_threads *t =
        container_of(timer, struct sluice_consumer_threads, slow_stop_timer);
    unsigned busy = 0;
    for (unsigned i = 0; i < t->n; i++) {
        busy += t->pool[i].lease != NULL;
    }
    if (busy > 0) {
        consumer_report_error(t->consumer, "shutdown is waiting for the processing of %u %s%s",
                              busy, busy == 1 ? "shard" : "shards",
                              t->signalled_ms != 0 ? "; send another signal to exit immediately"
                                                   : "");
    }
}

static void loop_main(struct env *env, void *arg)
{
    struct sluice_consumer_threads *t = arg;
    struct sluice_consumer_options o = *t->options;
    struct sluice_client_options co = {0};
    if (o.client != NULL) {
        co = *o.client;
    } else {
        sluice_client_environment(&co);
    }
    t->ended = o.ended;
    o.ended = consumer_ended;
    o.trouble = o.trouble != NULL ? o.trouble : print_error;
    t->loop = env;
    env_timer_init(env, &t->slow_stop_timer, report_slow_stop);
    t->code = sluice_client_open(env, &co, &t->client);
    if (t->code == 0) {
        t->code = consumer_open(t->client, &o, t->above, &t->consumer);
        if (t->code == 0) {
            t->consumer->threads = t;
            t->consumer->run_step = run_in_pool;
            t->consumer->adaptive_batches = o.records_max == 0;
            t->running = true;
        } else {
            sluice_client_close(t->client, loop_end, t);
        }
    } else {
        loop_end(t);
    }
    word_set(&t->opened);
}

static void loop_stop(struct env_msg *m)
{
    struct sluice_consumer_threads *t = container_of(m, struct sluice_consumer_threads, stop);
    if (t->consumer != NULL) { /* otherwise it has just ended on its own */
        env_timer_start_ms(&t->slow_stop_timer, SLOW_STOP_MS);
        sluice_consumer_end(t->consumer);
    }
}

/* ---- the program's thread ---- */

static void thread_main(struct env *env, void *arg)
{
    (void)env;
    (void)arg;
}

static int threads_join(struct sluice_consumer_threads *t)
{
    env_lane_join(t->loop);
    for (unsigned i = 0; i < t->n; i++) {
        env_lane_join(t->pool[i].env);
    }
    env_uv_close(t->root);
    env_uv_lock_deinit(&t->lock);
    env_uv_fork_mark_close(t->alive);
    int code = t->code;
    free(t);
    return code;
}

int consumer_threads_start(const struct sluice_consumer_options *o,
                           const struct consumer_hooks *above, struct sluice_consumer_threads **out)
{
    unsigned n = o->threads != 0 ? o->threads : env_uv_processors();
    if (n > THREADS_MAX) {
        return SLUICE_E_INVALID;
    }
    struct sluice_consumer_threads *t = xcalloc(1, sizeof *t + n * sizeof t->pool[0]);
    t->options = o;
    t->above = above;
    STAILQ_INIT(&t->ready);
    env_uv_lock_init(&t->lock);
    t->alive = env_uv_fork_mark_open();
    if (t->alive == NULL) {
        free(t);
        return SLUICE_E_MEMORY;
    }
    if (env_uv_open(&t->root) != 0) {
        env_uv_fork_mark_close(t->alive);
        free(t);
        return SLUICE_E_MEMORY;
    }
    int code = 0;
    for (; t->n < n && code == 0; t->n += code == 0) {
        t->pool[t->n].all = t;
        code = env_lane_start(t->root, "consumer-pool", thread_main, NULL, &t->pool[t->n].env);
    }
    struct env *loop = NULL;
    if (code == 0) {
        code = env_lane_start(t->root, "consumer", loop_main, t, &loop);
    }
    if (code != 0) {
        for (unsigned i = 0; i < t->n; i++) {
            env_post(t->pool[i].env, &t->pool[i].msg, thread_end);
            env_lane_join(t->pool[i].env);
        }
        env_uv_close(t->root);
        env_uv_fork_mark_close(t->alive);
        free(t);
        return SLUICE_E_MEMORY;
    }
    word_await(&t->opened);
    if (!t->running) {
        code = threads_join(t);
        return code != 0 ? code : SLUICE_E_INTERNAL;
    }
    *out = t;
    return 0;
}

int sluice_consumer_start(const struct sluice_consumer_options *o,
                          struct sluice_consumer_threads **out)
{
    return consumer_threads_start(o, NULL, out);
}

static void threads_stop(struct sluice_consumer_threads *t)
{
    if (!t->stopping) {
        t->stopping = true;
        env_post(t->loop, &t->stop, loop_stop); /* ignored if the loop has already ended */
    }
}

int sluice_consumer_stop(struct sluice_consumer_threads *t)
{
    if (*t->alive == 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    threads_stop(t);
    return threads_join(t);
}

/* The first signal starts an orderly stop; a later one terminates the program. A second signal
 * within SIGNAL_AGAIN_MS is ignored, because some programs send two at once. */
static void handle_signal(struct sluice_consumer_threads *t, int signum)
{
    uint64_t now = env_now_ms(t->root);
    if (t->signalled_ms == 0) {
        t->signalled_ms = now;
        threads_stop(t);
    } else if (now - t->signalled_ms >= SIGNAL_AGAIN_MS) {
        env_signal_stop(t->root, &t->interrupt);
        env_signal_stop(t->root, &t->terminate);
        raise(signum);
    }
}

static void on_sigint(struct env_signal *s)
{
    handle_signal(container_of(s, struct sluice_consumer_threads, interrupt), SIGINT);
}

static void on_sigterm(struct env_signal *s)
{
    handle_signal(container_of(s, struct sluice_consumer_threads, terminate), SIGTERM);
}

static void poll_stop(struct env_timer *timer)
{
    struct sluice_consumer_threads *t = container_of(timer, struct sluice_consumer_threads, poll);
    if (t->should_stop(t->should_stop_arg)) {
        threads_stop(t);
    } else {
        env_timer_start_ms(timer, STOP_POLL_MS);
    }
}

int consumer_threads_run(struct sluice_consumer_threads *t)
{
    env_signal_start(t->root, &t->interrupt, SIGINT, on_sigint);
    env_signal_start(t->root, &t->terminate, SIGTERM, on_sigterm);
    env_timer_init(t->root, &t->poll, poll_stop);
    if (t->should_stop != NULL) {
        env_timer_start_ms(&t->poll, STOP_POLL_MS);
    }
    env_uv_run(t->root);
    env_timer_close(&t->poll);
    return threads_join(t);
}

void consumer_threads_report_start_error(const struct sluice_consumer_options *o, int code,
                                         const char *err)
{
    err = err != NULL                ? err
          : code == SLUICE_E_INVALID ? consumer_options_error(o)
                                     : sluice_error_text(code);
    (o->trouble != NULL ? o->trouble : print_error)(err, o->user);
}

int sluice_consumer_run_until(const struct sluice_consumer_options *o,
                              bool (*should_stop)(void *user))
{
    struct sluice_consumer_threads *t;
    int code = sluice_consumer_start(o, &t);
    if (code != 0) {
        consumer_threads_report_start_error(o, code, NULL);
        return code;
    }
    t->should_stop = should_stop;
    t->should_stop_arg = o->user;
    return consumer_threads_run(t);
}

int sluice_consumer_run(const struct sluice_consumer_options *o)
{
    return sluice_consumer_run_until(o, NULL);
}
