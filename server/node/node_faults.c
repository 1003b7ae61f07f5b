/* node_faults.c: see node_faults.h. */
#include "server/node/node_faults.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "server/aws/endpoint/call.h"
#include "server/native/connection.h"

#define MARKER_FILE "dev-faults"

_Static_assert((int)FAULT_LANES_MAX >= (int)LANES_MAX, "the board has an entry for each lane");

/* Marks an empty directory. Returns true if the directory has the marker afterwards. */
static bool directory_claim(const char *path)
{
    DIR *directory = opendir(path);
    if (directory == NULL) {
        return false;
    }
    bool empty = true;
    for (const struct dirent *e; empty && (e = readdir(directory)) != NULL;) {
        empty = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
    }
    int fd = openat(dirfd(directory), MARKER_FILE, O_RDONLY | (empty ? O_CREAT : 0), 0600);
    closedir(directory);
    return fd >= 0 && close(fd) == 0;
}

bool faults_attach(const struct settings *settings, char err[ERR_MAX])
{
    struct fault_board *board = MAP_FAILED;
    int seals = fcntl(FAULT_BOARD_FD, F_GET_SEALS); /* a file with a name cannot have this seal */
    if (seals > 0 && (seals & F_SEAL_SHRINK) != 0 &&
        lseek(FAULT_BOARD_FD, 0, SEEK_END) >= (off_t)sizeof *board) {
        board = mmap(NULL, sizeof *board, PROT_READ | PROT_WRITE, MAP_SHARED, FAULT_BOARD_FD, 0);
    }
    if (board == MAP_FAILED || board->version != FAULT_BOARD_VERSION ||
        settings->node_id - 1 >= FAULT_NODES || settings->join) {
        return err_fail(err, FAULT_BOARD_FLAG " works only under 'sluice dev --faults' of the same "
                                              "version");
    }
    if (!directory_claim(settings->data)) {
        return err_fail(err, "cannot inject faults: %s was not created by 'sluice dev --faults'",
                        settings->data);
    }
    close(FAULT_BOARD_FD);
    fault_board = board;
    return true;
}

static unsigned client_subscriptions(const struct connection *c)
{
    bool spared = c->state != CONNECTION_CLIENT || c->front || c->local || c->jobs;
    return spared ? 0 : c->n_subscriptions;
}

void faults_tick(struct lane *l)
{
    struct fault_lane *own = &fault_board->lanes[l->node->identity.node_id - 1][l->number];
    uint64_t now_ms = env_wall_ms(l->env);
    uint64_t targets = l->kinesis != NULL ? l->kinesis->metrics.subscriptions : 0;
    struct connection *c, *next;
    LIST_FOREACH(c, &l->connections, others)
    {
        targets += client_subscriptions(c);
    }
    if (fault_hit_all(l, FAULT_DROP_SUBSCRIPTIONS, targets, &own->seen_ms)) {
        if (l->kinesis != NULL) {
            kinesis_subscribers_close(l->kinesis);
        }
        LIST_FOREACH_SAFE(c, &l->connections, others, next)
        {
            if (client_subscriptions(c) > 0) {
                connection_close(c);
            }
        }
    }
    own->checked_ms = now_ms;
}
