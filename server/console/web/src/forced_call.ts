// Sends a change that the cluster refuses if it causes a loss, and lets the user accept that loss.
import { ApiError, call } from "./api";
import { h } from "./dom";
import { confirmAction } from "./jobs/dialog";

/** Like call(). Resolves to true if it was forced. Throws the refusal if the user declines. */
export async function callOrForce(name: string, message: object): Promise<boolean> {
  try {
    await call(name, message);
    return false;
  } catch (e) {
    if (!(e instanceof ApiError) || e.reason !== "LOSS") throw e;
    const forced = await confirmAction({
      title: "Accept this loss?",
      body: h("p", {}, e.message),
      action: "Force",
      run: () => call(name, { ...message, force: true }),
    });
    if (!forced) throw new ApiError(e.code, e.message, "", e.status);
    return true;
  }
}
