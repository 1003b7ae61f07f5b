/* record_input.c: see record_input.h. */
#include "client/cli/records/record_input.h"

#include <stdlib.h>

#include "client/common/moment.h"
#include "proto/base64.h"
#include "proto/utf8.h"
#include "proto/util/json_scan.h"
#include "proto/util/str.h"

/* Reads a JSON member that is given as text (`name`) or as base64 (`name_base64`), the forms in
 * which records are printed. The caller frees *own. Returns false if the base64 member is
 * invalid. */
static bool read_json_member(const json_t *j, const char *name, const char *name_base64,
                             const void **out, size_t *len, char **own)
{
    const json_t *text = json_object_get(j, name), *coded = json_object_get(j, name_base64);
    if (json_is_string(text)) {
        *out = json_string_value(text);
        *len = json_string_length(text);
    } else if (text != NULL) { /* other values are serialized as JSON */
        *out = *own = json_dumps(text, JSON_COMPACT | JSON_ENCODE_ANY);
        *len = strlen(*own);
    } else if (json_is_string(coded)) {
        size_t bad_at;
        *own = xmalloc(json_string_length(coded) + 1);
        *out = *own;
        return base64_decode((uint8_t *)*own, json_string_value(coded), json_string_length(coded),
                             len, &bad_at) == BASE64_OK;
    } else {
        return coded == NULL;
    }
    return true;
}

bool record_input_parse(struct record_input *in, json_t *object, char err[ERR_MAX])
{
    struct sluice_record *r = &in->record;
    struct batch_extras *x = &in->buffer.extras;
    char reason[ERR_MAX];
    in->object = json_incref(object);
    if (!read_json_member(object, "key", "key_base64", &r->key, &r->key_len, &in->key) ||
        !read_json_member(object, "data", "data_base64", &r->data, &r->data_len, &in->data) ||
        r->data == NULL) {
        return err_fail(err, "must be an object with \"data\" (or \"data_base64\"), and optionally "
                             "\"key\" and \"extras\"");
    }
    if (!extras_json_parse(json_object_get(object, "extras"), &in->buffer, reason)) {
        return err_fail(err, "is invalid: %s", reason);
    }
    if (r->key_len == 0 && x->key != NULL) {
        sluice_record_set_kafka_key(r, x, x->key, x->key_len, in->digest);
    } else if (!extras_key_matches(x, r->key, r->key_len)) {
        x->key = NULL;
        x->key_len = 0;
    }
    x->null_value = x->null_value && r->data_len == 0;
    return true;
}

/* Refuses what an import would lose or change: unknown members, and keys or data of other types. */
static bool check_members(json_t *object, char err[ERR_MAX])
{
    static const char *const known[] = {"key",     "key_base64",  "data",      "data_base64",
                                        "extras",  "shard",       "sequence",  "sub_sequence",
                                        "offset",  "time_ms",     "partition", "kafka_offset",
                                        "decoded", "decode_error"};
    enum { STRINGS = 4 };
    size_t found = 0;
    for (size_t i = 0; i < ARRAY_LEN(known); i++) {
        const json_t *value = json_object_get(object, known[i]);
        if (value != NULL && i < STRINGS && !json_is_string(value)) {
            return err_fail(err, "must have a string in \"%s\"", known[i]);
        }
        found += value != NULL;
    }
    return found == json_object_size(object) ||
           err_fail(err, "has an unknown field; expected \"data\", \"key\" and \"extras\"");
}

/* Returns a copy of the line in which the value of "decoded" is a 0 and spaces, or NULL if it has
 * none. That value only repeats the record, and may have numbers that the parser would refuse. */
