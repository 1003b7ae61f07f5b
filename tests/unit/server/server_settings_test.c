/* Settings: flag over environment over file over default; wrong values and unknown names are refused with a reason that helps; variables of others stop nothing; files come as people save them. */
#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/settings_impl.h"

static int load(struct settings *s, const char **argv, const char **env, char err[256])
{
    int argc = 0;
    while (argv[argc] != NULL) {
        argc++;
    }
    bool help;
    return settings_load(s, argc, (char **)(uintptr_t)argv, (char **)(uintptr_t)env, &help, err);
}

static void precedence(void **state)
{
    (void)state;
    char path[] = "/tmp/sluice-settings-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    const char *text = "; a comment\nnode-id = 3\nlanes=2\ncache = 8MiB\n";
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    char flag[128];
    snprintf(flag, sizeof flag, "--config=%s", path);
    const char *argv[] = { "sluiced", flag, "--node-id", "5", NULL };
    const char *env[] = { "HOME=/", "SLUICE_LANES=4", "SLUICE_ENDPOINTS=ignored", NULL };
    struct settings s;
    char err[256];
    assert_int_equal(load(&s, argv, env, err), 0);
    assert_int_equal(s.node_id, 5);            /* flag */
    assert_int_equal(s.lanes, 4);              /* environment */
    assert_int_equal(s.cache, 8 << 20);        /* file */
    assert_int_equal(s.replicas, 3);           /* default */
    assert_string_equal(s.listen, "127.0.0.1:4570");
    unlink(path);
}

static void unknown_names_the_nearest(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    const char *argv[] = { "sluiced", "--node-di", "5", NULL };
    assert_int_equal(load(&s, argv, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "node-id"));
}

/* Variables that are no settings may come from anybody: the node starts, and says which it ignores. Those that Kubernetes sets for a service are expected. */
static void variables_of_others(void **state)
{
    (void)state;
    struct settings s, plain;
    char err[256];
    const char *none[] = { "sluiced", NULL };
    const char *kubernetes[] = {
        "SLUICE_SERVICE_HOST=10.96.0.7", "SLUICE_SERVICE_PORT=4570", "SLUICE_SERVICE_PORT_NATIVE=4570", "SLUICE_PORT=tcp://10.96.0.7:4570", "SLUICE_PORT_4570_TCP=tcp://10.96.0.7:4570",
        "SLUICE_PORT_4570_TCP_PROTO=tcp", "SLUICE_PORT_4570_TCP_PORT=4570", "SLUICE_PORT_4570_TCP_ADDR=10.96.0.7", "SLUICE_ADMIN_SERVICE_HOST=10.96.0.8", "SLUICE_ADMIN_PORT=tcp://10.96.0.8:4571", NULL,
    };
    settings_defaults(&plain);
    assert_int_equal(load(&s, none, kubernetes, err), 0);
    assert_string_equal(err, "");
    assert_memory_equal(&s, &plain, sizeof s);
    const char *unknown[] = { "SLUICE_TLS_CRT=x", "SLUICE_WIBBLE_WOBBLE=1", "SLUICE_PORT=4570", "SLUICE_LANES=2", NULL };
    assert_int_equal(load(&s, none, unknown, err), 0);
    assert_int_equal(s.lanes, 2);
    assert_non_null(strstr(err, "SLUICE_TLS_CRT (did you mean tls-c")); /* ca or cert */
    assert_non_null(strstr(err, "SLUICE_WIBBLE_WOBBLE, SLUICE_PORT"));
    const char *wrong[] = { "SLUICE_LANES=many", NULL };
    assert_int_equal(load(&s, none, wrong, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "SLUICE_LANES"));
}

static void not_as_services_name_theirs(void *arg, const char *name, const char *type, const char *def, const char *text)
{
    (void)type, (void)def, (void)text;
    (*(unsigned *)arg)++;
    if (settings_is_service_variable(name, "tcp://10.96.0.7:4570")) {
        fail_msg("setting %s: Kubernetes may set a variable of that name", name);
    }
}

static void no_setting_is_called_as_a_service(void **state)
{
    (void)state;
    unsigned n = 0;
    settings_each(not_as_services_name_theirs, &n);
    assert_true(n > 30);
}

/* Loads a configuration file of these bytes alone. */
static int load_bytes(struct settings *s, const char *text, size_t n, char err[256])
{
    char path[] = "/tmp/sluice-settings-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, n), n);
    close(fd);
    int rc = load(s, (const char *[]){"sluiced", "--config", path, NULL}, NULL, err);
    unlink(path);
    return rc;
}

static int load_text(struct settings *s, const char *text, char err[256]) { return load_bytes(s, text, strlen(text), err); }

