/* Idle shards add nothing to the work for a change, and still get the attention that they need.
 * These clusters are too large for a sweep to hide a missed event. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

enum { WIDE_SHARDS = 500, RETENTION_S = 60 };

static void create_idle_streams(struct world *w, unsigned streams, uint32_t replicas)
{
    for (unsigned i = 0; i < streams; i++) {
        char name[] = {(char)('A' + i), '\0'};
        create_shards(w, 0, name, WIDE_SHARDS, replicas);
    }
}

static unsigned count_watched(struct world *w)
{
    unsigned n = 0;
    for (unsigned i = 0; i < w->first; i++) {
        const struct node *node = w->nodes[i].node;
        for (unsigned k = 0; node != NULL && k < node->shared.n_lanes; k++) {
            for (const struct shard *s = LIST_FIRST(&node->shared.lanes[k]->walks.watched);
                 s != NULL; s = LIST_NEXT(s, walks.others_watched)) {
                n++;
            }
        }
    }
    return n;
}

static void set_tag(struct world *w, const char *stream, unsigned value)
{
    char text[16];
    snprintf(text, sizeof text, "%u", value);
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags = &tag;
    tag.key = (char *)"k";
    tag.value = text;
    Sluice__ResourceChange m = SLUICE__RESOURCE_CHANGE__INIT;
    m.stream = (char *)stream;
    m.tags = &tags;
    m.n_tags = 1;
    CHECK(request(w, FRAME_RESOURCE_CHANGE, &m)->kind != FRAME_ERROR);
}

STORY(a_change_visits_only_its_stream)
{
    open_cluster(w, 3);
    create_stream(w, 0, "small", 3);
    create_idle_streams(w, 5, 3);
    AWAIT(w, 30, count_watched(w) == 0);
    const struct controller *c = await_controller(w);
    struct cluster_map *before = cluster_map_ref(c->map);
    uint64_t visited = c->rec.visited_shards, began_ms = now_ms(w);
    for (unsigned i = 0; i < 30; i++) {
        set_tag(w, "small", i);
        run_ms(w, 100);
        CHECK(count_watched(w) == 0);
    }
    uint64_t swept = (now_ms(w) - began_ms + 1000) * 1024 / 1000 + WIDE_SHARDS;
    CHECK(c->rec.visited_shards > visited && c->rec.visited_shards - visited <= swept + 60);
    for (unsigned i = 0; i < before->n_streams; i++) {
        bool is_tagged = strcmp(cluster_map_at(before, i)->name, "small") == 0;
        CHECK((cluster_map_at(before, i) != cluster_map_at(c->map, i)) == is_tagged);
    }
    cluster_map_unref(before);
}

static unsigned count_led_as_preferred(struct world *w)
{
    const struct controller *c = await_controller(w);
    unsigned n = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        for (unsigned k = 0; k < s->n_shards; k++) {
            const struct actual_group *a = actual_group(c, s->shards[k].group);
            n += group_led(c, a) && a->leader == s->shards[k].preferred_leader;
        }
    }
    return n;
}

STORY(idle_shards_come_to_rest_after_a_restart)
{
    setup.replace_after_s = 600;
    open_cluster(w, 3);
    create_idle_streams(w, 3, 3);
    const uint64_t shards = await_controller(w)->map->n_shards;
    AWAIT(w, 30, count_watched(w) == 0 && count_led_as_preferred(w) == shards);
    unsigned victim = find_controller(w);
    node_down(w, victim, SIM_CRASH_KILL);
    run_ms(w, 10000);
    CHECK(count_led_as_preferred(w) < shards);
    node_up(w, victim);
    AWAIT(w, 90, count_watched(w) == 0 && count_led_as_preferred(w) == shards);
    const struct controller *c = await_controller(w);
    run_ms(w, 5000);
    uint64_t visited = c->rec.visited_shards;
    run_ms(w, 10000);
    CHECK(c->rec.visited_shards - visited <= 11 * 1024 + WIDE_SHARDS);
}

static void tune_retention(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 24 * 3600 / RETENTION_S;
}

STORY(the_sweep_trims_and_forgets_idle_shards)
{
    enum { WRITTEN = 8 };
    w->tune = tune_retention;
    world_open(w, 1);
    run_ms(w, 300000); /* a single node trims nothing until its clock has been steady so long */
    create_idle_streams(w, 18, 1);
    struct shard *written[WRITTEN];
    for (unsigned i = 0; i < WRITTEN; i++) {
        create_stream(w, 0, (char[]){(char)('a' + i), '\0'}, 1);
        put_some(w, 2);
        written[i] = shard_on(w, 0);
    }
    AWAIT(w, RETENTION_S - 5, count_watched(w) == 0);
    CHECK(written[WRITTEN - 1]->state.first == 0);
    run_ms(w, (RETENTION_S + 20) * 1000ULL);
    for (unsigned i = 0; i < WRITTEN; i++) {
        CHECK(written[i]->state.first == 2);
    }
    const struct controller *c = await_controller(w);
    size_t groups = c->actual.n, replicas = c->o.replicas->n, events = c->rec.events.n;
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)"C";
    CHECK(request(w, FRAME_STREAM_DELETE, &m)->kind != FRAME_ERROR);
    AWAIT(w, 2,
          c->actual.n == groups - WIDE_SHARDS && c->o.replicas->n == replicas - WIDE_SHARDS &&
              c->sent.n == replicas - WIDE_SHARDS && c->rec.events.n == events - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_visits_only_its_stream),
        cmocka_unit_test(idle_shards_come_to_rest_after_a_restart),
        cmocka_unit_test(the_sweep_trims_and_forgets_idle_shards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
