/* salvage_watch.c: makes sure that the cluster has stopped before a salvage claims its store. */
#include <inttypes.h>
#include <stdio.h>

#include "server/tiering/salvage/salvage_impl.h"
#include "server/tiering/store/backup_capture.h"
#include "server/tiering/store/owner_watch.h"

enum { TICK_MS = 50 };

static void on_tick(struct env_timer *t)
{
    env_stop(t->env);
}

static void run_for_a_tick(struct salvage *x, struct owner_watch *w, struct env_timer *timer)
{
    env_timer_start_ms(timer, TICK_MS);
    x->options->run(x->env);
    owner_watch_tick(w);
}

static enum owner_verdict run_watch(struct salvage *x, struct owner_watch *w,
                                    struct env_timer *timer)
{
    bool announced = false;
    while (w->verdict == OWNER_UNKNOWN || w->verdict == OWNER_WATCHED) {
        if (w->verdict == OWNER_WATCHED && !announced) {
            announced = true;
            fprintf(stderr, "waiting %" PRIu64 " s to be sure that the cluster has stopped\n",
                    (w->silent_at_ms - min_u64(env_now_ms(x->env), w->silent_at_ms)) / 1000 + 1);
        }
        run_for_a_tick(x, w, timer);
    }
    enum owner_verdict verdict = w->verdict;
    owner_watch_withdraw(w);
    while (!owner_watch_is_over(w)) {
        run_for_a_tick(x, w, timer);
    }
    return verdict;
}

bool salvage_await_silence(struct salvage *x)
{
    struct env_timer timer;
    struct owner_watch w;
    if (x->options->force) {
        return true;
    }
    if (env_timer_init(x->env, &timer, on_tick) != 0) {
        return err_fail(x->error, "cannot create a timer");
    }
    owner_watch_start(&w, &(struct owner_watch_options){.env = x->env,
                                                        .store = x->objects,
                                                        .round_ms = backup_round_ms(x->settings),
                                                        .recovery_ms = x->catalog.recovery_ms,
                                                        .is_directory = x->options->url[0] == 'f'});
    enum owner_verdict verdict = run_watch(x, &w, &timer);
    env_timer_close(&timer);
    if (verdict == OWNER_FAILED) {
        return err_fail(x->error, "cannot check whether the cluster is running: %s", w.error);
    }
    return verdict == OWNER_SILENT ||
           err_fail(x->error,
                    "the cluster is running and uses this store, so nothing was changed. For a "
                    "drill, use 'sluice cluster restore --read-only'. Otherwise stop its nodes, or "
                    "add --force, which makes them refuse puts");
}
