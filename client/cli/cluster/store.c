/* sluice store: sets and operates the object store that holds older records. */
#include "client/cli/cli.h"

#include <inttypes.h>

#include "client/cli/account.h"
#include "client/cli/backup/backup.h"
#include "client/cli/backup/owner_wait.h"
#include "client/cli/backup/store_handover.h"
#include "client/cli/backup/store_points.h"
#include "client/cli/cluster/level.h"
#include "client/cli/backup/store_damage.h"
#include "client/cli/backup/store_verify.h"
#include "client/cli/backup/store_window.h"
#include "client/cli/undo.h"
#include "proto/backup_key.h"
#include "proto/standby.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name
#define STATE(name) SLUICE__STORE_REPLY__STATE__##name

enum { WINDOW_HOURS_MAX = 35 * 24 };
enum { HOURS_MAX = 8760, TIMEOUT_MS = 30000 }; /* a node tests a store for up to 10 s */

static const char *get_state_word(const Sluice__StoreReply *r)
{
    static const char *const words[] = {"none", "active", "paused", "fenced"};
    if (r->read_only) {
        return "read-only";
    }
    return (unsigned)r->state < ARRAY_LEN(words) ? words[r->state] : "unknown";
}

/* Errors may quote the store's responses. Returns `text`, without control characters. */
static const char *sanitize(char *text)
{
    utf8_tame(text, strlen(text), "");
    return text;
}

static int get_interval_s(const Sluice__StoreBackupInfo *b)
{
    return b->interval_s != 0 ? (int)b->interval_s : BACKUP_INTERVAL_MAX_S;
}

static json_t *format_backup_json(Sluice__StoreBackupInfo *b)
{
    if (b == NULL) {
        return json_null();
    }
    json_t *deleted = json_array();
    for (size_t i = 0; i < b->n_deleted_streams; i++) {
        const Sluice__DeletedStream *d = b->deleted_streams[i];
        json_array_append_new(deleted, json_pack("{s:s, s:s, s:I, s:I}", "name", d->name, "id",
                                                 d->id, "deleted_ms", (json_int_t)d->deleted_ms,
                                                 "records", (json_int_t)d->records));
    }
    return json_pack("{s:I, s:s, s:b, s:i, s:o, s:i, s:I, s:i}", "recovery_ms",
                     (json_int_t)b->recovery_ms, "error", sanitize(b->error), "keys_pending",
                     b->keys_pending, "restoring_shards", (int)b->restoring_shards,
                     "deleted_streams", deleted, "recovery_window_hours",
                     (int)b->recovery_window_hours, "oldest_point_ms",
                     (json_int_t)b->oldest_point_ms, "interval_s", get_interval_s(b));
}

static json_t *format_state_json(Sluice__StoreReply *r)
{
    if (r->state == STATE(NONE)) {
        return json_pack("{s:s}", "state", get_state_word(r));
    }
    return json_pack(
        "{s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:b, s:I, s:I, s:s, s:s, s:i, s:o, s:b, s:s}", "state",
        get_state_word(r), "url", sanitize(r->url), "connection", r->connection, "address",
        sanitize(r->address), "region", sanitize(r->region), "local_hours", (int)r->local_hours,
        "keep_deleted_hours", (int)r->keep_deleted_hours, "plain", r->plain, "owner",
        (json_int_t)r->owner, "claimed_ms", (json_int_t)r->claimed_ms, "fenced",
        sanitize(r->fenced), "error", sanitize(r->error), "pending_deletions", (int)r->tombstones,
        "backup", format_backup_json(r->backup), "replaced", r->replaced, "handover",
        store_handover_word(r));
}

static void print_problems(Sluice__StoreReply *r, FILE *to)
{
    if (store_handover_print(r, to)) {
        return;
    }
    if (r->read_only) {
        fputs("This cluster is a copy for a drill. It writes nothing to the store, and runs no "
              "jobs.\n",
              to);
    } else if (r->replaced) {
        fprintf(to,
                "Replaced: %s.\nThis cluster refuses puts and runs no jobs. Normally, move the "
                "clients to the other cluster and stop this one. To return to this one, stop the "
                "other and run 'sluice store take-over'. To use both, run 'sluice store "
                "keep-serving'.\n",
                sanitize(r->fenced));
    } else if (r->state == STATE(FENCED)) {
        fprintf(to,
                "Fenced: %s.\nNothing is uploaded, released or deleted. If this cluster should own "
                "the store, stop the other one and run 'sluice store take-over'.\n",
                sanitize(r->fenced));
    }
    if (r->error[0] != '\0') {
        fprintf(to, "Error: %s\n", sanitize(r->error));
    }
}

