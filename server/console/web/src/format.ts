// Human-readable formatting of numbers, sizes and times.

const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function bytes(n: number): string {
  let i = 0;
  while (n >= 1024 && i < units.length - 1) {
    n /= 1024;
    i++;
  }
  return `${n >= 100 || i === 0 ? Math.round(n) : Number(n.toPrecision(3))} ${units[i]}`;
}

export const number = (n: number): string =>
  n.toLocaleString("en-US", { maximumFractionDigits: n < 10 ? 2 : n < 100 ? 1 : 0 });
export const percent = (part: number): string => `${(part * 100).toFixed(part < 0.1 ? 1 : 0)}%`;
export const plural = (n: number, one: string, many = `${one}s`): string =>
  `${number(n)} ${n === 1 ? one : many}`;

/** Formats a duration in a single unit, such as "3 min". */
export function duration(ms: number): string {
  const s = ms / 1000;
  if (s < 1) return `${Math.round(ms)} ms`;
  if (s < 90) return `${s < 10 ? s.toFixed(1) : Math.round(s)} s`;
  if (s < 5400) return `${Math.round(s / 60)} min`;
  if (s < 172800) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} days`;
}

export const time = (ms: number): string =>
  ms > 0
    ? new Date(ms)
        .toISOString()
        .replace("T", " ")
        .replace(/\.\d+Z$/, "")
    : "";
/** Formats a UTC time with milliseconds, as shown for records. */
export const instant = (ms: number): string =>
  new Date(ms).toISOString().replace("T", " ").replace("Z", "");
export const ago = (ms: number): string =>
  ms > 0 ? `${duration(Math.max(0, Date.now() - ms))} ago` : "never";

/** Returns the position of a hash key (32 hex digits) in the hash key range, from 0 to 1. */
export const hashFraction = (hash: string): number =>
  parseInt(hash.slice(0, 12).padEnd(12, "0"), 16) / 2 ** 48;
