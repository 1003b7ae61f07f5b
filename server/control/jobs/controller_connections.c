/* controller_connections.c: requests about connections, which are named addresses with their
 * secrets.
 *
 * A secret is sealed with the cluster's own key, bound to the connection's name, before it enters
 * the log. It is decrypted only for a worker that acts for a job which uses the connection
 * (controller_jobs.c). */
#include "server/control/jobs/connection_reach.h"
#include "server/control/controller_pools.h"
#include "server/control/jobs/job_recipients.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/jobs/own_connection.h"
#include "server/control/jobs/registries.h"
#include "server/control/keys/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/connection.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/s3_auth.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/keys/keys.h"
#include "server/state/access_state.h"

enum { CONNECTIONS_MAX = CLUSTER_CONNECTIONS_MAX };

#define CHANGE(name) SLUICE__CONNECTION_CHANGE__CHANGE__##name
#define TEXT(s) ((char *)(uintptr_t)(s))
static const char empty_string[] = "";

/* ---- lookup ---- */

/* Returns the encryption context of a connection's secret, so that the secret decrypts only under
 * the same account and name. */
struct crypt_bytes connection_context(const char *account, const char *name,
                                      char out[CONNECTION_CONTEXT_MAX])
{
    int n = snprintf(out, CONNECTION_CONTEXT_MAX, "%s/%s", account, name);
    return (struct crypt_bytes){out, (size_t)n};
}

static Sluice__Connection *read_connection(const struct access_object *o)
{
    return sluice__connection__unpack(unpack_memory(), o->n, o->body);
}

Sluice__Connection *connection_shown(const struct cluster_map *map, const struct access_object *o,
                                     const struct keyring *ring, int *code)
{
    Sluice__Connection *x = read_connection(o);
    *code = x != NULL ? SLUICE_E_OK : SLUICE_E_CORRUPT;
    if (x == NULL) {
        return NULL;
    }
    if (ring != NULL && x->sealed.len > KEYRING_BLOB) {
        char name[CONNECTION_CONTEXT_MAX], *secret = xcalloc(1, x->sealed.len - KEYRING_BLOB + 1);
        *code = keyring_decrypt(ring, connection_context(o->account, o->name, name),
                                (struct crypt_bytes){x->sealed.data, x->sealed.len}, secret, NULL);
        x->secret = secret; /* the stored body has no plaintext secret to free */
    }
    x->name = xstrdup(o->name);
    x->account = xstrdup(o->account);
    x->tls_by_default = map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
    connection_prepare_reply(x, ring != NULL);
    free(x->sealed.data);
    x->sealed = (ProtobufCBinaryData){0};
    if (*code != SLUICE_E_OK) {
        sluice__connection__free_unpacked(x, NULL);
        return NULL;
    }
    return x;
}

/* Finds a connection by name or, if `name` is empty, the default of its kind. Without a default,
 * returns the only connection of the kind, or else the only one that existed at `at_ms`. `skip_own`
 * excludes connections created with a delivery, because any user of Firehose's API can create
 * those. */
static const struct access_object *find_connection(const struct cluster_map *map,
                                                   const char *account, const char *name,
                                                   Sluice__Connection__Kind kind,
                                                   const Sluice__JobInfo *job, bool skip_own)
{
    const struct access_state *s = map != NULL ? map->jobs : NULL;
    const struct access_object *only = NULL, *chosen = NULL, *earlier = NULL, *oldest = NULL;
    uint64_t oldest_ms = UINT64_MAX;
    unsigned of_kind = 0, n_earlier = 0;
    for (unsigned i = access_state_position(s, ACCESS_CONNECTION, account, name);
         s != NULL && i < s->n && s->objects[i].type == ACCESS_CONNECTION &&
         strcmp(s->objects[i].account, account) == 0;
         i++) {
        const struct access_object *o = &s->objects[i];
        if (name[0] != '\0' && strcmp(o->name, name) != 0) {
            break;
        }
        Sluice__Connection *x = read_connection(o);
        bool skip = x == NULL || (skip_own && !x->by_default && own_connection_has_name(o->name));
        if (!skip && (x->kind == kind || kind == SLUICE__CONNECTION__KIND__ANY)) {
            of_kind++;
            only = o;
            chosen = x->by_default ? o : chosen;
            if (x->created_ms < oldest_ms) {
                oldest_ms = x->created_ms;
                oldest = o;
            }
            if (job == NULL || x->created_ms <= job->created_ms) {
                n_earlier++;
                earlier = o;
            }
        }
        sluice__connection__free_unpacked(x, NULL);
    }
    if (name[0] != '\0' || of_kind == 1) {
        return only;
    }
    if (chosen == NULL && n_earlier == 0 && job != NULL && oldest_ms <= job->updated_ms) {
        return oldest; /* an update made the job use it, while it was the only one */
    }
    return chosen == NULL && n_earlier == 1 ? earlier : chosen;
}

