/* The protocol of AWS's MultiLangDaemon, so that record processors written for it, such as those of
 * PyPI's amazon_kclpy, run unchanged. One process serves each shard, and each message is a JSON
 * object on one line.
 *
 *   to the program    initialize, processRecords, leaseLost, shardEnded, shutdownRequested, and
 *                     checkpoint responses
 *   from the program  any number of checkpoints, then status. Other lines go to stderr
 *
 * A program that exits early loses its state. Its replacement starts at the last checkpoint. */
#include "client/cli/records/consume.h"

#include <stdlib.h>
#include <unistd.h>

#include "client/common/json_values.h"
#include "proto/batch_extras.h"
#include "proto/utf8.h"

enum {
    LINE_MAX_BYTES = 64 << 10,
    REFUSED_MAX = 100 /* consecutive refused checkpoints after which the program is stopped */
};

struct multilang_session {
    struct consume_child child;
    FILE *responses;
    const struct sluice_consumer_record *v; /* records of the current processRecords action */
    size_t n;
    unsigned refused; /* consecutive refused checkpoints during the current action */
};

/* ---- lines ---- */

static bool send_message(struct multilang_session *t, json_t *j)
{
    char *text = json_dumps(j, JSON_COMPACT);
    json_decref(j);
    size_t n = strlen(text);
    text[n] = '\n';
    bool good = cli_write(t->child.input, text, n + 1);
    free(text);
    return good;
}

/* Returns the program's next JSON object that has an "action", copying other lines to stderr.
 * Returns NULL at the end of its output. */
static json_t *receive_message(struct multilang_session *t)
{
    char *line = xmalloc(LINE_MAX_BYTES);
    json_t *j = NULL;
    while (j == NULL && fgets(line, LINE_MAX_BYTES, t->responses) != NULL) {
        if (line[strspn(line, " \r\n")] == '\0') {
            continue;
        }
        j = json_loads(line, 0, NULL);
        if (json_string_value(json_object_get(j, "action")) == NULL) {
            json_decref(j);
            j = NULL;
            fputs(line, stderr);
        }
    }
    free(line);
    return j;
}

/* ---- checkpoints ---- */

/* Returns KCL's exception name for an error code (programs compare these names), or JSON null for
 * 0. */
static json_t *error_name(int code)
{
    switch (code) {
    case 0:
        return json_null();
    case SLUICE_E_SUPERSEDED:
        return json_string("ShutdownException");
    case SLUICE_E_INVALID:
        return json_string("IllegalArgumentException");
    case SLUICE_E_THROTTLED:
        return json_string("ThrottlingException");
    default:
        return json_string("KinesisClientLibDependencyException");
    }
}

static int save_checkpoint(const struct multilang_session *t, struct sluice_consumer_shard *s,
                           const char *sequence, uint32_t sub)
{
    struct seqno q;
    if (sequence == NULL) {
        return sluice_consumer_checkpoint(s, NULL);
    }
    if (!seqno_parse(sequence, &q)) {
        return SLUICE_E_INVALID;
    }
    /* For a record of an earlier batch, the size of its aggregate is no longer known, and does not
     * matter. */
    struct sluice_consumer_record last = {.offset = q.offset, .sub = sub, .subs = UINT32_MAX};
    if (t->n > 0 && q.offset >= t->v[0].offset) {
        for (size_t i = 0; i < t->n; i++) {
            last.subs = t->v[i].offset == q.offset ? t->v[i].subs : last.subs;
        }
    }
    return sluice_consumer_checkpoint(s, &last);
}

static bool handle_checkpoint(struct multilang_session *t, struct sluice_consumer_shard *s,
                              const json_t *request)
{
    json_t *sequence = json_object_get(request, "sequenceNumber"),
           *sub = json_object_get(request, "subSequenceNumber");
    json_int_t number = json_integer_value(sub);
    bool fits = number >= 0 && number < UINT32_MAX;
    int code = fits ? save_checkpoint(t, s, json_string_value(sequence), (uint32_t)number)
                    : SLUICE_E_INVALID;
    t->refused = code == 0 ? 0 : t->refused + 1;
    return send_message(t, json_pack("{s:s, s:O?, s:O?, s:o}", "action", "checkpoint",
                                     "sequenceNumber", sequence, "subSequenceNumber", sub, "error",
                                     error_name(code)));
}

/* ---- one action ---- */

static struct multilang_session *end_session(struct multilang_session *t)
{
    t->child.output = -1; /* fclose() closes the descriptor */
    fclose(t->responses);
    child_wait(&t->child);
    free(t);
    return NULL;
}

/* Validates j, the program's latest message, or NULL at the end of its output. Returns a
 * description of the protocol violation, or NULL if there is none. */
static const char *protocol_violation(const struct multilang_session *t, const json_t *j,
                                      const char *action)
{
    const char *what = json_string_value(json_object_get(j, "action")),
               *to = json_string_value(json_object_get(j, "responseFor"));
    if (what == NULL) {
        return "exited with work pending";
    }
    if (strcmp(what, "checkpoint") == 0) {
        return t->refused < REFUSED_MAX
                   ? NULL
                   : "is not making progress: 100 consecutive checkpoints were rejected";
    }
    if (strcmp(what, "status") != 0) {
        return "sent a message that is not part of the protocol";
    }
    return to != NULL && strcmp(to, action) == 0 ? NULL : "responded to the wrong action";
}

