/* The HTTP layer on real sockets, with TLS, against clients that others wrote: curl, h2load. */
#include "tests/unit/server/http/server_http_fixture.h"

#include "tests/unit/env/env_uv_fixture.h"
#include "storage/env_tls.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <malloc.h>
#include <netinet/in.h>
#include <sys/socket.h>

struct run {
    struct env *env;
    struct app app;
    struct env_timer timer;
    pid_t child;
    int status;
    char dir[64], port[8];
    char out[4096]; /* what the last command printed */
};

static const uint8_t alpn[] = "\x02h2\x08http/1.1";

static void look(struct env_timer *t)
{
    struct run *r = container_of(t, struct run, timer);
    if (r->child == 0 || waitpid(r->child, &r->status, WNOHANG) == r->child) {
        r->child = 0;
        env_stop(r->env);
    } else {
        env_timer_start_ms(t, 5);
    }
}

static void run_ms_uv(struct run *r, uint64_t ms)
{
    r->child = 0;
    env_timer_start_ms(&r->timer, ms);
    run_loop(r->env);
}

/* A shell command; DIR and PORT are set for it. Returns its exit status; r->out has what it printed. */
static int command(struct run *r, const char *text)
{
    char path[128];
    snprintf(path, sizeof path, "%s/out", r->dir);
    fflush(NULL);
    r->child = fork();
    if (r->child == 0) {
        int fd = open(path, O_RDWR | O_CREAT | O_TRUNC, 0600);
        dup2(fd, 1);
        setenv("DIR", r->dir, 1);
        setenv("PORT", r->port, 1);
        setenv("WRITE", " %{http_version} %{http_code}", 1); /* for curl -w */
        execl("/bin/bash", "bash", "-c", text, (char *)NULL);
        _exit(127);
    }
    env_timer_start_ms(&r->timer, 5);
    run_loop(r->env);
    int fd = open(path, O_RDONLY);
    ssize_t n = read(fd, r->out, sizeof r->out - 1);
    close(fd);
    r->out[n > 0 ? n : 0] = '\0';
    return WIFEXITED(r->status) ? WEXITSTATUS(r->status) : -1;
}

static void make_certificate(struct run *r, const char *name)
{
    char text[512];
    snprintf(text, sizeof text,
             "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $DIR/%s.key -out $DIR/%s.pem -days 2 -subj /CN=%s "
             "-addext subjectAltName=DNS:localhost,IP:127.0.0.1 2>$DIR/err || { cat $DIR/err; exit 1; }", name, name, name);
    if (command(r, text) != 0) {
        fail_msg("openssl: %s", r->out);
    }
}

static struct tls_context *load(struct run *r, const char *name, bool old_clients)
{
    char certificate[128], key[128], err[256] = "";
    snprintf(certificate, sizeof certificate, "%s/%s.pem", r->dir, name);
    snprintf(key, sizeof key, "%s/%s.key", r->dir, name);
    struct tls_context *c;
    if (tls_context_open(r->env, &c, &(struct tls_options){.certificate = certificate, .key = key, .alpn = alpn, .alpn_len = sizeof alpn - 1, .old_clients = old_clients}, err) != 0) {
        fail_msg("%s", err);
    }
    return c;
}

static void start(struct run *r, bool tls, bool tls_only)
{
    memset(r, 0, sizeof *r);
    r->env = open_loop();
    assert_int_equal(env_timer_init(r->env, &r->timer, look), 0);
    make_dir(r->dir);
    r->app.o.host = "127.0.0.1";
    r->app.o.tls_only = tls_only;
    struct tls_context *c = NULL;
    if (tls) {
        make_certificate(r, "first");
        c = load(r, "first", false);
    }
    r->app.o.tls = c;
    app_main(r->env, &r->app);
    tls_context_unref(c);
    snprintf(r->port, sizeof r->port, "%u", http_server_port(r->app.server));
    char path[128];
    snprintf(path, sizeof path, "%s/big", r->dir);
    int fd = open(path, O_WRONLY | O_CREAT, 0600);
    assert_int_equal(write(fd, r->app.big, BIG_BYTES), BIG_BYTES);
    close(fd);
}

static void closed_stop(void *arg)
{
    struct run *r = arg;
    app_closed(&r->app);
    env_stop(r->env);
}

static void finish(struct run *r)
{
    http_server_close(r->app.server, 1000, closed_stop, r);
    run_loop(r->env);
    assert_int_equal(r->app.closed, 1);
    remove_dir(r->dir);
    free(r->app.big);
    env_timer_close(&r->timer);
    env_uv_close(r->env);
}

