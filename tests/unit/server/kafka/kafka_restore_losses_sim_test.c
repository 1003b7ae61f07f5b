/* A restore from a damaged store reports what it cannot know, and never takes another history's
 * records: after a lost section, in a copy whose leader changes, and in hidden streams. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include "server/shard/shard_losses.h"

static const struct map_stream *find_stream(struct world *w, const char *prefix)
{
    const struct cluster_map *map = w->nodes[any_node(w)].node->map;
    for (unsigned i = 0; i < map->n_streams; i++) {
        if (strncmp(cluster_map_at(map, i)->name, prefix, strlen(prefix)) == 0) {
            return cluster_map_at(map, i);
        }
    }
    return NULL;
}

/* Turns the world's requests to the stream's first shard. */
static const struct map_stream *select_stream(struct world *w, const char *prefix)
{
    const struct map_stream *s = find_stream(w, prefix);
    CHECK(s != NULL);
    memcpy(w->stream_id, s->id, sizeof s->id);
    w->group = s->shards->group;
    return s;
}

static void restore_at(struct world *w, uint64_t at_ms, bool read_only)
{
    uint8_t box[KEY_SHARE];
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    lose_cluster(w);
    m.read_only = read_only;
    m.force = !read_only;
    m.at_ms = at_ms;
    CHECK(decode(unlock_backup(w, &m, box)).code == 0);
    CHECK(decode(ask(w, 1, FRAME_STORE_RESTORE, &m)).code == 0);
    run_ms(w, 300);
    w->group = current_stream(w)->shards[0].group;
    await_restored(w);
}

/* A drill shows where the newest section of the world's shard is. */
static void damage_section(struct world *w)
{
    char name[OBJECT_NAME_MAX];
    size_t len;
    restore_at(w, 0, true);
    const struct tail_place place = current_stream(w)->shards[0].origin.section;
    tail_name_format(&place, name);
    object_sim_read(tier.store, name, &len)[place.position + place.len - 1] ^= 1;
}

/* Returns how many losses are reported to the CLI for a stream, and adds up their records. */
static unsigned count_losses(struct world *w, const char *stream, uint64_t *records)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.stream = TEXT(stream);
    const struct got *g = ask(w, any_node(w), FRAME_STORE_DESCRIBE, &m);
    const Sluice__StoreReply *r = sluice__store_reply__unpack(NULL, g->len, g->message);
    unsigned n = 0;
    *records = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        for (size_t k = 0; k < r->nodes[i]->n_damage; k++) {
            const Sluice__StoreDamage *d = r->nodes[i]->damage[k];
            if (!d->repaired && strstr(d->problem, "at the restore") != NULL) {
                n++;
                *records += d->to_offset - d->from_offset;
            }
        }
    }
    return n;
}

/* ---- a lost section ---- */

STORY(a_fence_that_began_in_a_lost_section_is_reported)
{
    uint8_t application[16];
    uint64_t records;
    backup_open(w);
    create_stream(w, 0, "@app", 3);
    memcpy(application, w->stream_id, sizeof application);
    select_stream(w, "s");
    await_recovery_point(w);
    Sluice__Fence m = SLUICE__FENCE__INIT;
    m.stream_id = m.source_id = (ProtobufCBinaryData){16, w->stream_id};
    m.application_id = (ProtobufCBinaryData){16, application};
    m.run = m.epoch = 1;
    struct client *c = dial(w, await_leader(w, NO_NODE));
    const struct got *g = client_await(c, client_send(c, FRAME_FENCE, &m, NULL, 0), 5000);
    CHECK(decode(g).code == 0);
    struct producer output = {.epoch = 1};
    memcpy(output.id, sluice__fence_reply__unpack(NULL, g->len, g->message)->producer_id.data, 16);
    CHECK(put(c, &output, 7, RECORDS).code == 0);
    await_recovery_point(w);
    damage_section(w);
    restore_at(w, 0, false);
    CHECK(dedupe_fences(leading_shard(w)->state.dedupe)->n == 0);
    CHECK(count_losses(w, "s", &records) == 1 && records == 0);
}

/* ---- a copy ---- */

/* Only reading the extent shows the damage, and the next leader does not read it again. */
STORY(a_copy_reports_the_losses_that_an_earlier_leader_found)
{
    size_t len;
    uint64_t records;
    tier_open(w);
    put_batches(w, 150, 30);
    await_released(w, 100);
    set_passphrase(w, passphrase_key); /* no tail has the released records */
    await_recovery_point(w);
    object_sim_read(tier.store, object_with(0, false), &len)[BATCH_HEADER_SIZE + 5] ^= 1;
    set_faults(
        &(struct object_sim_faults){.prefix = STORE_EXTENTS, .delay_ns = {80 * MS, 80 * MS}});
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = TEXT(STORE_URL);
    m.stream = TEXT("s");
    m.as_name = TEXT("c");
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == 0);
    run_ms(w, 100);
    select_stream(w, "c");
    unsigned node = 0;
    for (const struct shard *s;
         (s = shard_on(w, node % 3)) == NULL || !s->ready || s->state.next < 30 * (uint64_t)RECORDS;
         run_ms(w, 10)) {
        CHECK(++node < 6000);
    }
    CHECK(shard_on(w, node % 3)->state.restoring);
    node_down(w, node % 3, SIM_CRASH_POWER);
    for (unsigned i = 0; select_stream(w, "c")->status != STREAM_ACTIVE; i++) {
        CHECK(i < 400);
        run_ms(w, 250);
    }
    CHECK(count_losses(w, "c", &records) == 1 && records == RECORDS);
    CHECK(fetch(dial(w, await_leader(w, NO_NODE)), 0, 0).code == SLUICE_E_CORRUPT);
    check_all_readable(w, any_node(w), RECORDS);
}

