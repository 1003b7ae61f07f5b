/* node_tls.c: see node_tls.h. A look at the files is a job, every 5 s; only if they hold something else than at the last look are contexts made of them. */
#include "server/node/node_tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/node/node_impl.h"
#include "storage/tls/env_tls_conn.h"

enum { LOOK_MS = 5000, WARN_DAYS = 14, DAY_S = 86400, DIGEST = 32 };

struct contexts {
    struct tls_context *native, *kinesis, *web; /* NULL: not wanted */
    struct tls_context *kafka[KAFKA_LISTENERS_MAX];
    int64_t ends_s;                             /* of the node's certificate; 0: there is none */
};

/* Lives until no job uses it, which may be longer than the node. */
struct node_tls {
    struct node *node;        /* NULL: it has ended */
    struct env *env;
    struct settings settings; /* never change */
    struct kafka_listeners kafka; /* owns their contexts; NULL: the listener uses the native one */
    struct env_timer timer;
    struct env_job job;
    bool looking, again;      /* a job is under way; SIGHUP came meanwhile */
    bool asked;               /* the job is for a SIGHUP: files that hold the same are taken, too, and the outcome is told */
    uint8_t digest[DIGEST];   /* of what was last looked at */
    bool failed, told;        /* and could not be used, so it is tried at each look; told once it stays so: a certificate is often there before its key, or before its time */
    struct tls_context *serving; /* what is renewed; NULL: only the endpoint's is */
    int64_t ends_s, warned_days;
    void (*resume_stop)(void *node); /* the node is stopping, and waits for the job */
    char list_error[ERR_MAX];        /* why revocation lists cannot be read; "" if all can */
    /* The job's. */
    char seen_list_error[ERR_MAX];
    uint8_t seen[DIGEST];
    bool changed;
    int rc;
    char why[ERR_MAX];
    struct contexts made;
};

/* ---- from files ---- */

static void contexts_unref(struct contexts *c)
{
    tls_context_unref(c->native);
    tls_context_unref(c->kinesis);
    tls_context_unref(c->web);
    for (size_t i = 0; i < ARRAY_LEN(c->kafka); i++) {
        tls_context_unref(c->kafka[i]);
    }
    *c = (struct contexts){0};
}

static void broken(struct env_conn *c, const char *why)
{
    struct lane *l = c->env->user;
    l->metrics.tls_failures_total++;
    if (log_limit_ok(&l->limit_tls, env_now_ms(l->env), 10, 10000)) {
        char peer[96];
        env_conn_peer(c, peer, sizeof peer);
        log_warn(&l->log, "a TLS connection failed", "peer=%s reason=\"%s\"", peer, why);
    }
}

static int refuse(char err[256], const char *settings, const char *why)
{
    snprintf(err, 256, "%s: %.190s", settings, why);
    return SLUICE_E_INVALID;
}

static int check_own(struct tls_context *c, const struct settings *s, int64_t *ends_s, char err[256])
{
    struct tls_peer who;
    char why[ERR_MAX];
    int rc = tls_context_self(c, &who, false, ends_s, why);
    if (who.kind != TLS_PEER_NODE || who.node != s->node_id) {
        err_set(
            why,
            "the certificate must identify this node by the URI sluice:node:%llu, but it names %s",
            (unsigned long long)s->node_id, who.kind == TLS_PEER_NODE ? "another" : "none");
        rc = SLUICE_E_INVALID;
    }
    return rc == 0 ? 0 : refuse(err, "setting tls-cert", why);
}

static const uint8_t alpn[] = "\x02h2\x08http/1.1";

static int load_own(struct env *env, const struct settings *s, struct contexts *out, char err[256])
{
    const struct tls_options native = {.certificate = s->tls_cert, .key = s->tls_key, .authorities = s->tls_ca, .users = s->tls_clients_ca, .broken = broken};
    struct tls_options web = {.certificate = s->tls_cert, .key = s->tls_key, .alpn = alpn, .alpn_len = sizeof alpn - 1, .strangers = true};
    if (s->tls_clients_ca[0] != 0) { /* the console takes users by their certificates */
        web.authorities = s->tls_ca;
        web.users = s->tls_clients_ca;
    }
    char why[ERR_MAX];
    int rc = tls_context_open(env, &out->native, &native, why) == 0 && tls_context_open(env, &out->web, &web, why) == 0 ? 0 : refuse(err, "settings tls-cert, tls-key, tls-ca, tls-clients-ca", why);
    rc = rc == 0 ? check_own(out->native, s, &out->ends_s, err) : rc;
    if (rc != 0) {
        contexts_unref(out);
    }
    return rc;
}

