/* Declarations that the files of this directory share. */
#ifndef SLUICE_STORE_CONTROL_IMPL_H
#define SLUICE_STORE_CONTROL_IMPL_H

#include "server/tiering/control/store_control.h"
#include "server/tiering/control/store_window.h"
#include "server/tiering/store/backup_reader.h"
#include "server/tiering/store/store_config.h"
#include "server/tiering/store/store_upload.h"

/* The leader's checks and renewals of its claim. */
struct store_claiming {
    struct object_request *request;
    struct object_request *answer; /* deletes the challenges of clusters that watch this one */
    uint64_t next_ms;              /* of the next listing */
    uint64_t due_ms;               /* rounds postpone that listing until this time at most */
    uint64_t round;                /* the last one that has postponed it */
    uint64_t renew_ms;             /* no new token before this time */
    bool put_done;                 /* the previous request wrote the newest claim */
    bool confirmed;                /* a listing has shown the newest claim */
    char error[ERR_MAX];
};

enum round_phase {
    ROUND_IDLE,
    ROUND_LOADING,
    ROUND_CAPTURING,
    ROUND_LISTING,
    ROUND_WRITING,
    ROUND_WRITTEN,
    ROUND_COMMITTING,
    ROUND_PRUNING
};

enum { STATE_COPIES = 2 };

/* The states that this leader wrote last, while rounds write restore points. */
struct store_states {
    struct object_entry copies[STATE_COPIES]; /* the names are "" if new ones are needed */
    uint64_t keys_version, written_ms;
    uint8_t backup_key[CRYPT_PUBLIC];
    uint64_t check_round; /* in which they are listed again */
};

/* An object that a round has encoded. */
struct round_object {
    char name[OBJECT_NAME_MAX];
    struct out_buffer bytes;
};

/* The leader's rounds of the continuous backup. Only `status` is used on other nodes. */
struct store_rounds {
    struct controller *c;
    Sluice__StoreBackup *status;
    uint64_t status_index;
    /* The committed state. `catalog.deleted` lacks the streams deleted since `catalog_map`. */
    bool loaded, has_state;
    struct backup_catalog catalog;
    struct cluster_map *catalog_map;
    uint64_t next_group; /* of the committed map */
    uint64_t pruned_keys_version;
    uint64_t next_ms;
    unsigned failures, load_failures;
    struct backup_reader reader;
    char error[ERR_MAX]; /* of the last round */
    struct store_states states;
    /* Requests (store_rounds.h). A ticket is the number of rounds that had been started. */
    bool requested;
    enum backup_reason reason; /* for the next point */
    uint64_t started, reason_ticket, reached;
    struct backup_point last_complete;
    /* The round in progress. */
    enum round_phase phase;
    bool with_point;
    struct backup_point point;
    uint64_t attempt;
    struct capture_request capture;
    unsigned replies_pending;
    struct backup_table captured;
    struct backup_table cut;       /* the entries of the step that wrote the cut */
    char cut_error[ERR_MAX];       /* why the point is not consistent, or "" */
    struct cluster_map *round_map; /* when the streams were captured; later, that of the state */
    bool complete;
    char round_error[ERR_MAX];
    struct backup_catalog next;
    struct round_object objects[STATE_COPIES + 1]; /* the last one is committed */
    unsigned n_objects, n_written;
    struct store_states next_states;
    struct store_upload upload;
    struct object_request *request;
    struct object_request *old_states; /* not in flight; NULL: the round has not listed them */
};

struct store_control {
    struct store_config config;
    struct object_store *objects; /* open only on the leader */
    uint64_t started_ms;
    uint64_t leading_since_ms; /* identifies the leadership to which the work belongs; 0: none */
    uint64_t space_ms;         /* of the next check of the nodes' disks */
    struct store_claiming claim;
    struct store_watch *watch; /* of another owner, or NULL */
    struct store_setup *setup; /* the SET or TAKE_OVER that is testing the store, or NULL */
    struct call *waiting;      /* a committed SET or TAKE_OVER that waits for its claim, or NULL */
    uint64_t waiting_until_ms;
    struct store_sweep *sweep; /* the cleanup in progress, or NULL */
    uint64_t sweep_ms;         /* start of the next one */
    char sweep_error[ERR_MAX];
    struct store_rounds rounds;
    struct store_verifier *verifier;
    struct store_window window;
    struct store_guard *guard;             /* store_guard_impl.h */
    struct store_restore *restore;         /* the restore that is reading a backup, or NULL */
    struct stream_restore *stream_restore; /* the same for a single stream */
    LIST_HEAD(, store_peer_probe) probes;  /* that this node runs for the leader */
    LIST_HEAD(, capture_call) captures;    /* that other nodes run for this one */
    /* The shards whose records were omitted by the last restore that this node proposed. */
    struct backup_table omitted;
    uint8_t omitted_request_id[16];
    Sluice__StoreRestoreReply *details; /* of the same restore, as in struct adoption; or NULL */
    uint64_t interval_round;            /* later rounds are known to have the current interval */
};

