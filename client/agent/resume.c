/* resume.c: see resume.h. Flows have no names, so each flow takes the positions in a log from the
 * most similar saved flow. If several are equally similar, it takes the lowest position. */
#include "client/agent/resume.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/agent/file_list.h"
#include "client/agent/path_pattern.h"
#include "proto/base.h"

/* An entry that one pass has assigned is not available to later passes. */
enum resume_pass { PASS_SAME_FLOW = 1, PASS_SAME_STREAM, PASS_LAST_RUN, PASS_EARLIER_RUNS };

struct resuming_flow {
    struct flow *flow;
    json_t *passes; /* maps a log's name to the pass that assigned it to the flow */
    struct file_list selected;
    bool listed; /* `selected` is filled */
};

/* ---- maps from strings to numbers ---- */

static uint64_t get_number(const json_t *map, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(map, key));
}

/* Returns the lower number, where 0 means "none". */
static uint64_t min_nonzero(uint64_t a, uint64_t b)
{
    return a == 0 || b == 0 ? a + b : min_u64(a, b);
}

static void lower_number(json_t *map, const char *key, uint64_t value)
{
    value = min_nonzero(get_number(map, key), value);
    json_object_set_new_nocheck(map, key, json_integer((json_int_t)value));
}

/* ---- patterns ---- */

static void match_patterns(struct flow *f, struct saved_entries *saved)
{
    const struct flow_settings *s = f->settings;
    bool edited = false;
    for (size_t k = 0; k < s->n_patterns; k++) {
        bool known = false;
        for (size_t i = 0; i < saved->n_patterns; i++) {
            struct saved_entry *e = &saved->patterns[i];
            if (strcmp(e->pattern, s->patterns[k]) == 0 && strcmp(e->stream, s->stream) == 0) {
                e->taken = PASS_SAME_FLOW;
                f->continued = true;
                f->since_ns = min_nonzero(f->since_ns, e->since_ns);
                known = known || e->removed_s == 0;
            }
        }
        edited = edited || !known;
    }
    if (edited) {
        f->inherited_logs = json_object();
        f->inherited_patterns = json_object();
    }
}

/* Makes an edited flow responsible for the new files of the patterns that have lost their flow. */
static void inherit_patterns(struct flow *f, struct saved_entries *saved)
{
    for (size_t i = 0; i < saved->n_patterns; i++) {
        struct saved_entry *e = &saved->patterns[i];
        if (e->taken == PASS_SAME_FLOW) {
            continue;
        }
        lower_number(f->inherited_patterns, e->pattern, e->since_ns);
        for (size_t k = 0; k < f->settings->n_patterns; k++) {
            if (strcmp(e->pattern, f->settings->patterns[k]) == 0) {
                e->taken = PASS_LAST_RUN;
            }
        }
    }
    /* A known log is not new. It is inherited only together with its positions. */
    for (size_t i = 0; i < saved->n_files; i++) {
        if (file_is_selected(f->settings, saved->files[i].file->name)) {
            lower_number(f->inherited_logs, saved->files[i].file->name, 0);
        }
    }
}

/* Returns since_ns of the flow that saved the file entry. */
static uint64_t find_saved_since_ns(const struct saved_entries *saved, const struct saved_entry *e)
{
    for (size_t i = 0; i < saved->n_patterns; i++) {
        const struct saved_entry *p = &saved->patterns[i];
        if (strcmp(p->stream, e->stream) == 0 && path_pattern_match(p->pattern, e->file->name)) {
            return p->since_ns;
        }
    }
    return e->file->mtime_ns;
}

/* ---- files ---- */

/* Returns a path by which the flow selects the inode, or NULL. */
static const char *find_selected_inode(struct resuming_flow *r, dev_t dev, ino_t ino)
{
    if (!r->listed) {
        r->selected = file_list_glob(r->flow->settings, FLOW_FILES_MAX * 2);
        r->listed = true;
    }
    for (size_t i = 0; i < r->selected.n; i++) {
        if (r->selected.v[i].st.st_ino == ino && r->selected.v[i].st.st_dev == dev) {
            return r->selected.v[i].path;
        }
    }
    return NULL;
}

/* Returns the name by which a new pattern reaches the saved log through a link or after a move, or
 * NULL. */
static const char *find_other_name(struct resuming_flow *r, const struct logfile *c)
{
    struct stat st;
    const char *path =
        stat(c->name, &st) == 0 ? find_selected_inode(r, st.st_dev, st.st_ino) : NULL;
    if (path != NULL) {
        return path;
    }
    path = find_selected_inode(r, c->dev, c->ino);
    return path != NULL && (c->birth_ns == 0 || c->birth_ns == file_birth_ns(path)) ? path : NULL;
}

/* Returns the flow's log file that has the inode of c or, if c has none, the same data. */
static struct logfile *find_same_file(const struct flow *f, const struct logfile *c)
{
    if (c->ino != 0) {
        return flow_find(f, c->dev, c->ino);
    }
    struct logfile *other;
    TAILQ_FOREACH(other, &f->files, flow_link)
    {
        if (other->ino == 0 && other->mtime_ns == c->mtime_ns && other->head.hash == c->head.hash &&
            strcmp(other->name, c->name) == 0) {
            return other;
        }
    }
    return NULL;
}

