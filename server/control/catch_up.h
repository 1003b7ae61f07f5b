/* catch_up.h: how much each node must still receive until its replicas are current, and how long
 * that will take. The controller's leader derives both from the reports of the shards' leaders. */
#ifndef SLUICE_CONTROL_CATCH_UP_H
#define SLUICE_CONTROL_CATCH_UP_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"

struct controller;

enum { CATCH_UP_SAMPLES = 16 };

/* The remaining bytes of one node in the last seconds. It is all zero if the node is current. */
struct catch_up {
    struct catch_up_sample {
        uint64_t at_ms, bytes;
    } samples[CATCH_UP_SAMPLES]; /* the newest first */
};

/* Takes a sample for every node, once a second. Call it only on the leader. */
void catch_up_tick(struct controller *c);
void catch_up_add_sample(struct catch_up *x, struct catch_up_sample sample);
uint64_t catch_up_bytes(const struct catch_up *x);
/* Returns the remaining time at the rate at which the node has recently gained on the writers, or 0
 * if it has not gained. */
uint64_t catch_up_seconds(const struct catch_up *x);
/* Returns true, and writes the status's note, if copy-rate holds back the copies of any node. */
bool catch_up_limit_note(const struct controller *c, char note[ERR_MAX]);

#endif
