/* link_codec.h: the records inside a FRAME_LINK frame. Pure functions.
 *
 *   frame: correlation id = how far the sender's journal may have acknowledged anything (rule F27), once for all records in it; 0: nothing yet
 *   payload of a frame = records, one after another
 *   record = u32 length (of all of it) | u8 type | u8 flags | u16 n_entries | u32 crc (CRC32C of the fixed part without crc, then of all that follows)
 *          | u32 reserved | u64 group | u64 from raft id | u64 to raft id | u64 term | u64 a | u64 b | u64 c | u64 d
 *          | n_entries x {u64 term, u32 length, u16 type, u16 reserved} | payload (entries' bytes, one after another; or the record's own)
 * Chunks of a larger record: type LINK_CHUNK: a = id of the whole, b = position, c = total length, payload = bytes; joined by the receiver, bounded by
 * LINK_RECORD_MAX. With d = LINK_CHANNEL_LARGE the limit is LINK_LARGE_RECORD_MAX. A connection has
 * at most one unfinished record per channel. */
#ifndef SLUICE_LINK_CODEC_H
#define SLUICE_LINK_CODEC_H

#include <stddef.h>
#include <stdint.h>
#include <stdbool.h>
#include <sys/uio.h>

#include "proto/feature_levels.h"

enum link_type {
    LINK_ALIVE = 1,          /* term = the sender's delay in ms (group_stall.h); d = wall clock ms;
                              * a = monotonic time in us; b = the last a received plus the time
                              * since then, or 0 (links_timing.h); c = LINK_COPY_STATES;
                              * payload: none, or where the sender reaches a third node: u32 node, u16 port, host. Peers of before ignore it */
    LINK_APPEND = 2,         /* term, a = prev_log_index, b = prev_log_term, c = leader_commit, at most the last entry sent; d = all of it (0 from older peers); entries */
    LINK_APPEND_RESULT = 3,  /* term, a = rejected, b = last_log_index; c = 1 + the first offset
                              * that an installing sender lacks, or 0. With LINK_QUIET, it only
                              * shows that the sender still follows. Older peers ignore both. */
    LINK_VOTE = 4,           /* term, a = candidate raft id, b = last_log_index, c = last_log_term, flags: LINK_DISRUPT, LINK_PREVOTE */
    LINK_VOTE_RESULT = 5,    /* term, flags: LINK_GRANTED, LINK_PREVOTE (the answer to a pre-vote), LINK_PREVOTE_KNOWN */
    LINK_INSTALL = 6,        /* term, a = last_index, b = last_term, c = conf_index, d = length of the configuration; payload: configuration, snapshot */
    LINK_TIMEOUT_NOW = 7,    /* term, a = last_log_index, b = last_log_term */
    LINK_READ_INDEX = 8,     /* term, a = round */
    LINK_READ_INDEX_RESULT = 9, /* term, a = round, flags: LINK_GRANTED */
    LINK_SEED = 10,          /* ask for committed batches: term = of the asker, a = from offset, b = to offset, c = bytes wished, d = request id */
    LINK_SEED_DATA = 11,     /* a = from offset, b = next offset, c = status (SLUICE_E_), d = request id; payload: whole batches */
    LINK_MEND = 12,          /* ask any replica, started or not, for a damaged entry: term, a = index, b = length << 32 | CRC-32C, c = first offset of a batch, d = request id; flags:
                              * LINK_SNAPSHOT: for its snapshot instead; payload: u64 index, u64 term of the asker's last entry. `to` is 0. Peers of before drop it */
    LINK_MEND_DATA = 13,     /* a = index, c = status, d = request id; payload: the entry's bytes, or (LINK_SNAPSHOT) a snapshot as in the journal (LINK_GRANTED: the asker's last entry is committed). SLUICE_E_NOT_FOUND: the sender's log
                              * never had it (LINK_GRANTED: another entry is committed there) */
    LINK_CHUNK = 14,         /* a part of a larger record, see above */
    LINK_BEAT = 15,          /* heartbeats of idle groups, from and to are nodes; payload: n x {u64 group, u64 term, u64 commit index}, ascending (group_beat.c) */
    LINK_BEAT_RESULT = 16,   /* those of a LINK_BEAT that the sender agrees with */
    /* How the sender reaches its peers; payload: n x {u16 node, u8 enum link_path}. Only for peers
     * of LINK_RELAY_FEATURE_LEVEL, because older ones close the link. */
    LINK_PATHS = 17
};
enum link_path {
    LINK_PATH_UNKNOWN,   /* not sent: the link has just changed */
    LINK_PATH_DOWN,
    LINK_PATH_RELAYED,
    LINK_PATH_DIRECT,
    LINK_PATH_DIRECT_OLD /* the peer's version cannot use relays */
};
/* Flag of LINK_APPEND: the receiver acknowledges commits late. Older peers ignore it. */
enum { LINK_LAGGING = 1 };
/* Flag of LINK_APPEND and LINK_APPEND_RESULT: no client waits for the record, so it may wait for
 * another frame, and its entries for another flush. */
