/* firehose_function.c: see firehose_function.h. */
#include "server/aws/firehose/firehose_function.h"

#include <string.h>

#include "proto/jobs/releases.h"
#include "server/control/jobs/job_lookup.h"

static bool has_qualifiers(const struct call *c, const char *name)
{
    const struct cluster_map *map = c->k->lane->map;
    const struct access_object *o = job_find(map, c->account, SLUICE__JOB_KIND__FUNCTION, name);
    Sluice__JobInfo *job = o != NULL ? job_read(map, o) : NULL;
    bool found = job != NULL && releases_get(job)->last_version + releases_get(job)->n_aliases > 0;
    job_free(job);
    return found;
}

bool firehose_resolve_function(struct call *c, struct aws_text *arn)
{
    static const char type[] = ":function:";
    const char *at = arn->n > 0 ? memmem(arn->p, arn->n, type, strlen(type)) : NULL;
    if (at == NULL) {
        return true;
    }
    at += strlen(type);
    *arn = (struct aws_text){at, (size_t)(arn->p + arn->n - at)};
    const char *qualified = call_text(c, *arn);
    if (qualified == NULL) {
        return false;
    }
    char name[JOB_NAME_MAX + 1];
    bool latest = release_split_name(qualified, name)[0] == '\0';
    if (!latest && has_qualifiers(c, name)) {
        return true;
    }
    /* Released versions accept any qualifier and call $LATEST. That remains so for functions that
     * use neither versions nor aliases, according to a fresh map. */
    arn->n = strcspn(qualified, ":");
    return latest || !call_refresh(c);
}
