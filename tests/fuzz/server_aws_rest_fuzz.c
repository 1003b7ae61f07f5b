/* Fuzzes the paths, query strings and bodies of AWS REST requests. Input: one byte for the method,
 * the target up to a line feed, then the body. */
#include "fuzz.h"

#include "server/aws/aws_ids.h"
#include "server/aws/aws_rest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const methods[] = {"GET", "POST", "PUT", "DELETE"};
    if (size < 2) {
        return 0;
    }
    const char *method = methods[data[0] % 4];
    const uint8_t *line = memchr(data + 1, '\n', size - 1),
                  *end = line != NULL ? line : data + size;
    size_t target_n = (size_t)(end - data - 1),
           n = line != NULL ? (size_t)(data + size - line - 1) : 0;
    char *target = (char *)fuzz_copy(data + 1, target_n);
    uint8_t *body = fuzz_copy(data + size - n, n);
    const struct aws_header header = {{"X-Amz-Log-Type", 14}, {target, target_n}};
    const struct aws_request r = {.method = {method, strlen(method)},
                                  .target = {target, target_n},
                                  .headers = &header,
                                  .n_headers = 1,
                                  .body_n = n};
    struct aws_function f;
    aws_function_parse(r.target, &f);
    int op = aws_rest_find(&r);
    if (op >= 0) {
        struct arena arena;
        arena_init(&arena, AWS_DECODE_MEMORY);
        const struct aws_value *value;
        const char *message;
        enum aws_decoded outcome =
            aws_rest_decode(&r, (enum aws_op)op, body, n, &arena, &value, &message);
        sluice_assert((outcome == AWS_WRONG_TYPE || outcome == AWS_INVALID) == (message != NULL));
        sluice_assert(value == NULL ||
                      (outcome == AWS_DECODED && aws_validate(value, &arena) == NULL));
        arena_deinit(&arena);
    }
    free(target);
    free(body);
    return 0;
}
