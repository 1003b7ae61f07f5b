/* Tests Kafka's partitions and topic settings in the controller's machine. SEEDS=n runs more. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/error.h"
#include "server/shard/shard_entry.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/map_partitions.h"
#include "server/state/reshard_plan.h"
#include "server/state/restore/restore_image.h"
#include "server/state/scaling/scaling_load.h"
#include "server_machine_fixture.h"
#include "tests/unit/golden.h"

enum { STEPS = 300, SHARDS_MAX = 1000, PARTITIONS_MAX = 400, GOLDEN_MAX = 4096 };

struct partition_world {
    struct controller_machine *machine;
    struct cluster_map *map;
    const struct map_stream *stream;
    uint64_t index;
    unsigned random;
    /* What clients may have seen. */
    struct {
        bool seen;
        uint32_t partition;
        uint64_t base;
    } shards[SHARDS_MAX];
    uint64_t ends[PARTITIONS_MAX];
    unsigned n_partitions;
};

static unsigned draw(struct partition_world *w, unsigned below)
{
    w->random = w->random * 1664525u + 1013904223u;
    return (w->random >> 8) % below;
}

static void refresh_map(struct partition_world *w)
{
    cluster_map_unref(w->map);
    w->map = controller_machine_map(w->machine);
    static const struct map_stream no_stream;
    w->stream = w->map->n_streams > 0 ? cluster_map_at(w->map, 0) : &no_stream;
}

