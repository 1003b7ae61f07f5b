/* map_resource.h: the tags and the policy of a stream or consumer, as one immutable block of memory that the controller's machine and every map share by reference.
 *
 * The count of references is atomic: maps are let go on any lane. */
#ifndef SLUICE_MAP_RESOURCE_H
#define SLUICE_MAP_RESOURCE_H

#include "proto/util/cursor.h"
#include "server/state/cluster_map.h"

enum policy_op { POLICY_SAME = 0, POLICY_SET = 1, POLICY_DROP = 2 };
/* Tags are taken away first, then set. One to take away has no value. */
struct resource_change {
    const struct map_tag *tags, *untags;
    unsigned n_tags, n_untags;
    enum policy_op policy_op;
    const char *policy;
};

/* Copies n tags (in order of their keys, each key once) and the policy (NULL: none) into a new block with one reference. */
void map_resource_make(struct map_resource *out, const struct map_tag *tags, unsigned n, const char *policy);
/* The same block with one more reference. */
struct map_resource map_resource_ref(const struct map_resource *r);
void map_resource_unref(struct map_resource *r);
/* Returns the parsed policy, which lives as long as the block, or NULL. A policy that does not
 * parse keeps only its Deny statements. Any thread. */
struct policy;
const struct policy *map_resource_policy(const struct map_resource *r);
/* Bytes of its texts. */
uint64_t map_resource_bytes(const struct map_resource *r);
/* *out: a new block, what *r becomes. 0; LIMIT: too many tags; NOT_FOUND: there is no policy to drop. */
int map_resource_change(const struct map_resource *r, const struct resource_change *c, struct map_resource *out);

/* tags = u16 n | n * (long key | long value)          resource = tags | u8 there is a policy | long policy          (long: cursor.h) */
void map_tags_encode(const struct map_tag *tags, unsigned n, struct out_buffer *out);
/* At most TAGS_MAX into tags; the cursor tells what is wrong. */
unsigned map_tags_decode(struct map_tag *tags, struct cursor *c, char **texts);
void map_resource_encode(const struct map_resource *r, struct out_buffer *out);
/* A new block, unless the cursor is bad. */
void map_resource_decode(struct map_resource *r, size_t policy_max, struct cursor *c);

#endif
