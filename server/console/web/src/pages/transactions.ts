// The transactions of Kafka clients: a page that lists and aborts them, and a page for each id.
import { call, type Session } from "../api";
import { type Child, h, update } from "../dom";
import { ago, duration, plural } from "../format";
import { confirmAction } from "../jobs/dialog";
import { refreshablePoll } from "../jobs/refresh";
import type { Page } from "../live";
import { may } from "../may";
import type { Where } from "../pages";
import { card, type Column, errorBanner, table, intro } from "../parts";

const ABOUT =
  "Kafka producers use transactions to write to several partitions at once. Readers of committed " +
  "records wait until an open transaction commits, aborts or times out.";
const ABORT_EFFECT =
  "This discards its records and offsets. Its producer gets an error, and may need a restart.";

const POLL_MS = 2000;
const ROWS_MAX = 100;

interface Participant {
  stream: string;
  partition: number;
  shard: number;
  group: string;
}
interface Transaction {
  id: string;
  state: string;
  serial: number;
  timeout_ms: number;
  began_ms: number;
  user: string;
  participant_count: number;
  participants: Participant[];
}
interface Transactions {
  transactions: Transaction[];
  more: boolean;
  unavailable: number;
}

const link = (prefix: string, name: string): Child =>
  h("a.wrap", { href: prefix + encodeURIComponent(name) }, name);

const columns: Column<Transaction>[] = [
  { name: "Transaction", cell: (t) => link("#/transactions?id=", t.id) },
  { name: "State", cell: (t) => t.state },
  { name: "Began", cell: (t) => (t.began_ms > 0 ? ago(t.began_ms) : "–") },
  { name: "Timeout", cell: (t) => duration(t.timeout_ms) },
  { name: "Shards and groups", cell: (t) => t.participant_count, number: true },
  { name: "User", cell: (t) => t.user || "–" },
];
const participantColumns: Column<Participant>[] = [
  {
    name: "Name",
    cell: (p) => (p.stream ? link("#/streams/", p.stream) : link("#/applications?group=", p.group)),
  },
  {
    name: "Kind",
    cell: (p) => (p.stream ? `stream, partition ${p.partition}, shard ${p.shard}` : "Kafka group"),
  },
];

/** The serial protects a later transaction that begins while the dialog is open. */
const confirmAbort = ({ id, serial }: Transaction): Promise<boolean> =>
  confirmAction({
    title: `Abort transaction ${id}?`,
    body: h("p", {}, ABORT_EFFECT),
    action: "Abort",
    run: () => call("kafka_transaction_abort", { id, serial }),
  });

async function abortColumn(
  session: Session,
  rows: Transaction[],
  refresh: () => void,
): Promise<Column<Transaction>> {
  const checks = rows.map(({ id }) => ({ request: "kafka_transaction_abort", message: { id } }));
  const allowed = await may(session, ...checks);
  return {
    name: "Action",
    cell: (t) =>
      t.state === "Ongoing" &&
      allowed[rows.indexOf(t)] &&
      h("button.danger", { onclick: () => void confirmAbort(t).then(refresh) }, "Abort…"),
  };
}

function renderNotes({ transactions, more, unavailable }: Transactions): Child {
  return [
    unavailable > 0 &&
      h(
        "p",
        { role: "alert" },
        `${plural(unavailable, "coordinator")} did not reply, so transactions may be missing. `,
        "To find those that delay a stream's readers, run 'sluice stream describe'.",
      ),
    (more || transactions.length > ROWS_MAX) &&
      h("p.quiet", {}, "Run 'sluice transaction list' for the other transactions."),
  ];
}

export function transactions({ session, query }: Where): Page {
  const id = query.get("id") ?? "";
  const errorView = errorBanner();
  const body = h("div");
  const { close, refresh } = refreshablePoll(
    POLL_MS,
    async (signal) => {
      const reply = await call<Transactions>("kafka_transactions", { id }, signal);
      const rows = reply.transactions.sort((a, b) => a.began_ms - b.began_ms).slice(0, ROWS_MAX);
      const abort = await abortColumn(session, rows, refresh);
      const empty = reply.unavailable > 0 ? "" : "No Kafka transactions are open.";
      const described = id ? rows[0] : undefined;
      update(
        body,
        h("section.card.spaced", {}, table([...columns, abort], rows, empty), renderNotes(reply)),
        described &&
          card("Shards and groups", table(participantColumns, described.participants, "None.")),
      );
    },
    errorView.show,
  );
  const head = h("div.head", {}, h("h1", {}, id || "Transactions"), intro(ABOUT));
  return { element: h("div", {}, head, errorView.element, body), close };
}
