/* extras_json.c: see extras_json.h. */
#include "client/common/extras_json.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/utf8.h"
#include "proto/util/json_escape.h"
#include "proto/util/str.h"

/* ---- writing ---- */

/* Many JSON parsers refuse \u0000, and bytes with a NUL are rarely meant as text. */
static bool is_text(const void *bytes, size_t n)
{
    return memchr(bytes, 0, n) == NULL && utf8_valid(bytes, n);
}

static void add_bytes(struct strbuf *out, const char *name, const void *bytes, size_t n)
{
    strbuf_putc(out, '"');
    strbuf_puts(out, name);
    if (bytes == NULL) {
        strbuf_puts(out, "\":null");
    } else if (is_text(bytes, n)) {
        strbuf_puts(out, "\":");
        json_add_string(out, bytes, n);
    } else {
        strbuf_puts(out, "_base64\":");
        json_add_base64(out, bytes, n);
    }
}

void extras_json_add_headers(struct strbuf *out, const struct batch_extras *x)
{
    struct batch_record_header h;
    const char *start = "{";
    strbuf_putc(out, '[');
    for (size_t at = 0; batch_headers_next(x, &at, &h); start = ",{") {
        strbuf_puts(out, start);
        add_bytes(out, "name", h.name, h.name_len);
        strbuf_putc(out, ',');
        add_bytes(out, "value", h.value, h.value_len);
        strbuf_putc(out, '}');
    }
    strbuf_putc(out, ']');
}

static void add_map_entry(struct strbuf *out, const struct batch_record_header *h)
{
    json_add_string(out, h->name, h->name_len);
    strbuf_putc(out, ':');
    if (h->value == NULL) {
        strbuf_puts(out, "null");
    } else if (is_text(h->value, h->value_len)) {
        json_add_string(out, h->value, h->value_len);
    } else {
        strbuf_puts(out, "{\"base64\":");
        json_add_base64(out, h->value, h->value_len);
        strbuf_putc(out, '}');
    }
}

static int compare_names(const struct batch_record_header *a, const struct batch_record_header *b)
{
    return str_compare_bytes(a->name, a->name_len, b->name, b->name_len);
}

/* Orders by name, and then by descending position in the record. */
static int compare_headers(const void *left, const void *right)
{
    const struct batch_record_header *a = left;
    const struct batch_record_header *b = right;
    int order = compare_names(a, b);
    return order != 0 ? order : (a->name < b->name) - (a->name > b->name);
}

void extras_json_add_header_map(struct strbuf *out, const struct batch_extras *x)
{
    struct batch_record_header *v = xmalloc(((size_t)x->n_headers + 1) * sizeof *v);
    size_t n = 0;
    for (size_t at = 0; n < x->n_headers && batch_headers_next(x, &at, &v[n]);) {
        n += is_text(v[n].name, v[n].name_len);
    }
    qsort(v, n, sizeof *v, compare_headers);
    strbuf_putc(out, '{');
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || compare_names(&v[i - 1], &v[i]) != 0) {
            strbuf_puts(out, i > 0 ? "," : "");
            add_map_entry(out, &v[i]);
        }
    }
    strbuf_putc(out, '}');
    free(v);
}

static void add_object(struct strbuf *out, const struct batch_extras *x)
{
    const char *comma = "";
    strbuf_putc(out, '{');
    if (x->has_timestamp) {
        strbuf_printf(out, "\"timestamp_ms\":%" PRId64, x->timestamp_ms);
        comma = ",";
    }
    if (x->null_value) {
        strbuf_printf(out, "%s\"null_value\":true", comma);
        comma = ",";
    }
    if (x->key != NULL) {
        strbuf_puts(out, comma);
        add_bytes(out, "key", x->key, x->key_len);
        comma = ",";
    }
    if (x->n_headers > 0) {
        strbuf_printf(out, "%s\"headers\":", comma);
        extras_json_add_headers(out, x);
    }
    strbuf_putc(out, '}');
}

void extras_json_add_member(struct strbuf *out, const struct batch_extras *x)
{
    if (x != NULL) {
        strbuf_puts(out, ",\"extras\":");
        add_object(out, x);
    }
}

size_t extras_json_member_size(const struct batch_extras *x)
{
    if (x == NULL) {
        return 0;
    }
    struct strbuf counter = strbuf_fixed(NULL, 0);
    extras_json_add_member(&counter, x);
    return counter.dropped;
}

