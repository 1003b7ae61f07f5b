/* The thread-safe put functions, and the loop thread that takes over their records. */
#include "client/publisher/publisher_impl.h"

#include <stdlib.h>

#include "storage/env_uv.h"

enum {
    BUFFERED_DEFAULT = 64 << 20,
    AGGREGATE_MAX = 1 << 20,
    NAME_MAX_BYTES = 249,
    GATHER_NS = 100000 /* delay after draining the backlog, so that new records accumulate */
};

/* ---- putting ---- */

static bool is_full(const struct sluice_publisher *p, size_t cost)
{
    size_t has = p->in.bytes + p->holds;
    return has > 0 && has + cost > p->options.buffered_bytes_max;
}

/* Waits for buffer space, releasing the lock meanwhile. Returns 0 if there is space or the
 * publisher was closed, or SLUICE_E_BUSY on timeout. */
static int wait_for_space(struct sluice_publisher *p, size_t cost)
{
    uint64_t wait_ms = p->options.wait_ms;
    uint64_t until = env_uv_after_ms(wait_ms > 0 ? wait_ms : UINT64_MAX);
    bool in_time = true;
    p->waits++;
    p->n_waiting++;
    while (!p->closed && in_time && is_full(p, cost)) {
        uint32_t room = p->space_futex;
        env_uv_unlock(&p->lock);
        in_time = env_uv_word_wait(&p->space_futex, room, until);
        env_uv_lock(&p->lock);
    }
    if (--p->n_waiting == 0 && p->closed) {
        p->space_futex++;
        env_uv_word_wake(&p->space_futex);
    }
    return p->closed || !is_full(p, cost) ? 0 : SLUICE_E_BUSY;
}

/* Applies the when_full policy. Returns 0 if there is now space or the record was dropped
 * (*dropped), otherwise SLUICE_E_BUSY. */
static int handle_full_buffer(struct sluice_publisher *p, size_t cost, bool *dropped)
{
    int code = SLUICE_E_BUSY;
    if (p->options.when_full == SLUICE_FULL_DROPS) {
        p->dropped++;
        *dropped = true;
        return 0;
    }
    if (p->options.when_full == SLUICE_FULL_WAITS && env_uv_thread() != p->thread) {
        code = wait_for_space(p, cost);
    }
    p->refused += code != 0;
    return code;
}

static void on_wake(struct env_msg *m);

/* Appends a record to the shared backlog; the caller holds the lock. Sets *must_wake if the caller
 * must wake the loop after unlocking. Returns 0 or SLUICE_E_MEMORY. */
static int enqueue_locked(struct sluice_publisher *p, const struct backlog_record *head,
                          const struct sluice_record *r, const struct batch_extras *x,
                          bool *must_wake)
{
    if (!backlog_add(&p->in, head, r->key, r->data, x, &p->spare)) {
        return SLUICE_E_MEMORY;
    }
    *must_wake = !p->loop_awake && !p->posted;
    p->posted = p->posted || *must_wake;
    p->loop_awake = true;
    return 0;
}

/* Callback of the records that have none of their own. Keeps the first error for the next flush. */
static void keep_unreported_error(const struct sluice_put_result *r, void *user)
{
    struct sluice_publisher *p = user;
    /* A flush's SLUICE_E_TIMEOUT means that records are pending, and callers may retry it. */
    int none = 0, code = r->code == SLUICE_E_TIMEOUT ? SLUICE_E_UNKNOWN_OUTCOME : r->code;
    if (code != 0) {
        __atomic_compare_exchange_n(&p->unreported, &none, code, false, __ATOMIC_RELAXED,
                                    __ATOMIC_RELAXED);
    }
}

int publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                  const struct batch_extras *x, sluice_put_cb cb, void *user, bool *dropped)
{
    struct sluice_publisher *p = s->publisher;
    struct backlog_record head = {
        .stream = s, .cb = cb != NULL ? cb : keep_unreported_error, .user = cb != NULL ? user : p};
    size_t cost = backlog_cost(r->key_len, r->data_len, x);
    if (*p->alive == 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    if (r->key_len == 0 || r->key_len > BATCH_KEY_MAX) {
        return SLUICE_E_INVALID;
    }
    if (r->data_len > BATCH_RECORD_BYTES_MAX - r->key_len ||
        extras_bytes(x) > BATCH_RECORD_BYTES_MAX - r->key_len - r->data_len) {
        return SLUICE_E_TOO_LARGE;
    }
    if (x != NULL && extras_check(x, r->key, r->key_len, r->data_len) != NULL) {
        return SLUICE_E_INVALID;
    }
    head.key_len = (uint16_t)r->key_len;
    head.data_len = (uint32_t)r->data_len;
    head.has_hash = r->hash != NULL;
    if (r->hash != NULL) {
        head.hash = *r->hash;
    }
    env_uv_lock(&p->lock);
    int code = !p->closed && is_full(p, cost) ? handle_full_buffer(p, cost, dropped) : 0;
    bool must_wake = false;
    if (code == 0 && !*dropped) {
        code = p->closed ? SLUICE_E_SHUTTING_DOWN : enqueue_locked(p, &head, r, x, &must_wake);
        p->records += code == 0;
        p->bytes += code == 0 ? r->key_len + r->data_len : 0;
    }
    env_uv_unlock(&p->lock);
    if (must_wake) {
        env_post(p->env, &p->wake, on_wake);
    }
    return code;
}

int sluice_publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                         sluice_put_cb cb, void *user)
{
    bool dropped = false;
    return publisher_put(s, r, NULL, cb, user, &dropped);
}

int sluice_publisher_put_extras(struct sluice_publisher_stream *s, const struct sluice_record *r,
                                const struct batch_extras *x, sluice_put_cb cb, void *user)
{
    bool dropped = false;
    return publisher_put(s, r, extras_or_null(x), cb, user, &dropped);
}

/* ---- the loop thread ---- */

static void on_flushed(void *user);

/* Passes one block's records to the core. Keys are hashed in groups, which costs little more than
 * hashing one. */
static void deliver_block(struct sluice_publisher *p)
{
    struct backlog_record *r[HASH_KEYS_MAX];
    struct batch_record view[HASH_KEYS_MAX];
    struct hash128 hash[HASH_KEYS_MAX];
    const struct backlog_block *block = p->taken.first;
    uint64_t now = env_now_ns(p->env);
    while (p->taken.first != NULL && p->taken.first == block) {
        size_t n = backlog_oldest(&p->taken, r, HASH_KEYS_MAX), i = 0;
        bool hashed = r[0]->stream != NULL && core_wants_hash(r[0]->stream);
        for (; i < n && r[i]->stream != NULL; i++) {
            view[i] = backlog_view(r[i]);
        }
        if (hashed) {
            hash_keys_of(view, i, hash);
        }
        n = i;
        for (i = 0; i < n; i++) {
            core_put(r[i]->stream, &view[i], backlog_extras(r[i]), hashed ? &hash[i] : NULL,
                     r[i]->cb, r[i]->user, now);
        }
        if (n == 0) { /* an entry without a stream is a flush marker */
            core_flush(p->core, on_flushed, r[0]->user);
            n = 1;
        }
        for (; n > 0; n--) {
            backlog_drop(&p->taken, core_blocks(p->core));
        }
    }
}

/* Takes the shared backlog and delivers one block per loop iteration, so that replies are read in
 * between. */
static void take_records(struct sluice_publisher *p, bool posted)
{
    env_uv_lock(&p->lock);
    size_t bytes = p->in.bytes;
    backlog_move(&p->taken, &p->in);
    p->holds += bytes;
    p->loop_awake = p->taken.first != NULL;
    p->posted = p->posted && !posted;
    backlog_spare_move(&p->spare, core_blocks(p->core));
    env_uv_unlock(&p->lock);
    if (p->taken.first != NULL) {
        deliver_block(p);
        env_timer_start_ns(&p->again, p->taken.first != NULL ? 0 : GATHER_NS);
    }
}

static void on_wake(struct env_msg *m)
{
    take_records(container_of(m, struct sluice_publisher, wake), true);
}

static void on_poll_timer(struct env_timer *t)
{
    take_records(container_of(t, struct sluice_publisher, again), false);
}

