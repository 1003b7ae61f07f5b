/* Drops what a journal remembers of removed groups.
 *
 * A removed group keeps one record, in memory and on disk, so that it is never created again (F5).
 * Without this call, these records accumulate and are carried from segment to segment. */
#ifndef SLUICE_JOURNAL_FORGET_H
#define SLUICE_JOURNAL_FORGET_H

#include "storage/journal/journal.h"

/* Returns true if the group's removal is durable, and nothing can create the group again. */
typedef bool (*journal_obsolete_fn)(void *arg, uint64_t group);

/* Forgets the removed groups that are obsolete, once no segment has other records of them. A later
 * recovery reports such a group as removed, or not at all. */
void journal_forget_groups(struct journal *j, journal_obsolete_fn is_obsolete, void *arg);
/* Returns true if the journal has state of the group in memory. */
bool journal_knows_group(const struct journal *j, uint64_t group);

#endif
