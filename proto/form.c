/* See form.h. */
#include "proto/form.h"

#include "proto/sigv4.h"
#include "proto/util/numbers.h"
#include "proto/util/str.h"

void form_append_encoded(struct strbuf *b, const char *value)
{
    size_t n = strlen(value);
    strbuf_commit(b, sigv4_encode(strbuf_reserve(b, 3 * n), value, n, false));
}

void form_add(struct strbuf *b, const char *name, const char *value)
{
    strbuf_printf(b, "%s%s=", b->len > 0 ? "&" : "", name);
    form_append_encoded(b, value);
}

bool form_get(const char *form, const char *name, char *out, size_t size)
{
    while (!str_skip_prefix(&form, name) || *form != '=') {
        form = strchr(form, '&');
        if (form == NULL) {
            return false;
        }
        form++;
    }
    size_t n = 0;
    for (form++; *form != '\0' && *form != '&'; form++) {
        int c = *form == '+' ? ' ' : (unsigned char)*form;
        if (c == '%') {
            if (hex_digit(form[1]) < 0 || hex_digit(form[2]) < 0) {
                return false;
            }
            c = hex_digit(form[1]) * 16 + hex_digit(form[2]);
            form += 2;
        }
        if (c == 0 || n + 1 == size) {
            return false;
        }
        out[n++] = (char)c;
    }
    out[n] = '\0';
    return true;
}
