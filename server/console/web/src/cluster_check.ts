// The result of `sluice cluster check`: whether the cluster is healthy and would survive a loss.
import { h } from "./dom";
import { number } from "./format";
import { tag } from "./parts";

type Answer = "UNDECIDED" | "YES" | "NO" | "PARTLY" | "NOT_APPLICABLE";
type Tone = "" | "good" | "warn" | "bad";

interface Finding {
  kind: string;
  severity: string;
  message: string;
  remedy: string;
  shard_count: number;
  shards: { stream: string; shard: number }[];
}

export interface ClusterCheck {
  status: "UNKNOWN" | "HEALTHY" | "AT_RISK" | "DEGRADED" | "UNAVAILABLE";
  node_quorum: Answer;
  node_space: Answer;
  zone_quorum: Answer;
  zone_space: Answer;
  findings: Finding[];
}

export interface Verdict {
  kind: "good" | "warn" | "bad";
  text: string;
  more: string;
}

const headlines = {
  UNKNOWN: ["warn", "The cluster's health is unknown"],
  AT_RISK: ["warn", "The cluster is at risk"],
  DEGRADED: ["warn", "The cluster is degraded"],
  UNAVAILABLE: ["bad", "Some shards are unavailable"],
} as const;

/** Returns the summary of a check that failed, or of a missing one. Returns null if it passed. */
export function checkVerdict(check: ClusterCheck | null): Verdict | null {
  const status = check?.status ?? "UNKNOWN";
  if (status === "HEALTHY") return null;
  const [kind, text] = headlines[status];
  return { kind, text, more: check?.findings[0]?.message ?? "The health check has no result." };
}

const severityTones: Record<string, Tone> = { NOTICE: "", UNAVAILABLE: "bad" };

const SINGLE_NODE =
  "This cluster has one node, which holds the only replica of each record. That is enough for " +
  "development. To keep working when a machine fails, run at least three nodes.";
const quorumTexts: Partial<Record<Answer, string>> = {
  YES: "every stream keeps working.",
  NO: "some or all of the cluster stops working.",
  PARTLY: "the parts that are listed below can stop working.",
};
const spaceTexts: Partial<Record<Answer, string>> = {
  YES: "The other nodes have enough disk space to rebuild the lost replicas.",
  NO: "The other nodes lack the disk space to rebuild the lost replicas.",
  NOT_APPLICABLE: "The lost replicas are rebuilt when it returns or you replace it.",
};

function loss(what: string, quorum: Answer, space: Answer): HTMLElement | undefined {
  if (!quorumTexts[quorum]) return undefined;
  const rebuild = quorum === "YES" && ` ${spaceTexts[space] ?? ""}`;
  return h("p", {}, h("b", {}, `If any one ${what} fails, `), quorumTexts[quorum], rebuild);
}

function finding(f: Finding): HTMLElement {
  const named = f.shards.map((s) => `${s.stream} shard ${s.shard}`).join(", ");
  const more = f.shard_count - f.shards.length;
  return h(
    "li",
    {},
    [tag(f.severity.toLowerCase(), severityTones[f.severity] ?? "warn"), " ", f.message],
    named && h("div.quiet", {}, `Affected: ${named}`, more > 0 && ` and ${number(more)} more`),
    h("div.quiet", {}, f.remedy),
  );
}

export function checkCard(check: ClusterCheck, nodes: number): HTMLElement {
  const findings = check.findings.filter((f) => nodes > 1 || f.kind !== "few_replicas");
  return h(
    "section.card.spaced",
    {},
    h("h2", {}, "Health check"),
    nodes > 1 ? loss("node", check.node_quorum, check.node_space) : h("p", {}, SINGLE_NODE),
    loss("zone", check.zone_quorum, check.zone_space),
    findings.length > 0 && h("ul", {}, findings.map(finding)),
  );
}
