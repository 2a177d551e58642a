/** How the reducer adds a patch, answers with patches, and accepts their fold (`patch-rows.ts`). */
import { hash } from 'node:crypto';
import {
  type Answer,
  done,
  type RowCommandContext,
  type RowReader,
  refused,
} from '../../../protocols/store/declare.ts';
import { hostsOf, hostsOfKind } from '../../../work/host-lists.ts';
import { type CommandOf, type PatchedSave, sizeOf } from './commands.ts';
import {
  type Chain,
  chains,
  dropPatches,
  foldAfterMs,
  maxChainWeight,
  minPatchedBytes,
  patches,
  patchesUpTo,
  payerOf,
  putChain,
  weightOf,
} from './patch-rows.ts';
import {
  announceSave,
  baseOf,
  payerAfter,
  putBase,
  type StoredSave,
  savesOf,
  subjectOfBase,
  type Writer,
} from './saves.ts';
import { fencedAfter, isFenced } from './version-vector.ts';

/** Adds a patch to the save that it was made from. Returns false if the holder must send the whole state instead. */
export function addPatch(
  id: string,
  kind: string,
  { savedAt, after, patch, size }: PatchedSave,
  writer: Writer,
  context: RowCommandContext,
): boolean {
  const { rows, client: node } = context;
  const before = rows.get(chains, [id]);
  const last = before ?? emptyChain(id, context);
  if (last?.savedAt !== after || last.kind !== kind) return false;
  const chain = { ...last, savedAt, size, node, weight: last.weight + weightOf(patch) };
  // Only a new base can move the whole state to another payer.
  if (chain.weight > maxChainWeight || payerAfter(rows, id, last.subject, writer) !== last.subject) return false;
  rows.put(patches, [id, savedAt], patch, payerOf(id, chain));
  putChain(id, before, chain, context);
  announceSave(id, kind, context);
  return true;
}

/** Returns undefined unless the agent's only save can be a base. */
function emptyChain(id: string, { rows, time, client: node }: RowCommandContext): Chain | undefined {
  const [base, conflicting] = savesOf(rows, id);
  if (base === undefined || conflicting !== undefined || !isFenced(base)) return undefined;
  const { kind, savedAt } = base;
  const size = sizeOf(base);
  if (size < minPatchedBytes) return undefined;
  return { kind, savedAt, size, node, subject: subjectOfBase(rows, id), weight: 0, foldAt: time + foldAfterMs };
}

/** Answers with the base and the patches of a save. Like a large value, those may have been replaced meanwhile. */
export function partsOfSave(rows: RowReader, id: string, savedAt: number): Answer {
  const base = baseOf(rows, id);
  if (base?.state === undefined || (base.savedAt !== savedAt && !rows.has(patches, [id, savedAt])))
    return refused('NOT_FOUND', { id, reason: 'value-released' });
  return done({ base: base.state, patches: patchesUpTo(rows, id, savedAt).map(([, patch]) => patch) });
}

/** Makes a patched save the base. It keeps its name, so the holder goes on patching and need not know. */
export function fold(command: CommandOf<'fold'>, context: RowCommandContext): Answer {
  const { id, savedAt, state } = command;
  const { rows, client, validators } = context;
  if (!validators.includes(client)) return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
  const chain = rows.get(chains, [id]);
  if (chain === undefined || !rows.has(patches, [id, savedAt])) return refused('CONFLICT', { id });
  // `savesOf` looks for no patches behind a small base.
  if (savedAt < chain.savedAt && sizeOf(command) < minPatchedBytes) return refused('CONFLICT', { id });
  const mayHost = [hostsOf(rows, id), hostsOfKind(rows, chain.kind)].every((hosts) => hosts?.includes(client) ?? true);
  if (!mayHost && !offer(command, chain, context)) return refused('CONFLICT', { id });
  const name = fencedAfter([baseOf(rows, id) as StoredSave], savedAt);
  putBase(id, { ...name, kind: chain.kind, state }, payerOf(id, chain), context);
  dropPatches(id, savedAt, context);
  return done();
}

/**
 * A validator must not be able to forge the state of a kind that it may not host. So its fold is only noted, even if the
 * command is then refused. Returns whether most validators have offered the same.
 */
function offer({ id, savedAt, state }: CommandOf<'fold'>, chain: Chain, context: RowCommandContext): boolean {
  const { client, validators } = context;
  const digest = `${savedAt} ${hash('sha256', state, 'base64')}`;
  const others = (chain.offers ?? []).filter(([node]) => node !== client && validators.includes(node));
  const offers = [...others, [client, digest] as const];
  putChain(id, chain, { ...chain, offers }, context);
  context.commit();
  return offers.filter(([, offered]) => offered === digest).length > validators.length / 2;
}
