/* A round of the backup precedes the changes that remove records, in a simulated cluster with the
 * real interval of a minute. SEEDS=n runs more seeds. */
#include "server_backup_fixture.h"

#include "server/tiering/store/point_request.h"
#include "server/tiering/store/store_config.h"

enum { QUICK_MS = 1500, MILLION = 1000000 };
enum { SIZE_CHECKS_MS = 11000 }; /* the first check of the size may only load the index */

static unsigned feature_level; /* 0: the program's */

static void tune_real_time(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->time_scale = 1;
    s->test_features = feature_level;
}

static bool force; /* of the following requests */

/* Returns just after the first round, so that the next scheduled one is a minute away. */
static void open_with_backup(struct world *w)
{
    tier.world = w;
    force = false;
    w->tune = tune_real_time;
    world_open(w, 3);
    set_passphrase(w, passphrase_key);
    for (unsigned i = 0; describe_store(w)->backup->recovery_ms == 0; i++) {
        CHECK(i < 60);
        run_ms(w, 500);
    }
    create_stream(w, 0, "s", 3);
    set_retention(w, RETENTION_HOURS);
}

static uint64_t count_rounds(struct world *w)
{
    const struct access_object *o =
        store_find_object(w->nodes[controller_leader(w)].node->map, STORE_BACKUP_NAME);
    return sluice__store_backup__unpack(NULL, o->n, o->body)->round;
}

static uint64_t count_missed(struct world *w)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < w->first; i++) {
        n += w->nodes[i].node != NULL ? metrics_of(w, i)->backup_missed_records_total : 0;
    }
    return n;
}

static bool status_has(struct world *w, const char *text)
{
    const Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = ask(w, any_node(w), FRAME_CLUSTER_STATUS, &m);
    return g != NULL && memmem(g->message, g->len, text, strlen(text)) != NULL;
}

static uint64_t send_deletion(struct client *c)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)"s";
    m.force = force;
    return client_send(c, FRAME_STREAM_DELETE, &m, NULL, 0);
}

static int delete_and_wait(struct world *w)
{
    struct client *c = dial(w, any_node(w));
    return decode(client_await(c, send_deletion(c), 15000)).code;
}

static void await_removal(struct world *w, uint64_t ms)
{
    uint64_t deadline = now_ms(w) + ms;
    while (cluster_map_stream_by_id(w->nodes[any_node(w)].node->map, w->stream_id) != NULL) {
        CHECK(now_ms(w) < deadline);
        run_ms(w, 20);
    }
}

static void check_undelete_has_all(struct world *w)
{
    uint64_t acknowledged = tier.batches;
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = (char *)STORE_URL;
    m.stream = (char *)"s";
    accept_restore(w, ask(w, any_node(w), FRAME_STORE_RESTORE, &m));
    await_restored(w);
    CHECK(tier.batches == acknowledged && count_missed(w) == 0);
    check_all_readable(w, any_node(w), 0);
}

/* Puts until the stream refuses, while it is being deleted. Returns that error. */
static int put_until_refused(struct world *w, struct client *c)
{
    static const struct producer producer = {.id = {1}};
    for (unsigned i = 0; i < GOT_MAX / 2; i++) {
        struct answer a = decode(
            client_await(c, put_send(c, &producer, tier.batches, RECORDS, RECORD_BYTES), 5000));
        if (a.code != 0) {
            return a.code;
        }
        tier.times_ms[tier.batches++] = a.time_ms;
        run_ms(w, 5);
    }
    return 0;
}

/* ---- deletion ---- */

STORY(a_new_stream_is_deleted_quickly_and_restored_to_its_end)
{
    open_with_backup(w);
    put_batches(w, 3, 10);
    struct client *writer = dial(w, leader(w)), *reader = dial(w, leader(w)), *admin = dial(w, 0);
    uint64_t began = now_ms(w), deletion = send_deletion(admin);
    CHECK(put_until_refused(w, writer) == SLUICE_E_NOT_FOUND);
    struct answer end = fetch(reader, end_offset(), 0);
    CHECK(!end.closed); /* which readers would take for the shard's regular end */
    CHECK(decode(client_await(admin, deletion, 10000)).code == 0);
    await_removal(w, 100);
    CHECK(now_ms(w) - began < QUICK_MS);
    check_undelete_has_all(w);
}

