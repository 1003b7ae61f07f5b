/* Rule T12: an index file is only a cache. Random appends, truncates, installs, repairs, trims and
 * collections run between crashes, while index files are deleted and damaged. Reads and searches
 * must match a plain list of the batches, and recovery must match a recovery without the index.
 * SEEDS=n runs more seeds. */
#include "tests/unit/storage/storage_index_fixture.h"

enum { STEPS = 500, SEEDS_DEFAULT = 12 };

static void advance_time(struct rig *r, struct replica *p)
{
    p->time_ms += rig_random(r, 3);
    p->time_ms -= rig_random(r, 300) == 0 ? rig_random(r, 100) : 0; /* a CLOCK entry */
}

static void append_some(struct rig *r, uint64_t group)
{
    for (uint64_t n = 1 + rig_random(r, 25); n > 0; n--) {
        advance_time(r, &r->replicas[group]);
        uint32_t count = rig_random(r, 8) == 0 ? 0 : 1 + (uint32_t)rig_random(r, 5);
        /* The last group's large, short-lived batches make the others' segments worth carrying. */
        rig_append(r, group, count, 1 + (uint32_t)rig_random(r, group == REPLICAS ? 4000 : 200));
    }
}

/* Installs a snapshot: seeds its batches, then voids the entries that were not applied. */
static void install_snapshot(struct rig *r, uint64_t group)
{
    struct replica *p = &r->replicas[group];
    uint64_t kept = p->last = p->applied;
    p->end = offset_after(p, kept);
    p->term++;
    for (uint64_t n = 1 + rig_random(r, 60); n > 0; n--) {
        advance_time(r, p);
        uint32_t count = 1 + (uint32_t)rig_random(r, 5);
        rig_seed(r, group, rig_new_entry(r, group, count, 1 + (uint32_t)rig_random(r, 200)));
    }
    p->applied = p->last;
    rig_snapshot(r, group);
    rig_write(
        r, (struct journal_record){.kind = JOURNAL_TRUNCATE, .group = group, .index = kept + 1}, 0);
    batch_log_reset(p->batches, p->trim, p->end);
}

/* Reports a batch below the snapshot as damaged, and replaces it with a seeded copy. */
static void repair_batch(struct rig *r, uint64_t group, uint64_t offset)
{
    struct replica *p = &r->replicas[group];
    struct locator l;
    uint64_t from, to;
    check_read(r, group, offset, 1);
    CHECK(batch_log_find(p->batches, offset, &l) && batch_log_spoil(p->batches, offset, &l.place));
    CHECK(batch_log_damaged(p->batches) == 1);
    CHECK(batch_log_hole(p->batches, p->trim, UINT64_MAX, &from, &to));
    CHECK(from == max_u64(l.offset, p->trim) && to == l.offset + l.count);
    rig_seed(r, group, &p->log[index_of(p, offset)]);
    CHECK(batch_log_damaged(p->batches) == 0);
}

static void damage_index_files(struct rig *r)
{
    struct index_files files;
    for (unsigned i = list_index_files(r, &files); i-- > 0;) {
        const char *path = files.paths[i];
        uint64_t size = visible_size(r, path), pos = size > 0 ? rig_random(r, size) : 0;
        uint64_t how = size > 0 ? rig_random(r, 8) : 0;
        if (how == 0) {
            CHECK(env_unlink(r->w->env, path) == 0);
        } else if (how == 1) {
            CHECK(sim_disk_flip_bit(r->w->host, path, 8 * pos + rig_random(r, 8)) == 0);
        } else if (how == 2) {
            CHECK(sim_disk_zero(r->w->host, path, pos, size - pos) == 0);
        }
    }
}

static void check_same_entry(const struct recovered_entry *a, const struct recovered_entry *b)
{
    CHECK(a->index == b->index && a->term == b->term && a->type == b->type && a->jseq == b->jseq);
    CHECK(a->a == b->a && a->b == b->b && a->c == b->c && a->crc == b->crc);
    CHECK(a->place.segment == b->place.segment && a->place.pos == b->place.pos);
    CHECK(a->place.len == b->place.len);
}

/* Recovers with index files and then without, as a release that does not know them would. */
static void compare_recoveries(struct rig *r)
{
    struct recovered *results[2];
    for (unsigned i = 0; i < 2; i++) {
        r->w->o.index = i == 0;
        world_start(r->w);
        CHECK(r->w->open_error == 0);
        results[i] = r->w->rec;
        for (size_t k = 0; k < results[i]->n_groups; k++) {
            CHECK(journal_list_runs(r->w->j, &results[i]->groups[k], 0) == 0);
        }
        world_crash(r->w, SIM_CRASH_KILL);
    }
    CHECK(results[0]->n_groups == results[1]->n_groups);
    for (size_t i = 0; i < results[0]->n_groups; i++) {
        const struct recovered_group *a = &results[0]->groups[i], *b = &results[1]->groups[i];
        CHECK(a->group == b->group && a->lost == b->lost && a->trim == b->trim);
        CHECK(a->snapshot_index == b->snapshot_index && a->snapshot.pos == b->snapshot.pos);
        CHECK(a->n_entries == b->n_entries);
        for (size_t k = 0; k < a->n_entries; k++) {
            check_same_entry(&a->entries[k], &b->entries[k]);
        }
    }
}

