/* capture_entries.h: the entries in a reply to STORE_CAPTURE. Pure.
 *
 *   plain      = entries (server/state/restore/backup_entry.h)
 *   compressed = 16 zero bytes | a Zstandard frame of the entries, with its content size
 *                | optionally each entry's `first`, as a varint
 *
 * No stream has the id zero. A frame holds 45,000 plain entries, and a node may lead more. */
#ifndef SLUICE_CAPTURE_ENTRIES_H
#define SLUICE_CAPTURE_ENTRIES_H

#include "proto/feature_levels.h"
#include "server/state/restore/backup_entry.h"

/* Fills the empty buffer with at most `max` bytes, compressed only if the feature level allows it
 * and they are too large or have a `first`. Returns false, with an empty buffer, if the entries do
 * not fit. */
bool capture_entries_encode(const struct backup_table *t, unsigned level, size_t max,
                            struct out_buffer *out);
/* Adds the entries of either form. Returns false if they are malformed. */
bool capture_entries_decode(struct backup_table *t, const uint8_t *data, size_t len);

#endif
