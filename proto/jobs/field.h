/* field.h: reads and writes protobuf fields by path, such as "delivery.index.name".
 *
 * Paths come from descriptors, never from users: a path that names no field fails an assertion.
 * The functions that write need a message that owns its contents, as an unpacked message does. */
#ifndef SLUICE_JOBS_FIELD_H
#define SLUICE_JOBS_FIELD_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct job_field {
    const ProtobufCFieldDescriptor *descriptor;
    void *parent; /* the message that contains the field; NULL if that message is absent */
};

struct job_field job_field_find(const ProtobufCMessage *root, const char *path);
/* Like job_field_find(), but creates the absent messages above the field. */
struct job_field job_field_open(ProtobufCMessage *root, const char *path);

/* The getters return 0, "" or NULL if the parent is absent. Enums and booleans are numbers. */
uint64_t job_field_get_number(struct job_field f);
const char *job_field_get_string(struct job_field f);
const void *job_field_get_message(struct job_field f);
/* Returns item i of a list of messages or strings, or NULL if the list is shorter. */
void *job_field_get_item(struct job_field f, size_t i);

/* Stores the largest value of the field's type if `value` does not fit. */
void job_field_set_number(struct job_field f, uint64_t value);
void job_field_set_string(struct job_field f, const char *value);
/* Returns the message in the field, which is created if it is absent. */
void *job_field_open_message(struct job_field f);
/* Appends an empty message to a list and returns it. */
void *job_field_append_message(struct job_field f);
void job_field_append_string(struct job_field f, const char *value);
/* Appends a deep copy of a message to a list. */
void job_field_append_copy(struct job_field f, const ProtobufCMessage *message);
/* Removes a message from the list that contains it, and frees it. */
void job_field_remove(struct job_field f, ProtobufCMessage *item);
/* Frees a message, or all items of a list. */
void job_field_clear(struct job_field f);

/* Returns an empty message, to be freed with protobuf_c_message_free_unpacked(). */
void *job_message_create(const ProtobufCMessageDescriptor *descriptor);
/* Replaces a string member of a message with a copy of the first `len` bytes of `value`. */
void job_string_set(char **member, const char *value, size_t len);

#endif
