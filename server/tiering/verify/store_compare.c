/* store_compare.c: see store_compare.h.
 *
 * It lists the original twice: to add up its size, and to check its objects. An extent or page
 * proves itself by the checksum in its name. Any other object, and one that fails this test, is
 * compared with the original, so damage that both have does not prevent a move. */
#include "server/tiering/verify/store_compare.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/crc32c.h"
#include "server/tiering/shard/replacement.h"
#include "server/tiering/store/backup_point.h"
#include "server/tiering/store/lane_store.h"

enum { JOBS_MAX = 8 };

static const char *const PREFIXES[] = {STORE_STATES, STORE_POINTS, STORE_TAILS, STORE_EXTENTS};

struct compare_job {
    struct store_compare *compare; /* NULL: the slot is free */
    struct object_entry object;
    bool missing; /* in the copy; otherwise it has `len` and `checksum` */
    size_t len;
    uint32_t checksum;
};

struct store_compare {
    struct paced_reader original, copy;
    struct verify_report *report;
    bool sized, listing_in_flight, stopped;
    size_t prefix;
    struct object_request *listing; /* its entries from `next` on are still to be checked */
    size_t next;
    struct compare_job jobs[JOBS_MAX];
    /* The objects that have failed. The first n_retries have done so before the last resumption. */
    struct object_entry failed[REPORT_DAMAGE_MAX + 2 * JOBS_MAX];
    size_t n_failed, n_retries;
};

static void advance(struct store_compare *x);

static void stop_with_error(struct store_compare *x, bool in_copy, const struct object_request *r)
{
    err_set(x->report->error, "cannot read the %s location: %s%s", in_copy ? "new" : "current",
            r->error, in_copy ? "" : "; if it is lost, add --force");
    paced_reader_cancel(&x->original);
    paced_reader_cancel(&x->copy);
    for (struct compare_job *job = x->jobs; job < x->jobs + JOBS_MAX; job++) {
        if (job->compare != NULL) {
            x->failed[x->n_failed++] = job->object;
            job->compare = NULL;
        }
    }
    x->listing_in_flight = false;
    x->stopped = true;
}

/* ---- one object ---- */

static struct object_request *request_object(const struct compare_job *job)
{
    struct object_request *r = object_request_new(OBJECT_GET, job->object.name);
    r->len = min_u64(job->object.bytes + 1, OBJECT_BYTES_MAX);
    return r;
}

static bool proves_itself(const struct object_request *r)
{
    struct extent_shard shard;
    struct object_ref ref;
    if (r->len < 4 || !extent_name_parse(r->name, &shard, &ref)) {
        return false;
    }
    if (ref.level > 0) {
        return object_meta_matches(&ref, r->data, r->len);
    }
    ref.meta_len = (uint16_t)min_u64(get_u32(r->data + r->len - 4), r->len);
    ref.bytes = r->len - ref.meta_len;
    return extent_verify(&ref, &shard, r->data, r->len);
}

static void end_job(struct compare_job *job, const char *problem)
{
    struct store_compare *x = job->compare;
    if (problem != NULL) {
        x->failed[x->n_failed++] = job->object;
        verify_report_add_name(x->report, job->object.name, problem);
    } else {
        x->report->objects++;
        x->report->bytes += job->object.bytes;
    }
    job->compare = NULL;
    advance(x);
}

static void on_original_read(struct object_request *r)
{
    struct compare_job *job = r->user;
    if (r->status == -ENOENT) { /* a deletion was in flight when the store was paused */
        end_job(job, NULL);
    } else if (r->status != 0) {
        stop_with_error(job->compare, false, r);
    } else if (job->missing) {
        end_job(job, OBJECT_MISSING);
    } else {
        bool equal = r->len == job->len && crc32c(0, r->data, r->len) == job->checksum;
        end_job(job, equal ? NULL : OBJECT_DAMAGED);
    }
    object_request_free(r);
}

