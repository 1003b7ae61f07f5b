/* actions_quotas.h: the permissions of the requests about quotas (see actions.h). */
#ifndef SLUICE_ACCESS_ACTIONS_QUOTAS_H
#define SLUICE_ACCESS_ACTIONS_QUOTAS_H

#include "server/access/actions.h"

/* actions.c finds these by the labels of their requests. */
void quota_change(struct actions *a);
void quota_list(struct actions *a);

#endif
