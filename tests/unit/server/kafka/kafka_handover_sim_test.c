/* Handovers in simulated clusters: M1 to M3. The standby starts on the emptied hosts. */
#include "tests/unit/server/cluster/server_restore_at_fixture.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "server/state/restore/restore_image.h"

#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name
#define PHASE(name) SLUICE__STORE_REPLY__HANDOVER__##name

static void tune_real_time(struct settings *s, unsigned node)
{
    kafka_tier_tune(s, node);
    s->time_scale = 1;
}

static void open_site(struct world *w, uint32_t shards)
{
    tier.world = w;
    w->tune = tune_real_time;
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", shards, 3);
    set_passphrase(w, passphrase_key);
    w->group = current_stream(w)->shards->group;
    run_ms(w, 1000);
}

static int request_change(struct world *w, Sluice__StoreChange__Change change, bool force)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = change;
    m.url = TEXT(STORE_URL);
    m.force = force;
    return decode(ask(w, any_node(w), FRAME_STORE_CHANGE, &m)).code;
}

static enum handover_phase get_phase(struct world *w)
{
    return handover_phase_of(lane_store_handover(w->nodes[any_node(w)].node->shared.lanes[0]));
}

static void run_to_phase(struct world *w, enum handover_phase phase)
{
    CHECK(request_change(w, CHANGE(HAND_OVER), false) == 0);
    for (unsigned i = 0; get_phase(w) != phase; i++) {
        CHECK(i < 6000);
        run_ms(w, 5);
    }
}

static void await_mark(struct world *w)
{
    for (unsigned i = 0; describe_store(w)->handover != PHASE(HANDED_OVER); i++) {
        CHECK(i < 100);
        run_ms(w, 500);
    }
}

static void deny_puts(const char *prefix)
{
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = prefix, .deny = true});
}

static struct answer put_one(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    struct answer a = put(c, NULL, 0, 1);
    env_conn_close(&c->conn);
    return a;
}

static int commit_offset(struct kafka_client *c, int64_t offset)
{
    struct kafka_offset_commit_request *q = KAFKA_NEW(c, offset_commit_request);
    q->group_id = "plain";
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->committed_offset = offset;
    const struct kafka_offset_commit_response *r = KAFKA_CALL(c, 7, q);
    return r->topics->partitions->error_code;
}

static Sluice__StoreRestore start_standby(struct world *w)
{
    lose_cluster(w);
    Sluice__StoreRestore m = cluster_request(w, 0);
    m.force = false;
    m.owner_mark = TEXT("start"); /* a watch would be the reply */
    return m;
}

static void check_continues(struct world *w, Sluice__StoreRestore m)
{
    const Sluice__StoreRestoreReply *r = run_restore(w, &m);
    CHECK(r->handed_over && !r->offsets_jump && !r->partial_transactions);
    CHECK(current_stream(w)->next_shard < RESTORE_SHARD_JUMP && current_stream(w)->first_base == 0);
    w->group = current_stream(w)->shards->group;
}

static void check_jumps(struct world *w, Sluice__StoreRestore m)
{
    m.force = true;
    CHECK(run_restore(w, &m)->offsets_jump);
    CHECK(current_stream(w)->open[0]->shard >= RESTORE_SHARD_JUMP);
    CHECK(current_stream(w)->open[0]->base >= RESTORE_OFFSET_JUMP);
}

/* Makes the node act as if its map were from before the handover, until it gets the next one. */
static void forget_handover(struct world *w, unsigned node)
{
    for (unsigned i = 0; i < w->nodes[node].node->shared.n_lanes; i++) {
        w->nodes[node].node->shared.lanes[i]->store->handover = 0;
    }
}

/* ---- M1 ---- */

