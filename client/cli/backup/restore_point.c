/* See restore_point.h. */
#include "client/cli/backup/restore_point.h"

#include <inttypes.h>

#include "client/cli/backup/store_points.h"
#include "client/cli/request_busy.h"
#include "client/cli/streams/stream_removal.h"
#include "client/common/moment.h"
#include "proto/error_reason.h"
#include "proto/util/calendar.h"
#include "proto/util/err.h"

enum { LIST_POINTS = 10000, TIMEOUT_MS = 30000 };
enum { CONSISTENT_GAP_MS = 120000 }; /* what a restore gives up by default for whole transactions */

#define NEEDS_UPGRADE "this cluster has no restore points: upgrade all of its nodes first"

int restore_point_parse(struct cli *c, Sluice__StoreRestore *m)
{
    const char *at = cli_value(c, "at");
    if (at != NULL && !cli_parse_time(c, at, &m->at_ms)) {
        return cli_usage(c, "--at takes a time: " MOMENT_FORMS);
    }
    m->at_ms = at != NULL ? max_u64(m->at_ms, 1) : 0; /* 0 would select the newest backup */
    bool has_source = at != NULL || m->stream_id[0] != '\0';
    if (cli_flag(c, "replace") && (!has_source || m->stream[0] == '\0' || m->as_name[0] != '\0')) {
        return cli_usage(c, "--replace needs --stream with --at or --stream-id, and excludes --as");
    }
    m->replace = cli_flag(c, "replace");
    m->if_unchanged = cli_flag(c, "if-unchanged");
    if (m->if_unchanged && (!m->replace || at == NULL)) {
        return cli_usage(c, "--if-unchanged needs --replace and --at");
    }
    if (cli_flag(c, "list") && (m->stream[0] != '\0' || m->read_only || m->resume_jobs)) {
        return cli_usage(c, "--list restores nothing, so it takes no options of a restore");
    }
    if (cli_flag(c, "consistent") && (m->stream[0] != '\0' || cli_flag(c, "list"))) {
        return cli_usage(c, "--consistent restores a cluster, so it excludes --stream and --list");
    }
    if (cli_flag(c, "partial-transactions") &&
        (m->stream[0] != '\0' || cli_flag(c, "list") || cli_flag(c, "consistent"))) {
        return cli_usage(c, "--partial-transactions excludes --consistent, --stream and --list");
    }
    return CLI_DONE;
}

int restore_request(struct cli *c, const Sluice__StoreRestore *m, Sluice__StoreRestoreReply **reply)
{
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS, .patient = true};
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    uint8_t id[16];
    env_random(c->env, id, sizeof id);
    Sluice__StoreRestore request = *m;
    request.request_id = (ProtobufCBinaryData){sizeof id, id};
    return cli_request_while_busy(c, FRAME_STORE_RESTORE, &request.base, &o, reply);
}

/* Selects the newest consistent point, unless it is more than `max_gap_ms` before the newest. */
static int select_consistent(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender,
                             uint64_t max_gap_ms)
{
    Sluice__StoreRestore listing = *m;
    Sluice__StoreRestoreReply *r = NULL;
    listing.dry_run = true;
    listing.root = (ProtobufCBinaryData){0};
    listing.max_points = LIST_POINTS;
    int status = sender(c, &listing, &r);
    size_t n = status == CLI_DONE ? r->n_points : 0;
    uint64_t newest_ms = n > 0 ? r->points[n - 1]->time_ms : 0;
    while (n > 0 && !r->points[n - 1]->consistent) {
        n--;
    }
    uint64_t found_ms = n > 0 ? r->points[n - 1]->time_ms : 0;
    char newest[CALENDAR_TEXT_MAX], found[CALENDAR_TEXT_MAX];
    calendar_format_iso_ms(newest, newest_ms);
    calendar_format_iso_ms(found, found_ms);
    cli_free(r);
    if (status != CLI_DONE) {
        return status;
    }
    if (n == 0) {
        return cli_error("found no consistent restore point: see --list. Points are marked from "
                         "feature level 16 on. To accept parts of Kafka transactions, use "
                         "--partial-transactions");
    }
    if (newest_ms - found_ms > max_gap_ms) {
        return cli_error("nothing was restored, because the restore point of %s can have parts of "
                         "Kafka transactions, and the last consistent one is of %s. Use "
                         "--consistent to lose the records in between, or --partial-transactions "
                         "to keep them",
                         newest, found);
    }
    if (found_ms < newest_ms) {
        cli_error("note: using the consistent restore point of %s instead of that of %s", found,
                  newest);
    }
    m->at_ms = found_ms;
    return CLI_DONE;
}