/* ---- changes ---- */

static int send_change(struct cli *c, const Sluice__StoreChange *m)
{
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS, .patient = true};
    Sluice__StoreReply *r;
    Sluice__StoreChange request = *m;
    struct owner_wait wait = {0};
    int status;
    while ((status = store_change_request(c, &request, &o, &r)) == CLI_DONE &&
           owner_wait_continue(c, &wait, r->watch, &request.owner_mark)) {
        cli_free(r);
    }
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(format_state_json(r));
    } else if (m->stream[0] != '\0') {
        printf("stream '%s' is %s the object store\n", m->stream,
               m->change == CHANGE(EXCLUDE) ? "excluded from" : "included in");
    } else {
        printf("object store %s is %s\n", sanitize(r->url), get_state_word(r));
        print_problems(r, stderr);
        if (m->change == CHANGE(SET) && r->backup == NULL) {
            fputs("The store holds no backup. Add --passphrase-file to start one.\n", stderr);
        } else if (m->backup_key.len > 0) {
            fputs("Keep the passphrase outside the cluster: a restore needs it.\n", stderr);
        }
    }
    cli_free(r);
    return CLI_DONE;
}

/* Prints an error and returns false on failure. */
static bool derive_backup_key(struct cli *c, uint8_t parameters[BACKUP_KEY_PARAMETERS],
                              uint8_t public_key[CRYPT_PUBLIC])
{
    char *passphrase = backup_new_passphrase(c);
    const char *err = passphrase != NULL ? backup_key_check_passphrase(passphrase) : NULL;
    if (err != NULL) {
        cli_error("cannot use the passphrase: %s", err);
    }
    if (passphrase == NULL || err != NULL || !cli_open(c)) {
        str_free_secret(passphrase);
        return false;
    }
    uint8_t salt[BACKUP_KEY_SALT], secret[CRYPT_KEY];
    env_random(c->env, salt, sizeof salt);
    backup_key_parameters(salt, parameters);
    err = backup_key_derive(parameters, passphrase, secret);
    str_free_secret(passphrase);
    if (err != NULL) {
        cli_error("%s", err);
        return false;
    }
    crypt_box_public(secret, public_key);
    explicit_bzero(secret, sizeof secret);
    return true;
}

static int run_set(struct cli *c)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    const char *connection = cli_value(c, "connection");
    uint64_t local, keep, window, interval;
    if (!cli_duration_in(c, "local-hours", UNITS_HOUR_MS, 0, 0, HOURS_MAX, &local) ||
        !cli_duration_in(c, "keep-deleted", UNITS_HOUR_MS, 0, 0, HOURS_MAX, &keep) ||
        !cli_duration_in(c, "backup-interval", 1000, 0, BACKUP_INTERVAL_MIN_S,
                         BACKUP_INTERVAL_MAX_S, &interval) ||
        !cli_duration_in(c, "recovery-window", UNITS_HOUR_MS, 0, 0, WINDOW_HOURS_MAX, &window)) {
        return CLI_USAGE;
    }
    const char *window_text = cli_value(c, "recovery-window");
    if (window != 0 && window_text[strspn(window_text, "0123456789")] == '\0') {
        return cli_usage(c, "--recovery-window needs a unit: %sd or %sh", window_text, window_text);
    }
    m.no_connection = cli_flag(c, "no-connection");
    if (connection != NULL && (m.no_connection || connection[0] == '\0')) {
        return cli_usage(c, "specify either --connection with a name, or --no-connection");
    }
    m.url = TEXT(c->words[0]);
    m.connection = connection != NULL ? TEXT(connection) : m.connection;
    m.set_local_hours = cli_value(c, "local-hours") != NULL;
    m.local_hours = (uint32_t)local;
    m.set_keep_deleted = cli_value(c, "keep-deleted") != NULL;
    m.keep_deleted_hours = (uint32_t)keep;
    m.set_recovery_window = window_text != NULL;
    m.recovery_window_hours = (uint32_t)window;
    m.backup_interval_s = (uint32_t)interval;
    m.plain = cli_flag(c, "plain");
    m.force = cli_flag(c, "force");
    int status = m.set_recovery_window ? level_require(c, STORE_POINTS_LEVEL, "--recovery-window")
                                       : CLI_DONE;
    if (status == CLI_DONE && interval != 0) {
        status = level_require(c, FEATURE_LEVEL_STANDBY, "--backup-interval");
    }
    status = status == CLI_DONE ? store_window_confirm(c, &m) : status;
    if (status != CLI_DONE) {
        return status;
    }
    uint8_t parameters[BACKUP_KEY_PARAMETERS], public_key[CRYPT_PUBLIC];
    if (cli_value(c, "passphrase-file") != NULL) {
        if (!derive_backup_key(c, parameters, public_key)) {
            return CLI_FAILED;
        }
        m.backup_parameters = (ProtobufCBinaryData){sizeof parameters, parameters};
        m.backup_key = (ProtobufCBinaryData){sizeof public_key, public_key};
    }
    return send_change(c, &m);
}

