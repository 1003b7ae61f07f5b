/* retained.c: see retained.h. */
#include "client/agent/retained.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client/agent/file_list.h"
#include "client/agent/path_pattern.h"
#include "proto/base.h"

struct unsent_search {
    struct retained_entries *retained;
    const struct flow *flows;
    size_t n_flows;
    const struct saved_entries *saved;
    const struct saved_entry *pattern;
};

void retained_report(struct retained_entries *r, const char *path, uint64_t position, uint64_t size,
                     const char *stream)
{
    uint64_t bytes = size - min_u64(size, position);
    r->unsent_files++;
    r->unsent_bytes += bytes;
    agent_log("%s, byte %" PRIu64 ": not sent: no flow sends this file to %s any more, and %" PRIu64
              " or more bytes were waiting",
              path, position, stream, bytes);
}

static void report_saved_file(struct retained_entries *r, const struct saved_entry *e)
{
    const struct logfile *c = e->file;
    struct stat st;
    bool in_place = !is_compressed(c->path) && stat(c->path, &st) == 0 && st.st_ino == c->ino;
    if (!in_place && c->finished) {
        return;
    }
    uint64_t size = max_u64(c->size, in_place ? (uint64_t)st.st_size : 0);
    if (!in_place || size > c->acked.position || file_mtime_ns(&st) > c->mtime_ns) {
        retained_report(r, c->path, c->acked.position, size, e->stream);
    }
}

/* Reports a file of a former pattern that was created while the agent was stopped, unless a flow
 * will read it. */
static bool report_new_file(void *user, const char *path, int code)
{
    const struct unsent_search *s = user;
    struct stat st;
    if (code != 0 || is_compressed(path) || stat(path, &st) != 0 || !S_ISREG(st.st_mode) ||
        st.st_size == 0 || file_mtime_ns(&st) < s->pattern->since_ns) {
        return true;
    }
    for (size_t i = 0; i < s->n_flows; i++) {
        if (file_is_selected(s->flows[i].settings, path)) {
            return true;
        }
    }
    for (size_t i = 0; i < s->saved->n_files; i++) {
        const struct logfile *c = s->saved->files[i].file;
        if (c->ino == st.st_ino && c->dev == st.st_dev &&
            (c->birth_ns == 0 || c->birth_ns == file_birth_ns(path))) {
            return true;
        }
    }
    retained_report(s->retained, path, 0, (uint64_t)st.st_size, s->pattern->stream);
    return true;
}

static void keep_entry(struct strbuf *out, const struct saved_entry *e, uint64_t now_s)
{
    if (e->removed_s == 0) {
        json_object_set_new(e->json, "removed", json_integer((json_int_t)now_s));
    }
    char *text = json_dumps(e->json, 0);
    sluice_assert(text != NULL);
    strbuf_printf(out, ",\n  %s", text);
    free(text);
}

static bool is_expired(const struct saved_entry *e, uint64_t now_s, uint64_t keep_days)
{
    return e->removed_s != 0 && now_s > e->removed_s + keep_days * 86400 &&
           access(e->file->name, F_OK) != 0 && access(e->file->path, F_OK) != 0;
}

void retained_collect(struct retained_entries *r, const struct flow *flows, size_t n,
                      const struct saved_entries *saved)
{
    uint64_t now_s = (uint64_t)time(NULL);
    for (size_t i = 0, kept = 0; i < saved->n_files; i++) {
        const struct saved_entry *e = &saved->files[i];
        if (e->taken == 0 && e->removed_s == 0) {
            report_saved_file(r, e);
        }
        if (e->taken == 0 && !is_expired(e, now_s, flows[0].keep_days) && kept++ < RETAINED_MAX) {
            keep_entry(&r->files, e, now_s);
        }
    }
    for (size_t i = 0, kept = 0; i < saved->n_patterns; i++) {
        const struct saved_entry *e = &saved->patterns[i];
        if (e->taken == 0 && e->removed_s == 0) {
            path_pattern_walk(e->pattern, report_new_file,
                              &(struct unsent_search){r, flows, n, saved, e});
        }
        if (e->taken == 0 && kept++ < RETAINED_MAX) {
            keep_entry(&r->patterns, e, now_s);
        }
    }
}

void retained_free(struct retained_entries *r)
{
    strbuf_free(&r->patterns);
    strbuf_free(&r->files);
    *r = (struct retained_entries){0};
}
