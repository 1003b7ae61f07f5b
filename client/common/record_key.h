/* record_key.h: finds records by a key in any form in which Sluice prints keys. */
#ifndef SLUICE_RECORD_KEY_H
#define SLUICE_RECORD_KEY_H

#include "proto/batch_extras.h"
#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"

enum { KEY_QUERY_FORMS_MAX = 8 };

/* The byte strings for which a user's input can stand. A zeroed query matches nothing. */
struct key_query {
    size_t n;
    struct strbuf forms[KEY_QUERY_FORMS_MAX];
};

/* Takes `text` as it is, with the escapes of `get --show-key`, and as a binary key in base64 or in
 * hexadecimal after 0x. With `integers`, a number also stands for Kafka's serialized integers. */
void key_query_init(struct key_query *q, const char *text, bool integers);
void key_query_free(struct key_query *q);

/* Compares a record's partition key and its Kafka key. `x` may be NULL. */
bool key_query_matches_record(const struct key_query *q, const struct batch_record *r,
                              const struct batch_extras *x);
/* Compares a decoded key, which is JSON. A string matches with or without its quotes. */
bool key_query_matches_decoded(const struct key_query *q, struct text_span json);

/* Returns the contents of a decoded key that is a string, in `buffer`, or else the key itself. */
struct text_span record_key_unquote(struct text_span json, struct out_buffer *buffer);

#endif
