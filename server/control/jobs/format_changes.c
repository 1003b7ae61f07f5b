/* format_changes.c: see format_changes.h. */
#include "server/control/jobs/format_changes.h"

#include "proto/jobs/job_formats.h"
#include "proto/message.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/streams/streams.h"

/* Returns true if the source has other formats than the job's copy, and sets *out to them. The
 * caller frees *out. The job's own source-format still overrides the declaration. */
static bool read_changed_formats(const struct cluster_map *map, const char *account,
                                 const Sluice__JobInfo *job, const struct job_source *source,
                                 Sluice__RecordFormats **out)
{
    const struct map_stream *s = cluster_map_stream(map, account, source->stream);
    const Sluice__RecordFormats *copy = *source->formats;
    char err[ERR_MAX];
    *out = NULL;
    if (s == NULL || s->status == STREAM_DELETING) {
        return false;
    }
    Sluice__StreamDeclaration *declared = stream_declaration_read(s);
    bool is_valid = record_formats_apply(declared != NULL ? declared->formats : NULL,
                                         job_get_source_format(job), out, err);
    sluice__stream_declaration__free_unpacked(declared, NULL);
    if (record_formats_use_registry(*out) && (*out)->connection[0] == '\0') {
        is_valid = copy != NULL && copy->connection[0] != '\0';
        (*out)->connection = xstrdup(is_valid ? copy->connection : ""); /* the default of then */
    }
    return is_valid && !record_formats_equal(copy, *out);
}

Sluice__JobInfo *format_changes_apply(const struct cluster_map *map, const char *account,
                                      const Sluice__JobInfo *job, const char **stream)
{
    Sluice__JobInfo *next = NULL;
    struct job_source source, copied;
    for (size_t i = 0; job_get_source(job, i, &source); i++) {
        Sluice__RecordFormats *formats;
        if (read_changed_formats(map, account, job, &source, &formats)) {
            next = next != NULL ? next : message_clone(&job->base);
            job_get_source(next, i, &copied);
            sluice__record_formats__free_unpacked(*copied.formats, NULL);
            *copied.formats = formats;
            *stream = source.stream;
        } else {
            sluice__record_formats__free_unpacked(formats, NULL);
        }
    }
    return next;
}

static Sluice__JobInfo *copy_with_formats(const struct cluster_map *map, const char *account,
                                          const Sluice__JobInfo *job, const char **stream)
{
    return map->level >= FEATURE_LEVEL_JOB_DEFAULTS && !job->deleting
               ? format_changes_apply(map, account, job, stream)
               : NULL;
}

static bool has_state(const Sluice__JobInfo *job)
{
    return job->query != NULL && (job->query->partitions > 0 || job->table != NULL);
}

/* Validates a job without state as an update would. */
static bool suits_formats(const Sluice__JobInfo *next, char err[ERR_MAX])
{
    struct job_references registries = {.n = 0};
    if (!job_formats_list_references(next, &registries)) {
        return err_fail(err, "a query can use at most %d registries", QUERY_REGISTRIES_MAX);
    }
    if (sluice__job_info__get_packed_size(next) > job_get_descriptor(next)->size_max) {
        return err_fail(err, "the settings are too large");
    }
    if (next->query == NULL) {
        return job_ok(next, err);
    }
    return true; /* its stored tables are encrypted, and no other setting depends on formats */
}

Sluice__JobInfo *format_changes_follow(const struct cluster_map *map, const char *account,
                                       const Sluice__JobInfo *job)
{
    const char *stream;
    char err[ERR_MAX];
    Sluice__JobInfo *next = has_state(job) ? NULL : copy_with_formats(map, account, job, &stream);
    if (next == NULL || !suits_formats(next, err)) {
        sluice__job_info__free_unpacked(next, NULL);
        return NULL;
    }
    next->version++;
    return next;
}

bool format_changes_stop_job(const struct cluster_map *map, const Sluice__JobInfo *job,
                             char err[ERR_MAX])
{
    const char *stream;
    char reason[ERR_MAX];
    Sluice__JobInfo *next = copy_with_formats(map, job->account, job, &stream);
    bool stops = next != NULL && (has_state(job) || !suits_formats(next, reason));
    if (stops && has_state(job)) {
        err_set(err,
                "the formats of stream %s have changed, so the query's state must be rebuilt; "
                "--dry-run previews that. To continue, run 'sluice query update %s'",
                stream, job->name);
    } else if (stops) {
        err_set(err,
                "the formats of stream %s have changed, and do not suit its settings: %.500s. "
                "Update these, or give it other formats with --source-format",
                stream, reason);
    }
    sluice__job_info__free_unpacked(next, NULL);
    return stops;
}
