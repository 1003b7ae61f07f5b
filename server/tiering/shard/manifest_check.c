/* manifest_check.c: see manifest_check.h. It walks through the manifest's tree in offset order, and
 * builds a new list of references. A page whose contents are unchanged stays in that list. */
#include "server/tiering/shard/manifest_check.h"

#include "proto/util/lower_bound.h"
#include "server/tiering/shard/tier_impl.h"

enum { META_BYTES_MAX = 4096 }; /* of a page or an index */

/* The manifest's own list, or a page that the walk has entered. */
struct walk_level {
    struct object_ref page, *refs;
    uint32_t n;
    uint64_t end;
    uint64_t changes;          /* of the walk when it entered the page */
    struct checked_range lost; /* the reference that is being replaced, while `offset` is in it */
};

struct manifest_walk {
    char listed_to[OBJECT_NAME_MAX];
    bool listed;
    size_t low; /* earlier listed objects are used, or end before `offset` */
    struct walk_level *levels;
    size_t depth;
    uint64_t offset, changes;
    struct checked_range lost; /* a copy of the current level's */
    struct shard_manifest out;
};

/* ---- the listing ---- */

static bool list_objects(struct manifest_check *c, struct restore_io *io)
{
    struct manifest_walk *w = c->walk;
    char prefix[OBJECT_NAME_MAX];
    size_t len = store_shard_prefix(c->shard.stream_id, c->shard.shard, prefix);
    const struct object_request *r = restore_io_list(io, prefix, w->listed_to);
    if (r == NULL) {
        return false;
    }
    c->listed = xrealloc(c->listed, (c->n_listed + r->n_entries + 1) * sizeof *c->listed);
    for (size_t i = 0; i < r->n_entries; i++) {
        const char *name = r->entries[i].name;
        struct listed_object o = {.size = r->entries[i].bytes};
        if (strncmp(name, prefix, len) == 0 && object_ref_parse_name(&o.ref, name + len)) {
            o.ref.level = strchr(name + len, '.') != NULL;
            c->listed[c->n_listed++] = o;
        }
        memcpy(w->listed_to, name, sizeof w->listed_to);
    }
    w->listed = !r->truncated;
    restore_io_finish(io);
    return true;
}

static struct listed_object *find_listed(const struct manifest_check *c,
                                         const struct object_ref *ref)
{
    size_t at = LOWER_BOUND(i, c->n_listed, c->listed[i].ref.from < ref->from);
    for (; at < c->n_listed && c->listed[at].ref.from == ref->from; at++) {
        const struct object_ref *o = &c->listed[at].ref;
        if (o->to == ref->to && o->owner == ref->owner && o->checksum == ref->checksum &&
            (o->level > 0) == (ref->level > 0)) {
            return &c->listed[at];
        }
    }
    return NULL;
}

/* A page's objects were written before it, and another upload of an extent after the first. */
static bool may_replace(const struct manifest_check *c, const struct listed_object *o)
{
    const struct object_ref *lost = &c->walk->lost.ref, *ref = &o->ref;
    if (o->used || o->size == 0 || ref->to <= c->walk->offset) {
        return false;
    }
    if (ref->level > 0 && ref->from < c->walk->offset && c->walk->offset > c->first) {
        return false; /* it would also replace references that are already checked */
    }
    return lost->to == 0     ? true
           : lost->level > 0 ? ref->owner <= lost->owner && ref->to <= lost->to
                             : c->replace_extents && ref->level == 0 && ref->owner >= lost->owner;
}

/* Returns the best object for the next lost records, or NULL. Lowers *end to where another object
 * takes over. A later owner's objects win, because a restore can reuse offsets. */
