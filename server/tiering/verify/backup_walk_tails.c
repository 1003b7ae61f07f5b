/* backup_walk_tails.c: a walk's sections and pieces; see backup_walk_impl.h. */
#include "server/tiering/verify/backup_walk_impl.h"

#include <stdlib.h>

#include "proto/error.h"
#include "server/state/map/map_compaction.h"

enum {
    BATCH_MEMORY = 16 << 20,
    REQUEST_BYTES = 4 << 20, /* unless one part is larger */
    REQUEST_PARTS = 2048
};

static bool is_same_tail(const struct tail_place *a, const struct tail_place *b)
{
    return a->round == b->round && a->nonce == b->nonce;
}

/* The oldest tails come first, because they are the next to be deleted. */
static int compare_parts(const void *left, const void *right)
{
    const struct tail_place *a = &((const struct walk_part *)left)->piece.place;
    const struct tail_place *b = &((const struct walk_part *)right)->piece.place;
    return a->round != b->round   ? (a->round < b->round ? -1 : 1)
           : a->nonce != b->nonce ? (a->nonce < b->nonce ? -1 : 1)
                                  : (a->position > b->position) - (a->position < b->position);
}

static bool is_selected(const struct backup_walk *x, const struct backup_entry *e)
{
    const struct map_stream *s = cluster_map_stream_by_id(x->map, e->stream_id);
    if (s == NULL) { /* an earlier point does not keep the streams that were deleted before it */
        return x->o.at_ms == 0;
    }
    return x->o.stream_id == NULL ||
           memcmp(map_stream_store_id(x->map, s), x->o.stream_id, sizeof s->id) == 0;
}

/* A shard that was restored, and not captured since, is restored from its origin again. Its entry
 * is then empty, or belongs to the timeline that it has left (restore_image.c). */
static void follow_origin(const struct backup_walk *x, struct backup_entry *e)
{
    const struct map_stream *s = walk_find_stream(x, e->stream_id);
    const struct map_shard *m = s != NULL ? cluster_map_shard(s, e->shard) : NULL;
    if (m != NULL && m->origin.restored && m->group != e->group) {
        e->section = m->origin.section;
        e->end = m->origin.end;
        e->first = 0;
    }
}

void walk_tails_begin(struct backup_walk *x)
{
    struct backup_table *table = &x->reader.catalog.table;
    x->sections = xcalloc(table->n + 1, sizeof *x->sections);
    for (struct backup_entry *e = table->v; e < table->v + table->n; e++) {
        follow_origin(x, e);
        if (e->section.len > 0 && is_selected(x, e)) {
            x->sections[x->n_sections++] =
                (struct walk_part){.piece.place = e->section, .entry = e};
        }
    }
    qsort(x->sections, x->n_sections, sizeof *x->sections, compare_parts);
    x->o.report->total_shards = (uint32_t)x->n_sections;
    x->phase = WALK_SECTIONS;
    walk_tails_continue(x);
}

/* ---- one part ---- */

static void add_to_batch(struct backup_walk *x, const struct backup_entry *e,
                         struct shard_state *state, const struct tail_chain *chain)
{
    struct shard_manifest *m = &state->manifest;
    if (x->n_pieces + chain->n > x->pieces_capacity) {
        x->pieces_capacity = (x->n_pieces + chain->n) * 3 / 2;
        x->pieces = xrealloc(x->pieces, x->pieces_capacity * sizeof *x->pieces);
    }
    for (uint32_t i = 0; i < chain->n; i++) {
        const struct tail_piece *p = &chain->pieces[i];
        x->pieces[x->n_pieces++] =
            (struct walk_part){.piece = *p, .entry = e, .from = max_u64(p->ref.from, m->stored)};
        x->o.report->total_bytes += p->ref.bytes;
    }
    x->o.report->total_bytes += manifest_bytes(m, 0, m->stored);
    x->batch_bytes += chain->n * sizeof *x->pieces + m->n * sizeof *m->refs + sizeof *x->manifests;
    x->manifests = xrealloc(x->manifests, (x->n_manifests + 1) * sizeof *x->manifests);
    x->manifests[x->n_manifests++] = (struct walk_manifest){e, state->first, *m};
    *m = (struct shard_manifest){0};
}

