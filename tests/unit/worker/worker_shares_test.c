/* Tests that a user who exhausts a pool of the worker leaves some of it to others. */
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/worker/functions/pool.h"
#include "client/worker/job_events.h"
#include "client/worker/log_writer.h"
#include "client/worker/queries/budget.h"
#include "client/worker/turnstile.h"
#include "client/worker/work_impl.h"

static struct tenant_key key_of(const char *user)
{
    return tenant_key_make(&(struct tenant){"1", user, strcmp(user, "admin") == 0});
}

static void await_count(const _Atomic uint64_t *count, uint64_t n)
{
    while (*count < n) {
        usleep(1000);
    }
}

static sem_t unblocked;
static _Atomic uint64_t completed;

static void complete(struct thread_task *t)
{
    (void)t;
    completed++;
}

static void hang(struct thread_task *t)
{
    sem_wait(&unblocked);
    complete(t);
}

static void test_hanging_tasks(void **state)
{
    (void)state;
    struct thread_task tasks[60], quick = {.run = complete};
    sem_init(&unblocked, 0, 0);
    struct thread_pool *pool = thread_pool_open("test", 16);
    const struct atomic_pool *busy = thread_pool_get_busy(pool);
    for (size_t i = 0; i < 56; i++) {
        tasks[i].run = hang;
        thread_pool_submit(pool, key_of("bob"), &tasks[i]);
    }
    await_count(&busy->used, 12);
    thread_pool_submit(pool, key_of("ann"), &quick);
    await_count(&completed, 1);
    for (size_t i = 56; i < 60; i++) {
        tasks[i].run = hang;
        thread_pool_submit(pool, (struct tenant_key){0}, &tasks[i]);
    }
    await_count(&busy->used, 16);
    thread_pool_submit(pool, key_of("admin"), &quick);
    await_count(&completed, 2);
    assert_int_equal(atomic_pool_usage(busy, key_of("bob")).user, 12);
    for (size_t i = 0; i < 60; i++) {
        sem_post(&unblocked);
    }
    thread_pool_close(pool);
    assert_int_equal(completed, 62);
}

static void test_buffer_memory(void **state)
{
    (void)state;
    struct worker_memory all = {.pool.limit = 6800, .spare.limit = 400};
    struct memory bob = {&all, key_of("bob")}, ann = {&all, key_of("ann")};
    while (memory_try_reserve(&bob, 100) || memory_try_reserve_spare(&bob, 100)) {
    }
    assert_int_equal(all.pool.used, 4900 + 300);
    all.prefetched = 6800;
    assert_true(memory_try_reserve(&ann, 100) && memory_try_reserve(&ann, 100));
    assert_true(memory_try_reserve_spare(&ann, 100));
    memory_signal_pressure(&bob, 1);
    assert_true(memory_under_pressure(&bob, 2) && !memory_under_pressure(&ann, 2));
    memory_signal_pressure(&ann, 10000);
    assert_true(memory_under_pressure(&bob, 10001));
}

static void test_query_memory(void **state)
{
    (void)state;
    char err[ERR_MAX];
    struct worker_memory all = {.pool.limit = 1 << 20};
    struct query_budget bob = {{&all, key_of("bob")}, 0}, ann = {{&all, key_of("ann")}, 0};
    uint64_t extra_kib = 0;
    while (query_budget_reserve_base(&bob, err)) {
    }
    assert_true(query_budget_reserve_base(&ann, err));
    assert_true(query_budget_follow(&ann, &extra_kib, 100 << 20, err));
}

static void test_only_user_grows_to_the_whole_query_memory(void **state)
{
    (void)state;
    char err[ERR_MAX];
    struct worker_memory all = {.pool.limit = 1 << 20};
    struct query_budget bob = {{&all, key_of("bob")}, 0}, ann = {{&all, key_of("ann")}, 0};
    uint64_t extra_kib = 0;
    assert_true(query_budget_reserve_base(&bob, err));
    assert_true(query_budget_follow(&bob, &extra_kib, 900 << 20, err));
    assert_false(query_budget_follow(&bob, &extra_kib, 1100 << 20, err));
    assert_true(query_budget_reserve_base(&ann, err));
    assert_false(query_budget_follow(&bob, &extra_kib, 920 << 20, err));
}

static void test_function_processes(void **state)
{
    (void)state;
    struct runner_pool pool;
    struct pool_share shares[2];
    unsigned n[2] = {0};
    runner_pool_open(&pool, 64, 1000);
    for (size_t i = 0; i < 2; i++) {
        char err[ERR_MAX];
        struct runner *r;
        pool_share_open(&shares[i], 1, 0);
        shares[i].tenant = key_of(i == 0 ? "bob" : "ann");
        while (runner_pool_acquire(&pool, &shares[i], &(struct function_call){0}, &r, err) ==
               POOL_START) {
            n[i]++;
        }
        assert_non_null(strstr(err, "their share"));
    }
    assert_true(n[0] == 49 && n[1] == 6);
    for (size_t i = 0; i < 2; i++) {
        while (n[i]-- > 0) {
            runner_pool_cancel_start(&pool, &shares[i]);
        }
        pool_share_close(&pool, &shares[i]);
    }
    assert_int_equal(pool.busy.used, 0);
    runner_pool_close(&pool);
}

