/* workload_scaling.c: workload W6, an on-demand stream. Its warm throughput is raised and lowered,
 * so the cluster splits and merges shards under load. The nodes' time scale shortens cool-downs but
 * also the retention, so the stream uses the maximum retention. */
#include "jepsen/workload.h"
#include "proto/base.h"

enum { RETENTION_HOURS = 8760, MIBPS_LEAST = 12, MIBPS_SPREAD = 13, CALM_TURNS = 2 };

struct scaling {
    struct run *run;
    struct sluice_client *client;
    struct env_timer timer;
    unsigned turn;
};

void scaling_create(struct run *r, struct sluice_client *c, sluice_call_cb cb, void *user)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)r->stream;
    m.shards = r->shards;
    m.retention_hours = RETENTION_HOURS;
    m.on_demand = true;
    sluice_assert(sluice_call(c, FRAME_STREAM_CREATE, &m.base, NULL, cb, user) == 0);
}

static void update_done(const struct sluice_result *result, void *user)
{
    struct scaling *x = user;
    if (result->code != 0 && result->outcome != SLUICE_UNKNOWN &&
        sluice_error_retry(result->code) == SLUICE_RETRY_NEVER) {
        run_note(x->run, "a change of the warm throughput was refused: %s: %s",
                 sluice_error_text(result->code), result->message);
    }
    if (!x->run->stopping) {
        env_timer_start_ms(&x->timer, x->run->reshard_s * 1000ull);
    }
}

/* Raises the warm throughput for one turn, then lowers it long enough for shards to merge. */
static void tick(struct env_timer *t)
{
    struct scaling *x = container_of(t, struct scaling, timer);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)(uintptr_t)x->run->stream;
    m.warm = true;
    m.warm_mibps = x->turn++ % (1 + CALM_TURNS) == 0
                       ? MIBPS_LEAST + (uint32_t)run_random(x->run, MIBPS_SPREAD)
                       : 0;
    sluice_assert(sluice_call(x->client, FRAME_STREAM_UPDATE, &m.base, NULL, update_done, x) == 0);
}

void scaling_start(struct run *r)
{
    struct scaling *x = xcalloc(1, sizeof *x);
    *x = (struct scaling){.run = r, .client = run_client(r)};
    sluice_assert(env_timer_init(r->env, &x->timer, tick) == 0);
    env_timer_start_ms(&x->timer, 1000);
}
