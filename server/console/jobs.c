/* What workers tell of a job: {"kind": "delivery", "name": "logs", "lines": 200}. The states of its shards, and the last
 * lines of its log, are items of its application. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/job.h"
#include "server/console/console_impl.h"
#include "server/console/message_json.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

enum { ITEMS_MAX = 1000, LINES_USUAL = 200, LINES_MAX = 500, TIMEOUT_MS = 10000 };

struct look {
    struct console_call *call;
    struct front_client *client;
    char stream[NAME_MAX_LEN + 1];
    json_t *states, *lines;
    const char *prefix;
    uint8_t *after; /* the last item of the answer before; NULL: none */
    size_t after_n;
};

static void look_free(void *work)
{
    struct look *l = work;
    json_decref(l->states);
    json_decref(l->lines);
    free(l->after);
    free(l);
}

static void ask(struct look *l);

static void take(struct look *l, const Sluice__Item *i)
{
    const bool state = l->prefix[2] == 's';
    ProtobufCMessage *m = protobuf_c_message_unpack(state ? &sluice__job_state__descriptor
                                                          : &sluice__job_line__descriptor,
                                                    NULL, i->value.len, i->value.data);
    if (m == NULL) {
        return;
    }
    json_t *j = message_to_json(m);
    protobuf_c_message_free_unpacked(m, NULL);
    if (state && i->key.len == 4 + 16 + 4) {
        char id[33];
        const uint8_t *at = i->key.data + 4;
        *hex_write(id, at, 16) = '\0';
        const struct cluster_map *map = l->call->console->lane->map;
        const struct map_stream *s = map != NULL ? cluster_map_stream_by_id(map, at) : NULL;
        json_object_set_new(j, "stream_id", json_string(id));
        json_object_set_new(j, "stream", json_string(s != NULL ? s->name : ""));
        json_object_set_new(
            j, "shard",
            json_integer((json_int_t)at[16] << 24 | at[17] << 16 | at[18] << 8 | at[19]));
    }
    json_t *list = state ? l->states : l->lines;
    json_array_append_new(list, j);
    size_t most = console_number(l->call, "lines", LINES_USUAL);
    if (!state && json_array_size(list) > most) {
        json_array_remove(list, 0); /* the oldest */
    }
}

static void answered(const struct sluice_result *r, void *user)
{
    struct look *l = user;
    struct console_call *k = l->call;
    const Sluice__ItemsReply *m = (const Sluice__ItemsReply *)r->reply;
    if (r->code != 0) {
        console_fail(k, r->code, r->message, r->hint);
    } else if (k->http != NULL) {
        for (size_t i = 0; i < m->n_items; i++) {
            take(l, m->items[i]);
        }
        free(l->after);
        l->after = NULL;
        l->after_n = 0;
        if (m->more && m->n_items > 0) {
            const ProtobufCBinaryData *last = &m->items[m->n_items - 1]->key;
            l->after = xmalloc(last->len);
            l->after_n = last->len;
            memcpy(l->after, last->data, last->len);
            ask(l);
        } else if (l->prefix[2] == 's') {
            l->prefix = "j/l/";
            ask(l);
        } else {
            console_reply(k, json_pack("{s:O,s:O}", "states", l->states, "lines", l->lines));
        }
    }
    console_release(k);
}

static void ask(struct look *l)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    const struct sluice_call_options o = {.stream = l->stream, .timeout_ms = TIMEOUT_MS};
    m.prefix = (ProtobufCBinaryData){4, (uint8_t *)(uintptr_t)l->prefix};
    m.after = (ProtobufCBinaryData){l->after_n, l->after};
    m.limit = ITEMS_MAX;
    console_hold(l->call);
    if (front_call(l->client, FRAME_ITEMS, &m.base, &o, answered, l) != 0) {
        console_fail(l->call, SLUICE_E_INTERNAL, NULL, NULL);
        console_release(l->call);
    }
}

/* "delivery", or "DELIVERY" as job_list has it. "": neither. */
static const char *noun_of(const char *kind)
{
    for (int i = SLUICE__JOB_KIND__JOB_NONE + 1; job_noun((Sluice__JobKind)i)[0] != '\0'; i++) {
        if (strcasecmp(job_noun((Sluice__JobKind)i), kind) == 0) {
            return job_noun((Sluice__JobKind)i);
        }
    }
    return "";
}

void job_request(struct console_call *k)
{
    static const struct console_member members[] = {{"kind", CONSOLE_TEXT, 0, 0},
                                                    {"name", CONSOLE_TEXT, 0, 0},
                                                    {"lines", CONSOLE_NUMBER, 0, LINES_MAX}};
    char stream[NAME_MAX_LEN + 1];
    if (!console_takes(k, members, ARRAY_LEN(members))) {
        return;
    }
    const char *noun = noun_of(console_text(k, "kind"));
    if (noun[0] == '\0') {
        console_fail(k, SLUICE_E_INVALID, "'kind' must be delivery, function, mapping or query",
                     NULL);
        return;
    }
    snprintf(stream, sizeof stream, "@%s:%s", noun, console_text(k, "name"));
    const struct map_stream *s = console_stream(k, stream, FRAME_APPLICATION);
    struct front_client *client = s != NULL ? console_client(k) : NULL;
    if (client == NULL) {
        return;
    }
    struct look *l = xcalloc(1, sizeof *l);
    *l = (struct look){.call = k,
                       .client = client,
                       .states = json_array(),
                       .lines = json_array(),
                       .prefix = "j/s/"};
    snprintf(l->stream, sizeof l->stream, "%s", s->name);
    k->work = l;
    k->end = look_free;
    ask(l);
}
