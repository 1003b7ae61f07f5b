/* internal_stream.h: the table of the kinds of internal (hidden) streams. Pure.
 *
 * An internal stream's name is the prefix of its kind, then a key that identifies its owner. */
#ifndef SLUICE_PROTO_INTERNAL_STREAM_H
#define SLUICE_PROTO_INTERNAL_STREAM_H

#include <stdbool.h>

#include "sluice.pb-c.h"

enum internal_owner {
    INTERNAL_OF_UNKNOWN,      /* this version does not have the kind */
    INTERNAL_OF_APPLICATION,  /* key: its name. It also holds the application's lease tables */
    INTERNAL_OF_JOB,          /* key: the name of the job or layer */
    INTERNAL_OF_LOG_GROUP,    /* key: the hash of its name */
    INTERNAL_OF_KAFKA_GROUPS, /* key: a slot that several consumer groups share */
    INTERNAL_OF_STREAM        /* key: the id of the stream that was compacted */
};

struct internal_kind {
    const char *prefix;
    enum internal_owner owner;
    Sluice__JobKind job; /* for INTERNAL_OF_JOB */
    bool has_items;      /* it holds items instead of records */
};

/* Returns the kind of an internal stream, and points *key into `name` without validating the key.
 * Returns NULL for a plain stream. */
const struct internal_kind *internal_stream_find(const char *name, const char **key);
/* Returns true if `name` is an internal stream with this type of owner. */
bool internal_stream_is_of(const char *name, enum internal_owner owner);

#endif
