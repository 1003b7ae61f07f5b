// The buttons on a job's page. Each is shown only if the user's policies allow its requests.
import { call, type Session } from "../api";
import { type Child, fill, h, update } from "../dom";
import { plural } from "../format";
import type { JobStatus } from "../job_status";
import { may, type PermissionCheck } from "../may";
import { connectionTester, testRequest } from "./connection_test";
import { confirmAction } from "./dialog";
import { errorMessage, takeNotices } from "./errors";
import { mayEdit } from "./job_form";
import { deadLetterStream, type Job, jobChange, jobHref, type Kind } from "./model";
import { resetApplication, resetPermission, restartQuery } from "./reset";

const consequences: Record<Kind["noun"], string> = {
  delivery: "Its checkpoints and log are deleted. Data that it has written is kept.",
  function: "Its code and log are deleted.",
  mapping: "Its checkpoints and log are deleted. The function is kept.",
  query: "Its state, checkpoints and log are deleted. Results that it has written are kept.",
};
const VIEW_CONSEQUENCE =
  "The materialized view's table is deleted with it, and the table's readers cannot continue.";

function confirmDeletion(k: Kind, j: Job, status: JobStatus): Promise<boolean> {
  const force = h("input", { type: "checkbox", name: "force" });
  const direct = k.noun === "delivery" && j.stream === "";
  const unwritten = direct && status.lag_known ? status.records_behind : 0;
  const forceLabel = direct
    ? "Force: discard the records that it has not delivered yet"
    : j.table
      ? "Force: delete it even if its table has readers, or the backup lacks its rows"
      : k.noun === "function" && "Force: delete it even if mappings or deliveries call it";
  const consequence = j.table ? VIEW_CONSEQUENCE : consequences[k.noun];
  return confirmAction({
    title: `Delete ${k.noun} ${j.name}?`,
    body: [
      h("p", {}, `${consequence} This cannot be undone.`),
      unwritten > 0 && h("p", {}, `It first writes the remaining ${plural(unwritten, "record")}.`),
      forceLabel && h("label.line", {}, force, forceLabel),
    ],
    action: `Delete ${k.noun}`,
    async run() {
      if (unwritten > 0 && status.state === "STUCK" && !force.checked)
        throw new Error("The delivery is stuck. Fix the cause, or discard the remaining records.");
      await call("job_change", { ...jobChange(k, j.name, "DELETE").message, force: force.checked });
    },
  });
}

/** `refresh` reloads the job after a change. `testNow` tests a delivery without a click. */
export function jobActions(who: Session, k: Kind, testNow: boolean, refresh: () => void) {
  const buttons = h("div.buttons");
  const error = h("div", { role: "alert" });
  const tester = connectionTester();
  const change = (j: Job, what: string, fields = {}): void => {
    fill(error);
    const { change, job } = jobChange(k, j.name, what).message;
    call("job_change", { change, job: { ...job, ...fields } }).then(refresh, (e: unknown) =>
      fill(error, errorMessage(e)),
    );
  };
  const remove = async (j: Job, status: JobStatus): Promise<void> => {
    if (await confirmDeletion(k, j, status)) location.hash = `#/${k.path}`;
  };
  const allowed = async (...checks: PermissionCheck[]): Promise<boolean> =>
    (await may(who, ...checks)).every(Boolean);
  const button = (label: string, onclick: () => unknown): Child => h("button", { onclick }, label);

  async function render(j: Job, status: JobStatus): Promise<Child[]> {
    const deletion =
      (await allowed(jobChange(k, j.name, "DELETE"))) &&
      h("button.danger", { onclick: () => remove(j, status) }, "Delete");
    if (j.deleting) return [j.draining && deletion];
    const application = `${k.noun}:${j.name}`;
    const toggle = j.paused ? "RESUME" : "PAUSE";
    const mayToggle = await allowed(jobChange(k, j.name, toggle));
    const mayReset = k.noun !== "function" && (await allowed(resetPermission(application)));
    const test = testRequest({ delivery: j.name });
    const use = testRequest({ name: j.delivery?.connection || "*" }); // the default may be any
    const mayTest = k.noun === "delivery" && (await allowed(test, use));
    if (mayTest && testNow) void tester.run(test);
    testNow = false;
    const letters = deadLetterStream(j, status.failures);
    const selection = new URLSearchParams({ job: application });
    const lettersHref = `#/dead-letters/${encodeURIComponent(letters)}?${selection}`;
    const lacksRecords = j.table && (status.failures_open ?? 0) > 0;
    const acknowledged = { failures_acknowledged: status.failures };
    return [
      letters !== "" &&
        (await allowed({ request: "records", stream: letters })) &&
        h("a.button", { href: lettersHref }, "Dead letters"),
      lacksRecords &&
        (await allowed(jobChange(k, j.name, "ACKNOWLEDGE"))) &&
        button("Acknowledge failures", () => change(j, "ACKNOWLEDGE", acknowledged)),
      mayTest && button("Test", () => tester.run(test)),
      (await mayEdit(who, k, j.name)) &&
        h("a.button", { href: `${jobHref(k, j.name)}?edit` }, "Edit"),
      mayToggle && button(j.paused ? "Resume" : "Pause", () => change(j, toggle)),
      k.noun === "query"
        ? mayReset &&
          mayToggle &&
          j.paused &&
          button("Restart…", () => restartQuery(k, j.name).then(refresh))
        : mayReset && button("Reset position…", () => resetApplication(application).then(refresh)),
      deletion,
    ];
  }
  return {
    buttons,
    messages: h("div", {}, takeNotices(), error, tester.element),
    show: async (j: Job, status: JobStatus): Promise<void> =>
      update(buttons, await render(j, status)),
  };
}
