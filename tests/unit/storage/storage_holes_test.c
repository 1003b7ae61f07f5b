/* Tests hole punching. A disk full of large segments, each with some live records, regains free
 * space when the other records are deleted. A crash at any step loses nothing, and damage next to a
 * hole is still detected. */
#include "tests/unit/storage/storage_fixture.h"

enum {
    CAPACITY = 12 << 20,
    SEGMENT = 2 << 20,
    RESERVE = 512 << 10,
    ENTRY = 20000,
    KEPT_GROUP = 3,
    SEGMENTS_MAX = 60
};

static void set_capacity(struct world *w, uint64_t capacity, bool no_holes)
{
    sim_host_set_disk(w->host, &(struct sim_disk){.sync_ns = {100000, 200000},
                                                  .write_ns = {10000, 50000},
                                                  .read_ns = {10000, 50000},
                                                  .capacity = capacity,
                                                  .no_holes = no_holes});
}

static void collect(struct world *w, unsigned times)
{
    for (unsigned i = 0; i < times && sim_process_up(w->host); i++) {
        journal_collect(w->j);
        world_run_ms(w, 1000);
    }
}

static struct world *full_world(uint64_t seed)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = SEGMENT;
    set_capacity(w, 0, false);
    world_start(w);
    CHECK(w->open_error == 0);
    put_group(w, KEPT_GROUP, 77);
    put_term(w, KEPT_GROUP, 3, 1);
    return w;
}

/* Fills the disk with interleaved records of three groups. Then restarts the journal with a reserve
 * smaller than a segment, and checks that it reports no free space. */
static void fill_disk(struct world *w)
{
    for (unsigned i = 0; w->g[1].offset * 3 * ENTRY < CAPACITY - 2 * SEGMENT; i++) {
        for (uint64_t g = 1; g <= 3; g++) {
            put_entry(w, g, 3, ENTRY + i % 7 * 100, 1);
        }
        put_entry(w, 4, 3, 100, 1); /* small records between the large ones */
        world_run_ms(w, 5);
    }
    world_run_ms(w, 100);
    w->o.reserve = RESERVE;
    set_capacity(w, sim_disk_used(w->host) + RESERVE / 2, false);
    world_crash(w, SIM_CRASH_KILL);
    world_start(w);
    check_recovered(w);
    adopt(w);
    collect(w, 10);
    CHECK(!journal_space(w->j));
}

/* Makes all records of the group obsolete, by writing a snapshot and a trim that cover them. */
static void put_deletion(struct world *w, uint64_t group)
{
    put_snapshot(w, group, w->g[group].last, 3);
    put_trim(w, group, w->g[group].offset);
}

static void delete_two(struct world *w)
{
    put_deletion(w, 1);
    put_deletion(w, 2);
    world_run_ms(w, 100);
    CHECK(w->g[1].needed_offset == w->g[1].offset && w->g[2].needed_offset == w->g[2].offset);
}

/* Returns true if the segment has holes. The list of holes is stored after the segment's blocks, so
 * it enlarges the file. */
static bool has_holes(struct world *w, uint64_t segment)
{
    char path[128];
    segment_name(path, sizeof path, segment);
    return sim_disk_size(w->host, path) > SEGMENT;
}

static unsigned holes_of(struct world *w)
{
    unsigned n = 0;
    for (uint64_t number = 1; number < SEGMENTS_MAX; number++) {
        n += has_holes(w, number);
    }
    return n;
}

static void restart_and_check(struct world *w, enum sim_crash how)
{
    world_crash(w, how);
    world_start(w);
    check_recovered(w);
    CHECK(w->rec->message[0] == '\0' && !w->rec->gaps);
    adopt(w);
}

