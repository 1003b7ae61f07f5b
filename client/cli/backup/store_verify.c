/* sluice store verify. The controller's leader does the work; this command follows it. */
#include "client/cli/backup/store_verify.h"

#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

#include "client/cli/backup/backup.h"
#include "client/cli/backup/store_damage.h"
#include "client/cli/backup/store_points.h"
#include "client/common/moment.h"
#include "proto/message.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name

enum {
    POLL_MIN_MS = 100,
    POLL_MAX_MS = 1000,
    SILENCE_MS = 120000,
    PROGRESS_LINE_MS = 30000, /* without a terminal */
    RESTARTS_MAX = 3,
    BAR_WIDTH = 24
};

static const struct sluice_call_options PATIENT = {.timeout_ms = 30000, .patient = true};

/* ---- results ---- */

static const char *sanitize(char *text)
{
    utf8_tame(text, strlen(text), "");
    return text;
}

static int get_exit_status(const Sluice__StoreVerification *v)
{
    return v->error[0] != '\0'        ? CLI_UNKNOWN
           : v->damaged > v->repaired ? CLI_DAMAGED
           : v->damaged > 0           ? CLI_REPAIRED
                                      : CLI_DONE;
}

static const char *get_result_word(const Sluice__StoreVerification *v)
{
    int status = get_exit_status(v);
    return v->ended_ms == 0         ? "running"
           : status == CLI_UNKNOWN  ? "unknown"
           : status == CLI_DAMAGED  ? "damaged"
           : status == CLI_REPAIRED ? "repaired"
                                    : "intact";
}

json_t *store_verification_json(Sluice__StoreVerification *v)
{
    if (v == NULL) {
        return json_null();
    }
    return json_pack(
        "{s:s, s:I, s:I, s:I, s:b, s:b, s:I, s:I, s:I, s:i, s:i, s:I, s:I, s:I, s:o, s:s, s:s}",
        "result", get_result_word(v), "began_ms", (json_int_t)v->began_ms, "ended_ms",
        (json_int_t)v->ended_ms, "point_ms", (json_int_t)v->point_ms, "quick", v->quick,
        "scheduled", v->scheduled, "objects", (json_int_t)v->objects, "bytes", (json_int_t)v->bytes,
        "total_bytes", (json_int_t)v->total_bytes, "shards", (int)v->shards, "total_shards",
        (int)v->total_shards, "damaged", (json_int_t)v->damaged, "repaired",
        (json_int_t)v->repaired, "lost_records", (json_int_t)v->lost_records, "damage",
        store_damage_json(v->damage, v->n_damage), "error", sanitize(v->error), "copy_url",
        sanitize(v->url));
}

static unsigned get_percent(const Sluice__StoreVerification *v)
{
    double part = v->total_bytes > 0 ? (double)v->bytes / (double)v->total_bytes : 0;
    return (unsigned)min_u64((uint64_t)(100 * part), 99);
}

/* Completes a line, and lists the damage. */
static void print_result(Sluice__StoreVerification *v)
{
    printf("%s", get_result_word(v));
    if (v->ended_ms == 0) {
        printf(" (%u%%)", get_percent(v));
    } else if (v->error[0] != '\0') {
        printf(" (%s)", sanitize(v->error));
    } else if (v->damaged > 0) {
        printf(" (missing, damaged or unreadable objects: %" PRIu64 ", repaired: %" PRIu64,
               v->damaged, v->repaired);
        if (v->lost_records > 0) {
            printf("; a restore loses up to %" PRIu64 " records", v->lost_records);
        }
        putchar(')');
    }
    putchar('\n');
    store_damage_print(v->damage, v->n_damage, stdout);
}

void store_verifications_print(Sluice__StoreReply *r)
{
    Sluice__StoreVerification *last = r->last_verification, *v = r->verification;
    char time[32];
    if (last != NULL) {
        cli_time_text(last->ended_ms, time);
        printf("verified:      %s, %s: ", time,
               last->scheduled ? "scheduled"
               : last->quick   ? "quick"
                               : "full");
        print_result(last);
    } else if (r->backup != NULL) {
        puts("verified:      not yet");
    }
    if (v != NULL && (last == NULL || v->id != last->id)) {
        cli_time_text(v->began_ms, time);
        printf("verification:  %s%s%sbegun %s: ", v->url[0] != '\0' ? "of the copy at " : "",
               sanitize(v->url), v->url[0] != '\0' ? ", " : "", time);
        if (v->point_ms != 0) {
            cli_time_text(v->point_ms, time);
            printf("restore point %s, ", time);
        }
        print_result(v);
    }
}

/* ---- following ---- */

struct verify_follower {
    struct cli *cli;
    struct env_signal signal;
    bool interrupted, has_bar;
    uint64_t line_ms;
};

