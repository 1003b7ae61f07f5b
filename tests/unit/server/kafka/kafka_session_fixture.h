/* A consumer of the topic "s" that uses a fetch session as the Java client does. */
#ifndef SLUICE_KAFKA_SESSION_FIXTURE_H
#define SLUICE_KAFKA_SESSION_FIXTURE_H

#include "tests/unit/server/kafka/kafka_fetch_fixture.h"

enum { SESSION_PARTITIONS_MAX = 1000, NOT_REPORTED = -100 };

struct session_consumer {
    struct kafka_client *client;
    struct kafka_fetch_request *next;
    const struct kafka_fetch_response *last;
    int n_partitions;
    bool sessionless;
    int64_t offsets[SESSION_PARTITIONS_MAX];
};

/* Names the partition in the next request. */
static inline void session_seek(struct session_consumer *s, const char *topic, int partition,
                                int64_t offset)
{
    struct kafka_fetch_request *q = s->next;
    struct kafka_fetch_request_topic *previous = q->topics;
    KAFKA_ARRAY(s->client, q, topics, q->n_topics + 1);
    memcpy(q->topics, previous, (size_t)(q->n_topics - 1) * sizeof *previous);
    struct kafka_fetch_request_topic *added = &q->topics[q->n_topics - 1];
    added->topic = topic;
    KAFKA_ARRAY(s->client, added, partitions, 1)->partition = partition;
    added->partitions->fetch_offset = offset;
    added->partitions->partition_max_bytes = 1 << 20;
}

static inline void session_forget(struct session_consumer *s, const char *topic, int partition)
{
    KAFKA_ARRAY(s->client, s->next, forgotten_topics_data, 1)->topic = topic;
    s->next->forgotten_topics_data->n_partitions = 1;
    s->next->forgotten_topics_data->partitions =
        memcpy(xmalloc(sizeof partition), &partition, sizeof partition);
}

/* Makes the next request a full one. */
static inline void session_restart(struct session_consumer *s)
{
    s->next->session_epoch = s->sessionless ? -1 : 0;
    s->next->n_topics = 1;
    s->next->topics = fetch_request(s->client, s->n_partitions, 0)->topics;
    for (int i = 0; i < s->n_partitions; i++) {
        s->next->topics->partitions[i].fetch_offset = s->offsets[i];
    }
}

/* Returns the partition's result in the last response, or the error NOT_REPORTED. */
static inline struct fetched session_result(const struct session_consumer *s, const char *topic,
                                            int partition)
{
    for (int32_t i = 0; i < s->last->n_responses; i++) {
        const struct kafka_fetch_response run = {.responses = &s->last->responses[i]};
        for (int32_t k = 0; k < run.responses->n_partitions; k++) {
            if (run.responses->partitions[k].partition_index == partition &&
                strcmp(run.responses->topic, topic) == 0) {
                return fetched_of(&run, k);
            }
        }
    }
    return (struct fetched){.error = NOT_REPORTED};
}

/* Checks that the records continue at the consumer's offsets, and prepares the next request.
 * Returns the number of partitions in the response. */
static inline int session_receive(struct session_consumer *s, const struct kafka_fetch_response *r)
{
    int reported = 0;
    CHECK(r != NULL);
    s->last = r;
    s->next->session_id = r->session_id;
    s->next->session_epoch++;
    s->next->n_topics = s->next->n_forgotten_topics_data = 0;
    for (int32_t i = 0; i < r->n_responses; i++) {
        const struct kafka_fetch_response run = {.responses = &r->responses[i]};
        for (int32_t k = 0; k < run.responses->n_partitions; k++, reported++) {
            const struct fetched f = fetched_of(&run, k);
            int partition = run.responses->partitions[k].partition_index;
            if (f.n > 0) {
                CHECK(f.records->offset == s->offsets[partition]);
                s->offsets[partition] = f.next;
                session_seek(s, run.responses->topic, partition, f.next);
            }
        }
    }
    if (r->session_id == 0) {
        session_restart(s);
    }
    return reported;
}

static inline int session_poll(struct session_consumer *s)
{
    return session_receive(s, KAFKA_CALL(s->client, FETCH_VERSION, s->next));
}

/* Requests a session for the partitions 0 to n - 1, with a first Fetch at offset 0. */
static inline struct session_consumer *session_open(struct kafka_client *c, int n)
{
    struct session_consumer *s = xmalloc(sizeof *s);
    *s =
        (struct session_consumer){.client = c, .next = fetch_request(c, 0, 500), .n_partitions = n};
    session_restart(s);
    CHECK(session_poll(s) == n);
    return s;
}

#endif
