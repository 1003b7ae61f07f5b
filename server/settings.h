/* settings.h: the settings of a node, listed in settings_list.h. Each is a flag (--node-id), a variable (SLUICE_NODE_ID) and a key of the configuration file (node-id).
 * Unknown flags and keys are refused, unknown variables ignored. tests/script/settings_doc.sh holds deploy/sluice.conf to the list. */
#ifndef SLUICE_SETTINGS_H
#define SLUICE_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/limits.h"
#include "server/settings_list.h"

/* Rules that simulator builds can switch off (settings.test_disable_server), to prove that the checker sees what they prevent. README.md says what each does. */
enum server_rule {
    SERVER_RULE_F18 = 1,   /* what is pending dies with its term */
    SERVER_RULE_F20 = 2,   /* idempotent producers are checked */
    SERVER_RULE_F28 = 4,   /* a replica without a leader answers stale; positions beyond the end are no error */
    SERVER_RULE_FRESH = 8, /* fresh reads ask a quorum */
    SERVER_RULE_DECIDE = 16,  /* F29: what is decided is not undone */
    SERVER_RULE_OPEN = 32,    /* F29: a child takes nothing before each parent's CLOSE is committed */
    SERVER_RULE_CLOSED = 64,  /* F21: a writer is told "closed" only when CLOSE is committed */
    SERVER_RULE_NUMBERS = 128 /* F33: a child's numbers lie above its parents' */
};

struct env;
struct object_store;

enum { SETTING_MAX = 1024 }; /* bytes of a text, its end included */
/* Lists of addresses are larger: they hold 8 listeners or all nodes, with the longest names. */
enum { SETTING_LIST_MAX = 2560, SETTING_NODES_MAX = NODES_MAX * (ADDRESS_TEXT_MAX + 6) };
#define SETTING_TEXT_SIZE(max) ((max) != 0 ? (size_t)(max) : SETTING_MAX)

struct settings {
#define SETTING_TEXT(field, max) char field[SETTING_TEXT_SIZE(max)];
#define SETTING_NUMBER(field, max) uint64_t field;
#define SETTING_SIZE(field, max) uint64_t field;
#define SETTING_BOOL(field, max) bool field;
#define X(type, field, name, def, min, max, applies, text) SETTING_##type(field, max)
    SLUICE_SETTINGS(X)
#undef X
    uint64_t files_max;                                                    /* descriptors that the process may have, filled in by main.c; 0: not known */
    uint64_t memory_available; /* the container's limit or the machine's memory; 0: not known */
    uint32_t memory_given;     /* a bit for each memory setting that settings_set() has set */
    uint32_t cores;                                                        /* that this process may use, filled in by main.c */
    /* time_scale as far as the controller's leader has confirmed it; until then 0 */
    uint64_t confirmed_time_scale;
    unsigned test_disable_raft, test_disable_journal, test_disable_server; /* simulator only: no flag sets them */
    bool test_compare_all; /* simulator only: small clusters check incremental work against a full scan */
    unsigned test_features;                                                /* tests only: the feature level of an older program; 0: this one's */
    struct seal_watch *test_seal_watch;                                    /* tests only: server/keys/seal.h */
    uint64_t test_balance_ms;                                              /* tests only: rounds of the balance, and how long nodes must be up before it; 0: as in reconciler_balance.c */
    uint64_t test_scrub_rest_ms;                                           /* tests only: between two rounds of the scrubber; 0: a day */
    /* tests only: opens the simulator's object store instead of the one that the URL names */
    struct object_store *(*test_store_open)(struct env *env, void *arg);
    void *test_store_arg;
    uint32_t test_page_refs; /* tests only: references in a page of a manifest; 0: the default */
    uint32_t snapshot_bytes, trailing_bytes;                               /* 0: defaults */
};

/* How long records are kept: the stream's retention, shortened by the setting time-scale. */
static inline uint64_t settings_retention_ms(const struct settings *s, uint32_t hours) { return (uint64_t)hours * 3600000 / (s->time_scale > 0 ? s->time_scale : 1); }
/* Like settings_retention_ms(), for periods after which data is deleted. */
static inline uint64_t settings_expiry_ms(const struct settings *s, uint32_t hours)
{
    uint64_t ms = (uint64_t)hours * 3600000;
    return s->confirmed_time_scale > 1 ? ms / s->confirmed_time_scale : ms;
}

/* What a shard takes. A limit that is off counts as the usual one: streams on demand are spread over shards all the same. */
struct write_limits settings_write_limits(const struct settings *s);

void settings_defaults(struct settings *s);
/* One setting by name; "" or a reason in err. 0 or SLUICE_E_INVALID. */
int settings_set(struct settings *s, const char *name, const char *value, char err[256]);
/* Flag, then environment SLUICE_NAME, then file (--config FILE). *help is set for --help/--version. SLUICE_E_INVALID with err, or -EIO if the file cannot be read now; or 0, and err is a warning (of variables that are ignored, of an empty file) or "". */
int settings_load(struct settings *s, int argc, char **argv, char **environment, bool *help, char err[256]);
/* What the settings tls and auth come to. */
bool settings_tls(const struct settings *s);
bool settings_auth(const struct settings *s);
/* What `accept-loss` says of a lane's journal: journal_options.accept_loss; 0: nothing. */
uint64_t settings_accept_loss(const struct settings *s, unsigned lane);
/* Returns the value of "nodeN:" in `accept-loss` for this node, or 0 if there is none. */
uint64_t settings_accept_disk_loss(const struct settings *s);
/* host:port that only this machine can reach. */
bool settings_loopback(const char *address);
/* Returns true if the host of "host:port" stands for all addresses of the machine. */
bool settings_wildcard(const char *address);
/* Cross-checks: addresses, bounds that relate. */
int settings_check(const struct settings *s, char err[256]);
/* Calls back for every setting: the text of --help. */
void settings_each(void (*cb)(void *arg, const char *name, const char *type, const char *def, const char *text), void *arg);

/* Returns true if incremental work on this many shards is checked against a full scan. */
static inline bool settings_compares_all(const struct settings *s, uint64_t shards)
{
    return s->test_compare_all && shards <= 256;
}

#endif
