/* keys.h: the keys of tables and indexes, and their encoding. Pure.
 *
 * A row's stored key is t/TABLE/ followed by attribute_bytes() of its key. In a two-part key the
 * partition key is delimited: each 0x00 becomes 0x00 0xff, and 0x00 0x01 follows. The rows of a
 * partition therefore share a prefix, and are ordered by their sort keys. */
#ifndef SLUICE_DYNAMODB_KEYS_H
#define SLUICE_DYNAMODB_KEYS_H

#include "server/aws/dynamodb/expression.h"

enum { KEY_PARTS_MAX = 2 };

/* The partition key and the optional sort key. The strings point into the table's definition. */
struct key_schema {
    const char *names[KEY_PARTS_MAX];
    const char *types[KEY_PARTS_MAX]; /* for attribute_is() */
    size_t n;
};

/* Returns the position of the first object in `list` whose `member` is `value`, or the list's
 * size. */
size_t dynamodb_find(const json_t *list, const char *member, const char *value);
/* Returns a table's index number i, counting global and then local ones, or NULL. */
json_t *definition_index(const json_t *definition, size_t i);
/* Returns NULL if the table has no such index. */
json_t *definition_index_named(const json_t *definition, const char *name);

/* Returns the key of an index or, if `index` is NULL, of the table. */
struct key_schema key_schema_of(const json_t *definition, const json_t *index);
/* Checks that the item has all key attributes, with the right types and not empty. */
bool key_check(const struct key_schema *s, const json_t *item, char err[ERR_MAX]);
/* Checks the attributes of `item` that are keys of an index and differ from those of `old`. */
bool key_check_indexes(const json_t *definition, const json_t *item, const json_t *old,
                       char err[ERR_MAX]);
/* Copies the item's key attributes to the object `to`. */
void key_copy(const struct key_schema *s, const json_t *item, json_t *to);

/* Appends the encoded key of an item that passed key_check(). With `delimited`, more can follow. */
void key_encode(const struct key_schema *s, const json_t *item, bool delimited, struct strbuf *out);
void key_encode_part(const json_t *value, bool delimited, struct strbuf *out);

/* Checks a query's key condition. Returns the value of its partition key, or NULL. */
const json_t *key_condition_partition(const struct key_schema *s,
                                      const struct dynamodb_expression *condition,
                                      char err[ERR_MAX]);

#endif
