/* workload.c: sluice-workload: clients that put unique records and read them back in every way there is, writing a history that sluice-check judges.
 *
 * sluice-workload run --workload W1..W11 --endpoints LIST [--kinesis URL,URL] --stream NAME --shards N --seed N --history FILE
 *                     [--producers N] [--readers N] [--rate N] [--keys N] [--reshard SECONDS] [--rotate MS]
 *     makes the stream if there is none, prints `ready` once each shard has acknowledged something, and goes on until SIGTERM; then it waits, at most 60 s, for the
 *     outcome of every put and for the readers to reach the end. Exit status 0, or 1 with the reason
 * sluice-workload final --endpoints LIST --stream NAME --history FILE [--wait S] [--workload NAME]
 *     reads every shard on every replica, waiting at most S seconds for them to agree, and writes what each one has
 * sluice-workload consume --worker N --endpoints LIST --stream NAME --history FILE
 *     is one of W3's workers, each start with a number and a file of its own, until SIGTERM
 * sluice-workload values FILE...
 *     prints for each file the values of the records that stand in it one behind another, as a list in JSON
 * sluice-workload clock
 *     prints the clock of the history: CLOCK_MONOTONIC in ns
 */
#include "jepsen/workload.h"

#include <getopt.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>

#include "jepsen/key_life.h"
#include "jepsen/workload_follow.h"
#include "proto/base.h"
#include "storage/env_tls.h"
#include "storage/env_uv.h"

enum { DRAIN_S = 60, TICK_MS = 100, CREATE_AGAIN_MS = 500, NOTES_MAX = 200, HISTORY_BUFFER = 1 << 20 };

struct main_loop {
    struct run run;
    struct env_signal term, interrupt;
    struct env_timer tick, create;
    struct sluice_client *client;
    uint64_t stop_ns;
    unsigned notes;
    int status;
    bool ready;
};

/* ---- what the parts call ------------------------------------------------------------------------------------------------------- */

uint64_t run_random(struct run *r, uint64_t n)
{
    uint64_t z = r->random += 0x9e3779b97f4a7c15ull; /* splitmix64 */
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ z >> 27) * 0x94d049bb133111ebull;
    return (z ^ z >> 31) % n;
}

void run_note(struct run *r, const char *format, ...)
{
    struct main_loop *m = container_of(r, struct main_loop, run);
    if (m->notes++ < NOTES_MAX) {
        va_list args;
        va_start(args, format);
        fprintf(stderr, "sluice-workload: %.3f: ", (double)env_clock_ns(r->env) / 1e9);
        vfprintf(stderr, format, args);
        fputc('\n', stderr);
        va_end(args);
    }
}

struct sluice_client *run_client(struct run *r)
{
    struct sluice_client *c;
    struct sluice_client_options o = {.endpoints = r->endpoints, .agent = "sluice-workload"};
    sluice_client_environment(&o);
    if (sluice_client_open(r->env, &o, &c) != 0) {
        fprintf(stderr, "sluice-workload: cannot use the endpoints %s\n", r->endpoints);
        exit(2);
    }
    return c;
}

void run_put_done(struct run *r, const struct history_put_line *p)
{
    struct seqno number;
    history_put_line(r->history, p);
    r->acked += p->outcome == HISTORY_OK;
    r->failed += p->outcome == HISTORY_FAIL;
    r->unknown += p->outcome == HISTORY_INFO;
    if (p->outcome == HISTORY_OK && p->shard < SHARDS_MAX && seqno_parse(p->sequence, &number)) {
        r->shards_acked += r->end[p->shard] == 0;
        r->end[p->shard] = max_u64(r->end[p->shard], number.offset + 1);
        r->created_s[p->shard] = number.shard_created_s;
    }
}

/* ---- beginning and end ----------------------------------------------------------------------------------------------------------- */

static void end(struct main_loop *m, int status)
{
    m->status = status;
    env_stop(m->run.env);
}

/* Since SIGTERM: is everything told, and everything read? */
static void drain(struct main_loop *m)
{
    struct run *r = &m->run;
    uint64_t open = r->sent - r->acked - r->failed - r->unknown + r->meta_open + (r->life != NULL ? key_life_open(r->life) : 0);
    unsigned behind = open == 0 ? applications_behind(r) : 0;
    if (open == 0 && behind == 0) {
        end(m, 0);
    } else if (env_clock_ns(r->env) - m->stop_ns > DRAIN_S * 1000000000ull) {
        fprintf(stderr, "sluice-workload: after %d s %llu puts and calls have no outcome, and %u readers have not reached the end of their shards\n", DRAIN_S, (unsigned long long)open,
                applications_behind(r));
        applications_tell_behind(r, stderr);
        end(m, 1);
    }
}

