/* bulk_writer.h: writes a batch to OpenSearch or Elasticsearch with _bulk requests.
 *
 * A document is created with the id "STREAM:SEQUENCE NUMBER", so a retried record conflicts with
 * its own document, which counts as success. With an id path, a field is the id and the last
 * document with an id wins. A data stream only appends, so there the first one stays, and a later
 * one that differs is refused (bulk_conflicts.h). With the partition key as the id, the last record
 * wins too, and an empty one deletes the document.
 * A change event that lacks unchanged values updates its document instead of replacing it.
 *
 * The server has no transactions. If only some of a record's documents fail, the record fails as a
 * whole, and its error line lists them. */
#ifndef SLUICE_DELIVERY_BULK_WRITER_H
#define SLUICE_DELIVERY_BULK_WRITER_H

#include "client/remote/http.h"
#include "client/worker/delivery/sink.h"

enum { BULK_INDEX_MAX = 240 }; /* an index name may have 255 bytes, including the date suffix */
enum { BULK_NAME_SIZE = 256 };

struct bulk_target {
    struct job *job;
    struct remote *remote;
    /* index name without the date; path of the id field, or "" to generate ids */
    char *index, *id_path;
    bool key_as_id;
    Sluice__DeliveryIndex__Rotation rotation;
    /* For index_probe.h. `destination` is as in struct receipt. */
    bool detects_losses;
    uint32_t destination;
    atomic_bool probes_are_denied;
};

/* Writes the batch and sets the outcome of each record. Copies to `written` the index of the last
 * operation that the server has numbered, if any. Thread-safe. */
void bulk_write(const struct bulk_target *target, struct sink_batch *b,
                char written[BULK_NAME_SIZE]);
/* Sends one _bulk request, like remote_call(). */
int bulk_send(const struct bulk_target *target, const struct strbuf *body,
              const atomic_bool *cancel, struct remote_response *a);

#endif
