/* The continuous backup and its restore, in a simulated cluster. SEEDS=n runs more seeds. */
#include "server_points_fixture.h"

#include "server/state/map/replica_count.h"

#define KEY_CHANGE(name) SLUICE__KEY_CHANGE__KIND__##name

static uint64_t count_batches_before(uint64_t time_ms)
{
    uint64_t n = 0;
    while (n < tier.batches && tier.times_ms[n] + 50 < time_ms) { /* acknowledged by then */
        n++;
    }
    return n;
}

static void check_closed_for_good(struct world *w, uint32_t child_above)
{
    const struct map_stream *s = current_stream(w);
    const struct map_shard *last = &s->shards[s->n_shards - 1];
    CHECK(s->n_open == 1 && s->open[0] == last && last->shard > child_above);
    CHECK(last->created_s > s->shards[0].created_s && s->status == STREAM_ACTIVE);
    struct client *c = dial(w, await_leader(w, NO_NODE));
    CHECK(put(c, NULL, 0, 1).code == SLUICE_E_CLOSED);
    struct answer beyond = fetch(c, end_offset() + 30, 0);
    CHECK(beyond.code == 0 && beyond.closed && beyond.next == end_offset() + 30);
    /* Its producers are not in the backup, so it must not deny a batch. */
    CHECK(resolve(c, &(struct producer){.id = {1}}, 0).outcome ==
          SLUICE__RESOLVE_REPLY__OUTCOME__UNKNOWN);
}

STORY(a_lost_cluster_is_restored_twice)
{
    backup_open(w);
    put_batches(w, 150, 100);
    await_released(w, 100);
    put_batches(w, 4, 700); /* pieces in several tails */
    await_recovery_point(w);
    uint64_t saved = tier.batches, version = w->nodes[0].node->map->version;
    set_faults(&(struct object_sim_faults){.deny = true});
    put_batches(w, 3, 10);
    lose_cluster(w);
    set_faults(NULL);
    restore_cluster(w);
    CHECK(tier.batches == saved && w->nodes[0].node->map->version > version);
    run_ms(w, 1000);
    check_closed_for_good(w, 10000);
    for (unsigned node = 0; node < 3; node++) {
        restart(w, node, SIM_CRASH_POWER);
        check_all_readable(w, node, 0);
    }
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    run_ms(w, 1000);
    CHECK(tier.batches == saved && describe_store(w)->owner == 3);
    check_closed_for_good(w, 20000);
    check_all_readable(w, 0, 0);
}

static void change_key(struct world *w, Sluice__KeyChange *m, Sluice__KeyChange__Kind kind)
{
    m->kind = kind;
    CHECK(decode(ask(w, any_node(w), FRAME_KEY_CHANGE, m)).code == 0);
}

/* T8, T9: the cluster is lost at any moment, after crashes, new keys and a store that fails and
 * lies. The restore has the same trouble. */
static void lost_at_any_moment(struct world *w)
{
    const struct object_sim_faults faults = {.fail_before_ppm = 20000,
                                             .fail_after_ppm = 20000,
                                             .late_ppm = 10000,
                                             .late_ns = {MS, 5000 * MS},
                                             .drop_ppm = 20000,
                                             .ops = 1u << OBJECT_PUT | 1u << OBJECT_DELETE};
    Sluice__KeyChange renew = SLUICE__KEY_CHANGE__INIT;
    renew.key = (char *)KEY_OWN_ALIAS;
    backup_open(w);
    await_recovery_point(w);
    set_faults(&faults);
    for (uint64_t steps = 2 + env_random_below(w->env, 5); steps > 0; steps--) {
        uint64_t action = env_random_below(w->env, 3);
        if (action == 0) {
            restart(w, (unsigned)env_random_below(w->env, 3), SIM_CRASH_POWER);
        } else if (action == 1) {
            renew.kind = KEY_CHANGE(RENEW);
            ask(w, 0, FRAME_KEY_CHANGE, &renew);
        }
        put_batches(w, 1 + (unsigned)env_random_below(w->env, 30), env_random_below(w->env, 200));
    }
    uint64_t reported_ms = describe_store(w)->backup->recovery_ms;
    uint64_t promised = count_batches_before(reported_ms);
    lose_cluster(w);
    set_faults(NULL);
    CHECK(accept_restore(w, request_restore(w, false))->recovery_ms >= reported_ms);
    CHECK(tier.batches >= promised);
    set_faults(&(struct object_sim_faults){
        .delay_ns = {50 * MS, 400 * MS}, .fail_before_ppm = 200000, .change_ppm = 200000});
    run_ms(w, env_random_below(w->env, 2000));
    restart(w, (unsigned)env_random_below(w->env, 3), SIM_CRASH_POWER);
    await_restored(w);
    set_faults(NULL);
    run_ms(w, 3000);
    check_all_readable(w, (unsigned)env_random_below(w->env, 3), 0);
}

