/* See session_policy.h. */
#include "server/access/session_policy.h"

#include <pthread.h>

#include "proto/crypt.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "server/access/access_impl.h"

struct session_policy_entry {
    struct session_policy policy;
    atomic_uint readers;
    unsigned idle_sweeps;
    uint64_t keep_until_ms, expires_ms; /* the latest of its sessions */
    struct fair_share *share;
    size_t memory, len;
    uint8_t packed[];
};

struct session_policies {
    pthread_mutex_t lock;
    struct id_table entries;
    struct fair_pool memory;
};

struct session_policies *session_policies_new(uint64_t memory_limit)
{
    struct session_policies *all = xcalloc(1, sizeof *all);
    pthread_mutex_init(&all->lock, NULL);
    fair_pool_init(&all->memory, NULL, "", memory_limit);
    return all;
}

static void free_entry(struct session_policy_entry *e)
{
    if (e != NULL) {
        sluice__session_policy__free_unpacked(e->policy.message, NULL);
        policy_free(e->policy.document);
        free(e);
    }
}

void session_policies_free(struct session_policies *all)
{
    if (all == NULL) {
        return;
    }
    for (size_t i = 0; i < all->entries.cap; i++) {
        free_entry(all->entries.slots[i].value);
    }
    id_table_deinit(&all->entries);
    fair_pool_deinit(&all->memory);
    pthread_mutex_destroy(&all->lock);
    free(all);
}

/* Returns the locked table, or NULL if there is none. */
static struct session_policies *lock_table(const struct access *a)
{
    struct session_policies *all = a != NULL ? a->session_policies : NULL;
    if (all != NULL) {
        pthread_mutex_lock(&all->lock);
    }
    return all;
}

void session_policies_sweep(const struct access *a, uint64_t wall_ms, struct fair_pool *metric)
{
    struct session_policies *all = lock_table(a);
    if (all == NULL) {
        return;
    }
    const bool scarce = all->memory.used > all->memory.limit / 4;
    for (size_t i = 0; i < all->entries.cap;) {
        struct session_policy_entry *e = all->entries.slots[i].value;
        if (e != NULL && ++e->idle_sweeps > SESSION_POLICY_IDLE_SWEEPS && e->readers == 0 &&
            wall_ms >= (scarce ? e->keep_until_ms : e->expires_ms)) {
            id_table_remove(&all->entries, all->entries.slots[i].id, e);
            fair_pool_release(&all->memory, e->share, e->memory);
            free_entry(e);
        } else {
            i++;
        }
    }
    metric->limit = all->memory.limit;
    metric->used = all->memory.used;
    metric->refusals = all->memory.refusals;
    pthread_mutex_unlock(&all->lock);
}

uint64_t session_policy_make_id(uint64_t role_id, ProtobufCBinaryData packed)
{
    uint8_t key[sizeof role_id], digest[CRYPT_KEY];
    put_u64(key, role_id);
    crypt_mac((struct crypt_bytes){key, sizeof key}, (struct crypt_bytes){packed.data, packed.len},
              digest);
    return get_u64(digest) | UINT64_C(1) << 63;
}

static int add_entry(struct session_policies *all, const Sluice__Caller *m,
                     struct session_policy_entry **out)
{
    const ProtobufCBinaryData packed = m->session->policy;
    const struct tenant role = {.account = m->account, .user = m->user};
    const size_t memory = sizeof **out + sizeof(Sluice__SessionPolicy) + 2 * packed.len;
    if (!fair_pool_admits(&all->memory, &role, memory)) {
        all->memory.refusals++;
        return SLUICE_E_BUSY;
    }
    Sluice__SessionPolicy *message =
        packed.len <= SESSION_POLICY_PACKED_MAX
            ? sluice__session_policy__unpack(unpack_memory(), packed.len, packed.data)
            : NULL;
    if (message == NULL) {
        return SLUICE_E_DENIED;
    }
    char err[ERR_MAX];
    struct session_policy_entry *e = *out = xcalloc(1, sizeof *e + packed.len);
    e->policy.message = message;
    e->policy.document =
        policy_parse(message->document, strlen(message->document), POLICY_OF_IDENTITY, err);
    e->len = packed.len;
    memcpy(e->packed, packed.data, packed.len);
    e->memory = memory + policy_memory(e->policy.document);
    e->share = fair_pool_take(&all->memory, &role, e->memory);
    id_table_add(&all->entries, m->session->policy_id, e);
    return SLUICE_E_OK;
}

int session_policy_receive(const struct access *a, const Sluice__Caller *m, uint64_t keep_until_ms)
{
    const Sluice__RoleSession *s = m->session;
    if (s == NULL || s->policy.len == 0) {
        return SLUICE_E_OK;
    }
    if (!session_policy_is_carried(s->policy_id)) {
        return SLUICE_E_DENIED;
    }
    struct session_policies *all = lock_table(a);
    if (all == NULL) {
        return SLUICE_E_NOT_READY;
    }
    struct session_policy_entry *e = id_table_get(&all->entries, s->policy_id);
    int code = SLUICE_E_OK;
    if (e == NULL) {
        code = add_entry(all, m, &e);
    } else if (e->len != s->policy.len || memcmp(e->packed, s->policy.data, e->len) != 0) {
        code = SLUICE_E_DENIED; /* another policy has this id */
    }
    if (code == SLUICE_E_OK) {
        e->idle_sweeps = 0;
        e->keep_until_ms = max_u64(e->keep_until_ms, keep_until_ms);
        e->expires_ms = max_u64(e->expires_ms, s->expires_ms);
    }
    pthread_mutex_unlock(&all->lock);
    return code;
}

struct session_policy *session_policy_acquire(const struct access *a, uint64_t id)
{
    struct session_policies *all = lock_table(a);
    if (all == NULL) {
        return NULL;
    }
    struct session_policy_entry *e = id_table_get(&all->entries, id);
    if (e != NULL) {
        e->readers++;
        e->idle_sweeps = 0;
    }
    pthread_mutex_unlock(&all->lock);
    return e != NULL ? &e->policy : NULL;
}

void session_policy_release(struct session_policy *p)
{
    container_of(p, struct session_policy_entry, policy)->readers--;
}

void session_policy_attach(const struct access *a, Sluice__Caller *m,
                           uint8_t storage[SESSION_POLICY_PACKED_MAX])
{
    if (m->session == NULL || !session_policy_is_carried(m->session->policy_id)) {
        return;
    }
    struct session_policy *p = session_policy_acquire(a, m->session->policy_id);
    if (p != NULL) {
        const struct session_policy_entry *e = container_of(p, struct session_policy_entry, policy);
        m->session->policy = (ProtobufCBinaryData){e->len, memcpy(storage, e->packed, e->len)};
        session_policy_release(p);
    }
}
