/* sluice bench put|latency: how fast records are acknowledged. With --kinesis: bench_kinesis.c. */
#include "client/cli/bench/bench.h"

static int run_load(struct cli *c, const struct bench_defaults *d)
{
    struct bench b;
    int status = bench_open(&b, c, d);
    status = status == 0 ? bench_load_open(&b) : status;
    if (status != 0) {
        return status;
    }
    if (b.warmup == 0 || bench_load_quietly(&b, b.warmup)) {
        bench_spent(&b, &b.before);
        bench_load_go(&b, b.load.seconds != 0 && cli_value(c, "records") == NULL ? UINT64_MAX : b.records);
        bench_run(&b);
        bench_spent(&b, &b.after);
    }
    b.start_ns = b.load.start_ns;
    b.counted = b.load.acked;
    b.counted_bytes = b.load.acked * b.record_size;
    *b.latency = *b.load.latency;
    return bench_close(&b);
}

static int put(struct cli *c)
{
    if (cli_value(c, "kinesis") != NULL) {
        return bench_kinesis(c, false);
    }
    if (bench_refuse_kinesis_options(c) != 0) {
        return CLI_USAGE;
    }
    return run_load(c, &(struct bench_defaults){.test = "put", .records = 200000, .depth = 4096});
}

/* The same, one record at a time: what a lone caller waits for. At a rate as many as it takes. */
static int latency(struct cli *c)
{
    return run_load(c, &(struct bench_defaults){.test = "latency", .records = 2000, .depth = cli_value(c, "rate") != NULL ? 4096 : 1});
}

const struct cli_command cli_bench_put = {
    "bench",
    "put",
    "",
    0,
    0,
    "Measure write throughput. The last line of output is JSON.",
    {BENCH_OPTIONS_COMMON("200000", "4096"),
     BENCH_OPTIONS_LOAD,
     BENCH_OPTIONS_KINESIS("write with PutRecords to", "500, or fewer if they exceed 5 MiB")},
    put};
const struct cli_command cli_bench_latency = {
    "bench",
    "latency",
    "",
    0,
    0,
    "Measure acknowledgement latency. Records are sent one at a time, or at a steady rate with "
    "--rate. The last line of output is JSON.",
    {BENCH_OPTIONS_COMMON("2000", "1, or 4096 with --rate"), BENCH_OPTIONS_LOAD},
    latency};
