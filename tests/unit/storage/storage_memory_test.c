/* A journal forgets removed groups without reviving them, and limits its directory's memory. */
#include "storage_fixture.h"

#include "storage/journal/journal_forget.h"
#include "storage/journal/journal_impl.h"

enum { LASTING = 1, FIRST_REMOVED = 2, ROUNDS = 60 };

static enum { UNUSED, OPEN, REMOVING, REMOVED } phases[GROUPS_MAX];
static uint64_t random_state;

static unsigned random_below(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

static void get_needs(void *arg, uint64_t group, struct journal_needs *n)
{
    needs(arg, group, n);
    n->removed = phases[group] == REMOVED;
}

static bool is_obsolete(void *arg, uint64_t group)
{
    (void)arg;
    return phases[group] == REMOVED;
}

static void restart(struct world *w)
{
    world_crash(w, SIM_CRASH_POWER);
    world_start(w);
    CHECK(w->open_error == 0);
    journal_set_owner(w->j, w, get_needs, moved, NULL);
    for (uint64_t group = FIRST_REMOVED; group < GROUPS_MAX; group++) {
        const struct recovered_group *g = rec_group(w, group);
        CHECK(phases[group] != REMOVED || g == NULL || g->removed);
        CHECK(phases[group] != OPEN || (g != NULL && !g->removed && g->raft_id == 1));
    }
}

static void step_group(struct world *w, uint64_t group)
{
    unsigned choice = random_below(6);
    if (phases[group] == UNUSED) {
        put_group(w, group, 1);
        phases[group] = OPEN;
    } else if (phases[group] != OPEN) {
        return;
    } else if (choice == 0) {
        struct op *op = op_new(w, JOURNAL_GROUP, group, 0);
        op->a.record.a = op->a.record.b = 1;
        journal_append(w->j, &op->a);
        phases[group] = REMOVING;
    } else if (choice == 1) {
        put_truncate_at(w, group, w->g[group].last + 1);
    } else if (choice <= 3) {
        put_term(w, group, w->g[group].term + 1, 0);
    } else {
        put_entry(w, group, 1, 100, 1);
    }
}

static void settle(struct world *w)
{
    world_run_ms(w, 50);
    for (unsigned i = 0; i < GROUPS_MAX; i++) {
        phases[i] = phases[i] == REMOVING ? REMOVED : phases[i];
    }
    for (unsigned i = 0; i < 3; i++) {
        journal_collect(w->j);
        world_run_ms(w, random_below(2) * 20);
        journal_forget_groups(w->j, is_obsolete, NULL);
    }
    world_run_ms(w, 50);
}

/* Entries without records die at the next snapshot. Batches keep their segment until a trim. */
static void write_lasting(struct world *w, bool keep)
{
    put_entry(w, LASTING, 1, 28000, keep);
    put_snapshot(w, LASTING, w->g[LASTING].last, 1);
}

static void forget_story(uint64_t seed)
{
    random_state = seed;
    struct world *w = world_new(seed);
    w->o.index = seed % 2 == 0;
    restart(w);
    put_group(w, LASTING, 1);
    for (unsigned round = 0; round < ROUNDS; round++) {
        step_group(w, FIRST_REMOVED + random_below(GROUPS_MAX - FIRST_REMOVED));
        step_group(w, FIRST_REMOVED + random_below(GROUPS_MAX - FIRST_REMOVED));
        write_lasting(w, round / 4 % 3 == seed % 3);
        settle(w);
        if (random_below(25) == 0) {
            restart(w);
        }
    }
    restart(w);
    put_trim(w, LASTING, w->g[LASTING].offset);
    for (unsigned round = 0; round < ROUNDS; round++) {
        write_lasting(w, false);
        settle(w);
    }
    for (uint64_t group = FIRST_REMOVED; group < GROUPS_MAX; group++) {
        CHECK(journal_knows_group(w->j, group) == (phases[group] == OPEN));
    }
    restart(w);
}

static void removed_groups_are_forgotten_for_good(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        run_story(forget_story, seed);
    }
}

static void directory_story(uint64_t seed)
{
    enum { INDEX_BYTES = 4 << 20 };
    struct world *w = world_new(seed);
    w->o.segment_first = 1 << 20;
    w->o.segment_max = 64 << 20;
    w->o.flush_max = 1 << 20;
    w->o.index_bytes = INDEX_BYTES;
    world_start(w);
    for (unsigned i = 0; i < 200000; i++) {
        put_term(w, LASTING, i + 1, 0);
        if (i % 2000 == 0) {
            world_run_ms(w, 20);
            CHECK(w->j->active->n_dir * sizeof(struct jf_dirent) <= INDEX_BYTES);
        }
    }
}

/* A footer takes 72 bytes for each record of its segment. */
static void footer_story(uint64_t seed)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = 1 << 20;
    world_start(w);
    for (unsigned i = 0; i < 20000; i++) {
        put_term(w, LASTING, i + 1, 0);
        if (i % 50 == 0) {
            world_run_ms(w, 20);
        }
    }
    world_run_ms(w, 100);
    CHECK(w->j->n_segments > 2 && w->j->idle != NULL);
    for (const struct unit *u = w->j->idle; u != NULL; u = u->next) {
        CHECK(u->cap_meta <= 32 << 10);
    }
}

static void buffers_of_footers_are_not_kept(void **state)
{
    (void)state;
    run_story(footer_story, 1);
}

static void small_records_get_small_segments(void **state)
{
    (void)state;
    run_story(directory_story, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(removed_groups_are_forgotten_for_good),
        cmocka_unit_test(small_records_get_small_segments),
        cmocka_unit_test(buffers_of_footers_are_not_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
