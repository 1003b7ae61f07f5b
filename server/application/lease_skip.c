/* lease_skip.c: see lease_skip.h. */
#include "server/application/lease_skip.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/internal_stream.h"
#include "server/application/lease_expiry.h"
#include "server/application/leases_impl.h"

int lease_skip(struct leases *t, const Sluice__Position *to, uint64_t wall_ms, const char **err)
{
    struct application_lease *l = leases_find(t, to->stream_id.data, to->shard);
    uint64_t from;
    if (l == NULL || l->in_map == NULL || l->run != t->run || !lease_next_offset(t, l, &from)) {
        *err = "the application has not begun to read that shard";
        return SLUICE_E_REFUSED;
    }
    if (internal_stream_is(l->in_map->stream->name, INTERNAL_QUERY_ROWS)) {
        *err = "the query's own state is affected: pause the query, and resume it with --start";
        return SLUICE_E_REFUSED;
    }
    if (l->ended || to->offset <= from) {
        return SLUICE_E_OK; /* a repeated request */
    }
    if (to->time_ms != (l->started ? l->checkpoint_ms : 0)) {
        *err = "the checkpoint has changed meanwhile";
        return SLUICE_E_REFUSED;
    }
    char note[NAME_MAX_LEN + 120];
    snprintf(note, sizeof note,
             "offsets %" PRIu64 " to %" PRIu64 " of shard %" PRIu32 " of %s were skipped as lost",
             from, to->offset - 1, l->shard, l->in_map->stream->name);
    leases_add_note(t, note);
    t->changed = true;
    l->counts.records_in += to->offset - from;
    l->counts.records_skipped += to->offset - from;
    l->started = true;
    l->offset = to->offset;
    l->sub = 0;
    l->previous_ms = 0;
    l->checkpoint_ms = wall_ms;
    lease_raise_counter(t, l);
    return SLUICE_E_OK;
}
