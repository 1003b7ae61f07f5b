/* paced_reader.h: gets and listings of a long check, within limits of rate and memory. It repeats
 * failed requests, so that a short outage does not end the check. */
#ifndef SLUICE_PACED_READER_H
#define SLUICE_PACED_READER_H

#include "proto/list.h"
#include "server/quota.h"
#include "server/tiering/store/object_store.h"

struct lane;

struct paced_reader {
    struct lane *lane;
    struct object_store *const *store; /* as in struct store_upload */
    struct quota bytes, requests;
    TAILQ_HEAD(, paced_read) reads;
    unsigned n_reads; /* queued or in flight */
    uint64_t held;    /* bytes in flight */
};

/* In the `background`, the rates are much lower. */
void paced_reader_init(struct paced_reader *p, struct lane *l, struct object_store *const *store,
                       bool background);
/* Takes over `r`. `done` is called later with the last attempt, and frees it. A failed request
 * has the status -EIO or -EACCES. */
void paced_reader_submit(struct paced_reader *p, struct object_request *r, object_done_cb done,
                         void *user);
/* Starts the requests that had to wait. */
void paced_reader_tick(struct paced_reader *p);
/* Abandons all requests. Accepts a zeroed reader. */
void paced_reader_cancel(struct paced_reader *p);

#endif
