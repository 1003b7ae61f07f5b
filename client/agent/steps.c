#include "client/agent/steps.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "client/agent/csv_layout.h"
#include "client/agent/text.h"
#include "proto/base.h"
#include "proto/util/calendar.h"
#include "proto/util/err.h"
#include "proto/util/json_escape.h"
#include "proto/util/str.h"

struct step_kind {
    const char *name;
    bool (*open)(struct convert_step *s, const json_t *option, struct convert_error *e);
    enum convert_result (*run)(struct convert_step *s, const struct record_origin *from,
                               const char *p, size_t n, struct strbuf *out);
    /* description for --check; NULL if the step is unsupported, for the reason in `unsupported` */
    const char *text;
    const char *unsupported;
};

/* ---- reading an option ---- */

static bool option_error(struct convert_error *e, const char *name, const char *err)
{
    e->name = name;
    return err_fail(e->err, "%s", err);
}

/* Sets *out to the option's string member `name`, or to NULL if it is absent. Returns false if the
 * member has another type. */
static bool read_text(const json_t *option, const char *name, const char **out,
                      struct convert_error *e)
{
    const json_t *v = json_object_get(option, name);
    *out = json_string_value(v);
    return v == NULL || *out != NULL || json_is_null(v) ||
           option_error(e, name, "expected a quoted string");
}

static bool read_names(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    static const char key[] = "customFieldNames";
    const json_t *list = json_object_get(option, key);
    s->n_names = json_array_size(list);
    if (list == NULL) {
        return true;
    }
    if (s->n_names == 0) {
        return option_error(e, key, "expected a list of names, such as [\"time\", \"user\"]");
    }
    s->names = xcalloc(s->n_names, sizeof *s->names);
    for (size_t i = 0; i < s->n_names; i++) {
        const json_t *name = json_array_get(list, i);
        if (!json_is_string(name)) {
            return option_error(e, key, "expected quoted names");
        }
        json_add_string(&s->names[i], json_string_value(name), json_string_length(name));
        strbuf_add(&s->names[i], ":", 1);
    }
    return true;
}

static bool read_json_format(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    const char *format;
    if (!read_text(option, "jsonFormat", &format, e)) {
        return false;
    }
    s->pretty = format != NULL && strcmp(format, "PRETTYPRINT") == 0;
    return format == NULL || s->pretty || strcmp(format, "COMPACT") == 0 ||
           option_error(e, "jsonFormat", "expected COMPACT or PRETTYPRINT");
}

static bool read_pattern(struct convert_step *s, const json_t *option, enum pattern_anchor where,
                         struct convert_error *e)
{
    const char *text;
    char err[ERR_MAX];
    if (!read_text(option, "matchPattern", &text, e)) {
        return false;
    }
    if (text == NULL) {
        return true;
    }
    s->pattern = pattern_open(text, where, err);
    if (s->pattern == NULL) {
        e->name = "matchPattern";
        err_set(e->err, "invalid regular expression: %s", err);
    }
    return s->pattern != NULL;
}

/* ---- objects ---- */

static void add_field(struct strbuf *out, const struct strbuf *name, const char *p, size_t n)
{
    strbuf_add(out, out->len > 1 ? "," : "", out->len > 1);
    strbuf_add(out, name->data, name->len);
    if (p == NULL) {
        strbuf_puts(out, "null");
    } else {
        json_add_string(out, p, n);
    }
}

/* Adds the field for text that a step cannot assign to its other fields. */
static void add_unparsed(struct strbuf *out, const char *p, size_t n)
{
    strbuf_puts(out, out->len > 1 ? ",\"unparsed\":" : "\"unparsed\":");
    json_add_string(out, p, n);
}

static enum convert_result wrap_unparsed(const char *p, size_t n, struct strbuf *out)
{
    strbuf_add(out, "{", 1);
    add_unparsed(out, p, n);
    strbuf_add(out, "}", 1);
    return CONVERT_UNMATCHED;
}