/* Sends an action and serves the program's checkpoint requests until it reports completion. Prints
 * an error and returns false on a protocol violation. */
static bool run_action(struct multilang_session *t, struct sluice_consumer_shard *s,
                       const char *action, json_t *message)
{
    json_object_set_new(message, "action", json_string(action));
    const char *violation = send_message(t, message) ? NULL : protocol_violation(t, NULL, action);
    t->refused = 0;
    for (bool done = false; violation == NULL && !done;) {
        json_t *j = receive_message(t);
        violation = protocol_violation(t, j, action);
        done = violation == NULL &&
               strcmp(json_string_value(json_object_get(j, "action")), "status") == 0;
        if (violation == NULL && !done && !handle_checkpoint(t, s, j)) {
            violation = protocol_violation(t, NULL, action);
        }
        json_decref(j);
    }
    if (violation != NULL) {
        cli_error("consume: the program for shard %u of '%s' %s", s->shard, s->stream, violation);
    }
    return violation == NULL;
}

/* Sends a shard's final action and ends the program. Returns 0, or SLUICE_CONSUMER_RESTART on
 * failure. */
static int run_final_action(struct sluice_consumer_shard *s, const char *action)
{
    struct multilang_session *t = s->state;
    bool good = t != NULL && run_action(t, s, action, json_object());
    if (t != NULL) {
        s->state = end_session(t);
    }
    return good ? 0 : SLUICE_CONSUMER_RESTART;
}

/* ---- consumer callbacks ---- */

int multilang_initialize(struct sluice_consumer_shard *s,
                         const struct sluice_consumer_position *checkpoint)
{
    struct multilang_session *t = xcalloc(1, sizeof *t);
    if (!child_start(&t->child, s->user, s, true)) {
        free(t);
        return 1;
    }
    t->responses = fdopen(t->child.output, "r");
    sluice_assert(t->responses != NULL);
    char shard[32], sequence[SEQNO_TEXT_MAX] = "TRIM_HORIZON";
    snprintf(shard, sizeof shard, "shardId-%012u", s->shard);
    if (checkpoint != NULL) {
        const struct sluice_consumer_record next = {.offset = checkpoint->offset};
        sluice_consumer_sequence(s, &next, sequence);
    }
    json_t *m =
        json_pack("{s:s, s:s, s:I}", "shardId", shard, "sequenceNumber", sequence,
                  "subSequenceNumber", (json_int_t)(checkpoint != NULL ? checkpoint->sub : 0));
    if (!run_action(t, s, "initialize", m)) {
        end_session(t);
        return 1;
    }
    s->state = t;
    return 0;
}

/* Returns the partition key as a JSON string. If the key is not valid UTF-8, which AWS clients
 * never send, its non-ASCII bytes become U+FFFD. A record without a key has an empty one, as in a
 * function's event. */
static json_t *key_text(const struct sluice_consumer_record *r)
{
    json_t *text = json_stringn(r->key, batch_key_is_null(r->key, r->key_len) ? 0 : r->key_len);
    if (text != NULL) {
        return text;
    }
    const char *key = r->key;
    char *good = xmalloc(3 * r->key_len + 1);
    size_t n = 0;
    for (size_t i = 0; i < r->key_len; i++) {
        if ((unsigned char)key[i] < 0x80) {
            good[n++] = key[i];
        } else {
            n += utf8_put(good + n, 0xfffd);
        }
    }
    text = json_stringn(good, n);
    free(good);
    return text;
}

static json_t *record_to_json(const struct sluice_consumer_shard *s,
                              const struct sluice_consumer_record *r)
{
    char sequence[SEQNO_TEXT_MAX];
    sluice_consumer_sequence(s, r, sequence);
    return json_pack("{s:s, s:o, s:o, s:s, s:I, s:I}", "action", "record", "data",
                     json_base64(r->data, r->data_len), "partitionKey", key_text(r),
                     "sequenceNumber", sequence, "subSequenceNumber", (json_int_t)r->sub,
                     "approximateArrivalTimestamp", (json_int_t)r->time_ms);
}

int multilang_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct multilang_session *t = s->state;
    json_t *records = json_array();
    for (size_t i = 0; i < r->n; i++) {
        json_array_append_new(records, record_to_json(s, &r->v[i]));
    }
    t->v = r->v;
    t->n = r->n;
    bool good = run_action(t, s, "processRecords",
                           json_pack("{s:o, s:I}", "records", records, "millisBehindLatest",
                                     (json_int_t)r->millis_behind));
    t->v = NULL;
    t->n = 0;
    if (!good) {
        s->state = end_session(t);
    }
    return good ? 0 : SLUICE_CONSUMER_RESTART;
}

int multilang_shutdown(struct sluice_consumer_shard *s)
{
    struct multilang_session *t = s->state;
    if (t != NULL && !run_action(t, s, "shutdownRequested", json_object())) {
        s->state = end_session(t);
    }
    return 0;
}

int multilang_lost(struct sluice_consumer_shard *s)
{
    run_final_action(s, "leaseLost");
    return 0;
}

int multilang_ended(struct sluice_consumer_shard *s)
{
    return run_final_action(s, "shardEnded");
}
