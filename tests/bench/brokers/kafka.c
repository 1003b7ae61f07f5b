/* kafka.c: load generator for Kafka's protocol, using librdkafka.
 *
 * The topic has one partition per requested stream. Producers batch records for 5 ms. There are
 * several producers because a broker reads a connection's next request only after it has responded
 * to the previous one, and that response waits for the replicas.
 *
 * With --rate, one idempotent producer sends records at even intervals, without waiting to fill
 * batches. */
#include "load.h"

#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { BATCH_RECORDS = 64, WAIT_MS = 30000, FETCHED = 1000, SAMPLE_EVERY = 101 };
enum { NS_PER_S = 1000000000 };

struct kafka_client {
    struct load *load;
    rd_kafka_t *kafka;
    rd_kafka_topic_t *topic;
};

static void must(rd_kafka_resp_err_t error, const char *what)
{
    if (error) {
        load_fail("kafka: %s: %s", what, rd_kafka_err2str(error));
    }
}

static void delivered(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *load)
{
    (void)kafka;
    must(message->err, "a record was refused");
    struct load *l = load;
    if (l->rate != 0 || message->offset % SAMPLE_EVERY == 0) {
        load_add_latency(l, rd_kafka_message_latency(message));
    }
    load_end(l, 1);
}

/* Creates a Kafka client. `settings` is a NULL-terminated list of alternating names and values. */
static rd_kafka_t *dial(struct load *l, rd_kafka_type_t type, const char *const *settings)
{
    char servers[128], error[256];
    snprintf(servers, sizeof servers, "127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", l->ports[0],
             l->ports[1], l->ports[2]);
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, l);
    if (type == RD_KAFKA_PRODUCER) {
        rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    }
    rd_kafka_conf_res_t result =
        rd_kafka_conf_set(conf, "bootstrap.servers", servers, error, sizeof error);
    for (; *settings && !result; settings += 2) {
        result = rd_kafka_conf_set(conf, settings[0], settings[1], error, sizeof error);
    }
    rd_kafka_t *kafka = result ? NULL : rd_kafka_new(type, conf, error, sizeof error);
    if (!kafka) {
        load_fail("kafka: %s", error);
    }
    return kafka;
}

/* Waits for the result of an admin request and returns its event. Exits on failure. */
static rd_kafka_event_t *await_admin_result(rd_kafka_queue_t *queue)
{
    rd_kafka_event_t *event = rd_kafka_queue_poll(queue, WAIT_MS);
    if (!event) {
        load_fail("kafka: no answer for %d s", WAIT_MS / 1000);
    }
    must(rd_kafka_event_error(event), "administration");
    return event;
}

static void check_topic_result(const rd_kafka_topic_result_t **results, size_t count)
{
    if (count != 1 || rd_kafka_topic_result_error(results[0])) {
        load_fail("kafka: %s", count == 1 ? rd_kafka_topic_result_error_string(results[0]) : "?");
    }
}

static void create_topic(struct load *l, rd_kafka_t *kafka)
{
    char error[256];
    rd_kafka_NewTopic_t *topic =
        rd_kafka_NewTopic_new(l->stream, (int)l->streams, LOAD_NODES, error, sizeof error);
    if (!topic) {
        load_fail("kafka: %s", error);
    }
    must(rd_kafka_NewTopic_set_config(topic, "min.insync.replicas", "2"), "configure");
    if (l->synced) { /* flush.messages is the per-topic log.flush.interval.messages */
        must(rd_kafka_NewTopic_set_config(topic, "flush.messages", "1"), "configure");
    }
    rd_kafka_queue_t *queue = rd_kafka_queue_new(kafka);
    rd_kafka_CreateTopics(kafka, &topic, 1, NULL, queue);
    size_t count;
    rd_kafka_event_t *event = await_admin_result(queue);
    const rd_kafka_topic_result_t **results =
        rd_kafka_CreateTopics_result_topics(rd_kafka_event_CreateTopics_result(event), &count);
    check_topic_result(results, count);
}

static void delete_topic(struct load *l, rd_kafka_t *kafka)
{
    rd_kafka_DeleteTopic_t *topic = rd_kafka_DeleteTopic_new(l->stream);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(kafka);
    rd_kafka_DeleteTopics(kafka, &topic, 1, NULL, queue);
    size_t count;
    rd_kafka_event_t *event = await_admin_result(queue);
    const rd_kafka_topic_result_t **results =
        rd_kafka_DeleteTopics_result_topics(rd_kafka_event_DeleteTopics_result(event), &count);
    check_topic_result(results, count);
}

