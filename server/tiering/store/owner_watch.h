/* owner_watch.h: finds out whether the owner of a store is still running, before it is replaced.
 *
 * A new claim, state or restore point is a sign of life. An owner that writes none of them, such as
 * a paused one, deletes the watch's *challenge* when it next lists the claims. The watch measures
 * the silence with its own clock, and leaves the store as it was.
 *
 *     owner/watch-NONCE     the challenge; 16 hexadecimal digits */
#ifndef SLUICE_OWNER_WATCH_H
#define SLUICE_OWNER_WATCH_H

#include "server/tiering/store/store_newest.h"
#include "sluice.pb-c.h"
#include "storage/env.h"

#define OWNER_CHALLENGES "owner/watch-"

/* Returns the longest time for which a running owner neither commits a round nor lists the claims,
 * given the interval of its rounds. */
uint64_t owner_poll_ms(uint64_t round_ms);

struct owner_watch_options {
    struct env *env;
    struct object_store *store; /* stays open until owner_watch_end() */
    /* The owner's interval of rounds, unless its claim states it. */
    uint64_t round_ms;
    /* The recovery point of the newest state, whose name has no time; 0: unknown. */
    uint64_t recovery_ms;
    bool is_directory;
    /* The client waits for less than 30 s. That is enough if the owner answers challenges. */
    bool hurried;
    /* If not NULL, the watch does not wait for a claim that names this cluster, or for one of the
     * claims of this configuration. Both stay valid until owner_watch_end(). */
    const uint8_t *own_cluster;
    const Sluice__StoreConfig *own_config;
};

enum owner_verdict {
    OWNER_UNKNOWN, /* the watch is starting or ending, which takes only a few requests */
    OWNER_WATCHED, /* the owner has been silent so far */
    OWNER_SILENT,  /* for long enough; the watch goes on, so this can still become OWNER_ALIVE */
    OWNER_ALIVE,
    OWNER_FAILED /* `error` has the reason */
};

enum { OWNER_SIGNS = 3 };

struct owner_watch {
    enum owner_verdict verdict;
    uint32_t owner;              /* its number; 0 if the store has no claims */
    char claim[OBJECT_NAME_MAX]; /* its newest one */
    uint64_t last_seen_ms;       /* of its newest backup, by its own clock; 0: unknown */
    uint64_t silent_at_ms;       /* env_now_ms() from which on the owner counts as silent */
    char error[ERR_MAX];
    /* The rest is private. */
    struct owner_watch_options o;
    struct object_request *request;
    struct store_newest newest;
    char signs[OWNER_SIGNS][OBJECT_NAME_MAX], challenge[OBJECT_NAME_MAX];
    unsigned sign, failures;
    bool challenged, ended;
    enum owner_verdict final;
    uint64_t window_ms, check_began_ms, next_ms;
};

void owner_watch_start(struct owner_watch *w, const struct owner_watch_options *o);
/* Starts the next check if it is due. Call it several times a second. */
void owner_watch_tick(struct owner_watch *w);
/* Stops watching, and deletes the challenge. The verdict is no longer meaningful. */
void owner_watch_withdraw(struct owner_watch *w);
/* Returns true if the watch has nothing left to do. */
bool owner_watch_is_over(const struct owner_watch *w);
/* Cancels the work. A challenge that remains is deleted by the store's next running owner. */
void owner_watch_end(struct owner_watch *w);

#endif
