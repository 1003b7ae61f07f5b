/* Serves /api/records, which returns some records of each shard in readable form.
 *
 *   "stream"    the stream's name
 *   "shards"    [{"shard": 0, "offset": 17}, ...] to continue from; default: all open shards.
 *               An entry's "until" is an exclusive end offset, for paging through older records
 *   "from"      "newest" (the last `limit` records), "oldest", "next" (only new records),
 *               "time" with "time_ms", or "sequence" with "sequence"
 *   "limit"     number of records over all shards; default 100
 *   "text"      only records whose data contains this
 *   "key"       only records with this partition key
 *   "wait_ms"   how long to wait if there are no records; at most 20,000
 *   "whole"     do not truncate data to 16 KiB
 *
 * The response's "shards" give the offsets to continue from; scanned records are not returned
 * again, whether they matched or not. "from" is the offset at which the scan began, "from_ms" and
 * "to_ms" are the times of the first and last scanned record, "first" is the shard's oldest offset,
 * and "end" is the offset of its next record. Compaction leaves offsets without a record.
 * records_decode.h has the members of records whose stream declares formats. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/aggregate.h"
#include "client/common/extras_json.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/utf8.h"
#include "proto/util/err.h"
#include "server/console/console_impl.h"
#include "server/console/records_decode.h"
#include "server/lane/traffic.h"
#include "server/state/map/map_compaction.h"
#include "sluice.pb-c.h"

enum {
    SHARDS_MAX = 64,
    LIMIT_MAX = 1000,
    FETCH_BYTES = 256 << 10, /* bytes fetched from one shard at a time */
    /* bytes fetched from all shards together when filtering by text or key */
    SEARCH_BYTES = 4 << 20,
    DATA_SHOWN_MAX = 16 << 10, /* record data is truncated to this many bytes */
    HEADERS_SHOWN_MAX = 100,
    WAIT_MS_MAX = 20000,
    TIMEOUT_MS = 15000
};

struct record_scan;
struct shard_scan {
    struct record_scan *scan;
    uint32_t shard;
    uint64_t offset, until; /* next offset to read; exclusive end offset of the scan */
    /* offset at which the scan began; the shard's first and end offsets, once known */
    uint64_t from, first, end;
    uint64_t unstable;        /* offsets from `end` on that an open transaction hides */
    uint64_t compacted_first; /* where its compacted records begin; UINT64_MAX if it has none */
    /* timestamps of the first and last scanned record; 0 if there was none */
    uint64_t from_ms, to_ms;
    bool begun, closed;
    struct sluice_fetch *fetch;
};
struct record_scan {
    struct console_call *call;
    struct front_client *client;
    char *stream;
    const char *text, *key;
    size_t limit, per_shard;
    uint64_t wait_ms;
    bool waited, whole, responding;
    json_t *records;
    struct records_decoding *decoding; /* NULL if the stream is plain */
    unsigned n_pending, n;
    int code;
    char err[ERR_MAX];
    struct shard_scan shards[SHARDS_MAX];
};

/* ---- formatting records ---- */

static bool contains(const void *p, size_t n, const char *text)
{
    return text[0] == '\0' || memmem(p, n, text, strlen(text)) != NULL;
}

static void set_bytes(json_t *o, const char *name, const void *p, size_t n)
{
    json_t *text = utf8_valid(p, n) ? json_stringn(p, n) : NULL;
    if (text == NULL) {
        char *hex = xmalloc(2 * n + 1);
        hex_write(hex, p, n);
        text = json_stringn(hex, 2 * n);
        free(hex);
        char mark[80];
        snprintf(mark, sizeof mark, "%s_hex", name);
        json_object_set_new(o, mark, text);
        return;
    }
    json_object_set_new(o, name, text);
}

/* Omits headers and keys that are too large, and reports their size instead. The number of headers
 * is always limited, because their JSON needs a hundred times more memory than they do. */
static void set_extras(json_t *o, struct batch_extras x, bool whole)
{
    if (x.n_headers > HEADERS_SHOWN_MAX || (!whole && extras_bytes(&x) > DATA_SHOWN_MAX)) {
        json_object_set_new(o, "extras_omitted", json_integer((json_int_t)extras_bytes(&x)));
        x.key = NULL;
        x.n_headers = 0;
    }
    extras_json_set_member(o, &x);
}

