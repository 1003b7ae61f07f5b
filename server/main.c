/* main.c: sluiced: settings, an event loop, a node. Exit codes: 0 stopped as asked, 1 failed, 2 usage, 10.. enum env_exit (storage/env.h). */
#include <errno.h>
#include <openssl/crypto.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "proto/base.h"
#include "proto/dev_ready.h"
#include "proto/error.h"
#include "proto/gcm_vector.h"
#include "proto/util/err.h"
#include "proto/util/heap.h"
#include "proto/version.h"
#include "server/control/formation/formation.h"
#include "server/keys/secret.h"
#include "server/log.h"
#include "server/node/heap_trim.h"
#include "server/node/manual.h"
#include "server/node/node.h"
#include "server/node/node_faults.h"
#include "server/node/ready_file.h"
#include "server/node/resolver_watch.h"
#include "server/node/sandbox.h"
#include "server/tiering/salvage/salvage.h"
#include "server/settings.h"
#include "storage/env_uv.h"
#include "storage/os/env_uv_alias.h"

extern char **environ;

struct daemon {
    struct env *env;
    struct log log;
    struct node *node;
    struct env_signal term, interrupt, hangup;
    struct env_timer timer;
    struct resolver_watch resolver;
    bool stopping;
    char waiting_for[ERR_MAX];
};

static void print_setting(void *arg, const char *name, const char *type, const char *def, const char *text)
{
    (void)arg;
    printf("  --%s %s (default: %s)\n", name, type, def[0] != 0 ? def : "none");
    manual_wrap(text, 6);
}

static void help(void)
{
    printf("Usage: sluiced [--config FILE] [--SETTING VALUE ...]\n"
           "       sluiced --salvage URL --passphrase-file FILE [--address URL] [--store-ca FILE]\n"
           "               [--force] [--SETTING VALUE ...]\n\n"
           "Runs a node of a Sluice cluster, which stores streams of records. Without arguments, "
           "it runs a\n"
           "single-node cluster that stores its data in ./sluice-data and accepts only local "
           "connections.\n\n"
           "Each setting can be a flag (--node-id 1), an environment variable (SLUICE_NODE_ID=1) "
           "or a line in\n"
           "FILE (node-id = 1). Flags override environment variables, which override the file.\n\n"
           "  --config FILE            read settings from FILE, which overrides FILE.defaults\n"
           "  --help                   print this help\n"
           "  --version                print the version\n"
           "  --list-crash-points      list the values of the crash-at setting\n"
           "  --manual TABLE           print a reference table: settings, metrics, alerts, errors,\n"
           "                           reasons, exits, requests, jobs, aws, pools, actions or audit-log\n"
           "  --salvage URL            do not run the node, but write all it holds to an object "
           "store, for\n"
           "                           'sluice cluster restore'; the data directory is only read\n"
           "  --passphrase-file FILE   with --salvage: the backup's passphrase\n"
           "  --address URL            with --salvage: the S3 endpoint, used with the AWS "
           "credential chain\n"
           "                           (default: the cluster's own connection, or Amazon S3)\n"
           "  --store-ca FILE          with --salvage: the endpoint's CA certificates (PEM)\n"
           "  --force                  with --salvage: claim the store even if the cluster is "
           "running\n\n"
           "Settings:\n");
    settings_each(print_setting, NULL);
    puts("\nExit status:");
    manual_print_exits();
}

/* Lines of the layers below the node (env_uv.h). */
static size_t word_line(void *arg, char *line, size_t n, bool fatal, const char *text)
{
    struct daemon *d = arg;
    return (size_t)log_format(line, (int)n, &d->log, env_wall_ms(d->env), fatal ? LOG_ERROR : LOG_WARN, text, "");
}

static void stopped(void *arg)
{
    struct daemon *d = arg;
    env_stop(d->env);
}

static void on_signal(struct env_signal *s)
{
    struct daemon *d = s->signum == SIGTERM ? container_of(s, struct daemon, term) : container_of(s, struct daemon, interrupt);
    if (!d->stopping) {
        d->stopping = true;
        env_timer_close(&d->timer);
        env_timer_close(&d->resolver.timer);
        node_stop(d->node, stopped, d);
    }
}

static void on_hangup(struct env_signal *s)
{
    struct daemon *d = container_of(s, struct daemon, hangup);
    if (!d->stopping) {
        node_reload_tls(d->node);
    }
}

