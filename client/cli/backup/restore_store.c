/* sluice cluster restore, from the continuous backup in an object store. The nodes read the store;
 * this command only decrypts the backup's root key with the passphrase. */
#include "client/cli/backup/backup.h"

#include <inttypes.h>

#include "client/cli/backup/owner_wait.h"
#include "client/cli/backup/restore_copy.h"
#include "client/cli/backup/restore_expiry.h"
#include "client/cli/backup/restore_losses.h"
#include "client/cli/backup/restore_namesake.h"
#include "client/cli/backup/restore_point.h"
#include "client/cli/backup/restore_warnings.h"
#include "client/cli/backup/store_damage.h"
#include "client/cli/backup/store_points.h"
#include "client/cli/cluster/level.h"
#include "client/common/json_values.h"
#include "proto/backup_key.h"
#include "proto/standby.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

enum { POLL_MS = 200, REPORT_MS = 2000, PROGRESS_MS = 10000, STALL_MS = 120000 };
enum { MAX_AGE_LIMIT_S = 365 * 86400 };

bool backup_is_continuous(struct cli *c)
{
    return strncmp(c->words[0], "file://", strlen("file://")) == 0 ||
           cli_value(c, "connection") != NULL || cli_flag(c, "no-connection") ||
           cli_value(c, "stream") != NULL || cli_value(c, "stream-id") != NULL ||
           cli_value(c, "as") != NULL || cli_value(c, "at") != NULL || cli_flag(c, "replace") ||
           cli_flag(c, "list") || cli_flag(c, "read-only") || cli_flag(c, "resume-jobs") ||
           cli_flag(c, "force") || cli_flag(c, "if-unchanged") || cli_flag(c, "consistent") ||
           cli_flag(c, "partial-transactions") || cli_value(c, "account") != NULL ||
           cli_value(c, "max-age") != NULL;
}

static int send_restore(struct cli *c, const Sluice__StoreRestore *m, Sluice__StoreRestoreReply **r)
{
    Sluice__StoreRestore request = *m;
    struct owner_wait wait = {0};
    request.force = cli_has(c, "force") && cli_flag(c, "force"); /* `store verify` has none */
    request.owner_mark = TEXT(OWNER_WAIT_START);
    for (;;) {
        int status = restore_request(c, &request, r);
        if (status != CLI_DONE ||
            !owner_wait_continue(c, &wait, (*r)->watch, &request.owner_mark)) {
            return status;
        }
        cli_free(*r);
        *r = NULL;
    }
}

/* Decrypts the backup's root key, and encrypts it for the cluster. */
static int prepare_root(struct cli *c, const Sluice__StoreRestore *m, uint8_t box[BACKUP_BOX])
{
    char *passphrase = cli_secret(c, "passphrase-file", "passphrase for the backup");
    Sluice__StoreRestoreReply *r = NULL;
    if (passphrase == NULL) {
        return CLI_FAILED;
    }
    int status = passphrase[0] != '\0'
                     ? send_restore(c, m, &r)
                     : cli_error("no passphrase was given: use --passphrase-file, "
                                 "set " CLI_SECRET_VARIABLE ", or enter it at a terminal");
    if (r != NULL) {
        uint8_t root[CRYPT_KEY];
        const char *err =
            r->parameters.len == BACKUP_KEY_PARAMETERS && r->box.len == BACKUP_BOX
                ? backup_key_open_root(r->parameters.data, passphrase, r->box.data, root)
                : "the node's reply is malformed";
        const char *cause = backup_key_check_passphrase(passphrase);
        status = err == NULL     ? backup_box_root(c, root, box)
                 : cause != NULL ? cli_error("%s: %s (%s)", m->url, err, cause)
                                 : cli_error("%s: %s", m->url, err);
        explicit_bzero(root, sizeof root);
        cli_free(r);
    }
    str_free_secret(passphrase);
    return status;
}

int backup_check_passphrase(struct cli *c)
{
    const Sluice__StoreDescribe describe = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    Sluice__StoreReply *store = NULL;
    Sluice__StoreRestoreReply *r = NULL;
    uint8_t box[BACKUP_BOX];
    int status = cli_request(c, FRAME_STORE_DESCRIBE, &describe.base, NULL, &store);
    if (status == CLI_DONE && store->backup != NULL) {
        m.url = store->url;
        m.dry_run = true;
        status = prepare_root(c, &m, box);
        m.root = (ProtobufCBinaryData){sizeof box, box};
        status = status == CLI_DONE ? send_restore(c, &m, &r) : status;
    }
    cli_free(r);
    cli_free(store);
    return status;
}