/* Reformats the JSON object in out with indentation if jsonFormat is PRETTYPRINT. */
static void pretty_print_if_set(const struct convert_step *s, struct strbuf *out)
{
    json_t *object = s->pretty ? json_loadb(out->data, out->len, JSON_ALLOW_NUL, NULL) : NULL;
    char *pretty = object != NULL ? json_dumps(object, JSON_INDENT(2)) : NULL;
    if (pretty != NULL) {
        strbuf_truncate(out, 0);
        strbuf_puts(out, pretty);
    }
    free(pretty);
    json_decref(object);
}

/* Parses n bytes as a JSON object. Returns a new reference, or NULL if they are not one. */
static json_t *parse_object(const char *p, size_t n)
{
    size_t i = 0;
    while (i < n && strchr(" \t\r\n", p[i]) != NULL && p[i] != '\0') {
        i++;
    }
    if (i == n || p[i] != '{') {
        return NULL;
    }
    /* the numbers are not used, and integers may exceed 63 bits */
    return json_loadb(p, n, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
}

/* ---- SINGLELINE ---- */

static bool list_contains(const json_t *list, const char *word)
{
    size_t i;
    const json_t *v;
    json_array_foreach(list, i, v)
    {
        if (json_is_string(v) && strcmp(json_string_value(v), word) == 0) {
            return true;
        }
    }
    return false;
}

static bool single_line_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    const json_t *list = json_object_get(option, "parseOptions");
    if (list != NULL && !json_is_array(list)) {
        return option_error(e, "parseOptions", "expected a list of NO_TRIM and ESCAPE_NEW_LINE");
    }
    s->no_trim = list_contains(list, "NO_TRIM");
    s->escape = list_contains(list, "ESCAPE_NEW_LINE");
    return true;
}

static enum convert_result single_line(struct convert_step *s, const struct record_origin *from,
                                       const char *p, size_t n, struct strbuf *out)
{
    (void)from;
    while (n > 0) {
        const char *end = memchr(p, '\n', n);
        size_t len = end != NULL ? (size_t)(end - p) : n, first = 0, last = len;
        while (!s->no_trim && first < last && (unsigned char)p[first] <= ' ') {
            first++;
        }
        while (!s->no_trim && last > first && (unsigned char)p[last - 1] <= ' ') {
            last--;
        }
        strbuf_add(out, p + first, last - first);
        if (end != NULL && s->escape) {
            strbuf_puts(out, "\\\\n"); /* two backslashes, as the Kinesis Agent writes them */
        }
        p += len + (end != NULL);
        n -= len + (end != NULL);
    }
    return CONVERT_DONE;
}

/* ---- CSVTOJSON ---- */

static bool csv_step_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    char err[ERR_MAX];
    if (!read_names(s, option, e) || !read_json_format(s, option, e) ||
        !read_text(option, "delimiter", &s->delimiter, e)) {
        return false;
    }
    if (s->n_names == 0) {
        return option_error(e, NULL, "CSVTOJSON needs customFieldNames, a name for each column");
    }
    s->values = xcalloc(s->n_names, sizeof *s->values);
    s->letters = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    s->plain_names = xcalloc(s->n_names, sizeof *s->plain_names);
    for (size_t i = 0; i < s->n_names; i++) {
        s->plain_names[i] =
            json_string_value(json_array_get(json_object_get(option, "customFieldNames"), i));
    }
    s->delimiter = s->delimiter != NULL ? s->delimiter : ",";
    return csv_open(&s->csv, s->delimiter, err) || option_error(e, "delimiter", err);
}

/* Splits a line into s->values, in the order of the names, and sets s->warning. Fills `excess`
 * with the values that neither the names nor the header cover. Returns false if all columns are
 * empty. */