static struct listed_object *choose_replacement(const struct manifest_check *c, uint64_t *end)
{
    struct manifest_walk *w = c->walk;
    struct listed_object *best = NULL;
    while (w->low < c->n_listed &&
           (c->listed[w->low].used || c->listed[w->low].ref.to <= w->offset)) {
        w->low++;
    }
    for (size_t i = w->low; i < c->n_listed && c->listed[i].ref.from < *end; i++) {
        struct listed_object *o = &c->listed[i];
        if (!may_replace(c, o)) {
            continue;
        }
        if (o->ref.from > w->offset) {
            bool takes_over = best == NULL || (o->ref.level == 0 && o->ref.owner > best->ref.owner);
            *end = takes_over ? o->ref.from : min_u64(*end, best->ref.to);
        } else if (best == NULL || o->ref.owner > best->ref.owner ||
                   (o->ref.owner == best->ref.owner && o->ref.to >= best->ref.to)) {
            best = o;
        }
    }
    *end = best != NULL ? min_u64(*end, best->ref.to) : *end;
    return best;
}

/* ---- the new list ---- */

static void append_ref(struct shard_manifest *m, const struct object_ref *ref, uint64_t end)
{
    while (m->n > 0 && m->refs[m->n - 1].from >= ref->from) {
        m->n--;
    }
    m->refs = xrealloc(m->refs, (m->n + 1) * sizeof *m->refs);
    m->refs[m->n++] = *ref;
    m->stored = end;
}

static uint64_t last_time(const struct shard_manifest *m)
{
    return m->n > 0 ? m->refs[m->n - 1].last_ms : 0;
}

void manifest_append_absent(struct shard_manifest *m, uint64_t from, uint64_t to, uint64_t time_ms,
                            uint64_t random)
{
    const struct object_ref absent = {.from = from,
                                      .to = to,
                                      .first_ms = min_u64(last_time(m), time_ms),
                                      .last_ms = time_ms,
                                      .checksum = random,
                                      .meta_len = 1};
    append_ref(m, &absent, to);
}

static void add_range(struct manifest_check *c, struct checked_range range, uint64_t end)
{
    range.from = c->walk->offset;
    range.to = c->walk->offset = end;
    if ((c->n_ranges & (c->n_ranges + 1)) == 0) {
        c->ranges = xrealloc(c->ranges, (2 * c->n_ranges + 1) * sizeof *c->ranges);
    }
    c->ranges[c->n_ranges++] = range;
}

static void add_extent(struct manifest_check *c, const struct object_ref *ref, uint64_t end)
{
    append_ref(&c->walk->out, ref, end);
    add_range(c, (struct checked_range){.ref = *ref}, end);
}

/* A lost extent stays in the manifest if possible, so that the operator can put it back. */
static void add_gap(struct manifest_check *c, uint64_t end, struct env *env)
{
    struct manifest_walk *w = c->walk;
    const struct object_ref *lost = &w->lost.ref;
    if (lost->to != 0 && lost->level == 0 && w->offset == w->lost.from) {
        append_ref(&w->out, lost, end);
    } else {
        manifest_append_absent(&w->out, w->offset, end, lost->to != 0 ? lost->last_ms : c->end_ms,
                               env_random_u64(env));
        w->changes++;
    }
    add_range(c, w->lost, end);
}

static void enter_level(struct manifest_walk *w, const struct object_ref *page,
                        const struct object_ref *refs, uint32_t n, uint64_t end)
{
    struct walk_level level = {.page = *page, .n = n, .end = end, .changes = w->changes};
    level.refs = xcalloc(n + 1, sizeof *refs);
    for (uint32_t i = 0; i < n; i++) {
        level.refs[i] = refs[i];
        level.refs[i].first_ms = min_u64(refs[i].first_ms, page->last_ms);
        level.refs[i].last_ms = min_u64(refs[i].last_ms, page->last_ms);
    }
    w->levels = xrealloc(w->levels, (w->depth + 1) * sizeof level);
    w->levels[w->depth++] = level;
}

/* ---- reading ---- */

/* Completes a reference that has only the fields of a name. */
static uint32_t decode_listed_page(struct object_ref *ref, const struct object_request *r,
                                   struct object_ref refs[MANIFEST_PAGE_REFS])
{
    for (ref->level = 1; ref->level <= MANIFEST_LEVEL_MAX; ref->level++) {
        uint32_t n = manifest_page_decode(ref, r->data, r->len, refs);
        for (uint32_t i = 0; i < n; i++) {
            ref->bytes += refs[i].bytes;
        }
        if (n > 0) {
            ref->meta_len = (uint16_t)r->len;
            ref->last_ms = refs[n - 1].last_ms;
            ref->first_ms = min_u64(refs[0].first_ms, ref->last_ms);
            return n;
        }
    }
    return 0;
}

