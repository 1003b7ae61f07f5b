/* setup.c: prepares the running cluster of `sluice dev`. Each step runs in a child process, because
 * a client starts threads, and so that a signal or a crash of the node interrupts it. */
#include "client/cli/dev/cluster.h"

enum { POLL_MS = 10, STREAM_TIMEOUT_MS = 60000 };

/* ---- the node and the worker ---- */

typedef bool work_test_fn(const struct dev_cluster *d, const Sluice__Work *work);

/* Polls the node's lists of nodes and workers until they pass the test. Only a worker receives
 * them, so the request announces one that is shutting down, which gets no jobs. */
static int lists_await(struct dev_cluster *d, work_test_fn *test)
{
    Sluice__WorkerPresence presence = SLUICE__WORKER_PRESENCE__INIT;
    presence.leaving = presence.runtimes_known = true;
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    m.look = m.no_calls = true;
    m.presence = &presence;
    for (;; cli_sleep(d->cli, POLL_MS)) {
        Sluice__Work *work;
        int status = cli_request(d->cli, FRAME_WORK_TAKE, &m.base, NULL, &work);
        if (status != CLI_DONE) {
            return status;
        }
        bool passed = test(d, work);
        cli_free(work);
        if (passed) {
            return CLI_DONE;
        }
    }
}

static bool lists_node(const struct dev_cluster *d, const Sluice__Work *work)
{
    return work->n_nodes >= d->n_nodes &&
           (d->advertised[0] == '\0' || strcmp(work->nodes[0], d->advertised) == 0);
}

static bool lists_worker(const struct dev_cluster *d, const Sluice__Work *work)
{
    (void)d;
    for (size_t i = 0; i < work->n_workers; i++) {
        if (!work->workers[i]->leaving) {
            return true;
        }
    }
    return false;
}

/* ---- streams ---- */

static int stream_create(struct cli *c, const struct dev_stream *s)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = s->name;
    m.shards = s->shards != 0 ? s->shards : 1;
    Sluice__StreamReply *reply;
    char message[ERR_MAX] = "";
    int code = cli_ask(c, FRAME_STREAM_CREATE, &m.base, NULL, &reply, message, sizeof message);
    cli_free(reply);
    return code == 0 || code == SLUICE_E_EXISTS
               ? CLI_DONE
               : cli_error("cannot create the stream '%s': %s", s->name,
                           message[0] != '\0' ? message : sluice_error_text(code));
}

/* An existing stream keeps its shards, because a different count may result from resharding. */
static int stream_await(struct cli *c, const struct dev_stream *s)
{
    if (!cli_wait_active(c, s->name, STREAM_TIMEOUT_MS)) {
        return cli_error("the stream '%s' is not active after %d s", s->name,
                         STREAM_TIMEOUT_MS / 1000);
    }
    Sluice__StreamReply *reply;
    int status = cli_describe(c, s->name, &reply);
    if (status == CLI_DONE) {
        if (s->shards != 0 && reply->stream->shard_count != s->shards) {
            cli_error("warning: the stream '%s' already exists, and keeps its shard count of %u",
                      s->name, reply->stream->shard_count);
        }
        cli_free(reply);
    }
    return status;
}

/* ---- the steps ---- */

static int step_await_map(void *cluster)
{
    int status = lists_await(cluster, lists_node);
    if (status != CLI_DONE) {
        dev_credentials_explain(cluster);
    }
    return status;
}

static int step_finish(void *cluster)
{
    struct dev_cluster *d = cluster;
    const struct dev_options *o = &d->options;
    int status = cli_open(d->cli) ? CLI_DONE : CLI_FAILED;
    for (unsigned i = 0; status == CLI_DONE && i < o->n_streams; i++) {
        status = stream_create(d->cli, &o->streams[i]);
    }
    for (unsigned i = 0; status == CLI_DONE && i < o->n_streams; i++) {
        status = stream_await(d->cli, &o->streams[i]);
    }
    return status == CLI_DONE && d->has_worker ? lists_await(d, lists_worker) : status;
}

bool dev_setup_await_map(struct dev_cluster *d)
{
    return dev_children_call(&d->children, "registering the node's address", step_await_map, d);
}

bool dev_setup_finish(struct dev_cluster *d)
{
    return dev_children_call(&d->children, "preparing the streams and the worker", step_finish, d);
}
