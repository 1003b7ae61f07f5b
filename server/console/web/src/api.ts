// The node's JSON API (deploy/manual/reference/api.md).

export class ApiError extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly hint: string,
    readonly status: number,
    /** True if the request may have taken effect despite the error. */
    readonly unknown = false,
    /** "LOSS" if the request is accepted with `force`, and otherwise empty. */
    readonly reason = "",
  ) {
    super(message);
  }
  /** True if the same request may succeed when it is retried. */
  get retryable(): boolean {
    return this.status === 0 || this.status === 429 || this.status >= 500;
  }
}

export interface Session {
  user: string;
  /** The name of the session if the user is a role, and otherwise empty. */
  session: string;
  account: string;
  auth: boolean;
  /** True if the user authenticated with a client certificate, and so cannot sign out. */
  certificate: boolean;
  read_only: boolean;
  region: string;
  node: number;
  version: string;
  /** True if a worker is available to run SQL statements for this node. */
  sql: boolean;
  may: Record<string, boolean>;
}

let clockOffsetMs = 0; // node clock minus browser clock, accurate to a second
/** Returns the time by the node's clock, which timestamps its records and metrics. */
export const nodeTime = (): number => Date.now() + clockOffsetMs;

/** Waits between two requests. */
export const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => window.setTimeout(resolve, ms));

async function send<T>(
  method: string,
  path: string,
  body: unknown,
  signal?: AbortSignal,
): Promise<T> {
  let response: Response;
  try {
    response = await fetch(`/api/${path}`, {
      method,
      headers: { "X-Sluice": "1" },
      body: method === "POST" ? JSON.stringify(body) : undefined,
      signal: signal ?? null,
    });
  } catch (e) {
    if (signal?.aborted) throw e;
    throw new ApiError(
      "NO_CONNECTION",
      "this node is not responding",
      "Open the console on another node.",
      0,
      true,
    );
  }
  const nodeDate = Date.parse(response.headers.get("date") ?? "");
  if (!Number.isNaN(nodeDate)) clockOffsetMs = nodeDate - Date.now();
  const json = (await response.json().catch(() => ({}))) as T & {
    error?: string;
    message?: string;
    hint?: string;
    outcome?: string;
    reason?: string;
  };
  if (!response.ok) {
    throw new ApiError(
      json.error ?? "INTERNAL",
      json.message ?? response.statusText,
      json.hint ?? "",
      response.status,
      json.outcome === "unknown",
      json.reason,
    );
  }
  return json;
}

/** Calls the API: a native request by its name, such as "stream_list", or "records" or "put". */
export const call = <T>(name: string, message: object = {}, signal?: AbortSignal): Promise<T> =>
  send("POST", name, message, signal);
export const session = (): Promise<Session> => send("GET", "session", null);
export const signIn = (accessKey: string, secret: string): Promise<Session> =>
  send("POST", "session", { access_key: accessKey, secret });
export const signOut = (): Promise<unknown> => send("DELETE", "session", null);
