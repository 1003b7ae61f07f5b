/* Packed segments: the format, damage to each page, full disks, and the space of a quiet lane. */
#include "tests/unit/storage/storage_fixture.h"

#include "proto/batch_layout.h"
#include "storage/journal/journal_impl.h"
#include "storage/journal/pack/pack_writer.h"
#include "tests/unit/golden.h"

#define FIRST_SEGMENT DIR_NAME "/seg-0000000000000001"
#define STORY(name) \
    static void name##_story(uint64_t seed); \
    static void name(void **state) \
    { \
        (void)state; \
        run_story(name##_story, 1); \
    } \
    static void name##_story(uint64_t seed)

enum { ENTRY_BYTES = 200, ENTRIES = 1500, PER_BLOCK = 20, SEGMENT_BYTES = 512 << 10 };

static struct journal_stats stats_of(const struct world *w)
{
    struct journal_stats stats;
    journal_stats(w->j, &stats);
    return stats;
}

static void collect_for(struct world *w, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        journal_collect(w->j);
        world_run_ms(w, 1000);
    }
}

static void restart(struct world *w)
{
    world_crash(w, SIM_CRASH_POWER);
    world_start(w);
    CHECK(w->open_error == 0);
}

/* Returns a journal with one sealed segment of two frames. A quarter of it belongs to group 1. */
static struct world *fill_segment(uint64_t seed)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT_BYTES;
    world_start(w);
    for (unsigned i = 1; i <= ENTRIES; i++) {
        put_entry(w, i % 4 == 0 ? 1 : 2, 1, ENTRY_BYTES, 1);
        if (i % PER_BLOCK == 0) {
            world_run_ms(w, 5);
        }
    }
    return w;
}

static struct world *pack_segment(struct world *w)
{
    journal_allow_packing(w->j);
    collect_for(w, 8);
    CHECK(segment_header(w, 1).version == JF_VERSION_PACKED);
    return w;
}

static unsigned count_unreadable(struct world *w)
{
    unsigned listed = 0, unreadable = 0;
    for (uint64_t id = 1; id <= 2; id++) {
        const struct recovered_group *g = rec_group(w, id);
        CHECK(!g->lost);
        for (size_t i = 0; i < g->n_entries; i++, listed++) {
            void *bytes = NULL;
            unreadable += recovered_read_entry(w->j, g, &g->entries[i], &bytes) != 0;
            free(bytes);
        }
    }
    CHECK(listed == ENTRIES);
    return unreadable;
}

STORY(every_range_reads_as_before)
{
    static uint8_t before[SEGMENT_BYTES], after[SEGMENT_BYTES];
    struct world *w = fill_segment(seed);
    collect_for(w, 60);
    CHECK(segment_header(w, 1).version == JF_VERSION); /* F37: not allowed yet */
    size_t size = (size_t)sim_disk_read(w->host, FIRST_SEGMENT, before, sizeof before, 0);
    restart(pack_segment(w));
    check_recovered(w);
    struct pack_reader reader = {0};
    for (unsigned i = 0; i < 300; i++) {
        size_t pos = JF_DATA + sim_random(w->sim) % (size - JF_DATA);
        size_t n = sim_random(w->sim) % (i % 10 == 0 ? size : 600);
        ssize_t got = segment_pread(segment_find(w->j, 1), &reader, after, n, pos);
        CHECK(got == (ssize_t)min_u64(n, size - pos));
        CHECK(memcmp(after, before + pos, (size_t)got) == 0);
    }
}

static void free_append(struct journal_append *a)
{
    free(a);
}

/* Records are written in an order that is unrelated to the ids of their groups. */
static void put_to_each_group(struct world *w, unsigned groups, struct journal_record record)
{
    for (unsigned i = 0; i < groups; i++) {
        struct journal_append *a = xcalloc(1, sizeof *a + sizeof(uint64_t));
        a->record = record;
        a->done = free_append;
        a->record.group = 1 + i * 7919 % groups;
        a->record.data = memcpy(a + 1, &a->record.group, sizeof(uint64_t));
        a->record.len = sizeof(uint64_t);
        journal_append(w->j, a);
        if (i % PER_BLOCK == 0) {
            world_run_ms(w, 5);
        }
    }
}

