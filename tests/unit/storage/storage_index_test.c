/* The on-disk index in chosen situations: memory, restarts, full disks and damage. */
#include "tests/unit/storage/storage_index_fixture.h"

enum { BATCHES = 6000, BATCH_BYTES = 40 };

/* Appends and commits batches of two records, a millisecond apart. */
static void put_batches(struct rig *r, uint64_t group, unsigned n, uint32_t len)
{
    for (unsigned i = 0; i < n; i++) {
        r->replicas[group].time_ms++;
        rig_append(r, group, 2, len);
        if (i % 50 == 49) {
            world_run_ms(r->w, 5);
        }
    }
    rig_commit(r, group, r->replicas[group].last);
    rig_snapshot(r, group);
    world_run_ms(r->w, 50);
}

static struct rig *indexed_rig(uint64_t seed, unsigned n)
{
    struct rig *r = rig_new(seed);
    put_batches(r, 1, n, BATCH_BYTES);
    rig_collect(r, 2);
    return r;
}

static void restart(struct rig *r)
{
    world_run_ms(r->w, 50);
    rig_crash(r, SIM_CRASH_KILL);
    rig_start(r);
}

static void delete_index_files(struct rig *r)
{
    struct index_files files;
    CHECK(list_index_files(r, &files) > 0);
    for (unsigned i = 0; i < files.n; i++) {
        CHECK(env_unlink(r->w->env, files.paths[i]) == 0);
    }
}

static int read_status(struct rig *r, uint64_t group, uint64_t offset)
{
    struct rig_read x = {.read = {.offset = offset, .max_bytes = 1, .limit = UINT64_MAX}};
    x.read.done = rig_read_done;
    x.done = batch_read_begin(r->replicas[group].batches, &x.read) == 1;
    rig_wait(r, &x.done);
    batch_read_end(&x.read);
    return x.read.status;
}

static void locators_leave_memory(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    put_batches(r, 1, BATCHES, BATCH_BYTES);
    struct batch_log *b = r->replicas[1].batches;
    CHECK(batch_log_memory(b) >= BATCHES * sizeof(struct locator));
    rig_collect(r, 2);
    CHECK(batch_log_memory(b) < BATCHES * sizeof(struct locator) / 4); /* runs have 16 batches */
    CHECK(batch_log_bytes(b) == BATCHES * BATCH_BYTES);
    check_all_batches(r, 1);
    /* The cache holds a fraction of the runs, so a second pass loads them again. */
    uint64_t loads = rig_stats(r).index_loads;
    check_all_batches(r, 1);
    CHECK(loads > 300 && rig_stats(r).index_loads > loads + 300);
    restart(r);
    CHECK(rec_group(r->w, 1)->n_entries == 0 && rec_group(r->w, 1)->runs_end == 2 * BATCHES);
    CHECK(batch_log_bytes(r->replicas[1].batches) == BATCHES * BATCH_BYTES);
    check_all_batches(r, 1);
}

static void trim_inside_a_run_becomes_exact(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    put_batches(r, 1, 3, 3000);
    put_batches(r, 1, 1000, BATCH_BYTES);
    rig_collect(r, 2);
    struct batch_log *b = r->replicas[1].batches;
    rig_trim(r, 1, 7); /* the middle of the fourth batch */
    CHECK(read_status(r, 1, 6) == -ENOENT);
    world_run_ms(r->w, 10);
    CHECK(batch_log_bytes(b) == 1000 * BATCH_BYTES);
    CHECK(batch_log_older_than(b, 1000004) == 7 && batch_log_older_than(b, 1000005) == 8);
    check_all_batches(r, 1);
}

static void entries_committed_after_indexing_are_folded(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    for (unsigned i = 0; i < BATCHES; i++) {
        rig_append(r, 1, 1, BATCH_BYTES);
    }
    rig_collect(r, 3);
    restart(r);
    CHECK(rec_group(r->w, 1)->n_entries == BATCHES); /* Raft needs them: there is no snapshot */
    rig_collect(r, 2);
    rig_commit(r, 1, BATCHES);
    rig_collect(r, 2);
    CHECK(batch_log_memory(r->replicas[1].batches) < BATCHES * sizeof(struct locator) / 4);
    check_all_batches(r, 1);
}

/* F10: the truncate is in a later segment than the entries, and their run is indexed first. */
static void truncated_entries_stay_void(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    for (unsigned i = 0; i < 1000; i++) {
        rig_append(r, 1, 2, BATCH_BYTES);
    }
    rig_commit(r, 1, 21);
    rig_collect(r, 2);
    rig_truncate(r, 1, 22);
    put_batches(r, 1, 500, BATCH_BYTES);
    rig_collect(r, 2);
    check_all_batches(r, 1);
    restart(r);
    CHECK(rec_group(r->w, 1)->n_entries == 5); /* of the run of entries 17 to 32 */
    check_all_batches(r, 1);
}

