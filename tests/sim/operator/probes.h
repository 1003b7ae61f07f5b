/* probes.h: small clients that write and read each shard of one stream through every protocol.
 *
 * All probes run in one process. Each has at most one record in flight, and retries forever. */
#ifndef SLUICE_TESTS_SIM_PROBES_H
#define SLUICE_TESTS_SIM_PROBES_H

#include "tests/sim/operator/operator_impl.h"

#define PROBE_STREAM "probe"

enum { PROBE_SHARDS = 3, PROBE_PAUSE_MS = 500 /* between a probe's requests */ };

struct probe;

struct probe_kind {
    const char *name;
    bool reads;
    size_t state_size;
    /* Handles a response or sends a request. It is called every 50 ms. */
    void (*step)(struct probe *p);
};

extern const struct probe_kind probe_native_put, probe_native_read, probe_push;
extern const struct probe_kind probe_kinesis_put, probe_kinesis_read;
extern const struct probe_kind probe_kafka_produce, probe_kafka_fetch;

struct probe {
    const struct probe_kind *kind;
    struct probes *all;
    struct operation *op;
    struct env *env;
    struct sluice_client *client;
    void *state; /* the kind's own; zeroed at first */
    const char *stream;
    uint32_t shard;
    bool transactional;   /* a committed reader of transactions.h */
    bool ended;           /* such a reader has finished a closed shard */
    char key[16];         /* a partition key of the shard */
    uint64_t value;       /* of a writer's record in flight */
    uint64_t next_offset; /* of a reader */
    uint64_t send_at;     /* no request is sent before */
    uint64_t progress_at;
    const struct world_node *endpoint;
    char error[160]; /* the last one, for messages */
};

/* Creates a stream with a registered consumer of the same name. Returns false after an anomaly. */
bool probes_create_stream(struct operation *op, const char *name, unsigned shards);
/* Creates the stream and starts the probes. */
struct probes *probes_start(struct operation *op);
/* Fails if a probe has stalled although its shard has had a connected majority. */
void probes_check_progress(struct probes *all);
/* Stops the writers, and waits until every reader has all acknowledged records. */
void probes_finish(struct probes *all);

/* Returns true if the probe may send a request now. A writer then has a new p->value. */
bool probe_is_due(struct probe *p);
/* Returns the machine that a load balancer would connect the probe to. It stays the same after an
 * error, unless its health check fails. */
const struct world_node *probe_endpoint(struct probe *p);
/* Returns true if a request that was sent to this machine at that time should be given up. */
bool probe_timed_out(const struct probe *p, const struct world_node *n, uint64_t sent_at);
void probe_acknowledged(struct probe *p, uint64_t offset);
void probe_received(struct probe *p, uint64_t offset, const void *data, size_t len);
void probe_failed(struct probe *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