static void deleted_while_a_leader_fails(struct world *w)
{
    open_with_backup(w);
    put_batches(w, 8, 10);
    unsigned victim = w->seed % 2 == 0 ? controller_leader(w) : leader(w);
    send_deletion(dial(w, (victim + 1) % 3));
    run_ms(w, env_random_below(w->env, 450));
    node_down(w, victim, SIM_CRASH_POWER);
    await_removal(w, 15000);
    run_ms(w, 4000);
    CHECK(count_missed(w) == 0 && !status_has(w, "missed"));
    node_up(w, victim);
    run_ms(w, 4000);
    check_undelete_has_all(w);
}

static void run_seeds(void (*story)(struct world *w))
{
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 4); seed++) {
        if (!story_holds(story, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

static void a_deletion_survives_a_leader_change(void **state)
{
    (void)state;
    run_seeds(deleted_while_a_leader_fails);
}

static void deleted_during_a_split(struct world *w)
{
    open_with_backup(w);
    put_batches(w, 4, 10);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.name = (char *)"s";
    client_send(dial(w, 0), FRAME_STREAM_RESHARD, &split, NULL, 0);
    run_ms(w, w->seed * 130 % 900);
    send_deletion(dial(w, 1));
    await_removal(w, (uint64_t)2 * QUICK_MS);
    CHECK(!status_has(w, "missed"));
    check_undelete_has_all(w);
}

static void a_deletion_can_interrupt_a_split(void **state)
{
    (void)state;
    run_seeds(deleted_during_a_split);
}

enum { MANY_STREAMS = 40 };

static const struct map_stream *find_numbered(struct world *w, unsigned i)
{
    char name[16];
    snprintf(name, sizeof name, "m%u", i);
    return cluster_map_stream(w->nodes[controller_leader(w)].node->map, "000000000000", name);
}

static void put_to_numbered(struct world *w, unsigned i)
{
    memcpy(w->stream_id, find_numbered(w, i)->id, sizeof w->stream_id);
    w->group = find_numbered(w, i)->shards[0].group;
    put_some(w, 1);
}

/* Returns the rounds that the deletions took. With `busy`, each stream gets a record just before
 * its deletion. Otherwise each deletion waits for the previous one to finish. */
static uint64_t delete_many(struct world *w, bool busy)
{
    char name[16];
    open_with_backup(w);
    for (unsigned i = 0; i < MANY_STREAMS; i++) {
        snprintf(name, sizeof name, "m%u", i);
        create_stream(w, 0, name, 3);
        put_some(w, 1);
    }
    const uint64_t rounds = count_rounds(w);
    for (unsigned i = 0; i < MANY_STREAMS; i++) {
        Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
        snprintf(name, sizeof name, "m%u", i);
        m.name = name;
        if (busy) {
            put_to_numbered(w, i);
        }
        client_send(dial(w, 0), FRAME_STREAM_DELETE, &m, NULL, 0);
        run_ms(w, 200);
        for (uint64_t end = now_ms(w) + QUICK_MS; !busy && find_numbered(w, i) != NULL;) {
            CHECK(now_ms(w) < end);
            run_ms(w, 20);
        }
    }
    run_ms(w, 3000);
    for (unsigned i = 0; i < MANY_STREAMS; i++) {
        CHECK(find_numbered(w, i) == NULL);
    }
    CHECK(count_missed(w) == 0);
    fprintf(stderr, "%llu rounds\n", (unsigned long long)(count_rounds(w) - rounds));
    return count_rounds(w) - rounds;
}

STORY(deletions_of_quiet_streams_share_few_rounds)
{
    CHECK(delete_many(w, false) <= MANY_STREAMS / 4);
}

STORY(deletions_of_busy_streams_share_few_rounds)
{
    CHECK(delete_many(w, true) <= MANY_STREAMS / 3);
}

STORY(a_deletion_waits_for_a_backlog_of_uploads)
{
    enum { LARGE_BYTES = 200000, LARGE_BATCHES = 24 };
    static const struct producer producer = {.id = {1}};
    open_with_backup(w);
    set_faults(&(struct object_sim_faults){.deny = true, .prefix = STORE_EXTENTS});
    for (unsigned i = 0; i < LARGE_BATCHES; i++) {
        struct client *c = dial(w, leader(w));
        CHECK(decode(client_await(c, put_send(c, &producer, i, 1, LARGE_BYTES), 5000)).code == 0);
        run_ms(w, 250);
    }
    send_deletion(dial(w, 0));
    run_ms(w, 30000);
    CHECK(current_stream(w)->status == STREAM_DELETING && status_has(w, "the backup still needs"));
    set_faults(NULL);
    await_removal(w, 120000);
    const Sluice__StoreBackupInfo *info = describe_store(w)->backup;
    CHECK(info->n_deleted_streams == 1 && info->deleted_streams[0]->records == LARGE_BATCHES);
    CHECK(count_missed(w) == 0);
}

static const struct got *take_point(struct world *w)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
    return ask(w, any_node(w), FRAME_STORE_CHANGE, &m);
}

STORY(a_deletion_outlasts_a_hanging_store_and_its_leader)
{
    open_with_backup(w);
    put_batches(w, 5, 10);
    set_faults(&(struct object_sim_faults){.hang_ppm = MILLION});
    CHECK(delete_and_wait(w) == 0); /* the outage is not known yet */
    restart(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, 90000);
    CHECK(current_stream(w)->status == STREAM_DELETING && status_has(w, "with --force"));
    CHECK(delete_and_wait(w) == SLUICE_E_REFUSED);
    set_faults(NULL);
    await_removal(w, 240000);
    check_undelete_has_all(w);
}

/* T7 */
STORY(a_hanging_store_delays_a_forced_deletion_only_briefly)
{
    open_with_backup(w);
    force = true;
    put_batches(w, 2, 10);
    CHECK(decode(take_point(w)).code == 0);
    put_batches(w, 5, 10);
    set_faults(&(struct object_sim_faults){.hang_ppm = MILLION});
    send_deletion(dial(w, 0));
    await_removal(w, 25000);
    CHECK(count_missed(w) == 5 * RECORDS && status_has(w, "the backup missed 15 records"));
}

STORY(a_stream_without_a_majority_is_deleted)
{
    open_with_backup(w);
    create_stream(w, 0, "lone", 1);
    unsigned holder = leader(w);
    node_down(w, holder, SIM_CRASH_KILL);
    run_ms(w, 5000);
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)"lone";
    m.force = true;
    CHECK(decode(ask(w, any_node(w), FRAME_STREAM_DELETE, &m)).code == 0);
    await_removal(w, 100);
    CHECK(status_has(w, "may have missed the last records of the deleted stream lone"));
}

STORY(the_round_before_a_deletion_restores_the_stream_with_its_cluster)
{
    open_with_backup(w);
    put_batches(w, 3, 10);
    send_deletion(dial(w, 0));
    await_removal(w, QUICK_MS);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 3);
    check_all_readable(w, 0, 0);
}