static void on_core_buffered_bytes(void *arg, size_t bytes)
{
    struct sluice_publisher *p = arg;
    bytes += p->taken.bytes;
    env_uv_lock(&p->lock);
    p->holds = bytes;
    bool room = p->n_waiting > 0 && p->in.bytes + bytes <= p->options.buffered_bytes_max / 4 * 3;
    p->space_futex += room;
    env_uv_unlock(&p->lock);
    if (room) {
        env_uv_word_wake(&p->space_futex);
    }
}

/* ---- streams and counts ---- */

struct sluice_publisher_stream *sluice_publisher_stream(struct sluice_publisher *p,
                                                        const char *name)
{
    size_t len = strlen(name);
    if (*p->alive == 0 || len == 0 || len > NAME_MAX_BYTES) {
        return NULL;
    }
    env_uv_lock(&p->lock);
    struct sluice_publisher_stream *s = p->streams;
    while (s != NULL && strcmp(s->name, name) != 0) {
        s = s->next;
    }
    if (s == NULL && p->n_streams < SLUICE_PUBLISHER_STREAMS) {
        s = core_stream_new(p->core, name);
        s->publisher = p;
        s->next = p->streams;
        p->streams = s;
        p->n_streams++;
    }
    env_uv_unlock(&p->lock);
    return s;
}

void sluice_publisher_stats(struct sluice_publisher *p, struct sluice_publisher_stats *out)
{
    const struct core_counts *c = &p->counts;
    *out = (struct sluice_publisher_stats){0};
    if (*p->alive == 0) {
        return;
    }
    env_uv_lock(&p->lock);
    out->records = p->records;
    out->bytes = p->bytes;
    out->refused = p->refused;
    out->dropped = p->dropped;
    out->waits = p->waits;
    out->buffered_bytes = p->in.bytes + p->holds;
    env_uv_unlock(&p->lock);
    out->acked = counts_read(&c->acked);
    out->rejected = counts_rejected(c);
    out->unknown = counts_read(&c->unknown);
    out->stored = counts_read(&c->stored);
    out->batches = counts_read(&c->batches);
    out->resent = counts_read(&c->resent);
    out->duplicates = counts_read(&c->duplicates);
    out->throttled = counts_read(&c->throttled);
}

size_t sluice_publisher_metrics(struct sluice_publisher *p, char *text, size_t size)
{
    struct sluice_publisher_stats s;
    sluice_publisher_stats(p, &s);
    return counts_text(&p->counts, &s, text, size);
}

/* ---- flushing ---- */

/* State of one flush. It is reference-counted by the loop and the waiting thread, which may time
 * out first. */
struct publisher_flush {
    uint32_t done, owners;
};

static void flushing_release(struct publisher_flush *f)
{
    if (__atomic_sub_fetch(&f->owners, 1, __ATOMIC_ACQ_REL) == 0) {
        free(f);
    }
}

static void on_flushed(void *user)
{
    struct publisher_flush *f = user;
    __atomic_store_n(&f->done, 1, __ATOMIC_RELEASE);
    env_uv_word_wake(&f->done);
    flushing_release(f);
}

