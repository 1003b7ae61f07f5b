/* Answers to PutRecords (see kinesis_answer.h).
 *
 * Both formats become one sequence of tokens; a text stays where it is in the answer. Jansson and libcbor would build a tree of a thousand nodes per answer, which costs the
 * bench more than everything else it does for a request. Escapes in JSON texts are left as they are: names, codes and sequence numbers have none. */
#include "client/common/kinesis_answer.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "proto/base64.h"
#include "proto/util/json_scan.h"

enum { DEPTH_MAX = 16 };
enum token { T_ERROR, T_OBJECT, T_LIST, T_END, T_KEY, T_TEXT, T_BYTES, T_ZERO, T_OTHER, T_DONE };

struct reader {
    bool cbor;
    const uint8_t *p, *end;
    unsigned depth;
    struct level { bool object, value; uint64_t left; } levels[DEPTH_MAX + 1]; /* value: a key's value is next; left: items to come (CBOR), UINT64_MAX: not known */
    const char *text; /* of the last T_KEY, T_TEXT or T_BYTES */
    size_t text_n;
};

static enum token push(struct reader *r, bool object, uint64_t left)
{
    if (r->depth == DEPTH_MAX) {
        return T_ERROR;
    }
    r->levels[++r->depth] = (struct level){.object = object, .left = left};
    return object ? T_OBJECT : T_LIST;
}

/* ---- JSON ---- */

static bool json_text(struct reader *r)
{
    bool escaped;
    r->text = (const char *)r->p + 1;
    const char *after = json_string_end(r->text, (const char *)r->end, &escaped);
    if (after == NULL) {
        return false;
    }
    r->text_n = (size_t)(after - r->text) - 1;
    r->p = (const uint8_t *)after;
    return true;
}

static void json_blanks(struct reader *r)
{
    r->p = (const uint8_t *)json_skip_space((const char *)r->p, (const char *)r->end);
}

/* Commas are taken for blanks: who writes wrong JSON is found out by what is missing in it. */
static enum token json_next(struct reader *r)
{
    struct level *l = &r->levels[r->depth];
    const char *after;
    json_blanks(r);
    while (r->depth > 0 && r->p < r->end && *r->p == ',') {
        r->p++;
        json_blanks(r);
    }
    if (r->p == r->end) {
        return r->depth == 0 ? T_DONE : T_ERROR;
    }
    switch (*r->p) {
    case '{':
    case '[':
        l->value = false;
        return push(r, *r->p++ == '{', UINT64_MAX);
    case '}':
    case ']':
        if (r->depth == 0 || l->value || l->object != (*r->p == '}')) {
            return T_ERROR;
        }
        r->p++;
        r->depth--;
        return T_END;
    case '"':
        if (!json_text(r)) {
            return T_ERROR;
        }
        if (!l->object || l->value) {
            l->value = false;
            return T_TEXT;
        }
        l->value = true;
        json_blanks(r);
        return r->p < r->end && *r->p++ == ':' ? T_KEY : T_ERROR;
    default:
        if (l->object && !l->value) {
            return T_ERROR;
        }
        l->value = false;
        after = json_scalar_end((const char *)r->p, (const char *)r->end);
        bool zero = *r->p == '0' && after == (const char *)r->p + 1;
        r->p = after != NULL ? (const uint8_t *)after : r->end;
        return zero ? T_ZERO : after != NULL ? T_OTHER : T_ERROR;
    }
}

/* ---- CBOR ---- */

static bool cbor_head(struct reader *r, unsigned *major, uint64_t *n, bool *indefinite)
{
    if (r->p == r->end) {
        return false;
    }
    unsigned low = *r->p & 31, bytes = low < 24 || low == 31 ? 0 : 1u << (low - 24);
    *major = *r->p++ >> 5;
    *indefinite = low == 31;
    *n = low < 24 ? low : 0;
    if ((low > 27 && low != 31) || (size_t)(r->end - r->p) < bytes) {
        return false;
    }
    for (unsigned i = 0; i < bytes; i++) {
        *n = *n << 8 | *r->p++;
    }
    return true;
}