#define CURL "curl -sS -m 15 --cacert $DIR/first.pem -w \"$WRITE\" "

static void check_curl(struct run *r, const char *flags, const char *scheme, const char *version)
{
    char text[1024], want[64];
    snprintf(text, sizeof text, CURL "%s %s://localhost:$PORT/echo?a=b 2>&1", flags, scheme);
    assert_int_equal(command(r, text), 0);
    snprintf(want, sizeof want, "GET /echo?a=b 0\n %s 200", version);
    assert_string_equal(r->out, want);
    /* curl 7.88 fails itself when it uses a connection of prior knowledge again ("Error in the HTTP2 framing layer", before it sends anything). */
    char second[64];
    snprintf(second, sizeof second, strstr(flags, "prior") == NULL ? "%s://localhost:$PORT/big" : "; cp $DIR/a $DIR/b; printf ' 2 200'", scheme);
    /* 10 MiB up and back; 10 MiB down, twice on one connection; a chunked upload. */
    snprintf(text, sizeof text,
             "set -e; " CURL "%s --data-binary @$DIR/big -o $DIR/back %s://localhost:$PORT/echo; cmp <(tail -c 10485760 $DIR/back) $DIR/big\n"
             CURL "%s -o $DIR/a -o $DIR/b %s://localhost:$PORT/big %s; cmp $DIR/a $DIR/big; cmp $DIR/b $DIR/big\n"
             "head -c 3000000 $DIR/big | " CURL "%s -T - -o $DIR/back %s://localhost:$PORT/echo; cmp <(tail -c 3000000 $DIR/back) <(head -c 3000000 $DIR/big)\n"
             CURL "%s -I -o /dev/null %s://localhost:$PORT/big",
             flags, scheme, flags, scheme, second, flags, scheme, flags, scheme);
    if (command(r, text) != 0) {
        fail_msg("%s %s: %s", flags, scheme, r->out);
    }
    snprintf(want, sizeof want, " %s 200 %s 200 %s 200 %s 200 %s 200", version, version, version, version, version);
    assert_string_equal(r->out, want);
    assert_int_equal(http_server_counters(r->app.server)->memory_bytes, 0);
}

static void curl_plain(void **state)
{
    (void)state;
    struct run r;
    start(&r, false, false);
    check_curl(&r, "--http1.1", "http", "1.1");
    check_curl(&r, "--http2-prior-knowledge", "http", "2");
    check_curl(&r, "--http2", "http", "1.1"); /* an upgrade that is offered and not taken */
    assert_int_not_equal(command(&r, CURL "-k https://localhost:$PORT/echo 2>&1"), 0);
    finish(&r);
}

static void curl_tls(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, false);
    check_curl(&r, "--http1.1", "https", "1.1");
    check_curl(&r, "--http2", "https", "2");
    check_curl(&r, "--no-alpn", "https", "1.1");
    check_curl(&r, "--http1.1", "http", "1.1"); /* the same port, plain */
    assert_int_not_equal(command(&r, CURL "--tls-max 1.2 https://localhost:$PORT/echo 2>&1"), 0);
    assert_true(http_server_counters(r.app.server)->tls_failures_total > 0);
    /* A renewed certificate, while running. */
    make_certificate(&r, "second");
    struct tls_context *second = load(&r, "second", true);
    tls_context_renew(r.app.o.tls, second);
    tls_context_unref(second);
    assert_int_not_equal(command(&r, CURL "https://localhost:$PORT/echo 2>&1"), 0);
    assert_int_equal(command(&r, CURL "--cacert $DIR/second.pem https://localhost:$PORT/echo 2>&1"), 0);
    /* This one takes clients of TLS 1.2 as well, and no older ones. */
    assert_int_equal(command(&r, CURL "--cacert $DIR/second.pem --tls-max 1.2 --http1.1 https://localhost:$PORT/echo 2>&1"), 0);
    assert_int_equal(command(&r, CURL "--cacert $DIR/second.pem --tls-max 1.2 --http2 https://localhost:$PORT/echo 2>&1"), 0);
    assert_int_not_equal(command(&r, CURL "--cacert $DIR/second.pem --tls-max 1.1 --ciphers ALL:@SECLEVEL=0 https://localhost:$PORT/echo 2>&1"), 0);
    finish(&r);
}

