#include "proto/message.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/unpack.h"

uint8_t *message_pack(const ProtobufCMessage *m, size_t *len)
{
    uint8_t *bytes = xmalloc(protobuf_c_message_get_packed_size(m) + 1);
    *len = protobuf_c_message_pack(m, bytes);
    return bytes;
}

void *message_clone(const ProtobufCMessage *m)
{
    size_t len;
    uint8_t *bytes = message_pack(m, &len);
    void *copy = protobuf_c_message_unpack(m->descriptor, unpack_memory(), len, bytes);
    free(bytes);
    sluice_assert(copy != NULL);
    return copy;
}

bool message_equals(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    size_t a_len, b_len;
    uint8_t *a_bytes = message_pack(a, &a_len), *b_bytes = message_pack(b, &b_len);
    bool equal = a_len == b_len && memcmp(a_bytes, b_bytes, a_len) == 0;
    free(a_bytes);
    free(b_bytes);
    return equal;
}
