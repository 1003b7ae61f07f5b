/* The tables that belong to the queries of materialized views (JobInfo.table). Pure.
 *
 * A table and its query have the same name. A table that was restored alone has no query: it can be
 * read, changed and deleted like any stream, but accepts no records. */
#ifndef SLUICE_MAP_VIEW_H
#define SLUICE_MAP_VIEW_H

#include "server/state/cluster_map.h"
#include "server/state/map/map_columns.h"
#include "sluice.pb-c.h"

#define VIEW_PUT_REFUSAL \
    "the stream is the table of a materialized view, which only the view's query writes: put the " \
    "records into one of the view's sources"

/* Returns true for a table that the controller maintains, and that only its query writes. `s` may
 * be NULL. */
static inline bool map_stream_is_owned_view(const struct map_stream *s)
{
    return s != NULL && s->columns != NULL && s->columns->view_version != 0;
}

/* Returns the query of this name, or NULL. The caller frees it. Its name and account are empty. */
Sluice__JobInfo *map_read_query(const struct cluster_map *m, const char *account, const char *name);
/* Returns the query that owns the table of this name, which need not exist, or NULL. The caller
 * frees it. Its name and account are empty. */
Sluice__JobInfo *map_view_read_query(const struct cluster_map *m, const char *account,
                                     const char *name);
/* Returns true if a query owns the table of this name, also while it is being deleted. */
bool map_view_owns_name(const struct cluster_map *m, const char *account, const char *name);
/* Returns true if `s`, which may be NULL, is a table whose query exists. */
bool map_view_has_query(const struct cluster_map *m, const struct map_stream *s);
/* Returns true if `s` is a table, and a job such as "query:totals" of `account` is its query. */
bool map_view_is_written_by(const struct map_stream *s, const char *account, const char *job);

/* Returns `s`, which may be NULL, and, if that is a table, the streams whose records reach it
 * through any number of views. The caller frees the array. */
const struct map_stream **map_view_list_origins(const struct cluster_map *m,
                                                const struct map_stream *s, size_t *n);
typedef bool (*source_test)(const struct cluster_map *m, const struct map_stream *source);
/* Returns the first of those streams that passes the test, or NULL. */
const struct map_stream *map_view_find_origin(const struct cluster_map *m,
                                              const struct map_stream *s, source_test test);

#endif
