/* records_search.c: finds the newest or the oldest `limit` matches of all shards.
 *
 * Shards can only be read forward, so a backward search reads one window of offsets after the
 * other. A shard is finished when the rest of it cannot have a match that would be kept. */
#include "server/console/records_scan.h"

enum {
    WINDOW_FIRST = 256,    /* offsets */
    WINDOW_RECORDS = 4096, /* a window grows until it has so many records */
    MATCH_BYTES_MAX = 32 << 20
};

#define SEARCH_ADVICE "Set \"partial\" to read in pages, or use 'sluice get'"

static uint64_t get_number(const json_t *record, const char *name)
{
    return console_number_of(json_object_get(record, name), 0);
}

static void open_window(struct shard_scan *s)
{
    s->until = s->search.begin;
    s->search.begin -= min_u64(s->search.size, s->search.begin);
    s->offset = s->search.begin;
    s->n_scanned = 0;
}

void search_begin(struct shard_scan *s)
{
    s->search.until = s->until;
    s->until = s->search.stop = min_u64(s->until, s->end);
    if (s->scan->backward) {
        s->search.begin = s->search.stop;
        s->search.size = WINDOW_FIRST;
        open_window(s);
    }
}

/* ---- the matches ---- */

/* Returns the match that is the nth closest to where the search started. */
static json_t *get_match(const struct record_scan *l, size_t n)
{
    return json_array_get(l->records, l->backward ? json_array_size(l->records) - 1 - n : n);
}

static bool share_stored_record(const json_t *a, const json_t *b)
{
    return get_number(a, "shard") == get_number(b, "shard") &&
           get_number(a, "offset") == get_number(b, "offset");
}

static void discard_match(struct record_scan *l, const json_t *match)
{
    const uint64_t shard = get_number(match, "shard");
    const uint64_t boundary = get_number(match, "offset") + l->backward;
    for (struct shard_scan *s = l->shards; s < l->shards + l->n; s++) {
        if (s->shard == shard &&
            (!s->search.discarded || (boundary > s->search.boundary) == l->backward)) {
            s->search.discarded = true;
            s->search.boundary = boundary;
        }
    }
    records_decoding_remove(l->decoding, match);
}

/* The matches in one aggregate stay together, because an offset cannot point between them. */
static void discard_surplus(struct record_scan *l)
{
    scan_sort_records(l);
    size_t kept = min_u64(l->limit, json_array_size(l->records));
    while (kept < json_array_size(l->records) &&
           share_stored_record(get_match(l, kept - 1), get_match(l, kept))) {
        kept++;
    }
    for (size_t n = json_array_size(l->records); n > kept; n--) {
        discard_match(l, get_match(l, n - 1));
        json_array_remove(l->records, l->backward ? 0 : n - 1);
    }
}

static bool matches_are_too_large(const struct record_scan *l)
{
    uint64_t bytes = 0;
    for (size_t i = 0; l->whole && i < json_array_size(l->records); i++) {
        bytes += get_number(json_array_get(l->records, i), "size");
    }
    return bytes > MATCH_BYTES_MAX;
}

/* ---- the shards ---- */

/* Returns true if the matches that are kept precede all that the shard's unread part can have. */
static bool is_past_matches(const struct shard_scan *s)
{
    const struct record_scan *l = s->scan;
    if (json_array_size(l->records) < l->limit || s->to_ms == 0) {
        return false;
    }
    uint64_t last_ms = get_number(get_match(l, l->limit - 1), "time_ms");
    return s->search.discarded || (l->backward ? s->from_ms < last_ms : s->to_ms > last_ms);
}

static bool needs_fetch(struct shard_scan *s)
{
    if (!s->scan->backward) {
        return s->offset < s->until && !is_past_matches(s);
    }
    if (s->offset < s->until) {
        return true;
    }
    if (s->search.begin <= s->first || is_past_matches(s)) {
        return false;
    }
    s->search.size *= s->n_scanned < WINDOW_RECORDS ? 2 : 1;
    open_window(s);
    return true;
}

bool search_advance(struct shard_scan *s)
{
    struct record_scan *l = s->scan;
    s->search.reached_close |= s->closed;
    discard_surplus(l);
    bool continues = needs_fetch(s);
    if (matches_are_too_large(l)) {
        scan_fail(s, SLUICE_E_TOO_LARGE, "the matches exceed 32 MiB. " SEARCH_ADVICE);
    } else if (continues && env_now_ns(l->call->console->lane->env) > l->deadline_ns) {
        scan_fail(s, SLUICE_E_REFUSED,
                  l->key_search != NULL ? "it has not finished in time"
                                        : "the search has not finished in time. " SEARCH_ADVICE);
    }
    return continues && l->code == 0;
}

void search_finish(struct record_scan *l)
{
    l->searches = false;
    l->per_shard = max_u64(l->limit / max_u64(l->n, 1), 1);
    for (struct shard_scan *s = l->shards; s < l->shards + l->n; s++) {
        s->until = s->search.until;
        if (l->backward) {
            s->offset = s->search.stop;
            s->from = s->search.discarded ? s->search.boundary : max_u64(s->search.begin, s->first);
        } else if (s->search.discarded) {
            s->offset = s->search.boundary;
        }
        s->closed = s->search.reached_close && s->offset >= s->end;
    }
}
