/* json_input.c: see json_input.h. */
#include "client/cli/records/json_input.h"

#include <jansson.h>
#include <string.h>
#include <strings.h>

#include "proto/util/json_scan.h"

/* In a shorter block, the start of a document may just be a few malformed records. */
enum { DOCUMENT_START_MIN = 4000 };

bool json_input_is_named(const char *file)
{
    const char *dot = strrchr(file, '.');
    return dot != NULL && (strcasecmp(dot, ".jsonl") == 0 || strcasecmp(dot, ".ndjson") == 0);
}

/* Returns true if the text is valid JSON as far as it goes. Its last line may be incomplete. */
static bool is_document_start(const char *p, const char *end)
{
    const char *last = memrchr(p, '\n', (size_t)(end - p));
    if (end - p < DOCUMENT_START_MIN || last == NULL) {
        return false;
    }
    json_error_t error;
    json_t *whole =
        json_loadb(p, (size_t)(last - p) + 1, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
    bool is_cut = whole == NULL && json_error_code(&error) == json_error_premature_end_of_input;
    json_decref(whole);
    return is_cut;
}

bool json_input_begin(struct json_input *in, const char *block, size_t n)
{
    const char *end = block + n, *p = json_skip_space(block, end);
    if (p == end || (*p != '{' && *p != '[')) {
        return true;
    }
    const char *after = json_valid_value_end(p, end);
    in->is_lines = after != NULL || memchr(p, '\n', (size_t)(end - p)) == NULL;
    return after != NULL ? memchr(p, '\n', (size_t)(after - p)) == NULL
                         : !is_document_start(p, end);
}

bool json_input_skips(struct json_input *in, const char *line, size_t n)
{
    if (!in->is_declared && !in->is_lines) {
        return false;
    }
    const char *end = line + n, *p = json_skip_space(line, end);
    if (p == end) {
        return true;
    }
    while (json_skip_space(end - 1, end) == end) {
        end--;
    }
    in->is_lines = (*p == '{' && end[-1] == '}') || (*p == '[' && end[-1] == ']');
    return false;
}
