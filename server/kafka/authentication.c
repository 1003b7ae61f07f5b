/* Identifies a connection's caller, once: by SASL if the client starts with it, and otherwise by
 * its certificate, as far as its listener accepts them. A node's certificate is not accepted (K12).
 *
 * Clients treat SASL_AUTHENTICATION_FAILED as final, so a temporary failure only disconnects. */
#include "server/access/web_identity.h"
#include "server/front/front.h"
#include "server/kafka/connection.h"
#include "server/kafka/handlers.h"
#include "server/kafka/scram_cache.h"
#include "server/lane/lane_audit.h"
#include "storage/tls/env_tls_conn.h"

enum { NONCE_BYTES = 16 };

enum sasl_mechanism {
    MECHANISM_PLAIN,
    MECHANISM_SCRAM_256,
    MECHANISM_SCRAM_512,
    MECHANISM_BEARER,
    MECHANISMS
};
static const char *const mechanism_names[MECHANISMS] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512",
                                                        "OAUTHBEARER"};

struct kafka_sasl {
    enum sasl_mechanism mechanism;
    bool bare_tokens, challenged;
    uint8_t salt[SCRAM_SALT_SIZE];
    struct scram_exchange scram;
};

static bool auth_is_on(const struct kafka_connection *c)
{
    return settings_auth(&c->front->lane->node->settings);
}

bool kafka_sasl_expects_bare_token(const struct kafka_connection *c)
{
    return c->sasl != NULL && c->sasl->bare_tokens;
}

size_t kafka_unauthenticated_limit(const struct kafka_connection *c)
{
    return c->sasl != NULL && c->sasl->mechanism == MECHANISM_BEARER
               ? KAFKA_BEARER_BYTES_MAX
               : KAFKA_UNAUTHENTICATED_BYTES_MAX;
}

void kafka_sasl_free(struct kafka_connection *c)
{
    free(c->sasl);
    c->sasl = NULL;
}

/* ---- outcomes ---- */

/* Closes the connection if the caller has too many. No response is written after that. */
void kafka_accept_caller(struct kafka_connection *c, const struct caller *caller)
{
    struct lane *l = c->front->lane;
    if (!kafka_front_admit(c, caller)) {
        return;
    }
    bool secure = c->caller.secure;
    c->caller = *caller;
    c->caller.secure = secure;
    caller_comes_from(&c->caller, c->peer);
    memcpy(c->account, caller->kind == CALLER_USER ? caller->account : l->settings.account,
           sizeof c->account);
    if (!caller_is_role(caller)) { /* server/oidc/ records these, with the token's subject */
        lane_audit_connect(l, &c->caller, "kafka");
    }
    c->shards = front_client_open_for_lane(l, &c->caller, c->account);
    kafka_sasl_free(c);
}

static void refuse_caller(struct kafka_connection *c, const char *access_key, const char *reason)
{
    struct lane *l = c->front->lane;
    struct caller caller = c->caller;
    if (access_key[0] != '\0') {
        access_key_named(l->access, access_key, strlen(access_key), caller.access_key);
    }
    lane_audit(l, &(struct audit_event){.action = "sluice:Connect",
                                        .resource = "*",
                                        .detail = "Kafka",
                                        .caller = &caller,
                                        .outcome = AUDIT_UNAUTHENTICATED,
                                        .reason = reason});
    c->front->metrics.authentication_failures_total++;
    kafka_connection_log(c, reason);
    kafka_connection_drain(c);
}

/* ---- without SASL ---- */

static bool identify_without_sasl(const struct kafka_connection *c, struct caller *caller,
                                  char err[ERR_MAX])
{
    if (c->sasl != NULL) {
        return false;
    }
    if (!auth_is_on(c)) {
        caller->kind = CALLER_ANYONE;
        return true;
    }
    const struct tls_peer *peer = tls_conn_peer(&c->conn);
    return c->port->listener->certificates && peer->kind == TLS_PEER_USER &&
           access_by_certificate(c->front->lane->access, peer, caller, err) == 0;
}

bool kafka_needs_credentials(const struct kafka_connection *c)
{
    struct caller unused = {0};
    char err[ERR_MAX];
    return c->caller.kind == CALLER_NOBODY && !identify_without_sasl(c, &unused, err);
}

