/* Tests the check for a stream's readers with a scripted cluster: pages, denials and failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/common/stream_readers.h"
#include "proto/base.h"
#include "proto/error.h"

enum { SHARDS = 3, CONSUMER_ID = 7 };

/* Every list has one entry on each page. All readers read "orders". */
struct scripted_cluster {
    unsigned n_applications, n_groups; /* named a00, a01, ... and g00, g01, ... */
    const char *group_state;           /* NULL: the groups have no members */
    const char *assigned_stream;       /* of their members */
    bool has_consumer, subscribed;     /* to the oldest shard */
    enum frame_kind failing;           /* requests of this kind fail with `code` */
    int code;
    unsigned n_failed;
    Sluice__JobInfo *job; /* may be NULL */
};

static bool next_request(struct readers_check *c, struct series_request *out)
{
    struct request_series *s = readers_check_series(c);
    return s->next(s, out);
}

static void send_reply(struct readers_check *c, int code, const char *message,
                       const ProtobufCMessage *reply)
{
    struct request_series *s = readers_check_series(c);
    s->reply(s, code, message, reply);
}

static void reply_stream(const struct scripted_cluster *s, struct readers_check *c)
{
    Sluice__ShardInfo shards[SHARDS], *list[SHARDS];
    for (unsigned i = 0; i < SHARDS; i++) {
        sluice__shard_info__init(list[i] = &shards[i]);
        shards[i].shard = i;
    }
    Sluice__StreamInfo info = SLUICE__STREAM_INFO__INIT;
    info.shards = list;
    info.n_shards = SHARDS;
    info.consumers = s->has_consumer;
    Sluice__StreamReply reply = SLUICE__STREAM_REPLY__INIT;
    reply.stream = &info;
    send_reply(c, 0, "", &reply.base);
}

/* Returns the number of the entry that follows the name `after`. */
static unsigned next_number(const char *after)
{
    size_t len = strlen(after);
    return len == 0 ? 0 : (unsigned)(10 * (after[len - 2] - '0') + after[len - 1] - '0' + 1);
}

static void reply_applications(const struct scripted_cluster *s, struct readers_check *c,
                               const Sluice__StreamList *m)
{
    unsigned number = next_number(m->after);
    char name[16];
    snprintf(name, sizeof name, "@a%02u", number);
    Sluice__StreamInfo info = SLUICE__STREAM_INFO__INIT, *list = &info;
    info.name = name;
    Sluice__StreamListReply reply = SLUICE__STREAM_LIST_REPLY__INIT;
    reply.streams = &list;
    reply.n_streams = number < s->n_applications;
    reply.more = number + 1 < s->n_applications;
    send_reply(c, 0, "", &reply.base);
}

static void reply_application(struct readers_check *c)
{
    char *stream = (char *)"orders";
    Sluice__ApplicationInfo__Worker worker = SLUICE__APPLICATION_INFO__WORKER__INIT;
    Sluice__ApplicationInfo__Worker *workers = &worker;
    Sluice__ApplicationInfo info = SLUICE__APPLICATION_INFO__INIT;
    info.streams = &stream;
    info.workers = &workers;
    info.n_streams = info.n_workers = 1;
    Sluice__ApplicationReply reply = SLUICE__APPLICATION_REPLY__INIT;
    reply.application = &info;
    send_reply(c, 0, "", &reply.base);
}

static void reply_groups(const struct scripted_cluster *s, struct readers_check *c,
                         const Sluice__KafkaGroups *m)
{
    bool describes = m->group[0] != '\0';
    unsigned number = describes ? next_number(m->group) - 1 : next_number(m->after);
    char name[16];
    snprintf(name, sizeof name, "g%02u", number);
    Sluice__KafkaGroupPartition partition = SLUICE__KAFKA_GROUP_PARTITION__INIT;
    Sluice__KafkaGroupPartition *partitions = &partition;
    partition.stream = (char *)s->assigned_stream;
    partition.member = (char *)"member";
    Sluice__KafkaGroupInfo info = SLUICE__KAFKA_GROUP_INFO__INIT, *list = &info;
    info.name = name;
    info.state = (char *)(s->group_state != NULL ? s->group_state : "Empty");
    info.member_count = s->group_state != NULL ? 2 : 0;
    info.partitions = &partitions;
    info.n_partitions = describes && s->assigned_stream != NULL;
    Sluice__KafkaGroupsReply reply = SLUICE__KAFKA_GROUPS_REPLY__INIT;
    reply.groups = &list;
    reply.n_groups = number < s->n_groups;
    reply.more = !describes && number + 1 < s->n_groups;
    send_reply(c, 0, "", &reply.base);
}

