/* app.h: an application as the cluster describes it, for `sluice app` and `sluice top`. */
#ifndef SLUICE_CLI_APP_H
#define SLUICE_CLI_APP_H

#include "client/cli/cli.h"

enum { APP_GROUP_NAME = 200 };
#define APP_MARK '@' /* before the name of an application's group */

static inline void app_group(const char *name, char out[APP_GROUP_NAME])
{
    snprintf(out, APP_GROUP_NAME, "%c%s", APP_MARK, name);
}

/* Described in as many answers as it takes. */
struct app {
    Sluice__ApplicationReply **replies;
    size_t n;
    const Sluice__ApplicationInfo *info; /* of the first one: all but the leases */
    const Sluice__Lease **leases;
    size_t n_leases;
};
/* The exit status, and what went wrong is told unless quiet; app_free() in any case. */
int app_ask(struct cli *c, const char *name, bool quiet, struct app *out);
void app_free(struct app *a);

/* Of all shards; known: of each of them. still: shards whose checkpoint stands still. */
struct app_lag {
    uint64_t records, millis;
    unsigned still;
    bool known;
};
struct app_lag app_lag(const struct app *a);

/* CLI_DONE if no application with live workers and no job reads the stream. Else the exit status, and who
 * does is told. Those that the user may not look at do not count. */
int app_none_reads(struct cli *c, const char *stream);

#endif
