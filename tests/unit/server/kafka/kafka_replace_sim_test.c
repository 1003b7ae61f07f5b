/* Restores that keep a stream's shards and offsets: replacements in place, and undeletions. */
#include "tests/unit/server/cluster/server_restore_at_fixture.h"
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include "server/state/restore/restore_image.h"
#include "server/tiering/store/rewind_list.h"

enum { DISCARDED = 1000000 }; /* the timestamp of records that a restore must remove */

static struct kafka_client *open_backed_up(struct world *w)
{
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    return c;
}

/* Reads partition 0 to its end. Returns true if the timestamps are `first` to `limit` - 1. */
static bool reads(struct kafka_client *c, int64_t offset, int64_t first, int64_t limit)
{
    for (int64_t i = 0, end = offset_for(c, 0, LATEST); offset < end; i++) {
        struct fetched f = fetch_at(c, 0, offset);
        CHECK(i < RETRIES_MAX && (f.error == 0 || f.error == RETRIABLE));
        for (size_t k = 0; k < f.n; k++) {
            CHECK(f.records[k].timestamp_ms == first++);
        }
        offset = f.next >= 0 ? f.next : offset;
        run_ms(c->w, f.next >= 0 ? 0 : 100);
    }
    return first == limit;
}

/* A reader that finishes any shard must find children that name it. */
static void check_lineage(struct world *w)
{
    const struct map_stream *s = current_stream(w);
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        CHECK(m->closed == (m->n_children > 0));
        for (unsigned i = 0; i < m->n_children; i++) {
            const struct map_shard *child = cluster_map_shard(s, m->children[i]);
            CHECK(child != NULL && (child->parents[0] == m->shard ||
                                    child->parents[child->n_parents - 1] == m->shard));
        }
    }
}

/* ---- readers and writers continue ---- */

STORY(a_replacement_keeps_later_shards_partitions_and_offsets)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    uint64_t point_ms = await_point(w);
    write_to(c, 0, numbered(10, 5));
    split_shard(w);
    write_to(c, 0, numbered(15, 5));
    write_to(c, 1, numbered(DISCARDED, 7));
    const Sluice__StoreRestoreReply *r = replace_stream_at(w, point_ms);
    CHECK(r->discarded_records == 17 && current_stream(w)->n_shards == 5);
    CHECK(metrics_of(w, controller_leader(w))->restore_discarded_records_total == 17);
    check_lineage(w);
    CHECK(offset_for(c, 0, LATEST) == 20 && offset_for(c, 1, LATEST) == 7);
    CHECK(reads(c, 0, 0, 10) && reads(c, 12, 0, 0) && fetch_at(c, 1, 0).n == 0);

    Sluice__StoreRestore undo = replace_request(r->undo_ms);
    undo.if_unchanged = true;
    CHECK(run_restore(w, &undo)->discarded_records == 0);
    CHECK(produce(c, numbered(20, 1))->base_offset == 20);
    CHECK(reads(c, 0, 0, 21) && fetch_at(c, 1, 0).n == 7);
    restore_cluster_at(w, await_point(w));
    CHECK(reads(kafka_dial(w, 0), 0, 0, 21));
}

STORY(an_idempotent_producer_continues_its_sequence)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, sequenced(numbered(0, 2), 7, 0));
    uint64_t point_ms = await_point(w);
    write_to(c, 0, sequenced(numbered(DISCARDED, 2), 7, 2));
    replace_stream_at(w, point_ms);
    write_to(c, 0, sequenced(numbered(2, 2), 7, 4));
    CHECK(reads(c, 0, 0, 4));
}

enum stage { MARKED, ROLLING, ROLLED, BACKED_UP, REPLACED, STAGES };

static bool has_reached(struct world *w, enum stage stage)
{
    struct node *leader = w->nodes[controller_leader(w)].node;
    const struct map_stream *s = cluster_map_stream_by_id(leader->map, w->stream_id);
    CHECK(s != NULL && s->status == STREAM_ACTIVE);
    switch (stage) {
    case MARKED:
        return s->replacing_below != 0;
    case ROLLING:
        return s->n_reshards > 0 && s->reshards->decided;
    case ROLLED:
        return s->replacing_below != 0 && s->n_reshards == 0 &&
               s->open[0]->shard >= s->replacing_below;
    case BACKED_UP:
        return rewind_list_find(leader->map, s->id, UINT64_MAX) != 0;
    default:
        return s->restored_below != 0;
    }
}