static int apply_entry(struct partition_world *w, struct controller_entry e)
{
    static uint32_t placement[] = {1, 1, 1, 1};
    struct out_buffer out = {0};
    struct controller_result r;
    memset(e.stream_id, 1, sizeof e.stream_id);
    e.replicas = 1;
    e.placement = e.placement != NULL ? e.placement : placement;
    controller_entry_encode(&e, &out);
    assert_int_equal(controller_machine_apply(w->machine, ++w->index, out.data, out.len, &r), 0);
    out_free(&out);
    refresh_map(w);
    return r.code;
}
#define APPLY(w, name, ...) \
    apply_entry(w, (struct controller_entry){.kind = CONTROLLER_##name, __VA_ARGS__})

static void close_world(struct partition_world *w)
{
    cluster_map_unref(w->map);
    controller_machine_free(w->machine);
}

/* ---- formats and settings ---- */

static void open_golden(struct partition_world *w)
{
    uint8_t bytes[GOLDEN_MAX];
    size_t size = golden_read("server_controller_fuzz.topics", bytes, sizeof bytes);
    *w = (struct partition_world){.machine = controller_machine_new()};
    for (size_t at = 1; at < size; at += 2u + get_u16(bytes + at)) {
        const uint8_t *entry = bytes + at + 2;
        size_t len = get_u16(bytes + at);
        struct controller_entry e;
        struct out_buffer out = {0};
        for (size_t cut = 0; cut < len; cut++) {
            assert_int_equal(controller_entry_decode(&e, entry, cut), SLUICE_E_INVALID);
        }
        assert_int_equal(controller_entry_decode(&e, entry, len), 0);
        controller_entry_encode(&e, &out);
        assert_int_equal(out.len, len);
        assert_memory_equal(out.data, entry, len);
        assert_int_equal(apply_entry(w, e), 0);
        controller_entry_deinit(&e);
        out_free(&out);
    }
}

static void golden_entries_give_the_golden_state(void **state)
{
    (void)state;
    struct partition_world w;
    uint8_t bytes[GOLDEN_MAX];
    struct out_buffer out = {0};
    open_golden(&w);
    assert_int_equal(machine_through_snapshot(&w.machine, 1), 10);
    refresh_map(&w);
    assert_string_equal(w.map->nodes[0].kafka_host, "k1");
    assert_int_equal(w.map->nodes[0].kafka_port, 9092);
    assert_true(w.stream->settings.retention_hours == 1 && w.stream->settings.record_max == 1000);
    size_t len = golden_read("controller_stream_topic", bytes, sizeof bytes);
    machine_stream_encode(w.stream, &out);
    assert_memory_equal(out.data + out.len - len, bytes, len);
    out_free(&out);
    close_world(&w);
}

static void origins_are_stored_as_in_the_golden_file(void **state)
{
    (void)state;
    struct partition_world w;
    uint8_t golden[GOLDEN_MAX], key[16];
    char name[NAME_MAX_LEN + 1];
    struct out_buffer out = {0};
    size_t len = golden_read("controller_stream_origins", golden, sizeof golden);
    open_golden(&w);
    machine_stream_encode(w.stream, &out);
    struct map_stream *s = machine_stream_decode(out.data, out.len);
    assert_true(map_origins_add(&s->configs, ORIGIN_KEYS, "00010203-0405-0607-0809-0a0b0c0d0e0f"));
    assert_true(map_origins_add(&s->configs, ORIGIN_NAMES, "orders"));
    assert_true(map_origins_add(&s->configs, ORIGIN_NAMES, "orders-old orders"));
    out.len = 0;
    machine_stream_encode(s, &out);
    machine_stream_free(s);
    assert_non_null(memmem(out.data, out.len, golden, len));

    s = machine_stream_decode(out.data, out.len);
    assert_true(map_origins_get_name(s, 1, name));
    assert_string_equal(name, "orders-old");
    assert_true(map_origins_get_key(s, 0, key) && key[1] == 1 && key[15] == 15);
    machine_stream_free(s);
    out_free(&out);
    close_world(&w);
}

static void shard_settings_have_an_exact_retention(void **state)
{
    (void)state;
    uint8_t golden[SHARD_SETTINGS_SIZE], again[SHARD_SETTINGS_SIZE];
    struct shard_settings s;
    golden_read("shard_settings_minutes", golden, sizeof golden);
    assert_true(shard_settings_decode(&s, golden, NULL));
    assert_true(s.retention_hours == 1 && s.retention_less_ms == 3510000 && s.limits_off);
    shard_settings_encode(&s, again);
    assert_memory_equal(again, golden, sizeof golden);
    golden_read("shard_settings_migrating", golden, sizeof golden);
    assert_true(shard_settings_decode(&s, golden, NULL) && s.migrating && s.retention_less_ms == 0);
    shard_settings_encode(&s, again);
    assert_memory_equal(again, golden, sizeof golden);
    s.retention_less_ms = RETENTION_HOUR_MS;
    shard_settings_encode(&s, again);
    assert_false(shard_settings_decode(&s, again, NULL));
}

static void a_refused_change_changes_nothing(void **state)
{
    (void)state;
    struct partition_world w;
    struct map_tag many[TAGS_MAX];
    char names[TAGS_MAX][8];
    for (unsigned i = 0; i < TAGS_MAX; i++) {
        snprintf(names[i], sizeof names[i], "n%u", i);
        many[i] = (struct map_tag){names[i], names[i]};
    }
    open_golden(&w);
    struct topic_change t = {.retention_ms = RETENTION_MIN_MS, .set = many, .n_set = TAGS_MAX};
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = t), SLUICE_E_LIMIT);
    t.replace = true;
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = t, .known = 1), SLUICE_E_CONFLICT);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = t, .mode = MODE_ON_DEMAND), SLUICE_E_INVALID);
    assert_int_equal(APPLY(&w, PARTITION, .target = 3), SLUICE_E_INVALID);
    assert_int_equal(APPLY(&w, RESHARD_TARGET, .target = 1), SLUICE_E_INVALID);
    assert_true(w.stream->settings.version == 2 && w.stream->settings.retention_ms == 90000);
    assert_string_equal(map_stream_config(w.stream, "b"), "2");
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = t, .known = 2), 0);
    assert_null(map_stream_config(w.stream, "b"));
    close_world(&w);
}

