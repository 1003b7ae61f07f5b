/* env_points.h: the places in the code at which a node can be made to die, to show that it may die there.
 *
 * env_point(env, POINT_...) marks a place (storage/env.h). Nothing happens there but a test of one pointer, unless somebody watches: `sluiced --crash-at NAME[:N]`
 * ends the process at its N-th passage as SIGKILL does; `sluice-sim --points` plays clusters whose nodes die there by kill and by power cut, and fails if a place is never
 * reached. `sluiced --list-crash-points` prints this list.
 *
 * A place stands between two steps that a crash may separate. Names go from the module to the moment. */
#ifndef SLUICE_ENV_POINTS_H
#define SLUICE_ENV_POINTS_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* X(enumerator, name, what has happened there and what has not) */
#define ENV_POINTS(X) \
    X(DISK_WRITTEN, "disk.written", "a flush is written to its file, but not yet synced") \
    X(DISK_SYNCED, "disk.synced", "a flush is on disk, but not yet reported") \
    X(BLOCK_BEGIN, "journal.block.begin", "a block of records is built, but not yet written") \
    X(BLOCK_DURABLE, "journal.block.durable", \
      "a block is durable, but its waiters are not yet notified") \
    X(BLOCK_TOLD, "journal.block.told", "all waiters of a block have been notified") \
    X(FOOTER_BEGIN, "journal.footer.begin", "a segment is full; its footer is not written") \
    X(FOOTER_DURABLE, "journal.footer.durable", "a segment's footer is durable; the next segment has not begun") \
    X(HEADER_BEGIN, "journal.header.begin", "a segment's file exists; its header is not written") \
    X(HEADER_DURABLE, "journal.header.durable", \
      "a segment's header is durable; none of its blocks is written") \
    X(SPARE_RENAMED, "journal.spare.renamed", \
      "a spare file is renamed to the next segment; the directory is not synced") \
    X(SPARE_SYNCED, "journal.spare.synced", \
      "the next segment's file exists, and its name is durable") \
    X(FREE_BEGIN, "journal.free.begin", \
      "a segment holds no live data; the record that frees it is not written") \
    X(FREE_DURABLE, "journal.free.durable", \
      "the record that frees a segment is durable; its file is unchanged") \
    X(RECYCLE_DONE, "journal.recycle.done", "the file of a freed segment is renamed into the pool, or deleted") \
    X(CARRY_BEGIN, "journal.carry.begin", \
      "a segment's remaining live data is about to be copied forward") \
    X(CARRY_COPIED, "journal.carry.copied", \
      "a copied record is durable; readers still use the old location") \
    X(CARRY_SETTLED, "journal.carry.settled", "all copies from a segment are durable; it is not freed") \
    X(HOLES_NOTED, "journal.holes.noted", \
      "the list of a segment's dead ranges is durable; their space is not released") \
    X(HOLES_PUNCHED, "journal.holes.punched", \
      "a segment's dead ranges are released to the file system, but not synced") \
    X(INDEX_CREATED, "journal.index.created", "a segment's index file exists, but is not written") \
    X(INDEX_WRITTEN, "journal.index.written", \
      "a segment's index file is written, but not synced or used") \
    X(INDEX_DELETED, "journal.index.deleted", \
      "a freed segment's index file is deleted; the segment's file is unchanged") \
    X(PACK_WRITTEN, "journal.pack.written", \
      "a segment's packed copy is written under a temporary name, but not synced") \
    X(PACK_RENAMED, "journal.pack.renamed", \
      "a packed copy has replaced a segment's file; the directory is not synced") \
    X(POOL_WRITTEN, "journal.pool.written", "part of a spare file is prewritten, but not synced") \
    X(POOL_SYNCED, "journal.pool.synced", "part of a spare file is prewritten and synced") \
    X(RECOVER_READ, "journal.recover.read", "recovery has read the journal; it has not synced what it found") \
    X(RECOVER_SYNCED, "journal.recover.synced", "recovery has synced what it found; no new segment has begun") \
    X(RECOVER_BEGUN, "journal.recover.begun", \
      "recovery has begun a new segment; the groups' states are not yet delivered") \
    X(IDENTITY_WRITTEN, "identity.written", \
      "the new identity file is written under a temporary name, but not synced") \
    X(IDENTITY_SYNCED, "identity.synced", "the new identity file is synced, but not renamed") \
    X(IDENTITY_RENAMED, "identity.renamed", \
      "the new identity file has replaced the old one; the directory is not synced") \
    X(IDENTITY_SAVED, "identity.saved", "the new identity file is durable") \
    X(VAULT_HALF, "vault.half", \
      "one copy of the vault's new content is durable; the other is old or missing") \
    X(KEYS_SYNCED, "keys.synced", "the new copy of the cluster's keys is synced, but not renamed") \
    X(KEYS_RENAMED, "keys.renamed", \
      "the new copy of the cluster's keys has replaced the old one; the directory is not synced") \
    X(FORMATION_SYNCED, "formation.synced", "the new formation file is synced, but not renamed") \
    X(FORMATION_RENAMED, "formation.renamed", \
      "the new formation file has replaced the old one; the directory is not synced") \
    X(FORMATION_SAVED, "formation.saved", "the new formation file is durable") \
    X(FORMATION_ACCEPTED, "formation.accepted", \
      "a proposed cluster is durably accepted; the proposer is not yet notified") \
    X(FORMATION_AGREED, "formation.agreed", \
      "the node has joined its cluster; the identity file is not yet updated") \
    X(RAFT_TERM, "raft.term", \
      "a new term is in the journal's next flush; no message of that term has been sent") \
    X(RAFT_VOTE, "raft.vote", \
      "a vote is in the journal's next flush; the candidate is not yet notified") \
    X(RAFT_ASK_VOTE, "raft.ask-vote", "a vote request is about to be sent") \
    X(RAFT_SEND_VOTE, "raft.send-vote", "the reply to a candidate is about to be sent") \
    X(RAFT_SEND_ENTRIES, "raft.send-entries", \
      "entries or a heartbeat are about to be sent to a follower") \
    X(RAFT_SEND_RESULT, "raft.send-result", \
      "a follower's result is about to be sent to the leader") \
    X(RAFT_SEND_INSTALL, "raft.send-install", \
      "a snapshot is about to be sent to a follower that is far behind") \
    X(RAFT_SEND_SEED, "raft.send-seed", \
      "batches are about to be sent to a replica that lacks them") \
    X(RAFT_SEND_HANDOVER, "raft.send-handover", \
      "the request to take over leadership is about to be sent") \
    X(LINK_SENT, "link.sent", \
      "a frame with messages for a peer has been passed to the operating system") \
    X(RAFT_APPEND, "raft.append.begin", \
      "libraft has requested an append; the entries are not yet in the journal") \
    X(RAFT_APPENDED, "raft.append.durable", "entries are durable; libraft is not yet notified") \
    X(RAFT_TRUNCATE, "raft.truncate", \
      "the truncation of an old leader's entries is in the journal's next flush") \
    X(RAFT_APPLY, "raft.apply.begin", "an entry is committed, but not applied") \
    X(RAFT_APPLIED, "raft.apply.done", "an entry is applied; the reply to the client is not sent") \
    X(RAFT_LEAD, "raft.lead.begin", "a replica has won an election; its first entry is not written") \
    X(RAFT_READY, "raft.lead.ready", "a leader's first entry is committed; it now accepts writes") \
    X(SNAPSHOT_BEGIN, "raft.snapshot.begin", "a snapshot of the state is taken; it is not written") \
    X(SNAPSHOT_DURABLE, "raft.snapshot.durable", \
      "a snapshot is durable; the log before it is not yet truncated") \
    X(INSTALL_BEGIN, "raft.install.begin", \
      "a snapshot has arrived from the leader, but is not written") \
    X(INSTALL_BATCH, "raft.install.batch", \
      "one batch of a snapshot is durable here; others may be missing") \
    X(INSTALL_SEEDED, "raft.install.seeded", "all batches of a snapshot are durable here; the snapshot is not written") \
    X(INSTALL_DURABLE, "raft.install.durable", \
      "the leader's snapshot is durable here, but not applied") \
    X(GROUP_CREATED, "raft.group.created", \
      "a new replica's first records are durable; it has not started yet") \
    X(GROUP_REMOVE, "raft.group.remove", "a replica is closed; its removal is not in the journal") \
    X(GROUP_REMOVED, "raft.group.removed", \
      "the removal of a replica is durable; its data is not yet deleted") \
    X(CHANGE_BEGIN, "raft.change.begin", "a membership change is about to be proposed") \
    X(CHANGE_DONE, "raft.change.done", \
      "a membership change is committed; the controller is not yet notified") \
    X(HANDOVER_BEGIN, "raft.handover.begin", \
      "a leader is about to transfer leadership; it no longer accepts writes") \
    X(TRIM_BEGIN, "raft.trim.begin", "records have expired; the new trim point is not written") \
    X(TRIM_DURABLE, "raft.trim.durable", \
      "the new trim point is durable; the segments are not yet freed") \
    X(PUT_PROPOSED, "shard.put.proposed", "a client's batch is proposed") \
    X(PUT_COMMITTED, "shard.put.committed", \
      "a client's batch is committed and applied; the reply is not sent") \
    X(SHARD_OPEN, "shard.open.propose", "a new shard is about to record its identity") \
    X(SHARD_OPENED, "shard.open.applied", \
      "a shard is open on this replica; the controller is not yet notified") \
    X(SHARD_CLOSE, "shard.close.propose", "a parent shard is about to record its end") \
    X(SHARD_CLOSED, "shard.close.applied", \
      "a parent shard is closed on this replica; this is not yet reported") \
    X(SHARD_SETTINGS, "shard.settings.propose", \
      "a shard is about to record its stream's new settings") \
    X(SHARD_SETTINGS_DONE, "shard.settings.applied", \
      "a stream's new settings are in effect on this replica") \
    X(SHARD_TRIM, "shard.trim.propose", "a shard is about to record which records have expired") \
    X(SHARD_TRIMMED, "shard.trim.applied", \
      "expired records are no longer readable on this replica") \
    X(MAP_NEW, "controller.map", \
      "the controller's state has changed; this node's shards are not yet notified") \
    X(NODE_PROPOSE, "controller.node.propose", \
      "a node's arrival, new incarnation or state is about to be proposed") \
    X(NODE_COMMITTED, "controller.node.committed", \
      "a node's arrival, new incarnation or state is committed, but not yet acted on") \
    X(STREAM_CREATE, "controller.create.propose", "a new stream is about to be proposed") \
    X(STREAM_CREATED, "controller.create.committed", \
      "a new stream is committed; none of its shards exists yet") \
    X(STREAM_UPDATE, "controller.update.propose", "a stream's new settings are about to be proposed") \
    X(STREAM_UPDATED, "controller.update.committed", "a stream's new settings are committed; its shards do not have them") \
    X(STREAM_DELETE, "controller.delete.propose", \
      "the deletion of a stream is about to be proposed") \
    X(STREAM_DELETED, "controller.delete.committed", \
      "the deletion of a stream is committed; its shards still exist") \
    X(KEYS_ROOT, "controller.root.propose", \
      "a root key, or a node's share of it, is about to be proposed") \
    X(KEYS_ROOTED, "controller.root.committed", \
      "a root key, or a share of it, is committed; no node has opened it") \
    X(KEYS_CHANGE, "controller.key.propose", \
      "a new key, new key material or another key change is about to be proposed") \
    X(KEYS_CHANGED, "controller.key.committed", "a key change is committed, but not yet acted on") \
    X(STREAM_KEY, "controller.encrypt.propose", \
      "a stream's new key, or its confirmation by all nodes, is about to be proposed") \
    X(STREAM_KEYED, "controller.encrypt.committed", \
      "a stream's new key, or its confirmation by all nodes, is committed") \
    X(REPLICA_PROPOSE, "controller.replica.propose", "a step of a replica's move or replacement is about to be proposed") \
    X(REPLICA_COMMITTED, "controller.replica.committed", "a step of a replica's move or replacement is committed") \
    X(RESHARD_BEGIN, "reshard.begin.propose", "a split or merge is about to be proposed") \
    X(RESHARD_BEGUN, "reshard.begin.committed", "a split or merge has begun; its children are not created") \
    X(RESHARD_DECIDE, "reshard.decide.propose", \
      "the child shards exist; their takeover of the key range is about to be proposed") \
    X(RESHARD_DECIDED, "reshard.decide.committed", "a split or merge is decided; no parent has closed") \
    X(RESHARD_END, "reshard.ended.propose", \
      "a parent has closed; this is not yet in the controller's log") \
    X(RESHARD_ENDED, "reshard.ended.committed", "a parent's end is committed; its children have not opened") \
    X(RESHARD_OPEN, "reshard.opened.propose", \
      "a child has opened; this is not yet in the controller's log") \
    X(RESHARD_OPENED, "reshard.opened.committed", "a child's opening is committed") \
    X(RESHARD_GONE, "reshard.gone.propose", \
      "a closed parent has no records left; this is not yet in the controller's log") \
    X(RESHARD_VANISHED, "reshard.gone.committed", \
      "a closed parent is removed from the controller's state; its replicas still exist")

enum env_point {
#define X(id, name, text) POINT_##id,
    ENV_POINTS(X)
#undef X
    POINTS
};

const char *env_point_name(enum env_point p);
const char *env_point_text(enum env_point p);
/* "NAME" or "NAME:N" with N >= 1, the passage that counts (1 unless told). False: no such point, or no number. */
bool env_point_parse(const char *text, enum env_point *p, uint64_t *passage);

#ifdef __cplusplus
}
#endif
#endif