static bool read_columns(struct convert_step *s, const struct csv_layout *layout, const char *p,
                         size_t n, struct strbuf *excess)
{
    struct strbuf unnamed = {0};
    size_t columns = 0, named = 0, spaced = 0;
    bool filled = false, omitted = false, unclosed = false, spaced_quote = false;
    bool has_rest = false;
    for (size_t at = 0; at <= n; columns++) {
        const size_t start = at;
        size_t field = csv_layout_find_field(layout, s->n_names, columns);
        struct strbuf *column = field != CSV_NO_FIELD ? &s->values[field].text : &unnamed;
        bool after_space = columns > 0 && at < n && p[at] == ' ';
        csv_next(&s->csv, p, n, &at, column);
        spaced += after_space;
        spaced_quote =
            spaced_quote || (after_space && column->data[strspn(column->data, " ")] == '"');
        filled = filled || column->len > 0;
        if (field == CSV_NO_FIELD) {
            bool in_header = layout != NULL && layout->by_name && columns < layout->columns;
            omitted = omitted || column->len > 0;
            if (column->len > 0 && !has_rest &&
                (!in_header || layout->fields[columns] == CSV_UNNAMED)) {
                has_rest = !in_header;
                strbuf_puts(excess, excess->len > 0 ? "," : "");
                strbuf_add(excess, has_rest ? p + start : column->data,
                           has_rest ? n - start : column->len);
            }
            continue;
        }
        s->values[field].present = true;
        named++;
        unclosed = at > n && column->len > 0 && column->data[0] == '"' &&
                   column->data[column->len - 1] != '"';
    }
    strbuf_free(&unnamed);
    if (csv_layout_warning(layout, s->n_names) != NULL) {
        s->warning = csv_layout_warning(layout, s->n_names);
    } else if (columns == 1 && s->n_names > 1) {
        s->warning = "only one column was found: check the delimiter";
    } else if (unclosed) {
        s->warning = "a quoted column continues in the next line; set multiLineStartPattern";
    } else if (omitted && !spaced_quote) {
        s->warning = excess->len == 0 ? "the columns that are not in customFieldNames were omitted"
                     : has_rest
                         ? "the columns after those in customFieldNames are sent as \"unparsed\""
                         : "the columns without a name of their own are sent as \"unparsed\"";
    } else if (named < s->n_names) {
        s->warning = "there are fewer columns than customFieldNames; the last fields are null";
    } else if (spaced_quote || (spaced > 0 && spaced == columns - 1)) {
        s->warning = "the spaces after the delimiters are part of the values, and disable quotes; "
                     "to skip them, set delimiter to a pattern such as \", *\"";
    } else {
        s->warning = NULL;
    }
    return filled;
}

static enum convert_result csv_to_json(struct convert_step *s, const struct record_origin *from,
                                       const char *p, size_t n, struct strbuf *out)
{
    if (from->csv_layout != NULL && from->is_csv_title) {
        s->warning = NULL;
        return wrap_unparsed(p, n, out);
    }
    struct strbuf excess = {0};
    bool filled = read_columns(s, from->csv_layout, p, n, &excess);
    strbuf_add(out, "{", 1);
    for (size_t i = 0; i < s->n_names; i++) {
        struct csv_value *v = &s->values[i];
        const char *text = v->text.len > 0 ? v->text.data : "";
        add_field(out, &s->names[i], v->present ? text : NULL, v->text.len);
        v->present = false;
    }
    if (excess.len > 0) {
        add_unparsed(out, excess.data, excess.len);
    }
    strbuf_free(&excess);
    strbuf_add(out, "}", 1);
    pretty_print_if_set(s, out);
    return filled ? CONVERT_DONE : CONVERT_DROPPED;
}

/* ---- LOGTOJSON ---- */

/* Returns true if the capture group with this index, from 0, has no field of its own. */
static bool is_unparsed_group(const struct convert_step *s, size_t group)
{
    return s->uses_format && s->format->fields[group][0] == '\0';
}

