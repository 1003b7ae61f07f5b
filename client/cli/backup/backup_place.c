/* backup_place.c: where backups lie: folders and S3. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/backup/backup.h"
#include "client/remote/s3.h"

enum { FILE_MAX = 256 << 20, BUCKET = 64, KEY = 1024 };

static bool ends_so(const char *text)
{
    size_t n = strlen(text), end = strlen(BACKUP_END);
    return n > end && strcmp(text + n - end, BACKUP_END) == 0;
}

/* ---- S3 ---- */

static bool in_s3(const char *place)
{
    return strncmp(place, "s3://", 5) == 0;
}

/* "s3://BUCKET/PREFIX". False: said. */
static bool split(const char *place, char bucket[BUCKET], char key[KEY])
{
    const char *name = place + 5, *slash = strchrnul(name, '/');
    size_t n = (size_t)(slash - name);
    const char *rest = slash + (*slash == '/');
    if (n == 0 || n >= BUCKET || strlen(rest) >= KEY / 2) {
        cli_error("'%s' is no place in S3: s3://BUCKET/PREFIX is needed", place);
        return false;
    }
    memcpy(bucket, name, n);
    bucket[n] = '\0';
    snprintf(key, KEY, "%s", rest);
    return true;
}

static struct s3 *open_s3(struct cli *c)
{
    const char *region = c->region != NULL ? c->region : "us-east-1", *why = "";
    const char *user = cli_value(c, "user"), *file = cli_value(c, "secret-file");
    const char *address = cli_value(c, "address");
    char amazon[200], *secret = file != NULL ? cli_read_text(file, 4) : NULL, *ca = NULL;
    if (file != NULL && secret == NULL) {
        return NULL;
    }
    if (c->authorities != NULL && (ca = cli_read_text(c->authorities, 1024)) == NULL) {
        cli_forget(secret);
        return NULL;
    }
    snprintf(amazon, sizeof amazon, "https://s3.%.100s.amazonaws.com", region);
    struct remote_options o = {
        .address = address != NULL         ? address
                   : c->s3_address != NULL ? c->s3_address
                                           : amazon,
        .user = user != NULL ? user : c->access_key,
        .secret = secret != NULL ? secret : c->secret_key,
        .region = region,
        .ca = ca,
    };
    struct s3 *s = NULL;
    if (o.user == NULL || o.secret == NULL) {
        cli_error("S3 needs an access key and its secret: --user and --secret-file, or "
                  "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    } else if (s3_open(&o, &s, &why) != 0) {
        cli_error("%s: %s", o.address, why);
    }
    cli_forget(secret);
    free(ca);
    return s;
}

static bool s3_failed(const char *where, int code, const struct s3_why *why)
{
    cli_error("%s: %s (%s)", where, sluice_error_text(code),
              why->message[0] != '\0' ? why->message : why->code);
    return false;
}

/* A prefix is a folder, whether or not it ends with a slash. */
static void add_slash(char key[KEY])
{
    size_t n = strlen(key);
    if (n > 0 && key[n - 1] != '/') {
        snprintf(key + n, KEY - n, "/");
    }
}

static bool write_s3(struct cli *c, const char *to, const char *name, const uint8_t *data, size_t n,
                     char where[BACKUP_WHERE_MAX])
{
    char bucket[BUCKET], key[KEY];
    struct s3_why why = {0};
    if (!split(to, bucket, key)) {
        return false;
    }
    add_slash(key);
    snprintf(key + strlen(key), KEY - strlen(key), "%s", name);
    snprintf(where, BACKUP_WHERE_MAX, "s3://%s/%s", bucket, key);
    struct s3 *s = open_s3(c);
    if (s == NULL) {
        return false;
    }
    const struct s3_object o = {
        .bucket = bucket, .key = key, .data = data, .len = n, .type = "application/octet-stream"};
    int code = s3_put(s, &o, &why);
    s3_close(s);
    return code == 0 || s3_failed(where, code, &why);
}

/* Names begin with the time, and come in order: the last one is the newest. */
static bool remember(void *user, const char *key, uint64_t bytes)
{
    (void)bytes;
    if (ends_so(key) && strlen(key) < KEY) {
        snprintf(user, KEY, "%s", key);
    }
    return true;
}

static bool read_s3(struct cli *c, const char *from, uint8_t **data, size_t *n,
                    char where[BACKUP_WHERE_MAX])
{
    char bucket[BUCKET], key[KEY], newest[KEY] = "";
    struct s3_why why = {0};
    int code = 0;
    struct s3 *s = split(from, bucket, key) ? open_s3(c) : NULL;
    if (s == NULL) {
        return false;
    }
    snprintf(where, BACKUP_WHERE_MAX, "%s", from);
    if (!ends_so(key)) {
        add_slash(key);
        code = s3_list(s, bucket, key, remember, newest, &why);
        snprintf(key, sizeof key, "%s", newest);
    }
    if (code == 0 && key[0] == '\0') {
        s3_close(s);
        cli_error("%s: there is no backup", from);
        return false;
    }
    if (code == 0) {
        snprintf(where, BACKUP_WHERE_MAX, "s3://%s/%s", bucket, key);
        code = s3_get(s, bucket, key, FILE_MAX, data, n, &why);
    }
    s3_close(s);
    return code == 0 || s3_failed(where, code, &why);
}

/* ---- folders ---- */

static bool failed(const char *where)
{
    cli_error("%s: %s", where, strerror(errno));
    return false;
}

/* The folder remembers the name, too. */
static bool flush_folder(const char *folder)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return ok;
}

