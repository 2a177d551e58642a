import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const root = join(import.meta.dirname, '../..');

it.each([
  ['nothing', '', 'imported'],
  ['Yjs', `require('yjs');`, 'required'],
  ['only a package that requires Yjs', `require('y-protocols/sync');`, 'imported'],
])('chooses the Yjs of an application that requires %s', (_, statement, expected) => {
  const program = `${statement}
    const chosen = require('./src/base/application-yjs.ts').applicationYjs('imported');
    chosen === require('yjs') ? 'required' : chosen`;
  expect(execFileSync(process.execPath, ['--print', program], { cwd: root, encoding: 'utf8' })).toBe(`${expected}\n`);
});
