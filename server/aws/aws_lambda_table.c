/* aws_lambda_table.c: the inputs of all operations: types, bounds, patterns. Written by make_model: do not edit. */
/* clang-format off */
#include "server/aws/aws_model.h"

#include "proto/base.h"

#define BOUNDS(from, to) .bounded = true, .min = from, .max = to
#define MEMBERS(table) .members = table, .n_members = ARRAY_LEN(table)
#define VALUES(table) .values = table, .n_values = ARRAY_LEN(table)

static const struct aws_shape NamespacedFunctionName = {.name = "NamespacedFunctionName", .type = AWS_STRING, BOUNDS(1, 256),
    .pattern = "(arn:(aws[a-zA-Z-]*)?:lambda:)?((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:)?(\\d{12}:)?(function:)?([a-zA-Z0-9-_\\.]+)(:(\\$LATEST(\\.PUBLISHED)?|[a-zA-Z0-9-_]+))?",
    .match = "[a-zA-Z0-9:_.$-]+"};
static const struct aws_shape StatementId = {.name = "StatementId", .type = AWS_STRING, BOUNDS(1, 100), .pattern = "([a-zA-Z0-9-_]+)", .match = "[a-zA-Z0-9-_]+"};
static const struct aws_shape Action = {.name = "Action", .type = AWS_STRING, BOUNDS(0, 10000),
    .pattern = "(lambda:[*]|lambda:[a-zA-Z]+|[*])",
    .match = "lambda:[*]|lambda:[a-zA-Z]+|[*]"};
static const struct aws_shape Principal = {.name = "Principal", .type = AWS_STRING, BOUNDS(0, 2048)};
static const struct aws_shape Arn = {.name = "Arn", .type = AWS_STRING, BOUNDS(0, 10000),
    .pattern = "arn:(aws[a-zA-Z0-9-]*):([a-zA-Z0-9\\-])+:((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1})?:(\\d{12})?:(.*)",
    .match = "arn:.*"};
static const char *const values_FunctionUrlAuthType[] = {"NONE", "AWS_IAM"};
static const struct aws_shape FunctionUrlAuthType = {.name = "FunctionUrlAuthType", .type = AWS_STRING, VALUES(values_FunctionUrlAuthType)};
static const struct aws_shape InvokedViaFunctionUrl = {.name = "InvokedViaFunctionUrl", .type = AWS_BOOLEAN};
static const struct aws_shape SourceOwner = {.name = "SourceOwner", .type = AWS_STRING, BOUNDS(0, 12), .pattern = "\\d{12}"};
static const struct aws_shape EventSourceToken = {.name = "EventSourceToken", .type = AWS_STRING, BOUNDS(0, 256), .pattern = "[a-zA-Z0-9._\\-]+"};
static const struct aws_shape NumericLatestPublishedOrAliasQualifier = {.name = "NumericLatestPublishedOrAliasQualifier", .type = AWS_STRING, BOUNDS(1, 128),
    .pattern = "\\$(LATEST(\\.PUBLISHED)?)|[a-zA-Z0-9-_$]+",
    .match = "[a-zA-Z0-9_.$-]+"};
static const struct aws_shape String = {.name = "String", .type = AWS_STRING};
static const struct aws_shape PrincipalOrgID = {.name = "PrincipalOrgID", .type = AWS_STRING, BOUNDS(12, 34), .pattern = "o-[a-z0-9]{10,32}"};
static const struct aws_member members_AddPermissionRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_StatementId, true, &StatementId},
    {AWS_M_Action, true, &Action},
    {AWS_M_Principal, true, &Principal},
    {AWS_M_SourceArn, false, &Arn},
    {AWS_M_FunctionUrlAuthType, false, &FunctionUrlAuthType},
    {AWS_M_InvokedViaFunctionUrl, false, &InvokedViaFunctionUrl},
    {AWS_M_SourceAccount, false, &SourceOwner},
    {AWS_M_EventSourceToken, false, &EventSourceToken},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
    {AWS_M_RevisionId, false, &String},
    {AWS_M_PrincipalOrgID, false, &PrincipalOrgID},
};
static const struct aws_shape AddPermissionRequest = {.name = "AddPermissionRequest", .type = AWS_STRUCTURE, MEMBERS(members_AddPermissionRequest)};
static const struct aws_shape FunctionName = {.name = "FunctionName", .type = AWS_STRING, BOUNDS(1, 140),
    .pattern = "(arn:(aws[a-zA-Z-]*)?:lambda:)?((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:)?(\\d{12}:)?(function:)?([a-zA-Z0-9-_]+)(:(\\$LATEST|[a-zA-Z0-9-_]+))?",
    .match = "[a-zA-Z0-9:_$-]+"};
static const struct aws_shape Alias = {.name = "Alias", .type = AWS_STRING, BOUNDS(1, 128)};
static const struct aws_shape VersionWithLatestPublished = {.name = "VersionWithLatestPublished", .type = AWS_STRING, BOUNDS(1, 1024),
    .pattern = "(\\$LATEST(\\.PUBLISHED)?|[0-9]+)",
    .match = "[$]LATEST|[0-9]+"};
static const struct aws_shape Description = {.name = "Description", .type = AWS_STRING, BOUNDS(0, 256)};
static const struct aws_shape AdditionalVersion = {.name = "AdditionalVersion", .type = AWS_STRING, BOUNDS(1, 1024), .pattern = "[0-9]+"};
static const struct aws_shape Weight = {.name = "Weight", .type = AWS_DOUBLE, BOUNDS(0.0, 1.0)};
static const struct aws_shape AdditionalVersionWeights = {.name = "AdditionalVersionWeights", .type = AWS_MAP, .key = &AdditionalVersion, .item = &Weight};
static const struct aws_member members_AliasRoutingConfiguration[] = {
    {AWS_M_AdditionalVersionWeights, false, &AdditionalVersionWeights},
};
static const struct aws_shape AliasRoutingConfiguration = {.name = "AliasRoutingConfiguration", .type = AWS_STRUCTURE, MEMBERS(members_AliasRoutingConfiguration)};
static const struct aws_member members_CreateAliasRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Name, true, &Alias},
    {AWS_M_FunctionVersion, true, &VersionWithLatestPublished},
    {AWS_M_Description, false, &Description},
    {AWS_M_RoutingConfig, false, &AliasRoutingConfiguration},
};
static const struct aws_shape CreateAliasRequest = {.name = "CreateAliasRequest", .type = AWS_STRUCTURE, MEMBERS(members_CreateAliasRequest)};
static const struct aws_shape Enabled = {.name = "Enabled", .type = AWS_BOOLEAN};
static const struct aws_shape BatchSize = {.name = "BatchSize", .type = AWS_INTEGER, BOUNDS(1, 10000)};
static const struct aws_shape Pattern = {.name = "Pattern", .type = AWS_STRING, BOUNDS(0, 4096), .pattern = "[\\s\\S]*"};
static const struct aws_member members_Filter[] = {
    {AWS_M_Pattern, false, &Pattern},
};
static const struct aws_shape Filter = {.name = "Filter", .type = AWS_STRUCTURE, MEMBERS(members_Filter)};
static const struct aws_shape FilterList = {.name = "FilterList", .type = AWS_LIST, .item = &Filter};
static const struct aws_member members_FilterCriteria[] = {
    {AWS_M_Filters, false, &FilterList},
};
static const struct aws_shape FilterCriteria = {.name = "FilterCriteria", .type = AWS_STRUCTURE, MEMBERS(members_FilterCriteria)};
static const struct aws_shape KMSKeyArn = {.name = "KMSKeyArn", .type = AWS_STRING, BOUNDS(0, 10000),
    .pattern = "(arn:(aws[a-zA-Z-]*)?:[a-z0-9-.]+:.*)|()",
    .match = "|arn:.*"};
static const char *const values_EventSourceMappingMetric[] = {"EventCount", "ErrorCount", "KafkaMetrics"};
static const struct aws_shape EventSourceMappingMetric = {.name = "EventSourceMappingMetric", .type = AWS_STRING, VALUES(values_EventSourceMappingMetric)};
static const struct aws_shape EventSourceMappingMetricList = {.name = "EventSourceMappingMetricList", .type = AWS_LIST, BOUNDS(0, 3), .item = &EventSourceMappingMetric};
static const struct aws_member members_EventSourceMappingMetricsConfig[] = {
    {AWS_M_Metrics, false, &EventSourceMappingMetricList},
};
static const struct aws_shape EventSourceMappingMetricsConfig = {.name = "EventSourceMappingMetricsConfig", .type = AWS_STRUCTURE,
    MEMBERS(members_EventSourceMappingMetricsConfig)};
static const char *const values_EventSourceMappingSystemLogLevel[] = {"DEBUG", "INFO", "WARN"};
static const struct aws_shape EventSourceMappingSystemLogLevel = {.name = "EventSourceMappingSystemLogLevel", .type = AWS_STRING,
    VALUES(values_EventSourceMappingSystemLogLevel)};
static const struct aws_member members_EventSourceMappingLoggingConfig[] = {
    {AWS_M_SystemLogLevel, false, &EventSourceMappingSystemLogLevel},
};
static const struct aws_shape EventSourceMappingLoggingConfig = {.name = "EventSourceMappingLoggingConfig", .type = AWS_STRUCTURE,
    MEMBERS(members_EventSourceMappingLoggingConfig)};