static void the_recovery_point_holds_at_any_moment(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 6); seed++) {
        if (!story_holds(lost_at_any_moment, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

static bool reply_contains(const struct got *g, const char *text)
{
    return g != NULL && memmem(g->message, g->len, text, strlen(text)) != NULL;
}

static bool status_contains(struct world *w, const char *text)
{
    const Sluice__Empty m = SLUICE__EMPTY__INIT;
    return reply_contains(ask(w, any_node(w), FRAME_CLUSTER_STATUS, &m), text);
}

static void tune_growing(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->join = node > 0;
    snprintf(s->cluster, sizeof s->cluster, "%s", node > 0 ? "1=n1:4570,2=n2:4570,3=n3:4570" : "");
}

STORY(a_stream_restored_on_fewer_nodes_regains_its_replicas)
{
    backup_open(w);
    put_batches(w, 100, 50);
    await_recovery_point(w);
    node_down(w, 2, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[2].host);
    w->first = 2;
    lose_cluster(w);
    restore_cluster(w);
    CHECK(current_stream(w)->replicas == 2 && current_stream(w)->wanted_replicas == 3);

    w->tune = tune_growing;
    w->first = 3;
    node_up(w, 2);
    for (unsigned i = 0;
         current_stream(w)->replicas != 3 || replica_count_pending_shards(current_stream(w)) > 0;
         i++) {
        CHECK(i < 60);
        run_ms(w, 500);
    }
    CHECK(shard_on(w, 2) != NULL && await_agreement(w, 5000));
    check_all_readable(w, 2, 0);
}

STORY(a_truncated_state_is_refused_for_good)
{
    backup_open(w);
    await_recovery_point(w);
    lose_cluster(w);
    while (list_objects(STORE_STATES) > 1) {
        object_sim_delete(tier.store, tier.objects[0].name);
    }
    const struct object_entry state = tier.objects[0];
    for (size_t len = state.bytes - 1; len > 0; len /= 20) {
        CHECK(object_sim_shorten(tier.store, state.name, len));
        const struct got *g = request_restore(w, false);
        CHECK(decode(g).code == SLUICE_E_REFUSED && reply_contains(g, state.name));
    }
}

/* T4: an outage skips nothing, and a new leader continues where the log ends. */
STORY(an_unreachable_tail_stops_the_restore_until_it_is_back)
{
    backup_open(w);
    put_batches(w, 3, 1200);
    await_recovery_point(w);
    lose_cluster(w);
    static struct object_entry piece;
    for (size_t i = 0, n = list_objects(STORE_TAILS), seen = 0; i < n; i++) {
        if (tier.objects[i].bytes > (uint64_t)RECORDS * RECORD_BYTES && ++seen == 2) {
            piece = tier.objects[i];
        }
    }
    set_faults(&(struct object_sim_faults){.prefix = piece.name, .deny = true});
    accept_restore(w, request_restore(w, false));
    run_ms(w, 5000);
    unsigned first = NO_NODE;
    for (unsigned node = 0; node < 3; node++) {
        first = shard_on(w, node)->leading ? node : first;
        CHECK(shard_on(w, node)->state.next == RECORDS);
        CHECK(fetch(dial(w, node), 0, 0).code == SLUICE_E_NOT_READY);
    }
    CHECK(describe_store(w)->backup->restoring_shards == 1);
    const Sluice__StoreDescribe describe = SLUICE__STORE_DESCRIBE__INIT;
    CHECK(reply_contains(ask(w, 0, FRAME_STORE_DESCRIBE, &describe), "shard 0 of s: tails/"));
    CHECK(status_contains(w, "the backup starts when all shards are restored"));
    restart(w, first, SIM_CRASH_POWER);
    set_faults(NULL);
    await_restored(w);
    CHECK(!reply_contains(ask(w, 0, FRAME_STORE_DESCRIBE, &describe), "tails/"));
    CHECK(!status_contains(w, "backup"));
    CHECK(tier.batches == 3);
    check_all_readable(w, first, 0);
}

STORY(a_drill_finds_a_missing_extent_without_a_reader)
{
    backup_open(w);
    put_batches(w, 40, 0);
    await_released(w, end_offset());
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(object_sim_delete(tier.store, object_with(50, false)));
    accept_restore(w, request_restore(w, true));
    await_restored(w);
    run_ms(w, 12000);
    CHECK(metrics_of(w, leader(w))->store_damaged_total > 0);
}

/* Rewrites the newest point as if shard 0 had last been captured before it closed, and shard 2
 * after it had received seven records. */
static void remove_parent_end(struct world *w)
{
    const struct keyring *ring = open_stored_keys();
    const struct object_request r = get_object(tier.objects[list_objects(STORE_POINTS) - 1].name);
    struct backup_point_content p;
    CHECK(backup_point_decode(&r, ring, &p) == NULL && p.catalog.table.n == 3);
    p.catalog.table.v[0].closed = false;
    p.catalog.table.v[2].end = 7;
    struct out_buffer out;
    CHECK(backup_point_encode(r.name, p.machine, &p.catalog, p.keys_version, ring, w->env, &out) ==
          0);
    object_sim_write(tier.store, r.name, out.data, out.len);
}

/* T8 */
STORY(omitted_records_are_counted)
{
    backup_open(w);
    put_batches(w, 3, 10);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.name = (char *)"s";
    CHECK(decode(ask(w, 0, FRAME_STREAM_RESHARD, &split)).code == 0);
    run_ms(w, 3000);
    await_recovery_point(w);
    lose_cluster(w);
    remove_parent_end(w);
    const Sluice__StoreRestoreReply *r = restore_cluster(w);
    CHECK(r->omitted_records == 7 && !r->omitted_unknown && r->n_ends == 3);
    CHECK(r->ends[1]->omitted_records == 0 && r->ends[2]->omitted_records == 7);
    uint64_t counted = 0;
    for (unsigned node = 0; node < 3; node++) {
        counted += metrics_of(w, node)->restore_omitted_records_total;
    }
    CHECK(counted == 7);
}

static Sluice__ItemsReply *access_item(struct world *w, const char *value)
{
    const struct map_stream *app =
        cluster_map_stream(w->nodes[any_node(w)].node->map, "000000000000", "@app");
    uint8_t id[16];
    memcpy(id, app->id, sizeof id);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT, *writes[] = {&write};
    m.stream_id = (ProtobufCBinaryData){sizeof id, id};
    write.key = (ProtobufCBinaryData){1, (uint8_t *)"k"};
    write.value = (ProtobufCBinaryData){value != NULL ? strlen(value) : 0, (uint8_t *)value};
    write.any = true;
    m.writes = writes;
    m.n_writes = value != NULL;
    m.get = &write.key;
    m.n_get = 1;
    m.fresh = true;
    for (unsigned i = 0; i < 60; i++, run_ms(w, 200)) {
        const struct got *g = w->nodes[i % 3].node != NULL ? ask(w, i % 3, FRAME_ITEMS, &m) : NULL;
        if (g != NULL && decode(g).code == 0) {
            return sluice__items_reply__unpack(NULL, g->len, g->message);
        }
    }
    CHECK(!"the application replies");
    return NULL;
}

/* T9: a checkpoint must not pass the outputs in a stream whose backup is stuck. */
STORY(checkpoints_advance_only_in_complete_rounds)
{
    backup_open(w);
    uint8_t id[16];
    uint64_t group = w->group;
    memcpy(id, w->stream_id, sizeof id);
    create_stream(w, 0, "@app", 3);
    create_stream(w, 0, "target", 1);
    unsigned holder = leader(w);
    w->group = group;
    memcpy(w->stream_id, id, sizeof id);
    access_item(w, "old");
    await_recovery_point(w);
    node_down(w, holder, SIM_CRASH_KILL);
    run_ms(w, 5000);
    uint64_t stuck_ms = describe_store(w)->backup->recovery_ms;
    uint64_t lost_version = access_item(w, "new")->items[0]->version;
    put_batches(w, 5, 10);
    run_ms(w, 5000);
    const Sluice__StoreBackupInfo *info = describe_store(w)->backup;
    CHECK(info->recovery_ms == stuck_ms && strstr(info->error, "target") != NULL);
    lose_cluster(w);
    CHECK(restore_cluster(w)->recovery_ms == stuck_ms && tier.batches == 5);
    const Sluice__Item *item = access_item(w, NULL)->items[0];
    CHECK(item->value.len == 3 && memcmp(item->value.data, "old", 3) == 0);
    CHECK(access_item(w, "next")->items[0]->version > lost_version);
}

/* Returns the number of key materials in all states that the passphrase decrypts. */
static unsigned count_materials(const uint8_t *secret)
{
    unsigned materials = 0;
    for (size_t i = 0, n = list_objects(STORE_STATES); i < n; i++) {
        struct object_request r = {0};
        struct backup_state_header header;
        struct backup_catalog catalog;
        struct controller_machine *machine;
        uint8_t root[CRYPT_KEY];
        memcpy(r.name, tier.objects[i].name, sizeof r.name);
        r.data = object_sim_read(tier.store, r.name, &r.len);
        CHECK(backup_state_read_header(r.data, r.len, &header) == NULL);
        if (open_root(secret, header.box, root)) {
            CHECK(backup_state_decode(&r, root, NULL, &machine, &catalog) == NULL);
            const struct cluster_keys *keys = controller_machine_map(machine)->keys;
            materials += keys->n_materials - keys->own->n_materials + (secret != passphrase_key);
        }
    }
    return materials;
}

/* T10 */
STORY(dropped_material_and_an_old_passphrase_leave_the_store)
{
    static const uint8_t other_passphrase[CRYPT_KEY] = {8, 8};
    uint8_t box[KEY_SHARE];
    backup_open(w);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.external = true;
    change_key(w, &m, KEY_CHANGE(CREATE));
    run_ms(w, 500);
    const struct cluster_keys *keys = w->nodes[0].node->map->keys;
    char id[37];
    key_id_text(keys->keys[keys->keys[0].own].id, id);
    box_for_cluster(w, "import", (const uint8_t[CRYPT_KEY]){3}, box);
    m.key = id;
    m.material = (ProtobufCBinaryData){sizeof box, box};
    change_key(w, &m, KEY_CHANGE(IMPORT));
    await_recovery_point(w);
    lose_cluster(w);
    const struct object_sim_faults no_deletion = {.ops = 1u << OBJECT_DELETE, .deny = true};
    set_faults(&no_deletion);
    restore_cluster(w);
    m.material.len = 0;
    m.force = true;
    change_key(w, &m, KEY_CHANGE(DROP_MATERIAL));
    run_ms(w, 5000);
    CHECK(count_materials(passphrase_key) > 0 && describe_store(w)->backup->keys_pending);
    set_faults(NULL);
    run_ms(w, 5000);
    CHECK(count_materials(passphrase_key) == 0 && !describe_store(w)->backup->keys_pending);

    set_passphrase(w, other_passphrase);
    run_ms(w, 3000);
    uint8_t copy[CRYPT_KEY];
    memcpy(copy, passphrase_key, sizeof copy);
    CHECK(count_materials(other_passphrase) > 0 && count_materials(copy) == 0);
}

/* T5, T6 */
STORY(objects_are_deleted_only_after_the_backup_has_passed_them)
{
    backup_open(w);
    set_window(w, 0);
    set_retention(w, 24);
    put_batches(w, 40, 100);
    await_released(w, end_offset());
    await_recovery_point(w);
    size_t extents = list_extents();
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = STORE_POINTS, .deny = true});
    run_ms(w, 30 * (uint64_t)HOUR_MS);
    CHECK(leading_shard(w)->state.first == end_offset() && list_extents() == extents);
    set_faults(NULL);
    run_ms(w, 20 * (uint64_t)HOUR_MS);
    CHECK(list_extents() == 0 && list_objects(STORE_STATES) <= 2);
    run_ms(w, backup_chain_rounds(FEATURE_LEVEL) * 1000);
    CHECK(list_objects(STORE_TAILS) <= 4); /* an idle shard is written once per chain */
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 40 && leading_shard(w)->state.first == end_offset());
}

