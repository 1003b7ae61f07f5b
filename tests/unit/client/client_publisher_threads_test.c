/* Tests a publisher that several threads use: ordering, futures, the buffer limit, closing and
 * fork(). The fake cluster runs on the test's own thread. */
#include "tests/unit/client/client_fake.h"

#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/publisher/publisher.h"

enum { THREADS = 4, EACH = 3000 };

struct publisher_run {
    struct fake *fake;
    struct sluice_publisher *publisher;
    void (*body)(struct publisher_run *p);
    struct env_msg done_msg;
    /* numbers of completed and failed puts; updated on the publisher's thread */
    uint32_t ended, failed;
};

static void stop_cluster_loop(struct env_msg *m)
{
    env_stop(container_of(m, struct publisher_run, done_msg)->fake->env);
}

static void *run_body_thread(void *arg)
{
    struct publisher_run *p = arg;
    p->body(p);
    env_post(p->fake->env, &p->done_msg, stop_cluster_loop);
    return NULL;
}

/* Opens a publisher and calls `how` on a new thread, while this thread runs the fake cluster.
 * Closes the cluster afterwards. */
static void run_with_publisher(struct fake *f, struct sluice_publisher_options o,
                               void (*how)(struct publisher_run *p))
{
    struct publisher_run p = {.fake = f, .body = how};
    char endpoints[64];
    pthread_t thread;
    snprintf(endpoints, sizeof endpoints, "127.0.0.1:%u,127.0.0.1:%u", f->nodes[0].port,
             f->nodes[1].port);
    const struct sluice_client_options client = {.endpoints = endpoints};
    o.client = &client;
    o.user = &p;
    assert_int_equal(sluice_publisher_open(&o, &p.publisher), 0);
    assert_int_equal(pthread_create(&thread, NULL, run_body_thread, &p), 0);
    fake_finish(f);
    pthread_join(thread, NULL);
    fake_close(f);
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct publisher_run *p = r->producer_user;
    (void)user;
    p->ended++;
    p->failed += r->code != 0;
}

static int put(struct sluice_publisher_stream *s, const char *key, const char *data,
               struct publisher_run *p)
{
    const struct sluice_record r = {
        .key = key, .key_len = strlen(key), .data = data, .data_len = strlen(data)};
    return sluice_publisher_put(s, &r, p != NULL ? on_put_done : NULL, NULL);
}

/* ---- order ---- */

struct putter_thread {
    pthread_t id;
    struct sluice_publisher_stream *stream;
    struct publisher_run *p;
    unsigned number;
};

static void *put_numbers(void *arg)
{
    struct putter_thread *t = arg;
    char key[16], data[16];
    snprintf(key, sizeof key, "t%u", t->number);
    for (unsigned i = 0; i < EACH; i++) {
        snprintf(data, sizeof data, "%u", t->number * EACH + i);
        assert_int_equal(put(t->stream, key, data, t->p), 0);
    }
    return NULL;
}

static void put_from_all(struct publisher_run *p)
{
    struct putter_thread t[THREADS];
    for (unsigned i = 0; i < THREADS; i++) {
        t[i] = (struct putter_thread){
            .stream = sluice_publisher_stream(p->publisher, "s"), .p = p, .number = i};
        assert_ptr_equal(t[i].stream, t[0].stream);
        pthread_create(&t[i].id, NULL, put_numbers, &t[i]);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(t[i].id, NULL);
    }
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
    struct sluice_publisher_stats s;
    sluice_publisher_stats(p->publisher, &s);
    assert_int_equal(s.records, THREADS * EACH);
    assert_int_equal(s.acked, THREADS * EACH);
    assert_int_equal(sluice_publisher_close(p->publisher, 30000), 0);
    assert_int_equal(p->ended, THREADS * EACH);
    assert_int_equal(p->failed, 0);
}

struct order {
    unsigned n;
    int last[THREADS];
};

static void in_order(const struct batch_record *r, void *arg)
{
    struct order *o = arg;
    char text[16] = "";
    memcpy(text, r->data, min_u64(r->data_len, 15));
    int i = atoi(text);
    assert_int_equal(i, ++o->last[i / EACH]);
    o->n++;
}

static void check_order(struct publisher_run *p)
{
    struct order o = {0};
    put_from_all(p);
    for (int i = 0; i < THREADS; i++) {
        o.last[i] = i * EACH - 1;
    }
    for (uint32_t s = 0; s < 3; s++) {
        fake_each(p->fake, s, in_order, &o);
    }
    assert_int_equal(o.n, THREADS * EACH);
}

static void test_each_threads_records_keep_their_order(void **state)
{
    (void)state;
    run_with_publisher(
        fake_open(3), (struct sluice_publisher_options){.buffered_bytes_max = 100000}, check_order);
}

