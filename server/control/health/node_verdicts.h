/* node_verdicts.h: connects verdict.h to the controller. Nodes report what they observe, the leader
 * evaluates it, and its replies return each node's faults. Lane 0 only. */
#ifndef SLUICE_CONTROL_NODE_VERDICTS_H
#define SLUICE_CONTROL_NODE_VERDICTS_H

#include "server/control/controller_impl.h"
#include "server/control/health/conditions.h"

/* ---- on every node ---- */

/* The memory of a report's peers. */
struct peer_messages {
    Sluice__PeerReport items[NODES_MAX], *list[NODES_MAX];
};
void verdicts_fill_report(struct controller *c, Sluice__Report *report,
                          struct peer_messages *memory);
/* Stores this node's verdict. It is NULL if the leader's version has none. */
void verdicts_accept(struct controller *c, const Sluice__NodeVerdict *verdict);

/* ---- on the leader ---- */

/* `n` must still describe the time before the report. */
void verdicts_receive_report(struct controller *c, const struct actual_node *n,
                             const Sluice__Report *report);
/* Returns `memory` with the node's verdict, or NULL if the node has not reported. */
Sluice__NodeVerdict *verdicts_fill_reply(const struct controller *c, uint32_t node,
                                         Sluice__NodeVerdict *memory);
/* Updates all verdicts, and adds their notes. Call it once per pass of the reconciler. */
void verdicts_evaluate(struct controller *c);
/* Updates outdated verdicts. Call it while a pass waits for a commit, which can take long if the
 * leader's own network is slow. */
void verdicts_keep_current(struct controller *c);
/* Frees the state of a leadership. */
void verdicts_forget(struct controller *c);

/* A node that has not reported has no faults and no consequences. */
uint32_t verdicts_faults(const struct controller *c, uint32_t node);
struct consequences verdicts_consequences(const struct controller *c, uint32_t node);

#endif
