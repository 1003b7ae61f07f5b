/* Builds "does not exist" messages that name the missing object and suggest the closest existing
 * name. */
#include "client/cli/cli.h"
#include "proto/util/spelling.h"
#include "proto/job.h"

enum { NAME_MAX_BYTES = 249, PAGES_MAX = 10, PAGE = 1000, LIST_TIMEOUT_MS = 3000 };

void cli_nearest_offer(struct cli_nearest *n, const char *name)
{
    unsigned d = spelling_distance(n->wanted, name),
             max_distance = (unsigned)(strlen(n->wanted) + 2) / 3;
    n->there = n->there || strcmp(n->wanted, name) == 0;
    if (d <= max_distance && (n->name[0] == '\0' || d < n->distance)) {
        n->distance = d;
        snprintf(n->name, sizeof n->name, "%s", name);
    }
}

/* Passes every stream name to cli_nearest_offer(). Returns false if the list is unavailable or
 * incomplete. */
static bool offer_streams(struct cli *c, struct cli_nearest *n)
{
    char after[NAME_MAX_BYTES + 1] = "";
    bool more = true;
    for (unsigned page = 0; more && page < PAGES_MAX; page++) {
        Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
        Sluice__StreamListReply *reply;
        m.after = after;
        m.limit = PAGE;
        if (cli_ask(c, FRAME_STREAM_LIST, &m.base,
                    &(struct sluice_call_options){.timeout_ms = LIST_TIMEOUT_MS}, &reply, NULL,
                    0) != 0) {
            return false;
        }
        for (size_t i = 0; i < reply->n_streams; i++) {
            cli_nearest_offer(n, reply->streams[i]->name);
            snprintf(after, sizeof after, "%s", reply->streams[i]->name);
        }
        more = reply->more && reply->n_streams > 0;
        cli_free(reply);
    }
    return !more;
}

const char *cli_missing(struct cli *c, const char *message, char text[CLI_MISSING_MAX])
{
    const struct cli_command *k = c->command;
    bool has_message =
        message[0] != '\0' && strcmp(message, sluice_error_text(SLUICE_E_NOT_FOUND)) != 0;
    bool is_stream = strncmp(k->words + (k->words[0] == '['), "STREAM", 6) == 0 ||
                     strcmp(k->noun, "stream") == 0;
    struct cli_nearest near = {.wanted = c->words[0]};
    const char *job_name;
    snprintf(text, CLI_MISSING_MAX, "%s",
             has_message ? message : sluice_error_text(SLUICE_E_NOT_FOUND));
    if (strcmp(k->noun, "node") == 0 && c->n_words > 0) {
        snprintf(text, CLI_MISSING_MAX, "the cluster has no node %s; see 'sluice node list'",
                 c->words[0]);
    } else if (strcmp(k->noun, "app") == 0 && c->n_words > 0) {
        snprintf(text, CLI_MISSING_MAX, "application '%s' does not exist; see 'sluice app list'",
                 c->words[0]);
    } else if (strcmp(k->noun, "logs") == 0 && c->n_words > 0) {
        snprintf(text, CLI_MISSING_MAX, "log group '%s' does not exist; see 'sluice logs list'",
                 c->words[0]);
    } else if (strcmp(k->noun, "usage") == 0 && c->n_words > 0 &&
               job_split(c->words[0], &job_name) != SLUICE__JOB_KIND__JOB_NONE) {
        snprintf(text, CLI_MISSING_MAX, "no usage is recorded for '%s'; see 'sluice usage'",
                 c->words[0]);
    } else if (is_stream && c->n_words > 0) {
        bool listed = c->client != NULL && offer_streams(c, &near),
             shard = strcmp(k->noun, "shard") == 0 && c->n_words > 1;
        if (listed && !near.there && near.name[0] != '\0') {
            snprintf(text, CLI_MISSING_MAX, "stream '%s' does not exist; did you mean '%s'?",
                     c->words[0], near.name);
        } else if (listed && !near.there) {
            snprintf(text, CLI_MISSING_MAX, "stream '%s' does not exist; see 'sluice stream list'",
                     c->words[0]);
        } else if (!has_message && shard) {
            snprintf(text, CLI_MISSING_MAX,
                     "stream '%s' has no shard %s; see 'sluice shard list %s'", c->words[0],
                     c->words[1], c->words[0]);
        } else if (!has_message) {
            snprintf(text, CLI_MISSING_MAX, "stream '%s' does not exist", c->words[0]);
        }
    }
    return text;
}
