/* Runs client/formats on commands from standard input, one JSON object per line. See decoder.py. */
#include <jansson.h>
#include <stdio.h>

#include "client/formats/formats.h"
#include "proto/util/json_escape.h"
#include "proto/util/numbers.h"

static const char *get_string(const json_t *json, const char *name)
{
    return json_string_value(json_object_get(json, name));
}

static int get_int(const json_t *json, const char *name)
{
    return (int)json_integer_value(json_object_get(json, name));
}

static struct format_decoder *open_decoder(const json_t *command)
{
    const char *schema = get_string(command, "avro");
    const struct format_spec spec = {
        .value = {get_int(command, "open"), schema, (uint32_t)get_int(command, "reader")},
        .debezium = get_int(command, "debezium") != 0,
        .json_as_string = get_int(command, "debezium") != 0};
    char err[ERR_MAX];
    struct format_decoder *d = format_decoder_open(&spec, err);
    if (d == NULL) {
        fprintf(stderr, "%s\n%s\n", err, schema);
        exit(1);
    }
    return d;
}

/* Returns the bytes of a member in hexadecimal, which the caller frees. */
static struct text_span read_hex(const json_t *command, const char *name)
{
    const char *hex = get_string(command, name);
    size_t n = hex != NULL ? strlen(hex) / 2 : 0;
    char *bytes = hex != NULL ? xmalloc(max_u64(n, 1)) : NULL;
    for (size_t i = 0; i < n; i++) {
        bytes[i] = (char)(hex_digit(hex[2 * i]) * 16 + hex_digit(hex[2 * i + 1]));
    }
    return (struct text_span){bytes, n};
}

static void add_member(struct strbuf *out, const char *name, struct text_span json)
{
    if (json.p != NULL) {
        strbuf_printf(out, ",\"%s\":%.*s", name, (int)json.n, json.p);
    }
}

static void decode_record(struct format_decoder *d, const json_t *command)
{
    static const char *const names[] = {"row", "delete", "truncate", "skipped", "failed", "needs"};
    const struct format_record record = {read_hex(command, "key"), read_hex(command, "value")};
    struct format_result r;
    struct strbuf out = {0};
    strbuf_printf(&out, "{\"outcome\":\"%s\"", names[format_decode(d, &record, &r)]);
    add_member(&out, "key", r.key);
    add_member(&out, "value", r.value);
    strbuf_puts(&out, ",\"unavailable\":[");
    for (size_t i = 0; i < r.n_unavailable; i++) {
        strbuf_puts(&out, i > 0 ? "," : "");
        json_add_string(&out, r.unavailable[i], strlen(r.unavailable[i]));
    }
    strbuf_puts(&out, "],\"reason\":");
    json_add_string(&out, r.reason != NULL ? r.reason : "",
                    r.reason != NULL ? strlen(r.reason) : 0);
    printf("%s}\n", out.data);
    strbuf_free(&out);
    free((char *)record.key.p);
    free((char *)record.value.p);
}

int main(void)
{
    struct format_decoder *d = NULL;
    char *line = NULL;
    size_t size = 0;
    while (getline(&line, &size, stdin) > 0) {
        json_t *command = json_loads(line, 0, NULL);
        sluice_assert(command != NULL);
        if (json_object_get(command, "open") != NULL) {
            format_decoder_close(d);
            d = open_decoder(command);
        } else if (json_object_get(command, "schema") != NULL) {
            const struct format_schema schema = {.id = (uint32_t)get_int(command, "id"),
                                                 .text = get_string(command, "schema")};
            format_decoder_add_schema(d, &schema);
        } else {
            decode_record(d, command);
        }
        json_decref(command);
    }
    format_decoder_close(d);
    free(line);
    return 0;
}
