/* restore_source.c: finds a shard's state, and decides which records must be copied from the store;
 * see restore_source.h. restore_batches.c then reads them. */
#include <inttypes.h>

#include "proto/internal_stream.h"
#include "server/keys/seal.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_internal.h"
#include "server/state/map/map_recovery.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/shard/restore_source_impl.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_state.h"
#include "server/tiering/store/rewind_list.h"
#include "server/tiering/store/store_config.h"

/* The replicas hold consecutive records. To recover those of a lost extent from tails, all later
 * ones are therefore copied too, but no more than this. */
enum { RECOVERY_BYTES_MAX = 1 << 30 };
/* Without a section or an extent, no more records than this count as lost rather than expired. */
enum { UNKNOWN_RECORDS_MAX = 1 << 24 };

/* ---- searching the tails ---- */

static void on_searched(struct tail_query *q)
{
    shard_control_step(container_of(q, struct restore_source, query)->shard);
}

struct offset_range restore_estimate_rounds(const struct restore_source *x, uint64_t first_ms,
                                            uint64_t last_ms)
{
    uint64_t round = x->origin.section.round, now_ms = x->origin.captured_ms;
    const struct lane *l = x->shard->lane;
    uint64_t shortest_ms =
        backup_interval_ms(&l->settings, store_config_least_interval_s(l->store->config->m));
    uint64_t most = (now_ms - min_u64(now_ms, first_ms)) / shortest_ms;
    uint64_t least = (now_ms - min_u64(now_ms, last_ms)) / backup_round_ms(&l->settings);
    most += most / 8 + TAIL_SEARCH_ROUNDS;
    least -= min_u64(least, least / 8 + TAIL_SEARCH_ROUNDS);
    return (struct offset_range){round - min_u64(round, most), round + 1 - min_u64(round, least)};
}

void restore_search_start(struct restore_source *x, struct offset_range rounds)
{
    struct tail_query *q = &x->query;
    uint64_t after = x->origin.section.round + 1;
    q->shard = x->request.shard;
    q->earlier = rounds;
    q->later = (struct offset_range){after, x->rewinds ? 0 : rounds.to + TAIL_SEARCH_ROUNDS};
    q->end = x->origin.end;
    q->done = on_searched;
    x->searching = false;
    restore_search_take(x);
}

bool restore_search_take(struct restore_source *x)
{
    struct tail_query *q = &x->query;
    x->searching = x->searching || tail_query_start(q, x->shard->lane);
    if (!x->searching || tail_query_is_running(q)) {
        return false;
    }
    for (size_t i = 0; i < q->n_runs && !x->own_objects; i++) {
        const struct tail_run *run = &q->runs[i];
        struct batch_location location = {.kind = LOCATION_UNINDEXED,
                                          .position = run->place.position,
                                          .len = run->place.len,
                                          .from = run->offsets.from,
                                          .to = run->offsets.to};
        tail_name_format(&run->place, location.name);
        restore_add_location(x, &location);
    }
    tail_query_end(q);
    return true;
}

/* ---- the section ---- */

/* Only then does a section that fails to decrypt prove damage. */
static bool has_current_keys(const struct lane *l)
{
    const struct keyring *ring = sealer_keys(l->sealer);
    const struct cluster_keys *keys = l->map->keys;
    return ring != NULL && keys != NULL && keys->own != NULL && l->store != NULL &&
           keyring_keys(ring)->version >= keys->version &&
           keyring_usable(ring, keys->own->id, NULL) == SLUICE_E_OK;
}

/* Takes over the state and the chain. Placeholders of an earlier restore remain lost. */
static void use_section(struct restore_source *x, const struct shard_state *state,
                        struct tail_chain *chain)
{
    struct shard_losses *earlier = state->losses;
    shard_state_deinit(&x->state);
    x->state = *state;
    x->state.losses = NULL;
    x->own_objects |= x->rewinds && state->restored;
    for (uint32_t i = 0; earlier != NULL && i < earlier->n; i++) {
        if (earlier->v[i].outcome == LOSS_FILLED) {
            restore_add_suspect(x, &earlier->v[i]);
        }
    }
    for (const struct tail_piece *p = chain->pieces; p != NULL && p < chain->pieces + chain->n;
         p++) {
        struct batch_location location = {.kind = LOCATION_PIECE,
                                          .position = p->place.position,
                                          .len = p->place.len,
                                          .from = p->ref.from,
                                          .to = p->ref.to,
                                          .piece = *p};
        tail_name_format(&p->place, location.name);
        restore_add_location(x, &location);
    }
    free(earlier);
    tail_chain_deinit(chain);
}

