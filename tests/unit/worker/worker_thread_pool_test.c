/* Tests that the thread pool grows past blocked tasks, keeps its limit, and runs every task. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>

#include <cmocka.h>

#include "client/worker/thread_pool.h"
#include "proto/base.h"

enum { BLOCKED_TASKS = 40, QUICK_TASKS = 2000 };

static pthread_barrier_t barrier;
static atomic_uint completed;

static void wait_for_all(struct thread_task *t)
{
    (void)t;
    pthread_barrier_wait(&barrier);
    completed++;
}

static void count(struct thread_task *t)
{
    (void)t;
    completed++;
}

/* No task can end before all have started, so a pool that does not grow hangs here. */
static void test_blocked_tasks_do_not_starve_others(void **state)
{
    (void)state;
    struct thread_task tasks[BLOCKED_TASKS];
    completed = 0;
    pthread_barrier_init(&barrier, NULL, BLOCKED_TASKS);
    struct thread_pool *pool = thread_pool_open("test", BLOCKED_TASKS);
    for (size_t i = 0; i < ARRAY_LEN(tasks); i++) {
        tasks[i].run = wait_for_all;
        thread_pool_submit(pool, (struct tenant_key){0}, &tasks[i]);
    }
    thread_pool_close(pool);
    assert_int_equal(completed, BLOCKED_TASKS);
    pthread_barrier_destroy(&barrier);
}

static void test_queued_tasks_run_within_the_limit_before_close_returns(void **state)
{
    (void)state;
    static struct thread_task tasks[QUICK_TASKS];
    completed = 0;
    struct thread_pool *pool = thread_pool_open("test", 2);
    for (size_t i = 0; i < ARRAY_LEN(tasks); i++) {
        tasks[i].run = count;
        thread_pool_submit(pool, (struct tenant_key){0}, &tasks[i]);
        assert_in_range(thread_pool_count_threads(pool), 1, 2);
    }
    thread_pool_close(pool);
    assert_int_equal(completed, QUICK_TASKS);
}

static pthread_key_t slow_key;
static atomic_uint destroyed;

static void destroy_slowly(void *value)
{
    (void)value;
    nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
    atomic_fetch_add(&destroyed, 1);
}

static void use_slow_key(struct thread_task *t)
{
    pthread_setspecific(slow_key, t);
}

/* OpenSSL frees a thread's data like this, and crashes if the process is already exiting. */
static void test_close_waits_for_thread_destructors(void **state)
{
    (void)state;
    struct thread_task task = {.run = use_slow_key};
    struct thread_pool *pool = thread_pool_open("test", 1);
    assert_int_equal(pthread_key_create(&slow_key, destroy_slowly), 0);
    thread_pool_submit(pool, (struct tenant_key){0}, &task);
    thread_pool_close(pool);
    assert_int_equal(atomic_load(&destroyed), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_close_waits_for_thread_destructors),
        cmocka_unit_test(test_blocked_tasks_do_not_starve_others),
        cmocka_unit_test(test_queued_tasks_run_within_the_limit_before_close_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
