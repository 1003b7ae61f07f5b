/* The shard map of a stream, and where to send a shard's requests.
 *
 * A map is fetched when first needed and again when an answer shows that it is old. It is a hint: a wrong leader costs a round
 * trip. Between two claims about a shard's leader the higher term wins, so that a node that lags behind cannot lead astray. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/partitions.h"
#include "client/lib/zone.h"
#include "proto/compaction.h"
#include "proto/internal_stream.h"
#include "proto/util/backoff.h"
#include "proto/util/lower_bound.h"

enum { REFRESH_MIN_MS = 50, REFRESH_TIMEOUT_MS = 3000, OLDER_MAX = 100 };
enum { STALE_MAX = 2 }; /* older maps in a row, before the controller's leader is queried */

/* ---- the list of streams --------------------------------------------------------------------------------------------------- */

static void shards_free(struct shard *shards, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(shards[i].replicas);
        free(shards[i].parents);
        free(shards[i].children);
    }
    free(shards);
}

static void stream_free(struct stream *s)
{
    env_timer_close(&s->timer);
    shards_free(s->shards, s->n_shards);
    free(s->partitions);
    free(s->zone_nodes);
    free(s->name);
    free(s);
}

static void refresh_timer(struct env_timer *t);

struct stream *stream_get(struct sluice_client *c, const char *name)
{
    struct stream *s;
    LIST_FOREACH (s, &c->streams, others) {
        if (strcmp(s->name, name) == 0) {
            break;
        }
    }
    if (s == NULL) {
        s = xcalloc(1, sizeof *s);
        s->client = c;
        s->name = xstrdup(name);
        env_timer_init(c->env, &s->timer, refresh_timer);
        LIST_INSERT_HEAD(&c->streams, s, others);
    }
    s->refs++;
    return s;
}

void stream_put(struct stream *s)
{
    sluice_assert(s->refs > 0);
    if (--s->refs > 0) {
        return;
    }
    LIST_REMOVE(s, others);
    stream_free(s);
}

void streams_drop(struct sluice_client *c)
{
    while (!LIST_EMPTY(&c->streams)) {
        struct stream *s = LIST_FIRST(&c->streams);
        LIST_REMOVE(s, others);
        if (s->telling) { /* a callback of it closes the client */
            s->dropped = true;
        } else {
            stream_free(s);
        }
    }
}

void stream_watch_add(struct stream *s, struct stream_watch *w)
{
    LIST_INSERT_HEAD(&s->watches, w, others);
    s->was_read = s->was_read || w->needs == NULL;
}

void stream_watch_remove(struct stream_watch *w) { LIST_REMOVE(w, others); }

struct shard *stream_shard(const struct stream *s, uint32_t id)
{
    size_t low = LOWER_BOUND(i, s->n_shards, s->shards[i].id < id);
    return low < s->n_shards && s->shards[low].id == id ? &s->shards[low] : NULL;
}

bool stream_keeps_shard(const struct stream *s, uint32_t id)
{
    const struct shard *shard = stream_shard(s, id);
    const struct stream_watch *lists[] = {LIST_FIRST(&s->watches), LIST_FIRST(&s->todo)};
    for (size_t i = 0; shard != NULL && i < ARRAY_LEN(lists); i++) {
        for (const struct stream_watch *w = lists[i]; w != NULL; w = LIST_NEXT(w, others)) {
            if (w->needs != NULL && w->needs(w, shard)) {
                return true;
            }
        }
    }
    return false;
}

/* A client that reads between its puts keeps whole maps, so that its reads do not wait for one. */
static bool needs_all_shards(const struct stream *s)
{
    const struct stream_watch *w;
    LIST_FOREACH (w, &s->watches, others) {
        if (w->needs == NULL) {
            return true;
        }
    }
    return s->was_read || LIST_EMPTY(&s->watches);
}

static int shard_by_first(const void *a, const void *b)
{
    return hash_compare(&(*(const struct shard *const *)a)->first, &(*(const struct shard *const *)b)->first);
}

struct shard **stream_open_shards(const struct stream *s, uint32_t *n)
{
    static const struct hash128 lowest;
    struct shard **open = xcalloc(s->n_shards + 1, sizeof *open);
    *n = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i].open) {
            open[(*n)++] = &s->shards[i];
        }
    }
    qsort(open, *n, sizeof *open, shard_by_first);
    bool cover = *n > 0 && hash_compare(&open[0]->first, &lowest) == 0;
    for (uint32_t i = 1; i < *n; i++) {
        cover = cover && hash_follows(&open[i - 1]->last, &open[i]->first);
    }
    for (unsigned i = 0; cover && i < sizeof lowest.b; i++) {
        cover = open[*n - 1]->last.b[i] == 0xff;
    }
    if (!cover) {
        free(open);
        return NULL;
    }
    return open;
}

