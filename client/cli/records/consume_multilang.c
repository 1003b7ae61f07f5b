/* The protocol of AWS's MultiLangDaemon, so that record processors written for it run unchanged, such as
 * those of PyPI's amazon_kclpy: a program for each shard, a JSON object a line both ways.
 *
 *   to the program    initialize, processRecords, leaseLost, shardEnded, shutdownRequested, and the
 *                     answer to a checkpoint
 *   from the program  checkpoint, any number; then status: done. Other lines are its own talk
 *
 * A program that ends before it should has lost what it knew. Another one begins at the last checkpoint. */
#include "client/cli/records/consume.h"

#include <stdlib.h>
#include <unistd.h>

#include "proto/base64.h"
#include "proto/utf8.h"

enum {
    LINE_MAX_BYTES = 64 << 10,
    REFUSED_MAX = 100 /* checkpoints in a row: then the program is given up */
};

struct talk {
    struct child child;
    FILE *answers;
    const struct sluice_consumer_record *v; /* that it was given last */
    size_t n;
    unsigned refused; /* checkpoints in a row, of this action */
};

/* ---- lines ---------------------------------------------------------------------------------------- */

static bool say(struct talk *t, json_t *j)
{
    char *text = json_dumps(j, JSON_COMPACT);
    json_decref(j);
    size_t n = strlen(text);
    text[n] = '\n';
    bool good = cli_write(t->child.input, text, n + 1);
    free(text);
    return good;
}

