/* leases.h: who has which shard of an application's streams, and how far it is. Pure: time comes with
 * each call, in ms of a clock that never steps, and what must be written is handed out.
 *
 * What counts is written (proto/sluice.proto: ApplicationItem, LeaseItem): counter, last holder,
 * checkpoint. Only the leader of the application's group knows when it heard a worker last, what was
 * given back, and how much is read. A new leader takes every lease for renewed when it came.
 *
 * A lease is a worker's until it gives it back, or lease_ms have passed since the last renewal. Then
 * another one may have it, under a higher counter. The worker counts from when it sent the request
 * that was answered, less a tenth: its lease ends first.
 *
 * A shard is given only when all its parents are done, or gone with their retention. */
#ifndef SLUICE_LEASES_H
#define SLUICE_LEASES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

enum {
    LEASE_WORKER_MAX = 128, /* bytes of a worker's name */
    LEASE_WORKERS_MAX = 1000,
    LEASE_STREAMS_MAX = 100, /* of an application, */
    LEASES_MAX = 20000,      /* and shards */
    LEASE_MS = 6000,         /* a dead worker's shards go on elsewhere within 10 s */
    LEASE_MS_MIN = 1000,
    LEASE_MS_MAX = 600000,
    LEASE_STILL_MS = 60000, /* a checkpoint that has not moved for this long is reported */
    LEASE_NOTES_MAX = 10,
    LEASE_NOTE_MAX = 4096,           /* bytes that a program keeps beside a checkpoint, */
    LEASE_NOTES_BYTES_MAX = 3 << 20, /* and in all: so they fit into an answer or an entry */
    LEASE_KEY_SIZE = 22
};
#define APPLICATION_KEY "a/"
#define LEASES_KEY "l/"

struct lease_worker {
    char name[LEASE_WORKER_MAX + 1];
    uint64_t heard_ms;   /* 0: not yet by this leader */
    uint64_t calls;      /* of it to this leader */
    uint32_t leases_max; /* 0: any number */
    bool left;
    uint32_t index;  /* own: of the last plan */
    unsigned leases; /* that it has, as of the last plan, */
    bool more;       /* and others are on their way to it */
};

struct lease {
    uint8_t stream_id[16];
    uint32_t shard;
    const struct map_shard *in_map; /* NULL: gone, or of a stream that is not read any more */
    uint64_t version;               /* of its item; 0: there is none */
    /* As written. */
    struct lease_worker *worker; /* who had it last; NULL: nobody, or it gave it back */
    uint64_t counter, run, checkpoint_ms, map_version;
    bool started, ended;
    uint64_t offset;
    uint32_t sub, note_len;
    void *note;   /* the program's, beside its checkpoint */
    bool changed; /* to be written */
    /* Known to the leader alone. */
    uint64_t renewed_ms, granted_ms;
    uint64_t bytes_per_s;
    bool wanted;
    uint64_t listed;         /* by its holder, in that one of its calls: so it has the note */
    struct lease_worker *to; /* whom the last plan gave it to */
    bool lag_known;          /* as last asked */
    uint64_t records_behind, millis_behind;
};

struct leases {
    char account[16];
    struct cluster_map *map; /* a reference */
    uint64_t since_ms;       /* when this leader came */
    uint64_t planned_ms,
        expires_ms; /* the last plan; when the first lease ends that is not renewed */
    bool stirred;   /* something changed since that plan */
    /* The application; run 0: no worker has come yet. */
    uint64_t run, version;
    char **streams;
    unsigned n_streams;
    bool from_time;    /* shards begin at start_ms, else with their first record */
    uint64_t start_ms; /* by the time of records */
    uint32_t lease_ms;
    char *notes[LEASE_NOTES_MAX];
    unsigned n_notes;
    size_t notes_bytes; /* of the leases */
    bool changed;
    struct lease *v; /* in order of stream and shard */
    unsigned n, n_changed;
    bool too_many; /* the streams have more shards than LEASES_MAX: some are missing */
    struct lease_worker **workers;
    unsigned n_workers;
    struct lease *gone; /* their items are to be removed */
    unsigned n_gone;
};

/* account: of the application. */
struct leases *leases_new(const char *account, uint64_t now_ms);
void leases_free(struct leases *t);

/* ---- items (lease_items.c) ---- */

/* An item as it is stored. False: malformed. After the last one leases_map() must follow. */
bool leases_load(struct leases *t, const void *key, size_t key_len, const void *value, size_t len,
                 uint64_t version);
void lease_key(const uint8_t stream_id[16], uint32_t shard, uint8_t key[LEASE_KEY_SIZE]);
struct lease_write {
    uint8_t key[LEASE_KEY_SIZE];
    size_t key_len;
    uint64_t expected;
    void *value; /* malloc'ed; NULL: the item is to be removed */
    size_t len;
};
/* What has changed since the last call, at most n of it; returns how many. Of items to be removed some may be left for the next call, of others n_changed + 1 at most. */
unsigned leases_writes(struct leases *t, struct lease_write *out, unsigned n);
/* That item was written, and has this version now. */
void leases_written(struct leases *t, const void *key, size_t key_len, uint64_t version);

/* ---- shards ---- */

/* Takes a newer map: shards come and go. Takes a reference. */
void leases_map(struct leases *t, struct cluster_map *map);
/* NULL: no such shard. */
struct lease *leases_find(const struct leases *t, const uint8_t stream_id[16], uint32_t shard);
/* Why nobody can have it yet: a parent, whose number is told. */
bool lease_waits(const struct leases *t, const struct lease *l, uint32_t *parent);
/* All of it is read, in this run. */
bool lease_done(const struct leases *t, const struct lease *l);
/* Somebody has it, or may believe so. */
bool lease_held(const struct leases *t, const struct lease *l, uint64_t now_ms);

/* Its holder has saved nothing for so long, though records wait; 0: for less than after_ms. */
uint64_t lease_still_ms(const struct leases *t, const struct lease *l, uint64_t now_ms,
                        uint64_t wall_ms, uint64_t after_ms);

/* Where shards without a checkpoint begin. */
void leases_start(const struct leases *t, Sluice__Position *out);

/* ---- workers ---- */

/* wall_ms: the time that records get now. 0 and *out, who sent it; or a code of proto/error.h and *why. */
int leases_sync(struct leases *t, const Sluice__ApplicationSync *m, uint64_t now_ms,
                uint64_t wall_ms, struct lease_worker **out, const char **why);
/* Decides who should have what. */
void leases_plan(struct leases *t, uint64_t now_ms);
/* After a plan, that worker gets what is meant for it, at most n leases. Returns how many. */
unsigned leases_give(struct leases *t, struct lease_worker *w, unsigned n, uint64_t now_ms);
/* When it should ask again. */
uint32_t leases_sync_ms(const struct leases *t, const struct lease_worker *w, uint64_t now_ms);
bool lease_worker_lives(const struct leases *t, const struct lease_worker *w, uint64_t now_ms);
unsigned leases_live(const struct leases *t, uint64_t now_ms);
/* 0, SUPERSEDED, INVALID; LIMIT: no room for its note. */
int leases_checkpoint(struct leases *t, const char *worker, uint64_t run,
                      const Sluice__ApplicationCheckpoint__One *one, uint64_t wall_ms);
/* All shards begin anew. 0; or INVALID and *why. */
int leases_reset(struct leases *t, const Sluice__Position *start, uint64_t wall_ms,
                 const char **why);
/* It reads these streams from now on. 0; or INVALID and *why. */
int leases_streams(struct leases *t, char *const *streams, size_t n, const char **why);

#endif
