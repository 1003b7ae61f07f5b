/* restore_copy.c: see restore_copy.h. */
#include "client/cli/backup/restore_copy.h"

#include <inttypes.h>
#include <string.h>

#include "proto/utf8.h"
#include "proto/util/err.h"

enum { POLL_MS = 200, CHECK_MS = 2000, PRINT_MS = 10000, STALL_MS = 120000 };

struct copy_progress {
    char *name;
    char id[33]; /* "" until the stream was described */
    uint64_t bytes, advanced_ms, printed_ms;
    uint32_t shards_left;
    char error[ERR_MAX]; /* that a node reports now */
};

/* Returns 0 once the copy is complete, SLUICE_E_NOT_READY until then, or an error. */
static int query_status(struct cli *c, struct copy_progress *p, char err[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = p->name;
    Sluice__StreamReply *r;
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &r, err, ERR_MAX);
    if (code != SLUICE_E_OK) {
        return code;
    }
    const Sluice__StreamInfo *s = r->stream;
    char id[33] = "";
    if (s != NULL) {
        cli_hex(&s->id, id);
    }
    if (s == NULL || s->status == SLUICE__STREAM_INFO__STATUS__DELETING ||
        (p->id[0] != '\0' && strcmp(id, p->id) != 0)) {
        code = SLUICE_E_NOT_FOUND;
    } else if (s->status == SLUICE__STREAM_INFO__STATUS__CREATING) {
        code = SLUICE_E_NOT_READY;
    }
    memcpy(p->id, id, sizeof id);
    cli_free(r);
    return code;
}

static void note_error(struct copy_progress *p, const Sluice__StoreReply *r)
{
    char text[ERR_MAX] = "";
    for (size_t i = 0; text[0] == '\0' && i < r->n_nodes; i++) {
        if (r->nodes[i]->error[0] != '\0') {
            err_set(text, "node %" PRIu32 ": %s", r->nodes[i]->id, r->nodes[i]->error);
            utf8_tame(text, strlen(text), "");
        }
    }
    if (text[0] != '\0' && strcmp(text, p->error) != 0) {
        fprintf(stderr, "%s\n", text);
    }
    memcpy(p->error, text, sizeof text);
}

/* A caller who may not describe the store sees no progress. */
static void report_progress(struct cli *c, struct copy_progress *p, uint64_t now_ms)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.stream = p->name;
    Sluice__StoreReply *r;
    if (cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &r, NULL, 0) != SLUICE_E_OK) {
        return;
    }
    if (r->backup != NULL && r->n_streams == 1) {
        if (r->streams[0]->stored_bytes > p->bytes ||
            r->backup->restoring_shards < p->shards_left) {
            p->advanced_ms = now_ms;
        }
        p->bytes = max_u64(p->bytes, r->streams[0]->stored_bytes);
        p->shards_left = r->backup->restoring_shards;
        if (p->printed_ms == 0 || now_ms >= p->printed_ms + PRINT_MS) {
            char size[32];
            fprintf(stderr, "copied %s; shards left: %" PRIu32 "%s\n",
                    cli_bytes((double)p->bytes, size), p->shards_left,
                    p->printed_ms == 0 ? " (to cancel the copy, delete it)" : "");
            p->printed_ms = now_ms;
        }
    }
    note_error(p, r);
    cli_free(r);
}

int restore_await_copy(struct cli *c, const char *name)
{
    struct copy_progress p = {.name = (char *)(uintptr_t)name};
    for (uint64_t now_ms = POLL_MS;; now_ms += POLL_MS) {
        char err[ERR_MAX] = "";
        int code = query_status(c, &p, err);
        if (code == SLUICE_E_OK) {
            return CLI_DONE;
        }
        if (code == SLUICE_E_NOT_FOUND) {
            return cli_error("the copy was cancelled, because stream %s was deleted", name);
        }
        if (code != SLUICE_E_NOT_READY) {
            cli_error("cannot follow the copy: %s. It continues until stream %s is active",
                      err[0] != '\0' ? err : sluice_error_text(code), name);
            return CLI_UNKNOWN;
        }
        if (now_ms % CHECK_MS == 0) {
            report_progress(c, &p, now_ms);
        }
        if (p.error[0] != '\0' && now_ms >= p.advanced_ms + STALL_MS) {
            return cli_error("the copy has made no progress for two minutes. The cluster keeps "
                             "trying until you delete stream %s",
                             name);
        }
        cli_sleep(c, POLL_MS);
    }
}