const struct access_object *connection_find(const struct cluster_map *map, const char *account,
                                            const char *name, Sluice__Connection__Kind kind)
{
    return find_connection(map, account, name, kind, NULL, false);
}

const struct access_object *connection_find_for_job(const struct cluster_map *map,
                                                    const char *account, const Sluice__JobInfo *job,
                                                    const struct job_need *need)
{
    bool skip_own = job->strict_connections && (*need->name)[0] == '\0';
    return find_connection(map, account, *need->name, need->kind, job, skip_own);
}

Sluice__Connection *job_read_destination(const struct cluster_map *map, const char *account,
                                         const Sluice__JobInfo *stored, const Sluice__Delivery *d)
{
    const struct access_object *o =
        find_connection(map, account, d->connection, d->to, stored, d->connection[0] == '\0');
    int code;
    return o != NULL ? connection_shown(map, o, NULL, &code) : NULL;
}

/* ---- reading ---- */

static bool may_describe(const struct call *call, const struct access_object *o)
{
    const struct rights r = call_rights(call);
    return rights_on_connection(&r, &call->caller, "sluice:DescribeConnection", o->account, o->name,
                                NULL) == SLUICE_E_OK;
}

/* A webhook's URL often has a token in its path or query. A caller who may only list connections
 * sees the host alone. One who may update the connection needs the whole address to keep it. */
static void mask_url(const struct call *call, const struct access_object *o, Sluice__Connection *c)
{
    const struct rights r = call_rights(call);
    const struct job_destination *d = connection_kind_find(c->kind);
    const char *host = d != NULL && d->url_has_secret ? strstr(c->address, "://") : NULL;
    size_t len = host != NULL ? (size_t)(host + 3 - c->address) + strcspn(host + 3, "/?#") : 0;
    if (host == NULL || strlen(c->address) <= len + 1 || may_describe(call, o) ||
        rights_on_connection(&r, &call->caller, "sluice:UpdateConnection", o->account, o->name,
                             NULL) == SLUICE_E_OK) {
        return;
    }
    c->address = xrealloc(c->address, len + sizeof "/***");
    memcpy(c->address + len, "/***", sizeof "/***");
}

bool connection_known(const struct call *call)
{
    Sluice__ConnectionList *m =
        sluice__connection_list__unpack(unpack_memory(), call->len, call->message);
    const struct cluster_map *map = call->c->map;
    bool known =
        m->name[0] == '\0' ||
        (map != NULL && access_state_find(map->jobs, ACCESS_CONNECTION, m->account, m->name));
    sluice__connection_list__free_unpacked(m, NULL);
    return known;
}

void read_connections(struct call *call)
{
    Sluice__ConnectionList *m =
        sluice__connection_list__unpack(unpack_memory(), call->len, call->message);
    const struct access_state *s = call->c->map->jobs;
    Sluice__Connection **list = xcalloc(CONNECTIONS_MAX, sizeof *list);
    Sluice__ConnectionListReply reply = SLUICE__CONNECTION_LIST_REPLY__INIT;
    int code;
    for (unsigned i = access_state_position(s, ACCESS_CONNECTION, m->account, m->name);
         s != NULL && i < s->n && reply.n_connections < CONNECTIONS_MAX; i++) {
        const struct access_object *o = &s->objects[i];
        if (o->type != ACCESS_CONNECTION || strcmp(o->account, m->account) != 0 ||
            (m->name[0] != '\0' && strcmp(o->name, m->name) != 0)) {
            break;
        }
        Sluice__Connection *x = connection_shown(call->c->map, o, NULL, &code);
        if (x != NULL) {
            mask_url(call, o, x);
            list[reply.n_connections++] = x;
        }
    }
    if (m->name[0] != '\0' && reply.n_connections == 0) {
        char err[ERR_MAX];
        err_set(err, "there is no connection %.*s", ACCESS_NAME_MAX, m->name);
        call_error(call, SLUICE_E_NOT_FOUND, err);
    } else {
        reply.connections = list;
        reply.map_version = call->c->map->version;
        call_answer(call, FRAME_CONNECTION_LIST_REPLY, &reply);
    }
    for (size_t i = 0; i < reply.n_connections; i++) {
        sluice__connection__free_unpacked(list[i], NULL);
    }
    free(list);
    sluice__connection_list__free_unpacked(m, NULL);
}