static void check_and_free(void *bytes, uint64_t group)
{
    CHECK(memcmp(bytes, &group, sizeof group) == 0);
    free(bytes);
}

static void need_everything(void *arg, uint64_t group, struct journal_needs *needs)
{
    (void)arg;
    (void)group;
    *needs = (struct journal_needs){0};
}

STORY(a_start_decodes_each_frame_at_most_twice)
{
    enum { GROUPS = 1500, LAST_INDEX = 5 };
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT_BYTES;
    w->o.index = true;
    w->o.test_disable = JOURNAL_TEST_PACK_DELAY;
    world_start(w);
    put_to_each_group(w, GROUPS, (struct journal_record){.kind = JOURNAL_GROUP, .a = 1});
    put_to_each_group(w, GROUPS, (struct journal_record){.kind = JOURNAL_SNAPSHOT, .index = 1});
    for (uint64_t i = 2; i <= LAST_INDEX; i++) {
        put_to_each_group(w, GROUPS, (struct journal_record){.kind = JOURNAL_ENTRY, .index = i});
    }
    journal_set_owner(w->j, w, need_everything, NULL, NULL);
    journal_allow_packing(w->j);
    collect_for(w, 30);
    restart(w);
    CHECK(w->rec->n_groups == GROUPS);
    CHECK(stats_of(w).packed_segments >= 3);
    uint64_t frames = 0;
    for (const struct recovered_group *g = w->rec->groups; g < w->rec->groups + GROUPS; g++) {
        void *bytes;
        CHECK(g->n_entries == LAST_INDEX - 1);
        CHECK(recovered_read_state(w->j, g, &g->snapshot, &bytes) == 0);
        check_and_free(bytes, g->group);
        CHECK(recovered_read_state(w->j, g, &g->group_data, &bytes) == 0);
        check_and_free(bytes, g->group);
        for (const struct recovered_entry *e = g->entries; e < g->entries + g->n_entries; e++) {
            CHECK(recovered_read_entry(w->j, g, e, &bytes) == 0);
            check_and_free(bytes, g->group);
            CHECK(segment_group_find(segment_find(w->j, e->place.segment), g->group) != NULL);
        }
    }
    for (size_t i = 0; i < w->j->n_segments; i++) {
        const struct segment *s = w->j->segments[i];
        frames += s->packed != NULL ? s->packed->n_frames : 0;
    }
    CHECK(w->j->loop_reader.decoded <= 2 * frames);
}

STORY(a_replaced_snapshot_is_freed_although_its_segment_is_packed)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT_BYTES;
    w->o.test_disable = JOURNAL_TEST_PACK_DELAY;
    world_start(w);
    for (unsigned i = 0; i < 2; i++) {
        struct op *op = op_new(w, JOURNAL_SNAPSHOT, 2, SEGMENT_BYTES / 8 * 5);
        journal_append(w->j, &op->a);
        for (unsigned k = 0; k < 60; k++) {
            put_entry(w, 1, 1, ENTRY_BYTES, 1);
            world_run_ms(w, 5);
        }
        if (i == 0) {
            pack_segment(w);
        }
    }
    collect_for(w, 20);
    CHECK(segment_find(w->j, 1) == NULL);
    restart(w);
    CHECK(rec_group(w, 1)->n_entries == 120);
}

STORY(f6_a_lost_page_costs_only_the_data_in_it)
{
    struct world *w = pack_segment(fill_segment(seed));
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    uint64_t size = (uint64_t)sim_disk_size(w->host, FIRST_SEGMENT), total = 0;
    for (uint64_t pos = 0; pos < size; pos += JF_ALIGN) {
        world_crash(w, SIM_CRASH_POWER);
        sim_disk_restore(w->host, disk);
        segment_zero(w, 1, pos, min_u64(JF_ALIGN, size - pos));
        restart(w);
        unsigned unreadable = count_unreadable(w);
        CHECK(unreadable <= JF_ALIGN / ENTRY_BYTES + 2);
        total += unreadable;
    }
    CHECK(total >= ENTRIES / 2);
}