static void on_copy_read(struct object_request *r)
{
    struct compare_job *job = r->user;
    job->missing = r->status == -ENOENT;
    if (r->status != 0 && !job->missing) {
        stop_with_error(job->compare, true, r);
    } else if (!job->missing && proves_itself(r)) {
        end_job(job, NULL);
    } else {
        struct object_request *original = request_object(job);
        job->len = job->missing ? 0 : r->len;
        job->checksum = job->missing ? 0 : crc32c(0, r->data, r->len);
        original->len = job->missing ? 1 : original->len;
        paced_reader_submit(&job->compare->original, original, on_original_read, job);
    }
    object_request_free(r);
}

/* ---- listings ---- */

static void on_listed(struct object_request *r)
{
    struct store_compare *x = r->user;
    if (r->status != 0) {
        stop_with_error(x, false, r);
        object_request_free(r);
        return;
    }
    object_request_free(x->listing);
    x->listing = r;
    x->listing_in_flight = false;
    x->prefix += !r->truncated;
    for (x->next = 0; !x->sized && x->next < r->n_entries; x->next++) {
        x->report->total_bytes += r->entries[x->next].bytes;
    }
    if (!x->sized && x->prefix == ARRAY_LEN(PREFIXES)) {
        x->sized = true;
        x->prefix = 0;
    }
    advance(x);
}

static void list_more(struct store_compare *x)
{
    struct object_request *r = object_request_new(OBJECT_LIST, PREFIXES[x->prefix]);
    if (x->listing != NULL && x->listing->truncated) {
        memcpy(r->after, x->listing->entries[x->listing->n_entries - 1].name, sizeof r->after);
    }
    r->len = OBJECT_LIST_MAX;
    x->listing_in_flight = true;
    paced_reader_submit(&x->original, r, on_listed, x);
}

static bool take_next_object(struct store_compare *x, struct object_entry *out)
{
    if (x->n_retries > 0) {
        *out = x->failed[--x->n_retries];
        x->failed[x->n_retries] = x->failed[--x->n_failed];
        return true;
    }
    if (x->n_failed >= REPORT_DAMAGE_MAX || x->listing_in_flight) {
        return false;
    }
    if (x->listing != NULL && x->next < x->listing->n_entries) {
        *out = x->listing->entries[x->next++];
        return true;
    }
    if (x->prefix < ARRAY_LEN(PREFIXES)) {
        list_more(x);
    }
    return false;
}

static void advance(struct store_compare *x)
{
    for (struct compare_job *job = x->jobs; job < x->jobs + JOBS_MAX; job++) {
        if (job->compare == NULL && take_next_object(x, &job->object)) {
            job->compare = x;
            paced_reader_submit(&x->copy, request_object(job), on_copy_read, job);
        }
    }
    x->stopped = x->original.n_reads == 0 && x->copy.n_reads == 0;
}

/* ---- life cycle ---- */

struct store_compare *store_compare_start(struct lane *l, struct object_store *const *original,
                                          struct object_store *const *copy,
                                          struct verify_report *report)
{
    struct store_compare *x = xcalloc(1, sizeof *x);
    paced_reader_init(&x->original, l, original, false);
    paced_reader_init(&x->copy, l, copy, false);
    x->report = report;
    advance(x);
    return x;
}

bool store_compare_tick(struct store_compare *x)
{
    paced_reader_tick(&x->original);
    paced_reader_tick(&x->copy);
    return x->stopped;
}

void store_compare_resume(struct store_compare *x)
{
    x->report->n_damage = x->report->damaged = 0;
    x->report->error[0] = '\0';
    id_table_clear(&x->report->tails);
    x->n_retries = x->n_failed;
    advance(x);
}

void store_compare_free(struct store_compare *x)
{
    if (x != NULL) {
        paced_reader_cancel(&x->original);
        paced_reader_cancel(&x->copy);
        object_request_free(x->listing);
        free(x);
    }
}
