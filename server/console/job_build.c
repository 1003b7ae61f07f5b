/* The call `job_build`: applies options, written as on the command line, to the settings of a job
 * or a connection. It uses the parsers of proto/jobs, so forms and commands build the same
 * settings. It neither reads nor changes the cluster; the caller sends the result in a change.
 *
 *   "kind"      "delivery", "function", "mapping", "query" or "connection"
 *   "update"    true for the options of `update`, false for those of `create`
 *   "base"      the JobInfo or Connection to start from; default: an empty one
 *   "options"   {"every": ["90s"], ...}. A flag has the value "", an option that names a file has
 *               the file's contents, and a time is in milliseconds since 1970. An empty list
 *               restores the option's default */
#include "server/console/job_build.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/connection.h"
#include "proto/error.h"
#include "proto/jobs/destination.h"
#include "server/console/console_impl.h"
#include "client/common/message_json.h"

#define TLS(name) SLUICE__CONNECTION__TLS__##name

enum {
    VALUE_BYTES_MAX = 24 << 10,
    VALUES_MAX = 64,             /* of a repeated option */
    CONNECTION_BYTES = 64 << 10, /* more than a valid connection has */
    CLOCK_SKEW_MS = 300000       /* a start position may be this far in the future */
};

struct job_build {
    json_t *options;
    uint64_t now_ms;
    bool creating;
    char *err; /* ERR_MAX bytes */
};

/* ---- the source of option values ---- */

static const char *next_value(void *arg, const char *name, unsigned *cursor)
{
    const struct job_build *b = arg;
    return json_string_value(json_array_get(json_object_get(b->options, name), (*cursor)++));
}

static char *copy_file_contents(void *arg, const char *contents, unsigned kib)
{
    struct job_build *b = arg;
    if (strlen(contents) > (size_t)kib << 10) {
        err_set(b->err, "the file is larger than %u KiB", kib);
        return NULL;
    }
    return xstrdup(contents);
}

static bool parse_time(void *arg, const char *name, const char *text, uint64_t *ms)
{
    struct job_build *b = arg;
    if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0') {
        return err_fail(b->err, "--%s: expected oldest, latest or milliseconds since 1970", name);
    }
    *ms = strtoull(text, NULL, 10);
    return *ms <= b->now_ms + CLOCK_SKEW_MS ||
           err_fail(b->err, "--%s: the time is in the future", name);
}

/* The warning is about an option of another destination, which check_option_names() refuses. */
static void ignore_warning(void *arg, const char *message)
{
    (void)arg;
    (void)message;
}

static struct job_option_input make_input(struct job_build *b)
{
    return (struct job_option_input){b, next_value, copy_file_contents, parse_time, ignore_warning};
}

/* ---- validating the request ---- */

static bool check_option_values(struct job_build *b)
{
    if (b->options != NULL && !json_is_object(b->options)) {
        return err_fail(b->err, "'options' must be an object");
    }
    for (void *at = json_object_iter(b->options); at != NULL;
         at = json_object_iter_next(b->options, at)) {
        const json_t *values = json_object_iter_value(at);
        bool valid = json_is_array(values) && json_array_size(values) <= VALUES_MAX;
        for (size_t i = 0; valid && i < json_array_size(values); i++) {
            const json_t *value = json_array_get(values, i);
            valid = json_is_string(value) && json_string_length(value) <= VALUE_BYTES_MAX;
        }
        if (!valid) {
            return err_fail(b->err, "--%.100s: expected a list of up to %d strings of up to %d KiB",
                            json_object_iter_key(at), VALUES_MAX, VALUE_BYTES_MAX >> 10);
        }
    }
    return true;
}

/* Refuses options that would have no effect. `more` may be NULL. */
static bool check_option_names(struct job_build *b, const struct job_option *options,
                               const struct job_option *more)
{
    for (void *at = json_object_iter(b->options); at != NULL;
         at = json_object_iter_next(b->options, at)) {
        const char *name = json_object_iter_key(at);
        const struct job_option *o = job_option_find(options, name);
        o = o == NULL && more != NULL ? job_option_find(more, name) : o;
        if (o == NULL || !job_option_is_flag(o, b->creating) ||
            (o->type->parse == NULL && strcmp(o->field, "tls") != 0)) {
            return err_fail(b->err, "--%.100s is not an option of this request", name);
        }
    }
    return true;
}