bool kafka_authenticate(struct kafka_connection *c)
{
    if (kafka_session_has_ended(c)) {
        refuse_caller(c, "", KAFKA_SESSION_ENDED);
        return false;
    }
    if (c->caller.kind != CALLER_NOBODY) {
        return true;
    }
    struct caller caller = {0};
    const struct kafka_listener *listener = c->port->listener;
    char reason[ERR_MAX];
    snprintf(reason, sizeof reason, "%s is required",
             listener->inherited ? "SASL with an access key, or a user's certificate,"
             : listener->scram   ? "SASL with an access key"
                                 : "a user's certificate");
    if (identify_without_sasl(c, &caller, reason)) {
        kafka_accept_caller(c, &caller);
        return c->slot.taken;
    }
    refuse_caller(c, "", reason);
    return false;
}

/* ---- SASL ---- */

/* A token can be replayed like a password, so it needs a listener that offers PLAIN. */
static bool is_offered(const struct kafka_connection *c, enum sasl_mechanism m)
{
    const struct kafka_listener *listener = c->port->listener;
    if (m == MECHANISM_BEARER) {
        return listener->plain && auth_is_on(c) &&
               access_state_count(access_get_state(c->front->lane->access), ACCESS_PROVIDER) > 0;
    }
    return m == MECHANISM_PLAIN ? listener->plain : listener->scram;
}

void kafka_handle_sasl_handshake(struct kafka_call *call)
{
    const struct kafka_sasl_handshake_request *request = call->request;
    struct kafka_sasl_handshake_response *response = call->response;
    struct kafka_connection *c = call->connection;
    KAFKA_ARRAY(call, response, mechanisms, MECHANISMS);
    response->n_mechanisms = 0;
    enum sasl_mechanism chosen = MECHANISMS;
    for (enum sasl_mechanism m = 0; m < MECHANISMS; m++) {
        if (is_offered(c, m)) {
            response->mechanisms[response->n_mechanisms++] = mechanism_names[m];
            chosen = strcmp(request->mechanism, mechanism_names[m]) == 0 ? m : chosen;
        }
    }
    bool renews = c->principal != NULL && chosen == MECHANISM_BEARER && call->version > 0;
    if ((c->caller.kind != CALLER_NOBODY && !renews) || c->sasl != NULL) {
        response->error_code = KAFKA_E_ILLEGAL_SASL_STATE;
        kafka_connection_reject(c, "a connection can authenticate only once");
    } else if (chosen == MECHANISMS) {
        response->error_code = KAFKA_E_UNSUPPORTED_SASL_MECHANISM;
        refuse_caller(c, "", "the SASL mechanism is not supported");
    } else {
        c->sasl = xcalloc(1, sizeof *c->sasl);
        c->sasl->mechanism = chosen;
        c->sasl->bare_tokens = call->version == 0;
        c->sasl->scram.hash = chosen == MECHANISM_SCRAM_512 ? SCRAM_SHA_512 : SCRAM_SHA_256;
    }
    kafka_call_respond(call);
}

static struct kafka_bytes token_of(const struct kafka_call *call)
{
    const struct kafka_sasl_authenticate_request *request = call->request;
    return request->auth_bytes;
}

static void send_token(struct kafka_call *call, const char *token)
{
    struct kafka_sasl_authenticate_response *response = call->response;
    response->error_message = NULL;
    response->auth_bytes = (struct kafka_bytes){(const uint8_t *)token, strlen(token)};
    kafka_call_respond(call);
}

/* Only the logs get the reason. */
static void fail_sasl(struct kafka_call *call, const char *access_key, const char *reason)
{
    struct kafka_sasl_authenticate_response *response = call->response;
    response->error_code = KAFKA_E_SASL_AUTHENTICATION_FAILED;
    response->error_message = "Authentication failed: the username must be the ID of an enabled "
                              "access key, and the password its secret";
    refuse_caller(call->connection, access_key, reason);
    kafka_call_respond(call);
}