STORY(m1_puts_and_offsets_continue_there_and_back)
{
    open_site(w, 1);
    uint64_t end = 0;
    for (int64_t trip = 0, committed = 0; trip < 2; trip++) {
        struct kafka_client *c = kafka_dial(w, 0);
        for (unsigned i = 0; commit_offset(c, committed) != 0; i++, run_ms(w, 200)) {
            CHECK(i < 50);
        }
        CHECK(request_change(w, CHANGE(HAND_OVER), false) == 0);
        for (unsigned i = 0; get_phase(w) != HANDOVER_COMMITTED; i++, run_ms(w, 20)) {
            struct answer a = put_one(w);
            CHECK(i < 300 && (a.code == 0 ? a.offset == end++
                                          : sluice_error_outcome(a.code) == SLUICE_REJECTED));
            committed += commit_offset(c, committed + 1) == 0;
        }
        await_mark(w);
        check_continues(w, start_standby(w));
        c = kafka_dial(w, 0);
        CHECK(committed > 0 && txn_stable_group_offset(c, "plain") == committed);
        CHECK(txn_read_committed(c, 0).n == end && put_one(w).offset == end++);
    }
}

static bool write_transaction(struct test_transactor *t, int64_t n)
{
    return txn_write(t, 0, numbered(n, 1)) == 0 && txn_write(t, 1, numbered(n, 1)) == 0 &&
           txn_send_offset(t, "g", n + 1) == 0;
}

static void check_transactions(struct world *w, int64_t n)
{
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(txn_counts_to(c, 0, (size_t)n) && txn_counts_to(c, 1, (size_t)n));
    CHECK(txn_stable_group_offset(c, "g") == n);
}

STORY(m1_exactly_the_acknowledged_transactions_survive)
{
    open_site(w, 2);
    for (int64_t n = 0; n < 2; n++) {
        struct test_transactor idle = txn_open(kafka_dial(w, 0), "idle", n == 0);
        struct test_transactor t = txn_open(kafka_dial(w, 0), "id", n == 0);
        CHECK(write_transaction(&idle, n) && txn_end(&idle, true) == 0);
        CHECK(write_transaction(&t, n + 1));
        run_to_phase(w, HANDOVER_FROZEN);
        t.once = true;
        CHECK(txn_is_retriable(txn_end(&t, true)));
        restart(w, txn_coordinator_node(w, "idle"), SIM_CRASH_KILL); /* its END is repeated */
        await_mark(w);
        check_continues(w, start_standby(w));
        check_transactions(w, n + 1);
    }
}

STORY(m1_a_commit_that_meets_the_freeze_waits_for_the_cancellation)
{
    open_site(w, 2);
    struct test_transactor t = txn_open(kafka_dial(w, 0), "id", true);
    CHECK(write_transaction(&t, 0));
    run_to_phase(w, HANDOVER_FROZEN);
    run_ms(w, 100);
    struct shard *s = txn_leader_of(w, transaction_stream_name(transaction_slot("id")).text, 0);
    const uint32_t step = s->state.handover;
    s->state.handover = s->lane->store->handover = 0; /* as a leader with an old map */
    const struct kafka_end_txn_request end = {t.id, t.producer, t.epoch, true};
    KAFKA_SEND(kafka_dial(w, 0), 5, &end);
    run_ms(w, 50);
    s->state.handover = s->lane->store->handover = step;
    run_ms(w, 5000);
    CHECK(get_phase(w) == HANDOVER_FROZEN && txn_counts_to(t.c, 0, 0));
    CHECK(request_change(w, CHANGE(CANCEL_HAND_OVER), false) == 0 && txn_end(&t, true) == 0);
    check_transactions(w, 1);
}

STORY(m1_the_final_point_waits_for_every_log)
{
    open_site(w, 1);
    leading_shard(w)->control_busy = true; /* it cannot propose its freeze */
    run_to_phase(w, HANDOVER_FROZEN);
    run_ms(w, 3000);
    CHECK(strstr(describe_store(w)->handover_waits, "not frozen yet") != NULL);
}

