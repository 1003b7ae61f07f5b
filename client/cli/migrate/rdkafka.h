/* The part of librdkafka's stable ABI that a migration uses. The library is loaded at run time, so
 * that neither the build nor any other command needs it. Its opaque objects are `void *` here. */
#ifndef SLUICE_MIGRATE_RDKAFKA_H
#define SLUICE_MIGRATE_RDKAFKA_H

#include <sys/types.h>

#include "proto/base.h"
#include "proto/util/err.h"

enum {
    RD_E_BAD_MESSAGE = -199,
    RD_E_BAD_COMPRESSION = -198,
    RD_E_PARTITION_EOF = -191,
    RD_E_ALL_BROKERS_DOWN = -187,
    RD_E_NOT_IMPLEMENTED = -170,
    RD_E_AUTHENTICATION = -169,
    RD_E_NO_ENTRY = -156,
    RD_E_UNKNOWN_TOPIC = 3,
    RD_E_REQUEST_TIMED_OUT = 7,
    RD_E_TOPIC_AUTHORIZATION = 29
};
enum { RD_CONSUMER = 1, RD_CONF_UNKNOWN = -2, RD_RESOURCE_TOPIC = 2, RD_ADMIN_ANY = 0 };
enum { RD_CONFIG_OF_TOPIC = 1, RD_CONFIG_DEFAULT = 5, RD_GROUP_EMPTY = 5 };
enum { RD_OFFSET_EARLIEST = -2, RD_OFFSET_LATEST = -1 };

struct rd_message {
    int err;
    void *topic;
    int32_t partition;
    uint8_t *value;
    size_t value_len;
    uint8_t *key;
    size_t key_len;
    int64_t offset;
    void *internal;
};

struct rd_partition {
    char *topic;
    int32_t partition;
    int64_t offset;
    uint8_t *metadata;
    size_t metadata_len;
    void *opaque;
    int err;
    void *internal;
};

struct rd_partitions {
    int n, capacity;
    struct rd_partition *v;
};

struct rd_metadata {
    int n_brokers;
    void *brokers;
    int n_topics;
    struct {
        char *name;
        int n_partitions;
        void *partitions;
        int err;
    } * topics;
};

