/* Restores of a cluster or a stream to an earlier point: no number is used twice, and no former
 * key returns. */
#include "server_restore_at_fixture.h"

#include "proto/util/calendar.h"
#include "server/state/accounts/freed_names.h"
#include "server/tiering/store/backup_point.h"
#include "server/tiering/store/store_config.h"

/* ---- timelines ---- */

struct moment {
    uint64_t at_ms;
    struct view view;
};

static struct moment write_and_mark(struct world *w, struct used_numbers *used)
{
    put_records(w, 12);
    note_numbers(w, used);
    return (struct moment){.at_ms = await_point(w), .view = view_records(w)};
}

static void return_to(struct world *w, struct moment to, bool whole, struct used_numbers *used)
{
    if (whole) {
        restore_cluster_at(w, to.at_ms);
    } else {
        restore_stream_at(w, to.at_ms);
    }
    check_numbers_are_new(w, used);
    CHECK(views_equal(view_records(w), to.view));
}

STORY(a_stream_moves_between_timelines_without_reusing_a_number)
{
    struct used_numbers used = {0};
    backup_open(w);
    struct moment early = write_and_mark(w, &used);
    split_shard(w);
    struct moment late = write_and_mark(w, &used);
    restore_stream_at(w, 0);
    check_numbers_are_new(w, &used);
    struct moment undeleted = write_and_mark(w, &used);
    return_to(w, early, false, &used);
    struct moment branch = write_and_mark(w, &used);
    run_ms(w, 5 * (uint64_t)HOUR_MS); /* the abandoned shards get tombstones */
    return_to(w, late, false, &used);
    return_to(w, undeleted, false, &used);
    return_to(w, branch, false, &used);
    /* The backup has the number of that restore, although it may lack the restored stream. */
    return_to(w, early, true, &used);
}

static uint64_t write_item(struct world *w)
{
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT, *writes = &write;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    write.key = write.value = (ProtobufCBinaryData){1, (uint8_t *)TEXT("k")};
    write.any = true;
    m.stream_id = ID(application_id(w));
    m.writes = &writes;
    m.get = &write.key;
    m.n_writes = m.n_get = 1;
    const struct got *g = ask_leader(w, FRAME_ITEMS, &m);
    return sluice__items_reply__unpack(NULL, g->len, g->message)->items[0]->version;
}

STORY(a_cluster_moves_between_timelines_without_reusing_a_number)
{
    struct used_numbers used = {0};
    backup_open(w);
    uint8_t id[16];
    memcpy(id, w->stream_id, sizeof id);
    create_stream(w, 0, "@app", 3);
    memcpy(w->stream_id, id, sizeof id);
    struct moment moments[4];
    moments[0] = write_and_mark(w, &used);
    moments[1] = write_and_mark(w, &used);
    for (unsigned i = 0; i < 3; i++) {
        uint64_t item = write_item(w), map = w->nodes[0].node->map->version;
        return_to(w, moments[i], true, &used);
        /* The margins cover whatever the abandoned timeline might have done later. */
        CHECK(write_item(w) > item + 1000000);
        CHECK(w->nodes[0].node->map->version > map + 1000000);
        moments[min_u64(i + 2, 3)] = write_and_mark(w, &used);
        run_ms(w, 3 * (uint64_t)HOUR_MS);
    }
    return_to(w, moments[3], false, &used);
}

STORY(a_stream_that_is_being_restored_survives_the_loss_of_its_cluster)
{
    struct used_numbers used = {0};
    backup_open(w);
    Sluice__StoreChange change = SLUICE__STORE_CHANGE__INIT;
    change.url = TEXT(STORE_URL);
    change.set_keep_deleted = change.set_recovery_window = true;
    change.recovery_window_hours = 24;
    ask_leader(w, FRAME_STORE_CHANGE, &change);
    struct moment before = write_and_mark(w, &used);
    delete_stream(w);
    run_ms(w, 5000); /* the catalog forgets it */
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_GET, .prefix = STORE_TAILS, .deny = true});
    const Sluice__StoreRestore m = stream_request(before.at_ms);
    CHECK(decode(ask(w, 1, FRAME_STORE_RESTORE, &m)).code == 0);
    run_ms(w, 5000);
    CHECK(describe_store(w)->backup->restoring_shards == 1);
    note_numbers(w, &used);
    lose_cluster(w);
    set_faults(NULL);
    const Sluice__StoreRestore newest = cluster_request(w, 0);
    run_restore(w, &newest);
    check_numbers_are_new(w, &used);
    CHECK(views_equal(view_records(w), before.view));
}

