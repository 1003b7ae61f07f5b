/* group_offsets.h: `sluice group reset --offsets`, which undoes a change of a group's offsets. */
#ifndef SLUICE_CLI_GROUP_OFFSETS_H
#define SLUICE_CLI_GROUP_OFFSETS_H

#include "client/cli/cli.h"

/* Parses PARTITION:OFFSET,... into a new array of positions. Returns NULL if it is malformed. */
Sluice__Position *group_offsets_parse(const char *text, size_t *n);
/* Checks all positions against the stream, because each is set by a request of its own. Returns the
 * exit status. */
int group_offsets_check(struct cli *c, const char *stream, const Sluice__Position *all, size_t n);
/* Returns the group with its offsets, or NULL if they are not available. */
Sluice__KafkaGroupsReply *group_offsets_fetch(struct cli *c, const char *group);
/* Prints the commands that set those offsets again, in `stream` or, for "", in all streams. Returns
 * false if there are none. */
bool group_offsets_print_undo(const Sluice__KafkaGroupsReply *before,
                              const Sluice__KafkaGroupChange *change);

#endif
