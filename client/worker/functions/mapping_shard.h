/* mapping_shard.h: the way of one shard's records to a function.
 *
 *   take -> lanes, by key -> batch -> call -> done, or tried again, in halves, or given up -> save
 *
 * A lane has one batch under way, so that the records of a key stay in order. What is done is saved as the
 * checkpoint, which covers records that are done without a gap, and as a note beside it: how far each lane
 * is beyond it, what was tried of a batch that fails, and the window that is open. So a successor goes on
 * where this one stood; what comes again is what was done since the last save.
 *
 * No threads, clocks or connections of its own: struct mapping_world has them, and tests play them. All
 * functions are called on one thread, and none of them inside a function of the world. */
#ifndef SLUICE_FUNCTIONS_MAPPING_SHARD_H
#define SLUICE_FUNCTIONS_MAPPING_SHARD_H

#include "client/worker/functions/event.h"
#include "proto/filter/filter.h"
#include "client/worker/functions/functions.h"
#include "client/worker/memory.h"

enum { MAPPING_LANES_MAX = 10 };

/* What all shards of a mapping share. Ranges are those of Sluice__Mapping, without its zeros. */
struct mapping {
    struct event_source source; /* but for the shard */
    uint8_t job_id[16];
    uint32_t batch_records;
    uint64_t window_ms;
    uint32_t lanes;
    bool bisect, partial;
    uint64_t age_ms; /* 0: no limit */
    bool gives_up;   /* after `retries` */
    uint32_t retries;
    uint64_t tumbling_ms;        /* 0: none. Else there is one lane */
    const struct filter *filter; /* NULL: all records are passed on */
    bool failures; /* there is a place for messages about batches that were given up */
    struct memory *memory;
};

/* Everything here stays as it is until the call has ended. */
struct mapping_call {
    uint32_t lane;
    const struct sluice_consumer_record *const *v;
    size_t n;
    const struct event_source *source;
    const struct event_window *window; /* NULL: there is none */
};
struct mapping_answer {
    enum function_outcome outcome;
    bool handled;
    const char *payload; /* of ANSWERED */
    size_t len;
    const char *why;         /* of others */
    uint64_t retry_after_ms; /* the function asked for this pause; 0: it did not */
};

struct mapping_save {
    const struct sluice_consumer_position *checkpoint; /* NULL: it stays where it is */
    const void *note;
    size_t note_len; /* 0: none */
    const char
        *state; /* of a window, to be saved under the id before the note; NULL: nothing is new */
    size_t state_len;
    uint64_t state_id; /* that the note names; 0: none, and others are not needed any more */
};

struct mapping_world {
    /* These begin something that ends later, by the function that each names. */
    void (*call)(void *user, const struct mapping_call *c);       /* mapping_shard_called() */
    void (*fail)(void *user, uint32_t lane, const char *message); /* mapping_shard_failed() */
    void (*save)(void *user, const struct mapping_save *s);       /* mapping_shard_saved() */
    uint64_t (*now_ms)(void *user);                               /* never goes back; above 0 */
    uint64_t (*wall_ms)(void *user);                              /* since 1970 */
    uint64_t (*retention_ms)(void *user);                         /* of the stream; 0: not known */
    uint64_t (*random)(void *user);
    void (*log)(void *user, const char *line);
    void *user;
};

struct mapping_shard;

/* What was saved of a shard. state: of the window that mapping_note_state() names. */
struct mapping_past {
    struct sluice_consumer_position checkpoint;
    const void *note;
    size_t note_len;
    const char *state;
    size_t state_len;
};
/* The id of a state that lies elsewhere; 0: there is none. */
uint64_t mapping_note_state(const void *note, size_t len);

struct mapping_shard *mapping_shard_open(const struct mapping *m, const struct mapping_world *w,
                                         uint32_t shard, const struct mapping_past *past);
/* When the shard was made, in s since 1970: before the first of what follows. */
void mapping_shard_created(struct mapping_shard *s, uint64_t created_s);
/* Copies records from the one at `from` on, and returns the first that it had no room for. */
size_t mapping_shard_take(struct mapping_shard *s, const struct sluice_consumer_records *r,
                          size_t from);
/* Nothing has come for a moment, so that whoever waits for the end of a window need not. */
void mapping_shard_idle(struct mapping_shard *s, uint64_t millis_behind);
/* No record comes any more: the shard has ended. */
void mapping_shard_end(struct mapping_shard *s);
/* Begins nothing more. */
void mapping_shard_stop(struct mapping_shard *s);
/* Does what is due. Returns after how many ms it is to be called again, if nothing happens before. */
uint64_t mapping_shard_step(struct mapping_shard *s);

void mapping_shard_called(struct mapping_shard *s, uint32_t lane, const struct mapping_answer *a);
/* why NULL: the message is where it belongs. */
void mapping_shard_failed(struct mapping_shard *s, uint32_t lane, const char *why);
void mapping_shard_saved(struct mapping_shard *s, int code);

/* Something has begun that has not ended. The shard must not be closed then. */
bool mapping_shard_busy(const struct mapping_shard *s);
/* That, and what is done is saved. */
bool mapping_shard_settled(const struct mapping_shard *s);
/* All that was taken is done and saved. */
bool mapping_shard_done(const struct mapping_shard *s);
/* It has left records out that it must read again: it is to be opened anew at its checkpoint, once it has
 * settled. */
bool mapping_shard_wants_anew(const struct mapping_shard *s);

/* Counts are since mapping_shard_open(). Texts are valid until the next call. */
void mapping_shard_tell(struct mapping_shard *s, Sluice__JobState *out);
void mapping_shard_close(struct mapping_shard *s);

#endif