/* Starts tasks for a user until the worker accepts no more. Returns their number. */
static unsigned start_tasks(struct worker *w, Sluice__Work m, size_t len, const char *user)
{
    char err[ERR_MAX], account[] = "1", name[16];
    snprintf(name, sizeof name, "%s", user);
    Sluice__WorkTenant tenant = {
        .account = account, .user = name, .administrator = key_of(user).administrator};
    m.tenant = &tenant;
    const struct work_task t = {.worker = w, .m = &m, .len = len, .tenant = key_of(user)};
    unsigned n = 0;
    for (; work_pools_admit(w, &m, err) && !work_pools_are_saturated(w, t.tenant); n++) {
        work_pools_count(&t, 1);
    }
    return n;
}

static void test_tasks_from_nodes(void **state)
{
    (void)state;
    const struct {
        Sluice__Work m;
        size_t len;
        unsigned first;
    } cases[] = {{{.statement = &(Sluice__Statement)SLUICE__STATEMENT__INIT}, 0, 2},
                 {{.check = true}, 0, 4},
                 {{.task = &(Sluice__JobTaskReply)SLUICE__JOB_TASK_REPLY__INIT}, 0, 32},
                 {{.invoke = &(Sluice__Invoke)SLUICE__INVOKE__INIT}, 0, 196},
                 {{.invoke = &(Sluice__Invoke)SLUICE__INVOKE__INIT}, 4 << 20, 49}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct worker w = {.settings = &(struct worker_settings){.statements_max = 2}};
        work_pools_init(&w);
        assert_int_equal(start_tasks(&w, cases[i].m, cases[i].len, "bob"), cases[i].first);
        assert_true(start_tasks(&w, cases[i].m, cases[i].len, "ann") > 0);
        assert_true(start_tasks(&w, cases[i].m, cases[i].len, "admin") > 0);
    }
}

static struct turnstile slot = TURNSTILE_INIT(slot, 1);
static char order[8];

static void *use_slot(void *user)
{
    turnstile_enter(&slot, key_of(user));
    order[strlen(order)] = *(char *)user;
    turnstile_leave(&slot, key_of(user));
    return NULL;
}

static void test_slots_in_turn(void **state)
{
    (void)state;
    char users[][2] = {"b", "b", "b", "c", "c", "a"};
    pthread_t threads[ARRAY_LEN(users)];
    turnstile_enter(&slot, key_of("b"));
    for (size_t i = 0; i < ARRAY_LEN(users); i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, use_slot, users[i]), 0);
        await_count(&slot.pool.refusals, i + 1);
    }
    turnstile_leave(&slot, key_of("b"));
    for (size_t i = 0; i < ARRAY_LEN(users); i++) {
        pthread_join(threads[i], NULL);
    }
    assert_string_equal(order, "bcabcb");
}

/* The jobs have not started, so their events stay in memory. */
static void test_log_memory(void **state)
{
    (void)state;
    static const char line[10000];
    static struct job bob, ann;
    struct atomic_pool *pool = (struct atomic_pool *)(uintptr_t)job_events_get_totals().buffered;
    pool->limit = 64 * sizeof line;
    bob.memory.tenant = key_of("bob");
    ann.memory.tenant = key_of("ann");
    bob.feature_level = ann.feature_level = LOG_GROUP_FEATURE_LEVEL;
    job_events_open(&bob);
    job_events_open(&ann);
    for (unsigned i = 0; i < 100 + 5; i++) {
        struct log_queue *q = job_events_get_queue(i < 100 ? &bob : &ann, "group", false);
        log_queue_add(q, "stream", line, sizeof line);
    }
    assert_int_equal(atomic_pool_usage(pool, key_of("bob")).user / sizeof line, 48);
    assert_int_equal(atomic_pool_usage(pool, key_of("ann")).user / sizeof line, 5);
    assert_true(job_events_get_totals().lost == 52 && pool->refusals == 52);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hanging_tasks),
        cmocka_unit_test(test_buffer_memory),
        cmocka_unit_test(test_query_memory),
        cmocka_unit_test(test_only_user_grows_to_the_whole_query_memory),
        cmocka_unit_test(test_function_processes),
        cmocka_unit_test(test_tasks_from_nodes),
        cmocka_unit_test(test_log_memory),
        cmocka_unit_test(test_slots_in_turn)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
