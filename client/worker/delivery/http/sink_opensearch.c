/* sink_opensearch.c: indexes the documents of records in OpenSearch, Elasticsearch or any other
 * server with the _bulk API (bulk_writer.h).
 *
 * Indexes are named as in Firehose, by each record's arrival time in UTC: logs-2026-12-23-02. */
#include <ctype.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/http/bulk_writer.h"
#include "client/worker/delivery/http/index_empty.h"
#include "client/worker/delivery/http/index_probe.h"
#include "client/worker/delivery/receipts.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/jobs/opensearch_auth.h"
#include "proto/sigv4.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

/* ---- opening ---- */

static void opensearch_close(void *sink)
{
    struct bulk_target *s = sink;
    remote_close(s->remote);
    free(s->index);
    free(s->id_path);
    free(s);
}

/* Checks an index name against the rules of OpenSearch. Returns an error message, or NULL if it is
 * valid. */
static const char *validate_index_name(const char *index)
{
    if (index[0] == '\0') {
        return "the index name is missing";
    }
    for (const char *p = index; *p != '\0'; p++) {
        if (isupper((unsigned char)*p) || (unsigned char)*p <= ' ' ||
            strchr("\\/*?\"<>|,#:", *p) != NULL) {
            return "an index name must not contain uppercase letters, whitespace or any of \\ / * "
                   "? \" < > | , # :";
        }
    }
    return strchr("-_+", index[0]) != NULL ? "an index name must not start with - _ or +"
           : strlen(index) > BULK_INDEX_MAX
               ? "an index name can have at most 240 bytes, not counting the date"
               : NULL;
}

/* Returns a client that authenticates as the connection specifies, or NULL with `err` filled. */
static struct remote *open_server(const Sluice__Connection *c, char err[ERR_MAX])
{
    enum opensearch_auth auth = opensearch_parse_auth(c->auth);
    struct remote_options options = sink_remote_options(c);
    struct strbuf secret = {0};
    strbuf_printf(&secret, "%s%s", auth == OPENSEARCH_AUTH_API_KEY ? "ApiKey " : "", c->secret);
    if (auth == OPENSEARCH_AUTH_API_KEY) {
        options.authorization = secret.data;
    } else if (auth != OPENSEARCH_AUTH_BASIC) {
        char *token = secret.data;
        options.secret = strsep(&token, ":");
        options.session_token = token;
        options.service = auth == OPENSEARCH_AUTH_SERVERLESS ? "aoss" : "es";
    }
    struct remote *remote = NULL;
    const char *problem = "this worker does not support its --auth: upgrade the worker";
    if (auth == OPENSEARCH_AUTH_UNKNOWN || remote_open(&options, &remote, &problem) != 0) {
        err_set(err, "connection '%s': %s", c->name, problem);
    }
    explicit_bzero(secret.data, secret.len);
    strbuf_free(&secret);
    return remote;
}

static bool opensearch_deletes_by_key(const void *sink)
{
    return ((const struct bulk_target *)sink)->key_as_id;
}

static void *opensearch_open(const struct sink_options *o, char err[ERR_MAX])
{
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    const Sluice__DeliveryIndex *settings = o->delivery->index;
    const char *problem = validate_index_name(settings != NULL ? settings->name : "");
    if (c == NULL || problem != NULL) {
        err_set(err, "%s%s", c == NULL ? "there is no connection " : "",
                c == NULL ? o->delivery->connection : problem);
        return NULL;
    }
    struct bulk_target *s = xcalloc(1, sizeof *s);
    s->job = o->job;
    s->index = xstrdup(settings->name);
    s->id_path = xstrdup(settings->id_path);
    s->key_as_id = delivery_applies_deletes(o->delivery);
    s->rotation = settings->rotation;
    s->detects_losses = !delivery_is_from_aws(o->delivery);
    s->destination = receipt_hash_destination(c->name, settings->name);
    s->remote = open_server(c, err);
    if (s->remote == NULL) {
        opensearch_close(s);
        return NULL;
    }
    return s;
}

static void opensearch_write(void *sink, struct sink_batch *b)
{
    index_probe_write(sink, b);
    sink_warn_of_duplicates(b);
}

/* ---- testing ---- */

/* Sends a GET request. Returns the status, or 0 and fills `message` if there is no response. Sets
 * *body to the parsed response, or to NULL. */
