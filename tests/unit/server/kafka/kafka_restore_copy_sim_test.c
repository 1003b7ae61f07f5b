/* A stream is restored under another name, in a simulated cluster. SEEDS=n runs more seeds. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include "server/keys/seal.h"
#include "server/lane/node_memory.h"
#include "server/state/key_state.h"

#define ACCOUNT "000000000000"
#define TEAM "111122223333"
#define POLICY(statements) "{\"Version\":\"2012-10-17\",\"Statement\":[" statements "]}"
#define STATEMENT(effect, action, rest) \
    "{\"Effect\":\"" effect "\",\"Action\":\"" action "\",\"Resource\":" rest "}"
#define ON_STREAM(name) "\"arn:aws:kinesis:*:*:stream/" name "\""
#define ON_SOURCE_FOR(user) \
    "\"arn:aws:kinesis:us-east-1:" ACCOUNT \
    ":stream/s\",\"Principal\":{\"AWS\":\"arn:aws:iam::" ACCOUNT ":user/" user "\"}"

static const struct object_sim_faults slow = {.prefix = STORE_EXTENTS,
                                              .delay_ns = {40 * MS, 80 * MS}};

static Sluice__StoreRestore copy_request(const char *from, const char *to)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = TEXT(STORE_URL);
    m.stream = TEXT(from);
    m.as_name = TEXT(to);
    return m;
}

static int start_copy(struct world *w, const char *from, const char *to)
{
    const Sluice__StoreRestore m = copy_request(from, to);
    int code = decode(ask(w, any_node(w), FRAME_STORE_RESTORE, &m)).code;
    run_ms(w, 100);
    return code;
}

static const struct map_stream *find_stream(struct world *w, const char *name)
{
    return cluster_map_stream(w->nodes[any_node(w)].node->map, ACCOUNT, name);
}

/* Turns the world's requests to the stream's first shard. */
static const struct map_stream *select_stream(struct world *w, const char *name)
{
    const struct map_stream *s = find_stream(w, name);
    CHECK(s != NULL);
    memcpy(w->stream_id, s->id, sizeof s->id);
    w->group = s->shards->group;
    return s;
}

static void await_copy(struct world *w, const char *name)
{
    for (unsigned i = 0; select_stream(w, name)->status != STREAM_ACTIVE; i++) {
        CHECK(i < 400);
        run_ms(w, 250);
    }
    CHECK(await_agreement(w, 20000));
}

static void remove_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.force = true;
    m.name = TEXT(name);
    CHECK(decode(ask(w, any_node(w), FRAME_STREAM_DELETE, &m)).code == 0);
    for (unsigned i = 0; find_stream(w, name) != NULL; i++) {
        CHECK(i < 100);
        run_ms(w, 250);
    }
}

/* Returns the node that is copying the world's shard, once it has stored part of it. */
static unsigned await_copying(struct world *w, uint64_t offset)
{
    for (unsigned i = 0;; i++) {
        const struct shard *s = shard_on(w, i % 3);
        if (s != NULL && s->ready && s->state.next > offset) {
            CHECK(s->state.restoring && shard_local_bytes(s) == 0);
            return i % 3;
        }
        CHECK(i < 6000);
        run_ms(w, 10);
    }
}

static size_t count_objects(const uint8_t stream_id[16])
{
    char prefix[OBJECT_NAME_MAX];
    store_shard_prefix(stream_id, 0, prefix);
    return list_objects(prefix);
}

static void keep_nothing_deleted(struct world *w)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(STORE_URL);
    m.set_keep_deleted = m.set_recovery_window = true;
    CHECK(decode(ask(w, any_node(w), FRAME_STORE_CHANGE, &m)).code == 0);
}

static void await_purge(struct world *w, const uint8_t stream_id[16])
{
    for (unsigned i = 0; count_objects(stream_id) > 0; i++) {
        CHECK(i < 60);
        run_ms(w, 2000);
    }
}

/* ---- records ---- */

static struct {
    uint8_t v[BATCHES_MAX][CRYPT_KEY + CRYPT_NONCE];
    size_t n;
} nonces;

