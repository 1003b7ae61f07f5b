/* Heartbeats. Each one reports that this worker is alive, which leases it holds and which it
 * releases. The reply lists the leases that it holds now.
 *
 * The worker counts a lease from when it sent the heartbeat, shortened by a tenth, on a clock that
 * keeps running during suspend. The cluster counts from when it received it. So this worker stops
 * before another can start, whatever happens to it or to the network. */
#include "client/consumer/consumer_impl.h"

#include <stdlib.h>

#include "client/lib/limit_warning.h"
#include "client/lib/zone_warning.h"

enum {
    LEASE_MS_DEFAULT = 6000,
    SYNC_MIN_MS = 20,
    CREATE_GRACE_MS = 10000 /* how long nodes may be unaware of a newly created application */
};

static void sync_send(struct sluice_consumer *c);

static void sync_after(struct sluice_consumer *c, uint64_t ms)
{
    if (!c->syncing && !c->making) {
        env_timer_start_ms(&c->sync_timer, ms);
    }
}

static void sync_timer_over(struct env_timer *t)
{
    sync_send(container_of(t, struct sluice_consumer, sync_timer));
}

void consumer_sync_now(struct sluice_consumer *c)
{
    c->sync_again = c->syncing || c->making;
    if (!c->sync_again && c->sync_failures == 0) { /* after a failure, the backoff timer sends it */
        sync_after(c, 0);
    }
}

void consumer_sync_open(struct sluice_consumer *c)
{
    c->lease_ms = c->options.lease_ms != 0 ? c->options.lease_ms : LEASE_MS_DEFAULT;
    env_timer_init(c->env, &c->sync_timer, sync_timer_over);
}

static void sync_failed(struct sluice_consumer *c, const struct sluice_result *r);

/* ---- creating the application ---- */

static void on_created(const struct sluice_result *r, void *user)
{
    struct sluice_consumer *c = user;
    c->making = false;
    if (!consumer_request_done(c)) {
        return;
    }
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        sync_failed(c, r);
        return;
    }
    c->made_ns = env_now_ns(c->env);
    stream_refresh(c->group);
    sync_after(c, 0);
}

static void create_application(struct sluice_consumer *c)
{
    env_timer_stop(&c->sync_timer);
    c->making = sluice_stream_create(c->client, c->application, 1, 0, 0, on_created, c) == 0;
    c->calls += c->making;
    if (!c->making) {
        consumer_fail(c, SLUICE_E_MEMORY, "");
    }
}

/* ---- replies ---- */

static struct lease *find_lease(const struct sluice_consumer *c, const Sluice__Lease *m)
{
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        if (l->counter == m->counter && l->shard.shard == m->id->shard && !l->lost &&
            memcmp(l->stream_id, m->id->stream_id.data, sizeof l->stream_id) == 0) {
            return l;
        }
    }
    return NULL;
}

/* Returns true if the application's run or a lease's counter has gone back. */
static bool reply_is_rewound(const struct sluice_consumer *c, const Sluice__ApplicationSyncReply *m)
{
    for (size_t i = 0; i < m->n_leases; i++) {
        const Sluice__Lease *one = m->leases[i];
        if (one->id == NULL || one->id->stream_id.len != 16 || find_lease(c, one) != NULL) {
            continue;
        }
        const struct lease *l;
        LIST_FOREACH(l, &c->leases, others)
        {
            if (!l->lost && l->counter > one->counter && l->shard.shard == one->id->shard &&
                memcmp(l->stream_id, one->id->stream_id.data, sizeof l->stream_id) == 0) {
                return true;
            }
        }
    }
    return m->run < c->run;
}

static void apply_heartbeat_reply(struct sluice_consumer *c, const Sluice__ApplicationSyncReply *m)
{
    struct lease *l, *next;
    consumer_forget_abandoned(c);
    if (consumer_rewind_is_due(c) || reply_is_rewound(c, m)) {
        consumer_rewind(c);
    }
    if (m->records_expired > 0) {
        consumer_report_expired(c, NULL, m->records_expired);
    }
    /* the application was reset, which revokes all leases */
    bool was_reset = c->run != 0 && m->run != c->run;
    c->lease_ms = m->lease_ms != 0 ? m->lease_ms : c->lease_ms;
    c->run = m->run;
    c->stats.workers = m->workers;
    uint64_t until_ns = c->sync_ns + (uint64_t)c->lease_ms * 900000u;
    LIST_FOREACH(l, &c->leases, others)
    {
        l->seen = false;
    }
    for (size_t i = 0; i < m->n_leases; i++) {
        const Sluice__Lease *one = m->leases[i];
        if (one->id == NULL || one->id->stream_id.len != sizeof l->stream_id ||
            consumer_has_abandoned(c, one)) {
            continue;
        }
        l = was_reset ? NULL : find_lease(c, one);
        l = l != NULL ? l : consumer_lease_add(c, one);
        l->seen = true;
        l->leave = l->leave || one->wanted;
        __atomic_store_n(&l->until_ns, until_ns, __ATOMIC_RELAXED);
    }
    for (l = LIST_FIRST(&c->leases); l != NULL; l = next) {
        next = LIST_NEXT(l, others);
        if (!l->seen && !l->lost) {
            c->stats.lost += !l->released;
            consumer_lease_lose(l);
        } else {
            consumer_lease_schedule(l);
        }
    }
}

