/* See registries.h and jobs.h. */
#include "server/control/jobs/registries.h"

#include <string.h>

#include "proto/jobs/job_formats.h"
#include "proto/message.h"
#include "server/control/streams/streams.h"
#include "server/state/access_state.h"

#define REGISTRY SLUICE__CONNECTION__KIND__REGISTRY
#define USE "sluice:UseConnection"

/* Returns the named registry, or the default if `name` is empty. */
static const struct access_object *find_registry(const struct cluster_map *map, const char *account,
                                                 const char *name, char err[ERR_MAX])
{
    const struct access_object *o = connection_find(map, account, name, REGISTRY);
    if (o == NULL && name[0] != '\0') {
        err_set(err, "there is no connection %.*s of kind registry", ACCESS_NAME_MAX, name);
    } else if (o == NULL) {
        err_set(err, "there is no default connection of kind registry: add registry=CONNECTION to "
                     "the formats, or run 'sluice connection create NAME --kind registry'");
    }
    return o;
}

int registry_authorize(const struct call *call, const char *account, const char *name,
                       const struct access_object **out, char err[ERR_MAX])
{
    char missing[ERR_MAX];
    *out = find_registry(call->c->map, account, name, missing);
    int code = SLUICE_E_OK;
    Sluice__Connection *c = *out != NULL ? connection_shown(call->c->map, *out, NULL, &code) : NULL;
    const struct rights r = call_rights(call);
    /* The rules are those of jobs. Only a user who could use a connection learns that it is
     * missing. */
    if (c != NULL && c->by_default) {
        code = rights_deny_connection(&r, &call->caller, USE, account, c->name, err);
    } else if (c != NULL || name[0] != '\0') {
        code =
            rights_on_connection(&r, &call->caller, USE, account, c != NULL ? c->name : name, err);
    }
    sluice__connection__free_unpacked(c, NULL);
    return code == SLUICE_E_OK && *out == NULL ? err_code(SLUICE_E_NOT_FOUND, err, "%s", missing)
                                               : code;
}

void lead_formats(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s)
{
    Sluice__StreamUpdate named = *m;
    Sluice__RecordFormats formats = *m->formats;
    named.formats = &formats;
    if (record_formats_use_registry(&formats)) {
        char err[ERR_MAX];
        const struct access_object *registry;
        int code = registry_authorize(call, s->account, formats.connection, &registry, err);
        if (code != SLUICE_E_OK) {
            call_error(call, code, err);
            return;
        }
        formats.connection = (char *)(uintptr_t)registry->name;
    }
    lead_declaration(call, &named, s);
}

/* The copy names its registry, because ids mean other schemas in another default. */
static int copy_source(const struct call *call, const char *account, const char *override,
                       const struct job_source *source, char err[ERR_MAX])
{
    const struct cluster_map *map = call->c->map;
    Sluice__StreamDeclaration *declared =
        stream_declaration_read(cluster_map_stream(map, account, source->stream));
    sluice__record_formats__free_unpacked(*source->formats, NULL);
    bool valid = record_formats_apply(declared != NULL ? declared->formats : NULL, override,
                                      source->formats, err);
    sluice__stream_declaration__free_unpacked(declared, NULL);
    if (!valid) {
        return SLUICE_E_INVALID;
    }
    Sluice__RecordFormats *f = *source->formats;
    if (record_formats_use_registry(f) && f->connection[0] == '\0') {
        const struct access_object *registry = find_registry(map, account, "", err);
        if (registry == NULL) {
            return SLUICE_E_NOT_FOUND;
        }
        f->connection = xstrdup(registry->name); /* the empty string is not allocated */
    }
    return SLUICE_E_OK;
}

int job_formats_copy(const struct call *call, const char *account, Sluice__JobInfo *job,
                     ProtobufCMessage **settings, char err[ERR_MAX])
{
    if (job->delivery == NULL && job->query == NULL) {
        return SLUICE_E_OK;
    }
    ProtobufCMessage **member = job_settings_member(job_get_descriptor(job), job);
    *member = *settings = message_clone(*member);
    for (size_t i = 0; job->query != NULL && i < job->query->n_inputs; i++) {
        job_field_clear(job_field_find(&job->query->inputs[i]->base, "formats")); /* CSV has none */
    }
    int code = SLUICE_E_OK;
    struct job_source source;
    for (size_t i = 0; code == SLUICE_E_OK && job_get_source(job, i, &source); i++) {
        code = copy_source(call, account, job_get_source_format(job), &source, err);
    }
    if (code != SLUICE_E_OK || job_formats_get_feature_level(job) == 0) {
        return code;
    }
    struct job_references registries = {.n = 0};
    if (!job_formats_list_references(job, &registries)) {
        return err_code(SLUICE_E_LIMIT, err, "a query can use at most %d registries",
                        QUERY_REGISTRIES_MAX);
    }
    /* Some settings depend on the formats. */
    return job_ok(job, err) ? SLUICE_E_OK : SLUICE_E_INVALID;
}

const struct map_stream *registry_first_stream(const struct cluster_map *map,
                                               const struct access_object *connection)
{
    if (connection_find(map, connection->account, connection->name, REGISTRY) == NULL) {
        return NULL;
    }
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        bool eligible =
            s->status != STREAM_DELETING && strcmp(s->account, connection->account) == 0;
        Sluice__StreamDeclaration *d = eligible ? stream_declaration_read(s) : NULL;
        bool names = d != NULL && d->formats != NULL &&
                     strcmp(d->formats->connection, connection->name) == 0;
        sluice__stream_declaration__free_unpacked(d, NULL);
        if (names) {
            return s;
        }
    }
    return NULL;
}
