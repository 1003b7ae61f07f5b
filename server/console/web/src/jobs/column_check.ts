// Validates a stream's declared columns. Nodes check only their syntax, and a declaration that SQL
// cannot use makes every statement on the stream fail. The rules are those of the command line
// (client/query/engine/record_format.c), and tests/console/tutorial.mjs compares the two.
import type { Column } from "./model";

const BUILT_IN = /^(partition_key|shard_id|sequence_number|approximate_arrival_time|data)$/i;
const DECIMAL_DIGITS_MAX = 38;
const PATH_STEPS_MAX = 32;

const TYPES = new RegExp(
  `^(${[
    "BOOL(EAN)?|JSON|TEXT|STRING|(VAR)?CHAR( ?\\(\\d{1,9}\\))?",
    "U?(TINY|SMALL|BIG)INT|U?INTEGER|INT[248]?|HUGEINT",
    "FLOAT[48]?|REAL|DOUBLE( PRECISION)?|DECIMAL|NUMERIC",
    "DATE|TIME|DATETIME|TIMESTAMP(TZ|_NS| WITH(OUT)? TIME ZONE)?",
  ].join("|")})$`,
  "i",
);

function isSupportedType(type: string): boolean {
  const [, digits, scale = "0"] = /^(?:DECIMAL|NUMERIC) ?\((\d+)(?:, ?(\d+))?\)$/i.exec(type) ?? [];
  if (digits === undefined) return TYPES.test(type);
  return +digits >= 1 && +digits <= DECIMAL_DIGITS_MAX && +scale <= +digits;
}

const EACH_ELEMENT = "[*]";

/** Splits a path into steps: ".member", "[7]" or EACH_ELEMENT. Returns null if it is invalid. */
function parsePath(path: string): string[] | null {
  const bracket = /\.?\[(?:(\*|0:)|(\d+)|"([^"]*)"|'([^']*)')\]/;
  const member = /(?:\.|(?<=^\$?))(?:"([^"]*)"|([^.["][^.[]*))/;
  const pattern = new RegExp(`${bracket.source}|${member.source}`, "y");
  const steps: string[] = [];
  for (pattern.lastIndex = path.startsWith("$") ? 1 : 0; pattern.lastIndex < path.length; ) {
    const match = pattern.exec(path);
    if (match === null || steps.length === PATH_STEPS_MAX) return null;
    const [, each, index, ...names] = match;
    const name = names.find((n) => n !== undefined);
    steps.push(each ? EACH_ELEMENT : index ? `[${+index}]` : `.${name}`);
  }
  return steps;
}

/** Returns a key that identifies the array whose elements the column reads, or null. */
function flattenedArray({ name, path = "" }: Column): string | null {
  const steps = parsePath(path);
  if (steps === null)
    throw new Error(
      `Column ${name}: ${path} is not a supported path. Write it like $.customer.name, ` +
        "$.items[0] or $.items[0:].price.",
    );
  if (steps.at(-1) === EACH_ELEMENT) steps.pop(); // selects the array as one value
  const at = steps.indexOf(EACH_ELEMENT);
  if (at !== steps.lastIndexOf(EACH_ELEMENT))
    throw new Error(`Column ${name}: ${path} flattens two arrays, and only one is supported.`);
  return at < 0 ? null : JSON.stringify(steps.slice(0, at));
}

/** Throws an error that names the first invalid column. */
export function checkDeclaredColumns(columns: Column[]): void {
  const names = new Set<string>();
  let flattened: string | null = null;
  for (const column of columns) {
    const { name, type } = column;
    if (BUILT_IN.test(name))
      throw new Error(
        `The name ${name} is reserved for a built-in column. Declare the field under another ` +
          `name: ${name}_2 ${type} '$.${name}'`,
      );
    if (names.has(name.toLowerCase()))
      throw new Error(`Duplicate column name ${name}. Names are case-insensitive.`);
    names.add(name.toLowerCase());
    if (!isSupportedType(type))
      throw new Error(
        `Column ${name}: ${type} is not a supported type. Use a type such as VARCHAR, BIGINT, ` +
          "DOUBLE, DECIMAL(18,2), BOOLEAN, DATE, TIMESTAMPTZ or JSON.",
      );
    const array = flattenedArray(column);
    flattened ??= array;
    if (array !== null && array !== flattened)
      throw new Error(`Column ${name} reads another array. Only one array can be flattened.`);
  }
}
