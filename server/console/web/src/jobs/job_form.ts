// The page that creates or edits a job. Its fields come from the kind's descriptor.
import { ApiError, call } from "../api";
import { type Child, h } from "../dom";
import type { Page } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import {
  conflictError,
  editorForm,
  elementsOf,
  fieldGrid,
  loadingPage,
  nameField,
  refuseForm,
} from "./editor";
import { leaveNotice, takeNotices } from "./errors";
import { changedOptions, type Field, labelOf, optionFields } from "./fields";
import { deliveryPart } from "./form_delivery";
import { functionPart } from "./form_function";
import { type FormContext, type FormPart, hasChanges, type Submission } from "./form_part";
import { queryPart } from "./form_query";
import {
  describeJob,
  fetchJob,
  type Job,
  jobChange,
  jobHref,
  type Kind,
  loadDescriptors,
} from "./model";
import { suggestNames } from "./suggestions";

const mappingPart = async (): Promise<FormPart> => ({
  async save(s) {
    if (!hasChanges(s)) return "";
    const job = await s.build();
    await s.send(job);
    const { gives_up, age_ms, dead_letter } = job.mapping!;
    if ((gives_up || age_ms > 0) && dead_letter === "")
      leaveNotice(
        "Records that this mapping discards can be read only until they expire. " +
          "To keep them, set a dead-letter stream.",
      );
    return "";
  },
});

const parts: Record<Kind["noun"], (x: FormContext) => Promise<FormPart>> = {
  delivery: deliveryPart,
  function: functionPart,
  mapping: mappingPart,
  query: queryPart,
};

const valuesOf = (job: Job, option: string): string[] =>
  job.settings.filter((s) => s.option === option && !s.default).map((s) => s.value);

/** Returns the labels of the settings that differ between two versions of a job. */
function differences(a: Job, b: Job): string[] {
  const options = new Set([...a.settings, ...b.settings].map((s) => s.option));
  const changed = [...options].filter((o) => `${valuesOf(a, o)}` !== `${valuesOf(b, o)}`);
  if (a.query?.text !== b.query?.text) changed.push("statements");
  if (a.function?.code?.sha256 !== b.function?.code?.sha256) changed.push("code");
  return changed.map(labelOf);
}

/** Returns true if the user may change the job's settings or, for a function, its code. */
export async function mayEdit(who: Where["session"], k: Kind, name: string): Promise<boolean> {
  const changes = k.noun === "function" ? ["UPDATE", "CODE"] : ["UPDATE"];
  return (await may(who, ...changes.map((c) => jobChange(k, name, c)))).includes(true);
}

function renderForm(x: FormContext, part: FormPart, mayUpdate: boolean): HTMLElement {
  const k = x.kind;
  const name = nameField(x.parameters.get("name") ?? "");
  const allOptions = (): Field[] => [...x.fields.values(), ...(part.optionFields?.() ?? [])];
  let stored = x.opened;
  const load = (job: Job): void => {
    stored = job;
    for (const f of allOptions()) f.load(valuesOf(job, f.name));
    part.load?.(job);
  };
  if (stored) load(stored);
  if (!mayUpdate) for (const f of allOptions()) f.control.disabled = true;

  /** If the job has changed, shows its current version with the user's edits, and throws. */
  const checkVersion = async (before: Job): Promise<void> => {
    const current = await fetchJob(k, before.name);
    if (current.id !== before.id)
      throw new Error(`This ${k.noun} was deleted and created again. Reload the page.`);
    if (current.version === before.version) return;
    load(current);
    throw conflictError(`This ${k.noun}`, differences(before, current));
  };
  const send = async (job: Job): Promise<void> => {
    if (stored === null) {
      const named = { ...job, name: name.control.value };
      await call("job_change", { change: "CREATE", job: named, kafka_output: k.kind === "QUERY" });
      return;
    }
    const role = job.role === stored.role ? "" : job.role || "none";
    const settings = { kind: k.kind, name: stored.name, role, [k.noun]: job[k.noun] };
    if (job.table) Object.assign(settings, { table: job.table });
    try {
      // The user has seen the preview of a query's update, and has accepted its losses.
      const force = k.kind === "QUERY";
      await call("job_change", { change: "UPDATE", version: stored.version, job: settings, force });
    } catch (e) {
      if (e instanceof ApiError && e.code === "REFUSED") await checkVersion(stored);
      throw e;
    }
  };
  const save = async (progress: Submission["progress"]): Promise<string | null> => {
    if (stored) await checkVersion(stored);
    const options = changedOptions(allOptions());
    const build = async (settings: object | undefined = stored?.[k.noun]): Promise<Job> => {
      const base = { stream: stored?.stream, [k.noun]: settings };
      const request = { kind: k.noun, update: stored !== null, base, options };
      return (await call<{ job: Job }>("job_build", request)).job;
    };
    const jobName = stored?.name ?? name.control.value;
    const suffix = await part.save({ name: jobName, stored, options, build, send, progress });
    if (suffix === null) return null;
    const [visible] = await may(x.session, describeJob(k, jobName)).catch(() => [false]);
    return visible ? jobHref(k, jobName) + suffix : `#/${k.path}`;
  };

  const basic = k.basic.flatMap((option) => x.fields.get(option) ?? []);
  const others = [...x.fields.values()].filter((f) => !basic.includes(f));
  const required = others.filter((f) => f.control.required);
  const advanced = others.filter((f) => !f.control.required);
  return editorForm({
    session: x.session,
    body: [
      h(
        "section.card.spaced",
        {},
        fieldGrid(!stored && name.element, part.before, elementsOf([...basic, ...required])),
      ),
      part.after,
      h(
        "details.card.spaced",
        {},
        h("summary", {}, "Advanced settings"),
        fieldGrid(elementsOf(advanced)),
      ),
      k.noun !== "function" &&
        x.session.auth &&
        h("p.quiet", {}, `After you save it, the ${k.noun} runs with your permissions.`),
    ],
    action: stored ? "Save changes" : `Create ${k.noun}`,
    cancelHref: stored ? jobHref(k, stored.name) : `#/${k.path}`,
    fields: () => [...allOptions(), ...(part.otherFields ?? [])],
    creation: stored ? undefined : { name, request: (n) => jobChange(k, n, "CREATE") },
    save,
  });
}

/** Returns the form for the job `name`, or for a new job if the name is null. */
export function jobForm(k: Kind, name: string | null, where: Where): Page {
  const { session } = where;
  const title = name === null ? `Create a ${k.noun}` : `Edit ${k.noun} ${name}`;
  return loadingPage(title, async (signal): Promise<Child> => {
    if (session.read_only || (name !== null && !(await mayEdit(session, k, name))))
      refuseForm(session, `edit this ${k.noun}`);
    const descriptors = await loadDescriptors(signal);
    const opened = name === null ? null : await fetchJob(k, name, signal);
    if (opened && !opened[k.noun]) refuseForm(session, `view the settings of this ${k.noun}`);
    const { options } = descriptors.kinds.find((d) => d.name === k.noun)!;
    const fields = new Map(optionFields(options, opened === null).map((f) => [f.name, f]));
    const x = { session, kind: k, descriptors, parameters: where.query, opened, fields, signal };
    const part = await parts[k.noun](x);
    suggestNames(x, options, [...fields.values()]);
    const mayUpdate = name === null || (await may(session, jobChange(k, name, "UPDATE")))[0]!;
    return [takeNotices(), renderForm(x, part, mayUpdate)];
  });
}