static void deleted_files_are_rebuilt(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 1000);
    struct index_files files;
    unsigned n = list_index_files(r, &files);
    delete_index_files(r);
    check_all_batches(r, 1);
    CHECK(rig_stats(r).index_damaged == n);
    rig_collect(r, 12);
    CHECK(list_index_files(r, &files) == n);
    check_all_batches(r, 1);
    CHECK(rig_stats(r).index_damaged == n);
    delete_index_files(r);
    put_batches(r, 1, 1, BATCH_BYTES);
    restart(r);
    check_all_batches(r, 1);
    rig_collect(r, 2);
    CHECK(list_index_files(r, &files) == n + 1); /* the last incarnation's segment as well */
    check_all_batches(r, 1);
    CHECK(rig_stats(r).index_damaged == n);
}

static void file_of_another_segment_is_ignored(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 1000);
    struct index_files files;
    CHECK(list_index_files(r, &files) >= 3);
    CHECK(env_rename(r->w->env, files.paths[0], files.paths[1]) == 0);
    CHECK(env_rename(r->w->env, files.paths[2], DIR_NAME "/index-0000000000000999") == 0);
    restart(r);
    CHECK(env_unlink(r->w->env, DIR_NAME "/index-0000000000000999") == -ENOENT);
    check_all_batches(r, 1);
}

static void files_are_deleted_with_their_segments(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 2000);
    struct index_files files;
    CHECK(list_index_files(r, &files) >= 8);
    rig_trim(r, 1, 4000);
    rig_collect(r, 10);
    CHECK(rig_stats(r).segments <= 2 && list_index_files(r, &files) < rig_stats(r).segments);
}

static void set_capacity(struct rig *r, uint64_t capacity)
{
    sim_host_set_disk(r->w->host,
                      &(struct sim_disk){.sync_ns = {100000, 200000},
                                         .read_ns = {10000, 50000},
                                         .capacity = capacity != 0 ? 1 << 30 : 0,
                                         .denied = capacity != 0 ? (1 << 30) - capacity : 0});
}

/* Under a quota the disk reports free space, so the writes are attempted and fail. */
static void failed_writes_are_not_fatal(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    rig_collect(r, 1);
    put_batches(r, 1, 1000, BATCH_BYTES);
    journal_set_owner(r->w->j, NULL, NULL, NULL, NULL); /* collect without indexing */
    rig_collect(r, 2);
    journal_set_owner(r->w->j, r, rig_needs, rig_moved, NULL);
    set_capacity(r, sim_disk_used(r->w->host));
    rig_collect(r, 8);
    struct index_files files;
    CHECK(sim_process_up(r->w->host) && list_index_files(r, &files) == 0);
    check_all_batches(r, 1);
    CHECK(rig_stats(r).index_loads > 0);
    set_capacity(r, 0);
    rig_collect(r, 12);
    CHECK(list_index_files(r, &files) >= 3);
    check_all_batches(r, 1);
}

/* Interleaves small batches of group 1 with large ones of group 2. */
static void put_mixed(struct rig *r, unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        put_batches(r, 1, 10, BATCH_BYTES);
        put_batches(r, 2, 3, 4000);
    }
}

static bool first_segment_is_freed(struct rig *r)
{
    struct env_file *file;
    return env_file_open(r->w->env, DIR_NAME "/seg-0000000000000001", 0, &file) == -ENOENT;
}

static void check_first_segment_is_carried(struct rig *r, unsigned seconds)
{
    rig_trim(r, 2, r->replicas[2].end);
    rig_collect(r, seconds);
    CHECK(first_segment_is_freed(r));
    check_all_batches(r, 1);
    restart(r);
    check_all_batches(r, 1);
}

static void segment_without_footer_is_indexed_and_carried(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    put_mixed(r, 2);
    restart(r);
    rig_collect(r, 2);
    struct index_files files;
    CHECK(list_index_files(r, &files) == 1);
    restart(r);
    check_first_segment_is_carried(r, 12);
}

static void damage_footer(struct rig *r, uint64_t segment)
{
    struct jf_block_header blocks[32];
    uint32_t pos[32];
    size_t n = segment_blocks(r->w, segment, blocks, pos, ARRAY_LEN(blocks));
    CHECK(n > 0 && blocks[n - 1].kind == JF_BLOCK_FOOTER);
    segment_zero(r->w, segment, pos[n - 1], blocks[n - 1].length);
}