/* Thread that mixes puts and flushes. A flush collects queued records immediately, which races with
 * the separate wake-ups from other threads' puts. */
static void *put_and_flush(void *arg)
{
    struct putter_thread *t = arg;
    for (unsigned i = 0; i < EACH; i++) {
        assert_int_equal(put(t->stream, "k", "x", t->p), 0);
        if (i % (t->number + 2) == 0) {
            assert_int_equal(sluice_publisher_flush(t->p->publisher, UINT64_MAX), 0);
        }
    }
    return NULL;
}

static void flush_from_all(struct publisher_run *p)
{
    struct putter_thread t[THREADS];
    for (unsigned i = 0; i < ARRAY_LEN(t); i++) {
        t[i] = (struct putter_thread){
            .stream = sluice_publisher_stream(p->publisher, "s"), .p = p, .number = i};
        pthread_create(&t[i].id, NULL, put_and_flush, &t[i]);
    }
    for (unsigned i = 0; i < ARRAY_LEN(t); i++) {
        pthread_join(t[i].id, NULL);
    }
    assert_int_equal(sluice_publisher_close(p->publisher, UINT64_MAX), 0);
    assert_int_equal(p->ended, ARRAY_LEN(t) * EACH);
}

static void test_flushes_beside_puts(void **state)
{
    (void)state;
    run_with_publisher(fake_open(1), (struct sluice_publisher_options){0}, flush_from_all);
}

/* ---- futures ---- */

static void *wait_for(void *arg)
{
    return (void *)(uintptr_t)sluice_future_wait(arg, UINT64_MAX);
}

static void use_futures(struct publisher_run *p)
{
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, "s");
    struct sluice_future f[20];
    const struct sluice_record r = {.key = "k", .key_len = 1, .data = "x", .data_len = 1};
    pthread_t others[2];
    for (unsigned i = 0; i < ARRAY_LEN(f); i++) {
        assert_int_equal(sluice_publisher_put_future(s, &r, &f[i]), 0);
    }
    struct sluice_future big;
    static const char data[2 << 20];
    const struct sluice_record too_big = {
        .key = "k", .key_len = 1, .data = data, .data_len = sizeof data};
    assert_int_equal(sluice_publisher_put_future(s, &too_big, &big), 0);
    assert_int_equal(sluice_future_wait(&big, UINT64_MAX)->code, SLUICE_E_TOO_LARGE);
    assert_non_null(
        strstr(big.message, "2097153 bytes including its key, but stream 's' accepts at most"));
    pthread_create(&others[0], NULL, wait_for, &f[19]);
    pthread_create(&others[1], NULL, wait_for, &f[19]);
    for (unsigned i = 0; i < ARRAY_LEN(f); i++) {
        const struct sluice_put_result *done = sluice_future_wait(&f[i], 30000);
        assert_non_null(done);
        assert_int_equal(done->code, 0);
        assert_int_equal(done->offset, i);
        assert_ptr_equal(sluice_future_wait(&f[i], 0), done);
    }
    for (unsigned i = 0; i < ARRAY_LEN(others); i++) {
        void *seen;
        pthread_join(others[i], &seen);
        assert_ptr_equal(seen, &f[19].result);
    }
    assert_int_equal(sluice_publisher_close(p->publisher, 30000), 0);
}

static void put_to_missing_stream(struct publisher_run *p)
{
    struct sluice_future f;
    const struct sluice_record r = {.key = "k", .key_len = 1};
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, "s");
    assert_int_equal(sluice_publisher_put_future(s, &r, &f), 0);
    assert_int_equal(sluice_future_wait(&f, UINT64_MAX)->code, SLUICE_E_NOT_FOUND);

    /* A long error message is not truncated. */
    char name[129], wanted[200];
    memset(name, 'n', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    snprintf(wanted, sizeof wanted, "there is no stream '%s'", name);
    assert_int_equal(
        sluice_publisher_put_future(sluice_publisher_stream(p->publisher, name), &r, &f), 0);
    assert_string_equal(sluice_future_wait(&f, UINT64_MAX)->message, wanted);

    /* A flush returns only the failures that no future or callback has reported, and only once. */
    assert_int_equal(put(s, "k", "with a callback", p), 0);
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
    assert_int_equal(put(s, "k", "without one", NULL), 0);
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), SLUICE_E_NOT_FOUND);
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
    assert_int_equal(put(s, "k", "without one", NULL), 0);
    assert_int_equal(sluice_publisher_close(p->publisher, 30000), SLUICE_E_NOT_FOUND);
}

