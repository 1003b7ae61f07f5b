/* Serves /api/put, which stores one record. Its extras are either JSON in "extras"
 * (client/common/extras_json.h), or "extras_packed" as in a dead letter.
 * "replay_of" adds the header of client/common/replay_mark.h. A tombstone is stored once
 * for each partition that has its key, unless it is a dead letter or "search" is "hash". */
#include <stdlib.h>

#include "client/common/extras_json.h"
#include "client/common/replay_mark.h"
#include "proto/base.h"
#include "proto/base64.h"
#include "server/console/put_tombstone.h"
#include "server/lane/traffic.h"
#include "server/state/cluster_map.h"

enum { TIMEOUT_MS = 15000 };

struct console_put {
    struct console_call *call;
    struct sluice_producer *producer;
    struct strbuf key, data, packed, marked;
    struct extras_buffer buffer;
    struct tombstone_search search; /* its first target is the one being written */
    bool sent;
};

static void console_put_free(void *work)
{
    struct console_put *p = work;
    if (p->producer != NULL) {
        sluice_producer_close(p->producer);
    }
    tombstone_search_close(&p->search);
    strbuf_free(&p->key);
    strbuf_free(&p->data);
    strbuf_free(&p->packed);
    strbuf_free(&p->marked);
    extras_buffer_free(&p->buffer);
    free(p);
}

static void try_put(struct sluice_producer *producer, void *user);

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct console_put *p = user;
    struct console_call *k = p->call;
    char number[SEQNO_TEXT_MAX];
    if (r->code != 0) {
        console_fail(k, r->code, r->message, NULL);
    } else if (p->search.targets != NULL && p->search.targets->next != NULL) {
        p->search.targets = p->search.targets->next;
        p->sent = false;
        try_put(p->producer, p);
    } else {
        sluice_put_sequence(r, number);
        json_t *j = json_pack("{s:i,s:s,s:I,s:I}", "shard", (int)r->shard, "sequence", number,
                              "time_ms", (json_int_t)r->time_ms, "offset", (json_int_t)r->offset);
        const struct seqno stored = {
            .shard_created_s = r->shard_created_s, .shard = r->shard, .offset = r->offset};
        console_add_kafka_position(k, console_text(k, "stream"), &stored, j);
        console_reply(k, j);
    }
}

static void try_put(struct sluice_producer *producer, void *user)
{
    struct console_put *p = user;
    struct console_call *k = p->call;
    struct sluice_record r = {
        .key = p->key.data, .key_len = p->key.len, .data = p->data.data, .data_len = p->data.len};
    if (p->sent || k->http == NULL) {
        return;
    }
    if (p->search.targets != NULL) {
        tombstone_target_apply(p->search.targets, &r, &p->buffer.extras);
    }
    int code = sluice_producer_put_extras(producer, &r, &p->buffer.extras, put_done, p);
    p->sent = code == 0;
    if (code != 0 && code != SLUICE_E_BUSY) {
        const char *err = "";
        sluice_producer_error(producer, &err);
        console_fail(k, code, err, NULL);
    }
}

static void start_put(struct console_put *p)
{
    struct console_call *k = p->call;
    const struct sluice_producer_options o = {
        .delivery_timeout_ms = TIMEOUT_MS, .writable = try_put, .user = p};
    int code = front_producer_open(k->client, console_text(k, "stream"), &o, &p->producer);
    if (code != 0) {
        console_fail(k, code, NULL, NULL);
    } else {
        traffic_charge(traffic_of(k->console->lane, &k->caller), QUOTA_BYTES_IN,
                       p->key.len + p->data.len);
        try_put(p->producer, p);
    }
}

static void on_targets_found(struct tombstone_search *t)
{
    start_put(container_of(t, struct console_put, search));
}

/* Reads the member `name`, or decodes the member `encoded_name`. Returns false if the call has
 * failed. */