STORY(m1_a_split_finishes_first_and_later_changes_are_refused)
{
    open_site(w, 1);
    put_records(w, 2);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.force = true; /* the stream may be compacted */
    split.name = TEXT("s");
    client_send(dial(w, 0), FRAME_STREAM_RESHARD, &split, NULL, 0);
    run_ms(w, 20);
    run_to_phase(w, HANDOVER_PREPARING);
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = TEXT("late");
    create.shards = 1;
    CHECK(decode(ask(w, 0, FRAME_STREAM_CREATE, &create)).code == SLUICE_E_CONFLICT);
    await_mark(w);
    CHECK(decode(ask(w, 0, FRAME_STREAM_CREATE, &create)).code == SLUICE_E_REFUSED);
    check_continues(w, start_standby(w));
    CHECK(current_stream(w)->n_shards == 3);
    put_records(w, 1);
    split_shard(w);
    put_records(w, 1);
}

/* ---- M2 ---- */

STORY(m2_a_handover_can_be_canceled_until_it_is_committed)
{
    open_site(w, 1);
    for (enum handover_phase phase = HANDOVER_PREPARING; phase <= HANDOVER_FROZEN; phase++) {
        run_to_phase(w, phase);
        run_ms(w, 100);
        CHECK(put_one(w).code == (phase == HANDOVER_FROZEN ? SLUICE_E_BUSY : 0));
        CHECK(request_change(w, CHANGE(CANCEL_HAND_OVER), false) == 0);
        run_ms(w, 1000);
        CHECK(get_phase(w) == HANDOVER_NONE && put_one(w).code == 0);
    }
    deny_puts(STORE_OWNERS);
    run_to_phase(w, HANDOVER_COMMITTED);
    run_ms(w, 1000);
    CHECK(describe_store(w)->handover == PHASE(COMMITTED));
    const Sluice__StoreChange__Change changes[] = {CHANGE(CANCEL_HAND_OVER), CHANGE(KEEP_SERVING),
                                                   CHANGE(TAKE_OVER), CHANGE(SET), CHANGE(POINT)};
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        CHECK(request_change(w, changes[i], true) == SLUICE_E_REFUSED);
    }
    CHECK(put_one(w).code == SLUICE_E_BUSY);
}

