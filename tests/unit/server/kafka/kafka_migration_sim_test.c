/* The nodes' side of a migration, in a simulated cluster: rules M5, M6, M9 and M12. */
#include "tests/unit/server/kafka/kafka_committed_fixture.h"

#include "client/consumer/consumer.h"
#include "server/state/map/map_migration.h"
#include "tests/unit/server/cluster/server_restore_at_fixture.h"

#define FAR (UINT64_C(5) << 31) /* a start that takes several gap batches */
enum { PIECE = 10, PERIOD = 50, VALUE_BYTES = 200, SOURCE_KEYS = 7 };

static uint64_t start, copied; /* the source's first offset, and the end of the copy */

/* Each period has a dense piece, two sparse ones, an empty one, and one that ends in a gap. */
static bool has_record(uint64_t offset)
{
    static const char period[] = "xxxxxxxxxx"
                                 "..x.xx...x"
                                 "x...x.x..."
                                 ".........."
                                 ".x.x......";
    return offset >= start && period[(offset - start) % PERIOD] == 'x';
}

static uint64_t next_record(uint64_t offset)
{
    for (offset = max_u64(offset, start); offset < copied && !has_record(offset);) {
        offset++;
    }
    return offset;
}

static Sluice__StreamCreate create_request(void)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    m.retention_hours = 8760;
    m.by_partition = true;
    m.migration = TEXT("cluster/topic");
    return m;
}

static Sluice__StreamUpdate finish_request(void)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.finish_migration = true;
    return m;
}

static void select_topic(struct world *w, const char *name)
{
    run_ms(w, 1000);
    memcpy(w->stream_id, find_stream(w, name)->id, sizeof w->stream_id);
    w->group = current_stream(w)->shards->group;
    await_leader(w, NO_NODE);
}

static void both_fronts_on(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    endpoint(s, node);
}

static struct kafka_client *open_migration(struct world *w, uint32_t replicas)
{
    w->tune = w->tune != NULL ? w->tune : both_fronts_on;
    kafka_world_open(w, 3);
    Sluice__StreamCreate m = create_request();
    m.replicas = replicas;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_CREATE, &m) == 0);
    select_topic(w, "s");
    return kafka_dial(w, 0);
}

static void open_with_store(struct world *w)
{
    start = FAR;
    tier.world = w;
    w->tune = kafka_tier_tune;
    open_migration(w, 3);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    set_passphrase(w, passphrase_key);
}

static void finish(struct world *w)
{
    const Sluice__StreamUpdate m = finish_request();
    change_stream(w, FRAME_STREAM_UPDATE, &m);
}

/* Sends the source's offsets [from, to) to partition 0. */
static uint64_t send_range(struct client *c, uint64_t from, uint64_t to, bool marked)
{
    const struct map_shard *s = map_partition_end_shard(current_stream(c->w)->partitions);
    const Sluice__StreamInfo stream = {.id = ID(c->w->stream_id)};
    const Sluice__ShardInfo shard = {
        .shard = s->shard, .hash_first = ID(s->first.b), .hash_last = ID(s->last.b)};
    struct migration_batch b;
    migration_batch_init(&b, &stream, &shard, from - s->base);
    for (uint64_t offset = max_u64(from, start); offset < to; offset++) {
        uint8_t key[] = {0xfe, (uint8_t)(offset % SOURCE_KEYS)}, value[VALUE_BYTES] = {0};
        const struct batch_record r = {.offset = offset - s->base,
                                       .key = key,
                                       .key_len = sizeof key,
                                       .data = value,
                                       .data_len = sizeof value};
        const struct batch_extras x = {.has_timestamp = true,
                                       .timestamp_ms = TIME_BASE + (int64_t)offset};
        CHECK(!has_record(offset) || migration_batch_add(&b, r, x) == 0);
    }
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = stream.id;
    m.shard = s->shard;
    m.from = b.from;
    m.migration = marked;
    void *batch;
    size_t len;
    CHECK(migration_batch_finish(&b, to - s->base, &batch, &len) == 0);
    migration_batch_deinit(&b);
    return client_send(c, FRAME_PUT, &m, batch, (uint32_t)len);
}

static int put_range(struct client *c, uint64_t from, uint64_t to, bool marked)
{
    return decode(client_await(c, send_range(c, from, to, marked), 5000)).code;
}

