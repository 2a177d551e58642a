import { Command } from 'commander';
import { expect, it } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import { withFlags } from '../../src/cli/command.ts';

const command = new Command('barrier')
  .option('--timeout <ms>')
  .option('--on-lost <rule>')
  .option('--data-dir <dir>')
  .option('--as <name>')
  .option('--scope <scope>')
  .option('--no-wait');
const told = (message: string): unknown =>
  (withFlags(new QuorateError('TIMED_OUT', message, { afterMs: 5 }), command) as Error).message;

it('names the flag where a program has an option', () => {
  expect(told("No answer from 'slow' within 5 s. Raise timeoutMs if it needs longer.")).toBe(
    "No answer from 'slow' within 5 s. Raise --timeout if it needs longer.",
  );
  expect(told("It needs onLost: 'proceed', and a dataDir as well.")).toBe(
    'It needs --on-lost proceed, and a --data-dir as well.',
  );
  expect(told("What must work without them belongs to the zone (scope: 'zone').")).toBe(
    'What must work without them belongs to the zone (--scope zone).',
  );
  expect(told('Leave out wait: false to wait for it.')).toBe('Leave out --no-wait to wait for it.');
});

it('leaves plain words, and options of the mesh, as they are', () => {
  const message = 'The node is as slow as before; see calls.timeoutMs, and the timeout of json.';
  expect(told(message)).toBe(message);
  const other = new TypeError('timeoutMs');
  expect(withFlags(other, command)).toBe(other);
});

it('names the flag in a list of options that cannot be used, where an option is a plain word too', () => {
  const of = (name: string) => `These options cannot be used:\n  ${name}: must be a name; a name is short`;
  expect(told(of('as'))).toBe(of('--as'));
});
