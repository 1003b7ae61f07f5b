/* Fuzzes event source mapping filters and function responses. The first byte selects either a
 * pattern, a line feed and record data, or a response. A pattern is rejected with a reason or
 * matches deterministically. A response's failure index is within the batch, and its window state
 * is valid JSON. */
#include "fuzz.h"

#include <jansson.h>

#include "client/worker/functions/event.h"
#include "proto/filter/filter.h"
#include "proto/util/err.h"

static void fuzz_filter(const char *text, size_t size)
{
    const char *feed = memchr(text, '\n', size);
    if (feed == NULL) {
        return;
    }
    char *pattern = fuzz_text(text, (size_t)(feed - text)), err[ERR_MAX] = "";
    struct filter *f = filter_open(&pattern, 1, err);
    sluice_assert((f != NULL) == (err[0] == '\0'));
    const struct filter_record r = {.key = "k",
                                    .key_len = 1,
                                    .data = feed + 1,
                                    .data_len = size - (size_t)(feed + 1 - text),
                                    .sequence = "1",
                                    .time_ms = 1000};
    sluice_assert(f == NULL || filter_evaluate(f, &r) == filter_evaluate(f, &r));
    filter_close(f);
    free(pattern);
}

static void fuzz_function_response(const char *text, size_t size)
{
    static const struct event_source source = {
        .account = "1", .region = "r", .stream = "s", .function = "f"};
    const struct sluice_consumer_record v[] = {{.offset = 0, .subs = 1}, {.offset = 1, .subs = 1}},
                                        *list[] = {&v[0], &v[1]};
    for (int i = 0; i < 4; i++) {
        const struct event_batch q = {
            .source = &source, .v = list, .n = 2, .partial = i & 1, .window = i & 2};
        struct event_result a;
        event_result_parse(&q, text, size, &a);
        sluice_assert(a.failed <= 2 && (a.failed == 2 || a.err[0] != '\0'));
        if (a.state != NULL) {
            json_t *state =
                json_loadb(a.state, a.state_len,
                           JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
            sluice_assert(state != NULL);
            json_decref(state);
            free(a.state);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || size > 8192) {
        return 0;
    }
    char *copy = malloc(size); /* includes space for the terminating NUL */
    memcpy(copy, data + 1, size - 1);
    copy[size - 1] = '\0';
    (data[0] % 2 == 0 ? fuzz_filter : fuzz_function_response)(copy, size - 1);
    free(copy);
    return 0;
}