/* Adds a record to the result if it matches the filters. For part of an aggregated record, `sub` is
 * its index and `subs` the number of parts; otherwise `subs` is 0. */
static void add_record(struct shard_scan *s, const struct batch_record *r,
                       const struct batch_extras *x, uint64_t time_ms, uint64_t created_s,
                       uint32_t sub, uint32_t subs)
{
    struct record_scan *l = s->scan;
    if (!contains(r->data, r->data_len, l->text) ||
        (l->key[0] != '\0' &&
         (strlen(l->key) != r->key_len || memcmp(l->key, r->key, r->key_len) != 0))) {
        return;
    }
    char number[SEQNO_TEXT_MAX];
    const struct seqno q = {.shard_created_s = created_s,
                            .shard = s->shard,
                            .offset = r->offset,
                            .time_s = time_ms / 1000};
    seqno_format(&q, number);
    json_t *o = json_pack("{s:i,s:s,s:I,s:I,s:I}", "shard", (int)s->shard, "sequence", number,
                          "offset", (json_int_t)r->offset, "time_ms", (json_int_t)time_ms, "size",
                          (json_int_t)r->data_len);
    console_add_kafka_position(l->call, l->stream, &q, o);
    size_t n = l->whole ? r->data_len : utf8_cut(r->data, r->data_len, DATA_SHOWN_MAX);
    set_bytes(o, "key", r->key, r->key_len);
    set_bytes(o, "data", r->data, n);
    if (x != NULL) {
        set_extras(o, *x, l->whole);
    }
    if (subs > 0) {
        json_object_set_new(o, "sub", json_integer(sub));
        json_object_set_new(o, "subs", json_integer(subs));
    }
    if (l->decoding != NULL) {
        records_decoding_add(l->decoding, o, r, x);
    }
    json_array_append_new(l->records, o);
}

static void add_stored_record(struct shard_scan *s, const struct batch_record *r,
                              const struct batch_extras *x, uint64_t time_ms, uint64_t created_s,
                              struct aggregate_reader *a)
{
    if (!aggregate_open(a, r->data, r->data_len)) {
        add_record(s, r, x, time_ms, created_s, 0, 0);
        return;
    }
    struct batch_record inside;
    for (uint32_t i = 0; aggregate_next(a, &inside); i++) {
        inside.offset = r->offset;
        add_record(s, &inside, NULL, time_ms, created_s, i, a->n);
    }
}

static void read_batches(struct shard_scan *s, const struct sluice_fetched *f)
{
    struct record_scan *l = s->scan;
    struct aggregate_reader aggregate = {0};
    void *scratch = NULL;
    size_t size = 0, before = json_array_size(l->records);
    bool full = false;
    for (size_t at = 0; at + BATCH_HEADER_SIZE <= f->len && !full;) {
        struct batch_reader b;
        struct batch_record r;
        size_t n = get_u32(f->data + at + 4);
        if (batch_reader_open_verified(&b, f->data + at, n, &scratch, &size, NULL) != 0) {
            break;
        }
        struct batch_extras_reader extras;
        struct batch_extras x;
        batch_extras_open(&extras, &b.header, f->data + at);
        while (!full && batch_reader_next(&b, &r) > 0 && batch_extras_next(&extras, &x)) {
            if (r.offset < s->offset) {
                continue;
            }
            if (r.offset >= s->until) {
                s->offset = s->until;
                full = true;
                break;
            }
            s->from_ms = s->from_ms > 0 ? s->from_ms : b.header.time_ms;
            s->to_ms = b.header.time_ms;
            add_stored_record(s, &r, extras_or_null(&x), b.header.time_ms, f->shard_created_s,
                              &aggregate);
            s->offset = r.offset + 1;
            full = json_array_size(l->records) - before >= l->per_shard;
        }
        at += n;
    }
    s->offset = full ? s->offset : min_u64(max_u64(s->offset, f->next_offset), s->until);
    aggregate_reader_deinit(&aggregate);
    free(scratch);
}

/* ---- fetching and responding ---- */

