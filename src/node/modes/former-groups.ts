/**
 * The groups that this node has validated and left. Their logs stay on its disk, and may hold what nobody else has. Each
 * is listed before the node stores its new group, and until it is settled. So no crash in between loses track of one.
 */
import * as v from 'valibot';
import { decodePayload, encodeValue } from '../../base/encoding/codec.ts';
import { referenceIn } from '../../base/encoding/value-reference.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import { Semaphore } from '../../base/runtime/semaphore.ts';
import { withMachineForLog } from '../../migrate/load.ts';
import {
  decodeDefinition,
  encodeDefinition,
  type GroupDefinition,
  idOf,
  originOf,
} from '../../protocols/store/group/definition.ts';
import type { GroupMemory } from '../../protocols/store/group/finder.ts';
import { replayLog } from '../../protocols/store/group/recovery.ts';
import type { Reducers } from '../../protocols/store/machine/machine.ts';
import { RowStore } from '../../protocols/store/machine/row-store.ts';
import { assemble, fetchFrom } from '../../protocols/store/values/tree-walk.ts';
import type { ChunkStore } from '../../storage/chunk-store.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import type { FormerGroup, FormerGroups, FormerState } from '../../work/homes/former-group.ts';
import { askMachine } from '../backup/stored-queries.ts';
import type { ValidatorFiles } from '../files/validator-files.ts';

interface FormerGroupsParts {
  readonly identity: Identity;
  readonly freshReducers: () => Reducers;
  /** Resolves when the validators of former groups have closed their files. */
  readonly logsClosed: () => Promise<unknown>;
}

const listSchema = v.array(v.instance(Uint8Array));

/** Returns undefined unless the node keeps its files. */
export function formerGroupsIn(
  files: ValidatorFiles,
  parts: FormerGroupsParts,
): (FormerGroups & { readonly memory: GroupMemory }) | undefined {
  const { formerMemory } = files;
  return formerMemory && new StoredFormerGroups(files, formerMemory, parts);
}

class StoredFormerGroups implements FormerGroups {
  readonly #files: ValidatorFiles;
  readonly #list: GroupMemory;
  readonly #listeners: (() => void)[] = [];
  readonly #parts: FormerGroupsParts;
  readonly #turn = new Semaphore(1);

  constructor(files: ValidatorFiles, list: GroupMemory, parts: FormerGroupsParts) {
    this.#files = files;
    this.#list = list;
    this.#parts = parts;
  }

  /** Stands for the memory of the group that the node follows. */
  readonly memory: GroupMemory = {
    load: () => this.#files.memory.load(),
    save: (next) => this.#inTurn(() => this.#follow(next)),
  };

  list(): Promise<FormerGroup[]> {
    return this.#inTurn(async () => {
      const followed = await this.#followed();
      // A crash may have come between the two writes of a switch.
      const left = (await this.#load()).filter((one) => followed !== undefined && idOf(one) !== idOf(followed));
      return left.map((one) => ({
        group: idOf(one),
        origin: originOf(one),
        writeExport: this.#files.writeExport?.bind(this.#files, one),
        settle: (use) => this.#settle(one, use),
      }));
    });
  }

  onLeft(listener: () => void): void {
    this.#listeners.push(listener);
  }

  async #follow(encoded: Uint8Array): Promise<void> {
    const files = this.#files;
    const [before, next] = [await this.#followed(), decodeDefinition(encoded)];
    // A recovery carries on by itself what its group had.
    const isLeft = before !== undefined && next !== undefined && originOf(before) !== originOf(next);
    if (isLeft && (await files.beganAt(before)) !== undefined)
      await this.#save([...(await this.#without(before)), before]);
    await files.memory.save(encoded);
    if (isLeft) for (const listener of this.#listeners) listener();
  }

  async #settle(definition: GroupDefinition, use: (state: FormerState) => Promise<void>): Promise<void> {
    const files = this.#files;
    const { identity, freshReducers, logsClosed } = this.#parts;
    await logsClosed();
    const log = await files.openLog(definition);
    await log.close();
    const stores: ChunkStore[] = [];
    try {
      for (const name of ['rows', 'values'] as const) stores.push(await files.openStore(definition, name));
      const [rows, values] = stores as [ChunkStore, ChunkStore];
      const tree = new RowTree(rows);
      const [{ executed: seq }, machine] = await withMachineForLog(
        freshReducers,
        (loaded) => [replayLog(definition, log.recovered, loaded, identity), loaded] as const,
        { tree },
      );
      await use({
        seq,
        rows: new RowStore(tree, 0).reader,
        isBlank: machine.isBlank(),
        query: async (query) => askMachine(machine, query),
        load: (stored) => load(stored, values),
      });
    } finally {
      await Promise.all(stores.map((store) => store.close()));
    }
    await this.#inTurn(async () => this.#save(await this.#without(definition)));
  }

  async #followed(): Promise<GroupDefinition | undefined> {
    const stored = await this.#files.memory.load();
    return stored && decodeDefinition(stored);
  }

  async #without(definition: GroupDefinition): Promise<GroupDefinition[]> {
    return (await this.#load()).filter((one) => idOf(one) !== idOf(definition));
  }

  async #load(): Promise<GroupDefinition[]> {
    const stored = await this.#list.load();
    if (stored === undefined) return [];
    const decoded = decodePayload(stored);
    if (decoded.ok && v.is(listSchema, decoded.value))
      return decoded.value.flatMap((one) => decodeDefinition(one) ?? []);
    const text =
      "The file 'former-validators' is damaged, so the groups that it names cannot be read. Put it back, or delete it to give up their unsent messages.";
    throw new QuorateError('DATA_DIR_UNUSABLE', text);
  }

  #save(definitions: readonly GroupDefinition[]): Promise<void> {
    return this.#list.save(encodeValue(definitions.map(encodeDefinition)));
  }

  async #inTurn<T>(work: () => Promise<T>): Promise<T> {
    await this.#turn.acquire();
    try {
      return await work();
    } finally {
      this.#turn.release();
    }
  }
}

async function load(stored: Uint8Array, values: ChunkStore): Promise<Uint8Array> {
  const reference = referenceIn(stored);
  const value = reference === undefined ? stored : await assemble(reference, fetchFrom(values));
  if (typeof value !== 'string') return value;
  const text = 'This disk lacks a large value of that group. Start its other devices, which may have it.';
  throw new QuorateError('DATA_DIR_UNUSABLE', text);
}
