/* full_nodes.h: removes replicas from a node that cannot store the controller's log.
 *
 * A node deletes a replica when its map no longer has it. While its disk is so full that the map
 * cannot advance, its reports list its replicas, and the replies name those that were removed. */
#ifndef SLUICE_FULL_NODES_H
#define SLUICE_FULL_NODES_H

#include "sluice.pb-c.h"

struct controller;

/* Sets `report->held` if this node cannot store the controller's log. The caller frees it. */
void full_nodes_fill_report(const struct controller *c, Sluice__Report *report);
/* Sets `reply->removed` if the report lists replicas. The caller frees it. */
void full_nodes_fill_reply(const struct controller *c, const Sluice__Report *report,
                           Sluice__ReportReply *reply);
/* Deletes this node's replicas that the reply names. */
void full_nodes_receive_reply(struct controller *c, const Sluice__ReportReply *reply);

#endif
