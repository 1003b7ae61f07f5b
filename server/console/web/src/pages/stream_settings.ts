// A stream's Settings tab: its configuration, tags and registered consumers.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { bytes, plural, time } from "../format";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, form, table } from "../parts";
import type { StreamInfo } from "../types";

interface Consumer {
  name: string;
  created_ms: number;
}

export function settings(
  where: Where,
  name: string,
  onDescribed: (s: StreamInfo) => void,
  onError: (e: ApiError | null) => void,
): Page {
  const facts = h("div.cards");
  const forms = h("div.cards");
  const change = (request: string, message: object): Promise<boolean> =>
    call(request, message).then(
      () => {
        onError(null);
        return true;
      },
      (e: ApiError) => {
        onError(e);
        return false;
      },
    );

  const draw = async (): Promise<void> => {
    const [update, tags, remove] = await may(
      where.session,
      { request: "stream_update", message: { name, retention_hours: 24, retention: "UP" } },
      { request: "resource_change", message: { stream: name, tags: [{ key: "a", value: "b" }] } },
      { request: "stream_delete", message: { name } },
    );
    const hours = h("input", { name: "hours", type: "number", min: 24, max: 8760, required: true });
    const mode = h(
      "select",
      { name: "mode" },
      [
        ["PROVISIONED", "provisioned"],
        ["ON_DEMAND", "on demand"],
      ].map(([v, t]) => h("option", { value: v }, t)),
    );
    const tag = h("input", { name: "tag", required: true, size: 12 });
    const value = h("input", { name: "value", size: 12 });
    fill(
      forms,
      update &&
        card(
          "Change",
          form(
            "Keep records so long",
            () => void change("stream_update", { name, retention_hours: Number(hours.value) }),
            h("label", {}, "Hours, 24 to 8,760", hours),
          ),
          form(
            "Scale this way",
            () => void change("stream_update", { name, mode: mode.value }),
            h("label", {}, "Capacity", mode),
          ),
        ),
      tags &&
        card(
          "Tag",
          form(
            "Set",
            () =>
              void change("resource_change", {
                stream: name,
                tags: [{ key: tag.value, value: value.value }],
              }),
            h("label", {}, "Key", tag),
            h("label", {}, "Value", value),
          ),
        ),
      remove &&
        card(
          "Delete",
          h("p", {}, "The stream goes with its records and consumers, at once and for good."),
          h(
            "button.danger",
            {
              onclick: () => {
                if (window.prompt(`Type ${name} to delete the stream and its records.`) === name)
                  void change("stream_delete", { name }).then(
                    (done) => done && (location.hash = "#/streams"),
                  );
              },
            },
            "Delete the stream",
          ),
        ),
    );
  };
  draw().catch(onError);

  const close = poll(
    4000,
    async (signal) => {
      const [described, listed] = await Promise.all([
        call<{ stream: StreamInfo }>("stream_describe", { name }, signal),
        call<{ consumers: Consumer[] }>("consumer_list", { stream: name }, signal).catch(
          (e: ApiError) => {
            if (e.status !== 403) throw e;
            return { consumers: [] };
          },
        ),
      ]);
      const s = described.stream;
      onDescribed(s);
      const rows: [string, string][] = [
        ["Made", time(s.created_ms)],
        ["Records are kept for", plural(s.retention_hours, "hour")],
        [
          "Capacity",
          s.on_demand
            ? `on demand${s.warm_mibps > 0 ? `, warm for ${s.warm_mibps} MiB/s` : ""}`
            : plural(s.shard_count, "shard"),
        ],
        ["Limits", s.limits_off ? "off" : "as Kinesis has them"],
        ["Largest record", bytes(s.record_max)],
        ["Replicas", String(s.replicas)],
        ["Encrypted by", s.key || "the cluster's own key, if it has one"],
        ["Records go to shards", s.spread ? "evenly" : "by their partition keys"],
      ];
      update(
        facts,
        card(
          "Settings",
          h(
            "table",
            {},
            h(
              "tbody",
              {},
              rows.map(([k, v]) => h("tr", {}, h("th", { scope: "row" }, k), h("td", {}, v))),
            ),
          ),
        ),
        card(
          "Tags",
          table(
            [
              { name: "Key", cell: (t: { key: string; value: string }) => t.key },
              { name: "Value", cell: (t) => t.value },
            ],
            s.tags,
            "It has none.",
          ),
        ),
        card(
          "Registered consumers",
          table(
            [
              { name: "Consumer", cell: (c: Consumer) => c.name },
              { name: "Made", cell: (c) => time(c.created_ms) },
            ],
            listed.consumers,
            "None: programs poll, or work for an application.",
          ),
        ),
      );
    },
    onError,
  );
  return { element: h("div", {}, facts, forms), close };
}