/* The node's own certificate cannot be renewed, or has ended: whom others' revoked all the same. Nothing is made if the node's certificate does not come from these authorities: they are another
 * cluster's, or the certificate from the new ones is still to come. */
static void load_authorities(struct env *env, const struct settings *s, struct tls_context *serving, struct contexts *out)
{
    const struct tls_options native = {.authorities = s->tls_ca, .users = s->tls_clients_ca, .broken = broken};
    char why[ERR_MAX];
    struct tls_peer who;
    int64_t ends_s;
    if (tls_context_open(env, &out->native, &native, why) != 0 || tls_context_keep(out->native, serving, why) != 0 || tls_context_self(out->native, &who, true, &ends_s, why) != 0) {
        contexts_unref(out);
    }
}

/* serving: the context that is to be renewed; NULL at the start. What can be used is made even if something else cannot: 0, or what is wrong. */
static int load(struct env *env, const struct settings *s, struct tls_context *serving, struct contexts *out, char err[256])
{
    int rc = 0;
    *out = (struct contexts){0};
    if (settings_tls(s)) {
        rc = load_own(env, s, out, err);
        if (rc != 0 && serving != NULL) {
            load_authorities(env, s, serving, out);
        }
    }
    bool own = s->kinesis_tls_cert[0] == 0;
    if (!own || out->web != NULL) {
        const struct tls_options kinesis = {.certificate = own ? s->tls_cert : s->kinesis_tls_cert, .key = own ? s->tls_key : s->kinesis_tls_key, .alpn = alpn, .alpn_len = sizeof alpn - 1,
                                            .old_clients = true /* as AWS has it */};
        char why[ERR_MAX];
        if (tls_context_open(env, &out->kinesis, &kinesis, why) != 0 && rc == 0) {
            rc = refuse(err, own ? "settings tls-cert, tls-key" : "settings kinesis-tls-cert, kinesis-tls-key", why);
        }
    }
    return rc;
}

/* If the listener's certificate cannot be renewed, it still gets the new revocation lists. */
static int load_listener(const struct node_tls *t, const struct kafka_listener *l,
                         bool has_node_certificate, struct tls_context **out, char err[ERR_MAX])
{
    const struct settings *s = &t->settings;
    struct tls_options o = {.certificate = l->own_certificate ? s->kafka_tls_cert : s->tls_cert,
                            .key = l->own_certificate ? s->kafka_tls_key : s->tls_key,
                            .broken = broken};
    if (l->certificates) {
        o.subjects = s->kafka_client_ca[0] != '\0';
        o.authorities = o.subjects ? s->kafka_client_ca : s->tls_ca;
        o.users = s->tls_clients_ca;
    }
    bool renewable = l->own_certificate || has_node_certificate;
    int rc = renewable ? tls_context_open(t->env, out, &o, err) : 0;
    char unused[ERR_MAX];
    o.certificate = o.key = NULL;
    if (*out == NULL && l->tls_context != NULL && tls_context_open(t->env, out, &o, unused) == 0 &&
        tls_context_keep(*out, l->tls_context, unused) != 0) {
        tls_context_unref(*out);
        *out = NULL;
    }
    return rc;
}

/* Like load(), and also for the Kafka listeners that cannot share the native port's context. */
static int load_all(const struct node_tls *t, struct contexts *out, char err[256])
{
    int rc = load(t->env, &t->settings, t->serving, out, err);
    for (unsigned i = 0; i < t->kafka.n; i++) {
        const struct kafka_listener *l = &t->kafka.items[i];
        char reason[ERR_MAX];
        if (l->tls && (l->own_certificate || t->settings.kafka_client_ca[0] != '\0') &&
            load_listener(t, l, out->web != NULL, &out->kafka[i], reason) != 0 && rc == 0) {
            rc = refuse(err, "settings kafka-tls-cert, kafka-tls-key, kafka-client-ca", reason);
        }
    }
    return rc;
}

static void digest(struct env *env, const struct settings *s, uint8_t out[DIGEST])
{
    const char *const files[] = {s->tls_cert, s->tls_key, s->tls_ca, s->tls_clients_ca, s->kinesis_tls_cert, s->kinesis_tls_key,
                                 s->kafka_tls_cert, s->kafka_tls_key, s->kafka_client_ca};
    tls_files_digest(env, files, ARRAY_LEN(files), out);
}

