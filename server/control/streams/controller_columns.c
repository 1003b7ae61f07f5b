/* controller_columns.c: the declared columns of a stream, which SQL queries use. */
#include "server/control/streams/streams.h"

#include <stdlib.h>
#include <string.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/state/map_columns.h"

_Static_assert((int)MAP_COLUMNS_BYTES >= (int)QUERY_COLUMNS_BYTES + 32 * (int)QUERY_COLUMNS_MAX,
               "there is room for what surrounds the texts");

int check_columns(struct call *call, const Sluice__StreamUpdate *m, const char **err)
{
    Sluice__StreamUpdate alone = SLUICE__STREAM_UPDATE__INIT;
    alone.name = m->name;
    alone.account = m->account;
    alone.request_id = m->request_id;
    alone.columns = m->columns;
    call->level = FEATURE_LEVEL_QUERIES;
    *err = call->reason;
    if (sluice__stream_update__get_packed_size(m) !=
        sluice__stream_update__get_packed_size(&alone)) {
        *err = "a stream's columns cannot be declared together with other settings";
        return SLUICE_E_INVALID;
    }
    return query_columns_ok(m->columns->columns, m->columns->n_columns, call->reason)
               ? SLUICE_E_OK
               : SLUICE_E_INVALID;
}

static void on_applied(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code,
                   r->code == SLUICE_E_LIMIT
                       ? "the cluster is limited to 64 MiB of tags, policies and columns"
                       : NULL);
    } else {
        call_describe(call, cluster_map_stream_by_id(call->c->map, r->stream_id),
                      FRAME_STREAM_UPDATE_REPLY);
    }
}

void lead_columns(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s)
{
    struct controller_entry e = {.kind = CONTROLLER_STREAM_COLUMNS};
    size_t n;
    uint8_t *bytes = message_pack(&m->columns->base, &n);
    memcpy(e.request_id, m->request_id.data, 16);
    memcpy(e.stream_id, s->id, 16);
    e.columns = bytes;
    e.n_columns = (uint32_t)n;
    call_propose(call, &e, on_applied);
    free(bytes);
}

Sluice__StreamColumns *stream_columns_read(const struct map_stream *s)
{
    return s->columns != NULL
               ? sluice__stream_columns__unpack(unpack_memory(), s->columns->n, s->columns->bytes)
               : NULL;
}
