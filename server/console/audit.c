/* The node's audit log, the newest lines last: {"lines": 200, "refused": true, "text": "ann"}. The files are read by a
 * helper thread, from their end on, at most LOOK_BYTES.
 *
 * Who may not list streams learns no names here that other pages keep from him: lines have only those of streams that he may
 * look at. The text is looked for in what is left, as its hits would tell names, too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/audit_line.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/access/rights.h"
#include "server/console/console_impl.h"
#include "server/native/connection.h"
#include "sluice.pb-c.h"

enum { LINES_USUAL = 200, LINES_MAX = 1000, LOOK_BYTES = 4 << 20, PATH_BYTES = 1200 };

struct look {
    struct env_job job;
    struct env *env;
    struct console_call *call;
    char folder[PATH_BYTES];
    char text[128]; /* only lines that have it */
    bool refused;   /* only what was not allowed */
    struct caller caller;
    struct access *access; /* what rights has: the thread's own references */
    struct cluster_map *map;
    struct rights rights;
    bool lists; /* he may list streams */
    size_t most;
    uint64_t before; /* only files whose first line is before this one */
    uint64_t newest; /* the first line of the newest such file; 0: none */
    json_t *lines;
    bool more;
    int rc;
};

static void file_found(void *arg, const char *name)
{
    struct look *l = arg;
    uint64_t first = audit_file_first(name);
    if (first != 0 && first < l->before) {
        l->newest = max_u64(l->newest, first);
    }
}

static bool may(const struct look *l, uint8_t kind, const ProtobufCMessage *m)
{
    struct rights_asked asked;
    char why[ERR_MAX];
    size_t n = protobuf_c_message_get_packed_size(m);
    uint8_t *packed = xmalloc(n + 1);
    protobuf_c_message_pack(m, packed);
    int code = rights_message(&l->rights, &l->caller, kind, packed, n, &asked, why);
    free(packed);
    return code == 0;
}

/* Where the name begins in arn:aws:kinesis:REGION:ACCOUNT:stream/NAME and what follows it, or in that of an application, whose
 * list needs the same right. 0: it is the ARN of something else. */
static int name_in(const char *arn, char account[13], char stream[RIGHTS_ARN_MAX])
{
    int at = 0;
    sscanf(arn, "arn:%*[^:]:kinesis:%*[^:]:%12[^:]:stream/%n", account, &at);
    const bool application = at == 0;
    if (application) {
        sscanf(arn, "arn:%*[^:]:sluice:%*[^:]:%12[^:]:application/%n", account, &at);
    }
    snprintf(stream, RIGHTS_ARN_MAX, "%s%.*s", application ? "@" : "", (int)strcspn(arn + at, "/"),
             arn + at);
    return at;
}

static void hide(const struct look *l, json_t *line)
{
    const char *arn = json_string_value(json_object_get(line, "resource")),
               *outcome = json_string_value(json_object_get(line, "outcome"));
    char account[13] = "", stream[RIGHTS_ARN_MAX], hidden[RIGHTS_ARN_MAX];
    int at = arn != NULL ? name_in(arn, account, stream) : 0;
    if (at > 0) {
        Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
        m.account = account;
        m.name = stream;
        if (may(l, FRAME_STREAM_DESCRIBE, &m.base)) {
            return;
        }
        snprintf(hidden, sizeof hidden, "%.*s(hidden)", at, arn);
        json_object_set_new(line, "resource", json_string(hidden));
    }
    /* Why a request failed may name streams, whatever it was about. */
    if (at > 0 || strcmp(outcome, "failed") == 0 || strcmp(outcome, "denied") == 0) {
        json_object_del(line, "reason");
    }
}

static bool has_text(const struct look *l, const char *line, size_t n)
{
    return l->text[0] == '\0' || memmem(line, n, l->text, strlen(l->text)) != NULL;
}

/* Takes the reference. */
static void add(struct look *l, json_t *line)
{
    bool fits = l->lists;
    if (!fits) {
        hide(l, line);
        char *told = json_dumps(line, JSON_COMPACT);
        fits = told != NULL && has_text(l, told, strlen(told));
        free(told);
    }
    if (fits) {
        json_array_insert(l->lines, 0, line);
    }
    json_decref(line);
}