static struct client *dial_leader(struct world *w)
{
    return dial(w, await_leader(w, NO_NODE));
}

/* Copies until `count` offsets follow the source's start, without waiting between the puts. */
static void copy_offsets(struct world *w, uint64_t count)
{
    while (copied < start + count) {
        struct client *c = dial_leader(w);
        uint64_t last = 0;
        for (unsigned i = 0; i < 32 && copied < start + count; i++) {
            uint64_t n = copied < start ? min_u64(start - copied, MIGRATION_SPAN_MAX) : PIECE;
            last = send_range(c, copied, copied + n, true);
            copied += n;
        }
        CHECK(decode(client_await(c, last, 5000)).code == 0);
        env_conn_close(&c->conn);
    }
    for (; start == 0 && ledger.end < copied; ledger.end++) {
        ledger.aborted[ledger.end] = !has_record(ledger.end);
    }
    run_ms(w, SETTLE_MS);
}

static void check_copy_from(struct world *w, uint64_t from)
{
    for (unsigned node = 0; node < w->first; node++) {
        struct kafka_client *c = kafka_dial(w, node);
        uint64_t wanted = next_record(from);
        for (uint64_t position = from; position < copied;) {
            struct fetched f = fetch_at(c, 0, (int64_t)position);
            CHECK(f.error == 0 && f.next > (int64_t)position);
            for (size_t i = 0; i < f.n; i++, wanted = next_record(wanted + 1)) {
                CHECK(f.records[i].offset == (int64_t)wanted);
                CHECK(f.records[i].timestamp_ms == TIME_BASE + (int64_t)wanted);
            }
            position = (uint64_t)f.next;
        }
        CHECK(wanted == copied);
    }
}

/* ---- M5 ---- */

STORY(two_copiers_store_each_record_once_while_leaders_crash)
{
    open_migration(w, 3);
    copy_offsets(w, PERIOD);
    CHECK(put_range(dial_leader(w), copied - PIECE, copied, true) == SLUICE_E_SEQUENCE_GAP);
    CHECK(put_range(dial_leader(w), copied + 1, copied + PIECE, true) == SLUICE_E_SEQUENCE_GAP);
    for (unsigned round = 0; round < 8; round++) {
        unsigned leader = await_leader(w, NO_NODE);
        struct client *copiers[] = {dial(w, leader), dial(w, leader)};
        for (uint64_t i = 0; i < 16; i++) {
            uint64_t size = 6 + i % 2 * 3, from = copied + i / 2 * size;
            send_range(copiers[i % 2], from, from + size, true);
        }
        run_ms(w, round);
        restart(w, leader, SIM_CRASH_KILL);
        copied = find_position(w, 0, KIND(LATEST), 0, SPARSE)->end_offset;
    }
    CHECK(copied > PERIOD && await_agreement(w, 20000));
    check_copy_from(w, 0);
}

STORY(offsets_end_at_the_limit)
{
    start = MIGRATION_OFFSET_MAX - PERIOD;
    open_migration(w, 1);
    copy_offsets(w, PERIOD);
    CHECK(put_range(dial_leader(w), copied, copied + 1, true) == SLUICE_E_INVALID);
    check_copy_from(w, start - 1);
}

/* ---- M6 ---- */

STORY(only_the_migration_writes_until_it_is_finished)
{
    struct kafka_client *c = open_migration(w, 3);
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    Sluice__StreamUpdate update = finish_request();
    topic.replace = true;
    update.topic = &topic;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &update) == SLUICE_E_INVALID);
    update.finish_migration = false;
    change_stream(w, FRAME_STREAM_UPDATE, &update);
    update.distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__BY_KEYS;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &update) == SLUICE_E_REFUSED);

    CHECK(put_range(dial_leader(w), 0, PIECE, false) == SLUICE_E_REFUSED);
    CHECK(produce(c, numbered(0, 1))->error_code == KAFKA_E_POLICY_VIOLATION);
    const char *record = "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"}";
    CHECK(strstr(call(w, 400, "PutRecord", record), "is being migrated") != NULL);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = TEXT("s");
    m.target = 2;
    for (m.kind = 0; m.kind <= SLUICE__STREAM_RESHARD__KIND__PARTITIONS; m.kind++) {
        m.migration = m.kind != SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
        CHECK(request_code(dial(w, 0), FRAME_STREAM_RESHARD, &m) == SLUICE_E_REFUSED);
    }

    copy_offsets(w, PERIOD);
    finish(w);
    finish(w);
    CHECK(put_range(dial_leader(w), copied, copied + PIECE, true) == SLUICE_E_REFUSED);
    CHECK(put_range(dial_leader(w), copied, copied + PERIOD, false) == SLUICE_E_INVALID);
    CHECK(put_range(dial_leader(w), copied, copied + PERIOD, true) == SLUICE_E_REFUSED);
    CHECK(produce(c, numbered(0, 1))->base_offset == PERIOD);

    Sluice__Tag marker = SLUICE__TAG__INIT;
    marker.key = marker.value = TEXT(MIGRATION_MARKER);
    topic.configs = (Sluice__Tag *[]){&marker};
    topic.n_configs = 1;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &update) == SLUICE_E_INVALID);
}

