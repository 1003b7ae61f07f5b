/* health_metrics.c: the cluster's health as Prometheus metrics. */
#include "proto/util/strbuf.h"
#include "server/control/health/health_impl.h"

/* Counts from the input where possible, because examining a shard is what takes the time. The input
 * lacks the streams that are being deleted, and without a leader it lacks all. */
static void count_unwell_shards(const struct controller *c, const struct health_input *in,
                                struct health_stats *out)
{
    size_t n_shards = 0;
    for (size_t i = 0; i < in->n_groups; i++) {
        if (in->groups[i].shard != NULL) {
            out->leaderless += in->groups[i].leaderless;
            out->under_replicated += in->groups[i].under_replicated;
            n_shards++;
        }
    }
    for (unsigned i = 0; c->map != NULL && n_shards < c->map->n_shards && i < c->map->n_streams;
         i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        bool omitted = !in->has_leader || s->status == STREAM_DELETING;
        for (unsigned k = 0; omitted && k < s->n_shards; k++) {
            struct shard_look look;
            controller_look(c, &s->shards[k], &look);
            out->leaderless += look.leader == 0;
            out->under_replicated += look.under_replicated;
        }
    }
}

void health_get_stats(struct controller *c, struct health_stats *out)
{
    bool leads = controller_ready(c) && c->map != NULL && controller_majority(c, c->map);
    struct health_input *in = health_input_gather(c, leads);
    struct health_report report;
    health_evaluate(in, &report);
    *out = (struct health_stats){.status = report.status,
                                 .migration_lag = in->migration_lag,
                                 .migration_contact_age_s = in->migration_contact_age_ms / 1000};
    count_unwell_shards(c, in, out);
    health_input_free(in);
    for (unsigned kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        out->findings |= (uint64_t)report.findings[kind].found << kind;
    }
}

void health_print_stats(const struct health_stats *stats, struct strbuf *text)
{
    static const char *const statuses[] = {[HEALTH_STATUS(UNKNOWN)] = "unknown",
                                           [HEALTH_STATUS(HEALTHY)] = "healthy",
                                           [HEALTH_STATUS(AT_RISK)] = "at_risk",
                                           [HEALTH_STATUS(DEGRADED)] = "degraded",
                                           [HEALTH_STATUS(UNAVAILABLE)] = "unavailable"};
    static const char *const severities[] = {[HEALTH_SEVERITY(NOTICE)] = "notice",
                                             [HEALTH_SEVERITY(RISK)] = "risk",
                                             [HEALTH_SEVERITY(DEGRADED)] = "degraded",
                                             [HEALTH_SEVERITY(UNAVAILABLE)] = "unavailable",
                                             [HEALTH_SEVERITY(UNKNOWN)] = "unknown"};
    strbuf_puts(text, "# HELP sluice_health_status 1 for the status that 'sluice cluster check' "
                      "shows, and 0 for the others. Reported only by the controller's leader.\n"
                      "# TYPE sluice_health_status gauge\n");
    for (unsigned status = 0; status < ARRAY_LEN(statuses); status++) {
        strbuf_printf(text, "sluice_health_status{status=\"%s\"} %d\n", statuses[status],
                      status == stats->status);
    }
    strbuf_puts(text, "# HELP sluice_health_finding 1 for each finding of 'sluice cluster check', "
                      "otherwise 0. Reported only by the controller's leader.\n"
                      "# TYPE sluice_health_finding gauge\n");
    for (enum health_kind kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        if (health_kind_severity(kind) != HEALTH_SEVERITY(BLOCKS_STOP) &&
            kind != HEALTH_STOP_EXEMPT) {
            strbuf_printf(text, "sluice_health_finding{kind=\"%s\",severity=\"%s\"} %u\n",
                          health_kind_label(kind), severities[health_kind_severity(kind)],
                          (unsigned)(stats->findings >> kind & 1));
        }
    }
}