/* ---- controller_store.c ---- */
/* Returns the newest configuration, which is valid in this turn, or NULL if there is none. */
const Sluice__StoreConfig *store_control_config(struct controller *c);
/* Returns the interval of the claims, 5 scaled minutes. */
uint64_t store_control_interval_ms(const struct controller *c);
/* Opens a store with this node's keys and settings, like store_config_open(). */
struct object_store *store_control_open(struct controller *c, const Sluice__StoreConfig *m,
                                        char err[ERR_MAX]);
/* Fills in the entry that replaces the map's object `name` with `body`, a protobuf message.
 * Returns the encoded body, which the caller frees after proposing the entry. */
uint8_t *store_control_make_entry(struct controller *c, const char *name, const void *body,
                                  struct controller_entry *e);
/* Proposes such an entry for the leader's own work. Returns false if that is not possible now.
 * Otherwise `done`, unless it is NULL, is called later with `c` as its argument. */
bool store_control_propose(struct controller *c, const char *name, const void *body,
                           propose_done done);

/* ---- controller_store_change.c: STORE_CHANGE ---- */
/* Returns why a URL and a connection's name are invalid, or NULL. */
const char *store_check_location(const char *url, const char *connection);
/* Returns the S3 connection with its secret, if the caller may use it. Otherwise returns NULL,
 * with the error in `*code` and `err`. */
Sluice__Connection *store_connection_open(const struct call *call, const char *account,
                                          const char *name, int *code, char err[ERR_MAX]);
/* Replaces the address and credentials. The strings stay those of `x`, and the caller frees
 * `next->sealed`. Returns 0, or a key error. */
int store_connection_copy(struct controller *c, Sluice__StoreConfig *next,
                          const Sluice__Connection *x);
/* Wipes the secret. Accepts NULL. */
void store_connection_free(Sluice__Connection *x);
/* Proposes `next` for the call, and replies once it is applied. */
void store_change_commit(struct call *call, const Sluice__StoreConfig *next);
/* Replies to the waiting call if its claim is in the store, its time is over, or `force` is set. */
void store_change_reply_waiting(struct controller *c, bool force);

/* ---- controller_store_setup.c: tests of the store before a SET or TAKE_OVER ---- */
/* Tests the store of `next`, and then commits it or fails the call. */
void store_setup_start(struct call *call, const Sluice__StoreConfig *next, bool take_over);
/* Has every live node test the store, and commits nothing. No other setup may be running. `tested`
 * is called later, unless the setup is cancelled. */
typedef void (*store_tested)(struct controller *c, int code, const char *error);
void store_setup_test(struct controller *c, const Sluice__StoreConfig *config, store_tested tested);
void store_setup_tick(struct controller *c);
/* Ends the setup, if there is one, so that its call goes to the next leader. */
void store_setup_cancel(struct controller *c);

/* ---- controller_store_probe.c: STORE_PROBE, on any node ---- */
/* Ends the probes that have timed out, or all of them if the controller is closing. */
void store_probes_expire(struct controller *c);
/* Collects the bytes of the shards that this node leads. `done` is called later, exactly once. */
void store_collect_status(struct controller *c,
                          void (*done)(void *arg, const Sluice__StoreProbeReply *status),
                          void *arg);

/* ---- controller_store_read.c: STORE_DESCRIBE ---- */
/* Replies with the configuration and state alone. */
void store_reply_changed(struct call *call);
/* Fills in that reply. Its strings point into the configuration. */
void store_reply_fill(struct controller *c, Sluice__StoreReply *reply,
                      Sluice__StoreBackupInfo *backup);

/* ---- controller_store_claim.c, controller_store_sweep.c: on the leader ---- */
void store_claim_tick(struct controller *c);
void store_claim_cancel(struct controller *c);
/* Returns the interval of the rounds, which is never longer than the newest claim states. */
uint64_t store_claim_interval_ms(const struct controller *c);
/* Gives `next` a new claim. Its tokens are then in `tokens`, an array of STORE_TOKENS_MAX. */
void store_claim_renew(struct controller *c, Sluice__StoreConfig *next, uint64_t *tokens,
                       uint64_t token);
/* Proposes that the cluster stops writing to the store. */
void store_claim_fence(struct controller *c, const char *reason);
void store_sweep_tick(struct controller *c);
void store_sweep_cancel(struct controller *c);
/* Returns true if the name is that of an extent or page of this owner or an earlier one. */
bool store_sweep_may_delete(const struct controller *c, const char *name);

