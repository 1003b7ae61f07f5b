#include "proto/util/csv.h"

void quoted_write(struct byte_writer out, const char *p, size_t n, char quote)
{
    size_t written = 0;
    out.write(out.target, &quote, 1);
    for (size_t i = 0; i < n; i++) {
        if (p[i] == quote) {
            out.write(out.target, p + written, i + 1 - written);
            written = i; /* the quote is written again with the next part */
        }
    }
    if (written < n) {
        out.write(out.target, p + written, n - written);
    }
    out.write(out.target, &quote, 1);
}

size_t quoted_length(const char *p, size_t n, char quote)
{
    size_t i = 0;
    while (i < n && (p[i] != quote || (i + 1 < n && p[i + 1] == quote))) {
        i += p[i] == quote ? 2 : 1;
    }
    return i;
}

size_t quoted_decode(char *out, const char *p, size_t n, char quote)
{
    size_t len = 0;
    for (size_t i = 0; i < n;) {
        char c = p[i];
        out[len++] = c;
        i += c == quote ? 2 : 1;
    }
    return len;
}

void csv_write_field(struct byte_writer out, const char *p, size_t n)
{
    bool plain = n > 0;
    for (size_t i = 0; i < n && plain; i++) {
        plain = p[i] != '"' && p[i] != ',' && p[i] != '\n' && p[i] != '\r';
    }
    if (plain) {
        out.write(out.target, p, n);
    } else {
        quoted_write(out, p, n, '"');
    }
}

size_t csv_read_field(const char *p, size_t n, char separator, struct csv_field *field)
{
    size_t start = 0;
    *field = (struct csv_field){0};
    if (n > 0 && p[0] == '"') {
        field->quoted = p + 1;
        field->quoted_len = quoted_length(p + 1, n - 1, '"');
        start = field->quoted_len + 2 < n ? field->quoted_len + 2 : n;
    }
    size_t end = start;
    while (end < n && p[end] != separator) {
        end++;
    }
    field->plain = p + start;
    field->plain_len = end - start;
    return end;
}