/* ---- the times of points ---- */

STORY(a_point_has_nothing_from_after_the_requested_time)
{
    uint64_t before_ms[4];
    backup_open(w);
    await_point(w);
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_LIST, .delay_ns = {700 * MS, 700 * MS}});
    for (unsigned i = 0; i < ARRAY_LEN(before_ms); i++) {
        run_ms(w, 900);
        before_ms[i] = env_wall_ms(w->env);
        run_ms(w, 10);
        create_stream(w, 0, (char[]){(char)('a' + i), '\0'}, 3);
    }
    set_faults(NULL);
    await_point(w);
    for (unsigned i = 0; i < ARRAY_LEN(before_ms); i++) {
        Sluice__StoreRestore m = cluster_request(w, before_ms[i]);
        m.dry_run = true;
        CHECK(run_restore(w, &m)->streams <= 1 + i);
    }
}

static void set_clocks(struct world *w, int64_t ahead_ms)
{
    for (unsigned node = 0; node < 3; node++) {
        sim_host_set_clock(w->nodes[node].host, ahead_ms, 0);
    }
    run_ms(w, 3000);
}

static struct moment write_and_request_point(struct world *w)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
    put_records(w, 2);
    const struct got *g = ask_leader(w, FRAME_STORE_CHANGE, &m);
    const Sluice__StoreReply *r = sluice__store_reply__unpack(NULL, g->len, g->message);
    return (struct moment){.at_ms = r->point->time_ms, .view = view_records(w)};
}

/* The log's time stalls until the corrected clocks have caught up. */
STORY(points_stay_distinct_after_the_clocks_are_set_back)
{
    backup_open(w);
    set_clocks(w, 10 * (int64_t)HOUR_MS);
    set_clocks(w, 0);
    const struct moment first = write_and_request_point(w), second = write_and_request_point(w);
    restore_stream_at(w, first.at_ms);
    CHECK(views_equal(view_records(w), first.view));
    restore_cluster_at(w, second.at_ms);
    CHECK(views_equal(view_records(w), second.view));
}

STORY(a_former_owners_wrong_clock_expires_no_later_point)
{
    backup_open(w);
    set_window(w, 2);
    const struct moment before = write_and_request_point(w);
    set_clocks(w, 20 * (int64_t)HOUR_MS);
    run_ms(w, HOUR_MS / 2);
    set_clocks(w, 0);
    restore_cluster_at(w, before.at_ms);
    run_ms(w, 3 * HOUR_MS / 2);
    set_window(w, 3); /* prunes now */
    set_window(w, 2);
    run_ms(w, 3000);
    CHECK(describe_store(w)->backup->oldest_point_ms > env_wall_ms(w->env));
    const struct moment after = write_and_request_point(w);
    restore_stream_at(w, after.at_ms);
    CHECK(views_equal(view_records(w), after.view));
}

/* ---- refusals ---- */

STORY(a_time_without_a_point_changes_nothing)
{
    backup_open(w);
    put_records(w, 2);
    uint64_t at_ms = await_point(w), future_ms = env_wall_ms(w->env) + 3600000;
    char oldest[CALENDAR_TEXT_MAX];
    calendar_format_iso_ms(oldest, describe_store(w)->backup->oldest_point_ms);
    Sluice__StoreRestore m = stream_request(at_ms);
    CHECK(is_refused(w, &m, SLUICE_E_EXISTS, "--as NAME") &&
          is_refused(w, &m, SLUICE_E_EXISTS, "--replace"));
    m.dry_run = true;
    CHECK(run_restore(w, &m)->ends[0]->end_offset == 2 * (uint64_t)RECORDS);
    m.stream_id = TEXT("00000000000000000000000000000000");
    CHECK(is_refused(w, &m, SLUICE_E_NOT_FOUND, "with that id"));
    delete_stream(w);
    m = stream_request(await_point(w));
    CHECK(is_refused(w, &m, SLUICE_E_NOT_FOUND, "has no stream s"));
    for (unsigned whole = 0; whole < 2; whole++) {
        if (whole) {
            lose_cluster(w);
            m = cluster_request(w, 0);
        }
        m.at_ms = 1000;
        CHECK(is_refused(w, &m, SLUICE_E_NOT_FOUND, oldest));
        m.at_ms = future_ms;
        CHECK(is_refused(w, &m, SLUICE_E_INVALID, oldest));
    }
    CHECK(list_objects(STORE_OWNERS "00000002") == 0 && find_stream(w, "s") == NULL);
}

