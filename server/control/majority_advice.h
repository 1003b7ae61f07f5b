/* majority_advice.h: the two procedures after the loss of a majority, as the end of a message. */
#ifndef SLUICE_MAJORITY_ADVICE_H
#define SLUICE_MAJORITY_ADVICE_H

#define ADVICE_FOR_SHARDS \
    "start the nodes that are down. If they are permanently lost, run 'sluice cluster recover'"
#define ADVICE_FOR_CONTROLLER \
    "start the nodes that are down. If most of the controller's voters are permanently lost, run " \
    "'sluiced --salvage' on the other nodes, and restore a new cluster"

#endif
