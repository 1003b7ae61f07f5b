/* A program that answers each line with one line. Its input is written while its answers are read, since
 * neither pipe holds everything.
 *
 * Most programs gather what they write to a pipe, unless they are told not to, and the last answers do not
 * come. Then the input is closed: the program answers, ends, and the next call starts another one. */
#include "client/cli/records/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/common/lines.h"
#include "storage/env_uv_threads.h"

enum {
    BLOCK = 64 << 10,
    LINE_MAX_BYTES = 16 << 20, /* the largest record in base64, and some room */
    SILENT_MS = 2000,          /* then its input is closed */
    END_MS = 5000
};

struct filter {
    struct filter *next;
    struct child child;
    struct lines lines;
    char block[BLOCK];
};

struct filters {
    struct consume *m;
    unsigned timeout_s;
    struct env_uv_lock lock; /* of `idle` */
    struct filter *idle;
    bool advised; /* atomic */
};

static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* ---- one program -------------------------------------------------------------------------------- */

static struct filter *start(struct filters *all)
{
    struct filter *f = xcalloc(1, sizeof *f);
    if (!child_start(&f->child, all->m, NULL, true)) {
        free(f);
        return NULL;
    }
    fcntl(f->child.input, F_SETFL, O_NONBLOCK);
    fcntl(f->child.output, F_SETFL, O_NONBLOCK);
    lines_init(&f->lines, LINE_MAX_BYTES);
    return f;
}

static void close_input(struct filter *f)
{
    if (f->child.input >= 0) {
        close(f->child.input);
        f->child.input = -1;
    }
}

/* Its status. One that does not end when its input does is killed. */
static int stop(struct filter *f, bool at_once)
{
    close_input(f);
    uint64_t until = now_ms() + (at_once ? 0 : END_MS);
    siginfo_t gone = {0};
    while (waitid(P_PID, (id_t)f->child.pid, &gone, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           gone.si_pid == 0) {
        if (now_ms() >= until) {
            kill(f->child.pid, SIGKILL);
            break;
        }
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }
    int status = child_status(&f->child);
    lines_deinit(&f->lines);
    free(f);
    return status;
}

/* ---- a call -------------------------------------------------------------------------------------- */

struct talk {
    struct filters *all;
    struct filter *filter;
    const char *text;
    size_t len, sent;   /* bytes of the lines */
    size_t n, answered; /* lines */
    filter_answer answer;
    void *arg;
    uint64_t heard_ms;
};
enum outcome { GOES_ON, DONE, ENDED, SILENT, TOO_MANY, TOO_LONG, UNFIT };

static void send_more(struct talk *t)
{
    ssize_t n = write(t->filter->child.input, t->text + t->sent, t->len - t->sent);
    if (n > 0) {
        t->sent += (size_t)n;
    } else if (n < 0 && errno != EAGAIN && errno != EINTR) {
        t->sent = t->len; /* it reads no more; its answers will tell */
    }
}

/* Gives the answers that have come, and counts them. */
static enum outcome take_lines(struct talk *t,
                               int (*next)(struct lines *l, const char **line, size_t *len))
{
    const char *line;
    size_t len;
    int got;
    while ((got = next(&t->filter->lines, &line, &len)) == 1) {
        if (t->answered == t->n) {
            return TOO_MANY;
        }
        if (!t->answer(t->arg, t->answered, line, len)) {
            return UNFIT;
        }
        t->answered++;
    }
    return got < 0 ? TOO_LONG : GOES_ON;
}

static enum outcome hear(struct talk *t)
{
    struct filter *f = t->filter;
    ssize_t n = read(f->child.output, f->block, sizeof f->block);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return GOES_ON;
    }
    enum outcome how;
    if (n <= 0) {
        how = take_lines(t, lines_last);
        return how != GOES_ON ? how : t->n > 0 && t->answered == t->n ? DONE : ENDED;
    }
    t->heard_ms = now_ms();
    lines_feed(&f->lines, f->block, (size_t)n);
    how = take_lines(t, lines_next);
    if (how != GOES_ON || t->answered < t->n) {
        return how;
    }
    return f->lines.carry_len > 0 || t->sent < t->len ? TOO_MANY : DONE;
}

static void let_it_end(struct talk *t)
{
    if (!__atomic_exchange_n(&t->all->advised, true, __ATOMIC_RELAXED)) {
        cli_error(
            "transform: '%s' gathers its answers, or is slow: it is ended and started again for "
            "each portion of records. Make it write each line at once: sed -u, jq --unbuffered, "
            "python3 -u, fflush() in awk, or stdbuf -oL before it",
            t->all->m->program[0]);
    }
    close_input(t->filter);
}

