/* option_types.c: the types of values that several descriptors use (option.h). */
#include "proto/jobs/option.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/util/calendar.h"
#include "proto/util/units.h"

const struct job_option_type job_type_external = {.summarized = true};

/* ---- strings and flags ---- */

static bool parse_string(const struct job_option_value *v)
{
    job_field_set_string(v->field, v->text);
    return true;
}

static bool check_string(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    return o->max == 0 || job_text_ok(o->title, job_field_get_string(f), o->max, err);
}

static bool format_string(const struct job_option *o, const ProtobufCMessage *root,
                          struct strbuf *out)
{
    const char *value = job_field_get_string(job_field_find(root, o->field));
    strbuf_puts(out, value);
    return value[0] != '\0';
}

const struct job_option_type job_type_string = {
    .parse = parse_string, .check = check_string, .format = format_string};

static bool parse_string_or_none(const struct job_option_value *v)
{
    job_field_set_string(v->field, strcmp(v->text, "none") == 0 ? "" : v->text);
    return true;
}

const struct job_option_type job_type_string_or_none = {.parse = parse_string_or_none,
                                                        .format = format_string};

static bool parse_flag(const struct job_option_value *v)
{
    job_field_set_number(v->field, true);
    return true;
}

static bool format_flag(const struct job_option *o, const ProtobufCMessage *root,
                        struct strbuf *out)
{
    bool set = job_field_get_number(job_field_find(root, o->field)) != 0;
    strbuf_puts(out, set ? "yes" : "");
    return set;
}

const struct job_option_type job_type_flag = {.parse = parse_flag, .format = format_flag};

static bool parse_negated_flag(const struct job_option_value *v)
{
    job_field_set_number(v->field, false);
    return true;
}

const struct job_option_type job_type_negated_flag = {.parse = parse_negated_flag,
                                                      .summarized = true};

/* ---- numbers ---- */

/* `scale` is the field's unit, in the unit of `n`. */
static bool store_in_range(const struct job_option_value *v, const char *noun, bool valid,
                           uint64_t n, uint64_t scale)
{
    const struct job_option *o = v->option;
    if (valid && n >= o->min * scale && n <= o->max * scale) {
        job_field_set_number(v->field, n / scale);
        return true;
    }
    char range[2 * UNITS_TEXT_MAX + 8];
    struct strbuf out = strbuf_fixed(range, sizeof range);
    o->type->format_number(o->min, &out);
    strbuf_puts(&out, " to ");
    o->type->format_number(o->max, &out);
    return err_fail(v->err, "--%s: expected %s from %s, not '%s'", o->name, noun, range, v->text);
}

