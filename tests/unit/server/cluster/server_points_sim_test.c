/* Restore points and the recovery window, in a simulated cluster. SEEDS=n runs more seeds. */
#include "server_points_fixture.h"

#include "server/tiering/control/store_rounds.h"
#include "server/tiering/store/store_config.h"

#define KEY_CHANGE(name) SLUICE__KEY_CHANGE__KIND__##name

static void run_hours(struct world *w, uint64_t hours)
{
    run_ms(w, hours * HOUR_MS);
}

static struct backup_point get_point(size_t i)
{
    struct backup_point p;
    CHECK(i < list_objects(STORE_POINTS) && backup_point_parse(tier.objects[i].name, &p));
    return p;
}

static struct backup_point get_newest(void)
{
    return get_point(list_objects(STORE_POINTS) - 1);
}

static void trim_all(struct world *w)
{
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.force = true;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    m.to_end = true;
    CHECK(decode(ask(w, await_leader(w, NO_NODE), FRAME_STREAM_TRIM, &m)).code == 0);
}

static void delete_stream(struct world *w)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.force = true;
    m.name = (char *)"s";
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &m)).code == 0);
    run_ms(w, 5000);
}

static void set_keep_deleted(struct world *w, uint32_t hours)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_keep_deleted = true;
    m.keep_deleted_hours = hours;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
}

static void open_with_records(struct world *w, uint32_t window_hours)
{
    backup_open(w);
    set_window(w, window_hours);
    put_batches(w, 40, 100);
    await_released(w, end_offset());
    await_recovery_point(w);
}

static void run_checked(struct world *w, uint64_t hours)
{
    for (uint64_t i = 0; i < hours; i++) {
        run_hours(w, 1);
        check_all_points();
    }
}

/* ---- the window (T5, T6) ---- */

STORY(trimmed_records_stay_for_the_window_and_no_longer)
{
    open_with_records(w, 8);
    const uint64_t before_ms = get_newest().time_ms;
    const size_t extents = list_extents();
    trim_all(w);
    run_checked(w, 3);
    restart(w, controller_leader(w), SIM_CRASH_POWER);
    restart(w, await_leader(w, NO_NODE), SIM_CRASH_POWER);
    run_checked(w, 4);
    const struct backup_reader *r = &read_backup(w, passphrase_key, before_ms)->reader;
    CHECK(r->point.time_ms == before_ms && r->next.time_ms > before_ms);
    CHECK(r->catalog.table.v[0].first == 0 && r->catalog.table.v[0].end == end_offset());
    CHECK(list_extents() == extents);
    run_checked(w, 6);
    const struct test_reading *late = read_backup(w, passphrase_key, before_ms);
    CHECK(late->code == SLUICE_E_NOT_FOUND && late->reader.next.time_ms > before_ms);
    const Sluice__StoreBackupInfo *info = describe_store(w)->backup;
    uint64_t age_ms = env_wall_ms(w->env) - info->oldest_point_ms;
    CHECK(info->recovery_window_hours == 8 && age_ms >= 8 * HOUR_MS && age_ms < 10 * HOUR_MS);
    CHECK(list_extents() == 0);
}

STORY(a_window_of_zero_erases_a_deleted_stream)
{
    open_with_records(w, 100);
    set_keep_deleted(w, 0);
    delete_stream(w);
    run_checked(w, 5);
    CHECK(list_extents() > 0);
    set_window(w, 0);
    run_checked(w, 3);
    CHECK(list_extents() == 0 && check_all_points() < 20);
    run_ms(w, (backup_chain_rounds(FEATURE_LEVEL) + 60) * 1000);
    CHECK(list_objects(STORE_TAILS) == 0);
}

STORY(an_excluded_stream_keeps_its_objects_for_the_window)
{
    backup_open(w);
    set_window(w, 6);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__EXCLUDE);
    run_hours(w, 2); /* the oldest points lack the stream */
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__INCLUDE);
    put_batches(w, 40, 100);
    await_released(w, end_offset());
    await_recovery_point(w);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__EXCLUDE);
    run_ms(w, 2000);
    trim_all(w);
    restart(w, controller_leader(w), SIM_CRASH_POWER);
    run_checked(w, 12);
    CHECK(list_extents() == 0);
}

