/* Fixture for simulated nodes with auth = on: users, policies and authenticated clients. */
#ifndef SLUICE_SERVER_USERS_FIXTURE_H
#define SLUICE_SERVER_USERS_FIXTURE_H

#include "proto/hello_proof.h"
#include "proto/util/err.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

struct user {
    char id[129], secret[129];
};

#define TEXT(t) ((char *)(uintptr_t)(t))
#define ADMIN "arn:aws:iam::000000000000:user/"

static inline void auth_on(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->auth, sizeof s->auth, "on");
    snprintf(s->tls, sizeof s->tls, "off");
    s->lanes = 2;
}

/* ---- authentication ---- */

static inline Sluice__Hello hello_of(const struct user *u, uint64_t time_ms,
                                     uint8_t proof[HELLO_PROOF])
{
    static const uint8_t no_tls[HELLO_BINDING];
    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = 1;
    h.access_key = TEXT(u->id);
    h.time_ms = time_ms;
    hello_proof(u->id, u->secret, time_ms, no_tls, proof);
    h.proof = (ProtobufCBinaryData){.len = HELLO_PROOF, .data = proof};
    return h;
}

/* Connects as `u`, retrying while the node has not loaded its users. *code receives the result of
 * the handshake. */
static inline struct client *try_sign_in(struct world *w, const struct user *u, int *code)
{
    for (unsigned i = 0; i < 100; i++) {
        uint8_t proof[HELLO_PROOF];
        Sluice__Hello h = hello_of(u, env_wall_ms(w->env), proof);
        const struct got *reply;
        struct client *c = dial_as(w, 0, &h, &reply);
        *code = decode(reply).code;
        if (*code != SLUICE_E_NOT_READY) {
            return c;
        }
        run_ms(w, 50);
    }
    CHECK(!"the node knows its users");
    return NULL;
}

static inline struct client *sign_in_user(struct world *w, const struct user *u)
{
    int code;
    struct client *c = try_sign_in(w, u, &code);
    CHECK(code == 0);
    return c;
}

/* Reads the administrator's credentials from the first node's data directory into `u`, and connects
 * with them. */
static inline struct client *sign_in_admin(struct world *w, struct user *u)
{
    char line[300] = "";
    for (unsigned i = 0; i < 200 && sim_disk_size(w->nodes[0].host, "data/administrator") <= 0;
         i++) {
        run_ms(w, 50);
    }
    CHECK(sim_disk_read(w->nodes[0].host, "data/administrator", line, sizeof line - 1, 0) > 0);
    CHECK(sscanf(line, "%128s %128s", u->id, u->secret) == 2);
    run_ms(w, 1000);
    return sign_in_user(w, u);
}

/* ---- requests ---- */

/* Sends a request and returns the reply's code. Copies an error's message to `err` unless that is
 * NULL. */
static inline int request_with_error(struct client *c, uint8_t kind, const void *message,
                                     char err[ERR_MAX])
{
    const struct got *g = client_await(c, client_send(c, kind, message, NULL, 0), 15000);
    if (g != NULL && g->kind == FRAME_ERROR && err != NULL) {
        Sluice__Error *e = sluice__error__unpack(NULL, g->len, g->message);
        err_set(err, "%s", e->message);
        sluice__error__free_unpacked(e, NULL);
    }
    return decode(g).code;
}

static inline int request_code(struct client *c, uint8_t kind, const void *message)
{
    return request_with_error(c, kind, message, NULL);
}

static inline struct user make_user(struct client *admin, const char *name)
{
    struct user u = {0};
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__USER_CREATE;
    m.user = TEXT(name);
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &m) == 0);
    m.kind = SLUICE__ACCESS_CHANGE__KIND__KEY_CREATE;
    const struct got *g =
        client_await(admin, client_send(admin, FRAME_ACCESS_CHANGE, &m, NULL, 0), 15000);
    CHECK(decode(g).code == 0);
    Sluice__AccessReply *r = sluice__access_reply__unpack(NULL, g->len, g->message);
    snprintf(u.id, sizeof u.id, "%s", r->key->id);
    snprintf(u.secret, sizeof u.secret, "%s", r->key->secret);
    sluice__access_reply__free_unpacked(r, NULL);
    return u;
}

static inline void set_policy(struct client *admin, const char *name, const char *document,
                              const char *user)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = SLUICE__ACCESS_CHANGE__KIND__POLICY_SET;
    m.policy = TEXT(name);
    m.document = TEXT(document);
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &m) == 0);
    if (user != NULL) {
        Sluice__AccessChange attach = SLUICE__ACCESS_CHANGE__INIT;
        attach.kind = SLUICE__ACCESS_CHANGE__KIND__ATTACH;
        attach.policy = TEXT(name);
        attach.user = TEXT(user);
        CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &attach) == 0);
    }
    run_ms(admin->w, 100); /* let the change reach the lanes */
}

static inline void user_change(struct client *admin, Sluice__AccessChange__Kind kind,
                               const char *user)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = kind;
    m.user = TEXT(user);
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &m) == 0);
    run_ms(admin->w, 100);
}

#endif
