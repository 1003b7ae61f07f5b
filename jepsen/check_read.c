/* check_read.c: takes a history's lines apart. A field that is missing or of the wrong type makes the file unreadable: a judge that guesses judges something else. */
#include "jepsen/check_read.h"

#include "proto/base.h"
#include "proto/error.h"
#include "proto/seqno.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

/* One line; `wrong` is what is wrong with it, empty as long as nothing is. */
struct line { struct history *h; struct run_info *info; const json_t *json; char wrong[160]; };

__attribute__((format(printf, 2, 3))) static void wrong(struct line *l, const char *format, ...)
{
    if (l->wrong[0] == '\0') {
        va_list args;
        va_start(args, format);
        vsnprintf(l->wrong, sizeof l->wrong, format, args);
        va_end(args);
    }
}

/* ---- fields ---- */

static const json_t *field(const struct line *l, const char *name)
{
    const json_t *v = json_object_get(l->json, name);
    return json_is_null(v) ? NULL : v;
}

static uint64_t number_or(struct line *l, const char *name, uint64_t absent)
{
    const json_t *v = field(l, name);
    if (v != NULL && (!json_is_integer(v) || json_integer_value(v) < 0)) {
        wrong(l, "\"%s\" is no natural number", name);
    }
    return v == NULL ? absent : (uint64_t)json_integer_value(v);
}

static uint64_t number(struct line *l, const char *name)
{
    if (field(l, name) == NULL) {
        wrong(l, "\"%s\" is missing", name);
    }
    return number_or(l, name, 0);
}

static bool flag(struct line *l, const char *name)
{
    const json_t *v = field(l, name);
    if (v != NULL && !json_is_boolean(v)) {
        wrong(l, "\"%s\" is neither true nor false", name);
    }
    return json_is_true(v);
}

static const char *text_or(struct line *l, const char *name, const char *absent)
{
    const json_t *v = field(l, name);
    if (v != NULL && !json_is_string(v)) {
        wrong(l, "\"%s\" is no string", name);
    }
    return json_is_string(v) ? json_string_value(v) : absent;
}

static enum check_result result_of(struct line *l)
{
    const char *r = text_or(l, "r", "");
    if (strcmp(r, "ok") != 0 && strcmp(r, "fail") != 0 && strcmp(r, "info") != 0) {
        wrong(l, "\"r\" is not ok, fail or info");
    }
    return strcmp(r, "ok") == 0 ? CHECK_OK : strcmp(r, "fail") == 0 ? CHECK_FAIL : CHECK_INFO;
}

static uint32_t stream_of(struct line *l)
{
    const char *name = text_or(l, "stream", NULL);
    return name != NULL ? history_stream(l->h, name) : 0;
}

/* A shard of the line's stream. */
static uint32_t shard_in(struct line *l, uint64_t shard)
{
    uint32_t stream = stream_of(l);
    if (shard >> CHECK_STREAM_SHIFT != 0 || stream >= UINT32_MAX >> CHECK_STREAM_SHIFT) {
        wrong(l, "too many shards, or streams with shards");
    }
    return stream << CHECK_STREAM_SHIFT | (uint32_t)shard;
}

/* Its offset; and that the shard was created when all its numbers say it was. */
static uint64_t offset_of(struct line *l, const json_t *sequence, uint32_t shard, uint64_t *created_s)
{
    struct seqno s = {0};
    if (!json_is_string(sequence) || !seqno_parse(json_string_value(sequence), &s)) {
        wrong(l, "a sequence number is missing, or none");
    } else if (s.shard != (shard & ((1u << CHECK_STREAM_SHIFT) - 1))) {
        wrong(l, "the sequence number %s is of shard %u", json_string_value(sequence), s.shard);
    }
    *created_s = s.shard_created_s;
    return s.offset;
}

static void hash_of(struct line *l, const json_t *v, struct hash128 *out)
{
    if (!json_is_string(v) || !hash_from_decimal(json_string_value(v), out)) {
        wrong(l, "a hash key is missing, or none");
    }
}

