/* store_copy.h: the controller's part in restoring a stream under another name. */
#ifndef SLUICE_STORE_COPY_H
#define SLUICE_STORE_COPY_H

#include "server/tiering/control/store_control_impl.h"

/* Returns 0 if the copy that `m` requests can be made now, or else an error and its message. */
int store_copy_check(struct controller *c, const Sluice__StoreRestore *m, char err[ERR_MAX]);
/* Authorizes the caller to read the stream of a prepared image, and turns the image into that of
 * its copy (restore_copy.h). Returns 0, or an error and its message. */
int store_copy_adapt(struct call *call, const Sluice__StoreRestore *m,
                     struct controller_machine *image, struct backup_table *omitted,
                     char err[ERR_MAX]);

#endif
