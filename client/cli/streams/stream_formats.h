/* stream_formats.h: a stream's formats in the output of other commands. */
#ifndef SLUICE_CLI_STREAM_FORMATS_H
#define SLUICE_CLI_STREAM_FORMATS_H

#include "client/cli/cli.h"

/* Adds the member "formats" to an object, unless they are plain. */
void stream_formats_add_json(json_t *object, const Sluice__RecordFormats *formats);
/* Prints a line of `describe`, unless they are plain. */
void stream_formats_print(const Sluice__RecordFormats *formats);

/* Returns one object for each source of the job that is decoded, or would be after an update. It
 * has "stream", "formats", and "after_update" if the stream's declaration has changed. */
json_t *job_formats_to_json(struct cli *c, const Sluice__JobInfo *job);
/* Prints that array as lines of `describe`. */
void job_formats_print(const json_t *sources);

#endif
