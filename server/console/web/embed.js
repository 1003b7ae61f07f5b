// Embeds the console's files, compressed, in a C file.
// Usage: node embed.js DIR HTML ICON [--check]
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";

const [folder, html, icon, check] = process.argv.slice(2);
const target = "../console_files.c";
const files = [
  ["/", "text/html; charset=utf-8", html],
  ["/app.js", "text/javascript; charset=utf-8", `${folder}/app.js`],
  ["/style.css", "text/css; charset=utf-8", `${folder}/style.css`],
  ["/icon.svg", "image/svg+xml", icon],
].map(([path, type, from]) => {
  const bytes = readFileSync(from);
  return { path, type, bytes, tag: createHash("sha256").update(bytes).digest("hex").slice(0, 16) };
});

if (check === "--check") {
  // Compare the decompressed contents, because the compressed bytes depend on the zlib version.
  const text = readFileSync(target, "utf8");
  const arrays = [...text.matchAll(/\] = \{([^}]*)\}/g)].map((m) =>
    Buffer.from(m[1].match(/\d+/g).map(Number)),
  );
  for (const [i, f] of files.entries()) {
    if (!arrays[i] || !gunzipSync(arrays[i]).equals(f.bytes)) {
      console.error(
        `console_files.c is not what web/ gives now (${f.path}): run server/console/web/build`,
      );
      process.exit(1);
    }
  }
} else {
  const lines = [
    "/* Made by web/build. */",
    "/* clang-format off */",
    '#include "server/console/console_impl.h"',
    "",
  ];
  files.forEach((f, i) => {
    lines.push(`static const unsigned char file_${i}[] = {`);
    const zipped = [...gzipSync(f.bytes, { level: 9 })];
    for (let at = 0; at < zipped.length; at += 120) {
      lines.push(zipped.slice(at, at + 120).join(",") + ",");
    }
    lines.push("};");
  });
  lines.push("", "const struct console_file console_files[] = {");
  files.forEach((f, i) =>
    lines.push(`    {"${f.path}", "${f.type}", file_${i}, sizeof file_${i}, "\\"${f.tag}\\""},`),
  );
  lines.push(
    "};",
    "const size_t n_console_files = sizeof console_files / sizeof console_files[0];",
    "",
  );
  writeFileSync(target, lines.join("\n"));
}
