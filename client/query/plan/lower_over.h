/* lower_over.h: what the ways of lowering window functions share. See lower.h. */
#ifndef SLUICE_QUERY_LOWER_OVER_H
#define SLUICE_QUERY_LOWER_OVER_H

#include "client/query/plan/lower.h"

/* Returns true if the user has accepted that rows can be late for the view's time. */
static inline bool view_has_declared_time(const struct row_view *v)
{
    return view_has_watermark(v) || v->was_watermarked;
}

/* ---- lower_over.c ---- */

/* Replaces each function with its SQL, and lists the ids that the SELECT then needs, except for
 * the `computed` ones. */
bool over_replace_functions(struct lowering *l, struct lowered_select *s, json_t *functions,
                            const struct sql_list *sql, const struct sql_list *computed,
                            struct sql_list *needed);
/* Returns SQL for the function that gives the same result whenever it sees the same set of rows, so
 * that a retraction equals the row that it retracts. The column `set` numbers the sets. */
const char *over_repeatable_sql(struct lowering *l, const struct row_view *v, json_t *e,
                                const char *set);

/* ---- lower_frames.c ---- */

/* Returns true if OPERATOR_FRAMES can maintain all functions of an array, which have the same
 * PARTITION BY and ORDER BY. */
bool frames_are_supported(struct lowering *l, const struct row_view *v, json_t *functions);
/* Adds OPERATOR_FRAMES for such functions, and replaces them with their results. */
bool lower_frames(struct lowering *l, struct lowered_select *s, const struct sql_list *keys,
                  json_t *functions);

#endif
