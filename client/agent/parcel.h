/* parcel.h: records on their way into a stream, until the last of them has arrived.
 *
 * A parcel has records of one content, and the place behind them. It keeps them, so that what a stream refuses
 * (it is not there yet, a right is missing) is sent again without the file, which may be gone by then.
 * One thread fills and collects parcels; outcomes come on the publisher's. */
#ifndef SLUICE_AGENT_PARCEL_H
#define SLUICE_AGENT_PARCEL_H

#include "client/agent/content.h"
#include "client/publisher/publisher.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum {
    PARCEL_BYTES = 64 << 10, /* a parcel with so many is sent */
    PARCEL_RECORDS = 4096,
    WAY_BYTES = 1 << 20,     /* of a flow on their way; one parcel may always be */
    WAY_BYTES_ALL = 16 << 20 /* of all flows; each may have one parcel beside */
};

struct parcel;
struct way { /* of a flow to its stream. Zeroed, but for the first three */
    struct sluice_publisher_stream *stream;
    int wake; /* an eventfd, which is told that a parcel has its outcomes */
    bool deterministic_keys;
    struct parcel *first, **last; /* in order */
    size_t bytes;                 /* of memory, for all of them */
    uint64_t random;
    uint64_t records, refused, again; /* stored; refused for good; sent again */
    bool stuck;                       /* what the stream refused waits to be sent again */
    char why[ERR_MAX];                /* of the last refusal */
};

struct parcel *parcel_new(void);
void parcel_free(struct parcel *p);
size_t parcel_bytes(const struct parcel *p);
size_t parcel_records(const struct parcel *p);
const char *parcel_record(const struct parcel *p, size_t i, size_t *n);
/* Adds a record, or adds the text to the last one as long as that has at most joined bytes. */
void parcel_add(struct parcel *p, const char *data, size_t n, size_t joined);
/* Sends it; it is the way's. Its content is read up to there when all of it has arrived. */
void way_send(struct way *w, struct parcel *p, struct content *c, const struct place *end);
/* Takes what has arrived from the way, moves the noted places of its contents, and sends again what was
 * refused a while ago. True: something was noted. */
bool way_collect(struct way *w, uint64_t now_ms);
/* Frees what is left, when its publisher is closed. */
void way_drop(struct way *w);

#endif
