/* Restores after lost objects and after earlier restores: what they keep, and what they report. */
#include "server_points_fixture.h"
#include "server_restore_at_fixture.h"

static void trim_all(struct world *w)
{
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.force = true;
    m.stream_id = ID(w->stream_id);
    m.to_end = true;
    ask_leader(w, FRAME_STREAM_TRIM, &m);
}

static void restore_newest(struct world *w)
{
    const Sluice__StoreRestore m = cluster_request(w, 0);
    run_restore(w, &m);
}

/* ---- holds ---- */

static void set_excluded(struct world *w, bool excluded)
{
    change_store(w, excluded ? SLUICE__STORE_CHANGE__CHANGE__EXCLUDE
                             : SLUICE__STORE_CHANGE__CHANGE__INCLUDE);
}

/* Returns the newest point once it is committed, and the newest state is of its round. */
static struct object_entry await_point_with_state(struct world *w)
{
    for (unsigned i = 0;; i++) {
        struct backup_state_name state;
        struct backup_point point;
        CHECK(backup_state_name_parse(tier.objects[list_objects(STORE_STATES) - 1].name, &state));
        const struct object_entry newest = tier.objects[list_objects(STORE_POINTS) - 1];
        CHECK(backup_point_parse(newest.name, &point));
        if (point.name.round == state.round &&
            describe_store(w)->backup->recovery_ms == point.time_ms) {
            return newest;
        }
        CHECK(i < 2000);
        run_ms(w, 50);
    }
}

/* The next leader reads the state instead, which has no holds. */
STORY(a_lost_newest_point_takes_no_objects_from_earlier_points)
{
    tier_open(w);
    set_excluded(w, true);
    set_passphrase(w, passphrase_key);
    set_window(w, 12);
    await_point(w);
    set_excluded(w, false);
    put_batches(w, 40, 100);
    await_released(w, end_offset());
    await_point(w);
    set_excluded(w, true);
    trim_all(w);
    run_ms(w, 3000);
    const struct object_entry newest = await_point_with_state(w);
    CHECK(object_sim_delete(tier.store, newest.name));
    restart(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, 6 * HOUR_MS);
    CHECK(list_extents() > 0);
    check_all_points();
    run_ms(w, 14 * HOUR_MS);
    CHECK(list_extents() == 0);
}

/* ---- a lost section ---- */

static void restore_without_section(struct world *w)
{
    char name[OBJECT_NAME_MAX];
    size_t len;
    await_point(w);
    lose_cluster(w);
    const struct backup_table *table = &read_backup(w, passphrase_key, 0)->reader.catalog.table;
    const struct tail_place place = backup_table_find(table, w->stream_id, 0)->section;
    tail_name_format(&place, name);
    object_sim_read(tier.store, name, &len)[place.position + place.len - 1] ^= 1;
    restore_newest(w);
}

static bool reports_problem(struct world *w, const char *text)
{
    const Sluice__StoreReply *r = describe_store(w);
    for (size_t i = 0; i < r->n_nodes; i++) {
        for (size_t k = 0; k < r->nodes[i]->n_damage; k++) {
            const Sluice__StoreDamage *d = r->nodes[i]->damage[k];
            if (strcmp(d->stream, "s") == 0 && strstr(d->problem, text) != NULL) {
                return true;
            }
        }
    }
    return false;
}

STORY(trimmed_records_that_return_are_reported)
{
    backup_open(w);
    put_records(w, 2);
    await_point(w);
    trim_all(w);
    restore_without_section(w);
    CHECK(find_ends(w, 0).first == 0);
    CHECK(reports_problem(w, "at the restore; trimmed records"));
}

static void check_trim_stays_undone(struct world *w, bool whole)
{
    backup_open(w);
    put_records(w, 2);
    const uint64_t at_ms = await_point(w);
    const struct view before = view_records(w);
    trim_all(w);
    await_point(w);
    if (whole) {
        restore_cluster_at(w, at_ms);
    } else {
        restore_stream_at(w, at_ms);
    }
    restore_without_section(w);
    CHECK(views_equal(view_records(w), before));
}

STORY(a_trim_that_a_streams_restore_has_undone_does_not_return)
{
    check_trim_stays_undone(w, false);
}

STORY(a_trim_that_a_clusters_restore_has_undone_does_not_return)
{
    check_trim_stays_undone(w, true);
}

/* ---- a node that does not reply ---- */

static bool has_unknown_losses(struct world *w, const char *stream)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.stream = TEXT(stream);
    const struct got *g = ask(w, any_node(w), FRAME_STORE_DESCRIBE, &m);
    const Sluice__StoreReply *r = sluice__store_reply__unpack(NULL, g->len, g->message);
    bool unknown = false;
    for (size_t i = 0; i < r->n_nodes; i++) {
        unknown |= strstr(r->nodes[i]->error, "what their restore has lost is unknown") != NULL;
    }
    return unknown;
}

STORY(the_losses_of_a_shard_are_unknown_if_no_replica_replies)
{
    backup_open(w);
    create_stream(w, 0, "single", 1);
    await_point(w);
    lose_cluster(w);
    restore_newest(w);
    CHECK(!has_unknown_losses(w, ""));
    node_down(w, find_stream(w, "single")->shards[0].replicas[0].node - 1, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(has_unknown_losses(w, "") && has_unknown_losses(w, "single"));
    CHECK(!has_unknown_losses(w, "s"));
}

/* ---- runs ---- */

static uint64_t reset_application(struct world *w)
{
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    m.stream_id = ID(application_id(w));
    const struct got *g = ask_leader(w, FRAME_APPLICATION_RESET, &m);
    return sluice__application_reply__unpack(NULL, g->len, g->message)->application->run;
}

/* A database's marker has the abandoned run, and would take its records for duplicates. */
STORY(a_reset_after_a_restore_uses_no_run_again)
{
    uint8_t id[16];
    backup_open(w);
    memcpy(id, w->stream_id, sizeof id);
    create_stream(w, 0, "@app", 3);
    memcpy(w->stream_id, id, sizeof id);
    put_records(w, 1);
    move_application(w);
    const uint64_t at_ms = await_point(w);
    uint64_t run = reset_application(w);
    for (unsigned i = 0; i < 2; i++) {
        await_point(w);
        restore_cluster_at(w, at_ms);
        const uint64_t abandoned = run;
        run = reset_application(w);
        CHECK(run > abandoned);
        move_application(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_newest_point_takes_no_objects_from_earlier_points),
        cmocka_unit_test(trimmed_records_that_return_are_reported),
        cmocka_unit_test(a_trim_that_a_streams_restore_has_undone_does_not_return),
        cmocka_unit_test(a_trim_that_a_clusters_restore_has_undone_does_not_return),
        cmocka_unit_test(the_losses_of_a_shard_are_unknown_if_no_replica_replies),
        cmocka_unit_test(a_reset_after_a_restore_uses_no_run_again),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
