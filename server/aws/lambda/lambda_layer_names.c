/* lambda_layer_names.c: the names and ARNs of layers, and the member Layers of a function. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/jobs/layer.h"
#include "server/aws/lambda/lambda_impl.h"

void lambda_layer_arn(const struct call *c, const char *name, uint64_t number,
                      char out[LAMBDA_ARN_SIZE])
{
    const char *region = call_region(c);
    struct strbuf arn = strbuf_fixed(out, LAMBDA_ARN_SIZE);
    strbuf_printf(&arn, "arn:%s:lambda:%s:%s:layer:%s", aws_partition(region), region, c->account,
                  name);
    if (number != 0) {
        strbuf_printf(&arn, ":%" PRIu64, number);
    }
}

static bool check_layer_is_local(struct call *c, struct aws_text text,
                                 const struct aws_function *layer)
{
    if (layer->region.p != NULL && !aws_text_is(layer->region, call_region(c))) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "Layers are not in the same region as the function. Layers are expected to be in "
                  "region %s.",
                  call_region(c));
    } else if (layer->account.p != NULL && !aws_text_is(layer->account, c->account)) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "Layers of other accounts, including AWS's public layers, are not supported: "
                  "download %.*s and publish it in account %s.",
                  (int)text.n, text.p, c->account);
    } else if (layer->name.n > JOB_NAME_MAX) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "A layer's name is limited to %d characters.", JOB_NAME_MAX);
    } else {
        return true;
    }
    return false;
}

char *lambda_layer_name(struct call *c, struct aws_text text, uint64_t *number)
{
    struct aws_function layer;
    bool valid = aws_layer_parse(text, &layer) && (layer.qualifier.p != NULL) == (number != NULL);
    if (valid && number != NULL) {
        char digits[RELEASE_NUMBER_SIZE];
        snprintf(digits, sizeof digits, "%.*s", (int)layer.qualifier.n, layer.qualifier.p);
        *number = release_parse_number(digits);
        valid = *number != 0;
    }
    if (!valid) {
        call_fail(c, AWS_E_ValidationException, "'%.*s' is not %s.", (int)text.n, text.p,
                  number != NULL ? "the ARN of a layer version" : "the name or ARN of a layer");
        return NULL;
    }
    return check_layer_is_local(c, text, &layer) ? call_text(c, layer.name) : NULL;
}

static bool check_not_repeated(struct call *c, const Sluice__Function *f,
                               const Sluice__FunctionLayer *layer)
{
    for (size_t i = 0; i < f->n_layers; i++) {
        if (strcmp(f->layers[i]->name, layer->name) == 0) {
            char first[LAMBDA_ARN_SIZE], second[LAMBDA_ARN_SIZE];
            lambda_layer_arn(c, layer->name, f->layers[i]->version, first);
            lambda_layer_arn(c, layer->name, layer->version, second);
            call_fail(c, AWS_E_InvalidParameterValueException,
                      "Two different versions of the same layer are not allowed to be referenced "
                      "in the same function. %s and %s are versions of the same layer.",
                      first, second);
            return false;
        }
    }
    return true;
}

bool lambda_read_layers(struct call *c, Sluice__Function *f)
{
    const struct aws_value *arns = aws_member(c->input, AWS_M_Layers);
    if (arns == NULL) {
        return true;
    }
    if (arns->list.n > FUNCTION_LAYERS_MAX) {
        call_fail(c, AWS_E_InvalidParameterValueException, "Cannot reference more than %d layers.",
                  FUNCTION_LAYERS_MAX);
        return false;
    }
    Sluice__FunctionLayer *layers = call_room(c, FUNCTION_LAYERS_MAX * sizeof *layers);
    f->layers = layers != NULL ? call_room(c, FUNCTION_LAYERS_MAX * sizeof *f->layers) : NULL;
    f->n_layers = 0;
    for (size_t i = 0; f->layers != NULL && i < arns->list.n; i++) {
        sluice__function_layer__init(&layers[i]);
        layers[i].name = lambda_layer_name(c, arns->list.v[i].text, &layers[i].version);
        if (layers[i].name == NULL || !check_not_repeated(c, f, &layers[i])) {
            return false;
        }
        f->layers[f->n_layers++] = &layers[i];
    }
    return f->layers != NULL;
}

void lambda_write_layers(const struct call *c, struct aws_writer *w, const Sluice__Function *f)
{
    if (f->n_layers == 0) {
        return;
    }
    aws_member_write_list(w, "Layers");
    for (size_t i = 0; i < f->n_layers; i++) {
        const Sluice__FunctionLayer *layer = f->layers[i];
        char arn[LAMBDA_ARN_SIZE];
        lambda_layer_arn(c, layer->name, layer->version, arn);
        aws_write_object(w);
        aws_member_write_text(w, "Arn", arn);
        aws_member_write_integer(w, "CodeSize",
                                 layer->code != NULL ? (int64_t)layer->code->size : 0);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
}
