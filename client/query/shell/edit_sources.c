/* edit_sources.c: checks whether the records for a rebuild still exist. See edit_preview.h. */
#include "client/common/replay_check.h"
#include "client/query/shell/edit_preview.h"
#include "client/query/shell/run_series.h"
#include "proto/util/calendar.h"

static void describe_source(json_t *preview, json_t *entry, bool has_snapshot,
                            enum replay_state state)
{
    static const char *const texts[] = {
        [REPLAY_COMPLETE] = "all records still exist",
        [REPLAY_EXPIRED] = "some records have expired, so the results will omit them",
        [REPLAY_COMPACTED] =
            "compaction has removed records, so the results may omit or alter rows",
        [REPLAY_UNKNOWN] = "cannot check whether records have expired"};
    char time[CALENDAR_TEXT_MAX];
    uint64_t from_ms = (uint64_t)json_integer_value(json_object_get(entry, "from_ms"));
    json_object_set_new(entry, "complete",
                        state == REPLAY_UNKNOWN ? json_null()
                                                : json_boolean(state == REPLAY_COMPLETE));
    edit_preview_add_line(preview, "reads", "%s from %s: %s",
                          json_string_value(json_object_get(entry, "stream")),
                          has_snapshot   ? "the snapshot"
                          : from_ms != 0 ? calendar_format_iso_ms(time, from_ms)
                                         : "its oldest record",
                          texts[state]);
}

static void name_incomplete_columns(json_t *preview, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        edit_preview_add_line(preview, "incomplete",
                              "\"%s\" can only cover the records that still exist",
                              json_string_value(json_array_get(names, i)));
    }
}

void edit_sources_check(struct streams *s, const struct edit_request *r)
{
    json_t *preview = r->preview, *sources = json_object_get(preview, "sources");
    struct replay_check check = {.sources = sources,
                                 .positions = r->restored != NULL ? r->restored->positions : NULL};
    char err[ERR_MAX];
    replay_check_init(&check);
    if (json_array_size(sources) > 0) {
        streams_run_series(s, &check.series); /* without a connection, all states are unknown */
    }
    for (size_t i = 0; i < json_array_size(sources); i++) {
        json_t *entry = json_array_get(sources, i);
        describe_source(preview, entry, check.positions != NULL, check.states[i]);
        if (check.states[i] != REPLAY_COMPLETE && !json_is_true(json_object_get(entry, "added"))) {
            name_incomplete_columns(preview, json_object_get(entry, "fills"));
        }
    }
    if (replay_check_finds_loss(&check, err)) {
        json_object_set_new(preview, "loses_state", json_true());
    }
    replay_check_deinit(&check);
}
