/** Claims over the ordered state. All are locks on one resource, distinguished by their paths. */
import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { maxPatterns, parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { maxNameLength } from '../../../store/declare.ts';
import type { Store } from '../../../store/store.ts';
import { encodedWithin, givenName, readOptions, waitingOptions } from '../../../store/store.ts';
import { claimsPage } from '../locks/commands.ts';
import type { HeldLock } from '../locks/held-lock.ts';
import { lockError } from '../locks/lock-errors.ts';
import { leaseOption, type OrderedLocks } from '../locks/ordered-locks.ts';
import { type ClaimSpec, claimsName, decodeClaim, maxClaimBytes } from '../locks/path-set.ts';
import type { ClaimOptions, ClaimStatus, Claims } from './claims.ts';

type Waiting = Pick<ClaimOptions, 'leaseMs' | 'timeoutMs' | 'wait' | 'signal'>;

/** Returns a short title for errors and traces, which names only the first paths. */
function titleOf(paths: readonly string[]): string {
  const first = paths.slice(0, 3).join(', ');
  return paths.length > 3 ? `${first} and ${paths.length - 3} more` : first;
}

export function claimsOver(store: Store, locks: OrderedLocks): Claims {
  const { client, nameOf } = store;

  const acquire = async (spec: ClaimSpec, options: Waiting): Promise<HeldLock> => {
    const { wait = true } = options;
    const timeoutMs = client.timeoutOf(options.timeoutMs);
    const value = encodedWithin(maxClaimBytes, 'The paths and options of a claim', spec);
    const title = titleOf(spec.paths);
    const request = { name: claimsName, title, sort: 'claim', permits: 1, count: 1 } as const;
    return locks.acquire(options, { ...request, value, timeoutMs, wait });
  };

  return {
    async claim(given, options) {
      const { paths } = checkCall('claim', claimArguments, options, { paths: given });
      const { purpose, agent, owner, ...waiting } = options;
      const whose = { ...(agent === undefined ? {} : { agent }), ...(owner === undefined ? {} : { owner }) };
      const lock = await acquire({ paths, purpose, ...whose }, waiting);
      const claim = Object.assign(lock, {
        paths,
        purpose,
        async add(more: readonly string[], within: Omit<Waiting, 'leaseMs'> = {}): Promise<void> {
          const added = checkCall('claim.add', addArguments, within, { paths: more });
          lock.assertHeld();
          const part = await acquire({ ...whose, owner: owner ?? lock.id, purpose, paths: added.paths }, within);
          try {
            const answer = await client.repeat({ kind: 'grant.join', id: part.id, into: lock.id });
            // If the command was sent twice, the second finds the part already released by the first.
            if (!answer.ok && answer.data['reason'] !== 'released') throw lockError(part.name, answer, nameOf);
            lock.assertHeld();
            lock.token = part.token;
            claim.paths = [...new Set([...claim.paths, ...added.paths])];
          } finally {
            void part.release();
          }
        },
      });
      return claim;
    },

    async claims(options = {}) {
      const { overlapping, ...reading } = options;
      checkCall('claims', claimsArguments, options);
      const query = { kind: 'grant.claims', ...(overlapping === undefined ? {} : { overlapping }) };
      const pages = await Array.fromAsync(client.pages(query, claimsPage, ({ next }) => next, reading));
      return pages
        .flatMap(({ claims }) => claims)
        .sort((a, b) => a.place - b.place || a.token - b.token)
        .map(statusOf);
    },
  };
}

function statusOf({ node, token, until, value }: v.InferOutput<typeof claimsPage>['claims'][number]): ClaimStatus {
  const { paths = [], purpose = '', agent, owner } = decodeClaim(value) ?? {};
  return { paths, purpose, agent, owner, node, token: token === 0 ? undefined : token, until };
}

const isParsed = (paths: string[]): boolean => parsePatterns(paths) !== undefined;
const pathText = "must be a path or a pattern, without '..'";
const pathsText = `must be 1 to ${maxPatterns} paths or patterns, without '..'; each choice of braces counts as one`;
const purposeText = `must say in 1 to ${maxNameLength} characters what it is for`;
const addArguments = v.object({
  paths: v.pipe(v.array(givenName, pathsText), v.minLength(1, pathsText), v.check(isParsed, pathsText)),
  ...waitingOptions,
});
const claimArguments = v.object({
  ...addArguments.entries,
  leaseMs: leaseOption,
  purpose: v.pipe(v.string(purposeText), v.minLength(1, purposeText), v.maxLength(maxNameLength, purposeText)),
  agent: v.optional(givenName),
  owner: v.optional(givenName),
});

const claimsArguments = v.object({
  ...readOptions,
  overlapping: v.optional(
    v.pipe(
      givenName,
      v.check((path) => isParsed([path]), pathText),
    ),
  ),
});