/* ---- output ---- */

static json_t *format_omitted(const Sluice__StoreRestoreReply *r, uint64_t records)
{
    return r->omitted_unknown ? json_null() : json_integer((json_int_t)records);
}

static void print_json(const Sluice__StoreRestoreReply *r, const struct restore_losses *losses)
{
    json_t *shards = json_array(), *jobs = json_string_array(r->paused_jobs, r->n_paused_jobs);
    for (size_t i = 0; i < r->n_ends; i++) {
        const Sluice__RestoredShard *s = r->ends[i];
        json_array_append_new(
            shards, json_pack("{s:s, s:s, s:I, s:I, s:I, s:o, s:o}", "stream", s->stream, "account",
                              s->account, "shard", (json_int_t)s->shard, "end_offset",
                              (json_int_t)s->end_offset, "captured_ms", (json_int_t)s->captured_ms,
                              "children", cli_ids(s->children, s->n_children), "omitted_records",
                              format_omitted(r, s->omitted_records)));
    }
    json_t *all =
        json_pack("{s:I, s:i, s:i, s:o, s:o, s:o}", "recovery_ms", (json_int_t)r->recovery_ms,
                  "stream_count", (int)r->streams, "shard_count", (int)r->shards, "shards", shards,
                  "paused_jobs", jobs, "omitted_records", format_omitted(r, r->omitted_records));
    json_object_set_new(all, "expiry_delay_ms", json_integer((json_int_t)r->expiry_delay_ms));
    restore_losses_add_json(losses, all);
    restore_point_add_json(r, all);
    cli_print_json(all);
}

static void print_shards(const Sluice__StoreRestoreReply *r)
{
    static const char *const headings[] = {"STREAM", "SHARD", "END OFFSET", "AS OF", "CHILDREN"};
    struct cli_table t = cli_table_begin(headings, ARRAY_LEN(headings));
    for (size_t i = 0; i < r->n_ends; i++) {
        const Sluice__RestoredShard *s = r->ends[i];
        char time[32];
        cli_time_text(s->captured_ms, time);
        cli_table_cell(&t, "%s", s->stream);
        cli_table_cell(&t, "%" PRIu32, s->shard);
        cli_table_cell(&t, "%" PRIu64, s->end_offset);
        if (s->omitted_records > 0) {
            cli_table_cell(&t, "%" PRIu64 " records omitted", s->omitted_records);
        } else {
            cli_table_cell(&t, "%s",
                           s->captured_ms == 0  ? "not in the backup"
                           : s->end_offset == 0 ? "no records"
                                                : time);
        }
        if (s->n_children == 2) {
            cli_table_cell(&t, "%" PRIu32 ", %" PRIu32, s->children[0], s->children[1]);
        } else if (s->n_children == 1) {
            cli_table_cell(&t, "%" PRIu32, s->children[0]);
        } else {
            cli_table_cell(&t, "-");
        }
    }
    cli_table_print(&t, stdout);
    if (r->n_ends < r->shards) {
        printf("(%zu more shards)\n", r->shards - r->n_ends);
    }
}

static void print_plan(const Sluice__StoreRestoreReply *r)
{
    char time[32];
    cli_time_text(r->recovery_ms, time);
    if (r->point != NULL) {
        restore_point_print(r);
    } else if (r->recovery_ms != 0) {
        printf("recovery point: %s\n", time);
    }
    if (r->n_ends > 0) {
        print_shards(r);
    }
    restore_print_delay(r);
    restore_point_print_effects(r);
    if (r->omitted_unknown) {
        puts("omitted: unknown, because the controller's leader changed. Search the nodes' logs "
             "for \"the restore omits records\"");
    } else if (r->omitted_records > 0) {
        printf("omitted: %" PRIu64 " records of shards whose parent's last records are not in the "
               "backup\n",
               r->omitted_records);
    }
    for (size_t i = 0; i < r->n_paused_jobs; i++) {
        const char *job = r->paused_jobs[i];
        int kind = (int)strcspn(job, ":");
        printf("paused: %.*s %s\n", kind, job, job + kind + (job[kind] != '\0'));
    }
    restore_point_print_revived(r);
    fflush(stdout);
}

/* ---- waiting ---- */

