/* Listening by env_uv: ports that are taken or shared, connections that wait, and no descriptor left. */
#include "tests/unit/env/env_uv_conn_fixture.h"

#include <sys/resource.h>
#include <time.h>

static void test_listen_errors(void **state)
{
    (void)state;
    struct env *env = open_loop();
    struct env_listener first, second;
    assert_int_equal(env_listen(env, &first, "127.0.0.1", 0, false, plain_accept), 0);
    assert_int_equal(env_listen(env, &second, "127.0.0.1", first.port, false, plain_accept), -EADDRINUSE);
    assert_int_equal(env_listen(env, &second, "127.0.0.1", first.port, true, plain_accept), -EADDRINUSE);
    assert_true(env_listen(env, &second, "203.0.113.77", 0, false, plain_accept) < 0);
    uint16_t port = first.port;
    env_listener_close(&first);
    env_listener_close(&first); /* idempotent */
    assert_int_equal(env_listen(env, &second, "127.0.0.1", port, false, plain_accept), 0);
    env_listener_close(&second);
    /* A port that another process shares is not joined by accident. */
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof addr), 0);
    assert_int_equal(listen(fd, 1), 0);
    assert_int_equal(env_listen(env, &second, "127.0.0.1", port, true, plain_accept), -EADDRINUSE);
    close(fd);
    env_uv_close(env);
}

enum { SHARED_CONNS = 64 };

struct sharer {
    struct env *env;
    struct env_listener listener;
    struct env_conn conns[SHARED_CONNS];
    unsigned n;
    struct env_msg m;
    struct shared *shared;
};

struct shared {
    struct env *main;
    struct sharer lanes[2];
    uint16_t port;
    unsigned listening;
    int started[2];
};

static const struct env_conn_ops sharer_ops = {.read = plain_read, .closed = plain_closed};

static void sharer_accept(struct env_listener *l)
{
    struct sharer *s = container_of(l, struct sharer, listener);
    assert_true(s->n < SHARED_CONNS);
    struct env_conn *c = &s->conns[s->n++];
    c->ops = &sharer_ops;
    assert_int_equal(env_accept(l, c), 0);
}

static void sharer_up(struct env_msg *m)
{
    struct sharer *s = container_of(m, struct sharer, m);
    if (++s->shared->listening == 2) {
        env_stop(s->shared->main);
    }
}

static void sharer_main(struct env *env, void *arg)
{
    struct sharer *s = arg;
    assert_int_equal(env_listen(env, &s->listener, "127.0.0.1", s->shared->port, true, sharer_accept), 0);
    env_post(s->shared->main, &s->m, sharer_up);
}

static void sharer_stop(struct env_msg *m)
{
    env_stop(container_of(m, struct sharer, m)->env);
}

/* Two lanes listen on one port: the kernel gives each a part of the connections, and each connection to one of them. */
static void test_share_port(void **state)
{
    (void)state;
    struct shared shared = {.main = open_loop()};
    shared.port = free_port(shared.main);
    for (unsigned i = 0; i < 2; i++) {
        shared.lanes[i].shared = &shared;
        assert_int_equal(env_lane_start(shared.main, "share", sharer_main, &shared.lanes[i], &shared.lanes[i].env), 0);
    }
    run_loop(shared.main);
    int fds[SHARED_CONNS];
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(shared.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    for (unsigned i = 0; i < SHARED_CONNS; i++) {
        fds[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fds[i], (struct sockaddr *)&addr, sizeof addr), 0);
    }
    usleep(100000);
    for (unsigned i = 0; i < 2; i++) {
        env_post(shared.lanes[i].env, &shared.lanes[i].m, sharer_stop);
        env_lane_join(shared.lanes[i].env);
    }
    assert_true(shared.lanes[0].n > 0);
    assert_true(shared.lanes[1].n > 0);
    assert_int_equal(shared.lanes[0].n + shared.lanes[1].n, SHARED_CONNS);
    for (unsigned i = 0; i < SHARED_CONNS; i++) {
        close(fds[i]);
    }
    env_uv_close(shared.main);
}

struct lazy {
    struct env *env;
    struct env_listener listener;
    struct env_conn conns[3];
    unsigned n, called;
    struct env_timer timer;
};

static void lazy_accept(struct env_listener *l)
{
    struct lazy *z = container_of(l, struct lazy, listener);
    z->called++;
    env_timer_start_ms(&z->timer, 1);
}

static void lazy_take(struct env_timer *t)
{
    struct lazy *z = container_of(t, struct lazy, timer);
    struct env_conn *c = &z->conns[z->n++];
    c->ops = &sharer_ops;
    assert_int_equal(z->called, z->n);
    assert_int_equal(env_accept(&z->listener, c), 0);
    assert_int_equal(env_accept(&z->listener, &z->conns[2]), -EAGAIN); /* one each */
    if (z->n == 3) {
        env_stop(z->env);
    }
}

