// Runs version 3 of AWS's runtime client.
import { run } from "./node_modules/aws-lambda-ric-3/dist/index.mjs";

await run(process.env.LAMBDA_TASK_ROOT, process.env._HANDLER);
