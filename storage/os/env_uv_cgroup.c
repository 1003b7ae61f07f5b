/* Determines the CPUs and the memory that this process may use: the machine's, limited by its
 * affinity mask and its cgroups. */
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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

/* Returns `limit` lowered to the limit in a cgroup's directory. */
typedef uint64_t (*cgroup_limit_fn)(const char *directory, uint64_t limit);

static uint64_t apply_cpu_quota(const char *directory, uint64_t limit)
{
    long long quota, period;
    bool found = read_numbers(directory, "cpu.max", &quota, &period) ||
                 (read_numbers(directory, "cpu.cfs_quota_us", &quota, NULL) &&
                  read_numbers(directory, "cpu.cfs_period_us", &period, NULL));
    return found && period > 0 ? min_u64(limit, (uint64_t)((quota + period - 1) / period)) : limit;
}

/* Above memory.high the kernel throttles the process, which is no better than being killed. */
static uint64_t apply_memory_limit(const char *directory, uint64_t limit)
{
    static const char *const files[] = {"memory.max", "memory.high", "memory.limit_in_bytes"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        long long bytes;
        if (read_numbers(directory, files[i], &bytes, NULL)) {
            limit = min_u64(limit, (uint64_t)bytes);
        }
    }
    return limit;
}

/* Returns `limit` lowered to the limits of a cgroup and its ancestors. In a container the path may
 * be the host's; then only the root exists, which is the container's own cgroup. */
static uint64_t apply_ancestors(const char *root, const char *path, cgroup_limit_fn apply,
                                uint64_t limit)
{
    char directory[PATH_MAX];
    int n = snprintf(directory, sizeof directory, "%s%s", root, path);
    if (n < 0 || (size_t)n >= sizeof directory) {
        return limit;
    }
    size_t root_len = strlen(root);
    for (;;) {
        limit = apply(directory, limit);
        char *slash = strrchr(directory + root_len, '/');
        if (slash == NULL) {
            return limit;
        }
        *slash = '\0';
    }
}

static bool has_controller(char *controllers, const char *name)
{
    char *rest = NULL;
    for (char *c = strtok_r(controllers, ",", &rest); c != NULL; c = strtok_r(NULL, ",", &rest)) {
        if (strcmp(c, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Applies the process's cgroup of version 2, and that of version 1 with this controller. */
static uint64_t apply_cgroups(const char *cgroups_of_process, const char *mount,
                              const char *controller, cgroup_limit_fn apply, uint64_t limit)
{
    FILE *f = fopen(cgroups_of_process, "re");
    char line[PATH_MAX], v1[PATH_MAX];
    snprintf(v1, sizeof v1, "%s/%s", mount, controller);
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        char *controllers = strchr(line, ':'),
             *path = controllers != NULL ? strchr(controllers + 1, ':') : NULL;
        if (path == NULL) {
            continue;
        }
        *path++ = '\0';
        if (controllers[1] == '\0') {
            limit = apply_ancestors(mount, path, apply, limit);
        } else if (has_controller(controllers + 1, controller)) {
            limit = apply_ancestors(v1, path, apply, limit);
        }
    }
    if (f != NULL) {
        fclose(f);
    }
    return limit;
}

unsigned env_uv_quota(const char *cgroups_of_process, const char *mount, unsigned limit)
{
    uint64_t processors = apply_cgroups(cgroups_of_process, mount, "cpu", apply_cpu_quota, limit);
    return (unsigned)max_u64(processors, 1);
}

uint64_t env_uv_memory_limit(const char *cgroups_of_process, const char *mount, uint64_t limit)
{
    return apply_cgroups(cgroups_of_process, mount, "memory", apply_memory_limit, limit);
}

uint64_t env_uv_memory(void)
{
    long pages = sysconf(_SC_PHYS_PAGES);
    uint64_t physical = pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
    return env_uv_memory_limit("/proc/self/cgroup", "/sys/fs/cgroup", physical);
}

unsigned env_uv_processors(void)
{
    cpu_set_t set;
    CPU_ZERO(&set);
    /* The call fails with more than 1,024 CPUs; a quota still applies. */
    int allowed = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : CPU_SETSIZE;
    return env_uv_quota("/proc/self/cgroup", "/sys/fs/cgroup", allowed > 0 ? (unsigned)allowed : 1);
}
