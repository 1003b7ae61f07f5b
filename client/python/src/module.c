/* module.c: initialization and shared helpers of the module sluice._native. */
#include <stdlib.h>
#include <string.h>

#include "native.h"
#include "proto/version.h"

static PyObject *error_class;

PyObject *native_raise(int code, const char *message)
{
    return native_raise_outcome(code, message, sluice_error_outcome(code));
}

PyObject *native_raise_outcome(int code, const char *message, enum sluice_outcome outcome)
{
    const char *text = message != NULL && message[0] != '\0' ? message : sluice_error_text(code);
    /* A message may be truncated in the middle of a character. */
    PyObject *args = Py_BuildValue("isNO", code, sluice_error_name(code),
                                   PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "replace"),
                                   outcome == SLUICE_UNKNOWN ? Py_True : Py_False);
    if (args != NULL) {
        PyErr_SetObject(error_class, args);
        Py_DECREF(args);
    }
    return NULL;
}

bool native_position(PyObject *tuple, struct sluice_position *out)
{
    int kind;
    const char *sequence;
    unsigned long long time_ms;
    if (!PyArg_ParseTuple(tuple, "izK", &kind, &sequence, &time_ms)) {
        return false;
    }
    *out = (struct sluice_position){
        .kind = (enum sluice_position_kind)kind, .sequence = sequence, .time_ms = time_ms};
    return true;
}

bool native_load_profile(struct profile *p, const char *name, struct sluice_client_options *o)
{
    char err[ERR_MAX];
    bool ok = profile_load(p, name, o->endpoints, err);
    if (!ok) {
        native_raise(SLUICE_E_INVALID, err);
    } else if (p->override != NULL) {
        ok = PyErr_WarnFormat(PyExc_RuntimeWarning, 1, "%s overrides profile '%s'", p->override,
                              p->name) == 0;
    }
    if (!ok) {
        profile_free(p);
        return false;
    }
    profile_add_aws_key(p);
    profile_fill_options(p, o);
    return true;
}

/* set_error(class): registers the exception class that native_raise() raises. */
static PyObject *set_error(PyObject *self, PyObject *class)
{
    (void)self;
    Py_XDECREF(error_class);
    error_class = Py_NewRef(class);
    Py_RETURN_NONE;
}

static PyObject *error_name(PyObject *self, PyObject *code)
{
    (void)self;
    long value = PyLong_AsLong(code);
    if (value == -1 && PyErr_Occurred() != NULL) {
        return NULL;
    }
    return Py_BuildValue("ss", sluice_error_name((int)value), sluice_error_text((int)value));
}

static void replace_success_status(int status, void *fails)
{
    if (status == 0 && *(const bool *)fails) {
        exit(1); /* glibc continues with the remaining exit handlers */
    }
}

/* set_exit_failure(fails): sets whether the process exits with 1 instead of 0. Python's own exit
 * handlers could only do that with os._exit(), which would discard the buffers of open files. */
static PyObject *set_exit_failure(PyObject *self, PyObject *value)
{
    (void)self;
    static bool fails, is_registered;
    fails = value == Py_True;
    if (fails && !is_registered) {
        is_registered = on_exit(replace_success_status, &fails) == 0;
    }
    Py_RETURN_NONE;
}

static PyMethodDef methods[] = {
    {"set_exit_failure", set_exit_failure, METH_O, NULL},
    {"set_error", set_error, METH_O, NULL},
    {"error_name", error_name, METH_O, NULL},
    {NULL, NULL, 0, NULL},
};

PyMODINIT_FUNC PyInit__native(void)
{
    static struct PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "sluice._native",
                                            .m_size = -1, .m_methods = methods};
    PyObject *module = PyModule_Create(&definition);
    if (module == NULL) {
        return NULL;
    }
    if (!native_record_init_type(module) || !native_future_init_type(module) ||
        PyModule_AddFunctions(module, native_client_methods) != 0 ||
        PyModule_AddFunctions(module, native_extras_methods) != 0 ||
        PyModule_AddFunctions(module, native_producer_methods) != 0 ||
        PyModule_AddFunctions(module, native_consumer_methods) != 0 ||
        PyModule_AddStringConstant(module, "version", SLUICE_VERSION) != 0) {
        Py_DECREF(module);
        return NULL;
    }
    return module;
}