static void check_nonce(struct seal_watch *watch, const uint8_t key[CRYPT_KEY],
                        const uint8_t nonce[CRYPT_NONCE])
{
    (void)watch;
    CHECK(nonces.n < BATCHES_MAX);
    memcpy(nonces.v[nonces.n], key, CRYPT_KEY);
    memcpy(nonces.v[nonces.n] + CRYPT_KEY, nonce, CRYPT_NONCE);
    for (size_t i = 0; i < nonces.n; i++) {
        CHECK(memcmp(nonces.v[i], nonces.v[nonces.n], sizeof nonces.v[i]) != 0);
    }
    nonces.n++;
}

static void tune_watched(struct settings *s, unsigned node)
{
    static struct seal_watch watch = {check_nonce};
    tier_tune(s, node);
    s->test_seal_watch = &watch;
}

/* Leaves memory for only one transfer at a time. */
static void limit_transfers(struct world *w, unsigned node)
{
    w->nodes[node].node->shared.memory->budget.shares[MEMORY_TRANSFERS] = 1;
}

static void copied_despite_faults(struct world *w)
{
    enum { FIRST = 4 * RECORDS + 1 };
    tier.world = w;
    w->tune = tune_watched;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    set_passphrase(w, passphrase_key);
    put_batches(w, 300, 30);
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.force = true;
    trim.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    trim.offset = FIRST;
    CHECK(decode(ask(w, await_leader(w, NO_NODE), FRAME_STREAM_TRIM, &trim)).code == 0);
    put_batches(w, 3, 700);
    await_recovery_point(w);
    uint64_t copied = tier.batches;
    struct object_sim_faults faults = slow;
    faults.fail_before_ppm = faults.fail_after_ppm = faults.drop_ppm = 15000;
    set_faults(&faults);
    CHECK(start_copy(w, "s", "c") == 0);
    select_stream(w, "c");
    for (uint64_t offset = 0; offset < end_offset() / 2; offset += 50 * RECORDS) {
        unsigned victim = await_copying(w, offset);
        run_ms(w, env_random_below(w->env, 200));
        node_down(w, victim, SIM_CRASH_POWER);
        await_copying(w, 0);
        node_up(w, victim);
        run_ms(w, 300);
        limit_transfers(w, victim);
    }
    select_stream(w, "s");
    put_batches(w, 5, 10);
    await_copy(w, "c");
    set_faults(NULL);
    const struct shard_state *state = &leading_shard(w)->state;
    CHECK(state->first == FIRST && state->next == copied * RECORDS && !state->closed);
    CHECK(state->manifest.refs[0].level > 0 && state->losses == NULL);
    select_stream(w, "s");
    check_all_readable(w, 0, FIRST);
    select_stream(w, "c");
    tier.batches = copied;
    check_all_readable(w, (unsigned)env_random_below(w->env, 3), FIRST);
    CHECK(position_at(w, 0, tier.times_ms[100]).offset == 100 * (uint64_t)RECORDS);
}

