/* restored_deliveries.h: the batches that a delivery to a database repeats after a restore. They
 * are written to a table "replayed" with a column n, which must refuse the value "bad". */
#ifndef SLUICE_STORES_RESTORED_DELIVERIES_H
#define SLUICE_STORES_RESTORED_DELIVERIES_H

#include "postgres.h"

/* Tests change `run` and `time_ms` between batches. */
struct replay {
    const struct sink *sink;
    void *open;
    uint32_t shard;
    uint64_t run, time_ms, batches;
    unsigned bad; /* the offset of a record that the table refuses; 0: none */
};

/* Writes the offsets [from, to) as a new batch, and checks which of them become new rows. */
static inline void expect_rows(struct replay *r, unsigned from, unsigned to, const char *rows)
{
    char data[20][32];
    struct test_batch *m = test_batch_open();
    m->b.shard = r->shard;
    m->b.run = r->run;
    m->b.planned_ms += ++r->batches * 1000;
    for (unsigned i = 0; i < to - from; i++) {
        snprintf(data[i], sizeof data[i],
                 from + i == r->bad ? "{\"n\":\"bad\",\"bad\":%u}" : "{\"n\":%u}", from + i);
        test_batch_add(m, data[i]);
        m->v[i].offset = from + i;
        m->v[i].time_ms += r->time_ms;
    }
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(test_batch_write(m, r->sink, r->open, SINK_WRITTEN),
                         to - from - (r->bad >= from && r->bad < to));
        assert_string_equal(run_sql("SELECT string_agg(n::text, ' ' ORDER BY n) FROM replayed"),
                            rows);
    }
    run_sql("DELETE FROM replayed");
    test_batch_close(m);
}

static inline void check_replays(const struct sink *sink, void *open)
{
    struct replay r = {.sink = sink, .open = open, .shard = 1, .run = 1};
    expect_rows(&r, 1, 4, "1 2 3");
    expect_rows(&r, 4, 7, "4 5 6");
    /* Two restores, whose batches end elsewhere. */
    expect_rows(&r, 2, 3, "");
    expect_rows(&r, 3, 5, "");
    expect_rows(&r, 1, 9, "7 8");
    /* Restored data directories reuse offsets for new records. */
    r.time_ms = 1;
    expect_rows(&r, 5, 7, "5 6");
    expect_rows(&r, 7, 9, "7 8");
    /* A reset asks for the records again. */
    r.run = 2;
    expect_rows(&r, 7, 9, "7 8");
    /* A restore undoes a reset that had skipped records. */
    r.run = 3;
    expect_rows(&r, 15, 17, "15 16");
    r.run = 2;
    expect_rows(&r, 9, 11, "9 10");

    /* A child has a marker of its own, and a refused record is not taken for written. */
    r = (struct replay){.sink = sink, .open = open, .shard = 10002, .run = 1, .bad = 4};
    expect_rows(&r, 1, 6, "1 2 3 5");
    r.bad = 0;
    expect_rows(&r, 1, 3, "");
    expect_rows(&r, 3, 7, "4 6");

    /* An earlier release has written the marker, without a run. */
    r = (struct replay){.sink = sink, .open = open, .shard = 2};
    expect_rows(&r, 1, 5, "1 2 3 4");
    r.run = 1;
    expect_rows(&r, 1, 3, "");
    expect_rows(&r, 3, 6, "5");
}

#endif
