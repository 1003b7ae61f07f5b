/* destination_opensearch.c: deliveries that index each record as a document. */
#include <string.h>

#include "proto/jobs/defaults.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/opensearch_auth.h"

static const char *const rotations[] = {"never", "hour", "day", "week", "month", NULL};

static const struct job_option options[] = {
    {"rotate", "PERIOD", "how often to start a new index", "delivery.index.rotation",
     .type = &job_type_choice, .title = "rotation", .words = rotations},
    {"id", "FIELD", "record field to use as the document ID", "delivery.index.id_path",
     .type = &job_type_string, .max = 512, .title = "the ID field"},
    {"key-as-id", NULL,
     "use the partition key as the document ID; each record replaces or deletes that document",
     "delivery.index.key_as_id", .type = &job_type_flag, .feature_level = 10},
    {0},
};

static bool check_index(const Sluice__Delivery *d, char err[ERR_MAX])
{
    const char *name = d->index != NULL ? d->index->name : "";
    if (name[0] == '\0') {
        return err_fail(err, "a delivery to OpenSearch needs the name of an index");
    }
    if (d->index->key_as_id && d->index->id_path[0] != '\0') {
        return err_fail(err, "--key-as-id cannot be combined with --id");
    }
    if (d->index->key_as_id && d->index->rotation != SLUICE__DELIVERY_INDEX__ROTATION__NEVER) {
        return err_fail(err, "--key-as-id cannot be combined with --rotate, which would leave old "
                             "documents in earlier indexes");
    }
    if (strpbrk(name, " \"*\\<|,>/?#:ABCDEFGHIJKLMNOPQRSTUVWXYZ") != NULL) {
        return err_fail(err,
                        "index '%.64s' must not contain uppercase letters, spaces or any of \" * "
                        "\\ < | , > / ? # :",
                        name);
    }
    return strchr("-_+.", name[0]) == NULL ||
           err_fail(err, "index '%.64s' must not begin with - _ + or .", name);
}

enum opensearch_auth opensearch_parse_auth(const char *text)
{
    static const char *const names[OPENSEARCH_AUTH_UNKNOWN] = {"basic", "api-key", "sigv4",
                                                               "sigv4-serverless"};
    unsigned i = 0;
    while (text[0] != '\0' && i < OPENSEARCH_AUTH_UNKNOWN && strcmp(text, names[i]) != 0) {
        i++;
    }
    return (enum opensearch_auth)i;
}

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    switch (opensearch_parse_auth(c->auth)) {
    case OPENSEARCH_AUTH_BASIC:
        return true;
    case OPENSEARCH_AUTH_API_KEY:
        return c->user[0] == '\0' ||
               err_fail(err, "--auth api-key excludes a user; the secret is the encoded key");
    case OPENSEARCH_AUTH_SIGV4:
    case OPENSEARCH_AUTH_SERVERLESS:
        return (c->user[0] != '\0' && c->region[0] != '\0') ||
               err_fail(err, "--auth %s needs the access key as --user, and --region", c->auth);
    default:
        return err_fail(err, "--auth must be basic, api-key, sigv4 or sigv4-serverless");
    }
}

const struct job_destination destination_opensearch = {
    .kind = SLUICE__CONNECTION__KIND__OPENSEARCH,
    .noun = "opensearch",
    .title = "OpenSearch",
    .target = {"to", "opensearch:INDEX", "name of the index", "delivery.index.name",
               .type = &destination_type_named, .max = 80, .title = "the index name"},
    .options = options,
    .ignored_options = "copy-options staging staging-connection",
    .check = check_index,
    .firehose_kind = SLUICE__CONNECTION__KIND__OPENSEARCH,
    .address = DESTINATION_URL,
    .secret_needs_user = true,
    .auth_level = JOB_LEVEL_AWS_RESOURCES,
    .check_connection = check_connection,
};
