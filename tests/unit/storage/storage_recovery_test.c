/* Recovery that is itself cut off: at each call of journal_open() that changes the disk the process dies once, by SIGKILL or by a power cut; often the next recoveries,
 * too. Whatever was acknowledged is there in the end, and what a finished recovery handed over stays. */
#include "tests/unit/storage/storage_fixture.h"

/* Stands between the journal and the simulator while a journal is opened. */
static struct {
    struct env_ops ops;
    const struct env_ops *real;
    struct sim_host *host;
    unsigned calls, at;       /* how many changes of the disk so far; before which the process dies, 0: before none */
    enum sim_crash how;
    unsigned reads, reads_fail_from; /* 0: none fails */
} cut;

static struct env *before_change(struct env *env)
{
    if (++cut.calls == cut.at) {
        sim_process_crash(cut.host, cut.how); /* nothing done from here on reaches the disk */
    }
    return env;
}

static int cut_open(struct env *e, const char *path, unsigned flags, struct env_file **out) { return cut.real->file_open(before_change(e), path, flags, out); }
static ssize_t cut_pread(struct env *e, struct env_file *f, void *buf, size_t n, uint64_t pos)
{
    return ++cut.reads >= cut.reads_fail_from && cut.reads_fail_from > 0 ? -EIO : cut.real->file_pread(e, f, buf, n, pos);
}
static int cut_pwrite(struct env *e, struct env_file *f, const void *buf, size_t n, uint64_t pos) { return cut.real->file_pwrite(before_change(e), f, buf, n, pos); }
static int cut_sync(struct env *e, struct env_file *f) { return cut.real->file_sync(before_change(e), f); }
static int cut_truncate(struct env *e, struct env_file *f, uint64_t size) { return cut.real->file_truncate(before_change(e), f, size); }
static int cut_dir_sync(struct env *e, const char *path)
{
    bool of_journal = strcmp(path, "/") != 0; /* the fixture's own */
    return cut.real->dir_sync(of_journal ? before_change(e) : e, path);
}
static int cut_rename(struct env *e, const char *from, const char *to) { return cut.real->rename(before_change(e), from, to); }
static int cut_unlink(struct env *e, const char *path) { return cut.real->unlink(before_change(e), path); }

static void cut_main(struct env *env, void *arg)
{
    cut.real = env->ops;
    cut.ops = *env->ops;
    cut.ops.file_open = cut_open;
    cut.ops.file_pread = cut_pread;
    cut.ops.file_pwrite = cut_pwrite;
    cut.ops.file_sync = cut_sync;
    cut.ops.file_truncate = cut_truncate;
    cut.ops.dir_sync = cut_dir_sync;
    cut.ops.rename = cut_rename;
    cut.ops.unlink = cut_unlink;
    env->ops = &cut.ops;
    world_main(env, arg);
    env->ops = cut.real;
}

/* Starts and dies before the at-th change of the disk. False: recovery made fewer, and the process lives. */
static bool start_cut(struct world *w, unsigned at, enum sim_crash how)
{
    cut.host = w->host;
    cut.calls = 0;
    cut.at = at;
    cut.how = how;
    w->exit_code = 0;
    CHECK(sim_process_start(w->host, cut_main, w) == 0);
    CHECK(sim_process_up(w->host) == (cut.calls < at));
    return cut.calls >= at;
}