/* Crashes in the middle of whatever the collection has started. */
static void restart(struct rig *r)
{
    world_run_ms(r->w, 100);
    if (rig_random(r, 2) == 0) {
        damage_index_files(r);
    }
    journal_collect(r->w->j);
    sim_run_until(r->w->sim, sim_now_ns(r->w->sim) + rig_random(r, 6000000));
    rig_crash(r, rig_random(r, 3) == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
    if (rig_random(r, 3) == 0) {
        compare_recoveries(r);
    }
    r->w->o.index = rig_random(r, 6) != 0;
    /* A reserve of the whole disk leaves no space for copies or index files, so holes are made. */
    r->w->o.reserve = rig_random(r, 5) == 0 ? UINT64_MAX / 8 : 0;
    rig_start(r);
    for (uint64_t group = 1; group <= REPLICAS; group++) {
        if (rig_random(r, 2) == 0) {
            check_all_batches(r, group);
        }
    }
}

static void check_somewhere(struct rig *r, uint64_t group)
{
    struct replica *p = &r->replicas[group];
    uint64_t end = offset_after(p, p->applied);
    for (unsigned i = 0; i < 4 && end > p->trim; i++) {
        uint64_t offset = p->trim + rig_random(r, end - p->trim);
        uint64_t time_ms = p->log[1 + rig_random(r, p->applied)].time_ms + rig_random(r, 2);
        check_times(r, group, offset, time_ms);
        check_read(r, group, p->trim + rig_random(r, end - p->trim),
                   (uint32_t)rig_random(r, 20000));
    }
}

static void random_step(struct rig *r)
{
    uint64_t group = 1 + rig_random(r, REPLICAS), choice = rig_random(r, 100);
    struct replica *p = &r->replicas[group];
    uint64_t trimmable = offset_after(p, p->snapshot) - p->trim;
    if (choice < 30) {
        append_some(r, group);
    } else if (choice < 45) {
        rig_commit(r, group, p->last - rig_random(r, p->last - p->applied + 1) / 4);
    } else if (choice < 50 && p->last > p->applied) {
        rig_truncate(r, group, p->applied + 1 + rig_random(r, p->last - p->applied));
    } else if (choice < 60) {
        rig_snapshot(r, group);
    } else if (choice < 67) {
        rig_trim(r, group,
                 p->trim + (group == REPLICAS ? trimmable : rig_random(r, trimmable / 8 + 1)));
    } else if (choice < 69) {
        install_snapshot(r, group);
    } else if (choice < 72 && trimmable > 0) {
        repair_batch(r, group, p->trim + rig_random(r, trimmable));
    } else if (choice < 86) {
        rig_collect(r, 1 + (unsigned)rig_random(r, 4));
    } else if (choice < 96) {
        check_somewhere(r, group);
    } else if (choice < 97) {
        damage_index_files(r);
    } else {
        restart(r);
    }
    world_run_ms(r->w, rig_random(r, 2));
}

static void run_random_steps(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    for (unsigned i = 0; i < STEPS; i++) {
        random_step(r);
    }
    for (uint64_t group = 1; group <= REPLICAS; group++) {
        check_all_batches(r, group);
    }
    struct journal_stats stats = rig_stats(r);
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr,
                "seed %" PRIu64 ": %" PRIu64 " runs recovered, %" PRIu64 " loads, %" PRIu64
                " damaged files, %" PRIu64 " bytes carried, %" PRIu64 " punched\n",
                seed, r->runs_recovered, stats.index_loads, stats.index_damaged,
                stats.carried_bytes, stats.punched_bytes);
    }
    CHECK(r->runs_recovered > 0 && stats.index_loads > 0);
}

static void test_index_is_only_a_cache(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    uint64_t n = seeds != NULL ? strtoull(seeds, NULL, 10) : SEEDS_DEFAULT;
    for (uint64_t seed = 1; seed <= n; seed++) {
        run_story(run_random_steps, seed);
    }
}

/* A run continues over truncated entries once they are punched, but the footer still has them. */
static void recover_run_around_punched_entries(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    for (unsigned i = 0; i < 60; i++) {
        rig_append(r, 1, 1, 100);
        world_run_ms(r->w, 50);
        rig_append(r, 1, 0, 9000);
        rig_append(r, 2, 1, 12000);
        world_run_ms(r->w, 50);
        rig_truncate(r, 1, r->replicas[1].last);
    }
    rig_commit(r, 1, r->replicas[1].last);
    rig_snapshot(r, 1);
    rig_commit(r, 2, r->replicas[2].last);
    rig_snapshot(r, 2);
    rig_trim(r, 2, r->replicas[2].end); /* makes the segments worth punching */
    world_run_ms(r->w, 1000);
    r->w->o.reserve = UINT64_MAX / 8;
    for (unsigned i = 0; i < 2; i++) {
        rig_crash(r, SIM_CRASH_KILL);
        rig_start(r);
        check_all_batches(r, 1);
        rig_append(r, 3, 1, 100);
        rig_collect(r, 60);
        CHECK(rig_stats(r).punched_bytes > 0);
    }
}

static void test_run_around_punched_entries(void **state)
{
    (void)state;
    run_story(recover_run_around_punched_entries, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_index_is_only_a_cache),
                                       cmocka_unit_test(test_run_around_punched_entries)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