STORY(clients_of_the_former_site_retry_on_new_connections)
{
    open_site(w, 1);
    struct kafka_client *reader = kafka_dial(w, 0), *writer = kafka_dial(w, 0);
    CHECK(produce(writer, numbered(0, 1))->error_code == 0);
    CHECK(request_change(w, CHANGE(HAND_OVER), false) == 0);
    await_mark(w);
    CHECK(produce(writer, numbered(1, 1))->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(kafka_await_end(writer, 2000));
    CHECK(txn_is_retriable(commit_offset(reader, 1))); /* its coordinator was never created */
    CHECK(txn_read_committed(reader, 0).n == 1 && !reader->ended);
}

STORY(m2_a_handover_that_cannot_finish_ends_by_itself)
{
    open_site(w, 1);
    run_to_phase(w, HANDOVER_FROZEN);
    deny_puts(NULL);
    run_ms(w, 290000);
    CHECK(put_one(w).code == SLUICE_E_BUSY);
    run_ms(w, 15000);
    CHECK(get_phase(w) == HANDOVER_NONE && put_one(w).code == 0);
}

STORY(m2_a_new_leader_continues_each_phase_and_repeats_the_mark)
{
    open_site(w, 1);
    for (enum handover_phase phase = HANDOVER_PREPARING; phase <= HANDOVER_COMMITTED; phase++) {
        CHECK(put_one(w).offset == phase - HANDOVER_PREPARING);
        deny_puts(STORE_OWNERS);
        run_to_phase(w, phase);
        const unsigned lost = controller_leader(w);
        node_down(w, lost, SIM_CRASH_KILL);
        set_faults(&(struct object_sim_faults){
            .ops = 1u << OBJECT_PUT, .prefix = STORE_OWNERS, .fail_after_ppm = OBJECT_SIM_ALWAYS});
        run_ms(w, 3000);
        await_mark(w);
        set_faults(NULL);
        const struct object_sim_stats before = *object_sim_stats(tier.store);
        node_up(w, lost);
        run_ms(w, 65000);
        CHECK(object_sim_stats(tier.store)->requests[OBJECT_PUT] == before.requests[OBJECT_PUT]);
        check_continues(w, start_standby(w));
    }
}

STORY(m2_a_leader_with_an_old_map_accepts_nothing)
{
    open_site(w, 1);
    run_to_phase(w, HANDOVER_FROZEN);
    deny_puts(NULL);
    run_ms(w, 200);
    for (unsigned i = 0; i < 3; i++) {
        restart(w, i, SIM_CRASH_KILL);
    }
    forget_handover(w, await_leader(w, NO_NODE));
    CHECK(put_one(w).code == SLUICE_E_BUSY);
}

/* Runs a restore until the store has its claim. */
static struct client *run_to_claim(struct world *w, const Sluice__StoreRestore *m)
{
    struct client *c = dial(w, controller_leader(w));
    client_send(c, FRAME_STORE_RESTORE, m, NULL, 0);
    for (unsigned i = 0; list_objects(STORE_OWNERS "00000002") == 0; i++) {
        CHECK(i < 5000);
        run_ms(w, 1);
    }
    return c;
}

static Sluice__StoreRestore hand_over_site(struct world *w)
{
    open_site(w, 1);
    CHECK(put_one(w).code == 0 && request_change(w, CHANGE(HAND_OVER), false) == 0);
    await_mark(w);
    return start_standby(w);
}

STORY(m2_a_standby_yields_to_a_simultaneous_one)
{
    const Sluice__StoreRestore m = hand_over_site(w);
    struct client *c = run_to_claim(w, &m);
    object_sim_write(tier.store, STORE_OWNERS "00000002-0000000000000001-0000000000000001", "x", 1);
    CHECK(decode(client_await(c, c->correlation, 10000)).code == SLUICE_E_IN_USE);
}

/* ---- M3 ---- */

STORY(m3_only_the_first_restore_keeps_the_offsets)
{
    Sluice__StoreRestore m = hand_over_site(w);
    m.read_only = true;
    check_jumps(w, m); /* a drill accepts puts, and can be promoted */
    deny_puts(STORE_TAILS);
    check_continues(w, start_standby(w));
    CHECK(put_one(w).offset == 1);
    check_jumps(w, start_standby(w));
}

STORY(m3_the_first_restore_survives_the_loss_of_its_leader)
{
    Sluice__StoreRestore m = hand_over_site(w);
    m.request_id = ID("a repeated call.");
    run_to_claim(w, &m);
    restart(w, controller_leader(w), SIM_CRASH_KILL);
    check_continues(w, m);
}

/* Returns a new request, after a restore has claimed the store and failed. */
static Sluice__StoreRestore interrupt_restore(struct world *w)
{
    Sluice__StoreRestore m = hand_over_site(w);
    set_faults(&(struct object_sim_faults){
        .ops = 1u << OBJECT_PUT, .prefix = STORE_OWNERS, .fail_after_ppm = OBJECT_SIM_ALWAYS});
    m.request_id = ID("an abandoned one");
    env_conn_close(&run_to_claim(w, &m)->conn);
    set_faults(&(struct object_sim_faults){.deny = true});
    run_ms(w, 30000);
    set_faults(NULL);
    m.request_id = ID("the next command");
    return m;
}

STORY(m3_an_interrupted_restore_can_be_repeated)
{
    check_continues(w, interrupt_restore(w));
}

static void restart_site(struct world *w)
{
    for (unsigned i = 0; i < 3; i++) {
        restart(w, i, SIM_CRASH_KILL);
    }
}

STORY(m3_a_restore_can_be_repeated_after_a_restart)
{
    const Sluice__StoreRestore m = interrupt_restore(w);
    restart_site(w);
    check_continues(w, m);
    CHECK(put_one(w).offset == 1);
}

#define SECOND_CLAIM STORE_OWNERS "00000002-0000000000000002"

/* A standby with the same disks has completed the restore, and may have accepted puts. */
static void claim_as_clone(void)
{
    object_sim_write(tier.store, SECOND_CLAIM "-0000000000000001", "x", 1);
}

STORY(m3_older_disks_of_a_standby_jump)
{
    const Sluice__StoreRestore m = interrupt_restore(w);
    claim_as_clone();
    restart_site(w);
    check_jumps(w, m);
}

static void restore_without_second_claim(struct world *w)
{
    const Sluice__StoreRestore m = hand_over_site(w);
    deny_puts(SECOND_CLAIM);
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code == 0);
    restart_site(w);
    run_ms(w, 70000);
    w->group = current_stream(w)->shards->group;
    CHECK(!shard_on(w, 0)->state.opened);
}