/* A connection left waiting in the callback is taken later; those behind it wait their turn. */
static void test_accept_later(void **state)
{
    (void)state;
    struct lazy z = {.env = open_loop()};
    assert_int_equal(env_listen(z.env, &z.listener, "127.0.0.1", 0, false, lazy_accept), 0);
    assert_int_equal(env_timer_init(z.env, &z.timer, lazy_take), 0);
    int fds[3];
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(z.listener.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    for (unsigned i = 0; i < 3; i++) {
        fds[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fds[i], (struct sockaddr *)&addr, sizeof addr), 0);
    }
    run_loop(z.env);
    assert_int_equal(z.n, 3);
    env_timer_close(&z.timer);
    env_uv_close(z.env);
    for (unsigned i = 0; i < 3; i++) {
        close(fds[i]);
    }
}

static void stop_loop(struct env_timer *t)
{
    env_stop(t->env);
}

/* With no descriptor left a client is turned away, the loop does not turn in circles, and later ones are served again. */
static void test_out_of_descriptors(void **state)
{
    (void)state;
    struct plain p;
    struct env *env = open_loop();
    plain_init(&p, env);
    assert_int_equal(env_listen(env, &p.listener, "127.0.0.1", 0, false, plain_accept), 0);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(p.listener.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int clients[2] = {socket(AF_INET, SOCK_STREAM, 0), socket(AF_INET, SOCK_STREAM, 0)};
    struct rlimit old, low;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &old), 0);
    low = (struct rlimit){.rlim_cur = 200, .rlim_max = old.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &low), 0);
    int hogs[200];
    unsigned n_hogs = 0;
    while (n_hogs < ARRAY_LEN(hogs) && (hogs[n_hogs] = dup(clients[0])) >= 0) {
        n_hogs++;
    }
    assert_int_equal(connect(clients[0], (struct sockaddr *)&addr, sizeof addr), 0);
    struct env_timer t;
    assert_int_equal(env_timer_init(env, &t, stop_loop), 0);
    env_timer_start_ms(&t, 150);
    struct timespec before, after;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &before);
    run_loop(env);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &after);
    int64_t used_ns = (after.tv_sec - before.tv_sec) * 1000000000ll + (after.tv_nsec - before.tv_nsec);
    assert_true(used_ns < 75000000);
    char byte;
    assert_int_equal(recv(clients[0], &byte, 1, MSG_DONTWAIT), 0); /* closed, not left hanging */
    assert_null(p.conn.impl);
    while (n_hogs > 0) {
        close(hogs[--n_hogs]);
    }
    setrlimit(RLIMIT_NOFILE, &old);
    assert_int_equal(connect(clients[1], (struct sockaddr *)&addr, sizeof addr), 0);
    run_loop(env); /* stopped by the accept */
    assert_non_null(p.conn.impl);
    env_timer_close(&t);
    close(clients[0]);
    close(clients[1]);
    plain_end(&p);
}

/* "localhost" is two addresses, and one port serves both: also the one that the system has chosen. */
static void test_all_addresses_of_a_name(void **state)
{
    (void)state;
    struct env *env = open_loop();
    struct plain p;
    plain_init(&p, env);
    assert_int_equal(env_listen(env, &p.listener, "localhost", 0, false, plain_accept), 0);
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(p.listener.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(p.listener.port), .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int one = socket(AF_INET, SOCK_STREAM, 0), other = socket(AF_INET6, SOCK_STREAM, 0);
    assert_int_equal(connect(one, (struct sockaddr *)&v4, sizeof v4), 0);
    run_loop(env); /* stopped by the accept */
    env_conn_close(&p.conn);
    run_loop(env);
    if (connect(other, (struct sockaddr *)&v6, sizeof v6) == 0) {
        run_loop(env);
        env_conn_close(&p.conn);
        run_loop(env);
    } else {
        assert_int_not_equal(errno, ECONNREFUSED); /* a machine without IPv6 */
    }
    struct env_listener second;
    assert_int_equal(env_listen(env, &second, "127.0.0.1", p.listener.port, false, plain_accept), -EADDRINUSE);
    env_listener_close(&p.listener);
    close(one);
    close(other);
    env_uv_close(env);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listen_errors),
        cmocka_unit_test(test_share_port),
        cmocka_unit_test(test_accept_later),
        cmocka_unit_test(test_out_of_descriptors),
        cmocka_unit_test(test_all_addresses_of_a_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