static void reply_consumers(struct readers_check *c)
{
    Sluice__ConsumerInfo info = SLUICE__CONSUMER_INFO__INIT, *list = &info;
    info.name = (char *)"pushed";
    info.id = CONSUMER_ID;
    Sluice__ConsumerListReply reply = SLUICE__CONSUMER_LIST_REPLY__INIT;
    reply.consumers = &list;
    reply.n_consumers = 1;
    send_reply(c, 0, "", &reply.base);
}

static void serve_request(const struct scripted_cluster *s, struct readers_check *c,
                          const struct series_request *r)
{
    uint64_t id = CONSUMER_ID;
    Sluice__JobListReply jobs = SLUICE__JOB_LIST_REPLY__INIT;
    Sluice__PositionReply position = SLUICE__POSITION_REPLY__INIT;
    Sluice__JobInfo *job = s->job;
    jobs.jobs = &job;
    jobs.n_jobs = job != NULL;
    position.subscribed = &id;
    position.n_subscribed = s->subscribed && r->options.shard == 0;
    if (r->kind == FRAME_STREAM_DESCRIBE) {
        reply_stream(s, c);
    } else if (r->kind == FRAME_STREAM_LIST) {
        reply_applications(s, c, (const Sluice__StreamList *)r->message);
    } else if (r->kind == FRAME_APPLICATION) {
        reply_application(c);
    } else if (r->kind == FRAME_KAFKA_GROUPS) {
        reply_groups(s, c, (const Sluice__KafkaGroups *)r->message);
    } else if (r->kind == FRAME_CONSUMER_LIST) {
        reply_consumers(c);
    } else {
        send_reply(c, 0, "", r->kind == FRAME_JOB_LIST ? &jobs.base : &position.base);
    }
}

static struct stream_readers find_readers(struct scripted_cluster *s)
{
    struct readers_check *c = readers_check_open("", "orders", READERS_ALL);
    struct series_request r;
    while (next_request(c, &r)) {
        if (s->code != 0 && r.kind == s->failing) {
            s->n_failed++;
            send_reply(c, s->code, "a\033reason", NULL);
        } else {
            serve_request(s, c, &r);
        }
    }
    struct stream_readers found = *readers_check_result(c);
    readers_check_close(c);
    return found;
}

/* Returns a cluster with five active readers, in which requests of one kind fail. */
static struct scripted_cluster busy_cluster(enum frame_kind failing, int code)
{
    return (struct scripted_cluster){2, 2, "Stable", "orders", true, true, failing, code, 0, NULL};
}

static void all_pages_and_shards_are_checked(void **state)
{
    (void)state;
    struct scripted_cluster s = busy_cluster(FRAME_PING, 0);
    struct stream_readers found = find_readers(&s);
    assert_int_equal(found.active.n, 5);
    assert_string_equal(found.active.text[1], "application 'a01' (1 live instance)");
    assert_string_equal(found.active.text[3], "Kafka group 'g01' (2 members)");
    assert_string_equal(found.active.text[4], "registered consumer 'pushed' (subscribed)");
    assert_string_equal(found.unknown, "");
    assert_string_equal(found.denied, "");
}

static void many_idle_readers_do_not_hide_an_active_one(void **state)
{
    (void)state;
    struct stream_readers found = find_readers(&(struct scripted_cluster){
        .n_groups = READERS_NAMED_MAX + 5, .has_consumer = true, .subscribed = true});
    assert_int_equal(found.idle.n, READERS_NAMED_MAX + 5);
    assert_int_equal(found.active.n, 1);
    assert_non_null(strstr(found.active.text[0], "'pushed'"));
}

