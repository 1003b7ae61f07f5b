/* index_probe.c: see index_probe.h.
 *
 * The job's item is {"run":N,"destination":N,"index":NAME,"numbers":[N,...],"lost":true}. It has
 * the index that took the last batch, which is not the delivery's own name for it if that is an
 * alias, a data stream or rotated. `lost` lasts, because further operations raise the numbers. */
#include "client/worker/delivery/http/index_probe.h"

#include <string.h>

#include "client/worker/delivery/http/bulk_response.h"
#include "client/worker/delivery/receipts.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/schemas/shared_object.h"
#include "proto/internal_stream.h"
#include "proto/util/json_escape.h"

#define POSITION_KEY JOB_RECEIPT_PREFIX "numbers"

/* An id selects a shard by its hash, so several reach all shards of a small index. */
enum { PROBE_IDS = 16 };

enum probe_result {
    PROBE_NUMBERED,
    PROBE_UNSUPPORTED, /* by the server, the index or the user's permissions */
    PROBE_NO_INDEX,
    PROBE_UNAVAILABLE
};

struct index_probe {
    const char *index;
    enum probe_result result;
    int64_t numbers[PROBE_IDS + 1]; /* the first id is repeated, to see that its number rises */
    bool is_denied;
};

/* One check of a batch or of an idle delivery. */
struct index_check {
    struct bulk_target *target;
    const struct sink_batch *b;
    struct shared_object stored;
    struct index_probe probe;
    char index[BULK_NAME_SIZE]; /* the stored one; "" if nothing is known of this run */
};

/* ---- probes ---- */

static enum probe_result classify_failure(struct index_probe *p, int status)
{
    p->is_denied |= status == 403;
    return status == 0 || status == 429 || status >= 500 ? PROBE_UNAVAILABLE : PROBE_UNSUPPORTED;
}

static void read_probe_item(void *user, size_t i, const struct bulk_item *item)
{
    struct index_probe *p = user;
    enum probe_result result = PROBE_NUMBERED;
    p->numbers[i] = item->number;
    if (strcmp(item->type, "index_not_found_exception") == 0) {
        result = PROBE_NO_INDEX;
    } else if (item->number < 0 || strcmp(item->numbered_index, p->index) != 0) {
        result = classify_failure(p, item->status);
    }
    p->result = result > p->result ? result : p->result;
}

static struct index_probe send_probe(const struct index_check *c, const char *index)
{
    struct index_probe p = {.index = index};
    struct strbuf body = {0};
    for (unsigned i = 0; i < ARRAY_LEN(p.numbers); i++) {
        strbuf_puts(&body, "{\"delete\":{\"_index\":");
        json_add_string(&body, index, strlen(index));
        strbuf_printf(&body, ",\"_id\":\"sluice-probe-7f3a9c1e5b2d-%u\"}}\n", i % PROBE_IDS);
    }
    struct remote_response a;
    bulk_send(c->target, &body, c->b->cancel, &a);
    if (a.status != 200 ||
        !bulk_response_parse(a.body, a.body_len, ARRAY_LEN(p.numbers), read_probe_item, &p)) {
        p.result = classify_failure(&p, a.status);
    } else if (p.result == PROBE_NUMBERED && p.numbers[PROBE_IDS] <= p.numbers[0]) {
        p.result = PROBE_UNSUPPORTED;
    }
    remote_response_free(&a);
    strbuf_free(&body);
    return p;
}

/* ---- the stored numbers ---- */

static uint64_t get_integer(const json_t *object, const char *member)
{
    return (uint64_t)json_integer_value(json_object_get(object, member));
}

/* Returns the index of the stored numbers, or "" if they are of another run or destination. */
static const char *get_stored_index(const struct index_check *c, const json_t *object)
{
    const char *index = json_string_value(json_object_get(object, "index"));
    bool applies = index != NULL && get_integer(object, "run") == c->b->run &&
                   get_integer(object, "destination") == c->target->destination;
    return applies ? index : "";
}

static int64_t get_stored_number(const json_t *object, size_t i)
{
    return json_integer_value(json_array_get(json_object_get(object, "numbers"), i));
}

static bool is_lost(const struct index_check *c, const json_t *object)
{
    return get_stored_index(c, object)[0] != '\0' && json_object_get(object, "lost") != NULL;
}

static bool store_loss(json_t *object, void *arg)
{
    const struct index_check *c = arg;
    return get_integer(object, "run") == c->b->run &&
           json_object_set_new(object, "lost", json_true()) == 0;
}

static bool forget_index(json_t *object, void *arg)
{
    const struct index_check *c = arg;
    return strcmp(get_stored_index(c, object), c->index) == 0 && !is_lost(c, object) &&
           json_object_clear(object) == 0;
}

static bool store_numbers(json_t *object, void *arg)
{
    const struct index_check *c = arg;
    bool is_same = strcmp(get_stored_index(c, object), c->probe.index) == 0, rises = !is_same;
    if (get_integer(object, "run") > c->b->run || is_lost(c, object)) {
        return false;
    }
    json_t *numbers = json_array();
    for (size_t i = 0; i < PROBE_IDS; i++) {
        int64_t stored = is_same ? get_stored_number(object, i) : 0, now = c->probe.numbers[i];
        rises |= now > stored;
        json_array_append_new(numbers, json_integer(now > stored ? now : stored));
    }
    json_object_clear(object);
    json_object_update_new(object, json_pack("{sIsIssso}", "run", (json_int_t)c->b->run,
                                             "destination", (json_int_t)c->target->destination,
                                             "index", c->probe.index, "numbers", numbers));
    return rises;
}