static void check_revocation_lists(struct node_tls *t)
{
    const struct settings *s = &t->settings;
    const char *const files[] = {s->tls_ca, s->tls_clients_ca, s->kafka_client_ca};
    t->seen_list_error[0] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(files) && t->seen_list_error[0] == '\0'; i++) {
        if (files[i][0] != '\0') {
            tls_check_ca_file(t->env, files[i], t->seen_list_error);
        }
    }
}

static void report_revocation_lists(struct node_tls *t)
{
    bool is_new = t->changed || t->asked || strcmp(t->list_error, t->seen_list_error) != 0;
    memcpy(t->list_error, t->seen_list_error, ERR_MAX);
    if (is_new && t->list_error[0] != '\0') {
        log_error(&t->node->shared.log,
                  "cannot read all revocation lists, so the file's client certificates are "
                  "rejected, or the nodes' previous CA file stays in use",
                  "reason=\"%s\" todo=\"repair the file\"", t->list_error);
    }
}

/* ---- looking again ---- */

static void warn_of_end(struct node_tls *t)
{
    int64_t left_s = t->ends_s - (int64_t)(env_wall_ms(t->env) / 1000), days = left_s / DAY_S;
    if (t->ends_s == 0 || left_s >= (int64_t)WARN_DAYS * DAY_S) {
        t->warned_days = INT64_MAX;
    } else if (days < t->warned_days) {
        t->warned_days = days;
        log_warn(&t->node->shared.log,
                 left_s > 0 ? "the node's certificate expires soon"
                            : "the node's certificate has expired: new connections with other "
                              "nodes and clients will fail",
                 "days=%lld file=\"%s\"", (long long)days, t->settings.tls_cert);
    }
}

static void look(struct env_job *j)
{
    struct node_tls *t = container_of(j, struct node_tls, job);
    digest(t->env, &t->settings, t->seen);
    t->changed = memcmp(t->seen, t->digest, DIGEST) != 0;
    if (t->changed || t->failed || t->asked) {
        t->rc = load_all(t, &t->made, t->why);
        check_revocation_lists(t);
    }
}

static void renew(struct tls_context *c, struct tls_context *newer)
{
    if (c != NULL && newer != NULL) {
        tls_context_renew(c, newer);
    }
}

static void take(struct node_tls *t)
{
    struct node *n = t->node;
    bool still = !t->changed && t->failed; /* what could not be used at the last look was not the middle of a change */
    if (t->rc == 0 || !still || t->asked) {
        renew(n->shared.tls, t->made.native);
        renew(n->shared.kinesis_tls, t->made.kinesis);
        renew(n->admin_tls, t->made.web);
        for (unsigned i = 0; i < t->kafka.n; i++) {
            renew(t->kafka.items[i].tls_context, t->made.kafka[i]);
        }
        t->ends_s = t->made.ends_s != 0 ? t->made.ends_s : t->ends_s;
    }
    if (t->rc == 0) {
        log_info(&n->shared.log, "certificate reloaded", "file=\"%s\"",
                 t->settings.tls_cert[0] != 0           ? t->settings.tls_cert
                 : t->settings.kinesis_tls_cert[0] != 0 ? t->settings.kinesis_tls_cert
                                                        : t->settings.kafka_tls_cert);
    } else if ((still && !t->told) || t->asked) {
        log_error(&n->shared.log, "cannot use the renewed certificate; keeping the old one",
                  "reason=\"%s\"", t->why);
    }
    t->failed = t->rc != 0;
    t->told = t->failed && (still || t->asked);
}

static void begin(struct node_tls *t, bool asked);

static void node_tls_free(struct node_tls *t)
{
    tls_context_unref(t->serving);
    for (unsigned i = 0; i < t->kafka.n; i++) {
        tls_context_unref(t->kafka.items[i].tls_context);
    }
    free(t);
}

static void looked(struct env_job *j)
{
    struct node_tls *t = container_of(j, struct node_tls, job);
    t->looking = false;
    if (t->node != NULL) {
        if (t->changed || t->failed || t->asked) {
            take(t);
            report_revocation_lists(t);
        }
        memcpy(t->digest, t->seen, DIGEST);
        warn_of_end(t);
    }
    contexts_unref(&t->made);
    if (t->node == NULL) {
        node_tls_free(t);
    } else if (t->resume_stop != NULL) {
        void (*resume)(void *node) = t->resume_stop;
        t->resume_stop = NULL;
        resume(t->node);
    } else if (t->again) {
        begin(t, true);
    }
}

