/* See job_credentials.h. */
#include "client/worker/job_credentials.h"

#include <stdlib.h>
#include <string.h>

#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/message.h"

Sluice__FunctionAccess *job_credentials_get(struct job *j)
{
    pthread_mutex_lock(&j->lock);
    const uint8_t *encoded = j->access.len > 0 ? j->access.data : (const uint8_t *)"";
    Sluice__FunctionAccess *copy = sluice__function_access__unpack(NULL, j->access.len, encoded);
    pthread_mutex_unlock(&j->lock);
    sluice_assert(copy != NULL);
    return copy;
}

void job_credentials_free(Sluice__FunctionAccess *access)
{
    if (access != NULL && access->credentials != NULL) {
        explicit_bzero(access->credentials->secret, strlen(access->credentials->secret));
    }
    sluice__function_access__free_unpacked(access, NULL);
}

const char *job_credentials_get_ca_file(const struct job *j)
{
    const struct worker_settings *s = j->worker->settings;
    return s->aws_ca[0] != '\0' ? s->aws_ca : s->ca;
}

void job_credentials_set(struct job *j, const Sluice__FunctionAccess *access)
{
    ProtobufCBinaryData encoded = {0};
    if (access != NULL) {
        Sluice__FunctionAccess next = *access;
        char *endpoint = (char *)(uintptr_t)j->worker->settings->aws_endpoint;
        if (endpoint[0] != '\0') {
            next.endpoints = &endpoint;
            next.n_endpoints = 1;
        }
        encoded.data = message_pack(&next.base, &encoded.len);
    }
    pthread_mutex_lock(&j->lock);
    const ProtobufCBinaryData previous = j->access;
    j->access = encoded;
    pthread_mutex_unlock(&j->lock);
    if (previous.data != NULL) {
        explicit_bzero(previous.data, previous.len);
        free(previous.data);
    }
}
