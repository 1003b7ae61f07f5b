/* store_restore.h: the restore of a single stream, on the controller's leader. */
#ifndef SLUICE_STORE_RESTORE_H
#define SLUICE_STORE_RESTORE_H

#include "server/tiering/control/store_control_impl.h"

/* ---- controller_store_undelete.c ---- */
/* Serves a STORE_RESTORE that names a stream. Takes over `m`. */
void stream_restore_start(struct call *call, Sluice__StoreRestore *m);
void stream_restore_tick(struct controller *c);
/* Ends the restore, if there is one, so that its call goes to the next leader. */
void stream_restore_cancel(struct controller *c);

/* ---- controller_store_adopt.c ---- */
/* A stream in the backup. */
struct stream_source {
    struct map_stream *stream;    /* a copy, whose policies name no deleted principal */
    struct map_stream *compacted; /* a copy of its compacted copy, or NULL */
    const struct backup_table *table;
    uint64_t time_ms;                         /* of the restore point, or of the deletion */
    uint64_t number;                          /* as in struct restore_options */
    const Sluice__StoreRestoreReply *details; /* as in struct adoption */
};
/* Proposes the restore, or only describes it for a dry run, and replies to the call. Takes over
 * the source's streams. */
void store_adopt_stream(struct call *call, struct stream_source *source);

#endif