/* The key's own number: partition keys are texts. */
static uint64_t key_of(struct line *l)
{
    const json_t *v = field(l, "key");
    if (v == NULL) {
        return 0;
    }
    if (json_is_integer(v)) {
        return (uint64_t)json_integer_value(v) + 1;
    }
    uint64_t h = 0xcbf29ce484222325u;
    for (const char *p = text_or(l, "key", ""); *p != '\0'; p++) {
        h = (h ^ (uint8_t)*p) * 0x100000001b3u;
    }
    return h | 1;
}

static struct check_record *records_of(struct line *l, uint32_t shard, size_t *n, uint64_t *created_s)
{
    const json_t *list = field(l, "recs");
    if (!json_is_array(list) && strcmp(text_or(l, "r", "ok"), "ok") == 0) {
        wrong(l, "\"recs\" is no list");
    }
    *n = json_array_size(list);
    struct check_record *v = xmalloc((*n + 1) * sizeof *v);
    for (size_t i = 0; i < *n; i++) {
        const json_t *pair = json_array_get(list, i), *value = json_array_get(pair, 1);
        if (json_is_integer(pair) && i > 0) { /* right behind the one before */
            v[i] = (struct check_record){v[i - 1].offset + 1, (uint64_t)json_integer_value(pair)};
            continue;
        }
        v[i] = (struct check_record){offset_of(l, json_array_get(pair, 0), shard, created_s), (uint64_t)json_integer_value(value)};
        if (!json_is_integer(value)) {
            wrong(l, "a record's value is no number");
        }
    }
    return v;
}

/* ---- lines ---- */

static void take_conf(struct line *l)
{
    stream_of(l); /* the first one is the run's own */
    l->h->retain = number_or(l, "retain", l->h->retain);
    l->h->skew = number_or(l, "skew", l->h->skew);
    if (l->info->conf == NULL) {
        l->info->conf = json_deep_copy(l->json);
    }
}

static void take_put(struct line *l)
{
    struct check_put p = {.process = (uint32_t)number(l, "p"), .start = number(l, "s"), .end = number(l, "e"), .result = result_of(l), .value = number(l, "val"),
                          .order = number_or(l, "order", 0), .key = key_of(l), .limit = number_or(l, "limit", 0)};
    p.resent = !flag(l, "idem") && number_or(l, "tries", 2) > 1;
    p.shard = p.result == CHECK_OK || field(l, "shard") != NULL ? shard_in(l, number(l, "shard")) : CHECK_SHARD_UNKNOWN;
    if (p.result == CHECK_OK && field(l, "offset") != NULL) {
        p.offset = number(l, "offset");
    } else if (p.result == CHECK_OK) {
        p.offset = offset_of(l, field(l, "seq"), p.shard, &p.created_s);
    }
    if (field(l, "hash") != NULL) {
        hash_of(l, field(l, "hash"), &p.hash);
    } else {
        p.key = 0; /* where it belongs cannot be told */
    }
    if (p.value == 0 || p.end < p.start) {
        wrong(l, "a value of 0, or an end before the start");
    }
    history_put(l->h, &p);
}

static void take_read(struct line *l)
{
    bool tail = flag(l, "tail");
    struct check_read r = {.process = (uint32_t)number(l, "p"), .shard = shard_in(l, number(l, "shard")), .session = (uint32_t)number_or(l, "sess", 0), .start = number(l, "s"),
                           .end = number(l, "e"), .result = result_of(l), .from = UINT64_MAX, .fresh = tail, .tail = tail, .closed = flag(l, "closed"),
                           .limit = number_or(l, "limit", 0)};
    r.application = (uint32_t)number_or(l, "app", r.process);
    uint64_t created_s;
    r.horizon = json_is_string(field(l, "from")) && strcmp(text_or(l, "from", ""), "horizon") == 0;
    if (field(l, "from") != NULL && !r.horizon) {
        r.from = json_is_integer(field(l, "from")) ? number(l, "from") : offset_of(l, field(l, "from"), r.shard, &created_s);
    }
    size_t n;
    struct check_record *records = records_of(l, r.shard, &n, &created_s);
    history_read(l->h, r, records, n);
    free(records);
}