static void tls_only(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, true);
    assert_int_not_equal(command(&r, CURL "http://localhost:$PORT/echo 2>&1"), 0);
    assert_int_equal(command(&r, CURL "https://localhost:$PORT/echo 2>&1"), 0);
    /* Bytes that only begin like TLS; a handshake that is not finished; the server lives. */
    command(&r, "printf '\\x16\\x03\\x01\\xff\\xff%5000s' x > /dev/tcp/127.0.0.1/$PORT; printf '\\x16\\x03' > /dev/tcp/127.0.0.1/$PORT");
    assert_int_equal(command(&r, CURL "https://localhost:$PORT/echo 2>&1"), 0);
    finish(&r);
}

static void bad_certificates(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, false);
    make_certificate(&r, "other");
    struct tls_context *c;
    char err[256], path[128], key[128];
    struct tls_options o = {.certificate = path, .key = key};
    snprintf(path, sizeof path, "%s/first.pem", r.dir);
    snprintf(key, sizeof key, "%s/other.key", r.dir);
    assert_int_not_equal(tls_context_open(r.env, &c, &o, err), 0);
    assert_true(has(err, "does not match"));
    o.certificate = key;
    assert_int_not_equal(tls_context_open(r.env, &c, &o, err), 0);
    assert_true(has(err, "certificate: none found"));
    o.certificate = o.key = path;
    assert_int_not_equal(tls_context_open(r.env, &c, &o, err), 0);
    assert_true(has(err, "private key: cannot be read"));
    snprintf(key, sizeof key, "%s/none.key", r.dir);
    o.key = key;
    assert_int_equal(tls_context_open(r.env, &c, &o, err), -ENOENT);
    finish(&r);
}

/* Many connections and streams at once; h2load checks that all are answered. */
static void load_of_h2(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, false);
    static const char *commands[] = {
        "h2load -n 3000 -c 20 -m 50 http://127.0.0.1:$PORT/echo?h2c 2>&1",
        "h2load -n 1500 -c 10 -m 50 https://127.0.0.1:$PORT/echo?h2 2>&1",
        "h2load -n 1500 -c 10 --h1 https://127.0.0.1:$PORT/echo?h1 2>&1",
        "h2load -n 40 -c 2 -m 5 http://127.0.0.1:$PORT/big 2>&1" /* those asked for and those not yet given back fit into the memory budget */,
    };
    static const char *want[] = {"3000 succeeded, 0 failed", "1500 succeeded, 0 failed", "1500 succeeded, 0 failed", "40 succeeded, 0 failed"};
    for (unsigned i = 0; i < ARRAY_LEN(commands); i++) {
        assert_int_equal(command(&r, commands[i]), 0);
        if (!has(r.out, want[i])) {
            fail_msg("%s", r.out);
        }
    }
    run_ms_uv(&r, 50);
    assert_int_equal(r.app.released, 40);
    assert_int_equal(http_server_counters(r.app.server)->memory_bytes, 0);
    finish(&r);
}

/* Twenty peers that ask for 10 MiB and read nothing cost next to no memory: the answers are sent from where they lie. */
static void large_answers_are_not_copied(void **state)
{
    (void)state;
    struct run r;
    start(&r, false, false);
    size_t before = mallinfo2().uordblks + mallinfo2().hblkhd;
    int fds[20];
    for (unsigned i = 0; i < 20; i++) {
        struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(http_server_port(r.app.server)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        fds[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fds[i], (struct sockaddr *)&to, sizeof to), 0);
        static const char ask[] = "GET /big HTTP/1.1\r\nHost: a\r\n\r\n";
        assert_int_equal(write(fds[i], ask, sizeof ask - 1), sizeof ask - 1);
    }
    for (unsigned i = 0; i < 100 && r.app.taken < 20; i++) {
        run_ms_uv(&r, 100);
    }
    assert_int_equal(r.app.taken, 20);
    assert_true(mallinfo2().uordblks + mallinfo2().hblkhd < before + (1 << 20));
    assert_true(http_server_counters(r.app.server)->memory_bytes == 20u * BIG_BYTES);
    for (unsigned i = 0; i < 20; i++) {
        close(fds[i]);
    }
    for (unsigned i = 0; i < 100 && r.app.released < 20; i++) {
        run_ms_uv(&r, 100);
    }
    assert_int_equal(r.app.released, 20);
    finish(&r);
}

