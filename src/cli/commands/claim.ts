/** `quorate claim`: holds a claim on files or other resources while a command runs. */

import { QuorateError } from '../../base/errors.ts';
import { claim as operation } from '../../control/operations/claims.ts';
import { command } from '../command.ts';
import { heldHelp, killAfterMs, runHolding } from '../holding.ts';

export const claim = command({
  name: 'claim',
  summary: operation.summary,
  hint: "put '--' before the command that is to run",
  input: { ...operation.input, killAfterMs },
  usage: '[options] <paths...> -- command args…\n       quorate claims [path]',
  help: heldHelp,
  /** Restores the `--` between the paths and the command, which Commander removes. */
  arrange(typed, line) {
    const words = [typed['paths']].flat() as string[];
    const program = line.includes('--') ? line.slice(line.indexOf('--') + 1) : [];
    return { ...typed, paths: words.toSpliced(words.length - program.length, 0, '--') };
  },
  check({ paths }) {
    if (paths.indexOf('--') > 0 && paths.at(-1) !== '--') return;
    throw new QuorateError(
      'INVALID_ARGUMENT',
      'Give the paths to claim, then --, then the command to run: quorate claim <paths...> --purpose <text> -- command args… (To see who works on what: quorate claims)',
    );
  },
  run({ paths, killAfterMs: killAfter, ...input }, context) {
    const at = paths.indexOf('--');
    const wanted = { operation: operation.name, input: { ...input, paths: paths.slice(0, at) } };
    return runHolding(context, wanted, paths.slice(at + 1), killAfter);
  },
});