static int delete_stream(struct world *w)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.force = true;
    m.name = (char *)"s";
    return decode(ask(w, 0, FRAME_STREAM_DELETE, &m)).code;
}

static const struct got *request_stream(struct world *w, char *id)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = (char *)STORE_URL "/";
    m.stream = (char *)"s";
    m.stream_id = id != NULL ? id : m.stream_id;
    return ask(w, 0, FRAME_STORE_RESTORE, &m);
}

STORY(a_deleted_stream_is_restored_until_its_time_is_over)
{
    backup_open(w);
    put_batches(w, 60, 200);
    await_recovery_point(w);
    CHECK(decode(request_stream(w, NULL)).code == SLUICE_E_EXISTS);
    CHECK(delete_stream(w) == 0);
    run_ms(w, 20 * (uint64_t)HOUR_MS); /* its tails are now older than any other */
    restart(w, controller_leader(w), SIM_CRASH_POWER);
    run_ms(w, 3000);
    CHECK(describe_store(w)->backup->n_deleted_streams == 1);
    accept_restore(w, request_stream(w, NULL));
    await_restored(w);
    CHECK(tier.batches == 60 && describe_store(w)->backup->n_deleted_streams == 0);
    run_ms(w, 60 * (uint64_t)HOUR_MS); /* its tombstone would be due */
    check_closed_for_good(w, 0);
    CHECK(current_stream(w)->open[0]->shard == 1 &&
          current_stream(w)->open[0]->base == end_offset());
    check_all_readable(w, 1, 0);
    CHECK(delete_stream(w) == 0);
    run_ms(w, 80 * (uint64_t)HOUR_MS);
    CHECK(decode(request_stream(w, NULL)).code == SLUICE_E_NOT_FOUND && list_extents() == 0);
}

