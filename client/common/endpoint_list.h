/* endpoint_list.h: compares lists of endpoints, as --endpoint and SLUICE_ENDPOINTS give them. */
#ifndef SLUICE_ENDPOINT_LIST_H
#define SLUICE_ENDPOINT_LIST_H

#include <stdbool.h>

/* Returns true if both lists are valid and have an address in common, however it is spelled. Host
 * names are not resolved, but "localhost" equals 127.0.0.1 and ::1. */
bool endpoint_lists_overlap(const char *a, const char *b);

#endif
