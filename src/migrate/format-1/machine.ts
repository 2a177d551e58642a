/**
 * A machine that follows the rules of format 1 until an ordered command ends that format.
 *
 * No validator can convert its state at its start. Its log does not say which of its last commands were decided, and
 * those must have the effect that their clients were told of. But the agreement protocol orders every new command after
 * all that may have been decided. So the command that ends format 1 comes after them, at one place for all validators.
 */

import { reportUnless } from '../../base/catching.ts';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import { decodeValue, encodePayload, encodeValue } from '../../base/encoding/codec.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { CommandContext } from '../../protocols/pbft/application.ts';
import { isExpected } from '../../protocols/store/client/client.ts';
import { coordinationParameters } from '../../protocols/store/machine/limits.ts';
import { isOnRows, type MachineStorage, type Reducers } from '../../protocols/store/machine/machine.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { RowTree } from '../../storage/tree/row-tree.ts';
import { UpgradingMachine } from '../machine.ts';
import { inFormat } from '../reducers.ts';
import { withOldBehaviour } from './behaviour.ts';
import { fromFormat1, toFormat1 } from './state.ts';

/** A plain tick for every other machine. Release d54ad5b0 never sent a tick with this field. */
export const endOfFormat1 = { kind: 'tick', format: 5 } as const;
const endBytes = encodePayload(endOfFormat1, 64);

const inFormat1 = (today: Reducers): Reducers =>
  inFormat(5, today).map((reducer) => (isOnRows(reducer) ? reducer : withOldBehaviour(reducer)));

export class MigratingMachine extends UpgradingMachine {
  readonly #freshReducers: () => Reducers;
  #isOld = true;
  #isMigrated = false;

  constructor(freshReducers: () => Reducers, storage?: MachineStorage) {
    super(freshReducers, storage, inFormat1(freshReducers()));
    this.#freshReducers = freshReducers;
  }

  /** True once there is a snapshot in today's format. */
  get isMigrated(): boolean {
    return this.#isMigrated;
  }

  /** Format 1 gave clients no budget for a batch, so none of its commands may be postponed. */
  override get work(): number {
    return this.#isOld ? Number.NEGATIVE_INFINITY : super.work;
  }

  /** Commands of format 1 may still be waiting in a log. */
  override isBlank(): boolean {
    return !this.#isOld && super.isBlank();
  }

  override apply(command: Uint8Array, context: CommandContext): Uint8Array {
    if (this.#isOld && sameBytes(command, endBytes)) {
      // By way of format 1, so that a validator that restored a snapshot of it gets the same bytes.
      this.#load(false, encodeValue(fromFormat1(this.snapshot())));
    }
    return super.apply(command, context);
  }

  override snapshot(): Uint8Array {
    if (this.#isOld) return toFormat1(super.snapshot());
    this.#isMigrated = true;
    return super.snapshot();
  }

  override restore(snapshot: Uint8Array): void {
    const decoded = decodeValue(snapshot);
    const isOld = decoded.ok && !Object.hasOwn(Object(decoded.value), 'format');
    this.#load(isOld, isOld ? encodeValue(fromFormat1(snapshot)) : snapshot);
    this.#isMigrated = !isOld;
  }

  protected override reducersFor(format: number): Reducers {
    return this.#isOld ? inFormat1(this.#freshReducers()) : super.reducersFor(format);
  }

  protected override declaredFormat(validators: readonly NodeId[]): number {
    return this.#isOld ? 0 : super.declaredFormat(validators);
  }

  #load(isOld: boolean, snapshot: Uint8Array): void {
    this.#isOld = isOld;
    super.restore(snapshot);
  }
}

export interface MachineParts {
  readonly freshReducers: () => Reducers;
  readonly store: Pick<Store, 'client' | 'onError'>;
  readonly signal: AbortSignal;
  readonly tree?: RowTree | undefined;
}

/** Returns the machine for this node's validator, and ends format 1 as soon as there is a quorum. */
export function startMigration(parts: MachineParts): MigratingMachine {
  const machine = new MigratingMachine(parts.freshReducers, { tree: parts.tree });
  endFormat1(machine, parts).catch(reportUnless(parts.store.onError, 'migrating the agreed state', isExpected));
  return machine;
}

/** Repeats the command up to the next checkpoint, so that the logs and later validators no longer meet format 1. */
async function endFormat1(machine: MigratingMachine, { store, signal }: MachineParts): Promise<void> {
  for (let sent = 0; sent < coordinationParameters.checkpointInterval && !machine.isMigrated; sent++) {
    await store.client.repeat(endOfFormat1, { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true });
  }
}