static void a_copy_survives_changes_of_its_leader(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 3); seed++) {
        if (!story_holds(copied_despite_faults, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

STORY(a_copy_takes_puts_and_outlives_its_source_and_its_cluster)
{
    backup_open(w);
    keep_nothing_deleted(w);
    put_batches(w, 40, 30);
    await_recovery_point(w);
    uint8_t source_id[16];
    memcpy(source_id, w->stream_id, sizeof source_id);
    CHECK(start_copy(w, "s", "s") == SLUICE_E_EXISTS);
    CHECK(start_copy(w, "s", "@c") == SLUICE_E_INVALID);
    CHECK(start_copy(w, "", "c") == SLUICE_E_INVALID);
    CHECK(start_copy(w, "t", "c") == SLUICE_E_NOT_FOUND && find_stream(w, "c") == NULL);
    CHECK(start_copy(w, "s", "c") == 0);
    remove_stream(w, "s");
    await_copy(w, "c");
    struct client *c = dial(w, await_leader(w, NO_NODE));
    struct answer a =
        decode(client_await(c, put_send(c, NULL, tier.batches, RECORDS, RECORD_BYTES), 5000));
    CHECK(a.code == 0 && a.offset == end_offset());
    tier.times_ms[tier.batches++] = a.time_ms;
    await_purge(w, source_id);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 41);
    check_all_readable(w, 1, 0);
}

STORY(a_slow_copy_delays_no_backup_and_is_cancelled_by_its_deletion)
{
    backup_open(w);
    keep_nothing_deleted(w);
    put_batches(w, 200, 20);
    await_recovery_point(w);
    set_faults(
        &(struct object_sim_faults){.prefix = STORE_EXTENTS, .delay_ns = {300 * MS, 300 * MS}});
    CHECK(start_copy(w, "s", "c") == 0);
    select_stream(w, "c");
    await_recovery_point(w);
    unsigned node = await_copying(w, 0);
    CHECK(current_stream(w)->status == STREAM_CREATING && count_objects(w->stream_id) > 0);
    CHECK(start_copy(w, "c", "d") != 0);
    remove_stream(w, "c");
    set_faults(NULL);
    await_purge(w, w->stream_id);
    CHECK(w->nodes[node].node->shared.memory->transfer_bytes == 0);
    select_stream(w, "s");
    check_all_readable(w, 0, 0);
}

STORY(an_unfinished_copy_is_reported_by_verifications_and_restores)
{
    backup_open(w);
    put_batches(w, 300, 20);
    await_recovery_point(w);
    set_faults(&(struct object_sim_faults){
        .prefix = STORE_EXTENTS, .ops = 1u << OBJECT_PUT, .delay_ns = {400 * MS, 400 * MS}});
    CHECK(start_copy(w, "s", "c") == 0);
    await_recovery_point(w);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__VERIFY;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
    for (unsigned i = 0; describe_store(w)->verification->ended_ms == 0; i++) {
        CHECK(i < 40);
        run_ms(w, 250);
    }
    const Sluice__StoreVerification *v = describe_store(w)->verification;
    CHECK(v->error[0] == '\0' && v->damaged == 0);
    CHECK(v->n_damage == 1 && strcmp(v->damage[0]->stream, "c") == 0);
    CHECK(strstr(v->damage[0]->problem, "unfinished copy") != NULL);
    CHECK(find_stream(w, "c")->status == STREAM_CREATING);
    lose_cluster(w);
    set_faults(NULL);
    const Sluice__StoreRestoreReply *r = restore_cluster(w);
    CHECK(r->n_damage == 1 && strcmp(r->damage[0]->stream, "c") == 0 && !r->damage[0]->repaired);
    const Sluice__RestoredShard *row = r->ends[0];
    CHECK(strcmp(row->stream, "c") == 0 && row->captured_ms == 0 && row->end_offset == 0);
    CHECK(tier.batches == 300);
    check_all_readable(w, 0, 0);
}

STORY(a_copy_has_the_records_of_an_earlier_point)
{
    backup_open(w);
    put_batches(w, 20, 30);
    await_recovery_point(w);
    Sluice__StoreRestore m = copy_request("s", "c");
    m.at_ms = env_wall_ms(w->env);
    run_ms(w, 1000);
    put_batches(w, 20, 30);
    await_recovery_point(w);
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == 0);
    run_ms(w, 100);
    await_copy(w, "c");
    tier.batches = 20;
    CHECK(leading_shard(w)->state.next == end_offset());
    check_all_readable(w, 0, 0);
    remove_stream(w, "s");
    CHECK(start_copy(w, "s", "d") == 0);
    await_copy(w, "d");
    tier.batches = 40;
    check_all_readable(w, 0, 0);
}

STORY(a_missing_extent_costs_the_copy_only_its_own_records)
{
    tier_open(w);
    put_batches(w, 60, 30);
    await_released(w, 100);
    set_passphrase(w, passphrase_key); /* no tail has the released records */
    await_recovery_point(w);
    const char *name = object_with(50, false);
    const struct object_ref lost = ref_of(name);
    CHECK(object_sim_delete(tier.store, name));
    CHECK(start_copy(w, "s", "c") == 0);
    await_copy(w, "c");
    int code;
    CHECK(read_from(w, 0, 0, &code) == lost.from && code == SLUICE_E_CORRUPT);
    check_all_readable(w, 0, lost.to);
}

/* ---- Kafka ---- */

/* The fixture reads the topic "s", so the copy is copied back. */
static struct kafka_client *replace_by_copy(struct world *w)
{
    await_recovery_point(w);
    CHECK(start_copy(w, "s", "0") == 0); /* this name precedes that of a compacted copy */
    await_copy(w, "0");
    remove_stream(w, "s");
    await_recovery_point(w);
    CHECK(start_copy(w, "0", "s") == 0);
    await_copy(w, "s");
    remove_stream(w, "0");
    return kafka_dial(w, 0);
}

STORY(a_split_topic_keeps_its_shards_and_offsets)
{
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    write_keys(c, 0, 0, 10, 10);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.force = true; /* the stream may be compacted */
    split.name = TEXT("s");
    CHECK(decode(ask(w, 0, FRAME_STREAM_RESHARD, &split)).code == 0);
    run_ms(w, 3000);
    write_keys(c, 0, 10, 5, 10);
    write_keys(c, 1, 0, 7, 10);
    uint64_t created_s = current_stream(w)->shards[2].created_s;
    c = replace_by_copy(w);
    const struct map_stream *s = current_stream(w);
    CHECK(s->n_shards == 3 && s->n_open == 2 && s->next_shard == 3);
    CHECK(s->shards[2].created_s == created_s && leading_shard(w)->state.closed);
    write_keys(c, 0, 15, 5, 10);
    CHECK(check_table(c, 0) == 20 && check_table(c, 1) == 7);
    CHECK(offset_for(c, 0, LATEST) == 20 && offset_for(c, 0, TIME_BASE + 12) == 12);
}

STORY(a_compacted_topic_keeps_its_table_and_is_compacted_further)
{
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 0, 5, 10);
    await_records(c, 0, 10);
    c = replace_by_copy(w);
    CHECK(check_table(c, 0) == 10);
    write_keys(c, 0, 3, 4, 10);
    await_records(c, 0, 10);
}