/* ---- refreshing ------------------------------------------------------------------------------------------------------------ */

static uint32_t *ids_copy(const uint32_t *ids, size_t n)
{
    uint32_t *copy = xmalloc((n + 1) * sizeof *copy);
    if (n > 0) {
        memcpy(copy, ids, n * sizeof *copy);
    }
    return copy;
}

static int shard_by_id(const void *a, const void *b)
{
    uint32_t x = ((const struct shard *)a)->id, y = ((const struct shard *)b)->id;
    return x < y ? -1 : x > y;
}

static bool has_zstd_setting(const Sluice__TopicSettings *topic)
{
    for (size_t i = 0; topic != NULL && i < topic->n_configs; i++) {
        if (strcmp(topic->configs[i]->key, "compression.type") == 0) {
            return strcmp(topic->configs[i]->value, "zstd") == 0;
        }
    }
    return false;
}

/* Takes the map over. NULL or what is wrong with it. */
static const char *map_take(struct stream *s, const Sluice__StreamReply *reply)
{
    const Sluice__StreamInfo *info = reply->stream;
    if (info == NULL || info->id.len != sizeof s->id) {
        return "the shard map has no stream";
    }
    for (size_t i = 0; i < info->n_shards; i++) {
        if (info->shards[i]->hash_first.len != 16 || info->shards[i]->hash_last.len != 16) {
            return "the shard map has a shard without a hash key range";
        }
    }
    bool same = s->has_map && memcmp(s->id, info->id.data, sizeof s->id) == 0;
    bool rewound = same && stream_map_is_rewound(s, reply);
    if (s->has_map && info->map_version < s->map_version && !reply->fresh &&
        (same || s->older++ < OLDER_MAX)) {
        s->stale++;
        /* From a node that lags behind. Taken, it would open a shard again that was split or merged, and a producer would begin to number its batches anew there; or bring back a stream
         * that had the name before. Unless that is told again and again: then the cluster itself was made anew. */
        return NULL;
    }
    if (rewound) {
        same = false; /* the terms of its leaders went back, too */
        s->rewinds++;
        client_report_rewind(s->client,
                             "stream '%s': the cluster was restored to an earlier state, which "
                             "lacks the records put after it",
                             s->name);
    }
    s->older = s->stale = 0;
    s->map_version = info->map_version;
    s->map_ns = s->refreshed_ns;
    s->record_max = info->record_max;
    s->allows_zstd = reply->feature_level >= BATCH_CODECS_FEATURE_LEVEL;
    s->wants_zstd = has_zstd_setting(info->topic);
    s->on_demand = info->on_demand;
    s->spread = info->spread;
    s->never_expires = compaction_never_expires(reply);
    s->hides_compacted = compaction_hides_records(reply);
    struct shard *shards = xcalloc(info->n_shards + 1, sizeof *shards);
    for (size_t i = 0; i < info->n_shards; i++) {
        const Sluice__ShardInfo *from = info->shards[i];
        struct shard *to = &shards[i];
        *to = (struct shard){.id = from->shard, .open = from->open, .leader = from->leader, .term = from->term,
                             .created_s = from->created_s, .first_offset = from->first_offset, .end_offset = from->end_offset,
                             .n_replicas = (uint32_t)from->n_replicas, .n_parents = (uint32_t)from->n_parents,
                             .n_children = (uint32_t)from->n_children};
        to->partition = from->partition;
        memcpy(to->first.b, from->hash_first.data, 16);
        memcpy(to->last.b, from->hash_last.data, 16);
        to->replicas = ids_copy(from->replicas, from->n_replicas);
        to->parents = ids_copy(from->parents, from->n_parents);
        to->children = ids_copy(from->children, from->n_children);
        const struct shard *old = same ? stream_shard(s, to->id) : NULL;
        if (old != NULL && old->term > to->term) {
            to->term = old->term;
            to->leader = old->leader;
        }
    }
    qsort(shards, info->n_shards, sizeof *shards, shard_by_id);
    shards_free(s->shards, s->n_shards);
    s->shards = shards;
    s->n_shards = info->n_shards;
    partitions_update(s, info);
    zone_update_nodes(s, reply);
    memcpy(s->id, info->id.data, sizeof s->id);
    s->has_map = true;
    s->known = !reply->omits_closed;
    for (size_t i = 0; i < reply->n_nodes; i++) {
        const Sluice__NodeInfo *ni = reply->nodes[i];
        if (ni->state != SLUICE__NODE_INFO__STATE__REMOVED && ni->address[0] != '\0') {
            /* A cluster's only node keeps the address that works. Behind a published port, the
             * address that it advertises may lead nowhere, or to another cluster. */
            const struct node *n = reply->n_nodes == 1 ? node_by_id(s->client, ni->id) : NULL;
            if (n == NULL || n->state != NODE_READY) {
                n = node_told(s->client, ni->id, ni->address);
            }
            if (n != NULL) {
                node_set_current(n, ni->incarnation);
            }
        }
    }
    return NULL;
}

