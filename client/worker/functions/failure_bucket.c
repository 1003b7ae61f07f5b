/* failure_bucket.c: see failure_bucket.h. */
#include "client/worker/functions/failure_bucket.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/json_escape.h"
#include "proto/util/strbuf.h"

/* Positions in "2026-12-23T02:15:33.000Z". */
enum { MONTH_AT = 5, DAY_AT = 8, MINUTE_AT = 14, SECOND_AT = 17 };

struct failure_bucket {
    struct s3 *s3;
    char *name;
    const char *prefix, *mapping;
};

struct failure_bucket *failure_bucket_open(const Sluice__JobInfo *job, const Sluice__Connection *c,
                                           const struct s3_role *role, char err[ERR_MAX])
{
    const char *location = job->mapping->failures->bucket;
    size_t len = strcspn(location, "/");
    struct failure_bucket *b = xcalloc(1, sizeof *b);
    b->name = xstrdup(location);
    b->name[len] = '\0';
    b->prefix = location + len + (location[len] == '/');
    b->mapping = job->name;
    b->s3 = s3_connection_open(c, b->name, role, 0, err);
    if (b->s3 == NULL) {
        failure_bucket_close(b);
        return NULL;
    }
    return b;
}

void failure_bucket_close(struct failure_bucket *b)
{
    if (b != NULL) {
        s3_close(b->s3);
        free(b->name);
        free(b);
    }
}

char *failure_bucket_add_payload(char *report, char *event)
{
    struct strbuf out = {0};
    strbuf_add(&out, report, strlen(report) - 1);
    strbuf_puts(&out, ",\"payload\":");
    json_add_string(&out, event, strlen(event));
    strbuf_putc(&out, '}');
    free(report);
    free(event);
    return strbuf_detach(&out);
}

/* Writes PREFIX/aws/lambda/MAPPING/SHARD/2026/12/23/2026-12-23T02.15.33-REQUEST_ID. */
static bool format_report_key(const struct failure_bucket *b, const char *report,
                              struct strbuf *key)
{
    const char *at, *id, *shard;
    json_t *root = json_loads(report, 0, NULL);
    bool ok = json_unpack(root, "{s:s, s:{s:s}, s:{s:s}}", "timestamp", &at, "requestContext",
                          "requestId", &id, "KinesisBatchInfo", "shardId", &shard) == 0;
    if (ok) {
        size_t len = strlen(b->prefix);
        strbuf_printf(key, "%s%saws/lambda/%s/%s/", b->prefix,
                      len > 0 && b->prefix[len - 1] != '/' ? "/" : "", b->mapping, shard);
        strbuf_printf(key, "%.4s/%.2s/%.2s/%.13s.%.2s.%.2s-%s", at, at + MONTH_AT, at + DAY_AT, at,
                      at + MINUTE_AT, at + SECOND_AT, id);
    }
    json_decref(root);
    return ok;
}

bool failure_bucket_put(struct failure_bucket *b, const char *report, const atomic_bool *cancel,
                        char err[ERR_MAX])
{
    struct strbuf key = {0};
    if (!format_report_key(b, report, &key)) {
        return err_fail(err, "cannot derive an object key from the failure report");
    }
    const struct s3_object object = {.bucket = b->name,
                                     .key = key.data,
                                     .data = report,
                                     .len = strlen(report),
                                     .type = "application/octet-stream",
                                     .cancel = cancel};
    struct s3_error refusal = {0};
    int code = s3_put(b->s3, &object, &refusal);
    strbuf_free(&key);
    return code == 0 ||
           err_fail(err, "bucket '%s': %s (%s)", b->name, refusal.message, refusal.code);
}