static struct {
    struct client *client;
    uint64_t request;
    Sluice__StoreRestore m;
} started;

static void start_until(struct world *w, const Sluice__StoreRestore *m, enum stage stage)
{
    started.m = *m;
    started.client = dial(w, controller_leader(w));
    started.request = client_send(started.client, FRAME_STORE_RESTORE, m, NULL, 0);
    for (unsigned ms = 0; !has_reached(w, stage); ms++) {
        CHECK(ms < 20000);
        const struct got *g = client_got(started.client, started.request);
        if (g != NULL && decode(g).code == SLUICE_E_BUSY) {
            started.request = client_send(started.client, FRAME_STORE_RESTORE, m, NULL, 0);
        }
        run_ms(w, 1);
    }
}

static void kill_controller_at_stage(struct world *w)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    Sluice__StoreRestore m = replace_request(await_point(w));
    split_shard(w);
    write_to(c, 0, numbered(10, 5));
    start_until(w, &m, (enum stage)(w->seed % STAGES));
    c = crash_node(w, controller_leader(w));
    run_ms(w, 8000);
    bool is_replaced = current_stream(w)->restored_below != 0;
    CHECK(current_stream(w)->replacing_below == 0 && reads(c, 0, 0, is_replaced ? 10 : 15));
    run_restore(w, &m);
    CHECK(produce(c, numbered(10, 1))->base_offset == 15);
    run_restore(w, &m); /* a repeated request has no second effect */
    CHECK(reads(c, 0, 0, 11) && reads(c, 13, 10, 11));
    check_lineage(w);
}

static void the_controller_is_killed_at_each_stage(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= STAGES; seed++) {
        assert_true(story_holds(kill_controller_at_stage, seed));
    }
}

STORY(expired_shards_are_linked_to_their_descendants)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    uint64_t point_ms = await_point(w);
    replace_stream_at(w, point_ms);
    split_shard(w);
    configure(dial(w, 0), CLEANUP(DELETE), NULL);
    run_ms(w, 2 * (uint64_t)HOUR_MS);
    CHECK(current_stream(w)->shards->shard == 2);
    replace_stream_at(w, point_ms);
    check_lineage(w);
    write_to(c, 0, numbered(10, 1));
    CHECK(current_stream(w)->shards->n_children == 2 && reads(c, 0, 0, 11));
}

STORY(a_point_of_an_abandoned_history_needs_a_deletion_and_a_jump)
{
    struct kafka_client *c = open_backed_up(w);
    uint64_t early_ms = await_point(w);
    split_shard(w);
    write_to(c, 0, numbered(0, 10));
    Sluice__StoreRestore m = replace_request(await_point(w));
    restore_cluster_at(w, early_ms);
    await_point(w);
    CHECK(is_refused(w, &m, SLUICE_E_EXISTS, "in place"));
    m.dry_run = true;
    const Sluice__StoreRestoreReply *r = run_restore(w, &m);
    CHECK(!r->in_place && r->offsets_jump);
    restore_stream_at(w, m.at_ms);
    CHECK(reads(kafka_dial(w, 0), 0, 0, 10));
}

/* ---- nothing is discarded unasked ---- */

STORY(an_undo_refuses_to_discard_records)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    Sluice__StoreRestore m = replace_request(await_point(w));
    m.if_unchanged = true;
    CHECK(delete_before(c, 10) == 0);
    start_until(w, &m, MARKED);
    write_to(c, 0, numbered(10, 1)); /* after the first check */
    run_ms(w, 12000);
    CHECK(current_stream(w)->restored_below + current_stream(w)->replacing_below == 0);
    CHECK(is_refused(w, &m, SLUICE_E_REFUSED, "--as NAME"));
    CHECK(current_stream(w)->n_shards == 2 && reads(c, 10, 10, 11));
    w->group = current_stream(w)->open[0]->group;
    CHECK(leading_shard(w)->state.settings.retention_hours == RETENTION_HOURS);
}

