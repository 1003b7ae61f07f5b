/* group.c: limits a process with control groups, version 2. The systemd unit delegates a group
 * (Delegate=) that contains this program. A group that enables controllers for its children must
 * not contain processes, so the launcher and the process each get a child group. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"

enum { CGROUP_PATH_MAX = 1024, PROCESSES_MAX = 512 };

/* path of the process's control group; empty: there is none */
static char function_cgroup[PATH_MAX];

static bool write_cgroup_file(const char *directory, const char *file, const char *text)
{
    char path[PATH_MAX + 64];
    snprintf(path, sizeof path, "%s/%s", directory, file);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool done = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    close(fd);
    return done;
}

static bool find_own_cgroup(char directory[CGROUP_PATH_MAX])
{
    char line[CGROUP_PATH_MAX - 32];
    FILE *f = fopen("/proc/self/cgroup", "re");
    bool found = false;
    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL) {
        found = strncmp(line, "0::/", 4) == 0;
    }
    if (f != NULL) {
        fclose(f);
    }
    line[strcspn(line, "\n")] = '\0';
    snprintf(directory, CGROUP_PATH_MAX, "/sys/fs/cgroup%s", found ? line + 3 : "");
    return found;
}

bool cgroup_create(uint64_t memory_kib)
{
    char own[CGROUP_PATH_MAX], rest[CGROUP_PATH_MAX + 16], text[32];
    if (!find_own_cgroup(own)) {
        return false;
    }
    snprintf(rest, sizeof rest, "%s/cell", own);
    snprintf(function_cgroup, sizeof function_cgroup, "%s/function", own);
    snprintf(text, sizeof text, "%llu", (unsigned long long)memory_kib << 10);
    if ((mkdir(rest, 0755) != 0 && errno != EEXIST) ||
        (mkdir(function_cgroup, 0755) != 0 && errno != EEXIST) ||
        !write_cgroup_file(rest, "cgroup.procs", "0") ||
        !write_cgroup_file(own, "cgroup.subtree_control", "+memory +pids") ||
        !write_cgroup_file(function_cgroup, "memory.max", text)) {
        function_cgroup[0] = '\0';
        return false;
    }
    /* may fail: the file is missing on a machine without swap */
    write_cgroup_file(function_cgroup, "memory.swap.max", "0");
    write_cgroup_file(function_cgroup, "memory.oom.group", "1");
    snprintf(text, sizeof text, "%d", PROCESSES_MAX);
    write_cgroup_file(function_cgroup, "pids.max", text);
    return true;
}

bool cgroup_enter(void)
{
    return write_cgroup_file(function_cgroup, "cgroup.procs", "0");
}

bool cgroup_had_oom_kill(void)
{
    char path[PATH_MAX + 32], line[128];
    unsigned long long kills = 0;
    snprintf(path, sizeof path, "%s/memory.events", function_cgroup);
    FILE *f = function_cgroup[0] != '\0' ? fopen(path, "re") : NULL;
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        kills += strncmp(line, "oom_kill ", 9) == 0 ? strtoull(line + 9, NULL, 10) : 0;
    }
    if (f != NULL) {
        fclose(f);
    }
    return kills > 0;
}