static void tick(struct env_timer *t)
{
    struct main_loop *m = container_of(t, struct main_loop, tick);
    applications_flush(&m->run);
    if (!m->ready && m->run.shards_acked >= m->run.shards) {
        m->ready = true;
        puts("ready");
        fflush(stdout);
    }
    if (m->run.stopping) {
        drain(m);
    }
    env_timer_start_ms(t, TICK_MS);
}

static void stop(struct main_loop *m)
{
    if (!m->run.stopping && m->run.life != NULL) {
        key_life_stop(m->run.life);
    }
    m->run.stopping = true;
    m->stop_ns = m->stop_ns != 0 ? m->stop_ns : env_clock_ns(m->run.env);
}
static void on_term(struct env_signal *s) { stop(container_of(s, struct main_loop, term)); }
static void on_interrupt(struct env_signal *s) { stop(container_of(s, struct main_loop, interrupt)); }

static void begin(struct main_loop *m)
{
    struct run *r = &m->run;
    native_writers_start(r);
    native_readers_start(r);
    if (r->kinesis != NULL) {
        kinesis_writers_start(r);
        kinesis_readers_start(r);
    }
    if (strcmp(r->workload, "W2") == 0 || strcmp(r->workload, "W3") == 0 || strcmp(r->workload, "W7") == 0 ||
        strcmp(r->workload, "W10") == 0) {
        resharding_start(r);
    } else if (strcmp(r->workload, "W4") == 0) {
        metadata_start(r);
    } else if (strcmp(r->workload, "W5") == 0) {
        horizon_start(r);
        keys_start(r);
    } else if (strcmp(r->workload, "W6") == 0) {
        scaling_start(r);
    } else if (strcmp(r->workload, "W9") == 0) {
        resharding_start(r);
        horizon_start(r);
    }
}

static void created(const struct sluice_result *result, void *user)
{
    struct main_loop *m = user;
    if (result->code == 0 || result->code == SLUICE_E_EXISTS) {
        begin(m);
    } else if (sluice_error_retry(result->code) == SLUICE_RETRY_NEVER) {
        fprintf(stderr, "sluice-workload: cannot make the stream %s: %s: %s\n", m->run.stream, sluice_error_text(result->code), result->message);
        end(m, 1);
    } else {
        env_timer_start_ms(&m->create, CREATE_AGAIN_MS);
    }
}

static void create(struct env_timer *t)
{
    struct main_loop *m = container_of(t, struct main_loop, create);
    if (!m->run.stopping && strcmp(m->run.workload, "W6") == 0) {
        scaling_create(&m->run, m->client, created, m);
    } else if (!m->run.stopping) {
        sluice_assert(sluice_stream_create(m->client, m->run.stream, m->run.shards, 0, 0, created, m) == 0);
    }
}

static int run(struct main_loop *m)
{
    struct run *r = &m->run;
    if (env_uv_open(&r->env) != 0 || env_signal_start(r->env, &m->term, SIGTERM, on_term) != 0 || env_signal_start(r->env, &m->interrupt, SIGINT, on_interrupt) != 0 ||
        env_timer_init(r->env, &m->tick, tick) != 0 || env_timer_init(r->env, &m->create, create) != 0) {
        fprintf(stderr, "sluice-workload: cannot open an event loop\n");
        return 1;
    }
    r->random = r->seed;
    m->client = run_client(r);
    char err[256];
    const struct tls_options trusted = {.authorities = getenv("AWS_CA_BUNDLE")};
    if (r->kinesis != NULL && strstr(r->kinesis, "https:") != NULL && tls_context_open(r->env, &r->tls, &trusted, err) != 0) {
        fprintf(stderr, "sluice-workload: %s\n", err);
        return 2;
    }
    env_timer_start_ms(&m->create, 1);
    env_timer_start_ms(&m->tick, TICK_MS);
    env_uv_run(r->env);
    tls_context_unref(r->tls);
    applications_flush(r);
    if (m->status == 0) {
        applications_drained(r);
    }
    fprintf(stderr, "sluice-workload: %llu put, %llu acknowledged, %llu surely not done, %llu of unknown outcome\n", (unsigned long long)r->sent, (unsigned long long)r->acked,
            (unsigned long long)r->failed, (unsigned long long)r->unknown);
    applications_tell(r, stderr);
    if (m->notes > NOTES_MAX) {
        fprintf(stderr, "sluice-workload: %u more remarks\n", m->notes - NOTES_MAX);
    }
    return m->status;
}

