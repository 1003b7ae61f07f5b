// Tests a connection, or the destination of a delivery, from a worker. No records are written.
import { call } from "../api";
import { fill, h } from "../dom";
import { messageOf } from "./errors";

interface TestResult {
  connection: string;
  role: string;
  outcome: "PASSED" | "FAILED" | "INCONCLUSIVE";
  message: string;
}

const banners = {
  PASSED: ["div.verdict.good", "Test passed"],
  FAILED: ["div.verdict.bad", "Test failed"],
  INCONCLUSIVE: ["div.verdict.warn", "Test inconclusive"],
} as const;

export const testRequest = (subject: { name: string } | { delivery: string }) => ({
  request: "connection_test",
  message: { ...subject, no_wait: true },
});

export function connectionTester() {
  const element = h("div", { role: "status" });
  let latest = 0;
  const banner = (outcome: TestResult["outcome"], text: string): HTMLElement =>
    h(banners[outcome][0], {}, h("b", {}, banners[outcome][1]), h("span", {}, text));
  return {
    element,
    async run({ request, message }: ReturnType<typeof testRequest>): Promise<void> {
      const attempt = ++latest;
      fill(element, h("p.quiet", {}, "Testing the connection…"));
      const content = await call<{ results: TestResult[]; worker: string }>(request, message).then(
        ({ results, worker }) =>
          results.map((r) => {
            const subject = `Connection ${r.connection}${r.role && ` (${r.role})`}`;
            return banner(r.outcome, `${subject}, from worker ${worker}: ${r.message}`);
          }),
        (e: unknown) => banner("INCONCLUSIVE", messageOf(e)),
      );
      if (attempt === latest) fill(element, content);
    },
  };
}
