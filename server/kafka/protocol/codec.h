/* Decodes and encodes the messages of messages.h. Pure: no clock and no I/O. */
#ifndef SLUICE_KAFKA_CODEC_H
#define SLUICE_KAFKA_CODEC_H

#include "proto/util/arena.h"
#include "proto/util/cursor.h"
#include "server/kafka/protocol/errors.h"
#include "server/kafka/protocol/messages.h"

enum {
    KAFKA_ELEMENTS_MAX = 1 << 17, /* in all arrays of a decoded message together */
    /* A message of n bytes may decode to KAFKA_DECODED_BASE + KAFKA_DECODED_FACTOR * n bytes. */
    KAFKA_DECODED_BASE = 16 << 10,
    KAFKA_DECODED_FACTOR = 16,
    KAFKA_ENCODED_MAX = 64 << 20, /* bytes that the encoder copies for one message */
    KAFKA_SPLICE_MIN = 4096 /* the smallest bytes field that is worth sending without a copy */
};

/* `struct kafka_NAME` is described by `kafka_NAME_type`. */
#define X(tag) extern const struct kafka_type tag##_type;
KAFKA_STRUCTS(X)
#undef X

/* The description of the struct that p points to, or NULL if it points to anything else. */
#define KAFKA_TYPE_CASE(tag) struct tag * : &tag##_type, const struct tag * : &tag##_type,
#define KAFKA_TYPE_OF(p) _Generic((p), KAFKA_STRUCTS(KAFKA_TYPE_CASE) default : NULL)

enum kafka_api_key {
#define X(NAME, name, title, key, min, max) KAFKA_API_##NAME = (key),
    KAFKA_APIS(X)
#undef X
};

/* Dense numbers of the request types, for arrays. */
enum kafka_api_index {
#define X(NAME, name, title, key, min, max) KAFKA_INDEX_##NAME,
    KAFKA_APIS(X)
#undef X
        KAFKA_API_COUNT
};

struct kafka_api {
    const char *name; /* "ListOffsets" */
    int16_t key, min_version, max_version;
    const struct kafka_type *request, *response;
};

extern const struct kafka_api kafka_apis[KAFKA_API_COUNT];
/* Returns NULL if the key is unknown. */
const struct kafka_api *kafka_api_find(int key);

/* Sets every field to the specification's default. */
void kafka_init(const struct kafka_type *type, void *message);
/* Allocates n elements with their defaults, or zeroed if `type` is NULL. Like xmalloc(), it never
 * returns NULL, so the arena's own limit must be SIZE_MAX. */
void *kafka_array_new(struct arena *arena, const struct kafka_type *type, size_t size, size_t n);
/* Sets parent->field to n new elements and parent->n_field to n. Evaluates to the array. */
#define KAFKA_ARENA_ARRAY(arena, parent, field, n) \
    ((parent)->n_##field = (int32_t)(n), \
     (parent)->field = kafka_array_new(arena, KAFKA_TYPE_OF((parent)->field), \
                                       sizeof *(parent)->field, (size_t)(parent)->n_##field))

/* Decodes a message without a header. Strings and arrays are allocated in the arena, and bytes
 * point into `data`. Tagged fields and trailing bytes are ignored, as Kafka ignores unknown ones.
 * Returns 0, SLUICE_E_PROTOCOL, or SLUICE_E_TOO_LARGE at a limit above or at the arena's. */
int kafka_decode(const struct kafka_type *type, int version, const void *data, size_t len,
                 struct arena *arena, void *message);
/* Appends a message without a header. Returns false if it or one of its fields is too long. */
bool kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct out_buffer *out);

/* Decodes a ConsumerProtocol subscription or assignment, which starts with its version. */
int kafka_decode_embedded(const struct kafka_type *type, struct kafka_bytes bytes,
                          struct arena *arena, void *message);

/* ---- frames ---- */

enum { KAFKA_LENGTH_SIZE = 4 }; /* every frame starts with its big-endian length */

struct kafka_request_header {
    int16_t api_key, version;
    int32_t correlation_id;
    struct kafka_bytes client_id;
    const struct kafka_api *api; /* NULL if the key is unknown */
    struct kafka_bytes body;
};

/* Decodes the header of a request, after its length. Returns 0, SLUICE_E_PROTOCOL, or
 * SLUICE_E_VERSION for an unknown key or version. Then only `client_id` and `body` are unset. */
int kafka_decode_header(const void *data, size_t len, struct kafka_request_header *header);

/* Bytes that belong at a position of the encoded output, but were not copied there. */
struct kafka_splice {
    size_t position;
    struct kafka_bytes bytes;
};

/* Appends a response with its length and header. Large bytes fields are appended to `splices` as
 * struct kafka_splice instead, unless that is NULL. Returns false if anything is too long. */
bool kafka_encode_response(const struct kafka_request_header *request, const void *response,
                           struct out_buffer *out, struct out_buffer *splices);

#endif
