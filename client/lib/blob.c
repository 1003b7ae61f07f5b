/* Blobs: bytes that several writes may share, counted by references (delegated.h). A client runs on one loop, so the count needs no lock. */
#include <stdlib.h>

#include "client/lib/client_impl.h"

struct blob *blob_new(void *data, size_t len)
{
    struct blob *b = xmalloc(sizeof *b);
    *b = (struct blob){.refs = 1, .len = len, .data = data};
    return b;
}

struct blob *blob_ref(struct blob *b)
{
    if (b != NULL) {
        b->refs++;
    }
    return b;
}

void blob_release(struct blob *b)
{
    if (b != NULL && --b->refs == 0) {
        free(b->data);
        free(b);
    }
}
