/* demo_traffic.c: the producer of `sluice dev --demo`. It writes a light load of web requests, and
 * a burst that lasts until autoscaling has split the stream. Its time limits cap the disk usage. */
#include <math.h>

#include "client/cli/dev/demo.h"

enum {
    TICK_MS = 1000,
    RUN_MS = 60 * 60 * 1000,
    BASE_PER_S = 40,
    WAVE_MS = 5 * 60 * 1000, /* period of the light load's variation */
    INITIAL_SHARDS = 4,      /* of an on-demand stream */
    /* twice the initial shards' limits, which their saved capacity absorbs until they are split */
    BURST_PER_S = 8000,
    BURST_START_MS = 20000, /* leaves time to open the console */
    BURST_END_MS = 3 * 60 * 1000,
    CLIENTS = 5000
};

struct demo_page {
    const char *method, *path;
    unsigned percent;        /* of all requests */
    unsigned error_permille; /* of this page's requests */
    unsigned typical_ms;
};

static const struct demo_page demo_pages[] = {
    {"GET", "/", 35, 1, 12},      {"GET", "/products", 30, 2, 35},   {"GET", "/search", 20, 10, 90},
    {"POST", "/cart", 10, 5, 45}, {"POST", "/checkout", 5, 40, 220},
};

static unsigned random_below(struct env *env, unsigned limit)
{
    return (unsigned)(env_random_u64(env) % limit);
}

static const struct demo_page *page_choose(struct env *env)
{
    unsigned rest = random_below(env, 100);
    size_t i = 0;
    while (i + 1 < ARRAY_LEN(demo_pages) && rest >= demo_pages[i].percent) {
        rest -= demo_pages[i++].percent;
    }
    return &demo_pages[i];
}

static void on_put_done(const struct sluice_put_result *result, void *user)
{
    *(int *)user = result->code != 0 ? result->code : *(int *)user;
}

/* Returns the code of sluice_producer_put(). A later failure is stored in *failure. */
static int request_put(struct env *env, struct sluice_producer *producer, int *failure)
{
    const struct demo_page *page = page_choose(env);
    char client[24], data[192];
    int client_len = snprintf(client, sizeof client, "user-%u", random_below(env, CLIENTS));
    int data_len = snprintf(
        data, sizeof data,
        "{\"client\":\"%s\",\"method\":\"%s\",\"page\":\"%s\",\"status\":%d,\"duration_ms\":%u}",
        client, page->method, page->path,
        random_below(env, 1000) < page->error_permille ? 503 : 200,
        page->typical_ms / 2 + random_below(env, page->typical_ms));
    const struct sluice_record record = {
        .key = client, .key_len = (size_t)client_len, .data = data, .data_len = (size_t)data_len};
    return sluice_producer_put(producer, &record, on_put_done, failure);
}

static unsigned requests_per_second(uint64_t elapsed_ms, uint32_t shards)
{
    if (shards <= INITIAL_SHARDS && elapsed_ms >= BURST_START_MS && elapsed_ms < BURST_END_MS) {
        return BURST_PER_S;
    }
    return (unsigned)(BASE_PER_S * (1 + sin(2 * M_PI * (double)elapsed_ms / WAVE_MS) / 2));
}

int dev_demo_write_traffic(void *cli)
{
    struct cli *c = cli;
    struct sluice_producer *producer;
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    const struct sluice_producer_options options = {0};
    int failure = sluice_producer_open(c->client, DEMO_REQUESTS, &options, &producer);
    for (uint64_t elapsed_ms = 0; failure == 0 && elapsed_ms < RUN_MS; elapsed_ms += TICK_MS) {
        unsigned rate = requests_per_second(elapsed_ms, sluice_producer_shards(producer));
        int code = 0;
        for (unsigned i = 0; code == 0 && i < rate * TICK_MS / 1000; i++) {
            code = request_put(c->env, producer, &failure);
        }
        if (code != 0 && code != SLUICE_E_BUSY) { /* under backpressure, the tick is cut short */
            failure = code;
        }
        cli_sleep(c, TICK_MS);
    }
    if (failure != 0) {
        return cli_error("cannot write to stream '" DEMO_REQUESTS "': %s",
                         sluice_error_text(failure));
    }
    fputs("the demo traffic ends after an hour; restart 'sluice dev --demo' for more\n", stderr);
    return CLI_DONE;
}