/* What editors, spreadsheets and web pages make of a file changes nothing in what it says. */
static void files_as_people_save_them(void **state)
{
    (void)state;
    static const char *const same[] = {
        "node-id = 3\nregion = eu-west-1\nzone = rack 2\n", "\xef\xbb\xbfnode-id = 3\r\nregion = eu-west-1\r\n\r\nzone = rack 2",
        "node-id = 3\rregion = eu-west-1\rzone = rack 2\r", "node-id = 3 # this one\nregion = eu-west-1\t; Ireland\n  zone=rack 2   \n",
        "node-id = \"3\"\nregion = 'eu-west-1' # Ireland\nzone: \"rack 2\"\n", "node-id =\xc2\xa0" "3\nregion\xc2\xa0= eu-west-1\xc2\xa0\nzone = \xe2\x80\x9crack 2\xe2\x80\x9d\n",
        "# caf\xe9, in Latin-1\n\n \t\n;\nnode-id = 3\nregion = eu-west-1\nzone = rack 2\n\n\n",
    };
    struct settings s;
    char err[256];
    for (size_t i = 0; i < ARRAY_LEN(same); i++) {
        assert_int_equal(load_text(&s, same[i], err), 0);
        assert_int_equal(s.node_id, 3);
        assert_string_equal(s.region, "eu-west-1");
        assert_string_equal(s.zone, "rack 2");
    }
    assert_int_equal(load_text(&s, "zone = \"a # b\"\nvault = pkcs11:token=a;object=b#c\nkinesis = # none\nadmin = \"\"\n", err), 0);
    assert_string_equal(s.zone, "a # b");
    assert_string_equal(s.vault, "pkcs11:token=a;object=b#c"); /* no blank before: no remark */
    assert_string_equal(s.kinesis, "");
    assert_string_equal(s.admin, "");
    assert_string_equal(err, "");
    assert_int_equal(load_text(&s, "", err), 0);
    assert_non_null(strstr(err, "is empty, so the defaults apply"));
    char line[SETTING_MAX + 32] = "zone = a\ndata = /";
    size_t n = strlen(line);
    memset(line + n, 'd', 800);
    assert_int_equal(load_text(&s, line, err), 0);
    assert_int_equal(strlen(s.data), 801);
}

/* A file that cannot be read, or understood, never makes a node with defaults: that would be an open one. */
static void files_that_are_refused(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--config", "/tmp", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "/tmp: Is a directory"));
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--config", "/nowhere/sluice.conf", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "/nowhere/sluice.conf: No such file"));
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--config", "/proc/self/mem", NULL}, NULL, err), -EIO); /* opens, and fails when it is read: another start may help */
    assert_non_null(strstr(err, "/proc/self/mem: Input/output error"));
    static const char utf16[] = "\xff\xfez\0o\0n\0e\0=\0a\0\n";
    assert_int_equal(load_bytes(&s, utf16, sizeof utf16, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "save it as UTF-8"));
    assert_int_equal(load_bytes(&s, utf16 + 2, sizeof utf16 - 2, err), SLUICE_E_INVALID); /* without its byte order mark */
    assert_non_null(strstr(err, "save it as UTF-8"));
    static const char *const bad[][2] = {
        {"zone = a\n\nlanes = many\n", "line 3: setting lanes"}, {"zone = a\r\n[node]\r\n", "line 2: sections"}, {"zone\n", "line 1: \"zone\" is not of the form"},
        {"zone = \"a\n", "line 1: setting zone: the value has no closing quote"}, {"zone = \"a\" b\n", "line 1: setting zone: the value has no closing quote"},
        {"\nzonee = a\n", "line 2: unknown setting \"zonee\"; did you mean \"zone\"?"},
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(load_text(&s, bad[i][0], err), SLUICE_E_INVALID);
        assert_non_null(strstr(err, bad[i][1]));
    }
}

/* Quotes that no shell took off, and the line end of a file of variables, are no part of a value. */
static void quotes_around_values(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    const char *argv[] = { "sluiced", "--region=\"eu-west-1\"", NULL };
    const char *env[] = { "SLUICE_ACCOUNT='123456789012'\r", "SLUICE_LANES=\"2\"", "SLUICE_ZONE=rack \"2\"", NULL };
    assert_int_equal(load(&s, argv, env, err), 0);
    assert_string_equal(s.region, "eu-west-1");
    assert_string_equal(s.account, "123456789012");
    assert_int_equal(s.lanes, 2);
    assert_string_equal(s.zone, "rack \"2\"");
    static const char *const bad[] = {"--region=", "--region=\"eu-west-1", "--region=eu west", "--region=eu:west", "--region=eu/west"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(load(&s, (const char *[]){"sluiced", bad[i], NULL}, NULL, err), SLUICE_E_INVALID);
        assert_non_null(strstr(err, "setting region"));
    }
}

static void values_are_checked(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    settings_defaults(&s);
    static const char *const bad[][2] = {
        { "lanes", "65" }, { "lanes", "-1" }, { "lanes", "" }, { "lanes", "1x" }, { "cache", "1 EiB" }, { "cache", "99999999999999999999" }, { "join", "maybe" },
        { "memory", "18446744073709551615GiB" }, { "node-id", "0" },
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        err[0] = 0;
        struct settings before = s;
        assert_int_equal(settings_set(&s, bad[i][0], bad[i][1], err), SLUICE_E_INVALID);
        assert_non_null(strstr(err, bad[i][0]));
        assert_memory_equal(&before, &s, sizeof s);
    }
    assert_int_equal(settings_set(&s, "memory", "2GiB", err), 0);
    assert_true(s.memory == 2ull << 30);
    assert_int_equal(settings_set(&s, "join", "on", err), 0);
    assert_true(s.join);
}

