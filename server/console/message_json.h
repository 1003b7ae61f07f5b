/* message_json.h: messages of the native protocol as JSON, by what protobuf-c knows of them. Pure.
 *
 *   names      as in proto/sluice.proto
 *   numbers    as such; 64-bit ones above 2^53 - 1 as texts, since JavaScript would round them
 *   bytes      hexadecimal
 *   enums      by their names
 *   messages   objects; one that is not there is left out
 *
 * What reads a message takes texts for numbers, too, and numbers for enums. */
#ifndef SLUICE_MESSAGE_JSON_H
#define SLUICE_MESSAGE_JSON_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

#include "proto/util/err.h"

/* A new reference. Texts that are not UTF-8 have question marks for what is none. */
json_t *message_to_json(const ProtobufCMessage *m);
/* Likewise, of any text. */
json_t *json_lenient(const char *s);

/* To be freed by protobuf_c_message_free_unpacked(). Members that the message does not have are refused, as
 * somebody may have misspelt them. NULL: `why` says what is wrong. */
ProtobufCMessage *message_from_json(const ProtobufCMessageDescriptor *d, const json_t *object,
                                    char why[ERR_MAX]);

#endif
