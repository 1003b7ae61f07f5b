/* rabbitmq.c: load generator for RabbitMQ streams, using their binary protocol.
 *
 * One connection to each leader node carries the publishers of all its streams. A frame holds a
 * batch of records, and a separate thread receives the confirms. */
#include "load.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    DECLARE_PUBLISHER = 1,
    PUBLISH = 2,
    PUBLISH_CONFIRM = 3,
    PUBLISH_ERROR = 4,
    SUBSCRIBE = 7,
    DELIVER = 8,
    CREDIT = 9,
    CREATE = 13,
    DELETE = 14,
    METADATA = 15,
    PEER_PROPERTIES = 17,
    SASL_HANDSHAKE = 18,
    SASL_AUTHENTICATE = 19,
    TUNE = 20,
    OPEN = 21,
    RESPONSE = 0x8000,
    OK = 1,
    BATCH_BYTES = 128 * 1024, /* target frame size; the protocol limit is 1 MiB */
    CHUNK_HEADER = 48,
    CREDITS = 16, /* chunks that the server may send ahead */
};

struct rabbitmq_connection {
    struct load *load;
    int fd;
    uint8_t *in;
    size_t capacity, from, till; /* size of `in`, and the range of unparsed bytes in it */
    unsigned streams[LOAD_STREAMS_MAX], count;
};

static uint8_t *put_16(uint8_t *at, unsigned v)
{
    at[0] = (uint8_t)(v >> 8);
    at[1] = (uint8_t)v;
    return at + 2;
}
static uint8_t *put_32(uint8_t *at, uint32_t v)
{
    return put_16(put_16(at, v >> 16), v & 0xffff);
}
static uint8_t *put_64(uint8_t *at, uint64_t v)
{
    return put_32(put_32(at, (uint32_t)(v >> 32)), (uint32_t)v);
}
static uint8_t *put_string(uint8_t *at, const char *text)
{
    size_t n = strlen(text);
    at = put_16(at, (unsigned)n);
    memcpy(at, text, n);
    return at + n;
}
static unsigned get_16(const uint8_t *at)
{
    return (unsigned)at[0] << 8 | at[1];
}
static uint32_t get_32(const uint8_t *at)
{
    return (uint32_t)get_16(at) << 16 | get_16(at + 2);
}

/* Starts a frame: leaves space for the length, then writes the command and the version. Returns the
 * position of the body. */
static uint8_t *begin_frame(uint8_t *frame, unsigned what)
{
    return put_16(put_16(frame + 4, what), 1);
}

static void send_frame(struct rabbitmq_connection *c, uint8_t *frame, const uint8_t *end)
{
    put_32(frame, (uint32_t)(end - frame - 4));
    while (frame < end) {
        ssize_t n = write(c->fd, frame, (size_t)(end - frame));
        if (n < 0 && errno != EINTR) {
            load_fail("write: %s", strerror(errno));
        }
        frame += n > 0 ? n : 0;
    }
}

/* Receives the next frame and returns it without its length prefix; valid until the next call. */
static const uint8_t *receive(struct rabbitmq_connection *c)
{
    for (;;) {
        size_t have = c->till - c->from;
        size_t need = have < 4 ? 4 : 4 + (size_t)get_32(c->in + c->from);
        if (have >= 4 && have >= need) {
            const uint8_t *frame = c->in + c->from + 4;
            c->from += need;
            return frame;
        }
        memmove(c->in, c->in + c->from, have);
        c->from = 0;
        c->till = have;
        if (need > c->capacity) {
            c->capacity = need * 2;
            c->in = realloc(c->in, c->capacity);
            if (!c->in) {
                load_fail("no memory for a frame of %zu bytes", need);
            }
        }
        ssize_t n = read(c->fd, c->in + have, c->capacity - have);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            load_fail("the connection ended");
        }
        c->till += n > 0 ? (size_t)n : 0;
    }
}

static const uint8_t *receive_kind(struct rabbitmq_connection *c, unsigned what)
{
    const uint8_t *frame;
    do {
        frame = receive(c);
    } while (get_16(frame) != what);
    return frame;
}

