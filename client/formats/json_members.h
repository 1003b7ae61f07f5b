/* json_members.h: reads parts of JSON that has already been validated. An absent value is a span
 * whose p is NULL. */
#ifndef SLUICE_FORMATS_JSON_MEMBERS_H
#define SLUICE_FORMATS_JSON_MEMBERS_H

#include "proto/util/json_scan.h"

static inline bool member_is_object(struct text_span value)
{
    return value.p != NULL && *value.p == '{';
}

static inline bool member_is_string(struct text_span value)
{
    return value.p != NULL && *value.p == '"';
}

/* Also true for an absent value. */
static inline bool member_is_null(struct text_span value)
{
    return value.p == NULL || *value.p == 'n';
}

/* Like json_entries_next(), but also moves past the value. */
static inline bool member_next(struct json_entries *e, struct text_span *value)
{
    if (!json_entries_next(e)) {
        return false;
    }
    value->p = e->p;
    e->p = json_skip_value(e->p, e->end);
    value->n = (size_t)(e->p - value->p);
    return true;
}

/* Sets values[i] to the member names[i] of an object. Returns the number of all its members. */
size_t member_find_all(struct text_span object, const char *const *names, size_t n,
                       struct text_span *values);
/* Returns a member, which is absent if `object` is not an object. */
struct text_span member_find(struct text_span object, const char *name);
/* Returns false unless the value is an integer of 64 bits. */
bool member_read_integer(struct text_span value, int64_t *out);
/* Returns the contents of a string, which are in `buffer` if it has escapes. */
struct text_span member_read_string(struct text_span value, struct out_buffer *buffer);
/* Decodes a string in base64 into `buffer`. Returns false for any other value. */
bool member_read_base64(struct text_span value, struct out_buffer *buffer);
/* Appends a value without the whitespace between its tokens. */
void member_copy(struct text_span value, struct out_buffer *out);

#endif
