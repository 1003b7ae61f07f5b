// The questions before a stream is deleted. The node finds its readers, with the same check as the
// command line.
import { type ApiError, call } from "../api";
import { h } from "../dom";
import { number } from "../format";
import { confirmAction } from "../jobs/dialog";
import { countStoppedShards, describeDeletion } from "../record_loss";

interface ReaderList {
  count: number;
  readers: string[];
}
interface Readers {
  active: ReaderList;
  idle: ReaderList;
  /** The jobs that write to the stream. */
  writers: ReaderList;
  /** Why there may be further readers, or "". */
  unknown: string;
  /** The kinds of readers that the user may not check, or "". */
  denied: string;
}

const none: ReaderList = { count: 0, readers: [] };

const findReaders = (stream: string): Promise<Readers> =>
  call<Readers>("stream_readers", { stream }).catch((e: ApiError) => ({
    active: none,
    idle: none,
    writers: none,
    unknown: e.message,
    denied: "",
  }));

const descriptionsOf = ({ count, readers }: ReaderList): string[] =>
  count > readers.length ? [...readers, `and ${number(count - readers.length)} more`] : readers;

const confirmDespiteReaders = (name: string, { active, unknown }: Readers): Promise<boolean> =>
  confirmAction({
    title: active.count > 0 ? `Stream ${name} is being read` : `Stream ${name} may have readers`,
    body: [
      active.count > 0 && [
        h("p", {}, "These readers will lose the records that they have not read:"),
        h(
          "ul",
          {},
          descriptionsOf(active).map((text) => h("li", {}, text)),
        ),
      ],
      unknown !== "" && h("p", {}, `The check is incomplete: ${unknown}.`),
    ],
    action: "Delete anyway…",
  });

const confirmDespiteStoppedShards = (name: string): Promise<boolean> =>
  confirmAction({
    title: `Stream ${name} has shards without a leader`,
    body: [
      h("p", {}, "Their remaining replicas may have records that no backup has."),
      h(
        "p",
        {},
        "To keep those, start the nodes that are down. If they are permanently lost, run ",
        h("code", {}, "sluice cluster recover"),
        ".",
      ),
    ],
    action: "Delete anyway…",
  });

/** Resolves to null if the user declines. `force` is true if they have accepted a further loss. */
export async function confirmDeletion(name: string): Promise<{ force: boolean } | null> {
  const isStopped = (await countStoppedShards(name)) > 0;
  if (isStopped && !(await confirmDespiteStoppedShards(name))) return null;
  const [found, loss] = await Promise.all([findReaders(name), describeDeletion(name)]);
  const inUse = found.active.count > 0 || found.unknown !== "";
  if (inUse && !(await confirmDespiteReaders(name, found))) return null;
  const question = [
    loss,
    found.writers.count > 0 &&
      `These jobs write to it, and cannot continue: ${descriptionsOf(found.writers).join(", ")}.`,
    found.idle.count > 0 &&
      `It has readers that are not running: ${descriptionsOf(found.idle).join(", ")}.`,
    found.denied !== "" && `You lack the permission to check all readers: ${found.denied}.`,
    `Type ${name} to delete it.`,
  ];
  const confirmed = window.prompt(question.filter(Boolean).join(" ")) === name;
  return confirmed ? { force: isStopped || inUse } : null;
}