/* These return what is wrong with the part, or NULL. */
static const char *check_section(struct backup_walk *x, const struct walk_part *part,
                                 const uint8_t *data)
{
    struct shard_state state;
    struct tail_chain chain = {0};
    shard_state_init(&state);
    int code = tail_section_open((struct crypt_bytes){data, part->piece.place.len}, part->entry,
                                 keys_keyring(x->o.keys), &state, &chain);
    if (code == SLUICE_E_OK) {
        add_to_batch(x, part->entry, &state, &chain);
    }
    shard_state_deinit(&state);
    tail_chain_deinit(&chain);
    return code == SLUICE_E_OK ? NULL : OBJECT_DAMAGED; /* the point has the same key */
}

static const char *check_piece(struct backup_walk *x, const struct walk_part *part,
                               const uint8_t *data)
{
    const struct extent_shard shard = walk_shard_of(part->entry);
    return tail_piece_verify(&part->piece, &shard, data, part->piece.place.len)
               ? walk_check_keys(x, data, part->piece.ref.bytes)
               : OBJECT_DAMAGED;
}

static void check_part(struct backup_walk *x, const struct walk_part *part,
                       const struct object_request *r)
{
    const struct backup_entry *e = part->entry;
    bool is_section = x->phase == WALK_SECTIONS;
    uint64_t at = part->piece.place.position - r->offset;
    const char *problem = r->status != 0                        ? object_problem(r->status)
                          : at + part->piece.place.len > r->len ? OBJECT_DAMAGED
                          : is_section ? check_section(x, part, r->data + at)
                                       : check_piece(x, part, r->data + at);
    x->o.report->bytes += is_section ? 0 : part->piece.ref.bytes;
    if (problem != NULL && is_section) {
        walk_report(x, e, r->name, problem, e->first, e->end);
        x->o.report->shards++;
    } else if (problem != NULL) {
        walk_report(x, e, r->name, problem, part->from, part->piece.ref.to);
    }
}

/* ---- requests ---- */

static void on_tail_read(struct object_request *r)
{
    struct backup_walk *x = r->user;
    bool sections = x->phase == WALK_SECTIONS;
    size_t *next = sections ? &x->next_section : &x->next_piece;
    if (walk_accept(x, r)) {
        /* The rest of a request waits for the next batch if this one is full. */
        for (size_t i = 0; i < x->parts_in_flight && !(sections && x->batch_bytes >= BATCH_MEMORY);
             i++) {
            check_part(x, &(sections ? x->sections : x->pieces)[(*next)++], r);
        }
        walk_tails_continue(x);
    }
    object_request_free(r);
}

/* Reads the first of `n` parts, and those that follow it closely. */
static void read_parts(struct backup_walk *x, const struct walk_part *parts, size_t n)
{
    const struct tail_place *first = &parts[0].piece.place;
    struct object_request *r = object_request_new(OBJECT_GET, "");
    tail_name_format(first, r->name);
    r->offset = first->position;
    r->len = first->len;
    size_t count = 1;
    for (; count < min_u64(n, REQUEST_PARTS); count++) {
        const struct tail_place *p = &parts[count].piece.place;
        uint64_t len = (uint64_t)p->position + p->len - first->position;
        if (!is_same_tail(p, first) || len > REQUEST_BYTES) {
            break;
        }
        r->len = max_u64(r->len, len);
    }
    x->parts_in_flight = count;
    x->o.report->objects += count == n || !is_same_tail(&parts[count].piece.place, first);
    paced_reader_submit(&x->io, r, on_tail_read, x);
}

void walk_tails_continue(struct backup_walk *x)
{
    if (x->phase == WALK_SECTIONS && x->next_section < x->n_sections &&
        x->batch_bytes < BATCH_MEMORY) {
        read_parts(x, x->sections + x->next_section, x->n_sections - x->next_section);
        return;
    }
    if (x->phase == WALK_SECTIONS && x->n_pieces > 0) {
        qsort(x->pieces, x->n_pieces, sizeof *x->pieces, compare_parts);
    }
    x->phase = x->next_piece < x->n_pieces ? WALK_PIECES : WALK_MANIFESTS;
    if (x->phase == WALK_PIECES) {
        read_parts(x, x->pieces + x->next_piece, x->n_pieces - x->next_piece);
    }
}
