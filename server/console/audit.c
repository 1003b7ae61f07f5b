/* Serves /api/audit: the newest lines of this node's audit log, oldest first. The request is like
 * {"lines": 200, "refused": true, "text": "ann"}. A helper thread reads the files backwards, up to
 * SCAN_BYTES_MAX.
 *
 * A caller who may not list streams sees only the names of streams that they may describe; other
 * names are redacted. The search runs on the redacted lines, because its matches would otherwise
 * reveal names. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/audit_line.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/internal_stream.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "server/access/rights.h"
#include "server/console/console_impl.h"
#include "server/native/connection.h"
#include "sluice.pb-c.h"

enum { LINES_DEFAULT = 200, LINES_MAX = 1000, SCAN_BYTES_MAX = 4 << 20, PATH_BYTES = 1200 };

struct audit_scan {
    struct env_job job;
    struct env *env;
    struct console_call *call;
    char directory[PATH_BYTES];
    char text[128]; /* return only lines that contain this string */
    bool refused;   /* return only denied and unauthenticated requests */
    struct caller caller;
    struct access *access; /* references that keep `rights` valid for the helper thread */
    struct cluster_map *map;
    struct rights rights;
    bool may_list_streams; /* the caller may list streams, so nothing is redacted */
    size_t max;
    uint64_t before; /* consider only files whose first line number is below this */
    uint64_t newest; /* first line number of the newest such file; 0 if there is none */
    json_t *lines;
    bool more;
    int rc;
};

static void on_directory_entry(void *arg, const char *name)
{
    struct audit_scan *l = arg;
    uint64_t first = audit_file_first(name);
    if (first != 0 && first < l->before) {
        l->newest = max_u64(l->newest, first);
    }
}

static bool is_allowed(const struct audit_scan *l, uint8_t kind, const ProtobufCMessage *m)
{
    struct rights_asked asked;
    char err[ERR_MAX];
    size_t n;
    uint8_t *packed = message_pack(m, &n);
    int code = rights_message(&l->rights, &l->caller, kind, packed, n, &asked, err);
    free(packed);
    return code == 0;
}

/* Extracts account and stream from arn:aws:kinesis:REGION:ACCOUNT:stream/NAME, or from an
 * application's ARN, because listing applications needs the same permission. Returns the offset of
 * the name in the ARN, or 0 for any other ARN. */
static int parse_stream_arn(const char *arn, char account[13], char stream[RIGHTS_ARN_MAX])
{
    int at = 0;
    sscanf(arn, "arn:%*[^:]:kinesis:%*[^:]:%12[^:]:stream/%n", account, &at);
    const bool application = at == 0;
    if (application) {
        sscanf(arn, "arn:%*[^:]:sluice:%*[^:]:%12[^:]:application/%n", account, &at);
    }
    snprintf(stream, RIGHTS_ARN_MAX, "%s%.*s",
             application ? internal_kind_get(INTERNAL_APPLICATION)->prefix : "",
             (int)strcspn(arn + at, "/"), arn + at);
    return at;
}

static void redact_line(const struct audit_scan *l, json_t *line)
{
    const char *arn = json_string_value(json_object_get(line, "resource")),
               *outcome = json_string_value(json_object_get(line, "outcome"));
    char account[13] = "", stream[RIGHTS_ARN_MAX], hidden[RIGHTS_ARN_MAX];
    json_object_del(line, "content"); /* SQL and policies name streams */
    int at = arn != NULL ? parse_stream_arn(arn, account, stream) : 0;
    if (at > 0) {
        Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
        m.account = account;
        m.name = stream;
        if (is_allowed(l, FRAME_STREAM_DESCRIBE, &m.base)) {
            return;
        }
        snprintf(hidden, sizeof hidden, "%.*s(hidden)", at, arn);
        json_object_set_new(line, "resource", json_string(hidden));
    }
    /* The reason for a failure may name streams, whatever the resource was. */
    if (at > 0 || strcmp(outcome, "failed") == 0 || strcmp(outcome, "denied") == 0) {
        json_object_del(line, "reason");
    }
}

static bool has_text(const struct audit_scan *l, const char *line, size_t n)
{
    return l->text[0] == '\0' || memmem(line, n, l->text, strlen(l->text)) != NULL;
}

/* Prepends a line to the result; if necessary, redacts it and applies the search first. Takes over
 * the reference. */
static void add_line(struct audit_scan *l, json_t *line)
{
    bool fits = l->may_list_streams;
    if (!fits) {
        redact_line(l, line);
        char *redacted = json_dumps(line, JSON_COMPACT);
        fits = redacted != NULL && has_text(l, redacted, strlen(redacted));
        free(redacted);
    }
    if (fits) {
        json_array_insert(l->lines, 0, line);
    }
    json_decref(line);
}

