/* The verification of earlier restore points, and of those that were taken during a restore. */
#include "server_restore_at_fixture.h"

#include "proto/util/str.h"
#include "server/tiering/shard/tail.h"
#include "server/tiering/store/backup_point.h"
#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/tiering/verify/controller_verify_impl.h"
#undef node_up

static struct store_verifier *get_verifier(struct world *w)
{
    return w->nodes[controller_leader(w)].node->controller->store->verifier;
}

static const Sluice__StoreVerification *await_end(struct world *w)
{
    for (unsigned i = 0; get_verifier(w)->phase != VERIFY_IDLE; i++) {
        CHECK(i < 1000);
        run_ms(w, 100);
    }
    return describe_store(w)->verification;
}

static const Sluice__StoreVerification *verify_at(struct world *w, uint64_t at_ms)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__VERIFY;
    m.at_ms = at_ms;
    ask_leader(w, FRAME_STORE_CHANGE, &m);
    return await_end(w);
}

/* Runs the scheduled verification of an earlier point. */
static const Sluice__StoreVerification *sample_at(struct world *w, uint64_t at_ms)
{
    await_end(w);
    get_verifier(w)->earlier_ms = at_ms;
    for (unsigned i = 0; get_verifier(w)->earlier_ms != 0; i++) {
        CHECK(i < 100);
        run_ms(w, 100);
    }
    return await_end(w);
}

static void open_with_window(struct world *w, uint32_t hours)
{
    backup_open(w);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(STORE_URL);
    m.set_keep_deleted = m.set_recovery_window = true;
    m.recovery_window_hours = hours;
    ask_leader(w, FRAME_STORE_CHANGE, &m);
    put_records(w, 3);
}

static uint64_t count_damaged(struct world *w)
{
    return metrics_of(w, controller_leader(w))->store_damaged_total;
}

STORY(a_point_during_a_restore_needs_the_origin)
{
    char tail[OBJECT_NAME_MAX];
    open_with_window(w, 24);
    const Sluice__StoreRestore m = stream_request(await_point(w));
    delete_stream(w);
    run_ms(w, 5000); /* the catalog forgets it */
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_GET, .prefix = STORE_TAILS, .deny = true});
    CHECK(decode(ask(w, 1, FRAME_STORE_RESTORE, &m)).code == 0);
    run_ms(w, 5000);
    CHECK(describe_store(w)->backup->restoring_shards == 1);
    uint64_t during_ms = env_wall_ms(w->env);
    tail_name_format(&current_stream(w)->shards[0].origin.section, tail);
    run_ms(w, 2000);
    set_faults(&(struct object_sim_faults){0});
    await_point(w);
    Sluice__StoreRestore replace = stream_request(during_ms);
    replace.dry_run = true;
    run_restore(w, &replace);
    CHECK(verify_at(w, during_ms)->damaged == 0);

    CHECK(object_sim_delete(tier.store, tail));
    const Sluice__StoreVerification *v = verify_at(w, during_ms);
    CHECK(v->damaged == 1 && strcmp(v->damage[0]->object, tail) == 0);
    CHECK(v->lost_records == 3 * (uint64_t)RECORDS);
    CHECK(is_refused(w, &replace, SLUICE_E_REFUSED, tail));
}

STORY(a_time_in_the_future_selects_no_point)
{
    open_with_window(w, 24);
    await_point(w);
    CHECK(verify_at(w, env_wall_ms(w->env))->error[0] == '\0');
    CHECK(strstr(verify_at(w, env_wall_ms(w->env) + 60000)->error, "in the future") != NULL);
}

STORY(lost_earlier_points_are_reported_until_they_expire)
{
    char deleted[OBJECT_NAME_MAX], flipped[OBJECT_NAME_MAX];
    size_t len;
    open_with_window(w, 12);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    CHECK(sample_at(w, await_point(w))->damaged == 0 && count_damaged(w) == 0);
    CHECK(list_objects(STORE_POINTS) > 20);
    memcpy(deleted, tier.objects[10].name, sizeof deleted);
    memcpy(flipped, tier.objects[15].name, sizeof flipped);
    CHECK(object_sim_delete(tier.store, deleted));
    object_sim_read(tier.store, flipped, &len)[100] ^= 1;
    const Sluice__StoreVerification *v = sample_at(w, await_point(w));
    CHECK(v->damaged == 2 && v->repaired == 0 && count_damaged(w) == 2);
    CHECK(str_has_prefix(deleted, v->damage[0]->object));
    CHECK(strcmp(flipped, v->damage[1]->object) == 0);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    CHECK(count_damaged(w) > 2 && await_end(w)->damaged == 2);

    run_ms(w, 12 * (uint64_t)HOUR_MS);
    uint64_t before = count_damaged(w);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    v = await_end(w);
    CHECK(count_damaged(w) == before && (v == NULL || v->damaged == 0));
}

STORY(the_loss_of_the_oldest_points_is_counted)
{
    open_with_window(w, 24);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    await_end(w);
    CHECK(list_objects(STORE_POINTS) > 20 && count_damaged(w) == 0);
    for (size_t i = 0; i < 10; i++) {
        CHECK(object_sim_delete(tier.store, tier.objects[i].name));
    }
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    CHECK(count_damaged(w) == 1);
}

STORY(a_sampled_point_that_has_expired_is_no_failure)
{
    open_with_window(w, 0);
    uint64_t expired_ms = await_point(w);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    const Sluice__StoreVerification *v = sample_at(w, expired_ms);
    CHECK(v == NULL || v->error[0] == '\0');
    CHECK(count_damaged(w) == 0);
}

STORY(a_finished_restore_does_not_count_while_its_shard_is_unreported)
{
    open_with_window(w, 24);
    restore_stream_at(w, await_point(w));
    await_point(w);
    struct controller *c = w->nodes[controller_leader(w)].node->controller;
    actual_group(c, current_stream(w)->shards[0].group)->opened = false;
    Sluice__StoreReply reply = SLUICE__STORE_REPLY__INIT;
    Sluice__StoreBackupInfo info;
    store_reply_fill(c, &reply, &info);
    CHECK(info.restoring_shards == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_point_during_a_restore_needs_the_origin),
        cmocka_unit_test(a_time_in_the_future_selects_no_point),
        cmocka_unit_test(lost_earlier_points_are_reported_until_they_expire),
        cmocka_unit_test(the_loss_of_the_oldest_points_is_counted),
        cmocka_unit_test(a_sampled_point_that_has_expired_is_no_failure),
        cmocka_unit_test(a_finished_restore_does_not_count_while_its_shard_is_unreported)};
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