int restore_point_select(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender)
{
    if (cli_flag(c, "consistent")) {
        return select_consistent(c, m, sender, UINT64_MAX);
    }
    if (cli_flag(c, "partial-transactions") || m->as_standby) {
        return CLI_DONE;
    }
    /* Only its contents show whether an unmarked point has transactions at all. */
    Sluice__StoreRestore dry_run = *m;
    Sluice__StoreRestoreReply *r = NULL;
    dry_run.dry_run = true;
    int status = sender(c, &dry_run, &r);
    bool is_partial = status == CLI_DONE && r->partial_transactions;
    cli_free(r);
    return is_partial ? select_consistent(c, m, sender, CONSISTENT_GAP_MS) : status;
}

int restore_point_list(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender)
{
    Sluice__StoreRestoreReply *r = NULL;
    m->dry_run = true;
    m->max_points = LIST_POINTS;
    int status = sender(c, m, &r);
    if (status == CLI_DONE && r->box.len > 0) { /* the node has ignored max_points */
        status = cli_error(NEEDS_UPGRADE);
    } else if (status == CLI_DONE) {
        store_points_print(c, r->points, r->n_points, r->more_points);
    }
    cli_free(r);
    return status;
}

/* ---- a live stream ---- */

int restore_find_live_stream(struct cli *c, const char *name, bool *is_live)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *r = NULL;
    char err[ERR_MAX] = "";
    m.name = (char *)(uintptr_t)name;
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &r, err, sizeof err);
    *is_live = code == SLUICE_E_OK;
    if (code == SLUICE_E_OK) {
        cli_free(r);
    } else if (code != SLUICE_E_NOT_FOUND && cli_flag(c, "replace")) {
        return cli_failed(c, "cluster restore", code, SLUICE_REJECTED, err, "");
    }
    return CLI_DONE;
}

static int confirm_replacement(struct cli *c, const Sluice__StoreRestore *m,
                               const Sluice__StoreRestoreReply *preview)
{
    if (m->dry_run || m->if_unchanged || !cli_may_ask(c)) {
        return CLI_DONE;
    }
    fprintf(stderr,
            "This discards the later records of stream %s: at least %" PRIu64 ".\n"
            "A new restore point keeps them for the recovery window.\n",
            m->stream, preview->discarded_records);
    return cli_confirm(c, "Continue?") ? CLI_DONE : cli_error("canceled: nothing was changed");
}

static void print_undo(const struct cli *c, const Sluice__StoreRestore *m, uint64_t point_ms)
{
    struct cli_undo u = {.stream = m->stream, .point_ms = point_ms};
    snprintf(u.url, sizeof u.url, "%s", m->url);
    cli_undo_print(c, &u);
}

