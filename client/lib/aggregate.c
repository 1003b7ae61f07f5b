/* Aggregates are encoded and decoded without protobuf-c: the message has only three fields, and
 * this lets user records be read in place, without copying. */
#include "client/lib/aggregate.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/md5.h"
#include "proto/util/hash_bytes.h"

static const uint8_t magic[4] = {0xf3, 0x89, 0x9a, 0xc2};
enum { DIGEST = 16, DECIMAL_MAX = 39, VARINT_MAX = 10 };
enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };
enum { KEY_TABLE = 1, HASH_TABLE = 2, RECORDS = 3 };
enum { KEY_INDEX = 1, HASH_INDEX = 2, DATA = 3, TAGS = 4 };

/* ---- fields of a message ---- */

struct wire_field {
    uint32_t number, wire;
    uint64_t value;      /* set for WIRE_VARINT */
    const uint8_t *data; /* set for WIRE_BYTES */
    size_t len;
};
struct protobuf_cursor {
    const uint8_t *p, *end;
};

static bool varint_read(struct protobuf_cursor *c, uint64_t *out)
{
    uint64_t value = 0;
    for (unsigned shift = 0; c->p < c->end && shift < 64; shift += 7) {
        uint8_t byte = *c->p++;
        if (shift == 63 && byte > 1) {
            return false;
        }
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            *out = value;
            return true;
        }
    }
    return false;
}

static bool skip_bytes(struct protobuf_cursor *c, uint64_t n)
{
    if (n > (uint64_t)(c->end - c->p)) {
        return false;
    }
    c->p += n;
    return true;
}

/* Reads the next protobuf field into *f. Returns 1 on success, 0 at the end of the message, or -1
 * if it is malformed. */
static int field_next(struct protobuf_cursor *c, struct wire_field *f)
{
    uint64_t tag;
    if (c->p == c->end) {
        return 0;
    }
    if (!varint_read(c, &tag) || tag > UINT32_MAX || tag >> 3 == 0) {
        return -1;
    }
    *f = (struct wire_field){.number = (uint32_t)tag >> 3, .wire = tag & 7};
    switch (f->wire) {
    case WIRE_VARINT:
        return varint_read(c, &f->value) ? 1 : -1;
    case WIRE_FIXED64:
        return skip_bytes(c, 8) ? 1 : -1;
    case WIRE_FIXED32:
        return skip_bytes(c, 4) ? 1 : -1;
    case WIRE_BYTES:
        if (!varint_read(c, &f->value)) {
            return -1;
        }
        f->data = c->p;
        f->len = (size_t)f->value;
        return skip_bytes(c, f->value) ? 1 : -1;
    default: /* protobuf groups, which no producer writes */
        return -1;
    }
}

static bool field_is(const struct wire_field *f, uint32_t number, uint32_t wire)
{
    return f->number == number && f->wire == wire;
}

/* ---- reading ---- */

/* Grows the array, if needed, to hold one more element. Returns the possibly moved array. */
static void *grow_array(void *array, size_t n, size_t *cap, size_t size)
{
    if (n < *cap) {
        return array;
    }
    *cap = *cap > 0 ? 2 * *cap : 16;
    return xrealloc(array, *cap * size);
}

static bool add_hash(struct aggregate_reader *r, const struct wire_field *f)
{
    char text[DECIMAL_MAX + 1] = "";
    if (f->len > DECIMAL_MAX || memchr(f->data, '\0', f->len) != NULL) {
        return false;
    }
    memcpy(text, f->data, f->len);
    r->hashes = grow_array(r->hashes, r->n_hashes, &r->hashes_cap, sizeof *r->hashes);
    return hash_from_decimal(text, &r->hashes[r->n_hashes++]);
}

/* Indexes both key tables and counts the user records. Returns false if the message is
 * malformed. */
static bool read_tables(struct aggregate_reader *r)
{
    struct protobuf_cursor c = {r->message, r->end};
    struct wire_field f;
    int more;
    while ((more = field_next(&c, &f)) == 1) {
        if (field_is(&f, KEY_TABLE, WIRE_BYTES)) {
            r->keys = grow_array(r->keys, r->n_keys, &r->keys_cap, sizeof *r->keys);
            r->keys[r->n_keys++] =
                (struct aggregate_key){(uint32_t)(f.data - r->message), (uint32_t)f.len};
        } else if (field_is(&f, HASH_TABLE, WIRE_BYTES)) {
            if (!add_hash(r, &f)) {
                return false;
            }
        } else if (field_is(&f, RECORDS, WIRE_BYTES)) {
            r->n++;
        }
    }
    return more == 0;
}

