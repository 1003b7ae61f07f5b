#include "client/agent/parcel.h"

#include <stdlib.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/md5.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum { AGAIN_MS = 1000, AGAIN_MAX_MS = 15000 };

struct sent { /* a record */
    struct parcel *parcel;
    uint32_t at, n; /* in the parcel's text */
    int code;       /* its outcome; -1: none yet */
};

struct parcel {
    struct parcel *next;
    struct way *way;
    struct content *content;
    struct place end;
    struct strbuf text;
    struct sent *v;
    size_t n, room;
    uint32_t waiting;  /* records without an outcome: shared with the publisher's thread */
    uint64_t again_ms; /* when to send the rest again; 0: it is on its way, or done */
    bool done;
    uint32_t attempts;
    char why[ERR_MAX]; /* of the first that was refused */
};

struct parcel *parcel_new(void)
{
    return xcalloc(1, sizeof(struct parcel));
}

void parcel_free(struct parcel *p)
{
    if (p != NULL) {
        strbuf_free(&p->text);
        free(p->v);
        free(p);
    }
}

static size_t memory_of(const struct parcel *p)
{
    return sizeof *p + p->text.len + p->n * sizeof *p->v;
}

size_t parcel_bytes(const struct parcel *p)
{
    return p->text.len;
}

size_t parcel_records(const struct parcel *p)
{
    return p->n;
}

const char *parcel_record(const struct parcel *p, size_t i, size_t *n)
{
    *n = p->v[i].n;
    return p->text.data + p->v[i].at;
}

void parcel_add(struct parcel *p, const char *data, size_t n, size_t joined)
{
    strbuf_add(&p->text, data, n);
    if (p->n > 0 && p->v[p->n - 1].n + n <= joined) {
        p->v[p->n - 1].n += (uint32_t)n;
        return;
    }
    if (p->n == p->room) {
        p->room = p->room * 2 + 64;
        p->v = xrealloc(p->v, p->room * sizeof *p->v);
    }
    p->v[p->n++] =
        (struct sent){.parcel = p, .at = (uint32_t)(p->text.len - n), .n = (uint32_t)n, .code = -1};
}

/* On the publisher's thread, or within a put. */
static void arrived(const struct sluice_put_result *r, void *user)
{
    struct sent *s = user;
    struct parcel *p = s->parcel;
    s->code = r->code;
    if (r->code != 0 && p->why[0] == '\0') {
        err_set(p->why, "%s%s%s", sluice_error_text(r->code), r->message[0] != '\0' ? ": " : "",
                r->message);
    }
    int wake = p->way->wake;
    if (__atomic_sub_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL) ==
        0) { /* the parcel may be gone now */
        ssize_t told = write(wake, &(uint64_t){1}, sizeof(uint64_t));
        (void)told; /* full: somebody is awake */
    }
}

/* Ten letters: the stream spreads records by their hash. */
static size_t random_key(struct way *w, char key[32])
{
    w->random += 0x9e3779b97f4a7c15u; /* splitmix64 */
    uint64_t x = w->random;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
    x ^= x >> 31;
    return (size_t)(hex_write(key, &x, 5) - key);
}

static void put(struct way *w, struct sent *s)
{
    char key[32];
    uint8_t sum[16];
    struct sluice_record r = {.key = key, .data = s->parcel->text.data + s->at, .data_len = s->n};
    if (w->deterministic_keys) {
        md5(r.data, r.data_len, sum);
        r.key_len = (size_t)(hex_write(key, sum, sizeof sum) - key);
    } else {
        r.key_len = random_key(w, key);
    }
    s->code = -1;
    int code = sluice_publisher_put(w->stream, &r, arrived, s);
    if (code != 0) { /* arrived() does not run; whoever calls waits for one outcome more */
        s->code = code;
        __atomic_sub_fetch(&s->parcel->waiting, 1, __ATOMIC_ACQ_REL);
    }
}

/* A record that no attempt can bring into the stream. */
static bool is_final(int code)
{
    return code == SLUICE_E_TOO_LARGE || code == SLUICE_E_INVALID;
}

/* Sends what has not arrived. The parcel stays whole meanwhile, since one outcome more is waited for. */
static void send_rest(struct way *w, struct parcel *p)
{
    p->again_ms = 0;
    p->why[0] = '\0';
    p->attempts++;
    __atomic_store_n(&p->waiting, 1, __ATOMIC_RELEASE);
    for (size_t i = 0; i < p->n; i++) {
        if (p->v[i].code != 0 && !is_final(p->v[i].code)) {
            __atomic_add_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL);
            put(w, &p->v[i]);
        }
    }
    if (__atomic_sub_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL) == 0) {
        ssize_t told = write(w->wake, &(uint64_t){1}, sizeof(uint64_t));
        (void)told;
    }
}

void way_send(struct way *w, struct parcel *p, struct content *c, const struct place *end)
{
    p->way = w;
    p->content = c;
    p->end = *end;
    c->parcels++;
    if (w->first == NULL) {
        w->last = &w->first;
    }
    *w->last = p;
    w->last = &p->next;
    w->bytes += memory_of(p);
    send_rest(w, p);
}

/* Every record has an outcome: what is left is sent again later. */
static void settle(struct way *w, struct parcel *p, uint64_t now_ms)
{
    size_t left = 0, stored = 0, refused = 0;
    for (size_t i = 0; i < p->n; i++) {
        stored += p->v[i].code == 0;
        refused += is_final(p->v[i].code);
        left += p->v[i].code != 0 && !is_final(p->v[i].code);
    }
    if (left + refused > 0) {
        err_set(w->why, "%s", p->why);
    }
    w->stuck = left > 0 || (w->stuck && stored == 0);
    if (left > 0) {
        uint64_t pause = backoff_delay(AGAIN_MS, AGAIN_MAX_MS, p->attempts - 1);
        p->again_ms = now_ms + pause;
        w->again += left;
        return;
    }
    w->records += stored;
    w->refused += refused;
    p->done = true;
}

bool way_collect(struct way *w, uint64_t now_ms)
{
    bool noted = false;
    for (struct parcel *p = w->first; p != NULL; p = p->next) {
        if (p->done || __atomic_load_n(&p->waiting, __ATOMIC_ACQUIRE) > 0) {
            continue;
        }
        if (p->again_ms == 0) {
            settle(w, p, now_ms);
        } else if (now_ms >= p->again_ms) {
            send_rest(w, p);
        }
    }
    for (struct parcel *p; (p = w->first) != NULL && p->done;) {
        p->content->noted = p->end;
        p->content->parcels--;
        w->bytes -= memory_of(p);
        w->first = p->next;
        parcel_free(p);
        noted = true;
    }
    return noted;
}

void way_drop(struct way *w)
{
    for (struct parcel *p; (p = w->first) != NULL;) {
        w->first = p->next;
        parcel_free(p);
    }
}
