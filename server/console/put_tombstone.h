/* Finds the partitions in which /api/put must write a tombstone, as `sluice put --delete` does. */
#ifndef SLUICE_CONSOLE_PUT_TOMBSTONE_H
#define SLUICE_CONSOLE_PUT_TOMBSTONE_H

#include "client/common/tombstone_target.h"
#include "server/console/records_scan.h"

/* The owner zeroes it, and sets the first fields. */
struct tombstone_search {
    struct console_call *call; /* which must have its client */
    const char *stream;
    struct text_span key;
    /* Runs once, unless the call fails. It may end the call. */
    void (*done)(struct tombstone_search *t);

    struct tombstone_target *targets; /* the result; NULL if no record has the key */

    Sluice__StreamReply *description;
    struct key_search search;
    struct record_scan *scan;
    struct arena arena;
};

/* The call may have ended when this returns. */
void tombstone_search_start(struct tombstone_search *t);
/* Must be called when the call is freed. It also accepts a search that was not started. */
void tombstone_search_close(struct tombstone_search *t);

#endif