static void no_retention_applies_to_a_compacted_stream(void **state)
{
    (void)state;
    struct partition_world w;
    open_golden(&w);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.cleanup = CLEANUP_COMPACT + 1), 0);
    assert_int_equal(APPLY(&w, STREAM_UPDATE, .retention_hours = 48), 0);
    assert_int_equal(w.stream->settings.retention_hours, RETENTION_FOREVER_HOURS);
    assert_int_equal(APPLY(&w, STREAM_CHANGE, .retention_hours = 30, .way = RETENTION_DOWN), 0);
    assert_int_equal(w.stream->settings.retention_hours, RETENTION_FOREVER_HOURS);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.cleanup = CLEANUP_DELETE + 1), 0);
    assert_int_equal(w.stream->settings.retention_hours, 30);
    close_world(&w);
}

static bool compacts_after_snapshot(struct partition_world *w)
{
    machine_through_snapshot(&w->machine, w->index);
    refresh_map(w);
    return map_stream_compacts(w->map, w->stream);
}

static void only_the_policy_set_at_level_15_starts_compaction_with_retention(void **state)
{
    (void)state;
    enum { BOTH = CLEANUP_COMPACT_DELETE + 1 };
    struct partition_world w;
    struct map_tag marker = {(char *)COMPACTION_MARKER, (char *)""};
    open_golden(&w);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.cleanup = BOTH), 0);
    assert_null(map_stream_config(w.stream, COMPACTION_MARKER));
    assert_int_equal(APPLY(&w, LEVEL, .level = FEATURE_LEVEL_COMPACTION_V2), 0);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = {.set = &marker, .n_set = 1}), 0);
    assert_false(compacts_after_snapshot(&w));
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.cleanup = BOTH), 0);
    assert_true(compacts_after_snapshot(&w));
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic = {.unset = &marker, .n_unset = 1}), 0);
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.replace = true), 0);
    assert_true(compacts_after_snapshot(&w));
    assert_int_equal(APPLY(&w, TOPIC_CHANGE, .topic.cleanup = CLEANUP_DELETE + 1), 0);
    assert_null(map_stream_config(w.stream, COMPACTION_MARKER));
    close_world(&w);
}

/* ---- K1 under random histories ---- */

static uint64_t records_of(uint32_t shard)
{
    return shard * 7 % 4; /* some shards are empty */
}

static void begin_reshard(struct partition_world *w)
{
    unsigned i = draw(w, w->stream->n_open);
    const struct map_shard *shard = w->stream->open[i];
    struct controller_entry e = {
        .kind = CONTROLLER_SCALE, .n_parents = 1, .parents = {shard->shard}};
    if (i + 1 < w->stream->n_open && draw(w, 2) == 0) {
        e.parents[e.n_parents++] = w->stream->open[i + 1]->shard;
    } else if (w->stream->n_partitions > 0 && draw(w, 4) == 0) {
        e.kind = CONTROLLER_SHARD_ROLL;
    } else {
        hash_middle(&shard->first, &shard->last, &e.at);
        e.kind = draw(w, 3) == 0 ? CONTROLLER_PARTITION_SPLIT : e.kind;
    }
    apply_entry(w, e);
}

static void advance_reshard(struct partition_world *w)
{
    const struct map_reshard x = w->stream->reshards[draw(w, w->stream->n_reshards)];
    uint32_t parent = x.parents[draw(w, x.n_parents)], child = x.children[draw(w, x.n_children)];
    if (!x.decided) {
        APPLY(w, RESHARD_STEP, .reshard = x.id,
              .step = draw(w, 5) == 0 ? RESHARD_STEP_UNDO : RESHARD_STEP_DECIDE);
    } else if (APPLY(w, RESHARD_STEP, .reshard = x.id, .step = RESHARD_STEP_ENDED, .shard = parent,
                     .offset = records_of(parent)) != 0) {
        APPLY(w, RESHARD_STEP, .reshard = x.id, .step = RESHARD_STEP_OPENED, .shard = child);
    }
}