/* A peer that closes its sending side right behind its request still gets the answer; one that streams is gone. */
/* The client sends a TLS record while the end of the response is in the server's socket. */
static void late_record(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, false);
    const char *client =
        "python3 - <<'END'\n"
        "import os, socket, ssl, time\n"
        "s = socket.socket()\n"
        "s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)\n"
        "s.connect(('127.0.0.1', int(os.environ['PORT'])))\n"
        "context = ssl.create_default_context(cafile=os.environ['DIR'] + '/first.pem')\n"
        "s = context.wrap_socket(s, server_hostname='localhost')\n"
        "s.sendall(b'GET /big HTTP/1.1\\r\\nHost: a\\r\\nConnection: close\\r\\n\\r\\n')\n"
        "f = s.makefile('rb')\n"
        "while f.readline() != b'\\r\\n': pass\n"
        "expected = open(os.environ['DIR'] + '/big', 'rb').read()\n"
        "body = f.read(len(expected) - 60000)\n"
        "time.sleep(2.5)\n"
        "s.sendall(b'late')\n"
        "time.sleep(0.2)\n"
        "print(body + f.read() == expected)\n"
        "END";
    assert_int_equal(command(&r, client), 0);
    assert_string_equal(r.out, "True\n");
    finish(&r);
}

static void half_closed(void **state)
{
    (void)state;
    struct run r;
    start(&r, false, false);
    static const char *asks[] = {
        "GET /echo HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n", "GET /big HTTP/1.1\r\nHost: a\r\n\r\n", "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n",
    };
    static const size_t least[] = {100, 100, BIG_BYTES, 0};
    for (unsigned i = 0; i < ARRAY_LEN(asks); i++) {
        struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(http_server_port(r.app.server)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
        assert_int_equal(write(fd, asks[i], strlen(asks[i])), strlen(asks[i]));
        shutdown(fd, SHUT_WR);
        size_t total = 0;
        ssize_t n = -1;
        for (unsigned k = 0; k < 500 && n != 0; k++) {
            run_ms_uv(&r, 2);
            static char buf[1 << 20];
            while ((n = recv(fd, buf, sizeof buf, MSG_DONTWAIT)) > 0) {
                total += (size_t)n;
            }
        }
        assert_int_equal(n, 0); /* an orderly end */
        assert_true(total >= least[i]);
        close(fd);
    }
    assert_int_equal(r.app.gone, 1);
    finish(&r);
}

/* A streaming answer reaches curl piece by piece, also through TLS; when curl goes, the owner hears of it. */
struct feeder { struct run *r; struct env_timer timer; unsigned n; bool gone; };

static void feed(struct env_timer *t)
{
    struct feeder *f = container_of(t, struct feeder, timer);
    struct app *a = &f->r->app;
    static const char line[] = "a line\n";
    if (a->n_held > 0 && a->held[0] != NULL) {
        struct iovec iov = {(void *)(uintptr_t)line, sizeof line - 1};
        assert_int_equal(http_stream_write(a->held[0], &(struct http_bytes){.iov = &iov, .n_iov = 1}), 0);
        if (++f->n == 20) {
            http_stream_end(a->held[0]);
            a->n_held = 0;
            f->n = 0;
        }
    }
    env_timer_start_ms(t, 5);
}

static void streams(void **state)
{
    (void)state;
    struct run r;
    start(&r, true, false);
    struct feeder f = {.r = &r};
    assert_int_equal(env_timer_init(r.env, &f.timer, feed), 0);
    env_timer_start_ms(&f.timer, 5);
    static const char *flags[] = {"--http1.1 http", "--http2-prior-knowledge http", "--http1.1 https", "--http2 https"};
    for (unsigned i = 0; i < ARRAY_LEN(flags); i++) {
        char text[256];
        snprintf(text, sizeof text, "curl -sS -N -m 15 --cacert $DIR/first.pem %s://localhost:$PORT/stream | sort | uniq -c", flags[i]);
        assert_int_equal(command(&r, text), 0);
        assert_true(has(r.out, "20 a line\n"));
        snprintf(text, sizeof text, "curl -sS -N -m 15 --cacert $DIR/first.pem %s://localhost:$PORT/stream 2>/dev/null | head -n 2", flags[i]);
        assert_int_equal(command(&r, text), 0);
        assert_true(has(r.out, "a line\na line\n"));
        run_ms_uv(&r, 100);
        assert_int_equal(r.app.gone, i + 1);
        r.app.n_held = 0;
        f.n = 0;
    }
    env_timer_close(&f.timer);
    finish(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(curl_plain), cmocka_unit_test(curl_tls), cmocka_unit_test(tls_only), cmocka_unit_test(bad_certificates), cmocka_unit_test(load_of_h2),
        cmocka_unit_test(large_answers_are_not_copied), cmocka_unit_test(half_closed), cmocka_unit_test(streams),
        cmocka_unit_test(late_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