/* Returns the request's "base" as a message, or NULL if it is invalid. The limit on its size also
 * limits the time that validation takes. */
static void *read_base(struct job_build *b, json_t *base, const ProtobufCMessageDescriptor *type,
                       size_t size_max)
{
    if (base == NULL || json_is_null(base)) {
        return job_message_create(type);
    }
    ProtobufCMessage *m = message_from_json(type, base, b->err);
    if (m != NULL && protobuf_c_message_get_packed_size(m) > size_max) {
        err_set(b->err, "the settings are larger than %zu KiB", size_max >> 10);
        protobuf_c_message_free_unpacked(m, NULL);
        return NULL;
    }
    return m;
}

/* ---- restoring defaults ---- */

static void note_value(void *is_set, const struct job_option *o, const char *value, bool is_default)
{
    (void)o;
    (void)value;
    *(bool *)is_set |= !is_default;
}

static bool option_is_set(const struct job_option *o, const ProtobufCMessage *root)
{
    const struct job_option alone[] = {*o, {0}};
    bool is_set = false;
    job_options_visit(alone, root, note_value, &is_set);
    return is_set;
}

static void zero_field(struct job_field f)
{
    if (f.descriptor->label == PROTOBUF_C_LABEL_REPEATED ||
        f.descriptor->type == PROTOBUF_C_TYPE_MESSAGE) {
        job_field_clear(f);
    } else if (f.descriptor->type == PROTOBUF_C_TYPE_STRING) {
        job_field_set_string(f, "");
    } else {
        job_field_set_number(f, 0);
    }
}

/* Zeroing the field is not enough for an option that has several fields, or for which 0 is a value.
 * Such an option has a word that removes it, and its parser updates all of those fields. */
static bool restore_default(struct job_build *b, const struct job_option *o, ProtobufCMessage *root)
{
    const char *const words[] = {"", "none", o->default_text};
    const struct job_option_input input = make_input(b);
    if (o->members == NULL && option_is_set(o, root)) {
        zero_field(job_field_open(root, o->field));
    }
    for (size_t i = 0; i < ARRAY_LEN(words) && words[i] != NULL && option_is_set(o, root); i++) {
        o->type->parse(&(struct job_option_value){.option = o,
                                                  .input = &input,
                                                  .root = root,
                                                  .field = job_field_open(root, o->field),
                                                  .text = words[i],
                                                  .first = true,
                                                  .err = b->err});
    }
    return !option_is_set(o, root) ||
           err_fail(b->err, "--%s cannot be removed: enter a value", o->name);
}

static bool restore_defaults(struct job_build *b, const struct job_option *options,
                             ProtobufCMessage *root)
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        const json_t *values = json_object_get(b->options, o->name);
        if (values == NULL || json_array_size(values) > 0 || o->type->parse == NULL) {
            continue;
        }
        if ((o->flags & JOB_OPTION_REQUIRED) != 0) {
            return err_fail(b->err, "--%s is required", o->name);
        }
        if (job_option_is_flag(o, b->creating) && !restore_default(b, o, root)) {
            return false;
        }
    }
    return true;
}

/* ---- jobs and connections ---- */

static bool build_job(struct job_build *b, const struct job_descriptor *d, Sluice__JobInfo *job)
{
    const struct job_option_input input = make_input(b);
    job->kind = d->kind;
    const struct job_destination *to = job_get_destination(job);
    if (!restore_defaults(b, d->options, &job->base) ||
        (to != NULL && !restore_defaults(b, to->options, &job->base)) ||
        !job_apply_options(job, b->creating, &input, b->err)) {
        return false;
    }
    to = job_get_destination(job);
    /* A query is incomplete until it is planned, so the controller validates it. */
    return check_option_names(b, d->options, to != NULL ? to->options : NULL) &&
           (d->kind == SLUICE__JOB_KIND__QUERY || job_ok(job, b->err));
}

