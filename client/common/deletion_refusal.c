/* Decides from the findings of stream_readers.c whether a deletion needs force. */
#include "client/common/stream_readers.h"

enum { SHOWN_MAX = 5 };

void readers_list_append(const struct reader_list *list, struct strbuf *out)
{
    for (unsigned i = 0; i < list->n && i < SHOWN_MAX; i++) {
        strbuf_printf(out, "%s%s", i > 0 ? ", " : "", list->text[i]);
    }
    if (list->n > SHOWN_MAX) {
        strbuf_printf(out, " and %u more", list->n - SHOWN_MAX);
    }
}

bool readers_prevent_deletion(const struct stream_readers *found, const char *noun,
                              const char *name, struct strbuf *out)
{
    size_t start = out->len;
    if (found->protected_table != NULL) {
        strbuf_printf(out,
                      "%s '%s' has the table %s with deletion protection: disable that first, with "
                      "DynamoDB's UpdateTable",
                      noun, name, found->protected_table);
    } else if (found->instances > 0) {
        strbuf_printf(out, "%s '%s' has %u live consumer instance%s: stop them first", noun, name,
                      found->instances, found->instances == 1 ? "" : "s");
    } else if (found->active.n > 0) {
        strbuf_printf(out, "%s '%s' is read by ", noun, name);
        readers_list_append(&found->active, out);
        strbuf_puts(out, ": delete these readers first");
    } else if (found->stopped_with_copy > 0) {
        strbuf_printf(out,
                      "%s '%s' was not deleted: %u of its shards %s no leader, and the remaining "
                      "replicas may have records that no backup has. Start the nodes that are "
                      "down. If they are permanently lost, run 'sluice cluster recover'",
                      noun, name, found->stopped, found->stopped == 1 ? "has" : "have");
    } else if (found->unknown[0] != '\0') {
        strbuf_printf(out, "%s '%s' was not deleted: %s. %s", noun, name, found->unknown,
                      found->lacks_permission ? "Get that permission" : "Try again");
    }
    return out->len > start;
}
