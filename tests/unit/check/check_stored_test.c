/* Tests the checker of delivered data: a valid history passes, and missing records, duplicates and
 * other violations are detected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "proto/base.h"
#include "tests/check/check.h"

enum { DELIVERY = 4001, SHARDS = 2, RECORDS = 60, IN_OBJECT = 10, SECOND_VALUES = 1000 };

static uint64_t value_at(uint32_t shard, uint64_t offset)
{
    return 1 + offset + shard * SECOND_VALUES;
}

static void add_put(struct history *h, uint32_t shard, uint64_t offset, enum check_result result)
{
    history_put(h, &(struct check_put){.process = 1,
                                       .shard = shard,
                                       .start = 100 + offset,
                                       .end = 101 + offset,
                                       .result = result,
                                       .value = value_at(shard, offset),
                                       .offset = offset});
}

/* Builds a history of two fully delivered shards, in which some objects were written twice. The
 * outcome of each shard's last put is unknown. */
static void build_valid_history(struct history *h)
{
    history_init(h);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct check_record v[RECORDS];
        for (uint64_t i = 0; i < RECORDS; i++) {
            v[i] = (struct check_record){i, value_at(shard, i)};
            add_put(h, shard, i, i < RECORDS - 1 ? CHECK_OK : CHECK_INFO);
        }
        history_final(h, (struct check_final){.shard = shard, .node = 1}, v, RECORDS);
        for (size_t i = 0; i < RECORDS; i += IN_OBJECT) {
            struct check_object o = {.application = DELIVERY,
                                     .at = 1000,
                                     .writes = 1 + (i == 0),
                                     .failures = i == IN_OBJECT};
            snprintf(o.name, sizeof o.name, "%u/%zu", shard, i);
            history_object(h, o, v + i, IN_OBJECT);
        }
    }
    history_drained(h, DELIVERY, 500);
}

/* Asserts that the checker finds exactly n anomalies, all of this kind. Frees the history. */
static void assert_anomalies(struct history *h, unsigned kind, size_t n)
{
    static struct check_summary s;
    check(h, &s, NULL);
    assert_int_equal(s.anomalies, n);
    assert_int_equal(s.n_reasons, 0);
    assert_true(n == 0 || s.by_kind[kind] == n);
    history_deinit(h);
}

static uint64_t *value_in(const struct history *h, size_t object, size_t record)
{
    return &h->records[h->objects[object].first + record].value;
}

static void test_everything_once(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    assert_anomalies(&h, 0, 0);
    build_valid_history(&h);
    h.objects[0].failures = true; /* the outcome of a write may be unknown */
    history_object(&h, (struct check_object){.application = DELIVERY, .writes = 1},
                   &h.records[h.objects[0].first], 3);
    assert_anomalies(&h, 0, 0);
}

static void test_lost(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    h.objects[3].n--;
    assert_anomalies(&h, 16, 1);
    build_valid_history(&h);
    h.objects[1].n = 0; /* the object that holds the failed records */
    assert_anomalies(&h, 16, IN_OBJECT);
    build_valid_history(&h);
    h.objects[RECORDS / IN_OBJECT - 1].n--; /* drops the record whose put was never acknowledged */
    assert_anomalies(&h, 0, 0);
    build_valid_history(&h);
    /* this put ends after the check that the delivery has drained */
    add_put(&h, 0, RECORDS, CHECK_OK);
    h.puts[h.n_puts - 1].end = 501;
    h.finals[0].n = 0; /* this test does not check the replicas */
    h.finals[0].trim = RECORDS + 1;
    assert_anomalies(&h, 0, 0);
}

static void test_there_twice(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    history_object(&h, (struct check_object){.application = DELIVERY, .writes = 1},
                   &h.records[h.objects[2].first + 4], 1);
    assert_anomalies(&h, 28, 1);
    build_valid_history(&h);
    /* a different delivery may also hold the record */
    history_object(&h, (struct check_object){.application = DELIVERY + 1, .writes = 1},
                   &h.records[h.objects[2].first + 4], 1);
    assert_anomalies(&h, 0, 0);
    build_valid_history(&h);
    h.objects[0].changed = true;
    assert_anomalies(&h, 28, 1);
}

/* Records may expire unread. If part of a batch expires, the remaining records form a different
 * object. */
static void test_expired(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    h.n_finals = 1; /* the whole second shard has expired */
    h.objects[2 * RECORDS / IN_OBJECT - 2].n = 0;
    assert_anomalies(&h, 0, 0);
    build_valid_history(&h);
    h.finals[0].trim = 5;
    h.finals[0].first += 5;
    h.finals[0].n -= 5;
    history_object(&h, (struct check_object){.application = DELIVERY, .writes = 1},
                   &h.records[h.objects[0].first + 5], IN_OBJECT - 5);
    assert_anomalies(&h, 0, 0);
}

static void test_not_as_in_the_stream(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    uint64_t *a = value_in(&h, 3, 4), *b = value_in(&h, 3, 5), first = *a;
    *a = *b;
    *b = first;
    assert_anomalies(&h, 7, 1);
    build_valid_history(&h);
    add_put(&h, 1, SECOND_VALUES, CHECK_FAIL);
    *value_in(&h, 5, IN_OBJECT - 1) = value_at(1, SECOND_VALUES);
    assert_anomalies(&h, 4, 1);
    build_valid_history(&h);
    *value_in(&h, 5, IN_OBJECT - 1) = 0; /* a value that was never put */
    assert_anomalies(&h, 4, 1);
    build_valid_history(&h);
    add_put(&h, 1, SECOND_VALUES, CHECK_INFO);
    *value_in(&h, 5, IN_OBJECT - 1) = value_at(1, SECOND_VALUES);
    assert_anomalies(&h, 6, 1);
    build_valid_history(&h);
    *value_in(&h, 5, IN_OBJECT - 1) = *value_in(&h, 11, IN_OBJECT - 1);
    h.objects[11].n--;
    assert_anomalies(&h, 13, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_everything_once),      cmocka_unit_test(test_lost),
        cmocka_unit_test(test_there_twice),          cmocka_unit_test(test_expired),
        cmocka_unit_test(test_not_as_in_the_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
