/* definition.h: validates, changes and describes the stored definition of a table
 * (proto/lease_table.h). Pure. */
#ifndef SLUICE_DYNAMODB_DEFINITION_H
#define SLUICE_DYNAMODB_DEFINITION_H

#include "server/aws/dynamodb/keys.h"

/* Applies the input of an operation to a definition. Returns false if the input is invalid; the
 * definition must then be discarded. */
typedef bool (*definition_edit)(json_t *definition, json_t *input, char err[ERR_MAX]);

bool definition_create(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_update(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_begin_deletion(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_set_ttl(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_set_recovery(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_tag(json_t *definition, json_t *input, char err[ERR_MAX]);
bool definition_untag(json_t *definition, json_t *input, char err[ERR_MAX]);

bool definition_is_deleting(const json_t *definition);
/* Returns true if nodes below FEATURE_LEVEL_AWS_RESOURCES would serve the table incorrectly. */
bool definition_needs_upgrade(const json_t *definition);
/* Returns a new TableDescription. */
json_t *definition_describe(const json_t *definition, const char *name, const char *arn);

#endif
