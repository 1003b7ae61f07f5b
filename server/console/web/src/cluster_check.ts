// The result of `sluice cluster check`: whether the cluster is healthy and would survive a loss.
import { h } from "./dom";
import { number } from "./format";
import { tag } from "./parts";

type Answer = "UNDECIDED" | "YES" | "NO" | "PARTLY" | "NOT_APPLICABLE";
type Tone = "" | "good" | "warn" | "bad";

interface Finding {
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

const answerTones: Record<string, Tone> = { YES: "good", NO: "warn" };
const severityTones: Record<string, Tone> = { NOTICE: "", UNAVAILABLE: "bad" };

const answerTag = (a: Answer): HTMLElement =>
  tag(a === "NOT_APPLICABLE" ? "no spare node" : a.toLowerCase(), answerTones[a] ?? "");

function loss(what: string, quorum: Answer, space: Answer): HTMLElement | false {
  return (
    quorum !== "NOT_APPLICABLE" &&
    quorum !== "UNDECIDED" &&
    h(
      "p",
      {},
      h("b", {}, `Loss of any one ${what}: `),
      ["majority kept ", answerTag(quorum), ", space to rebuild ", answerTag(space)],
    )
  );
}

function finding(f: Finding): HTMLElement {
  const named = f.shards.map((s) => `${s.stream} shard ${s.shard}`).join(", ");
  const more = f.shard_count - f.shards.length;
  return h(
    "li",
    {},
    [tag(f.severity.toLowerCase(), severityTones[f.severity] ?? "warn"), " ", f.message],
    named && h("div.quiet", {}, more > 0 ? `${named} and ${number(more)} more` : named),
    h("div.quiet", {}, f.remedy),
  );
}

export const checkCard = (check: ClusterCheck): HTMLElement =>
  h(
    "section.card.spaced",
    {},
    h("h2", {}, "Health check"),
    loss("node", check.node_quorum, check.node_space),
    loss("zone", check.zone_quorum, check.zone_space),
    check.findings.length > 0 && h("ul", {}, check.findings.map(finding)),
  );