/* Without --verify or --no-verify, the controller decides by the stored connection. */
static bool apply_tls_options(struct job_build *b, Sluice__Connection *c, bool had_warning)
{
    const struct job_option_input input = make_input(b);
    bool verify = job_option_get_input(&input, "verify") != NULL;
    bool no_verify = job_option_get_input(&input, "no-verify") != NULL;
    if (no_verify && (verify || job_option_get_input(&input, "ca") != NULL)) {
        return err_fail(b->err, "--ca and --verify have no effect if the server is not verified");
    }
    c->tls = no_verify ? TLS(NO_VERIFY) : verify ? TLS(VERIFY) : TLS(UNSET);
    if (no_verify) {
        job_string_set(&c->ca, "", 0);
    }
    bool needs_tls = no_verify || (verify && !had_warning); /* --verify also resolves warnings */
    return !needs_tls || connection_get_security(c) >= CONNECTION_UNVERIFIED ||
           err_fail(b->err, "--verify applies only to an address that requires TLS: https://HOST "
                            "or HOST:PORT/DATABASE?sslmode=require");
}

static bool build_connection(struct job_build *b, Sluice__Connection *c)
{
    const struct job_option_input input = make_input(b);
    bool had_warning = c->warning[0] != '\0';
    job_string_set(&c->warning, "", 0);
    c->tls_by_default |= b->creating;
    return check_option_names(b, connection_options, NULL) &&
           restore_defaults(b, connection_options, &c->base) &&
           job_options_apply(connection_options, b->creating, &input, &c->base, b->err) &&
           connection_ok(c, b->err) && apply_tls_options(b, c, had_warning);
}

static const struct job_descriptor *find_descriptor(const char *noun)
{
    for (int kind = 1; kind <= JOB_KIND_COUNT; kind++) {
        if (strcmp(job_descriptor_find(kind)->noun, noun) == 0) {
            return job_descriptor_find(kind);
        }
    }
    return NULL;
}

json_t *job_build_settings(json_t *request, uint64_t now_ms, char err[ERR_MAX])
{
    static const struct console_member members[] = {{"kind", CONSOLE_TEXT, 0, 0},
                                                    {"update", CONSOLE_BOOL, 0, 0},
                                                    {"base", CONSOLE_ANY, 0, 0},
                                                    {"options", CONSOLE_ANY, 0, 0}};
    if (!console_check_object(request, members, ARRAY_LEN(members), err)) {
        return NULL;
    }
    struct job_build b = {.options = json_object_get(request, "options"),
                          .now_ms = now_ms,
                          .creating = !json_is_true(json_object_get(request, "update")),
                          .err = err};
    json_t *base = json_object_get(request, "base");
    const char *kind = json_string_value(json_object_get(request, "kind"));
    const struct job_descriptor *d = kind != NULL ? find_descriptor(kind) : NULL;
    void *settings = NULL;
    bool ok = check_option_values(&b);
    if (ok && d != NULL) {
        /* job_list adds the name, the account and the state to what is stored */
        settings = read_base(&b, base, &sluice__job_info__descriptor, 2 * d->size_max);
        ok = settings != NULL && build_job(&b, d, settings);
    } else if (ok && kind != NULL && strcmp(kind, "connection") == 0) {
        settings = read_base(&b, base, &sluice__connection__descriptor, CONNECTION_BYTES);
        ok = settings != NULL && build_connection(&b, settings);
    } else if (ok) {
        ok = err_fail(err, "'kind' must be delivery, function, mapping, query or connection");
    }
    json_t *response =
        ok ? json_pack("{s:o}", d != NULL ? "job" : "connection", message_to_json(settings)) : NULL;
    protobuf_c_message_free_unpacked(settings, NULL);
    return response;
}

void job_build_request(struct console_call *k)
{
    char err[ERR_MAX];
    json_t *response = job_build_settings(k->input, env_wall_ms(k->console->lane->env), err);
    if (response != NULL) {
        console_reply(k, response);
    } else {
        console_fail(k, SLUICE_E_INVALID, err, NULL);
    }
}

/* Settings that were read from the API have every member, and already the right value. */
static void note_format(const json_t *json, Sluice__DeliveryObjects *o)
{
    if (o != NULL && json_object_get(json, "format_stated") == NULL) {
        const json_t *format = json_object_get(json, "format");
        o->format_stated = format != NULL && !json_is_null(format);
    }
}

void job_build_note_formats(const json_t *request, Sluice__JobChange *change)
{
    const json_t *json = json_object_get(json_object_get(request, "job"), "delivery");
    if (change->job != NULL && change->job->delivery != NULL) {
        note_format(json_object_get(json, "objects"), change->job->delivery->objects);
        note_format(json_object_get(json, "backup"), change->job->delivery->backup);
    }
}
