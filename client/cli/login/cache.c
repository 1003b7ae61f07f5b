/* cache.c: one file for each cluster. Its first line is "TOKEN SECRET", which the library reads for
 * each connection (SLUICE_TOKEN_FILE). The second line has all fields as JSON. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/login/login_impl.h"
#include "client/common/endpoint_list.h"
#include "client/common/text_file.h"
#include "proto/util/str.h"

enum { LOGIN_VERSION = 1, LOGIN_KIB = 64 };

char *login_get(const struct login *l, const char *name)
{
    const char *value = json_string_value(json_object_get(l->fields, name));
    return (char *)(uintptr_t)(value != NULL ? value : "");
}

void login_set(struct login *l, const char *name, const char *value)
{
    json_object_set_new(l->fields, name, json_string(value));
}

uint64_t login_get_time(const struct login *l, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(l->fields, name));
}

void login_set_time(struct login *l, const char *name, uint64_t ms)
{
    json_object_set_new(l->fields, name, json_integer((json_int_t)ms));
}

const char *login_get_endpoints(const struct cli *c)
{
    return c->endpoints != NULL && c->endpoints[0] != '\0' ? c->endpoints : "127.0.0.1:4570";
}

bool login_load(struct login *l)
{
    char unused[ERR_MAX], *text = text_file_read(l->path, LOGIN_KIB, unused);
    json_t *fields = text != NULL ? json_loads(strchrnul(text, '\n'), 0, NULL) : NULL;
    str_free_secret(text);
    bool valid = json_integer_value(json_object_get(fields, "version")) == LOGIN_VERSION;
    json_decref(valid ? l->fields : fields);
    l->fields = valid ? fields : l->fields;
    return valid;
}

bool login_find(const struct cli *c, struct login *l)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    bool has_state = state != NULL && state[0] == '/';
    char directory[PATH_MAX - NAME_MAX - 1];
    *l = (struct login){0};
    if ((!has_state && (home == NULL || home[0] != '/')) ||
        snprintf(directory, sizeof directory, "%s%s/sluice/logins", has_state ? state : home,
                 has_state ? "" : "/.local/state") >= (int)sizeof directory) {
        return false;
    }
    bool found = false;
    DIR *d = opendir(directory);
    for (const struct dirent *e; d != NULL && !found && (e = readdir(d)) != NULL;) {
        snprintf(l->path, sizeof l->path, "%s/%s", directory, e->d_name);
        if (strchr(e->d_name, '.') == NULL && login_load(l)) {
            found = endpoint_lists_overlap(login_get(l, "endpoints"), login_get_endpoints(c));
        }
    }
    if (d != NULL) {
        closedir(d);
    }
    if (!found) {
        json_decref(l->fields);
        l->fields = NULL;
        snprintf(l->path, sizeof l->path, "%s/%llu-%d", directory,
                 (unsigned long long)login_now_ms(), getpid());
    }
    return found;
}

int login_lock(const struct login *l, char err[ERR_MAX])
{
    char directory[PATH_MAX] = "";
    for (const char *end = l->path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(directory, sizeof directory, "%.*s", (int)(end - l->path), l->path);
        mkdir(directory, 0700);
    }
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, LOCK_EX) == 0) {
        return fd;
    }
    err_set(err, "cannot use the directory %s: %s", directory, strerror(errno));
    if (fd >= 0) {
        close(fd);
    }
    return -1;
}

bool login_store(const struct login *l, char err[ERR_MAX])
{
    char temporary[PATH_MAX + 8];
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", l->path);
    json_object_set_new(l->fields, "version", json_integer(LOGIN_VERSION));
    int fd = mkostemp(temporary, O_CLOEXEC); /* with mode 0600 */
    bool stored = fd >= 0 &&
                  dprintf(fd, "%s %s\n", login_get(l, "token"), login_get(l, "secret")) > 0 &&
                  json_dumpfd(l->fields, fd, JSON_COMPACT) == 0 && fsync(fd) == 0 &&
                  rename(temporary, l->path) == 0;
    if (!stored) {
        err_set(err, "cannot write %s: %s", l->path, strerror(errno));
    }
    if (fd >= 0) {
        unlink(temporary);
        close(fd);
    }
    return stored;
}

int cli_login_format_basic(const struct cli *c, char *out, size_t size)
{
    struct login l;
    int n = login_find(c, &l)
                ? snprintf(out, size, "%s:%s", login_get(&l, "token"), login_get(&l, "secret"))
                : 0;
    json_decref(l.fields);
    return n;
}
