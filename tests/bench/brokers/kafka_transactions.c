/* kafka_transactions.c: the transactional producers of the load generator for Kafka's protocol. */
#include "events.h"
#include "kafka.h"

enum { TRANSACTION_RECORDS = 3 };

struct transactional_producer {
    struct load *load;
    rd_kafka_t *kafka;
    rd_kafka_topic_t *topic;
    char *events;
    unsigned sequence; /* selects the next event and partition */
};

static void require_success(const rd_kafka_error_t *error, const char *what)
{
    if (error != NULL) {
        load_fail("kafka: %s: %s", what, rd_kafka_error_string(error));
    }
}

static void commit_one(struct transactional_producer *p)
{
    const struct load *l = p->load;
    require_success(rd_kafka_begin_transaction(p->kafka), "begin");
    for (int i = 0; i < TRANSACTION_RECORDS; i++, p->sequence++) {
        char *event = p->events + p->sequence % EVENTS * l->size;
        if (rd_kafka_produce(p->topic, (int32_t)(p->sequence % l->streams), 0, event, l->size,
                             event + EVENT_KEY_AT, EVENT_KEY_SIZE, NULL) != 0) {
            must(rd_kafka_last_error(), "put");
        }
    }
    require_success(rd_kafka_commit_transaction(p->kafka, WAIT_MS), "commit");
}

static void *commit_repeatedly(void *producer)
{
    struct transactional_producer *p = producer;
    while (load_begin(p->load, 1)) {
        const int64_t start_us = load_now_us();
        commit_one(p);
        load_add_latency(p->load, load_now_us() - start_us);
        load_end(p->load, 1);
    }
    return NULL;
}

/* Opens a producer and its connections, so that no measurement includes the client's timers. */
static void *prepare_producer(void *producer)
{
    struct transactional_producer *p = producer;
    const struct load_name id = load_stream(p->load, p->sequence);
    p->kafka =
        dial(p->load, RD_KAFKA_PRODUCER,
             (const char *[]){"transactional.id", id.text, "socket.nagle.disable", "true", NULL});
    p->topic = rd_kafka_topic_new(p->kafka, p->load->stream, NULL);
    require_success(rd_kafka_init_transactions(p->kafka, -1), "initialize");
    for (unsigned sent = 0; sent < p->load->streams; sent += TRANSACTION_RECORDS) {
        commit_one(p);
    }
    return NULL;
}

void run_transactions(struct load *l)
{
    struct transactional_producer producers[LOAD_PUBLISHERS_MAX];
    void *publishers[LOAD_PUBLISHERS_MAX];
    pthread_t threads[LOAD_PUBLISHERS_MAX];
    char *events = events_create(l->size);
    const unsigned count = l->transactional;
    for (unsigned i = 0; i < count; i++) {
        producers[i] = (struct transactional_producer){.load = l, .events = events, .sequence = i};
        publishers[i] = &producers[i];
        if (pthread_create(&threads[i], NULL, prepare_producer, &producers[i]) != 0) {
            load_fail("kafka: cannot start a producer");
        }
    }
    for (unsigned i = 0; i < count; i++) {
        pthread_join(threads[i], NULL);
    }
    load_put(l, commit_repeatedly, publishers, count);
}