static void show_progress(struct verify_follower *f, const Sluice__StoreVerification *v)
{
    char done[32], total[32], text[128];
    unsigned percent = get_percent(v), filled = percent * BAR_WIDTH / 100;
    uint64_t now = env_now_ms(f->cli->env);
    snprintf(text, sizeof text, "%u%%, %s of %s", percent, cli_bytes((double)v->bytes, done),
             cli_bytes((double)v->total_bytes, total));
    if (v->damaged > 0) {
        snprintf(text + strlen(text), sizeof text - strlen(text), ", damaged: %" PRIu64,
                 v->damaged);
    }
    if (isatty(STDERR_FILENO)) {
        char bar[BAR_WIDTH + 1] = "";
        memset(bar, '#', filled);
        fprintf(stderr, "\r[%-*s] %s\033[K", BAR_WIDTH, bar, text);
        f->has_bar = true;
    } else if (now >= f->line_ms + PROGRESS_LINE_MS) {
        fprintf(stderr, "verified %s\n", text);
        f->line_ms = now;
    }
}

static void on_interrupt(struct env_signal *s)
{
    container_of(s, struct verify_follower, signal)->interrupted = true;
}

/* Returns false if the cluster has not replied. *v is NULL if it knows no such verification. */
static bool poll_once(struct cli *c, uint64_t id, Sluice__StoreVerification **v)
{
    const Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r;
    *v = NULL;
    if (cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &r, NULL, 0) != SLUICE_E_OK) {
        return false;
    }
    Sluice__StoreVerification *both[] = {r->verification, r->last_verification};
    for (size_t i = 0; *v == NULL && i < ARRAY_LEN(both); i++) {
        if (both[i] != NULL && (id != 0 ? both[i]->id == id : both[i]->url[0] != '\0')) {
            *v = message_clone(&both[i]->base);
        }
    }
    cli_free(r);
    return true;
}

/* Waits for the end of a verification; with id 0, for that of a copy. Returns CLI_INTERRUPTED, or
 * CLI_UNKNOWN if the cluster does not reply. *v is NULL if the leader has changed. */
static int follow(struct cli *c, uint64_t id, Sluice__StoreVerification **v)
{
    struct verify_follower f = {.cli = c, .line_ms = env_now_ms(c->env)};
    bool handles_signal = env_signal_start(c->env, &f.signal, SIGINT, on_interrupt) == 0;
    uint64_t replied_ms = env_now_ms(c->env);
    int status = CLI_UNKNOWN;
    for (unsigned pause_ms = POLL_MIN_MS; env_now_ms(c->env) < replied_ms + SILENCE_MS;
         pause_ms = (unsigned)min_u64(pause_ms + POLL_MIN_MS, POLL_MAX_MS)) {
        cli_sleep(c, pause_ms);
        if (f.interrupted) {
            status = CLI_INTERRUPTED;
            break;
        }
        if (!poll_once(c, id, v)) {
            continue;
        }
        if (*v == NULL || (*v)->ended_ms != 0) {
            status = CLI_DONE;
            break;
        }
        replied_ms = env_now_ms(c->env);
        show_progress(&f, *v);
        cli_free(*v);
        *v = NULL;
    }
    if (handles_signal) {
        env_signal_stop(c->env, &f.signal);
    }
    if (f.has_bar) {
        fputs("\r\033[K", stderr);
    }
    if (status == CLI_UNKNOWN) {
        cli_error("the cluster has not replied for two minutes, so the outcome is unknown");
    }
    return status;
}

static bool may_restart(unsigned *restarts)
{
    bool may = ++*restarts <= RESTARTS_MAX;
    cli_error("the controller's leader has changed, so %s",
              may ? "the verification starts again" : "the outcome is unknown");
    return may;
}

/* ---- store set ---- */

struct set_attempt {
    struct cli *cli;
    bool done, pending;
    Sluice__StoreReply *reply;
    enum sluice_outcome outcome;
    int code;
    char message[ERR_MAX], hint[ERR_MAX];
};

static void on_set_result(const struct sluice_result *r, void *user)
{
    struct set_attempt *a = user;
    a->done = true;
    a->pending = r->reason == SLUICE_REASON_STORE_MOVING;
    a->reply = r->reply != NULL ? message_clone(r->reply) : NULL;
    a->outcome = r->outcome;
    a->code = r->code;
    err_set(a->message, "%s", r->message);
    err_set(a->hint, "%s", r->hint);
    env_stop(a->cli->env);
}

