/* stream_loss.h: counts the records that a command is about to delete, and describes that. */
#ifndef SLUICE_CLI_STREAM_LOSS_H
#define SLUICE_CLI_STREAM_LOSS_H

#include "client/cli/undo.h"

enum { LOSS_TEXT_MAX = 1024, LOSS_COUNT_MAX = 64 };

struct stream_loss {
    uint64_t records, total; /* that are deleted, and that there are */
    uint64_t compacted;      /* further records, in the stream's compacted copy */
    bool estimated;          /* from the records' average size */
    bool partial;            /* some shards did not reply */
};

/* The limits that a stream has, or is about to get. */
struct retention_limits {
    uint64_t ms;    /* or RETENTION_FOREVER_MS */
    uint64_t bytes; /* of each partition; UINT64_MAX: none */
};

/* Describes a stream silently. Returns 0 with a reply for cli_free(), or an error code. */
int stream_loss_describe(struct cli *c, const char *name, Sluice__StreamReply **reply);
/* Returns "1 record", "about 1,200 records" or the like. */
const char *stream_loss_text(const struct stream_loss *loss, char text[LOSS_COUNT_MAX]);
/* Returns the number of records in the stream's compacted copy. */
uint64_t stream_loss_count_compacted(struct cli *c, const Sluice__StreamInfo *s);

/* Returns true if either limit is lower than before. */
bool retention_is_lower(const struct retention_limits *old, const struct retention_limits *next);
/* Describes the effect of lower limits on a stream, which is `title` to the user. Returns NULL if
 * it has no records. Sets *deletes_now if records may exceed the limits already. */
const char *stream_loss_of_retention(struct cli *c, const Sluice__StreamInfo *s, const char *title,
                                     const struct retention_limits *next, char text[LOSS_TEXT_MAX],
                                     bool *deletes_now);
/* Describes the deletion of a stream, or returns NULL if it has no records. Sets the offsets of
 * `s`, which is NULL if it is unknown. */
const char *stream_loss_of_deletion(struct cli *c, Sluice__StreamInfo *s, const char *title,
                                    char text[LOSS_TEXT_MAX]);

#endif
