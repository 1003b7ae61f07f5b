/* Encodes and decodes the profiles of members. */
#include "server/kafka/groups/profile.h"

#include "proto/util/array.h"

enum { STRING_SIZE_MIN = 3 };

void kafka_item_write_string(struct out_buffer *out, const char *s)
{
    size_t size = s != NULL ? strlen(s) + 1 : 0;
    sluice_assert(size <= UINT16_MAX);
    out_u16(out, (uint16_t)size);
    out_bytes(out, s, size);
}

void kafka_item_write_bytes(struct out_buffer *out, struct kafka_bytes b)
{
    out_u32(out, (uint32_t)b.len);
    out_bytes(out, b.data, b.len);
}

static const char *read_nullable_string(struct cursor *c)
{
    size_t size = cursor_u16(c);
    const char *s = size > 0 ? cursor_take(c, size) : NULL;
    c->bad |= s != NULL && strnlen(s, size) != size - 1;
    return c->bad ? NULL : s;
}

const char *kafka_item_read_string(struct cursor *c)
{
    const char *s = read_nullable_string(c);
    c->bad |= s == NULL;
    return s != NULL ? s : "";
}

struct kafka_bytes kafka_item_read_bytes(struct cursor *c)
{
    size_t len = cursor_u32(c);
    const uint8_t *data = cursor_take(c, len);
    return (struct kafka_bytes){data, data != NULL ? len : 0};
}

size_t kafka_item_read_count(struct cursor *c, size_t element_size)
{
    size_t n = cursor_u32(c);
    c->bad |= n > c->left / element_size;
    return c->bad ? 0 : n;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void kafka_topic_names_sort(struct kafka_topic_names *list)
{
    if (list->n == 0) {
        return;
    }
    qsort(list->names, list->n, sizeof *list->names, compare_names);
    size_t kept = 1;
    for (size_t i = 1; i < list->n; i++) {
        if (strcmp(list->names[i], list->names[kept - 1]) != 0) {
            list->names[kept++] = list->names[i];
        }
    }
    list->n = kept;
}

bool kafka_topic_names_equal(const struct kafka_topic_names *a, const struct kafka_topic_names *b)
{
    bool equal = a->n == b->n;
    for (size_t i = 0; equal && i < a->n; i++) {
        equal = strcmp(a->names[i], b->names[i]) == 0;
    }
    return equal;
}

static void write_names(struct out_buffer *out, const struct kafka_topic_names *list)
{
    out_u32(out, (uint32_t)list->n);
    for (size_t i = 0; i < list->n; i++) {
        kafka_item_write_string(out, list->names[i]);
    }
}

static void read_names(struct cursor *c, struct kafka_topic_names *list)
{
    list->n = kafka_item_read_count(c, STRING_SIZE_MIN);
    list->names = xcalloc(list->n + 1, sizeof *list->names);
    for (size_t i = 0; i < list->n; i++) {
        list->names[i] = kafka_item_read_string(c);
        c->bad |= i > 0 && strcmp(list->names[i - 1], list->names[i]) >= 0;
    }
}

void kafka_profile_encode(const struct kafka_profile *p, struct out_buffer *out)
{
    kafka_item_write_string(out, p->id);
    kafka_item_write_string(out, p->client_id);
    kafka_item_write_string(out, p->client_host);
    kafka_item_write_string(out, p->instance_id);
    out_u32(out, p->session_timeout_ms);
    out_u32(out, p->rebalance_timeout_ms);
    out_u32(out, (uint32_t)p->n_protocols);
    for (size_t i = 0; i < p->n_protocols; i++) {
        kafka_item_write_string(out, p->protocols[i].name);
        kafka_item_write_bytes(out, p->protocols[i].metadata);
    }
    kafka_item_write_bytes(out, p->assignment);
    kafka_item_write_string(out, p->rack);
    kafka_item_write_string(out, p->assignor);
    kafka_item_write_string(out, p->regex);
    write_names(out, &p->topics);
    write_names(out, &p->matched);
}

void kafka_profile_decode(struct kafka_profile *p, struct cursor *c)
{
    p->id = kafka_item_read_string(c);
    p->client_id = kafka_item_read_string(c);
    p->client_host = kafka_item_read_string(c);
    p->instance_id = read_nullable_string(c);
    p->session_timeout_ms = cursor_u32(c);
    p->rebalance_timeout_ms = cursor_u32(c);
    p->n_protocols = kafka_item_read_count(c, STRING_SIZE_MIN);
    p->protocols = xcalloc(p->n_protocols + 1, sizeof *p->protocols);
    for (size_t i = 0; i < p->n_protocols; i++) {
        p->protocols[i].name = kafka_item_read_string(c);
        p->protocols[i].metadata = kafka_item_read_bytes(c);
    }
    p->assignment = kafka_item_read_bytes(c);
    p->rack = read_nullable_string(c);
    p->assignor = read_nullable_string(c);
    p->regex = read_nullable_string(c);
    read_names(c, &p->topics);
    read_names(c, &p->matched);
}

void kafka_profile_free(struct kafka_profile *p)
{
    free(p->protocols);
    free(p->topics.names);
    free(p->matched.names);
}

const struct kafka_bytes *kafka_profile_metadata(const struct kafka_profile *p, const char *name)
{
    size_t i = ARRAY_INDEX_OF(p->protocols, p->n_protocols, .name, name);
    return i < p->n_protocols ? &p->protocols[i].metadata : NULL;
}
