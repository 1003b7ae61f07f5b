/* Tests that only durable records written as a follower are evicted from the page cache. Records of
 * groups that the node leads stay cached. */
#include "tests/unit/storage/storage_fixture.h"

enum { LED = 1, FOLLOWED = 2, RANGES_MAX = 4096, PAGE = 4096 };

static struct {
    const struct env_ops *real;
    struct env_ops ops;
    struct {
        uint64_t from, to;
    } ranges[RANGES_MAX];
    size_t n;
    uint64_t bytes;
} seen;

static void record_uncache(struct env *env, struct env_file *file, uint64_t pos, uint64_t len)
{
    (void)env;
    (void)file;
    CHECK(pos % PAGE == 0 && len % PAGE == 0 && len > 0 && seen.n < RANGES_MAX);
    seen.ranges[seen.n].from = pos;
    seen.ranges[seen.n++].to = pos + len;
    seen.bytes += len;
}

static void intercept_uncache(struct world *w)
{
    seen.real = w->env->ops;
    seen.ops = *seen.real;
    seen.ops.file_uncache = record_uncache;
    w->env->ops = &seen.ops;
}

static struct place append_entry(struct world *w, uint64_t group, uint32_t len)
{
    struct op *op = op_new(w, JOURNAL_ENTRY, group, len);
    op->index = op->a.record.index = ++w->g[group].last;
    op->a.record.term = 1;
    op->a.unread = group == FOLLOWED;
    journal_append(w->j, &op->a);
    return op->a.place;
}

static bool is_uncached(uint64_t pos)
{
    for (size_t i = 0; i < seen.n; i++) {
        if (seen.ranges[i].from <= pos && pos < seen.ranges[i].to) {
            return true;
        }
    }
    return false;
}

static void story_mixed(uint64_t seed)
{
    struct world *w = world_new(seed);
    /* a single segment, so a record's position alone locates it */
    w->o.segment_first = w->o.segment_max = 64 << 20;
    w->o.flush_max = 1 << 20;
    world_start(w);
    intercept_uncache(w);
    struct {
        struct place place;
        bool led;
    } records[400];
    uint64_t followed = 0;
    for (unsigned i = 0; i < ARRAY_LEN(records); i++) {
        records[i].led = i % 3 == seed % 3;
        uint32_t len = (uint32_t)(1000 + (i * 7919 + seed * 104729) % 60000);
        records[i].place = append_entry(w, records[i].led ? LED : FOLLOWED, len);
        followed += records[i].led ? 0 : len;
        if (i % 5 == 0) {
            world_run_ms(w, 3);
        }
    }
    CHECK(seen.bytes < followed);
    world_run_ms(w, 1000);
    /* all follower data except shared pages and the most recent ones */
    CHECK(seen.bytes > followed / 2);
    for (unsigned i = 0; i < ARRAY_LEN(records); i++) {
        const struct place *p = &records[i].place;
        for (uint64_t pos = p->pos; records[i].led && pos < (uint64_t)p->pos + p->len;
             pos += PAGE) {
            CHECK(!is_uncached(pos));
        }
        CHECK(!records[i].led || !is_uncached((uint64_t)p->pos + p->len - 1));
    }
}

/* Segments can be freed once the cache eviction job has finished with them, and pending evictions
 * do not pin them. */
static void story_freed(uint64_t seed)
{
    struct world *w = world_new(seed);
    w->o.segment_first = w->o.segment_max = 1 << 20;
    world_start(w);
    intercept_uncache(w);
    put_group(w, FOLLOWED, 1);
    for (unsigned i = 0; i < 1000; i++) {
        append_entry(w, FOLLOWED, 20000);
        world_run_ms(w, 1);
    }
    CHECK(seen.bytes > 15000000);
    w->g[FOLLOWED].needed_entry = w->g[FOLLOWED].last + 1;
    for (unsigned i = 0; i < 100; i++) {
        journal_collect(w->j);
        world_run_ms(w, 1000);
    }
    struct journal_stats s;
    journal_stats(w->j, &s);
    CHECK(s.freed_segments >= 15 && s.segments <= 3);
}

static void mixed_blocks(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        run_story(story_mixed, seed);
    }
}

static void segments_are_freed(void **state)
{
    (void)state;
    run_story(story_freed, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mixed_blocks),
        cmocka_unit_test(segments_are_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
