// Edits the reference tables that a continuous query joins.
import { h } from "../dom";
import { toHex } from "./checksum";
import { formatColumn, parseColumns } from "./column_text";
import { fieldGrid } from "./editor";
import { labeled, textInput } from "./fields";
import type { QueryTable } from "./model";

const FILE_BYTES_MAX = 64 << 10;

const formatOf = (fileName: string, startsWithBrace = false): string =>
  startsWithBrace || /\.(ndjson|jsonl?(\.gz)?)$/i.test(fileName) ? "QUERY_JSON" : "QUERY_CSV";

/** Reads a file as the command line does: without a byte order mark and final line breaks. */
async function readTableFile(table: string, file: File): Promise<Partial<QueryTable>> {
  if (file.size > FILE_BYTES_MAX)
    throw new Error(`Table ${table}: the file is larger than 64 KiB. Store it in S3 instead.`);
  let text: string;
  try {
    text = new TextDecoder("utf-8", { fatal: true }).decode(await file.arrayBuffer());
  } catch {
    throw new Error(`Table ${table}: cannot read the file as UTF-8.`);
  }
  const data = toHex(new TextEncoder().encode(text.replace(/(?<![\r\n])[\r\n]+$/, "")));
  if (data === "") throw new Error(`Table ${table}: the file is empty.`);
  return { data, format: formatOf(file.name, text.startsWith("{")) };
}

function parseLocation(table: string, text: string): Partial<QueryTable> {
  const [, bucket, object] = /^s3:\/\/([^/]+)\/(.+)/.exec(text) ?? [];
  if (object !== undefined) return { bucket, object, format: formatOf(object) };
  if (/^postgres:./.test(text)) return { sql: text.slice("postgres:".length) };
  throw new Error(`Table ${table}: enter s3://BUCKET/KEY or postgres:SELECT …, or choose a file.`);
}

function tableRow(stored: QueryTable | undefined, onRemove: () => void) {
  const name = textInput("table-name", { required: true });
  const columns = textInput("table-columns", { required: true });
  const location = textInput("table-location");
  const connection = textInput("table-connection");
  const file = h("input", { type: "file", name: "table-file" });
  if (stored) {
    name.value = stored.name;
    columns.value = stored.columns.map(formatColumn).join(", ");
    connection.value = stored.connection;
    if (stored.sql) location.value = `postgres:${stored.sql}`;
    if (stored.object) location.value = `s3://${stored.bucket}/${stored.object}`;
  }
  const storedLocation = location.value;
  const snapshot = (): string =>
    JSON.stringify([name, columns, location, connection, file].map((input) => input.value));
  const initial = snapshot();
  const fileHelp = stored?.data
    ? "Choose nothing to keep the stored file"
    : "Or a CSV or JSON file of up to 64 KiB";
  return {
    element: h(
      "div.subform",
      {},
      fieldGrid(
        labeled("Table name", name, "The name that the statements use"),
        labeled("Columns", columns, "For example: id BIGINT, name VARCHAR"),
        labeled("Location", location, "s3://BUCKET/KEY or postgres:SELECT …"),
        labeled("File", file, fileHelp),
        labeled("Connection", connection, "For a location (default: the default of its kind)"),
      ),
      h("button.small", { type: "button", onclick: onRemove }, "Remove table"),
    ),
    changed: (): boolean => snapshot() !== initial,
    async read(): Promise<QueryTable> {
      if (stored && snapshot() === initial) return stored;
      const chosen = file.files?.[0];
      const source = chosen
        ? await readTableFile(name.value, chosen)
        : stored && location.value === storedLocation
          ? stored
          : { ...parseLocation(name.value, location.value), refresh_ms: stored?.refresh_ms };
      return {
        ...source,
        name: name.value,
        columns: parseColumns(`Table ${name.value}`, columns.value),
        connection: connection.value,
      };
    },
  };
}

export function tablesEditor() {
  let rows: ReturnType<typeof tableRow>[] = [];
  let resized = false;
  const list = h("div");
  const addRow = (stored?: QueryTable): void => {
    const row = tableRow(stored, () => {
      rows = rows.filter((other) => other !== row);
      row.element.remove();
      resized = true;
    });
    rows.push(row);
    list.append(row.element);
    resized ||= stored === undefined;
  };
  const changed = (): boolean => resized || rows.some((row) => row.changed());
  return {
    element: h(
      "details.card.spaced",
      {},
      h("summary", {}, "Reference tables"),
      list,
      h("button", { type: "button", onclick: () => addRow() }, "Add table"),
    ),
    changed,
    /** Shows the stored tables, unless the user has changed the list. */
    load(tables: QueryTable[]): void {
      if (changed()) return;
      rows = [];
      list.replaceChildren();
      for (const table of tables) addRow(table);
    },
    read: (): Promise<QueryTable[]> => Promise.all(rows.map((row) => row.read())),
  };
}