/* A watch that needs all shards was added after the request for a map without closed shards, and
 * waits for the next one. Returns true if there is such a watch. */
static bool tell(struct stream *s, int code, const char *message)
{
    bool skipped = false;
    LIST_MOVE(&s->todo, &s->watches, others);
    while (!LIST_EMPTY(&s->todo)) {
        struct stream_watch *w = LIST_FIRST(&s->todo);
        LIST_REMOVE(w, others);
        LIST_INSERT_HEAD(&s->watches, w, others);
        if (code == 0 && !s->known && w->needs == NULL) {
            skipped = true;
        } else {
            w->changed(w, code, message);
        }
    }
    return skipped;
}

static void refresh_done(const struct sluice_result *r, void *user)
{
    struct stream *s = user;
    s->refreshing = false;
    int code = r->code;
    const char *message = r->message;
    char missing[SLUICE_MESSAGE_MAX];
    if (code == SLUICE_E_NOT_FOUND) {
        bool delivery = internal_stream_is(s->name, INTERNAL_DIRECT_PUTS);
        snprintf(missing, sizeof missing,
                 delivery ? "there is no delivery '%.128s' that accepts direct puts"
                          : "there is no stream '%.249s'",
                 delivery ? internal_stream_key(s->name) : s->name);
        message = missing;
    }
    if (code == 0) {
        const char *wrong = map_take(s, (const Sluice__StreamReply *)r->reply);
        if (wrong != NULL) {
            code = SLUICE_E_PROTOCOL;
            message = wrong;
        }
    }
    s->failures = code == 0 ? 0 : s->failures + 1;
    s->telling = true;
    if (tell(s, code, message) && !s->dropped) {
        stream_refresh(s);
    }
    s->telling = false;
    if (s->dropped) {
        stream_free(s);
    } else {
        stream_put(s);
    }
}

static void refresh_timer(struct env_timer *t)
{
    struct stream *s = container_of(t, struct stream, timer);
    s->refreshed_ns = env_now_ns(s->client->env);
    s->client->stats.map_refreshes++;
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = s->name;
    m.fresh = s->stale >= STALE_MAX;
    m.leaders = s->needs_leaders;
    s->needs_leaders = false;
    /* A shard that is open here may be closed by now, and get a batch before the reply arrives. */
    m.omit_closed = !needs_all_shards(s);
    s->was_read = false;
    m.keep = xcalloc(s->n_shards + 1, sizeof *m.keep);
    for (size_t i = 0; m.omit_closed && i < s->n_shards; i++) {
        if (s->shards[i].open || stream_keeps_shard(s, s->shards[i].id)) {
            m.keep[m.n_keep++] = s->shards[i].id;
        }
    }
    s->known = s->known && !m.omit_closed; /* or a new reader would see its shard disappear */
    const struct sluice_call_options o = {.timeout_ms = REFRESH_TIMEOUT_MS};
    int code = client_call_for(s->client, NULL, FRAME_STREAM_DESCRIBE, &m.base, &o, refresh_done,
                               s);
    sluice_assert(code == 0);
    free(m.keep);
}

void stream_refresh(struct stream *s)
{
    if (s->refreshing || s->client->closing) {
        return;
    }
    s->refreshing = true;
    s->refs++; /* until refresh_done */
    uint64_t now = env_now_ns(s->client->env);
    uint64_t gap = backoff_delay(REFRESH_MIN_MS, REFRESH_MIN_MS << 4, s->failures) * 1000000u;
    uint64_t due = s->refreshed_ns != 0 ? s->refreshed_ns + gap : now;
    env_timer_start_ns(&s->timer, due > now ? due - now : 0);
}

/* ---- targets --------------------------------------------------------------------------------------------------------------- */