static void sync_failed(struct sluice_consumer *c, const struct sluice_result *r)
{
    bool just_created =
        c->made_ns != 0 && env_now_ns(c->env) - c->made_ns < CREATE_GRACE_MS * 1000000ull;
    if (r->code == SLUICE_E_NOT_FOUND && c->run == 0 && just_created) {
        stream_refresh(c->group);
        sync_after(c, CONSUMER_RETRY_MIN_MS);
        return;
    }
    bool upgrade = r->code == SLUICE_E_NOT_SUPPORTED; /* temporary, until all nodes are upgraded */
    if (sluice_error_retry(r->code) == SLUICE_RETRY_NEVER && !upgrade) {
        bool deleted = r->code == SLUICE_E_NOT_FOUND && c->run != 0;
        consumer_fail(c, r->code, deleted ? "the application was deleted" : r->message);
        return;
    }
    if (c->sync_failures++ == 1) {
        /* report only the second failure: one is normal during a failover */
        consumer_report_error(c, "%s, so shards are waiting: %s",
                              upgrade ? "the cluster is being upgraded"
                                      : "the cluster cannot be reached",
                              r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    }
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        consumer_lease_schedule(l); /* a lease being released stops waiting once it expires */
    }
    unsigned n = c->sync_failures < 4 ? c->sync_failures : 4;
    sync_after(c, consumer_retry_ms(c, n));
}

/* Notifies the host of a heartbeat, and returns the delay until the next one. An application's only
 * instance uses the longest interval while it is idle, rounded so that the heartbeats of the
 * host's consumers share network packets. */
static uint64_t sync_notify_host(struct sluice_consumer *c, const Sluice__ApplicationSyncReply *m,
                                 uint64_t ms)
{
    enum { ROUND_MS = 250 };
    bool idle = m->workers == 1 && m->n_leases > 0 && ms >= c->lease_ms / 6 &&
                c->stats.records == c->synced_records;
    c->synced_records = c->stats.records;
    if (c->host->on_heartbeat != NULL) {
        c->host->on_heartbeat(c->host);
    }
    uint64_t longest = c->lease_ms / 3;
    return idle ? longest - (env_now_ms(c->env) + longest) % ROUND_MS : ms;
}

/* Returns true if the reply grants a shard of a stream that the consumer was not opened with. */
static bool grants_other_stream(const struct sluice_consumer *c,
                                const Sluice__ApplicationSyncReply *m)
{
    for (size_t i = 0; i < m->n_leases; i++) {
        const Sluice__LeaseId *id = m->leases[i]->id;
        bool known = id == NULL || id->stream[0] == '\0'; /* a deleted stream has no name */
        for (size_t k = 0; k < c->n_streams && !known; k++) {
            known = strcmp(c->streams[k], id->stream) == 0;
        }
        if (!known) {
            return true;
        }
    }
    return false;
}

static void on_heartbeat_reply(const struct sluice_result *r, void *user)
{
    struct sluice_consumer *c = user;
    c->syncing = false;
    if (!consumer_request_done(c)) {
        return;
    }
    if (c->leaving && c->n_leases == 0) {
        /* ignore errors: if the final heartbeat was lost, the cluster times the worker out */
        consumer_finish_if_idle(c);
        return;
    }
    if (r->code == SLUICE_E_NOT_FOUND && c->run != 0 && c->host == NULL && !c->ending &&
        consumer_rewind_is_due(c)) {
        /* The new cluster lacks the application, so none of its records have been read. */
        consumer_rewind(c);
        c->run = c->made_ns = c->n_abandoned = c->n_abandoned_sent = 0;
        c->options.start = (struct sluice_position){.kind = SLUICE_TRIM_HORIZON};
    }
    /* Try to create the application even if access to it was denied: that refusal names the
     * permission that workers need. */
    bool unseen = r->code == SLUICE_E_NOT_FOUND || r->code == SLUICE_E_DENIED;
    if (unseen && c->run == 0 && c->made_ns == 0) {
        create_application(c);
        return;
    }
    if (r->code != 0) {
        sync_failed(c, r);
        return;
    }
    const Sluice__ApplicationSyncReply *m = (const Sluice__ApplicationSyncReply *)r->reply;
    if (c->host != NULL && grants_other_stream(c, m)) {
        consumer_fail(c, SLUICE_E_INVALID,
                      "its stored state names a stream that is not its source");
        return;
    }
    c->sync_failures = 0;
    apply_heartbeat_reply(c, m);
    bool again = c->sync_again;
    c->sync_again = false;
    uint64_t ms = m->sync_ms != 0 ? m->sync_ms : c->lease_ms;
    ms = c->host != NULL ? sync_notify_host(c, m, ms) : ms;
    sync_after(c, again ? 0 : max_u64(SYNC_MIN_MS, min_u64(ms, c->lease_ms / 3)));
    consumer_finish_if_idle(c);
}

