/* The cluster's settings and the hold of the feature level, in simulated clusters. */
#include "server_backup_fixture.h"

#include "proto/level_hold.h"
#include "server/node/config_file.h"
#include "server/node/node_config.h"
#include "server/settings_cluster.h"

#define STRING(s) ((char *)(uintptr_t)(s))
#define FAST "10000" /* a time scale at which the retention is 8.64 s */

enum { FILE_LINES = 4, EXPIRY_WAIT_MS = 30000 };

/* The nodes' configuration files. */
static struct {
    const char *name, *value;
} files[NODES][FILE_LINES];
static unsigned program_level[NODES]; /* 0: this program's */
static char last_error[ERR_MAX];

static void edit_file(unsigned node, const char *name, const char *value)
{
    unsigned i = 0;
    while (files[node][i].name != NULL && strcmp(files[node][i].name, name) != 0) {
        CHECK(++i < FILE_LINES);
    }
    files[node][i].name = name;
    files[node][i].value = value;
}

static void edit_all_files(const char *name, const char *value)
{
    for (unsigned node = 0; node < NODES; node++) {
        edit_file(node, name, value);
    }
}

static void read_file(struct settings *s, unsigned node)
{
    char err[ERR_MAX];
    s->lanes = 2;
    s->join = node == 3;
    s->test_features = program_level[node];
    for (unsigned i = 0; i < FILE_LINES && files[node][i].name != NULL; i++) {
        CHECK(settings_set(s, files[node][i].name, files[node][i].value, err) == 0);
    }
}

static void form(struct world *w, unsigned nodes)
{
    w->tune = read_file;
    world_open(w, nodes);
}

static void await_ready(struct world *w, unsigned node)
{
    char err[ERR_MAX];
    for (unsigned i = 0; w->nodes[node].node == NULL || !node_ready(w->nodes[node].node, err);
         i++) {
        CHECK(i < 3000);
        run_ms(w, 10);
    }
}

static void restart_node(struct world *w, unsigned node)
{
    node_down(w, node, SIM_CRASH_POWER);
    node_up(w, node);
    await_ready(w, node);
}

static void roll_out(struct world *w, unsigned node, const char *name, const char *value)
{
    edit_file(node, name, value);
    restart_node(w, node);
    run_ms(w, 1500);
}

/* Returns true if all lanes of the node have the value. */
static bool node_uses(struct world *w, unsigned node, const char *name, const char *value)
{
    const struct node_shared *n = &w->nodes[node].node->shared;
    char used[SETTING_VALUE_MAX];
    settings_format(node_config_settings(w->nodes[node].node), name, used);
    bool same = strcmp(used, value) == 0;
    for (unsigned i = 0; i < n->n_lanes && same; i++) {
        settings_format(&n->lanes[i]->settings, name, used);
        same = strcmp(used, value) == 0;
    }
    return same;
}

static bool all_use(struct world *w, const char *name, const char *value)
{
    bool same = true;
    for (unsigned node = 0; node < NODES; node++) {
        same = same && (w->nodes[node].node == NULL || node_uses(w, node, name, value));
    }
    return same;
}

static int send_change(struct world *w, unsigned node, uint8_t kind, const void *m)
{
    const struct got *g = ask(w, node, kind, m);
    if (g != NULL && g->kind == FRAME_ERROR) {
        err_set(last_error, "%s", sluice__error__unpack(NULL, g->len, g->message)->message);
    }
    run_ms(w, 1500);
    return decode(g).code;
}

/* Unsets the setting if `value` is NULL. */
static int change_setting(struct world *w, const char *name, const char *value, bool confirmed)
{
    Sluice__ConfigChange m = SLUICE__CONFIG_CHANGE__INIT;
    m.name = STRING(name);
    m.value = STRING(value != NULL ? value : "");
    m.unset = value == NULL;
    m.confirmed = confirmed;
    return send_change(w, any_node(w), FRAME_CONFIG_CHANGE, &m);
}

static bool is_refused(struct world *w, const char *name, const char *value, const char *reason)
{
    return change_setting(w, name, value, true) == SLUICE_E_INVALID &&
           strstr(last_error, reason) != NULL;
}