static void segment_with_damaged_footer_is_carried(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    put_mixed(r, 6);
    rig_collect(r, 2);
    damage_footer(r, 1);
    restart(r);
    delete_index_files(r);
    check_all_batches(r, 1); /* from the directories of the blocks */
    check_first_segment_is_carried(r, 80);
}

static void unreadable_run_is_repaired_by_seeding(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 1000);
    struct replica *p = &r->replicas[1];
    delete_index_files(r);
    damage_footer(r, 1);
    segment_zero(r->w, 1, JF_DATA, 4 * JF_ALIGN);
    uint64_t from, to;
    CHECK(read_status(r, 1, 0) == -EIO && batch_log_damaged(p->batches) == 1);
    CHECK(batch_log_hole(p->batches, 0, p->end, &from, &to) && from == 0 && to == 32);
    for (uint64_t index = 1; index <= 16; index++) {
        rig_seed(r, 1, &p->log[index]);
    }
    CHECK(batch_log_damaged(p->batches) == 0 && !batch_log_hole(p->batches, 0, p->end, &from, &to));
    CHECK(check_read(r, 1, 0, 10 * BATCH_BYTES) == 20);
}

static bool on_damaged(void *arg, uint64_t group, enum journal_kind kind,
                       const struct recovered_entry *e)
{
    struct journal_record record = {.kind = kind, .a = e->a, .b = e->b, .c = e->c, .jseq = e->jseq};
    return batch_log_spoil_record(((struct rig *)arg)->replicas[group].batches, &record, &e->place);
}

static void scrubber_finds_damage_in_a_run_on_disk(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 1000);
    struct replica *p = &r->replicas[1];
    r->w->o.scrub_rate = 1 << 20;
    r->w->o.scrub_rest_ms = 1000;
    segment_zero(r->w, 1, p->log[20].place.pos, 8);
    restart(r);
    journal_set_damaged(r->w->j, on_damaged);
    rig_snapshot(r, 1); /* the scrubber starts after the first write */
    rig_collect(r, 5);
    uint64_t from, to;
    CHECK(batch_log_hole(p->batches, 0, p->end, &from, &to) && from == 38 && to == 40);
    CHECK(batch_log_bytes(p->batches) == 1000 * BATCH_BYTES && rig_stats(r).index_loads == 0);
    rig_seed(r, 1, &p->log[20]);
    check_all_batches(r, 1);
    restart(r);
    check_all_batches(r, 1); /* the repair beats the run */
}

static void note_move(void *arg, const struct journal_record *record, const struct place *from,
                      const struct place *to)
{
    recovered_runs_note_move(rec_group(((struct rig *)arg)->w, record->group), record, from, to);
}

static void batches_carried_before_their_group_starts(uint64_t seed)
{
    struct rig *r = rig_new(seed);
    put_mixed(r, 6);
    rig_trim(r, 2, r->replicas[2].end);
    restart(r);
    journal_set_owner(r->w->j, r, rig_needs, note_move, NULL);
    rig_collect(r, 12);
    CHECK(first_segment_is_freed(r));
    rig_recover_replica(r, 1);
    check_all_batches(r, 1);
}

static void log_closes_during_a_prefetch(uint64_t seed)
{
    struct rig *r = indexed_rig(seed, 1000);
    CHECK(batch_log_reach(r->replicas[1].batches, 0, 1000, UINT64_MAX) == 0);
    batch_log_close(r->replicas[1].batches);
    world_run_ms(r->w, 10);
    CHECK(rig_stats(r).index_loads > 0);
    journal_close(r->w->j);
    world_run_ms(r->w, 10);
}

static void run_case(void **state)
{
    run_story(*(void (**)(uint64_t)) * state, 1);
}

#define CASE(f) \
    { \
#f, run_case, NULL, NULL, &(void (*)(uint64_t)) \
        { \
            f \
        } \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {CASE(locators_leave_memory),
                                       CASE(trim_inside_a_run_becomes_exact),
                                       CASE(entries_committed_after_indexing_are_folded),
                                       CASE(truncated_entries_stay_void),
                                       CASE(deleted_files_are_rebuilt),
                                       CASE(file_of_another_segment_is_ignored),
                                       CASE(files_are_deleted_with_their_segments),
                                       CASE(failed_writes_are_not_fatal),
                                       CASE(segment_without_footer_is_indexed_and_carried),
                                       CASE(segment_with_damaged_footer_is_carried),
                                       CASE(unreadable_run_is_repaired_by_seeding),
                                       CASE(scrubber_finds_damage_in_a_run_on_disk),
                                       CASE(batches_carried_before_their_group_starts),
                                       CASE(log_closes_during_a_prefetch)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
