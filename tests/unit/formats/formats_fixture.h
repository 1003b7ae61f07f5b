/* formats_fixture.h: decodes records that are written as text, and describes the result as text.
 * In all JSON of these tests, an apostrophe stands for a double quote. */
#ifndef SLUICE_FORMATS_FIXTURE_H
#define SLUICE_FORMATS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/formats/formats.h"
#include "proto/util/numbers.h"

static inline char *replace_all(char *text, char from, char to)
{
    for (char *p = text; (p = strchr(p, from)) != NULL;) {
        *p = to;
    }
    return text;
}

/* Returns JSON, which the caller frees. */
static inline char *make_json(const char *text)
{
    return text != NULL ? replace_all(xstrdup(text), '\'', '"') : NULL;
}

/* Returns the bytes of "#HEX", of "#HEX|JSON" or of JSON, in memory of exactly their size. */
static inline struct text_span make_bytes(const char *text)
{
    if (text == NULL) {
        return (struct text_span){0};
    }
    struct strbuf bytes = {0};
    const char *p = text;
    if (*p == '#') {
        for (p++; *p != '\0' && *p != '|'; p += *p == ' ' ? 1 : 2) {
            if (*p != ' ') {
                strbuf_putc(&bytes, (char)(hex_digit(p[0]) * 16 + hex_digit(p[1])));
            }
        }
        p += *p == '|';
    }
    for (; *p != '\0'; p++) {
        strbuf_putc(&bytes, *p == '\'' ? '"' : *p);
    }
    char *exact = xmalloc(max_u64(bytes.len, 1));
    const struct text_span span = {memcpy(exact, bytes.data ? bytes.data : "", bytes.len),
                                   bytes.len};
    strbuf_free(&bytes);
    return span;
}

static inline struct format_decoder *open_decoder(struct format_spec spec)
{
    char err[ERR_MAX], *key = make_json(spec.key.schema), *value = make_json(spec.value.schema);
    spec.key.schema = key;
    spec.value.schema = value;
    struct format_decoder *d = format_decoder_open(&spec, err);
    free(key);
    free(value);
    if (d == NULL) {
        fail_msg("%s", err);
    }
    return d;
}

static inline void add_schema(struct format_decoder *d, uint32_t id, enum format_schema_type type,
                              const char *text)
{
    char *json = make_json(text);
    format_decoder_add_schema(d, &(struct format_schema){.id = id, .type = type, .text = json});
    free(json);
}

static inline void describe_span(struct strbuf *out, const char *label, struct text_span span)
{
    if (span.p != NULL) {
        strbuf_printf(out, " %s%.*s", label, (int)span.n, span.p);
    }
}

/* Returns the outcome as text, such as "row key=1 {'a':2}", which the caller frees. */
static inline char *describe_result(enum format_outcome outcome, const struct format_result *r)
{
    static const char *const names[] = {"row", "delete", "truncate", "skipped", "failed", "needs"};
    struct strbuf out = {0};
    strbuf_puts(&out, names[outcome]);
    if (outcome == FORMAT_NEEDS_SCHEMA) {
        strbuf_printf(&out, " %u", r->schema_id);
    } else if (outcome == FORMAT_SKIPPED || outcome == FORMAT_FAILED) {
        strbuf_printf(&out, ": %s", r->reason);
    } else {
        describe_span(&out, "op=", (struct text_span){r->operation ? &r->operation : NULL, 1});
        describe_span(&out, "key=", r->key);
        describe_span(&out, "", r->value);
        describe_span(&out, "before=", r->before);
        for (size_t i = 0; i < r->n_unavailable; i++) {
            strbuf_printf(&out, " -%s", r->unavailable[i]);
        }
    }
    return replace_all(strbuf_detach(&out), '"', '\'');
}

/* Checks a record's result. If `wanted` is "!TEXT", it must fail with TEXT in its reason. */
static inline void assert_decodes(struct format_decoder *d, const char *key, const char *value,
                                  const char *wanted)
{
    const struct format_record record = {make_bytes(key), make_bytes(value)};
    struct format_result result;
    enum format_outcome outcome = format_decode(d, &record, &result);
    char *actual = describe_result(outcome, &result);
    if (*wanted == '!' ? outcome != FORMAT_FAILED || strstr(actual, wanted + 1) == NULL
                       : strcmp(actual, wanted) != 0) {
        fail_msg("%.600s\n   gives %.600s\n  wanted %s", value ? value : "NULL", actual, wanted);
    }
    free(actual);
    free((char *)record.key.p);
    free((char *)record.value.p);
}

/* Checks the columns of a struct, which are written as in CREATE TABLE. */
static inline void assert_columns(const struct format_column *row, enum format_sql_dialect dialect,
                                  const char *wanted)
{
    struct strbuf out = {0};
    assert_non_null(row);
    assert_int_equal(row->type, FORMAT_TYPE_STRUCT);
    for (const struct format_column *c = row->children; c < row->children + row->n_children; c++) {
        strbuf_printf(&out, "%s%s ", c == row->children ? "" : ", ", c->name);
        format_column_write_type(c, dialect, &out);
        strbuf_puts(&out, c->nullable ? "" : " NOT NULL");
        if (c->default_json != NULL) {
            strbuf_printf(&out, " DEFAULT %s", c->default_json);
        }
    }
    char *actual = replace_all(strbuf_detach(&out), '"', '\'');
    assert_string_equal(actual, wanted);
    free(actual);
}

#endif