/* ---- the command line ------------------------------------------------------------------------------------------------------------ */

static int usage(const char *what)
{
    fprintf(stderr, "sluice-workload: %s\nusage: sluice-workload run|final|consume|values|clock (see jepsen/README.md)\n", what);
    return 2;
}

static unsigned number(const char *text, unsigned least, unsigned most)
{
    char *end;
    unsigned long long n = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end != '\0' || n < least || n > most) {
        exit(usage("a number is missing or out of bounds"));
    }
    return (unsigned)n;
}

int main(int argc, char **argv)
{
    static struct main_loop m = {.run = {.endpoints = "127.0.0.1:4570", .stream = "jepsen", .workload = "W1", .producers = 4, .readers = 4, .shards = 8, .keys = 1000,
                                         .reshard_s = 10, .rotate_ms = 1000}};
    struct run *r = &m.run;
    const char *verb = argc > 1 ? argv[1] : "", *history = NULL;
    unsigned wait_s = 20, worker = 0;
    static const struct option options[] = {
        {"workload", required_argument, NULL, 'w'}, {"endpoints", required_argument, NULL, 'e'}, {"kinesis", required_argument, NULL, 'k'},
        {"stream", required_argument, NULL, 's'},   {"shards", required_argument, NULL, 'n'},    {"producers", required_argument, NULL, 'p'},
        {"readers", required_argument, NULL, 'r'},  {"rate", required_argument, NULL, 't'},      {"keys", required_argument, NULL, 'y'},
        {"seed", required_argument, NULL, 'd'},     {"reshard", required_argument, NULL, 'x'},   {"history", required_argument, NULL, 'h'},
        {"wait", required_argument, NULL, 'a'},     {"rotate", required_argument, NULL, 'o'},    {"worker", required_argument, NULL, 'i'},
        {NULL, 0, NULL, 0},
    };
    optind = 2;
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        switch (c) {
        case 'w': r->workload = optarg; break;
        case 'e': r->endpoints = optarg; break;
        case 'k': r->kinesis = optarg; break;
        case 's': r->stream = optarg; break;
        case 'n': r->shards = number(optarg, 1, SHARDS_MAX / 2); break;
        case 'p': r->producers = number(optarg, 1, CLIENTS_MAX); break;
        case 'r': r->readers = number(optarg, 0, CLIENTS_MAX); break;
        case 't': r->rate = number(optarg, 1, 1000000); break;
        case 'y': r->keys = number(optarg, 1, 1000000000); break;
        case 'd': r->seed = strtoull(optarg, NULL, 10); break;
        case 'x': r->reshard_s = number(optarg, 1, 3600); break;
        case 'o': r->rotate_ms = number(optarg, 1, 3600000); break;
        case 'i': worker = number(optarg, 1, 1000000); break;
        case 'h': history = optarg; break;
        case 'a': wait_s = number(optarg, 0, 3600); break;
        default: return usage("unknown option");
        }
    }
    if (strcmp(verb, "clock") == 0) {
        printf("%llu\n", (unsigned long long)history_file_clock());
        return 0;
    }
    if (strcmp(verb, "values") == 0) {
        return values_print(argv + optind, argc - optind);
    }
    if (history == NULL || (strcmp(verb, "run") != 0 && strcmp(verb, "final") != 0 && strcmp(verb, "consume") != 0)) {
        return usage("--history FILE is needed");
    }
    bool one_digit = r->workload[0] == 'W' && r->workload[1] >= '1' && r->workload[1] <= '9' &&
                     r->workload[2] == '\0';
    if (!one_digit && strcmp(r->workload, "W10") != 0 && strcmp(r->workload, "W11") != 0) {
        return usage("--workload: W1 to W11");
    }
    r->rate = r->rate != 0 ? r->rate : strcmp(r->workload, "W4") == 0 ? 200 : 2000;
    r->history = fopen(history, "a");
    if (r->history == NULL) {
        perror(history);
        return 1;
    }
    setvbuf(r->history, NULL, _IOFBF, HISTORY_BUFFER);
    int status = strcmp(verb, "final") == 0     ? final_write(r->history, r->endpoints, r->stream, wait_s, strcmp(r->workload, "W5") == 0)
                 : strcmp(verb, "consume") == 0 ? consume(r->endpoints, r->stream, worker, r->history)
                                                : run(&m);
    if (fclose(r->history) != 0) {
        perror(history);
        return 1;
    }
    return status;
}
