/* See turnstile.h. */
#include "client/worker/turnstile.h"

struct turnstile_waiter {
    TAILQ_ENTRY(turnstile_waiter) others;
    struct tenant_key tenant;
    pthread_cond_t woken;
    bool granted;
};

/* Gives a free slot to the first waiter, and moves that user's other waiters to the end. */
static void grant_slot(struct turnstile *t)
{
    struct turnstile_waiter *first = TAILQ_FIRST(&t->waiting), *w, *next;
    if (first == NULL || t->pool.used == t->pool.limit) {
        return;
    }
    TAILQ_REMOVE(&t->waiting, first, others);
    struct turnstile_waiters later = TAILQ_HEAD_INITIALIZER(later);
    TAILQ_FOREACH_SAFE(w, &t->waiting, others, next)
    {
        if (w->tenant.user == first->tenant.user) {
            TAILQ_REMOVE(&t->waiting, w, others);
            TAILQ_INSERT_TAIL(&later, w, others);
        }
    }
    TAILQ_CONCAT(&t->waiting, &later, others);
    atomic_pool_take(&t->pool, first->tenant, 1);
    first->granted = true;
    pthread_cond_signal(&first->woken);
}

void turnstile_enter(struct turnstile *t, struct tenant_key tenant)
{
    struct turnstile_waiter self = {.tenant = tenant, .woken = PTHREAD_COND_INITIALIZER};
    pthread_mutex_lock(&t->lock);
    TAILQ_INSERT_TAIL(&t->waiting, &self, others);
    grant_slot(t);
    t->pool.refusals += !self.granted;
    while (!self.granted) {
        pthread_cond_wait(&self.woken, &t->lock);
    }
    pthread_mutex_unlock(&t->lock);
    pthread_cond_destroy(&self.woken);
}

void turnstile_leave(struct turnstile *t, struct tenant_key tenant)
{
    pthread_mutex_lock(&t->lock);
    atomic_pool_release(&t->pool, tenant, 1);
    grant_slot(t);
    pthread_mutex_unlock(&t->lock);
}