static enum outcome wait_for_more(struct talk *t)
{
    struct pollfd v[2] = {
        {.fd = t->filter->child.output, .events = POLLIN},
        {.fd = t->sent < t->len ? t->filter->child.input : -1, .events = POLLOUT}};
    uint64_t silent = now_ms() - t->heard_ms;
    if (silent >= (uint64_t)t->all->timeout_s * 1000) {
        return SILENT;
    }
    if (silent >= SILENT_MS && t->sent == t->len && t->filter->child.input >= 0) {
        let_it_end(t);
    }
    poll(v, 2, 200);
    if (v[1].revents != 0) {
        send_more(t);
    }
    return v[0].revents != 0 ? hear(t) : GOES_ON;
}

/* Ends the program, and says why. */
static void tell(struct talk *t, enum outcome how)
{
    const char *name = t->all->m->program[0];
    struct consume *m = t->all->m;
    int status = stop(t->filter, how != ENDED);
    if (__atomic_load_n(&m->broken, __ATOMIC_RELAXED)) {
        return; /* one reason is enough */
    }
    switch (how) {
    case ENDED:
        if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
            cli_error(
                "transform: '%s' ended with status 0 after %zu of %zu answers. It must answer each "
                "line with exactly one, an empty one for nothing: sed -u '/WORD/!s/.*//' instead "
                "of grep WORD",
                name, t->answered, t->n);
            break;
        }
        cli_error(
            WIFSIGNALED(status) ? "transform: '%s' was ended by signal %d after %zu of %zu answers"
                                : "transform: '%s' ended with status %d after %zu of %zu answers",
            name, WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), t->answered, t->n);
        break;
    case SILENT:
        cli_error(
            "transform: '%s' was ended, since it did not answer for %u s after %zu of %zu answers",
            name, t->all->timeout_s, t->answered, t->n);
        break;
    case TOO_MANY:
        cli_error(
            "transform: '%s' answers with more lines than it gets. It must answer each line with "
            "exactly one, an empty one for nothing; with --format json an array holds many records",
            name);
        consume_give_up(m);
        break;
    case TOO_LONG:
        cli_error("transform: '%s' answered with a line of more than %d MiB", name,
                  LINE_MAX_BYTES >> 20);
        consume_give_up(m);
        break;
    case UNFIT: /* was told */
    case GOES_ON:
    case DONE:
        break;
    }
}

static struct filter *take(struct filters *f)
{
    env_uv_lock(&f->lock);
    struct filter *idle = f->idle;
    f->idle = idle != NULL ? idle->next : NULL;
    env_uv_unlock(&f->lock);
    return idle != NULL ? idle : start(f);
}

static void give(struct filters *f, struct filter *one)
{
    env_uv_lock(&f->lock);
    one->next = f->idle;
    f->idle = one;
    env_uv_unlock(&f->lock);
}

bool filters_call(struct filters *f, const char *text, size_t len, size_t n, filter_answer answer,
                  void *arg)
{
    struct talk t = {.all = f, .answer = answer, .arg = arg, .heard_ms = now_ms()};
    enum outcome how;
    while ((t.filter = take(f)) != NULL && (how = hear(&t)) == ENDED) {
        stop(t.filter, false); /* while it had nothing to do */
    }
    if (t.filter == NULL) {
        return false;
    }
    t.text = text;
    t.len = len;
    t.n = n;
    while (how == GOES_ON) {
        how = wait_for_more(&t);
    }
    if (how == DONE && t.filter->child.input >= 0) {
        give(f, t.filter);
        return true;
    }
    if (how == DONE) {
        stop(t.filter, false);
        return true;
    }
    tell(&t, how);
    return false;
}

/* ---- all ----------------------------------------------------------------------------------------- */

struct filters *filters_open(struct consume *m, unsigned timeout_s)
{
    struct filters *f = xcalloc(1, sizeof *f);
    f->m = m;
    f->timeout_s = timeout_s;
    env_uv_lock_init(&f->lock);
    return f;
}

void filters_close(struct filters *f)
{
    for (struct filter *one; (one = f->idle) != NULL;) {
        f->idle = one->next;
        stop(one, false);
    }
    env_uv_lock_deinit(&f->lock);
    free(f);
}
