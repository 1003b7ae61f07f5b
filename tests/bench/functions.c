/* Calls a function in a loop and prints the call rate and latency. Run by tests/bench/functions.
 *
 *   functions runner CODE RUNTIME RECORDS CALLS   through the worker's runner, without a cluster
 *   functions http URL RECORDS CALLS              by POST requests to one URL */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/worker/functions/http.h"
#include "client/worker/functions/runner.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { WARM = 50, RECORD = 100 };

static uint64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static int by_size(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

static void ignore(void *user, const char *line)
{
    (void)user;
    (void)line;
}

/* Builds a Lambda Kinesis event with `records` records of 100 data bytes. The caller frees it. */
static char *event_make(size_t records)
{
    char *text = NULL, data[RECORD * 4 / 3 + 3];
    size_t len;
    memset(data, 'A', sizeof data - 1);
    data[sizeof data - 1] = '\0';
    FILE *f = open_memstream(&text, &len);
    fputs("{\"Records\":[", f);
    for (size_t i = 0; i < records; i++) {
        fprintf(
            f,
            "%s{\"kinesis\":{\"kinesisSchemaVersion\":\"1.0\",\"partitionKey\":\"k%zu\","
            "\"sequenceNumber\":\"49590338271490256608559692538361571095921575989136588898\","
            "\"data\":\"%s\","
            "\"approximateArrivalTimestamp\":1545084650.987},\"eventSource\":\"aws:kinesis\","
            "\"eventVersion\":\"1.0\",\"eventID\":\"shardId-000000000006:"
            "49590338271490256608559692538361571095921575989136588898\",\"eventName\":\"aws:"
            "kinesis:record\",\"invokeIdentityArn\":\"arn:aws:iam::123456789012:role/lambda-role\","
            "\"awsRegion\":\"us-east-2\",\"eventSourceARN\":\"arn:aws:kinesis:us-east-2:"
            "123456789012:stream/lambda-stream\"}",
            i > 0 ? "," : "", i, data);
    }
    fputs("]}", f);
    fclose(f);
    return text;
}

static struct runner *start_runner(const char *code, const char *runtime)
{
    static char *const env[] = {
        (char *)"PATH=/usr/local/bin:/usr/bin:/bin",   (char *)"_HANDLER=app.handler",
        (char *)"LAMBDA_TASK_ROOT=/var/task",          (char *)"LAMBDA_RUNTIME_DIR=/var/runtime",
        (char *)"AWS_LAMBDA_FUNCTION_MEMORY_SIZE=512", NULL};
    const struct runner_options o = {.box = {.code = code,
                                             .runtime = runtime,
                                             .memory_kib = 512 << 10,
                                             .files_kib = 64 << 10,
                                             .env = env},
                                     .print = ignore};
    const struct function_call c = {.event = ""};
    struct function_result a = {0};
    struct runner *r = runner_open(&o, &c, &a);
    if (r == NULL) {
        fprintf(stderr, "the function does not start: %s\n",
                a.payload != NULL ? (char *)a.payload : a.err);
        exit(1);
    }
    return r;
}

int main(int argc, char **argv)
{
    bool own = argc == 6 && strcmp(argv[1], "runner") == 0;
    if (!own && (argc != 5 || strcmp(argv[1], "http") != 0)) {
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    size_t records = strtoul(argv[argc - 2], NULL, 10), calls = strtoul(argv[argc - 1], NULL, 10);
    char *event = event_make(records), err[ERR_MAX];
    struct runner *r = own ? start_runner(argv[2], argv[3]) : NULL;
    struct http_function *h = NULL;
    Sluice__Connection address = SLUICE__CONNECTION__INIT;
    address.address = argv[2];
    if (!own && http_function_open(&address, &h, err) != 0) {
        fprintf(stderr, "%s\n", err);
        return 1;
    }
    const struct function_call c = {.event = event, .len = strlen(event)};
    const struct runner_event e = {"01234567-0123-4123-8123-0123456789ab", "arn", 60000};
    uint64_t *took = xcalloc(calls, sizeof *took), began = 0;
    for (size_t i = 0; i < calls + WARM; i++) {
        struct function_result a = {0};
        uint64_t at = now_us();
        began = i == WARM ? at : began;
        if (own) {
            runner_call(r, &e, &c, &a);
        } else {
            http_function_call(h, &c, 60000, &a);
        }
        if (a.outcome != FUNCTION_RETURNED) {
            fprintf(stderr, "a call failed: %s\n", a.payload != NULL ? (char *)a.payload : a.err);
            return 1;
        }
        function_result_free(&a);
        if (i >= WARM) {
            took[i - WARM] = now_us() - at;
        }
    }
    double seconds = (double)(now_us() - began) / 1e6;
    qsort(took, calls, sizeof *took, by_size);
    size_t p50 = calls / 2, p99 = calls * 99 / 100;
    printf("%.0f %.0f %.2f %.2f\n", (double)calls / seconds, (double)(calls * records) / seconds,
           (double)took[p50] / 1000, (double)took[p99] / 1000);
    if (own) {
        runner_close(r);
    }
    http_function_close(h);
    free(took);
    free(event);
    return 0;
}