STORY(no_batch_follows_the_entry_that_finishes)
{
    open_migration(w, 3);
    struct client *c = dial_leader(w);
    const struct shard *s = leading_shard(w);
    const Sluice__StreamUpdate m = finish_request();
    client_send(dial(w, 0), FRAME_STREAM_UPDATE, &m, NULL, 0);
    uint64_t end = UINT64_MAX;
    for (; s->state.settings.migrating; copied++, run_ms(w, 1)) {
        send_range(c, copied, copied + 1, true);
        end = s->control_busy ? min_u64(end, s->next_in_flight) : end;
    }
    run_ms(w, 2000);
    CHECK(s->state.next == end);
}

STORY(a_migration_needs_its_permission)
{
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct user administrator;
    struct client *admin = sign_in_admin(w, &administrator);
    const struct user user = make_user(admin, "u");
    set_policy(admin, "usual", ALLOW_ON_TOPIC("kinesis:*"), "u");
    struct client *c = sign_in_user(w, &user);
    const Sluice__StreamCreate create = create_request();
    const Sluice__StreamUpdate end = finish_request();
    CHECK(request_code(c, FRAME_STREAM_CREATE, &create) == SLUICE_E_DENIED);
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &create) == 0);
    select_topic(w, "s");
    CHECK(put_range(c, 0, PIECE, false) == SLUICE_E_REFUSED); /* its permission is now cached */
    CHECK(put_range(c, 0, PIECE, true) == SLUICE_E_DENIED);
    CHECK(request_code(c, FRAME_STREAM_UPDATE, &end) == SLUICE_E_DENIED);
    set_policy(admin, "migrate", ALLOW_ON_TOPIC("sluice:MigrateStream"), "u");
    CHECK(put_range(c, 0, PIECE, true) == 0 && request_code(c, FRAME_STREAM_UPDATE, &end) == 0);
}

/* ---- M9 ---- */