static bool open_section(struct restore_source *x, const struct object_request *r)
{
    struct shard_state state;
    struct tail_chain chain = {0};
    struct backup_entry e = {
        .shard = x->request.shard.shard, .section = x->origin.section, .end = x->origin.end};
    memcpy(e.stream_id, x->request.shard.stream_id, sizeof e.stream_id);
    shard_state_init(&state);
    bool opened = r->status == 0 && tail_section_open((struct crypt_bytes){r->data, r->len}, &e,
                                                      sealer_keys(x->shard->lane->sealer), &state,
                                                      &chain) == SLUICE_E_OK;
    if (opened) {
        use_section(x, &state, &chain);
    } else {
        shard_state_deinit(&state);
        tail_chain_deinit(&chain);
    }
    return opened;
}

/* Returns the round at which the history of the shard's section began, or 0 if it is the first. */
static uint64_t find_history_start(const struct restore_source *x)
{
    const struct cluster_map *map = x->shard->lane->map;
    return max_u64(rewind_list_find(map, NULL, x->origin.section.round),
                   rewind_list_find(map, x->request.shard.stream_id, x->origin.section.round));
}

/* The steps below return false if they have to wait. */
static bool read_section(struct restore_source *x)
{
    const struct tail_place *place = &x->origin.section;
    struct shard_loss lost = {.to = x->origin.end};
    tail_name_format(place, lost.object);
    const struct object_request *r =
        restore_io_get(&x->io, lost.object, place->position, place->len);
    if (r == NULL || !has_current_keys(x->shard->lane)) {
        return false;
    }
    if (open_section(x, r)) {
        x->phase = CHECKING_MANIFEST;
    } else if (restore_io_confirm_damage(&x->io)) {
        lost.missing = r->status != 0;
        restore_add_suspect(x, &lost);
        x->query.wants_section = true;
        /* The abandoned history can have left an attempt at the first round of this one. */
        uint64_t start = find_history_start(x);
        x->query.section_from = start + (start == place->round);
        tail_query_want(&x->query, 0, x->origin.end);
        restore_search_start(x, (struct offset_range){0, place->round + 1});
        x->phase = SEARCHING_SECTION;
    } else {
        return true;
    }
    restore_io_finish(&x->io);
    return true;
}

/* A batch does not show whether its producer is fenced, so any application may have written it. */
static bool may_lack_fences(const struct restore_source *x)
{
    const struct cluster_map *map = x->shard->lane->map;
    bool lacks = dedupe_fences(x->state.dedupe)->n > 0;
    for (unsigned i = 0; !lacks && x->state.next < x->origin.end && i < map->n_streams; i++) {
        const struct internal_kind *kind = internal_stream_find(cluster_map_at(map, i)->name, NULL);
        lacks = kind != NULL &&
                (kind->owner == INTERNAL_OF_APPLICATION || kind->owner == INTERNAL_OF_JOB);
    }
    return lacks && !x->origin.is_copy; /* a copy has no fences */
}

static bool take_earlier_section(struct restore_source *x)
{
    struct tail_query *q = &x->query;
    if (!x->searching || tail_query_is_running(q)) {
        return restore_search_take(x);
    }
    struct shard_loss note = x->suspects[0];
    note.to = 0;
    note.outcome = x->has_items || x->origin.end > 0 ? LOSS_NO_STATE : LOSS_REPAIRED;
    x->outdated_from = 0;
    x->state.first = x->may_have_expired ? OFFSET_UNKNOWN : 0;
    if (q->has_section) {
        q->has_section = false;
        use_section(x, &q->state, &q->chain);
        x->outdated_from = x->state.next;
        note.outcome = x->has_items || may_lack_fences(x) ? LOSS_OLDER_STATE : LOSS_REPAIRED;
    }
    shard_losses_add(&x->state.losses, &note);
    if (x->origin.end > 0 && x->state.first != x->origin.end) {
        note.outcome = LOSS_OLDER_TRIM; /* only the lost section had the last trim */
        shard_losses_add(&x->state.losses, &note);
    }
    if (x->has_items && x->state.items == NULL) {
        x->state.items = items_new(); /* so that its versions jump */
    }
    x->phase = CHECKING_MANIFEST;
    return restore_search_take(x);
}