static bool log_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    const char *format;
    char err[ERR_MAX];
    if (!read_text(option, "logFormat", &format, e) || !read_names(s, option, e) ||
        !read_json_format(s, option, e) || !read_pattern(s, option, PATTERN_WHOLE, e)) {
        return false;
    }
    s->format = format != NULL ? log_format_find(format) : NULL;
    if (format != NULL && s->format == NULL) {
        return option_error(e, "logFormat",
                            "expected COMMONAPACHELOG, COMBINEDAPACHELOG, APACHEERRORLOG, SYSLOG, "
                            "RFC3339SYSLOG or RFC5424SYSLOG");
    }
    if (s->pattern == NULL && s->format == NULL) {
        return option_error(e, NULL,
                            "LOGTOJSON needs logFormat, or matchPattern and customFieldNames");
    }
    s->dash_is_null = s->format != NULL && s->format->dash_is_null;
    if (s->pattern != NULL && s->n_names == 0) {
        return option_error(e, "matchPattern",
                            "it needs customFieldNames, a name for each of its groups");
    }
    if (s->pattern == NULL) {
        s->pattern = pattern_open(s->format->pattern, PATTERN_WHOLE, err);
        sluice_assert(s->pattern != NULL);
        s->uses_format = true;
    }
    const unsigned groups = pattern_groups(s->pattern);
    unsigned fields = 0;
    for (unsigned i = 0; i < groups; i++) {
        fields += !is_unparsed_group(s, i);
    }
    if (s->n_names == 0) {
        s->names = xcalloc(fields, sizeof *s->names);
        for (unsigned i = 0; i < groups; i++) {
            if (!is_unparsed_group(s, i)) {
                strbuf_printf(&s->names[s->n_names++], "\"%s\":", s->format->fields[i]);
            }
        }
    }
    if (s->n_names != fields) {
        err_set(e->err, "it has %zu names, but a line has %u fields", s->n_names, fields);
        e->name = "customFieldNames";
        return false;
    }
    return true;
}

static enum convert_result log_to_json(struct convert_step *s, const struct record_origin *from,
                                       const char *p, size_t n, struct strbuf *out)
{
    (void)from;
    if (pattern_match(s->pattern, p, n) != 1) {
        return wrap_unparsed(p, n, out);
    }
    strbuf_add(out, "{", 1);
    struct strbuf unparsed = {0};
    for (unsigned i = 0, name = 0, groups = pattern_groups(s->pattern); i < groups; i++) {
        size_t at = 0, len = 0;
        bool there = pattern_group(s->pattern, i + 1, &at, &len) &&
                     !(s->dash_is_null && len == 1 && p[at] == '-');
        if (!is_unparsed_group(s, i)) {
            add_field(out, &s->names[name++], there ? p + at : NULL, len);
        } else if (there) {
            strbuf_add(&unparsed, p + at, len);
        }
    }
    if (unparsed.len > 0) {
        add_unparsed(out, unparsed.data, unparsed.len);
    }
    strbuf_free(&unparsed);
    strbuf_add(out, "}", 1);
    pretty_print_if_set(s, out);
    return CONVERT_DONE;
}

/* ---- ADDMETADATA, ADDBRACKETS ---- */

static bool metadata_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    const json_t *data = json_object_get(option, "metadata"),
                 *when = json_object_get(option, "timestamp");
    s->time = json_is_true(when) ||
              (json_is_string(when) && strcasecmp(json_string_value(when), "true") == 0);
    s->metadata = data != NULL ? json_dumps(data, JSON_COMPACT | JSON_ENCODE_ANY) : xstrdup("null");
    return read_json_format(s, option, e);
}

static enum convert_result add_metadata(struct convert_step *s, const struct record_origin *from,
                                        const char *p, size_t n, struct strbuf *out)
{
    (void)from;
    strbuf_add(out, "{", 1);
    if (s->time) {
        struct timespec now;
        char when[CALENDAR_TEXT_MAX];
        clock_gettime(CLOCK_REALTIME, &now);
        calendar_format_iso_ms(when, (uint64_t)(now.tv_sec * 1000 + now.tv_nsec / 1000000));
        strbuf_printf(out, "\"ts\":\"%s\",", when);
    }
    strbuf_printf(out, "\"metadata\":%s,\"data\":", s->metadata);
    json_add_string(out, p, n);
    strbuf_add(out, "}", 1);
    pretty_print_if_set(s, out);
    return CONVERT_DONE;
}

static bool open_without_options(struct convert_step *s, const json_t *option,
                                 struct convert_error *e)
{
    (void)s, (void)option, (void)e;
    return true;
}

