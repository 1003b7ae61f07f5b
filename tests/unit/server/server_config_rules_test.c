/* The rules for the cluster's settings, and their formats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/control/config/config_rules.h"
#include "server/node/config_file.h"
#include "server/state/controller_machine.h"
#include "tests/unit/golden.h"

static const uint32_t members[] = {1, 2, 3, 4};
static const uint8_t cluster_id[16] = {7};
static Sluice__ClusterConfig *config;

static int setup(void **state)
{
    (void)state;
    config = config_load(NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    config_free(config);
    return 0;
}

/* Records a one-digit value for each node from 1 on, or none for '-'. Returns the decision. */
static const char *decide(const char *name, const char *digits)
{
    unsigned n = (unsigned)strlen(digits);
    for (unsigned i = 0; i < n; i++) {
        if (digits[i] != '-') {
            config_record(config, i + 1, name, (const char[]){digits[i], '\0'});
        }
    }
    config_decide(config, members, n, false);
    return config_find(config, name)->value;
}

static void test_the_first_value_is_the_safest_or_most_common(void **state)
{
    (void)state;
    assert_string_equal(decide("time-scale", "929"), "2");
    assert_string_equal(decide("replicas", "131"), "1");
    assert_string_equal(decide("kafka-partitions", "2442"), "4");
    config_record(config, 1, "strict-keys", "false");
    config_record(config, 2, "strict-keys", "true");
    assert_string_equal(config_choose(config_find(config, "strict-keys")), "true");
    config_record(config, 1, "time-scale", "10");
    assert_string_equal(config_choose(config_find(config, "time-scale")), "2");
}

static void test_a_node_that_has_not_reported_delays_decisions(void **state)
{
    (void)state;
    assert_string_equal(decide("replicas", "2--"), "");
    config_decide(config, members, 3, true);
    assert_string_equal(decide("replicas", "22-"), "");
    config_decide(config, members, 3, true);
    assert_string_equal(decide("replicas", "55-"), "2");
    assert_string_equal(decide("replicas", "555"), "5");
}

static void test_repairing_one_file_does_not_undo_a_command(void **state)
{
    (void)state;
    decide("replicas", "331");
    config_set(config_find(config, "replicas"), "5");
    assert_string_equal(decide("replicas", "333"), "5");
    assert_string_equal(decide("replicas", "3333"), "5"); /* a node joins */
    assert_string_equal(decide("replicas", "2222"), "2");
}

static void test_a_node_may_join_during_a_rollout(void **state)
{
    (void)state;
    decide("replicas", "333");
    config_set(config_find(config, "replicas"), "5");
    assert_string_equal(decide("replicas", "2332"), "5");
    assert_string_equal(decide("replicas", "2222"), "2");
}

static void test_replacing_every_node_does_not_undo_a_command(void **state)
{
    (void)state;
    decide("replicas", "3");
    config_set(config_find(config, "replicas"), "5");
    decide("replicas", "32");
    config_forget_node(config, 1);
    config_decide(config, &members[1], 1, false);
    assert_string_equal(config_find(config, "replicas")->value, "5");
}

static void test_every_default_has_a_form_that_parses(void **state)
{
    (void)state;
    static struct settings defaults, parsed;
    settings_defaults(&defaults);
    settings_defaults(&parsed);
    config_record_files(config, 1, &defaults);
    config_record(config, 1, "cache", "1GiB");
    config_record(config, 1, "of-a-later-version", "1");
    config_decide(config, members, 1, false);
    size_t n = 0;
    for (const char *name; (name = settings_cluster_name(n)) != NULL; n++) {
        char err[ERR_MAX];
        assert_int_equal(settings_set(&parsed, name, config_find(config, name)->value, err), 0);
    }
    assert_int_equal(config->n_settings, n);
    assert_memory_equal(&parsed, &defaults, sizeof parsed);
    assert_string_equal(config_find(config, "direct-bytes")->value, "4GiB");
}

static void test_the_file_is_golden_and_detects_damage(void **state)
{
    (void)state;
    uint8_t bytes[256];
    size_t n = golden_read("cluster_settings", bytes, sizeof bytes);
    struct map_config *stored = config_file_decode(cluster_id, bytes, n);
    assert_int_equal(map_config_version(stored), 3);
    config_free(config);
    config = config_load(stored);
    const Sluice__ClusterSetting *s = config_find(config, "replace-after-s");
    assert_string_equal(s->value, "60");
    assert_false(config_node_differs(s, config_find_node(s, 1)));
    struct out_buffer out = {0};
    config_file_encode(cluster_id, stored, &out);
    assert_int_equal(out.len, n);
    assert_memory_equal(out.data, bytes, n);
    assert_null(config_file_decode((const uint8_t[16]){8}, bytes, n));
    for (size_t i = 0; i < 8 * n; i++) {
        assert_null(config_file_decode(cluster_id, bytes, i / 8));
        bytes[i / 8] ^= 1u << i % 8;
        assert_null(config_file_decode(cluster_id, bytes, n));
        bytes[i / 8] ^= 1u << i % 8;
    }
    out_free(&out);
    map_config_unref(stored);
}

static int apply_entry(struct controller_machine *m, uint64_t index, const uint8_t *entry)
{
    struct controller_result r;
    assert_int_equal(controller_machine_apply(m, index, entry + 2, get_u16(entry), &r), 0);
    return r.code;
}

static void test_the_entry_and_the_snapshot_are_golden(void **state)
{
    (void)state;
    enum { FILE_HEADER = 21, FILE_CRC = 4 };
    uint8_t log[512], file[256];
    golden_read("server_controller_fuzz.config", log, sizeof log);
    size_t n = golden_read("cluster_settings", file, sizeof file) - FILE_HEADER - FILE_CRC;
    const uint8_t *init = log + 1, *level = init + 2 + get_u16(init);
    const uint8_t *entry = level + 2 + get_u16(level);
    struct controller_machine *m = controller_machine_new(), *restored;
    assert_int_equal(apply_entry(m, 1, init), 0);
    assert_int_equal(apply_entry(m, 2, entry), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(apply_entry(m, 2, level), 0);
    assert_int_equal(apply_entry(m, 3, entry), 0);
    assert_int_equal(apply_entry(m, 4, entry), SLUICE_E_CONFLICT);
    struct out_buffer out = {0};
    controller_machine_snapshot(m, &out);
    assert_memory_equal(out.data + out.len - n, file + FILE_HEADER, n);
    for (size_t cut = 1; cut < n; cut++) {
        assert_int_equal(controller_machine_restore(&restored, out.data, out.len - cut),
                         SLUICE_E_INVALID);
    }
    assert_int_equal(controller_machine_restore(&restored, out.data, out.len), 0);
    assert_int_equal(map_config_version(controller_machine_config(restored)), 3);
    out_free(&out);
    controller_machine_free(restored);
    controller_machine_free(m);
}

#define TEST_CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_CASE(test_the_first_value_is_the_safest_or_most_common),
        TEST_CASE(test_a_node_that_has_not_reported_delays_decisions),
        TEST_CASE(test_repairing_one_file_does_not_undo_a_command),
        TEST_CASE(test_a_node_may_join_during_a_rollout),
        TEST_CASE(test_replacing_every_node_does_not_undo_a_command),
        TEST_CASE(test_every_default_has_a_form_that_parses),
        TEST_CASE(test_the_file_is_golden_and_detects_damage),
        TEST_CASE(test_the_entry_and_the_snapshot_are_golden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