static void checks_together(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    settings_defaults(&s);
    assert_int_equal(settings_check(&s, err), 0);
    assert_int_equal(settings_set(&s, "cluster", "1=a:1,2=b:2,3=[::1]:3", err), 0);
    assert_int_equal(settings_check(&s, err), 0);
    settings_set(&s, "node-id", "4", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID); /* not named, not joining */
    settings_set(&s, "join", "true", err);
    assert_int_equal(settings_check(&s, err), 0);
    settings_set(&s, "auth", "on", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID); /* without TLS no node could prove that it is one */
    assert_non_null(strstr(err, "tls"));
    settings_set(&s, "auth", "off", err);
    settings_set(&s, "cluster", "1=a:1,1=b:2", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    settings_set(&s, "cluster", "1=a", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    settings_defaults(&s);
    settings_set(&s, "listen", "4570", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    settings_defaults(&s);
    settings_set(&s, "controller-nodes", "2", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    settings_defaults(&s);
    settings_set(&s, "log-level", "loud", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    settings_defaults(&s);
    settings_set(&s, "kinesis-tls-cert", "cert.pem", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "needs kinesis-tls-key"));
    settings_set(&s, "kinesis-tls-key", "key.pem", err);
    assert_int_equal(settings_check(&s, err), 0);
    settings_set(&s, "kinesis-tls-cert", "", err);
    assert_int_equal(settings_check(&s, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "needs kinesis-tls-cert"));
}

/* Plain text beyond this machine only for those who say so; TLS only with all that it needs. */
static void tls(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    static const char *const near[] = {"--listen=127.0.0.1:1", "--listen=127.9.8.7:1", "--listen=localhost:1", "--listen=[::1]:1", "--kinesis=", "--admin="};
    for (size_t i = 0; i < ARRAY_LEN(near); i++) {
        assert_int_equal(load(&s, (const char *[]){"sluiced", near[i], NULL}, NULL, err), 0);
        assert_false(settings_tls(&s) || settings_auth(&s));
    }
    static const char *const far[] = {"--listen=0.0.0.0:1", "--listen=127.example.org:1", "--listen=[::]:1", "--kinesis=10.0.0.1:1", "--admin=host:1"};
    for (size_t i = 0; i < ARRAY_LEN(far); i++) {
        assert_int_equal(load(&s, (const char *[]){"sluiced", far[i], NULL}, NULL, err), SLUICE_E_INVALID);
        assert_non_null(strstr(err, "tls = off"));
        assert_int_equal(load(&s, (const char *[]){"sluiced", far[i], "--tls=off", NULL}, NULL, err), 0);
    }
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls=off", "--auth=on", NULL}, NULL, err), 0);
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls=off", "--auth=on", "--listen=0.0.0.0:1", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "setting auth"));
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls=off", "--auth=on", "--admin=[::]:1", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls=maybe", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls=on", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "tls-cert is missing"));
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls-key=k", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls-cert=c", "--tls-key=k", NULL}, NULL, err), SLUICE_E_INVALID);
    assert_non_null(strstr(err, "tls-ca is missing"));
    assert_int_equal(load(&s, (const char *[]){"sluiced", "--tls-cert=c", "--tls=off", NULL}, NULL, err), 0);
    assert_false(settings_tls(&s));
}

static void flags(void **state)
{
    (void)state;
    struct settings s;
    char err[256];
    const char *missing[] = { "sluiced", "--data", NULL };
    assert_int_equal(load(&s, missing, NULL, err), SLUICE_E_INVALID);
    const char *stray[] = { "sluiced", "data", NULL };
    assert_int_equal(load(&s, stray, NULL, err), SLUICE_E_INVALID);
    const char *boolean[] = { "sluiced", "--join", "--cluster=1=a:1", "--data=/x y", NULL };
    assert_int_equal(load(&s, boolean, NULL, err), 0);
    assert_true(s.join);
    assert_string_equal(s.data, "/x y");
    const char *help[] = { "sluiced", "--help", NULL };
    bool wanted = false;
    assert_int_equal(settings_load(&s, 2, (char **)(uintptr_t)help, NULL, &wanted, err), 0);
    assert_true(wanted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(precedence), cmocka_unit_test(unknown_names_the_nearest), cmocka_unit_test(values_are_checked), cmocka_unit_test(checks_together),
        cmocka_unit_test(tls), cmocka_unit_test(flags), cmocka_unit_test(variables_of_others), cmocka_unit_test(no_setting_is_called_as_a_service),
        cmocka_unit_test(files_as_people_save_them), cmocka_unit_test(files_that_are_refused), cmocka_unit_test(quotes_around_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