/* ---- trims and retention ---- */

static uint64_t send_trim(struct client *c, uint64_t offset)
{
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){16, tier.world->stream_id};
    m.offset = offset;
    m.force = force;
    return client_send(c, FRAME_STREAM_TRIM, &m, NULL, 0);
}

static int trim(struct world *w, uint64_t offset)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    int code = decode(client_await(c, send_trim(c, offset), 10000)).code;
    env_conn_close(&c->conn);
    return code;
}

/* The newest backup is the one that preceded the change. */
static void check_newest_backup_is_untouched(struct world *w)
{
    uint64_t acknowledged = tier.batches;
    CHECK(count_missed(w) == 0);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == acknowledged);
    CHECK(current_stream(w)->settings.retention_hours == RETENTION_HOURS);
    CHECK(current_stream(w)->settings.retention_bytes == 0);
    check_all_readable(w, 0, 0);
}

static void trimmed_while_a_leader_fails(struct world *w)
{
    open_with_backup(w);
    put_batches(w, 4, 10);
    unsigned victim = w->seed % 2 == 0 ? controller_leader(w) : leader(w);
    send_trim(dial(w, leader(w)), end_offset());
    run_ms(w, env_random_below(w->env, 60));
    restart(w, victim, SIM_CRASH_POWER);
    for (unsigned i = 0; trim(w, end_offset()) != 0; i++) {
        CHECK(i < 10);
        run_ms(w, 500);
    }
    CHECK(leading_shard(w)->state.first == end_offset() && count_missed(w) == 0);
    CHECK(describe_store(w)->backup->recovery_ms >= tier.times_ms[tier.batches - 1]);
}

