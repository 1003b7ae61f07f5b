/* Measures the CPU time per megabyte of the work that every record needs: AES-256-GCM, CRC32C, a
 * loopback transfer, a synced write and a page cache read.
 * From these it derives two throughput ceilings: the rate that saturates all CPUs, and the rate of
 * synced writes alone. Run by tests/bench/ceiling. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "proto/crc32c.h"
#include "proto/crypt.h"

enum {
    RECORD = 16 << 10 /* TLS record size */,
    PIECE = 64 << 10,
    SYNC = 1 << 20,
    MEGABYTES = 600,
    FILES = 3
};

static uint8_t in[PIECE], out[PIECE + 16];

static void must(int ok, const char *what)
{
    if (!ok) {
        perror(what);
        exit(1);
    }
}

static double cpu_seconds(void)
{
    struct rusage u;
    getrusage(RUSAGE_SELF, &u);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
           (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

static double wall_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* ---- each kind of work, on MEGABYTES of data ---- */

static void encrypt(void)
{
    struct crypt_gcm *g = crypt_gcm_make();
    const struct crypt_bytes none = {in, 0}, record = {in, RECORD};
    for (size_t done = 0; done < MEGABYTES * 1000000ull; done += RECORD) {
        crypt_gcm_seal(g, in, in, none, record, out);
    }
    crypt_gcm_free(g);
}

static void checksum(void)
{
    volatile uint32_t crc = 0;
    for (size_t done = 0; done < MEGABYTES * 1000000ull; done += PIECE) {
        crc = crc32c(crc, in, PIECE);
    }
}

static void *receive(void *arg)
{
    static uint8_t buffer[PIECE];
    while (read(*(int *)arg, buffer, sizeof buffer) > 0) {
    }
    return NULL;
}

static void loopback(void)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof a;
    int listener = socket(AF_INET, SOCK_STREAM, 0), to = socket(AF_INET, SOCK_STREAM, 0);
    must(bind(listener, (struct sockaddr *)&a, sizeof a) == 0 && listen(listener, 1) == 0 &&
             getsockname(listener, (struct sockaddr *)&a, &len) == 0,
         "listen");
    must(connect(to, (struct sockaddr *)&a, sizeof a) == 0, "connect");
    int from = accept(listener, NULL, NULL);
    pthread_t reader;
    must(pthread_create(&reader, NULL, receive, &from) == 0, "thread");
    for (size_t done = 0; done < MEGABYTES * 1000000ull; done += PIECE) {
        must(write(to, in, PIECE) == PIECE, "write");
    }
    close(to);
    pthread_join(reader, NULL);
    close(from);
    close(listener);
}

static int files[FILES]; /* files[0] is the leader's and stays in the page cache for readers */

static void *write_file(void *arg)
{
    const int *fd = arg;
    for (size_t done = 0; done < MEGABYTES * 1000000ull / FILES; done += PIECE) {
        must(pwrite(*fd, in, PIECE, (off_t)done) == PIECE, "write");
        if ((done + PIECE) % SYNC == 0) {
            must(fdatasync(*fd) == 0, "fdatasync");
            must(fd == files || posix_fadvise(*fd, 0, 0, POSIX_FADV_DONTNEED) == 0, "fadvise");
        }
    }
    return NULL;
}

static void write_synced(void)
{
    pthread_t writers[FILES];
    for (unsigned i = 0; i < FILES; i++) {
        must(pthread_create(&writers[i], NULL, write_file, &files[i]) == 0, "thread");
    }
    for (unsigned i = 0; i < FILES; i++) {
        pthread_join(writers[i], NULL);
    }
}

static void read_cached(void)
{
    for (unsigned i = 0; i < FILES; i++) {
        for (off_t done = 0; pread(files[0], out, PIECE, done) > 0; done += PIECE) {
        }
    }
}

/* ---- the table ---- */

enum kind { AES, CRC, NET, DISK, CACHE, KINDS };
static const struct {
    const char *name;
    void (*work)(void);
} works[KINDS] = {
    [AES] = {"AES-256-GCM, records of 16 KiB", encrypt},
    [CRC] = {"CRC32C", checksum},
    [NET] = {"a way over loopback, both ends", loopback},
    [DISK] = {"written to a growing file and synced every MiB", write_synced},
    [CACHE] = {"read from the page cache", read_cached},
};
/* For each data path, the minimum number of times that a byte passes through each kind of work. */
static const struct {
    const char *what;
    unsigned times[KINDS];
} paths[] = {
    {"put, three replicas, in plain text", {[CRC] = 5, [NET] = 3, [DISK] = 3}},
    {"put, three replicas, TLS and encryption at rest",
     {[AES] = 7, [CRC] = 5, [NET] = 3, [DISK] = 3}},
    {"read, in plain text", {[CRC] = 2, [NET] = 1, [CACHE] = 1}},
    {"read, TLS and encryption at rest", {[AES] = 3, [CRC] = 2, [NET] = 1, [CACHE] = 1}},
};

int main(int argc, char **argv)
{
    double ms[KINDS], rate[KINDS];
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    must(argc == 2 && chdir(argv[1]) == 0, argv[argc - 1]);
    for (unsigned i = 0; i < FILES; i++) {
        char name[16];
        snprintf(name, sizeof name, "ceiling.%u", i);
        files[i] = open(name, O_RDWR | O_CREAT | O_TRUNC, 0600);
        must(files[i] >= 0 && unlink(name) == 0, name);
    }
    printf("| work | processor time of a MB | MB/s |\n|---|--:|--:|\n");
    for (unsigned k = 0; k < KINDS; k++) {
        double busy = cpu_seconds(), wall = wall_s();
        works[k].work();
        busy = cpu_seconds() - busy;
        ms[k] = busy * 1000 / MEGABYTES;
        rate[k] = MEGABYTES / (wall_s() - wall);
        printf("| %s | %.2f ms | %.0f |\n", works[k].name, ms[k], rate[k]);
    }
    printf("\n| each byte of a | processor time of a MB | %ld processors full at | synced writes "
           "alone reach "
           "|\n|---|--:|--:|--:|\n",
           processors);
    for (unsigned i = 0; i < sizeof paths / sizeof *paths; i++) {
        double sum = 0;
        for (unsigned k = 0; k < KINDS; k++) {
            sum += paths[i].times[k] * ms[k];
        }
        printf("| %s | %.2f ms | %.0f MB/s |", paths[i].what, sum, (double)processors * 1000 / sum);
        if (paths[i].times[DISK] > 0) {
            printf(" %.0f MB/s |\n", rate[DISK] / paths[i].times[DISK]);
        } else {
            printf(" |\n");
        }
    }
    return 0;
}