static void filter_line(struct audit_scan *l, const char *line, size_t n)
{
    if (l->may_list_streams && !has_text(l, line, n)) {
        return;
    }
    json_t *o = json_loadb(line, n, 0, NULL);
    const char *outcome = json_string_value(json_object_get(o, "outcome"));
    if (outcome == NULL ||
        (l->refused && strcmp(outcome, "denied") != 0 && strcmp(outcome, "unauthenticated") != 0)) {
        json_decref(o);
        return;
    }
    json_object_del(o, "hash"); /* hash and signature cannot be verified from a single line */
    json_object_del(o, "signature");
    add_line(l, o);
}

/* Processes the lines of a buffer backwards from the last complete one. A partial first line is not
 * valid JSON and is skipped. */
static void scan_lines(struct audit_scan *l, const char *data, size_t n)
{
    const char *end = memrchr(data, '\n', n);
    while (end != NULL && json_array_size(l->lines) < l->max) {
        const char *before = memrchr(data, '\n', (size_t)(end - data));
        const char *line = before != NULL ? before + 1 : data;
        filter_line(l, line, (size_t)(end - line));
        end = before;
    }
    l->more = l->more || end != NULL;
}

/* Scans up to `budget` bytes at the end of one audit file. Returns the number of bytes read, or
 * -errno. */
static int64_t scan_file_tail(struct audit_scan *l, uint64_t first, uint64_t budget)
{
    char name[AUDIT_FILE_NAME], path[PATH_BYTES + AUDIT_FILE_NAME + 1];
    struct env_file *file;
    audit_file_name(name, first);
    snprintf(path, sizeof path, "%s/%s", l->directory, name);
    int rc = env_file_open(l->env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    int64_t size = env_file_size(l->env, file);
    uint64_t n = size > 0 ? min_u64((uint64_t)size, budget) : 0;
    char *data = xmalloc(n + 1);
    ssize_t got = n > 0 ? env_file_pread(l->env, file, data, n, (uint64_t)size - n) : 0;
    env_file_close(l->env, file);
    if (got > 0) {
        scan_lines(l, data, (size_t)got);
        l->more = l->more || (uint64_t)size > n;
    }
    free(data);
    return size < 0 ? size : got;
}

static void scan_audit_files(struct env_job *j)
{
    struct audit_scan *l = container_of(j, struct audit_scan, job);
    int64_t budget = SCAN_BYTES_MAX;
    l->before = UINT64_MAX;
    while (l->rc == 0) {
        l->newest = 0;
        l->rc = env_dir_list(l->env, l->directory, on_directory_entry, l);
        if (l->rc != 0 || l->newest == 0) {
            return;
        }
        if (json_array_size(l->lines) >= l->max || budget <= 0) {
            l->more = true;
            return;
        }
        int64_t n = scan_file_tail(l, l->newest, (uint64_t)budget);
        l->rc = n < 0 ? (int)n : 0;
        budget -= n;
        l->before = l->newest;
    }
}

static void on_scan_done(struct env_job *j)
{
    struct audit_scan *l = container_of(j, struct audit_scan, job);
    struct console_call *k = l->call;
    if (l->rc != 0) {
        console_fail(k, SLUICE_E_INTERNAL, "the audit log cannot be read", strerror(-l->rc));
    } else {
        console_reply(k, json_pack("{s:O,s:b}", "lines", l->lines, "more", l->more));
    }
    console_release(k);
}

static void audit_scan_free(void *work)
{
    struct audit_scan *l = work;
    json_decref(l->lines);
    access_unref(l->access);
    cluster_map_unref(l->map);
    free(l);
}

void audit_request(struct console_call *k)
{
    static const struct console_member members[] = {{"lines", CONSOLE_NUMBER, 1, LINES_MAX},
                                                    {"refused", CONSOLE_BOOL, 0, 0},
                                                    {"text", CONSOLE_TEXT, 0, 0}};
    if (!console_check_input(k, members, ARRAY_LEN(members)) ||
        !console_authorize(k, "sluice:GetAuditLog")) {
        return;
    }
    struct lane *lane = k->console->lane;
    struct audit_scan *l = xcalloc(1, sizeof *l);
    *l = (struct audit_scan){.env = lane->env,
                             .call = k,
                             .refused = json_is_true(json_object_get(k->input, "refused")),
                             .max = console_number(k, "lines", LINES_DEFAULT),
                             .caller = k->caller,
                             .access = access_ref(lane->access),
                             .map = cluster_map_ref(lane->map),
                             .rights = lane_rights(lane),
                             .lines = json_array()};
    Sluice__StreamList list = SLUICE__STREAM_LIST__INIT;
    list.account = k->caller.account;
    l->may_list_streams = is_allowed(l, FRAME_STREAM_LIST, &list.base);
    snprintf(l->directory, sizeof l->directory, "%s/audit", lane->node->settings.data);
    snprintf(l->text, sizeof l->text, "%s", console_text(k, "text"));
    k->work = l;
    k->end = audit_scan_free;
    console_hold(k);
    env_job_submit(lane->env, ENV_QUEUE_BULK, &l->job, scan_audit_files, on_scan_done);
}
