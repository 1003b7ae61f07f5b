/* undo.c: see undo.h. Also `sluice store point`. */
#include "client/cli/undo.h"

#include <inttypes.h>
#include <strings.h>
#include <unistd.h>

#include "client/cli/account.h"
#include "client/cli/request_busy.h"
#include "client/cli/selection.h"
#include "proto/internal_stream.h"
#include "proto/utf8.h"
#include "proto/util/calendar.h"
#include "proto/util/str.h"

#define SHELL_SAFE "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-/:"

enum {
    DESCRIBE_TIMEOUT_MS = 3000,
    POINT_TIMEOUT_MS = 30000,
    BUSY_PAUSE_MS = 200,
    ANSWER_SIZE = 16
};
enum { BEHIND_MS = 120000 }; /* a single incomplete round is normal */

/* ---- asking ---- */

static bool has_flag(const struct cli *c, const char *name)
{
    return cli_has(c, name) && cli_flag(c, name);
}

bool cli_is_forced(const struct cli *c)
{
    return has_flag(c, "force");
}

static bool has_consent(const struct cli *c)
{
    return has_flag(c, "yes") || cli_is_forced(c);
}

bool cli_may_ask(const struct cli *c)
{
    pid_t foreground = tcgetpgrp(STDIN_FILENO); /* a background job would be stopped by a read */
    return isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 &&
           (foreground <= 0 || foreground == getpgrp()) && !has_consent(c);
}

bool cli_confirm(struct cli *c, const char *question)
{
    char answer[ANSWER_SIZE] = "", next = '\0';
    cli_name_cluster(c);
    fprintf(stderr, "%s [y/N] ", question);
    for (size_t n = 0; cli_read(STDIN_FILENO, &next, 1) == 1 && next != '\n';) {
        if (next != '\r' && n + 1 < sizeof answer) {
            answer[n++] = next;
        }
    }
    if (next != '\n') {
        fputc('\n', stderr);
    }
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

int cli_accept_loss(struct cli *c)
{
    if (cli_may_ask(c)) {
        return cli_confirm(c, "Continue?") ? CLI_DONE : cli_error("canceled: nothing was changed");
    }
    return has_consent(c) ? CLI_DONE
                          : cli_error("nothing was changed. To accept this loss, use --yes");
}

/* ---- checks ---- */

void cli_run_series(struct cli *c, struct request_series *s)
{
    for (struct series_request r; s->next(s, &r);) {
        ProtobufCMessage *reply;
        char err[SLUICE_MESSAGE_MAX];
        if (r.notice != NULL) {
            fprintf(stderr, "%s\n", r.notice);
        }
        if (r.delay_ms > 0) {
            cli_sleep(c, r.delay_ms);
        }
        int code = cli_ask(c, r.kind, r.message, &r.options, &reply, err, sizeof err);
        s->reply(s, code, err, reply);
        cli_free(reply);
    }
}

int cli_refuse_deletion(const struct cli *c, const struct stream_readers *found, const char *noun,
                        const char *name)
{
    struct strbuf refusal = {0};
    bool is_final = found->protected_table != NULL;
    bool refuses =
        (is_final || !cli_is_forced(c)) && readers_prevent_deletion(found, noun, name, &refusal);
    int status =
        refuses ? cli_error("%s%s", refusal.data, is_final ? "" : ", or use --force") : CLI_DONE;
    strbuf_free(&refusal);
    return status;
}

/* Sets u->partial if a shard has no leader. Returns the exit status. */
static int check_leaders(struct cli *c, struct cli_undo *u)
{
    const char *deleted = u->deletion || u->required ? u->stream : u->deleted_stream;
    const char *stream = deleted != NULL ? deleted : u->stream;
    if (stream == NULL) {
        return CLI_DONE;
    }
    struct readers_check *check = readers_check_open("", stream, READERS_NONE);
    cli_run_series(c, readers_check_series(check));
    const struct stream_readers *found = readers_check_result(check);
    bool is_log = internal_stream_is_of(stream, INTERNAL_OF_LOG_GROUP);
    int status = deleted == NULL ? CLI_DONE
                 : is_log        ? cli_refuse_deletion(c, found, "log group", c->words[0])
                                 : cli_refuse_deletion(c, found, "stream", deleted);
    u->partial = found->stopped > 0;
    readers_check_close(check);
    return status;
}

/* ---- the backup ---- */

/* Returns why the backup cannot undo the change, or NULL. */
static const char *find_obstacle(const Sluice__StoreReply *r, const struct cli_undo *u)
{
    if (r->backup == NULL) {
        return "the cluster has no continuous backup";
    }
    if (r->state == SLUICE__STORE_REPLY__STATE__FENCED) {
        return "this cluster does not own its object store";
    }
    if (u->stream != NULL && r->n_streams == 1 && r->streams[0]->excluded) {
        return "the stream is excluded from the backup";
    }
    if (u->deletion && r->keep_deleted_hours > 0) {
        return NULL;
    }
    /* A backup that has only just been started has neither a point nor a finished round. */
    bool has_points = r->backup->oldest_point_ms != 0 || r->backup->recovery_ms == 0;
    if (has_points && r->backup->recovery_window_hours > 0) {
        return NULL;
    }
    return u->deletion ? "the backup does not keep deleted streams"
                       : "the backup keeps no earlier restore points";
}

/* Returns true if the backup is known not to keep what the change removes. */
static bool inspect_backup(struct cli *c, struct cli_undo *u)
{
    const struct sluice_call_options o = {.timeout_ms = DESCRIBE_TIMEOUT_MS};
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r;
    m.stream = (char *)(uintptr_t)(u->stream != NULL ? u->stream : "");
    int code = cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, &o, &r, NULL, 0);
    if (code != 0) {
        err_set(u->obstacle, "It is unknown whether a backup can undo this: %s.",
                code == SLUICE_E_DENIED ? "you may not describe the object store"
                                        : sluice_error_text(code));
        return false;
    }
    const char *obstacle = find_obstacle(r, u);
    if (obstacle != NULL) {
        err_set(u->obstacle, "This cannot be undone, because %s.", obstacle);
    } else {
        snprintf(u->url, sizeof u->url, "%s", r->url);
        utf8_tame(u->url, strlen(u->url), "");
        u->has_connection = r->connection[0] != '\0';
        u->by_point = !u->deletion || u->required || r->keep_deleted_hours == 0;
        u->hours = (uint32_t)max_u64(
            u->deletion ? r->keep_deleted_hours : 0,
            r->backup->oldest_point_ms != 0 || u->by_point ? r->backup->recovery_window_hours : 0);
        bool paused = r->state == SLUICE__STORE_REPLY__STATE__PAUSED;
        bool is_behind =
            r->backup->error[0] != '\0' && r->backup->recovery_ms + BEHIND_MS < env_wall_ms(c->env);
        if (paused || r->error[0] != '\0' || is_behind) {
            err_set(u->obstacle, "The backup may lack the latest records, because %s.",
                    paused ? "the object store is paused"
                           : "it is failing (see 'sluice store describe')");
        }
    }
    cli_free(r);
    return obstacle != NULL;
}