/* ---- hidden streams ---- */

/* Deletes the objects after `after` that have batches of the world's stream. */
static void delete_batches(struct world *w, const char *prefix, const char *after)
{
    for (size_t i = 0, n = list_objects(prefix), len; i < n; i++) {
        const char *name = tier.objects[i].name;
        const uint8_t *data = object_sim_read(tier.store, name, &len);
        if (strcmp(name, after) > 0 && memmem(data, len, w->stream_id, 16) != NULL) {
            CHECK(object_sim_delete(tier.store, name));
        }
    }
}

STORY(the_losses_of_a_compacted_table_count_for_its_topic)
{
    uint64_t records;
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 0, 5, 10);
    await_records(c, 0, 10);
    await_recovery_point(w);
    select_stream(w, ">compact:");
    delete_batches(w, STORE_TAILS, "");
    delete_batches(w, STORE_EXTENTS, "");
    restore_at(w, 0, false);
    const struct shard_losses *losses = leading_shard(w)->state.losses;
    CHECK(losses != NULL && losses->v[losses->n - 1].to > 0);
    const uint64_t lost = losses->v[losses->n - 1].to - losses->v[losses->n - 1].from;
    CHECK(count_losses(w, "s", &records) > 0 && records >= lost);
}

static void put_events(struct world *w, unsigned batches, uint8_t content)
{
    for (struct client *c = dial(w, await_leader(w, NO_NODE)); batches > 0; batches--) {
        CHECK(
            decode(client_await(c, put_send(c, NULL, content, RECORDS, RECORD_BYTES), 5000)).code ==
            0);
    }
}

/* Returns the time of a point at which a log group has one batch. */
static uint64_t open_log_group(struct world *w)
{
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    Sluice__LogGroup group = SLUICE__LOG_GROUP__INIT;
    group.name = TEXT("g");
    m.change = SLUICE__LOG_GROUP_CHANGE__CHANGE__CREATE;
    m.group = &group;
    backup_open(w);
    CHECK(decode(ask(w, 0, FRAME_LOG_GROUP_CHANGE, &m)).code == 0);
    run_ms(w, 3000);
    select_stream(w, ">logs:");
    put_events(w, 1, 1);
    await_recovery_point(w);
    return describe_store(w)->backup->recovery_ms;
}

static void check_second_batch_is_lost(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    const struct got *g = client_await(c, fetch_send(c, RECORDS, 0), 5000);
    if (g->payload_len > 0) {
        fprintf(stderr, "it has events with the content %u\n", g->payload[g->payload_len - 1]);
    }
    CHECK(decode(g).code == SLUICE_E_CORRUPT);
}

STORY(a_log_group_gets_no_events_of_an_abandoned_history)
{
    uint64_t at_ms = open_log_group(w);
    put_events(w, 30, 2); /* enough for an extent */
    await_recovery_point(w);
    restore_at(w, at_ms, false);
    await_recovery_point(w);
    const struct object_entry last = tier.objects[list_objects(STORE_TAILS) - 1];
    put_events(w, 1, 3);
    await_recovery_point(w);
    lose_cluster(w);
    delete_batches(w, STORE_TAILS, last.name);
    for (size_t i = 0, n = list_objects(STORE_EXTENTS); i < n; i++) {
        const char *name = tier.objects[i].name;
        CHECK(ref_of(name).owner == 1 || object_sim_delete(tier.store, name));
    }
    restore_at(w, 0, false);
    check_second_batch_is_lost(w);
}

STORY(a_log_group_gets_no_section_of_an_abandoned_history)
{
    uint64_t at_ms = open_log_group(w);
    put_events(w, 1, 2);
    await_recovery_point(w);
    const struct object_entry last = tier.objects[list_objects(STORE_TAILS) - 1];
    restore_at(w, at_ms, false);
    put_events(w, 2, 3);
    await_recovery_point(w);
    lose_cluster(w);
    delete_batches(w, STORE_TAILS, last.name);
    restore_at(w, 0, false);
    check_second_batch_is_lost(w);
}

STORY(a_log_group_gets_no_events_of_a_later_history)
{
    uint64_t at_ms = open_log_group(w);
    put_events(w, 1, 2);
    await_recovery_point(w);
    uint64_t later_ms = describe_store(w)->backup->recovery_ms;
    restore_at(w, later_ms, true);
    char tail[OBJECT_NAME_MAX];
    tail_name_format(&current_stream(w)->shards[0].origin.section, tail);
    restore_at(w, at_ms, false);
    put_events(w, 30, 3);
    await_recovery_point(w);
    CHECK(object_sim_delete(tier.store, tail));
    restore_at(w, later_ms, false);
    check_second_batch_is_lost(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fence_that_began_in_a_lost_section_is_reported),
        cmocka_unit_test(a_copy_reports_the_losses_that_an_earlier_leader_found),
        cmocka_unit_test(the_losses_of_a_compacted_table_count_for_its_topic),
        cmocka_unit_test(a_log_group_gets_no_events_of_an_abandoned_history),
        cmocka_unit_test(a_log_group_gets_no_section_of_an_abandoned_history),
        cmocka_unit_test(a_log_group_gets_no_events_of_a_later_history),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
