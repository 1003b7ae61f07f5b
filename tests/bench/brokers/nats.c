/* nats.c: load generator for NATS JetStream, using its C client.
 *
 * One connection to each stream leader publishes asynchronously; acknowledgements arrive in one
 * inbox. Records have no message id, so there is no deduplication. */
#include "load.h"

#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    BATCH_RECORDS = 64, /* records reserved in the window at once */
    WAIT_MS = 30000,
};

struct publisher {
    struct load *load;
    natsConnection *connection;
    struct load_name streams[LOAD_STREAMS_MAX];
    unsigned count;
};

static void must(natsStatus status, const char *what)
{
    if (status != NATS_OK) {
        load_fail("nats: %s: %s", what, nats_GetLastError(NULL));
    }
}

static natsConnection *dial(int port)
{
    natsOptions *options;
    natsConnection *connection;
    char url[64];
    snprintf(url, sizeof url, "nats://127.0.0.1:%d", port);
    must(natsOptions_Create(&options), "options");
    must(natsOptions_SetURL(options, url), "URL");
    must(natsOptions_SetIOBufSize(options, 256 * 1024), "buffer");
    must(natsOptions_SetMaxPendingMsgs(options, 1000000), "pending");
    must(natsConnection_Connect(&connection, options), "connect");
    natsOptions_Destroy(options);
    return connection;
}

static jsCtx *jetstream(natsConnection *connection)
{
    jsOptions options;
    jsOptions_Init(&options);
    options.Wait = WAIT_MS;
    jsCtx *js;
    must(natsConnection_JetStream(&js, connection, &options), "JetStream");
    return js;
}

static void create(jsCtx *js, const char *stream)
{
    jsStreamConfig config;
    jsStreamConfig_Init(&config);
    config.Name = stream;
    config.Subjects = &stream;
    config.SubjectsLen = 1;
    config.Storage = js_FileStorage;
    config.Replicas = LOAD_NODES;
    must(js_AddStream(NULL, js, &config, NULL, NULL), "create a stream");
}

/* Waits until the stream has a leader and two current followers. Returns the leader's zero-based
 * index (nodes are named 1, 2, 3). */
static int await_leader(jsCtx *js, const char *stream)
{
    for (int i = 0; i < 100; i++) {
        jsStreamInfo *info;
        must(js_GetStreamInfo(&info, js, stream, NULL, NULL), "ask for a stream");
        const jsClusterInfo *cluster = info->Cluster;
        int leader = cluster && cluster->Leader ? cluster->Leader[0] - '1' : -1;
        int following = 0;
        for (int r = 0; leader >= 0 && r < cluster->ReplicasLen; r++) {
            following += cluster->Replicas[r]->Current;
        }
        jsStreamInfo_Destroy(info);
        if (leader >= 0 && leader < LOAD_NODES && following == LOAD_NODES - 1) {
            return leader;
        }
        usleep(100 * 1000);
    }
    load_fail("nats: stream '%s' has no leader with two replicas", stream);
}

static void acknowledged(natsConnection *c, natsSubscription *s, natsMsg *message, void *arg)
{
    (void)c;
    (void)s;
    const char *text = natsMsg_GetData(message);
    if (natsMsg_GetDataLength(message) <= 0 || strstr(text, "\"error\"")) {
        load_fail("nats: a record was refused: %s",
                  text && *text ? text : "nobody leads the stream");
    }
    natsMsg_Destroy(message);
    load_end(arg, 1);
}

static void *publish(void *arg)
{
    struct publisher *p = arg;
    char inbox[64];
    snprintf(inbox, sizeof inbox, "_INBOX.%d.%p", (int)getpid(), arg);
    natsSubscription *acks;
    must(natsConnection_Subscribe(&acks, p->connection, inbox, acknowledged, p->load), "subscribe");
    must(natsSubscription_SetPendingLimits(acks, -1, -1), "limits");
    for (unsigned turn = 0; load_begin(p->load, BATCH_RECORDS); turn++) {
        const char *stream = p->streams[turn % p->count].text;
        for (int i = 0; i < BATCH_RECORDS; i++) {
            must(natsConnection_PublishRequest(p->connection, stream, inbox, p->load->data,
                                               (int)p->load->size),
                 "put");
        }
    }
    must(natsConnection_Flush(p->connection), "flush");
    return NULL;
}

static void put(struct load *l, jsCtx *js)
{
    struct publisher *of[LOAD_NODES] = {NULL};
    for (unsigned i = 0; i < l->streams; i++) {
        struct load_name stream = load_stream(l, i);
        int leader = await_leader(js, stream.text);
        struct publisher *p = of[leader];
        if (!p) {
            p = of[leader] = calloc(1, sizeof *p);
            if (!p) {
                load_fail("no memory");
            }
            p->load = l;
            p->connection = dial(l->ports[leader]);
        }
        p->streams[p->count++] = stream;
    }
    void *publishers[LOAD_NODES];
    unsigned count = 0;
    for (int i = 0; i < LOAD_NODES; i++) {
        if (of[i]) {
            publishers[count++] = of[i];
        }
    }
    load_put(l, publish, publishers, count);
}

static void delivered(natsConnection *c, natsSubscription *s, natsMsg *message, void *arg)
{
    (void)c;
    (void)s;
    struct load *l = arg;
    if ((size_t)natsMsg_GetDataLength(message) != l->size) {
        load_fail("nats: a record of %d bytes", natsMsg_GetDataLength(message));
    }
    natsMsg_Destroy(message);
    load_end(l, 1);
}

static void subscribe(void *arg)
{
    struct load *l = arg;
    struct load_name stream = load_stream(l, 0);
    jsCtx *any = jetstream(dial(l->ports[0]));
    jsCtx *js = jetstream(dial(l->ports[await_leader(any, stream.text)]));
    jsSubOptions options;
    jsSubOptions_Init(&options);
    options.Stream = stream.text;
    options.Ordered = true;
    options.Config.DeliverPolicy = js_DeliverAll;
    natsSubscription *records;
    must(js_Subscribe(&records, js, stream.text, delivered, l, NULL, &options, NULL), "subscribe");
    must(natsSubscription_SetPendingLimits(records, -1, -1), "limits");
}

int main(int argc, char **argv)
{
    static struct load l;
    load_init(&l, argc, argv);
    jsCtx *js = jetstream(dial(l.ports[0]));
    if (!strcmp(l.verb, "create")) {
        for (unsigned i = 0; i < l.streams; i++) {
            create(js, load_stream(&l, i).text);
        }
    } else if (!strcmp(l.verb, "put")) {
        put(&l, js);
    } else if (!strcmp(l.verb, "read")) {
        load_read(&l, subscribe, &l);
    } else if (!strcmp(l.verb, "delete")) {
        for (unsigned i = 0; i < l.streams; i++) {
            must(js_DeleteStream(js, load_stream(&l, i).text, NULL, NULL), "delete a stream");
        }
    } else {
        load_fail("create, delete, put or read?");
    }
    fflush(stdout);
    _exit(0); /* the client's threads still run */
}
