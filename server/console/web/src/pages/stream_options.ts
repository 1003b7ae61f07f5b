// The rows and forms on a stream's Settings tab that derive from proto/stream_options.c.
import type { Session } from "../api";
import { h } from "../dom";
import type { StreamOption } from "../jobs/model";
import { may } from "../may";
import { form } from "../parts";
import type { StreamInfo } from "../types";

function makeUpdate(name: string, o: StreamOption, value: number): object {
  if (o.config !== null) return { name, topic: { configs: [{ key: o.config, value: `${value}` }] } };
  return { name, [o.field!]: value, ...(o.given !== null && { [o.given]: true }) };
}

export function optionRow(s: StreamInfo, o: StreamOption): [string, string] {
  const value =
    o.config !== null
      ? s.topic?.configs.find((c) => c.key === o.config)?.value
      : s[o.field as keyof StreamInfo];
  return [o.title, Number(value) > 0 ? `${value}` : "none"];
}

/** Returns a form for each option that the user may change. */
export async function optionForms(
  session: Session,
  name: string,
  options: StreamOption[],
  update: (message: object) => void,
): Promise<HTMLElement[]> {
  const checks = options.map((o) => ({
    request: "stream_update",
    message: makeUpdate(name, o, o.max),
  }));
  const allowed = await may(session, ...checks);
  return options
    .filter((_, i) => allowed[i])
    .map((o) => {
      const input = h("input", { type: "number", min: o.min, max: o.max, required: true });
      return form(
        `Set ${o.title[0]!.toLowerCase()}${o.title.slice(1)}`,
        () => update(makeUpdate(name, o, Number(input.value))),
        h("label", {}, o.min === 0 ? `${o.title} (0 for none)` : o.title, input),
      );
    });
}
