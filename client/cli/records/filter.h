/* filter.h: a pool of user processes for `sluice transform`, each of which outputs one line per
 * input line.
 *
 * The processes live as long as the command. A call takes an idle one or starts a new one, so there
 * are at most as many as concurrent calls. Thread-safe. */
#ifndef SLUICE_CLI_FILTER_H
#define SLUICE_CLI_FILTER_H

#include "client/cli/records/consume.h"

struct filter_pool;

struct filter_pool *filters_open(struct consume_context *m, unsigned timeout_s);
void filters_close(struct filter_pool *f); /* stops the processes; no call may be in progress */

/* Callback that receives the response to line i, without its newline. To reject the response and
 * abort the call, it prints an error and returns false. */
typedef bool (*filter_response_cb)(void *arg, size_t i, const char *line, size_t len);

/* Sends the n lines in `text` to a process and waits for n responses. On failure, prints an error,
 * stops that process and returns false. */
bool filters_call(struct filter_pool *f, const char *text, size_t len, size_t n,
                  filter_response_cb on_response, void *arg);

#endif
