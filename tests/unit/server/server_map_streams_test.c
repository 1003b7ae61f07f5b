/* Compares maps that share their streams with a plain model, through random changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/map/map_streams.h"

enum { NAMES = 3000, SHARDS_MAX = 5, KEPT_VERSIONS = 4, ROUNDS = 120 };

struct model_stream {
    uint32_t incarnation, revision; /* incarnation 0: it does not exist */
    unsigned n_shards;
    uint64_t groups[SHARDS_MAX];
};

struct version {
    struct cluster_map *map;
    struct model_stream streams[NAMES];
};

static uint64_t random_state = 1, next_group = 2;
static uint32_t next_number = 1;

static unsigned draw(unsigned n)
{
    random_state = random_state * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(random_state >> 33) % n;
}

/* Many ids have the same hash, so that equal keys span chunks. */
static struct map_stream describe(unsigned name, const struct model_stream *m)
{
    struct map_stream s = {.account = "000000000000",
                           .created_ms = m->revision,
                           .excess = m->revision % 3 == 0 ? EXCESS_OF_USER : EXCESS_NONE};
    snprintf(s.name, sizeof s.name, "s%04u", name);
    put_u64(s.id, m->incarnation);
    put_u64(s.id + 8, name % 4 == 0 ? m->incarnation : 0);
    return s;
}

static void remove_stream(struct version *v, unsigned name)
{
    const struct map_stream s = describe(name, &v->streams[name]);
    if (v->streams[name].incarnation != 0) {
        cluster_map_remove(v->map, cluster_map_stream(v->map, s.account, s.name));
    }
}

/* Creates the stream, creates it again, or gives it another shard and perhaps drops its first. */
static void change_stream(struct version *v, unsigned name)
{
    struct model_stream *m = &v->streams[name];
    remove_stream(v, name);
    if (m->incarnation == 0 || draw(4) == 0) {
        *m = (struct model_stream){.incarnation = next_number++};
    }
    if (m->n_shards == SHARDS_MAX || (m->n_shards > 0 && draw(2) == 0)) {
        unsigned at = draw(m->n_shards--);
        memmove(&m->groups[at], &m->groups[at + 1], (m->n_shards - at) * sizeof *m->groups);
    }
    do {
        m->groups[m->n_shards++] = next_group++;
    } while (m->n_shards < SHARDS_MAX && draw(2) == 0);
    m->revision = next_number++;
    struct map_stream s = describe(name, m);
    s.shards = xcalloc(m->n_shards, sizeof *s.shards);
    for (; s.n_shards < m->n_shards; s.n_shards++) {
        s.shards[s.n_shards] =
            (struct map_shard){.shard = s.n_shards, .group = m->groups[s.n_shards]};
    }
    cluster_map_add(v->map, &s);
}

static void check_contents(const struct version *v)
{
    unsigned position = 0, shards = 0, excess = 0;
    for (unsigned name = 0; name < NAMES; name++) {
        const struct model_stream *m = &v->streams[name];
        const struct map_stream expected = describe(name, m);
        const struct map_stream *s = cluster_map_stream(v->map, expected.account, expected.name);
        assert_int_equal(s != NULL, m->incarnation != 0);
        assert_ptr_equal(cluster_map_stream_by_id(v->map, expected.id), s);
        if (s == NULL) {
            continue;
        }
        assert_int_equal(s->created_ms, m->revision);
        assert_int_equal(cluster_map_position(v->map, s), position);
        assert_ptr_equal(cluster_map_at(v->map, position++), s);
        for (unsigned i = 0; i < m->n_shards; i++) {
            assert_ptr_equal(cluster_map_shard_by_group(v->map, m->groups[i]), &s->shards[i]);
        }
        shards += m->n_shards;
        excess += s->excess != EXCESS_NONE;
    }
    assert_int_equal(cluster_map_streams(v->map), position);
    assert_int_equal(v->map->n_shards, shards);
    assert_int_equal(v->map->n_excess, excess);
    assert_in_range(v->map->by_name.n_slots, position > 0, position / 64 + 1);
    for (uint64_t group = 0; group <= next_group; group++) {
        shards -= cluster_map_shard_by_group(v->map, group) != NULL;
    }
    assert_int_equal(shards, 0);
}

static void expect_change(struct map_change *c, uint32_t before, uint32_t after)
{
    assert_true(cluster_map_next_change(c));
    assert_int_equal(c->before != NULL ? c->before->created_ms : 0, before);
    assert_int_equal(c->after != NULL ? c->after->created_ms : 0, after);
}

static void check_changes(const struct version *earlier, const struct version *later)
{
    struct map_change c = {.earlier = earlier->map, .later = later->map};
    for (unsigned name = 0; name < NAMES; name++) {
        const struct model_stream *a = &earlier->streams[name], *b = &later->streams[name];
        if (a->incarnation != 0 && b->incarnation != 0 && a->incarnation != b->incarnation) {
            expect_change(&c, a->revision, 0);
            expect_change(&c, 0, b->revision);
        } else if (a->revision != b->revision) {
            expect_change(&c, a->revision, b->revision);
        }
    }
    assert_false(cluster_map_next_change(&c));
}

/* The map grows, shrinks to almost nothing, and grows again. */
static void make_changes(struct version *v, unsigned round)
{
    bool shrinks = round / (ROUNDS / 3) == 1;
    for (unsigned n = round % 2 == 0 ? draw(3) : draw(shrinks ? 2000 : 400); n > 0; n--) {
        unsigned name = draw(NAMES);
        if (shrinks || draw(5) == 0) {
            remove_stream(v, name);
            v->streams[name] = (struct model_stream){0};
        } else {
            change_stream(v, name);
        }
    }
}

static void versions_stay_intact_and_list_their_differences(void **state)
{
    (void)state;
    struct version *kept = xcalloc(KEPT_VERSIONS, sizeof *kept), *last = kept;
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct cluster_map *map = cluster_map_new();
        if (last->map != NULL) {
            cluster_map_share_streams(map, last->map);
        }
        struct version *v = &kept[draw(KEPT_VERSIONS)];
        cluster_map_unref(v->map);
        memmove(v, last, sizeof *v);
        v->map = map;
        make_changes(v, round);
        const struct version *other = &kept[draw(KEPT_VERSIONS)];
        check_contents(v);
        check_changes(other, v);
        if (other->map != NULL) {
            check_contents(other);
        }
        last = v;
    }
    for (unsigned i = 0; i < KEPT_VERSIONS; i++) {
        cluster_map_unref(kept[i].map);
    }
    free(kept);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(versions_stay_intact_and_list_their_differences),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