/* ---- protection ---- */

static char *encrypt_with_new_key(struct client *admin)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    const struct got *g =
        client_await(admin, client_send(admin, FRAME_KEY_CHANGE, &m, NULL, 0), 9000);
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.name = TEXT("s");
    update.encryption = SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    update.key = xmalloc(37);
    key_id_text(sluice__key_reply__unpack(NULL, g->len, g->message)->key->id.data, update.key);
    CHECK(request_code(admin, FRAME_STREAM_UPDATE, &update) == 0);
    run_ms(admin->w, 2000);
    return update.key;
}

static void enable_key(struct world *w, char *key, bool enabled)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = enabled ? SLUICE__KEY_CHANGE__KIND__ENABLE : SLUICE__KEY_CHANGE__KIND__DISABLE;
    m.key = key;
    CHECK(request_code(dial(w, 0), FRAME_KEY_CHANGE, &m) == 0);
    run_ms(w, 1000);
}

static bool a_node_reports(struct world *w, const char *text)
{
    const Sluice__StoreReply *r = describe_store(w);
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (strstr(r->nodes[i]->error, text) != NULL) {
            return true;
        }
    }
    return false;
}

STORY(each_record_keeps_its_key)
{
    backup_open(w);
    char *former = encrypt_with_new_key(dial(w, 0));
    put_batches(w, 5, 30);
    char *current = encrypt_with_new_key(dial(w, 0));
    put_batches(w, 5, 30);
    await_recovery_point(w);
    enable_key(w, current, false);
    CHECK(start_copy(w, "s", "c") == SLUICE_E_KEY_DISABLED);
    enable_key(w, current, true);
    enable_key(w, former, false);
    CHECK(start_copy(w, "s", "c") == 0);
    run_ms(w, 5000);
    CHECK(a_node_reports(w, "disabled") && find_stream(w, "c")->status == STREAM_CREATING);
    enable_key(w, former, true);
    await_copy(w, "c");
    CHECK(strcmp(current_stream(w)->key_name, current) == 0);
    check_all_readable(w, 0, 0);
    enable_key(w, former, false);
    CHECK(fetch(dial(w, 0), 0, 0).code == SLUICE_E_KEY_DISABLED);
    check_all_readable(w, 0, 5 * (uint64_t)RECORDS);
}

static void tune_secure(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    auth_on(s, node);
}