static void set_quotas(struct world *w, int64_t shards, int64_t stored_bytes)
{
    Sluice__QuotaValues set = SLUICE__QUOTA_VALUES__INIT;
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    set.shards = shards;
    set.stored_bytes = stored_bytes;
    m.scope = SLUICE__QUOTA_CHANGE__SCOPE__ACCOUNT;
    m.set = &set;
    CHECK(decode(ask(w, 0, FRAME_QUOTA_CHANGE, &m)).code == 0);
}

STORY(quotas_limit_a_restored_stream_and_return_with_a_cluster)
{
    backup_open(w);
    put_batches(w, 3, 200);
    await_released(w, end_offset());
    await_recovery_point(w);
    CHECK(delete_stream(w) == 0);
    run_ms(w, 3000);
    Sluice__StreamCreate other = SLUICE__STREAM_CREATE__INIT;
    other.name = (char *)"t";
    other.shards = 1;
    CHECK(decode(ask(w, 0, FRAME_STREAM_CREATE, &other)).code == 0);
    set_quotas(w, 1, 0);
    CHECK(decode(request_stream(w, NULL)).code == SLUICE_E_LIMIT);
    set_quotas(w, 2, 0);
    accept_restore(w, request_stream(w, NULL));
    await_restored(w);
    set_quotas(w, 1, 10);
    await_recovery_point(w);
    lose_cluster(w);
    restore_cluster(w);
    run_ms(w, 15000);
    CHECK(current_stream(w)->excess == EXCESS_OF_ACCOUNT); /* for records in the object store */
}

