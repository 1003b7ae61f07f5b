/* role.c: see role.h. */
#include "client/worker/functions/role.h"

#include <time.h>

#include "client/worker/functions/process_log.h"
#include "client/worker/functions/relay.h"
#include "client/worker/job_credentials.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/function_identity.h"
#include "proto/jobs/releases.h"

/* Covers a process's start, and the clock skew that request signatures tolerate. */
enum { EXPIRY_MARGIN_MS = 20 * 60000 };

/* The services of the cluster. AWS_ENDPOINT_URL would redirect the others too. */
static const char *const endpoint_variables[] = {"AWS_ENDPOINT_URL_CLOUDWATCH",
                                                 "AWS_ENDPOINT_URL_CLOUDWATCH_LOGS",
                                                 "AWS_ENDPOINT_URL_DYNAMODB",
                                                 "AWS_ENDPOINT_URL_FIREHOSE",
                                                 "AWS_ENDPOINT_URL_IAM",
                                                 "AWS_ENDPOINT_URL_KINESIS",
                                                 "AWS_ENDPOINT_URL_KINESIS_ANALYTICS",
                                                 "AWS_ENDPOINT_URL_KMS",
                                                 "AWS_ENDPOINT_URL_LAMBDA",
                                                 "AWS_ENDPOINT_URL_STS"};

/* With `all_services`, requests for the services that the cluster lacks fail there too. */
static bool export_endpoints(const struct function *f, struct process_environment *e,
                             bool all_services, char err[ERR_MAX])
{
    /* A service's variable would override the general one. */
    if (function_has_general_endpoint(f->settings)) {
        return true;
    }
    int port = relay_listen(f->relay);
    if (port < 0) {
        return err_fail(err, "cannot open a port for its AWS requests: %s", strerror(-port));
    }
    for (size_t i = 0; i < ARRAY_LEN(endpoint_variables); i++) {
        process_environment_add(e, endpoint_variables[i], "http://127.0.0.1:%d", port);
    }
    if (all_services) {
        process_environment_add(e, "AWS_ENDPOINT_URL", "http://127.0.0.1:%d", port);
    }
    return true;
}

static bool export_credentials(const struct function *f, struct process_environment *e,
                               const Sluice__SessionCredentials *credentials, char err[ERR_MAX])
{
    if (function_role_is_expiring(f, credentials->expires_ms)) {
        return err_fail(err, "its role's credentials are about to expire and have not been "
                             "renewed: check this worker's clock and its connection to the nodes");
    }
    process_environment_add(e, "AWS_ACCESS_KEY_ID", "%s", credentials->access_key);
    process_environment_add(e, "AWS_SECRET_ACCESS_KEY", "%s", credentials->secret);
    process_environment_add(e, "AWS_SESSION_TOKEN", "%s", credentials->token);
    return true;
}

/* SDKs sign every request, and without a key they would search for this machine's own. */
static bool export_without_role(const struct function *f, struct process_environment *e,
                                char err[ERR_MAX])
{
    enum function_credentials own = function_get_credentials(f->settings);
    if (own == FUNCTION_CREDENTIALS_NONE) {
        process_environment_add(e, "AWS_ACCESS_KEY_ID", "test");
        process_environment_add(e, "AWS_SECRET_ACCESS_KEY", "test");
    }
    return export_endpoints(f, e, own != FUNCTION_CREDENTIALS_OWN, err);
}

bool function_role_export(const struct function *f, struct process_environment *e,
                          uint64_t *expires_ms, char err[ERR_MAX])
{
    Sluice__FunctionAccess *access = job_credentials_get(f->job);
    bool ok = true, always = f->job->worker->settings->endpoints_always;
    *expires_ms = 0;
    /* The author of an older version may not be allowed to pass the current role. */
    bool entitled = f->published == 0 || release_has_current_role(f->definition, f->published);
    if (access->credentials != NULL && entitled &&
        function_get_credentials(f->settings) == FUNCTION_CREDENTIALS_NONE) {
        *expires_ms = access->credentials->expires_ms;
        ok = export_credentials(f, e, access->credentials, err) &&
             export_endpoints(f, e, always, err);
    } else if (!f->job->worker->settings->endpoints_need_role) {
        ok = export_without_role(f, e, err);
    }
    job_credentials_free(access);
    return ok;
}

void function_role_warn(const struct function *f, struct process_log *log)
{
    const char *warning = function_check_endpoints(f->definition, f->settings);
    if (warning != NULL && f->job->worker->settings->endpoints_need_role) {
        job_log(f->job, "warning: %s", warning);
        process_log_add_warning(log, warning);
    }
}

bool function_role_is_expiring(const struct function *f, uint64_t expires_ms)
{
    if (expires_ms == 0) {
        return false;
    }
    Sluice__FunctionAccess *access = job_credentials_get(f->job);
    bool revoked = expires_ms <= access->revoked_expiry_ms;
    job_credentials_free(access);
    return revoked || (uint64_t)time(NULL) * 1000 + f->timeout_ms + EXPIRY_MARGIN_MS >= expires_ms;
}
