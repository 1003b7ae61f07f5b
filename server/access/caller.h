/* caller.h: who asks, and by which way: what a connection or a call of the endpoint found out about its other side. Plain data; goes with each request that is decided elsewhere, so that a node
 * which passes one on never acts by its own rights. */
#ifndef SLUICE_ACCESS_CALLER_H
#define SLUICE_ACCESS_CALLER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/limits.h"

enum caller_kind {
    CALLER_NOBODY, /* has not proved who he is: may do nothing */
    CALLER_ANYONE, /* auth = off: nobody is asked, everybody may do everything */
    CALLER_USER,   /* by access key or certificate */
    CALLER_NODE    /* a node of the cluster, by its certificate: for what it does by itself, or has decided already */
};

enum { CALLER_USER_MAX = 64, CALLER_KEY_MAX = 128, CALLER_JOB_MAX = 80 };

/* A role is a CALLER_USER named "role/NAME". No user has such a name. */
#define CALLER_ROLE_PREFIX "role/"
enum { CALLER_NAME_SIZE = sizeof CALLER_ROLE_PREFIX + CALLER_USER_MAX, CALLER_SESSION_MAX = 64 };

struct caller_session {
    uint64_t role_id;               /* 0: the caller is not a role */
    uint64_t policy_id;             /* of the session policy; 0: none */
    uint64_t issued_ms, expires_ms; /* wall clock; both are 0 for a job */
    char name[CALLER_SESSION_MAX + 1];
};

enum { CALLER_PERSON_MAX = 255 };

/* Who started a session, or the first session of a chain of roles. */
struct caller_person {
    uint64_t name_freed_ms, disabled_ms; /* as in their UserInfo at that time */
    char account[13];
    /* A user, a subject (proto/subject_name.h) or "function:NAME". Empty if it is unknown. */
    char name[CALLER_PERSON_MAX + 1];
};

struct caller {
    enum caller_kind kind;
    char account[13];
    char user[CALLER_NAME_SIZE];
    char access_key[CALLER_KEY_MAX + 1];      /* its id; "": he came by a certificate */
    char source[48];                          /* address, without the port; "": not known */
    char endpoint[CALLER_ENDPOINT_MAX + 1];   /* the private endpoint's name; "": none */
    bool secure;                              /* over TLS */
    bool kafka;                               /* connected to a Kafka listener */
    uint32_t node;                            /* CALLER_NODE */
    /* For which job he acts, "delivery:logs" (acting.h); "": none. `account` and `user` are the owner's then, and `worker` is who acts. */
    char job[CALLER_JOB_MAX + 1];
    struct { char account[13], user[CALLER_NAME_SIZE], access_key[CALLER_KEY_MAX + 1];
             uint64_t name_freed_ms; struct caller_session session; } worker;
    uint64_t ticket_until_ms;                 /* a worker with his ticket, good until then by the wall clock: it may only read streams (ticket.h). 0: he came himself */
    struct caller_session session;
    uint64_t name_freed_ms; /* distinguishes users of the same name (server/state/accounts/freed_names.h) */
    struct caller_person person; /* of `session`; for a job, of the worker's session */
};

static inline bool caller_is_role(const struct caller *c) { return c->session.role_id != 0; }

static inline bool caller_has_person(const struct caller *c)
{
    return c->session.issued_ms != 0 && c->person.name[0] != '\0';
}

/* Nobody is asked about him: auth = off, or a node of the cluster. */
static inline bool caller_may_all(const struct caller *c) { return c->kind == CALLER_ANYONE || c->kind == CALLER_NODE; }

/* peer: the other side of his connection, "host:port" or "[v6]:port" (env_conn_peer()). */
static inline void caller_comes_from(struct caller *c, const char *peer)
{
    const char *colon = strrchr(peer, ':');
    size_t n = colon != NULL ? (size_t)(colon - peer) : 0;
    bool brackets = n > 2 && peer[0] == '[';
    snprintf(c->source, sizeof c->source, "%.*s", (int)min_u64(n - 2u * brackets, sizeof c->source - 1), peer + brackets);
}

#endif
