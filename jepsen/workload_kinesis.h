/* workload_kinesis.h: a client of the Kinesis API: one connection, one call at a time, signed; when its node is gone or silent it goes to the next one. */
#ifndef SLUICE_JEPSEN_WORKLOAD_KINESIS_H
#define SLUICE_JEPSEN_WORKLOAD_KINESIS_H

#include <jansson.h>

#include "client/cli/http.h"
#include "client/common/kinesis_request.h"
#include "jepsen/workload.h"

enum { KINESIS_PLACES_MAX = 16 };

struct kinesis_result {
    enum history_outcome outcome;
    const char *type, *message; /* of an error; "" if there is none, or no answer */
    const json_t *answer;       /* NULL unless the outcome is OK */
    unsigned place;             /* who answered: index in --kinesis */
    uint64_t start, end;        /* start: when the call was made, not when it was sent */
};
typedef void (*kinesis_done)(void *user, const struct kinesis_result *r);

struct kinesis_link {
    struct run *run;
    struct { struct http_url url; struct kinesis_signer signer; int64_t ahead_ms; } places[KINESIS_PLACES_MAX];
    unsigned n_places, at;
    struct http_client http;
    struct env_timer timer;     /* the answer's time limit, or the next attempt to connect */
    bool connecting, ready, sent;
    const char *operation;      /* NULL: no call */
    char *body;
    uint64_t start;
    char head[KINESIS_HEAD_MAX];
    struct iovec iov[2];
    kinesis_done done;
    void *user;
};

/* `first`: the place that is tried first. Ends the program if --kinesis cannot be read. */
void kinesis_link_init(struct kinesis_link *l, struct run *r, unsigned first);
/* Takes `body`, a reference, and frees it. done runs once, never within this call. */
void kinesis_link_call(struct kinesis_link *l, const char *operation, json_t *body, kinesis_done done, void *user);
/* The next call goes to another node. Not while a call is made. */
void kinesis_link_move(struct kinesis_link *l);

/* "shardId-000000000012" */
uint32_t kinesis_shard_number(const json_t *id);

#endif