STORY(the_points_of_an_earlier_owner_outlive_a_restore)
{
    open_with_records(w, 8);
    const uint64_t before_ms = get_newest().time_ms;
    trim_all(w);
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    run_checked(w, 5);
    const struct backup_reader *r = &read_backup(w, passphrase_key, before_ms)->reader;
    CHECK(r->point.name.owner == 1 && r->newest.name.owner == 2 && list_extents() > 0);
    run_checked(w, 9);
    CHECK(get_point(0).name.owner == 2 && list_extents() == 0);
}

static void tune_tenfold(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->time_scale = 10;
}

static void set_interval(struct world *w, uint32_t interval_s)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.backup_interval_s = interval_s;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
}

STORY(m4_short_rounds_do_not_count_as_long_ones)
{
    tier.world = w;
    w->tune = tune_tenfold;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    set_passphrase(w, passphrase_key);
    set_interval(w, 10);
    run_ms(w, 60000); /* a sixth of an hour, in as many rounds as a whole hour normally has */
    const uint64_t oldest_ms = get_point(0).time_ms;
    set_interval(w, 60);
    for (unsigned node = 0; node < 3; node++) {
        sim_host_set_clock(w->nodes[node].host, 3600000, 0);
    }
    set_window(w, 1);
    run_ms(w, 20000);
    CHECK(get_point(0).time_ms == oldest_ms);
    run_ms(w, 380000);
    CHECK(get_point(0).time_ms > oldest_ms);
}

STORY(a_clock_that_jumps_ahead_takes_no_recent_point)
{
    open_with_records(w, 20);
    const struct backup_point oldest = get_point(0);
    for (unsigned node = 0; node < 3; node++) {
        sim_host_set_clock(w->nodes[node].host, 1000 * (int64_t)HOUR_MS, 0);
    }
    run_checked(w, 5);
    CHECK(get_newest().time_ms > oldest.time_ms + 1000 * (uint64_t)HOUR_MS);
    CHECK(get_point(0).time_ms == oldest.time_ms);
    run_checked(w, 7);
    CHECK(get_point(0).time_ms > oldest.time_ms);
}

STORY(nothing_else_is_deleted_while_points_cannot_be)
{
    open_with_records(w, 1);
    object_sim_set_faults(
        tier.store, controller_leader(w),
        &(struct object_sim_faults){.ops = 1u << OBJECT_DELETE, .drop_ppm = OBJECT_SIM_ALWAYS});
    CHECK(controller_leader(w) != leader(w));
    trim_all(w);
    run_checked(w, 6);
    CHECK(strstr(describe_store(w)->error, "still lists") != NULL && list_extents() > 0);
    set_faults(NULL);
    run_checked(w, 4);
    CHECK(describe_store(w)->error[0] == '\0' && list_extents() == 0);
}

static void restore_stream(struct world *w, uint64_t at_ms)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = (char *)STORE_URL;
    m.stream = (char *)"s";
    m.at_ms = at_ms;
    accept_restore(w, ask(w, 0, FRAME_STORE_RESTORE, &m));
}

static bool has_object_from(uint64_t offset)
{
    size_t n = list_extents();
    return n > 0 && ref_of(tier.objects[n - 1].name).from >= offset;
}

STORY(the_records_after_a_restored_point_stay_for_the_window_and_no_longer)
{
    open_with_records(w, 6);
    const uint64_t before_ms = get_newest().time_ms;
    put_batches(w, 40, 100);
    await_recovery_point(w);
    delete_stream(w);
    restore_stream(w, before_ms);
    await_restored(w);
    run_checked(w, 4);
    CHECK(tier.batches == 40 && has_object_from(end_offset()));
    run_checked(w, 6);
    CHECK(!has_object_from(end_offset()));
    check_all_readable(w, 0, 0);
}

