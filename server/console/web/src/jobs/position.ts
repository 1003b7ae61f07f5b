// An input for a position in a stream: its oldest record, its end, or a time.
import { nodeTime } from "../api";
import { h } from "../dom";

const CLOCK_SKEW_MS = 300000; // as on the command line

export interface Position {
  kind: "TRIM_HORIZON" | "LATEST" | "AT_TIME";
  time_ms?: number;
}

/** Creates an input for a time in UTC, which is how the console displays times. */
export const timeInput = (name: string): HTMLInputElement =>
  h("input", { type: "datetime-local", name, step: 1, min: "1970-01-01T00:00" });

/** Returns the value of a timeInput() in milliseconds since 1970, or NaN if it is empty. */
export const timeValue = (input: HTMLInputElement): number => Date.parse(`${input.value}Z`);

export function positionInput(name: string) {
  const time = timeInput(`${name}-time`);
  const timeLabel = h("label", { hidden: true }, "Time (UTC)", time);
  const select = h(
    "select",
    {
      name,
      onchange: () => {
        time.required = select.value === "time";
        timeLabel.hidden = !time.required;
      },
    },
    h("option", { value: "oldest" }, "Oldest record"),
    h("option", { value: "latest" }, "Latest (new records only)"),
    h("option", { value: "time" }, "A point in time"),
  );
  return {
    select,
    timeLabel,
    /** Returns the value in the form that /api/job_build accepts. */
    text: (): string => (select.value === "time" ? String(timeValue(time)) : select.value),
    /** Returns the value as a message. Throws if the time is in the future. */
    position(): Position {
      if (select.value === "oldest") return { kind: "TRIM_HORIZON" };
      if (select.value === "latest") return { kind: "LATEST" };
      if (timeValue(time) > nodeTime() + CLOCK_SKEW_MS)
        throw new Error("The time is in the future. Enter it in UTC.");
      return { kind: "AT_TIME", time_ms: timeValue(time) };
    },
  };
}
