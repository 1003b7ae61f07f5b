/* Version 2 has pages, of which a heartbeat changes only its member's. Their sizes are chosen so
 * that all pages of the largest group fit one log entry. */
#include "server/kafka/groups/group_format.h"

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/shares.h"
#include "server/shard/items.h"

enum {
    VERSION_WHOLE = 1,
    VERSION_PAGED = 2,
    HAS_CREATOR = 0x80,       /* a flag in the tenure */
    HAS_STARTS = 0x40,        /* another one, which only release 0.5.0 sets */
    UNPAGED_BYTES_MAX = 4096, /* a smaller group is cheaper as one item */
    PROFILES_PER_PAGE = 4,
    STATES_PER_PAGE = 8,
    TOPIC_PAGE_BYTES_MIN = 1024,
    TOPIC_PAGES_MAX = 128,
    BYTES_PER_PAGE_MIN = 680, /* of a group's size; the members without profiles are the minimum */
    SECTIONS = 4,
    REFERENCE_SIZE = 2,
    OWNED_SIZE = 9,
    START_SIZE = 28
};

_Static_assert(KAFKA_GROUP_MEMBERS_MAX / PROFILES_PER_PAGE +
                       KAFKA_GROUP_MEMBERS_MAX / STATES_PER_PAGE + TOPIC_PAGES_MAX +
                       2 * KAFKA_PIECE_CHUNKS + SECTIONS <=
                   ITEMS_WRITES_MAX,
               "a group is replaced in one log entry");
_Static_assert(KAFKA_GROUP_PARTITIONS_MAX <= UINT16_MAX, "`owned` has 16-bit numbers");

static bool has_pages(const struct kafka_groups *t, size_t bytes)
{
    return t->extended && bytes > UNPAGED_BYTES_MAX;
}

size_t kafka_group_extra_items(const struct kafka_groups *t, size_t bytes)
{
    return has_pages(t, bytes) ? bytes / BYTES_PER_PAGE_MIN + SECTIONS : 0;
}

/* ---- encoding ---- */

static void end_page(const struct kafka_group *g, struct kafka_pieces *p,
                     enum kafka_section section, size_t page, size_t end)
{
    if (has_pages(g->table, g->bytes)) {
        kafka_pieces_cut(p, section, page, end);
    }
}

static void encode_reference(const struct kafka_member *m, struct out_buffer *out)
{
    out_u16(out, m != NULL ? (uint16_t)(m->index + 1) : 0);
}

static void encode_epochs(const struct kafka_member *m, struct out_buffer *out)
{
    out_u32(out, (uint32_t)m->epoch);
    out_u32(out, (uint32_t)m->previous_epoch);
}

static void encode_head(const struct kafka_group *g, int version, struct out_buffer *out)
{
    out_u8(out, (uint8_t)version);
    out_u8(out, g->consumer_protocol);
    out_u8(out, (uint8_t)g->state);
    out_u32(out, (uint32_t)g->generation);
    out_u64(out, g->active_ms);
    kafka_item_write_string(out, g->protocol_type);
    kafka_item_write_string(out, g->protocol);
    if (version == VERSION_PAGED) {
        out_u8(out, (uint8_t)(g->tenure | (g->creator != NULL ? HAS_CREATOR : 0)));
        if (g->creator != NULL) {
            kafka_item_write_string(out, g->creator);
        }
    }
    out_u32(out, (uint32_t)g->members.n);
}

static void encode_profiles(const struct kafka_group *g, int version, struct kafka_pieces *p)
{
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        out_append(&p->bytes, m->stored.data, m->stored.len);
        if (version == VERSION_WHOLE) {
            encode_epochs(m, &p->bytes);
        }
        if ((i + 1) % PROFILES_PER_PAGE == 0 || i + 1 == g->members.n) {
            end_page(g, p, KAFKA_SECTION_PROFILES, i / PROFILES_PER_PAGE, p->bytes.len);
        }
    }
}

static void encode_topic(const struct kafka_group_topic *topic, int version, struct out_buffer *out)
{
    out_bytes(out, topic->id, sizeof topic->id);
    kafka_item_write_string(out, topic->name);
    out_u8(out, topic->subscribed);
    out_u32(out, topic->n_partitions);
    for (uint32_t i = 0; i < topic->n_partitions; i++) {
        const struct kafka_group_partition *p = &topic->partitions[i];
        if (version == VERSION_PAGED) {
            encode_reference(p->target, out);
            continue;
        }
        encode_reference(p->owner, out);
        encode_reference(p->target, out);
        out_u32(out, (uint32_t)p->epoch);
        out_u8(out, p->revoking);
    }
}