/* Replaces `error` by that of the first node that has one, and prints it if it is new. */
static void report_node_error(const Sluice__StoreReply *r, char error[ERR_MAX])
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        char text[ERR_MAX];
        err_set(text, "node %" PRIu32 ": %s", r->nodes[i]->id, r->nodes[i]->error);
        utf8_tame(text, strlen(text), "");
        if (r->nodes[i]->error[0] != '\0') {
            if (strcmp(text, error) != 0) {
                fprintf(stderr, "%s\n", text);
            }
            err_set(error, "%s", text);
            return;
        }
    }
}

/* Returns 0 if the cluster has counted them. `error` is NULL if errors are not to be printed. */
static int count_restoring(struct cli *c, uint64_t map_version, uint32_t *shards, char *error)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r;
    int code = cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &r, NULL, 0);
    if (code != SLUICE_E_OK) {
        return code;
    }
    bool known = r->backup != NULL && r->map_version >= map_version;
    *shards = known ? r->backup->restoring_shards : *shards;
    if (known && *shards > 0 && error != NULL) {
        report_node_error(r, error);
    }
    cli_free(r);
    return known ? SLUICE_E_OK : SLUICE_E_NOT_READY;
}

static int await_shards(struct cli *c, const Sluice__StoreRestore *m, uint64_t map_version)
{
    uint32_t left = UINT32_MAX;
    char error[ERR_MAX] = "";
    for (uint64_t stalled_ms = 0, waited_ms = POLL_MS; stalled_ms < STALL_MS;
         waited_ms += POLL_MS) {
        uint32_t before = left;
        int code =
            count_restoring(c, map_version, &left, waited_ms % REPORT_MS == 0 ? error : NULL);
        if (code == SLUICE_E_OK && left == 0) {
            return CLI_DONE;
        }
        if (code == SLUICE_E_DENIED && m->stream[0] != '\0') { /* a cluster's users are changing */
            cli_error("the restore continues, but you need sluice:GetClusterStatus to follow it");
            return CLI_UNKNOWN;
        }
        if (waited_ms % PROGRESS_MS == 0 && left != UINT32_MAX) {
            fprintf(stderr, "shards still to restore: %" PRIu32 "\n", left);
        }
        stalled_ms = left < before ? 0 : stalled_ms + POLL_MS;
        cli_sleep(c, POLL_MS);
    }
    return cli_error("the restore has made no progress for two minutes. The cluster keeps trying, "
                     "and its backup is incomplete until it succeeds. See 'sluice store "
                     "describe'");
}

/* ---- the command ---- */

static int check_options(struct cli *c, const Sluice__StoreRestore *m)
{
    if (cli_value(c, "address") != NULL || cli_value(c, "user") != NULL ||
        cli_value(c, "secret-file") != NULL) {
        return cli_usage(c, "--address, --user and --secret-file are for backup files; the nodes "
                            "reach an object store with --connection");
    }
    if (cli_value(c, "connection") != NULL &&
        (m->connection[0] == '\0' || cli_flag(c, "no-connection"))) {
        return cli_usage(c, "specify either --connection with a name, or --no-connection");
    }
    if ((cli_value(c, "stream") != NULL || m->stream_id[0] != '\0') && m->stream[0] == '\0') {
        return cli_usage(c, "specify a stream's name with --stream");
    }
    if (cli_value(c, "account") != NULL && m->stream[0] == '\0') {
        return cli_usage(c, "--account needs --stream: a cluster is restored with all accounts");
    }
    if (cli_value(c, "as") != NULL && (m->as_name[0] == '\0' || m->stream[0] == '\0')) {
        return cli_usage(c, "--as needs the name of the copy, and --stream that of its source");
    }
    if (m->as_standby && (!m->dry_run || m->stream[0] != '\0' || cli_flag(c, "list"))) {
        return cli_usage(c, "--max-age needs --dry-run, and excludes --stream and --list");
    }
    return m->as_standby ? level_require(c, FEATURE_LEVEL_STANDBY, "--max-age") : CLI_DONE;
}

/* A time in the future must not pass, because it would hide a backup that has stopped. */
static int check_age(struct cli *c, uint64_t recovery_ms, uint64_t max_age_s)
{
    uint64_t now_ms = env_wall_ms(c->env);
    if (recovery_ms == 0) {
        return cli_error("the backup has no recovery point");
    }
    if (recovery_ms > now_ms + max_age_s * 1000) {
        return cli_error("the recovery point is in the future: check the clocks of both sites");
    }
    if (now_ms > recovery_ms + max_age_s * 1000) {
        return cli_error("the recovery point is %" PRIu64 " s old, which exceeds --max-age: run "
                         "'sluice store describe' on the cluster that writes the backup",
                         (now_ms - recovery_ms + 999) / 1000);
    }
    return CLI_DONE;
}