/* ---- checks ---- */

static enum sink_check report_loss(const struct index_check *c, const char *cause,
                                   char err[ERR_MAX])
{
    err_set(err, "index '%.100s' has lost documents that were written, because it %s", c->index,
            cause);
    if (c->target->key_as_id && !internal_stream_is(c->b->stream, INTERNAL_DIRECT_PUTS)) {
        err_append(err, SINK_ADVICE "%s'", sink_format_resync(c->b).text);
    } else {
        err_append(err,
                   ". A reset writes the stream's records again; to write fewer, give --start a "
                   "time or 'latest'" SINK_ADVICE "sluice app reset delivery:%s --start oldest'",
                   c->b->job);
    }
    return SINK_LACKS_WRITES;
}

/* Compares the probe with the numbers that were loaded before it was sent. */
static enum sink_check compare_probe(struct index_check *c, char err[ERR_MAX])
{
    bool has_fallen = is_lost(c, c->stored.object);
    if (c->probe.result == PROBE_NUMBERED && strcmp(c->probe.index, c->index) == 0) {
        for (size_t i = 0; i < PROBE_IDS; i++) {
            has_fallen |= c->probe.numbers[i] <= get_stored_number(c->stored.object, i);
        }
    }
    if (!has_fallen) {
        return SINK_HAS_WRITES;
    }
    if (!is_lost(c, c->stored.object)) {
        shared_object_edit(&c->stored, store_loss, c, err);
    }
    return report_loss(c, "was created again or set back to an earlier state", err);
}

/* An older index of a series is deleted in normal operation. The loss of the only one is not
 * stored, because a restore that begins with a deletion may bring all documents back. */
static enum sink_check check_missing_index(struct index_check *c, char err[ERR_MAX])
{
    const struct bulk_target *t = c->target;
    if (t->rotation == SLUICE__DELIVERY_INDEX__ROTATION__NEVER &&
        send_probe(c, t->index).result == PROBE_NO_INDEX) {
        return report_loss(c, "was deleted", err);
    }
    bool ok = shared_object_edit(&c->stored, forget_index, c, err);
    c->index[0] = '\0';
    return ok ? SINK_HAS_WRITES : SINK_WRITES_UNKNOWN;
}

static enum sink_check check_stored_index(struct index_check *c, char err[ERR_MAX])
{
    if (!shared_object_load(&c->stored, err)) {
        err_set(err, "cannot read the index's position: the cluster is unavailable");
        return SINK_WRITES_UNKNOWN;
    }
    snprintf(c->index, sizeof c->index, "%s", get_stored_index(c, c->stored.object));
    if (c->index[0] != '\0' && !is_lost(c, c->stored.object)) {
        c->probe = send_probe(c, c->index);
    }
    if (c->probe.result == PROBE_NO_INDEX) {
        return check_missing_index(c, err);
    }
    /* A write could hide a loss. An older index of a series must not hold the delivery up. */
    if (c->probe.result == PROBE_UNAVAILABLE && strcmp(c->index, c->target->index) == 0) {
        err_set(err, "index '%s' is unavailable, or its server does not respond", c->index);
        return SINK_WRITES_UNKNOWN;
    }
    return compare_probe(c, err);
}

static bool begin_check(struct index_check *c, struct bulk_target *target,
                        const struct sink_batch *b)
{
    if (!target->detects_losses || target->job == NULL || b->run == 0 ||
        job_get_cluster_level(target->job) < FEATURE_LEVEL_JOB_DEFAULTS) {
        return false;
    }
    *c = (struct index_check){.target = target, .b = b, .probe.result = PROBE_UNSUPPORTED};
    shared_object_init(&c->stored, target->job, POSITION_KEY);
    return true;
}

enum sink_check index_probe_check(void *sink, const struct sink_batch *b, char err[ERR_MAX])
{
    struct index_check c;
    if (!begin_check(&c, sink, b)) {
        return SINK_HAS_WRITES;
    }
    enum sink_check result = check_stored_index(&c, err);
    shared_object_deinit(&c.stored);
    return result;
}

/* A failure only leaves the batch unprotected until the next one. */
static void save_position(struct index_check *c, struct sink_batch *b, const char *written)
{
    char err[ERR_MAX];
    if (!c->target->probes_are_denied) {
        c->probe = send_probe(c, written);
        c->target->probes_are_denied = c->probe.is_denied;
        b->needs_repair = compare_probe(c, err) == SINK_LACKS_WRITES;
    }
    if (c->target->probes_are_denied) {
        sink_warn(b,
                  "a loss of documents cannot be detected, because the connection's user may not "
                  "delete from index '%.100s'",
                  written);
    } else if (!b->needs_repair && c->probe.result == PROBE_NUMBERED) {
        shared_object_edit(&c->stored, store_numbers, c, err);
    }
}

void index_probe_write(struct bulk_target *target, struct sink_batch *b)
{
    struct index_check c;
    char written[BULK_NAME_SIZE] = "", err[ERR_MAX];
    if (!begin_check(&c, target, b)) {
        bulk_write(target, b, written);
        return;
    }
    enum sink_check result = check_stored_index(&c, err);
    if (result == SINK_HAS_WRITES || (result == SINK_WRITES_UNKNOWN && b->last_attempt)) {
        bulk_write(target, b, written);
    } else {
        b->needs_repair = b->restart_retry_time = result == SINK_LACKS_WRITES;
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "IndexCheck", sink_format_message(b, "%s", err));
    }
    if (written[0] != '\0') {
        save_position(&c, b, written);
    }
    shared_object_deinit(&c.stored);
}
