// Validates and writes the zip archives that hold the code of functions.
import { concatBytes, crc32 } from "./checksum";

const UNPACKED_MAX = 250 << 20; // FUNCTION_UNPACKED_MAX in proto/function.h
const ENTRIES_MAX = 0xfffe; // 0xffff marks a Zip64 archive
const [LOCAL_HEADER, DIRECTORY_ENTRY, DIRECTORY_END] = [0x04034b50, 0x02014b50, 0x06054b50];
const [ENTRY_BYTES, END_BYTES] = [46, 22];

/** Throws unless the archive is readable, unencrypted, not empty and not too large unpacked. */
export function checkZip(data: Uint8Array): void {
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  const u16 = (at: number): number => view.getUint16(at, true);
  const u32 = (at: number): number => view.getUint32(at, true);
  const earliest = Math.max(0, data.length - END_BYTES - 0xffff); // a comment may follow
  let end = data.length - END_BYTES;
  while (end >= earliest && u32(end) !== DIRECTORY_END) end--;
  if (end < earliest) throw new Error("This file is not a zip archive.");
  const entries = u16(end + 10);
  if (entries === 0) throw new Error("The archive contains no files.");
  if (entries > ENTRIES_MAX || u32(end + 16) === 0xffffffff) return; // workers check Zip64
  let unpacked = 0;
  for (let i = 0, at = u32(end + 16); i < entries; i++) {
    if (at + ENTRY_BYTES > end || u32(at) !== DIRECTORY_ENTRY)
      throw new Error("The archive is damaged.");
    if (u16(at + 8) & 1) throw new Error("The archive is encrypted, so workers cannot read it.");
    unpacked += u32(at + 24) === 0xffffffff ? 0 : u32(at + 24);
    at += ENTRY_BYTES + u16(at + 28) + u16(at + 30) + u16(at + 32);
  }
  if (unpacked > UNPACKED_MAX)
    throw new Error(`The archive's files total more than ${UNPACKED_MAX >> 20} MiB.`);
}

const le16 = (n: number): Uint8Array => Uint8Array.of(n, n >>> 8);
const le32 = (n: number): Uint8Array => Uint8Array.of(n, n >>> 8, n >>> 16, n >>> 24);

/**
 * Returns an uncompressed archive. The same files always give the same bytes. Browsers do not
 * reveal file modes, so every file is executable, as a custom runtime's `bootstrap` must be.
 */
export function writeZip(files: { path: string; data: Uint8Array }[]): Uint8Array {
  const [VERSION, UNIX, UTF8_NAMES, STORED, JANUARY_1980] = [20, 3 << 8, 1 << 11, 0, 0x21];
  if (files.length > ENTRIES_MAX) throw new Error("There are too many files. Upload an archive.");
  const contents: Uint8Array[] = [];
  const directory: Uint8Array[] = [];
  let offset = 0;
  for (const { path, data } of files.toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
    const name = new TextEncoder().encode(path);
    const shared = concatBytes([
      ...[VERSION, UTF8_NAMES, STORED, 0, JANUARY_1980].map(le16),
      ...[crc32(data), data.length, data.length].map(le32),
      ...[name.length, 0].map(le16),
    ]);
    contents.push(le32(LOCAL_HEADER), shared, name, data);
    directory.push(le32(DIRECTORY_ENTRY), le16(UNIX | VERSION), shared, new Uint8Array(6));
    directory.push(le32(0o100755 << 16), le32(offset), name);
    offset += 4 + shared.length + name.length + data.length;
  }
  const entries = concatBytes(directory);
  return concatBytes([
    concatBytes(contents),
    entries,
    le32(DIRECTORY_END),
    ...[0, 0, files.length, files.length].map(le16),
    ...[entries.length, offset].map(le32),
    le16(0),
  ]);
}