static const Sluice__ClusterStatusReply *get_status(struct world *w)
{
    const struct got *g =
        ask(w, any_node(w), FRAME_CLUSTER_STATUS, &(Sluice__Empty)SLUICE__EMPTY__INIT);
    CHECK(decode(g).code == 0);
    return sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
}

/* Returns a bit for each node that differs, by the status and by the node's own metric alike. */
static unsigned differing_nodes(struct world *w)
{
    const Sluice__ClusterStatusReply *r = get_status(w);
    unsigned bits = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        const struct node *n = w->nodes[r->nodes[i]->id - 1].node;
        CHECK(n == NULL || node_config_count_differing(n) == r->nodes[i]->n_settings_differing);
        bits |= (unsigned)(r->nodes[i]->n_settings_differing > 0) << (r->nodes[i]->id - 1);
    }
    return bits;
}

static void change_node(struct world *w, Sluice__NodeChange__Kind kind, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = node + 1;
    CHECK(send_change(w, any_node(w), FRAME_NODE_CHANGE, &m) == 0);
}

static int change_hold(struct world *w, bool hold)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind =
        hold ? SLUICE__ACCESS_CHANGE__KIND__POLICY_SET : SLUICE__ACCESS_CHANGE__KIND__POLICY_DELETE;
    m.policy = STRING(LEVEL_HOLD_POLICY);
    m.document = STRING(hold ? LEVEL_HOLD_DOCUMENT : "");
    return send_change(w, 0, FRAME_ACCESS_CHANGE, &m);
}

static void fill_stream(struct world *w)
{
    create_stream(w, 0, "orders", w->first);
    put_some(w, 5);
}

/* Lets the node lead the shard for longer than a scaled retention. Returns true if it then still
 * serves every record. */
static bool keeps_records(struct world *w, unsigned node)
{
    for (unsigned t = 0, led = 0; led < EXPIRY_WAIT_MS; t += 500) {
        CHECK(t < 4 * EXPIRY_WAIT_MS);
        unsigned now = leader(w);
        if (now != node && now != NO_NODE) {
            Sluice__Transfer m = SLUICE__TRANSFER__INIT;
            m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
            m.to_node = node + 1;
            ask(w, node, FRAME_TRANSFER, &m);
        }
        run_ms(w, 500);
        led += now == node ? 500 : 0;
    }
    put_some(w, 1); /* advances the log's time, by which readers filter */
    run_ms(w, 300);
    struct answer a = fetch(dial(w, node), 0, 0);
    return a.code == 0 && a.first == 0;
}

/* ---- one node differs ---- */

STORY(a_node_with_another_time_scale_expires_nothing)
{
    form(w, 3);
    fill_stream(w);
    roll_out(w, 2, "time-scale", FAST);
    CHECK(all_use(w, "time-scale", "1") && differing_nodes(w) == 4);
    const Sluice__ClusterStatusReply *r = get_status(w);
    CHECK(strstr(r->notes[r->n_notes - 1], "node 3 has time-scale = " FAST) != NULL);
    CHECK(keeps_records(w, 2));
    roll_out(w, 2, "time-scale", "1");
    CHECK(differing_nodes(w) == 0);
}

/* Node 1 is the controller's only voter, and stays down. */
static void restart_without_controller(struct world *w)
{
    for (unsigned node = 0; node < 3; node++) {
        node_down(w, node, SIM_CRASH_POWER);
    }
    node_up(w, 1);
    node_up(w, 2);
    run_ms(w, 1);
}

STORY(a_node_has_the_values_from_its_first_moment_without_a_controller)
{
    edit_all_files("controller-nodes", "1");
    form(w, 3);
    fill_stream(w);
    CHECK(change_setting(w, "record-max", "2MiB", false) == 0);
    edit_all_files("time-scale", FAST);
    edit_all_files("region", "eu-west-1");
    restart_without_controller(w);
    CHECK(all_use(w, "time-scale", "1") && all_use(w, "region", "us-east-1"));
    CHECK(w->nodes[2].node != NULL && node_uses(w, 2, "record-max", "2MiB"));
    CHECK(keeps_records(w, await_leader(w, NO_NODE)));
}

