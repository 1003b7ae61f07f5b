/* opensearch_auth.h: how an OpenSearch connection authenticates; the values of Connection.auth. */
#ifndef SLUICE_JOBS_OPENSEARCH_AUTH_H
#define SLUICE_JOBS_OPENSEARCH_AUTH_H

enum opensearch_auth {
    OPENSEARCH_AUTH_BASIC,   /* "basic" or "" */
    OPENSEARCH_AUTH_API_KEY, /* "api-key": the secret is the encoded key */
    /* "sigv4" and "sigv4-serverless": the secret is SECRET_KEY or SECRET_KEY:SESSION_TOKEN */
    OPENSEARCH_AUTH_SIGV4,
    OPENSEARCH_AUTH_SERVERLESS,
    OPENSEARCH_AUTH_UNKNOWN
};

enum opensearch_auth opensearch_parse_auth(const char *text);

#endif