static bool decode_listed_extent(const struct manifest_check *c, struct object_ref *ref,
                                 uint64_t size, const struct object_request *r)
{
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    uint32_t len = r->len >= sizeof len ? get_u32(r->data + r->len - sizeof len) : 0;
    if (len == 0 || len > r->len || len > size) {
        return false;
    }
    ref->meta_len = (uint16_t)len;
    ref->bytes = size - len;
    uint32_t n = extent_index_decode(ref, &c->shard, r->data + r->len - len, len, blocks);
    if (n > 0) {
        ref->last_ms = blocks[n - 1].last_ms;
        ref->first_ms = min_u64(last_time(&c->walk->out), blocks[0].last_ms); /* at least */
    }
    return n > 0;
}

enum object_use { USE_WAITS, USE_DONE, USE_FAILED };

/* Adds an extent or enters a page, for the records below `end`. `known` is the complete reference
 * of a page, or NULL. */
static enum object_use use_object(struct manifest_check *c, struct restore_io *io,
                                  const struct listed_object *o, const struct object_ref *known,
                                  uint64_t end)
{
    struct object_ref ref = known != NULL ? *known : o->ref, refs[MANIFEST_PAGE_REFS];
    char name[OBJECT_NAME_MAX];
    tier_object_name(&c->shard, &ref, name);
    uint64_t len = known != NULL ? known->meta_len : min_u64(o->size, META_BYTES_MAX);
    uint64_t position = ref.level > 0 ? 0 : o->size - len;
    const struct object_request *r = restore_io_get(io, name, position, len);
    if (r == NULL) {
        return USE_WAITS;
    }
    uint32_t n = r->status != 0  ? 0
                 : known != NULL ? manifest_page_decode(&ref, r->data, r->len, refs)
                 : ref.level > 0 ? decode_listed_page(&ref, r, refs)
                                 : decode_listed_extent(c, &ref, o->size, r);
    if (n == 0 && !restore_io_confirm_damage(io)) {
        restore_io_get(io, name, position, len);
        return USE_WAITS;
    }
    restore_io_finish(io);
    if (n > 0 && ref.level > 0) {
        enter_level(c->walk, &ref, refs, n, end);
    } else if (n > 0) {
        add_extent(c, &ref, end);
    }
    return n > 0 ? USE_DONE : USE_FAILED;
}

/* ---- the walk ---- */

struct shard_loss manifest_check_describe(const struct manifest_check *c,
                                          const struct checked_range *gap)
{
    struct shard_loss loss = {.missing = gap->missing, .from = gap->from, .to = gap->to};
    if (gap->ref.to != 0) {
        tier_object_name(&c->shard, &gap->ref, loss.object);
    }
    return loss;
}

/* The steps below return false if they have to wait. */
static bool replace_lost(struct manifest_check *c, struct restore_io *io)
{
    struct manifest_walk *w = c->walk;
    uint64_t end = w->lost.to;
    struct listed_object *o = choose_replacement(c, &end);
    if (o == NULL) {
        add_gap(c, end, io->lane->env);
        return true;
    }
    w->changes++;
    enum object_use use = use_object(c, io, o, NULL, end);
    o->used = use != USE_WAITS;
    if (use == USE_DONE && w->lost.ref.to != 0) {
        struct shard_loss repaired = manifest_check_describe(c, &w->lost);
        repaired.from = repaired.to = 0;
        shard_losses_add(c->losses, &repaired);
    }
    return use != USE_WAITS;
}

static bool check_reference(struct manifest_check *c, struct restore_io *io,
                            const struct object_ref *ref, uint64_t end)
{
    struct listed_object *o = find_listed(c, ref);
    enum object_use use = USE_FAILED;
    if (o != NULL && ref->level > 0) {
        use = use_object(c, io, o, ref, end);
    } else if (o != NULL && o->size >= ref->bytes + ref->meta_len) {
        add_extent(c, ref, end);
        use = USE_DONE;
    }
    if (o != NULL && use != USE_WAITS) {
        o->used = true;
    }
    if (use == USE_FAILED) {
        struct manifest_walk *w = c->walk;
        w->levels[w->depth - 1].lost = (struct checked_range){
            .from = w->offset, .to = end, .ref = *ref, .gap = true, .missing = o == NULL};
    }
    return use != USE_WAITS;
}