/* ---- controller_store_round.c: on the leader ---- */
/* Returns the last committed round, which is valid in this turn. On any node. */
const Sluice__StoreBackup *store_backup_status(struct controller *c);
void store_rounds_tick(struct controller *c);
/* Ends the round and forgets the catalog. */
void store_rounds_cancel(struct controller *c);
void store_round_submit(struct controller *c, struct object_request *r, object_done_cb done);
/* Begins the handling of a result. Returns false if the round has ended. */
bool store_round_resume(struct controller *c);
/* `error` is "" after a complete round. */
void store_round_end(struct controller *c, const char *error);
void store_round_add_captured(struct controller *c, uint64_t attempt, uint32_t node,
                              const struct backup_table *captured, bool uncut, const char *error);
/* Returns true if rounds write restore points. */
bool store_has_points(const struct controller *c);
/* Begins the handling of a response. Returns false, and frees it, if the round cannot go on. */
bool store_round_accept(struct object_request *r, const char *operation);
/* Writes the round's objects, and goes on from there. */
void store_round_write(struct controller *c);

/* ---- controller_store_states.c: on the leader ---- */
/* Checks that no other cluster writes to the store (T11), and calls store_round_write(). */
void store_states_check(struct controller *c);
/* Adds the states that the round has to write to its objects. Returns 0, or a key error. */
int store_states_encode(struct controller *c);
/* Deletes the states that a committed round has replaced (T10), and ends the round. */
void store_states_delete_old(struct controller *c);

/* ---- controller_store_capture.c: STORE_CAPTURE ---- */
/* Returns true if store_round_add_captured() will be called later. */
bool store_capture_ask(struct controller *c, uint32_t node, const struct capture_request *r,
                       uint64_t attempt);
/* Ends the requests to nodes that no longer work. Also after this node has ceased to lead. */
void store_captures_tick(struct controller *c);

/* ---- controller_store_cut.c: on the leader ---- */
/* Sets the step that follows the capture of the applications, or a step of the cut. */
void store_cut_advance(struct controller *c);
/* Takes a node's reply to any step. */
void store_cut_add_reply(struct controller *c, uint32_t node, const struct backup_table *captured,
                         bool uncut, const char *error);
/* Returns true if the round's point is consistent. Otherwise it reports the reason, unless the
 * cluster has no transactions. */
bool store_cut_conclude(struct controller *c);

/* ---- controller_store_handover.c: on the leader ---- */
/* Handles a STORE_CHANGE that starts or cancels a handover, or that a handover forbids. Returns
 * false for all others. */
bool store_handover_lead(struct call *call, const Sluice__StoreChange *m);
void store_handover_tick(struct controller *c);
void store_handover_describe(struct controller *c, Sluice__StoreReply *reply);

/* ---- controller_store_catalog.c: on the leader ---- */
/* Returns true if the round has captured every shard. Otherwise it sets `reason` if that is "". */
bool store_catalog_is_complete(struct controller *c, char reason[ERR_MAX]);
/* Fills the round's next catalog. */
void store_catalog_build(struct controller *c);
/* Returns true if a restore may need the objects of a shard, or of a stream if `shard` is NULL. */
bool store_catalog_needs(struct controller *c, const uint8_t stream_id[16], const uint32_t *shard);
/* Iterates over an account's restorable streams, the last deleted first. *position starts at 0. */
const struct deleted_stream *store_catalog_next_deleted(struct controller *c, const char *account,
                                                        size_t *position);
/* Returns the compacted copy of such a stream, or NULL. It was deleted later and is still kept. */
const struct map_stream *store_catalog_deleted_copy(struct controller *c,
                                                    const struct deleted_stream *source);
/* Adds the streams that have left the map since the last call. */
void store_catalog_note_deleted(struct controller *c);

/* ---- controller_store_restore.c, controller_store_adopt.c: STORE_RESTORE ---- */
void store_restore_tick(struct controller *c);
void store_restore_cancel(struct controller *c);

/* A decrypted state, and how this cluster reaches and owns its store. */
struct adoption {
    struct backup_state_name name;
    struct controller_machine *machine; /* it becomes the image */
    struct backup_catalog catalog;
    const uint8_t *root;
    const Sluice__StoreConfig *config;
    const char *secret;
    bool read_only, resume_jobs;
    bool handed_over; /* the point has the end of every shard that it has at all */
    /* The newest backup if `machine` is an earlier one, or NULL. `name` is always the newest. */
    const struct controller_machine *newest;
    unsigned unread; /* backups that are newer still, but could not be read */
    const Sluice__StoreRestoreReply *details; /* fields that the reply begins with, or NULL */
};
/* Proposes the restore, or only describes it for a dry run, and replies to the call. */
void store_adopt_cluster(struct call *call, const struct adoption *a);
void store_adopt_reply(struct call *call, const struct controller_result *r);

#endif
