/* bench_kinesis.h: `sluice bench put|read --kinesis`. bench_kinesis.c: options, the stream, the
 * result; bench_kinesis_load.c: connections and puts; bench_kinesis_read.c: reads. */
#ifndef SLUICE_BENCH_KINESIS_H
#define SLUICE_BENCH_KINESIS_H

#include "client/cli/bench/bench.h"
#include "client/cli/http.h"
#include "client/common/kinesis_answer.h"
#include "client/common/kinesis_request.h"

enum { KINESIS_URLS_MAX = 16, KINESIS_THROTTLED_MS = 30000 /* how long a request is retried */ };

/* A place of the cluster that requests go to, and who signs them: the signature covers the place. */
struct kinesis_place { struct http_url url; struct kinesis_signer signer; };

/*  DOWN --ready--> IDLE --send--> WAITING --answer--> IDLE, or PAUSED while records were throttled, which are sent again when the pause is over
 *  any --gone--> DOWN: what was sent and not answered is unknown; a new attempt follows, and if there is none for too long, GIVEN_UP */
enum kinesis_state { KINESIS_DOWN, KINESIS_IDLE, KINESIS_WAITING, KINESIS_PAUSED, KINESIS_GIVEN_UP };

struct kinesis_connection {
    struct kinesis_bench *k;
    struct kinesis_place *place;
    struct http_client http;
    struct env_timer timer; /* the answer's time limit, a pause, or the next attempt to connect */
    enum kinesis_state state;
    uint64_t down_since_ns; /* 0: was connected since */
    /* The records in flight or to be sent again: their numbers and scheduled send times. */
    unsigned n, tries;
    uint64_t entries[KINESIS_RECORDS_MAX];
    uint64_t intended_ns[KINESIS_RECORDS_MAX], taken_ns;
    unsigned n_throttled;   /* of the answer being read: they are moved to the front */
    char head[KINESIS_HEAD_MAX];
    uint8_t *body;
    struct iovec iov[2];
    const char *shard; /* the ID of the shard being read, or NULL */
    char iterator[KINESIS_ITERATOR_MAX + 1];
    /* A call of the control plane. */
    bool calling;
    unsigned status;
    char *answer;           /* of it, or NULL: none came */
    size_t answer_n;
};

struct kinesis_bench {
    struct bench b;
    bool cbor, reads;
    struct kinesis_place places[KINESIS_URLS_MAX];
    unsigned n_places;
    struct tls_context *tls;
    uint64_t n_connections, batch;
    struct kinesis_connection *connections;
    unsigned n_up, n_given_up;
    bool running; /* records are being put or read */
    size_t entry_size;
    uint64_t next_record;
    json_t *shards; /* the result of ListShards */
    size_t shards_begun, shards_ended;
    struct out_buffer scratch;
    uint64_t requests, throttled, unknown, rejected;
    char trouble[256]; /* why a connection failed last */
};

/* Connects. 0 or the exit status. */
int kinesis_load_open(struct kinesis_bench *k);
/* Puts this many records and waits until each one's outcome is told; counts from zero. */
void kinesis_load_run(struct kinesis_bench *k, uint64_t records);
void kinesis_load_close(struct kinesis_bench *k);
/* Sends a call over the first connection and waits: its HTTP status, or 0 if none came, and the body in c->answer. */
unsigned kinesis_call(struct kinesis_bench *k, const char *operation, const char *body);
/* Prints why kinesis_call() failed. Returns the exit status. */
int kinesis_call_failed(const struct kinesis_bench *k, const char *operation, unsigned status);
/* Signs and sends a request whose body is the first n bytes of c->body. */
void kinesis_send(struct kinesis_connection *c, const char *operation, size_t n);

/* Fills k->shards. Returns 0 or the exit status. */
int kinesis_read_list_shards(struct kinesis_bench *k);
/* Sends the connection's next request, unless no shard is left for it. */
void kinesis_read_send(struct kinesis_connection *c);
/* Handles a response. Returns false if the request must be repeated after a pause. */
bool kinesis_read_receive(struct kinesis_connection *c, const struct http_answer *a);

#endif