/* ---- the manifest ---- */

/* Returns the index of the first range whose records may be copied to the replicas. */
static size_t find_recoverable_ranges(const struct restore_source *x)
{
    size_t i = x->check.n_ranges;
    for (uint64_t bytes = 0; i > 0 && !x->own_objects; i--) {
        const struct checked_range *range = &x->check.ranges[i - 1];
        bytes += range->gap ? 0 : range->ref.bytes;
        if (bytes > RECOVERY_BYTES_MAX && !x->request.all) {
            break;
        }
    }
    return i;
}

static bool has_other_copy(const struct restore_source *x, const struct checked_range *gap)
{
    for (size_t i = 0; i < x->n_locations; i++) {
        if (x->locations[i].from < gap->to && gap->from < x->locations[i].to) {
            return true;
        }
    }
    for (size_t i = 0; i < x->check.n_listed && x->check.listed[i].ref.from < gap->to; i++) {
        const struct listed_object *o = &x->check.listed[i];
        if (o->ref.level == 0 && o->size > BATCH_HEADER_SIZE && gap->from < o->ref.to) {
            return true;
        }
    }
    return false;
}

static uint64_t choose_start(const struct restore_source *x)
{
    const struct restore_request *r = &x->request;
    if (r->resume || r->all) {
        return max_u64(x->state.first, !r->resume ? 0 : r->all ? r->next : r->first);
    }
    for (size_t i = find_recoverable_ranges(x); i < x->check.n_ranges; i++) {
        const struct checked_range *range = &x->check.ranges[i];
        if (range->gap && has_other_copy(x, range)) {
            return min_u64(range->from, x->state.manifest.stored);
        }
    }
    return x->state.manifest.stored;
}

/* Notes the losses that stay in the store: gaps, and placeholders of an earlier restore. */
static void add_stored_losses(struct restore_source *x)
{
    for (size_t i = 0; i < x->n_suspects; i++) {
        struct shard_loss loss = x->suspects[i];
        loss.from = max_u64(loss.from, x->state.first);
        loss.to = min_u64(loss.to, x->start);
        if (loss.outcome == LOSS_FILLED && loss.from < loss.to) {
            shard_losses_add(&x->state.losses, &loss);
        }
    }
    for (size_t i = 0; i < x->check.n_ranges && x->check.ranges[i].from < x->start; i++) {
        const struct checked_range *range = &x->check.ranges[i];
        struct shard_loss loss = manifest_check_describe(&x->check, range);
        loss.outcome = LOSS_ABSENT;
        loss.to = min_u64(loss.to, x->start);
        if (range->gap && loss.object[0] != '\0') {
            shard_losses_add(&x->state.losses, &loss);
        } else if (range->gap) {
            restore_add_loss(x, loss.from, loss.to, loss.outcome);
        }
    }
}

/* A copy does not read again what an earlier attempt has stored, which has saved its losses. */
static void add_copied_losses(struct restore_source *x)
{
    const struct shard_losses *saved = x->shard->state.losses;
    for (uint32_t i = 0; saved != NULL && i < saved->n; i++) {
        struct shard_loss loss = saved->v[i];
        loss.to = min_u64(loss.to, x->request.next);
        if (loss.from < loss.to) {
            shard_losses_add(&x->state.losses, &loss);
        }
    }
}

