/* field.c: see field.h. */
#include "proto/jobs/field.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/message.h"

static void *get_member(struct job_field f)
{
    return (char *)f.parent + f.descriptor->offset;
}

static size_t *get_count(struct job_field f)
{
    sluice_assert(f.descriptor->label == PROTOBUF_C_LABEL_REPEATED);
    return (void *)((char *)f.parent + f.descriptor->quantifier_offset);
}

static bool is_single(struct job_field f, ProtobufCType type)
{
    return f.descriptor->type == type && f.descriptor->label != PROTOBUF_C_LABEL_REPEATED;
}

static const ProtobufCFieldDescriptor *find_by_name(const ProtobufCMessageDescriptor *message,
                                                    const char *name, size_t len)
{
    size_t i = 0;
    while (i < message->n_fields && (strlen(message->fields[i].name) != len ||
                                     memcmp(message->fields[i].name, name, len) != 0)) {
        i++;
    }
    sluice_assert(i < message->n_fields);
    return &message->fields[i];
}

static struct job_field walk_path(ProtobufCMessage *root, const char *path, bool create)
{
    const ProtobufCMessageDescriptor *message = root->descriptor;
    struct job_field f = {.parent = root};
    for (;;) {
        size_t len = strcspn(path, ".");
        f.descriptor = find_by_name(message, path, len);
        if (path[len] == '\0') {
            return f;
        }
        f.parent = create ? job_field_open_message(f) : (void *)(uintptr_t)job_field_get_message(f);
        message = f.descriptor->descriptor;
        path += len + 1;
    }
}

struct job_field job_field_find(const ProtobufCMessage *root, const char *path)
{
    return walk_path((ProtobufCMessage *)(uintptr_t)root, path, false);
}

struct job_field job_field_open(ProtobufCMessage *root, const char *path)
{
    return walk_path(root, path, true);
}

/* ---- reading ---- */

/* Booleans and enums are stored as int. */
static bool has_32_bits(struct job_field f)
{
    return is_single(f, PROTOBUF_C_TYPE_UINT32) || is_single(f, PROTOBUF_C_TYPE_ENUM) ||
           is_single(f, PROTOBUF_C_TYPE_BOOL);
}

uint64_t job_field_get_number(struct job_field f)
{
    sluice_assert(has_32_bits(f) || is_single(f, PROTOBUF_C_TYPE_UINT64));
    if (f.parent == NULL) {
        return 0;
    }
    return has_32_bits(f) ? *(uint32_t *)get_member(f) : *(uint64_t *)get_member(f);
}

const char *job_field_get_string(struct job_field f)
{
    sluice_assert(is_single(f, PROTOBUF_C_TYPE_STRING));
    return f.parent != NULL ? *(char **)get_member(f) : "";
}

const void *job_field_get_message(struct job_field f)
{
    sluice_assert(is_single(f, PROTOBUF_C_TYPE_MESSAGE));
    return f.parent != NULL ? *(void **)get_member(f) : NULL;
}

void *job_field_get_item(struct job_field f, size_t i)
{
    return f.parent != NULL && i < *get_count(f) ? (*(void ***)get_member(f))[i] : NULL;
}

/* ---- writing ---- */

void *job_message_create(const ProtobufCMessageDescriptor *descriptor)
{
    void *message = xmalloc(descriptor->sizeof_message);
    protobuf_c_message_init(descriptor, message);
    return message;
}

void job_string_set(char **member, const char *value, size_t len)
{
    char *copy = xcalloc(1, len + 1);
    memcpy(copy, value, len);
    if (*member != protobuf_c_empty_string) {
        free(*member);
    }
    *member = copy;
}

void job_field_set_number(struct job_field f, uint64_t value)
{
    if (has_32_bits(f)) {
        *(uint32_t *)get_member(f) = (uint32_t)min_u64(value, UINT32_MAX);
    } else {
        sluice_assert(is_single(f, PROTOBUF_C_TYPE_UINT64));
        *(uint64_t *)get_member(f) = value;
    }
}

void job_field_set_string(struct job_field f, const char *value)
{
    sluice_assert(is_single(f, PROTOBUF_C_TYPE_STRING));
    job_string_set(get_member(f), value, strlen(value));
}

void *job_field_open_message(struct job_field f)
{
    void **member = get_member(f);
    if (job_field_get_message(f) == NULL) {
        *member = job_message_create(f.descriptor->descriptor);
    }
    return *member;
}

static void *append_item(struct job_field f, void *item)
{
    void ***list = get_member(f);
    size_t *n = get_count(f);
    *list = xrealloc(*list, (*n + 1) * sizeof **list);
    return (*list)[(*n)++] = item;
}

void *job_field_append_message(struct job_field f)
{
    sluice_assert(f.descriptor->type == PROTOBUF_C_TYPE_MESSAGE);
    return append_item(f, job_message_create(f.descriptor->descriptor));
}

void job_field_append_string(struct job_field f, const char *value)
{
    sluice_assert(f.descriptor->type == PROTOBUF_C_TYPE_STRING);
    append_item(f, xstrdup(value));
}

void job_field_append_copy(struct job_field f, const ProtobufCMessage *message)
{
    sluice_assert(f.descriptor->descriptor == message->descriptor);
    append_item(f, message_clone(message));
}

void job_field_remove(struct job_field f, ProtobufCMessage *item)
{
    void **list = *(void ***)get_member(f);
    size_t kept = 0;
    for (size_t i = 0; i < *get_count(f); i++) {
        if (list[i] != item) {
            list[kept++] = list[i];
        }
    }
    *get_count(f) = kept;
    protobuf_c_message_free_unpacked(item, NULL);
}

void job_field_clear(struct job_field f)
{
    void **member = get_member(f);
    if (is_single(f, PROTOBUF_C_TYPE_MESSAGE)) {
        protobuf_c_message_free_unpacked(*member, NULL);
    } else {
        for (size_t i = 0; i < *get_count(f); i++) {
            if (f.descriptor->type == PROTOBUF_C_TYPE_MESSAGE) {
                protobuf_c_message_free_unpacked(job_field_get_item(f, i), NULL);
            } else {
                free(job_field_get_item(f, i));
            }
        }
        free(*member);
        *get_count(f) = 0;
    }
    *member = NULL;
}