static void take_random_step(struct partition_world *w)
{
    unsigned choice = draw(w, 100), n = w->stream->n_partitions;
    if (choice < 1) {
        APPLY(w, PARTITION, .partition_op = PARTITION_OP_ADD, .target = n + 2);
    } else if (choice < 6) {
        APPLY(w, PARTITION, .partition_op = PARTITION_OP_WRITE, .target = draw(w, n + 1));
    } else if (choice < 16) { /* in any order, as when an older shard has no leader */
        APPLY(w, RESHARD_STEP, .step = RESHARD_STEP_GONE,
              .shard = w->stream->shards[draw(w, w->stream->n_shards)].shard);
    } else if (choice < 17) {
        machine_through_snapshot(&w->machine, 997);
    } else if (choice < 40 || w->stream->n_reshards == 0) {
        begin_reshard(w);
    } else {
        advance_reshard(w);
    }
}

/* A shard begins where its partition ended, and keeps its offsets. */
static void check_shard(struct partition_world *w, const struct map_shard *shard)
{
    const struct map_shard *parent = cluster_map_shard(w->stream, shard->parents[0]);
    /* If the lower child expired before the LEVEL entry, the upper one can take its place. */
    if (shard->n_parents > 0 && parent != NULL &&
        cluster_map_shard(w->stream, parent->children[0]) != NULL) {
        assert_int_equal(shard->partition == parent->partition,
                         hash_compare(&shard->first, &parent->first) == 0);
    }
    if (!shard->has_base) {
        assert_false(w->shards[shard->shard].seen || parent == NULL || parent->ended);
        return;
    }
    if (!w->shards[shard->shard].seen) {
        w->shards[shard->shard].seen = true;
        w->shards[shard->shard].partition = shard->partition;
        w->shards[shard->shard].base = w->ends[shard->partition];
        w->ends[shard->partition] += records_of(shard->shard);
    }
    assert_int_equal(shard->partition, w->shards[shard->shard].partition);
    assert_int_equal(shard->base, w->shards[shard->shard].base);
    const struct map_partition *p = map_partition(w->stream, shard->partition);
    for (uint64_t i = 0, offset; i < records_of(shard->shard); i++) {
        assert_ptr_equal(map_partition_locate(p, shard->base + i, &offset), shard);
        assert_int_equal(offset, i);
    }
    assert_true(shard->ended || map_partition_end_shard(p) == shard);
    assert_true(shard->closed || (map_partition_open_shard(p) == shard && !p->wanted));
}

static void check_partitions(struct partition_world *w)
{
    const struct map_stream *s = w->stream;
    assert_in_range(s->n_partitions, max_u64(w->n_partitions, s->n_open), PARTITIONS_MAX);
    for (unsigned i = 0; i < s->n_shards; i++) {
        if (!s->shards[i].coming) {
            check_shard(w, &s->shards[i]);
        }
    }
    for (unsigned i = 0; i < s->n_partitions; i++) {
        const struct map_partition *p = &s->partitions[i];
        assert_true(map_partition_end_shard(p) != NULL || p->end == w->ends[i]);
        if (i >= w->n_partitions) {
            assert_int_equal(p->added_version, w->n_partitions > 0 ? w->map->version : 0);
        }
    }
    w->n_partitions = s->n_partitions;
}

/* The backup has no records, so a restore must not reuse any offset. */
static void check_restore(struct partition_world *w)
{
    struct backup_table table = {0}, omitted = {0};
    struct planner_cluster planner = {.nodes = {{.id = 1, .member = true}}, .n_nodes = 1};
    const struct restore_options plan = {
        .table = &table, .omitted = &omitted, .attempts = 2, .planner = &planner};
    assert_true(restore_image_prepare(w->machine, &plan));
    machine_through_snapshot(&w->machine, 997);
    refresh_map(w);
    assert_int_equal(w->stream->n_partitions, w->n_partitions);
    for (unsigned i = 0; i < w->n_partitions; i++) {
        const struct map_partition *p = &w->stream->partitions[i];
        uint64_t offset;
        const struct map_shard *next = map_partition_locate(p, w->ends[i], &offset);
        assert_int_equal(p->end >> 40, 2);
        assert_true(next == map_partition_open_shard(p) && offset == 0);
        assert_true(map_partition_is_idle(p) || next->base == p->end);
    }
    assert_int_equal(APPLY(w, PARTITION, .target = w->n_partitions + 1), 0);
    assert_int_equal(w->stream->partitions[w->n_partitions].end >> 40, 2);
    backup_table_deinit(&omitted);
}

