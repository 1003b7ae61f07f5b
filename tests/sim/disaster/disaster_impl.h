/* disaster_impl.h: what the files of this directory share. Times are true nanoseconds. */
#ifndef SLUICE_TESTS_SIM_DISASTER_IMPL_H
#define SLUICE_TESTS_SIM_DISASTER_IMPL_H

#include "tests/sim/operator/transactions.h"

#define ACCOUNT "000000000000"
#define NO_OFFSET UINT64_MAX

enum {
    PLAIN_STREAMS = 4, /* they come first, then those of transactions, and then the applications */
    RECORD_STREAMS = PLAIN_STREAMS + TXN_STREAMS,
    ALL_STREAMS = RECORD_STREAMS + 3,
    KNOWN_SHARDS_MAX = 64, /* including closed and expired ones */
    STREAM_KEYS = 8,
    WRITES_MAX = 1 << 16,
    ENOUGH_NODES = 5 /* for every stream, and for the controller */
};

/* A record or an item. It contains its position in disaster.writes, which is never 0. */
struct disaster_write {
    uint8_t stream, key;
    uint32_t transaction; /* its position in disaster.transactions; 0: none */
    bool held;            /* an item that a survivor had at the time of the command */
};

enum observer { BY_WRITER, BY_READER, BY_KAFKA_READER, BY_FINAL_READ, BY_FINAL_FETCH };

/* An acknowledgement, or the result of a read. */
struct observation {
    uint32_t write;
    enum observer observer;
    bool by_partition; /* `shard` is a Kafka partition, and `offset` is Kafka's */
    uint32_t shard;
    uint64_t offset; /* of an item: its version */
    uint64_t at;
};

/* What the product has reported about a shard's recoveries. */
struct shard_report {
    bool listed, from_backup;
    uint64_t lost_from;                        /* NO_OFFSET: it is complete */
    uint64_t unconfirmed_from, unconfirmed_to; /* empty if every record was known as committed */
    uint64_t last_ms;
};

/* What a shard's leader has shown for long enough that the controller's leader must know it. */
struct settled_value {
    uint64_t candidate, since, value;
};

/* A shard's history. It outlasts the shard. */
struct disaster_shard {
    uint32_t number, partition;
    uint64_t group;
    uint64_t base;  /* NO_OFFSET: it has none yet */
    uint32_t child; /* the first one, or NO_SHARD */
    bool exists;
    unsigned recoveries;
    uint64_t recovered_at; /* when the first recovery was last seen not to have happened */

    uint64_t committed_end;   /* the highest that any replica has applied */
    uint64_t *terms, n_terms; /* of the committed entries, by index; 0: unknown */
    uint64_t highest_term;    /* of any replica */
    uint64_t term_before;     /* the same at the last takeover of a replica; otherwise 0 */
    bool has_majority;        /* since the last loss */
    uint64_t trim_requested;  /* records below this offset may be missing */
    struct settled_value trim, term;

    /* At the time of the command: */
    uint64_t held_end;      /* a survivor had the committed records below this offset */
    uint64_t longest_end;   /* of any survivor's log, which a recovery may commit */
    uint64_t held_trim;     /* a survivor or the controller's leader knew of this trim */
    uint64_t backed_before; /* the backup had all that was observed before this time, */
    uint64_t backed_end;    /* and the records below this offset */
    uint64_t section_end;   /* of its section before any recovery, also from an incomplete round */
    uint64_t diverged_from; /* the newest survivor's log differs from here on; or NO_OFFSET */
    bool divergence_known;  /* the controller's leader knew of the term that overwrote it */

    struct shard_report report;
};

struct disaster_stream {
    const char *name;
    unsigned replicas;
    uint64_t acknowledged_at[STREAM_KEYS]; /* when each key's last acknowledged write began */
    bool named;                            /* by an impact, in place of its transactions */
    unsigned n_partitions, n_shards;
    struct disaster_shard shards[KNOWN_SHARDS_MAX]; /* parents come before their children */
};

struct disaster_transaction {
    unsigned id; /* the position of its transactional id */
    bool commit_requested, committed;
};

struct disaster {
    struct operation op;
    struct world *world;
    bool has_zones, has_backup;

    uint32_t lost;              /* the IDs whose disks were lost, as a bit mask */
    bool dead[WORLD_NODES_MAX]; /* by machine: it has a lost disk */
    struct world_node *laggard; /* the survivor that has a fault, or NULL */
    uint64_t target;            /* the group whose other replicas are to be lost */
    unsigned pending_faults;    /* that are scheduled, or have not ended */
    bool confirmed;             /* shards may be recovered */
    unsigned commands;
    bool command_done;    /* one has succeeded since the last loss */
    uint64_t reported_at; /* when the last one succeeded */
    bool churning, writing;
    uint64_t map_version, controller_term, sampled_at; /* of the last sample */
    uint64_t backup_ms; /* StoreBackupInfo.recovery_ms, as last described */

    struct disaster_stream streams[ALL_STREAMS];
    struct disaster_write writes[WRITES_MAX];
    uint32_t n_writes;
    struct observation *observations; /* in the order of time */
    size_t n_observations, observations_capacity;

    struct disaster_transaction transactions[TXN_HISTORY_MAX];
    uint32_t n_transactions;
    struct txn_id ids[TXN_IDS];
    uint64_t committed_at[TXN_IDS]; /* when each id's last committed transaction began */
    bool named[TXN_IDS];            /* in the impacts of a reply */

    struct env *env; /* of all clients but the operator's */
    struct sluice_client *client;
    struct env_timer timer;
    struct native_clients *native;
    struct kafka_readers *kafka;
    struct disaster_producer *producers;
    struct old_disks *old_disks;
};

