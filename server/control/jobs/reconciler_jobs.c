/* reconciler_jobs.c: creates and deletes the hidden streams of jobs, on the controller's leader.
 *
 * Every job has an application, such as "@delivery:logs". A delivery with direct puts also has
 * ">logs", a function's code is in ">function:NAME", and a query's grouped and joined rows are in
 * ">query:NAME". When a job is deleted, its streams are removed first and the job last. A delivery
 * that is draining keeps them until all its direct puts are written.
 *
 * Each step is one entry that follows from the replicated state, so the leader may fail at any
 * point. */
#include "server/control/jobs/job_releases.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/jobs/own_connection.h"
#include "server/control/keys/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/state/access_state.h"

enum { APPLICATION_HOURS = 24, RECORDS_HOURS = 8760 };

void reconciler_delete_hidden(struct controller *c, const struct map_stream *s)
{
    if (s->status != STREAM_DELETING) { /* reconcile_stream() completes the deletion */
        struct controller_entry e = {.kind = CONTROLLER_STREAM_DELETE};
        memcpy(e.stream_id, s->id, 16);
        reconciler_propose(c, &e);
    }
}

void reconciler_create_hidden(struct controller *c, const char *account, const char *name,
                              struct controller_entry *e)
{
    struct placement_node nodes[NODES_MAX];
    unsigned usable = controller_placement(c, nodes, true);
    uint32_t replicas = (uint32_t)min_u64(e->replicas, STREAM_REPLICAS_MAX);
    if (usable < replicas) { /* too few nodes are up, so include those that are down */
        usable = controller_placement(c, nodes, false);
        replicas = (uint32_t)min_u64(replicas, usable);
    }
    const char *err = "no node can accept new streams";
    if (replicas == 0 || c->map->n_streams >= CLUSTER_STREAMS_MAX ||
        controller_keys_missing(c, &err) != SLUICE_E_OK) {
        reconciler_note(c, "cannot create stream %.80s for a job: %.100s", name,
                        c->map->n_streams >= CLUSTER_STREAMS_MAX ? "there are too many streams"
                                                                 : err);
        return;
    }
    uint32_t *placement = xcalloc((size_t)e->shards * replicas, sizeof *placement);
    e->replicas = replicas;
    e->placement = placement;
    env_random(c->o.env, e->stream_id, sizeof e->stream_id);
    snprintf(e->account, sizeof e->account, "%s", account);
    snprintf(e->name, sizeof e->name, "%s", name);
    for (uint32_t i = 0; i < e->shards; i++) {
        placement_choose(nodes, c->map->n_nodes, replicas, (uint32_t)c->map->next_group + i,
                         &placement[i * replicas]);
    }
    reconciler_propose(c, e);
    free(placement);
}

static void create_hidden_stream(struct controller *c, const char *account, const char *name,
                                 const Sluice__JobInfo *job)
{
    bool records = name[0] == DIRECT_MARK, direct = records && job->delivery != NULL;
    uint32_t shards = direct                          ? ON_DEMAND_SHARDS
                      : records && job->query != NULL ? job->query->partitions
                                                      : 1;
    struct controller_entry e = {
        .kind = direct ? CONTROLLER_STREAM_CREATE_AUTO : CONTROLLER_STREAM_CREATE,
        .shards = shards,
        .replicas = (uint32_t)c->settings->replicas,
        .on_demand = direct,
        .distribution = direct ? DISTRIBUTION_AUTO : DISTRIBUTION_SAME,
        .retention_hours = records ? RECORDS_HOURS : APPLICATION_HOURS,
        .limits_off = (records && !direct) || strcmp(c->settings->limits, "off") == 0,
        .record_max = (uint32_t)c->settings->record_max,
    };
    reconciler_create_hidden(c, account, name, &e);
}

static void remove_job_object(struct controller *c, const struct access_object *o)
{
    struct controller_entry e = {.kind = CONTROLLER_JOB,
                                 .access = {.type = ACCESS_JOB, .known = o->index}};
    memcpy(e.access.account, o->account, sizeof e.access.account);
    memcpy(e.access.name, o->name, sizeof e.access.name);
    reconciler_propose(c, &e);
}

/* Returns true if the leaders of all shards refuse puts and have no unwritten records. */
static bool stream_is_drained(const struct controller *c, const struct map_stream *s)
{
    for (unsigned i = 0; s != NULL && i < s->n_shards; i++) {
        const struct actual_group *a = actual_group(c, s->shards[i].group);
        if (a == NULL || !a->expired) {
            return false;
        }
    }
    return true;
}

/* Proposes a new body for the job, unless a change that the map lacks is in flight. */
static void replace_job(struct controller *c, const struct access_object *o,
                        const Sluice__JobInfo *job)
{
    struct controller_entry e = {.kind = CONTROLLER_JOB,
                                 .access = {.type = ACCESS_JOB, .known = o->index}};
    memcpy(e.access.account, o->account, sizeof e.access.account);
    memcpy(e.access.name, o->name, sizeof e.access.name);
    uint8_t *body = xmalloc(sluice__job_info__get_packed_size(job));
    e.access.n = (uint32_t)sluice__job_info__pack(job, body);
    e.access.body = body;
    if (!controller_proposing(c, CONTROLLER_JOB) && reconciler_propose(c, &e)) {
        own_connection_release(c, &e);
    }
    free(body);
}

static void reconcile_job(struct controller *c, const struct cluster_map *map,
                          const struct access_object *o)
{
    Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
    if (job == NULL) {
        reconciler_note(c, "%s cannot be read", o->name);
        return;
    }
    char names[JOB_STREAMS][NAME_MAX_LEN + 1];
    unsigned n = job_streams(o->name, job_has_records(job), names), n_existing = 0;
    if (job->draining) {
        if (stream_is_drained(c, cluster_map_stream(map, o->account, names[1]))) {
            job->draining = false;
            replace_job(c, o, job);
        }
        sluice__job_info__free_unpacked(job, NULL);
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        const struct map_stream *s = cluster_map_stream(map, o->account, names[i]);
        n_existing += s != NULL;
        if (job->deleting && s != NULL) {
            reconciler_delete_hidden(c, s);
        } else if (!job->deleting && s == NULL) {
            create_hidden_stream(c, o->account, names[i], job);
        }
    }
    if (job->deleting && n_existing == 0) {
        remove_job_object(c, o);
    } else if (job->layer != NULL && !job->deleting &&
               job_releases_prune_layer(map, o, job, controller_time(c))) {
        replace_job(c, o, job);
    }
    sluice__job_info__free_unpacked(job, NULL);
}

void reconcile_jobs(struct controller *c, const struct cluster_map *map)
{
    const struct access_state *s = map->jobs;
    const unsigned end = access_state_jobs_end(s);
    for (unsigned i = access_state_position(s, ACCESS_JOB, "", ""); i < end; i++) {
        reconcile_job(c, map, &s->objects[i]);
    }
}