STORY(f6_losing_both_copies_is_reported)
{
    for (int table = 0; table <= 1; table++) {
        struct world *w = pack_segment(fill_segment(seed));
        const struct pack_table *t = segment_find(w->j, 1)->packed;
        CHECK(t->n_frames == 2);
        segment_zero(w, 1, table ? JF_DATA : t->frames[1].file_pos, 8);
        segment_zero(w, 1, t->frames[1 + table].copy_pos, 8);
        restart(w);
        CHECK(w->rec->gaps && rec_group(w, 1)->lost && rec_group(w, 2)->lost);
    }
}

STORY(the_scrubber_restores_a_lost_copy)
{
    for (int table = 0; table <= 1; table++) {
        struct world *w = pack_segment(fill_segment(seed));
        const struct pack_table *t = segment_find(w->j, 1)->packed;
        segment_zero(w, 1, t->frames[1 + table].copy_pos, 8);
        uint32_t other_copy = table ? JF_DATA : t->frames[1].file_pos;
        w->j->o.scrub_rate = SEGMENT_BYTES;
        collect_for(w, 70);
        segment_zero(w, 1, other_copy, 8);
        restart(w);
        check_recovered(w);
    }
}

static void free_op(struct journal_append *a)
{
    free(container_of(a, struct op, a));
}

/* Acts as the owner, which fetches a damaged entry from a peer. */
static bool repair_entry(void *arg, uint64_t group, enum journal_kind kind,
                         const struct recovered_entry *e)
{
    struct world *w = arg;
    struct model_entry *entry = &w->g[group].e[e->index];
    if (entry->place.segment != e->place.segment) {
        return false;
    }
    struct op *op = op_new(w, kind, group, entry->len);
    fill(op->bytes, entry->len, entry->seed);
    op->a.done = free_op;
    journal_mend(w->j, &op->a, group, e);
    entry->place = op->a.place;
    return true;
}

/* A bad page usually holds the end of some metadata and the start of its data. */
static void damage_metadata_and_record(struct world *w)
{
    const struct pack_frame_ref *ref = &segment_find(w->j, 1)->packed->frames[1];
    uint32_t data = ref->file_pos + ref[1].copy_pos - ref->copy_pos;
    segment_zero(w, 1, data - 8, 16);
    w->j->o.scrub_rate = SEGMENT_BYTES;
}

STORY(a_lost_copy_beside_damaged_records_is_restored)
{
    struct world *w = pack_segment(fill_segment(seed));
    uint32_t other_copy = segment_find(w->j, 1)->packed->frames[1].copy_pos;
    damage_metadata_and_record(w);
    journal_set_damaged(w->j, repair_entry);
    collect_for(w, 150);
    if (segment_find(w->j, 1) != NULL) {
        segment_zero(w, 1, other_copy, 8);
    }
    restart(w);
    check_recovered(w);
}

STORY(damage_that_nobody_repairs_does_not_fill_the_disk)
{
    struct world *w = pack_segment(fill_segment(seed));
    damage_metadata_and_record(w);
    collect_for(w, 300);
    CHECK(stats_of(w).carried_bytes < SEGMENT_BYTES);
    restart(w);
    CHECK(count_unreadable(w) == 1);
}

static void damage_copy(struct env_watch *watch, struct env *env, enum env_point point)
{
    (void)watch;
    if (point == POINT_PACK_WRITTEN) {
        struct env_file *file;
        CHECK(env_file_open(env, DIR_NAME "/packing", ENV_OPEN_READ | ENV_OPEN_WRITE, &file) == 0);
        CHECK(env_file_pwrite(env, file, "damage", 6, SEGMENT_BYTES / 8) == 0);
        env_file_close(env, file);
    }
}

STORY(damage_to_either_file_keeps_the_original)
{
    for (int copy = 0; copy <= 1; copy++) {
        struct world *w = fill_segment(seed);
        struct env_watch watch = {damage_copy};
        if (copy) {
            w->env->watch = &watch;
        } else {
            segment_zero(w, 1, w->g[1].e[9].place.pos, 8);
        }
        journal_allow_packing(w->j);
        collect_for(w, 20);
        CHECK(stats_of(w).pack_failures == 1 && segment_header(w, 1).version == JF_VERSION);
        CHECK(sim_disk_size(w->host, DIR_NAME "/packing") < 0);
    }
}

