/* A wrapper of librdkafka that changes header names or the record at offset 5, by $FAULT. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <librdkafka/rdkafka.h>
#include <stdlib.h>
#include <string.h>

enum { FAULTY_OFFSET = 5, OVERSIZED_BYTES = 11 << 20 };

static int starts;

int rd_kafka_consume_start_queue(rd_kafka_topic_t *rkt, int32_t partition, int64_t offset,
                                 rd_kafka_queue_t *rkqu)
{
    __typeof__(rd_kafka_consume_start_queue) *start;
    *(void **)&start = dlsym(RTLD_NEXT, "rd_kafka_consume_start_queue");
    starts++;
    return start(rkt, partition, offset, rkqu);
}

rd_kafka_message_t *rd_kafka_consume_queue(rd_kafka_queue_t *rkqu, int timeout_ms)
{
    static char oversized[OVERSIZED_BYTES];
    rd_kafka_message_t *(*consume)(rd_kafka_queue_t *, int);
    *(void **)&consume = dlsym(RTLD_NEXT, "rd_kafka_consume_queue");
    rd_kafka_message_t *m = consume(rkqu, timeout_ms);
    const char *fault = getenv("FAULT");
    if (m != NULL && fault != NULL && strcmp(fault, "freeze") == 0) { /* until it starts again */
        if (starts > 1 || m->offset < FAULTY_OFFSET) {
            return m;
        }
        rd_kafka_message_destroy(m);
        return NULL;
    }
    if (m == NULL || m->err != 0 || m->offset != FAULTY_OFFSET || fault == NULL) {
        return m;
    }
    if (strcmp(fault, "drop") == 0 || strcmp(fault, "move") == 0) {
        rd_kafka_message_destroy(m);
        m = consume(rkqu, -1);
        m->offset -= strcmp(fault, "move") == 0;
    } else if (strcmp(fault, "alter") == 0) {
        m->len--;
    } else if (strcmp(fault, "corrupt") == 0) {
        m->err = RD_KAFKA_RESP_ERR__BAD_MSG;
        m->payload = NULL;
    } else {
        m->payload = oversized;
        m->len = sizeof oversized;
    }
    return m;
}

rd_kafka_resp_err_t rd_kafka_header_get_all(const rd_kafka_headers_t *hdrs, size_t idx,
                                            const char **namep, const void **valuep, size_t *sizep)
{
    static const char zeros[64];
    __typeof__(rd_kafka_header_get_all) *get;
    *(void **)&get = dlsym(RTLD_NEXT, "rd_kafka_header_get_all");
    rd_kafka_resp_err_t code = get(hdrs, idx, namep, valuep, sizep);
    const char *fault = code == 0 ? getenv("FAULT") : NULL;
    if (fault != NULL && strcmp(fault, "layout") == 0) {
        *namep = zeros + sizeof zeros - 1;
    } else if (fault != NULL && strcmp(fault, "rename") == 0 && strcmp(*namep, "id") == 0) {
        strchr(*namep, '\0')[1]++; /* the test's names continue after this zero byte */
    }
    return code;
}
