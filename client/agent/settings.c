#include "client/agent/settings.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/convert.h"
#include "client/agent/logfile.h"
#include "client/agent/settings_list.h"
#include "client/agent/steps.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "proto/util/str.h"

struct settings_parser {
    struct agent_settings *s;
    const char *name; /* name of the configuration file, for messages */
    struct settings_warnings *warnings;
    char **err;
};

void settings_warn(struct settings_warnings *warnings, const char *format, ...)
{
    va_list args;
    char *text = NULL;
    va_start(args, format);
    int n = vasprintf(&text, format, args);
    va_end(args);
    if (n >= 0) {
        warnings->v = xrealloc(warnings->v, (warnings->n + 1) * sizeof *warnings->v);
        warnings->v[warnings->n++] = text;
    }
}

void settings_warnings_free(struct settings_warnings *warnings)
{
    str_free_list(warnings->v, warnings->n);
    *warnings = (struct settings_warnings){0};
}

/* Sets the parser's error message, prefixed with the file name and the line and key of `at`.
 * Returns false. */
static bool fail_at(const struct settings_parser *r, const struct json_file_path *at,
                    const char *format, ...) __attribute__((format(printf, 3, 4)));
static bool fail_at(const struct settings_parser *r, const struct json_file_path *at,
                    const char *format, ...)
{
    va_list args;
    char text[600];
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (asprintf(r->err, "%s:%u: %s%s%s", r->name, json_file_line(&r->s->file, at),
                 at != NULL && at->key != NULL ? at->key : "",
                 at != NULL && at->key != NULL ? ": " : "", text) < 0) {
        memory_exhausted(NULL, sizeof text);
    }
    return false;
}

/* ---- single values ---- */

/* Parses an integer, which may be quoted as the Kinesis Agent allows, and checks its range. Returns
 * false on error. */
static bool read_number(const struct settings_parser *r, const struct json_file_path *at,
                        const json_t *v, const struct agent_setting *k, long *out)
{
    const char *text = json_string_value(v);
    char *end = NULL;
    if (json_is_integer(v)) {
        *out = (long)json_integer_value(v);
    } else if (text != NULL) {
        *out = strtol(text, &end, 10);
    }
    if ((!json_is_integer(v) && (end == NULL || end == text || *end != '\0')) || *out < k->min ||
        *out > k->max) {
        return fail_at(r, at, "expected a number from %ld to %ld", k->min, k->max);
    }
    return true;
}

static bool read_word(const struct settings_parser *r, const struct json_file_path *at,
                      const json_t *v, const struct agent_setting *k, bool *out)
{
    const char *text = json_string_value(v);
    *out = text != NULL && strcmp(text, k->words[1]) == 0;
    return *out || (text != NULL && strcmp(text, k->words[0]) == 0) ||
           fail_at(r, at, "expected \"%s\" or \"%s\"", k->words[0], k->words[1]);
}

static bool read_value(const struct settings_parser *r, const struct json_file_path *at,
                       const json_t *v, const struct agent_setting *k, void *into)
{
    void *out = (char *)into + k->offset;
    if (json_is_null(v)) {
        return true;
    }
    switch (k->type) {
    case SETTING_NUMBER:
        return read_number(r, at, v, k, out);
    case SETTING_WORD:
        return read_word(r, at, v, k, out);
    case SETTING_TEXT:
        if (!json_is_string(v)) {
            return fail_at(r, at, "expected a quoted string");
        }
        free(*(char **)out);
        *(char **)out = json_string_length(v) > 0 ? xstrdup(json_string_value(v)) : NULL;
        return true;
    case SETTING_OTHER: /* parsed separately */
    case SETTING_IGNORED:
        return true;
    case SETTING_UNSUPPORTED:
    default:
        settings_warn(r->warnings, "%s:%u: %s has no effect: %s", r->name,
                      json_file_line(&r->s->file, at), k->name, k->text);
        return true;
    }
}

/* Parses the members of `object` that `list` describes into the struct `into`, and warns about the
 * others. Returns false on error. */
