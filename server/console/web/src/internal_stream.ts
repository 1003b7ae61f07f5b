// The names of internal streams, as in proto/internal_stream.c. No other module tests a prefix.

/** Returns the stream of an application, such as "billing" or "query:counts". */
export const applicationStream = (application: string): string => `@${application}`;
export const applicationOf = (stream: string): string => stream.replace(/^@/, "");
export const codeStream = (functionName: string): string => `>function:${functionName}`;
export const isInternal = (stream: string): boolean => /^[>@]/.test(stream);

/** These convert between a stream and a destination, which is a stream or "delivery:NAME". */
export const toStream = (destination: string): string => destination.replace(/^delivery:/, ">");
export const toDestination = (stream: string): string => stream.replace(/^>/, "delivery:");

const NOUNS: Record<string, string> = {
  logs: "log group",
  kafka: "consumer group slot",
  transactions: "transaction slot",
  compact: "compacted copy",
};

/** Returns a stream's display name. An internal stream is named after its owner. */
export function streamTitle(stream: string): string {
  const [, mark, kind, key] = /^([>@])(?:([^:]*):)?(.*)/.exec(stream) ?? [];
  if (mark === undefined) return stream;
  if (kind === undefined) return `${mark === ">" ? "delivery" : "application"} ${key}`;
  return `${NOUNS[kind] ?? kind} ${key}`;
}
