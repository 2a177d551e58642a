/** docs/errors.md explains every code of `ErrorCode`, and every reason of the outcomes of calls. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { run } from '../cli/ran.ts';

const root = join(import.meta.dirname, '../..');
const document = readFileSync(join(root, 'docs/errors.md'), 'utf8');

/** The text literals of a union type in a source file. */
function membersOf(file: string, type: string): string[] {
  const source = readFileSync(join(root, file), 'utf8');
  const declaration = new RegExp(`export type ${type} =([^;]*);`).exec(source)?.[1] ?? '';
  return [...declaration.matchAll(/(?:^|\|) '([\w-]+)'/g)].map(([, member = '']) => member).sort();
}

/** The section of a code, up to the next heading. */
function section(code: string): string {
  const from = document.indexOf(`### ${code}\n`);
  const next = document.indexOf('\n## ', from);
  const nextCode = document.indexOf('\n### ', from);
  const ends = [next, nextCode].filter((at) => at >= 0);
  return from < 0 ? '' : document.slice(from, ends.length === 0 ? undefined : Math.min(...ends));
}

describe('docs/errors.md', () => {
  const codes = membersOf('src/base/errors.ts', 'ErrorCode');

  test('has a heading for every code, and for nothing else', () => {
    const headings = [...document.matchAll(/^### (.+)$/gm)].map(([, heading = '']) => heading).sort();
    expect(codes.length).toBeGreaterThan(20);
    expect(headings).toEqual(codes);
  });

  test.each(codes)('%s says what to do, and which data it has', (code) => {
    expect(section(code)).toContain('**data:**');
    expect(section(code)).toMatch(/\*\*Do:\*\*|\| do \|/i);
  });

  test.each(codes)("'quorate help %s' prints it", async (code) => {
    const { code: exitCode, out } = await run('help', code);
    expect(exitCode).toBe(0);
    expect(out).toMatch(new RegExp(`^${code}\\n\\n[A-Z\`]`));
    expect(out).toContain('data: ');
    expect(out).not.toContain('#');
  });

  test.each(['no_quorum', 'no-quorum'])("'quorate help %s' prints the same as for NO_QUORUM", async (word) => {
    expect(await run('help', word)).toEqual(await run('help', 'NO_QUORUM'));
  });

  test('a code that does not exist has no help', async () => {
    expect((await run('help', 'NO_SUCH_CODE')).out).not.toContain('data: ');
  });

  test.each([
    ['NOT_DELIVERED', 'NotDeliveredReason'],
    ['REJECTED', 'RejectedReason'],
    ['UNKNOWN_OUTCOME', 'UnknownReason'],
  ])('%s has a row for each of its reasons', (code, type) => {
    // Coordination has reasons of its own.
    const rows = [...section(code).matchAll(/^\| `([^`]+)` \| (?!of coordination)/gm)].map(([, reason = '']) => reason);
    expect(rows.filter((reason) => reason !== 'reason').sort()).toEqual(
      membersOf('src/protocols/messaging/outcome.ts', type),
    );
  });
});
