/** `quorate claim` holds a claim on files or other resources while a command runs. `quorate claims` lists claims. */

import { expandBraces, maxPatterns, parsePatterns } from '../../base/checks/path-patterns.ts';
import { QuorateError } from '../../base/errors.ts';
import { listClaims, claim as operation } from '../../control/operations/claims.ts';
import { paint } from '../../control/text.ts';
import { type CliCommand, command } from '../command.ts';
import { heldHelp, killAfterMs, runHolding } from '../holding.ts';
import { asking } from '../operation-command.ts';

/** The most that the paths of a claim may take, with room for its other terms. */
const maxPathBytes = 12 * 1024;
const maxQueryLength = 256;

/** Returns the names of the paths. Imported lazily, so that other commands start faster. */
async function namesOf(paths: readonly string[]): Promise<readonly string[]> {
  const { namesOfTyped } = await import('../../integrations/sessions/checkout.ts');
  return [...new Set(paths.flatMap((path) => namesOfTyped(path, process.cwd())))];
}

export const claim = command({
  name: 'claim',
  summary: operation.summary,
  hint: "put '--' before the command that is to run",
  input: { ...operation.input, killAfterMs },
  usage: '[options] <paths...> -- command args…\n       quorate claims [path]',
  help: `${heldHelp}

In a git checkout, a claim of up to ${maxPatterns / 2} paths also keeps coding agents away.`,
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
  async run({ paths, killAfterMs: killAfter, ...input }, context) {
    const at = paths.indexOf('--');
    const typed = paths.slice(0, at);
    const names = await namesOf(typed);
    const fits = parsePatterns(names) !== undefined && Buffer.byteLength(names.join('')) <= maxPathBytes;
    if (!fits && parsePatterns(typed) !== undefined) {
      const advice = `With more than ${maxPatterns / 2} paths, coding agents are not kept from them. Claim their folders instead.`;
      context.terminal.err(`${paint.yellow('!')} ${advice}\n`);
    }
    const wanted = { operation: operation.name, input: { ...input, paths: fits ? [...names] : typed } };
    return runHolding(context, wanted, paths.slice(at + 1), killAfter);
  },
});

const listing = asking(listClaims);

export const claims: CliCommand = {
  ...listing,
  async run(input, context) {
    const { overlapping } = input;
    const names = typeof overlapping === 'string' ? await namesOf([overlapping]) : [];
    if (names.length === 0) return listing.run(input, context);
    const choices = names.flatMap((name) => expandBraces(name) ?? name).map((name) => name.replace(/[,{}]/g, '?'));
    const any = `{${choices.join(',')}}`;
    const isOne = names.length === 1 || any.length > maxQueryLength || parsePatterns([any]) === undefined;
    return listing.run({ ...input, overlapping: isOne ? names.at(-1) : any }, context);
  },
};
