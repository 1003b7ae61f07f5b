/* audit_manual.c: describes the audit log's fields and events for the manual.
 * tests/script/manual_tables.sh compares the lists with those that the node writes. */
#include <stdio.h>

#include "proto/base.h"
#include "server/node/manual.h"

static const char *const fields[][2] = {
    {"number", "The line's position in this node's log, starting at 1."},
    {"time", "The time of the event, in UTC."},
    {"node", "The ID of the node that wrote the line."},
    {"outcome",
     "`done`; `failed` (allowed, but refused for another reason or with an unknown outcome); "
     "`denied` (not allowed); or `unauthenticated` (missing or wrong credentials)."},
    {"action", "The action that a policy must allow, or one of the events below."},
    {"resource", "The ARN of the resource, or `*`."},
    {"detail", "Details of the request, such as which node was drained."},
    {"reason",
     "Why the request failed, or the circumstances of the event. It contains no secrets."},
    {"caller.kind", "`user` (also for a role), `node`, `nobody` (not authenticated), or `anyone` "
                    "(authentication is off)."},
    {"caller.node", "The node's ID, if the caller is a node."},
    {"caller.account", "The caller's account."},
    {"caller.user", "The user's name, or `role/NAME` for a role."},
    {"caller.session", "The name of the role's session."},
    {"caller.person",
     "The user, or the subject of single sign-on, who started the role's session."},
    {"caller.person_account", "The account of `caller.person`."},
    {"caller.access_key", "The ID of the access key that was used."},
    {"caller.source", "The caller's IP address."},
    {"caller.endpoint", "The private endpoint through which the request arrived."},
    {"caller.tls", "Whether the connection used TLS."},
    {"content", "A part of the request's [SQL or policy](#sql-and-policies)."},
    {"content_offset", "The byte position of this line's part within the whole content."},
    {"content_bytes", "The size of the whole content."},
    {"count", "In `sluice:CountRefusals`, the number of events that have no line."},
    {"key", "In a file's first line, the node's public key."},
    {"after", "In a file's first line, the hash and signature of the previous file's last line."},
    {"deleted", "In a file's first line, the number of the last line that was deleted to stay "
                "within `audit-max`."},
    {"unfinished", "In a file's first line, true if the previous file ends with an incomplete "
                   "write, as after a crash."},
    {"trouble", "In a file's first line, a problem with the log that the node found at startup."},
    {"hash", "The SHA-256 hash that links this line to the previous one."},
    {"signature", "The node's Ed25519 signature. Only the last of the lines that were written "
                  "together needs one."},
};

static const char *const events[][2] = {
    {"sluice:SignIn", "Someone signed in to the console, or failed to."},
    {"sluice:Connect", "A client used credentials, or presented wrong ones."},
    {"sluice:StartNode",
     "The node started. The line has its version and its `tls` and `auth` settings."},
    {"sluice:BeginAuditFile", "The node started a new file of the audit log."},
    {"sluice:CountRefusals", "Events exceeded a [rate limit](#limits), and were only counted."},
    {"sluice:AcceptLoss",
     "The node accepted the loss of acknowledged records because of the setting `accept-loss`."},
    {"kafka:Produce", "A Kafka write paused a stream's scaling, or continued an idle partition."},
    {"kafka:Fetch", "A Kafka read paused a stream's scaling."},
    {"sluice:PauseScaling",
     "The offsets of the Kafka consumer group in `detail` paused a stream's scaling."},
    {"sluice:RenewRoot", "The cluster encrypted its keys with a new root key."},
    {"sluice:ShareRoot", "Another node's vault was given access to the cluster's keys."},
    {"sluice:FenceStore", "The cluster found that it no longer owns its object store."},
    {"sluice:PurgeStoredRecords", "A deleted stream's records were removed from the object store."},
};

void audit_manual(void)
{
    puts("## Fields\n\n| Field | Meaning |\n|---|---|");
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        printf("| `%s` | %s |\n", fields[i][0], fields[i][1]);
    }
    puts("\n## Events that need no permission\n\n| Action | Meaning |\n|---|---|");
    for (size_t i = 0; i < ARRAY_LEN(events); i++) {
        printf("| `%s` | %s |\n", events[i][0], events[i][1]);
    }
}
