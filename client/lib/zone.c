/* See zone.h. */
#include "client/lib/zone.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/zone_warning.h"

enum {
    PAUSE_MS = 5000,
    TIMEOUT_PAUSE_MS = 30000, /* another attempt could delay the reader as much again */
    MAP_REFRESH_MS = 15000,   /* while the map is likely to change */
    MAP_AGE_MAX_MS = 300000
};

int sluice_client_set_zone(struct sluice_client *c, const char *zone)
{
    if (zone != NULL && strlen(zone) > ZONE_NAME_MAX) {
        return SLUICE_E_INVALID;
    }
    zone_set_name(c, zone);
    return 0;
}

void zone_set_name(struct sluice_client *c, const char *zone)
{
    free(c->zone);
    c->zone = NULL;
    if (zone != NULL && zone[0] != '\0') {
        c->zone = xcalloc(1, sizeof *c->zone);
        snprintf(c->zone->name, sizeof c->zone->name, "%s", zone);
    }
}

void zone_update_nodes(struct stream *s, const Sluice__StreamReply *reply)
{
    struct client_zone *zone = s->client->owner->zone;
    s->n_zone_nodes = 0;
    if (zone == NULL || reply->feature_level < ZONE_READS_FEATURE_LEVEL) {
        return;
    }
    s->zone_nodes = xrealloc(s->zone_nodes, (reply->n_nodes + 1) * sizeof *s->zone_nodes);
    for (size_t i = 0; i < reply->n_nodes; i++) {
        if (strcmp(reply->nodes[i]->zone, zone->name) == 0) {
            s->zone_nodes[s->n_zone_nodes++] = reply->nodes[i]->id;
        }
    }
    zone->is_unknown = s->n_zone_nodes == 0;
}

static void warn_if_unknown(struct sluice_client *c, const struct node *source)
{
    struct client_zone *zone = c->zone;
    if (!zone->is_unknown || zone->warning[0] != '\0' || source == NULL) {
        return;
    }
    snprintf(zone->warning, sizeof zone->warning,
             "no node is in zone '%s', so reads use all zones; see 'sluice node list'", zone->name);
    zone->warning_pending = true;
    if (c->options.trouble != NULL) {
        c->options.trouble(c->options.user, source->address, zone->warning);
    }
}

const char *zone_take_warning(struct sluice_client *c)
{
    struct client_zone *zone = c->owner->zone;
    if (zone == NULL || !zone->warning_pending) {
        return NULL;
    }
    zone->warning_pending = false;
    return zone->warning;
}

static struct zone_pause *find_pause(const struct stream *s, uint32_t shard)
{
    return &s->client->owner->zone->pauses[(get_u32(s->id) + shard) % ZONE_PAUSES];
}

bool zone_has_node(const struct stream *s, uint32_t node)
{
    for (size_t i = 0; i < s->n_zone_nodes; i++) {
        if (s->zone_nodes[i] == node) {
            return true;
        }
    }
    return false;
}

/* Returns false if the last connection has failed. It then reconnects in the background, so that
 * no read waits for a node that is still down. */
static bool check_connection(struct node *n)
{
    if (n->failures > 0 && n->wire == NULL && node_usable(n) && !n->client->closing) {
        node_connect(n);
    }
    return n->failures == 0;
}

/* No error reveals that the zone has a new replica, or that `chosen` has left the zone. A node
 * changes its zone by restarting, and the map shows that only after the client has reconnected. */
static void refresh_old_map(struct stream *s, const struct node *chosen, uint64_t now_ms)
{
    uint64_t map_ms = s->refreshed_ns / 1000000;
    bool may_change = chosen == NULL || map_ms < chosen->attempted_ns / 1000000 + PAUSE_MS;
    if (now_ms >= map_ms + (may_change ? MAP_REFRESH_MS : MAP_AGE_MAX_MS)) {
        stream_refresh(s);
    }
}

struct node *zone_find_replica(struct stream *s, uint32_t shard, struct node *usual)
{
    const struct shard *in_map = stream_shard(s, shard);
    const struct zone_pause *pause = find_pause(s, shard);
    uint64_t now_ms = env_now_ms(s->client->env);
    if (in_map == NULL || now_ms < pause->until_ms) {
        return NULL;
    }
    struct node *best = NULL;
    for (uint32_t i = 0; i < in_map->n_replicas; i++) {
        uint32_t id = in_map->replicas[(pause->failures + i) % in_map->n_replicas];
        struct node *n = zone_has_node(s, id) ? node_by_id(s->client, id) : NULL;
        if (n == NULL || !check_connection(n) ||
            (n->client->jobs && !check_connection(node_for_polls(n)))) {
            continue;
        }
        if (usual != NULL && usual->id == id) {
            best = usual;
            break;
        }
        best = best != NULL ? best : n;
    }
    warn_if_unknown(s->client->owner, usual);
    refresh_old_map(s, best, now_ms);
    return best;
}

void zone_report_failure(struct target *t, struct stream *s, uint32_t shard, struct node *n,
                         const struct answer *a)
{
    s->client->stats.retries++;
    if (sluice_error_retry(a->code) != SLUICE_RETRY_NEVER) {
        target_learn(t, s, shard, n, a);
    }
    if (a->code == SLUICE_E_EXPIRED || s->client->owner->zone == NULL) {
        return;
    }
    struct zone_pause *pause = find_pause(s, shard);
    bool is_slow = a->code == SLUICE_E_TIMEOUT && n->failures == 0;
    pause->until_ms = env_now_ms(s->client->env) + (is_slow ? TIMEOUT_PAUSE_MS : PAUSE_MS);
    pause->failures++;
    stream_refresh(s); /* the replica may have moved */
}