STORY(a_reused_name_does_not_hide_a_deleted_stream)
{
    backup_open(w);
    put_batches(w, 3, 200);
    await_recovery_point(w);
    uint8_t id[16];
    memcpy(id, w->stream_id, sizeof id);
    CHECK(delete_stream(w) == 0);
    run_ms(w, 3000);
    create_stream(w, 0, "s", 3);
    await_recovery_point(w);
    CHECK(delete_stream(w) == 0);
    run_ms(w, 3000);
    CHECK(decode(request_stream(w, NULL)).code == SLUICE_E_INVALID);
    const Sluice__StoreBackupInfo *info = describe_store(w)->backup;
    CHECK(info->n_deleted_streams == 2 && info->deleted_streams[0]->records == 0);
    CHECK(info->deleted_streams[1]->records == end_offset());
    memcpy(w->stream_id, id, sizeof id);
    accept_restore(w, request_stream(w, info->deleted_streams[1]->id));
    await_restored(w);
    CHECK(tier.batches == 3);
    check_all_readable(w, 1, 0);
}

/* T11 */
STORY(a_drill_writes_nothing_and_a_newer_state_fences)
{
    backup_open(w);
    put_batches(w, 30, 200);
    await_recovery_point(w);
    CHECK(decode(request_restore(w, false)).code == SLUICE_E_IN_USE);
    lose_cluster(w);
    struct object_sim_stats before = *object_sim_stats(tier.store);
    accept_restore(w, request_restore(w, true));
    await_restored(w);
    run_ms(w, 5 * (uint64_t)HOUR_MS);
    check_all_readable(w, 2, 0);
    const struct object_sim_stats *after = object_sim_stats(tier.store);
    CHECK(tier.batches == 30 && after->requests[OBJECT_PUT] == before.requests[OBJECT_PUT] &&
          after->requests[OBJECT_DELETE] == before.requests[OBJECT_DELETE]);

    lose_cluster(w);
    restore_cluster(w);
    await_recovery_point(w);
    struct backup_state_name name;
    char text[OBJECT_NAME_MAX];
    struct backup_point newest;
    CHECK(backup_point_parse(tier.objects[list_objects(STORE_POINTS) - 1].name, &newest));
    name = (struct backup_state_name){.owner = 2, .round = newest.name.round + 10};
    backup_state_name_format(&name, text);
    object_sim_write(tier.store, text, "x", 1);
    run_ms(w, 5500); /* points are checked in every round, and states in every fourth */
    size_t len;
    CHECK(describe_store(w)->state == SLUICE__STORE_REPLY__STATE__FENCED);
    CHECK(status_contains(w, "fenced from its object store"));
    CHECK(object_sim_read(tier.store, text, &len) != NULL);
}

