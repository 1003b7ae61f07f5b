/* record_fields.h: a record's key and headers as text, for --show-key and --show-headers. */
#ifndef SLUICE_CLI_RECORD_FIELDS_H
#define SLUICE_CLI_RECORD_FIELDS_H

#include "client/cli/records/record_decoder.h"
#include "proto/util/strbuf.h"

/* Each function appends one field of record i and a tab. Bytes that would be ambiguous, or would
 * control a terminal, are escaped. `keys` decodes the key unless it is NULL; false is returned
 * after its error. */
bool record_fields_add_key(struct strbuf *line, struct record_decoder *keys,
                           const struct sluice_records *b, size_t i);
void record_fields_add_headers(struct strbuf *line, const struct sluice_records *b, size_t i);

#endif