void extras_json_set_member(json_t *object, const struct batch_extras *x)
{
    if (x == NULL) {
        return;
    }
    struct strbuf json = {0};
    add_object(&json, x);
    if (json_object_set_new(object, "extras", json_loadb(json.data, json.len, 0, NULL)) != 0) {
        memory_exhausted(NULL, json.len);
    }
    strbuf_free(&json);
}

/* ---- parsing ---- */

void extras_buffer_add_header(struct extras_buffer *b, const struct batch_record_header *header)
{
    size_t size = batch_headers_size(header, 1);
    batch_headers_encode(header, 1, strbuf_reserve(&b->headers, size));
    strbuf_commit(&b->headers, size);
    b->extras.headers = (const uint8_t *)b->headers.data;
    b->extras.headers_len = (uint32_t)b->headers.len;
    b->extras.n_headers++;
}

void extras_buffer_free(struct extras_buffer *b)
{
    strbuf_free(&b->key);
    strbuf_free(&b->headers);
    *b = (struct extras_buffer){0};
}

/* Decodes the one of two members that is present. out->data stays NULL if neither is a string.
 * Returns false if they are invalid. */
static bool read_bytes(const json_t *text, const json_t *encoded, struct strbuf *out)
{
    const json_t *given = text != NULL ? text : encoded;
    if (!json_is_string(given) || (text != NULL && encoded != NULL)) {
        return encoded == NULL && (text == NULL || json_is_null(text));
    }
    size_t n = json_string_length(given);
    size_t bad_at;
    uint8_t *bytes = (uint8_t *)strbuf_reserve(out, n + 1);
    if (text != NULL) {
        memcpy(bytes, json_string_value(given), n);
    } else if (base64_decode(bytes, json_string_value(given), n, &n, &bad_at) != BASE64_OK) {
        return false;
    }
    strbuf_commit(out, n);
    return true;
}

static bool read_header(json_t *object, struct extras_buffer *out)
{
    json_t *names[2] = {NULL};
    json_t *values[2] = {NULL};
    struct strbuf name = {0};
    struct strbuf value = {0};
    bool ok = json_unpack(object, "{s?o, s?o, s?o, s?o !}", "name", &names[0], "name_base64",
                          &names[1], "value", &values[0], "value_base64", &values[1]) == 0 &&
              read_bytes(names[0], names[1], &name) && name.data != NULL &&
              read_bytes(values[0], values[1], &value);
    if (ok) {
        const struct batch_record_header header = {name.data, value.data, (uint32_t)name.len,
                                                   (uint32_t)value.len};
        extras_buffer_add_header(out, &header);
    }
    strbuf_free(&name);
    strbuf_free(&value);
    return ok;
}

bool extras_json_parse(json_t *value, struct extras_buffer *out, char err[ERR_MAX])
{
    if (value == NULL || json_is_null(value)) {
        return true;
    }
    json_int_t timestamp = 0;
    int null_value = 0;
    json_t *keys[2] = {NULL};
    json_t *headers = NULL;
    if (json_unpack(value, "{s?I, s?b, s?o, s?o, s?o !}", "timestamp_ms", &timestamp, "null_value",
                    &null_value, "key", &keys[0], "key_base64", &keys[1], "headers",
                    &headers) != 0 ||
        !read_bytes(keys[0], keys[1], &out->key) || (headers != NULL && !json_is_array(headers))) {
        return err_fail(err, "\"extras\" must be an object with only \"timestamp_ms\" (an "
                             "integer), \"null_value\" (a Boolean), \"headers\" (an array) and "
                             "\"key\" or \"key_base64\"");
    }
    out->extras =
        (struct batch_extras){.timestamp_ms = timestamp,
                              .has_timestamp = json_object_get(value, "timestamp_ms") != NULL,
                              .null_value = null_value != 0,
                              .key = (const uint8_t *)out->key.data,
                              .key_len = (uint32_t)out->key.len};
    for (size_t i = 0; i < json_array_size(headers); i++) {
        if (!read_header(json_array_get(headers, i), out)) {
            return err_fail(err,
                            "header %zu must be an object with the strings \"name\" (or "
                            "\"name_base64\") and \"value\" (or \"value_base64\")",
                            i + 1);
        }
    }
    return true;
}