static bool tag_valid(const struct wire_field *tag)
{
    struct protobuf_cursor c = {tag->data, tag->data + tag->len};
    struct wire_field f;
    bool key = false;
    int more;
    while ((more = field_next(&c, &f)) == 1) {
        key = key || field_is(&f, 1, WIRE_BYTES);
    }
    return more == 0 && key;
}

static bool read_record(const struct aggregate_reader *r, const struct wire_field *record,
                        struct batch_record *out)
{
    struct protobuf_cursor c = {record->data, record->data + record->len};
    struct wire_field f;
    const struct aggregate_key *key = NULL;
    const struct hash128 *hash = NULL;
    const uint8_t *data = NULL;
    size_t len = 0;
    int more;
    while ((more = field_next(&c, &f)) == 1) {
        if (field_is(&f, KEY_INDEX, WIRE_VARINT)) {
            if (f.value >= r->n_keys) {
                return false;
            }
            key = &r->keys[f.value];
        } else if (field_is(&f, HASH_INDEX, WIRE_VARINT)) {
            if (f.value >= r->n_hashes) {
                return false;
            }
            hash = &r->hashes[f.value];
        } else if (field_is(&f, DATA, WIRE_BYTES)) {
            data = f.data;
            len = f.len;
        } else if (field_is(&f, TAGS, WIRE_BYTES) && !tag_valid(&f)) {
            return false;
        }
    }
    if (more < 0 || key == NULL || data == NULL) {
        return false;
    }
    out->key = r->message + key->pos;
    out->key_len = key->len;
    out->data = data;
    out->data_len = (uint32_t)len;
    out->has_hash = hash != NULL;
    out->hash = hash != NULL ? *hash : (struct hash128){{0}};
    return true;
}

bool aggregate_next(struct aggregate_reader *r, struct batch_record *out)
{
    struct protobuf_cursor c = {r->p, r->end};
    struct wire_field f;
    while (r->next < r->n && field_next(&c, &f) == 1) {
        r->p = c.p;
        if (field_is(&f, RECORDS, WIRE_BYTES)) {
            r->next++;
            return read_record(r, &f, out);
        }
    }
    return false;
}

bool aggregate_open(struct aggregate_reader *r, const void *data, size_t len)
{
    const uint8_t *bytes = data;
    uint8_t digest[DIGEST];
    r->n = r->next = 0;
    r->n_keys = r->n_hashes = 0;
    if (len <= sizeof magic + DIGEST || len > UINT32_MAX ||
        memcmp(bytes, magic, sizeof magic) != 0) {
        return false;
    }
    r->message = r->p = bytes + sizeof magic;
    r->end = bytes + len - DIGEST;
    md5(r->message, (size_t)(r->end - r->message), digest);
    bool valid = memcmp(digest, r->end, DIGEST) == 0 && read_tables(r) && r->n > 0;
    struct batch_record record;
    while (valid && r->next < r->n) {
        valid = aggregate_next(r, &record);
    }
    r->p = r->message;
    r->next = 0;
    r->n = valid ? r->n : 0;
    return valid;
}

void aggregate_reader_deinit(struct aggregate_reader *r)
{
    free(r->keys);
    free(r->hashes);
    *r = (struct aggregate_reader){0};
}

/* ---- building ---- */

static size_t varint_size(uint64_t value)
{
    size_t n = 1;
    while (value >= 0x80) {
        value >>= 7;
        n++;
    }
    return n;
}