static enum convert_result add_brackets(struct convert_step *s, const struct record_origin *from,
                                        const char *p, size_t n, struct strbuf *out)
{
    (void)s, (void)from;
    strbuf_add(out, "{", 1);
    strbuf_add(out, p, n);
    strbuf_add(out, "}", 1);
    return CONVERT_DONE;
}

/* ---- steps that the Kinesis Agent does not have ---- */

static bool filter_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    return read_pattern(s, option, PATTERN_ANYWHERE, e) &&
           (s->pattern != NULL || option_error(e, NULL, "it needs a matchPattern"));
}

static enum convert_result keep_matching(struct convert_step *s, const struct record_origin *from,
                                         const char *p, size_t n, struct strbuf *out)
{
    (void)from;
    strbuf_add(out, p, n);
    return pattern_match(s->pattern, p, n) == 0 ? CONVERT_DROPPED : CONVERT_DONE;
}

static enum convert_result drop_matching(struct convert_step *s, const struct record_origin *from,
                                         const char *p, size_t n, struct strbuf *out)
{
    (void)from;
    strbuf_add(out, p, n);
    return pattern_match(s->pattern, p, n) == 1 ? CONVERT_DROPPED : CONVERT_DONE;
}

static enum convert_result to_json(struct convert_step *s, const struct record_origin *from,
                                   const char *p, size_t n, struct strbuf *out)
{
    (void)s, (void)from;
    json_t *object = parse_object(p, n);
    if (object != NULL) {
        strbuf_add(out, p, n);
        json_decref(object);
        return CONVERT_DONE;
    }
    strbuf_puts(out, "{\"data\":");
    json_add_string(out, p, n);
    strbuf_add(out, "}", 1);
    return CONVERT_DONE;
}

/* Ends the JSON object in `out` with the members of the record's `object`. If that is NULL, adds
 * the record as the string "data". */
static void append_record(struct strbuf *out, const json_t *object, const char *p, size_t n)
{
    if (object == NULL) {
        strbuf_puts(out, ",\"data\":");
        json_add_string(out, p, n);
        strbuf_add(out, "}", 1);
    } else {
        const char *begin = memchr(p, '{', n);
        strbuf_add(out, ",", json_object_size(object) > 0);
        strbuf_add(out, begin + 1, n - (size_t)(begin + 1 - p));
    }
}

static enum convert_result add_source(struct convert_step *s, const struct record_origin *from,
                                      const char *p, size_t n, struct strbuf *out)
{
    (void)s;
    json_t *object = parse_object(p, n);
    struct strbuf path = {0};
    if (object != NULL && json_object_get(object, "source") != NULL) {
        /* keep the record's own "source" member */
        strbuf_add(out, p, n);
        json_decref(object);
        return CONVERT_DONE;
    }
    strbuf_puts(out, "{\"source\":{\"host\":");
    json_add_string(out, from->host, strlen(from->host));
    strbuf_puts(out, ",\"file\":");
    text_add_utf8(&path, from->path, strlen(from->path));
    json_add_string(out, path.data, path.len);
    strbuf_puts(out, "}");
    append_record(out, object, p, n);
    strbuf_free(&path);
    json_decref(object);
    return CONVERT_DONE;
}

static bool container_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    (void)option, (void)e;
    s->needs_container = true;
    return true;
}

static enum convert_result add_container(struct convert_step *s, const struct record_origin *from,
                                         const char *p, size_t n, struct strbuf *out)
{
    (void)s;
    const char *names = from->container_names != NULL ? from->container_names : "";
    json_t *object = parse_object(p, n);
    strbuf_printf(out, "{\"container\":{%s", names);
    if (from->stream != NULL) { /* both values were validated, and need no escapes */
        strbuf_printf(out, "%s\"stream\":\"%s\",\"time\":\"%s\"", names[0] != '\0' ? "," : "",
                      from->stream, from->time);
    }
    strbuf_puts(out, "}");
    if (json_object_get(object, "container") != NULL) { /* nest it, so that both are kept */
        strbuf_puts(out, ",\"data\":");
        strbuf_add(out, p, n);
        strbuf_puts(out, "}");
    } else {
        append_record(out, object, p, n);
    }
    json_decref(object);
    return CONVERT_DONE;
}