/* Writes states or claims with the sequence numbers 0, stride, 2 * stride, ... */
static void write_old_objects(bool states, uint32_t owner, unsigned n, unsigned stride)
{
    for (unsigned i = 0; i < n; i++) {
        char name[OBJECT_NAME_MAX];
        snprintf(name, sizeof name, "owner/%08x-%016x-%016x", owner, i * stride, i);
        if (states) {
            backup_state_name_format(
                &(struct backup_state_name){.owner = owner, .round = i * stride, .attempt = i},
                name);
        }
        object_sim_write(tier.store, name, "x", 1);
    }
}

/* A replica of a bucket receives no deletions. */
STORY(a_restore_finds_the_newest_of_many_states_and_claims)
{
    backup_open(w);
    put_batches(w, 10, 100);
    await_recovery_point(w);
    lose_cluster(w);
    write_old_objects(false, 7, 2500, 1);
    write_old_objects(false, 8, 1, 1);
    write_old_objects(true, 0, 2500, 1);
    write_old_objects(true, 1, 2500, 0);
    restore_cluster(w);
    CHECK(tier.batches == 10 && describe_store(w)->owner == 9);
    write_old_objects(false, 9, 2500, 0);
    run_ms(w, 25000);
    CHECK(list_objects(STORE_STATES) <= 2 && list_objects("owner/00000009") <= 2);
    CHECK(describe_store(w)->error[0] == '\0');
}