static void a_trim_survives_a_leader_change(void **state)
{
    (void)state;
    run_seeds(trimmed_while_a_leader_fails);
}

STORY(a_round_precedes_a_trim_unless_one_has_its_records)
{
    open_with_backup(w);
    put_batches(w, 4, 10);
    uint64_t rounds = count_rounds(w);
    CHECK(trim(w, RECORDS) == 0 && trim(w, end_offset()) == 0);
    CHECK(count_rounds(w) == rounds + 1 && leading_shard(w)->state.first == end_offset());
    check_newest_backup_is_untouched(w);
}

STORY(constant_trims_share_few_rounds_and_all_succeed)
{
    enum { DURATION_MS = 40000, BURST = 10, INTERVAL_MS = 4000 };
    open_with_backup(w);
    uint64_t rounds = count_rounds(w), began = now_ms(w);
    while (now_ms(w) - began < DURATION_MS) {
        struct client *c = dial(w, leader(w));
        uint64_t requests[3];
        for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
            put_batches(w, 1, 0);
            requests[i] = send_trim(c, end_offset());
        }
        for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
            CHECK(decode(client_await(c, requests[i], POINT_WAIT_MS)).code == 0);
        }
    }
    CHECK(count_rounds(w) - rounds <= BURST + (now_ms(w) - began) / INTERVAL_MS + 1);
    CHECK(count_missed(w) == 0);
}

static int limit_size(struct world *w)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    m.name = (char *)"s";
    m.topic = &topic;
    m.force = force;
    topic.retention_bytes = 1024;
    return decode(ask(w, (controller_leader(w) + 1) % 3, FRAME_STREAM_UPDATE, &m)).code;
}

STORY(a_round_precedes_a_lower_retention_but_not_a_higher_one)
{
    open_with_backup(w);
    put_batches(w, 6, 10);
    uint64_t rounds = count_rounds(w);
    set_retention(w, RETENTION_HOURS + 1);
    CHECK(count_rounds(w) == rounds);
    set_retention(w, RETENTION_HOURS);
    CHECK(count_rounds(w) == rounds + 1);
    put_batches(w, 2, 10);
    CHECK(limit_size(w) == 0);
    run_ms(w, SIZE_CHECKS_MS);
    CHECK(leading_shard(w)->state.first > 0);
    check_newest_backup_is_untouched(w);
}

