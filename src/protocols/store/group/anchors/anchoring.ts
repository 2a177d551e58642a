/** A node's anchor across restarts and switches of its group: first the search for a start, and then its upkeep. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { anchorOf } from '../../../pbft/succession.ts';
import { type GroupDefinition, idOf } from '../definition.ts';
import type { FinderParts, GroupFinder, GroupMemory } from '../finder.ts';
import type { GroupClient } from '../group-client.ts';
import type { GroupTools } from '../traffic.ts';
import type { Validator } from '../validator.ts';
import { AnchorKeeper } from './anchor-keeper.ts';
import { fewChanges } from './choice.ts';
import { type Start, StartSearch } from './start-search.ts';
import { decodeStoredAnchor, encodeStoredAnchor, type StoredAnchor } from './stored-anchor.ts';

export interface AnchoringParts {
  readonly tools: GroupTools;
  readonly finder: GroupFinder;
  readonly memory: GroupMemory | undefined;
  /** The ids of the group and of the anchor that the options name. */
  readonly options: { readonly pinned: string | undefined; readonly anchor?: string | undefined };
  /** Makes the node's client, which knows only the founders. */
  readonly open: (definition: GroupDefinition, start: Start) => GroupClient;
  readonly onDisputed: (definition: GroupDefinition) => void;
}

export class Anchoring {
  search: StartSearch | undefined;
  keeper: AnchorKeeper | undefined;
  readonly #parts: AnchoringParts;
  #stored: StoredAnchor | undefined;
  #saving = Promise.resolve();

  constructor(parts: AnchoringParts) {
    this.#parts = parts;
  }

  async load(): Promise<void> {
    const bytes = await this.#parts.memory?.load();
    this.#stored = bytes && decodeStoredAnchor(bytes);
  }

  /** Opens a client for the group, now or once its start is found. `from` lists the peers that it was learnt from. */
  follow(definition: GroupDefinition, from: readonly NodeId[]): void {
    const { tools, finder, options } = this.#parts;
    void this.stop();
    this.search = new StartSearch({
      tools,
      finder,
      definition,
      // A recovery of the pinned group has another id, and counts its epochs anew.
      configured: options.pinned === idOf(definition) ? options.anchor : undefined,
      stored: this.#stored,
      trustsPeers: from.length > 0 && !finder.isNamed,
      onFound: (start) => this.#begin(definition, start),
    });
    this.search.start();
  }

  /** Call it when a peer has answered, or an announcement has changed. */
  look(): void {
    this.search?.look();
    this.keeper?.look();
  }

  /** Returns what this node's validator adds to its announcement. */
  claimOf(validator: Validator | undefined): ReturnType<FinderParts['ownAnchor']> {
    const anchor = validator?.recordsProofs === true ? anchorOf(validator.replica.state.succession) : undefined;
    return anchor && { anchor, mostSeats: this.keeper?.mostSeats ?? 0 };
  }

  /** Returns the proofs for a peer that asks for the group. Of a long succession, that is only the last. */
  successionOf(client: GroupClient): Uint8Array | undefined {
    const { epoch } = client.driver.group;
    const whole = epoch <= fewChanges || this.keeper?.isAnchored !== true ? client.catchUp(0) : undefined;
    return whole !== undefined || epoch === 0 ? whole : client.catchUp(epoch - 1);
  }

  /** Resolves when the latest anchor is on disk. */
  stop(): Promise<void> {
    this.search?.stop();
    this.keeper?.stop();
    this.keeper = undefined;
    return this.#saving;
  }

  #begin(definition: GroupDefinition, start: Start): void {
    const { tools, finder, open, onDisputed } = this.#parts;
    const client = open(definition, start);
    this.keeper = new AnchorKeeper({
      tools,
      finder,
      client,
      start,
      group: idOf(definition),
      save: (stored) => this.#save(stored),
      onDisputed: () => onDisputed(definition),
    });
    this.keeper.start();
  }

  /** Of the anchors that wait for the disk, only the last is written. */
  #save(stored: StoredAnchor | undefined): void {
    const { memory, tools } = this.#parts;
    this.#stored = stored;
    this.#saving = this.#saving
      .then(async () => {
        if (this.#stored === stored) await memory?.save(stored ? encodeStoredAnchor(stored) : new Uint8Array(0));
      })
      .catch((error: unknown) => tools.onError(error, 'saving the anchor'));
  }
}
