/* page_rebuild.c: see page_rebuild.h.
 *
 * The names in the page's range are the candidates for its references. They include abandoned
 * uploads, so the references are chosen backward from the page's end, and their sizes must add up
 * to the page's. */
#include "server/tiering/shard/page_rebuild.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/tiering/shard/replacement.h"
#include "server/tiering/shard/extent_objects.h"

enum { CANDIDATES_MAX = 1 << 16, META_MAX = 4096 /* of any index or page */ };

struct page_rebuild {
    struct page_rebuild_options o;
    struct object_request *request;
    struct object_ref *candidates; /* `bytes` is the object's size, or 0 once it was tried */
    size_t n_candidates;
    struct object_ref child; /* that is being read */
    /* The last n_refs are chosen. They cover the page from `from` on, and have `bytes`. */
    struct object_ref refs[MANIFEST_PAGE_REFS];
    uint32_t n_refs;
    uint64_t from, bytes;
};

void page_rebuild_cancel(struct page_rebuild *x)
{
    if (x != NULL) {
        object_request_cancel(x->request);
        free(x->candidates);
        free(x);
    }
}

static void finish(struct page_rebuild *x, int status, uint8_t *page, size_t len)
{
    const struct page_rebuild_options o = x->o;
    page_rebuild_cancel(x);
    o.done(o.arg, status, page, len);
}

static void submit(struct page_rebuild *x, struct object_request *r, object_done_cb done)
{
    if (*x->o.store == NULL) {
        object_request_free(r);
        finish(x, -EIO, NULL, 0);
    } else {
        x->request = r;
        object_store_submit(*x->o.store, r, done, x);
    }
}

/* ---- the page ---- */

static void prepend(struct page_rebuild *x, const struct object_ref *ref)
{
    x->refs[MANIFEST_PAGE_REFS - ++x->n_refs] = *ref;
    x->from = ref->from;
    x->bytes += ref->bytes;
}

static bool is_full(const struct page_rebuild *x)
{
    return x->n_refs >= min_u64(x->o.lost.meta_len / OBJECT_REF_SIZE, MANIFEST_PAGE_REFS);
}

static void encode_page(struct page_rebuild *x)
{
    const struct object_ref *lost = &x->o.lost;
    if (x->from > lost->from && x->from <= x->o.first && x->bytes <= lost->bytes && !is_full(x)) {
        /* The expired objects are replaced by one reference that names none. */
        prepend(x, &(struct object_ref){.from = lost->from,
                                        .to = x->from,
                                        .last_ms = lost->first_ms,
                                        .bytes = lost->bytes - x->bytes,
                                        .meta_len = 1,
                                        .level = (uint8_t)(lost->level - 1)});
    }
    struct shard_manifest m = {.refs = x->refs + MANIFEST_PAGE_REFS - x->n_refs, .n = x->n_refs};
    if (x->from != lost->from || x->bytes != lost->bytes || m.refs[m.n - 1].to != lost->to) {
        finish(x, -ENOENT, NULL, 0);
        return;
    }
    /* An index lacks the time of the first batch, which is at least that of the previous one. */
    for (uint32_t i = 0; i < m.n; i++) {
        uint64_t previous_ms = i > 0 ? m.refs[i - 1].last_ms : lost->first_ms;
        m.refs[i].first_ms = min_u64(max_u64(m.refs[i].first_ms, previous_ms), m.refs[i].last_ms);
    }
    for (uint32_t i = m.n - 1; i > 0; i--) { /* the log's time may have been set back */
        m.refs[i - 1].last_ms = min_u64(m.refs[i - 1].last_ms, m.refs[i].first_ms);
        m.refs[i - 1].first_ms = min_u64(m.refs[i - 1].first_ms, m.refs[i - 1].last_ms);
    }
    struct object_ref ref;
    uint8_t *page = manifest_page_encode(&m, 0, m.n, 0, &ref);
    object_meta_make_replacement(lost, page, ref.meta_len);
    if (manifest_page_decode(lost, page, ref.meta_len, x->refs) > 0) {
        finish(x, 0, page, ref.meta_len);
    } else {
        free(page);
        finish(x, -ENOENT, NULL, 0);
    }
}

/* ---- the references ---- */

/* These complete the reference from the end of its object. They return false if that is damaged. */
static bool describe_extent(struct page_rebuild *x, const uint8_t *data, size_t len)
{
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    size_t meta_len = len >= 4 ? get_u32(data + len - 4) : SIZE_MAX;
    if (meta_len > len) {
        return false;
    }
    x->child.meta_len = (uint16_t)meta_len;
    x->child.bytes -= meta_len;
    uint32_t n =
        extent_index_decode(&x->child, &x->o.shard, data + len - meta_len, meta_len, blocks);
    x->child.last_ms = n > 0 ? blocks[n - 1].last_ms : 0;
    return n > 0;
}

