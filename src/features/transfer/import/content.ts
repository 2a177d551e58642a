/** Turns a line into what the validators store, and compares that with what they have. */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { updatesPage } from '../../../agents/shared/documents/commands.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import { faultOfWholeState, wholeStateOf } from '../../../crdt/documents/whole-state.ts';
import { storedSchema } from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { maxNameLength } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { decodeStored, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { ImportLoss } from '../api/import.ts';
import { linesOfAgent } from '../export/agents.ts';
import type { LineOf } from '../format/lines.ts';
import type { AgentContent, Content } from '../validator/import-commands.ts';
import { contentOfAgent } from './agents.ts';
import type { DataLine } from './grouping.ts';

/** Throws `INVALID_ARGUMENT` for a name that the validators would only call malformed. */
export function checkNames(line: DataLine): void {
  for (const [field, value] of Object.entries(line)) {
    if (!['state', 'input', 'value'].includes(field) && typeof value === 'string' && value.length > maxNameLength)
      throw new QuorateError('INVALID_ARGUMENT', `The field '${field}' has over ${maxNameLength} characters.`);
  }
}

/** Rejects with `INVALID_ARGUMENT`, or with an error of encoding. */
export async function contentOf(line: DataLine, parts: readonly LineOf<'items'>[], store: Store): Promise<Content> {
  switch (line.type) {
    case 'agent':
      return contentOfAgent(line, parts, store.clock.wallNow());
    case 'entry':
      return { type: 'entry', name: line.map, key: line.key, value: encodeLarge('Its value', line.value) };
    case 'document':
      checkDocument(line, store);
      return { type: 'document', name: line.name, owner: line.id, update: encodeLarge('Its update', line.update) };
    default:
      return { type: line.type, name: line.name, value: line.value };
  }
}

/** The validators do not read updates, and no node could open a document with a bad one. */
function checkDocument({ id, name, update }: LineOf<'document'>, { onError }: Store): void {
  if (id !== undefined && !`${name}/`.startsWith(`${id}/`))
    throw new QuorateError('INVALID_ARGUMENT', `Its name does not begin with its id '${id}'. Change both or neither.`);
  const why = faultOfWholeState(update, (error) => onError(error, 'importing a document'));
  if (why === undefined) return;
  throw new QuorateError('INVALID_ARGUMENT', `Its update is not a whole Yjs document: ${why}. Export it again.`);
}

/** Tools reorder the fields of objects, so agents are compared by their values, and not by their bytes. */
const valuesOf = ({ of, state, input, lists, alarms }: AgentContent) => ({
  of,
  state: state && decodeStored(state),
  input: input && decodeStored(input),
  lists: lists.map(([name, , , items]) => [name, decodeStored(items)]),
  alarms: alarms.map((alarm) => ({ ...alarm, input: decodeStored(alarm.input) })),
});

export type Loss = Omit<ImportLoss, 'line' | 'name'>;

interface Comparison {
  /** True if writing the content would change nothing. */
  readonly isSame: boolean;
  /** Set if it would drop a part of an agent. */
  readonly loss?: Loss | undefined;
}

/** Compares content with what is stored. `revision` is the present one. */
export async function compare(
  content: Content,
  revision: string | undefined,
  store: Store,
  options: OrderingOptions,
): Promise<Comparison> {
  if (content.type !== 'agent') return { isSame: await isStored(content, revision, store, options) };
  const lines = await Array.fromAsync(linesOfAgent(store.client, content.name, options));
  // An export begins an agent again if it rewrites a list meanwhile.
  const line = lines.findLast((one) => one.type === 'agent');
  if (line === undefined) return { isSame: false };
  const parts = lines.filter((one) => one.type === 'items');
  const stored = parts.length === lines.length - 1 && (await contentOfAgent(line, parts, store.clock.wallNow()));
  return { isSame: stored && isDeepStrictEqual(valuesOf(stored), valuesOf(content)), loss: lossOf(line, content) };
}

function lossOf({ state, input, lists = [], alarms = [] }: LineOf<'agent'>, content: AgentContent): Loss | undefined {
  const lacking = (stored: readonly { readonly name: string }[], kept: readonly string[]): string[] => [
    ...new Set(stored.map(({ name }) => name)).difference(new Set(kept)),
  ];
  const loss = {
    state: state !== undefined && content.state === undefined,
    input: input !== undefined && content.input === undefined,
    lists: lacking(
      lists,
      content.lists.map(([name]) => name),
    ),
    alarms: lacking(
      alarms,
      content.alarms.map(({ name }) => name),
    ),
  };
  return loss.state || loss.input || loss.lists.length > 0 || loss.alarms.length > 0 ? loss : undefined;
}

async function isStored(
  content: Exclude<Content, AgentContent>,
  revision: string | undefined,
  { client }: Store,
  options: OrderingOptions,
): Promise<boolean> {
  const { name } = content;
  if (content.type === 'entry') {
    const answer = await client.query({ kind: 'map.get', name, key: content.key }, options);
    const [stored] = parseReply(v.optional(storedSchema), unwrap(answer)) ?? [];
    return (
      stored !== undefined && isDeepStrictEqual(await client.loadValue(stored, options), decodeStored(content.value))
    );
  }
  if (content.type === 'document') {
    const wanted = wholeStateOf([decodeStored<Uint8Array>(content.update)]);
    const present: Uint8Array[] = [];
    const query = { kind: 'documents.read', name, after: 0 };
    const pages = client.pages(
      query,
      updatesPage,
      ({ through, last }) => (through < last ? through : undefined),
      options,
    );
    for await (const { updates } of pages)
      for (const stored of updates) present.push(await client.loadValue<Uint8Array>(stored, options));
    return Buffer.compare(wholeStateOf(present), wanted) === 0;
  }
  // The revision of a number is that number, and a sequence never goes back.
  return content.type === 'sequence' ? Number(revision ?? 0) >= content.value : Number(revision) === content.value;
}
