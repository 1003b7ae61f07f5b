/* backup_impl.h: declarations shared by controller_restore.c and
 * controller_restore_stream.c. */
#ifndef SLUICE_CONTROL_BACKUP_IMPL_H
#define SLUICE_CONTROL_BACKUP_IMPL_H

#include "proto/util/err.h"
#include "server/control/backup/backup.h"

/* One step of a RESTORE request on the controller's leader. */
struct restore {
    struct call *call;
    const Sluice__Restore *m;
    uint8_t root[CRYPT_KEY]; /* root key of the cluster that made the backup */
    const char *err;         /* reason of a failure; may point into `text` */
    char text[ERR_MAX];
};

/* Replies with success. `kept` means that the item already existed and was left unchanged. */
void restore_reply(struct call *call, bool kept);
/* Checks the policy (NULL or "": none) of a key, stream or consumer. Returns INVALID and sets
 * x->why if its ARNs are of another partition, where a Deny would match nothing. */
int restore_check_policy(struct restore *x, const char *policy);
/* Proposes the next entry that the request's stream needs, or replies if it is complete.
 * old_own_key: id of the own key of the backup's cluster. Returns 0, or a code and sets x->why;
 * the caller then replies. */
int restore_stream(struct restore *x, const uint8_t old_own_key[16]);

#endif