static int run_simple_change(struct cli *c, Sluice__StoreChange__Change change)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = change;
    m.stream = c->n_words > 0 ? TEXT(c->words[0]) : m.stream;
    return send_change(c, &m);
}

static int run_pause(struct cli *c)
{
    return run_simple_change(c, CHANGE(PAUSE));
}

static int run_resume(struct cli *c)
{
    return run_simple_change(c, CHANGE(RESUME));
}

static int run_exclude(struct cli *c)
{
    return run_simple_change(c, CHANGE(EXCLUDE));
}

static int run_include(struct cli *c)
{
    return run_simple_change(c, CHANGE(INCLUDE));
}

static int run_take_over(struct cli *c)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = CHANGE(TAKE_OVER);
    m.force = cli_flag(c, "force");
    m.owner_mark = TEXT(OWNER_WAIT_START);
    return send_change(c, &m);
}

static int run_keep_serving(struct cli *c)
{
    return run_simple_change(c, CHANGE(KEEP_SERVING));
}

/* ---- describe ---- */

static void print_description_json(Sluice__StoreReply *r)
{
    json_t *all = format_state_json(r), *nodes = json_array(), *streams = json_array();
    for (size_t i = 0; i < r->n_nodes; i++) {
        Sluice__StoreNode *n = r->nodes[i];
        json_array_append_new(nodes,
                              json_pack("{s:i, s:b, s:s, s:o}", "id", (int)n->id, "short_of_space",
                                        n->short_of_space, "error", sanitize(n->error), "damage",
                                        store_damage_json(n->damage, n->n_damage)));
    }
    for (size_t i = 0; i < r->n_streams; i++) {
        const Sluice__StoreStream *s = r->streams[i];
        char id[33];
        cli_hex(&s->id, id);
        json_array_append_new(streams, json_pack("{s:s, s:s, s:b, s:I, s:I}", "name", s->name, "id",
                                                 id, "excluded", s->excluded, "local_bytes",
                                                 (json_int_t)s->local_bytes, "stored_bytes",
                                                 (json_int_t)s->stored_bytes));
    }
    json_object_set_new(all, "local_bytes", json_integer((json_int_t)r->local_bytes));
    json_object_set_new(all, "stored_bytes", json_integer((json_int_t)r->stored_bytes));
    json_object_set_new(all, "verification", store_verification_json(r->verification));
    json_object_set_new(all, "last_verification", store_verification_json(r->last_verification));
    json_object_set_new(all, "nodes", nodes);
    json_object_set_new(all, "streams", streams);
    cli_print_json(all);
}

static void print_streams(const Sluice__StoreReply *r)
{
    static const char *const headings[] = {"STREAM", "TIERING", "LOCAL", "STORED"};
    struct cli_table t = cli_table_begin(headings, ARRAY_LEN(headings));
    char bytes[32];
    for (size_t i = 0; i < r->n_streams; i++) {
        const Sluice__StoreStream *s = r->streams[i];
        cli_table_cell(&t, "%s", s->name);
        cli_table_cell(&t, "%s", s->excluded ? "excluded" : "included");
        cli_table_cell(&t, "%s", cli_bytes((double)s->local_bytes, bytes));
        cli_table_cell(&t, "%s", cli_bytes((double)s->stored_bytes, bytes));
    }
    putchar('\n');
    cli_table_print(&t, stdout);
}