STORY(a_cluster_at_an_earlier_level_refuses_a_time)
{
    tier.level = FEATURE_LEVEL_POINTS - 1;
    backup_open(w);
    put_records(w, 2);
    const Sluice__StoreRestore m = stream_request(await_point(w));
    delete_stream(w);
    CHECK(is_refused(w, &m, SLUICE_E_NOT_SUPPORTED, "") && find_stream(w, "s") == NULL);
    restore_stream_at(w, 0);
    CHECK(current_stream(w)->open[0]->shard == 10001);
}

STORY(a_point_that_lacks_an_object_replaces_no_stream)
{
    backup_open(w);
    put_records(w, 12);
    run_ms(w, 2000);
    put_records(w, 1);
    Sluice__StoreRestore m = stream_request(await_point(w));
    m.dry_run = true;
    run_restore(w, &m);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE); /* so that nothing is repaired */
    run_ms(w, 1000);
    CHECK(object_sim_delete(tier.store, object_with(0, false)));
    CHECK(is_refused(w, &m, SLUICE_E_REFUSED, STORE_EXTENTS));
    for (size_t n = list_objects(STORE_TAILS); n > 0; n--) {
        CHECK(object_sim_delete(tier.store, tier.objects[n - 1].name));
    }
    CHECK(is_refused(w, &m, SLUICE_E_REFUSED, STORE_TAILS));
}

static int try_create(struct world *w)
{
    uint8_t id[16];
    env_random(w->env, id, sizeof id);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    m.request_id = ID(id);
    return decode(ask(w, 2, FRAME_STREAM_CREATE, &m)).code;
}

STORY(a_client_cannot_take_the_name_during_a_replacement)
{
    backup_open(w);
    put_records(w, 2);
    Sluice__StoreRestore m = stream_request(await_point(w));
    struct view before = view_records(w);
    m.dry_run = true;
    run_restore(w, &m);
    run_ms(w, 15000); /* the operator confirms */
    CHECK(try_create(w) == SLUICE_E_EXISTS);
    delete_stream(w);
    CHECK(try_create(w) == SLUICE_E_EXISTS && find_stream(w, "s") == NULL);
    restore_stream_at(w, m.at_ms);
    CHECK(views_equal(view_records(w), before));
    delete_stream(w);
    CHECK(try_create(w) == SLUICE_E_OK); /* the restore has released the name */
    run_ms(w, 2000);

    run_restore(w, &m); /* this time no restore follows */
    delete_stream(w);
    run_ms(w, 10000);
    CHECK(try_create(w) == SLUICE_E_OK);
}

STORY(a_slow_store_delays_a_restore_beyond_its_request)
{
    backup_open(w);
    put_records(w, 2);
    uint64_t at_ms = await_point(w);
    struct view before = view_records(w);
    delete_stream(w);
    for (unsigned whole = 0; whole < 2; whole++) {
        if (whole) {
            lose_cluster(w);
        }
        Sluice__StoreRestore m = whole ? cluster_request(w, at_ms) : stream_request(at_ms);
        m.request_id = ID(passphrase_key);
        set_faults(&(struct object_sim_faults){
            .ops = 1u << OBJECT_GET, .prefix = STORE_POINTS, .delay_ns = {6000 * MS, 6000 * MS}});
        unsigned requests = 1;
        for (int code; (code = decode(ask(w, 1, FRAME_STORE_RESTORE, &m)).code) != 0; requests++) {
            CHECK(code == SLUICE_E_BUSY && requests < 20);
        }
        set_faults(NULL);
        run_ms(w, 3000);
        CHECK(requests > 1 && views_equal(view_records(w), before));
    }
}

/* ---- credentials and keys ---- */

