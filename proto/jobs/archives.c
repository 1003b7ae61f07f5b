/* archives.c: see archives.h. */
#include "proto/jobs/archives.h"

#include <string.h>

#include "proto/base.h"
#include "proto/function.h"

enum {
    UNUSED_RECORDS_MIN = 64,   /* at most 32 MiB, which is not worth a move */
    MOVE_BYTES_MAX = 200 << 20 /* in one round */
};

bool archive_check(const Sluice__FunctionCode *code, char err[ERR_MAX])
{
    return (code != NULL && code->sha256.len == FUNCTION_HASH && code->size > 0 &&
            code->size <= FUNCTION_ARCHIVE_MAX && code->unpacked_size <= FUNCTION_UNPACKED_MAX &&
            !code->missing) ||
           err_fail(err,
                    "the code must be a zip archive of at most %d MiB, identified by its SHA-256",
                    FUNCTION_ARCHIVE_MAX >> 20);
}

bool archive_equals(const Sluice__FunctionCode *a, const Sluice__FunctionCode *b)
{
    return a != NULL && b != NULL && a->size == b->size && a->sha256.len == FUNCTION_HASH &&
           b->sha256.len == FUNCTION_HASH &&
           memcmp(a->sha256.data, b->sha256.data, FUNCTION_HASH) == 0;
}

static void insert_archive(struct archive_list *list, Sluice__FunctionCode *code)
{
    if (code == NULL || list->n == ARRAY_LEN(list->v)) {
        return;
    }
    size_t at = list->n++;
    for (; at > 0 && list->v[at - 1]->first_offset > code->first_offset; at--) {
        list->v[at] = list->v[at - 1];
    }
    list->v[at] = code;
}

void archives_list_published(const Sluice__JobInfo *job, struct archive_list *out)
{
    const Sluice__Function *f;
    out->n = 0;
    for (size_t i = 1; (f = release_get_settings(job, i)) != NULL; i++) {
        insert_archive(out, f->code);
    }
    for (size_t i = 0; job->layer != NULL && i < job->layer->n_versions; i++) {
        insert_archive(out, job->layer->versions[i]->code);
    }
}

static void list_references(const Sluice__JobInfo *job, struct archive_list *out)
{
    archives_list_published(job, out);
    insert_archive(out, job->function != NULL ? job->function->code : NULL);
}

void archives_list_stored(const Sluice__JobInfo *job, struct archive_list *out)
{
    size_t kept = 0;
    list_references(job, out);
    for (size_t i = 0; i < out->n; i++) {
        const Sluice__FunctionCode *previous = kept > 0 ? out->v[kept - 1] : NULL;
        bool repeated = previous != NULL && previous->first_offset == out->v[i]->first_offset &&
                        archive_equals(previous, out->v[i]);
        if (!repeated && !out->v[i]->missing) {
            out->v[kept++] = out->v[i];
        }
    }
    out->n = kept;
}

uint64_t archives_get_bytes(const Sluice__JobInfo *job)
{
    struct archive_list stored;
    uint64_t bytes = 0;
    archives_list_stored(job, &stored);
    for (size_t i = 0; i < stored.n; i++) {
        bytes += stored.v[i]->size;
    }
    return bytes;
}

size_t archives_plan_move(const struct archive_list *stored)
{
    uint64_t used = 0, unused = 0, bytes = 0;
    size_t worthwhile = 0, affordable = 0;
    for (size_t i = 0; i + 1 < stored->n; i++) {
        const Sluice__FunctionCode *code = stored->v[i];
        uint64_t records = (code->size + FUNCTION_PART_BYTES - 1) / FUNCTION_PART_BYTES;
        uint64_t distance = stored->v[i + 1]->first_offset - code->first_offset;
        used += records;
        unused += distance - min_u64(distance, records);
        bytes += code->size;
        /* Copying costs at most twice what it frees. */
        if (distance > records && unused >= max_u64(UNUSED_RECORDS_MIN, used / 2)) {
            worthwhile = i + 1;
        }
        affordable += bytes <= MOVE_BYTES_MAX;
    }
    return (size_t)min_u64(worthwhile, affordable);
}

void archives_move(Sluice__JobInfo *job, const Sluice__FunctionCode *copy)
{
    struct archive_list all;
    list_references(job, &all);
    for (size_t i = 0; i < all.n; i++) {
        if (archive_equals(all.v[i], copy)) {
            all.v[i]->first_offset = max_u64(all.v[i]->first_offset, copy->first_offset);
            all.v[i]->missing = false;
        }
    }
}
