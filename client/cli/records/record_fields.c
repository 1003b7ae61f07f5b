/* record_fields.c: see record_fields.h. */
#include "client/cli/records/record_fields.h"

#include <string.h>

#include "client/common/record_key.h"
#include "proto/batch_extras.h"
#include "proto/utf8.h"

static void add_escaped(struct strbuf *line, const void *bytes, size_t n, const char *special)
{
    const uint8_t *p = bytes;
    bool is_text = utf8_valid(bytes, n);
    for (size_t i = 0; i < n; i++) {
        bool is_c1_control = is_text && ((p[i] == 0xc2 && p[i + 1] < 0xa0) ||
                                         (i > 0 && p[i - 1] == 0xc2 && p[i] < 0xa0));
        if (p[i] < ' ' || p[i] == 0x7f || strchr(special, p[i]) != NULL || is_c1_control ||
            (!is_text && p[i] > 0x7f)) {
            strbuf_printf(line, "\\x%02x", p[i]);
        } else {
            strbuf_putc(line, (char)p[i]);
        }
    }
}

static const struct batch_extras *get_extras(const struct sluice_records *b, size_t i)
{
    static const struct batch_extras none;
    const struct batch_extras *x = sluice_record_extras(b, i);
    return x != NULL ? x : &none;
}

bool record_fields_add_key(struct strbuf *line, struct record_decoder *keys,
                           const struct sluice_records *b, size_t i)
{
    uint32_t len;
    const uint8_t *stored = batch_kafka_key(&b->v[i], get_extras(b, i), &len);
    struct record_key decoded = {.record = &b->v[i], .extras = get_extras(b, i)};
    struct out_buffer buffer = {0};
    if (!record_decoder_get_key(keys, &decoded)) {
        return false;
    }
    const struct text_span key = decoded.displayed.p != NULL
                                     ? record_key_unquote(decoded.displayed, &buffer)
                                     : (struct text_span){(const char *)stored, len};
    if (key.p != NULL) {
        add_escaped(line, key.p, key.n, "\\");
    }
    strbuf_puts(line, key.p != NULL ? "\t" : "\\N\t");
    out_free(&buffer);
    return true;
}

void record_fields_add_headers(struct strbuf *line, const struct sluice_records *b, size_t i)
{
    struct batch_record_header header;
    size_t position = 0;
    for (bool first = true; batch_headers_next(get_extras(b, i), &position, &header);
         first = false) {
        strbuf_puts(line, first ? "" : ",");
        add_escaped(line, header.name, header.name_len, "\\,=");
        if (header.value != NULL) {
            strbuf_putc(line, '=');
            add_escaped(line, header.value, header.value_len, "\\,");
        }
    }
    strbuf_putc(line, '\t');
}
