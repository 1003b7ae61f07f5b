/* shard.h: the way of one shard's records to their store.
 *
 *   gather -> plan -> back up -> transform -> write -> failures -> checkpoint -> gather
 *
 * Whatever fails is done again at the next call, from the step that failed. After a crash the plan beside
 * the checkpoint tells the successor which records made the batch, and it begins with that one.
 *
 * No threads, clocks or connections of its own: struct shard_world has them, and tests play them. */
#ifndef SLUICE_DELIVERY_SHARD_H
#define SLUICE_DELIVERY_SHARD_H

#include "client/worker/delivery/transform.h"
#include "client/consumer/consumer.h"
#include "client/worker/memory.h"

struct place {
    const struct sink *sink; /* NULL: there is none */
    void *open;
};

/* What all shards of a delivery share. */
struct delivery {
    const char *job, *stream;
    uint64_t version; /* of the job */
    uint64_t buffer_bytes, buffer_ms, retry_ms;
    struct place to;
    struct place failures; /* without: what fails is tried for ever */
    bool failures_apart; /* that place is another one than `to`: after retry_ms records go there */
    struct place everything;    /* for every record as it came */
    struct transform transform; /* write NULL: there is none */
    struct memory *memory;
    const atomic_bool *cancel; /* true: what runs ends soon */
};

struct shard_world {
    /* As sluice_consumer_note() and sluice_consumer_checkpoint(). */
    int (*note)(void *user, const void *note, size_t len);
    int (*checkpoint)(void *user, const struct sluice_consumer_record *last);
    bool (*holds)(void *user);            /* false: another worker may have the shard */
    uint64_t (*now_ms)(void *user);       /* never goes back; above 0 */
    uint64_t (*wall_ms)(void *user);      /* since 1970 */
    uint64_t (*retention_ms)(void *user); /* of the stream; 0: not known */
    /* The delivery as it was at that version, valid as long as this one; NULL: nobody knows it any more. */
    const struct delivery *(*earlier)(void *user, uint64_t version);
    void (*log)(void *user, const char *line);
    void *user;
};

enum shard_answer {
    SHARD_DONE = 0,
    SHARD_AGAIN, /* the same call again, after a pause */
    SHARD_ANEW   /* memory is short: forget the shard, and begin at its checkpoint after a pause */
};

struct delivery_shard;
/* note: beside the checkpoint. */
struct delivery_shard *delivery_shard_open(const struct delivery *d, const struct shard_world *w,
                                           uint32_t shard, const void *note, size_t len);
/* When the stream's shard was made: a part of its sequence numbers. Before the first records. */
void delivery_shard_created(struct delivery_shard *s, uint64_t created_s);
/* Takes records, or none, and does what is due. A call that comes again may bring the same records. */
enum shard_answer delivery_shard_take(struct delivery_shard *s,
                                      const struct sluice_consumer_records *r);
/* The shard has ended: writes what is left. */
enum shard_answer delivery_shard_finish(struct delivery_shard *s);
/* Returns true if the shard has no records to write, and so does not use the sinks. */
bool delivery_shard_is_idle(const struct delivery_shard *s);
/* Counts are since delivery_shard_open(), of batches that are done. Texts are valid until the next call. */
void delivery_shard_tell(struct delivery_shard *s, Sluice__JobState *out);
/* last (may be NULL): how it was told last. */
void delivery_shard_close(struct delivery_shard *s, Sluice__JobState *last);

#endif
