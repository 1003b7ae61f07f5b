/* A publisher's counters and their Prometheus text. */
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

void counts_add_latency(struct core_counts *c, uint64_t n, uint64_t ns)
{
    uint64_t us = ns / 1000;
    unsigned step = 0;
    while (step < COUNTS_STEPS && us > counts_steps_us[step]) {
        step++;
    }
    counts_add(&c->took[step], n);
    counts_add(&c->latency_sum_us, n * us);
}

static void append_metric(struct strbuf *o, const char *name, const char *type, const char *help,
                          uint64_t value)
{
    strbuf_printf(
        o,
        "# HELP sluice_publisher_%s %s\n# TYPE sluice_publisher_%s %s\nsluice_publisher_%s %llu\n",
        name, help, name, type, name, (unsigned long long)value);
}

static void add_outcomes(struct strbuf *o, const struct core_counts *c)
{
    strbuf_printf(o, "# HELP sluice_publisher_outcomes_total records by outcome\n"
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
        (unsigned long long)n, (double)counts_read(&c->latency_sum_us) / 1e6,
        (unsigned long long)n);
}

size_t counts_text(const struct core_counts *c, const struct sluice_publisher_stats *s, char *text,
                   size_t size)
{
    struct strbuf o = strbuf_fixed(text, size);
    append_metric(&o, "records_total", "counter", "records accepted", s->records);
    append_metric(&o, "bytes_total", "counter", "bytes of keys and data accepted", s->bytes);
    add_outcomes(&o, c);
    add_times(&o, c);
    append_metric(&o, "refused_total", "counter", "puts rejected because the buffer was full",
                  s->refused);
    append_metric(&o, "dropped_total", "counter", "records dropped because the buffer was full",
                  s->dropped);
    append_metric(&o, "waits_total", "counter", "puts that waited for buffer space (backpressure)",
                  s->waits);
    append_metric(&o, "stored_total", "counter",
                  "records stored, counting each aggregated record as one", s->stored);
    append_metric(&o, "batches_total", "counter", "batches that carried the records", s->batches);
    append_metric(&o, "resent_total", "counter", "batches retried", s->resent);
    append_metric(&o, "duplicates_total", "counter", "retried batches that were already stored",
                  s->duplicates);
    append_metric(&o, "throttled_total", "counter",
                  "times that a shard's write limit delayed a batch", s->throttled);
    append_metric(&o, "buffered_bytes", "gauge", "bytes of records whose outcome is pending",
                  s->buffered_bytes);
    return o.len + o.dropped;
}
