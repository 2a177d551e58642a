/** `quorate lock`: holds a lock of the mesh while a command runs, as flock(1) does for one machine. */
import { isDeepStrictEqual } from 'node:util';
import { QuorateError } from '../../base/errors.ts';
import { argument, words } from '../../control/field.ts';
import { lock as operation } from '../../control/operations/locks.ts';
import { command } from '../command.ts';
import { heldHelp, killAfterMs, runHolding } from '../holding.ts';

export const lock = command({
  name: 'lock',
  summary: operation.summary,
  hint: "put '--' before the command that is to run",
  input: {
    ...operation.input,
    program: argument('[command...]', 'the command, after --', words),
    killAfterMs,
  },
  usage: '[options] <name> -- command args…\n       quorate lock show <name>',
  help: heldHelp,
  /**
   * Accepts a command only after `--`, so that a misspelt `lock show` does not run anything. Throws
   * `INVALID_ARGUMENT` if the lock name is missing.
   */
  arrange({ program, ...typed }, line) {
    const command = line.includes('--') ? line.slice(line.indexOf('--') + 1) : [];
    if (isDeepStrictEqual([typed['name'], program].flat(), command)) {
      const message = 'The name of the lock is missing: quorate lock <name> -- command args…';
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
    return isDeepStrictEqual(program, command) ? { program, ...typed } : typed;
  },
  check({ name, program = [] }) {
    if (program.length > 0) return;
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `The command to run is missing. Put it after --: quorate lock ${name} -- command args… (To see its holder: quorate lock show ${name})`,
    );
  },
  run: ({ program = [], killAfterMs: killAfter, ...input }, context) =>
    runHolding(context, { operation: operation.name, input }, program, killAfter),
});
