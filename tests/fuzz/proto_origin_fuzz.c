/* Origin and Host headers. A refusal suggests a valid list entry that allows the request. */
#include "fuzz.h"

#include "proto/origin.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    uint8_t *copy = fuzz_copy(data + 1, size - 1);
    struct origin_span value = {(const char *)copy, size - 1}, invalid;
    struct origin_request r = {
        .method = {"GET", 3}, .tls = data[0] & 1, .host = value, .user_agent = {"Gecko", 5}};
    if (data[0] & 2) {
        r.origin = value;
    }
    char missing[ORIGIN_SIZE], unused[ORIGIN_SIZE];
    if (!origin_request_is_allowed(&r, &(struct origin_policy){0}, missing) && missing[0] != '\0') {
        const struct origin_policy listed = {.allowed = missing};
        sluice_assert(origin_list_check(missing, &invalid) && strpbrk(missing, "\"\\\n") == NULL);
        sluice_assert(origin_request_is_allowed(&r, &listed, unused));
    }
    free(copy);
    return 0;
}