/* Checks that the point can replace a live stream. Deletes that unless it is replaced in place. */
static int prepare_live(struct cli *c, const Sluice__StoreRestore *m,
                        Sluice__StoreRestoreReply *preview, bool *deleted)
{
    bool is_live = preview->in_place, replaces = m->replace;
    int status =
        !is_live && m->stream[0] != '\0' && m->as_name[0] == '\0' && (replaces || m->dry_run)
            ? restore_find_live_stream(c, m->stream, &is_live)
            : CLI_DONE;
    if (!is_live) {
        return status;
    }
    if (!replaces) {
        preview->offsets_jump = false; /* that depends on the choice */
        fprintf(stderr, "stream %s exists, so the restore needs --as NAME or --replace\n",
                m->stream);
        return CLI_DONE;
    }
    if (preview->omitted_records > 0) {
        return cli_error("the restore point lacks records of stream %s, so nothing was replaced. "
                         "Choose another time, or use --as NAME",
                         m->stream);
    }
    if (!preview->in_place && cli_value(c, "account") != NULL) {
        cli_error("warning: this deletes the stream first, which only its own account may do");
    }
    if (!preview->in_place && m->if_unchanged) {
        return cli_error("--if-unchanged needs feature level 16, and a point that leads to the "
                         "shards of stream %s. "
                         "Restore a copy with --as NAME, or omit --if-unchanged",
                         m->stream);
    }
    char time[CALENDAR_TEXT_MAX];
    fprintf(stderr, "%s stream %s by its restore point of %s\n",
            m->dry_run ? "would replace" : "replacing", m->stream,
            calendar_format_iso_ms(time, m->at_ms));
    if (preview->in_place) {
        return confirm_replacement(c, m, preview);
    }
    cli_error("warning: clients will briefly see no stream, and lose its later shards, because the "
              "point does not lead to those, or the cluster is below feature level 16");
    status = m->dry_run ? CLI_DONE : cli_delete_stream(c, m->stream);
    *deleted = status == CLI_DONE && !m->dry_run;
    return status;
}

int restore_point_run(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender,
                      Sluice__StoreRestoreReply **reply)
{
    Sluice__StoreRestore dry_run = *m;
    Sluice__StoreRestoreReply *preview = NULL;
    bool deleted = false;
    dry_run.dry_run = true;
    /* Records are discarded until the cut, so only a question is worth the wait for their count. */
    dry_run.skip_waits = m->replace && !m->dry_run && !m->if_unchanged && !cli_may_ask(c);
    int status = sender(c, &dry_run, &preview);
    if (status == CLI_DONE && preview->point == NULL) {
        status = cli_error(NEEDS_UPGRADE);
    } else if (status == CLI_DONE && cli_flag(c, "consistent") && !preview->point->consistent) {
        status = cli_error("the consistent restore point cannot be read: give an earlier --at");
    } else if (status == CLI_DONE) {
        m->at_ms = m->at_ms != 0 ? preview->point->time_ms : 0; /* later points must not count */
        status = prepare_live(c, m, preview, &deleted);
        m->replace = preview->in_place;
        m->if_unchanged = m->if_unchanged && m->replace;
    }
    if (status == CLI_DONE && !m->dry_run) {
        status = sender(c, m, reply);
    }
    if (status != CLI_DONE && deleted) {
        fprintf(stderr,
                "  Stream %s was deleted. Repeat the command, or omit --at and --replace to "
                "restore the stream as it was.\n",
                m->stream);
    }
    if (status == CLI_DONE && !m->dry_run && (*reply)->discarded_records > 0) {
        print_undo(c, m, (*reply)->undo_ms);
    }
    /* A leader that has taken over meanwhile cannot name the point and the credentials. */
    if (status == CLI_DONE && (m->dry_run || (*reply)->point == NULL)) {
        preview->map_version = *reply != NULL ? (*reply)->map_version : 0;
        cli_free(*reply);
        *reply = preview;
    } else {
        cli_free(preview);
    }
    return status;
}

/* ---- output ---- */

void restore_point_print(const Sluice__StoreRestoreReply *r)
{
    const Sluice__RestorePoint *p = r->point, *next = r->next_point;
    char time[CALENDAR_TEXT_MAX];
    printf("restore point: %s%s%s%s%s\n", calendar_format_iso_ms(time, p->time_ms),
           p->reason[0] != '\0' ? " (" : "", p->reason, p->reason[0] != '\0' ? ")" : "",
           p->complete ? "" : "; it is incomplete, so see AS OF for each shard");
    if (next != NULL && error_point_precedes_change(next)) {
        printf("next point: %s (%s); to undo only that change, give its time\n",
               calendar_format_iso_ms(time, next->time_ms), next->reason);
    }
}