static void run_history(unsigned seed)
{
    struct partition_world w = {.machine = controller_machine_new(), .random = seed};
    APPLY(&w, INIT, .nodes = &(struct map_node){.id = 1}, .n_nodes = 1, .n_voters = 1);
    APPLY(&w, LEVEL, .level = FEATURE_LEVEL_BACKUP);
    APPLY(&w, STREAM_CREATE, .account = "000000000000", .name = "s", .shards = 1 + seed % 4,
          .retention_hours = 24, .on_demand = true);
    assert_int_equal(APPLY(&w, STREAM_ACTIVE, .done = false), 0);
    for (unsigned n = seed % 3 == 0 ? 0 : draw(&w, STEPS); n > 0; n--) {
        take_random_step(&w);
    }
    struct out_buffer out = {0};
    machine_stream_encode(w.stream, &out); /* K13 */
    assert_true(out.data[0] == 9 && machine_through_snapshot(&w.machine, 997) == 9);
    out_free(&out);
    APPLY(&w, LEVEL, .level = FEATURE_LEVEL_KAFKA);
    check_partitions(&w);
    for (unsigned i = 0; i < STEPS; i++) {
        take_random_step(&w);
        check_partitions(&w);
    }
    check_restore(&w);
    close_world(&w);
}

static void an_offset_names_one_record_forever(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    for (unsigned seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : 100); seed++) {
        run_history(seed);
    }
}

/* ---- shard counts ---- */

/* Takes the reconciler's steps in a random order, and undoes some. */
static void change_shard_count(struct partition_world *w, uint32_t target)
{
    uint32_t partitions = (uint32_t)max_u64(w->stream->n_partitions, target);
    assert_int_equal(APPLY(w, RESHARD_TARGET, .target = target), 0);
    for (unsigned steps = 0; w->stream->status != STREAM_ACTIVE; steps++) {
        struct reshard_step_plan plan[4];
        unsigned n =
            reshard_plan(w->stream, target, target, FEATURE_LEVEL_KAFKA, plan, ARRAY_LEN(plan));
        assert_true(steps < 10000 && n + w->stream->n_reshards > 0);
        for (unsigned i = 0; i < n; i++) {
            assert_int_equal(APPLY(w, RESHARD_BEGIN, .n_parents = plan[i].n_parents,
                                   .parents = {plan[i].parents[0], plan[i].parents[1]},
                                   .at = plan[i].at, .target = target),
                             0);
        }
        advance_reshard(w);
    }
    assert_true(reshard_is_even(w->stream, target, FEATURE_LEVEL_KAFKA));
    assert_int_equal(w->stream->n_partitions, partitions);
}

static void a_shard_count_adds_no_partition_beyond_it(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 30; seed++) {
        struct partition_world w = {.machine = controller_machine_new(), .random = seed};
        APPLY(&w, INIT, .nodes = &(struct map_node){.id = 1}, .n_nodes = 1, .n_voters = 1);
        APPLY(&w, LEVEL, .level = FEATURE_LEVEL_KAFKA);
        APPLY(&w, STREAM_CREATE, .account = "000000000000", .name = "s", .shards = 4,
              .retention_hours = 24);
        assert_int_equal(APPLY(&w, STREAM_ACTIVE, .done = false), 0);
        change_shard_count(&w, 8);
        change_shard_count(&w, 7);
        for (unsigned i = 0; i < 3; i++) {
            unsigned n = w.stream->n_open;
            change_shard_count(&w, (n + 1) / 2 + draw(&w, n + 1));
        }
        close_world(&w);
    }
}