static void take_final(struct line *l)
{
    struct check_final f = {.shard = shard_in(l, number(l, "shard")), .node = (uint32_t)number(l, "node"), .trim = number(l, "trim"), .closed = flag(l, "closed"),
                            .at = number_or(l, "at", 0)};
    size_t n;
    struct check_record *records = records_of(l, f.shard, &n, &f.created_s);
    history_final(l->h, f, records, n);
    free(records);
}

static struct check_shard shard_told(struct line *l)
{
    struct check_shard s = {.shard = shard_in(l, number(l, "shard")), .closed = flag(l, "closed")};
    const json_t *parents = field(l, "parents");
    s.n_parents = (unsigned)json_array_size(parents);
    if (s.n_parents > ARRAY_LEN(s.parents)) {
        wrong(l, "a shard with more than two parents");
        s.n_parents = 0;
    }
    for (unsigned i = 0; i < s.n_parents; i++) {
        s.parents[i] = shard_in(l, (uint64_t)json_integer_value(json_array_get(parents, i)));
    }
    hash_of(l, field(l, "lo"), &s.first);
    hash_of(l, field(l, "hi"), &s.last);
    return s;
}

static void take_shard(struct line *l)
{
    struct check_shard s = shard_told(l);
    history_shard(l->h, &s);
}

static void take_list(struct line *l)
{
    const json_t *whole = l->json, *list = field(l, "shards");
    struct check_listing told = {.stream = stream_of(l), .node = (uint32_t)number_or(l, "node", 0), .end = number(l, "e")};
    size_t n = json_array_size(list);
    struct check_shard *shards = xcalloc(n + 1, sizeof *shards);
    for (size_t i = 0; i < n; i++) {
        l->json = json_array_get(list, i);
        shards[i] = shard_told(l);
        shards[i].shard |= told.stream << CHECK_STREAM_SHIFT; /* the shards do not repeat the stream's name */
        for (unsigned p = 0; p < shards[i].n_parents; p++) {
            shards[i].parents[p] |= told.stream << CHECK_STREAM_SHIFT;
        }
    }
    l->json = whole;
    history_listing(l->h, told, shards, n);
    free(shards);
}

static void take_meta(struct line *l)
{
    static const char *const calls[] = {[CHECK_CREATE] = "create", [CHECK_DELETE] = "delete", [CHECK_RETENTION] = "retention", [CHECK_DESCRIBE] = "describe"};
    const char *f = text_or(l, "f", "");
    struct check_meta m = {.process = (uint32_t)number(l, "p"), .stream = stream_of(l), .start = number(l, "s"), .end = number(l, "e"), .result = result_of(l),
                           .limit = number_or(l, "limit", 0)};
    size_t i = 0;
    while (i < ARRAY_LEN(calls) && strcmp(f, calls[i]) != 0) {
        i++;
    }
    if (i == ARRAY_LEN(calls)) {
        wrong(l, "\"f\" is not create, delete, retention or describe");
        return;
    }
    m.call = (enum check_call)i;
    m.hours = (uint32_t)(m.call == CHECK_DESCRIBE ? (m.result == CHECK_OK ? number(l, "got") : 0) : m.call == CHECK_RETENTION ? number(l, "arg") : number_or(l, "arg", 0));
    history_meta(l->h, &m);
}

static void take_key(struct line *l)
{
    const char *f = text_or(l, "f", "");
    struct check_key k = {.stream = stream_of(l), .start = number(l, "s"), .end = number(l, "e"), .result = result_of(l)};
    while (k.call < CHECK_KEY_CALLS && strcmp(f, check_key_calls[k.call]) != 0) {
        k.call++;
    }
    if (k.call == CHECK_KEY_CALLS) {
        wrong(l, "\"f\" is nothing that is done with a key");
        return;
    }
    history_key(l->h, &k);
}