static inline uint64_t disaster_now(const struct disaster *d)
{
    return sim_now_ns(d->world->sim);
}

static inline unsigned disaster_pick(struct disaster *d, unsigned n)
{
    return operator_pick(&d->op, n);
}

static inline bool disaster_has_failed(const struct disaster *d)
{
    return d->world->result->anomalies > 0;
}

static inline void disaster_count(struct disaster *d, enum disaster_count which, uint64_t n)
{
    d->world->result->disaster[which] += n;
}

static inline bool disaster_is_dead(const struct disaster *d, const struct world_node *n)
{
    return d->dead[n - d->world->nodes];
}

#define FOR_EACH_SHARD(stream, s) \
    for (struct disaster_shard *s = (stream)->shards; s < (stream)->shards + (stream)->n_shards; \
         s++)

/* ---- disaster.c ---- */

/* Installs a node with an empty disk on an idle machine, without starting it. */
void disaster_install(struct disaster *d, struct world_node *n, unsigned id);
/* Returns the stream in the newest map, or NULL. */
const struct map_stream *disaster_map_stream(const struct disaster *d, unsigned stream);
/* Returns the shard's history, or NULL if no map has had the shard yet. */
struct disaster_shard *disaster_find_shard(struct disaster_stream *stream, uint32_t number);
/* Returns the number of a new record or item. */
uint32_t disaster_add_write(struct disaster *d, struct disaster_write write);
/* Sets o.at, and keeps the observation for the checkers. */
void disaster_observe(struct disaster *d, struct observation o);
/* Returns the number in a record or an item, or 0 after an anomaly if its bytes have changed. */
uint32_t disaster_parse_write(struct disaster *d, unsigned stream, const void *data, size_t len);
enum { WRITE_BYTES_MAX = 1024 };
/* Writes the bytes of a record or an item, and returns their number. */
size_t disaster_format_write(const struct disaster *d, uint32_t write,
                             uint8_t out[WRITE_BYTES_MAX]);

/* ---- native_clients.c, kafka_readers.c, producers.c: these run in the clients' process ---- */

void native_clients_start(struct disaster *d);
void native_clients_step(struct disaster *d);
/* Returns true if every put and item write has its outcome. */
bool native_clients_are_idle(const struct disaster *d);
/* Reads all shards and items once more. It may be called from the driver. */
void native_clients_begin_final(struct disaster *d);
/* Returns NULL once that is done and the other readers are as far, or else what is pending. */
const char *native_clients_pending(const struct disaster *d);

void kafka_readers_start(struct disaster *d);
void kafka_readers_step(struct disaster *d);
/* These work like their native counterparts. */
void kafka_readers_begin_final(struct disaster *d);
const char *kafka_readers_pending(const struct disaster *d);

void producers_start(struct disaster *d);
void producers_step(struct disaster *d);
bool producers_have_exited(const struct disaster *d);

/* ---- churn.c ---- */

/* Sometimes requests a split, merge, trim, drain, rebalance or transfer. */
void churn_step(struct disaster *d);
/* Reshards every stream at once. */
void churn_burst(void *disaster);
/* Trims the shard `target`, if it has records. */
void churn_trim_target(void *disaster);

/* ---- losses.c ---- */

/* Makes a survivor lag, in most seeds, and then loses a set of nodes. */
void losses_strike(struct disaster *d);
/* Ends the survivor's fault, if it has one. */
void losses_heal_laggard(struct disaster *d);
/* Schedules crashes and a further loss, for a moment of the recovery that is about to begin. */
void losses_disturb_recovery(struct disaster *d);
/* Crashes the node, if it runs and is not NULL, and starts it again soon. */
void losses_restart_node(struct disaster *d, struct world_node *n);
/* Loses one more node, unless the controller would lose its majority. */
void losses_lose_another(struct disaster *d);
/* Gives some of the lost machines an empty disk, and starts them. */
void losses_replace_some(struct disaster *d);
/* Starts a declared node with its old disk, and checks that it exits and keeps its data. */
void losses_return_node(struct disaster *d);

/* ---- command.c: the operator ---- */

/* Previews and confirms the recovery, and follows refusals until it has succeeded. */
void command_recover(struct disaster *d);
/* Confirms the loss of the lost nodes and of one that runs, which must be refused. */
void command_expect_refusal(struct disaster *d, const struct world_node *running);
/* Waits until the cluster has no fault, and adds nodes if its check advises that. */
void command_await_health(struct disaster *d);
/* Waits until a round of the backup that begins after now is complete. */
void command_await_backup(struct disaster *d);

/* ---- survivors.c: what the simulator knows, and the operator does not ---- */

/* Returns the machine that leads the controller, or NULL. */
struct world_node *survivors_controller_leader(const struct disaster *d);
/* Updates the shards' histories, and checks that only stopped shards are recovered. */
void survivors_sample(struct disaster *d);
/* Call it after survivors_sample() and the loss of these IDs. */
void survivors_note_loss(struct disaster *d, uint32_t ids);
/* Records what the survivors and the backup have now. */
void survivors_note_copies(struct disaster *d);

/* ---- check_*.c ---- */

/* Checks a reply to a confirmed command, and keeps its reports. */
void check_recovery_reply(struct disaster *d, const Sluice__ClusterRecoverReply *reply);
/* Notes the transactional ids that a preview or a reply names. */
void check_note_impacts(struct disaster *d, const Sluice__ClusterRecoverReply *reply);
/* Compares all observations with the final reads and with the reports. */
void check_recovered_records(struct disaster *d);
void check_recovered_items(struct disaster *d);

#endif