static void *poll_delivery_reports(void *arg)
{
    for (;;) {
        rd_kafka_poll(arg, 100);
    }
    return NULL;
}

static void sleep_until_next(struct timespec *due, unsigned rate)
{
    due->tv_nsec += NS_PER_S / rate;
    due->tv_sec += due->tv_nsec / NS_PER_S;
    due->tv_nsec %= NS_PER_S;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, due, NULL);
}

static void *publish(void *arg)
{
    struct kafka_client *c = arg;
    struct load *l = c->load;
    struct timespec due;
    clock_gettime(CLOCK_MONOTONIC, &due);
    while (load_begin(l, BATCH_RECORDS)) {
        for (int i = 0; i < BATCH_RECORDS; i++) {
            if (l->rate != 0) {
                sleep_until_next(&due, l->rate);
            }
            /* The payload is neither copied nor freed: all records share the same bytes. */
            if (rd_kafka_produce(c->topic, RD_KAFKA_PARTITION_UA, 0, l->data, l->size, NULL, 0,
                                 NULL)) {
                must(rd_kafka_last_error(), "put");
            }
        }
    }
    return NULL;
}

static void put(struct load *l)
{
    static struct kafka_client clients[LOAD_NODES];
    void *publishers[LOAD_NODES];
    bool paced = l->rate != 0;
    unsigned count = paced ? 1 : LOAD_NODES;
    for (unsigned i = 0; i < count; i++) {
        struct kafka_client *c = publishers[i] = &clients[i];
        c->load = l;
        c->kafka =
            dial(l, RD_KAFKA_PRODUCER,
                 (const char *[]){"acks", "all", "linger.ms", paced ? "0" : "5",
                                  "socket.nagle.disable", paced ? "true" : "false",
                                  "enable.idempotence", paced ? "true" : "false", "batch.size",
                                  "1000000", "queue.buffering.max.messages", "1000000", NULL});
        c->topic = rd_kafka_topic_new(c->kafka, l->stream, NULL);
        pthread_t thread;
        if (!c->topic || pthread_create(&thread, NULL, poll_delivery_reports, c->kafka)) {
            load_fail("kafka: cannot start a producer");
        }
    }
    load_put(l, publish, publishers, count);
}

/* Reads partition 0 from its start, on this thread. */
static void consume(void *arg)
{
    static rd_kafka_message_t *messages[FETCHED];
    struct kafka_client *c = arg;
    struct load *l = c->load;
    rd_kafka_topic_partition_list_t *from = rd_kafka_topic_partition_list_new(1);
    /* With RD_KAFKA_OFFSET_BEGINNING, librdkafka would first wait for a timer of 500 ms. */
    rd_kafka_topic_partition_list_add(from, l->stream, 0)->offset = 0;
    must(rd_kafka_assign(c->kafka, from), "assign");
    rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(c->kafka);
    for (uint64_t got = 0; got < l->records;) {
        /* the call below blocks until it has the requested count */
        uint64_t left = l->records - got;
        ssize_t n =
            rd_kafka_consume_batch_queue(queue, WAIT_MS, messages, left < FETCHED ? left : FETCHED);
        if (n <= 0) {
            load_fail("kafka: %llu records are missing", (unsigned long long)left);
        }
        for (ssize_t i = 0; i < n; i++) {
            must(messages[i]->err, "read");
            if (messages[i]->len != l->size) {
                load_fail("kafka: a record of %zu bytes", messages[i]->len);
            }
            rd_kafka_message_destroy(messages[i]);
        }
        got += (uint64_t)n;
        load_end(l, (uint64_t)n);
    }
}

int main(int argc, char **argv)
{
    static struct load l;
    load_init(&l, argc, argv);
    const char *const none = NULL;
    if (!strcmp(l.verb, "create")) {
        create_topic(&l, dial(&l, RD_KAFKA_PRODUCER, &none));
    } else if (!strcmp(l.verb, "put")) {
        put(&l);
    } else if (!strcmp(l.verb, "read")) {
        struct kafka_client c = {.load = &l};
        c.kafka = dial(&l, RD_KAFKA_CONSUMER,
                       (const char *[]){"group.id", "bench", "enable.auto.commit", "false",
                                        "max.partition.fetch.bytes", "10485760",
                                        "queued.min.messages", "1000000", NULL});
        rd_kafka_poll_set_consumer(c.kafka);
        load_read(&l, consume, &c);
    } else if (!strcmp(l.verb, "delete")) {
        delete_topic(&l, dial(&l, RD_KAFKA_PRODUCER, &none));
    } else {
        load_fail("create, delete, put or read?");
    }
    return 0;
}