static void test_futures(void **state)
{
    (void)state;
    run_with_publisher(fake_open(1), (struct sluice_publisher_options){0}, use_futures);
    struct fake *f = fake_open(1);
    f->exists = false;
    run_with_publisher(f, (struct sluice_publisher_options){0}, put_to_missing_stream);
}

/* ---- buffer limit, with a cluster that never replies ---- */

static int mute(struct fake *f, struct fake_node *n, struct fake_shard *s,
                const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)s;
    (void)h;
    (void)arg;
    return FAKE_MUTE;
}

static unsigned fill(struct publisher_run *p, int expected)
{
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, "s");
    unsigned n = 0;
    int code;
    while ((code = put(s, "k", "some data of a record", p)) == 0 && n < 100000) {
        n++;
        struct sluice_publisher_stats stats;
        sluice_publisher_stats(p->publisher, &stats);
        assert_true(stats.buffered_bytes <= 10000);
        if (stats.dropped > 0) {
            break;
        }
    }
    assert_int_equal(code, expected);
    return n;
}

static void fill_and_fail(struct publisher_run *p)
{
    unsigned n = fill(p, SLUICE_E_BUSY);
    assert_true(n > 50);
    assert_int_equal(sluice_publisher_flush(p->publisher, 10), SLUICE_E_TIMEOUT);
    assert_int_equal(sluice_publisher_close(p->publisher, 10), SLUICE_E_TIMEOUT);
    assert_int_equal(p->ended, n);
    assert_int_equal(p->failed, n);
}

static void fill_and_drop(struct publisher_run *p)
{
    unsigned n = fill(p, 0);
    struct sluice_future f;
    const struct sluice_record r = {
        .key = "k", .key_len = 1, .data = "some data of a record", .data_len = 21};
    assert_int_equal(
        sluice_publisher_put_future(sluice_publisher_stream(p->publisher, "s"), &r, &f), 0);
    assert_int_equal(sluice_future_wait(&f, 0)->code, SLUICE_E_BUSY);
    assert_int_equal(sluice_publisher_close(p->publisher, 10), SLUICE_E_TIMEOUT);
    assert_int_equal(p->ended, n - 1); /* the last one was dropped */
}

static void test_at_the_bound_it_fails_or_drops(void **state)
{
    (void)state;
    struct sluice_publisher_options o = {.buffered_bytes_max = 10000};
    void (*const how[])(struct publisher_run *) = {fill_and_fail, fill_and_fail, fill_and_drop};
    for (int i = SLUICE_FULL_WAITS; i <= SLUICE_FULL_DROPS; i++) {
        struct fake *f = fake_open(1);
        f->on_put = mute;
        o.when_full = (enum sluice_when_full)i;
        o.wait_ms = 20;
        run_with_publisher(f, o, how[i]);
    }
}

/* Put hook that serves 3 batches, breaks the connection for the next 7 (storing every other one),
 * and then serves normally. */
static int inject_outage(struct fake *f, struct fake_node *n, struct fake_shard *s,
                         const struct batch_header *h, void *arg)
{
    unsigned *calls = arg;
    (void)f;
    (void)n;
    (void)s;
    (void)h;
    ++*calls;
    return *calls <= 3 || *calls > 10 ? FAKE_SERVE : *calls % 2 == 0 ? FAKE_CUT : FAKE_APPLY_CUT;
}

static void put_through_outage(struct publisher_run *p)
{
    enum { RECORDS = 5000 };
    struct sluice_publisher_stats s;
    for (unsigned i = 0; i < RECORDS; i++) {
        assert_int_equal(
            put(sluice_publisher_stream(p->publisher, "s"), "k", "some data of a record", p), 0);
        sluice_publisher_stats(p->publisher, &s);
        assert_true(s.buffered_bytes <= 10000);
    }
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
    sluice_publisher_stats(p->publisher, &s);
    assert_true(s.waits > 0 && s.resent > 0);
    assert_int_equal(sluice_publisher_close(p->publisher, UINT64_MAX), 0);
    assert_int_equal(p->ended, RECORDS);
    assert_int_equal(p->failed, 0);
    assert_int_equal(p->fake->shards[0].end, RECORDS); /* no duplicates */
}

static void test_the_bound_holds_while_the_cluster_is_away(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    unsigned calls = 0;
    f->on_put = inject_outage;
    f->arg = &calls;
    run_with_publisher(f, (struct sluice_publisher_options){.buffered_bytes_max = 10000},
                       put_through_outage);
    assert_true(calls > 10);
}

static void *put_and_wait(void *arg)
{
    struct publisher_run *p = arg;
    int code;
    while ((code = put(sluice_publisher_stream(p->publisher, "s"), "k", "some data", p)) == 0) {
    }
    assert_int_equal(code, SLUICE_E_SHUTTING_DOWN);
    return NULL;
}