static bool read_put_bytes(struct console_call *k, const char *name, const char *encoded_name,
                           struct strbuf *out)
{
    const char *encoded = console_text(k, encoded_name);
    size_t n = strlen(encoded), decoded = 0, bad_at;
    char err[ERR_MAX];
    strbuf_puts(out, console_text(k, name));
    if (n > 0 && out->len > 0) {
        err_set(err, "'%s' and '%s' cannot be combined", name, encoded_name);
    } else if (base64_decode((uint8_t *)strbuf_reserve(out, n), encoded, n, &decoded, &bad_at) !=
               BASE64_OK) {
        err_set(err, "'%s' is not valid base64", encoded_name);
    } else {
        strbuf_commit(out, decoded);
        return true;
    }
    console_fail(k, SLUICE_E_INVALID, err, NULL);
    return false;
}

/* Returns false if the call has failed. */
static bool read_put_extras(struct console_call *k, struct console_put *p)
{
    char err[ERR_MAX];
    json_t *json = json_object_get(k->input, "extras");
    bool ok = extras_json_parse(json, &p->buffer, err);
    if (ok && !read_put_bytes(k, "extras", "extras_packed", &p->packed)) {
        return false;
    }
    if (ok && p->packed.len > 0) {
        ok = (json == NULL && extras_unpack(p->packed.data, p->packed.len, &p->buffer.extras)) ||
             err_fail(err, "'extras_packed' is malformed, or is combined with 'extras'");
    }
    if (!ok) {
        console_fail(k, SLUICE_E_INVALID, err, NULL);
    }
    return ok;
}

void put_request(struct console_call *k)
{
    static const struct console_member members[] = {
        {"stream", CONSOLE_TEXT, 0, 0},        {"key", CONSOLE_TEXT, 0, 0},
        {"data", CONSOLE_TEXT, 0, 0},          {"key_base64", CONSOLE_TEXT, 0, 0},
        {"data_base64", CONSOLE_TEXT, 0, 0},   {"extras", CONSOLE_ANY, 0, 0},
        {"extras_packed", CONSOLE_TEXT, 0, 0}, {"replay_of", CONSOLE_TEXT, 0, 0},
        {"search", CONSOLE_TEXT, 0, 0}};
    if (!console_check_input(k, members, ARRAY_LEN(members))) {
        return;
    }
    if (!json_is_string(json_object_get(k->input, "data")) &&
        !json_is_string(json_object_get(k->input, "data_base64"))) {
        console_fail(k, SLUICE_E_INVALID, "'data' is missing", NULL);
        return;
    }
    const char *search = console_text(k, "search");
    if (search[0] != '\0' && strcmp(search, "all") != 0 && strcmp(search, "hash") != 0) {
        console_fail(k, SLUICE_E_INVALID, "'search' must be all or hash", NULL);
        return;
    }
    if (k->console->read_only) {
        console_fail(k, SLUICE_E_DENIED, "the console of this node is read-only", NULL);
        return;
    }
    const struct map_stream *s = console_stream(k, console_text(k, "stream"), FRAME_PUT);
    struct front_client *client = s != NULL ? console_client(k) : NULL;
    if (client == NULL) {
        return;
    }
    struct console_put *p = xcalloc(1, sizeof *p);
    p->call = k;
    k->work = p;
    k->end = console_put_free;
    if (!read_put_bytes(k, "key", "key_base64", &p->key) ||
        !read_put_bytes(k, "data", "data_base64", &p->data) || !read_put_extras(k, p)) {
        return;
    }
    const char *original = console_text(k, "replay_of");
    size_t size = p->key.len + p->data.len + p->buffer.extras.headers_len + REPLAY_MARK_BYTES;
    if (original[0] != '\0' && k->console->lane->map->level >= REPLAY_MARK_LEVEL &&
        size <= s->settings.record_max) {
        replay_mark_set(&p->buffer.extras, original, &p->marked);
    }
    const struct batch_extras *x = &p->buffer.extras;
    if (!x->null_value || p->data.len > 0 || p->packed.len > 0 || strcmp(search, "hash") == 0) {
        start_put(p);
        return;
    }
    p->search = (struct tombstone_search){
        .call = k,
        .stream = console_text(k, "stream"),
        .key = x->key != NULL ? (struct text_span){(const char *)x->key, x->key_len}
                              : (struct text_span){p->key.data, p->key.len},
        .done = on_targets_found};
    tombstone_search_start(&p->search);
}