static const struct aws_shape ScalingConfig = {.name = "ScalingConfig", .type = AWS_STRUCTURE};
static const struct aws_shape MaximumBatchingWindowInSeconds = {.name = "MaximumBatchingWindowInSeconds", .type = AWS_INTEGER, BOUNDS(0, 300)};
static const struct aws_shape ParallelizationFactor = {.name = "ParallelizationFactor", .type = AWS_INTEGER, BOUNDS(1, 10)};
static const char *const values_EventSourcePosition[] = {"TRIM_HORIZON", "LATEST", "AT_TIMESTAMP"};
static const struct aws_shape EventSourcePosition = {.name = "EventSourcePosition", .type = AWS_STRING, VALUES(values_EventSourcePosition)};
static const struct aws_shape Date = {.name = "Date", .type = AWS_TIMESTAMP};
static const struct aws_shape DestinationArn = {.name = "DestinationArn", .type = AWS_STRING, BOUNDS(0, 350),
    .pattern = "$|kafka://([^.]([a-zA-Z0-9\\-_.]{0,248}))|arn:(aws[a-zA-Z0-9-]*):([a-zA-Z0-9\\-])+:((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1})?:(\\d{12})?:(.*)",
    .match = "|kafka://.*|arn:.*"};
static const struct aws_member members_OnSuccess[] = {
    {AWS_M_Destination, false, &DestinationArn},
};
static const struct aws_shape OnSuccess = {.name = "OnSuccess", .type = AWS_STRUCTURE, MEMBERS(members_OnSuccess)};
static const struct aws_member members_OnFailure[] = {
    {AWS_M_Destination, false, &DestinationArn},
};
static const struct aws_shape OnFailure = {.name = "OnFailure", .type = AWS_STRUCTURE, MEMBERS(members_OnFailure)};
static const struct aws_member members_DestinationConfig[] = {
    {AWS_M_OnSuccess, false, &OnSuccess},
    {AWS_M_OnFailure, false, &OnFailure},
};
static const struct aws_shape DestinationConfig = {.name = "DestinationConfig", .type = AWS_STRUCTURE, MEMBERS(members_DestinationConfig)};
static const struct aws_shape MaximumRecordAgeInSeconds = {.name = "MaximumRecordAgeInSeconds", .type = AWS_INTEGER, BOUNDS(-1, 604800)};
static const struct aws_shape BisectBatchOnFunctionError = {.name = "BisectBatchOnFunctionError", .type = AWS_BOOLEAN};
static const struct aws_shape MaximumRetryAttemptsEventSourceMapping = {.name = "MaximumRetryAttemptsEventSourceMapping", .type = AWS_INTEGER, BOUNDS(-1, 10000)};
static const struct aws_shape TagKey = {.name = "TagKey", .type = AWS_STRING, BOUNDS(1, 128)};
static const struct aws_shape TagValue = {.name = "TagValue", .type = AWS_STRING, BOUNDS(0, 256)};
static const struct aws_shape Tags = {.name = "Tags", .type = AWS_MAP, .key = &TagKey, .item = &TagValue};
static const struct aws_shape TumblingWindowInSeconds = {.name = "TumblingWindowInSeconds", .type = AWS_INTEGER, BOUNDS(0, 900)};
static const struct aws_shape Topic = {.name = "Topic", .type = AWS_STRING, BOUNDS(1, 249), .pattern = "[^.]([a-zA-Z0-9\\-_.]+)", .match = "[^.][a-zA-Z0-9\\-_.]+"};
static const struct aws_shape Topics = {.name = "Topics", .type = AWS_LIST, BOUNDS(1, 1), .item = &Topic};
static const struct aws_shape Queue = {.name = "Queue", .type = AWS_STRING, BOUNDS(1, 1000), .pattern = "[\\s\\S]*"};
static const struct aws_shape Queues = {.name = "Queues", .type = AWS_LIST, BOUNDS(1, 1), .item = &Queue};
static const struct aws_shape SourceAccessConfiguration = {.name = "SourceAccessConfiguration", .type = AWS_STRUCTURE};
static const struct aws_shape SourceAccessConfigurations = {.name = "SourceAccessConfigurations", .type = AWS_LIST, BOUNDS(0, 23), .item = &SourceAccessConfiguration};
static const struct aws_shape SelfManagedEventSource = {.name = "SelfManagedEventSource", .type = AWS_STRUCTURE};
static const char *const values_FunctionResponseType[] = {"ReportBatchItemFailures"};
static const struct aws_shape FunctionResponseType = {.name = "FunctionResponseType", .type = AWS_STRING, VALUES(values_FunctionResponseType)};
static const struct aws_shape FunctionResponseTypeList = {.name = "FunctionResponseTypeList", .type = AWS_LIST, BOUNDS(0, 1), .item = &FunctionResponseType};
static const struct aws_shape AmazonManagedKafkaEventSourceConfig = {.name = "AmazonManagedKafkaEventSourceConfig", .type = AWS_STRUCTURE};
static const struct aws_shape SelfManagedKafkaEventSourceConfig = {.name = "SelfManagedKafkaEventSourceConfig", .type = AWS_STRUCTURE};
static const struct aws_shape DocumentDBEventSourceConfig = {.name = "DocumentDBEventSourceConfig", .type = AWS_STRUCTURE};
static const struct aws_shape ProvisionedPollerConfig = {.name = "ProvisionedPollerConfig", .type = AWS_STRUCTURE};
static const struct aws_member members_CreateEventSourceMappingRequest[] = {
    {AWS_M_EventSourceArn, false, &Arn},
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Enabled, false, &Enabled},
    {AWS_M_BatchSize, false, &BatchSize},
    {AWS_M_FilterCriteria, false, &FilterCriteria},
    {AWS_M_KMSKeyArn, false, &KMSKeyArn},
    {AWS_M_MetricsConfig, false, &EventSourceMappingMetricsConfig},
    {AWS_M_LoggingConfig, false, &EventSourceMappingLoggingConfig},
    {AWS_M_ScalingConfig, false, &ScalingConfig},
    {AWS_M_MaximumBatchingWindowInSeconds, false, &MaximumBatchingWindowInSeconds},
    {AWS_M_ParallelizationFactor, false, &ParallelizationFactor},
    {AWS_M_StartingPosition, false, &EventSourcePosition},
    {AWS_M_StartingPositionTimestamp, false, &Date},
    {AWS_M_DestinationConfig, false, &DestinationConfig},
    {AWS_M_MaximumRecordAgeInSeconds, false, &MaximumRecordAgeInSeconds},
    {AWS_M_BisectBatchOnFunctionError, false, &BisectBatchOnFunctionError},
    {AWS_M_MaximumRetryAttempts, false, &MaximumRetryAttemptsEventSourceMapping},
    {AWS_M_Tags, false, &Tags},
    {AWS_M_TumblingWindowInSeconds, false, &TumblingWindowInSeconds},
    {AWS_M_Topics, false, &Topics},
    {AWS_M_Queues, false, &Queues},
    {AWS_M_SourceAccessConfigurations, false, &SourceAccessConfigurations},
    {AWS_M_SelfManagedEventSource, false, &SelfManagedEventSource},
    {AWS_M_FunctionResponseTypes, false, &FunctionResponseTypeList},
    {AWS_M_AmazonManagedKafkaEventSourceConfig, false, &AmazonManagedKafkaEventSourceConfig},
    {AWS_M_SelfManagedKafkaEventSourceConfig, false, &SelfManagedKafkaEventSourceConfig},
    {AWS_M_DocumentDBEventSourceConfig, false, &DocumentDBEventSourceConfig},
    {AWS_M_ProvisionedPollerConfig, false, &ProvisionedPollerConfig},
};
static const struct aws_shape CreateEventSourceMappingRequest = {.name = "CreateEventSourceMappingRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_CreateEventSourceMappingRequest)};
static const struct aws_shape Runtime = {.name = "Runtime", .type = AWS_STRING};
static const struct aws_shape RoleArn = {.name = "RoleArn", .type = AWS_STRING, BOUNDS(0, 10000),
    .pattern = "arn:(aws[a-zA-Z-]*)?:iam::\\d{12}:role/?[a-zA-Z_0-9+=,.@\\-_/]+",
    .match = "arn:.*:iam::\\d{12}:role/.+"};
static const struct aws_shape Handler = {.name = "Handler", .type = AWS_STRING, BOUNDS(0, 128), .pattern = "[^\\s]+"};
static const struct aws_shape Blob = {.name = "Blob", .type = AWS_BLOB, .sensitive = true};
static const struct aws_shape S3Bucket = {.name = "S3Bucket", .type = AWS_STRING, BOUNDS(3, 63)};
static const struct aws_shape S3Key = {.name = "S3Key", .type = AWS_STRING, BOUNDS(1, 1024), .pattern = ".*"};
static const struct aws_shape S3ObjectVersion = {.name = "S3ObjectVersion", .type = AWS_STRING, BOUNDS(1, 1024), .pattern = ".*"};
static const char *const values_S3ObjectStorageMode[] = {"COPY", "REFERENCE"};
static const struct aws_shape S3ObjectStorageMode = {.name = "S3ObjectStorageMode", .type = AWS_STRING, VALUES(values_S3ObjectStorageMode)};
static const struct aws_member members_FunctionCode[] = {
    {AWS_M_ZipFile, false, &Blob},
    {AWS_M_S3Bucket, false, &S3Bucket},
    {AWS_M_S3Key, false, &S3Key},
    {AWS_M_S3ObjectVersion, false, &S3ObjectVersion},
    {AWS_M_S3ObjectStorageMode, false, &S3ObjectStorageMode},
    {AWS_M_ImageUri, false, &String},
    {AWS_M_SourceKMSKeyArn, false, &KMSKeyArn},
};
static const struct aws_shape FunctionCode = {.name = "FunctionCode", .type = AWS_STRUCTURE, MEMBERS(members_FunctionCode)};
static const struct aws_shape Timeout = {.name = "Timeout", .type = AWS_INTEGER, BOUNDS(1, 5400)};
static const struct aws_shape MemorySize = {.name = "MemorySize", .type = AWS_INTEGER, BOUNDS(128, 32768)};
static const struct aws_shape Boolean = {.name = "Boolean", .type = AWS_BOOLEAN};
static const char *const values_FunctionVersionLatestPublished[] = {"LATEST_PUBLISHED"};
static const struct aws_shape FunctionVersionLatestPublished = {.name = "FunctionVersionLatestPublished", .type = AWS_STRING,
    VALUES(values_FunctionVersionLatestPublished)};
static const struct aws_shape SubnetId = {.name = "SubnetId", .type = AWS_STRING, BOUNDS(0, 1024), .pattern = "subnet-[0-9a-z]*"};
static const struct aws_shape SubnetIds = {.name = "SubnetIds", .type = AWS_LIST, BOUNDS(0, 16), .item = &SubnetId};
static const struct aws_shape SecurityGroupId = {.name = "SecurityGroupId", .type = AWS_STRING, BOUNDS(0, 1024), .pattern = "sg-[0-9a-zA-Z]*"};
static const struct aws_shape SecurityGroupIds = {.name = "SecurityGroupIds", .type = AWS_LIST, BOUNDS(0, 5), .item = &SecurityGroupId};
static const struct aws_shape NullableBoolean = {.name = "NullableBoolean", .type = AWS_BOOLEAN};
static const struct aws_member members_VpcConfig[] = {
    {AWS_M_SubnetIds, false, &SubnetIds},
    {AWS_M_SecurityGroupIds, false, &SecurityGroupIds},
    {AWS_M_Ipv6AllowedForDualStack, false, &NullableBoolean},
};
static const struct aws_shape VpcConfig = {.name = "VpcConfig", .type = AWS_STRUCTURE, MEMBERS(members_VpcConfig)};
static const char *const values_PackageType[] = {"Zip", "Image"};
static const struct aws_shape PackageType = {.name = "PackageType", .type = AWS_STRING, VALUES(values_PackageType)};
static const struct aws_shape ResourceArn = {.name = "ResourceArn", .type = AWS_STRING, BOUNDS(0, 10000),
    .pattern = "(arn:(aws[a-zA-Z-]*)?:[a-z0-9-.]+:.*)|()",
    .match = "|arn:.*"};
static const struct aws_member members_DeadLetterConfig[] = {
    {AWS_M_TargetArn, false, &ResourceArn},
};
static const struct aws_shape DeadLetterConfig = {.name = "DeadLetterConfig", .type = AWS_STRUCTURE, MEMBERS(members_DeadLetterConfig)};
static const struct aws_shape EnvironmentVariableName = {.name = "EnvironmentVariableName", .type = AWS_STRING, .sensitive = true,
    .pattern = "[a-zA-Z]([a-zA-Z0-9_])+",
    .match = "[a-zA-Z][a-zA-Z0-9_]+"};
static const struct aws_shape EnvironmentVariableValue = {.name = "EnvironmentVariableValue", .type = AWS_STRING, .sensitive = true};
static const struct aws_shape EnvironmentVariables = {.name = "EnvironmentVariables", .type = AWS_MAP, .sensitive = true, .key = &EnvironmentVariableName,
    .item = &EnvironmentVariableValue};
static const struct aws_member members_Environment[] = {
    {AWS_M_Variables, false, &EnvironmentVariables},
};
static const struct aws_shape Environment = {.name = "Environment", .type = AWS_STRUCTURE, MEMBERS(members_Environment)};
static const char *const values_TracingMode[] = {"Active", "PassThrough"};
static const struct aws_shape TracingMode = {.name = "TracingMode", .type = AWS_STRING, VALUES(values_TracingMode)};
static const struct aws_member members_TracingConfig[] = {
    {AWS_M_Mode, false, &TracingMode},
};
static const struct aws_shape TracingConfig = {.name = "TracingConfig", .type = AWS_STRUCTURE, MEMBERS(members_TracingConfig)};
static const struct aws_shape LayerVersionArn = {.name = "LayerVersionArn", .type = AWS_STRING, BOUNDS(1, 2048),
    .pattern = "((arn:(aws[a-zA-Z-]*)?:lambda:(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:\\d{12}:layer:[a-zA-Z0-9-_]+:[0-9]+)|(arn:[a-zA-Z0-9-]+:lambda:::awslayer:[a-zA-Z0-9-_]+))",
    .match = "arn:.*"};
static const struct aws_shape LayerList = {.name = "LayerList", .type = AWS_LIST, .item = &LayerVersionArn};
static const struct aws_shape FileSystemConfig = {.name = "FileSystemConfig", .type = AWS_STRUCTURE};
static const struct aws_shape FileSystemConfigList = {.name = "FileSystemConfigList", .type = AWS_LIST, BOUNDS(0, 1), .item = &FileSystemConfig};
static const struct aws_shape CodeSigningConfigArn = {.name = "CodeSigningConfigArn", .type = AWS_STRING, BOUNDS(0, 200),
    .pattern = "arn:(aws[a-zA-Z-]*)?:lambda:(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:\\d{12}:code-signing-config:csc-[a-z0-9]{17}",
    .match = "arn:.*"};
static const struct aws_shape ImageConfig = {.name = "ImageConfig", .type = AWS_STRUCTURE};
static const char *const values_Architecture[] = {"x86_64", "arm64"};
static const struct aws_shape Architecture = {.name = "Architecture", .type = AWS_STRING, VALUES(values_Architecture)};
static const struct aws_shape ArchitecturesList = {.name = "ArchitecturesList", .type = AWS_LIST, BOUNDS(1, 1), .item = &Architecture};
static const struct aws_shape EphemeralStorageSize = {.name = "EphemeralStorageSize", .type = AWS_INTEGER, BOUNDS(512, 32768)};
static const struct aws_member members_EphemeralStorage[] = {
    {AWS_M_Size, true, &EphemeralStorageSize},
};
static const struct aws_shape EphemeralStorage = {.name = "EphemeralStorage", .type = AWS_STRUCTURE, MEMBERS(members_EphemeralStorage)};
static const char *const values_SnapStartApplyOn[] = {"PublishedVersions", "None"};
static const struct aws_shape SnapStartApplyOn = {.name = "SnapStartApplyOn", .type = AWS_STRING, VALUES(values_SnapStartApplyOn)};
static const struct aws_member members_SnapStart[] = {
    {AWS_M_ApplyOn, false, &SnapStartApplyOn},
};
static const struct aws_shape SnapStart = {.name = "SnapStart", .type = AWS_STRUCTURE, MEMBERS(members_SnapStart)};
static const char *const values_LogFormat[] = {"JSON", "Text"};
static const struct aws_shape LogFormat = {.name = "LogFormat", .type = AWS_STRING, VALUES(values_LogFormat)};
static const char *const values_ApplicationLogLevel[] = {"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"};
static const struct aws_shape ApplicationLogLevel = {.name = "ApplicationLogLevel", .type = AWS_STRING, VALUES(values_ApplicationLogLevel)};
static const char *const values_SystemLogLevel[] = {"DEBUG", "INFO", "WARN"};
static const struct aws_shape SystemLogLevel = {.name = "SystemLogLevel", .type = AWS_STRING, VALUES(values_SystemLogLevel)};
static const struct aws_shape LogGroup = {.name = "LogGroup", .type = AWS_STRING, BOUNDS(1, 512), .pattern = "[\\.\\-_/#A-Za-z0-9]+"};
static const struct aws_member members_LoggingConfig[] = {
    {AWS_M_LogFormat, false, &LogFormat},
    {AWS_M_ApplicationLogLevel, false, &ApplicationLogLevel},
    {AWS_M_SystemLogLevel, false, &SystemLogLevel},
    {AWS_M_LogGroup, false, &LogGroup},
};
static const struct aws_shape LoggingConfig = {.name = "LoggingConfig", .type = AWS_STRUCTURE, MEMBERS(members_LoggingConfig)};
static const struct aws_shape TenancyConfig = {.name = "TenancyConfig", .type = AWS_STRUCTURE};
static const struct aws_shape CapacityProviderConfig = {.name = "CapacityProviderConfig", .type = AWS_STRUCTURE};
static const struct aws_shape DurableConfig = {.name = "DurableConfig", .type = AWS_STRUCTURE};
static const struct aws_shape FunctionRuntimeConfig = {.name = "FunctionRuntimeConfig", .type = AWS_STRUCTURE};
static const struct aws_shape AcceleratorConfig = {.name = "AcceleratorConfig", .type = AWS_STRUCTURE};
static const struct aws_member members_CreateFunctionRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Runtime, false, &Runtime},
    {AWS_M_Role, true, &RoleArn},
    {AWS_M_Handler, false, &Handler},
    {AWS_M_Code, true, &FunctionCode},
    {AWS_M_Description, false, &Description},
    {AWS_M_Timeout, false, &Timeout},
    {AWS_M_MemorySize, false, &MemorySize},
    {AWS_M_Publish, false, &Boolean},
    {AWS_M_PublishTo, false, &FunctionVersionLatestPublished},
    {AWS_M_VpcConfig, false, &VpcConfig},
    {AWS_M_PackageType, false, &PackageType},
    {AWS_M_DeadLetterConfig, false, &DeadLetterConfig},
    {AWS_M_Environment, false, &Environment},
    {AWS_M_KMSKeyArn, false, &KMSKeyArn},
    {AWS_M_TracingConfig, false, &TracingConfig},
    {AWS_M_Tags, false, &Tags},
    {AWS_M_Layers, false, &LayerList},
    {AWS_M_FileSystemConfigs, false, &FileSystemConfigList},
    {AWS_M_CodeSigningConfigArn, false, &CodeSigningConfigArn},
    {AWS_M_ImageConfig, false, &ImageConfig},
    {AWS_M_Architectures, false, &ArchitecturesList},
    {AWS_M_EphemeralStorage, false, &EphemeralStorage},
    {AWS_M_SnapStart, false, &SnapStart},
    {AWS_M_LoggingConfig, false, &LoggingConfig},
    {AWS_M_TenancyConfig, false, &TenancyConfig},
    {AWS_M_CapacityProviderConfig, false, &CapacityProviderConfig},
    {AWS_M_DurableConfig, false, &DurableConfig},
    {AWS_M_RuntimeConfig, false, &FunctionRuntimeConfig},
    {AWS_M_AcceleratorConfig, false, &AcceleratorConfig},
};
static const struct aws_shape CreateFunctionRequest = {.name = "CreateFunctionRequest", .type = AWS_STRUCTURE, MEMBERS(members_CreateFunctionRequest)};
static const struct aws_member members_DeleteAliasRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Name, true, &Alias},
};
static const struct aws_shape DeleteAliasRequest = {.name = "DeleteAliasRequest", .type = AWS_STRUCTURE, MEMBERS(members_DeleteAliasRequest)};
static const struct aws_shape UUIDString = {.name = "UUIDString", .type = AWS_STRING, BOUNDS(36, 36)};
static const struct aws_member members_DeleteEventSourceMappingRequest[] = {
    {AWS_M_UUID, true, &UUIDString},
};
static const struct aws_shape DeleteEventSourceMappingRequest = {.name = "DeleteEventSourceMappingRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_DeleteEventSourceMappingRequest)};
static const struct aws_member members_DeleteFunctionRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
};
static const struct aws_shape DeleteFunctionRequest = {.name = "DeleteFunctionRequest", .type = AWS_STRUCTURE, MEMBERS(members_DeleteFunctionRequest)};
static const struct aws_member members_DeleteFunctionConcurrencyRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
};
static const struct aws_shape DeleteFunctionConcurrencyRequest = {.name = "DeleteFunctionConcurrencyRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_DeleteFunctionConcurrencyRequest)};
static const struct aws_shape LayerNameOrArn = {.name = "LayerNameOrArn", .type = AWS_STRING, BOUNDS(1, 2048),
    .pattern = "(arn:(aws[a-zA-Z-]*)?:lambda:(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:\\d{12}:layer:[a-zA-Z0-9-_]{1,140}|[a-zA-Z0-9-_]{1,140})",
    .match = "[a-zA-Z0-9:_-]+"};
static const struct aws_shape LayerVersionNumber = {.name = "LayerVersionNumber", .type = AWS_LONG};
static const struct aws_member members_DeleteLayerVersionRequest[] = {
    {AWS_M_LayerName, true, &LayerNameOrArn},
    {AWS_M_VersionNumber, true, &LayerVersionNumber},
};
static const struct aws_shape DeleteLayerVersionRequest = {.name = "DeleteLayerVersionRequest", .type = AWS_STRUCTURE, MEMBERS(members_DeleteLayerVersionRequest)};
static const struct aws_shape GetAccountSettingsRequest = {.name = "GetAccountSettingsRequest", .type = AWS_STRUCTURE};
static const struct aws_member members_GetAliasRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Name, true, &Alias},
};
static const struct aws_shape GetAliasRequest = {.name = "GetAliasRequest", .type = AWS_STRUCTURE, MEMBERS(members_GetAliasRequest)};
static const struct aws_member members_GetEventSourceMappingRequest[] = {
    {AWS_M_UUID, true, &UUIDString},
};
static const struct aws_shape GetEventSourceMappingRequest = {.name = "GetEventSourceMappingRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_GetEventSourceMappingRequest)};
static const struct aws_member members_GetFunctionRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
};
static const struct aws_shape GetFunctionRequest = {.name = "GetFunctionRequest", .type = AWS_STRUCTURE, MEMBERS(members_GetFunctionRequest)};
static const struct aws_member members_GetFunctionCodeSigningConfigRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
};
static const struct aws_shape GetFunctionCodeSigningConfigRequest = {.name = "GetFunctionCodeSigningConfigRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_GetFunctionCodeSigningConfigRequest)};
static const struct aws_member members_GetFunctionConcurrencyRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
};
static const struct aws_shape GetFunctionConcurrencyRequest = {.name = "GetFunctionConcurrencyRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_GetFunctionConcurrencyRequest)};
static const struct aws_member members_GetFunctionConfigurationRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
};
static const struct aws_shape GetFunctionConfigurationRequest = {.name = "GetFunctionConfigurationRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_GetFunctionConfigurationRequest)};
static const struct aws_member members_GetLayerVersionRequest[] = {
    {AWS_M_LayerName, true, &LayerNameOrArn},
    {AWS_M_VersionNumber, true, &LayerVersionNumber},
};
static const struct aws_shape GetLayerVersionRequest = {.name = "GetLayerVersionRequest", .type = AWS_STRUCTURE, MEMBERS(members_GetLayerVersionRequest)};
static const struct aws_member members_GetLayerVersionByArnRequest[] = {
    {AWS_M_Arn, true, &LayerVersionArn},
};
static const struct aws_shape GetLayerVersionByArnRequest = {.name = "GetLayerVersionByArnRequest", .type = AWS_STRUCTURE, MEMBERS(members_GetLayerVersionByArnRequest)};
static const struct aws_member members_GetPolicyRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
};
static const struct aws_shape GetPolicyRequest = {.name = "GetPolicyRequest", .type = AWS_STRUCTURE, MEMBERS(members_GetPolicyRequest)};
static const char *const values_InvocationType[] = {"Event", "RequestResponse", "DryRun"};
static const struct aws_shape InvocationType = {.name = "InvocationType", .type = AWS_STRING, VALUES(values_InvocationType)};
static const char *const values_LogType[] = {"None", "Tail"};
static const struct aws_shape LogType = {.name = "LogType", .type = AWS_STRING, VALUES(values_LogType)};
static const struct aws_shape DurableExecutionName = {.name = "DurableExecutionName", .type = AWS_STRING, BOUNDS(1, 64), .pattern = "[a-zA-Z0-9-_]+"};
static const struct aws_shape TenantId = {.name = "TenantId", .type = AWS_STRING, BOUNDS(1, 256), .pattern = "[a-zA-Z0-9\\._:\\/=+\\-@ ]+"};
static const struct aws_member members_InvocationRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_InvocationType, false, &InvocationType},
    {AWS_M_LogType, false, &LogType},
    {AWS_M_ClientContext, false, &String},
    {AWS_M_DurableExecutionName, false, &DurableExecutionName},
    {AWS_M_Payload, false, &Blob},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
    {AWS_M_TenantId, false, &TenantId},
};
static const struct aws_shape InvocationRequest = {.name = "InvocationRequest", .type = AWS_STRUCTURE, MEMBERS(members_InvocationRequest)};
static const struct aws_shape MaxListItems = {.name = "MaxListItems", .type = AWS_INTEGER, BOUNDS(1, 10000)};
static const struct aws_member members_ListAliasesRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_FunctionVersion, false, &VersionWithLatestPublished},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxListItems},
};
static const struct aws_shape ListAliasesRequest = {.name = "ListAliasesRequest", .type = AWS_STRUCTURE, MEMBERS(members_ListAliasesRequest)};
static const struct aws_member members_ListEventSourceMappingsRequest[] = {
    {AWS_M_EventSourceArn, false, &Arn},
    {AWS_M_FunctionName, false, &NamespacedFunctionName},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxListItems},
};
static const struct aws_shape ListEventSourceMappingsRequest = {.name = "ListEventSourceMappingsRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_ListEventSourceMappingsRequest)};
static const struct aws_shape MasterRegion = {.name = "MasterRegion", .type = AWS_STRING, BOUNDS(1, 50),
    .pattern = "ALL|(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}",
    .match = "[a-zA-Z0-9-]+"};
static const char *const values_FunctionVersion[] = {"ALL"};
static const struct aws_shape FunctionVersion = {.name = "FunctionVersion", .type = AWS_STRING, VALUES(values_FunctionVersion)};
static const struct aws_member members_ListFunctionsRequest[] = {
    {AWS_M_MasterRegion, false, &MasterRegion},
    {AWS_M_FunctionVersion, false, &FunctionVersion},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxListItems},
};
static const struct aws_shape ListFunctionsRequest = {.name = "ListFunctionsRequest", .type = AWS_STRUCTURE, MEMBERS(members_ListFunctionsRequest)};
static const struct aws_shape MaxLayerListItems = {.name = "MaxLayerListItems", .type = AWS_INTEGER, BOUNDS(1, 50)};
static const struct aws_member members_ListLayerVersionsRequest[] = {
    {AWS_M_CompatibleArchitecture, false, &Architecture},
    {AWS_M_CompatibleRuntime, false, &Runtime},
    {AWS_M_LayerName, true, &LayerNameOrArn},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxLayerListItems},
};
static const struct aws_shape ListLayerVersionsRequest = {.name = "ListLayerVersionsRequest", .type = AWS_STRUCTURE, MEMBERS(members_ListLayerVersionsRequest)};
static const char *const values_LayerStateFilter[] = {"None", "Active", "Deleting", "Failed", "Pending"};
static const struct aws_shape LayerStateFilter = {.name = "LayerStateFilter", .type = AWS_STRING, VALUES(values_LayerStateFilter)};
static const struct aws_shape LayerStateFilters = {.name = "LayerStateFilters", .type = AWS_LIST, BOUNDS(1, 5), .item = &LayerStateFilter};
static const struct aws_member members_ListLayersRequest[] = {
    {AWS_M_CompatibleArchitecture, false, &Architecture},
    {AWS_M_CompatibleRuntime, false, &Runtime},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxLayerListItems},
    {AWS_M_States, false, &LayerStateFilters},
};
static const struct aws_shape ListLayersRequest = {.name = "ListLayersRequest", .type = AWS_STRUCTURE, MEMBERS(members_ListLayersRequest)};
static const struct aws_shape TaggableResource = {.name = "TaggableResource", .type = AWS_STRING, BOUNDS(1, 10000),
    .pattern = "arn:(aws[a-zA-Z-]*):lambda:(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\\d{1}:\\d{12}:(function:[a-zA-Z0-9-_]+(:(\\$LATEST|[a-zA-Z0-9-_]+))?|layer:([a-zA-Z0-9-_]+)|code-signing-config:csc-[a-z0-9]{17}|event-source-mapping:[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}|(capacity-provider|network-connector):[a-zA-Z0-9-_]{1,64})",
    .match = "arn:.*:lambda:.*"};
