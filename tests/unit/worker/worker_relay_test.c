/* One user's functions exhaust the relays' connections, and another user's still reach a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/worker/functions/relay.h"
#include "client/worker/job.h"
#include "client/worker/job_credentials.h"
#include "storage/sim/env_sim.h"

enum { NODE_PORT = 4567, LIMIT = 49 };

struct job {
    struct tenant tenant;
    struct endpoint_relay *relay;
};

static struct sim *sim;
static struct env *loop;
static struct env_conn conns[4 * LIMIT];
static unsigned n_conns, forwarded;

/* ---- the job ---- */

struct tenant_key job_get_tenant(const struct job *j)
{
    return tenant_key_make(&j->tenant);
}

struct env *job_get_loop(const struct job *j)
{
    (void)j;
    return loop;
}

int job_run_on_loop(struct job *j, int (*run)(void *arg), void *arg)
{
    (void)j;
    return run(arg);
}

void job_log(struct job *j, const char *format, ...)
{
    (void)format;
    assert_string_equal(j->tenant.user, "bob");
}

Sluice__FunctionAccess *job_credentials_get(struct job *j)
{
    (void)j;
    static char url[] = "http://worker:4567", *urls[] = {url};
    static Sluice__FunctionAccess access = {.endpoints = urls, .n_endpoints = 1};
    return &access;
}

void job_credentials_free(Sluice__FunctionAccess *access)
{
    (void)access;
}

/* ---- the functions and the node ---- */

static void on_connected(struct env_conn *c, int status)
{
    (void)c;
    assert_int_equal(status, 0);
}

static struct env_conn *new_conn(void)
{
    static const struct env_conn_ops ops = {.connected = on_connected};
    assert_true(n_conns < ARRAY_LEN(conns));
    conns[n_conns].ops = &ops;
    return &conns[n_conns++];
}

static void accept_tunnel(struct env_listener *l)
{
    forwarded += env_accept(l, new_conn()) == 0;
}

static void start_node(struct env *env, void *arg)
{
    assert_int_equal(env_listen(env, arg, "0.0.0.0", NODE_PORT, false, accept_tunnel), 0);
}

/* Opens `n` connections. Returns how many of them reach the node. */
static unsigned connect_function(struct job *j, unsigned n)
{
    j->relay = relay_open(j);
    const uint16_t port = (uint16_t)relay_listen(j->relay);
    forwarded = 0;
    while (n-- > 0) {
        assert_int_equal(env_connect(loop, new_conn(), "127.0.0.1", port), 0);
    }
    sim_run_until(sim, sim_now_ns(sim) + 1000000000);
    return forwarded;
}

static void one_user_leaves_connections_to_others(void **state)
{
    (void)state;
    static struct job bob = {.tenant = {"1", "bob", false}}, ann = {.tenant = {"1", "ann", false}};
    static struct env_listener node;
    sim = sim_open(&(struct sim_options){.seed = 1, .net.delay_ns = {1000, 2000}});
    loop = sim_client_start(sim_host_add(sim, "worker"), start_node, &node);
    struct atomic_pool *tunnels = (struct atomic_pool *)(uintptr_t)relay_get_tunnels();
    tunnels->limit = LIMIT;
    assert_int_equal(connect_function(&bob, LIMIT + 20), LIMIT);
    assert_int_equal(connect_function(&ann, 6), 6);
    assert_true(tunnels->used == LIMIT + 6 && tunnels->refusals == 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_user_leaves_connections_to_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
