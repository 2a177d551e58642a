/**
 * Automerge Repo with its storage in files and its WebSocket adapters: the reference.
 *
 * A repo syncs only documents that it has loaded, and cannot list the stored ones. So the application keeps their ids,
 * and the dialling holder loads each. The other loads what it is asked for, and announces nothing, as a sync server.
 */
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { perSecond } from '../harness.ts';
import { load } from '../peers/installed.ts';
import { fieldsOf, obey, type Place } from './side.ts';

type Fields = Record<string, unknown>;

interface Handle {
  readonly documentId: string;
  doc(): Fields;
  change(edit: (doc: Fields) => void): void;
  heads(): readonly string[];
  getSyncInfo(storageId: string | undefined): { readonly lastHeads: readonly string[] } | undefined;
  on(event: 'remote-heads' | 'heads-changed', listener: () => void): void;
}

interface Repo {
  readonly handles: Record<string, Handle>;
  readonly peers: readonly string[];
  readonly networkSubsystem: { once(event: 'peer', listener: () => void): void };
  create(fields: Fields): Handle;
  find(id: string): Promise<Handle>;
  flush(ids?: readonly string[]): Promise<void>;
  getStorageIdOfPeer(peer: string | undefined): string | undefined;
}

type Classes<Name extends string, Made = unknown> = Record<Name, new (...given: unknown[]) => Made>;

const { Repo } = load<Classes<'Repo', Repo>>('@automerge/automerge-repo');
const { NodeFSStorageAdapter } = load<Classes<'NodeFSStorageAdapter'>>('@automerge/automerge-repo-storage-nodefs');
const { WebSocketClientAdapter, WebSocketServerAdapter } = load<
  Classes<'WebSocketClientAdapter' | 'WebSocketServerAdapter'>
>('@automerge/automerge-repo-network-websocket');
const { WebSocketServer } = load<Classes<'WebSocketServer', NodeJS.EventEmitter>>('ws');

const atOnce = 256;
/** With the default of 5 s, the server would hang up on a client that is busy. */
const keepAliveMs = 3_600_000;
const idsFile = (dataDir: string): string => `${dataDir}.ids`;

let place: Place;
let repo: Repo;
let ids: string[] = [];

const find = (number: number): Promise<Handle> => repo.find(ids[number] as string);

/** Resolves when the other holder has said that it has the same heads. */
function whenLevel(handle: Handle, other: string | undefined): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (isDeepStrictEqual(handle.getSyncInfo(other)?.lastHeads.toSorted(), handle.heads().toSorted())) resolve();
    };
    handle.on('remote-heads', check);
    handle.on('heads-changed', check);
    check();
  });
}

async function adapterFor({ isFirst, port, otherProxy }: Place): Promise<unknown> {
  if (!isFirst) return new WebSocketClientAdapter(`ws://127.0.0.1:${otherProxy}`);
  const server = new WebSocketServer({ host: '127.0.0.1', port });
  await once(server, 'listening');
  return new WebSocketServerAdapter(server, keepAliveMs);
}

obey({
  async start(given) {
    place = given;
    if (existsSync(idsFile(place.dataDir))) ids = JSON.parse(readFileSync(idsFile(place.dataDir), 'utf8'));
    const storage = new NodeFSStorageAdapter(place.dataDir);
    const network = place.isAlone ? [] : [await adapterFor(place)];
    repo = new Repo({ storage, network, sharePolicy: async () => !place.isFirst });
  },
  async create(count) {
    await perSecond(0, count, atOnce, (number) => {
      ids[number] = repo.create(fieldsOf(number)).documentId;
      return repo.flush([ids[number]]);
    });
    writeFileSync(idsFile(place.dataDir), JSON.stringify(ids));
    return place.dataDir;
  },
  // To receive them all would take minutes, because each load from files scans all that the process has saved.
  async introduce({ dataDir }, original) {
    cpSync(original, dataDir, { recursive: true, filter: (path) => !path.endsWith('orage-adapter-id') });
    cpSync(idsFile(original), idsFile(dataDir));
  },
  async merge() {
    if (!place.isFirst) {
      if (repo.peers.length === 0) await new Promise<void>((resolve) => repo.networkSubsystem.once('peer', resolve));
      const other = repo.getStorageIdOfPeer(repo.peers[0]);
      await perSecond(0, ids.length, atOnce, async (number) => whenLevel(await find(number), other));
    }
    await repo.flush();
  },
  async edit(numbers, key) {
    for (const number of numbers) (await find(number)).change((doc) => Object.assign(doc, { [key]: 'done' }));
    await repo.flush();
  },
  keysOf: (numbers) => Promise.all(numbers.map(async (number) => Object.keys((await find(number)).doc()))),
  count: async () => Object.keys(repo.handles).length,
  stop: () => repo.flush(),
});
