/* mapping_store.c: stores a shard's progress as its checkpoint and note.
 *
 * A window state that is too large for the note is stored in parts, as items of the application,
 * under a unique id. The note refers to that id, so state and position change atomically. The
 * previous state is deleted afterwards. States left behind by a crash are deleted when the shard is
 * next acquired. */
#include <stdlib.h>

#include "client/consumer/consumer_host.h"
#include "client/worker/functions/mapping_run.h"
#include "client/worker/job_metrics.h"
#include "proto/base.h"
#include "proto/job_items.h"

enum {
    /* size of one part of a window state, which is the largest item value */
    PART_BYTES = 400 << 10,
    PARTS_MAX = 20, /* enough for the largest response of a function */
    /* offset of the shard number in an item key, after "m/w/" and the stream id */
    KEY_SHARD = 4 + 16,
    KEY_ID = KEY_SHARD + 4,   /* offset of the state id in an item key */
    KEY_PART = KEY_ID + 8,    /* offset of the part number in an item key */
    KEY_BYTES = KEY_PART + 1, /* length of an item key */
    PAGE_ITEMS = 8,
    TIMEOUT_MS = 10000
};

static const uint8_t prefix[] = {'m', '/', 'w', '/'};

static void write_key(const struct mapping_lease *h, uint64_t id, unsigned part,
                      uint8_t key[KEY_BYTES])
{
    memcpy(key, prefix, sizeof prefix);
    memcpy(key + 4, h->consumer->stream_id, 16);
    put_u32(key + KEY_SHARD, __builtin_bswap32(h->consumer->shard));
    put_u64(key + KEY_ID, __builtin_bswap64(id));
    key[KEY_PART] = (uint8_t)part;
}

static int send_items_request(const struct mapping_run *r, const Sluice__Items *m,
                              sluice_call_cb cb, void *user)
{
    const struct sluice_call_options o = {.stream = r->application, .timeout_ms = TIMEOUT_MS};
    return sluice_call(r->client, FRAME_ITEMS, &m->base, &o, cb, user);
}

/* An Items request, with storage for its writes and their keys. */
struct item_writes {
    Sluice__Items m;
    Sluice__Items__Write v[PARTS_MAX], *list[PARTS_MAX];
    uint8_t keys[PARTS_MAX][KEY_BYTES];
};

static Sluice__Items__Write *writes_add(struct item_writes *w)
{
    size_t i = w->m.n_writes++;
    sluice__items__write__init(&w->v[i]);
    w->v[i].key = (ProtobufCBinaryData){KEY_BYTES, w->keys[i]};
    w->v[i].any = true;
    w->m.writes = w->list;
    return w->list[i] = &w->v[i];
}

static void ignore_result(const struct sluice_result *r, void *user)
{
    (void)r; /* if the deletion failed, the shard's next owner repeats it */
    (void)user;
}

static void state_remove(const struct mapping_lease *h, uint64_t id, size_t len)
{
    struct item_writes w = {.m = SLUICE__ITEMS__INIT};
    for (size_t at = 0; at < len && w.m.n_writes < PARTS_MAX; at += PART_BYTES) {
        write_key(h, id, (unsigned)w.m.n_writes, w.keys[w.m.n_writes]);
        writes_add(&w)->remove = true;
    }
    if (w.m.n_writes > 0) {
        send_items_request(h->run, &w.m, ignore_result, NULL);
    }
}

/* ---- saving ---- */

struct progress_save {
    struct mapping_lease *held; /* the shard to notify; NULL: it has been released */
    bool moves;
    Sluice__JobState counts; /* only its JOB_RECORD_COUNTERS are used */
    struct sluice_consumer_position checkpoint;
    uint64_t state_id;
    size_t state_len;
    size_t note_len;
    uint8_t note[SLUICE_CONSUMER_NOTE_MAX];
};

