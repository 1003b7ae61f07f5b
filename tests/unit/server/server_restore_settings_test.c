/* Which settings a restore takes from its backup, and which ones it keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/control/config/config_rules.h"
#include "server/state/map/map_migration.h"
#include "server/state/restore/restore_lineage.h"

enum { HOUR_MS = 3600000 };

/* ---- a stream's settings ---- */

struct test_retention {
    enum cleanup_policy cleanup;
    uint32_t hours;
    uint64_t bytes; /* 0: no limit */
};

static struct stream_settings make_settings(struct test_retention r, uint64_t version)
{
    return (struct stream_settings){.version = version,
                                    .cleanup = r.cleanup,
                                    .retention_hours = r.hours,
                                    .retention_ms = (uint64_t)r.hours * HOUR_MS,
                                    .retention_bytes = r.bytes};
}

static void test_the_longer_retention_stays_unless_the_policy_differs(void **state)
{
    (void)state;
    const enum cleanup_policy same = CLEANUP_DELETE, other = CLEANUP_COMPACT;
    const struct {
        struct test_retention point, newest, restored;
    } cases[] = {
        {{same, 24, 0}, {same, 25, 0}, {same, 25, 0}},
        {{same, 25, 0}, {same, 24, 0}, {same, 25, 0}},
        {{same, 24, 100}, {same, 24, 101}, {same, 24, 101}},
        {{same, 24, 101}, {same, 24, 100}, {same, 24, 101}},
        {{same, 24, 100}, {same, 24, 0}, {same, 24, 0}},
        {{same, 24, 0}, {same, 24, 100}, {same, 24, 0}},
        {{same, 24, 101}, {same, 25, 100}, {same, 25, 101}},
        {{same, 25, 100}, {same, 24, 101}, {same, 25, 101}},
        {{same, 24, 100}, {other, 25, 0}, {same, 24, 100}},
        {{other, 24, 100}, {same, 25, 101}, {other, 24, 100}},
    };
    for (size_t k = 0; k < ARRAY_LEN(cases); k++) {
        const struct map_stream point = {.settings = make_settings(cases[k].point, 3)};
        struct map_stream s = {.settings = make_settings(cases[k].newest, 7)};
        restore_lineage_take_settings(&s, &point);
        assert_int_equal(s.settings.cleanup, cases[k].restored.cleanup);
        assert_int_equal(s.settings.retention_hours, cases[k].restored.hours);
        assert_int_equal(s.settings.retention_ms, (uint64_t)cases[k].restored.hours * HOUR_MS);
        assert_int_equal(s.settings.retention_bytes, cases[k].restored.bytes);
        assert_int_equal(s.settings.version, 8);
    }
}

/* An empty marker means that the migration has finished. */
static struct map_stream make_migrated(const char *marker)
{
    struct map_stream s = {0};
    map_resource_make(&s.configs, &(struct map_tag){(char *)MIGRATION_MARKER, (char *)marker}, 1,
                      NULL);
    return s;
}

static void test_a_migration_continues_only_if_both_versions_are_migrating(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        /* the point, the newest version, the result */
        {"source", "source", "source"},
        {"source", "", ""},
        {"", "source", ""},
    };
    for (size_t k = 0; k < ARRAY_LEN(cases); k++) {
        struct map_stream point = make_migrated(cases[k][0]), s = make_migrated(cases[k][1]);
        restore_lineage_take_settings(&s, &point);
        assert_string_equal(map_stream_config(&s, MIGRATION_MARKER), cases[k][2]);
        map_resource_unref(&s.configs);
        map_resource_unref(&point.configs);
    }
}

/* ---- the cluster's settings ---- */

/* A value that begins with '!' was set by a command. With NULL, no node reports the setting. */
static Sluice__ClusterConfig *make_config(const char *name, const char *value)
{
    Sluice__ClusterConfig *config = config_load(NULL);
    if (value != NULL) {
        const bool by_command = value[0] == '!';
        config_record(config, 1, name, value + by_command);
        config_set(config_find(config, name), by_command ? value + 1 : NULL);
    }
    return config;
}

static void test_only_valid_and_harmless_commands_are_repeated(void **state)
{
    (void)state;
    static const struct {
        const char *name, *backup, *current;
        const char *restored; /* NULL: nothing changes */
    } cases[] = {
        {"replace-after-s", "!60", "300", "60"},    {"replace-after-s", "60", "300", NULL},
        {"replace-after-s", "!60", "!300", NULL},   {"replace-after-s", "!60", "60", NULL},
        {"replace-after-s", "!60", NULL, NULL},     {"replace-after-s", "!1", "300", "1"},
        {"replace-after-s", "!0", "300", NULL},     {"direct-bytes", "!1024MiB", "4GiB", "1GiB"},
        {"direct-bytes", "!4096MiB", "4GiB", NULL}, {"time-scale", "!9", "10", "9"},
        {"time-scale", "!10", "9", NULL},           {"encryption", "!true", "false", "true"},
        {"encryption", "!false", "true", NULL},     {"copy-rate", "!20MiB", "0", "20MiB"},
    };
    static struct settings defaults;
    settings_defaults(&defaults);
    for (size_t k = 0; k < ARRAY_LEN(cases); k++) {
        const char *name = cases[k].name, *current = cases[k].current;
        Sluice__ClusterConfig *backup = make_config(name, cases[k].backup);
        Sluice__ClusterConfig *config = make_config(name, current);
        const bool changes = cases[k].restored != NULL;
        assert_int_equal(config_restore(config, backup, &defaults), changes);
        if (current != NULL) {
            assert_string_equal(config_find(config, name)->value,
                                changes ? cases[k].restored : current + (current[0] == '!'));
        }
        config_free(backup);
        config_free(config);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_longer_retention_stays_unless_the_policy_differs),
        cmocka_unit_test(test_a_migration_continues_only_if_both_versions_are_migrating),
        cmocka_unit_test(test_only_valid_and_harmless_commands_are_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