static void encode_topics(const struct kafka_group *g, int version, struct kafka_pieces *p)
{
    size_t start = p->bytes.len, page_bytes = TOPIC_PAGE_BYTES_MIN;
    encode_reference(g->leader, &p->bytes);
    out_u32(&p->bytes, (uint32_t)g->topics.n);
    for (size_t i = 0; i < g->topics.n; i++) {
        encode_topic(g->topics.at[i], version, &p->bytes);
    }
    while (p->bytes.len - start > page_bytes * TOPIC_PAGES_MAX) {
        page_bytes *= 2;
    }
    for (size_t page = 0; start + page * page_bytes < p->bytes.len; page++) {
        end_page(g, p, KAFKA_SECTION_TOPICS, page,
                 min_u64(start + (page + 1) * page_bytes, p->bytes.len));
    }
}

/* Writes each owned partition at its owner's position, which advances. `bytes` may be NULL. */
static void place_owned(const struct kafka_group *g, size_t *positions, uint8_t *bytes)
{
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        for (uint32_t k = 0; k < topic->n_partitions; k++) {
            const struct kafka_group_partition *p = &topic->partitions[k];
            if (p->owner == NULL) {
                continue;
            }
            if (bytes != NULL) {
                uint8_t *out = bytes + positions[p->owner->index];
                put_u16(out, (uint16_t)i);
                put_u16(out + 2, (uint16_t)k);
                put_u32(out + 4, (uint32_t)p->epoch);
                out[8] = p->revoking;
            }
            positions[p->owner->index] += OWNED_SIZE;
        }
    }
}

static void encode_states(const struct kafka_group *g, struct kafka_pieces *p)
{
    size_t *positions = xcalloc(g->members.n + 1, sizeof *positions);
    place_owned(g, positions, NULL);
    for (size_t i = 0; i < g->members.n; i++) {
        size_t owned_bytes = positions[i];
        encode_epochs(g->members.at[i], &p->bytes);
        out_u32(&p->bytes, (uint32_t)(owned_bytes / OWNED_SIZE));
        positions[i] = p->bytes.len;
        out_room(&p->bytes, owned_bytes);
        if ((i + 1) % STATES_PER_PAGE == 0 || i + 1 == g->members.n) {
            end_page(g, p, KAFKA_SECTION_STATES, i / STATES_PER_PAGE, p->bytes.len);
        }
    }
    place_owned(g, positions, p->bytes.data);
    free(positions);
}

struct kafka_pieces kafka_group_encode(const struct kafka_group *g)
{
    struct kafka_pieces p = {0};
    int version = g->table->extended ? VERSION_PAGED : VERSION_WHOLE;
    encode_head(g, version, &p.bytes);
    end_page(g, &p, KAFKA_SECTION_HEAD, 0, p.bytes.len);
    encode_profiles(g, version, &p);
    encode_topics(g, version, &p);
    if (version == VERSION_PAGED) {
        encode_states(g, &p);
    }
    kafka_pieces_cut(&p, KAFKA_SECTION_HEAD, 0, p.bytes.len); /* pages have left nothing */
    p.bytes.data = xrealloc(p.bytes.data, p.bytes.cap = p.bytes.len);
    return p;
}

/* ---- decoding ---- */

static struct kafka_member *decode_reference(const struct kafka_group *g, struct cursor *c)
{
    size_t number = cursor_u16(c);
    c->bad |= number > g->members.n;
    return number > 0 && !c->bad ? g->members.at[number - 1] : NULL;
}

static void decode_epochs(struct kafka_member *m, struct cursor *c)
{
    m->epoch = (int32_t)cursor_u32(c);
    m->previous_epoch = (int32_t)cursor_u32(c);
}

static void decode_member(struct kafka_group *g, int version, struct cursor *c)
{
    struct kafka_profile profile;
    kafka_profile_decode(&profile, c);
    bool suits_group = profile.n_protocols > 0 ? !g->consumer_protocol || version == VERSION_PAGED
                                               : g->consumer_protocol;
    c->bad |= profile.n_protocols > KAFKA_GROUP_PROTOCOLS_MAX || !suits_group ||
              g->members.n == KAFKA_GROUP_MEMBERS_MAX;
    if (!c->bad) {
        struct kafka_member *m = kafka_member_set(g, NULL, &profile);
        if (version == VERSION_WHOLE) {
            decode_epochs(m, c);
        }
        kafka_member_renew(g, m);
    }
    kafka_profile_free(&profile);
}

