/** Stores a pause or its end, copies it to the homes that need it, and logs it. */

import * as v from 'valibot';
import { homesInWords } from '../../../base/absent-homes.ts';
import type { Attribution } from '../../../base/access/attribution.ts';
import { ignoring } from '../../../base/catching.ts';
import { attributionOptions } from '../../../base/checks/attribution.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { Needs } from '../../../node/service-parts.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { orderingOptions, parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import type { PauseOutcome } from '../api/pauses.ts';
import { changeSchema, type StoredPause, sortOf, type Target } from '../validator/commands.ts';
import { copyPause } from './copies.ts';

export type PauseParts = Needs<'homes' | 'policies' | 'entries' | 'operationsLog'>;

export const changeArguments = v.object({ ...attributionOptions, ...orderingOptions });

/** How long a change waits for each other home to confirm. A slower one catches up by itself. Milliseconds. */
const confirmMs = 750;

interface PauseChange extends Target, Attribution {
  readonly verb: 'pause' | 'unpause';
  readonly isLogged: boolean;
}

/** `home` is the one that decides. */
export async function changePause(
  { homes, entries, operationsLog }: PauseParts,
  home: Home,
  { verb, by, reason, isLogged, ...named }: PauseChange,
  options: OrderingOptions,
): Promise<PauseOutcome> {
  const attribution = verb === 'pause' && { by: by ?? entries.nameOf(entries.self), reason };
  const answer = await home.store.client.repeat({ kind: `journal.${verb}`, ...named, ...attribution }, options);
  const { hasChanged, pause } = parseReply(changeSchema, unwrap(answer));

  const { target } = named;
  const sort = sortOf(named);
  const kind = sort === 'kind' ? target : undefined;
  const isCopied = sort !== 'agent' && pause.changedAt > 0;
  const others = isCopied ? homes.all(kind).filter(({ name }) => name !== home.name) : [];
  const command = sort === 'workflow' ? `workflows ${verb === 'pause' ? verb : 'resume'} --whole` : `agents ${verb}`;
  const [absent] = await Promise.all([
    copyTo(others, pause, options),
    hasChanged && isLogged && operationsLog.record({ verb: command, target, by, reason }),
  ]);
  const notes: string[] = [];
  if (absent.length > 0)
    notes.push(`Not confirmed by ${homesInWords(absent)}. A home goes on as before until it reaches the root.`);
  if (sort !== 'agent' && homes.linksOf(kind).some((peer) => homes.isLinked(peer)))
    notes.push(`Linked sites go on as before. To reach them, select ${sort}=${target} site=true.`);
  return { hasChanged, absent, notes };
}

/** Resolves with the names of the homes that have not confirmed. */
async function copyTo(homes: readonly Home[], pause: StoredPause, options: OrderingOptions): Promise<string[]> {
  const within = { ...options, timeoutMs: options.timeoutMs ?? confirmMs };
  const confirms = async ({ store }: Home): Promise<boolean> => {
    await copyPause(store, pause, within);
    return true;
  };
  const copied = await Promise.all(homes.map((home) => confirms(home).catch(ignoring(isQuorateError))));
  return homes.filter((_, index) => !copied[index]).map(({ name }) => name);
}