/* T7 */
STORY(a_hanging_store_prevents_removals_unless_forced)
{
    open_with_backup(w);
    put_batches(w, 6, 10);
    set_faults(&(struct object_sim_faults){.hang_ppm = MILLION});
    CHECK(trim(w, 2 * RECORDS) == SLUICE_E_BUSY); /* so far, the store may only be slow */
    CHECK(limit_size(w) == SLUICE_E_BUSY);
    CHECK(leading_shard(w)->state.first == 0 && current_stream(w)->settings.retention_bytes == 0);
    CHECK(trim(w, 2 * RECORDS) == SLUICE_E_REFUSED && limit_size(w) == SLUICE_E_REFUSED);
    CHECK(delete_and_wait(w) == SLUICE_E_REFUSED && current_stream(w)->status == STREAM_ACTIVE);
    CHECK(leading_shard(w)->state.first == 0 && current_stream(w)->settings.retention_bytes == 0);
    force = true;
    CHECK(trim(w, 2 * RECORDS) == 0 && count_missed(w) == 2 * RECORDS);
    uint64_t began = now_ms(w);
    CHECK(limit_size(w) == 0 && decode(take_point(w)).code == SLUICE_E_REFUSED);
    CHECK(now_ms(w) - began < POINT_WAIT_MS); /* the outage is known by now */
    run_ms(w, SIZE_CHECKS_MS);
    CHECK(leading_shard(w)->state.first > 2 * RECORDS);
    CHECK(count_missed(w) == leading_shard(w)->state.first);
}

STORY(an_excluded_stream_waits_for_nothing)
{
    open_with_backup(w);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__EXCLUDE);
    put_batches(w, 6, 100);
    set_faults(&(struct object_sim_faults){.hang_ppm = MILLION});
    uint64_t began = now_ms(w);
    CHECK(trim(w, RECORDS) == 0 && limit_size(w) == 0);
    send_deletion(dial(w, 0));
    await_removal(w, QUICK_MS);
    CHECK(now_ms(w) - began < QUICK_MS && count_missed(w) == 0);
}

STORY(another_stream_without_a_leader_delays_no_trim)
{
    open_with_backup(w);
    uint64_t group = w->group;
    uint8_t id[16];
    memcpy(id, w->stream_id, sizeof id);
    create_stream(w, 0, "lone", 1);
    node_down(w, leader(w), SIM_CRASH_KILL);
    w->group = group;
    memcpy(w->stream_id, id, sizeof id);
    run_ms(w, 130000);
    for (unsigned i = 0; i < 3; i++) {
        put_batches(w, 1, 10);
        uint64_t began = now_ms(w);
        CHECK(trim(w, end_offset()) == 0 && now_ms(w) - began < QUICK_MS);
    }
    CHECK(count_missed(w) == 0);
}

/* ---- points on request ---- */

STORY(a_requested_point_has_everything_before_it)
{
    open_with_backup(w);
    put_batches(w, 3, 10);
    uint64_t before = env_wall_ms(w->env);
    const struct got *g = take_point(w);
    CHECK(g != NULL && g->kind == FRAME_STORE_CHANGE_REPLY);
    const Sluice__StoreReply *r = sluice__store_reply__unpack(NULL, g->len, g->message);
    CHECK(r->point->complete && r->point->time_ms >= before);
    CHECK(r->point->time_ms == r->backup->recovery_ms);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE);
    CHECK(decode(take_point(w)).code == SLUICE_E_REFUSED);
    check_newest_backup_is_untouched(w);
}

/* Returns the reply, which is NULL while the round is running. */
static const Sluice__StoreReply *request_point(struct world *w, const char id[16])
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
    m.request_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)id};
    const struct got *g = ask(w, (controller_leader(w) + 1) % 3, FRAME_STORE_CHANGE, &m);
    const int code = decode(g).code;
    CHECK(code == 0 || code == SLUICE_E_BUSY);
    return code == 0 ? sluice__store_reply__unpack(NULL, g->len, g->message) : NULL;
}

static const Sluice__RestorePoint *await_requested_point(struct world *w, const char id[16])
{
    const Sluice__StoreReply *r;
    for (unsigned i = 0; (r = request_point(w, id)) == NULL; i++) {
        CHECK(i < 100);
    }
    return r->point;
}

