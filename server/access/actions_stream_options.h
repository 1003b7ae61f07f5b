/* actions_stream_options.h: the permissions that derive from proto/stream_options.h. */
#ifndef SLUICE_ACCESS_ACTIONS_STREAM_OPTIONS_H
#define SLUICE_ACCESS_ACTIONS_STREAM_OPTIONS_H

#include "server/access/actions.h"

/* Adds the permissions for the options that the update changes, and their values for the audit
 * log. */
void actions_require_stream_options(struct actions *a, const Sluice__StreamUpdate *m);

#endif
