/* Serves /api/stream_readers, which lists what client/common/stream_readers.h finds. */
#include <stdlib.h>

#include "client/common/stream_readers.h"
#include "proto/base.h"
#include "server/console/series.h"
#include "server/state/cluster_map.h"

struct readers_call {
    struct series_run run;
    struct readers_check *check;
};

static void free_readers_call(void *work)
{
    struct readers_call *r = work;
    series_run_close(&r->run);
    readers_check_close(r->check);
    free(r);
}

static json_t *reader_list_json(const struct reader_list *list)
{
    json_t *readers = json_array();
    for (unsigned i = 0; i < list->n && i < READERS_NAMED_MAX; i++) {
        json_array_append_new(readers, json_string(list->text[i]));
    }
    return json_pack("{s:I, s:o}", "count", (json_int_t)list->n, "readers", readers);
}

static void send_readers(struct series_run *run)
{
    const struct stream_readers *found =
        readers_check_result(container_of(run, struct readers_call, run)->check);
    console_reply(run->call,
                  json_pack("{s:o, s:o, s:o, s:s, s:s}", "active", reader_list_json(&found->active),
                            "idle", reader_list_json(&found->idle), "writers",
                            reader_list_json(&found->writers), "unknown", found->unknown, "denied",
                            found->denied));
}

static void list_readers(struct console_call *k, const char *account, const char *stream)
{
    struct readers_call *r = xmalloc(sizeof *r);
    r->check = readers_check_open(account, stream, READERS_ALL);
    r->run = (struct series_run){.call = k,
                                 .series = readers_check_series(r->check),
                                 .skips_delays = true,
                                 .done = send_readers};
    k->work = r;
    k->end = free_readers_call;
    if (series_run_start(&r->run) != 0) {
        console_fail(k, SLUICE_E_MEMORY, NULL, NULL);
    }
}

void stream_readers_request(struct console_call *k)
{
    static const struct console_member members[] = {{"stream", CONSOLE_TEXT, 0, 0}};
    if (!console_check_input(k, members, ARRAY_LEN(members))) {
        return;
    }
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    deletion.account = (char *)console_account(k);
    deletion.name = (char *)console_text(k, "stream");
    if (deletion.name[0] == '\0') {
        console_fail(k, SLUICE_E_INVALID, "'stream' is missing", NULL);
        return;
    }
    const struct cluster_map *map = k->console->lane->map;
    char err[ERR_MAX] = "";
    int code = lane_authorize_message(k->console->lane, &k->caller, FRAME_STREAM_DELETE,
                                      &deletion.base, err);
    if (code != 0) {
        console_fail(k, code, err, NULL);
    } else if (map != NULL && cluster_map_stream(map, deletion.account, deletion.name) == NULL) {
        console_fail(k, SLUICE_E_NOT_FOUND, "there is no stream of that name", NULL);
    } else if (console_client(k) != NULL) {
        list_readers(k, deletion.account, deletion.name);
    }
}