STORY(a_damaged_copy_expires_nothing_and_is_restored)
{
    edit_all_files("controller-nodes", "1");
    form(w, 3);
    fill_stream(w);
    run_ms(w, 1000);
    for (unsigned node = 1; node < 3; node++) {
        node_down(w, node, SIM_CRASH_POWER);
        edit_file(node, "time-scale", FAST);
        CHECK(sim_disk_flip_bit(w->nodes[node].host, "data/" CONFIG_FILE_NAME, 400) == 0);
    }
    restart_without_controller(w);
    run_ms(w, EXPIRY_WAIT_MS);
    const struct shard *s = shard_on(w, await_leader(w, NO_NODE));
    CHECK(s->state.first == 0 && shard_retention_ms(s) == 24 * 3600000ull);
    node_up(w, 0);
    run_ms(w, 8000);
    restart_without_controller(w);
    CHECK(all_use(w, "time-scale", "1"));
}

STORY(an_outdated_copy_expires_nothing)
{
    edit_all_files("controller-nodes", "1");
    edit_all_files("time-scale", FAST);
    form(w, 3);
    run_ms(w, 1000);
    node_down(w, 2, SIM_CRASH_POWER);
    CHECK(change_setting(w, "time-scale", "1", false) == 0);
    restart_without_controller(w);
    run_ms(w, 10000);
    CHECK(node_uses(w, 2, "time-scale", FAST));
    CHECK(settings_expiry_ms(&w->nodes[2].node->shared.lanes[1]->settings, 1) == 3600000);
    node_up(w, 0);
    run_ms(w, 8000);
    CHECK(all_use(w, "time-scale", "1"));
}

/* ---- commands ---- */

STORY(a_command_changes_the_limits_of_open_shards)
{
    edit_all_files("limits", "kinesis");
    form(w, 3);
    fill_stream(w);
    struct client *c = dial(w, await_leader(w, NO_NODE));
    CHECK(change_setting(w, "shard-records-per-s", "10", false) == 0);
    CHECK(put(c, NULL, 0, 10).code == 0);
    CHECK(put(c, NULL, 0, 10).code == SLUICE_E_THROTTLED);
    CHECK(change_setting(w, "limits", "off", false) == 0);
    CHECK(put(c, NULL, 0, 100).code == 0);
    CHECK(put(c, NULL, 0, 100).code == 0);
    CHECK(change_setting(w, "strict-keys", "yes", false) == 0 && all_use(w, "strict-keys", "true"));
    CHECK(access_strict_keys(w->nodes[1].node->shared.lanes[1]->access));
    CHECK(differing_nodes(w) == 0);
    CHECK(change_setting(w, "replicas", "1", false) == 0);
    create_stream(w, 1, "single", 0);
    CHECK(cluster_map_stream_by_id(w->nodes[1].node->map, w->stream_id)->replicas == 1);
}

STORY(invalid_commands_change_nothing)
{
    form(w, 3);
    uint64_t version = w->nodes[0].node->map->config->version;
    CHECK(is_refused(w, "replicas", "8", "not between 1 and 7"));
    CHECK(is_refused(w, "replicas", "", "is empty"));
    CHECK(is_refused(w, "controller-nodes", "2", "1, 3 or 5"));
    CHECK(is_refused(w, "limits", "some", "neither kinesis nor off"));
    CHECK(is_refused(w, "rebalanse", "on", "did you mean \"rebalance\""));
    CHECK(is_refused(w, "", NULL, "unknown setting"));
    CHECK(is_refused(w, "cache", "1GiB", "belongs to each node"));
    CHECK(is_refused(w, "region", "eu-west-1", "files of all nodes"));
    CHECK(is_refused(w, "account", NULL, "files of all nodes"));
    CHECK(change_setting(w, "encryption", "off", false) == SLUICE_E_REFUSED);
    CHECK(w->nodes[0].node->map->config->version == version);
}

