/* archives.h: the archives that a function or layer keeps in its hidden stream. Pure.
 *
 * A stream can be trimmed only from its start, so an old version would keep all later uploads.
 * Workers therefore copy old archives to the end of the stream when many unused records follow
 * them, and report the new offsets with JobChange.MOVE_CODE. */
#ifndef SLUICE_JOBS_ARCHIVES_H
#define SLUICE_JOBS_ARCHIVES_H

#include "proto/jobs/releases.h"

enum { ARCHIVES_BYTES_MAX = 1 << 30 }; /* of one function or layer, checked when it publishes */

/* The entries point into a job, and are ordered by offset. */
struct archive_list {
    size_t n;
    Sluice__FunctionCode *v[RELEASE_VERSIONS_MAX + 1];
};

/* Validates the description of an uploaded archive, which may be NULL. */
bool archive_check(const Sluice__FunctionCode *code, char err[ERR_MAX]);
/* Returns true if both describe the same contents. Either may be NULL. */
bool archive_equals(const Sluice__FunctionCode *a, const Sluice__FunctionCode *b);

/* Lists the archive of each published version, including duplicates and missing ones. */
void archives_list_published(const Sluice__JobInfo *job, struct archive_list *out);
/* Lists each upload that a version or $LATEST needs, once. */
void archives_list_stored(const Sluice__JobInfo *job, struct archive_list *out);
/* Returns the total size of the uploads that are needed. */
uint64_t archives_get_bytes(const Sluice__JobInfo *job);

/* Returns how many of the first stored archives should be moved now. */
size_t archives_plan_move(const struct archive_list *stored);
/* Points the job's references with the same contents at a new copy. Offsets never decrease,
 * because earlier records may have been trimmed. */
void archives_move(Sluice__JobInfo *job, const Sluice__FunctionCode *copy);

#endif