static bool step_in_level(struct manifest_check *c, struct restore_io *io)
{
    struct manifest_walk *w = c->walk;
    struct walk_level *level = &w->levels[w->depth - 1];
    if (w->offset >= level->end) {
        if (w->depth > 1 && level->changes == w->changes) {
            append_ref(&w->out, &level->page, level->end);
        }
        free(level->refs);
        w->depth--;
        return true;
    }
    if (w->offset < level->lost.to) {
        w->lost = level->lost;
        return replace_lost(c, io);
    }
    if (w->depth == 1 && w->offset >= c->manifest->stored) {
        level->lost = (struct checked_range){.to = level->end, .gap = true, .missing = true};
        return true;
    }
    size_t next = LOWER_BOUND(i, level->n, level->refs[i].from <= w->offset);
    const struct object_ref ref = level->refs[next - 1];
    uint64_t end = min_u64(level->end, next < level->n ? level->refs[next].from : ref.to);
    return check_reference(c, io, &ref, w->depth == 1 ? min_u64(end, c->manifest->stored) : end);
}

static void begin_walk(struct manifest_check *c)
{
    struct shard_manifest *m = c->manifest;
    uint64_t end = 0;
    if (c->first == UINT64_MAX && c->n_listed > 0 && c->listed[0].ref.from < c->extend_to) {
        c->first = c->listed[0].ref.from;
        manifest_trim(m, c->first);
    }
    for (size_t i = 0; i < c->n_listed && c->listed[i].ref.from < c->extend_to; i++) {
        end = max_u64(end, min_u64(c->listed[i].ref.to, c->extend_to));
    }
    c->walk->offset = c->first;
    enter_level(c->walk, &(struct object_ref){.last_ms = UINT64_MAX}, m->refs, m->n,
                max_u64(end, m->stored));
}

/* The caller must copy the records of references that exceed the limit. */
static void replace_manifest(struct shard_manifest *m, struct shard_manifest *out)
{
    if (out->n > MANIFEST_REFS_MAX - 1) {
        out->n = MANIFEST_REFS_MAX - 1; /* leaves room for manifest_append_absent() */
        out->stored = out->refs[out->n].from;
    }
    for (uint32_t i = out->n; i-- > 1;) {
        struct object_ref *earlier = &out->refs[i - 1];
        earlier->last_ms = min_u64(earlier->last_ms, out->refs[i].last_ms);
        earlier->first_ms = min_u64(earlier->first_ms, earlier->last_ms);
    }
    out->released = min_u64(m->released, out->stored);
    manifest_deinit(m);
    *m = *out;
    *out = (struct shard_manifest){0};
}

static void end_walk(struct manifest_check *c)
{
    for (size_t i = 0; c->walk != NULL && i < c->walk->depth; i++) {
        free(c->walk->levels[i].refs);
    }
    if (c->walk != NULL) {
        manifest_deinit(&c->walk->out);
        free(c->walk->levels);
        free(c->walk);
        c->walk = NULL;
    }
}

bool manifest_check_step(struct manifest_check *c, struct restore_io *io)
{
    struct manifest_walk *w = c->walk = c->walk != NULL ? c->walk : xcalloc(1, sizeof *c->walk);
    while (!w->listed) {
        if (!list_objects(c, io)) {
            return false;
        }
        if (w->listed) {
            begin_walk(c);
        }
    }
    while (w->depth > 0) {
        if (!step_in_level(c, io)) {
            return false;
        }
    }
    if (w->changes > 0) {
        replace_manifest(c->manifest, &w->out);
    }
    end_walk(c);
    return true;
}

void manifest_check_deinit(struct manifest_check *c)
{
    end_walk(c);
    free(c->listed);
    free(c->ranges);
    *c = (struct manifest_check){0};
}