static enum token cbor_next(struct reader *r)
{
    struct level *l = &r->levels[r->depth];
    if (r->depth == 0 && r->p == r->end) {
        return T_DONE;
    }
    if (r->depth > 0 && l->left == 0) {
        r->depth--;
        return T_END;
    }
    unsigned major;
    uint64_t n;
    bool indefinite;
    if (!cbor_head(r, &major, &n, &indefinite)) {
        return T_ERROR;
    }
    if (major == 7 && indefinite) { /* break */
        if (r->depth == 0 || l->left != UINT64_MAX || l->value) {
            return T_ERROR;
        }
        r->depth--;
        return T_END;
    }
    while (major == 6) { /* a tag says more about the value behind it */
        if (indefinite || !cbor_head(r, &major, &n, &indefinite)) {
            return T_ERROR;
        }
    }
    bool key = l->object && !l->value;
    l->value = key;
    l->left -= l->left != UINT64_MAX && r->depth > 0;
    if (key && major != 3) {
        return T_ERROR;
    }
    switch (major) {
    case 2:
    case 3:
        if (indefinite || n > (uint64_t)(r->end - r->p)) {
            return T_ERROR;
        }
        r->text = (const char *)r->p;
        r->text_n = (size_t)n;
        r->p += n;
        return key ? T_KEY : major == 3 ? T_TEXT : T_BYTES;
    case 4:
    case 5:
        if (!indefinite && n > (uint64_t)(r->end - r->p)) { /* an item takes a byte at least */
            return T_ERROR;
        }
        return push(r, major == 5, indefinite ? UINT64_MAX : major == 5 ? 2 * n : n);
    default:
        return indefinite ? T_ERROR : major == 0 && n == 0 ? T_ZERO : T_OTHER;
    }
}

/* ---- both ---- */

static enum token next(struct reader *r) { return r->cbor ? cbor_next(r) : json_next(r); }

/* Passes over the rest of what the token began. */
static bool skip(struct reader *r, enum token t)
{
    for (unsigned depth = r->depth - (t == T_OBJECT || t == T_LIST); r->depth > depth;) {
        t = next(r);
        if (t == T_ERROR || t == T_DONE) {
            return false;
        }
    }
    return t != T_ERROR && t != T_DONE;
}

static bool is(const struct reader *r, const char *name) { return r->text_n == strlen(name) && memcmp(r->text, name, r->text_n) == 0; }

/* Calls member() for each key of the object that begins here; it takes the value. */
static bool object_each(struct reader *r, bool (*member)(struct reader *r, void *user), void *user)
{
    for (;;) {
        enum token t = next(r);
        if (t == T_END) {
            return true;
        }
        if (t != T_KEY || !member(r, user)) {
            return false;
        }
    }
}

struct record { bool sequence; char code[64], message[200]; };

static void cut(const struct reader *r, char *out, size_t size) { snprintf(out, size, "%.*s", (int)(r->text_n < size ? r->text_n : size - 1), r->text); }

static bool record_member(struct reader *r, void *user)
{
    struct record *record = user;
    bool sequence = is(r, "SequenceNumber"), code = is(r, "ErrorCode"), message = is(r, "ErrorMessage");
    enum token t = next(r);
    if (t == T_TEXT) {
        record->sequence = record->sequence || (sequence && r->text_n > 0);
        if (code) {
            cut(r, record->code, sizeof record->code);
        } else if (message) {
            cut(r, record->message, sizeof record->message);
        }
    }
    return skip(r, t);
}

struct outcomes { size_t n; kinesis_outcome_cb each; void *user; };

static bool answer_member(struct reader *r, void *user)
{
    struct outcomes *o = user;
    bool records = is(r, "Records");
    enum token t = next(r);
    if (!records || t != T_LIST) {
        return skip(r, t);
    }
    for (t = next(r); t == T_OBJECT; t = next(r)) {
        struct record record = {0};
        if (!object_each(r, record_member, &record)) {
            return false;
        }
        if (o->each != NULL) {
            o->each(o->user, o->n, &(struct kinesis_outcome){.stored = record.sequence && record.code[0] == '\0', .code = record.code, .message = record.message});
        }
        o->n++;
    }
    return t == T_END;
}