static int compare_by_time(const void *a, const void *b)
{
    const json_t *const *x = a, *const *y = b;
    json_int_t p = json_integer_value(json_object_get(*x, "time_ms")),
               q = json_integer_value(json_object_get(*y, "time_ms"));
    return p != q ? (p > q) - (p < q) : (x > y) - (x < y);
}

static json_t *sort_by_time(json_t *records)
{
    size_t n = json_array_size(records);
    json_t **v = xcalloc(n + 1, sizeof *v), *out = json_array();
    for (size_t i = 0; i < n; i++) {
        v[i] = json_array_get(records, i);
    }
    qsort(v, n, sizeof *v, compare_by_time);
    for (size_t i = 0; i < n; i++) {
        json_array_append(out, v[i]);
    }
    free(v);
    return out;
}

static void record_scan_free(void *work)
{
    struct record_scan *l = work;
    for (unsigned i = 0; i < l->n; i++) {
        if (l->shards[i].fetch != NULL) {
            sluice_fetch_cancel(l->shards[i].fetch);
        }
    }
    records_decoding_close(l->decoding);
    json_decref(l->records);
    free(l->stream);
    free(l);
}

static void send_records(struct record_scan *l)
{
    json_t *shards = json_array();
    for (unsigned i = 0; i < l->n; i++) {
        const struct shard_scan *s = &l->shards[i];
        json_t *o = json_pack("{s:i,s:I,s:I,s:I,s:I,s:I,s:I,s:b}", "shard", (int)s->shard, "offset",
                              (json_int_t)s->offset, "from", (json_int_t)s->from, "from_ms",
                              (json_int_t)s->from_ms, "to_ms", (json_int_t)s->to_ms, "first",
                              (json_int_t)s->first, "end", (json_int_t)s->end, "closed", s->closed);
        if (s->unstable > 0) {
            json_object_set_new(o, "unstable", json_integer((json_int_t)s->unstable));
        }
        if (s->until <= INT64_MAX) {
            json_object_set_new(o, "until", json_integer((json_int_t)s->until));
        }
        json_array_append_new(shards, o);
    }
    json_t *response =
        json_pack("{s:o,s:o}", "records", sort_by_time(l->records), "shards", shards);
    l->responding = true;
    if (l->decoding != NULL) {
        records_decoding_reply(l->decoding, response);
    } else {
        console_reply(l->call, response);
    }
}

static void fetch_all(struct record_scan *l, uint64_t wait_ms);

static void on_fetched(struct sluice_fetched *f, void *user)
{
    struct shard_scan *s = user;
    struct record_scan *l = s->scan;
    s->fetch = NULL;
    l->n_pending--;
    if (l->call->http == NULL || l->responding) { /* the response is complete */
        return;
    }
    if (f->code != 0 && l->code == 0) {
        l->code = f->code;
        err_set(l->err, "shard %u: %s", s->shard, f->message);
    } else if (f->code == 0) {
        s->offset = max_u64(s->offset, f->offset);
        s->from = s->begun ? s->from : s->offset;
        s->begun = true;
        s->first = min_u64(f->first_offset, s->compacted_first);
        s->end = f->end_offset;
        s->unstable = f->unstable;
        traffic_charge(traffic_of(l->call->console->lane, &l->call->caller), QUOTA_BYTES_OUT,
                       f->len);
        read_batches(s, f);
        s->closed = f->closed && s->offset >= f->next_offset;
    }
    if (l->waited && json_array_size(l->records) > 0) {
        /* the other shards' fetches are cancelled; the next request repeats them */
        send_records(l);
    } else if (l->n_pending > 0) {
        return;
    } else if (l->code != 0) {
        console_fail(l->call, l->code, l->err, NULL);
    } else if (json_array_size(l->records) == 0 && l->wait_ms > 0 && !l->waited) {
        l->waited = true;
        fetch_all(l, l->wait_ms);
    } else {
        send_records(l);
    }
}

