/* TLS of the client's connections: by the files that its options name, or a node's own context. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/client_impl.h"
#include "proto/util/err.h"
#include "storage/tls/env_tls_conn.h"

enum { LOOK_MS = 1000 };

static char *copy(const char *path) { return path != NULL ? xstrdup(path) : NULL; }

static void digest(const struct sluice_client *c, uint8_t out[32])
{
    const char *const paths[] = {c->options.ca, c->options.cert, c->options.key};
    tls_files_digest(c->env, paths, ARRAY_LEN(paths), out);
}

static int read_files(const struct sluice_client *c, struct tls_context **out, char why[ERR_MAX])
{
    const struct sluice_client_options *o = &c->options;
    return tls_context_open(c->env, out, &(struct tls_options){.authorities = o->ca, .certificate = o->cert, .key = o->key}, why);
}

bool client_tls_open(struct sluice_client *c)
{
    struct sluice_client_options *o = &c->options;
    char why[ERR_MAX] = "";
    o->ca = o->tls == NULL ? copy(o->ca) : NULL;
    o->cert = o->tls == NULL ? copy(o->cert) : NULL;
    o->key = o->tls == NULL ? copy(o->key) : NULL;
    c->nodes_only = o->tls != NULL;
    if (o->tls != NULL) {
        tls_context_ref(o->tls);
    } else if (o->ca != NULL) {
        digest(c, c->files); /* before they are read: what changes in between is seen later */
        c->files_ns = env_now_ns(c->env);
        read_files(c, &o->tls, why);
    } else if (o->cert != NULL || o->key != NULL) {
        err_set(why, "a client certificate also requires the CA certificates of the nodes: set ca "
                     "or SLUICE_CA");
    }
    if (why[0] != '\0' && o->trouble != NULL) {
        char text[400];
        bool named = o->ca != NULL && o->tls == NULL; /* one of the three files */
        snprintf(text, sizeof text, "%s%s", named ? "TLS (SLUICE_CA, SLUICE_CERT, SLUICE_KEY): " : "", why);
        o->trouble(o->user, "", text);
    }
    return why[0] == '\0';
}

void client_tls_close(struct sluice_client *c)
{
    tls_context_unref(c->options.tls);
    free((char *)(uintptr_t)c->options.ca);
    free((char *)(uintptr_t)c->options.cert);
    free((char *)(uintptr_t)c->options.key);
}

/* Certificates end and authorities retire while a client runs. Files that cannot be used, perhaps as not all of them are replaced yet, change nothing, and are tried again. */
static void look_again(struct sluice_client *c)
{
    uint64_t now = env_now_ns(c->env);
    uint8_t seen[32];
    char why[ERR_MAX];
    struct tls_context *newer;
    if (c->options.ca == NULL || now - c->files_ns < LOOK_MS * 1000000ull) {
        return;
    }
    c->files_ns = now;
    digest(c, seen);
    if (memcmp(seen, c->files, sizeof seen) != 0 && read_files(c, &newer, why) == 0) {
        tls_context_renew(c->options.tls, newer);
        tls_context_unref(newer);
        memcpy(c->files, seen, sizeof seen);
    }
}

void client_tls_connect(struct sluice_client *c, struct env_conn *conn, const char *host)
{
    if (c->options.tls != NULL) {
        look_again(c);
        tls_conn_connect(conn, c->options.tls, host, c->nodes_only ? TLS_ANY_NODE : 0);
    }
}