STORY(a_consumer_past_the_end_waits)
{
    struct kafka_client *c = open_migration(w, 3);
    for (unsigned node = 0; node < w->first; node++) {
        struct kafka_client *ahead = kafka_dial(w, node);
        uint64_t position = copied + PERIOD, began_ms = now_ms(w);
        struct fetched f =
            fetched_of(KAFKA_CALL(ahead, FETCH_VERSION, committed_request(c, position, 500)), 0);
        CHECK(f.error == 0 && f.next < 0 && now_ms(w) >= began_ms + 500);
        int32_t id = KAFKA_SEND(ahead, FETCH_VERSION, committed_request(c, position, 60000));
        run_ms(w, node * 22000ULL);
        copy_offsets(w, position + PERIOD);
        f = fetched_of(kafka_await(ahead, id, 1000), 0);
        CHECK(f.error == 0 && f.n > 0 && f.records->offset == (int64_t)position);
    }
    CHECK(delete_before(c, PIECE) == 0);
    run_ms(w, SETTLE_MS);
    CHECK(fetch_at(c, 0, 0).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    finish(w);
    CHECK(fetch_at(c, 0, (int64_t)copied + 1).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

/* ---- M12 ---- */

/* batch_check() accepts sparse batches, so the shard must refuse them. */
static void check_ordinary_stream_refuses_gaps(struct world *w)
{
    Sluice__StreamCreate m = create_request();
    m.migration = TEXT("");
    CHECK(request_code(dial(w, 0), FRAME_STREAM_CREATE, &m) == 0);
    select_topic(w, "s");
    for (start = 0; start <= PERIOD; start += PERIOD) { /* with records, and without any */
        CHECK(put_range(dial_leader(w), 0, PERIOD, false) == SLUICE_E_INVALID);
        CHECK(put_range(dial_leader(w), 0, PERIOD, true) == SLUICE_E_REFUSED);
    }
    CHECK(produce(kafka_dial(w, 0), numbered(0, 1))->base_offset == 0);
}

STORY(only_a_migrating_stream_accepts_gaps)
{
    w->tune = kafka_on;
    kafka_world_open(w, 1);
    check_ordinary_stream_refuses_gaps(w);
}

STORY(a_migration_waits_for_its_feature_level)
{
    highest_level = FEATURE_LEVEL_MIGRATION - 1;
    w->tune = kafka_at_level;
    kafka_world_open(w, 1);
    const Sluice__StreamCreate m = create_request();
    CHECK(request_code(dial(w, 0), FRAME_STREAM_CREATE, &m) == SLUICE_E_NOT_SUPPORTED);
    check_ordinary_stream_refuses_gaps(w);
}

STORY(every_api_reads_across_gaps_and_new_partitions)
{
    struct kafka_client *c = open_migration(w, 3);
    copy_offsets(w, PERIOD);
    Sluice__Fetch m = native_request(w, 0);
    CHECK(unpack_fetch_reply(ask(w, 0, FRAME_FETCH, &m))->aborted == 31);
    CHECK(metrics_of(w, 0)->fetch_records_total == 19);
    m.accepts = 0;
    CHECK(unpack_fetch_reply(ask(w, 0, FRAME_FETCH, &m))->next_offset == PIECE);
    m.offset = PIECE;
    CHECK(decode(ask(w, 0, FRAME_FETCH, &m)).code == SLUICE_E_NOT_SUPPORTED);
    for (uint64_t from = 0; from < PERIOD; from++) {
        check_copy_from(w, from);
    }

    Sluice__StreamReshard grow = SLUICE__STREAM_RESHARD__INIT;
    grow.force = true; /* the stream may be compacted */
    grow.name = TEXT("s");
    grow.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    grow.target = 2;
    grow.migration = true;
    change_stream(w, FRAME_STREAM_RESHARD, &grow);
    w->group = map_partition_end_shard(current_stream(w)->partitions)->group;
    CHECK(put_range(dial_leader(w), copied, copied + PIECE, false) == SLUICE_E_REFUSED);
    copy_offsets(w, 150);
    check_all_readers(w);

    finish(w);
    ledger.first = 27; /* in the gap at a batch's end */
    CHECK(delete_before(c, (int64_t)ledger.first) == 0);
    ledger_write(&(struct test_transactor){.c = kafka_dial(w, 0)}, 3, VALUE_BYTES);
    check_all_readers(w);
}

STORY(timestamps_are_found_after_a_leading_gap)
{
    start = FAR;
    struct kafka_client *c = open_migration(w, 3);
    copy_offsets(w, 100);
    uint64_t last = start + 93;
    CHECK(find_position(w, 0, KIND(LATEST), 0, SPARSE)->highest_ms == TIME_BASE + last);
    CHECK(offset_for(c, 0, HIGHEST) == (int64_t)last);
    for (uint64_t offset = start - 1; offset <= last; offset++) {
        CHECK(offset_for(c, 0, TIME_BASE + (int64_t)offset) == (int64_t)next_record(offset));
    }
}

STORY(compaction_passes_gaps)
{
    start = FAR;
    struct kafka_client *c = open_migration(w, 3);
    copy_offsets(w, 200);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    await_empty_log(w, 0);
    struct fetched f = fetch_at(c, 0, 0);
    CHECK(f.error == 0 && f.n == SOURCE_KEYS && f.next == (int64_t)copied);
    for (size_t i = 0; i < f.n; i++) {
        uint64_t offset = (uint64_t)f.records[i].offset;
        CHECK(has_record(offset));
        while ((offset += SOURCE_KEYS) < copied) {
            CHECK(!has_record(offset));
        }
    }
}

static void check_seeding_and_restarts(struct world *w)
{
    start = FAR;
    tier.world = w;
    w->tune = kafka_tier_tune;
    open_migration(w, 1);
    copy_offsets(w, 2000);
    set_replicas(w, 3);
    run_ms(w, 20000);
    CHECK(all_have_replicas(w, 3));
    copy_offsets(w, 4000);
    for (unsigned node = 0; node < w->first; node++) {
        restart(w, node, SIM_CRASH_KILL);
    }
    CHECK(await_agreement(w, 20000) && leading_shard(w)->state.settings.migrating);
    for (unsigned node = 0; node < w->first; node++) { /* a front would fall back to the leader */
        for (Sluice__Fetch m = native_request(w, 0); m.offset < copied;) {
            m.offset = unpack_fetch_reply(ask(w, node, FRAME_FETCH, &m))->next_offset;
        }
    }
    check_copy_from(w, 0);
}

STORY(encrypted_gaps_survive_seeding_and_restarts)
{
    check_seeding_and_restarts(w);
}

STORY(plain_gaps_survive_seeding_and_restarts)
{
    tier.plain = true;
    check_seeding_and_restarts(w);
}

static void restore_lost_cluster(struct world *w)
{
    CHECK(decode(request_restore(w, false)).code == 0);
    select_topic(w, "s");
    await_restored(w);
    run_ms(w, 2000);
}

STORY(gaps_are_tiered_and_restored)
{
    open_with_store(w);
    copy_offsets(w, 1000);
    await_released(w, copied);
    copy_offsets(w, 1050);
    check_copy_from(w, 0);
    await_recovery_point(w);
    lose_cluster(w);
    restore_lost_cluster(w);
    CHECK(map_stream_is_migrating(current_stream(w)));
    check_copy_from(w, 0);
}

STORY(no_restore_resumes_a_finished_migration)
{
    open_with_store(w);
    set_window(w, 24);
    copy_offsets(w, 100);
    uint64_t point_ms = await_point(w);
    finish(w);
    replace_stream_at(w, point_ms);
    CHECK(!map_stream_is_migrating(current_stream(w)));
    check_copy_from(w, 0);

    Sluice__StoreRestore m = stream_request(point_ms);
    m.as_name = TEXT("t");
    run_restore(w, &m);
    select_topic(w, "t");
    CHECK(!leading_shard(w)->state.settings.migrating);
    CHECK(map_stream_has_migration(current_stream(w)));
    uint64_t absent = 0;
    for (Sluice__Fetch f = native_request(w, 0); f.offset < copied;) {
        const Sluice__FetchReply *reply = unpack_fetch_reply(ask(w, 0, FRAME_FETCH, &f));
        absent += reply->aborted;
        f.offset = reply->next_offset;
    }
    CHECK(absent == copied - 38);
}

STORY(a_damaged_gap_costs_one_placeholder)
{
    open_with_store(w);
    copy_offsets(w, PERIOD);
    await_recovery_point(w);
    lose_cluster(w);
    uint8_t second_gap[12] = {0}; /* its first offset and record count */
    put_u64(second_gap, MIGRATION_SPAN_MAX);
    for (size_t i = 0, n = list_objects(""), len; i < n; i++) {
        uint8_t *data = object_sim_read(tier.store, tier.objects[i].name, &len);
        uint8_t *found = memmem(data, len, second_gap, sizeof second_gap);
        if (found != NULL) {
            *found ^= 1;
        }
    }
    restore_lost_cluster(w);
    CHECK(group_next_index(leading_shard(w)->group) < 100);
    const Sluice__Fetch m = native_request(w, MIGRATION_SPAN_MAX);
    CHECK(decode(ask(w, 0, FRAME_FETCH, &m)).code == SLUICE_E_CORRUPT);
    check_copy_from(w, 2ULL * MIGRATION_SPAN_MAX);
}

/* ---- lag ---- */

static bool group_lags_by(struct world *w, int64_t offset, uint64_t records)
{
    struct test_transactor t = txn_open(kafka_dial(w, 0), "consumer", true);
    CHECK(txn_send_offset(&t, "g", offset) == 0 && txn_end(&t, true) == 0);
    run_ms(w, 100);
    Sluice__KafkaGroups query = SLUICE__KAFKA_GROUPS__INIT;
    query.group = TEXT("g");
    const struct got *g = ask(w, 0, FRAME_KAFKA_GROUPS, &query);
    CHECK(decode(g).code == 0);
    const Sluice__KafkaGroupPartition *p =
        sluice__kafka_groups_reply__unpack(NULL, g->len, g->message)->groups[0]->partitions[0];
    return p->lag_known && p->records_behind == records && (p->millis_behind > 0) == (records > 0);
}

static void restart_nodes(struct world *w)
{
    for (unsigned node = 0; node < w->first; node++) {
        restart(w, node, SIM_CRASH_KILL);
    }
    run_ms(w, 5000);
}

STORY(a_gap_at_the_end_is_no_lag_of_a_group)
{
    open_with_store(w);
    copy_offsets(w, 30);
    CHECK(group_lags_by(w, FAR + 27, 0) && group_lags_by(w, FAR + 26, 4));
    copy_offsets(w, 40);
    CHECK(group_lags_by(w, FAR + 35, 0) && group_lags_by(w, FAR + 27, 0));
    copy_offsets(w, PERIOD);
    CHECK(group_lags_by(w, FAR + 43, 7) && group_lags_by(w, FAR + 44, 0));
    finish(w);
    await_released(w, copied);
    restart_nodes(w);
    CHECK(group_lags_by(w, FAR + 44, 0));
    CHECK(produce(kafka_dial(w, 0), numbered(0, 1))->error_code == 0);
    CHECK(group_lags_by(w, FAR + 44, 1));
}

static int accept_records(struct sluice_consumer_shard *s,
                          const struct sluice_consumer_records *records)
{
    (void)s;
    (void)records;
    return 0;
}

static bool application_has_no_lag(struct world *w)
{
    run_ms(w, 25000);
    const struct map_stream *s = find_stream(w, "@a");
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof s->id, (uint8_t *)s->id};
    w->group = s->shards->group;
    const struct got *g = ask(w, await_leader(w, NO_NODE), FRAME_APPLICATION, &m);
    CHECK(g != NULL && g->kind != FRAME_ERROR);
    const Sluice__Lease *lease =
        sluice__application_reply__unpack(NULL, g->len, g->message)->application->leases[0];
    select_topic(w, "s");
    return lease->lag_known && lease->records_behind == 0 && lease->millis_behind == 0;
}

STORY(a_gap_at_the_end_is_no_lag_of_an_application)
{
    open_migration(w, 3);
    copy_offsets(w, 30);
    struct sluice_client *client;
    struct sluice_consumer *consumer;
    const struct sluice_client_options options = {.endpoints = "n1:4570"};
    const struct sluice_consumer_options application = {
        .application = "a", .streams = "s", .process_records = accept_records};
    CHECK(sluice_client_open(w->env, &options, &client) == 0);
    CHECK(sluice_consumer_open(client, &application, &consumer) == 0);
    CHECK(application_has_no_lag(w));
    sluice_consumer_close(consumer);
    run_ms(w, 5000);
    copy_offsets(w, 40);
    CHECK(application_has_no_lag(w));
    finish(w);
    restart_nodes(w);
    CHECK(application_has_no_lag(w));
    CHECK(produce(kafka_dial(w, 0), numbered(0, 1))->error_code == 0);
    CHECK(!application_has_no_lag(w));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_copiers_store_each_record_once_while_leaders_crash),
        cmocka_unit_test(offsets_end_at_the_limit),
        cmocka_unit_test(only_the_migration_writes_until_it_is_finished),
        cmocka_unit_test(no_batch_follows_the_entry_that_finishes),
        cmocka_unit_test(a_migration_needs_its_permission),
        cmocka_unit_test(a_consumer_past_the_end_waits),
        cmocka_unit_test(only_a_migrating_stream_accepts_gaps),
        cmocka_unit_test(a_migration_waits_for_its_feature_level),
        cmocka_unit_test(every_api_reads_across_gaps_and_new_partitions),
        cmocka_unit_test(timestamps_are_found_after_a_leading_gap),
        cmocka_unit_test(compaction_passes_gaps),
        cmocka_unit_test(encrypted_gaps_survive_seeding_and_restarts),
        cmocka_unit_test(plain_gaps_survive_seeding_and_restarts),
        cmocka_unit_test(gaps_are_tiered_and_restored),
        cmocka_unit_test(no_restore_resumes_a_finished_migration),
        cmocka_unit_test(a_damaged_gap_costs_one_placeholder),
        cmocka_unit_test(a_gap_at_the_end_is_no_lag_of_a_group),
        cmocka_unit_test(a_gap_at_the_end_is_no_lag_of_an_application),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