/* ---- changes ---- */

struct connection_change {
    struct controller *c;
    struct call *call;
    const Sluice__ConnectionChange *m;
    const struct access_object *before;
    struct controller_entry e;
    uint8_t *body;
    char err[ERR_MAX];
};

bool connection_is_used_by(const struct cluster_map *map, const struct access_object *connection,
                           Sluice__JobInfo *job)
{
    struct job_need needs[JOB_NEEDS_MAX];
    size_t n = job_needs(job, needs);
    bool uses = false;
    for (size_t i = 0; i < n && !uses; i++) {
        uses = connection_find_for_job(map, connection->account, job, &needs[i]) == connection;
    }
    return uses;
}

struct user_search {
    const struct cluster_map *map;
    const struct access_object *connection, *except;
};

static bool job_uses_connection(const void *arg, const struct access_object *o,
                                Sluice__JobInfo *job)
{
    const struct user_search *s = arg;
    return o != s->except && connection_is_used_by(s->map, s->connection, job);
}

const struct access_object *connection_first_user(const struct cluster_map *map,
                                                  const struct access_object *connection,
                                                  const struct access_object *except)
{
    const struct user_search search = {.map = map, .connection = connection, .except = except};
    return job_first(map, connection->account, job_uses_connection, &search);
}

static int seal_secret(struct connection_change *x, const char *secret, uint8_t *sealed)
{
    struct keyring *ring = keys_keyring(x->c->o.keys);
    char name[CONNECTION_CONTEXT_MAX];
    int code = SLUICE_E_KEY_UNAVAILABLE;
    if (ring != NULL && x->c->map->keys != NULL && x->c->map->keys->own != NULL) {
        code = keyring_encrypt(ring, x->c->o.env, x->c->map->keys->own->id,
                               connection_context(x->m->account, x->m->connection->name, name),
                               (struct crypt_bytes){secret, strlen(secret)}, sealed);
    }
    return code == SLUICE_E_OK
               ? code
               : err_code(
                     code, x->err,
                     "cannot encrypt secrets: the vault of the controller's leader is not open");
}

static int check_no_other_default(struct connection_change *x, const Sluice__Connection *next)
{
    const struct access_object *o =
        next->by_default ? connection_find(x->c->map, x->m->account, "", next->kind) : NULL;
    Sluice__Connection *other = o != NULL && o != x->before ? read_connection(o) : NULL;
    bool taken = other != NULL && other->by_default;
    sluice__connection__free_unpacked(other, NULL);
    return taken ? err_code(call_set_reason(x->call, SLUICE_REASON_OBSTRUCTED), x->err,
                            "connection %s is already the default for %s: run 'sluice connection "
                            "update %s --no-default' first",
                            o->name, connection_noun(next->kind), o->name)
                 : SLUICE_E_OK;
}

static bool relies_on_default(const void *kind, const struct access_object *o, Sluice__JobInfo *job)
{
    struct job_need needs[JOB_NEEDS_MAX];
    size_t n = job_needs(job, needs);
    bool relies = false;
    (void)o;
    for (size_t i = 0; i < n && !relies; i++) {
        relies =
            (*needs[i].name)[0] == '\0' && needs[i].kind == *(const Sluice__Connection__Kind *)kind;
    }
    return relies;
}

/* The default receives the records of other users' jobs, so a permission on one name cannot choose
 * it. Redirecting jobs that exist already is equivalent to updating their connection. */
