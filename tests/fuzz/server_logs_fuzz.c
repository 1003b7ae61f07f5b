/* Log groups: the input is an index item, and also a filter pattern, a NUL and a message. */
#include "proto/log_group.h"
#include "server/aws/logs/filter_pattern.h"
#include "tests/fuzz/fuzz.h"

static void check_item(const uint8_t *data, size_t size)
{
    uint8_t value[LOG_ITEM_VALUE_MAX];
    Sluice__Item item = {.value = {size, (uint8_t *)(uintptr_t)data}};
    const Sluice__LogStreamItem first = log_item_decode(&item);
    item.value = log_item_encode(&first, value);
    Sluice__LogStreamItem second = log_item_decode(&item);
    log_item_merge(&second, &first);
    sluice_assert(first.created_ms == second.created_ms && first.end_offset == second.end_offset &&
                  first.first_offset == second.first_offset);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[ERR_MAX], *text = fuzz_text(data, size);
    struct filter_pattern *pattern = filter_pattern_parse(text, err);
    sluice_assert((pattern == NULL) == (err[0] != '\0'));
    if (pattern != NULL) {
        size_t start = min_u64(strlen(text) + 1, size);
        uint8_t *message = fuzz_copy(data + start, size - start);
        uint64_t cost = 0;
        filter_pattern_match(pattern, (const char *)message, size - start, &cost);
        free(message);
    }
    filter_pattern_free(pattern);
    free(text);
    check_item(data, size);
    return 0;
}