static void take(struct look *l, const char *line, size_t n)
{
    if (l->lists && !has_text(l, line, n)) {
        return;
    }
    json_t *o = json_loadb(line, n, 0, NULL);
    const char *outcome = json_string_value(json_object_get(o, "outcome"));
    if (outcome == NULL ||
        (l->refused && strcmp(outcome, "denied") != 0 && strcmp(outcome, "unauthenticated") != 0)) {
        json_decref(o);
        return;
    }
    json_object_del(o, "hash"); /* they prove nothing of a single line */
    json_object_del(o, "signature");
    add(l, o);
}

/* From the last whole line up. What the look began amid is no JSON, and left out. */
static void take_lines(struct look *l, const char *data, size_t n)
{
    const char *end = memrchr(data, '\n', n);
    while (end != NULL && json_array_size(l->lines) < l->most) {
        const char *before = memrchr(data, '\n', (size_t)(end - data));
        const char *line = before != NULL ? before + 1 : data;
        take(l, line, (size_t)(end - line));
        end = before;
    }
    l->more = l->more || end != NULL;
}

/* Returns how much of the file was looked at, or -errno. */
static int64_t read_end(struct look *l, uint64_t first, uint64_t room)
{
    char name[AUDIT_FILE_NAME], path[PATH_BYTES + AUDIT_FILE_NAME + 1];
    struct env_file *file;
    audit_file_name(name, first);
    snprintf(path, sizeof path, "%s/%s", l->folder, name);
    int rc = env_file_open(l->env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    int64_t size = env_file_size(l->env, file);
    uint64_t n = size > 0 ? min_u64((uint64_t)size, room) : 0;
    char *data = xmalloc(n + 1);
    ssize_t got = n > 0 ? env_file_pread(l->env, file, data, n, (uint64_t)size - n) : 0;
    env_file_close(l->env, file);
    if (got > 0) {
        take_lines(l, data, (size_t)got);
        l->more = l->more || (uint64_t)size > n;
    }
    free(data);
    return size < 0 ? size : got;
}

static void look(struct env_job *j)
{
    struct look *l = container_of(j, struct look, job);
    int64_t room = LOOK_BYTES;
    l->before = UINT64_MAX;
    while (l->rc == 0) {
        l->newest = 0;
        l->rc = env_dir_list(l->env, l->folder, file_found, l);
        if (l->rc != 0 || l->newest == 0) {
            return;
        }
        if (json_array_size(l->lines) >= l->most || room <= 0) {
            l->more = true;
            return;
        }
        int64_t n = read_end(l, l->newest, (uint64_t)room);
        l->rc = n < 0 ? (int)n : 0;
        room -= n;
        l->before = l->newest;
    }
}

static void looked(struct env_job *j)
{
    struct look *l = container_of(j, struct look, job);
    struct console_call *k = l->call;
    if (l->rc != 0) {
        console_fail(k, SLUICE_E_INTERNAL, "the audit log cannot be read", strerror(-l->rc));
    } else {
        console_reply(k, json_pack("{s:O,s:b}", "lines", l->lines, "more", l->more));
    }
    console_release(k);
}

static void look_free(void *work)
{
    struct look *l = work;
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
    if (!console_takes(k, members, ARRAY_LEN(members)) || !console_may(k, "sluice:GetAuditLog")) {
        return;
    }
    struct lane *lane = k->console->lane;
    struct look *l = xcalloc(1, sizeof *l);
    *l = (struct look){.env = lane->env,
                       .call = k,
                       .refused = json_is_true(json_object_get(k->input, "refused")),
                       .most = console_number(k, "lines", LINES_USUAL),
                       .caller = k->caller,
                       .access = access_ref(lane->access),
                       .map = cluster_map_ref(lane->map),
                       .rights = lane_rights(lane),
                       .lines = json_array()};
    Sluice__StreamList list = SLUICE__STREAM_LIST__INIT;
    list.account = k->caller.account;
    l->lists = may(l, FRAME_STREAM_LIST, &list.base);
    snprintf(l->folder, sizeof l->folder, "%s/audit", lane->node->settings.data);
    snprintf(l->text, sizeof l->text, "%s", console_text(k, "text"));
    k->work = l;
    k->end = look_free;
    console_hold(k);
    env_job_submit(lane->env, ENV_QUEUE_BULK, &l->job, look, looked);
}
