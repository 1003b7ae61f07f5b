/* controller_store.h: the controller's part of the object store (server/store/README.md). Nothing
 * here waits for the store: requests are asynchronous, and are cancelled when the node stops
 * leading or shuts down (T7). */
#ifndef SLUICE_CONTROLLER_STORE_H
#define SLUICE_CONTROLLER_STORE_H

#include "server/control/controller_impl.h"
#include "server/store/store_config.h"

enum { STORE_HOURS_MAX = 8760, STORE_LOCAL_HOURS = 24, STORE_KEEP_DELETED_HOURS = 72 };

/* The leader's checks and renewals of its claim. */
struct store_claiming {
    struct object_request *request;
    uint64_t next_ms;  /* of the next listing */
    uint64_t renew_ms; /* no new token before this time */
    bool put_done;     /* the previous request wrote the newest claim */
    bool confirmed;    /* a listing has shown the newest claim */
    char error[ERR_MAX];
};

struct store_control {
    struct store_config config;
    struct object_store *objects; /* open only on the leader */
    uint64_t started_ms;
    uint64_t leading_since_ms; /* identifies the leadership to which the work belongs; 0: none */
    uint64_t space_ms;         /* of the next check of the nodes' disks */
    struct store_claiming claim;
    struct store_setup *setup; /* the SET or TAKE_OVER that is testing the store, or NULL */
    struct call *waiting;      /* a committed SET or TAKE_OVER that waits for its claim, or NULL */
    uint64_t waiting_until_ms;
    struct store_sweep *sweep; /* the cleanup in progress, or NULL */
    uint64_t sweep_ms;         /* start of the next one */
    char sweep_error[ERR_MAX];
    LIST_HEAD(, store_peer_probe) probes; /* that this node runs for the leader */
};

/* ---- controller_store.c ---- */
void controller_store_open(struct controller *c);
void controller_store_tick(struct controller *c);
/* Ends all work. Call it after calls_close(). */
void controller_store_close(struct controller *c);
void controller_store_free(struct controller *c);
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
int check_store_change(struct call *call, const Sluice__StoreChange *m, const char **err);
void lead_store_change(struct call *call);
/* Proposes `next` for the call, and replies once it is applied. */
void store_change_commit(struct call *call, const Sluice__StoreConfig *next);
/* Replies to the waiting call if its claim is in the store, its time is over, or `force` is set. */
void store_change_reply_waiting(struct controller *c, bool force);

/* ---- controller_store_setup.c: tests of the store before a SET or TAKE_OVER ---- */
/* Tests the store of `next`, and then commits it or fails the call. */
void store_setup_start(struct call *call, const Sluice__StoreConfig *next, bool take_over);
void store_setup_tick(struct controller *c);
/* Ends the setup, if there is one, so that its call goes to the next leader. */
void store_setup_cancel(struct controller *c);

/* ---- controller_store_probe.c: STORE_PROBE, on any node ---- */
void controller_store_handle_probe(struct controller *c, uint64_t correlation, const void *message,
                                   size_t len, control_reply reply, void *arg);
/* Ends the probes that have timed out, or all of them if the controller is closing. */
void store_probes_expire(struct controller *c);
/* Collects the bytes of the shards that this node leads. `done` is called later, exactly once. */
void store_collect_status(struct controller *c,
                          void (*done)(void *arg, const Sluice__StoreProbeReply *status),
                          void *arg);

/* ---- controller_store_read.c: STORE_DESCRIBE ---- */
void read_store(struct call *call);
/* Replies with the configuration and state alone. */
void store_reply_changed(struct call *call);

/* ---- controller_store_claim.c, controller_store_sweep.c: on the leader ---- */
void store_claim_tick(struct controller *c);
void store_claim_cancel(struct controller *c);
void store_sweep_tick(struct controller *c);
void store_sweep_cancel(struct controller *c);

#endif
