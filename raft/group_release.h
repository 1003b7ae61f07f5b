/* Frees the payload of the entry that a log keeps only for its term. */
#ifndef SLUICE_GROUP_RELEASE_H
#define SLUICE_GROUP_RELEASE_H

struct group;

/* Does nothing while that entry is in use, so call it repeatedly. */
void group_release_oldest(struct group *g);

#endif
