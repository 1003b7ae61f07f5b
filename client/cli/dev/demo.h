/* demo.h: the sample pipeline of `sluice dev --demo`. */
#ifndef SLUICE_CLI_DEV_DEMO_H
#define SLUICE_CLI_DEV_DEMO_H

#include "client/cli/cli.h"
#include "client/cli/dev/children.h"

#define DEMO_REQUESTS "demo_requests" /* the stream that receives the sample traffic */

/* demo.c: creates the parts of the pipeline that do not exist yet, and starts its producer and its
 * consumer. `self` is the path of this program. Returns false after printing an error, or if the
 * caller should stop. */
bool dev_demo_start(struct cli *c, struct dev_children *children, const char *self);

/* demo_traffic.c: writes synthetic web requests for an hour. `cli` is a struct cli whose client is
 * not open yet. Returns the exit status. */
int dev_demo_write_traffic(void *cli);

#endif
