/* Tests that small writes, such as votes and checkpoints, do not use up a full disk's reserve.
 * Without any space, a journal cannot even record the deletion that would free some. */
#include "tests/unit/storage/storage_fixture.h"

enum { RESERVE = 16 << 20, ENTRY = 100000, FLUSHES_PER_SECOND = 1000, SECONDS = 12 };

static void limit_free_space(struct world *w, uint64_t bytes)
{
    sim_host_set_disk(w->host, &(struct sim_disk){.sync_ns = {100000, 200000},
                                                  .capacity = sim_disk_used(w->host) + bytes});
    journal_collect(w->j);
    world_run_ms(w, 10);
}

static struct world *start_with_segments_of(uint32_t bytes)
{
    struct world *w = world_new(1);
    w->o.segment_first = w->o.segment_max = bytes;
    w->o.flush_max = 1 << 20;
    w->o.reserve = RESERVE;
    world_start(w);
    CHECK(w->open_error == 0);
    put_group(w, 1, 77);
    return w;
}

static void fill_with_records(struct world *w)
{
    limit_free_space(w, RESERVE + RESERVE / 2);
    while (journal_space(w->j)) {
        put_entry(w, 1, 1, ENTRY, 1);
        world_run_ms(w, 2);
    }
}

static void write_small_records(struct world *w)
{
    for (unsigned i = 0; i < FLUSHES_PER_SECOND; i++) {
        put_term(w, 1, w->g[1].term + 1, 1);
        if (i % 50 == 0) {
            put_entry(w, 1, 1, 100, 0); /* stays live, so that its segment must be carried */
        }
        world_run_ms(w, 1000 / FLUSHES_PER_SECOND);
        CHECK(!journal_spent(w->j));
    }
    put_term(w, 1, w->g[1].term + 1, 1); /* leaves a block open */
    journal_collect(w->j);
}

static void story_small_writes(uint64_t segment_bytes)
{
    struct world *w = start_with_segments_of((uint32_t)segment_bytes);
    fill_with_records(w);
    for (unsigned second = 0; second < SECONDS; second++) {
        write_small_records(w);
    }
    world_run_ms(w, 10);
    world_crash(w, SIM_CRASH_KILL);
    world_start(w);
    check_recovered(w);
}

static void small_writes_are_reclaimed_in_time(void **state)
{
    (void)state;
    run_story(story_small_writes, RESERVE / 16);
}

/* The segment began before another lane or program took the space. */
static void a_segment_larger_than_the_reserve_is_sealed(void **state)
{
    (void)state;
    run_story(story_small_writes, 4 * (uint64_t)RESERVE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_writes_are_reclaimed_in_time),
        cmocka_unit_test(a_segment_larger_than_the_reserve_is_sealed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
