/* Counters of a publisher, and their text for Prometheus. */
#include "client/publisher/counts.h"

#include <stdio.h>

#include "client/publisher/publisher.h"
#include "proto/util/strbuf.h"

const uint64_t counts_steps_us[COUNTS_STEPS] = {500,   1000,   2500,   5000,    10000,   25000,
                                                50000, 100000, 250000, 1000000, 5000000, 30000000};

uint64_t counts_rejected(const struct core_counts *c)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < COUNTS_CODES; i++) {
        n += counts_read(&c->rejected[i]);
    }
    return n;
}

void counts_took(struct core_counts *c, uint64_t n, uint64_t ns)
{
    uint64_t us = ns / 1000;
    unsigned step = 0;
    while (step < COUNTS_STEPS && us > counts_steps_us[step]) {
        step++;
    }
    counts_add(&c->took[step], n);
    counts_add(&c->took_us, n * us);
}

static void add_one(struct strbuf *o, const char *name, const char *type, const char *help,
                    uint64_t value)
{
    strbuf_printf(
        o,
        "# HELP sluice_publisher_%s %s\n# TYPE sluice_publisher_%s %s\nsluice_publisher_%s %llu\n",
        name, help, name, type, name, (unsigned long long)value);
}

static void add_outcomes(struct strbuf *o, const struct core_counts *c)
{
    strbuf_printf(o, "# HELP sluice_publisher_outcomes_total records by what became of them\n"
                     "# TYPE sluice_publisher_outcomes_total counter\n");
    strbuf_printf(o, "sluice_publisher_outcomes_total{outcome=\"done\",error=\"\"} %llu\n",
                  (unsigned long long)counts_read(&c->acked));
    strbuf_printf(o, "sluice_publisher_outcomes_total{outcome=\"unknown\",error=\"\"} %llu\n",
                  (unsigned long long)counts_read(&c->unknown));
    for (int code = 1; code < COUNTS_CODES; code++) {
        uint64_t n = counts_read(&c->rejected[code]);
        if (n > 0) {
            strbuf_printf(
                o, "sluice_publisher_outcomes_total{outcome=\"rejected\",error=\"%s\"} %llu\n",
                sluice_error_name(code), (unsigned long long)n);
        }
    }
}

static void add_times(struct strbuf *o, const struct core_counts *c)
{
    uint64_t n = 0;
    strbuf_printf(o,
                  "# HELP sluice_publisher_seconds time from the put of a record to its outcome\n"
                  "# TYPE sluice_publisher_seconds histogram\n");
    for (unsigned i = 0; i < COUNTS_STEPS; i++) {
        n += counts_read(&c->took[i]);
        strbuf_printf(o, "sluice_publisher_seconds_bucket{le=\"%g\"} %llu\n",
                      (double)counts_steps_us[i] / 1e6, (unsigned long long)n);
    }
    n += counts_read(&c->took[COUNTS_STEPS]);
    strbuf_printf(
        o,
        "sluice_publisher_seconds_bucket{le=\"+Inf\"} %llu\nsluice_publisher_seconds_sum %.6f\n"
        "sluice_publisher_seconds_count %llu\n",
        (unsigned long long)n, (double)counts_read(&c->took_us) / 1e6, (unsigned long long)n);
}

size_t counts_text(const struct core_counts *c, const struct sluice_publisher_stats *s, char *text,
                   size_t size)
{
    struct strbuf o = strbuf_fixed(text, size);
    add_one(&o, "records_total", "counter", "records accepted", s->records);
    add_one(&o, "bytes_total", "counter", "keys and data of them", s->bytes);
    add_outcomes(&o, c);
    add_times(&o, c);
    add_one(&o, "refused_total", "counter", "puts that were refused for want of room", s->refused);
    add_one(&o, "dropped_total", "counter", "records dropped for want of room", s->dropped);
    add_one(&o, "waits_total", "counter", "puts that waited for room", s->waits);
    add_one(&o, "stored_total", "counter", "records stored, each aggregate as one", s->stored);
    add_one(&o, "batches_total", "counter", "batches that the records travelled in", s->batches);
    add_one(&o, "resent_total", "counter", "batches sent again", s->resent);
    add_one(&o, "duplicates_total", "counter", "batches sent again that were stored already",
            s->duplicates);
    add_one(&o, "throttled_total", "counter", "times that a shard's limit held a batch back",
            s->throttled);
    add_one(&o, "buffered_bytes", "gauge", "bytes of records without an outcome yet",
            s->buffered_bytes);
    return o.len + o.dropped;
}
