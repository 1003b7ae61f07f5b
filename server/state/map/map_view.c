/* See map_view.h. */
#include "server/state/map/map_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/job.h"
#include "proto/unpack.h"
#include "proto/util/array.h"
#include "server/state/access_state.h"

Sluice__JobInfo *map_read_query(const struct cluster_map *m, const char *account, const char *name)
{
    char full[NAME_MAX_LEN + JOB_FULL_NAME_MAX];
    snprintf(full, sizeof full, "%s:%s", job_noun(SLUICE__JOB_KIND__QUERY), name);
    const struct access_object *o = access_state_find(m->jobs, ACCESS_JOB, account, full);
    Sluice__JobInfo *job =
        o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    if (job != NULL && job->query == NULL) {
        sluice__job_info__free_unpacked(job, NULL);
        return NULL;
    }
    return job;
}

Sluice__JobInfo *map_view_read_query(const struct cluster_map *m, const char *account,
                                     const char *name)
{
    Sluice__JobInfo *job = map_read_query(m, account, name);
    if (job != NULL && job->table == NULL) {
        sluice__job_info__free_unpacked(job, NULL);
        return NULL;
    }
    return job;
}

bool map_view_owns_name(const struct cluster_map *m, const char *account, const char *name)
{
    Sluice__JobInfo *job = map_view_read_query(m, account, name);
    bool found = job != NULL;
    sluice__job_info__free_unpacked(job, NULL);
    return found;
}

bool map_view_has_query(const struct cluster_map *m, const struct map_stream *s)
{
    return map_stream_is_owned_view(s) && map_view_owns_name(m, s->account, s->name);
}

bool map_view_is_written_by(const struct map_stream *s, const char *account, const char *job)
{
    const char *name;
    return map_stream_is_owned_view(s) && job_split(job, &name) == SLUICE__JOB_KIND__QUERY &&
           strcmp(name, s->name) == 0 && strcmp(account, s->account) == 0;
}

/* The streams of a breadth-first search. Each is listed once, because views can share sources. */
struct origin_queue {
    const struct map_stream **v;
    size_t n, capacity;
};

static void enqueue_stream(struct origin_queue *q, const struct map_stream *s)
{
    size_t i = 0;
    while (i < q->n && q->v[i] != s) {
        i++;
    }
    if (s != NULL && i == q->n) {
        ARRAY_GROW(q->v, q->n, q->capacity, 8);
        q->v[q->n++] = s;
    }
}

const struct map_stream **map_view_list_origins(const struct cluster_map *m,
                                                const struct map_stream *s, size_t *n)
{
    struct origin_queue q = {0};
    enqueue_stream(&q, s);
    for (size_t i = 0; i < q.n; i++) {
        s = q.v[i];
        Sluice__JobInfo *job =
            map_stream_is_owned_view(s) ? map_view_read_query(m, s->account, s->name) : NULL;
        for (size_t k = 0; job != NULL && k < job->query->n_inputs; k++) {
            enqueue_stream(&q, cluster_map_stream(m, s->account, job->query->inputs[k]->stream));
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
    *n = q.n;
    return q.v;
}

const struct map_stream *map_view_find_origin(const struct cluster_map *m,
                                              const struct map_stream *s, source_test test)
{
    size_t n;
    const struct map_stream **origins = map_view_list_origins(m, s, &n), *found = NULL;
    for (size_t i = 0; i < n && found == NULL; i++) {
        found = test(m, origins[i]) ? origins[i] : NULL;
    }
    free(origins);
    return found;
}
