/* plan_typed.c: plan_make(), which tries the widest column types first (../typing/README.md). */
#include "client/query/plan/plan_typed.h"

#include <stdlib.h>
#include <string.h>

#include "client/query/plan/time_bounds.h"
#include "client/query/typing/typed_query.h"

/* Takes ownership of the typed query's members. */
static struct plan *plan_typed(struct duckdb *d, const struct typed_query *typed, bool kafka_keys,
                               char err[ERR_MAX])
{
    struct plan *plan = plan_make_exact(d, typed->query, typed->text, kafka_keys, err);
    if (plan != NULL) {
        plan->typed_query = typed->query;
    } else {
        sluice__query__free_unpacked(typed->query, NULL);
    }
    free(typed->text);
    return plan;
}

static const char *skip_position(const char *err)
{
    return err + strspn(err, "0123456789:");
}

struct plan *plan_make(struct duckdb *d, const Sluice__Query *q, bool kafka_keys, char err[ERR_MAX])
{
    struct typed_query typed = {.has_open_numbers = true};
    struct plan *plan = NULL;
    char typed_err[ERR_MAX] = "";
    for (int keeps_integers = 0; keeps_integers < 2 && plan == NULL; keeps_integers++) {
        if (typed.has_open_numbers && typed_query_make(d, q, keeps_integers, &typed)) {
            plan = plan_typed(d, &typed, kafka_keys, typed_err);
        }
    }
    if (plan != NULL) {
        return plan;
    }
    plan = plan_make_exact(d, q, NULL, kafka_keys, err);
    /* The user's own text gives the better position, but may fail only for lack of the types. */
    if (plan == NULL && typed_err[0] != '\0' &&
        strcmp(skip_position(err), skip_position(typed_err)) != 0) {
        err_set(err, "%s", typed_err);
    }
    return plan;
}

void plan_append_warnings(struct duckdb *d, const struct plan *plan, char notice[ERR_MAX])
{
    struct typed_query typed;
    if (plan->typed_query == NULL && typed_query_make(d, plan->query, true, &typed)) {
        char err[ERR_MAX] = "";
        plan_free(plan_typed(d, &typed, false, err));
        const char *reason = skip_position(err);
        reason += *reason == ' ';
        err_append(notice,
                   "%snested fields are compared as JSON text, so that 9 is greater than 10, "
                   "because the query is invalid with their types. Add a cast: %.*s",
                   notice[0] == '\0' ? "" : "; ", (int)strcspn(reason, "\n"), reason);
    }
    const struct plan_statement *unlimited = time_bounds_find_missing(plan);
    if (unlimited != NULL) {
        err_append(notice,
                   "%sline %u: the join before this step can output any old event time, which is "
                   "then late. Limit the times in its condition, as in b.ts BETWEEN a.ts AND a.ts "
                   "+ INTERVAL 1 HOUR",
                   notice[0] == '\0' ? "" : "; ", unlimited->line);
    }
}
