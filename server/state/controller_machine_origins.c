/* Passes the KMS keys of a deleted stream to the tables of the views that have read it. */
#include <stdlib.h>

#include "proto/error.h"
#include "proto/job.h"
#include "proto/jobs/descriptor.h"
#include "proto/unpack.h"
#include "proto/util/array.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_internal.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/map_view.h"

struct origin_change {
    struct map_stream *table;
    struct map_resource configs;
};

/* Returns the table of a view that reads `source`, or NULL if the object is no such view. */
static struct map_stream *find_reading_table(const struct controller_machine *m,
                                             const struct access_object *o,
                                             const struct map_stream *source)
{
    const char *name;
    struct map_stream *table = job_split(o->name, &name) == SLUICE__JOB_KIND__QUERY
                                   ? machine_stream_by_name(m, o->account, name)
                                   : NULL;
    if (!map_stream_is_owned_view(table) || table->status == STREAM_DELETING) {
        return NULL;
    }
    Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
    bool reads = job != NULL && job->query != NULL &&
                 ARRAY_HAS(job->query->inputs, job->query->n_inputs, ->stream, source->name);
    sluice__job_info__free_unpacked(job, NULL);
    return reads ? table : NULL;
}

/* Adds the KMS keys that lock the source's records, including those of its own sources. */
static bool add_source_keys(const struct cluster_map *map, const struct map_stream *source,
                            struct map_resource *configs)
{
    size_t n;
    const struct map_stream **origins = map_view_list_origins(map, source, &n);
    bool fits = true;
    for (size_t i = 0; i < n && fits; i++) {
        char id[37];
        key_id_text(origins[i]->key, id);
        fits =
            map_origins_add(configs, ORIGIN_KEYS, map_stream_config(origins[i], ORIGIN_KEYS)) &&
            (!map_stream_has_kms_key(map, origins[i]) || map_origins_add(configs, ORIGIN_KEYS, id));
    }
    free(origins);
    return fits;
}

static int pass_keys_to_views(struct controller_machine *m, const struct map_stream *source)
{
    if (m->level < FEATURE_LEVEL_SAFE_DEFAULTS ||
        (source->key_name == NULL && !map_stream_is_owned_view(source))) {
        return SLUICE_E_OK;
    }
    struct origin_change *changes = NULL;
    size_t n = 0, capacity = 0;
    struct cluster_map *map = NULL; /* is slow to build, and rarely needed */
    uint64_t bytes = m->resource_bytes;
    bool fits = true;
    const unsigned end = access_state_jobs_end(m->jobs);
    for (unsigned i = access_state_position(m->jobs, ACCESS_JOB, source->account, "");
         fits && i < end && strcmp(m->jobs->objects[i].account, source->account) == 0; i++) {
        struct map_stream *table = find_reading_table(m, &m->jobs->objects[i], source);
        if (table != NULL) {
            map = map != NULL ? map : controller_machine_map(m);
            ARRAY_GROW(changes, n, capacity, 4);
            struct origin_change *x = &changes[n++];
            *x = (struct origin_change){table, map_resource_ref(&table->configs)};
            fits = add_source_keys(map, source, &x->configs);
            bytes += map_resource_bytes(&x->configs) - map_resource_bytes(&table->configs);
        }
    }
    fits = fits && bytes <= reserve_limit(RESOURCES_BYTES_MAX, RESERVE_ALL);
    for (size_t i = 0; i < n; i++) {
        map_resource_unref(fits ? &changes[i].table->configs : &changes[i].configs);
        if (fits) {
            changes[i].table->configs = changes[i].configs;
            machine_touch(m, changes[i].table);
        }
    }
    m->resource_bytes = fits ? bytes : m->resource_bytes;
    free(changes);
    cluster_map_unref(map);
    return fits ? SLUICE_E_OK : SLUICE_E_LIMIT;
}

int machine_begin_deletion(struct controller_machine *m, struct map_stream *s)
{
    int code = pass_keys_to_views(m, s);
    s->status = code == SLUICE_E_OK ? STREAM_DELETING : s->status;
    return code;
}
