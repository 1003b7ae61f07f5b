/* restore_warnings.c: see restore_warnings.h. */
#include "client/cli/backup/restore_warnings.h"

void restore_warnings_print(const Sluice__StoreRestore *m, const Sluice__StoreRestoreReply *r)
{
    if (m->as_standby) { /* a periodic check, which must be quiet while it passes */
        return;
    }
    /* A handover stops all changes before its final point, so that point lacks nothing. */
    bool rewinds_cluster = m->stream[0] == '\0' && !r->handed_over;
    if (rewinds_cluster) {
        cli_error("warning: users, access keys, roles, policies, connections and Kafka ACLs return "
                  "to their state in the backup. Repeat any later revocation, and add later ACLs "
                  "again");
    }
    if (r->offsets_jump) {
        cli_error("note: Kafka's tools count the jump in the offsets as lag until a consumer has "
                  "read a new record, and 'kcat -o -N' does not reach across it. Silence lag "
                  "alerts until then, and seek by time or by an absolute offset");
    }
    if (r->in_place && r->discarded_records > 0) {
        cli_error("note: the discarded offsets become a gap. Run Kafka consumers until they have "
                  "read a new record in each partition, or auto.offset.reset applies when the old "
                  "shard expires");
    }
    if (r->in_place) {
        cli_error("note: if this brings records back, Kafka groups and KCL applications that have "
                  "passed their offsets read them only after a reset");
    }
}
