/* See put_tombstone.h. */
#include "server/console/put_tombstone.h"

#include "proto/base.h"
#include "proto/message.h"

enum { DESCRIBE_TIMEOUT_MS = 15000 };

static void fail_search(struct tombstone_search *t, int code, const char *message)
{
    char err[ERR_MAX];
    err_set(err, "nothing was deleted, because the search for the key failed: %.800s",
            message[0] != '\0' ? message : sluice_error_text(code));
    console_fail(t->call, code, err,
                 "use 'sluice put --delete'. If only Sluice's or Kinesis's clients write the key, "
                 "add \"search\": \"hash\" instead");
}

static void add_match(struct key_search *search, uint32_t shard, const struct scanned_record *r)
{
    struct tombstone_search *t = container_of(search, struct tombstone_search, search);
    const struct tombstone_match match = {shard, &r->record, r->extras};
    tombstone_target_add(&t->targets, &t->arena, search->stream, &match);
}

static void on_searched(struct key_search *search, int code, const char *message)
{
    struct tombstone_search *t = container_of(search, struct tombstone_search, search);
    if (code != 0) {
        fail_search(t, code, message);
    } else {
        t->done(t);
    }
}

static void search_stream(struct tombstone_search *t, const Sluice__StreamReply *reply)
{
    struct console_call *k = t->call;
    const struct map_stream *s =
        cluster_map_stream(k->console->lane->map, console_account(k), t->stream);
    if (s == NULL || reply->stream == NULL) {
        fail_search(t, SLUICE_E_NOT_FOUND, "");
    } else if (!tombstone_needs_search(reply->stream)) {
        t->done(t);
    } else {
        t->description = message_clone(&reply->base);
        t->search = (struct key_search){t->description->stream, t->key, add_match, on_searched};
        arena_init(&t->arena, SIZE_MAX);
        t->scan = scan_find_key(k, s, &t->search);
    }
}

static void on_stream_described(const struct sluice_result *r, void *user)
{
    struct tombstone_search *t = user;
    struct console_call *k = t->call;
    if (r->code != 0) {
        fail_search(t, r->code, r->message);
    } else if (k->http != NULL) {
        search_stream(t, (const Sluice__StreamReply *)r->reply);
    }
    console_release(k);
}

void tombstone_search_start(struct tombstone_search *t)
{
    const struct sluice_call_options o = {.timeout_ms = DESCRIBE_TIMEOUT_MS};
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.account = (char *)console_account(t->call);
    m.name = (char *)t->stream;
    m.fresh = true;
    console_hold(t->call);
    int code =
        front_call(t->call->client, FRAME_STREAM_DESCRIBE, &m.base, &o, on_stream_described, t);
    if (code != 0) {
        on_stream_described(&(struct sluice_result){.code = code, .message = ""}, t);
    }
}

void tombstone_search_close(struct tombstone_search *t)
{
    if (t->scan != NULL) {
        record_scan_free(t->scan);
        arena_deinit(&t->arena);
    }
    sluice__stream_reply__free_unpacked(t->description, NULL);
}
