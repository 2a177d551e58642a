/** Searches files as someone would who has the disk and knows the formats, but has no key. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { attempt, codeOf } from '../../../src/base/catching.ts';

/** Lock files are left out, because reading one would release it. */
export function filesIn(folder: string): Map<string, Buffer> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();
  const files = names.filter((name) => !name.endsWith('node.lock') && statSync(join(folder, name)).isFile());
  return new Map(files.map((name) => [name.replaceAll('\\', '/'), readFileSync(join(folder, name))]));
}

export const filesWith = (folder: string, text: string): string[] =>
  [...filesIn(folder)]
    .filter(([, content]) => readings(content).some((one) => one.includes(text)))
    .map(([name]) => name);

function* readings(content: Buffer): Generator<Buffer> {
  yield content;
  const start = content.toString('latin1', 0, 16);
  // A validator's log is XORed with bytes from its header.
  if (start === 'quorate-pbft-wal') yield Buffer.from(content.map((byte, at) => byte ^ (content[92 + (at & 63)] ?? 0)));
  if (!start.startsWith('quorate backup')) return;
  for (let at = 17; at < content.length; at += 4 + content.readUInt32BE(at)) {
    const packed = content.subarray(at + 4, at + 4 + content.readUInt32BE(at));
    const block = attempt(
      () => gunzipSync(packed),
      (error) => codeOf(error)?.startsWith('Z_') === true,
    );
    if (block === undefined) continue;
    yield block;
    if (block.includes('quorate-pbft-wal')) yield* readings(block.subarray(block.indexOf('quorate-pbft-wal')));
  }
}
