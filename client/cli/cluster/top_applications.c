/* Applications in `sluice top`: who works for them, how far they are behind, and what stands still. */
#include <stdlib.h>

#include "client/cli/jobs/delivery.h"
#include "client/cli/cluster/top.h"

static void take(struct cli *c, const char *name, struct top_application *out)
{
    struct app a;
    snprintf(out->name, sizeof out->name, "%s", name);
    out->known = app_ask(c, name, true, &a) == CLI_DONE;
    if (out->known) {
        out->workers = a.info->n_workers;
        out->lag = app_lag(&a);
        for (size_t i = 0; i < a.n_leases; i++) {
            const Sluice__Lease *l = a.leases[i];
            bool done = l->checkpoint != NULL && l->checkpoint->ended;
            out->shards += !done;
            out->held += !done && l->worker[0] != '\0';
        }
    }
    app_free(&a);
}

void top_applications(struct cli *c, struct top_look *out)
{
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    Sluice__StreamListReply *reply;
    m.applications = true;
    m.limit = TOP_APPLICATIONS_MAX;
    if (cli_ask(c, FRAME_STREAM_LIST, &m.base, NULL, &reply, NULL, 0) != 0) {
        return;
    }
    out->applications = xcalloc(reply->n_streams + 1, sizeof *out->applications);
    for (size_t i = 0; i < reply->n_streams; i++) {
        const char *group = reply->streams[i]->name;
        if (group[0] == APP_MARK) {
            take(c, group + 1, &out->applications[out->n_applications++]);
        }
    }
    cli_free(reply);
}

void top_applications_print(FILE *to, const struct top_look *now)
{
    static const char *const names[] = {"APPLICATION",    "WORKERS",     "SHARDS",     "HELD",
                                        "RECORDS BEHIND", "TIME BEHIND", "STAND STILL"};
    struct cli_table t = {.columns = ARRAY_LEN(names)};
    if (now->n_applications == 0) {
        return;
    }
    for (unsigned i = 0; i < t.columns; i++) {
        cli_table_cell(&t, "%s", names[i]);
    }
    for (size_t i = 0; i < now->n_applications; i++) {
        const struct top_application *a = &now->applications[i];
        char time[32];
        cli_table_cell(&t, "%s", a->name);
        if (!a->known) {
            for (unsigned k = 1; k < t.columns; k++) {
                cli_table_cell(&t, "-");
            }
            continue;
        }
        cli_table_cell(&t, "%zu", a->workers);
        cli_table_cell(&t, "%zu", a->shards);
        cli_table_cell(&t, "%zu", a->held);
        if (a->lag.known) {
            cli_table_cell(&t, "%llu", (unsigned long long)a->lag.records);
            cli_table_cell(&t, "%s", cli_duration(a->lag.millis, time));
        } else {
            cli_table_cell(&t, "?");
            cli_table_cell(&t, "?");
        }
        cli_table_cell(&t, "%u", a->lag.still);
    }
    fputc('\n', to);
    cli_table_print(&t, to);
}

json_t *top_applications_json(const struct top_look *now)
{
    json_t *all = json_array();
    for (size_t i = 0; i < now->n_applications; i++) {
        const struct top_application *a = &now->applications[i];
        json_t *o = json_pack("{s:s}", "application", a->name);
        if (a->known) {
            json_t *behind = json_pack("{s:I, s:I}", "records", (json_int_t)a->lag.records, "ms",
                                       (json_int_t)a->lag.millis);
            json_object_update_new(o, json_pack("{s:I, s:I, s:I, s:I}", "workers",
                                                (json_int_t)a->workers, "shards",
                                                (json_int_t)a->shards, "held", (json_int_t)a->held,
                                                "still", (json_int_t)a->lag.still));
            json_object_set_new(o, "behind", a->lag.known ? behind : json_null());
            if (!a->lag.known) {
                json_decref(behind);
            }
        }
        json_array_append_new(all, o);
    }
    return all;
}