/* T10 */
STORY(keys_are_pending_until_the_last_of_many_states_is_deleted)
{
    backup_open(w);
    await_recovery_point(w);
    write_old_objects(true, 0, 4000, 1);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    change_key(w, &m, KEY_CHANGE(CREATE));
    for (unsigned i = 0; i == 0 || describe_store(w)->backup->keys_pending; i++) {
        CHECK(i < 100);
        run_ms(w, 500);
    }
    CHECK(object_sim_list(tier.store, STORE_STATES, NULL, 0) <= 2);
}

/* T11 */
STORY(a_newer_state_after_many_old_ones_fences)
{
    backup_open(w);
    await_recovery_point(w);
    set_faults(&(struct object_sim_faults){.ops = 1u << OBJECT_DELETE, .deny = true});
    write_old_objects(true, 0, 1100, 1);
    write_old_objects(true, 1, 2, 1000);
    run_ms(w, 5000);
    CHECK(describe_store(w)->state == SLUICE__STORE_REPLY__STATE__FENCED);
}

STORY(a_cluster_in_use_inspects_no_foreign_store_with_its_own_access)
{
    backup_open(w);
    await_recovery_point(w);
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.dry_run = true;
    m.url = (char *)STORE_URL "/";
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == 0);
    m.url = (char *)"s3://bucket/foreign";
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == SLUICE_E_IN_USE);

    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = m.connection = (char *)"bucket";
    x.kind = SLUICE__CONNECTION__KIND__S3;
    x.address = (char *)"https://s3.example";
    x.user = (char *)"key";
    x.secret = (char *)"secret";
    Sluice__ConnectionChange connect = SLUICE__CONNECTION_CHANGE__INIT;
    connect.connection = &x;
    CHECK(decode(ask(w, 0, FRAME_CONNECTION_CHANGE, &connect)).code == 0);
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == 0);
}

static void on_stopped(void *env)
{
    env_stop(env);
}

/* T7 */
STORY(a_hanging_store_delays_no_put_and_no_shutdown)
{
    backup_open(w);
    uint64_t usual_ms = put_batches(w, 10, 100);
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    CHECK(put_batches(w, 30, 100) <= usual_ms + 10);
    for (unsigned i = 0; i < 3; i++) {
        node_stop(w->nodes[i].node, on_stopped, node_env(w->nodes[i].node));
        run_ms(w, 10000);
        CHECK(!sim_process_up(w->nodes[i].host) && w->nodes[i].exit_code == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_cluster_is_restored_twice),
        cmocka_unit_test(the_recovery_point_holds_at_any_moment),
        cmocka_unit_test(a_stream_restored_on_fewer_nodes_regains_its_replicas),
        cmocka_unit_test(a_truncated_state_is_refused_for_good),
        cmocka_unit_test(an_unreachable_tail_stops_the_restore_until_it_is_back),
        cmocka_unit_test(a_drill_finds_a_missing_extent_without_a_reader),
        cmocka_unit_test(omitted_records_are_counted),
        cmocka_unit_test(checkpoints_advance_only_in_complete_rounds),
        cmocka_unit_test(dropped_material_and_an_old_passphrase_leave_the_store),
        cmocka_unit_test(objects_are_deleted_only_after_the_backup_has_passed_them),
        cmocka_unit_test(a_deleted_stream_is_restored_until_its_time_is_over),
        cmocka_unit_test(quotas_limit_a_restored_stream_and_return_with_a_cluster),
        cmocka_unit_test(a_reused_name_does_not_hide_a_deleted_stream),
        cmocka_unit_test(a_drill_writes_nothing_and_a_newer_state_fences),
        cmocka_unit_test(a_restore_finds_the_newest_of_many_states_and_claims),
        cmocka_unit_test(keys_are_pending_until_the_last_of_many_states_is_deleted),
        cmocka_unit_test(a_newer_state_after_many_old_ones_fences),
        cmocka_unit_test(a_cluster_in_use_inspects_no_foreign_store_with_its_own_access),
        cmocka_unit_test(a_hanging_store_delays_no_put_and_no_shutdown),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
