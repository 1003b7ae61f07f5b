// Polling that shows the result of a user's action at once.
import { poll } from "../live";

/** Like poll(), with a function that polls now. It has no effect after close(). */
export function refreshablePoll(...parameters: Parameters<typeof poll>) {
  let stop: (() => void) | null = poll(...parameters);
  return {
    refresh(): void {
      stop?.();
      stop &&= poll(...parameters);
    },
    close(): void {
      stop?.();
      stop = null;
    },
  };
}