static void a_group_on_other_topics_is_idle_unless_it_rebalances(void **state)
{
    (void)state;
    struct scripted_cluster s = {
        .n_groups = 1, .group_state = "Stable", .assigned_stream = "other"};
    assert_int_equal(find_readers(&s).active.n, 0);
    assert_int_equal(find_readers(&s).idle.n, 1);
    s.group_state = "PreparingRebalance";
    assert_int_equal(find_readers(&s).active.n, 1);
}

static void a_failed_request_makes_the_result_unknown(void **state)
{
    (void)state;
    static const struct {
        enum frame_kind kind;
        unsigned still_found;
    } cases[] = {{FRAME_STREAM_DESCRIBE, 0}, {FRAME_JOB_LIST, 5},     {FRAME_STREAM_LIST, 3},
                 {FRAME_APPLICATION, 3},     {FRAME_KAFKA_GROUPS, 3}, {FRAME_POSITION, 4}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct scripted_cluster s = busy_cluster(cases[i].kind, SLUICE_E_NOT_READY);
        struct stream_readers found = find_readers(&s);
        assert_non_null(strstr(found.unknown, "(a?reason)"));
        assert_int_equal(found.active.n, cases[i].still_found);
        assert_int_equal(s.n_failed, 1); /* each may have waited for a timeout */
    }
}

static void a_denial_is_reported_but_is_no_failure(void **state)
{
    (void)state;
    static const struct {
        enum frame_kind kind;
        const char *denied;
    } cases[] = {{FRAME_STREAM_DESCRIBE, "Kafka groups, registered consumers, applications"},
                 {FRAME_JOB_LIST, "jobs"},
                 {FRAME_STREAM_LIST, "applications"},
                 {FRAME_APPLICATION, "applications"},
                 {FRAME_KAFKA_GROUPS, "Kafka groups"},
                 {FRAME_POSITION, "Kafka groups, registered consumers"}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct scripted_cluster s = busy_cluster(cases[i].kind, SLUICE_E_DENIED);
        struct stream_readers found = find_readers(&s);
        assert_string_equal(found.denied, cases[i].denied);
        assert_string_equal(found.unknown, "");
    }
    struct scripted_cluster s = busy_cluster(FRAME_CONSUMER_LIST, SLUICE_E_DENIED);
    struct stream_readers found = find_readers(&s);
    assert_string_equal(found.active.text[4], "a registered consumer (subscribed)");
}

static void irrelevant_failures_do_not_prevent_a_deletion(void **state)
{
    (void)state;
    struct scripted_cluster cases[] = {
        {.failing = FRAME_KAFKA_GROUPS, .code = SLUICE_E_REFUSED}, /* by an older node */
        {.failing = FRAME_POSITION, .code = SLUICE_E_NOT_READY},   /* without consumers */
        {.failing = FRAME_APPLICATION, .code = SLUICE_E_NOT_FOUND, .n_applications = 2}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct stream_readers found = find_readers(&cases[i]);
        assert_true(cases[i].n_failed > 0);
        assert_int_equal(found.active.n, 0);
        assert_string_equal(found.unknown, "");
    }
}

