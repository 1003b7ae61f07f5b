/* Fuzzes the JSON tokenizer. Its three levels of checking and the pull parser must agree on where a
 * valid value ends, and a string must decode alike in place and into another buffer. */
#include "fuzz.h"

#include "proto/json_reader.h"
#include "proto/util/json_escape.h"
#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"

enum { DEPTH_MAX = 60, PULL_NUMBER_MAX = 63 };

static bool pull_value(struct json_reader *r, unsigned depth)
{
    struct json_level level;
    const char *text;
    size_t n;
    enum json_token token = json_reader_next(r, &level);
    if (token != JSON_IS_LIST && token != JSON_IS_MAP) {
        return token == JSON_IS_TEXT ? json_reader_text(r, &text, &n) : token != JSON_IS_BAD;
    }
    int more;
    while ((more = json_reader_more(r, &level)) > 0) {
        if (depth == DEPTH_MAX || (level.map && !json_reader_key(r, &text, &n)) ||
            !pull_value(r, depth + 1)) {
            return false;
        }
    }
    return more == 0;
}

static void check_value(const char *p, const char *end)
{
    size_t n = (size_t)(end - p);
    const char *valid = json_check_value(&(struct json_check){.depth_max = DEPTH_MAX}, p, end);
    const char *balanced = json_value_end(p, end), *skipped = json_skip_value(p, end);
    sluice_assert(skipped > p && skipped <= end);
    sluice_assert(valid == NULL || (valid == balanced && valid == json_valid_value_end(p, end)));
    sluice_assert(balanced == NULL || balanced == skipped || strchr("\"[{", *p) == NULL);

    char *copy = (char *)fuzz_copy((const uint8_t *)p, n);
    struct json_reader reader = {.at = copy, .end = copy + n};
    if (pull_value(&reader, 0)) {
        sluice_assert(valid == p + (reader.at - copy));
    } else {
        sluice_assert(valid == NULL || n > PULL_NUMBER_MAX);
    }
    free(copy);
}

static void check_string(const char *p, size_t n)
{
    char *in_place = (char *)fuzz_copy((const uint8_t *)p, n), *decoded = xmalloc(n);
    size_t len, other_len;
    const char *after = json_read_string(p, p + n, decoded, &len);
    sluice_assert(json_read_string(p, p + n, NULL, &other_len) == after);
    const char *other = json_read_string(in_place, in_place + n, in_place, &other_len);
    sluice_assert((other == NULL) == (after == NULL));
    if (after != NULL) {
        sluice_assert(other - in_place == after - p && other_len == len &&
                      memcmp(in_place, decoded, len) == 0);
        struct strbuf quoted = {0};
        json_add_string(&quoted, decoded, len);
        after = json_read_string(quoted.data + 1, quoted.data + quoted.len, in_place, &other_len);
        sluice_assert(after == quoted.data + quoted.len && other_len == len &&
                      memcmp(in_place, decoded, len) == 0);
        strbuf_free(&quoted);
    }
    free(decoded);
    free(in_place);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *end = (const char *)data + size, *p = json_skip_space((const char *)data, end);
    if (p < end) {
        check_value(p, end);
        check_string(p, (size_t)(end - p));
    }
    return 0;
}
