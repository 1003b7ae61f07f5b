/* level_notices.h: the stored objects that will stop working at FEATURE_LEVEL_SAFE_DEFAULTS.
 * Below that level, CLUSTER_CHECK has one finding for each. At every level, it has one for each
 * object that an earlier release has accepted with a restriction that has no effect. To add a kind
 * of object, declare its check here, and give it a row in level_notices.c. */
#ifndef SLUICE_CONTROL_HEALTH_LEVEL_NOTICES_H
#define SLUICE_CONTROL_HEALTH_LEVEL_NOTICES_H

#include <stddef.h>

#include "sluice.pb-c.h"

enum { LEVEL_NOTICES_MAX = 200 }; /* the last one counts the objects that do not fit */

struct controller;
struct level_notices {
    Sluice__CheckFinding findings[LEVEL_NOTICES_MAX];
    size_t n, n_omitted;
    const struct level_check *check; /* the one that is running */
};

/* Runs the checks that apply at the cluster's level. Never returns NULL. */
struct level_notices *level_notices_gather(struct controller *c);
void level_notices_free(struct level_notices *notices);

/* For a check: reports one object, in a sentence that names it and its account. */
void level_notices_add(struct level_notices *notices, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The checks. They run for every request, on the controller's lane, and c->map is not NULL. */
void level_check_key_policies(struct controller *c, struct level_notices *notices);
void level_check_job_roles(struct controller *c, struct level_notices *notices);
void level_check_connections(struct controller *c, struct level_notices *notices);
void level_check_policies(struct controller *c, struct level_notices *notices);
void level_check_job_members(struct controller *c, struct level_notices *notices);
void level_check_delivery_modes(struct controller *c, struct level_notices *notices);

#endif