static int get_json(struct remote *remote, const char *path, const char *query,
                    const atomic_bool *cancel, json_t **body, char message[ERR_MAX])
{
    const struct remote_request q = {.method = "GET",
                                     .path = path,
                                     .query = query,
                                     .timeout_ms = SINK_TEST_TIMEOUT_MS,
                                     .cancel = cancel};
    struct remote_response a;
    int status = remote_call(remote, &q, &a) == 0 ? a.status : 0;
    a.body_len = remote_mask_secrets(remote, &q, (char *)a.body, a.body_len);
    *body = status != 0 ? json_loadb((const char *)a.body, a.body_len, 0, NULL) : NULL;
    if (status == 0) {
        err_set(message, "%s", a.error);
    }
    remote_response_free(&a);
    return status;
}

static enum sink_test_result test_server(struct remote *remote, const atomic_bool *cancel,
                                         char message[ERR_MAX])
{
    json_t *body;
    int status = get_json(remote, "/", NULL, cancel, &body, message);
    const char *version =
        json_string_value(json_object_get(json_object_get(body, "version"), "number"));
    enum sink_test_result result = SINK_TEST_FAILED;
    if (status == 200 && version != NULL) {
        err_set(message, "logged in; the server version is %.40s", version);
        result = SINK_TEST_PASSED;
    } else if (status == 401) {
        err_set(message, "the server rejected the user name or password (status 401)");
    } else if (status == 200 || status == 403 || status == 404) {
        /* A user may have only the permission to write, and some servers have only _bulk. */
        err_set(message, "the server responds with status %d, but not with its version", status);
        result = SINK_TEST_INCONCLUSIVE;
    } else if (status != 0) {
        err_set(message, "the server responds with status %d", status);
    }
    json_decref(body);
    return result;
}

/* Returns the first of an index's settings that prevents writes, or NULL. */
static const char *find_write_block(const json_t *settings)
{
    static const char *const blocks[] = {"index.verified_before_close", "index.blocks.write",
                                         "index.blocks.read_only",
                                         "index.blocks.read_only_allow_delete"};
    for (size_t i = 0; i < ARRAY_LEN(blocks); i++) {
        const char *value = json_string_value(json_object_get(settings, blocks[i]));
        if (value != NULL && strcmp(value, "true") == 0) {
            return blocks[i];
        }
    }
    return NULL;
}

static enum sink_test_result test_index(struct remote *remote, const char *index,
                                        const atomic_bool *cancel, char message[ERR_MAX])
{
    struct strbuf path = {0};
    strbuf_putc(&path, '/');
    char *encoded = strbuf_reserve(&path, 3 * strlen(index));
    strbuf_commit(&path, sigv4_encode(encoded, index, strlen(index), false));
    strbuf_puts(&path, "/_settings");
    json_t *body;
    int status = get_json(remote, path.data, "flat_settings=true", cancel, &body, message);
    /* An alias or a data stream lists other names. Its older indexes are often read-only. */
    const char *block = find_write_block(json_object_get(json_object_get(body, index), "settings"));
    enum sink_test_result result = SINK_TEST_INCONCLUSIVE;
    if (block != NULL) {
        err_set(message, "index '%s' is closed or blocked: %s is set", index, block);
        result = SINK_TEST_FAILED;
    } else if (status == 200) {
        err_set(message, "logged in, and index '%s' exists", index);
        result = SINK_TEST_PASSED;
    } else if (status == 404) {
        err_set(message, "logged in; index '%s' does not exist, so the server must create it",
                index);
    } else if (status != 0) {
        err_set(message, "logged in, but cannot read the settings of index '%s' (status %d)", index,
                status);
    }
    json_decref(body);
    strbuf_free(&path);
    return result;
}

static enum sink_test_result opensearch_test(const struct sink_options *o,
                                             const atomic_bool *cancel, char message[ERR_MAX])
{
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    if (c == NULL) {
        err_set(message, "there is no connection '%s'", o->delivery->connection);
        return SINK_TEST_FAILED;
    }
    const Sluice__DeliveryIndex *index = o->delivery->index;
    struct remote *remote = open_server(c, message);
    if (remote == NULL) {
        return SINK_TEST_FAILED;
    }
    enum sink_test_result result = test_server(remote, cancel, message);
    if (result == SINK_TEST_PASSED && index != NULL &&
        index->rotation == SLUICE__DELIVERY_INDEX__ROTATION__NEVER) {
        result = test_index(remote, index->name, cancel, message);
    }
    remote_close(remote);
    return result;
}

const struct sink sink_opensearch = {.kind = SLUICE__CONNECTION__KIND__OPENSEARCH,
                                     .open = opensearch_open,
                                     .write = opensearch_write,
                                     .close = opensearch_close,
                                     .deletes_by_key = opensearch_deletes_by_key,
                                     .empty = index_empty,
                                     .check_writes = index_probe_check,
                                     .test = opensearch_test,
                                     .reserved_field = "_id",
                                     .failure = "AmazonOpenSearchService-failed"};
