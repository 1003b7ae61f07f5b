/* demo.c: see demo.h. It runs the commands that a user would run to build the same pipeline. */
#include "client/cli/dev/demo.h"

#define DEMO_STATS "demo_page_stats"

enum { DEMO_ARGUMENTS_MAX = 12 };

/* Runs `sluice NOUN VERB NAME ARGUMENT...`. A "create" is skipped if the object exists. */
struct demo_step {
    const char *noun, *verb, *name;
    const char *arguments[DEMO_ARGUMENTS_MAX];
};

static const char request_columns[] =
    "client VARCHAR, method VARCHAR, page VARCHAR, status INTEGER, duration_ms INTEGER";

/* The windows are short, because a shard reports no load below one record per second. */
static const char stats_query[] = "INSERT INTO " DEMO_STATS "\n"
                                  "SELECT window_end, page, count(*) AS requests,\n"
                                  "       count(*) FILTER (WHERE status >= 500) AS errors,\n"
                                  "       max(duration_ms) AS slowest_ms\n"
                                  "FROM tumble(" DEMO_REQUESTS ", INTERVAL 2 SECOND)\n"
                                  "GROUP BY window_end, page";

static const struct demo_step demo_steps[] = {
    {"stream", "create", DEMO_REQUESTS, {"--mode", "on-demand"}},
    {"stream", "columns", DEMO_REQUESTS, {request_columns}},
    {"stream", "create", DEMO_STATS, {NULL}},
    {"query", "create", "demo_count_pages", {stats_query, "--partitions", "1"}},
    {"connection", "create", "demo_files", {"--kind", "files", "--address", "demo"}},
    {"delivery",
     "create",
     "demo_archive",
     {"--from", DEMO_STATS, "--to", "files:page_stats/", "--connection", "demo_files", "--format",
      "lines", "--every", "5s"}},
};

static bool demo_run_step(struct dev_children *children, const char *self,
                          const struct demo_step *step)
{
    char err[ERR_MAX];
    const char *describe[] = {self, step->noun, "describe", step->name, NULL};
    if (strcmp(step->verb, "create") == 0 && dev_children_run(children, describe, err) == 0) {
        return true;
    }
    const char *argv[4 + DEMO_ARGUMENTS_MAX + 1] = {self, step->noun, step->verb, step->name};
    memcpy(argv + 4, step->arguments, sizeof step->arguments);
    if (dev_children_run(children, argv, err) == 0) {
        return true;
    }
    if (dev_children_wait(children, 0)) {
        cli_error("cannot set up the demo: 'sluice %s %s %s' failed\n  %s", step->noun, step->verb,
                  step->name, err);
    }
    return false;
}

bool dev_demo_start(struct cli *c, struct dev_children *children, const char *self)
{
    for (size_t i = 0; i < ARRAY_LEN(demo_steps); i++) {
        if (!demo_run_step(children, self, &demo_steps[i])) {
            return false;
        }
    }
    const char *consume[] = {self, "consume", "demo_monitor", DEMO_REQUESTS, NULL};
    const struct dev_child_options consumer = {
        .title = "the demo's consumer", .log = "demo-consumer.log", .argv = consume};
    const struct dev_child_options producer = {.title = "the demo's producer",
                                               .log = "demo-producer.log",
                                               .run = dev_demo_write_traffic,
                                               .user = c};
    return dev_children_start(children, &consumer) && dev_children_start(children, &producer);
}
