#include "client/agent/downtime.h"

#include <limits.h>
#include <stdio.h>

#include "client/agent/loss.h"
#include "client/agent/path_pattern.h"
#include "client/agent/resume.h"
#include "client/agent/rotation.h"
#include "client/agent/rotation_scan.h"
#include "proto/base.h"

struct downtime_search {
    struct flow *flow;
    uint64_t start_ns, now_ms;
};

uint64_t downtime_start_ns(const struct flow *f)
{
    const struct logfile *c;
    uint64_t newest = 0;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        newest = max_u64(newest, c->mtime_ns);
    }
    return newest;
}

/* Shortens `path`, which has no compression suffix, to the shortest name that the flow selects and
 * that `path` is or is a rotation of. Returns false if there is none. */
static bool find_log_name(const struct flow_settings *s, char path[PATH_MAX])
{
    char log[PATH_MAX];
    size_t dir = (size_t)(file_basename(path) - path), len = strlen(path);
    for (size_t n = dir + 1; n <= len; n++) {
        snprintf(log, sizeof log, "%.*s", (int)n, path);
        if ((n == len || rotation_classify(log + dir, path + dir) == ROTATION_CERTAIN) &&
            file_is_selected(s, log)) {
            path[n] = '\0';
            return true;
        }
    }
    return false;
}

static bool check_file(void *user, const char *path, int code)
{
    const struct downtime_search *search = user;
    struct flow *f = search->flow;
    char log[PATH_MAX];
    struct stat st;
    if (code != 0 || stat(path, &st) != 0 || !S_ISREG(st.st_mode) ||
        flow_find(f, st.st_dev, st.st_ino) != NULL ||
        snprintf(log, sizeof log, "%s", path) >= PATH_MAX) {
        return true;
    }
    if (is_compressed(log)) {
        *strrchr(log, '.') = '\0';
    }
    if (!find_log_name(f->settings, log) || !resume_covers(f, log) ||
        !file_newer(&st, resume_since_ns(f, log))) {
        return true;
    }
    if (!is_compressed(path) || is_gzip(path)) {
        rotation_scan(f, log, search->now_ms);
    } else if (file_mtime_ns(&st) > max_u64(search->start_ns, resume_since_ns(f, log))) {
        loss_report_compressed(f, path);
    }
    return !f->full;
}

void downtime_scan(struct flow *f, uint64_t start_ns, uint64_t now_ms)
{
    struct downtime_search search = {f, start_ns, now_ms};
    struct strbuf pattern = {0};
    for (size_t i = 0; i < f->settings->n_patterns; i++) {
        strbuf_truncate(&pattern, 0);
        strbuf_puts(&pattern, f->settings->patterns[i]);
        strbuf_add(&pattern, "*", pattern.data[pattern.len - 1] != '*');
        path_pattern_walk(pattern.data, check_file, &search);
    }
    strbuf_free(&pattern);
}