static void take_use(struct line *l)
{
    const char *f = text_or(l, "f", ""), *why = text_or(l, "why", "");
    struct check_key_use u = {.stream = stream_of(l), .node = (uint32_t)number_or(l, "node", 0), .start = number(l, "s"), .end = number(l, "e"), .get = strcmp(f, "get") == 0};
    u.put_at = number_or(l, "put", u.start);
    for (u.code = SLUICE_E_KEY_UNAVAILABLE; u.code > 0 && strcmp(why, sluice_error_name(u.code)) != 0; u.code--) {
    }
    if ((!u.get && strcmp(f, "put") != 0) || (u.code == 0 && why[0] != '\0')) {
        wrong(l, "\"f\" is not put or get, or \"why\" names no error");
        return;
    }
    history_key_use(l->h, &u);
}

static void take_fault(struct line *l)
{
    struct check_fault f = {.start = number(l, "s"), .end = number_or(l, "e", UINT64_MAX), .disturbs = flag(l, "disturbs"), .majority = flag(l, "majority")};
    snprintf(f.kind, sizeof f.kind, "%s", text_or(l, "kind", "fault"));
    snprintf(f.row, sizeof f.row, "%s", text_or(l, "row", ""));
    snprintf(f.target, sizeof f.target, "%s", text_or(l, "target", ""));
    const json_t *nodes = field(l, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        f.nodes |= (uint64_t)1 << ((uint64_t)json_integer_value(json_array_get(nodes, i)) & 63);
    }
    const json_t *seen = field(l, "seen");
    f.struck = json_array_size(seen) > 0;
    for (size_t i = 0; i < json_array_size(seen); i++) {
        f.struck = f.struck && json_integer_value(json_array_get(json_array_get(seen, i), 1)) > 0;
    }
    history_fault(l->h, &f);
}

static void take_leader(struct line *l)
{
    const json_t *shard = field(l, "shard");
    bool controller = json_is_integer(shard) && json_integer_value(shard) < 0;
    history_leader(l->h, &(struct check_leader){controller ? CHECK_SHARD_UNKNOWN : shard_in(l, number(l, "shard")), (uint32_t)number_or(l, "node", 0), number(l, "at")});
}

static void take_exit(struct line *l)
{
    struct check_exit e = {.node = (uint32_t)number(l, "node"), .at = number(l, "at"), .planned = flag(l, "planned")};
    e.code = (int)json_integer_value(field(l, "code")); /* negative: by a signal */
    snprintf(e.text, sizeof e.text, "%s", text_or(l, "text", ""));
    history_exit(l->h, &e);
}

static void take_clock(struct line *l)
{
    history_clock(l->h, &(struct check_clock){number(l, "at"), json_integer_value(field(l, "ahead"))});
}

static void take_hold(struct line *l)
{
    history_hold(l->h, &(struct check_hold){.process = (uint32_t)number(l, "p"), .application = (uint32_t)number(l, "app"), .shard = shard_in(l, number(l, "shard")),
                                            .session = (uint32_t)number(l, "sess"), .start = number(l, "s"), .end = number(l, "e"), .from = number(l, "from")});
}

static void take_checkpoint(struct line *l)
{
    history_checkpoint(l->h, &(struct check_checkpoint){.process = (uint32_t)number(l, "p"), .application = (uint32_t)number(l, "app"), .shard = shard_in(l, number(l, "shard")),
                                                        .session = (uint32_t)number(l, "sess"), .start = number(l, "s"), .end = number(l, "e"), .to = number(l, "to"),
                                                        .result = result_of(l)});
}

static void take_shares(struct line *l)
{
    history_shares(l->h, &(struct check_shares){.since = number(l, "since"), .at = number(l, "at"), .least = (unsigned)number(l, "least"), .most = (unsigned)number(l, "most")});
}

/* What a store has in the end: values alone, as an object does not say where its records stood. */
static void take_object(struct line *l)
{
    struct check_object o = {.application = (uint32_t)number(l, "app"), .at = number(l, "at"), .writes = (unsigned)number(l, "writes"), .changed = flag(l, "changed"), .failures = flag(l, "failures")};
    const json_t *values = field(l, "vals");
    size_t n = json_array_size(values);
    struct check_record *records = xcalloc(n + 1, sizeof *records);
    for (size_t i = 0; i < n; i++) {
        records[i].value = (uint64_t)json_integer_value(json_array_get(values, i));
    }
    if (!json_is_array(values)) {
        wrong(l, "\"vals\" is no list");
    }
    snprintf(o.name, sizeof o.name, "%s", text_or(l, "name", ""));
    history_object(l->h, o, records, n);
    free(records);
}

