/* See tier_cut.h. */
#include "server/tiering/shard/tier_cut.h"

#include <stdlib.h>

#include "server/state/map/map_internal.h"
#include "server/tiering/shard/section_draft.h"

enum { KEEP_RECORDS_MS = 10000 };

struct tier_cut {
    uint64_t id;
    uint64_t needed_from; /* the capture reads local records from here on; UINT64_MAX: none */
    uint64_t keep_until_ms;
    struct section_draft draft;
};

void tier_cut_drop(struct shard *s)
{
    if (s->tier != NULL && s->tier->cut != NULL) {
        section_draft_deinit(&s->tier->cut->draft);
        free(s->tier->cut);
        s->tier->cut = NULL;
    }
}

void tier_cut_end(struct lane *l)
{
    for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
        tier_cut_drop(s);
    }
}

/* ---- cutting ---- */

static bool lane_can_cut(const struct lane *l, const struct capture_request *r)
{
    return r->cut != 0 && tail_capture_check_lane(l, r) == NULL &&
           l->map->level >= FEATURE_LEVEL_CUTS;
}

static void keep_draft(struct shard *s, uint64_t id, struct section_draft d)
{
    tier_cut_drop(s);
    struct tier_cut *cut = shard_tier(s)->cut = xmalloc(sizeof *cut);
    *cut = (struct tier_cut){.id = id,
                             .needed_from = d.from < d.entry.end ? d.from : UINT64_MAX,
                             .keep_until_ms = env_now_ms(s->lane->env) + KEEP_RECORDS_MS,
                             .draft = d};
}

static void cut_shard(struct shard *s, const struct capture_request *r)
{
    struct section_draft d = {0};
    if (r->rewrite) {
        shard_tier(s)->backup.owner = 0;
    }
    if (section_draft_begin(&d, s, r, s->lane->map->level) == NULL) {
        keep_draft(s, r->cut, d);
    } else {
        section_draft_deinit(&d);
    }
}

static bool is_in_step(const struct lane *l, const struct map_stream *s, enum capture_step step)
{
    if (step == CAPTURE_CUT_GROUPS) {
        return internal_stream_is(s->name, INTERNAL_KAFKA_GROUPS);
    }
    return map_stream_takes_commits(s) && lane_store_includes(l, s->id);
}

void tier_cut_lane(struct lane *l, const struct capture_request *r)
{
    if (!lane_can_cut(l, r)) {
        return;
    }
    for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
        const struct map_shard *m = section_draft_find_shard(s);
        if (m != NULL && is_in_step(l, m->stream, r->step)) {
            cut_shard(s, r);
        }
    }
}

/* A restore drops a coordinator's items, so its earlier section of this round serves again. */
void tier_cut_add_coordinator(struct shard *s, const struct capture_request *r)
{
    if (!lane_can_cut(s->lane, r)) {
        return;
    }
    const struct shard_backup *b = &shard_tier(s)->backup;
    if (b->owner == r->owner && b->entry.captured_ms == r->began_ms) {
        keep_draft(s, r->cut, (struct section_draft){.entry = b->entry});
    } else {
        cut_shard(s, r);
    }
}

/* ---- until the capture ---- */

bool tier_cut_needs_records(const struct shard *s, uint64_t to)
{
    const struct tier_cut *cut = s->tier != NULL ? s->tier->cut : NULL;
    return cut != NULL && to > cut->needed_from && env_now_ms(s->lane->env) < cut->keep_until_ms;
}

bool tier_cut_has(const struct shard *s, uint64_t id)
{
    return s->tier != NULL && s->tier->cut != NULL && s->tier->cut->id == id;
}

bool tier_cut_take(struct shard *s, uint64_t id, struct section_draft *out)
{
    if (!tier_cut_has(s, id) || s->state.manifest.released > s->tier->cut->needed_from) {
        return false;
    }
    *out = s->tier->cut->draft;
    s->tier->cut->draft = (struct section_draft){0};
    return true;
}
