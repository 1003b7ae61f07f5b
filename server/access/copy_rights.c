/* See copy_rights.h. */
#include "server/access/copy_rights.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/access/access_identity.h"
#include "server/access/request_context.h"
#include "server/access/rights.h"
#include "server/state/map/map_origins.h"

static bool is_allowed(const struct access *a, const struct access_question *q, bool *lasting)
{
    bool lasts = true;
    int code = access_allows(a, q, &lasts, NULL);
    if (lasting != NULL) {
        *lasting = *lasting && lasts;
    }
    return code == SLUICE_E_OK;
}

/* Returns true if the request is allowed, but only by statements with NotResource. */
static bool is_allowed_by_exclusion(const struct access *a, const struct access_question *q,
                                    bool *lasting)
{
    struct request_context context = q->brings != NULL ? *q->brings : (struct request_context){0};
    struct policy_value *values = xcalloc(context.n + 1, sizeof *values);
    for (unsigned i = 0; i < context.n; i++) {
        values[i] = context.values[i];
    }
    values[context.n++].key = POLICY_KEY_NO_EXCLUSIONS;
    context.values = values;
    struct access_question without = *q;
    without.brings = &context;
    bool needs_exclusion = !is_allowed(a, &without, lasting) && is_allowed(a, q, lasting);
    free(values);
    return needs_exclusion;
}

int copy_rights_check(const struct access *a, const struct cluster_map *map,
                      const struct access_question *q, bool *lasting, char err[ERR_MAX])
{
    const char *type = strstr(q->resource, ":stream/");
    if (type == NULL || map == NULL || q->account == NULL || caller_may_all(q->caller) ||
        strcmp(q->action, "kinesis:DeleteStream") == 0) {
        return SLUICE_E_OK;
    }
    const char *start = type + strlen(":stream/"), *end = start + strcspn(start, "/");
    char name[NAME_MAX_LEN + 1], arn[RIGHTS_ARN_MAX];
    snprintf(name, sizeof name, "%.*s", (int)(end - start), start);
    const struct map_stream *s = cluster_map_stream(map, q->account, name);
    /* The copy has its own resource policy, with the Deny statements of the original's. */
    struct map_resource tags = q->carries != NULL ? *q->carries : (struct map_resource){0};
    tags = (struct map_resource){.tags = tags.tags, .n_tags = tags.n_tags};
    struct access_question original = *q;
    original.resource = arn;
    original.named = q->named != NULL ? q->named : q->resource;
    original.carries = &tags;
    for (unsigned i = 0; s != NULL && map_origins_get_name(s, i, name); i++) {
        snprintf(arn, sizeof arn, "%.*s%s%s", (int)(start - q->resource), q->resource, name, end);
        bool lasts = true;
        int code = is_allowed_by_exclusion(a, q, lasting)
                       ? access_allows(a, &original, &lasts, err)
                       : access_any_denies(a, &original, &lasts, err);
        if (lasting != NULL) {
            *lasting = *lasting && lasts;
        }
        if (code != SLUICE_E_OK) {
            if (err != NULL) {
                err_append(err, " (on stream %s, of which this is a copy)", name);
            }
            return SLUICE_E_DENIED;
        }
    }
    return SLUICE_E_OK;
}
