/* The S3 sink completes a batch that an older worker planned under that worker's keys, unless the
 * store (strict_store.py) rejects them. */
#include "batch.h"

/* Writes one record with that value and returns its outcome. `key` gets the store's last key. */
static enum sink_outcome write_value(const char *bucket, const char *prefix, const char *value,
                                     bool verbatim, char key[2048])
{
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = c.user = c.secret = "c";
    c.address = getenv("STORE_S3");
    Sluice__DeliveryObjects objects = SLUICE__DELIVERY_OBJECTS__INIT;
    objects.bucket = bucket;
    objects.prefix = prefix;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.connection = "c";
    d.objects = &objects;
    void *sink = open_test_sink(&sink_s3, &d, &c);
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "x");
    m->v[0].keys = (struct sink_key[2]){{"v", value}};
    m->b.verbatim_values = verbatim;
    test_batch_write(m, &sink_s3, sink, SINK_WRITTEN);
    enum sink_outcome outcome = m->v[0].outcome;
    test_batch_close(m);
    sink_s3.close(sink);

    FILE *log = fopen(getenv("STORE_LOG"), "r");
    assert_non_null(log);
    while (fgets(key, 2048, log) != NULL) {
    }
    fclose(log);
    return outcome;
}

static void test_a_plan_of_an_older_worker(void **state)
{
    (void)state;
    static const struct {
        const char *bucket, *value;
        bool verbatim;
        const char *key;
    } cases[] = {
        {"lenient", "a//b", true, "/lenient/p/a//b/job-"},
        {"lenient", "a//b", false, "/lenient/p/a%2F%2Fb/job-"},
        {"strict", "a%20b", true, "/strict/p/a%20b/job-"},
        {"strict", "../b", true, "/strict/p/..%2Fb/job-"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char key[2048];
        assert_int_equal(write_value(cases[i].bucket, "p/!{partitionKeyFromLambda:v}/",
                                     cases[i].value, cases[i].verbatim, key),
                         SINK_WRITTEN);
        assert_non_null(strstr(key, cases[i].key));
    }
}

/* If no record is to blame for a rejected key, the records wait until the prefix is corrected. */
static void test_a_bad_prefix_fails_no_record(void **state)
{
    (void)state;
    char key[2048];
    assert_int_equal(write_value("strict", "p//", "a", false, key), SINK_RETRY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_plan_of_an_older_worker),
                                       cmocka_unit_test(test_a_bad_prefix_fails_no_record)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
