/* The scrub finds missing and damaged extents and pages, repairs them if it can, and otherwise
 * reports them. No local record is released for a damaged extent. */
#include "server_backup_fixture.h"

#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/shard/tier_scrub.h"

static void set_local_hours(struct world *w, uint32_t hours)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_local_hours = true;
    m.local_hours = hours;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
}

static void flip_record(const char *name)
{
    size_t len;
    object_sim_read(tier.store, name, &len)[BATCH_HEADER_SIZE + 50] ^= 1;
}

static void start_pass(struct world *w, bool reads)
{
    struct shard_scrub *x = &leading_shard(w)->tier->scrub;
    x->due_ms = 1;
    x->read_due_ms = reads ? 1 : UINT64_MAX;
    x->reads_left = 0;
}

static void await_repairs(struct world *w, uint64_t n)
{
    for (unsigned i = 0; metrics_of(w, leader(w))->store_repairs_total < n; i++) {
        CHECK(i < 60);
        run_ms(w, 1000);
    }
}

static void fill_without_release(struct world *w)
{
    tier_open(w);
    set_local_hours(w, 90);
    put_batches(w, 100, 0);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    CHECK(leading_shard(w)->state.manifest.stored == end_offset());
}

static void release_and_read(struct world *w)
{
    set_local_hours(w, 1);
    await_released(w, end_offset());
    check_all_readable(w, 1, 0);
    CHECK(tier_scrub_count_damage(leading_shard(w)->lane) == 0);
}

STORY(local_records_are_written_again_under_the_same_names)
{
    fill_without_release(w);
    size_t objects = list_extents();
    CHECK(object_sim_delete(tier.store, object_with(0, false)));
    CHECK(object_sim_delete(tier.store, object_with(110, true)));
    flip_record(object_with(200, false));
    CHECK(object_sim_shorten(tier.store, object_with(end_offset() - 1, false), 100));
    start_pass(w, true);
    await_repairs(w, 4);
    CHECK(list_extents() == objects && leading_shard(w)->state.manifest.released == 0);
    release_and_read(w);
    CHECK(list_extents() == objects && metrics_of(w, leader(w))->store_repairs_total == 4);
}

STORY(beyond_its_share_a_pass_lists_the_extents)
{
    fill_without_release(w);
    CHECK(object_sim_delete(tier.store, object_with(0, false)));
    CHECK(object_sim_shorten(tier.store, object_with(200, false), 100));
    uint64_t verified = metrics_of(w, leader(w))->store_verified_bytes_total;
    start_pass(w, false);
    await_repairs(w, 2);
    run_ms(w, HOUR_MS);
    CHECK(leading_shard(w)->tier->scrub.end == 0);
    CHECK(metrics_of(w, leader(w))->store_verified_bytes_total == verified + 100);
}

STORY(a_store_that_forbids_overwriting_gets_new_objects)
{
    static char name[OBJECT_NAME_MAX];
    fill_without_release(w);
    snprintf(name, sizeof name, "%s", object_with(110, false));
    flip_record(name);
    set_faults(&(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = name, .deny = true});
    start_pass(w, true);
    await_repairs(w, 1);
    release_and_read(w);
}

STORY(a_page_that_lacks_an_extent_is_replaced_by_new_objects)
{
    fill_without_release(w);
    while (list_extents() > 0) {
        CHECK(object_sim_delete(tier.store, tier.objects[0].name));
    }
    start_pass(w, false);
    await_repairs(w, 1);
    release_and_read(w);
}

STORY(a_release_verifies_every_record)
{
    fill_without_release(w);
    flip_record(object_with(110, false));
    release_and_read(w);
    CHECK(metrics_of(w, leader(w))->store_repairs_total == 1);
}

STORY(a_pass_does_not_read_what_a_release_has_just_verified)
{
    tier_open(w);
    set_local_hours(w, 90);
    put_batches(w, 3, 0);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    set_local_hours(w, 1);
    await_released(w, end_offset());
    const struct lane_metrics *m = metrics_of(w, leader(w));
    uint64_t verified = m->store_verified_bytes_total, scrubbed = m->store_scrubbed_total;
    start_pass(w, true);
    run_ms(w, HOUR_MS);
    CHECK(m->store_scrubbed_total > scrubbed && m->store_verified_bytes_total == verified);
}

