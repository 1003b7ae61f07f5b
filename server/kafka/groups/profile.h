/* What a client has declared about a member of a group, and its stored form (items.h). */
#ifndef SLUICE_KAFKA_GROUPS_PROFILE_H
#define SLUICE_KAFKA_GROUPS_PROFILE_H

#include "server/kafka/protocol/codec.h"

/* Topic names in ascending order, without duplicates. */
struct kafka_topic_names {
    const char **names;
    size_t n;
};

struct kafka_profile {
    const char *id, *client_id, *client_host;
    const char *instance_id; /* NULL unless the member is static */
    uint32_t session_timeout_ms, rebalance_timeout_ms;

    /* The classic protocol. */
    struct kafka_join_group_request_protocol *protocols;
    size_t n_protocols;
    struct kafka_bytes assignment;

    /* The consumer protocol. The strings may be NULL. */
    const char *rack, *assignor, *regex;
    struct kafka_topic_names topics, matched; /* subscribed by name, and by `regex` */
};

void kafka_profile_encode(const struct kafka_profile *p, struct out_buffer *out);
/* Decodes a profile that points into the input. It must be freed even if the cursor is bad. */
void kafka_profile_decode(struct kafka_profile *p, struct cursor *c);
void kafka_profile_free(struct kafka_profile *p);
/* Returns the member's metadata for a classic protocol, or NULL if it does not offer it. */
const struct kafka_bytes *kafka_profile_metadata(const struct kafka_profile *p, const char *name);

/* Sorts the names and removes duplicates. */
void kafka_topic_names_sort(struct kafka_topic_names *list);
bool kafka_topic_names_equal(const struct kafka_topic_names *a, const struct kafka_topic_names *b);

/* The `string` and `bytes` of items.h. Results point into the input. */
void kafka_item_write_string(struct out_buffer *out, const char *s);
void kafka_item_write_bytes(struct out_buffer *out, struct kafka_bytes b);
/* Returns "" if the cursor is bad. A null string makes it bad. */
const char *kafka_item_read_string(struct cursor *c);
struct kafka_bytes kafka_item_read_bytes(struct cursor *c);
/* Reads the count of elements with at least `element_size` bytes. Returns 0 if they cannot fit. */
size_t kafka_item_read_count(struct cursor *c, size_t element_size);

#endif