static void begin(struct node_tls *t, bool asked)
{
    if (t->looking) {
        t->again = t->again || asked;
        return;
    }
    t->looking = true;
    t->again = false;
    t->asked = asked;
    env_job_submit(t->env, ENV_QUEUE_BULK, &t->job, look, looked);
}

static void on_timer(struct env_timer *timer)
{
    struct node_tls *t = container_of(timer, struct node_tls, timer);
    begin(t, false);
    env_timer_start_ms(&t->timer, LOOK_MS);
}

void node_reload_tls(struct node *n)
{
    if (n->tls_files != NULL) {
        begin(n->tls_files, true);
    } else {
        log_warn(&n->shared.log, "SIGHUP: there are no certificates to reload",
                 "todo=\"to serve TLS, set tls-cert or kinesis-tls-cert and restart the node\"");
    }
}

/* ---- life ---- */

int node_tls_open(struct node *n, char err[256])
{
    const struct settings *s = &n->shared.settings;
    if (!settings_tls(s) && s->kinesis_tls_cert[0] == 0 && s->kafka_tls_cert[0] == 0) {
        return 0;
    }
    struct node_tls *t = xcalloc(1, sizeof *t);
    *t = (struct node_tls){.node = n, .env = n->shared.env, .settings = *s, .warned_days = INT64_MAX};
    n->tls_files = t;
    digest(t->env, s, t->digest); /* before they are read: what changes in between is seen at the next look */
    struct contexts c;
    int rc = kafka_listeners_parse(s, &t->kafka, err);
    if (rc != 0) {
        return rc;
    }
    rc = load_all(t, &c, err);
    for (unsigned i = 0; i < t->kafka.n; i++) {
        t->kafka.items[i].tls_context = c.kafka[i];
    }
    n->shared.tls = c.native;
    t->serving = n->shared.tls != NULL ? tls_context_ref(n->shared.tls) : NULL;
    n->shared.kinesis_tls = c.kinesis;
    n->admin_tls = c.web;
    t->ends_s = c.ends_s;
    if (rc == 0) {
        rc = env_timer_init(t->env, &t->timer, on_timer);
    }
    if (rc == 0) {
        check_revocation_lists(t);
        report_revocation_lists(t);
        warn_of_end(t);
        env_timer_start_ms(&t->timer, LOOK_MS);
    }
    return rc;
}

bool node_tls_wait_for_job(struct node *n, void (*done)(void *node))
{
    bool waits = n->tls_files != NULL && n->tls_files->looking;
    if (waits) {
        n->tls_files->resume_stop = done;
    }
    return waits;
}

void node_tls_close(struct node *n)
{
    struct node_tls *t = n->tls_files;
    tls_context_unref(n->shared.tls);
    tls_context_unref(n->shared.kinesis_tls);
    tls_context_unref(n->admin_tls);
    n->shared.tls = n->shared.kinesis_tls = n->admin_tls = NULL;
    n->tls_files = NULL;
    if (t != NULL) {
        env_timer_close(&t->timer);
        t->node = NULL;
        if (!t->looking) {
            node_tls_free(t);
        }
    }
}

struct tls_context *node_tls_of_listener(const struct node *n, unsigned i)
{
    const struct node_tls *t = n->tls_files;
    return t != NULL && t->kafka.items[i].tls_context != NULL ? t->kafka.items[i].tls_context
                                                              : n->shared.tls;
}

uint64_t node_tls_left_s(const struct node *n)
{
    int64_t left_s = n->tls_files != NULL ? n->tls_files->ends_s - (int64_t)(env_wall_ms(n->shared.env) / 1000) : 0;
    return left_s > 0 ? (uint64_t)left_s : 0;
}

bool node_tls_expired(const struct node *n)
{
    return n->tls_files != NULL && n->tls_files->ends_s != 0 && node_tls_left_s(n) == 0;
}

const char *node_tls_get_list_error(const struct node *n)
{
    const struct node_tls *t = n->tls_files;
    return t != NULL && t->list_error[0] != '\0' ? t->list_error : NULL;
}

void node_tls_connect(void *arg, struct env_conn *c, uint32_t node)
{
    struct node *n = arg;
    if (n->shared.tls != NULL) {
        tls_conn_connect(c, n->shared.tls, NULL, node);
    }
}
