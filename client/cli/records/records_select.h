/* records_select.h: the options --key and --until, which select among the records that are read. */
#ifndef SLUICE_CLI_RECORDS_SELECT_H
#define SLUICE_CLI_RECORDS_SELECT_H

#include "client/cli/records/records.h"

/* Reads the options, after the others. Returns the exit status. */
int records_select_parse(struct records *g);
/* Reads --search, which requires the option `required`. Returns the exit status. */
int records_parse_search(const struct cli *c, const char *required, bool *by_hash);
/* Keeps g->by_hash only if the key's hash determines its shards in this stream. */
void records_select_shards(struct records *g, const Sluice__StreamInfo *s);
/* Returns false if the stream does not send the key to this shard. */
bool records_select_shard(const struct records *g, const Sluice__ShardInfo *shard);
/* Returns true if record i has the key, or if no key is selected. May set g->key_failed. */
bool records_select_key(struct records *g, const struct sluice_records *b, size_t i);
/* Returns true if record i is printed, or for an aggregate one of its records. */
bool records_select_any(struct records *g, const struct sluice_records *b, size_t i);

#endif
