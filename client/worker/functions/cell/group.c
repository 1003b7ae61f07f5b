/* Control groups, version 2. The unit of systemd hands one over (Delegate=) with this program in it. A group with
 * limits for others must have no process itself, so there are two below it. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/cell/cell.h"
#include "proto/base.h"

enum { ROOM = 1024, PROCESSES = 512 };

static char function[PATH_MAX]; /* its group; empty: there is none */

static bool put(const char *folder, const char *file, const char *text)
{
    char path[PATH_MAX + 64];
    snprintf(path, sizeof path, "%s/%s", folder, file);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool done = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    close(fd);
    return done;
}

static bool own_group(char folder[ROOM])
{
    char line[ROOM - 32];
    FILE *f = fopen("/proc/self/cgroup", "re");
    bool found = false;
    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL) {
        found = strncmp(line, "0::/", 4) == 0;
    }
    if (f != NULL) {
        fclose(f);
    }
    line[strcspn(line, "\n")] = '\0';
    snprintf(folder, ROOM, "/sys/fs/cgroup%s", found ? line + 3 : "");
    return found;
}

bool group_make(uint64_t memory_kib)
{
    char own[ROOM], rest[ROOM + 16], text[32];
    if (!own_group(own)) {
        return false;
    }
    snprintf(rest, sizeof rest, "%s/cell", own);
    snprintf(function, sizeof function, "%s/function", own);
    snprintf(text, sizeof text, "%llu", (unsigned long long)memory_kib << 10);
    if ((mkdir(rest, 0755) != 0 && errno != EEXIST) ||
        (mkdir(function, 0755) != 0 && errno != EEXIST) || !put(rest, "cgroup.procs", "0") ||
        !put(own, "cgroup.subtree_control", "+memory +pids") ||
        !put(function, "memory.max", text)) {
        function[0] = '\0';
        return false;
    }
    put(function, "memory.swap.max", "0"); /* a machine without swap lacks it */
    put(function, "memory.oom.group", "1");
    snprintf(text, sizeof text, "%d", PROCESSES);
    put(function, "pids.max", text);
    return true;
}

bool group_enter(void)
{
    return put(function, "cgroup.procs", "0");
}

bool group_was_full(void)
{
    char path[PATH_MAX + 32], line[128];
    unsigned long long kills = 0;
    snprintf(path, sizeof path, "%s/memory.events", function);
    FILE *f = function[0] != '\0' ? fopen(path, "re") : NULL;
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        kills += strncmp(line, "oom_kill ", 9) == 0 ? strtoull(line + 9, NULL, 10) : 0;
    }
    if (f != NULL) {
        fclose(f);
    }
    return kills > 0;
}