STORY(a_change_that_deletes_records_needs_a_confirmation)
{
    form(w, 3);
    fill_stream(w);
    CHECK(change_setting(w, "time-scale", FAST, false) == SLUICE_E_REFUSED);
    CHECK(strstr(last_error, "deletes") != NULL && keeps_records(w, await_leader(w, NO_NODE)));
    CHECK(change_setting(w, "time-scale", FAST, true) == 0);
    CHECK(!keeps_records(w, await_leader(w, NO_NODE)));
    CHECK(change_setting(w, "time-scale", NULL, false) == 0 && all_use(w, "time-scale", "1"));
}

STORY(only_a_change_of_all_files_undoes_a_command)
{
    form(w, 3);
    CHECK(change_setting(w, "replace-after-s", "60", false) == 0);
    for (unsigned node = 0; node < 3; node++) {
        restart_node(w, node);
    }
    CHECK(all_use(w, "replace-after-s", "60") && differing_nodes(w) == 0);
    roll_out(w, 0, "replace-after-s", "900");
    roll_out(w, 1, "replace-after-s", "900");
    CHECK(all_use(w, "replace-after-s", "60") && differing_nodes(w) == 3);
    roll_out(w, 2, "replace-after-s", "900");
    CHECK(all_use(w, "replace-after-s", "900") && differing_nodes(w) == 0);
}

/* ---- files ---- */

STORY(the_last_node_of_a_rollout_is_ready_with_the_new_value)
{
    form(w, 3);
    roll_out(w, 0, "region", "eu-west-1");
    roll_out(w, 1, "region", "eu-west-1");
    CHECK(all_use(w, "region", "us-east-1"));
    edit_file(2, "region", "eu-west-1");
    restart_node(w, 2);
    CHECK(node_uses(w, 2, "region", "eu-west-1"));
    run_ms(w, 500);
    CHECK(all_use(w, "region", "eu-west-1"));
}

STORY(a_single_node_starts_with_its_changed_file)
{
    form(w, 1);
    CHECK(change_setting(w, "rebalance", "false", false) == 0);
    node_down(w, 0, SIM_CRASH_POWER);
    edit_file(0, "limits", "kinesis");
    node_up(w, 0);
    run_ms(w, 1);
    CHECK(node_uses(w, 0, "limits", "kinesis") && node_uses(w, 0, "rebalance", "false"));
    await_ready(w, 0);
    CHECK(node_uses(w, 0, "limits", "kinesis") && node_uses(w, 0, "rebalance", "false"));
    CHECK(differing_nodes(w) == 0);
}

STORY(a_dead_node_counts_until_it_is_removed)
{
    form(w, 3);
    node_up(w, 3);
    await_ready(w, 3);
    node_down(w, 3, SIM_CRASH_KILL);
    for (unsigned node = 0; node < 3; node++) {
        roll_out(w, node, "stream-metrics", "5");
    }
    CHECK(all_use(w, "stream-metrics", "100") && differing_nodes(w) == 7);
    change_node(w, SLUICE__NODE_CHANGE__KIND__REMOVE, 3);
    run_ms(w, 1000);
    CHECK(all_use(w, "stream-metrics", "5") && differing_nodes(w) == 0);
}

static void snapshot_often(struct settings *s, unsigned node)
{
    read_file(s, node);
    s->snapshot_bytes = s->trailing_bytes = 1;
}

STORY(joining_and_replaced_nodes_get_the_values_from_a_snapshot)
{
    w->tune = snapshot_often;
    world_open(w, 3);
    CHECK(change_setting(w, "kafka-partitions", "6", false) == 0);
    for (unsigned i = 0; i < 3; i++) {
        create_shards(w, 0, (const char[]){(char)('a' + i), '\0'}, 1, 3);
    }
    edit_file(3, "time-scale", FAST);
    node_up(w, 3);
    await_ready(w, 3);
    node_down(w, 1, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[1].host);
    run_ms(w, 5000);
    restart_node(w, 1);
    CHECK(all_use(w, "kafka-partitions", "6") && all_use(w, "time-scale", "1"));
    run_ms(w, 1500);
    CHECK(differing_nodes(w) == 8);
}

static void let_nodes_disagree(void)
{
    edit_file(0, "time-scale", FAST);
    edit_file(1, "time-scale", FAST);
    edit_file(0, "encryption", "false");
    edit_file(1, "encryption", "false");
    edit_file(1, "rebalance", "false");
    edit_file(2, "rebalance", "false");
}