static bool write_file(const char *folder, const char *name, const uint8_t *data, size_t n,
                       char where[BACKUP_WHERE_MAX])
{
    char part[BACKUP_WHERE_MAX + 8];
    if (snprintf(where, BACKUP_WHERE_MAX, "%s/%s", folder, name) >= BACKUP_WHERE_MAX) {
        errno = ENAMETOOLONG;
        return failed(folder);
    }
    snprintf(part, sizeof part, "%s.part", where);
    if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
        return failed(folder);
    }
    int fd = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return failed(part);
    }
    bool ok = cli_write(fd, data, n) && fsync(fd) == 0;
    ok = close(fd) == 0 && ok;
    if (!ok || rename(part, where) != 0) {
        failed(part);
        unlink(part);
        return false;
    }
    return flush_folder(folder) || failed(folder);
}

/* The newest backup in it, into where. */
static bool find_newest(const char *folder, char where[BACKUP_WHERE_MAX])
{
    char newest[256] = "";
    DIR *d = opendir(folder);
    if (d == NULL) {
        return failed(folder);
    }
    for (struct dirent *e = readdir(d); e != NULL; e = readdir(d)) {
        if (ends_so(e->d_name) && strcmp(e->d_name, newest) > 0) {
            snprintf(newest, sizeof newest, "%s", e->d_name);
        }
    }
    closedir(d);
    if (newest[0] == '\0') {
        cli_error("%s: there is no backup", folder);
        return false;
    }
    snprintf(where, BACKUP_WHERE_MAX, "%.1000s/%s", folder, newest);
    return true;
}

static bool read_file(const char *from, uint8_t **data, size_t *n, char where[BACKUP_WHERE_MAX])
{
    struct stat s;
    snprintf(where, BACKUP_WHERE_MAX, "%s", from);
    if (stat(from, &s) == 0 && S_ISDIR(s.st_mode) && !find_newest(from, where)) {
        return false;
    }
    int fd = open(where, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &s) != 0) {
        return failed(where);
    }
    if (!S_ISREG(s.st_mode) || s.st_size > FILE_MAX) {
        close(fd);
        cli_error("%s: this is no backup of a cluster", where);
        return false;
    }
    *data = xmalloc((size_t)s.st_size + 1);
    ssize_t got = 1;
    for (*n = 0; got > 0 && *n<(size_t)s.st_size; *n += got> 0 ? (size_t)got : 0) {
        got = cli_read(fd, *data + *n, (size_t)s.st_size - *n);
    }
    close(fd);
    if (got < 0) {
        free(*data);
        return failed(where);
    }
    return true;
}

bool backup_write(struct cli *c, const char *to, const char *name, const uint8_t *data, size_t n,
                  char where[BACKUP_WHERE_MAX])
{
    return in_s3(to) ? write_s3(c, to, name, data, n, where) : write_file(to, name, data, n, where);
}

bool backup_read(struct cli *c, const char *from, uint8_t **data, size_t *n,
                 char where[BACKUP_WHERE_MAX])
{
    return in_s3(from) ? read_s3(c, from, data, n, where) : read_file(from, data, n, where);
}