STORY(a_restore_can_be_undone_by_a_later_point)
{
    open_with_records(w, 6);
    const uint64_t before_ms = get_newest().time_ms;
    put_batches(w, 40, 100);
    await_recovery_point(w);
    const uint64_t after_ms = get_newest().time_ms;
    delete_stream(w);
    restore_stream(w, before_ms);
    run_checked(w, 3);
    delete_stream(w);
    tier.batches = 80;
    restore_stream(w, after_ms);
    await_restored(w);
    run_checked(w, 9);
    CHECK(tier.batches == 80);
    check_all_readable(w, 0, 0);
}

/* The points that are taken meanwhile have only the origin, which expires long before them. */
STORY(a_slow_restore_keeps_the_tails_of_an_expired_point)
{
    backup_open(w);
    set_window(w, 2);
    set_keep_deleted(w, 0);
    put_batches(w, 2, 100);
    await_recovery_point(w);
    const uint64_t before_ms = get_newest().time_ms;
    delete_stream(w);
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_GET, .prefix = STORE_TAILS, .deny = true});
    restore_stream(w, before_ms);
    const uint64_t chain_rounds = backup_chain_rounds(FEATURE_LEVEL);
    run_ms(w, (chain_rounds + 60) * 600 + 4 * HOUR_MS); /* incomplete rounds take 0.5 to 0.6 s */
    CHECK(get_point(0).name.round > chain_rounds + 70);
    check_all_points();
    set_faults(NULL);
    await_restored(w);
    run_checked(w, 3);
    CHECK(tier.batches == 2);
    check_all_readable(w, 0, 0);
}

static void act_at_random(struct world *w)
{
    const struct object_sim_faults faults = {.fail_before_ppm = 30000,
                                             .fail_after_ppm = 30000,
                                             .drop_ppm = 30000,
                                             .ops = 1u << OBJECT_PUT | 1u << OBJECT_DELETE};
    open_with_records(w, (uint32_t)(w->seed * 3 % 4));
    set_faults(&faults);
    for (unsigned step = 0; step < 10; step++) {
        uint64_t action = env_random_below(w->env, 4);
        if (action == 0) {
            restart(w, controller_leader(w) % 3, SIM_CRASH_POWER);
        } else if (action == 1) {
            restart(w, await_leader(w, NO_NODE), SIM_CRASH_POWER);
        } else if (action == 2) {
            trim_all(w);
        }
        put_batches(w, 20, 100);
        run_checked(w, env_random_below(w->env, 2));
    }
    set_faults(NULL);
    await_recovery_point(w);
    delete_stream(w);
    run_checked(w, 2);
    restore_stream(w, 0);
    await_restored(w);
    run_checked(w, 2);
    set_keep_deleted(w, 0);
    delete_stream(w);
    run_checked(w, 8);
    CHECK(list_extents() == 0);
}