static uint8_t *varint_write(uint8_t *p, uint64_t value)
{
    while (value >= 0x80) {
        *p++ = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    *p++ = (uint8_t)value;
    return p;
}

static uint8_t *tag_write(uint8_t *p, uint32_t number, uint32_t wire)
{
    *p++ = (uint8_t)(number << 3 | wire);
    return p;
}

static uint8_t *bytes_write(uint8_t *p, uint32_t number, const void *data, size_t len)
{
    p = varint_write(tag_write(p, number, WIRE_BYTES), len);
    if (len > 0) {
        memcpy(p, data, len);
    }
    return p + len;
}

static bool reserve_buffer(uint8_t **buffer, size_t *cap, size_t n)
{
    if (n <= *cap) {
        return true;
    }
    size_t wanted = max_u64(2 * *cap, max_u64(n, 1024));
    uint8_t *more = realloc(*buffer, wanted);
    if (more == NULL) {
        return false;
    }
    *buffer = more;
    *cap = wanted;
    return true;
}

/* Reserves space for one more entry of `len` bytes. Returns false if out of memory. */
static bool table_reserve(struct aggregate_table *t, size_t len)
{
    return reserve_buffer(&t->text, &t->cap, t->len + 1 + VARINT_MAX + len) &&
           id_table_reserve(&t->by_hash, t->n + 1);
}

/* Returns the index of a key in the table, adding the key if it is new. table_reserve() must have
 * been called. */
static uint32_t table_index(struct aggregate_table *t, uint32_t field, const void *text, size_t len)
{
    uint8_t *entry = t->text + t->len;
    size_t size = (size_t)(bytes_write(entry, field, text, len) - entry);
    uint64_t hash = hash_bytes(text, len), known = (uintptr_t)id_table_get(&t->by_hash, hash);
    /* One comparison suffices: keys that collide are stored again, which the format allows. */
    if (known != 0 && memcmp(t->text + (uint32_t)known - 1, entry, size) == 0) {
        return (uint32_t)(known >> 32);
    }
    id_table_put(&t->by_hash, hash, (void *)(uintptr_t)((uint64_t)t->n << 32 | (t->len + 1)));
    t->len += size;
    return t->n++;
}

void aggregate_builder_init(struct aggregate_builder *b)
{
    *b = (struct aggregate_builder){0};
}

void aggregate_builder_deinit(struct aggregate_builder *b)
{
    free(b->keys.text);
    id_table_deinit(&b->keys.by_hash);
    free(b->hashes.text);
    id_table_deinit(&b->hashes.by_hash);
    free(b->records);
    aggregate_builder_init(b);
}

static void table_reset(struct aggregate_table *t)
{
    id_table_clear(&t->by_hash);
    t->n = 0;
    t->len = 0;
}

void aggregate_builder_reset(struct aggregate_builder *b)
{
    table_reset(&b->keys);
    table_reset(&b->hashes);
    b->n = 0;
    b->len = 0;
}

size_t aggregate_record_size(const struct batch_record *r)
{
    enum { INDEX_MAX = 1 + 5, LENGTH_MAX = 1 + 5 };
    return LENGTH_MAX + r->key_len + (r->has_hash ? LENGTH_MAX + DECIMAL_MAX + INDEX_MAX : 0) +
           LENGTH_MAX + INDEX_MAX + LENGTH_MAX + r->data_len;
}

int aggregate_builder_add(struct aggregate_builder *b, const struct batch_record *r)
{
    sluice_assert(r->key_len > 0);
    if (!table_reserve(&b->keys, r->key_len) ||
        (r->has_hash && !table_reserve(&b->hashes, DECIMAL_MAX)) ||
        !reserve_buffer(&b->records, &b->cap, b->len + aggregate_record_size(r))) {
        return SLUICE_E_MEMORY;
    }
    uint32_t key = table_index(&b->keys, KEY_TABLE, r->key, r->key_len), hash = 0;
    size_t len = 1 + varint_size(key) + 1 + varint_size(r->data_len) + r->data_len;
    if (r->has_hash) {
        char text[DECIMAL_MAX + 1];
        hash_to_decimal(&r->hash, text);
        hash = table_index(&b->hashes, HASH_TABLE, text, strlen(text));
        len += 1 + varint_size(hash);
    }
    uint8_t *p = varint_write(tag_write(b->records + b->len, RECORDS, WIRE_BYTES), len);
    p = varint_write(tag_write(p, KEY_INDEX, WIRE_VARINT), key);
    if (r->has_hash) {
        p = varint_write(tag_write(p, HASH_INDEX, WIRE_VARINT), hash);
    }
    p = bytes_write(p, DATA, r->data, r->data_len);
    b->len = (size_t)(p - b->records);
    b->last = *r;
    b->n++;
    return 0;
}

bool aggregate_builder_only(const struct aggregate_builder *b, struct batch_record *out)
{
    if (b->n != 1) {
        return false;
    }
    *out = b->last;
    out->key = b->keys.text + b->keys.len - out->key_len;
    out->data = b->records + b->len - out->data_len;
    return true;
}

size_t aggregate_builder_size(const struct aggregate_builder *b)
{
    return sizeof magic + b->keys.len + b->hashes.len + b->len + DIGEST;
}

static uint8_t *append_bytes(uint8_t *p, const void *data, size_t len)
{
    if (len > 0) {
        memcpy(p, data, len);
    }
    return p + len;
}

void aggregate_builder_write(const struct aggregate_builder *b, void *out)
{
    uint8_t *message = append_bytes(out, magic, sizeof magic), *p = message;
    p = append_bytes(p, b->keys.text, b->keys.len);
    p = append_bytes(p, b->hashes.text, b->hashes.len);
    p = append_bytes(p, b->records, b->len);
    md5(message, (size_t)(p - message), p);
}
