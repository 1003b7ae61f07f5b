/* Tests every row of the table of stream settings, and that no field of an update lacks one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/stream_options.h"
#include "proto/util/str.h"

struct option_update {
    Sluice__StreamUpdate m;
    Sluice__TopicSettings topic;
    Sluice__Tag tag, *list;
    char text[32];
};

static void make_update(struct option_update *u, const struct stream_option *o, uint64_t value)
{
    *u = (struct option_update){SLUICE__STREAM_UPDATE__INIT, SLUICE__TOPIC_SETTINGS__INIT,
                                SLUICE__TAG__INIT, &u->tag, ""};
    u->m.topic = &u->topic;
    if (o->config == NULL) {
        stream_option_set(o, &u->m, value);
        return;
    }
    snprintf(u->text, sizeof u->text, "%llu", (unsigned long long)value);
    u->tag.key = (char *)(uintptr_t)o->config;
    u->tag.value = u->text;
    u->topic.configs = &u->list;
    u->topic.n_configs = 1;
}

static void test_each_option_has_its_limit_and_its_level(void **state)
{
    (void)state;
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        if (o->type == STREAM_OPTION_RETENTION) {
            continue;
        }
        struct option_update u;
        char err[ERR_MAX];
        unsigned level = FEATURE_LEVEL_FIRST;
        uint64_t value;
        make_update(&u, o, o->max);
        assert_true(stream_options_check(&u.m, &level, err));
        assert_int_equal(level, max_u64(o->level, FEATURE_LEVEL_FIRST));
        for (size_t k = 0; stream_option_at(k) != NULL; k++) {
            assert_int_equal(stream_option_get(stream_option_at(k), &u.m, &value), k == i);
        }
        make_update(&u, o, 0);
        assert_int_equal(stream_option_get(o, &u.m, &value), o->given != NULL || o->config != NULL);
        make_update(&u, o, o->max + 1);
        assert_false(stream_options_check(&u.m, &level, err));
        assert_non_null(strstr(err, o->config != NULL ? o->config : o->field));
    }
}

static void test_a_stored_setting_must_be_a_number(void **state)
{
    (void)state;
    static const char *const values[] = {"", "1d", "-1", " 1", "99999999999999999999"};
    for (size_t i = 0; i < ARRAY_LEN(values); i++) {
        struct option_update u;
        char err[ERR_MAX];
        unsigned level = 0;
        make_update(&u, stream_option_find_config("delete.retention.ms"), 0);
        u.tag.value = (char *)(uintptr_t)values[i];
        assert_false(stream_options_check(&u.m, &level, err));
    }
    assert_null(stream_option_find_config("segment.ms"));
}

static void test_a_restore_finds_the_settings_that_a_cluster_would_ignore(void **state)
{
    (void)state;
    Sluice__StreamInfo s = SLUICE__STREAM_INFO__INIT;
    assert_null(stream_options_find_newer(&s, FEATURE_LEVEL_FIRST));
    s.max_shards = 8;
    assert_null(stream_options_find_newer(&s, FEATURE_LEVEL_SCALING_LIMITS));
    assert_string_equal(stream_options_find_newer(&s, FEATURE_LEVEL_SCALING_LIMITS - 1)->flag,
                        "max-shards");
}

/* A field without a row would need no permission and no feature level. */
static void test_every_field_of_an_update_is_accounted_for(void **state)
{
    (void)state;
    static const char *const others[] = {"name",      "account",          "request_id",
                                         "stream_id", "settings_version", "topic",
                                         "replicas",  "spare_replica",    "columns",
                                         "formats",   "finish_migration", "encryption",
                                         "key",       "retention_hours",  "release_capacity",
                                         "force"};
    const ProtobufCMessageDescriptor *d = &sluice__stream_update__descriptor;
    for (unsigned i = 0; i < d->n_fields; i++) {
        const char *name = d->fields[i].name;
        bool found = str_in_list(name, others, ARRAY_LEN(others));
        const struct stream_option *o;
        for (size_t k = 0; (o = stream_option_at(k)) != NULL; k++) {
            found = found || (o->field != NULL && strcmp(o->field, name) == 0) ||
                    (o->given != NULL && strcmp(o->given, name) == 0);
        }
        if (!found) {
            fail_msg("StreamUpdate.%s has no row in stream_options.c", name);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_option_has_its_limit_and_its_level),
        cmocka_unit_test(test_a_stored_setting_must_be_a_number),
        cmocka_unit_test(test_a_restore_finds_the_settings_that_a_cluster_would_ignore),
        cmocka_unit_test(test_every_field_of_an_update_is_accounted_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