static int authorize_default(struct connection_change *x, const Sluice__Connection *old,
                             const Sluice__Connection *next)
{
    if (!next->by_default || (old != NULL && old->by_default && old->kind == next->kind)) {
        return SLUICE_E_OK;
    }
    const struct rights r = call_rights(x->call);
    bool updates =
        old != NULL || job_first(x->c->map, x->m->account, relies_on_default, &next->kind) != NULL;
    const char *action = updates ? "sluice:UpdateConnection" : "sluice:CreateConnection";
    if (rights_on_connection(&r, &x->call->caller, action, x->m->account, "*", NULL) != 0) {
        return err_code(
            SLUICE_E_DENIED, x->err,
            "the default applies to all users' jobs: setting it needs %s on connection/*", action);
    }
    return SLUICE_E_OK;
}

/* Authorizes a change that sends the records of existing jobs to another server. */
static int authorize_redirection(struct connection_change *x, const Sluice__Connection *old,
                                 const Sluice__Connection *next)
{
    bool redirects = old == NULL ? next->by_default
                                 : old->by_default != next->by_default || old->kind != next->kind ||
                                       strcmp(old->address, next->address) != 0;
    Sluice__Connection__Kind kind = next->by_default ? next->kind : SLUICE__CONNECTION__KIND__ANY;
    return redirects
               ? job_recipients_check_connection(x->call, x->m->account, x->before, kind, x->err)
               : SLUICE_E_OK;
}

/* Returns why the change could reveal a secret, or NULL. */
static const char *find_exposure(const struct cluster_map *map, const Sluice__Connection *old,
                                 Sluice__Connection next)
{
    Sluice__Connection before = old != NULL ? *old : (Sluice__Connection)SLUICE__CONNECTION__INIT;
    next.tls_by_default = before.tls_by_default = map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
    bool has_old_default =
        connection_follows_tls_default(&before) && strcmp(before.address, next.address) == 0;
    if (!next.tls_by_default && connection_follows_tls_default(&next) && !has_old_default) {
        return "the password could be sent without TLS until the cluster has feature level 19: "
               "end the address with ?sslmode=verify-full, or ?sslmode=disable to accept that";
    }
    /* Otherwise a user who may change a connection could have its secret sent to their server. */
    bool keeps_secret = next.sealed.len > 0 && next.secret[0] == '\0';
    return keeps_secret ? connection_needs_secret(&before, &next) : NULL;
}

/* Validates the requested connection and encodes it into the log entry. It replaces `old` entirely,
 * except that an empty secret keeps the stored one. */
static int encode_connection(struct connection_change *x, const Sluice__Connection *old)
{
    Sluice__Connection next = *x->m->connection;
    uint8_t sealed[KEYRING_PLAIN_MAX + KEYRING_BLOB];
    /* It is also the connection's version. */
    next.updated_ms = max_u64(controller_time(x->c), old != NULL ? old->updated_ms + 1 : 0);
    /* With its old age, a connection of another kind could displace the one that a job uses. */
    next.created_ms = old != NULL && old->kind == next.kind ? old->created_ms : next.updated_ms;
    bool has_secret = old != NULL && s3_auth_get(&next) != S3_AUTH_WORKER;
    next.sealed = has_secret ? old->sealed : (ProtobufCBinaryData){0};
    next.tls = connection_choose_tls(old, &next);
    if (authorize_default(x, old, &next) != SLUICE_E_OK ||
        connection_authorize_reach(x->call, x->m->account, old, &next, x->err) != SLUICE_E_OK ||
        authorize_redirection(x, old, &next) != SLUICE_E_OK) {
        return SLUICE_E_DENIED;
    }
    if (!connection_check_security(&next, x->err)) {
        return SLUICE_E_INVALID;
    }
    const char *reason = find_exposure(x->c->map, old, next);
    if (reason != NULL) {
        return err_code(SLUICE_E_INVALID, x->err, "%s", reason);
    }
    next.tls_by_default = false; /* it is not stored */
    if (next.secret[0] != '\0') {
        int code = seal_secret(x, next.secret, sealed);
        if (code != SLUICE_E_OK) {
            return code;
        }
        next.sealed = (ProtobufCBinaryData){strlen(next.secret) + KEYRING_BLOB, sealed};
    }
    next.name = next.account = next.secret = next.warning = TEXT(empty_string);
    Sluice__Caller author = SLUICE__CALLER__INIT;
    author.kind = (uint32_t)x->call->caller.kind;
    author.account = TEXT(x->call->caller.account);
    author.user = TEXT(x->call->caller.user);
    bool authored = old == NULL || x->m->connection->secret[0] != '\0' ||
                    strcmp(next.address, old->address) != 0 || strcmp(next.ca, old->ca) != 0 ||
                    next.kind != old->kind;
    next.author = !authored ? old->author : x->call->caller.kind == CALLER_USER ? &author : NULL;
    int code = check_no_other_default(x, &next);
    size_t n = sluice__connection__get_packed_size(&next);
    sluice_assert(n <= ACCESS_BODY_MAX); /* guaranteed by check_connection() */
    x->body = xmalloc(n);
    sluice__connection__pack(&next, x->body);
    x->e.access.body = x->body;
    x->e.access.n = (uint32_t)n;
    return code;
}