static const struct sluice_call_options point_options = {
    .timeout_ms = POINT_TIMEOUT_MS, .patient = true, .no_busy_wait = true};

/* While the round is running, the cluster replies BUSY, and recognizes the repetition by `id`. */
static Sluice__StoreChange make_point_request(struct cli *c, const char *reason, uint8_t id[16])
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    env_random(c->env, id, 16);
    m.request_id = (ProtobufCBinaryData){16, id};
    m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
    m.reason = (char *)(uintptr_t)reason;
    return m;
}

/* Returns false if the backup has failed. A user without the permission merely gets no time. */
static bool take_point(struct cli *c, struct cli_undo *u)
{
    uint8_t id[16];
    Sluice__StoreChange m = make_point_request(c, c->command->verb, id);
    m.stream = (char *)(uintptr_t)(u->stream != NULL ? u->stream : "");
    Sluice__StoreReply *r;
    char message[SLUICE_MESSAGE_MAX];
    int code = cli_ask(c, FRAME_STORE_CHANGE, &m.base, &point_options, &r, message, sizeof message);
    while (code == SLUICE_E_BUSY) {
        fputs("waiting for a restore point\n", stderr);
        cli_sleep(c, BUSY_PAUSE_MS);
        code = cli_ask(c, FRAME_STORE_CHANGE, &m.base, &point_options, &r, message, sizeof message);
    }
    if (code == 0) {
        bool complete = r->point != NULL && r->point->complete;
        u->point_ms = r->point != NULL ? r->point->time_ms : 0;
        if (!complete) {
            u->partial = true;
            cli_error("warning: the restore point lacks the latest records of some shards");
        }
        cli_free(r);
        return complete;
    }
    if (code == SLUICE_E_DENIED || code == SLUICE_E_NOT_SUPPORTED) {
        return true;
    }
    utf8_tame(message, strlen(message), "");
    cli_error("warning: %s", message[0] != '\0' ? message : sluice_error_text(code));
    return false;
}

