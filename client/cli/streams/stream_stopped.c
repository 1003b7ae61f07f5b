/* stream_stopped.c: see stream_stopped.h. */
#include "client/cli/streams/stream_stopped.h"

#include "client/cli/undo.h"

enum { DESCRIBE_TIMEOUT_MS = 5000, ELECTION_MS = 5000, POLL_MS = 200 };

static bool is_down(const Sluice__StreamReply *r, uint32_t node)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (r->nodes[i]->id == node) {
            return r->nodes[i]->state == SLUICE__NODE_INFO__STATE__DEAD;
        }
    }
    return true;
}

/* Older nodes list a leader that has died. */
static struct stopped_shards count_stopped(const Sluice__StreamReply *r)
{
    struct stopped_shards found = {0};
    const Sluice__StreamInfo *s = r->stream;
    if (s == NULL || s->status == SLUICE__STREAM_INFO__STATUS__CREATING ||
        s->status == SLUICE__STREAM_INFO__STATUS__DELETING) {
        return found;
    }
    for (size_t i = 0; i < s->n_shards; i++) {
        const Sluice__ShardInfo *shard = s->shards[i];
        if (is_down(r, shard->leader)) {
            size_t k = 0;
            while (k < shard->n_replicas && is_down(r, shard->replicas[k])) {
                k++;
            }
            found.count++;
            found.with_copy += k < shard->n_replicas;
        }
    }
    return found;
}

struct stopped_shards stream_find_stopped(struct cli *c, const char *stream)
{
    const struct sluice_call_options o = {.timeout_ms = DESCRIBE_TIMEOUT_MS};
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)stream;
    m.leaders = m.fresh = true;
    struct stopped_shards found = {0};
    Sluice__StreamReply *r;
    for (unsigned waited = 0; cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, &o, &r, NULL, 0) == 0;
         waited += POLL_MS) {
        found = count_stopped(r);
        cli_free(r);
        if (found.count == 0 || waited >= ELECTION_MS) {
            break;
        }
        cli_sleep(c, POLL_MS);
    }
    return found;
}

int stream_stopped_check_deletion(const struct cli *c, const char *stream,
                                  struct stopped_shards found)
{
    if (found.with_copy == 0 || cli_is_forced(c)) {
        return CLI_DONE;
    }
    return cli_error("stream '%s' was not deleted: %u of its shards %s no leader, and the "
                     "remaining replicas may have records that no backup has. Start the nodes that "
                     "are down. If they are permanently lost, run 'sluice cluster recover'. To "
                     "discard those records, use --force",
                     stream, found.count, found.count == 1 ? "has" : "have");
}
