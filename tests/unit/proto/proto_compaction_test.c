/* The age at which jobs must expect a stream's records to vanish. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/compaction.h"
#include "proto/retention.h"
#include "sluice.pb-c.h"

static void below_level_15_a_compacted_stream_is_readable_for_its_minimum_lag(void **state)
{
    (void)state;
    Sluice__StreamInfo info = {.retention_hours = RETENTION_FOREVER_HOURS};
    const Sluice__StreamReply old = {.stream = &info, .feature_level = 14};
    assert_int_equal(compaction_readable_ms(&old), RETENTION_FOREVER_MS);
    Sluice__Tag lag = {.key = (char *)"max.compaction.lag.ms", .value = (char *)"7200000"};
    Sluice__Tag *configs[] = {&lag};
    Sluice__TopicSettings topic = {.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT,
                                   .configs = configs};
    info.topic = &topic;
    assert_int_equal(compaction_readable_ms(&old), 24 * RETENTION_HOUR_MS);
    topic.n_configs = 1;
    assert_int_equal(compaction_readable_ms(&old), RETENTION_HOUR_MS);
    lag = (Sluice__Tag){.key = (char *)"min.compaction.lag.ms", .value = (char *)"0"};
    assert_int_equal(compaction_readable_ms(&old), RETENTION_MIN_MS);
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE;
    assert_int_equal(compaction_readable_ms(&old), RETENTION_FOREVER_MS);
}

static void live_records_expire_only_with_the_delete_policy(void **state)
{
    (void)state;
    Sluice__TopicSettings topic = {.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT};
    Sluice__StreamInfo info = {.retention_hours = 48, .topic = &topic};
    const Sluice__StreamReply reply = {.stream = &info, .feature_level = 15};
    assert_int_equal(compaction_readable_ms(&reply), RETENTION_FOREVER_MS);
    assert_true(compaction_leaves_gaps(&reply) && !compaction_hides_records(&reply));
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE;
    assert_int_equal(compaction_readable_ms(&reply), 48 * RETENTION_HOUR_MS);
    assert_true(compaction_is_deferred(&topic) && !compaction_leaves_gaps(&reply));
    Sluice__Tag marker = {.key = (char *)COMPACTION_MARKER, .value = (char *)"on"};
    topic.configs = (Sluice__Tag *[]){&marker};
    topic.n_configs = 1;
    assert_true(compaction_leaves_gaps(&reply) && !compaction_never_expires(&reply));
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE;
    assert_false(compaction_leaves_gaps(&reply));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(below_level_15_a_compacted_stream_is_readable_for_its_minimum_lag),
        cmocka_unit_test(live_records_expire_only_with_the_delete_policy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
