/* registry.c: see registry.h.
 *
 * A record fails only on the registry's own statement that it lacks the schema: status 404 with one
 * of its error codes. A proxy or a wrong path also produces 404, but not those codes. */
#include "client/worker/schemas/registry.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/formats/formats.h"
#include "client/remote/http.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/error.h"
#include "proto/jobs/destination.h"
#include "proto/sigv4.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

enum {
    TIMEOUT_MS = 10000,
    SCHEMA_BYTES_MAX = 2 << 20, /* with its references */
    RESPONSE_BYTES_MAX = 4 * SCHEMA_BYTES_MAX,
    SUBJECT_BYTES_MAX = 1024,
    PATH_SIZE = 3 * SUBJECT_BYTES_MAX + 64,
    SUBJECT_NOT_FOUND = 40401,
    VERSION_NOT_FOUND = 40402,
    SCHEMA_NOT_FOUND = 40403
};
_Static_assert(SCHEMA_BYTES_MAX + (64 << 10) <= RECORD_FORMATS_RESULT_BYTES, "a schema fits");

struct registry_session {
    struct remote *remote;
    const atomic_bool *cancel;
    Sluice__Schema *schema;
    json_t *visited; /* the references that are fetched or being fetched */
    size_t bytes;
    int error_code; /* the registry's own in the last response with status 404, or 0 */
    char reason[ERR_MAX];
};

static bool session_open(struct registry_session *s, const Sluice__Connection *c)
{
    struct remote_options o = sink_remote_options(c);
    struct strbuf bearer = {0};
    if (strcmp(c->auth, REGISTRY_AUTH_BEARER) == 0) {
        strbuf_printf(&bearer, "Bearer %s", c->secret);
        o.authorization = bearer.data;
        o.user = o.secret = NULL;
    }
    o.timeout_ms = TIMEOUT_MS;
    const char *problem = "the secret contains a line break";
    bool ok = strpbrk(c->secret, "\r\n") == NULL && remote_open(&o, &s->remote, &problem) == 0;
    str_free_secret(bearer.data);
    return ok || err_fail(s->reason, "%s", problem);
}

static void session_close(struct registry_session *s)
{
    remote_close(s->remote);
    json_decref(s->visited);
    sluice__schema__free_unpacked(s->schema, NULL);
}

/* The body is not quoted, because servers repeat the request's credentials in it. */
static void explain_status(int status, char reason[ERR_MAX])
{
    const char *advice = status == 401   ? ": check the connection's user and secret"
                         : status == 403 ? ": its user may not read schemas"
                         : status == 404 ? " without a registry's error code: check the address"
                         : status >= 300 && status < 400 ? ": redirects are not followed"
                         : status == 200                 ? ", but not a registry's JSON"
                                                         : "";
    err_set(reason, "the server responded with HTTP status %d%s", status, advice);
}

/* Sets *out to the response's JSON, which the caller releases. */
static enum schema_result request_json(struct registry_session *s, const char *path,
                                       const char *query, json_t **out)
{
    static const struct remote_header accept = {
        "Accept", "application/vnd.schemaregistry.v1+json, application/json"};
    const struct remote_request request = {.method = "GET",
                                           .path = path,
                                           .query = query,
                                           .headers = &accept,
                                           .n_headers = 1,
                                           .response_max = RESPONSE_BYTES_MAX,
                                           .cancel = s->cancel};
    struct remote_response response;
    int code = remote_call(s->remote, &request, &response);
    json_t *body = code == 0 ? json_loadb((char *)response.body, response.body_len, 0, NULL) : NULL;
    bool ok = response.status == 200 && body != NULL;
    s->error_code =
        response.status == 404 ? (int)json_integer_value(json_object_get(body, "error_code")) : 0;
    if (code != 0) {
        err_set(s->reason, "%s", response.error);
    } else if (!ok) {
        explain_status(response.status, s->reason);
    }
    remote_response_free(&response);
    if (!ok) {
        json_decref(body);
    }
    *out = ok ? body : NULL;
    return ok ? SCHEMA_FOUND : SCHEMA_UNAVAILABLE;
}

static bool reports_missing(const struct registry_session *s)
{
    return s->error_code >= SUBJECT_NOT_FOUND && s->error_code <= SCHEMA_NOT_FOUND;
}