static void tune_level_14(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->test_features = 14;
}

STORY(below_level_15_no_replacement_is_written)
{
    tier.world = w;
    w->tune = tune_level_14;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    set_retention(w, RETENTION_HOURS);
    set_local_hours(w, 90);
    put_batches(w, 100, 0);
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    char name[OBJECT_NAME_MAX];
    size_t len;
    snprintf(name, sizeof name, "%s", object_with(110, false));
    CHECK(object_sim_delete(tier.store, name));
    start_pass(w, false);
    await_repairs(w, 1);
    release_and_read(w);
    CHECK(object_sim_read(tier.store, name, &len) == NULL);
}

STORY(every_page_of_released_records_is_rebuilt)
{
    tier_open(w);
    put_batches(w, 200, 20);
    await_released(w, end_offset());
    CHECK(leading_shard(w)->state.manifest.refs[0].level == 2);
    uint64_t repairs = 0;
    for (size_t i = 0; i < list_extents(); i++) {
        if (ref_of(tier.objects[i].name).level > 0) {
            CHECK(i % 2 == 0 ? object_sim_delete(tier.store, tier.objects[i].name)
                             : object_sim_shorten(tier.store, tier.objects[i].name, 30));
            start_pass(w, false);
            await_repairs(w, ++repairs);
        }
    }
    unsigned follower = (leader(w) + 1) % 3;
    restart(w, follower, SIM_CRASH_KILL);
    check_all_readable(w, follower, 0);
    for (uint64_t batch = 0; batch < tier.batches; batch += 13) {
        CHECK(position_at(w, follower, tier.times_ms[batch]).offset == batch * RECORDS);
    }
}

static size_t count_reported(struct world *w, const char *name)
{
    const Sluice__StoreReply *r = describe_store(w);
    const struct object_ref ref = ref_of(name);
    size_t n = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        for (size_t k = 0; k < r->nodes[i]->n_damage; k++, n++) {
            const Sluice__StoreDamage *d = r->nodes[i]->damage[k];
            CHECK(strcmp(d->object, name) == 0 && strcmp(d->stream, "s") == 0);
            CHECK(d->from_offset == ref.from && d->to_offset == ref.to);
        }
    }
    return n;
}

STORY(a_damaged_released_extent_is_reported_until_it_is_intact)
{
    char name[OBJECT_NAME_MAX];
    tier_open(w);
    put_batches(w, 100, 0);
    await_released(w, end_offset());
    run_ms(w, 2 * (uint64_t)HOUR_MS);
    snprintf(name, sizeof name, "%s", object_with(110, false));
    flip_record(name);
    start_pass(w, true);
    run_ms(w, 2 * (uint64_t)HOUR_MS);
    for (unsigned hour = 0; hour < 3; hour++) {
        CHECK(count_reported(w, name) == 1 && tier_scrub_count_damage(leading_shard(w)->lane) == 1);
        run_ms(w, HOUR_MS);
    }
    flip_record(name);
    run_ms(w, HOUR_MS);
    CHECK(count_reported(w, name) == 0 && tier_scrub_count_damage(leading_shard(w)->lane) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(local_records_are_written_again_under_the_same_names),
        cmocka_unit_test(beyond_its_share_a_pass_lists_the_extents),
        cmocka_unit_test(a_store_that_forbids_overwriting_gets_new_objects),
        cmocka_unit_test(a_page_that_lacks_an_extent_is_replaced_by_new_objects),
        cmocka_unit_test(a_release_verifies_every_record),
        cmocka_unit_test(a_pass_does_not_read_what_a_release_has_just_verified),
        cmocka_unit_test(below_level_15_no_replacement_is_written),
        cmocka_unit_test(every_page_of_released_records_is_rebuilt),
        cmocka_unit_test(a_damaged_released_extent_is_reported_until_it_is_intact)};
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
