/* Tests how a backup becomes the state of a restored cluster, and the backup's formats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/tiering/shard/tail.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/store/backup_state.h"
#include "tests/unit/golden.h"

static const uint8_t STREAM_ID[16] = {1};

/* The golden content has the stream "s" on three nodes. Shard 0 was split into shards 1 and 2, and
 * the backup has 10, 20 and 30 records of them. The stream "gone" was deleted. */
struct backup {
    struct controller_machine *machine;
    struct backup_catalog catalog;
    struct cluster_map *map;
    struct backup_table omitted;
};

static int open_backup(void **state)
{
    static struct backup b;
    uint8_t content[4096];
    size_t len = golden_read("backup_content", content, sizeof content);
    b = (struct backup){0};
    *state = &b;
    return backup_content_decode(content, len, &b.machine, &b.catalog) != NULL;
}

static int close_backup(void **state)
{
    struct backup *b = *state;
    cluster_map_unref(b->map);
    controller_machine_free(b->machine);
    backup_catalog_deinit(&b->catalog);
    backup_table_deinit(&b->omitted);
    return 0;
}

/* Restores onto nodes 8 and 9. Returns the stream. */
static const struct map_stream *restore(struct backup *b, struct restore_options plan)
{
    struct planner_cluster planner = {
        .nodes = {{.id = 8, .member = true}, {.id = 9, .member = true}}, .n_nodes = 2};
    plan.table = &b->catalog.table;
    plan.omitted = &b->omitted;
    plan.now_ms = 5000; /* this clock is behind the lost cluster's */
    plan.planner = &planner;
    assert_true(restore_image_prepare(b->machine, &plan));
    b->map = controller_machine_map(b->machine);
    return cluster_map_stream_by_id(b->map, STREAM_ID);
}

static void open_shards_are_closed_and_get_unused_successors(void **state)
{
    const struct map_stream *s = restore(*state, (struct restore_options){.attempts = 2});
    assert_true(s->n_shards == 5 && s->n_open == 2 && s->replicas == 2);
    for (unsigned i = 0; i < 3; i++) {
        assert_true(s->shards[i].closed && s->shards[i].origin.restored);
        assert_int_equal(s->shards[i].ended_offset, 10 * (i + 1));
    }
    for (unsigned i = 0; i < 2; i++) {
        const struct map_shard *child = s->open[i], *parent = &s->shards[i + 1];
        assert_int_equal(child->shard, 3 + 2 * RESTORE_SHARD_JUMP + i);
        assert_true(child->n_parents == 1 && child->parents[0] == parent->shard);
        assert_memory_equal(&child->first, &parent->first, sizeof child->first);
        assert_memory_equal(&child->last, &parent->last, sizeof child->last);
        assert_true(child->created_s > parent->created_s && !child->origin.restored);
        assert_int_equal(child->replicas[0].node + child->replicas[1].node, 8 + 9);
    }
}

/* Returns true if the backup can be restored after more than half of the shard limit is added. */
static bool fits_with_many_shards(struct backup *b, unsigned level)
{
    enum { STREAMS = 40, SHARDS = 1000 };
    for (unsigned i = 0; i < STREAMS; i++) {
        struct map_stream *s = xmalloc(sizeof *s);
        *s = (struct map_stream){.id = {9, (uint8_t)i},
                                 .name = {'w', (char)('A' + i)},
                                 .replicas = 1,
                                 .shards = xcalloc(SHARDS, sizeof *s->shards),
                                 .n_shards = SHARDS,
                                 .next_shard = SHARDS};
        for (unsigned k = 0; k < SHARDS; k++) {
            s->shards[k].shard = k;
            s->shards[k].group = (uint64_t)SHARDS * (i + 1) + k;
        }
        restore_image_add_stream(b->machine, s);
    }
    struct planner_cluster planner = {.nodes = {{.id = 8, .member = true}}, .n_nodes = 1};
    const struct restore_options plan = {.table = &b->catalog.table,
                                         .omitted = &b->omitted,
                                         .planner = &planner,
                                         .attempts = 1,
                                         .whole = true,
                                         .level = level};
    return restore_image_prepare(b->machine, &plan);
}