/* Starts a request frame, with correlation id 0. Returns the position of the body. */
static uint8_t *begin_request(uint8_t *frame, unsigned what)
{
    return put_32(begin_frame(frame, what), 0);
}

static void request(struct rabbitmq_connection *c, uint8_t *frame, const uint8_t *end)
{
    unsigned what = get_16(frame + 4);
    send_frame(c, frame, end);
    unsigned code = get_16(receive_kind(c, what | RESPONSE) + 8);
    if (code != OK) {
        load_fail("rabbitmq: request %u: code %u", what, code);
    }
}

static struct rabbitmq_connection *dial(struct load *l, int port)
{
    struct rabbitmq_connection *c = calloc(1, sizeof *c);
    if (!c) {
        load_fail("no memory");
    }
    c->load = l;
    c->capacity = 1 << 20;
    c->in = malloc(c->capacity);
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    if (!c->in || c->fd < 0 || connect(c->fd, (struct sockaddr *)&to, sizeof to)) {
        load_fail("port %d: %s", port, strerror(errno));
    }
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    uint8_t f[256];
    request(c, f, put_32(begin_request(f, PEER_PROPERTIES), 0));
    request(c, f, begin_request(f, SASL_HANDSHAKE));
    uint8_t *end = put_32(put_string(begin_request(f, SASL_AUTHENTICATE), "PLAIN"), 12);
    memcpy(end, "\0guest\0guest", 12);
    request(c, f, end + 12);
    uint32_t frame_max = get_32(receive_kind(c, TUNE) + 4);
    /* no heartbeats */
    send_frame(c, f, put_32(put_32(begin_frame(f, TUNE | RESPONSE), frame_max), 0));
    request(c, f, put_string(begin_request(f, OPEN), "/"));
    return c;
}

static void create(struct rabbitmq_connection *c, const char *stream)
{
    uint8_t f[512];
    uint8_t *end = put_32(put_string(begin_request(f, CREATE), stream), 2);
    end = put_string(put_string(end, "initial-cluster-size"), "3");
    end = put_string(put_string(end, "queue-leader-locator"), "least-leaders");
    request(c, f, end);
}

/* Returns the port of the stream's leader, or 0 until the stream has all its replicas. */
static int leader_port(struct rabbitmq_connection *c, const char *stream)
{
    uint8_t f[256];
    send_frame(c, f, put_string(put_32(begin_request(f, METADATA), 1), stream));
    const uint8_t *at = receive_kind(c, METADATA | RESPONSE) + 8;
    uint32_t nodes = get_32(at);
    at += 4;
    unsigned references[LOAD_NODES];
    int ports[LOAD_NODES];
    if (nodes > LOAD_NODES) {
        load_fail("rabbitmq: %u nodes", nodes);
    }
    for (uint32_t i = 0; i < nodes; i++) {
        references[i] = get_16(at);
        at += 4 + get_16(at + 2);
        ports[i] = (int)get_32(at);
        at += 4;
    }
    at += 4 + 2 + get_16(at + 4); /* skip the stream count (1) and the stream's name */
    if (get_16(at) != OK || get_32(at + 4) < LOAD_NODES - 1) {
        return 0;
    }
    for (uint32_t i = 0; i < nodes; i++) {
        if (references[i] == get_16(at + 2)) {
            return ports[i];
        }
    }
    return 0;
}

static int await_leader_port(struct rabbitmq_connection *c, const char *stream)
{
    for (int i = 0; i < 100; i++) {
        int port = leader_port(c, stream);
        if (port) {
            return port;
        }
        usleep(100 * 1000);
    }
    load_fail("rabbitmq: stream '%s' has no leader with two replicas", stream);
}

static void *receive_confirms(void *arg)
{
    struct rabbitmq_connection *c = arg;
    for (;;) {
        const uint8_t *frame = receive(c);
        if (get_16(frame) == PUBLISH_ERROR) {
            load_fail("rabbitmq: a record was refused");
        }
        if (get_16(frame) == PUBLISH_CONFIRM) {
            load_end(c->load, get_32(frame + 5));
        }
    }
    return NULL;
}

