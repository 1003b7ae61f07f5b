/* sluice-agent: follows log files and puts their lines into streams. This file parses the command
 * line. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <fcntl.h>
#include <unistd.h>

#include "client/agent/agent.h"
#include "client/agent/check.h"
#include "client/agent/checkpoint.h"
#include "client/agent/takeover.h"
#include "client/agent/text.h"
#include "proto/base.h"
#include "proto/util/json_escape.h"
#include "proto/version.h"

static const char usage[] =
    "Follows log files and sends their lines to streams.\n\n"
    "  sluice-agent [--config FILE]             run with a configuration file\n"
    "  sluice-agent --stream NAME FILE...       run without one; FILE may contain '*' and '?'\n"
    "  sluice-agent --check FILE                validate and explain a configuration; send "
    "nothing\n\n"
    "  --config FILE       in the Kinesis Agent's agent.json format; default "
    "/etc/sluice/agent.json\n"
    "  --endpoints LIST    node addresses; overrides the configuration\n"
    "  --checkpoints FILE  file that stores the read position in each log file\n"
    "  --version, --help\n\n"
    "Credentials come from the environment, as for the sluice command: SLUICE_CA, SLUICE_CERT and\n"
    "SLUICE_KEY, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. SLUICE_ENDPOINTS sets the "
    "default\n"
    "node addresses.\n";

enum { EXIT_USAGE = 2 };
/* The Kinesis Agent's default checkpoint path. */
#define KINESIS_AGENT "/var/run/aws-kinesis-agent/checkpoints"

struct agent_args {
    const char *config, *check, *stream, *endpoints, *checkpoints;
    char **files;
};

/* Parses the command line into w. Returns false if the program should exit with *status. */
static bool parse_args(struct agent_args *w, int argc, char **argv, int *status)
{
    static const struct option options[] = {{"config", required_argument, NULL, 'c'},
                                            {"configuration", required_argument, NULL, 'c'},
                                            {"check", required_argument, NULL, 'k'},
                                            {"stream", required_argument, NULL, 's'},
                                            {"endpoints", required_argument, NULL, 'e'},
                                            {"checkpoints", required_argument, NULL, 'p'},
                                            {"version", no_argument, NULL, 'v'},
                                            {"help", no_argument, NULL, 'h'},
                                            {0}};
    int o;
    *status = 0;
    while ((o = getopt_long(argc, argv, "c:h", options, NULL)) != -1) {
        switch (o) {
        case 'c':
            w->config = optarg;
            break;
        case 'k':
            w->check = optarg;
            break;
        case 's':
            w->stream = optarg;
            break;
        case 'e':
            w->endpoints = optarg;
            break;
        case 'p':
            w->checkpoints = optarg;
            break;
        case 'v':
            puts("sluice-agent " SLUICE_VERSION);
            return false;
        case 'h':
            fputs(usage, stdout);
            return false;
        default:
            *status = EXIT_USAGE;
            return false;
        }
    }
    w->files = argv + optind;
    if ((w->stream != NULL) != (w->files[0] != NULL) || (w->stream != NULL && w->config != NULL)) {
        agent_log("%s", w->stream == NULL
                            ? "file arguments require --stream; see sluice-agent --help"
                        : w->config == NULL ? "--stream requires at least one file to read"
                                            : "--config and --stream cannot be used together");
        *status = EXIT_USAGE;
        return false;
    }
    return true;
}

/* Returns the JSON configuration that is equivalent to --stream NAME FILE... */
static struct strbuf config_from_args(const struct agent_args *w)
{
    struct strbuf t = {0}, path = {0};
    char cwd[4096] = "";
    strbuf_puts(&t, "{\"files\": {");
    for (size_t i = 0; w->files[i] != NULL; i++) {
        strbuf_truncate(&path, 0);
        if (w->files[i][0] != '/' && getcwd(cwd, sizeof cwd) != NULL) {
            strbuf_printf(&path, "%s/", cwd);
        }
        text_add_utf8(&path, w->files[i], strlen(w->files[i]));
        strbuf_add(&t, ",", i > 0);
        json_add_string(&t, path.data, path.len);
        strbuf_add(&t, ":", 1);
        json_add_string(&t, w->stream, strlen(w->stream));
    }
    strbuf_puts(&t, "}}");
    strbuf_free(&path);
    return t;
}

/* Loads the configuration into s and logs its warnings. Returns 0, or the exit status on error. */
static int read_settings(const struct agent_args *w, struct agent_settings *s)
{
    const char *name = w->check != NULL    ? w->check
                       : w->config != NULL ? w->config
                                           : "/etc/sluice/agent.json";
    struct strbuf t = {0};
    struct settings_warnings notes = {0};
    char *err = NULL;
    if (w->stream != NULL) {
        name = "command line";
        t = config_from_args(w);
    } else if ((t.data = file_read(name, FILE_MAX, &t.len)) == NULL) {
        agent_log("cannot read the configuration %s: %s", name, strerror(errno));
        return EXIT_USAGE;
    }
    int code = settings_read(s, name, t.data, t.len, &notes, &err);
    for (size_t i = 0; i < notes.n; i++) {
        agent_log("%s", notes.v[i]);
    }
    if (code != 0) {
        agent_log("%s", err);
    } else if (w->endpoints != NULL) {
        free(s->endpoints);
        s->endpoints = xstrdup(w->endpoints);
    }
    free(err);
    settings_warnings_free(&notes);
    strbuf_free(&t);
    return code != 0 ? EXIT_USAGE : 0;
}

