/* program_path.c: see program_path.h. */
#include "client/common/program_path.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool path_fail(char path[PATH_MAX], int code)
{
    path[0] = '\0';
    errno = code;
    return false;
}

bool program_path_self(char path[PATH_MAX])
{
    ssize_t n = readlink(PROGRAM_SELF, path, PATH_MAX);
    if (n < 0 || n == PATH_MAX) {
        return path_fail(path, n < 0 ? errno : ENAMETOOLONG);
    }
    path[n] = '\0';
    return true;
}

bool program_path_relative(const char *relative, char path[PATH_MAX])
{
    if (!program_path_self(path)) {
        return false;
    }
    const char *slash = strrchr(path, '/');
    if (slash == NULL) {
        return path_fail(path, ENOENT);
    }
    size_t directory_len = (size_t)(slash + 1 - path), size = strlen(relative) + 1;
    if (size > PATH_MAX - directory_len) {
        return path_fail(path, ENAMETOOLONG);
    }
    memcpy(path + directory_len, relative, size);
    return true;
}

static bool is_executable_file(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0;
}

bool program_path_find(const char *name, char path[PATH_MAX])
{
    if (program_path_relative(name, path) && is_executable_file(path)) {
        return true;
    }
    for (const char *list = getenv("PATH"); list != NULL && *list != '\0';) {
        size_t len = strcspn(list, ":");
        if (len > 0 && snprintf(path, PATH_MAX, "%.*s/%s", (int)len, list, name) < PATH_MAX &&
            is_executable_file(path)) {
            return true;
        }
        list += len + (list[len] == ':');
    }
    return path_fail(path, ENOENT);
}
