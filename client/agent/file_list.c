#include "client/agent/file_list.h"

#include <dirent.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/agent/logfile.h"
#include "client/agent/rotation.h"
#include "proto/base.h"

uint64_t file_mtime_ns(const struct stat *st)
{
    return (uint64_t)st->st_mtim.tv_sec * 1000000000u + (uint64_t)st->st_mtim.tv_nsec;
}

bool file_newer(const struct stat *st, uint64_t time_ns)
{
    uint64_t own = file_mtime_ns(st), cut = own % 1000000000u == 0 ? 1000000000u
                                            : own % 1000 == 0      ? 1000
                                                                   : 1;
    return own + cut - 1 > time_ns;
}

const char *file_basename(const char *path)
{
    return strrchr(path, '/') + 1;
}

static int compare_mtime(const void *a, const void *b)
{
    uint64_t x = file_mtime_ns(&((const struct file_entry *)a)->st),
             y = file_mtime_ns(&((const struct file_entry *)b)->st);
    return (x > y) - (x < y);
}

static void sort_by_mtime(struct file_list *all)
{
    if (all->n > 1) {
        qsort(all->v, all->n, sizeof *all->v, compare_mtime);
    }
}

void file_list_add(struct file_list *all, const char *path, bool own)
{
    struct stat st;
    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode)) {
        return;
    }
    for (size_t i = 0; !own && i < all->n; i++) {
        /* skip a file already listed under another name */
        if (all->v[i].st.st_ino == st.st_ino && all->v[i].st.st_dev == st.st_dev) {
            return;
        }
    }
    all->v = xrealloc(all->v, (all->n + 1) * sizeof *all->v);
    all->v[all->n++] = (struct file_entry){.path = xstrdup(path), .st = st, .own = own};
}

void file_list_free(struct file_list *all)
{
    for (size_t i = 0; i < all->n; i++) {
        free(all->v[i].path);
    }
    free(all->v);
}

struct file_list file_list_glob(const struct flow_settings *s, size_t max)
{
    struct file_list all = {0};
    for (size_t i = 0; i < s->n_patterns; i++) {
        glob_t g = {0};
        if (glob(s->patterns[i], GLOB_NOSORT, NULL, &g) == 0) {
            for (size_t k = 0; k < g.gl_pathc && all.n < max; k++) {
                if (!is_compressed(g.gl_pathv[k])) {
                    file_list_add(&all, g.gl_pathv[k], true);
                }
            }
        }
        globfree(&g);
    }
    sort_by_mtime(&all);
    return all;
}

/* Returns true if the original of the compressed file still exists, which means that compression
 * has not finished. */
static bool is_being_compressed(const char *path)
{
    char *original = strndup(path, (size_t)(strrchr(path, '.') - path));
    bool there = original != NULL && access(original, F_OK) == 0;
    free(original);
    return there;
}

struct file_list file_list_rotations(const char *log)
{
    struct file_list all = {0};
    const char *name = file_basename(log);
    char *dir = strndup(log, (size_t)(name - log)), path[4096];
    DIR *d = dir != NULL ? opendir(dir) : NULL;
    for (const struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
        enum rotation_match kind = rotation_classify(name, e->d_name);
        bool own = strcmp(name, e->d_name) == 0 || kind == ROTATION_CERTAIN;
        if (own || kind == ROTATION_AMBIGUOUS || rotation_same_stem(name, e->d_name)) {
            snprintf(path, sizeof path, "%s%s", dir, e->d_name);
            if (!is_compressed(path) || !is_being_compressed(path)) {
                file_list_add(&all, path, own);
            }
        }
    }
    if (d != NULL) {
        closedir(d);
    }
    free(dir);
    sort_by_mtime(&all);
    return all;
}

bool file_list_is_current(const struct file_list *all)
{
    struct stat st;
    for (size_t i = 0; i < all->n; i++) {
        const struct file_entry *s = &all->v[i];
        if (stat(s->path, &st) != 0 || st.st_ino != s->st.st_ino || st.st_dev != s->st.st_dev) {
            return false;
        }
    }
    return true;
}