STORY(m3_shards_open_after_the_second_claim)
{
    restore_without_second_claim(w);
    set_faults(NULL);
    run_ms(w, 5000);
    CHECK(put_one(w).offset == 1);
}

STORY(m3_shards_stay_closed_if_a_clone_claims_first)
{
    restore_without_second_claim(w);
    claim_as_clone();
    set_faults(NULL);
    run_ms(w, 10000);
    CHECK(describe_store(w)->fenced[0] != '\0' && !shard_on(w, 0)->state.opened);
}

STORY(m3_points_from_before_a_handover_reuse_no_offset)
{
    Sluice__StoreRestore m = hand_over_site(w);
    m.dry_run = true;
    const uint64_t final_ms = m.at_ms = run_restore(w, &m)->recovery_ms;
    m.dry_run = false;
    check_continues(w, m); /* as with --consistent */
    CHECK(put_one(w).offset == 1);
    replace_stream_at(w, final_ms);
    CHECK(current_stream(w)->open[0]->base == 2 && txn_read_committed(kafka_dial(w, 0), 0).n == 1);
    m = start_standby(w);
    m.at_ms = final_ms;
    check_jumps(w, m);
}

STORY(m3_a_point_without_the_mark_jumps)
{
    open_site(w, 1);
    leading_shard(w)->control_busy = true; /* the frozen rounds stay incomplete */
    run_to_phase(w, HANDOVER_FROZEN);
    run_ms(w, 1000);
    deny_puts(STORE_POINTS); /* the newest point remains one of the handover's */
    CHECK(request_change(w, CHANGE(CANCEL_HAND_OVER), false) == 0);
    run_ms(w, 500);
    CHECK(put_one(w).code == 0);
    check_jumps(w, start_standby(w));
}

STORY(m3_an_excluded_stream_needs_consent_and_jumps)
{
    open_site(w, 1);
    create_stream(w, 0, "kept", 3);
    change_store(w, CHANGE(EXCLUDE));
    CHECK(request_change(w, CHANGE(HAND_OVER), false) == SLUICE_E_REFUSED);
    CHECK(request_change(w, CHANGE(HAND_OVER), true) == 0);
    await_mark(w);
    memcpy(w->stream_id, find_stream(w, "s")->id, sizeof w->stream_id);
    check_jumps(w, start_standby(w));
    CHECK(find_stream(w, "kept")->n_shards == 1);
}

/* ---- the standby ---- */

static void create_user(struct world *w, const char *name)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__USER_CREATE;
    m.user = TEXT(name);
    CHECK(decode(ask(w, 0, FRAME_ACCESS_CHANGE, &m)).code == 0);
}

static Sluice__StoreRestore make_check(Sluice__StoreRestore m)
{
    m.dry_run = m.as_standby = true;
    return m;
}

STORY(a_standby_may_have_users_and_the_restore_lists_them)
{
    const Sluice__StoreRestore m = hand_over_site(w), check = make_check(m);
    create_user(w, "admin");
    create_user(w, "prometheus");
    create_user(w, "worker");
    const Sluice__StoreRestoreReply *r = run_restore(w, &check);
    CHECK(r->n_damage == 2 && r->damage[0]->repaired);
    CHECK(strstr(r->damage[0]->problem, "user prometheus is discarded") != NULL);
    check_continues(w, m);
}