/* Free space is reclaimed repeatedly, and segments with holes are eventually deleted. */
static void story_reclaim_space(uint64_t seed)
{
    struct world *w = full_world(seed);
    fill_disk(w);
    delete_two(w);
    collect(w, 60);
    CHECK(journal_space(w->j) && holes_of(w) > 2);
    restart_and_check(w, seed % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
    CHECK(journal_space(w->j));
    for (unsigned i = 0; i < 100; i++) {
        put_entry(w, 5, 3, ENTRY, 1);
        world_run_ms(w, 5);
    }
    restart_and_check(w, SIM_CRASH_POWER);
    put_deletion(w, 3);
    put_deletion(w, 4);
    put_deletion(w, 5);
    world_run_ms(w, 100);
    collect(w, 60);
    restart_and_check(w, SIM_CRASH_POWER);
    CHECK(holes_of(w) == 0);
}

/* On a file system without hole punching, the disk stays full but the process keeps running. */
static void story_no_holes(uint64_t seed)
{
    struct world *w = full_world(seed);
    fill_disk(w);
    set_capacity(w, sim_disk_used(w->host) + RESERVE / 2, true);
    delete_two(w);
    collect(w, 60);
    CHECK(!journal_space(w->j) && sim_process_up(w->host));
    restart_and_check(w, SIM_CRASH_POWER);
}

/* ---- crashes between steps ---- */

static struct {
    const struct env_ops *real;
    struct env_ops ops;
    struct sim_host *host;
    enum sim_crash how;
    unsigned at, calls;
} crash_point;

static void count_call_or_crash(void)
{
    if (++crash_point.calls == crash_point.at) {
        sim_process_crash(crash_point.host, crash_point.how);
    }
}

static int cut_pwrite(struct env *e, struct env_file *f, const void *buf, size_t n, uint64_t pos)
{
    return count_call_or_crash(), crash_point.real->file_pwrite(e, f, buf, n, pos);
}
static int cut_sync(struct env *e, struct env_file *f)
{
    return count_call_or_crash(), crash_point.real->file_sync(e, f);
}
static int cut_punch(struct env *e, struct env_file *f, uint64_t pos, uint64_t len)
{
    return count_call_or_crash(), crash_point.real->file_punch(e, f, pos, len);
}
static int cut_unlink(struct env *e, const char *path)
{
    return count_call_or_crash(), crash_point.real->unlink(e, path);
}

static void arm_crash_point(struct world *w, unsigned at, enum sim_crash how)
{
    crash_point.real = w->env->ops;
    crash_point.ops = *crash_point.real;
    crash_point.ops.file_pwrite = cut_pwrite;
    crash_point.ops.file_sync = cut_sync;
    crash_point.ops.file_punch = cut_punch;
    crash_point.ops.unlink = cut_unlink;
    crash_point.host = w->host;
    crash_point.how = how;
    crash_point.at = at;
    crash_point.calls = 0;
    w->env->ops = &crash_point.ops;
}

/* Starting from the same full disk each time, the node crashes before its at-th disk operation,
 * twice in a row. The third incarnation must go on to free the space. */
static void story_crashes(uint64_t seed)
{
    struct world *w = full_world(seed);
    fill_disk(w);
    delete_two(w);
    world_crash(w, SIM_CRASH_KILL);
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    struct model_group *model = xmalloc(sizeof w->g);
    memcpy(model, w->g, sizeof w->g);
    unsigned deaths = 0;
    for (unsigned at = 1; at <= 60; at += 1 + at / 20) {
        sim_disk_restore(w->host, disk);
        memcpy(w->g, model, sizeof w->g);
        for (unsigned life = 0; life < 2; life++) {
            world_start(w);
            check_recovered(w);
            adopt(w);
            arm_crash_point(w, at, (at + life + seed) % 3 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
            collect(w, 12);
            deaths += !sim_process_up(w->host);
            world_crash(w, SIM_CRASH_POWER);
        }
        world_start(w);
        check_recovered(w);
        CHECK(!w->rec->gaps);
        adopt(w);
        collect(w, 60);
        CHECK(journal_space(w->j));
        restart_and_check(w, SIM_CRASH_POWER);
        world_crash(w, SIM_CRASH_KILL);
    }
    CHECK(deaths > 40);
}

/* ---- readers, scrubber, damage ---- */

struct one_read {
    struct journal_read r;
    bool done;
};

static void read_done(struct journal_read *r)
{
    container_of(r, struct one_read, r)->done = true;
}

static int read_status(struct world *w, const struct place *p)
{
    struct one_read r = {.r = {.place = *p, .done = read_done}};
    r.done = journal_read(w->j, &r.r) == 1;
    for (unsigned i = 0; i < 100 && !r.done; i++) {
        world_run_ms(w, 10);
    }
    CHECK(r.done);
    journal_unpin(&r.r);
    return r.r.status;
}

static unsigned damage_reports;

static bool on_damaged(void *arg, uint64_t group, enum journal_kind kind,
                       const struct recovered_entry *e)
{
    (void)arg;
    (void)kind;
    (void)e;
    CHECK(group == KEPT_GROUP);
    damage_reports++;
    return true;
}

/* Reading a punched record returns -ENOENT, never a damage error. The scrubber skips holes, but
 * finds damage next to them. */
static void story_damage_near_holes(uint64_t seed)
{
    struct world *w = full_world(seed);
    w->o.scrub_rate = 64 << 20;
    w->o.scrub_rest_ms = 1000;
    fill_disk(w);
    journal_set_damaged(w->j, on_damaged);
    delete_two(w);
    collect(w, 60);
    CHECK(journal_space(w->j));
    unsigned gone = 0;
    for (uint64_t i = 1; i <= w->g[1].last; i++) {
        int status = read_status(w, &w->g[1].e[i].place);
        CHECK(status == 0 || status == -ENOENT);
        gone += status != 0;
        CHECK(read_status(w, &w->g[KEPT_GROUP].e[i].place) == 0);
    }
    CHECK(gone > w->g[1].last / 2);
    struct journal_stats s;
    journal_stats(w->j, &s);
    CHECK(s.scrub_rounds > 2 && s.scrub_damaged == 0);
    world_crash(w, SIM_CRASH_KILL);
    uint64_t index = w->g[KEPT_GROUP].last;
    while (!has_holes(w, w->g[KEPT_GROUP].e[index].place.segment)) {
        index--;
    }
    const struct place *p = &w->g[KEPT_GROUP].e[index].place;
    segment_zero(w, p->segment, p->pos + 9000, 10);
    world_start(w);
    journal_set_damaged(w->j, on_damaged);
    put_term(w, 6, 9, 2);
    collect(w, 10);
    CHECK(damage_reports > 0 && read_status(w, p) == -EIO);
}

/* If a segment with holes has also lost its footer, recovery scans its blocks and does not report
 * the holes as gaps. */
static void story_scanned(uint64_t seed)
{
    struct world *w = full_world(seed);
    fill_disk(w);
    put_term(w, 6, 9, 2);
    delete_two(w);
    collect(w, 60);
    CHECK(journal_space(w->j));
    world_crash(w, SIM_CRASH_POWER);
    unsigned zeroed = 0;
    for (uint64_t number = 1; number < SEGMENTS_MAX; number++) {
        for (uint64_t next = number + 1; next < SEGMENTS_MAX && has_holes(w, number); next++) {
            char after[128];
            segment_name(after, sizeof after, next);
            if (sim_disk_size(w->host, after) > 0 && segment_header(w, next).prior == number) {
                segment_zero(w, number, segment_header(w, next).prior_end - JF_ALIGN, JF_ALIGN);
                zeroed++;
            }
        }
    }
    CHECK(zeroed > 0);
    world_start(w);
    check_recovered(w);
    CHECK(!w->rec->gaps);
}

#define TEST(name, story, seeds) \
    static void name(void **state) \
    { \
        (void)state; \
        for (uint64_t seed = 1; seed <= (seeds); seed++) { \
            run_story(story, seed); \
        } \
    }
TEST(test_a_deletion_makes_room, story_reclaim_space, 6)
TEST(test_where_there_are_no_holes, story_no_holes, 1)
TEST(test_crashes_between_the_steps, story_crashes, 3)
TEST(test_what_lies_beside_holes, story_damage_near_holes, 2)
TEST(test_without_footers, story_scanned, 2)

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_deletion_makes_room),
                                       cmocka_unit_test(test_where_there_are_no_holes),
                                       cmocka_unit_test(test_crashes_between_the_steps),
                                       cmocka_unit_test(test_what_lies_beside_holes),
                                       cmocka_unit_test(test_without_footers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
