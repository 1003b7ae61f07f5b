// Column lists as text, in the syntax of the command line (client/common/column_text.c).
import type { Column } from "./model";
import { quoteName } from "./query_sources";

export const formatColumn = (c: Column): string =>
  `${/^\w+$/.test(c.name) ? c.name : quoteName(c.name)} ${c.type}` +
  (c.path ? ` '${c.path.replaceAll("'", "''")}'` : "");

/**
 * Parses a list such as: id BIGINT, "unit price" DECIMAL(18,2), city VARCHAR '$.address.city'
 * `owner` names the table or stream in the error message.
 */
export function parseColumns(owner: string, text: string): Column[] {
  const namePart = /\s*(?:"((?:[^"]|"")+)"|([^\s,'"]+))\s+/;
  const typeAndPath = /((?:[^,'()]|\([^()]*\))+)(?:'((?:[^']|'')*)'\s*)?(,|$)/;
  const pattern = new RegExp(namePart.source + typeAndPath.source, "y");
  const columns: Column[] = [];
  for (;;) {
    const [, quoted, plain, type, path = "", comma] = pattern.exec(text) ?? [];
    if (type === undefined)
      throw new Error(`${owner}: enter its columns in the form id BIGINT, name VARCHAR.`);
    const name = plain ?? quoted!.replaceAll('""', '"');
    columns.push({ name, type: type.trim(), path: path.replaceAll("''", "'") });
    if (comma === "") return columns;
  }
}
