// The card on a stream's Settings tab that shows and declares its SQL columns.
import { call, type Session } from "../api";
import { fill, h } from "../dom";
import { checkDeclaredColumns } from "../jobs/column_check";
import { formatColumn, parseColumns } from "../jobs/column_text";
import { errorMessage } from "../jobs/errors";
import { labeled } from "../jobs/fields";
import type { Column } from "../jobs/model";
import { may } from "../may";
import { card } from "../parts";

const INFERRED = "SQL infers the columns from the newest records.";
const EXAMPLE = "id BIGINT, price DECIMAL(18,2), city VARCHAR '$.address.city'";

const formatColumns = (columns: Column[]): string => columns.map(formatColumn).join(",\n");

function columnsForm(name: string, stored: Column[]): HTMLElement {
  const text = h("textarea", {
    name: "columns",
    rows: 4,
    spellcheck: "false",
    placeholder: EXAMPLE,
    oninput: () => fill(status),
  });
  text.value = formatColumns(stored);
  const error = h("div", { role: "alert" });
  const status = h("span.quiet", { role: "status" });
  const save = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    fill(error);
    fill(status);
    try {
      const columns = text.value.trim() === "" ? [] : parseColumns(`Stream ${name}`, text.value);
      checkDeclaredColumns(columns);
      await call("stream_update", { name, columns: { columns } });
      fill(status, columns.length > 0 ? "The columns were saved." : `Saved. ${INFERRED}`);
    } catch (failure) {
      fill(error, errorMessage(failure));
    }
  };
  const help = `Names and types, separated by commas. If you leave this empty, ${INFERRED}`;
  return h(
    "form.columns",
    { onsubmit: save },
    labeled("Declared columns", text, help),
    error,
    h("div.buttons", {}, h("button", { type: "submit" }, "Save columns"), status),
  );
}

export async function columnsCard(who: Session, name: string): Promise<HTMLElement> {
  type Reply = { stream: { columns?: { columns: Column[] } } };
  const [described, [mayDeclare]] = await Promise.all([
    call<Reply>("stream_describe", { name, columns: true }),
    may(who, { request: "stream_update", message: { name, columns: { columns: [] } } }),
  ]);
  const stored = described.stream.columns?.columns ?? [];
  if (mayDeclare) return card("SQL columns", columnsForm(name, stored));
  return card(
    "SQL columns",
    stored.length > 0
      ? h("pre", {}, formatColumns(stored))
      : h("p.empty", {}, `No columns are declared. ${INFERRED}`),
  );
}
