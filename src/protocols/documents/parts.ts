/** What `mesh.documents` needs from its node, and the checks of its arguments. */
import * as v from 'valibot';
import { checkCall, checked, numberFrom, text } from '../../base/checks/arguments.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';
import { orderingOptions } from '../store/store.ts';
import type { DocumentStore } from './copies/document-store.ts';
import type {
  DocumentSaveOptions,
  DocumentSyncOptions,
  KeepDocumentsOptions,
  OpenDocumentOptions,
} from './documents.ts';
import { generationIn } from './keys.ts';
import { maxNameBytes } from './limits.ts';
import type { UpdateLog } from './update-log.ts';

export interface DocumentsParts extends Runtime {
  readonly entries: SharedEntries;
  readonly updateLog: UpdateLog;
  readonly logger: Logger;
  /** Undefined in a single process, which keeps its documents in memory. */
  readonly member: Member | undefined;
}

export interface Member {
  readonly store: DocumentStore;
  readonly network: Pick<Network, 'self' | 'handle' | 'connect' | 'peers' | 'isConnected' | 'on'>;
  /** Opens a channel, and connects first if necessary. */
  readonly open: (peer: NodeId, protocol: string, signal: AbortSignal) => Promise<Channel>;
  /** Resolves when this node has joined its mesh, or has found that it is alone. */
  readonly joined: () => Promise<void>;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
}

const name = v.pipe(
  text(maxNameBytes),
  v.check((given) => generationIn(given) === 0, "must not end with '\\0generation' and a number"),
);
export const nameOfDocument: v.GenericSchema<string> = name;
const signal = v.optional(v.instance(AbortSignal, 'must be an AbortSignal'));
const ms = (usually: number) => v.optional(numberFrom(0, Number.POSITIVE_INFINITY), usually);
const openArguments = v.object({
  name,
  durable: v.optional(v.boolean('must be true or false'), false),
  waitMs: ms(10_000),
  signal,
});
const syncArguments = v.object({ timeoutMs: ms(30_000), signal });
const saveArguments = v.object({ ...syncArguments.entries, durable: v.optional(v.boolean('must be true or false')) });
const keepArguments = v.object({ prefix: v.lazy((given) => (given === '' ? v.literal('') : text(maxNameBytes))) });

export const checkName = (given: string): string => checked(v.object({ name }), { name: given }).name;

export type Opening = v.InferOutput<typeof openArguments>;

export const checkOpen = (given: string, options: OpenDocumentOptions | undefined): Opening =>
  checkCall('documents.open', openArguments, options, { name: given });

export const checkDelete = (given: string, options: DocumentSyncOptions | undefined): DocumentSyncOptions =>
  checkCall('documents.delete', v.object({ name, ...orderingOptions }), options, { name: given });

export const checkSync = (options: DocumentSyncOptions | undefined): v.InferOutput<typeof syncArguments> =>
  checkCall('synced', syncArguments, options);

export const checkSave = (options: DocumentSaveOptions | undefined): v.InferOutput<typeof saveArguments> =>
  checkCall('saved', saveArguments, options);

export const checkKeep = (options: KeepDocumentsOptions): KeepDocumentsOptions =>
  checkCall('documents.keep', keepArguments, options);
