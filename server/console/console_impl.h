/* console_impl.h: what the files of the console share.
 *
 *   console.c         which request is it; answers and their headers
 *   shards.c          the caller's access to shards
 *   session.c         who asks
 *   user_share.c      each user's share of the sessions and calls
 *   api.c             requests of the native protocol
 *   records.c         records, and putting one
 *   audit.c           the node's audit log
 *   jobs.c            what workers tell of deliveries, functions, mappings and queries
 *   message_json.c    messages <-> JSON
 *   console_files.c   the pages, made by web/build */
#ifndef SLUICE_CONSOLE_IMPL_H
#define SLUICE_CONSOLE_IMPL_H

#include <jansson.h>
#include <sys/queue.h>

#include "client/sluice.h"
#include "proto/util/err.h"
#include "server/access/caller.h"
#include "server/console/console.h"
#include "server/http/http.h"
#include "server/lane/front_client.h"
#include "server/lane/lane.h"

enum { CONSOLE_CALLS_MAX = 256 };

struct user_share {
    LIST_ENTRY(user_share) others;
    char account[13], user[CALLER_USER_MAX + 1];
    unsigned n_sessions, n_calls;
};

struct console_session;
struct console {
    struct lane *lane;
    bool read_only;
    LIST_HEAD(, console_session) sessions;
    unsigned n_sessions, n_calls, closing;
    LIST_HEAD(, user_share) shares;
    struct sign_in_limit *sign_in_limit;
    struct front_pool *clients; /* NULL once closed */
    void (*done)(void *arg);
    void *done_arg;
};

/* A request that is under way. It is answered once, by console_reply() or console_fail(), which also free it when
 * nothing holds it any more. */
struct console_call {
    struct console_gone gone; /* first: r->user */
    struct console *console;
    struct http_request *http; /* NULL: answered, or the peer is gone */
    struct caller caller;
    struct user_share *share;    /* that counts this call; NULL: none */
    struct front_client *client; /* see console_client(); NULL until it is needed */
    json_t *input;               /* NULL: none */
    unsigned holds;              /* callbacks that are still to come */
    void *work;                  /* the request's own, */
    void (*end)(void *work);     /* freed by this with the call */
};

/* ---- console.c ---- */
void console_hold(struct console_call *k);
void console_release(struct console_call *k);
void console_reply(struct console_call *k, json_t *answer); /* takes the reference */
void console_reply_cookie(struct console_call *k, json_t *answer, const char *cookie);
/* {"error": "NOT_FOUND", "message": ..., "hint": ...}; code: SLUICE_E_... */
void console_fail(struct console_call *k, int code, const char *message, const char *hint);
/* The account that it is about. */
const char *console_account(const struct console_call *k);
/* Of the input. What a request does not know, or what is no such value, is refused as in messages: somebody may have misspelt
 * it. Texts are taken for numbers, too, and null for what is left out. False: answered. */
enum console_type { CONSOLE_TEXT, CONSOLE_NUMBER, CONSOLE_BOOL, CONSOLE_LIST, CONSOLE_ANY };
struct console_member {
    const char *name;
    enum console_type type;
    uint64_t least, most; /* of numbers */
};
bool console_takes(struct console_call *k, const struct console_member *members, size_t n);
/* The same for an object in the input, and says why. */
bool console_fits(const json_t *object, const struct console_member *members, size_t n,
                  char why[ERR_MAX]);
const char *console_text(const struct console_call *k, const char *name); /* "": it is not there */
uint64_t console_number(const struct console_call *k, const char *name, uint64_t otherwise);
uint64_t console_number_of(const json_t *value, uint64_t otherwise);

/* ---- shards.c ---- */
/* Returns the stream with this name in the caller's account, if the caller may send requests of
 * this kind to its shards. Returns NULL if the call has failed. */
const struct map_stream *console_stream(struct console_call *k, const char *name, uint8_t kind);
/* Returns the call's client, which sends requests on behalf of the caller and lives as long as the
 * call. Returns NULL if the call has failed. */
struct front_client *console_client(struct console_call *k);

/* ---- session.c ---- */
/* Sets k->caller from the session cookie, HTTP Basic or the client certificate. Returns false if
 * none of them is valid; the call has then failed. */
bool session_authenticate(struct console_call *k);
/* GET, POST and DELETE of /api/session. */
void session_request(struct console_call *k, const char *method);
void sessions_close(struct console *c);

/* For what the cluster knows no request of. False: answered. */
bool console_may(struct console_call *k, const char *action);

/* ---- user_share.c ---- */
/* Returns the caller's share, a new one if there is none. The caller must count something in it. */
struct user_share *user_share_get(struct console *c, const struct caller *caller);
void user_share_free_if_unused(struct user_share *share);
/* Counts the call for its user. Returns false if the user would hold more calls than remain free:
 * one user gets half of CONSOLE_CALLS_MAX, the next one half of the rest, and so on. */
bool user_share_admit_call(struct console_call *k);

/* ---- api.c, records.c, jobs.c, audit.c ---- */
void api_request(struct console_call *k, const char *name);
/* Which of some requests the caller's policies allow: pages show no button that would only fail. */
void may_request(struct console_call *k);
/* Responds with the descriptors of jobs. Every signed-in caller may read them. */
void job_kinds_request(struct console_call *k);
void records_request(struct console_call *k);
void put_request(struct console_call *k);
void console_job_request(struct console_call *k);
void audit_request(struct console_call *k);

/* ---- console_files.c ---- */
struct console_file {
    const char *path, *type;
    const unsigned char *bytes; /* compressed by gzip */
    size_t n;
    const char *tag; /* of the content, for browsers' caches */
};
extern const struct console_file console_files[];
extern const size_t n_console_files;

#endif