int cli_undo_prepare(struct cli *c, struct cli_undo *u, const char *loss)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    cli_name_cluster(c);
    int status = check_leaders(c, u);
    if (status != CLI_DONE) {
        return status;
    }
    if (u->needs_yes && loss != NULL && !cli_may_ask(c) && !has_consent(c)) {
        fprintf(stderr, "%s\n", loss);
        return cli_accept_loss(c);
    }
    bool unprotected = inspect_backup(c, u);
    if (u->partial && u->url[0] != '\0') {
        err_set(u->obstacle, "The backup may lack the latest records, because a shard has no "
                             "leader.");
    }
    bool asks = loss != NULL && cli_may_ask(c), promised = u->obstacle[0] == '\0';
    if (asks && promised) {
        fprintf(stderr, "%s\nThe backup can undo this for %" PRIu32 " hour%s.\n", loss, u->hours,
                u->hours == 1 ? "" : "s");
    } else if (asks) {
        fprintf(stderr, "%s\n%s\n", loss, u->obstacle);
    }
    bool agreed = !asks || cli_confirm(c, "Continue?");
    if (agreed && u->by_point && !take_point(c, u)) {
        unprotected = true;
        agreed = !asks || !promised || cli_confirm(c, "Continue anyway?");
    }
    if (unprotected && u->required && !asks) {
        return cli_error("the later records of stream %s would be lost, so nothing was changed. "
                         "%s%sUse --as NAME, or delete the stream first",
                         u->stream, u->obstacle, promised ? "" : " ");
    }
    return agreed ? CLI_DONE : cli_error("canceled: nothing was changed");
}

/* ---- afterward ---- */

void cli_print_shell_word(const char *word)
{
    if (word[strspn(word, SHELL_SAFE)] == '\0') {
        fputs(word, stderr);
        return;
    }
    fputc('\'', stderr);
    for (const char *p = word; *p != '\0'; p++) {
        fputs(*p == '\'' ? "'\\''" : (char[]){*p, '\0'}, stderr);
    }
    fputc('\'', stderr);
}

void cli_undo_print_restore(const struct cli *c, const struct cli_undo *u)
{
    if (u->stream != NULL) {
        cli_print_program();
    } else { /* the command is for a new cluster */
        fputs("sluice", stderr);
    }
    fputs(" cluster restore ", stderr);
    cli_print_shell_word(u->url);
    if (u->stream != NULL) {
        fprintf(stderr, " --stream %s", u->stream);
    }
    const char *account = cli_get_account(c);
    if (account != NULL) {
        fprintf(stderr, " --account %s", account);
    }
}

const char *cli_undo_lead_in(const struct cli_undo *u)
{
    if (u->stream == NULL) {
        return u->partial ? "To get what the backup has, run in a new cluster: "
                          : "To get the earlier state, run in a new cluster: ";
    }
    return u->partial ? "To restore only what the backup has: " : "To undo this: ";
}

void cli_undo_print(const struct cli *c, const struct cli_undo *u)
{
    char time[CALENDAR_TEXT_MAX];
    if (u->point_ms == 0 || c->json) {
        return;
    }
    fputs(cli_undo_lead_in(u), stderr);
    cli_undo_print_restore(c, u);
    fprintf(stderr, " --at %s", calendar_format_iso_ms(time, u->point_ms));
    if (u->stream != NULL) {
        fputs(u->deletion ? "\n" : " --replace --if-unchanged\n", stderr);
        return;
    }
    fprintf(stderr, " --read-only --passphrase-file FILE%s\n",
            u->has_connection                 ? " --connection NAME"
            : str_has_prefix(u->url, "s3://") ? " --no-connection"
                                              : "");
}

/* ---- sluice store point ---- */

static int run_point(struct cli *c)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    uint8_t id[16];
    const Sluice__StoreChange m = make_point_request(c, "", id);
    Sluice__StoreReply *r;
    int status = cli_request_while_busy(c, FRAME_STORE_CHANGE, &m.base, &point_options, &r);
    if (status != CLI_DONE) {
        return status;
    }
    if (r->point == NULL || r->backup == NULL) {
        cli_free(r);
        return cli_error("the node's reply contains no restore point");
    }
    char time[CALENDAR_TEXT_MAX];
    calendar_format_iso_ms(time, r->point->time_ms);
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:I, s:b}", "time", time, "time_ms",
                                 (json_int_t)r->point->time_ms, "complete", r->point->complete));
    } else {
        puts(time);
    }
    if (!r->point->complete) {
        utf8_tame(r->backup->error, strlen(r->backup->error), "");
        status = cli_error("the restore point is incomplete: %s", r->backup->error);
    }
    cli_free(r);
    return status;
}

const struct cli_command cli_store_point = {
    "store",
    "point",
    "",
    0,
    0,
    "Take a restore point now, and print its time for 'sluice cluster restore --at'.",
    {{.name = NULL}},
    run_point};