static void decode_topic(struct kafka_group *g, int version, struct cursor *c)
{
    uint8_t id[16];
    cursor_bytes(c, id, sizeof id);
    const char *name = kafka_item_read_string(c);
    bool subscribed = cursor_bool(c);
    size_t n = kafka_item_read_count(c, REFERENCE_SIZE), index = g->topics.n;
    c->bad |= n == 0 || n > KAFKA_GROUP_PARTITIONS_MAX || strlen(name) > NAME_MAX_LEN ||
              index == KAFKA_GROUP_PARTITIONS_MAX;
    if (c->bad) {
        return;
    }
    struct kafka_group_topic *topic = kafka_consumer_add_topic(g, id, name, (uint32_t)n);
    c->bad |= g->topics.n == index || g->topics.at[index] != topic;
    topic->subscribed = subscribed;
    for (size_t i = 0; i < n; i++) {
        struct kafka_group_partition *p = &topic->partitions[i];
        if (version == VERSION_PAGED) {
            p->target = decode_reference(g, c);
            continue;
        }
        p->owner = decode_reference(g, c);
        p->target = decode_reference(g, c);
        p->epoch = (int32_t)cursor_u32(c);
        p->revoking = cursor_bool(c);
        c->bad |= p->owner == NULL && (p->revoking || p->epoch != 0);
    }
}

static void skip_starts(struct cursor *c)
{
    for (size_t n = kafka_item_read_count(c, START_SIZE); n > 0; n--) {
        uint8_t start[START_SIZE];
        cursor_bytes(c, start, sizeof start);
    }
}

static void decode_state(const struct kafka_group *g, struct kafka_member *m, struct cursor *c)
{
    decode_epochs(m, c);
    int64_t previous = -1;
    for (size_t n = kafka_item_read_count(c, OWNED_SIZE); n > 0; n--) {
        uint32_t index = cursor_u16(c), partition = cursor_u16(c);
        const struct kafka_group_topic *topic = index < g->topics.n ? g->topics.at[index] : NULL;
        if (topic == NULL || partition >= topic->n_partitions ||
            topic->partitions[partition].owner != NULL || (index << 16 | partition) <= previous) {
            c->bad = true;
            return;
        }
        previous = index << 16 | partition;
        struct kafka_group_partition *p = &topic->partitions[partition];
        p->owner = m;
        p->epoch = (int32_t)cursor_u32(c);
        p->revoking = cursor_bool(c);
    }
}

static bool group_is_consistent(const struct kafka_group *g)
{
    if (g->generation < 0 || g->state > KAFKA_CLASSIC_STABLE || g->tenure > KAFKA_TENURE_RESUMED) {
        return false;
    }
    if (g->consumer_protocol) {
        return g->state == KAFKA_CLASSIC_EMPTY && (g->members.n > 0 || g->topics.n == 0);
    }
    return g->topics.n == 0 && (g->state == KAFKA_CLASSIC_EMPTY) == (g->members.n == 0) &&
           (g->state <= KAFKA_CLASSIC_PREPARING || g->leader != NULL);
}

/* Returns true if the group has starts. */
static bool decode_tenure(struct kafka_group *g, struct cursor *c)
{
    const uint8_t tenure = cursor_u8(c);
    g->tenure = tenure % HAS_STARTS;
    if (tenure >= HAS_CREATOR) {
        const char *creator = kafka_item_read_string(c);
        c->bad |= creator[0] == '\0' || strlen(creator) >= TENANT_USER_SIZE;
        if (!c->bad) {
            kafka_group_set_creator(g, creator);
        }
    }
    return (tenure & HAS_STARTS) != 0;
}

bool kafka_group_decode(struct kafka_group *g, struct kafka_bytes bytes)
{
    struct cursor *c = &(struct cursor){.p = bytes.data, .left = bytes.len};
    int version = cursor_u8(c);
    c->bad |= version != VERSION_WHOLE && version != VERSION_PAGED;
    g->consumer_protocol = cursor_bool(c);
    g->state = cursor_u8(c);
    g->generation = (int32_t)cursor_u32(c);
    uint64_t active_ms = cursor_u64(c);
    kafka_group_set_string(g, &g->protocol_type, kafka_item_read_string(c));
    kafka_group_set_string(g, &g->protocol, kafka_item_read_string(c));
    bool has_starts = false;
    if (version == VERSION_PAGED) {
        kafka_groups_extend(g->table); /* the coordinator's map may be outdated */
        has_starts = decode_tenure(g, c);
    }
    for (uint32_t n = cursor_u32(c); n > 0 && !c->bad; n--) {
        decode_member(g, version, c);
    }
    g->leader = decode_reference(g, c);
    for (uint32_t n = cursor_u32(c); n > 0 && !c->bad; n--) {
        decode_topic(g, version, c);
    }
    if (has_starts) {
        skip_starts(c);
    }
    for (size_t i = 0; version == VERSION_PAGED && i < g->members.n && !c->bad; i++) {
        decode_state(g, g->members.at[i], c);
    }
    g->active_ms = active_ms;
    return !c->bad && c->left == 0 && group_is_consistent(g);
}