static void begin_batches(struct restore_source *x)
{
    struct shard_state *state = &x->state;
    struct shard_manifest *m = &state->manifest;
    x->start = x->wanted = choose_start(x);
    x->next = !x->request.resume ? OFFSET_UNKNOWN
              : x->request.all   ? x->request.next
                                 : x->request.first;
    if (m->stored < x->start) { /* objects have disappeared since an earlier leader's check */
        manifest_append_absent(m, m->stored, x->start, x->origin.captured_ms,
                               env_random_u64(x->shard->lane->env));
    }
    m->released = state->first;
    manifest_retract(m, x->start, state->first);
    m->released = m->stored;
    state->next = x->origin.end;
    if (x->outdated_from < m->stored && m->n > 0) {
        state->time_ms = max_u64(state->time_ms, m->refs[m->n - 1].last_ms);
        state->highest_ms = state->highest_ms > state->time_ms ? state->highest_ms : 0;
    }
    if (x->request.all) {
        add_copied_losses(x);
    } else {
        add_stored_losses(x);
    }
    x->phase = READING_BATCHES;
}

static void search_lost_extents(struct restore_source *x)
{
    uint64_t first_ms = UINT64_MAX, last_ms = 0;
    for (size_t i = find_recoverable_ranges(x); i < x->check.n_ranges; i++) {
        const struct checked_range *range = &x->check.ranges[i];
        if (range->gap && range->from < x->outdated_from && range->ref.to != 0) {
            tail_query_want(&x->query, range->from, range->to);
            first_ms = min_u64(first_ms, range->ref.first_ms);
            last_ms = max_u64(last_ms, range->ref.last_ms);
        }
    }
    if (first_ms == UINT64_MAX) {
        begin_batches(x);
    } else {
        restore_search_start(x, restore_estimate_rounds(x, first_ms, last_ms));
        x->phase = SEARCHING_EXTENTS;
    }
}

static bool check_manifest(struct restore_source *x)
{
    struct manifest_check *c = &x->check;
    uint64_t end = x->origin.end;
    if (c->manifest == NULL) {
        *c = (struct manifest_check){
            .shard = x->request.shard,
            .manifest = &x->state.manifest,
            .first = x->state.first,
            .extend_to = x->outdated_from != OFFSET_UNKNOWN && !x->own_objects ? end : 0,
            .end_ms = x->origin.captured_ms,
            .replace_extents = !x->own_objects,
            .losses = &x->state.losses};
    }
    if (end > 0 && x->state.first != end && !manifest_check_step(c, &x->io)) {
        return false;
    }
    x->state.first =
        c->first != OFFSET_UNKNOWN ? c->first : end - min_u64(end, UNKNOWN_RECORDS_MAX);
    manifest_trim(&x->state.manifest, x->state.first);
    search_lost_extents(x);
    return true;
}

/* ---- the interface ---- */

static void on_response(struct restore_io *io)
{
    shard_control_step(container_of(io, struct restore_source, io)->shard);
}

/* Such a restore may have used an earlier point, and then stored other records at these offsets. */
static bool follows_other_restore(const struct cluster_map *map, const struct map_shard *m)
{
    if (m->recovery.number > 1) {
        return true;
    }
    if (m->origin.with_cluster) {
        return map->restored_owner > 2;
    }
    const struct map_stream *topic = map_copy_source(map, m->stream->account, m->stream->name);
    return map->restored_owner > 0 || (topic != NULL && restore_number_of_stream(topic) > 1);
}

/* A copy, or the restore of the cluster, does not show this in the stream's offsets. */
static bool follows_stream_rewind(const struct restore_source *x)
{
    return (x->origin.is_copy || x->origin.with_cluster) &&
           rewind_list_find(x->shard->lane->map, x->request.shard.stream_id, UINT64_MAX) != 0;
}

struct restore_source *restore_source_open(struct shard *s, const struct map_shard *m,
                                           const struct restore_request *request)
{
    const struct map_stream *stream = m->stream;
    struct restore_source *x = xcalloc(1, sizeof *x);
    x->shard = s;
    x->request = *request;
    x->origin = m->origin;
    x->phase = m->origin.section.len > 0 ? READING_SECTION : RESTORE_COMPLETE;
    x->io =
        (struct restore_io){.lane = s->lane, .wake = on_response, .may_read = request->may_read};
    x->is_recovery = map_shard_origin_is_recovery(m);
    x->has_items = map_stream_has_items(stream);
    const struct internal_kind *kind = internal_stream_find(stream->name, NULL);
    x->rewinds = kind != NULL && !kind->has_items && kind->restore == INTERNAL_RESTORE_SAME_SHARDS;
    x->own_objects =
        x->rewinds && (follows_other_restore(s->lane->map, m) || follows_stream_rewind(x));
    x->may_have_expired =
        map_stream_hidden(stream) || m->origin.is_copy ||
        stream->created_ms +
                settings_expiry_ms(&s->lane->settings, stream->settings.retention_hours) <
            m->origin.captured_ms;
    x->may_have_transactions = map_stream_may_have_transactions(s->lane->map, stream);
    x->outdated_from = OFFSET_UNKNOWN;
    shard_state_init(&x->state);
    return x;
}

