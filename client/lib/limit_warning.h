/* Warnings about refused connections and subscriptions. Readers retry those without a deadline, so
 * no result would explain why some shards deliver nothing. Not installed. */
#ifndef SLUICE_CLIENT_LIMIT_WARNING_H
#define SLUICE_CLIENT_LIMIT_WARNING_H

struct sluice_client;

/* Keeps a node's refusal, and passes it to the `trouble` callback, at most once a minute. */
void limit_warning_report(struct sluice_client *c, const char *address, const char *message);
/* Returns the last refusal once, and otherwise NULL. The `trouble` callback may call it. */
const char *limit_warning_take(struct sluice_client *c);

#endif
