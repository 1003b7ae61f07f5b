/* Tests what env_uv offers for threads that are blocked, with real threads and loopback sockets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <semaphore.h>
#include <unistd.h>

#include "storage/env_uv.h"

static sem_t arrived, released;

static void block_thread(void)
{
    sem_post(&arrived);
    sem_wait(&released);
}

static void block_helper(struct env_job *job)
{
    (void)job;
    block_thread();
}

static void on_job_done(struct env_job *job)
{
    env_stop(job->env);
}

static void a_blocked_queue_is_busy_and_completes_nothing(void **state)
{
    (void)state;
    struct env *env;
    struct env_job job;
    uint64_t before, during, after;
    assert_int_equal(env_uv_open(&env), 0);
    assert_false(env_queue_busy(env, ENV_QUEUE_READ, &before));
    env_job_submit(env, ENV_QUEUE_READ, &job, block_helper, on_job_done);
    sem_wait(&arrived);
    assert_false(env_queue_busy(env, ENV_QUEUE_BULK, &during));
    assert_true(env_queue_busy(env, ENV_QUEUE_READ, &during));
    assert_int_equal(during, before);
    sem_post(&released);
    env_uv_run(env);
    assert_false(env_queue_busy(env, ENV_QUEUE_READ, &after));
    assert_int_not_equal(after, before);
    env_uv_close(env);
}

static struct env_listener listener;
static struct env_conn accepted;

static void on_read(struct env_conn *c, void *data, ssize_t n)
{
    (void)data;
    if (n <= 0) {
        env_conn_close(c);
    }
}

static void on_closed(struct env_conn *c)
{
    env_listener_close(&listener);
    env_stop(c->env);
}

static void accept_and_block(struct env_listener *l)
{
    static const struct env_conn_ops ops = {.read = on_read, .closed = on_closed};
    accepted.ops = &ops;
    assert_int_equal(env_accept(l, &accepted), 0);
    env_conn_read(&accepted, true);
    block_thread();
}

static void listen_on_lane(struct env *env, void *arg)
{
    (void)arg;
    assert_int_equal(env_listen(env, &listener, "127.0.0.1", 0, false, accept_and_block), 0);
    sem_post(&arrived);
}

static int connect_to_listener(void)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons(listener.port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

static void a_blocked_loops_callers_are_disconnected(void **state)
{
    (void)state;
    struct env *env, *lane;
    assert_int_equal(env_uv_open(&env), 0);
    assert_int_equal(env_lane_start(env, "lane-1", listen_on_lane, NULL, &lane), 0);
    sem_wait(&arrived);
    int served = connect_to_listener();
    sem_wait(&arrived);
    int waiting = connect_to_listener();
    char byte;
    while (recv(waiting, &byte, 1, MSG_DONTWAIT) != 0) { /* the backlog may get it a little later */
        env_lane_disconnect(lane);
    }
    assert_int_equal(read(served, &byte, 1), 0);
    sem_post(&released);
    env_lane_join(lane); /* it has seen the end of its connection */
    close(served);
    close(waiting);
    env_uv_close(env);
}

int main(void)
{
    sem_init(&arrived, 0, 0);
    sem_init(&released, 0, 0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_blocked_queue_is_busy_and_completes_nothing),
        cmocka_unit_test(a_blocked_loops_callers_are_disconnected)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
