// A stream's Settings tab: its configuration, formats, SQL columns, tags and registered consumers.
import { type ApiError, call } from "../api";
import { fill, h, update } from "../dom";
import { callOrForce } from "../forced_call";
import { bytes, plural, time } from "../format";
import { loadDescriptors } from "../jobs/model";
import { type Page, poll } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, form, table } from "../parts";
import { describeRetention } from "../record_loss";
import { formatDistribution, formatExactRetention, HOUR_MS, topicSettings } from "../topic";
import type { StreamInfo } from "../types";
import { columnsCard } from "./stream_columns";
import { confirmDeletion } from "./stream_delete";
import { formatsCard } from "./stream_formats";
import { optionForms, optionRow } from "./stream_options";
import { topicCard } from "./stream_topic";

interface Consumer {
  name: string;
  created_ms: number;
}

function formatReplicas(s: StreamInfo): string {
  const wanted =
    s.wanted_replicas > s.replicas ? ` (${s.wanted_replicas} when enough nodes are up)` : "";
  const pending =
    s.shards_pending > 0 ? `, ${plural(s.shards_pending, "shard")} still changing` : "";
  return `${s.replicas}${wanted}${pending}`;
}

export function settings(
  where: Where,
  name: string,
  onDescribed: (s: StreamInfo) => void,
  onError: (e: ApiError | null) => void,
): Page {
  const facts = h("div.cards");
  const columns = h("div.cards");
  const formats = h("div.cards");
  const forms = h("div.cards");
  const change = (request: string, message: object): Promise<boolean> =>
    callOrForce(request, message).then(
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
    const [update, scale, replicate, tags, remove] = await may(
      where.session,
      { request: "stream_update", message: { name, retention_hours: 24, retention: "UP" } },
      { request: "stream_update", message: { name, reset_peak: true } },
      { request: "stream_update", message: { name, replicas: 1 } },
      { request: "resource_change", message: { stream: name, tags: [{ key: "a", value: "b" }] } },
      { request: "stream_delete", message: { name } },
    );
    const hours = h("input", { name: "hours", type: "number", min: 24, max: 8760, required: true });
    const mode = h(
      "select",
      { name: "mode" },
      [
        ["PROVISIONED", "Provisioned"],
        ["ON_DEMAND", "On demand"],
      ].map(([v, t]) => h("option", { value: v }, t)),
    );
    const count = h("input", { name: "replicas", type: "number", min: 1, max: 5, required: true });
    const setReplicas = (): void => {
      const replicas = Number(count.value);
      const warning = "With one replica, the loss of one disk loses records. Continue?";
      if (replicas > 1 || window.confirm(warning)) void change("stream_update", { name, replicas });
    };
    const { stream_options } = await loadDescriptors();
    const options = await optionForms(where.session, name, stream_options, (message) => {
      void change("stream_update", message);
    });
    const resetPeak = (): void => {
      if (window.confirm("Forget the peak load? Shards that are no longer needed will be merged."))
        void change("stream_update", { name, reset_peak: true });
    };
    const setRetention = async (): Promise<void> => {
      const retention_hours = Number(hours.value);
      const loss = await describeRetention(name, retention_hours * HOUR_MS);
      if (loss === "" || window.confirm(`${loss} Continue?`))
        await change("stream_update", { name, retention_hours });
    };
    const deleteStream = async (): Promise<void> => {
      const consent = await confirmDeletion(name);
      if (consent && (await change("stream_delete", { name, ...consent })))
        location.hash = "#/streams";
    };
    const tag = h("input", { name: "tag", required: true, size: 12 });
    const value = h("input", { name: "value", size: 12 });
    fill(
      forms,
      update &&
        card(
          "Edit settings",
          form(
            "Set retention",
            () => void setRetention(),
            h("label", {}, "Retention in hours (24 to 8,760)", hours),
          ),
          form(
            "Set mode",
            () => void change("stream_update", { name, mode: mode.value }),
            h("label", {}, "Capacity mode", mode),
          ),
        ),
      (scale || options.length > 0) &&
        card("More settings", ...options, scale && form("Reset peak load", resetPeak)),
      replicate &&
        card(
          "Replication",
          form("Set replicas", setReplicas, h("label", {}, "Replicas per shard (1 to 5)", count)),
        ),
      tags &&
        card(
          "Set a tag",
          form(
            "Set tag",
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
          h("p", {}, "Deletes the stream, its records and its consumers."),
          h("button.danger", { onclick: () => void deleteStream() }, "Delete stream"),
        ),
    );
  };
  draw().catch(onError);
  columnsCard(where.session, name).then((element) => fill(columns, element), onError);
  formatsCard(where.session, name).then((element) => fill(formats, element), onError);

  const close = poll(
    4000,
    async (signal) => {
      const [{ stream_options }, described, listed] = await Promise.all([
        loadDescriptors(signal),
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
        ["Created", time(s.created_ms)],
        ["Retention", formatExactRetention(s)],
        ...topicSettings(s),
        ["Capacity", s.on_demand ? "on demand" : plural(s.shard_count, "shard")],
        ...stream_options.map((o) => optionRow(s, o)),
        ["Shard limits", s.limits_off ? "off" : "same as Kinesis"],
        ["Maximum record size", bytes(s.record_max)],
        ["Replicas", formatReplicas(s)],
        ["Encryption key", s.key || "the cluster key, if encryption at rest is on"],
        ["Record distribution", formatDistribution(s)],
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
            "No tags.",
          ),
        ),
        card(
          "Registered consumers",
          table(
            [
              { name: "Consumer", cell: (c: Consumer) => c.name },
              { name: "Created", cell: (c) => time(c.created_ms) },
            ],
            listed.consumers,
            "No consumers are registered for enhanced fan-out.",
          ),
        ),
      );
    },
    onError,
  );
  const topic = topicCard(where.session, name);
  return {
    element: h("div", {}, facts, topic.element, formats, columns, forms),
    close(): void {
      close();
      topic.close();
    },
  };
}
