/* Gives simulated nodes certificates, so that they use TLS. */
#ifndef SLUICE_SERVER_TLS_FIXTURE_H
#define SLUICE_SERVER_TLS_FIXTURE_H

#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "tests/unit/certificates.h"

/* Writes the key, or the certificate if `key` is NULL. */
static inline void write_pem(struct env *env, const char *path, X509 *certificate, EVP_PKEY *key)
{
    char *text;
    size_t len;
    FILE *memory = open_memstream(&text, &len);
    CHECK(key != NULL ? PEM_write_PrivateKey(memory, key, NULL, NULL, 0, NULL, NULL)
                      : PEM_write_X509(memory, certificate));
    fclose(memory);
    struct env_file *file;
    CHECK(env_file_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == 0);
    CHECK(env_file_pwrite(env, file, text, len, 0) == 0);
    env_file_close(env, file);
}

static inline void do_nothing(struct env *env, void *arg)
{
    (void)env;
    (void)arg;
}

/* Call it from the world's `tune` function. */
static inline void give_node_certificate(struct world *w, unsigned node,
                                         struct certificate *authority, struct settings *s)
{
    char names[64];
    snprintf(names, sizeof names, "URI:sluice:node:%u,DNS:n%u", node + 1, node + 1);
    const struct certificate_options options = {
        .by = authority, .names = names, .uses = "serverAuth,clientAuth"};
    struct certificate own = certificate_make("node", &options);
    struct env *env = sim_client_start(w->nodes[node].host, do_nothing, NULL);
    write_pem(env, strcpy(s->tls_ca, "ca.pem"), authority->x, NULL);
    write_pem(env, strcpy(s->tls_cert, "node.pem"), own.x, NULL);
    write_pem(env, strcpy(s->tls_key, "node.key"), NULL, own.key);
}

#endif
