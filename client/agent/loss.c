#include "client/agent/loss.h"

#include <errno.h>
#include <inttypes.h>

#include "client/agent/path_pattern.h"
#include "proto/base.h"

enum { UNREADABLE_LOG_MS = 60000, UNREADABLE_LOGS_MAX = 10 };

void loss_report_vanished(struct flow *f, struct logfile *c)
{
    uint64_t size = max_u64(logfile_data_size(c), c->listed_size);
    uint64_t rest = size - min_u64(size, c->read.position);
    c->finished = true;
    if (c->footer || (rest == 0 && !c->unobserved && !is_compressed(c->path))) {
        return;
    }
    f->counts.lost_files++;
    f->counts.lost_bytes += rest;
    if (rest > 0) {
        agent_log("%s, byte %" PRIu64 ": lost: the file was deleted or replaced with at least "
                  "%" PRIu64 " bytes unread, and no copy was found",
                  c->name, c->read.position, rest);
    } else {
        agent_log("%s, byte %" PRIu64 ": possibly lost: the file was deleted or replaced while the "
                  "agent did not have it open, and no copy was found. Whether it had more data is "
                  "unknown",
                  is_compressed(c->path) ? c->path : c->name, c->read.position);
    }
}

void loss_report_damaged(struct flow *f, const struct logfile *c)
{
    f->counts.lost_files++;
    f->counts.lost_bytes += c->size - min_u64(c->size, c->read.position);
    agent_log("%s, byte %" PRIu64 ": lost: the rest of the compressed file is corrupt", c->path,
              c->read.position);
}

void loss_report_compressed(struct flow *f, const char *path)
{
    f->counts.lost_files++;
    agent_log("%s: not read: the file was written while the agent was stopped, and only gzip can "
              "be decompressed. Decompress it and restart the agent",
              path);
}

void loss_report_unreadable(struct flow *f, const char *path, int code, uint64_t now_ms)
{
    f->counts.read_errors++;
    if (now_ms >= f->unreadable_due_ms) {
        f->unreadable_due_ms = now_ms + UNREADABLE_LOG_MS;
        f->unreadable_logged_ms = now_ms;
        f->unreadable_logs = 0;
    }
    /* only within one iteration of the main loop, because the next ones retry the same files */
    if (now_ms != f->unreadable_logged_ms || f->unreadable_logs++ >= UNREADABLE_LOGS_MAX) {
        return;
    }
    if (code == -E2BIG) {
        agent_log("cannot search %s: a filePattern may cover %d directories and %d levels", path,
                  PATH_WALK_DIRECTORIES_MAX, PATH_WALK_DEPTH_MAX);
    } else {
        agent_log("cannot read %s: %s%s", path, strerror(-code),
                  code == -EACCES
                      ? ". The agent's user needs read permission, usually through the group adm"
                      : "");
    }
}