/* X(result, name without rd_kafka_, parameters) */
#define RDKAFKA_FUNCTIONS(X) \
    X(int, version, (void)) \
    X(const char *, err2str, (int)) \
    X(int, error_code, (void *)) \
    X(const char *, error_string, (void *)) \
    X(void, mem_free, (void *, void *)) \
    X(void *, conf_new, (void)) \
    X(void *, conf_dup, (void *)) \
    X(void, conf_destroy, (void *)) \
    X(int, conf_set, (void *, const char *, const char *, char *, size_t)) \
    X(void, conf_set_opaque, (void *, void *)) \
    X(void, conf_set_error_cb, (void *, void (*)(void *, int, const char *, void *))) \
    X(void *, new, (int, void *, char *, size_t)) \
    X(void, destroy, (void *)) \
    X(int, poll, (void *, int)) \
    X(char *, clusterid, (void *, int)) \
    X(int, metadata, (void *, int, void *, struct rd_metadata **, int)) \
    X(void, metadata_destroy, (struct rd_metadata *)) \
    X(void *, queue_new, (void *)) \
    X(void *, queue_poll, (void *, int)) \
    X(void, queue_destroy, (void *)) \
    X(void *, topic_new, (void *, const char *, void *)) \
    X(void, topic_destroy, (void *)) \
    X(int, consume_start_queue, (void *, int32_t, int64_t, void *)) \
    X(int, consume_stop, (void *, int32_t)) \
    X(struct rd_message *, consume_queue, (void *, int)) \
    X(const char *, message_errstr, (struct rd_message *)) \
    X(int64_t, message_timestamp, (struct rd_message *, int *)) \
    X(int, message_headers, (struct rd_message *, void **)) \
    X(void, message_destroy, (struct rd_message *)) \
    X(void *, headers_new, (size_t)) \
    X(void, headers_destroy, (void *)) \
    X(int, header_add, (void *, const char *, ssize_t, const void *, ssize_t)) \
    X(int, header_get_all, (void *, size_t, const char **, const void **, size_t *)) \
    X(struct rd_partitions *, topic_partition_list_new, (int)) \
    X(struct rd_partition *, topic_partition_list_add, (void *, const char *, int32_t)) \
    X(void, topic_partition_list_destroy, (void *)) \
    X(int, event_error, (void *)) \
    X(const char *, event_error_string, (void *)) \
    X(void, event_destroy, (void *)) \
    X(void *, AdminOptions_new, (void *, int)) \
    X(int, AdminOptions_set_request_timeout, (void *, int, char *, size_t)) \
    X(void *, AdminOptions_set_isolation_level, (void *, int)) \
    X(void *, AdminOptions_set_require_stable_offsets, (void *, int)) \
    X(void, AdminOptions_destroy, (void *)) \
    X(void *, TopicCollection_of_topic_names, (const char **, size_t)) \
    X(void, TopicCollection_destroy, (void *)) \
    X(void, DescribeTopics, (void *, void *, void *, void *)) \
    X(void **, DescribeTopics_result_topics, (void *, size_t *)) \
    X(const char *, TopicDescription_name, (void *)) \
    X(void *, TopicDescription_error, (void *)) \
    X(void *, TopicDescription_topic_id, (void *)) \
    X(void **, TopicDescription_partitions, (void *, size_t *)) \
    X(int, TopicPartitionInfo_partition, (void *)) \
    X(void *, TopicPartitionInfo_leader, (void *)) \
    X(const char *, Uuid_base64str, (void *)) \
    X(void *, ConfigResource_new, (int, const char *)) \
    X(void, ConfigResource_destroy_array, (void **, size_t)) \
    X(void, DescribeConfigs, (void *, void **, size_t, void *, void *)) \
    X(void **, DescribeConfigs_result_resources, (void *, size_t *)) \
    X(const char *, ConfigResource_name, (void *)) \
    X(int, ConfigResource_error, (void *)) \
    X(void **, ConfigResource_configs, (void *, size_t *)) \
    X(const char *, ConfigEntry_name, (void *)) \
    X(const char *, ConfigEntry_value, (void *)) \
    X(int, ConfigEntry_source, (void *)) \
    X(void, ListOffsets, (void *, void *, void *, void *)) \
    X(void **, ListOffsets_result_infos, (void *, size_t *)) \
    X(struct rd_partition *, ListOffsetsResultInfo_topic_partition, (void *)) \
    X(void, ListConsumerGroups, (void *, void *, void *)) \
    X(void **, ListConsumerGroups_result_valid, (void *, size_t *)) \
    X(void **, ListConsumerGroups_result_errors, (void *, size_t *)) \
    X(const char *, ConsumerGroupListing_group_id, (void *)) \
    X(int, ConsumerGroupListing_state, (void *)) \
    X(void *, ListConsumerGroupOffsets_new, (const char *, void *)) \
    X(void, ListConsumerGroupOffsets_destroy, (void *)) \
    X(void, ListConsumerGroupOffsets, (void *, void **, size_t, void *, void *)) \
    X(void **, ListConsumerGroupOffsets_result_groups, (void *, size_t *)) \
    X(void *, AclBindingFilter_new, \
      (int, const char *, int, const char *, const char *, int, int, char *, size_t)) \
    X(void, AclBinding_destroy, (void *)) \
    X(int, AclBinding_restype, (void *)) \
    X(char *, AclBinding_name, (void *)) \
    X(int, AclBinding_resource_pattern_type, (void *)) \
    X(char *, AclBinding_principal, (void *)) \
    X(char *, AclBinding_host, (void *)) \
    X(int, AclBinding_operation, (void *)) \
    X(int, AclBinding_permission_type, (void *)) \
    X(void, DescribeAcls, (void *, void *, void *, void *)) \
    X(void **, DescribeAcls_result_acls, (void *, size_t *)) \
    X(void, CreateAcls, (void *, void **, size_t, void *, void *)) \
    X(void **, CreateAcls_result_acls, (void *, size_t *)) \
    X(void *, acl_result_error, (void *)) \
    X(void *, group_result_error, (void *)) \
    X(struct rd_partitions *, group_result_partitions, (void *))

struct rdkafka {
#define X(result, name, parameters) __typeof__(result parameters) *(name);
    RDKAFKA_FUNCTIONS(X)
#undef X
};

/* Returns the length of a name from header_get_all(), which can contain zero bytes. The API omits
 * it, so this reads the private fields before the name. rdkafka_load() checks their layout. */
static inline size_t rdkafka_header_name_len(const char *name)
{
    struct {
        size_t name_len;
        void *value;
    } fields;
    memcpy(&fields, name - sizeof fields, sizeof fields);
    return fields.name_len;
}

/* Loads $SLUICE_LIBRDKAFKA, or else the system's library. It is never unloaded. */
bool rdkafka_load(struct rdkafka *rd, char err[ERR_MAX]);

#endif