static void fetch_all(struct record_scan *l, uint64_t wait_ms)
{
    const bool searches = l->text[0] != '\0' || l->key[0] != '\0';
    for (unsigned i = 0; i < l->n; i++) {
        struct shard_scan *s = &l->shards[i];
        const struct sluice_fetch_options o = {
            .offset = s->offset,
            .from_horizon = true,
            .extras = true,
            .accepts = BATCH_ACCEPTS_SPARSE,
            .max_bytes = (uint32_t)max_u64(FETCH_BYTES, searches ? SEARCH_BYTES / l->n : 0),
            .wait_ms = (uint32_t)wait_ms,
            .timeout_ms = TIMEOUT_MS};
        l->n_pending++;
        if (front_fetch(l->client, l->stream, s->shard, &o, on_fetched, s, &s->fetch) != 0) {
            l->n_pending--;
        }
    }
    if (l->n_pending == 0) {
        send_records(l);
    }
}

/* ---- start offsets ---- */

static void on_position(const struct sluice_result *r, void *user)
{
    struct shard_scan *s = user;
    struct record_scan *l = s->scan;
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    l->n_pending--;
    if (r->code != 0 && l->code == 0) {
        l->code = r->code;
        err_set(l->err, "shard %u: %s", s->shard, r->message);
    } else if (r->code == 0) {
        const char *from = console_text(l->call, "from");
        bool newest = from[0] == '\0' || strcmp(from, "newest") == 0;
        s->offset = newest && m->end_offset > l->per_shard ? m->end_offset - l->per_shard
                    : newest                               ? 0
                                                           : m->offset;
        s->end = m->end_offset;
        s->unstable = m->unstable;
    }
    if (l->n_pending == 0 && l->call->http != NULL) {
        if (l->code != 0) {
            console_fail(l->call, l->code, l->err, NULL);
        } else {
            fetch_all(l, 0);
        }
    }
    console_release(l->call);
}

/* Fills *m from the request's "from", "time_ms" and "sequence". Returns false if the call has
 * failed. */
static bool parse_start_position(struct record_scan *l, Sluice__Position *m)
{
    const char *from = console_text(l->call, "from");
    static const struct {
        const char *name;
        Sluice__Position__Kind kind;
    } kinds[] = {{"", SLUICE__POSITION__KIND__LATEST},
                 {"newest", SLUICE__POSITION__KIND__LATEST},
                 {"next", SLUICE__POSITION__KIND__LATEST},
                 {"oldest", SLUICE__POSITION__KIND__TRIM_HORIZON},
                 {"time", SLUICE__POSITION__KIND__AT_TIME},
                 {"sequence", SLUICE__POSITION__KIND__AT_SEQUENCE}};
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (strcmp(kinds[i].name, from) == 0) {
            m->kind = kinds[i].kind;
            m->time_ms = console_number(l->call, "time_ms", 0);
            m->sequence = (char *)(uintptr_t)console_text(l->call, "sequence");
            return true;
        }
    }
    console_fail(l->call, SLUICE_E_INVALID, "'from' must be newest, oldest, next, time or sequence",
                 NULL);
    return false;
}

static void resolve_start_offsets(struct record_scan *l)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    struct console_call *k = l->call;
    if (!parse_start_position(l, &m)) {
        return;
    }
    m.accepts = BATCH_ACCEPTS_SPARSE;
    console_hold(k);
    for (unsigned i = 0; i < l->n; i++) {
        struct shard_scan *s = &l->shards[i];
        const struct sluice_call_options o = {
            .stream = l->stream, .shard = s->shard, .timeout_ms = TIMEOUT_MS};
        m.shard = s->shard;
        l->n_pending++;
        console_hold(k);
        if (front_call(l->client, FRAME_POSITION, &m.base, &o, on_position, s) != 0) {
            l->n_pending--;
            console_release(k);
        }
    }
    if (l->n_pending == 0 && k->http != NULL) {
        send_records(l);
    }
    console_release(k);
}

/* ---- validating given offsets ---- */

static void on_end_offset(const struct sluice_result *r, void *user)
{
    struct shard_scan *s = user;
    struct console_call *k = s->scan->call;
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    if (r->code == 0 && !s->begun && s->offset > m->end_offset + m->unstable) {
        char err[ERR_MAX];
        err_set(err, "shard %u ends at offset %" PRIu64 ": there is no offset %" PRIu64 " yet",
                s->shard, m->end_offset + m->unstable, s->offset);
        console_fail(k, SLUICE_E_INVALID, err, NULL);
    }
    console_release(k);
}

