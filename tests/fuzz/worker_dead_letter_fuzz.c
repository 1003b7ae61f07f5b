/* Fuzzes the reading of dead letters: each line of the input is a record of a dead-letter stream.
 * The input is also written as a dead letter in two parts, which must join to the same bytes. */
#include "fuzz.h"

#include "client/cli/jobs/dead_letter_parts.h"
#include "client/worker/dead_letter.h"

static struct failed_letter *add_part(struct dead_letter_parts *parts, const struct dead_letter *d,
                                      size_t offset, size_t len)
{
    struct strbuf json = {0};
    dead_letter_format(d, "delivery:d", 1, offset, len, &json);
    struct failed_letter *l = dead_letter_parts_add(parts, json.data, json.len);
    strbuf_free(&json);
    return l;
}

static void round_trip(const uint8_t *data, size_t size)
{
    char *message = fuzz_text(data, size);
    const struct dead_letter d = {
        .stream = "s",
        .record = {.key = data, .key_len = size, .data = data, .data_len = size, .time_ms = 1000},
        .message = message};
    struct dead_letter_parts parts = {0};
    sluice_assert(add_part(&parts, &d, 0, size / 2) == NULL);
    struct failed_letter *l = add_part(&parts, &d, size / 2, size - size / 2);
    sluice_assert(l != NULL && l->data.len == size && memcmp(l->data.data, data, size) == 0);
    sluice_assert(l->key.len == size && memcmp(l->key.data, data, size) == 0);
    failed_letter_free(l);
    dead_letter_parts_close(&parts);
    free(message);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct dead_letter_parts parts = {0};
    for (size_t at = 0; at < size;) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        size_t len = end != NULL ? (size_t)(end - data) - at : size - at;
        failed_letter_free(dead_letter_parts_add(&parts, data + at, len));
        at += len + 1;
    }
    dead_letter_parts_close(&parts);
    if (size > 0) {
        round_trip(data, size);
    }
    return 0;
}