static void *publish(void *arg)
{
    struct rabbitmq_connection *c = arg;
    struct load *l = c->load;
    uint8_t f[256];
    for (unsigned i = 0; i < c->count; i++) {
        uint8_t *end = begin_request(f, DECLARE_PUBLISHER);
        *end++ = (uint8_t)i;
        end = put_string(end, ""); /* an unnamed publisher has no deduplication */
        request(c, f, put_string(end, load_stream(l, c->streams[i]).text));
    }
    pthread_t thread;
    if (pthread_create(&thread, NULL, receive_confirms, c)) {
        load_fail("cannot start a thread");
    }
    pthread_detach(thread);

    uint32_t batch = (uint32_t)(BATCH_BYTES / (12 + l->size)) + 1;
    uint8_t *frame = malloc(13 + batch * (12 + l->size));
    if (!frame) {
        load_fail("no memory");
    }
    uint64_t id = 0;
    for (unsigned turn = 0; load_begin(l, batch); turn++) {
        uint8_t *end = begin_frame(frame, PUBLISH);
        *end++ = (uint8_t)(turn % c->count);
        end = put_32(end, batch);
        for (uint32_t i = 0; i < batch; i++) {
            end = put_32(put_64(end, id++), (uint32_t)l->size);
            memcpy(end, l->data, l->size);
            end += l->size;
        }
        send_frame(c, frame, end);
    }
    free(frame);
    return NULL;
}

static void *receive_deliveries(void *arg)
{
    struct rabbitmq_connection *c = arg;
    for (;;) {
        const uint8_t *frame = receive(c);
        if (get_16(frame) != DELIVER) {
            continue;
        }
        uint8_t f[16];
        uint8_t *end = begin_frame(f, CREDIT);
        *end++ = 0;
        send_frame(c, f, put_16(end, 1));
        const uint8_t *chunk = frame + 5, *record = chunk + CHUNK_HEADER;
        unsigned records = get_16(chunk + 2);
        for (unsigned i = 0; i < records; i++) {
            if (get_32(record) != c->load->size) {
                load_fail("rabbitmq: a record of %u bytes", get_32(record));
            }
            record += 4 + c->load->size;
        }
        load_end(c->load, records);
    }
    return NULL;
}

static void subscribe(void *arg)
{
    struct rabbitmq_connection *c = arg;
    uint8_t f[256];
    uint8_t *end = begin_request(f, SUBSCRIBE);
    *end++ = 0;
    end = put_string(end, load_stream(c->load, 0).text);
    request(c, f, put_16(put_16(end, 1), CREDITS)); /* offset type 1: start at the first record */
    pthread_t thread;
    if (pthread_create(&thread, NULL, receive_deliveries, c)) {
        load_fail("cannot start a thread");
    }
    pthread_detach(thread);
}

static void put(struct load *l, struct rabbitmq_connection *any)
{
    void *publishers[LOAD_NODES];
    int ports[LOAD_NODES];
    unsigned count = 0;
    for (unsigned i = 0; i < l->streams; i++) {
        int port = await_leader_port(any, load_stream(l, i).text);
        unsigned at = 0;
        while (at < count && ports[at] != port) {
            at++;
        }
        if (at == count) {
            ports[count] = port;
            publishers[count++] = dial(l, port);
        }
        struct rabbitmq_connection *c = publishers[at];
        c->streams[c->count++] = i;
    }
    load_put(l, publish, publishers, count);
}

int main(int argc, char **argv)
{
    static struct load l;
    load_init(&l, argc, argv);
    struct rabbitmq_connection *c = dial(&l, l.ports[0]);
    if (!strcmp(l.verb, "create")) {
        for (unsigned i = 0; i < l.streams; i++) {
            create(c, load_stream(&l, i).text);
        }
    } else if (!strcmp(l.verb, "put")) {
        put(&l, c);
    } else if (!strcmp(l.verb, "read")) {
        load_read(&l, subscribe, dial(&l, await_leader_port(c, load_stream(&l, 0).text)));
    } else if (!strcmp(l.verb, "delete")) {
        for (unsigned i = 0; i < l.streams; i++) {
            uint8_t f[256];
            request(c, f, put_string(begin_request(f, DELETE), load_stream(&l, i).text));
        }
    } else {
        load_fail("create, delete, put or read?");
    }
    return 0;
}