/* Tells when the node is ready, and while it is not, what it waits for. */
static void check_ready(struct env_timer *t)
{
    struct daemon *d = container_of(t, struct daemon, timer);
    char why[ERR_MAX];
    if (node_ready(d->node, why)) {
        const struct settings *s = node_settings(d->node);
        log_say(&d->log, LOG_INFO, "node %u is ready", node_id(d->node));
        if (!settings_auth(s)) {
            log_say(&d->log, LOG_WARN,
                    "%sauthentication is off: anyone who can reach this node has full access "
                    "(settings tls, auth)",
                    settings_tls(s) ? "" : "TLS is off and ");
        }
        return;
    }
    if (strcmp(why, d->waiting_for) != 0) {
        snprintf(d->waiting_for, sizeof d->waiting_for, "%s", why);
        log_say(&d->log, LOG_INFO, "not ready: %s", why);
    }
    env_timer_start_ms(&d->timer, 20);
}

/* The exit status for what node_start() answered: a full or failing disk and damage have their own, also when they are met before a lane runs. */
static int start_status(int rc)
{
    switch (rc) {
    case SLUICE_E_INVALID: return 2;
    case ENV_EXIT_DAMAGE: return rc;
    case -EIO:
    case -ENOSPC:
    case -EDQUOT:
    case -EROFS: return ENV_EXIT_DISK;
    default: return 1;
    }
}

/* Descriptors that this process may have: as many as the system lets it take without asking. 0: not known. */
static uint64_t raise_files_max(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return 0;
    }
    rlim_t was = files.rlim_cur;
    files.rlim_cur = files.rlim_max;
    return setrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : was;
}

/* The memory of this process holds records and keys. So no core file is written, nor handed to a program that gathers them, and no other process of this user may read it: only root can. */
static void forbid_core_dumps(void)
{
    prctl(PR_SET_DUMPABLE, 0);
    setrlimit(RLIMIT_CORE, &(struct rlimit){0});
}

/* Lets the clients on this machine reach the node under its name in the cluster. */
static void enable_own_name(struct env *env, const struct settings *s)
{
    struct map_node listed[NODES_MAX];
    struct address listen;
    char err[ERR_MAX];
    int n = s->cluster[0] != 0 ? formation_parse_cluster(s->cluster, listed, NODES_MAX, err) : 0;
    const char *name = NULL;
    for (int i = 0; i < n; i++) {
        name = listed[i].id == s->node_id ? listed[i].host : name;
    }
    if (address_parse(s->listen, &listen)) {
        env_uv_alias_enable(env, listen.host, name);
    }
}

_Static_assert(EXIT_MEMORY == (int)ENV_EXIT_MEMORY, "one exit status for one reason");

/* Starts the node, with nothing that it does not need. 0, or the exit status. */
static int start(struct daemon *d, struct settings *settings, const char *warning)
{
    char err[256] = "";
    if (!settings->core_dumps) {
        forbid_core_dumps();
    }
    settings->cores = env_uv_processors();
    settings->memory_available = env_uv_memory();
    settings->files_max = raise_files_max();
    env_uv_set_spin(d->env, (unsigned)settings->spin_us);
    enum env_point point;
    uint64_t passage;
    if (settings->crash_at[0] != 0 && env_point_parse(settings->crash_at, &point, &passage)) {
        env_uv_crash_at(d->env, point, passage, settings->crash_at);
    }
    enable_own_name(d->env, settings);
    int rc = settings->sandbox ? sandbox_enter(d->env, settings, err) : 0; /* before anything is said: that starts a thread */
    if (warning[0] != 0) {
        log_say(&d->log, LOG_WARN, "%s", warning);
    }
    if (rc == 0 && err[0] != 0) {
        log_say(&d->log, LOG_WARN, "%s", err);
    }
    rc = rc == 0 ? node_start(d->env, settings, &d->node, err) : rc;
    if (rc != 0) {
        log_say(&d->log, LOG_ERROR, "%s", err);
        return start_status(rc);
    }
    heap_trim_configure(d->node);
    char cipher[GCM_DESCRIPTION_MAX];
    gcm_vector_describe(cipher);
    log_say(&d->log, LOG_INFO, "AES-GCM uses %s", cipher);
    if (secret_unlocked() > 0) {
        log_say(&d->log, LOG_WARN,
                "%zu bytes of keys could not be locked in memory, so they may be swapped out: "
                "raise the locked memory limit (ulimit -l, LimitMEMLOCK)",
                secret_unlocked());
    }
    if (env_signal_start(d->env, &d->term, SIGTERM, on_signal) != 0 || env_signal_start(d->env, &d->interrupt, SIGINT, on_signal) != 0 ||
        env_signal_start(d->env, &d->hangup, SIGHUP, on_hangup) != 0 ||
        env_timer_init(d->env, &d->timer, check_ready) != 0 ||
        resolver_watch_start(&d->resolver, &d->log) != 0) {
        log_say(&d->log, LOG_ERROR, "cannot install signal handlers");
        return 1;
    }
    return 0;
}

