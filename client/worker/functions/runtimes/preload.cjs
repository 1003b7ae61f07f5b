// Prepares Node.js before a function is loaded.
const { existsSync } = require("node:fs");
const Module = require("node:module");
const { pathToFileURL } = require("node:url");
const { isMainThread } = require("node:worker_threads");

// In the sandbox, `import` finds the runtime's packages through the link /node_modules. The hook
// costs a thread, so it is registered only where that link is not enough.
const linked = process.env.LAMBDA_TASK_ROOT === "/var/task" && existsSync("/node_modules");
if (isMainThread && (!linked || existsSync("/opt/nodejs"))) {
  Module.register?.("./resolve.mjs", pathToFileURL(__filename));
}

// Version 2 of the SDK ignores AWS_ENDPOINT_URL, so each copy is configured when it is loaded.
function configureEndpoints(AWS) {
  const initialize = AWS.Service.prototype.initialize;
  AWS.Service.prototype.initialize = function (config) {
    const service = this.api?.serviceId?.toUpperCase().replaceAll(" ", "_");
    const endpoint = process.env[`AWS_ENDPOINT_URL_${service}`] || process.env.AWS_ENDPOINT_URL;
    const explicit = [config, AWS.config[this.serviceIdentifier], AWS.config].some(
      (options) => options?.endpoint,
    );
    return initialize.call(this, endpoint && !explicit ? { ...config, endpoint } : config);
  };
}

if (process.env.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS !== "true") {
  const load = Module.prototype.load;
  Module.prototype.load = function (filename, ...rest) {
    load.call(this, filename, ...rest);
    if (filename.endsWith("/aws-sdk/lib/core.js")) configureEndpoints(this.exports);
  };
}