static void print_backup(Sluice__StoreBackupInfo *b)
{
    char time[32];
    if (b == NULL) {
        puts("backup:        off");
        return;
    }
    cli_time_text(b->recovery_ms, time);
    printf("backup:        recovery point %s\n", b->recovery_ms != 0 ? time : "not reached yet");
    if (b->error[0] != '\0') {
        printf("               the last round was incomplete: %s\n", sanitize(b->error));
    }
    if (b->keys_pending) {
        puts("               the next round confirms the latest change of keys");
    }
    printf("interval:      %d s\n", get_interval_s(b));
    if (b->oldest_point_ms != 0) {
        cli_time_text(b->oldest_point_ms, time);
        printf("window:        %" PRIu32 " h, oldest restore point %s\n", b->recovery_window_hours,
               time);
    }
    if (b->restoring_shards > 0) {
        printf("restoring:     %" PRIu32 " shard%s\n", b->restoring_shards,
               b->restoring_shards == 1 ? "" : "s");
    }
    for (size_t i = 0; i < b->n_deleted_streams; i++) {
        const Sluice__DeletedStream *d = b->deleted_streams[i];
        cli_time_text(d->deleted_ms, time);
        printf("%-15s%s (id %s, deleted %s, records: %" PRIu64 ")\n", i == 0 ? "restorable:" : "",
               d->name, d->id, time, d->records);
    }
}

static void print_description(Sluice__StoreReply *r)
{
    char local[32], stored[32], claimed[32];
    cli_time_text(r->claimed_ms, claimed);
    printf("url:           %s\nstate:         %s\n", sanitize(r->url), get_state_word(r));
    if (r->connection[0] != '\0') {
        printf("connection:    %s (copied), %s\n", r->connection, sanitize(r->address));
    }
    printf("local hours:   %" PRIu32 "\n", r->local_hours);
    printf("keep deleted:  %" PRIu32 " h (streams and shards pending: %" PRIu32 ")\n",
           r->keep_deleted_hours, r->tombstones);
    if (r->plain) {
        puts("plain:         nodes may upload unencrypted records");
    }
    printf("owner:         %" PRIu32 ", last claimed %s\n", r->owner, claimed);
    printf("records:       %s local (one replica), %s stored\n",
           cli_bytes((double)r->local_bytes, local), cli_bytes((double)r->stored_bytes, stored));
    print_backup(r->backup);
    store_verifications_print(r);
    print_problems(r, stdout);
    for (size_t i = 0; i < r->n_nodes; i++) {
        Sluice__StoreNode *n = r->nodes[i];
        if (n->short_of_space) {
            printf("Node %" PRIu32
                   " is short of disk space, so its shards release records early.\n",
                   n->id);
        }
        if (n->error[0] != '\0') {
            printf("Node %" PRIu32 ": %s\n", n->id, sanitize(n->error));
        }
        if (n->n_damage > 0) {
            printf("Node %" PRIu32 " has found missing, damaged or unreadable objects:\n", n->id);
            store_damage_print(n->damage, n->n_damage, stdout);
        }
    }
    if (r->n_streams > 0) {
        print_streams(r);
    }
}

/* Appends the streams that did not fit into the first reply. */
static int fetch_more_streams(struct cli *c, Sluice__StoreReply *all)
{
    int status = CLI_DONE;
    while (status == CLI_DONE && all->more_streams && all->n_streams > 0) {
        Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
        m.after = all->streams[all->n_streams - 1]->name;
        Sluice__StoreReply *page;
        status = cli_request(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &page);
        if (status == CLI_DONE) {
            all->more_streams = page->more_streams && page->n_streams > 0;
            all->streams =
                xrealloc(all->streams, (all->n_streams + page->n_streams) * sizeof(void *));
            for (size_t i = 0; i < page->n_streams; i++) {
                all->streams[all->n_streams++] = page->streams[i];
                page->streams[i] = NULL;
            }
            cli_free(page);
        }
    }
    return status;
}