static bool describe_page(struct page_rebuild *x, const uint8_t *data, size_t len)
{
    struct object_ref refs[MANIFEST_PAGE_REFS];
    uint32_t n = manifest_page_decode(&x->child, data, len, refs);
    x->child.meta_len = (uint16_t)len;
    x->child.bytes = 0;
    for (uint32_t i = 0; i < n; i++) {
        x->child.bytes += refs[i].bytes;
        x->child.first_ms = refs[0].first_ms;
        x->child.last_ms = refs[i].last_ms;
    }
    return n > 0;
}

/* Prefers an object that ends at `end`, then that of the latest owner, and then the longest. */
static bool is_better(const struct object_ref *a, const struct object_ref *b, uint64_t end)
{
    if ((a->to == end) != (b->to == end)) {
        return a->to == end;
    }
    return a->owner != b->owner ? a->owner > b->owner : a->from < b->from;
}

static void on_child_read(struct object_request *r);

static void read_next_child(struct page_rebuild *x)
{
    struct object_ref *best = NULL;
    for (size_t i = 0; !is_full(x) && i < x->n_candidates; i++) {
        struct object_ref *c = &x->candidates[i];
        if (c->bytes > 0 && c->from < x->from && c->to >= x->from &&
            (best == NULL || is_better(c, best, x->from))) {
            best = c;
        }
    }
    if (best == NULL) {
        encode_page(x);
        return;
    }
    x->child = *best;
    best->bytes = 0;
    char name[OBJECT_NAME_MAX];
    tier_object_name(&x->o.shard, &x->child, name);
    struct object_request *r = object_request_new(OBJECT_GET, name);
    r->len = min_u64(x->child.bytes, META_MAX);
    r->offset = x->child.bytes - r->len;
    submit(x, r, on_child_read);
}

static void on_child_read(struct object_request *r)
{
    struct page_rebuild *x = r->user;
    x->request = NULL;
    if (r->status == 0 && (x->child.level > 0 ? describe_page(x, r->data, r->len)
                                              : describe_extent(x, r->data, r->len))) {
        prepend(x, &x->child);
    }
    if (r->status == 0 || r->status == -ENOENT) {
        read_next_child(x);
    } else {
        finish(x, -EIO, NULL, 0);
    }
    object_request_free(r);
}

/* ---- the candidates ---- */

/* Returns false if the entry lies after the page. */
static bool add_candidate(struct page_rebuild *x, const struct object_entry *e, size_t prefix)
{
    const struct object_ref *lost = &x->o.lost;
    struct object_ref ref;
    if (strlen(e->name) < prefix || !object_ref_parse_name(&ref, e->name + prefix)) {
        return true;
    }
    bool is_page = strchr(e->name + prefix, '.') != NULL;
    if (is_page == (lost->level > 1) && ref.from >= lost->from && ref.to <= lost->to &&
        ref.owner <= lost->owner && x->n_candidates < CANDIDATES_MAX) {
        ref.level = (uint8_t)(lost->level - 1);
        ref.bytes = e->bytes;
        x->candidates[x->n_candidates++] = ref;
    }
    return ref.from < lost->to;
}

static void on_listed(struct object_request *r)
{
    struct page_rebuild *x = r->user;
    x->request = NULL;
    x->candidates =
        xrealloc(x->candidates, (x->n_candidates + r->n_entries + 1) * sizeof *x->candidates);
    bool more = r->truncated;
    for (size_t i = 0; r->status == 0 && i < r->n_entries; i++) {
        more &= add_candidate(x, &r->entries[i], strlen(r->name));
    }
    if (r->status != 0) {
        finish(x, -EIO, NULL, 0);
    } else if (more) {
        struct object_request *next = object_request_new(OBJECT_LIST, r->name);
        memcpy(next->after, r->entries[r->n_entries - 1].name, sizeof next->after);
        next->len = OBJECT_LIST_MAX;
        submit(x, next, on_listed);
    } else {
        read_next_child(x);
    }
    object_request_free(r);
}

struct page_rebuild *page_rebuild_start(const struct page_rebuild_options *o)
{
    struct page_rebuild *x = xcalloc(1, sizeof *x);
    x->o = *o;
    x->from = o->lost.to;
    x->request = extent_listing_request(&o->shard, o->lost.from);
    sluice_assert(*o->store != NULL);
    object_store_submit(*o->store, x->request, on_listed, x);
    return x;
}
