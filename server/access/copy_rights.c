/* See copy_rights.h. */
#include "server/access/copy_rights.h"

#include <stdio.h>
#include <string.h>

#include "proto/error.h"
#include "server/access/access_identity.h"
#include "server/access/rights.h"
#include "server/state/map/map_origins.h"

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
        if (access_any_denies(a, &original, lasting, err) != SLUICE_E_OK) {
            if (err != NULL) {
                err_append(err, " (on stream %s, of which this is a copy)", name);
            }
            return SLUICE_E_DENIED;
        }
    }
    return SLUICE_E_OK;
}