static unsigned count_connections(const struct access_state *s)
{
    return access_state_position(s, ACCESS_JOB, "", "");
}

static void begin_entry(struct connection_change *x)
{
    struct access_entry *e = &x->e.access;
    e->type = ACCESS_CONNECTION;
    snprintf(e->account, sizeof e->account, "%s", x->m->account);
    snprintf(e->name, sizeof e->name, "%s", x->m->connection->name);
    x->before = access_state_find(x->c->map->jobs, ACCESS_CONNECTION, e->account, e->name);
    e->known = x->before != NULL ? x->before->index : 0;
}

static int encode_new_connection(struct connection_change *x)
{
    return x->before == NULL && count_connections(x->c->map->jobs) >= CONNECTIONS_MAX
               ? err_code(SLUICE_E_LIMIT, x->err,
                          "the cluster has reached the limit of %d connections: delete one first",
                          CONNECTIONS_MAX)
               : encode_connection(x, NULL);
}

int connection_prepare_entry(struct call *call, const char *account, Sluice__Connection *wanted,
                             bool update, struct controller_entry *e, uint8_t **body,
                             char err[ERR_MAX])
{
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    Sluice__Connection next = *wanted;
    m.account = TEXT(account);
    m.connection = &next;
    struct connection_change x = {.c = call->c, .call = call, .m = &m, .e.kind = CONTROLLER_JOB};
    begin_entry(&x);
    Sluice__Connection *old = update ? read_connection(x.before) : NULL;
    if (old != NULL && strcmp(old->address, next.address) == 0) {
        next.ca = old->ca;
    }
    const char *closed = NULL;
    int code = controller_keys_missing(x.c, &closed);
    if (code == SLUICE_E_OK) {
        code = old != NULL ? encode_connection(&x, old) : encode_new_connection(&x);
    }
    err_set(err, "%s", closed != NULL && x.err[0] == '\0' ? closed : x.err);
    sluice__connection__free_unpacked(old, NULL);
    *e = x.e;
    *body = x.body;
    return code;
}

static int make_entry(struct connection_change *x)
{
    const char *name = x->m->connection->name;
    begin_entry(x);
    if (x->m->change == CHANGE(CREATE)) {
        return x->before != NULL
                   ? err_code(SLUICE_E_EXISTS, x->err, "connection %s already exists", name)
                   : encode_new_connection(x);
    }
    if (x->before == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->err, "there is no connection %s", name);
    }
    const struct access_object *job = connection_first_user(x->c->map, x->before, NULL);
    const struct map_stream *stream = registry_first_stream(x->c->map, x->before);
    if (stream != NULL && (x->m->change == CHANGE(DELETE) ||
                           x->m->connection->kind != SLUICE__CONNECTION__KIND__REGISTRY)) {
        return err_code(SLUICE_E_IN_USE, x->err,
                        "connection %s is the registry of stream %s: change that first, with "
                        "'sluice stream formats'",
                        name, stream->name);
    }
    if (x->m->change == CHANGE(DELETE)) {
        return job == NULL ? SLUICE_E_OK
                           : err_code(SLUICE_E_IN_USE, x->err, "connection %s is used by %s", name,
                                      job->name);
    }
    Sluice__Connection *old = read_connection(x->before);
    int code =
        old == NULL ? SLUICE_E_CORRUPT
        : x->m->version != 0 && x->m->version != old->updated_ms
            ? err_code(SLUICE_E_REFUSED, x->err,
                       "connection %s was changed concurrently: read it again and retry", name)
        : old->kind != x->m->connection->kind && job != NULL
            ? err_code(SLUICE_E_IN_USE, x->err,
                       "connection %s is used by %s: its kind cannot change", name, job->name)
            : encode_connection(x, old);
    sluice__connection__free_unpacked(old, NULL);
    return code;
}

