/* json_members.c: see json_members.h. */
#include "client/formats/json_members.h"

#include "proto/base64.h"
#include "proto/util/numbers.h"

size_t member_find_all(struct text_span object, const char *const *names, size_t n,
                       struct text_span *values)
{
    size_t count = 0;
    memset(values, 0, n * sizeof *values);
    if (!member_is_object(object)) {
        return 0;
    }
    struct json_entries e = json_entries_begin(object.p, object.p + object.n);
    for (struct text_span value; member_next(&e, &value); count++) {
        for (size_t i = 0; i < n; i++) {
            if (names[i][0] == *e.name.p && strlen(names[i]) == e.name.n &&
                memcmp(names[i], e.name.p, e.name.n) == 0) {
                values[i] = value;
            }
        }
    }
    return count;
}

struct text_span member_find(struct text_span object, const char *name)
{
    struct text_span value;
    member_find_all(object, &name, 1, &value);
    return value;
}

bool member_read_integer(struct text_span value, int64_t *out)
{
    struct number x;
    number_i128 wide = 0;
    bool ok = value.p != NULL && number_parse(value.p, value.n, &x) &&
              number_to_scaled(&x, 0, JSON_INTEGER_DIGITS_MAX + 1, &wide);
    *out = (int64_t)wide;
    return ok && *out == wide;
}

struct text_span member_read_string(struct text_span value, struct out_buffer *buffer)
{
    const struct text_span contents = {value.p + 1, value.n - 2};
    return memchr(contents.p, '\\', contents.n) != NULL ? json_decode_name(contents, buffer)
                                                        : contents;
}

bool member_read_base64(struct text_span value, struct out_buffer *buffer)
{
    size_t bad_at;
    buffer->len = 0;
    return member_is_string(value) &&
           json_decode_string((struct text_span){value.p + 1, value.n - 2}, buffer) &&
           base64_decode(buffer->data, (const char *)buffer->data, buffer->len, &buffer->len,
                         &bad_at) == BASE64_OK;
}

void member_copy(struct text_span value, struct out_buffer *out)
{
    const char *p = value.p, *end = p + value.n, *run = p;
    bool is_nested = *p == '{' || *p == '[';
    while (is_nested && p < end) {
        if (*p == '"') {
            p = json_skip_value(p, end);
        } else if ((uint8_t)*p++ <= ' ') {
            out_append(out, run, (size_t)(p - 1 - run));
            run = p;
        }
    }
    out_append(out, run, (size_t)(end - run));
}