static void close_on_one_that_waits(struct publisher_run *p)
{
    pthread_t other;
    struct sluice_publisher_stats s = {0};
    pthread_create(&other, NULL, put_and_wait, p);
    while (s.waits == 0) {
        sluice_publisher_stats(p->publisher, &s);
    }
    assert_int_equal(sluice_publisher_close(p->publisher, 0), SLUICE_E_TIMEOUT);
    pthread_join(other, NULL);
    assert_int_equal(p->ended, s.records);
}

static void test_closing_lets_go_what_waits(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->on_put = mute;
    run_with_publisher(f, (struct sluice_publisher_options){.buffered_bytes_max = 10000},
                       close_on_one_that_waits);
}

/* ---- callbacks ---- */

static void put_another(const struct sluice_put_result *r, void *user)
{
    struct publisher_run *p = r->producer_user;
    assert_int_equal(r->code, 0);
    assert_int_equal(sluice_publisher_flush(p->publisher, 10), SLUICE_E_INVALID);
    assert_int_equal(sluice_publisher_close(p->publisher, 10), SLUICE_E_INVALID);
    if (++p->ended < 100) {
        const struct sluice_record next = {.key = "k", .key_len = 1};
        assert_int_equal(sluice_publisher_put(user, &next, put_another, user), 0);
    }
}

static void chain(struct publisher_run *p)
{
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, "s");
    const struct sluice_record first = {.key = "k", .key_len = 1};
    struct sluice_publisher_stats stats = {0};
    assert_int_equal(sluice_publisher_put(s, &first, put_another, s), 0);
    while (stats.acked < 100) {
        assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
        sluice_publisher_stats(p->publisher, &stats);
    }
    /* the counters may not fully include the last record yet */
    assert_int_equal(sluice_publisher_flush(p->publisher, UINT64_MAX), 0);
    char text[8000];
    size_t n = sluice_publisher_metrics(p->publisher, text, sizeof text);
    assert_true(n < sizeof text && strlen(text) == n);
    assert_non_null(
        strstr(text, "\nsluice_publisher_outcomes_total{outcome=\"done\",error=\"\"} 100\n"));
    assert_int_equal(sluice_publisher_metrics(p->publisher, text, 10), n);
    assert_int_equal(strlen(text), 9);
    assert_int_equal(sluice_publisher_close(p->publisher, 30000), 0);
}

static void test_callbacks_may_put(void **state)
{
    (void)state;
    run_with_publisher(fake_open(1), (struct sluice_publisher_options){0}, chain);
}

/* ---- forks ---- */

static void fork_one(struct publisher_run *p)
{
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, "s");
    assert_int_equal(put(s, "k", "before", p), 0);
    pid_t child = fork();
    if (child == 0) {
        struct sluice_publisher_stats stats;
        sluice_publisher_stats(p->publisher, &stats);
        bool good = put(s, "k", "in the child", p) == SLUICE_E_SHUTTING_DOWN &&
                    sluice_publisher_flush(p->publisher, 1000) == SLUICE_E_SHUTTING_DOWN &&
                    sluice_publisher_stream(p->publisher, "s") == NULL && stats.records == 0 &&
                    sluice_publisher_close(p->publisher, 1000) == SLUICE_E_SHUTTING_DOWN;
        _exit(good ? 0 : 1);
    }
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(put(s, "k", "after", p), 0);
    assert_int_equal(sluice_publisher_close(p->publisher, 30000), 0);
    assert_int_equal(p->ended, 2);
    assert_int_equal(p->failed, 0);
}

static void test_a_fork_has_no_publisher(void **state)
{
    (void)state;
    run_with_publisher(fake_open(1), (struct sluice_publisher_options){0}, fork_one);
}

static void test_options_that_cannot_work(void **state)
{
    (void)state;
    struct sluice_publisher *p;
    struct sluice_client_options client = {.endpoints = "no port:"};
    const struct sluice_publisher_options o = {.client = &client};
    assert_int_equal(sluice_publisher_open(&o, &p), SLUICE_E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_threads_records_keep_their_order),
        cmocka_unit_test(test_flushes_beside_puts),
        cmocka_unit_test(test_futures),
        cmocka_unit_test(test_at_the_bound_it_fails_or_drops),
        cmocka_unit_test(test_the_bound_holds_while_the_cluster_is_away),
        cmocka_unit_test(test_closing_lets_go_what_waits),
        cmocka_unit_test(test_callbacks_may_put),
        cmocka_unit_test(test_a_fork_has_no_publisher),
        cmocka_unit_test(test_options_that_cannot_work),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
