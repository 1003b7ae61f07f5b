/* Backup files of the controller's state. The continuous backup is in server/tiering. */
#ifndef SLUICE_CONTROL_BACKUP_H
#define SLUICE_CONTROL_BACKUP_H

#include "server/control/controller_impl.h"

/* Replies with one page of the state, on the leader. */
void lead_backup(struct call *call);
/* Restores one item of a backup, on the leader. */
void lead_restore(struct call *call);

#endif