static void the_successors_may_exceed_the_shard_limit(void **state)
{
    assert_true(fits_with_many_shards(*state, 15));
}

static void older_nodes_would_reject_them(void **state)
{
    assert_false(fits_with_many_shards(*state, 14));
}

/* T8 */
static void children_are_empty_without_the_end_of_their_parent(void **state)
{
    struct backup *b = *state;
    b->catalog.table.v[0].closed = false;
    const struct map_stream *s = restore(b, (struct restore_options){.attempts = 1});
    assert_int_equal(s->shards[0].origin.end, 10);
    for (unsigned i = 1; i < 3; i++) {
        assert_true(s->shards[i].origin.end == 0 && s->shards[i].origin.section.len == 0);
        assert_int_equal(backup_table_find(&b->omitted, STREAM_ID, i)->end, 10 * (i + 1));
    }
    assert_int_equal(b->omitted.n, 2);
}

static void a_salvage_keeps_those_children(void **state)
{
    struct backup *b = *state;
    b->catalog.table.v[0].closed = false;
    const struct map_stream *s =
        restore(b, (struct restore_options){.attempts = 1, .allow_gaps = true});
    assert_true(s->shards[1].origin.end == 20 && s->shards[2].origin.end == 30);
    assert_int_equal(b->omitted.n, 0);
}

static void the_content_has_its_fields_and_no_prefix_decodes(void **state)
{
    const struct backup_catalog *catalog = &((struct backup *)*state)->catalog;
    assert_true(catalog->recovery_ms == 12000 && !catalog->salvaged && catalog->table.n == 3);
    const struct backup_entry *e = backup_table_find(&catalog->table, STREAM_ID, 2);
    assert_true(e->section.round == 7 && e->section.nonce == 99 && e->section.position == 200);
    assert_true(e->oldest_round == 5 && e->captured_ms == 12001 && e->term == 2 && e->index == 40);
    assert_true(catalog->n_deleted == 1 && catalog->deleted[0].deleted_ms == 11000);
    assert_string_equal(catalog->deleted[0].stream->name, "gone");

    uint8_t content[4096];
    for (size_t len = golden_read("backup_content", content, sizeof content); len-- > 0;) {
        struct backup cut;
        assert_non_null(backup_content_decode(content, len, &cut.machine, &cut.catalog));
    }
}

static bool section_decodes(const uint8_t *data, size_t len)
{
    struct shard_state shard;
    struct tail_chain chain = {0};
    shard_state_init(&shard);
    bool ok = tail_section_decode(data, len, &shard, &chain);
    assert_true(!ok || (chain.n == 1 && chain.pieces[0].ref.to == 100 && shard.next == 100));
    tail_chain_deinit(&chain);
    shard_state_deinit(&shard);
    return ok;
}

/* T4 */
static void a_section_must_cover_every_unstored_record(void **state)
{
    (void)state;
    enum { FROM = 4 + TAIL_PLACE_SIZE, TO = FROM + 8 };
    uint8_t section[1024];
    size_t len = golden_read("backup_section", section, sizeof section);
    assert_true(section_decodes(section, len));
    assert_false(section_decodes(section, len - 1));
    section[FROM]++;
    assert_false(section_decodes(section, len));
    section[FROM]--;
    section[TO]--;
    assert_false(section_decodes(section, len));
}

#define BACKUP_TEST(name) cmocka_unit_test_setup_teardown(name, open_backup, close_backup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BACKUP_TEST(open_shards_are_closed_and_get_unused_successors),
        BACKUP_TEST(the_successors_may_exceed_the_shard_limit),
        BACKUP_TEST(older_nodes_would_reject_them),
        BACKUP_TEST(children_are_empty_without_the_end_of_their_parent),
        BACKUP_TEST(a_salvage_keeps_those_children),
        BACKUP_TEST(the_content_has_its_fields_and_no_prefix_decodes),
        cmocka_unit_test(a_section_must_cover_every_unstored_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