static bool is_bare_number(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

static bool check_range(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    return job_range_ok(o->title, job_field_get_number(f), max_u64(o->min, 1), o->max,
                        o->unit != NULL ? o->unit : "", err);
}

static bool parse_number(const struct job_option_value *v)
{
    errno = 0;
    uint64_t n = strtoull(v->text, NULL, 10);
    return store_in_range(v, "a number", is_bare_number(v->text) && errno == 0, n, 1);
}

static void format_number(uint64_t n, struct strbuf *out)
{
    strbuf_printf(out, "%" PRIu64, n);
}

const struct job_option_type job_type_number = {
    .parse = parse_number, .check = check_range, .format_number = format_number};

static bool parse_size(const struct job_option_value *v)
{
    uint64_t bytes = 0;
    bool valid = units_parse_size(v->text, 1, &bytes);
    return store_in_range(v, "a size", valid, bytes, 1);
}

static void format_size(uint64_t bytes, struct strbuf *out)
{
    char text[UNITS_TEXT_MAX];
    strbuf_puts(out, units_format_size(bytes, text));
}

const struct job_option_type job_type_size = {
    .parse = parse_size, .check = check_range, .format_number = format_size};

/* A number without a suffix means MiB if it is small enough, and bytes otherwise: queries and
 * functions were released with different units, and their valid ranges do not overlap. */
static bool parse_mebibytes(const struct job_option_value *v)
{
    uint64_t bytes = 0;
    bool valid = units_parse_size(v->text, 1, &bytes);
    if (is_bare_number(v->text) && bytes <= v->option->max) {
        bytes *= UNITS_MIB;
    }
    return store_in_range(v, "a size", valid, bytes, UNITS_MIB);
}

static void format_mebibytes(uint64_t mib, struct strbuf *out)
{
    format_size(mib << 20, out);
}

const struct job_option_type job_type_mebibytes = {
    .parse = parse_mebibytes, .check = check_range, .format_number = format_mebibytes};

bool job_parse_duration(const char *text, uint64_t *ms)
{
    return units_parse_duration(text, UNITS_SECOND_MS, ms);
}

void job_format_duration(uint64_t ms, struct strbuf *out)
{
    char text[UNITS_TEXT_MAX];
    strbuf_puts(out, units_format_duration(ms, text));
}

/* The range is left to check_range(), so that 0 restores the default. */
static bool parse_duration(const struct job_option_value *v)
{
    uint64_t ms;
    if (!job_parse_duration(v->text, &ms)) {
        return job_option_refuse(v, "expected a duration such as 90s or 5m");
    }
    if (ms == 0 && v->option->default_number != 0 && v->input->warn != NULL) {
        char warning[ERR_MAX], text[UNITS_TEXT_MAX];
        err_set(warning, "--%s 0 selects the default, which is %s", v->option->name,
                units_format_duration(v->option->default_number, text));
        v->input->warn(v->input->arg, warning);
    }
    job_field_set_number(v->field, ms);
    return true;
}

const struct job_option_type job_type_duration = {
    .parse = parse_duration, .check = check_range, .format_number = job_format_duration};

/* ---- enums ---- */

static const char *list_words(const struct job_option *o, char words[ERR_MAX])
{
    struct strbuf out = strbuf_fixed(words, ERR_MAX);
    job_option_write_words(o, &out);
    return words;
}

static bool parse_choice(const struct job_option_value *v)
{
    char words[ERR_MAX];
    for (size_t i = 0; v->option->words[i] != NULL; i++) {
        if (strcmp(v->option->words[i], v->text) == 0) {
            job_field_set_number(v->field, i);
            return true;
        }
    }
    return job_option_refuse(v, list_words(v->option, words));
}

static bool check_choice(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    char words[ERR_MAX];
    return job_option_get_word(o, job_field_get_number(f)) != NULL ||
           err_fail(err, "%s must be %s", o->title, list_words(o, words));
}

static bool format_choice(const struct job_option *o, const ProtobufCMessage *root,
                          struct strbuf *out)
{
    uint64_t n = job_field_get_number(job_field_find(root, o->field));
    const char *word = job_option_get_word(o, n);
    if (word == NULL) { /* stored by a newer version */
        format_number(n, out);
    } else if (n != 0) {
        strbuf_puts(out, word);
    }
    return n != 0;
}

const struct job_option_type job_type_choice = {
    .parse = parse_choice, .check = check_choice, .format = format_choice};

/* ---- pairs ---- */

static bool parse_pairs(const struct job_option_value *v)
{
    job_field_clear(v->field);
    for (const char *pair = v->text;; pair++) {
        size_t len = strcspn(pair, ","), key_len = strcspn(pair, "=,");
        if (key_len == 0 || key_len == len) {
            return err_fail(v->err, "--%s: expected %s, not '%s'", v->option->name, v->option->arg,
                            v->text);
        }
        Sluice__Tag *tag = job_field_append_message(v->field);
        job_string_set(&tag->key, pair, key_len);
        job_string_set(&tag->value, pair + key_len + 1, len - key_len - 1);
        pair += len;
        if (*pair == '\0') {
            return true;
        }
    }
}

static bool format_pair(const void *item, struct strbuf *out)
{
    const Sluice__Tag *tag = item;
    strbuf_printf(out, "%s=%s", tag->key, tag->value);
    return true;
}

const struct job_option_type job_type_pairs = {
    .parse = parse_pairs, .format_item = format_pair, .joined = true};

/* ---- start positions ---- */

#define POSITION(name) SLUICE__POSITION__KIND__##name

bool job_parse_position_name(const char *text, Sluice__Position__Kind *kind)
{
    static const char *const oldest[] = {"oldest", "trim-horizon", "trim_horizon", "earliest"};
    for (size_t i = 0; i < ARRAY_LEN(oldest); i++) {
        if (strcasecmp(text, oldest[i]) == 0) {
            *kind = POSITION(TRIM_HORIZON);
            return true;
        }
    }
    if (strcasecmp(text, "latest") != 0) {
        return false;
    }
    *kind = POSITION(LATEST);
    return true;
}

static bool parse_start(const struct job_option_value *v)
{
    job_field_clear(v->field);
    Sluice__Position *start = job_field_open_message(v->field);
    if (job_parse_position_name(v->text, &start->kind)) {
        return true;
    }
    start->kind = POSITION(AT_TIME);
    return v->input->parse_time(v->input->arg, v->option->name, v->text, &start->time_ms);
}

static bool check_start(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    const Sluice__Position *start = job_field_get_message(f);
    return start == NULL || start->kind == POSITION(TRIM_HORIZON) ||
           start->kind == POSITION(LATEST) || start->kind == POSITION(AT_TIME) ||
           err_fail(err,
                    "%s must start at the oldest record, after the latest record, or at a time",
                    o->title);
}

static bool format_start(const struct job_option *o, const ProtobufCMessage *root,
                         struct strbuf *out)
{
    const Sluice__Position *start = job_field_get_message(job_field_find(root, o->field));
    if (start == NULL) {
        return false;
    }
    if (start->kind != POSITION(AT_TIME)) {
        strbuf_puts(out, start->kind == POSITION(LATEST) ? "latest" : "oldest");
        return true;
    }
    char time[CALENDAR_TEXT_MAX];
    strbuf_puts(out, calendar_format_iso_ms(time, start->time_ms));
    return true;
}

static const char *get_start_word(size_t i)
{
    return i == 0 ? "oldest" : i == 1 ? "latest" : NULL;
}

static void write_start_forms(struct strbuf *out)
{
    strbuf_puts(out, "oldest, latest, or a time (2026-01-31T12:00:00Z, Unix time in s or ms, or "
                     "-5m for 5 minutes ago)");
}

const struct job_option_type job_type_start = {.parse = parse_start,
                                               .check = check_start,
                                               .format = format_start,
                                               .get_word = get_start_word,
                                               .write_forms = write_start_forms};