static char *blank_decoded_member(const char *line, size_t len)
{
    static const char name[] = "decoded";
    const char *end = line + len, *start = json_skip_space(line, end);
    if (start == end || *start != '{' || memmem(line, len, name, strlen(name)) == NULL) {
        return NULL;
    }
    for (struct json_entries e = json_entries_begin(start, end); json_entries_next(&e);) {
        size_t at = (size_t)(e.p - line);
        e.p = json_skip_value(e.p, end);
        if (str_compare_bytes(e.name.p, e.name.n, name, strlen(name)) == 0) {
            char *copy = memcpy(xmalloc(len), line, len);
            memset(copy + at, ' ', (size_t)(e.p - line) - at);
            copy[at] = '0';
            return copy;
        }
    }
    return NULL;
}

bool record_input_parse_line(struct record_input *in, const char *line, size_t len,
                             char err[ERR_MAX])
{
    json_error_t error;
    char *copy = blank_decoded_member(line, len);
    json_t *object = json_loadb(copy != NULL ? copy : line, len,
                                JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    free(copy);
    if (object == NULL) {
        utf8_tame(error.text, strlen(error.text), "");
        return err_fail(err, "is not valid JSON (one object per line is expected): %s", error.text);
    }
    bool ok = check_members(object, err) && record_input_parse(in, object, err);
    json_decref(object);
    return ok;
}

void record_input_free(struct record_input *in)
{
    extras_buffer_free(&in->buffer);
    json_decref(in->object);
    free(in->key);
    free(in->data);
    *in = (struct record_input){0};
}

/* Prints a usage error and returns true if one of the options, which end with NULL, is given. */
static bool excludes_options(struct cli *c, const char *given, const char *const *options)
{
    for (; *options != NULL; options++) {
        if (cli_value(c, *options) != NULL) {
            cli_usage(c, "%s cannot be combined with --%s", given, *options);
            return true;
        }
    }
    return false;
}

bool record_input_parse_options(struct cli *c, bool json, struct extras_buffer *out)
{
    static const char *const data_only[] = {"key",    "key-regex", "delete",
                                            "header", "timestamp", NULL};
    static const char *const lines_only[] = {"delete", "crlf", "rest", NULL};
    static const char *const other_key[] = {"key-regex", NULL};
    const char *key = cli_value(c, "key");
    if (key != NULL && excludes_options(c, "--key", other_key)) {
        return false;
    }
    if (cli_flag(c, "delete") && (key != NULL || cli_value(c, "key-regex") != NULL)) {
        cli_usage(c, "--delete reads one key per line, so it cannot be combined with --key or "
                     "--key-regex");
        return false;
    }
    if (key != NULL && (key[0] == '\0' || strlen(key) > BATCH_KEY_MAX)) {
        cli_usage(c, "--key: expected 1 to %d bytes", BATCH_KEY_MAX);
        return false;
    }
    if ((json && excludes_options(c, "--format json", data_only)) ||
        (cli_flag(c, "whole") && excludes_options(c, "--whole", lines_only))) {
        return false;
    }
    if (cli_flag(c, "null") && !cli_flag(c, "delete")) {
        cli_usage(c, "--null requires --delete");
        return false;
    }
    const char *time = cli_value(c, "timestamp");
    uint64_t ms = 0;
    if (time != NULL && (!cli_parse_time(c, time, &ms) || ms > INT64_MAX)) {
        cli_usage(c, "--timestamp: expected a time: " MOMENT_FORMS);
        return false;
    }
    out->extras = (struct batch_extras){.has_timestamp = time != NULL,
                                        .timestamp_ms = (int64_t)ms,
                                        .null_value = cli_flag(c, "null")};
    unsigned at = 0;
    for (const char *given; (given = cli_each_value(c, "header", &at)) != NULL;) {
        struct batch_record_header h = {.name = given, .name_len = (uint32_t)strcspn(given, "=")};
        if (given[h.name_len] == '=') {
            h.value = given + h.name_len + 1;
            h.value_len = (uint32_t)strlen(h.value);
        } else if (strchr(given, ':') != NULL) {
            fprintf(stderr,
                    "sluice: warning: header '%s' has a null value; to give it a value, "
                    "write NAME=VALUE\n",
                    given);
        }
        extras_buffer_add_header(out, &h);
    }
    return true;
}