static bool read_object(const struct settings_parser *r, const struct json_file_path *parent,
                        json_t *object, const struct agent_setting *list, void *into)
{
    const char *key;
    json_t *v;
    for (const struct agent_setting *k = list; k->name != NULL; k++) {
        if (k->type == SETTING_NUMBER) {
            *(long *)((char *)into + k->offset) = k->default_value;
        }
    }
    json_object_foreach(object, key, v)
    {
        const struct json_file_path at = {.parent = parent, .key = key};
        const struct agent_setting *k = list;
        while (k->name != NULL && strcmp(k->name, key) != 0) {
            k++;
        }
        if (k->name == NULL) {
            const char *near = setting_suggest(list, key);
            settings_warn(r->warnings, "%s:%u: unknown setting '%s' has no effect%s%s%s", r->name,
                          json_file_line(&r->s->file, &at), key,
                          near != NULL ? "; did you mean '" : "", near != NULL ? near : "",
                          near != NULL ? "'?" : "");
        } else if (!read_value(r, &at, v, k, into)) {
            return false;
        }
    }
    return true;
}

/* ---- file patterns ---- */

struct pattern_list { /* filePattern or excludePattern of a flow */
    char ***v;
    size_t *n;
    bool excludes;
};

/* Adds a file pattern to the list, expanding braces: a{b,c}d becomes abd and acd. Returns false if
 * PATTERNS_MAX is exceeded. */
static bool add_pattern(const struct pattern_list *list, const char *pattern)
{
    const char *open = strchr(pattern, '{'), *end = open;
    unsigned depth = 0;
    for (; end != NULL && *end != '\0'; end++) {
        depth += *end == '{';
        depth -= *end == '}';
        if (depth == 0) {
            break;
        }
    }
    if (end == NULL || *end == '\0') {
        if (*list->n == PATTERNS_MAX) {
            return false;
        }
        *list->v = xrealloc(*list->v, (*list->n + 1) * sizeof **list->v);
        (*list->v)[(*list->n)++] = xstrdup(pattern);
        return true;
    }
    for (const char *from = open + 1, *p = from; p <= end; p++) {
        depth += *p == '{';
        depth -= *p == '}' && p < end;
        if (depth == 0 && (*p == ',' || p == end)) {
            char *one = NULL;
            if (asprintf(&one, "%.*s%.*s%s", (int)(open - pattern), pattern, (int)(p - from), from,
                         end + 1) < 0) {
                memory_exhausted(NULL, strlen(pattern));
            }
            bool added = add_pattern(list, one);
            free(one);
            if (!added) {
                return false;
            }
            from = p + 1;
        }
    }
    return true;
}

/* Warns about a pattern that does not mean what its author probably expects. */
static void check_pattern(const struct settings_parser *r, const struct json_file_path *at,
                          const char *text, bool excludes)
{
    const char *problem =
        !excludes && is_compressed(text)
            ? "compressed files are read only as rotations of a log; match the log"
            : NULL;
    for (const char *p = text; (p = strstr(p, "**")) != NULL; p += 2) {
        if (p == text || p[-1] != '/' || (p[2] != '/' && p[2] != '\0')) {
            problem = "** matches directories only between slashes, as in /var/log/**/*.log";
        }
    }
    if (problem != NULL) {
        settings_warn(r->warnings, "%s:%u: %s: %s", r->name, json_file_line(&r->s->file, at), text,
                      problem);
    }
}

static bool read_pattern(const struct settings_parser *r, const struct json_file_path *at,
                         const json_t *v, const struct pattern_list *list)
{
    const char *text = json_string_value(v);
    bool is_path = text != NULL && text[0] == '/' && text[strlen(text) - 1] != '/';
    if (!is_path && !list->excludes) {
        return fail_at(r, at, "expected an absolute path, such as \"/var/log/app/*.log\"");
    }
    if (!is_path && (text == NULL || text[0] == '\0' || strchr(text, '/') != NULL)) {
        return fail_at(
            r, at,
            "expected a file name such as \"*.tmp\", or an absolute path such as \"/**/debug/*\"");
    }
    check_pattern(r, at, text, list->excludes);
    return add_pattern(list, text) ||
           fail_at(r, at, "it expands to more than %d patterns", PATTERNS_MAX);
}

static bool read_pattern_list(const struct settings_parser *r, const struct json_file_path *at,
                              const json_t *v, const struct pattern_list *list)
{
    size_t i;
    const json_t *one;
    if (!json_is_array(v)) {
        return read_pattern(r, at, v, list);
    }
    json_array_foreach(v, i, one)
    {
        if (!read_pattern(r, &(struct json_file_path){.parent = at, .index = i}, one, list)) {
            return false;
        }
    }
    return *list->n > 0 || list->excludes || fail_at(r, at, "the list is empty");
}

