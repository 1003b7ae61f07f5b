/* console.h: the web console on each node's admin port, and its JSON API, which other programs may
 * also use (deploy/manual/reference/api.md).
 *
 *   GET  /             the pages, from console_files.c
 *   POST /api/sign_on  a step of the sign-in through a provider, which redirects to /callback/...
 *   POST /api/session  sign in with {"access_key": ..., "secret": ...};
 *                      GET returns the current user, DELETE signs out
 *   POST /api/records  read records in human-readable form (records.c)
 *   POST /api/put      put one record
 *   POST /api/stream_readers
 *                      who reads a stream, before it is deleted (readers.c)
 *   POST /api/job      the state and log that workers report for a job (jobs.c)
 *   POST /api/job_kinds, job_build, query_plan
 *                      what the forms for jobs need (job_kinds.h, job_build.c, query_plan.c)
 *   POST /api/audit    the newest lines of this node's audit log (audit.c)
 *   POST /api/may      which of several requests would be allowed:
 *                      {"asks": [{"request": NAME, "message": {...}}, ...]};
 *                      requests to shards have "stream" instead of "message"
 *   POST /api/NAME     any native client request, by its name in proto/requests.h;
 *                      request and reply are JSON (message_json.h)
 *
 * Every request is authorized by the signed-in user's policies. The console runs entirely on lane
 * 0. */
#ifndef SLUICE_CONSOLE_H
#define SLUICE_CONSOLE_H

#include <stdbool.h>
#include <stdint.h>

struct console;
struct http_request;
struct lane;
struct sign_in_limit;

/* Creates the console on `zero`, which is lane 0. A read-only console refuses all changes, for
 * every user. `limit` is shared with /metrics and must outlive the console. */
struct console *console_open(struct lane *zero, bool read_only, struct sign_in_limit *limit);
/* Returns true if /api/ accepts native requests of this frame kind. */
bool console_serves(uint8_t kind);
/* Handles an HTTP request and responds now or later. While the request is pending, r->user points
 * to a struct console_disconnect. */
void console_request(struct console *c, struct http_request *r);
/* Closes the console, after all of its HTTP requests have ended. `done` is called once its memory
 * is freed. The lane must exist until then. */
void console_close(struct console *c, void (*done)(void *arg), void *arg);

/* Holds the callback that the owner of the port calls when the client of a pending request
 * disconnects. */
struct console_disconnect {
    void (*gone)(struct http_request *r);
};

#endif