/* ---- checkpoints ---- */

/* Returns the path of the checkpoint file. Sets *kinesis_db to the path of a Kinesis Agent database
 * to import, if there is one. A database at the chosen path is left untouched, and ".sluice" is
 * appended to the result. */
static struct strbuf checkpoint_path(const struct agent_args *w, const struct agent_settings *s,
                                     struct strbuf *kinesis_db)
{
    struct strbuf t = {0};
    const char *named = w->checkpoints != NULL ? w->checkpoints : s->checkpoint_file;
    const char *state = getenv("STATE_DIRECTORY"), *home = getenv("HOME"),
               *own = getenv("XDG_STATE_HOME");
    if (named != NULL) {
        strbuf_puts(&t, named);
    } else if (state != NULL) { /* set by systemd */
        strbuf_printf(&t, "%s/checkpoints", state);
    } else if (geteuid() == 0 || home == NULL) {
        strbuf_puts(&t, "/var/lib/sluice-agent/checkpoints");
    } else if (own != NULL && own[0] == '/') {
        strbuf_printf(&t, "%s/sluice-agent/checkpoints", own);
    } else {
        strbuf_printf(&t, "%s/.local/state/sluice-agent/checkpoints", home);
    }
    if (takeover_possible(t.data)) {
        strbuf_add(kinesis_db, t.data, t.len);
        strbuf_puts(&t, ".sluice");
    } else if (named == NULL && takeover_possible(KINESIS_AGENT)) {
        strbuf_puts(kinesis_db, KINESIS_AGENT);
    }
    return t;
}

/* Creates the checkpoint file's directory and locks PATH.lock, so that only one agent uses the
 * file. Returns false on failure. */
static bool lock_checkpoints(const char *path)
{
    char *copy = xstrdup(path), *lock = NULL;
    for (char *p = strchr(copy + 1, '/'); p != NULL; p = strchr(p + 1, '/')) {
        *p = '\0';
        mkdir(copy, 0755);
        *p = '/';
    }
    free(copy);
    if (asprintf(&lock, "%s.lock", path) < 0) {
        return false;
    }
    int fd = open(lock, O_RDWR | O_CREAT | O_CLOEXEC, 0644); /* never closed, to hold the lock */
    bool locked = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0;
    if (fd < 0) {
        agent_log("cannot create a lock file for the checkpoint file %s: %s. Specify another file "
                  "with checkpointFile or --checkpoints",
                  path, strerror(errno));
    } else if (!locked) {
        agent_log("another agent is using the checkpoint file %s. Give each agent its own with "
                  "checkpointFile or --checkpoints",
                  path);
    }
    free(lock);
    return locked;
}

/* ---- main ---- */

/* Raises the soft limit on open files to the hard limit, and divides it between the log files and
 * the connections, scans and checkpoints. */
static void raise_file_limit(void)
{
    enum { RESERVED_MIN = 40, RESERVED_MAX = 256 };
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return;
    }
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max}) == 0) {
        files.rlim_cur = files.rlim_max;
    }
    uint64_t limit = min_u64(files.rlim_cur, UINT32_MAX);
    uint64_t reserved = min_u64(max_u64(limit / 4, RESERVED_MIN), RESERVED_MAX);
    logfile_set_open_limit(limit - min_u64(limit, reserved));
}

static int open_stop_signalfd(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigprocmask(SIG_BLOCK, &set, NULL); /* must precede the start of the publisher's thread */
    return signalfd(-1, &set, SFD_CLOEXEC);
}

int main(int argc, char **argv)
{
    struct agent_args w = {0};
    struct agent_settings s = {0};
    int status;
    if (!parse_args(&w, argc, argv, &status)) {
        return status;
    }
    status = read_settings(&w, &s);
    if (status == 0) {
        struct strbuf kinesis_db = {0}, path = checkpoint_path(&w, &s, &kinesis_db);
        if (w.check != NULL) {
            struct strbuf out = {0};
            check_explain(&s, path.data, &out);
            fwrite(out.data, 1, out.len, stdout);
            strbuf_free(&out);
        } else if (lock_checkpoints(path.data)) {
            raise_file_limit();
            status = agent_run(&(struct agent_options){.settings = &s,
                                                       .checkpoint_file = path.data,
                                                       .kinesis_checkpoints = kinesis_db.data,
                                                       .stop_fd = open_stop_signalfd()});
        } else {
            status = 1;
        }
        strbuf_free(&path);
        strbuf_free(&kinesis_db);
    }
    settings_free(&s);
    return status;
}
