/** The mesh, as one batch of an import sees it. */

import type { AgentStatus } from '../../../agents/api/agents.ts';
import { QuorateError } from '../../../base/errors.ts';
import { kindOfId } from '../../../base/value.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { groupOfName } from '../../../protocols/coordination/scope.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { acrossLink } from '../../../work/homes/across-link.ts';
import { type Home, widestOf } from '../../../work/homes/homes.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import { withoutErased } from '../erased.ts';
import { type ExportParts, exportPartsOf } from '../export/service.ts';
import { type Place, type Present, presentSchema } from '../validator/import-commands.ts';
import { type DataLine, nameOf } from './grouping.ts';

export async function look({ client }: Store, place: Place, options: OrderingOptions): Promise<Present> {
  return parseReply(presentSchema, unwrap(await client.query({ kind: 'imports.look', place }, options)));
}

const isOver = ({ state }: AgentStatus): boolean => state === 'ended' || state === 'failed';

export class Destination {
  readonly #mesh: Mesh;
  readonly #parts: ExportParts;
  #running: ReadonlySet<string> | undefined;
  #held: Promise<ReadonlySet<string>> | undefined;

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
    this.#parts = exportPartsOf(mesh);
  }

  /** Rejects if no line could be imported, so that this is not said of each. */
  async requireReady(options: OrderingOptions): Promise<void> {
    await this.#parts.homes.whenRouted(options);
    await widestOf(this.#parts.homes).store.client.ready(options);
  }

  withoutErased(line: DataLine, options: OrderingOptions): Promise<DataLine | undefined> {
    return withoutErased(widestOf(this.#parts.homes).store.client, line, options);
  }

  /** Resolves with the store in which the application will look for a line's data, wherever that was exported. */
  async storeOf(line: DataLine, question: 'find' | 'settle', options: OrderingOptions): Promise<Store> {
    const { homes } = this.#parts;
    const name = nameOf(line);
    const isOfAgent = line.type === 'agent' || line.type === 'document';
    if (line.type === 'agent' && line.kind !== kindOfId(name) && this.#sleeps(kindOfId(name)))
      throw new QuorateError('INVALID_ARGUMENT', `Its kind must be '${kindOfId(name)}', as its id says.`);
    // The root would take it, and then refuse `home: 'byKey'` for the whole kind.
    if (isOfAgent && line.home === zoneIn(name) && !homes.isDeclared(kindOfId(name))) {
      const message = `It lived in the home '${line.home}', and this mesh does not know the home of its kind yet. Start a host of '${kindOfId(name)}' there first.`;
      throw new QuorateError('NO_MATCH', message);
    }
    const home = isOfAgent ? await homes[question](name, options) : this.#homeOfScope(name);
    if (home.link !== undefined) throw acrossLink(home.link);
    return home.store;
  }

  #homeOfScope(name: string): Home {
    const { homes } = this.#parts;
    const isInRoot = homes.isAlone || groupOfName(this.#mesh.coordination, name) === homes.root.coordination;
    return isInRoot ? homes.root : homes.at(zoneIn(name));
  }

  /** The state of such an agent is with its host, and the agent would not wake again after a stop. */
  isSupervised(id: string): boolean {
    if (this.#sleeps(kindOfId(id))) return false;
    this.#running ??= new Set(this.#mesh.agents.list().flatMap((one) => (isOver(one) ? [] : one.id)));
    return this.#running.has(id);
  }

  #sleeps(kind: string): boolean {
    const hosts = this.#parts.hosts.of(kind);
    return hosts.length > 0 && hosts.every(({ sleeps }) => sleeps);
  }

  async putToSleep(id: string, { signal }: OrderingOptions): Promise<void> {
    await this.#mesh.agents.stop(id, signal && { signal });
  }

  /** For a line of which the validators have nothing: whether nodes hold a document of that name that is not durable. */
  async isOnlyOnNodes(line: DataLine): Promise<boolean> {
    if (line.type !== 'document' || line.id !== undefined) return false;
    this.#held ??= this.#mesh.documents.list().then((all) => new Set(all.map(({ name }) => name)));
    return (await this.#held).has(line.name);
  }
}