STORY(the_cut_waits_for_neither_the_verification_nor_the_backup)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    Sluice__StoreRestore m = replace_request(await_point(w)), preview = replace_request(m.at_ms);
    write_to(c, 0, numbered(DISCARDED, 5));
    set_faults(
        &(struct object_sim_faults){.prefix = STORE_TAILS, .delay_ns = {500 * MS, 500 * MS}});
    preview.dry_run = preview.skip_waits = true;
    const uint64_t began_ms = env_wall_ms(w->env);
    CHECK(decode(ask(w, 1, FRAME_STORE_RESTORE, &preview)).code == 0);
    client_send(dial(w, 1), FRAME_STORE_RESTORE, &m, NULL, 0);
    run_ms(w, 700);
    const uint64_t kept_ms = env_wall_ms(w->env);
    CHECK(kept_ms - began_ms < 1000);
    write_to(c, 0, numbered(10, 1));
    const Sluice__StoreRestoreReply *r = run_restore(w, &m);
    CHECK(r->discarded_records == 5 && r->cut_ms > began_ms && r->cut_ms <= kept_ms);
    CHECK(reads(c, 0, 0, 11));
}

STORY(an_interrupted_command_replaces_nothing)
{
    struct kafka_client *c = open_backed_up(w);
    const Sluice__StoreRestore m = replace_request(await_point(w));
    write_to(c, 0, numbered(0, 10));
    start_until(w, &m, MARKED);
    env_conn_close(&started.client->conn);
    run_ms(w, 25000);
    CHECK(current_stream(w)->replacing_below == 0 && reads(c, 0, 0, 10));
}

STORY(another_request_does_not_restart_a_replacement)
{
    struct kafka_client *c = open_backed_up(w);
    Sluice__StoreRestore m = replace_request(await_point(w)), dry_run = replace_request(m.at_ms);
    write_to(c, 0, numbered(0, 10));
    dry_run.dry_run = true;
    CHECK(run_restore(w, &dry_run)->discarded_records == 10);
    CHECK(decode(ask(w, 1, FRAME_STORE_RESTORE, &m)).code == SLUICE_E_BUSY);
    client_send(dial(w, 0), FRAME_STORE_RESTORE, &dry_run, NULL, 0);
    run_ms(w, 2000);
    run_restore(w, &m);
    CHECK(current_stream(w)->n_shards == 2);
}

STORY(a_retention_that_was_raised_since_the_point_stays)
{
    open_backed_up(w);
    uint64_t point_ms = await_point(w);
    set_retention(w, RETENTION_HOURS + 1);
    replace_stream_at(w, point_ms);
    CHECK(current_stream(w)->settings.retention_hours == RETENTION_HOURS + 1);
}

STORY(a_failing_store_leaves_the_stream_writable_and_whole)
{
    struct kafka_client *c = open_backed_up(w);
    const Sluice__StoreRestore m = replace_request(await_point(w));
    write_to(c, 0, numbered(0, 10));
    start_until(w, &m, MARKED);
    set_faults(&(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .deny = true});
    run_ms(w, 3000);
    write_to(c, 0, numbered(10, 1));
    run_ms(w, 45000);
    CHECK(current_stream(w)->replacing_below == 0 && reads(c, 0, 0, 11));
}

/* ---- earlier work cannot change the result ---- */

static int send_to_leader(struct world *w, const struct map_shard *m, uint8_t kind, const void *q)
{
    w->group = m->group;
    return decode(ask(w, await_leader(w, NO_NODE), kind, q)).code;
}

/* Delays the round that the replacement waits for, once its shards have been rolled. */
static void hold_replacement(struct world *w, uint64_t point_ms)
{
    const Sluice__StoreRestore m = replace_request(point_ms);
    start_until(w, &m, ROLLED);
    set_faults(&(struct object_sim_faults){
        .ops = 1u << OBJECT_PUT, .prefix = STORE_POINTS, .delay_ns = {2500 * MS, 2500 * MS}});
}

static void finish_replacement(struct world *w)
{
    CHECK(decode(client_await(started.client, started.request, 30000)).code == SLUICE_E_BUSY);
    run_restore(w, &started.m);
    run_ms(w, 5000);
}

