// The destination in a delivery's form. Its fields follow the descriptor of the chosen destination.
import { fill, h } from "../dom";
import { elementsOf, fieldGrid } from "./editor";
import {
  capitalize,
  type Field,
  labeled,
  makeField,
  optionFields,
  suggest,
  textInput,
} from "./fields";
import { type FormContext, type FormPart, hasChanges } from "./form_part";
import { type Destination, listConnections } from "./model";
import { suggestNames } from "./suggestions";

/** Splits "postgres:TABLE" into the fixed prefix and the part that the user enters. */
function splitTarget(d: Destination): [prefix: string, placeholder: string] {
  const syntax = d.target.value ?? d.name;
  const at = syntax.search(/[A-Z]|$/);
  return [syntax.slice(0, at), syntax.slice(at)];
}

export async function deliveryPart(x: FormContext): Promise<FormPart> {
  const { destinations } = x.descriptors;
  const connections = x.session.may["sluice:ListConnections"]
    ? await listConnections("", x.signal)
    : [];
  const likelyKind = x.opened?.delivery?.to ?? connections[0]?.kind;
  if (x.opened && !destinations.some((d) => d.kind === likelyKind))
    throw new Error("This node does not support the delivery's destination. Upgrade it.");
  const select = h(
    "select",
    { name: "destination", disabled: x.opened !== null, onchange: () => showDestination() },
    destinations.map((d) =>
      h("option", { value: d.name, selected: d.kind === likelyKind }, capitalize(d.title)),
    ),
  );
  const chosen = (): Destination => destinations.find((d) => d.name === select.value)!;

  const target = textInput("to");
  const prefix = h("code");
  const targetHelp = h("span");
  const targetElement = labeled(
    "Target",
    target,
    targetHelp,
    h("div.prefixed", {}, prefix, target),
  );
  const to = makeField(
    h("div.contents", {}, labeled("Destination", select, "Cannot be changed later"), targetElement),
    target,
    () => [splitTarget(chosen())[0] + (targetElement.hidden ? "" : target.value.trim())],
    ([value = ""]) => (target.value = value.slice(splitTarget(chosen())[0].length)),
  );
  x.fields.set("to", { ...to, changed: () => x.opened === null || to.changed() });

  const section = h("details.card.spaced");
  const fieldsByDestination = new Map<Destination, Field[]>(); // keeps input while switching
  const destinationFields = (): Field[] => {
    const d = chosen();
    if (!fieldsByDestination.has(d)) {
      fieldsByDestination.set(d, optionFields(d.options, x.opened === null));
      suggestNames(x, d.options, fieldsByDestination.get(d)!);
    }
    return fieldsByDestination.get(d)!;
  };
  const showDestination = (): void => {
    const d = chosen();
    const [fixed, placeholder] = splitTarget(d);
    fill(prefix, fixed);
    fill(targetHelp, capitalize(d.target.summary));
    target.placeholder = placeholder;
    targetElement.hidden = placeholder === "";
    fill(
      section,
      h("summary", {}, `Settings for ${d.title}`),
      fieldGrid(elementsOf(destinationFields())),
    );
    suggest(
      x.fields.get("connection")!.control,
      connections.filter((c) => c.kind === d.kind).map((c) => c.name),
    );
  };
  showDestination();
  return {
    after: section,
    optionFields: destinationFields,
    async save(s) {
      if (hasChanges(s)) await s.send(await s.build());
      return s.stored === null ? "?test" : ""; // like the command line, test a new delivery
    },
  };
}
