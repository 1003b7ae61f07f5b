/* links_chunks.c: reassembles records that arrive in chunks.
 *
 * Several lanes of a peer can send to this lane, and each interleaves the chunks of one ordinary
 * and one large record. So there is a partial record for each sending lane and channel. */
#include "raft/links_impl.h"

#include <stdlib.h>

struct links_partial {
    struct links_partial *next;
    uint32_t lane;
    uint64_t channel, id;
    uint32_t len, received;
    uint8_t *bytes; /* NULL between records */
};

static struct links_partial *find_or_add_partial(struct links_peer *p, uint32_t lane,
                                                 uint64_t channel)
{
    struct links_partial *r = p->partials;
    while (r != NULL && (r->lane != lane || r->channel != channel)) {
        r = r->next;
    }
    if (r == NULL) {
        r = xmalloc(sizeof *r);
        *r = (struct links_partial){.next = p->partials, .lane = lane, .channel = channel};
        p->partials = r;
    }
    return r;
}

static bool chunk_is_valid(const struct link_message *m)
{
    uint64_t limit = m->d == LINK_CHANNEL_LARGE ? LINK_LARGE_RECORD_MAX : LINK_RECORD_MAX;
    return m->d < LINK_CHANNELS && m->c >= LINK_HEADER_SIZE && m->c <= limit && m->b <= m->c &&
           m->payload_len <= m->c - m->b;
}

int links_add_chunk(struct links_peer *p, uint32_t lane, const struct link_message *m,
                    void **record)
{
    *record = NULL;
    if (!chunk_is_valid(m)) {
        return SLUICE_E_PROTOCOL;
    }
    struct links_partial *r = find_or_add_partial(p, lane, m->d);
    if (m->b == 0) {
        free(r->bytes);
        r->bytes = malloc(m->c);
        if (r->bytes == NULL) {
            return SLUICE_E_MEMORY;
        }
        r->id = m->a;
        r->len = (uint32_t)m->c;
        r->received = 0;
    }
    if (r->bytes == NULL || r->id != m->a || r->len != m->c || r->received != m->b) {
        free(r->bytes); /* the earlier chunks were lost with a connection */
        r->bytes = NULL;
        return 0;
    }
    if (m->c >= LINKS_LARGE_MIN) {
        p->large_received_ms = env_now_ms(p->links->o.env);
    }
    memcpy(r->bytes + m->b, m->payload, m->payload_len);
    r->received += m->payload_len;
    if (r->received == r->len) {
        *record = r->bytes;
        r->bytes = NULL;
    }
    return 0;
}

void links_drop_partials(struct links_peer *p)
{
    while (p->partials != NULL) {
        struct links_partial *r = p->partials;
        p->partials = r->next;
        free(r->bytes);
        free(r);
    }
}