static void on_applied(struct call *call, const struct controller_result *r)
{
    Sluice__ConnectionChange *m =
        sluice__connection_change__unpack(unpack_memory(), call->len, call->message);
    const struct access_object *o =
        access_state_find(call->c->map->jobs, ACCESS_CONNECTION, m->account, m->connection->name);
    if (r->code != SLUICE_E_OK) {
        call_error(
            call, r->code,
            r->code == SLUICE_E_LIMIT
                ? "the cluster is limited to 6 MiB of jobs and connections: delete some first"
                : NULL);
    } else {
        int code;
        Sluice__ConnectionReply reply = SLUICE__CONNECTION_REPLY__INIT;
        Sluice__Connection name_only = SLUICE__CONNECTION__INIT;
        /* A repeated request id gets a reply about whatever is stored now. */
        Sluice__Connection *stored = o != NULL && may_describe(call, o)
                                         ? connection_shown(call->c->map, o, NULL, &code)
                                         : NULL;
        name_only.name = m->connection->name;
        name_only.account = m->account;
        reply.connection = stored != NULL ? stored : &name_only;
        reply.map_version = call->c->map->version;
        call_answer(call, FRAME_CONNECTION_CHANGE_REPLY, &reply);
        sluice__connection__free_unpacked(stored, NULL);
    }
    explicit_bzero(m->connection->secret, strlen(m->connection->secret));
    sluice__connection_change__free_unpacked(m, NULL);
}

void lead_connection(struct call *call)
{
    struct controller *c = call->c;
    if (controller_proposing(c, CONTROLLER_JOB) || call_has_earlier(call) ||
        controller_proposing(c, CONTROLLER_STREAM_COLUMNS)) { /* formats may name it */
        call_wait(call);
        return;
    }
    controller_fresh_map(c);
    Sluice__ConnectionChange *m =
        sluice__connection_change__unpack(unpack_memory(), call->len, call->message);
    struct connection_change x = {.c = c, .call = call, .m = m, .e = {.kind = CONTROLLER_JOB}};
    struct controller_result known = {0};
    const char *closed = NULL;
    int code = SLUICE_E_OK;
    memcpy(x.e.request_id, m->request_id.data, 16);
    if (controller_machine_known_request(c->machine, m->request_id.data, &known)) {
        on_applied(call, &known);
    } else if ((code = controller_keys_missing(c, &closed)) == SLUICE_E_NOT_READY) {
        call_retry(call, code);
    } else if (code != SLUICE_E_OK) {
        call_error(call, code, closed);
    } else if ((code = make_entry(&x)) != SLUICE_E_OK) {
        call_error(call, code, x.err[0] != '\0' ? x.err : NULL);
    } else {
        call_propose(call, &x.e, on_applied);
    }
    free(x.body);
    explicit_bzero(m->connection->secret, strlen(m->connection->secret));
    sluice__connection_change__free_unpacked(m, NULL);
}

/* ---- validation on the node that received the request ---- */

int check_connection(struct call *call, const Sluice__ConnectionChange *m, const char **err)
{
    const Sluice__Connection *x = m->connection;
    call->level =
        (unsigned)max_u64(FEATURE_LEVEL_JOBS, x != NULL ? connection_get_feature_level(x) : 0);
    *err = call->reason;
    if (x == NULL || (unsigned)m->change > CHANGE(DELETE)) {
        *err = "a connection can only be created, updated or deleted";
    } else if (!stream_name_ok(x->name) || strlen(x->name) > JOB_NAME_MAX) {
        *err = "a connection name must have 1 to 64 characters from a-z A-Z 0-9 _ . -";
    } else if (m->change == CHANGE(DELETE)) {
        return SLUICE_E_OK;
    } else if (strlen(x->secret) > KEYRING_PLAIN_MAX) {
        *err = "a secret is limited to 4096 bytes";
    } else if (connection_ok(x, call->reason)) {
        return SLUICE_E_OK;
    }
    return SLUICE_E_INVALID;
}