static void on_saved(int code, void *user)
{
    struct progress_save *k = user;
    struct mapping_lease *h = k->held;
    if (h == NULL) {
        free(k);
        return;
    }
    h->pending_save = NULL;
    if (code == 0 && h->state_id != k->state_id) {
        state_remove(h, h->state_id, h->state_len);
        h->state_id = k->state_id;
        h->state_len = k->state_len;
    }
    free(k);
    mapping_shard_saved(h->shard, code);
    mapping_lease_wake(h);
}

/* Returns the record just before a position. Checkpointing that record makes the consumer resume at
 * the position. */
static struct sluice_consumer_record record_before(struct sluice_consumer_position p)
{
    return p.sub > 0 ? (struct sluice_consumer_record){.offset = p.offset,
                                                       .sub = p.sub - 1,
                                                       .subs = p.sub + 1}
                     : consumer_record_before(p.offset);
}

/* Passes the counts that are new since the previous save to the next checkpoint or note. */
static void stage_counts(struct mapping_lease *h, const Sluice__JobState *total)
{
    Sluice__JobState added = SLUICE__JOB_STATE__INIT;
#define X(counter) \
    added.counter = total->counter - h->counted.counter; \
    h->counted.counter = total->counter;
    JOB_RECORD_COUNTERS(X)
#undef X
    job_count_records(h->run->job, h->consumer, &added);
    if (added.records_in > 0) {
        job_metrics_add(h->run->job, JOB_METER_POLLED, "", (double)added.records_in);
        job_metrics_add(h->run->job, JOB_METER_FILTERED, "", (double)added.records_dropped);
        job_metrics_add(h->run->job, JOB_METER_DROPPED, "", (double)added.records_failed);
    }
}

/* Starts saving the checkpoint and the note. Both start in the same iteration of the event loop, so
 * they are sent in one request. */
static void save_position(struct progress_save *k)
{
    struct sluice_consumer_shard *s = k->held->consumer;
    struct sluice_consumer_record last = record_before(k->checkpoint);
    int code = 0;
    stage_counts(k->held, &k->counts);
    if (k->moves) {
        code = sluice_consumer_checkpoint_begin(s, &last, k->note_len == 0 ? on_saved : NULL, k);
    }
    if (code == 0 && (k->note_len > 0 || !k->moves)) {
        code = sluice_consumer_note_begin(s, k->note, k->note_len, on_saved, k);
    }
    if (code != 0) {
        k->held->refused = code;
        mapping_lease_wake(k->held);
    }
}

void mapping_store_report_refusal(struct mapping_lease *h)
{
    int code = h->refused;
    h->refused = 0;
    if (code != 0 && h->pending_save != NULL) {
        on_saved(code, h->pending_save);
    }
}

static void state_written(const struct sluice_result *r, void *user)
{
    struct progress_save *k = user;
    if (k->held == NULL || r->code != 0) {
        on_saved(r->code, k);
    } else {
        save_position(k);
    }
}

static int state_write(struct progress_save *k, const char *state, size_t len)
{
    struct item_writes w = {.m = SLUICE__ITEMS__INIT};
    for (size_t at = 0; at < len; at += PART_BYTES) {
        if (w.m.n_writes == PARTS_MAX) {
            return SLUICE_E_TOO_LARGE;
        }
        write_key(k->held, k->state_id, (unsigned)w.m.n_writes, w.keys[w.m.n_writes]);
        writes_add(&w)->value =
            (ProtobufCBinaryData){min_u64(len - at, PART_BYTES), (uint8_t *)(uintptr_t)state + at};
    }
    return send_items_request(k->held->run, &w.m, state_written, k);
}

