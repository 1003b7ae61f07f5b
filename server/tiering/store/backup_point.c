/* backup_point.c: see backup_point.h. */
#include "server/tiering/store/backup_point.h"

#include <inttypes.h>
#include <stdio.h>
#include <zstd.h>

#include "proto/error.h"
#include "proto/util/str.h"
#include "server/state/restore/point_snapshot.h"
#include "server/tiering/store/store_claim.h"

enum { POINT_VERSION = 1, COMPRESSION_LEVEL = 3, KIND_CONSISTENT = 128 };

static const uint8_t MAGIC[] = {'S', 'L', 'C', 'P', 'O', 'I', 'N', 'T'};

/* ---- names ---- */

void backup_point_format(const struct backup_point *p, char out[OBJECT_NAME_MAX])
{
    snprintf(out, OBJECT_NAME_MAX,
             STORE_POINTS "%08" PRIx32 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64
                          "-%08" PRIx32 "-%02x",
             p->name.owner, p->name.round, p->name.term, p->name.attempt, p->time_ms,
             p->duration_ms,
             (unsigned)p->reason * 2 + p->complete + (p->consistent ? KIND_CONSISTENT : 0));
}

bool backup_point_parse(const char *name, struct backup_point *out)
{
    const char *p = name;
    uint64_t duration_ms = 0, kind = 0;
    *out = (struct backup_point){0};
    bool ok = str_skip_prefix(&p, STORE_POINTS) && backup_state_name_read(&p, &out->name) &&
              str_skip_prefix(&p, "-") && store_parse_hex(&p, 16, &out->time_ms) &&
              str_skip_prefix(&p, "-") && store_parse_hex(&p, 8, &duration_ms) &&
              str_skip_prefix(&p, "-") && store_parse_hex(&p, 2, &kind) && *p == '\0';
    out->duration_ms = (uint32_t)duration_ms;
    out->complete = kind % 2 == 1;
    out->consistent = kind >= KIND_CONSISTENT;
    out->reason = (enum backup_reason)(kind % KIND_CONSISTENT / 2);
    return ok;
}

void backup_point_describe(const struct backup_point *p, Sluice__RestorePoint *out)
{
    static const char *const reasons[] = {[BACKUP_SCHEDULED] = "",
                                          [BACKUP_MANUAL] = "requested",
                                          [BACKUP_BEFORE_DELETE] = "before a deletion",
                                          [BACKUP_BEFORE_TRIM] = "before a trim",
                                          [BACKUP_BEFORE_RETENTION] = "before a shorter retention",
                                          [BACKUP_BEFORE_RESET] = "before a reset",
                                          [BACKUP_BEFORE_RESTORE] = "before a restore",
                                          [BACKUP_HANDOVER] = "for a handover"};
    sluice__restore_point__init(out);
    out->time_ms = p->time_ms;
    out->owner = p->name.owner;
    out->round = p->name.round;
    out->complete = p->complete;
    out->consistent = p->consistent;
    out->reason =
        (char *)(uintptr_t)(p->reason < ARRAY_LEN(reasons) ? reasons[p->reason] : "other");
    out->bytes = p->bytes;
}

/* ---- writing ---- */

static void encode_body(const struct controller_machine *machine,
                        const struct backup_catalog *catalog, struct out_buffer *out)
{
    size_t start = backup_begin_sized(out);
    point_snapshot_encode_public(machine, out);
    backup_end_sized(out, start);
    start = backup_begin_sized(out);
    backup_table_pack(&catalog->table, out);
    backup_end_sized(out, start);
    backup_catalog_encode_deleted(catalog, out);
    for (size_t i = 0; i < catalog->n_holds; i++) {
        out_bytes(out, catalog->holds[i].stream_id, sizeof catalog->holds[i].stream_id);
        out_u64(out, catalog->holds[i].round);
        out_u64(out, catalog->holds[i].last_ms);
    }
}

static int append_compressed(struct out_buffer *out, const struct out_buffer *body)
{
    if (body->len > OBJECT_BYTES_MAX) {
        return SLUICE_E_TOO_LARGE;
    }
    size_t room = ZSTD_compressBound(body->len);
    size_t len =
        ZSTD_compress(out_reserve(out, room), room, body->data, body->len, COMPRESSION_LEVEL);
    out->len += ZSTD_isError(len) ? 0 : len;
    return ZSTD_isError(len) ? SLUICE_E_MEMORY : SLUICE_E_OK;
}