STORY(a_slow_point_serves_its_own_request_but_no_later_one)
{
    open_with_backup(w);
    put_batches(w, 3, 10);
    set_faults(
        &(struct object_sim_faults){.prefix = STORE_TAILS, .delay_ns = {5000 * MS, 5000 * MS}});
    const uint64_t rounds = count_rounds(w);
    CHECK(request_point(w, "the first caller") == NULL);
    put_batches(w, 1, 10);
    const uint64_t put_ms = env_wall_ms(w->env);
    CHECK(request_point(w, "a second caller.") == NULL);
    const Sluice__RestorePoint *first = await_requested_point(w, "the first caller");
    CHECK(first->complete && count_rounds(w) == rounds + 1);
    CHECK(await_requested_point(w, "a second caller.")->time_ms >= put_ms);
}

/* Makes a node lead the stream "s" that does not lead the controller. */
static void separate_leaders(struct world *w)
{
    for (unsigned i = 0; await_leader(w, NO_NODE) == controller_leader(w); i++) {
        CHECK(i < 20);
        restart(w, leader(w), SIM_CRASH_KILL);
        run_ms(w, 40000);
    }
}

STORY(a_capture_may_take_minutes_while_it_makes_progress)
{
    open_with_backup(w);
    separate_leaders(w);
    object_sim_set_faults(tier.store, leader(w),
                          &(struct object_sim_faults){.delay_ns = {20000 * MS, 20000 * MS}});
    put_batches(w, 24, 10); /* they fill several tails */
    const uint64_t began_ms = now_ms(w);
    CHECK(await_requested_point(w, "the first caller")->complete);
    CHECK(now_ms(w) - began_ms >= 200000);
}

STORY(below_level_15_only_a_deletion_waits)
{
    feature_level = FEATURE_LEVEL_POINTS - 1;
    open_with_backup(w);
    put_batches(w, 3, 10);
    uint64_t rounds = count_rounds(w);
    set_retention(w, RETENTION_HOURS - 1);
    CHECK(count_rounds(w) == rounds && decode(take_point(w)).code == SLUICE_E_NOT_SUPPORTED);
    send_deletion(dial(w, 0));
    await_removal(w, QUICK_MS);
    check_undelete_has_all(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_stream_is_deleted_quickly_and_restored_to_its_end),
        cmocka_unit_test(deletions_of_quiet_streams_share_few_rounds),
        cmocka_unit_test(deletions_of_busy_streams_share_few_rounds),
        cmocka_unit_test(a_deletion_survives_a_leader_change),
        cmocka_unit_test(a_deletion_can_interrupt_a_split),
        cmocka_unit_test(a_deletion_waits_for_a_backlog_of_uploads),
        cmocka_unit_test(a_deletion_outlasts_a_hanging_store_and_its_leader),
        cmocka_unit_test(a_hanging_store_delays_a_forced_deletion_only_briefly),
        cmocka_unit_test(a_stream_without_a_majority_is_deleted),
        cmocka_unit_test(the_round_before_a_deletion_restores_the_stream_with_its_cluster),
        cmocka_unit_test(a_trim_survives_a_leader_change),
        cmocka_unit_test(a_round_precedes_a_trim_unless_one_has_its_records),
        cmocka_unit_test(constant_trims_share_few_rounds_and_all_succeed),
        cmocka_unit_test(a_round_precedes_a_lower_retention_but_not_a_higher_one),
        cmocka_unit_test(a_hanging_store_prevents_removals_unless_forced),
        cmocka_unit_test(an_excluded_stream_waits_for_nothing),
        cmocka_unit_test(another_stream_without_a_leader_delays_no_trim),
        cmocka_unit_test(a_requested_point_has_everything_before_it),
        cmocka_unit_test(a_slow_point_serves_its_own_request_but_no_later_one),
        cmocka_unit_test(a_capture_may_take_minutes_while_it_makes_progress),
        cmocka_unit_test(below_level_15_only_a_deletion_waits),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
