/* Serves /api/records, which returns some records of each shard in readable form.
 *
 *   "stream"    the stream's name
 *   "shards"    [{"shard": 0, "offset": 17}, ...] to continue from; default: all shards,
 *               or the open ones for "next", and for "newest" without a filter.
 *               An entry's "until" is an exclusive end offset, for paging through older records
 *   "from"      "newest" (the last `limit` records), "oldest", "next" (only new records),
 *               "time" with "time_ms", or "sequence" with "sequence"
 *   "limit"     number of records over all shards; default 100
 *   "text"      only records whose data contains this
 *   "key"       only records with this key (client/common/record_key.h); see "integer_keys"
 *   "partial"   a filter without offsets also reads only one page, instead of searching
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

#include "client/common/extras_json.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/record_formats.h"
#include "proto/utf8.h"
#include "proto/util/err.h"
#include "server/console/records_scan.h"
#include "server/lane/traffic.h"
#include "server/state/map/map_compaction.h"
#include "sluice.pb-c.h"

enum {
    FETCH_BYTES = 256 << 10, /* bytes fetched from one shard at a time */
    /* bytes fetched from all shards together for a page with a filter */
    SEARCH_BYTES = 4 << 20,
    DATA_SHOWN_MAX = 16 << 10, /* record data is truncated to this many bytes */
    HEADERS_SHOWN_MAX = 100,
    WAIT_MS_MAX = 20000,
    TIMEOUT_MS = 15000
};

/* ---- formatting records ---- */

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