int backup_point_encode(const char *name, const struct controller_machine *machine,
                        const struct backup_catalog *catalog, uint64_t keys_version,
                        const struct keyring *ring, struct env *env, struct out_buffer *out)
{
    const struct cluster_key *own = keyring_keys(ring)->own;
    struct out_buffer content = {0}, body = {0};
    out_u8(&content, POINT_VERSION);
    out_u64(&content, keys_version);
    out_u64(&content, catalog->recovery_ms);
    size_t start = backup_begin_sized(&content);
    point_snapshot_encode_private(machine, &content);
    backup_end_sized(&content, start);
    encode_body(machine, catalog, &body);
    int code = own != NULL ? append_compressed(&content, &body) : SLUICE_E_KEY_UNAVAILABLE;
    *out = (struct out_buffer){0};
    if (code == SLUICE_E_OK) {
        out_bytes(out, MAGIC, sizeof MAGIC);
        code = keyring_encrypt_long(ring, env, own->id, crypt_text(name),
                                    (struct crypt_bytes){content.data, content.len},
                                    out_room(out, content.len + KEYRING_BLOB));
    }
    if (code != SLUICE_E_OK) {
        out_free(out);
    }
    out_free(&body);
    out_free(&content);
    return code;
}

/* ---- reading ---- */

const char *backup_point_decode_body(struct crypt_bytes private_snapshot, struct crypt_bytes body,
                                     struct backup_point_content *out)
{
    struct cursor c = {.p = body.p, .left = body.n};
    *out = (struct backup_point_content){0};
    struct crypt_bytes snapshot = backup_take_sized(&c);
    struct crypt_bytes entries = backup_take_sized(&c);
    c.bad = c.bad || !backup_table_unpack(&out->catalog.table, entries.p, entries.n);
    int code =
        c.bad ? SLUICE_E_INVALID : point_snapshot_decode(&out->machine, private_snapshot, snapshot);
    backup_catalog_decode_deleted(&out->catalog, &c);
    while (c.left > 0 && !c.bad) {
        struct backup_hold hold;
        cursor_bytes(&c, hold.stream_id, sizeof hold.stream_id);
        hold.round = cursor_u64(&c);
        hold.last_ms = cursor_u64(&c);
        backup_catalog_add_hold(&out->catalog, &hold);
    }
    if (code != SLUICE_E_OK || c.bad) {
        controller_machine_free(out->machine);
        out->machine = NULL;
        backup_catalog_deinit(&out->catalog);
        return code == SLUICE_E_VERSION ? BACKUP_TOO_NEW : BACKUP_DAMAGED;
    }
    backup_table_sort(&out->catalog.table);
    return NULL;
}

const char *backup_point_decode_content(const uint8_t *data, size_t len,
                                        struct backup_point_content *out)
{
    struct cursor c = {.p = data, .left = len};
    if (cursor_u8(&c) > POINT_VERSION) {
        return BACKUP_TOO_NEW;
    }
    uint64_t keys_version = cursor_u64(&c), recovery_ms = cursor_u64(&c);
    struct crypt_bytes private_snapshot = backup_take_sized(&c);
    /* The values for an error and for an unknown size are above the limit. */
    unsigned long long size = c.bad ? UINT64_MAX : ZSTD_getFrameContentSize(c.p, c.left);
    if (size > OBJECT_BYTES_MAX) {
        return BACKUP_DAMAGED;
    }
    uint8_t *body = xmalloc(size + 1);
    const char *err =
        ZSTD_decompress(body, size, c.p, c.left) == size
            ? backup_point_decode_body(private_snapshot, (struct crypt_bytes){body, size}, out)
            : BACKUP_DAMAGED;
    free(body);
    out->keys_version = keys_version;
    out->catalog.recovery_ms = recovery_ms;
    return err;
}

const char *backup_point_decode(const struct object_request *object, const struct keyring *ring,
                                struct backup_point_content *out)
{
    if (object->len <= sizeof MAGIC + KEYRING_BLOB ||
        memcmp(object->data, MAGIC, sizeof MAGIC) != 0) {
        return BACKUP_DAMAGED;
    }
    const struct crypt_bytes blob = {object->data + sizeof MAGIC, object->len - sizeof MAGIC};
    uint8_t *content = xmalloc(blob.n);
    int code = keyring_decrypt_long(ring, crypt_text(object->name), blob, content);
    const char *err = code == SLUICE_E_CORRUPT ? BACKUP_DAMAGED
                      : code != SLUICE_E_OK
                          ? "it is damaged, or its key is not available"
                          : backup_point_decode_content(content, blob.n - KEYRING_BLOB, out);
    free(content);
    return err;
}