STORY(the_check_needs_every_node_to_write_and_delete)
{
    const Sluice__StoreRestore m = hand_over_site(w), check = make_check(m);
    for (unsigned node = 0; node < 3; node++) {
        const struct object_sim_faults faults = {
            .ops = 1u << (node == 0 ? OBJECT_DELETE : OBJECT_PUT), .deny = true};
        object_sim_set_faults(tier.store, node, &faults);
        CHECK(is_refused(w, &check, SLUICE_E_REFUSED, node == 0 ? "delete" : "write"));
        set_faults(NULL);
    }
    const size_t objects = list_objects("");
    CHECK(run_restore(w, &check)->handed_over && list_objects("") == objects);
    check_continues(w, m);
}

static void tune_other_site(struct settings *s, unsigned node)
{
    tune_real_time(s, node);
    snprintf(s->region, sizeof s->region, "eu-west-1");
    snprintf(s->kafka_msk_cluster, sizeof s->kafka_msk_cluster, "west/default");
    s->strict_keys = true;
}

STORY(other_settings_fail_the_check_but_not_the_restore)
{
    open_site(w, 1);
    CHECK(request_change(w, CHANGE(HAND_OVER), false) == 0);
    await_mark(w);
    w->tune = tune_other_site;
    const Sluice__StoreRestore m = start_standby(w), check = make_check(m);
    const char *expected = "region is 'eu-west-1' instead of 'us-east-1'; strict-keys is 'true' "
                           "instead of 'false'; kafka-msk-cluster is 'west/default' instead of "
                           "'sluice/default'";
    CHECK(is_refused(w, &check, SLUICE_E_INVALID, expected));
    CHECK(strcmp(run_restore(w, &m)->differing_settings, expected) == 0);
}

STORY(a_handover_needs_the_feature_level)
{
    tier.level = FEATURE_LEVEL_STANDBY - 1;
    open_site(w, 1);
    CHECK(request_change(w, CHANGE(HAND_OVER), false) == SLUICE_E_NOT_SUPPORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(m1_puts_and_offsets_continue_there_and_back),
        cmocka_unit_test(m1_exactly_the_acknowledged_transactions_survive),
        cmocka_unit_test(m1_a_commit_that_meets_the_freeze_waits_for_the_cancellation),
        cmocka_unit_test(m1_the_final_point_waits_for_every_log),
        cmocka_unit_test(m1_a_split_finishes_first_and_later_changes_are_refused),
        cmocka_unit_test(m2_a_handover_can_be_canceled_until_it_is_committed),
        cmocka_unit_test(m2_a_handover_that_cannot_finish_ends_by_itself),
        cmocka_unit_test(m2_a_new_leader_continues_each_phase_and_repeats_the_mark),
        cmocka_unit_test(m2_a_leader_with_an_old_map_accepts_nothing),
        cmocka_unit_test(m2_a_standby_yields_to_a_simultaneous_one),
        cmocka_unit_test(m3_only_the_first_restore_keeps_the_offsets),
        cmocka_unit_test(m3_the_first_restore_survives_the_loss_of_its_leader),
        cmocka_unit_test(m3_an_interrupted_restore_can_be_repeated),
        cmocka_unit_test(m3_a_restore_can_be_repeated_after_a_restart),
        cmocka_unit_test(m3_older_disks_of_a_standby_jump),
        cmocka_unit_test(m3_shards_open_after_the_second_claim),
        cmocka_unit_test(m3_shards_stay_closed_if_a_clone_claims_first),
        cmocka_unit_test(m3_points_from_before_a_handover_reuse_no_offset),
        cmocka_unit_test(m3_a_point_without_the_mark_jumps),
        cmocka_unit_test(m3_an_excluded_stream_needs_consent_and_jumps),
        cmocka_unit_test(clients_of_the_former_site_retry_on_new_connections),
        cmocka_unit_test(a_standby_may_have_users_and_the_restore_lists_them),
        cmocka_unit_test(the_check_needs_every_node_to_write_and_delete),
        cmocka_unit_test(other_settings_fail_the_check_but_not_the_restore),
        cmocka_unit_test(a_handover_needs_the_feature_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
