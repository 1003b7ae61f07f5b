/* workload_follow.h: an application that reads a stream: a shard begins when its parents have been read to their ends.
 *
 * How records come (fetched, pushed, through the Kinesis API) is its source's affair: the source opens a shard, tells what came, and says when the shard has ended. */
#ifndef SLUICE_JEPSEN_WORKLOAD_FOLLOW_H
#define SLUICE_JEPSEN_WORKLOAD_FOLLOW_H

#include "jepsen/workload.h"

struct followed {
    struct application *application;
    uint32_t shard, parents[2];
    unsigned n_parents;
    bool begun, ended;
    bool child;                 /* of one that this application read: nothing of it may be left out */
    uint64_t next;              /* offset */
    uint64_t last_read_ns;
    struct history_session session;
    void *source;               /* the source's own */
};

struct application {
    struct run *run;
    const char *name, *via;
    /* Shards from this number on were created after the listing, so an unknown one has not been
     * reached yet, rather than expired. 0 if the application lists all shards each time. */
    uint32_t first_unlisted;
    unsigned process;
    bool partial;               /* it leaves out what was there before it began, so it does not say that it has had everything */
    /* Begins to read s from s->next, or, when that is 0 and s->child is not set, wherever this application begins. */
    void (*open)(struct followed *s);
    void *user;
    struct followed *shards[SHARDS_MAX];
    unsigned n;
    uint64_t records;
    struct application *next;   /* of the run */
};

/* Fills in run, process and next. */
void application_start(struct run *r, struct application *a);
/* A shard that there is. Nothing happens if it is known. */
void application_learn(struct application *a, uint32_t shard, const uint32_t *parents, unsigned n_parents);
/* Opens what may begin; after everything that is to be learned was told. */
void application_go_on(struct application *a);

void followed_record(struct followed *s, const struct seqno *number, const void *key, size_t key_n, const void *data, size_t n);
void followed_batch(struct followed *s, const struct sluice_records *batch);
/* The shard is closed and was read to its end. The caller learns of the children and goes on. */
void followed_ended(struct followed *s);
/* The place was trimmed away: what follows is a new session, from the horizon. */
void followed_lost_place(struct followed *s);

/* For applications with a native client: asks for the stream's shards until `shard` (if it is not UINT32_MAX) has children, learns and goes on. */
void application_look(struct application *a, struct sluice_client *c, uint32_t shard);

/* Those that were to read everything say that they have. */
void applications_drained(struct run *r);
/* Of all applications: writes what is gathered; how many shards are not read to their last acknowledged record. */
void applications_flush(struct run *r);
unsigned applications_behind(const struct run *r);
void applications_tell_behind(const struct run *r, FILE *out);
/* What each one read. */
void applications_tell(const struct run *r, FILE *out);

#endif