STORY(f7_a_read_in_flight_keeps_the_old_file)
{
    struct world *w = fill_segment(seed);
    struct segment *s = segment_find(w->j, 1);
    s->pins++;
    pack_segment(w);
    void *bytes;
    CHECK(s->packed == NULL && journal_read_blocking(w->j, &w->g[1].e[9].place, &bytes) == 0);
    segment_unpin(w->j, s);
    CHECK(s->packed != NULL && journal_read_blocking(w->j, &w->g[1].e[9].place, &bytes) == 0);
}

static void delete_group(struct world *w, uint64_t group)
{
    put_snapshot(w, group, w->g[group].last, 1);
    put_trim(w, group, w->g[group].offset);
}

STORY(a_carry_that_meets_damage_does_not_repeat_its_copies)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT_BYTES;
    world_start(w);
    for (unsigned i = 0; i < SEGMENT_BYTES / JF_ALIGN; i++) {
        put_entry(w, 1, 1, JF_ALIGN / 4, 1);
        world_run_ms(w, 5);
    }
    segment_zero(w, 1, w->g[1].e[100].place.pos, 8);
    collect_for(w, 300);
    CHECK(stats_of(w).carried_bytes < SEGMENT_BYTES / 2);
    journal_set_damaged(w->j, repair_entry);
    collect_for(w, 150);
    CHECK(segment_find(w->j, 1) == NULL);
    restart(w);
    check_recovered(w);
}

STORY(a_deletion_frees_packed_space_on_a_full_disk)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT_BYTES / 2;
    w->o.reserve = 1 << 20;
    sim_host_set_disk(w->host, &(struct sim_disk){.sync_ns = {1000, 1000}, .capacity = 5 << 20});
    world_start(w);
    journal_allow_packing(w->j);
    for (unsigned i = 1; journal_space(w->j); i++) {
        put_entry(w, 1 + i % 6, 1, ENTRY_BYTES, 1);
        collect_for(w, i % 100 == 0);
    }
    collect_for(w, 30);
    uint64_t full = stats_of(w).segment_bytes;
    CHECK(stats_of(w).packed_segments > 10);
    delete_group(w, 1);
    delete_group(w, 2);
    collect_for(w, 400);
    CHECK(journal_space(w->j) && stats_of(w).segment_bytes < full / 6 * 5);
    restart(w);
    check_recovered(w);
}

STORY(carrying_a_packed_segment_does_not_cause_refusals)
{
    struct world *w = pack_segment(fill_segment(seed));
    w->j->o.reserve = 4 << 20;
    w->j->o.pool_max = 0;
    collect_for(w, 10);
    /* Records are accepted, but the unpacked copies of group 2 would reach the reserve. */
    uint64_t used = sim_disk_used(w->host) - stats_of(w).pool_bytes;
    uint64_t capacity = used + w->j->o.reserve + SEGMENT_BYTES / 4;
    sim_host_set_disk(w->host, &(struct sim_disk){.sync_ns = {1000, 1000}, .capacity = capacity});
    delete_group(w, 1);
    for (unsigned i = 0; i < 30; i++) {
        collect_for(w, 1);
        CHECK(journal_space(w->j));
    }
}

STORY(segments_that_are_freed_together_do_not_overfill_the_pool)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = 256 << 10;
    w->o.pool_max = 0; /* nothing is prewritten, and two freed segments are kept */
    world_start(w);
    for (unsigned group = 1; group <= 2; group++) {
        for (unsigned i = 0; i < 200; i++) {
            put_entry(w, group, 1, 30000, 1);
            world_run_ms(w, 2);
        }
        delete_group(w, group);
        collect_for(w, 5);
        struct journal_stats stats = stats_of(w);
        CHECK(stats.freed_segments >= 20 * (uint64_t)group);
        CHECK(stats.pool_segments == 2);
    }
}