static int finish_restore(struct cli *c, const Sluice__StoreRestore *m,
                          const Sluice__StoreRestoreReply *r)
{
    struct restore_losses losses = {0};
    if (!c->json) {
        print_plan(r);
    }
    restore_warnings_print(m, r);
    if (r->partial_transactions) {
        store_point_warn_of_transactions();
    }
    if (r->differing_settings[0] != '\0') {
        utf8_tame(r->differing_settings, strlen(r->differing_settings), "");
        cli_error("warning: policies depend on settings that differ here. Correct them on all "
                  "nodes, and restart those: %s",
                  r->differing_settings);
    }
    bool copies = m->as_name[0] != '\0';
    int status = m->dry_run ? CLI_DONE
                 : copies   ? restore_await_copy(c, m->as_name)
                            : await_shards(c, m, r->map_version);
    if (status == CLI_DONE) {
        restore_warn_of_expiry(c, r, m->dry_run);
    }
    int collected = restore_losses_collect(&losses, c, r, m->as_name[0] ? m->as_name : m->stream,
                                           status == CLI_DONE && !m->dry_run);
    status = status == CLI_DONE ? collected : status;
    if (c->json) {
        print_json(r, &losses);
    } else {
        restore_losses_print(&losses);
    }
    if (status == CLI_DONE && !c->json && copies) {
        printf("%s stream %s as %s%s\n", m->dry_run ? "would restore" : "restored", m->stream,
               m->as_name, losses.lost ? ", with the losses above" : "");
    } else if (status == CLI_DONE && !c->json) {
        printf("%s %" PRIu32 " stream%s%s\n", m->dry_run ? "would restore" : "restored", r->streams,
               r->streams == 1 ? "" : "s", losses.lost ? ", with the losses above" : "");
    }
    status = status == CLI_DONE && losses.lost ? CLI_DAMAGED : status;
    restore_losses_deinit(&losses);
    return status;
}

int backup_restore_continuous(struct cli *c)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    uint8_t box[BACKUP_BOX];
    m.url = TEXT(c->words[0]);
    m.connection = cli_value(c, "connection") != NULL ? TEXT(cli_value(c, "connection")) : TEXT("");
    m.stream = cli_value(c, "stream") != NULL ? TEXT(cli_value(c, "stream")) : TEXT("");
    m.stream_id = cli_value(c, "stream-id") != NULL ? TEXT(cli_value(c, "stream-id")) : TEXT("");
    m.as_name = cli_value(c, "as") != NULL ? TEXT(cli_value(c, "as")) : TEXT("");
    m.dry_run = cli_flag(c, "dry-run");
    m.read_only = cli_flag(c, "read-only");
    m.resume_jobs = cli_flag(c, "resume-jobs");
    uint64_t max_age_s;
    if (!cli_duration_in(c, "max-age", 1000, 0, 1, MAX_AGE_LIMIT_S, &max_age_s)) {
        return CLI_USAGE;
    }
    m.as_standby = max_age_s != 0;
    int status = check_options(c, &m);
    status = status == CLI_DONE ? restore_point_parse(c, &m) : status;
    if (status == CLI_DONE && cli_flag(c, "list")) {
        return restore_point_list(c, &m, send_restore);
    }
    if (status == CLI_DONE && m.stream[0] == '\0') {
        status = prepare_root(c, &m, box);
        m.root = (ProtobufCBinaryData){sizeof box, box};
        status = status == CLI_DONE ? restore_point_select(c, &m, send_restore) : status;
    }
    Sluice__StoreRestoreReply *r = NULL;
    if (status == CLI_DONE) {
        bool uses_point = m.at_ms != 0 || m.as_name[0] != '\0';
        status = uses_point  ? restore_point_run(c, &m, send_restore, &r)
                 : m.replace ? restore_over_namesake(c, &m, send_restore, &r)
                             : send_restore(c, &m, &r);
    }
    if (status != CLI_DONE) {
        return status;
    }
    status = finish_restore(c, &m, r);
    if (status == CLI_DONE && m.as_standby) {
        status = check_age(c, r->recovery_ms, max_age_s);
    }
    cli_free(r);
    return status;
}
