/* store_verify.h: the controller's verification of the backup, and of a copy of the store
 * (server/tiering/README.md). */
#ifndef SLUICE_STORE_VERIFY_H
#define SLUICE_STORE_VERIFY_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct call;
struct controller;

/* ---- controller_verify.c ---- */

void store_verify_open(struct controller *c);
void store_verify_free(struct controller *c);
/* On the leader. */
void store_verify_tick(struct controller *c);
/* Abandons all work, because the node no longer leads or opens another store. */
void store_verify_cancel(struct controller *c);
/* Handles the STORE_CHANGE kinds VERIFY and CANCEL_VERIFY, and replies. */
void store_verify_lead(struct call *call, const Sluice__StoreChange *m);
/* Returns true if the next round must not refer to earlier tails, because one is lost. */
bool store_verify_wants_rewrite(const struct controller *c);
/* Returns the time of the restore point that is being verified, or 0. */
uint64_t store_verify_pinned_ms(const struct controller *c);

/* Sets the reply's verifications, without the names of streams that the caller may not describe.
 * Free them with store_verify_free_description(). */
void store_verify_describe(const struct call *call, Sluice__StoreReply *reply);
void store_verify_free_description(Sluice__StoreReply *reply);
/* Counts the objects that the last verification could not repair, and sets its age. */
uint64_t store_verify_stats(struct controller *c, uint64_t *age_s);

/* ---- controller_verify_nodes.c ---- */

/* Has this node's shards check and repair the verification's damaged objects. */
void store_verify_repair_here(struct controller *c, const Sluice__StoreVerification *m);

/* ---- stream_check.c ---- */

/* Reads a stream's tails in a restore point, and looks up its extents. Free the check before the
 * leader's store is closed. */
struct stream_check *stream_check_start(struct controller *c, uint64_t at_ms,
                                        const uint8_t stream_id[16]);
/* Call it on every tick. Returns SLUICE_E_NOT_READY, then 0 or an error with its message. */
int stream_check_poll(struct stream_check *x, char err[ERR_MAX]);
/* Accepts NULL. */
void stream_check_free(struct stream_check *x);

/* ---- controller_move.c ---- */

/* Starts or resumes the comparison of the store with its copy at the location of `next`. */
void store_move_begin(struct controller *c, const Sluice__StoreConfig *next);
/* Returns 0 if the store may move there now. Otherwise it sets `err`, and returns SLUICE_E_IN_USE
 * while the comparison runs, or else SLUICE_E_REFUSED. */
int store_move_status(struct controller *c, const Sluice__StoreConfig *next, char err[ERR_MAX]);
/* Call it before a move without a comparison. The new location is then verified and repaired. */
void store_move_forced(struct controller *c);

#endif
