/* The worker's listings of leases and stored versions, against a fake node with small pages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/job.h"

enum { SHARDS = 3, NEWEST_VERSION = 20 };
static unsigned trimmed_shards, oldest_version = 1;

static void *copy_message(const ProtobufCMessage *m)
{
    uint8_t bytes[1024];
    return protobuf_c_message_unpack(m->descriptor, NULL, protobuf_c_message_pack(m, bytes), bytes);
}

/* Replaces the worker's function. A page has one lease. */
int job_request(struct job *j, enum frame_kind kind, const ProtobufCMessage *message,
                const struct sluice_call_options *o, struct job_reply *reply)
{
    if (kind == FRAME_DIRECT_TRIM) {
        trimmed_shards |= 1u << o->shard;
        reply->message = copy_message(message);
        return 0;
    }
    const Sluice__LeaseId *after = ((const Sluice__Application *)message)->after;
    Sluice__ApplicationReply page = SLUICE__APPLICATION_REPLY__INIT;
    Sluice__ApplicationInfo info = SLUICE__APPLICATION_INFO__INIT;
    Sluice__Lease lease = SLUICE__LEASE__INIT, *leases[] = {&lease};
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint checkpoint = SLUICE__CHECKPOINT__INIT;
    struct internal_name stream = job_records_name(j->application);
    id.stream = stream.text;
    id.shard = after != NULL ? after->shard + 1 : 0;
    checkpoint.offset = 1;
    lease.id = &id;
    lease.checkpoint = &checkpoint;
    info.leases = leases;
    info.n_leases = 1;
    info.more = id.shard + 1 < SHARDS;
    page.application = &info;
    reply->message = copy_message(&page.base);
    return 0;
}

/* Replaces the worker's function. */
Sluice__ItemsReply *job_items_request(struct job *j, Sluice__Items *m)
{
    (void)j;
    Sluice__ItemsReply page = SLUICE__ITEMS_REPLY__INIT;
    Sluice__Item items[NEWEST_VERSION], *list[NEWEST_VERSION];
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    uint8_t values[NEWEST_VERSION][16];
    oldest_version += m->n_writes > 0 && m->writes[0]->remove;
    job.version = oldest_version;
    for (size_t i = 0; i < m->limit && job.version <= NEWEST_VERSION; i++, job.version++) {
        sluice__item__init(&items[i]);
        items[i].value = (ProtobufCBinaryData){sluice__job_info__pack(&job, values[i]), values[i]};
        list[page.n_items++] = &items[i];
    }
    page.items = list;
    page.more = job.version <= NEWEST_VERSION;
    return copy_message(&page.base);
}

static void test_the_leases_of_all_pages_are_trimmed(void **state)
{
    (void)state;
    struct job j = {.application = "delivery:d"};
    job_trim(&j, &(Sluice__JobInfo)SLUICE__JOB_INFO__INIT);
    assert_int_equal(trimmed_shards, (1u << SHARDS) - 1);
}

static void test_excess_versions_do_not_hide_the_newest(void **state)
{
    (void)state;
    struct job j = {0};
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.version = NEWEST_VERSION;
    assert_true(job_versions_load(&j, &job));
    assert_non_null(job_version(&j, NEWEST_VERSION - 1));
    assert_int_equal(oldest_version, 5);
    job_versions_free(&j);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_leases_of_all_pages_are_trimmed),
        cmocka_unit_test(test_excess_versions_do_not_hide_the_newest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
