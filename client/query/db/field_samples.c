/* field_samples.c: writes the sample of a field; see fields.h. */
#include <string.h>

#include "client/query/db/fields.h"
#include "proto/util/json_escape.h"
#include "proto/util/numbers.h"

/* Writes a number with the field's digits, and with too many for a double. */
static void write_decimal_sample(const struct field *f, struct strbuf *out)
{
    enum { BEYOND_DOUBLE = 20 };
    int scale = f->scale == 0 && f->whole_digits < NUMBER_DIGITS_MAX ? 1 : f->scale;
    int whole = f->whole_digits + scale < BEYOND_DOUBLE ? BEYOND_DOUBLE - scale : f->whole_digits;
    strbuf_puts(out, whole > 0 ? "" : "0");
    for (int i = 0; i < whole + scale; i++) {
        strbuf_puts(out, i == whole ? ".7" : "7");
    }
}

static void write_nested_sample(const struct field *f, size_t limit, struct strbuf *out)
{
    if (f->type == FIELD_TEXT && f->kinds != FIELD_HAS_STRING) {
        strbuf_puts(out, "null"); /* only the statement can show which type it needs */
    } else {
        field_write_sample(f, limit, out);
    }
}

static void write_object_sample(const struct field *f, size_t limit, struct strbuf *out)
{
    strbuf_putc(out, '{');
    for (const struct field *m = f->members; m != NULL && out->len < limit; m = m->next_member) {
        strbuf_puts(out, m != f->members ? "," : "");
        json_add_string(out, m->name, strlen(m->name));
        strbuf_putc(out, ':');
        write_nested_sample(m, limit, out);
    }
    strbuf_putc(out, '}');
}

void field_write_sample(const struct field *f, size_t limit, struct strbuf *out)
{
    static const char *const scalars[FIELD_JSON] = {
        [FIELD_UNKNOWN] = "null", [FIELD_BOOLEAN] = "true",
        [FIELD_BIGINT] = "0",     [FIELD_HUGEINT] = "100000000000000000000",
        [FIELD_DOUBLE] = "0.5",   [FIELD_TIME] = "\"2000-01-01T00:00Z\""};
    if (f->type == FIELD_DECIMAL) {
        write_decimal_sample(f, out);
    } else if (f->type == FIELD_BIGINT && f->whole_digits > FIELD_EXACT_DIGITS) {
        strbuf_puts(out, "1000000000000000");
    } else if (f->type != FIELD_JSON) {
        strbuf_puts(out, scalars[f->type] != NULL ? scalars[f->type] : "\"\"");
    } else if ((f->kinds & FIELD_HAS_ARRAY) != 0) {
        strbuf_putc(out, '[');
        if (f->element != NULL) {
            write_nested_sample(f->element, limit, out);
        }
        strbuf_putc(out, ']');
    } else if ((f->kinds & FIELD_HAS_OBJECT) != 0) {
        write_object_sample(f, limit, out);
    } else {
        strbuf_puts(out, "null");
    }
}
