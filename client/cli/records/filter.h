/* filter.h: programs of the user's that answer each line with one line, for `sluice transform`.
 *
 * They run for as long as the command does. A call takes one that is idle, or starts another, so there
 * are at most as many as calls at a time. Any thread. */
#ifndef SLUICE_CLI_FILTER_H
#define SLUICE_CLI_FILTER_H

#include "client/cli/records/consume.h"

struct filters;

struct filters *filters_open(struct consume *m, unsigned timeout_s);
void filters_close(struct filters *f); /* ends them; no call runs */

/* Takes the answer to line i, without its end. False: it will not do, as was told; no more are given. */
typedef bool (*filter_answer)(void *arg, size_t i, const char *line, size_t len);

/* Gives n lines, which are `text`, and waits for n answers. False: told on the standard error. The program
 * that failed is ended then. */
bool filters_call(struct filters *f, const char *text, size_t len, size_t n, filter_answer answer,
                  void *arg);

#endif