static const struct aws_member members_ListTagsRequest[] = {
    {AWS_M_Resource, true, &TaggableResource},
};
static const struct aws_shape ListTagsRequest = {.name = "ListTagsRequest", .type = AWS_STRUCTURE, MEMBERS(members_ListTagsRequest)};
static const struct aws_member members_ListVersionsByFunctionRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_Marker, false, &String},
    {AWS_M_MaxItems, false, &MaxListItems},
};
static const struct aws_shape ListVersionsByFunctionRequest = {.name = "ListVersionsByFunctionRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_ListVersionsByFunctionRequest)};
static const struct aws_member members_LayerVersionContentInput[] = {
    {AWS_M_S3Bucket, false, &S3Bucket},
    {AWS_M_S3Key, false, &S3Key},
    {AWS_M_S3ObjectVersion, false, &S3ObjectVersion},
    {AWS_M_S3ObjectStorageMode, false, &S3ObjectStorageMode},
    {AWS_M_ZipFile, false, &Blob},
};
static const struct aws_shape LayerVersionContentInput = {.name = "LayerVersionContentInput", .type = AWS_STRUCTURE, MEMBERS(members_LayerVersionContentInput)};
static const struct aws_shape CompatibleArchitectures = {.name = "CompatibleArchitectures", .type = AWS_LIST, BOUNDS(0, 2), .item = &Architecture};
static const struct aws_shape CompatibleRuntimes = {.name = "CompatibleRuntimes", .type = AWS_LIST, BOUNDS(0, 15), .item = &Runtime};
static const struct aws_shape LicenseInfo = {.name = "LicenseInfo", .type = AWS_STRING, BOUNDS(0, 512), .pattern = ".*"};
static const struct aws_member members_PublishLayerVersionRequest[] = {
    {AWS_M_LayerName, true, &LayerNameOrArn},
    {AWS_M_Description, false, &Description},
    {AWS_M_Content, true, &LayerVersionContentInput},
    {AWS_M_CompatibleArchitectures, false, &CompatibleArchitectures},
    {AWS_M_CompatibleRuntimes, false, &CompatibleRuntimes},
    {AWS_M_LicenseInfo, false, &LicenseInfo},
};
static const struct aws_shape PublishLayerVersionRequest = {.name = "PublishLayerVersionRequest", .type = AWS_STRUCTURE, MEMBERS(members_PublishLayerVersionRequest)};
static const struct aws_member members_PublishVersionRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_CodeSha256, false, &String},
    {AWS_M_Description, false, &Description},
    {AWS_M_RevisionId, false, &String},
    {AWS_M_PublishTo, false, &FunctionVersionLatestPublished},
};
static const struct aws_shape PublishVersionRequest = {.name = "PublishVersionRequest", .type = AWS_STRUCTURE, MEMBERS(members_PublishVersionRequest)};
static const struct aws_shape ReservedConcurrentExecutions = {.name = "ReservedConcurrentExecutions", .type = AWS_INTEGER, BOUNDS(0, INT64_MAX)};
static const struct aws_member members_PutFunctionConcurrencyRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_ReservedConcurrentExecutions, true, &ReservedConcurrentExecutions},
};
static const struct aws_shape PutFunctionConcurrencyRequest = {.name = "PutFunctionConcurrencyRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_PutFunctionConcurrencyRequest)};
static const struct aws_shape NamespacedStatementId = {.name = "NamespacedStatementId", .type = AWS_STRING, BOUNDS(1, 100),
    .pattern = "([a-zA-Z0-9-_.]+)",
    .match = "[a-zA-Z0-9-_.]+"};
static const struct aws_member members_RemovePermissionRequest[] = {
    {AWS_M_FunctionName, true, &NamespacedFunctionName},
    {AWS_M_StatementId, true, &NamespacedStatementId},
    {AWS_M_Qualifier, false, &NumericLatestPublishedOrAliasQualifier},
    {AWS_M_RevisionId, false, &String},
};
static const struct aws_shape RemovePermissionRequest = {.name = "RemovePermissionRequest", .type = AWS_STRUCTURE, MEMBERS(members_RemovePermissionRequest)};
static const struct aws_member members_TagResourceRequest[] = {
    {AWS_M_Resource, true, &TaggableResource},
    {AWS_M_Tags, true, &Tags},
};
static const struct aws_shape TagResourceRequest = {.name = "TagResourceRequest", .type = AWS_STRUCTURE, MEMBERS(members_TagResourceRequest)};
static const struct aws_shape TagKeyList = {.name = "TagKeyList", .type = AWS_LIST, .item = &TagKey};
static const struct aws_member members_UntagResourceRequest[] = {
    {AWS_M_Resource, true, &TaggableResource},
    {AWS_M_TagKeys, true, &TagKeyList},
};
static const struct aws_shape UntagResourceRequest = {.name = "UntagResourceRequest", .type = AWS_STRUCTURE, MEMBERS(members_UntagResourceRequest)};
static const struct aws_member members_UpdateAliasRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Name, true, &Alias},
    {AWS_M_FunctionVersion, false, &VersionWithLatestPublished},
    {AWS_M_Description, false, &Description},
    {AWS_M_RoutingConfig, false, &AliasRoutingConfiguration},
    {AWS_M_RevisionId, false, &String},
};
static const struct aws_shape UpdateAliasRequest = {.name = "UpdateAliasRequest", .type = AWS_STRUCTURE, MEMBERS(members_UpdateAliasRequest)};
static const struct aws_member members_UpdateEventSourceMappingRequest[] = {
    {AWS_M_UUID, true, &UUIDString},
    {AWS_M_FunctionName, false, &NamespacedFunctionName},
    {AWS_M_Enabled, false, &Enabled},
    {AWS_M_BatchSize, false, &BatchSize},
    {AWS_M_FilterCriteria, false, &FilterCriteria},
    {AWS_M_KMSKeyArn, false, &KMSKeyArn},
    {AWS_M_MetricsConfig, false, &EventSourceMappingMetricsConfig},
    {AWS_M_LoggingConfig, false, &EventSourceMappingLoggingConfig},
    {AWS_M_ScalingConfig, false, &ScalingConfig},
    {AWS_M_MaximumBatchingWindowInSeconds, false, &MaximumBatchingWindowInSeconds},
    {AWS_M_ParallelizationFactor, false, &ParallelizationFactor},
    {AWS_M_DestinationConfig, false, &DestinationConfig},
    {AWS_M_MaximumRecordAgeInSeconds, false, &MaximumRecordAgeInSeconds},
    {AWS_M_BisectBatchOnFunctionError, false, &BisectBatchOnFunctionError},
    {AWS_M_MaximumRetryAttempts, false, &MaximumRetryAttemptsEventSourceMapping},
    {AWS_M_TumblingWindowInSeconds, false, &TumblingWindowInSeconds},
    {AWS_M_SourceAccessConfigurations, false, &SourceAccessConfigurations},
    {AWS_M_FunctionResponseTypes, false, &FunctionResponseTypeList},
    {AWS_M_AmazonManagedKafkaEventSourceConfig, false, &AmazonManagedKafkaEventSourceConfig},
    {AWS_M_SelfManagedKafkaEventSourceConfig, false, &SelfManagedKafkaEventSourceConfig},
    {AWS_M_DocumentDBEventSourceConfig, false, &DocumentDBEventSourceConfig},
    {AWS_M_ProvisionedPollerConfig, false, &ProvisionedPollerConfig},
};
static const struct aws_shape UpdateEventSourceMappingRequest = {.name = "UpdateEventSourceMappingRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_UpdateEventSourceMappingRequest)};
static const struct aws_member members_UpdateFunctionCodeRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_ZipFile, false, &Blob},
    {AWS_M_S3Bucket, false, &S3Bucket},
    {AWS_M_S3Key, false, &S3Key},
    {AWS_M_S3ObjectVersion, false, &S3ObjectVersion},
    {AWS_M_S3ObjectStorageMode, false, &S3ObjectStorageMode},
    {AWS_M_ImageUri, false, &String},
    {AWS_M_Architectures, false, &ArchitecturesList},
    {AWS_M_Publish, false, &Boolean},
    {AWS_M_PublishTo, false, &FunctionVersionLatestPublished},
    {AWS_M_DryRun, false, &Boolean},
    {AWS_M_RevisionId, false, &String},
    {AWS_M_SourceKMSKeyArn, false, &KMSKeyArn},
};
static const struct aws_shape UpdateFunctionCodeRequest = {.name = "UpdateFunctionCodeRequest", .type = AWS_STRUCTURE, MEMBERS(members_UpdateFunctionCodeRequest)};
static const struct aws_member members_UpdateFunctionConfigurationRequest[] = {
    {AWS_M_FunctionName, true, &FunctionName},
    {AWS_M_Role, false, &RoleArn},
    {AWS_M_Handler, false, &Handler},
    {AWS_M_Description, false, &Description},
    {AWS_M_Timeout, false, &Timeout},
    {AWS_M_MemorySize, false, &MemorySize},
    {AWS_M_VpcConfig, false, &VpcConfig},
    {AWS_M_Environment, false, &Environment},
    {AWS_M_Runtime, false, &Runtime},
    {AWS_M_DeadLetterConfig, false, &DeadLetterConfig},
    {AWS_M_KMSKeyArn, false, &KMSKeyArn},
    {AWS_M_TracingConfig, false, &TracingConfig},
    {AWS_M_RevisionId, false, &String},
    {AWS_M_Layers, false, &LayerList},
    {AWS_M_FileSystemConfigs, false, &FileSystemConfigList},
    {AWS_M_ImageConfig, false, &ImageConfig},
    {AWS_M_EphemeralStorage, false, &EphemeralStorage},
    {AWS_M_SnapStart, false, &SnapStart},
    {AWS_M_LoggingConfig, false, &LoggingConfig},
    {AWS_M_CapacityProviderConfig, false, &CapacityProviderConfig},
    {AWS_M_DurableConfig, false, &DurableConfig},
    {AWS_M_RuntimeConfig, false, &FunctionRuntimeConfig},
    {AWS_M_AcceleratorConfig, false, &AcceleratorConfig},
};
static const struct aws_shape UpdateFunctionConfigurationRequest = {.name = "UpdateFunctionConfigurationRequest", .type = AWS_STRUCTURE,
    MEMBERS(members_UpdateFunctionConfigurationRequest)};