static void every_listed_point_has_its_objects(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 2); seed++) {
        if (!story_holds(act_at_random, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

/* ---- keys (T10) ---- */

static void change_key(struct world *w, Sluice__KeyChange *m, Sluice__KeyChange__Kind kind)
{
    m->kind = kind;
    CHECK(decode(ask(w, any_node(w), FRAME_KEY_CHANGE, m)).code == 0);
    run_ms(w, 500);
}

static unsigned count_states_opened_by(const uint8_t *secret)
{
    unsigned opened = 0;
    for (size_t i = 0, n = list_objects(STORE_STATES); i < n; i++) {
        struct object_request r = get_object(tier.objects[i].name);
        struct backup_state_header header;
        uint8_t root[CRYPT_KEY];
        CHECK(backup_state_read_header(r.data, r.len, &header) == NULL);
        opened += open_root(secret, header.box, root);
    }
    return opened;
}

STORY(an_earlier_point_has_neither_dropped_material_nor_the_old_passphrase)
{
    static const uint8_t other_passphrase[CRYPT_KEY] = {8, 8};
    uint8_t box[KEY_SHARE], id[16], blob[1 + KEYRING_BLOB], plain[1], public_key[CRYPT_PUBLIC];
    char id_text[37];
    open_with_records(w, 100);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.external = true;
    change_key(w, &m, KEY_CHANGE(CREATE));
    const struct cluster_keys *keys = w->nodes[0].node->map->keys;
    memcpy(id, keys->keys[keys->keys[0].own].id, sizeof id);
    key_id_text(id, id_text);
    box_for_cluster(w, "import", (const uint8_t[CRYPT_KEY]){3}, box);
    m.key = id_text;
    m.material = (ProtobufCBinaryData){sizeof box, box};
    change_key(w, &m, KEY_CHANGE(IMPORT));
    await_recovery_point(w);
    const uint64_t before_ms = get_newest().time_ms;
    const struct crypt_bytes none = crypt_text(""), data_key = {blob, sizeof blob};
    CHECK(keyring_encrypt(open_stored_keys(), w->env, id, none, crypt_text("k"), blob) == 0);
    CHECK(keyring_decrypt(open_stored_keys(), none, data_key, plain, NULL) == 0);

    m.material.len = 0;
    m.force = true;
    change_key(w, &m, KEY_CHANGE(DROP_MATERIAL));
    run_ms(w, 5000);
    CHECK(!describe_store(w)->backup->keys_pending && list_objects(STORE_STATES) == 2);
    CHECK(keyring_decrypt(open_stored_keys(), none, data_key, plain, NULL) != 0);
    check_all_points(); /* none of them has keys */

    set_passphrase(w, other_passphrase);
    run_ms(w, 2000);
    CHECK(count_states_opened_by(passphrase_key) == 0);
    CHECK(count_states_opened_by(other_passphrase) == 2);
    const struct test_reading *t = read_backup(w, other_passphrase, before_ms);
    CHECK(t->code == 0 && t->reader.point.time_ms == before_ms);
    const struct cluster_map *map = controller_machine_map(t->reader.machine);
    CHECK(cluster_keys_find(map->keys, id)->n_materials == 0);
    struct store_config config = {0};
    store_config_update(&config, map);
    crypt_box_public(other_passphrase, public_key);
    CHECK(memcmp(config.m->backup_key.data, public_key, sizeof public_key) == 0);
    check_section(&t->reader.catalog.table.v[0], keyring_make(map->keys, t->root));
}

/* ---- damage ---- */

STORY(a_reader_passes_over_damaged_states_and_points)
{
    open_with_records(w, 100);
    lose_cluster(w);
    const size_t n = list_objects(STORE_POINTS);
    const struct object_request point = get_object(tier.objects[n - 1].name);
    const struct object_request copy =
        get_object(tier.objects[list_objects(STORE_STATES) - 1].name);
    for (size_t at = 0; at < copy.len; at += 29) {
        copy.data[at] ^= 1;
        point.data[at % point.len] ^= 1;
        const struct test_reading *t = read_backup(w, passphrase_key, 0);
        CHECK(t->code == 0 && t->reader.n_skipped == 2);
        CHECK(t->reader.point.time_ms >= get_point(n - 2).time_ms);
        CHECK(strcmp(t->reader.skipped[1].name, point.name) == 0);
        copy.data[at] ^= 1;
        point.data[at % point.len] ^= 1;
    }
    set_faults(&(struct object_sim_faults){.prefix = point.name, .deny = true});
    CHECK(read_backup(w, passphrase_key, 0)->code == SLUICE_E_REFUSED);
    set_faults(NULL);
    while (list_objects(STORE_POINTS) > 0) {
        object_sim_delete(tier.store, tier.objects[0].name);
    }
    CHECK(read_backup(w, passphrase_key, 0)->code == 0);
}

/* A copy of the bucket has the later points, but still the earlier states. */
STORY(a_point_is_not_read_with_older_keys)
{
    open_with_records(w, 100);
    struct object_request old = get_object(tier.objects[list_objects(STORE_STATES) - 1].name);
    old.data = memcpy(xmalloc(old.len), old.data, old.len);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    change_key(w, &m, KEY_CHANGE(CREATE));
    const uint64_t changed_ms = env_wall_ms(w->env);
    run_ms(w, 3000);
    lose_cluster(w);
    while (list_objects(STORE_STATES) > 0) {
        object_sim_delete(tier.store, tier.objects[0].name);
    }
    CHECK(read_backup(w, passphrase_key, 0)->code == SLUICE_E_REFUSED);
    object_sim_write(tier.store, old.name, old.data, old.len);
    const struct test_reading *t = read_backup(w, passphrase_key, 0);
    CHECK(t->code == 0 && t->reader.n_skipped > 0 && t->reader.point.time_ms < changed_ms);
}

STORY(a_lost_copy_is_written_again_and_a_new_leader_passes_over_a_lost_point)
{
    open_with_records(w, 100);
    CHECK(list_objects(STORE_STATES) == 2 && object_sim_delete(tier.store, tier.objects[0].name));
    run_ms(w, 5500);
    CHECK(list_objects(STORE_STATES) == 2);
    delete_stream(w);
    unsigned node = controller_leader(w);
    node_down(w, node, SIM_CRASH_KILL);
    CHECK(object_sim_delete(tier.store, tier.objects[list_objects(STORE_POINTS) - 1].name));
    node_up(w, node);
    run_ms(w, 5000);
    await_recovery_point(w);
    CHECK(describe_store(w)->backup->n_deleted_streams == 1);
}

/* ---- rounds ---- */

static const Sluice__StoreBackupInfo *list_points(struct world *w, unsigned node, uint32_t max,
                                                  uint64_t from_ms, uint64_t to_ms)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.max_points = max;
    m.points_from_ms = from_ms;
    m.points_to_ms = to_ms;
    const struct got *g = ask(w, node, FRAME_STORE_DESCRIBE, &m);
    return decode(g).code == 0 ? sluice__store_reply__unpack(NULL, g->len, g->message)->backup
                               : NULL;
}

STORY(a_requested_point_is_listed_with_its_reason)
{
    backup_open(w);
    run_ms(w, 3000);
    const unsigned follower = (controller_leader(w) + 1) % 3;
    struct controller *c = w->nodes[controller_leader(w)].node->controller;
    const uint64_t asked_ms = env_wall_ms(w->env);
    uint64_t ticket = store_round_request(c, BACKUP_BEFORE_TRIM);
    struct backup_point p;
    CHECK(!store_round_reached(c, ticket, &p));
    for (unsigned i = 0; !store_round_reached(c, ticket, &p); i++) {
        CHECK(i < 60);
        run_ms(w, 10);
    }
    CHECK(p.time_ms >= asked_ms && p.complete);
    run_ms(w, 3000);
    set_faults(&(struct object_sim_faults){.delay_ns = {510 * MS, 520 * MS}});
    const Sluice__StoreBackupInfo *info = list_points(w, follower, 2, 0, p.time_ms);
    CHECK(info->n_points == 2 && info->more_points && info->points[1]->time_ms == p.time_ms);
    CHECK(strcmp(info->points[1]->reason, "before a trim") == 0);
    info = list_points(w, follower, 100, p.time_ms, 0);
    CHECK(!info->more_points && info->points[0]->time_ms == p.time_ms);
    CHECK(info->points[1]->reason[0] == '\0' && info->oldest_point_ms == get_point(0).time_ms);
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    CHECK(list_points(w, follower, 1, 0, 0) == NULL);
}

STORY(a_point_is_far_smaller_than_a_state)
{
    backup_open(w);
    create_shards(w, 0, "many", 100, 3);
    await_recovery_point(w);
    store_rounds_rewrite_states(w->nodes[controller_leader(w)].node->controller);
    run_ms(w, 2500);
    const uint64_t state_bytes = tier.objects[list_objects(STORE_STATES) - 1].bytes;
    const uint64_t point_bytes = tier.objects[list_objects(STORE_POINTS) - 1].bytes;
    CHECK(state_bytes > 100 * BACKUP_ENTRY_SIZE && point_bytes < state_bytes / 4);
}

/* T11 */
STORY(a_newer_point_fences_within_a_round)
{
    open_with_records(w, 0);
    struct backup_point p = get_newest();
    char name[OBJECT_NAME_MAX];
    p.name.round += 10;
    backup_point_format(&p, name);
    object_sim_write(tier.store, name, "x", 1);
    run_ms(w, 1500);
    CHECK(describe_store(w)->state == SLUICE__STORE_REPLY__STATE__FENCED);
    const size_t n = list_objects(STORE_POINTS);
    run_hours(w, 2);
    CHECK(list_objects(STORE_POINTS) == n);
}

/* ---- an upgrade ---- */

static void tune_earlier_release(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->test_features = FEATURE_LEVEL_POINTS - 1;
}

static void open_earlier_release(struct world *w)
{
    tier.world = w;
    w->tune = tune_earlier_release;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    set_passphrase(w, passphrase_key);
    put_batches(w, 40, 100);
    await_recovery_point(w);
    CHECK(list_objects(STORE_POINTS) == 0 && list_objects(STORE_STATES) <= 2);
    w->tune = tier_tune;
}

STORY(an_upgrade_continues_the_backup)
{
    open_earlier_release(w);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_recovery_window = true;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == SLUICE_E_NOT_SUPPORTED);
    for (unsigned node = 0; node < 3; node++) {
        CHECK(list_objects(STORE_POINTS) == 0);
        restart(w, node, SIM_CRASH_KILL);
        put_batches(w, 5, 100);
        await_recovery_point(w);
        const struct test_reading *t = read_backup(w, passphrase_key, 0);
        CHECK(t->code == 0 && t->reader.catalog.table.v[0].end == end_offset());
    }
    run_hours(w, 1);
    CHECK(check_all_points() > 0 && get_point(0).name.round > 10);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 55);
    check_all_readable(w, 0, 0);
}

