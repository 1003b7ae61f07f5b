/* Tests disks that accept every write and report ENOSPC only at sync (network file systems, thin
 * volumes). The process keeps running, acknowledges only durable data, and writes the pending
 * records once space is available. */
#include "tests/unit/storage/storage_fixture.h"

enum { RESERVE = 1 << 20, ENTRY = 30000 };

static void set_free_space(struct world *w, uint64_t left)
{
    sim_host_set_disk(w->host,
                      &(struct sim_disk){.sync_ns = {100000, 200000},
                                         .write_ns = {10000, 50000},
                                         .read_ns = {10000, 50000},
                                         .capacity = sim_disk_used(w->host) + left + (64 << 20),
                                         .denied = 64 << 20,
                                         .late = true});
}

static void collect(struct world *w, unsigned times)
{
    for (unsigned i = 0; i < times && sim_process_up(w->host); i++) {
        journal_collect(w->j);
        world_run_ms(w, 1000);
    }
}

/* Appends entries in rounds of two flushes until a round is not fully acknowledged. Returns the
 * number of acknowledged entries. */
static uint64_t put_until_full(struct world *w)
{
    uint64_t before = w->acks, seen;
    do {
        seen = w->acks;
        for (unsigned i = 0; i < 4; i++) {
            put_entry(w, 1 + i % 2, 1, ENTRY, 1);
            world_run_ms(w, i % 2);
        }
        world_run_ms(w, 2000);
        CHECK(sim_process_up(w->host) && w->io_errors == 0);
    } while (w->acks - seen == 4);
    return w->acks - before;
}

static void story_late_enospc(uint64_t seed)
{
    struct world *w = world_new(seed);
    w->o.reserve = RESERVE;
    w->o.segment_max = 256 << 10;
    world_start(w);
    put_term(w, 1, 1, 1);
    world_run_ms(w, 100);
    collect(w, 6); /* lets the journal allocate its emergency reserve */
    set_free_space(w, 900 << 10);
    CHECK(put_until_full(w) > 10);
    CHECK(!journal_space(w->j) && journal_spent(w->j));
    if (seed % 3 != 0) {
        world_crash(w, seed % 3 == 1 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
        world_start(w);
        check_recovered(w);
        adopt(w);
        put_entry(w, 1, 1, 100, 1);
        world_run_ms(w, 3000);
        CHECK(sim_process_up(w->host));
    }
    set_free_space(w, 100 << 20);
    collect(w, 10);
    CHECK(sim_process_up(w->host) && journal_space(w->j));
    for (uint64_t g = 1; g <= 2; g++) {
        for (uint64_t i = 1; i <= w->g[g].last; i++) {
            CHECK(w->g[g].e[i].acked);
        }
    }
    world_crash(w, SIM_CRASH_POWER);
    world_start(w);
    check_recovered(w);
}

static void test_late_room(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        run_story(story_late_enospc, seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_late_room)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
