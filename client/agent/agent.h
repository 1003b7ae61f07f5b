/* agent.h: the agent's main loop. Runs all flows over one publisher, and writes the checkpoint and
 * metrics files. */
#ifndef SLUICE_AGENT_AGENT_H
#define SLUICE_AGENT_AGENT_H

#include <stdint.h>

#include "client/agent/settings.h"

struct agent_options {
    const struct agent_settings *settings;
    const char *checkpoint_file; /* path of the checkpoint file; its directory must exist */
    /* path of the Kinesis Agent's checkpoint database, imported at the first start; NULL if none */
    const char *kinesis_checkpoints;
    int stop_fd; /* signalfd; the agent stops when it becomes readable */
};
/* Runs the agent until o->stop_fd is readable. Returns the exit status: 0, or 1 if startup failed
 * (the reason is logged). */
int agent_run(const struct agent_options *o);

#endif
