// All pages, in the sections and order of the menu.
import type { Session } from "./api";
import type { Page } from "./live";
import { access } from "./pages/access";
import { applications } from "./pages/applications";
import { audit } from "./pages/audit";
import { jobPages } from "./pages/jobs";
import { overview } from "./pages/overview";
import { pipeline } from "./pages/pipeline";
import { quotas } from "./pages/quotas";
import { sql } from "./pages/sql";
import { streams } from "./pages/streams";
import { transactions } from "./pages/transactions";
import { usage } from "./pages/usage";

export interface Where {
  path: string[];
  query: URLSearchParams;
  session: Session;
}
export interface PageKind {
  path: string;
  name: string;
  /** The IAM action that is required to see the page; null if everyone may see it. */
  action: string | null;
  open(where: Where): Page;
}

const LIST_STREAMS = "kinesis:ListStreams";

export const sections: Record<string, PageKind[]> = {
  Monitor: [
    { path: "", name: "Overview", action: "sluice:GetClusterStatus", open: overview },
    { path: "pipeline", name: "Pipeline", action: LIST_STREAMS, open: pipeline },
  ],
  Data: [
    { path: "streams", name: "Streams", action: null, open: streams },
    { path: "sql", name: "SQL", action: LIST_STREAMS, open: sql },
    { path: "applications", name: "Applications", action: LIST_STREAMS, open: applications },
    { path: "transactions", name: "Transactions", action: LIST_STREAMS, open: transactions },
  ],
  Jobs: jobPages,
  Administration: [
    { path: "access", name: "Access", action: "iam:ListUsers", open: access },
    { path: "quotas", name: "Quotas", action: null, open: quotas },
    { path: "usage", name: "Usage", action: "sluice:GetUsage", open: usage },
    { path: "audit", name: "Audit", action: "sluice:GetAuditLog", open: audit },
  ],
};
export const pages = Object.values(sections).flat();