/* Fails the call early if a given offset is past the end of its shard. A fetch there would only
 * time out, because another replica might have more records. The leaders are queried in parallel
 * with the fetches, so existing records are returned without delay, even if a shard has no
 * leader. */
static void check_start_offsets(struct record_scan *l)
{
    for (unsigned i = 0; i < l->n; i++) {
        struct shard_scan *s = &l->shards[i];
        Sluice__Position m = SLUICE__POSITION__INIT;
        const struct sluice_call_options o = {
            .stream = l->stream, .shard = s->shard, .timeout_ms = TIMEOUT_MS};
        m.kind = SLUICE__POSITION__KIND__LATEST;
        m.shard = s->shard;
        console_hold(l->call);
        if (s->offset == 0 ||
            front_call(l->client, FRAME_POSITION, &m.base, &o, on_end_offset, s) != 0) {
            console_release(l->call);
        }
    }
}

/* ---- selecting shards ---- */

static bool add_shard(struct record_scan *l, uint32_t shard, uint64_t offset, uint64_t until)
{
    if (l->n == SHARDS_MAX) {
        return false;
    }
    l->shards[l->n++] = (struct shard_scan){
        .scan = l, .shard = shard, .offset = offset, .until = until, .compacted_first = UINT64_MAX};
    return true;
}

/* Selects the shards to scan: those in `wanted`, the shard of the given sequence number, or all
 * open ones. Returns false if there are too many or the sequence number is invalid. */
static bool select_shards(struct record_scan *l, const struct map_stream *s, const json_t *wanted)
{
    struct seqno q;
    bool fits = true;
    if (strcmp(console_text(l->call, "from"), "sequence") == 0 && wanted == NULL) {
        return seqno_parse(console_text(l->call, "sequence"), &q) &&
               add_shard(l, q.shard, 0, UINT64_MAX);
    }
    if (wanted == NULL) {
        for (unsigned i = 0; i < s->n_open; i++) {
            fits = fits && add_shard(l, s->open[i]->shard, 0, UINT64_MAX);
        }
        return fits;
    }
    for (size_t i = 0; i < json_array_size(wanted); i++) {
        const json_t *w = json_array_get(wanted, i);
        uint64_t shard = console_number_of(json_is_object(w) ? json_object_get(w, "shard") : w, 0);
        fits = fits &&
               add_shard(l, (uint32_t)shard, console_number_of(json_object_get(w, "offset"), 0),
                         console_number_of(json_object_get(w, "until"), UINT64_MAX));
    }
    return fits;
}

static bool has_offsets(const json_t *wanted)
{
    return json_object_get(json_array_get(wanted, 0), "offset") != NULL;
}

/* ---- starting the scan ---- */

static void start_scan(struct record_scan *l)
{
    if (has_offsets(json_object_get(l->call->input, "shards"))) {
        check_start_offsets(l);
        fetch_all(l, 0);
    } else {
        resolve_start_offsets(l);
    }
}

/* Ends one of the requests of find_compacted_records(), and with the last one that step. */
static void end_horizon_request(struct record_scan *l)
{
    struct console_call *k = l->call;
    if (--l->n_pending == 0 && k->http != NULL) {
        start_scan(l);
    }
    console_release(k);
}

static void on_horizon(const struct sluice_result *r, void *user)
{
    struct shard_scan *s = user;
    if (r->code == 0) {
        s->compacted_first = ((const Sluice__PositionReply *)r->reply)->offset;
    } else {
        char err[ERR_MAX];
        err_set(err, "shard %u: %s", s->shard, r->message);
        console_fail(s->scan->call, r->code, err, NULL);
    }
    end_horizon_request(s->scan);
}

/* A fetch from a shard's log does not report the compacted records that precede it. */
static void find_compacted_records(struct record_scan *l)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.kind = SLUICE__POSITION__KIND__TRIM_HORIZON;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    l->n_pending++; /* for this function itself */
    console_hold(l->call);
    for (struct shard_scan *s = l->shards; s < l->shards + l->n; s++) {
        const struct sluice_call_options o = {
            .stream = l->stream, .shard = s->shard, .timeout_ms = TIMEOUT_MS};
        m.shard = s->shard;
        l->n_pending++;
        console_hold(l->call);
        int code = front_call(l->client, FRAME_POSITION, &m.base, &o, on_horizon, s);
        if (code != 0) {
            on_horizon(&(struct sluice_result){.code = code, .message = ""}, s);
        }
    }
    end_horizon_request(l);
}

