/* console.h: the web console of the cluster, on the admin port of each node; and the JSON API behind it, which other
 * programs may use as well (deploy/manual/api.md).
 *
 *   GET  /              the pages, from console_files.c
 *   POST /api/session   signing in, with {"access_key": ..., "secret": ...}; GET: who is it; DELETE: signing out
 *   POST /api/records   records as people read them (records.c)
 *   POST /api/put       a record
 *   POST /api/job       what workers tell of a job (jobs.c)
 *   POST /api/audit     the newest lines of this node's audit log (audit.c)
 *   POST /api/may       which of some requests would be allowed: {"asks": [{"request": NAME, "message": {...}}, ...]};
 *                       of put, records and others about shards with "stream" in place of "message"
 *   POST /api/NAME      any request of the native protocol that clients may send, by its name in proto/requests.h:
 *                       its message as JSON (message_json.h), and the answer's
 *
 * Whoever signed in has the rights that his policies give him, as everywhere. All of it runs on lane 0. */
#ifndef SLUICE_CONSOLE_H
#define SLUICE_CONSOLE_H

#include <stdbool.h>
#include <stdint.h>

struct console;
struct http_request;
struct lane;
struct sign_in_limit;

/* zero: lane 0. read_only: nothing can be changed here, whoever asks.
 * limit is shared with /metrics, and must outlive the console. */
struct console *console_open(struct lane *zero, bool read_only, struct sign_in_limit *limit);
/* Requests of that kind are taken from /api/. */
bool console_serves(uint8_t kind);
/* Answers it, now or later. r->user is a struct console_gone while it is under way. */
void console_request(struct console *c, struct http_request *r);
/* All of its requests are gone. done runs when its memory is, maybe inside the call. */
void console_close(struct console *c, void (*done)(void *arg), void *arg);

/* What the owner of the port calls when a peer goes away. */
struct console_gone {
    void (*gone)(struct http_request *r);
};

#endif
