/* Files of `sluice cert`: read whole, written whole. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/cert/cert.h"

const struct cert_folder cert_anywhere = {NULL, AT_FDCWD};

static bool trouble(const struct cert_folder *f, const char *name, const char *what)
{
    cli_error("%s%s%s: %s", f->path != NULL ? f->path : "", f->path != NULL ? "/" : "", name, what);
    return false;
}

bool cert_folder_open(struct cert_folder *f, const char *path, bool create)
{
    *f = (struct cert_folder){path, -1};
    if (create && mkdir(path, 0700) != 0 && errno != EEXIST) {
        cli_error("%s: %s", path, strerror(errno));
        return false;
    }
    f->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (f->fd < 0 || flock(f->fd, LOCK_EX) != 0) {
        cli_error("%s: %s", path, strerror(errno));
        cert_folder_close(f);
        return false;
    }
    return true;
}

void cert_folder_close(struct cert_folder *f)
{
    if (f->fd >= 0) {
        close(f->fd);
        f->fd = -1;
    }
}

bool cert_file_exists(const struct cert_folder *f, const char *name)
{
    return faccessat(f->fd, name, F_OK, 0) == 0;
}

BIO *cert_file_read(const struct cert_folder *f, const char *name)
{
    int fd = openat(f->fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        trouble(f, name, strerror(errno));
        return NULL;
    }
    BIO *text = BIO_new(BIO_s_mem());
    char part[4096];
    size_t size = 0;
    ssize_t n = 0;
    bool ok = text != NULL;
    while (ok && size <= CERT_FILE_MAX && (n = read(fd, part, sizeof part)) > 0) {
        ok = BIO_write(text, part, (int)n) == n;
        size += (size_t)n;
    }
    const char *why = !ok                    ? "out of memory"
                      : n < 0                ? strerror(errno)
                      : size > CERT_FILE_MAX ? "too large"
                                             : NULL;
    explicit_bzero(part, sizeof part);
    close(fd);
    if (why != NULL) {
        trouble(f, name, why);
        BIO_free(text);
        return NULL;
    }
    return text;
}

static bool write_all(int fd, const char *p, size_t n)
{
    while (n > 0) {
        ssize_t put = write(fd, p, n);
        if (put < 0) {
            return false;
        }
        p += put;
        n -= (size_t)put;
    }
    return true;
}

bool cert_file_write(const struct cert_folder *f, const char *name, BIO *text, bool secret)
{
    char draft[CERT_NAME_MAX + 8], *p;
    long n = BIO_get_mem_data(text, &p);
    if (n > CERT_FILE_MAX) {
        return trouble(f, name,
                       "would exceed the 1 MiB that nodes accept; a new CA starts with an empty "
                       "revocation list");
    }
    snprintf(draft, sizeof draft, "%s.new", name);
    if (unlinkat(f->fd, draft, 0) != 0 && errno != ENOENT) { /* of a command that was killed */
        return trouble(f, draft, strerror(errno));
    }
    int fd = openat(f->fd, draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, secret ? 0600 : 0644);
    bool ok = fd >= 0 && write_all(fd, p, (size_t)n) && fsync(fd) == 0;
    int error = errno;
    if (fd >= 0) {
        close(fd);
    }
    if (ok && (renameat(f->fd, draft, f->fd, name) != 0 || (fsync(f->fd) != 0 && errno != EINVAL))) {
        ok = false;
        error = errno;
    }
    if (!ok) {
        trouble(f, name, strerror(error));
        unlinkat(f->fd, draft, 0);
    }
    return ok;
}

bool cert_file_remove(const struct cert_folder *f, const char *name) { return unlinkat(f->fd, name, 0) == 0 || trouble(f, name, strerror(errno)); }

bool cert_folder_each(const struct cert_folder *f, const char *ending, bool (*each)(void *arg, const char *name), void *arg)
{
    int fd = openat(f->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = fd >= 0 ? fdopendir(fd) : NULL;
    if (d == NULL) {
        return trouble(f, "", strerror(errno));
    }
    bool ok = true;
    size_t end_n = strlen(ending);
    for (struct dirent *e; ok && (e = readdir(d)) != NULL;) {
        size_t n = strlen(e->d_name);
        if (n > end_n && strcmp(e->d_name + n - end_n, ending) == 0) {
            ok = each(arg, e->d_name);
        }
    }
    closedir(d);
    return ok;
}

X509 *cert_file_certificate(const struct cert_folder *f, const char *name)
{
    BIO *text = cert_file_read(f, name);
    X509 *x = text != NULL ? PEM_read_bio_X509(text, NULL, NULL, (void *)"") : NULL;
    if (text != NULL && x == NULL) {
        trouble(f, name, "no certificate found");
    }
    BIO_free(text);
    return x;
}

EVP_PKEY *cert_file_key(const struct cert_folder *f, const char *name)
{
    BIO *text = cert_file_read(f, name);
    EVP_PKEY *key = text != NULL ? PEM_read_bio_PrivateKey(text, NULL, NULL, (void *)"") : NULL;
    if (text != NULL && key == NULL) {
        trouble(f, name, "no private key found (expected unencrypted PEM)");
    }
    BIO_free(text);
    return key;
}
