/* consume_decode.c: `sluice consume --decode`, with a decoder for each stream. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "client/cli/records/consume.h"

struct stream_decoder {
    struct stream_decoder *next;
    struct record_decoder *decoder; /* NULL if the stream is plain */
    char stream[];
};

struct consume_decoders {
    const struct cli *cli;
    pthread_mutex_t lock; /* held while a decoder is used */
    struct stream_decoder *streams;
};

struct consume_decoders *consume_decoders_open(const struct cli *c)
{
    if (!cli_flag(c, "decode")) {
        return NULL;
    }
    struct consume_decoders *all = xcalloc(1, sizeof *all);
    all->cli = c;
    pthread_mutex_init(&all->lock, NULL);
    return all;
}

void consume_decoders_close(struct consume_decoders *all)
{
    if (all == NULL) {
        return;
    }
    for (struct stream_decoder *s = all->streams, *next; s != NULL; s = next) {
        next = s->next;
        record_decoder_close(s->decoder);
        free(s);
    }
    pthread_mutex_destroy(&all->lock);
    free(all);
}

/* Returns NULL after printing an error. */
static struct stream_decoder *find_decoder(const struct consume_context *m, const char *stream)
{
    struct consume_decoders *all = m->decoders;
    for (struct stream_decoder *s = all->streams; s != NULL; s = s->next) {
        if (strcmp(s->stream, stream) == 0) {
            return s;
        }
    }
    struct cli own = {.command = all->cli->command, .endpoints = all->cli->endpoints};
    const struct record_decoder_options options = {
        .endpoints = own.endpoints, .json = m->json, .advice = ". The batch is retried"};
    struct record_decoder *decoder = NULL;
    Sluice__StreamReply *reply;
    bool opened = cli_describe(&own, stream, &reply) == CLI_DONE;
    if (opened) {
        opened = record_decoder_open(&options, reply->stream, &decoder);
        cli_free(reply);
    }
    cli_close(&own);
    if (!opened) {
        return NULL;
    }
    struct stream_decoder *s = xmalloc(sizeof *s + strlen(stream) + 1);
    memcpy(s->stream, stream, strlen(stream) + 1);
    s->decoder = decoder;
    s->next = all->streams;
    return all->streams = s;
}

bool consume_decode_batch(const struct sluice_consumer_shard *s,
                          const struct sluice_consumer_records *r, const struct kafka_base *base,
                          struct strbuf *lines)
{
    const struct consume_context *m = s->user;
    pthread_mutex_lock(&m->decoders->lock);
    const struct stream_decoder *found = find_decoder(m, s->stream);
    bool ok = found != NULL;
    for (size_t i = 0; ok && found->decoder != NULL && i < r->n; i++) {
        struct batch_record v;
        struct sluice_records one;
        int64_t sub = consume_convert_record(s, &r->v[i], &v, &one);
        records_begin_line(&one, 0, sub, base, m->json, lines);
        ok = record_decoder_format(found->decoder, &one, 0, lines);
        strbuf_putc(lines, '\n');
    }
    pthread_mutex_unlock(&m->decoders->lock);
    if (!ok) {
        strbuf_free(lines);
    }
    return ok;
}
