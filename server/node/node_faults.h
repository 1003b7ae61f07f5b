/* node_faults.h: runs a node under `sluice dev --faults`. See server/lane/faults.h. */
#ifndef SLUICE_NODE_FAULTS_H
#define SLUICE_NODE_FAULTS_H

#include "server/lane/faults.h"

/* Maps the inherited board, and marks a new data directory as one for faults. Returns false if
 * there is no board, or if the directory was created without one. Call it before opening files. */
bool faults_attach(const struct settings *settings, char err[ERR_MAX]);
/* Drops the subscriptions of the lane's clients if that fault is due. */
void faults_tick(struct lane *l);

#endif
