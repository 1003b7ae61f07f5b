/* group_replay.c: applies a recovered group's whole log without running Raft. */
#include <errno.h>
#include <stdlib.h>

#include "raft/group_impl.h"

/* Sets *last to the highest index of an entry that is not void. */
static int replay_snapshot(struct journal *j, const struct recovered_group *rec,
                           const struct group_sink *sink, struct group_replay_result *out,
                           uint64_t *last)
{
    void *bytes = NULL;
    struct snapshot_meta m;
    int rc = recovered_read_state(j, rec, &rec->snapshot, &bytes);
    if (rc == 0 && group_snapshot_decode(bytes, rec->snapshot.len, &m) != 0) {
        rc = -EIO;
    }
    if (rc == 0 && m.raft_id == rec->raft_id) { /* otherwise it is an earlier replica's */
        rc = sink->restore(sink->arg, m.data.base, (uint32_t)m.data.len, true) == 0 ? 0 : -EIO;
        *out = (struct group_replay_result){
            .term = m.term, .index = m.index, .snapshot_index = m.index};
        uint64_t kept;
        *last = group_install_was_torn(rec, &m, &kept) ? kept : *last;
    }
    free(bytes);
    return rc;
}

int group_replay(struct journal *j, struct recovered_group *rec, const struct group_sink *sink,
                 struct group_replay_result *out)
{
    uint64_t last = UINT64_MAX;
    *out = (struct group_replay_result){0};
    group_list_needed_runs(j, rec);
    int rc = rec->has_snapshot ? replay_snapshot(j, rec, sink, out, &last) : 0;
    if (rc != 0 || recovered_runs_last_index(rec) > out->index) {
        return -EIO;
    }
    for (size_t i = 0; i < rec->n_entries && rec->entries[i].index <= last; i++) {
        const struct recovered_entry *e = &rec->entries[i];
        if (e->index <= out->index) {
            continue;
        }
        void *bytes = NULL;
        bool follows = e->index == out->index + 1 || e->index == 2; /* 1 is a configuration */
        if (!follows || (e->type == RAFT_COMMAND &&
                         (e->damaged || recovered_read_entry(j, rec, e, &bytes) != 0))) {
            out->skipped = rec->n_entries - i;
            return 0;
        }
        if (bytes != NULL) {
            sink->apply(sink->arg, e->index, e->term, bytes, e->place.len, &e->place);
            free(bytes);
        }
        out->term = e->term;
        out->index = e->index;
    }
    return 0;
}