static const struct aws_operation operations[] = {
    {"AddLayerVersionPermission", &aws_lambda, NULL, false, false},
    {"AddPermission", &aws_lambda, &AddPermissionRequest, true, false},
    {"CancelDurableExecutionJob", &aws_lambda, NULL, false, false},
    {"CheckpointDurableExecution", &aws_lambda, NULL, false, false},
    {"CreateAlias", &aws_lambda, &CreateAliasRequest, true, false},
    {"CreateCapacityProvider", &aws_lambda, NULL, false, false},
    {"CreateCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"CreateEventSourceMapping", &aws_lambda, &CreateEventSourceMappingRequest, true, false},
    {"CreateFunction", &aws_lambda, &CreateFunctionRequest, true, false},
    {"CreateFunctionUrlConfig", &aws_lambda, NULL, false, false},
    {"CreateLayer", &aws_lambda, NULL, false, false},
    {"DeleteAlias", &aws_lambda, &DeleteAliasRequest, false, false},
    {"DeleteCapacityProvider", &aws_lambda, NULL, false, false},
    {"DeleteCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"DeleteDurableExecution", &aws_lambda, NULL, false, false},
    {"DeleteEventSourceMapping", &aws_lambda, &DeleteEventSourceMappingRequest, true, false},
    {"DeleteFunction", &aws_lambda, &DeleteFunctionRequest, true, false},
    {"DeleteFunctionCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"DeleteFunctionConcurrency", &aws_lambda, &DeleteFunctionConcurrencyRequest, false, false},
    {"DeleteFunctionEventInvokeConfig", &aws_lambda, NULL, false, false},
    {"DeleteFunctionUrlConfig", &aws_lambda, NULL, false, false},
    {"DeleteLayer", &aws_lambda, NULL, false, false},
    {"DeleteLayerVersion", &aws_lambda, &DeleteLayerVersionRequest, false, false},
    {"DeleteProvisionedConcurrencyConfig", &aws_lambda, NULL, false, false},
    {"DeleteResourcePolicy", &aws_lambda, NULL, false, false},
    {"GetAccountSettings", &aws_lambda, &GetAccountSettingsRequest, true, false},
    {"GetAlias", &aws_lambda, &GetAliasRequest, true, false},
    {"GetCapacityProvider", &aws_lambda, NULL, false, false},
    {"GetCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"GetDurableExecution", &aws_lambda, NULL, false, false},
    {"GetDurableExecutionHistory", &aws_lambda, NULL, false, false},
    {"GetDurableExecutionJob", &aws_lambda, NULL, false, false},
    {"GetDurableExecutionState", &aws_lambda, NULL, false, false},
    {"GetEventSourceMapping", &aws_lambda, &GetEventSourceMappingRequest, true, false},
    {"GetFunction", &aws_lambda, &GetFunctionRequest, true, false},
    {"GetFunctionCodeSigningConfig", &aws_lambda, &GetFunctionCodeSigningConfigRequest, true, false},
    {"GetFunctionConcurrency", &aws_lambda, &GetFunctionConcurrencyRequest, true, false},
    {"GetFunctionConfiguration", &aws_lambda, &GetFunctionConfigurationRequest, true, false},
    {"GetFunctionEventInvokeConfig", &aws_lambda, NULL, false, false},
    {"GetFunctionRecursionConfig", &aws_lambda, NULL, false, false},
    {"GetFunctionScalingConfig", &aws_lambda, NULL, false, false},
    {"GetFunctionUrlConfig", &aws_lambda, NULL, false, false},
    {"GetLayer", &aws_lambda, NULL, false, false},
    {"GetLayerVersion", &aws_lambda, &GetLayerVersionRequest, true, false},
    {"GetLayerVersionByArn", &aws_lambda, &GetLayerVersionByArnRequest, true, false},
    {"GetLayerVersionPolicy", &aws_lambda, NULL, false, false},
    {"GetPolicy", &aws_lambda, &GetPolicyRequest, true, false},
    {"GetProvisionedConcurrencyConfig", &aws_lambda, NULL, false, false},
    {"GetResourcePolicy", &aws_lambda, NULL, false, false},
    {"GetRuntimeManagementConfig", &aws_lambda, NULL, false, false},
    {"Invoke", &aws_lambda, &InvocationRequest, true, false},
    {"InvokeAsync", &aws_lambda, NULL, false, false},
    {"InvokeWithResponseStream", &aws_lambda, NULL, false, false},
    {"ListAliases", &aws_lambda, &ListAliasesRequest, true, false},
    {"ListCapacityProviders", &aws_lambda, NULL, false, false},
    {"ListCodeSigningConfigs", &aws_lambda, NULL, false, false},
    {"ListDurableExecutionJobs", &aws_lambda, NULL, false, false},
    {"ListDurableExecutionsByFunction", &aws_lambda, NULL, false, false},
    {"ListEventSourceMappings", &aws_lambda, &ListEventSourceMappingsRequest, true, false},
    {"ListFunctionEventInvokeConfigs", &aws_lambda, NULL, false, false},
    {"ListFunctionUrlConfigs", &aws_lambda, NULL, false, false},
    {"ListFunctionVersionsByCapacityProvider", &aws_lambda, NULL, false, false},
    {"ListFunctions", &aws_lambda, &ListFunctionsRequest, true, false},
    {"ListFunctionsByCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"ListLayerVersions", &aws_lambda, &ListLayerVersionsRequest, true, false},
    {"ListLayers", &aws_lambda, &ListLayersRequest, true, false},
    {"ListProvisionedConcurrencyConfigs", &aws_lambda, NULL, false, false},
    {"ListTags", &aws_lambda, &ListTagsRequest, true, false},
    {"ListVersionsByFunction", &aws_lambda, &ListVersionsByFunctionRequest, true, false},
    {"PauseDurableExecution", &aws_lambda, NULL, false, false},
    {"PublishLayerVersion", &aws_lambda, &PublishLayerVersionRequest, true, false},
    {"PublishVersion", &aws_lambda, &PublishVersionRequest, true, false},
    {"PutFunctionCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"PutFunctionConcurrency", &aws_lambda, &PutFunctionConcurrencyRequest, true, false},
    {"PutFunctionEventInvokeConfig", &aws_lambda, NULL, false, false},
    {"PutFunctionRecursionConfig", &aws_lambda, NULL, false, false},
    {"PutFunctionScalingConfig", &aws_lambda, NULL, false, false},
    {"PutProvisionedConcurrencyConfig", &aws_lambda, NULL, false, false},
    {"PutResourcePolicy", &aws_lambda, NULL, false, false},
    {"PutRuntimeManagementConfig", &aws_lambda, NULL, false, false},
    {"RemoveLayerVersionPermission", &aws_lambda, NULL, false, false},
    {"RemovePermission", &aws_lambda, &RemovePermissionRequest, false, false},
    {"ResumeDurableExecution", &aws_lambda, NULL, false, false},
    {"SendDurableExecutionCallbackFailure", &aws_lambda, NULL, false, false},
    {"SendDurableExecutionCallbackHeartbeat", &aws_lambda, NULL, false, false},
    {"SendDurableExecutionCallbackSuccess", &aws_lambda, NULL, false, false},
    {"StopDurableExecution", &aws_lambda, NULL, false, false},
    {"StopDurableExecutionsByFunction", &aws_lambda, NULL, false, false},
    {"TagResource", &aws_lambda, &TagResourceRequest, false, false},
    {"UntagResource", &aws_lambda, &UntagResourceRequest, false, false},
    {"UpdateAlias", &aws_lambda, &UpdateAliasRequest, true, false},
    {"UpdateCapacityProvider", &aws_lambda, NULL, false, false},
    {"UpdateCodeSigningConfig", &aws_lambda, NULL, false, false},
    {"UpdateEventSourceMapping", &aws_lambda, &UpdateEventSourceMappingRequest, true, false},
    {"UpdateFunctionCode", &aws_lambda, &UpdateFunctionCodeRequest, true, false},
    {"UpdateFunctionConfiguration", &aws_lambda, &UpdateFunctionConfigurationRequest, true, false},
    {"UpdateFunctionEventInvokeConfig", &aws_lambda, NULL, false, false},
    {"UpdateFunctionUrlConfig", &aws_lambda, NULL, false, false},
    {"UpdateLayer", &aws_lambda, NULL, false, false},
};

#define PLACES(table) table, ARRAY_LEN(table)
static const struct aws_place places_AddPermission[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}};
static const struct aws_place places_CreateAlias[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_DeleteAlias[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Name, AWS_IN_PATH, "Name"}};
static const struct aws_place places_DeleteEventSourceMapping[] = {{AWS_M_UUID, AWS_IN_PATH, "UUID"}};
static const struct aws_place places_DeleteFunction[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}};
static const struct aws_place places_DeleteFunctionConcurrency[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_DeleteLayerVersion[] = {{AWS_M_LayerName, AWS_IN_PATH, "LayerName"}, {AWS_M_VersionNumber, AWS_IN_PATH, "VersionNumber"}};
static const struct aws_place places_GetAlias[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Name, AWS_IN_PATH, "Name"}};
static const struct aws_place places_GetEventSourceMapping[] = {{AWS_M_UUID, AWS_IN_PATH, "UUID"}};
static const struct aws_place places_GetFunction[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}};
static const struct aws_place places_GetFunctionCodeSigningConfig[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_GetFunctionConcurrency[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_GetFunctionConfiguration[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}};
static const struct aws_place places_GetLayerVersion[] = {{AWS_M_LayerName, AWS_IN_PATH, "LayerName"}, {AWS_M_VersionNumber, AWS_IN_PATH, "VersionNumber"}};
static const struct aws_place places_GetLayerVersionByArn[] = {{AWS_M_Arn, AWS_IN_QUERY, "Arn"}};
static const struct aws_place places_GetPolicy[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}};
static const struct aws_place places_Invoke[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_InvocationType, AWS_IN_HEADER, "X-Amz-Invocation-Type"}, {AWS_M_LogType, AWS_IN_HEADER, "X-Amz-Log-Type"}, {AWS_M_ClientContext, AWS_IN_HEADER, "X-Amz-Client-Context"}, {AWS_M_DurableExecutionName, AWS_IN_HEADER, "X-Amz-Durable-Execution-Name"}, {AWS_M_Payload, AWS_IN_WHOLE_BODY, ""}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}, {AWS_M_TenantId, AWS_IN_HEADER, "X-Amz-Tenant-Id"}};
static const struct aws_place places_ListAliases[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_FunctionVersion, AWS_IN_QUERY, "FunctionVersion"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}};
static const struct aws_place places_ListEventSourceMappings[] = {{AWS_M_EventSourceArn, AWS_IN_QUERY, "EventSourceArn"}, {AWS_M_FunctionName, AWS_IN_QUERY, "FunctionName"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}};
static const struct aws_place places_ListFunctions[] = {{AWS_M_MasterRegion, AWS_IN_QUERY, "MasterRegion"}, {AWS_M_FunctionVersion, AWS_IN_QUERY, "FunctionVersion"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}};
static const struct aws_place places_ListLayerVersions[] = {{AWS_M_CompatibleArchitecture, AWS_IN_QUERY, "CompatibleArchitecture"}, {AWS_M_CompatibleRuntime, AWS_IN_QUERY, "CompatibleRuntime"}, {AWS_M_LayerName, AWS_IN_PATH, "LayerName"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}};
static const struct aws_place places_ListLayers[] = {{AWS_M_CompatibleArchitecture, AWS_IN_QUERY, "CompatibleArchitecture"}, {AWS_M_CompatibleRuntime, AWS_IN_QUERY, "CompatibleRuntime"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}, {AWS_M_States, AWS_IN_QUERY, "States"}};
static const struct aws_place places_ListTags[] = {{AWS_M_Resource, AWS_IN_PATH, "Resource"}};
static const struct aws_place places_ListVersionsByFunction[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Marker, AWS_IN_QUERY, "Marker"}, {AWS_M_MaxItems, AWS_IN_QUERY, "MaxItems"}};
static const struct aws_place places_PublishLayerVersion[] = {{AWS_M_LayerName, AWS_IN_PATH, "LayerName"}};
static const struct aws_place places_PublishVersion[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_PutFunctionConcurrency[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_RemovePermission[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_StatementId, AWS_IN_PATH, "StatementId"}, {AWS_M_Qualifier, AWS_IN_QUERY, "Qualifier"}, {AWS_M_RevisionId, AWS_IN_QUERY, "RevisionId"}};
static const struct aws_place places_TagResource[] = {{AWS_M_Resource, AWS_IN_PATH, "Resource"}};
static const struct aws_place places_UntagResource[] = {{AWS_M_Resource, AWS_IN_PATH, "Resource"}, {AWS_M_TagKeys, AWS_IN_QUERY, "tagKeys"}};
static const struct aws_place places_UpdateAlias[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}, {AWS_M_Name, AWS_IN_PATH, "Name"}};
static const struct aws_place places_UpdateEventSourceMapping[] = {{AWS_M_UUID, AWS_IN_PATH, "UUID"}};
static const struct aws_place places_UpdateFunctionCode[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};
static const struct aws_place places_UpdateFunctionConfiguration[] = {{AWS_M_FunctionName, AWS_IN_PATH, "FunctionName"}};

