/* message.h: packs, copies and compares protobuf messages. Like xmalloc(), the functions end the
 * process if it is out of memory. */
#ifndef SLUICE_MESSAGE_H
#define SLUICE_MESSAGE_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

/* Returns the encoding of m, which the caller frees, and its size in *len. Never returns NULL. */
uint8_t *message_pack(const ProtobufCMessage *m, size_t *len);
/* Returns a deep copy of m, which the caller frees with protobuf_c_message_free_unpacked(). */
void *message_clone(const ProtobufCMessage *m);
/* Returns true if both have the same encoding, or are NULL. */
bool message_equals(const ProtobufCMessage *a, const ProtobufCMessage *b);

#endif
