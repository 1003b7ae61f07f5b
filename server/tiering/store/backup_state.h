/* backup_state.h: a state object, the root of the continuous backup. It has the controller's state
 * and locates the newest section of every shard. No I/O.
 *
 *   state/OWNER-ROUND-TERM-ATTEMPT     8, 16, 16 and 16 hexadecimal digits; the highest is newest
 *   tails/ROUND-NONCE                  16 hexadecimal digits each
 *
 *   object  = "SLCSTATE" | u32 version = 1 | scrypt parameters | box of the root key
 *             | content key encrypted with the root | the same with the cluster's own key
 *             | AES-256-GCM of the content, which authenticates the name and all bytes before it
 *   content = u64 recovery_ms | u8 salvaged | u32 length | controller's snapshot
 *             | u32 length | entries (backup_entry.h)
 *             | u32 n | n * (u64 deleted_ms | u32 length | stream)
 *
 * From feature level 15 on, rounds write restore points (backup_point.h), and states only provide
 * the keys. ATTEMPT is then a 1 bit, 31 random bits, and the CRC-32C of all that precedes the
 * encrypted content. A reader can thus choose an intact copy before it has any key. */
#ifndef SLUICE_BACKUP_STATE_H
#define SLUICE_BACKUP_STATE_H

#include "proto/backup_key.h"
#include "server/keys/keyring.h"
#include "server/state/restore/backup_entry.h"
#include "server/state/controller_machine.h"
#include "server/tiering/store/object_store.h"

#define STORE_STATES "state/"
#define STORE_TAILS "tails/"

enum { BACKUP_DELETED_MAX = 4096 };

/* A section refers to no tail that is more rounds older. */
static inline uint64_t backup_chain_rounds(unsigned level)
{
    return level >= FEATURE_LEVEL_POINTS ? 300 : 60;
}

#define BACKUP_DAMAGED "the object is damaged"
#define BACKUP_TOO_NEW "the backup was written by a newer version"
#define BACKUP_OTHER_ROOT \
    "its root key is not the given one: the backup has just changed, or is damaged"

struct backup_state_name {
    uint32_t owner;
    uint64_t round, term, attempt;
};
void backup_state_name_format(const struct backup_state_name *n, char out[OBJECT_NAME_MAX]);
bool backup_state_name_parse(const char *name, struct backup_state_name *out);
/* Reads OWNER-ROUND-TERM-ATTEMPT and advances `*p`. */
bool backup_state_name_read(const char **p, struct backup_state_name *out);
void tail_name_format(const struct tail_place *p, char out[OBJECT_NAME_MAX]);
bool tail_name_parse(const char *name, uint64_t *round);

/* A deleted stream that can still be restored. */
struct deleted_stream {
    uint64_t deleted_ms;
    struct map_stream *stream;
};

/* Objects that some restore points need although a catalog between them does not show it. */
struct backup_hold {
    uint8_t stream_id[16]; /* whose extents */
    uint64_t round;        /* and the tails that sections up to this round refer to; 0: none */
    uint64_t last_ms;      /* no later point needs them */
};

/* The content except for the controller's state. A zeroed struct is empty. */
struct backup_catalog {
    uint64_t recovery_ms; /* the backup has everything that was acknowledged before; 0: unknown */
    bool salvaged;
    struct backup_table table;
    struct deleted_stream *deleted; /* oldest first */
    size_t n_deleted;
    struct backup_hold *holds; /* only restore points store them */
    size_t n_holds;
};
void backup_catalog_deinit(struct backup_catalog *c);
/* Adds a copy of the stream, and drops the oldest beyond BACKUP_DELETED_MAX. */
void backup_catalog_add_deleted(struct backup_catalog *c, const struct map_stream *s,
                                uint64_t deleted_ms);
void backup_catalog_add_hold(struct backup_catalog *c, const struct backup_hold *h);
/* The deleted streams, as the content has them. */
void backup_catalog_encode_deleted(const struct backup_catalog *c, struct out_buffer *out);
void backup_catalog_decode_deleted(struct backup_catalog *c, struct cursor *from);

/* Writes a `u32 length` field: call these before and after appending the bytes. */
size_t backup_begin_sized(struct out_buffer *out);
void backup_end_sized(struct out_buffer *out, size_t start);
struct crypt_bytes backup_take_sized(struct cursor *c);

struct backup_state_keys {
    const uint8_t *parameters, *public_key; /* backup_key.h */
    const uint8_t *root;                    /* of the machine's keys */
    const struct keyring *ring;
    struct env *env;
};
/* Builds the object. Returns 0, or a key error. */
int backup_state_encode(const char *name, const struct controller_machine *machine,
                        const struct backup_catalog *catalog, const struct backup_state_keys *keys,
                        struct out_buffer *out);
/* The same for a copy with a checksum, which it writes to name->attempt. */
int backup_state_encode_copy(struct backup_state_name *name,
                             const struct controller_machine *machine,
                             const struct backup_catalog *catalog,
                             const struct backup_state_keys *keys, struct out_buffer *out);
/* Returns false if the name of a GET's result has a checksum that the object does not match. */
bool backup_state_matches_name(const struct object_request *object);

/* The parts of an object that the holder of the passphrase needs. They point into it. */
struct backup_state_header {
    const uint8_t *parameters, *box;
};
/* These return NULL, or a static error message. */
const char *backup_state_read_header(const uint8_t *data, size_t len,
                                     struct backup_state_header *out);
/* Decrypts a GET's result with `root`, or else with `ring`. On success the caller frees *machine
 * and *catalog. */
const char *backup_state_decode(const struct object_request *object, const uint8_t *root,
                                const struct keyring *ring, struct controller_machine **machine,
                                struct backup_catalog *catalog);
/* The same for decrypted content. */
const char *backup_content_decode(const uint8_t *data, size_t len,
                                  struct controller_machine **machine,
                                  struct backup_catalog *catalog);

#endif
