/* stream_steps.h: `stream update` changes the settings, the replicas and the shards by one request
 * each. The cluster checks each request, but only after the earlier ones have taken effect. */
#ifndef SLUICE_CLI_STREAM_STEPS_H
#define SLUICE_CLI_STREAM_STEPS_H

#include "client/cli/cli.h"

struct stream_steps {
    const Sluice__StreamUpdate *settings; /* names the stream, even if it changes nothing */
    uint32_t replicas, shards;            /* 0: unchanged */
};

/* Refuses the command if the stream's description shows that the cluster will refuse its replicas
 * or shards. Returns the exit status. */
int stream_steps_check(struct cli *c, const struct stream_steps *steps);

/* Returns true if a request may move the keys of a compacted stream: the command has --force, or
 * the stream has never had a record, which the controller cannot know. */
bool stream_steps_may_move_keys(struct cli *c, const char *stream);

#endif
