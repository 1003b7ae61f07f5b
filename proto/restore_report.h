/* restore_report.h: the phrases by which a client finds a restore's outcome in a StoreReply. */
#ifndef SLUICE_RESTORE_REPORT_H
#define SLUICE_RESTORE_REPORT_H

/* In StoreDamage.problem. The nodes also list what their later checks of the store find. */
#define RESTORE_FOUND_DAMAGE "at the restore"
/* In StoreNode.error, if no other node could report for one of this node's restored shards. */
#define RESTORE_LOSSES_UNKNOWN "what their restore has lost is unknown"

#endif