static void take_drained(struct line *l) { history_drained(l->h, (uint32_t)number(l, "app"), number(l, "at")); }
static void take_stall(struct line *l) { history_stall(l->h, number(l, "s"), number(l, "e")); }
static void take_heal(struct line *l) { l->h->healed_at = number(l, "at"); }

static void take_line(struct line *l)
{
    static const struct { const char *op; void (*take)(struct line *l); } ops[] = {
        {"put", take_put},     {"read", take_read},   {"final", take_final}, {"leader", take_leader}, {"shard", take_shard}, {"list", take_list},       {"meta", take_meta},
        {"fault", take_fault}, {"clock", take_clock}, {"exit", take_exit},   {"conf", take_conf},     {"heal", take_heal},   {"stall", take_stall},   {"drained", take_drained},
        {"key", take_key},     {"use", take_use},     {"hold", take_hold},   {"ckpt", take_checkpoint}, {"shares", take_shares},  {"object", take_object},
    };
    const char *op = text_or(l, "op", NULL);
    for (size_t i = 0; op != NULL && i < ARRAY_LEN(ops); i++) {
        if (strcmp(op, ops[i].op) == 0) {
            ops[i].take(l);
            return;
        }
    }
    if (op == NULL) {
        wrong(l, "\"op\" is missing");
        return;
    }
    l->info->ignored++;
    snprintf(l->info->ignored_op, sizeof l->info->ignored_op, "%s", op);
}

bool history_load(struct history *h, struct run_info *info, const char *path)
{
    FILE *f = fopen(path, "r");
    if (f == NULL) {
        fprintf(stderr, "%s: %s\n", path, strerror(errno));
        return false;
    }
    char *text = NULL;
    size_t cap = 0, n = 0;
    bool good = true;
    for (ssize_t len; good && (len = getline(&text, &cap, f)) > 0;) {
        json_error_t e;
        struct line l = {.h = h, .info = info, .json = json_loadb(text, (size_t)len, 0, &e)};
        n++;
        if (l.json == NULL) {
            wrong(&l, "%s", e.text);
        } else {
            take_line(&l);
        }
        json_decref((json_t *)l.json);
        if (l.wrong[0] != '\0') {
            fprintf(stderr, "%s:%zu: %s\n", path, n, l.wrong);
            good = false;
        }
    }
    info->lines += n;
    free(text);
    fclose(f);
    return good;
}

static int by_at(const void *a, const void *b)
{
    uint64_t x = ((const struct check_clock *)a)->at, y = ((const struct check_clock *)b)->at;
    return x < y ? -1 : x > y;
}

static int by_shard(const void *a, const void *b)
{
    uint32_t x = ((const struct check_shard *)a)->shard, y = ((const struct check_shard *)b)->shard;
    return x < y ? -1 : x > y;
}

/* When a shard was created is said by its sequence numbers only. */
static void created(struct history *h, uint32_t shard, uint64_t created_s)
{
    struct check_shard key = {.shard = shard}, *s = bsearch(&key, h->shards, h->n_shards, sizeof key, by_shard);
    if (s != NULL && s->created_s == 0) {
        s->created_s = created_s;
    }
}

void history_loaded(struct history *h)
{
    if (h->n_shards > 0) {
        qsort(h->shards, h->n_shards, sizeof *h->shards, by_shard);
        for (size_t i = 0; i < h->n_finals; i++) {
            created(h, h->finals[i].shard, h->finals[i].created_s);
        }
        for (size_t i = 0; i < h->n_puts; i++) {
            created(h, h->puts[i].shard, h->puts[i].created_s);
        }
    }
    if (h->n_clocks > 0) {
        qsort(h->clocks, h->n_clocks, sizeof *h->clocks, by_at);
    }
}
