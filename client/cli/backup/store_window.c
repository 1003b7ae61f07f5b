/* store_window.c: see store_window.h. */
#include "client/cli/backup/store_window.h"

#include <inttypes.h>

#include "client/cli/undo.h"

enum { DEFAULT_WINDOW_HOURS_MAX = 72, POINTS_MAX = 10000, TIMEOUT_MS = 30000 };

/* The reply does not say whether the window was set, or only equals its default. In doubt this
 * returns the shorter result. */
static uint32_t predict_window(const Sluice__StoreReply *r, const Sluice__StoreChange *m)
{
    uint32_t hours = r->backup->recovery_window_hours;
    if (m->set_recovery_window) {
        return m->recovery_window_hours;
    }
    bool is_default = hours == min_u64(r->keep_deleted_hours, DEFAULT_WINDOW_HOURS_MAX);
    return is_default ? (uint32_t)min_u64(m->keep_deleted_hours, hours) : hours;
}

static uint64_t find_limit_ms(struct cli *c, uint32_t hours)
{
    return env_wall_ms(c->env) - hours * (uint64_t)UNITS_HOUR_MS;
}

static void print_points(struct cli *c, uint32_t from_hours, uint32_t to_hours, bool is_certain)
{
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS, .patient = true};
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r = NULL;
    m.max_points = POINTS_MAX;
    m.points_to_ms = find_limit_ms(c, to_hours);
    fprintf(stderr, "%s the recovery window from %" PRIu32 " to %" PRIu32 " hours ",
            is_certain ? "Shortening" : "Unless it was set explicitly, this shortens", from_hours,
            to_hours);
    fputs(is_certain ? "gives up " : "and gives up ", stderr);
    if (cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, &o, &r, NULL, 0) == 0 && r->backup != NULL) {
        fprintf(stderr, "%s%zu restore point%s now.\n", r->backup->more_points ? "more than " : "",
                r->backup->n_points, r->backup->n_points == 1 ? "" : "s");
    } else {
        fputs("all older restore points.\n", stderr);
    }
    cli_free(r);
}

static void print_streams(struct cli *c, const Sluice__StoreBackupInfo *b, uint32_t hours)
{
    size_t n = 0;
    for (size_t i = 0; i < b->n_deleted_streams; i++) {
        n += b->deleted_streams[i]->deleted_ms <= find_limit_ms(c, hours);
    }
    fprintf(stderr, "Keeping deleted streams for %" PRIu32 " hours gives up %zu of them now.\n",
            hours, n);
}

int store_window_confirm(struct cli *c, const Sluice__StoreChange *m)
{
    if ((!m->set_recovery_window && !m->set_keep_deleted) || !cli_may_ask(c)) {
        return CLI_DONE;
    }
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    const Sluice__StoreDescribe describe = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r = NULL;
    bool asks = cli_ask(c, FRAME_STORE_DESCRIBE, &describe.base, NULL, &r, NULL, 0) != 0;
    if (asks) {
        fputs("This may delete restore points, which cannot be counted.\n", stderr);
    } else if (r->backup != NULL) {
        uint32_t window = predict_window(r, m);
        if (r->backup->oldest_point_ms != 0 && window < r->backup->recovery_window_hours) {
            print_points(c, r->backup->recovery_window_hours, window, m->set_recovery_window);
            asks = true;
        }
        if (m->set_keep_deleted && m->keep_deleted_hours < r->keep_deleted_hours) {
            print_streams(c, r->backup, m->keep_deleted_hours);
            asks = true;
        }
    }
    cli_free(r);
    return !asks || cli_confirm(c, "This cannot be undone. Continue?")
               ? CLI_DONE
               : cli_error("canceled: nothing was changed");
}
