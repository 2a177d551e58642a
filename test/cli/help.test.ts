/** `quorate help` explains every error code, its reasons, and the environment variables. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { statuses } from '../../src/integrations/http/problems.ts';
import { run } from './ran.ts';

const root = join(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const sourceText = globSync('src/**/*.ts', { cwd: root }).map(read).join('\n');
const helpOn = async (word: string): Promise<string> => (await run('help', word)).out;

test.each(Object.keys(statuses))('explains %s, in plain text that fits a terminal', async (code) => {
  const { code: exitCode, out } = await run('help', code);
  expect(exitCode).toBe(0);
  expect(out).toMatch(new RegExp(`^${code}\\n\\n.+\\nWhat to do: .+\\nData: `, 's'));
  expect(out).not.toMatch(/#|\*\*|\]\(|.{81}/);
});

test.each(['no_quorum', 'no-quorum'])('takes %s for NO_QUORUM', async (word) => {
  expect(await run('help', word)).toEqual(await run('help', 'NO_QUORUM'));
});

test.each(['NO_SUCH_CODE', 'constructor'])('has no help on %s', async (word) => {
  expect(await run('help', word)).toMatchObject({ code: 2, out: '' });
});

test.each([
  ['NOT_DELIVERED', 'messaging/outcome', 'NotDeliveredReason'],
  ['REJECTED', 'messaging/outcome', 'RejectedReason'],
  ['UNKNOWN_OUTCOME', 'messaging/outcome', 'UnknownReason'],
  ['GRANT_LOST', 'store/client/session', 'LossReason'],
  ['CERTIFICATE_INVALID', 'store/certificates/verify', 'CertificateProblem'],
])('lists the reasons of %s', async (code, file, type) => {
  const [union = ''] = new RegExp(`export type ${type} =.*?';`, 's').exec(read(`src/protocols/${file}.ts`)) ?? [];
  const reasons = union.match(/(?<=[=|] ')[\w-]+/g) ?? [];
  const help = await helpOn(code);
  expect(help.match(/(?<=^- `)[\w-]+/gm)?.sort()).toEqual(reasons.sort());
  // Other layers add reasons that the type lacks.
  const thrown = new RegExp(`new QuorateError\\(\\s*'${code}',(?:(?!;\\n).)*?\\breason: '([\\w-]+)'`, 'gs');
  const others = [...sourceText.matchAll(thrown)].map(([, reason]) => reason);
  expect(others.filter((reason) => !help.includes(`\`${reason}\``))).toEqual([]);
});

test('lists the environment variables that the source uses', async () => {
  const variablesIn = (text: string): Set<string> => new Set(text.match(/\bQUORATE_[A-Z_]+/g));
  const sources = globSync(['src/**/*.ts', 'python/src/**/*.py'], { cwd: root });
  const used = variablesIn(
    sources
      .filter((file) => file !== join('src/cli/help.ts'))
      .map(read)
      .join('\n'),
  );
  used.delete('QUORATE_BY_HOOK'); // Only Quorate's own processes set it, for each other.
  expect(variablesIn(await helpOn('environment'))).toEqual(used);
});