int sluice_publisher_flush(struct sluice_publisher *p, uint64_t timeout_ms)
{
    if (*p->alive == 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    if (env_uv_thread() == p->thread) {
        return SLUICE_E_INVALID;
    }
    struct publisher_flush *f = xcalloc(1, sizeof *f);
    f->owners = 2;
    uint64_t until = env_uv_after_ms(timeout_ms);
    const struct backlog_record marker = {.user = f};
    bool must_wake;
    env_uv_lock(&p->lock);
    int code = enqueue_locked(p, &marker, &(struct sluice_record){.key = ""}, NULL, &must_wake);
    env_uv_unlock(&p->lock);
    if (code != 0) {
        free(f);
        return code;
    }
    if (must_wake) {
        env_post(p->env, &p->wake, on_wake);
    }
    bool done = false, in_time = true;
    while (!done && in_time) {
        in_time = env_uv_word_wait(&f->done, 0, until);
        done = __atomic_load_n(&f->done, __ATOMIC_ACQUIRE) != 0;
    }
    flushing_release(f);
    return done ? __atomic_exchange_n(&p->unreported, 0, __ATOMIC_RELAXED) : SLUICE_E_TIMEOUT;
}

/* ---- opening and closing ---- */

static void loop_main(struct env *env, void *arg)
{
    struct sluice_publisher *p = arg;
    struct sluice_client_options client = {0};
    if (p->options.client != NULL) {
        client = *p->options.client;
    } else {
        sluice_client_environment(&client);
    }
    p->env = env;
    p->thread = env_uv_thread();
    p->code = sluice_client_open(env, &client, &p->client);
    if (p->code == 0) {
        const struct publisher_core_options o = {.lifetime_ms = p->options.lifetime_ms,
                                                 .rate_percent = p->options.rate_percent,
                                                 .zstd = p->options.zstd,
                                                 .aggregate_bytes = p->options.aggregate_bytes,
                                                 .user = p->options.user,
                                                 .holds = on_core_buffered_bytes,
                                                 .arg = p};
        p->core = core_open(p->client, &o, &p->counts);
        env_timer_init(env, &p->again, on_poll_timer);
    } else {
        env_stop(env);
    }
    __atomic_store_n(&p->started, 1, __ATOMIC_RELEASE);
    env_uv_word_wake(&p->started);
}

static void publisher_free(struct sluice_publisher *p)
{
    if (p->core != NULL) {
        core_free(p->core);
    }
    while (p->streams != NULL) {
        struct sluice_publisher_stream *s = p->streams;
        p->streams = s->next;
        core_stream_free(s);
    }
    if (p->root != NULL) {
        env_uv_close(p->root);
    }
    if (p->alive != NULL) {
        env_uv_fork_mark_close(p->alive);
    }
    backlog_spare_free(&p->spare);
    env_uv_lock_deinit(&p->lock);
    free(p);
}

int sluice_publisher_open(const struct sluice_publisher_options *options,
                          struct sluice_publisher **out)
{
    struct sluice_publisher *p = calloc(1, sizeof *p);
    if (p == NULL) {
        return SLUICE_E_MEMORY;
    }
    env_uv_lock_init(&p->lock);
    if (options != NULL) {
        p->options = *options;
    }
    struct sluice_publisher_options *o = &p->options;
    o->buffered_bytes_max = o->buffered_bytes_max != 0 ? o->buffered_bytes_max : BUFFERED_DEFAULT;
    o->aggregate_bytes = (uint32_t)min_u64(o->aggregate_bytes, AGGREGATE_MAX);
    p->alive = env_uv_fork_mark_open();
    struct env *lane;
    if (p->alive == NULL || env_uv_open(&p->root) != 0 ||
        env_lane_start(p->root, "sluice-publish", loop_main, p, &lane) != 0) {
        publisher_free(p);
        return SLUICE_E_MEMORY;
    }
    while (__atomic_load_n(&p->started, __ATOMIC_ACQUIRE) == 0) {
        env_uv_word_wait(&p->started, 0, UINT64_MAX);
    }
    o->client = NULL; /* points to the caller's memory, which is not kept */
    if (p->code != 0) {
        int code = p->code;
        env_lane_join(lane);
        publisher_free(p);
        return code;
    }
    *out = p;
    return 0;
}

static void client_closed(void *user)
{
    const struct sluice_publisher *p = user;
    env_stop(p->env);
}

static void close_loop(struct env_msg *m)
{
    struct sluice_publisher *p = container_of(m, struct sluice_publisher, close);
    core_close(p->core);
    do { /* reject the records that have not reached the core */
        take_records(p, false);
    } while (p->taken.first != NULL);
    env_timer_close(&p->again);
    sluice_client_close(p->client, client_closed, p);
}

int sluice_publisher_close(struct sluice_publisher *p, uint64_t timeout_ms)
{
    if (*p->alive == 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    if (env_uv_thread() == p->thread) {
        return SLUICE_E_INVALID;
    }
    env_uv_lock(&p->lock);
    p->closed = true;
    p->space_futex++;
    env_uv_word_wake(&p->space_futex);
    while (p->n_waiting > 0) {
        uint32_t room = p->space_futex;
        env_uv_unlock(&p->lock);
        env_uv_word_wait(&p->space_futex, room, UINT64_MAX);
        env_uv_lock(&p->lock);
    }
    env_uv_unlock(&p->lock);
    int code = sluice_publisher_flush(p, timeout_ms);
    env_post(p->env, &p->close, close_loop);
    env_lane_join(p->env);
    publisher_free(p);
    return code;
}