static void set_source_policy(struct client *admin, const char *policy)
{
    Sluice__ResourceChange m = SLUICE__RESOURCE_CHANGE__INIT;
    m.stream = TEXT("s");
    m.policy = TEXT(policy);
    CHECK(request_code(admin, FRAME_RESOURCE_CHANGE, &m) == 0);
}

static void start_backup_as(struct client *admin)
{
    uint8_t public_key[CRYPT_PUBLIC], parameters[BACKUP_KEY_PARAMETERS] = {0};
    crypt_box_public(passphrase_key, public_key);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(STORE_URL);
    m.backup_key = (ProtobufCBinaryData){sizeof public_key, public_key};
    m.backup_parameters = (ProtobufCBinaryData){sizeof parameters, parameters};
    CHECK(request_code(admin, FRAME_STORE_CHANGE, &m) == 0);
}

STORY(the_current_policies_decide_who_copies_and_reads)
{
#define RESTORE STATEMENT("Allow", "sluice:Restore", "\"*\"")
#define READ(name) STATEMENT("Allow", "kinesis:GetRecords", ON_STREAM(name))
#define CREATE(name) STATEMENT("Allow", "kinesis:CreateStream", ON_STREAM(name))
    tier.world = w;
    w->tune = tune_secure;
    world_open(w, 1);
    struct client *admin = sign_in_admin(w, &(struct user){0});
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = TEXT("s");
    create.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &create) == 0);
    start_backup_as(admin);
    const struct user copier = make_user(admin, "o"), barred = make_user(admin, "b"),
                      guest = make_user(admin, "g");
    set_policy(admin, "b", POLICY(RESTORE "," READ("*") "," CREATE("*")), "b");
    run_ms(w, 4000);
    Sluice__StoreRestore m = copy_request("s", "c");
    m.at_ms = env_wall_ms(w->env);
    run_ms(w, 1000);
    set_source_policy(
        admin, POLICY(STATEMENT("Deny", "kinesis:GetRecords", ON_SOURCE_FOR("b")) "," STATEMENT(
                   "Allow", "kinesis:GetRecords", ON_SOURCE_FOR("g"))));
    CHECK(request_code(sign_in_user(w, &barred), FRAME_STORE_RESTORE, &m) == SLUICE_E_DENIED);
    static const char *const policies[] = {POLICY(RESTORE "," READ("c") "," CREATE("*")),
                                           POLICY(RESTORE "," READ("*") "," CREATE("s")),
                                           POLICY(READ("*") "," CREATE("*")),
                                           POLICY(RESTORE "," READ("*") "," CREATE("c"))};
    for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
        set_policy(admin, "o", policies[i], i == 0 ? "o" : NULL);
        CHECK(request_code(sign_in_user(w, &copier), FRAME_STORE_RESTORE, &m) ==
              (i + 1 < ARRAY_LEN(policies) ? SLUICE_E_DENIED : 0));
    }
    run_ms(w, 100);
    await_copy(w, "c");
    CHECK(strcmp(find_stream(w, "c")->creator, "o") == 0);
    CHECK(fetch(sign_in_user(w, &copier), 0, 0).code == 0);
    CHECK(fetch(sign_in_user(w, &barred), 0, 0).code == SLUICE_E_DENIED);
    CHECK(fetch(sign_in_user(w, &guest), 0, 0).code == SLUICE_E_DENIED);
}

/* Returns a client that has every permission in the account TEAM. */
static struct client *sign_in_team(struct client *admin)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT, policy = m;
    m.account = policy.account = TEXT(TEAM);
    m.user = policy.policy = TEXT("team");
    m.kind = SLUICE__ACCESS_CHANGE__KIND__USER_CREATE;
    policy.kind = SLUICE__ACCESS_CHANGE__KIND__POLICY_SET;
    policy.document = TEXT(POLICY(STATEMENT("Allow", "*", "\"*\"")));
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &m) == 0);
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &policy) == 0);
    m.kind = SLUICE__ACCESS_CHANGE__KIND__KEY_CREATE;
    const struct got *g =
        client_await(admin, client_send(admin, FRAME_ACCESS_CHANGE, &m, NULL, 0), 15000);
    Sluice__AccessReply *r = sluice__access_reply__unpack(NULL, g->len, g->message);
    struct user user = {0};
    snprintf(user.id, sizeof user.id, "%s", r->key->id);
    snprintf(user.secret, sizeof user.secret, "%s", r->key->secret);
    sluice__access_reply__free_unpacked(r, NULL);
    m.kind = SLUICE__ACCESS_CHANGE__KIND__ATTACH;
    m.policy = policy.policy;
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &m) == 0);
    run_ms(admin->w, 100);
    return sign_in_user(admin->w, &user);
}