const struct aws_route aws_lambda_routes[] = {
    {"POST", "/2018-10-31/layers/{LayerName}/versions/{VersionNumber}/policy", "", 201, NULL, 0},
    {"POST", "/2015-03-31/functions/{FunctionName}/policy", "", 201, PLACES(places_AddPermission)},
    {"POST", "/2025-12-01/functions/{FunctionName}/durable-execution-jobs/cancel", "", 200, NULL, 0},
    {"POST", "/2025-12-01/durable-executions/{DurableExecutionArn}/checkpoint", "", 200, NULL, 0},
    {"POST", "/2015-03-31/functions/{FunctionName}/aliases", "", 201, PLACES(places_CreateAlias)},
    {"POST", "/2025-11-30/capacity-providers", "", 202, NULL, 0},
    {"POST", "/2020-04-22/code-signing-configs", "", 201, NULL, 0},
    {"POST", "/2015-03-31/event-source-mappings", "", 202, NULL, 0},
    {"POST", "/2015-03-31/functions", "", 201, NULL, 0},
    {"POST", "/2021-10-31/functions/{FunctionName}/url", "", 201, NULL, 0},
    {"POST", "/2018-10-31/layers", "", 202, NULL, 0},
    {"DELETE", "/2015-03-31/functions/{FunctionName}/aliases/{Name}", "", 204, PLACES(places_DeleteAlias)},
    {"DELETE", "/2025-11-30/capacity-providers/{CapacityProviderName}", "", 202, NULL, 0},
    {"DELETE", "/2020-04-22/code-signing-configs/{CodeSigningConfigArn}", "", 204, NULL, 0},
    {"DELETE", "/2025-12-01/durable-executions/{DurableExecutionArn}", "", 202, NULL, 0},
    {"DELETE", "/2015-03-31/event-source-mappings/{UUID}", "", 202, PLACES(places_DeleteEventSourceMapping)},
    {"DELETE", "/2015-03-31/functions/{FunctionName}", "", 200, PLACES(places_DeleteFunction)},
    {"DELETE", "/2020-06-30/functions/{FunctionName}/code-signing-config", "", 204, NULL, 0},
    {"DELETE", "/2017-10-31/functions/{FunctionName}/concurrency", "", 204, PLACES(places_DeleteFunctionConcurrency)},
    {"DELETE", "/2019-09-25/functions/{FunctionName}/event-invoke-config", "", 204, NULL, 0},
    {"DELETE", "/2021-10-31/functions/{FunctionName}/url", "", 204, NULL, 0},
    {"DELETE", "/2018-10-31/layers/{LayerName}", "", 202, NULL, 0},
    {"DELETE", "/2018-10-31/layers/{LayerName}/versions/{VersionNumber}", "", 204, PLACES(places_DeleteLayerVersion)},
    {"DELETE", "/2019-09-30/functions/{FunctionName}/provisioned-concurrency", "", 204, NULL, 0},
    {"DELETE", "/2026-07-09/resource-policy/{ResourceArn}", "", 204, NULL, 0},
    {"GET", "/2016-08-19/account-settings", "", 200, NULL, 0},
    {"GET", "/2015-03-31/functions/{FunctionName}/aliases/{Name}", "", 200, PLACES(places_GetAlias)},
    {"GET", "/2025-11-30/capacity-providers/{CapacityProviderName}", "", 200, NULL, 0},
    {"GET", "/2020-04-22/code-signing-configs/{CodeSigningConfigArn}", "", 200, NULL, 0},
    {"GET", "/2025-12-01/durable-executions/{DurableExecutionArn}", "", 200, NULL, 0},
    {"GET", "/2025-12-01/durable-executions/{DurableExecutionArn}/history", "", 200, NULL, 0},
    {"GET", "/2025-12-01/functions/{FunctionName}/durable-execution-jobs/job", "", 200, NULL, 0},
    {"GET", "/2025-12-01/durable-executions/{DurableExecutionArn}/state", "", 200, NULL, 0},
    {"GET", "/2015-03-31/event-source-mappings/{UUID}", "", 200, PLACES(places_GetEventSourceMapping)},
    {"GET", "/2015-03-31/functions/{FunctionName}", "", 200, PLACES(places_GetFunction)},
    {"GET", "/2020-06-30/functions/{FunctionName}/code-signing-config", "", 200, PLACES(places_GetFunctionCodeSigningConfig)},
    {"GET", "/2019-09-30/functions/{FunctionName}/concurrency", "", 200, PLACES(places_GetFunctionConcurrency)},
    {"GET", "/2015-03-31/functions/{FunctionName}/configuration", "", 200, PLACES(places_GetFunctionConfiguration)},
    {"GET", "/2019-09-25/functions/{FunctionName}/event-invoke-config", "", 200, NULL, 0},
    {"GET", "/2024-08-31/functions/{FunctionName}/recursion-config", "", 200, NULL, 0},
    {"GET", "/2025-11-30/functions/{FunctionName}/function-scaling-config", "", 200, NULL, 0},
    {"GET", "/2021-10-31/functions/{FunctionName}/url", "", 200, NULL, 0},
    {"GET", "/2018-10-31/layers/{LayerName}", "", 200, NULL, 0},
    {"GET", "/2018-10-31/layers/{LayerName}/versions/{VersionNumber}", "", 200, PLACES(places_GetLayerVersion)},
    {"GET", "/2018-10-31/layers", "find=LayerVersion", 200, PLACES(places_GetLayerVersionByArn)},
    {"GET", "/2018-10-31/layers/{LayerName}/versions/{VersionNumber}/policy", "", 200, NULL, 0},
    {"GET", "/2015-03-31/functions/{FunctionName}/policy", "", 200, PLACES(places_GetPolicy)},
    {"GET", "/2019-09-30/functions/{FunctionName}/provisioned-concurrency", "", 200, NULL, 0},
    {"GET", "/2026-07-09/resource-policy/{ResourceArn}", "", 200, NULL, 0},
    {"GET", "/2021-07-20/functions/{FunctionName}/runtime-management-config", "", 200, NULL, 0},
    {"POST", "/2015-03-31/functions/{FunctionName}/invocations", "", 200, PLACES(places_Invoke)},
    {"POST", "/2014-11-13/functions/{FunctionName}/invoke-async", "", 202, NULL, 0},
    {"POST", "/2021-11-15/functions/{FunctionName}/response-streaming-invocations", "", 200, NULL, 0},
    {"GET", "/2015-03-31/functions/{FunctionName}/aliases", "", 200, PLACES(places_ListAliases)},
    {"GET", "/2025-11-30/capacity-providers", "", 200, NULL, 0},
    {"GET", "/2020-04-22/code-signing-configs", "", 200, NULL, 0},
    {"GET", "/2025-12-01/functions/{FunctionName}/durable-execution-jobs", "", 200, NULL, 0},
    {"GET", "/2025-12-01/functions/{FunctionName}/durable-executions", "", 200, NULL, 0},
    {"GET", "/2015-03-31/event-source-mappings", "", 200, PLACES(places_ListEventSourceMappings)},
    {"GET", "/2019-09-25/functions/{FunctionName}/event-invoke-config/list", "", 200, NULL, 0},
    {"GET", "/2021-10-31/functions/{FunctionName}/urls", "", 200, NULL, 0},
    {"GET", "/2025-11-30/capacity-providers/{CapacityProviderName}/function-versions", "", 200, NULL, 0},
    {"GET", "/2015-03-31/functions", "", 200, PLACES(places_ListFunctions)},
    {"GET", "/2020-04-22/code-signing-configs/{CodeSigningConfigArn}/functions", "", 200, NULL, 0},
    {"GET", "/2018-10-31/layers/{LayerName}/versions", "", 200, PLACES(places_ListLayerVersions)},
    {"GET", "/2018-10-31/layers", "", 200, PLACES(places_ListLayers)},
    {"GET", "/2019-09-30/functions/{FunctionName}/provisioned-concurrency", "List=ALL", 200, NULL, 0},
    {"GET", "/2017-03-31/tags/{Resource}", "", 200, PLACES(places_ListTags)},
    {"GET", "/2015-03-31/functions/{FunctionName}/versions", "", 200, PLACES(places_ListVersionsByFunction)},
    {"POST", "/2025-12-01/durable-executions/{DurableExecutionArn}/pause", "", 202, NULL, 0},
    {"POST", "/2018-10-31/layers/{LayerName}/versions", "", 201, PLACES(places_PublishLayerVersion)},
    {"POST", "/2015-03-31/functions/{FunctionName}/versions", "", 201, PLACES(places_PublishVersion)},
    {"PUT", "/2020-06-30/functions/{FunctionName}/code-signing-config", "", 200, NULL, 0},
    {"PUT", "/2017-10-31/functions/{FunctionName}/concurrency", "", 200, PLACES(places_PutFunctionConcurrency)},
    {"PUT", "/2019-09-25/functions/{FunctionName}/event-invoke-config", "", 200, NULL, 0},
    {"PUT", "/2024-08-31/functions/{FunctionName}/recursion-config", "", 200, NULL, 0},
    {"PUT", "/2025-11-30/functions/{FunctionName}/function-scaling-config", "", 202, NULL, 0},
    {"PUT", "/2019-09-30/functions/{FunctionName}/provisioned-concurrency", "", 202, NULL, 0},
    {"PUT", "/2026-07-09/resource-policy/{ResourceArn}", "", 200, NULL, 0},
    {"PUT", "/2021-07-20/functions/{FunctionName}/runtime-management-config", "", 200, NULL, 0},
    {"DELETE", "/2018-10-31/layers/{LayerName}/versions/{VersionNumber}/policy/{StatementId}", "", 204, NULL, 0},
    {"DELETE", "/2015-03-31/functions/{FunctionName}/policy/{StatementId}", "", 204, PLACES(places_RemovePermission)},
    {"POST", "/2025-12-01/durable-executions/{DurableExecutionArn}/resume", "", 202, NULL, 0},
    {"POST", "/2025-12-01/durable-execution-callbacks/{CallbackId}/fail", "", 200, NULL, 0},
    {"POST", "/2025-12-01/durable-execution-callbacks/{CallbackId}/heartbeat", "", 200, NULL, 0},
    {"POST", "/2025-12-01/durable-execution-callbacks/{CallbackId}/succeed", "", 200, NULL, 0},
    {"POST", "/2025-12-01/durable-executions/{DurableExecutionArn}/stop", "", 200, NULL, 0},
    {"POST", "/2025-12-01/functions/{FunctionName}/durable-executions/stop", "", 200, NULL, 0},
    {"POST", "/2017-03-31/tags/{Resource}", "", 204, PLACES(places_TagResource)},
    {"DELETE", "/2017-03-31/tags/{Resource}", "", 204, PLACES(places_UntagResource)},
    {"PUT", "/2015-03-31/functions/{FunctionName}/aliases/{Name}", "", 200, PLACES(places_UpdateAlias)},
    {"PUT", "/2025-11-30/capacity-providers/{CapacityProviderName}", "", 202, NULL, 0},
    {"PUT", "/2020-04-22/code-signing-configs/{CodeSigningConfigArn}", "", 200, NULL, 0},
    {"PUT", "/2015-03-31/event-source-mappings/{UUID}", "", 202, PLACES(places_UpdateEventSourceMapping)},
    {"PUT", "/2015-03-31/functions/{FunctionName}/code", "", 200, PLACES(places_UpdateFunctionCode)},
    {"PUT", "/2015-03-31/functions/{FunctionName}/configuration", "", 200, PLACES(places_UpdateFunctionConfiguration)},
    {"POST", "/2019-09-25/functions/{FunctionName}/event-invoke-config", "", 200, NULL, 0},
    {"PUT", "/2021-10-31/functions/{FunctionName}/url", "", 200, NULL, 0},
    {"PUT", "/2018-10-31/layers/{LayerName}", "", 202, NULL, 0},
};

const struct aws_service aws_lambda = {"lambda", NULL, operations, AWS_LAMBDA_AddLayerVersionPermission, ARRAY_LEN(operations), aws_lambda_routes};
