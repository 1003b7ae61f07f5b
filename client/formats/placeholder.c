/* placeholder.c: see placeholder.h. */
#include "client/formats/placeholder.h"

#include "client/formats/json_members.h"
#include "client/formats/value_writer.h"
#include "proto/md5.h"
#include "proto/utf8.h"
#include "proto/util/numbers.h"

enum { WHITESPACE_FACTOR = 8 }; /* for an array that is indented, with an element on each line */

static bool read_setting(const char *setting, struct out_buffer *bytes)
{
    if (strncmp(setting, "hex:", 4) != 0) {
        out_append(bytes, setting, strlen(setting));
        return true;
    }
    for (const char *p = setting + 4; *p != '\0'; p += 2) {
        if (hex_digit(p[0]) < 0 || hex_digit(p[1]) < 0) {
            return false;
        }
        out_u8(bytes, (uint8_t)(hex_digit(p[0]) << 4 | hex_digit(p[1])));
    }
    return true;
}

static void begin_form(struct placeholder *p, struct value_writer *w)
{
    sluice_assert(p->n_forms < PLACEHOLDER_FORMS_MAX);
    value_begin(w, &p->forms[p->n_forms++]);
}

/* Adds the last form again, as the only element of an array. */
static void add_array_form(struct placeholder *p, struct value_writer *w)
{
    const struct text_span element = value_span_of(w->out);
    begin_form(p, w);
    value_put(w, '[');
    value_append(w, element.p, element.n);
    value_put(w, ']');
}

static void add_text_forms(struct placeholder *p, struct value_writer *w, struct text_span text)
{
    begin_form(p, w);
    value_write_string(w, text);
    add_array_form(p, w);
    begin_form(p, w); /* an hstore as a map */
    value_put(w, '{');
    value_write_string(w, text);
    value_put(w, ':');
    value_write_string(w, text);
    value_put(w, '}');
    const struct text_span map = value_span_of(w->out);
    begin_form(p, w); /* an hstore as JSON in a string */
    value_write_string(w, map);
}

/* An array of integers or dates has one element for each byte. */
static void add_number_form(struct placeholder *p, struct value_writer *w, enum format_type type)
{
    begin_form(p, w);
    for (size_t i = 0; i < p->bytes.len; i++) {
        value_put(w, i == 0 ? '[' : ',');
        value_convert_integer(w, &(struct schema_node){.type = type}, (int8_t)p->bytes.data[i]);
    }
    value_put(w, ']');
}

static void add_binary_forms(struct placeholder *p, struct value_writer *w, struct text_span bytes)
{
    begin_form(p, w);
    value_convert_bytes(w, &(struct schema_node){.type = FORMAT_TYPE_BYTES}, bytes);
    add_array_form(p, w);
    begin_form(p, w); /* binary.handling.mode=hex */
    value_put(w, '"');
    hex_write((char *)out_reserve(w->out, 2 * bytes.n + 1), bytes.p, bytes.n);
    w->out->len += 2 * bytes.n;
    value_put(w, '"');
    add_array_form(p, w);
    add_number_form(p, w, FORMAT_TYPE_INTEGER);
    add_number_form(p, w, FORMAT_TYPE_DATE);

    uint8_t uuid[16]; /* version 3, without a namespace */
    md5(bytes.p, bytes.n, uuid);
    uuid[6] = (uuid[6] & 0x0f) | 0x30;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
    begin_form(p, w);
    value_put(w, '[');
    value_convert_bytes(w, &(struct schema_node){.type = FORMAT_TYPE_UUID},
                        (struct text_span){(const char *)uuid, sizeof uuid});
    value_put(w, ']');
}

bool placeholder_init(struct placeholder *p, const char *setting)
{
    *p = (struct placeholder){.shortest = SIZE_MAX};
    bool is_set = setting != NULL && setting[0] != '\0';
    if (!read_setting(is_set ? setting : "__debezium_unavailable_value", &p->bytes) ||
        p->bytes.len == 0 || p->bytes.len > PLACEHOLDER_BYTES_MAX) {
        return false;
    }
    const struct text_span bytes = value_span_of(&p->bytes);
    struct value_writer w = {0};
    if (utf8_valid(bytes.p, bytes.n)) {
        add_text_forms(p, &w, bytes);
    }
    add_binary_forms(p, &w, bytes);
    value_writer_deinit(&w);
    for (size_t i = 0; i < p->n_forms; i++) {
        p->shortest = min_u64(p->shortest, p->forms[i].len);
        p->longest = max_u64(p->longest, p->forms[i].len);
    }
    return true;
}

void placeholder_deinit(struct placeholder *p)
{
    for (size_t i = 0; i < p->n_forms; i++) {
        out_free(&p->forms[i]);
    }
    out_free(&p->bytes);
    out_free(&p->scratch);
}

bool placeholder_matches(struct placeholder *p, struct text_span value)
{
    if (value.n < p->shortest || value.n > WHITESPACE_FACTOR * p->longest) {
        return false;
    }
    if (*value.p != '"') {
        p->scratch.len = 0;
        member_copy(value, &p->scratch);
        value = value_span_of(&p->scratch);
    }
    for (size_t i = 0; i < p->n_forms; i++) {
        if (p->forms[i].len == value.n && memcmp(p->forms[i].data, value.p, value.n) == 0) {
            return true;
        }
    }
    return false;
}