struct count_change {
    unsigned generations, new_shards, partitions;
    double widest; /* relative to the old or the new shards, whichever are wider */
};

static void open_even_stream(struct partition_world *w, uint32_t shards, unsigned level)
{
    static uint32_t placement[SHARDS_MAX];
    for (uint32_t i = 0; i < shards; i++) {
        placement[i] = 1;
    }
    *w = (struct partition_world){.machine = controller_machine_new(), .random = shards};
    APPLY(w, INIT, .nodes = &(struct map_node){.id = 1}, .n_nodes = 1, .n_voters = 1);
    APPLY(w, LEVEL, .level = level);
    APPLY(w, STREAM_CREATE, .account = "000000000000", .name = "s", .shards = shards,
          .retention_hours = 24, .placement = placement);
    assert_int_equal(APPLY(w, STREAM_ACTIVE, .done = false), 0);
}

/* Begins the steps that are planned, and lets a random reshard advance. */
static void step_toward_target(struct partition_world *w, uint32_t partitions_max)
{
    struct reshard_step_plan plan[16];
    uint32_t target = w->stream->target;
    unsigned n = reshard_plan(w->stream, target, partitions_max, w->map->level, plan,
                              (unsigned)min_u64(16, RESHARDS_MAX - w->stream->n_reshards));
    assert_true(n + w->stream->n_reshards > 0);
    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(APPLY(w, RESHARD_BEGIN, .n_parents = plan[i].n_parents,
                               .parents = {plan[i].parents[0], plan[i].parents[1]},
                               .at = plan[i].at, .target = target),
                         0);
    }
    advance_reshard(w);
}

static struct count_change measure_count_change(uint32_t from, uint32_t to, uint32_t spares)
{
    static struct partition_world w;
    open_even_stream(&w, from, FEATURE_LEVEL_NEAR_BOUNDARIES);
    assert_int_equal(APPLY(&w, RESHARD_TARGET, .target = to), 0);
    while (w.stream->status != STREAM_ACTIVE) {
        step_toward_target(&w, (uint32_t)max_u64(from, to) + spares);
    }
    const struct map_stream *s = w.stream;
    struct count_change change = {0, s->n_shards - from, s->n_partitions, 0};
    unsigned *generations = xcalloc(s->next_shard, sizeof *generations);
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        for (unsigned i = 0; i < m->n_parents; i++) {
            generations[m->shard] =
                (unsigned)max_u64(generations[m->shard], generations[m->parents[i]] + 1);
        }
        change.generations = (unsigned)max_u64(change.generations, generations[m->shard]);
        double width = scaling_load_width(&(struct scaling_shard){.shard = m});
        change.widest = fmax(change.widest, width * (double)min_u64(from, to));
    }
    assert_int_equal(s->n_open, to);
    free(generations);
    close_world(&w);
    return change;
}

static void check_count_change(uint32_t from, uint32_t to)
{
    struct count_change spare = measure_count_change(from, to, 1);
    struct count_change strict = measure_count_change(from, to, 0);
    bool direct = from == 2 * to || to == 2 * from;
    bool right = spare.generations <= (direct ? 1 : 3) && spare.widest < 1.001 &&
                 spare.partitions <= max_u64(from, to) + !direct &&
                 strict.generations <= (direct ? 1 : 4) && strict.widest < 2.001 &&
                 strict.partitions == max_u64(from, to) &&
                 (!direct || (spare.new_shards == to && strict.new_shards == to));
    if (!right) {
        fail_msg("from %u to %u: %u and %u generations, widths %.2f and %.2f", from, to,
                 spare.generations, strict.generations, spare.widest, strict.widest);
    }
}

static void a_shard_count_takes_few_generations(void **state)
{
    (void)state;
    for (uint32_t from = 1; from <= 16; from++) {
        for (uint32_t to = (from + 1) / 2; to <= 2 * from; to++) {
            check_count_change(from, to);
        }
    }
    check_count_change(30, 31);
    check_count_change(120, 130);
    check_count_change(130, 120);
    assert_int_equal(measure_count_change(12, 13, 1).generations, 2);
}