static bool read_patterns(const struct settings_parser *r, const struct json_file_path *flow,
                          const json_t *o, struct flow_settings *f)
{
    const struct json_file_path files_at = {.parent = flow, .key = "filePattern"},
                                excludes_at = {.parent = flow, .key = "excludePattern"};
    const json_t *files = json_object_get(o, files_at.key),
                 *excludes = json_object_get(o, excludes_at.key);
    if (files == NULL) {
        return fail_at(r, flow, "this flow has no filePattern, which selects its files");
    }
    return read_pattern_list(r, &files_at, files,
                             &(struct pattern_list){&f->patterns, &f->n_patterns, false}) &&
           (excludes == NULL || json_is_null(excludes) ||
            read_pattern_list(r, &excludes_at, excludes,
                              &(struct pattern_list){&f->excludes, &f->n_excludes, true}));
}

/* ---- flows ---- */

static bool read_destination(const struct settings_parser *r, const struct json_file_path *flow,
                             const json_t *o, struct flow_settings *f)
{
    const char *stream = json_string_value(json_object_get(o, "kinesisStream"));
    const char *delivery = json_string_value(json_object_get(o, "deliveryStream"));
    const char *name = stream != NULL ? stream : delivery;
    const struct json_file_path at = {.parent = flow,
                                      .key = stream != NULL ? "kinesisStream" : "deliveryStream"};
    if ((stream != NULL) == (delivery != NULL)) {
        return fail_at(r, flow,
                       "expected either kinesisStream or deliveryStream, with a quoted name");
    }
    size_t len = strlen(name);
    if (len == 0 || len > 127 ||
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-") != len) {
        return fail_at(r, &at, "expected a name of up to 127 letters, digits, '_', '.' and '-'");
    }
    f->stream =
        xstrdup(delivery != NULL ? internal_stream_name(INTERNAL_DIRECT_PUTS, name).text : name);
    return true;
}

static bool read_options(const struct settings_parser *r, const struct json_file_path *flow,
                         json_t *list, struct flow_settings *f)
{
    const struct json_file_path at = {.parent = flow, .key = "dataProcessingOptions"};
    struct convert_error e = {0};
    char host[256] = "";
    size_t i;
    json_t *option, *v;
    const char *key;
    if (list == NULL || json_is_null(list)) {
        return true;
    }
    if (!json_is_array(list)) {
        return fail_at(r, &at, "expected a list, such as [{\"optionName\": \"SINGLELINE\"}]");
    }
    gethostname(host, sizeof host - 1);
    f->options = list;
    f->host = xstrdup(host);
    f->convert = convert_open(list, f->host, &e);
    if (f->convert == NULL) {
        const struct json_file_path one = {.parent = &at, .index = e.option};
        const struct json_file_path name = {.parent = &one, .key = e.name};
        return fail_at(r, e.name != NULL ? &name : &one, "%s", e.err);
    }
    json_array_foreach(list, i, option)
    {
        const struct json_file_path one = {.parent = &at, .index = i};
        json_object_foreach(option, key, v)
        {
            if (!step_is_known_key(key)) {
                settings_warn(r->warnings, "%s:%u: unknown option key '%s' has no effect", r->name,
                              json_file_line(&r->s->file, &(struct json_file_path){&one, key, 0}),
                              key);
            }
        }
    }
    return true;
}

static struct flow_settings *flow_new(struct agent_settings *s)
{
    s->flows = xrealloc(s->flows, (s->n_flows + 1) * sizeof *s->flows);
    struct flow_settings *f = &s->flows[s->n_flows++];
    *f = (struct flow_settings){0};
    return f;
}

static bool check_regex(const struct settings_parser *r, const struct json_file_path *flow,
                        const char *key, const char *pattern)
{
    char err[ERR_MAX];
    struct pattern *p = pattern != NULL ? pattern_open(pattern, PATTERN_ANYWHERE, err) : NULL;
    const struct json_file_path at = {.parent = flow, .key = key};
    if (pattern != NULL && p == NULL) {
        return fail_at(r, &at, "invalid regular expression: %s", err);
    }
    pattern_close(p);
    return true;
}

static bool open_charset(const struct settings_parser *r, const struct json_file_path *flow,
                         struct flow_settings *f)
{
    const struct json_file_path at = {.parent = flow, .key = "charset"};
    char err[ERR_MAX];
    if (f->charset_name == NULL) {
        return true;
    }
    if (f->as_is) {
        return fail_at(r, &at, "the encoding BYTES converts nothing; remove one of the two");
    }
    f->charset = charset_open(f->charset_name, err);
    return f->charset != NULL || fail_at(r, &at, "%s", err);
}

