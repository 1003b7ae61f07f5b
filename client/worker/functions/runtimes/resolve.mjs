// A module hook that makes `import` search NODE_PATH, as it does in Lambda's build of Node.js.
import { pathToFileURL } from "node:url";

const parents = process.env.NODE_PATH.split(":")
  .filter((directory) => directory.endsWith("/node_modules"))
  .map((directory) => pathToFileURL(directory).href);

export async function resolve(specifier, context, nextResolve) {
  const isPackage = !/^[./#]/.test(specifier);
  let notFound;
  for (const parentURL of [context.parentURL, ...(isPackage ? parents : [])]) {
    try {
      return await nextResolve(specifier, { ...context, parentURL });
    } catch (error) {
      if (error.code !== "ERR_MODULE_NOT_FOUND") throw error;
      notFound ??= error;
    }
  }
  throw notFound;
}