static int run_salvage(const struct salvage_options *o, const struct settings *settings,
                       const char *usage_error)
{
    struct env *env;
    int rc = usage_error == NULL ? env_uv_open(&env) : 0;
    if (usage_error != NULL || rc != 0) {
        fprintf(stderr, "sluiced: %s\n", usage_error != NULL ? usage_error : strerror(-rc));
        return usage_error != NULL ? 2 : 1;
    }
    forbid_core_dumps();
    raise_files_max();
    rc = salvage_run(env, settings, o);
    env_uv_close(env);
    return rc;
}

int main(int argc, char **argv)
{
    struct settings settings;
    bool wants_help;
    char text[ERR_MAX];
    /* The object store's threads are not joined, so they may still use TLS during exit(). */
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
    heap_keep_buffers();
    if (argc == 2 && strcmp(argv[1], "--list-crash-points") == 0) {
        for (unsigned p = 0; p < POINTS; p++) {
            printf("%-30s %s\n", env_point_name(p), env_point_text(p));
        }
        return 0;
    }
    if (argc == 3 && strcmp(argv[1], "--manual") == 0) {
        return manual_print(argv[2]);
    }
    bool with_faults = argc > 1 && strcmp(argv[argc - 1], FAULT_BOARD_FLAG) == 0;
    argc -= with_faults;
    bool owner_only = argc > 1 && strcmp(argv[argc - 1], DEV_OWNER_FLAG) == 0;
    argc -= owner_only;
    const char *ready_file = ready_file_take_flag(&argc, argv);
    struct salvage_options salvage = {.run = env_uv_run};
    const char *usage = salvage_parse_options(&salvage, &argc, argv);
    int rc = settings_load(&settings, argc, argv, environ, &wants_help, text);
    if (wants_help) {
        for (int i = 1; i < argc; i++) {
            if (strcmp(argv[i], "--version") == 0) {
                printf("sluiced %s\n", SLUICE_VERSION);
                return 0;
            }
        }
        help();
        return 0;
    }
    signal(SIGPIPE, SIG_IGN);
    unsetenv(GCM_VECTOR_VARIABLE); /* the settings have read it, and a flag may override it */
    if (rc == 0 && !settings.ipsec_mb) {
        gcm_vector_disable();
    }
    if (salvage.url != NULL || usage != NULL) {
        return run_salvage(&salvage, &settings, usage != NULL ? usage : rc != 0 ? text : NULL);
    }
    signal(SIGHUP, SIG_IGN); /* until the node runs: it reads its certificates at the start anyway */
    signal(SIGTTOU, SIG_IGN); /* a job in the background goes on when it writes to a terminal that wants none of that */
    if (rc == 0 && with_faults && !faults_attach(&settings, text)) {
        rc = SLUICE_E_INVALID;
    }
    if (rc == 0 && settings.sandbox) {
        sandbox_prepare();
    }
    struct daemon d = { 0 };
    int opened = env_uv_open(&d.env);
    if (opened != 0) {
        fprintf(stderr, "sluiced: cannot start the event loop: %s\n", strerror(-opened));
        return 1;
    }
    d.log = (struct log){.env = d.env, .node = (uint32_t)settings.node_id, .json = strcmp(settings.log_format, "json") == 0};
    env_uv_log_wording(word_line, &d);
    if (owner_only) {
        env_uv_admit_only_owner(d.env);
    }
    if (rc != 0) {
        log_say(&d.log, LOG_ERROR, "%s", text);
        rc = start_status(rc);
    } else {
        rc = start(&d, &settings, text);
    }
    if (rc == 0) {
        ready_file_require(d.node, ready_file);
        env_timer_start_ms(&d.timer, 1);
        env_uv_run(d.env);
    }
    env_uv_close(d.env);
    exit(rc); /* no return: the log's thread may still look at d */
}
