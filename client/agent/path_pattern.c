#include "client/agent/path_pattern.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "proto/util/strbuf.h"

/* Below, a pattern or path is either empty or starts with the slash before its next component. */

struct pattern_walk {
    path_visitor *visit;
    void *user;
    struct strbuf path; /* the components matched so far */
    unsigned directories;
    bool stopped;
};

struct path_ancestor { /* a directory that "**" has entered */
    const struct path_ancestor *parent;
    dev_t dev;
    ino_t ino;
    unsigned depth;
};

static const char *skip_component(const char *p)
{
    return strchrnul(p + 1, '/');
}

static bool is_recursive(const char *pattern)
{
    return strncmp(pattern, "/**", 3) == 0 && (pattern[3] == '/' || pattern[3] == '\0');
}

/* Returns the pattern after a run of "**". A final "**" matches all files below. */
static const char *skip_recursive(const char *pattern)
{
    while (is_recursive(pattern)) {
        pattern = skip_component(pattern);
    }
    return *pattern != '\0' ? pattern : "/*";
}

static bool component_matches(const char *pattern, const char *name, size_t n)
{
    char wanted[PATH_MAX], found[NAME_MAX + 1];
    snprintf(wanted, sizeof wanted, "%.*s", (int)strcspn(pattern + 1, "/"), pattern + 1);
    snprintf(found, sizeof found, "%.*s", (int)n, name);
    return fnmatch(wanted, found, FNM_PERIOD) == 0;
}

bool path_pattern_match(const char *pattern, const char *path)
{
    /* where to resume if the last "**" must take one more directory */
    const char *retry_pattern = NULL, *retry_path = NULL;
    while (*pattern != '\0' || *path != '\0') {
        if (is_recursive(pattern)) {
            retry_pattern = pattern = skip_recursive(pattern);
            retry_path = path;
        } else if (*pattern != '\0' && *path != '\0' &&
                   component_matches(pattern, path + 1, strcspn(path + 1, "/"))) {
            pattern = skip_component(pattern);
            path = skip_component(path);
        } else if (retry_path != NULL && *retry_path != '\0' && retry_path[1] != '.') {
            pattern = retry_pattern;
            path = retry_path = skip_component(retry_path);
        } else {
            return false;
        }
    }
    return true;
}

/* ---- walking ---- */

static const char *current_directory(const struct pattern_walk *w)
{
    return w->path.len > 0 ? w->path.data : "/";
}

static void report_path(struct pattern_walk *w, int code)
{
    w->stopped = w->stopped || !w->visit(w->user, current_directory(w), code);
}

/* Returns the current directory's entries that match the next component of `pattern`, each followed
 * by a NUL. Reading them all first keeps a deep walk from holding many descriptors. */
static struct strbuf list_entries(struct pattern_walk *w, const char *pattern,
                                  bool directories_only)
{
    struct strbuf names = {0};
    if (++w->directories > PATH_WALK_DIRECTORIES_MAX) {
        report_path(w, -E2BIG);
        w->stopped = true;
        return names;
    }
    DIR *d = opendir(current_directory(w));
    if (d == NULL) {
        if (errno != ENOENT && errno != ENOTDIR) {
            report_path(w, -errno);
        }
        return names;
    }
    for (const struct dirent *e; errno = 0, (e = readdir(d)) != NULL;) {
        size_t n = strlen(e->d_name);
        if ((!directories_only || e->d_type != DT_REG) && strcmp(e->d_name, ".") != 0 &&
            strcmp(e->d_name, "..") != 0 && component_matches(pattern, e->d_name, n)) {
            strbuf_add(&names, e->d_name, n + 1);
        }
    }
    if (errno != 0) {
        report_path(w, -errno);
    }
    closedir(d);
    return names;
}

/* Fills `self` for the current directory. Returns false if "**" must not enter it. */
static bool enter_directory(struct pattern_walk *w, const struct path_ancestor *parent,
                            struct path_ancestor *self)
{
    struct stat st;
    if (stat(current_directory(w), &st) != 0) {
        if (errno == EACCES) {
            report_path(w, -EACCES);
        }
        return false;
    }
    *self = (struct path_ancestor){parent, st.st_dev, st.st_ino, parent ? parent->depth + 1 : 0};
    for (; parent != NULL; parent = parent->parent) {
        if (parent->dev == st.st_dev && parent->ino == st.st_ino) {
            return false;
        }
    }
    if (self->depth > PATH_WALK_DEPTH_MAX) {
        report_path(w, -E2BIG);
        return false;
    }
    return S_ISDIR(st.st_mode);
}

static void walk_pattern(struct pattern_walk *w, const char *pattern,
                         const struct path_ancestor *parent)
{
    size_t len = w->path.len;
    if (*pattern == '\0') {
        report_path(w, 0);
        return;
    }
    const char *rest = skip_component(pattern);
    if (strcspn(pattern, "*?[\\") >= (size_t)(rest - pattern)) {
        strbuf_add(&w->path, pattern, (size_t)(rest - pattern));
        if (w->path.len < PATH_MAX) {
            walk_pattern(w, rest, NULL);
        }
        strbuf_truncate(&w->path, len);
        return;
    }
    struct path_ancestor self;
    bool recursive = is_recursive(pattern);
    if (recursive) {
        if (!enter_directory(w, parent, &self)) {
            return;
        }
        walk_pattern(w, skip_recursive(pattern), NULL);
    }
    struct strbuf names = list_entries(w, pattern, recursive || *rest != '\0');
    for (size_t i = 0; i < names.len && !w->stopped; i += strlen(names.data + i) + 1) {
        strbuf_printf(&w->path, "/%s", names.data + i);
        walk_pattern(w, recursive ? pattern : rest, recursive ? &self : NULL);
        strbuf_truncate(&w->path, len);
    }
    strbuf_free(&names);
}

void path_pattern_walk(const char *pattern, path_visitor *visit, void *user)
{
    struct pattern_walk w = {.visit = visit, .user = user};
    walk_pattern(&w, pattern, NULL);
    strbuf_free(&w.path);
}