static bool all_use_the_safe_values(struct world *w)
{
    return all_use(w, "time-scale", "1") && all_use(w, "encryption", "true") &&
           all_use(w, "rebalance", "false");
}

STORY(founders_that_disagree_get_the_safe_values)
{
    let_nodes_disagree();
    form(w, 3);
    CHECK(all_use_the_safe_values(w));
}

STORY(founders_with_different_voters_form_no_cluster)
{
    form(w, 3);
    edit_file(0, "controller-nodes", "1");
    lose_cluster(w);
    char err[ERR_MAX];
    for (unsigned node = 0; node < 3; node++) {
        CHECK(!node_ready(w->nodes[node].node, err) && strstr(err, "controller-nodes") != NULL);
    }
    edit_file(0, "controller-nodes", "5"); /* three founders, so three voters */
    restart_node(w, 0);
}

/* ---- upgrades ---- */

static void form_at_level_14(struct world *w)
{
    program_level[0] = program_level[1] = program_level[2] = 14;
    form(w, 3);
}

static void upgrade_all(struct world *w)
{
    for (unsigned node = 0; node < 3; node++) {
        program_level[node] = 0;
        restart_node(w, node);
    }
    run_ms(w, 10000);
}

STORY(below_level_15_a_difference_is_reported_and_expires_nothing)
{
    form_at_level_14(w);
    fill_stream(w);
    CHECK(change_hold(w, true) == 0);
    let_nodes_disagree();
    upgrade_all(w);
    CHECK(differing_nodes(w) == 3 && node_uses(w, 0, "encryption", "false"));
    CHECK(keeps_records(w, 0));
    CHECK(sim_disk_size(w->nodes[0].host, "data/" CONFIG_FILE_NAME) < 0);
    CHECK(change_hold(w, false) == 0 && all_use_the_safe_values(w));
}

STORY(below_level_15_a_common_time_scale_applies)
{
    edit_all_files("time-scale", FAST);
    form_at_level_14(w);
    fill_stream(w);
    CHECK(!keeps_records(w, await_leader(w, NO_NODE)));
}

STORY(a_hold_outlives_restarts_and_leaders)
{
    form_at_level_14(w);
    CHECK(change_hold(w, true) == 0);
    upgrade_all(w);
    for (unsigned node = 0; node < 3; node++) {
        restart_node(w, controller_leader(w));
    }
    for (unsigned node = 0; node < 3; node++) {
        node_down(w, node, SIM_CRASH_POWER);
        node_up(w, node);
    }
    run_ms(w, 10000);
    const Sluice__ClusterStatusReply *r = get_status(w);
    CHECK(r->feature_level == 14 && r->feature_level_held && r->n_withheld == FEATURE_LEVEL - 14);
    Sluice__ConfigChange m = SLUICE__CONFIG_CHANGE__INIT;
    m.name = STRING("rebalance");
    m.value = STRING("off");
    for (unsigned node = 0; node < 3; node++) {
        CHECK(send_change(w, node, FRAME_CONFIG_CHANGE, &m) == SLUICE_E_NOT_SUPPORTED);
        CHECK(strstr(last_error, "level 15, but the cluster is held at level 14") != NULL);
    }
    CHECK(change_hold(w, false) == 0);
    r = get_status(w);
    CHECK(r->feature_level == FEATURE_LEVEL && !r->feature_level_held && r->n_withheld == 0);
    CHECK(send_change(w, 0, FRAME_CONFIG_CHANGE, &m) == 0);
}

STORY(a_leader_with_another_account_keeps_the_hold)
{
    edit_all_files("controller-nodes", "1");
    form_at_level_14(w);
    CHECK(change_hold(w, true) == 0);
    edit_file(0, "account", "111111111111");
    upgrade_all(w);
    CHECK(controller_leader(w) == 0 && get_status(w)->feature_level == 14);
}

static void hold_level_17(struct world *w)
{
    program_level[0] = program_level[1] = program_level[2] = 17;
    form(w, 3);
    run_ms(w, 3000);
    CHECK(change_hold(w, true) == 0);
}