STORY(the_former_retention_spares_the_new_shards)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    uint64_t point_ms = await_point(w);
    topic_retention_ms = RETENTION_MIN_MS;
    configure(dial(w, 0), CLEANUP(DELETE), NULL);
    hold_replacement(w, point_ms);
    write_to(c, 0, numbered(10, 1));
    finish_replacement(w);
    CHECK(offset_for(c, 0, EARLIEST) == 0 && reads(c, 0, 0, 11));
}

STORY(a_table_returns_with_its_copy_and_refuses_earlier_trims)
{
    struct kafka_client *c = open_backed_up(w);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    write_keys(c, 0, 0, 10, 8);
    write_keys(c, 0, 0, 10, 8);
    await_records(c, 0, 10);
    uint64_t point_ms = await_point(w);
    int64_t table[KEYS];
    memcpy(table, model->table, sizeof table);
    write_keys(c, 0, 5, 10, 8);
    await_records(c, 0, 15);
    uint8_t copy_id[16];
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    Sluice__Compaction copy_trim = SLUICE__COMPACTION__INIT;
    trim.stream_id = ID(w->stream_id);
    trim.to_end = trim.compacted = true;
    trim.group = current_stream(w)->shards->group;
    copy_trim.stream_id = ID(memcpy(copy_id, copy_stream(w)->id, sizeof copy_id));
    copy_trim.group = copy_stream(w)->shards->group;

    hold_replacement(w, point_ms);
    memcpy(model->table, table, sizeof table);
    write_keys(c, 0, 9, 2, 8);
    finish_replacement(w);
    set_faults(NULL);
    CHECK(send_to_leader(w, current_stream(w)->shards, FRAME_STREAM_TRIM, &trim) ==
          SLUICE_E_REFUSED);
    CHECK(send_to_leader(w, copy_stream(w)->shards, FRAME_COMPACTION, &copy_trim) ==
          SLUICE_E_REFUSED);
    await_records(c, 0, 11);
}

/* A replacement without a request waits for the next one, while the backup and compaction go on. */
STORY(a_compactor_spares_the_shards_that_outlive_its_copy)
{
    struct kafka_client *c = open_backed_up(w);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    Sluice__StoreRestore m = replace_request(await_point(w));
    start_until(w, &m, ROLLED);
    set_faults(&(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .deny = true});
    write_keys(c, 0, 0, 10, 8);
    CHECK(decode(client_await(started.client, started.request, 30000)).code == SLUICE_E_BUSY);
    set_faults(NULL);
    run_ms(w, 9000);
    CHECK(await_compactor(w)->manifest.partitions->end == 10);
    run_restore(w, &m);
    CHECK(check_table(c, 0) == 10);
}

STORY(a_copy_that_a_replacement_removed_does_not_return)
{
    struct kafka_client *c = open_backed_up(w);
    write_keys(c, 0, 0, 10, 8);
    write_keys(c, 0, 0, 10, 8);
    uint64_t point_ms = await_point(w);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    await_records(c, 0, 10);
    replace_stream_at(w, point_ms);
    CHECK(copy_stream(w) == NULL && check_table(c, 0) == 20);
    restore_stream_at(w, 0);
    CHECK(copy_stream(w) == NULL && check_table(c, 0) == 20);
}

/* ---- undeletions ---- */

static bool undelete_jumps(struct world *w, uint64_t at_ms, int64_t former_end)
{
    Sluice__StoreRestore m = stream_request(at_ms);
    m.force = true;
    bool jumps = run_restore(w, &m)->offsets_jump;
    int64_t offset = produce(kafka_dial(w, 0), numbered(former_end, 1))->base_offset;
    CHECK(jumps ? offset >= (int64_t)RESTORE_OFFSET_JUMP : offset == former_end);
    return jumps;
}

STORY(offsets_jump_only_if_the_former_end_is_unknown)
{
    struct kafka_client *c = open_backed_up(w);
    write_to(c, 0, numbered(0, 10));
    uint64_t live_ms = await_point(w);
    delete_stream(w);
    uint64_t deleted_ms = await_point(w);
    c = crash_node(w, controller_leader(w));
    CHECK(!undelete_jumps(w, 0, 10) && reads(c, 0, 0, 11));
    delete_stream(w);
    CHECK(!undelete_jumps(w, live_ms, 11) && reads(c, 10, 11, 12));
    lose_cluster(w);
    const Sluice__StoreRestore m = cluster_request(w, deleted_ms);
    ask_leader(w, FRAME_STORE_RESTORE, &m);
    await_point(w);
    CHECK(undelete_jumps(w, live_ms, 12));
}