void mapping_store_save(void *user, const struct mapping_save *s)
{
    struct mapping_lease *h = user;
    struct progress_save *k = h->pending_save = xmalloc(sizeof *k);
    *k = (struct progress_save){.held = h,
                                .moves = s->checkpoint != NULL,
                                .counts = *s->counts,
                                .state_id = s->state_id,
                                .state_len = s->state != NULL ? s->state_len : h->state_len,
                                .note_len = s->note_len};
    sluice_assert(s->note_len <= sizeof k->note);
    memcpy(k->note, s->note, s->note_len);
    if (k->moves) {
        k->checkpoint = *s->checkpoint;
    }
    if (s->state == NULL) {
        save_position(k);
        return;
    }
    h->refused = state_write(k, s->state, s->state_len);
    if (h->refused != 0) {
        mapping_lease_wake(h);
    }
}

/* ---- fetching the window state that a note refers to ---- */

struct state_fetch {
    struct mapping_lease *held; /* the shard to notify; NULL: it has been released */
    uint64_t id;
    unsigned parts;
    char *state;
    size_t len;
    uint8_t after[KEY_BYTES];
    size_t after_len;
};

static void fetch_page(struct state_fetch *f);

static void fetch_end(struct state_fetch *f, int code)
{
    struct mapping_lease *h = f->held;
    if (h != NULL) {
        h->fetching = NULL;
        h->state_id = f->id;
        h->state_len = f->len;
        code = code == 0 && f->id != 0 && f->parts == 0 ? SLUICE_E_NOT_FOUND : code;
        mapping_lease_state_loaded(h, code, f->state, f->len);
    }
    free(f->state);
    free(f);
}

static void collect_item(struct state_fetch *f, const Sluice__Item *item,
                         struct item_writes *removals)
{
    if (item->key.len != KEY_BYTES) {
        return;
    }
    memcpy(f->after, item->key.data, KEY_BYTES);
    f->after_len = KEY_BYTES;
    if (__builtin_bswap64(get_u64(item->key.data + KEY_ID)) == f->id) {
        f->state = xrealloc(f->state, f->len + item->value.len + 1);
        memcpy(f->state + f->len, item->value.data, item->value.len);
        f->len += item->value.len;
        f->parts++;
    } else if (removals->m.n_writes < PARTS_MAX) {
        memcpy(removals->keys[removals->m.n_writes], item->key.data, KEY_BYTES);
        writes_add(removals)->remove = true;
    }
}

static void on_page_fetched(const struct sluice_result *r, void *user)
{
    struct state_fetch *f = user;
    if (f->held == NULL || r->code != 0) {
        fetch_end(f, r->code);
        return;
    }
    const Sluice__ItemsReply *m = (const Sluice__ItemsReply *)r->reply;
    struct item_writes removals = {.m = SLUICE__ITEMS__INIT};
    for (size_t i = 0; i < m->n_items; i++) {
        collect_item(f, m->items[i], &removals);
    }
    if (removals.m.n_writes > 0) {
        send_items_request(f->held->run, &removals.m, ignore_result, NULL);
    }
    if (m->more && m->n_items > 0) {
        fetch_page(f);
    } else {
        fetch_end(f, 0);
    }
}

static void fetch_page(struct state_fetch *f)
{
    uint8_t first[KEY_BYTES];
    write_key(f->held, 0, 0, first);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = (ProtobufCBinaryData){KEY_ID, first};
    m.after = (ProtobufCBinaryData){f->after_len, f->after};
    m.limit = PAGE_ITEMS;
    m.fresh = true;
    int code = send_items_request(f->held->run, &m, on_page_fetched, f);
    sluice_assert(code == 0);
}

void mapping_store_fetch(struct mapping_lease *h, uint64_t id)
{
    struct state_fetch *f = h->fetching = xcalloc(1, sizeof *f);
    f->held = h;
    f->id = id;
    fetch_page(f);
}

void mapping_store_detach(struct mapping_lease *h)
{
    if (h->pending_save != NULL) {
        h->pending_save->held = NULL;
        if (h->refused != 0) { /* the save never started, so no callback will free it */
            free(h->pending_save);
        }
        h->pending_save = NULL;
        h->refused = 0;
    }
    if (h->fetching != NULL) {
        h->fetching->held = NULL;
        h->fetching = NULL;
    }
}
