/* Determines how many CPUs this process may use: those in its affinity mask, limited by its
 * cgroups' CPU quota. */
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "storage/env_uv.h"

/* Reads "QUOTA PERIOD" from a cgroup v2 file, or one number from a v1 file. Returns false if the
 * file is missing or sets no limit ("max" or -1). */
static bool read_numbers(const char *directory, const char *name, long long *first,
                         long long *second)
{
    char path[PATH_MAX], line[64] = "", *end;
    int n = snprintf(path, sizeof path, "%s/%s", directory, name);
    FILE *f = n > 0 && (size_t)n < sizeof path ? fopen(path, "re") : NULL;
    if (f == NULL) {
        return false;
    }
    bool got = fgets(line, sizeof line, f) != NULL;
    fclose(f);
    *first = strtoll(line, &end, 10);
    if (second != NULL) {
        *second = strtoll(end, NULL, 10);
    }
    return got && *first > 0;
}

static unsigned apply_cgroup_quota(const char *directory, unsigned limit)
{
    long long quota, period;
    bool found = read_numbers(directory, "cpu.max", &quota, &period) ||
                 (read_numbers(directory, "cpu.cfs_quota_us", &quota, NULL) &&
                  read_numbers(directory, "cpu.cfs_period_us", &period, NULL));
    if (!found || period <= 0) {
        return limit;
    }
    long long processors = (quota + period - 1) / period;
    return processors < (long long)limit ? (unsigned)processors : limit;
}

/* Returns `limit` lowered to the CPU quotas of a cgroup and its ancestors. In a container the path
 * may be the host's; then only the root exists, which is the container's own cgroup. */
static unsigned apply_ancestor_quotas(const char *root, const char *path, unsigned limit)
{
    char directory[PATH_MAX];
    int n = snprintf(directory, sizeof directory, "%s%s", root, path);
    if (n < 0 || (size_t)n >= sizeof directory) {
        return limit;
    }
    size_t root_len = strlen(root);
    for (;;) {
        limit = apply_cgroup_quota(directory, limit);
        char *slash = strrchr(directory + root_len, '/');
        if (slash == NULL) {
            return limit;
        }
        *slash = '\0';
    }
}

static bool has_cpu_controller(char *controllers)
{
    char *rest = NULL;
    for (char *c = strtok_r(controllers, ",", &rest); c != NULL; c = strtok_r(NULL, ",", &rest)) {
        if (strcmp(c, "cpu") == 0) {
            return true;
        }
    }
    return false;
}

unsigned env_uv_quota(const char *cgroups_of_process, const char *mount, unsigned limit)
{
    FILE *f = fopen(cgroups_of_process, "re");
    char line[PATH_MAX], v1[PATH_MAX];
    snprintf(v1, sizeof v1, "%s/cpu", mount);
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        char *controllers = strchr(line, ':'),
             *path = controllers != NULL ? strchr(controllers + 1, ':') : NULL;
        if (path == NULL) {
            continue;
        }
        *path++ = '\0';
        if (controllers[1] == '\0') {
            limit = apply_ancestor_quotas(mount, path, limit);
        } else if (has_cpu_controller(controllers + 1)) {
            limit = apply_ancestor_quotas(v1, path, limit);
        }
    }
    if (f != NULL) {
        fclose(f);
    }
    return limit > 0 ? limit : 1;
}

unsigned env_uv_processors(void)
{
    cpu_set_t set;
    CPU_ZERO(&set);
    /* The call fails with more than 1,024 CPUs; a quota still applies. */
    int allowed = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : CPU_SETSIZE;
    return env_uv_quota("/proc/self/cgroup", "/sys/fs/cgroup", allowed > 0 ? (unsigned)allowed : 1);
}