/* A node can have several addresses. One of them counts as failed with another, unless it works. */
static bool has_failed(const struct target *t, const struct node *n)
{
    return n == t->failed || (t->failed != NULL && t->failed->id == n->id && n->state != NODE_READY);
}

struct node *target_choose(struct target *t, const struct stream *s, uint32_t shard, bool any)
{
    struct sluice_client *c = s->client;
    if (t->hint != NULL && node_usable(t->hint)) {
        return t->hint;
    }
    t->hint = NULL;
    const struct shard *sh = stream_shard(s, shard);
    if (sh == NULL) {
        return node_in_turn(c, &t->turn, t->failed);
    }
    struct node *leader = node_by_id(c, sh->leader);
    if (!any && leader != NULL && !has_failed(t, leader) && node_usable(leader)) {
        return leader;
    }
    for (unsigned i = 0; i < sh->n_replicas; i++) {
        struct node *n = node_by_id(c, sh->replicas[(t->turn + i) % sh->n_replicas]);
        if (n != NULL && !has_failed(t, n) && node_usable(n)) {
            t->turn += any ? i : i + 1;
            return n;
        }
    }
    /* Nobody else: the one that failed may be well again, or any node may know. */
    if (t->failed != NULL && node_usable(t->failed)) {
        return t->failed;
    }
    return node_in_turn(c, &t->turn, NULL);
}

void target_learn(struct target *t, struct stream *s, uint32_t shard, struct node *n, const struct answer *a)
{
    (void)shard;
    if (a == NULL) {
        t->failed = NULL;
        return;
    }
    enum sluice_retry retry = sluice_error_retry(a->code);
    struct node *hint = NULL;
    if (a->leader_node != 0) {
        hint = node_by_id(s->client, a->leader_node);
    }
    /* The process that has just failed may have been replaced, and may also serve the map. */
    if ((hint == NULL || hint == t->failed) && a->leader_address[0] != '\0') {
        hint = node_told(s->client, a->leader_node, a->leader_address);
    }
    if (retry == SLUICE_RETRY_SAME && hint == NULL && a->code != SLUICE_E_NOT_READY) {
        return; /* the right node, only not now. One that knows no leader may be cut off: others are asked */
    }
    if (t->failed != NULL && t->hint == n) {
        stream_refresh(s); /* redirects can go in a circle, such as through a replaced process */
    }
    t->failed = n;
    if (hint != NULL && hint != n) {
        node_vouched(hint);
    }
    t->hint = hint != n && hint != NULL && node_usable(hint) ? hint : NULL;
    if (t->hint == NULL) {
        t->turn++;
        stream_refresh(s);
    }
}

uint64_t target_pause_ms(const struct target *t, struct env *env, unsigned n, const struct answer *a)
{
    enum { MIN_MS = 5, BASE_MS = 20, CAP_MS = 200 }; /* looking for the leader: a failover takes some 300 ms */
    if (a != NULL && a->retry_after_ms != 0) {
        return a->retry_after_ms;
    }
    return a != NULL && t->hint != NULL && n < 2 ? 0 : backoff_ms(env, n, MIN_MS, BASE_MS, CAP_MS);
}

/* ---- damage ---------------------------------------------------------------------------------------------------------------- */

static bool damage_at(const struct damage *d, uint32_t node)
{
    for (unsigned i = 0; i < d->n; i++) {
        if (d->nodes[i] == node) {
            return true;
        }
    }
    return false;
}

bool damage_everywhere(struct damage *d, const struct stream *s, uint32_t shard, const struct node *n)
{
    enum { ANSWERS_MIN = 8 };
    if (!damage_at(d, n->id) && d->n < ARRAY_LEN(d->nodes)) {
        d->nodes[d->n++] = n->id;
    }
    const struct shard *sh = stream_shard(s, shard);
    bool all = ++d->answers >= ANSWERS_MIN;
    for (unsigned i = 0; sh != NULL && i < sh->n_replicas; i++) {
        all = all && damage_at(d, sh->replicas[i]);
    }
    return all;
}

struct node *damage_elsewhere(const struct damage *d, const struct target *t, const struct stream *s, uint32_t shard)
{
    const struct shard *sh = stream_shard(s, shard);
    for (unsigned i = 0; d->n > 0 && sh != NULL && i < sh->n_replicas; i++) {
        struct node *n = damage_at(d, sh->replicas[i]) ? NULL : node_by_id(s->client, sh->replicas[i]);
        if (n != NULL && n != t->failed && node_usable(n)) {
            return n;
        }
    }
    return NULL;
}
