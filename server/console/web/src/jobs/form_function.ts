// The code in a function's form, and the order in which code and settings are saved.
import { h } from "../dom";
import { may } from "../may";
import { toHex } from "./checksum";
import { elementsOf } from "./editor";
import { FieldError, leaveNotice, messageOf } from "./errors";
import { labeled, showField } from "./fields";
import { type FormContext, type FormPart, hasChanges, type Submission } from "./form_part";
import { activateCode, type Archive, codeFields, uploadCode } from "./function_code";
import { describeJob, jobChange } from "./model";

async function create(x: FormContext, s: Submission, archive: Archive): Promise<string> {
  const job = await s.build();
  // Conditions on tags cannot be tested before the function exists.
  if (job.tags.length === 0 && !(await may(x.session, describeJob(x.kind, s.name)))[0])
    throw new Error("Uploading code requires the permission lambda:GetFunction.");
  await s.send(job);
  try {
    await activateCode(x.kind, s.name, await uploadCode(x.kind, s.name, archive, s.progress));
    return "";
  } catch (e) {
    leaveNotice(`The function was created, but uploading its code failed: ${messageOf(e)}`);
    return "?edit";
  }
}

/** Uploads first, so that the settings stay unchanged if the archive is refused. */
async function update(x: FormContext, s: Submission, archive: Archive | null): Promise<string> {
  const job = hasChanges(s) ? await s.build() : null;
  const isNew = archive !== null && toHex(archive.hash) !== s.stored!.function?.code?.sha256;
  const code = isNew ? await uploadCode(x.kind, s.name, archive, s.progress) : null;
  if (job) await s.send(job);
  if (code) await activateCode(x.kind, s.name, code);
  return "";
}

export async function functionPart(x: FormContext): Promise<FormPart> {
  const code = codeFields(x.opened === null);
  const mayUpload =
    x.opened === null || (await may(x.session, jobChange(x.kind, x.opened.name, "CODE")))[0]!;
  const type = h(
    "select",
    { name: "type", disabled: x.opened !== null, onchange: () => showType() },
    h("option", { value: "code" }, "Code that runs on workers"),
    h("option", { value: "http", selected: !!x.opened?.function?.connection }, "HTTP endpoint"),
  );
  const showType = (): void => {
    for (const f of code.fields) showField(f, type.value === "code" && mayUpload);
    for (const name of ["runtime", "handler", "http"]) {
      const field = x.fields.get(name)!;
      field.control.required = true;
      showField(field, (name === "http") === (type.value === "http"));
    }
  };
  showType();
  return {
    before: [labeled("Type", type, "Cannot be changed later"), elementsOf(code.fields)],
    otherFields: code.fields,
    async save(s) {
      const archive = await code.read();
      if (s.stored !== null) return update(x, s, archive);
      if (archive !== null) return create(x, s, archive);
      if (type.value === "code") throw new FieldError("zip", "Choose the function's code.");
      await s.send(await s.build());
      return "";
    },
  };
}
