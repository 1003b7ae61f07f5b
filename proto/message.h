/* message.h: packs and copies protobuf messages. Like xmalloc(), both end the process if it is out
 * of memory. */
#ifndef SLUICE_MESSAGE_H
#define SLUICE_MESSAGE_H

#include <protobuf-c/protobuf-c.h>

/* Returns the encoding of m, which the caller frees, and its size in *len. Never returns NULL. */
uint8_t *message_pack(const ProtobufCMessage *m, size_t *len);
/* Returns a deep copy of m, which the caller frees with protobuf_c_message_free_unpacked(). */
void *message_clone(const ProtobufCMessage *m);

#endif
