/** The methods of `mesh.access` that reach the work and the data of a subject, in all homes. */
import * as v from 'valibot';
import { subjectSchema } from '../../base/access/grant.ts';
import type { EndWorkOptions, Subjects, SubjectUsage } from '../../base/access/subjects.ts';
import { checkCall, text, wholeFrom } from '../../base/checks/arguments.ts';
import { byText } from '../../base/collections/sorted.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import {
  isRetryable,
  largestSchema,
  maxLargest,
  parseReply,
  signalArguments,
  unwrap,
  useSchema,
} from '../../protocols/store/store.ts';
import type { Scope } from '../../work/ended-work.ts';
import type { Home } from '../../work/homes/homes.ts';
import { acrossHomes, askEach, reportAbsent } from '../../work/homes/listing.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import { cancelWork, eraseWithAliases, sumOfErasures } from './erase.ts';
import { exportWithAliases } from './export.ts';
import { groupsOf, Inventory, type SubjectParts } from './inventory.ts';

const common = { ...signalArguments.entries, ...acrossHomes };
const usageArguments = v.object({
  subject: v.optional(subjectSchema),
  limit: v.optional(wholeFrom(1, maxLargest), 20),
  ...common,
});
const dataArguments = v.object({
  subject: subjectSchema,
  kinds: v.optional(v.array(text(128), 'must be a list of the names of kinds')),
  ...common,
});

interface Tokens {
  revoke(subject: string): Promise<void>;
  passToReplicas(subject: string, onAbsent: AcrossHomes['onAbsent']): Promise<void>;
}

export function subjectsOver(parts: SubjectParts, tokens: Tokens): Subjects {
  const { homes } = parts;
  return {
    usage: async (options) => usageOf(groupsOf(homes), checkCall('usage', usageArguments, options)),
    async *export(subject, given) {
      const options = checkCall('export', dataArguments, given, { subject });
      const absent = new Map<string, unknown>();
      for (const home of groupsOf(homes)) {
        try {
          yield* exportWithAliases(new Inventory(parts, home, subject, options));
        } catch (error) {
          if (!isRetryable(error)) throw error;
          absent.set(home.name, error);
        }
      }
      reportAbsent(absent, options.onAbsent);
    },
    async erase(subject, given) {
      const options = checkCall('erase', dataArguments, given, { subject });
      await tokens.revoke(subject);
      const eraseIn = (home: Home) => eraseWithAliases(new Inventory(parts, home, subject, options));
      const absent = new Set<string>();
      const onAbsent = options.onAbsent && ((home: string): void => void absent.add(home));
      const all = await askEach(groupsOf(homes), eraseIn, onAbsent);
      await tokens.passToReplicas(subject, onAbsent);
      for (const home of absent) options.onAbsent?.(home);
      return sumOfErasures(all);
    },
  };
}

async function usageOf(
  homes: readonly Home[],
  { subject, limit, signal, onAbsent }: v.InferOutput<typeof usageArguments>,
): Promise<SubjectUsage[]> {
  const largestIn = async (home: Home) => {
    const answer = await home.store.client.query({ kind: 'subjects.largest', limit }, { signal });
    return { home, largest: parseReply(largestSchema, unwrap(answer)) };
  };
  const answers = subject === undefined ? await askEach(homes, largestIn, onAbsent) : undefined;
  const subjects = new Set(answers?.flatMap(({ largest }) => largest) ?? [subject as string]);
  const sums = Array.from(subjects, (one) => ({ subject: one, storedBytes: 0, openWork: 0 }));
  const addFrom = ({ store }: Home) =>
    Promise.all(
      sums.map(async (sum) => {
        const answer = await store.client.query({ kind: 'subjects.use', of: sum.subject }, { signal });
        const [bytes, openWork] = parseReply(useSchema, unwrap(answer));
        sum.storedBytes += bytes;
        sum.openWork += openWork;
      }),
    );
  await askEach(answers?.map(({ home }) => home) ?? homes, addFrom, onAbsent);
  return sums.sort((a, b) => b.storedBytes - a.storedBytes || byText(a.subject, b.subject)).slice(0, limit);
}

interface EndOptions extends EndWorkOptions {
  readonly scope: Scope;
  readonly prepare?: (home: Home) => Promise<void>;
}

/** Reaches the work of a subject whose tokens have ended. */
export async function endWork(
  parts: SubjectParts,
  subject: string,
  { work, scope, prepare }: EndOptions,
): Promise<void> {
  const { homes, warn } = parts;
  if (work === 'keep') return;
  const endIn = async (home: Home): Promise<void> => {
    await prepare?.(home);
    for (const one of (await new Inventory(parts, home, subject, {}).withAliases()).reverse())
      await cancelWork(one, scope);
  };
  try {
    await askEach(groupsOf(homes), endIn);
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    const message = `The tokens of '${subject}' have ended, but some of its work may go on. ${messageOf(error)}`;
    // Unless the caller has asked for more, ending the tokens must succeed while a home is away.
    if (work === undefined) warn(message);
    else throw new QuorateError(error.code, message, error.data, { cause: error });
  }
}