/* ---- requests ---- */

/* Updates and returns the bytes per second processed from the shard, as a moving average over
 * heartbeats. */
static uint64_t update_rate(struct lease *l, uint64_t since_ns)
{
    if (since_ns >= 100000000u) {
        uint64_t now = l->bytes * 1000000000u / since_ns;
        /* 0 means unknown, for which the cluster would keep an idle shard's last rate. */
        l->bytes_per_s = l->bytes_per_s != 0 ? max_u64((3 * l->bytes_per_s + now) / 4, 1) : now;
        l->bytes = 0;
    }
    return l->bytes_per_s;
}

static void sync_send(struct sluice_consumer *c)
{
    if (c->syncing || c->making || c->ended || c->end_code != 0) {
        return;
    }
    const char *refusal = limit_warning_take(c->client);
    if (refusal != NULL) {
        consumer_report_error(c, "%s; retrying", refusal);
    }
    const char *zone_warning = zone_take_warning(c->client);
    if (zone_warning != NULL) {
        consumer_report_error(c, "%s", zone_warning);
    }
    uint64_t now = env_boot_ns(c->env), since_ns = c->sync_ns != 0 ? now - c->sync_ns : 0;
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    size_t capacity = c->n_leases + c->n_abandoned + 1;
    Sluice__ApplicationSync__Held *held = xcalloc(capacity, sizeof *held);
    Sluice__ApplicationSync__Held **list = xcalloc(capacity, sizeof *list);
    Sluice__LeaseId *ids = xcalloc(capacity, sizeof *ids);
    consumer_list_abandoned(c, held, ids);
    for (; m.n_held < c->n_abandoned; m.n_held++) {
        list[m.n_held] = &held[m.n_held];
    }
    uint32_t kept = 0;
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        consumer_lease_warn_if_slow(l);
        if (l->lost) {
            continue;
        }
        sluice__lease_id__init(&ids[m.n_held]);
        ids[m.n_held].stream_id = (ProtobufCBinaryData){sizeof l->stream_id, l->stream_id};
        ids[m.n_held].shard = l->shard.shard;
        sluice__application_sync__held__init(&held[m.n_held]);
        held[m.n_held].id = &ids[m.n_held];
        held[m.n_held].counter = l->counter;
        held[m.n_held].released = l->released;
        kept += !l->released;
        held[m.n_held].bytes_per_s = update_rate(l, since_ns);
        list[m.n_held] = &held[m.n_held];
        m.n_held++;
    }
    m.held = list;
    m.worker = c->worker;
    m.run = c->run;
    m.leaving = c->leaving = c->ending && kept == 0;
    m.n_streams = c->n_streams;
    m.streams = c->streams;
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = (Sluice__Position__Kind)c->options.start.kind;
    start.time_ms = c->options.start.time_ms;
    m.start = &start;
    m.start_age_ms = c->run == 0 ? (now - c->opened_ns) / 1000000u : 0;
    m.lease_ms = c->options.lease_ms;
    /* released shards must not be granted again */
    m.leases_max = c->ending ? kept : c->options.leases_max;
    c->sync_ns = now;
    /* Time out before the lease does, so that the next attempt counts from its own send time. */
    const struct sluice_call_options o = {.stream = c->application,
                                          .timeout_ms = c->lease_ms * 2 / 3};
    int code = sluice_call(c->client, FRAME_APPLICATION_SYNC, &m.base, &o, on_heartbeat_reply, c);
    c->syncing = code == 0;
    c->calls += c->syncing;
    free(held);
    free(list);
    free(ids);
    if (code != 0) {
        consumer_fail(c, code, "");
    }
}