int store_change_request(struct cli *c, const Sluice__StoreChange *m,
                         const struct sluice_call_options *o, Sluice__StoreReply **reply)
{
    if (m->change != CHANGE(SET)) {
        return cli_request(c, FRAME_STORE_CHANGE, &m->base, o, reply);
    }
    for (unsigned restarts = 0; cli_open(c);) {
        struct set_attempt a = {.cli = c, .outcome = SLUICE_REJECTED};
        a.code = sluice_call(c->client, FRAME_STORE_CHANGE, &m->base, o, on_set_result, &a);
        while (a.code == SLUICE_E_OK && !a.done) {
            env_uv_run(c->env);
        }
        *reply = a.reply;
        if (!a.pending) {
            return a.code == SLUICE_E_OK
                       ? CLI_DONE
                       : cli_failed(c, "store set", a.code, a.outcome, a.message, a.hint);
        }
        Sluice__StoreVerification *v = NULL;
        int status = follow(c, 0, &v);
        if (status == CLI_INTERRUPTED) {
            cli_error("the store has not moved. The verification continues: repeat the command to "
                      "follow it, or stop it with 'sluice store verify --cancel'");
        } else if (status == CLI_DONE && v == NULL) {
            status = may_restart(&restarts) ? CLI_DONE : CLI_FAILED;
        } else if (status == CLI_DONE && v->error[0] != '\0') {
            status = cli_error("the store has not moved: %s", sanitize(v->error));
        } else if (status == CLI_DONE && v->damaged > 0) {
            store_damage_print(v->damage, v->n_damage, stderr);
            status = cli_error("the copy is incomplete: copy all objects, and repeat the command");
        }
        cli_free(v);
        if (status != CLI_DONE) {
            return status;
        }
    }
    return CLI_FAILED;
}

/* ---- store verify ---- */

static int cancel(struct cli *c)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    Sluice__StoreReply *r;
    m.change = CHANGE(CANCEL_VERIFY);
    int status = cli_request(c, FRAME_STORE_CHANGE, &m.base, &PATIENT, &r);
    if (status == CLI_DONE) {
        fputs("the verification is canceled\n", stderr);
        cli_free(r);
    }
    return status;
}

static int verify(struct cli *c, Sluice__StoreChange *m, Sluice__StoreVerification **v)
{
    for (unsigned restarts = 0;;) {
        Sluice__StoreReply *r;
        uint8_t request_id[16];
        env_random(c->env, request_id, sizeof request_id);
        m->request_id = (ProtobufCBinaryData){sizeof request_id, request_id};
        int status = cli_request(c, FRAME_STORE_CHANGE, &m->base, &PATIENT, &r);
        m->request_id = (ProtobufCBinaryData){0};
        if (status != CLI_DONE) {
            return status;
        }
        uint64_t id = r->verification != NULL ? r->verification->id : UINT64_MAX;
        bool is_own = id == get_u64(request_id);
        cli_free(r);
        if (!is_own) {
            fputs("following the verification that is already running\n", stderr);
        }
        status = follow(c, id, v);
        if (status == CLI_INTERRUPTED && is_own) {
            cancel(c);
        }
        if (status != CLI_DONE || *v != NULL) {
            return status;
        }
        if (!may_restart(&restarts)) {
            return CLI_UNKNOWN;
        }
    }
}

static void print_verification(Sluice__StoreVerification *v, const char *passphrase)
{
    char time[32], bytes[32];
    cli_time_text(v->point_ms, time);
    if (v->point_ms != 0) {
        printf("restore point: %s\n", time);
    }
    printf("checked:       %" PRIu64 " objects, %" PRIu32 " shards, %s of records%s\n", v->objects,
           v->shards, cli_bytes((double)v->bytes, bytes),
           v->quick ? " (extents were only listed)" : "");
    printf("passphrase:    %s\nresult:        ", passphrase);
    print_result(v);
}

static int run_verify(struct cli *c)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    const char *at = cli_value(c, "at");
    if (cli_flag(c, "cancel")) {
        return c->n_given > 1 ? cli_usage(c, "--cancel takes no other option") : cancel(c);
    }
    if (at != NULL && (!cli_parse_time(c, at, &m.at_ms) || m.at_ms == 0)) {
        return cli_usage(c, "--at must be a time: " MOMENT_FORMS);
    }
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    m.change = CHANGE(VERIFY);
    m.quick = cli_flag(c, "quick");
    bool checks_passphrase = cli_value(c, "passphrase-file") != NULL;
    bool failed = checks_passphrase && backup_check_passphrase(c) != CLI_DONE;
    const char *passphrase = failed ? "failed" : checks_passphrase ? "correct" : "not checked";
    Sluice__StoreVerification *v = NULL;
    int status = verify(c, &m, &v);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        json_t *all = store_verification_json(v);
        json_object_set_new(all, "partial_transactions", json_boolean(v->partial_transactions));
        json_object_set_new(all, "passphrase", json_string(passphrase));
        cli_print_json(all);
    } else {
        print_verification(v, passphrase);
    }
    if (v->partial_transactions) {
        store_point_warn_of_transactions();
    }
    status = get_exit_status(v);
    cli_free(v);
    return failed && status != CLI_DAMAGED ? CLI_FAILED : status;
}

const struct cli_command cli_store_verify = {
    "store",
    "verify",
    "",
    0,
    0,
    "Check that the backup can be restored. The cluster reads everything that a restore would need "
    "from the store, and repairs what it can. The exit status is 0 if the backup is intact, 8 if "
    "it was repaired, 7 if it is damaged, and 3 if the outcome is unknown.",
    {{"quick", NULL, "only check that the extents, which hold the older records, exist"},
     {"at", "TIME", "check the last restore point at or before this time (default: the newest)"},
     {"passphrase-file", "FILE", "also check the passphrase (- reads standard input)"},
     {"cancel", NULL, "stop the verification that is running"}},
    run_verify};