void restore_source_close(struct restore_source *x)
{
    if (x != NULL) {
        restore_io_finish(&x->io);
        tail_query_end(&x->query);
        manifest_check_deinit(&x->check);
        shard_state_deinit(&x->state);
        free(x->locations);
        free(x->suspects);
        for (size_t i = 0; i < x->n_aborted; i++) {
            free(x->aborted[i].id);
        }
        free(x->aborted);
        free(x);
    }
}

static bool take_step(struct restore_source *x)
{
    switch (x->phase) {
    case READING_SECTION:
        return read_section(x);
    case SEARCHING_SECTION:
        return take_earlier_section(x);
    case CHECKING_MANIFEST:
        return check_manifest(x);
    case SEARCHING_EXTENTS:
        if (!restore_search_take(x)) {
            return false;
        }
        begin_batches(x);
        return true;
    default:
        return restore_batches_step(x);
    }
}

enum restore_status restore_source_peek(struct restore_source *x, const uint8_t **batch,
                                        struct batch_header *h)
{
    while (x->batch == NULL && x->phase != RESTORE_COMPLETE) {
        if (!take_step(x)) {
            return RESTORE_WAITS;
        }
        if (x->batch != NULL && x->request.resume && x->header.first_offset < x->request.next) {
            restore_source_advance(x);
        }
    }
    *batch = x->batch;
    *h = x->header;
    return x->batch != NULL ? RESTORE_BATCH : RESTORE_END;
}

struct shard_state *restore_source_state(struct restore_source *x)
{
    return &x->state;
}

void restore_source_report(const struct restore_source *x, const struct map_shard *m)
{
    struct lane *l = x->shard->lane;
    for (size_t i = 0; i < x->n_aborted; i++) {
        const struct open_transaction *t = &x->aborted[i];
        char id[TRANSACTIONAL_ID_MAX + 1];
        l->metrics.aborted_records_total += t->records;
        log_warn(&l->log, "the restore has aborted an undecided Kafka transaction",
                 "stream=%s account=%s shard=%" PRIu32 " from=%" PRIu64 " records=%" PRIu64
                 " id=\"%s\"",
                 m->stream->name, m->stream->account, m->shard, t->from, t->records,
                 log_quoted(id, sizeof id, t->id));
    }
    const struct shard_losses *losses = x->state.losses;
    for (uint32_t i = 0; losses != NULL && i < losses->n; i++) {
        const struct shard_loss *loss = &losses->v[i];
        l->metrics.restore_lost_records_total += loss->to - loss->from;
        if (shard_loss_is_repaired(loss)) {
            log_warn(&l->log, "the restore has replaced an object by others",
                     "object=%s stream=%s account=%s shard=%" PRIu32 " reason=\"%s\"", loss->object,
                     m->stream->name, m->stream->account, m->shard, shard_loss_problem(loss));
        } else {
            log_error(&l->log, "the restore has lost data",
                      "object=%s stream=%s account=%s shard=%" PRIu32 " from=%" PRIu64
                      " records=%" PRIu64 " reason=\"%s\"",
                      loss->object, m->stream->name, m->stream->account, m->shard, loss->from,
                      loss->to - loss->from, shard_loss_problem(loss));
        }
    }
}

bool restore_source_is_paused(const struct restore_source *x)
{
    return restore_io_is_paused(&x->io) || tail_query_is_running(&x->query);
}

bool restore_source_is_idle(const struct restore_source *x)
{
    return x->io.request == NULL && x->io.result == NULL;
}

const char *restore_source_error(const struct restore_source *x)
{
    return x->io.error != NULL ? x->io.error : tail_query_error(&x->query);
}