STORY(voters_that_are_not_set_are_three_below_level_18)
{
    hold_level_17(w);
    upgrade_all(w);
    CHECK(all_use(w, "controller-nodes", "3") && differing_nodes(w) == 0);
    CHECK(change_setting(w, "controller-nodes", "0", false) == SLUICE_E_NOT_SUPPORTED);
    CHECK(change_hold(w, false) == 0 && differing_nodes(w) == 0);
    CHECK(all_use(w, "controller-nodes", "0"));
    CHECK(change_setting(w, "controller-nodes", "3", false) == 0);
    restart_node(w, controller_leader(w));
    run_ms(w, 8000);
    CHECK(all_use(w, "controller-nodes", "3") && differing_nodes(w) == 0);
}

STORY(an_upgrade_keeps_three_voters_that_one_file_sets)
{
    edit_file(1, "controller-nodes", "3");
    hold_level_17(w);
    upgrade_all(w);
    CHECK(change_hold(w, false) == 0);
    CHECK(all_use(w, "controller-nodes", "3") && differing_nodes(w) == 0);
}

STORY(an_upgrade_keeps_the_voters_that_a_command_has_set)
{
    hold_level_17(w);
    CHECK(change_setting(w, "controller-nodes", "1", false) == 0);
    upgrade_all(w);
    CHECK(change_hold(w, false) == 0);
    CHECK(all_use(w, "controller-nodes", "1") && differing_nodes(w) == 0);
}

/* ---- the continuous backup ---- */

STORY(a_restore_repeats_the_commands_that_lose_nothing)
{
    backup_open(w);
    put_batches(w, 3, 10);
    CHECK(change_setting(w, "replace-after-s", "60", false) == 0);
    CHECK(change_setting(w, "stream-metrics", "1", false) == 0);
    CHECK(change_setting(w, "encryption", "false", true) == 0);
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(change_setting(w, "stream-metrics", "2", false) == 0);
    restore_cluster(w);
    for (unsigned round = 0; round < 2; round++) {
        CHECK(all_use(w, "replace-after-s", "60") && all_use(w, "stream-metrics", "2"));
        CHECK(all_use(w, "encryption", "true") && differing_nodes(w) == 0);
        restart_node(w, round);
        run_ms(w, 3000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_with_another_time_scale_expires_nothing),
        cmocka_unit_test(a_node_has_the_values_from_its_first_moment_without_a_controller),
        cmocka_unit_test(a_damaged_copy_expires_nothing_and_is_restored),
        cmocka_unit_test(an_outdated_copy_expires_nothing),
        cmocka_unit_test(a_command_changes_the_limits_of_open_shards),
        cmocka_unit_test(invalid_commands_change_nothing),
        cmocka_unit_test(a_change_that_deletes_records_needs_a_confirmation),
        cmocka_unit_test(only_a_change_of_all_files_undoes_a_command),
        cmocka_unit_test(the_last_node_of_a_rollout_is_ready_with_the_new_value),
        cmocka_unit_test(a_single_node_starts_with_its_changed_file),
        cmocka_unit_test(a_dead_node_counts_until_it_is_removed),
        cmocka_unit_test(joining_and_replaced_nodes_get_the_values_from_a_snapshot),
        cmocka_unit_test(founders_that_disagree_get_the_safe_values),
        cmocka_unit_test(founders_with_different_voters_form_no_cluster),
        cmocka_unit_test(below_level_15_a_difference_is_reported_and_expires_nothing),
        cmocka_unit_test(below_level_15_a_common_time_scale_applies),
        cmocka_unit_test(a_hold_outlives_restarts_and_leaders),
        cmocka_unit_test(a_leader_with_another_account_keeps_the_hold),
        cmocka_unit_test(voters_that_are_not_set_are_three_below_level_18),
        cmocka_unit_test(an_upgrade_keeps_three_voters_that_one_file_sets),
        cmocka_unit_test(an_upgrade_keeps_the_voters_that_a_command_has_set),
        cmocka_unit_test(a_restore_repeats_the_commands_that_lose_nothing),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
