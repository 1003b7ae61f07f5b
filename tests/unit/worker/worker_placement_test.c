/* Tests that workers with the same view divide the jobs among themselves, each job exactly once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/worker/placement.h"
#include "proto/base.h"

enum { WORKERS = 3, JOBS = 3000, START_MS = 100000 };

struct fleet {
    struct placement views[WORKERS];
    Sluice__WorkerPresence presence[WORKERS];
};

/* Gives every worker a list with the first `n` workers. */
static void announce(struct fleet *f, size_t n, uint64_t now_ms)
{
    Sluice__WorkerPresence *list[WORKERS];
    for (size_t i = 0; i < WORKERS; i++) {
        list[i] = &f->presence[i];
    }
    for (size_t i = 0; i < WORKERS; i++) {
        placement_update(&f->views[i], list, n, now_ms);
    }
}

/* Returns a bit for each worker that runs the job. */
static unsigned runners(const struct fleet *f, uint32_t job, uint32_t shards)
{
    unsigned bits = 0;
    for (unsigned i = 0; i < WORKERS; i++) {
        bits |= (unsigned)placement_includes_self(&f->views[i], job, shards) << i;
    }
    return bits;
}

static int setup(void **state)
{
    struct fleet *f = *state = xcalloc(1, sizeof *f);
    for (unsigned i = 0; i < WORKERS; i++) {
        sluice__worker_presence__init(&f->presence[i]);
        f->views[i].instance = f->presence[i].instance = 1000003u * (i + 1);
    }
    announce(f, WORKERS, START_MS);
    return 0;
}

static int teardown(void **state)
{
    struct fleet *f = *state;
    for (unsigned i = 0; i < WORKERS; i++) {
        placement_free(&f->views[i]);
    }
    free(f);
    return 0;
}

static void test_a_job_runs_on_as_many_workers_as_it_has_shards(void **state)
{
    unsigned jobs[WORKERS] = {0};
    for (uint32_t job = 0; job < JOBS; job++) {
        for (uint32_t shards = 1; shards <= WORKERS + 1; shards++) {
            assert_int_equal(__builtin_popcount(runners(*state, job, shards)),
                             min_u64(shards, WORKERS));
        }
        jobs[__builtin_ctz(runners(*state, job, 1))]++;
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        assert_in_range(jobs[i], 900, 1100);
    }
}

static void test_only_the_jobs_of_a_lost_worker_move(void **state)
{
    struct fleet *f = *state;
    unsigned before[JOBS];
    for (uint32_t job = 0; job < JOBS; job++) {
        before[job] = runners(f, job, 1);
    }
    for (uint64_t ms = 1000; ms <= PLACEMENT_TIMEOUT_MS; ms += 1000) {
        assert_int_equal(placement_count_workers(&f->views[0]), 3);
        announce(f, 2, START_MS + ms);
    }
    assert_int_equal(placement_count_workers(&f->views[0]), 2);
    for (uint32_t job = 0; job < JOBS; job++) {
        unsigned survivors = runners(f, job, 1) & 3;
        assert_int_equal(__builtin_popcount(survivors), 1);
        assert_true(before[job] == 4 || survivors == before[job]);
    }
}

static void test_a_declined_job_also_runs_on_the_next_worker(void **state)
{
    struct fleet *f = *state;
    uint32_t job = 7;
    unsigned first_two = runners(f, job, 2);
    Sluice__WorkerPresence *first = &f->presence[__builtin_ctz(runners(f, job, 1))];
    first->declined = &job;
    first->n_declined = 1;
    announce(f, WORKERS, START_MS + 1000);
    assert_int_equal(runners(f, job, 1), first_two);
}

static void test_an_outage_of_the_nodes_drops_no_worker(void **state)
{
    struct fleet *f = *state;
    announce(f, 0, START_MS + 60000);
    assert_int_equal(placement_count_workers(&f->views[0]), 3);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_job_runs_on_as_many_workers_as_it_has_shards),
        TEST(test_only_the_jobs_of_a_lost_worker_move),
        TEST(test_a_declined_job_also_runs_on_the_next_worker),
        TEST(test_an_outage_of_the_nodes_drops_no_worker),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
