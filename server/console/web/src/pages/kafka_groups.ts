// The consumer groups of Kafka clients: a card that lists them, and a page for each.
import { ApiError, call, type Session } from "../api";
import { type Child, h, update } from "../dom";
import { number } from "../format";
import { confirmAction } from "../jobs/dialog";
import { refreshablePoll } from "../jobs/refresh";
import { confirmPosition } from "../jobs/reset";
import { type Lag, lagFigures, lagText } from "../lag";
import { type Page, poll } from "../live";
import { may } from "../may";
import { card, type Column, errorBanner, figure, table, tag } from "../parts";

const LIST_POLL_MS = 5000;
const GROUP_POLL_MS = 2000;
const ROWS_MAX = 200;

interface Member {
  id: string;
  instance_id: string;
  client_id: string;
  host: string;
  partitions: number;
}
interface Partition extends Lag {
  stream: string;
  partition: number;
  offset: number;
  member: string;
}
export interface Group extends Lag {
  name: string;
  state: string;
  type: string;
  member_count: number;
  streams: string[];
  members: Member[];
  partitions: Partition[];
}
export interface Groups {
  groups: Group[];
  more: boolean;
}

const groupLink = (g: Group): Child =>
  h("a.wrap", { href: `#/applications?group=${encodeURIComponent(g.name)}` }, g.name);

const groupColumns: Column<Group>[] = [
  { name: "Group", cell: groupLink },
  { name: "Streams", cell: (g) => g.streams.join(", ") },
  { name: "Members", cell: (g) => g.member_count || tag("none", "warn") },
  { name: "State", cell: (g) => g.state },
  { name: "Lag", cell: lagText },
];
const partitionColumns: Column<Partition>[] = [
  { name: "Stream", cell: (p) => p.stream },
  { name: "Partition", cell: (p) => p.partition, number: true },
  { name: "Committed offset", cell: (p) => (p.offset < 0 ? "none" : p.offset), number: true },
  { name: "Lag", cell: lagText },
  { name: "Member", cell: (p) => p.member || h("span.quiet", {}, "unassigned") },
];
const memberColumns: Column<Member>[] = [
  { name: "Member", cell: (m) => m.id },
  { name: "Instance", cell: (m) => m.instance_id || "–" },
  { name: "Client", cell: (m) => m.client_id },
  { name: "Host", cell: (m) => m.host },
  { name: "Partitions", cell: (m) => m.partitions, number: true },
];

/** Lists the groups that read `stream`, or all if it is "". It is empty if there are none. */
export function kafkaGroupsCard(session: Session, stream: string): Page {
  const errorView = errorBanner();
  const body = h("div");
  const close = poll(
    LIST_POLL_MS,
    async (signal) => {
      if (!(await may(session, { request: "kafka_groups", message: { stream } }))[0]) return;
      const { groups, more } = await call<Groups>("kafka_groups", { stream }, signal);
      update(
        body,
        groups.length > 0 &&
          h(
            "section.card.spaced",
            {},
            h("h2", {}, "Kafka groups"),
            table(groupColumns, groups.slice(0, ROWS_MAX), ""),
            (more || groups.length > ROWS_MAX) &&
              h("p.quiet", {}, "Run 'sluice group list' for the other groups."),
          ),
      );
    },
    // The page itself reports a missing stream, and older nodes have no groups.
    (e) => errorView.show(e?.code === "NOT_FOUND" || e?.code === "NOT_SUPPORTED" ? null : e),
  );
  return { element: h("div", {}, body, errorView.element), close };
}

function renderGroup(g: Group): Child {
  const partitions = g.partitions.toSorted((a, b) => b.records_behind - a.records_behind);
  return [
    h(
      "div.figures",
      {},
      lagFigures(g),
      figure(g.member_count, g.member_count === 1 ? "member" : "members"),
      figure(g.state, `state, ${g.type} protocol`),
      figure(g.streams.join(", ") || "–", "source streams"),
    ),
    h(
      "section.card.spaced",
      {},
      h("h2", {}, "Partitions"),
      table(partitionColumns, partitions.slice(0, ROWS_MAX), "No offsets are committed."),
      partitions.length > ROWS_MAX &&
        h("p.quiet", {}, `Showing ${ROWS_MAX} of ${number(partitions.length)}, by highest lag.`),
    ),
    card("Members", table(memberColumns, g.members, "No members.")),
  ];
}

const resetGroup = (group: string): Promise<boolean> =>
  confirmPosition(
    `Reset the position of ${group}?`,
    "Reset position",
    "This replaces the committed offsets of all partitions.",
    (start) =>
      call("kafka_group_change", {
        group,
        change: "RESET",
        ...(start.time_ms ? { arrival_ms: start.time_ms } : { start }),
      }),
  );

async function deleteGroup(group: string): Promise<void> {
  const deleted = await confirmAction({
    title: `Delete group ${group}?`,
    body: h("p", {}, "This deletes its committed offsets. Its streams are not changed."),
    action: "Delete",
    run: () => call("kafka_group_change", { group, change: "DELETE" }),
  });
  if (deleted) location.hash = "#/applications";
}

export function kafkaGroup(session: Session, group: string): Page {
  const errorView = errorBanner();
  const buttons = h("span");
  const body = h("div");
  const reset = (): void => void resetGroup(group).then(refresh);
  const checks = ["RESET", "DELETE"].map((change) => ({
    request: "kafka_group_change",
    message: { group, change },
  }));
  const { close, refresh } = refreshablePoll(
    GROUP_POLL_MS,
    async (signal) => {
      const [g] = (await call<Groups>("kafka_groups", { group }, signal)).groups;
      if (!g) throw new ApiError("NOT_FOUND", "The group does not exist.", "", 404);
      // A group with members cannot be changed.
      const [mayReset, mayDelete] = g.member_count > 0 ? [] : await may(session, ...checks);
      update(
        buttons,
        mayReset && h("button", { onclick: reset }, "Reset position…"),
        " ",
        mayDelete && h("button.danger", { onclick: () => void deleteGroup(group) }, "Delete…"),
      );
      update(body, renderGroup(g));
    },
    errorView.show,
  );
  const title = [h("h1", {}, group), h("span.quiet", {}, "Kafka group"), h("span.grow")];
  return {
    element: h("div", {}, h("div.head", {}, title, buttons), errorView.element, body),
    close,
  };
}
