/* record_key.h: finds records by a key in any form in which Sluice prints keys. */
#ifndef SLUICE_RECORD_KEY_H
#define SLUICE_RECORD_KEY_H

#include "proto/batch_extras.h"
#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"
#include "sluice.pb-c.h"

enum { KEY_QUERY_FORMS_MAX = 8 };

/* Returns true if the stream's keys are printed in decoded forms. `f` may be NULL. */
static inline bool record_keys_are_decoded(const Sluice__RecordFormats *f)
{
    return f != NULL && (f->keys != SLUICE__RECORD_FORMATS__ENCODING__PLAIN || f->debezium);
}

/* The key of a stored record. */
struct record_key {
    const struct batch_record *record;
    const struct batch_extras *extras;     /* may be NULL */
    struct text_span displayed, converted; /* as in client/formats/key_decoder.h */
};

/* Calls `visit` for the partition key, the Kafka key and each decoded key, a string with and
 * without its quotes. Stops and returns true when `visit` does. */
bool record_key_visit_forms(const struct record_key *key,
                            bool (*visit)(const void *arg, struct text_span form), const void *arg);

/* The byte strings for which a user's input can stand. A zeroed query matches nothing. */
struct key_query {
    size_t n;
    struct strbuf forms[KEY_QUERY_FORMS_MAX];
};

/* Takes `text` as it is, with the escapes of `get --show-key`, and as a binary key in base64 or in
 * hexadecimal after 0x. With `integers`, a number also stands for Kafka's serialized integers. */
void key_query_init(struct key_query *q, const char *text, bool integers);
/* Takes only these bytes. */
void key_query_init_exact(struct key_query *q, struct text_span key);
void key_query_free(struct key_query *q);

bool key_query_matches(const struct key_query *q, const struct record_key *key);

/* Returns true if a printed key is also the partition key of its records. It is not if it has
 * escapes, or if only Kafka allows it, like the empty key. */
bool record_key_is_stored_form(const char *key, size_t n);

/* Returns the contents of a decoded key that is a string, in `buffer`, or else the key itself. */
struct text_span record_key_unquote(struct text_span json, struct out_buffer *buffer);

#endif