static void add_record(struct shard_scan *s, const struct scanned_record *scanned)
{
    struct record_scan *l = s->scan;
    const struct batch_record *r = &scanned->record;
    const struct batch_extras *x = scanned->extras;
    const uint64_t time_ms = scanned->time_ms;
    char number[SEQNO_TEXT_MAX];
    const struct seqno q = {.shard_created_s = scanned->shard_created_s,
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
    if (scanned->subs > 0) {
        json_object_set_new(o, "sub", json_integer(scanned->sub));
        json_object_set_new(o, "subs", json_integer(scanned->subs));
    }
    if (record_formats_are_encoded(records_decoding_get_formats(l->decoding))) {
        records_decoding_add(l->decoding, o, r, x);
    }
    json_array_append_new(l->records, o);
}

static bool read_record(struct shard_scan *s, const struct scanned_record *r, void *arg)
{
    (void)arg;
    s->from_ms = s->from_ms > 0 ? min_u64(s->from_ms, r->time_ms) : r->time_ms;
    s->to_ms = max_u64(s->to_ms, r->time_ms);
    s->n_scanned++;
    bool matches = scan_filter_matches(s->scan, r);
    if (matches && s->scan->key_search != NULL) {
        s->scan->key_search->match(s->scan->key_search, s->shard, r);
    } else if (matches) {
        add_record(s, r);
        s->n_added++;
    }
    return s->n_added < s->scan->per_shard;
}

bool scan_read_batches(struct shard_scan *s, const struct sluice_fetched *f, uint64_t until)
{
    s->offset = scan_visit_records(s, f, until, read_record, NULL);
    return s->n_added < s->scan->per_shard;
}

/* ---- fetching and responding ---- */

static int compare_by_arrival(const void *a, const void *b)
{
    static const char *const names[] = {"time_ms", "shard", "offset", "sub"};
    const json_t *const *x = a, *const *y = b;
    json_int_t p = 0, q = 0;
    for (size_t i = 0; i < ARRAY_LEN(names) && p == q; i++) {
        p = json_integer_value(json_object_get(*x, names[i]));
        q = json_integer_value(json_object_get(*y, names[i]));
    }
    return (p > q) - (p < q);
}

void scan_sort_records(struct record_scan *l)
{
    size_t n = json_array_size(l->records);
    json_t **v = xcalloc(n + 1, sizeof *v), *sorted = json_array();
    for (size_t i = 0; i < n; i++) {
        v[i] = json_array_get(l->records, i);
    }
    qsort(v, n, sizeof *v, compare_by_arrival);
    for (size_t i = 0; i < n; i++) {
        json_array_append(sorted, v[i]);
    }
    free(v);
    json_decref(l->records);
    l->records = sorted;
}

void record_scan_free(void *scan)
{
    struct record_scan *l = scan;
    for (unsigned i = 0; i < l->n; i++) {
        if (l->shards[i].fetch != NULL) {
            sluice_fetch_cancel(l->shards[i].fetch);
        }
    }
    env_timer_close(&l->poll);
    scan_filter_close(l);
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
    scan_sort_records(l);
    json_t *response = json_pack("{s:O,s:o}", "records", l->records, "shards", shards);
    l->responding = true;
    if (l->decoding != NULL) {
        records_decoding_reply(l->decoding, response);
    } else {
        console_reply(l->call, response);
    }
}

void scan_fail(struct shard_scan *s, int code, const char *message)
{
    if (s->scan->code == 0) {
        s->scan->code = code;
        err_set(s->scan->err, "shard %u: %s", s->shard, message);
    }
}

static void on_fetched(struct sluice_fetched *f, void *user)
{
    struct shard_scan *s = user;
    struct record_scan *l = s->scan;
    s->fetch = NULL;
    if (l->call->http == NULL || l->responding) { /* the response is complete */
        return;
    }
    if (f->code != 0) {
        scan_fail(s, f->code, f->message);
        scan_finish_fetch(s, f);
        return;
    }
    s->offset = max_u64(s->offset, f->offset);
    s->from = s->begun ? s->from : s->offset;
    s->begun = true;
    s->first = min_u64(f->first_offset, s->compacted_first);
    s->end = f->end_offset;
    s->unstable = f->unstable;
    s->n_added = 0;
    traffic_charge(traffic_of(l->call->console->lane, &l->call->caller), QUOTA_BYTES_OUT, f->len);
    if (scan_filter_needs_worker(l)) {
        scan_filter_decode(s, f);
    } else {
        scan_read_batches(s, f, s->until);
        scan_finish_fetch(s, f);
    }
}

static void fetch_shard(struct shard_scan *s, uint64_t wait_ms)
{
    struct record_scan *l = s->scan;
    const bool reads_far = scan_filter_is_set(l) && !l->searches && !scan_filter_needs_worker(l);
    const struct sluice_fetch_options o = {
        .offset = s->offset,
        .from_horizon = true,
        .extras = true,
        .accepts = BATCH_ACCEPTS_SPARSE,
        .max_bytes = (uint32_t)max_u64(FETCH_BYTES, reads_far ? SEARCH_BYTES / l->n : 0),
        .wait_ms = (uint32_t)wait_ms,
        .timeout_ms = TIMEOUT_MS};
    int code = front_fetch(l->client, l->stream, s->shard, &o, on_fetched, s, &s->fetch);
    if (code != 0) {
        scan_fail(s, code, sluice_error_text(code));
    }
    l->n_pending += code == 0;
}

static void continue_key_search(struct record_scan *l);

static void respond(struct record_scan *l)
{
    if (l->key_search != NULL) {
        continue_key_search(l);
    } else if (l->code != 0) {
        console_fail(l->call, l->code, l->err, NULL);
    } else {
        send_records(l);
    }
}

static void fetch_all(struct record_scan *l, uint64_t wait_ms)
{
    for (unsigned i = 0; i < l->n; i++) {
        fetch_shard(&l->shards[i], wait_ms);
    }
    if (l->n_pending == 0) {
        respond(l);
    }
}

void scan_finish_fetch(struct shard_scan *s, const struct sluice_fetched *f)
{
    struct record_scan *l = s->scan;
    l->n_pending--;
    s->closed = f->code == 0 && f->closed && s->offset >= f->next_offset;
    if (l->searches && l->code == 0 && search_advance(s)) {
        fetch_shard(s, 0);
    }
    if (l->searches && l->n_pending == 0) {
        search_finish(l);
    }
    const bool has_records = json_array_size(l->records) > 0;
    if (l->waited && has_records) {
        /* the other shards' fetches are cancelled; the next request repeats them */
        send_records(l);
    } else if (l->n_pending > 0) {
        return;
    } else if (l->code == 0 && !has_records && l->wait_ms > 0 && !l->waited) {
        l->waited = true;
        fetch_all(l, l->wait_ms);
    } else {
        respond(l);
    }
}

/* ---- start offsets ---- */

static void check_transactions(struct shard_scan *s, const Sluice__PositionReply *m)
{
    struct record_scan *l = s->scan;
    l->awaits_transaction |=
        undecided_wait_continues(&s->undecided, m, env_now_ns(l->call->console->lane->env));
    if (s->undecided.err[0] != '\0') {
        scan_fail(s, SLUICE_E_REFUSED, s->undecided.err);
    }
}

static void on_position(const struct sluice_result *r, void *user)
{
    struct shard_scan *s = user;
    struct record_scan *l = s->scan;
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    l->n_pending--;
    if (r->code != 0) {
        scan_fail(s, r->code, r->message);
    } else {
        s->offset = l->backward ? m->end_offset - min_u64(l->per_shard, m->end_offset) : m->offset;
        s->end = m->end_offset;
        s->unstable = m->unstable;
        check_transactions(s, m);
    }
    if (l->n_pending == 0 && l->call->http != NULL) {
        if (l->code != 0) {
            respond(l);
        } else if (l->awaits_transaction) {
            env_timer_start_ms(&l->poll, UNDECIDED_POLL_MS);
        } else {
            for (unsigned i = 0; l->searches && i < l->n; i++) {
                search_begin(&l->shards[i]);
            }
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
    if (l->key_search == NULL && !parse_start_position(l, &m)) {
        return;
    }
    m.accepts = BATCH_ACCEPTS_SPARSE;
    m.with_transactions = l->searches;
    l->awaits_transaction = false;
    console_hold(k);
    for (unsigned i = 0; i < l->n; i++) {
        struct shard_scan *s = &l->shards[i];
        const struct sluice_call_options o = {
            .stream = l->stream, .shard = s->shard, .timeout_ms = TIMEOUT_MS};
        m.shard = s->shard;
        l->n_pending++;
        console_hold(k);
        int code = front_call(l->client, FRAME_POSITION, &m.base, &o, on_position, s);
        if (code != 0) {
            scan_fail(s, code, sluice_error_text(code));
            l->n_pending--;
            console_release(k);
        }
    }
    if (l->n_pending == 0 && k->http != NULL) {
        respond(l);
    }
    console_release(k);
}

static void on_poll(struct env_timer *t)
{
    struct record_scan *l = container_of(t, struct record_scan, poll);
    if (l->call->http != NULL) {
        resolve_start_offsets(l);
    }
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

static bool is_from(struct console_call *k, const char *position)
{
    return strcmp(console_text(k, "from"), position) == 0;
}

static bool add_shard(struct record_scan *l, uint32_t shard, uint64_t offset, uint64_t until)
{
    if (l->n == SCAN_SHARDS_MAX) {
        return false;
    }
    const char *advice = l->key_search == NULL ? ", or set \"partial\" to read in pages" : "";
    l->shards[l->n++] = (struct shard_scan){.scan = l,
                                            .shard = shard,
                                            .offset = offset,
                                            .until = until,
                                            .compacted_first = UINT64_MAX,
                                            .undecided = undecided_wait_make(until, advice)};
    return true;
}

/* Selects the shards to scan: those in `wanted`, the shard of the given sequence number, or all
 * that can have such records. Returns false if there are too many or the sequence number is
 * invalid. */
static bool select_shards(struct record_scan *l, const struct map_stream *s, const json_t *wanted)
{
    struct seqno q;
    bool fits = true;
    if (is_from(l->call, "sequence") && wanted == NULL) {
        return seqno_parse(console_text(l->call, "sequence"), &q) &&
               add_shard(l, q.shard, 0, UINT64_MAX);
    }
    if (wanted == NULL) {
        bool only_open = l->backward ? !l->searches : is_from(l->call, "next");
        for (unsigned i = 0; i < (only_open ? s->n_open : s->n_shards); i++) {
            fits = fits &&
                   add_shard(l, only_open ? s->open[i]->shard : s->shards[i].shard, 0, UINT64_MAX);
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

static struct record_scan *open_scan(struct console_call *k, const struct map_stream *s,
                                     struct key_search *search)
{
    struct record_scan *l = xcalloc(1, sizeof *l);
    *l = (struct record_scan){.call = k,
                              .client = k->client,
                              .stream = xstrdup(s->name),
                              .key_search = search,
                              .limit = console_number(k, "limit", 100),
                              .whole = json_is_true(json_object_get(k->input, "whole")),
                              .records = json_array()};
    l->decoding = records_decoding_open(k, s, l->whole ? UINT32_MAX : DATA_SHOWN_MAX);
    l->deadline_ns = env_now_ns(k->console->lane->env) + (uint64_t)TIMEOUT_MS * 1000000;
    env_timer_init(k->console->lane->env, &l->poll, on_poll);
    scan_filter_open(l);
    return l;
}

/* Searches the next group of shards, or reports the result. */
static void continue_key_search(struct record_scan *l)
{
    const Sluice__StreamInfo *s = l->key_search->stream;
    if (l->code != 0 || l->n_started == s->n_shards) {
        l->responding = true;
        l->key_search->done(l->key_search, l->code, l->err);
        return;
    }
    l->n = 0;
    while (l->n_started < s->n_shards &&
           add_shard(l, s->shards[l->n_started]->shard, 0, UINT64_MAX)) {
        l->n_started++;
    }
    l->searches = true;
    l->per_shard = l->limit;
    resolve_start_offsets(l);
}

struct record_scan *scan_find_key(struct console_call *k, const struct map_stream *s,
                                  struct key_search *search)
{
    struct record_scan *l = open_scan(k, s, search);
    continue_key_search(l);
    return l;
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
                                                    {"limit", CONSOLE_NUMBER, 1, SCAN_LIMIT_MAX},
                                                    {"wait_ms", CONSOLE_NUMBER, 0, WAIT_MS_MAX},
                                                    {"integer_keys", CONSOLE_BOOL, 0, 0},
                                                    {"partial", CONSOLE_BOOL, 0, 0},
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
    struct record_scan *l = open_scan(k, s, NULL);
    l->backward = is_from(k, "") || is_from(k, "newest");
    l->wait_ms = console_number(k, "wait_ms", 0);
    l->searches = scan_filter_is_set(l) && !has_offsets(wanted) && !is_from(k, "next") &&
                  !json_is_true(json_object_get(k->input, "partial"));
    k->work = l;
    k->end = record_scan_free;
    if (!select_shards(l, s, wanted)) {
        console_fail(k, SLUICE_E_INVALID,
                     "at most 64 shards can be read at once (select them with \"shards\"), and a "
                     "sequence number must be valid",
                     NULL);
        return;
    }
    l->per_shard = !l->searches  ? max_u64(l->limit / max_u64(l->n, 1), 1)
                   : l->backward ? SCAN_LIMIT_MAX
                                 : l->limit;
    if (map_stream_copy(k->console->lane->map, s) != NULL) {
        find_compacted_records(l);
    } else {
        start_scan(l);
    }
}
