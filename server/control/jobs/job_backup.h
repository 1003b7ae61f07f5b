/* job_backup.h: lets the backup get the records that a change of a job discards. */
#ifndef SLUICE_CONTROL_JOB_BACKUP_H
#define SLUICE_CONTROL_JOB_BACKUP_H

#include <stdbool.h>

#include "sluice.pb-c.h"

struct call;

/* Returns true if the change discards direct puts or a view's table, and must wait until the backup
 * has them, or was refused because it cannot get them. */
bool job_change_awaits_backup(struct call *call, const Sluice__JobChange *m);

#endif
