/* batch.h: what programs with sinks share: batches of text records, and their settings. */
#ifndef SLUICE_STORES_BATCH_H
#define SLUICE_STORES_BATCH_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/sink.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { BATCH_MAX = 20000 };

struct made {
    struct sink_batch b;
    struct sink_record v[BATCH_MAX];
    void *kept[4 * BATCH_MAX];
    size_t n_kept;
};

static inline void *made_keep(struct sink_batch *b, size_t bytes)
{
    struct made *m = container_of(b, struct made, b);
    assert_true(m->n_kept < ARRAY_LEN(m->kept));
    return m->kept[m->n_kept++] = malloc(bytes > 0 ? bytes : 1);
}

/* An empty one: shard 3 of the stream "logs", from record 1000 on. */
static inline struct made *made_open(void)
{
    struct made *m = calloc(1, sizeof *m);
    m->b = (struct sink_batch){.job = "job",
                               .stream = "logs",
                               .shard = 3,
                               .created_s = 1700000000,
                               .planned_ms = 1700000100000,
                               .version = 1,
                               .v = m->v,
                               .keep = made_keep};
    return m;
}

static inline void made_add(struct made *m, const char *data)
{
    assert_true(m->b.n < BATCH_MAX);
    m->v[m->b.n] = (struct sink_record){.data = data,
                                        .len = strlen(data),
                                        .key = "k",
                                        .key_len = 1,
                                        .offset = 1000 + m->b.n,
                                        .time_ms = 1700000050000};
    m->b.n++;
}

static inline void made_forget(struct made *m)
{
    for (size_t i = 0; i < m->n_kept; i++) {
        free(m->kept[i]);
    }
    m->n_kept = 0;
}

static inline void made_close(struct made *m)
{
    made_forget(m);
    free(m);
}

/* Writes it as if for the first time; returns how many records have that fate. */
static inline size_t made_write(struct made *m, const struct sink *sink, void *open,
                                enum sink_fate fate)
{
    size_t n = 0;
    made_forget(m);
    m->b.retry_after_ms = 0;
    m->b.trouble[0] = '\0';
    for (size_t i = 0; i < m->b.n; i++) {
        m->v[i].fate = SINK_WRITTEN;
        m->v[i].code = m->v[i].message = m->v[i].detail = NULL;
    }
    sink->write(open, &m->b);
    for (size_t i = 0; i < m->b.n; i++) {
        n += m->v[i].fate == fate;
        if (m->v[i].fate != SINK_WRITTEN) {
            assert_non_null(m->v[i].code);
            assert_non_null(m->v[i].message);
        }
        if (m->v[i].fate == SINK_AGAIN) {
            assert_true(m->b.trouble[0] != '\0');
        }
    }
    if (fate == SINK_WRITTEN && m->b.trouble[0] != '\0') {
        print_message("not written: %s\n", m->b.trouble);
    }
    return n;
}

/* A sink with that delivery, of a job of its own, and one connection, "c". Settings that are wrong fail the test. */
static inline void *sink_with(const struct sink *sink, const Sluice__Delivery *d,
                              const Sluice__Connection *c)
{
    static uint8_t job_id[16];
    char why[ERR_MAX] = "";
    job_id[0]++;
    void *open = sink->open(&(struct sink_options){.job_id = job_id,
                                                   .region = "us-east-1",
                                                   .delivery = d,
                                                   .connections = &c,
                                                   .n_connections = 1},
                            why);
    if (open == NULL) {
        fail_msg("%s", why);
    }
    return open;
}

#endif
