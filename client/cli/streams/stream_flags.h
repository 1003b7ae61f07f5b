/* stream_flags.h: the flags and the output that derive from proto/stream_options.h. */
#ifndef SLUICE_CLI_STREAM_FLAGS_H
#define SLUICE_CLI_STREAM_FLAGS_H

#include "client/cli/streams/stream_topic.h"

/* Adds the flags to `stream create` and `stream update`. */
void stream_flags_define(void);
/* Parses the flags into an update, whose `topic` then points into `topic`. Returns false after
 * printing a usage error. */
bool stream_flags_parse(struct cli *c, Sluice__StreamUpdate *m, struct stream_topic_options *topic);
/* Returns true if the command line has one of the flags. */
bool stream_flags_are_given(const struct cli *c);

/* Prints an error if the reply is from a cluster that has ignored one of the update's options.
 * This function and the next return the exit status. */
int stream_flags_confirm(const Sluice__StreamUpdate *m, const Sluice__StreamReply *reply);
/* Applies the options of `m` that StreamCreate cannot carry to the new stream. */
int stream_flags_complete_creation(struct cli *c, const Sluice__StreamUpdate *m);

void stream_flags_print(const Sluice__StreamInfo *s);
void stream_flags_add_json(json_t *to, const Sluice__StreamInfo *s);

#endif