/* Below the level, the machine of an older node would wait for exact boundaries. */
static void a_shard_count_is_reached_while_the_level_rises(void **state)
{
    (void)state;
    static struct partition_world w;
    for (unsigned rise = 0; rise < 60; rise++) {
        open_even_stream(&w, 3, FEATURE_LEVEL_NEAR_BOUNDARIES - 1);
        assert_int_equal(APPLY(&w, RESHARD_TARGET, .target = 6), 0);
        unsigned step = 0;
        for (; w.stream->status != STREAM_ACTIVE; step++) {
            if (step == rise) {
                APPLY(&w, LEVEL, .level = FEATURE_LEVEL_NEAR_BOUNDARIES);
            }
            step_toward_target(&w, 6);
        }
        assert_true(reshard_is_even(w.stream, 6, w.map->level));
        close_world(&w);
    }
}

/* ---- partitioned copies ---- */

static int create_topic(struct partition_world *w, const char *name, uint8_t id, uint32_t shards)
{
    static uint32_t placement[STREAM_SHARDS_MAX];
    struct controller_entry e = {.kind = CONTROLLER_TOPIC_CREATE,
                                 .stream_id = {id},
                                 .account = "000000000000",
                                 .distribution = DISTRIBUTION_KAFKA,
                                 .shards = shards,
                                 .replicas = 1,
                                 .retention_hours = 24,
                                 .placement = placement};
    for (uint32_t i = 0; i < shards; i++) {
        placement[i] = 1;
    }
    snprintf(e.name, sizeof e.name, "%.100s", name);
    struct out_buffer out = {0};
    struct controller_result r;
    controller_entry_encode(&e, &out);
    assert_int_equal(controller_machine_apply(w->machine, ++w->index, out.data, out.len, &r), 0);
    out_free(&out);
    return r.code;
}

static void tables_fill_the_cluster_as_other_streams_do(void **state)
{
    (void)state;
    enum { TABLES = 6, PARTITIONS = 9990 };
    struct partition_world w;
    open_golden(&w);
    assert_int_equal(APPLY(&w, LEVEL, .level = FEATURE_LEVEL_PARTITIONED_COPIES), 0);
    const uint32_t others = w.stream->n_shards;
    for (uint8_t id[16] = {1}; id[0] <= TABLES; id[0]++) {
        const struct internal_name copy = internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, id);
        assert_int_equal(create_topic(&w, internal_stream_key(copy.text), id[0], PARTITIONS), 0);
        assert_int_equal(create_topic(&w, copy.text, id[0] + TABLES, 1), 0);
    }
    struct out_buffer out = {0};
    controller_machine_snapshot(w.machine, &out);
    controller_machine_free(w.machine);
    assert_int_equal(controller_machine_restore(&w.machine, out.data, out.len), 0);
    out_free(&out);
    assert_int_equal(controller_machine_shards(w.machine), others + 2 * TABLES * PARTITIONS);
    assert_int_equal(create_topic(&w, "rest", 99, 55 - others), SLUICE_E_TOO_LARGE);
    assert_int_equal(create_topic(&w, "rest", 99, 54 - others), 0);
    close_world(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(golden_entries_give_the_golden_state),
        cmocka_unit_test(origins_are_stored_as_in_the_golden_file),
        cmocka_unit_test(shard_settings_have_an_exact_retention),
        cmocka_unit_test(a_refused_change_changes_nothing),
        cmocka_unit_test(no_retention_applies_to_a_compacted_stream),
        cmocka_unit_test(only_the_policy_set_at_level_15_starts_compaction_with_retention),
        cmocka_unit_test(tables_fill_the_cluster_as_other_streams_do),
        cmocka_unit_test(an_offset_names_one_record_forever),
        cmocka_unit_test(a_shard_count_adds_no_partition_beyond_it),
        cmocka_unit_test(a_shard_count_takes_few_generations),
        cmocka_unit_test(a_shard_count_is_reached_while_the_level_rises),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
