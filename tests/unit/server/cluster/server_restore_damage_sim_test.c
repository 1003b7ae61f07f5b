/* A restore from a damaged store brings back every intact record, and reports exactly the others.
 * SEEDS=n runs more seeds. */
#include "server_damage_fixture.h"

#include <inttypes.h>

#include "server/shard/shard_losses.h"
#include "server/tiering/store/backup_point.h"

enum { REPORTS_MAX = 200 };

/* The batches that some object of the store has intact. */
static bool intact[SMALL_SHARDS][SMALL_BATCHES_MAX];

static struct object_entry newest_point;

static struct {
    const Sluice__StoreDamage *v[REPORTS_MAX];
    size_t n;
    uint64_t records;
} report;

static void find_intact_batches(void)
{
    memset(intact, 0, sizeof intact);
    for (size_t i = 0, n = list_objects(""); i < n; i++) {
        size_t len;
        const uint8_t *data = object_sim_read(tier.store, tier.objects[i].name, &len);
        for (size_t at = 0; at < len; at++) {
            struct batch_header h;
            bool ok = batch_header_decode(&h, data + at, len - at, false, NULL) == 0 &&
                      batch_body_ok(data + at, h.total_len) &&
                      !lost_batch_is(data + at, h.total_len);
            for (unsigned k = 0; ok && k < SMALL_SHARDS; k++) {
                intact[k][h.first_offset / RECORDS] |=
                    h.shard == small[k].shard && memcmp(h.stream_id, small[k].stream_id, 16) == 0;
            }
        }
    }
}

static const Sluice__StoreRestoreReply *begin_restore(struct world *w, bool read_only)
{
    find_intact_batches();
    uint8_t box[KEY_SHARE];
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.read_only = read_only;
    m.force = !read_only;
    CHECK(decode(unlock_backup(w, &m, box)).code == 0);
    const struct got *g = ask(w, 1, FRAME_STORE_RESTORE, &m);
    CHECK(g != NULL && g->kind == FRAME_STORE_RESTORE_REPLY);
    run_ms(w, 300);
    w->group = current_stream(w)->shards[0].group;
    return sluice__store_restore_reply__unpack(NULL, g->len, g->message);
}

static void fetch_report(struct world *w)
{
    const Sluice__StoreReply *r = describe_store(w);
    report.n = report.records = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        for (size_t k = 0; k < r->nodes[i]->n_damage; k++) {
            const Sluice__StoreDamage *d = r->nodes[i]->damage[k];
            if (strstr(d->problem, "at the restore") != NULL) {
                CHECK(report.n < REPORTS_MAX);
                report.v[report.n++] = d;
                report.records += d->to_offset - d->from_offset;
            }
        }
    }
}

static const Sluice__StoreDamage *find_report(const char *stream, uint32_t shard, uint64_t offset)
{
    for (size_t i = 0; i < report.n; i++) {
        const Sluice__StoreDamage *d = report.v[i];
        bool covers = offset == UINT64_MAX || (d->from_offset <= offset && offset < d->to_offset);
        if (strcmp(d->stream, stream) == 0 && d->shard == shard && !d->repaired && covers) {
            return d;
        }
    }
    return NULL;
}

static uint64_t restored_batches(struct world *w, const struct small_shard *s)
{
    const struct map_shard *m = cluster_map_shard(stream_named(w, s->stream), s->shard);
    return m != NULL ? m->origin.end / RECORDS : 0;
}

/* A restore does not read extents, so only a reader finds a changed bit in `unchecked`. */
static void check_outcome(struct world *w, const char *unchecked)
{
    uint64_t lost = 0;
    await_restored(w);
    fetch_report(w);
    for (struct small_shard *s = small; s < small + SMALL_SHARDS; s++) {
        for (uint64_t i = 0; i < restored_batches(w, s); i++) {
            const char *error = read_small(w, s, i);
            const Sluice__StoreDamage *d = find_report(s->stream, s->shard, i * RECORDS);
            if (error != NULL && d == NULL && unchecked != NULL) {
                CHECK(strstr(error, unchecked) != NULL);
                continue;
            }
            if ((error == NULL) != intact[s - small][i] || (error == NULL) != (d == NULL)) {
                fprintf(stderr, "%s/%u, batch %" PRIu64 ": intact %d, reported %d, read: %s\n",
                        s->stream, s->shard, i, intact[s - small][i], d != NULL, error);
                CHECK(!"exactly the records without an intact copy are lost and reported");
            }
            CHECK(error == NULL || strstr(error, "offsets ") != NULL);
            lost += error != NULL ? RECORDS : 0;
        }
    }
    CHECK(report.records == lost);
}