/* Validates the request's "shards". Entries of an earlier response may be sent back unchanged. */
static bool validate_shards(const json_t *wanted, char err[ERR_MAX])
{
    static const struct console_member members[] = {{"shard", CONSOLE_NUMBER, 0, UINT32_MAX},
                                                    {"offset", CONSOLE_NUMBER, 0, INT64_MAX},
                                                    {"until", CONSOLE_NUMBER, 0, INT64_MAX},
                                                    {"from", CONSOLE_ANY, 0, 0},
                                                    {"from_ms", CONSOLE_ANY, 0, 0},
                                                    {"to_ms", CONSOLE_ANY, 0, 0},
                                                    {"first", CONSOLE_ANY, 0, 0},
                                                    {"end", CONSOLE_ANY, 0, 0},
                                                    {"unstable", CONSOLE_ANY, 0, 0},
                                                    {"closed", CONSOLE_ANY, 0, 0}};
    for (size_t i = 0; i < json_array_size(wanted); i++) {
        const json_t *w = json_array_get(wanted, i);
        const bool number =
            json_is_integer(w) && json_integer_value(w) >= 0 && json_integer_value(w) <= UINT32_MAX;
        if (!number && json_object_get(w, "shard") == NULL) {
            return err_fail(err, "'shards' must be a list of numbers, or of objects with 'shard'");
        }
        if (!number && !console_check_object(w, members, ARRAY_LEN(members), err)) {
            return false;
        }
    }
    return true;
}

void records_request(struct console_call *k)
{
    static const struct console_member members[] = {{"stream", CONSOLE_TEXT, 0, 0},
                                                    {"from", CONSOLE_TEXT, 0, 0},
                                                    {"time_ms", CONSOLE_NUMBER, 0, INT64_MAX},
                                                    {"sequence", CONSOLE_TEXT, 0, 0},
                                                    {"shards", CONSOLE_LIST, 0, 0},
                                                    {"key", CONSOLE_TEXT, 0, 0},
                                                    {"text", CONSOLE_TEXT, 0, 0},
                                                    {"limit", CONSOLE_NUMBER, 1, LIMIT_MAX},
                                                    {"wait_ms", CONSOLE_NUMBER, 0, WAIT_MS_MAX},
                                                    {"whole", CONSOLE_BOOL, 0, 0}};
    char err[ERR_MAX];
    if (!console_check_input(k, members, ARRAY_LEN(members))) {
        return;
    }
    const json_t *wanted = json_object_get(k->input, "shards");
    wanted = json_is_null(wanted) ? NULL : wanted;
    if (!validate_shards(wanted, err)) {
        console_fail(k, SLUICE_E_INVALID, err, NULL);
        return;
    }
    const struct map_stream *s = console_stream(k, console_text(k, "stream"), FRAME_FETCH);
    struct front_client *client = s != NULL ? console_client(k) : NULL;
    if (client == NULL) {
        return;
    }
    struct record_scan *l = xcalloc(1, sizeof *l);
    *l = (struct record_scan){.call = k,
                              .client = client,
                              .stream = xstrdup(s->name),
                              .text = console_text(k, "text"),
                              .key = console_text(k, "key"),
                              .limit = console_number(k, "limit", 100),
                              .wait_ms = console_number(k, "wait_ms", 0),
                              .whole = json_is_true(json_object_get(k->input, "whole")),
                              .records = json_array()};
    l->decoding = records_decoding_open(k, s, l->whole ? UINT32_MAX : DATA_SHOWN_MAX);
    k->work = l;
    k->end = record_scan_free;
    if (!select_shards(l, s, wanted)) {
        console_fail(k, SLUICE_E_INVALID,
                     "at most 64 shards can be read at once (select them with \"shards\"), and a "
                     "sequence number must be valid",
                     NULL);
        return;
    }
    l->per_shard = max_u64(l->limit / max_u64(l->n, 1), 1);
    if (map_stream_copy(k->console->lane->map, s) != NULL) {
        find_compacted_records(l);
    } else {
        start_scan(l);
    }
}