static bool read_container_format(const struct settings_parser *r,
                                  const struct json_file_path *flow, const json_t *o,
                                  struct flow_settings *f)
{
    static const char *const names[] = {[CONTAINER_NONE] = "NONE",
                                        [CONTAINER_AUTO] = "AUTO",
                                        [CONTAINER_CRI] = "CRI",
                                        [CONTAINER_DOCKER] = "DOCKER"};
    const struct json_file_path at = {.parent = flow, .key = "containerFormat"};
    const json_t *v = json_object_get(o, at.key);
    const char *name = v == NULL || json_is_null(v) ? "NONE" : json_string_value(v);
    size_t i = 0;
    while (i < ARRAY_LEN(names) && (name == NULL || strcmp(name, names[i]) != 0)) {
        i++;
    }
    if (i == ARRAY_LEN(names)) {
        return fail_at(r, &at, "expected \"CRI\", \"DOCKER\", \"AUTO\" or \"NONE\"");
    }
    f->container = (enum container_format)i;
    if (f->container != CONTAINER_NONE && (f->header_lines > 0 || f->footer != NULL ||
                                           charset_encoding(f->charset) != ENCODING_BYTES)) {
        return fail_at(
            r, &at,
            "it cannot be combined with skipHeaderLines, fileFooterPattern, UTF-16 or UTF-32");
    }
    return true;
}

static bool read_flow(const struct settings_parser *r, const struct json_file_path *at, json_t *o)
{
    if (!json_is_object(o)) {
        return fail_at(r, at, "expected a flow: {\"filePattern\": ..., \"kinesisStream\": ...}");
    }
    struct flow_settings *f = flow_new(r->s);
    const json_t *age = json_object_get(o, "maxBufferAgeMillis");
    f->age_set = age != NULL && !json_is_null(age);
    bool good = read_object(r, at, o, flow_settings_list, f) && read_patterns(r, at, o, f) &&
                open_charset(r, at, f) && read_container_format(r, at, o, f) &&
                read_destination(r, at, o, f) &&
                check_regex(r, at, "multiLineStartPattern", f->record_start) &&
                check_regex(r, at, "fileFooterPattern", f->footer) &&
                read_options(r, at, json_object_get(o, "dataProcessingOptions"), f);
    if (good && f->terminator != NULL && strlen(f->terminator) > 1000) {
        return fail_at(r, &(struct json_file_path){at, "truncatedRecordTerminator", 0},
                       "expected at most 1000 bytes");
    }
    return good;
}

/* Parses the short form, {"PATTERN": "STREAM", ...}, into one flow per member. Returns false on
 * error. */
static bool read_short_form(const struct settings_parser *r, json_t *files)
{
    const struct json_file_path at = {.key = "files"};
    const char *pattern;
    json_t *v;
    if (!json_is_object(files)) {
        return fail_at(r, &at, "expected {\"/var/log/app/*.log\": \"STREAM\"}");
    }
    json_object_foreach(files, pattern, v)
    {
        const struct json_file_path one = {.parent = &at, .key = pattern};
        json_t *o = json_pack("{s:s, s:O}", "filePattern", pattern, "kinesisStream", v);
        bool good = json_is_string(v) ? read_flow(r, &one, o)
                                      : fail_at(r, &one, "expected the name of a stream");
        json_decref(o);
        if (!good) {
            return false;
        }
        struct flow_settings *f = &r->s->flows[r->s->n_flows - 1];
        /* so that `sluice get` prints the files unchanged */
        f->drop_line_ends = true;
    }
    return true;
}

/* ---- the whole file ---- */

/* Appends the native address for one address or URL of n bytes. The agent uses the native protocol,
 * so the default port of a node's Kinesis API stands for the default native port of that node. */
static void add_endpoint(struct strbuf *all, const char *p, size_t n)
{
    static const char kinesis_port[] = ":4567", native_port[] = ":4570";
    const size_t port_len = sizeof kinesis_port - 1;
    const char *scheme = memmem(p, n, "://", 3), *host = scheme != NULL ? scheme + 3 : p;
    size_t len = strcspn(host, "/, ");
    bool kinesis = len > port_len && memcmp(host + len - port_len, kinesis_port, port_len) == 0;
    if (!kinesis || scheme == NULL) { /* without a scheme, the port may also be a native one */
        strbuf_printf(all, "%s%.*s", all->len > 0 ? "," : "", (int)len, host);
    }
    if (kinesis) {
        strbuf_printf(all, "%s%.*s%s", all->len > 0 ? "," : "", (int)(len - port_len), host,
                      native_port);
    }
}