/* Adds a copy of the entry's log file to the flow, unless the flow already has a lower position in
 * it. Returns the flow's log file. */
static struct logfile *add_saved_file(struct flow *f, struct saved_entry *e, const char *name)
{
    struct logfile *c = logfile_copy(e->file, name), *other = find_same_file(f, c);
    if (other != NULL && other->birth_ns != c->birth_ns && strcmp(other->name, name) != 0) {
        flow_add(f, c);
        flow_detach(f, c->birth_ns < other->birth_ns ? c : other); /* the inode was reused */
        return c;
    }
    if (other != NULL && other->acked.position <= c->acked.position) {
        logfile_free(c);
        return other;
    }
    if (other != NULL) {
        flow_remove(f, other);
    }
    flow_add(f, c);
    return c;
}

static bool is_available(const struct flow *f, const struct saved_entry *e, enum resume_pass pass)
{
    bool same_stream = strcmp(e->stream, f->settings->stream) == 0;
    if (pass == PASS_SAME_FLOW) {
        return same_stream && e->processing == f->processing;
    }
    return (e->taken == 0 || e->taken == pass || e->duplicate) &&
           (e->removed_s != 0) == (pass == PASS_EARLIER_RUNS) &&
           (same_stream || pass != PASS_SAME_STREAM);
}

static void change_destination(struct resuming_flow *r, const struct saved_entry *e,
                               struct logfile *c)
{
    const struct flow_settings *s = r->flow->settings;
    if (!s->from_end && find_selected_inode(r, c->dev, c->ino) != NULL) {
        c->read = c->acked = (struct read_position){0}; /* initialPosition requests all of it */
        c->finished = false;
        c->poll_due_ms = 0;
    }
    if (!c->finished) {
        agent_log("%s, byte %" PRIu64 ": the lines from here on go to %s instead of %s", c->path,
                  c->acked.position, s->stream, e->stream);
    }
}

static void offer_file(struct resuming_flow *r, const struct saved_entries *saved,
                       struct saved_entry *e, enum resume_pass pass)
{
    struct flow *f = r->flow;
    const char *name = e->file->name;
    if (!file_is_selected(f->settings, name)) {
        bool may_search = f->inherited_logs != NULL && pass != PASS_SAME_FLOW;
        name = may_search ? find_other_name(r, e->file) : NULL;
    }
    if (name == NULL || min_nonzero(get_number(r->passes, name), pass) != pass) {
        return;
    }
    size_t before = f->n_files;
    struct logfile *c = add_saved_file(f, e, name);
    if (pass == PASS_SAME_FLOW && f->n_files == before) {
        /* Older versions did not save `processing`, so either entry may be another flow's. */
        e->duplicate = true;
        logfile_free(e->file);
        e->file = logfile_copy(c, c->name);
    }
    e->taken = pass;
    lower_number(r->passes, c->name, pass);
    if (f->inherited_logs != NULL) {
        lower_number(f->inherited_logs, c->name, find_saved_since_ns(saved, e));
    }
    if (strcmp(e->stream, f->settings->stream) != 0) {
        change_destination(r, e, c);
    }
}

void resume_flows(struct flow *flows, size_t n, struct saved_entries *saved)
{
    struct resuming_flow *all = xcalloc(n, sizeof *all);
    for (size_t k = 0; k < n; k++) {
        all[k] = (struct resuming_flow){.flow = &flows[k], .passes = json_object()};
        match_patterns(&flows[k], saved);
    }
    for (enum resume_pass pass = PASS_SAME_FLOW; pass <= PASS_EARLIER_RUNS; pass++) {
        for (size_t i = 0; i < saved->n_files; i++) {
            for (size_t k = 0; k < n; k++) {
                if (flows[k].n_files < FLOW_FILES_MAX &&
                    is_available(&flows[k], &saved->files[i], pass)) {
                    offer_file(&all[k], saved, &saved->files[i], pass);
                }
            }
        }
    }
    for (size_t k = 0; k < n; k++) {
        if (flows[k].inherited_patterns != NULL) {
            inherit_patterns(&flows[k], saved);
        }
        json_decref(all[k].passes);
        file_list_free(&all[k].selected);
    }
    free(all);
}

/* ---- the first scan ---- */

/* Returns since_ns of the former flow from which f has inherited the log, or 0. */
static uint64_t find_inherited_since_ns(const struct flow *f, const char *log)
{
    if (json_object_get(f->inherited_logs, log) != NULL) {
        return get_number(f->inherited_logs, log);
    }
    uint64_t since_ns = 0;
    const char *pattern;
    const json_t *value;
    json_object_foreach(f->inherited_patterns, pattern, value)
    {
        if (path_pattern_match(pattern, log)) {
            since_ns = min_nonzero(since_ns, (uint64_t)json_integer_value(value));
        }
    }
    return since_ns;
}

bool resume_covers(const struct flow *f, const char *log)
{
    return f->continued || find_inherited_since_ns(f, log) != 0;
}

uint64_t resume_since_ns(const struct flow *f, const char *log)
{
    return min_nonzero(f->since_ns, find_inherited_since_ns(f, log));
}

void resume_finish(struct flow *f)
{
    json_decref(f->inherited_logs);
    json_decref(f->inherited_patterns);
    f->inherited_logs = f->inherited_patterns = NULL;
}
