/* The caller's access to shards. The console checks the stream's name here, so that a refusal does
 * not reveal whether the stream exists. The node that serves the request authorizes it again. */
#include "proto/util/err.h"
#include "proto/internal_stream.h"
#include "server/access/rights.h"
#include "server/audit/audit.h"
#include "server/console/console_impl.h"
#include "server/lane/traffic.h"

const struct map_stream *console_stream(struct console_call *k, const char *name, uint8_t kind)
{
    struct lane *l = k->console->lane;
    const struct rights rights = lane_rights(l);
    const char *account = console_account(k);
    struct rights_asked asked = {0};
    char reason[ERR_MAX] = "";
    int code = l->map == NULL
                   ? SLUICE_E_NOT_READY
                   : rights_shard_by_name(&rights, &k->caller, kind, account, name, &asked, reason);
    if (code == SLUICE_E_DENIED) {
        lane_audit(l, &(struct audit_event){.action = asked.action,
                                            .resource = asked.resource,
                                            .caller = &k->caller,
                                            .outcome = AUDIT_DENIED,
                                            .reason = reason});
    }
    if (code == 0 && (kind == FRAME_PUT || kind == FRAME_FETCH) &&
        traffic_delay_ms(traffic_of(l, &k->caller),
                         kind == FRAME_PUT ? QUOTA_BYTES_IN : QUOTA_BYTES_OUT, 0, reason) > 0) {
        code = SLUICE_E_THROTTLED;
    }
    if (code != 0) {
        console_fail(k, code, reason, NULL);
        return NULL;
    }
    const struct map_stream *s = cluster_map_stream(l->map, account, name);
    if (s == NULL) {
        console_fail(k, SLUICE_E_NOT_FOUND,
                     internal_stream_application(name) != NULL
                         ? "there is no such application or job"
                         : "there is no stream of that name",
                     NULL);
    }
    return s;
}

struct front_client *console_client(struct console_call *k)
{
    return console_client_for_account(k, console_account(k));
}

struct front_client *console_client_for_account(struct console_call *k, const char *account)
{
    struct front_scope *pool = k->console->clients;
    const struct front_user user = {.caller = &k->caller, .account = account};
    int code = k->client != NULL ? 0
               : pool != NULL    ? front_client_open(pool, &user, &k->client)
                                 : SLUICE_E_SHUTTING_DOWN;
    if (code != 0) {
        console_fail(k, code, "the console cannot connect to the cluster", NULL);
        return NULL;
    }
    return k->client;
}

void console_add_kafka_position(const struct console_call *k, const char *stream,
                                const struct seqno *record, json_t *to)
{
    const struct map_stream *s =
        cluster_map_stream(k->console->lane->map, console_account(k), stream);
    const struct map_shard *shard =
        s != NULL && s->n_partitions > 0 ? cluster_map_shard(s, record->shard) : NULL;
    if (shard != NULL && shard->has_base && shard->created_s == record->shard_created_s) {
        json_object_set_new(to, "partition", json_integer(shard->partition));
        const uint64_t offset = shard->base + record->offset;
        json_object_set_new(to, "kafka_offset", json_integer((json_int_t)offset));
    }
}