void restore_point_print_effects(const Sluice__StoreRestoreReply *r)
{
    if (r->in_place) {
        printf("later records discarded: %s%" PRIu64 "\n", r->undo_ms == 0 ? "at least " : "",
               r->discarded_records);
    }
    if (r->cut_ms != 0) {
        char time[CALENDAR_TEXT_MAX];
        printf("cut: %s; the records that were written after it are kept\n",
               calendar_format_iso_ms(time, r->cut_ms));
    }
    if (r->earlier_access) {
        puts("permissions: the policy, tags and consumers are those of the restore point, because "
             "the backup no longer has the stream's last ones. Review them");
    }
    if (r->handed_over) {
        printf("handover: this is the final restore point, so all offsets continue%s\n",
               r->offsets_jump ? ", except in the streams that were excluded" : "");
    }
    if (r->offsets_jump) {
        puts("Kafka's offsets jump by at least 2^40, because the former ends are unknown. "
             "Consumers continue by themselves. Run a reader that plans by ranges of offsets, such "
             "as Spark with maxOffsetsPerTrigger, without its limit until it has passed the gap");
    }
}

void restore_point_print_revived(const Sluice__StoreRestoreReply *r)
{
    static const char *const headings[] = {"REVIVED", "ACCOUNT", "NAME", "KEY ID", "SINCE THEN"};
    if (r->n_revived == 0) {
        return;
    }
    puts("these credentials become valid again; revoke those that must not:");
    struct cli_table t = cli_table_begin(headings, ARRAY_LEN(headings));
    for (size_t i = 0; i < r->n_revived; i++) {
        const Sluice__RevivedCredential *x = r->revived[i];
        cli_table_cell(&t, "%s", x->kind);
        cli_table_cell(&t, "%s", x->account);
        cli_table_cell(&t, "%s", x->name);
        cli_table_cell(&t, "%s", x->key_id[0] != '\0' ? x->key_id : "-");
        cli_table_cell(&t, "%s", x->change);
    }
    cli_table_print(&t, stdout);
    if (r->n_revived < r->revived_total) {
        printf("(%zu more credentials)\n", r->revived_total - r->n_revived);
    }
}

void restore_point_add_json(const Sluice__StoreRestoreReply *r, json_t *to)
{
    json_t *revived = json_array();
    for (size_t i = 0; i < r->n_revived; i++) {
        const Sluice__RevivedCredential *x = r->revived[i];
        json_array_append_new(revived, json_pack("{s:s, s:s, s:s, s:s, s:s}", "kind", x->kind,
                                                 "account", x->account, "name", x->name, "key_id",
                                                 x->key_id, "change", x->change));
    }
    json_object_set_new(to, "point", r->point != NULL ? store_point_json(r->point) : json_null());
    json_object_set_new(to, "next_point",
                        r->next_point != NULL ? store_point_json(r->next_point) : json_null());
    json_object_set_new(to, "in_place", json_boolean(r->in_place));
    json_object_set_new(to, "discarded_records",
                        r->in_place ? json_integer((json_int_t)r->discarded_records) : json_null());
    json_object_set_new(to, "undo_ms",
                        r->undo_ms != 0 ? json_integer((json_int_t)r->undo_ms) : json_null());
    json_object_set_new(to, "cut_ms",
                        r->cut_ms != 0 ? json_integer((json_int_t)r->cut_ms) : json_null());
    json_object_set_new(to, "handed_over", json_boolean(r->handed_over));
    json_object_set_new(to, "offsets_jump", json_boolean(r->offsets_jump));
    json_object_set_new(to, "earlier_access", json_boolean(r->earlier_access));
    json_object_set_new(to, "partial_transactions", json_boolean(r->partial_transactions));
    json_object_set_new(to, "revived", revived);
    json_object_set_new(to, "revived_total", json_integer(r->revived_total));
}
