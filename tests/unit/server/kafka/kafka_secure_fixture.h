/* Three simulated nodes with TLS, users and Kafka's port. */
#ifndef SLUICE_KAFKA_SECURE_FIXTURE_H
#define SLUICE_KAFKA_SECURE_FIXTURE_H

#include "server/control/lane_control.h"
#include "tests/unit/server/cluster/server_tls_fixture.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#define ACCOUNT "000000000000"
#define POLICY(actions) \
    "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Resource\":\"*\"," actions \
    "}}"
#define ALL POLICY("\"Action\":\"*\"")
#define ALL_BUT(action) POLICY("\"NotAction\":\"" action "\"")

enum { N_NODES = 3 };

static struct world *world;
static struct certificate authority;
static struct tls_context *client_tls;

static inline void secure_node(struct settings *s, unsigned node)
{
    give_node_certificate(world, node, &authority, s);
    kafka_on(s, node);
    s->strict_keys = true;
    s->rebalance = false;
    s->lanes = 2;
}

static inline void on_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    CHECK(kind != FRAME_ERROR);
    *(void **)arg = protobuf_c_message_unpack(request_info(kind - 1)->reply, NULL, len, message);
}

/* Sends a request that must succeed to the controller, and returns the reply. */
static inline void *administer(uint8_t kind, const void *message)
{
    static const struct caller admin = {.kind = CALLER_USER, .account = ACCOUNT, .user = "admin"};
    uint8_t bytes[1024];
    void *reply = NULL;
    lane_control(world->nodes[0].node->shared.lanes[0], kind, bytes,
                 protobuf_c_message_pack(message, bytes), &(struct control_as){.caller = &admin},
                 on_reply, &reply);
    while (reply == NULL) {
        run_ms(world, 50);
    }
    run_ms(world, 300);
    return reply;
}

/* A user's policy has the user's name. */
static inline Sluice__AccessReply *change_access(Sluice__AccessChange__Kind kind,
                                                 const char *account, const char *user,
                                                 const char *document)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = kind;
    m.account = TEXT(account);
    m.user = TEXT(document[0] == '\0' ? user : "");
    m.policy = TEXT(document[0] != '\0' || kind == SLUICE__ACCESS_CHANGE__KIND__ATTACH ? user : "");
    m.document = TEXT(document);
    return administer(FRAME_ACCESS_CHANGE, &m);
}

static inline struct user create_user(const char *account, const char *name, const char *policy)
{
    change_access(SLUICE__ACCESS_CHANGE__KIND__USER_CREATE, account, name, "");
    change_access(SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, account, name, policy);
    change_access(SLUICE__ACCESS_CHANGE__KIND__ATTACH, account, name, "");
    const Sluice__AccessKeyInfo *key =
        change_access(SLUICE__ACCESS_CHANGE__KIND__KEY_CREATE, account, name, "")->key;
    struct user u;
    strcpy(u.id, key->id);
    strcpy(u.secret, key->secret);
    return u;
}

/* `u` may be NULL. */
static inline struct kafka_client *connect_as(unsigned node, const struct user *u)
{
    struct kafka_client *c = kafka_dial_tls(world, node, client_tls);
    CHECK(!c->ended && (u == NULL || kafka_sasl_plain(c, u) == 0));
    return c;
}

/* Creates the topic "s" with one record. Returns a connection with all permissions. */
static inline struct kafka_client *open_cluster(struct world *w)
{
    char err[256];
    world = w;
    authority = certificate_make("authority", &(struct certificate_options){0});
    w->tune = w->tune != NULL ? w->tune : secure_node;
    kafka_world_open(w, N_NODES);
    write_pem(w->env, "ca.pem", authority.x, NULL);
    CHECK(tls_context_open(w->env, &client_tls, &(struct tls_options){.authorities = "ca.pem"},
                           err) == 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = m.replicas = 1;
    administer(FRAME_STREAM_CREATE, &m);
    const struct user owner = create_user(ACCOUNT, "owner", ALL);
    struct kafka_client *c = connect_as(0, &owner);
    CHECK(produce(c, numbered(0, 1))->error_code == 0);
    return c;
}

#endif
