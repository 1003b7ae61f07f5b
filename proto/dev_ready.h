/* dev_ready.h: how `sluice dev` delays its nodes' /health/ready until it has set up the cluster. */
#ifndef SLUICE_DEV_READY_H
#define SLUICE_DEV_READY_H

/* The node's first argument, followed by a path. /health/ready fails until that file exists. */
#define DEV_READY_FLAG "--dev-ready-file="
/* The body of that failure if the node itself is ready. */
#define DEV_READY_PENDING "'sluice dev' has not finished creating streams and running --init"
/* The node's last argument, apart from that for faults: it admits no other local users. */
#define DEV_OWNER_FLAG "--dev-owner-only"

#endif
