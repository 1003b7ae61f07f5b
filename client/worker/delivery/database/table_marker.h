/* table_marker.h: a shard's progress marker in PostgreSQL, which is committed with the rows. It is
 * a row of the table sluice_deliveries, and holds the outcomes of the latest batch:
 *
 *   planned_ms  when the batch was planned
 *   upto        its last record; then, after a semicolon, its duplicates, if any; then its run
 *               (progress.h); then, for change events, a slash and `source_offset`
 *   refused     its records that were refused or had failed, and the last 1,000 such before it
 *
 * A record is OFFSET.SUB, and a list is separated by spaces. Older workers stop reading at the
 * semicolon, or at the run. The row of the shard "emptied" has the last run that emptied the table.
 */
#ifndef SLUICE_DELIVERY_TABLE_MARKER_H
#define SLUICE_DELIVERY_TABLE_MARKER_H

#include "client/worker/delivery/database/progress.h"
#include "client/worker/delivery/database/table.h"
#include "client/worker/delivery/receipts.h"

enum { PG_MARKER_KEY_SIZE = 256 };

struct record_position_list {
    struct record_position *v; /* sorted */
    size_t n;
};

struct pg_marker {
    const char *table;
    char delivery[PG_MARKER_KEY_SIZE], shard[PG_MARKER_KEY_SIZE];
    bool upserts; /* the order of the rows matters */
    struct delivery_progress progress;
    struct record_position_list refused, duplicates;
    /* For table_truncate.h: the greatest of the shard's changes, and the last truncate. */
    uint64_t source_offset;
    struct source_position truncated;
};

/* Creates the table of markers unless it exists. Like the functions below, returns false with the
 * session's error set on failure. */
bool pg_marker_create_table(struct database_session *u, const struct pg_table *t);
/* Returns the table of markers for a table that may be missing, or NULL. The caller frees it. */
char *pg_marker_name_table(struct database_session *u, const char *name);
/* Fails if the missing table `name` must not be created for the batch, because the delivery has
 * written earlier records since its last reset. */
bool pg_marker_check_new_table(struct database_session *u, const char *name, const char *job_id,
                               const struct sink_batch *b);
/* Deletes all rows of the table in a transaction, unless a marker is of b->run or a later run. */
bool pg_marker_empty_table(struct database_session *u, const struct pg_table *t, const char *job_id,
                           const struct sink_batch *b);
/* Locks and reads the marker of the batch's shard, creating its row if necessary. `job_id` is in
 * hexadecimal. Call pg_marker_free() whatever the result. */
bool pg_marker_lock(struct database_session *u, const struct pg_table *t, const char *job_id,
                    const struct sink_batch *b, struct pg_marker *m);
/* Advances the marker to the end of the batch, stores the outcomes of its records, and sets
 * *saved. */
bool pg_marker_save(struct database_session *u, const struct pg_marker *m,
                    const struct sink_batch *b, struct delivery_progress *saved);
/* Returns the delivery's markers for pg_marker_find(), or NULL. The caller frees them. */
json_t *pg_marker_list(struct database_session *u, const struct pg_table *t, const char *job_id,
                       const struct sink_batch *b);
/* Returns a shard's progress, which is all zeros if it has no marker. `markers` may be NULL. */
struct delivery_progress pg_marker_find(const json_t *markers, const char *stream,
                                        uint64_t created_s, uint32_t shard);
/* Adds the markers of b->stream to `out`, as list_markers() of struct sink does. */
bool pg_marker_list_all(struct database_session *u, const struct pg_table *t, const char *job_id,
                        const struct sink_batch *b, struct receipts *out);
/* Writes the value of the column `delivery`. */
void pg_marker_format_delivery(char out[PG_MARKER_KEY_SIZE], const char *job_id,
                               const struct sink_batch *b);
void pg_marker_free(struct pg_marker *m);

/* Returns SINK_WRITTEN or SINK_DUPLICATE if record i is already delivered: by an earlier attempt at
 * this batch, by a worker that has taken the shard from this one, or before a restore. Returns
 * SINK_RETRY if it is still to be written. */
enum sink_outcome pg_marker_get_outcome(const struct pg_marker *m, const struct sink_batch *b,
                                        size_t i);

#endif
