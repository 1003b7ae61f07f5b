/* record_formats.c: see record_formats.h. */
#include "proto/record_formats.h"

#include <stdio.h>
#include <string.h>

#include "proto/job.h"
#include "proto/job_check.h"
#include "proto/message.h"
#include "proto/util/json_scan.h"
#include "proto/util/str.h"

#define ENCODING(name) SLUICE__RECORD_FORMATS__ENCODING__##name
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

enum { SCHEMA_DEPTH_MAX = 400, PLACEHOLDER_MAX = 64 };

static const Sluice__RecordFormats plain = SLUICE__RECORD_FORMATS__INIT;
static const char *const encodings[] = {"plain", "avro", "registry"};

bool record_formats_are_encoded(const Sluice__RecordFormats *f)
{
    return f != NULL && (f->keys != ENCODING(PLAIN) || f->values != ENCODING(PLAIN));
}

bool record_formats_are_plain(const Sluice__RecordFormats *f)
{
    return f == NULL || (!record_formats_are_encoded(f) && !f->debezium);
}

bool record_formats_use_registry(const Sluice__RecordFormats *f)
{
    return f != NULL && (f->keys == ENCODING(REGISTRY) || f->values == ENCODING(REGISTRY));
}

bool record_formats_equal(const Sluice__RecordFormats *a, const Sluice__RecordFormats *b)
{
    a = a != NULL ? a : &plain;
    b = b != NULL ? b : &plain;
    return a->keys == b->keys && a->values == b->values && a->debezium == b->debezium &&
           strcmp(a->connection, b->connection) == 0 && strcmp(a->key_schema, b->key_schema) == 0 &&
           strcmp(a->value_schema, b->value_schema) == 0 &&
           strcmp(a->unavailable_value, b->unavailable_value) == 0;
}

/* ---- validation ---- */

static bool check_connection_name(const char *name, char err[ERR_MAX])
{
    return (strlen(name) <= JOB_NAME_MAX && name[strspn(name, NAME_CHARACTERS)] == '\0') ||
           err_fail(err, "a connection name must have 1 to 64 characters from a-z A-Z 0-9 _ . -");
}

static bool is_json(const char *text)
{
    struct json_check check = {.depth_max = SCHEMA_DEPTH_MAX};
    const char *end = text + strlen(text), *p = json_skip_space(text, end);
    p = p < end ? json_check_value(&check, p, end) : NULL;
    return p != NULL && json_skip_space(p, end) == end;
}

/* `part` is "key" or "value". */
static bool check_encoding(const char *part, Sluice__RecordFormats__Encoding encoding,
                           const char *schema, char err[ERR_MAX])
{
    if ((unsigned)encoding >= ARRAY_LEN(encodings)) {
        return err_fail(err, "this version does not support the encoding of the %ss", part);
    }
    if (encoding != ENCODING(AVRO)) {
        return schema[0] == '\0' || err_fail(err, "a %s schema needs %ss=avro", part, part);
    }
    if (schema[0] == '\0') {
        return err_fail(err,
                        "%ss=avro needs a schema: declare it with 'sluice stream formats NAME "
                        "--%s-schema FILE'",
                        part, part);
    }
    return is_json(schema) || err_fail(err, "the %s schema is not valid JSON", part);
}

bool record_formats_check(const Sluice__RecordFormats *f, char err[ERR_MAX])
{
    f = f != NULL ? f : &plain;
    size_t bytes = strlen(f->key_schema) + strlen(f->value_schema);
    if (f->base.n_unknown_fields > 0) {
        return err_fail(err, "the formats have settings that this version does not support");
    }
    if (bytes > RECORD_FORMATS_SCHEMA_BYTES) {
        return err_fail(err, "the schemas have %zu bytes; the limit is %d. Use a registry instead",
                        bytes, RECORD_FORMATS_SCHEMA_BYTES);
    }
    if (f->connection[0] != '\0' && !record_formats_use_registry(f)) {
        return err_fail(err, "a registry's connection needs keys=registry or values=registry");
    }
    if (f->unavailable_value[0] != '\0' && !f->debezium) {
        return err_fail(err, "unavailable=TEXT applies only to debezium");
    }
    return job_text_ok("unavailable=TEXT", f->unavailable_value, PLACEHOLDER_MAX, err) &&
           check_encoding("key", f->keys, f->key_schema, err) &&
           check_encoding("value", f->values, f->value_schema, err) &&
           check_connection_name(f->connection, err);
}

/* ---- notation ---- */