static void jobs_that_write_to_the_stream_are_named(void **state)
{
    (void)state;
    static const struct {
        const char *text, *errors, *dead_letter;
        unsigned writers;
    } cases[] = {
        {"INSERT INTO orders SELECT 1 FROM a", "", "", 1},
        {"insert into b SELECT 1 FROM a; INSERT /* ; */ INTO \"orders\"(n) FROM a", "", "", 1},
        {"INSERT INTO b SELECT 1 FROM a", "orders", "", 1},
        {"INSERT INTO b SELECT 1 FROM a", "", "orders", 1},
        {"INSERT INTO Orders SELECT 1 FROM a", "", "", 0},
        {"INSERT INTO orders2 SELECT 1 FROM a", "", "", 0},
        {"INSERT INTO delivery.orders SELECT 1 FROM a", "", "", 0},
        {"INSERT INTO b SELECT 'INSERT INTO orders' FROM a -- INSERT INTO orders", "", "", 0},
        {"CREATE STREAM orders; INSERT INTO orders SELECT 1 FROM a", "", "", 0},
        {"INSERT INTO \"", "", "", 0}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__Query query = SLUICE__QUERY__INIT;
        query.text = (char *)cases[i].text;
        query.errors = (char *)cases[i].errors;
        query.dead_letter = (char *)cases[i].dead_letter;
        Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
        job.kind = SLUICE__JOB_KIND__QUERY;
        job.name = (char *)"q";
        job.query = &query;
        struct stream_readers found = find_readers(&(struct scripted_cluster){.job = &job});
        assert_int_equal(found.writers.n, cases[i].writers);
        assert_string_equal(found.writers.text[0], cases[i].writers > 0 ? "query 'q'" : "");
        assert_int_equal(found.active.n, 0);
    }
}

/* Runs the check against one KCL, whose instance was seen 7 s ago. It renews its leases after
 * `renews_ms`, and is no longer listed after 23 s. Returns the sum of the delays. */
static unsigned check_kcl(unsigned renews_ms, bool is_identified, struct stream_readers *found)
{
    const struct scripted_cluster s = {.n_applications = 1};
    struct readers_check *c = readers_check_open("", "orders", READERS_ALL);
    unsigned waited_ms = 0, notices = 0;
    for (struct series_request r; next_request(c, &r);) {
        waited_ms += r.delay_ms;
        notices += r.notice != NULL;
        if (r.kind != FRAME_APPLICATION) {
            serve_request(&s, c, &r);
            continue;
        }
        Sluice__ApplicationInfo__Worker worker = SLUICE__APPLICATION_INFO__WORKER__INIT;
        Sluice__ApplicationInfo__Worker *workers = &worker;
        worker.seen_ms_ago = waited_ms >= renews_ms ? waited_ms - renews_ms : waited_ms + 7000;
        char *stream = ((const Sluice__Application *)r.message)->candidate;
        Sluice__ApplicationInfo info = SLUICE__APPLICATION_INFO__INIT;
        info.kind = SLUICE__APPLICATION_INFO__KIND__KCL;
        info.streams = &stream;
        info.n_streams = is_identified;
        info.may_read = !is_identified && strcmp(stream, "orders") == 0;
        info.workers = &workers;
        info.n_workers = worker.seen_ms_ago < 30000;
        Sluice__ApplicationReply reply = SLUICE__APPLICATION_REPLY__INIT;
        reply.application = &info;
        send_reply(c, 0, "", &reply.base);
    }
    assert_int_equal(notices, 1);
    *found = *readers_check_result(c);
    readers_check_close(c);
    return waited_ms;
}

static void a_kcl_is_polled_until_it_renews_or_expires(void **state)
{
    (void)state;
    struct stream_readers found;
    for (unsigned is_identified = 0; is_identified < 2; is_identified++) {
        assert_int_equal(check_kcl(12500, is_identified, &found), 13000);
        assert_int_equal(found.active.n, is_identified);
        assert_int_equal(strstr(found.unknown, "'a00' may read it") == NULL, is_identified);
        assert_int_equal(check_kcl(UINT32_MAX, is_identified, &found), 23000);
        assert_int_equal(found.active.n, 0);
        assert_int_equal(found.idle.n, is_identified);
        assert_string_equal(found.unknown, "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_pages_and_shards_are_checked),
        cmocka_unit_test(many_idle_readers_do_not_hide_an_active_one),
        cmocka_unit_test(a_group_on_other_topics_is_idle_unless_it_rebalances),
        cmocka_unit_test(a_failed_request_makes_the_result_unknown),
        cmocka_unit_test(a_denial_is_reported_but_is_no_failure),
        cmocka_unit_test(a_kcl_is_polled_until_it_renews_or_expires),
        cmocka_unit_test(jobs_that_write_to_the_stream_are_named),
        cmocka_unit_test(irrelevant_failures_do_not_prevent_a_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