/* Sets the agent's endpoints from a list of addresses or URLs, which may be NULL. Returns false if
 * it names an AWS host or conflicts with an earlier endpoint setting. */
static bool read_endpoint(const struct settings_parser *r, const char *key, const char *text)
{
    const struct json_file_path at = {.key = key};
    struct strbuf all = {0};
    if (text == NULL) {
        return true;
    }
    if (strstr(text, "amazonaws.com") != NULL) {
        return fail_at(r, &at,
                       "this is an AWS endpoint; expected the addresses of your cluster's nodes, "
                       "such as \"node1:4570,node2:4570\"");
    }
    for (const char *p = text + strspn(text, ", "); *p != '\0'; p += strspn(p, ", ")) {
        size_t n = strcspn(p, ", ");
        add_endpoint(&all, p, n);
        p += n;
    }
    strbuf_add(&all, "", 1);
    if (r->s->endpoints != NULL && strcmp(r->s->endpoints, all.data) != 0) {
        strbuf_free(&all);
        return fail_at(r, &at, "kinesis.endpoint names another cluster: run an agent for each");
    }
    free(r->s->endpoints);
    r->s->endpoints = all.data;
    return true;
}

static bool read_root(const struct settings_parser *r)
{
    struct agent_settings *s = r->s;
    json_t *root = s->file.root, *flows = json_object_get(root, "flows"),
           *files = json_object_get(root, "files"), *flow;
    const struct json_file_path at = {.key = "flows"};
    size_t i;
    if (!json_is_object(root)) {
        return fail_at(r, NULL, "expected {\"flows\": [...]} or {\"files\": {...}}");
    }
    bool good = read_object(r, NULL, root, agent_settings_list, s) &&
                read_endpoint(r, "kinesis.endpoint", s->kinesis) &&
                read_endpoint(r, "firehose.endpoint", s->firehose);
    if (good && flows != NULL && !json_is_array(flows)) {
        return fail_at(r, &at, "expected a list of flows");
    }
    json_array_foreach(flows, i, flow)
    {
        good = good && read_flow(r, &(struct json_file_path){.parent = &at, .index = i}, flow);
    }
    good = good && (files == NULL || read_short_form(r, files));
    if (good && s->n_flows == 0) {
        return fail_at(r, NULL, "nothing to read: the configuration has neither flows nor files");
    }
    if (good && s->n_flows > FLOWS_MAX) {
        return fail_at(r, &at, "too many flows: %zu; the limit is %d", s->n_flows, FLOWS_MAX);
    }
    return good;
}

int settings_read(struct agent_settings *s, const char *name, const char *bytes, size_t n,
                  struct settings_warnings *warnings, char **err)
{
    const struct settings_parser r = {.s = s, .name = name, .warnings = warnings, .err = err};
    char message[ERR_MAX];
    unsigned line;
    *s = (struct agent_settings){0};
    *err = NULL;
    if (json_file_read(&s->file, bytes, n, message, &line) != 0) {
        int made = line > 0 ? asprintf(err, "%s:%u: %s", name, line, message)
                            : asprintf(err, "%s: %s", name, message);
        if (made < 0) {
            memory_exhausted(NULL, sizeof message);
        }
        return -1;
    }
    return read_root(&r) ? 0 : -1;
}

void settings_free(struct agent_settings *s)
{
    for (size_t i = 0; i < s->n_flows; i++) {
        struct flow_settings *f = &s->flows[i];
        for (size_t k = 0; k < f->n_patterns; k++) {
            free(f->patterns[k]);
        }
        for (size_t k = 0; k < f->n_excludes; k++) {
            free(f->excludes[k]);
        }
        convert_close(f->convert);
        charset_close(f->charset);
        free(f->charset_name);
        free(f->excludes);
        free(f->patterns);
        free(f->stream);
        free(f->record_start);
        free(f->footer);
        free(f->terminator);
        free(f->host);
    }
    free(s->flows);
    free(s->endpoints);
    free(s->kinesis);
    free(s->firehose);
    free(s->access_key);
    free(s->secret_key);
    free(s->checkpoint_file);
    free(s->metrics_file);
    json_file_free(&s->file);
    *s = (struct agent_settings){0};
}
