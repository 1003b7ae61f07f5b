/* record_key.c: see record_key.h. */
#include "client/common/record_key.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base64.h"
#include "proto/utf8.h"
#include "proto/util/numbers.h"
#include "proto/util/str.h"

/* Each parser appends the bytes to `out`, and returns false if `text` has another form. */

static bool parse_hex_byte(const char *p, struct strbuf *out)
{
    int high = hex_digit(p[0]), low = high >= 0 ? hex_digit(p[1]) : -1;
    if (low >= 0) {
        strbuf_putc(out, (char)(high << 4 | low));
    }
    return low >= 0;
}

static bool parse_escaped(const char *text, struct strbuf *out)
{
    if (strcmp(text, "\\N") == 0) {
        strbuf_puts(out, BATCH_NO_KEY);
        return true;
    }
    for (const char *p = text; *p != '\0'; p++) {
        if (*p != '\\') {
            strbuf_putc(out, *p);
        } else if (p[1] == 'x' && parse_hex_byte(p + 2, out)) {
            p += strlen("x00");
        } else {
            return false;
        }
    }
    return strchr(text, '\\') != NULL;
}

static bool is_binary(const struct strbuf *key)
{
    return key->len > 0 &&
           (!utf8_valid(key->data, key->len) || memchr(key->data, '\0', key->len) != NULL);
}

static bool parse_hex(const char *text, struct strbuf *out)
{
    bool valid = str_skip_prefix(&text, "0x");
    for (; valid && *text != '\0'; text += valid ? 2 : 0) {
        valid = parse_hex_byte(text, out);
    }
    return valid && is_binary(out);
}

static bool parse_base64(const char *text, struct strbuf *out)
{
    size_t n = strlen(text), decoded = 0, bad_at;
    if (base64_decode((uint8_t *)strbuf_reserve(out, n), text, n, &decoded, &bad_at) != BASE64_OK) {
        return false;
    }
    strbuf_commit(out, decoded);
    return is_binary(out);
}

static bool parse_integer(const char *text, unsigned bits, struct strbuf *out)
{
    char *end;
    errno = 0;
    const long long value = strtoll(text, &end, 10), max = INT64_MAX >> (64 - bits);
    for (unsigned left = bits; left > 0; left -= 8) {
        strbuf_putc(out, (char)((uint64_t)value >> (left - 8)));
    }
    return end != text && *end == '\0' && errno == 0 && value <= max && value >= -max - 1;
}

/* ---- queries ---- */

static void finish_form(struct key_query *q, bool valid)
{
    if (valid) {
        q->n++;
    } else {
        strbuf_free(&q->forms[q->n]);
    }
}

void key_query_init_exact(struct key_query *q, struct text_span key)
{
    *q = (struct key_query){.n = 1};
    strbuf_add(&q->forms[0], key.p, key.n);
}

void key_query_init(struct key_query *q, const char *text, bool integers)
{
    key_query_init_exact(q, (struct text_span){text, strlen(text)});
    finish_form(q, parse_escaped(text, &q->forms[q->n]));
    finish_form(q, parse_hex(text, &q->forms[q->n]));
    finish_form(q, parse_base64(text, &q->forms[q->n]));
    for (unsigned bits = 16; integers && bits <= 64; bits *= 2) {
        finish_form(q, parse_integer(text, bits, &q->forms[q->n]));
    }
}

void key_query_free(struct key_query *q)
{
    while (q->n > 0) {
        strbuf_free(&q->forms[--q->n]);
    }
}

static bool has_form(const void *query, struct text_span key)
{
    const struct key_query *q = query;
    for (const struct strbuf *form = q->forms; form < q->forms + q->n; form++) {
        if (str_compare_bytes(form->data, form->len, key.p, key.n) == 0) {
            return true;
        }
    }
    return false;
}

bool key_query_matches(const struct key_query *q, const struct record_key *key)
{
    return record_key_visit_forms(key, has_form, q);
}

/* ---- records ---- */

bool record_key_visit_forms(const struct record_key *key,
                            bool (*visit)(const void *arg, struct text_span form), const void *arg)
{
    const struct batch_extras *x = key->extras;
    const struct text_span decoded[] = {key->displayed, key->converted};
    struct out_buffer buffer = {0};
    bool found =
        visit(arg, (struct text_span){(const char *)key->record->key, key->record->key_len}) ||
        (x != NULL && x->key != NULL &&
         visit(arg, (struct text_span){(const char *)x->key, x->key_len}));
    for (size_t i = 0; i < 2 && !found; i++) {
        found = decoded[i].p != NULL &&
                (visit(arg, decoded[i]) || visit(arg, record_key_unquote(decoded[i], &buffer)));
    }
    out_free(&buffer);
    return found;
}

bool record_key_is_stored_form(const char *key, size_t n)
{
    struct batch_record r = {0};
    struct batch_extras x = {0};
    char digest[BATCH_DIGEST_KEY];
    batch_set_kafka_key(&r, &x, key, n, digest);
    return x.key == NULL && memchr(key, '\\', n) == NULL;
}

struct text_span record_key_unquote(struct text_span json, struct out_buffer *buffer)
{
    buffer->len = 0;
    if (json.n < 2 || json.p[0] != '"' || json.p[json.n - 1] != '"' ||
        !json_decode_string((struct text_span){json.p + 1, json.n - 2}, buffer)) {
        return json;
    }
    return (struct text_span){buffer->len > 0 ? (const char *)buffer->data : "", buffer->len};
}
