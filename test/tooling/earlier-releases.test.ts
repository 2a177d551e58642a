/** Knowledge of earlier releases and formats belongs in src/migrate and a feature's migrate/. Few others have any. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const signs: readonly (readonly [pattern: RegExp, example: string])[] = [
  [/\b(d54ad5b0|bfe389bf|40d65591)\b/, 'as 40d65591 does'],
  // A message may tell an operator that some node "runs an earlier release".
  [/(?<!runs an )\b(earlier|older|former|previous|old)[\s*/]+(release|format)s?\b/i, 'for an earlier\n * release'],
  [/\b(released[\s*/]+(node|client|validator)s|earlier[\s*/]+(client|validator)s)\b/i, 'Released nodes refuse it'],
  [/(?<!LangGraph's )\bformats?[\s*/-]*\d/i, 'as in format 5'],
  [/[a-z]Format\d|\b(rows|memory|client)Format\b|\bis(Known)?Upgraded\b/, 'isBeyondFormat5'],
  [/\bhasFormat\b|\bcontext\.format\b|\bformat [<>]=? /, 'context.format >= 7'],
  [/^\s*since\??\((request\b|\))/m, '  since(request: Command): number {'],
];

/** The files below src that may know, and what they know. */
const allowed = {
  'agents/shared/documents/store.ts': 'rows that only format 7 writes',
  'agents/supervised/supervised-kind.ts': 'states that do not say which fields were removed',
  'agents/shared/hosts/entries.ts': 'what 40d65591 wrote into feeds',
  'integrations/ai-sdk/recording.ts': 'stored streams that broke off',
  'integrations/langgraph/answers.ts': 'stored copies of inputs',
  'integrations/repo/checkouts.ts': 'records of edited files',
  'integrations/repo/hook-script.ts': 'installed hooks without a mode',
  'integrations/sessions/checkout.ts': 'stored names of files',
  'node/neighbours/folders.ts': 'folders whose names are escaped today',
  'protocols/store/client/client.ts': 'hasFormat, and the gate for data',
  'protocols/store/machine/formats.ts': 'the formats, and which rules a group follows',
  'protocols/coordination/primitives/tasks/questions.ts': 'the questions of workers of format 5',
  'storage/document-records.ts': 'stored copies that name no owner',
  'work/workflows/journal/rows/large-runs.ts': 'which runs a node of format 5 could not execute',
};

const knows = (text: string): boolean => signs.some(([pattern]) => pattern.test(text));

test.each(signs)('%s finds its example', (pattern, example) => {
  expect(example).toMatch(pattern);
});

test('at most 15 other source files know of an earlier release or format', () => {
  const src = join(import.meta.dirname, '../../src');
  const files = globSync('**/*.{ts,tsx}', { cwd: src }).map((file) => file.replaceAll('\\', '/'));
  const others = files.filter((file) => !/^(browser\/|features\/\w+\/)?migrate\//.test(file));
  expect(others.filter((file) => knows(readFileSync(join(src, file), 'utf8'))).sort()).toEqual(
    Object.keys(allowed).sort(),
  );
  expect(Object.keys(allowed).length).toBeLessThanOrEqual(15);
});
