// The card on a stream's Settings tab that shows and edits its Kafka topic settings. The node lists
// and validates them, so a new setting needs no code here.
import { ApiError, call, type Session } from "../api";
import { type Child, h, update } from "../dom";
import { callOrForce } from "../forced_call";
import { confirmAction } from "../jobs/dialog";
import { labeled } from "../jobs/fields";
import { refreshablePoll } from "../jobs/refresh";
import type { Page } from "../live";
import { may } from "../may";
import { type Column, errorBanner, table } from "../parts";
import { describeTopicChange, type TopicChange } from "../record_loss";

const POLL_MS = 10000;

interface Setting {
  name: string;
  value: string;
  is_set: boolean;
  default_value: string;
  help: string;
  choices: string;
}
interface TopicConfig {
  values: Setting[];
  update: { topic: TopicChange };
}

/** Validates and stores a change. A CONFLICT is shown like any other error, and can be retried. */
async function changeSettings(name: string, change: object): Promise<void> {
  const planned = (await call<TopicConfig>("topic_config", { name, ...change })).update;
  const loss = await describeTopicChange(name, planned.topic);
  if (loss !== "" && !window.confirm(`${loss} Continue?`))
    throw new ApiError("CANCELED", "The setting was not changed.", "", 0);
  await callOrForce("stream_update", planned);
}

function editSetting(stream: string, s: Setting): Promise<boolean> {
  const value = h("input", { name: "value", value: s.value, required: true, spellcheck: "false" });
  const choices = s.choices === "" ? "" : ` Values: ${s.choices.replaceAll(",", ", ")}.`;
  return confirmAction({
    title: `Edit ${s.name}`,
    body: labeled("Value", value, `${s.help}${choices} Default: ${s.default_value}.`),
    action: "Save",
    harmless: true,
    run: () => changeSettings(stream, { set: [{ key: s.name, value: value.value }] }),
  });
}

const resetSetting = (stream: string, s: Setting): Promise<boolean> =>
  confirmAction({
    title: `Reset ${s.name}?`,
    body: h("p", {}, `Its value changes from ${s.value} to the default, ${s.default_value}.`),
    action: "Reset",
    harmless: true,
    run: () => changeSettings(stream, { unset: [s.name] }),
  });

/** Returns true if the user may change some of the settings, which need different permissions. */
async function mayEdit(session: Session, name: string): Promise<boolean> {
  const topics = [{ unset: ["segment.ms"] }, { retention_ms: -1 }, { cleanup: "DELETE" }];
  const checks = topics.map((topic) => ({
    request: "stream_update",
    message: { name, topic, retention: "UP" },
  }));
  return (await may(session, ...checks)).includes(true);
}

export function topicCard(session: Session, stream: string): Page {
  const errorView = errorBanner();
  const body = h("div");
  const button = (label: string, s: Setting, act: typeof editSetting): Child =>
    h(
      "button.small",
      { "aria-label": `${label} ${s.name}`, onclick: () => void act(stream, s).then(refresh) },
      label,
    );
  const facts: Column<Setting>[] = [
    { name: "Setting", cell: (s) => h("span.mono", {}, s.name) },
    { name: "Value", cell: (s) => h("span.mono", {}, s.value) },
    { name: "Description", cell: (s) => h("span.quiet", {}, s.help) },
  ];
  const actions: Column<Setting> = {
    name: "",
    cell: (s) =>
      h(
        "span.nowrap",
        {},
        button("Edit", s, editSetting),
        s.is_set && [" ", button("Reset", s, resetSetting)],
      ),
  };
  const { close, refresh } = refreshablePoll(
    POLL_MS,
    async (signal) => {
      const { values } = await call<TopicConfig>("topic_config", { name: stream }, signal);
      const columns = (await mayEdit(session, stream)) ? [...facts, actions] : facts;
      const changed = values.filter((s) => s.is_set);
      const others = values.filter((s) => !s.is_set);
      update(
        body,
        h(
          "section.card.spaced",
          {},
          h("h2", {}, "Kafka topic settings"),
          table(columns, changed, "All settings have their defaults."),
          h("details", {}, h("summary", {}, "Settings with defaults"), table(columns, others, "")),
        ),
      );
    },
    // The page itself reports a missing or denied stream, and an internal one has no settings.
    (e) => errorView.show(["NOT_FOUND", "DENIED", "INVALID"].includes(e?.code ?? "") ? null : e),
  );
  return { element: h("div", {}, body, errorView.element), close };
}