STORY(a_life_that_the_backup_has_missed_makes_offsets_jump)
{
    write_to(open_backed_up(w), 0, numbered(0, 10));
    delete_stream(w);
    await_point(w);
    Sluice__StoreChange pause = SLUICE__STORE_CHANGE__INIT;
    pause.change = SLUICE__STORE_CHANGE__CHANGE__PAUSE;
    ask_leader(w, FRAME_STORE_CHANGE, &pause);
    CHECK(!undelete_jumps(w, 0, 10));
    delete_stream(w);
    crash_node(w, controller_leader(w));
    CHECK(undelete_jumps(w, 0, 11));
}

/* ---- permissions ---- */

static void set_tag_and_policy(struct world *w, const char *effect)
{
    char policy[400];
    snprintf(policy, sizeof policy,
             "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"%s\",\"Principal\":"
             "{\"AWS\":\"" ADMIN "ann\"},\"Action\":\"kinesis:GetRecords\","
             "\"Resource\":\"arn:aws:kinesis:us-east-1:" ACCOUNT ":stream/s\"}]}",
             effect);
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags = &tag;
    Sluice__ResourceChange m = SLUICE__RESOURCE_CHANGE__INIT;
    Sluice__ConsumerRegister consumer = SLUICE__CONSUMER_REGISTER__INIT;
    tag.key = m.stream = consumer.stream = TEXT("s");
    tag.value = consumer.name = TEXT(effect);
    m.policy = policy;
    m.tags = &tags;
    m.n_tags = 1;
    ask_leader(w, FRAME_RESOURCE_CHANGE, &m);
    ask_leader(w, FRAME_CONSUMER_REGISTER, &consumer);
}

static void keep_permissions(struct world *w)
{
    tier.level = w->seed == 1 ? FEATURE_LEVEL_LINEAGE - 1 : 0;
    open_backed_up(w);
    make_user(dial(w, 0), "ann");
    set_tag_and_policy(w, "Allow");
    uint64_t point_ms = await_point(w);
    set_tag_and_policy(w, "Deny");
    if (w->seed == 2) {
        replace_stream_at(w, point_ms);
    } else {
        restore_stream_at(w, point_ms);
    }
    const struct map_stream *s = current_stream(w);
    CHECK(strstr(s->resource.policy, "Deny") != NULL && s->n_consumers == 2);
    CHECK(strcmp(s->resource.tags->value, "Deny") == 0);
    CHECK((s->restore_number == 0) == (w->seed == 1));
}

static void every_restore_keeps_the_newest_permissions(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        assert_true(story_holds(keep_permissions, seed));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replacement_keeps_later_shards_partitions_and_offsets),
        cmocka_unit_test(an_idempotent_producer_continues_its_sequence),
        cmocka_unit_test(the_controller_is_killed_at_each_stage),
        cmocka_unit_test(expired_shards_are_linked_to_their_descendants),
        cmocka_unit_test(a_point_of_an_abandoned_history_needs_a_deletion_and_a_jump),
        cmocka_unit_test(an_undo_refuses_to_discard_records),
        cmocka_unit_test(the_cut_waits_for_neither_the_verification_nor_the_backup),
        cmocka_unit_test(an_interrupted_command_replaces_nothing),
        cmocka_unit_test(another_request_does_not_restart_a_replacement),
        cmocka_unit_test(a_retention_that_was_raised_since_the_point_stays),
        cmocka_unit_test(a_failing_store_leaves_the_stream_writable_and_whole),
        cmocka_unit_test(the_former_retention_spares_the_new_shards),
        cmocka_unit_test(a_table_returns_with_its_copy_and_refuses_earlier_trims),
        cmocka_unit_test(a_compactor_spares_the_shards_that_outlive_its_copy),
        cmocka_unit_test(a_copy_that_a_replacement_removed_does_not_return),
        cmocka_unit_test(offsets_jump_only_if_the_former_end_is_unknown),
        cmocka_unit_test(a_life_that_the_backup_has_missed_makes_offsets_jump),
        cmocka_unit_test(every_restore_keeps_the_newest_permissions),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
