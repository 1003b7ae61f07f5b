/* Determines whether streams still have the records from which a query's state is computed again,
 * by a rebuild or a restart. Pure. */
#ifndef SLUICE_COMMON_REPLAY_CHECK_H
#define SLUICE_COMMON_REPLAY_CHECK_H

#include <jansson.h>

#include "client/common/request_series.h"
#include "proto/util/err.h"

enum replay_state { REPLAY_COMPLETE, REPLAY_EXPIRED, REPLAY_COMPACTED, REPLAY_UNKNOWN };

struct replay_check {
    struct request_series series;
    /* The caller sets these, which must stay valid. */
    const char *account; /* NULL: the client's */
    /* As in the preview of an edit: objects with "stream", "from_ms", "changelog", "added" and
     * "replaces_state". */
    const json_t *sources;
    const json_t *positions; /* of the snapshot from which the rebuild starts, or NULL */

    enum replay_state *states; /* the result: one for each source */

    size_t source, shard;        /* indexes of those being checked */
    Sluice__StreamReply *stream; /* that source, once it is described */
    Sluice__StreamDescribe describe;
    Sluice__Position position;
};

/* Prepares the series. */
void replay_check_init(struct replay_check *c);
/* Also accepts a zeroed check. */
void replay_check_deinit(struct replay_check *c);
/* Returns true and fills `err` if a source may lack records for state that is discarded. */
bool replay_check_finds_loss(const struct replay_check *c, char err[ERR_MAX]);

/* Returns the sources of the state that a restart discards. The caller releases them. */
json_t *replay_list_restart_sources(const Sluice__JobInfo *job);
/* Returns true if the query may read a stream from its oldest record, whatever its start is. */
bool replay_may_read_changelog(const Sluice__Query *q);

#endif