enum { LINK_DEFERRED = 2 };
/* Flag of LINK_APPEND: the entries may wait briefly for a shared flush. Older peers ignore it. */
enum { LINK_PACED = 4 };
/* Flag of LINK_APPEND: the receiver has no vote, which its own log may be too short to show. Older
 * peers ignore it. */
enum { LINK_JOINING = 8 };
/* Flag of LINK_APPEND_RESULT: the sender accepts LINK_DEFERRED. Older peers ignore it. */
enum { LINK_NO_READERS = 1 };
/* Flags of LINK_ALIVE: the sender has such responses in its queue. Older peers ignore them. */
enum { LINK_SENDING_SEED = 64, LINK_SENDING_REPAIR = 128 };
enum { LINK_UNHEARD = 1 }; /* flag of LINK_ALIVE: the sender receives nothing from this peer */
/* Flags of LINK_ALIVE that describe the sender's node. Older peers know only the first. */
enum link_state {
    LINK_SLOW = 2,     /* its network is slow */
    LINK_UNFIT = 4,    /* it should not take over leaderships */
    LINK_STARTING = 8, /* it has just started, and some of its replicas are not current yet */
    LINK_EXPIRED = 16, /* its certificate has expired, so it may be unable to send reports */
    LINK_STATES = LINK_SLOW | LINK_UNFIT | LINK_STARTING | LINK_EXPIRED,
    /* These two are in the field c, which older peers ignore. */
    LINK_COMMITS_DELAYED = 32, /* its sources should send copies more slowly */
    LINK_AT_COPY_RATE = 64,    /* the setting copy-rate holds its copies back */
    LINK_COPY_STATES = LINK_COMMITS_DELAYED | LINK_AT_COPY_RATE
};
enum {
    LINK_DISRUPT = 1, LINK_PREVOTE = 2, LINK_GRANTED = 4, LINK_PREVOTE_KNOWN = 8,
    LINK_INSTALLING = 16, /* LINK_APPEND_RESULT: the sender is installing a snapshot */
    LINK_QUIET = 32,      /* LINK_APPEND without entries that only tells the commit index: no answer is wanted */
    LINK_SNAPSHOT = 64,   /* LINK_MEND, LINK_MEND_DATA: see there */
    LINK_FULL = 128       /* LINK_APPEND_RESULT: the sender's disk is nearly full. LINK_APPEND: the leader takes no more records, these are the last. Peers of before ignore it */
};
enum {
    LINK_HEADER_SIZE = 80,
    LINK_ENTRY_SIZE = 16,
    LINK_CHUNK_MAX = 64 << 10,
    LINK_POST_MAX = 8 << 10, /* payload of a record that links_post() copies */
    LINK_RECORD_MAX = (16 << 20),
    LINK_LARGE_RECORD_MAX = 1 << 30, /* the limit of a journal record, and so of a snapshot */
    LINK_ENTRIES_MAX = 4096
};
enum link_channel { LINK_CHANNEL_ORDERED, LINK_CHANNEL_LARGE, LINK_CHANNELS };

struct link_entry {
    uint64_t term;
    uint32_t len;
    uint16_t type;
    bool crc_known; /* the bytes' CRC32C is known: so they need not be gone through again for each peer, nor when they are stored */
    uint32_t crc;
};

struct link_message {
    enum link_type type;
    uint8_t flags;
    uint64_t group, from, to; /* raft ids; group 0 for records of the node itself (LINK_ALIVE, LINK_BEAT), which name nodes */
    uint64_t term, a, b, c, d;
    const struct link_entry *entries; /* decode: points into memory owned by the decoder, valid during the call */
    uint32_t n_entries;
    const void *payload;
    uint32_t payload_len;
    void *payload_owned;      /* decode: set if the payload is malloc'ed memory of its own that the receiver may take (set to NULL when taken) */
};

/* Bytes of the encoded record without its payload. */
size_t link_record_size(const struct link_message *m);
/* Writes the record's header and entry table (not the payload) to out; the crc covers the payload parts too. Where the
 * parts are the entries, one each, checksums that are known are used. */
void link_record_encode(const struct link_message *m, const struct iovec *parts, unsigned n_parts, void *out);
/* Decodes the record at data. Returns its length (> 0), 0 if n is too short, < 0: -(SLUICE_E_PROTOCOL or _TOO_LARGE or _CORRUPT). The payload points into data;
 * entries are written to `table` (room for LINK_ENTRIES_MAX). All lengths are checked: entries' lengths sum up to the payload. */
long link_record_decode(struct link_message *m, const void *data, size_t n, struct link_entry *table);

#endif
