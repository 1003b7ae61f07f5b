/* A listener with more callers than CPU time for their TLS handshakes must still make progress. */
#include "tests/unit/env/env_uv_conn_fixture.h"

#include <poll.h>

enum { CALLERS = 20, SLOW_TURN_US = 80000 };

static const char client_hello[] = "\x16\x03\x01";

struct crowded_server {
    struct env_listener listener;
    struct env_conn conns[CALLERS];
    int callers[CALLERS];
    unsigned n_callers, accepted, expected;
    struct env_task end_of_turn;
    unsigned in_this_turn, most_in_a_turn;
};

static void finish_slow_turn(struct env_task *task)
{
    struct crowded_server *s = container_of(task, struct crowded_server, end_of_turn);
    s->most_in_a_turn = (unsigned)max_u64(s->most_in_a_turn, s->in_this_turn);
    s->in_this_turn = 0;
    usleep(SLOW_TURN_US);
    if (s->accepted >= s->expected) {
        env_stop(s->listener.env);
    }
}

static void accept_caller(struct env_listener *l)
{
    struct crowded_server *s = container_of(l, struct crowded_server, listener);
    struct env_conn *c = &s->conns[s->accepted++];
    c->ops = &plain_ops;
    assert_int_equal(env_accept(l, c), 0);
    s->in_this_turn++;
    env_defer(l->env, &s->end_of_turn, finish_slow_turn);
}

static void open_server(struct crowded_server *s)
{
    assert_int_equal(env_listen(open_loop(), &s->listener, "127.0.0.1", 0, false, accept_caller),
                     0);
}

/* Connects and sends `text`. With `ends`, also closes the caller's side of the connection. */
static int add_caller(struct crowded_server *s, const char *text, bool ends)
{
    int fd = s->callers[s->n_callers++] = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(s->listener.port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    if (ends) {
        assert_int_equal(shutdown(fd, SHUT_WR), 0);
    }
    return fd;
}

static void close_server(struct crowded_server *s)
{
    for (unsigned i = 0; i < s->n_callers; i++) {
        close(s->callers[i]);
    }
    env_listener_close(&s->listener);
    env_uv_close(s->listener.env);
}

static bool is_disconnected(int fd, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) == 1;
}

static void test_abandoned_handshakes_are_not_accepted(void **state)
{
    (void)state;
    struct crowded_server s = {.expected = 3};
    open_server(&s);
    while (s.n_callers < CALLERS - s.expected) {
        add_caller(&s, client_hello, true);
    }
    add_caller(&s, client_hello, false);
    add_caller(&s, "", false);
    add_caller(&s, "GET / HTTP/1.0\r\n\r\n", true); /* waits for its response */
    run_loop(s.listener.env);
    assert_int_equal(s.accepted, s.expected);
    for (unsigned i = 0; i < CALLERS; i++) {
        bool abandoned = i < CALLERS - s.expected;
        assert_int_equal(is_disconnected(s.callers[i], abandoned ? 60000 : 0), abandoned);
    }
    close_server(&s);
}

static void test_a_slow_loop_accepts_few_callers_per_turn(void **state)
{
    (void)state;
    struct crowded_server s = {.expected = CALLERS};
    open_server(&s);
    while (s.n_callers < CALLERS) {
        add_caller(&s, client_hello, false);
    }
    run_loop(s.listener.env);
    assert_int_equal(s.accepted, CALLERS);
    assert_in_range(s.most_in_a_turn, 1, 4);
    close_server(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_abandoned_handshakes_are_not_accepted),
        cmocka_unit_test(test_a_slow_loop_accepts_few_callers_per_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