/* Its next object with an "action"; NULL: it has ended. */
static json_t *hear(struct talk *t)
{
    char *line = xmalloc(LINE_MAX_BYTES);
    json_t *j = NULL;
    while (j == NULL && fgets(line, LINE_MAX_BYTES, t->answers) != NULL) {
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

/* ---- checkpoints ----------------------------------------------------------------------------------- */

/* KCL's names, which programs compare. */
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

static int save(const struct talk *t, struct sluice_consumer_shard *s, const char *sequence,
                uint32_t sub)
{
    struct seqno q;
    if (sequence == NULL) {
        return sluice_consumer_checkpoint(s, NULL);
    }
    if (!seqno_parse(sequence, &q)) {
        return SLUICE_E_INVALID;
    }
    /* How many records share an older one's number is not known any more, and does not matter. */
    struct sluice_consumer_record last = {.offset = q.offset, .sub = sub, .subs = UINT32_MAX};
    if (t->n > 0 && q.offset >= t->v[0].offset) {
        for (size_t i = 0; i < t->n; i++) {
            last.subs = t->v[i].offset == q.offset ? t->v[i].subs : last.subs;
        }
    }
    return sluice_consumer_checkpoint(s, &last);
}

static bool saved(struct talk *t, struct sluice_consumer_shard *s, const json_t *wish)
{
    json_t *sequence = json_object_get(wish, "sequenceNumber"),
           *sub = json_object_get(wish, "subSequenceNumber");
    json_int_t number = json_integer_value(sub);
    bool fits = number >= 0 && number < UINT32_MAX;
    int code = fits ? save(t, s, json_string_value(sequence), (uint32_t)number) : SLUICE_E_INVALID;
    t->refused = code == 0 ? 0 : t->refused + 1;
    return say(t, json_pack("{s:s, s:O?, s:O?, s:o}", "action", "checkpoint", "sequenceNumber",
                            sequence, "subSequenceNumber", sub, "error", error_name(code)));
}

/* ---- one action -------------------------------------------------------------------------------------- */

static struct talk *talk_end(struct talk *t)
{
    t->child.output = -1; /* closed with the stream */
    fclose(t->answers);
    child_status(&t->child);
    free(t);
    return NULL;
}

/* What the program did wrong, which said j last; NULL: nothing. */
static const char *fault(const struct talk *t, const json_t *j, const char *action)
{
    const char *what = json_string_value(json_object_get(j, "action")),
               *to = json_string_value(json_object_get(j, "responseFor"));
    if (what == NULL) {
        return "ended while it had work";
    }
    if (strcmp(what, "checkpoint") == 0) {
        return t->refused < REFUSED_MAX
                   ? NULL
                   : "does not go on: 100 of its checkpoints in a row were refused";
    }
    if (strcmp(what, "status") != 0) {
        return "said something that the protocol does not have";
    }
    return to != NULL && strcmp(to, action) == 0 ? NULL : "answered to another action";
}

/* Sends it and serves the program until it says that it is done. False: it did something else, which is
 * told. */
static bool act(struct talk *t, struct sluice_consumer_shard *s, const char *action,
                json_t *message)
{
    json_object_set_new(message, "action", json_string(action));
    const char *wrong = say(t, message) ? NULL : fault(t, NULL, action);
    t->refused = 0;
    for (bool done = false; wrong == NULL && !done;) {
        json_t *j = hear(t);
        wrong = fault(t, j, action);
        done =
            wrong == NULL && strcmp(json_string_value(json_object_get(j, "action")), "status") == 0;
        if (wrong == NULL && !done && !saved(t, s, j)) {
            wrong = fault(t, NULL, action);
        }
        json_decref(j);
    }
    if (wrong != NULL) {
        cli_error("consume: the program for shard %u of '%s' %s", s->shard, s->stream, wrong);
    }
    return wrong == NULL;
}

/* The last action of a shard. */
static int act_last(struct sluice_consumer_shard *s, const char *action)
{
    struct talk *t = s->state;
    bool good = t != NULL && act(t, s, action, json_object());
    if (t != NULL) {
        s->state = talk_end(t);
    }
    return good ? 0 : SLUICE_CONSUMER_RESTART;
}

/* ---- the shard's life ---------------------------------------------------------------------------------- */

int multilang_initialize(struct sluice_consumer_shard *s,
                         const struct sluice_consumer_position *checkpoint)
{
    struct talk *t = xcalloc(1, sizeof *t);
    if (!child_start(&t->child, s->user, s, true)) {
        free(t);
        return 1;
    }
    t->answers = fdopen(t->child.output, "r");
    sluice_assert(t->answers != NULL);
    char shard[32], sequence[SEQNO_TEXT_MAX] = "TRIM_HORIZON";
    snprintf(shard, sizeof shard, "shardId-%012u", s->shard);
    if (checkpoint != NULL) {
        const struct sluice_consumer_record next = {.offset = checkpoint->offset};
        sluice_consumer_sequence(s, &next, sequence);
    }
    json_t *m =
        json_pack("{s:s, s:s, s:I}", "shardId", shard, "sequenceNumber", sequence,
                  "subSequenceNumber", (json_int_t)(checkpoint != NULL ? checkpoint->sub : 0));
    if (!act(t, s, "initialize", m)) {
        talk_end(t);
        return 1;
    }
    s->state = t;
    return 0;
}

/* Keys are UTF-8 where they come from AWS's clients. What is none in others is replaced. */
static json_t *key_text(const struct sluice_consumer_record *r)
{
    json_t *text = json_stringn(r->key, r->key_len);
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

static json_t *record(const struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    char sequence[SEQNO_TEXT_MAX];
    sluice_consumer_sequence(s, r, sequence);
    size_t n = base64_encoded_size(r->data_len);
    char *data = xmalloc(n + 1);
    base64_encode(data, r->data, r->data_len);
    json_t *j = json_pack("{s:s, s:o, s:o, s:s, s:I, s:I}", "action", "record", "data",
                          json_stringn_nocheck(data, n), "partitionKey", key_text(r),
                          "sequenceNumber", sequence, "subSequenceNumber", (json_int_t)r->sub,
                          "approximateArrivalTimestamp", (json_int_t)r->time_ms);
    free(data);
    return j;
}

int multilang_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct talk *t = s->state;
    json_t *records = json_array();
    for (size_t i = 0; i < r->n; i++) {
        json_array_append_new(records, record(s, &r->v[i]));
    }
    t->v = r->v;
    t->n = r->n;
    bool good = act(t, s, "processRecords",
                    json_pack("{s:o, s:I}", "records", records, "millisBehindLatest",
                              (json_int_t)r->millis_behind));
    t->v = NULL;
    t->n = 0;
    if (!good) {
        s->state = talk_end(t);
    }
    return good ? 0 : SLUICE_CONSUMER_RESTART;
}

int multilang_shutdown(struct sluice_consumer_shard *s)
{
    struct talk *t = s->state;
    if (t != NULL && !act(t, s, "shutdownRequested", json_object())) {
        s->state = talk_end(t);
    }
    return 0;
}

int multilang_lost(struct sluice_consumer_shard *s)
{
    act_last(s, "leaseLost");
    return 0;
}

int multilang_ended(struct sluice_consumer_shard *s)
{
    return act_last(s, "shardEnded");
}
