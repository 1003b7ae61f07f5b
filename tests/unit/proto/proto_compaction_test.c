/* The age at which jobs must expect a stream's records to vanish. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/compaction.h"
#include "proto/retention.h"
#include "sluice.pb-c.h"

static void a_compacted_stream_is_readable_for_its_minimum_lag(void **state)
{
    (void)state;
    Sluice__StreamInfo info = {.retention_hours = RETENTION_FOREVER_HOURS};
    assert_int_equal(compaction_readable_ms(&info), RETENTION_FOREVER_MS);
    Sluice__Tag lag = {.key = (char *)"max.compaction.lag.ms", .value = (char *)"7200000"};
    Sluice__Tag *configs[] = {&lag};
    Sluice__TopicSettings topic = {.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT,
                                   .configs = configs};
    info.topic = &topic;
    assert_int_equal(compaction_readable_ms(&info), 24 * RETENTION_HOUR_MS);
    topic.n_configs = 1;
    assert_int_equal(compaction_readable_ms(&info), RETENTION_HOUR_MS);
    lag = (Sluice__Tag){.key = (char *)"min.compaction.lag.ms", .value = (char *)"0"};
    assert_int_equal(compaction_readable_ms(&info), RETENTION_MIN_MS);
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE;
    assert_int_equal(compaction_readable_ms(&info), RETENTION_FOREVER_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_compacted_stream_is_readable_for_its_minimum_lag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