static bool read_all(bool cbor, const void *p, size_t n, bool (*member)(struct reader *r, void *user), void *user)
{
    struct reader r = {.cbor = cbor, .p = p, .end = (const uint8_t *)p + n};
    return next(&r) == T_OBJECT && object_each(&r, member, user) && next(&r) == T_DONE;
}

bool kinesis_outcomes_read(bool cbor, const void *p, size_t n, size_t expected, kinesis_outcome_cb each, void *user)
{
    struct outcomes counted = {0}, told = {.each = each, .user = user};
    return read_all(cbor, p, n, answer_member, &counted) && counted.n == expected && read_all(cbor, p, n, answer_member, &told);
}

/* Reads a binary value into r->text. Returns false if the next value is not one. */
static bool read_blob(struct reader *r, struct out_buffer *scratch)
{
    if (r->cbor) {
        return next(r) == T_BYTES;
    }
    json_blanks(r);
    if (r->p == r->end || *r->p != '"') {
        return false;
    }
    /* Decoding finds the end of the string, except for padding and escapes. */
    const char *p = (const char *)r->p + 1, *end = (const char *)r->end;
    uint8_t *out = out_reserve(scratch, (size_t)(end - p) + 1);
    size_t taken = base64_decode_run(out, p, (size_t)(end - p)), n, rest_n, bad_at;
    uint8_t *rest = out + taken / 4 * 3;
    p = json_read_string(p + taken, end, (char *)rest, &n);
    if (p == NULL || base64_decode(rest, (const char *)rest, n, &rest_n, &bad_at) != BASE64_OK) {
        return false;
    }
    r->p = (const uint8_t *)p;
    r->levels[r->depth].value = false;
    r->text = (const char *)out;
    r->text_n = (size_t)(rest - out) + rest_n;
    return true;
}

static bool read_page_record_member(struct reader *r, void *user)
{
    struct kinesis_page *page = user;
    if (!is(r, "Data")) {
        return skip(r, next(r));
    }
    if (!read_blob(r, page->scratch)) {
        return false;
    }
    page->records++;
    page->on_record(page->user, (const uint8_t *)r->text, r->text_n);
    return true;
}

static bool read_page_member(struct reader *r, void *user)
{
    struct kinesis_page *page = user;
    bool records = is(r, "Records"), lag = is(r, "MillisBehindLatest");
    bool iterator = is(r, "NextShardIterator") || is(r, "ShardIterator");
    enum token t = next(r);
    if (records && t == T_LIST) {
        for (t = next(r); t == T_OBJECT; t = next(r)) {
            size_t before = page->records;
            if (!object_each(r, read_page_record_member, page) || page->records != before + 1) {
                return false;
            }
        }
        return t == T_END;
    }
    if (iterator && t == T_TEXT) {
        cut(r, page->iterator, sizeof page->iterator);
        return r->text_n <= KINESIS_ITERATOR_MAX;
    }
    page->caught_up = lag ? t == T_ZERO : page->caught_up;
    return skip(r, t);
}

bool kinesis_page_read(bool cbor, const void *p, size_t n, struct kinesis_page *page)
{
    return read_all(cbor, p, n, read_page_member, page);
}

struct error { char *type, *message; };

static bool error_member(struct reader *r, void *user)
{
    struct error *e = user;
    bool type = is(r, "__type"), message = is(r, "message") || is(r, "Message");
    enum token t = next(r);
    if (t == T_TEXT && type) {
        const char *hash = memrchr(r->text, '#', r->text_n);
        if (hash != NULL) { /* com.amazonaws...#Name */
            r->text_n -= (size_t)(hash + 1 - r->text);
            r->text = hash + 1;
        }
        cut(r, e->type, 64);
    } else if (t == T_TEXT && message) {
        cut(r, e->message, 200);
    }
    return skip(r, t);
}

void kinesis_error_read(bool cbor, const void *p, size_t n, char type[64], char message[200])
{
    type[0] = message[0] = '\0';
    read_all(cbor, p, n, error_member, &(struct error){type, message});
}

bool kinesis_throttled(const char *type)
{
    return strcmp(type, "ProvisionedThroughputExceededException") == 0 || strcmp(type, "LimitExceededException") == 0 || strcmp(type, "ThrottlingException") == 0;
}