STORY(the_space_of_a_burst_is_kept_and_later_released)
{
    struct world *w = world_new(seed);
    w->o.segment_max = 4 << 20;
    w->o.pool_max = 64 << 20;
    world_start(w);
    for (unsigned i = 0; i < 300; i++) {
        put_entry(w, 1, 1, 30000, 1);
        world_run_ms(w, 2);
    }
    delete_group(w, 1);
    collect_for(w, 120);
    CHECK(w->j->planned_size == w->o.segment_max && stats_of(w).pool_bytes >= 8 << 20);
    collect_for(w, 4 * 3600);
    CHECK(sim_disk_used(w->host) <= 5 * w->o.segment_first);
    struct journal_stats idle = stats_of(w);
    collect_for(w, 600);
    CHECK(stats_of(w).bytes_written == idle.bytes_written);
    CHECK(stats_of(w).pool_written == idle.pool_written);
    restart(w);
    check_recovered(w);
}

/* ---- the golden file ---- */

/* Appends a batch whose header has arbitrary bytes in every field. */
static void put_batch(struct world *w, uint32_t index, enum batch_cipher cipher)
{
    enum { LEN = 250 };
    struct op *op = op_new(w, JOURNAL_ENTRY, 3, LEN);
    fill(op->bytes, LEN, 1);
    op->bytes[POS_CIPHER] = (uint8_t)cipher;
    put_u64(op->bytes + POS_RAFT_INDEX, index);
    put_u32(op->bytes + POS_BODY_CRC,
            crc32c(0, op->bytes + BATCH_HEADER_SIZE, LEN - BATCH_HEADER_SIZE));
    put_u32(op->bytes + POS_HEADER_CRC, batch_header_crc(op->bytes));
    op->a.record.index = op->index = index;
    journal_append(w->j, &op->a);
    world_run_ms(w, 5);
}

/* Compressors may change, so the golden file is decoded rather than compared. */
STORY(the_golden_file_expands_to_its_segment)
{
    static uint8_t golden[4 * JF_ALIGN], original[16 * JF_ALIGN], expanded[sizeof original];
    struct world *w = world_new(seed);
    w->o.test_disable = JOURNAL_RULE_F8; /* the salt is 0 */
    world_start(w);
    put_term(w, 1, 5, 2);
    put_entry(w, 1, 5, 9, 2);
    for (uint32_t i = 1; i <= 14; i++) {
        put_batch(w, i, i == 2 ? BATCH_CLEAR : BATCH_SEALED);
    }
    CHECK(sim_disk_read(w->host, FIRST_SEGMENT, original, sizeof original, 0) == sizeof original);
    size_t n = golden_read("storage_pack_fuzz.file", golden, sizeof golden);
    struct pack_table *table = pack_table_new(0, 0, sizeof original);
    struct pack_reader r = {.env = w->env, .table = table, .check_copies = true};
    CHECK(env_file_open(w->env, "/golden", ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE,
                        &r.file) == 0);
    CHECK(env_file_pwrite(w->env, r.file, golden, n, JF_DATA) == 0);
    CHECK(pack_read_table(&r, table) == 0);
    CHECK(pack_read(&r, expanded, sizeof expanded, JF_DATA) == sizeof original - JF_DATA);
    CHECK(!r.degraded && memcmp(expanded, original + JF_DATA, sizeof original - JF_DATA) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_range_reads_as_before),
        cmocka_unit_test(a_start_decodes_each_frame_at_most_twice),
        cmocka_unit_test(a_replaced_snapshot_is_freed_although_its_segment_is_packed),
        cmocka_unit_test(f6_a_lost_page_costs_only_the_data_in_it),
        cmocka_unit_test(f6_losing_both_copies_is_reported),
        cmocka_unit_test(the_scrubber_restores_a_lost_copy),
        cmocka_unit_test(a_lost_copy_beside_damaged_records_is_restored),
        cmocka_unit_test(damage_that_nobody_repairs_does_not_fill_the_disk),
        cmocka_unit_test(damage_to_either_file_keeps_the_original),
        cmocka_unit_test(f7_a_read_in_flight_keeps_the_old_file),
        cmocka_unit_test(a_carry_that_meets_damage_does_not_repeat_its_copies),
        cmocka_unit_test(a_deletion_frees_packed_space_on_a_full_disk),
        cmocka_unit_test(carrying_a_packed_segment_does_not_cause_refusals),
        cmocka_unit_test(segments_that_are_freed_together_do_not_overfill_the_pool),
        cmocka_unit_test(the_space_of_a_burst_is_kept_and_later_released),
        cmocka_unit_test(the_golden_file_expands_to_its_segment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