static const char *get_string(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

/* Requests a schema or a version of a subject, and counts its size. */
static enum schema_result request_schema(struct registry_session *s, const char *path,
                                         const char *query, json_t **out)
{
    enum schema_result result = request_json(s, path, query, out);
    if (result != SCHEMA_FOUND) {
        return result;
    }
    const char *text = get_string(*out, "schema");
    if (text == NULL) {
        explain_status(200, s->reason);
        return SCHEMA_UNAVAILABLE;
    }
    s->bytes += strlen(text);
    return s->bytes <= SCHEMA_BYTES_MAX
               ? SCHEMA_FOUND
               : err_code(SCHEMA_UNKNOWN, s->reason, "with its references it exceeds %d MiB",
                          SCHEMA_BYTES_MAX >> 20);
}

/* The subject must have at most SUBJECT_BYTES_MAX bytes. */
static void format_version_path(const char *subject, const char *version, char path[PATH_SIZE])
{
    size_t n = (size_t)snprintf(path, PATH_SIZE, "/subjects/");
    n += sigv4_encode(path + n, subject, strlen(subject), false);
    snprintf(path + n, PATH_SIZE - n, "/versions/%s", version);
}

static void append_reference(Sluice__Schema *schema, const char *name, const char *text)
{
    Sluice__SchemaReference *r = xmalloc(sizeof *r);
    sluice__schema_reference__init(r);
    r->name = xstrdup(name);
    r->text = xstrdup(text);
    schema->references =
        xrealloc(schema->references, (schema->n_references + 1) * sizeof *schema->references);
    schema->references[schema->n_references++] = r;
}

static enum schema_result fetch_references(struct registry_session *s, const json_t *parent);

static enum schema_result fetch_reference(struct registry_session *s, const json_t *reference)
{
    const char *name = get_string(reference, "name"), *subject = get_string(reference, "subject");
    const json_t *number = json_object_get(reference, "version");
    if (name == NULL || subject == NULL || !json_is_integer(number)) {
        explain_status(200, s->reason);
        return SCHEMA_UNAVAILABLE;
    }
    if (strlen(name) > SUBJECT_BYTES_MAX || strlen(subject) > SUBJECT_BYTES_MAX) {
        return err_code(SCHEMA_UNKNOWN, s->reason, "the name of a reference exceeds %d bytes",
                        SUBJECT_BYTES_MAX);
    }
    char version[24], path[PATH_SIZE], key[PATH_SIZE + SUBJECT_BYTES_MAX + 1];
    snprintf(version, sizeof version, "%lld", (long long)json_integer_value(number));
    format_version_path(subject, version, path);
    snprintf(key, sizeof key, "%s %s", path, name);
    if (json_object_get(s->visited, key) != NULL) {
        return SCHEMA_FOUND;
    }
    if (json_object_size(s->visited) == FORMAT_REFERENCES_MAX) {
        return err_code(SCHEMA_UNKNOWN, s->reason, "it has more than %d references",
                        FORMAT_REFERENCES_MAX);
    }
    json_object_set_new(s->visited, key, json_true());
    s->bytes += strlen(name);
    json_t *body;
    /* Records outlive the soft deletion of their schemas. */
    enum schema_result result = request_schema(s, path, "deleted=true", &body);
    if (reports_missing(s)) {
        err_set(s->reason, "it refers to version %s of subject %.200s, which is missing", version,
                subject);
    }
    result = result == SCHEMA_FOUND ? fetch_references(s, body) : result;
    if (result == SCHEMA_FOUND) {
        append_reference(s->schema, name, get_string(body, "schema"));
    }
    json_decref(body);
    return result;
}

static enum schema_result fetch_references(struct registry_session *s, const json_t *parent)
{
    const json_t *list = json_object_get(parent, "references");
    enum schema_result result = SCHEMA_FOUND;
    for (size_t i = 0; i < json_array_size(list) && result == SCHEMA_FOUND; i++) {
        result = fetch_reference(s, json_array_get(list, i));
    }
    return result;
}

static enum schema_result fetch_root(struct registry_session *s, const struct registry_lookup *l)
{
    char path[PATH_SIZE];
    if (l->subject != NULL) {
        sluice_assert(strlen(l->subject) <= SUBJECT_BYTES_MAX);
        format_version_path(l->subject, "latest", path);
    } else if (l->id > INT32_MAX) { /* a registry would respond as a proxy does */
        return err_code(SCHEMA_UNKNOWN, s->reason, "no registry has such a large id");
    } else {
        snprintf(path, sizeof path, "/schemas/ids/%u", l->id);
    }
    json_t *body;
    enum schema_result result = request_schema(s, path, NULL, &body);
    if (l->subject != NULL ? reports_missing(s) : s->error_code == SCHEMA_NOT_FOUND) {
        result = err_code(SCHEMA_UNKNOWN, s->reason, "it is not registered");
    }
    if (result == SCHEMA_FOUND) {
        const char *type = get_string(body, "schemaType");
        s->schema = xmalloc(sizeof *s->schema);
        sluice__schema__init(s->schema);
        s->schema->id =
            l->subject != NULL ? (uint32_t)json_integer_value(json_object_get(body, "id")) : l->id;
        s->schema->type = xstrdup(type == NULL ? "AVRO" : strlen(type) <= 64 ? type : "");
        s->schema->text = xstrdup(get_string(body, "schema"));
        s->visited = json_object();
        result = fetch_references(s, body);
    }
    json_decref(body);
    return result;
}

enum schema_result registry_fetch(const struct registry_lookup *lookup, Sluice__Schema **out,
                                  char err[ERR_MAX])
{
    struct registry_session s = {.cancel = lookup->cancel};
    enum schema_result result =
        session_open(&s, lookup->connection) ? fetch_root(&s, lookup) : SCHEMA_UNAVAILABLE;
    if (result == SCHEMA_FOUND) {
        *out = s.schema;
        s.schema = NULL;
    } else {
        char id[16];
        snprintf(id, sizeof id, "%u", lookup->id);
        err_set(err, "%s %s %s %s registry '%s': %s",
                result == SCHEMA_UNKNOWN ? "cannot use" : "cannot fetch",
                lookup->subject != NULL ? "subject" : "schema",
                lookup->subject != NULL ? lookup->subject : id,
                result == SCHEMA_UNKNOWN ? "of" : "from", lookup->connection->name, s.reason);
        utf8_replace_invalid(err, strlen(err));
        utf8_tame(err, strlen(err), "");
    }
    session_close(&s);
    return result;
}

/* Requests an id, as jobs do: listing subjects needs other permissions, and can be large. */
bool registry_test(const Sluice__Connection *connection, const atomic_bool *cancel,
                   char message[ERR_MAX])
{
    struct registry_session s = {.cancel = cancel};
    json_t *body = NULL;
    bool passed = session_open(&s, connection) &&
                  (request_schema(&s, "/schemas/ids/1", NULL, &body) != SCHEMA_UNAVAILABLE ||
                   s.error_code == SCHEMA_NOT_FOUND);
    err_set(message, "%s", passed ? "the registry responds to requests for schemas" : s.reason);
    json_decref(body);
    session_close(&s);
    return passed;
}