STORY(an_administrator_copies_in_another_account_and_cannot_read)
{
    tier.world = w;
    w->tune = tune_secure;
    world_open(w, 1);
    struct client *admin = sign_in_admin(w, &(struct user){0}), *team = sign_in_team(admin);
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    Sluice__StreamDescribe describe = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamDelete delete = SLUICE__STREAM_DELETE__INIT;
    Sluice__StoreRestore m = copy_request("s", "c");
    delete.force = true;
    create.account = describe.account = delete.account = m.account = TEXT(TEAM);
    create.name = describe.name = delete.name = m.stream;
    create.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &create) == SLUICE_E_DENIED);
    CHECK(request_code(team, FRAME_STREAM_CREATE, &create) == 0);
    start_backup_as(admin);
    const struct user other = make_user(admin, "o");
    set_policy(admin, "o", POLICY(RESTORE "," STATEMENT("Allow", "kinesis:*", "\"*\"")), "o");
    run_ms(w, 4000);
    CHECK(request_code(team, FRAME_STORE_RESTORE, &m) == SLUICE_E_DENIED);
    CHECK(request_code(sign_in_user(w, &other), FRAME_STORE_RESTORE, &m) == SLUICE_E_DENIED);
    CHECK(request_code(sign_in_user(w, &other), FRAME_STREAM_DESCRIBE, &describe) ==
          SLUICE_E_DENIED);
    CHECK(request_code(admin, FRAME_STORE_RESTORE, &m) == 0);
    CHECK(request_code(admin, FRAME_STREAM_DESCRIBE, &describe) == 0);
    CHECK(request_code(admin, FRAME_STREAM_DELETE, &delete) == SLUICE_E_DENIED);
    run_ms(w, 4000);
    for (unsigned i = 0; i < 2; i++) {
        const struct map_stream *s =
            cluster_map_stream(w->nodes[0].node->map, TEAM, i == 0 ? "s" : "c");
        CHECK(s != NULL && strcmp(s->creator, i == 0 ? "team" : "") == 0);
        memcpy(w->stream_id, s->id, sizeof s->id);
        CHECK(fetch(team, 0, 0).code == 0 && fetch(admin, 0, 0).code == SLUICE_E_DENIED);
    }
}

static void tune_level_14(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->test_features = 14;
}

STORY(a_copy_needs_level_15)
{
    tier.world = w;
    w->tune = tune_level_14;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    set_passphrase(w, passphrase_key);
    await_recovery_point(w);
    CHECK(start_copy(w, "s", "c") == SLUICE_E_NOT_SUPPORTED && find_stream(w, "c") == NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_copy_survives_changes_of_its_leader),
        cmocka_unit_test(a_copy_takes_puts_and_outlives_its_source_and_its_cluster),
        cmocka_unit_test(a_slow_copy_delays_no_backup_and_is_cancelled_by_its_deletion),
        cmocka_unit_test(an_unfinished_copy_is_reported_by_verifications_and_restores),
        cmocka_unit_test(a_copy_has_the_records_of_an_earlier_point),
        cmocka_unit_test(a_missing_extent_costs_the_copy_only_its_own_records),
        cmocka_unit_test(a_split_topic_keeps_its_shards_and_offsets),
        cmocka_unit_test(a_compacted_topic_keeps_its_table_and_is_compacted_further),
        cmocka_unit_test(each_record_keeps_its_key),
        cmocka_unit_test(the_current_policies_decide_who_copies_and_reads),
        cmocka_unit_test(an_administrator_copies_in_another_account_and_cannot_read),
        cmocka_unit_test(a_copy_needs_level_15),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