STORY(a_store_of_the_earlier_release_is_restored)
{
    open_earlier_release(w);
    lose_cluster(w);
    CHECK(read_backup(w, passphrase_key, env_wall_ms(w->env))->code == SLUICE_E_NOT_FOUND);
    restore_cluster(w);
    await_recovery_point(w);
    CHECK(tier.batches == 40 && check_all_points() > 0);
    check_all_readable(w, 0, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(trimmed_records_stay_for_the_window_and_no_longer),
        cmocka_unit_test(a_window_of_zero_erases_a_deleted_stream),
        cmocka_unit_test(an_excluded_stream_keeps_its_objects_for_the_window),
        cmocka_unit_test(the_points_of_an_earlier_owner_outlive_a_restore),
        cmocka_unit_test(m4_short_rounds_do_not_count_as_long_ones),
        cmocka_unit_test(a_clock_that_jumps_ahead_takes_no_recent_point),
        cmocka_unit_test(nothing_else_is_deleted_while_points_cannot_be),
        cmocka_unit_test(the_records_after_a_restored_point_stay_for_the_window_and_no_longer),
        cmocka_unit_test(a_restore_can_be_undone_by_a_later_point),
        cmocka_unit_test(a_slow_restore_keeps_the_tails_of_an_expired_point),
        cmocka_unit_test(every_listed_point_has_its_objects),
        cmocka_unit_test(an_earlier_point_has_neither_dropped_material_nor_the_old_passphrase),
        cmocka_unit_test(a_reader_passes_over_damaged_states_and_points),
        cmocka_unit_test(a_point_is_not_read_with_older_keys),
        cmocka_unit_test(a_lost_copy_is_written_again_and_a_new_leader_passes_over_a_lost_point),
        cmocka_unit_test(a_requested_point_is_listed_with_its_reason),
        cmocka_unit_test(a_point_is_far_smaller_than_a_state),
        cmocka_unit_test(a_newer_point_fences_within_a_round),
        cmocka_unit_test(an_upgrade_continues_the_backup),
        cmocka_unit_test(a_store_of_the_earlier_release_is_restored),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