/* ---- the table of steps ---- */

static const struct step_kind kinds[] = {
    {"SINGLELINE", single_line_open, single_line, "joins the lines of a record into one", NULL},
    {"CSVTOJSON", csv_step_open, csv_to_json, "converts the columns to a JSON object", NULL},
    {"LOGTOJSON", log_open, log_to_json,
     "converts the fields to a JSON object, and other lines to {\"unparsed\": LINE}", NULL},
    {"ADDMETADATA", metadata_open, add_metadata,
     "wraps the line in a JSON object with your metadata", NULL},
    {"ADDBRACKETS", open_without_options, add_brackets, "wraps the line in braces", NULL},
    {"KEEP", filter_open, keep_matching, "drops lines that do not match the pattern", NULL},
    {"DROP", filter_open, drop_matching, "drops lines that match the pattern", NULL},
    {"TOJSON", open_without_options, to_json,
     "keeps JSON objects unchanged, and wraps other lines as {\"data\": LINE}", NULL},
    {"ADDSOURCE", open_without_options, add_source,
     "adds the host name and file name, as \"source\"", NULL},
    {"ADDCONTAINER", container_open, add_container,
     "adds the namespace, pod, container, output stream and time, as \"container\"", NULL},
    {"ADDEC2METADATA", NULL, NULL, NULL,
     "the EC2 instance metadata service is not supported: use ADDSOURCE or ADDMETADATA"},
    {"USINGPLUGGIN", NULL, NULL, NULL,
     "Java plugins are not supported: use the other options, or convert the records after reading "
     "them from the stream"},
};

bool step_open(struct convert_step *s, const json_t *option, struct convert_error *e)
{
    const char *name = json_string_value(json_object_get(option, "optionName"));
    *s = (struct convert_step){0};
    for (size_t i = 0; i < ARRAY_LEN(kinds) && name != NULL && s->kind == NULL; i++) {
        s->kind = strcmp(kinds[i].name, name) == 0 ? &kinds[i] : NULL;
    }
    if (s->kind == NULL) {
        size_t n = (size_t)snprintf(e->err, sizeof e->err, "expected an optionName, one of");
        for (size_t i = 0; i < ARRAY_LEN(kinds) && n < sizeof e->err; i++) {
            if (kinds[i].text != NULL) {
                n += (size_t)snprintf(e->err + n, sizeof e->err - n, " %s", kinds[i].name);
            }
        }
        e->name = name != NULL ? "optionName" : NULL;
        return false;
    }
    return s->kind->text != NULL ? s->kind->open(s, option, e)
                                 : option_error(e, "optionName", s->kind->unsupported);
}

void step_close(struct convert_step *s)
{
    pattern_close(s->pattern);
    csv_close(&s->csv);
    for (size_t i = 0; s->names != NULL && i < s->n_names; i++) {
        strbuf_free(&s->names[i]);
    }
    for (size_t i = 0; s->values != NULL && i < s->n_names; i++) {
        strbuf_free(&s->values[i].text);
    }
    if (s->letters != (locale_t)0) {
        freelocale(s->letters);
    }
    free(s->values);
    free(s->plain_names);
    free(s->names);
    free(s->metadata);
}

enum convert_result step_run(struct convert_step *s, const struct record_origin *from,
                             const char *p, size_t n, struct strbuf *out)
{
    return s->kind->run(s, from, p, n, out);
}

void step_explain(const struct convert_step *s, struct strbuf *out)
{
    strbuf_printf(out, "%s %s", s->kind->name, s->kind->text);
    if (s->format != NULL) {
        strbuf_printf(out, " (%s)", s->format->name);
    }
}

bool step_is_known_key(const char *name)
{
    static const char *const names[] = {
        "optionName", "customFieldNames", "jsonFormat", "matchPattern", "parseOptions",
        "delimiter",  "logFormat",        "timestamp",  "metadata",     "metadataTTL"};
    return str_in_list(name, names, ARRAY_LEN(names));
}