static uint64_t count_lost_metric(struct world *w)
{
    uint64_t sum = 0;
    for (unsigned node = 0; node < w->first; node++) {
        sum += metrics_of(w, node)->restore_lost_records_total;
    }
    return sum;
}

static bool starts_with(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

static void restore_without(struct world *w, const struct object_entry *o, enum damage_kind kind)
{
    const Sluice__StoreRestoreReply *r = begin_restore(w, false);
    check_outcome(w, kind == DAMAGE_FLIP && starts_with(o->name, STORE_EXTENTS) ? o->name : NULL);
    for (size_t i = 0; i < report.n; i++) {
        CHECK(strcmp(report.v[i]->object, o->name) == 0);
        CHECK((strstr(report.v[i]->problem, "missing") != NULL) == (kind == DAMAGE_DELETE));
    }
    CHECK(count_lost_metric(w) == report.records);
    CHECK(r->n_damage == 0 || (r->n_damage == 1 && strcmp(r->damage[0]->object, o->name) == 0));
    CHECK(r->n_damage == 1 || kind == DAMAGE_DELETE || strcmp(o->name, newest_point.name) != 0);
    /* Nothing shows that the newest point existed once it is deleted. */
    bool earlier = strcmp(o->name, newest_point.name) == 0;
    CHECK(r->n_damage == 0 || r->damage[0]->repaired == !earlier);
    for (struct small_shard *s = small; s < small + SMALL_SHARDS; s++) {
        CHECK(restored_batches(w, s) + (earlier ? 2 : 0) >= s->batches);
    }
    const Sluice__Item *item = access_small_item(w, 0);
    CHECK(item->value.len == 1);
    CHECK(item->value.data[0] == 2 || earlier || find_report("@app", 0, UINT64_MAX) != NULL);
    await_recovery_point(w);
}

STORY(each_object_is_lost_or_damaged_in_turn)
{
    build_small_store(w);
    lose_cluster(w);
    newest_point = tier.objects[list_objects(STORE_POINTS) - 1];
    for_each_damage(w, restore_without);
}

/* Returns the tail that has the last batch of "s". */
static struct object_entry find_last_piece(void)
{
    for (size_t i = list_objects(STORE_TAILS); i-- > 0;) {
        size_t len;
        const uint8_t *data = object_sim_read(tier.store, tier.objects[i].name, &len);
        if (memmem(data, len, small[0].stream_id, 16) != NULL) {
            return tier.objects[i];
        }
    }
    CHECK(!"a tail has batches of the stream");
    return tier.objects[0];
}

/* A changed key id or key version in a section looks like a key that has not arrived yet. */
STORY(any_byte_of_a_tail_can_be_damaged)
{
    build_small_store(w);
    uint8_t key[16];
    memcpy(key, w->nodes[0].node->map->keys->own->id, sizeof key);
    lose_cluster(w);
    const struct object_entry tail = find_last_piece();
    size_t len;
    uint8_t *data = object_sim_read(tier.store, tail.name, &len);
    for (size_t at = 0; at < len; at++) {
        bool in_key = at >= 17 && (memcmp(data + at - 17, key, sizeof key) == 0 ||
                                   (at + sizeof key <= len && !memcmp(data + at, key, sizeof key)));
        if ((in_key || at % 251 == 5) && fork_case(tail.name, (unsigned)at)) {
            data[at] ^= 0x40;
            restore_without(w, &tail, DAMAGE_FLIP);
            CHECK(report.records <= RECORDS);
            _exit(0);
        }
    }
}

static void delete_objects(const char *prefix)
{
    for (size_t i = 0, n = list_objects(prefix); i < n; i++) {
        CHECK(object_sim_delete(tier.store, tier.objects[i].name));
    }
}

STORY(without_any_tail_the_extents_are_restored)
{
    build_small_store(w);
    uint64_t version = access_small_item(w, 0)->version;
    lose_cluster(w);
    delete_objects(STORE_TAILS);
    begin_restore(w, false);
    check_outcome(w, NULL);
    CHECK(intact[0][0] && report.records > 0 && find_report("@app", 0, UINT64_MAX) != NULL);
    CHECK(access_small_item(w, 0)->version == 0 && access_small_item(w, 3)->version > version);
    await_recovery_point(w);
}

/* The report and the readers' errors outlast restarts, uploads and another restore. */
STORY(lost_records_stay_visible)
{
    build_small_store(w);
    lose_cluster(w);
    const struct object_entry tail = find_last_piece();
    damage_object(&tail, DAMAGE_DELETE);
    struct object_sim_stats before = *object_sim_stats(tier.store);
    begin_restore(w, true);
    check_outcome(w, NULL);
    CHECK(object_sim_stats(tier.store)->requests[OBJECT_PUT] == before.requests[OBJECT_PUT]);
    const uint64_t lost = report.records;
    const Sluice__StoreDamage *d = find_report("s", 0, small[0].batches * RECORDS - 1);
    char range[100];
    CHECK(d != NULL);
    snprintf(range, sizeof range, "offsets %" PRIu64 " to %" PRIu64, d->from_offset,
             d->to_offset - 1);
    for (unsigned i = 0; i < 2; i++) {
        lose_cluster(w);
        begin_restore(w, false);
        await_restored(w);
        await_released(w, small[0].batches * RECORDS);
        await_recovery_point(w);
        for (unsigned node = 0; node < 3; node++) {
            restart(w, node, SIM_CRASH_POWER);
        }
        check_outcome(w, NULL);
        const char *error = read_small(w, &small[0], small[0].batches - 1);
        CHECK(report.records == lost && strstr(error, range) && strstr(error, tail.name));
    }
}

/* They outnumber the restores that a lane runs at a time, and share the tails that it reads. */
STORY(many_shards_lose_their_sections)
{
    enum { SHARDS = 90 };
    backup_open(w);
    create_shards(w, 0, "many", SHARDS, 3);
    await_recovery_point(w);
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = (char *)"many";
    update.retention_hours = RETENTION_HOURS;
    const struct object_entry last = tier.objects[list_objects(STORE_TAILS) - 1];
    CHECK(decode(ask(w, 0, FRAME_STREAM_UPDATE, &update)).code == 0);
    run_ms(w, 500);
    await_recovery_point(w);
    lose_cluster(w);
    for (size_t i = list_objects(STORE_TAILS); strcmp(tier.objects[--i].name, last.name) > 0;) {
        damage_object(&tier.objects[i], DAMAGE_DELETE);
    }
    uint64_t gets = object_sim_stats(tier.store)->requests[OBJECT_GET];
    begin_restore(w, false);
    await_restored(w);
    fetch_report(w);
    CHECK(report.n == SHARDS && find_report("many", 0, UINT64_MAX) == NULL);
    CHECK(object_sim_stats(tier.store)->requests[OBJECT_GET] - gets < 4 * (uint64_t)SHARDS);
}

STORY(an_outage_loses_nothing)
{
    build_small_store(w);
    lose_cluster(w);
    const char *const prefixes[] = {STORE_TAILS, STORE_EXTENTS};
    for (unsigned i = 0; i < 4; i++) {
        if (fork_case(prefixes[i / 2], i)) {
            set_faults(&(struct object_sim_faults){
                .prefix = prefixes[i / 2], .deny = i % 2 == 0, .change_ppm = OBJECT_SIM_ALWAYS});
            begin_restore(w, false);
            run_ms(w, 3000);
            const Sluice__StoreReply *r = describe_store(w);
            bool named = false;
            for (size_t k = 0; k < r->n_nodes; k++) {
                named |= strstr(r->nodes[k]->error, prefixes[i / 2]) != NULL;
            }
            CHECK(r->backup->restoring_shards > 0 && named);
            set_faults(NULL);
            check_outcome(w, NULL);
            CHECK(report.n == 0);
            _exit(0);
        }
    }
}

/* Many objects are lost, the store fails now and then, and leaders change during the restore. */
STORY(many_objects_are_lost_at_random)
{
    const char *text = getenv("SEEDS");
    build_small_store(w);
    lose_cluster(w);
    for (unsigned seed = 1; seed <= (text != NULL ? strtoul(text, NULL, 10) : 12); seed++) {
        env_random_u64(w->env);
        if (!fork_case("seed", seed)) {
            continue;
        }
        uint64_t share = 2 + env_random_below(w->env, 4);
        for (size_t i = 0, n = list_objects(""); i < n; i++) {
            const struct object_entry *o = &tier.objects[i];
            bool is_tail = starts_with(o->name, STORE_TAILS);
            if ((is_tail || starts_with(o->name, STORE_EXTENTS)) &&
                env_random_below(w->env, share) == 0) {
                damage_object(o, env_random_below(w->env, is_tail ? DAMAGE_KINDS : DAMAGE_FLIP));
            }
        }
        begin_restore(w, false);
        set_faults(
            &(struct object_sim_faults){.delay_ns = {20 * MS, 100 * MS}, .fail_before_ppm = 50000});
        run_ms(w, env_random_below(w->env, 3000));
        restart(w, (unsigned)env_random_below(w->env, 3), SIM_CRASH_POWER);
        set_faults(NULL);
        check_outcome(w, NULL);
        await_recovery_point(w);
        _exit(0);
    }
}

/* ---- a copy of the bucket ---- */

struct bucket_copy {
    struct object_entry objects[500];
    uint8_t *data[500];
    size_t n;
};

static void copy_bucket(struct bucket_copy *copy)
{
    copy->n = object_sim_list(tier.store, "", copy->objects, ARRAY_LEN(copy->objects));
    CHECK(copy->n <= ARRAY_LEN(copy->objects));
    for (size_t i = 0; i < copy->n; i++) {
        size_t len;
        const uint8_t *data = object_sim_read(tier.store, copy->objects[i].name, &len);
        copy->data[i] = memcpy(xmalloc(len), data, len);
    }
}

static void use_directory(const struct bucket_copy *copy, const char *prefix)
{
    delete_objects(prefix);
    for (size_t i = 0; i < copy->n; i++) {
        const struct object_entry *o = &copy->objects[i];
        if (starts_with(o->name, prefix)) {
            object_sim_write(tier.store, o->name, copy->data[i], o->bytes);
        }
    }
}

STORY(directories_are_copied_in_any_order)
{
    static const char *const directories[] = {STORE_EXTENTS, STORE_TAILS, STORE_STATES,
                                              STORE_POINTS};
    static struct bucket_copy copies[ARRAY_LEN(directories)];
    build_small_store(w);
    uint64_t promised = small[0].batches;
    for (size_t i = 0; i < ARRAY_LEN(copies); i++) {
        copy_bucket(&copies[i]);
        put_small(w, &small[0], 10);
        put_small(w, &small[2], 1);
        run_ms(w, 2500);
    }
    lose_cluster(w);
    for (unsigned order = 0; order < 256; order++) {
        unsigned used = 0;
        for (unsigned i = 0; i < 4; i++) {
            used |= 1u << (order >> 2 * i & 3);
        }
        if (used == 15 && fork_case("order", order)) {
            for (unsigned i = 0; i < 4; i++) {
                use_directory(&copies[order >> 2 * i & 3], directories[i]);
            }
            use_directory(&copies[0], STORE_OWNERS);
            begin_restore(w, false);
            check_outcome(w, NULL);
            CHECK(restored_batches(w, &small[0]) >= promised && intact[0][promised - 1]);
            await_recovery_point(w);
            _exit(0);
        }
    }
}

STORY(a_store_of_level_14_loses_only_its_last_tail)
{
    tier.level = 14;
    build_small_store(w);
    CHECK(w->nodes[0].node->map->level == 14);
    const struct object_entry tail = find_last_piece();
    for (unsigned level = 14; level <= 15; level++) {
        if (fork_case("level", level)) {
            tier.level = level;
            lose_cluster(w);
            damage_object(&tail, DAMAGE_DELETE);
            restore_without(w, &tail, DAMAGE_DELETE);
            CHECK(find_report("s", 0, small[0].batches * RECORDS - 1) != NULL);
            for (unsigned node = 0; node < 3; node++) {
                const struct shard_losses *losses = shard_on(w, node)->state.losses;
                CHECK(level == 15 ? losses != NULL : losses == NULL || losses->local);
            }
            _exit(0);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_object_is_lost_or_damaged_in_turn),
        cmocka_unit_test(any_byte_of_a_tail_can_be_damaged),
        cmocka_unit_test(without_any_tail_the_extents_are_restored),
        cmocka_unit_test(lost_records_stay_visible),
        cmocka_unit_test(many_shards_lose_their_sections),
        cmocka_unit_test(an_outage_loses_nothing),
        cmocka_unit_test(many_objects_are_lost_at_random),
        cmocka_unit_test(directories_are_copied_in_any_order),
        cmocka_unit_test(a_store_of_level_14_loses_only_its_last_tail),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
