/* sluice bench publish: compares putting records from another thread through a publisher with
 * putting them on the event loop, as `sluice bench put` does. The two alternate, because the
 * machine's speed varies over time. */
#include <stdlib.h>

#include "client/cli/bench/bench.h"
#include "client/publisher/publisher.h"

enum {
    ROUNDS_MAX = 100,
    FLUSH_MS = 120000,
    /* records that fit in the buffer even if none is sent meanwhile */
    ACCEPT_SAMPLE_RECORDS = 200000
};

struct publish_bench {
    struct bench b;
    struct sluice_publisher *publisher;
    struct sluice_publisher_stream *stream;
    uint64_t rounds, aggregate;
    bool futures;
    struct sluice_future *future;
    /* Records per second of each round. */
    double plain[ROUNDS_MAX], published[ROUNDS_MAX], accepted[ROUNDS_MAX], ratio[ROUNDS_MAX];
};

static double seconds_since(struct bench *b, uint64_t start_ns)
{
    return (double)(env_clock_ns(b->cli->env) - start_ns) / 1e9;
}

/* Puts all records through the publisher. Sets *accepted to the records per second that it accepted
 * before its buffer could fill. Returns 0 or an error code. */
static int put_all(struct publish_bench *p, double *accepted)
{
    struct bench *b = &p->b;
    uint64_t start = env_clock_ns(b->cli->env), sample = min_u64(b->records, ACCEPT_SAMPLE_RECORDS);
    int code = 0;
    for (uint64_t i = 0; i < b->records && code == 0; i++) {
        char key[BENCH_KEY];
        bench_load_key(b, i, key);
        const struct sluice_record r = {.key = key,
                                        .key_len = sizeof key,
                                        .data = bench_load_data(b, i),
                                        .data_len = b->record_size};
        code = p->futures ? sluice_publisher_put_future(p->stream, &r, &p->future[i])
                          : sluice_publisher_put(p->stream, &r, NULL, NULL);
        if (i + 1 == sample) {
            *accepted = (double)sample / seconds_since(b, start);
        }
    }
    return code;
}

static bool run_round(struct publish_bench *p, uint64_t round)
{
    struct bench *b = &p->b;
    uint64_t start = env_clock_ns(b->cli->env);
    if (!bench_load_quietly(b, b->records)) {
        return false;
    }
    p->plain[round] = (double)b->records / seconds_since(b, start);
    start = env_clock_ns(b->cli->env);
    int code = put_all(p, &p->accepted[round]);
    code = code == 0 ? sluice_publisher_flush(p->publisher, FLUSH_MS) : code;
    p->published[round] = (double)b->records / seconds_since(b, start);
    p->ratio[round] = p->published[round] / p->plain[round];
    struct sluice_publisher_stats s;
    sluice_publisher_stats(p->publisher, &s);
    if (code != 0 || s.acked != s.records) {
        bench_error(b, code, "not every record was acknowledged");
        return false;
    }
    return true;
}

static int by_value(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double median(double *v, uint64_t n)
{
    qsort(v, n, sizeof *v, by_value);
    return n % 2 != 0 ? v[n / 2] : (v[n / 2 - 1] + v[n / 2]) / 2;
}

static int publisher_open(struct publish_bench *p)
{
    struct sluice_client_options client = {.endpoints = p->b.cli->endpoints};
    sluice_client_environment(&client);
    const struct sluice_publisher_options o = {.client = &client,
                                               .aggregate_bytes = (uint32_t)p->aggregate};
    int code = sluice_publisher_open(&o, &p->publisher);
    if (code != 0) {
        return cli_failed(p->b.cli, "bench", code, SLUICE_REJECTED, "", "");
    }
    p->stream = sluice_publisher_stream(p->publisher, p->b.stream);
    p->future = p->futures ? xcalloc(p->b.records, sizeof *p->future) : NULL;
    return 0;
}

static int run_publish_command(struct cli *c)
{
    struct publish_bench p = {0};
    struct bench *b = &p.b;
    if (!cli_number(c, "rounds", 5, 1, ROUNDS_MAX, &p.rounds) ||
        !cli_size(c, "aggregate", 0, 0, 1 << 20, &p.aggregate)) {
        return CLI_USAGE;
    }
    p.futures = cli_flag(c, "futures");
    int status = bench_open(
        b, c, &(struct bench_defaults){.test = "publish", .records = 1000000, .depth = 100000});
    status = status == 0 ? bench_load_open(b) : status;
    status = status == 0 ? publisher_open(&p) : status;
    if (status != 0) {
        return status;
    }
    b->start_ns = env_clock_ns(c->env);
    uint64_t completed = 0;
    while (completed < p.rounds && run_round(&p, completed)) {
        completed++;
    }
    b->end_ns = env_clock_ns(c->env);
    b->counted = 2 * completed * b->records;
    b->counted_bytes = b->counted * b->record_size;
    b->no_cost = true;
    sluice_publisher_close(p.publisher, 0);
    free(p.future);
    if (completed > 0) {
        b->more = json_pack("{s:f, s:f, s:f, s:f}", "put_records_per_s", median(p.plain, completed),
                            "publish_records_per_s", median(p.published, completed),
                            "accepted_records_per_s", median(p.accepted, completed),
                            "publish_to_put", median(p.ratio, completed));
    }
    return bench_close(b);
}

const struct cli_command cli_bench_publish = {
    "bench",
    "publish",
    "",
    0,
    0,
    "Compare the thread-safe publisher with puts on an event loop. The two methods take turns "
    "writing the same records. publish_to_put is the ratio of their throughputs, and "
    "accepted_records_per_s is the rate at which the publisher accepted records; both are medians "
    "over the rounds. The last line of output is JSON.",
    {BENCH_OPTIONS_COMMON("1000000", "100000"),
     {"rounds", "N", "number of rounds (default 5)"},
     {"aggregate", "SIZE", "aggregate records up to this size (default 0: no aggregation)"},
     {"futures", NULL, "request the outcome of each record"}},
    run_publish_command};