/* Formats while words are applied to them. Their strings point into `words` or the declaration. */
struct formats_draft {
    Sluice__RecordFormats formats;
    char words[RECORD_FORMATS_TEXT_MAX + 1];
    bool selects_encoding, names_connection;
};

static bool parse_encoding(const char *word, Sluice__RecordFormats__Encoding *out)
{
    for (size_t i = 0; i < ARRAY_LEN(encodings); i++) {
        if (strcmp(word, encodings[i]) == 0) {
            *out = (Sluice__RecordFormats__Encoding)i;
            return true;
        }
    }
    return false;
}

static bool apply_word(struct formats_draft *d, char *word, char err[ERR_MAX])
{
    const char *rest = word;
    bool valid = true;
    if (strcmp(word, "plain") == 0) {
        d->formats = plain;
        d->names_connection = false;
    } else if (strcmp(word, "debezium") == 0) {
        d->formats.debezium = true;
    } else if (str_skip_prefix(&rest, "unavailable=")) {
        d->formats.unavailable_value = word + (rest - word);
    } else if (str_skip_prefix(&rest, "keys=")) {
        valid = parse_encoding(rest, &d->formats.keys);
        d->selects_encoding = true;
    } else if (str_skip_prefix(&rest, "values=")) {
        valid = parse_encoding(rest, &d->formats.values);
        d->selects_encoding = true;
    } else if (str_skip_prefix(&rest, "registry=") && *rest != '\0') {
        d->formats.connection = word + (rest - word);
        d->names_connection = true;
        return check_connection_name(rest, err);
    } else {
        valid = false;
    }
    return valid || err_fail(err,
                             "unknown format '%s': use debezium, keys=ENCODING, values=ENCODING, "
                             "registry=CONNECTION or plain. An encoding is plain, avro or registry",
                             word);
}

static bool apply_words(struct formats_draft *d, const char *text, char err[ERR_MAX])
{
    char *rest = NULL;
    if (strlen(text) > RECORD_FORMATS_TEXT_MAX) {
        return err_fail(err, "a list of formats is limited to %d bytes", RECORD_FORMATS_TEXT_MAX);
    }
    snprintf(d->words, sizeof d->words, "%s", text);
    for (char *word = strtok_r(d->words, ", ", &rest); word != NULL;
         word = strtok_r(NULL, ", ", &rest)) {
        if (!apply_word(d, word, err)) {
            return false;
        }
    }
    return true;
}

bool record_formats_check_text(const char *text, char err[ERR_MAX])
{
    struct formats_draft draft = {.formats = plain};
    return apply_words(&draft, text, err);
}

bool record_formats_apply(const Sluice__RecordFormats *declared, const char *text,
                          Sluice__RecordFormats **out, char err[ERR_MAX])
{
    struct formats_draft draft = {.formats = declared != NULL ? *declared : plain};
    Sluice__RecordFormats *f = &draft.formats;
    *out = NULL;
    if (!apply_words(&draft, text, err)) {
        return false;
    }
    if (draft.names_connection && !draft.selects_encoding && !record_formats_use_registry(f)) {
        f->values = ENCODING(REGISTRY);
    }
    f->key_schema = f->keys == ENCODING(AVRO) ? f->key_schema : plain.key_schema;
    f->value_schema = f->values == ENCODING(AVRO) ? f->value_schema : plain.value_schema;
    if (!record_formats_use_registry(f) && !draft.names_connection) {
        f->connection = plain.connection;
    }
    if (!record_formats_check(f, err)) {
        return false;
    }
    *out = record_formats_are_plain(f) ? NULL : message_clone(&f->base);
    return true;
}

static void write_encoding(const char *part, Sluice__RecordFormats__Encoding encoding,
                           const char **separator, struct strbuf *out)
{
    if (encoding != ENCODING(PLAIN)) {
        bool known = (unsigned)encoding < ARRAY_LEN(encodings);
        strbuf_printf(out, "%s%s=%s", *separator, part, known ? encodings[encoding] : "unknown");
        *separator = ",";
    }
}

void record_formats_write(const Sluice__RecordFormats *f, struct strbuf *out)
{
    if (record_formats_are_plain(f)) {
        strbuf_puts(out, "plain");
        return;
    }
    const char *separator = f->debezium ? "," : "";
    strbuf_puts(out, f->debezium ? "debezium" : "");
    write_encoding("keys", f->keys, &separator, out);
    write_encoding("values", f->values, &separator, out);
    if (f->connection[0] != '\0') {
        strbuf_printf(out, ",registry=%s", f->connection);
    }
    if (f->unavailable_value[0] != '\0') {
        strbuf_printf(out, ",unavailable=%s", f->unavailable_value);
    }
}
