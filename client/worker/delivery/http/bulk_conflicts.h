/* bulk_conflicts.h: compares documents that a data stream has refused, because their ids exist,
 * with the documents that it has. Only an equal one is a duplicate. */
#ifndef SLUICE_DELIVERY_BULK_CONFLICTS_H
#define SLUICE_DELIVERY_BULK_CONFLICTS_H

#include "client/remote/http.h"
#include "client/worker/delivery/records/document.h"

/* Zero it before the first use. */
struct bulk_conflicts {
    struct strbuf request;
    json_t *response;
    size_t next;
    char error[ERR_MAX]; /* why the stored documents are unknown */
};

/* `index` is the backing index that has reported the conflict. */
void bulk_conflicts_add(struct bulk_conflicts *c, const char *index, const struct strbuf *id);
/* Reads the stored documents of all conflicts, if there are any. Blocks. */
void bulk_conflicts_fetch(struct bulk_conflicts *c, struct remote *remote,
                          const atomic_bool *cancel);

enum bulk_comparison { BULK_EQUAL, BULK_DIFFERENT, BULK_UNKNOWN /* c->error has the reason */ };
/* Compares the document of the next conflict, in the order in which they were added. */
enum bulk_comparison bulk_conflicts_compare(struct bulk_conflicts *c, struct json_slice document);
/* Frees the contents, and makes `c` ready for the next request. */
void bulk_conflicts_clear(struct bulk_conflicts *c);

#endif
