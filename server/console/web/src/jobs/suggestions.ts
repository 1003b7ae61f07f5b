// Completions for fields that name a stream, a connection or a function.
import { allStreams } from "../lists";
import { type Field, suggest } from "./fields";
import type { FormContext } from "./form_part";
import { allJobs, kinds, listConnections, type Option } from "./model";

function listNames(x: FormContext, noun: string | null): Promise<{ name: string }[]> | null {
  const k = kinds.find((kind) => kind.noun === noun);
  if (k && x.session.may[k.action]) return allJobs(k, x.signal);
  if (noun === "stream" && x.session.may["kinesis:ListStreams"]) return allStreams(x.signal);
  if (noun === "connection" && x.session.may["sluice:ListConnections"])
    return listConnections("", x.signal);
  return null;
}

/** Adds completions in the background, to fields that have none. A failure only omits them. */
export function suggestNames(x: FormContext, options: Option[], fields: Field[]): void {
  const open = fields.filter((f) => !f.control.hasAttribute("list"));
  const nounOf = (f: Field) => options.find((o) => o.name === f.name)?.refers_to ?? null;
  for (const noun of new Set(open.map(nounOf))) {
    void listNames(x, noun)?.then(
      (all) => {
        const names = all.map((item) => item.name);
        for (const f of open) if (nounOf(f) === noun) suggest(f.control, names);
      },
      () => undefined,
    );
  }
}