/* The world is down. From its present disk: every recovery that is cut off once, then perhaps again and again, ends well. Returns how many changes it makes. */
static unsigned cut_everywhere(struct world *w, void (*check)(struct world *w))
{
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    struct model_group *model = xmalloc(sizeof w->g);
    memcpy(model, w->g, sizeof w->g);
    bool cut_off = true;
    unsigned at = 0;
    while (cut_off) {
        at++;
        for (unsigned again = 0; again < 4; again++) {
            sim_disk_restore(w->host, disk);
            memcpy(w->g, model, sizeof w->g);
            cut_off = start_cut(w, at, again % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
            for (unsigned i = 0; cut_off && i < 3 * (again / 2); i++) {
                if (!start_cut(w, 1 + (unsigned)(sim_random(w->sim) % (at + 10)), sim_random(w->sim) % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL)) {
                    CHECK(w->open_error == 0);
                    check_recovered(w);
                    adopt(w);
                    world_crash(w, SIM_CRASH_POWER);
                }
            }
            if (cut_off) {
                world_start(w);
            }
            CHECK(w->open_error == 0);
            check_recovered(w);
            check(w);
            adopt(w);
            put_entry(w, 1, 9, 700, 1); /* and it goes on from there */
            world_run_ms(w, 200);
            CHECK(journal_durable(w->j) == journal_end(w->j));
            world_crash(w, SIM_CRASH_POWER);
            world_start(w);
            CHECK(w->open_error == 0);
            check_recovered(w);
            world_crash(w, SIM_CRASH_POWER);
        }
    }
    sim_disk_copy_free(disk);
    free(model);
    return at;
}

/* ---- a torn tail, several segments, killed or without power ---- */

static void anything(struct world *w) { CHECK(w->rec != NULL); }

static void story_recovery(uint64_t seed)
{
    struct world *w = world_new(seed);
    world_start(w);
    put_group(w, 1, 7);
    for (unsigned i = 0; i < 60; i++) {
        uint64_t group = 1 + i % 3;
        if (i % 10 < 3) {
            put_term(w, group, 1 + i / 10, 1);
        }
        put_entry(w, group, 1 + i / 10, 100 + (uint32_t)(sim_random(w->sim) % 5000), 1);
        sim_run_until(w->sim, sim_now_ns(w->sim) + sim_random(w->sim) % 900000);
    }
    put_entry(w, 2, 7, 20000, 1); /* two flushes in flight */
    put_entry(w, 3, 7, 20000, 1);
    sim_run_until(w->sim, sim_now_ns(w->sim) + 150000 + sim_random(w->sim) % 300000);
    world_crash(w, seed % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
    unsigned changes = cut_everywhere(w, anything);
    CHECK(changes > 5);
    fprintf(stderr, "seed %" PRIu64 ": recovery changed the disk %u times\n", seed, changes - 1);
}

/* ---- the tail is written anew after an I/O error (F3) ---- */

static void ten_entries(struct world *w)
{
    const struct recovered_group *g = rec_group(w, 1);
    CHECK(g->n_entries == 10 && g->raft_id == 5 && g->term == 1);
    CHECK(sim_disk_size(w->host, DIR_NAME "/seg-0000000000000001") < 0); /* rewritten and deleted */
}

static void story_rewrite(uint64_t seed)
{
    struct world *w = world_new(seed);
    world_start(w);
    put_group(w, 1, 5);
    put_term(w, 1, 1, 1);
    for (unsigned i = 0; i < 10; i++) {
        put_entry(w, 1, 1, 2000, 1);
        world_run_ms(w, i % 3);
    }
    world_run_ms(w, 200);
    fail_a_write(w);
    unsigned changes = cut_everywhere(w, ten_entries);
    CHECK(changes > 8);
    fprintf(stderr, "seed %" PRIu64 ": rewriting changed the disk %u times\n", seed, changes - 1);
}

/* The same after a torn tail: the second of two flushes may be on the disk without the first. What an unfinished rewriting vouches for says nothing about it. */
static void story_rewrite_torn(uint64_t seed)
{
    struct world *w = world_new(seed);
    world_start(w);
    put_group(w, 1, 5);
    put_term(w, 1, 1, 1);
    for (unsigned i = 0; i < 10; i++) {
        put_entry(w, 1, 1, 2000, 1);
    }
    world_run_ms(w, 200);
    put_entry(w, 1, 1, 500, 1);
    sim_run_until(w->sim, sim_now_ns(w->sim) + 20000);
    put_entry(w, 1, 1, 500, 1);
    sim_run_until(w->sim, sim_now_ns(w->sim) + 20000 + sim_random(w->sim) % 60000);
    world_crash(w, SIM_CRASH_POWER);
    w->o.after_io_error = true;
    CHECK(cut_everywhere(w, anything) > 8);
}

/* ---- a disk that gives nothing more from some read on, and is well at the next start: nothing may be thrown away meanwhile ---- */

static void story_unreadable(uint64_t seed)
{
    struct world *w = world_new(seed);
    world_start(w);
    put_group(w, 1, 7);
    for (unsigned i = 0; i < (seed % 2 == 0 ? 8 : 60); i++) { /* one segment or several */
        put_entry(w, 1 + i % 3, 1, 4000, 1);
        world_run_ms(w, 3);
    }
    world_run_ms(w, 200);
    world_crash(w, SIM_CRASH_KILL);
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    unsigned refused = 0;
    cut.at = 0;
    for (bool failed = true; failed;) {
        cut.reads_fail_from++;
        cut.reads = 0;
        sim_disk_restore(w->host, disk);
        CHECK(sim_process_start(w->host, cut_main, w) == 0);
        failed = cut.reads >= cut.reads_fail_from;
        refused += w->open_error != 0;
        world_crash(w, SIM_CRASH_POWER);
        world_start(w);
        check_recovered(w);
        world_crash(w, SIM_CRASH_POWER);
    }
    CHECK(refused > 0);
    cut.reads_fail_from = 0;
    sim_disk_copy_free(disk);
}

/* ---- the newest blocks were durable and are gone (F43) ---- */

/* Of the last three blocks the first has a bad record, which nothing but the witness tells from a torn one; the others are gone. */
static void lose_newest(struct world *w)
{
    struct jf_block_header h[16];
    uint32_t pos[16];
    size_t n = segment_blocks(w, 1, h, pos, 16);
    CHECK(n > 4 && h[n - 3].vouched <= h[n - 3].position);
    segment_zero(w, 1, pos[n - 3] + JF_BLOCK_HEADER_SIZE + JF_RECORD_HEADER_SIZE, 512);
    segment_zero(w, 1, pos[n - 2], h[n - 2].length + h[n - 1].length);
}

/* Returns up to where the journal had acknowledged records. */
static uint64_t lose_acknowledged(struct world *w)
{
    world_start(w);
    put_group(w, 1, 7);
    put_term(w, 1, 3, 1);
    for (unsigned i = 0; i < 6; i++) {
        put_entry(w, 1, 3, 1000, 1);
        world_run_ms(w, 5);
    }
    world_run_ms(w, 300);
    uint64_t acknowledged = journal_acknowledged(w->j);
    world_crash(w, SIM_CRASH_POWER);
    lose_newest(w);
    return acknowledged;
}

/* Peers would take the disk for an older copy if the journal did not go on above all that it ever acknowledged. */
static void check_loss(const struct world *w, uint64_t acknowledged)
{
    CHECK(w->open_error == 0 && w->rec->missing_to == acknowledged && w->rec->missing_from > 0 && w->rec->missing_from < acknowledged);
    CHECK(w->rec->prior_end > acknowledged && journal_end(w->j) > acknowledged);
    const struct recovered_group *g = rec_group(w, 1);
    CHECK(g->lost && g->n_entries == 4 && g->entries[3].damaged && !g->entries[2].damaged);
}

/* Wherever a recovery is cut off, the next one finds the same loss. */
static void story_lost(uint64_t seed)
{
    struct world *w = world_new(seed);
    uint64_t acknowledged = lose_acknowledged(w);
    w->o.after_io_error = seed % 2 == 0;
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    bool cut_off = true;
    for (unsigned at = 1; cut_off; at++) {
        for (unsigned how = SIM_CRASH_KILL; how <= SIM_CRASH_POWER; how++) {
            sim_disk_restore(w->host, disk);
            cut_off = start_cut(w, at, (enum sim_crash)how);
            if (cut_off) {
                world_start(w);
            }
            check_loss(w, acknowledged);
            world_crash(w, SIM_CRASH_POWER);
        }
    }
    sim_disk_copy_free(disk);
}

/* The newest segment is gone as a whole, before the witness told of its first records: that it had begun is known, so what it held counts as lost. */
static void story_lost_segment(uint64_t seed)
{
    struct world *w = world_new(seed);
    world_start(w);
    put_group(w, 1, 7);
    put_term(w, 1, 3, 1);
    world_run_ms(w, 300);
    world_crash(w, SIM_CRASH_POWER);
    world_start(w);
    put_entry(w, 1, 3, 1000, 1);
    world_run_ms(w, 5);
    uint64_t acknowledged = journal_acknowledged(w->j);
    CHECK(acknowledged > w->rec->prior_end);
    world_crash(w, SIM_CRASH_POWER);
    char path[128];
    segment_name(path, sizeof path, 2);
    segment_zero(w, 2, 0, (uint64_t)sim_disk_size(w->host, path));
    struct sim_disk_copy *disk = sim_disk_copy(w->host);
    bool cut_off = true;
    for (unsigned at = 1; cut_off; at++) {
        sim_disk_restore(w->host, disk);
        cut_off = start_cut(w, at, seed % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
        for (unsigned life = 0; life < 2; life++) {
            if (cut_off || life > 0) {
                world_start(w);
            }
            CHECK(w->open_error == 0 && w->rec->missing_to > w->rec->missing_from && rec_group(w, 1)->lost);
            CHECK(w->rec->prior_end > acknowledged && journal_end(w->j) > acknowledged);
            world_crash(w, SIM_CRASH_POWER);
        }
    }
    sim_disk_copy_free(disk);
}

/* A full disk has no room for the segment that would follow. What an operator is asked to give up stays the same over restarts. */
static void story_lost_full(uint64_t seed)
{
    struct world *w = world_new(seed);
    uint64_t acknowledged = lose_acknowledged(w);
    struct sim_disk full = {.sync_ns = {100000, 100000}, .capacity = sim_disk_used(w->host)};
    sim_host_set_disk(w->host, &full);
    for (unsigned i = 0; i < 3; i++) {
        world_start(w);
        check_loss(w, acknowledged);
        world_run_ms(w, 300);
        world_crash(w, SIM_CRASH_KILL);
    }
    struct sim_disk roomy = {.sync_ns = {100000, 100000}};
    sim_host_set_disk(w->host, &roomy);
    for (unsigned i = 0; i < 2; i++) {
        world_start(w);
        check_loss(w, acknowledged);
        put_term(w, 1, 3, 1);
        world_run_ms(w, 300);
        CHECK(journal_durable(w->j) == journal_end(w->j));
        world_crash(w, SIM_CRASH_POWER);
    }
}

static void test_lost(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        run_story(story_lost, seed);
        run_story(story_lost_full, seed);
        run_story(story_lost_segment, seed);
    }
}

static void test_unreadable(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_story(story_unreadable, seed);
    }
}

static void test_recovery(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        run_story(story_recovery, seed);
    }
}

static void test_rewrite(void **state)
{
    (void)state;
    static const uint64_t seeds[] = {1, 2, 3, 4, 5, 6, 22, 37, 137, 184};
    for (size_t i = 0; i < ARRAY_LEN(seeds); i++) {
        run_story(story_rewrite, seeds[i]);
    }
}

static void test_rewrite_torn(void **state)
{
    (void)state;
    static const uint64_t seeds[] = {1, 26, 59, 65, 66, 75};
    for (size_t i = 0; i < ARRAY_LEN(seeds); i++) {
        run_story(story_rewrite_torn, seeds[i]);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_recovery), cmocka_unit_test(test_rewrite), cmocka_unit_test(test_rewrite_torn), cmocka_unit_test(test_unreadable),
                                       cmocka_unit_test(test_lost)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
