// Compares the rows that hyparquet reads from a directory's files with those of another reader.
// Usage: parquet.mjs MODULES DIRECTORY ROWS
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const [modules, folder, expected] = process.argv.slice(2)
const load = name => import(pathToFileURL(join(modules, name)))
const { parquetReadObjects } = await load('hyparquet/src/index.js')
const { compressors } = await load('hyparquet-compressors/src/index.js')

const rows = []
for (const name of readdirSync(folder)) {
  const bytes = readFileSync(join(folder, name))
  const file = bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.byteLength)
  rows.push(...await parquetReadObjects({ file, compressors }))
}
const plain = { id: Number, at: at => at.toISOString().slice(0, 19), name: String, paid: Boolean, price: price => price.toFixed(2) }
rows.sort((a, b) => Number(a.id) - Number(b.id))
const wanted = readFileSync(expected, 'utf8').trim().split('\n').map(line => JSON.parse(line))
const wrong = wanted.findIndex((row, i) => Object.keys(plain).some(key => plain[key](rows[i]?.[key]) !== row[key]))
if (rows.length !== wanted.length || wrong >= 0) {
  console.error(`${rows.length} rows instead of ${wanted.length}; row ${wrong}:`, rows[wrong], wanted[wrong])
  process.exit(1)
}