static int run_describe(struct cli *c)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r;
    int status = cli_request(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &r);
    if (status != CLI_DONE) {
        return status;
    }
    status = fetch_more_streams(c, r);
    if (status != CLI_DONE) {
        cli_free(r);
        return status;
    }
    if (c->json) {
        print_description_json(r);
    } else if (r->state == STATE(NONE)) {
        puts("The cluster has no object store. Set one with 'sluice store set'.");
    } else {
        print_description(r);
    }
    cli_free(r);
    return CLI_DONE;
}

const struct cli_command cli_store_set = {
    "store",
    "set",
    "URL",
    1,
    1,
    "Set the object store that holds older records and the continuous backup. URL is "
    "s3://BUCKET[/PREFIX], or file:///PATH "
    "under the nodes' store-directory setting. Every live node tests the store first, and the "
    "prefix must be unused. Run the command again to change the credentials or other options; "
    "omitted options keep their values. To move the store, pause it, copy all its objects, set the "
    "new URL, which verifies the copy, and resume. A store cannot be removed.",
    {{"connection", "NAME",
      "S3 connection whose address and credentials are copied; later changes to it have no effect"},
     {"no-connection", NULL,
      "use Amazon S3 with each node's AWS credential chain (the default for a new store)"},
     {"passphrase-file", "FILE",
      "start the continuous backup, or change its passphrase (- reads standard input)"},
     {"backup-interval", "DURATION", "time between backups, from 10s to 60s (default 60s)"},
     {"local-hours", "N", "hours for which records also stay on the nodes' disks (default 24)"},
     {"keep-deleted", "DURATION",
      "how long a deleted stream's objects are kept, in whole hours (default 72h)"},
     {"recovery-window", "DURATION",
      "how long restore points are kept, such as 12h or 7d, up to 35d (default: as --keep-deleted, "
      "but at most 72h); a shorter window deletes the older points at once"},
     {"force", NULL, "move without verifying the copy, because the current location is lost"},
     {"plain", NULL, "accept nodes with encryption = false, which upload unencrypted records"},
     {"yes", NULL, "on a terminal, do not ask before giving up restore points"}},
    run_set};
const struct cli_command cli_store_describe = {
    "store",
    "describe",
    "",
    0,
    0,
    "Show the object store's configuration and state. The output lists each stream's size on one "
    "replica's disk and in the store.",
    {CLI_ACCOUNT_OPTION},
    run_describe};
const struct cli_command cli_store_pause = {
    "store",
    "pause",
    "",
    0,
    0,
    "Pause uploads and deletions. Records then stay on the nodes' disks, and reads continue. "
    "Requests in flight may still complete, and the nodes' disks fill until you resume.",
    {{.name = NULL}},
    run_pause};
const struct cli_command cli_store_resume = {
    "store",          "resume",  "", 0, 0, "Resume the work that 'sluice store pause' stopped.",
    {{.name = NULL}}, run_resume};
const struct cli_command cli_store_exclude = {
    "store",
    "exclude",
    "STREAM",
    1,
    1,
    "Stop uploading a stream's records. Records that are already in the object store remain "
    "readable until they expire.",
    {CLI_ACCOUNT_OPTION},
    run_exclude};
const struct cli_command cli_store_include = {
    "store",
    "include",
    "STREAM",
    1,
    1,
    "Resume uploading the records of an excluded stream. New streams are included by default.",
    {CLI_ACCOUNT_OPTION},
    run_include};
const struct cli_command cli_store_take_over = {
    "store",
    "take-over",
    "",
    0,
    0,
    "Make this cluster the store's owner, once the current owner has stopped. This also turns a "
    "read-only copy into an ordinary cluster. This cluster then permanently deletes the objects "
    "that it does not need, even if the other cluster needs them.",
    {{"force", NULL, "take the store even from a running cluster, which then refuses puts"}},
    run_take_over};
const struct cli_command cli_store_keep_serving = {
    "store",
    "keep-serving",
    "",
    0,
    0,
    "Accept puts and run jobs again, although another cluster has replaced this one. This cluster "
    "then has no backup, and the other one may delete its released records.",
    {{.name = NULL}},
    run_keep_serving};
