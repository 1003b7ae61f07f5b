/* Changes of a cluster and the audit log of the node that has the client: one does not happen without the other. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "client/common/audit_folder.h"

enum { LEADER, FULL, OTHER }; /* LEADER: of the controller */

/* Room that is left on the node's disk; 0: as much as it wants. The journal needs little of it, the log wants 1 MiB. */
static void set_room(struct world *w, uint64_t bytes)
{
    struct sim_disk d = {.sync_ns = {100000, 2 * MS}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 1 << 30};
    uint64_t room;
    sim_host_set_disk(w->nodes[FULL].host, &d);
    CHECK(env_disk_free(w->nodes[FULL].node->shared.env, "data", &room) == 0);
    d.capacity = bytes != 0 ? d.capacity - room + bytes : 0;
    sim_host_set_disk(w->nodes[FULL].host, &d);
}

static struct answer create(struct world *w, unsigned node, const char *name)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)name;
    m.shards = 1;
    struct client *c = dial(w, node);
    return decode(client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000));
}

static void finding(void *arg, const char *file, uint64_t line, const char *what)
{
    (void)arg;
    fprintf(stderr, "%s:%llu: %s\n", file, (unsigned long long)line, what);
}

/* How often each stream was created, by the log: a letter of its name, and the outcome's first. */
static void line(void *arg, const char *text, size_t n)
{
    char *seen = arg;
    char copy[AUDIT_LINE_MAX];
    snprintf(copy, sizeof copy, "%.*s", (int)n, text);
    const char *stream = strstr(copy, ":stream/"), *outcome = strstr(copy, "\"outcome\":\"");
    if (stream != NULL && outcome != NULL) {
        size_t at = strlen(seen);
        snprintf(seen + at, 64 - at, "%c%c ", stream[8], outcome[11]);
    }
}

static void log_says(struct world *w, unsigned node, const char *lines)
{
    node_down(w, node, SIM_CRASH_POWER);
    CHECK(sim_process_start(w->nodes[node].host, clients_main, w) == 0);
    char seen[64] = "", err[256];
    struct audit_folder_sum sum;
    char folder[1100] = "/data/audit";
    CHECK(audit_folder_read(&(struct audit_folder_options){.env = w->env, .folder = folder, .finding = finding, .line = line, .arg = seen}, &sum, err) == 0);
    if (sum.findings != 0 || strcmp(seen, lines) != 0) {
        fprintf(stderr, "node %u has seen: %s\n", node + 1, seen);
        CHECK(false);
    }
}

/* A node that cannot write its log refuses changes. Others take them, and it goes on with records. */
STORY(no_change_without_a_line)
{
    world_open(w, 3);
    create_stream(w, OTHER, "zero", 3);
    CHECK(create(w, FULL, "a").code == 0);
    set_room(w, 900000);
    CHECK(create(w, FULL, "b").code == 0); /* the first one finds out; its line is kept */
    struct answer refused = create(w, FULL, "c");
    CHECK(refused.code == SLUICE_E_NO_SPACE);
    CHECK(create(w, OTHER, "d").code == 0);
    put_some(w, 10);
    set_room(w, 0);
    run_ms(w, 1500);
    CHECK(create(w, FULL, "e").code == 0);
    CHECK(create(w, FULL, "a").code == SLUICE_E_EXISTS);
    run_ms(w, 500);
    log_says(w, FULL, "ad bd cf ed af ");
    log_says(w, LEADER, "zd ad bd dd ed "); /* what it was asked by others is in its own log, too */
}

/* The power fails the moment the client has its answer: nobody is told of a change before its line is on the disk. */
STORY(the_line_comes_before_the_answer)
{
    world_open(w, 3);
    create_stream(w, OTHER, "zero", 3);
    CHECK(create(w, FULL, "a").code == 0);
    log_says(w, FULL, "ad ");
}

/* The same if nobody can tell whether it was made: the node was cut off while the leader had the request. */
STORY(so_does_that_of_an_unknown_outcome)
{
    world_open(w, 3);
    create_stream(w, OTHER, "zero", 3);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)"a";
    m.shards = 1;
    struct client *c = dial(w, FULL);
    uint64_t asked = client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0);
    run_ms(w, 3);
    cut_off(w, FULL, true);
    CHECK(decode(client_await(c, asked, 30000)).code == SLUICE_E_UNKNOWN_OUTCOME);
    log_says(w, FULL, "af ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_change_without_a_line), cmocka_unit_test(the_line_comes_before_the_answer), cmocka_unit_test(so_does_that_of_an_unknown_outcome)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
