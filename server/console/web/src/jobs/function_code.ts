// Chooses a function's code and uploads it to the function's hidden stream (proto/function.h).
import { call, pause } from "../api";
import { h } from "../dom";
import { percent } from "../format";
import { codeStream } from "../internal_stream";
import { concatBytes, sha256, toBase64, toHex } from "./checksum";
import { FieldError, messageOf } from "./errors";
import { type Field, labeled, plainField } from "./fields";
import { fetchJob, type FunctionCode, type Kind } from "./model";
import { checkZip, writeZip } from "./zip";

const ARCHIVE_MAX = 50 << 20;
const PART_BYTES = 512 << 10;
const READY_TIMEOUT_MS = 20000;
const READY_POLL_MS = 200;

export interface Archive {
  data: Uint8Array;
  hash: Uint8Array;
}

const bytesOf = async (file: File): Promise<Uint8Array> => new Uint8Array(await file.arrayBuffer());

async function readArchive(files: File[]): Promise<Uint8Array> {
  const tooLarge = new Error(`The code is larger than ${ARCHIVE_MAX >> 20} MiB.`);
  if (files.reduce((n, file) => n + file.size, 0) > ARCHIVE_MAX) throw tooLarge;
  const [first] = files as [File];
  if (files.length === 1 && first.webkitRelativePath === "" && /\.(zip|jar)$/i.test(first.name)) {
    const data = await bytesOf(first);
    checkZip(data);
    return data;
  }
  const entries = [];
  for (const file of files) {
    const path = file.webkitRelativePath.replace(/^[^/]*\//, "") || file.name;
    entries.push({ path, data: await bytesOf(file) });
  }
  const data = writeZip(entries);
  if (data.length > ARCHIVE_MAX) throw tooLarge;
  return data;
}

/** Returns the fields for the code, and a function that reads it; null if none is chosen. */
export function codeFields(creating: boolean) {
  const files = h("input", { type: "file", name: "zip", multiple: true });
  const directory = h("input", { type: "file", name: "folder", webkitdirectory: true });
  files.onchange = () => (directory.value = "");
  directory.onchange = () => (files.value = "");
  const help = "A zip archive for AWS Lambda, or source files, of up to 50 MiB";
  const keep = creating ? "" : ". Choose nothing to keep the current code.";
  const fields: Field[] = [
    plainField(labeled("Code", files, help + keep), files),
    plainField(labeled("Code directory", directory, "Or all files in a directory"), directory),
  ];
  return {
    fields,
    async read(): Promise<Archive | null> {
      const input = files.files?.length ? files : directory;
      if (input.disabled || !input.files?.length) return null;
      try {
        const data = await readArchive([...input.files]);
        return { data, hash: sha256(data) };
      } catch (e) {
        throw new FieldError(input.name, messageOf(e));
      }
    },
  };
}

/** Stores an archive. The function runs it only after activateCode(). */
export async function uploadCode(
  k: Kind,
  name: string,
  archive: Archive,
  progress: (text: string) => void,
): Promise<FunctionCode> {
  for (const until = Date.now() + READY_TIMEOUT_MS; !(await fetchJob(k, name)).ready;) {
    if (Date.now() > until) throw new Error("The function is still being created.");
    await pause(READY_POLL_MS);
  }
  const size = archive.data.length;
  let firstOffset = Infinity;
  for (let at = 0; at < size; at += PART_BYTES) {
    progress(`Uploading the code: ${percent(at / size)}`);
    const head = new Uint8Array(8);
    new DataView(head.buffer).setBigUint64(0, BigInt(at));
    const { offset } = await call<{ offset: number }>("put", {
      stream: codeStream(name),
      key_base64: toBase64(archive.hash),
      data_base64: toBase64(concatBytes([head, archive.data.subarray(at, at + PART_BYTES)])),
    });
    firstOffset = Math.min(firstOffset, offset);
  }
  return { sha256: toHex(archive.hash), size, first_offset: firstOffset };
}

export const activateCode = (k: Kind, name: string, code: FunctionCode): Promise<unknown> =>
  call("job_change", { change: "CODE", job: { kind: k.kind, name, function: { code } } });