static void change_access(struct world *w, Sluice__AccessChange__Kind kind, const char *user,
                          const char *key)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = kind;
    m.user = TEXT(user);
    m.access_key = TEXT(key);
    ask_leader(w, FRAME_ACCESS_CHANGE, &m);
}

static void change_connection(struct world *w, Sluice__ConnectionChange__Change change,
                              const char *name, const char *secret)
{
    Sluice__Connection connection = SLUICE__CONNECTION__INIT;
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    connection.name = TEXT(name);
    connection.kind = SLUICE__CONNECTION__KIND__POSTGRES;
    connection.address = TEXT("127.0.0.1:5432/db");
    connection.user = TEXT("writer");
    connection.secret = TEXT(secret);
    m.change = change;
    m.connection = &connection;
    ask_leader(w, FRAME_CONNECTION_CHANGE, &m);
}

static void set_trust(struct world *w, const char *operation, const char *user)
{
    char document[256];
    snprintf(document, sizeof document,
             "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":"
             "{\"AWS\":\"" ADMIN "%s\"},\"Action\":\"sts:AssumeRole\"}]}",
             user);
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.operation = TEXT(operation);
    m.role = TEXT("deploy");
    m.document = document;
    ask_leader(w, FRAME_IAM_CHANGE, &m);
}

static bool lists(const Sluice__StoreRestoreReply *r, const char *name, const char *key_id,
                  const char *change)
{
    for (size_t i = 0; i < r->n_revived; i++) {
        const Sluice__RevivedCredential *x = r->revived[i];
        if (strcmp(x->name, name) == 0 && strcmp(x->key_id, key_id) == 0) {
            return strcmp(x->change, change) == 0;
        }
    }
    return false;
}

STORY(revived_credentials_are_listed)
{
    backup_open(w);
    struct client *admin = dial(w, 0);
    const struct user ann = make_user(admin, "ann"), bob = make_user(admin, "bob"),
                      eve = make_user(admin, "eve");
    make_user(admin, "unchanged");
    change_connection(w, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "same", "first");
    change_connection(w, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "rotated", "first");
    set_trust(w, "CreateRole", "ann");
    uint64_t at_ms = await_point(w);
    set_trust(w, "UpdateAssumeRolePolicy", "unchanged");
    change_connection(w, SLUICE__CONNECTION_CHANGE__CHANGE__UPDATE, "rotated", "second");
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__KEY_DISABLE, "ann", ann.id);
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, "bob", "");
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__KEY_DELETE, "eve", eve.id);
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__USER_DELETE, "eve", "");
    make_user(admin, "eve");
    make_user(admin, "later");
    await_point(w);
    Sluice__StoreRestore m = cluster_request(w, at_ms);
    m.dry_run = true;
    const Sluice__StoreRestoreReply *replies[2] = {run_restore(w, &m)};
    replies[1] = restore_cluster_at(w, at_ms);
    for (size_t i = 0; i < ARRAY_LEN(replies); i++) {
        const Sluice__StoreRestoreReply *r = replies[i];
        CHECK(r->n_revived == 7 && r->revived_total == 7 && r->next_point->time_ms > at_ms);
        CHECK(lists(r, "rotated", "", "secret changed"));
        CHECK(lists(r, "deploy", "", "trust policy changed"));
        CHECK(lists(r, "ann", ann.id, "deactivated"));
        CHECK(lists(r, "bob", "", "deactivated") && lists(r, "bob", bob.id, "deactivated"));
        CHECK(lists(r, "eve", "", "deleted") && lists(r, "eve", eve.id, "deleted"));
    }
    CHECK(freed_names_find(w->nodes[0].node->map->access, ACCOUNT, "later") != 0);
}