/* Returns an access key's secret and user. Otherwise finishes the call and returns NULL. */
static const char *find_secret(struct kafka_call *call, const char *access_key, struct caller *user)
{
    const char *secret = NULL;
    int code = access_by_key(call->lane->access, access_key, strlen(access_key), user, &secret);
    if (code == SLUICE_E_UNAUTHENTICATED) {
        fail_sasl(call, access_key, "the access key does not exist, or it or its user is disabled");
    } else if (code != 0) {
        kafka_call_close(call, "this node currently cannot decrypt access key secrets");
    }
    return code == 0 ? secret : NULL;
}

/* With auth = on, a listener offers PLAIN only over TLS or on a loopback address. */
static void authenticate_plain(struct kafka_call *call)
{
    char access_key[SASL_NAME_MAX + 1];
    struct kafka_bytes password;
    struct caller caller = {.kind = CALLER_ANYONE};
    if (!sasl_plain_parse(token_of(call), access_key, &password)) {
        fail_sasl(call, "", "the PLAIN message is malformed or names two users");
        return;
    }
    if (auth_is_on(call->connection)) {
        const char *secret = find_secret(call, access_key, &caller);
        if (secret == NULL) {
            return;
        }
        if (!sasl_plain_matches(password, secret)) {
            fail_sasl(call, access_key, "the secret does not belong to the access key");
            return;
        }
    }
    kafka_accept_caller(call->connection, &caller);
    send_token(call, "");
}

static void begin_scram(struct kafka_call *call)
{
    struct kafka_sasl *sasl = call->connection->sasl;
    if (!scram_read_first(&sasl->scram, token_of(call))) {
        fail_sasl(call, "", "the SCRAM message is malformed or names two users");
        return;
    }
    uint8_t bytes[NONCE_BYTES];
    char nonce[2 * NONCE_BYTES + 1];
    env_random(call->lane->env, bytes, sizeof bytes);
    *hex_write(nonce, bytes, sizeof bytes) = '\0';
    scram_salt(call->lane->node->identity.cluster_id, sasl->scram.name, sasl->salt);
    scram_challenge(&sasl->scram, nonce, sasl->salt);
    sasl->challenged = true;
    send_token(call, sasl->scram.server_first);
}

/* Runs again after a key derivation, during which the access key may have been disabled. */
static void finish_scram(void *arg)
{
    struct kafka_call *call = arg;
    struct kafka_connection *c = call->connection;
    const struct scram_exchange *scram = &c->sasl->scram;
    if (c->state != KAFKA_CONNECTION_OPEN) {
        kafka_call_finish(call);
        return;
    }
    struct caller caller = {0};
    const char *secret = find_secret(call, scram->name, &caller);
    if (secret == NULL) {
        return;
    }
    if (c->front->scram_cache == NULL) {
        c->front->scram_cache = kafka_scram_cache_new(call->lane->env);
    }
    const struct scram_keys *keys = kafka_scram_cache_get(
        c->front->scram_cache, scram->hash, secret, c->sasl->salt, finish_scram, call);
    if (keys == NULL) {
        return;
    }
    char server_final[SCRAM_FINAL_SIZE];
    if (!scram_verify(scram, token_of(call), keys, server_final)) {
        fail_sasl(call, scram->name, "the SCRAM proof does not match the access key's secret");
        return;
    }
    kafka_accept_caller(c, &caller);
    send_token(call, server_final);
}

void kafka_handle_sasl_authenticate(struct kafka_call *call)
{
    const struct kafka_sasl *sasl = call->connection->sasl;
    if (sasl == NULL) {
        struct kafka_sasl_authenticate_response *response = call->response;
        response->error_code = KAFKA_E_ILLEGAL_SASL_STATE;
        response->error_message = "SaslAuthenticate must follow SaslHandshake";
        kafka_connection_reject(call->connection, "%s", response->error_message);
        kafka_call_respond(call);
    } else if (sasl->mechanism == MECHANISM_PLAIN) {
        authenticate_plain(call);
    } else if (sasl->mechanism == MECHANISM_BEARER) {
        kafka_authenticate_bearer(call);
    } else if (!sasl->challenged) {
        begin_scram(call);
    } else {
        finish_scram(call);
    }
}
