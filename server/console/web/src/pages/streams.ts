// The Streams page: the list of streams, or the stream that the path names.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { duration, number, time } from "../format";
import { type Page, poll } from "../live";
import type { Where } from "../pages";
import { form, table, tag, errorBanner } from "../parts";
import type { StreamInfo } from "../types";
import { stream } from "./stream";

const columns = [
  {
    name: "Stream",
    cell: (s: StreamInfo) => h("a", { href: `#/streams/${encodeURIComponent(s.name)}` }, s.name),
  },
  {
    name: "State",
    cell: (s: StreamInfo) => tag(s.status.toLowerCase(), s.status === "ACTIVE" ? "good" : "warn"),
  },
  { name: "Shards", cell: (s: StreamInfo) => number(s.shard_count), number: true },
  { name: "Capacity mode", cell: (s: StreamInfo) => (s.on_demand ? "on demand" : "provisioned") },
  { name: "Retention", cell: (s: StreamInfo) => duration(s.retention_hours * 3600000) },
  { name: "Created", cell: (s: StreamInfo) => time(s.created_ms) },
];

export async function allStreams(signal?: AbortSignal): Promise<StreamInfo[]> {
  const found: StreamInfo[] = [];
  for (let more = true; more && found.length < 10000;) {
    const page = await call<{ streams: StreamInfo[]; more: boolean }>(
      "stream_list",
      { after: found.at(-1)?.name ?? "" },
      signal,
    );
    found.push(...page.streams);
    more = page.more && page.streams.length > 0;
  }
  return found;
}

function createForm(): HTMLElement {
  const name = h("input", {
    name: "name",
    required: true,
    pattern: "[a-zA-Z0-9_.\\-]+",
    maxlength: 128,
    size: 20,
  });
  const mode = h(
    "select",
    {
      name: "mode",
      onchange: () => {
        shards.disabled = mode.value === "on";
      },
    },
    h("option", { value: "off" }, "Provisioned"),
    h("option", { value: "on" }, "On demand"),
  );
  const shards = h("input", {
    name: "shards",
    type: "number",
    min: 1,
    max: 10000,
    value: 4,
    required: true,
  });
  const errorView = h("p.trouble", { role: "alert" });
  return h(
    "details.card.spaced",
    {},
    h("summary", {}, "Create stream"),
    h(
      "form.row",
      {
        onsubmit: (e: SubmitEvent) => {
          e.preventDefault();
          call("stream_create", {
            name: name.value,
            ...(mode.value === "on" ? { on_demand: true } : { shards: Number(shards.value) }),
          }).then(
            () => {
              location.hash = `#/streams/${encodeURIComponent(name.value)}`;
            },
            (error: ApiError) => fill(errorView, error.message),
          );
        },
      },
      h("label", {}, "Name", name),
      h("label", {}, "Capacity mode", mode),
      h("label", {}, "Shards", shards),
      h("button.main", { type: "submit" }, "Create"),
    ),
    errorView,
  );
}

/** Renders a form that opens a stream by name, for users who may not list streams. */
function byName(): HTMLElement {
  const name = h("input", { name: "stream", required: true, size: 20 });
  return h(
    "section.card.spaced",
    {},
    h(
      "p",
      {},
      "Listing streams requires the permission ",
      h("code", {}, "kinesis:ListStreams"),
      ". To open a stream that you have access to, enter its name.",
    ),
    form(
      "Open",
      () => {
        location.hash = `#/streams/${encodeURIComponent(name.value.trim())}`;
      },
      h("label", {}, "Stream", name),
    ),
  );
}

export function streams(where: Where): Page {
  if (where.path[0] !== undefined) return stream(where, where.path[0]);
  const create =
    where.session.may["kinesis:CreateStream"] && !where.session.read_only && createForm();
  const head = h("div.head", {}, h("h1", {}, "Streams"));
  if (!where.session.may["kinesis:ListStreams"])
    return { element: h("div", {}, head, create, byName()), close: () => undefined };
  const errorView = errorBanner();
  const body = h("section.card");
  const close = poll(
    5000,
    async (signal) =>
      update(body, table(columns, await allStreams(signal), "No streams yet.")),
    errorView.show,
  );
  return {
    element: h("div", {}, head, errorView.element, create, body),
    close,
  };
}