STORY(a_restored_stream_grants_nothing_to_a_later_user_of_the_same_name)
{
    backup_open(w);
    struct client *admin = dial(w, 0);
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__USER_CREATE, "eve", "");
    make_user(admin, "ann");
    Sluice__ResourceChange policy = SLUICE__RESOURCE_CHANGE__INIT;
    Sluice__ConsumerRegister consumer = SLUICE__CONSUMER_REGISTER__INIT;
    policy.stream = consumer.stream = TEXT("s");
    policy.policy =
        TEXT("{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":"
             "{\"AWS\":[\"" ADMIN "ann\",\"" ADMIN "eve\"]},\"Action\":\"kinesis:GetRecords\","
             "\"Resource\":\"arn:aws:kinesis:us-east-1:" ACCOUNT ":stream/s\"}]}");
    consumer.name = TEXT("reader");
    ask_leader(w, FRAME_RESOURCE_CHANGE, &policy);
    ask_leader(w, FRAME_CONSUMER_REGISTER, &consumer);
    uint64_t at_ms = await_point(w);
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__USER_DELETE, "eve", "");
    change_access(w, SLUICE__ACCESS_CHANGE__KIND__USER_CREATE, "eve", "");
    restore_stream_at(w, at_ms);
    const struct map_stream *s = current_stream(w);
    CHECK(s->n_consumers == 1 && strstr(s->resource.policy, ADMIN "ann") != NULL);
    CHECK(strstr(s->resource.policy, ADMIN "eve") == NULL);

    /* The backup now forgets the deleted stream, so the point's own policy applies. */
    Sluice__StoreChange change = SLUICE__STORE_CHANGE__INIT;
    change.url = TEXT(STORE_URL);
    change.set_keep_deleted = change.set_recovery_window = true;
    change.recovery_window_hours = 24;
    ask_leader(w, FRAME_STORE_CHANGE, &change);
    delete_stream(w);
    const Sluice__StoreRestore m = stream_request(at_ms);
    CHECK(run_restore(w, &m)->earlier_access);
    CHECK(strstr(current_stream(w)->resource.policy, ADMIN "eve") == NULL);
}

/* T10 */
STORY(no_former_key_or_passphrase_returns)
{
    static const uint8_t former[CRYPT_KEY] = {8, 8};
    tier_open(w);
    set_passphrase(w, former);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__CREATE;
    m.external = true;
    ask_leader(w, FRAME_KEY_CHANGE, &m);
    run_ms(w, 500);
    const struct cluster_keys *keys = w->nodes[0].node->map->keys;
    char id[37];
    uint8_t box[KEY_SHARE], current[CRYPT_PUBLIC];
    key_id_text(keys->keys[keys->keys[0].own].id, id);
    box_for_cluster(w, "import", (const uint8_t[CRYPT_KEY]){3}, box);
    m = (Sluice__KeyChange)SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__IMPORT;
    m.key = id;
    m.material = (ProtobufCBinaryData){sizeof box, box};
    ask_leader(w, FRAME_KEY_CHANGE, &m);
    put_records(w, 3);
    uint64_t at_ms = await_point(w);
    struct view before = view_records(w);
    m.kind = SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL;
    m.force = true;
    m.material.len = 0;
    ask_leader(w, FRAME_KEY_CHANGE, &m);
    set_passphrase(w, passphrase_key);
    await_point(w);
    restore_cluster_at(w, at_ms);
    CHECK(views_equal(view_records(w), before));
    keys = w->nodes[0].node->map->keys;
    CHECK(keys->n_keys == 2 && keys->n_materials == keys->own->n_materials);
    struct store_config config = {0};
    store_config_update(&config, w->nodes[0].node->map);
    crypt_box_public(passphrase_key, current);
    CHECK(memcmp(config.m->backup_key.data, current, sizeof current) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stream_moves_between_timelines_without_reusing_a_number),
        cmocka_unit_test(a_cluster_moves_between_timelines_without_reusing_a_number),
        cmocka_unit_test(a_stream_that_is_being_restored_survives_the_loss_of_its_cluster),
        cmocka_unit_test(a_point_has_nothing_from_after_the_requested_time),
        cmocka_unit_test(points_stay_distinct_after_the_clocks_are_set_back),
        cmocka_unit_test(a_former_owners_wrong_clock_expires_no_later_point),
        cmocka_unit_test(a_time_without_a_point_changes_nothing),
        cmocka_unit_test(a_cluster_at_an_earlier_level_refuses_a_time),
        cmocka_unit_test(a_point_that_lacks_an_object_replaces_no_stream),
        cmocka_unit_test(a_client_cannot_take_the_name_during_a_replacement),
        cmocka_unit_test(a_slow_store_delays_a_restore_beyond_its_request),
        cmocka_unit_test(revived_credentials_are_listed),
        cmocka_unit_test(a_restored_stream_grants_nothing_to_a_later_user_of_the_same_name),
        cmocka_unit_test(no_former_key_or_passphrase_returns),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
