/* requests.h: every kind of request of the native protocol, once. The numbers, the names in metrics, the functions that take a request, and how its messages are read come from this list.
 *
 *   number   on the wire, even, never used again; the answer's is the next one. 46 and 64 are given out (frame.h)
 *   label    the name in metrics; actions.c and request.c have functions of that name
 *   sender   CALL: clients, by sluice_call(). OWN: the client library itself: producers, readers, subscriptions. NODES: only nodes of the cluster
 *   taker    the request_...() of server/native/ that takes it; `control` hands it to server/control/
 *   right    SHARD: to the stream or consumer. MESSAGE: what the message asks for. NONE: no policy is asked (server/access/actions.h)
 *   effect   CHANGES: the audit log names it */
#ifndef SLUICE_REQUESTS_H
#define SLUICE_REQUESTS_H

#include <stdbool.h>
#include <stdint.h>

/* clang-format off */
#define SLUICE_REQUESTS(X) \
    /* name, number, label, message, reply, sender, taker, right, effect */ \
    X(HELLO, 2, hello, hello, hello_reply, OWN, hello, NONE, READS) /* the first one of a connection */ \
    X(PUT, 4, put, put, put_reply, OWN, put, SHARD, CHANGES) \
    X(FETCH, 6, fetch, fetch, fetch_reply, OWN, fetch, SHARD, READS) \
    X(STREAM_CREATE, 8, stream_create, stream_create, stream_reply, CALL, control, MESSAGE, CHANGES) \
    X(STREAM_UPDATE, 10, stream_update, stream_update, stream_reply, CALL, control, MESSAGE, CHANGES) \
    X(STREAM_DELETE, 12, stream_delete, stream_delete, stream_reply, CALL, control, MESSAGE, CHANGES) \
    X(STREAM_LIST, 14, stream_list, stream_list, stream_list_reply, CALL, control, MESSAGE, READS) \
    X(STREAM_DESCRIBE, 16, stream_describe, stream_describe, stream_reply, CALL, control, MESSAGE, READS) /* with its shards and their leaders */ \
    X(CLUSTER_STATUS, 18, cluster_status, empty, cluster_status_reply, CALL, control, MESSAGE, READS) \
    X(POSITION, 20, position, position, position_reply, CALL, position, SHARD, READS) /* one of the five read positions as an offset */ \
    X(RESOLVE, 22, resolve, resolve, resolve_reply, CALL, resolve, SHARD, READS) /* what became of (producer, epoch, sequence) */ \
    X(NODE_CHANGE, 24, node_change, node_change, cluster_status_reply, CALL, control, MESSAGE, CHANGES) /* add, drain, remove */ \
    X(PING, 26, ping, empty, empty, CALL, ping, NONE, READS) \
    X(TRANSFER, 28, transfer, transfer, empty, CALL, control, MESSAGE, CHANGES) /* the leadership of a shard moves */ \
    X(STREAM_RESHARD, 30, stream_reshard, stream_reshard, stream_reply, CALL, control, MESSAGE, CHANGES) /* split, merge, another number of shards */ \
    X(CONSUMER_REGISTER, 32, consumer_register, consumer_register, consumer_reply, CALL, control, MESSAGE, CHANGES) \
    X(CONSUMER_REMOVE, 34, consumer_remove, consumer_remove, consumer_reply, CALL, control, MESSAGE, CHANGES) \
    X(CONSUMER_LIST, 36, consumer_list, consumer_list, consumer_list_reply, CALL, control, MESSAGE, READS) \
    X(RESOURCE_CHANGE, 38, resource_change, resource_change, resource_reply, CALL, control, MESSAGE, CHANGES) /* tags and policies of streams and consumers */ \
    X(RESOURCE_GET, 40, resource_get, resource_get, resource_reply, CALL, control, MESSAGE, READS) \
    X(ACCOUNT, 42, account, account_change, account_reply, CALL, control, MESSAGE, CHANGES) /* settings of an account */ \
    X(SUBSCRIBE, 44, subscribe, subscribe, subscribe_reply, OWN, subscribe, SHARD, READS) /* after the answer FRAME_PUSH, again and again */ \
    X(KEY_CHANGE, 48, key_change, key_change, key_reply, CALL, control, MESSAGE, CHANGES) /* KMS keys, their aliases and materials */ \
    X(KEY_LIST, 50, key_list, key_list, key_list_reply, CALL, control, MESSAGE, READS) \
    X(ACCESS_CHANGE, 52, access_change, access_change, access_reply, CALL, control, MESSAGE, CHANGES) /* users, their access keys, policies */ \
    X(ACCESS_LIST, 54, access_list, access_list, access_list_reply, CALL, control, MESSAGE, READS) \
    X(STREAM_LOAD, 56, stream_load, stream_load, stream_load_reply, CALL, control, MESSAGE, READS) /* what is written to it, and how it scales */ \
    X(REBALANCE, 58, rebalance, rebalance, rebalance_reply, CALL, control, MESSAGE, CHANGES) /* replicas and leaderships move to nodes with less to do */ \
    X(APPLICATION_SYNC, 60, application_sync, application_sync, application_sync_reply, CALL, application, SHARD, CHANGES) /* a worker's heartbeat: what it has, gives back, and gets */ \
    X(ITEMS, 62, items, items, items_reply, CALL, items, SHARD, CHANGES) /* of an application's group: versioned items */ \
    X(FORWARD, 66, forward, forward, forward_reply, NODES, control, NONE, CHANGES) /* a client's control request, handed to the controller's leader */ \
    X(REPORT, 68, report, report, report_reply, NODES, control, NONE, READS) /* what replicas a node has, for the controller's leader */ \
    X(REPLICA, 70, replica, replica_order, empty, NODES, control, NONE, CHANGES) /* the controller's order to the leader of a group */ \
    X(FORM, 72, form, form, form_reply, NODES, control, MESSAGE, CHANGES) /* is there a cluster? let me join it */ \
    X(APPLICATION_CHECKPOINT, 74, application_checkpoint, application_checkpoint, application_checkpoint_reply, CALL, application, SHARD, CHANGES) /* how far it is */ \
    X(APPLICATION, 76, application, application, application_reply, CALL, application, SHARD, READS) /* its leases, workers and lag */ \
    X(APPLICATION_RESET, 78, application_reset, application_reset, application_reply, CALL, application, SHARD, CHANGES) \
    X(APPLICATION_STREAMS, 100, application_streams, application_streams, application_reply, CALL, application, SHARD, CHANGES) /* other streams to read */ \
    X(USAGE, 80, usage, usage, usage_reply, CALL, control, MESSAGE, READS) /* what streams and consumers used, by hours and days */ \
    X(USAGE_REPORT, 82, usage_report, usage_report, empty, NODES, control, NONE, READS) /* what a node counted, for the controller's leader */ \
    X(FENCE, 84, fence, fence, fence_reply, CALL, fence, SHARD, CHANGES) /* begins an epoch of a fenced producer: exactly once from stream to stream */ \
    X(JOB_CHANGE, 86, job_change, job_change, job_reply, CALL, control, MESSAGE, CHANGES) /* what workers run for users: deliveries and their like */ \
    X(JOB_LIST, 88, job_list, job_list, job_list_reply, CALL, control, MESSAGE, READS) \
    X(JOB_TASK, 90, job_task, job_task, job_task_reply, CALL, control, MESSAGE, READS) /* a job with its secrets, for who acts for it */ \
    X(CONNECTION_CHANGE, 92, connection_change, connection_change, connection_reply, CALL, control, MESSAGE, CHANGES) /* named addresses with their secrets */ \
    X(CONNECTION_LIST, 94, connection_list, connection_list, connection_list_reply, CALL, control, MESSAGE, READS) \
    X(METRICS, 96, metrics, metrics, metrics_reply, CALL, control, MESSAGE, READS) /* what was measured, period by period; or which metrics there are */ \
    X(CHRONICLE_REPORT, 98, chronicle_report, chronicle_report, empty, NODES, control, NONE, READS) /* what a node measured, for the controller's leader */ \
    X(DIRECT_TRIM, 102, direct_trim, direct_trim, direct_trim_reply, CALL, trim, SHARD, CHANGES) /* direct puts that a delivery has behind it */ \
    X(BACKUP, 104, backup, backup, backup_reply, CALL, control, MESSAGE, CHANGES) /* a copy of the controller's state. Changes nothing, but the audit log shall name it */ \
    X(RESTORE, 106, restore, restore, restore_reply, CALL, control, MESSAGE, CHANGES) /* keys, users, connections and jobs of such a copy */ \
    X(INVOKE, 108, invoke, invoke, invoke_reply, CALL, invoke, MESSAGE, READS) /* calls a function on one of the workers; payload: its event, then its answer */ \
    X(WORK_TAKE, 110, work_take, work_take, work, CALL, work_take, MESSAGE, READS) /* a worker waits for something to do */ \
    X(WORK_DONE, 112, work_done, work_done, empty, CALL, work_done, MESSAGE, READS) /* and has done it */ \
    X(STATEMENT, 114, statement, statement, statement_reply, CALL, statement, MESSAGE, READS) /* SQL, run by one of the workers; payload of the answer: the rows */ \
    X(JOB_STATUS, 116, job_status, job_status_query, job_status_reply, CALL, job_status, MESSAGE, READS) \
    X(JOB_PROGRESS, 118, job_progress, job_progress, job_progress_reply, NODES, job_progress, NONE, READS)
/* clang-format on */

enum request_sender { REQUEST_CALL, REQUEST_OWN, REQUEST_NODES };
enum request_right { REQUEST_RIGHT_NONE, REQUEST_RIGHT_SHARD, REQUEST_RIGHT_MESSAGE };
enum request_effect { REQUEST_READS, REQUEST_CHANGES };

struct ProtobufCMessageDescriptor;
struct request_info {
    const char *label;
    const struct ProtobufCMessageDescriptor *message, *reply;
    enum request_sender sender;
    enum request_right right;
    enum request_effect effect;
    bool control; /* the controller takes it */
};
/* kind: of the request. NULL: there is none of that number. */
const struct request_info *request_info(uint8_t kind);
/* May clients send it? */
bool request_of_clients(uint8_t kind);

#endif
