/* The warning that no node is in the client's zone (zone.c). Reads succeed anyway, so no result
 * would reveal a misspelled zone. Not installed. */
#ifndef SLUICE_CLIENT_ZONE_WARNING_H
#define SLUICE_CLIENT_ZONE_WARNING_H

struct sluice_client;

/* Returns the warning once, and otherwise NULL. The client's error callback may call it. */
const char *zone_take_warning(struct sluice_client *c);

#endif
